//! Removes the metadata of `wasm-bindgen`, which `plotters` links, from a WebAssembly module.
//!
//! ```text
//!   trim < in.wasm > out.wasm       drops custom sections, and exports that start with `__`
//!   trim --name-by-order …          also gives the functions names that sort in their best `order`
//! ```
//!
//! This saves 5 % of the compressed size. `build.sh` compiles it with `rustc` alone, so that the
//! build needs no further tool.

mod order;

use std::io::{self, Read as _, Write as _};

const HEADER_BYTES: usize = 8;
const CUSTOM_SECTION: u8 = 0;
const IMPORT_SECTION: u8 = 2;
const EXPORT_SECTION: u8 = 7;
const CODE_SECTION: u8 = 10;
/// A subsection of the custom section `name`.
const FUNCTION_NAMES: u8 = 1;

/// Reads an unsigned LEB128 number.
fn read_number(input: &mut &[u8]) -> usize {
    let length = 1 + input.iter().take_while(|byte| **byte >= 0x80).count();
    let digits = take(input, length).iter().rev();
    digits.fold(0, |number, byte| number << 7 | usize::from(byte & 0x7f))
}

fn write_number(output: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        output.push(number as u8 | 0x80);
        number >>= 7;
    }
    output.push(number as u8);
}

fn take<'a>(input: &mut &'a [u8], length: usize) -> &'a [u8] {
    input.split_off(..length).expect("the module is complete")
}

/// Reads bytes that their length precedes.
fn read_bytes<'a>(input: &mut &'a [u8]) -> &'a [u8] {
    let length = read_number(input);
    take(input, length)
}

fn write_bytes(output: &mut Vec<u8>, bytes: &[u8]) {
    write_number(output, bytes.len());
    output.extend(bytes);
}

/// Returns a `name` section whose names sort similar functions together. The module's imports are all
/// functions, which come first and have no body.
fn sortable_names(imports: usize, bodies: &[&[u8]]) -> Vec<u8> {
    let mut names = Vec::new();
    write_number(&mut names, bodies.len());
    for (index, position) in order::positions(bodies).into_iter().enumerate() {
        write_number(&mut names, imports + index);
        write_bytes(&mut names, format!("{position:08}").as_bytes());
    }
    let mut output = Vec::new();
    write_bytes(&mut output, b"name");
    output.push(FUNCTION_NAMES);
    write_bytes(&mut output, &names);
    output
}

fn own_exports(mut section: &[u8]) -> Vec<u8> {
    let mut kept = Vec::new();
    for _ in 0..read_number(&mut section) {
        let start = section;
        let name = read_bytes(&mut section);
        take(&mut section, 1); // The kind.
        read_number(&mut section); // The index.
        if !name.starts_with(b"__") {
            kept.push(&start[..start.len() - section.len()]);
        }
    }
    let mut output = Vec::new();
    write_number(&mut output, kept.len());
    output.extend(kept.concat());
    output
}

#[expect(clippy::disallowed_methods, reason = "this is a program of its own")]
fn main() -> io::Result<()> {
    let names_functions = std::env::args().any(|argument| argument == "--name-by-order");
    let mut module = Vec::new();
    io::stdin().read_to_end(&mut module)?;
    let mut input = module.as_slice();
    let mut output = take(&mut input, HEADER_BYTES).to_vec();
    let mut imports = 0;
    let mut bodies = Vec::new();
    while let Some(&id) = input.split_off_first() {
        let section = read_bytes(&mut input);
        let mut rest = section;
        match id {
            CUSTOM_SECTION => continue,
            IMPORT_SECTION => imports = read_number(&mut rest),
            CODE_SECTION => {
                bodies.extend((0..read_number(&mut rest)).map(|_| read_bytes(&mut rest)));
            }
            _ => {}
        }
        output.push(id);
        match id {
            EXPORT_SECTION => write_bytes(&mut output, &own_exports(section)),
            _ => write_bytes(&mut output, section),
        }
    }
    if names_functions {
        output.push(CUSTOM_SECTION);
        write_bytes(&mut output, &sortable_names(imports, &bodies));
    }
    io::stdout().write_all(&output)
}

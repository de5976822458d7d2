//! Removes the metadata of `wasm-bindgen`, which `plotters` links, from a WebAssembly module.
//!
//! ```text
//!   trim < in.wasm > out.wasm       drops custom sections, and exports that start with `__`
//!   trim --keep-names …             keeps names by which similar functions sort together
//! ```
//!
//! This saves 5 % of the compressed size. `build.sh` compiles it with `rustc` alone, so that the
//! build needs no further tool.

use std::io::{self, Read as _, Write as _};

const HEADER_BYTES: usize = 8;
const CUSTOM_SECTION: u8 = 0;
const EXPORT_SECTION: u8 = 7;
const CODE_SECTION: u8 = 10;
/// A subsection of the custom section `name`.
const FUNCTION_NAMES: u8 = 1;
/// The mangled parts of `<Type as Trait>::method` and of `<impl Trait for Type>::method`.
const AS: &str = "$u20$as$u20$";
const IMPL: &str = "impl$u20$";
const FOR: &str = "$u20$for$u20$";
const CLOSING_BRACKET: &str = "$GT$";
const DROP_GLUE: &str = "drop_in_place";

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

/// Returns the part of a function's path that similar functions share. The implementations of one
/// method of a trait resemble each other more than the methods of one type do.
fn family(path: &str) -> String {
    let shared = if path.contains(DROP_GLUE) {
        DROP_GLUE.to_owned()
    } else if let Some((_, trait_and_method)) = path.rsplit_once(AS) {
        trait_and_method.to_owned()
    } else if let Some((_, implementation)) = path.rsplit_once(IMPL)
        && let Some((name, type_and_method)) = implementation.split_once(FOR)
        && let Some((_, method)) = type_and_method.rsplit_once(CLOSING_BRACKET)
    {
        format!("{name}{method}")
    } else {
        path.to_owned()
    };
    // A symbol has the length of each segment before it, which would separate similar names.
    shared.replace(|it: char| it.is_ascii_digit(), "")
}

/// Returns a `name` section whose names sort the functions by their family, and then by their size.
fn sortable_names(mut subsections: &[u8], sizes: &[usize]) -> Vec<u8> {
    while take(&mut subsections, 1) != [FUNCTION_NAMES] {
        read_bytes(&mut subsections);
    }
    let mut input = read_bytes(&mut subsections);
    let (count, mut names) = (read_number(&mut input), Vec::new());
    write_number(&mut names, count);
    for position in 0..count {
        write_number(&mut names, read_number(&mut input));
        let symbol = String::from_utf8_lossy(read_bytes(&mut input));
        let path = symbol.rsplit_once("17h").map_or(&*symbol, |(path, _)| path);
        // Imported functions come first, and have no body.
        let size = (position + sizes.len()).checked_sub(count).map_or(0, |body| sizes[body]);
        let name = format!("{}.{size:08}.{path}.{position}", family(path));
        write_bytes(&mut names, name.as_bytes());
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
    let keeps_names = std::env::args().any(|argument| argument == "--keep-names");
    let mut module = Vec::new();
    io::stdin().read_to_end(&mut module)?;
    let mut input = module.as_slice();
    let mut output = take(&mut input, HEADER_BYTES).to_vec();
    let mut sizes = Vec::new();
    while let Some(&id) = input.split_off_first() {
        let section = read_bytes(&mut input);
        let mut rest = section;
        let section = match id {
            CUSTOM_SECTION if keeps_names && read_bytes(&mut rest) == b"name" => {
                sortable_names(rest, &sizes)
            }
            CUSTOM_SECTION => continue,
            EXPORT_SECTION => own_exports(section),
            CODE_SECTION => {
                sizes.extend((0..read_number(&mut rest)).map(|_| read_bytes(&mut rest).len()));
                section.to_vec()
            }
            _ => section.to_vec(),
        };
        output.push(id);
        write_bytes(&mut output, &section);
    }
    io::stdout().write_all(&output)
}

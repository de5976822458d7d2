//! Gives a program the same addresses in every run, although Linux has placed it at random.
//!
//! ```text
//!   heap · program · loader · stack · … later maps, from the top down · the shared pages · reserved
//! ```
//!
//! Docker forbids turning the randomization off. So before its first instruction, the program and its
//! loader are moved, the stack is rebuilt, and all above the shared pages is reserved. Linux then searches
//! free addresses from there, wherever its random base is.

use super::{
    Halt,
    launch::FIRST_HIDDEN,
    linux::STACK_BYTES,
    memory::{Map, WORD_BYTES, words_of},
    tracees::{Group, Tracee},
    vdso::{self, PAGES},
};
use crate::linux::kernel::processes::Process;
use nix::{
    libc::{self, c_int},
    sys::ptrace,
};
use std::{
    ffi::OsStr,
    ops::Range,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

/// The addresses that `brk` can use.
pub(super) const HEAP: Range<u64> = 0x4c00_0000_0000..PROGRAM_BASE;
const PROGRAM_BASE: u64 = 0x4d00_0000_0000;
const LOADER_BASE: u64 = 0x4d80_0000_0000;
pub(super) const STACK_TOP: u64 = 0x4e00_0000_0000;
/// The end of the addresses that Linux hands out unasked.
const ADDRESS_LIMIT: u64 = 0x7fff_ffff_f000;
/// The search for a map with `MAP_32BIT` starts at a random one of these addresses.
const LOW_BASES: Range<u64> = 0x4000_0000..0x4200_0000;
const SYSCALL_INSTRUCTION: i64 = 0x050f;
/// The length of `AT_RANDOM`.
pub(super) const RANDOM_BYTES: usize = 16;
const PLATFORM: &[u8; 16] = b"x86_64\0\0\0\0\0\0\0\0\0\0";
const PRIVATE_MAP: c_int = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED;

/// What `exec` has given a program.
#[derive(Clone, Default)]
pub(super) struct Program {
    /// The path by which it was executed.
    pub(super) path: PathBuf,
    /// The pairs of the auxiliary vector, as the program sees them.
    pub(super) vector: Vec<u64>,
}

/// The top of a new program's stack.
struct Stack {
    /// The count of the arguments, and the pointers to them and to the environment, with their nulls.
    lists: Vec<u64>,
    /// The auxiliary vector, with its last entry.
    vector: Vec<[u64; 2]>,
    /// The texts to which both point, and their address.
    texts: Vec<u8>,
    texts_address: u64,
}

impl Stack {
    fn read(tracee: &Tracee, end: u64) -> Result<Self, Halt> {
        let pointer = tracee.registers.rsp;
        let bytes = tracee.memory().read(pointer, (end - pointer) as usize)?;
        let words = words_of(&bytes);
        let environment = words[0] as usize + 2;
        let lists_length =
            environment + words[environment..].iter().take_while(|it| **it != 0).count() + 1;
        let pairs = words[lists_length..].as_chunks().0;
        let pair_count = pairs.iter().take_while(|[kind, _]| *kind != libc::AT_NULL).count() + 1;

        let mut stack = Self {
            lists: words[..lists_length].to_vec(),
            vector: pairs[..pair_count].to_vec(),
            texts: Vec::new(),
            texts_address: 0,
        };
        let first_text = stack.lists[1..].iter().copied().find(|address| *address != 0);
        stack.texts_address = first_text.unwrap_or(stack.entry(libc::AT_EXECFN));
        stack.texts = bytes[(stack.texts_address - pointer) as usize..].to_vec();
        Ok(stack)
    }

    fn entry(&self, wanted: u64) -> u64 {
        self.vector.iter().find(|[kind, _]| *kind == wanted).map_or(0, |[_, value]| *value)
    }

    /// Makes the paths that Linux has put among the arguments of a script virtual again.
    fn hide_root(&mut self, root: &Path) {
        let root = root.as_os_str().as_bytes();
        let argument_count = self.lists[0] as usize;
        let path = self.vector.iter_mut().filter(|[kind, _]| *kind == libc::AT_EXECFN);
        for address in self.lists[1..=argument_count].iter_mut().chain(path.map(|[_, value]| value))
        {
            let text = &mut self.texts[(*address - self.texts_address) as usize..];
            if text.starts_with(root) {
                text[..root.len()].fill(0);
                *address += root.len() as u64;
            }
        }
    }

    fn executed_path(&self) -> PathBuf {
        let text = &self.texts[(self.entry(libc::AT_EXECFN) - self.texts_address) as usize..];
        OsStr::from_bytes(text.split(|byte| *byte == 0).next().unwrap_or_default()).into()
    }
}

/// The distances by which the program and its loader have moved, modulo 2⁶⁴.
#[derive(Default)]
struct Shifts {
    program: u64,
    loader: Option<u64>,
}

/// Prepares a thread that is at its program's first instruction.
pub(super) fn fix(
    tracee: &mut Tracee,
    group: &mut Group,
    private_root: &Path,
    process: &Process,
    random: &[u8],
) -> Result<Program, Halt> {
    map_shared_pages(tracee, group)?;
    let maps = tracee.memory().maps()?;
    let old_stack = maps.iter().find(|map| map.addresses.contains(&tracee.registers.rsp));
    let old_stack = old_stack.ok_or(Halt::Vanished)?;
    let mut stack = Stack::read(tracee, old_stack.addresses.end)?;
    stack.hide_root(private_root);

    let random_maps =
        maps.iter().filter(|map| (PAGES.end..ADDRESS_LIMIT).contains(&map.addresses.start));
    let (kept, moved): (Vec<&Map>, Vec<&Map>) = random_maps.partition(|map| belongs_to_linux(map));
    let shifts = move_images(tracee, group, &moved, stack.entry(libc::AT_BASE))?;
    reserve_upper_addresses(tracee, group, &kept)?;
    if maps
        .iter()
        .all(|map| map.addresses.end <= LOW_BASES.start || LOW_BASES.end <= map.addresses.start)
    {
        reserve(tracee, group, LOW_BASES)?;
    }

    let path = stack.executed_path();
    let vector = rebuild_stack(tracee, group, stack, &shifts, (process, random))?;
    let start = &mut tracee.registers.rip;
    *start = start.wrapping_add(shifts.loader.unwrap_or(shifts.program));
    Ok(Program { path, vector })
}

/// Returns whether a map is the stack, the real vDSO or its data.
fn belongs_to_linux(map: &Map) -> bool {
    map.name.as_os_str().as_bytes().starts_with(b"[") && map.name != Path::new("[heap]")
}

/// The first injected call has to borrow the program's first instruction.
fn map_shared_pages(tracee: &mut Tracee, group: &mut Group) -> Result<(), Halt> {
    tracee.instruction = tracee.registers.rip;
    let address = std::ptr::without_provenance_mut(tracee.instruction as usize);
    let original = ptrace::read(tracee.thread, address)?;
    ptrace::write(tracee.thread, address, SYSCALL_INSTRUCTION)?;

    let protection = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
    let flags = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
    let pages = *FIRST_HIDDEN + 1;
    let arguments = [PAGES.start, PAGES.end - PAGES.start, protection, flags, pages as u64, 0];
    tracee.inject(group, "map the vDSO", libc::SYS_mmap, arguments)?;
    tracee.instruction = vdso::INSTRUCTION;
    Ok(ptrace::write(tracee.thread, address, original)?)
}

/// `loader` is 0 for a static program. Otherwise the loader is above the program.
fn move_images(
    tracee: &mut Tracee,
    group: &mut Group,
    maps: &[&Map],
    loader: u64,
) -> Result<Shifts, Halt> {
    let is_loader = |map: &Map| loader != 0 && loader <= map.addresses.start;
    let program = maps.iter().find(|map| !is_loader(map));
    let shifts = Shifts {
        program: program.map_or(0, |map| PROGRAM_BASE.wrapping_sub(map.addresses.start)),
        loader: (loader != 0).then(|| LOADER_BASE.wrapping_sub(loader)),
    };
    for map in maps {
        let Range { start, end } = map.addresses;
        let shift = shifts.loader.filter(|_| is_loader(map)).unwrap_or(shifts.program);
        let flags = (libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED) as u64;
        let arguments = [start, end - start, end - start, flags, start.wrapping_add(shift), 0];
        tracee.inject(group, "move the program", libc::SYS_mremap, arguments)?;
    }
    Ok(shifts)
}

fn reserve_upper_addresses(
    tracee: &mut Tracee,
    group: &mut Group,
    kept: &[&Map],
) -> Result<(), Halt> {
    let mut start = PAGES.end;
    let used = kept.iter().map(|map| (map.addresses.start, map.addresses.end));
    for (end, next_start) in used.chain([(ADDRESS_LIMIT, ADDRESS_LIMIT)]) {
        if start < end {
            reserve(tracee, group, start..end)?;
        }
        start = next_start;
    }
    Ok(())
}

fn reserve(
    tracee: &mut Tracee,
    group: &mut Group,
    Range { start, end }: Range<u64>,
) -> Result<(), Halt> {
    let flags = (PRIVATE_MAP | libc::MAP_NORESERVE) as u64;
    let arguments = [start, end - start, libc::PROT_NONE as u64, flags, u64::MAX, 0];
    tracee.inject(group, "reserve addresses", libc::SYS_mmap, arguments).map(drop)
}

/// Returns the new auxiliary vector.
fn rebuild_stack(
    tracee: &mut Tracee,
    group: &mut Group,
    mut stack: Stack,
    shifts: &Shifts,
    (process, random): (&Process, &[u8]),
) -> Result<Vec<u64>, Halt> {
    let protection = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let flags = (PRIVATE_MAP | libc::MAP_GROWSDOWN | libc::MAP_NORESERVE) as u64;
    let arguments = [STACK_TOP - STACK_BYTES, STACK_BYTES, protection, flags, u64::MAX, 0];
    tracee.inject(group, "map the stack", libc::SYS_mmap, arguments)?;

    let texts = STACK_TOP - stack.texts.len() as u64;
    let platform = texts - PLATFORM.len() as u64;
    let random_address = platform - random.len() as u64;
    let moved_text = |address: u64| address - stack.texts_address + texts;
    for address in stack.lists[1..].iter_mut().filter(|address| **address != 0) {
        *address = moved_text(*address);
    }
    for [kind, value] in &mut stack.vector {
        *value = match *kind {
            libc::AT_SYSINFO_EHDR => PAGES.start,
            libc::AT_PHDR | libc::AT_ENTRY => value.wrapping_add(shifts.program),
            libc::AT_BASE => value.wrapping_add(shifts.loader.unwrap_or(0)),
            libc::AT_EXECFN => moved_text(*value),
            libc::AT_PLATFORM => platform,
            libc::AT_RANDOM => random_address,
            libc::AT_UID => process.users[0].into(),
            libc::AT_EUID => process.users[1].into(),
            libc::AT_GID => process.user_groups[0].into(),
            libc::AT_EGID => process.user_groups[1].into(),
            _ => *value,
        };
    }

    let vector = stack.vector.into_flattened();
    let words = [&stack.lists[..], &vector].concat();
    // The ABI aligns the stack to 16 bytes.
    tracee.registers.rsp = (random_address - words.len() as u64 * WORD_BYTES) & !15;
    tracee.memory().write_words(tracee.registers.rsp, &words)?;
    tracee.memory().write(random_address, &[random, PLATFORM, &stack.texts].concat())?;
    Ok(vector)
}

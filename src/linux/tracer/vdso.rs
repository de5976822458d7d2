//! The pages that the tracer shares with every traced process: a vDSO, its clock, and scratch memory.
//!
//! ```text
//!   clock_gettime ──▶ our vDSO ──before the limit──▶ advances the shared uptime, without a stop
//!                              └─at the limit─────▶ the system call, so that other threads get a turn
//! ```
//!
//! The machine code is assembled with the crate, and gets its ELF headers here. One copy of the pages is
//! enough, because one thread runs at a time.

#![expect(unsafe_code, reason = "a vDSO is machine code, and its clock is shared memory")]

use super::memory::{PAGE_BYTES, bytes_of, structure};
use crate::linux::kernel::clock::{Clock, READING_TIME};
use nix::libc::{self, Elf64_Ehdr, Elf64_Phdr, Elf64_Sym};
use rustix::fs::{MemfdFlags, memfd_create};
use std::{
    fs::File,
    io,
    ops::Range,
    os::{
        fd::{AsRawFd, RawFd},
        unix::fs::FileExt as _,
    },
    ptr::null_mut,
    sync::{
        LazyLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// The pages are below everything that Linux places at random.
pub(super) const PAGES: Range<u64> = 0x4f00_0000_0000..0x4f00_0000_0000 + 6 * PAGE_BYTES;
/// In nanoseconds: the uptime, its limit, and the time of day and the monotonic clock at the boot.
const CLOCK: u64 = PAGES.start + PAGE_BYTES;
/// For the arguments of injected calls.
pub(super) const SCRATCH: Range<u64> = CLOCK + PAGE_BYTES..PAGES.end;
/// The code follows the headers, and each function has a slot of its own.
const CODE_OFFSET: usize = 1024;
const SLOT_BYTES: usize = 256;
const FUNCTIONS: [&str; 4] =
    ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time", "__vdso_getcpu"];
/// The version of the functions, with its ELF hash. Go needs one.
const VERSION: (&str, u32) = ("LINUX_2.6", 0x03ae_75f6);
const VERSION_INDEX: u16 = 2;
const CODE_BYTES: usize = (FUNCTIONS.len() + 1) * SLOT_BYTES;
/// A `syscall` instruction, in the slot after the functions.
pub(super) const INSTRUCTION: u64 =
    PAGES.start + (CODE_OFFSET + FUNCTIONS.len() * SLOT_BYTES) as u64;
/// The readings of the clock that a thread can make between two stops.
const READINGS_MAX: u32 = 100;

/// The ids of the clocks that show the time of day, and of the monotonic ones.
pub(super) const TIME_OF_DAY_CLOCKS: u32 =
    1 << libc::CLOCK_REALTIME | 1 << libc::CLOCK_REALTIME_COARSE | 1 << libc::CLOCK_TAI;
pub(super) const MONOTONIC_CLOCKS: u32 = 1 << libc::CLOCK_MONOTONIC
    | 1 << libc::CLOCK_MONOTONIC_RAW
    | 1 << libc::CLOCK_MONOTONIC_COARSE
    | 1 << libc::CLOCK_BOOTTIME;

std::arch::global_asm!(
    r#"
    .pushsection .rodata.splitbrain_vdso, "a"
    .balign {slot}
    .globl splitbrain_vdso_code
    .hidden splitbrain_vdso_code

    // Takes a reading, and adds the origin in r9. Leaves seconds in rax, and nanoseconds in rdx.
    .macro splitbrain_read_clock at_limit
        mov rax, [r8]
        cmp rax, [r8 + 8]
        jae \at_limit
        add rax, {reading}
        mov [r8], rax
        add rax, r9
        xor edx, edx
        mov ecx, 1000000000
        div rcx
    .endm

    // clock_gettime(edi: the clock, rsi: a timespec)
splitbrain_vdso_code:
    movabs r8, {clock}
    cmp edi, 31
    ja 3f
    mov r9, [r8 + 16]
    mov eax, {time_of_day_clocks}
    bt eax, edi
    jc 2f
    mov r9, [r8 + 24]
    mov eax, {monotonic_clocks}
    bt eax, edi
    jnc 3f
2:  splitbrain_read_clock 3f
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret
3:  mov eax, {clock_gettime}
    syscall
    ret

    // gettimeofday(rdi: a timeval or null, rsi: a time zone or null)
    .balign {slot}
    test rdi, rdi
    jz 3f
    test rsi, rsi
    jnz 3f
    movabs r8, {clock}
    mov r9, [r8 + 16]
    splitbrain_read_clock 3f
    mov [rdi], rax
    mov rax, rdx
    xor edx, edx
    mov ecx, 1000
    div rcx
    mov [rdi + 8], rax
    xor eax, eax
    ret
3:  mov eax, {gettimeofday}
    syscall
    ret

    // time(rdi: a time_t or null)
    .balign {slot}
    movabs r8, {clock}
    mov r9, [r8 + 16]
    splitbrain_read_clock 3f
    test rdi, rdi
    jz 2f
    mov [rdi], rax
2:  ret
3:  mov eax, {time}
    syscall
    ret

    // getcpu(rdi: a processor or null, rsi: a NUMA node or null)
    .balign {slot}
    xor eax, eax
    test rdi, rdi
    jz 2f
    mov [rdi], eax
2:  test rsi, rsi
    jz 3f
    mov [rsi], eax
3:  ret

    .balign {slot}
    syscall
    .balign {slot}
    .purgem splitbrain_read_clock
    .popsection
    "#,
    slot = const SLOT_BYTES,
    clock = const CLOCK,
    reading = const READING_TIME.as_nanos() as u64,
    time_of_day_clocks = const TIME_OF_DAY_CLOCKS,
    monotonic_clocks = const MONOTONIC_CLOCKS,
    clock_gettime = const libc::SYS_clock_gettime,
    gettimeofday = const libc::SYS_gettimeofday,
    time = const libc::SYS_time,
);

// SAFETY: the assembly above defines this symbol in read-only data, and fills all its slots.
unsafe extern "C" {
    #[link_name = "splitbrain_vdso_code"]
    safe static CODE: [u8; CODE_BYTES];
}

static IMAGE: LazyLock<Vec<u8>> = LazyLock::new(image);

/// Returns a shared library with the functions: its headers, the tables of its symbols, and the code.
fn image() -> Vec<u8> {
    const GLOBAL_FUNCTION: u8 = 0x12;
    const DYNAMIC_BYTES: usize = 8 * 16;
    // The tags of the dynamic section.
    const HASH: u64 = 4;
    const STRINGS: u64 = 5;
    const SYMBOLS: u64 = 6;
    const STRINGS_SIZE: u64 = 10;
    const SYMBOL_SIZE: u64 = 11;
    const SYMBOL_VERSIONS: u64 = 0x6fff_fff0;
    const VERSION_DEFINITIONS: u64 = 0x6fff_fffc;

    let mut names = [b"\0", VERSION.0.as_bytes(), b"\0"].concat();
    let mut symbols = vec![0; size_of::<Elf64_Sym>()];
    for (index, function) in FUNCTIONS.iter().enumerate() {
        symbols.extend(structure!(Elf64_Sym {
            st_name: names.len() as u32,
            st_info: GLOBAL_FUNCTION,
            st_shndx: 1,
            st_value: (CODE_OFFSET + index * SLOT_BYTES) as u64,
            st_size: SLOT_BYTES as u64,
        }));
        names.extend(function.bytes().chain([0]));
    }
    // The hash table has one bucket, whose chain leads from the last symbol to the first.
    let count = FUNCTIONS.len() as u32;
    let hash = [1, count + 1, count, 0].into_iter().chain(0..count);
    let hash: Vec<u8> = hash.flat_map(u32::to_ne_bytes).collect();

    let dynamic_offset = (size_of::<Elf64_Ehdr>() + 2 * size_of::<Elf64_Phdr>()) as u64;
    let symbols_offset = dynamic_offset + DYNAMIC_BYTES as u64;
    let hash_offset = symbols_offset + symbols.len() as u64;
    let definition = version_definition();
    let versions = [VERSION_INDEX; FUNCTIONS.len() + 1].map(u16::to_ne_bytes).concat();
    let definition_offset = hash_offset + hash.len() as u64;
    let versions_offset = definition_offset + definition.len() as u64;
    let dynamic = [
        [HASH, hash_offset],
        [VERSION_DEFINITIONS, definition_offset],
        [SYMBOL_VERSIONS, versions_offset],
        [STRINGS, versions_offset + versions.len() as u64],
        [SYMBOLS, symbols_offset],
        [STRINGS_SIZE, names.len() as u64],
        [SYMBOL_SIZE, size_of::<Elf64_Sym>() as u64],
        [0, 0],
    ];

    let mut image = file_header();
    image.extend(segment(libc::PT_LOAD, libc::PF_R | libc::PF_X, 0..PAGE_BYTES));
    image.extend(segment(libc::PT_DYNAMIC, libc::PF_R, dynamic_offset..symbols_offset));
    image.extend(
        [bytes_of(dynamic.as_flattened()), symbols, hash, definition, versions, names].concat(),
    );
    assert!(image.len() <= CODE_OFFSET, "the headers end before the code");
    image.resize(CODE_OFFSET, 0);
    image.extend(CODE);
    image
}

/// Returns an `Elf64_Verdef` and its one `Elf64_Verdaux`, whose name is the first string.
fn version_definition() -> Vec<u8> {
    let halves = [1, 0, VERSION_INDEX, 1].map(u16::to_ne_bytes);
    let words = [VERSION.1, 20, 0, 1, 0].map(u32::to_ne_bytes);
    [halves.as_flattened(), words.as_flattened()].concat()
}

fn file_header() -> Vec<u8> {
    let mut header = structure!(Elf64_Ehdr {
        e_type: libc::ET_DYN,
        e_machine: libc::EM_X86_64,
        e_version: libc::EV_CURRENT,
        e_phoff: size_of::<Elf64_Ehdr>() as u64,
        e_ehsize: size_of::<Elf64_Ehdr>() as u16,
        e_phentsize: size_of::<Elf64_Phdr>() as u16,
        e_phnum: 2,
    });
    // 64 bits, little-endian, version 1.
    header[..7].copy_from_slice(b"\x7fELF\x02\x01\x01");
    header
}

fn segment(kind: u32, flags: u32, offsets: Range<u64>) -> Vec<u8> {
    let length = offsets.end - offsets.start;
    structure!(Elf64_Phdr {
        p_type: kind,
        p_flags: flags,
        p_offset: offsets.start,
        p_vaddr: offsets.start,
        p_filesz: length,
        p_memsz: length,
        p_align: 8,
    })
}

/// The shared pages of one boot. They are no file, because the scratch folder may forbid code.
pub(super) struct SharedPages {
    file: File,
    /// The tracer's map of the clock's page.
    clock: *mut [AtomicU64; 4],
}

impl SharedPages {
    pub(super) fn create() -> io::Result<Self> {
        let file = File::from(memfd_create("splitbrain", MemfdFlags::CLOEXEC)?);
        file.set_len(PAGES.end - PAGES.start)?;
        file.write_all_at(&IMAGE, 0)?;
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let offset = (CLOCK - PAGES.start) as libc::off_t;
        // SAFETY: a new map at an address of Linux's choice overlaps nothing.
        let page = unsafe {
            libc::mmap(
                null_mut(),
                PAGE_BYTES as usize,
                protection,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                offset,
            )
        };
        if page == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok(Self { file, clock: page.cast() })
    }

    fn words(&self) -> &[AtomicU64; 4] {
        // SAFETY: the page is mapped until the drop, and any bytes are valid atomics.
        unsafe { &*self.clock }
    }

    /// Shows the clock to the thread that runs next.
    pub(super) fn publish(&self, clock: &Clock) {
        let uptime = clock.uptime();
        let times = match clock.steady_origin() {
            Some(origin) => {
                [uptime, uptime + READING_TIME * READINGS_MAX, origin, clock.monotonic_origin()]
            }
            None => [uptime, Duration::ZERO, Duration::ZERO, Duration::ZERO],
        };
        for (word, time) in self.words().iter().zip(times) {
            word.store(time.as_nanos() as u64, Ordering::Relaxed);
        }
    }

    /// Adds the readings that a thread has made since `publish`.
    pub(super) fn collect(&self, clock: &mut Clock) {
        let uptime = Duration::from_nanos(self.words()[0].load(Ordering::Relaxed));
        // A stray store of the program must not move the clock far.
        clock.advance_to(uptime.min(clock.uptime() + READING_TIME * READINGS_MAX));
    }
}

impl Drop for SharedPages {
    fn drop(&mut self) {
        // SAFETY: `create` has mapped the page, and no reference to it outlives `self`.
        unsafe { libc::munmap(self.clock.cast(), PAGE_BYTES as usize) };
    }
}

impl AsRawFd for SharedPages {
    fn as_raw_fd(&self) -> RawFd {
        self.file.as_raw_fd()
    }
}

//! Finds out whether a thread is in a loop without system calls that only another thread can end.
//!
//! ```text
//!   the alarm stops it ──▶ single steps ──▶ the same registers and memory again ──▶ it spins
//! ```
//!
//! The thread is left at the state of the cycle with the least hash, so the moment of the alarm leaves
//! no trace in the run.

use super::{
    Halt,
    linux::{self, Until},
    machine::signals::bit,
    memory::{Map, PAGE_BYTES},
    tracees::{Group, Stop, Tracee},
};
use crate::base::digest::StableHasher;
use nix::libc;
use std::{fs::File, os::unix::fs::FileExt as _};

/// The most instructions in a loop that is recognized.
const PERIOD_MAX: usize = 200;
/// The flags that instructions compute, and the direction flag.
const STATUS_FLAGS: u64 = 0xcd5;
/// The entries of `/proc/TID/pagemap` that are read at once.
const PAGES_PER_READ: u64 = 4096;

/// A larger map is a sanitizer's shadow, whose page table would take minutes to read.
const MAP_BYTES_MAX: u64 = 64 << 30;

pub(super) enum Finding {
    Spins,
    Progresses,
    /// It has stopped for another reason, which the caller must handle.
    Stopped(Stop),
}

/// Steps a thread that the alarm has stopped.
pub(super) fn examine(tracee: &mut Tracee, group: &mut Group) -> Result<Finding, Halt> {
    // A step raises SIGTRAP, and Linux would reset the handler of a blocked one.
    let mask = linux::signal_mask(tracee.thread)?;
    linux::set_signal_mask(tracee.thread, mask & !bit(libc::SIGTRAP))?;
    let finding = match (Stepper { tracee, group }).follow_cycle() {
        Ok(()) => Finding::Spins,
        Err(Exit::Found(finding)) => finding,
        Err(Exit::Halt(halt)) => return Err(halt),
    };
    if !matches!(finding, Finding::Stopped(Stop::Ended(_))) {
        linux::set_signal_mask(tracee.thread, mask)?;
    }
    Ok(finding)
}

/// Why stepping has ended before a cycle was confirmed.
enum Exit {
    Found(Finding),
    Halt(Halt),
}

impl<T: Into<Halt>> From<T> for Exit {
    fn from(halt: T) -> Self {
        Self::Halt(halt.into())
    }
}

struct Stepper<'a> {
    tracee: &'a mut Tracee,
    group: &'a mut Group,
}

impl Stepper<'_> {
    fn follow_cycle(&mut self) -> Result<(), Exit> {
        let first = self.hash_registers();
        let mut least = first;
        let mut period = 1;
        loop {
            let hash = self.step()?;
            if hash == first {
                break;
            }
            if period == PERIOD_MAX {
                return Err(Exit::Found(Finding::Progresses));
            }
            least = least.min(hash);
            period += 1;
        }

        // Equal registers prove nothing if the loop counts in memory.
        let memory = self.hash_memory()?;
        for _ in 0..period {
            self.step()?;
        }
        if self.hash_registers() != first || self.hash_memory()? != memory {
            return Err(Exit::Found(Finding::Progresses));
        }
        while self.hash_registers() != least {
            self.step()?;
        }
        Ok(())
    }

    /// Executes one instruction, and returns the hash of the registers.
    fn step(&mut self) -> Result<u64, Exit> {
        // `syscall` and `pushf` would show the trap flag to the program, and `int3` raises SIGTRAP too.
        let opcode = self.tracee.memory().read(self.tracee.registers.rip, 2);
        if matches!(opcode.as_deref(), Ok([0x0f, 0x05] | [0x9c | 0xcc, _]) | Err(_)) {
            return Err(Exit::Found(Finding::Progresses));
        }
        linux::resume(self.tracee.thread, Until::NextInstruction, 0)?;
        match self.group.wait_for(self.tracee.thread)? {
            stop @ Stop::Signal(libc::SIGTRAP) => self.tracee.note_stop(stop)?,
            stop => return Err(Exit::Found(Finding::Stopped(stop))),
        }
        Ok(self.hash_registers())
    }

    fn hash_registers(&self) -> u64 {
        let all = &self.tracee.registers;
        let mut hasher = StableHasher::NEW;
        hasher.words([all.rax, all.rbx, all.rcx, all.rdx, all.rsi, all.rdi, all.rbp, all.rsp]);
        hasher.words([all.r8, all.r9, all.r10, all.r11, all.r12, all.r13, all.r14, all.r15]);
        hasher.words([all.rip, all.eflags & STATUS_FLAGS]);
        hasher.short()
    }

    /// Hashes the vector registers, and the writable pages that exist.
    fn hash_memory(&self) -> Result<u64, Halt> {
        let memory = self.tracee.memory();
        let mut hasher = StableHasher::NEW;
        hasher.bytes(&linux::vector_registers(self.tracee.thread)?);

        let page_table = File::open(format!("/proc/{}/pagemap", self.tracee.thread))?;
        let is_hashed = |map: &&Map| {
            map.is_writable() && map.addresses.end - map.addresses.start <= MAP_BYTES_MAX
        };
        for map in memory.maps()?.iter().filter(is_hashed) {
            let pages = map.addresses.start / PAGE_BYTES..map.addresses.end / PAGE_BYTES;
            for first in pages.clone().step_by(PAGES_PER_READ as usize) {
                let mut entries = vec![[0; 8]; PAGES_PER_READ.min(pages.end - first) as usize];
                page_table.read_exact_at(entries.as_flattened_mut(), first * 8)?;
                for (page, entry) in (first..).zip(entries) {
                    // The two highest bits say that the page is present or swapped.
                    if u64::from_ne_bytes(entry) >> 62 != 0 {
                        let bytes = memory.read(page * PAGE_BYTES, PAGE_BYTES as usize);
                        hasher.bytes(&bytes.unwrap_or_default());
                    }
                }
            }
        }
        Ok(hasher.short())
    }
}

//! The instructions whose results differ between runs, and which Linux can trap.
//!
//! ```text
//!   rdtsc · rdtscp ──▶ the simulated clock
//!   cpuid          ──▶ this processor's answer, without its core's number, `rdrand` and `rdseed`
//! ```
//!
//! `rdrand` itself cannot be trapped, but libraries ask `cpuid` first. Some machines cannot trap that.

use super::{Halt, linux, memory::Memory};
use crate::{
    base::table::Table,
    linux::kernel::clock::{Clock, ClockKind, READING_TIME},
};
use nix::libc::user_regs_struct as Registers;
use std::{arch::x86_64::CpuidResult, cell::RefCell};

/// The request of `arch_prctl` that makes `cpuid` fault, with the argument 0.
pub(super) const ARCH_SET_CPUID: u64 = 0x1012;
const TICKS_PER_NANOSECOND: u64 = 2;

std::thread_local! {
    static ANSWERS: RefCell<Table<(u32, u32), CpuidResult>> = const { RefCell::new(Table::new()) };
}

/// Emulates the instruction at which a thread has faulted. Returns `false` if it is none of these.
pub(super) fn emulate(
    memory: Memory,
    registers: &mut Registers,
    clock: &mut Clock,
) -> Result<bool, Halt> {
    let Ok(start) = memory.read(registers.rip, 2) else { return Ok(false) };
    registers.rip += match start[..] {
        [0x0f, 0xa2] => {
            let CpuidResult { eax, ebx, ecx, edx } =
                identify(registers.rax as u32, registers.rcx as u32);
            [registers.rax, registers.rbx, registers.rcx, registers.rdx] =
                [eax, ebx, ecx, edx].map(u64::from);
            2
        }
        [0x0f, 0x31] => {
            read_counter(registers, clock);
            2
        }
        [0x0f, 0x01] if memory.read(registers.rip + 2, 1)? == [0xf9] => {
            read_counter(registers, clock);
            registers.rcx = 0;
            3
        }
        _ => return Ok(false),
    };
    Ok(true)
}

fn read_counter(registers: &mut Registers, clock: &mut Clock) {
    clock.advance(READING_TIME);
    let ticks = clock.read(ClockKind::Monotonic).as_nanos() as u64 * TICKS_PER_NANOSECOND;
    registers.rax = ticks & 0xffff_ffff;
    registers.rdx = ticks >> 32;
}

fn identify(leaf: u32, subleaf: u32) -> CpuidResult {
    const CORE_NUMBER: u32 = 0xff << 24;
    const RDRAND: u32 = 1 << 30;
    const RDSEED: u32 = 1 << 18;
    const RDPID: u32 = 1 << 22;
    /// Transactions abort at random.
    const TRANSACTIONS: u32 = 1 << 4 | 1 << 11;

    // The instruction is slow in a virtual machine, and faults in the tracer too.
    let ask = || linux::cpuid(leaf, subleaf);
    let mut result =
        ANSWERS.with_borrow_mut(|answers| *answers.or_insert_with((leaf, subleaf), ask));
    match (leaf, subleaf) {
        (1, _) => {
            result.ebx &= !CORE_NUMBER;
            result.ecx &= !RDRAND;
        }
        (7, 0) => {
            result.ebx &= !(RDSEED | TRANSACTIONS);
            result.ecx &= !RDPID;
        }
        // The leaves of the topology, of Intel and of AMD.
        (0xb | 0x1f | 0x8000_0026, _) => result.edx = 0,
        (0x8000_001e, _) => {
            result.eax = 0;
            result.ebx &= !0xff;
            result.ecx &= !0xff;
        }
        _ => {}
    }
    result
}

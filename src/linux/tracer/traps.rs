//! Makes `rdtsc` and `cpuid` fault in the tracer's thread too, while it runs a program.
//!
//! ```text
//!   different settings ──▶ each switch between the two rewrites two control registers
//!   equal settings     ──▶ none; a stop costs a fifth in a virtual machine
//! ```
//!
//! If the tracer itself uses one of them, as an allocator's clock does, a handler turns both traps off,
//! and the instruction runs again. It does the same for a thread that has inherited them.

#![expect(unsafe_code, reason = "no library wraps these calls, or chains a handler of SIGSEGV")]

use super::instructions::ARCH_SET_CPUID;
use nix::libc::{self, c_int, c_void};
use std::{cell::Cell, ptr::null_mut, sync::OnceLock};

std::thread_local! {
    static IS_TRAPPING: Cell<bool> = const { Cell::new(false) };
}
static PREVIOUS: OnceLock<libc::sigaction> = OnceLock::new();

/// Dropping it turns the traps off, before the thread can start anything that would inherit them.
pub(super) struct Traps(());

impl Traps {
    /// The handler must be the last one that is installed, so the watchdog's comes first.
    pub(super) fn new() -> Self {
        PREVIOUS.get_or_init(|| {
            crate::linux::support::overflow::install_fault_handler();
            // SAFETY: zeroes are a valid `sigaction`, and both pointers are valid for the call.
            unsafe {
                let mut action: libc::sigaction = std::mem::zeroed();
                let mut previous = action;
                action.sa_sigaction = on_fault as extern "C" fn(_, _, _) as usize;
                action.sa_flags = libc::SA_ONSTACK | libc::SA_SIGINFO;
                libc::sigaction(libc::SIGSEGV, &raw const action, &raw mut previous);
                previous
            }
        });
        Self(())
    }

    #[expect(clippy::unused_self, reason = "only the guard may turn them on")]
    pub(super) fn turn_on(&self) {
        set(true);
    }
}

impl Drop for Traps {
    fn drop(&mut self) {
        set(false);
    }
}

/// Returns whether that is a change.
fn set(is_trapping: bool) -> bool {
    if IS_TRAPPING.replace(is_trapping) == is_trapping {
        return false;
    }
    let counter = if is_trapping { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
    // SAFETY: both calls take only numbers. A machine without a trap refuses it, which is harmless.
    unsafe {
        libc::syscall(libc::SYS_prctl, libc::PR_SET_TSC, counter);
        libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, u64::from(!is_trapping));
    }
    true
}

/// Returns whether the calling thread was started by one whose traps were on.
fn has_inherited_traps() -> bool {
    let mut mode: c_int = 0;
    // SAFETY: the pointer is valid for the call.
    unsafe { libc::syscall(libc::SYS_prctl, libc::PR_GET_TSC, &raw mut mode) };
    mode == libc::PR_TSC_SIGSEGV && !IS_TRAPPING.get()
}

/// Any other fault repeats with the previous handler.
extern "C" fn on_fault(signal: c_int, info: *mut libc::siginfo_t, _: *mut c_void) {
    if has_inherited_traps() {
        IS_TRAPPING.set(true);
    }
    // SAFETY: with `SA_SIGINFO`, Linux passes a valid `siginfo_t`.
    if unsafe { (*info).si_code } == libc::SI_KERNEL && set(false) {
        return;
    }
    if let Some(previous) = PREVIOUS.get() {
        // SAFETY: the function is async-signal-safe, and the pointer is valid for the call.
        unsafe { libc::sigaction(signal, previous, null_mut()) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tracer_can_still_use_a_trapped_instruction() {
        let traps = Traps::new();
        traps.turn_on();
        // SAFETY: every processor with x86-64 has the instruction.
        assert!(unsafe { std::arch::x86_64::_rdtsc() } > 0);
        assert!(!IS_TRAPPING.get());
    }

    #[test]
    fn so_can_a_thread_that_it_has_started_meanwhile() {
        let traps = Traps::new();
        traps.turn_on();
        // SAFETY: every processor with x86-64 has the instruction.
        let read = || unsafe { std::arch::x86_64::_rdtsc() };
        let thread = std::thread::Builder::new().spawn(read).expect("the machine has a thread");
        assert!(thread.join().is_ok_and(|counter| counter > 0));
    }
}

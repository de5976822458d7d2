//! Names the run in which a thread overflows its stack.
//!
//! ```text
//!   SIGSEGV ──▶ this handler prints the seed, and restores the previous handler
//!           ──▶ the fault repeats ──▶ the standard library prints its message, and aborts
//! ```
//!
//! Limits: only on Unix. The process aborts, so no report is written.

#[cfg(unix)]
pub(crate) use unix::install_fault_handler;

#[cfg(not(unix))]
pub(crate) fn install_fault_handler() {}

#[cfg(unix)]
#[expect(unsafe_code, reason = "no safe API runs a signal handler on the alternate stack")]
mod unix {
    use crate::engine::sim::progress::{Place, Pulse, current_pulse};
    use std::{
        ffi::c_int,
        io::{Cursor, Write},
        ptr::null_mut,
        sync::OnceLock,
    };

    /// macOS reports a stack overflow as SIGBUS.
    const SIGNALS: [c_int; 2] = [libc::SIGSEGV, libc::SIGBUS];

    /// The previous action for each of [`SIGNALS`].
    static PREVIOUS: OnceLock<[libc::sigaction; 2]> = OnceLock::new();

    pub(crate) fn install_fault_handler() {
        PREVIOUS.get_or_init(|| {
            // SAFETY: zeroes are a valid `sigaction`, and both pointers are valid for the call.
            SIGNALS.map(|signal| unsafe {
                let mut action: libc::sigaction = std::mem::zeroed();
                let mut previous = action;
                action.sa_sigaction = on_fault as extern "C" fn(c_int) as usize;
                // The standard library gives each of its threads an alternate stack.
                action.sa_flags = libc::SA_ONSTACK;
                libc::sigaction(signal, &raw const action, &raw mut previous);
                previous
            })
        });
    }

    /// It neither allocates nor waits for a lock.
    extern "C" fn on_fault(signal: c_int) {
        let mut buffer = [0; 500];
        let mut line = Cursor::new(&mut buffer[..]);
        if let Some(pulse) = current_pulse().filter(|pulse| pulse.read().is_some()) {
            // A line that does not fit is printed as far as it does.
            _ = describe(pulse, &mut line);
        }
        let length = line.position() as usize;
        let Some(previous) = PREVIOUS.get() else { return };
        let previous = &previous[usize::from(signal == SIGNALS[1])];
        // SAFETY: both functions are async-signal-safe, and the pointers are valid for the calls.
        unsafe {
            libc::write(libc::STDERR_FILENO, buffer.as_ptr().cast(), length);
            libc::sigaction(signal, previous, null_mut());
        }
    }

    fn describe(pulse: &Pulse, line: &mut impl Write) -> std::io::Result<()> {
        let position = pulse.try_position();
        let scenario = position.as_ref().map_or("", |position| &position.scenario);
        write!(line, "\nerror[SB0502]: {scenario}")?;
        if let Some(seed) = pulse.seed() {
            write!(line, "@{0}: seed {0}", seed.0)?;
        }
        line.write_all(b": stack overflow or invalid memory access")?;
        if let Some(position) = position.filter(|position| position.place != Place::Unknown) {
            write!(line, " in {position}")?;
        }
        line.write_all(b"\n")
    }
}

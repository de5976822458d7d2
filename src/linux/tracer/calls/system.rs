//! The calls that describe the machine, or tune a process in ways that a simulation has no use for.
//!
//! ```text
//!   every program sees the same machine: two processors, 8 GiB, and one version of Linux
//! ```

use super::{arguments::Argument, prelude::*};
use crate::linux::kernel::clock::ClockKind;
use std::mem::offset_of;

/// With one, an engine that sizes its pools by this number would never show its races.
pub(super) const PROCESSORS: u32 = 2;
pub(super) const MEMORY_BYTES: u64 = 8 << 30;
/// The unit of `times`.
const TICK: Duration = Duration::from_millis(10);
/// The most that one call returns. Linux may return less than was asked for too.
pub(super) const RANDOM_BYTES_MAX: usize = 1 << 20;

impl Call<'_, '_> {
    #[expect(non_upper_case_globals, reason = "the names of the C library")]
    pub(super) fn system_call(&mut self) -> Served {
        use libc::*;
        let [first, second, ..] = self.arguments.map(Argument);
        let uptime = self.machine.kernel.clock.read(ClockKind::Monotonic);
        let used = self.machine.kernel.clock.read(ClockKind::Processor);
        match self.number {
            SYS_getrandom => return self.fill_randomly(&Buffers::one(first, second.into())),
            SYS_uname => {
                self.memory.write(first, &system_name(&self.machine.kernel.sockets.host.name))?;
            }
            SYS_sysinfo => {
                let info = structure!(sysinfo {
                    uptime: uptime.as_secs() as i64,
                    totalram: MEMORY_BYTES,
                    freeram: MEMORY_BYTES / 2,
                    procs: 1,
                    mem_unit: 1,
                });
                self.memory.write(first, &info)?;
            }
            SYS_getrusage => {
                let usage = structure!(rusage {
                    ru_utime.tv_sec: used.as_secs() as i64,
                    ru_utime.tv_usec: used.subsec_micros().into(),
                });
                self.memory.write(second, &usage)?;
            }
            SYS_times => {
                let ticks = |time: Duration| (time.as_millis() / TICK.as_millis()) as i64;
                self.memory.write_if_asked::<tms>(
                    first.into(),
                    &structure!(tms { tms_utime: ticks(used) }),
                )?;
                return value(ticks(uptime));
            }
            SYS_getcpu => {
                self.memory.write_if_asked::<u32>(first.into(), &[0; 4])?;
                self.memory.write_if_asked::<u32>(second.into(), &[0; 4])?;
            }
            SYS_ioprio_set | SYS_ioprio_get | SYS_mlock | SYS_mlock2 | SYS_mlockall
            | SYS_munlock | SYS_munlockall => {}
            // Libraries probe for these, and what they do without them stores the same data.
            SYS_clone3 | SYS_rseq | SYS_pidfd_open | SYS_get_mempolicy | SYS_set_mempolicy
            | SYS_mbind | SYS_pkey_alloc | SYS_sched_getattr | SYS_fchmodat2 | SYS_mseal => {
                return Err(Errno::ENOSYS.into());
            }
            _ => return self.refuse_unknown(),
        }
        DONE
    }

    pub(super) fn fill_randomly(&mut self, buffers: &Buffers) -> Served {
        let bytes = self.machine.kernel.random_bytes(buffers.length().min(RANDOM_BYTES_MAX));
        self.memory.scatter(buffers, &bytes)?;
        value(bytes.len())
    }
}

/// Returns a `utsname`.
fn system_name(host: &str) -> Vec<u8> {
    let mut bytes = structure!(libc::utsname {});
    for (offset, text) in [
        (offset_of!(libc::utsname, sysname), "Linux"),
        (offset_of!(libc::utsname, nodename), host),
        (offset_of!(libc::utsname, release), "6.1.0"),
        (offset_of!(libc::utsname, version), "#1 SMP"),
        (offset_of!(libc::utsname, machine), "x86_64"),
        (offset_of!(libc::utsname, domainname), "(none)"),
    ] {
        bytes[offset..][..text.len()].copy_from_slice(text.as_bytes());
    }
    bytes
}

//! Lists the file calls of a server that are stalled or held, so that a story can name them.
//!
//! ```text
//!   a thread stalls at `write(7, …)` ──▶ "a write to wal/0.log", with its bytes ──▶ it is served ──▶ gone
//! ```

use super::Machine;
use crate::{
    engine::{api::host_tracer::WaitingCall, observe::trace::host_notes::short_path},
    linux::{
        kernel::Id,
        tracer::{calls, files::Files, memory::Buffers},
    },
};
use nix::libc;

/// Only this much of a write is searched for the clients' values.
const BYTES_MAX: usize = 16 << 10;

#[derive(Default)]
pub(in crate::linux::tracer) struct WaitingCalls {
    calls: Vec<(Id, WaitingCall)>,
    has_changed: bool,
}

impl WaitingCalls {
    pub(super) fn remove(&mut self, is_over: impl Fn(Id) -> bool) {
        let count = self.calls.len();
        self.calls.retain(|(thread, _)| !is_over(*thread));
        self.has_changed |= self.calls.len() < count;
    }

    /// Returns all calls, if they have changed since the last time.
    pub(in crate::linux::tracer) fn take_change(&mut self) -> Option<Vec<WaitingCall>> {
        let all = self.calls.iter().map(|(_, call)| call.clone());
        std::mem::take(&mut self.has_changed).then(|| all.collect())
    }
}

impl Machine {
    /// Updates the list after a thread's turn.
    pub(super) fn note_waiting_call(&mut self, id: Id, files: &Files) {
        let Self { slices: Some(slices), threads, .. } = self else { return };
        slices.waiting.remove(|thread| !threads.contains_key(&thread));
        let is_stalled = threads.get(&id).and_then(|it| it.call).is_some_and(|it| it.is_stalled);
        let is_listed = slices.waiting.calls.iter().any(|(thread, _)| *thread == id);
        if slices.is_server
            && is_stalled
            && !is_listed
            && let Some(call) = self.describe_call(id, files)
        {
            let waiting = &mut self.slices().waiting;
            waiting.calls.push((id, call));
            waiting.has_changed = true;
        }
    }

    /// Returns `None` for a call on a descriptor outside the server's folder.
    #[expect(non_upper_case_globals, reason = "the names of the C library")]
    fn describe_call(&mut self, id: Id, files: &Files) -> Option<WaitingCall> {
        use libc::*;
        let tracee = &self.thread(id).tracee;
        let [_, address, length, ..] = tracee.arguments();
        let memory = tracee.memory();
        let file = || {
            let target = calls::target_of_first_argument(tracee)?;
            let is_folder = target == files.folder.root();
            let name = files.folder.name_of(&target).map(|name| short_path(&name).to_owned());
            name.or_else(|| is_folder.then(|| "its folder".to_owned()))
        };
        let (description, buffers) = match tracee.number() {
            SYS_write | SYS_pwrite64 => {
                (format!("a write to {}", file()?), Some(Buffers::one(address, length)))
            }
            SYS_writev | SYS_pwritev | SYS_pwritev2 => {
                (format!("a write to {}", file()?), memory.read_buffers(address, length).ok())
            }
            SYS_fsync | SYS_fdatasync => (format!("a sync of {}", file()?), None),
            SYS_ftruncate => (format!("a change of the length of {}", file()?), None),
            SYS_rename | SYS_renameat | SYS_renameat2 => ("a rename".to_owned(), None),
            SYS_unlink | SYS_unlinkat => ("a removal".to_owned(), None),
            _ => ("a sync".to_owned(), None),
        };
        let bytes = buffers.and_then(|buffers| memory.gather(&buffers.part(0, BYTES_MAX)).ok());
        Some(WaitingCall { description, bytes: bytes.unwrap_or_default().into() })
    }
}

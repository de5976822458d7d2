//! The steps of a host in a cluster: short slices of time, between which the simulator acts.
//!
//! ```text
//!   a slice ends ◀── all threads wait · a line is printed · a file is changed · its time is used
//!   a sync ──▶ its thread waits until the simulated disk has finished; the others go on
//! ```

use super::{Machine, Surroundings, check, signals::Origin, waiting_calls::WaitingCalls};
use crate::{
    engine::api::{
        host_tracer::{ChildCrash, Ending},
        tracer::FileCall,
    },
    linux::{
        kernel::{
            Id,
            scheduler::{CallClass, Wait},
        },
        tracer::{Halt, calls, filter},
    },
};
use std::{collections::VecDeque, path::PathBuf, time::Duration};

/// The most by which a host's clock runs ahead of the simulator's.
const SLICE: Duration = Duration::from_micros(100);
/// The stalls of a host are bounded in each such interval, as those of an engine are in a request.
const STALL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(in crate::linux::tracer) struct Slices {
    pub(in crate::linux::tracer) is_server: bool,
    /// Whether the current slice ends with the current turn.
    pub(in crate::linux::tracer) is_over: bool,
    holds_file_calls: bool,
    /// The thread of each unfinished sync, oldest first.
    syncing: VecDeque<Id>,
    pub(in crate::linux::tracer) stalled_call: Option<&'static str>,
    pub(in crate::linux::tracer) waiting: WaitingCalls,
    /// Those that have not been reported.
    pub(in crate::linux::tracer) crashes: Vec<ChildCrash>,
    pub(in crate::linux::tracer) ending: Option<Ending>,
    /// The bytes that the program's input has not taken yet.
    pub(in crate::linux::tracer) input: Vec<u8>,
    stalls_counted_since: Duration,
}

impl Slices {
    pub(in crate::linux::tracer) fn new(is_server: bool) -> Self {
        Self { is_server, ..Self::default() }
    }

    pub(in crate::linux::tracer) fn note_file_call(&mut self, thread: Id, call: &FileCall) {
        // A driver has no simulated disk to wait for.
        if self.is_server && call.is_sync() {
            self.syncing.push_back(thread);
        }
    }
}

impl Machine {
    pub(in crate::linux::tracer) fn slices(&mut self) -> &mut Slices {
        self.slices.as_mut().expect("the machine is a host of a cluster")
    }

    /// Runs one slice, which starts at an uptime.
    pub(in crate::linux::tracer) fn run_slice(
        &mut self,
        start: Duration,
        holds_file_calls: bool,
        surroundings: &mut Surroundings<'_, '_>,
    ) -> Result<(), Halt> {
        self.kernel.clock.idle(start.saturating_sub(self.now()));
        let slices = self.slices();
        slices.is_over = false;
        slices.holds_file_calls = holds_file_calls;
        if slices.stalls_counted_since + STALL_INTERVAL <= start {
            slices.stalls_counted_since = start;
            self.kernel.scheduler.begin_step();
        }
        if !holds_file_calls {
            self.kernel.scheduler.wake_all_in(Wait::Disk);
        }

        while self.now() < start + SLICE && !self.slices().is_over {
            check(surroundings.alarm)?;
            self.send_input()?;
            self.expire_timers()?;
            let Some(thread) = self.kernel.scheduler.next(self.now()) else { break };
            self.take_turn(thread, surroundings)?;
            self.note_waiting_call(thread, surroundings.files);
        }
        Ok(())
    }

    pub(in crate::linux::tracer) fn send_input(&mut self) -> Result<(), Halt> {
        let input = std::mem::take(&mut self.slices().input);
        self.slices().input = self.send(&input)?.to_vec();
        Ok(())
    }

    /// Asks the first process to end, as `kill` from outside its container would.
    pub(in crate::linux::tracer) fn terminate(&mut self) -> Result<(), Halt> {
        self.send_signal(self.root, None, nix::libc::SIGTERM, Origin::process(Id(0)))
    }

    /// Returns the uptime at which a thread can run.
    pub(in crate::linux::tracer) fn next_turn_at(&self) -> Option<Duration> {
        if self.kernel.scheduler.has_runnable_thread(self.now()) {
            return Some(self.now());
        }
        self.kernel.next_deadline().map(|deadline| deadline.max(self.now()))
    }

    /// Returns whether a thread's pending call must not be served in this turn: the disk holds it, or its
    /// stall has just ended, and a fault may follow that.
    pub(super) fn delays_file_call(&mut self, id: Id, surroundings: &Surroundings<'_, '_>) -> bool {
        let Some(holds_file_calls) = self.slices.as_ref().map(|it| it.holds_file_calls) else {
            return false;
        };
        let pending = self.thread(id).call.as_mut().expect("the thread has stopped at a call");
        let was_stalled = std::mem::take(&mut pending.is_stalled);
        if !(holds_file_calls || was_stalled)
            || calls::classify(self, id) != CallClass::FileChange
            || !calls::may_concern_folder(self, id, surroundings.files)
        {
            self.slices().waiting.remove(|thread| thread == id);
            return false;
        }

        if holds_file_calls {
            self.thread(id).call.as_mut().expect("it is still pending").is_stalled = true;
            self.kernel.scheduler.park(id, Wait::Disk);
        } else {
            let name = filter::name_of(self.thread(id).tracee.number());
            let slices = self.slices();
            slices.stalled_call = name;
            slices.is_over = true;
        }
        true
    }

    /// Lists the executable of each process, and those of its arguments that may be paths.
    pub(in crate::linux::tracer) fn command_words(&self) -> Vec<PathBuf> {
        let mut words = Vec::new();
        for process in self.processes.values() {
            let folder = PathBuf::from(format!("/proc/{}", process.pid));
            words.extend(std::fs::read_link(folder.join("exe")));
            let Ok(current) = std::fs::read_link(folder.join("cwd")) else { continue };
            let line = std::fs::read(folder.join("cmdline")).unwrap_or_default();
            // A class path has colons.
            let line = String::from_utf8_lossy(&line);
            words.extend(line.split(['\0', ':']).skip(1).map(|word| current.join(word)));
        }
        words
    }

    pub(in crate::linux::tracer) fn awaits_sync(&self, id: Id) -> bool {
        self.slices.as_ref().is_some_and(|slices| slices.syncing.contains(&id))
    }

    /// Ends the oldest sync. Its thread may have ended meanwhile.
    pub(in crate::linux::tracer) fn finish_sync(&mut self) {
        let id = self.slices().syncing.pop_front().expect("the disk finishes only a begun sync");
        if !self.awaits_sync(id) {
            self.kernel.scheduler.wake(id);
        }
    }
}

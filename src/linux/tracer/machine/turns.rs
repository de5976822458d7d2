//! One turn of a thread: from its pending call to the next point at which another thread may run.
//!
//! ```text
//!   resume ──▶ a call ──▶ the turn ends, unless the call only looks at files
//!          ├─▶ a signal, or an instruction that is emulated ──▶ resume
//!          └─▶ the alarm ──▶ it spins, and is parked; or it computes, and resumes
//! ```

use super::{Machine, PendingCall, Surroundings, check, signals::field};
use crate::linux::{
    kernel::{
        Id,
        scheduler::{CallClass, Turn},
    },
    tracer::{
        Halt,
        alarm::Ringing,
        calls, instructions,
        linux::{self, Until},
        memory::u32_at,
        spin::{self, Finding},
        tracees::Stop,
    },
};
use nix::libc::{self, c_int};

/// The `si_code` of a SIGSYS from a filter.
const SYS_SECCOMP: c_int = 1;
/// This many emulated instructions in a row count as a fruitless call, since they poll the clock.
const EMULATIONS_PER_CALL: u32 = 100;

/// Why a resumed thread is back with the tracer.
enum Event {
    Stopped(Stop),
    /// It must let the others run, although it has made no call.
    Spins,
}

impl Machine {
    pub(super) fn take_turn(
        &mut self,
        id: Id,
        surroundings: &mut Surroundings<'_, '_>,
    ) -> Result<(), Halt> {
        let process = self.kernel.scheduler.process_of(id);
        match self.run_thread(id, surroundings) {
            Err(Halt::Vanished) => self.end_process(process)?,
            other => other?,
        }
        self.collect_closed()
    }

    fn run_thread(&mut self, id: Id, surroundings: &mut Surroundings<'_, '_>) -> Result<(), Halt> {
        loop {
            if self.thread(id).call.is_some()
                && (self.delays_file_call(id, surroundings)
                    || calls::serve(self, id, surroundings)? == Turn::Ends)
            {
                return Ok(());
            }
            let turn = match self.resume(id, surroundings)? {
                Event::Stopped(Stop::Call) => self.begin_call(id, false),
                Event::Stopped(Stop::Signal(signal)) => self.receive_signal(id, signal)?,
                Event::Stopped(stop) => return Err(Halt::unexpected(stop)),
                Event::Spins => {
                    self.kernel.scheduler.park_spinning(id, self.kernel.clock.uptime());
                    Turn::Ends
                }
            };
            if turn == Turn::Ends {
                return Ok(());
            }
            self.collect_closed()?;
            check(surroundings.alarm)?;
        }
    }

    fn begin_call(&mut self, id: Id, is_trapped: bool) -> Turn {
        let thread = self.thread(id);
        thread.emulations = 0;
        let number = thread.tracee.number() as u16;
        let class = calls::classify(self, id);
        let turn = self.kernel.begin_call(id, number, class);
        let is_stalled = class == CallClass::FileChange && self.kernel.scheduler.is_parked(id);
        self.thread(id).call =
            Some(PendingCall { is_trapped, is_stalled, ..PendingCall::default() });
        turn
    }

    fn receive_signal(&mut self, id: Id, signal: c_int) -> Result<Turn, Halt> {
        let tracee = &mut self.threads.get_mut(&id).expect("the thread is alive").tracee;
        let info = linux::signal_info(tracee.thread)?;
        let code = u32_at(&info, field::CODE).cast_signed();
        if (signal, code) == (libc::SIGSYS, SYS_SECCOMP) {
            self.undo_forcing(id, signal)?;
            return Ok(self.begin_call(id, true));
        }
        let is_emulated = (signal, code) == (libc::SIGSEGV, libc::SI_KERNEL)
            && instructions::emulate(
                tracee.memory(),
                &mut tracee.registers,
                &mut self.kernel.clock,
            )?;
        if !is_emulated {
            self.prepare_delivery(id, signal, info)?;
            return Ok(Turn::Continues);
        }

        self.undo_forcing(id, signal)?;
        let thread = self.thread(id);
        thread.tracee.store_registers()?;
        thread.emulations += 1;
        if !thread.emulations.is_multiple_of(EMULATIONS_PER_CALL) {
            return Ok(Turn::Continues);
        }
        self.kernel.begin_call(id, libc::SYS_clock_gettime as u16, CallClass::Other);
        self.kernel.end_call(id, false);
        Ok(Turn::Ends)
    }

    /// Lets a thread run until something happens that does not depend on the real clock.
    fn resume(&mut self, id: Id, surroundings: &Surroundings<'_, '_>) -> Result<Event, Halt> {
        self.pages.publish(&self.kernel.clock);
        let mut event = None;
        if std::mem::take(&mut self.thread(id).was_spinning) {
            event = self.examine(id, surroundings)?;
        }
        let mut repeats_call = false;
        let event = loop {
            match event.take() {
                // The tracer has already seen this call, before the alarm has interrupted it.
                Some(Event::Stopped(Stop::Call)) if std::mem::take(&mut repeats_call) => {}
                Some(Event::Stopped(Stop::Signal(libc::SIGSTOP))) => {
                    repeats_call = self.thread(id).tracee.is_restarting();
                    event = self.examine(id, surroundings)?;
                    continue;
                }
                Some(event) => break event,
                None => {}
            }
            event = Some(Event::Stopped(self.continue_thread(id, surroundings)?));
        };
        surroundings.alarm.note_progress();
        self.pages.collect(&mut self.kernel.clock);
        Ok(event)
    }

    fn continue_thread(
        &mut self,
        id: Id,
        surroundings: &Surroundings<'_, '_>,
    ) -> Result<Stop, Halt> {
        let signal = std::mem::take(&mut self.thread(id).signal);
        let (tracee, group) = self.tracee(id);
        linux::resume(tracee.thread, Until::Event, signal)?;
        let stop = loop {
            surroundings.alarm.watch(Some((tracee.process, tracee.thread)));
            group.await_any();
            surroundings.alarm.watch(None);
            if let Some(stop) = group.take_awaited(tracee.thread)? {
                break stop;
            }
        };
        self.note_stop(id, stop)
    }

    fn note_stop(&mut self, id: Id, stop: Stop) -> Result<Stop, Halt> {
        let (tracee, group) = self.tracee(id);
        if let Stop::Ended(status) = stop {
            return Err(group.note_end(tracee.thread, status));
        }
        tracee.note_stop(stop)?;
        Ok(stop)
    }

    /// Decides about a thread that has made no call for a while. With `None` it simply goes on.
    fn examine(
        &mut self,
        id: Id,
        surroundings: &Surroundings<'_, '_>,
    ) -> Result<Option<Event>, Halt> {
        let Surroundings { alarm, limit, .. } = surroundings;
        let (tracee, group) = self.tracee(id);
        if !tracee.is_restarting() {
            match spin::examine(tracee, group)? {
                Finding::Stopped(stop) => {
                    return Ok(Some(Event::Stopped(self.note_stop(id, stop)?)));
                }
                Finding::Spins => {
                    self.thread(id).was_spinning = true;
                    return Ok(Some(Event::Spins));
                }
                Finding::Progresses => {}
            }
        }

        // The computation may be waiting for another thread, in a loop that counts its rounds.
        let is_overdue = alarm.ringing() == Some(Ringing::TimedOut);
        if is_overdue != self.has_preempted && self.kernel.has_alternative_to(id) {
            if !std::mem::replace(&mut self.has_preempted, true) {
                alarm.set(self.group.leader(), *limit);
            }
            return Ok(Some(Event::Spins));
        }
        check(alarm)?;
        Ok(None)
    }
}

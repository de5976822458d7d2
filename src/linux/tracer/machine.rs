//! One boot of a node: its kernel, its real processes, and the loop that runs one thread at a time.
//!
//! ```text
//!   the kernel picks a thread ──▶ its pending call is served ──▶ it runs to its next call ──▶ again
//!   no thread can run ──▶ the clock jumps to the next deadline, or the step ends
//! ```

pub(super) mod lives;
pub(super) mod signals;
pub(super) mod slices;
mod turns;
mod waiting_calls;

use super::{
    Disk, Halt,
    affinity::Core,
    alarm::{Alarm, Ringing},
    calls::Tuning,
    channels::{Channels, Object},
    control::{Control, Held},
    descriptors::{Descriptors, Fd, OpenFiles},
    files::Files,
    filter,
    inodes::FileKey,
    launch::{self, Invocation, Launched},
    layout::{HEAP, Program},
    output::Output,
    refusals::Refusals,
    tracees::{Group, Tracee},
    traps::Traps,
    vdso::SharedPages,
};
use crate::{
    base::table::Table,
    engine::{
        api::tracer::{KernelModel, SystemCall},
        sim::cancel::unwind_if_cancelled,
    },
    linux::kernel::{
        Id, Kernel,
        clock::ClockKind,
        scheduler::Wait,
        sockets::{Readiness, SocketId},
        timers::TimerId,
    },
};
use nix::{libc::c_int, unistd::Pid};
use rustix::io::Errno;
use signals::{Origin, PosixTimer, SignalFile};
use slices::Slices;
use std::{
    os::fd::BorrowedFd,
    path::{Path, PathBuf},
    rc::Rc,
    time::Duration,
};

/// Background work that takes more turns than this goes on during later steps.
const SETTLING_TURNS_MAX: u32 = 20_000;
/// While time passes, the program has its limit of processor time for each such interval.
const PASSING_INTERVAL: Duration = Duration::from_secs(1);

/// Turning the tracer's traps on and off costs more than it saves in a step with fewer turns.
const TURNS_WITHOUT_TRAPS: u32 = 2;

/// The end of a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    Answer,
    /// No thread can run or is stalled.
    Quiet,
    Exit,
    Uptime(Duration),
    /// The first process has executed another program.
    Exec,
}

/// What a step needs of its run.
pub(super) struct Surroundings<'a, 'd> {
    pub(super) files: &'a mut Files,
    pub(super) refusals: &'a mut Refusals,
    pub(super) alarm: &'a Alarm,
    pub(super) disk: &'a mut Disk<'d>,
    /// On the step's processor time, and on the simulated time in which all threads wait.
    pub(super) limit: Duration,
}

/// A call at which a thread has stopped, and that has not ended.
#[derive(Clone, Copy, Default)]
pub(super) struct PendingCall {
    /// Whether the filter has refused it, so that Linux cannot run it.
    pub(super) is_trapped: bool,
    pub(super) has_waited: bool,
    /// The bytes that it has transferred before it has waited.
    pub(super) transferred: usize,
    /// The descriptor of a named pipe that waits for its writer.
    pub(super) opened: Option<Fd>,
    /// The process that holds the lock for which `F_SETLKW` waits.
    pub(super) lock_holder: Option<Id>,
    /// The child of a `vfork`.
    pub(super) child: Option<Id>,
    /// Whether it is a file call that was stalled or held, and whose host has not yet reported that.
    pub(super) is_stalled: bool,
}

pub(super) struct Thread {
    pub(super) tracee: Tracee,
    pub(super) call: Option<PendingCall>,
    /// Those of its call, while that waits.
    pub(super) open_files: OpenFiles,
    /// The signal that it gets when it resumes, or 0.
    signal: c_int,
    /// Whether Linux may hold a signal for it.
    pub(super) is_signalled: bool,
    /// The word that is cleared and woken when it ends, or 0.
    pub(super) clear_address: u64,
    /// The head of its list of robust futexes, or 0.
    pub(super) robust_list: u64,
    pub(super) tuning: Tuning,
    was_spinning: bool,
    has_faulted: bool,
    /// The instructions that were emulated since its last call.
    emulations: u32,
}

impl Thread {
    fn new(tracee: Tracee) -> Self {
        Self {
            tracee,
            call: None,
            open_files: OpenFiles::new(),
            signal: 0,
            is_signalled: true,
            clear_address: 0,
            robust_list: 0,
            tuning: Tuning::default(),
            was_spinning: false,
            has_faulted: false,
            emulations: 0,
        }
    }
}

pub(super) struct Process {
    pub(super) pid: Pid,
    pub(super) descriptors: Descriptors,
    pub(super) program: Program,
    /// The value of `brk`.
    pub(super) heap_end: u64,
    /// Its `sigaction` for SIGSEGV, if it has set one.
    pub(super) fault_action: Option<Vec<u8>>,
    /// The mask of the signals that other processes have sent it.
    sent_signals: u64,
    /// Its POSIX timers, by their numbers.
    pub(super) timers: Table<i32, PosixTimer>,
}

impl Process {
    fn new(pid: Pid) -> Self {
        Self {
            pid,
            descriptors: Descriptors::new(),
            program: Program::default(),
            heap_end: HEAP.start,
            fault_action: None,
            sent_signals: 0,
            timers: Table::new(),
        }
    }
}

/// Dropping it ends all its processes.
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the boot")]
pub(super) struct Machine {
    pub(super) group: Group,
    pub(super) kernel: Kernel,
    pub(super) model: KernelModel,
    pub(super) root: Id,
    pub(super) threads: Table<Id, Thread>,
    pub(super) processes: Table<Id, Process>,
    /// The processes that have ended, by their real ids, which Linux still reports to their parents.
    pub(super) ended: Table<Pid, Id>,
    pub(super) control: Control,
    pages: SharedPages,
    /// `None` once it is closed.
    input: Option<Held>,
    pub(super) output: Output,

    pub(super) channels: Channels,
    /// The server's end of each Unix connection that waits to be accepted.
    pub(super) unaccepted: Table<SocketId, Held>,
    /// The clock of each timer descriptor.
    pub(super) timer_files: Table<u32, ClockKind>,
    pub(super) signal_files: Table<u32, SignalFile>,
    pub(super) last_object: u32,
    /// Whether the last descriptor of a channel may have been closed.
    pub(super) may_have_closed: bool,

    /// For each file with a shared map, whether any of its maps is of a read-only descriptor, which
    /// `msync` ignores.
    pub(super) read_only_maps: Table<FileKey, bool>,
    /// The real folder that has the private paths.
    private_root: PathBuf,

    /// `None` unless it is a host of a cluster.
    pub(super) slices: Option<Slices>,
    /// The calls of this step.
    pub(super) log: Vec<SystemCall>,
    pub(super) has_answered: bool,
    /// Whether the program uses `inotify`, so that a change of a file can end a wait.
    pub(super) watches_files: bool,
    /// Whether it has opened or written a file with `O_DIRECT`.
    pub(super) uses_direct_io: bool,
    /// Whether a thread was stopped in a computation, so that the run may not repeat.
    pub(super) has_preempted: bool,
    /// Whether the machine cannot hide `rdrand` from it.
    pub(super) sees_rdrand: bool,
    has_root_executed: bool,
    traces_deferred_calls: bool,
    _core: Option<Rc<Core>>,
}

impl Machine {
    /// Starts a program, and leaves it before its first instruction.
    pub(super) fn boot(
        invocation: &Invocation,
        (data, private_root): (&Path, &Path),
        mut kernel: Kernel,
        model: KernelModel,
    ) -> Result<Self, Halt> {
        let core = Core::of_thread();
        let Launched { group, tracee, control, pages, input, output } =
            launch::start(invocation, data)?;
        let root = kernel.start_process(None);
        let mut machine = Self {
            processes: [(root, Process::new(tracee.process))].into_iter().collect(),
            threads: [(root, Thread::new(tracee))].into_iter().collect(),
            group,
            kernel,
            model,
            root,
            ended: Table::new(),
            control,
            pages,
            input: Some(input),
            output,
            channels: Channels::new()?,
            unaccepted: Table::new(),
            timer_files: Table::new(),
            signal_files: Table::new(),
            last_object: 0,
            may_have_closed: false,
            read_only_maps: Table::new(),
            private_root: private_root.to_owned(),
            slices: None,
            log: Vec::new(),
            has_answered: false,
            watches_files: false,
            uses_direct_io: false,
            has_preempted: false,
            sees_rdrand: false,
            has_root_executed: false,
            traces_deferred_calls: false,
            _core: core,
        };
        machine.begin_program(root)?;
        let (tracee, group) = machine.tracee(root);
        filter::install(model, tracee, group)?;
        tracee.finish(0)?;
        Ok(machine)
    }

    /// Call it before the first `clone`, or at the boot. The caller stores the registers.
    pub(super) fn trace_deferred_calls(&mut self) -> Result<(), Halt> {
        if std::mem::replace(&mut self.traces_deferred_calls, true) {
            return Ok(());
        }
        let (tracee, group) = self.tracee(self.root);
        filter::trace_deferred_calls(tracee, group)
    }

    pub(super) fn thread(&mut self, id: Id) -> &mut Thread {
        self.threads.get_mut(&id).expect("the thread is alive")
    }

    pub(super) fn process(&mut self, id: Id) -> &mut Process {
        self.processes.get_mut(&id).expect("the process is alive")
    }

    /// Returns all that running a call in a thread needs.
    pub(super) fn tracee(&mut self, id: Id) -> (&mut Tracee, &mut Group) {
        (&mut self.threads.get_mut(&id).expect("the thread is alive").tracee, &mut self.group)
    }

    pub(super) fn now(&self) -> Duration {
        self.kernel.clock.uptime()
    }

    /// Sends the input, and runs the threads until they reach the goal.
    pub(super) fn run(
        &mut self,
        mut input: &[u8],
        goal: Goal,
        surroundings: &mut Surroundings<'_, '_>,
    ) -> Result<(), Halt> {
        self.kernel.scheduler.begin_step();
        self.kernel.clock.begin_step();
        self.has_root_executed = false;
        if goal == Goal::Exit {
            self.input = None;
            self.kernel.scheduler.wake_io();
        }

        let traps = Traps::new();
        if !self.has_answered {
            traps.turn_on();
        }
        let mut turns = 0;
        let mut idle_budget = surroundings.limit;
        let mut interval_start = self.now();
        while !self.has_reached(goal, turns) {
            check(surroundings.alarm)?;
            if matches!(goal, Goal::Uptime(_)) && interval_start + PASSING_INTERVAL < self.now() {
                interval_start = self.now();
                surroundings.alarm.set(self.group.leader(), surroundings.limit);
            }
            input = self.send(input)?;
            self.kernel.sockets.tcp.set_time(self.kernel.clock.uptime());
            self.expire_timers()?;

            if let Some(thread) = self.kernel.scheduler.next(self.now()) {
                if TURNS_WITHOUT_TRAPS <= turns {
                    traps.turn_on();
                }
                self.take_turn(thread, surroundings)?;
                turns += 1;
            } else if goal == Goal::Quiet && !self.kernel.scheduler.has_thread_in(Wait::Stall) {
                break;
            } else {
                self.skip_idle_time(goal, &mut idle_budget)?;
            }
        }
        self.has_answered |= goal == Goal::Answer;
        Ok(())
    }

    fn has_reached(&self, goal: Goal, turns: u32) -> bool {
        match goal {
            Goal::Answer => self.output.has_line(),
            // In version 6, what a single thread does after its answer joins the next step.
            Goal::Quiet => {
                let is_single = self.kernel.scheduler.thread_count() == 1;
                SETTLING_TURNS_MAX <= turns || self.model == KernelModel::Version6 && is_single
            }
            Goal::Exit => false,
            Goal::Uptime(uptime) => uptime <= self.now(),
            Goal::Exec => self.has_root_executed || self.output.has_line(),
        }
    }

    /// Moves the clock to the next deadline. The program's own waits count against `idle_budget`.
    fn skip_idle_time(&mut self, goal: Goal, idle_budget: &mut Duration) -> Result<(), Halt> {
        let deadline = self.kernel.next_deadline();
        let scheduler = &self.kernel.scheduler;
        let is_busy =
            scheduler.has_thread_in(Wait::Stall) || scheduler.has_thread_in(Wait::Backoff);
        let end = match goal {
            Goal::Uptime(uptime) => uptime.min(deadline.unwrap_or(uptime)),
            _ => deadline.ok_or(Halt::TimedOut)?,
        };
        let length = end.saturating_sub(self.now());
        if is_busy {
            self.kernel.clock.advance(length);
            return Ok(());
        }
        if !matches!(goal, Goal::Uptime(_)) {
            *idle_budget = idle_budget.checked_sub(length).ok_or(Halt::TimedOut)?;
        }
        self.kernel.clock.idle(length);
        Ok(())
    }

    /// Writes what fits into the program's input, and returns the rest.
    fn send<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], Halt> {
        let Some(input) = self.input.as_ref().filter(|_| !bytes.is_empty()) else { return Ok(&[]) };
        match rustix::io::write(input, bytes) {
            Ok(count) => {
                self.kernel.scheduler.wake_io();
                Ok(&bytes[count..])
            }
            Err(Errno::AGAIN) => Ok(bytes),
            // The program has closed its input, and will never answer.
            Err(Errno::PIPE) => Ok(&[]),
            Err(error) => Err(error.into()),
        }
    }

    fn expire_timers(&mut self) -> Result<(), Halt> {
        while let Some(timer) = self.kernel.timers.expire(self.kernel.clock.uptime()) {
            match timer {
                TimerId::Alarm(process) => {
                    self.send_signal(process, None, nix::libc::SIGALRM, Origin::KERNEL)?;
                }
                TimerId::Posix(process, number) => self.notify_of_timer(process, number)?,
                TimerId::Descriptor(number) => self.show_input(Object::Timer(number), true, None),
                TimerId::Connection(socket) => {
                    self.kernel.retry_connection(socket);
                    self.show_sockets(None);
                }
            }
        }
        Ok(())
    }

    /// Sets the time of day so many nanoseconds ahead of the true one.
    pub(super) fn set_clock_offset(&mut self, nanos: i64) {
        for timer in self.kernel.set_clock_offset(nanos) {
            let TimerId::Descriptor(number) = timer else {
                unreachable!("only these report jumps")
            };
            self.show_input(Object::Timer(number), true, None);
        }
    }

    /// Makes a timer or a signal file readable, or with a copy of its descriptor also unreadable.
    pub(super) fn show_input(
        &mut self,
        object: Object,
        has_input: bool,
        theirs: Option<BorrowedFd<'_>>,
    ) {
        self.channels.show(object, Readiness { has_input, ..Readiness::default() }, theirs);
        if has_input {
            self.kernel.scheduler.wake_io();
        }
    }

    /// Shows what the kernel has changed of its sockets. `called` has the socket of the current call.
    pub(super) fn show_sockets(&mut self, called: Option<(SocketId, BorrowedFd<'_>)>) {
        for socket in &self.kernel.sockets.take_changed() {
            let theirs = called.filter(|(id, _)| id == socket).map(|(_, copy)| copy);
            match self.kernel.sockets.readiness(*socket) {
                Some(readiness) => self.channels.show(Object::Socket(*socket), readiness, theirs),
                None => _ = self.unaccepted.remove(socket),
            }
            self.kernel.scheduler.wake_io();
        }
    }

    /// Ends the objects whose last descriptor has been closed.
    fn collect_closed(&mut self) -> Result<(), Halt> {
        if !std::mem::take(&mut self.may_have_closed) {
            return Ok(());
        }
        for object in self.channels.take_closed()? {
            match object {
                Object::Socket(socket) => self.kernel.sockets.close(socket),
                Object::Signals(number) => _ = self.signal_files.remove(&number),
                Object::Timer(number) => {
                    self.timer_files.remove(&number);
                    self.kernel.timers.remove(TimerId::Descriptor(number));
                }
            }
        }
        self.show_sockets(None);
        Ok(())
    }
}

fn check(alarm: &Alarm) -> Result<(), Halt> {
    if alarm.take_poll() {
        unwind_if_cancelled();
    }
    match alarm.ringing() {
        None => Ok(()),
        Some(Ringing::TimedOut) => Err(Halt::TimedOut),
        Some(Ringing::Interrupted) => Err(Halt::Interrupted),
    }
}

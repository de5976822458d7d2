//! Serves the system call at which a thread has stopped.
//!
//! ```text
//!   Linux's own    it runs, once it cannot block, with private paths
//!   the kernel's   its arguments are decoded, and its result is written back
//!   in the folder  `writes`, `names` and `syncs` repeat it on the simulated disk
//!   not modelled   refused with the error of a kernel or a file system that lacks it, and reported
//! ```
//!
//! A call that waits is served again from its start whenever its thread wakes, with the same open files.

mod addresses;
mod arguments;
mod copies;
mod descriptors;
mod direct_io;
mod dispatch;
mod epoll;
mod futexes;
mod heap;
mod interfaces;
mod locations;
mod locks;
mod metadata;
mod names;
mod options;
mod polling;
mod prelude;
mod processes;
mod signals;
mod sockets;
mod streams;
mod supplied;
mod syncs;
mod system;
mod tcp_table;
mod time;
mod transfers;
mod tuning;
mod users;
mod writes;

pub(super) use tuning::Tuning;

use super::{
    Disk, Halt,
    control::Held,
    descriptors::{Description, Descriptor, Fd, Kind, OpenFiles, link},
    files::Files,
    filter,
    inodes::FileKey,
    machine::{Machine, PendingCall, Surroundings},
    memory::Memory,
    refusals::Refusals,
    tracees::Arguments,
};
use crate::{
    engine::{
        api::tracer::{CallOutcome, FileCall, Refusal, SystemCall},
        storage::session::CallError,
    },
    linux::kernel::{
        self, Id,
        scheduler::{CallClass, Turn, Wait},
    },
};
use arguments::Argument;
use nix::{
    errno::Errno,
    libc::{self, c_long},
};
use std::{fs, io, path::PathBuf, rc::Rc, time::Duration};

/// How a call ends.
enum Reply {
    /// Linux runs it as the program has made it.
    Pass,
    /// An error is its negated number.
    Value(i64),
    /// The program makes it again, after the handler of a pending signal.
    Repeat,
    /// Its thread has ended, or runs another program.
    Gone,
}

const DONE: Served = Ok(Reply::Value(0));

/// Why a call has no reply.
enum Failure {
    /// The program gets this error.
    Error(Errno),
    Parked,
    /// A signal has ended its wait, and the handler may ask for a restart.
    Interrupted,
    Halt(Halt),
}

type Served = Result<Reply, Failure>;

impl From<Errno> for Failure {
    fn from(error: Errno) -> Self {
        Self::Error(error)
    }
}

impl From<kernel::Error> for Failure {
    fn from(error: kernel::Error) -> Self {
        Self::Error(Errno::from_raw(error as i32))
    }
}

/// The error of a call that the tracer has made for the program.
impl From<rustix::io::Errno> for Failure {
    fn from(error: rustix::io::Errno) -> Self {
        Self::Error(Errno::from_raw(error.raw_os_error()))
    }
}

impl From<Halt> for Failure {
    fn from(halt: Halt) -> Self {
        Self::Halt(halt)
    }
}

/// A failure of the tracer. `for_program` converts an error that is the call's result.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Halt(error.into())
    }
}

fn for_program(error: io::Error) -> Errno {
    error.raw_os_error().map_or(Errno::EINVAL, Errno::from_raw)
}

fn value(number: impl TryInto<i64>) -> Served {
    Ok(Reply::Value(number.try_into().map_err(|_| Errno::EOVERFLOW)?))
}

/// A call, and all that serving it can use.
struct Call<'a, 'd> {
    machine: &'a mut Machine,
    files: &'a mut Files,
    refusals: &'a mut Refusals,
    disk: &'a mut Disk<'d>,
    thread: Id,
    process: Id,
    number: c_long,
    arguments: Arguments,
    memory: Memory,
    pending: PendingCall,
    open_files: OpenFiles,
    /// Whether it has only found out that there is nothing to do.
    is_fruitless: bool,
    /// Whether it has done what ends the step, such as completing an answer.
    ends_step: bool,
}

/// Classifies the call at which a thread has just stopped.
#[expect(non_upper_case_globals, reason = "the names of the C library")]
pub(super) fn classify(machine: &mut Machine, thread: Id) -> CallClass {
    use libc::*;
    let tracee = &machine.thread(thread).tracee;
    let [first, second, third, ..] = tracee.arguments().map(Argument);
    let only_reads = |flags: Argument| c_int::from(flags) & (O_ACCMODE | O_CREAT | O_TRUNC) == 0;
    match tracee.number() {
        SYS_stat | SYS_lstat | SYS_fstat | SYS_newfstatat | SYS_statx | SYS_access
        | SYS_faccessat | SYS_faccessat2 | SYS_readlink | SYS_readlinkat | SYS_getdents64
        | SYS_mmap | SYS_brk => CallClass::Look,
        SYS_open if only_reads(second) => CallClass::Look,
        SYS_openat if only_reads(third) => CallClass::Look,
        SYS_fsync | SYS_fdatasync | SYS_msync | SYS_sync | SYS_syncfs | SYS_ftruncate
        | SYS_rename | SYS_renameat | SYS_renameat2 | SYS_unlink | SYS_unlinkat => {
            CallClass::FileChange
        }
        SYS_write | SYS_writev | SYS_pwrite64 | SYS_pwritev | SYS_pwritev2 => {
            match describe(machine, thread, first.into()).map(|it| it.kind) {
                Some(Kind::File(_)) => CallClass::FileChange,
                _ => CallClass::Other,
            }
        }
        _ => CallClass::Other,
    }
}

/// Returns `false` if a thread's file call is on a descriptor that leads out of the node's folder.
#[expect(non_upper_case_globals, reason = "the names of the C library")]
pub(super) fn may_concern_folder(machine: &mut Machine, thread: Id, files: &Files) -> bool {
    use libc::*;
    let tracee = &machine.thread(thread).tracee;
    match tracee.number() {
        SYS_fsync | SYS_fdatasync | SYS_ftruncate | SYS_write | SYS_writev | SYS_pwrite64
        | SYS_pwritev | SYS_pwritev2 => {
            target_of_first_argument(tracee).is_some_and(|it| it.starts_with(files.folder.root()))
        }
        _ => true,
    }
}

/// Returns the path of the descriptor that a thread's call begins with.
pub(super) fn target_of_first_argument(
    tracee: &super::tracees::Tracee,
) -> Option<std::path::PathBuf> {
    fs::read_link(link(tracee.thread, Argument(tracee.arguments()[0]).into())).ok()
}

/// Returns what is known of a descriptor, unless the program does not have it.
fn describe(machine: &mut Machine, thread: Id, descriptor: Fd) -> Option<&mut Descriptor> {
    if descriptor.0 < 0 || descriptor.is_hidden() {
        return None;
    }
    let process = machine.kernel.scheduler.process_of(thread);
    if !machine.process(process).descriptors.contains_key(&descriptor) {
        let real = machine.thread(thread).tracee.thread;
        let found = Descriptor::identify(real, descriptor, &machine.output, &machine.channels)?;
        machine.process(process).descriptors.insert(descriptor, found);
    }
    machine.process(process).descriptors.get_mut(&descriptor)
}

/// Tries a thread's pending call. If the turn continues, the caller must resume the thread at once.
pub(super) fn serve(
    machine: &mut Machine,
    thread: Id,
    Surroundings { files, refusals, disk, .. }: &mut Surroundings<'_, '_>,
) -> Result<Turn, Halt> {
    let process = machine.kernel.scheduler.process_of(thread);
    let state = machine.thread(thread);
    let mut call = Call {
        number: state.tracee.number(),
        arguments: state.tracee.arguments(),
        memory: state.tracee.memory(),
        pending: state.call.take().expect("the thread has stopped at a call"),
        open_files: std::mem::take(&mut state.open_files),
        machine,
        files,
        refusals,
        disk,
        thread,
        process,
        is_fruitless: false,
        ends_step: false,
    };
    let served = call.dispatch();
    call.conclude(served)
}

impl Call<'_, '_> {
    fn conclude(mut self, served: Served) -> Result<Turn, Halt> {
        if let Err(Failure::Halt(halt)) = served {
            return Err(halt);
        }
        if !matches!(served, Err(Failure::Parked)) {
            self.release_open_files();
        }
        if matches!(served, Ok(Reply::Gone)) || !self.machine.threads.contains_key(&self.thread) {
            self.log(None);
            return Ok(Turn::Ends);
        }
        let result = match served {
            Err(Failure::Parked) => {
                let pending = PendingCall { has_waited: true, ..self.pending };
                self.machine.thread(self.thread).call = Some(pending);
                if self.machine.model.is_measured() {
                    self.machine.thread(self.thread).open_files = self.open_files;
                }
                return Ok(Turn::Ends);
            }
            Ok(Reply::Pass) => self.pass()?,
            Ok(Reply::Value(result)) => Some(result),
            Err(Failure::Error(error)) => Some(-(error as i64)),
            Ok(Reply::Repeat) => {
                self.machine.thread(self.thread).tracee.repeat()?;
                None
            }
            Err(Failure::Interrupted) => {
                let (tracee, group) = self.machine.tracee(self.thread);
                tracee.interrupt(group)?;
                None
            }
            Ok(Reply::Gone) | Err(Failure::Halt(_)) => unreachable!("they were handled above"),
        };
        if let Some(result) = result {
            self.machine.thread(self.thread).tracee.finish(result)?;
        }
        self.log(result);

        // A thread that has really waited does not poll.
        let is_fruitless = self.is_fruitless || result == Some(-(Errno::EAGAIN as i64));
        self.machine.kernel.end_call(self.thread, self.pending.has_waited || !is_fruitless);
        if self.machine.awaits_sync(self.thread) {
            self.machine.kernel.scheduler.park(self.thread, Wait::Sync);
        }
        if let Some(slices) = &mut self.machine.slices {
            slices.is_over |= self.ends_step;
        }
        let is_parked = self.machine.kernel.scheduler.is_parked(self.thread);
        Ok(if is_parked || self.ends_step { Turn::Ends } else { Turn::Continues })
    }

    /// Leaves the call to Linux. Returns its result if the tracer has had to wait for that.
    fn pass(&mut self) -> Result<Option<i64>, Halt> {
        assert!(!self.pending.is_trapped, "Linux never runs a trapped call");
        self.is_fruitless = false;
        let pauses = self.machine.kernel.scheduler.stalls_after_call(self.thread)
            || self.ends_step && self.machine.slices.is_some();
        let (tracee, group) = self.machine.tracee(self.thread);
        if tracee.is_at_entry() && !pauses {
            return Ok(None);
        }
        tracee.run(group, self.number, self.arguments).map(Some)
    }

    fn log(&mut self, result: Option<i64>) {
        let name = filter::name_of(self.number).unwrap_or("syscall");
        self.machine.log.push(SystemCall { thread: self.thread.0, name, result });
    }

    /// Runs the call, and returns its result. An error is its negated number.
    fn run(&mut self) -> Result<i64, Halt> {
        self.run_changed(self.arguments)
    }

    /// Runs the call with other arguments.
    fn run_changed(&mut self, arguments: Arguments) -> Result<i64, Halt> {
        self.run_other(self.number, arguments)
    }

    /// Runs another call in the thread.
    fn run_other(&mut self, number: c_long, arguments: Arguments) -> Result<i64, Halt> {
        let (tracee, group) = self.machine.tracee(self.thread);
        tracee.run(group, number, arguments)
    }

    fn argument<T: From<Argument>>(&self, index: usize) -> T {
        Argument(self.arguments[index]).into()
    }

    fn with_argument(&self, index: usize, value: u64) -> Arguments {
        let mut arguments = self.arguments;
        arguments[index] = value;
        arguments
    }

    /// Parks the thread, unless a signal interrupts the call. Returns only once the timeout has passed.
    fn wait(&mut self, wait: Wait, timeout: Option<Duration>) -> Result<(), Failure> {
        let now = self.machine.now();
        let left = self.machine.kernel.scheduler.time_left(self.thread, timeout, now);
        if left != Some(Duration::ZERO)
            && self
                .machine
                .pending_signals(self.thread)?
                .is_some_and(|it| it.interrupts(it.blocked))
        {
            let can_restart = left.is_none() && !dispatch::never_restarts(self.number);
            return Err(if can_restart { Failure::Interrupted } else { Errno::EINTR.into() });
        }
        self.park(wait, timeout)
    }

    /// Parks the thread, and returns only once the timeout has passed. Only the first timeout counts.
    fn park(&mut self, wait: Wait, timeout: Option<Duration>) -> Result<(), Failure> {
        let now = self.machine.now();
        let scheduler = &mut self.machine.kernel.scheduler;
        if scheduler.time_left(self.thread, timeout, now) == Some(Duration::ZERO) {
            self.is_fruitless = true;
            return Ok(());
        }
        scheduler.park(self.thread, wait);
        Err(Failure::Parked)
    }

    /// Waits for a change of a descriptor, a lock or a child, and then tries the call again.
    fn retry_later(&mut self, timeout: Option<Duration>) -> Served {
        self.wait(Wait::Io, timeout)?;
        Err(Errno::EAGAIN.into())
    }

    fn wake_io(&mut self) {
        self.machine.kernel.scheduler.wake_io();
    }

    fn descriptor(&mut self, descriptor: Fd) -> Result<&mut Descriptor, Errno> {
        describe(self.machine, self.thread, descriptor).ok_or(Errno::EBADF)
    }

    fn kind(&mut self, descriptor: Fd) -> Result<Kind, Errno> {
        match self.open_files.get(&descriptor) {
            Some((kind, _)) => Ok(*kind),
            None => Ok(self.descriptor(descriptor)?.kind),
        }
    }

    fn description(&self, descriptor: Fd) -> io::Result<Description> {
        Description::of(self.memory.0, descriptor)
    }

    /// Returns the tracer's copy of a descriptor.
    fn copy_of(&mut self, descriptor: Fd) -> Result<Rc<Held>, Failure> {
        if let Some((_, copy)) = self.open_files.get(&descriptor) {
            return Ok(Rc::clone(copy));
        }
        if self.descriptor(descriptor)?.copy.is_none() {
            let Machine { control, threads, group, .. } = &mut *self.machine;
            let tracee = &mut threads.get_mut(&self.thread).expect("the thread is alive").tracee;
            let copy = control.take(tracee, group, descriptor.0)?.ok_or(Errno::EBADF)?;
            self.descriptor(descriptor)?.copy = Some(Rc::new(copy));
        }
        let Descriptor { kind, copy, .. } = self.descriptor(descriptor)?;
        let (kind, copy) = (*kind, copy.clone().expect("it was just copied"));
        self.open_files.insert(descriptor, (kind, Rc::clone(&copy)));
        Ok(copy)
    }

    /// Returns an open file of the call, if another thread has closed its descriptor meanwhile.
    fn closed_file(&self, descriptor: Fd) -> Option<Rc<Held>> {
        let (_, copy) = self.open_files.get(&descriptor).filter(|_| self.pending.has_waited)?;
        let known = self
            .machine
            .processes
            .get(&self.process)
            .and_then(|it| it.descriptors.get(&descriptor));
        let is_open = known.and_then(|it| it.copy.as_ref()).is_some_and(|it| Rc::ptr_eq(it, copy));
        (!is_open).then(|| Rc::clone(copy))
    }

    /// Lets go of the call's open files. Returns whether any has lost its descriptor.
    fn release_open_files(&mut self) -> bool {
        let has_closed = self.open_files.keys().any(|it| self.closed_file(*it).is_some());
        self.open_files.clear();
        if has_closed {
            self.machine.may_have_closed = true;
            self.wake_io();
        }
        has_closed
    }

    /// Returns the real path of a descriptor, or a text such as `pipe:[7]`.
    fn target(&self, descriptor: Fd) -> Result<PathBuf, Errno> {
        let link = link(self.memory.0, descriptor);
        let shown = fs::read_link(&link).map_err(|_| Errno::EBADF)?;
        if !self.files.folder.has_linked_files() {
            return Ok(shown);
        }
        let key = FileKey::of(&link.metadata().map_err(for_program)?);
        Ok(self.files.folder.current_path(shown, key))
    }

    /// Repeats a call on the simulated disk.
    fn record(&mut self, call: FileCall) -> Result<CallOutcome, Failure> {
        if self.machine.watches_files {
            self.wake_io();
        }
        if let Some(slices) = &mut self.machine.slices
            && self.files.folder.reaches_disk(&call)
        {
            slices.note_file_call(self.thread, &call);
            self.ends_step = true;
        }
        self.files.folder.record(call, self.disk).map_err(|error| match error {
            CallError::Full => Errno::ENOSPC.into(),
            CallError::FailedSync => Errno::EIO.into(),
            other => super::folder::unmodelled(other).into(),
        })
    }

    /// Fails the call as a kernel or a file system without the feature would.
    fn refuse(&mut self, feature: impl Into<String>, error: Errno) -> Served {
        self.refusals.add(Refusal::Call(feature.into()));
        Err(error.into())
    }

    fn time_of_day(&self) -> Duration {
        self.machine.kernel.clock.time_of_day()
    }
}

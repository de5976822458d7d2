//! The simulated kernel under a traced program: all that Linux would decide by timing or by chance.
//!
//! ```text
//!   tracer ──a decoded call──▶ Kernel ──▶ its result, or a parked thread
//!               ◀──the next thread, expired timers, changed sockets──┘
//! ```
//!
//! One thread runs at a time, so Linux keeps what it then does deterministically: memory, regular files,
//! pipes, `epoll`, `exec` and signal handlers. The kernel is pure. It sees no register and no real id, and
//! the tracer carries out what it decides.
//!
//! | file | job |
//! |---|---|
//! | `scheduler`, `stalls` | the thread that runs next, and the delays that the seed adds |
//! | `clock`, `timers` | simulated time |
//! | `futexes` | the queues of waiting threads |
//! | `processes` | ids, families, and the targets of signals and waits |
//! | `sockets`, `tcp` | connections within the node, and to other hosts |
//! | `segments` | System V shared memory |
//!
//! Limits: threads switch only at system calls, so a data race between two calls never shows.

pub(crate) mod clock;
pub(crate) mod futexes;
pub(crate) mod processes;
pub(crate) mod scheduler;
pub(crate) mod segments;
pub(crate) mod sockets;
pub(crate) mod stalls;
pub(crate) mod tcp;
pub(crate) mod timers;

#[cfg(test)]
mod tests;

use crate::{base::digest::digest, engine::api::tracer::KernelModel};
use clock::{Clock, ClockKind, History};
use futexes::Futexes;
use processes::Processes;
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng as _},
};
use scheduler::{CallClass, Scheduler, Turn};
use segments::Segments;
use sockets::{SocketId, Sockets, choices::Choices};
use stalls::{Mode, has_exact_sleeps};
use std::time::Duration;
use timers::{TimerId, Timers};

/// The simulated time that one system call takes.
const CALL_TIME: Duration = Duration::from_micros(1);
/// After this many calls without a wait, a thread may be polling for something that needs time to pass.
const RESTLESS_CALLS: u64 = 10_000;
/// Its calls then take about as long as tracing them really does.
const RESTLESS_CALL_TIME: Duration = Duration::from_micros(50);

/// In most boots of a host, a sleep lasts at least this long, as on a busy machine. Runtimes that poll
/// with shorter ones would otherwise make a third of all stops.
const COARSE_SLEEP_MIN: Duration = Duration::from_millis(1);

/// The virtual id of a thread. A process has the id of its first thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id(pub(crate) i32);

/// The errors of the kernel's calls, with the numbers that they have on Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Error {
    NotPermitted = 1,
    NotFound = 2,
    NoProcess = 3,
    NoChild = 10,
    WouldBlock = 11,
    Exists = 17,
    Invalid = 22,
    BrokenPipe = 32,
    NotSupported = 95,
    AddressInUse = 98,
    AddressNotAvailable = 99,
    NetworkUnreachable = 101,
    ConnectionAborted = 103,
    ConnectionReset = 104,
    AlreadyConnected = 106,
    NotConnected = 107,
    TimedOut = 110,
    ConnectionRefused = 111,
    AlreadyConnecting = 114,
}

/// The kernel of one boot of one node.
pub(crate) struct Kernel {
    pub(crate) clock: Clock,
    pub(crate) scheduler: Scheduler,
    pub(crate) processes: Processes,
    pub(crate) futexes: Futexes,
    pub(crate) timers: Timers,
    pub(crate) sockets: Sockets,
    pub(crate) segments: Segments,
    pub(crate) sleep_min: Duration,
    boot: u32,
    /// For a node that is alone, it does not depend on the seed, so that a shrunk run finds the same bytes.
    random: ChaCha8Rng,
}

impl Kernel {
    /// `boot` counts from 1.
    pub(crate) fn new(model: KernelModel, boot: u32, history: History) -> Self {
        let clock = match model {
            KernelModel::Version6 => Clock::counting_readings(history),
            _ => Clock::new(history),
        };
        let mut sockets = Sockets::default();
        sockets.choices = Choices(model.is_measured().then(|| model.draw()));
        Self {
            clock,
            scheduler: Scheduler::new(Mode::of(model.draw())),
            processes: Processes::new(boot),
            futexes: Futexes::default(),
            timers: Timers::default(),
            sockets,
            segments: Segments::default(),
            sleep_min: Duration::ZERO,
            boot,
            random: ChaCha8Rng::seed_from_u64(boot.into()),
        }
    }

    /// Returns the kernel of a host in a cluster, whose sockets outlive its processes.
    pub(crate) fn of_host(
        (draw, salt): (u64, u64),
        boot: u32,
        clock: Clock,
        mut sockets: Sockets,
    ) -> Self {
        // Hosts with the same bytes would draw the same election timeouts.
        let key = digest(&(draw, boot, sockets.host.address.octets())).fold.short();
        let random = ChaCha8Rng::seed_from_u64(key ^ salt);
        sockets.choices = Choices(Some(key));
        let sleep_min = if has_exact_sleeps(draw) { Duration::ZERO } else { COARSE_SLEEP_MIN };
        let alone = Self::new(KernelModel::Seeded(draw), boot, History::NONE);
        Self { clock, sockets, sleep_min, random, ..alone }
    }

    /// Starts the random bytes and the time of day again, as version 6 does when the first process
    /// executes another program.
    pub(crate) fn restart_environment(&mut self) {
        self.random = ChaCha8Rng::seed_from_u64(self.boot.into());
        self.clock.restart_count();
    }

    /// Sets the time of day so many nanoseconds ahead of the true one. The waits for a time of day follow.
    /// Returns the timers that report the jump.
    pub(crate) fn set_clock_offset(&mut self, nanos: i64) -> Vec<TimerId> {
        let jump = self.clock.set_offset(nanos);
        if jump.is_none() {
            return Vec::new();
        }
        self.scheduler.follow_jump(jump);
        self.timers.follow_jump(jump)
    }

    /// Starts the timer of a socket on loopback whose listener has had no room. Call it after `connect`.
    pub(crate) fn schedule_retry(&mut self, socket: SocketId) {
        let timer = TimerId::Connection(socket);
        match self.sockets.retry_wait(socket) {
            None => self.timers.remove(timer),
            wait => self.timers.set(timer, wait, Duration::ZERO, self.clock.uptime()),
        }
    }

    pub(crate) fn retry_connection(&mut self, socket: SocketId) {
        self.sockets.retry_connection(socket);
        self.schedule_retry(socket);
    }

    /// Returns the length of a thread's wait that begins now, and ends when a clock reads `deadline`.
    pub(crate) fn wait_until(
        &mut self,
        thread: Id,
        kind: ClockKind,
        deadline: Duration,
    ) -> Duration {
        if kind == ClockKind::TimeOfDay {
            self.scheduler.tie_to_time_of_day(thread);
        }
        self.clock.wait_until(kind, deadline)
    }

    pub(crate) fn random_bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        self.random.fill_bytes(&mut bytes);
        bytes
    }

    /// Adds a process with one thread.
    pub(crate) fn start_process(&mut self, parent: Option<Id>) -> Id {
        let process = self.processes.start(parent);
        self.scheduler.add(process, process);
        if let Some(parent) = parent {
            self.segments.inherit(parent, process);
        }
        process
    }

    pub(crate) fn start_thread(&mut self, process: Id) -> Id {
        let thread = self.processes.next_id();
        self.scheduler.add(thread, process);
        thread
    }

    pub(crate) fn end_thread(&mut self, thread: Id) {
        self.futexes.leave(thread);
        self.scheduler.remove(thread);
    }

    /// Ends a process with a status as `wait` encodes it. Returns the signals that its children have
    /// asked to get.
    pub(crate) fn end_process(&mut self, process: Id, status: i32) -> Vec<(Id, i32)> {
        for thread in self.scheduler.threads_of(process) {
            self.end_thread(thread);
        }
        self.timers.remove(TimerId::Alarm(process));
        self.release_address_space(process);
        self.processes.end(process, status)
    }

    /// Makes a thread the only one of its process, with the process's id, as `exec` does.
    pub(crate) fn execute(&mut self, thread: Id) {
        let process = self.scheduler.process_of(thread);
        for other in self.scheduler.threads_of(process) {
            if other != thread {
                self.end_thread(other);
            }
        }
        self.scheduler.rename(thread, process);
        self.release_address_space(process);
    }

    fn release_address_space(&mut self, process: Id) {
        self.timers.remove_posix_timers(process);
        self.segments.detach_all(process);
        if let Some(parent) = self.processes.take_waiting_parent(process) {
            self.scheduler.wake(parent);
        }
        self.scheduler.wake_io();
    }

    /// Accounts for a call at which a thread has stopped, and may stall the thread.
    pub(crate) fn begin_call(&mut self, thread: Id, number: u16, class: CallClass) -> Turn {
        if self.scheduler.is_free_look(thread, class) {
            return Turn::Continues;
        }
        let is_restless = self.scheduler.count_call(thread) > RESTLESS_CALLS;
        self.clock.advance(if is_restless { RESTLESS_CALL_TIME } else { CALL_TIME });
        self.scheduler.begin_call(thread, number, class, self.clock.uptime());
        Turn::Ends
    }

    /// Ends a thread's call, whether it was woken, has timed out or was interrupted.
    pub(crate) fn end_call(&mut self, thread: Id, has_progressed: bool) {
        self.futexes.leave(thread);
        self.scheduler.end_call(thread, has_progressed, self.clock.uptime());
    }

    /// Wakes up to `count` threads that wait on a futex with one of these bits, and counts them.
    pub(crate) fn wake_futex(&mut self, key: futexes::Key, count: usize, bits: u32) -> usize {
        let woken = self.futexes.take(key, count, bits);
        for thread in &woken {
            self.scheduler.wake(*thread);
        }
        woken.len()
    }

    /// Returns whether anything but this thread can still happen.
    pub(crate) fn has_alternative_to(&self, thread: Id) -> bool {
        self.scheduler.has_alternative_to(thread) || self.timers.next_deadline().is_some()
    }

    /// Returns the uptime at which the next thread wakes or timer expires.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.scheduler.next_deadline().into_iter().chain(self.timers.next_deadline()).min()
    }
}

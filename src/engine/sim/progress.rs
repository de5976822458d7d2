//! Shows another thread whether this thread's run advances, so that a watchdog can report code that
//! does not return.
//!
//! ```text
//!   run       enters a `Section` ──▶ events … ──▶ every 4,096, or when asked: a step ──▶ leaves
//!   watchdog  no new step? ──▶ `Pulse::ask` ──▶ still none after the limit: the code is stuck
//! ```
//!
//! The event loop already compares its count with that of the next poll. That bound is an atomic
//! here, which the watchdog lowers to ask for a step, so watching costs nothing per event. A
//! *detailed* pulse also names each handler and invariant of a user's protocol, which does cost.
//!
//! Nothing here changes a run, except [`with_trap`], which ends a rerun where the first run hung.

#![expect(clippy::disallowed_types, reason = "a watchdog on another thread reads the position")]

use crate::engine::prelude::*;
use std::{
    cell::{Cell, RefCell},
    fmt,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed},
    },
};

/// Begins the message of a run in which the user's code does not return.
pub(crate) const HANG_PREFIX: &str = "the run hangs: ";
/// Begins the message of a run in which splitbrain's own code does not return.
pub(crate) const INTERNAL_HANG_PREFIX: &str = "splitbrain hangs: ";

/// Returns whether the message of a failed run is about code that does not return.
pub(crate) fn is_hang(message: &str) -> bool {
    message.starts_with(HANG_PREFIX) || message.starts_with(INTERNAL_HANG_PREFIX)
}

/// The author of the code that a thread may be running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Author {
    Splitbrain = 1,
    User = 2,
}

/// The part of a run that a thread is in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Place {
    #[default]
    Unknown,
    /// The method of [`Position::node`] with this name.
    Handler(&'static str),
    /// [`Position::node`] rebuilds its state from its log.
    Recovery,
    Invariant(&'static str),
    Checker,
    /// The nodes report their final state.
    End,
    /// The values of a simulation are dropped.
    Destructor,
}

/// Where a thread is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) scenario: String,
    pub(crate) place: Place,
    node: String,
    /// Whether the thread makes the experiments for a story. No run need reach their states.
    pub(crate) is_in_experiment: bool,
    /// The number of handlers and invariants that the run has entered, including this one.
    ordinal: u64,
}

/// Names the code at the position.
impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.place {
            _ if self.is_in_experiment => f.write_str("an experiment for the story"),
            Place::Unknown => f.write_str("a handler, invariant or checker"),
            Place::Handler(name) => write!(f, "{}'s handler {name}", self.node),
            Place::Recovery => write!(f, "{}'s recovery (`new` or `apply`)", self.node),
            Place::Invariant(name) => write!(f, "the invariant `{name}`"),
            Place::Checker => f.write_str("a checker"),
            Place::End => f.write_str("`on_end`, `final_facts` or `waiting`"),
            Place::Destructor => f.write_str("a destructor (`drop`)"),
        }
    }
}

/// What one thread publishes about its runs. The alignment keeps two threads off one cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(crate) struct Pulse {
    /// The count of events at which the event loop next takes a step.
    poll_at: AtomicU64,
    steps: AtomicU64,
    /// An [`Author`], or zero outside every section.
    author: AtomicU8,
    seed: AtomicU64,
    has_seed: AtomicBool,
    position: Mutex<Position>,
}

impl Pulse {
    /// Returns a count that grows while the thread advances, and `None` if it is in no run.
    pub(crate) fn read(&self) -> Option<(u64, Author)> {
        let author = match self.author.load(Relaxed) {
            0 => return None,
            1 => Author::Splitbrain,
            _ => Author::User,
        };
        Some((self.steps.load(Relaxed), author))
    }

    /// Asks the thread to take a step before its next event.
    pub(crate) fn ask(&self) {
        self.poll_at.store(0, Relaxed);
    }

    /// Returns the seed of the run. An exploration has none, nor has a run during loading.
    pub(crate) fn seed(&self) -> Option<Seed> {
        self.has_seed.load(Relaxed).then(|| Seed(self.seed.load(Relaxed)))
    }

    pub(crate) fn position(&self) -> MutexGuard<'_, Position> {
        self.position.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Like [`Self::position`], for a signal handler, which must not wait.
    #[cfg(unix)]
    pub(crate) fn try_position(&self) -> Option<MutexGuard<'_, Position>> {
        self.position.try_lock().ok()
    }

    /// Only the pulse's own thread writes the count, so this needs no atomic addition.
    #[inline]
    fn step(&self) {
        self.steps.store(self.steps.load(Relaxed).wrapping_add(1), Relaxed);
    }
}

/// The unwind payload of a rerun that has reached its trap. It holds the failure's message.
pub(crate) struct Trapped(pub(crate) String);

std::thread_local! {
    /// It has no destructor, so a signal handler may read it.
    static PULSE: Cell<Option<&'static Pulse>> = const { Cell::new(None) };
    static IS_DETAILED: Cell<bool> = const { Cell::new(false) };
    static TRAP: RefCell<Option<(Position, String)>> = const { RefCell::new(None) };
}

/// Makes this thread publish on `pulse`. Returns the previous arguments.
pub(crate) fn publish_on(
    pulse: Option<&'static Pulse>,
    is_detailed: bool,
) -> (Option<&'static Pulse>, bool) {
    (PULSE.replace(pulse), IS_DETAILED.replace(is_detailed))
}

pub(crate) fn current_pulse() -> Option<&'static Pulse> {
    PULSE.get()
}

#[inline]
pub(crate) fn is_detailed() -> bool {
    IS_DETAILED.get()
}

/// Names the scenario of this thread's next runs.
pub(crate) fn name_scenario(name: &str) {
    let Some(pulse) = PULSE.get() else { return };
    pulse.has_seed.store(false, Relaxed);
    let mut position = pulse.position();
    name.clone_into(&mut position.scenario);
    position.place = Place::Unknown;
}

/// Names the seed of the run that begins.
#[inline]
pub(crate) fn name_seed(seed: Seed) {
    let Some(pulse) = PULSE.get() else { return };
    pulse.seed.store(seed.0, Relaxed);
    pulse.has_seed.store(true, Relaxed);
    if is_detailed() {
        let mut position = pulse.position();
        position.place = Place::Unknown;
        position.ordinal = 0;
    }
}

/// Publishes the place that a detailed thread enters. `node` is empty for a place without one.
#[cold]
pub(crate) fn announce(place: Place, node: &str) {
    let Some(pulse) = PULSE.get() else { return };
    pulse.step();
    let mut position = pulse.position();
    position.place = place;
    node.clone_into(&mut position.node);
    if !matches!(place, Place::Handler(_) | Place::Invariant(_)) {
        return;
    }
    position.ordinal += 1;
    let message = TRAP.with_borrow(|trap| {
        let (trap, message) = trap.as_ref()?;
        (*trap == *position).then(|| message.clone())
    });
    drop(position);
    if let Some(message) = message {
        std::panic::resume_unwind(Box::new(Trapped(message)));
    }
}

impl Core {
    /// Publishes the place that the run enters, if it does so in detail.
    #[inline]
    pub(crate) fn announce(&self, place: Place, node: Option<NodeId>) {
        if self.announces_handlers {
            announce(place, node.map_or("", |node| &self.catalog.nodes[usize::from(node.0)]));
        }
    }
}

/// Calls `work`, whose runs unwind with [`Trapped`] instead of entering the handler or invariant at
/// `position`. The thread must be detailed.
pub(crate) fn with_trap<T>(position: Position, message: String, work: impl FnOnce() -> T) -> T {
    TRAP.set(Some((position, message)));
    let result = work();
    TRAP.set(None);
    result
}

/// Calls `work`, which makes the experiments for the story of a seed.
pub(crate) fn as_experiments<T>(seed: Seed, work: impl FnOnce() -> T) -> T {
    struct Marked(&'static Pulse);
    impl Drop for Marked {
        fn drop(&mut self) {
            self.0.position().is_in_experiment = false;
        }
    }

    name_seed(seed);
    let _marked = PULSE.get().map(|pulse| {
        pulse.position().is_in_experiment = true;
        Marked(pulse)
    });
    work()
}

/// A stretch of code that must keep taking steps. It ends when this is dropped.
pub(crate) struct Section {
    pulse: Option<&'static Pulse>,
    outer_author: u8,
}

impl Section {
    /// Enters the code of a protocol. The handlers of a user's program have their own time limit.
    #[inline]
    pub(crate) fn of(catalog: &Catalog) -> Self {
        let author = if catalog.is_users { Author::User } else { Author::Splitbrain };
        Self::enter(PULSE.get().filter(|_| !catalog.runs_program), author)
    }

    /// Enters code that may call one of the user's checkers, or describe the user's protocol.
    pub(crate) fn of_users_code() -> Self {
        Self::enter(PULSE.get(), Author::User)
    }

    #[inline]
    fn enter(pulse: Option<&'static Pulse>, author: Author) -> Self {
        let Some(own) = pulse else { return Self { pulse, outer_author: 0 } };
        let outer_author = own.author.load(Relaxed);
        own.step();
        own.author.store(outer_author.max(author as u8), Relaxed);
        Self { pulse, outer_author }
    }

    /// Returns the bound that the watchdog lowers, if one watches this thread.
    #[inline]
    pub(super) fn poll_at(&self) -> Option<&AtomicU64> {
        self.pulse.map(|pulse| &pulse.poll_at)
    }

    pub(super) fn step(&self) {
        if let Some(pulse) = self.pulse {
            pulse.step();
        }
    }

    /// Drops values that may have a user's destructor. Each has the time limit of a handler.
    pub(crate) fn drop_each<T>(&self, values: impl IntoIterator<Item = T>) {
        announce(Place::Destructor, "");
        for value in values {
            drop(value);
            self.step();
        }
        announce(Place::Unknown, "");
    }
}

impl Drop for Section {
    #[inline]
    fn drop(&mut self) {
        let Some(pulse) = self.pulse else { return };
        pulse.author.store(self.outer_author, Relaxed);
        // An enclosing event loop shares the bound, and must compute its own again.
        pulse.ask();
    }
}

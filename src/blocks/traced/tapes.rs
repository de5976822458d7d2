//! The tapes of a scenario's traced runs, within a bound on their memory.
//!
//! ```text
//!   failing runs   the first ones stay, since a sweep reports its smallest seeds
//!   other runs     the latest ones stay, since a command reruns a seed at once
//! ```

#![expect(clippy::disallowed_types, reason = "the threads of a sweep share the tapes")]

use crate::{
    base::ids::Seed,
    engine::{
        api::tracer::{CallResult, FileCall, Interruption},
        sim::setup::RunSetup,
    },
};
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
};

const FAILED_BYTES_MAX: usize = 256 << 20;
const RECENT_BYTES_MAX: usize = 64 << 20;
const RECENT_COUNT_MAX: usize = 64;

/// All that decides a run, apart from the program.
pub(super) struct RunKey {
    pub(super) seed: Seed,
    /// Compared by its address. A variant of a scenario has another, and this keeps it from being reused.
    pub(super) setup: Arc<RunSetup>,
}

/// What the program has done in one step.
pub(super) struct Entry {
    pub(super) calls: Vec<(FileCall, CallResult)>,
    pub(super) result: Result<String, Interruption>,
    pub(super) refused_call: Option<&'static str>,
}

#[derive(Default)]
pub(super) struct Tape {
    pub(super) entries: Vec<Entry>,
    pub(super) has_failed: bool,
}

impl Tape {
    /// Estimates its memory.
    fn bytes(&self) -> usize {
        let of_call = |(call, _): &(FileCall, _)| 2 * size_of::<FileCall>() + call.data_bytes();
        let of_entry = |entry: &Entry| {
            let output = entry.result.as_ref().map_or(0, String::len);
            size_of::<Entry>() + output + entry.calls.iter().map(of_call).sum::<usize>()
        };
        self.entries.iter().map(of_entry).sum()
    }
}

#[derive(Default)]
struct Shelf {
    /// Oldest first, each with its bytes.
    tapes: VecDeque<(RunKey, Arc<Tape>, usize)>,
    bytes: usize,
}

impl Shelf {
    fn push(&mut self, key: RunKey, tape: Tape) {
        let bytes = tape.bytes();
        self.bytes += bytes;
        self.tapes.push_back((key, Arc::new(tape), bytes));
    }
}

#[derive(Default)]
pub(super) struct Tapes(Mutex<Shelves>);

#[derive(Default)]
struct Shelves {
    failed: Shelf,
    recent: Shelf,
}

impl Tapes {
    pub(super) fn find(&self, key: &RunKey) -> Option<Arc<Tape>> {
        let shelves = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut tapes = shelves.failed.tapes.iter().chain(&shelves.recent.tapes);
        let found =
            tapes.find(|(it, ..)| it.seed == key.seed && Arc::ptr_eq(&it.setup, &key.setup));
        found.map(|(_, tape, _)| Arc::clone(tape))
    }

    pub(super) fn add(&self, key: RunKey, tape: Tape) {
        let Shelves { failed, recent } =
            &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if tape.has_failed && failed.bytes < FAILED_BYTES_MAX {
            return failed.push(key, tape);
        }
        while RECENT_BYTES_MAX < recent.bytes || RECENT_COUNT_MAX <= recent.tapes.len() {
            let (_, _, bytes) =
                recent.tapes.pop_front().expect("a shelf over its limit has a tape");
            recent.bytes -= bytes;
        }
        recent.push(key, tape);
    }
}

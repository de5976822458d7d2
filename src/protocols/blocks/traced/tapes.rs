//! The tapes of a scenario's traced runs, within a bound on their memory.
//!
//! ```text
//!   failing runs   the first ones stay, since a sweep reports its smallest seeds
//!   other runs     the latest ones stay, since a command reruns a seed at once
//! ```

#![expect(clippy::disallowed_types, reason = "the threads of a sweep share the tapes")]

use crate::{
    base::{digest::StableHasher, ids::Seed},
    engine::{
        api::{
            remarks::Influences,
            tracer::{CallResult, FileCall, Interruption, Observations, SystemCall},
        },
        sim::setup::RunSetup,
    },
};
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
};

const TAPE_BYTES_MAX: usize = 256 << 20;
const FAILED_BYTES_MAX: usize = 256 << 20;
const RECENT_BYTES_MAX: usize = 64 << 20;
const RECENT_COUNT_MAX: usize = 64;

/// All that decides a run, apart from the program.
pub(super) struct RunKey {
    pub(super) seed: Seed,
    /// Compared by its address. A variant of a scenario has another, and this keeps it from being reused.
    pub(super) setup: Arc<RunSetup>,
}

impl PartialEq for RunKey {
    fn eq(&self, other: &Self) -> bool {
        self.seed == other.seed && Arc::ptr_eq(&self.setup, &other.setup)
    }
}

/// What the program has done in one step.
pub(super) struct Entry {
    pub(super) calls: Vec<(FileCall, CallResult)>,
    pub(super) result: Result<String, Interruption>,
    pub(super) observations: Observations,
}

#[derive(Default)]
pub(super) struct Tape {
    pub(super) entries: Vec<Entry>,
    pub(super) has_failed: bool,
    pub(super) influences: Influences,
    /// An estimate of the memory of all entries so far.
    bytes: usize,
    /// `None` unless entries were dropped.
    dropped: Option<Hashes>,
}

/// What remains of entries that a tape cannot keep.
#[derive(Clone, Copy)]
pub(super) struct Hashes {
    /// Of the calls, their results and the output.
    pub(super) calls: StableHasher,
    pub(super) written_bytes: StableHasher,
}

impl Hashes {
    const NEW: Self = Self { calls: StableHasher::NEW, written_bytes: StableHasher::NEW };

    fn add(&mut self, entry: &Entry) {
        for SystemCall { thread, name, result } in &entry.observations.system_calls {
            self.calls.words([*thread as u64, result.unwrap_or(i64::MIN) as u64]);
            self.calls.bytes(name.as_bytes());
        }
        for (call, _) in &entry.calls {
            self.calls.bytes(call.to_string().as_bytes());
            if let FileCall::Write { bytes, .. } | FileCall::Store { bytes, .. } = call {
                self.written_bytes.bytes(bytes);
            }
        }
        for line in &entry.observations.host.lines {
            self.calls.bytes(line.text.as_bytes());
        }
    }
}

impl Entry {
    /// Estimates its memory.
    fn bytes(&self) -> usize {
        let of_call = |(call, _): &(FileCall, _)| 2 * size_of::<FileCall>() + call.data_bytes();
        let Observations { opened_files, errors, private_files, host, .. } = &self.observations;
        let texts = opened_files.iter().chain([errors]).chain(&self.result);
        let output =
            texts.map(|text| size_of::<String>() + text.len()).sum::<usize>() + host.bytes();
        let system_calls = self.observations.system_calls.len() * size_of::<SystemCall>();
        let files = private_files.as_ref().map_or(0, |files| files.bytes());
        let calls: usize = self.calls.iter().map(of_call).sum();
        size_of::<Self>() + output + system_calls + files + calls
    }
}

impl Tape {
    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += entry.bytes();
        self.entries.push(entry);
    }

    /// Drops the entries so far if they take too much memory. Reruns then start the program again.
    pub(super) fn bound(&mut self) {
        if TAPE_BYTES_MAX < self.bytes {
            self.dropped = Some(self.hashes());
            self.entries = Vec::new();
        }
    }

    /// Hashes all steps of the run.
    pub(super) fn hashes(&self) -> Hashes {
        let mut hashes = self.dropped.unwrap_or(Hashes::NEW);
        self.entries.iter().for_each(|entry| hashes.add(entry));
        hashes
    }

    pub(super) fn is_whole(&self) -> bool {
        self.dropped.is_none()
    }
}

#[derive(Default)]
struct Shelf {
    /// Oldest first, each with its bytes.
    tapes: VecDeque<(RunKey, Arc<Tape>, usize)>,
    bytes: usize,
}

impl Shelf {
    fn remove(&mut self, key: &RunKey) {
        let index = self.tapes.iter().position(|(it, ..)| it == key);
        if let Some((.., bytes)) = index.and_then(|index| self.tapes.remove(index)) {
            self.bytes -= bytes;
        }
    }

    fn push(&mut self, key: RunKey, tape: Arc<Tape>) {
        let bytes = tape.bytes;
        self.bytes += bytes;
        self.tapes.push_back((key, tape, bytes));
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
        let found = tapes.find(|(it, ..)| it == key);
        found.map(|(_, tape, _)| Arc::clone(tape))
    }

    pub(super) fn add(&self, key: RunKey, tape: Arc<Tape>) {
        let Shelves { failed, recent } =
            &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        failed.remove(&key);
        recent.remove(&key);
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

//! Finds the first difference between two runs of a seed.
//!
//! ```text
//!   step by step: the system calls ──▶ the file calls ──▶ the answer        last, the written bytes
//!   a run that is too long for its tape: the hashes of the same
//! ```

use super::tapes::{Entry, Hashes, Tape};
use crate::engine::api::tracer::{FileCall, SystemCall};
use std::path::PathBuf;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Difference {
    /// The text says what each run had at the first call that differs.
    Calls(String),
    /// Only written bytes differ. The text names the first write that has such.
    Bytes(String),
}

/// What may explain a difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The program has opened these files or directories of the machine, which have changed.
    Files(Vec<PathBuf>),
    Rdrand,
    Unknown,
}

impl Cause {
    pub(super) fn of(one: &Tape, other: &Tape) -> Self {
        let files: Vec<_> = one.influences.changed_files(&other.influences).cloned().collect();
        match files[..] {
            [] if one.influences.offers_rdrand => Self::Rdrand,
            [] => Self::Unknown,
            _ => Self::Files(files),
        }
    }
}

pub(super) fn between(one: &Tape, other: &Tape) -> Option<Difference> {
    if !one.is_whole() || !other.is_whole() {
        return between_hashes(one.hashes(), other.hashes());
    }
    let steps = || one.entries.iter().zip(&other.entries);
    let mut earlier_calls = 0;
    for (one, other) in steps() {
        if let Some(text) = in_step(one, other, earlier_calls) {
            return Some(Difference::Calls(match one.observations.host.name {
                "" => text,
                host => format!("on {host}, {text}"),
            }));
        }
        earlier_calls += one.observations.system_calls.len();
    }
    let mut pairs = steps().flat_map(|(one, other)| one.calls.iter().zip(&other.calls));
    let (call, _) = pairs.find(|(one, other)| one != other)?.0;
    Some(Difference::Bytes(call.to_string()))
}

fn between_hashes(one: Hashes, other: Hashes) -> Option<Difference> {
    if one.calls.end() != other.calls.end() {
        let text = "its calls differ, and the run is too long to name the first";
        return Some(Difference::Calls(text.to_owned()));
    }
    (one.written_bytes.end() != other.written_bytes.end())
        .then(|| Difference::Bytes("a write".to_owned()))
}

fn in_step(one: &Entry, other: &Entry, earlier_calls: usize) -> Option<String> {
    let system_calls = [one, other].map(|entry| &entry.observations.system_calls[..]);
    if let Some(index) = first_difference(system_calls, SystemCall::eq) {
        let [first, second] = system_calls.map(|calls| describe(calls.get(index)));
        let number = earlier_calls + index + 1;
        return Some(format!(
            "its system call {number} was {first} in one, and {second} in the other"
        ));
    }

    let file_calls = [one, other].map(|entry| &entry.calls[..]);
    let is_same = |(one, _): &(FileCall, _), (other, _): &(FileCall, _)| {
        one == other || one.to_string() == other.to_string()
    };
    if let Some(index) = first_difference(file_calls, is_same) {
        let [first, second] = file_calls.map(|calls| describe(calls.get(index).map(|it| &it.0)));
        return Some(format!("one had {first} where the other had {second}"));
    }
    let [first, second] = [one, other].map(|entry| &entry.observations.host.lines);
    (one.result != other.result || first != second)
        .then(|| "its output differs after the same calls".to_owned())
}

fn first_difference<T>([one, other]: [&[T]; 2], is_same: impl Fn(&T, &T) -> bool) -> Option<usize> {
    let common = one.iter().zip(other).take_while(|(one, other)| is_same(one, other)).count();
    (common < one.len().max(other.len())).then_some(common)
}

fn describe(call: Option<&impl ToString>) -> String {
    call.map_or_else(|| "none".to_owned(), ToString::to_string)
}

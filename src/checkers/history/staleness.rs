//! Bounded staleness: how far reads lag, in versions and in time.
//!
//! ```text
//!   write 1 ├──┤   write 2 ├──┤   write 3 ├──┤      read→1 ├──┤
//!              │              ▲              ▲             ▲
//!              └ installed    └ overwritten: stale since   └ 2 versions behind
//!
//!   versions  writes that began after the version read was installed and ended before the read
//!             began                                      ≤ k − 1: one of the last k versions
//!   time      from the earliest end of such a write to the read's invocation       ≤ t
//! ```
//!
//! Sources: Golab, Li & Shah 2011 (k-atomicity and Δ-atomicity); Bailis et al. 2012 (the two
//! measures). The check is conservative. A version is installed once its write or any read of it
//! has ended, and writes that overlap the read or the version's write are ignored. So k = 1 and t =
//! 0 describe a regular register. The checker does not decide whether *some* order of overlapping
//! writes stays within k, since no efficient algorithm is known for k above 2.
//!
//! A read that ended before the write of its value began violates every bound.
//!
//! Limits: registers only. Values must be unique, except for the initial value, which a delete
//! restores (`unique_versions.rs`). A read of a value that was never written makes the verdict
//! unknown.

use super::{
    HistoryVerdict, ModelConfig, Proof, PropertyResult,
    calls::{Action, Call, History, Observed, Timing, Value},
    linearizability::key_name,
    unique_versions::{SYNTHETIC_PROCESS, UniqueVersions},
};
use crate::base::order::{Order as _, order_by_number};
use crate::{base::time::Duration, checkers::support::verdicts::pluralize};

/// The property names of the version bound and the time bound.
pub const STALENESS: [&str; 2] = ["staleness.versions", "staleness.time"];

/// Limits on read staleness. Without a limit, the worst case is only reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StalenessBounds {
    /// A read must return one of this many most recent versions.
    pub versions: Option<u64>,
    /// A read must not return a value that was overwritten longer ago than this.
    pub time: Option<Duration>,
}

/// The staleness of one read.
#[derive(Clone, Copy, Debug)]
struct ReadLag {
    versions: u64,
    time: Duration,
    read: Call,
    /// The write that was read, or `None` for the initial value.
    read_from: Option<Call>,
    overwritten_by: Option<Call>,
    newest: Option<Call>,
}

/// Checks staleness bounds on a register history.
pub fn staleness(
    history: &History,
    config: &ModelConfig,
    bounds: StalenessBounds,
) -> Vec<PropertyResult> {
    let unique = UniqueVersions::new(history, config.initial_value());
    let results = check_bounds(&unique.history, config, bounds).into_iter();
    results.map(|result| unique.map_to_original(result)).collect()
}

fn check_bounds(
    history: &History,
    config: &ModelConfig,
    bounds: StalenessBounds,
) -> Vec<PropertyResult> {
    let mut calls = history.calls.clone();
    calls.sort_by_key(|call| call.key);
    let mut unknown = None;
    let mut future_read = None;
    let mut lags = Vec::new();
    for object in calls.chunk_by(|one, other| one.key == other.key) {
        match collect_versions(history, object, config.initial_value()) {
            Ok(versions) => {
                future_read = future_read.or_else(|| find_future_read(history, object, &versions));
                lags.extend(read_lags(object, &versions));
            }
            Err(reason) => unknown = unknown.or(Some(reason)),
        }
    }
    let exercised = (lags.len() as u64).max(future_read.is_some().into());
    let stale = lags.iter().filter(|lag| lag.versions > 0).count();
    let versions = lags.iter().max_by_key(|lag| lag.versions);
    let time = lags.iter().max_by_key(|lag| lag.time);
    let build_result = |property, is_bounded: bool, violation: Option<Proof>, worst: String| {
        let violation = violation.or_else(|| future_read.clone().filter(|_| is_bounded));
        let ruling = match (&unknown, violation) {
            (_, Some(proof)) => HistoryVerdict::Violated(proof),
            (Some(reason), None) => HistoryVerdict::Unknown(reason.clone()),
            (None, None) if !is_bounded || exercised == 0 => HistoryVerdict::NotExercised,
            (None, None) => HistoryVerdict::Holds,
        };
        let bound = if is_bounded { "" } else { "; no bound is set" };
        let worst = if stale == 0 { String::new() } else { format!(", at worst by {worst}") };
        let note = format!(
            "{} out of {exercised}{worst}{bound}",
            pluralize(stale as u64, "stale read", "stale reads")
        );
        PropertyResult { property, ruling, exercised, note }
    };
    let has_times = history.clock == Timing::Times;
    let too_old = versions.filter(|lag| bounds.versions.is_some_and(|k| lag.versions >= k));
    let too_late = time.filter(|lag| has_times && bounds.time.is_some_and(|t| lag.time > t));
    let in_versions = build_result(
        STALENESS[0],
        bounds.versions.is_some(),
        too_old
            .zip(bounds.versions)
            .map(|(lag, k)| proof(history, lag, &format!("limit: k = {k}"))),
        format_versions(versions.map_or(0, |lag| lag.versions)),
    );
    let mut in_time = build_result(
        STALENESS[1],
        bounds.time.is_some(),
        too_late.zip(bounds.time).map(|(lag, t)| proof(history, lag, &format!("limit {t}"))),
        time.map_or(Duration::ZERO, |lag| lag.time).to_string(),
    );
    if !has_times {
        let reason = "the log has no times: give each event its `time` in nanoseconds";
        reason.clone_into(&mut in_time.note);
        if bounds.time.is_some() && future_read.is_none() {
            in_time.ruling = HistoryVerdict::Unknown(reason.to_owned());
        }
    }
    vec![in_versions, in_time]
}

/// Returns the number of versions by which each completed read lagged, for charts and metrics.
/// Skips registers that cannot be checked.
pub fn versions_behind(history: &History, initial: Value) -> Vec<(Call, u64)> {
    let mut calls = history.calls.clone();
    calls.sort_by_key(|call| call.key);
    let mut reads = Vec::new();
    for object in calls.chunk_by(|one, other| one.key == other.key) {
        let Ok(versions) = collect_versions(history, object, initial) else { continue };
        let mut lags = read_lags(object, &versions);
        order_by_number(&mut lags, |lag| lag.read.invoked.rank);
        let is_read = |call: &&Call| matches!(call.action, Action::Read(Observed::One(_)));
        for read in object.iter().filter(is_read) {
            // A read that began before any write ended is not stale.
            let lag = lags.binary_search_by_key(&read.invoked.rank, |lag| lag.read.invoked.rank);
            reads.push((*read, lag.map_or(0, |index| lags[index].versions)));
        }
    }
    order_by_number(&mut reads, |(read, _)| read.invoked.rank);
    reads
}

fn written_value(call: &Call) -> Option<Value> {
    match call.action {
        Action::Write(value) | Action::Cas { new: value, .. } => Some(value),
        _ => None,
    }
}

fn observed_value(call: &Call) -> Option<Value> {
    match call.action {
        Action::Read(Observed::One(value)) | Action::Cas { expected: value, .. } => {
            call.ended.map(|_| value)
        }
        _ => None,
    }
}

/// A register version, with its write and the position in the event order by which it has certainly
/// taken effect.
#[derive(Clone, Copy)]
struct Version {
    value: Value,
    write: Option<usize>,
    installed_by: Option<u32>,
}

/// Computes the lag of each read of one register that began after some write ended.
fn read_lags(calls: &[Call], versions: &[Version]) -> Vec<ReadLag> {
    // Completed writes in invocation order, and the earliest-ending write of each suffix.
    let mut writes: Vec<usize> = (0..calls.len())
        .filter(|&call| written_value(&calls[call]).is_some() && calls[call].ended.is_some())
        .filter(|&call| calls[call].process != SYNTHETIC_PROCESS)
        .collect();
    order_by_number(&mut writes, |&call| calls[call].invoked.rank);
    let mut first_ends = vec![usize::MAX; writes.len() + 1];
    for index in (0..writes.len()).rev() {
        let later = first_ends[index + 1];
        let is_sooner =
            later == usize::MAX || calls[writes[index]].end_rank() < calls[later].end_rank();
        first_ends[index] = if is_sooner { writes[index] } else { later };
    }
    let mut by_end: Vec<usize> = (0..writes.len()).collect();
    order_by_number(&mut by_end, |&index| calls[writes[index]].end_rank());
    let mut reads: Vec<usize> =
        (0..calls.len()).filter(|&call| observed_value(&calls[call]).is_some()).collect();
    order_by_number(&mut reads, |&call| calls[call].invoked.rank);
    let mut ended = FenwickTree::new(writes.len());
    let mut next = by_end.into_iter().peekable();
    let mut lags = Vec::new();
    let mut newest = None;
    for read in reads {
        let began = calls[read].invoked;
        while let Some(index) = next.next_if(|&index| calls[writes[index]].end_rank() < began.rank)
        {
            ended.mark(index);
            newest = Some(writes[index]);
        }
        if newest.is_none() {
            continue;
        }
        let value = observed_value(&calls[read]).expect("a completed read has a value");
        let version =
            find_version(versions, value).filter(|version| version.installed_by.is_some());
        let version = version.expect("a version that was read is installed");
        let installed_by = version.installed_by.expect("the filter keeps installed versions");
        // Every write is newer than the initial version, even one invoked at rank 0.
        let is_older =
            |&write: &usize| version.write.is_some() && calls[write].invoked.rank <= installed_by;
        let from = writes.partition_point(is_older);
        let missed = ended.count_from(from);
        let overwritten_by = Some(first_ends[from]).filter(|_| missed > 0);
        let since = overwritten_by.and_then(|write| calls[write].ended);
        lags.push(ReadLag {
            versions: missed,
            time: since.map_or(Duration::ZERO, |since| began.at.saturating_since(since.at)),
            read: calls[read],
            read_from: version.write.map(|write| calls[write]),
            overwritten_by: overwritten_by.map(|write| calls[write]),
            newest: newest.filter(|_| missed > 0).map(|write| calls[write]),
        });
    }
    lags
}

/// Finds a read of one register that ended before the write of its value began.
fn find_future_read(history: &History, calls: &[Call], versions: &[Version]) -> Option<Proof> {
    calls.iter().find_map(|read| {
        let write = calls[find_version(versions, observed_value(read)?)?.write?];
        read.came_before(&write).then(|| {
            let sentence = format!(
                "future-read: {} got `{}` on {} at {}, but the write of that value began at {}",
                history.whose.name(read.process),
                history.format_action(read.action),
                key_name(history, read.key),
                history.when(read.ended.unwrap_or(read.invoked)),
                history.when(write.invoked),
            );
            Proof { sentence, calls: vec![*read, write], ..Proof::default() }
        })
    })
}

fn find_version(versions: &[Version], value: Value) -> Option<Version> {
    let index = versions.binary_search_by_key(&value, |version| version.value).ok()?;
    Some(versions[index])
}

fn collect_versions(
    history: &History,
    calls: &[Call],
    initial: Value,
) -> Result<Vec<Version>, String> {
    let writes = calls.iter().enumerate().filter_map(|(index, call)| {
        written_value(call).map(|value| Version {
            value,
            write: Some(index),
            installed_by: call.ended.map(|ended| ended.rank),
        })
    });
    let first = Version { value: initial, write: None, installed_by: Some(0) };
    let mut versions: Vec<Version> = writes.chain([first]).collect();
    versions.order_by_key(|version| version.value);
    let object = || key_name(history, calls[0].key);
    if let Some(duplicate) = versions.windows(2).find(|two| two[0].value == two[1].value) {
        let value = history.names.text(duplicate[0].value);
        return Err(format!("{value} is written to {} more than once", object()));
    }
    for call in calls {
        let Some(value) = observed_value(call) else { continue };
        let Ok(index) = versions.binary_search_by_key(&value, |version| version.value) else {
            let value = history.names.text(value);
            return Err(format!("{value} was read from {} but no client wrote it", object()));
        };
        let installed_by = versions[index].installed_by.unwrap_or(u32::MAX);
        versions[index].installed_by = Some(installed_by.min(call.end_rank()));
    }
    Ok(versions)
}

fn proof(history: &History, lag: &ReadLag, limit: &str) -> Proof {
    let mut calls = vec![lag.read];
    let others = [lag.read_from, lag.overwritten_by, lag.newest];
    calls.extend(others.into_iter().flatten());
    order_by_number(&mut calls, |call| call.invoked.rank);
    calls.dedup();
    let since = lag.overwritten_by.and_then(|call| call.ended).unwrap_or_default();
    // A client may invoke at the same instant at which another gets its response.
    let before = match lag.time {
        _ if history.clock == Timing::Events => "before the call began".to_owned(),
        Duration::ZERO => "at the instant the call began".to_owned(),
        time => format!("{time} before the call began"),
    };
    let sentence = format!(
        "{} got `{}` on {} at {}, {} behind; that value was overwritten at {}, {before} ({limit})",
        history.whose.name(lag.read.process),
        history.format_action(lag.read.action),
        key_name(history, lag.read.key),
        history.when(lag.read.ended.unwrap_or(lag.read.invoked)),
        format_versions(lag.versions),
        history.when(since),
    );
    let newest = lag.newest.and_then(|write| written_value(&write));
    let legal = newest.map(|value| history.format_action(Action::Read(Observed::One(value))));
    Proof { sentence, calls, context: Vec::new(), legal: legal.into_iter().collect() }
}

fn format_versions(number: u64) -> String {
    format!("{number} version{}", if number == 1 { "" } else { "s" })
}

/// A Fenwick tree that counts the marked indexes in a suffix.
struct FenwickTree {
    sums: Vec<u64>,
    marked: u64,
}

impl FenwickTree {
    fn new(len: usize) -> Self {
        Self { sums: vec![0; len + 1], marked: 0 }
    }

    fn mark(&mut self, index: usize) {
        self.marked += 1;
        let mut at = index + 1;
        while at < self.sums.len() {
            self.sums[at] += 1;
            at += at & at.wrapping_neg();
        }
    }

    /// Counts the marked indexes at or after `index`.
    fn count_from(&self, index: usize) -> u64 {
        let mut before = 0;
        let mut at = index;
        while at > 0 {
            before += self.sums[at];
            at &= at - 1;
        }
        self.marked - before
    }
}

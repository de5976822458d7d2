//! A counter: `add` changes it by an integer, and `read` returns the sum.
//!
//! ```text
//!   add 1 ├──┤   add 2 ├╌╌╌╌╌╌╌╌▶      the first add is certain and the second is possible,
//!                       read ├──┤      so the read returns 1 to 3
//!
//!   counter.bounds      a read includes the adds that were acknowledged before it began, and
//!                       may include the others that began before it ended
//!   counter.monotonic   without negative adds, a read returns no less than one that preceded it
//! ```
//!
//! Limits: every value between the bounds is accepted, even if no subset of the adds has that sum.

use super::{Call, InvariantResult, Workload, WorkloadError, anomaly, canonical_text, integer};
use crate::base::order::{CollectTree as _, Order as _, order_by_number};
use crate::checkers::{
    history::isolation::{Anomaly, TransactionSummary},
    logs::{
        history::{Event, EventKind, EventLog},
        records::RawValue,
    },
    support::verdicts::pluralize,
};
use std::collections::BTreeMap;

struct Operation {
    /// The counter's key as JSON.
    key: String,
    is_read: bool,
    /// The amount added, or the value read.
    value: i128,
}

type Counted = Call<Operation>;

/// Returns whether the first read with a result returned a number.
pub(super) fn has_numeric_read(log: &EventLog) -> bool {
    let is_number = |(invoke, end): (Event<'_>, Option<Event<'_>>)| {
        let end = end.filter(|end| invoke.function == "read" && end.kind == EventKind::Ok)?;
        let (_, value) = key_and_value(&invoke, end.returned().parse().ok()).ok()?;
        (value != RawValue::Null).then_some(matches!(value, RawValue::Number(_)))
    };
    log.calls().find_map(is_number).unwrap_or(false)
}

/// Returns a call's key, and its result or else its argument. Both may be `[key, value]` pairs.
fn key_and_value<'l>(
    invoke: &Event<'l>,
    result: Option<RawValue<'l>>,
) -> Result<(RawValue<'l>, RawValue<'l>), String> {
    let argument = invoke.value.parse()?;
    if let (Some([key, amount]), true) = (argument.as_list(), invoke.key.is_null()) {
        let value = match &result {
            Some(RawValue::List(pair)) if pair.len() == 2 => &pair[1],
            other => other.as_ref().unwrap_or(amount),
        };
        // A record of a whole call has no separate argument, and its list is not a pair.
        if invoke.function != "read" || *amount == RawValue::Null {
            return Ok((key.clone(), value.clone()));
        }
    }
    Ok((invoke.key.parse()?, result.unwrap_or(argument)))
}

pub(super) fn check(
    log: &EventLog,
    initial: Option<RawValue<'_>>,
) -> Result<Vec<InvariantResult>, WorkloadError> {
    let initial = initial.as_ref().map_or(Ok(0), integer).map_err(WorkloadError::Initial)?;
    let mut calls = Workload::Counter.read_calls(log, |invoke, result| {
        let is_read = invoke.function == "read";
        if is_read && result.is_none() {
            return Ok(None);
        }
        let (key, value) = key_and_value(invoke, result.filter(|_| is_read))?;
        let value = if is_read && value == RawValue::Null { initial } else { integer(&value)? };
        Ok(Some(Operation { key: canonical_text(key), is_read, value }))
    })?;
    calls.order_by(|one, other| one.operation.key.cmp(&other.operation.key));
    let mut out_of_bounds = None;
    let mut decrease = None;
    let mut add_count = 0;
    let mut bounded = 0;
    let mut ordered = 0;
    for counter in calls.chunk_by(|one, other| one.operation.key == other.operation.key) {
        let (reads, adds): (Vec<&Counted>, Vec<&Counted>) =
            counter.iter().partition(|call| call.operation.is_read);
        add_count += adds.len();
        bounded += if adds.is_empty() { 0 } else { reads.len() };
        out_of_bounds = out_of_bounds.or_else(|| find_out_of_bounds(counter, &adds, initial));
        if adds.iter().all(|add| add.operation.value >= 0) {
            let pairs = with_greatest_predecessor(&reads);
            ordered += if adds.is_empty() { 0 } else { pairs.len() };
            decrease = decrease.or_else(|| pairs.into_iter().find_map(as_decrease));
        }
    }
    let count = |count: usize, one, many| pluralize(count as u64, one, many);
    let note =
        format!("{}, {} checked", count(add_count, "add", "adds"), count(bounded, "read", "reads"));
    let order_note = count(ordered, "read", "reads") + " after another, without negative adds";
    Ok(vec![
        InvariantResult::new("counter.bounds", out_of_bounds, bounded, note),
        InvariantResult::new("counter.monotonic", decrease, ordered, order_note),
    ])
}

/// The sums of the negative and of the positive amounts before each rank.
struct PrefixSums(Vec<(u32, i128, i128)>);

impl PrefixSums {
    fn new(adds: &[&Counted], rank: fn(&Counted) -> u32) -> Self {
        let mut amounts: Vec<_> = adds.iter().map(|add| (rank(add), add.operation.value)).collect();
        amounts.sort_unstable();
        let sums = amounts.into_iter().scan((0, 0), |sums, (rank, amount)| {
            *sums = (sums.0 + amount.min(0), sums.1 + amount.max(0));
            Some((rank, sums.0, sums.1))
        });
        Self(sums.collect())
    }

    fn before(&self, rank: u64) -> (i128, i128) {
        let count = self.0.partition_point(|sum| u64::from(sum.0) < rank);
        self.0[..count].last().map_or((0, 0), |sum| (sum.1, sum.2))
    }
}

/// The adds of some processes, by the ranks of their responses and of their invocations.
struct AddSums {
    acknowledged: PrefixSums,
    invoked: PrefixSums,
}

impl AddSums {
    fn new(adds: &[&Counted]) -> Self {
        let invoked = PrefixSums::new(adds, |add| add.invoked.rank);
        Self { acknowledged: PrefixSums::new(adds, Call::end_rank), invoked }
    }

    /// Returns the negative and the positive sum of the adds that `read` must include, then of
    /// those that it may include.
    fn seen_by(&self, read: &Counted) -> [i128; 4] {
        let certain = self.acknowledged.before(read.invoked.rank.into());
        let possible = self.invoked.before(u64::from(read.end_rank()) + 1);
        [certain.0, certain.1, possible.0, possible.1]
    }
}

/// `calls` is in invocation order. A process's own adds count by program order, because equal times
/// do not make them concurrent with its reads.
fn find_out_of_bounds(calls: &[Counted], adds: &[&Counted], initial: i128) -> Option<Anomaly> {
    let all = AddSums::new(adds);
    let mut by_process = adds.to_vec();
    order_by_number(&mut by_process, |add| add.process);
    let by_process = by_process.chunk_by(|one, other| one.process == other.process);
    // For each process, its adds by rank, and the sums of those so far in program order.
    let mut own: BTreeMap<u32, (AddSums, [i128; 4])> =
        by_process.map(|adds| (adds[0].process, (AddSums::new(adds), [0; 4]))).collect_tree();
    calls.iter().enumerate().find_map(|(index, call)| {
        if !call.operation.is_read {
            let amount = call.operation.value;
            let (_, so_far) = own.get_mut(&call.process)?;
            let sign = usize::from(amount > 0);
            so_far[sign] += if call.ended.is_some() { amount } else { 0 };
            so_far[2 + sign] += amount;
            return None;
        }
        let read = call;
        let mut sums = all.seen_by(call);
        if let Some((by_rank, so_far)) = own.get(&read.process) {
            let by_rank = by_rank.seen_by(read);
            sums = std::array::from_fn(|part| sums[part] - by_rank[part] + so_far[part]);
        }
        let certain = (sums[0], sums[1]);
        let possible = (sums[2], sums[3]);
        let low = initial + certain.1 + possible.0;
        let high = initial + certain.0 + possible.1;
        let value = read.operation.value;
        if (low..=high).contains(&value) {
            return None;
        }
        let earlier = calls[..index].iter().filter(|add| {
            let is_own = add.process == read.process && add.ended.is_some();
            !add.operation.is_read && (is_own || add.end_rank() < read.invoked.rank)
        });
        let last = earlier.max_by_key(|add| add.end_rank());
        let members: Vec<_> = last.into_iter().chain([read]).map(summarize).collect();
        let sentence = format!(
            "T{} read {value}, outside the range of {low} to {high}: the counter started at \
             {initial}, and the adds acknowledged before the read sum to {}",
            members.len(),
            certain.0 + certain.1,
        );
        Some(anomaly(
            if value < low { "counter-too-low" } else { "counter-too-high" },
            sentence,
            members,
        ))
    })
}

/// Pairs each read with the greatest of those that ended before it began, and its process's previous
/// read. `reads` is in invocation order.
fn with_greatest_predecessor<'c>(reads: &[&'c Counted]) -> Vec<[&'c Counted; 2]> {
    let mut by_end = reads.to_vec();
    order_by_number(&mut by_end, |read| read.end_rank());
    let mut ended = by_end.into_iter().peekable();
    let mut greatest = None::<&Counted>;
    let mut previous = BTreeMap::new();
    let pairs = reads.iter().filter_map(|&read| {
        while let Some(earlier) = ended.next_if(|it| it.end_rank() < read.invoked.rank) {
            greatest = greatest.into_iter().chain([earlier]).max_by_key(|it| it.operation.value);
        }
        let own = previous.insert(read.process, read);
        Some([own.into_iter().chain(greatest).max_by_key(|it| it.operation.value)?, read])
    });
    pairs.collect()
}

fn as_decrease(pair: [&Counted; 2]) -> Option<Anomaly> {
    let [earlier, later] = pair.map(|read| read.operation.value);
    (later < earlier).then(|| {
        let sentence =
            format!("T2 read {later} after T1 had read {earlier}, and no add is negative");
        anomaly("non-monotonic-read", sentence, pair.map(summarize).into())
    })
}

fn summarize(call: &Counted) -> TransactionSummary {
    let Operation { key, is_read, value } = &call.operation;
    let key = if key == "null" { String::new() } else { format!(" {key}") };
    call.summary(if *is_read {
        format!("read{key} -> {value}")
    } else {
        format!("add{key} {value}")
    })
}

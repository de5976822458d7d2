//! Compares what the servers have returned, in the final check and before it, with the clients' writes.
//!
//! ```text
//!   the writes, each ok, failed or unknown  +  each server's items and values ──▶ loss · disagreement · phantom
//! ```

use crate::{
    base::order::Order as _,
    checkers::{
        prelude::*,
        support::{verdicts::completion_order, wording::witness},
    },
    engine::events::custom::ValueRole,
    vocabulary::list_transactions::Transaction,
};
use std::collections::BTreeMap;

/// The value of a register that was never written.
const ABSENT: i64 = 0;

/// What one server has returned.
pub(super) struct Reading<T> {
    pub(super) node: NodeId,
    pub(super) signal: Signal,
    pub(super) content: T,
}

#[derive(Clone, Copy)]
struct Write {
    /// `None` for the addition of an item.
    key: Option<u32>,
    value: i64,
    invoked: Signal,
    ended: Option<(Signal, OpOutcome)>,
}

impl Write {
    fn acknowledgement(&self) -> Option<Signal> {
        self.ended
            .filter(|(_, outcome)| matches!(outcome, OpOutcome::Ok(_)))
            .map(|(signal, _)| signal)
    }

    fn has_failed(&self) -> bool {
        matches!(self.ended, Some((_, OpOutcome::NotDone)))
    }

    /// Returns whether it certainly took effect before another began.
    fn precedes(&self, other: &Self) -> bool {
        completion_order(self.acknowledgement().as_ref()) < (other.invoked.at, other.invoked.event)
    }
}

struct Read {
    key: u32,
    invoked: Signal,
    /// With its value.
    answered: Option<(Signal, i64)>,
}

#[derive(Default)]
pub(super) struct FinalState {
    decoder: FactDecoder,
    /// The latest invocation. The steps of a transaction follow it.
    invoked: Option<Signal>,
    /// By their operations, and their positions among its writes.
    writes: BTreeMap<(OpId, usize), Write>,
    reads: BTreeMap<OpId, Read>,
    /// The items of each are in ascending order.
    pub(super) listings: Vec<Reading<Vec<i64>>>,
    pub(super) registers: Vec<Reading<Table<u32, i64>>>,
    pub(super) lists: Vec<Reading<Table<u32, List<i64>>>>,
}

/// The writes of each key and value.
type WriteIndex<'a> = BTreeMap<(Option<u32>, i64), Vec<&'a Write>>;

fn count_of(items: &[i64], item: i64) -> usize {
    items.partition_point(|other| *other <= item) - items.partition_point(|other| *other < item)
}

impl FinalState {
    pub(super) fn on_signal(&mut self, signal: &Signal) {
        self.read_transaction(signal);
        match signal.what {
            SignalKind::Invoked(op, _, Operation::Read { key }) => {
                self.reads.insert(op, Read { key, invoked: *signal, answered: None });
            }
            SignalKind::Invoked(op, _, operation) => {
                let (key, value) = match operation {
                    Operation::Append { value, .. } => (None, value),
                    Operation::Write { key, value } | Operation::Cas { key, value, .. } => {
                        (Some(key), value)
                    }
                    _ => return,
                };
                self.writes.insert((op, 0), Write { key, value, invoked: *signal, ended: None });
            }
            SignalKind::Ended(op, outcome) => {
                for (_, write) in self.writes.range_mut((op, 0)..=(op, usize::MAX)) {
                    write.ended = Some((*signal, outcome));
                }
                if let (Some(read), OpOutcome::Ok(Some(value))) = (self.reads.get_mut(&op), outcome)
                {
                    read.answered = Some((*signal, value));
                }
            }
            _ => {}
        }
    }

    /// Takes each append of a transaction for the addition of an item.
    fn read_transaction(&mut self, signal: &Signal) {
        if matches!(signal.what, SignalKind::Invoked(..)) {
            self.invoked = Some(*signal);
        }
        if let Some(decoded) = self.decoder.feed(signal)
            && let (ValueRole::Asks(op), Some(invoked)) = (decoded.role, self.invoked)
            && let Some(transaction) = decoded.said.decode::<Transaction>()
        {
            for (index, (_, value)) in transaction.appends().enumerate() {
                self.writes.insert((op, index), Write { key: None, value, invoked, ended: None });
            }
        }
    }

    pub(super) fn server_count(&self) -> u64 {
        self.listings.len().max(self.registers.len()) as u64
    }

    pub(super) fn entry_count(&self) -> u64 {
        let items = self.listings.iter().map(|reading| reading.content.len());
        let values = self.registers.iter().map(|reading| reading.content.len());
        let reads = self.reads.values().filter(|read| read.answered.is_some()).count();
        (items.chain(values).sum::<usize>() + reads) as u64
    }

    pub(super) fn acknowledged_count(&self) -> u64 {
        self.writes.values().filter_map(Write::acknowledgement).count() as u64
    }

    fn index(&self) -> WriteIndex<'_> {
        let mut index = WriteIndex::new();
        for write in self.writes.values() {
            index.entry((write.key, write.value)).or_default().push(write);
        }
        index
    }

    /// Returns the loss of the earliest acknowledged write that some server lacks.
    pub(super) fn find_loss(&self, catalog: &Catalog) -> Option<Witness> {
        let index = self.index();
        let mut losses = Vec::new();
        for write in self.writes.values() {
            let Some(acknowledged) = write.acknowledgement() else { continue };
            let lacking = self.servers_without(write, &index);
            if !lacking.is_empty() {
                losses.push((write, acknowledged, lacking));
            }
        }
        let (write, acknowledged, lacking) =
            losses.iter().min_by_key(|(_, it, _)| (it.at, it.event))?;
        let names: Vec<&str> = lacking.iter().map(|(node, _)| catalog.node(*node)).collect();
        let names = crate::base::text::plural::join_with_and(&names);
        let subject = match write.key {
            None => format!("the item {}", write.value),
            Some(key) => format!("the write of {} to key {key}", write.value),
        };
        let mut message = format!(
            "{subject} was acknowledged at {}, but is missing on {names} at the end",
            acknowledged.at
        );
        if 1 < losses.len() {
            message += &format!("; {} acknowledged writes are lost in all", losses.len());
        }
        Some(witness(message, &[write.invoked, *acknowledged, lacking[0].1]))
    }

    /// Lists the servers whose reading shows that an acknowledged write is lost.
    fn servers_without(&self, write: &Write, index: &WriteIndex<'_>) -> Vec<(NodeId, Signal)> {
        let Some(key) = write.key else {
            let lacking = self.listings.iter().filter(|it| count_of(&it.content, write.value) == 0);
            return lacking.map(|reading| (reading.node, reading.signal)).collect();
        };
        let is_older = |value: i64| {
            let sources = index.get(&(Some(key), value)).map_or(&[][..], Vec::as_slice);
            let mut effective = sources.iter().filter(|source| !source.has_failed()).peekable();
            // A value that no write explains is a phantom.
            (value == ABSENT || effective.peek().is_some())
                && effective.all(|it| it.precedes(write))
        };
        let lacking = self
            .registers
            .iter()
            .filter(|it| it.content.get(&key).is_some_and(|value| is_older(*value)));
        lacking.map(|reading| (reading.node, reading.signal)).collect()
    }

    pub(super) fn find_disagreement(&self, catalog: &Catalog) -> Option<Witness> {
        for pair in self.listings.windows(2) {
            for (one, other) in [(&pair[0], &pair[1]), (&pair[1], &pair[0])] {
                if let Some(item) =
                    one.content.iter().find(|item| count_of(&other.content, **item) == 0)
                {
                    let [one_name, other_name] = [one, other].map(|it| catalog.node(it.node));
                    let message = format!(
                        "at the end, {one_name} lists the item {item}, and {other_name} does not"
                    );
                    let mut cited = self.invocations_of(None, &[*item]);
                    cited.extend([pair[0].signal, pair[1].signal]);
                    return Some(witness(message, &cited));
                }
            }
        }
        for pair in self.registers.windows(2) {
            let mut both = pair[0].content.iter().zip(pair[1].content.values());
            if let Some(((key, one), other)) = both.find(|((_, one), other)| one != other) {
                let [one_name, other_name] = [&pair[0], &pair[1]].map(|it| catalog.node(it.node));
                let message = format!(
                    "at the end, key {key} is {one} on {one_name}, and {other} on {other_name}"
                );
                let mut cited = self.invocations_of(Some(*key), &[*one, *other]);
                cited.extend([pair[0].signal, pair[1].signal]);
                return Some(witness(message, &cited));
            }
        }
        self.find_different_list(catalog)
    }

    /// Finds a list whose items two servers have in different orders, or under different keys.
    fn find_different_list(&self, catalog: &Catalog) -> Option<Witness> {
        self.lists.windows(2).find_map(|pair| {
            let mut both = pair[0].content.iter().zip(pair[1].content.values());
            let ((key, one), other) = both.find(|((_, one), other)| one != other)?;
            let [one_name, other_name] = [&pair[0], &pair[1]].map(|it| catalog.node(it.node));
            let message = format!(
                "at the end, key {key} is {one:?} on {one_name}, and {other:?} on {other_name}"
            );
            Some(witness(message, &[pair[0].signal, pair[1].signal]))
        })
    }

    /// Returns the invocation of the last write of each value.
    fn invocations_of(&self, key: Option<u32>, values: &[i64]) -> Vec<Signal> {
        let last_of =
            |value: &i64| self.writes.values().rfind(|it| (it.key, it.value) == (key, *value));
        let mut invocations: Vec<Signal> =
            values.iter().filter_map(last_of).map(|it| it.invoked).collect();
        invocations.order_by_key(|signal| signal.event);
        invocations
    }

    pub(super) fn find_phantom(&self, catalog: &Catalog) -> Option<Witness> {
        let index = self.index();
        for reading in &self.listings {
            for &item in &reading.content {
                let subject =
                    || format!("at the end, {} lists the item {item}", catalog.node(reading.node));
                let count = count_of(&reading.content, item);
                if let Some(found) =
                    phantom(index.get(&(None, item)), count, reading.signal, subject)
                {
                    return Some(found);
                }
            }
        }
        for reading in &self.registers {
            for (&key, &value) in reading.content.iter().filter(|(_, value)| **value != ABSENT) {
                let subject = || {
                    format!("at the end, key {key} is {value} on {}", catalog.node(reading.node))
                };
                if let Some(found) =
                    phantom(index.get(&(Some(key), value)), 1, reading.signal, subject)
                {
                    return Some(found);
                }
            }
        }
        self.reads.values().find_map(|read| phantom_of_read(read, &index))
    }
}

/// Returns a witness if no write that has begun before the answer of a read explains its value.
fn phantom_of_read(read: &Read, index: &WriteIndex<'_>) -> Option<Witness> {
    let (answer, value) = read.answered.filter(|(_, value)| *value != ABSENT)?;
    let writes = index.get(&(Some(read.key), value)).map_or(&[][..], Vec::as_slice);
    let earlier = &writes[..writes.partition_point(|write| write.invoked.event < answer.event)];
    if earlier.iter().any(|write| !write.has_failed()) {
        return None;
    }
    let subject = format!("a read of key {} returned {value} at {}", read.key, answer.at);
    let mut cited = vec![read.invoked, answer];
    let Some(write) = earlier.first() else {
        return Some(witness(format!("{subject}, which no client had written there"), &cited));
    };
    cited.push(write.invoked);
    cited.extend(write.ended.map(|(signal, _)| signal));
    cited.order_by_key(|signal| signal.event);
    Some(witness(format!("{subject}, although its write has failed"), &cited))
}

/// Returns a witness if the writes of a value do not explain that a server has it `count` times.
fn phantom(
    writes: Option<&Vec<&Write>>,
    count: usize,
    reading: Signal,
    subject: impl Fn() -> String,
) -> Option<Witness> {
    let writes = writes.map_or(&[][..], Vec::as_slice);
    let effective = writes.iter().filter(|write| !write.has_failed()).count();
    if count <= effective {
        return None;
    }
    let Some(write) = writes.first() else {
        return Some(witness(
            format!("{}, which no client has written there", subject()),
            &[reading],
        ));
    };
    let message = match effective {
        0 => format!("{}, although its write had failed", subject()),
        _ => format!("{} {count} times, more often than it was added", subject()),
    };
    let cited = [Some(write.invoked), write.ended.map(|(signal, _)| signal), Some(reading)];
    Some(witness(message, &cited.into_iter().flatten().collect::<Vec<_>>()))
}

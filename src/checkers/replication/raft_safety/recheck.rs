//! Validates a witness of `RaftSafety` by scanning all events, without the checker's state.
//!
//! ```text
//!   two citations ──▶ the two events ──▶ the property's definition
//! ```

use super::{
    NAMES, Property,
    events::{EntryId, EventReader, RaftEvent, Term},
};
use crate::checkers::{Citation, prelude::*, rules::Events as _, support::evidence::ensure};

pub(super) fn recheck(
    property: &str,
    witness: &Witness,
    mut reader: EventReader,
    signals: &[Signal],
) -> Result<(), String> {
    let [first, second] = witness.citations.as_slice() else {
        return Err("two events must be cited".to_owned());
    };
    let all: Vec<_> = signals.iter().filter_map(|signal| reader.feed(signal)).collect();
    let recorder = reader.recorder();
    // One handler may emit identical events, so a citation can stand for several.
    let resolve = |citation: &Citation| -> Vec<usize> {
        let is_cited =
            |event| recorder.time(event) == citation.at && reader.cite(event) == *citation;
        (0..all.len()).filter(|&position| is_cited(all[position].1)).collect()
    };
    let events = AllEvents(all.iter().map(|&(node, _, event)| (node, event)).collect());
    let seconds = resolve(second);
    let is_shown = |a| seconds.iter().any(|&b| a < b && events.violate(property, a, b));
    ensure(resolve(first).into_iter().any(is_shown), "the cited events do not violate the property")
}

struct AllEvents(Vec<(NodeId, RaftEvent)>);

impl AllEvents {
    /// Returns whether the events at two positions, the earlier one first, violate a property.
    fn violate(&self, property: &str, first: usize, second: usize) -> bool {
        use RaftEvent::{Appended, Applied, Committed, Elected};
        let is = |other: Property| NAMES[other as usize] == property;
        let (one_node, one) = self.0[first];
        let (other_node, other) = self.0[second];
        if is(Property::StateMachineSafety) && self.skips(first, second) {
            return true;
        }
        match (one, other) {
            (Elected { term: a, .. }, Elected { term: b, .. }) => {
                is(Property::ElectionSafety) && a == b && one_node != other_node
            }
            (Elected { last: a, .. } | Appended { entry: a, .. }, Appended { entry: b, .. })
                if is(Property::LeaderAppendOnly) =>
            {
                let election = self.election_before(second);
                one_node == other_node
                    && election.is_some_and(|(at, _)| at <= first)
                    && b.index <= a.index
            }
            (Appended { entry: a, .. }, Appended { entry: b, .. }) => {
                is(Property::LogMatching) && a == b && one != other
            }
            (Committed { .. }, Elected { .. }) => {
                is(Property::LeaderCompleteness) && self.lacks_commit(second, first)
            }
            (Elected { .. }, Committed { .. }) => {
                is(Property::LeaderCompleteness) && self.lacks_commit(first, second)
            }
            (Applied { entry: a, .. }, Applied { entry: b, .. }) => {
                is(Property::StateMachineSafety) && a.index == b.index && one != other
            }
            (Appended { entry: a, command: logged, .. }, Applied { entry: b, command }) => {
                is(Property::StateMachineSafety) && a == b && logged != command
            }
            _ => false,
        }
    }

    /// Returns whether the second event applies an entry that does not follow the state machine's
    /// position at the first, with nothing in between that could have moved it.
    fn skips(&self, first: usize, second: usize) -> bool {
        use RaftEvent::{Appended, Applied, Crashed, SnapshotInstalled};
        let ((node, one), (other_node, Applied { entry: next, .. })) =
            (self.0[first], self.0[second])
        else {
            return false;
        };
        let reached = match one {
            Applied { entry, .. } | SnapshotInstalled { entry } => entry.index,
            Appended { entry, .. } if entry.index == 1 => 0,
            _ => return false,
        };
        let has_moved = self.0[first + 1..second].iter().any(|&(at, event)| {
            at == node && matches!(event, Applied { .. } | SnapshotInstalled { .. } | Crashed)
        });
        node == other_node && !has_moved && reached + 1 < next.index
    }

    /// Returns the position and term of the election under which an event's node still leads.
    fn election_before(&self, position: usize) -> Option<(usize, Term)> {
        let node = self.0[position].0;
        let mut earlier = self.0[..position].iter().enumerate().rev();
        earlier.find_map(|(at, &(other, event))| match event {
            RaftEvent::Elected { term, .. } if other == node => Some(Some((at, term))),
            RaftEvent::SteppedDown | RaftEvent::Crashed if other == node => Some(None),
            _ => None,
        })?
    }

    /// Returns whether a leader's log lacked an entry that an earlier term's leader committed.
    fn lacks_commit(&self, election: usize, commit: usize) -> bool {
        let (RaftEvent::Elected { term, mut last }, RaftEvent::Committed { entry }) =
            (self.0[election].1, self.0[commit].1)
        else {
            return false;
        };
        while last.index > entry.index {
            let previous = self.0.iter().find_map(|(_, event)| match *event {
                RaftEvent::Appended { entry, prev_term, .. } if entry == last => {
                    Some(EntryId { term: prev_term, index: entry.index - 1 })
                }
                _ => None,
            });
            let Some(previous) = previous else { return false };
            last = previous;
        }
        last != entry && self.election_before(commit).is_some_and(|(_, earlier)| earlier < term)
    }
}

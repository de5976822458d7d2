//! Session guarantees for lists, where each read reveals the full order of earlier appends.
//!
//! ```text
//!   read your writes      append a ··· read→L     a in L
//!   monotonic reads       read→L   ··· read→M     L is a prefix of M
//!   monotonic writes      append a ··· append b   any read with b has a before it
//!   writes follow reads   read→L   ··· append b   any read with b has all of L before it
//! ```
//!
//! Source: Terry et al. 1994, with the list as a replica's write order. Most reads are prefixes of
//! other reads, so only the maximal lists are examined. Within each, a call depends on the
//! positions of the elements that it read or appended, and a session tracks its highest such
//! position. Comparing all pairs of calls would take quadratic time on long lists.
//!
//! Limits: elements must be unique and lists append-only; otherwise the verdict is unknown. An
//! append of several elements is represented by its last one.

use super::{
    AccessKind, CallPair, Guarantee, GuaranteeResult, build_proof, session_events, session_pairs,
};
use crate::base::order::Order as _;
use crate::checkers::history::{
    calls::{Action, Call, History, ObservedList, Value},
    linearizability::key_name,
};

/// Checks one session guarantee against the calls on one list.
pub(super) fn check_list(
    history: &History,
    calls: &[Call],
    guarantee: Guarantee,
) -> Result<GuaranteeResult, String> {
    let mut elements = Vec::new();
    for call in calls {
        match call.action {
            Action::Extend(list) => elements.extend(history.elements_of(list)),
            Action::Replace(_) => {
                let object = key_name(history, call.key);
                return Err(format!(
                    "{object} is overwritten as a whole, so its list does not show the order of \
                     earlier appends"
                ));
            }
            _ => {}
        }
    }
    elements.sort_unstable();
    if let Some(duplicate) = elements.windows(2).find(|two| two[0] == two[1]) {
        let element = history.names.text(duplicate[0]);
        let object = key_name(history, calls[0].key);
        return Err(format!("{element} is appended to {object} more than once"));
    }
    let required = session_pairs(calls, guarantee.access_kinds());
    let violation = match guarantee {
        Guarantee::MonotonicReads => required.iter().find_map(|&pair| {
            let [first, second] = [pair.first, pair.second].map(|call| list(history, &calls[call]));
            (!second.starts_with(first)).then_some((pair, None))
        }),
        _ => maximal_reads(history, calls).iter().find_map(|&reader| {
            MaximalList::new(history, calls, reader)
                .find_violation(guarantee)
                .map(|pair| (pair, Some(reader)))
        }),
    };
    let violation = violation.map(|(pair, reader)| {
        let mut cited = vec![pair.first, pair.second];
        cited.extend(reader.filter(|_| guarantee != Guarantee::ReadYourWrites));
        build_proof(history, calls, guarantee, pair, cited, None)
    });
    Ok(GuaranteeResult { pairs: required.len() as u64, violation })
}

fn list<'h>(history: &'h History, call: &Call) -> &'h [Value] {
    match call.action {
        Action::ReadList(ObservedList::One(list)) | Action::Extend(list) => {
            history.elements_of(list)
        }
        _ => &[],
    }
}

/// Returns one read for each list that is not a prefix of another.
fn maximal_reads(history: &History, calls: &[Call]) -> Vec<usize> {
    let is_read = |call: &usize| AccessKind::Reads.matches(calls[*call].action);
    let mut reads: Vec<usize> = (0..calls.len()).filter(is_read).collect();
    // In lexicographic order, a prefix of any list is also a prefix of its immediate successor.
    reads.order_by(|&one, &other| list(history, &calls[one]).cmp(list(history, &calls[other])));
    let mut maximal = Vec::new();
    for (index, &read) in reads.iter().enumerate() {
        let next = reads.get(index + 1).map(|&next| list(history, &calls[next]));
        if next.is_none_or(|next| !next.starts_with(list(history, &calls[read]))) {
            maximal.push(read);
        }
    }
    maximal
}

/// A list that is not a prefix of another, with the positions of its elements.
struct MaximalList<'h> {
    history: &'h History,
    calls: &'h [Call],
    list: &'h [Value],
    positions: Vec<(Value, usize)>,
}

/// The position of an element that is not in the list.
const ABSENT: usize = usize::MAX;

impl<'h> MaximalList<'h> {
    fn new(history: &'h History, calls: &'h [Call], reader: usize) -> Self {
        let list = list(history, &calls[reader]);
        // For a duplicate element, the first position counts.
        let mut positions: Vec<_> = list.iter().copied().zip(0..).collect();
        positions.sort_unstable();
        Self { history, calls, list, positions }
    }

    fn position(&self, element: Value) -> usize {
        let at = self.positions.partition_point(|(known, _)| *known < element);
        self.positions
            .get(at)
            .filter(|(known, _)| *known == element)
            .map_or(ABSENT, |known| known.1)
    }

    /// Returns the highest position that a call read or appended, if any.
    fn max_dependency(&self, call: usize) -> Option<usize> {
        let elements = list(self.history, &self.calls[call]);
        match self.calls[call].action {
            Action::Extend(_) => elements.last().map(|&own| self.position(own)),
            _ => elements.iter().map(|&seen| self.position(seen)).max(),
        }
    }

    /// Returns the list position before which the session's earlier reads and appends must lie:
    /// that of the call's last appended element, or the length it read. `None` if this list lacks
    /// them.
    fn bound(&self, call: usize) -> Option<usize> {
        let elements = list(self.history, &self.calls[call]);
        match self.calls[call].action {
            Action::Extend(_) => elements
                .last()
                .map(|&own| self.position(own))
                .filter(|position| *position != ABSENT),
            _ => self.list.starts_with(elements).then_some(elements.len()),
        }
    }

    /// Finds two calls of one session whose order this list contradicts.
    fn find_violation(&self, guarantee: Guarantee) -> Option<CallPair> {
        let [first, second] = guarantee.access_kinds();
        let events = session_events(self.calls);
        let mut at = 0;
        while at < events.len() {
            let session = events[at].0;
            let mut furthest: Option<(usize, usize)> = None;
            while let Some(&(_, _, is_end, call)) =
                events.get(at).filter(|event| event.0 == session)
            {
                at += 1;
                let action = self.calls[call].action;
                if is_end && first.matches(action) {
                    let dependency = self.max_dependency(call).map(|dependency| (dependency, call));
                    furthest = furthest.max(dependency);
                } else if !is_end
                    && second.matches(action)
                    && let (Some((dependency, first)), Some(bound)) = (furthest, self.bound(call))
                    && dependency >= bound
                {
                    return Some(CallPair { first, second: call });
                }
            }
        }
        None
    }
}

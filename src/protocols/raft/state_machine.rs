//! The replicated state machine: registers, and a session per client (thesis §6.3).
//!
//! ```text
//!   op7 write 1 = 5 ──execute──▶ registers {1: 5} · session of client1 {op7: done}
//!   op7 again, after a timeout ──▶ has_seen: the stored response, and no second write
//! ```
//!
//! Sessions are part of the snapshot, so every node recognizes the same retries.
//!
//! Limits: a session keeps its last [`RESPONSES_MAX`] responses. An older command may have been
//! executed, so it is neither executed nor answered, and its client times out.

use crate::{base::ids::ClientId, protocols::prelude::*};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The number of responses that a session keeps.
const RESPONSES_MAX: usize = 16;

/// Both lists are sorted. They are flat because every InstallSnapshot copies them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StateMachine {
    registers: List<(u32, i64)>,
    /// A client's operation ids increase, so they serve as its sequence numbers.
    responses: List<((ClientId, OpId), Answer)>,
}

impl StateMachine {
    /// Returns a register's value, which is 0 at first.
    pub(super) fn get(&self, key: u32) -> i64 {
        lookup(&self.registers, key).unwrap_or(0)
    }

    pub(super) fn response(&self, client: ClientId, op: OpId) -> Option<Answer> {
        lookup(&self.responses, (client, op))
    }

    /// Returns whether the operation was executed, or is too old to tell.
    pub(super) fn has_seen(&self, client: ClientId, op: OpId) -> bool {
        let session = &self.responses[self.session(client)];
        let is_forgotten = session.len() == RESPONSES_MAX && (client, op) < session[0].0;
        is_forgotten || self.response(client, op).is_some()
    }

    /// Executes an operation and stores its response in the client's session.
    pub(super) fn execute(&mut self, client: ClientId, op: OpId, operation: Operation) {
        let response = match operation {
            Operation::Read { key } => Answer::Value(self.get(key)),
            Operation::Cas { key, expected, .. } if self.get(key) != expected => Answer::NotDone,
            Operation::Write { key, value } | Operation::Cas { key, value, .. } => {
                insert(&mut self.registers, key, value);
                Answer::Done
            }
            _ => Answer::NotDone,
        };
        insert(&mut self.responses, (client, op), response);
        let session = self.session(client);
        if session.len() > RESPONSES_MAX {
            self.responses.remove(session.start);
        }
    }

    /// Returns the positions of a client's responses.
    fn session(&self, client: ClientId) -> Range<usize> {
        let start = self.responses.partition_point(|((other, _), _)| *other < client);
        start..self.responses.partition_point(|((other, _), _)| *other <= client)
    }
}

fn lookup<K: Copy + Ord, V: Copy>(sorted: &[(K, V)], key: K) -> Option<V> {
    sorted.binary_search_by_key(&key, |pair| pair.0).ok().map(|position| sorted[position].1)
}

fn insert<K: Copy + Ord, V>(sorted: &mut List<(K, V)>, key: K, value: V) {
    match sorted.binary_search_by_key(&key, |pair| pair.0) {
        Ok(position) => sorted[position].1 = value,
        Err(position) => sorted.insert(position, (key, value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: ClientId = ClientId(0);

    #[test]
    fn compare_and_set_writes_only_over_the_expected_value() {
        let mut machine = StateMachine::default();
        machine.execute(CLIENT, OpId(1), Operation::Cas { key: 3, expected: 0, value: 5 });
        machine.execute(CLIENT, OpId(2), Operation::Cas { key: 3, expected: 0, value: 6 });
        assert_eq!(machine.get(3), 5);
        assert_eq!(machine.response(CLIENT, OpId(1)), Some(Answer::Done));
        assert_eq!(machine.response(CLIENT, OpId(2)), Some(Answer::NotDone));
    }

    #[test]
    fn a_session_accepts_reordered_commands_and_rejects_those_it_has_forgotten() {
        let mut machine = StateMachine::default();
        let write = Operation::Write { key: 0, value: 1 };
        machine.execute(CLIENT, OpId(2), write);
        assert!(machine.has_seen(CLIENT, OpId(2)) && !machine.has_seen(ClientId(1), OpId(2)));
        assert!(!machine.has_seen(CLIENT, OpId(1)));

        (0..RESPONSES_MAX as u32).for_each(|nth| machine.execute(CLIENT, OpId(4 + 2 * nth), write));
        assert!(machine.has_seen(CLIENT, OpId(2)) && machine.response(CLIENT, OpId(2)).is_none());
        assert!(!machine.has_seen(CLIENT, OpId(5)));
    }
}

//! Log compaction and InstallSnapshot (paper §7).
//!
//! ```text
//!   before   1 2 3 4 5 6 7        last_applied 5
//!   after    [snapshot] 6 7       a follower that needs entry 5 or earlier gets the snapshot
//! ```
//!
//! The leader sends its current state machine instead of keeping a copy of the snapshot on disk.

use super::{
    Ctx, Message, Raft, Record, Step, emit,
    log::{Entry, EntryId, Log, Term},
    replication::{AppendResult, Round},
    state_machine::StateMachine,
};
use crate::{
    engine::api::protocol::Protocol as _, protocols::prelude::*,
    vocabulary::raft::SnapshotInstalled,
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::protocols) struct Snapshot {
    pub(super) last_included: EntryId,
    /// The configuration as of `last_included`.
    voters: NodeSet,
    data: StateMachine,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::protocols) struct InstallSnapshot {
    pub(super) term: Term,
    pub(super) snapshot: Snapshot,
    round: Round,
}

impl Raft {
    /// Replaces the applied entries by a snapshot, once there are enough of them.
    pub(super) fn compact_log(&mut self, ctx: &mut Ctx<'_>) {
        let applied = self.last_applied - self.log.last_included().index;
        if ctx.config().snapshot_after.is_none_or(|threshold| applied < threshold) {
            return;
        }
        ctx.note(|| Work::remark("compacted its log into a snapshot"));
        if !ctx.step(Step::SaveIndexWithData) {
            // After a crash before the next write, the node skips entries that its data lacks.
            self.apply(ctx.force(Step::PersistEntries, Record::AppliedIndex(self.last_applied)));
        }
        self.persist_snapshot(
            self.snapshot(),
            self.log.entries_after(self.last_applied).into(),
            ctx,
        );
    }

    fn snapshot(&self) -> Snapshot {
        // The log ends before `last_applied` only if an omitted step has lost committed entries.
        let index = self.last_applied.min(self.log.last().index);
        let term =
            self.log.term_at(index).expect("an applied entry is stored or ends the snapshot");
        Snapshot {
            last_included: EntryId { term, index },
            voters: self.log.voters_at(index),
            data: self.state_machine.clone(),
        }
    }

    pub(super) fn send_snapshot(&self, to: NodeId, round: Round, ctx: &mut Ctx<'_>) {
        let request = InstallSnapshot { term: self.current_term, snapshot: self.snapshot(), round };
        ctx.send(to, Message::InstallSnapshot(request));
    }

    pub(super) fn on_install_snapshot(
        &mut self,
        leader: NodeId,
        InstallSnapshot { term, snapshot, round }: InstallSnapshot,
        ctx: &mut Ctx<'_>,
    ) {
        if !self.accept_leader(leader, term, ctx) {
            return self.reply_to_leader(leader, AppendResult::StaleTerm, round, ctx);
        }
        let EntryId { term, index } = snapshot.last_included;
        if index > self.commit_index {
            // Entries that follow a matching one may already be acknowledged, so they stay.
            let is_prefix = self.log.term_at(index) == Some(term);
            let entries = if is_prefix { self.log.entries_after(index) } else { &[] };
            self.persist_snapshot(snapshot, entries.into(), ctx);
            emit(&SnapshotInstalled { index, term }, ctx);
        }
        self.reply_to_leader(leader, AppendResult::Success { match_index: index }, round, ctx);
    }

    fn persist_snapshot(&mut self, snapshot: Snapshot, entries: List<Entry>, ctx: &mut Ctx<'_>) {
        let term = self.current_term;
        let voted_for = self.voted_for;
        self.apply(ctx.checkpoint(Record::Snapshot { term, voted_for, snapshot, entries }));
    }

    /// Resets the state machine and the log to a snapshot and the entries after it.
    pub(super) fn restore(&mut self, snapshot: Snapshot, entries: List<Entry>) {
        let Snapshot { last_included, voters, data } = snapshot;
        self.log = Log::after_snapshot(last_included, voters);
        self.log.replace_from(last_included.index + 1, entries);
        self.state_machine = data;
        (self.commit_index, self.last_applied) = (last_included.index, last_included.index);
    }
}

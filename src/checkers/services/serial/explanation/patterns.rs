//! The usual patterns of races, and how each shows in the accesses of one run.
//!
//! An abort or a crash explains a finding before any stale read does, because it undoes or cuts off
//! the writes that the comparison then misses.

use super::{
    Access, Insertion, Scene, Target,
    crossings::{Crossing, Decision},
    pairing::Pairing,
    steps::{Version, root_of},
};
use crate::{
    base::fields::Scalar,
    checkers::serial::outcome::{Outcome, Role},
    vocabulary::{accesses::AccessKind, blueprint::events::EventKind},
};

const DEADLOCK_DETECTED: &str = "40P01";
const SERIALIZATION_FAILURE: &str = "40001";
const UNIQUE_VIOLATION: &str = "23505";
const FOREIGN_KEY_VIOLATION: &str = "23503";
/// The number of an execution's accesses that are told if none of them stands out.
const UNRANKED_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pattern {
    LostUpdate,
    /// A save of a whole row puts back the old value of a column that it did not mean to change.
    StaleSave,
    /// Two actors pass a check of a row that only one should pass, and neither write is lost.
    StaleCheck,
    CheckBeforeInsert,
    WriteSkew,
    UpdateOfDeletedRow,
    /// One read of an actor misses a rival's write, and a later one sees it.
    ReadSkew,
    /// An actor reads the result of its write, and gets that of a later one.
    ReadBack,
    /// An actor reads between two commits of a rival.
    IntermediateRead,
    EffectBeforeCommit,
    EffectTwice,
    Deadlock,
    /// The database has noticed a race, and the actor does not try again.
    SerializationFailure,
    /// An actor gives up on a busy lock, and its answer does not say so.
    SkippedAtLock,
    /// A crash falls between two commits.
    HalfDone,
    /// A crash falls between an effect and its record, so the next attempt has it again.
    RepeatedAfterCrash,
}

/// A pattern, with the accesses that show it.
pub(super) struct Diagnosis<'a> {
    pub(super) pattern: Option<Pattern>,
    pub(super) accesses: Vec<&'a Access>,
    /// One of them that is based on a stale read, although a later read has had the new value.
    pub(super) outdated_write: Option<&'a Access>,
    pub(super) target: Target,
}

impl Pattern {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::LostUpdate => "lost update",
            Self::StaleSave => "stale save of a whole row",
            Self::StaleCheck => "stale check",
            Self::CheckBeforeInsert => "check before an insert",
            Self::WriteSkew => "write skew",
            Self::UpdateOfDeletedRow => "update of a deleted row",
            Self::ReadSkew => "read skew",
            Self::ReadBack => "late read of an own write",
            Self::IntermediateRead => "read between two commits",
            Self::EffectBeforeCommit => "effect before its commit",
            Self::EffectTwice => "effect done twice",
            Self::Deadlock => "deadlock",
            Self::SerializationFailure => "serialization failure",
            Self::SkippedAtLock => "work skipped at a busy lock",
            Self::HalfDone => "half-done request",
            Self::RepeatedAfterCrash => "effect repeated after a crash",
        }
    }
}

impl<'a> Diagnosis<'a> {
    fn new(pattern: Option<Pattern>, accesses: Vec<&'a Access>) -> Self {
        Self { pattern, accesses, outdated_write: None, target: Target::default() }
    }
}

/// Returns whether a read has found no row, or a count of zero.
fn has_found_nothing(read: &Access) -> bool {
    let Some(ended) = &read.ended else { return false };
    let is_nothing = |(_, value)| matches!(value, Scalar::Int(0) | Scalar::Bool(false));
    ended.rows == Some(0) || ended.first.iter().len() <= 1 && ended.first.iter().all(is_nothing)
}

/// Two actors that each remove one of the last rows have a write skew.
fn changes_other_row(rivals: Option<Version<'_>>, own: Option<Version<'_>>) -> bool {
    let Some((rivals, own)) = rivals.zip(own) else { return false };
    !own.is_insertion() && !std::ptr::eq(rivals.row, own.row)
}

impl<'a> Scene<'a> {
    pub(super) fn diagnose(&self) -> Diagnosis<'a> {
        if let Some(diagnosis) = self.deadlock().or_else(|| self.uncommitted_effect()) {
            return diagnosis;
        }
        if let Some(diagnosis) = self.interruption().or_else(|| self.hidden_abort()) {
            return diagnosis;
        }
        if let Some(diagnosis) = self.work_left_at_lock() {
            return diagnosis;
        }
        let Some(decision) = self.decision() else {
            return self.skipped_work().unwrap_or_else(|| self.unranked());
        };
        let mut diagnosis =
            self.early_job(decision.crossing).unwrap_or_else(|| self.classify(decision));
        // A busy lock may be harmless beside another race.
        if diagnosis.pattern.is_some() && decision.crossing.is_evident() {
            return diagnosis;
        }
        // Steps in which no read differs from its twin explain nothing.
        if decision.crossing.has_serial_result() && self.failed.is_none() {
            diagnosis.pattern = None;
        }
        self.skipped_work().unwrap_or(diagnosis)
    }

    /// Finds an actor that has missed a lock, and has then succeeded without a write.
    fn skipped_work(&self) -> Option<Diagnosis<'a>> {
        let accesses = &self.outcome.accesses;
        let missed = accesses.iter().rfind(|it| it.is_lock_attempt() && it.has_missed_lock())?;
        let answer = self.outcome.execution_of(missed).answer()?;
        let mut own = self.outcome.accesses_of(missed.execution);
        if answer.kind != EventKind::Succeeded || own.any(Access::has_committed_write) {
            return None;
        }
        Some(self.busy_lock(missed))
    }

    /// Finds an actor that has given up at a busy lock without any write, although its twin gets that
    /// lock and then writes what differs. Both have come to the lock, so no earlier read has decided.
    fn work_left_at_lock(&self) -> Option<Diagnosis<'a>> {
        let pairing = Pairing { outcome: self.outcome, serial: self.reference? };
        let accesses = &self.outcome.accesses;
        let missed = accesses.iter().rfind(|it| it.is_lock_attempt() && it.has_missed_lock())?;
        let twin = pairing.access(missed).filter(|twin| !twin.has_missed_lock())?;
        let has_written = self.outcome.accesses_of(missed.execution).any(Access::has_written);
        let mut under_lock =
            pairing.serial_accesses(missed.execution).filter(|it| twin.signal.at <= it.started_at);
        let writes_serially = under_lock.any(|it| self.concerns(it) && it.has_written());
        (self.culprit.is_none() && !has_written && writes_serially).then(|| self.busy_lock(missed))
    }

    /// Tells a missed lock, the attempt that has taken it, and the work of its holder.
    fn busy_lock(&self, missed: &'a Access) -> Diagnosis<'a> {
        let rivals = self.outcome.accesses.iter().filter(|it| it.execution != missed.execution);
        let taken = rivals.clone().filter(|it| it.is_lock_attempt() && !it.has_missed_lock());
        // Every write of a key counts as an attempt, so only one of the same key has the lock.
        let mut taken = taken.filter(|it| it.began.item == missed.began.item);
        let mut told = vec![missed];
        told.extend(taken.rfind(|it| it.started_at <= missed.signal.at));
        told.extend(rivals.filter(|it| self.concerns(it) && it.has_written()).take(1));
        Diagnosis::new(Some(Pattern::SkippedAtLock), told)
    }

    /// Returns each execution's last accesses to the store of the finding, or else to any store.
    fn unranked(&self) -> Diagnosis<'a> {
        let mut accesses = Vec::from_iter(self.failed);
        let mut attempts = self.outcome.accesses.iter().filter(|it| it.is_lock_attempt());
        accesses.extend(attempts.rfind(|attempt| attempt.has_missed_lock()));
        for execution in self.racers() {
            let own = self.outcome.accesses_of(execution).filter(|it| !it.began.stores.is_empty());
            let has_source = own.clone().any(|it| self.concerns(it));
            accesses
                .extend(own.rev().filter(|it| !has_source || self.concerns(it)).take(UNRANKED_MAX));
        }
        Diagnosis::new(None, accesses)
    }

    fn deadlock(&self) -> Option<Diagnosis<'a>> {
        let victim = self.outcome.accesses.iter().rfind(|access| self.is_final_victim(access))?;
        // The others in the cycle have waited for as long as the victim.
        let broken_at = victim.signal.at;
        let waiting: Vec<&Access> = self
            .outcome
            .accesses
            .iter()
            .filter(|it| it.started_at < broken_at && broken_at <= it.signal.at)
            .collect();

        let mut accesses = waiting.clone();
        for wait in &waiting {
            for holder in waiting.iter().filter(|it| it.execution != wait.execution) {
                accesses.extend(self.locking_access(holder, wait));
            }
        }
        Some(Diagnosis::new(Some(Pattern::Deadlock), accesses))
    }

    /// A deadlock's victim that has not tried again has lost its writes, even if it has dropped the error.
    fn is_final_victim(&self, access: &Access) -> bool {
        let own = self.outcome.accesses_of(access.execution);
        let mut later = own.filter(|it| access.signal.at <= it.started_at);
        access.sqlstate() == Some(DEADLOCK_DETECTED)
            && self.failed.is_none_or(|failed| std::ptr::eq(failed, access))
            && !later.any(Access::has_committed_write)
    }

    /// Returns whether a failed statement succeeds later in its execution. Other writes may only
    /// clean up after it.
    fn is_retried(&self, failed: &Access) -> bool {
        let own = self.outcome.accesses_of(failed.execution);
        let mut later = own.filter(|it| failed.signal.at <= it.started_at);
        later.any(|it| it.began.shape == failed.began.shape && it.sqlstate().is_none())
    }

    /// Finds an actor that has caught a serialization failure, and has succeeded without a retry.
    fn hidden_abort(&self) -> Option<Diagnosis<'a>> {
        if self.reference.is_none() || self.failed.is_some() {
            return None;
        }
        let accesses = &self.outcome.accesses;
        let aborted = accesses.iter().rfind(|access| {
            let answer = self.outcome.execution_of(access).answer();
            access.sqlstate() == Some(SERIALIZATION_FAILURE)
                && answer.is_some_and(|answer| answer.kind == EventKind::Succeeded)
                && !self.is_retried(access)
        })?;
        let rival = accesses.iter().rfind(|it| {
            it.execution != aborted.execution && it.has_committed_write() && it.may_meet(aborted)
        });
        let told = rival.into_iter().chain([aborted]).collect();
        Some(Diagnosis::new(Some(Pattern::SerializationFailure), told))
    }

    /// Returns the access before `holder`, in its execution, that probably took the lock that `wait` needs.
    fn locking_access(&self, holder: &Access, wait: &Access) -> Option<&'a Access> {
        let own = self.outcome.accesses_of(holder.execution);
        let mut earlier = own.filter(|it| it.signal.at <= holder.started_at);
        let write = earlier.clone().rfind(|it| it.has_written() && it.may_meet(wait));
        // A foreign key locks a row of another table.
        let any_write = earlier.clone().rfind(|it| it.has_written());
        write.or(any_write).or_else(|| earlier.rfind(|it| it.may_meet(wait)))
    }

    /// Finds an effect that has stayed, although the transaction around it has not committed.
    fn uncommitted_effect(&self) -> Option<Diagnosis<'a>> {
        let calls = self.outcome.accesses.iter().filter(|it| it.is(AccessKind::Call));
        for call in calls.filter(|call| self.is_effect && self.is_surplus && self.concerns(call)) {
            let mut own = self.outcome.accesses_of(call.execution);
            let is_undone = |it: &&Access| {
                it.has_written() && it.commit.is_none() && it.signal.at <= call.started_at
            };
            if let Some(write) = own.clone().rfind(is_undone) {
                let error =
                    own.find(|it| it.sqlstate().is_some() && call.signal.at <= it.started_at);
                let accesses = [write, call].into_iter().chain(error).collect();
                return Some(Diagnosis::new(Some(Pattern::EffectBeforeCommit), accesses));
            }
        }
        None
    }

    /// Returns what an execution had done before its crash.
    fn interruption(&self) -> Option<Diagnosis<'a>> {
        let lost = self.racers().find(|index| self.outcome.executions[*index].is_lost)?;
        let own = self.outcome.accesses_of(lost).rev();
        let done = own.filter(|it| it.has_committed_write() || it.is(AccessKind::Call));
        let mut accesses: Vec<&Access> = done.take(UNRANKED_MAX).collect();
        // A job that is delivered again repeats its work.
        let later = self.outcome.accesses.iter().filter(|it| it.execution != lost);
        accesses.extend(later.filter(|it| self.concerns(it) && !it.is_lookup()).take(UNRANKED_MAX));
        let effects = self.outcome.effects.iter().filter(|it| Some(it.name) == self.source);
        let is_repeated = self.is_surplus && 1 < effects.count();
        let pattern = if is_repeated { Pattern::RepeatedAfterCrash } else { Pattern::HalfDone };
        Some(Diagnosis::new(Some(pattern), accesses))
    }

    /// Recognizes a job that has looked at a table before its sender's write of it had committed.
    fn early_job(&self, crossing: Crossing<'a>) -> Option<Diagnosis<'a>> {
        let Crossing { read, rival, .. } = crossing;
        let job = self.outcome.execution_of(read);
        let is_of_sender =
            job.request.is_some() && job.request == self.outcome.execution_of(rival).request;
        if job.role != Role::Job || !is_of_sender || !crossing.is_stale {
            return None;
        }
        let mut sender = self.outcome.accesses_of(rival.execution);
        let send = sender.rfind(|it| it.is(AccessKind::Call) && it.started_at <= job.start.at)?;
        let accesses = [rival, send, read].into_iter().chain(self.commit_of(rival)).collect();
        Some(Diagnosis::new(Some(Pattern::EffectBeforeCommit), accesses))
    }

    fn commit_of(&self, write: &Access) -> Option<&'a Access> {
        self.outcome.accesses_of(write.execution).find(|it| Some(it.signal) == write.commit)
    }

    /// Lists the accesses that tell a decision.
    fn deciding_accesses(&self, decision: Decision<'a>) -> Vec<&'a Access> {
        let Decision { crossing, first_read, reread, act } = decision;
        let Crossing { read, rival, .. } = crossing;
        let mut accesses = vec![read, rival];
        accesses.extend(act.into_iter().chain(self.next_write(read)).chain(self.failed));
        accesses.extend(reread.into_iter().flat_map(|it| [it.read, it.rival]));
        if first_read.began.shape != read.began.shape {
            accesses.push(first_read);
        }
        if !crossing.is_stale {
            accesses.extend(self.own_write_before(read));
        } else if act.is_some() {
            let counter_read = act.and_then(|act| self.counter_read(rival, act));
            accesses.extend(self.rival_read(crossing).or(counter_read));
        }
        // Only the commit explains why a later read has missed the write.
        if crossing.is_stale && rival.signal.at < read.signal.at {
            accesses.extend(self.commit_of(rival));
        }
        let mut of_rival = self.outcome.accesses_of(rival.execution);
        accesses.extend(
            of_rival.rfind(|it| self.concerns(it) && !it.is_lookup() && self.may_touch_row(it)),
        );
        accesses
    }

    fn classify(&self, decision: Decision<'a>) -> Diagnosis<'a> {
        let Crossing { read, rival, is_stale, pairing, .. } = decision.crossing;
        // The act may be an insert or an effect, which follows the write that repeats the rival's.
        let is_overwrite = |it: &&Access| it.is(AccessKind::Write) && it.may_meet(rival);
        let overwrite = decision
            .act
            .filter(is_overwrite)
            .or_else(|| self.accesses_after(read).find(is_overwrite));

        let mut diagnosis = Diagnosis::new(None, self.deciding_accesses(decision));
        let target = &mut diagnosis.target;
        target.is_key = self.is_of_keys(read);
        target.is_recomputed = is_stale && self.is_recomputed_from(pairing, read);
        diagnosis.pattern = if target.is_recomputed {
            Some(Pattern::LostUpdate)
        } else if is_stale || self.failed.and_then(Access::sqlstate) == Some(SERIALIZATION_FAILURE)
        {
            // A snapshot also misses the writes that have committed before the read.
            self.pattern_of(decision, overwrite)
        } else {
            self.own_write_before(read).map(|_| Pattern::ReadBack)
        };

        match diagnosis.pattern {
            Some(Pattern::LostUpdate) if !target.is_key && !target.is_recomputed => {
                target.column =
                    self.columns.first().filter(|it| root_of(it) == it.as_str()).cloned();
                target.increment = overwrite.and_then(|write| self.increment(read, write));
                diagnosis.outdated_write = decision.reread.and(overwrite);
            }
            Some(Pattern::CheckBeforeInsert) => {
                target.insertion = Some(self.insertion(decision, overwrite));
            }
            Some(_) => {}
            None if decision.reread.is_some() => diagnosis.pattern = Some(Pattern::ReadSkew),
            None => {
                if let Some(commits) = self.commits_around(decision.crossing) {
                    diagnosis.pattern = Some(Pattern::IntermediateRead);
                    diagnosis.accesses.extend(commits);
                }
            }
        }
        target.safeguard = diagnosis.pattern.and_then(|it| self.safeguard(it, target, decision));
        diagnosis
    }

    /// Returns whether an access uses Redis or a cache. One that names several keys has no item.
    fn is_of_keys(&self, access: &Access) -> bool {
        let mut keyed = self.outcome.accesses.iter().filter(|it| it.began.item.is_some());
        keyed.any(|it| it.began.stores.iter().any(|store| access.began.stores.contains(store)))
    }

    /// Returns the rival's last committed write before the read, and its first after it, of those
    /// that the reader looks at.
    fn commits_around(&self, crossing: Crossing<'a>) -> Option<[&'a Access; 2]> {
        let writes = self.outcome.accesses_of(crossing.rival.execution);
        let reads = self.outcome.accesses_of(crossing.read.execution);
        let is_seen = |write: &Access| reads.clone().any(|read| read.may_meet(write));
        let mut writes =
            writes.filter(|it| it.has_committed_write() && !self.is_bystander(it) && is_seen(it));
        let is_earlier = |it: &&Access| it.has_ended_by(crossing.read.started_at);
        Some([writes.clone().rfind(is_earlier)?, writes.find(|it| !is_earlier(it))?])
    }

    fn insertion(&self, decision: Decision<'a>, insert: Option<&'a Access>) -> Insertion {
        let Crossing { read, rival, .. } = decision.crossing;
        let inserts_serially = |access: &Access| {
            let request = self.outcome.execution_of(access).request;
            let mut rows = self.reference.into_iter().flat_map(|reference| &reference.rows);
            rows.any(|((table, _), row)| {
                rival.uses(table) && row.first.is_none() && row.writes[0].request == request
            })
        };
        let is_of_one_request =
            self.outcome.execution_of(read).request == self.outcome.execution_of(rival).request;
        // An insert with ON CONFLICT DO NOTHING has no error.
        let is_stopped = |insert: &Access| {
            insert.sqlstate() == Some(UNIQUE_VIOLATION)
                || insert.is(AccessKind::Write) && insert.rows() == Some(0)
        };

        if insert.is_none() && self.failed.is_none() {
            Insertion::SecondCheck
        } else if !is_of_one_request && inserts_serially(read) && inserts_serially(rival) {
            Insertion::SameValue
        } else if self.source.is_none()
            && read.is(AccessKind::Read)
            && insert.is_some_and(|insert| is_stopped(insert) && self.looks_again(insert))
        {
            Insertion::OtherAnswer
        } else if self.failed.or(insert).is_some_and(is_stopped) {
            Insertion::Conflict
        } else {
            Insertion::Duplicate
        }
    }

    /// Returns whether the actor of an insert reads that table afterwards, as `get_or_create` does.
    fn looks_again(&self, insert: &Access) -> bool {
        let mut own = self.outcome.accesses_of(insert.execution);
        own.any(|it| {
            insert.signal.at <= it.started_at && it.is(AccessKind::Read) && it.may_meet(insert)
        })
    }

    /// Names the pattern of a stale read. `overwrite` is the reader's write to the rival's store.
    fn pattern_of(&self, decision: Decision<'a>, overwrite: Option<&'a Access>) -> Option<Pattern> {
        let Decision { crossing: Crossing { read, rival, pairing, .. }, act, .. } = decision;
        let rivals = self.version_of(rival);
        let own = overwrite.and_then(|write| self.version_of(write));
        let error = self.failed.or(overwrite).or(act).and_then(Access::sqlstate);

        let has_deleted = rivals.is_some_and(Version::is_deletion);
        let has_inserted = rivals.is_some_and(Version::is_insertion);
        if error == Some(UNIQUE_VIOLATION) {
            return Some(Pattern::CheckBeforeInsert);
        }
        let is_in_vain = overwrite.is_some_and(|it| it.sqlstate().is_none() && !it.has_written());
        // `EXEC` writes nothing if a watched key has changed.
        let is_aborted = is_in_vain
            && overwrite.is_some_and(|write| {
                write.began.item.is_some()
                    && !write.is_lock_attempt()
                    && pairing.access(write).is_some_and(Access::has_written)
            });
        if is_aborted || self.failed.and_then(Access::sqlstate) == Some(SERIALIZATION_FAILURE) {
            return Some(Pattern::SerializationFailure);
        }
        if self.is_effect && self.is_surplus {
            return Some(Pattern::EffectTwice);
        }
        let misses_its_row = has_deleted && overwrite.is_some() && !changes_other_row(rivals, own);
        if error == Some(FOREIGN_KEY_VIOLATION) || misses_its_row {
            return Some(Pattern::UpdateOfDeletedRow);
        }
        let returns_to_table = overwrite.is_some()
            || decision.reread.is_some() && self.writes_serially(read.execution, rival);
        // No constraint helps an actor that looks for one row, and then inserts another.
        let inserts_other_row = own
            .is_some_and(|own| own.is_insertion() && !own.is_selected_by(read))
            && rivals.is_some_and(|rivals| rivals.is_selected_by(read));
        if has_inserted && has_found_nothing(read) && returns_to_table && !inserts_other_row {
            return Some(Pattern::CheckBeforeInsert);
        }
        if rivals.zip(own).is_some_and(|(rivals, own)| self.insert_same_value(rivals, own)) {
            return Some(Pattern::CheckBeforeInsert);
        }

        let is_same_key = read.began.item.is_some() && overwrite.is_some_and(Access::has_written);
        let own_write = self.next_write(read).or(act).filter(|write| write.has_written());
        match (rivals, own) {
            (Some(_), None) if is_in_vain && !has_inserted => Some(Pattern::StaleCheck),
            _ if is_same_key => Some(self.overwriting_pattern(overwrite?)),
            (Some(rivals), Some(own)) if std::ptr::eq(rivals.row, own.row) => {
                match self.puts_back_other_column(rivals, own) {
                    true => Some(Pattern::StaleSave),
                    false => Some(self.overwriting_pattern(overwrite?)),
                }
            }
            _ => self.counter_read(rival, own_write?).map(|_| Pattern::WriteSkew),
        }
    }

    /// Returns whether an execution writes to the rival's store in some serial order.
    fn writes_serially(&self, execution: usize, rival: &Access) -> bool {
        let mut accesses = self.pairings().flat_map(|pairing| pairing.serial_accesses(execution));
        accesses.any(|it| it.has_written() && it.may_meet(rival))
    }

    /// Returns whether two new rows agree in the differing column, as after `max(number) + 1`.
    fn insert_same_value(&self, rivals: Version<'a>, own: Version<'a>) -> bool {
        let value = |version: Version<'a>| version.after()?.get(self.columns.first()?);
        rivals.is_insertion()
            && own.is_insertion()
            && value(own).is_some()
            && value(own) == value(rivals)
    }

    /// Serially, both actors of a lost update write. After a check, one of them would not. If the
    /// data is right, no update is lost.
    fn overwriting_pattern(&self, overwrite: &Access) -> Pattern {
        let writers = |outcome: &Outcome| {
            let writes = outcome.accesses.iter().filter(|it| it.has_committed_write());
            writes
                .filter(|it| {
                    it.began.stores == overwrite.began.stores
                        && it.began.item == overwrite.began.item
                })
                .count()
        };
        match self.reference.filter(|_| !self.is_of_answers()) {
            Some(reference) if writers(self.outcome) <= writers(reference) => Pattern::LostUpdate,
            _ => Pattern::StaleCheck,
        }
    }

    /// Returns whether a write undoes the rival's change of a differing column, and means another one.
    fn puts_back_other_column(&self, rivals: Version<'_>, own: Version<'_>) -> bool {
        let (Some(start), Some(between), Some(end)) =
            (rivals.before(), rivals.after(), own.after())
        else {
            return false;
        };
        let is_intended = |root: &str| {
            let mut leaves = start.keys().chain(end.keys()).filter(|leaf| root_of(leaf) == root);
            leaves.any(|leaf| start.get(leaf) != end.get(leaf))
        };
        let is_put_back = |column: &String| {
            between.get(column) != start.get(column) && !is_intended(root_of(column))
        };
        rivals.index < own.index && self.columns.iter().any(is_put_back)
    }

    /// Returns the difference between the number that an actor has written and the one that it read.
    fn increment(&self, read: &Access, write: &Access) -> Option<i64> {
        let column = self.columns.first()?;
        let before = read.value_of(column)?.as_int()?;
        let after: i64 = self.version_of(write)?.after()?.get(column)?.parse().ok()?;
        after.checked_sub(before).filter(|increment| *increment != 0)
    }
}

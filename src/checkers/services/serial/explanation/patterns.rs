//! The usual patterns of races, and how each shows in the accesses of one run.
//!
//! An abort or a crash explains a finding before any stale read does, because it undoes or cuts off
//! the writes that the comparison then misses.

use super::{
    Access, Insertion, Scene, Target,
    crossings::{Crossing, misses},
    steps::{Version, root_of},
};
use crate::{
    base::fields::Scalar,
    blueprint::events::EventKind,
    checkers::serial::outcome::{Outcome, Role},
    vocabulary::accesses::AccessKind,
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
    EffectBeforeCommit,
    EffectTwice,
    Deadlock,
    /// The database has noticed a race, and the actor does not try again.
    SerializationFailure,
    /// An actor gives up on a busy lock, and answers as if it had done its work.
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
        Self { pattern, accesses, target: Target::default() }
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
        // A job that misses its sender's commit may be harmless beside another race.
        let crossing = self.crossing();
        let is_of_one_request = crossing.is_none_or(|it| {
            let [reader, writer] = [it.read, it.rival].map(|it| self.outcome.execution_of(it));
            reader.request == writer.request
        });
        let is_of_job =
            self.answered.iter().any(|it| self.outcome.executions[*it].role == Role::Job);
        let early_job = self.early_job().filter(|_| is_of_one_request || is_of_job);
        let diagnosis = match (early_job, crossing) {
            (Some(diagnosis), _) => diagnosis,
            (None, Some(crossing)) => self.classify(crossing),
            (None, None) => self.unranked(),
        };
        // A busy lock may be harmless beside another race.
        match diagnosis.pattern {
            Some(_) => diagnosis,
            None => self.skipped_work().unwrap_or(diagnosis),
        }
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

        let rivals = accesses.iter().filter(|it| it.execution != missed.execution);
        let mut attempts =
            rivals.clone().filter(|it| it.is_lock_attempt() && !it.has_missed_lock());
        let mut told = vec![missed];
        told.extend(attempts.rfind(|it| it.started_at <= missed.signal.at));
        told.extend(rivals.filter(|it| self.concerns(it) && it.has_written()).take(1));
        Some(Diagnosis::new(Some(Pattern::SkippedAtLock), told))
    }

    fn racers(&self) -> impl Iterator<Item = usize> {
        let executions = self.outcome.executions.iter().enumerate();
        executions.filter(|(_, it)| it.racer.is_some()).map(|(index, _)| index)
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

    /// Finds a job that has looked at a table before its sender's write of it had committed.
    fn early_job(&self) -> Option<Diagnosis<'a>> {
        for read in &self.outcome.accesses {
            let job = self.outcome.execution_of(read);
            if job.role != Role::Job || job.request.is_none() {
                continue;
            }
            for write in self.outcome.accesses_for(job.request).filter(|it| misses(read, it)) {
                let mut own = self.outcome.accesses_of(write.execution);
                let is_send =
                    |it: &&Access| it.is(AccessKind::Call) && it.started_at <= job.start.at;
                let Some(send) = own.clone().rfind(is_send) else { continue };
                let commit = own.find(|it| Some(it.signal) == write.commit);
                let accesses = [write, send, read].into_iter().chain(commit).collect();
                return Some(Diagnosis::new(Some(Pattern::EffectBeforeCommit), accesses));
            }
        }
        None
    }

    fn classify(&self, crossing: Crossing<'a>) -> Diagnosis<'a> {
        let Crossing { read, rival, act } = crossing;
        // The act may be an insert or an effect, which follows the write that repeats the rival's.
        let mut own = self.outcome.accesses_of(read.execution);
        let is_overwrite = |it: &&Access| {
            it.is(AccessKind::Write) && read.signal.at <= it.started_at && it.may_meet(rival)
        };
        let overwrite = act.filter(is_overwrite).or_else(|| own.find(is_overwrite));
        let counter_read = act.and_then(|act| self.counter_read(rival, act));
        let is_recomputed = self.stores_result_of(crossing);

        let mut accesses = vec![read, rival];
        accesses.extend(act.into_iter().chain(overwrite).chain(self.failed));
        let mut of_rival = self.outcome.accesses_of(rival.execution);
        if is_recomputed {
            accesses.extend(of_rival.clone().rfind(|it| it.began.shape == read.began.shape));
        } else {
            accesses.extend(counter_read.or_else(|| self.read_before(rival)));
        }
        // Only the commit explains why a later read has missed the write.
        if rival.signal.at < read.signal.at {
            accesses.extend(of_rival.clone().find(|it| Some(it.signal) == rival.commit));
        }
        accesses.extend(
            of_rival.rfind(|it| self.concerns(it) && !it.is_lookup() && self.may_touch_row(it)),
        );

        let is_key = read.began.item.is_some();
        let mut target = Target { is_key, is_recomputed, ..Target::default() };
        if is_recomputed {
            return Diagnosis { pattern: Some(Pattern::LostUpdate), accesses, target };
        }
        let pattern = self.pattern_of(crossing, overwrite, counter_read.is_some());
        if pattern == Some(Pattern::LostUpdate) && !is_key {
            target.column = self.columns.first().filter(|it| root_of(it) == it.as_str()).cloned();
            target.increment = overwrite.and_then(|write| self.increment(read, write));
        }
        if pattern == Some(Pattern::CheckBeforeInsert) {
            target.insertion = Some(self.insertion(crossing));
        }
        Diagnosis { pattern, accesses, target }
    }

    fn insertion(&self, crossing: Crossing<'a>) -> Insertion {
        let Crossing { read, rival, act } = crossing;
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

        if !is_of_one_request && inserts_serially(read) && inserts_serially(rival) {
            Insertion::SameValue
        } else if self.source.is_none()
            && read.is(AccessKind::Read)
            && act.is_some_and(|act| is_stopped(act) && self.looks_again(act))
        {
            Insertion::OtherAnswer
        } else if self.failed.or(act).is_some_and(is_stopped) {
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

    /// `overwrite` is the reader's write to the rival's store, and `is_mutual` tells whether the rival
    /// has also missed the reader's act.
    fn pattern_of(
        &self,
        crossing: Crossing<'a>,
        overwrite: Option<&'a Access>,
        is_mutual: bool,
    ) -> Option<Pattern> {
        let Crossing { read, rival, act } = crossing;
        let rivals = self.version_of(rival);
        let own = overwrite.and_then(|write| self.version_of(write));
        let error = self.failed.or(act).and_then(Access::sqlstate);

        let has_deleted = rivals.is_some_and(Version::is_deletion);
        let has_inserted = rivals.is_some_and(Version::is_insertion);
        if error == Some(UNIQUE_VIOLATION) {
            return Some(Pattern::CheckBeforeInsert);
        }
        if self.failed.and_then(Access::sqlstate) == Some(SERIALIZATION_FAILURE) {
            return Some(Pattern::SerializationFailure);
        }
        if self.is_effect && self.is_surplus {
            return Some(Pattern::EffectTwice);
        }
        let misses_its_row = has_deleted && overwrite.is_some() && !changes_other_row(rivals, own);
        if error == Some(FOREIGN_KEY_VIOLATION) || misses_its_row {
            return Some(Pattern::UpdateOfDeletedRow);
        }
        let returns_to_table = overwrite.is_some() || act.is_none_or(|act| act.may_meet(rival));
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
        match (rivals, own) {
            _ if is_same_key => Some(self.overwriting_pattern(overwrite?)),
            (Some(rivals), Some(own)) if std::ptr::eq(rivals.row, own.row) => {
                match self.puts_back_other_column(rivals, own) {
                    true => Some(Pattern::StaleSave),
                    false => Some(self.overwriting_pattern(overwrite?)),
                }
            }
            _ if is_mutual && act.is_some_and(Access::has_written) => Some(Pattern::WriteSkew),
            _ => None,
        }
    }

    /// Returns whether two new rows agree in the differing column, as after `max(number) + 1`.
    fn insert_same_value(&self, rivals: Version<'a>, own: Version<'a>) -> bool {
        let value = |version: Version<'a>| version.after()?.get(self.columns.first()?);
        rivals.is_insertion()
            && own.is_insertion()
            && value(own).is_some()
            && value(own) == value(rivals)
    }

    /// Serially, both actors of a lost update write. After a check, one of them would not.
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
        match self.reference {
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

//! One node in a replay: its state, its log and its timers.
//!
//! ```text
//!   handler ──▶ records · timers      crash ──▶ loses the state, the timers, and the records that the run lost
//! ```
//!
//! A record or a timer may have other fields in an experiment, so it is known by the turn that created it.

use super::{handlers::State, inputs::Turn};
use crate::{
    base::{digest::Digest, table::Table},
    engine::{
        prelude::*,
        sim::payloads::{Payloads, RecordSlot},
    },
};

#[derive(Clone, Copy, Debug)]
pub(crate) struct LoggedRecord {
    pub(crate) slot: RecordSlot,
    /// The turn that has written it, and its position among that turn's records.
    pub(super) turn: usize,
    pub(super) position: u32,
    /// Whether the checkers know its facts.
    pub(super) is_stated: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ArmedTimer {
    pub(super) slot: TimerSlot,
    pub(super) digest: u64,
    pub(super) label: u16,
    pub(super) setter: usize,
    /// The latest time at which it would fire.
    pub(super) due: Time,
}

/// For each turn whose records a crash has lost, the position of the first such record.
pub(super) type Losses = Table<usize, u32>;

#[derive(Clone, Default)]
pub(super) struct Node {
    /// `None` while it is down.
    pub(super) state: Option<State>,
    pub(super) log: Vec<LoggedRecord>,
    /// The number of records that are synced.
    pub(super) durable: usize,
    pub(super) timers: Vec<ArmedTimer>,
    /// Whether a crash has cut a turn short, so that only other such turns can precede that crash.
    pub(super) awaits_crash: bool,
}

impl Node {
    pub(super) fn setter_of(&self, timer: Digest) -> Option<usize> {
        let armed = self.timers.iter().find(|armed| armed.digest == timer.fold.short())?;
        Some(armed.setter)
    }

    /// Finds the timer that corresponds to a recorded one: an equal one, or one of its type and setter.
    pub(super) fn position_of_timer(&self, recorded: ArmedTimer) -> Option<usize> {
        let equal = self.timers.iter().position(|armed| armed.digest == recorded.digest);
        equal.or_else(|| {
            let mut timers = self.timers.iter();
            timers.position(|it| (it.label, it.setter) == (recorded.label, recorded.setter))
        })
    }

    pub(super) fn take_timer(&mut self, recorded: ArmedTimer) -> Option<TimerSlot> {
        let index = self.position_of_timer(recorded)?;
        Some(self.timers.remove(index).slot)
    }

    /// Removes a timer of this type that should have fired by now.
    pub(super) fn take_overdue_timer(&mut self, label: u16, now: Time) -> Option<TimerSlot> {
        let index = self.timers.iter().position(|armed| armed.label == label && armed.due < now)?;
        Some(self.timers.remove(index).slot)
    }

    pub(super) fn cancel_timer(&mut self, digest: u64) {
        self.timers.retain(|armed| armed.digest != digest);
    }

    /// Compares its log with the one that the run had. Returns `None` if it lacks a record of that.
    pub(super) fn losses(
        &self,
        recorded: &[RecordSlot],
        turns: &[Turn],
        payloads: &(dyn Payloads + 'static),
    ) -> Option<Losses> {
        let digest = |slot| payloads.digest(Payload::Record(slot)).fold.short();
        let mut kept = recorded.iter().peekable();
        let mut losses = Losses::new();
        for record in &self.log {
            let original = RecordSlot(turns[record.turn].first_record + record.position);
            if kept.next_if_eq(&&original).is_none() {
                losses.or_insert_with(record.turn, || record.position);
            } else if digest(original) != digest(record.slot) {
                return None;
            }
        }
        kept.next().is_none().then_some(losses)
    }

    /// Loses its memory, and these records.
    pub(super) fn crash(&mut self, losses: &Losses) {
        self.log.retain(|record| losses.get(&record.turn).is_none_or(|it| record.position < *it));
        self.durable = self.log.len();
        self.state = None;
        self.timers.clear();
        self.awaits_crash = false;
    }
}

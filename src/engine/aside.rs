//! What is set aside: where every order is explored, time decides nothing and latencies are not
//! drawn; where a timed run is compared with that, it keeps what it ever sent.
//!
//! ```text
//!   handler ───effects────▶ send · set_timer · force · reply · chance
//!                             │ Untimed: put into the tray, the explorer decides
//!                             └ Timed: noted as the past, and time goes on as usual
//! ```
//!
//! The same effects code runs in both cases and asks at the very last moment, so that marks,
//! triggers, crashes and the order of effects cannot differ. A trait for two kinds of worlds was
//! rejected: it would double the code that must be alike. A run that nobody explores pays one test
//! of a pointer per effect.
//!
//! Limits: the past keeps what was sent for ever, since a set of messages never shrinks.

use super::{
    core::{Core, Envelope},
    ctx::Delay,
    device::Job,
    disk::Survivors,
    earliest::Earliest,
    operations::Answer,
    payloads::{Payload, TimerSlot},
    untimed::FilesKept,
};
use crate::base::{
    digest::{Fold, digest},
    ids::{NodeId, OpId},
    table::Table,
    time::{Duration, Time},
};
use std::collections::{BTreeSet, VecDeque};

/// Where things are set aside.
#[derive(Clone, Debug)]
pub(super) enum Aside {
    /// Time does not decide.
    Untimed(Tray),
    /// Time decides, and this is noted.
    Timed(Past),
}

/// What one handler leaves behind, for the explorer to decide.
#[derive(Clone, Debug, Default)]
pub(super) struct Tray {
    /// Messages to other nodes, in the order of sending.
    pub(super) sent: Vec<Envelope>,
    /// Messages of the node to itself that it has not handled.
    pub(super) local: Vec<Envelope>,
    pub(super) answers: Vec<(OpId, Answer)>,
    /// What the disk is to do, one after the other.
    pub(super) jobs: VecDeque<Job>,
    /// Timers that are set, in the order of setting.
    pub(super) armed: Vec<Armed>,
    /// Which possibility to take at each branch, and out of how many. Grows when it is too short.
    pub(super) script: Vec<(u64, u64)>,
    pub(super) branches: usize,
    /// Which of the branches are readings of clocks.
    pub(super) readings: Vec<u32>,
    pub(super) earliest: Earliest,
    /// What a crash left of raw files.
    pub(super) files: Option<FilesKept>,
}

/// A timer that is set, and how long it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Armed {
    pub(super) timer: TimerSlot,
    pub(super) least: Duration,
    pub(super) most: Duration,
    /// How early it can be when it fires; the beginning where nobody had read a clock.
    pub(super) not_before: Time,
}

/// What a timed run ever sent. Keys, not messages.
#[derive(Clone, Debug, Default)]
pub(super) struct Past {
    pub(super) sent: BTreeSet<u128>,
    pub(super) answers: BTreeSet<(OpId, u128)>,
    /// Requests that a handler has begun with.
    pub(super) handled: BTreeSet<OpId>,
    pub(super) earliest: Earliest,
    /// How many timers have fired.
    pub(super) firings: u32,
    /// How early it can be when a timer fires, by its node and its key.
    pub(super) due: Table<(NodeId, u128), Time>,
}

impl Tray {
    /// The possibility to take at the next branch.
    pub(super) fn choose(&mut self, bound: u64) -> u64 {
        if bound == 1 {
            return 0;
        }
        if self.branches == self.script.len() {
            self.script.push((0, bound));
        }
        let (chosen, out_of) = self.script[self.branches];
        assert_eq!(out_of, bound, "a handler branches alike when it is run again");
        self.branches += 1;
        chosen
    }

    /// Turns the script to the next way through all branches; false when there is none left.
    pub(super) fn turn(&mut self) -> bool {
        while let Some((chosen, out_of)) = self.script.pop() {
            if chosen + 1 < out_of {
                self.script.push((chosen + 1, out_of));
                return true;
            }
        }
        false
    }
}

/// What an answer is.
pub(super) fn answer_key(answer: Answer) -> u128 {
    digest(&answer).fold.end()
}

/// Folds all of a digest in.
pub(super) fn fold_wide(fold: &mut Fold, digest: u128) {
    fold.word(digest as u64);
    fold.word((digest >> 64) as u64);
}

impl Core {
    /// What a message is, wherever and however often it was sent: both ends and the content.
    pub(super) fn message_key(&self, envelope: &Envelope) -> u128 {
        let mut fold = self.payloads.digest(Payload::Message(envelope.message)).fold;
        fold.word(u64::from(envelope.from.0) << 16 | u64::from(envelope.to.0));
        fold.end()
    }

    /// What a timer is.
    pub(super) fn timer_key(&self, timer: TimerSlot) -> u128 {
        self.payloads.digest(Payload::Timer(timer)).fold.end()
    }

    pub(super) fn tray(&mut self) -> Option<&mut Tray> {
        match self.aside.as_deref_mut() {
            Some(Aside::Untimed(tray)) => Some(tray),
            _ => None,
        }
    }

    pub(super) fn past(&mut self) -> Option<&mut Past> {
        match self.aside.as_deref_mut() {
            Some(Aside::Timed(past)) => Some(past),
            _ => None,
        }
    }

    /// Sets a message aside; true where time does not decide when it arrives.
    #[cold]
    pub(super) fn leave_message(&mut self, envelope: &Envelope) -> bool {
        if let Some(tray) = self.tray() {
            tray.sent.push(*envelope);
            return true;
        }
        let key = self.message_key(envelope);
        if let Some(past) = self.past() {
            past.sent.insert(key);
        }
        false
    }

    /// The same for a message of a node to itself.
    #[cold]
    pub(super) fn leave_local(&mut self, envelope: &Envelope) -> bool {
        self.tray().is_some_and(|tray| {
            tray.local.push(*envelope);
            true
        })
    }

    /// The same for a force that the disk begins with.
    #[cold]
    pub(super) fn leave_force(&mut self, node: NodeId) -> bool {
        let end = self.cell(node).log.end();
        if !self.leave_job(node, Job::Log(end)) {
            return false;
        }
        self.cell(node).flushing = true;
        true
    }

    /// The same for anything that the disk is to do.
    #[cold]
    pub(super) fn leave_job(&mut self, _: NodeId, job: Job) -> bool {
        self.tray().is_some_and(|tray| {
            tray.jobs.push_back(job);
            true
        })
    }

    /// The same for a timer.
    #[cold]
    pub(super) fn leave_timer(&mut self, node: NodeId, delay: Delay, timer: TimerSlot) -> bool {
        let (least, most) = match delay {
            Delay::Exactly(span) => (span, span),
            Delay::Between(least, most) => (least, most),
        };
        let (not_before, key) = (self.due_after(least), self.timer_key(timer));
        if let Some(past) = self.past() {
            past.due.insert((node, key), not_before);
        }
        let Some(tray) = self.tray() else { return false };
        tray.armed.push(Armed { timer, least, most, not_before });
        self.cells[usize::from(node.0)].timers.push((timer, None), None, &self.payloads);
        true
    }

    /// A timer is taken back, or set anew.
    #[cold]
    pub(super) fn disarm(&mut self, timer: TimerSlot) {
        if let Some(tray) = self.tray() {
            tray.armed.retain(|armed| armed.timer != timer);
        }
    }

    /// The same for an answer.
    #[cold]
    pub(super) fn leave_answer(&mut self, op: OpId, answer: Answer) -> bool {
        if let Some(past) = self.past() {
            past.answers.insert((op, answer_key(answer)));
            return false;
        }
        self.tray().is_some_and(|tray| {
            tray.answers.push((op, answer));
            true
        })
    }

    /// A handler begins with a request.
    #[cold]
    pub(super) fn note_handled(&mut self, op: OpId) {
        self.pass(Time::ZERO);
        if let Some(past) = self.past() {
            past.handled.insert(op);
        }
    }

    /// A timer fires.
    #[cold]
    pub(super) fn note_fired(&mut self, node: NodeId, timer: TimerSlot) {
        let key = self.timer_key(timer);
        if let Some(past) = self.past() {
            let due = past.due.get(&(node, key)).copied().unwrap_or_default();
            past.firings += 1;
            self.pass(due);
        }
    }

    /// Where every possibility is explored: the one whose turn it is.
    #[cold]
    pub(super) fn choose(&mut self, bound: u64) -> Option<u64> {
        self.tray().map(|tray| tray.choose(bound))
    }

    /// How much of the unsynced tail of a log survives, where it is the turn of each possibility.
    #[cold]
    pub(super) fn remainder(&mut self, node: NodeId) -> Option<u32> {
        let tail = self.cell(node).log.at_risk();
        self.choose(u64::from(tail) + 1).map(|kept| kept as u32)
    }

    /// Which unsynced sectors and changes of names survive, where it is the turn of each subset.
    #[cold]
    pub(super) fn each_survivor(&mut self, all: u32, names: u32) -> Option<Survivors> {
        self.tray()?;
        let each = (0..all.min(64)).map(|place| self.choose(2).unwrap_or(0) << place);
        let sectors = each.fold(0, |all, one| all | one);
        let (sectors_all, names_all) = (all, names);
        let names = self.choose(u64::from(names) + 1).unwrap_or(0) as u32;
        let files = FilesKept { sectors, sectors_all, names, names_all };
        self.tray()?.files = Some(files);
        Some(Survivors { sectors, names })
    }
}

//! Heuristic decisions: a participant that has been in doubt for too long guesses the outcome.
//!
//! ```text
//!   participant                     coordinator
//!     ● force Guessed                   │       releases the locks
//!     ├── Heuristic, until answered ───▶│
//!     │                                 ● force Reported       reports damage if the guess was wrong
//!     │◀──────────────────────── Forget ┤
//!     ● write Dismissed                 │
//! ```
//!
//! A guess can contradict the decision, and nothing repairs that. The exchange only makes sure that
//! an operator learns of it. The coordinator keeps its record of a guess, so that it does not judge
//! a duplicate by the presumption after it has forgotten the decision.
//!
//! Based on the X/Open XA specification (1991), section 2.3.3, and its `xa_forget`.

use super::*;
use crate::vocabulary::patterns::{Damaged, Guessed};

/// A participant's heuristic decision.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guess {
    pub(super) txn: Xid,
    pub(super) outcome: Decision,
    pub(super) presume: Presume,
    writers: NodeSet,
}

/// The coordinator's record of a guess.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuessReport {
    pub(super) guess: Guess,
    pub(super) participant: NodeId,
    pub(super) decision: Decision,
}

/// The participant's side.
impl TwoPhaseCommit {
    #[inline]
    pub(super) fn schedule_guess(txn: Xid, ctx: &mut Ctx<'_>) {
        if let InDoubtPolicy::Guess { after, .. } = ctx.config().in_doubt {
            ctx.set_timer(after, Timer::Guess(txn));
        }
    }

    #[inline]
    pub(super) fn cancel_guess(txn: Xid, ctx: &mut Ctx<'_>) {
        if ctx.config().in_doubt != InDoubtPolicy::Wait {
            ctx.cancel_timer(Timer::Guess(txn));
        }
    }

    pub(super) fn guess(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        let InDoubtPolicy::Guess { outcome, .. } = ctx.config().in_doubt else {
            unreachable!("only a participant that may guess sets this timer");
        };
        let Some(&PreparedTxn { txn, presume, writers, .. }) = self.in_doubt.get(&txn) else {
            return;
        };
        let writers = writers.expect("a participant that may guess stores the writers");
        let guess = Guess { txn, outcome: outcome.into(), presume, writers };
        ctx.cancel_timer(Timer::Inquire(txn));
        let must_report = ctx.step(Step::ReportHeuristic);
        self.apply(ctx.write_synced(Record::Guessed { guess, must_report }));
        self.release_branch(txn, ctx);
        self.send_guess(txn, ctx);
    }

    /// Sends a guess that the coordinator has not yet recorded, and repeats that.
    pub(super) fn send_guess(&self, txn: Xid, ctx: &mut Ctx<'_>) {
        if let Some(&guess) = self.guesses.get(&txn) {
            ctx.send(COORDINATOR, Message::Heuristic(guess));
            ctx.set_timer(ctx.config().inquiry_interval, Timer::SendGuess(guess.txn));
        }
    }

    pub(super) fn on_forget(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        if let Some(&Guess { txn, .. }) = self.guesses.get(&txn) {
            ctx.cancel_timer(Timer::SendGuess(txn));
            self.apply(ctx.write(Record::Dismissed(txn)));
        }
    }
}

/// The coordinator's side.
impl TwoPhaseCommit {
    pub(super) fn on_heuristic(&mut self, from: NodeId, guess: Guess, ctx: &mut Ctx<'_>) {
        if !self.recorded_guesses.contains(&(guess.txn, from)) {
            let Some(decision) = self.answer_for(guess.txn, guess.presume, ctx) else { return };
            let report = GuessReport { guess, participant: from, decision };
            self.apply(ctx.write_synced(Record::Reported(report)));
        }
        ctx.send(from, Message::Forget(guess.txn));
        self.on_ack(from, guess.txn, ctx);
    }
}

impl Guess {
    pub(super) fn emit_facts(&self, facts: &mut Facts) {
        let txn = self.txn.request();
        facts.emit_custom(&Guessed { txn });
        facts.emit(Fact::Decided(txn, self.outcome));
        facts.emit(match self.outcome {
            Decision::Commit => Fact::RestsOn(txn, self.writers),
            Decision::Abort => Fact::TimedOut(txn),
        });
    }
}

impl GuessReport {
    pub(super) fn emit_facts(&self, facts: &mut Facts) {
        if self.decision != self.guess.outcome {
            let txn = self.guess.txn.request();
            facts.emit_custom(&Damaged { txn, participant: self.participant });
        }
    }
}

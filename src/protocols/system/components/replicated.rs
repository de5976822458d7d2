//! The part that databases and brokers share: a state machine on a replicated log.
//!
//! ```text
//!   request ──▶ the state at the end of the log ──▶ entry ● ──▶ the response is held
//!   commit index ≥ the log's end at that time ──▶ entries are reported, responses are sent
//! ```
//!
//! A leader answers from its uncommitted state and holds every response, reads included, until that
//! state is committed. Clients therefore see only committed data, unless a database turns off
//! `decoding_waits` or `standby_waits`. A leader that steps down drops the held responses.

use super::{Ctx, counting::reach};
use crate::protocols::system::{
    mechanisms::replicated_log::{Position, Replica},
    model::{
        messages::{ReplyTo, Response},
        values::{Shared, id_of, qualified},
    },
    prelude::*,
};
use serde::Serialize;
use std::collections::VecDeque;

/// A state that is built from the entries of a log.
pub(super) trait StateMachine: Default {
    type Entry: Clone + 'static;

    fn apply(&mut self, position: Position, entry: &Self::Entry, ctx: &Ctx<'_>);
}

/// A replica, with the state that a prefix of its log produces.
#[derive(Clone, Debug, Serialize)]
pub(super) struct ReplicatedState<S, E: 'static> {
    pub(super) replica: Replica<Shared<E>>,
    /// Followers bring this up to date only when they need it.
    state: S,
    applied: Position,
    /// Entries up to this index have been reported in this term.
    reported: u32,
    /// Responses, each with the index that must be committed first.
    held: VecDeque<(u32, ReplyTo, Response)>,
}

impl<S: Default, E> Default for ReplicatedState<S, E> {
    fn default() -> Self {
        let replica = Replica::default();
        let applied = Position::default();
        Self { replica, state: S::default(), applied, reported: 0, held: VecDeque::new() }
    }
}

impl<S: StateMachine<Entry = E>, E: Clone> ReplicatedState<S, E> {
    #[inline]
    pub(super) fn last(&self) -> Position {
        self.replica.log().last()
    }

    /// Returns the state after the entry at `index`.
    #[inline]
    pub(super) fn state_at(&mut self, index: u32, ctx: &Ctx<'_>) -> &S {
        if self.applied.index != index || !self.replica.log().contains(self.applied) {
            self.apply_up_to(index, ctx);
        }
        &self.state
    }

    #[inline(never)]
    fn apply_up_to(&mut self, index: u32, ctx: &Ctx<'_>) {
        let log = self.replica.log();
        assert!(index <= log.last().index, "a state is that of a prefix of the log");
        if self.applied.index > index || !log.contains(self.applied) {
            (self.state, self.applied) = (S::default(), Position::default());
        }
        for (position, entry) in
            log.after(self.applied.index).take((index - self.applied.index) as usize)
        {
            self.state.apply(position, entry, ctx);
            self.applied = position;
        }
    }

    /// Takes the state from before a crash, if all of its entries have survived. A position
    /// identifies a whole prefix, so applying them again would give the same state.
    pub(super) fn reuse_state(&mut self, crashed: Self) {
        if self.replica.log().contains(crashed.applied) {
            (self.state, self.applied) = (crashed.state, crashed.applied);
        }
    }

    /// Returns the state at the end of the log.
    #[inline]
    pub(super) fn state(&mut self, ctx: &Ctx<'_>) -> &S {
        self.state_at(self.last().index, ctx)
    }

    /// Holds a response until the whole log, as it is now, is committed.
    pub(super) fn hold(&mut self, to: ReplyTo, response: Response) {
        let index = self.last().index;
        let is_in_order = self.held.back().is_none_or(|(before, ..)| *before <= index);
        assert!(is_in_order, "a leader's log never shrinks within its term");
        self.held.push_back((index, to, response));
    }

    /// Forgets the previous term's progress.
    pub(super) fn begin_term(&mut self) {
        self.reported = 0;
        self.held.clear();
    }

    /// Emits the event `elected` for every term but the first, with `further` facts. They are one
    /// effect, because each effect is a crash point of `EachEffect`, on which released hashes depend.
    pub(super) fn report_election(
        &self,
        component: Symbol,
        further: impl FnOnce(&mut Facts),
        ctx: &mut Ctx<'_>,
    ) {
        let term = self.last().term;
        if term > 1 {
            reach(component, Situation::Elected, ctx);
            let fields = Fields::default().with("term".into(), Scalar::Int(term.into()));
            ctx.emit_facts(None, |facts| {
                facts.emit_fields(qualified(component, "elected"), &fields);
                further(facts);
            });
        }
    }

    /// Reports the newly committed entries of a leader, and sends the responses that waited for them.
    #[inline]
    pub(super) fn release(
        &mut self,
        component: Symbol,
        report: impl Fn(Position, &E, &mut Facts),
        ctx: &mut Ctx<'_>,
    ) {
        if !self.replica.is_leader() {
            return self.held.clear();
        }
        let commit = self.replica.commit();
        if self.reported != commit {
            self.report_committed(component, report, ctx);
        }
        while self.held.front().is_some_and(|(index, ..)| *index <= commit) {
            let (_, to, response) = self.held.pop_front().expect("the queue has a front");
            to.send(response, ctx);
        }
    }

    #[inline(never)]
    fn report_committed(
        &mut self,
        component: Symbol,
        report: impl Fn(Position, &E, &mut Facts),
        ctx: &mut Ctx<'_>,
    ) {
        let commit = self.replica.commit();
        assert!(self.reported <= commit, "a leader's commit index never decreases");
        let log = self.replica.log();
        let key_of = |position| id_of(&(component, position));
        if self.reported == 0 && commit > 0 {
            self.reported = ctx.skip_emitted(commit, |index| key_of(log.position(index)));
        }
        let entries = log.after(self.reported);
        for (position, entry) in entries.take_while(|(position, _)| position.index <= commit) {
            ctx.emit_facts(Some(key_of(position)), |facts| report(position, entry, facts));
            self.reported = position.index;
        }
    }
}

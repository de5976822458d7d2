//! A test bench that runs one handler on a state and an event, and returns its effects.
//!
//! ```text
//!   apply(records) ──▶ state ──message │ timer │ request │ boot──▶ [Mark, Force, Write, Send, …]
//! ```
//!
//! The node's state changes as usual, but effects are collected in order instead of performed. A
//! unit test therefore needs no network, clock or faults, and the list shows what a crash could
//! prevent: any suffix of it. The bench uses the real [`Ctx`], because a mock would drift from it.
//!
//! Limits: an ablated force is listed as a mark and a write. Random draws use seed 0.

use super::{
    context::{Ctx, Delay},
    protocol::{Logged, Step},
};
use crate::engine::{
    clients::retry_policy::ReplyHint,
    events::{custom::CustomType, facts::Fact, operations::Operation},
    prelude::*,
    sim::{
        payloads::{PayloadStore, SlotPolicy},
        runner::{ConfiguredProtocol, TypedProtocol},
    },
    storage::calls::HandleEffect,
};
use std::sync::Arc;

/// One effect of a handler, with nodes and steps identified by name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BenchEffect<M, R, T> {
    /// Sends a message to the named node.
    Send(String, M),
    /// Forces a record at the named step. Later effects wait for it.
    Force(&'static str, R),
    /// Writes a record without forcing it.
    Write(R),
    /// Replaces the log with a record.
    Checkpoint(R),
    /// Performs the described file operation.
    File(String),
    /// Syncs a file or the directory at the named step. Later effects wait for it.
    Sync(&'static str, String),
    /// Reports an event to the checkers.
    State(Fact),
    /// Reaches a named protocol step. `Ctx::reply_unknown` appears as the step `reply_unknown`.
    Mark(&'static str),
    /// Sets a timer.
    SetTimer(Delay, T),
    /// Cancels a timer.
    CancelTimer(T),
    /// Responds to a client.
    Reply(OpId, Answer),
}

/// One effect of a handler of `P`.
pub type EffectOf<P> =
    BenchEffect<<P as Protocol>::Message, <P as Protocol>::Record, <P as Protocol>::Timer>;

/// A test bench that runs a protocol's handlers one at a time. Nodes start with empty logs and have
/// not run their boot handlers.
pub struct Bench<P: Protocol> {
    config: P::Config,
    catalog: Arc<Catalog>,
    states: Vec<P>,
    core: Core<PayloadStore<P>>,
}

impl<P: Protocol> Bench<P> {
    /// Creates the nodes of the configured topology.
    pub fn new(config: P::Config) -> Self {
        let catalog = TypedProtocol::<P>::new(config.clone()).catalog();
        let core = Core::new(
            Arc::new(RunSetup::fault_free(Arc::new(()))),
            catalog.clone(),
            SlotPolicy::Reused,
        );
        let nodes = (0..catalog.nodes.len() as u16).map(NodeId);
        Self { states: nodes.map(|node| P::new(&config, node)).collect(), config, catalog, core }
    }

    /// Disables a step for all later handlers.
    pub fn ablate(&mut self, step: P::Step) -> &mut Self {
        Arc::make_mut(&mut self.core.setup).ablated |= 1 << step.index();
        self
    }

    /// Sets the current time. All clocks are exact.
    pub fn at(&mut self, now: Time) -> &mut Self {
        self.core.scheduler.set_time(now);
        self
    }

    /// Replays records on a node.
    pub fn apply(&mut self, node: &str, records: impl IntoIterator<Item = P::Record>) -> &mut Self {
        let node = self.node(node);
        let state = &mut self.states[usize::from(node.0)];
        records.into_iter().for_each(|record| state.apply(Logged::new(record)));
        self
    }

    /// Returns the state of a node.
    pub fn state(&self, node: &str) -> &P {
        &self.states[usize::from(self.node(node).0)]
    }

    /// Runs a node's boot handler and returns its effects.
    pub fn boot(&mut self, node: &str) -> Vec<EffectOf<P>> {
        self.handle(node, P::on_boot)
    }

    /// Delivers a message to a node and returns the effects.
    pub fn message(
        &mut self,
        node: &str,
        from: &str,
        message: impl Into<P::Message>,
    ) -> Vec<EffectOf<P>> {
        let from = self.node(from);
        self.handle(node, |state, ctx| state.on_message(from, message.into(), ctx))
    }

    /// Fires a timer on a node and returns the effects.
    pub fn timer(&mut self, node: &str, timer: impl Into<P::Timer>) -> Vec<EffectOf<P>> {
        self.handle(node, |state, ctx| state.on_timer(timer.into(), ctx))
    }

    /// Delivers a client request to a node and returns the effects.
    pub fn request(&mut self, node: &str, op: OpId, operation: Operation) -> Vec<EffectOf<P>> {
        if let Some(custom) = CustomValue::from_operation(operation) {
            self.core.clients.add_custom_request(op, custom);
        }
        self.handle(node, |state, ctx| state.on_request(op, operation, ctx))
    }

    /// Delivers a custom request to a node and returns the effects.
    pub fn ask(&mut self, node: &str, op: OpId, request: &impl CustomType) -> Vec<EffectOf<P>> {
        self.core.clients.add_custom_request(op, request.say());
        self.handle(node, |state, ctx| state.on_request(op, request.operation(), ctx))
    }

    fn handle(
        &mut self,
        node: &str,
        handler: impl FnOnce(&mut P, &mut Ctx<'_, P>),
    ) -> Vec<EffectOf<P>> {
        let node = self.node(node);
        let mut ctx = Ctx::for_bench(node, &self.config, &mut self.core);
        ctx.run_prologue("under test", 0);
        handler(&mut self.states[usize::from(node.0)], &mut ctx);
        ctx.end_session();
        let stamp = self.core.stamp();
        let runtime = self.core.runtime(node);
        runtime.deferred_writes = 0;
        let effects = std::mem::take(&mut runtime.deferred);
        // The node's open files must still exist in its next handler.
        let disk = runtime.storage.disk_mut();
        if disk.has_handle {
            effects.iter().filter_map(Effect::file_change).for_each(|it| disk.apply(it, stamp));
        }
        let single = |effect| match effect {
            Effect::EmitFacts(batch) => batch.1.iter().copied().map(Effect::EmitFact).collect(),
            other => vec![other],
        };
        effects.into_iter().flat_map(single).map(|effect| self.describe(effect)).collect()
    }

    fn describe(&mut self, effect: Effect) -> EffectOf<P> {
        let PayloadStore { messages, records, timers, .. } = &mut self.core.payloads;
        let name = |step: u16| self.catalog.steps.get(usize::from(step)).map_or("", |it| it.name);
        match effect {
            Effect::Send(to, message) => {
                BenchEffect::Send(self.catalog.node(to).to_owned(), messages.take(message.0))
            }
            Effect::Force(step, record, _) => {
                BenchEffect::Force(name(step), records.take(record.0))
            }
            Effect::Write(record) | Effect::Remember(record) => {
                BenchEffect::Write(records.take(record.0))
            }
            Effect::Checkpoint(record) => BenchEffect::Checkpoint(records.take(record.0)),
            Effect::Mark(step) => BenchEffect::Mark(name(step)),
            Effect::SetTimer(delay, timer) => BenchEffect::SetTimer(delay, timers.take(timer.0)),
            Effect::CancelTimer(timer) => BenchEffect::CancelTimer(timers.take(timer.0)),
            Effect::Reply(op, answer)
            | Effect::ReplyWithHint(op, ReplyHint::SessionToken(answer, _)) => {
                BenchEffect::Reply(op, answer)
            }
            Effect::ReplyCustom(custom) => BenchEffect::Reply(custom.0, custom.1),
            Effect::File(effect) => BenchEffect::File(effect.to_string()),
            Effect::Call(call) => match *call {
                HandleEffect::Sync { target, .. } => BenchEffect::Sync("", target.to_string()),
                other => BenchEffect::File(other.to_string()),
            },
            Effect::Sync(step, target, _) => BenchEffect::Sync(name(step), target.to_string()),
            Effect::ReadFile(file, ..) => BenchEffect::File(format!("reads {file}")),
            Effect::EmitFact(fact) => BenchEffect::State(fact),
            Effect::ReplyWithHint(op, ReplyHint::Redirect(_)) => {
                BenchEffect::Reply(op, Answer::NotDone)
            }
            Effect::ReplyWithHint(_, ReplyHint::Unknown) => BenchEffect::Mark("reply_unknown"),
            Effect::EmitFacts(_) => unreachable!("batches of facts were split"),
            Effect::Interrupted(_) => unreachable!("a node on a test bench is never paused"),
        }
    }

    fn node(&self, name: &str) -> NodeId {
        let found = self.catalog.find_node(name);
        found.unwrap_or_else(|| panic!("no node is called {name:?}: {:?}", self.catalog.nodes))
    }
}

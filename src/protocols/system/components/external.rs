//! An external API: irreversible effects, idempotency keys, refusals and a rate limit.
//!
//! ```text
//!   Call ──rate limit──▶ latency ──▶ key known? ──yes──▶ the stored result
//!                                       └─no──▶ ● effect │ refusal │ undo without its action
//! ```
//!
//! Keys are stored with refusals too, as payment providers do. A call that timed out at the caller
//! still takes effect when its latency has elapsed. An effect can send a webhook (`webhooks.rs`).
//!
//! Stripe also rejects a key whose call is still running, and refuses an undo that has nothing to
//! reverse (`Refund.create` in stripe-python). Its clients give each call without a key one of its
//! own, which they repeat in their retries (`_api_requestor.py`).

mod webhooks;

pub(super) use webhooks::webhook_id;

use super::{
    Ctx,
    card::{self, LISTED_MAX, counted, work_cell},
    counting::reach_at,
    director, model,
};
use crate::{
    base::text::plural::plural,
    engine::api::{
        card::{Card, Tone},
        context::Delay,
    },
    engine::observe::work::{Expired, Work},
    protocols::system::{
        Step,
        model::{
            ExternalModel, Model,
            messages::{
                Invocation, Record, ReplyTo, Response, Timer,
                external::{ExternalRecord, Outcome},
            },
            values::{Context, IDEMPOTENCY_ERROR, NOTHING_TO_UNDO, Reason, id_of, qualified},
        },
        prelude::*,
        settings::KeyScope,
    },
};
use serde::Serialize;
use std::collections::BTreeMap;

/// The effects of one operation that an undo could refer to.
#[derive(Clone, Copy, Debug, Default, Serialize)]
struct Pairing {
    effects: u32,
    is_undone: bool,
}

/// The state of an external API.
#[derive(Clone, Serialize)]
pub(crate) struct External {
    index: usize,
    /// The outcome and its time, by operation and idempotency key. Durable.
    results: BTreeMap<(Symbol, Scalar), (Outcome, Time)>,
    /// Durable.
    pairings: BTreeMap<(Symbol, Scalar), Pairing>,
    /// The calls whose latency has not elapsed.
    running: Table<u64, (ReplyTo, Invocation)>,
    calls: u64,
    /// The time at which the rate limit's bucket will be full again.
    refilled_at: Time,
    /// The signature of the call that each entry of `results` belongs to. Durable.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    signatures: BTreeMap<(Symbol, Scalar), u64>,
    /// The latest effect of each operation that is read, by the field and its value. Durable.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    effects: BTreeMap<(Symbol, Symbol), BTreeMap<Scalar, Fields>>,
    /// The outcomes of the calls whose key the client has generated. Durable.
    #[serde(skip_serializing)]
    generated_keys: BTreeMap<(NodeId, CallId), (Outcome, Time)>,
    /// The API's name, if its operations share their keys.
    #[serde(skip_serializing)]
    account: Option<Symbol>,
    /// `None` if no operation has a webhook.
    #[serde(skip_serializing_if = "Option::is_none")]
    webhooks: Option<webhooks::Webhooks>,
}

fn operation<'a>(name: Symbol, ctx: &Ctx<'a>) -> &'a ExternalModel {
    model(ctx).operation(name).external().expect("requests are routed by the model")
}

impl std::fmt::Debug for External {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("External")
            .field("keys", &self.results.len())
            .field("running", &self.running.len())
            .finish_non_exhaustive()
    }
}

impl External {
    /// Lists the latest calls that had an effect.
    pub(crate) fn card(&self, context: &card::Context<'_>) -> Card {
        let mut effects = Vec::new();
        for (record, _) in context.records() {
            if let Record::External(record) = record
                && record.outcome == Outcome::Effect
            {
                effects.push(&record.call);
            }
        }
        let latest = effects[effects.len().saturating_sub(LISTED_MAX)..].iter();
        let cells = latest.map(|call| work_cell(call.operation, &call.context.fields));
        let card = Card::new().badge(plural(effects.len(), "effect"), Tone::Plain);
        counted(card, self.running.len(), "running", Tone::Active).strip("effects", cells.collect())
    }

    pub(crate) fn new(index: usize, model: &Model) -> Self {
        let api = &model.externals[index];
        let names = api.settings.operations.names().map(|name| qualified(api.name, name));
        let mut own = names.filter_map(|name| model.operation(name).external());
        let mut effects = BTreeMap::new();
        effects.extend(own.clone().filter_map(|it| Some((it.reads?, BTreeMap::new()))));
        Self {
            index,
            results: BTreeMap::new(),
            pairings: BTreeMap::new(),
            running: Table::new(),
            calls: 0,
            refilled_at: Time::ZERO,
            signatures: BTreeMap::new(),
            effects,
            generated_keys: BTreeMap::new(),
            account: (api.settings.key_scope == KeyScope::Account).then_some(api.name),
            webhooks: own.any(|it| it.webhook.is_some()).then(|| webhooks::Webhooks::new(index)),
        }
    }

    pub(crate) fn apply(&mut self, record: &Record) {
        if let Record::External(record) = record {
            self.apply_call(record);
        }
        self.webhooks.iter_mut().for_each(|webhooks| webhooks.apply(record));
    }

    /// Returns the entry of a call's idempotency key.
    fn key_of(&self, call: &Invocation) -> Option<(Symbol, Scalar)> {
        Some((self.account.unwrap_or(call.operation), call.idempotency_key?))
    }

    fn is_stripe(&self, ctx: &Ctx<'_>) -> bool {
        model(ctx).externals[self.index].settings.is_stripe(model(ctx).version)
    }

    /// Returns whether Stripe is still executing a call with the same key, written or generated.
    fn is_key_in_use(&self, to: ReplyTo, call: &Invocation, ctx: &Ctx<'_>) -> bool {
        let has_same_key = |(other, running): &(ReplyTo, Invocation)| match self.key_of(call) {
            Some(key) => self.key_of(running) == Some(key),
            None => other.request() == to.request(),
        };
        self.is_stripe(ctx)
            && model(ctx).externals[self.index].settings.idempotency_keys.is_some()
            && operation(call.operation, ctx).reads.is_none()
            && self.stored_outcome(to, call).is_none()
            && self.running.values().any(has_same_key)
    }

    /// Returns the outcome and the time of the earlier call with the same key, which may have expired.
    fn stored_outcome(&self, to: ReplyTo, call: &Invocation) -> Option<&(Outcome, Time)> {
        match self.key_of(call) {
            Some(key) => self.results.get(&key),
            None => self.generated_keys.get(&to.request()),
        }
    }

    fn apply_call(&mut self, record: &ExternalRecord) {
        let ExternalRecord { call, outcome, undoes, at, signature, generated_key, .. } = record;
        self.generated_keys.extend(generated_key.map(|key| (key, (*outcome, *at))));
        if let Some(key) = self.key_of(call) {
            self.results.insert(key, (*outcome, *at));
            self.signatures.extend(signature.map(|signature| (key, signature)));
        }
        let fields = &call.context.fields;
        for (&(read, per), effects) in &mut self.effects {
            let Some(value) = fields.get(per).filter(|_| *outcome == Outcome::Effect) else {
                continue;
            };
            if read == call.operation {
                effects.insert(value, fields.clone().with("undone".into(), Scalar::Bool(false)));
            } else if let Some(effect) = effects.get_mut(&value).filter(|_| Some(read) == *undoes) {
                effect.set("undone".into(), Scalar::Bool(true));
            }
        }
        let Some(pair) = call.pair.filter(|_| !matches!(outcome, Outcome::Refusal(_))) else {
            return;
        };
        let pairing = self.pairings.entry((undoes.unwrap_or(call.operation), pair)).or_default();
        *pairing = match undoes {
            Some(_) => Pairing { effects: pairing.effects.saturating_sub(1), is_undone: true },
            None => Pairing { effects: pairing.effects + 1, ..*pairing },
        };
    }

    pub(crate) fn on_call(&mut self, to: ReplyTo, call: Invocation, ctx: &mut Ctx<'_>) {
        let model = model(ctx);
        if let Some(rate) = model.externals[self.index].settings.rate_limit {
            let now = ctx.now();
            let refilled_at = self.refilled_at.max(now) + rate.mean_interval();
            if refilled_at - now > Duration::from_secs(1).max(rate.mean_interval()) {
                return to.send(Response::Rejected(Reason::Overloaded), ctx);
            }
            self.refilled_at = refilled_at;
        }
        let Some(latency) = &operation(call.operation, ctx).latency else {
            return self.execute(to, call, ctx);
        };
        if self.is_key_in_use(to, &call, ctx) {
            if call.idempotency_key.is_none() {
                reach_at(ctx.me(), Situation::GeneratedKeyReused, ctx);
            }
            // The status 409, which Stripe's clients retry. The running call may take effect.
            return to.send(Response::Failed(Reason::Conflict), ctx);
        }
        let delay = ctx.delay(call.operation.as_str(), to.topic, latency);
        let (Delay::Exactly(time) | Delay::Between(_, time)) = delay;
        director::expect_work(time, ctx);
        self.calls += 1;
        self.running.insert(self.calls, (to, call));
        ctx.set_timer(delay, Timer::Compute(self.calls));
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let Timer::Compute(number) = timer else { return self.on_webhook_timer(timer, ctx) };
        if let Some((to, call)) = self.running.remove(&number) {
            self.execute(to, call, ctx);
        }
    }

    fn execute(&mut self, to: ReplyTo, mut call: Invocation, ctx: &mut Ctx<'_>) {
        let model = operation(call.operation, ctx);
        let fields = &call.context.fields;
        if let Some(read @ (_, per)) = model.reads {
            let effect = fields.get(per).and_then(|value| self.effects[&read].get(&value));
            let found = |effect: &Fields| Response::Done(effect.clone().into());
            return to.send(effect.map_or(Response::Refused(Reason::NotFound), found), ctx);
        }
        call.pair = model.paired_by.map_or(call.pair, |field| fields.get(field));
        let signature = (self.account.is_some() || !model.parameters.is_empty()).then(|| {
            let values: Vec<_> = model.parameters.iter().map(|&name| fields.get(name)).collect();
            id_of(&(call.operation, values))
        });
        let lifetime = super::model(ctx).externals[self.index].settings.idempotency_keys;
        let at = ctx.now();
        let key = self.key_of(&call);
        let is_current = |(_, stored_at): &&(Outcome, Time)| {
            lifetime.is_some_and(|it| at.saturating_since(*stored_at) < it)
        };
        let earlier = self.stored_outcome(to, &call);
        let stored = earlier.filter(is_current);
        if earlier.is_some() && stored.is_none() && lifetime.is_some() {
            ctx.note(|| Work::Remark {
                text: "found that the call's idempotency key had expired".to_owned(),
                key: call.idempotency_key,
                expired: Some(Expired::Shared),
                worker: None,
            });
        }
        if stored.is_some() {
            reach_at(ctx.me(), Situation::KeyReused, ctx);
        }
        if stored.is_some() && key.is_none() {
            reach_at(ctx.me(), Situation::GeneratedKeyReused, ctx);
        }
        if key.is_some() && model.undoes.is_some() {
            reach_at(ctx.me(), Situation::Undone, ctx);
        }
        let outcome = match stored {
            Some(_) if key.is_some_and(|key| self.signatures.get(&key).copied() != signature) => {
                let reason = Reason::Refusal(IDEMPOTENCY_ERROR.into());
                let name = qualified(call.operation, "refused");
                let fields = reason.added_to(fields.clone());
                ctx.emit_facts(None, |facts| facts.emit_fields(name, &fields));
                Outcome::Refusal(reason)
            }
            Some((outcome, _)) => *outcome,
            None => {
                let outcome = self.decide(to, &call, ctx);
                let has_webhook = outcome == Outcome::Effect && model.webhook.is_some();
                let webhook = self
                    .webhooks
                    .as_ref()
                    .filter(|_| has_webhook)
                    .map(webhooks::Webhooks::next_number);
                let generated_key = (key.is_none() && self.is_stripe(ctx)).then(|| to.request());
                let undoes = model.undoes;
                let record =
                    ExternalRecord { call, outcome, undoes, at, signature, webhook, generated_key };
                self.apply(
                    &ctx.force_grouped(Step::Force, Record::External(Box::new(record)))
                        .into_inner(),
                );
                webhook.into_iter().for_each(|number| self.begin_webhook(number, ctx));
                outcome
            }
        };
        let response = match outcome {
            Outcome::Effect | Outcome::Skipped => Response::Done(Context::default()),
            Outcome::Refusal(reason) => Response::Refused(reason),
        };
        to.send(response, ctx);
    }

    fn decide(&self, to: ReplyTo, call: &Invocation, ctx: &mut Ctx<'_>) -> Outcome {
        let ExternalModel { refuses, undoes, .. } = *operation(call.operation, ctx);
        let pairing =
            call.pair.and_then(|pair| self.pairings.get(&(undoes.unwrap_or(call.operation), pair)));
        let pairing = pairing.copied().unwrap_or_default();
        let blocks = model(ctx).externals[self.index].settings.undo_blocks_late_call;
        match undoes {
            Some(_) if pairing.effects == 0 && self.is_stripe(ctx) && !blocks => {
                let [reversed, missing] = NOTHING_TO_UNDO;
                let reason = if pairing.is_undone { reversed } else { missing };
                Outcome::Refusal(Reason::Refusal(reason.into()))
            }
            Some(_) if pairing.effects == 0 => Outcome::Skipped,
            None if pairing.is_undone && blocks => Outcome::Refusal(Reason::Undone),
            _ if director::is_refusing(call.operation, ctx)
                || director::chance(
                    qualified(call.operation, "refused").as_str(),
                    to.topic,
                    refuses,
                    ctx,
                ) =>
            {
                Outcome::Refusal(Reason::Refused)
            }
            _ => Outcome::Effect,
        }
    }
}

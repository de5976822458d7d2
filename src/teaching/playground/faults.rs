//! Lists the faults of a run, each with the edit that removes it.
//!
//! ```text
//!   faults: […] ─────────────────────────────┐
//!   chaos: the drawn rules that fired ───────┼──▶ id · text · injections · blocked links · removal
//!   script.messages: the lines with `Lost` ──┘
//! ```
//!
//! Limits: a chaos partition that an event triggers has no links, because its sides depend on the
//! node of that event.

use crate::base::order::CollectTree as _;
use crate::{
    base::{draws::Draws, ids::EventId, order::Order as _, text::source::SyntaxNode},
    engine::{
        faults::{
            FaultAction,
            script::{DeliveryOutcome, RandomDecision},
        },
        network::PartitionDirection,
    },
    scenario::{
        chaos,
        plan::Plan,
        run::Run,
        script::{DeliverySpec, MessageLine},
    },
    search::freeze::message_line,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) fn faults(plan: &Plan, run: &Run) -> Value {
    let Plan { text, tree, scenario, .. } = plan;
    let items = |path| tree.find(text, path).map_or(&[][..], SyntaxNode::items);
    let rules = scenario.faults.iter().zip(items("faults")).map(|(fault, node)| {
        let parts = run.rules.iter().filter(|rule| rule.id == fault.id);
        let rule = plan.setup.rules.iter().find(|rule| rule.id == fault.id);
        json!({
            "id": fault.id,
            "text": node.text(text),
            "injected": parts.map(|part| part.counts.fired).sum::<u64>(),
            "links": rule.map_or_else(Vec::new, |rule| blocked_links(&rule.what)),
        })
    });
    let losses = losses(run);
    let messages = scenario.script.messages.iter().zip(items("script.messages")).enumerate();
    let lost = messages.filter(|(_, (message, _))| message.fate == DeliverySpec::Lost);
    let lost = lost.map(|(index, (message, node))| {
        let event = losses.get(&identity(message.clone()));
        json!({
            "id": format!("script.messages[{index}]"),
            "text": node.text(text),
            "injected": u32::from(event.is_some()),
            "event": event.map(|event| event.0),
            "links": [],
        })
    });
    rules.chain(chaos_faults(plan, run)).chain(lost).collect()
}

/// Lists the rules that chaos drew and injected, each with the setting that switches its kind off.
fn chaos_faults(plan: &Plan, run: &Run) -> Vec<Value> {
    let Some(drawn) = &plan.setup.chaos else { return Vec::new() };
    let mut rules = plan.setup.rules.clone();
    drawn.draw_rules(&mut rules, &Draws::new(run.seed));
    let fired = rules.iter().zip(&run.rules).enumerate().filter(|(_, (_, it))| it.counts.fired > 0);
    let fired = fired.filter_map(|(index, (rule, report))| {
        let kind = drawn.kind_of(index)?;
        let (_, setting, description) = chaos::KINDS.iter().find(|known| known.0 == kind)?;
        Some(json!({
            "id": rule.id,
            "text": "",
            "injected": report.counts.fired,
            "links": blocked_links(&rule.what),
            "chaos": { "path": format!("{}.{setting}", chaos::SECTION), "kind": description },
        }))
    });
    fired.collect()
}

/// The fields of a script line that select its message.
type MessageIdentity = (String, String, String, u64, u32);

fn identity(MessageLine { from, to, label, topic, nth, .. }: MessageLine) -> MessageIdentity {
    (from, to, label, topic, nth)
}

/// Returns the send event of each message that was lost when it was sent.
fn losses(run: &Run) -> BTreeMap<MessageIdentity, EventId> {
    let losses = run.decisions.iter().filter_map(|decision| match decision {
        RandomDecision::Message(event, key, DeliveryOutcome::Lost) => {
            Some((identity(message_line(&run.catalog, *key, DeliverySpec::Lost)), *event))
        }
        _ => None,
    });
    losses.collect_tree()
}

/// Returns the directed pairs of endpoints that a partition separates.
fn blocked_links(action: &FaultAction) -> Vec<(usize, usize)> {
    let FaultAction::Cut { groups, direction, .. } = action else { return Vec::new() };
    let mut sides = BTreeMap::<u8, Vec<usize>>::new();
    for (endpoint, side) in groups.iter().enumerate().filter(|(_, side)| **side != u8::MAX) {
        sides.entry(*side).or_default().push(endpoint);
    }
    let mut links = Vec::new();
    for (own, senders) in &sides {
        if *direction == PartitionDirection::Both || *own == 0 {
            let receivers = sides.iter().filter(|(side, _)| *side != own).flat_map(|(_, all)| all);
            links.extend(receivers.flat_map(|to| senders.iter().map(move |from| (*from, *to))));
        }
    }
    links.order();
    links
}

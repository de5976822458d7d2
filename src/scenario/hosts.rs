//! What loading adds and checks for a protocol whose nodes are real servers.
//!
//! ```text
//!   |── the workload and the faults ──|── the quiet tail ──|── the final check, until it is done ──|
//!   0                              heal_at               `for`                 at most `recovers_within`
//! ```
//!
//! Such nodes have no handlers, timers or log records, so the settings and triggers of those are errors.

use super::{
    model::{Fault, FaultSpec, Scenario},
    plan::ConfiguredCheck,
    resolve::Resolver,
};
use crate::{
    checkers::services::cluster,
    engine::faults::{
        CrashPoint, EventFilter, FaultCondition, FaultRule, TriggerEvent, last::LastAtStep,
    },
    protocols::blocks::rpc::Backoff,
    scenario::{prelude::*, run::PANIC},
    vocabulary::servers::ASSERTIONS,
};

/// Each has a process and an address.
const CLIENTS_MAX: u16 = 64;

/// Appends the check that every run of servers has, unless `checks` lists it.
/// Returns the error of an invariant that has the name of another property.
pub(super) fn add_check(
    checks: &mut Vec<ConfiguredCheck>,
    catalog: Option<&Catalog>,
    protocol: Span,
) -> Option<Diagnostic> {
    if checks.iter().all(|check| check.name != cluster::ENTRY.name) {
        let properties = catalog.map_or(cluster::ENTRY.properties, cluster::properties);
        checks.push(ConfiguredCheck::unlisted(&cluster::ENTRY, properties, protocol));
    }
    let others = checks.iter().filter(|check| check.name != cluster::ENTRY.name);
    let taken = others.flat_map(|check| check.properties).chain(cluster::ENTRY.properties);
    let taken: Vec<&str> = taken.map(|info| info.name).chain([ASSERTIONS, PANIC]).collect();
    let name = catalog?.cluster_outline()?.invariants.iter().find(|name| taken.contains(name))?;
    let message = format!("the invariant `{name}` has the name of another property");
    let error = Diagnostic::error(Code::BadSetting, protocol, message).label("here");
    Some(error.help("rename it in `finally` or `always`, and in the driver"))
}

/// Makes a run end with the repair of all faults, and then the final check.
pub(super) fn add_final_check(setup: &mut RunSetup, length_max: Duration) {
    setup.heal_at.get_or_insert(setup.end);
    setup.until = setup.until.min(setup.end);
    setup.final_check_at = Some(setup.end);
    setup.end = setup.end.checked_add(length_max).unwrap_or(Time::MAX);
}

impl Resolver<'_> {
    /// Reports what a scenario asks of servers, but only handlers can do.
    pub(super) fn check_for_hosts(
        &mut self,
        scenario: &Scenario,
        rules: &[FaultRule],
        root: &SyntaxNode,
    ) {
        if !(1..=CLIENTS_MAX).contains(&self.clients) {
            let message = format!(
                "each client of `Servers` has a driver, so it needs 1 to {CLIENTS_MAX} clients"
            );
            self.refuse(
                self.field_span(root, "workload"),
                &message,
                "change the workload's `clients`",
            );
        }
        if 1 < scenario.clients.attempts_max
            && !matches!(scenario.clients.retry.after(1), Backoff::GiveUp)
        {
            let node = root.field(self.text, "clients").unwrap_or(root);
            let message = "the clients of `Servers` never retry, because a server cannot tell a retry from a new write";
            self.refuse(self.field_span(node, "retry"), message, "remove `retry`");
        }
        if !scenario.service.is_empty() {
            let help = "remove `service`; the faults `Slow` and `Pause` delay a server";
            self.refuse(self.field_span(root, "service"), "a real server has no handlers", help);
        }
        let nodes = root.field(self.text, "faults").map_or(&[][..], SyntaxNode::items);
        for (fault, node) in scenario.faults.iter().zip(nodes) {
            if let Some(rule) = rules.iter().find(|rule| rule.id == fault.id) {
                self.check_rule_for_hosts(fault, rule, node);
            }
        }
    }

    fn check_rule_for_hosts(&mut self, fault: &Fault, rule: &FaultRule, node: &SyntaxNode) {
        let help =
            r#"use a time, or `After(event: Step("stall"))` for a crash among the file calls"#;
        match &rule.when {
            FaultCondition::EachEffect { .. } | FaultCondition::Inside(..) => {
                self.refuse(self.field_span(node, "when"), "a real server has no handlers", help);
            }
            FaultCondition::Before(EventFilter { watch: TriggerEvent::Deliver, .. }, _)
            | FaultCondition::After(EventFilter { watch: TriggerEvent::Deliver, .. }, _) => {
                let message =
                    "a server's kernel receives its segments, so no delivery triggers a fault";
                self.refuse(
                    self.field_span(node, "when"),
                    message,
                    "use `Send` instead of `Deliver`",
                );
            }
            _ => {}
        }
        match fault.r#do {
            FaultSpec::Crash { cut: CrashPoint::Effects(_), .. } => {
                self.refuse(
                    self.field_span(node, "do"),
                    "a real server has no handlers to cut",
                    "remove `cut`",
                );
            }
            FaultSpec::Duplicate { .. } => {
                self.refuse(
                    self.field_span(node, "do"),
                    "TCP discards the copies of a segment",
                    "remove this rule",
                );
            }
            _ => {}
        }
    }

    fn refuse(&mut self, span: Span, message: &str, help: &str) {
        self.errors
            .push(Diagnostic::error(Code::BadSetting, span, message).label("here").help(help));
    }

    /// Resolves each `Last("event")` of the fault rules. `nodes` are their syntax nodes.
    pub(super) fn last_at_steps(
        &mut self,
        faults: &[Fault],
        nodes: &[SyntaxNode],
    ) -> Vec<LastAtStep> {
        let text = self.text;
        let mut found = Vec::new();
        for (fault, node) in faults.iter().zip(nodes) {
            let Some(action) = node.field(text, "do") else { continue };
            let sides = match action.field(text, "groups") {
                Some(groups) => groups.items().iter().collect(),
                None => ["from", "to"]
                    .iter()
                    .filter_map(|end| action.field(text, end))
                    .collect::<Vec<_>>(),
            };
            let places = (0..=u8::MAX)
                .map(Some)
                .zip(sides)
                .chain(action.field(text, "node").map(|it| (None, it)));
            for (side, place) in places.filter(|(_, place)| place.name(text) == Some("Last")) {
                let step = self.last_step(place);
                found.extend(step.map(|step| LastAtStep { rule: fault.id.clone(), step, side }));
            }
        }
        found
    }

    fn last_step(&mut self, place: &SyntaxNode) -> Option<u16> {
        if !self.catalog.has_hosts() {
            let message = "`Last` selects a server by its log, so only `Servers` has it";
            let help = "name the node, or use a trigger on a step with `node: Actor`";
            self.refuse(place.span, message, help);
            return None;
        }
        let name = place.children().first()?.string(self.text)?;
        self.step(name, place)
    }
}

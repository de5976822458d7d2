//! Accounts for the faults that a run did not inject or did not test.
//!
//! ```text
//!   the rule never fired ──────────────────────────────────────▶ error[SB0501]
//!   the rule fired at only some of its occurrences or nodes ─┐
//!   the rule fired, and changed nothing ─────────────────────┤
//!   the rule fired, and all clients waited from then on ─────┴─▶ warning[SB0501] at the fault
//! ```
//!
//! The warnings qualify a pass, so a run with a violation gets none. Random rules are exempt,
//! because many of their seeds miss by design; `sweep` reports how many do. A fault after the
//! workload's `until` is deliberate: it tests recovery.

use crate::{
    base::table::Table,
    engine::{
        events::operations::OpOutcome,
        faults::{FaultCondition, FaultRule, WrittenRule},
    },
    scenario::{plan::Plan, prelude::*, run::RuleReport},
};

/// Clients count as stalled if they wait for at least this fraction (1/n) of the workload. Shorter
/// waits are normal for the last operations.
const STALL_DIVISOR: u64 = 10;

/// Returns an error message for each scheduled or triggered fault rule that never fired.
pub(crate) fn never_fired(plan: &Plan, rules: &[RuleReport]) -> Vec<String> {
    let RunSetup { rules: written, heal_at, .. } = plan.setup.as_ref();
    let why = |rule: &FaultRule| match (&rule.when, heal_at) {
        (FaultCondition::At(at), Some(tail)) if tail < at => format!(
            "it is scheduled for {at}, but no faults are injected in the quiet tail, which \
             begins at {tail}: schedule it earlier, or shorten `run.quiet_tail`"
        ),
        _ if plan.setup.last_at_steps.iter().any(|last| last.rule == rule.id) => {
            "its trigger did not occur after a server had logged the event of `Last`: see the line \
             `seen`, and compare `events` with the output that `--trace` shows"
                .to_owned()
        }
        (_, Some(tail)) => {
            format!("its trigger did not occur before the quiet tail, which begins at {tail}")
        }
        (_, None) => "its trigger did not occur".to_owned(),
    };
    let rules = RuleReport::merge_parts(rules).into_iter().zip(WrittenRule::all(written));
    let unfired = rules.filter(|(rule, _)| !rule.random && rule.counts.fired == 0);
    unfired
        .map(|(rule, written)| {
            format!("the rule `{}` never fired: {}", rule.id, why(written.first()))
        })
        .collect()
}

/// Returns warnings about the scheduled and triggered faults that a passing run did not test.
pub(super) fn untested(
    plan: &Plan,
    rules: &[RuleReport],
    history: &[HistoryEntry],
    results: &[CheckResult],
) -> Vec<Diagnostic> {
    if results.iter().any(|result| matches!(result.verdict, Verdict::Violated(_))) {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    let mut last_during_workload = None;
    let parts = rules;
    let rules = RuleReport::merge_parts(parts);
    for (rule, written) in rules.iter().zip(WrittenRule::all(&plan.setup.rules)) {
        let index = written.position;
        let Ok(node) = plan.tree.find(&plan.text, &format!("faults[{index}].do")) else { continue };
        if rule.random || rule.counts.fired == 0 {
            continue;
        }
        warnings.extend(unfired_parts(plan, &written, &parts[written.indexes.clone()]));
        if rule.counts.effects == 0 {
            if plan.warnings.iter().all(|earlier| earlier.span != node.span) {
                warnings.push(no_effect(&rule.id, node.span));
            }
            continue;
        }
        // The time of a triggered fault is not kept, so a scheduled one takes precedence.
        let at = if let FaultCondition::At(at) = written.first().when { Some(at) } else { None };
        if at.is_none_or(|at| at < plan.setup.until) {
            last_during_workload = last_during_workload.max(Some((at, index, node.span)));
        }
    }
    if let Some((at, index, span)) = last_during_workload
        && let Some(since) = stalled_since(plan, history)
    {
        warnings.push(no_request(plan, &rules[index].id, at, since, span));
    }
    warnings
}

/// Returns a warning if a rule fired at some of its occurrences or nodes, but not at all of them.
fn unfired_parts(
    plan: &Plan,
    rule: &WrittenRule<'_>,
    reports: &[RuleReport],
) -> Option<Diagnostic> {
    use FaultCondition::{After, Before, Inside};
    let unfired = reports.iter().position(|report| report.counts.fired == 0)?;
    let (Before(filter, nth) | After(filter, nth) | Inside(filter, nth, _)) =
        &rule.parts[unfired].when
    else {
        return None;
    };
    let mut event = format!("occurrence {nth} of its event");
    for (word, nodes) in [("at", &filter.nodes), ("with", &filter.peers)] {
        if let [node] = nodes[..] {
            event = format!("{event} {word} {}", plan.catalog.node(node));
        }
    }
    let message =
        format!("the fault `{}` was injected only in part: there was no {event}", rule.first().id);
    let when = plan.tree.find(&plan.text, &format!("faults[{}].when", rule.position)).ok()?;
    let help = "select fewer occurrences or nodes, or give the workload more requests";
    Some(Diagnostic::warning(Code::NeverFired, when.span, message).label("partly fired").help(help))
}

/// Returns the start of the last operation if, from then until the workload's end, every client
/// waited for a response that never came.
fn stalled_since(plan: &Plan, history: &[HistoryEntry]) -> Option<Time> {
    let until = plan.setup.until;
    let duration = plan.setup.workload.until()?;
    let since = history.iter().map(|entry| entry.invoked_at).max()?;
    let mut last_operations = Table::new();
    for entry in history {
        last_operations.insert(entry.client, entry.ending);
    }
    let is_waiting = |ending: &Option<(Time, OpOutcome)>| {
        ending.is_none_or(|(at, outcome)| until <= at && outcome == OpOutcome::Unknown)
    };
    let stall_ns = until.as_nanos().saturating_sub(since.as_nanos());
    let is_long = duration.as_nanos() / STALL_DIVISOR <= stall_ns;
    (is_long && last_operations.values().all(is_waiting)).then_some(since)
}

fn no_effect(id: &str, span: Span) -> Diagnostic {
    let message = format!("the fault `{id}` was injected, but had no effect in this run");
    Diagnostic::warning(Code::NeverFired, span, message)
        .label("no effect")
        .help("choose a node, link or time at which the protocol is active")
}

fn no_request(plan: &Plan, id: &str, at: Option<Time>, since: Time, span: Span) -> Diagnostic {
    let until = plan.setup.until;
    let patience = plan.setup.patience;
    let problem = match at {
        Some(at) if since <= at => "no request follows",
        _ => "requests stop after",
    };
    let message = format!(
        "{problem} the fault `{id}`: the last operation starts at {}, and all clients then wait \
         until the workload ends at {until}",
        since.as_seconds_text(3)
    );
    let help = format!(
        "a client waits for up to {patience} before its next operation: set a shorter `patience`, \
         or a later `workload.until`"
    );
    Diagnostic::warning(Code::NeverFired, span, message).label("not tested by clients").help(help)
}

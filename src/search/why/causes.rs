//! Finds the faults and network conditions that a failure needs.
//!
//! ```text
//!   each fault rule, script line and kind of noise ──removed──▶ holds?
//!      ├─ it has a duration ──bisect──▶ the last value that holds, the first that fails
//!      └─ it is loss, duplication or jitter ──▶ single messages, delivered normally
//! ```
//!
//! A threshold is reported as two experiments, and claims nothing about other durations.
//!
//! Limits: a rule that fires several times is changed as a whole. Single messages are tried only if
//! the scenario scripts none.

use super::{
    Change,
    CounterfactualKind::{Shorter, Without},
    CounterfactualOutcome, Experiment, Experimenter, FailingRun, Override,
    descriptions::{
        describe_decision, describe_delivery, describe_fault, describe_fault_of, describe_message,
    },
    fault_path,
};
use crate::{
    base::{
        order::Order as _, quantity::Probability, sampler::Distribution,
        text::plural::join_with_and,
    },
    engine::{
        faults::{CrashMode, script::DeliveryOutcome},
        network::latency::LatencyModel,
        sim::clock::ClockSkew,
    },
    scenario::{chaos, model::Scenario, script::ScriptSection, write::line},
    search::{branch::message_line, freeze::round_up, prelude::*, scale::midpoint},
};
use std::cmp::Reverse;

/// The shortest duration that a threshold search tries.
const DURATION_MIN: Duration = Duration::from_micros(100);
/// The maximum number of messages tested individually per network condition, such as loss.
const MESSAGES_MAX: usize = 16;

/// An experiment that removes a fault or network condition, with a follow-up to narrow down the
/// cause if the failure disappears.
struct Removal {
    change: Change,
    detail: Option<Refinement>,
}

enum Refinement {
    /// Bisect the duration setting at `path`, up to `current`. `subject` prefixes its description.
    Threshold { path: String, subject: String, current: Duration },
    /// The messages that were lost or duplicated.
    Irregular,
    /// The slowest messages.
    Slow,
}

fn removal(what: &str, path: &str, value: &str, detail: Option<Refinement>) -> Removal {
    Removal { change: Change::new(Without, format!("without {what}"), path, value), detail }
}

/// Reruns the failing seed without each fault or network condition. Returns these experiments, each
/// followed by those that narrow down its cause.
pub(super) fn find_causes(experimenter: &mut Experimenter<'_>) -> Vec<Experiment> {
    let failing = experimenter.failing;
    let scenario = &failing.plan.scenario;
    let mut removals = fault_removals(&failing, scenario);
    removals.extend(chaos_removals(&failing));
    let rules: Vec<Change> =
        removals.iter().map(|it| it.change.clone()).filter(removes_rule).collect();
    removals.extend(noise_removals(&failing, scenario));
    removals.extend(script_removals(&failing.plan.protocol, scenario));
    if failing.has_hosts() {
        // Any other latency or length gives real servers another run, which may pass by chance.
        removals.retain(|it| !is_about_timing(&it.change));
        removals.iter_mut().for_each(|it| it.detail = None);
    }
    let mut results = experimenter.try_all(removals.iter().map(|one| one.change.clone()).collect());
    let needs_one = results.iter().any(|it| changes_fault(&it.change) && experimenter.helps(it));
    if rules.len() > 1 && !needs_one {
        results.splice(0..0, remove_together(experimenter, rules));
    }
    let mut experiments: Vec<Experiment> = Vec::new();
    for result in results {
        let tried = removals.iter().find(|one| one.change.sets == result.change.sets);
        let detail = tried.and_then(|one| one.detail.as_ref());
        let details = match detail.filter(|_| experimenter.helps(&result)) {
            Some(Refinement::Threshold { path, subject, current }) => {
                threshold(experimenter, path, subject, *current).map_or_else(Vec::new, Vec::from)
            }
            Some(detail) if scenario.script.messages.is_empty() => {
                let mut changes = message_changes(&failing, detail);
                changes.retain(|new| experiments.iter().all(|old| old.change.sets != new.sets));
                experimenter.try_all(changes)
            }
            _ => Vec::new(),
        };
        experiments.push(result);
        experiments.extend(details);
    }
    experiments
}

fn is_about_timing(change: &Change) -> bool {
    let (path, _) = &change.sets[0];
    path.starts_with("script") || path.ends_with(".latency")
}

fn removes_rule(change: &Change) -> bool {
    let (_, value) = &change.sets[0];
    matches!(value.as_str(), "None" | "false")
}

fn changes_fault(change: &Change) -> bool {
    let (path, _) = &change.sets[0];
    path.starts_with("faults") || path.starts_with(chaos::SECTION)
}

/// Finds a minimal set of fault rules that must all be removed to avoid a failure that each can
/// cause alone. If the run fails even without any of them, returns that experiment.
fn remove_together(
    experimenter: &mut Experimenter<'_>,
    mut removals: Vec<Change>,
) -> Option<Experiment> {
    let mut try_together = |removals: &[Change]| {
        let names: Vec<&str> =
            removals.iter().map(|it| it.description.trim_start_matches("without ")).collect();
        let description = format!("without {}", names.join(" and "));
        // Removing the last rule first keeps the indexes of the others valid.
        let sets = removals.iter().rev().flat_map(|it| it.sets.clone()).collect();
        let change = Change::of(Without, description, sets);
        let experiment = experimenter.try_all(vec![change]).pop()?;
        Some((experimenter.helps(&experiment), experiment))
    };
    let (helps, mut smallest) = try_together(&removals)?;
    for index in (0..removals.len()).rev().filter(|_| helps) {
        let mut fewer = removals.clone();
        fewer.remove(index);
        if let Some((true, experiment)) = try_together(&fewer) {
            (removals, smallest) = (fewer, experiment);
        }
    }
    Some(smallest)
}

/// Returns the indexes of fault rules without all of which the same failure still occurs.
pub(super) fn unneeded_rules(
    experimenter: &mut Experimenter<'_>,
    causes: &[Experiment],
) -> Vec<usize> {
    let failing = experimenter.failing;
    let mut sets = Vec::new();
    let mut rules = Vec::new();
    let is_same = |it: &Experiment| it.outcome == CounterfactualOutcome::StillViolated;
    // Removing the last rule first keeps the indexes of the others valid.
    for rule in (0..failing.captured.run.rules.len()).rev() {
        let Some(removal) = rule_removal(failing.plan, rule) else { continue };
        if causes.iter().any(|it| it.change.sets == std::slice::from_ref(&removal) && is_same(it)) {
            rules.push(rule);
            if !sets.contains(&removal) {
                sets.push(removal);
            }
        }
    }
    // Each of two faults may be able to stand in for the other.
    let change = Change::of(Without, String::new(), sets);
    let is_confirmed =
        change.sets.len() <= 1 || experimenter.try_all(vec![change]).iter().any(is_same);
    if is_confirmed { rules } else { Vec::new() }
}

/// Returns the positions of the written fault rules without which the run keeps the property.
pub(super) fn needed_faults(experimenter: &Experimenter<'_>, causes: &[Experiment]) -> Vec<usize> {
    let plan = experimenter.failing.plan;
    let is_needed = |rule: &WrittenRule<'_>| {
        let removal = Vec::from_iter(rule_removal(plan, rule.indexes.start));
        causes.iter().any(|cause| cause.change.sets == removal && experimenter.helps(cause))
    };
    let needed = WrittenRule::all(plan.setup.written_rules()).filter(is_needed);
    needed.map(|rule| rule.position).collect()
}

/// Returns the override that removes a written fault rule, or all of a chaos rule's kind.
fn rule_removal(plan: &Plan, rule: usize) -> Option<Override> {
    let mut written = WrittenRule::all(plan.setup.written_rules());
    if let Some(written) = written.find(|written| written.indexes.contains(&rule)) {
        return Some((fault_path(written.position, &written.first().id), "None".to_owned()));
    }
    let drawn = plan.setup.chaos.as_ref()?.kind_of(rule)?;
    let (_, setting, _) = chaos::KINDS.iter().find(|(kind, ..)| *kind == drawn)?;
    Some((format!("{}.{setting}", chaos::SECTION), "false".to_owned()))
}

fn fault_removals(failing: &FailingRun<'_>, scenario: &Scenario) -> Vec<Removal> {
    let mut removals = Vec::new();
    let Plan { setup, catalog, .. } = failing.plan;
    let counts: Vec<_> = failing.captured.run.rules.iter().map(|rule| rule.counts).collect();
    for (fault, rule) in scenario.faults.iter().zip(WrittenRule::all(&setup.rules)) {
        if rule.total(&counts).fired == 0 {
            continue;
        }
        let path = fault_path(rule.position, &fault.id);
        let targets: Vec<&str> = rule.targets().into_iter().map(|it| catalog.node(it)).collect();
        let description = match targets[..] {
            [] => describe_fault(fault),
            _ => describe_fault_of(fault, Some(&join_with_and(&targets))),
        };
        let detail = fault_duration(fault, &description, &path, scenario.run.r#for);
        removals.push(removal(&description, &path, "None", detail));
        if let FaultSpec::Crash { disk: CrashMode::Wipe, .. } = fault.r#do {
            let owner = fault.target_name().map_or("the".to_owned(), |node| format!("{node}'s"));
            let description = format!("with {owner} disk kept (fault `{}`)", fault.id);
            let change = Change::new(Without, description, &format!("{path}.do.disk"), "Keep");
            removals.push(Removal { change, detail: None });
        }
    }
    removals
}

/// Returns experiments that each switch off one kind of fault that chaos injected in the run.
fn chaos_removals(failing: &FailingRun<'_>) -> Vec<Removal> {
    let Some(drawn) = &failing.plan.setup.chaos else { return Vec::new() };
    let rules = failing.captured.run.rules.iter().enumerate();
    let fired = rules.filter(|(_, rule)| rule.counts.fired > 0);
    let fired: Vec<_> = fired.filter_map(|(index, _)| drawn.kind_of(index)).collect();
    let kinds = chaos::KINDS.iter().filter(|(kind, ..)| fired.contains(kind));
    let switch_off = |(_, setting, description): &(_, &str, &str)| {
        let path = format!("{}.{setting}", chaos::SECTION);
        removal(&format!("the {description} injected by chaos"), &path, "false", None)
    };
    kinds.map(switch_off).collect()
}

fn fault_duration(
    fault: &Fault,
    description: &str,
    path: &str,
    run_for: Duration,
) -> Option<Refinement> {
    let current = match *fault.r#do.clone().parts().duration? {
        DurationSpec::Between(_, max) => max,
        DurationSpec::Forever => run_for,
    };
    let field = match fault.r#do {
        FaultSpec::Crash { .. } | FaultSpec::FailForce { .. } => "down",
        FaultSpec::Delay { .. } => "by",
        FaultSpec::Pause { .. }
        | FaultSpec::Slow { .. }
        | FaultSpec::StallDisk { .. }
        | FaultSpec::BadDisk { .. }
        | FaultSpec::Cut { .. }
        | FaultSpec::SlowLink { .. }
        | FaultSpec::JumpClock { .. }
        | FaultSpec::Lose
        | FaultSpec::Duplicate { .. }
        | FaultSpec::CutOneWay { .. } => "for",
    };
    let subject = format!("{description} lasting");
    Some(Refinement::Threshold { path: format!("{path}.do.{field}"), subject, current })
}

/// Returns experiments that each disable one background condition of the network or the clocks,
/// such as random message loss.
fn noise_removals(failing: &FailingRun<'_>, scenario: &Scenario) -> Vec<Removal> {
    let network = &scenario.network;
    let setup = &failing.plan.setup;
    let client_loss = network.client.as_ref().map_or(Probability::NEVER, |client| client.loss);
    let probabilities = [
        ("message loss", "network.loss", network.loss),
        ("message loss to and from clients", "network.client.loss", client_loss),
        ("message duplication", "network.duplication", network.duplication),
        ("message corruption", "network.corruption", network.corruption),
        ("message replay", "network.replay", network.replay),
    ];
    let enabled = probabilities.into_iter().filter(|(.., chance)| *chance != Probability::NEVER);
    let mut removals: Vec<Removal> = enabled
        .map(|(what, path, _)| removal(what, path, "0%", Some(Refinement::Irregular)))
        .collect();
    let has_late_messages = setup.weather != LatencyModel::Measured;
    if has_late_messages || !matches!(network.latency, Distribution::Fixed(_)) {
        let fixed = format!("Fixed(\"{}\")", usual_latency(failing));
        let mut jitter =
            removal("latency jitter", "network.latency", &fixed, Some(Refinement::Slow));
        if has_late_messages {
            jitter.change.sets.push(("weather".into(), "Measured".into()));
        }
        removals.push(jitter);
    }
    removals.extend(override_removals(scenario));
    if setup.clocks != ClockSkew::default() || !setup.client_offset_max.is_zero() {
        removals.push(removal("clock skew", "clocks", "()", None));
    }
    removals
}

/// Returns the removals of the loss and jitter that single links and message types add.
fn override_removals(Scenario { network, .. }: &Scenario) -> Vec<Removal> {
    let without_jitter = |scope: &str, path: &str, latency: &Distribution| {
        let is_random = !matches!(latency, Distribution::Fixed(_));
        let sampler = latency.compile().ok().filter(|_| is_random)?;
        let median = format!("Fixed(\"{}\")", round_up(sampler.sample(u64::MAX / 2)));
        Some(removal(&format!("latency jitter {scope}"), &format!("{path}.latency"), &median, None))
    };
    let mut removals = Vec::new();
    for (index, link) in network.links.iter().enumerate() {
        let path = format!("network.links[{index}]");
        let scope = format!("from {} to {}", link.from.describe(), link.to.describe());
        if link.loss.is_some_and(|loss| loss != Probability::NEVER) {
            let what = format!("message loss {scope}");
            let path = format!("{path}.loss");
            removals.push(removal(&what, &path, "0%", Some(Refinement::Irregular)));
        }
        removals.extend(link.latency.as_ref().and_then(|one| without_jitter(&scope, &path, one)));
    }
    for (index, label) in network.labels.iter().enumerate() {
        let scope = format!("of {}", label.label);
        let path = format!("network.labels[{index}]");
        removals.extend(without_jitter(&scope, &path, &label.latency));
    }
    removals
}

fn script_removals(protocol: &str, Scenario { script, .. }: &Scenario) -> Vec<Removal> {
    let mut removals = Vec::new();
    for section in ScriptSection::ALL {
        for index in 0..script.count(section) {
            let path = format!("script.{}[{index}]", format!("{section:?}").to_lowercase());
            let message = script.messages.get(index).filter(|_| section == ScriptSection::Messages);
            let detail = message.and_then(|message| {
                let DeliverySpec::Takes(current) = message.fate else { return None };
                let subject = format!("{} taking", describe_message(protocol, message));
                Some(Refinement::Threshold { path: format!("{path}.fate[0]"), subject, current })
            });
            removals.push(removal(
                &describe_decision(protocol, script, section, index),
                &path,
                "None",
                detail,
            ));
        }
    }
    removals
}

/// Returns the median latency, rounded.
fn usual_latency(failing: &FailingRun<'_>) -> Duration {
    round_up(failing.plan.setup.link.latency.sample(u64::MAX / 2))
}

/// Returns changes that each deliver one message normally, likeliest cause first: the slowest
/// messages, or the lost or duplicated ones sent last before the violation.
fn message_changes(failing: &FailingRun<'_>, detail: &Refinement) -> Vec<Change> {
    let run = &failing.captured.run;
    let usual = usual_latency(failing);
    let result = run.judgements.iter().find(|one| one.property == failing.target.property);
    let last_cited = result.and_then(|result| match &result.verdict {
        Verdict::Violated(witness) => witness.citations.iter().map(|cited| cited.event).max(),
        _ => None,
    });
    let mut suspects = Vec::new();
    for decision in &run.decisions {
        let RandomDecision::Message(sent, key, delivery) = decision else { continue };
        let (fate, rank) = match (detail, delivery) {
            _ if last_cited.is_some_and(|last| last < *sent) => continue,
            (Refinement::Irregular, DeliveryOutcome::Lost) => {
                (DeliverySpec::Lost, u64::from(sent.0))
            }
            (Refinement::Irregular, DeliveryOutcome::Takes(copies)) if copies.len() > 1 => {
                (DeliverySpec::Copies(copies.clone()), u64::from(sent.0))
            }
            (Refinement::Slow, DeliveryOutcome::Takes(one)) if one.len() == 1 && usual < one[0] => {
                (DeliverySpec::Takes(one[0]), one[0].as_nanos())
            }
            _ => continue,
        };
        suspects.push((Reverse(rank), *key, fate));
    }
    suspects.order_by_key(|(rank, ..)| *rank);
    let deliver = |(_, key, fate)| {
        let message = message_line(&run.catalog, key, fate);
        let description = format!("without {}", describe_delivery(&run.protocol, &message));
        let normal = line(&MessageLine { fate: DeliverySpec::Takes(usual), ..message });
        let series = Some("script.messages".to_owned());
        Change {
            series,
            ..Change::new(Without, description, "script.messages", &format!("[{normal}]"))
        }
    };
    suspects.into_iter().take(MESSAGES_MAX).map(deliver).collect()
}

/// Bisects a duration. Returns a run without the failure and a slightly longer one with it, or `None`
/// if the duration does not decide the result.
fn threshold(
    experimenter: &mut Experimenter<'_>,
    path: &str,
    subject: &str,
    current: Duration,
) -> Option<[Experiment; 2]> {
    let mut try_duration = |nanos: u64| {
        let value = Duration::from_nanos(nanos).to_string();
        let change = Change::new(Shorter, format!("with {subject} {value}"), path, &value);
        let experiment = experimenter.try_all(vec![change]).pop()?;
        Some((experimenter.helps(&experiment), experiment))
    };
    let mut low = DURATION_MIN.as_nanos();
    let mut high = current.as_nanos();
    if high <= low {
        return None;
    }
    let (true, mut passing) = try_duration(low)? else { return None };
    let (false, mut failing) = try_duration(high)? else { return None };
    while let Some(middle) = midpoint(low, high) {
        match try_duration(middle) {
            Some((true, experiment)) => (low, passing) = (middle, experiment),
            Some((false, experiment)) => (high, failing) = (middle, experiment),
            None => break,
        }
    }
    Some([passing, failing])
}

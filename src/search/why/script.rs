//! Counterfactuals of a shrunk script, for programs. Their thresholds are those of the script, and
//! may differ from those of the run that it was shrunk from.
//!
//! ```text
//!   shrunk ──┬─ without one fault, loss, delay or choice ──▶ holds │ still violated │ other failure
//!            └─ a shorter delay or downtime ───────────────▶ the threshold below which it holds
//!   full   ──┬─ with an ablated step restored ─────────────▶ …
//!            └─ with another protocol setting ─────────────▶ …
//! ```
//!
//! Removals apply to the shrunk script, since only necessary parts can be causes. Protocol changes
//! apply to the full run, because a changed protocol sends different messages that must face all
//! the original partitions and crashes. Shrinking may reduce a partition to one lost message, and a
//! fix for only that would be spurious.
//!
//! Decisions are keyed by name, so everything else stays the same and each counterfactual has an
//! exact answer. Correlating faults with failures instead would blame the most frequent faults.
//!
//! A stop request returns the results so far. It is checked before a draft is cloned or serialized,
//! because an unshrunk script has a line for every message.
//!
//! Limits: one change at a time, so two causes that are each sufficient are both missed. Thresholds
//! are found by bisection, which assumes that longer is always worse.

use crate::{
    engine::{api::protocol::Alternative, faults::CrashMode, sim::cancel::has_stopped},
    scenario::{
        candidate::Candidate,
        script::{ChoiceLine, ClockLine, ScriptSection, ScriptedDuration},
    },
    search::{
        prelude::*,
        shrink::{CapturedRun, ShrinkContext, ShrinkResult, event_limit, run_for_fingerprints},
    },
};

/// The maximum number of bisection steps.
const BISECTION_STEPS_MAX: u32 = 14;
/// Bisection tries only multiples of this, so a threshold is a round duration.
const RESOLUTION_NANOS: u64 = 10_000;

/// One change to a failing run, and its outcome. `kind` determines whether the shrunk or the full
/// script was changed.
#[derive(Clone, Debug)]
pub struct Counterfactual {
    /// A description of the change, such as `without the crash of c (window)`.
    pub what: String,
    /// The kind of change.
    pub kind: CounterfactualKind,
    /// The effect on the failure.
    pub outcome: CounterfactualOutcome,
    /// The recorded run, if the change removes all failures.
    pub seen: Option<CapturedRun>,
    /// The changed scenario.
    pub draft: Draft,
}

/// The kind of change that a counterfactual makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CounterfactualKind {
    /// A fault, loss, delay or choice is removed.
    Without,
    /// A fault or delay is shortened.
    Shorter,
    /// An ablated step is restored.
    Restored,
    /// A protocol setting is changed.
    Setting,
}

/// The effect of a change on the failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CounterfactualOutcome {
    /// The failure is gone, and there is no other.
    Holds,
    /// The run fails with the same fingerprint.
    StillViolated,
    /// The run fails only with other fingerprints.
    Otherwise(Vec<Fingerprint>),
}

/// Evaluates each single change to a failing run.
pub fn counterfactuals(
    context: ShrinkContext<'_>,
    shrunk: &ShrinkResult,
    target: &Fingerprint,
    alternatives: &[Alternative],
) -> Vec<Counterfactual> {
    let on_shrunk = CounterfactualRunner { context, draft: &shrunk.draft, target };
    let mut results = on_shrunk.try_removals();
    results.extend(on_shrunk.try_shorter_durations());
    let on_full = CounterfactualRunner { context, draft: &shrunk.frozen, target };
    results.extend(on_full.try_restored_steps());
    if !alternatives.is_empty() {
        results.extend(on_full.try_alternatives(alternatives).unwrap_or_default());
    }
    results
}

struct CounterfactualRunner<'a> {
    context: ShrinkContext<'a>,
    draft: &'a Draft,
    target: &'a Fingerprint,
}

impl CounterfactualRunner<'_> {
    /// Returns a changed copy of the draft, or `None` if a stop was requested.
    fn changed_draft(&self, change: impl FnOnce(&mut Draft)) -> Option<Draft> {
        if has_stopped() {
            return None;
        }
        let mut draft = self.draft.clone();
        change(&mut draft);
        Some(draft)
    }

    fn plan(&self, draft: &Draft) -> Option<Plan> {
        if has_stopped() {
            return None;
        }
        Candidate::new(draft).plan(self.context.registry, "changed")
    }

    fn evaluate(
        &self,
        kind: CounterfactualKind,
        description: String,
        draft: Draft,
    ) -> Option<Counterfactual> {
        self.evaluate_within(&self.plan(&draft)?, u64::MAX, kind, description, draft)
    }

    /// Runs a changed plan, and records it if it passes. Returns `None` if it reaches `events_max`.
    fn evaluate_within(
        &self,
        plan: &Plan,
        events_max: u64,
        kind: CounterfactualKind,
        description: String,
        draft: Draft,
    ) -> Option<Counterfactual> {
        let (found, events) = run_for_fingerprints(plan, self.context.catch, events_max);
        if events >= events_max {
            return None;
        }
        let outcome = if found.contains(self.target) {
            CounterfactualOutcome::StillViolated
        } else if found.is_empty() {
            CounterfactualOutcome::Holds
        } else {
            CounterfactualOutcome::Otherwise(found)
        };
        let captured = (outcome == CounterfactualOutcome::Holds)
            .then(|| CapturedRun::of(plan, Seed(1), self.context.catch));
        // Discard the result of an interrupted run.
        Some(Counterfactual { what: description, kind, outcome, seen: captured, draft })
            .filter(|_| !has_stopped())
    }

    /// Whether the failure persists after `change`, or `None` if a stop was requested. It does not
    /// record, since bisection needs many runs.
    fn still_violated(&self, change: impl FnOnce(&mut Draft)) -> Option<bool> {
        let draft = self.changed_draft(change)?;
        let fails = self.plan(&draft).is_some_and(|plan| {
            let (found, _) = run_for_fingerprints(&plan, self.context.catch, u64::MAX);
            found.contains(self.target)
        });
        Some(fails).filter(|_| !has_stopped())
    }

    /// Tries removing each fault and each scripted decision.
    fn try_removals(&self) -> Vec<Counterfactual> {
        let Draft { faults, script, protocol, .. } = self.draft;
        let mut results = Vec::new();
        for (index, fault) in faults.iter().enumerate() {
            results.extend(
                self.try_removal(
                    || describe_fault(fault),
                    |draft| drop(draft.faults.remove(index)),
                ),
            );
        }
        results.extend((0..faults.len()).filter_map(|index| self.try_without_wipe(index)));
        for part in ScriptSection::ALL {
            for index in 0..script.count(part) {
                results.extend(self.try_removal(
                    || describe_decision(protocol, script, part, index),
                    |draft| {
                        draft.script.part(part).remove(index..index + 1);
                    },
                ));
            }
        }
        results
    }

    /// Reruns with a crash that originally wiped the node's disk, but leaves the disk intact.
    fn try_without_wipe(&self, index: usize) -> Option<Counterfactual> {
        let fault = &self.draft.faults[index];
        let FaultSpec::Crash { disk: CrashMode::Wipe, .. } = fault.r#do else { return None };
        let draft = self.changed_draft(|draft| {
            if let FaultSpec::Crash { disk, .. } = &mut draft.faults[index].r#do {
                *disk = CrashMode::Keep;
            }
        })?;
        let owner =
            fault.target_name().map_or_else(|| "its".to_owned(), |node| format!("{node}'s"));
        self.evaluate(
            CounterfactualKind::Without,
            format!("with {owner} disk kept (fault `{}`)", fault.id),
            draft,
        )
    }

    fn try_removal(
        &self,
        description: impl FnOnce() -> String,
        remove: impl FnOnce(&mut Draft),
    ) -> Option<Counterfactual> {
        let draft = self.changed_draft(remove)?;
        self.evaluate(CounterfactualKind::Without, format!("without {}", description()), draft)
    }

    /// Finds the duration threshold of each fault and message delay.
    fn try_shorter_durations(&self) -> Vec<Counterfactual> {
        let Draft { faults, script, .. } = self.draft;
        let mut results = Vec::new();
        results.extend((0..faults.len()).filter_map(|index| self.try_shorter_fault(index)));
        results
            .extend((0..script.messages.len()).filter_map(|index| self.try_shorter_delay(index)));
        results
    }

    fn try_shorter_fault(&self, index: usize) -> Option<Counterfactual> {
        let mut fault = self.draft.faults[index].clone();
        let Some(&mut DurationSpec::Between(current, _)) = fault.r#do.parts().duration else {
            return None;
        };
        let set = |draft: &mut Draft, shorter| {
            if let Some(duration) = draft.faults[index].r#do.parts().duration {
                *duration = DurationSpec::Between(shorter, shorter);
            }
        };
        self.threshold(Duration::ZERO, current, set, |duration| describe_shorter(&fault, duration))
    }

    fn try_shorter_delay(&self, index: usize) -> Option<Counterfactual> {
        let line = &self.draft.script.messages[index];
        let DeliverySpec::Takes(current) = line.fate else { return None };
        let message = describe_message(&self.draft.protocol, line);
        self.threshold(
            self.draft.latency,
            current,
            |draft, shorter| draft.script.messages[index].fate = DeliverySpec::Takes(shorter),
            |duration| format!("with {message} delayed by less than {duration}"),
        )
    }

    /// Bisects for the longest duration at which the failure disappears. Returns `None` if it
    /// persists even at `minimum`.
    fn threshold(
        &self,
        minimum: Duration,
        current: Duration,
        set: impl Fn(&mut Draft, Duration),
        description: impl Fn(Duration) -> String,
    ) -> Option<Counterfactual> {
        let fails_with = |duration| self.still_violated(|draft| set(draft, duration));
        if minimum >= current || fails_with(minimum)? {
            return None;
        }
        let mut holds = minimum;
        let mut fails = current;
        for _ in 0..BISECTION_STEPS_MAX {
            let middle = holds + Duration::from_nanos((fails - holds).as_nanos() / 2);
            let middle =
                Duration::from_nanos(middle.as_nanos() / RESOLUTION_NANOS * RESOLUTION_NANOS);
            if middle <= holds || middle >= fails {
                break;
            }
            if fails_with(middle)? {
                fails = middle;
            } else {
                holds = middle;
            }
        }
        self.evaluate(
            CounterfactualKind::Shorter,
            description(fails),
            self.changed_draft(|draft| set(draft, holds))?,
        )
    }

    /// Tries restoring each ablated step.
    fn try_restored_steps(&self) -> Vec<Counterfactual> {
        let restore = |index: usize| {
            let draft = self.changed_draft(|draft| drop(draft.ablate.remove(index)))?;
            let step = &self.draft.ablate[index];
            self.evaluate(CounterfactualKind::Restored, format!("with the step {step}"), draft)
        };
        (0..self.draft.ablate.len()).filter_map(restore).collect()
    }

    /// Tries each alternative protocol setting that is valid here and not already in effect.
    fn try_alternatives(&self, alternatives: &[Alternative]) -> Option<Vec<Counterfactual>> {
        let plan = self.plan(self.draft)?;
        let current_settings = plan.configured.settings(); // Includes the defaults, unlike the text.
        // Bound the events: an alternative may poll every millisecond in a run of days.
        let (_, events) = run_for_fingerprints(&plan, self.context.catch, u64::MAX);
        let events_max = event_limit(events);
        let try_alternative = |&Alternative { settings, called }: &Alternative| {
            let mut edited = EditedText::new(&self.draft.protocol);
            for (field, value) in settings {
                edited.set(field, value, called).ok()?;
            }
            let draft = self.changed_draft(|draft| draft.protocol = edited.text)?;
            let plan =
                self.plan(&draft).filter(|plan| plan.configured.settings() != current_settings)?;
            self.evaluate_within(
                &plan,
                events_max,
                CounterfactualKind::Setting,
                format!("with {called}"),
                draft,
            )
        };
        Some(alternatives.iter().filter_map(try_alternative).collect())
    }
}

pub(super) fn describe_fault(fault: &Fault) -> String {
    describe_fault_of(fault, fault.target_name().as_deref())
}

pub(super) fn describe_fault_of(fault: &Fault, nodes: Option<&str>) -> String {
    let of = nodes.map_or_else(String::new, |nodes| format!(" of {nodes}"));
    format!("{} (fault `{}`)", fault.r#do.describe(&of), fault.id)
}

fn describe_shorter(fault: &Fault, duration: Duration) -> String {
    if let (FaultSpec::Crash { .. }, Some(node)) = (&fault.r#do, fault.target_name()) {
        return format!("with {node} down for less than {duration}");
    }
    format!("with {} shorter than {duration}", describe_fault(fault))
}

/// Names the transaction that a topic stands for. Only two-phase commit keys its messages by
/// transaction; the topics of other protocols are packed keys that mean nothing to a reader.
fn describe_topic(protocol: &str, topic: u64) -> String {
    let is_transaction = topic != 0 && protocol.starts_with("TwoPhaseCommit");
    if is_transaction { format!(" about t{topic}") } else { String::new() }
}

/// Describes a message, such as `Prepare about t3 from c to p1`. `protocol` starts with the
/// protocol's name.
pub(super) fn describe_message(protocol: &str, line: &MessageLine) -> String {
    let MessageLine { from, to, label, topic, nth, .. } = line;
    let about = describe_topic(protocol, *topic);
    let again = if *nth == 1 { String::new() } else { format!(" (number {nth})") };
    format!("{label}{about} from {from} to {to}{again}")
}

pub(super) fn describe_delivery(protocol: &str, line: &MessageLine) -> String {
    let description = match &line.fate {
        DeliverySpec::Lost => "the loss of".to_owned(),
        DeliverySpec::Takes(duration) => format!("the {duration} latency of"),
        DeliverySpec::Copies(_) => "the duplicate of".to_owned(),
    };
    format!("{description} {}", describe_message(protocol, line))
}

/// Describes one line of a script.
pub(super) fn describe_decision(
    protocol: &str,
    script: &ScriptText,
    part: ScriptSection,
    index: usize,
) -> String {
    match part {
        ScriptSection::Messages => describe_delivery(protocol, &script.messages[index]),
        ScriptSection::Forces => describe_sync(&script.forces[index]),
        ScriptSection::Syncs => describe_sync(&script.syncs[index]),
        ScriptSection::Timers => describe_timer(&script.timers[index]),
        ScriptSection::Choices => describe_choice(protocol, &script.choices[index]),
        ScriptSection::Clocks => describe_clock(&script.clocks[index]),
    }
}

fn describe_choice(protocol: &str, ChoiceLine { node, label, topic, .. }: &ChoiceLine) -> String {
    format!("the random choice `{label}` of {node}{}", describe_topic(protocol, *topic))
}

/// Describes the sync of a log record or of a file.
fn describe_sync(ScriptedDuration { node, label, takes, .. }: &ScriptedDuration) -> String {
    format!("the {takes} sync of {label} on {node}")
}

fn describe_timer(ScriptedDuration { node, label, takes, .. }: &ScriptedDuration) -> String {
    format!("the {takes} delay of the timer {label} on {node}")
}

fn describe_clock(ClockLine { node, .. }: &ClockLine) -> String {
    format!("the clock skew of {node}")
}

#[cfg(test)]
mod tests {
    use super::describe_topic;

    #[test]
    fn a_topic_is_shown_only_if_it_is_a_transaction() {
        assert_eq!(describe_topic("TwoPhaseCommit(participants: 2)", 3), " about t3");
        assert_eq!(describe_topic("Outbox()", (4 << 32) | 1), "");
    }
}

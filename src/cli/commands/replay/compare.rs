//! Compares a replayed run with its recording or expected hash.
//!
//! ```text
//!   recording: epoch · text · every event · verdicts  ┐
//!   address:   a prefix of the trace hash             ├──▶ identical? · divergence · likely cause
//!   neither:   a second run                           ┘
//! ```
//!
//! A divergence is reported as the first differing event on each side. Its cause is inferred: a
//! different engine version (epoch), an edited scenario or, if neither applies, changed code.

use crate::base::order::Order as _;
use crate::{
    base::model_version::Correction,
    cli::support::{address::ResolvedRun, embedded, program_digests},
    engine::observe::trace::ENGINE_EPOCH,
    protocols::blocks::broker::EXPIRED_SUSPECTS,
    scenario::{custom_history::without_citation_text, load::edit, plan::Runner, run::Run},
    search::{
        divergence::{Divergence, EventEquality, EventSummary, first_difference},
        recording::{RecordedRun, verdicts},
    },
};
use serde_json::{Value, json};

/// The result of comparing a replay with the original run.
pub(super) struct Comparison {
    /// Whether the runs are identical.
    pub(super) same: bool,
    /// A one-line summary.
    pub(super) summary: String,
    /// Likely causes of a difference, and other notes.
    pub(super) reasons: Vec<String>,
    /// The first difference, if there is one and it could be located.
    pub(super) divergence: Option<DivergencePoint>,
}

/// The length of two runs' common prefix, and the next event of each.
pub(super) struct DivergencePoint {
    common_events: usize,
    recorded: Option<EventSummary>,
    replayed: Option<EventSummary>,
}

impl From<Divergence<'_>> for DivergencePoint {
    fn from(divergence: Divergence<'_>) -> Self {
        let Divergence { same, one, other } = divergence;
        Self { common_events: same, recorded: one.cloned(), replayed: other.cloned() }
    }
}

impl DivergencePoint {
    pub(super) fn to_json(&self) -> Value {
        let side = |side: &Option<EventSummary>| {
            side.as_ref().map(
                |one| json!({ "event": one.event, "at_ns": one.at.as_nanos(), "says": one.told }),
            )
        };
        let recorded = side(&self.recorded);
        let replayed = side(&self.replayed);
        json!({ "same_events": self.common_events, "recorded": recorded, "now": replayed })
    }

    fn to_text(&self) -> String {
        let side = |label: &str, side: &Option<EventSummary>| match side {
            Some(EventSummary { event, at, told: description, .. }) => {
                format!("  {label:8}  {event}  {}  {description}\n", at.as_seconds_text(6))
            }
            None => format!("  {label:8}  no event: the run had ended\n"),
        };
        side("recorded", &self.recorded) + &side("now", &self.replayed)
    }
}

impl Comparison {
    fn same(summary: String) -> Self {
        Self { same: true, summary, reasons: Vec::new(), divergence: None }
    }

    fn different(summary: String) -> Self {
        Self { same: false, ..Self::same(summary) }
    }

    /// Formats the summary, the divergence and the notes.
    pub(super) fn to_text(&self) -> String {
        let mut lines = format!("{}\n", self.summary);
        if let Some(divergence) = &self.divergence {
            lines += &divergence.to_text();
        }
        for reason in &self.reasons {
            lines += &format!("note      {reason}\n");
        }
        lines
    }
}

/// Compares `run`, whose events are `replayed`, with its recording or expected hash.
pub(super) fn compare(
    resolved: &ResolvedRun,
    run: &Run,
    runner: &Runner<'_>,
    replayed: &[EventSummary],
) -> Comparison {
    let mut comparison = match &resolved.recorded {
        Some((_, recorded)) => compare_with_recording(recorded, run, runner, replayed),
        None if resolved.hash.is_none() => compare_with_rerun(resolved, run),
        None => Comparison::same(String::new()),
    };
    if let Some(expected) = &resolved.hash {
        if !expected.matches(run.hash) {
            comparison.same = false;
            comparison.summary = format!(
                "diverged: its trace hash is {:032x} and does not begin with {expected}",
                run.hash
            );
            comparison.reasons.push(format!(
                "the scenario, its overrides or splitbrain changed; this is epoch {ENGINE_EPOCH}"
            ));
        } else if comparison.summary.is_empty() {
            comparison.summary = format!("identical trace: the trace hash begins with {expected}");
        }
    }
    comparison
}

fn compare_with_rerun(resolved: &ResolvedRun, run: &Run) -> Comparison {
    let (again, results) = resolved.file.plan.runner().judge(resolved.seed);
    if again == run.hash
        && without_citation_text(&results) == without_citation_text(&run.judgements)
    {
        let mut comparison = Comparison::same("identical in two runs".to_owned());
        comparison.reasons.push("no recording or expected hash was given".to_owned());
        return comparison;
    }
    Comparison::different(format!("not deterministic: {:032x}, then {again:032x}", run.hash))
}

fn compare_with_recording(
    recorded: &RecordedRun,
    run: &Run,
    runner: &Runner<'_>,
    replayed: &[EventSummary],
) -> Comparison {
    let (_, hash) = recorded.address();
    let results = verdicts(&run.judgements);
    let mut comparison = if hash != run.hash {
        locate_divergence(recorded, runner, replayed)
    } else if results == recorded.verdicts {
        Comparison::same(format!("identical trace: {} events, the same verdicts", recorded.events))
    } else {
        let mut comparison =
            Comparison::different("identical trace, different verdicts".to_owned());
        comparison.reasons = changed_verdicts(&recorded.verdicts, &results);
        comparison
    };
    comparison.reasons.extend(likely_causes(recorded, run, comparison.divergence.is_some()));
    comparison
}

/// Locates the divergence of a run whose hash differs from the recording.
fn locate_divergence(
    recorded: &RecordedRun,
    runner: &Runner<'_>,
    replayed: &[EventSummary],
) -> Comparison {
    let stored = recorded.happenings();
    let replayed = recorded.shortened(replayed.to_vec());
    let by_hash = first_difference(&stored, &replayed, EventEquality::ToTheBit);
    let by_description = first_difference(&stored, &replayed, EventEquality::InWords);
    let Some(divergence) = by_hash else {
        return locate_late_divergence(recorded, runner, stored.len());
    };
    let after = |divergence: &Divergence<'_>| {
        let at = divergence.at().as_seconds_text(6);
        format!("diverged: identical for {} events, then at {at}", divergence.same)
    };
    if !divergence.reads_alike() {
        return Comparison {
            divergence: Some(divergence.into()),
            ..Comparison::different(after(&divergence))
        };
    }
    let event = divergence.one.map_or(0, |one| one.event.0);
    let note = format!("#{event} already differs, in data that the trace does not print");
    let shown = by_description.unwrap_or(divergence);
    let reasons = vec![note];
    Comparison { divergence: Some(shown.into()), reasons, ..Comparison::different(after(&shown)) }
}

/// Locates a divergence beyond the individually recorded events, using prefix hashes.
fn locate_late_divergence(
    recorded: &RecordedRun,
    runner: &Runner<'_>,
    stored: usize,
) -> Comparison {
    let mut comparison = Comparison::different(format!("diverged: identical for {stored} events"));
    if (stored as u64) < recorded.events && recorded.epoch == ENGINE_EPOCH {
        if let Some((after, stride)) = recorded.first_stride(runner.simulation().trace()) {
            comparison.summary =
                format!("diverged: the first difference lies in the {stride} events after {after}");
        }
        comparison.reasons.push(format!("the recording stores only the first {stored} events"));
    } else {
        let reason = "no event differs: the recorded hash is not that of the recorded events";
        comparison.reasons.push(reason.to_owned());
    }
    comparison
}

fn changed_verdicts(recorded: &[(String, String)], replayed: &[(String, String)]) -> Vec<String> {
    let verdict = |list: &[(String, String)], property: &str| {
        let found = list.iter().find(|(known, _)| known == property);
        found.map_or("not judged".to_owned(), |(_, verdict)| verdict.clone())
    };
    let mut properties: Vec<&String> =
        recorded.iter().chain(replayed).map(|(name, _)| name).collect();
    properties.order();
    properties.dedup();
    let both =
        properties.iter().map(|name| (name, verdict(recorded, name), verdict(replayed, name)));
    both.filter(|(_, was, is)| was != is)
        .map(|(name, was, is)| format!("{name}: recorded as {was}, now {is}"))
        .collect()
}

/// Returns likely causes of a difference, and notes that also apply to identical runs.
fn likely_causes(recorded: &RecordedRun, run: &Run, has_diverged: bool) -> Vec<String> {
    let mut reasons = Vec::new();
    if recorded.epoch != ENGINE_EPOCH {
        reasons.push(format!(
            "it was recorded under epoch {}, this is epoch {ENGINE_EPOCH}: the same seed gives a different run",
            recorded.epoch
        ));
    }
    if !recorded.is_intact() {
        reasons.push("the scenario in the recording was edited after it was recorded".to_owned());
    }
    if recorded.address().1 != run.hash
        && !recorded.model_version().has(Correction::ConsumerResumesAfterExpiry)
        && run.record.tally.reached().contains(&EXPIRED_SUSPECTS)
    {
        reasons.push(
            "it cannot be reproduced, because it reaches a corrected bug of the simulator: with \
             `unread: Drop`, a consumer whose events had expired during its crash got no further events; \
             sweep the scenario again"
                .to_owned(),
        );
    }
    reasons.extend(program_digests::describe_difference(&recorded.programs, run));
    if reasons.is_empty() && has_diverged {
        reasons.push("the scenario is unchanged, so the code has changed".to_owned());
    }
    let file = embedded::read(recorded.scenario.as_ref());
    let current = file.ok().and_then(|text| edit(&text, &recorded.sets).ok());
    if current.is_some_and(|edited| edited.text != recorded.text) {
        reasons.push(format!(
            "{} has changed since the recording; the recorded text was replayed",
            recorded.scenario
        ));
    }
    reasons
}

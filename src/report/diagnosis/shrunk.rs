//! Shrinks a failing run and describes the result in the new scenario's header comment.
//!
//! ```text
//!   // atomic_commit/split, found in swarm@7 (epoch 1).
//!   // Shrunk in 212 runs: faults 3 → 1, operations 40 → 1, …
//! ```

use crate::{
    base::{
        ids::{Seed, Topic},
        text::plural::plural,
    },
    engine::{faults::script::RandomDecision, network::Endpoint, observe::trace::ENGINE_EPOCH},
    report::failure_summary::summary_of,
    scenario::{
        model::TriggerSpec,
        plan::Plan,
        selection::Occurrences,
        write::{Draft, DraftSize},
    },
    search::{
        fingerprint::Fingerprint,
        shrink::{
            FAULTS_REPLACED, Nodes, ShrinkContext, ShrinkResult, reduced_counts, shrink_with,
        },
    },
};

/// Returns the note for a result that may not be minimal because shrinking ended early.
pub(crate) fn not_minimal_note(is_interrupted: bool) -> &'static str {
    match is_interrupted {
        true => "interrupted: not minimal",
        false => "the run budget was used up: not minimal",
    }
}

/// Shrinks a run and adds a title and header comment to the resulting scenario.
pub(crate) fn shrink_and_describe(
    context: ShrinkContext<'_>,
    (plan, seed, address): (&Plan, Seed, String),
    fingerprint: &Fingerprint,
    nodes: Nodes,
    is_interrupted: fn() -> bool,
) -> Result<ShrinkResult, String> {
    let mut shrunk = shrink_with(context, (plan, seed), fingerprint, nodes, None)
        .map_err(|error| error.to_string())?;
    shrunk.draft.title = format!("{}, shrunk from seed {seed}", plan.title.trim_end_matches('.'));
    shrunk.draft.story = header_comment(&address, fingerprint, &shrunk, is_interrupted());
    Ok(shrunk)
}

/// Builds the header comment of a shrunk scenario.
pub(super) fn header_comment(
    address: &str,
    fingerprint: &Fingerprint,
    shrunk: &ShrinkResult,
    is_interrupted: bool,
) -> Vec<String> {
    let mut lines = vec![
        format!("{fingerprint}, found in {address} (epoch {ENGINE_EPOCH})."),
        format!(
            "Shrunk in {}: {}.",
            plural(shrunk.runs, "run"),
            format_sizes(shrunk.before, shrunk.draft.size())
        ),
    ];
    if shrunk.cut_short {
        lines[1] += &format!(" But {}.", not_minimal_note(is_interrupted));
    }
    lines.push(String::new());
    let counts = format_reduced_counts(shrunk);
    if !counts.is_empty() {
        lines.push(format!("Fewer nodes: {}. Other settings are unchanged.", counts.join(", ")));
    }
    lines.extend(replaced_faults_note(shrunk).map(String::from));
    lines.extend(story(shrunk, fingerprint));
    lines
}

/// Returns the note for a result that lacks the faults that its original run needs.
pub(crate) fn replaced_faults_note(shrunk: &ShrinkResult) -> Option<&'static str> {
    shrunk.draft.story.iter().any(|line| line == FAULTS_REPLACED).then_some(FAULTS_REPLACED)
}

/// Returns advice if the result may be large only because its protocol's messages have no topics.
///
/// A script then names a message by its number on its link. Removing a request renumbers the later
/// messages, so their delays and losses move to others, and the failure is gone.
pub(crate) fn topics_note(shrunk: &ShrinkResult) -> Option<&'static str> {
    let run = &shrunk.seen.run;
    let mut keys = run.decisions.iter().filter_map(|decision| match decision {
        RandomDecision::Message(_, key, _) => Some(key),
        _ => None,
    });
    let is_node = |end: Endpoint| usize::from(end.0) < run.catalog.nodes.len();
    let has_topics =
        keys.any(|key| is_node(key.from) && is_node(key.to) && key.topic != Topic::NONE);

    let Draft { operations, script, faults, .. } = &shrunk.draft;
    let counts_messages =
        script.messages.iter().any(|line| line.topic == Topic::NONE.0 && 1 < line.nth);
    let counts_events = faults.iter().any(|fault| {
        matches!(
            fault.when,
            TriggerSpec::Before { nth: Occurrences::Exactly(2..), topic: None, .. }
                | TriggerSpec::After { nth: Occurrences::Exactly(2..), topic: None, .. }
                | TriggerSpec::Inside { nth: Occurrences::Exactly(2..), topic: None, .. }
        )
    });
    let would_help = 1 < operations.len() && (counts_messages || counts_events);
    (run.catalog.is_users && !has_topics && would_help).then_some(
        "fewer requests may suffice: return each message's request from `Protocol::topic`",
    )
}

/// Returns the events that lead to the failure that shrinking kept, as unindented lines.
pub(crate) fn story(shrunk: &ShrinkResult, kept: &Fingerprint) -> Vec<String> {
    let mut lines = summary_of(&shrunk.seen.run, &kept.property, &[]);
    lines.extend(shrunk.seen.panic.iter().map(|panic| panic.replace('\n', " ")));
    lines
}

/// Formats what a scenario still contains, such as `1 fault, 2 requests`.
pub(crate) fn format_remaining(size: DraftSize) -> String {
    let mut parts = vec![plural(size.faults, "fault"), plural(size.operations, "request")];
    let decisions = [(size.messages, "scripted message"), (size.others, "other decision")];
    let listed = decisions.into_iter().filter(|(count, _)| *count > 0);
    parts.extend(listed.map(|(count, noun)| plural(count, noun)));
    parts.join(", ")
}

/// Formats each node count that shrinking reduced, such as `participants 3 → 2`.
pub(crate) fn format_reduced_counts(shrunk: &ShrinkResult) -> Vec<String> {
    let counts = reduced_counts(&shrunk.frozen, &shrunk.draft).into_iter();
    counts.map(|(path, before, after)| format!("{path} {before} → {after}")).collect()
}

pub(crate) fn format_sizes(before: DraftSize, after: DraftSize) -> String {
    format!(
        "faults {} → {}, operations {} → {}, scripted messages {} → {}, other decisions {} → {}",
        before.faults,
        after.faults,
        before.operations,
        after.operations,
        before.messages,
        after.messages,
        before.others,
        after.others,
    )
}

//! Presents a panic as a violated property, so that every report can show it.
//!
//! ```text
//!   partial run + message ──▶ Run { judgements: [panic: violated at the last handler] }
//! ```

use super::event_format::clipped;
use crate::{
    checkers::{CheckResult, Citation, Witness, check_result},
    engine::{api::engine_error::is_engine_error, sim::progress::is_hang},
    report::prelude::*,
    scenario::run::{LATER_PANIC, PANIC, is_program_failure},
};

/// The maximum width of a handler's description.
const WIDTH: usize = 120;

/// Adds the panic that ended a partial run to its results. `message` may have several lines.
pub(crate) fn with_panic(mut run: Run, message: &str) -> Run {
    let cite = |entry: &TraceEntry| Citation {
        event: entry.event,
        at: entry.at,
        node: None,
        says: clipped(&EventFormatter::of(&run).line(entry), WIDTH),
    };
    let citations = last_handled(&run).map(cite).into_iter().collect();
    let witness = Witness { sentence: with_short_location(message.trim_end()), citations };
    let note = "the run ended here, so no other property was checked".to_owned();
    run.judgements.push(check_result(PANIC, Some(witness), 1, note));
    run
}

/// Names a file of a downloaded crate from that crate's folder on, so that its line fits on a screen.
fn with_short_location(message: &str) -> String {
    let (location, rest) = message.split_at(message.find('\n').unwrap_or(message.len()));
    let in_registry =
        location.strip_prefix("panicked at ").and_then(|it| it.split_once("/registry/src/"));
    match in_registry.and_then(|(_, path)| path.split_once('/')) {
        Some((_, in_crate)) => format!("panicked at {in_crate}{rest}"),
        None => message.to_owned(),
    }
}

/// Returns a message without the later panic of a destructor, if it has one.
pub(super) fn first_panic(message: &str) -> &str {
    message.split_once(LATER_PANIC).map_or(message, |(first, _)| first)
}

/// Returns the name under which people see a result. JSON and fingerprints have the property `panic`
/// for a program's exception too, but no Python or JavaScript programmer would call it that.
pub(crate) fn shown_name(result: &CheckResult) -> &'static str {
    match &result.verdict {
        _ if is_program_failure(result) => "exception",
        Verdict::Violated(witness) if result.property == PANIC && is_hang(&witness.sentence) => {
            "hang"
        }
        Verdict::Violated(witness)
            if result.property == PANIC && is_engine_error(&witness.sentence) =>
        {
            "error"
        }
        _ => result.property,
    }
}

/// Shortens a program's failure to its summary, for a screen that cannot keep a traceback's lines.
pub(crate) fn without_traceback(run: &Run) -> Run {
    let mut run = run.clone();
    if let Some(last) = run.judgements.last_mut().filter(|last| is_program_failure(last))
        && let Verdict::Violated(witness) = &mut last.verdict
    {
        witness.sentence.truncate(witness.sentence.find('\n').unwrap_or(witness.sentence.len()));
    }
    run
}

/// Returns the event that started the last handler of a recorded run.
pub(crate) fn last_handled(run: &Run) -> Option<&TraceEntry> {
    let starts_handler = |entry: &&TraceEntry| {
        matches!(entry.kind, TraceKind::Deliver | TraceKind::Timer | TraceKind::Boot)
    };
    run.entries.iter().rev().find(starts_handler)
}

//! Accounts for the follow-up calls of `Calls` that a run owes and does not send.
//!
//! ```text
//!   due in the quiet tail ─┬─▶ a warning
//!   due after the end ─────┴─▶ the seed again, with these calls ──▶ same verdict?
//! ```
//!
//! In the second run, all other clients stop when they did in the first. Deadlines that are missed
//! for lack of a follow-up are handled in `requests`.

use super::{
    FinishedRun, is_follower, is_passing, is_violated,
    requests::{CONTINUE, EXTENSION_MAX, doubt_passes_in, span_of},
};
use crate::{
    base::{ids::ClientId, text::plural::plural},
    engine::sim::runner::Simulation,
    scenario::{plan::Plan, prelude::*},
};

const END_EARLIER: &str = "give the followed entry an earlier `until`, or lengthen `run.for`";

/// Returns the cause and the fix for an unsent follow-up that was due at this time.
fn cause_and_fix(setup: &RunSetup, due_at: Time) -> (&'static str, &'static str) {
    if due_at < setup.end {
        ("the quiet tail begins", CONTINUE)
    } else {
        ("the run ends", END_EARLIER)
    }
}

/// Warns about each follower with calls that were not sent.
pub(super) fn unsent(plan: &Plan, simulation: &dyn Simulation) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    let streams = plan.setup.workload.streams();
    for (index, stream) in streams.iter().enumerate().filter(|(_, it)| is_follower(&plan.setup, it))
    {
        let is_own = |client: ClientId| stream.clients.contains(&client.0);
        let unsent = simulation.stopped_clients().iter().filter(|it| is_own(it.client));
        let Some(earliest) = unsent.clone().map(|it| it.at).min() else { continue };
        let sent = simulation.history().iter().filter(|it| is_own(it.client)).count();
        let (cause, fix) = cause_and_fix(&plan.setup, earliest);
        let all = plural(sent + unsent.count(), "follow-up call");
        let span = span_of(&plan.text, &plan.tree.root, index, "follows");
        let warning =
            Diagnostic::warning(Code::NeverFired, span, format!("{cause} after {sent} of {all}"));
        warnings.push(warning.label("not all sent").help(fix));
    }
    warnings
}

/// Withdraws the pass of each property that is violated if all follow-ups are sent.
pub(super) fn after_run(run: &FinishedRun<'_>, results: &mut [CheckResult]) {
    let FinishedRun { setup, .. } = *run;
    let is_second_run = setup.continues_clients || !setup.ignoring_until.is_empty();
    if is_second_run || results.iter().any(is_violated) || !results.iter().any(is_passing) {
        return;
    }
    let unsent = run.stopped.iter().filter(|it| setup.workload.is_follower(it.client));
    let due = unsent.map(|it| it.at);
    let Some((earliest, latest)) = due.clone().min().zip(due.max()) else { return };
    // The last call gets a run's length to take effect, and to be followed in turn.
    let length = setup.end.saturating_since(Time::ZERO);
    let end =
        latest.checked_add(length).unwrap_or(Time::MAX).min(Time::ZERO + length * EXTENSION_MAX);
    let mut longer = RunSetup { end, until: setup.until.min(setup.end), ..setup.clone() };
    let followers = run.streams.iter().filter(|it| is_follower(setup, it));
    longer.ignoring_until = followers.flat_map(|it| it.clients.clone().map(ClientId)).collect();
    let (_, fix) = cause_and_fix(setup, earliest);
    let reason = format!("it is violated if all follow-up calls are sent: {fix}");
    doubt_passes_in(run, longer, u64::MAX, &reason, results);
}

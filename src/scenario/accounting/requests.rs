//! Accounts for the requests that a workload asks for and a run does not send.
//!
//! ```text
//!   `from` or `at` after the end ────────────▶ warning; no property holds
//!   `until` in the quiet tail or after it ───▶ warning
//!   the quiet tail stops clients ──▶ the seed again, with clients that continue ──▶ same verdict?
//!   the run ends before `operations_max` ──▶ the seed again, in a longer run ────▶ same verdict?
//!   `until` comes before `operations_max` ──▶ the same, without that `until` ────▶ same verdict?
//!   a stream happens to send nothing ───────▶ the same ──────────────────────────▶ same verdict?
//! ```
//!
//! No static rule can tell whether a request that was not sent would have met an obligation or
//! revealed a loss. The second run can: draws are keyed by name, so it equals the first until a
//! client stops. It is needed only if a deadline was missed after that, or if a stream stopped before
//! its first request or before its `operations_max`.
//!
//! A stream that happens to send nothing has asked for few requests, so its second run is throttled,
//! and costs a bounded multiple of the first.

use super::{FinishedRun, is_follower, is_passing, is_violated, withhold_pass};
use crate::{
    base::{ids::ClientId, text::plural::plural},
    checkers::rules::{LENGTHEN, is_reachability},
    engine::{
        clients::{RequestStream, StoppedClient},
        sim::setup::Throttle,
        sim::{cancel::RunCancelled, runner::Simulation},
    },
    scenario::{
        plan::{Plan, Runner},
        prelude::*,
    },
};
use std::{
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::Arc,
};

/// The second run is at most this many times as long as the first.
pub(super) const EXTENSION_MAX: u64 = 4;
/// In the second run, a silent stream sends at least this many requests at its own rate, and then as
/// many over the rest of the run. A stream that expects 16 is silent in one of 9 million seeds.
const SILENT_REQUESTS_MIN: u64 = 16;
/// After a longer first run, that number is one for this many of its events.
const EVENTS_PER_SILENT_REQUEST: u64 = 64;
/// That second run is cut off at this many times the events of the first, plus the allowance, in
/// case a request starts work without end.
const EVENTS_GROWTH_MAX: u64 = 4 * EXTENSION_MAX;
const EVENTS_ALLOWANCE: u64 = 200_000;
pub(super) const CONTINUE: &str = "add `in_quiet_tail: Continue` to these clients' settings";
const SILENT: &str = "these clients happen to send no request";
const RAISE_RATE: &str = "raise their rate, or let them run for longer";
const RAISE_UNTIL: &str = "raise or remove their `until`, or remove their count";

pub(super) fn after_loading(plan: &mut Plan, root: &SyntaxNode) {
    let setup = Arc::clone(&plan.setup);
    let span = |index, field| span_of(&plan.text, root, index, field);
    let mut unsent = Vec::new();
    let mut warnings = Vec::new();
    let last = setup.until.min(setup.end);
    let listed = setup.workload.listed();
    let sent = listed.partition_point(|(at, _)| Time::ZERO + *at < last);
    if let Some((at, _)) = listed.get(sent) {
        let count = plural((listed.len() - sent) as u64, "request");
        let message = format!("the workload ends at {last}, before its last {count} from {at} on");
        unsent.push((span(sent, "at"), message));
    }
    for (index, stream) in paced_streams(&setup) {
        let from = Time::ZERO + stream.from;
        let until = stream.until.map(|it| Time::ZERO + it);
        if last <= from && until != Some(from) {
            let message = format!("the workload ends at {last}, before clients start at {from}");
            unsent.push((span(index, "from"), message));
        } else if let Some(until) = until {
            warnings.extend(unreached_until(&setup, &stream, until, span(index, "until")));
        }
    }
    for check in &mut plan.checks {
        check.gaps.unsent = unsent.first().map(|(_, reason)| format!("{reason}: lengthen the run"));
    }
    plan.warnings.extend(unsent.into_iter().map(|(span, message)| {
        let warning = Diagnostic::warning(Code::BadSetting, span, message).label("never sent");
        warning.help("schedule the requests earlier, or lengthen `run.for`")
    }));
    plan.warnings.extend(warnings);
}

/// Returns the streams that have a schedule of their own, each with its position in the workload.
pub(super) fn paced_streams(setup: &RunSetup) -> impl Iterator<Item = (usize, RequestStream)> {
    setup.workload.streams().into_iter().enumerate().filter(|(_, it)| !is_follower(setup, it))
}

/// Returns the position of a field of a workload's stream or listed request.
pub(super) fn span_of(text: &str, root: &SyntaxNode, index: usize, field: &str) -> Span {
    let workload = root.field(text, "workload").unwrap_or(root);
    let entry = workload.items().first().and_then(|list| list.items().get(index));
    let entry = entry.unwrap_or(workload);
    entry.field(text, field).map_or(entry.anchor(), |node| node.span)
}

/// Returns the start of the quiet tail, if it stops a stream's clients.
pub(super) fn stopping_tail(setup: &RunSetup, stream: &RequestStream) -> Option<Time> {
    let client = ClientId(stream.clients.start);
    let sends =
        |tail: &Time| setup.workload.sends_in_quiet_tail(client, tail.saturating_since(Time::ZERO));
    setup.heal_at.filter(|tail| !sends(tail))
}

/// Warns if a stream's clients stop before its `until`.
fn unreached_until(
    setup: &RunSetup,
    stream: &RequestStream,
    until: Time,
    span: Span,
) -> Option<Diagnostic> {
    let (stop, cause, help) = match stopping_tail(setup, stream) {
        Some(tail) => (tail, "the quiet tail begins", CONTINUE),
        None => (setup.end, "the run ends", "lengthen `run.for`"),
    };
    (stop < until).then(|| {
        let message = format!("`until` is {until}, but clients stop at {stop}, when {cause}");
        let warning = Diagnostic::warning(Code::BadSetting, span, message).label("not reached");
        let value = format!("\"{stop}\"");
        let fix = Fix { label: format!("`until: {value}`"), ..Fix::write(span, value) };
        warning.offer(Offer::new(format!("{help}, or write "), [fix]))
    })
}

/// Returns whether the quiet tail stopped a stream before its first request or before its count.
fn is_cut_short(stream: &RequestStream, stopped: &[StoppedClient]) -> bool {
    let mut own = stopped.iter().filter(|it| stream.clients.contains(&it.client.0));
    match stream.operations {
        Some(_) => own.next().is_some(),
        None => own.filter(|it| it.invocations == 0).count() == stream.clients.len(),
    }
}

/// Returns the numbers of requests that a stream sent and was to send, if the run or the stream's
/// `until` ended it first.
fn cut_by_end(
    plan: &Plan,
    stream: &RequestStream,
    history: &[HistoryEntry],
    stopped: &[StoppedClient],
) -> Option<(u64, u64)> {
    let all = stream.operations?.saturating_mul(stream.clients.len() as u64);
    let is_open_ended = || plan.setup.end <= plan.setup.until && !is_cut_short(stream, stopped);
    if !plan.expect.violations().is_empty() || stream.until.is_none() && !is_open_ended() {
        return None;
    }
    let sent = history.iter().filter(|entry| stream.clients.contains(&entry.client.0)).count();
    let has_begun = 0 < sent || has_early_until(plan, stream);
    (has_begun && (sent as u64) < all).then_some((sent as u64, all))
}

/// Returns whether a stream without a count had time to send a request, and sent none.
fn is_silent(
    setup: &RunSetup,
    stream: &RequestStream,
    history: &[HistoryEntry],
    stopped: &[StoppedClient],
) -> bool {
    stream.operations.is_none()
        && !stream.clients.is_empty()
        && stream.until.is_none_or(|until| stream.from < until)
        && Time::ZERO + stream.from < setup.until.min(setup.end)
        && !history.iter().any(|entry| stream.clients.contains(&entry.client.0))
        && !is_follower(setup, stream)
        && !is_cut_short(stream, stopped)
}

/// Returns whether a stream's `until` lies before the end of the run.
fn has_early_until(plan: &Plan, stream: &RequestStream) -> bool {
    stream.until.is_some_and(|until| Time::ZERO + until < plan.setup.end)
}

/// Warns about each stream that was cut short, unless loading has warned about it.
pub(super) fn cut_short(plan: &Plan, simulation: &dyn Simulation) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    for (index, stream) in paced_streams(&plan.setup) {
        let stream = &stream;
        if let Some((sent, all)) =
            cut_by_end(plan, stream, simulation.history(), simulation.stopped_clients())
            && !is_cut_short(stream, simulation.stopped_clients())
        {
            let span = span_of(&plan.text, &plan.tree.root, index, "operations_max");
            let (cause, help) = match has_early_until(plan, stream) {
                true => ("`until` is reached", RAISE_UNTIL),
                false => ("the run ends", LENGTHEN),
            };
            let message = format!("{cause} after {sent} of these clients' {all} requests");
            let warning = Diagnostic::warning(Code::NeverFired, span, message);
            warnings.push(warning.label("not all sent").help(help));
        }
        if is_silent(&plan.setup, stream, simulation.history(), simulation.stopped_clients()) {
            let span = span_of(&plan.text, &plan.tree.root, index, "rate");
            let warning = Diagnostic::warning(Code::NeverFired, span, SILENT.to_owned());
            warnings.push(warning.label("none sent").help(RAISE_RATE));
        }
        if stream.until.is_some() || !is_cut_short(stream, simulation.stopped_clients()) {
            continue;
        }
        let history = simulation.history().iter();
        let sent = history.filter(|entry| stream.clients.contains(&entry.client.0)).count();
        let progress = stream.operations.map_or("before their first request".to_owned(), |each| {
            let all = plural(each * stream.clients.len() as u64, "request");
            format!("after {sent} of their {all}")
        });
        let span = span_of(&plan.text, &plan.tree.root, index, "operations_max");
        let message = format!("the quiet tail stops these clients {progress}");
        let warning = Diagnostic::warning(Code::NeverFired, span, message).label("not all sent");
        warnings.push(warning.help(format!("{CONTINUE}, or start them earlier")));
    }
    warnings
}

pub(super) fn after_run(run: &FinishedRun<'_>, results: &mut [CheckResult]) {
    if let Some(stopped) = run.stopped.iter().find(|it| it.at < run.setup.end) {
        excuse_missed_deadlines(run, stopped.at, results);
    }
    if results.iter().any(is_violated) || !results.iter().any(is_passing) {
        return;
    }
    for check in &run.plan.checks {
        let Some(reason) = &check.gaps.unsent else { continue };
        for property in check.properties.iter().filter(|it| !is_reachability(it)) {
            let holds = |it: &&mut CheckResult| it.verdict == Verdict::Holds;
            let result = results.iter_mut().find(|it| it.property == property.name).filter(holds);
            result.into_iter().for_each(|result| withhold_pass(run.plan, result, reason.clone()));
        }
    }
    let is_cut = |it| is_cut_short(it, run.stopped) && !is_follower(run.setup, it);
    if !run.stopped.is_empty() && run.streams.iter().any(is_cut) {
        let reason = "it is violated if clients continue in the quiet tail: add \
                      `in_quiet_tail: Continue` to their settings";
        doubt_passes(run, run.setup.end, Vec::new(), reason, results);
    }
    // The second run itself is not extended.
    if !run.setup.continues_clients {
        complete_counts(run, results);
        doubt_silence(run, results);
    }
}

/// Withdraws the pass of each property that is violated if the silent streams send requests.
fn doubt_silence(run: &FinishedRun<'_>, results: &mut [CheckResult]) {
    let silent = run.streams.iter().filter(|it| is_silent(run.setup, it, run.history, run.stopped));
    let Some(clients_min) = silent.clone().map(|stream| stream.clients.len() as u64).min() else {
        return;
    };
    if !run.plan.expect.violations().is_empty() {
        return;
    }
    let passes_until = silent.clone().all(|stream| has_early_until(run.plan, stream));
    let clients = silent.flat_map(|stream| stream.clients.clone().map(ClientId)).collect();
    let length = run.setup.end.saturating_since(Time::ZERO) * EXTENSION_MAX;
    let mut setup = with_clients(run, Time::MAX, Time::ZERO + length, clients);
    let requests = SILENT_REQUESTS_MIN.max(run.events / EVENTS_PER_SILENT_REQUEST);
    let burst = requests.div_ceil(clients_min);
    setup.throttle =
        Some(Throttle { burst, interval: Duration::from_nanos(length.as_nanos() / burst) });
    let events_max = run.events * EVENTS_GROWTH_MAX + EVENTS_ALLOWANCE;
    let reason = match passes_until {
        true => {
            "it is violated if the clients that sent nothing do send, after their `until`: raise \
                 their rate, so that they send before it"
                .to_owned()
        }
        false => format!("it is violated if the clients that sent nothing do send: {RAISE_RATE}"),
    };
    doubt_passes_in(run, setup, events_max, &reason, results);
}

/// Withdraws the pass of each property that is violated if all clients reach their counts.
fn complete_counts(run: &FinishedRun<'_>, results: &mut [CheckResult]) {
    let mut factor = None;
    let mut ignoring_until = Vec::new();
    let mut help = LENGTHEN;
    for stream in run.streams {
        let Some((sent, all)) = cut_by_end(run.plan, stream, run.history, run.stopped) else {
            continue;
        };
        factor = factor.max(Some(all.div_ceil(sent.max(1))));
        if stream.until.is_some() {
            ignoring_until.extend(stream.clients.clone().map(ClientId));
        }
        if has_early_until(run.plan, stream) {
            help = RAISE_UNTIL;
        }
    }
    let Some(factor) = factor else { return };
    let length = run.setup.end.saturating_since(Time::ZERO);
    let end = Time::ZERO + length * factor.min(EXTENSION_MAX);
    let reason = format!("it is violated if clients send all their requests: {help}");
    doubt_passes(run, end, ignoring_until, &reason, results);
}

/// Withdraws each violation whose obligations are all met if the clients continue.
fn excuse_missed_deadlines(run: &FinishedRun<'_>, stopped_at: Time, results: &mut [CheckResult]) {
    for result in results.iter_mut().filter(|result| is_violated(result)) {
        let Some(unmet) = run.unmet_obligations(result.property) else { continue };
        let Some([first, last]) = unmet.missed else { continue };
        // An objective can tolerate the misses from before the clients stopped.
        let decisive = if unmet.objective.is_some() { last } else { first };
        if decisive.due_at < stopped_at {
            continue;
        }
        let setup = with_clients(run, last.due_at, run.setup.end, Vec::new());
        let Some((again, _)) = rerun(run, setup, u64::MAX) else { continue };
        let again = again.unmet_obligations(result.property).unwrap_or_default();
        let is_excused = match unmet.objective.zip(again.objective) {
            // Further obligations that only dilute the misses excuse nothing.
            Some((before, after)) => after.missed < before.missed && !after.is_violated(),
            None => again.missed.is_none_or(|[earliest, _]| last.arose_at < earliest.arose_at),
        };
        if is_excused {
            let reason = format!(
                "an obligation from {} is met only if clients continue in the quiet tail: add \
                 `in_quiet_tail: Continue` to their settings",
                decisive.arose_at.as_seconds_text(3)
            );
            result.note.clone_from(&reason);
            result.verdict = Verdict::Unknown(reason);
        }
    }
}

/// Withdraws the pass of each property that is violated if the clients continue until `end`. Work
/// that those clients leave unfinished at the end does not count.
fn doubt_passes(
    run: &FinishedRun<'_>,
    end: Time,
    ignoring_until: Vec<ClientId>,
    reason: &str,
    results: &mut [CheckResult],
) {
    let setup = with_clients(run, Time::MAX, end, ignoring_until);
    doubt_passes_in(run, setup, u64::MAX, reason, results);
}

/// Withdraws the pass of each property that the seed violates under another setup, within
/// `events_max` events.
pub(super) fn doubt_passes_in(
    run: &FinishedRun<'_>,
    setup: RunSetup,
    events_max: u64,
    reason: &str,
    results: &mut [CheckResult],
) {
    if !results.iter().any(is_passing) {
        return;
    }
    let end = setup.end;
    let Some((again, continued)) = rerun(run, setup, events_max) else { return };
    for (result, continued) in results.iter_mut().zip(&continued) {
        let is_liveness = run.checkers.iter().any(|it| it.eventual().contains(&result.property));
        let missed = again.unmet_obligations(result.property).and_then(|unmet| unmet.missed);
        let misses_deadline = missed.is_some_and(|[first, _]| first.due_at < end);
        if is_passing(result) && is_violated(continued) && (!is_liveness || misses_deadline) {
            withhold_pass(run.plan, result, reason.to_owned());
        }
    }
}

/// Returns a setup whose clients continue in the quiet tail, at most until `until`, in a run that
/// ends at `end`. The clients in `ignoring_until` also pass their own `until`.
fn with_clients(
    run: &FinishedRun<'_>,
    until: Time,
    end: Time,
    ignoring_until: Vec<ClientId>,
) -> RunSetup {
    let mut setup = RunSetup { end, ..run.setup.clone() };
    let ends_early = run.setup.until < run.setup.end && ignoring_until.is_empty();
    let workload_end = if ends_early { run.setup.until } else { end.max(run.setup.until) };
    setup.until = until.min(workload_end);
    setup.continues_clients = true;
    setup.ignoring_until = ignoring_until;
    setup
}

/// Runs the seed again. Returns `None` if that run panics, which the scenario's own run does not.
fn rerun<'p>(
    run: &FinishedRun<'p>,
    setup: RunSetup,
    events_max: u64,
) -> Option<(Runner<'p>, Vec<CheckResult>)> {
    let mut runner = run.plan.runner_of(Arc::new(setup));
    runner.set_event_limit(events_max);
    match catch_unwind(AssertUnwindSafe(|| runner.judge(run.seed))) {
        Ok((_, results)) => Some((runner, results)),
        Err(payload) if payload.is::<RunCancelled>() => resume_unwind(payload),
        Err(_) => None,
    }
}

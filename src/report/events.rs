//! Exports a run's named events as flat JSON lines, which `judge --rules` reads.
//!
//! ```text
//!   {"time_ns":5120000,"event":"step.completed","order":7,"op":7,"step":"payment","node":"payment"}
//!   {"time_ns":4000000000,"event":"run.ended","declared_events":"request,…","faults_ended_ns":0,…}
//! ```
//!
//! The last line holds what rules need to know besides the events. If an event has its own field
//! `time_ns` or `event`, its line uses `@time_ns` or `@event` for the time or the name.

use crate::{
    checkers::{
        logs::{
            application::layout::{END_FIELDS, NAME_FIELDS, RUN_ENDED},
            records::TIME_FIELDS,
        },
        rules::{Events as _, Recorder, Value, faults_end},
        support::verdicts::FaultStatus,
    },
    engine::sim::runner::StopReason,
    scenario::run::Run,
};
use serde_json::Value as Json;

/// Formats an event as a JSON object, with its time and name first.
pub(crate) fn event_line(events: &Recorder, event: u32) -> String {
    let fields = events.fields(event).into_iter().map(|(name, value)| match value {
        Value::Int(number) => (name, Json::from(number)),
        Value::Bool(truth) => (name, Json::from(truth)),
        Value::Text(text) => (name, Json::from(text)),
    });
    line(events.time(event).as_nanos(), events.name(event), fields.collect())
}

fn line(nanos: u64, name: &str, fields: Vec<(&str, Json)>) -> String {
    let key = |names: &[&'static str]| names[usize::from(fields.iter().all(|it| it.0 != names[1]))];
    let head = [(key(TIME_FIELDS), Json::from(nanos)), (key(NAME_FIELDS), Json::from(name))];
    let members =
        head.iter().chain(&fields).map(|(name, value)| format!("{}:{value}", Json::from(*name)));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

/// Exports the events of a recorded run.
pub(crate) fn export(run: &Run) -> String {
    let events = run.named_events();
    let mut faults = FaultStatus::default();
    run.signals.iter().for_each(|signal| faults.on_signal(signal));
    let (end, ending) = match run.end.outcome {
        StopReason::LimitReached => (run.end.quiet_at, "cut_off"),
        StopReason::Finished if events.is_idle() => (run.end.end, "idle"),
        StopReason::Finished => (run.end.end, "finished"),
    };
    let declared: Vec<&str> = events.types().all.iter().map(|event| event.name.as_str()).collect();
    let faults_end = faults_end(&faults).map_or(Json::from("never"), |at| at.as_nanos().into());
    let summary =
        END_FIELDS.into_iter().zip([declared.join(",").into(), faults_end, ending.into()]);
    let lines = events.indices().map(|event| event_line(&events, event));
    lines
        .chain([line(end.as_nanos(), RUN_ENDED, summary.collect())])
        .map(|line| line + "\n")
        .collect()
}

//! The final check of a run with calls: the driver lists the rows that break each invariant.
//!
//! ```text
//!   check ──▶ a row of `always` ───────────────────────────▶ a violation
//!         ├─▶ a row of `finally`, after `recovers_within` ─▶ a violation
//!         ├─▶ no row, for `settles_for` ───────────────────▶ a pass
//!         └─▶ otherwise ───────────────────────────────────▶ check again, after a longer pause
//! ```
//!
//! Answers that become clean just before `recovers_within` must still stay so for `settles_for`, so the
//! check can outlast that limit. After an unanswered `check` that time starts again, because a system that
//! has just come back is about to redeliver.

use super::{
    calls::CallRecord,
    cluster::{Alarm, Cluster, Hosts},
    drivers::{FIRST_CLIENT, Phase, Task},
    final_check::continue_at,
    lines::Reply,
    processes::quoted,
    settings::Settings,
};
use crate::{
    protocols::prelude::*,
    vocabulary::servers::{CallsOfRow, INVARIANT, InvariantsChecked, NoSuccess},
};
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) const VERB: &str = "check";
const PAUSES: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(4));
/// After `recovers_within`, so many unanswered requests mean that the cluster has not recovered.
const FAILURES_MAX: u32 = 3;
/// A value that more calls have does not tell which of them matters.
const CALLS_OF_ROW_MAX: usize = 5;
/// A text of this length is also recognized within a longer one, as an id is within a branch's name.
const DISTINCTIVE_BYTES: usize = 8;

/// The offending rows of each invariant.
type Answer = BTreeMap<String, Vec<Value>>;

pub(super) struct InvariantCheck {
    request: String,
    began_at: Time,
    /// The end of `recovers_within`.
    deadline: Time,
    /// The server and the time of the latest request.
    sent: (NodeId, Time),
    failures: u32,
    /// For each invariant without a row in the latest answer, the end of its first clean answer since.
    clean_since: BTreeMap<String, Time>,
}

/// Reads what follows `ok`. The error is the rule that it breaks.
pub(super) fn parse_answer(text: &str, settings: &Settings) -> Result<Answer, String> {
    let example: Answer = settings.invariants().map(|it| (it.to_owned(), Vec::new())).collect();
    let rule = format!(
        "list the offending rows of each invariant of the scenario, as in `ok {}`",
        serde_json::json!(example)
    );
    let answer: Answer = serde_json::from_str(if text.is_empty() { "{}" } else { text })
        .map_err(|error| format!("{rule} ({error})"))?;
    if let Some(missing) = example.keys().find(|name| !answer.contains_key(*name)) {
        return Err(format!("it lacks `{missing}`: {rule}"));
    }
    if let Some(unknown) = answer.keys().find(|name| !example.contains_key(*name)) {
        return Err(format!(
            "`{}` is neither in `finally` nor in `always`: {rule}",
            quoted(unknown)
        ));
    }
    Ok(answer)
}

/// Returns whether a call has a value of a row. A number must also have the same name.
fn has_value(call: &CallRecord, name: &str, value: &Value) -> bool {
    call.fields.iter().chain(&call.result).any(|(own_name, own)| match (own, value) {
        (Value::String(own), Value::String(text)) => {
            own == text || DISTINCTIVE_BYTES <= own.len() && text.contains(own)
        }
        _ => own_name == name && own == value,
    })
}

/// Returns the calls that have the rarest value of a row.
fn calls_of_row(row: &Value, calls: &Table<OpId, CallRecord>) -> List<OpId> {
    let values: Vec<(&str, &Value)> = match row {
        Value::Object(fields) => fields.iter().map(|(name, it)| (name.as_str(), it)).collect(),
        Value::Array(values) => values.iter().map(|it| ("", it)).collect(),
        other => vec![("", other)],
    };
    let having = |&(name, value): &(&str, &Value)| -> List<OpId> {
        calls.iter().filter(|(_, call)| has_value(call, name, value)).map(|(op, _)| *op).collect()
    };
    let sets = values.iter().map(having).filter(|it| (1..=CALLS_OF_ROW_MAX).contains(&it.len()));
    sets.min_by_key(|calls| calls.len()).unwrap_or_default()
}

impl InvariantCheck {
    pub(super) fn new(calls: &Table<OpId, CallRecord>, now: Time, deadline: Time) -> Self {
        let calls: Vec<&CallRecord> = calls.values().collect();
        Self {
            request: format!("{VERB} {}", serde_json::json!(calls)),
            began_at: now,
            deadline,
            sent: (NodeId(0), now),
            failures: 0,
            clean_since: BTreeMap::new(),
        }
    }

    /// Returns the time from which an invariant has held for long enough, unless it has rows.
    fn settled_at(&self, name: &str, settings: &Settings) -> Option<Time> {
        let since = self.clean_since.get(name)?;
        Some(since.checked_add(settings.settles_for).unwrap_or(Time::MAX))
    }

    /// Returns the time from which an answer like the latest would end the check.
    fn decisive_at(&self, settings: &Settings) -> Time {
        let times = settings.invariants().map(|name| self.settled_at(name, settings));
        let times: Option<Vec<Time>> = times.collect();
        times.map_or(self.deadline, |times| times.into_iter().max().unwrap_or(self.began_at))
    }

    /// Returns whether an answer ends the check.
    fn read(&mut self, answer: &Answer, settings: &Settings, now: Time) -> bool {
        for (name, rows) in answer {
            if rows.is_empty() {
                self.clean_since.entry(name.clone()).or_insert(now);
            } else {
                self.clean_since.remove(name);
            }
        }
        settings.always.iter().any(|name| !answer[name].is_empty())
            || self.decisive_at(settings) <= self.sent.1
    }

    /// Returns whether the check gives up after this unanswered request.
    fn note_failure(&mut self) -> bool {
        self.clean_since.clear();
        self.failures += u32::from(self.deadline <= self.sent.1);
        FAILURES_MAX <= self.failures
    }

    fn next_request_at(&self, settings: &Settings, now: Time) -> Time {
        let waited = now.saturating_since(self.began_at).as_nanos();
        let at = now + Duration::from_nanos(waited / 4).clamp(PAUSES.0, PAUSES.1);
        let decisive_at = self.decisive_at(settings);
        if self.sent.1 < decisive_at { at.min(decisive_at) } else { at }
    }
}

impl Cluster {
    pub(super) fn request_invariants(&mut self, hosts: &mut Hosts<'_>) {
        let first = self.expected_servers(hosts).first().copied();
        let server = first.unwrap_or(hosts.catalog().serving[0]);
        let Phase::Invariants(check) = &mut self.phase else { return };
        check.sent = (server, hosts.now());
        let request = check.request.clone();
        self.send_request(FIRST_CLIENT, Task::Invariants, (server, &request), hosts);
    }

    pub(super) fn read_invariants(&mut self, reply: &Reply, hosts: &mut Hosts<'_>) {
        let settings = &hosts.config.settings;
        let Phase::Invariants(check) = &mut self.phase else { return };
        let sent @ (server, _) = check.sent;
        if let Reply::Ok(text) = reply {
            let answer = parse_answer(text, settings).expect("the answer was validated");
            if check.read(&answer, settings, hosts.now()) {
                self.report_invariants(&answer, sent, hosts);
                return self.end_run(hosts);
            }
        } else if check.note_failure() {
            let name = hosts.catalog().node(server);
            let reason = format!("`{name} {VERB}` failed: the driver {}", reply.describe());
            self.report_no_recovery(Some((server, reason)), hosts);
            return self.end_run(hosts);
        }
        continue_at(Alarm::NextRequest, check.next_request_at(settings, hosts.now()), hosts);
    }

    /// Reports each invariant on which the last answer decides.
    fn report_invariants(
        &mut self,
        answer: &Answer,
        (server, sent_at): (NodeId, Time),
        hosts: &mut Hosts<'_>,
    ) {
        let settings = &hosts.config.settings;
        let offended = answer.iter().find(|(_, rows)| !rows.is_empty()).map(|(name, _)| name);
        if let (Some(name), Some(exit)) = (offended, self.exit_after_refusal.clone()) {
            return self.stop_without_verdict(&format!("{exit}, and `{name}` has a row"), hosts);
        }
        // Work that a lost server would have to finish is no violation.
        let is_pending = settings.always.iter().all(|name| answer[name].is_empty());
        if let Some(name) = offended.filter(|_| is_pending && self.has_lost_server(hosts)) {
            return self.report_no_recovery(Some((server, format!("`{name}` had a row"))), hosts);
        }
        let Phase::Invariants(check) = &self.phase else { unreachable!("it has read an answer") };
        let lacks_success = self.lacks_successful_call(hosts);
        hosts.note(server, "is read by the final check", |facts| {
            facts.emit_custom(&InvariantsChecked {});
            if lacks_success {
                facts.emit_custom(&NoSuccess {});
            }
        });
        for (name, rows) in answer {
            let is_decided = match check.settled_at(name, settings) {
                Some(at) => at <= sent_at,
                None => check.deadline <= sent_at || settings.always.contains(name),
            };
            if is_decided {
                self.report_invariant(server, name, rows, hosts);
            }
        }
        if offended.is_some() {
            self.run.mark_failed();
        } else if let Some(reason) = self.describe_stopped_writes(hosts) {
            self.stop_without_verdict(&reason, hosts);
        }
    }

    fn report_invariant(&self, server: NodeId, name: &str, rows: &[Value], hosts: &mut Hosts<'_>) {
        let calls = rows.first().map(|row| calls_of_row(row, &self.calls)).unwrap_or_default();
        let first = rows.first().map(|row| quoted(&row.to_string())).unwrap_or_default();
        let fields = [
            ("name", name.to_owned().into()),
            ("rows", (rows.len() as i64).into()),
            ("first", first.into()),
        ];
        hosts.note(server, &format!("is checked for `{name}`"), |facts| {
            facts.emit_custom(&CallsOfRow { calls });
            facts.emit_event(INVARIANT, &fields);
        });
    }
}

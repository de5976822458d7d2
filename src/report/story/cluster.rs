//! The story of a cluster of real servers, which has only what is certain.
//!
//! ```text
//!   3.000s ✖ etcd1's disk stalled for 200ms
//!   3.100s   client1 asked etcd1 to add the item 7 → ok at 3.102s
//!   3.102s   etcd1 had answered ok, but a write to 0.wal, with the item 7, was stalled
//!   3.102s ✖ etcd1 lost power, and was down for 1.0s
//! ```
//!
//! A server has no handlers, so there is no causal graph. The story has the requests that the witness
//! cites, where their values have been (`trail`), and the faults and log events around them (`outages`).
//! The report's merged log has the rest.

mod listings;
mod outages;
mod trail;

use super::{Story, and_list, events::Wording, step::Shape};
use crate::{
    base::{order::Order as _, symbol::Symbol},
    checkers::{CheckResult, Citation, FindingKind, Witness},
    engine::{
        events::{
            custom::CustomType as _,
            operations::{OpOutcome, Operation},
        },
        network::Endpoint,
        observe::trace::host_notes::{HostActivity, HostNote},
    },
    report::{
        causality::{
            faults::{Faults, node_at},
            trace::end_of,
        },
        panic::shown_name,
        prelude::*,
        text::sanitize,
    },
    vocabulary::calls::Call,
};

/// A run with no more requests than these was written or shrunk for all of them.
const FEW_REQUESTS: usize = 5;
const LOG_EVENTS_MAX: usize = 6;
const OPERATOR_STEPS_MAX: usize = 12;
const OPENED_FILES_MAX: usize = 4;

/// A step, with the latest event before it. That orders the steps of one instant.
struct Placed {
    after: EventId,
    step: Step,
}

/// The parts of a run from which its story is told.
struct Teller<'a> {
    run: &'a Run,
    wording: Wording<'a>,
    citations: &'a [Citation],
    requests: Vec<&'a HistoryEntry>,
    /// The time of the first request or citation.
    since: Time,
    /// The last event that the witness cites, or that precedes its deadline.
    horizon: EventId,
}

impl Placed {
    fn of(step: Step) -> Self {
        Self { after: step.event.expect("the step has an event"), step }
    }

    fn at_note(note: &HostNote, step: Step) -> Self {
        Self { after: note.after, step }
    }
}

/// Returns the story of a violation. `unneeded` has the indexes of the fault rules to leave out.
pub(super) fn story(
    run: &Run,
    result: &CheckResult,
    witness: &Witness,
    unneeded: &[usize],
) -> Story {
    crate::base::playground_module::not_in_playground();
    let faults = Faults::of(run);
    let finding = run.finding(result.property);
    let mut teller = Teller::new(run, &faults, &witness.citations, requests_of(run, witness));
    if finding.kind != FindingKind::Occurred {
        teller.extend_to(finding.deadline.map_or(Time::MAX, |limit| limit.due_at));
    }
    let mut placed: Vec<Placed> =
        teller.requests.iter().map(|it| teller.request_step(it)).collect();
    let (fault_steps, file_crash) = teller.fault_steps(unneeded);
    placed.extend(fault_steps);
    placed.extend(teller.trail_steps());
    placed.extend(teller.log_event_steps(&finding.names));
    placed.extend(teller.operator_steps());
    for citation in &witness.citations {
        teller.add_citation(citation, &mut placed);
    }
    placed.order_by_key(|it| (it.step.at, it.after));

    let steps = placed.into_iter().map(|it| it.step).collect();
    Story {
        property: result.property,
        name: shown_name(result),
        violation: sanitize(&witness.sentence.replace('\n', " ")),
        file_crash,
        ..Story::of_steps(steps)
    }
}

/// Returns the sentence that a story would have for each fault and request, by its first event.
pub(in crate::report) fn cluster_sentences(run: &Run) -> Table<EventId, String> {
    let faults = Faults::of(run);
    let teller = Teller::new(run, &faults, &[], Vec::new());
    let of_faults = faults.lasting().map(|(_, it)| (it.entry.event, teller.fault_step(it).text));
    let of_requests = run.history.iter().map(|call| {
        let server = run.catalog.node(teller.receiver_of(call));
        (call.invoked, format!("{} asked {server} to {}", call.client, teller.request_text(call)))
    });
    of_faults.chain(of_requests).collect()
}

/// Returns the key and the value of a write. An item has no key, and the value of a call is its number.
fn written(call: &HistoryEntry) -> Option<(Option<u32>, i64)> {
    match call.operation {
        Operation::Own { kind, .. } if kind == Call::INFO.kind => Some((None, call.op.0.into())),
        Operation::Append { value, .. } => Some((None, value)),
        Operation::Write { key, value } | Operation::Cas { key, value, .. } => {
            Some((Some(key), value))
        }
        _ => None,
    }
}

/// Returns the requests that a witness cites, and for each read the last write that it should have seen.
fn requests_of<'a>(run: &'a Run, witness: &Witness) -> Vec<&'a HistoryEntry> {
    if run.history.len() <= FEW_REQUESTS {
        return run.history.iter().collect();
    }
    let mut requests = run.cited_requests(witness);
    for read in requests.clone() {
        let Operation::Read { key } = read.operation else { continue };
        let acknowledged_at = |call: &&HistoryEntry| match (written(call), call.ending) {
            (Some((Some(own), _)), Some((at, OpOutcome::Ok(_)))) if own == key => {
                Some(at).filter(|at| *at <= read.invoked_at)
            }
            _ => None,
        };
        let earlier = run.history.iter().filter(|call| acknowledged_at(call).is_some());
        requests.extend(earlier.max_by_key(acknowledged_at));
    }
    requests.order_by_key(|call| call.invoked);
    requests.dedup_by_key(|call| call.op);
    requests
}

impl<'a> Teller<'a> {
    fn new(
        run: &'a Run,
        faults: &'a Faults<'a>,
        citations: &'a [Citation],
        requests: Vec<&'a HistoryEntry>,
    ) -> Self {
        let cited_times = citations.iter().map(|citation| citation.at);
        let since = cited_times.chain(requests.iter().map(|call| call.invoked_at)).min();
        let last_cited = citations.iter().map(|citation| citation.event).max();
        Self {
            run,
            wording: Wording::of(run, faults),
            citations,
            requests,
            since: since.unwrap_or(Time::ZERO),
            horizon: last_cited.unwrap_or(EventId(u32::MAX)),
        }
    }

    /// Lets the story go on until a deadline, since a fault after the last cited event may be its cause.
    fn extend_to(&mut self, deadline: Time) {
        let earlier = self.run.entries.iter().rfind(|entry| entry.at <= deadline);
        self.horizon = self.horizon.max(earlier.map_or(self.horizon, |entry| entry.event));
    }

    /// Iterates over the notes up to the violation.
    fn notes(&self) -> impl DoubleEndedIterator<Item = &'a HostNote> + use<'a> {
        let notes = &self.run.details.host_notes;
        notes[..notes.partition_point(|note| note.after <= self.horizon)].iter()
    }

    fn step_of_note(&self, note: &HostNote, predicate: &str) -> Step {
        self.step_of_host(note.host, note.at, predicate)
    }

    fn step_of_host(&self, host: Endpoint, at: Time, predicate: &str) -> Step {
        let text = format!("{} {predicate}", self.run.catalog.endpoint(host));
        Step::new(node_at(self.run, host), &text, Shape::Note(host).mark(at, predicate))
    }

    fn is_cited(&self, event: EventId) -> bool {
        self.citations.iter().any(|citation| citation.event == event)
    }

    fn request_step(&self, call: &HistoryEntry) -> Placed {
        let is_cited = self.is_cited(call.invoked)
            || end_of(self.run, call).is_some_and(|end| self.is_cited(end.event));
        let kind = if is_cited { StepKind::Evidence } else { StepKind::Action };
        let step = self.wording.call_step_to(self.receiver_of(call), self.request_text(call), call);
        Placed::of(step.of_kind(kind))
    }

    fn request_text(&self, call: &HistoryEntry) -> String {
        match call.operation {
            Operation::Append { value, .. } => format!("add the item {value} ({})", call.op),
            _ if call.operation.called_name().is_some() => {
                format!("run {} ({})", self.wording.operation_text(call), call.op)
            }
            _ => format!("{} ({})", self.wording.operation_text(call), call.op),
        }
    }

    /// Returns the server that has got a request. A driver may send a write to another than the named one.
    fn receiver_of(&self, call: &HistoryEntry) -> NodeId {
        let Some((_, own)) = written(call) else { return call.node };
        let driver = Endpoint(self.run.catalog.nodes.len() as u16 + call.client.0);
        let notes = &self.run.details.host_notes;
        let until = call.ending.map_or(Time::MAX, |(at, _)| at);
        let earlier = notes[..notes.partition_point(|note| note.at <= until)].iter().rev();
        for note in earlier.take_while(|note| call.invoked_at <= note.at) {
            if let HostActivity::Sent { value, to, .. } = note.activity
                && (note.host, value) == (driver, own)
            {
                return to;
            }
        }
        call.node
    }

    /// Tells the last occurrence of each log event before the story begins, and the first ones in it. Of
    /// the events that a rule names, its witness cites those that matter. An event with a client's value
    /// is told only if that value is one of the story's.
    fn log_event_steps(&self, of_rule: &[Symbol]) -> Vec<Placed> {
        let mut earlier = Table::new();
        let mut later = Vec::new();
        let mut own = Vec::new();
        for note in self.notes() {
            let HostActivity::Logged { name, fields, values } = &note.activity else { continue };
            let is_own = values.iter().any(|value| self.name_of_value(*value).is_some());
            if of_rule.contains(&Symbol::new(name)) || !values.is_empty() && !is_own {
                continue;
            }
            let fields = if fields.is_empty() { String::new() } else { format!(" ({fields})") };
            let step = self.step_of_note(note, &format!("logged the event {name}{fields}"));
            let placed = Placed::at_note(note, step.in_event(note.after));
            if is_own {
                own.push(placed);
            } else if note.at < self.since {
                earlier.insert(*name, placed);
            } else if later.len() < LOG_EVENTS_MAX {
                later.push(placed);
            }
        }
        own.truncate(LOG_EVENTS_MAX);
        earlier.into_iter().map(|(_, placed)| placed).chain(later).chain(own).collect()
    }

    fn operator_steps(&self) -> Vec<Placed> {
        let steps = self.notes().rev().filter_map(|note| {
            let HostActivity::Operated(predicate) = &note.activity else { return None };
            Some(Placed::at_note(note, self.step_of_note(note, predicate).in_event(note.after)))
        });
        steps.take(OPERATOR_STEPS_MAX).collect()
    }

    /// Tells a cited event, unless it belongs to a request or is a fault.
    fn add_citation(&self, citation: &Citation, placed: &mut Vec<Placed>) {
        let Some(entry) = self.run.entry(citation.event) else { return };
        let step = match entry.kind {
            TraceKind::Invoke | TraceKind::End | TraceKind::Crash => return,
            TraceKind::Boot => self.boot_step(entry),
            _ => {
                placed.extend(self.last_output(entry));
                let says = self.predicate_of(citation);
                match node_at(self.run, entry.who) {
                    Some(_) => self.wording.cited_step(&Citation { says, ..citation.clone() }),
                    // A server has stated this fact for a driver.
                    None => self.step_of_host(entry.who, entry.at, &says).in_event(entry.event),
                }
            }
        };
        placed.push(Placed::of(step.of_kind(StepKind::Evidence)));
    }

    fn predicate_of(&self, citation: &Citation) -> String {
        let is_logged = |name: &str| self.run.catalog.steps.iter().any(|step| step.name == name);
        match self.run.cited_event(citation) {
            Some(event) if is_logged(&event.name) => format!("logged the event {}", citation.says),
            _ => citation.says.clone() + &self.items_clause(citation),
        }
    }

    fn boot_step(&self, boot: &TraceEntry) -> Step {
        let node = NodeId(boot.who.0);
        let files = self.run.details.files_read(node, boot.event..=self.horizon);
        let latest = &files[files.len().saturating_sub(OPENED_FILES_MAX)..];
        let names: Vec<String> = latest.iter().map(ToString::to_string).collect();
        let verb = if boot.at == Time::ZERO { "started" } else { "restarted" };
        let predicate = match files.len() {
            0 => verb.to_owned(),
            1..=OPENED_FILES_MAX => format!("{verb}, and opened {}", and_list(&names)),
            count => format!("{verb}, and opened {count} files, last {}", and_list(&names)),
        };
        Step::of_node(self.run, node, boot.at, &predicate).in_event(boot.event)
    }

    /// Tells the lines that may say why a server has exited, or has not recovered.
    fn last_output(&self, cited: &TraceEntry) -> Vec<Placed> {
        let mut steps = Vec::new();
        for note in self.notes().filter(|note| note.after == cited.event) {
            let HostActivity::Failed { output } = &note.activity else { continue };
            for (at, text) in output {
                let predicate = format!("printed \"{}\"", text.trim());
                let step = Step::of_node(self.run, NodeId(note.host.0), *at, &predicate);
                steps.push(Placed::at_note(note, step));
            }
        }
        steps
    }

    /// Returns whether the witness is that this server has exited, or has not recovered.
    fn has_failed(&self, server: Endpoint) -> bool {
        self.notes().any(|note| {
            matches!(note.activity, HostActivity::Failed { .. })
                && note.host == server
                && self.is_cited(note.after)
        })
    }
}

//! Puts one turn of a user's protocol into words: its input, its changes and its effects.
//!
//! ```text
//!   n2 received Prepare(ballot 21) from n1: promised 13 → 21; wrote Promised(ballot 21) without a sync
//!   n2 restarted without its unsynced record Promised(ballot 21): promised 21 → 13
//!   n3 received Version(2) from n2, and panicked
//! ```

use super::{
    and_list,
    events::payload_text,
    protocol::ProtocolSlice,
    responses::{Request, name_of_request},
    selection::Candidate,
    step::Shape,
    traced::list_files_read,
};
use crate::{
    base::order::Order as _,
    checkers::support::wording::round_times,
    engine::{
        api::engine_error::is_engine_error, observe::differences::FieldChange,
        sim::progress::is_hang,
    },
    report::{
        causality::{
            faults::node_at,
            graph::{EdgeKind, Path, Vertex},
        },
        event_format::describe_lost_records,
        prelude::*,
        text::sanitize,
    },
};
use std::cmp::Reverse;

/// The numbers of synced records and of reads that a step lists.
const RECORDS_MAX: usize = 2;
const READS_MAX: usize = 3;
/// Changes with more characters may be clipped on a screen.
const CHANGES_CHARS_MAX: usize = 110;
const RECORD_CHARS_MAX: usize = 32;
/// A story almost always has room for the steps up to this distance.
const NEAR_DISTANCE: u32 = 2;

impl ProtocolSlice<'_> {
    /// Returns `None` for a first boot that is not cited, and whose messages no step receives. A turn
    /// lists its timers if it is cited, has done nothing else, or has put off a timeout that matters.
    pub(super) fn turn(&self, path: &Path, input: &TraceEntry) -> Option<Candidate> {
        let run = self.graph.run;
        let is_cited = path.edge.kind == EdgeKind::Cited;
        let is_received = self.sends(input).any(|send| self.distance_of_receipt(send).is_some());
        if self.graph.is_first_boot(input.event) && !is_cited && !is_received {
            return None;
        }
        // Nothing is known of a timer whose handler a crash has stopped before any effect.
        let is_blank = self.graph.turns.effects(input).iter().all(|it| it.kind == TraceKind::Crash)
            && run.details.changed_by(input.event).is_empty();
        if input.kind == TraceKind::Timer && self.is_interrupted(input) && is_blank && !is_cited {
            return None;
        }
        // The step that receives its result says enough about a node's message to itself.
        let is_own = input.kind == TraceKind::Deliver && input.who == input.peer;
        let only_sends =
            self.graph.turns.effects(input).iter().all(|it| it.kind == TraceKind::Send);
        if is_own && only_sends && !is_cited && !self.graph.has_effect(input) {
            return None;
        }
        let occasion = self.occasion(input);
        let (summary, predicate) = if self.graph.last_input == Some(input.event) {
            let (reads, ending) = (self.last_reads(input), self.ending());
            (ending.to_owned(), format!("{occasion}{reads}, and {ending}"))
        } else {
            let mut details = self.turn_details(input);
            let is_boot = input.kind == TraceKind::Boot;
            if (is_cited || details.is_empty()) && !is_boot
                || self.graph.postpones_timeout(input.event)
            {
                details.extend(self.timers_set_by(input));
            }
            let reads = self.recovered_files(input);
            match (details.join("; "), is_boot) {
                (summary, _) if !summary.is_empty() => {
                    (summary.clone(), format!("{occasion}{reads}: {summary}"))
                }
                (_, false) => ("no change".to_owned(), format!("{occasion}: no change")),
                (_, true) => (String::new(), format!("{occasion}{reads}")),
            }
        };

        let node = NodeId(input.who.0);
        let mut step = Step::of_node(run, node, input.at, &predicate).in_event(input.event);
        if input.kind == TraceKind::Deliver && input.who != input.peer {
            // The arrow names the message, so the note need not.
            step.inputs = vec![self.message_mark(input)];
            step.marks = vec![Shape::Note(input.who).mark(input.at, &summary)];
        }
        step.operation = run.operation(input).filter(|_| node_at(run, input.peer).is_none());

        let has_changes = !run.details.changed_by(input.event).is_empty();
        let is_needed = self.graph.is_sliced() || self.graph.is_waiting && self.is_required(path);
        let mut candidate = Candidate::on(path, step).alone_if(has_changes || is_needed);
        let offset = sanitize(&format!("{} {occasion}", run.catalog.node(node))).len();
        candidate.request = self.request_of_input(input, offset);
        Some(candidate)
    }

    fn request_of_input(&self, input: &TraceEntry, offset: usize) -> Option<Request> {
        if input.kind != TraceKind::Deliver {
            return None;
        }
        let receipt = self.request_behind(input)?;
        let sender = self.graph.turns.input(receipt.cause).filter(|it| self.lists_sends(it));
        let sender = sender.map(|turn| Vertex::Turn(turn.event));
        let name = name_of_request(self.graph.run, receipt);
        Some(Request {
            receipt: receipt.event,
            name,
            is_first_only: false,
            sender,
            arrow: None,
            offset: Some(offset),
        })
    }

    fn crash_before(&self, input: &TraceEntry) -> Option<EventId> {
        let (_, crash) = self.graph.faults.crash_before(NodeId(input.who.0), input.event)?;
        Some(crash.entry.event)
    }

    fn occasion(&self, input: &TraceEntry) -> String {
        let run = self.graph.run;
        match (input.kind, self.crash_before(input)) {
            (TraceKind::Boot, None) => "started".to_owned(),
            (TraceKind::Boot, Some(crash)) => {
                let mut lost = self.graph.lost_records(crash);
                for record in &mut lost {
                    if let Some(caption) = run.details.caption(record.written) {
                        record.text = format!("\"{}\"", caption.replace('"', "'"));
                    }
                }
                match describe_lost_records(&lost) {
                    Some(lost) => format!("restarted without {lost}"),
                    None => "restarted".to_owned(),
                }
            }
            (TraceKind::Timer, _) => format!("handled its timer {}", payload_text(run, input)),
            _ => self.receipt(input),
        }
    }

    /// Returns how the last handler of a run that has panicked ended.
    fn ending(&self) -> &'static str {
        let run = self.graph.run;
        match run.panic_message() {
            Some(message) if is_hang(message) => "did not return",
            Some(message) if is_engine_error(message) => "got an error from its storage engine",
            _ if run.details.has_wrecked_node => "panicked",
            _ => "a check of the result panicked",
        }
    }

    /// Returns a clause about what the handler that has panicked had read, or nothing.
    fn last_reads(&self, input: &TraceEntry) -> String {
        if !self.graph.run.catalog.traced_program.is_empty() {
            let files = list_files_read(self.graph.run, input);
            return files.map(|files| format!(", read {files}")).unwrap_or_default();
        }
        let reads = &self.graph.run.details.last_reads;
        let last = reads[reads.len().saturating_sub(READS_MAX)..].iter();
        let last: Vec<String> = last.map(|(file, range)| format!("{file}[{range:?}]")).collect();
        match reads.len() {
            0 => String::new(),
            1..=READS_MAX => format!(", read {}", and_list(&last)),
            _ => format!(", last read {}", and_list(&last)),
        }
    }

    /// Returns a clause about the files that a boot has read, or nothing.
    fn recovered_files(&self, input: &TraceEntry) -> String {
        if input.kind != TraceKind::Boot {
            return String::new();
        }
        let files = list_files_read(self.graph.run, input);
        files.map(|files| format!(", and read {files}")).unwrap_or_default()
    }

    fn receipt(&self, input: &TraceEntry) -> String {
        let run = self.graph.run;
        let turns = &self.graph.turns;
        if input.who == input.peer {
            return format!("received its own {}", payload_text(run, input));
        }
        let request = run.operation(input).filter(|_| node_at(run, input.peer).is_none());
        let call = run.history.iter().find(|call| Some(call.op) == request);
        let content = match call {
            Some(call) => format!("the request {}", self.wording.request_text(call)),
            None => payload_text(run, input),
        };
        let mut text = format!("received {content} from {}", run.catalog.endpoint(input.peer));
        if self.graph.is_repeated(input) {
            text += &self.repetition_of(input);
        } else if let Some(send) = turns.send(input).filter(|_| turns.is_late(input)) {
            text += &format!(", sent at {}", send.at.as_seconds_text(3));
        }
        text
    }

    /// Lists the changed fields, the synced records, those that a crash later lost, the responses and
    /// the messages.
    fn turn_details(&self, input: &TraceEntry) -> Vec<String> {
        let run = self.graph.run;
        let effects = self.graph.turns.effects(input);
        let mut details = Vec::from_iter(self.describe_changes(input));

        let synced = effects.iter().filter(|effect| effect.kind == TraceKind::Force);
        let mut records: Vec<String> = synced.map(|record| self.record_text(record)).collect();
        if RECORDS_MAX < records.len() {
            let others = records.split_off(RECORDS_MAX).len();
            records.push(format!("{others} more"));
        }
        if !records.is_empty() {
            details.push(format!("synced {}", and_list(&records)));
        }

        for effect in effects {
            match effect.kind {
                TraceKind::Write if run.details.is_lost(effect.event) => {
                    details.push(format!("wrote {} without a sync", payload_text(run, effect)));
                }
                TraceKind::Reply => details.push(self.describe_reply(input, effect)),
                _ => {}
            }
        }
        if self.lists_sends(input) {
            for (label, names) in self.receivers(input) {
                let message = run.catalog.messages.name(label);
                details.push(format!("sent {message} to {}", and_list(&names)));
            }
        }
        if self.graph.depends_on_clock(input.event) {
            details.push("depended on its clock".to_owned());
        }
        if self.is_interrupted(input) {
            details.push("the crash cut this handler short".to_owned());
        }
        details
    }

    /// Describes a synced record. The changes before it already have the content of a long one.
    fn record_text(&self, record: &TraceEntry) -> String {
        let run = self.graph.run;
        match payload_text(run, record) {
            text if text.len() <= RECORD_CHARS_MAX => text,
            _ => run.catalog.records.name(record.label).to_string(),
        }
    }

    /// If the changes are too long, truncations come first, and then the fields that most cited turns
    /// change. The invariant is likeliest to depend on these.
    fn describe_changes(&self, input: &TraceEntry) -> Option<String> {
        let mut changes: Vec<_> = self.graph.run.details.changed_by(input.event).iter().collect();
        let whole = FieldChange::join(changes.iter().copied());
        if whole.len() <= CHANGES_CHARS_MAX {
            return (!changes.is_empty()).then_some(whole);
        }
        let mut ranked: Vec<_> = changes.drain(..).enumerate().collect();
        ranked.order_by_key(|(index, change)| {
            (change.truncated_to().is_none(), Reverse(self.citations_of(&change.field)), *index)
        });
        // A long first change still leaves room for short ones, such as that of a node's role.
        let first_length = FieldChange::join([ranked[0].1]).len();
        let length_max = CHANGES_CHARS_MAX.max(first_length + CHANGES_CHARS_MAX / 2);
        for (_, change) in &ranked {
            changes.push(change);
            if length_max < FieldChange::join(changes.iter().copied()).len() {
                changes.pop();
            }
        }
        let listed = FieldChange::join(changes.iter().copied());
        Some(match ranked.len() - changes.len() {
            0 => listed,
            others => format!("{listed} and {others} more"),
        })
    }

    /// Returns the number of cited turns that change a field.
    fn citations_of(&self, field: &str) -> usize {
        let details = &self.graph.run.details;
        let cited = self.graph.witness.citations.iter().map(|it| details.changed_by(it.event));
        cited.filter(|changes| changes.iter().any(|change| change.affects(field))).count()
    }

    /// Describes a response to a client, with its request unless the turn has just received that.
    fn describe_reply(&self, input: &TraceEntry, reply: &TraceEntry) -> String {
        let run = self.graph.run;
        let request = run.operation(reply);
        let is_own = node_at(run, input.peer).is_none() && run.operation(input) == request;
        match run.history.iter().find(|call| Some(call.op) == request).filter(|_| !is_own) {
            Some(call) => {
                format!("answered that {} ({})", reply.text, self.wording.operation_text(call))
            }
            None => format!("answered that {}", reply.text),
        }
    }

    fn sends(&self, input: &TraceEntry) -> impl Iterator<Item = &TraceEntry> {
        self.graph.turns.effects(input).iter().copied().filter(|it| it.kind == TraceKind::Send)
    }

    /// Returns each type of message that a turn sent, with the names of its receivers.
    fn receivers(&self, input: &TraceEntry) -> Vec<(u16, Vec<String>)> {
        let mut receivers: Vec<(u16, Vec<String>)> = Vec::new();
        for send in self.sends(input).filter(|send| !self.is_routine(send, input)) {
            let receiver = self.graph.run.catalog.endpoint(send.peer);
            match receivers.iter_mut().find(|(label, _)| *label == send.label) {
                Some((_, names)) if names.contains(&receiver) => {}
                Some((_, names)) => names.push(receiver),
                None => receivers.push((send.label, vec![receiver])),
            }
        }
        receivers
    }

    /// Returns whether a slice needs a timer's turn for its changes, and no message of this type from it.
    fn is_routine(&self, send: &TraceEntry, input: &TraceEntry) -> bool {
        let graph = self.graph;
        let is_told = |own: &TraceEntry| {
            self.slice.vertices.keys().any(|vertex| match *vertex {
                Vertex::Turn(end) | Vertex::InFlight(end, _) => graph.entry(end).cause == own.event,
                Vertex::Fault(index) => {
                    let entry = graph.faults.all[index].entry;
                    [entry.event, entry.cause].contains(&own.event)
                }
                _ => false,
            })
        };
        graph.is_in_series(input)
            && !self.sends(input).filter(|it| it.label == send.label).any(is_told)
    }

    /// A later step that receives one of its messages says enough about a turn that has changes.
    fn lists_sends(&self, input: &TraceEntry) -> bool {
        let is_told = |send| self.distance_of_receipt(send).is_some_and(|it| it <= NEAR_DISTANCE);
        self.graph.run.details.changed_by(input.event).is_empty()
            || !self.sends(input).any(is_told)
            || 1 < self.receivers(input).len()
            || self.is_interrupted(input)
    }

    fn is_interrupted(&self, input: &TraceEntry) -> bool {
        let mut causes = self.graph.run.details.changes.iter().flat_map(|it| &it.interrupted);
        causes.any(|cause| self.graph.turns.input(*cause).is_some_and(|it| it.event == input.event))
    }

    fn timers_set_by(&self, input: &TraceEntry) -> impl Iterator<Item = String> {
        let all = self.graph.run.details.changes.iter().flat_map(|changes| &changes.timers);
        let turn_of = |cause| self.graph.turns.input(cause).map(|turn| turn.event);
        all.filter(move |timer| {
            input.event <= timer.cause && turn_of(timer.cause) == Some(input.event)
        })
        .map(|timer| round_times(format!("set its timer {} to {}", timer.text, timer.delay)))
    }

    /// Returns the distance of the turn that receives a message, if the slice has it.
    fn distance_of_receipt(&self, send: &TraceEntry) -> Option<u32> {
        self.slice.vertices.iter().find_map(|(vertex, path)| match *vertex {
            Vertex::Turn(input) if self.graph.entry(input).cause == send.event => {
                Some(path.distance)
            }
            _ => None,
        })
    }
}

//! The story of a run without a violation: one client request, and what it has survived.
//!
//! ```text
//!   0.010s   client1 asked p to write 1 to key 1 (o1) → succeeded at 0.014s
//!   0.030s ✖ p crashed and was down for 100ms
//!   0.130s   p restarted, and replayed records 1 and 2
//! ```
//!
//! `causality` chooses the request of a protocol. Its steps have the words of a failure's story.

use super::{
    Key, Story,
    events::Wording,
    follow,
    protocol::ProtocolSlice,
    selection::{merge, select},
    step::{ArrowStyle, Mark, Shape},
};
use crate::{
    causality::{
        faults::{Faults, node_at},
        protocol::{Occasion, ProtocolGraph},
        system::executions::REQUEST,
    },
    engine::events::operations::{OpOutcome, Operation},
    report::prelude::*,
};

/// For each distance, the number of steps up to which the story takes one at that distance.
const ROOM: [usize; 6] = [12, 12, 11, 8, 6, 4];
/// The number of a system's steps that are shown: about as many as the story of a failure has.
const SYSTEM_STEPS_MAX: usize = 16;
/// The number of a system's requests that are searched for each kind of fault. Each search reads the whole run.
const SYSTEM_REQUESTS_MAX: usize = 4;

pub(crate) struct RequestStory {
    pub(crate) story: Story,
    pub(crate) occasion: Occasion,
}

impl RequestStory {
    /// Returns `None` if the run has no request. It must be recorded in full.
    pub(crate) fn of(run: &Run) -> Option<Self> {
        if run.is_unrecorded() {
            return None;
        }
        let faults = Faults::of(run);
        let wording = Wording::of(run, &faults);
        if run.catalog.is_system() {
            return Self::of_system(&wording);
        }

        let (graph, slice, occasion) = ProtocolGraph::of_request(run, &faults)?;
        let worded = ProtocolSlice::new(&graph, &slice, &wording, "");
        let mut steps = merge(run, &select(run, worded.candidates(), &ROOM).told);
        add_requests_of_replies(&worded, &mut steps);
        worded.add_causes(&mut steps);
        Some(Self { story: Story::of_steps(steps), occasion })
    }

    fn of_system(wording: &Wording<'_>) -> Option<Self> {
        let run = wording.run;
        let lasting: Vec<Time> = wording.faults.lasting().map(|(_, it)| it.entry.at).collect();
        let of_messages = wording.faults.of_messages(Time::ZERO..=Time::MAX);
        let of_messages: Vec<Time> = of_messages.map(|(_, it)| it.entry.at).collect();
        for call in calls_open_at(run, &lasting).chain(calls_open_at(run, &of_messages)) {
            let steps = system_steps(wording, call);
            if steps.iter().any(|step| step.kind == StepKind::Fault) {
                return Some(Self { story: Story::of_steps(steps), occasion: Occasion::Fault });
            }
        }

        // A read comes last, since it shows less of a system than a change does.
        let call = run.history.iter().min_by_key(|call| {
            let has_succeeded = matches!(call.ending, Some((_, OpOutcome::Ok(_))));
            (!has_succeeded, matches!(call.operation, Operation::Read { .. }))
        })?;
        let story = Story::of_steps(system_steps(wording, call));
        Some(Self { story, occasion: Occasion::Ordinary })
    }

    /// Says which request the story follows.
    pub(in crate::report) const fn heading(&self) -> &'static str {
        match self.occasion {
            Occasion::Fault => "A request that a fault hit",
            Occasion::Refusal => "A request that was refused or compensated",
            Occasion::Ordinary => "One request",
        }
    }
}

/// Returns the first calls for which a client was waiting at one of these times, which are in order.
fn calls_open_at<'r>(run: &'r Run, times: &[Time]) -> impl Iterator<Item = &'r HistoryEntry> {
    let open = run.history.iter().filter(move |call| {
        let next = times.get(times.partition_point(|at| *at < call.invoked_at));
        next.is_some_and(|next| call.ending.is_none_or(|(ended_at, _)| *next <= ended_at))
    });
    open.take(SYSTEM_REQUESTS_MAX)
}

fn system_steps(wording: &Wording<'_>, call: &HistoryEntry) -> Vec<Step> {
    let work = follow(wording.run, &Key::new(REQUEST, &call.op.0.to_string()));
    [wording.call_step(call)].into_iter().chain(work).take(SYSTEM_STEPS_MAX).collect()
}

/// Draws the message that each reply answers, unless a step has it among its repetitions.
fn add_requests_of_replies(worded: &ProtocolSlice<'_>, steps: &mut [Step]) {
    for index in 0..steps.len() {
        let arrows = steps[index].marks.iter().chain(&steps[index].inputs);
        let receipts = arrows.filter_map(|reply| request_behind(worded.graph, reply));
        let mut requests: Vec<Mark> = receipts.map(|it| worded.message_mark(it)).collect();
        requests.retain(|request| !steps.iter().any(|step| step.repeats(request)));
        steps[index].inputs.splice(..0, requests);
    }
}

/// Returns the receipt that made a node send an arrow, if it came from the arrow's receiver.
fn request_behind<'a>(graph: &ProtocolGraph<'a>, reply: &Mark) -> Option<&'a TraceEntry> {
    let Shape::Arrow { from, to, style: ArrowStyle::Message | ArrowStyle::Lost } = reply.shape
    else {
        return None;
    };
    let entry = graph.run.entry(reply.event?)?;
    let input = graph.turns.input(entry.cause)?;
    let is_request = (input.kind, input.who, input.peer) == (TraceKind::Deliver, from, to);
    let is_between_nodes = from != to && node_at(graph.run, to).is_some();
    // A poll asks for whatever comes next, and tells nothing about the request.
    let is_poll = graph.turns.subjects(input.event).is_empty() && !graph.run.catalog.is_users;
    (is_request && is_between_nodes && !is_poll).then_some(input)
}

//! The story of a run without a violation: one client request, and what it has survived. The story
//! of a short script has all its requests.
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
    scripted,
    selection::{Candidate, merge, select},
    step::{ArrowStyle, Mark, Shape},
    storage,
};
use crate::{
    engine::events::operations::{OpOutcome, Operation},
    report::{
        causality::{
            faults::{Faults, node_at},
            graph::Vertex,
            protocol::{Occasion, ProtocolGraph, is_short_script},
            system::executions::REQUEST,
        },
        prelude::*,
    },
};

/// For each distance, the number of steps up to which the story takes one at that distance.
const ROOM: [usize; 6] = [12, 12, 11, 8, 6, 4];
/// The further steps for each further request or fault of a short script.
const SCRIPT_ROOM: usize = 2;
/// The number of a system's steps that are shown: about as many as the story of a failure has.
const SYSTEM_STEPS_MAX: usize = 16;
/// The number of a system's requests that are searched for each kind of fault. Each search reads the whole run.
const SYSTEM_REQUESTS_MAX: usize = 4;

pub(crate) struct RequestStory {
    pub(crate) story: Story,
    pub(crate) occasion: Occasion,
    /// Says which requests the story follows.
    pub(in crate::report) heading: &'static str,
}

impl RequestStory {
    /// Returns `None` if the run has no request. It must be recorded in full.
    pub(crate) fn of(run: &Run) -> Option<Self> {
        if run.is_unrecorded() {
            return None;
        }
        let faults = Faults::of(run);
        let wording = Wording::of(run, &faults);
        if is_short_script(run) && !run.history.is_empty() {
            return Some(Self::of_script(&wording));
        }
        if run.catalog.is_system() {
            return Self::of_system(&wording);
        }

        let (graph, slice, occasion) = ProtocolGraph::of_request(run, &faults)?;
        let worded = ProtocolSlice::new(&graph, &slice, &wording, "");
        let mut offered = worded.candidates();
        let crashes = offered.iter().filter_map(|it| run.entry(it.step.event?));
        let outcomes: Vec<_> = crashes.filter_map(|it| storage::crash_outcome(run, it)).collect();
        offered.extend(outcomes);
        Some(Self::new(worded.select(offered, &ROOM), occasion))
    }

    fn new(steps: Vec<Step>, occasion: Occasion) -> Self {
        let heading = match occasion {
            Occasion::Fault => "A request that a fault hit",
            Occasion::Refusal => "A request that was refused or compensated",
            Occasion::Ordinary => "One request",
        };
        Self { story: Story::of_steps(steps), occasion, heading }
    }

    /// Returns the story of all requests and faults.
    fn of_script(wording: &Wording<'_>) -> Self {
        let run = wording.run;
        let requests = run.history.len();
        let outages = wording.faults.lasting().count();
        let (steps, occasion) = if run.catalog.is_system() {
            let mut offered = Vec::new();
            for (index, call) in run.history.iter().enumerate() {
                offered.push(Candidate::new(Some(Vertex::Call(index)), wording.call_step(call)));
                let work = system_work(wording, call).into_iter();
                let work = work.filter(|step| step.kind != StepKind::Fault);
                let share = work.take(SYSTEM_STEPS_MAX.div_ceil(requests));
                offered.extend(share.map(|step| Candidate::new(None, step).required()));
            }
            offered.extend(scripted::steps(wording, &offered, Time::MAX));
            (merge(run, &select(run, offered, &ROOM).told), Occasion::Ordinary)
        } else {
            let (graph, slices) = ProtocolGraph::of_script(run, wording.faults);
            let worded = ProtocolSlice::new(&graph, &slices.work, wording, "");
            let mut offered = worded.candidates();
            let main = ProtocolSlice::new(&graph, &slices.main, wording, "").candidates();
            let told = select(run, main, &ROOM).told;
            let told: Set<Vertex> = told.into_iter().flat_map(|it| it.vertices).collect();
            let is_told = |it: &&Candidate| it.vertices.iter().any(|it| told.contains(it));
            let required: Vec<_> = offered.iter().filter(is_told).cloned().collect();
            offered.extend(required.into_iter().map(Candidate::required));
            offered.extend(scripted::steps(wording, &offered, Time::MAX));
            let room =
                ROOM.map(|room| room + SCRIPT_ROOM * (requests - 1 + outages.saturating_sub(1)));
            (worded.select(offered, &room), slices.occasion)
        };

        let has_fault = steps.iter().any(|step| step.kind == StepKind::Fault);
        let story = Self::new(steps, if has_fault { Occasion::Fault } else { occasion });
        if requests == 1 { story } else { Self { heading: "All requests", ..story } }
    }

    fn of_system(wording: &Wording<'_>) -> Option<Self> {
        let run = wording.run;
        let lasting: Vec<Time> = wording.faults.lasting().map(|(_, it)| it.entry.at).collect();
        let of_messages = wording.faults.of_messages(Time::ZERO..=Time::MAX);
        let of_messages: Vec<Time> = of_messages.map(|(_, it)| it.entry.at).collect();
        for call in calls_open_at(run, &lasting).chain(calls_open_at(run, &of_messages)) {
            let steps = system_steps(wording, call);
            if steps.iter().any(|step| step.kind == StepKind::Fault) {
                return Some(Self::new(steps, Occasion::Fault));
            }
        }

        // A read comes last, since it shows less of a system than a change does.
        let call = run.history.iter().min_by_key(|call| {
            let has_succeeded = matches!(call.ending, Some((_, OpOutcome::Ok(_))));
            (!has_succeeded, matches!(call.operation, Operation::Read { .. }))
        })?;
        Some(Self::new(system_steps(wording, call), Occasion::Ordinary))
    }
}

impl ProtocolSlice<'_> {
    fn select(&self, offered: Vec<Candidate>, room: &[usize]) -> Vec<Step> {
        let run = self.graph.run;
        let mut steps = merge(run, &select(run, offered, room).told);
        add_requests_of_replies(self, &mut steps);
        self.add_causes(&mut steps);
        steps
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

pub(super) fn system_work(wording: &Wording<'_>, call: &HistoryEntry) -> Vec<Step> {
    follow(wording.run, &Key::new(REQUEST, &call.op.0.to_string()))
}

fn system_steps(wording: &Wording<'_>, call: &HistoryEntry) -> Vec<Step> {
    let work = system_work(wording, call);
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
    // A poll asks for whatever comes next, and so does the acknowledgement of another event.
    let [asked, answered] = [input, entry].map(|it| graph.turns.subjects(it.event));
    let is_poll = !asked.iter().any(|it| answered.contains(it)) && !graph.run.catalog.is_users;
    (is_request && is_between_nodes && !is_poll).then_some(input)
}

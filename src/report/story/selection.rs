//! Selects the steps of every story from those that its sources offer.
//!
//! ```text
//!   candidates ──fold repetitions──▶ all required steps, and the nearest context
//!              ──merge equal steps of several nodes──▶ lines
//! ```
//!
//! A story is complete first, and short second. So only context is ever dropped: the further a step
//! is from the witness, the shorter the story must be to have room for it.

use super::{
    and_list,
    events::payload_text,
    responses::{Request, add_requests},
    step::{Halves, Mark},
};
use crate::{
    base::order::Order as _,
    report::{
        causality::{
            faults::node_at,
            graph::{DISTANCE_MAX, Path, Vertex},
            protocol::states::STATE_DISTANCE_MAX,
            trace::index_of,
        },
        prelude::*,
        text::sanitize,
    },
};
use std::collections::BTreeMap;

/// For each distance, the number of steps up to which a story takes one at that distance.
pub(super) const ROOM: [usize; DISTANCE_MAX as usize + 1] = [14, 14, 14, 12, 9];
/// The same for a story of handlers, in which no line stands for several nodes.
pub(super) const STATE_ROOM: [usize; STATE_DISTANCE_MAX as usize + 1] =
    [16, 16, 16, 16, 14, 12, 10, 10];
/// The distance that an ordinary step gains if another line implies it.
const IMPLIED: u32 = 2;
/// The numbers of faults of nodes and links, and of different faults of messages.
const FAULTS_MAX: usize = 6;
const MESSAGE_FAULTS_MAX: usize = 3;
/// The number of the nearest different steps that are considered.
const CANDIDATES_MAX: usize = 500;
/// Equal steps of several nodes within this time share a line.
const TOGETHER: Duration = Duration::from_millis(20);

#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) step: Step,
    /// Its vertex, and those of its repetitions.
    pub(crate) vertices: Vec<Vertex>,
    /// Its distance from the witness. A required step from outside the causal graph has none, and takes
    /// no room from the context.
    distance: Option<u32>,
    need: Need,
    /// Whether the edge to it shows something going wrong.
    is_anomaly: bool,
    pub(super) form: Form,
    /// The number of times that the step happened.
    count: usize,
    /// Whether an equal step is no repetition of it, because something has undone it in between.
    is_alone: bool,
    /// The request, if the step shows a response.
    pub(super) request: Option<Request>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// Another line says as much, such as the fact that a message has caused.
    Implied,
    /// It is told if there is room.
    Context,
    Required,
}

/// How the sentence of a step follows from its marks, so that several nodes can share it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// The sentence cannot be shared.
    Fixed,
    /// `p1 and p2 voted yes on t1`
    Act,
    /// `c sent Prepare(t1) to p1 and p2`
    Sent,
    /// `c received Inquire(t1) from p1 and p2`
    Received,
    /// `Inquire(t1) from p1 and p2 to c was lost`
    Fate { content: String, fate: String },
}

impl Form {
    pub(super) fn sentence(&self, run: &Run, marks: &[Mark]) -> String {
        let names = |end: usize| {
            let lanes: Set<_> = marks.iter().map(|mark| mark.shape.lanes()[end]).collect();
            and_list(&lanes.iter().map(|lane| run.catalog.endpoint(*lane)).collect::<Vec<_>>())
        };
        let [first, last] = [&marks[0], &marks[marks.len() - 1]];
        let label = &first.label;
        let actors = names(0);
        let mut text = match self {
            Self::Fixed => unreachable!("a fixed sentence is not built from marks"),
            Self::Act => format!("{actors} {label}"),
            Self::Sent if actors == names(1) => format!("{actors} sent {label} to itself"),
            Self::Sent => format!("{actors} sent {label} to {}", names(1)),
            Self::Received => format!("{} received {label} from {actors}", names(1)),
            Self::Fate { content, fate } => {
                format!("{content} from {actors} to {} {fate}", names(1))
            }
        };

        if *self == Self::Act && first.at + Duration::from_millis(1) <= last.at {
            let actor = run.catalog.endpoint(last.shape.lanes()[0]);
            text = format!("{text} ({actor} at {})", last.at.as_seconds_text(3));
        }
        sanitize(&text)
    }
}

impl Candidate {
    pub(super) fn new(vertex: Option<Vertex>, step: Step) -> Self {
        Self {
            step,
            vertices: Vec::from_iter(vertex),
            distance: None,
            need: Need::Context,
            is_anomaly: false,
            form: Form::Fixed,
            count: 1,
            is_alone: false,
            request: None,
        }
    }

    pub(super) fn in_form(self, form: Form) -> Self {
        Self { form, ..self }
    }

    pub(super) fn on(path: &Path, step: Step) -> Self {
        Self {
            distance: Some(path.distance),
            is_anomaly: path.edge.kind.is_anomaly(),
            ..Self::new(Some(path.edge.to), step)
        }
    }

    pub(super) fn alone_if(self, is_alone: bool) -> Self {
        Self { is_alone, ..self }
    }

    pub(super) fn required(self) -> Self {
        Self { need: Need::Required, ..self }
    }

    /// Requires it unless another line implies it.
    pub(super) fn required_if(self, is_needed: bool) -> Self {
        if is_needed && self.need != Need::Implied { self.required() } else { self }
    }

    fn is_required(&self) -> bool {
        self.need == Need::Required
    }

    /// Lets it take no room from the steps that the causal graph has ranked.
    pub(super) fn unranked(self) -> Self {
        Self { distance: None, ..self }
    }

    /// Moves it further from the witness.
    pub(super) fn further(self, distance: u32) -> Self {
        Self { distance: self.distance.map(|own| own + distance), ..self }
    }

    pub(super) fn implied_if(self, is_implied: bool) -> Self {
        if is_implied { Self { need: Need::Implied, ..self.further(IMPLIED) } } else { self }
    }

    pub(super) const fn distance(&self) -> Option<u32> {
        self.distance
    }
}

/// Orders steps by time. Those of one event keep their order, but a fact follows the decision behind it.
pub(super) fn in_order(candidates: Vec<Candidate>) -> Vec<Candidate> {
    let mut numbered: Vec<_> = candidates.into_iter().enumerate().collect();
    numbered.order_by_key(|(index, it)| {
        (it.step.position(), matches!(it.vertices[..], [Vertex::Fact(_), ..]), *index)
    });
    numbered.into_iter().map(|(_, candidate)| candidate).collect()
}

/// Orders steps by time, and counts the repetitions of each in its first one. No repetition moves
/// across a lasting fault, and no such fault across another step.
pub(super) fn fold(candidates: Vec<Candidate>) -> Vec<Candidate> {
    let mut folded = Vec::<Candidate>::new();
    let mut open = BTreeMap::new();
    for candidate in in_order(candidates) {
        let step = &candidate.step;
        let first = if step.is_lasting_fault() {
            open.clear();
            folded.last_mut().filter(|last| last.step.text == step.text && !candidate.is_alone)
        } else if step.kind == StepKind::Evidence || candidate.is_alone {
            None
        } else {
            let key = (candidate.vertices.first().and_then(|it| it.execution()), step.text.clone());
            let index = *open.entry(key).or_insert(folded.len());
            folded.get_mut(index)
        };

        let Some(first) = first else {
            if step.kind == StepKind::Fault {
                open.retain(|_, index| {
                    folded.get(*index).is_none_or(|it| it.step.kind == StepKind::Fault)
                });
            }
            folded.push(candidate);
            continue;
        };
        first.step.until = step.until.or(Some(step.at));
        first.step.halves = None;
        if let Some(request) = &mut first.request {
            request.is_first_only |= candidate.request.is_none_or(|own| own.name != request.name);
        }
        if step.is_lasting_fault() {
            first.step.ending.clone_from(&step.ending);
        }
        first.distance = first.distance.into_iter().chain(candidate.distance).min();
        first.need = first.need.max(candidate.need);
        first.vertices.extend(candidate.vertices);
        first.count += 1;
    }
    folded
}

pub(super) struct Selected {
    /// In the order of time.
    pub(super) told: Vec<Candidate>,
    /// The events of the others, apart from faults, the nearest first.
    pub(super) untold: Vec<EventId>,
}

/// Keeps all required steps, and adds the nearest context while there is room.
pub(super) fn select(run: &Run, candidates: Vec<Candidate>, rooms: &[usize]) -> Selected {
    let candidates = fold(without_duplicates(candidates));
    let mut nearest = Set::new();
    let mut length = 0;
    let mut untold = Vec::new();
    for index in by_rank(&candidates).into_iter().take(CANDIDATES_MAX) {
        let candidate @ Candidate { step, distance, .. } = &candidates[index];
        // A fault is seldom incidental, so it has the room of the nearest steps.
        let distance = distance.filter(|_| !step.is_lasting_fault()).unwrap_or(0);
        let room = rooms.get(distance as usize).copied().unwrap_or(0);

        nearest.insert(index);
        let size = Size::of(run, &candidates, &nearest);
        // A step that joins a line needs no room.
        if size.lines <= length.max(room)
            && size.lasting_faults <= FAULTS_MAX
            && size.message_faults <= MESSAGE_FAULTS_MAX
        {
            length = size.lines;
        } else {
            nearest.remove(&index);
            let is_omitted = !candidate.is_required() && step.kind != StepKind::Fault;
            untold.extend(step.event.filter(|_| is_omitted));
        }
    }

    let numbered = candidates.into_iter().enumerate();
    let told = numbered.filter(|(index, it)| it.is_required() || nearest.contains(index));
    Selected { told: told.map(|(_, candidate)| candidate).collect(), untold }
}

/// Drops each step that an earlier source has offered. That one is then required if either is.
fn without_duplicates(candidates: Vec<Candidate>) -> Vec<Candidate> {
    let mut distinct = Vec::<Candidate>::new();
    let mut owners = BTreeMap::<Vertex, Vec<usize>>::new();
    for candidate in candidates {
        // The graph itself may have two steps for one vertex, such as a wait and its outcome.
        let is_same = |owner: &usize| {
            candidate.distance.is_none() || distinct[*owner].step.text == candidate.step.text
        };
        let sharing = candidate.vertices.iter().filter_map(|vertex| owners.get(vertex));
        if let Some(owner) = sharing.flatten().copied().find(is_same) {
            distinct[owner].need = distinct[owner].need.max(candidate.need);
            distinct[owner].is_alone |= candidate.is_alone;
            continue;
        }
        for vertex in &candidate.vertices {
            owners.entry(*vertex).or_default().push(distinct.len());
        }
        distinct.push(candidate);
    }
    distinct
}

/// Returns the indexes of the steps that take room, the nearest first.
fn by_rank(candidates: &[Candidate]) -> Vec<usize> {
    let last_cited = candidates.iter().rfind(|it| it.step.kind == StepKind::Evidence);
    let violated_at = last_cited.map_or(Time::MAX, |cited| cited.step.at);
    let takes_room = |it: &Candidate| it.distance.is_some() || it.need == Need::Context;
    let mut ranked: Vec<usize> =
        (0..candidates.len()).filter(|index| takes_room(&candidates[*index])).collect();
    ranked.order_by_key(|index| {
        let Candidate { step, distance, form, is_anomaly, .. } = &candidates[*index];
        let gap = step.at.as_nanos().abs_diff(violated_at.as_nanos());
        // At equal distances, evidence and faults come first, and ordinary messages last.
        let rank = (
            step.kind != StepKind::Evidence,
            !step.is_lasting_fault(),
            step.kind != StepKind::Fault,
            !is_anomaly,
            *form == Form::Sent,
        );
        (*distance, rank, gap, *index)
    });
    ranked
}

/// The numbers of lines that steps take.
struct Size {
    lines: usize,
    lasting_faults: usize,
    message_faults: usize,
}

impl Size {
    fn of(run: &Run, candidates: &[Candidate], chosen: &Set<usize>) -> Self {
        let lines = lines(run, chosen.iter().map(|index| &candidates[*index]));
        let faults = lines.iter().map(|line| &line[0].step).filter(|it| it.kind == StepKind::Fault);
        let lasting_faults = faults.clone().filter(|fault| fault.is_lasting_fault()).count();
        Self { lines: lines.len(), lasting_faults, message_faults: faults.count() - lasting_faults }
    }
}

/// Groups ordered steps into lines. A step joins an earlier line only across steps of other nodes,
/// which cannot have led to the message that it received.
fn lines<'c>(run: &Run, steps: impl Iterator<Item = &'c Candidate>) -> Vec<Vec<&'c Candidate>> {
    let mut lines = Vec::<Vec<&Candidate>>::new();
    for candidate in steps {
        let actor = candidate.step.node.map(Into::into);
        let is_barrier = |other: &&Candidate| {
            let lanes = other.step.marks[0].shape.lanes();
            let request = candidate.request.as_ref().and_then(|request| request.arrow.as_ref());
            let inputs = candidate.step.inputs.iter().chain(request);
            let mut later_inputs = inputs.filter(|it| other.step.at <= it.at);
            other.step.is_lasting_fault()
                || other.step.operation.is_some()
                || actor.is_some_and(|actor| lanes.contains(&actor))
                || later_inputs.any(|input| lanes.contains(&input.shape.lanes()[0]))
        };
        let is_alike = |line: &[&Candidate]| line.iter().all(|it| are_alike(run, it, candidate));
        match lines.iter_mut().rfind(|line| is_alike(line) || line.iter().any(is_barrier)) {
            Some(line) if is_alike(line) => line.push(candidate),
            _ => lines.push(vec![candidate]),
        }
    }
    lines
}

/// Returns whether two steps differ only in one lane, and its nodes have the same role. Equal responses
/// to different requests differ, because their line would name only one of the requests.
fn are_alike(run: &Run, earlier: &Candidate, later: &Candidate) -> bool {
    let [one, other] = [earlier, later].map(|candidate| &candidate.step.marks[0]);
    let role = |lane| node_at(run, lane).map(|node| run.catalog.role_of[usize::from(node.0)]);
    let lanes = || one.shape.lanes().into_iter().zip(other.shape.lanes());
    earlier.form != Form::Fixed
        && (&earlier.form, earlier.count, &one.label) == (&later.form, later.count, &other.label)
        && other.at <= one.at + TOGETHER
        && lanes().filter(|(one, other)| one != other).count() == 1
        && lanes().all(|(one, other)| role(one) == role(other))
        && match (&earlier.request, &later.request) {
            (Some(one), Some(other)) => one.name == other.name,
            _ => true,
        }
}

/// Gives a response a step of its own if another step comes between its request and it, so that no
/// result is told before what may have caused it. A response takes no room from other steps.
fn separate_responses(candidates: &[Candidate]) -> Vec<Candidate> {
    let mut separated = Vec::new();
    for (index, candidate) in candidates.iter().enumerate() {
        match (candidate.step.halves.as_deref(), candidates.get(index + 1)) {
            (Some(Halves { request, response }), Some(next))
                if next.step.position() < response.position() =>
            {
                separated.extend([request, response].map(|it| Candidate::new(None, it.clone())));
            }
            _ => separated.push(candidate.clone()),
        }
    }
    in_order(separated)
}

/// Returns one step for each line of these ordered steps.
pub(super) fn merge(run: &Run, candidates: &[Candidate]) -> Vec<Step> {
    let separated = separate_responses(candidates);
    let lines = lines(run, separated.iter());
    (0..lines.len()).map(|index| merge_line(run, &lines[index], &lines[..index])).collect()
}

fn merge_line(run: &Run, line: &[&Candidate], earlier: &[Vec<&Candidate>]) -> Step {
    let mut step = line[0].step.clone();
    for Candidate { step: other, .. } in &line[1..] {
        step.marks.extend(other.marks.iter().cloned());
        step.inputs.extend(other.inputs.iter().cloned());
        if other.kind == StepKind::Evidence {
            step.kind = other.kind;
        }
        step.until = step.until.max(other.until);
        step.text = line[0].form.sentence(run, &step.marks);
    }
    add_requests(run, &mut step, line, earlier);
    if let count @ 2.. = line[0].count {
        let until = step.until.filter(|until| step.at + Duration::from_millis(1) <= *until);
        let end = until.map(|it| format!(", until {}", it.as_seconds_text(3))).unwrap_or_default();
        let bound = if count < equal_inputs(run, line[0]) { "at least " } else { "" };
        step.append(&format!(" ({bound}{count} times{end})"));
    }
    step
}

/// Counts the equal timers, messages or losses in the run, from the first repetition of a step to its last. The
/// selection may have passed over some of them.
fn equal_inputs(run: &Run, repeated: &Candidate) -> usize {
    let inputs = repeated.vertices.iter().filter_map(|vertex| match *vertex {
        Vertex::Timer(event) | Vertex::Turn(event) | Vertex::Message(event) => index_of(run, event),
        _ => None,
    });
    let losses = || {
        let first = index_of(run, repeated.step.event?)?;
        let until = repeated.step.until.filter(|_| matches!(repeated.form, Form::Fate { .. }))?;
        Some((first, run.entries.partition_point(|entry| entry.at <= until) - 1))
    };
    let Some((first, last)) = inputs.clone().min().zip(inputs.max()).or_else(losses) else {
        return 0;
    };
    let own = &run.entries[first];
    let is_equal = |other: &&TraceEntry| {
        (other.kind, other.who, other.peer, other.label) == (own.kind, own.who, own.peer, own.label)
            && (own.kind == TraceKind::Timer || other.text == own.text)
            && payload_text(run, other) == payload_text(run, own)
    };
    run.entries[first..=last].iter().filter(is_equal).count()
}

//! The causal graph of a system, whose services note their work in a full recording.
//!
//! ```text
//!   notes ──▶ `activity`: executions, actions, versions of rows
//!   `witness` ──▶ `dependencies` on data and messages ──▶ the nearest race (`races`)
//!                       └──▶ `removals` · `deliveries` · `interruptions`
//! ```
//!
//! A wrong value can pass through any number of correct executions. The slice therefore follows all
//! dependencies until it finds a race, or else a disturbed execution, and measures distances from
//! that cause as well as from the witness.
//!
//! A write that matched no row is included if its handler went on as if it had written. The subjects
//! of an exception are the tables of its handler's last statement.

pub(crate) mod activity;
pub(crate) mod citations;
pub(crate) mod deliveries;
mod dependencies;
pub(crate) mod exchanges;
pub(crate) mod executions;
mod inputs;
mod interruptions;
mod races;
mod removals;
mod schedule;
pub(crate) mod versions;
mod witness;

pub(crate) use witness::raised;

use super::{
    faults::Faults,
    graph::{DISTANCE_MAX, Path},
};
use crate::{
    base::{ids::OpId, symbol::Symbol},
    checkers::{FindingKind, Witness, serial},
    engine::events::operations::OpOutcome,
    report::causality::prelude::*,
};
use activity::{Activity, Field};
use citations::{Anchor, Cited};

/// A step this soon after the last cited event may be the response to the action that caused it.
const RESPONSE_TIME: Duration = Duration::from_millis(5);

pub(crate) struct SystemGraph<'a> {
    pub(crate) activity: &'a Activity<'a>,
    pub(crate) faults: &'a Faults<'a>,
    /// The citations that the slice starts from.
    pub(crate) citations: Vec<Cited<'a>>,
    /// The versions among them.
    pub(crate) cited: Vec<usize>,
    /// The subjects: the events, tables and fields that the violated rule reads, the cited requests,
    /// and the field that identifies what the violation is about.
    pub(crate) names: Vec<Symbol>,
    requests: Vec<OpId>,
    pub(crate) key: Option<Field>,
    /// The execution whose exception is the violation.
    pub(crate) raiser: Option<usize>,
    /// Whether the witness is a whole schedule, whose outcome no serial order has.
    pub(crate) is_schedule: bool,
    /// Whether the violation is that an effect came late or never.
    is_waiting: bool,
    /// Nothing after this time is a cause.
    pub(crate) horizon: Time,
    pub(crate) cause: Cause,
}

/// The nearest explanation of a violation.
#[derive(Default)]
pub(crate) struct Cause {
    pub(crate) steps: Vec<Vertex>,
    /// An action, and the event of the version that it missed or replaced.
    pub(crate) race: Option<(Place, usize)>,
}

impl<'a> SystemGraph<'a> {
    pub(crate) fn of(
        activity: &'a Activity<'a>,
        faults: &'a Faults<'a>,
        property: &str,
        witness: &'a Witness,
    ) -> Self {
        let run = activity.run;
        let finding = run.finding(property);
        let mut graph = Self {
            activity,
            faults,
            citations: Vec::new(),
            cited: Vec::new(),
            names: finding.names.clone(),
            requests: Vec::new(),
            key: None,
            raiser: None,
            is_schedule: false,
            is_waiting: false,
            horizon: run.end.end,
            cause: Cause::default(),
        };

        if let Some(note) = raised(run) {
            graph.raiser = witness::raiser(activity, note);
            let last = graph.raiser.and_then(|index| graph.last_access(index));
            graph.names.extend(last.into_iter().flat_map(|place| activity.stores_of(place)));
            graph.horizon = note.at;
        } else if serial::is_property(property) {
            graph.is_schedule = true;
            return graph;
        } else {
            graph.follow_citations(property, witness);
        }
        graph.cause = graph.find_cause();
        graph
    }

    fn follow_citations(&mut self, property: &str, witness: &'a Witness) {
        let finding = self.activity.run.finding(property);
        let is_rule = property.starts_with("rules.");
        self.citations = citations::followed(self.activity, witness);
        self.cited = self.anchors().filter_map(Anchor::version).collect();
        self.requests = self.citations.iter().filter_map(|cited| cited.request).collect();
        self.requests.dedup();
        self.key = self.rule_key(finding).filter(|_| is_rule).or_else(|| self.shared_key());

        // `EndToEnd` cites a commit, which only a later fault loses.
        let is_complete =
            finding.kind != FindingKind::Unfinished && (1 < self.citations.len() || is_rule);
        let last = self.citations.last().filter(|_| is_complete);
        self.horizon = last.map_or(Time::MAX, |last| last.citation.at + RESPONSE_TIME);
        let is_unanswered = |call: usize| {
            matches!(self.activity.run.history[call].ending, None | Some((_, OpOutcome::Unknown)))
        };
        self.is_waiting = !is_complete
            || last.and_then(|last| last.call).is_some_and(is_unanswered)
            || finding.kind == FindingKind::Late;
    }

    pub(crate) fn anchors(&self) -> impl DoubleEndedIterator<Item = &Anchor> {
        self.citations.iter().filter_map(|cited| cited.anchor.as_ref())
    }

    pub(crate) fn slice(&self) -> Slice {
        if self.is_schedule {
            return Slice::of(self.schedule_roots(), &|_| Vec::new());
        }
        let mut roots = self.roots();
        roots.extend(self.cause.steps.iter().map(|step| {
            let until = match *step {
                Vertex::Action(place) => self.activity.action(self.activity.commit_of(place)).end(),
                _ => Time::ZERO,
            };
            EdgeKind::ProgramOrder.to(*step).until(until)
        }));
        roots.extend(self.subject_roots());
        roots.extend(self.withheld_effects());
        roots.extend(self.empty_writes());
        roots.extend(self.expiries());
        roots.extend(self.witness_interruptions());

        Slice::of(roots, &|path| {
            let vertex = path.edge.to;
            [self.dependencies(path), self.removals(vertex), self.interruptions(vertex)].concat()
        })
    }

    fn find_cause(&self) -> Cause {
        let activity = self.activity;
        let is_race = |path: &Path| path.edge.kind == EdgeKind::MissedWrite;
        let (searched, race) = Slice::search(self.roots(), &|it| self.dependencies(it), &is_race);
        let dependent_writes = |vertex: Vertex| {
            searched.dependents(vertex).filter_map(|vertex| match vertex {
                Vertex::Action(place) if !activity.action(place).writes().is_empty() => Some(place),
                _ => None,
            })
        };

        if let Some(race) = race {
            let (Some(Vertex::Action(place)), Vertex::Event(version)) = (race.from, race.edge.to)
            else {
                unreachable!("only an action misses a version")
            };
            let row = activity.version(version);
            let is_rival = |write: &Place| {
                row.commit.is_some()
                    && activity.action(*write).writes().iter().any(|it| row.is_in(it))
            };
            let is_effect = |write: &Place| write.execution == place.execution || is_rival(write);
            let effect = (self.fed_writes(place).find(is_rival))
                .or_else(|| dependent_writes(Vertex::Action(place)).find(is_effect));
            return self.race_cause(place, version, effect);
        }

        match searched.edges.iter().find(|path| self.has_gone_wrong(path.edge.to)) {
            Some(path) if DISTANCE_MAX < path.distance => {
                let write = dependent_writes(path.edge.to).next().map(Vertex::Action);
                Cause { steps: [path.edge.to].into_iter().chain(write).collect(), race: None }
            }
            None if self.is_waiting => (self.uninformed_reader(&self.written_versions()))
                .map(|(read, version, effect)| self.race_cause(read, version, effect))
                .unwrap_or_default(),
            _ => Cause::default(),
        }
    }

    /// Returns both sides of a race. `effect` is the write that the racing action fed.
    fn race_cause(&self, place: Place, version: usize, effect: Option<Place>) -> Cause {
        let writer = self.activity.writer(version);
        let delay = self.delayed_commit(place, version);
        let actions = [effect, self.rival_read(version), Some(place), writer, delay];
        let mut steps: Vec<Vertex> = actions.into_iter().flatten().map(Vertex::Action).collect();
        steps.push(Vertex::Event(version));
        steps.extend(writer.into_iter().flat_map(|writer| self.invalidations(writer, place)));

        // The order in which two inputs arrived explains a write that replaced a newer one.
        if self.activity.action(place).is_write() {
            steps.extend([place].into_iter().chain(writer).map(|it| Vertex::Start(it.execution)));
        }
        Cause { steps, race: Some((place, version)) }
    }
}

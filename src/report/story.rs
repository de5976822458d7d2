//! The story of a failure: the violation, and the few steps that led to it.
//!
//! ```text
//!   witness ──causality──▶ slice ──`protocol` │ `system`──▶ required steps and context ──`selection`──▶ Story
//!   `needed`, `scripted`, `storage`, `waiting` ───────────▶ required steps ─────────────────┘            ▲
//!                                                         `setup`: the settings that permit them ────────┘
//! ```
//!
//! All screens and reports tell this one story, and `sequence` and `waterfall` draw it.
//!
//! Limits: a fault that hit these steps need not have caused the failure. Only a run that `shrink`
//! has reduced has exactly the faults that the failure needs.

mod account;
mod causes;
mod cluster;
mod deliveries;
mod disk_faults;
mod endless;
mod events;
mod exchanges;
mod faults;
mod file_names;
mod follow;
mod groups;
mod key;
mod lines;
mod needed;
mod protocol;
mod protocol_turns;
mod replay;
mod request;
mod responses;
mod scripted;
mod selection;
pub(super) mod sequence;
mod setup;
mod short_writes;
mod step;
mod storage;
mod system;
mod system_steps;
#[cfg(test)]
mod tests;
mod traced;
mod waiting;
pub(super) mod waterfall;

pub(super) use cluster::cluster_sentences;
pub(super) use disk_faults::effects as disk_effects;
pub(super) use file_names::{describe_series, is_same_series};
pub(crate) use follow::{Followed, follow};
pub(crate) use key::Key;
pub(crate) use lines::{Length, step_lines};
pub(super) use replay::describe_records;
pub(crate) use request::RequestStory;
pub(super) use setup::safeguard;
pub(crate) use step::{Step, StepKind};

use super::{
    panic::{first_panic, shown_name},
    text::sanitize,
};
use crate::{
    base::{ids::Seed, symbol::Symbol},
    checkers::{CheckResult, Witness},
    engine::{api::guarantees::Exception, observe::trace::Recording},
    report::{
        causality::{
            self,
            graph::{Slice, Vertex},
            protocol::{Method, ProtocolGraph},
            system::{
                SystemGraph,
                activity::{Activity, role_of},
                raised,
            },
        },
        prelude::*,
    },
    scenario::slicing::Unsliced,
};
use events::Wording;
use protocol::ProtocolSlice;
use selection::{Candidate, ROOM, STATE_ROOM, Selected};
use setup::Circumstances;
use storage::has_disturbed_files;
use system::SystemSlice;

/// A longer run is not recorded again for its story, which then has only faults and cited events.
pub(crate) const STORY_EVENTS_MAX: u64 = 200_000;

#[derive(Clone, Debug)]
pub(crate) struct Story {
    pub(crate) property: &'static str,
    /// The name under which people see the property.
    pub(crate) name: &'static str,
    pub(crate) violation: String,
    /// In the order of time.
    pub(crate) steps: Vec<Step>,
    /// The events of the steps that had no room, the nearest first.
    pub(crate) untold: Vec<EventId>,
    /// The keys that the story is about.
    pub(crate) keys: Vec<Key>,
    /// Whole sentences about the settings and disabled safeguards that permit the violation.
    pub(crate) setup: Vec<String>,
    /// The last of its crashes that has lost changes to files.
    pub(crate) file_crash: Option<EventId>,
    /// `None` unless its steps come from the causal graph of a violation.
    pub(crate) method: Option<Method>,
}

/// Which faults a story tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Faults<'a> {
    /// Those that may have affected its steps, or all those of a run that is scripted or has few.
    Nearby,
    /// All but those of the rules with these indexes, which the failure is known not to need.
    Except(&'a [usize]),
}

/// The slice of a violation in words, before its steps are selected.
pub(crate) struct Draft<'a> {
    /// `None` for a system.
    graph: Option<ProtocolGraph<'a>>,
    pub(crate) slice: Slice,
    method: Method,
    pub(crate) candidates: Vec<Candidate>,
    /// For each distance, the number of steps up to which a story takes one at that distance.
    room: &'static [usize],
    keys: Vec<Key>,
    circumstances: Circumstances,
    /// A later fault is certainly no cause.
    last_cause_at: Time,
}

/// Runs a seed with the full recording that a story needs. Returns `None` if the run is too long for
/// that; `events` is its length, if known.
pub(crate) fn record(plan: &Plan, seed: Seed, events: Option<u64>) -> Option<Run> {
    if events.is_some_and(|events| STORY_EVENTS_MAX <= events) {
        return None;
    }
    let mut runner = plan.runner();
    runner.set_event_limit(STORY_EVENTS_MAX);
    Some(runner.run(seed, Recording::Full)).filter(|run| run.counters.events < STORY_EVENTS_MAX)
}

/// Returns whether the steps of a run can explain its failure. Those of a panic cannot if it came from a
/// built-in checker or a system, or if a program has failed without an exception or a crash of its files.
pub(crate) fn can_explain(run: &Run) -> bool {
    if !run.has_panicked() || raised(run).is_some() {
        return true;
    }
    if run.catalog.runs_program || run.catalog.is_system() {
        return has_disturbed_files(run);
    }
    run.details.has_wrecked_node || run.details.changes.is_some()
}

/// Returns the handlers of the slice of a system's violation, and the roles of its nodes.
pub(crate) fn involved(run: &Run, property: &str) -> (Vec<Symbol>, Vec<&'static str>) {
    let result = run.judgements.iter().find(|result| result.property == property);
    let (Some(Verdict::Violated(witness)), true) =
        (result.map(|result| &result.verdict), run.catalog.is_system())
    else {
        return Default::default();
    };
    let faults = causality::faults::Faults::of(run);
    let Draft { candidates, circumstances, .. } = Draft::of(run, &faults, property, witness);
    let actors = candidates.iter().filter_map(|it| it.step.node).map(|node| role_of(run, node));
    let roles = actors.chain(circumstances.occasions.iter().map(|(role, _)| *role)).collect();
    (circumstances.handlers, roles)
}

/// Returns the exceptions to a protocol's guarantee of a property that the story of its violation names.
pub(crate) fn explaining_exceptions(run: &Run, property: &str) -> Vec<Exception> {
    let result = run.judgements.iter().find(|result| result.property == property);
    let Some(Verdict::Violated(witness)) = result.map(|result| &result.verdict) else {
        return Vec::new();
    };
    if run.finding(property).setup.is_empty() {
        return Vec::new();
    }
    let faults = causality::faults::Faults::of(run);
    let Draft { circumstances, .. } = Draft::of(run, &faults, property, witness);
    let named = circumstances.settings(run, property).filter_map(|setting| setting.exception);
    named.filter(|exception| exception.breaks.contains(&property)).collect()
}

impl<'a> Draft<'a> {
    pub(crate) fn of(
        run: &'a Run,
        faults: &'a causality::faults::Faults<'a>,
        property: &str,
        witness: &'a Witness,
    ) -> Self {
        let wording = &Wording::of(run, faults);
        if run.catalog.is_system() {
            let activity = Activity::of(run);
            let graph = &SystemGraph::of(&activity, faults, property, witness);
            let slice = graph.slice();
            let candidates = SystemSlice { graph, slice: &slice, wording, witness }.candidates();
            let keys = graph.key.iter().map(|(name, it)| Key::new(name.as_str(), &it.to_string()));
            let circumstances = Circumstances::of(graph, &slice);
            return Self {
                graph: None,
                slice,
                method: Method::Nearest(Unsliced::System),
                candidates,
                room: &ROOM,
                keys: keys.collect(),
                circumstances,
                last_cause_at: Time::MAX,
            };
        }

        let graph = ProtocolGraph::of(run, faults, property, witness);
        let (slice, method) = graph.slice();
        let candidates = ProtocolSlice::new(&graph, &slice, wording, property).candidates();
        let room = if graph.follows_states() { &STATE_ROOM[..] } else { &ROOM };
        let circumstances = Circumstances::with_symptom(graph.symptom(&slice));
        Self {
            slice,
            method,
            candidates,
            room,
            keys: Vec::new(),
            circumstances,
            last_cause_at: graph.last_cause_at(),
            graph: Some(graph),
        }
    }

    /// Returns the steps of all sources, and the last crash among them that has lost changes to files.
    fn offer(
        &mut self,
        wording: &Wording<'_>,
        (property, witness): (&str, &Witness),
        wanted: Faults<'_>,
    ) -> (Vec<Candidate>, Option<EventId>) {
        let run = wording.run;
        let is_scripted = run.details.is_scripted;
        let mut offered = std::mem::take(&mut self.candidates);
        let mut faults = match wanted {
            Faults::Except(unneeded) => needed::faults(wording, unneeded),
            Faults::Nearby if is_scripted => needed::faults(wording, &[]),
            Faults::Nearby => needed::few_faults(wording),
        };
        // Shrinking has shown that each fault of a script is needed.
        if let Some(graph) = self.graph.as_ref().filter(|_| !is_scripted) {
            faults.retain(|fault| match fault.vertices.first() {
                Some(&Vertex::Fault(index)) => graph.may_be_cause(&graph.faults.all[index]),
                _ => true,
            });
        }
        offered.extend(faults);
        if is_scripted {
            offered.extend(needed::requests(wording, &offered));
        }
        offered.extend(needed::scripted_delays(run));
        offered.extend(endless::step(run));

        let file_crash = storage::add_steps(wording, witness, &mut offered);
        offered.extend(short_writes::steps(run, witness));
        offered.extend(traced::steps(run, witness, &offered));

        if wanted == Faults::Nearby {
            offered.extend(scripted::steps(wording, &offered, self.last_cause_at));
        }
        offered.extend(self.graph.iter().flat_map(events::expiries));
        offered.extend(waiting::steps(wording, self.graph.as_ref(), property, witness, &offered));
        (offered, file_crash)
    }
}

impl Story {
    /// Returns the story of the violation that the run's reports lead with.
    pub(crate) fn of(run: &Run) -> Option<Self> {
        run.results_by_prominence().find_map(|result| Self::about(run, result, Faults::Nearby))
    }

    /// Returns steps that lead to no violation, such as the work on one key.
    pub(crate) const fn of_steps(steps: Vec<Step>) -> Self {
        Self {
            property: "",
            name: "",
            violation: String::new(),
            steps,
            untold: Vec::new(),
            keys: Vec::new(),
            setup: Vec::new(),
            file_crash: None,
            method: None,
        }
    }

    /// Returns `None` unless the result is a violation.
    pub(crate) fn about(run: &Run, result: &CheckResult, wanted: Faults<'_>) -> Option<Self> {
        let Verdict::Violated(witness) = &result.verdict else { return None };
        if run.catalog.has_hosts() {
            let unneeded = if let Faults::Except(rules) = wanted { rules } else { &[] };
            return Some(cluster::story(run, result, witness, unneeded));
        }
        let property = result.property;
        let faults = causality::faults::Faults::of(run);
        let mut draft = Draft::of(run, &faults, property, witness);
        let setup = setup::of(run, property, &draft.slice, &draft.circumstances);

        if let Some(account) = &run.finding(property).account {
            let violation = sanitize(&account.summary);
            let steps = account::steps(account);
            return Some(Self {
                property,
                name: shown_name(result),
                violation,
                steps,
                untold: Vec::new(),
                keys: draft.keys,
                setup,
                file_crash: None,
                method: None,
            });
        }

        let wording = Wording::of(run, &faults);
        let (offered, file_crash) = draft.offer(&wording, (property, witness), wanted);
        let Selected { told, untold } = selection::select(run, offered, draft.room);
        let mut steps = selection::merge(run, &told);
        if let Some(graph) = &draft.graph {
            ProtocolSlice::new(graph, &draft.slice, &wording, property).add_causes(&mut steps);
        }
        assert!(steps.is_sorted_by_key(|step| step.at), "a story is in the order of time");

        // An exception's traceback follows its first line.
        let summary = witness.sentence.lines().next().filter(|_| raised(run).is_some());
        let violation =
            sanitize(&summary.unwrap_or(first_panic(&witness.sentence)).replace('\n', " "));
        let name = shown_name(result);
        Some(Self {
            property,
            name,
            violation,
            steps,
            untold,
            keys: draft.keys,
            setup,
            file_crash,
            method: Some(draft.method),
        })
    }
}

/// Joins names as `a, b and c`, and counts those after the fifth.
fn and_list(names: &[String]) -> String {
    match names {
        [] => String::new(),
        [only] => only.clone(),
        _ if 6 < names.len() => format!("{} and {} more", names[..5].join(", "), names.len() - 5),
        [others @ .., last] => format!("{} and {last}", others.join(", ")),
    }
}

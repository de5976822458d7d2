//! Chooses what a story says about the scenario's settings.
//!
//! ```text
//!   the omitted steps behind the violation, and the exceptions to its guarantee that explain it
//!   a system's caveats whose occasion is in the story
//! ```
//!
//! The steps show what happened, and the setup why the design allowed it.
//!
//! Limits: a sentence states a setting that permits the violation. A rerun only rules out the exceptions
//! if the omitted steps explain it, and a database's choices if it also occurs without them.

use crate::{
    base::{order::Order as _, symbol::Symbol},
    engine::{
        api::{declarations::Symptom, protocol::StepInfo},
        observe::{
            trace::finding::PermittingSetting,
            work::{ActionEffect, Input, RequeueCause, ServerChoice},
        },
    },
    report::{
        causality::{
            faults::FaultKind,
            graph::{Slice, Vertex},
            system::{SystemGraph, activity::role_of, citations::Anchor},
        },
        prelude::*,
        text::sanitize,
    },
    vocabulary::blueprint::{
        architecture::{Harm, Occasion},
        events::EventKind,
    },
};

const SENTENCES_MAX: usize = 3;

/// What happened in a slice, as far as it selects settings.
#[derive(Default)]
pub(super) struct Circumstances {
    pub(super) handlers: Vec<Symbol>,
    /// What happened at the components, by role.
    pub(super) occasions: Vec<(&'static str, Occasion)>,
    harms: Vec<Harm>,
    /// Sentences about the choices that the seed has made for a database.
    choices: Vec<String>,
    /// The symptom in the slice of a protocol.
    symptom: Option<Symptom>,
}

/// Returns the sentences, the likeliest cause first.
pub(super) fn of(run: &Run, property: &str, slice: &Slice, system: &Circumstances) -> Vec<String> {
    let is_in_slice = |label: u16| {
        slice.vertices.keys().any(|vertex| match *vertex {
            Vertex::Omitted(event) => run.entry(event).is_some_and(|skip| skip.label == label),
            _ => false,
        })
    };
    let omitted = || (0..).zip(run.catalog.steps).filter(|(it, _)| run.catalog.is_omitted(*it));

    let guards = omitted().filter(|(_, step)| step.guards == property);
    let mut sentences: Vec<String> = guards.map(|(_, step)| safeguard(step)).collect();
    if sentences.is_empty() {
        sentences.extend(omitted().filter(|it| is_in_slice(it.0)).map(|(_, step)| safeguard(step)));
    }
    sentences.extend(system.settings(run, property).map(|setting| setting.sentence.clone()));
    if !run.details.violated_without_choices.contains(&property) {
        sentences.extend(system.choices.iter().cloned());
    }
    sentences.extend(system.caveats(run));
    sentences.iter().take(SENTENCES_MAX).map(|sentence| sanitize(sentence)).collect()
}

/// Describes an omitted step by the first sentence of its documentation, or else by its name.
pub(in crate::report) fn safeguard(step: &StepInfo) -> String {
    let doc = step.doc.split_whitespace().collect::<Vec<_>>().join(" ");
    match doc.split_inclusive(". ").next() {
        Some(sentence) => format!("This run omits the safeguard \"{}\"", sentence.trim_end()),
        None => format!("This run omits the step {}.", step.name),
    }
}

impl Circumstances {
    pub(super) fn with_symptom(symptom: Option<Symptom>) -> Self {
        Self { symptom, ..Self::default() }
    }

    /// Returns the settings that permit a violation. If some of them permit the symptom that the story
    /// shows, those that only permit other symptoms are left out.
    pub(super) fn settings<'r>(
        &self,
        run: &'r Run,
        property: &str,
    ) -> impl Iterator<Item = &'r PermittingSetting> {
        let symptom = self.symptom;
        let all = &run.finding(property).setup;
        let is_explained = symptom.is_some() && all.iter().any(|it| it.symptom == symptom);
        // Every story tells the expiries that concern it, whereas it may miss another symptom.
        let has_other_cause = all.iter().any(|it| it.symptom != Some(Symptom::Expiry));
        all.iter().filter(move |setting| match setting.symptom {
            own if own.is_none() || own == symptom => true,
            Some(Symptom::Expiry) => !has_other_cause,
            _ => !is_explained,
        })
    }

    pub(super) fn of(graph: &SystemGraph<'_>, slice: &Slice) -> Self {
        let mut found = Self { choices: choices(graph, slice), ..Self::default() };
        found.harms.extend((graph.horizon == Time::MAX).then_some(Harm::Loss));
        found.add_citations(graph);
        found.occasions.extend(unprotected_read(graph).map(|role| (role, Occasion::Race)));

        let executions: Set<usize> =
            slice.vertices.keys().filter_map(|it| it.execution()).collect();
        for index in &executions {
            found.add_execution(graph, *index);
        }
        // A queue's events precede its requeues, which correct them.
        for vertex in slice.vertices.keys().rev() {
            found.add_step(graph, *vertex);
        }
        found
    }

    fn add_citations(&mut self, graph: &SystemGraph<'_>) {
        let role = |node| role_of(graph.activity.run, node);
        let nodes = graph.citations.iter().filter_map(|cited| cited.citation.node);
        self.occasions.extend(nodes.map(|node| (role(node), Occasion::Use)));

        let anchors: Vec<&Anchor> = graph.anchors().collect();
        for index in anchors.iter().filter_map(|anchor| anchor.index) {
            self.add_step(graph, Vertex::Event(index));
        }
        if let [Anchor { event: one, .. }, Anchor { event: other, .. }] = anchors[..]
            && (one.name, one.kind) == (other.name, EventKind::Inserted)
        {
            self.occasions.push((role(one.node), Occasion::Inserts(one.owner.into())));
        }
    }

    fn add_step(&mut self, graph: &SystemGraph<'_>, vertex: Vertex) {
        let activity = graph.activity;
        let role = |node| role_of(activity.run, node);
        match vertex {
            Vertex::Event(index) => {
                let event = &activity.events[index];
                let roles = [event.owner, role(event.node)];
                self.occasions.extend(roles.map(|role| (role, Occasion::Event(event.kind))));
            }
            // A closed connection has the event of a visibility timeout, but not its caveats.
            Vertex::Requeued(delivery) => {
                let (note, cause) = activity.deliveries.requeued[&delivery];
                let expiry = (role(note.node), Occasion::Event(EventKind::Expired));
                self.occasions.retain(|occasion| *occasion != expiry);
                self.occasions.extend((cause == RequeueCause::VisibilityTimeout).then_some(expiry));
            }
            Vertex::Fault(index) => {
                let fault = &graph.faults.all[index];
                let occasion = match fault.kind {
                    FaultKind::Crash(_) | FaultKind::Pause => Occasion::Outage,
                    FaultKind::Clock => Occasion::ClockJump,
                    _ => return,
                };
                self.occasions.extend(fault.nodes.iter().map(|node| (role(*node), occasion)));
            }
            _ => {}
        }
    }

    fn add_execution(&mut self, graph: &SystemGraph<'_>, index: usize) {
        let role = |node| role_of(graph.activity.run, node);
        let execution = &graph.activity.executions[index];
        let is_repeated = graph.activity.previous_delivery(index).is_some();
        self.handlers.push(execution.name);

        if matches!(execution.end, Some((_, Some(_)))) {
            self.occasions.push((role(execution.node), Occasion::Failure));
        }
        if is_repeated && execution.input == Input::Event {
            self.occasions.push((role(execution.node), Occasion::Redelivery));
        }
        if is_repeated || execution.actions.iter().any(|action| !action.retries.is_empty()) {
            self.harms.extend((graph.horizon < Time::MAX).then_some(Harm::Duplicate));
        }
        let targets = execution.actions.iter().filter_map(|performed| performed.action.target);
        self.occasions.extend(targets.map(|target| (role(target), Occasion::Use)));
    }

    fn caveats(&self, run: &Run) -> Vec<String> {
        let Some(architecture) = run.catalog.architecture() else { return Vec::new() };
        let mut caveats: Vec<_> = architecture.caveats.iter().collect();
        caveats.retain(|caveat| {
            self.occasions.contains(&(caveat.role, caveat.occasion))
                && caveat.harm.is_none_or(|harm| self.harms.contains(&harm))
        });
        // Handlers that a wrong clock let overlap are not a matter of isolation.
        if caveats.iter().any(|caveat| caveat.occasion == Occasion::ClockJump) {
            caveats.retain(|caveat| caveat.occasion != Occasion::Race);
        }
        caveats.order_by_key(|caveat| caveat.occasion);
        let mut known = Set::new();
        caveats.into_iter().filter(|it| known.insert(&it.text)).map(|it| it.text.clone()).collect()
    }
}

/// Returns the database of a racing read that a stronger isolation level could have protected.
fn unprotected_read(graph: &SystemGraph<'_>) -> Option<&'static str> {
    let activity = graph.activity;
    let (place, version) = graph.cause.race?;
    let read = activity.action(place);
    // No isolation level protects a read that has no write in its transaction.
    let mut actions = activity.executions[place.execution].actions.iter();
    let has_write =
        actions.any(|it| it.commit == read.commit && it.action.kind == ActionEffect::Write);
    let is_concurrent = activity.served_at(place) <= activity.events[version].at;
    let target = read.action.target.filter(|_| has_write && is_concurrent && !read.is_write())?;
    Some(role_of(activity.run, target))
}

/// Describes the seed's choices for the actions of a slice: the nearest one of each kind.
fn choices(graph: &SystemGraph<'_>, slice: &Slice) -> Vec<String> {
    let activity = graph.activity;
    let mut places = Vec::new();
    for path in &slice.edges {
        if let Vertex::Action(place) = path.edge.to {
            places.push(place);
        }
    }
    let has_failure = places.iter().any(|place| activity.action(*place).has_failed());

    let mut remedies = Set::new();
    let mut sentences = Vec::new();
    for place in places {
        for ServerChoice { text, remedy, avoids_abort } in &activity.action(place).choices {
            if (has_failure || !avoids_abort) && remedies.insert(*remedy) {
                let actor = activity.actor(&activity.executions[place.execution]);
                sentences.push(format!("For {actor}, {text}; {remedy}."));
            }
        }
    }
    sentences
}

//! Checks the invariants after each change of a timed run.
//!
//! ```text
//!   change ──▶ always: keep the first failure · eventually: keep the current one · sometimes: until true
//!          └─▶ before those, the assumptions: if one is false, nothing more is checked
//! ```
//!
//! The result is a plain [`InvariantStatus`], which the check `Invariants` turns into a verdict.

use super::{
    origins::{Counterexample, OriginSearch},
    visibility::NodeVisibility,
};
use crate::engine::{
    api::{
        client_history::ClientOperation,
        invariants::{Cluster, Invariant},
    },
    events::invariants::{Change, InvariantFailure, InvariantKind, InvariantStatus},
    observe::watch::Surroundings,
    prelude::*,
};
use std::cell::Cell;

#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct TimedChecks<P: Protocol> {
    /// The invariants with their initial memories.
    pub(crate) initial: Vec<Invariant<P>>,
    current: Vec<Invariant<P>>,
    pub(crate) statuses: Vec<InvariantStatus>,
    /// The nodes boot one after the other, and checks begin when all have.
    has_started: bool,
    /// Whether an assumption has been false.
    pub(crate) is_discarded: bool,
    /// The clients' operations, which are kept only if an invariant reads them.
    history: Vec<ClientOperation>,
    keeps_history: bool,
    /// For each invariant, whether its latest check has read a node or a clock.
    has_read_nodes: Vec<bool>,
    /// For each violated invariant of the latest run, the cluster that violated it.
    counterexamples: Vec<Counterexample<P>>,
    searches: Vec<OriginSearch<P>>,
    /// Whether the next run repeats the latest one, to find the origins of its violations.
    pub(crate) repeats_run: bool,
}

impl<P: Protocol> TimedChecks<P> {
    pub(super) fn new(invariants: Vec<Invariant<P>>) -> Self {
        Self {
            is_discarded: false,
            history: Vec::new(),
            keeps_history: invariants.iter().any(|invariant| invariant.info.reads_history),
            has_read_nodes: vec![true; invariants.len()],
            initial: invariants,
            current: Vec::new(),
            statuses: Vec::new(),
            has_started: false,
            counterexamples: Vec::new(),
            searches: Vec::new(),
            repeats_run: false,
        }
    }

    pub(super) fn reset(&mut self) {
        self.current.clone_from(&self.initial);
        self.statuses.clear();
        for Invariant { info, .. } in &self.initial {
            self.statuses.push(InvariantStatus {
                info: *info,
                checks: 0,
                has_held: false,
                is_vacuous: false,
                lapses: [None; 3],
                failure: None,
            });
        }
        self.has_started = false;
        self.is_discarded = false;
        self.history.clear();

        let counterexamples = std::mem::take(&mut self.counterexamples);
        self.searches.clear();
        if std::mem::take(&mut self.repeats_run) {
            self.searches.extend(counterexamples.into_iter().map(OriginSearch::new));
        }
    }

    pub(super) fn start(
        &mut self,
        config: &P::Config,
        nodes: &[NodeVisibility<P>],
        run: &Surroundings<'_>,
    ) {
        self.has_started = true;
        self.check_assumptions(None, config, nodes, run);
        if self.is_discarded {
            return;
        }
        for index in 0..self.current.len() {
            if self.statuses[index].info.kind != InvariantKind::Assumption {
                self.check(index, None, config, nodes, run);
            }
        }
        for search in &mut self.searches {
            search.start(&self.current[search.invariant()], config, nodes, run);
        }
    }

    pub(super) fn on_change(
        &mut self,
        change: Change,
        config: &P::Config,
        nodes: &[NodeVisibility<P>],
        run: &Surroundings<'_>,
    ) {
        if !self.has_started || self.is_discarded {
            return;
        }
        match change.client_step {
            Some(step) if self.keeps_history => step.apply(&mut self.history),
            Some(_) => return,
            None => self.check_assumptions(Some(change), config, nodes, run),
        }
        if self.is_discarded {
            return;
        }
        for index in 0..self.current.len() {
            let status = &mut self.statuses[index];
            let is_decided = match status.info.kind {
                InvariantKind::Always => status.failure.is_some(),
                InvariantKind::Eventually => false,
                InvariantKind::Sometimes => status.has_held,
                InvariantKind::Assumption => true,
            };
            // Reading a long history is slow, so it is skipped where the result cannot differ.
            let is_affected = match change.client_step {
                Some(_) => status.info.reads_history,
                None => !status.info.reads_history || self.has_read_nodes[index],
            };
            if is_decided || !is_affected {
                continue;
            }
            status.checks += 1;
            self.check(index, Some(change), config, nodes, run);
            let search = self.searches.iter_mut().find(|it| it.invariant() == index);
            if let Some(search) = search.filter(|_| change.client_step.is_none()) {
                search.on_change(change, &self.current[index], config, nodes, run);
            }
        }
    }

    fn check_assumptions(
        &mut self,
        change: Option<Change>,
        config: &P::Config,
        nodes: &[NodeVisibility<P>],
        run: &Surroundings<'_>,
    ) {
        for index in 0..self.current.len() {
            if self.statuses[index].info.kind == InvariantKind::Assumption && !self.is_discarded {
                self.check(index, change, config, nodes, run);
                self.is_discarded = self.statuses[index].failure.is_some();
            }
        }
    }

    pub(super) fn end(
        &mut self,
        config: &P::Config,
        nodes: &[NodeVisibility<P>],
        run: &Surroundings<'_>,
    ) {
        for index in 0..self.current.len() {
            if self.statuses[index].info.kind == InvariantKind::Eventually && !self.is_discarded {
                self.check(index, None, config, nodes, run);
                if self.statuses[index].failure.is_some() {
                    let omitted = run.left_faulty;
                    self.counterexamples.push(Counterexample::of(
                        (index, &self.current[index]),
                        omitted,
                        nodes,
                        &self.history,
                        run,
                    ));
                }
            }
        }
        for search in self.searches.drain(..) {
            if let Some(failure) = &mut self.statuses[search.invariant()].failure {
                search.add_origins_to(&mut failure.changes);
            }
        }
    }

    fn check(
        &mut self,
        index: usize,
        change: Option<Change>,
        config: &P::Config,
        nodes: &[NodeVisibility<P>],
        run: &Surroundings<'_>,
    ) {
        let status = &mut self.statuses[index];
        let kind = status.info.kind;
        let omitted =
            if kind == InvariantKind::Eventually { run.left_faulty } else { NodeSet::default() };
        let has_read_nodes = Cell::new(false);
        let cluster = Cluster {
            config,
            names: &run.catalog.nodes,
            visible: &|node| {
                has_read_nodes.set(true);
                &nodes[usize::from(node.0)].visible
            },
            clock: &|node| {
                has_read_nodes.set(true);
                run.clock(node)
            },
            history: &self.history,
            omitted,
            has_read_states: false.into(),
        };
        let result = self.current[index].check(&cluster);
        self.has_read_nodes[index] = has_read_nodes.get();
        let Err(message) = result else {
            status.has_held = true;
            // Only the check at the end, which has no change, decides a verdict.
            status.is_vacuous = change.is_none()
                && cluster.has_read_states.get()
                && cluster.nodes().next().is_none();
            status.failure = None;
            return;
        };

        match (kind, &mut status.failure) {
            (InvariantKind::Sometimes, _) => {}
            (_, Some(failure)) => failure.message = message,
            (_, None) => {
                status.lapses = [status.lapses[1], status.lapses[2], Some(run.now)];
                let changes = Vec::from_iter(change);
                status.failure = Some(InvariantFailure { message, since: run.now, changes });
            }
        }
        if kind == InvariantKind::Always {
            self.counterexamples.push(Counterexample::of(
                (index, &self.current[index]),
                omitted,
                nodes,
                &self.history,
                run,
            ));
        }
    }
}

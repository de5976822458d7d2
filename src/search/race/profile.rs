//! What an actor does when it runs alone: the stores that it uses, and the places to hold it at.
//!
//! ```text
//!   start ● read ● write ● commit ●        each ● is a site, with the accesses that follow it
//! ```
//!
//! Conflicts are judged by whole tables. The rows that a statement names alone are not those that it
//! meets in a race.

use crate::{
    base::{order::Order as _, symbol::Symbol},
    checkers::serial::{Answer, Outcome, Role},
    engine::observe::work::{Action, ActionEffect, Input, Work},
    search::prelude::*,
    vocabulary::blueprint::{Blueprint, events::EventKind, schedule::Point},
};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default)]
pub(crate) struct Profile {
    pub(super) sites: Vec<Site>,
    pub(super) footprint: Footprint,
    /// Whether it has succeeded or written something.
    pub(super) has_worked: bool,
    pub(super) has_delayed_jobs: bool,
    /// How each execution has ended, including those that led to its state.
    pub(super) endings: Vec<Ending>,
    /// The handlers and the steps that it went through, to tell whether it took another branch.
    pub(super) path: Vec<(Symbol, usize)>,
}

#[derive(Clone, Debug)]
pub(super) struct Ending {
    pub(super) handler: Symbol,
    pub(super) answer: Answer,
    pub(super) exception: Option<String>,
}

/// The tables, caches, leases and operations of providers that some work uses.
#[derive(Clone, Debug, Default)]
pub(super) struct Footprint {
    reads: BTreeSet<Symbol>,
    writes: BTreeSet<Symbol>,
}

/// A place at which an execution can be held.
#[derive(Clone, Debug)]
pub(super) struct Site {
    pub(super) point: Point,
    /// Whether the execution is that of a job, an event or a webhook.
    pub(super) is_of_job: bool,
    /// Whether the previous access has committed a write, or had an effect outside the database.
    pub(super) follows_effect: bool,
    /// The access that follows, unless it is the execution's end or a computation.
    pub(super) next: Option<Access>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Access {
    /// It is empty for a commit, and wherever the stores are not known.
    pub(super) footprint: Footprint,
    /// Whether it is a statement that writes and commits by itself.
    pub(super) is_autocommit: bool,
    is_write: bool,
    is_call: bool,
}

/// How likely a hold at a site is to show a race, the likeliest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Promise {
    /// Before the first write that may depend on a read which others can make stale.
    FirstWrite,
    /// Before the first write of a store whose earlier read others can make stale.
    Overwrite,
    Other,
}

impl Footprint {
    pub(super) fn conflicts_with(&self, other: &Self) -> bool {
        let overwrites = |one: &Self, other: &Self| {
            !one.writes.is_disjoint(&other.reads) || !one.writes.is_disjoint(&other.writes)
        };
        overwrites(self, other) || overwrites(other, self)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.reads.is_empty() && self.writes.is_empty()
    }

    pub(super) fn has_writes(&self) -> bool {
        !self.writes.is_empty()
    }

    pub(super) fn writes_to(&self, store: Symbol) -> bool {
        self.writes.contains(&store)
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.reads.extend(&other.reads);
        self.writes.extend(&other.writes);
    }

    fn add_action(&mut self, action: &Action) {
        self.reads.extend(action.reads.iter().map(|selection| selection.store));
        self.writes.extend(action.writes.iter().map(|selection| selection.store));
        // Of a statement for a real server, only the tables are known.
        let is_opaque = action.reads.is_empty() && action.writes.is_empty();
        match action.kind {
            ActionEffect::Write if is_opaque => self.writes.extend(&action.tables),
            _ => self.reads.extend(&action.tables),
        }
    }
}

impl Profile {
    /// The run must be recorded in full, with one actor in `together` and none in `after`.
    pub(super) fn of(run: &Run, outcome: &Outcome, system: &Blueprint) -> Self {
        let mut profile = Self { has_delayed_jobs: outcome.has_delayed_jobs(), ..Self::default() };
        let mut starts = Table::new();
        // The latest site of each execution.
        let mut latest = Table::<(NodeId, u64), usize>::new();
        let mut start = None;
        for note in &run.record.work {
            match note.work {
                Work::Started { task, name, input, .. } => {
                    starts.insert((note.node, task), (name, input));
                }
                Work::Passed(passed) => {
                    let (handler, input) = starts[&(note.node, passed.task)];
                    let previous = latest.insert((note.node, passed.task), profile.sites.len());
                    let access = previous.and_then(|index| profile.sites[index].next.as_mut());
                    let follows_call = access.as_ref().is_some_and(|access| access.is_call);
                    access
                        .into_iter()
                        .for_each(|it| it.is_autocommit = it.is_write && passed.follows_commit);
                    profile.sites.push(Site {
                        point: Point { handler, execution: passed.execution, after: passed.after },
                        is_of_job: matches!(input, Input::Event | Input::Job | Input::Webhook),
                        follows_effect: follows_call || passed.follows_commit,
                        next: None,
                    });
                    profile.path.push((handler, usize::from(passed.follows_commit)));
                    start.get_or_insert(note.at);
                }
                Work::Reached { task, offset } if latest.contains_key(&(note.node, task)) => {
                    profile.path.push((starts[&(note.node, task)].0, offset));
                }
                Work::Began { task, ref action, .. } if start.is_some() => {
                    profile.footprint.add_action(action);
                    let site = latest
                        .get(&(note.node, task))
                        .filter(|_| action.kind != ActionEffect::Compute);
                    if let Some(&site) = site {
                        let access = profile.sites[site].next.get_or_insert_default();
                        access.footprint.add_action(action);
                        access.is_write |= action.kind == ActionEffect::Write;
                        access.is_call |= action.kind == ActionEffect::Call;
                    }
                }
                _ => {}
            }
        }

        for execution in &outcome.executions {
            profile.endings.extend(execution.end.as_ref().map(|end| Ending {
                handler: Symbol::new(execution.handler),
                answer: end.answer.clone(),
                exception: end.exception.clone(),
            }));
        }

        let Some(start) = start else { return profile };
        // Triggers and cascades write tables that no statement names.
        let written: Vec<Symbol> = outcome.tables_written(start).map(Symbol::new).collect();
        profile.footprint.writes.extend(&written);
        profile.add_parents(system);
        let mut actors =
            outcome.executions.iter().filter(|it| matches!(it.role, Role::Request | Role::Tick));
        let answer = actors.next_back().and_then(|actor| actor.answer());
        profile.has_worked =
            !written.is_empty() || answer.is_some_and(|it| it.kind == EventKind::Succeeded);
        profile
    }

    /// A write checks and locks the rows that its foreign keys name.
    fn add_parents(&mut self, system: &Blueprint) {
        let references =
            system.tables.iter().filter_map(|it| Some(it.schema.as_ref()?.column_references()));
        for reference in references.flatten() {
            let accesses = self.sites.iter_mut().filter_map(|site| site.next.as_mut());
            for footprint in accesses.map(|it| &mut it.footprint).chain([&mut self.footprint]) {
                if footprint.writes.contains(&reference.table) {
                    footprint.reads.insert(reference.parent);
                }
            }
        }
    }

    /// Lists its sites, those first at which a hold is likeliest to show a race with `others`.
    pub(super) fn sites_by_promise(&self, others: &Footprint) -> Vec<&Site> {
        // The stores that it has read and not yet written, and that the others write.
        let mut stale = BTreeSet::<Symbol>::new();
        let mut has_written = false;
        let mut ranked = Vec::new();
        for site in &self.sites {
            let mut promise = Promise::Other;
            match &site.next {
                Some(next) if !next.footprint.has_writes() => {
                    stale.extend(next.footprint.reads.intersection(&others.writes));
                }
                Some(next) if !stale.is_empty() => {
                    if !has_written {
                        promise = Promise::FirstWrite;
                    } else if !stale.is_disjoint(&next.footprint.writes) {
                        promise = Promise::Overwrite;
                    }
                    has_written = true;
                    stale.retain(|store| !next.footprint.writes_to(*store));
                }
                _ => {}
            }
            ranked.push((promise, site));
        }
        ranked.order_by_key(|(promise, _)| *promise);
        ranked.into_iter().map(|(_, site)| site).collect()
    }

    pub(super) fn has_jobs(&self) -> bool {
        self.sites.iter().any(|site| site.is_of_job)
    }

    pub(super) fn executions_of(&self, handler: Symbol) -> u32 {
        let own = self.sites.iter().filter(|site| site.point.handler == handler);
        own.map(|site| site.point.execution).max().unwrap_or(0)
    }
}

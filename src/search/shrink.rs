//! Shrinking: the few faults, operations and decisions that a failure needs.
//!
//! ```text
//!   seed ──run, recorded──▶ freeze ──▶ calm by class ──▶ thin out ──▶ fewer nodes, shorter spans
//!                                        └── each candidate is written, loaded and run; it is kept
//!                                            while the fingerprint is the same
//!        ──▶ anchor to events ──▶ until nothing can be taken away any more
//! ```
//!
//! Every subset of a script is a script, so candidates need no repair: what is taken away happens as
//! if nothing odd had been decided. The result is loaded from the text that is written in the
//! end, so that what was tried is what is kept. The result is 1-minimal: taking any one fault,
//! operation or decision away loses the fingerprint, which the last round has shown. Shrinking a
//! sequence of draws was rejected: taking one away gives all later ones another meaning.
//!
//! What must happen in the end may be missing only because a run ends too early. So the run of such a
//! failure is not cut short, and what is tried has twice the time, unless the failure goes away then.
//!
//! Limits: a bound on the number of runs. Where it is reached, the search ends at once with the best
//! so far, and the result says so.

mod aims;
mod anchors;
mod passes;

use super::{block::Catch, fingerprint::Fingerprint, freeze};
use crate::{
    base::{ids::Seed, table::Table, text::source::Edited, time::Duration},
    engine::{stop::has_stopped, trace::Recording},
    scenario::{
        candidate::Candidate,
        load::load,
        plan::Plan,
        registry::Registry,
        run::Run,
        write::{Draft, Size},
    },
};
use std::ops::Range;

/// What shrinking came to.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The scenario, without a story.
    pub draft: Draft,
    /// Its run, recorded.
    pub seen: Seen,
    /// The whole run as a script, before anything was taken away.
    pub frozen: Draft,
    /// How large that was.
    pub before: Size,
    /// How many runs it took.
    pub runs: u32,
    /// Whether the bound on runs ended it before it was minimal.
    pub cut_short: bool,
}

/// Why a run was not shrunk.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotShrunk {
    /// The run does not fail in this way.
    #[error("this run does not violate {0}")]
    NoSuchFailure(String),
    /// The frozen run does not fail in this way.
    #[error(
        "written down as a script, the run no longer violates {0}: something in it is decided by chance and has no name"
    )]
    NotFrozen(String),
    /// The frozen run is no scenario; what is wrong with it.
    #[error("written down as a script, the run cannot be loaded: {0}")]
    NotLoaded(String),
}

/// What shrinking needs besides the run: names, a way to survive panics, and a bound on runs.
#[derive(Clone, Copy)]
pub struct Tools<'a> {
    /// Protocols, workloads and checks by name.
    pub registry: &'a Registry,
    /// Catches panics of handlers, which are failures like others.
    pub catch: &'a Catch,
    /// How many runs there may be.
    pub runs_max: u32,
}

/// Shrinks the run of a seed while it fails in the wanted way.
///
/// # Errors
/// When the run does not fail this way, or cannot be frozen.
pub fn shrink(
    tools: Tools<'_>,
    plan: &Plan,
    seed: Seed,
    wanted: &Fingerprint,
) -> Result<Shrunk, NotShrunk> {
    let seen = Seen::of(plan, seed, tools.catch);
    if !seen.fails_so(wanted) {
        return Err(NotShrunk::NoSuchFailure(wanted.to_string()));
    }
    shrink_draft(tools, freeze::freeze(plan, &seen.run), wanted)
}

/// Shrinks what is a script already.
///
/// # Errors
/// When it does not fail in the wanted way.
pub fn shrink_draft(
    tools: Tools<'_>,
    frozen: Draft,
    wanted: &Fingerprint,
) -> Result<Shrunk, NotShrunk> {
    if let Err(error) = load(tools.registry, "frozen", &Edited::new(frozen.text())) {
        return Err(NotShrunk::NotLoaded(error.mistakes[0].message.clone()));
    }
    let (best, tried) = (frozen.clone(), Table::new());
    let (runs, is_eventual) = (0, is_eventual(tools.registry, &frozen, wanted));
    let mut shrinker = Shrinker { tools, wanted, runs, best, tried, is_eventual, events_max: None };
    // A run that was stopped says nothing: what there is so far is the script as it was.
    if !shrinker.fails(&frozen) && !has_stopped() {
        return Err(NotShrunk::NotFrozen(wanted.to_string()));
    }
    if is_eventual {
        shrinker.attempt(|draft| last_for(draft, frozen.run_for * 2));
    }
    shrinker.calm_down();
    while !shrinker.is_over() && (shrinker.thin_out() | shrinker.simplify()) {}
    Ok(shrinker.finish(frozen))
}

/// Whether a failure is that something did not happen in the end.
fn is_eventual(registry: &Registry, frozen: &Draft, wanted: &Fingerprint) -> bool {
    let plan = Candidate::of(frozen).plan(registry, "frozen");
    let checkers = plan.map_or_else(Vec::new, |plan| plan.checkers());
    checkers.iter().any(|checker| checker.eventual().contains(&wanted.property.as_str()))
}

/// Lets a run end at another time; what comes before its quiet tail stays as it is.
fn last_for(draft: &mut Draft, run_for: Duration) {
    if let Some(tail) = &mut draft.quiet_tail {
        *tail = (*tail + run_for) - draft.run_for;
    }
    draft.run_for = run_for;
}

/// A run, recorded, and the panic that ended it, if one did.
#[derive(Clone, Debug)]
pub struct Seen {
    /// What was recorded.
    pub run: Run,
    /// What the panic said.
    pub panic: Option<String>,
}

impl Seen {
    /// Runs a seed and looks.
    pub fn of(plan: &Plan, seed: Seed, catch: &Catch) -> Self {
        let mut runner = plan.runner();
        let mut run = None;
        let ended = catch(&mut || run = Some(runner.run(seed, Recording::Full)));
        match (ended, run) {
            (Ok(()), Some(run)) => Self { run, panic: None },
            (ended, _) => Self { run: runner.so_far(seed), panic: ended.err() },
        }
    }

    /// The fingerprints of its failures, in the order of the checks.
    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        let of_panic = |panic: &String| Fingerprint::of_panic(panic, &self.run.catalog);
        let judgements = self.run.judgements.iter();
        let violated = judgements.filter_map(|one| Fingerprint::of(one, &self.run.catalog));
        self.panic.iter().map(of_panic).chain(violated).collect()
    }

    /// Whether it fails with a fingerprint.
    pub fn fails_so(&self, wanted: &Fingerprint) -> bool {
        self.fingerprints().contains(wanted)
    }
}

/// How the run of a script fails within a bound on events, and how many it had. It is not recorded.
pub(super) fn failures(plan: &Plan, catch: &Catch, events_max: u64) -> (Vec<Fingerprint>, u64) {
    let (mut runner, mut judgements) = (plan.runner(), Vec::new());
    runner.limit(events_max);
    let found = match catch(&mut || judgements = runner.judge(Seed(1)).1) {
        Ok(()) => judgements.iter().filter_map(|one| Fingerprint::of(one, &plan.catalog)).collect(),
        Err(panic) => vec![Fingerprint::of_panic(&panic, &plan.catalog)],
    };
    (found, runner.simulation().counters().events)
}

/// From how many events on a changed run is of another size than one with these.
pub(super) fn far_more_than(events: u64) -> u64 {
    10 * events + 100_000
}

struct Shrinker<'a> {
    tools: Tools<'a>,
    wanted: &'a Fingerprint,
    runs: u32,
    best: Draft,
    /// What became of candidates, by their names.
    tried: Table<u64, bool>,
    /// Whether more time may mend the failure: then runs keep theirs.
    is_eventual: bool,
    /// A candidate with so many events is refused; known once the frozen run was tried.
    events_max: Option<u64>,
}

impl Shrinker<'_> {
    /// Whether a candidate can be loaded and fails in the wanted way.
    fn fails(&mut self, candidate: &Draft) -> bool {
        let candidate = Candidate::of(candidate);
        let name = candidate.name();
        if let Some(known) = self.tried.get(&name) {
            return *known;
        }
        if self.is_over() {
            return false;
        }
        self.runs += 1;
        let plan = candidate.plan(self.tools.registry, "candidate");
        let fails = plan.is_some_and(|plan| self.fails_soon(&plan));
        self.tried.insert(name, fails);
        fails
    }

    /// A far longer run is no smaller failure: without its settings a protocol may poll every millisecond for days.
    fn fails_soon(&mut self, plan: &Plan) -> bool {
        let (found, events) = failures(plan, self.tools.catch, self.events_max.unwrap_or(u64::MAX));
        found.contains(self.wanted)
            && events < *self.events_max.get_or_insert(far_more_than(events))
    }

    /// Takes a candidate that still fails.
    fn adopt(&mut self, candidate: Draft) -> bool {
        let fails = self.fails(&candidate);
        if fails {
            self.best = candidate;
        }
        fails
    }

    /// Whether no more candidates are run: they cost time even when they are only written down.
    fn is_over(&self) -> bool {
        self.runs >= self.tools.runs_max || has_stopped()
    }

    /// Changes the best so far, if that still fails.
    fn attempt(&mut self, change: impl FnOnce(&mut Draft)) -> bool {
        if self.is_over() {
            return false;
        }
        let mut candidate = self.best.clone();
        change(&mut candidate);
        self.adopt(candidate)
    }

    /// Takes items of a list away, large parts first, until no single one can go.
    fn thin<T>(&mut self, list: impl Fn(&mut Draft) -> &mut Vec<T>) -> bool {
        let length = list(&mut self.best).len();
        self.thin_by(length, |draft, places| drop(list(draft).drain(places)))
    }

    /// The same for things that are more than an item of one list.
    fn thin_by(&mut self, length: usize, remove: impl Fn(&mut Draft, Range<usize>)) -> bool {
        self.thin_with(length, |shrinker, places| shrinker.attempt(|draft| remove(draft, places)))
    }

    /// The same where more than one way is tried to go without some things.
    fn thin_with(
        &mut self,
        length: usize,
        mut can_go: impl FnMut(&mut Self, Range<usize>) -> bool,
    ) -> bool {
        let mut left = length;
        let mut size = length;
        while size > 0 && !self.is_over() {
            let mut from = 0;
            while from < left && !self.is_over() {
                let until = (from + size).min(left);
                if can_go(self, from..until) {
                    left -= until - from;
                } else {
                    from += size;
                }
            }
            size /= 2;
        }
        left < length
    }

    /// A draft, run with everything recorded.
    fn recorded(&self, draft: &Draft) -> Seen {
        self.try_recorded(draft).expect("what was adopted could be loaded")
    }

    /// The same of a draft that may be no scenario.
    fn try_recorded(&self, draft: &Draft) -> Option<Seen> {
        let plan = Candidate::of(draft).plan(self.tools.registry, "shrunk")?;
        Some(Seen::of(&plan, Seed(1), self.tools.catch))
    }

    fn finish(mut self, frozen: Draft) -> Shrunk {
        if self.is_eventual {
            self.attempt(|draft| last_for(draft, frozen.run_for));
        } else {
            // Long enough for what is repaired to come to rest: the file shall hold then.
            self.attempt(|draft| draft.run_for += draft.patience);
        }
        self.best.expect = freeze::violations(&self.recorded(&self.best).run);
        let plan = load(self.tools.registry, "shrunk", &Edited::new(self.best.text()));
        let seen =
            Seen::of(&plan.expect("what was adopted can be read"), Seed(1), self.tools.catch);
        assert!(seen.fails_so(self.wanted), "the fingerprint was kept all the way");
        let cut_short = self.is_over();
        let before = frozen.size();
        Shrunk { draft: self.best, seen, frozen, before, runs: self.runs, cut_short }
    }
}

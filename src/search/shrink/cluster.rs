//! Shrinks a failing run of real servers, in a few hundred runs.
//!
//! ```text
//!   the exact run ──▶ cut its end ──▶ tie aimed faults to their requests
//!     ──▶ keep what the witness cites ──▶ remove faults and requests
//!          ▲                                        │
//!          └─── anchors, moved and rounded times ◀──┘
//! ```
//!
//! Any edit changes all that real servers do afterwards, so a candidate may pass by chance. It therefore
//! gets several attempts, with the latencies of different seeds. The first script has the latencies of the
//! failing seed, and so repeats its run; cutting the end keeps the start of that run.
//!
//! Limits: a script has no faults of single segments, so a failure that needs a rule `Drop` or `Delay`
//! cannot be shrunk. The network's `loss` is kept.

mod removals;
mod sites;
mod times;

use super::{
    CapturedRun, Meter, SEED, ShrinkContext, ShrinkError, ShrinkResult, freeze, load_frozen,
};
use crate::{
    base::{digest::hash_text, ids::Topic, playground_module::not_in_playground},
    checkers::Witness,
    engine::{
        hosts::LATENCIES_CHOICE, observe::trace::host_notes::HostActivity, sim::cancel::has_stopped,
    },
    scenario::script::ChoiceLine,
    search::prelude::*,
};

/// The attempts for the first script, if it does not repeat the run.
const FIRST_ATTEMPTS: u64 = 12;
/// The attempts for a candidate that would remove much, and for any other.
const BOLD_ATTEMPTS: u64 = 4;
const ATTEMPTS: u64 = 2;
/// Removals leave this fraction of the runs to the passes that make the result readable.
const RESERVE_DIVISOR: u32 = 7;
/// The time that a minimal run leaves for `setup`. It exceeds the usual election timeouts.
const SETUP_ROOM: Duration = Duration::from_secs(3);

struct ClusterShrinker<'a> {
    context: ShrinkContext<'a>,
    original: &'a Plan,
    target: &'a Fingerprint,
    meter: Option<Meter<'a>>,
    runs: u32,
    /// The runs after which the current passes stop.
    runs_allowed: u32,
    best: Draft,
    /// The run of `best`.
    seen: CapturedRun,
    /// The hashes of the candidates that have been run.
    tried: Set<u64>,
    /// The time to which the first request or fault is moved.
    start: Duration,
}

pub(super) fn shrink(
    context: ShrinkContext<'_>,
    (original, captured): (&Plan, CapturedRun),
    mut frozen: Draft,
    target: &Fingerprint,
    meter: Option<Meter<'_>>,
) -> Result<ShrinkResult, ShrinkError> {
    not_in_playground();
    frozen.script.syncs.clear();
    let seed = original.setup.seed_of_latencies().unwrap_or(captured.run.seed);
    set_latencies(&mut frozen, original, Some(seed));
    load_frozen(context.registry, &frozen)?;

    let mut shrinker = ClusterShrinker {
        context,
        original,
        target,
        meter,
        runs: 0,
        // The first script is tried whatever the budget is.
        runs_allowed: u32::MAX,
        best: frozen.clone(),
        start: start_time(original, &captured.run),
        seen: captured,
        tried: Set::new(),
    };
    let is_frozen = shrinker.adopt_if_failing(frozen.clone(), FIRST_ATTEMPTS)
        || shrinker.try_constant_latencies();
    // An interrupted run is inconclusive; the script is then returned unchanged.
    if !is_frozen && !has_stopped() {
        return Err(ShrinkError::NotFrozen(target.to_string()));
    }
    let is_minimal = shrinker.search();
    shrinker.runs_allowed = u32::MAX;
    shrinker.leave_room_for_triggers();

    let ClusterShrinker { mut best, seen, runs, .. } = shrinker;
    best.expect = freeze::expectation_of(&seen.run);
    Ok(ShrinkResult {
        draft: best,
        seen,
        before: frozen.size(),
        frozen,
        runs,
        cut_short: !is_minimal,
    })
}

/// Leaves room for `setup`, which another build of the servers may need much longer for.
fn start_time(original: &Plan, run: &Run) -> Duration {
    let repair = original.setup.heal_at.unwrap_or(run.end.end).saturating_since(Time::ZERO);
    freeze::round_up((setup_time(run) * 2).max(SETUP_ROOM.min(repair / 5)))
}

fn setup_time(run: &Run) -> Duration {
    let mut notes = run.details.host_notes.iter();
    let note = notes.find(|note| matches!(note.activity, HostActivity::SetUp));
    note.map_or(run.end.end, |note| note.at).saturating_since(Time::ZERO)
}

/// Gives a draft the latencies that the original draws for a seed, or with `None` constant ones.
fn set_latencies(draft: &mut Draft, original: &Plan, seed: Option<Seed>) {
    draft.take_latencies_from(seed.map(|_| original.text.as_str()));
    draft.script.choices.retain(|line| line.label != LATENCIES_CHOICE);
    draft.script.choices.extend(seed.map(|seed| ChoiceLine {
        node: original.catalog.node(NodeId(0)).to_owned(),
        label: LATENCIES_CHOICE.to_owned(),
        topic: Topic::NONE.0,
        nth: 1,
        is: seed.0,
    }));
}

impl ClusterShrinker<'_> {
    /// Repeats the passes until they remove nothing. Returns whether the budget has sufficed.
    fn search(&mut self) -> bool {
        self.runs_allowed = self.context.runs_max;
        self.cut_end();
        self.replace_counted_triggers();
        self.tie_to_requests();
        self.drop_decisions();
        loop {
            let before = self.best.size();
            let runs_max = self.context.runs_max;
            self.runs_allowed = runs_max - runs_max / RESERVE_DIVISOR;
            self.keep_only_cited();
            self.move_to_start();
            self.remove_faults();
            self.remove_requests();
            let is_complete = !self.must_stop();

            self.runs_allowed = self.context.runs_max;
            let text = self.best.text();
            self.simplify();
            let after = self.best.size();
            let is_smaller = (after.faults, after.operations) != (before.faults, before.operations);
            if !is_complete || self.must_stop() || !is_smaller && self.best.text() == text {
                return is_complete && !self.must_stop();
            }
        }
    }

    fn simplify(&mut self) {
        self.move_to_start();
        self.cut_end();
        self.drop_decisions();
        self.renumber();
        self.anchor_faults();
        self.round_times();
        self.remove_choices();
        self.try_constant_latencies();
    }

    fn try_constant_latencies(&mut self) -> bool {
        let original = self.original;
        self.try_change(1, |draft| set_latencies(draft, original, None))
    }

    fn must_stop(&self) -> bool {
        self.runs_allowed <= self.runs || has_stopped()
    }

    /// Edits the best scenario, and keeps the result if it differs and still fails.
    fn try_change(&mut self, attempts: u64, change: impl FnOnce(&mut Draft)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        removals::remove_faults_of_missing_requests(&mut candidate);
        candidate.text() != self.best.text() && self.adopt_if_failing(candidate, attempts)
    }

    /// The first attempt has the candidate's own latencies, and the others those of the seeds from 1.
    fn adopt_if_failing(&mut self, mut candidate: Draft, attempts: u64) -> bool {
        for attempt in 0..attempts {
            if 0 < attempt {
                set_latencies(&mut candidate, self.original, Some(Seed(attempt)));
            }
            if let Some(seen) = self.failing_run(&candidate) {
                self.best = candidate;
                self.seen = seen;
                return true;
            }
        }
        false
    }

    /// Runs a candidate, unless it has been run before or does not load.
    fn failing_run(&mut self, candidate: &Draft) -> Option<CapturedRun> {
        if self.must_stop() || !self.tried.insert(hash_text(&candidate.text())) {
            return None;
        }
        let plan = load_frozen(self.context.registry, candidate).ok()?;
        let seen = CapturedRun::of(&plan, SEED, self.context.catch);
        self.runs += 1;
        if self.meter.is_some_and(|may_continue| !may_continue(seen.run.counters.events)) {
            self.context.runs_max = self.context.runs_max.min(self.runs);
            self.runs_allowed = self.runs_allowed.min(self.runs);
        }
        Some(seen).filter(|seen| seen.fails_with(self.target))
    }

    /// Returns the witness of the best run. A panic has none.
    fn witness(&self) -> Option<&Witness> {
        let mut results = self.seen.run.judgements.iter();
        match &results.find(|result| result.property == self.target.property)?.verdict {
            Verdict::Violated(witness) => Some(witness),
            _ => None,
        }
    }
}

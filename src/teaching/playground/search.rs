//! The `find`, `shrink` and `why` requests, on the calling thread.
//!
//! ```text
//!   find: seeds in order ──▶ the first failing one ──▶ shrink: a minimal scenario
//!                                                  └─▶ why: causes and fixes
//! ```
//!
//! Each reports its progress. A search that reaches the time limit returns its results so far.

use super::{Backend, SeedText, Subject};
use crate::{
    base::ids::Seed,
    checkers::{CheckResult, Verdict},
    engine::sim::cancel::has_stopped,
    report::diagnosis::{
        SelectionError, choose_fingerprint,
        regression::scenario_text,
        shrunk::shrink_and_describe,
        why::{Commands, Report, Surface, explain},
    },
    scenario::{plan::Plan, run::PANIC},
    search::{
        fingerprint::Fingerprint,
        shrink::{CapturedRun, Nodes, ShrinkContext},
        sweep::SequentialExecutor,
        why::{Experimenter, FailingRun},
    },
};
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};

/// The maximum number of seeds or runs in one request.
const RUNS_MAX: u32 = 100_000;

fn check_runs(field: &str, runs: u32) -> Result<u32, String> {
    match runs {
        1..=RUNS_MAX => Ok(runs),
        _ => Err(format!("`{field}` is {runs}, but must be from 1 to {RUNS_MAX}")),
    }
}

#[derive(Deserialize)]
pub(super) struct FindRequest {
    #[serde(flatten)]
    subject: Subject,
    from: SeedText,
    count: u32,
    /// Whether a violation that the scenario expects also ends the search.
    #[serde(default)]
    any: bool,
}

pub(super) fn find(backend: &Backend<'_>, request: &FindRequest) -> Result<Value, String> {
    let count = check_runs("count", request.count)?;
    let plan = backend.plan(&request.subject)?;
    let mut runner = plan.runner();
    let mut tried = 0;
    for seed in (request.from.0.0..=u64::MAX).take(count as usize).map(Seed) {
        let results = backend.guarded(|| runner.judge(seed).1);
        if has_stopped() {
            break;
        }
        tried += 1;
        let has_panicked = results.is_err();
        let properties = results.map_or(vec![PANIC], |results| violated(&results));
        let expected = !has_panicked && properties.iter().all(|one| plan.expect.allows(one));
        if !properties.is_empty() && (request.any || !expected) {
            let found =
                json!({ "seed": SeedText(seed), "properties": properties, "expected": expected });
            return Ok(json!({ "tried": tried, "found": found }));
        }
        (backend.on_progress)(tried, count.into());
    }
    Ok(json!({ "tried": tried, "found": null }))
}

fn violated(results: &[CheckResult]) -> Vec<&'static str> {
    let violated = results.iter().filter(|one| matches!(one.verdict, Verdict::Violated(_)));
    violated.map(|one| one.property).collect()
}

#[derive(Deserialize)]
pub(super) struct FailureRequest {
    #[serde(flatten)]
    subject: Subject,
    /// The failure to examine; by default the first unexpected one.
    property: Option<String>,
    /// The maximum number of runs.
    #[serde(default = "default_budget")]
    budget: u32,
}

fn default_budget() -> u32 {
    5_000
}

impl FailureRequest {
    fn address(&self) -> String {
        format!("{}@{}", self.subject.name, self.subject.seed.0)
    }

    /// Runs the seed and selects one of its failures.
    fn select(&self, backend: &Backend<'_>) -> Result<(Plan, CapturedRun, Fingerprint), String> {
        check_runs("budget", self.budget)?;
        let plan = backend.plan(&self.subject)?;
        let captured = backend.record(&plan, self.subject.seed.0)?;
        match choose_fingerprint(&plan, &captured, self.property.as_deref()) {
            Ok(fingerprint) => Ok((plan, captured, fingerprint)),
            Err(SelectionError::Usage(message)) => Err(message),
            Err(SelectionError::NothingFails) => {
                Err("this run violates nothing: find a failing seed first".to_owned())
            }
        }
    }
}

pub(super) fn shrink(backend: &Backend<'_>, request: &FailureRequest) -> Result<Value, String> {
    let (plan, _, fingerprint) = request.select(backend)?;
    let Backend { registry, catch, on_progress, .. } = *backend;
    let runs = AtomicU64::new(0);
    let runs_max = request.budget;
    // The shrinker passes every run through its panic catcher.
    let catch = move |work: &mut dyn FnMut()| {
        on_progress(runs.fetch_add(1, Ordering::Relaxed).min(runs_max.into()), runs_max.into());
        catch(work)
    };
    let context = ShrinkContext { registry, catch: &catch, runs_max };
    let run = (&plan, request.subject.seed.0, request.address());
    let shrunk = shrink_and_describe(context, run, &fingerprint, Nodes::Fewest, has_stopped)?;
    Ok(json!({
        "text": scenario_text(&shrunk.draft, &fingerprint.property),
        "seed": SeedText(shrunk.seen.run.seed),
        "failure": fingerprint.to_string(),
        "runs": shrunk.runs,
        "minimal": !shrunk.cut_short,
        "timed_out": has_stopped(),
    }))
}

pub(super) fn why(backend: &Backend<'_>, request: &FailureRequest) -> Result<Value, String> {
    let (plan, captured, fingerprint) = request.select(backend)?;
    let failing = FailingRun {
        registry: backend.registry,
        catch: &backend.catch,
        plan: &plan,
        captured: &captured,
        target: &fingerprint,
        can_sweep: true,
    };
    let budget = request.budget;
    let on_progress = |percent| (backend.on_progress)(percent, 100);
    let explanation =
        explain(Experimenter::new(failing, budget, &SequentialExecutor, &on_progress), None);
    // The commands refer to the downloaded file, because the text may differ from a shipped one.
    let path = format!("{}.ron", plan.name.rsplit('/').next().unwrap_or_default());
    let commands = Commands::Scenario { name: path.clone(), sets: &[] };
    let command = format!("splitbrain why {path}@{}", request.subject.seed.0);
    let timed_out = has_stopped();
    let address = request.address();
    let surface = Surface::Playground { command, timed_out };
    let report = Report { failing, address, path, explanation, commands, budget, surface };
    Ok(json!({
        "text": report.text(),
        "offers": report.offers(),
        "is_too_rare": report.explanation.too_rare().is_some(),
        "untried": report.explanation.untried,
        "timed_out": timed_out,
    }))
}

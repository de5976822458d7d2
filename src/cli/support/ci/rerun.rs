//! Renders a failing seed for CI reports, as the story that `run` tells, without colours.
//!
//! ```text
//!   plan + smallest seed ──rerun with recording──▶ text ──▶ test report, summary
//!   header of a merged sweep ──scenario file, if unchanged──▶ plan
//! ```
//!
//! Sweeps record no events, so the seed is rerun, which is cheap compared to the sweep. The witness
//! alone would not be enough for a reader who has only a browser.

use crate::{
    cli::{
        prelude::*,
        support::{
            embedded,
            panics::{catch_panic, displayed},
            schema_files::embedded_in,
        },
    },
    engine::sim::cancel::CANCELLED_MESSAGE,
    report::screen::plain_story,
    scenario::load::{edit, load},
    search::{shrink::CapturedRun, summary::reproduce_command},
};
use std::path::Path;

/// Reruns one seed of a sweep and renders it. Returns an empty string if it is interrupted.
pub(crate) fn render_failing_seed(
    plan: &Plan,
    head: &SweepHeader,
    seed: u64,
    property: &str,
) -> String {
    let captured = CapturedRun::of(plan, Seed(seed), &|work| catch_panic(work));
    if captured.panic.as_deref() == Some(CANCELLED_MESSAGE) {
        return String::new();
    }
    plain_story(&displayed(captured), property, &reproduce_command(head, seed))
}

/// Reloads the scenario of a merged sweep, if the local file's digest and the simulator's behaviour
/// version both match the sweep's header.
pub(crate) fn reload_plan(environment: &Environment<'_>, head: &SweepHeader) -> Option<Plan> {
    let path = Path::new(&head.scenario);
    let sets = [&head.sets[..], &head.variation].concat();
    let edited = embedded_in(edit(&embedded::read(path).ok()?, &sets).ok()?, path);
    let stem = path.file_stem()?.to_string_lossy();
    let plan = load(environment.registry, &stem, &edited).ok()?;
    let local = SweepHeader::new(&plan, head.scenario.clone(), head.seeds.clone(), head.slice);
    (local.digest == head.digest && local.epoch == head.epoch).then_some(plan)
}

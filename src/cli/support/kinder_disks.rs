//! Runs a failing seed on kinder disks, and says which rules of its file system the failure needs.
//!
//! ```text
//!   under Posix ──the same faults, on Ext4──▶ a bug on today's Linux │ a bug of portability, so far
//!   with a hazard in a crash image ──the same faults, without it──▶ it needs that hazard │ it does not
//! ```
//!
//! An image without a hazard has more of the damaged writes, or less. A missing sync still shows if they
//! are lost, so a failure needs a hazard only if it passes in both ways.

use super::panics::catch_panic;
use crate::{
    base::ids::Seed,
    engine::{
        faults::script::ScriptFallback,
        sim::{cancel::CANCELLED_MESSAGE, runner::StopReason},
        storage::{
            file_system::{DiskRules, FileSystem, Hazard, Hazards},
            images::KeptLines,
        },
    },
    scenario::plan::Plan,
    search::{
        block::PanicCatcher,
        fingerprint::{Fingerprint, PANIC},
        shrink::CapturedRun,
    },
};
use std::{fmt::Write as _, sync::Arc};

/// Returns the notes for a failing seed, each as a line.
pub(crate) fn notes_on_rules(plan: &Plan, seed: Seed) -> String {
    let catch: &PanicCatcher = &|run| catch_panic(run);
    result_under_ext4(plan, seed, catch).unwrap_or_default()
        + &needed_hazards(plan, seed, None, catch)
}

/// Returns the properties that a seed violates under other rules, unless its run does not end.
fn violations_under(
    rules: DiskRules,
    kept_lines: KeptLines,
    plan: &Plan,
    seed: Seed,
    catch: &PanicCatcher,
) -> Option<Vec<String>> {
    let mut setup = Arc::clone(&plan.setup);
    let model = &mut Arc::make_mut(&mut setup).crash_model;
    model.rules = rules;
    model.kept_lines = kept_lines;
    let mut run = None;
    let result = catch(&mut || run = Some(plan.runner_of(Arc::clone(&setup)).judged(seed)));
    match result.map(|()| run.expect("a run that did not panic has a result")) {
        Err(panic) if panic == CANCELLED_MESSAGE => None,
        Err(_) => Some(vec![PANIC.to_owned()]),
        Ok(run) if run.end.outcome == StopReason::LimitReached => None,
        Ok(run) => {
            let failures =
                run.judgements.iter().filter_map(|it| Fingerprint::of(it, &plan.catalog));
            Some(failures.map(|failure| failure.property).collect())
        }
    }
}

/// Returns the note for a failing seed, as a line, if its scenario has the file system `Posix`.
pub(crate) fn result_under_ext4(plan: &Plan, seed: Seed, catch: &PanicCatcher) -> Option<String> {
    let model = &plan.setup.crash_model;
    if model.rules.file_system != FileSystem::Posix {
        return None;
    }
    // A script names the changes that survive, and the two file systems number them differently.
    if plan.setup.script.otherwise == ScriptFallback::Calm || !model.scripted.is_empty() {
        return None;
    }
    let rules = DiskRules { file_system: FileSystem::Ext4, reorders_names: false, ..model.rules };
    let address = format!("{}@{seed}", plan.name);
    Some(match violations_under(rules, KeptLines::All, plan, seed, catch)?.is_empty() {
        false => format!("note: {address} fails under `Posix`, and also under `Ext4`\n"),
        true => format!(
            "note: {address} fails under `Posix`, but not under `Ext4`; a sweep with \
                 `--set file_system=Ext4` shows whether other seeds do\n"
        ),
    })
}

/// Returns a line for each hazard without which a seed does not violate a property, by default its first.
pub(crate) fn needed_hazards(
    plan: &Plan,
    seed: Seed,
    property: Option<&str>,
    catch: &PanicCatcher,
) -> String {
    let rules = plan.setup.crash_model.rules;
    let mut notes = String::new();
    if !rules.is_real() {
        return notes;
    }
    let CapturedRun { run, panic } = CapturedRun::of(plan, seed, catch);
    let first = run.results_by_prominence().find(|it| Fingerprint::of(it, &plan.catalog).is_some());
    let Some(property) = property.or(panic.and(Some(PANIC))).or(first.map(|it| it.property)) else {
        return notes;
    };

    let crashes = &run.details.file_crashes;
    let met: Hazards = crashes.iter().flat_map(|crash| crash.hazards.iter()).collect();
    for hazard in met.iter() {
        let without = rules.without.with(hazard);
        let passes = |kept_lines| {
            let violations =
                violations_under(DiskRules { without, ..rules }, kept_lines, plan, seed, catch);
            violations.is_some_and(|violations| violations.iter().all(|it| it != property))
        };
        if [KeptLines::None, KeptLines::All, KeptLines::WholeWrites].into_iter().all(passes) {
            let list: Vec<_> = without.iter().map(|hazard| format!("{hazard:?}")).collect();
            _ = writeln!(
                notes,
                "note: in {}@{seed}, `{property}` needs {}; `--set 'crash_images.without=[{}]'` \
                 switches that off",
                plan.name,
                describe(hazard, rules.file_system),
                list.join(",")
            );
        }
    }
    notes
}

fn describe(hazard: Hazard, file_system: FileSystem) -> &'static str {
    match (hazard, file_system) {
        (Hazard::TornBlocks, _) => "a torn block, which is documented but was not measured",
        (Hazard::ZeroedTails, FileSystem::Posix) => {
            "noise in place of appended data, which is documented but was not measured"
        }
        (Hazard::ZeroedTails, _) => "zeros in place of appended data, as measured on ext4",
        (Hazard::ZeroedTruncations, _) => "the zeros of a lost truncation, as measured on ext4",
    }
}

//! Reports a panic during an exploration.
//!
//! It is a bug in the protocol, a bug in splitbrain, or the refusal of something that cannot be
//! explored. A bug in the protocol comes with the shortest path to it.

use super::{Arguments, output::format_steps, write_counterexample};
use crate::{
    cli::{
        prelude::*,
        support::{
            loading::LoadedScenario,
            panics::{catch_panic, culprit},
        },
    },
    engine::{
        api::{context::disk_session::HANDLE_IS_SHARED, random::RNG_NOT_EXPLORABLE},
        storage::tape::REPLAY_DIFFERS,
    },
    linux::support::waiting::is_interrupted,
    search::{
        explore::world::{ModelMode, WorldModel},
        export::{ExportError, export_panic},
        verdict::is_internal_panic,
    },
};

const REFUSALS: [&str; 3] = [RNG_NOT_EXPLORABLE, HANDLE_IS_SHARED, REPLAY_DIFFERS];

pub(super) fn report_panic(
    environment: &Environment<'_>,
    arguments: &Arguments,
    file: &LoadedScenario,
    panic: &str,
) -> Code {
    let plan = &file.plan;
    let name = &plan.name;
    let protocol = &plan.protocol;
    if let Some(refusal) = REFUSALS.iter().find(|refusal| panic.ends_with(**refusal)) {
        return environment.usage_error(&format!("{name}: {protocol}: {refusal}"));
    }
    let command = arguments.command(file);
    let report = |place: &str, panic: &str, steps: &str| {
        let culprit = culprit(panic, protocol);
        environment.eprint(&format!(
            "error[SB0502]: {name}: {culprit} panicked on {place}: {panic}\n{steps}{command}\n"
        ));
    };
    if is_internal_panic(panic) {
        report("some path", panic, "");
        environment.eprint("this is a bug in splitbrain, not in your scenario\n");
        return Code::OurBug;
    }

    let catch = |work: &mut dyn FnMut()| catch_panic(work);
    let mode = ModelMode { is_reduced: false, ..arguments.mode() };
    let model = WorldModel::build(plan, arguments.world_options(), mode);
    let searched = catch_panic(|| model.find_panic(&arguments.options(), &catch, &is_interrupted));
    let Ok(Some(path)) = searched else {
        report("some path", panic, "");
        return Code::NotAsExpected;
    };
    report("this path", &path.found.violation.witness, &format_steps(&path.found));
    let Some(output) = &arguments.output else { return Code::NotAsExpected };
    let exported = catch_panic(|| export_panic(environment.registry, plan, &model, &path, &catch));
    let earlier_panic = |_| Err(ExportError::NotTheSame("an earlier step panics".to_owned()));
    let exported = exported.unwrap_or_else(earlier_panic).map_err(|why| why.to_string());
    Code::NotAsExpected.or_secondary(write_counterexample(
        environment,
        output,
        (plan, None),
        exported,
    ))
}

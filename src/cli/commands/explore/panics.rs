//! Reports a panic during an exploration.
//!
//! It is a bug in the protocol, a bug in splitbrain, or the refusal of a random generator.

use super::Arguments;
use crate::{
    cli::{
        prelude::*,
        support::{loading::LoadedScenario, panics::culprit},
    },
    engine::api::random::RNG_NOT_EXPLORABLE,
    search::verdict::is_internal_panic,
};

pub(super) fn report_panic(
    environment: &Environment<'_>,
    arguments: &Arguments,
    file: &LoadedScenario,
    panic: &str,
) -> Code {
    let plan = &file.plan;
    let name = &plan.name;
    let protocol = &plan.protocol;
    if panic.ends_with(RNG_NOT_EXPLORABLE) {
        return environment.usage_error(&format!("{name}: {protocol}: {RNG_NOT_EXPLORABLE}"));
    }
    environment.eprint(&format!(
        "error[SB0502]: {name}: {} panicked on some path: {panic}\n{}\n",
        culprit(panic, protocol),
        arguments.command(file)
    ));
    if is_internal_panic(panic) {
        environment.eprint("this is a bug in splitbrain, not in your scenario\n");
        return Code::OurBug;
    }
    Code::NotAsExpected
}

//! Runs a test's sweep on a thread of its own, which is abandoned if the user's code hangs.
//!
//! The test then fails, and the other tests of its process go on. The abandoned thread may outlive
//! the test, so it gets its own copy of the sweep and the registry.

use super::{Failure, ScenarioSource, Sweep, SweepError};
use crate::{
    cli::support::watchdog::{Hang, STACK_BYTES, Watchdog, prepare_experiments},
    scenario::load::Override,
    search::{fingerprint::PANIC, summary::run_command},
};
use std::{
    sync::{Arc, mpsc::channel},
    thread,
};

impl Sweep<'_> {
    pub(super) fn run_watched(&self) -> Result<(), SweepError> {
        prepare_experiments();
        let is_single_seed = self.seeds.start() == self.seeds.end();
        let watchdog = Watchdog::new(self.handler_timeout, is_single_seed);
        let registry = self.registry.copy();
        let Sweep { scenario, sets, seeds, exercised_min, shrink_runs_max, artifacts, .. } =
            self.clone();
        let (sender, finished) = channel();
        let (scenario_sender, started_scenarios) = channel();
        let watching = Arc::clone(&watchdog);
        let name = thread::current().name().unwrap_or("sweep").to_owned();
        let thread = thread::Builder::new().name(name).stack_size(STACK_BYTES).spawn(move || {
            let _attached = watching.attach();
            let sweep = Sweep {
                registry: &registry,
                scenario,
                sets,
                seeds,
                exercised_min,
                shrink_runs_max,
                artifacts,
                handler_timeout: None,
            };
            _ = sender.send(sweep.run_here(&|sets| _ = scenario_sender.send(sets.to_vec())));
        });
        let thread = thread.expect("the system can start a thread");
        match watchdog.wait(&finished, &mut || false) {
            Ok(Some(result)) => result,
            Ok(None) => std::panic::resume_unwind(
                thread.join().expect_err("only a thread that panics sends no result"),
            ),
            Err(hang) => {
                let sets = started_scenarios.try_iter().last();
                Err(self.describe_hang(&hang, sets.as_ref().unwrap_or(&self.sets)))
            }
        }
    }

    /// `sets` are the overrides of the scenario that hangs.
    fn describe_hang(&self, hang: &Hang, sets: &[Override]) -> SweepError {
        let help = "help      if that code is only slow, raise `.handler_timeout(…)`\n";
        let Some(seed) = hang.seed.map(|seed| seed.0) else {
            let summary = format!("{}: while loading, {}\n{help}", self.name(), hang.message());
            return SweepError { summary, failures: Vec::new() };
        };
        let mut details =
            format!("again     with `.seeds({seed}..={seed})`, which names the code\n");
        if matches!(self.scenario, ScenarioSource::File(_)) {
            let command = run_command(&self.name(), seed, sets);
            details += &format!("          or `{command}`, in a program with this registry\n");
        }
        details += help;
        let property = PANIC.to_owned();
        let failure = Failure { seed, property, message: hang.message(), shrunk: None, details };
        SweepError {
            summary: format!("{}: seed {seed} hangs", self.name()),
            failures: vec![failure],
        }
    }
}

//! `Engine`: runs a storage engine in the user's program, and checks its recovery as `KeyValue` does.
//!
//! ```text
//!   Caller ──get · set · close──▶ the driver's lines ──▶ the engine ──file calls, traced──▶ the disk
//!   a crash ──▶ the process is killed ──▶ the next one starts in a folder with the crash image
//! ```
//!
//! The book's page on storage engines specifies the lines.
//!
//! Limits: one node. `explore` is not supported, because a process cannot be copied.

mod driver;
mod settings;

use super::{
    REQUESTS,
    caller::{self, Caller, Host, Unexplained, lacks},
    expectations::{Expectation, Property},
    promises::Promises,
};
use crate::{
    base::settings::Described as _,
    engine::{
        api::{
            context,
            declarations::{Attachment, LoadContext},
            invariants::Invariant,
            protocol::Protocol,
            unused::{NoSteps, NoTimers},
        },
        sim::limits::MemoryLimit,
    },
    protocols::{
        blocks::{program::fail_seed, traced::TracedRun},
        prelude::*,
    },
};
use driver::Driver;
use serde::Serialize;
use settings::{Config, Settings};
use std::{cell::RefCell, fmt, rc::Rc};

type Ctx<'a> = context::Ctx<'a, Engine>;

/// A server that stores its clients' keys in the engine of the user's program.
#[derive(Clone, Serialize)]
pub(crate) struct Engine {
    caller: Caller,
    /// The run's processes, which outlive a boot. A copy of the node is only read.
    #[serde(skip_serializing)]
    run: Rc<RefCell<Option<TracedRun>>>,
}

impl Protocol for Engine {
    const NAME: &'static str = "Engine";
    const SUMMARY: &'static str =
        "your storage engine, traced in the program that `--program` names";
    const EXAMPLE_WORKLOAD: &'static str = r#"Registers(rate: "50/s", keys: 8, until: "1s")"#;
    const EXAMPLE_CHECKS: &'static str = "Linearizable";
    const UNDERSTANDS: &'static [RequestKind] = REQUESTS;
    const NEEDS_PROGRAM: bool = true;

    type Config = Config;
    type Message = NoTimers;
    type Record = Expectation;
    type Timer = NoTimers;
    type Step = NoSteps;

    fn settings() -> Option<SettingsSchema> {
        Some(Settings::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.settings.validate()
    }

    fn bind(config: &Config, context: &mut LoadContext<'_>) -> Option<Config> {
        config.bind(context)
    }

    fn declarations(config: &Config) -> Declarations {
        let Some(program) = config.program.clone() else { return Declarations::default() };
        Declarations {
            runs_program: true,
            traced_program: Attachment::new(program),
            has_varying_bytes: true,
            ..Declarations::default()
        }
    }

    fn topology(_: &Config) -> Vec<NodeSpec> {
        super::topology()
    }

    fn new(config: &Config, _: NodeId) -> Self {
        Self { caller: Caller::new(config.settings.durability), run: Rc::default() }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        self.drive(ctx, |caller, driver, ctx| {
            if ctx.config().settings.prepare {
                driver.start_from_prepared_folder(ctx);
            }
            // What the crashed process has done decides whether its crash image is true.
            match driver.end_process(caller.has_stored_value()) {
                true => caller.boot(driver, ctx),
                false => Ok(()),
            }
        });
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        self.drive(ctx, |caller, driver, ctx| caller.serve((op, operation), driver, ctx));
    }

    fn on_message(&mut self, _: NodeId, message: NoTimers, _: &mut Ctx<'_>) {
        match message {}
    }

    fn apply(&mut self, record: Logged<Expectation>) {
        self.caller.apply(record.into_inner());
    }

    fn reuse_caches(&mut self, crashed: Self) {
        self.run = crashed.run;
    }

    fn on_reset(&mut self) {
        self.run.take();
    }

    fn end_traced_process(&mut self) -> Option<String> {
        let mut run = self.run.take()?;
        let mut driver = Driver::new(&mut run);
        driver.end_process(self.caller.has_stored_value());
        let unmodelled = driver.unmodelled;
        run.finish();
        unmodelled
    }

    fn invariants() -> Vec<Invariant<Self>> {
        let mut invariants = caller::invariants();
        invariants.extend([
            Invariant::<Self>::always("no_errors", |it| lacks(it, Property::NoErrors))
                .quoting_error()
                .meaning("the engine opens after every crash, and returns no error unless a fault of the disk explains it"),
            Invariant::<Self>::always("atomic_creation", |it| lacks(it, Property::AtomicCreation))
                .meaning("the engine also opens after a crash that precedes its first acknowledged write"),
        ]);
        invariants
    }
}

impl Host for Engine {
    fn caller(&self) -> &Caller {
        &self.caller
    }

    fn promises(config: &Config) -> Promises {
        config.settings.promises()
    }
}

impl Engine {
    /// Runs a handler that calls the program, and turns what has gone wrong into a verdict.
    fn drive(
        &mut self,
        ctx: &mut Ctx<'_>,
        handler: impl FnOnce(&mut Caller, &mut Driver<'_>, &mut Ctx<'_>) -> Result<(), Unexplained>,
    ) {
        // The handler owns the run meanwhile, so that unwinding ends its process.
        let mut run = self.run.take().unwrap_or_else(|| ctx.config().program().begin_run(ctx));
        let mut driver = Driver::new(&mut run);
        let error = handler(&mut self.caller, &mut driver, ctx).err();

        let after_refusal = error.as_ref().and_then(|error| driver.blame_refusal(&error.text));
        if let Some(reason) = driver.unmodelled.or(after_refusal) {
            ctx.stop_at(MemoryLimit::Unmodelled(reason.as_str().into()));
            return run.finish();
        }
        match error {
            None => {}
            Some(Unexplained { text, follows_interrupted_creation: true }) => {
                let error = driver::quoted(&text);
                let text = format!("after a crash before its first acknowledged write, {error}");
                self.caller.report(Property::AtomicCreation, text);
            }
            Some(Unexplained { text, .. }) if driver.has_ended => {
                run.mark_failed();
                run.finish();
                fail_seed(&text);
            }
            Some(Unexplained { text, .. }) => self.caller.report(Property::NoErrors, text),
        }
        if self.caller.anomalies().next().is_some() {
            run.mark_failed();
        }
        self.run.replace(Some(run));
    }
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.caller.format(Self::NAME, f)
    }
}

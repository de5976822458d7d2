//! A program's code that holds no worker: `Boot` handlers, and tasks that outlive their handler.
//!
//! ```text
//!   the instance boots ── start ──▶ requests, until a crash ── end ──┐
//!   `Program` action ──── start ──▶ requests ──────────────── end ──┴──▶ further requests
//! ```
//!
//! Only the program knows whether it will use an ended task again, so every task's context is kept
//! until the instance crashes, as its inputs are. Such code may run for ever, and is therefore not
//! reported as unfinished work.

use super::ProgramHost;
use crate::{
    base::time::Time,
    engine::observe::work::Work,
    protocols::{
        blocks::program::fail_seed,
        system::{
            components::{
                Ctx,
                director::State,
                model,
                service::{Origin, Service, actions::Task, emit, notes},
            },
            model::{
                InstructionKind, Named,
                values::{Basis, Context, Reason, id_of, qualified},
            },
            settings::{LeaseSettings, Trigger},
        },
    },
};

/// A task without a worker.
#[derive(Clone)]
pub(super) struct Background {
    /// An index into the model's programs.
    pub(super) program: usize,
    /// It has an origin only while it is a running `Boot` handler.
    pub(super) task: Task,
    /// The true time of its latest result.
    last_result_at: Time,
}

impl Background {
    fn new(program: usize, task: Task) -> Self {
        Self { program, task, last_result_at: Time::ZERO }
    }

    /// Returns what remains of a task at the end of its `Program` action.
    pub(super) fn ended(program: usize, task: &Task) -> Self {
        let mut task = Task::new(task.handler, task.context.clone(), Origin::Timer);
        task.origin = None;
        Self::new(program, task)
    }
}

impl ProgramHost {
    pub(in super::super) fn background_task(&self, id: u64) -> Option<&Task> {
        self.background.get(&id).map(|background| &background.task)
    }

    pub(super) fn has_ended(&self, id: u64) -> bool {
        !self.running.contains_key(&id)
            && self.background_task(id).is_none_or(|task| task.origin.is_none())
    }

    /// Checks that a task without a worker may have this effect. Returns the index of its program.
    pub(super) fn admit_background(
        &mut self,
        id: u64,
        effect: &str,
        ctx: &mut Ctx<'_>,
    ) -> Result<usize, String> {
        let is_idle =
            self.open.values().all(|open| open.task != id) && !self.sessions.is_used_by(id);
        let background = self.background.get_mut(&id);
        let Background { program, task, last_result_at } =
            background.ok_or_else(|| format!("no task {id} is running"))?;
        match (effect, task.origin.is_some()) {
            ("reply", true) => return Err("a `Boot` handler has no caller to reply to".to_owned()),
            ("reply" | "end", false) => return Err(format!("the task {id} has ended")),
            // A poller begins a new round. Otherwise one lost commit would make orphans of all its
            // later effects.
            ("read" | "sql", true) if is_idle && *last_result_at < ctx.true_time() => {
                task.context.basis = Basis::default();
            }
            _ => {}
        }
        Ok(*program)
    }

    pub(super) fn note_result(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        if let Some(background) = self.background.get_mut(&id) {
            background.last_result_at = ctx.true_time();
        }
    }

    /// Fails the seed if nothing would tell when to stop renewing a lease that this task acquires.
    pub(super) fn check_renewal(&self, id: u64, lease: &Named<LeaseSettings>) {
        if lease.settings.renew && self.has_ended(id) {
            fail_seed(&format!(
                "it acquires a lease of `{}` after its handler has ended\n\
                 only a running handler renews a lease; await the task, or use a `Boot` handler",
                lease.name
            ));
        }
    }
}

impl Service {
    pub(in super::super) fn start_boot_handlers(&mut self, ctx: &mut Ctx<'_>) {
        for (index, handler) in self.model(ctx).handlers.iter().enumerate() {
            if !matches!(handler.trigger, Trigger::Boot(_)) || !handler.is_in(self.process.version)
            {
                continue;
            }
            let InstructionKind::Program(program) = handler.actions[0].kind else {
                unreachable!("a `Boot` handler is one `Program`")
            };
            let id = self.client.next_id();
            let mut context = Context::default();
            context.intent = id_of(&(ctx.me(), id));
            emit(qualified(handler.name, "started"), &context.fields, ctx);
            self.count_start(handler.name, ctx);
            ctx.step_at(handler.actions[0].step);
            self.queue_start(id, &context, program, r#","boot":true"#, ctx);
            let task = Task::new(index, context, Origin::Timer);
            ctx.note(|| notes::started(id, &task, handler));
            if ctx.is_scheduled() {
                self.register(id, &task, State::Polling, ctx);
            }
            self.host().background.insert(id, Background::new(program, task));
        }
        self.start_tasks(ctx);
    }

    pub(super) fn end_boot_handler(&mut self, id: u64, failure: Option<Reason>, ctx: &mut Ctx<'_>) {
        let Background { program, mut task, .. } =
            self.host().background.remove(&id).expect("the handler is running");
        if let Some(reason) = failure {
            fail_seed(&format!(
                "the `Boot` handler `{}` ended with `{}`\n\
                 nothing starts it again before the next boot; handle the error in its loop",
                model(ctx).programs[program].handler,
                reason.as_str()
            ));
        }
        ctx.step_at(self.model(ctx).handlers[task.handler].end_step);
        ctx.note(|| Work::Ended { task: id, failure: None });
        if ctx.is_scheduled() {
            Self::note_end(id, ctx);
        }
        self.conclude(&mut task, Ok(()), ctx);
        self.host().background.insert(id, Background::ended(program, &task));
    }
}

//! An instance's part in a deploy: its version, its graceful shutdown and its restart.
//!
//! ```text
//!   Terminate ──▶ rejects requests, fetches nothing, returns reserved jobs
//!             ──▶ handlers end │ drain_timeout ──▶ leaves its groups ──▶ Exit ──▶ boots as the next version
//! ```
//!
//! The version follows from the time of the boot, so a crash during a deploy needs no record.

use super::{Service, Waiter, emit};
use crate::protocols::system::{
    components::{Ctx, deploy, model},
    model::{messages::Timer, values::qualified},
    prelude::*,
    settings::{Deploy, Version},
};
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum Stage {
    Running,
    Draining,
    Exiting,
}

/// The process of an instance.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct Process {
    pub(super) version: Version,
    stage: Stage,
}

impl Default for Process {
    fn default() -> Self {
        Self { version: Version::Old, stage: Stage::Running }
    }
}

impl std::fmt::Debug for Process {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}, {:?}", self.version, self.stage)
    }
}

impl Process {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(super) fn is_initial(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn is_stopping(self) -> bool {
        self.stage != Stage::Running
    }

    pub(super) fn is_exiting(self) -> bool {
        self.stage == Stage::Exiting
    }
}

impl Service {
    fn deploy(&self, ctx: &Ctx<'_>) -> Deploy {
        self.model(ctx).settings.deploy.expect("only a deploy stops an instance")
    }

    /// Sets the version of this boot, and the timer of the instance's next turn.
    pub(super) fn select_version(&mut self, ctx: &mut Ctx<'_>) {
        let Some(settings) = self.model(ctx).settings.deploy else { return };
        let elapsed = deploy::elapsed(ctx);
        for (start, version) in deploy::turns(&settings, ctx.me(), model(ctx)) {
            match (start + settings.stop_delay).checked_sub(elapsed).filter(|wait| !wait.is_zero())
            {
                Some(wait) => {
                    ctx.set_timer(wait, Timer::Terminate);
                    break;
                }
                None => self.process.version = version,
            }
        }
        self.report("booted", ctx);
    }

    fn report(&self, verb: &str, ctx: &mut Ctx<'_>) {
        let instance = &model(ctx).nodes[usize::from(ctx.me().0)].0.name;
        let version = if self.process.version == Version::Old { "Old" } else { "New" };
        let fields = Fields::default()
            .with("instance".into(), Scalar::Text(instance.as_str().into()))
            .with("version".into(), Scalar::Text(version.into()));
        emit(qualified(self.model(ctx).name, verb), &fields, ctx);
    }

    pub(super) fn terminate(&mut self, ctx: &mut Ctx<'_>) {
        self.report("stopping", ctx);
        let settings = self.deploy(ctx);
        if !settings.graceful {
            return self.schedule_exit(ctx);
        }
        self.process.stage = Stage::Draining;
        self.return_reserved_jobs(ctx);
        ctx.set_timer(settings.drain_timeout, Timer::DrainTimeout);
    }

    /// A fetch in flight may still bring jobs, which the instance must return.
    pub(super) fn exit_if_drained(&mut self, ctx: &mut Ctx<'_>) {
        if self.process.stage != Stage::Draining || self.tasks.len() + self.queue.len() > 0 {
            return;
        }
        self.return_remaining_jobs(ctx);
        let needs_queue = |waiter: &Waiter| matches!(waiter, Waiter::Settle | Waiter::Fetch(_));
        if !self.client.waiters().any(needs_queue) {
            for index in 0..self.consumers.len() as u16 {
                self.consumers[usize::from(index)].prepare_commit();
                self.leave_group(index, ctx);
            }
            self.schedule_exit(ctx);
        }
    }

    pub(super) fn on_drain_timeout(&mut self, ctx: &mut Ctx<'_>) {
        if self.process.stage == Stage::Draining {
            self.return_running_jobs(ctx);
            self.schedule_exit(ctx);
        }
    }

    /// The exit is an event of its own, so that the messages before it are sent.
    fn schedule_exit(&mut self, ctx: &mut Ctx<'_>) {
        self.process.stage = Stage::Exiting;
        ctx.set_timer(Duration::from_nanos(1), Timer::Exit);
    }

    pub(super) fn exit(&self, ctx: &mut Ctx<'_>) {
        let is_idle = self.tasks.is_empty();
        let reason = if is_idle { "stopped by a deploy" } else { "killed by a deploy" };
        ctx.exit(self.deploy(ctx).downtime, reason);
    }
}

//! The behaviour of each kind of node, and the code that several of them share.
//!
//! A component holds its own state, and looks up its settings and routes in the model. It reaches
//! other components only through messages.

pub(super) mod broker;
pub(super) mod cache;
pub(super) mod card;
pub(super) mod client;
pub(super) mod consumer;
pub(super) mod counting;
pub(super) mod database;
pub(super) mod deploy;
pub(super) mod director;
pub(super) mod external;
pub(super) mod gateway;
pub(super) mod lease;
pub(super) mod queue;
pub(super) mod redis;
pub(super) mod relay;
pub(super) mod replicated;
pub(super) mod service;
pub(super) mod view;

use crate::protocols::system::{
    System,
    model::{
        Model,
        control::Moment,
        messages::{ReplyTo, Response},
        values::id_of,
    },
};

pub(super) type Ctx<'a> = crate::engine::api::context::Ctx<'a, System>;

pub(super) fn model<'a>(ctx: &Ctx<'a>) -> &'a Model {
    &ctx.config().model
}

impl ReplyTo {
    fn send(self, response: Response, ctx: &mut Ctx<'_>) {
        ctx.send(self.node, self.message(response));
    }
}

impl Moment {
    /// `serial` distinguishes the evaluations of one node at one instant.
    fn new(serial: u64, ctx: &mut Ctx<'_>) -> Self {
        let now = Self::now(ctx);
        Self { now, entropy: id_of(&(ctx.me(), now, serial)) }
    }

    fn now(ctx: &mut Ctx<'_>) -> i64 {
        ctx.now().as_nanos() as i64 - ctx.clock_origin().as_nanos() as i64
    }
}

/// What an action counts towards the work of a run.
const STEPS_PER_ACTION: u64 = 20;

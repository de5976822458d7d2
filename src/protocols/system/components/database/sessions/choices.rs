//! Answers the SQL engine where PostgreSQL is free, from the seed.
//!
//! ```text
//!   the first freedom ──▶ does this seed vary? ──no──▶ always the plain choice, 0
//!                                     └──yes──▶ one named draw for each freedom
//! ```
//!
//! Nothing is drawn before the engine asks, so a run that meets no freedom has no further draw. The
//! draws are keyed by the client request, so scripts, the shrinker and `explore` can set them.

use super::SessionId;
use crate::{
    engine::observe::work::{RANDOM_CHOICES, ServerChoice, Work},
    protocols::system::{
        components::{Ctx, model},
        model::values::id_of,
        prelude::*,
    },
    sql::{Choice, Chooser},
};

/// One in this many occasions for a false serialization failure gets one, so that retries end.
const PAGE_CONFLICT_ODDS: u64 = 4;

/// The choices of one node.
#[derive(Clone)]
pub(super) struct Choices {
    /// Whether any choice differs from the plain one. `None` until the first freedom.
    varies: Option<bool>,
    /// Those that have differed, until the story's notes get them.
    made: Vec<Choice>,
    /// A digest of all that have differed, or 0.
    pub(super) digest: u64,
}

impl Choices {
    pub(super) fn new(database: usize, ctx: &Ctx<'_>) -> Self {
        let model = model(ctx);
        let is_on = model.version.has(Correction::RandomChoices)
            && !ctx.is_scheduled()
            && model.databases[database].settings.random_choices
            && model.server(database).is_none();
        Self { varies: (!is_on).then_some(false), made: Vec::new(), digest: 0 }
    }

    /// Calls the engine for the client request `topic`.
    pub(super) fn offer<T>(
        &mut self,
        topic: Topic,
        ctx: &mut Ctx<'_>,
        call: impl FnOnce(Chooser<'_>) -> T,
    ) -> T {
        if self.varies == Some(false) {
            return call(None);
        }
        call(Some(&mut |choice, bound| self.draw(choice, bound, topic, ctx)))
    }

    fn draw(&mut self, choice: Choice, bound: u64, topic: Topic, ctx: &mut Ctx<'_>) -> u64 {
        if self.varies.is_none() {
            let varies = ctx.choose(RANDOM_CHOICES, Topic::NONE, 2);
            (self.varies, self.digest) = (Some(varies == 1), varies);
        }
        let answer = match choice {
            _ if self.varies == Some(false) => 0,
            Choice::RowOrder => ctx.choose("row order", topic, bound),
            Choice::Yield => ctx.choose("pause in a statement", topic, bound),
            Choice::PageConflict(_) => {
                u64::from(ctx.choose("page conflict", topic, PAGE_CONFLICT_ODDS) == 1)
            }
            Choice::Victim => ctx.choose("deadlock victim", topic, bound),
        };
        if answer != 0 {
            self.digest = id_of(&(self.digest, topic.0, choice, answer));
            self.made.push(choice);
        }
        answer
    }

    /// Notes the latest choices as those of a session's current statement.
    pub(super) fn note(&mut self, call: SessionId, ctx: &mut Ctx<'_>) {
        while let Some(choice) = self.made.pop() {
            let remedy = choice.remedy();
            let avoids_abort = choice != Choice::RowOrder;
            ctx.note(|| Work::Chose {
                call,
                choice: ServerChoice { text: choice.to_string(), remedy, avoids_abort },
            });
        }
    }
}

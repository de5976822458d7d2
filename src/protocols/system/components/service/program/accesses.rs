//! What a program does outside the system's components, as far as a schedule has to know it.
//!
//! ```text
//!   access ──▶ a step of the story, and a place for a hold ──▶ result
//!   sleep ───▶ the director waits for it
//! ```
//!
//! The program has already performed the access, as on a test's cache or mock. So it takes no time,
//! and no fault can reach it.

use super::{DELAY_MAX, Input, slot_of, values::intern};
use crate::{
    base::text::sanitize::sanitize,
    engine::observe::work::{Action, ActionEffect, Answer, Selection, Work},
    protocols::{
        blocks::program::json::{Object, unknown},
        system::{
            components::{
                Ctx,
                service::{Service, access_log},
            },
            prelude::*,
        },
    },
    vocabulary::blueprint::architecture::REDIS_KEY,
};

impl Service {
    pub(super) fn note_access(
        &mut self,
        task: u64,
        effect: &mut Object<'_>,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), String> {
        let id: u64 = effect.required("id")?;
        let mut store = Selection::all(intern(&effect.required::<String>("store")?)?);
        if let Some(key) = effect.optional::<String>("key")? {
            store.fixed.set(REDIS_KEY.into(), Scalar::Text(intern(&key)?));
        }
        let is_refused = effect.optional("refused")? == Some(true);
        let text = sanitize(&effect.required::<String>("text")?);
        let fields = &self.task(task).context.fields;
        let mut action = Action::new(ActionEffect::Read, text.clone(), None, fields);
        match effect.required::<String>("kind")?.as_str() {
            "read" => action.reads.push(store),
            "write" => (action.kind, action.writes) = (ActionEffect::Write, vec![store]),
            "call" => (action.kind, action.writes) = (ActionEffect::Call, vec![store]),
            other => return Err(unknown("kind", other, ["read", "write", "call"].into_iter())),
        }

        let slot = slot_of(id);
        let call = self.client.next_id();
        let answer = Answer { text: String::new(), is_failure: false };
        access_log::begin_action(task, slot, || action.clone(), ctx);
        access_log::end_command(task, slot, None, !is_refused, ctx);
        ctx.note(|| Work::Began { task, slot, call, action });
        ctx.note(|| Work::Answered { task, slot, answer });
        Self::note_request(task, ctx);

        let members = format!(r#","id":{id},"outcome":"done","fields":{{}}"#);
        let description = "the result of an access".to_owned();
        self.queue_answer(task, Input { on: "result", members, description }, &text, false, ctx);
        Ok(())
    }

    pub(super) fn note_sleep(
        task: u64,
        effect: &mut Object<'_>,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), String> {
        let time = Duration::from_nanos(effect.required("for")?).min(DELAY_MAX);
        if ctx.is_scheduled() {
            Self::expect_computation(task, time, ctx);
        }
        Ok(())
    }
}

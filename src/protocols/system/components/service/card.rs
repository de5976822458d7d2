//! The card of a service instance: its running handlers and sagas, with their current fields.
//!
//! ```text
//!   2 running · 5 queued      running [request=10  deposit: account 1, balance 319]
//! ```

use super::{
    Service,
    actions::{Phase, Task},
};
use crate::{
    engine::api::card::{Card, Tone},
    protocols::system::{
        components::card::{LISTED_MAX, counted, work_cell},
        model::{Model, ServiceModel},
    },
};

impl Service {
    pub(crate) fn card(&self, model: &Model) -> Card {
        let ServiceModel { handlers, settings, .. } = &model.services[self.index];
        let task = |task: &Task| {
            let tone = if task.phase == Phase::Actions { Tone::Plain } else { Tone::Bad };
            work_cell(handlers[task.handler].name, &task.context.fields).tone(tone)
        };
        let sagas =
            self.sagas.values().take(LISTED_MAX).map(|saga| {
                work_cell(model.sagas[saga.row.definition].name, &saga.row.context.fields)
            });
        let mut card = Card::new();
        if self.process.is_stopping() {
            card = card.role("stopping", Tone::Warning);
        }
        card = counted(card, self.queue.len(), "queued", Tone::Warning);
        card.gauge("running", self.tasks.len() as u64, settings.workers.into(), Tone::Active)
            .strip("handlers", self.tasks.values().take(LISTED_MAX).map(task).collect())
            .strip("sagas", sagas.collect())
    }
}

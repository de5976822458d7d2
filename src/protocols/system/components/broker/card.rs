//! The card of a broker node: the length of each topic, and the backlog of each consumer group.
//!
//! ```text
//!   log ──▶ events per topic − the group's committed offsets ──▶ orders [12 events] [shop: lag 3]
//! ```
//!
//! It reads the log, because a follower builds its state only when it needs it.

use super::Broker;
use crate::{
    base::text::plural::plural,
    engine::api::card::{Card, CardCell, Tone},
    protocols::system::{
        components::card::replica_card,
        model::{Model, messages::broker::Entry, values::EventKind},
        prelude::*,
    },
};

impl Broker {
    pub(crate) fn card(&self, model: &Model) -> Card {
        let mut lengths = Table::<Symbol, u32>::new();
        let mut offsets = Table::<u16, u32>::new();
        for (_, entry) in self.topics.replica.log().after(0) {
            match &**entry {
                Entry::TermStart => {}
                Entry::Group(subscription, state) => {
                    offsets.insert(*subscription, state.consumed());
                }
                Entry::Events { batch, .. } => {
                    for event in &batch.events {
                        let is_marker = event.kind == EventKind::SnapshotStart;
                        let copies = if is_marker {
                            model.topic(event.topic).settings.partitions
                        } else {
                            1
                        };
                        *lengths.entry_or_default(event.topic) += u32::from(copies);
                    }
                }
            }
        }
        let mut card = replica_card(&self.topics.replica, ["leader", "follower"]);
        for topic in model.brokers[self.index].settings.topics.names() {
            let length = lengths.get(&topic).copied().unwrap_or(0);
            let mut cells = vec![CardCell::new(plural(length, "event"))];
            for (subscription, index) in model.subscriptions.iter().zip(0_u16..) {
                if subscription.topic == topic && subscription.group.is_some() {
                    let lag = length.saturating_sub(offsets.get(&index).copied().unwrap_or(0));
                    let cell = CardCell::new(format!("{}: lag {lag}", subscription.consumer));
                    cells.push(cell.tone(if lag == 0 { Tone::Plain } else { Tone::Warning }));
                }
            }
            card = card.strip(topic.as_str(), cells);
        }
        card
    }
}

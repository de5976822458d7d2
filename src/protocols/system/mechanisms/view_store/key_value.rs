//! The key-value store: the latest event of each key.
//!
//! A query gives the key and returns that event's fields. With `ordering: Arrival`, a delayed or
//! redelivered event overwrites a newer one.

use super::{
    Store, ViewEvent, ViewSettings,
    latest::{LatestMap, Rank},
    one_field,
};
use crate::protocols::system::prelude::*;
use serde::Serialize;

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct KeyValueStore {
    values: LatestMap<Scalar, Fields>,
}

impl Store for KeyValueStore {
    fn accepts(&self, settings: &ViewSettings, event: &ViewEvent) -> bool {
        let key = event.fields.get(settings.key);
        key.is_some_and(|key| self.values.accepts(settings.ordering, key, Rank::by_version(event)))
    }

    fn apply(&mut self, settings: &ViewSettings, event: &ViewEvent) {
        let Some(key) = event.fields.get(settings.key) else { return };
        let rank = Rank::by_version(event);
        self.values.write(settings.ordering, key, rank, event, event.fields.clone());
    }

    fn clear_partition(&mut self, _: &ViewSettings, _: Symbol, partition: u16) {
        self.values.clear_partition(partition);
    }

    fn query(&self, settings: &ViewSettings, request: &Fields) -> Option<Fields> {
        self.values.get(request.get(settings.key)?).cloned()
    }

    fn covering_queries(&self, settings: &ViewSettings) -> Vec<Fields> {
        self.values.keys(..).map(|key| one_field(settings.key, key)).collect()
    }
}

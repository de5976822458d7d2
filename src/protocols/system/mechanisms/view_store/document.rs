//! The document store: the latest event of each key, with a nested row of a second topic.
//!
//! ```text
//!   orders      order 7 customer 3 ──┐
//!   customers   customer 3 tier gold ┴──▶ order 7 customer 3 customers.tier gold …
//! ```
//!
//! The join is a left outer join. With `resolve: OnWrite` the document holds a copy of the joined
//! row, which is missing or stale if that row arrives or changes later.

use super::{
    Store, ViewEvent, ViewSettings,
    latest::{LatestMap, Rank},
    one_field,
    settings::{Join, Resolve},
};
use crate::protocols::system::prelude::*;
use serde::Serialize;

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct DocumentStore {
    documents: LatestMap<Scalar, Fields>,
    /// The rows of the joined topic, with their nested field names.
    joined: LatestMap<Scalar, Fields>,
}

/// Returns the view's join if `topic` is the joined topic.
fn join_of(settings: &ViewSettings, topic: Symbol) -> Option<Join> {
    settings.join.filter(|join| join.topic == topic)
}

impl DocumentStore {
    /// Nests the joined row in a document, if the view resolves its join at this `moment`.
    fn resolve(&self, settings: &ViewSettings, moment: Resolve, mut document: Fields) -> Fields {
        let join = settings.join.filter(|join| join.resolve == moment);
        if let Some(row) = join.and_then(|join| self.joined.get(document.get(join.on)?)) {
            document.overlay(row);
        }
        document
    }
}

impl Store for DocumentStore {
    fn accepts(&self, settings: &ViewSettings, event: &ViewEvent) -> bool {
        let (rows, key) = match join_of(settings, event.topic) {
            Some(join) => (&self.joined, join.on),
            None => (&self.documents, settings.key),
        };
        let key = event.fields.get(key);
        key.is_some_and(|key| rows.accepts(settings.ordering, key, Rank::by_version(event)))
    }

    fn apply(&mut self, settings: &ViewSettings, event: &ViewEvent) {
        let (key, value, rows) = if let Some(join) = join_of(settings, event.topic) {
            let nested = event.fields.iter().map(|(name, value)| (join.nested_name(name), value));
            (join.on, nested.collect(), &mut self.joined)
        } else {
            let document = self.resolve(settings, Resolve::OnWrite, event.fields.clone());
            (settings.key, document, &mut self.documents)
        };
        if let Some(key) = event.fields.get(key) {
            rows.write(settings.ordering, key, Rank::by_version(event), event, value);
        }
    }

    fn clear_partition(&mut self, settings: &ViewSettings, topic: Symbol, partition: u16) {
        let rows = if topic == settings.from { &mut self.documents } else { &mut self.joined };
        rows.clear_partition(partition);
    }

    fn query(&self, settings: &ViewSettings, request: &Fields) -> Option<Fields> {
        let document = self.documents.get(request.get(settings.key)?)?;
        Some(self.resolve(settings, Resolve::OnRead, document.clone()))
    }

    fn covering_queries(&self, settings: &ViewSettings) -> Vec<Fields> {
        self.documents.keys(..).map(|key| one_field(settings.key, key)).collect()
    }
}

//! The search index: an inverted index of one field, which lags until the next refresh.
//!
//! ```text
//!   event ──apply──▶ documents ──refresh──▶ postings   red ─▶ {1, 4}   shoe ─▶ {4, 9}
//!   query "red shoe" ──▶ hits 1
//! ```
//!
//! A text is split into lowercase words; any other value is one term. A query that also has the
//! key field searches only that document, which shows whether a client can find its own write.

use super::{
    Store, ViewEvent, ViewSettings, count, decrement,
    latest::{LatestMap, Rank},
    one_field,
};
use crate::protocols::system::prelude::*;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct SearchIndex {
    /// The current terms of each key.
    documents: LatestMap<Scalar, Vec<Scalar>>,
    /// The keys that changed since the last refresh, each with the terms that are still indexed.
    unrefreshed: BTreeMap<Scalar, Vec<Scalar>>,
    /// The keys of each term. No set is empty.
    postings: BTreeMap<Scalar, BTreeSet<Scalar>>,
    /// The number of indexed documents with each list of terms. Many documents share a few texts.
    #[serde(skip_serializing)]
    texts: BTreeMap<Vec<Scalar>, usize>,
}

fn terms(settings: &ViewSettings, fields: &Fields) -> Vec<Scalar> {
    match settings.index.and_then(|field| fields.get(field)) {
        Some(Scalar::Text(text)) => {
            let words = text.as_str().split(|letter: char| !letter.is_alphanumeric());
            let words = words.filter(|word| !word.is_empty());
            words.map(|word| Scalar::Text(Symbol::new(&word.to_ascii_lowercase()))).collect()
        }
        other => other.into_iter().collect(),
    }
}

impl SearchIndex {
    pub(super) fn refresh(&mut self) {
        for (key, old_terms) in std::mem::take(&mut self.unrefreshed) {
            if !old_terms.is_empty() {
                decrement(&mut self.texts, &old_terms);
            }
            if let Some(terms) = self.documents.get(key).filter(|terms| !terms.is_empty()) {
                *self.texts.entry(terms.clone()).or_default() += 1;
            }
            for term in old_terms {
                let Some(keys) = self.postings.get_mut(&term) else { continue };
                keys.remove(&key);
                if keys.is_empty() {
                    self.postings.remove(&term);
                }
            }
            for term in self.documents.get(key).into_iter().flatten() {
                self.postings.entry(*term).or_default().insert(key);
            }
        }
    }

    /// Must precede each change of a document.
    fn mark_unrefreshed(&mut self, key: Scalar) {
        let indexed = || self.documents.get(key).cloned().unwrap_or_default();
        self.unrefreshed.entry(key).or_insert_with(indexed);
    }
}

impl Store for SearchIndex {
    fn accepts(&self, settings: &ViewSettings, event: &ViewEvent) -> bool {
        let key = event.fields.get(settings.key);
        let rank = Rank::by_version(event);
        key.is_some_and(|key| self.documents.accepts(settings.ordering, key, rank))
    }

    fn apply(&mut self, settings: &ViewSettings, event: &ViewEvent) {
        let Some(key) = event.fields.get(settings.key) else { return };
        self.mark_unrefreshed(key);
        let terms = terms(settings, &event.fields);
        self.documents.write(settings.ordering, key, Rank::by_version(event), event, terms);
    }

    fn clear_partition(&mut self, _: &ViewSettings, _: Symbol, partition: u16) {
        for key in self.documents.keys(..).collect::<Vec<_>>() {
            self.mark_unrefreshed(key);
        }
        self.documents.clear_partition(partition);
    }

    fn query(&self, settings: &ViewSettings, request: &Fields) -> Option<Fields> {
        let wanted = terms(settings, request);
        let lists: Vec<_> = wanted.iter().map(|it| self.postings.get(it)).collect::<Option<_>>()?;
        let shortest = lists.iter().min_by_key(|keys| keys.len())?;
        let matches = |key: &Scalar| lists.iter().all(|keys| keys.contains(key));
        let hits = match request.get(settings.key) {
            Some(key) => usize::from(matches(&key)),
            None if lists.len() == 1 => shortest.len(),
            None if self.texts.len() < shortest.len() => {
                let has_all = |text: &[Scalar]| wanted.iter().all(|term| text.contains(term));
                self.texts.iter().filter(|(text, _)| has_all(text)).map(|(_, count)| count).sum()
            }
            None => shortest.iter().filter(|key| matches(key)).count(),
        };
        (hits > 0).then(|| one_field("hits".into(), count(hits)))
    }

    /// Searches for each term, in all documents and in each document that has it.
    fn covering_queries(&self, settings: &ViewSettings) -> Vec<Fields> {
        let Some(field) = settings.index else { return Vec::new() };
        let mut queries = Vec::new();
        for (term, keys) in &self.postings {
            let everywhere = one_field(field, *term);
            queries.extend(keys.iter().map(|key| everywhere.clone().with(settings.key, *key)));
            queries.push(everywhere);
        }
        queries
    }
}

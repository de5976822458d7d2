//! Says which of a story's items a server has listed in the final check, and which it has not.
//!
//! ```text
//!   store2 reported 76 items in the final check, without the item 35
//! ```

use super::{Teller, written};
use crate::{
    checkers::Citation,
    engine::events::custom::FactDecoder,
    report::{prelude::*, story::and_list},
    vocabulary::servers::FinalItems,
};

const NAMED_ITEMS_MAX: usize = 3;

impl Teller<'_> {
    /// Returns the clauses that follow a cited listing. Any other citation has none.
    pub(super) fn items_clause(&self, citation: &Citation) -> String {
        let Some(listed) = self.listing(citation) else { return String::new() };
        let added = self.requests.iter().filter_map(|call| written(call));
        let mut items: Vec<i64> =
            added.filter(|(key, _)| key.is_none()).map(|(_, item)| item).collect();
        if items.is_empty() {
            // The witness compares servers, so their differences matter.
            for other in self.citations.iter().filter_map(|it| self.listing(it)) {
                items.extend(other.iter().filter(|item| !listed.contains(item)));
                items.extend(listed.iter().filter(|item| !other.contains(item)));
            }
        }

        let mut clauses = String::new();
        for (word, is_listed) in [("with", true), ("without", false)] {
            let matching = items.iter().filter(|item| listed.contains(item) == is_listed);
            let names: Vec<String> =
                matching.take(NAMED_ITEMS_MAX).map(|item| format!("the item {item}")).collect();
            if !names.is_empty() {
                clauses += &format!(", {word} {}", and_list(&names));
            }
        }
        clauses
    }

    fn listing(&self, citation: &Citation) -> Option<Set<i64>> {
        let FinalItems { items } = FactDecoder::all(&self.run.signals)
            .filter(|it| (it.signal.event, Some(it.node)) == (citation.event, citation.node))
            .find_map(|it| it.said.decode())?;
        Some(items.iter().copied().collect())
    }
}

//! Rewrites a schedule with quoted names.
//!
//! ```text
//!   SELECT id, k FROM b ──▶ SELECT "id", "select" FROM "Line Items"
//! ```

use super::{schedule::Schedule, tables::Random};

/// Each needs its quotes, for a reserved word, a capital or a space.
const RENAMED: [(&str, &str); 3] = [("k", "select"), ("s", "Order"), ("b", "Line Items")];

/// Rewrites SQL with quoted identifiers. Names in `RENAMED` are replaced and always quoted; `a`,
/// `id` and `n` are quoted whenever `quotes_plain` returns true.
fn quoted(sql: &str, quotes_plain: &dyn Fn() -> bool) -> String {
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut text = String::new();
    let mut is_in_literal = false;
    for piece in sql.split_inclusive(|letter| !is_in_word(letter)) {
        let word = piece.trim_end_matches(|letter| !is_in_word(letter));
        let name = match RENAMED.iter().find(|(old, _)| *old == word) {
            _ if is_in_literal => None,
            Some((_, new)) => Some(*new),
            None => (["a", "id", "n"].contains(&word) && quotes_plain()).then_some(word),
        };
        text += &name.map_or(word.to_owned(), |name| format!("\"{name}\""));
        text += &piece[word.len()..];
        is_in_literal ^= piece.ends_with('\'');
    }
    text
}

impl Schedule {
    pub(super) fn quote_names(&mut self, random: &Random) {
        for sql in self.tables.iter_mut().chain([&mut self.definitions, &mut self.seed_rows]) {
            *sql = quoted(sql, &|| true);
        }
        for step in &mut self.steps {
            let probe = step.scan.as_mut().map(|scan| &mut scan.query);
            for sql in probe.into_iter().chain([&mut step.sql]) {
                *sql = quoted(sql, &|| random.one_in(2));
            }
        }
    }
}

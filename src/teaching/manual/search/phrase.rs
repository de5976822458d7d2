//! Matches a phrase in text, ignoring case, punctuation, word boundaries and inflection.
//!
//! ```text
//!   "write-ahead logs" ──words──▶ write ahead logs ──join, stem──▶ writeaheadlog
//! ```
//!
//! Words are joined before they are compared, so `PostgreSQL`, `fail over` and `CheckToken` match
//! however they are split. A match starts and ends at word boundaries.

/// Suffixes removed after the plural's `s`; the first that fits is used.
const SUFFIXES: [&str; 14] = [
    "ability", "ation", "able", "ency", "ence", "ated", "ate", "ent", "ing", "ion", "ed", "ie",
    "e", "y",
];

/// The minimum length of a stem, in bytes. Shorter ones would conflate unrelated words.
const STEM_MIN: usize = 4;

/// A normalized search phrase.
#[derive(PartialEq, Eq)]
pub(super) struct Phrase(String);

impl Phrase {
    pub(super) fn new(text: &str) -> Self {
        Self(stem(&words(text).concat()).to_owned())
    }

    /// Returns whether consecutive `words` spell this phrase.
    pub(super) fn occurs_in(&self, words: &[String]) -> bool {
        (0..words.len()).any(|start| self.starts(&words[start..]))
    }

    fn starts(&self, words: &[String]) -> bool {
        let mut rest = self.0.as_str();
        for (index, word) in words.iter().enumerate() {
            if word.starts_with(rest) {
                return stem(&words[..=index].concat()) == self.0;
            }
            let Some(shorter) = rest.strip_prefix(word.as_str()) else { break };
            rest = shorter;
        }
        false
    }
}

/// Splits text into lowercase words, at punctuation and inside `CamelCase`. A `+` that follows a
/// word becomes "plus", so that `N+1` differs from the node `n1`.
pub(super) fn words(text: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let mut previous = ' ';
    for symbol in text.chars() {
        if symbol.is_alphanumeric() {
            let continues =
                previous.is_alphanumeric() && !(previous.is_lowercase() && symbol.is_uppercase());
            match words.last_mut() {
                Some(word) if continues => word.extend(symbol.to_lowercase()),
                _ => words.push(symbol.to_lowercase().collect()),
            }
        } else if symbol == '+' && previous.is_alphanumeric() {
            words.push("plus".to_owned());
        }
        previous = symbol;
    }
    words
}

fn stem(word: &str) -> &str {
    let singular = word.strip_suffix('s').filter(|rest| rest.len() >= 3 && !rest.ends_with('s'));
    let word = singular.unwrap_or(word);
    let mut stems = SUFFIXES.iter().filter_map(|suffix| word.strip_suffix(suffix));
    let stem = stems.find(|stem| stem.len() >= STEM_MIN).unwrap_or(word);
    // A suffix may double the last consonant, as in "snapshotting" and "committed".
    match stem.as_bytes() {
        [.., first, last] if first == last && b"gmnprt".contains(last) && stem.len() > STEM_MIN => {
            &stem[..stem.len() - 1]
        }
        _ => stem,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inflection_and_spelling_are_ignored_but_parts_of_words_do_not_match() {
        for (query, text, expected) in [
            ("fencing", "the store fences it", true),
            ("idempotence", "IdempotencyKey", true),
            ("linearizability", "is linearizable.", true),
            ("retry", "two retries", true),
            ("postgresql", "PostgreSQL 15", true),
            ("Split-Brain", "a split brain", true),
            ("crdt", "CRDTs", true),
            ("snapshotting", "a snapshot", true),
            ("commit", "read committed", true),
            ("N+1", "the N+1 problem", true),
            ("N+1", "the node n1", false),
            ("redis", "redistribute", false),
            ("lock", "clock", false),
            ("split brain", "split the brain", false),
            ("", "anything", false),
        ] {
            assert_eq!(Phrase::new(query).occurs_in(&words(text)), expected, "{query} in {text}");
        }
    }
}

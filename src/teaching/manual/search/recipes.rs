//! Finds the recipes that a sentence asks for, although it is worded differently.
//!
//! ```text
//!   "drop the 3rd message" ──▶ drop · 3rd · message ──▶ 2 of 3 words occur in the recipe: a match
//! ```
//!
//! A word in a recipe's heading counts twice as much as one in its text.

use super::{
    Match, QUERY_WEIGHT,
    entries::{Entry, Kind},
    phrase::{Phrase, words},
};

/// Words that say nothing about a recipe.
const FILLERS: [&str; 18] = [
    "a", "an", "and", "at", "can", "do", "for", "how", "i", "in", "is", "it", "its", "of", "on",
    "the", "to", "with",
];

/// The strength of a recipe whose heading has every word. It equals that of an exact name.
const STRENGTH_MAX: usize = 12;

/// Returns the recipes that have more than half of a sentence's words. A single word is no sentence.
pub(super) fn find<'a>(entries: &'a [Entry], query: &str) -> Vec<Match<'a>> {
    let mut wanted = words(query);
    wanted.retain(|word| !FILLERS.contains(&word.as_str()));
    let wanted: Vec<Phrase> = wanted.iter().map(|word| Phrase::new(word)).collect();
    if wanted.len() < 2 {
        return Vec::new();
    }

    let mut matches = Vec::new();
    for entry in entries.iter().filter(|entry| entry.kind == Kind::Recipe) {
        let heading = &entry.sentences[0];
        let in_heading = wanted.iter().filter(|word| word.occurs_in(&heading.words)).count();
        let occurs = |word: &&Phrase| entry.sentences.iter().any(|it| word.occurs_in(&it.words));
        let anywhere = wanted.iter().filter(occurs).count();
        if wanted.len() < 2 * anywhere {
            let score = QUERY_WEIGHT * STRENGTH_MAX * (in_heading + anywhere) / (2 * wanted.len());
            matches.push(Match { entry, score, sentence: &heading.text });
        }
    }
    matches
}

//! Full-text search of the manual, the book, the commands' help and the shipped scenarios.
//!
//! ```text
//!   "split brain" ──synonyms──▶ phrases and names ──match──▶ entries, scored ──▶ grouped by kind
//! ```
//!
//! A match in a name outranks one in a summary, which outranks one in the remaining text. A protocol
//! also scores through its steps, settings and scenarios. The text is small, so it is scanned on
//! every search and there is no stored index to go stale.

mod entries;
mod patterns;
mod phrase;
mod recipes;
mod synonyms;

use super::names_match;
use crate::{
    base::{
        assets::SCENARIOS,
        order::Order as _,
        text::{plural::plural, wrap::paragraph},
    },
    scenario::{catalogue, registry::Registry},
};
use entries::{Entry, Kind};
use phrase::{Phrase, words};
use std::{cmp::Reverse, collections::BTreeSet, fmt::Write as _};

/// The number of matches shown per kind in a short listing.
const SHOWN_MAX: usize = 3;

/// The weight of the query itself. Related terms weigh less, in the order of their table.
const QUERY_WEIGHT: usize = 12;

/// Endings that add nothing to a query, as in `saga pattern`.
const GENERIC_NOUNS: [&str; 4] = [" theorem", " pattern", " algorithm", " problem"];

/// How many of the matches are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listing {
    /// The best few of each kind.
    Best,
    /// Every match.
    All,
}

/// The help of a command or of one of its flags.
pub(crate) struct HelpText {
    /// The subcommand, such as `exercise grade`. Empty for a global flag.
    pub(crate) command: String,
    /// The name of the flag or command.
    pub(crate) name: String,
    pub(crate) text: String,
}

/// An entry that matches the query.
#[derive(Clone, Copy)]
struct Match<'a> {
    entry: &'a Entry,
    score: usize,
    /// The sentence that matched, or the entry's summary if only its name did.
    sentence: &'a str,
}

/// Returns the formatted matches for `query`, or `None` if there are none. `is_available` tells
/// whether a shipped file, named by its path below `scenarios/`, can be run from here.
pub(crate) fn search(
    registry: &Registry,
    help: &[HelpText],
    query: &str,
    listing: Listing,
    is_available: &dyn Fn(&str) -> bool,
) -> Option<String> {
    let mut entries = entries::all(registry, is_available);
    entries.extend(help.iter().map(entries::help_entry));
    let query = without_generic_noun(query);
    let matches = find(&entries, query);
    (!matches.is_empty()).then(|| format_matches(query, &matches, listing))
}

/// Returns the lines that end the answer for a pattern's name: a section to read and a scenario to
/// run. They are empty for any other query.
pub(crate) fn next_steps(query: &str, is_available: &dyn Fn(&str) -> bool) -> String {
    let Some(pattern) = patterns::find(without_generic_noun(query)) else { return String::new() };
    let mut text = format!("\nTo read:\n  splitbrain explain {}\n", pattern.section);
    let name = pattern.scenario.split_once(' ').map_or(pattern.scenario, |(name, _)| name);
    let path = format!("{name}.ron");
    let title = SCENARIOS.get(&path).and_then(catalogue::file_title);
    if let Some(title) = title.filter(|_| is_available(&path)) {
        let heading = paragraph(&format!("To run ({title}):"), "");
        _ = writeln!(text, "{heading}\n  splitbrain run {}", pattern.scenario);
    }
    text
}

/// Returns the name of the shipped scenarios for a pattern's name: the group of a protocol, or else the
/// scenario that shows the pattern.
pub(crate) fn scenarios_of(query: &str) -> Option<&'static str> {
    let pattern = patterns::find(without_generic_noun(query))?;
    let name = pattern.scenario.split(' ').next()?;
    let group = name.split('/').next()?;
    Some(if pattern.section == format!("protocols/{group}.md") { group } else { name })
}

/// Returns the terms of the field that the search knows, as candidates for spelling suggestions.
pub(super) fn terms() -> impl Iterator<Item = &'static str> {
    let patterns = patterns::all().flat_map(|(terms, _)| terms.split(", "));
    synonyms::terms().chain(patterns)
}

fn without_generic_noun(query: &str) -> &str {
    let lowercase = query.to_ascii_lowercase();
    let rest = GENERIC_NOUNS.iter().find_map(|noun| lowercase.strip_suffix(noun));
    rest.map_or(query, |rest| &query[..rest.len()])
}

/// Returns the matching entries, best first. Of the entries on one page, only the best is kept.
fn find<'a>(entries: &'a [Entry], query: &str) -> Vec<Match<'a>> {
    let mut terms = vec![(QUERY_WEIGHT, Term::Text(Phrase::new(query)))];
    for (rank, related) in synonyms::related(query).into_iter().enumerate() {
        terms.push((QUERY_WEIGHT - 1 - rank.min(6), Term::of_related(related)));
    }
    let mut matches: Vec<Match<'a>> =
        entries.iter().filter_map(|entry| match_terms(entry, &terms)).collect();
    if matches.is_empty() {
        let parts: Vec<Phrase> = words(query).iter().map(|word| Phrase::new(word)).collect();
        matches.extend(entries.iter().filter_map(|entry| match_scattered(entry, &parts)));
    }
    matches.extend(recipes::find(entries, query));
    matches.order_by_key(|one| Reverse(one.score));
    credit_protocols(entries, &mut matches);
    matches.order_by_key(|one| (Reverse(one.score), one.entry.kind));
    let mut pages = BTreeSet::new();
    matches.retain(|one| pages.insert((one.entry.kind, one.entry.command.as_str())));
    matches
}

/// Something to search for.
enum Term {
    /// Matches anywhere in a name or a sentence.
    Text(Phrase),
    /// Matches only the entry with this name.
    Name(&'static str),
}

impl Term {
    fn of_related(related: &'static str) -> Self {
        match related.starts_with(char::is_uppercase) || related.contains(['_', '.']) {
            true => Self::Name(related),
            false => Self::Text(Phrase::new(related)),
        }
    }

    /// Returns the strength of the match and the index of the first matching sentence, if any.
    fn find_in(&self, entry: &Entry) -> Option<(usize, Option<usize>)> {
        let phrase = match self {
            Self::Name(name) => return (entry.name == *name).then_some((12, None)),
            Self::Text(phrase) => phrase,
        };
        let sentence = entry.sentences.iter().position(|one| phrase.occurs_in(&one.words));
        let in_text = sentence.map_or(0, |index| if index == 0 { 4 } else { 2 });
        let in_name = if phrase.occurs_in(&words(&entry.name)) { 6 } else { 0 };
        (in_text + in_name > 0).then_some((in_text + in_name, sentence))
    }
}

/// Scores an entry by its best term, plus a quarter of the others.
fn match_terms<'a>(entry: &'a Entry, terms: &[(usize, Term)]) -> Option<Match<'a>> {
    let found = terms.iter().filter_map(|(weight, term)| {
        term.find_in(entry).map(|(strength, sentence)| (weight * strength, sentence))
    });
    let (scores, sentences): (Vec<usize>, Vec<Option<usize>>) = found.unzip();
    let best = *scores.iter().max()?;
    let score = best + (scores.iter().sum::<usize>() - best) / 4;
    let sentence = entry.sentences.get(sentences.into_iter().flatten().next().unwrap_or(0))?;
    Some(Match { entry, score, sentence: &sentence.text })
}

/// Matches an entry that has all words of the query in one sentence, in any order.
fn match_scattered<'a>(entry: &'a Entry, parts: &[Phrase]) -> Option<Match<'a>> {
    let has_all = |words: &[String]| parts.iter().all(|part| part.occurs_in(words));
    let sentence = entry.sentences.iter().find(|one| parts.len() > 1 && has_all(&one.words))?;
    Some(Match { entry, score: QUERY_WEIGHT, sentence: &sentence.text })
}

/// Adds or promotes the protocols whose steps, settings, presets or scenarios match. `matches` must
/// be sorted, best first.
fn credit_protocols<'a>(entries: &'a [Entry], matches: &mut Vec<Match<'a>>) {
    for protocol in entries.iter().filter(|entry| entry.kind == Kind::Protocol) {
        let is_owned =
            |one: &&Match<'_>| one.entry.protocols.iter().any(|it| names_match(it, &protocol.name));
        let owned: Vec<Match<'a>> = matches.iter().filter(is_owned).copied().collect();
        let Some(best) = owned.first() else { continue };
        let score = best.score / 2 + owned.iter().take(8).map(|one| one.score).sum::<usize>() / 16;
        match matches.iter_mut().find(|one| std::ptr::eq(one.entry, protocol)) {
            Some(direct) => direct.score += score,
            None => matches.push(Match { entry: protocol, score, sentence: best.sentence }),
        }
    }
}

/// Formats the matches by kind; the kind with the best match comes first.
fn format_matches(query: &str, matches: &[Match<'_>], listing: Listing) -> String {
    let mut text = format!("{} for `{query}`, best first.\n", plural(matches.len(), "match"));
    let related = synonyms::related(query);
    if !related.is_empty() {
        _ = writeln!(
            text,
            "{}",
            paragraph(&format!("Also searched for: {}.", related.join(", ")), "")
        );
    }
    let mut kinds: Vec<Kind> = Vec::new();
    for one in matches {
        if !kinds.contains(&one.entry.kind) {
            kinds.push(one.entry.kind);
        }
    }
    let limit = if listing == Listing::All { usize::MAX } else { SHOWN_MAX };
    let mut hidden = 0;
    for kind in kinds {
        let group: Vec<_> = matches.iter().filter(|one| one.entry.kind == kind).collect();
        _ = write!(text, "\n{}", kind.heading());
        if group.len() > limit {
            hidden += group.len() - limit;
            _ = write!(text, " ({limit} of {})", group.len());
        }
        text.push('\n');
        for Match { entry, sentence, .. } in group.into_iter().take(limit) {
            _ = writeln!(text, "  splitbrain {}\n{}", entry.command, paragraph(sentence, "      "));
        }
    }
    if hidden > 0 {
        let query = words(query).join(" ");
        _ = writeln!(
            text,
            "\n`splitbrain explain --search {query}` also lists the other {hidden}."
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns all entries of the built-in reference manual.
    fn built_in() -> Vec<Entry> {
        entries::all(&Registry::built_in(), &|_| true)
    }

    #[test]
    fn domain_terms_find_the_relevant_entries() {
        let entries = built_in();
        for (query, expected) in [
            ("redis", &["redis_aof", "Wal", "presets/redis_aof"][..]),
            ("kafka", &["kafka_3", "kafka_2"]),
            ("fencing", &["CheckToken", "Fence", "Locking"]),
            ("CRDT", &["MultiMaster", "StrongConvergence"]),
            ("split brain", &["OnePrimary", "raft.election_safety"]),
            ("invariant", &["Rules", "Conservation"]),
            ("RPO", &["RecoveryPoint", "DataLoss", "BackupRestore"]),
            ("idempotence", &["IdempotencyKey", "Idempotency"]),
            ("write skew", &["ValidateReads", "G2-item"]),
            ("exactly-once", &["publication.exactly_once", "Deduplicate"]),
            ("2PC", &["TwoPhaseCommit"]),
            ("write-ahead log", &["Wal"]),
            ("linearizability", &["Linearizable"]),
            ("thundering herd", &["SpreadExpiry", "RetryStorm"]),
            ("metastable", &["RetryStorm", "Goodput"]),
            ("tombstones", &["KeepTombstone"]),
            ("vector clock", &["Quorum", "KeepSiblings"]),
            ("fsync", &["FailForce", "Wal"]),
            ("leader election", &["Raft"]),
            ("zombie", &["CheckToken", "Pause"]),
            ("dual write", &["Outbox"]),
            ("packet loss", &["Lose", "network.loss"]),
            ("CAP Theorem", &["Cut", "Linearizable"]),
            ("3PC", &["TwoPhaseCommit", "NoBlocking"]),
            ("three-phase commit", &["TwoPhaseCommit", "NoBlocking"]),
            ("dead letter queue", &["DeadLetter", "SagaChoreography.broker.dead_letters"]),
            ("duplicate messages", &["Duplicate", "Deduplicate"]),
            ("compensating transaction", &["Compensate", "SagaOrchestration"]),
            ("schema evolution", &["Migration"]),
            ("node crash", &["Crash"]),
            ("saga pattern", &["SagaOrchestration", "SagaChoreography"]),
        ] {
            let matches = find(&entries, without_generic_noun(query));
            for name in expected {
                let found = matches.iter().find(|one| one.entry.name == *name);
                let kind = found
                    .unwrap_or_else(|| panic!("searching for {query} must find {name}"))
                    .entry
                    .kind;
                let group = matches.iter().filter(|one| one.entry.kind == kind);
                let shown: Vec<&str> = group.take(SHOWN_MAX).map(|hit| &*hit.entry.name).collect();
                assert!(
                    shown.contains(name),
                    "the top results for {query} must include {name}: {shown:?}"
                );
            }
        }
    }

    #[test]
    fn steps_with_equal_names_in_different_protocols_are_indexed_separately() {
        let entries = built_in();
        let matches = find(&entries, "vector clock");
        assert!(matches.iter().any(|one| one.entry.name == "MultiMaster"));
        assert!(matches.iter().all(|one| one.entry.name != "Cdc"));
        let matches = find(&entries, "tombstone");
        assert_eq!(matches.iter().filter(|one| one.entry.name == "KeepTombstone").count(), 1);
    }

    #[test]
    fn every_related_term_matches_an_entry() {
        let entries = built_in();
        let is_dead = |related: &&'static str| {
            let term = Term::of_related(related);
            entries.iter().all(|entry| term.find_in(entry).is_none())
        };
        let related = synonyms::TABLE.iter().flat_map(|(_, related)| related.split(", "));
        assert_eq!(related.filter(is_dead).collect::<Vec<_>>(), [""; 0]);
    }

    #[test]
    fn every_pattern_has_its_own_terms_a_section_and_a_scenario() {
        for (terms, pattern) in patterns::all() {
            assert_eq!(crate::teaching::manual::book::read(pattern.section).err(), None);
            let ending = format!("  splitbrain run {}\n", pattern.scenario);
            for term in terms.split(", ") {
                assert!(next_steps(term, &|_| true).ends_with(&ending), "{term}");
                assert!(!next_steps(term, &|_| false).contains("splitbrain run"), "{term}");
            }
        }
    }

    #[test]
    fn typos_and_punctuation_match_nothing() {
        let entries = built_in();
        for query in ["no_blokcing", "ForceDecison", "SB011", "", "?!", "zebra crossing"] {
            assert!(find(&entries, query).is_empty(), "{query}");
        }
    }

    #[test]
    fn words_may_be_scattered_if_the_phrase_occurs_nowhere() {
        let entries = built_in();
        let matches = find(&entries, "jumps wall clock");
        assert!(matches.iter().any(|one| one.entry.name == "JumpClock"));
    }

    #[test]
    fn the_name_of_the_program_is_not_a_match_for_split_brain() {
        let entries = built_in();
        let matches = find(&entries, "split brain");
        assert!(matches.iter().all(|one| !one.sentence.contains("splitbrain expl")));
    }

    #[test]
    fn unavailable_scenarios_are_not_offered() {
        let offers_run = |is_available: bool| {
            let text = search(&Registry::built_in(), &[], "redis", Listing::All, &|_| is_available);
            text.expect("the preset matches").contains("  splitbrain run ")
        };
        assert!(offers_run(true) && !offers_run(false));
    }
}

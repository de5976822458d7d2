//! Normalizes a message to its *shape*, which identifies a failure that has no failure kind.
//!
//! ```text
//!   c decided commit on t7 at 0.3s, p2 decided abort on t7 at 0.1s
//!     ──names──▶  coordinator decided commit on txn at #  ·  participant decided abort on txn at #
//!     ──sorted, repeats collapsed, counted──▶  coordinator1 … txn1 …
//! ```
//!
//! A node is replaced by its role, and a transaction, operation or client by its kind, each
//! numbered by first appearance. Every other number, time and duration becomes `#`. Clauses are
//! deduplicated, so the number of participants does not matter, and sorted, because the order of
//! conflicting nodes varies between seeds.
//!
//! Citations are used only if there is no message. They include details of one run, such as whether
//! a vote was replayed, which would split one bug into several fingerprints.

use crate::{
    checkers::{Citation, Witness},
    engine::sim::runner::Catalog,
    search::prelude::*,
};

/// Returns a violation's message with names and numbers abstracted, so that similar failures
/// compare equal. Uses the cited events if there is no message.
pub fn normalize_witness(witness: &Witness, catalog: &Catalog) -> String {
    if witness.sentence.is_empty() {
        let cited: Vec<String> =
            witness.citations.iter().map(|one| format_citation(one, catalog)).collect();
        return normalize_clauses(&cited.join("; "), catalog);
    }
    normalize_clauses(&witness.sentence, catalog)
}

fn format_citation(citation: &Citation, catalog: &Catalog) -> String {
    let node = citation.node.map_or("", |node| catalog.node(node));
    format!("{node} {}", citation.says)
}

/// Splits a text into clauses, abstracts names and numbers, then sorts and deduplicates the
/// clauses.
pub(super) fn normalize_clauses(text: &str, catalog: &Catalog) -> String {
    let parts = text.split(", ").flat_map(|part| part.split("; "));
    let mut shapes: Table<String, Vec<Token>> = Table::new();
    for clause in parts {
        let tokens = tokenize(clause, catalog);
        let pattern = tokens.iter().map(Token::kind).collect();
        shapes.or_insert_with(pattern, || tokens);
    }
    let mut seen = Table::new();
    let numbered: Vec<String> =
        shapes.values().map(|tokens| number_entities(tokens, &mut seen)).collect();
    numbered.join(" · ")
}

/// Joins a clause's tokens, numbering the entities of each kind by first appearance.
fn number_entities<'a>(tokens: &'a [Token], seen: &mut Table<&'a str, Vec<&'a str>>) -> String {
    let mut clause = String::new();
    for token in tokens {
        clause += token.kind();
        if let Token::Entity { kind, name } = token {
            let known = seen.entry_or_default(kind);
            let index = known.iter().position(|one| one == name).unwrap_or_else(|| {
                known.push(name);
                known.len() - 1
            });
            clause += &(index + 1).to_string();
        }
    }
    clause
}

/// A token of a witness message.
enum Token {
    /// Literal text.
    Literal(String),
    /// A node, transaction, operation or client.
    Entity { kind: String, name: String },
}

impl Token {
    fn kind(&self) -> &str {
        match self {
            Self::Literal(text) => text,
            Self::Entity { kind, .. } => kind,
        }
    }
}

fn tokenize(clause: &str, catalog: &Catalog) -> Vec<Token> {
    let mut tokens = Vec::new();
    let mut rest = clause;
    while let Some(first) = rest.chars().next() {
        let length = first_token_len(rest, first, catalog);
        let (token, later) = rest.split_at(length);
        tokens.push(classify(token, catalog));
        rest = later;
    }
    tokens
}

/// Returns the byte length of the first token: a node name, a number with sign and unit, a word, or
/// a single other character.
fn first_token_len(text: &str, first: char, catalog: &Catalog) -> usize {
    let node = catalog.nodes.iter().filter(|name| {
        text.strip_prefix(name.as_str()).is_some_and(|later| !later.starts_with(is_word_char))
    });
    if let Some(length) = node.map(String::len).filter(|length| *length > 0).max() {
        return length;
    }
    let sign = usize::from(matches!(first, '+' | '-'));
    if begins_with_digit(&text[sign..]) {
        return sign + number_len(&text[sign..]);
    }
    if is_word_char(first) {
        return text.find(|c| !is_word_char(c)).unwrap_or(text.len());
    }
    first.len_utf8()
}

/// Returns the byte length of a leading number such as `5`, `5.003s`, `40ms` or `0.1%`.
fn number_len(text: &str) -> usize {
    let point = |at: usize| text[at..].strip_prefix('.').is_some_and(begins_with_digit);
    let end = text.char_indices().find(|&(at, c)| !is_word_char(c) && !point(at));
    let end = end.map_or(text.len(), |(at, _)| at);
    end + usize::from(text[end..].starts_with('%'))
}

fn begins_with_digit(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit())
}

fn is_word_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

fn classify(token: &str, catalog: &Catalog) -> Token {
    if let Some(node) = catalog.find_node(token).or_else(|| parse_node_id(token, catalog)) {
        let role = catalog.roles[usize::from(catalog.role_of[usize::from(node.0)])];
        return Token::Entity { kind: role.to_owned(), name: catalog.node(node).to_owned() };
    }
    let kinds = [("t", "txn"), ("o", "op"), ("k", "client"), ("client", "client")];
    if let Some((_, kind)) = kinds.iter().find(|(prefix, _)| is_prefixed_number(token, prefix)) {
        return Token::Entity { kind: (*kind).to_owned(), name: token.to_owned() };
    }
    let is_number = begins_with_digit(token.trim_start_matches(['+', '-']));
    Token::Literal(if is_number { "#" } else { token }.to_owned())
}

/// Parses a raw node id such as `n2`.
fn parse_node_id(word: &str, catalog: &Catalog) -> Option<NodeId> {
    let index: u16 = word.strip_prefix('n')?.parse().ok()?;
    (usize::from(index) < catalog.nodes.len()).then_some(NodeId(index))
}

fn is_prefixed_number(word: &str, prefix: &str) -> bool {
    let number = word.strip_prefix(prefix);
    number.is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{ids::EventId, time::Time};

    /// Returns the node names and roles of a cluster with one coordinator and four participants.
    fn catalog() -> Catalog {
        let mut catalog = Catalog::named(&["c", "p1", "p2", "p10", "p-3"]);
        catalog.roles = vec!["coordinator", "participant"];
        catalog.role_of = vec![0, 1, 1, 1, 1];
        catalog
    }

    /// Returns a violation message in the normalized form used to group duplicate failures.
    fn shape_of(sentence: &str) -> String {
        let witness = Witness { sentence: sentence.to_owned(), citations: Vec::new() };
        normalize_witness(&witness, &catalog())
    }

    #[test]
    fn names_become_roles_and_numbers_are_removed() {
        let shape = shape_of("p10 in doubt about t7 for 5.003s (limit 1s)");
        assert_eq!(shape, "participant1 in doubt about txn1 for # (limit #)");
        assert_eq!(shape, shape_of("p-3 in doubt about t1234 for 12s (limit 100ms)"));
        assert_ne!(shape, shape_of("c in doubt about t7 for 5.003s (limit 1s)"));
    }

    #[test]
    fn signs_units_and_percents_belong_to_their_number() {
        assert_eq!(
            shape_of("from 150 to -10 (+10), 0.5% of 3.5 at 7."),
            "# of # at #. · from # to # (#)"
        );
    }

    #[test]
    fn words_that_only_resemble_node_names_are_unchanged() {
        assert_eq!(shape_of("cp1 t x7 p11 n9 tt3"), "cp1 t x7 p11 n9 tt3");
        assert_eq!(shape_of("n1 told k2 and client2"), "participant1 told client1 and client2");
    }

    #[test]
    fn participant_count_and_order_do_not_matter() {
        let one = shape_of("p1 waits for a lock on t3");
        assert_eq!(one, shape_of("p2 waits for a lock on t9, p1 waits for a lock on t9"));
        let both = "c decided commit on t1 at 0s, p1 decided abort on t1 at 1ms";
        let turned = "p2 decided abort on t4 at 3ms, c decided commit on t4 at 12ms";
        assert_eq!(shape_of(both), shape_of(turned));
        let opposite = "c decided abort on t1 at 0s, p1 decided commit on t1 at 1ms";
        assert_ne!(shape_of(both), shape_of(opposite));
    }

    #[test]
    fn repeated_entity_differs_from_two_entities() {
        let same = shape_of("item 7 took effect at p1 at 3s, and again at p1 at 4s");
        let other = shape_of("item 7 took effect at p1 at 3s, and again at p2 at 4s");
        assert_eq!(
            same,
            "and again at participant1 at # · item # took effect at participant1 at #"
        );
        assert_ne!(same, other);
    }

    #[test]
    fn without_a_message_the_shape_comes_from_the_citations() {
        let cite = |event, node| Citation {
            event: EventId(event),
            at: Time::from_millis(u64::from(event)),
            node: Some(NodeId(node)),
            says: "began to remember t7".to_owned(),
        };
        let of = |citations| {
            normalize_witness(&Witness { sentence: String::new(), citations }, &catalog())
        };
        assert_eq!(of(vec![cite(1, 1)]), "participant1 began to remember txn1");
        assert_eq!(of(vec![cite(3, 2), cite(9, 3)]), of(vec![cite(1, 1)]));
        assert_ne!(of(vec![cite(1, 0)]), of(vec![cite(1, 1)]));
    }
}

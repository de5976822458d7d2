//! `why` offers the same repair however a statement is spelt.
//!
//! Each spelling is applied to every statement of a failing scenario's handlers.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use super::repairs::why_of_copy;
use crate::model::{failing_sql_scenarios, nodes_within};
use splitbrain::base::text::source::SyntaxTree;

const BANK: &str = r#"Scenario(
    title: "Withdrawals",
    protocol: System(
        databases: {"db": (preset: PostgreSql, schema: "
            CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL);
            INSERT INTO accounts VALUES (1, 100) -- the only account
        ")},
        services: {"bank": (database: "db", handlers: [(on: Request("withdraw"), do: [Transaction([
            Sql("SELECT balance FROM accounts WHERE id = $account"),
            If(when: "$balance < 60", then: [Refuse("insufficient_funds")]),
            Sql("UPDATE accounts SET balance = balance - 60 WHERE id = $account"),
        ])])])},
    ),
    network: (latency: Fixed("1ms"), client: (latency: Fixed("1ms"))),
    workload: Calls([(to: "bank.withdraw", clients: 2, think: "0ms", operations_max: 1, fields: {"account": Is(1)})]),
    checks: [Rules({"no_overdraft": Always(no_rows: "SELECT * FROM accounts WHERE balance < 0")})],
    run: (for: "1s"),
)"#;

/// Respells a statement, given the text of the schemas.
type Spelling = fn(&str, &str) -> String;

const SPELLINGS: [(&str, Spelling); 5] = [
    ("aliases", with_alias),
    ("quoted names", with_quoted_names),
    ("comments", |sql, _| format!("/* UPDATE x SET it's */ {sql} -- FOR UPDATE")),
    ("line breaks", |sql, _| map_words(sql, |word, _| format!("{word}\n  "))),
    ("letter case", |sql, _| map_words(sql, |word, _| with_other_case(word))),
];

/// Replaces each SQL keyword or identifier with `change(word, remaining_text)`, leaving string
/// literals and parameters unchanged.
fn map_words(sql: &str, change: impl Fn(&str, &str) -> String) -> String {
    let is_word_part = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '$');
    let (mut result, mut rest) = (String::new(), sql);
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '\'' => rest[1..].find('\'').unwrap() + 2,
            _ if is_word_part(first) => {
                rest.find(|letter| !is_word_part(letter)).unwrap_or(rest.len())
            }
            _ => first.len_utf8(),
        };
        let (token, after) = rest.split_at(length);
        result += &if first.is_alphabetic() { change(token, after) } else { token.to_owned() };
        rest = after;
    }
    result
}

fn with_other_case(word: &str) -> String {
    if word.starts_with(char::is_uppercase) { word.to_lowercase() } else { word.to_uppercase() }
}

/// Returns whether the schemas declare a column of this name.
fn is_column(word: &str, schemas: &str) -> bool {
    word.starts_with(char::is_lowercase)
        && ["(", ", ", "  "].iter().any(|before| schemas.contains(&format!("{before}{word} ")))
}

fn with_quoted_names(sql: &str, schemas: &str) -> String {
    map_words(sql, |word, _| {
        let is_name = is_column(word, schemas) || schemas.contains(&format!("TABLE {word} "));
        if is_name { format!("\"{word}\"") } else { word.to_owned() }
    })
}

/// Gives an alias to the table of a statement without joins and subqueries, and uses it in `WHERE`.
fn with_alias(sql: &str, schemas: &str) -> String {
    let is_simple = sql.matches("SELECT").count() == usize::from(sql.starts_with("SELECT"))
        && !["JOIN", "INSERT", "."].iter().any(|word| sql.contains(word));
    let Some((head, condition)) = sql.split_once("WHERE").filter(|_| is_simple) else {
        return sql.to_owned();
    };
    let head = map_words(head, |word, _| match schemas.contains(&format!("TABLE {word} ")) {
        true => format!("{word} AS own"),
        false => word.to_owned(),
    });
    let condition = map_words(condition, |word, after| {
        match is_column(word, schemas) && !after.starts_with('(') {
            true => format!("own.{word}"),
            false => word.to_owned(),
        }
    });
    format!("{head}WHERE{condition}")
}

/// Returns the scenario with each SQL statement rewritten into an equivalent form by `spelling`.
fn respelled(text: &str, spelling: Spelling) -> String {
    let tree = SyntaxTree::parse(text).unwrap();
    let schemas = tree.find(text, "protocol.databases").unwrap().text(text);
    let nodes = nodes_within(tree.find(text, "protocol.services").unwrap());
    let statements = nodes.iter().filter_map(|node| match node.name(text)? {
        "Sql" => node.items().first(),
        "ForEach" => node.field(text, "rows"),
        _ => None,
    });
    let mut result = text.to_owned();
    for literal in statements.rev() {
        let sql = spelling(literal.string(text).unwrap().trim(), schemas);
        result.replace_range(literal.span.start..literal.span.end, &format!("{sql:?}"));
    }
    result
}

fn repair_of(text: &str, flags: &str) -> Option<String> {
    why_of_copy(text, flags)["repair"]["change"].as_str().map(str::to_owned)
}

#[test]
#[ignore = "slow"]
fn every_spelling_of_a_lost_update_is_repaired_with_a_row_lock() {
    for (name, spelling) in SPELLINGS {
        let text = respelled(BANK, spelling);
        assert_ne!(text, BANK, "{name}");
        let repair = repair_of(&text, "--budget 300");
        assert_eq!(
            repair.as_deref(),
            Some("with FOR UPDATE on accounts in bank.withdraw"),
            "{text}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_limit_on_a_query_by_key_does_not_make_it_skip_locked_rows() {
    let text = BANK.replacen("id = $account", "id = $account LIMIT 21", 1);
    let repair = repair_of(&text, "--budget 300");
    assert_eq!(repair.as_deref(), Some("with FOR UPDATE on accounts in bank.withdraw"));
}

#[test]
#[ignore = "slow"]
fn every_spelling_of_a_shipped_sql_failure_gets_the_same_repair() {
    let mut differences = Vec::new();
    for (scenario, text) in failing_sql_scenarios() {
        let expected = repair_of(&text, "");
        for (name, spelling) in SPELLINGS {
            let repair = repair_of(&respelled(&text, spelling), "");
            if repair != expected {
                differences.push(format!("{scenario} with {name}: {repair:?}, not {expected:?}"));
            }
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
}

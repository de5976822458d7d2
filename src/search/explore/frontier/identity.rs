//! The id that ties a checkpoint to its scenario, budgets and engine epoch.
//!
//! ```text
//!   written    the scenario's syntax, without comments, layout and title
//!   accepted   that · the whole text · the text in each wording of `released_wordings.jsonl`
//! ```
//!
//! Releases 26ce5e7 and 5a142c73 hashed the budgets together with the whole text, so their ids cannot
//! be tabulated. The table instead has the titles and comments of their shipped scenarios, and never
//! changes. A match proves that everything else in the text is equal.

use crate::{
    base::{
        digest::hash_text,
        ids::Seed,
        text::source::{SyntaxKind, SyntaxNode, SyntaxTree},
    },
    engine::{observe::trace::ENGINE_EPOCH, untimed::TimerOrder},
    search::explore::world::{Budgets, Checks, Network, WorldOptions},
};
use serde::Deserialize;

/// The titles of a released scenario, its leading comments, and its other comments. Each of those
/// includes the white space before it, and has the index of the line of code that it follows.
#[derive(Deserialize)]
struct Wording(Vec<String>, String, Vec<(usize, String)>);

/// Returns the id of an exploration of a loaded scenario.
pub(super) fn exploration_id(text: &str, world: &WorldOptions) -> String {
    let mut syntax = String::new();
    for field in parse(text).fields().iter().filter(|field| field.name(text) != "title") {
        syntax += field.name(text);
        write_syntax(text, &field.value, &mut syntax);
    }
    hash(&syntax, world)
}

/// Returns whether this version or a release wrote `id` for this exploration.
pub(super) fn is_id_of(id: &str, text: &str, world: &WorldOptions) -> bool {
    id == exploration_id(text, world)
        || id == hash(text, world)
        || released_texts(text).any(|text| id == hash(&text, world))
}

fn hash(text: &str, world: &WorldOptions) -> String {
    let options = stored_options(world);
    format!("{:016x}", hash_text(&format!("{ENGINE_EPOCH} {options} {text}")))
}

/// Returns the options in the form that ids hash. Stored checkpoints depend on every character, so
/// append a new option only if it differs from its default.
fn stored_options(world: &WorldOptions) -> String {
    let WorldOptions { network, timers, budgets, operations, seed: Seed(seed), checks } = world;
    let Budgets { crashes, losses, duplicates, firings } = budgets;
    let network = match network {
        Network::Set => "Set",
        Network::Multiset => "Multiset",
    };
    let timers = match timers {
        TimerOrder::Async => "Async",
        TimerOrder::Ordered => "Ordered",
    };
    let checks = match checks {
        Checks::Explorable => "Explorable",
        Checks::Off => "Off",
    };
    let firings = firings.map_or("None".to_owned(), |count| format!("Some({count})"));
    format!(
        "WorldOptions {{ network: {network}, timers: {timers}, budgets: Budgets {{ \
         crashes: {crashes}, losses: {losses}, duplicates: {duplicates}, firings: {firings} }}, \
         operations: {operations}, seed: {seed}, checks: {checks} }}"
    )
}

fn parse(text: &str) -> SyntaxNode {
    SyntaxTree::parse(text).expect("the scenario was loaded").root
}

fn write_syntax(text: &str, node: &SyntaxNode, to: &mut String) {
    to.push('(');
    to.push_str(match node.kind {
        SyntaxKind::Scalar => node.text(text),
        SyntaxKind::List(_) => "[",
        SyntaxKind::Map(_) => "{",
        _ => node.name(text).unwrap_or_default(),
    });
    for field in node.fields() {
        to.extend([" ", field.name(text)]);
        write_syntax(text, &field.value, to);
    }
    match &node.kind {
        SyntaxKind::Tuple(items) | SyntaxKind::List(items) => {
            for item in items {
                write_syntax(text, item, to);
            }
        }
        SyntaxKind::Map(entries) => {
            for (key, value) in entries {
                write_syntax(text, key, to);
                write_syntax(text, value, to);
            }
        }
        _ => {}
    }
    to.push(')');
}

/// Returns the scenario in each released wording.
fn released_texts(text: &str) -> impl Iterator<Item = String> {
    let root = parse(text);
    let title = root.field(text, "title").map_or("", |title| title.text(text));
    let code = without_comments(root.text(text));
    include_str!("released_wordings.jsonl").lines().flat_map(move |line| {
        let Wording(titles, mut released, comments) =
            serde_json::from_str(line).expect("the table is valid");
        for (index, line) in code.lines().enumerate() {
            released += line;
            released.extend(comments.iter().filter(|it| it.0 == index).map(|it| it.1.as_str()));
            released.push('\n');
        }
        titles.into_iter().map(move |old| released.replacen(title, &format!("\"{old}\""), 1))
    })
}

/// Removes each line comment and the white space before it.
fn without_comments(text: &str) -> String {
    let mut code = String::new();
    let mut is_in_string = false;
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        if !is_in_string && letter == '/' && letters.peek() == Some(&'/') {
            code.truncate(code.trim_end().len());
            while letters.next_if(|next| *next != '\n').is_some() {}
            continue;
        }
        code.push(letter);
        match letter {
            '"' => is_in_string = !is_in_string,
            '\\' => code.extend(letters.next()),
            _ => {}
        }
    }
    code
}

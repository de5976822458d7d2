//! The language server on a seeded sample of the shipped scenarios.
//!
//! ```text
//!   intact                ──▶ no errors; completion offers each setting, variant and declared name
//!   truncated or mutated  ──▶ an answer at every cursor, and no panic
//! ```

use super::{Editor, labels};
use crate::amount::{amount, rng_seed};
use crate::repository::{Shipped, shipped};
use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;
use splitbrain::base::text::source::{SyntaxNode, SyntaxTree};

/// The variants whose first value, and the fields whose value, is a declared name.
const REFERENCES: &str = "Read Lock Insert Update Upsert Delete Outbox Publish Event Job CacheFill \
    CacheInvalidate Acquire Release Fence Query Connector Node AnyOf Role Step Send Deliver Force \
    Violates table stream database cache call undo undoes follows any_of first then label preset";

const FRAGMENTS: [&str; 16] =
    ["\"", "(", ")", "[", "]", "{", "}", ",", ":", "\\", "/*", "r#\"", "'", "$", "é😀", "\r\n"];

/// Returns the text of `system/checkout.ron` and of `count` random bundled scenarios, half of which
/// use the `System` protocol.
fn sample(random: &mut ChaCha8Rng, count: usize) -> Vec<String> {
    let texts = shipped().into_iter().map(|scenario| scenario.text);
    let (systems, others): (Vec<String>, Vec<String>) =
        texts.partition(|text| text.contains("protocol: System("));
    let mut sample = vec![Shipped::named("system/checkout").text];
    for group in [systems, others] {
        sample.extend(group.sample(random, count / 2).cloned());
    }
    sample
}

/// Collects the offset and the text of each word that completion must offer.
fn collect_completions<'t>(text: &'t str, node: &SyntaxNode, found: &mut Vec<(usize, &'t str)>) {
    let is_reference = |name: &str| REFERENCES.split_whitespace().any(|known| known == name);
    let string = |node: &SyntaxNode| Some((node.span.start + 1, node.string(text)?));
    if let Some((span, name)) = node.name.zip(node.name(text)).filter(|(_, name)| *name != "Some") {
        found.push((span.start, name));
        found.extend(node.items().first().filter(|_| is_reference(name)).and_then(string));
    }
    // Scripts and the operations of listed requests have no complete schema.
    for field in node.fields().iter().filter(|field| !["script", "ask"].contains(&field.name(text)))
    {
        found.push((field.name.start, field.name(text)));
        found.extend(string(&field.value).filter(|_| is_reference(field.name(text))));
        collect_completions(text, &field.value, found);
    }
    if node.fields().is_empty() {
        node.children().into_iter().for_each(|child| collect_completions(text, child, found));
    }
}

#[test]
#[ignore = "slow"]
fn completion_offers_every_setting_and_name_used_in_shipped_scenarios() {
    let mut editor = Editor::new();
    let mut missing = Vec::new();
    for text in sample(&mut ChaCha8Rng::seed_from_u64(rng_seed(1)), amount(2, 60)) {
        assert!(editor.diagnostics(&text).iter().all(|it| it["severity"] == 2), "{text}");
        let mut found = Vec::new();
        collect_completions(&text, &SyntaxTree::parse(&text).unwrap().root, &mut found);
        assert!(found.len() >= 10, "{text}");
        for (offset, word) in found {
            let before = &text[..offset];
            if !labels(&editor.request_after("completion", before)).iter().any(|it| it == word) {
                missing.push(format!("{}‸{word}", before.rsplit('\n').next().unwrap()));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

fn random_char_boundary(text: &str, random: &mut ChaCha8Rng) -> usize {
    let offset = random.random_range(0..=text.len());
    (0..=offset).rfind(|offset| text.is_char_boundary(*offset)).unwrap()
}

/// Requests diagnostics, completion and hover. [`Editor`] fails if the server reports a panic.
fn request_all_features(editor: &mut Editor, text: &str, cursors: &[usize]) {
    editor.diagnostics(text);
    for before in cursors.iter().map(|cursor| &text[..*cursor]) {
        for item in editor.request_after("completion", before).as_array().unwrap() {
            let range = &item["textEdit"]["range"];
            assert_eq!(range["start"]["line"], range["end"]["line"], "{before}");
        }
        editor.request_after("hover", before);
    }
}

#[test]
#[ignore = "slow"]
fn no_truncated_or_mutated_scenario_causes_a_panic() {
    let (mut editor, mut random) = (Editor::new(), ChaCha8Rng::seed_from_u64(rng_seed(2)));
    for text in sample(&mut random, amount(2, 6)) {
        for (end, _) in text.char_indices().step_by(amount(97, 13)) {
            request_all_features(&mut editor, &text[..end], &[end]);
        }
        for _ in 0..amount(20, 80) {
            let start = random_char_boundary(&text, &mut random);
            let removed =
                text[start..].chars().take(*[0, 1, 1, 5, 40].choose(&mut random).unwrap());
            let end = start + removed.map(char::len_utf8).sum::<usize>();
            let fragment = FRAGMENTS.choose(&mut random).filter(|_| random.random()).unwrap_or(&"");
            let mutated = format!("{}{fragment}{}", &text[..start], &text[end..]);
            let cursors = [start + fragment.len(), random_char_boundary(&mutated, &mut random)];
            request_all_features(&mut editor, &mutated, &cursors);
        }
    }
    let nested = format!("Scenario(faults: {}", "[(".repeat(10_000));
    request_all_features(&mut editor, &nested, &[nested.len()]);
}

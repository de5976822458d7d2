//! Differential tests against `ron`, on all scenario files and on mutated input.
//!
//! ```text
//!   scenarios/**.ron ──unchanged or mutated──┬─ decode ─┐
//!                                            └─ ron ────┴▶ equal results
//! ```

use std::fmt::Debug;
use std::path::{Path, PathBuf};

use proptest::{prelude::*, sample::Index};
use ron::extensions::Extensions;
use serde::{Deserialize, de::DeserializeOwned};

use super::{
    super::source::{Span, SyntaxKind, SyntaxNode, SyntaxTree},
    decode_all,
};
use crate::scenario::model::{Fault, Scenario};

/// Returns the text of every bundled scenario, except the files that define a parameter study.
fn files() -> Vec<String> {
    let mut folders = vec![PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios"))];
    let mut texts = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).expect("the folder exists") {
            let path = entry.expect("the folder can be read").path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension() == Some("ron".as_ref()) && !is_study(&path) {
                texts.push(std::fs::read_to_string(&path).expect("the file can be read"));
            }
        }
    }
    texts.sort();
    texts
}

fn is_study(path: &Path) -> bool {
    path.parent().is_some_and(|folder| folder.ends_with("studies"))
}

/// Parses `text` with our decoder and with the `ron` crate, and returns both values in `Debug` form
/// (`None` if rejected). `ron` wrongly accepts `Some 5`, so it only gets input that passes our
/// syntax check.
fn decode_with_both<T: DeserializeOwned + Debug>(text: &str) -> [Option<String>; 2] {
    let options = ron::Options::default().with_default_extension(Extensions::IMPLICIT_SOME);
    let ours = decode_all::<T>(text, Span { start: 0, end: text.len() });
    let format_value = |value: T| format!("{value:?}");
    let theirs = SyntaxTree::parse(text).ok().and_then(|_| options.from_str::<T>(text).ok());
    [ours.ok().map(format_value), theirs.map(format_value)]
}

/// Writes the variants that a scenario's fault rules and links leave out, since `ron` needs them.
fn with_variants(text: &str) -> String {
    let root = SyntaxTree::parse(text).expect("the scenario is well formed").root;
    let rules = root.field(text, "faults").map_or(&[][..], SyntaxNode::items);
    let links = root.field(text, "network").and_then(|network| network.field(text, "links"));
    let triggers = rules.iter().filter_map(|rule| rule.field(text, "when"));
    let mut values = Vec::new();
    for owner in triggers.chain(links.map_or(&[][..], SyntaxNode::items)) {
        for field in ["nth", "node", "peer", "from", "to"] {
            let value = owner.field(text, field).filter(|it| it.kind == SyntaxKind::Scalar);
            let variant = if field == "nth" { "Exactly" } else { "Node" };
            values.extend(value.map(|value| (value.span, variant)));
        }
    }
    for target in rules.iter().filter_map(|rule| rule.field(text, "do")?.field(text, "node")) {
        if target.name(text) == Some("AnyOf") {
            values.push((target.items()[0].span, "Role"));
        } else if target.span.of(text).starts_with('"') {
            values.push((target.span, "Node"));
        }
    }
    values.sort_unstable();

    let mut long = text.to_owned();
    for (span, variant) in values.into_iter().rev() {
        long.replace_range(span.start..span.end, &format!("{variant}({})", span.of(text)));
    }
    long
}

#[test]
fn every_scenario_decodes_as_in_ron() {
    let files = files();
    assert!(files.len() > 50, "expected over 50 scenario files, found {}", files.len());
    let mut read = 0;
    for text in files {
        let [ours, _] = decode_with_both::<Scenario>(&text);
        let [_, theirs] = decode_with_both::<Scenario>(&with_variants(&text));
        assert_eq!(ours, theirs, "{text}");
        read += usize::from(ours.is_some());
    }
    assert!(read > 50, "expected over 50 files to decode, got {read}");
}

#[derive(Debug, Deserialize)]
#[expect(dead_code, reason = "values are compared through `Debug`")]
enum Everything {
    Bare,
    Whole(i64, u8),
    Parts(f64, char, bool),
    Named { maybe: Option<String>, pair: (u32, Option<Box<Everything>>) },
    List(Vec<Everything>),
    Map(std::collections::BTreeMap<String, i16>),
    Wrapped(Wrapped),
    Unit(()),
    Nothing(Empty),
}

#[derive(Debug, Deserialize)]
#[expect(dead_code, reason = "values are compared through `Debug`")]
struct Wrapped(u16);

#[derive(Debug, Deserialize)]
struct Empty;

const EVERYTHING: &str = r#"List([
    Bare, Whole(-5, 0xff), Whole(1_000, 7u8), Parts(-1.5e3, 'x', true), Parts(inf, '\n', false),
    Named(maybe: "a\tb", pair: (7, None)), Named(maybe: Some(r"b"), pair: (1, Some(Bare)),),
    Named(maybe: None, pair: (2, List([]))), Map({"a": 1, "b": -2}), Map({}),
    Wrapped(Wrapped(3)), Wrapped((4)), Unit(()), Nothing(Empty), Nothing(()),
])"#;

#[test]
fn every_data_shape_decodes_as_in_ron() {
    let [ours, theirs] = decode_with_both::<Everything>(EVERYTHING);
    assert!(ours.is_some());
    assert_eq!(ours, theirs);
}

/// Replaces up to `length` characters at a random position with `inserted`.
fn mutate(text: &str, from: Index, length: usize, inserted: &str) -> String {
    let letters: Vec<char> = text.chars().collect();
    let from = from.index(letters.len());
    let end = (from + length).min(letters.len());
    let before = letters[..from].iter();
    let after = letters[end..].iter();
    before.copied().chain(inserted.chars()).chain(after.copied()).collect()
}

/// Whether `text` was decoded through a shorthand, which `ron` lacks: a node or a list of nodes
/// without its variant, or one number for a pair.
fn has_shorthand(text: &str, decoded: &str) -> bool {
    let [text, decoded] = [text, decoded].map(|it| it.replace(' ', ""));
    ["Node(", "Nodes(", "count:("].iter().any(|long| decoded.contains(long) && !text.contains(long))
}

const TOKENS: &str =
    "[(),:{}\\[\\]\"'a5 .-]{0,3}|Some|None|\\(\\)|\"5ms\"|5s|-1|1\\.5|/\\*|//|é|r#|true";

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(2_000))]

    #[test]
    fn mutated_values_decode_as_in_ron(
        from in any::<Index>(), length in 0_usize..9, inserted in TOKENS,
    ) {
        let text = mutate(EVERYTHING, from, length, &inserted);
        prop_assume!(!text.contains("( )")); // We read `( )` as unit, but `ron` rejects it.
        let [ours, _] = decode_with_both::<Everything>(&text);
        // Scenarios may write `Name()` for a struct without fields, which `ron` reads only as `Name`.
        let [_, theirs] = decode_with_both::<Everything>(&text.replace("Empty()", "Empty"));
        prop_assert_eq!(ours, theirs, "{}", text);
    }

    #[test]
    fn mutated_faults_decode_as_in_ron(
        from in any::<Index>(), length in 0_usize..9, inserted in TOKENS,
    ) {
        const FAULTS: &str = r#"[
            (id: "a", when: Before(event: Force("Yes"), nth: First(2)), do: Crash(node: Actor, down: "5s")),
            (id: "b", when: Times(count: (0, 2), within: ("1s", "2s")), do: Cut(groups: [Rest], for: "1s")),
            (id: "c", when: EachMessage(chance: "1/3"), do: Lose),
        ]"#;
        let text = mutate(FAULTS, from, length, &inserted);
        let [ours, theirs] = decode_with_both::<Vec<Fault>>(&text);
        prop_assume!(!ours.as_ref().is_some_and(|decoded| has_shorthand(&text, decoded)));
        prop_assert_eq!(ours, theirs, "{}", text);
    }
}

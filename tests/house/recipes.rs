//! Each recipe does what its sentence says, and `explain` finds it by that sentence.
//!
//! ```text
//!   ### Sentence ──▶ its fields in its starting file ──▶ run --verbose ──▶ exit 0, no warning, the evidence
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::{
    amount::amount,
    book::{empty_folder, page, run},
};
use splitbrain::{
    base::text::source::{EditedText, SyntaxTree},
    scenario::{load::load, plan::Plan, registry::Registry},
};
use std::{fs, path::Path};

/// For each recipe, in the order of the page, text that its screen or its trace must have.
const EVIDENCE: [&[&str]; 31] = [
    &["Yes(t3) from p1 to c, in response to Prepare, was lost"],
    &["Decide(t1, Commit) from c to p2", "was injected 3 times"],
    &["`lossy` (message loss) was injected"],
    &["from orchestrator to payment arrived again"],
    &["from p2 to c took 30", "c timed out on t1"],
    &["p1 and p2 voted yes on t1", "c crashed just before step ForceDecision"],
    &["c crashed and was down for 3.0s 0.120s p1 decided commit", "p2 decided commit on t1"],
    &["p1 crashed and was down", "p2 crashed and was down"],
    &["1.000s ✖ r1 crashed", "1.000s ✖ r2 crashed"],
    &["`crashes` (crash) was injected 5 times"],
    &["r3 crashed and never restarted", "r1 crashed, losing its disk"],
    &["1.050s p restarted", "1.050s … 1.100s ✖ p crashed after step"],
    &["s took over", "VIOLATED takeover.acknowledged"],
    &["a partition separated r1 and r2 from r3, r4 and r5 for 1.0s"],
    &["a partition blocked messages from payment to orchestrator"],
    &["r3: slowdown injected"],
    &["r3 had not yet received Store", "which took 200ms"],
    &["r1's clock jumped by -800ms", "the write of 2 to key 0 was acknowledged"],
    &["its disk kept a part of record 85", "replayed records 1 to 84"],
    &["VIOLATED recovery.acknowledged"],
    &["without persisting them", "VIOLATED recovery.acknowledged"],
    &["p crashed during a sync"],
    &["log.1 is damaged"],
    &["p2 voted no on t1", "c decided abort on t1"],
    &["payment sent Refused", "orchestrator crashed", "ended saga 1: compensated"],
    &["payment compensated step `charge` of saga 1 0.244s inventory compensated step `reserve`"],
    &["VIOLATED saga.dirty_read"],
    &["client2 read 0 from key 0"],
    &["payment skipped the step IdempotentStep", "VIOLATED saga.at_most_once"],
    &["p2 restarted without its unsynced record", "VIOLATED durability"],
    &["payment skipped the step PublishWithEffect", "VIOLATED saga.termination"],
];

struct Recipe {
    sentence: String,
    /// Its starting file, with its fields.
    scenario: String,
}

/// Returns the block of RON that begins with this comment, without the comment's line.
fn block<'t>(text: &'t str, comment: &str) -> &'t str {
    let (_, rest) = text.split_once(&format!("```ron\n// {comment}")).unwrap();
    rest.split_once('\n').unwrap().1.split_once("```").unwrap().0
}

fn recipes() -> Vec<Recipe> {
    let text = page("recipes.md");
    let mut recipes = Vec::new();
    for section in text.split("\n### ").skip(1) {
        let start = section.split_once("// In ").unwrap().1.split_once(':').unwrap().0;
        let mut scenario = EditedText::new(block(&text, start));
        let fields = format!("({})", block(section, "In "));
        for field in SyntaxTree::parse(&fields).unwrap().root.fields() {
            scenario.set(field.name(&fields), field.value.text(&fields), "recipe").unwrap();
        }
        let sentence = section.lines().next().unwrap().to_owned();
        recipes.push(Recipe { sentence, scenario: scenario.text });
    }
    recipes
}

/// Returns the output of a command that succeeds, with single spaces between its words.
fn output(folder: &Path, arguments: &[&str]) -> String {
    let arguments: Vec<String> = arguments.iter().map(|&word| word.to_owned()).collect();
    let (printed, code) = run(folder, &arguments);
    assert_eq!(code, None, "{arguments:?}:\n{printed}");
    printed.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "slow"]
fn every_recipe_does_what_its_sentence_says() {
    let folder = empty_folder("recipes");
    let recipes = recipes();
    assert_eq!(recipes.len(), EVIDENCE.len());
    for (Recipe { sentence, scenario }, evidence) in recipes.iter().zip(EVIDENCE) {
        fs::write(folder.join("recipe.ron"), scenario).unwrap();
        let screen = output(&folder, &["run", "recipe.ron", "--verbose"]);
        assert!(!screen.contains("warning"), "{sentence}: {screen}");
        for text in evidence.iter().filter(|text| !screen.contains(*text)) {
            let trace = output(&folder, &["run", "recipe.ron", "--trace"]);
            assert!(trace.contains(text), "{sentence} must print {text}: {screen}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_recipe_has_its_expected_result_in_a_sweep() {
    let folder = empty_folder("recipe_sweeps");
    for (index, recipe) in recipes().iter().enumerate() {
        let file = format!("{index}.ron");
        fs::write(folder.join(&file), &recipe.scenario).unwrap();
        output(&folder, &["sweep", &file, "-n", amount("10", "300")]);
    }
}

/// Asserts that the first result of a search is the recipe with this sentence.
fn assert_finds(folder: &Path, query: &str, sentence: &str) {
    let found = output(folder, &["explain", query]);
    let (_, results) = found.split_once(" splitbrain explain ").unwrap();
    let (address, rest) = results.split_once(' ').unwrap();
    assert!(rest.starts_with(sentence), "{query}: {found}");
    assert!(output(folder, &["explain", address]).contains("```ron"), "{address}");
}

#[test]
fn explain_finds_a_recipe_by_other_words() {
    let folder = empty_folder("recipe_words");
    assert_finds(&folder, "how do I drop the third message", "Lose the third message");
    assert_finds(
        &folder,
        "coordinator crashes after votes",
        "Crash the coordinator after the votes",
    );
}

#[test]
#[ignore = "slow"]
fn explain_finds_every_recipe_by_its_sentence() {
    let folder = empty_folder("recipe_sentences");
    for Recipe { sentence, .. } in recipes() {
        assert_finds(&folder, &sentence.to_lowercase(), &sentence);
    }
}

/// Returns the rows of the page's table with this header: for each cell, its pieces of code.
fn table(header: &str) -> Vec<Vec<Vec<String>>> {
    let text = page("recipes.md");
    let lines = text.lines().skip_while(|line| !line.starts_with(header)).skip(2);
    let code = |cell: &str| cell.split('`').skip(1).step_by(2).map(str::to_owned).collect();
    let rows = lines.take_while(|line| line.starts_with('|'));
    let rows: Vec<_> =
        rows.map(|row| row.trim_matches('|').split('|').map(code).collect()).collect();
    assert_eq!(rows.len(), 5, "{header}");
    rows
}

fn plan_of(protocol: &str) -> Plan {
    let scenario = format!(
        r#"Scenario(title: "", protocol: {protocol}, workload: Requests([]), checks: [Progress],
                    run: (for: "1s"))"#
    );
    let loaded = load(&Registry::built_in(), "s", &EditedText::new(scenario));
    loaded.unwrap_or_else(|error| panic!("{protocol}: {:?}", error.mistakes))
}

#[test]
fn the_table_of_names_has_only_those_of_its_protocols() {
    for row in table("| protocol | nodes") {
        let [protocol, nodes, roles, messages, steps] = &row[..] else { panic!("{row:?}") };
        let catalog = plan_of(&protocol[0]).catalog;
        assert_eq!(&catalog.nodes, nodes);
        assert_eq!(&catalog.roles[..], &roles[..]);
        assert!(messages.iter().all(|name| catalog.messages.find(name).is_some()), "{row:?}");
        assert!(steps.iter().all(|name| catalog.steps.iter().any(|it| it.name == name)), "{row:?}");
    }
}

#[test]
fn each_entry_of_the_table_of_settings_loads() {
    for row in table("| protocol | settings") {
        for settings in &row[1] {
            plan_of(&format!("{}({settings})", row[0][0]));
        }
    }
}

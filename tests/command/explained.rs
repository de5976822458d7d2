//! `explain`: every term in command output, scenarios and studies has a page.
//!
//! ```text
//!   screens of run, sweep, ablate, explore, shrink ──labels──▶ explain LABEL ──▶ a page with an example
//!   forms of all settings ──▶ the pages of protocols, checks, …, and one for each setting
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use splitbrain::{
    base::{
        sampler::Distribution,
        settings::{Described as _, SettingsSchema},
    },
    checkers,
    engine::sim::runner::ProtocolFactory,
    protocols::{blocks, workload},
    scenario::{
        model::{FaultSpec, SECTIONS, TriggerSpec},
        registry::Registry,
    },
    study::metrics,
};
use std::process::Command;

fn call(arguments: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// Runs a command, asserts that it succeeds, and returns its stdout.
fn succeeds(arguments: &[&str]) -> String {
    let (code, stdout, stderr) = call(arguments);
    assert_eq!(code, 0, "{arguments:?}: {stdout}{stderr}");
    stdout
}

/// Runs a command that must fail, and returns its error message.
fn usage_error(arguments: &[&str]) -> String {
    let (code, stdout, stderr) = call(arguments);
    assert_eq!((code, stdout.as_str()), (2, ""), "{arguments:?}: {stderr}");
    stderr
}

/// Returns the labels in the left margin of the output: lowercase words before two spaces.
fn labels(output: &str) -> Vec<String> {
    let is_label = |word: &&str| {
        word.starts_with(|c: char| c.is_ascii_lowercase())
            && word.chars().all(|c| c.is_ascii_lowercase() || c == ' ')
    };
    let labels = output.lines().filter_map(|line| line.split_once("  ")).map(|(word, _)| word);
    labels.filter(is_label).map(str::to_owned).collect()
}

/// Returns the uppercase words of more than five letters, such as `VIOLATED`.
fn uppercase_words(output: &str) -> Vec<String> {
    let words = output.split(|c: char| !c.is_ascii_alphabetic());
    let is_uppercase = |word: &&str| 5 < word.len() && word.chars().all(|c| c.is_ascii_uppercase());
    words.filter(is_uppercase).map(str::to_owned).collect()
}

/// Splits a table row into its cells, which are separated by two or more spaces.
fn cells(line: &str) -> impl Iterator<Item = String> {
    line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).map(str::to_owned)
}

#[test]
#[ignore = "slow"]
fn explain_has_a_page_for_every_term_in_ablate_and_matrix_tables() {
    let ablated = call(&["ablate", "two_phase_commit", "-n", "5", "--step", "RestoreLocks"]).1;
    let heading = ablated.lines().find(|line| line.contains("omitted step")).unwrap();
    let mut words: Vec<String> = cells(heading).collect();
    let matrix = call(&["matrix", "two_phase_commit/happy_path", "--operations", "1"]).1;
    let rows = matrix.lines().skip_while(|line| !line.contains(" where ")).skip(1);
    let rows = rows.take_while(|line| !line.is_empty());
    let named = rows.filter(|line| line.starts_with(' ') && !line.starts_with("    "));
    words.extend(named.filter_map(|line| cells(line).next()));
    assert!(12 < words.len(), "{words:?}");
    for word in words.iter().chain(&uppercase_words(&ablated)).chain(&uppercase_words(&matrix)) {
        succeeds(&["explain", word]);
    }
}

#[test]
#[ignore = "slow"]
fn explain_has_a_page_with_an_example_for_every_output_label() {
    let window = "two_phase_commit/coordinator_dies_in_the_window";
    let happy = "two_phase_commit/happy_path";
    let commands = [
        &["run", window][..],
        &["run", "kafka_3"],
        &["run", window, happy, "--set", "expect=Holds"],
        &["sweep", happy, "-n", "5"],
        &["diff", &format!("{happy}@1"), &format!("{happy}@2")],
        &["run", "wal/a_full_disk_keeps_serving_reads", "--until", "300ms"],
        &["sweep", window, "-n", "20"],
        &["ablate", "two_phase_commit", "-n", "40", "--step", "HoldLocks"],
        &["explore", "scenarios/quorum/small_register.ron"],
        &["shrink", &format!("{window}@1"), "-o", "target/tmp/explained.ron"],
        &["replay", &format!("{window}@1")],
    ];
    let mut labels: Vec<String> = commands.iter().flat_map(|line| labels(&call(line).1)).collect();
    labels.sort();
    labels.dedup();
    assert!(25 <= labels.len(), "{labels:?}");
    let verdicts = ["VIOLATED", "not exercised", "unknown", "in doubt"].map(str::to_owned);
    for label in labels.iter().chain(&verdicts) {
        let page = succeeds(&["explain", label]);
        assert!(page.contains("Example:"), "{label}: {page}");
    }
}

#[test]
fn explain_prints_a_section_before_a_glossary_entry_that_also_has_its_name() {
    let page = succeeds(&["explain", "network"]);
    assert!(page.starts_with("network (a section of a scenario)"), "{page}");
    assert!(page.contains("`explore` is a model checker"), "{page}");
}

#[test]
#[ignore = "slow"]
fn explain_finds_a_setting_by_name_and_by_path() {
    for (topic, shown) in [
        ("quiet_tail", "run.quiet_tail: None"),
        ("network.loss", "network.loss: \"0"),
        ("Outbox.slow", "protocol.slow: Never  (Outbox"),
        ("retention", "protocol.broker.retention"),
        ("limit", "NoBlocking.limit"),
    ] {
        let page = succeeds(&["explain", topic]);
        assert!(page.contains("(a setting)") && page.contains(shown), "{topic}: {page}");
    }
    let value = succeeds(&["explain", "Drop"]);
    assert!(value.contains("protocol.broker.unread: Drop  (Outbox)"), "{value}");
    let rule = succeeds(&["explain", "LeadsTo"]);
    assert!(rule.contains("any_of: The events that meet"), "{rule}");
    // The page of a term that is also a setting links to that setting.
    assert!(succeeds(&["explain", "slow"]).contains("`splitbrain explain protocol.slow`"));
}

#[test]
fn explain_accepts_several_spellings_of_an_exit_code_query() {
    for topic in [&["3"][..], &["exit", "3"], &["exit", "code", "3"], &["exit-codes"]] {
        let page = succeeds(&[&["explain"], topic].concat());
        assert!(page.contains("3    inconclusive"), "{topic:?}: {page}");
    }
}

/// Returns the terms that `explain --all` lists, grouped by category.
fn topics() -> Vec<(String, Vec<String>)> {
    let printed = succeeds(&["explain", "--all"]);
    let mut topics: Vec<(String, Vec<String>)> = Vec::new();
    for line in printed.lines().skip_while(|line| !line.starts_with("  ")) {
        let words = match line.split_once(": ") {
            Some((kind, words)) => {
                topics.push((kind.trim().to_owned(), Vec::new()));
                words
            }
            None => line,
        };
        let words = words.split(',').map(str::trim).filter(|word| !word.is_empty());
        topics.last_mut().unwrap().1.extend(words.map(str::to_owned));
    }
    topics
}

#[test]
#[ignore = "slow"]
fn every_term_that_explain_lists_has_a_page() {
    let topics = topics();
    let kinds: Vec<&str> = topics.iter().map(|(kind, _)| kind.as_str()).collect();
    let expected = [
        "protocols",
        "presets",
        "steps",
        "checks",
        "properties",
        "workloads",
        "faults",
        "distributions",
        "blocks",
        "sections",
        "metrics",
        "words",
        "screens",
        "studies",
        "closed forms",
        "codes",
    ];
    assert_eq!(kinds, expected);
    for (kind, words) in &topics {
        assert!(!words.is_empty(), "expected at least one term under {kind}");
        for word in words {
            let page = succeeds(&["explain", word]);
            assert!(page.len() > 40 && page.ends_with('\n'), "{word}: {page}");
        }
    }
}

/// Asserts that a help page documents every field and enum variant of a settings schema,
/// recursively.
fn assert_documented(page: &str, schema: SettingsSchema, seen: &mut Vec<&'static str>) {
    let mut assert_entry =
        |name: &str, meaning: &'static str, inner: &dyn Fn() -> SettingsSchema| {
            if seen.contains(&meaning) {
                return;
            }
            seen.push(meaning);
            let meaning = meaning.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(page.contains(&meaning) && page.contains(name), "{name}: {meaning}\n{page}");
            assert_documented(page, inner(), seen);
        };
    match schema {
        SettingsSchema::Fields(settings) => {
            settings.iter().for_each(|one| assert_entry(one.name, one.meaning, &one.form));
        }
        SettingsSchema::Choices(choices) => {
            choices.iter().for_each(|one| assert_entry(one.name, one.meaning, &|| one.holds));
        }
        SettingsSchema::Tuple(values) => {
            values.iter().for_each(|value| assert_documented(page, value(), seen));
        }
        SettingsSchema::List(inner)
        | SettingsSchema::Map(inner)
        | SettingsSchema::Optional(inner) => {
            assert_documented(page, inner(), seen);
        }
        _ => {}
    }
}

#[test]
#[ignore = "slow"]
fn explain_prints_the_meaning_of_every_setting() {
    let registry = Registry::built_in();
    let described = |protocol: &dyn ProtocolFactory| {
        (protocol.name(), protocol.settings().expect("a built-in protocol describes its settings"))
    };
    let mut pages: Vec<(&str, SettingsSchema)> = registry.protocols().map(described).collect();
    let tables =
        [workload::SETTINGS, checkers::SETTINGS, metrics::SETTINGS, blocks::SETTINGS, SECTIONS];
    pages.extend(tables.into_iter().flatten().map(|one| (one.name, (one.form)())));
    for form in [Distribution::form(), FaultSpec::form(), TriggerSpec::form()] {
        let SettingsSchema::Choices(choices) = form else { panic!("{form} is not an enum") };
        pages.extend(choices.iter().map(|one| (one.name, one.holds)));
    }
    for entry in registry.workloads() {
        assert!(
            pages.iter().any(|page| page.0 == entry.name),
            "expected a settings page for {}",
            entry.name
        );
    }
    for (name, form) in pages {
        let page = succeeds(&["explain", name]);
        let words: Vec<&str> = page.split_whitespace().filter(|word| *word != "//").collect();
        assert_documented(&words.join(" "), form, &mut Vec::new());
    }
}

#[test]
#[ignore = "slow"]
fn explain_suggests_a_correction_for_a_misspelt_term() {
    let missed = usage_error(&["explain", "no_blokcing"]);
    assert!(missed.contains("did you mean `NoBlocking`?"));
    assert_eq!(missed.lines().count(), 3, "{missed}");
    assert!(usage_error(&["explain", "ForceDecison"]).contains("did you mean `ForceDecision`?"));
    assert!(usage_error(&["explain", "SB011"]).contains("did you mean `SB0"));
}

#[test]
#[ignore = "slow"]
fn explain_falls_back_to_search_and_suggests_only_valid_commands() {
    assert_eq!(succeeds(&["explain", "split", "brain"]), succeeds(&["explain", "split brain"]));
    for (term, command) in [
        ("redis", "explain redis_aof"),
        ("kafka", "explain kafka_3"),
        ("fencing", "explain CheckToken"),
        ("CRDT", "explain MultiMaster"),
        ("split brain", "explain OnePrimary"),
        ("invariant", "explain Rules"),
        ("RPO", "explain RecoveryPoint"),
        ("salt", "exercise grade --help"),
    ] {
        let found = succeeds(&["explain", term]);
        let commands = found.lines().filter_map(|line| line.strip_prefix("  splitbrain "));
        let commands: Vec<&str> = commands.collect();
        assert!(commands.contains(&command), "{term}: {found}");
        for (verb, name) in commands.iter().filter_map(|command| command.split_once(' ')) {
            match verb {
                "explain" => assert!(!succeeds(&[verb, name]).contains("best first"), "{name}"),
                "run" if name != "--help" => drop(succeeds(&["check", name])),
                _ if name.ends_with("--help") => {
                    succeeds(&[verb].into_iter().chain(name.split(' ')).collect::<Vec<_>>());
                }
                _ => assert_eq!(verb, "study"),
            }
        }
    }
    assert!(usage_error(&["explain", "zebra crossing"]).contains("manual, the book, the"));
    assert!(
        usage_error(&["explain", "thundering hurd"]).contains("did you mean `thundering herd`?")
    );
}

#[test]
#[ignore = "slow"]
fn explain_for_a_design_pattern_ends_with_a_scenario_to_run() {
    let terms = [
        ("snapshotting", "event_sourcing/a_snapshot_is_off_by_one"),
        ("dual writes", "system/dual_write"),
        ("deploy", "system/dropped_job"),
        ("reference data", "services/a_copy_is_stale"),
        ("last write wins", "multi_master/skewed_clocks_lose_the_later_write"),
        ("upcasting", "event_sourcing/an_old_event_has_no_fee"),
        ("saga timeout", "saga_orchestration/saga_timeout"),
        ("N+1", "services/happy_path --set protocol.composition.fetch=OneByOne"),
        ("Circuit Breaker pattern", "retry_storm/a_breaker_closes_again"),
        ("webhooks", "system/webhook_order"),
        ("cache-aside", "system/stale_cache"),
        ("lost updates", "system/lost_deposit"),
    ];
    for (term, scenario) in terms {
        let answer = succeeds(&["explain", term]);
        assert!(answer.ends_with(&format!("  splitbrain run {scenario}\n")), "{term}: {answer}");
        let (found, next) = answer.split_once("\nTo read:\n  splitbrain explain ").unwrap();
        assert!(found.lines().count() >= 3, "{term}: {answer}");
        assert!(succeeds(&["explain", next.lines().next().unwrap()]).starts_with('#'), "{term}");
    }
    for protocol in Registry::built_in().protocols().map(ProtocolFactory::name) {
        let has_chapter = !["Relay", "Process", "Engine"].contains(&protocol);
        assert_eq!(
            succeeds(&["explain", protocol]).contains("\nTo run ("),
            has_chapter,
            "{protocol}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn searching_for_n_plus_one_does_not_match_the_node_name_n1() {
    let found = succeeds(&["explain", "--search", "N+1"]);
    assert!(found.contains("explain Services.composition.fetch\n"), "{found}");
    assert!(!found.contains("n1"), "{found}");
}

#[test]
fn explain_searches_the_book_and_prints_its_sections() {
    let address = "protocols/event_sourcing.md#schema-upgrades";
    assert!(
        succeeds(&["explain", "upcasting"])
            .contains(&format!("  splitbrain explain {address}\n      "))
    );
    let section = succeeds(&["explain", address]);
    assert!(section.starts_with("### Schema upgrades\n") && !section.contains("\n#"), "{section}");

    // A section includes its subsections, and its links start at the book's root.
    let section = succeeds(&["explain", "system/sql.md#actions"]);
    assert!(section.contains("\n### Errors\n") && !section.contains("\n## "), "{section}");
    let page = succeeds(&["explain", "book/src/system/sql.md"]);
    assert!(page.contains("](protocols/system.md") && !page.contains("](../"), "{page}");

    assert!(usage_error(&["explain", "sql.md"]).contains("did you mean `system/sql.md`?"));
    assert!(usage_error(&["explain", "system/sql.md#eror"]).contains("it has actions, "));
    assert!(
        usage_error(&["explain", "reference/checks.md"])
            .contains("`splitbrain explain --all` lists")
    );
}

#[test]
#[ignore = "slow"]
fn explain_search_searches_even_if_the_term_has_a_page() {
    assert!(succeeds(&["explain", "write skew"]).starts_with("write skew\n"));
    let found = succeeds(&["explain", "--search", "write skew"]);
    assert!(found.contains("splitbrain explain ValidateReads\n"), "{found}");
    assert!(!found.contains("also lists the other"), "{found}");
}

#[test]
fn a_name_of_both_a_step_and_an_action_has_both_pages() {
    let page = succeeds(&["explain", "Fence"]);
    assert!(
        page.contains("a step of PrimaryReplica") && page.contains("handlers.do: Fence("),
        "{page}"
    );
}

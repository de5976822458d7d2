//! A mistake in a model does not pass: a sweep is inconclusive or warns, with the line.
//!
//! Each mistake is an edit of one correct scenario, which has no finding.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod mutants;
mod planted_mutants;
mod risks;

use crate::repository::shipped_where;
use crate::why::commands::{json, scratch, shell, stdout};
use serde_json::{Value, json};
use splitbrain::{
    base::{digest::hash_text, text::source::SyntaxNode},
    search::seeds::SEEDS_PER_BLOCK,
};
use std::fs;

const RIDES: &str = r#"Scenario(
    title: "Drivers accept rides",
    protocol: System(
        databases: {"db": (preset: PostgreSql, schema: "
            CREATE TABLE rides (ride int PRIMARY KEY, status text NOT NULL DEFAULT 'open', driver int, at timestamptz);
            CREATE TABLE archive (ride int PRIMARY KEY, token uuid);
            INSERT INTO rides (ride) VALUES (1), (2);
        ")},
        queues: {"jobs": ()},
        services: {"api": (instances: 2, database: "db", outbox: Polling("50ms"), handlers: [
            (on: Request("accept"), do: [Transaction([
                Sql("SELECT status FROM rides WHERE ride = $ride FOR UPDATE"),
                If(when: "$status <> 'open'", then: [Refuse("gone")]),
                Sql("UPDATE rides SET status = 'taken', driver = $driver WHERE ride = $ride"),
                Outbox("jobs", "Notify"),
            ])]),
            (on: Job("jobs", "Notify"), do: [Emit("notified")]),
            (on: Timer(name: "touch", every: "400ms"), do: [Sql("UPDATE rides SET at = now()")]),
        ])},
    ),
    network: (latency: Fixed("1ms"), client: (latency: Fixed("1ms"))),
    workload: Calls([(to: "api.accept", clients: 3, think: "0ms", operations_max: 1, fields: {"ride": Is(1), "driver": Unique})]),
    checks: [Rules({"driven": Always(no_rows: "SELECT ride FROM rides WHERE status = 'taken' AND driver IS NULL")})],
    run: (for: "1s"),
)"#;

/// Returns the name and text of each bundled scenario that uses SQL and expects a violation.
pub(crate) fn failing_sql_scenarios() -> Vec<(String, String)> {
    let scenarios = shipped_where(|it| {
        it.folder() == "system" && it.text.contains("Sql(") && it.expects_violation()
    });
    assert!(scenarios.len() >= 16);
    scenarios.iter().map(|it| (it.stem().to_owned(), it.text.clone())).collect()
}

/// Returns a syntax node and all its descendants, in source order.
pub(crate) fn nodes_within(node: &SyntaxNode) -> Vec<&SyntaxNode> {
    [node].into_iter().chain(node.children().into_iter().flat_map(nodes_within)).collect()
}

/// Writes a scenario to a temporary file, and returns the path quoted for the shell.
fn save_scenario(text: &str) -> String {
    let thread = std::thread::current();
    let file =
        scratch(&format!("model_{:x}.ron", hash_text(&format!("{:?}{text}", thread.name()))));
    fs::write(&file, text).unwrap();
    format!("'{}'", file.display())
}

/// Returns the scenario `RIDES` with each `(old, new)` replacement applied once.
fn edited_scenario(edits: &[(&str, &str)]) -> String {
    edits.iter().fold(RIDES.to_owned(), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replacen(old, new, 1)
    })
}

fn sweep(text: &str, seeds: u64) -> Value {
    json(&format!("splitbrain sweep {} -n {seeds} -j 1", save_scenario(text)))[0].take()
}

/// Returns the modelling problems of this severity that a sweep's JSON output reports, one line
/// each.
fn gaps(sweep: &Value, severity: &str) -> Vec<String> {
    let all = sweep["gaps"].as_array().unwrap().iter().filter(|gap| gap["severity"] == severity);
    all.map(|gap| format!("line {}: {} {}", gap["line"], gap["message"], gap["help"])).collect()
}

/// Asserts that sweeping the edited scenario gives `verdict` and a diagnostic containing all
/// `parts`, and that listing `name` in the `intended` setting suppresses the diagnostic.
fn assert_finding(
    edits: &[(&str, &str)],
    (verdict, severity): (&str, &str),
    parts: &[&str],
    name: &str,
) {
    let text = edited_scenario(edits);
    let result = sweep(&text, 2);
    let found = gaps(&result, severity);
    let has_parts = |gap: &String| parts.iter().all(|part| gap.contains(part));
    assert!(found.iter().any(has_parts), "{parts:?} is not in {:#}", result["gaps"]);
    assert_eq!(result["verdict"], verdict, "{edits:?}");
    let accepted =
        sweep(&text.replacen("queues:", &format!("intended: [{name:?}], queues:"), 1), 2);
    assert!(
        !gaps(&accepted, severity).iter().any(has_parts),
        "{name} is still reported in {:#}",
        accepted["gaps"]
    );
}

fn assert_inconclusive(edits: &[(&str, &str)], parts: &[&str], name: &str) {
    assert_finding(edits, ("inconclusive", "inconclusive"), parts, name);
    let run = shell(&format!("splitbrain run {}", save_scenario(&edited_scenario(edits))));
    assert_eq!(run.status.code(), Some(3), "{edits:?}");
}

fn assert_warning(edits: &[(&str, &str)], parts: &[&str], name: &str) {
    assert_finding(edits, ("as_expected", "warning"), parts, name);
}

#[test]
fn a_sweep_counts_the_outcomes_of_handlers_statements_and_branches() {
    let result = sweep(RIDES, 4);
    assert_eq!((&result["verdict"], &result["gaps"]), (&json!("as_expected"), &json!([])));
    let pick = |list: &str, index: usize, keys: &[&str]| -> Value {
        keys.iter().map(|key| result["model"][list][index][key].clone()).collect()
    };
    let outcomes = ["name", "line", "started", "overlapped", "succeeded", "refused"];
    assert_eq!(pick("handlers", 0, &outcomes), json!(["api.accept", 11, 12, 8, 4, {"gone": 8}]));
    assert_eq!(pick("handlers", 1, &["sent", "started"]), json!([4, 4]));
    let counts = ["name", "line", "ran", "matched", "waited"];
    assert_eq!(pick("statements", 0, &counts), json!(["api.accept.Sql", 12, 12, 12, 8]));
    assert_eq!(pick("statements", 1, &counts), json!(["api.accept.Sql2", 14, 4, 4, 0]));
    assert_eq!(pick("branches", 0, &["branch", "taken"]), json!(["then", 8]));
    assert_eq!(pick("branches", 1, &["branch", "taken"]), json!(["else", 4]));
}

#[test]
fn the_default_screen_shows_at_most_six_handlers_and_verbose_shows_everything() {
    let timers: String = (1..=5)
        .map(|number| format!(r#"(on: Timer(name: "t{number}", every: "300ms"), do: []),"#))
        .collect();
    let file = save_scenario(&edited_scenario(&[("(on: Job(", &format!("{timers} (on: Job("))]));
    let output_text = stdout(&format!("splitbrain sweep {file} -n 2"));
    let handlers =
        |output_text: &str| output_text.lines().filter(|line| line.contains(" succeeded")).count();
    assert!(handlers(&output_text) == 6 && output_text.contains("and 2 more"), "{output_text}");
    assert!(!output_text.contains("waited"), "{output_text}");
    let output_text = stdout(&format!("splitbrain sweep {file} -n 2 --verbose"));
    for line in [
        "4 refused (gone) · 2 succeeded",
        "6 ran · 6 found rows · 4 waited",
        "`else` taken 2 times",
    ] {
        assert!(
            handlers(&output_text) == 8 && output_text.contains(line),
            "{line} is not in {output_text}"
        );
    }
}

#[test]
fn the_report_shows_the_coverage_and_keeps_markup_as_text() {
    let (file, page) =
        (save_scenario(&edited_scenario(&[("gone", "<b>gone</b>")])), scratch("model_report.html"));
    _ = fs::remove_file(&page);
    assert!(
        shell(&format!("splitbrain sweep {file} -n 2 --report '{}'", page.display()))
            .status
            .success()
    );
    let page = fs::read_to_string(page).unwrap();
    assert!(page.contains("4 refused (&lt;b&gt;gone&lt;/b&gt;)") && page.contains("6 found rows"));
}

#[test]
#[ignore = "slow"]
fn merge_adds_up_the_counts_and_decides_what_no_shard_can() {
    // Only some seeds reach the statement that always fails.
    let failing = r#"If(when: "$driver = 1 AND $pick = 7", then: [Sql("INSERT INTO archive VALUES ($driver * 3000000000, NULL)")]), Transaction(["#;
    let text = edited_scenario(&[
        ("Transaction([", failing),
        (r#""ride": Is(1)"#, r#""ride": Is(1), "pick": Between(1, 9)"#),
    ]);
    let file = save_scenario(&text.replace(r#"for: "1s""#, r#"for: "450ms""#));
    let sweep = format!("splitbrain sweep {file} --seeds 1..{}", SEEDS_PER_BLOCK + 4);
    let shard = |index: u32| {
        let (output, path) = (
            shell(&format!("{sweep} --partition slice:{index}/2 -f jsonl")),
            scratch(&format!("model_{index}.jsonl")),
        );
        assert!(output.status.success(), "{output:?}");
        fs::write(&path, output.stdout).unwrap();
        format!("'{}'", path.display())
    };
    let (merged, whole) =
        (json(&format!("splitbrain merge {} {}", shard(1), shard(2))), json(&sweep));
    assert_eq!(merged, whole);
    assert_eq!(merged[0]["verdict"], "inconclusive");
    assert!(
        gaps(&merged[0], "inconclusive").iter().any(|gap| gap.contains("always ended in 22003"))
    );
}

#[test]
#[ignore = "slow"]
fn a_value_of_the_wrong_type_is_inconclusive() {
    let text = [(r#""ride": Is(1)"#, r#""ride": Is("one")"#)];
    assert_inconclusive(&text, &["line 12", "always ended in 22P02", "one"], "api.accept.Sql");
    let uuid = [("Outbox(", r#"Sql("INSERT INTO archive VALUES ($ride, $driver)"), Outbox("#)];
    assert_inconclusive(&uuid, &["line 15", "42804"], "api.accept.Sql3");
    let null = [("status = 'taken', driver", "status = NULL, driver")];
    assert_inconclusive(&null, &["line 14", "always ended in 23502"], "api.accept.Sql2");
}

#[test]
#[ignore = "slow"]
fn a_bad_field_is_inconclusive_even_if_the_handler_catches_it() {
    assert_inconclusive(
        &[("$status <> 'open'", "$ride - 1")],
        &["line 13", "bad_field"],
        "api.accept.If",
    );
    let caught = [(r#"Emit("notified")"#, r#"Try(do: [Set({"n": "x"}), Add(field: "n", by: 1)])"#)];
    assert_inconclusive(&caught, &["line 17", "bad_field"], "api.Notify.Add");
}

#[test]
#[ignore = "slow"]
fn work_that_lies_after_the_run_is_inconclusive() {
    assert_inconclusive(&[("400ms", "1min")], &["line 18", "never ticked"], "api.touch");
    assert_inconclusive(
        &[(r#""400ms""#, r#""400ms", until: "300ms""#)],
        &["never ticked"],
        "api.touch",
    );
    let undelivered = ["line 17", "never started", "job was sent 2 times"];
    assert_inconclusive(
        &[(r#""jobs": ()"#, r#""jobs": (delay: "1min")"#)],
        &undelivered,
        "api.Notify",
    );
    assert_inconclusive(
        &[(r#"Polling("50ms")"#, r#"Polling("1min")"#)],
        &undelivered,
        "api.Notify",
    );
    let restore =
        [("preset: PostgreSql,", r#"preset: PostgreSql, restore: (backup: "100ms", at: "1min"),"#)];
    assert_inconclusive(&restore, &["line 4", "ends before db.restore"], "db.restore");
}

#[test]
#[ignore = "slow"]
fn a_rule_that_compares_with_null_is_inconclusive() {
    for comparison in ["driver = NULL", "NULL <> driver", "driver NOT IN (1, NULL)"] {
        assert_inconclusive(
            &[("driver IS NULL", comparison)],
            &["line 23", "IS NULL"],
            "rules.driven",
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_handler_that_never_succeeds_and_a_write_that_never_writes_get_warnings() {
    let refusing = [("$status <> 'open'", "$status = 'open'")];
    assert_warning(
        &refusing,
        &["line 11", "never succeeded", "refused (gone), 6 times"],
        "api.accept",
    );
    let unknown_ride = [(r#""ride": Is(1)"#, r#""ride": Is(9)"#)];
    assert_warning(&unknown_ride, &["line 14", "never wrote a row"], "api.accept.Sql2");
}

#[test]
#[ignore = "slow"]
fn a_test_for_a_text_that_nothing_writes_gets_a_warning_with_the_near_match() {
    let in_rule = [("WHERE status = 'taken'", "WHERE status IN ('Taken')")];
    assert_warning(&in_rule, &["line 23", "did you mean 'taken'"], "rules.driven");
    assert_warning(
        &[("<> 'open'", "= 'tkaen'")],
        &["line 13", "did you mean 'taken'"],
        "api.accept.If",
    );
    let in_write = [("SET status = 'taken'", "SET status = 'took'")];
    assert_warning(&in_write, &["line 23", "'taken'", "'took'"], "rules.driven");
    let reason = [(
        r#""driven":"#,
        r#""calm": Never(event: (name: "api.accept.failed", where: {"reason": Is("conflcit")})), "driven":"#,
    )];
    assert_warning(&reason, &["line 23", r#"did you mean \"conflict\""#], "rules.calm");
}

#[test]
#[ignore = "slow"]
fn a_condition_of_a_handler_or_an_index_that_is_never_true_gets_a_warning() {
    let in_handler = [("<> 'open'", "= NULL")];
    assert_warning(&in_handler, &["line 13", "NULL is never true"], "api.accept.If");
    let index = "(2); CREATE UNIQUE INDEX one ON rides (driver) WHERE status = 'Taken';";
    assert_warning(&[("(2);", index)], &["line 7", "did you mean 'taken'"], "db.schema");
}

#[test]
#[ignore = "slow"]
fn ordering_a_field_from_an_enum_gets_a_warning_only_where_its_text_has_another_order() {
    let labels = "CREATE TYPE stage AS ENUM ('open', 'taken', 'done', 'void'); CREATE TABLE rides";
    let edits = |condition| {
        [
            ("CREATE TABLE rides", labels),
            ("status text", "status stage"),
            ("SELECT status", "SELECT status, status AS seen"),
            ("$status <> 'open'", condition),
        ]
    };
    let parts = ["line 13", "'done' is less than 'open'"];
    for condition in ["$seen > 'open'", "$seen >= $status AND $seen <> 'open'"] {
        assert_warning(&edits(condition), &parts, "api.accept.If");
    }
    let agreeing = edits("$seen < 'void' AND $seen::text > 'open'");
    assert_eq!(sweep(&edited_scenario(&agreeing), 2)["gaps"], json!([]));
}

#[test]
#[ignore = "slow"]
fn one_wrong_entry_of_the_workload_gets_a_warning_beside_a_right_one() {
    let entry = |fields: &str| {
        format!(
            r#"Calls([(to: "api.accept", think: "0ms", operations_max: 1, fields: {{{fields}, "driver": Unique}}), "#
        )
    };
    let text = entry(r#""ride": Is("one")"#);
    assert_warning(&[("Calls([", &text)], &["line 22", "`ride`", "integer"], "api.accept.Sql");
    let text = entry(r#""ride": Is(1)"#).replace("Unique", r#"Is("ann")"#);
    assert_warning(&[("Calls([", &text)], &["line 22", "`driver`", "integer"], "api.accept.Sql2");
    let by_status = [
        ("$ride FOR", "$ride AND status = $wanted FOR"),
        (r#""ride": Is(1)"#, r#""ride": Is(1), "wanted": Is("open")"#),
    ];
    let text = entry(r#""ride": Is(1), "wanted": Is("Open")"#);
    let edits = [&by_status[..], &[("Calls([", &text)]].concat();
    assert_warning(&edits, &["line 22", "`wanted`", "did you mean 'open'"], "api.accept.Sql");
}

#[test]
fn a_text_that_arrives_through_fields_gets_no_warning() {
    let text = edited_scenario(&[
        ("SET status = 'taken'", "SET status = coalesce($next, 'open')"),
        ("Transaction([", r#"Let({"next": "CASE WHEN $ride > 0 THEN $wish END"}), Transaction(["#),
        (r#""ride": Is(1)"#, r#""ride": Is(1), "wish": OneOf(["taken"])"#),
    ]);
    assert_eq!(sweep(&text, 2)["gaps"], json!([]));
}

#[test]
#[ignore = "slow"]
fn a_query_that_erases_a_field_of_the_request_gets_a_warning() {
    let rule = ("driver IS NULL", "ride < 0");
    assert_warning(
        &[("SELECT status", "SELECT *"), rule],
        &["line 12", "`driver` with NULL"],
        "api.accept.Sql",
    );
    let lookup =
        |then: &str| format!(r#"Sql("SELECT ride FROM archive WHERE ride = $ride"), {then}"#);
    let used = lookup(r#"Emit("notified")"#);
    assert_warning(
        &[(r#"Emit("notified")"#, &used)],
        &["line 17", "`ride` with NULL"],
        "api.Notify.Sql",
    );
    let only_tested = lookup(r#"If(when: "$ride IS NOT NULL", then: [Emit("archived")])"#);
    assert_eq!(
        sweep(&edited_scenario(&[(r#"Emit("notified")"#, &only_tested)]), 2)["gaps"],
        json!([])
    );
}

#[test]
#[ignore = "slow"]
fn a_rule_over_an_empty_table_or_the_clock_gets_a_warning() {
    let empty = [("driver IS NULL", "ride IN (SELECT ride FROM archive)")];
    assert_warning(&empty, &["line 23", "`archive`", "nothing inserts"], "rules.driven");
    let aging = [("driver IS NULL", "at < now() - interval '5 seconds'")];
    assert_warning(&aging, &["line 23", "`now()` only at commits"], "rules.driven");
}

#[test]
fn an_unknown_name_under_intended_gets_a_warning() {
    let found = gaps(
        &sweep(&edited_scenario(&[("queues:", r#"intended: ["api.acept"], queues:"#)]), 1),
        "warning",
    );
    assert!(found.concat().contains("did you mean `api.accept`"), "{found:?}");
}

#[test]
#[ignore = "slow"]
fn a_rule_against_the_failures_of_a_handler_is_exercised_by_its_runs() {
    let exercised = |rule: &str| {
        let idle = r#"(on: Request("idle"), do: []), (on: Job("#;
        let text = edited_scenario(&[
            (r#""driven":"#, &format!(r#""calm": {rule}, "driven":"#)),
            ("(on: Job(", idle),
        ]);
        sweep(&text, 2)["counts"]["properties"]["rules.calm"]["occasions"].clone()
    };
    assert_eq!(
        exercised(r#"Never(event: (name: "api.accept.failed", when: "reason = 'conflict'"))"#),
        6
    );
    assert_eq!(
        exercised(
            r#"Finally(no_rows: "SELECT ride FROM api.accept.failed WHERE reason = 'conflict'")"#
        ),
        6
    );
    assert_eq!(exercised(r#"Never(event: "api.idle.failed")"#), 0);
}

#[test]
#[ignore = "slow"]
fn fail_and_refuse_take_their_reason_from_a_field() {
    let outcomes = |actions: &str, outcome: &str| {
        let text = edited_scenario(&[("Transaction([", &format!("{actions}, Transaction(["))]);
        sweep(&text, 1)["model"]["handlers"][0][outcome].clone()
    };
    assert_eq!(outcomes(r#"Refuse("$ride")"#, "refused"), json!({"1": 3}));
    assert_eq!(
        outcomes(r#"Refuse("$5 is too little")"#, "refused"),
        json!({"$5 is too little": 3})
    );
    assert_eq!(outcomes(r#"Fail("$rdie")"#, "refused"), json!({"bad_field": 3}));
    let passed_on = outcomes(r#"Try(do: [Fail("busy")], on_failure: [Fail("$reason")])"#, "failed");
    assert_eq!(passed_on, json!({"busy": 3}));
}

/// Returns whether a warning is about what a pass has not tested, which a correct design can get too.
fn is_about_a_risk(warning: &str) -> bool {
    let parts = [
        "no two executions",
        "interrupted no work",
        "cannot fail",
        "never passes",
        "nothing calls",
        " watches ",
    ];
    parts.iter().any(|part| warning.contains(part))
}

#[test]
#[ignore = "slow"]
fn shipped_scenarios_that_are_meant_to_hold_have_no_mistake_and_few_untested_risks() {
    let systems =
        shipped_where(|it| it.text.contains("protocol: System(") && !it.expects_violation());
    let count = systems.len();
    let mut findings = Vec::new();
    for system in &systems {
        let result = sweep(&system.text, 20);
        let all = [gaps(&result, "warning"), gaps(&result, "inconclusive")].concat();
        let intended = all.into_iter().filter(|gap| gap.contains("intended"));
        findings.extend(intended.map(|gap| (&system.name, gap)));
    }
    let (risks, mistakes): (Vec<_>, Vec<_>) =
        findings.iter().partition(|(_, gap)| is_about_a_risk(gap));
    assert!(count > 30 && mistakes.is_empty(), "{mistakes:#?}");
    assert!(10 * risks.len() <= count, "{risks:#?}");
}

//! The crate that `new protocol` writes, and the tutorial that follows it from its bug to its proof.
//!
//! ```text
//!   new protocol ──▶ the example `election` ──▶ the tutorial's commands, up to the repair
//!                └─▶ a package of its own ──▶ `cargo test` fails ──the repair──▶ the rest
//! ```

use super::example::{Example, Output, cargo, folder, root, unwrapped};
use crate::repository::read_file;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

const SCENARIO: &str = "scenarios/election/under_faults.ron";
const REPAIR_HEADING: &str = "## The repair";

static ELECTION: LazyLock<Example> = LazyLock::new(|| {
    Example::build("election", generate(&format!("starter-{}", std::process::id())))
});

fn new_protocol(path: &Path, source: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    Output::of(command.args(["new", "protocol"]).arg(path).arg("--source").arg(source))
}

fn generate(name: &str) -> PathBuf {
    let home = folder(name).join("election");
    new_protocol(&home, root()).expect_code(0);
    home
}

fn write_scenario(example: &Example, file: &str, faults: &str) {
    let text = format!(
        r#"Scenario(title: "{file}", protocol: Election(), {faults},
            network: (latency: Uniform("1ms", "40ms"), loss: "5%"), run: (for: "2s", quiet_tail: "1500ms"))"#
    );
    fs::write(example.home.join(file), text).unwrap();
}

/// Returns the code blocks of a language in a part of the tutorial.
fn blocks<'t>(text: &'t str, language: &str) -> Vec<&'t str> {
    let fenced = text.split("```").skip(1).step_by(2);
    fenced.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Runs each `$ cargo run` of a part of the tutorial, and asserts that it prints the lines shown. Only
/// a command that shows a failure may fail.
fn follow(example: &Example, text: &str) {
    let sessions = blocks(text, "text").into_iter().flat_map(|block| block.split("$ ").skip(1));
    let commands: Vec<_> = sessions.filter_map(|it| it.strip_prefix("cargo run -- ")).collect();
    assert!(!commands.is_empty());
    for session in commands {
        let (line, shown) = session.split_once('\n').unwrap();
        let output = example.call(&line.split(' ').collect::<Vec<_>>());
        let fails = shown.contains("FAIL") || shown.contains("VIOLATED");
        assert_eq!(output.code, Some(fails.into()), "`{line}`: {}", output.stdout);
        let printed = unwrapped(&(output.stdout + &output.stderr));
        for part in shown.split("…\n") {
            assert!(printed.contains(&unwrapped(part)), "`{line}` lacks\n{part}\nin\n{printed}");
        }
    }
}

#[test]
fn the_tutorial_shows_the_code_of_the_starter() {
    let source = unwrapped(&fs::read_to_string(ELECTION.home.join("src/main.rs")).unwrap());
    let scenario = unwrapped(&fs::read_to_string(ELECTION.home.join(SCENARIO)).unwrap());
    let page = read_file("book/src/extending.md");
    for (language, file) in [("rust", &source), ("ron", &scenario)] {
        for part in blocks(&page, language).iter().flat_map(|block| block.split("\n\n")) {
            assert!(file.contains(&unwrapped(part)), "the starter lacks\n{part}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_commands_of_the_tutorial_find_the_planted_bug() {
    follow(&ELECTION, read_file("book/src/extending.md").split_once(REPAIR_HEADING).unwrap().0);
}

#[test]
#[ignore = "slow"]
fn the_starter_builds_alone_and_its_test_fails_until_the_repair() {
    let home = generate("alone");
    fs::copy(root().join("Cargo.lock"), home.join("Cargo.lock")).unwrap();
    let failing = cargo(&home, &["test"]);
    assert!(!failing.stderr.contains("warning"), "{}", failing.stderr);
    assert!(failing.expect_code(101).contains("both lead term"));

    let page = read_file("book/src/extending.md");
    let (start, rest) = page.split_once(REPAIR_HEADING).unwrap();
    let line = |sign| blocks(rest, "diff")[0].lines().find_map(|it| it.strip_prefix(sign)).unwrap();
    let broken = fs::read_to_string(home.join("src/main.rs")).unwrap();
    let repaired = broken.replace(line('-').trim(), line('+').trim());
    follow(&build_with(&home, &broken), start);
    let election = build_with(&home, &repaired);
    follow(&election, rest);
    cargo(&home, &["test"]).expect_code(0);
    assert_explore_finds_lost_disk(&election);

    let guard = "scenarios/election/guard.ron";
    let with_other_timeout = broken.replace("from_millis(100)", "from_millis(110)");
    let election = build_with(&home, &with_other_timeout);
    election.run(&format!("sweep {guard}"), 1);
    assert_guard_of_liveness_bug_is_fair(&home, &repaired);
}

/// Builds the crate with this source.
fn build_with(home: &Path, source: &str) -> Example {
    fs::write(home.join("src/main.rs"), source).unwrap();
    cargo(home, &["build"]).expect_code(0);
    let target = Path::new(env!("CARGO_BIN_EXE_splitbrain")).ancestors().nth(2).unwrap();
    let program = target.join(format!("debug/election{}", std::env::consts::EXE_SUFFIX));
    Example { home: home.to_owned(), program }
}

fn assert_explore_finds_lost_disk(repaired: &Example) {
    let wipe = r#"faults: [(id: "wipe", when: Times(count: 1, within: ("120ms", "160ms")),
        do: Crash(node: Any, down: "1ms..10ms", disk: Wipe))], budget: Unlimited"#;
    write_scenario(repaired, "lost_disk.ron", wipe);
    let found = repaired.run("explore lost_disk.ron --deepen", 1);
    assert!(found.contains("losing its disk"), "{found}");
}

/// If every timer of the minimal run took its minimum, the repaired election would split its votes for ever.
fn assert_guard_of_liveness_bug_is_fair(home: &Path, repaired: &str) {
    let scenario = read_file("tests/command/guards/scenarios/many_crashes.ron");
    fs::write(home.join("liveness.ron"), scenario).unwrap();
    let on_boot = "fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {";
    let broken = repaired.replace(on_boot, &format!("{on_boot} if self.term > 0 {{ return; }}"));
    let election = build_with(home, &broken);
    election.run("shrink liveness.ron@22 --guard -o leader.ron", 0);
    assert!(election.run("sweep leader.ron", 1).contains("a_leader"));
    build_with(home, repaired).run("sweep leader.ron", 0);
}

#[test]
fn a_crate_from_a_git_url_names_no_folder_of_this_machine() {
    let home = folder("from_git").join("my_lock");
    let written = new_protocol(&home, Path::new("https://example.org/splitbrain"));
    assert_eq!((written.code, written.stderr.as_str()), (Some(0), ""));
    let read = |file| fs::read_to_string(home.join(file)).unwrap();
    assert!(read("Cargo.toml").contains(r#"git = "https://example.org/splitbrain""#));
    assert!(read("scenarios/my_lock/under_faults.ron").contains("protocol: MyLock()"));
    assert!(read("src/main.rs").contains("scenarios/my_lock/under_faults.ron"));

    let again = new_protocol(&home, root());
    assert!(again.stderr.contains("already exists and was not changed"), "{}", again.stderr);
    again.expect_code(2);
}

#[test]
fn new_protocol_rejects_an_invalid_crate_name() {
    let home = folder("refused");
    for (name, printed) in
        [("quorum", "already"), ("7up", "must start with a letter"), ("std", "is reserved")]
    {
        let output = new_protocol(&home.join(name), root());
        assert!(output.stderr.contains(printed), "{}", output.stderr);
        output.expect_code(2);
        assert!(!home.join(name).exists(), "{name} was left behind");
    }
}

#[test]
#[ignore = "slow"]
fn the_sweep_of_the_ci_recipe_saves_the_failure_with_commands_of_its_own_program() {
    let example = Example { home: generate("recipe"), program: ELECTION.program.clone() };
    let read = |file: &Path| fs::read_to_string(example.home.join(file)).unwrap();
    let recipe = read(".github/workflows/simulate.yml".as_ref());
    serde_yaml_ng::from_str::<serde_yaml_ng::Value>(&recipe).unwrap();
    let sweep =
        recipe.lines().find_map(|line| line.split_once("cargo run --release -- ")).unwrap().1;
    // The crate fails its test until it is repaired, and each push must still find the cache.
    assert!(recipe.find("actions/cache/save@").unwrap() < recipe.rfind("cargo test").unwrap());
    example.run(&sweep.replace("10000", "100"), 1);
    example.run(&format!("run {SCENARIO} --seed 44 --report=run.html"), 1);

    for file in ["reports/splitbrain.xml", "run.html"] {
        let text = read(file.as_ref());
        assert!(text.contains("election run ") && !text.contains("splitbrain run "), "{file}");
    }
}

#[test]
#[ignore = "slow"]
fn invariants_are_ordinary_properties_in_the_other_commands() {
    let seed = format!("{SCENARIO}@44");
    let why = ELECTION.run(&format!("why {seed} --budget 300"), 0);
    assert!(why.contains("one_leader_per_term"), "{why}");
    assert!(ELECTION.run("explain one_leader_per_term", 0).contains("after every change"));
    let expected = r#"expect=Violates("one_leader_per_term")"#;
    ELECTION.run(&format!("run {seed} --set {expected}"), 0);
    let misspelled = ELECTION.call(&["run", &seed, "--set", &expected.replace("term", "trm")]);
    assert!(misspelled.stderr.contains("one_leader_per_term"), "{}", misspelled.stderr);

    let matrix = ELECTION.run(&format!("matrix {SCENARIO}"), 0);
    assert!(matrix.contains("crash"), "{matrix}");

    ELECTION.run("new scenario new.ron --protocol Election", 0);
    assert!(ELECTION.run("run new.ron --verbose", 0).contains("one_leader_per_term"));
}

#[test]
fn one_flag_finds_the_planted_bug_and_run_reproduces_it() {
    let found = ELECTION.run(&format!("explore {SCENARIO} --deepen -o path.ron"), 1);
    assert!(found.contains("--crashes 1 --firings 2"), "{found}");
    let run = ELECTION.run("run path.ron --verbose", 0);
    assert!(run.contains("both lead term 1") && !run.contains("a_leader"), "{run}");
}

#[test]
#[ignore = "slow"]
fn deepening_tries_crashes_for_chaos() {
    write_scenario(&ELECTION, "chaos.ron", "chaos: (mode: Aimed)");
    let found = ELECTION.run("explore chaos.ron --deepen", 1);
    assert!(found.contains("--crashes 1 --firings 2"), "{found}");
}

#[test]
fn the_playground_judges_invariants() {
    let mut command = Command::new(&ELECTION.program);
    let play = command.current_dir(&ELECTION.home).args(["play", SCENARIO]);
    let run = crate::playground::Server::of(play).run_initial();
    assert!(run.to_string().contains("one_leader_per_term"), "{run}");
}

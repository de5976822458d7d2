//! Recipes: dry runs of the files for CI pipelines and clusters.
//!
//! ```text
//!   github.yml · gitlab.yml ──▶ their scripts, in a user's repository, with a stand-in for cargo
//!   slurm.sh · kubernetes.yml ──▶ run, with a stand-in for the cluster ──▶ the report of one machine
//! ```
//!
//! Users copy a recipe without a way to try it first. What the services do around the commands is
//! not tested.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use serde::Deserialize;
use serde_yaml_ng::{Deserializer, Value as Yaml};
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

/// A fast stand-in for the swarms.
const QUICK: &str = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
const SWARM: &str = "scenarios/two_phase_commit/swarm.ron";

/// Creates an empty folder for one test, and copies the fast scenario `QUICK` to `SWARM` in it.
fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("recipes").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(folder.join(SWARM).parent().unwrap()).unwrap();
    fs::copy(Path::new(env!("CARGO_MANIFEST_DIR")).join(QUICK), folder.join(SWARM)).unwrap();
    folder
}

fn recipe(name: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("book/recipes");
    fs::read_to_string(folder.join(name)).unwrap()
}

/// Returns a command that runs in `folder`, with `splitbrain` and `folder/tools` on its `PATH`.
fn command(program: &str, folder: &Path) -> Command {
    let built = Path::new(env!("CARGO_BIN_EXE_splitbrain")).parent().unwrap();
    let tools = folder.join("tools");
    let path = format!("{}:{}:/usr/bin:/bin", tools.display(), built.display());
    let mut command = Command::new(program);
    command.current_dir(folder).env("PATH", path).env("SEEDS", "1024").env("PARTS", "4");
    command
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// Runs all 1,024 seeds in one process, and returns the JUnit report.
fn unsharded_report(folder: &Path) -> String {
    let sweep = ["sweep", SWARM, "-n", "1024", "--junit", "whole.xml"];
    let output = command("splitbrain", folder).args(sweep).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    fs::read_to_string(folder.join("whole.xml")).unwrap()
}

#[test]
#[ignore = "slow"]
fn the_slurm_recipe_writes_the_same_report_as_a_single_machine() {
    let home = folder("slurm");
    fs::create_dir(home.join("tools")).unwrap();
    // This fake `sbatch` runs the array tasks sequentially, and then the dependent job.
    let sbatch = "#!/bin/bash
        for word; do case $word in --array=1-*) tasks=${word#--array=1-}; shift ;; --*) shift ;; esac; done
        [ -z \"${tasks:-}\" ] && exec \"$@\"
        for task in $(seq \"$tasks\"); do SLURM_ARRAY_TASK_ID=$task \"$@\"; done
        echo 7\n";
    for (name, script) in [("tools/sbatch", sbatch), ("slurm.sh", &recipe("slurm.sh"))] {
        fs::write(home.join(name), script).unwrap();
        let made = Command::new("chmod").arg("+x").arg(home.join(name)).status().unwrap();
        assert!(made.success());
    }
    let output = command("./slurm.sh", &home).env("FOLDER", "parts").output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    assert_eq!(
        fs::read_to_string(home.join("parts/splitbrain.xml")).unwrap(),
        unsharded_report(&home)
    );
}

#[test]
#[ignore = "slow"]
fn the_slurm_recipe_merges_the_partial_results_of_killed_tasks() {
    let home = folder("ended");
    fs::create_dir(home.join("tools")).unwrap();
    // The first task runs out of time, and the second one's machine is preempted.
    let sbatch = "#!/bin/bash
        for word; do case $word in --array=1-*) tasks=${word#--array=1-}; shift ;; --*) shift ;; esac; done
        [ -z \"${tasks:-}\" ] && exec \"$@\"
        SLURM_ARRAY_TASK_ID=1 timeout --signal=TERM 3 \"$@\"
        SLURM_ARRAY_TASK_ID=2 timeout --signal=KILL 3 \"$@\"
        echo 7\n";
    for (name, script) in [("tools/sbatch", sbatch), ("slurm.sh", &recipe("slurm.sh"))] {
        fs::write(home.join(name), script).unwrap();
        let made = Command::new("chmod").arg("+x").arg(home.join(name)).status().unwrap();
        assert!(made.success());
    }
    let mut slurm = command("./slurm.sh", &home);
    let sweep = slurm.env("FOLDER", "parts").env("PARTS", "3").env("SEEDS", "100000000");
    let output = sweep.output().unwrap();
    let message = text(&output);
    assert_eq!(
        output.status.code(),
        Some(3),
        "missing seeds without a failure must give exit code 3: {message}"
    );
    for printed in ["1.jsonl was stopped after", "2.jsonl was stopped after", "slice:3/3 is in no"]
    {
        assert!(message.contains(printed), "{printed}: {message}");
    }
    assert!(message.contains("no_blocking/"), "{message}");
    let report = fs::read_to_string(home.join("parts/splitbrain.xml")).unwrap();
    assert!(report.contains("stopped before all seeds were run"), "{report}");
}

#[test]
#[ignore = "slow"]
fn the_kubernetes_recipe_writes_the_same_report_as_a_single_machine() {
    let home = folder("kubernetes");
    // Parts of an earlier run are in the same folder, and must not be merged into this one.
    fs::create_dir_all(home.join("parts/1")).unwrap();
    for part in 0..4 {
        fs::write(home.join(format!("parts/1/{part}.jsonl")), "").unwrap();
    }
    let recipe = recipe("kubernetes.yml");
    assert!(
        recipe.contains("sed \"s/RUN/$run/\" kubernetes.yml"),
        "the recipe must substitute the run's name into the manifest"
    );
    let recipe = recipe.replace("RUN", "2");
    let jobs: Vec<Yaml> =
        Deserializer::from_str(&recipe).map(|job| Yaml::deserialize(job).unwrap()).collect();
    let [parts, judge] = &jobs[..] else { panic!("expected two jobs") };
    for (job, name) in [(parts, "splitbrain-parts-2"), (judge, "splitbrain-judge-2")] {
        assert_eq!(job["metadata"]["name"].as_str(), Some(name));
    }
    let run = |job: &Yaml, index: &str| {
        let container = &job["spec"]["template"]["spec"]["containers"][0];
        let words = container["command"].as_sequence().unwrap().iter();
        let words: Vec<&str> = words.map(|word| word.as_str().unwrap()).collect();
        let mut variables = container["env"].as_sequence().unwrap().iter();
        let folder = variables.find(|variable| variable["name"].as_str() == Some("FOLDER"));
        let folder = folder.unwrap()["value"].as_str().unwrap().trim_start_matches('/');
        let mut command = command(words[0], &home);
        command.args(&words[1..]).env("FOLDER", folder).env("JOB_COMPLETION_INDEX", index);
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    };
    ["0", "1", "2", "3"].into_iter().for_each(|index| run(parts, index));
    run(judge, "");
    let parts = home.join("parts/2");
    assert_eq!(fs::read_to_string(parts.join("splitbrain.xml")).unwrap(), unsharded_report(&home));
    // The same with a part whose pod was killed in the middle of a line.
    let part = fs::read_to_string(parts.join("3.jsonl")).unwrap();
    fs::remove_file(parts.join("3.jsonl")).unwrap();
    let header = part.find('\n').unwrap();
    fs::write(parts.join("3.jsonl.new"), &part[..header + 30]).unwrap();
    fs::write(parts.join("4.jsonl"), "").unwrap();
    let merge = ["merge", "0.jsonl", "1.jsonl", "2.jsonl", "3.jsonl.new", "4.jsonl"];
    let output = command("splitbrain", &parts).args(merge).output().unwrap();
    assert_eq!(output.status.code(), Some(3), "{}", text(&output));
    assert!(text(&output).contains("3.jsonl.new was stopped after 0 seeds"));
    assert!(text(&output).contains("after 768 of 1024 seeds"), "{}", text(&output));
}

#[test]
#[expect(clippy::disallowed_methods, reason = "it waits for another process")]
#[ignore = "slow"]
fn the_kubernetes_recipe_forwards_sigterm_to_the_sweep() {
    let home = folder("terminated");
    let job = Yaml::deserialize(Deserializer::from_str(&recipe("kubernetes.yml")).next().unwrap());
    let script = &job.unwrap()["spec"]["template"]["spec"]["containers"][0]["command"][2];
    let mut shell = command("sh", &home);
    shell.args(["-c", script.as_str().unwrap()]).env("FOLDER", "parts");
    let mut shell = shell.env("JOB_COMPLETION_INDEX", "0").env("SEEDS", "4000000").spawn().unwrap();
    let lines = || fs::read_to_string(home.join("parts/0.jsonl.new")).unwrap_or_default();
    while !lines().contains("\"type\":\"block\"") {
        assert!(shell.try_wait().unwrap().is_none(), "the shard exited early");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    assert!(Command::new("kill").arg(shell.id().to_string()).status().unwrap().success());
    assert_eq!(
        shell.wait().unwrap().code(),
        Some(1),
        "a terminated shard must exit with 1, so that it is retried"
    );
    assert!(lines().lines().last().unwrap().contains("\"type\":\"end\""));
}

/// Returns the `splitbrain` commands in a CI configuration, with sample values for CI variables.
fn commands(recipe: &str) -> Vec<String> {
    let lines = recipe.lines().filter_map(|line| {
        let line = line.trim().trim_start_matches("- ").trim_start_matches("run: ");
        let line = ["timeout 50m ", "timeout 45m "].iter().fold(line, |line, limit| {
            line.strip_prefix(limit).unwrap_or(line) // `timeout` is an external command.
        });
        line.starts_with("splitbrain ").then_some(line)
    });
    lines
        .map(|line| {
            let line = line.split(['>', '|']).next().unwrap();
            let line = line.replace("${{ matrix.part }}", "2").replace("parts/*", "parts/1");
            let line = line.replace("${{ github.sha }}-${{ github.run_id }}", "abc-1");
            line.replace("$CI_COMMIT_SHA-$CI_PIPELINE_ID", "abc-1").trim().to_owned()
        })
        .collect()
}

#[test]
fn the_sharded_recipes_use_only_valid_commands_and_options() {
    let home = folder("services");
    let call = |words: &[&str]| {
        let mut command = command("splitbrain", &home);
        command.env("CI_NODE_INDEX", "2").env("CI_NODE_TOTAL", "4").args(words).output().unwrap()
    };
    for name in ["github_shards.yml", "gitlab_shards.yml"] {
        let recipe = recipe(name);
        let yaml: Yaml = serde_yaml_ng::from_str(&recipe).unwrap();
        assert!(yaml.as_mapping().is_some(), "{name}");
        assert_eq!(
            recipe.matches("cargo install").count(),
            1,
            "{name} must run `cargo install` exactly once"
        );
        let commands = commands(&recipe);
        assert_eq!(commands.len(), 3, "{name}: {commands:?}");
        for command in commands {
            let words: Vec<&str> = command.split_whitespace().skip(1).collect();
            let help = text(&call(&[words[0], "--help"]));
            for option in words.iter().filter(|word| word.starts_with("--")) {
                assert!(help.contains(*option), "{command} has no option {option}");
            }
            if words[0] == "merge" {
                assert!(text(&call(&words)).contains("failed to read parts/1.jsonl"), "{command}");
            }
            if words[0] != "sweep" {
                continue; // Other tests run the scenarios.
            }
            let mut kept = words.clone();
            for option in ["--artifacts", "--junit"] {
                if let Some(place) = kept.iter().position(|word| *word == option) {
                    kept.drain(place..place + 2); // A dry run writes no files.
                }
            }
            let output = call(&[&kept[..], &["--dry-run"]].concat());
            assert_eq!(output.status.code(), Some(0), "{command}: {}", text(&output));
            assert!(text(&output).contains("swarm.ron"), "{command}");
        }
    }
}

/// Seed 1 holds, and about a quarter of the seeds overdraw the account.
const RACE: &str = r#"Scenario(title: "Withdrawals",
    protocol: System(
        databases: {"db": (preset: PostgreSql, schema: "
            CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL);
            INSERT INTO accounts VALUES (1, 100);
        ")},
        services: {"bank": (instances: 2, database: "db", handlers: [
            (on: Request("withdraw"), do: [Transaction([
                Sql("SELECT balance FROM accounts WHERE id = 1"),
                If(when: "$balance < 60", then: [Refuse("insufficient_funds")]),
                Sql("UPDATE accounts SET balance = balance - 60 WHERE id = 1"),
            ])]),
        ])},
    ),
    workload: Calls([(to: "bank.withdraw", rate: "40/s", until: "500ms")]),
    checks: [Rules({"no_overdraft": Always(no_rows: "SELECT * FROM accounts WHERE balance < 0")})],
    run: (for: "2s"))"#;

/// Returns the shell commands of a job of GitHub or GitLab.
fn script(recipe_name: &str, job: &str) -> String {
    let yaml: Yaml = serde_yaml_ng::from_str(&recipe(recipe_name)).unwrap();
    let steps = yaml["jobs"][job]["steps"].as_sequence().or(yaml[job]["script"].as_sequence());
    let lines = steps.unwrap().iter().filter_map(|step| step.as_str().or(step["run"].as_str()));
    lines.collect::<Vec<_>>().join("\n")
}

/// Stand-ins for `cargo install`, and for `curl` where a release has a binary and where it has none.
const CARGO: &str = r#"cargo() { mkdir -p "${!#}/bin"; ln -s "$(which splitbrain)" "${!#}/bin"; }"#;
const RELEASE: &str = r#"curl() {
    [ "$2" = "repository/$FILES"/splitbrain-x86_64-unknown-linux-gnu.tar.gz ] || return 22
    mkdir archive && echo released > archive/splitbrain && tar -cz archive
}"#;
const NO_RELEASE: &str = "curl() { return 22; }";

#[test]
fn each_recipe_downloads_a_release_and_builds_only_without_one() {
    for (name, job) in [
        ("github.yml", "splitbrain"),
        ("gitlab.yml", "splitbrain"),
        ("github_shards.yml", "install"),
        ("gitlab_shards.yml", "install"),
    ] {
        let script = script(name, job);
        let install = &script[..script.find("--root .splitbrain").unwrap()];
        for (files, is_built) in
            [("releases/download/v1", false), ("-/releases/v1/downloads", false), ("none", true)]
        {
            let home = folder("installation");
            let mut job = command("bash", &home);
            job.envs([("SPLITBRAIN_URL", "repository.git"), ("SPLITBRAIN_COMMIT", "v1")]);
            job.env("FILES", files);
            job.args(["-ec", &format!("{CARGO}\n{RELEASE}\n{install} --root .splitbrain")]);
            let output = job.output().unwrap();
            assert!(output.status.success(), "{name}: {}", text(&output));
            let program = fs::symlink_metadata(home.join(".splitbrain/bin/splitbrain")).unwrap();
            assert_eq!(program.is_symlink(), is_built, "{name}");
        }
    }
}

#[test]
fn a_github_job_saves_its_cache_before_it_runs_a_test_that_may_fail() {
    for (name, test) in [("github.yml", "splitbrain sweep"), ("github_pytest.yml", "-m pytest")] {
        let recipe = recipe(name);
        assert!(recipe.find("actions/cache/save@").unwrap() < recipe.find(test).unwrap(), "{name}");
    }
}

#[test]
fn a_github_recipe_works_for_a_pull_request_from_a_fork() {
    for name in ["github.yml", "github_pytest.yml", "github_shards.yml"] {
        let recipe = recipe(name);
        assert!(!recipe.contains("vars.") && !recipe.contains("secrets."), "{name}");
        let yaml: Yaml = serde_yaml_ng::from_str(&recipe).unwrap();
        assert!(
            ["SPLITBRAIN_URL", "SPLITBRAIN_COMMIT"].iter().all(|it| yaml["env"][it].is_string())
        );
    }
}

#[test]
fn a_gitlab_recipe_can_be_included_in_a_merge_request_pipeline() {
    for name in ["gitlab.yml", "gitlab_pytest.yml", "gitlab_shards.yml"] {
        let yaml: Yaml = serde_yaml_ng::from_str(&recipe(name)).unwrap();
        for (key, job) in yaml.as_mapping().unwrap() {
            let key = key.as_str().unwrap();
            assert!(job["stage"].as_str().is_none_or(|stage| stage == "test"), "{name}: {key}");
            if key.starts_with('.') {
                continue;
            }
            assert!(job["script"].is_sequence(), "{name}: `{key}` affects the user's own jobs");
            let rules = serde_yaml_ng::to_string(&job["rules"]).unwrap();
            assert_eq!(rules.contains("merge_request_event"), key != "night", "{name}: {key}");
        }
    }
}

#[test]
fn the_summary_of_a_job_counts_the_failing_seeds() {
    let home = folder("summary");
    fs::write(home.join("race.ron"), RACE).unwrap();
    let mut sweep = command("splitbrain", &home);
    sweep.args(["sweep", "race.ron", "-n", "12", "--format", "github"]);
    let screen = text(&sweep.env("GITHUB_STEP_SUMMARY", "summary.md").output().unwrap());
    let (before, _) = screen.split_once(" of 12 seeds").unwrap();
    let failing = before.rsplit(' ').next().unwrap();
    let summary = fs::read_to_string(home.join("summary.md")).unwrap();
    assert!(summary.contains(&format!("| {failing} of 12 seeds |")), "{screen}{summary}");
}

#[test]
#[ignore = "slow"]
fn the_github_and_gitlab_recipes_fail_on_a_race_and_pass_on_its_repair() {
    let cargo = format!("{CARGO}\n{NO_RELEASE}");
    let sharded = |name| {
        let shard = script(name, "change").replace("${{ matrix.part }}", "$CI_NODE_INDEX");
        let [install, judge] = ["install", "judge"].map(|job| script(name, job));
        format!(
            "{install}\nexport CI_NODE_INDEX\nfor CI_NODE_INDEX in 1 2 3 4; do\n{shard}\ndone\n{judge}"
        )
    };
    let single = ["github.yml", "gitlab.yml"].map(|name| script(name, "splitbrain"));
    let repaired = RACE.replacen("id = 1", "id = 1 FOR UPDATE", 1);
    for script in single.into_iter().chain(["github_shards.yml", "gitlab_shards.yml"].map(sharded))
    {
        for (scenario, code) in [(RACE, 1), (&repaired, 0)] {
            let home = folder("repository");
            fs::rename(home.join(SWARM), home.join("scenarios/known_bug.ron")).unwrap();
            fs::write(home.join("scenarios/withdrawals.ron"), scenario).unwrap();
            assert!(
                command("splitbrain", &home)
                    .args(["run", "scenarios"])
                    .output()
                    .unwrap()
                    .status
                    .success()
            );

            let mut job = command("bash", &home);
            job.envs([
                ("SPLITBRAIN_URL", "url"),
                ("SPLITBRAIN_COMMIT", "commit"),
                ("CI_NODE_TOTAL", "4"),
            ]);
            job.env("GITHUB_PATH", "path").env_remove("GITHUB_STEP_SUMMARY");
            let output = job.args(["-ec", &format!("{cargo}\n{script}")]).output().unwrap();
            assert_eq!(output.status.code(), Some(code), "{script}\n{}", text(&output));
            assert_eq!(
                text(&output).matches("as expected (1 seed)").count(),
                1,
                "{}",
                text(&output)
            );
            let report = fs::read_to_string(home.join("reports/splitbrain.xml")).unwrap();
            assert_eq!(report.contains("<failure"), code == 1, "{report}");
        }
    }
}

//! Code that does not return: a loop, a blocked thread or a recursion ends each command, by name.
//!
//! ```text
//!   { handler, invariant, storage engine } × { loops, blocks } ──▶ run · sweep · shrink · explore · a test
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]
#![expect(clippy::disallowed_methods, reason = "the code under test takes wall-clock time")]

use crate::subprocess;
use serde::{Deserialize, Serialize};
use splitbrain::{prelude::*, testing::Sweep};
use std::{
    hint::black_box,
    path::PathBuf,
    process::{Command, Output, Stdio},
    time::Duration as WallTime,
};

const HOST: &str = "hangs::the_host_runs_the_command_line";
const LIMIT: &str = "--handler-timeout 600ms";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Habit {
    #[default]
    Returns,
    Loops,
    Blocks,
    BlocksWithTheLocksOfOutput,
    Recurses,
    Dawdles,
    Allocates,
}

impl Habit {
    fn indulge(self) {
        match self {
            Self::Returns => {}
            Self::Loops => while black_box(true) {},
            Self::Blocks => loop {
                std::thread::park();
            },
            Self::BlocksWithTheLocksOfOutput => {
                let _locks = (std::io::stdout().lock(), std::io::stderr().lock());
                Self::Blocks.indulge();
            }
            Self::Recurses => _ = depth(),
            Self::Allocates => loop {
                std::mem::forget(black_box(Vec::<u8>::with_capacity(1 << 28)));
            },
            Self::Dawdles => std::thread::sleep(WallTime::from_millis(50)),
        }
    }
}

fn depth() -> u64 {
    if black_box(false) { 0 } else { black_box(depth()) + 1 }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    handler: Habit,
    invariant: Habit,
    destructor: Habit,
    /// Whether only a second greeting triggers the habit.
    needs_repeat: bool,
    broadcasts: bool,
    nodes: u16,
    messages: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Hello;

#[derive(Clone, Debug, Serialize)]
struct Greeter {
    greetings: u16,
    /// The habit of the invariant, once this node is greeted.
    shown: Habit,
    /// The same for its destructor.
    last: Habit,
}

impl Drop for Greeter {
    fn drop(&mut self) {
        self.last.indulge();
    }
}

impl Protocol for Greeter {
    const NAME: &'static str = "Greeter";
    type Config = Config;
    type Message = Hello;
    type Record = NoRecords;
    type Timer = NoTimers;
    type Step = NoSteps;

    fn topology(config: &Config) -> Vec<NodeSpec> {
        NodeSpec::numbered("n", config.nodes.max(2), "peer")
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self { greetings: 0, shown: Habit::Returns, last: Habit::Returns }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        if ctx.config().broadcasts {
            ctx.broadcast(ctx.peers(), &Hello);
        } else if ctx.me() == NodeId(0) {
            for _ in 0..ctx.config().messages.max(1) {
                ctx.send(NodeId(1), Hello);
            }
        }
    }

    fn on_message(&mut self, _: NodeId, _: Hello, ctx: &mut Ctx<'_, Self>) {
        self.greetings += 1;
        if self.greetings > 1 || !ctx.config().needs_repeat {
            self.shown = ctx.config().invariant;
            self.last = ctx.config().destructor;
            ctx.config().handler.indulge();
        }
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![Invariant::always("patient", |cluster: &Cluster<'_, Self>| {
            cluster.nodes().for_each(|node| node.state().shown.indulge());
            true
        })]
    }
}

/// Its alarm violates the invariant, and has the habit only if the earlier greeting is left out.
#[derive(Clone, Debug, Default, Serialize)]
struct Sleeper {
    is_greeted: bool,
    is_awake: bool,
}

impl Protocol for Sleeper {
    const NAME: &'static str = "Sleeper";
    type Config = Config;
    type Message = Hello;
    type Record = NoRecords;
    type Timer = Hello;
    type Step = NoSteps;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        NodeSpec::numbered("n", 2, "peer")
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        match ctx.me() {
            NodeId(0) => ctx.send(NodeId(1), Hello),
            _ => ctx.set_timer(Duration::from_millis(500), Hello),
        }
    }

    fn on_message(&mut self, _: NodeId, _: Hello, _: &mut Ctx<'_, Self>) {
        self.is_greeted = true;
    }

    fn on_timer(&mut self, _: Hello, ctx: &mut Ctx<'_, Self>) {
        if !self.is_greeted {
            ctx.config().handler.indulge();
        }
        self.is_awake = true;
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![Invariant::always("asleep", |cluster: &Cluster<'_, Self>| {
            cluster.nodes().all(|node| !node.is_awake)
        })]
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct StoreSettings {
    opening: Habit,
}

struct Store;

impl KeyValueEngine for Store {
    const NAME: &'static str = "Store";
    type Settings = StoreSettings;

    fn open(disk: &DiskHandle, settings: &StoreSettings) -> EngineResult<Self> {
        disk.open("data")?.sync()?;
        settings.opening.indulge();
        Ok(Self)
    }

    fn get(&mut self, _: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        Ok(None)
    }
}

fn registry() -> Registry {
    Registry::built_in()
        .with_protocol::<Greeter>()
        .with_protocol::<Sleeper>()
        .with_protocol::<KeyValue<Store>>()
}

#[test]
fn the_host_runs_the_command_line() {
    subprocess::serve("greeter", &registry());
}

fn greeter(settings: &str) -> String {
    format!(r#"Scenario(title: "t", protocol: Greeter({settings}), run: (for: "1s"))"#)
}

/// Returns a scenario for each place where `habit` can occur, with the name of that place.
fn places(habit: &str) -> [(String, &'static str); 3] {
    let store = format!(
        r#"Scenario(title: "t", protocol: Store(engine: (opening: {habit})),
            workload: Rows(clients: 1, think: "3ms", keys: 2, renames: "0%", until: "5ms"),
            run: (for: "50ms"))"#
    );
    [
        (greeter(&format!("handler: {habit}")), "n2's handler on_message"),
        (greeter(&format!("invariant: {habit}")), "the invariant `patient`"),
        (store, "db's handler on_boot"),
    ]
}

/// A folder with the scenario `stuck.ron`.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str, scenario: &str) -> Self {
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("hangs").join(name);
        _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).unwrap();
        std::fs::write(path.join("stuck.ron"), scenario).unwrap();
        Self(path)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = subprocess::command(HOST, line);
        command.current_dir(&self.0).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Returns the exit code, and both outputs on one line.
    fn run(&self, line: &str) -> (Option<i32>, String) {
        flattened(&self.command(line).output().unwrap())
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.join(file)).unwrap()
    }
}

fn flattened(output: &Output) -> (Option<i32>, String) {
    let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn assert_each_command_ends(habit: &str, index: usize) {
    let (scenario, place) = &places(habit)[index];
    let folder = Folder::new(&format!("{habit}{index}"), scenario);
    let named = format!("the run hangs: {place} has not returned after 600ms");
    for (command, expected) in [
        ("run stuck.ron@7", ["stuck@7", &named]),
        ("shrink stuck.ron@7", ["stuck@7", &named]),
        ("explore stuck.ron -j 2", ["SB0502", &named]),
        ("sweep stuck.ron --seeds 7..20 -j 2", ["stuck.ron@7", "has not returned after 600ms"]),
    ] {
        let (code, text) = folder.run(&format!("{command} {LIMIT}"));
        assert_eq!(code, Some(1), "{command}: {text}");
        assert!(expected.iter().all(|part| text.contains(part)), "{command}: {text}");
    }
}

#[test]
#[ignore = "slow"]
fn a_handler_that_loops_ends_each_command() {
    assert_each_command_ends("Loops", 0);
}

#[test]
#[ignore = "slow"]
fn a_loop_or_a_blocked_thread_in_any_place_ends_each_command() {
    for (habit, index) in [("Loops", 1), ("Loops", 2), ("Blocks", 0), ("Blocks", 1), ("Blocks", 2)]
    {
        assert_each_command_ends(habit, index);
    }
}

#[test]
fn a_handler_that_holds_the_locks_of_the_output_ends_each_command() {
    assert_each_command_ends("BlocksWithTheLocksOfOutput", 0);
}

#[test]
#[ignore = "slow"]
fn a_destructor_that_blocks_ends_each_command() {
    let folder = Folder::new("destructor", &greeter("destructor: Blocks"));
    for command in ["run", "check", "explore", "sweep -n 1 -j 1", "sweep -n 300 -j 2"] {
        let (code, text) = folder.run(&format!("{command} stuck.ron {LIMIT}"));
        assert_eq!(code, Some(1), "{command}: {text}");
        assert!(text.contains("has not returned after 600ms"), "{command}: {text}");
    }
}

fn assert_a_test_fails(habit: &str) {
    let registry = registry();
    for (scenario, place) in places(habit) {
        let sweep = Sweep::text(&registry, scenario).handler_timeout(WallTime::from_millis(600));
        let error = sweep.clone().seeds(7..=8).run().unwrap_err();
        assert_eq!(error.failures()[0].seed(), 7, "{error}");
        assert!(error.to_string().contains("has not returned after 600ms"), "{error}");
        let error = sweep.seeds(7..=7).run().unwrap_err();
        assert!(error.failures()[0].message().contains(place), "{error}");
    }
    Sweep::text(&registry, greeter("")).seeds(1..=3).assert();
}

#[test]
#[ignore = "slow"]
fn a_blocked_thread_fails_its_test_and_no_other() {
    assert_a_test_fails("Blocks");
}

#[test]
#[ignore = "slow"]
fn a_loop_fails_its_test_and_no_other() {
    // The abandoned threads spin until their process ends, so they get one of their own.
    const IS_CHILD: &str = "SPLITBRAIN_TEST_IS_CHILD";
    if std::env::var_os(IS_CHILD).is_some() {
        return assert_a_test_fails("Loops");
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "hangs::a_loop_fails_its_test_and_no_other", "--ignored"]);
    let (code, text) = flattened(&command.env(IS_CHILD, "1").output().unwrap());
    assert!(code == Some(0) && text.contains("1 passed"), "{text}");
}

/// It hangs in the seeds with a duplicate.
const RARE: &str = r#"Scenario(title: "t", protocol: Greeter(handler: Blocks, needs_repeat: true),
    faults: [(id: "twice", when: EachMessage(chance: "2%"), do: Duplicate(copies: 1))],
    run: (for: "1s"))"#;

#[test]
#[ignore = "slow"]
fn a_sweep_that_hangs_keeps_its_results_and_writes_its_reports() {
    let folder = Folder::new("reports", RARE);
    std::fs::write(folder.0.join("fine.ron"), greeter("")).unwrap();
    let line = format!("sweep fine.ron stuck.ron -n 300 -j 2 --junit out.xml -f json {LIMIT}");
    let output = folder.command(&line).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let stdout = String::from_utf8(output.stdout).unwrap();
    let json: serde_json::Value = serde_json::from_str(stdout.lines().last().unwrap()).unwrap();
    assert_eq!(json[0]["verdict"], "as_expected", "{json}");
    assert_eq!(json[1]["verdict"], "not_as_expected", "{json}");
    let junit = folder.read("out.xml");
    assert!(junit.contains("fine.ron") && junit.contains("has not returned"), "{junit}");

    // The seed that it names hangs again, and the one before it does not.
    let (_, rest) = junit.split_once("stuck.ron@").unwrap();
    let seed: u64 = rest.split(|it: char| !it.is_ascii_digit()).next().unwrap().parse().unwrap();
    let (code, text) = folder.run(&format!("run stuck.ron@{seed} --junit run.xml {LIMIT}"));
    assert!(
        code == Some(1) && text.matches("Hello").count() > 2,
        "the events before it are shown: {text}"
    );
    assert!(folder.read("run.xml").contains("handler on_message has not returned"));
    assert_eq!(folder.run(&format!("run stuck.ron@{} {LIMIT}", seed - 1)).0, Some(0));

    let output = folder.command(&format!("sweep stuck.ron -f jsonl {LIMIT}")).output().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    std::fs::write(folder.0.join("part.jsonl"), &stdout[stdout.find('{').unwrap()..]).unwrap();
    let (code, text) = folder.run("merge part.jsonl");
    assert!(code == Some(1) && text.contains("has not returned"), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_hang_in_a_pinned_run_of_a_guard_is_reported_with_the_command_that_repeats_it() {
    let guard = r#"Scenario(title: "t", protocol: Greeter(handler: Blocks, needs_repeat: true),
        run: (for: "1s"), guard: (property: "panic", seed: 9), original: (run: (for: "1s"),
        faults: [(id: "twice", when: EachMessage(chance: "100%"), do: Duplicate(copies: 1))]))"#;
    let folder = Folder::new("guard", guard);
    let (code, text) = folder.run(&format!("sweep stuck.ron {LIMIT}"));
    assert!(code == Some(1) && text.contains("stuck.ron@9 --original"), "{text}");
    let (_, text) = folder.run(&format!("sweep stuck.ron -f json {LIMIT}"));
    assert!(text.contains(r#""verdict":"not_as_expected""#), "{text}");
}

#[test]
#[ignore = "slow"]
fn slow_handlers_raise_no_alarm_and_do_not_outlast_the_time_limit() {
    let folder = Folder::new("slow", &greeter("handler: Dawdles, messages: 60"));
    let (code, text) = folder.run("sweep stuck.ron -n 1 --handler-timeout 1s");
    assert_eq!(code, Some(0), "{text}");
    let (code, text) =
        folder.run("sweep stuck.ron -n 1 --set protocol.messages=4000 --time-limit 1s");
    assert!(code == Some(3) && text.contains("time limit"), "{text}");
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn the_first_signal_ends_a_command_that_hangs() {
    let folder = Folder::new("signal", &greeter("handler: Blocks"));
    let line = "sweep stuck.ron --seeds 7 -f jsonl --junit out.xml --handler-timeout 1000s";
    let mut child = folder.command(line).spawn().unwrap();
    let mut stdout = std::io::BufReader::new(child.stdout.take().unwrap());
    // The header is printed after the signal handlers are installed.
    std::io::BufRead::read_until(&mut stdout, b'{', &mut Vec::new()).unwrap();
    std::thread::sleep(WallTime::from_secs(1));
    assert!(Command::new("kill").arg(child.id().to_string()).status().unwrap().success());
    let (code, text) = flattened(&child.wait_with_output().unwrap());
    assert!(code == Some(130) && text.contains("stuck@7"), "{text}");
    assert!(folder.read("out.xml").contains("interrupted"));
}

#[cfg(unix)]
#[test]
fn a_stack_overflow_prints_its_seed() {
    for (index, (scenario, place)) in places("Recurses").iter().enumerate() {
        let folder = Folder::new(&format!("recursion{index}"), scenario);
        let (code, text) = folder.run("sweep stuck.ron --seeds 7");
        assert!(code.is_none() && text.contains("stuck@7: seed 7: stack overflow"), "{text}");
        let (_, text) = folder.run("run stuck.ron@7");
        assert!(text.contains(place) && text.contains("has overflowed its stack"), "{text}");
    }
}

fn sleeper(habit: &str) -> String {
    format!(r#"Scenario(title: "t", protocol: Sleeper(handler: {habit}), run: (for: "1s"))"#)
}

#[cfg(unix)]
#[test]
fn an_experiment_that_hangs_costs_a_command_only_the_slice() {
    let folder = Folder::new("experiment", &sleeper("BlocksWithTheLocksOfOutput"));
    for (command, expected) in [
        ("run stuck.ron@7", "is greeted false → true"),
        ("run stuck.ron@7 -f json", r#""hangs""#),
        ("sweep stuck.ron -n 3", "is greeted false → true"),
    ] {
        let (code, text) = folder.run(&format!("{command} {LIMIT}"));
        assert!(code == Some(1) && text.contains(expected), "{command}: {text}");
        let warnings = text.matches("experiment for the story has not returned after 600ms");
        assert_eq!(warnings.count(), 1, "{text}");
    }
}

#[test]
fn an_experiment_that_hangs_costs_a_test_only_the_slice() {
    let registry = registry();
    let sweep = Sweep::text(&registry, sleeper("Blocks")).seeds(7..=8);
    let error = sweep.handler_timeout(WallTime::from_millis(600)).run().unwrap_err();
    assert_eq!(error.failures()[0].property(), "asleep", "{error}");
}

#[cfg(target_os = "linux")]
#[test]
fn an_experiment_that_aborts_costs_a_command_or_a_test_only_the_slice() {
    for habit in ["Recurses", "Allocates"] {
        let folder = Folder::new(&format!("experiment_{habit}"), &sleeper(habit));
        let (code, text) = folder.run("sweep stuck.ron -n 3 --junit out.xml");
        assert!(code == Some(1) && text.contains("is greeted false → true"), "{text}");
        assert_eq!(text.matches("set SPLITBRAIN_EXPERIMENTS=0").count(), 1, "{text}");
        assert!(folder.0.join("out.xml").exists());

        let registry = registry();
        let error = Sweep::text(&registry, sleeper(habit)).seeds(7..=8).run().unwrap_err();
        assert_eq!(error.failures()[0].property(), "asleep", "{error}");
    }
}

#[cfg(unix)]
#[test]
fn a_story_says_that_its_experiments_have_aborted_or_are_turned_off() {
    let folder = Folder::new("experiment_overflow", &sleeper("Recurses"));
    let line = "run stuck.ron@7 -f json";
    let (code, text) = folder.run(line);
    assert!(code == Some(1) && text.contains(r#""aborts""#), "{text}");

    let output = folder.command(line).env("SPLITBRAIN_EXPERIMENTS", "0").output().unwrap();
    let (code, text) = flattened(&output);
    assert!(code == Some(1) && text.contains(r#""disabled""#), "{text}");
}

/// A workload with renames makes the loader open the engine, to see whether it has `batch`.
#[test]
fn an_engine_that_blocks_while_its_scenario_is_loaded_is_named() {
    let (scenario, place) = &places("Blocks")[2];
    let folder = Folder::new("loading", &scenario.replace("\"0%\"", "\"50%\""));
    let (code, text) = folder.run(&format!("sweep stuck.ron {LIMIT}"));
    assert!(code == Some(1) && text.contains(&format!("{place} has not returned")), "{text}");
}

#[test]
fn more_nodes_than_a_set_holds_are_refused_unless_the_run_needs_no_set() {
    let folder = Folder::new("nodes", &greeter("broadcasts: true, nodes: 65"));
    for line in ["run stuck.ron", "check stuck.ron --set protocol.nodes=300"] {
        let (code, text) = folder.run(line);
        assert!(code == Some(2) && text.contains("at most 64 are supported"), "{text}");
    }
    for line in ["--set protocol.nodes=64", "--set protocol.broadcasts=false"] {
        let (code, text) = folder.run(&format!("run stuck.ron {line}"));
        assert_eq!(code, Some(0), "{text}");
    }
}

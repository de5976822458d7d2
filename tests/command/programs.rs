//! `--program` with shell scripts as programs: what may start one, its limits, and its termination.
//!
//! ```text
//!   a file that names a command ──▶ nothing starts
//!   hang · malformed · oversized ──▶ one message, at once        any end of splitbrain ──▶ no child
//! ```

#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]
#![expect(clippy::disallowed_methods, reason = "it waits for processes")]

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{BufRead as _, BufReader, Read as _},
    path::PathBuf,
    process::{Command, Stdio},
    sync::mpsc::channel,
    time::Duration,
};

const SCENARIO: &str = r#"Scenario(
    title: "t",
    protocol: Process(nodes: 1),
    workload: Requests([(at: "1ms", op: 1, ask: Read(key: 0))]),
    checks: [Rules({"answered": Sometimes(event: "response")})],
    run: (for: "1s"),
)"#;
const HELLO: &str = r#"{"version":1,"messages":["ping"],"timers":["tick"]}"#;
const ANSWER: &str = r#"echo '[{"do":"reply","op":1,"value":0}]'"#;
const PROGRAM: [&str; 2] = ["--program", "sh 'my node.sh'"];

/// A new, empty folder in which commands run.
pub(crate) struct Folder(pub(crate) PathBuf);

impl Folder {
    pub(crate) fn new(name: &str) -> Self {
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("programs").join(name);
        _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    /// Creates a folder with the scenario `s.ron`, and a script that runs `on_start` once and
    /// `on_request` for each request.
    fn with_script(name: &str, on_start: &str, on_request: &str) -> Self {
        let folder = Self::new(name);
        let script = format!(
            "{on_start}\nread -r line; echo '{HELLO}'\nwhile read -r line; do case $line in\n\
             *'\"inspect\"'*) echo '{{}}';;\n*'\"boot\"'*) echo '[]';;\n*) {on_request};;\nesac; done\n"
        );
        folder.write("my node.sh", &script);
        folder.write("s.ron", SCENARIO);
        folder
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.0.join(name), text).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.join(name)).unwrap()
    }

    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        command.current_dir(&self.0).args(arguments).env_remove("CLICOLOR_FORCE");
        command
    }

    /// Runs a command, checks its exit code, and returns stdout followed by stderr.
    #[track_caller]
    pub(crate) fn expect(&self, code: i32, arguments: &[&str]) -> String {
        let output = self.command(arguments).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{arguments:?}:\n{text}");
        text
    }

    /// Like `expect`, with the folder's shell script as the node program.
    #[track_caller]
    fn expect_with_script(&self, code: i32, arguments: &[&str]) -> String {
        self.expect(code, &[arguments, &PROGRAM].concat())
    }
}

/// Asserts that a text contains each part, however its lines are wrapped.
#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(unwrapped.contains(part), "`{part}` is missing from:\n{text}");
    }
}

#[test]
fn scenario_config_and_recording_files_cannot_start_a_program() {
    let folder = Folder::with_script("files", ": > started", ANSWER);
    let (command, marker) = (PROGRAM[1], folder.0.join("started"));
    folder.expect_with_script(0, &["run", "s.ron", "--record", "run.json"]);
    fs::remove_file(&marker).expect("the command line starts the program");
    assert!(!folder.read("run.json").contains("node.sh"));

    let named = format!("nodes: 1, settings: {{\"program\": \"{command}\"}}");
    folder.write("setting.ron", &SCENARIO.replace("nodes: 1", &named));
    folder.write("field.ron", &SCENARIO.replace("nodes: 1", &format!("program: \"{command}\"")));
    folder
        .write("top.ron", &SCENARIO.replace("title:", &format!("program: \"{command}\", title:")));
    let profile = format!("Pipelines(profiles: [(name: \"p\", program: \"{command}\")])");
    folder.write("profiles.ron", &profile);
    let edited = folder.read("run.json").replacen('{', &format!("{{\"program\":\"{command}\","), 1);
    folder.write("edited.json", &edited);

    for file in ["s.ron", "setting.ron"] {
        for verb in ["run", "sweep", "matrix", "ablate", "explore"] {
            assert_contains(
                &folder.expect(2, &[verb, file]),
                &["no program is given", "--program"],
            );
        }
        assert_contains(&folder.expect(0, &["check", file]), &["only with `--program`"]);
    }
    for verb in ["replay", "shrink", "why", "report"] {
        assert_contains(&folder.expect(2, &[verb, "run.json"]), &["no program is given"]);
        folder.expect(2, &[verb, "edited.json"]);
    }
    for file in ["field.ron", "top.ron"] {
        assert_contains(&folder.expect(2, &["run", file]), &["SB0101", "`program`"]);
    }
    let sweep = ["sweep", "s.ron", "--config", "profiles.ron", "--profile", "p"];
    assert_contains(&folder.expect(2, &sweep), &["SB0101", "`program`"]);

    folder.expect(0, &["exercise", "init", "course"]);
    folder.write("course/01_two_phase_blocking/scenario.ron", &folder.read("setting.ron"));
    let grade = ["exercise", "grade", "1", "--in", "course", "--salt", "s"];
    assert_contains(&folder.expect(0, &grade), &["0 of 10"]);
    assert_contains(&folder.expect_with_script(2, &grade), &["remove --program"]);
    assert!(!marker.exists());
}

#[test]
fn the_check_command_validates_all_but_message_names_if_no_program_is_given() {
    let folder = Folder::with_script("check", "", ANSWER);
    let fault = |event: &str, node: &str| {
        format!(
            r#"faults=[(id: "f", when: After(event: {event}), do: Crash(node: Node("{node}"), down: "1ms"))]"#
        )
    };
    let unknown_label = fault(r#"Send("pong")"#, "n1");
    folder.expect(0, &["check", "s.ron", "--set", &unknown_label]);
    let checked = folder.expect_with_script(2, &["check", "s.ron", "--set", &unknown_label]);
    assert_contains(&checked, &["SB0206", "ping"]);
    let unknown_node = fault(r#"Send("ping")"#, "n2");
    assert_contains(&folder.expect(2, &["check", "s.ron", "--set", &unknown_node]), &["SB0201"]);
    for (protocol, reason) in [
        (r#"Process(nodes: 2, roles: {"a": 1})"#, "remove `nodes`"),
        (r#"Process(roles: {"a": 40, "b": 25})"#, "has 65 nodes"),
        (r#"Process(roles: {"a": 11, "a1": 1})"#, "ends with a digit"),
        (r#"Process(roles: {"a\"": 1})"#, "is not a name"),
        (r#"Process(roles: {"leader": 1}, serving: ["leadr"])"#, "did you mean `leader`?"),
    ] {
        let set = format!("protocol={protocol}");
        assert_contains(&folder.expect(2, &["check", "s.ron", "--set", &set]), &[reason]);
    }
}

#[test]
#[ignore = "slow"]
fn a_program_that_fails_to_start_is_a_usage_error() {
    let folder = Folder::with_script("start", "", ANSWER);
    let greeting =
        |reply: &str| format!("sh -c \"read -r line; echo '{}'\"", reply.replace('"', "\\\""));
    for (program, reason) in [
        ("./nothing".to_owned(), "`./nothing` was not found"),
        ("./s.ron".to_owned(), "cannot be started"),
        ("sh -c 'echo no such module >&2; exit 4'".to_owned(), "no such module"),
        (greeting("Starting up"), "write other text to standard error"),
        (greeting(r#"{"version":2}"#), "uses version 2 of the interface"),
        (greeting(r#"{"version":1,"mesages":[]}"#), "did you mean `messages`?"),
        (greeting(r#"{"version":1,"timers":["a","a"]}"#), "`timers` has `a` twice"),
        (greeting(r#"{"version":1,"roles":["leader"]}"#), "has no role `node`"),
    ] {
        assert_contains(&folder.expect(2, &["sweep", "s.ron", "--program", &program]), &[reason]);
    }
}

#[test]
#[ignore = "slow"]
fn an_invalid_program_reply_stops_the_sweep_and_names_the_seed() {
    let zero_timer = r#"echo '[{"do":"set_timer","type":"tick","after":0}]'"#;
    let many = r#"yes '{"do":"print","text":""},' | head -n 10001 | tr -d '\n' | sed 's/^/[/; s/,$/]/'; echo"#;
    for (index, (action, reason)) in [
        ("echo oops", "it sent: oops"),
        ("echo '{}'", "expected an array"),
        (r"printf '[]\n[]\n' | cat", "more than one line for an input"),
        (r#"echo '[{"do":"sned"}]'"#, "did you mean `send`?"),
        (r#"echo '[{"do":"send","to":"n9","type":"ping"}]'"#, "unknown node `n9`"),
        (r#"echo '[{"do":"send","to":"n1","type":"x"}]'"#, "unknown message type `x`"),
        (r#"echo '[{"do":"reply","op":99}]'"#, "no request has the `op` 99"),
        (r#"echo '[{"do":"reply","op":1,"value":0.5}]'"#, "`value`: invalid type"),
        (r"printf '\377\n'", "not UTF-8"),
        (r"yes | tr -d '\n'", "more than 1048576 bytes"),
        (many, "10001 effects exceed the limit"),
        (zero_timer, "stops time"),
    ]
    .into_iter()
    .enumerate()
    {
        let folder = Folder::with_script(&format!("reply{index}"), "", action);
        let printed = folder.expect_with_script(1, &["sweep", "s.ron", "-n", "1000000", "-j", "1"]);
        assert_contains(&printed, &[reason, "on n1 at", "in seed 1,"]);
    }
}

#[test]
fn output_after_the_last_reply_is_an_invalid_reply() {
    let folder = Folder::with_script("leftover", "trap 'echo late' EXIT", ANSWER);
    let printed = folder.expect_with_script(1, &["run", "s.ron"]);
    assert_contains(&printed, &["more than one line for an input", "it sent: late"]);
}

/// With one socket for both streams, the open input would hide the end of the output.
#[test]
fn a_program_that_closes_one_stream_fails_its_seed_without_a_timeout() {
    let timer = r#"echo '[{"do":"set_timer","type":"tick","id":1,"after":1}]'"#;
    for (stream, action) in [
        ("output", "exec >&-; sleep 100".to_owned()),
        ("input", format!("exec <&-; {timer}; sleep 100")),
    ] {
        let folder = Folder::with_script(&format!("closed_{stream}"), "", &action);
        let printed = folder.expect_with_script(1, &["run", "s.ron"]);
        assert_contains(&printed, &[&format!("it closed its standard {stream}")]);
    }
}

#[test]
fn a_program_exit_fails_only_its_seed_and_the_suggested_command_reproduces_it() {
    let action = format!("if [ -e ok ]; then {ANSWER}; else : > ok; echo bye >&2; exit 3; fi");
    let folder = Folder::with_script("exit", "", &action);
    let swept = folder.expect_with_script(5, &["sweep", "s.ron", "-n", "9", "-j", "1"]);
    assert_contains(&swept, &["in 1 of 9 seeds", "exit status: 3", "1 other property holds"]);

    let folder = Folder::with_script("exits", "", "echo bye >&2; exit 3");
    let swept = folder.expect_with_script(1, &["sweep", "s.ron", "-n", "3"]);
    let next = swept.lines().find_map(|line| line.strip_prefix("next      splitbrain")).unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("\"$0\"{next}"), env!("CARGO_BIN_EXE_splitbrain")]);
    let errors = String::from_utf8(shell.current_dir(&folder.0).output().unwrap().stderr).unwrap();
    assert_contains(&errors, &["s@1: the program failed: it ended (exit status: 3)", "bye"]);
}

#[test]
#[ignore = "slow"]
fn a_short_sweep_uses_all_threads_and_its_output_is_independent_of_their_count() {
    let folder = Folder::with_script("threads", "", &format!("echo $$ >> pids; {ANSWER}"));
    let sweep = |more: &[&str]| folder.expect_with_script(0, &[&["sweep", "s.ron"], more].concat());
    let parallel = sweep(&["-n", "50", "-j", "2", "-f", "jsonl"]);
    let mut requests: BTreeMap<String, u32> = BTreeMap::new();
    folder.read("pids").lines().for_each(|pid| *requests.entry(pid.into()).or_default() += 1);
    // The children that handle one request are the new ones that repeat the first seeds.
    assert_eq!(requests.values().filter(|count| **count > 1).count(), 2, "{requests:?}");
    assert_eq!(requests.values().filter(|count| **count == 1).count(), 4, "{requests:?}");
    assert_eq!(parallel, sweep(&["-n", "50", "-j", "1", "-f", "jsonl"]));

    for part in ["1", "2"] {
        let slice = format!("slice:{part}/2");
        folder.write(part, &sweep(&["-n", "515", "--partition", &slice, "-f", "jsonl"]));
    }
    let whole = sweep(&["-n", "515", "-j", "3"]);
    assert_contains(&whole, &["seeds 1 to 515", "PASS"]);
    assert_eq!(folder.expect_with_script(0, &["merge", "1", "2"]), whole);
    // Only the suggested command, at the end, needs the program.
    let without_program = folder.expect(0, &["merge", "1", "2"]);
    assert_eq!(without_program.trim_end(), whole.split_once(" --program").unwrap().0);
}

/// Runs `sweep` with a node program that ignores signals and spawns a child. Asserts that no
/// process outlives the command, and returns its stderr.
fn assert_no_orphan_processes(
    name: &str,
    on_request: &str,
    timeout: &str,
    signal: Option<&str>,
) -> String {
    // Each process inherits the FIFO, so the reader sees EOF only when all have exited.
    let on_start = "exec 3> alive; trap '' TERM HUP INT PIPE; sleep 100 &";
    let folder = Folder::with_script(name, on_start, &format!("echo >&3; {on_request}"));
    let fifo = folder.0.join("alive");
    assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    let writer = File::options().read(true).write(true).open(&fifo).unwrap();
    let mut reader = BufReader::new(File::open(&fifo).unwrap());
    let mut command = folder.command(&["sweep", "s.ron", "-n", "9", "--program-timeout", timeout]);
    let child = command.args(PROGRAM).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    if let Some(signal) = signal {
        reader.read_line(&mut String::new()).unwrap();
        let sent = Command::new("kill").args([signal, &child.id().to_string()]).status();
        assert!(sent.unwrap().success());
    }
    let errors = String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap();
    drop(writer);
    let (done, ended) = channel();
    std::thread::spawn(move || done.send(reader.read_to_end(&mut Vec::new())));
    assert!(
        ended.recv_timeout(Duration::from_secs(20)).is_ok(),
        "{name}: all child processes must exit"
    );
    errors
}

#[test]
#[ignore = "slow"]
fn a_timeout_shows_what_a_descendant_writes_after_its_parent_has_exited() {
    let descendant = r#"sh -c 'trap "sleep 0.05; echo I was here >&2; exit" TERM; sleep 100'"#;
    let folder = Folder::with_script("descendant", "", descendant);
    let output = folder.expect_with_script(1, &["run", "s.ron", "--program-timeout", "1s"]);
    assert_contains(&output, &["did not reply within 1s", "I was here"]);
}

#[test]
#[ignore = "slow"]
fn no_child_outlives_splitbrain() {
    assert_eq!(assert_no_orphan_processes("finished", ANSWER, "60s", None), "");
    let hung = assert_no_orphan_processes("hung", "sleep 100", "2s", None);
    assert_contains(&hung, &["did not reply within 2s", "the request `read` from client1"]);
    for signal in ["-INT", "-KILL"] {
        let errors = assert_no_orphan_processes(signal, "sleep 100", "60s", Some(signal));
        assert!(!errors.contains("did not reply"), "{errors}");
    }
}

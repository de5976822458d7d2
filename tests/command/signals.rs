//! Signals and time limits: an interrupted command promptly reports its partial results.
//!
//! ```text
//!   long command ──Ctrl-C │ SIGTERM │ --time-limit──▶ ends within seconds, with what was found so far
//! ```
//!
//! The commands here would take minutes or hours. The bounds are generous, because test machines
//! are busy.

#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the tests use wall-clock time"
)]

use std::{
    io::{Read, Write},
    path::PathBuf,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

const SWARM: &str = "scenarios/two_phase_commit/swarm.ron";
const WINDOW: &str = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
/// Thirty times the load: a seed takes seconds in a test build.
const HEAVY: [&str; 2] = ["--set", "workload.rate=3000/s"];
/// How long a command may keep running after it is signalled.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

fn output_path(name: &str) -> String {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("signals").join(name).display().to_string()
}

fn start(arguments: &[&str]) -> std::process::Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn send_signal(signal: &str, child: &std::process::Child) {
    let pid = child.id().to_string();
    assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
}

/// Starts a command that is blocked reading its standard input, with its handlers installed.
fn start_blocked() -> std::process::Child {
    let mut child = start(&["sweep", "/dev/stdin", "--out", &output_path("blocked")]);
    // This exceeds a pipe's buffer, so the write returns only after the command began to read.
    child.stdin.as_mut().unwrap().write_all(&vec![b' '; 1 << 21]).unwrap();
    child
}

#[test]
#[ignore = "slow"]
fn a_duplicate_sigterm_does_not_suppress_the_report() {
    let child = start_blocked();
    send_signal("-TERM", &child);
    send_signal("-TERM", &child);
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(130));
    assert!(String::from_utf8(output.stderr).unwrap().contains("interrupted"));
}

#[test]
fn a_repeated_signal_terminates_a_blocked_command() {
    for signal in ["-INT", "-TERM"] {
        let mut child = start_blocked();
        let began = Instant::now();
        while child.try_wait().unwrap().is_none() {
            assert!(began.elapsed() < EXIT_TIMEOUT, "{signal} must stop the command promptly");
            send_signal(signal, &child);
            std::thread::sleep(Duration::from_millis(100));
        }
        assert_eq!(child.wait().unwrap().code(), Some(130));
    }
}

/// Starts a command, sends it `signal` after the delay `after`, and returns its exit code and
/// output. Retries with a shorter delay if the command has already exited.
fn run_and_interrupt(after: Duration, signal: &str, arguments: &[&str]) -> (Option<i32>, String) {
    let mut child = start(arguments);
    std::thread::sleep(after);
    if child.try_wait().unwrap().is_some() {
        assert!(
            after > Duration::from_millis(100),
            "{arguments:?} must run long enough to be signalled"
        );
        return run_and_interrupt(after / 3, signal, arguments);
    }
    send_signal(signal, &child);
    let signalled_at = Instant::now();
    let mut printed = String::new();
    child.stdout.take().unwrap().read_to_string(&mut printed).unwrap();
    child.stderr.take().unwrap().read_to_string(&mut printed).unwrap();
    let code = child.wait().unwrap().code();
    assert!(
        signalled_at.elapsed() < EXIT_TIMEOUT,
        "{arguments:?} must exit promptly after the signal, but took {:?}",
        signalled_at.elapsed()
    );
    (code, printed)
}

#[test]
#[ignore = "slow"]
fn every_long_command_stops_promptly_and_reports_partial_results() {
    let (swept, studied, shrunk) =
        (output_path("swept"), output_path("studied"), output_path("shrunk.ron"));
    let study = "scenarios/studies/abort_by_loss.ron";
    let storm = "scenarios/retry_storm/the_outage_ends_and_the_storm_stays.ron@1";
    let long = ["--set", "run.for=1h", "--set", "workload.until=50min", HEAVY[0], HEAVY[1]];
    let with = |verb, run| [&[verb, run], &long[..]].concat();
    let calm = "scenarios/two_phase_commit/happy_path.ron";
    let first = format!("{calm}@1");
    let (run, loading) = (with("run", calm), with("run", SWARM));
    let (report, replay) = (with("report", &first), with("replay", &first));
    let commands: [(&str, &[&str], &str); 11] = [
        ("-INT", &run, "checks "),
        ("-INT", &loading, "interrupted"),
        ("-TERM", &report, "interrupted after"),
        ("-TERM", &replay, "interrupted after"),
        ("-INT", &["sweep", SWARM, "-n", "100000000", "--out", &swept], "interrupted"),
        (
            "-TERM",
            &["sweep", SWARM, "-n", "100000000", "--out", &swept, HEAVY[0], HEAVY[1]],
            "interrupted",
        ),
        ("-INT", &["study", study, "-n", "100000000", "--fresh", "--out", &studied], "interrupted"),
        ("-TERM", &["ablate", SWARM, "-n", "10000000"], "interrupted"),
        ("-INT", &["matrix", WINDOW, "-k", "40", "--pairs", "1000000"], "interrupted"),
        ("-INT", &["explore", SWARM, "--crashes", "3", "--operations", "4"], "interrupted"),
        ("-INT", &["shrink", storm, "-o", &shrunk], ""),
    ];
    for (signal, arguments, word) in commands {
        let (code, printed) = run_and_interrupt(Duration::from_millis(700), signal, arguments);
        assert_eq!(code, Some(130), "{arguments:?}: {printed}");
        assert!(printed.contains(word), "{arguments:?}: {printed}");
    }
}

#[test]
#[ignore = "slow"]
fn sigterm_interrupts_why_with_exit_code_130() {
    // The budget lets it try every change on a long run.
    let why =
        ["why", "scenarios/cdc/swarm.ron@1", "--set", "workload.rate=600/s", "--budget", "1e9"];
    let (code, printed) = run_and_interrupt(Duration::from_millis(500), "-TERM", &why);
    assert_eq!(code, Some(130), "{printed}");
    assert!(printed.contains("interrupted"), "{printed}");
}

#[test]
#[ignore = "slow"]
fn a_time_limit_interrupts_a_run_in_progress() {
    let out = output_path("limited");
    let began = Instant::now();
    let fixed = ["sweep", SWARM, "-n", "100000", "--time-limit", "2s", "--out", &out];
    let output = start(&[&fixed[..], &HEAVY].concat()).wait_with_output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(began.elapsed() < EXIT_TIMEOUT, "{:?}", began.elapsed());
    assert!(printed.contains("stopped at the time limit"), "{printed}");
}

/// Two processes hold one lock.
const TWO_HOLDERS: &str =
    "{:process 0 :type :invoke :f :acquire} {:process 0 :type :ok :f :acquire}
{:process 1 :type :invoke :f :acquire} {:process 1 :type :ok :f :acquire}";

#[test]
fn an_interrupted_history_check_reports_the_histories_checked_so_far() {
    let first = output_path("lock.edn");
    std::fs::create_dir_all(output_path("")).unwrap();
    std::fs::write(&first, TWO_HOLDERS).unwrap();
    // Standard input never ends.
    let (code, printed) =
        run_and_interrupt(Duration::from_secs(2), "-INT", &["judge", &first, "-"]);
    assert_eq!(code, Some(130), "{printed}");
    assert!(
        printed.contains("VIOLATED") && printed.contains("interrupted: checked 1 of 2"),
        "{printed}"
    );
}

#[test]
fn the_judge_command_reads_all_of_a_named_pipe() {
    let mut child = start(&["judge", "/dev/stdin"]);
    child.stdin.take().unwrap().write_all(TWO_HOLDERS.as_bytes()).unwrap();
    assert_eq!(child.wait_with_output().unwrap().status.code(), Some(1));
}

#[test]
#[ignore = "slow"]
fn an_interrupted_system_does_not_report_its_commits_as_lost() {
    let workload =
        r#"workload=Calls([(to: "shop.checkout", think: "1s", fields: {"order": Unique})])"#;
    let scenario = "scenarios/system/dual_write_repaired.ron";
    let arguments = ["run", scenario, "--set", "run.for=240h", "--set", workload];
    let (code, printed) = run_and_interrupt(Duration::from_millis(1500), "-INT", &arguments);
    assert_eq!(code, Some(130), "{printed}");
    assert!(printed.contains("writes_kept") && !printed.contains("VIOLATED"), "{printed}");
}

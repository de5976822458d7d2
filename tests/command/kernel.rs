//! The simulated kernel under a traced program, with the programs in `tests/kernel`.
//!
//! ```text
//!   conformance   a program prints what it observes ──▶ the same as under Linux, in every seed
//!   repetition    all that could differ is in a file's name ──▶ one hash, however the seeds are run
//!   confinement   listeners and a process of the test ──▶ not reached
//! ```

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod machine_files;
mod sequences;

use crate::{
    programs::Folder,
    traced::{call, command, compile},
};
use serde_json::Value;
use std::{
    io::ErrorKind,
    net::{TcpListener, UdpSocket},
    os::unix::net::UnixListener,
    process::{Command, Stdio},
};

/// Reads only, so that a driver needs to store nothing.
const SCENARIO: &str = r#"Scenario(
    title: "t",
    protocol: Engine(),
    workload: Requests([(at: "5ms", ask: Read(key: 0)), (at: "60ms", ask: Read(key: 0))]),
    faults: [(id: "power", when: At("50ms"), do: Crash(node: "db", down: "1ms"))],
    run: (for: "100ms"),
)"#;

/// Creates a folder with the scenario, and a driver that runs a command at its start.
fn with_command(name: &str, command: &str) -> Folder {
    let folder = Folder::new(&format!("kernel_{name}"));
    folder.write("s.ron", SCENARIO);
    let script = format!("home=$PWD\n{command}\necho ok\nwhile read -r _; do echo ok -; done\n");
    folder.write("driver.sh", &script);
    folder
}

/// Runs a seed of a folder's driver. It recovers no value, which one run does not need.
fn run(folder: &Folder, code: i32, seed: u64, arguments: &[&str]) -> String {
    let address = format!("s.ron@{seed}");
    call(folder, code, &[&["run", &address, "--program", "sh driver.sh"], arguments].concat())
}

/// Compares two outputs of drawn sequences. Describes the first difference in each sequence.
fn differing_sequences(observed: &str, expected: &str) -> Vec<String> {
    let mut observed = observed.split("-- ").skip(1);
    let mut differences = Vec::new();
    for sequence in expected.split("-- ").skip(1) {
        let own = observed.next().unwrap_or_default().lines().chain(["the end"]);
        let mut pairs = own.zip(sequence.lines().chain(["the end"]));
        if let Some((own, of_linux)) = pairs.find(|(own, of_linux)| own != of_linux) {
            let seed = sequence.lines().next().unwrap();
            differences.push(format!("seed {seed}: `{own}`, but on Linux `{of_linux}`"));
        }
    }
    assert!(expected.starts_with("-- "), "the program has run on Linux");
    differences
}

/// Runs a program under Linux and in some seeds, and compares what it prints.
fn assert_conforms(name: &str, seeds: u64) {
    let observe =
        format!(r#"mkdir /tmp/$$ && cd /tmp/$$ && "$home/{name}" >"$home/observed" </dev/null"#);
    let folder = with_command(&format!("{name}_{seeds}"), &observe);
    compile(&folder, &format!("kernel/{name}.c"));
    let mut program = Command::new(folder.0.join(name));
    let native = program.current_dir(&folder.0).stdin(Stdio::null()).output().unwrap();
    assert!(native.status.success(), "{native:?}");

    for seed in 1..=seeds {
        let screen = run(&folder, 0, seed, &["--set", "faults=[]", "--share", "."]);
        assert!(!screen.contains("refused") && !screen.contains("two runs of"), "{screen}");
        assert_eq!(
            folder.read("observed"),
            String::from_utf8_lossy(&native.stdout),
            "{name}@{seed}"
        );
    }
}

/// MariaDB does not sync a log that has the device of `/dev/shm`.
#[test]
fn shared_memory_is_another_file_system_than_the_nodes_folder() {
    let observe = r#"cd /dev/shm; : >new; exec >"$home/observed"
        stat -c %d /dev/shm new - "$SPLITBRAIN_DATA" <new; stat -f -c %t new "$SPLITBRAIN_DATA""#;
    let folder = with_command("devices", &format!("({observe})"));
    run(&folder, 0, 1, &["--set", "faults=[]", "--share", "."]);
    assert_eq!(folder.read("observed"), "2\n2\n2\n1\n1021994\nef53\n");
}

#[test]
fn direct_io_needs_whole_sectors() {
    let observe = r#"for size in 100 4096; do
        dd if=/dev/zero of="$SPLITBRAIN_DATA/file" bs=$size count=1 oflag=direct; echo $?; done >observed"#;
    let folder = with_command("direct", observe);
    run(&folder, 0, 1, &["--set", "faults=[]", "--share", "."]);
    assert_eq!(folder.read("observed"), "1\n0\n");
}

#[test]
fn a_program_observes_the_signals_that_linux_gives_it() {
    assert_conforms("signals", 1);
}

#[test]
#[ignore = "slow"]
fn each_conformance_program_observes_what_it_does_under_linux() {
    for name in ["tcp", "streams", "signals", "time", "processes", "files"] {
        assert_conforms(name, 8);
    }
}

/// Returns the sum of the trace hashes of a sweep, which must find no difference between two runs.
fn sweep_hash(folder: &Folder, jobs: &str, alarm_micros: &str) -> Value {
    let sweep = ["sweep", "s.ron", "-n", "8", "-j", jobs, "-f", "json", "--program", "./hazards"];
    let output =
        command(folder, &sweep).env("SPLITBRAIN_ALARM_MICROS", alarm_micros).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(json[0]["failures"], serde_json::json!([]));
    assert!(json[0]["counts"]["hashes"].is_string(), "{json}");
    json[0]["counts"]["hashes"].clone()
}

#[test]
#[ignore = "slow"]
fn a_seed_repeats_with_any_number_of_threads_and_whenever_the_alarm_rings() {
    let folder = with_command("repetition", "");
    compile(&folder, "kernel/hazards.c");
    let expected = sweep_hash(&folder, "1", "10000");
    // The variable keeps its length, which decides the addresses on the stack.
    for (jobs, alarm_micros) in [("7", "01000"), ("2", "00050")] {
        assert_eq!(
            sweep_hash(&folder, jobs, alarm_micros),
            expected,
            "-j {jobs}, {alarm_micros} µs"
        );
    }
}

#[test]
fn a_program_that_does_not_repeat_is_reported_with_its_first_different_call() {
    let once = r#"[ -f "$home/seen" ] || : >"$home/seen""#;
    let screen = run(&with_command("calls_differ", once), 0, 1, &["--share", "."]);
    assert!(
        screen.contains("warning: the program differs between two runs of s@1: its system call"),
        "{screen}"
    );
    assert!(screen.contains("`newfstatat` by thread 2001 with the result -2 in one"), "{screen}");

    let count = r#"read -r n <count; echo $((n + 1)) >count; echo "$n" >"$SPLITBRAIN_DATA/stamp""#;
    let folder = with_command("bytes_differ", count);
    folder.write("count", "1\n");
    let screen = run(&folder, 0, 1, &["--set", "faults=[]", "--share", "."]);
    assert!(screen.contains("note: two runs of s@1 make the same calls"), "{screen}");
    assert!(screen.contains("the bytes of a write of stamp[0..2]"), "{screen}");
}

#[test]
fn a_difference_names_the_file_of_the_machine_that_has_changed() {
    let folder = with_command(
        "file_changes",
        "read -r _ <steady; read -r _ <growing; printf more >>growing",
    );
    folder.write("steady", "text");
    folder.write("growing", "text");
    let screen = run(&folder, 0, 1, &["--set", "faults=[]", "--share", "."]);
    let named = format!("has changed between them: {}", folder.0.join("growing").display());
    assert!(screen.contains(&named) && !screen.contains("steady"), "{screen}");
}

#[test]
fn the_mounts_are_those_of_the_simulated_machine() {
    let folder = with_command(
        "mounts",
        "(cut -d' ' -f2 /proc/mounts; cut -d' ' -f5 /proc/self/mountinfo) >observed",
    );
    run(&folder, 0, 1, &["--set", "faults=[]", "--share", "."]);
    assert_eq!(folder.read("observed"), "/\n/proc\n/dev/shm\n".repeat(2));
}

#[test]
fn no_listener_and_no_process_outside_the_simulation_is_reached() {
    let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = tcp.local_addr().unwrap().port();
    let udp = UdpSocket::bind(("127.0.0.1", port)).unwrap();
    let mut process = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    // The program's own ids must not include the one that it is given.
    while process.id() < 10_000 && process.id() % 1000 < 10 {
        drop(process.stdin.take());
        process.wait().unwrap();
        process = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    }
    let folder =
        with_command("escape", &format!("./escape {port} listener {} >observed", process.id()));
    let unix = UnixListener::bind(folder.0.join("listener")).unwrap();
    compile(&folder, "kernel/escape.c");

    let screen = run(&folder, 0, 1, &["--share", "."]);
    assert!(screen.contains(&format!("has refused a connection to 127.0.0.1:{port}")), "{screen}");
    let observed = folder.read("observed");
    assert!(observed.lines().count() == 9 && !observed.contains(") = "), "{observed}");

    tcp.set_nonblocking(true).unwrap();
    udp.set_nonblocking(true).unwrap();
    unix.set_nonblocking(true).unwrap();
    let errors = [tcp.accept().err(), udp.recv(&mut [0]).err(), unix.accept().err()];
    assert_eq!(errors.map(|error| error.map(|it| it.kind())), [Some(ErrorKind::WouldBlock); 3]);
    drop(process.stdin.take());
    assert!(process.wait().unwrap().success());
}

#[test]
#[ignore = "slow"]
fn a_machine_that_forbids_tracing_gets_an_error_with_advice() {
    const PTRACE: &str = "101";
    const PROCESS_VM_READV: &str = "310";
    const SECCOMP: &str = "317";
    let folder = with_command("forbidden", "");
    compile(&folder, "engines/confined.c");
    for call in [PTRACE, PROCESS_VM_READV, SECCOMP] {
        let mut confined = Command::new(folder.0.join("confined"));
        confined.arg(env!("CARGO_BIN_EXE_splitbrain")).args([
            "run",
            "s.ron",
            "--program",
            "sh driver.sh",
        ]);
        let output = confined.current_dir(&folder.0).env("ALSO_REFUSED", call).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{call}: {errors}");
        assert!(errors.contains("tracing needs ptrace, seccomp"), "{call}: {errors}");
    }
}

#[test]
#[ignore = "slow"]
fn a_loop_that_counts_is_interrupted_at_the_timeout_if_another_thread_can_end_it() {
    let wait = "trap 'done=1' USR1; (sleep 0.01; kill -s USR1 $$) & until [ \"$done\" ]; do n=$((n + 1)); done";
    let arguments = ["--set", "faults=[]", "--program-timeout", "1s"];
    // The first boot has more time, so the loop is in a request.
    let folder = with_command(
        "preempted",
        &format!("echo ok; read -r _; {wait}; echo ok -; read -r _; echo ok -; exec cat"),
    );
    let screen = run(&folder, 0, 1, &arguments);
    assert!(screen.contains("was interrupted so that others could run"), "{screen}");
}

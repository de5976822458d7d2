//! `Engine`: a program's file calls are traced, whatever the program does.
//!
//! ```text
//!   drivers in sh              mistakes, limits, and the end of every process and folder
//!   tests/engines/calls.c      each way to write and sync
//!   `new engine`               from the planted bug to a green guard
//! ```

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]
#![expect(clippy::disallowed_methods, reason = "it waits for processes")]

mod admin;
mod cache;
mod links;
mod preparation;
mod stories;

use crate::programs::Folder;
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

/// A write, and then a power failure that loses all that is not synced.
const SCENARIO: &str = r#"Scenario(
    title: "t",
    protocol: Engine(value_bytes: 16),
    workload: Requests([(at: "5ms", ask: Write(key: 0, value: 7))]),
    faults: [(id: "power", when: At("50ms"), do: Crash(node: "db", down: "1ms", names: 0, sectors: []))],
    run: (for: "100ms"),
)"#;
const RUN: [&str; 4] = ["run", "s.ron", "--program", "sh driver.sh"];
const SAVE: &str = r#"echo "$value" >"$key"; sync "$key""#;

/// Creates a folder with the scenario, and a driver that keeps each key in a file. For `admin NAME`, it
/// calls the function of that name.
fn with_driver(name: &str, on_open: &str, on_set: &str) -> Folder {
    let folder = Folder::new(&format!("traced_{name}"));
    let script = format!(
        "home=$PWD; cd \"$SPLITBRAIN_DATA\"; echo >>\"$home/boots\"\n{on_open}\necho ok\n\
         while read -r verb key value; do case $verb in\n\
         get) value=; [ ! -f \"$key\" ] || read -r value <\"$key\"; echo \"ok ${{value:--}}\";;\n\
         set) {on_set}; echo ok;;\nadmin) $key; echo ok;;\nclose) echo ok;;\nesac; done\n"
    );
    folder.write("driver.sh", &script);
    folder.write("s.ron", SCENARIO);
    folder
}

/// Runs the scenario with further arguments, and checks that nothing outlives the command.
#[track_caller]
fn run(folder: &Folder, code: i32, arguments: &[&str]) -> String {
    call(folder, code, &[&RUN[..], arguments].concat())
}

/// Returns a command whose scratch folders and processes `leftovers` finds.
pub(crate) fn command(folder: &Folder, arguments: &[&str]) -> Command {
    fs::create_dir_all(folder.0.join("scratch")).unwrap();
    let mut command = folder.command(arguments);
    command.env("TMPDIR", folder.0.join("scratch"));
    command
}

/// Calls splitbrain, and checks that nothing outlives it. Returns both its outputs on one line.
#[track_caller]
pub(crate) fn call(folder: &Folder, code: i32, arguments: &[&str]) -> String {
    let output = command(folder, arguments).output().unwrap();
    let screen = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {screen}");
    assert_eq!(leftovers(folder), [""; 0]);
    screen.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Compiles a program of `tests` into the folder. Rust links with this compiler, so it is present.
pub(crate) fn compile(folder: &Folder, source: &str) {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(source);
    let program = folder.0.join(source.file_stem().unwrap());
    let mut compiler = Command::new("cc");
    assert!(
        compiler
            .arg(&source)
            .args(["-w", "-pthread", "-o"])
            .arg(program)
            .status()
            .unwrap()
            .success()
    );
}

/// Lists the scratch folders and the traced processes of the folder's commands.
fn leftovers(folder: &Folder) -> Vec<String> {
    let scratch = folder.0.join("scratch");
    let variable = format!("TMPDIR={}\0", scratch.display());
    let is_traced = |process: &PathBuf| {
        let environment = fs::read(process.join("environ")).unwrap_or_default();
        let environment = String::from_utf8_lossy(&environment);
        environment.contains(&variable) && environment.contains("SPLITBRAIN_DATA=")
    };
    let entries = |folder: &Path| fs::read_dir(folder).unwrap().flatten().map(|entry| entry.path());
    let found = entries(&scratch).chain(entries(Path::new("/proc")).filter(is_traced));
    found.map(|path| path.display().to_string()).collect()
}

/// Returns the fingerprint of an engine whose recovery answers with this error.
fn fingerprint_of_error(name: &str, error: &str) -> String {
    let on_open = format!("[ ! -f key0 ] || {{ echo 'err {error}'; exec cat >/dev/null; }}");
    let folder = with_driver(name, &on_open, &format!("{SAVE}; sync ."));
    let screen = folder.expect(1, &["sweep", "s.ron", "-n", "1", "--program", "sh driver.sh"]);
    screen.split_whitespace().find(|word| word.starts_with("no_errors/")).unwrap().to_owned()
}

#[test]
fn different_errors_have_different_fingerprints_so_that_a_quarantine_hides_only_one() {
    let checksum = fingerprint_of_error("checksum", "wrong checksum at byte 512");
    assert_eq!(checksum, fingerprint_of_error("offset", "wrong checksum at byte 4096"));
    assert_ne!(checksum, fingerprint_of_error("header", "the header is malformed"));
}

#[test]
#[ignore = "slow"]
fn the_scenario_in_the_book_runs() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("book/src/storage_engines.md");
    let page = fs::read_to_string(path).unwrap();
    let scenario = page.split("```ron\n").nth(1).unwrap().split("```").next().unwrap();
    let folder = with_driver("book", "", SAVE);
    folder.write("s.ron", scenario);
    // The driver is not atomic, and ignores the second pair of a `set`.
    assert!(run(&folder, 1, &[]).contains("crash_consistency"));
}

fn wait_until(mut is_done: impl FnMut() -> bool) {
    for _ in 0..3_000 {
        if is_done() {
            return;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("still waiting after 30 seconds");
}

#[test]
fn a_write_survives_only_with_its_sync_and_under_posix_that_of_its_directory() {
    let synced = with_driver("synced", "", SAVE);
    run(&synced, 0, &[]);
    let lost = run(&synced, 1, &["--set", "file_system=Posix"]);
    assert!(lost.contains("lost the creation of key0"), "{lost}");
    assert!(lost.contains("fails under `Posix`, but not under `Ext4`"), "{lost}");
    run(&with_driver("portable", "", &format!("{SAVE} .")), 0, &["--set", "file_system=Posix"]);

    let lost = run(&with_driver("unsynced", "", r#"echo "$value" >"$key""#), 1, &[]);
    assert!(lost.contains("key 0 is none after the recovery"), "{lost}");
}

#[test]
fn the_story_and_the_export_show_the_run_that_failed_although_no_other_does() {
    // Only the first process of the command writes a wrong value.
    let on_set = format!(r#"[ "$(wc -l <"$home/boots")" -gt 1 ] || value=wrong; {SAVE}"#);
    let folder = with_driver("unrepeatable", "", &on_set);
    let screen = run(&folder, 1, &["--export", "files", "--share", "."]);
    assert!(screen.contains("key 0 is damaged"), "{screen}");
    assert!(screen.contains("has not failed in the same way when it was run again"), "{screen}");
    assert_eq!(folder.read("reports/s/1/files/db/key0"), "wrong\n");
}

#[test]
fn a_sweep_saves_a_failure_that_does_not_repeat() {
    let on_set = format!(r#"[ "$(wc -l <"$home/boots")" -gt 1 ] || value=wrong; {SAVE}"#);
    let folder = with_driver("unrepeatable_sweep", "", &on_set);
    let sweep = ["sweep", "s.ron", "-n", "1", "--artifacts", "kept", "--program", "sh driver.sh"];
    let screen = call(&folder, 1, &[&sweep[..], &["--share", "."]].concat());
    let kept = screen.split(' ').find(|word| word.starts_with("kept/")).unwrap();
    assert!(folder.read(&format!("{kept}/run.txt")).contains("key 0 is damaged"));
    assert_eq!(folder.read(&format!("{kept}/files/db/key0")), "wrong\n");
}

#[test]
fn a_pass_names_the_refused_calls_and_the_files_outside_the_folder() {
    let folder = with_driver("remarks", "ln -s a b; ln -s c d; echo x >/tmp/private", SAVE);
    let expected = [
        "does not model symbolic links, and has refused the call; at most 2 times in a boot",
        "/tmp/private",
    ];
    let screen = run(&folder, 0, &[]);
    assert!(expected.iter().all(|text| screen.contains(text)), "{screen}");

    let sweep = ["sweep", "s.ron", "-n", "2", "-f", "json", "--program", "sh driver.sh"];
    let json: Value =
        serde_json::from_slice(&command(&folder, &sweep).output().unwrap().stdout).unwrap();
    let gaps = json[0]["gaps"].as_array().unwrap().iter().filter(|gap| gap["kind"] == "program");
    let messages: Vec<_> = gaps.map(|gap| gap["message"].as_str().unwrap()).collect();
    assert!(messages.len() == 2 && messages[0].contains(expected[0]), "{json}");
    assert!(messages[1].contains(expected[1]), "{json}");
}

#[test]
fn a_program_whose_files_are_not_all_traced_never_passes() {
    for (name, on_open, on_set, reason) in [
        (
            "elsewhere",
            "cd \"$home\"",
            r#"echo "$value" >"$key""#,
            "has written nothing in its folder",
        ),
        ("outside", "", &format!(r#"{SAVE} "$home/s.ron""#), "which no simulated crash reaches"),
        (
            "link",
            "",
            &format!(r#"{SAVE}; ln "$key" ../other || exit"#),
            "a hard link into or out of",
        ),
        ("pipe", "", &format!(r#"{SAVE}; mkfifo pipe; mv pipe "$key""#), "key0 is missing"),
    ] {
        let screen = run(&with_driver(name, on_open, on_set), 3, &[]);
        assert!(screen.contains(reason), "{name}: {screen}");
    }
}

#[test]
fn a_mistake_in_the_driver_stops_the_command_with_its_reason() {
    for (name, on_open, on_set, reason) in [
        ("nonsense", "echo loading", SAVE, "answered `open` with `loading`"),
        (
            "early_exit",
            "echo no library >&2; exit 4",
            SAVE,
            "code 4 before its first `ok` its last error output: no library",
        ),
        ("chatter", "", "echo saving", "answered `set` with `saving`"),
    ] {
        let screen = run(&with_driver(name, on_open, on_set), 1, &[]);
        assert!(screen.contains(reason), "{name}: {screen}");
    }
    let missing =
        with_driver("missing", "", SAVE).expect(2, &["run", "s.ron", "--program", "./absent"]);
    assert!(missing.contains("`./absent` was not found"), "{missing}");
}

#[test]
fn a_recovery_that_fails_is_the_failure_of_its_seed() {
    let limit = ["--program-timeout", "1s"];
    for (name, on_recovery, reason) in [
        (
            "error",
            "echo err $PWD is locked; exit",
            "`open` returned an error: $SPLITBRAIN_DATA is locked",
        ),
        (
            "abort",
            "echo bad page >&2; kill -s ABRT $$",
            "it died of SIGABRT during `open` its last error output: bad page",
        ),
    ] {
        let folder = with_driver(name, &format!("if [ -f key0 ]; then {on_recovery}; fi"), SAVE);
        let screen = run(&folder, 1, &limit);
        assert!(screen.contains(reason), "{name}: {screen}");
    }
}

#[test]
fn a_recovery_that_hangs_is_killed_and_its_files_can_be_exported() {
    let folder = with_driver("hang", "if [ -f key0 ]; then sleep 60; fi", SAVE);
    let screen = run(&folder, 1, &["--program-timeout", "1s", "--export", "files"]);
    assert!(screen.contains("it did not answer within 1s during `open`"), "{screen}");
    assert_eq!(folder.read("reports/s/1/files/db/key0"), "0000000000000007\n");
}

#[test]
fn an_interrupted_creation_is_a_failure_of_its_own_that_a_setting_excludes() {
    let on_open = "if [ -f header ] && [ ! -s header ]; then echo err no header; exit; fi\n\
                   [ -f header ] || { : >header; sync header; echo v1 >header; sync header; }";
    let folder = with_driver("creation", on_open, SAVE);
    let early =
        r#"(id: "early", when: At("1500us"), do: Crash(node: "db", down: "1ms", sectors: [])), "#;
    folder.write(
        "s.ron",
        &SCENARIO.replace("faults: [", &format!("faults: [{early}")).replace("5ms", "20ms"),
    );
    let screen = run(&folder, 1, &[]);
    assert!(
        screen.contains("atomic_creation: at 0.002s, after a crash before its first"),
        "{screen}"
    );
    run(&folder, 0, &["--set", "protocol.atomic_creation=false"]);
}

#[test]
fn a_clean_close_must_keep_every_write() {
    let closes = ["--set", r#"protocol.closes="100%""#];
    run(&with_driver("close", "", SAVE), 0, &closes);
    let folder = with_driver("lossy_close", "trap 'rm -f key0' EXIT", SAVE);
    run(&folder, 0, &[]);
    let screen = run(&folder, 1, &closes);
    assert!(screen.contains("db closed its engine, and opened it again"), "{screen}");
}

#[test]
fn a_failed_sync_is_reported_once_to_each_open_file_description() {
    let folder = Folder::new("traced_failed_sync");
    compile(&folder, "engines/failed_sync.c");
    let fault = r#"(id: "eio", when: At("2ms"), do: FailForce(node: "db", down: "1ms"))"#;
    folder.write("s.ron", SCENARIO);
    let shared = "other=error again=ok child=error parent=ok ";
    for (way, own) in [
        ("fsync", "write=ok position=6 first=error later=ok copy=ok"),
        ("dsync", "write=error position=0 later=ok copy=ok"),
        ("sync", "write=ok position=6 later=error copy=error"),
    ] {
        folder.write("notes", "");
        let program = format!("./failed_sync {way}");
        let faults = format!("faults=[{fault}]");
        call(
            &folder,
            0,
            &["run", "s.ron", "--set", &faults, "--program", &program, "--share", "."],
        );
        let notes = folder.read("notes");
        assert!(notes.starts_with(&format!("{own} {shared}")), "{way}: {notes}");
    }
}

#[test]
#[ignore = "slow"]
fn a_rename_is_saved_by_fsync_of_its_file_and_saves_no_data() {
    let replace = |before: &str, after: &str| {
        format!(r#"echo "$value" >new; {before}; mv new "$key"; {after}"#)
    };
    let on_open = "[ -f key0 ] || { : >key0; sync key0; }";
    for (name, on_set, codes) in [
        ("fsync", replace("sync new", r#"sync "$key""#), [1, 0]),
        ("fdatasync", replace("sync new", r#"sync --data "$key""#), [1, 1]),
        ("unsynced", replace(":", "sync ."), [0, 1]),
    ] {
        let folder = with_driver(&format!("rename_{name}"), on_open, &on_set);
        run(&folder, codes[0], &["--set", "version=6"]);
        run(&folder, codes[1], &[]);
    }
}

#[test]
fn losing_what_a_power_failure_has_left_is_no_mere_instability() {
    // Each recovery rewrites the value, without a sync.
    let on_open = "[ ! -s key0 ] || { cp key0 new; mv new key0; sync .; }";
    let folder = with_driver("rewrite", on_open, SAVE);
    let second =
        r#"(id: "again", when: At("80ms"), do: Crash(node: "db", down: "1ms", sectors: [])), "#;
    let scenario = SCENARIO.replace("faults: [", &format!("faults: [{second}"));
    folder.write("s.ron", &scenario.replace("Engine(", "Engine(durability: Prefix, "));
    let screen = run(&folder, 1, &[]);
    let loss = "crash_consistency: at 0.081s, the recovery has none of the writes";
    assert!(screen.contains(loss), "{screen}");
}

#[test]
fn a_sync_of_all_files_is_one_sync() {
    let on_set = r#"echo x >other; echo "$value" >"$key"; sync"#;
    let folder = with_driver("sync_of_all", "", on_set);
    let count = |version| {
        let trace = run(&folder, 0, &["--trace", "--set", version]);
        trace.matches(" syncs ").count()
    };
    assert_eq!([count("version=6"), count("version=7")], [3, 1]);
}

fn send_signal(child: &Child, signal: &str) {
    let kill = format!("kill -s {signal} {}", child.id());
    assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
}

#[test]
#[ignore = "slow"]
fn a_pause_of_splitbrain_is_no_hang_of_the_program() {
    let on_set = format!(r#": >"$home/busy"; until [ -f "$home/resumed" ]; do :; done; {SAVE}"#);
    let folder = with_driver("pause", "", &on_set);
    let mut command =
        command(&folder, &[&RUN[..], &["--program-timeout", "2s", "--share", "."]].concat());
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    wait_until(|| folder.0.join("busy").exists());
    send_signal(&child, "STOP");
    std::thread::sleep(Duration::from_secs(3));
    send_signal(&child, "CONT");
    std::thread::sleep(Duration::from_millis(300));
    folder.write("resumed", "");
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[test]
#[ignore = "slow"]
fn no_process_and_no_folder_outlives_a_signal() {
    for signal in ["INT", "KILL"] {
        let folder = with_driver(signal, "", "sleep 60 & while :; do :; done");
        let mut command = command(&folder, &[&RUN[..], &["--program-timeout", "60s"]].concat());
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        wait_until(|| leftovers(&folder).len() == 3);

        send_signal(&child, signal);
        assert_eq!(child.wait().unwrap().code(), (signal == "INT").then_some(130));
        wait_until(|| leftovers(&folder).is_empty());
    }
}

#[test]
#[ignore = "slow"]
fn each_way_to_write_and_sync_has_its_verdict() {
    const PASS: (i32, &str) = (0, "PASS");
    const LOSS: (i32, &str) = (1, "crash_consistency");
    let folder = Folder::new("traced_calls");
    let engines = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/engines");
    compile(&folder, "engines/calls.c");

    let [ext4, posix] = ["file_system=Ext4", "file_system=Posix"];
    let kills = r#"faults=[(id: "kill", when: EachEffect(chance: "5%"), do: Crash(node: Actor, down: "2ms", disk: KeepCache))]"#;
    let often = r#"faults=[(id: "power", when: EachEffect(chance: "5%"), do: Crash(node: Actor, down: "2ms"))]"#;
    let cases = [
        ("fdatasync dsync rwf_dsync dup fork thread fallocate syncfs", ext4, PASS),
        ("msync timed_wait random nested_unsynced modes late_write", ext4, PASS),
        ("shared_memory inode link fallocate_read_only", ext4, PASS),
        ("nested link", posix, PASS),
        ("msync_beside", ext4, PASS),
        ("syncfs_elsewhere syncfs_path", ext4, LOSS),
        ("msync_read_only msync_beside_read_only msync_both_flags", ext4, LOSS),
        ("map_counter boot_id", kills, PASS),
        ("unsynced sync_file_range map_unsynced msync_first_page timer", ext4, LOSS),
        ("late_thread early_answer early_sync", often, LOSS),
        ("nested_unsynced", posix, LOSS),
        ("probe stale_pipe boot_id", ext4, (1, "died of SIGABRT")),
        ("exchange", ext4, (0, "does not model `RENAME_EXCHANGE`")),
        ("mprotect", ext4, (3, "log differs at offset")),
        ("uring", ext4, (3, "does not model `io_uring`")),
        ("link", "version=6", (3, "does not model hard links")),
        ("attribute", ext4, (3, "does not model extended attributes")),
        ("beside", ext4, (3, "has read what an earlier boot wrote to /splitbrain/log")),
    ];
    let scenario = engines.join("power.ron");
    for (ways, setting, (code, text)) in cases {
        for way in ways.split(' ') {
            let program = format!("./calls {way}");
            let sweep = [
                "sweep",
                scenario.to_str().unwrap(),
                "-n",
                "8",
                "--program",
                &program,
                "--set",
                setting,
            ];
            let screen = call(&folder, code, &sweep);
            assert!(screen.contains(text), "{way}: {screen}");
            assert!(!screen.contains("two runs of"), "{way}: {screen}");
        }
    }
}

#[test]
#[ignore = "needs Python"]
fn the_starter_fails_is_shrunk_and_passes_after_its_repair() {
    let folder = Folder::new("traced_starter");
    folder.expect(0, &["new", "engine", "."]);
    let call = |code, line: &str| {
        let arguments: Vec<_> = line.split(' ').chain(["--program", "python3 store.py"]).collect();
        folder.expect(code, &arguments)
    };
    let json: Value = serde_json::from_str(&call(1, "sweep store.ron -n 3 -f json")).unwrap();
    let seed = json[0]["failures"][0]["smallest_seed"].as_str().unwrap();
    call(0, &format!("shrink store.ron@{seed} --guard -o guard.ron"));
    call(1, "run guard.ron");

    folder.write(
        "store.py",
        &folder.read("store.py").replace("# self.file.truncate", "self.file.truncate"),
    );
    call(0, "sweep guard.ron -n 5");
    call(0, r#"sweep store.ron -n 5 --set file_system=Posix --set protocol.closes="2%""#);
}

//! The law: a traced program changes no file of the machine, unless `--share` allows it.
//!
//! ```text
//!   drawn changes of a planted tree ──▶ the tree stays as it was, and the program sees what Linux shows
//! ```
//!
//! Every program here changes only files that its test has created.

use super::{differing_sequences, run, with_command};
use crate::{
    amount::{amount, seed_range},
    programs::assert_contains,
    traced::{call, compile},
};
use std::{
    fs,
    os::unix::fs::{MetadataExt as _, symlink},
    path::Path,
    process::Command,
};

/// Describes all entries below a path. Any change of an entry's metadata moves its `ctime`.
fn describe(path: &Path) -> Vec<String> {
    let metadata = path.symlink_metadata().unwrap();
    let content = metadata.is_file().then(|| fs::read(path).unwrap());
    let changed_at = (metadata.ctime(), metadata.ctime_nsec());
    let mut lines =
        vec![format!("{} {:o} {changed_at:?} {content:?}", path.display(), metadata.mode())];
    if metadata.is_dir() {
        lines
            .extend(fs::read_dir(path).unwrap().flat_map(|entry| describe(&entry.unwrap().path())));
    }
    lines.sort();
    lines
}

/// Returns how many trees the traced program has changed, and the sequences that differ from Linux.
fn change_trees(name: &str, count: u64, shares: &[&str]) -> (usize, Vec<String>) {
    let seeds = seed_range(count);
    let numbers = [seeds.start.to_string(), count.to_string()];
    let change = format!("cd traced && ../changes change {} >../out/observed", numbers.join(" "));
    let folder = with_command(name, &change);
    compile(&folder, "kernel/changes.c");
    let natively = |trees: &str, mode: &str| {
        fs::create_dir_all(folder.0.join(trees)).unwrap();
        let mut program = Command::new(folder.0.join("changes"));
        let output = program.current_dir(folder.0.join(trees)).arg(mode).args(&numbers).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    natively("native", "plant");
    natively("traced", "plant");
    let expected = natively("native", "change");
    fs::create_dir(folder.0.join("out")).unwrap();
    let trees = || seeds.clone().map(|seed| describe(&folder.0.join(format!("traced/{seed}"))));
    let before: Vec<_> = trees().collect();

    run(&folder, 0, 1, &[&["--set", "faults=[]", "--share", "out"], shares].concat());

    let changed = trees().zip(before).filter(|(after, before)| after != before).count();
    (changed, differing_sequences(&folder.read("out/observed"), &expected))
}

#[test]
#[ignore = "slow"]
fn drawn_changes_leave_the_machine_alone_and_look_as_on_linux() {
    let (changed, differing) = change_trees("changes", amount(20, 400), &[]);
    assert_eq!((changed, differing), (0, Vec::new()));
}

/// The command runs its seed twice, so the second run also finds other trees than Linux has.
#[test]
fn a_shared_folder_takes_the_changes_and_so_breaks_the_law() {
    let (changed, differing) = change_trees("shared_changes", 3, &["--share", "traced"]);
    assert_eq!((changed, differing.len()), (3, 3));
}

#[test]
fn no_link_and_no_core_file_leads_out_of_the_private_or_the_shared_files() {
    let command = r#"ln -s "$home/kept/file" /tmp/link; echo new >/tmp/link; echo more >>out/link
        ln kept/file out/hard || cp kept/file out/hard; echo last >>out/hard
        (cd kept; ulimit -c unlimited; sh -c 'kill -s SEGV $$'); cat kept/file >out/observed"#;
    let folder = with_command("links", command);
    for name in ["kept", "out"] {
        fs::create_dir(folder.0.join(name)).unwrap();
    }
    folder.write("kept/file", "old\n");
    symlink("../kept/file", folder.0.join("out/link")).unwrap();
    let before = describe(&folder.0.join("kept"));

    let screen = run(&folder, 0, 1, &["--set", "faults=[]", "--share", "out"]);

    assert_eq!(describe(&folder.0.join("kept")), before);
    assert_eq!(folder.read("out/observed"), "new\nmore\n");
    assert_contains(
        &screen,
        &["kept/file; the machine gets such files only in a folder of `--share`"],
    );
}

#[test]
fn a_power_failure_clears_only_the_folders_in_memory_and_the_export_has_the_rest() {
    let command = r"for file in /run/splitbrain_test /dev/shm/splitbrain_test /tmp/splitbrain_test new; do
        [ ! -e $file ] || echo $file; echo text >$file; done >out/observed";
    let folder = with_command("memory", command);
    fs::create_dir(folder.0.join("out")).unwrap();

    run(&folder, 0, 1, &["--share", "out", "--export", "files"]);

    assert_eq!(folder.read("out/observed"), "/tmp/splitbrain_test\nnew\n");
    assert_eq!(folder.read("reports/s/1/files/db.outside/tmp/splitbrain_test"), "text\n");
    assert!(!folder.0.join("new").exists());
}

#[test]
fn every_run_inherits_what_the_preparation_has_changed_outside_the_folder() {
    let command = r#"if [ "$SPLITBRAIN_PREPARE" ]; then
            mkdir -m 750 made; echo text >made/file; ln -s made/file link; rm gone; exit
        fi; { stat -c %a made; cat link; [ -e gone ] || echo hidden; } >out/observed"#;
    let folder = with_command("inherited", command);
    fs::create_dir(folder.0.join("out")).unwrap();
    folder.write("gone", "");

    run(&folder, 0, 1, &["--set", "protocol.prepare=true", "--share", "out"]);

    assert_eq!(folder.read("out/observed"), "750\ntext\nhidden\n");
    assert!(folder.0.join("gone").exists() && !folder.0.join("made").exists());
}

/// Runs a driver that calls `on_boot` at its start, and `on_request` for each line.
#[track_caller]
fn restart(name: &str, (on_boot, on_request): (&str, &str), code: i32) -> String {
    let serve = format!("{on_boot}; echo ok; while read -r _; do {on_request}; echo ok -; done");
    run(&with_command(name, &serve), code, 1, &[])
}

#[test]
fn a_name_that_an_earlier_boot_has_left_makes_a_run_inconclusive() {
    for (name, commands) in [
        ("listed", ("echo /tmp/* >&2", ": >/tmp/item")),
        ("tested", ("[ -d item ]", "mkdir -p item")),
        ("linked", ("readlink item >&2", "ln -sf 7 item")),
    ] {
        let screen = restart(name, commands, 3);
        assert_contains(&screen, &["has found that an earlier boot created", "item, which no"]);
    }
}

#[test]
fn a_stale_pid_file_and_a_log_leave_a_run_conclusive() {
    restart("pid_file", ("cat pid >&2", "echo $$ >new; sync new; mv new pid"), 0);
    restart("log", (":", "echo text >>log"), 0);
}

#[test]
fn a_shared_folder_must_exist() {
    let folder = with_command("no_share", "");
    for (path, advice) in [("absent", "create the folder first"), ("s.ron", "it is a file")] {
        let arguments = ["run", "s.ron", "--program", "sh driver.sh", "--share", path];
        assert_contains(&call(&folder, 2, &arguments), &[path, advice]);
    }
}

#[test]
fn reading_a_changed_file_through_an_earlier_descriptor_is_inconclusive() {
    let folder = with_command("outdated", "exec 3<file; mv file moved; $CHANGE; read -r _ <&3");
    let script = folder.read("driver.sh");
    folder.write("file", "old\n");
    run(&folder, 0, 1, &["--set", "faults=[]"]);
    folder.write("driver.sh", &script.replace("$CHANGE", "echo new >moved"));
    assert_contains(&run(&folder, 3, 1, &[]), &["reads it through an earlier descriptor"]);
}

//! The law: a drawn sequence of calls on sockets and pipes gives what Linux gives.
//!
//! ```text
//!   tests/kernel/sequences.c ──▶ on Linux's loopback ══ within one host ══ between two hosts
//! ```
//!
//! Its writes have at most 1,000 bytes, so Linux itself repeats every result.

use super::{differing_sequences, run, with_command};
use crate::{
    amount::{amount, seed_range},
    programs::Folder,
    traced::{call, compile},
};
use std::{fs, ops::Range, process::Command};

#[derive(Clone, Copy)]
enum Kernel {
    Correct,
    /// The mutant.
    WithoutShutdown,
}

/// Builds `sequences` for Linux, and `traced` for the simulated kernel.
fn build(folder: &Folder, kernel: Kernel) {
    let mutation = match kernel {
        Kernel::Correct => "",
        Kernel::WithoutShutdown => "int shutdown(int socket, int how) { return 0; }",
    };
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/kernel/sequences.c");
    folder.write("traced.c", &format!("#include \"{source}\"\n{mutation}\n"));
    compile(folder, source);
    compile(folder, folder.0.join("traced.c").to_str().unwrap());
    fs::create_dir(folder.0.join("out")).unwrap();
}

fn arguments_for(seeds: &Range<u64>) -> String {
    format!("{} {}", seeds.start, seeds.end - seeds.start)
}

fn on_linux(folder: &Folder, arguments: &str) -> String {
    let output = Command::new(folder.0.join("sequences")).args(arguments.split(' ')).output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

fn differences_within_a_host(name: &str, seeds: &Range<u64>, kernel: Kernel) -> Vec<String> {
    let arguments = arguments_for(seeds);
    let folder = with_command(name, &format!("./traced {arguments} >out/observed"));
    build(&folder, kernel);
    run(&folder, 0, 1, &["--set", "faults=[]", "--share", "out"]);
    differing_sequences(&folder.read("out/observed"), &on_linux(&folder, &arguments))
}

fn differences_between_hosts(name: &str, seeds: &Range<u64>, kernel: Kernel) -> Vec<String> {
    let arguments = arguments_for(seeds);
    let folder = Folder::new(&format!("kernel_{name}"));
    build(&folder, kernel);
    // A sequence has about 25 steps of 25 ms.
    let seconds = 5 + seeds.end - seeds.start;
    let scenario = format!(
        r#"Scenario(title: "t", protocol: Servers(roles: {{"end": 2}}), run: (for: "{seconds}s"),
            workload: Requests([(at: "200ms", ask: Append(key: 0, value: 7))]))"#
    );
    folder.write("s.ron", &scenario);
    let script = format!(
        r#"if [ $SPLITBRAIN_ROLE = end ]; then
            ./traced {arguments} $((SPLITBRAIN_NUMBER - 1)) 10.0.0.2 >out/$SPLITBRAIN_NAME; exec sleep 1d
        fi
        while read -r _ _ item; do items="$items $item"; echo ok $items; done"#
    );
    folder.write("node.sh", &script);

    call(&folder, 0, &["run", "s.ron", "--program", "sh node.sh", "--share", "out"]);

    let outputs = folder.read("out/end1") + &folder.read("out/end2");
    let mut steps: Vec<_> =
        outputs.split_inclusive('\n').map(|line| line.split_once(' ').unwrap()).collect();
    steps.sort_by_key(|(number, _)| *number);
    let observed: String = steps.into_iter().map(|(_, text)| text).collect();
    differing_sequences(&observed, &on_linux(&folder, &format!("{arguments} tcp")))
}

#[test]
fn drawn_calls_within_a_host_give_what_linux_gives() {
    let seeds = seed_range(amount(60, 2000));
    assert_eq!(differences_within_a_host("one_host", &seeds, Kernel::Correct), [""; 0]);
}

#[test]
fn drawn_calls_between_hosts_give_what_linux_gives() {
    let seeds = seed_range(amount(30, 600));
    assert_eq!(differences_between_hosts("two_hosts", &seeds, Kernel::Correct), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn a_kernel_that_ignores_shutdown_breaks_the_law() {
    let (seeds, mutant) = (1..20, Kernel::WithoutShutdown);
    assert!(!differences_within_a_host("one_mutant", &seeds, mutant).is_empty());
    assert!(!differences_between_hosts("two_mutants", &seeds, mutant).is_empty());
}

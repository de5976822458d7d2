//! Ordinary Python under the simulator: clocks, entropy, threads, logs, lost work and the debugger.
//!
//! ```text
//!   a few lines of a handler ──▶ run │ sweep ──▶ the verdict, a note, or a warning
//! ```
//!
//! `tests/python` covers the variants of each behaviour without the simulator.

use super::{Project, fixture};
use crate::programs::assert_contains;
use std::process::Command;

const NODE: &str = r#"Scenario(
    title: "t",
    protocol: Process(nodes: 1),
    workload: Requests([
        (at: "1ms", ask: Call(to: "go", fields: {})),
        (at: "500ms", ask: Call(to: "go", fields: {})),
    ]),
    faults: [(id: "crash", when: At("100ms"), do: Crash(node: Node("n1"), down: "100ms"))],
    patience: "2s",
    checks: [Rules({"once": AtMostOnce(event: "seen", per: "value")})],
    run: (for: "3s"),
)"#;

const SERVICE: &str = r#"Scenario(
    title: "t",
    protocol: System(services: {"app": (handlers: [
        (on: Request("go"), do: [Program(fields: ["value"], emits: ["seen"])]),
    ])}),
    workload: Calls([(to: "app.go", from: "2s", think: "1s", operations_max: 1)]),
    checks: [Rules({"large": Never(event: (name: "seen", where: {"value": Below(2000)}))})],
    run: (for: "3s"),
)"#;

const IMPORTS: &str = "import asyncio, datetime, logging, threading, time, uuid";

/// Creates a project whose Python node runs `body` for a request before a crash and one after it.
fn node(name: &str, body: &str) -> Project {
    let project = Project::new(name, &[]);
    let body = body.replace('\n', "\n        ");
    let source = format!(
        "{IMPORTS}\nfrom splitbrain import *\nlogging.basicConfig(level='INFO')\n\
         class Mine(Node):\n    events = {{'seen': ['value']}}\n    \
         @on_request\n    async def go(self):\n        {body}\nmain(Mine)\n"
    );
    project.folder.write("node.py", &source);
    project.folder.write("s.ron", NODE);
    project
}

/// Creates a project whose Python service runs `body` for one request, two seconds after boot.
fn service(name: &str, body: &str) -> Project {
    let project = Project::new(name, &[]);
    let body = body.replace('\n', "\n    ");
    let source = format!(
        "{IMPORTS}\nfrom splitbrain.service import *\n\
         @handler('app.go')\nasync def go(ctx):\n    {body}\nmain()\n"
    );
    project.folder.write("node.py", &source);
    project.folder.write("s.ron", SERVICE);
    project
}

#[test]
#[ignore = "needs Python"]
fn uuids_and_dates_are_deterministic_and_uuids_differ_after_a_restart() {
    let body = "self.emit('seen', value=str(uuid.uuid4()))\n\
                logging.info('year %s', datetime.datetime.now().year)";
    let project = node("ordinary_values", body);
    let traced = project.expect(0, "run s.ron --trace");
    assert_eq!(traced.matches("prints: INFO:root:year 1970").count(), 2, "{traced}");
    assert_eq!(traced, project.expect(0, "run s.ron --trace"));
    assert!(!traced.contains("warning"), "{traced}");
}

#[test]
#[ignore = "needs Python"]
fn starting_a_thread_fails_the_seed_even_if_the_error_is_caught() {
    let body = "try: threading.Thread(target=print).start()\nexcept Exception: pass";
    let project = node("ordinary_thread", body);
    assert_contains(
        &project.expect(1, "run s.ron"),
        &["threads, sockets and subprocesses", "in go"],
    );
}

#[test]
#[ignore = "needs Python"]
fn a_handler_that_never_finishes_gets_one_warning() {
    let body = "self.emit('seen', value=self.incarnation)\n\
                if self.incarnation: await asyncio.Event().wait()";
    let project = node("ordinary_stuck", body);
    for command in ["run s.ron", "sweep s.ron -n 3 -j 2"] {
        let printed = project.expect(0, command);
        assert_eq!(
            printed.matches("warning: the handler go never finished").count(),
            1,
            "{printed}"
        );
    }
}

#[test]
#[ignore = "needs Python"]
fn the_monotonic_clock_of_a_service_counts_from_its_boot() {
    let body = "ctx.emit('seen', value=int(time.monotonic() * 1000))";
    let project = service("ordinary_uptime", body);
    project.expect(0, "run s.ron");

    let crash = r#"faults=[(id:"f",when:At("1s"),do:Crash(node:Node("app1"),down:"100ms"))]"#;
    assert_contains(
        &project.expect(1, &format!("run s.ron --set {crash}")),
        &["VIOLATED rules.large"],
    );
}

#[test]
#[ignore = "needs Python"]
fn a_breakpoint_opens_pdb_once_and_disables_the_program_timeout() {
    let body =
        "self.emit('seen', value=0)\nsecret = 6 * 7\nif self.incarnation: breakpoint()\npass";
    let project = node("ordinary_debugger", body);
    assert_contains(&project.expect(1, "run s.ron --trace"), &["SPLITBRAIN_DEBUG=1"]);

    project.folder.write("terminal.py", &fixture("terminal.py"));
    let python = project.program.strip_suffix(" node.py").unwrap();
    let output = Command::new("sh")
        .args(["-c", &format!("{python} terminal.py \"$@\""), "sh", "1", "p secret * 1001"])
        .args([env!("CARGO_BIN_EXE_splitbrain"), "run", "s.ron", "--program", &project.program])
        .args(["--program-timeout", "500ms"])
        .env("SPLITBRAIN_DEBUG", "1")
        .current_dir(&project.folder.0)
        .output()
        .unwrap();
    let shown = String::from_utf8(output.stdout).unwrap();
    assert_contains(&shown, &["go()", "42042", "VIOLATED"]);
    assert_eq!((output.status.code(), shown.matches("(Pdb) ").count()), (Some(1), 2), "{shown}");
}

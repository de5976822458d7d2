//! The server answers only its own page, within limits of size and time.
//!
//! ```text
//!   a valid request ──one part changed──▶ refused ──▶ the server still answers
//! ```

use super::Server;
use serde_json::json;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{Shutdown, TcpStream},
    process::Command,
    time::Duration,
};

/// Sends a `list` API request with `old` replaced by `new` in the raw HTTP, and returns the status.
fn status_with(server: &Server, old: &str, new: &str) -> u16 {
    let valid = server.post(&json!({ "type": "list" }));
    assert!(valid.contains(old), "{old}");
    let (status, _, body) = server.exchange(&valid.replace(old, new));
    assert_eq!(body.contains("happy_path"), status == 200, "{new}");
    status
}

fn get(server: &Server, path: &str) -> (u16, String, String) {
    server.exchange(&format!("GET {path} HTTP/1.1\r\nHost: {}\r\n\r\n", server.host))
}

#[test]
fn a_request_needs_the_token_of_this_server() {
    let (server, other) = (Server::start(&[]), Server::start(&[]));
    let token = &server.token;
    assert!(server.host.starts_with("127.0.0.1:") && token.len() == 32);
    assert_eq!(status_with(&server, token, token), 200);
    assert_eq!(status_with(&server, &format!("/{token}"), ""), 403);
    for wrong in ["", &token[..31], &format!("{token}0"), &other.token] {
        assert_eq!(status_with(&server, token, wrong), 403, "{wrong}");
    }
    for path in ["/", "/index.html"] {
        let (status, head, body) = get(&server, path);
        assert!(status == 403 && !(head + &body).contains(token), "{path}");
    }
}

#[test]
fn a_request_with_a_foreign_host_or_origin_header_is_rejected() {
    let server = Server::start(&[]);
    let host = &server.host;
    assert_eq!(status_with(&server, "127.0.0.1", "localhost"), 200);
    // After DNS rebinding, Host and Origin agree with each other.
    for name in ["other.invalid", "127.0.0.1.other.invalid", "localhost:1@other.invalid"] {
        assert_eq!(status_with(&server, "127.0.0.1", name), 403, "{name}");
    }
    assert_eq!(status_with(&server, &format!("Host: {host}\r\n"), ""), 403);
    for origin in ["http://other.invalid", "http://127.0.0.1:1", &format!("https://{host}"), "null"]
    {
        assert_eq!(status_with(&server, &format!("http://{host}"), origin), 403, "{origin}");
    }
}

#[test]
#[ignore = "slow"]
fn oversized_and_malformed_requests_are_refused() {
    let server = Server::start(&[]);
    let large = server.post(&json!({ "type": "run", "text": " ".repeat(1 << 20) }));
    let (status, _, body) = server.exchange(&large);
    assert!(status == 413 && body.contains("exceeds 1048576 bytes"), "{body}");
    assert_eq!(status_with(&server, "Length: 15", &format!("Length: {}", u64::MAX)), 413);
    assert_eq!(status_with(&server, "Length: 15", "Length: -1"), 400);
    assert_eq!(
        status_with(&server, "Origin", &format!("X: {}\r\nOrigin", "x".repeat(1 << 17))),
        431
    );
    assert_eq!(status_with(&server, "HTTP/1.1", "nonsense"), 400);
    assert!(server.error(json!({ "type": "fly" })).starts_with("invalid request"));
    assert!(
        server.error(json!({ "type": "run", "text": "", "seed": "-1" })).contains("not a seed")
    );
    let find = json!({ "type": "find", "text": "", "from": "1", "count": 100_001 });
    assert!(server.error(find).contains("from 1 to 100000"));
    assert_eq!(status_with(&server, "POST", "POST"), 200);
}

#[test]
#[ignore = "slow"]
fn idle_connections_do_not_delay_a_request() {
    let server = Server::start(&[]);
    let valid = server.post(&json!({ "type": "list" }));
    // Nothing, half a head, half a body, and a refused request whose client stays.
    let starts = ["", &valid[..10], &valid[..valid.len() - 1], "GET / HTTP/1.1\r\n\r\n"];
    let idle: Vec<_> = starts.iter().cycle().take(100).map(|it| server.connect(it)).collect();
    // The server gives up on an idle connection only after 10 s.
    let answer = |mut stream: &TcpStream| {
        stream.set_read_timeout(Some(Duration::from_secs(8))).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).map(|_| response).unwrap()
    };
    assert!(answer(&server.connect(&valid)).contains("happy_path"));
    assert_eq!(answer(&idle[0]), "", "the oldest connection is closed");
    let mut slow = &idle[98];
    slow.write_all(b"}").unwrap();
    assert!(answer(slow).contains("happy_path"), "a recent connection stays open");
}

#[test]
fn only_embedded_files_are_served() {
    let server = Server::start(&[]);
    let file = |name: &str| get(&server, &format!("/{}/{name}", server.token));
    let (status, head, body) = file("");
    assert!(status == 200 && body.contains("<html"));
    assert!(head.contains("text/html") && head.contains("default-src 'none'"), "{head}");
    assert!(file("report/viewer.js").2.contains("\nexport function createViewer"));
    for name in ["Cargo.toml", "../Cargo.toml", "../mod.rs", "report/../../../Cargo.toml"] {
        assert_eq!(file(name).0, 404, "{name}");
    }
    let own_file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/two_phase_commit/swarm");
    assert!(server.error(json!({ "type": "open", "name": own_file })).contains("no scenario"));
}

#[test]
fn a_scenario_cannot_start_a_program() {
    let server = Server::start(&[]);
    let text = server.open("two_phase_commit/happy_path");
    let action = json!({ "type": "set", "path": "protocol", "value": "Process()" });
    let text = server.edit(&text, action);
    let response = server.call(json!({ "type": "run", "text": text, "program": "true" }));
    assert!(response["run"].is_null());
    assert!(response["diagnostics"].to_string().contains("no program is given"), "{response}");
}

#[test]
fn a_runaway_run_stops_at_the_time_limit() {
    // The time limit must come before the event limit on any machine.
    let (server, text) = endless_run("1ms");
    for kind in ["run", "inspect", "shrink", "why"] {
        let request = json!({ "type": kind, "text": text, "event": u32::MAX, "node": "c" });
        assert!(server.error(request).contains("exceeded the time limit"), "{kind}");
    }
    let (server, text) = endless_run("100ms");
    let find = server.call(json!({ "type": "find", "text": text, "from": "1", "count": 9 }));
    assert_eq!(find, json!({ "tried": 0, "found": null }));
    // These two sections make the loader simulate the scenario.
    for section in ["swarm: PerSeed", "chaos: ()"] {
        let text = text.replace("checks:", &format!("{section}, checks:"));
        let error = server.error(json!({ "type": "run", "text": text }));
        assert!(error.contains("exceeded the time limit"), "{section}");
    }
}

/// Returns a server with a time limit, and a scenario of more than 20 million events.
fn endless_run(time_limit: &str) -> (Server, String) {
    let server = Server::start(&["--time-limit", time_limit]);
    let text = server.open("two_phase_commit/happy_path");
    let lengthen = |text: String, field: &str, value: &str| {
        let (before, rest) = text.split_once(&format!("{field}: \"")).unwrap();
        format!("{before}{field}: \"{value}\"{}", rest.split_once('"').unwrap().1)
    };
    (server, lengthen(lengthen(text, "until", "99999s"), "for", "100000s"))
}

#[test]
#[ignore = "slow"]
fn a_run_with_too_many_events_is_refused() {
    let (server, text) = endless_run("1000s");
    for kind in ["run", "inspect", "why"] {
        let error =
            server.error(json!({ "type": kind, "text": text, "event": u32::MAX, "node": "c" }));
        let parts = ["limit of 500000 events", "`run.for`", "`splitbrain run`"];
        assert!(parts.iter().all(|part| error.contains(part)), "{kind}: {error}");
    }
}

#[test]
fn an_oversized_explain_term_is_rejected_and_diagnostics_are_capped() {
    let server = Server::start(&[]);
    let error = server.error(json!({ "type": "explain", "term": "x".repeat(900_000) }));
    assert_eq!(error, "a term has at most 200 bytes");
    let steps: Vec<String> = (0..150).map(|number| number.to_string()).collect();
    let ablate = format!("ablate: {steps:?}, checks:");
    let text = server.open("two_phase_commit/happy_path").replace("checks:", &ablate);
    let response = server.call(json!({ "type": "run", "text": text }));
    assert_eq!(response["diagnostics"].as_array().unwrap().len(), 100);
    assert_eq!(response["omitted"], 50);
}

#[test]
fn a_seed_search_stops_when_the_client_disconnects() {
    let server = Server::start(&["--time-limit", "1000s"]);
    let text = server.open("two_phase_commit/happy_path");
    let find = json!({ "type": "find", "text": text, "from": "1", "count": 100_000 });
    let mut stream = BufReader::new(server.connect(&server.post(&find)));
    assert!((&mut stream).lines().any(|line| line.unwrap().contains("progress")));
    // A half-close looks like a disconnect to the server, but lets the test read the response.
    stream.get_ref().shutdown(Shutdown::Write).unwrap();
    let mut rest = String::new();
    stream.read_to_string(&mut rest).unwrap();
    let response: serde_json::Value = serde_json::from_str(rest.lines().last().unwrap()).unwrap();
    assert!(response["tried"].as_u64().unwrap() < 100_000, "{response}");
}

#[test]
#[ignore = "slow"]
fn a_port_in_use_and_an_unknown_scenario_are_usage_errors() {
    let server = Server::start(&[]);
    let port = server.host.rsplit(':').next().unwrap();
    for (arguments, message) in [
        (&["--port", port][..], "choose another --port"),
        (&["hapy_path"], "there is no scenario"),
        (&["--set", "a=1"], "name one"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let output = command.arg("play").args(arguments).output().unwrap();
        assert_eq!(output.status.code(), Some(2));
        assert!(String::from_utf8_lossy(&output.stderr).contains(message), "{output:?}");
    }
}

#[test]
#[ignore = "slow"]
fn play_exits_with_5_if_the_given_trace_hash_does_not_match() {
    let server = Server::start(&["two_phase_commit/happy_path@3"]);
    let hash = server.run_initial()["run"]["hash"].take();
    let address = |seed| format!("two_phase_commit/happy_path@{seed}-{}", hash.as_str().unwrap());
    Server::start(&[&address(3)]);
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    assert_eq!(command.args(["play", &address(4)]).output().unwrap().status.code(), Some(5));
}

#[test]
#[cfg(unix)]
fn an_interrupt_stops_the_server() {
    let mut server = Server::start(&[]);
    let _idle = server.connect("");
    let pid = server.child.id().to_string();
    assert!(Command::new("kill").args(["-INT", &pid]).status().unwrap().success());
    assert_eq!(server.child.wait().unwrap().code(), Some(130));
}

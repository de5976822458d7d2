//! `splitbrain play`: a server that the test starts, and a minimal HTTP client for it.
//!
//! ```text
//!   cards       what the nodes' cards show
//!   exercises   the requests of the exercise view
//!   guards      the token, Host, Origin, and the limits of size and time
//!   requests    every request of the page, compared with the command line
//!   stories     stories, keys, the length of faults, links, and the cards of a `System`
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod cards;
mod exercises;
mod guards;
mod requests;
mod stories;

use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    process::{Child, Command, Stdio},
};

/// A running `play`, which is killed when this is dropped.
pub(crate) struct Server {
    child: Child,
    /// `127.0.0.1:PORT`.
    host: String,
    token: String,
}

impl Server {
    fn start(arguments: &[&str]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        Self::of(command.current_dir(env!("CARGO_MANIFEST_DIR")).arg("play").args(arguments))
    }

    /// Spawns a `play` command, and reads the server's address from its output.
    pub(crate) fn of(command: &mut Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut url = String::new();
        BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut url).unwrap();
        let address = url.strip_prefix("http://").expect("`play` prints its address");
        let (host, token) = address.trim_end_matches(['/', '\n']).split_once('/').unwrap();
        Self { child, host: host.to_owned(), token: token.to_owned() }
    }

    /// Returns a valid HTTP request for the API.
    fn post(&self, request: &Value) -> String {
        let (Self { host, token, .. }, body) = (self, request.to_string());
        let length = body.len();
        format!(
            "POST /{token}/api HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\n\
             Content-Length: {length}\r\n\r\n{body}"
        )
    }

    fn connect(&self, http: &str) -> TcpStream {
        let mut stream = TcpStream::connect(&self.host).unwrap();
        stream.write_all(http.as_bytes()).unwrap();
        stream
    }

    /// Sends a raw HTTP request, and returns the response's status, headers and body.
    fn exchange(&self, http: &str) -> (u16, String, String) {
        let mut response = String::new();
        self.connect(http).read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), head.to_owned(), body.to_owned())
    }

    /// Sends an API request, and returns the JSON lines of the reply: progress updates, then the
    /// result.
    fn lines(&self, request: &Value) -> Vec<Value> {
        let (status, _, body) = self.exchange(&self.post(request));
        assert_eq!(status, 200, "{body}");
        body.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Sends an API request that must succeed, and returns its result.
    #[track_caller]
    pub(crate) fn call(&self, request: Value) -> Value {
        let response = self.lines(&request).pop().unwrap();
        assert_eq!(response["error"], Value::Null);
        response
    }

    /// Sends an API request that must fail, and returns its error message.
    #[track_caller]
    fn error(&self, request: Value) -> String {
        let response = self.lines(&request).pop().unwrap();
        response["error"].as_str().expect("the request fails").to_owned()
    }

    /// Returns the text of the bundled scenario `name`.
    fn open(&self, name: &str) -> String {
        string(&self.call(json!({ "type": "open", "name": name }))["text"])
    }

    /// Applies an edit action to a scenario's text, and returns the new text.
    #[track_caller]
    fn edit(&self, text: &str, action: Value) -> String {
        string(&self.call(json!({ "type": "edit", "text": text, "action": action }))["text"])
    }

    /// Runs seed 1 of a valid scenario.
    #[track_caller]
    fn run(&self, text: &str) -> Value {
        let mut response = self.call(json!({ "type": "run", "text": text }));
        assert!(response["run"].is_object(), "{}\n{text}", response["diagnostics"]);
        response["run"].take()
    }

    /// Runs the scenario that was passed to `play` on the command line.
    pub(crate) fn run_initial(&self) -> Value {
        let mut request = self.call(json!({ "type": "list" }))["initial"].take();
        request["type"] = "run".into();
        self.call(request)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

#[track_caller]
fn string(value: &Value) -> String {
    value.as_str().expect("the value is a string").to_owned()
}

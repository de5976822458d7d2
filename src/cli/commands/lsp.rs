//! `lsp`: a language server for scenario files, on stdin and stdout.
//!
//! ```text
//!   didOpen · didChange ──▶ documents ──when no message waits──▶ publishDiagnostics
//!   completion · hover · codeAction ──▶ editor ──▶ response
//! ```
//!
//! One thread answers all messages in order, and clients send the whole text with each change.
//! Loading takes milliseconds, so nothing is cached. The server writes no file and starts no program.

mod document;
mod messages;
mod transport;

use self::{document::Document, transport::Incoming};
use crate::{
    cli::{
        prelude::*,
        support::{panics::catch_panic, threads::with_time_limit},
    },
    engine::sim::cancel::CANCELLED_MESSAGE,
    scenario::registry::Registry,
    teaching::editor,
};
use lsp_server::{ErrorCode, Message, Notification, Request};
use serde_json::{Value, json};
use std::{cell::OnceCell, collections::BTreeMap, io, sync::mpsc::Receiver};

/// The time for the fault-free runs with which the loader calibrates random faults and latencies.
const LOAD_TIME_MAX: std::time::Duration = std::time::Duration::from_secs(1);

/// Arguments of `lsp`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Use stdin and stdout, which is the default. Some editors pass this flag.
    #[arg(long = "stdio")]
    _stdio: bool,
}

pub(crate) fn lsp(environment: &Environment<'_>) -> Code {
    let (incoming, reader) = transport::listen();
    let mut server = Server {
        registry: environment.registry,
        incoming,
        write_error: OnceCell::new(),
        phase: Phase::Uninitialized,
        client: messages::Client::default(),
        documents: BTreeMap::new(),
    };
    let code = server.serve();
    let read = reader.join().expect("the reader does not panic");
    match server.write_error.take().map_or(read, Err) {
        Ok(()) => code,
        Err(error) => environment.usage_error(&format!(
            "failed to talk to the editor: {error}\n`splitbrain lsp` is started by an editor, and \
             speaks the Language Server Protocol"
        )),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Uninitialized,
    Running,
    ShutDown,
}

struct Server<'a> {
    registry: &'a Registry,
    incoming: Receiver<Incoming>,
    write_error: OnceCell<io::Error>,
    phase: Phase,
    client: messages::Client,
    /// The open files, by URI.
    documents: BTreeMap<String, Document>,
}

impl Server<'_> {
    /// Handles messages until `exit` or the end of the input.
    fn serve(&mut self) -> Code {
        while let Some(message) = self.next_message() {
            match message {
                Ok(Message::Request(request)) => {
                    let result = self.answer(&request);
                    self.respond(&json!(request.id), result);
                }
                Ok(Message::Notification(Notification { method, .. })) if method == "exit" => break,
                Ok(Message::Notification(notification)) if self.phase == Phase::Running => {
                    self.update(&notification);
                }
                Ok(Message::Notification(_) | Message::Response(_)) => {}
                Err(error) => self.respond(&Value::Null, Err(error)),
            }
        }
        // The protocol prescribes these two exit codes.
        if self.phase == Phase::ShutDown { Code::AsExpected } else { Code::NotAsExpected }
    }

    /// Waits for a message. Meanwhile it publishes diagnostics, so fast typing skips outdated texts.
    fn next_message(&mut self) -> Option<Incoming> {
        loop {
            if let Ok(message) = self.incoming.try_recv() {
                return Some(message);
            }
            let changed = self.documents.iter_mut().find(|(_, document)| document.is_changed);
            let Some((uri, document)) = changed else {
                return self.incoming.recv().ok();
            };
            document.is_changed = false;
            let uri = uri.clone();
            self.publish_diagnostics(&uri);
        }
    }

    fn answer(&mut self, request: &Request) -> Result<Value, (ErrorCode, String)> {
        let Request { method, params, .. } = request;
        match (self.phase, method.as_str()) {
            (Phase::Uninitialized, "initialize") => {
                self.client = messages::Client::new(&params["capabilities"]);
                self.phase = Phase::Running;
                Ok(messages::capabilities())
            }
            (Phase::Uninitialized, _) => {
                Err((ErrorCode::ServerNotInitialized, "send `initialize` first".to_owned()))
            }
            (Phase::ShutDown, _) | (_, "initialize") => {
                Err((ErrorCode::InvalidRequest, format!("it is too late for `{method}`")))
            }
            (_, "shutdown") => {
                self.phase = Phase::ShutDown;
                self.documents.clear();
                Ok(Value::Null)
            }
            (_, "textDocument/completion") => self.at_cursor(params, &|document, offset| {
                let found = editor::complete(self.registry, &document.text, offset);
                self.client.completions(document, &found)
            }),
            (_, "textDocument/hover") => self.at_cursor(params, &|document, offset| {
                let found = editor::hover(self.registry, &document.text, offset);
                found.map_or(Value::Null, |(span, doc)| self.client.hover(document, span, &doc))
            }),
            (_, "textDocument/codeAction") => self.code_actions(params),
            _ => Err((ErrorCode::MethodNotFound, format!("`{method}` is not supported"))),
        }
    }

    fn at_cursor(
        &self,
        params: &Value,
        answer: &dyn Fn(&Document, usize) -> Value,
    ) -> Result<Value, (ErrorCode, String)> {
        let invalid = |message: &str| (ErrorCode::InvalidParams, message.to_owned());
        let uri = params["textDocument"]["uri"].as_str();
        let uri = uri.ok_or_else(|| invalid("`textDocument` needs a `uri`"))?;
        // An editor may ask about a file that it has not opened, or has just closed.
        let Some(document) = self.documents.get(uri) else { return Ok(Value::Null) };
        let offset = document.offset(&params["position"]);
        let offset =
            offset.ok_or_else(|| invalid("`position` needs a `line` and a `character`"))?;
        catch_panic(|| answer(document, offset))
            .map_err(|panic| (ErrorCode::InternalError, bug_message(&panic)))
    }

    fn update(&mut self, Notification { method, params }: &Notification) {
        let Some(uri) = params["textDocument"]["uri"].as_str() else { return };
        let text = match method.as_str() {
            "textDocument/didOpen" => params["textDocument"]["text"].as_str(),
            "textDocument/didChange" => {
                params["contentChanges"].as_array().and_then(|all| all.last()?["text"].as_str())
            }
            "textDocument/didSave" => {
                // An open study may use the saved file.
                self.documents.values_mut().for_each(|document| document.is_changed = true);
                None
            }
            "textDocument/didClose" => {
                self.documents.remove(uri);
                self.notify(PUBLISH, json!({ "uri": uri, "diagnostics": [] }));
                None
            }
            _ => None,
        };
        if let Some(text) = text {
            let version = params["textDocument"]["version"].as_i64();
            self.documents.insert(uri.to_owned(), Document::new(text, version));
        }
    }

    /// Returns the quick fixes of the diagnostics that touch a range.
    fn code_actions(&self, params: &Value) -> Result<Value, (ErrorCode, String)> {
        let uri = params["textDocument"]["uri"].as_str().unwrap_or_default();
        let Some(document) = self.documents.get(uri) else { return Ok(Value::Null) };
        let [Some(start), Some(end)] =
            ["start", "end"].map(|it| document.offset(&params["range"][it]))
        else {
            return Err((
                ErrorCode::InvalidParams,
                "`range` needs a `start` and an `end`".to_owned(),
            ));
        };
        let mut findings = self.findings(uri);
        findings.retain(|it| it.diagnostic.span.start <= end && start <= it.diagnostic.span.end);
        Ok(findings.iter().flat_map(|it| messages::quick_fixes(uri, document, it)).collect())
    }

    fn findings(&self, uri: &str) -> Vec<editor::Finding> {
        let document = &self.documents[uri];
        let read = |path: &str| document::read_beside(uri, path);
        let load = || catch_panic(|| editor::findings(self.registry, &document.text, &read));
        with_time_limit(LOAD_TIME_MAX, load).unwrap_or_else(|panic| {
            // Only a valid scenario is simulated, so a cancelled one has no errors.
            if panic != CANCELLED_MESSAGE {
                self.notify(
                    "window/logMessage",
                    json!({ "type": 1, "message": bug_message(&panic) }),
                );
            }
            Vec::new()
        })
    }

    fn publish_diagnostics(&self, uri: &str) {
        let document = &self.documents[uri];
        let found = self.findings(uri);
        let all: Value =
            found.iter().map(|it| messages::diagnostic(uri, document, &it.diagnostic)).collect();
        self.notify(
            PUBLISH,
            json!({ "uri": uri, "version": document.version, "diagnostics": all }),
        );
    }

    fn notify(&self, method: &str, params: Value) {
        self.send(json!({ "method": method, "params": params }));
    }

    fn respond(&self, id: &Value, result: Result<Value, (ErrorCode, String)>) {
        self.send(match result {
            Ok(result) => json!({ "id": id, "result": result }),
            Err((code, message)) => {
                json!({ "id": id, "error": { "code": code as i32, "message": message } })
            }
        });
    }

    fn send(&self, mut message: Value) {
        message["jsonrpc"] = "2.0".into();
        if let Err(error) = transport::write(&message) {
            _ = self.write_error.set(error);
        }
    }
}

const PUBLISH: &str = "textDocument/publishDiagnostics";

fn bug_message(panic: &str) -> String {
    format!("a bug in splitbrain {}: {panic}", env!("CARGO_PKG_VERSION"))
}

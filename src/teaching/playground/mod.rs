//! The playground's back end: one stateless function from a JSON request to a JSON response.
//!
//! ```text
//!   page ──backend.js──┬── HTTP ──▶ splitbrain play ──┬──▶ respond ──▶ list · open · run · inspect
//!                      └── Web Worker ──▶ WebAssembly ┘                edit · find · shrink · why · explain
//! ```
//!
//! A request carries the scenario's text and the seed, and every action on the page is an edit of
//! that text. A session with a paused simulation would save reruns, but its state could not be
//! shared as a URL or run on the command line. A request cannot name a file or a program.
//!
//! Limits: requests and responses belong to the page of the same version, and may change with it.

mod cards;
mod edit;
mod exercises;
mod faults;
pub(crate) mod files;
mod outline;
mod run;
mod scenarios;
mod search;
mod settings;
mod story;
mod typing;

use crate::{
    base::{ids::Seed, text::source::EditedText},
    engine::sim::{
        cancel::{CANCELLED_MESSAGE, has_stopped},
        limits::{MemoryLimit, RecordingLimit},
    },
    scenario::{
        load::{LoadError, load},
        plan::Plan,
        registry::Registry,
    },
    search::shrink::CapturedRun,
    teaching::manual,
};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::json;

/// The maximum size of a request.
pub(crate) const REQUEST_BYTES_MAX: usize = 1 << 20;

/// The size of the largest run. It bounds the memory of a request.
const RUN_LIMIT: RecordingLimit = RecordingLimit { entries: 500_000, text_bytes: 100_000_000 };

/// The maximum length of a term to explain.
const TERM_BYTES_MAX: usize = 200;

const TIME_LIMIT_MESSAGE: &str =
    "the run exceeded the time limit: shorten `run.for` or lower the load";

/// Answers one request of the playground's page.
///
/// Both texts are JSON. A request that fails yields `{"error": "…"}`. Searches call `on_progress`
/// with the work done and its upper bound.
///
/// ```
/// use splitbrain::{playground::respond, prelude::Registry};
///
/// let request = r#"{"type": "open", "name": "two_phase_commit/happy_path"}"#;
/// assert!(respond(&Registry::built_in(), request, |_, _| {}).contains("TwoPhaseCommit"));
/// ```
///
/// # Panics
/// A panic in a protocol is not caught, because WebAssembly cannot unwind.
pub fn respond(registry: &Registry, request: &str, on_progress: fn(u64, u64)) -> String {
    let catch = |work: &mut dyn FnMut()| {
        work();
        Ok(())
    };
    Backend { registry, catch, on_progress, initial: None }.respond(request)
}

/// Formats the response to a request that failed.
pub(crate) fn error_response(message: &str) -> String {
    json!({ "error": message }).to_string()
}

/// The parts of a back end that differ between the server and WebAssembly.
pub(crate) struct Backend<'a> {
    pub(crate) registry: &'a Registry,
    /// Calls a closure, and converts a panic to its message.
    pub(crate) catch: fn(&mut dyn FnMut()) -> Result<(), String>,
    pub(crate) on_progress: fn(u64, u64),
    /// The run that the page shows first.
    pub(crate) initial: Option<Subject>,
}

/// The scenario and the seed that a request is about.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Subject {
    #[serde(default = "default_name")]
    pub(crate) name: String,
    pub(crate) text: String,
    #[serde(default)]
    pub(crate) seed: SeedText,
}

fn default_name() -> String {
    "scenario".to_owned()
}

/// A seed as a decimal string, because JavaScript's numbers have only 53 bits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SeedText(pub(crate) Seed);

impl Default for SeedText {
    fn default() -> Self {
        Self(Seed(1))
    }
}

impl Serialize for SeedText {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for SeedText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let invalid = |_| format!("`{text}` is not a seed: write a number from 0 to {}", u64::MAX);
        text.parse().map(|seed| Self(Seed(seed))).map_err(invalid).map_err(D::Error::custom)
    }
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Request {
    List,
    Open { name: String },
    Run(run::RunRequest),
    Inspect(cards::InspectRequest),
    Cards(cards::CardsRequest),
    Edit(edit::EditRequest),
    Find(search::FindRequest),
    Shrink(search::FailureRequest),
    Why(search::FailureRequest),
    Follow(story::FollowRequest),
    Explain { term: String },
    Exercises,
    Exercise { id: String },
    Editable(exercises::PartRequest),
    Verify(exercises::PartRequest),
    Complete(typing::CursorRequest),
    Hover(typing::CursorRequest),
}

impl Backend<'_> {
    pub(crate) fn respond(&self, request: &str) -> String {
        let response = RUN_LIMIT.apply(|| self.guarded(|| self.dispatch(request)));
        response.and_then(|response| response).unwrap_or_else(|message| error_response(&message))
    }

    fn dispatch(&self, request: &str) -> Result<String, String> {
        if request.len() > REQUEST_BYTES_MAX {
            return Err(too_large_message());
        }
        let invalid = |error| format!("invalid request: {error}");
        let response = match serde_json::from_str(request).map_err(invalid)? {
            Request::Run(request) => return run::run(self, &request),
            Request::Cards(request) => return cards::cards(self, &request),
            Request::List => json!({ "scenarios": scenarios::list(), "initial": self.initial }),
            Request::Open { name } => json!({ "text": scenarios::text(&name)?, "name": name }),
            Request::Inspect(request) => cards::inspect(self, &request)?,
            Request::Edit(request) => edit::edit(self, &request)?,
            Request::Follow(request) => story::follow(self, &request)?,
            Request::Find(request) => search::find(self, &request)?,
            Request::Shrink(request) => search::shrink(self, &request)?,
            Request::Why(request) => search::why(self, &request)?,
            Request::Exercises => json!({ "exercises": exercises::list()? }),
            Request::Exercise { id } => exercises::open(&id)?,
            Request::Editable(request) => exercises::editable(self, &request)?,
            Request::Verify(request) => exercises::verify(self, &request)?,
            Request::Complete(request) => typing::complete(self.registry, &request),
            Request::Hover(request) => typing::hover(self.registry, &request),
            Request::Explain { term } if term.len() > TERM_BYTES_MAX => {
                return Err(format!("a term has at most {TERM_BYTES_MAX} bytes"));
            }
            Request::Explain { term } => {
                let unknown = || manual::unknown_topic(self.registry, &term);
                let text = manual::page(self.registry, &term).ok_or_else(unknown)?;
                json!({ "text": text, "term": term })
            }
        };
        Ok(response.to_string())
    }

    /// Calls `work`, and converts a panic or a cancellation to a message.
    fn guarded<T>(&self, mut work: impl FnMut() -> T) -> Result<T, String> {
        let mut result = None;
        match (self.catch)(&mut || result = Some(work())) {
            Ok(()) => Ok(result.expect("the closure did not panic")),
            Err(panic) if panic == CANCELLED_MESSAGE => Err(TIME_LIMIT_MESSAGE.to_owned()),
            Err(panic) => Err(panic),
        }
    }

    fn load(&self, name: &str, text: &str) -> Result<Plan, LoadError> {
        load(self.registry, name, &EditedText::new(text))
    }

    /// Loads a scenario that must be valid.
    fn plan(&self, subject: &Subject) -> Result<Plan, String> {
        let plan = self.load(&subject.name, &subject.text);
        ensure_not_cancelled()?;
        plan.map_err(|error| format!("the scenario has an error: {}", error.mistakes[0].message))
    }

    /// Runs and records a seed. Fails if the run exceeds the time limit or [`RUN_LIMIT`].
    fn record(&self, plan: &Plan, seed: Seed) -> Result<CapturedRun, String> {
        // Cancellation fires only once, so a run that started after it could not be stopped.
        ensure_not_cancelled()?;
        let captured = CapturedRun::of(plan, seed, &self.catch);
        if captured.panic.as_deref() == Some(CANCELLED_MESSAGE) {
            return Err(TIME_LIMIT_MESSAGE.to_owned());
        }
        let entries = &captured.run.entries;
        let text_bytes = entries.iter().map(|entry| entry.text.len()).sum();
        match RUN_LIMIT.exceeded_by(entries.len(), text_bytes) {
            Some(limit) => Err(too_long_message(limit)),
            None => Ok(captured),
        }
    }
}

pub(crate) fn too_large_message() -> String {
    format!("the request exceeds {REQUEST_BYTES_MAX} bytes: run this scenario on the command line")
}

fn too_long_message(limit: MemoryLimit) -> String {
    let limit = match limit {
        MemoryLimit::RecordedText => {
            format!("{} MB of messages and records", RUN_LIMIT.text_bytes / 1_000_000)
        }
        _ => format!("{} events", RUN_LIMIT.entries),
    };
    format!(
        "the run exceeds the playground's limit of {limit}: shorten `run.for`, lower the load, or \
         download the scenario and use `splitbrain run` on the command line"
    )
}

fn ensure_not_cancelled() -> Result<(), String> {
    if has_stopped() { Err(TIME_LIMIT_MESSAGE.to_owned()) } else { Ok(()) }
}

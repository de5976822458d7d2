//! The file format of a recorded run, used to verify that a replay is identical.
//!
//! ```text
//!   { schema, version, epoch, scenario, text, digest, seed, trace_hash, verdicts,
//!     strings: [text…], event: [Δ…], at: [Δns…], word: [32-bit hash…], told: [string index…],
//!     stride, prefixes: [hash…] }
//! ```
//!
//! The file contains the scenario's full text, so it is self-contained. Events are stored in
//! columns, so a replay in another build can report *which* event differs and its recorded
//! description. Hashes of the run or of ranges alone could not identify the event.
//!
//! Format 2 adds the version of the models; a file of format 1 has the version of its release. Further
//! inputs of a run can join format 2 as fields that are omitted while they are empty.
//!
//! Limits: the first 100,000 events are stored, without step markers. Beyond them, prefix hashes
//! locate a divergence to within one stride. Event hashes have 32 bits, so one in four billion
//! changes to an event is detected only by the hash of the whole run.

use super::divergence::EventSummary;
use crate::{
    base::digest::StableHasher,
    checkers::CheckResult,
    engine::observe::trace::{ENGINE_EPOCH, Trace},
    scenario::version::{self, ModelVersion},
    search::prelude::*,
};
use serde::{Deserialize, Serialize};

/// The schema identifier of the file format.
pub const SCHEMA: &str = "splitbrain.run/2";

/// The start of the schema identifier of every format. The format's number follows.
const SCHEMA_PREFIX: &str = "splitbrain.run/";

/// The number in [`SCHEMA`].
const FORMAT: u64 = 2;

/// The maximum number of events stored individually.
pub const STORED_EVENTS_MAX: usize = 100_000;

/// A recorded run.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RecordedRun {
    schema: String,
    /// Present from format 2 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<ModelVersion>,
    /// The simulator's behaviour version, which changes with anything that affects trace hashes.
    pub epoch: u32,
    /// The path of the scenario file, as it was given.
    pub scenario: String,
    /// The scenario's short name.
    pub name: String,
    /// The `--set` overrides that were applied to the text.
    pub sets: Vec<(String, String)>,
    /// The digest of the text.
    pub digest: String,
    /// The scenario's text after the overrides.
    pub text: String,
    seed: String,
    /// The simulated time at which the run was stopped early, in nanoseconds, if it was.
    pub until_ns: Option<u64>,
    trace_hash: String,
    /// The (property, verdict name) pairs.
    pub verdicts: Vec<(String, String)>,
    /// The total number of events, excluding step markers.
    pub events: u64,
    strings: Vec<String>,
    event: Vec<u32>,
    at: Vec<u64>,
    /// The low 32 bits of each event's hash.
    word: Vec<u32>,
    /// Each event's description, as an index into `strings`.
    told: Vec<u32>,
    stride: u32,
    prefixes: Vec<String>,
    /// The version of the real server that ran its databases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) server: Option<String>,
    /// The name and the digest of each program of a cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) programs: Vec<(String, String)>,
}

/// The fields that say whether this build can read the others.
#[derive(Deserialize)]
struct Header {
    schema: String,
    /// Left undecoded, because a newer format may write it differently.
    #[serde(default)]
    version: serde_json::Value,
}

/// The reason that a text cannot be read as a recording.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    /// It is another kind of file.
    #[error("{0}")]
    Foreign(String),
    #[error("{0}")]
    Damaged(String),
    /// Its format or version is unknown to this build.
    #[error("{0}")]
    Unsupported(String),
}

/// The inputs that produced a run.
#[derive(Clone, Copy, Debug)]
pub struct Provenance<'a> {
    /// The path of the scenario file.
    pub scenario: &'a str,
    /// The scenario's text after the overrides.
    pub text: &'a str,
    /// The `--set` overrides.
    pub sets: &'a [(String, String)],
    /// The time at which the run was truncated, if any.
    pub until: Option<Duration>,
}

impl RecordedRun {
    /// Builds the recording of a run from all of its events. `trace` supplies the prefix hashes.
    pub fn of(
        run: &Run,
        from: Provenance<'_>,
        events: &[EventSummary],
        trace: &Trace,
    ) -> RecordedRun {
        let stored = &events[..events.len().min(STORED_EVENTS_MAX)];
        let (strings, string_indices) = intern_descriptions(stored);
        let to_hex = |hash: &u64| format!("{hash:016x}");
        RecordedRun {
            schema: SCHEMA.to_owned(),
            version: Some(ModelVersion::of(from.text).unwrap_or(ModelVersion::CURRENT)),
            epoch: ENGINE_EPOCH,
            scenario: from.scenario.to_owned(),
            name: run.name.clone(),
            sets: from.sets.to_vec(),
            digest: digest_of(from.text),
            text: from.text.to_owned(),
            seed: run.seed.to_string(),
            until_ns: from.until.map(Duration::as_nanos),
            trace_hash: format!("{:032x}", run.hash),
            verdicts: verdicts(&run.judgements),
            events: events.len() as u64,
            strings,
            event: delta_encode(stored.iter().map(|one| one.event.0)),
            at: delta_encode(stored.iter().map(|one| one.at.as_nanos())),
            word: stored.iter().map(|one| one.word as u32).collect(),
            told: string_indices,
            server: run.catalog.server().map(|server| server.version().to_owned()),
            programs: Vec::new(),
            stride: trace.stride(),
            prefixes: trace.prefixes().iter().map(to_hex).collect(),
        }
    }

    /// Parses and validates a recording.
    pub(crate) fn decode(text: &str) -> Result<RecordedRun, ReadError> {
        let invalid = |message: String| match text.contains(SCHEMA_PREFIX) {
            true => ReadError::Damaged(message),
            false => ReadError::Foreign(message),
        };
        let Header { schema, version } =
            serde_json::from_str(text).map_err(|error| invalid(error.to_string()))?;
        let format = schema.strip_prefix(SCHEMA_PREFIX).and_then(|number| number.parse().ok());
        match (format, ModelVersion::deserialize(version).ok()) {
            (Some(1), None) => {}
            (Some(1), Some(_)) => return Err(invalid("format 1 has no `version`".to_owned())),
            (Some(FORMAT), None) => return Err(invalid("it has no `version`".to_owned())),
            (Some(FORMAT), Some(version)) => version
                .check_supported()
                .map_err(|(message, fix)| ReadError::Unsupported(format!("{message}: {fix}")))?,
            (Some(format), _) if FORMAT < format => {
                return Err(ReadError::Unsupported(format!(
                    "the recording has format {format}, but this splitbrain reads formats up to \
                     {FORMAT}: open it with a newer splitbrain"
                )));
            }
            _ => return Err(invalid(format!("its schema is `{schema}`, not `{SCHEMA}`"))),
        }
        let recorded: RecordedRun =
            serde_json::from_str(text).map_err(|error| invalid(error.to_string()))?;
        recorded.validate().map_err(invalid)?;
        Ok(recorded)
    }

    pub(crate) fn model_version(&self) -> ModelVersion {
        self.version.unwrap_or(ModelVersion::UNSTATED)
    }

    /// Returns the override with which the text gives the recorded run, if it would otherwise run
    /// with another version of the models.
    pub(crate) fn version_override(&self) -> Option<(String, String)> {
        let recorded = self.model_version();
        let differs = ModelVersion::of(&self.text).is_some_and(|implied| implied != recorded);
        differs.then(|| (version::FIELD.to_owned(), recorded.to_string()))
    }

    /// Serializes the recording as JSON.
    pub fn write(&self) -> String {
        let text = serde_json::to_string(self).expect("serialization cannot fail");
        text + "\n"
    }

    fn validate(&self) -> Result<(), String> {
        let length = self.event.len();
        if [self.at.len(), self.word.len(), self.told.len()] != [length; 3] {
            return Err("its columns have different lengths".to_owned());
        }
        if self.told.iter().any(|&index| self.strings.len() <= index as usize) {
            return Err("it refers to strings that it does not contain".to_owned());
        }
        let last_event = self.event.iter().try_fold(0_u32, |sum, delta| sum.checked_add(*delta));
        let last_at = self.at.iter().try_fold(0_u64, |sum, delta| sum.checked_add(*delta));
        if last_event.is_none() || last_at.is_none() {
            return Err("its event numbers or times are too large".to_owned());
        }
        if self.events < length as u64 || self.stride == 0 {
            return Err("it has more events than its header declares".to_owned());
        }
        if self.hash().is_none() {
            return Err("its trace_hash is not 32 hex digits".to_owned());
        }
        if self.seed().is_none() {
            return Err("its seed is not a number".to_owned());
        }
        Ok(())
    }

    fn hash(&self) -> Option<u128> {
        let digits = self.trace_hash.len() == 32;
        digits.then(|| u128::from_str_radix(&self.trace_hash, 16).ok()).flatten()
    }

    fn seed(&self) -> Option<Seed> {
        self.seed.parse().ok().map(Seed)
    }

    /// Returns the seed and the trace hash.
    pub fn address(&self) -> (Seed, u128) {
        let address = self.seed().zip(self.hash());
        address.expect("both were validated when the file was read")
    }

    /// Returns the simulated time at which the run was stopped early, if it was.
    pub fn until(&self) -> Option<Duration> {
        self.until_ns.map(Duration::from_nanos)
    }

    /// Whether the scenario text still matches its digest.
    pub fn is_intact(&self) -> bool {
        digest_of(&self.text) == self.digest
    }

    /// Decodes the stored events. Their hashes have 32 bits; see [`RecordedRun::shortened`].
    pub fn happenings(&self) -> Vec<EventSummary> {
        let mut event = 0;
        let mut at = 0;
        let columns = self.event.iter().zip(&self.at).zip(self.word.iter().zip(&self.told));
        columns
            .map(|((event_delta, at_delta), (&hash, &string_index))| {
                (event, at) = (event + event_delta, at + at_delta);
                EventSummary {
                    event: EventId(event),
                    at: Time::from_nanos(at),
                    word: u64::from(hash),
                    told: self.strings[string_index as usize].clone(),
                }
            })
            .collect()
    }

    /// Truncates another run's events and hashes so that they are comparable with the stored ones.
    pub fn shortened(&self, mut events: Vec<EventSummary>) -> Vec<EventSummary> {
        if self.event.len() < self.events as usize {
            events.truncate(self.event.len());
        }
        for one in &mut events {
            one.word &= u64::from(u32::MAX);
        }
        events
    }

    /// Locates a divergence beyond the stored events by comparing prefix hashes. Returns the start
    /// and the length of the first range of events that differs.
    pub fn first_stride(&self, trace: &Trace) -> Option<(EventId, u32)> {
        let mine = u64::from(self.stride);
        let theirs = u64::from(trace.stride());
        let stride = mine.max(theirs);
        let every = |hashes: Vec<String>, own: u64| {
            let width = (stride / own) as usize;
            hashes.into_iter().skip(width - 1).step_by(width).collect::<Vec<_>>()
        };
        if !stride.is_multiple_of(mine.min(theirs)) {
            return None; // Strides are doubled; other ones come from another build.
        }
        let hex_hashes = trace.prefixes().iter().map(|hash| format!("{hash:016x}")).collect();
        let mine = every(self.prefixes.clone(), mine);
        let theirs = every(hex_hashes, theirs);
        let same = mine.iter().zip(&theirs).take_while(|(one, other)| one == other).count();
        Some((EventId((same as u64 * stride) as u32), stride as u32))
    }
}

/// Converts check results to (property, verdict name) pairs.
pub fn verdicts(judgements: &[CheckResult]) -> Vec<(String, String)> {
    let to_pair = |one: &CheckResult| (one.property.to_owned(), one.verdict.word().to_owned());
    judgements.iter().map(to_pair).collect()
}

/// The digest of a scenario's text.
pub fn digest_of(text: &str) -> String {
    let mut fold = StableHasher::NEW;
    fold.bytes(text.as_bytes());
    format!("{:032x}", fold.end())
}

/// Interns the descriptions. Returns the distinct strings and each event's index into them.
fn intern_descriptions(stored: &[EventSummary]) -> (Vec<String>, Vec<u32>) {
    let mut index_of = Table::new();
    let mut strings = Vec::new();
    let string_indices = stored.iter().map(|one| {
        *index_of.or_insert_with(one.told.as_str(), || {
            strings.push(one.told.clone());
            strings.len() as u32 - 1
        })
    });
    let string_indices = string_indices.collect();
    (strings, string_indices)
}

/// Delta-encodes a non-decreasing sequence, starting from zero.
fn delta_encode<N: Copy + Default + std::ops::Sub<Output = N>>(
    numbers: impl Iterator<Item = N>,
) -> Vec<N> {
    let mut before = N::default();
    let delta = |number| number - std::mem::replace(&mut before, number);
    numbers.map(delta).collect()
}

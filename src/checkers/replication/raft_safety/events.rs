//! Decodes the named events that `RaftSafety` reads.
//!
//! ```text
//!   Signal ──Recorder──▶ raft.appended index 3 term 2 … ──▶ RaftEvent::Appended { … }
//! ```

use crate::{
    checkers::{
        Citation,
        prelude::*,
        rules::{EventIndex, EventTypes, Events as _, Field, Recorder, Value},
    },
    engine::events::custom::CustomType as _,
    vocabulary::raft::{
        APPENDED, APPLIED, COMMITTED, ELECTED, EVENTS, SNAPSHOT_INSTALLED, STEPPED_DOWN,
        SnapshotInstalled,
    },
};
use std::{fmt, sync::Arc};

pub(super) type Term = u64;

/// The hash of a command, which may be a number or a text.
pub(super) type CommandId = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EntryId {
    pub(super) term: Term,
    pub(super) index: u64,
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} (term {})", self.index, self.term)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RaftEvent {
    Elected { term: Term, last: EntryId },
    SteppedDown,
    Crashed,
    Appended { entry: EntryId, prev_term: Term, command: CommandId },
    Committed { entry: EntryId },
    Applied { entry: EntryId, command: CommandId },
    SnapshotInstalled { entry: EntryId },
}

const SELECTED: [&str; 7] =
    [APPENDED, APPLIED, COMMITTED, ELECTED, STEPPED_DOWN, SNAPSHOT_INSTALLED, "node.crashed"];
const FIELDS: [&str; 6] = ["index", "term", "prev_term", "command", "last_index", "last_term"];

#[derive(Clone)]
pub(super) struct EventReader {
    recorder: Recorder,
    fields: [Field; FIELDS.len()],
    reports_snapshots: bool,
    /// Describes the first event that breaks the documented format.
    malformed: Option<String>,
}

impl EventReader {
    pub(super) fn new(catalog: &Arc<Catalog>) -> Self {
        // The catalog of an exported log has the built-in protocol's facts, but not their names.
        let types = EventTypes::of(catalog).with_derived(EVENTS);
        let recorder = Recorder::selecting(Arc::new(types), &SELECTED);
        let reports_snapshots =
            catalog.words.iter().any(|info| info.kind == SnapshotInstalled::INFO.kind)
                || catalog.events.iter().any(|event| event.name == SNAPSHOT_INSTALLED);
        Self { recorder, fields: FIELDS.map(Field::named), reports_snapshots, malformed: None }
    }

    /// Returns whether the implementation declares `raft.snapshot_installed`. If not, a gap between
    /// applied entries may be an unreported snapshot.
    pub(super) fn reports_snapshots(&self) -> bool {
        self.reports_snapshots
    }

    pub(super) fn clear(&mut self) {
        self.recorder.clear();
        self.malformed = None;
    }

    pub(super) fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Cites an event that [`Self::feed`] has returned.
    pub(super) fn cite(&self, event: EventIndex) -> Citation {
        let says = match self.decode(event, self.recorder.name(event)) {
            Ok(RaftEvent::Elected { term, last }) => {
                format!("became the leader of term {term}; its log ended with {last}")
            }
            Ok(RaftEvent::Appended { entry, .. }) => format!("appended {entry}"),
            Ok(RaftEvent::Committed { entry }) => format!("committed {entry}"),
            Ok(RaftEvent::Applied { entry, .. }) => format!("applied {entry}"),
            Ok(RaftEvent::SnapshotInstalled { entry }) => {
                format!("installed a snapshot up to {entry}")
            }
            Ok(RaftEvent::SteppedDown | RaftEvent::Crashed) | Err(_) => {
                "stopped leading".to_owned()
            }
        };
        Citation { says, ..self.recorder.cite(event) }
    }

    pub(super) fn malformed(&self) -> Option<&str> {
        self.malformed.as_deref()
    }

    pub(super) fn reject(&mut self, reason: String) {
        self.malformed.get_or_insert(reason);
    }

    /// Consumes a signal. Returns the event that it completes, with its node and its index.
    pub(super) fn feed(&mut self, signal: &Signal) -> Option<(NodeId, EventIndex, RaftEvent)> {
        let (event, name) = self.recorder.feed(signal)?;
        match self.decode(event, SELECTED[name]) {
            Ok(decoded) => Some((self.recorder.node(event)?, event, decoded)),
            Err(problem) => {
                self.reject(format!("the event `{}` at {} {problem}", SELECTED[name], signal.at));
                None
            }
        }
    }

    fn decode(&self, event: EventIndex, name: &str) -> Result<RaftEvent, String> {
        let [index, term, prev_term, command, last_index, last_term] = &self.fields;
        let value = |field: &Field| {
            let value = self.recorder.field(event, field);
            value.ok_or_else(|| format!("needs the field `{}`", field.name()))
        };
        let number = |field: &Field, min: i64| match value(field)? {
            Value::Int(number) if number >= min => Ok(number as u64),
            other => Err(format!("has `{}` {other}: use an integer from {min} on", field.name())),
        };
        let entry =
            || Ok::<_, String>(EntryId { term: number(term, 0)?, index: number(index, 1)? });
        let command = || {
            let mut hasher = StableHasher::NEW;
            value(command)?.hash(&mut hasher);
            Ok::<_, String>(hasher.end() as u64)
        };
        Ok(match name {
            APPENDED => {
                let entry = entry()?;
                let prev_term = number(prev_term, 0)?;
                RaftEvent::Appended { entry, prev_term, command: command()? }
            }
            APPLIED => RaftEvent::Applied { entry: entry()?, command: command()? },
            COMMITTED => RaftEvent::Committed { entry: entry()? },
            ELECTED => {
                let last = EntryId { term: number(last_term, 0)?, index: number(last_index, 0)? };
                RaftEvent::Elected { term: number(term, 0)?, last }
            }
            SNAPSHOT_INSTALLED => RaftEvent::SnapshotInstalled { entry: entry()? },
            STEPPED_DOWN => RaftEvent::SteppedDown,
            _ => RaftEvent::Crashed,
        })
    }
}

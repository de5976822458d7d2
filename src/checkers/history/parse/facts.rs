//! Parses fact logs from the nodes of an external system, so that the run checkers can check them.
//!
//! ```text
//!   {"nodes":["shop","bank"],"checks":["AtomicCommit"]}            optional header line
//!   {"time":0,"node":"shop","states":{"Voted":[7,"Yes"]}}          a variant of `Fact`
//!   {"time":5,"node":"bank","event":"crashed"}                     crashed · booted
//!   {"time":9,"node":"bank","replays":{"Voted":[7,"Yes"]}}         a fact replayed from the log
//!   {"time":2,"client":0,"operation":7,"asks":{"Read":{"key":1}}}  a client request
//!   {"time":8,"operation":7,"hears":{"Ok":5}}                      Ok · "NotDone" · "Unknown"
//!   {"time":9,"event":"healed"}                                    disturbed · healed: faults
//!   {"time":9,"node":"bank","waits":"for the shop"}                a node still blocked at the end
//!   {"time":9,"event":"ended"}                                     ended · stopped: at a limit
//! ```
//!
//! Events are sorted by time, so the logs of several nodes may be concatenated. Each node's events
//! keep their line order even if its clock goes backwards. Nodes are numbered in order of first
//! mention. Lines that belong to one event share a `number`, which defaults to the line number.
//!
//! `input` reads the files, `logs::nodes` decodes their lines, `reader` builds the signals, and
//! `verdicts` runs a checker over them.
//!
//! Limits: 65,535 nodes, of which only the first 64 may appear in `RestsOn`.

mod charges;
mod inference;
mod input;
mod reader;
mod restarts;
mod skew;
mod verdicts;

pub(super) use charges::CHARGE;
pub(crate) use input::{Input, has_one_author, read_files, sniff};
pub(crate) use verdicts::TOO_EARLY;

use crate::{
    base::ids::EventId,
    checkers::{
        logs::{LineError, history::EventLog, nodes::ids::IdInterner, records::ReadOptions},
        prelude::*,
    },
    engine::sim::runner::RunSummary,
};
use reader::FactLogBuilder;
use restarts::Boots;
use std::{collections::BTreeMap, sync::Arc};

/// A parsed log of facts reported by nodes, converted to checker events.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties of the input")]
pub struct FactLog {
    /// The node names.
    pub catalog: Arc<Catalog>,
    /// All events, in time order.
    pub signals: Vec<Signal>,
    /// The checks to run, in scenario syntax. Inferred from the facts unless the log lists them.
    pub checks: Vec<String>,
    end: RunSummary,
    waiting: Vec<(NodeId, String)>,
    names: IdInterner,
    /// The line of each event whose number is not that of its line.
    event_lines: BTreeMap<EventId, usize>,
    /// The boots after which `signals` has inserted replays.
    kept_boots: Boots,
    /// The boots after which the log does not say what the node remembers.
    ambiguous_boots: Vec<(NodeId, Signal)>,
    step_back: Option<StepBack>,
    /// Whether the log contains only client events.
    clients_only: bool,
    /// Whether the log has an explicit end event.
    has_end: bool,
    /// Whether any node logs a fact or unfinished work.
    has_node_reports: bool,
    /// Whether events have explicit numbers instead of line numbers.
    is_numbered: bool,
    /// Whether a simulation wrote the log, so that it has one clock and all replays.
    is_export: bool,
}

/// A node's times go back too far for a clock correction, so its times or its order are wrong.
#[derive(Clone, Debug)]
struct StepBack {
    reason: String,
    /// The log in which the times are right.
    by_time: Option<Box<FactLog>>,
}

/// Parses a fact log. A protocol's own facts must be declared in its header, as in an export.
///
/// # Errors
/// Returns all errors, with line numbers.
#[allow(dead_code, reason = "for the integration tests")]
pub fn read(text: &str) -> Result<FactLog, Vec<LineError>> {
    read_files(&[text], &ReadOptions::default(), &[]).map(|input| input.log)
}

/// Reads a client history of charge requests. Returns all errors, with line numbers.
pub(crate) fn charges_of(log: &EventLog) -> Result<FactLog, Vec<LineError>> {
    let facts = charges::read(log)?.finish()?;
    Ok(FactLog { checks: vec!["Idempotency".to_owned()], clients_only: true, ..facts })
}

/// Returns whether `text` looks like a fact log.
pub fn is_fact_log(text: &str) -> bool {
    sniff(text, &ReadOptions::default()).is_some()
}

/// How far a log without an end event is extended, to detect whether it stopped too early.
const IDLE_EXTENSION: Duration = Duration::from_secs(24 * 3600);

impl FactLog {
    /// Returns whether events have explicit numbers instead of line numbers.
    pub fn is_numbered(&self) -> bool {
        self.is_numbered
    }

    /// Returns the line of an event, counted through all files.
    pub(crate) fn line_of(&self, event: EventId) -> usize {
        self.event_lines.get(&event).copied().unwrap_or(event.0 as usize)
    }

    /// Returns the log extended by one day without events, or `None` if it has an end event or only
    /// client events.
    pub fn prolonged(&self) -> Option<Self> {
        if self.has_end || self.clients_only {
            return None;
        }
        let at = self.end.end.checked_add(IDLE_EXTENSION)?;
        let end = RunSummary { quiet_at: at, progress_at: at, end: at, ..self.end };
        Some(Self { end, has_end: true, ..self.clone() })
    }
}

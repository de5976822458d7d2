//! A node's card: the summary of its state that the playground draws.
//!
//! ```text
//!   ┌ n0 ───────────── leader ┐   role
//!   │ term 3 · voted for n0   │   badges
//!   │ election ▰▰▰▱▱  90 ms   │   a gauge or a countdown
//!   │ log  [1][1][3]╎3╎       │   strips of cells
//!   └─────────────────────────┘
//! ```
//!
//! [`Protocol::card`] builds it from a shared reference, and only on request, so a card cannot change
//! or slow down a run. A card holds text and meanings; the page chooses sizes and colours.

use crate::{
    base::text::sanitize::sanitize,
    engine::{prelude::*, sim::node::NodeRuntime, storage::disk::Disk},
};
use serde::Serialize;

/// The number of cells that a strip keeps. The page shows as many of them as fit.
const CELLS_MAX: usize = 24;

/// What the playground shows of a node.
///
/// ```
/// use splitbrain::prelude::*;
///
/// let entry = CardCell::new("x=1").caption("7").tentative(true);
/// let card = Card::new().role("leader", Tone::Active).badge("term 3", Tone::Plain);
/// assert_eq!(card.strip("log", vec![entry]).role_name(), Some("leader"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[must_use]
pub struct Card {
    role: Option<Badge>,
    badges: Vec<Badge>,
    gauge: Option<Gauge>,
    strips: Vec<Strip>,
    fields: Vec<(String, String)>,
}

/// The meaning of a colour on a card.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Tone {
    /// No emphasis.
    #[default]
    Plain,
    /// Absent, obsolete or not started.
    Muted,
    /// In charge or in progress, such as a leader.
    Active,
    /// Committed or complete.
    Good,
    /// Waiting, in doubt or being undone.
    Warning,
    /// Failed, lost or overloaded.
    Bad,
    /// One of a sequence, such as a term. Consecutive numbers have different colours.
    Series(u32),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Badge {
    text: String,
    tone: Tone,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Gauge {
    label: String,
    /// For a countdown, the deadline in nanoseconds.
    value: u64,
    max: u64,
    is_countdown: bool,
    tone: Tone,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Strip {
    label: String,
    /// The number of cells before `cells`.
    omitted: usize,
    cells: Vec<CardCell>,
    wraps: bool,
}

/// One item of a strip, such as a log entry, a key or a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[must_use]
pub struct CardCell {
    text: String,
    caption: String,
    tone: Tone,
    is_tentative: bool,
}

impl Card {
    /// Creates an empty card.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the node's current role. Without one, the page shows its role in the topology.
    pub fn role(mut self, text: impl AsRef<str>, tone: Tone) -> Self {
        self.role = Some(Badge { text: sanitize(text.as_ref()), tone });
        self
    }

    /// Adds a few words, such as `term 3`. Badges share one line, so add the most important first.
    pub fn badge(mut self, text: impl AsRef<str>, tone: Tone) -> Self {
        self.badges.push(Badge { text: sanitize(text.as_ref()), tone });
        self
    }

    /// Sets the gauge to a number, with a bar that is full at `max`.
    pub fn gauge(mut self, label: &str, value: u64, max: u64, tone: Tone) -> Self {
        self.gauge = Some(Gauge { label: sanitize(label), value, max, is_countdown: false, tone });
        self
    }

    /// Sets the gauge to the time until a [deadline](CardContext::deadline), with a bar that is full
    /// at `longest`.
    pub fn countdown(mut self, label: &str, deadline: Time, longest: Duration) -> Self {
        let label = sanitize(label);
        let value = deadline.as_nanos();
        let max = longest.as_nanos();
        self.gauge = Some(Gauge { label, value, max, is_countdown: true, tone: Tone::Plain });
        self
    }

    /// Adds a row of cells. If they do not fit, the page shows the last ones and counts the others.
    pub fn strip(mut self, label: &str, mut cells: Vec<CardCell>) -> Self {
        let omitted = cells.len().saturating_sub(CELLS_MAX);
        cells.drain(..omitted);
        self.strips.push(Strip { label: sanitize(label), omitted, cells, wraps: false });
        self
    }

    /// Adds a few cells that must all be visible, in as many rows as they need.
    pub fn grid(mut self, label: &str, cells: Vec<CardCell>) -> Self {
        self = self.strip(label, cells);
        self.strips.last_mut().expect("a strip was added").wraps = true;
        self
    }

    /// Adds a line with a name and a value.
    pub fn field(mut self, name: &str, value: impl AsRef<str>) -> Self {
        self.fields.push((sanitize(name), sanitize(value.as_ref())));
        self
    }

    /// Returns the text of the role, if the card has one.
    pub fn role_name(&self) -> Option<&str> {
        self.role.as_ref().map(|role| role.text.as_str())
    }
}

impl CardCell {
    /// Creates a cell with a short text.
    pub fn new(text: impl AsRef<str>) -> Self {
        let text = sanitize(text.as_ref());
        Self { text, caption: String::new(), tone: Tone::Plain, is_tentative: false }
    }

    /// Sets the small text that identifies the cell, such as an index or a key.
    pub fn caption(self, caption: impl AsRef<str>) -> Self {
        Self { caption: sanitize(caption.as_ref()), ..self }
    }

    /// Sets the colour.
    pub fn tone(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }

    /// Draws the cell dashed and unfilled, for something that is not yet durable or committed.
    pub fn tentative(self, is_tentative: bool) -> Self {
        Self { is_tentative, ..self }
    }
}

/// What a card can read besides the node's state.
pub struct CardContext<'a, P: Protocol> {
    world: &'a World<P>,
    config: &'a P::Config,
    me: NodeId,
}

impl<'a, P: Protocol> CardContext<'a, P> {
    pub(crate) fn new(world: &'a World<P>, config: &'a P::Config, me: NodeId) -> Self {
        Self { world, config, me }
    }

    /// Returns the protocol's settings.
    pub fn config(&self) -> &'a P::Config {
        self.config
    }

    /// Returns the node's id.
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// Returns a node's name.
    pub fn name(&self, node: NodeId) -> &'a str {
        self.world.core.catalog.node(node)
    }

    /// Returns whether the node has crashed. Its state is then the one that its log restores.
    pub fn is_down(&self) -> bool {
        self.runtime().is_down()
    }

    /// Returns the number of messages, requests and timers that wait for the node.
    pub fn inbox_len(&self) -> usize {
        self.runtime().inbox.len()
    }

    /// Returns the reading of the node's wall clock.
    pub fn wall_clock(&self) -> Time {
        self.runtime().clock.read(self.world.core.now(), self.world.core.clock_origin)
    }

    /// Returns when a timer expires in the simulator's global time, or `None` if it is not set.
    pub fn deadline(&self, timer: &P::Timer) -> Option<Time> {
        let core = &self.world.core;
        let timers = &self.runtime().timers;
        let (_, slot) = timers[core.payloads.position(timer, timers)?];
        Some(slot.and_then(|slot| core.scheduler.due(slot)).unwrap_or(core.now()))
    }

    /// Returns the records of the node's log, oldest first, and whether each is durable.
    pub fn records(&self) -> impl Iterator<Item = (&'a P::Record, bool)> + use<'a, P> {
        let log = self.runtime().storage.log();
        let records = &self.world.core.payloads.records;
        log.entries().map(move |(lsn, entry)| (records.get(entry.record.0), lsn <= log.durable()))
    }

    /// Returns the state that a node that is down had in memory when it crashed.
    pub(crate) fn crashed_state(&self) -> Option<&'a P> {
        self.is_down().then_some(self.world.state(self.me))
    }

    pub(crate) fn disk(&self) -> &'a Disk {
        self.runtime().storage.disk()
    }

    fn runtime(&self) -> &'a NodeRuntime {
        &self.world.core.runtimes[usize::from(self.me.0)]
    }
}

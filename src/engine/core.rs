//! The core of a world: all that is not a node's own state.
//!
//! ```text
//!   World<P> { states: Vec<P>, core: Core }     a handler borrows its node and the core, side by side
//!   Core: agenda of events · cells (one per node) · network · rules · clients · trace
//! ```
//!
//! This split is what lets a handler's effects act at once, without a list between them: the node
//! is borrowed from `states`, everything it can touch is here. What an effect does is in
//! `effects.rs` and `sending.rs`, what faults do in `inject.rs`, what clients do in `asking.rs`;
//! here are the data, scheduling and the reset.
//!
//! Its last field holds the protocol's payloads. A world knows their types; every method here sees them as
//! `dyn Payloads`, and so is compiled once for all protocols.
//!
//! This file is long because the data of a world are told in one place.
//!
//! In steady state nothing is allocated per event: slots, inboxes, timers and logs are cleared and
//! kept. One struct per concern was tried in the mind and rejected: the borrow of the agenda and of
//! one cell at a time would turn into a dozen parameters.

use super::{
    aside::Aside,
    cell::Cell,
    clients::Again,
    clock::Clock,
    counters::Counters,
    device::{FileEffect, Job, Target},
    disk::FileName,
    facts::{Fact, Facts},
    faults::{DiskFate, Keeps, RuleState, Watched},
    holding::Held,
    inject::Twist,
    manners::{Known, Told, Tried},
    network::{Endpoint, LinkNames, Lost, Network},
    operations::{Answer, History},
    payloads::{MessageSlot, Payload, Payloads, RecordSlot, Slots, Store, TimerSlot},
    protocol::Protocol,
    runner::Catalog,
    script::{Awaited, Decision, SpanName},
    setup::{Service, Setup, Ties},
    signal::{Signal, What},
    trace::{Entry, Kind, Recording, Trace},
    weather::Sky,
    words::Said,
};
use crate::base::order::Order as _;
use crate::base::{
    draws::{Attempts, Draws, Key, Purpose, name_word},
    ids::{ClientId, EventId, NodeId, OpId, Seed},
    queue::{Agenda, Class},
    table::Table,
    time::{Duration, Time},
};
use serde::Serialize;
use std::{
    cmp::Reverse,
    ops::{Deref, DerefMut},
    sync::Arc,
};

/// A pending event.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Event {
    #[default]
    Free,
    Deliver(Envelope),
    Request {
        op: OpId,
        node: NodeId,
    },
    Answer {
        op: OpId,
        node: NodeId,
        answer: Answer,
    },
    Told {
        op: OpId,
        node: NodeId,
        told: Told,
    },
    AskAgain {
        op: OpId,
        requests: u16,
    },
    Timer {
        node: NodeId,
        timer: TimerSlot,
    },
    Durable {
        node: NodeId,
        incarnation: u16,
        job: Job,
    },
    Served {
        node: NodeId,
        incarnation: u16,
    },
    Worked {
        node: NodeId,
        incarnation: u16,
        nth: u32,
    },
    Boot {
        node: NodeId,
        incarnation: u16,
    },
    Resume {
        node: NodeId,
        ticket: u32,
    },
    EndSlow {
        node: NodeId,
        ticket: u32,
    },
    EndCut(u32),
    EndSlowLink(u32),
    Strike(u16),
    Invoke(ClientId),
    GiveUp(OpId),
    Heal,
}

/// A message under way.
#[derive(Clone, Copy, Debug)]
pub(super) struct Envelope {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) label: u16,
    pub(super) digest: u64,
    pub(super) message: MessageSlot,
}

/// An event that waits for its time, or until its node is free.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Waiting {
    pub(super) cause: EventId,
    pub(super) event: Event,
}

/// An answer in words of the protocol, and what else its client is told.
pub(super) type InWords = (OpId, Answer, Option<Told>, Said);

/// An effect that waits behind a force: plain data, cloneable and digestible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Effect {
    Send(NodeId, MessageSlot),
    SetTimer(super::ctx::Delay, TimerSlot),
    CancelTimer(TimerSlot),
    Force(u16, RecordSlot, Wait),
    Write(RecordSlot),
    Checkpoint(RecordSlot),
    Mark(u16),
    Reply(OpId, Answer),
    File(Box<FileEffect>),
    Sync(u16, Target, Wait),
    Fetch(FileName, u32, u32),
    State(Fact),
    ReplyWith(Box<InWords>),
    Held(Box<Held>),
    Tell(OpId, Told),
}

impl Effect {
    /// The payload that it owns.
    pub(super) fn payload(&self) -> Option<Payload> {
        match *self {
            Self::Send(_, message) => Some(Payload::Message(message)),
            Self::SetTimer(_, timer) | Self::CancelTimer(timer) => Some(Payload::Timer(timer)),
            Self::Force(_, record, _) | Self::Write(record) | Self::Checkpoint(record) => {
                Some(Payload::Record(record))
            }
            Self::Held(ref held) => held.effect().payload(),
            _ => None,
        }
    }

    /// Whether it changes the log or files, which have the order in which memory saw the changes.
    #[inline]
    pub(super) fn logs(&self) -> bool {
        match self {
            Self::Force(..)
            | Self::Write(_)
            | Self::Checkpoint(_)
            | Self::File(_)
            | Self::Sync(..) => true,
            Self::Held(held) => held.logs(),
            _ => false,
        }
    }
}

/// Who waits for a force.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Wait {
    /// The whole node, like a thread blocked on fsync.
    Node,
    /// Only what stands behind it: group commit.
    Handler,
}

/// Effects that wait until the disk has done something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Parked {
    pub(super) until: Job,
    pub(super) effects: u32,
    pub(super) step: u16,
    pub(super) label: u16,
}

/// A crash that is due: after so many more effects, or at the end of the handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Doom {
    pub(super) rule: u16,
    pub(super) effects_left: u32,
    pub(super) at_end: bool,
    /// What survives of what was not synced.
    pub(super) keeps: Keeps,
    /// What the draws about it are named by.
    pub(super) strike: u64,
    /// The handler that it was drawn for, and after how many effects, if for one.
    pub(super) handler: Option<(EventId, u32)>,
    /// For how long; `None` for good.
    pub(super) down: Option<Duration>,
    pub(super) disk: DiskFate,
}

/// The next force fails, and the node stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Failing {
    pub(super) rule: u16,
    pub(super) strike: u64,
    pub(super) down: Option<Duration>,
    pub(super) keeps: Keeps,
}

/// The node is down.
pub(super) const DOWN: u8 = 1;
/// It waits for a force.
pub(super) const FORCING: u8 = 2;
/// It is paused.
pub(super) const PAUSED: u8 = 4;
/// A handler is taking its time.
pub(super) const SERVING: u8 = 8;
/// An event waits for the end of the pause that came before it.
pub(super) const HELD: u8 = 16;

/// The words that draws about nodes and clients are named by.
fn link_names(catalog: &Catalog, clients: usize) -> LinkNames {
    let ends = 0..(catalog.nodes.len() + clients) as u16;
    LinkNames { endpoints: ends.map(|end| name_word(&catalog.endpoint(Endpoint(end)))).collect() }
}

fn network(catalog: &Catalog, setup: &Setup) -> Network {
    Network::new(
        catalog.nodes.len() as u16,
        setup.link.clone(),
        setup.client_link.clone(),
        setup.links.clone(),
        setup.by_label.clone(),
        Sky::new(setup),
    )
}

fn counters(catalog: &Catalog) -> Counters {
    Counters::new(
        catalog.roles.len(),
        catalog.messages.names().len(),
        catalog.records.names().len(),
        catalog.steps.len(),
    )
}

/// All that is not a node's own state.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a run, no modes")]
pub(super) struct Core<S: ?Sized = dyn Payloads> {
    pub(super) now: Time,
    sequence: u64,
    pub(super) agenda: Agenda<Waiting>,
    /// See [`Protocol::TIMERS_SCANNED_MAX`].
    pub(super) timers_scanned_max: usize,
    pub(super) cells: Vec<Cell>,
    pub(super) setup: Arc<Setup>,
    pub(super) catalog: Arc<Catalog>,
    pub(super) draws: Draws,
    attempts: Attempts,
    pub(super) names: LinkNames,
    pub(super) network: Network,
    pub(super) rules: Vec<RuleState>,
    pub(super) watched: Watched,
    /// The rules at each effect and at each force that this seed's swarm has.
    pub(super) at_effects: Vec<u16>,
    pub(super) at_forces: Vec<u16>,
    /// Whether no script, recording or comparison looks at single messages.
    pub(super) is_unobserved: bool,
    pub(super) next_disturbance: u32,
    pub(super) healed: bool,
    pub(super) wiped: u16,
    /// Whether somebody is gone for good, and whether that is all that is broken.
    pub(super) bereft: bool,
    pub(super) settled: bool,
    /// An effect that a pause came before, on its way into the line.
    pub(super) held_back: Option<Box<Held>>,
    /// At how many places the effect at hand has met its triggers, and what they made of it.
    pub(super) met: u8,
    pub(super) met_twist: Twist,
    pub(super) history: History,
    pub(super) asked: Vec<u64>,
    /// When each client asks again, as its latest request says.
    pub(super) again: Vec<Again>,
    /// What is asked in words of the protocol.
    pub(super) said: Table<OpId, Said>,
    /// What clients know, and the operations that they may ask for again; empty where they ask once.
    pub(super) known: Vec<Known>,
    pub(super) tried: Table<OpId, Tried>,
    pub(super) counters: Counters,
    pub(super) trace: Trace,
    pub(super) signals: Vec<Signal>,
    /// What chance decided, when somebody records.
    pub(super) ledger: Vec<Decision>,
    facts: Facts,
    /// What is set aside where time does not decide, or where somebody compares; mostly nothing.
    pub(super) aside: Option<Box<Aside>>,
    /// The event that is being handled: the cause of what it brings about.
    pub(super) cause: EventId,
    /// When something last counted: a record stated a fact, or an operation ended.
    pub(super) progress_at: Time,
    pub(super) payloads: S,
}

impl<P: Protocol> Deref for Core<Store<P>> {
    type Target = Core;

    #[inline]
    fn deref(&self) -> &Core {
        self
    }
}

impl<P: Protocol> DerefMut for Core<Store<P>> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Core {
        self
    }
}

impl<P: Protocol> Core<Store<P>> {
    pub(super) fn new(setup: Arc<Setup>, catalog: Arc<Catalog>, slots: Slots) -> Self {
        let clients = usize::from(setup.workload.clients());
        let mut cells = Vec::new();
        cells.resize_with(catalog.nodes.len(), Cell::new);
        Self {
            now: Time::ZERO,
            sequence: 0,
            agenda: Agenda::new(),
            timers_scanned_max: P::TIMERS_SCANNED_MAX,
            cells,
            draws: Draws::new(Seed(0)),
            attempts: Attempts::default(),
            names: link_names(&catalog, clients),
            network: network(&catalog, &setup),
            rules: setup.rules.iter().map(RuleState::new).collect(),
            watched: Watched::by(&setup.rules),
            at_effects: Vec::new(),
            at_forces: Vec::new(),
            is_unobserved: false,
            next_disturbance: 0,
            healed: false,
            wiped: 0,
            bereft: false,
            settled: false,
            held_back: None,
            met: 0,
            met_twist: Twist::default(),
            history: History::default(),
            asked: vec![0; clients],
            again: vec![Again::Never; clients],
            said: Table::new(),
            known: vec![Known::default(); clients],
            tried: Table::new(),
            counters: counters(&catalog),
            trace: Trace::default(),
            signals: Vec::new(),
            ledger: Vec::new(),
            facts: Facts::default(),
            aside: None,
            cause: EventId(0),
            progress_at: Time::ZERO,
            setup,
            catalog,
            payloads: Store::new(slots),
        }
    }
}

impl Core {
    /// Whether a decision may be scripted, or is to be written down.
    #[inline]
    pub(super) fn spans_matter(&self) -> bool {
        self.setup.script.has_spans() || self.trace.records()
    }

    /// Starts over with a seed. Keeps all memory.
    pub(super) fn reset(&mut self, seed: Seed, recording: Recording) {
        self.draws = Draws::new(seed);
        (self.now, self.sequence) = (Time::ZERO, 0);
        self.agenda.clear();
        self.attempts.clear();
        self.network.reset();
        let nodes = &self.names.endpoints[..self.cells.len()];
        self.network.sky.reset(&self.setup, &self.draws, nodes);
        self.rules.iter_mut().for_each(RuleState::reset);
        (self.next_disturbance, self.healed, self.wiped) = (0, false, 0);
        (self.bereft, self.settled) = (false, false);
        self.history.clear();
        self.asked.fill(0);
        self.said.clear();
        self.known.fill(Known::default());
        self.tried.clear();
        self.counters.reset();
        self.trace.reset(seed, recording);
        self.is_unobserved =
            !self.trace.records() && !self.setup.script.has_messages() && self.aside.is_none();
        self.signals.clear();
        self.ledger.clear();
        (self.cause, self.progress_at) = (EventId(0), Time::ZERO);
        for (node, cell) in self.cells.iter_mut().enumerate() {
            let drawn = Clock::draw(self.setup.clocks, &self.draws, self.names.endpoints[node]);
            let whose = Endpoint(node as u16);
            cell.reset(self.setup.script.clock(whose).map_or(drawn, Clock::fixed));
        }
        if recording == Recording::Full {
            self.write_clocks_down();
        }
    }

    #[inline]
    pub(super) fn cell(&mut self, node: NodeId) -> &mut Cell {
        &mut self.cells[usize::from(node.0)]
    }

    /// Schedules an event; the event being handled is its cause.
    #[inline]
    pub(super) fn put(&mut self, at: Time, class: Class, event: Event) -> u32 {
        self.put_caused(at, class, event, self.cause)
    }

    #[inline(never)]
    pub(super) fn put_caused(
        &mut self,
        at: Time,
        class: Class,
        event: Event,
        cause: EventId,
    ) -> u32 {
        self.enqueue(at, class, Waiting { cause, event })
    }

    /// The same without a call, for messages and timers.
    #[inline(always)]
    pub(super) fn enqueue(&mut self, at: Time, class: Class, waiting: Waiting) -> u32 {
        assert!(at >= self.now, "an event cannot be scheduled in the past");
        self.sequence += 1;
        let order = match self.setup.ties {
            Ties::Insertion => self.sequence,
            Ties::Shuffled => self.shuffled(),
        };
        self.agenda.put(at, (class, order), waiting)
    }

    /// A place in the order of its instant that depends on the seed: 13 drawn bits before the low
    /// 24 of the sequence.
    #[cold]
    fn shuffled(&self) -> u64 {
        let word = self.draws.key(Purpose::Tie, [self.sequence, 0, 0, 0]).word(0, 0);
        (word >> 51) << 24 | self.sequence & 0xFF_FFFF
    }

    /// Takes the next event, with its cause, and moves time to it. `None` when nothing is left
    /// before `end`.
    #[inline(always)]
    pub(super) fn next(&mut self, end: Time) -> Option<Waiting> {
        let fetch = |waiting: &Waiting| {
            if let Event::Deliver(envelope) = &waiting.event {
                std::hint::black_box(self.cells[usize::from(envelope.to.0)].busy);
                self.payloads.fetch(envelope.message);
            }
        };
        let (at, waiting) = self.agenda.take(end, fetch)?;
        assert!(at >= self.now, "time never goes back");
        self.now = at;
        Some(*waiting)
    }

    /// A stalled disk works again: its pending force completes now.
    pub(super) fn unstall(&mut self, node: NodeId) {
        if self.cell(node).stalled.take().is_none_or(|(until, _)| until <= self.now) {
            return;
        }
        let current = self.cell(node).incarnation;
        let mut jobs = Vec::new();
        for (due, tag, waiting) in self.agenda.iter() {
            if let Event::Durable { node: at, incarnation, .. } = waiting.event
                && (at, incarnation) == (node, current)
            {
                jobs.push(((due, tag.slot()), *waiting));
            }
        }
        jobs.order_by_key(|job| job.0);
        for ((_, slot), Waiting { cause, event }) in jobs {
            self.agenda.cancel(slot);
            self.put_caused(self.now, Class::Disk, event, cause);
        }
    }

    /// How often a decision has been drawn before, counting this time.
    #[inline(always)]
    pub(super) fn attempt(&mut self, key: Key) -> u32 {
        self.attempts.next(key)
    }

    /// How long a node waits: what the script says of it, or what was drawn. Out of the way where
    /// nobody records and nothing is scripted.
    #[cold]
    pub(super) fn awaited(&mut self, node: NodeId, awaited: Awaited, drawn: Duration) -> Duration {
        let what = match awaited {
            Awaited::Force(label) => u64::from(label) << 1,
            Awaited::Timer(label) => u64::from(label) << 1 | 1,
            Awaited::Sync(step) => u64::from(step) << 1 | 1 << 32,
        };
        let end = self.names.endpoints[usize::from(node.0)];
        let key = self.draws.key(Purpose::Node, [end, name_word("awaited"), what, 1]);
        let name = SpanName { node, awaited, nth: self.attempt(key) + 1 };
        let span = self.setup.script.span(name).unwrap_or(drawn);
        if self.trace.records() {
            self.ledger.push(Decision::Span(name, span));
        }
        span
    }

    /// Notes an event whose text is made only when somebody records.
    #[inline(always)]
    pub(super) fn note(
        &mut self,
        kind: Kind,
        ends: (Endpoint, Endpoint),
        label: u16,
        content: u64,
        text: impl FnOnce() -> String,
    ) -> EventId {
        let event = self.trace.note(self.now, kind, ends, label, content);
        if self.trace.records() {
            self.record(event, kind, ends, (label, content), text());
        }
        event
    }

    /// Notes an event whose text is that of a payload.
    #[inline(always)]
    pub(super) fn note_payload(
        &mut self,
        kind: Kind,
        ends: (Endpoint, Endpoint),
        (label, content): (u16, u64),
        payload: Payload,
    ) -> EventId {
        let event = self.trace.note(self.now, kind, ends, label, content);
        if self.trace.records() {
            self.record_payload(kind, ends, (label, content), payload);
        }
        event
    }

    #[cold]
    #[inline(never)]
    fn record_payload(
        &mut self,
        kind: Kind,
        ends: (Endpoint, Endpoint),
        what: (u16, u64),
        payload: Payload,
    ) {
        self.record(self.trace.latest(), kind, ends, what, self.text(payload));
    }

    /// A payload as `Debug` prints it.
    #[cold]
    pub(super) fn text(&self, payload: Payload) -> String {
        format!("{:?}", self.payloads.shown(payload))
    }

    /// Frees the records that the log of a node has dropped.
    pub(super) fn discard_records(&mut self, node: NodeId) {
        for record in self.cells[usize::from(node.0)].log.dropped() {
            self.payloads.discard(Payload::Record(record));
        }
    }

    #[cold]
    fn record(
        &mut self,
        event: EventId,
        kind: Kind,
        (who, peer): (Endpoint, Endpoint),
        (label, content): (u16, u64),
        text: String,
    ) {
        let (at, cause) = (self.now, self.cause);
        let entry = Entry { event, cause, at, kind, who, peer, label, word: 0, text };
        self.trace.record(entry, content);
    }

    /// Notes something about one node.
    #[inline]
    pub(super) fn note_at(&mut self, node: NodeId, kind: Kind, content: u64) -> EventId {
        let end = Endpoint::from(node);
        self.note(kind, (end, end), 0, content, String::new)
    }

    #[inline]
    pub(super) fn signal(&mut self, event: EventId, what: What) {
        self.signals.push(Signal { at: self.now, event, what });
    }

    /// States a fact that no record holds.
    pub(super) fn state_fact(&mut self, node: NodeId, fact: Fact) {
        self.signal(self.cause, What::Stated(node, fact));
        self.progress_at = self.now;
    }

    /// States the facts of all records that count by now.
    pub(super) fn state_facts(&mut self, node: NodeId) {
        let log = &mut self.cells[usize::from(node.0)].log;
        while let Some(entry) = log.next_to_state() {
            self.payloads.facts(entry.record, &mut self.facts);
            for fact in self.facts.drain() {
                let what = What::Stated(node, fact);
                self.signals.push(Signal { at: self.now, event: entry.event, what });
            }
            self.progress_at = self.now;
        }
    }

    /// Tells the facts of a log that is being replayed: as replayed those that were stated before,
    /// as stated those that only luck preserved.
    pub(super) fn replay_facts(&mut self, node: NodeId, event: EventId) {
        let log = &mut self.cells[usize::from(node.0)].log;
        let readable = log.replayed();
        for (position, entry) in log.entries().take_while(|(position, _)| *position <= readable) {
            self.payloads.facts(entry.record, &mut self.facts);
            let known = log.was_stated(position);
            for fact in self.facts.drain() {
                let (event, what) = if known {
                    (event, What::Replayed(node, fact))
                } else {
                    (entry.event, What::Stated(node, fact))
                };
                self.signals.push(Signal { at: self.now, event, what });
            }
        }
        log.state_upto(readable);
    }

    /// The law of a node's handlers, if they take time.
    pub(super) fn service(&self, node: NodeId) -> Option<&Service> {
        self.setup.service.iter().find(|service| service.node == node)
    }

    #[inline]
    pub(super) fn role(&self, node: NodeId) -> u8 {
        self.catalog.role_of[usize::from(node.0)]
    }

    /// Pending messages and timers folded order-free, for the digest of a world.
    pub(super) fn pending(&self) -> impl Iterator<Item = &Event> {
        self.agenda.iter().map(|(.., waiting)| &waiting.event)
    }

    /// What is pending, with its time and its cause, latest first. For looking.
    pub(super) fn pending_by_time(&self) -> Vec<(Time, EventId, &Event)> {
        let mut pending: Vec<_> = self.agenda.iter().collect();
        pending.order_by_key(|&(at, tag, _)| Reverse((at, tag)));
        pending.into_iter().map(|(at, _, waiting)| (at, waiting.cause, &waiting.event)).collect()
    }

    pub(super) fn lose(&mut self, envelope: &Envelope, why: Lost) {
        let role = self.role(envelope.from);
        let counts = self.counters.message(role, envelope.label);
        match why {
            Lost::Dropped => counts.dropped += 1,
            Lost::Corrupt => counts.corrupt += 1,
            Lost::Cut => counts.cut += 1,
            Lost::Dead => counts.dead += 1,
            Lost::Overflow => counts.overflowed += 1,
        }
        let ends = (envelope.from.into(), envelope.to.into());
        let message = Payload::Message(envelope.message);
        self.note_payload(Kind::Lose(why), ends, (envelope.label, envelope.digest), message);
        self.payloads.discard(message);
    }
}

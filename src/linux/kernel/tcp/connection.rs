//! One end of a TCP connection between hosts.
//!
//! ```text
//!   Connecting ──Accept──▶ Open ──close──▶ Orphaned: its lost segments are still sent again
//!        └─────────────────┴── a reset, an abort or a timeout ──▶ Ended: it answers with Reset
//! ```

use super::{Notice, WINDOW_BYTES, from_simulated, to_simulated};
use crate::{
    engine::api::host_tracer::{Body, ConnectionId, Segment},
    linux::kernel::Error,
};
use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddrV4,
    time::Duration,
};

/// The first wait before a retransmission, and the number of them after which Linux gives up.
const DATA_RETRIES: (Duration, u32) = (Duration::from_millis(200), 15);
pub(crate) const CONNECT_RETRIES: (Duration, u32) = (Duration::from_secs(1), 6);
const RETRANSMISSION_WAIT_MAX: Duration = Duration::from_secs(120);
/// A writer needs a third of the window, so the reader may keep less than that to itself.
const UNANNOUNCED_BYTES_MAX: u64 = 32 << 10;
/// Linux's initial congestion window, in segments.
const UNACKNOWLEDGED_MAX: usize = 10;
/// A blocked writer asks whether its peer still knows the connection, as Linux probes a zero window.
const WINDOW_PROBES: Keepalive =
    Keepalive { idle: Duration::from_secs(1), interval: Duration::from_secs(8), probes_max: 115 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Keepalive {
    /// The silence before the first probe.
    pub(crate) idle: Duration,
    pub(crate) interval: Duration,
    pub(crate) probes_max: u32,
}

/// The options of a socket that end a connection to a silent peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Timeouts {
    pub(crate) keepalive: Option<Keepalive>,
    /// `TCP_USER_TIMEOUT`: the longest time for which a segment may stay undelivered.
    pub(crate) user: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Connecting,
    Open,
    Orphaned,
    Ended,
}

/// The bytes that the peer has sent.
#[derive(Default)]
struct Input {
    /// The number that have arrived in order.
    received: u64,
    /// The segments that wait for an earlier one, by their offset.
    early: BTreeMap<u64, Body>,
    is_finished: bool,
    is_refused: bool,
    consumed: u64,
    /// The value of `consumed` that the peer has been told.
    announced: u64,
}

pub(super) struct Connection {
    id: ConnectionId,
    /// The local and the remote one.
    pub(super) addresses: (SocketAddrV4, SocketAddrV4),
    pub(super) phase: Phase,
    pub(super) timeouts: Timeouts,
    input: Input,

    /// The most that may be written and not delivered.
    window: usize,
    written: u64,
    /// The number of those bytes that the peer's program is known to have read.
    delivered: u64,
    has_finished: bool,
    lost: Vec<Segment>,
    retransmits_at: Duration,
    /// The segments of the stream that have been taken back, by their offset, each with its first time.
    unacknowledged: BTreeMap<u64, Duration>,
    /// The later ones, which wait for their acknowledgement.
    held: VecDeque<Body>,

    heard_at: Duration,
    /// The number of probes since then, and the time of the last.
    probes: (u32, Duration),

    pub(super) outgoing: Vec<Segment>,
    pub(super) notices: Vec<Notice>,
}

impl Connection {
    pub(super) fn new(
        id: ConnectionId,
        addresses: (SocketAddrV4, SocketAddrV4),
        phase: Phase,
    ) -> Self {
        Self {
            id,
            addresses,
            phase,
            timeouts: Timeouts::default(),
            input: Input::default(),
            window: WINDOW_BYTES,
            written: 0,
            delivered: 0,
            has_finished: false,
            lost: Vec::new(),
            retransmits_at: Duration::ZERO,
            unacknowledged: BTreeMap::new(),
            held: VecDeque::new(),
            heard_at: Duration::ZERO,
            probes: (0, Duration::ZERO),
            outgoing: Vec::new(),
            notices: Vec::new(),
        }
    }

    /// Keeps a connection small once no socket has it. Its segments and notices must have been taken.
    pub(super) fn release_buffers(&mut self) {
        if matches!(self.phase, Phase::Orphaned | Phase::Ended) {
            self.outgoing = Vec::new();
            self.notices = Vec::new();
            self.input.early.clear();
        }
    }

    pub(super) fn send(&mut self, body: Body, now: Duration) {
        let (from, to) = self.addresses;
        let first_sent_at = to_simulated(now);
        let connection = self.id;
        self.outgoing.push(Segment {
            connection,
            from,
            to,
            body,
            first_sent_at,
            retransmissions: 0,
            answered: None,
        });
    }

    /// Sends the segment that takes the place of another's acknowledgement.
    fn answer(&mut self, segment: &Segment, body: Body, now: Duration) {
        self.send(body, now);
        let answered = Segment { answered: None, ..segment.clone() };
        self.outgoing.last_mut().expect("it was just sent").answered = Some(Box::new(answered));
    }

    pub(super) fn accept(&mut self, request: &Segment, now: Duration) {
        self.heard_at = now;
        self.notices.push(Notice::Incoming);
        self.answer(request, Body::Accept, now);
    }

    pub(super) fn turn_away(&mut self, request: &Segment, now: Duration) {
        self.answer(request, Body::Overflow, now);
    }

    pub(super) fn room(&self) -> usize {
        match self.phase {
            Phase::Connecting => 0,
            _ => self.window.saturating_sub((self.written - self.delivered) as usize),
        }
    }

    pub(super) fn set_window(&mut self, bytes: usize) {
        assert!(3 * UNANNOUNCED_BYTES_MAX < bytes as u64, "a reader that keeps up frees a writer");
        self.window = bytes;
    }

    pub(super) fn undelivered_bytes(&self) -> usize {
        self.lost.iter().map(|segment| &segment.body).chain(&self.held).map(Body::length).sum()
    }

    /// Sends the segments of the stream that the missing acknowledgements allow.
    fn send_held(&mut self, now: Duration) {
        while self.unacknowledged.len() < UNACKNOWLEDGED_MAX
            && let Some(body) = self.held.pop_front()
        {
            self.send(body, now);
        }
    }

    pub(super) fn write(&mut self, bytes: &[u8], now: Duration) {
        assert!(self.phase == Phase::Open && !self.has_finished, "only an open stream is written");
        assert!(bytes.len() <= self.room(), "a write fits into the window");
        self.held.push_back(Body::Data(self.written, bytes.into()));
        self.send_held(now);
        self.written += bytes.len() as u64;
    }

    pub(super) fn consume(&mut self, count: usize, now: Duration) {
        let input = &mut self.input;
        input.consumed += count as u64;
        if self.phase == Phase::Open && UNANNOUNCED_BYTES_MAX <= input.consumed - input.announced {
            input.announced = input.consumed;
            self.send(Body::Window(self.input.consumed), now);
        }
    }

    pub(super) fn finish(&mut self, now: Duration) {
        if self.phase == Phase::Open && !std::mem::replace(&mut self.has_finished, true) {
            self.held.push_back(Body::Finish(self.written));
            self.send_held(now);
        }
    }

    pub(super) fn refuse_input(&mut self, now: Duration) {
        self.input.is_refused = true;
        self.finish(now);
    }

    pub(super) fn close(&mut self, aborts: bool, now: Duration) {
        match self.phase {
            Phase::Open if aborts => self.reset(now),
            Phase::Open => {
                self.refuse_input(now);
                self.phase = Phase::Orphaned;
            }
            Phase::Connecting => self.end(),
            Phase::Orphaned | Phase::Ended => {}
        }
    }

    pub(super) fn end(&mut self) {
        self.phase = Phase::Ended;
        self.lost = Vec::new();
        self.unacknowledged.clear();
        self.held = VecDeque::new();
    }

    fn reset(&mut self, now: Duration) {
        self.send(Body::Reset, now);
        self.end();
    }

    fn fail(&mut self, error: Error) {
        if matches!(self.phase, Phase::Connecting | Phase::Open) {
            self.notices.push(Notice::Failed(error));
        }
        self.end();
    }

    pub(super) fn receive(&mut self, segment: &Segment, now: Duration) {
        let body = &segment.body;
        self.heard_at = now;
        self.probes.0 = 0;
        match (self.phase, body) {
            (_, Body::Overflow) => {
                self.take_back(segment.answered.as_ref().expect("it answers a request"), now);
            }
            (Phase::Connecting, Body::Reset) => self.fail(Error::ConnectionRefused),
            (_, Body::Reset) => self.fail(Error::ConnectionReset),
            (Phase::Ended, _) => self.answer(segment, Body::Reset, now),
            // Any segment of the server shows that it has accepted.
            (Phase::Connecting, _) => {
                self.phase = Phase::Open;
                self.lost.clear();
                self.notices.push(Notice::Established);
                self.receive(segment, now);
            }
            (_, Body::Connect) => self.answer(segment, Body::Accept, now),
            (_, Body::Probe) => self.send(Body::ProbeAnswer, now),
            // No program will read these bytes.
            (_, Body::Data(offset, _))
                if self.input.is_refused && self.input.received <= *offset =>
            {
                self.answer(segment, Body::Reset, now);
                self.fail(Error::ConnectionReset);
            }
            (phase, Body::Data(offset, _) | Body::Finish(offset)) => {
                if phase == Phase::Open {
                    self.assemble(*offset, body);
                }
                if 0 < segment.retransmissions {
                    self.answer(segment, Body::Acknowledgement(*offset), now);
                }
            }
            (_, Body::Acknowledgement(offset)) => {
                self.unacknowledged.remove(offset);
                self.send_held(now);
            }
            (Phase::Open, Body::Window(delivered)) if self.delivered < *delivered => {
                self.delivered = *delivered;
                self.notices.push(Notice::Room);
            }
            _ => {}
        }
    }

    /// Passes on the bytes that are now in order, and the end of the stream after all of them.
    fn assemble(&mut self, offset: u64, body: &Body) {
        let input = &mut self.input;
        if offset < input.received || input.is_finished {
            return;
        }
        input.early.insert(offset, body.clone());
        while let Some(next) = input.early.remove(&input.received) {
            if let Body::Data(_, bytes) = next {
                input.received += bytes.len() as u64;
                self.notices.push(Notice::Bytes(bytes.to_vec()));
            } else {
                input.is_finished = true;
                self.notices.push(Notice::Finished);
            }
        }
    }

    fn retries(&self) -> (Duration, u32) {
        if self.phase == Phase::Connecting { CONNECT_RETRIES } else { DATA_RETRIES }
    }

    pub(super) fn take_back(&mut self, segment: &Segment, now: Duration) {
        let is_sent_again = match segment.body {
            Body::Connect => self.phase == Phase::Connecting,
            Body::Acknowledgement(_)
            | Body::Overflow
            | Body::Reset
            | Body::Probe
            | Body::ProbeAnswer => false,
            _ => self.phase != Phase::Ended,
        };
        // The network may lose several copies of one segment.
        if !is_sent_again || self.lost.iter().rev().any(|other| other.body == segment.body) {
            return;
        }
        let (first_wait, _) = self.retries();
        let wait = (first_wait * (1 << segment.retransmissions)).min(RETRANSMISSION_WAIT_MAX);
        let most = self.lost.iter().map(|other| other.retransmissions).max();
        // The oldest segment sets the pace, as the first unacknowledged one does on Linux.
        if most.is_none_or(|most| most < segment.retransmissions) {
            self.retransmits_at = now + wait;
        }
        if let Body::Data(offset, _) | Body::Finish(offset) = segment.body {
            self.unacknowledged.insert(offset, from_simulated(segment.first_sent_at));
        }
        self.lost.push(Segment { answered: None, ..segment.clone() });
    }

    /// Returns the time at which `TCP_USER_TIMEOUT` gives up on the oldest unacknowledged segment.
    fn user_deadline(&self) -> Option<Duration> {
        let timeout = self.timeouts.user?;
        let lost = self.lost.iter().map(|segment| from_simulated(segment.first_sent_at));
        Some(lost.chain(self.unacknowledged.values().copied()).min()? + timeout)
    }

    fn probing(&self) -> Option<Keepalive> {
        match self.phase {
            Phase::Open if self.room() < self.window / 3 => Some(WINDOW_PROBES),
            Phase::Open => self.timeouts.keepalive,
            _ => None,
        }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        let next = if self.lost.is_empty() { self.next_probe() } else { Some(self.retransmits_at) };
        next.into_iter().chain(self.user_deadline()).min()
    }

    fn next_probe(&self) -> Option<Duration> {
        let Keepalive { idle, interval, .. } = self.probing()?;
        Some(match self.probes {
            (0, _) => self.heard_at + idle,
            (_, probed_at) => probed_at + interval,
        })
    }

    /// Handles the deadline, which must be due.
    pub(super) fn expire(&mut self, now: Duration) {
        if self.user_deadline().is_some_and(|deadline| deadline <= now) {
            self.fail(Error::TimedOut);
        } else if self.lost.is_empty() {
            self.probe(now);
        } else {
            self.retransmit(now);
        }
    }

    fn retransmit(&mut self, now: Duration) {
        let (_, retransmissions_max) = self.retries();
        if self.lost.iter().any(|it| retransmissions_max <= it.retransmissions) {
            return self.fail(Error::TimedOut);
        }
        for mut segment in std::mem::take(&mut self.lost) {
            segment.retransmissions += 1;
            self.outgoing.push(segment);
        }
        // Linux sends no probe while a segment is unacknowledged.
        self.heard_at = now;
        self.probes.0 = 0;
    }

    fn probe(&mut self, now: Duration) {
        let probing = self.probing().expect("the connection has a deadline");
        let (count, _) = self.probes;
        let is_over = match self.timeouts.user {
            Some(timeout) => 0 < count && self.heard_at + timeout <= now,
            None => probing.probes_max <= count,
        };
        if is_over {
            self.send(Body::Reset, now);
            return self.fail(Error::TimedOut);
        }
        self.probes = (count + 1, now);
        self.send(Body::Probe, now);
    }
}

//! Two hosts on a network that loses, copies, delays and reorders segments.
//!
//! The law: each end receives a prefix of the written bytes, in order and once, and the end of the stream
//! only after all of them. If both ends live and the network heals, the rest arrives, or an error does.

use super::*;
use crate::base::amount::{amount, seed_range};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng as _},
};
use std::net::Ipv4Addr;

const ADDRESSES: [SocketAddrV4; 2] = [
    SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 1), 40_000),
    SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 2), 80),
];
const CLIENT: usize = 0;
const SERVER: usize = 1;
const LATENCY: Duration = Duration::from_millis(1);

/// A host, and what its program has written and seen.
#[derive(Default)]
struct End {
    tcp: Tcp,
    is_open: bool,
    written: Vec<u8>,
    has_finished: bool,
    received: Vec<u8>,
    has_seen_end: bool,
    /// With the time at which it came.
    error: Option<(Error, Duration)>,
}

struct Network {
    ends: [End; 2],
    id: ConnectionId,
    now: Duration,
    /// Each with its time of arrival and its sender.
    in_flight: Vec<(Duration, usize, Segment)>,
    random: ChaCha8Rng,
    /// The share of segments that are lost, and of those that are copied or late.
    loss_percent: u64,
    disorder_percent: u64,
    /// The side whose segments a one-way partition drops.
    muted: Option<usize>,
    port: Port,
    reads: bool,
    /// A mutant of the network, which breaks TCP's premise.
    hides_losses: bool,
}

impl Network {
    fn new(seed: u64) -> Self {
        let mut ends = [End::default(), End::default()];
        let id = ends[CLIENT].tcp.open(ADDRESSES[CLIENT], ADDRESSES[SERVER]);
        Self {
            ends,
            id,
            now: Duration::ZERO,
            in_flight: Vec::new(),
            random: ChaCha8Rng::seed_from_u64(seed),
            loss_percent: 0,
            disorder_percent: 0,
            muted: None,
            port: Port::Listening,
            reads: true,
            hides_losses: false,
        }
    }

    fn connected() -> Self {
        let mut network = Self::new(0);
        network.run(LATENCY * 2);
        assert!(network.ends.iter().all(|end| end.is_open));
        network
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    fn collect(&mut self, side: usize) {
        let end = &mut self.ends[side];
        for (_, notice) in end.tcp.take_notices() {
            assert!(end.error.is_none(), "nothing follows an error");
            match notice {
                Notice::Incoming | Notice::Established => end.is_open = true,
                Notice::Bytes(bytes) => {
                    assert!(!end.has_seen_end, "no byte follows the end of the stream");
                    end.tcp.consume(self.id, if self.reads { bytes.len() } else { 0 });
                    end.received.extend(bytes);
                }
                Notice::Finished => end.has_seen_end = true,
                Notice::Room => {}
                Notice::Failed(error) => end.error = Some((error, self.now)),
            }
        }
        for segment in end.tcp.take_outgoing() {
            let is_disordered = self.below(100) < self.disorder_percent;
            for _ in 0..=u8::from(is_disordered) {
                let delay = if is_disordered { self.below(900) as u32 } else { 0 };
                self.in_flight.push((self.now + LATENCY * (1 + delay), side, segment.clone()));
            }
        }
    }

    fn run(&mut self, length: Duration) {
        let end = self.now + length;
        loop {
            self.collect(CLIENT);
            self.collect(SERVER);
            let arrivals = self.in_flight.iter().map(|(at, ..)| *at);
            let deadlines = self.ends.iter().filter_map(|it| it.tcp.next_deadline());
            let next = arrivals.chain(deadlines).min().filter(|next| *next <= end);
            self.now = next.unwrap_or(end).max(self.now);
            self.ends.iter_mut().for_each(|it| it.tcp.set_time(self.now));
            if next.is_none() {
                return;
            }
            match self.in_flight.iter().position(|(at, ..)| *at <= self.now) {
                Some(index) => self.deliver(index),
                None => self.ends.iter_mut().for_each(|it| it.tcp.expire()),
            }
        }
    }

    fn deliver(&mut self, index: usize) {
        let (_, sender, segment) = self.in_flight.remove(index);
        if self.loss_percent <= self.below(100) && self.muted != Some(sender) {
            self.ends[1 - sender].tcp.receive(&segment, self.port);
            if self.muted == Some(1 - sender) && segment.is_acknowledged_implicitly() {
                self.ends[sender].tcp.take_back(&segment);
            }
        } else if !self.hides_losses {
            self.ends[sender].tcp.take_back(&segment);
            if let Some(answered) = &segment.answered {
                self.ends[1 - sender].tcp.take_back(answered);
            }
        }
    }

    fn write(&mut self, side: usize, length: usize) {
        let end = &mut self.ends[side];
        if !end.is_open || end.has_finished || end.error.is_some() || end.tcp.room(self.id) == 0 {
            return;
        }
        let mut bytes = vec![0; length.min(end.tcp.room(self.id))];
        self.random.fill_bytes(&mut bytes);
        end.tcp.write(self.id, &bytes);
        end.written.extend(bytes);
    }

    fn error(&self, side: usize) -> Option<(Error, u64)> {
        self.ends[side].error.map(|(error, at)| (error, at.as_secs()))
    }
}

/// Runs drawn writes under drawn faults, heals the network, and returns a breach of the law, if any.
fn breach(seed: u64, hides_losses: bool) -> Option<&'static str> {
    let mut network = Network { hides_losses, ..Network::new(seed) };
    for _ in 0..60 {
        let side = network.below(2) as usize;
        match network.below(40) {
            0..=3 => network.loss_percent = [0, 10, 50, 100][network.below(4) as usize],
            4..=6 => network.disorder_percent = network.below(60),
            7 if network.ends[side].is_open => {
                network.ends[side].tcp.finish(network.id);
                network.ends[side].has_finished = true;
            }
            9 => network.muted = [None, None, Some(side)][network.below(3) as usize],
            8 => {
                let length = network.below(1000);
                network.run(Duration::from_secs(length));
            }
            _ => {
                let length = 1 + network.below(50);
                network.write(side, length as usize);
            }
        }
        let pause = network.below(300);
        network.run(Duration::from_millis(pause));
    }
    network.loss_percent = 0;
    network.muted = None;
    network.run(Duration::from_secs(300));

    let has_error = network.ends.iter().any(|end| end.error.is_some());
    for (reader, writer) in [(CLIENT, SERVER), (SERVER, CLIENT)] {
        let reader = &network.ends[reader];
        let writer = &network.ends[writer];
        let has_all = reader.received == writer.written;
        if !writer.written.starts_with(&reader.received) {
            return Some("the received bytes are no prefix of the written ones");
        }
        if reader.has_seen_end && !(has_all && writer.has_finished) {
            return Some("the stream has ended early");
        }
        let is_complete = has_all && reader.is_open && reader.has_seen_end == writer.has_finished;
        if !has_error && !is_complete {
            return Some("neither the rest nor an error has arrived");
        }
    }
    None
}

#[test]
fn a_connection_delivers_a_prefix_and_then_the_rest_or_an_error() {
    for seed in seed_range(amount(300, 20_000)) {
        assert_eq!(breach(seed, false), None, "seed {seed}");
    }
}

#[test]
fn a_network_that_hides_its_losses_breaks_the_law() {
    let breaches = (0..50).filter_map(|seed| breach(seed, true)).count();
    assert!(25 < breaches, "{breaches} of 50");
}

#[test]
fn a_port_without_a_listener_refuses_and_a_silent_host_times_out() {
    let mut network = Network { port: Port::Closed, ..Network::new(0) };
    network.run(Duration::from_secs(1));
    assert_eq!(network.error(CLIENT), Some((Error::ConnectionRefused, 0)));

    let mut network = Network { loss_percent: 100, ..Network::new(0) };
    network.run(Duration::from_secs(1000));
    assert_eq!(network.error(CLIENT), Some((Error::TimedOut, 127)));
}

#[test]
fn a_full_queue_delays_a_connection_until_a_request_finds_room() {
    let mut network = Network { port: Port::Full, ..Network::new(0) };
    network.run(Duration::from_secs(2));
    assert!(network.ends.iter().all(|end| !end.is_open));
    network.port = Port::Listening;
    network.run(Duration::from_secs(5));
    assert!(network.ends.iter().all(|end| end.is_open));

    let mut network = Network { port: Port::Full, ..Network::new(0) };
    network.run(Duration::from_secs(1000));
    assert_eq!(network.error(CLIENT), Some((Error::TimedOut, 127)));
}

#[test]
fn lost_bytes_time_out_as_on_linux() {
    for (user, seconds) in [(None, 924), (Some(Duration::from_secs(7)), 7)] {
        let mut network = Network { loss_percent: 100, ..Network::connected() };
        network.ends[CLIENT].tcp.set_timeouts(network.id, Timeouts { user, keepalive: None });
        network.write(CLIENT, 1);
        network.run(Duration::from_secs(2000));
        assert_eq!(network.error(CLIENT), Some((Error::TimedOut, seconds)));
    }
}

#[test]
fn without_a_way_back_ten_segments_stall_the_sender_and_the_first_starts_its_timeout() {
    let send_heartbeats = |user| {
        let mut network = Network { muted: Some(SERVER), ..Network::connected() };
        network.ends[CLIENT].tcp.set_timeouts(network.id, Timeouts { user, keepalive: None });
        for _ in 0..40 {
            network.write(CLIENT, 1);
            network.run(Duration::from_millis(100));
        }
        network
    };
    assert_eq!(
        send_heartbeats(Some(Duration::from_secs(2))).error(CLIENT),
        Some((Error::TimedOut, 2))
    );

    let mut network = send_heartbeats(None);
    assert_eq!(network.ends[SERVER].received.len(), 10);
    network.muted = None;
    network.run(Duration::from_secs(10));
    assert_eq!((network.ends[SERVER].received.len(), network.error(CLIENT)), (40, None));
}

#[test]
fn only_keepalive_notices_a_peer_that_stays_silent() {
    let keepalive = Keepalive {
        idle: Duration::from_secs(10),
        interval: Duration::from_secs(2),
        probes_max: 3,
    };
    let mut network = Network::connected();
    let timeouts = Timeouts { keepalive: Some(keepalive), user: None };
    network.ends[CLIENT].tcp.set_timeouts(network.id, timeouts);
    network.run(Duration::from_secs(105));
    assert_eq!(network.error(CLIENT), None);

    network.loss_percent = 100;
    network.run(Duration::from_secs(10_000));
    assert_eq!(network.error(CLIENT), Some((Error::TimedOut, 116)));
    assert_eq!(network.error(SERVER), None);
}

#[test]
fn a_host_that_has_lost_its_power_resets_the_next_segment() {
    let mut network = Network::connected();
    network.ends[SERVER].tcp.lose_power();
    network.run(Duration::from_secs(50));
    assert_eq!(network.error(CLIENT), None);
    network.write(CLIENT, 1);
    network.run(Duration::from_secs(1));
    assert_eq!(network.error(CLIENT), Some((Error::ConnectionReset, 50)));
}

#[test]
fn a_lost_answer_to_a_request_or_to_bytes_only_delays_the_error() {
    let error_after_healing = |mut network: Network| {
        network.run(Duration::from_secs(2));
        assert_eq!(network.error(CLIENT), None);
        network.ends[SERVER].tcp.lose_power();
        network.muted = None;
        network.run(Duration::from_secs(5));
        network.error(CLIENT)
    };
    for port in [Port::Closed, Port::Listening] {
        let network = Network { port, muted: Some(SERVER), ..Network::new(0) };
        assert_eq!(error_after_healing(network), Some((Error::ConnectionRefused, 3)));
    }
    let mut network = Network { muted: Some(SERVER), ..Network::connected() };
    network.ends[SERVER].tcp.lose_power();
    network.write(CLIENT, 1);
    assert_eq!(error_after_healing(network), Some((Error::ConnectionReset, 3)));
}

#[test]
fn a_closed_socket_still_delivers_its_bytes_and_resets_further_ones() {
    let mut network = Network { loss_percent: 100, ..Network::connected() };
    network.write(SERVER, 5);
    network.ends[SERVER].tcp.close(network.id, false);
    network.run(Duration::from_secs(1));
    network.loss_percent = 0;
    network.run(Duration::from_secs(2));
    assert_eq!(network.ends[CLIENT].received, network.ends[SERVER].written);
    assert!(network.ends[CLIENT].has_seen_end);

    network.write(CLIENT, 1);
    network.run(Duration::from_secs(1));
    assert_eq!(network.error(CLIENT), Some((Error::ConnectionReset, 3)));
}

#[test]
fn a_full_window_blocks_the_writer_until_the_peer_reads_or_is_gone() {
    let mut network = Network { reads: false, ..Network::connected() };
    network.write(CLIENT, 2 * WINDOW_BYTES);
    network.run(Duration::from_secs(2000));
    assert_eq!((network.ends[CLIENT].tcp.room(network.id), network.error(CLIENT)), (0, None));

    network.ends[SERVER].tcp.consume(network.id, WINDOW_BYTES / 2);
    network.run(Duration::from_secs(1));
    assert_eq!(network.ends[CLIENT].tcp.room(network.id), WINDOW_BYTES / 2);

    network.write(CLIENT, WINDOW_BYTES);
    network.run(LATENCY * 2);
    network.ends[SERVER].tcp.lose_power();
    network.run(Duration::from_secs(2));
    assert!(matches!(network.error(CLIENT), Some((Error::ConnectionReset, _))));
}

//! The floor: a minimal event loop for one protocol, as the baseline for the engine's cost.
//!
//! ```text
//!   heap ──earliest──▶ reachable? ──▶ fold into the hash ──▶ one virtual call ──▶ send: loss, delay
//! ```
//!
//! It does only what every simulator must: a binary heap of events that hold their payload, loss
//! and delay for each message from one ChaCha8 stream, a check that the receiver and the link are
//! up, and a 128-bit hash of all events. It has no names, log, fault rules, clocks, cancellable
//! timers, clients or trace. Without the random draws and the hash, a ratio to it would be
//! meaningless.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::{cmp::Reverse, collections::BinaryHeap};

const HASH_MULTIPLIER: u64 = 0xE703_7ED1_A0B4_28DB;

/// A minimal message: a label and a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Message {
    pub(crate) label: u16,
    pub(crate) number: u32,
}

/// A node that handles messages.
pub(crate) trait Node {
    /// Called once, at the start of a run.
    fn begin(&mut self, me: u16, net: &mut Net);
    /// Handles a message. A timer is delivered as a message from the node to itself.
    fn on_message(&mut self, me: u16, from: u16, message: Message, net: &mut Net);
}

/// Pending events, earliest first.
pub(crate) trait Pending: Default {
    fn push(&mut self, event: Event);
    fn pop(&mut self) -> Option<Event>;
    fn clear(&mut self);
}

/// A message in flight, ordered by its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Event {
    /// The time in nanoseconds in the high bits, the insertion order in the low bits.
    key: u128,
    from: u16,
    to: u16,
    message: Message,
}

/// The simulated network and clock, through which nodes send.
#[derive(Debug)]
pub(crate) struct Net {
    now: u64,
    sequence: u64,
    rng: ChaCha8Rng,
    /// The loss probability, as a fraction of 2^32.
    loss: u32,
    /// The range of delays, in nanoseconds.
    delay: (u64, u64),
    /// The messages that the current handler has sent.
    sent: Vec<Event>,
}

impl Net {
    /// Sends a message, with random loss and delay.
    #[inline]
    pub(crate) fn send(&mut self, from: u16, to: u16, message: Message) {
        let lost = self.rng.random::<u32>() < self.loss;
        let (least, most) = self.delay;
        let delay = least + self.rng.random_range(0..=most - least);
        if !lost {
            self.schedule(delay, from, to, message);
        }
    }

    /// Delivers a message to the node itself after a delay.
    #[inline]
    pub(crate) fn set_timer(&mut self, node: u16, after: u64, message: Message) {
        self.schedule(after, node, node, message);
    }

    #[inline]
    fn schedule(&mut self, delay_nanos: u64, from: u16, to: u16, message: Message) {
        self.sequence += 1;
        let key = u128::from(self.now + delay_nanos) << 64 | u128::from(self.sequence);
        self.sent.push(Event { key, from, to, message });
    }
}

/// A minimal simulator: the baseline for the engine's cost.
pub(crate) struct Floor<Q> {
    nodes: Vec<Box<dyn Node>>,
    up: Vec<bool>,
    side: Vec<u8>,
    pending: Q,
    net: Net,
    hash: [u64; 2],
    pub(crate) delivered: u64,
}

impl<Q: Pending> Floor<Q> {
    /// Creates a simulator with delays from `delay.0` to `delay.1` nanoseconds, and a loss
    /// probability of `loss` / 2^32.
    pub(crate) fn new(nodes: Vec<Box<dyn Node>>, seed: u64, loss: u32, delay: (u64, u64)) -> Self {
        let rng = ChaCha8Rng::seed_from_u64(seed);
        let count = nodes.len();
        Self {
            nodes,
            up: vec![true; count],
            side: vec![0; count],
            pending: Q::default(),
            net: Net { now: 0, sequence: 0, rng, loss, delay, sent: Vec::new() },
            hash: [0; 2],
            delivered: 0,
        }
    }

    /// Runs until no event is pending, and returns the trace hash.
    pub(crate) fn run(&mut self) -> u128 {
        self.pending.clear();
        for (me, node) in self.nodes.iter_mut().enumerate() {
            node.begin(me as u16, &mut self.net);
        }
        loop {
            for event in self.net.sent.drain(..) {
                self.pending.push(event);
            }
            let Some(event) = self.pending.pop() else { break };
            let Event { key, from, to, message } = event;
            self.net.now = (key >> 64) as u64;
            let (sender, receiver) = (usize::from(from), usize::from(to));
            if !self.up[receiver] || self.side[sender] != self.side[receiver] {
                continue;
            }
            self.hash_event(event);
            self.delivered += u64::from(from != to);
            self.nodes[receiver].on_message(to, from, message, &mut self.net);
        }
        u128::from(self.hash[0]) << 64 | u128::from(self.hash[1])
    }

    #[inline]
    fn hash_event(&mut self, event: Event) {
        let ends = u64::from(event.from) << 48 | u64::from(event.to) << 32;
        let words = [self.net.now, ends | u64::from(event.message.number)];
        for word in words {
            let product = u128::from(self.hash[0] ^ word) * u128::from(HASH_MULTIPLIER);
            self.hash = [product as u64 ^ self.hash[1], (product >> 64) as u64];
        }
    }
}

/// An event queue on the standard library's binary heap.
#[derive(Default)]
pub(crate) struct HeapQueue(BinaryHeap<Reverse<Event>>);

impl Pending for HeapQueue {
    #[inline]
    fn push(&mut self, event: Event) {
        self.0.push(Reverse(event));
    }
    #[inline]
    fn pop(&mut self) -> Option<Event> {
        self.0.pop().map(|Reverse(event)| event)
    }
    fn clear(&mut self) {
        self.0.clear();
    }
}

/// A timing wheel with buckets of about 100 microseconds, each sorted when it is due. It was the
/// fastest queue tried for thousands of events with similar delays.
pub(crate) struct Wheel {
    buckets: Vec<Vec<Event>>,
    at: usize,
    held: usize,
}

const BUCKET_NANOS: u64 = 1 << 17;
const BUCKETS: usize = 1 << 10;

impl Default for Wheel {
    fn default() -> Self {
        Self { buckets: vec![Vec::new(); BUCKETS], at: 0, held: 0 }
    }
}

impl Pending for Wheel {
    #[inline]
    fn push(&mut self, event: Event) {
        let place = ((event.key >> 64) as u64 / BUCKET_NANOS) as usize;
        self.held += 1;
        let bucket = &mut self.buckets[place % BUCKETS];
        if place == self.at {
            let before = bucket.partition_point(|other| other.key > event.key);
            return bucket.insert(before, event);
        }
        assert!(place - self.at < BUCKETS, "the delay must fit in the timing wheel");
        bucket.push(event);
    }
    #[inline]
    fn pop(&mut self) -> Option<Event> {
        if self.held == 0 {
            return None;
        }
        loop {
            if let Some(event) = self.buckets[self.at % BUCKETS].pop() {
                self.held -= 1;
                return Some(event);
            }
            self.at += 1;
            self.buckets[self.at % BUCKETS].sort_unstable_by_key(|event| Reverse(event.key));
        }
    }
    fn clear(&mut self) {
        self.buckets.iter_mut().for_each(Vec::clear);
        (self.at, self.held) = (0, 0);
    }
}

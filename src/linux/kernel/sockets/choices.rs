//! What the seed decides about TCP, where Linux is free.
//!
//! ```text
//!   a connection ──▶ the sizes of its buffers, and its listener among those of one port
//!   a long write ──▶ the places at which it is cut into segments
//! ```
//!
//! Every choice is one that Linux makes too, so a write that fits into one segment is never cut.

use crate::{
    base::{digest::StableHasher, draws::below},
    linux::kernel::tcp::WINDOW_BYTES,
};
use std::time::Duration;

/// The data of one Ethernet frame, and of one packet on loopback.
pub(super) const SEGMENT_BYTES: usize = 1448;
pub(super) const LOOPBACK_SEGMENT_BYTES: usize = 65_483;
/// A network card passes on up to 64 KiB of frames at once.
const FRAMES_AT_ONCE: [usize; 5] = [1, 2, 10, 22, 45];
/// Linux grows a buffer only while its connection is fast.
const SEND_BUFFER_BYTES: [usize; 3] = [192 << 10, 1 << 20, WINDOW_BYTES];
const RECEIVE_BUFFER_BYTES: [usize; 3] = [64 << 10, 128 << 10, WINDOW_BYTES];

/// With the draw of a boot. Without one, it always makes the choices of version 7.
#[derive(Clone, Copy, Default)]
pub(crate) struct Choices(pub(crate) Option<u64>);

#[derive(Clone, Copy)]
enum Subject {
    SendBuffer,
    ReceiveBuffer,
    Listener,
    Segment,
}

impl Choices {
    pub(super) fn is_measured(self) -> bool {
        self.0.is_some()
    }

    /// The time is part of the key, because a driver has the same draw in every seed.
    fn below(self, bound: usize, subject: Subject, key: u64, now: Duration) -> Option<usize> {
        let mut hasher = StableHasher::NEW;
        hasher.words([self.0?, subject as u64, key, now.as_nanos() as u64]);
        Some(below(hasher.short(), bound as u64) as usize)
    }

    /// Returns the size of the send buffer of a connection to another host.
    pub(super) fn send_buffer(self, socket: u32, now: Duration) -> usize {
        let index = self.below(SEND_BUFFER_BYTES.len(), Subject::SendBuffer, socket.into(), now);
        index.map_or(WINDOW_BYTES, |index| SEND_BUFFER_BYTES[index])
    }

    /// Returns the most that one read gets on loopback.
    pub(super) fn receive_buffer(self, socket: u32, now: Duration) -> usize {
        let bound = RECEIVE_BUFFER_BYTES.len();
        let index = self.below(bound, Subject::ReceiveBuffer, socket.into(), now);
        index.map_or(WINDOW_BYTES, |index| RECEIVE_BUFFER_BYTES[index])
    }

    /// Returns the index of the listener that gets a connection.
    pub(super) fn listener(self, count: usize, connection: u32, now: Duration) -> usize {
        self.below(count, Subject::Listener, connection.into(), now).unwrap_or(0)
    }

    /// Returns the length of the next segment of a write, of which so many bytes are left.
    pub(super) fn segment_length(self, left: usize, now: Duration) -> usize {
        let index = self.below(FRAMES_AT_ONCE.len(), Subject::Segment, left as u64, now);
        index.map_or(left, |index| left.min(FRAMES_AT_ONCE[index] * SEGMENT_BYTES))
    }
}

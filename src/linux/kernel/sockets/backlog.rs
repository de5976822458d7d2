//! The limit on the connections that wait for a listener to accept them.
//!
//! ```text
//!   the queue is full ──▶ a Unix socket would block
//!                     └─▶ TCP ignores the request, which is sent again after 1 s, 2 s, 4 s, …
//! ```
//!
//! Between hosts, `Tcp` sends it again. On loopback, a timer of the kernel calls `retry_connection`.

use super::{SocketId, Sockets, State};
use crate::linux::kernel::{Error, tcp::CONNECT_RETRIES};
use std::time::Duration;

/// The default of `net.core.somaxconn`.
pub(super) const BACKLOG_MAX: usize = 4096;

impl Sockets {
    /// As on Linux, the queue takes one more than the backlog.
    pub(super) fn is_full(&self, listener: SocketId) -> bool {
        let socket = self.get(listener);
        let State::Listening(queue) = &socket.state else { unreachable!("it listens") };
        self.choices.is_measured() && socket.backlog < queue.len()
    }

    /// Returns the time until a socket on loopback repeats its request, if it has to.
    pub(in crate::linux::kernel) fn retry_wait(&self, id: SocketId) -> Option<Duration> {
        let State::Retrying(retries) = self.table.get(&id)?.state else { return None };
        Some(CONNECT_RETRIES.0 * (1 << retries))
    }

    /// The socket may have been closed or shut down meanwhile.
    pub(in crate::linux::kernel) fn retry_connection(&mut self, id: SocketId) {
        let Some(&State::Retrying(retries)) = self.table.get(&id).map(|it| &it.state) else {
            return;
        };
        let address = self.get(id).remote.as_ref().expect("it has begun to connect");
        match self.listener_at(address, id.0) {
            _ if retries == CONNECT_RETRIES.1 => self.fail_in_background(id, Error::TimedOut),
            None => self.fail_in_background(id, Error::ConnectionRefused),
            Some(listener) if self.is_full(listener) => {
                self.get_mut(id).state = State::Retrying(retries + 1);
            }
            Some(listener) => {
                self.establish(id, listener);
                self.changed.insert(id);
            }
        }
    }
}

//! The simulation engine, independent of any protocol.
//!
//! ```text
//!   api        what a protocol implements and calls
//!   sim        the event loop, nodes, timers and effects      untimed   the explorer's driver
//!   network    links, partitions, latency, message loss       storage   logs, files, torn writes
//!   faults     fault rules, injection, scripts                clients   requests and retries
//!   events     what checkers see                              observe   trace, counters, snapshots
//!   invariants what a protocol's own invariants see, and when
//!   replay     the handlers of a run again, with some left out
//! ```
//!
//! The engine is single-threaded and processes discrete events in virtual time. A handler is a pure
//! function of a node's state and an event. It lists its effects in order, and a crash can occur
//! between any two. Threads with intercepted system calls were rejected: their state can be neither
//! cloned nor hashed, so it cannot be explored, and their crash points are implicit.

mod prelude;

pub mod api;
pub mod clients;
pub mod events;
pub mod faults;
pub(crate) mod hosts;
pub(crate) mod invariants;
pub mod network;
pub mod observe;
pub(crate) mod replay;
pub mod sim;
pub mod storage;
pub mod untimed;

//! The engine: runs any protocol, knows none.
//!
//! ```text
//!   protocol ── what an author writes          ctx ── what a handler may ask for
//!   promises ── what holds under which settings and faults
//!   world ── the loop    core ── the data      identity ── its digest
//!   cell ── the data of one node               payloads ── messages, records and timers, by number
//!   effects · inject · chance · asking         what happens to the data
//!   admission ── from an event's arrival to its handler     timers ── those of a node, by value
//!   holding ── what waits behind a pause       manners ── of clients
//!   network · log · clock · faults · clients   the parts      setup ── their settings, resolved
//!   disk ── raw files    device ── the machine under logs and files    files ── the hands on them
//!   untimed ── a second driver: one node, one event, every way it can go      aside ── for its sake
//!   script ── decisions by name instead of by chance      stop ── an end from outside
//!   trace · counters · signal · facts          what a run tells     runner ── the erased face
//!   requests ── who understands which operations     orders ── those of a shop
//!   words ── what a pattern says beyond the shared vocabulary     spelling ── how that is written
//!   bench ── one handler at a time, for unit tests      look ── what a node is, for people
//! ```
//!
//! Single-threaded, discrete events, virtual time. Handlers are pure functions of a node's state
//! and an event; what they want done, they say in order, and a crash may fall between any two.
//! Threads with intercepted system calls were rejected: their state can be neither cloned nor
//! digested, so nothing could be explored, and the places where a crash may fall stay invisible.

// What a protocol author writes: the trait, topology, steps.
pub mod protocol;

// What it promises, and when it does not.
pub mod promises;

// What a handler may ask for.
pub mod ctx;

// What clients ask for and hear.
pub mod operations;

// Kinds of requests, by name.
pub mod requests;

// What they ask a shop.
pub mod orders;

// What records mean.
pub mod facts;

// Words of a pattern, with named fields.
pub mod words;

// The same as people and files write them.
pub mod spelling;

// What a run tells its judges.
pub mod signal;

// The loop in virtual time.
pub mod world;

mod admission;
mod aside;
mod asking;
mod cell;
mod chance;
mod core;

// What clocks show where time does not decide.
mod earliest;

// The machine under logs and files.
pub mod device;

mod effects;
mod holding;
mod identity;
mod inject;
mod ledger;
mod log;
mod payloads;
mod sending;
mod timers;

// Raw files: what survives of them.
pub mod disk;

// What a handler may ask of them.
pub mod files;

// Links, cuts and the fate of messages.
pub mod network;

// Clocks that nodes read.
pub mod clock;

// Fault rules.
pub mod faults;

// Clients and workloads.
pub mod clients;

// How clients go about an operation.
pub mod manners;

// Decisions that are written down instead of drawn.
pub mod script;

// All settings of a run, resolved.
pub mod setup;

// Latencies that are meant to find bugs.
pub mod weather;

// How a run ends early when nobody waits for it any more.
pub mod stop;

// What happened: hash and recording.
pub mod trace;

// What it cost.
pub mod counters;

// What a node is at an instant, for people.
pub mod look;

// The second driver: every order instead of one time.
pub mod untimed;

// The erased face of a protocol.
pub mod runner;

// One handler at a time: a state and an event in, a list of effects out.
pub mod bench;

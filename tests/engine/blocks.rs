//! Each building block alone in a small host, under loss, duplication, reordering and crashes.
//!
//! ```text
//!   blocks/bus.rs      a host of the broker      blocks/broker.rs   the broker's guarantees
//!   blocks/rpc_host.rs a host of calls           blocks/rpc.rs      the guarantees of calls
//!   blocks/weather.rs  setups and rules          blocks/timing.rs   timeouts, backoff and breakers
//! ```

mod broker;
mod bus;
mod rpc;
mod rpc_host;
mod rpc_server;
mod timing;
mod weather;

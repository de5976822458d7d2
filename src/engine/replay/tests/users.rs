//! The protocols of `tests/protocols`, which have planted or published bugs.
//!
//! In a unit test, the protocols of a module `tests::users` count as a user's.

#![allow(unreachable_pub, reason = "the macros for protocols declare public items")]

#[path = "../../../../tests/protocols/chain_replication.rs"]
mod chain_replication;
#[path = "../../../../tests/protocols/chord.rs"]
mod chord;
#[path = "../../../../tests/protocols/epaxos.rs"]
mod epaxos;
#[path = "../../../../tests/protocols/gateway.rs"]
mod gateway;
#[path = "../../../../tests/protocols/kafka.rs"]
mod kafka;
#[path = "../../../../tests/protocols/lease.rs"]
mod lease;
#[path = "../../../../tests/protocols/pair.rs"]
mod pair;
#[path = "../../../../tests/protocols/paxos.rs"]
mod paxos;
#[path = "../../../../tests/protocols/relay.rs"]
mod relay;
#[path = "../../../../tests/protocols/three_phase_commit.rs"]
mod three_phase_commit;
#[path = "../../../../tests/protocols/viewstamped.rs"]
mod viewstamped;

use crate::scenario::registry::Registry;

pub(super) fn registry() -> Registry {
    Registry::built_in()
        .with_protocol::<chain_replication::ChainReplication>()
        .with_protocol::<chord::Chord>()
        .with_protocol::<epaxos::EPaxos>()
        .with_protocol::<gateway::Gateway>()
        .with_protocol::<kafka::Kafka>()
        .with_protocol::<lease::Lease>()
        .with_protocol::<pair::Pair>()
        .with_protocol::<paxos::Paxos>()
        .with_protocol::<relay::Relay>()
        .with_protocol::<three_phase_commit::ThreePhaseCommit>()
        .with_protocol::<viewstamped::Viewstamped>()
}

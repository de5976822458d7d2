//! The section `search`: the bounds within which `explore` has found a guard's bug.
//!
//! ```text
//!   explore -o ──▶ original: (…, search: (operations: 2, …)) ──shrink --guard──▶ sweep repeats the search
//! ```
//!
//! Seeds may never reach the schedule of a counterexample, so only another search shows that its bug is
//! gone. Each field stands for the flag of `explore` with that name.

use serde::{Deserialize, Serialize};
use std::ops::Not;

/// The name of the section.
pub(crate) const SECTION: &str = "search";

crate::settings! {
    /// In the `original` of a guard, the search of `explore` that every sweep repeats.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Search")]
    pub(crate) struct SearchBounds {
        /// The number of client operations.
        pub(crate) operations: u16,
        /// The most crashes on one path.
        pub(crate) crashes: u16,
        /// The most timer firings on one path; unlimited by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(crate) firings: Option<u32>,
        /// The most retries of one operation; by default, what the clients allow.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(crate) retries: Option<u16>,
        /// The seed of the workload.
        pub(crate) seed: u64,
        /// The number of distinct states after which the search ends.
        pub(crate) max_states: u32,
        /// The budgets of `--network multiset`. By default, messages are lost and repeated without limit.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(crate) multiset: Option<MessageBudgets>,
        /// Whether timers fire in order.
        #[serde(default, skip_serializing_if = "Not::not")]
        pub(crate) ordered_timers: bool,
        /// Whether only the nodes that the faults select crash.
        #[serde(default, skip_serializing_if = "Not::not")]
        pub(crate) scenario_crashes: bool,
        /// The parts of the scenario that the search leaves out.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub(crate) leave_out: Vec<Omission>,
        /// Whether the servers receive the requests in turn, if `Receivers` are left out.
        #[serde(default, skip_serializing_if = "Not::not")]
        pub(crate) receivers_in_turn: bool,
    }

    /// The most faults of messages on one path.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct MessageBudgets {
        /// The lost messages.
        pub(crate) loss: u16,
        /// The duplicated messages.
        pub(crate) duplicate: u16,
    }

    /// A part of a scenario that a search can leave out.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) enum Omission {
        /// The other nodes that could receive a request.
        Receivers,
        /// The retries and redirects of clients.
        Retries,
        /// The preferred servers and session tokens of clients.
        Sessions,
        /// Crashes that wipe a disk or keep its cache.
        CrashModes,
        /// Disks that lie, rot, misdirect, fill up or fail a file's sync.
        DiskFaults,
        /// Clocks that drift, jump repeatedly or are skewed at clients.
        ClockFaults,
    }
}

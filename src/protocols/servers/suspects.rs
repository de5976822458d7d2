//! The refused calls of one host that could explain its failure.
//!
//! ```text
//!   refused ──▶ suspect ──the host has served clients well after it──▶ harmless, in all its boots
//! ```
//!
//! The tracer has already left out those that a server has survived until its first connection.

use crate::{base::table::Set, engine::api::tracer::Refusal, protocols::prelude::*};

/// A server that fails because of a refusal may still answer requests for this long.
const FAILURE_DELAY_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Suspects {
    /// Those of the current boot, the latest last, each with its first time.
    pending: Vec<(Refusal, Time)>,
    harmless: Set<Refusal>,
}

impl Suspects {
    /// Takes the refusals of the current boot.
    pub(super) fn update(&mut self, refusals: Vec<Refusal>, now: Time) {
        let earlier = std::mem::take(&mut self.pending);
        for refusal in refusals.into_iter().filter(|it| !self.harmless.contains(it)) {
            let since = earlier.iter().find(|(other, _)| *other == refusal).map_or(now, |it| it.1);
            self.pending.push((refusal, since));
        }
    }

    /// Notes that a request has succeeded with the help of this server.
    pub(super) fn note_service(&mut self, now: Time) {
        for (refusal, _) in self.pending.extract_if(.., |it| it.1 + FAILURE_DELAY_MAX <= now) {
            self.harmless.insert(refusal);
        }
    }

    /// Notes that this driver has answered `ok`, which ends all its work on a request.
    pub(super) fn note_answer(&mut self) {
        for (refusal, _) in self.pending.drain(..) {
            self.harmless.insert(refusal);
        }
    }

    pub(super) fn latest(&self) -> Option<&Refusal> {
        self.pending.last().map(|(refusal, _)| refusal)
    }
}

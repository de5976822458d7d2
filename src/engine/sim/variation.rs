//! Lets each seed vary the configuration of its run, as the near runs of a guard do.
//!
//! ```text
//!   the scenario's RunSetup ──seed──▶ a copy with other times, lengths and latencies ──▶ the run
//! ```
//!
//! A variation edits a copy instead of replacing it, so a search that has removed a rule or a script
//! line still finds it removed. It keeps the rules' order, the clients and the end of the run.

use super::{core::Core, setup::RunSetup};
use crate::{
    base::ids::Seed,
    engine::{faults::state::FaultState, network::Network},
};
use std::{fmt::Debug, panic::RefUnwindSafe, sync::Arc};

/// A function from a seed to the edits of a configuration.
pub trait SetupVariation: Debug + Send + Sync + RefUnwindSafe {
    fn apply(&self, setup: &mut RunSetup, seed: Seed);
}

impl RunSetup {
    /// Returns the configuration with which a seed runs.
    pub(crate) fn of_seed(self: &Arc<Self>, seed: Seed) -> Arc<Self> {
        let Some(variation) = &self.variation else { return Arc::clone(self) };
        let mut varied = Self::clone(self);
        variation.apply(&mut varied, seed);
        assert_eq!(varied.rules.len(), self.rules.len(), "a variation keeps the rules' indexes");
        assert_eq!(varied.end, self.end, "a variation keeps the end of the run");
        Arc::new(varied)
    }
}

impl Core {
    /// Takes the configuration of a seed, and rebuilds the parts that have copied from the last one.
    pub(super) fn vary_setup(&mut self, seed: Seed) {
        if self.original_setup.variation.is_none() {
            return;
        }
        self.setup = self.original_setup.of_seed(seed);
        self.network = Network::new(self.runtimes.len() as u16, &self.setup);
        self.faults = FaultState::new(&self.setup.rules);
    }
}

//! The typed outline of a user's system: what the compiler knows about it, for the layers above.
//!
//! ```text
//!   system::compile ──▶ Blueprint ──Declarations, unread──▶ Catalog ──▶ rules · stories · why
//! ```
//!
//! Tools that may not import `system` read this instead of the scenario's text.

pub(crate) mod architecture;
pub(crate) mod tables;

use crate::engine::sim::runner::Catalog;
use architecture::Architecture;
use tables::DeclaredTables;

#[derive(Clone, Debug, Default)]
pub(crate) struct Blueprint {
    pub(crate) architecture: Architecture,
    pub(crate) tables: Vec<DeclaredTables>,
}

impl Catalog {
    /// Returns `None` for every protocol except `System`.
    pub(crate) fn blueprint(&self) -> Option<&Blueprint> {
        self.attachment.get()
    }

    pub(crate) fn is_system(&self) -> bool {
        self.blueprint().is_some()
    }

    pub(crate) fn architecture(&self) -> Option<&Architecture> {
        self.blueprint().map(|blueprint| &blueprint.architecture)
    }

    /// Returns the tables that query rules can read.
    pub(crate) fn tables(&self) -> &[DeclaredTables] {
        self.blueprint().map_or(&[], |blueprint| &blueprint.tables)
    }
}

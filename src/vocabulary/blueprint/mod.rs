//! The typed outline of a user's system: what the compiler knows about it, for the layers above.
//!
//! ```text
//!   system::compile ──▶ Blueprint ──Declarations, unread──▶ Catalog ──▶ rules · chaos · coverage · stories · why
//! ```
//!
//! Tools read this instead of the scenario's text, the names of actions, or SQL.

pub(crate) mod actions;
pub(crate) mod architecture;
pub(crate) mod coverage;
pub(crate) mod events;
mod inputs;
pub(crate) mod schedule;
pub(crate) mod server;
pub(crate) mod sql_text;
pub(crate) mod tables;
pub(crate) mod texts;

use crate::{
    base::{
        model_version::ModelVersion, symbol::Symbol, table::Set, text::source::Span, time::Duration,
    },
    engine::{
        api::{declarations::CallSignature, fault_hints::FaultHints},
        sim::runner::Catalog,
    },
};
use actions::Code;
use architecture::Architecture;
use tables::DeclaredTables;
use texts::TextFlows;

#[derive(Clone, Debug, Default)]
pub(crate) struct Blueprint {
    pub(crate) version: ModelVersion,
    pub(crate) architecture: Architecture,
    pub(crate) tables: Vec<DeclaredTables>,
    pub(crate) code: Code,
    pub(crate) texts: TextFlows,
    pub(crate) fault_hints: FaultHints,
    /// The entries of the workload.
    pub(crate) calls: Vec<CallSignature>,
    /// The events whose whole name the user chose: those of `Emit`, topics and queues.
    pub(crate) user_events: Set<Symbol>,
    pub(crate) restores: Vec<Restore>,
    /// Empty without a real server.
    pub(crate) server_rules: Vec<server::ServerRule>,
    /// The names under `intended`, each with its position.
    pub(crate) intended: Vec<(Symbol, Span)>,
    pub(crate) race: schedule::RaceOutline,
}

/// A restore of a database from its backup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Restore {
    /// Such as `db.restore`.
    pub(crate) name: Symbol,
    pub(crate) at: Duration,
    pub(crate) span: Span,
}

impl Blueprint {
    /// Returns whether code that the compiler cannot read may write the tables.
    pub(crate) fn has_opaque_writers(&self) -> bool {
        self.code.has_program() || self.tables.iter().any(|database| database.server().is_some())
    }

    /// Returns whether the scenario accepts the findings about the part with this name.
    pub(crate) fn is_intended(&self, name: &str) -> bool {
        self.intended.iter().any(|(intended, _)| intended.as_str() == name)
    }
}

/// Returns the help of a finding: its fix, and how to accept it instead.
pub(crate) fn or_intended(fix: &str, name: &str) -> String {
    format!("{fix}, or write `intended: [{name:?}]` in `System`")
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

    /// Returns the real server of its databases, if they have one.
    pub(crate) fn server(&self) -> Option<&dyn server::Server> {
        self.tables().iter().find_map(DeclaredTables::server)
    }

    /// Returns whether its runs depend on other processes, whose determinism must be checked.
    pub(crate) fn uses_processes(&self) -> bool {
        self.runs_program || self.server().is_some()
    }

    /// Returns the targets of aimed chaos, if the protocol declares them.
    pub(crate) fn fault_hints(&self) -> Option<&FaultHints> {
        self.blueprint().map(|blueprint| &blueprint.fault_hints)
    }
}

//! The settings of `Engine`, and their binding to the user's program.
//!
//! No setting names the program: that comes only from the command line. Loading starts nothing, because
//! the program declares nothing.

use crate::{
    base::{quantity::Probability, settings::Described as _},
    engine::api::declarations::LoadContext,
    protocols::{
        blocks::traced::{AdminRequest, TracedProgram},
        key_value::{
            VALUE_BYTES_DEFAULT, VALUE_BYTES_MAX,
            promises::{AfterError, Creation, Durability, Promises},
            values::TEXT_BYTES_MIN,
        },
        prelude::*,
    },
};
use serde::{Deserialize, Deserializer};
use std::fmt;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(super) struct Settings {
        /// The length of every value. Large values make files grow and logs rotate.
        pub(super) value_bytes: u32 => Bounds::from(TEXT_BYTES_MIN as i128).to(VALUE_BYTES_MAX as i128),
        /// The writes that a recovery must have.
        pub(super) durability: Durability,
        /// What the caller does when a fault of the disk has made a call fail.
        after_error: AfterError,
        /// The chance that the engine is closed cleanly and opened again after a request.
        closes: Probability,
        /// Whether the engine must open after a crash that precedes its first acknowledged write. If
        /// not, the files of such a crash are removed.
        atomic_creation: bool,
        /// The endings of the names of files that only hold shared memory, such as SQLite's `-shm`.
        /// They are not traced, and no boot finds them.
        volatile: Vec<String>,
        /// Whether the program first prepares its folder, with `SPLITBRAIN_PREPARE=1`, and exits. It
        /// does so once and without faults, and each seed starts from a durable copy.
        pub(super) prepare: bool,
        /// The requests for maintenance, such as a compaction or a checkpoint, that the driver gets.
        pub(super) admin: Vec<AdminRequest>,
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            value_bytes: VALUE_BYTES_DEFAULT,
            durability: Durability::default(),
            after_error: AfterError::default(),
            closes: Probability::NEVER,
            atomic_creation: true,
            volatile: Vec::new(),
            prepare: false,
            admin: Vec::new(),
        }
    }
}

impl Settings {
    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        errors.extend(AdminRequest::validate(&self.admin));
        if self.volatile.iter().any(String::is_empty) {
            let reason = "an empty ending in `volatile` matches every file: remove it".to_owned();
            errors.push(BadSetting { field: "volatile", reason });
        }
        if self.prepare && !self.atomic_creation {
            let reason =
                "with `prepare`, no crash interrupts the creation: remove `atomic_creation`";
            errors.push(BadSetting { field: "atomic_creation", reason: reason.to_owned() });
        }
        errors
    }

    pub(super) fn promises(&self) -> Promises {
        let creation = match self.prepare {
            true => Creation::Prepared,
            false => Creation::promised(self.atomic_creation),
        };
        Promises { after_error: self.after_error, closes: self.closes, creation }
    }
}

/// The settings and, once the scenario is loaded, the program that runs them.
#[derive(Clone, Default)]
pub(crate) struct Config {
    pub(super) settings: Settings,
    pub(super) program: Option<TracedProgram>,
}

impl Config {
    pub(super) fn program(&self) -> &TracedProgram {
        self.program.as_ref().expect("the loader rejects a scenario without its program")
    }

    pub(super) fn bind(&self, context: &mut LoadContext<'_>) -> Option<Self> {
        let program = TracedProgram::bind(context, &self.settings.volatile)?;
        Some(Self { settings: self.settings.clone(), program: Some(program) })
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}

impl<'de> Deserialize<'de> for Config {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self { settings: Settings::deserialize(deserializer)?, program: None })
    }
}

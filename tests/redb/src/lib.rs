//! Two releases of redb as protocols of splitbrain: `Redb` is the newest, and `OldRedb` is 4.1.0.
//!
//! Both use the same glue. They differ only in the error type of a backend.

#![expect(clippy::duplicate_mod, reason = "the glue is compiled once for each release")]

use splitbrain::prelude::{KeyValue, Registry};

#[path = "."]
mod newest {
    use redb::{self, BackendError};

    const NAME: &str = "Redb";

    pub(crate) mod glue;
}

#[path = "."]
#[allow(unused_imports, clippy::needless_question_mark, reason = "only the newest needs them")]
mod old {
    use redb_4_1 as redb;
    use std::io::Error as BackendError;

    const NAME: &str = "OldRedb";

    pub(crate) mod glue;
}

/// Returns the built-in registry with both protocols.
pub fn registry() -> Registry {
    Registry::built_in()
        .with_protocol::<KeyValue<newest::glue::Redb>>()
        .with_protocol::<KeyValue<old::glue::Redb>>()
}

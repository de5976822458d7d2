//! The types that many files of `sql` use. It is private to this layer.
//!
//! ```text
//!   use crate::sql::prelude::*;
//! ```

pub(super) use crate::{
    base::{model_version::Correction, symbol::Symbol},
    sql::{
        plan::{Command, Expr, Function, Locking, Origin, Select},
        resolve::{Catalog, Resolved, Resolver},
        run::Run,
        store::{Store, Target},
        types::{Declared, Type},
    },
};

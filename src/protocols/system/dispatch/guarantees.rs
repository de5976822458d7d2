//! The guarantees of `System`.
//!
//! It declares none, because they depend on the architecture that a scenario describes. The tests in
//! `tests/patterns/system` check the components with generated systems instead.

use crate::{engine::api::guarantees::Guarantees, protocols::system::Config};

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees::NONE;

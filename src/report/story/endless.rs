//! The step that every story has if nodes answer each other until the run ends.
//!
//! ```text
//!   0.002s   n1 and n2 exchanged GoAway 10000 times, until the end
//! ```

use super::{selection::Candidate, step::Shape};
use crate::{report::prelude::*, scenario::accounting::EndlessExchange};

pub(super) fn step(run: &Run) -> Option<Candidate> {
    let exchange = EndlessExchange::of(run)?;
    let text = exchange.describe(&run.catalog);
    let step = Step::new(None, &text, Shape::Band.mark(exchange.since, &text));
    Some(Candidate::new(None, step).required())
}

//! Where the components count the coverage of a model.
//!
//! A row is an index into the run's tally; `blueprint::coverage` reads the rows. SQL statements and
//! expressions carry their action's row as their tag, because a database runs some of them.

use crate::protocols::system::prelude::*;

#[derive(Default)]
pub(crate) struct Probes {
    /// The action of each step.
    pub(crate) steps: Vec<Option<ActionProbe>>,
    /// The rows of the handlers of each event or job, by its topic or queue and its name.
    pub(crate) consumers: Table<(Symbol, Symbol), Vec<usize>>,
    /// The row of each handler, by its qualified name.
    pub(crate) handlers: Table<Symbol, usize>,
    /// The instances that run each handler, by its row.
    pub(crate) instances: Table<usize, NodeSet>,
}

#[derive(Clone)]
pub(crate) struct ActionProbe {
    pub(crate) row: usize,
    /// Whether it is an action on a keyed table, which the service counts.
    pub(crate) is_keyed: bool,
    /// The fields of requests that its result's columns replace.
    pub(crate) replaces: Vec<Symbol>,
    /// The fields whose absence changes its effect; `None` if it passes all fields on.
    pub(crate) uses: Option<Vec<Symbol>>,
}

impl Probes {
    pub(crate) fn of_step(&self, step: u16) -> Option<&ActionProbe> {
        self.steps.get(usize::from(step))?.as_ref()
    }
}

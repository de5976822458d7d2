//! A system's handlers and actions, as the scenario writes them.
//!
//! ```text
//!   protocol.services.shop.handlers[0].do[1][0][2]
//!   └───────────── Handler ──────────┘
//!   └──────────────────── List ───────────────┘ the body of a Transaction, with its third Action
//! ```
//!
//! An action is described by what it does, so a tool needs no change for a new one. The actions of a
//! list are consecutive, and precede those of the lists within it.

use super::{events::EventKind, sql_text::SqlText};
use crate::base::{symbol::Symbol, text::source::Span, time::Duration};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range};

/// All handlers of a system. They refer to one another by index.
#[derive(Clone, Debug, Default)]
pub(crate) struct Code {
    pub(crate) handlers: Vec<Handler>,
    pub(crate) lists: Vec<List>,
    pub(crate) actions: Vec<Action>,
    /// The action that begins at each offset of the scenario.
    pub(crate) starts: BTreeMap<usize, usize>,
}

#[derive(Clone, Debug)]
pub(crate) struct Handler {
    /// Such as `shop.checkout`. The versions of a handler have the same name.
    pub(crate) name: Symbol,
    pub(crate) service: Symbol,
    pub(crate) path: String,
    /// The position of its trigger.
    pub(crate) span: Span,
    pub(crate) trigger: TriggerKind,
    /// For a timer, the time of its first tick and the time at which it stops.
    pub(crate) timer: Option<(Duration, Option<Duration>)>,
    pub(crate) once_per: Option<Symbol>,
    /// Whether its service publishes an outbox.
    pub(crate) has_outbox: bool,
    pub(crate) actions: Range<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TriggerKind {
    Request,
    Event,
    Job,
    Timer,
    Boot,
}

#[derive(Clone, Debug)]
pub(crate) struct List {
    pub(crate) handler: usize,
    /// The action that contains it; `None` for a handler's own lists.
    pub(crate) parent: Option<usize>,
    pub(crate) role: ListRole,
    pub(crate) path: String,
    pub(crate) actions: Range<usize>,
}

/// The condition under which a list runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListRole {
    /// Whenever its handler or action does, or for each row of a loop.
    Body,
    Then,
    Else,
    OnMiss,
    OnFailure,
    /// With the end of a saga, after its handler has ended.
    SagaEnd,
}

#[derive(Clone, Debug)]
pub(crate) struct Action {
    pub(crate) list: usize,
    pub(crate) span: Span,
    /// Its name in the scenario, such as `Publish`. Only for display.
    pub(crate) name: &'static str,
    /// Its step for faults. An action that a database runs as part of another has none.
    pub(crate) step: Option<&'static str>,
    pub(crate) kind: ActionKind,
    /// The statement of a `Sql` or a `ForEach`.
    pub(crate) statement: Option<SqlText>,
    /// The condition of an `If`, in the canonical spelling.
    pub(crate) condition: Option<String>,
    /// Whether the statement's condition names one row by a unique key.
    pub(crate) is_by_key: bool,
    /// The outcome with which it can end its handler on purpose: `Refused` or `Failed`.
    pub(crate) exit: Option<EventKind>,
    /// The tables and streams that it reads and writes, apart from those of the actions within it.
    pub(crate) reads: Vec<Symbol>,
    pub(crate) writes: Vec<Symbol>,
    /// The fields that it names as inputs, and those that it sets by name.
    pub(crate) fields_read: Vec<Symbol>,
    pub(crate) fields_written: Vec<Symbol>,
}

#[derive(Clone, Debug)]
pub(crate) enum ActionKind {
    Transaction,
    /// Sends the SQL within it to a standby. It is no step.
    OnStandby,
    Try,
    If,
    CacheGet,
    Sql,
    ForEach,
    /// An action on one row of a keyed table.
    Row {
        table: Symbol,
        access: RowAccess,
    },
    /// Sets fields. Those whose value depends on the instance's clock are listed, with their SQL.
    Let {
        times: Vec<(Symbol, String)>,
    },
    /// Sends an event or a job straight to a topic or a queue.
    Send {
        channel: Symbol,
        name: Symbol,
    },
    Call(Callee),
    Saga(Vec<Callee>),
    Acquire(Symbol),
    Fence(Symbol),
    /// Any other action that others can see, whether or not its transaction commits.
    Effect,
    Compute,
    Emit(Symbol),
    /// Ends the handler, or does so unless its fields meet a condition.
    Exit,
    Program,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowAccess {
    Read,
    StandbyRead,
    Lock,
    /// Tests the row without copying it into the fields.
    Check,
    /// With the column that an update sets to the field `version`.
    Write(Option<Symbol>),
}

/// The target of a call or of a saga's step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Callee {
    pub(crate) operation: Symbol,
    pub(crate) is_external: bool,
    pub(crate) has_idempotency_key: bool,
    pub(crate) has_fallback: bool,
}

impl Code {
    pub(crate) fn handler_of(&self, action: usize) -> &Handler {
        &self.handlers[self.lists[self.actions[action].list].handler]
    }

    /// Returns the path of an action, for an override.
    pub(crate) fn path_of(&self, action: usize) -> String {
        let list = &self.lists[self.actions[action].list];
        format!("{}[{}]", list.path, action - list.actions.start)
    }

    /// Returns the path at which an override inserts an action before this one.
    pub(crate) fn path_before(&self, action: usize) -> String {
        let list = &self.lists[self.actions[action].list];
        format!("{}[+{}]", list.path, action - list.actions.start)
    }

    /// Returns the lists around an action, innermost first.
    pub(crate) fn enclosing(&self, action: usize) -> impl Iterator<Item = &List> {
        let list_of = |action: usize| &self.lists[self.actions[action].list];
        std::iter::successors(Some(list_of(action)), move |list| list.parent.map(list_of))
    }

    /// Returns the actions around an action, innermost first.
    pub(crate) fn ancestors(&self, action: usize) -> impl Iterator<Item = usize> {
        self.enclosing(action).filter_map(|list| list.parent)
    }

    /// Returns the action's step, or else that of the action that it is part of.
    pub(crate) fn step_of(&self, action: usize) -> &'static str {
        let mut steps = [action].into_iter().chain(self.ancestors(action));
        let step = steps.find_map(|action| self.actions[action].step);
        step.unwrap_or(self.handler_of(action).name.as_str())
    }

    /// Returns the innermost action that contains a position of the scenario.
    pub(crate) fn action_at(&self, span: Span) -> Option<usize> {
        let (_, &last) = self.starts.range(..=span.start).next_back()?;
        let mut candidates = [last].into_iter().chain(self.ancestors(last));
        candidates.find(|action| span.end <= self.actions[*action].span.end)
    }

    /// Returns the actions of all versions of a handler, at any depth.
    pub(crate) fn actions_of(&self, handler: &str) -> impl Iterator<Item = &Action> {
        let versions = self.handlers.iter().filter(move |own| own.name.as_str() == handler);
        versions.flat_map(|version| &self.actions[version.actions.clone()])
    }

    pub(crate) fn has_program(&self) -> bool {
        self.actions.iter().any(|action| matches!(action.kind, ActionKind::Program))
    }
}

impl Action {
    /// Returns whether others can see it although its transaction has not committed.
    pub(crate) fn is_effect(&self) -> bool {
        matches!(self.kind, ActionKind::Send { .. } | ActionKind::Call(_) | ActionKind::Effect)
    }
}

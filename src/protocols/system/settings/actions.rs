//! The actions of a handler, as a scenario writes them.
//!
//! ```text
//!   Transaction([Add(table: "stock", field: "free", by: "-$count", min: 0), Outbox("stock", "Taken")])
//!                                                       └─ the negated field `count`
//! ```
//!
//! A handler starts with the fields of its trigger. Reading or writing a row copies the row's
//! columns and `version` into them. In a keyed action, a value is a literal or a field; the others
//! take SQL.

use super::{
    CallPolicy,
    referents::{ActionArguments, Referent, actions},
};
use crate::{
    base::{fields::NameMap, sampler::Distribution, settings::Described},
    protocols::system::{mechanisms::saga_plan::FallbackAfter, prelude::*},
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The values to store, by column.
pub(crate) type Assignments = NameMap<Operand>;

actions! {
    /// An action of a handler. A value is a literal, `"$field"` or `"-$field"`.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) enum Action {
        /// Runs database actions atomically. Outside of one, each is its own transaction. Unless
        /// the database is `Serial`, it may contain other actions too, and holds its locks meanwhile.
        /// Within another one it is a savepoint: a failure that leaves it undoes only its own writes.
        Transaction(Vec<Action>),
        /// Runs the statements and transactions of a list on a standby, which may lag. They only read.
        OnStandby(Vec<Action>),
        /// Reads the row of this table or stream from the primary. Refuses if it is missing.
        Read(Symbol => Table),
        /// Like `Read`, and locks the row until the transaction ends, as `FOR UPDATE` does.
        Lock(Symbol => Table),
        /// Like `Read`, but from a standby, which may lag.
        ReadStandby(Symbol => Table),
        /// Inserts a row with the handler's fields and these columns. Refuses if it exists.
        Insert(Symbol => Table, Assignments => Map(&Column, None)),
        /// Sets columns of a row. Refuses if it is missing.
        Update(Symbol => Table, Assignments => Map(&Column, None)),
        /// Updates a row, or inserts it if it is missing.
        Upsert(Symbol => Table, Assignments => Map(&Column, None)),
        /// Deletes a row. Refuses if it is missing.
        Delete(Symbol => Table),
        /// Adds to a column atomically, or without `table` to a field of the handler.
        Add {
            /// The table.
            #[serde(default)]
            table: Option<Symbol> => Table,
            /// The column or field.
            field: Symbol => Field,
            /// The amount.
            by: Operand,
            /// Refuses if the sum is below this.
            #[serde(default)]
            min: Option<i64>,
            /// Refuses if the sum is above this.
            #[serde(default)]
            max: Option<i64>,
        },
        /// Refuses unless a column, or without `table` a field of the handler, meets a condition.
        Require {
            /// The table. The row is not copied into the handler's fields.
            #[serde(default)]
            table: Option<Symbol> => Table,
            /// The column or field.
            field: Symbol => Field,
            /// The condition.
            is: Condition,
        },
        /// Sets fields of the handler.
        Set(Assignments => Map(&NewField, None)),
        /// Appends an event to a stream, and writes it to the outbox.
        Append {
            /// The stream.
            stream: Symbol => Component(&["streams"]),
            /// The event's name.
            event: Symbol => Message,
            /// The changes to the stream's state.
            #[serde(default)]
            set: Assignments => Map(&NewField, None),
            /// Fails if the stream has changed since the handler read it.
            #[serde(default = "yes")]
            expected_version: bool,
        },
        /// Writes an event or job with this topic or queue and this name to the service's outbox.
        Outbox(Symbol => Component(&["topics", "queues"]), Symbol => Message),
        /// Fails if the database has seen a higher fencing token of this lease service.
        Fence(Symbol => Component(&["leases"])),
        /// Sends an event with this topic and name straight to the broker.
        Publish(Symbol => Component(&["topics"]), Symbol => Message),
        /// Sends a job with the handler's fields straight to a queue. `Outbox` sends one with a commit.
        Enqueue {
            /// The queue.
            queue: Symbol => Component(&["queues"]),
            /// The job's name.
            job: Symbol => Message,
            /// The time before its first delivery. Replaces the queue's `delay`.
            #[serde(default)]
            after: Option<Duration>,
        },
        /// Calls a service or an external API. A service's response updates the handler's fields.
        Call {
            /// The operation, such as `"psp.charge"`.
            to: Symbol => Operation,
            /// The field that an external API takes as the idempotency key.
            #[serde(default)]
            idempotency_key: Option<Symbol> => Field,
            /// Replaces the service's `calls`.
            #[serde(default)]
            calls: Option<CallPolicy>,
        },
        /// Stores a saga in the service's database. It then runs in the background.
        Saga {
            /// The steps, in order.
            steps: Vec<SagaStep>,
            /// The database actions that commit with its completion.
            #[serde(default)]
            done: Vec<Action>,
            /// The database actions that commit with the end of its compensation.
            #[serde(default)]
            undone: Vec<Action>,
        },
        /// Copies a cached entry into the handler's fields. A timeout counts as a miss.
        CacheGet {
            /// The cache.
            cache: Symbol => Component(&["caches"]),
            /// The actions that run after a miss, usually a read and `CacheFill`.
            on_miss: Vec<Action>,
        },
        /// Stores the handler's fields in this cache.
        CacheFill(Symbol => Component(&["caches"])),
        /// Removes the entry from this cache.
        CacheInvalidate(Symbol => Component(&["caches"])),
        /// Takes a lease from this lease service and sets the field `token`. Fails if it is held.
        Acquire(Symbol => Component(&["leases"])),
        /// Returns the lease. Otherwise it expires.
        Release(Symbol => Component(&["leases"])),
        /// Queries this view and copies the result into the handler's fields. Refuses without one.
        Query(Symbol => Component(&["views"])),
        /// Keeps the worker busy for a time.
        Compute(Distribution),
        /// Emits an event of this name for rules, with the handler's fields.
        Emit(Symbol),
        /// Answers the request or acknowledges the event. Later actions still run. A handler that
        /// reaches its end replies then.
        Reply,
        /// Runs a SQL statement, in which `$name` is a field. The columns of its first row become
        /// fields, and `rows` is the number of rows.
        Sql(String => Statement),
        /// Runs one of two lists.
        If {
            /// A SQL expression over the fields.
            when: String => Expression,
            /// The actions if it is true.
            #[serde(default)]
            then: Vec<Action>,
            /// The actions if it is false or NULL.
            #[serde(default)]
            r#else: Vec<Action>,
        },
        /// Sets fields to SQL expressions over the fields, in order.
        Let(NameMap<String> => Map(&NewField, Some(&Expression))),
        /// Runs a query, and then a list for each row, whose columns become fields.
        ForEach {
            /// The query.
            rows: String => Statement,
            /// The actions.
            r#do: Vec<Action>,
        },
        /// Catches the failure or refusal of a list. The handler then continues, unless it rethrows.
        Try {
            /// The actions.
            r#do: Vec<Action>,
            /// The maximum number of attempts. Without `retry_on`, only failures are repeated.
            #[serde(default = "one")]
            attempts: u16,
            /// Repeats only after these SQLSTATEs or built-in reasons, such as `"40001"` or `"timeout"`.
            #[serde(default)]
            retry_on: Vec<Symbol>,
            /// The actions after the last failure or a refusal, with the field `reason`.
            #[serde(default)]
            on_failure: Vec<Action>,
            /// Passes the failure or refusal on after `on_failure`.
            #[serde(default)]
            rethrow: bool,
        },
        /// Refuses with this `reason`, which is a final answer. `"$field"` gives the value of a field.
        Refuse(Symbol),
        /// Fails with this `reason` or `"$field"`, as an exception does. The caller may try again.
        Fail(Symbol),
        /// Runs this handler's function in the program that `--program` names. It may use the
        /// service's database, all caches, leases and views, and the names that are listed here.
        Program {
            /// The fields and columns that it adds.
            #[serde(default)]
            fields: Vec<Symbol>,
            /// The operations that it calls, such as `"psp.charge"`.
            #[serde(default)]
            calls: Vec<Symbol> => Operation,
            /// The events that it publishes or writes to the outbox, by topic.
            #[serde(default)]
            publishes: NameMap<Vec<Symbol>> => Map(&Component(&["topics"]), Some(&Message)),
            /// The jobs that it sends straight to a queue, by queue.
            #[serde(default)]
            enqueues: NameMap<Vec<Symbol>> => Map(&Component(&["queues"]), Some(&Message)),
            /// The events that it emits for rules.
            #[serde(default)]
            emits: Vec<Symbol>,
            /// The places that it marks for faults.
            #[serde(default)]
            steps: Vec<Symbol>,
        },
    }
}

crate::settings! {
    /// A condition on a value.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub(crate) enum Condition {
        /// Equal to this value.
        Is(Operand),
        /// Different from this value.
        IsNot(Operand),
        /// An integer below this one.
        Below(Operand),
        /// An integer above this one.
        Above(Operand),
        /// An integer up to this one.
        AtMost(Operand),
        /// An integer from this one.
        AtLeast(Operand),
    }

    /// A step of a saga.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct SagaStep {
        /// The operation, such as `"psp.charge"`.
        pub(crate) call: Symbol,
        /// The operation that compensates it, also after a timeout.
        #[serde(default)]
        pub(crate) undo: Option<Symbol>,
        /// The field that an external API takes as the idempotency key.
        #[serde(default)]
        pub(crate) idempotency_key: Option<Symbol>,
        /// The field that its undo takes instead, for an API that rejects the reuse of a key.
        #[serde(default)]
        pub(crate) undo_idempotency_key: Option<Symbol>,
        /// The point of no return. It is repeated until it is answered, and later steps until they
        /// succeed.
        #[serde(default)]
        pub(crate) pivot: bool,
        /// Runs at the same time as the previous step.
        #[serde(default)]
        pub(crate) parallel: bool,
        /// An alternative to compensating when this step fails.
        #[serde(default)]
        pub(crate) fallback: Option<Fallback>,
        /// Replaces the service's `calls`.
        #[serde(default)]
        pub(crate) calls: Option<CallPolicy>,
    }

    /// The alternative to a failed saga step. It uses the step's idempotency key.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct Fallback {
        /// The operation.
        pub(crate) call: Symbol,
        /// The operation that compensates it.
        #[serde(default)]
        pub(crate) undo: Option<Symbol>,
        /// The failures after which it is called.
        #[serde(default)]
        pub(crate) after: FallbackAfter,
    }
}

fn one() -> u16 {
    1
}

fn yes() -> bool {
    true
}

/// A value in an action.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Scalar")]
pub(crate) enum Operand {
    Literal(Scalar),
    Field(Symbol),
    NegatedField(Symbol),
}

impl From<Scalar> for Operand {
    fn from(value: Scalar) -> Self {
        let text = if let Scalar::Text(text) = value { text.as_str() } else { "" };
        match (text.strip_prefix('$'), text.strip_prefix("-$")) {
            (Some(field), _) => Self::Field(field.into()),
            (_, Some(field)) => Self::NegatedField(field.into()),
            _ => Self::Literal(value),
        }
    }
}

/// Formats the value in scenario syntax.
impl fmt::Debug for Operand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Literal(value) => write!(f, "{value:?}"),
            Self::Field(field) => write!(f, "{:?}", format!("${field}")),
            Self::NegatedField(field) => write!(f, "{:?}", format!("-${field}")),
        }
    }
}

impl Described for Operand {
    fn form() -> SettingsSchema {
        Scalar::form()
    }
}

impl Operand {
    /// Returns the field that the value is taken from.
    pub(crate) fn field(self) -> Option<Symbol> {
        match self {
            Self::Literal(_) => None,
            Self::Field(field) | Self::NegatedField(field) => Some(field),
        }
    }

    /// Returns `None` if the field is missing, or is negated and no integer.
    pub(crate) fn evaluate(self, fields: &Fields) -> Option<Scalar> {
        match self {
            Self::Literal(value) => Some(value),
            Self::Field(field) => fields.get(field),
            Self::NegatedField(field) => {
                fields.get(field)?.as_int()?.checked_neg().map(Scalar::Int)
            }
        }
    }
}

impl Condition {
    pub(crate) fn operand(self) -> Operand {
        let (Self::Is(operand)
        | Self::IsNot(operand)
        | Self::Below(operand)
        | Self::Above(operand)
        | Self::AtMost(operand)
        | Self::AtLeast(operand)) = self;
        operand
    }

    /// Returns `None` if the operand is missing, or if an order is asked of a value that is no integer.
    pub(crate) fn holds(self, value: Scalar, fields: &Fields) -> Option<bool> {
        let other = self.operand().evaluate(fields)?;
        Some(match self {
            Self::Is(_) => value == other,
            Self::IsNot(_) => value != other,
            Self::Below(_) => value.as_int()? < other.as_int()?,
            Self::Above(_) => value.as_int()? > other.as_int()?,
            Self::AtMost(_) => value.as_int()? <= other.as_int()?,
            Self::AtLeast(_) => value.as_int()? >= other.as_int()?,
        })
    }
}

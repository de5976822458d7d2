//! The values that travel between components: contexts, events and reasons for failure.
//!
//! ```text
//!   request's fields ──▶ Context { fields, basis, … } ──▶ calls · rows · events ──▶ further contexts
//! ```
//!
//! The basis lists the commits that the work so far has read or written, and the intent tells which
//! work repeats other work. Both exist only for `EndToEnd`; no component acts on them.

use crate::{
    base::{digest::digest, table::StableHashMap},
    protocols::system::{mechanisms::replicated_log::Position, prelude::*},
    vocabulary::system::{CommitId, EventCommitted, EventIntent, Exposed},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use std::{
    cell::RefCell,
    fmt,
    ops::Deref,
    sync::{Arc, LazyLock},
};

/// The field that holds the number of the client request that caused the work.
pub(crate) static REQUEST: LazyLock<Symbol> = LazyLock::new(|| "request".into());
/// The column that counts the writes of a row.
pub(crate) static VERSION: LazyLock<Symbol> = LazyLock::new(|| "version".into());
/// The field that holds the fencing token of a lease.
pub(crate) static TOKEN: LazyLock<Symbol> = LazyLock::new(|| "token".into());
/// The field that holds the reason for a failure.
pub(crate) static REASON: LazyLock<Symbol> = LazyLock::new(|| "reason".into());
/// The field that holds the number of rows of the last SQL statement.
pub(crate) static ROWS: LazyLock<Symbol> = LazyLock::new(|| "rows".into());
/// The field that holds the code of the last SQL error.
pub(crate) static SQLSTATE: LazyLock<Symbol> = LazyLock::new(|| "sqlstate".into());

/// Returns the name `component.member`.
pub(crate) fn qualified(component: Symbol, member: impl Into<Symbol>) -> Symbol {
    std::thread_local! {
        static NAMES: RefCell<StableHashMap<(Symbol, Symbol), Option<Symbol>>> = RefCell::default();
    }
    let member = member.into();
    let join = || Symbol::new(&format!("{component}.{member}"));
    NAMES.with_borrow_mut(|names| {
        *names.entry_or_default((component, member)).get_or_insert_with(join)
    })
}

/// Derives an identifier from a value.
pub(crate) fn id_of(value: &impl Serialize) -> u64 {
    digest(value).fold.short()
}

/// Returns the correlation key of random draws: the client request behind these fields.
pub(crate) fn topic_of(fields: &Fields) -> Topic {
    let request = fields.get(*REQUEST).and_then(Scalar::as_int);
    request.map_or(Topic::NONE, |request| Topic(request.unsigned_abs()))
}

/// An immutable value that is digested once, however often it is sent or logged.
pub(crate) struct Shared<T>(u64, Arc<T>);

impl<T: Serialize> Shared<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(id_of(&value), Arc::new(value))
    }
}

impl<T> Shared<T> {
    /// Shares a value that was parsed from this text.
    pub(crate) fn parsed(text: &str, value: T) -> Self {
        Self(id_of(&text), Arc::new(value))
    }

    /// Shares a value that is the same in every run, and so needs no digest.
    pub(crate) fn constant(value: T) -> Self {
        Self(0, Arc::new(value))
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Self(self.0, self.1.clone())
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.1
    }
}

impl<T> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<T> Eq for Shared<T> {}

impl<T: fmt::Debug> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.1.fmt(f)
    }
}

impl<T> Serialize for Shared<T> {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(self.0)
    }
}

/// Messages and records derive `Deserialize` only to list their labels.
impl<'de, T> Deserialize<'de> for Shared<T> {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Err(D::Error::custom("a digest cannot be read back"))
    }
}

/// A transaction, by its position in a database's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Commit {
    pub(crate) database: Symbol,
    pub(crate) position: Position,
}

impl From<Commit> for CommitId {
    fn from(Commit { database, position }: Commit) -> Self {
        Self { database, term: position.term, index: position.index }
    }
}

/// The latest commit of each database and term that some work depends on. It is a linked list, so
/// that the events and rows along a chain of services share it.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Basis(Option<Arc<(Commit, Self)>>);

/// The basis does not affect a run, and stays out of its hash.
impl Serialize for Basis {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_unit()
    }
}

impl Basis {
    fn iter(&self) -> impl Iterator<Item = Commit> {
        std::iter::successors(self.0.as_deref(), |(_, rest)| rest.0.as_deref())
            .map(|(commit, _)| *commit)
    }

    fn prepend(self, commit: Commit) -> Self {
        Self(Some(Arc::new((commit, self))))
    }

    /// Returns the list without a commit, sharing the part that follows it.
    fn without(&self, removed: Commit) -> Self {
        match self.0.as_deref() {
            Some((commit, rest)) if *commit == removed => rest.clone(),
            Some((commit, rest)) => rest.without(removed).prepend(*commit),
            None => Self(None),
        }
    }
}

/// The fields of a handler, and the commits that they depend on.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Context {
    pub(crate) fields: Fields,
    pub(crate) basis: Basis,
    /// Identifies the input of a handler. Retries and redeliveries have the same one. In an event,
    /// it is the input of the handlers that consume it.
    #[serde(skip_serializing)]
    pub(crate) intent: u64,
    /// The failure that set the field `reason`, if one did.
    #[serde(skip_serializing)]
    failure: Option<Reason>,
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fields.fmt(f)
    }
}

impl From<Fields> for Context {
    fn from(fields: Fields) -> Self {
        Self { fields, ..Self::default() }
    }
}

impl Context {
    pub(crate) fn depend_on(&mut self, commit: Commit) {
        let is_same_term = |known: &Commit| {
            known.database == commit.database && known.position.term == commit.position.term
        };
        let known = self.basis.iter().find(is_same_term);
        self.basis = match known {
            Some(known) if known.position >= commit.position => return,
            Some(known) => self.basis.without(known).prepend(commit),
            None => self.basis.clone().prepend(commit),
        };
    }

    /// Takes over the result of a call. The callee's row version and lease are not the caller's.
    pub(crate) fn absorb(&mut self, result: &Self) {
        let is_shared = |(name, _): &(Symbol, Scalar)| ![*REQUEST, *VERSION, *TOKEN].contains(name);
        result
            .fields
            .iter()
            .filter(is_shared)
            .for_each(|(name, value)| self.fields.set(name, value));
        self.depend_on_all(&result.basis);
    }

    /// Returns a context with other fields and the same basis.
    pub(crate) fn with_fields(&self, fields: Fields) -> Self {
        Self { fields, ..self.clone() }
    }

    /// Returns the intent of the event that the `Publish` at `step` sends for this input.
    pub(crate) fn intent_at(&self, step: u16) -> u64 {
        id_of(&(self.intent, step))
    }

    /// Sets the field `reason` for the actions of `on_failure`.
    pub(crate) fn set_reason(&mut self, reason: Reason) {
        self.fields = reason.added_to(self.fields.clone());
        self.failure = Some(reason);
    }

    /// Removes the field `reason` if a failure has set it, and no action has replaced it.
    pub(crate) fn clear_reason(&mut self) {
        if let Some(reason) = self.failure.take()
            && self.fields.get(*REASON) == Some(Scalar::Text(reason.as_str().into()))
        {
            self.fields.remove(*REASON);
        }
    }

    pub(crate) fn depend_on_all(&mut self, basis: &Basis) {
        basis.iter().for_each(|commit| self.depend_on(commit));
    }

    /// Reports an effect that others can see, as a named event and for `EndToEnd`.
    pub(crate) fn expose(&self, name: Symbol, facts: &mut Facts) {
        facts.emit_fields(name, &self.fields);
        if self.basis.0.is_some() {
            let basis = self.basis.iter().map(Into::into).collect();
            facts.emit_custom(&Exposed { name, fields: self.fields.clone(), basis });
        }
    }
}

/// An event on a topic.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Event {
    /// Unique per event, and the same in each of its duplicates.
    pub(crate) id: u64,
    pub(crate) topic: Symbol,
    pub(crate) name: Symbol,
    pub(crate) context: Context,
    /// The time of its commit, or of its publication if it has none.
    pub(crate) at: Time,
    pub(crate) kind: EventKind,
}

/// The meaning of an event to a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum EventKind {
    Change,
    /// The event's row was deleted.
    Deletion,
    /// Precedes a connector's snapshot in every partition.
    SnapshotStart,
}

impl fmt::Debug for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{} {:?}", self.topic, self.name, self.context)
    }
}

/// Converts fields into a JSON object.
pub(crate) fn to_json(fields: &Fields) -> serde_json::Value {
    let value = |value| match value {
        Scalar::Int(number) => serde_json::Value::from(number),
        Scalar::Bool(truth) => truth.into(),
        other => other.to_string().into(),
    };
    fields.iter().map(|(name, it)| (name.as_str(), value(it))).collect()
}

impl Event {
    /// Reports that the event is owed to its subscribers.
    pub(crate) fn report_committed(&self, commit: Option<Commit>, facts: &mut Facts) {
        facts.emit_custom(&EventCommitted {
            id: self.id,
            topic: self.topic,
            name: self.name,
            fields: self.context.fields.clone(),
            deleted: (self.kind == EventKind::Deletion).into(),
            at: self.at.as_nanos(),
            commit: commit.map(Into::into),
        });
        if self.context.intent != self.id {
            facts.emit_custom(&EventIntent { id: self.id, intent: self.context.intent });
        }
    }
}

/// The reason that an action did not succeed. Rules see it as the field `reason`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reason {
    Refused,
    NotFound,
    AlreadyExists,
    OutOfRange,
    Requirement,
    /// A field is missing, or is no integer where one is needed.
    BadField,
    /// The action's undo arrived first.
    Undone,
    Conflict,
    Fenced,
    LeaseHeld,
    Overloaded,
    Unavailable,
    CircuitOpen,
    Timeout,
    /// The text of a `Refuse`.
    Refusal(Symbol),
    /// The text of a `Fail`.
    Exception(Symbol),
}

impl Reason {
    /// The reasons that no scenario writes.
    pub(crate) const BUILT_IN: [Self; 14] = {
        use Reason::*;
        [
            Refused,
            NotFound,
            AlreadyExists,
            OutOfRange,
            Requirement,
            BadField,
            Undone,
            Conflict,
            Fenced,
            LeaseHeld,
            Overloaded,
            Unavailable,
            CircuitOpen,
            Timeout,
        ]
    };

    /// Returns the field that a `Refuse` or a `Fail` takes its text from.
    pub(crate) fn field(self) -> Option<Symbol> {
        let (Self::Refusal(text) | Self::Exception(text)) = self else { return None };
        let name = text.as_str().strip_prefix('$')?;
        let is_name = name.starts_with(|first: char| first.is_alphabetic() || first == '_')
            && name.chars().all(|letter| letter.is_alphanumeric() || matches!(letter, '_' | '-'));
        is_name.then(|| name.into())
    }

    /// Replaces `"$field"` by the value of that field.
    pub(crate) fn resolved(self, fields: &Fields) -> Self {
        let Some(field) = self.field() else { return self };
        let Some(value) = fields.get(field) else { return Self::BadField };
        let text = value.as_text().unwrap_or_else(|| Symbol::new(&value.to_string()));
        if self.is_transient() { Self::Exception(text) } else { Self::Refusal(text) }
    }

    /// Returns whether trying again may succeed. Other reasons are refusals, which are final.
    pub(crate) fn is_transient(self) -> bool {
        use Reason::*;
        matches!(
            self,
            Conflict
                | Fenced
                | LeaseHeld
                | Overloaded
                | Unavailable
                | CircuitOpen
                | Timeout
                | Exception(_)
        )
    }

    /// Adds the reason to a handler's fields.
    pub(crate) fn added_to(self, fields: Fields) -> Fields {
        fields.with(*REASON, Scalar::Text(self.as_str().into()))
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::NotFound => "not_found",
            Self::AlreadyExists => "already_exists",
            Self::OutOfRange => "out_of_range",
            Self::Requirement => "requirement",
            Self::BadField => "bad_field",
            Self::Undone => "undone",
            Self::Conflict => "conflict",
            Self::Fenced => "fenced",
            Self::LeaseHeld => "lease_held",
            Self::Overloaded => "overloaded",
            Self::Unavailable => "unavailable",
            Self::CircuitOpen => "circuit_open",
            Self::Timeout => "timeout",
            Self::Refusal(text) | Self::Exception(text) => text.as_str(),
        }
    }
}

/// The field that numbers an API's webhooks. Only Stripe's duplicates can have another one.
pub(crate) static EVENT_ID: LazyLock<Symbol> = LazyLock::new(|| "event_id".into());

/// The reason with which the version that lacks a handler fails its input.
pub(crate) const NO_HANDLER: &str = "no_handler";
/// The reason with which an external API refuses a key that was used with other parameters.
pub(crate) const IDEMPOTENCY_ERROR: &str = "idempotency_error";
/// The reasons with which Stripe refuses an undo whose effect is already reversed, or never happened.
pub(crate) const NOTHING_TO_UNDO: [&str; 2] = ["charge_already_refunded", "resource_missing"];

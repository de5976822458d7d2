//! Declares named events that are derived from facts and custom values, at no cost to a run.
//!
//! ```text
//!   Fact::DidStep(7, 2) ──numbers──▶ [7, 2] ──DerivedEvent──▶ step.completed order 7 step payment
//! ```
//!
//! The built-in protocols report compact facts to the checkers. Emitting a named event beside each
//! would slow down every run, so a table translates them only when a rule or an export asks.

use super::facts::Fact;

/// A named event that is computed from a fact or a custom value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DerivedEvent {
    pub(crate) name: &'static str,
    pub(crate) doc: &'static str,
    pub(crate) origin: Origin,
    pub(crate) fields: &'static [DerivedField],
}

/// The signal from which an event is derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Fact(FactKind),
    /// A custom fact with this type tag.
    Custom(u32),
    /// A custom response with this type tag, when it is sent.
    Response(u32),
    /// Either of the two, for a custom type whose use is not declared.
    CustomOrResponse(u32),
}

impl Origin {
    /// Returns the tag of the custom type.
    pub(crate) fn tag(self) -> Option<u32> {
        match self {
            Self::Fact(_) => None,
            Self::Custom(tag) | Self::Response(tag) | Self::CustomOrResponse(tag) => Some(tag),
        }
    }
}

/// A field's name, the index of its number in the origin, and that number's meaning.
pub(crate) type DerivedField = (&'static str, usize, Decoding);

/// Turns a number into the value of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decoding {
    Signed,
    Unsigned,
    /// A node's name.
    NodeName,
    /// A client's name.
    ClientName,
    /// The name of a saga step.
    StepName,
    /// The text of a symbol.
    Interned,
    /// One of these names, selected by the number modulo their count.
    Choice(&'static [&'static str]),
    Quotient(i64),
    Remainder(i64),
    /// Whether the number has a bit of this mask.
    Flag(i64),
    /// The id of the request's or response's operation. The number is not used.
    OperationId,
}

/// A variant of [`Fact`], except `Own`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FactKind {
    Voted,
    Declined,
    Decided,
    TimedOut,
    RestsOn,
    Remembers,
    Forgot,
    Stages,
    Accepted,
    TookEffect,
    Holds,
    Logged,
    Synced,
    Applied,
    Recovered,
    Refuses,
    Planned,
    DidStep,
    UndidStep,
    Tombstoned,
    Moves,
    SagaEnded,
    Lacks,
    Commits,
    Publishes,
    Charges,
}

impl FactKind {
    pub(crate) const COUNT: usize = Self::Charges as usize + 1;

    /// Returns a fact's kind and its fields in order, padded with zeros. An enum becomes its
    /// index, and a set its size. `Stages` ends with the difference of its two values.
    #[inline]
    #[allow(clippy::cast_lossless, clippy::unnecessary_cast, reason = "one cast serves all types")]
    pub(crate) fn split(fact: Fact) -> Option<(Self, [i64; 5])> {
        macro_rules! numbers {
            ($kind:ident: $($number:expr),+) => {{
                let given = [$($number as i64),+];
                let mut all = [0; 5];
                all[..given.len()].copy_from_slice(&given);
                Some((Self::$kind, all))
            }};
        }
        match fact {
            Fact::Voted(txn, vote) => numbers!(Voted: txn.0, vote),
            Fact::Declined(txn) => numbers!(Declined: txn.0),
            Fact::Decided(txn, decision) => numbers!(Decided: txn.0, decision),
            Fact::TimedOut(txn) => numbers!(TimedOut: txn.0),
            Fact::RestsOn(txn, nodes) => numbers!(RestsOn: txn.0, nodes.len()),
            Fact::Remembers(txn) => numbers!(Remembers: txn.0),
            Fact::Forgot(txn) => numbers!(Forgot: txn.0),
            Fact::Stages { txn, key, before, after } => {
                numbers!(Stages: txn.0, key, before, after, after.saturating_sub(before))
            }
            Fact::Accepted(item) => numbers!(Accepted: item),
            Fact::TookEffect(item) => numbers!(TookEffect: item),
            Fact::Holds { key, value, beside } => numbers!(Holds: key, value, beside),
            Fact::Logged { lsn, key, value } => numbers!(Logged: lsn, key, value),
            Fact::Synced(lsn) => numbers!(Synced: lsn),
            Fact::Applied(lsn) => numbers!(Applied: lsn),
            Fact::Recovered(lsn) => numbers!(Recovered: lsn),
            Fact::Refuses(lsn) => numbers!(Refuses: lsn),
            Fact::Planned { saga, step, after, kind } => numbers!(Planned: saga, step, after, kind),
            Fact::DidStep(saga, step) => numbers!(DidStep: saga, step),
            Fact::UndidStep(saga, step) => numbers!(UndidStep: saga, step),
            Fact::Tombstoned(saga, step) => numbers!(Tombstoned: saga, step),
            Fact::Moves { saga, account, by } => numbers!(Moves: saga, account, by),
            Fact::SagaEnded(saga, outcome) => numbers!(SagaEnded: saga, outcome),
            Fact::Lacks { key } => numbers!(Lacks: key),
            Fact::Commits { number, key, event } => numbers!(Commits: number, key, event),
            Fact::Publishes { key, event } => numbers!(Publishes: key, event),
            Fact::Charges { key, amount } => numbers!(Charges: key, amount),
            Fact::Own { .. } => None,
        }
    }
}

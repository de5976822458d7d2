//! A transaction history, indexed by object and version.
//!
//! ```text
//!   r x [1 2]      ┐                          the longest read of x, 1 2 3, is stored once;
//!   r x [1 2 3]    ┴─▶ length 2 · length 3    only a conflicting read is stored in full
//! ```
//!
//! A million transactions read tens of millions of elements, almost all in shared prefixes.

use crate::{
    base::intern_index::{InternIndex, hash},
    checkers::history::calls::{EventPosition, Value, ValueInterner},
};

/// The type of object that transactions operate on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    /// Lists: `["append", key, element]` and `["r", key, list]`.
    ListAppend,
    /// Registers: `["w", key, value]` and `["r", key, value]`.
    RwRegister,
}

impl ObjectKind {
    /// All object kinds.
    pub const ALL: [Self; 2] = [Self::ListAppend, Self::RwRegister];

    /// Returns the kind's command-line name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ListAppend => "list-append",
            Self::RwRegister => "rw-register",
        }
    }
}

/// The transactions of a history.
#[derive(Clone, Debug)]
pub struct TransactionLog {
    pub(super) kind: ObjectKind,
    /// Whether the version order of every object is fully known, and stored in its `longest`.
    pub(super) is_ordered: bool,
    pub(super) transactions: Vec<Transaction>,
    pub(super) accesses: Vec<Access>,
    /// The elements of list reads that are not a prefix of the longest list read from their object.
    conflicting_reads: Vec<u32>,
    pub(super) objects: Vec<Object>,
    pub(super) versions: Vec<Version>,
    pub(super) names: ValueInterner,
    objects_index: InternIndex,
    versions_index: InternIndex,
}

/// The sentinel for the initial version, or for no transaction.
pub(super) const NONE: u32 = u32::MAX;

/// A transaction, with its outcome and its range in `TransactionLog::accesses`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transaction {
    pub(super) process: u32,
    pub(super) invoked: EventPosition,
    pub(super) ended: Option<EventPosition>,
    pub(super) outcome: TransactionOutcome,
    pub(super) from: u32,
    pub(super) to: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionOutcome {
    Committed,
    Aborted,
    Unknown,
}

/// A read or write within a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// An append or write of this version.
    Write(u32),
    /// A list read: a prefix of the longest list if `from` is `NONE`, and otherwise a slice of
    /// `conflicting_reads`.
    List { object: u32, length: u32, from: u32 },
    /// A register read.
    Read { object: u32, version: u32 },
}

#[derive(Clone, Debug)]
pub(super) struct Object {
    pub(super) key: Value,
    /// The longest list read, which transaction `reader` observed.
    pub(super) longest: Vec<u32>,
    pub(super) reader: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Version {
    pub(super) object: u32,
    pub(super) value: Value,
    pub(super) writer: u32,
    /// Whether this value has several possible sources, such as two writers that may have
    /// committed.
    pub(super) is_ambiguous: bool,
}

impl TransactionLog {
    pub(super) fn new(kind: ObjectKind) -> Self {
        Self {
            kind,
            is_ordered: false,
            transactions: Vec::new(),
            accesses: Vec::new(),
            conflicting_reads: Vec::new(),
            objects: Vec::new(),
            versions: Vec::new(),
            names: ValueInterner::default(),
            objects_index: InternIndex::default(),
            versions_index: InternIndex::default(),
        }
    }

    pub(super) fn intern_object(&mut self, key: Value) -> u32 {
        let objects = &mut self.objects;
        let found = self.objects_index.find_or_add(
            hash(&[key.to_bits()]),
            |id| objects[id as usize].key == key,
            |id| hash(&[objects[id as usize].key.to_bits()]),
        );
        found.unwrap_or_else(|id| {
            objects.push(Object { key, longest: Vec::new(), reader: NONE });
            id
        })
    }

    pub(super) fn intern_version(&mut self, object: u32, value: Value) -> u32 {
        let versions = &mut self.versions;
        let hash_of = |object: u32, value: Value| hash(&[object.into(), value.to_bits()]);
        let found = self.versions_index.find_or_add(
            hash_of(object, value),
            |id| {
                let known = versions[id as usize];
                known.object == object && known.value == value
            },
            |id| hash_of(versions[id as usize].object, versions[id as usize].value),
        );
        found.unwrap_or_else(|id| {
            versions.push(Version { object, value, writer: NONE, is_ambiguous: false });
            id
        })
    }

    /// Records a list read, extending the object's longest list if the two agree.
    pub(super) fn record_list_read(&mut self, object: u32, list: &[u32], reader: u32) -> Access {
        let known = &mut self.objects[object as usize];
        let common = known.longest.len().min(list.len());
        let length = list.len() as u32;
        if known.longest[..common] != list[..common] {
            let from = self.conflicting_reads.len() as u32;
            self.conflicting_reads.extend_from_slice(list);
            return Access::List { object, length, from };
        }
        if known.longest.len() < list.len() {
            known.longest.extend_from_slice(&list[common..]);
            known.reader = reader;
        }
        Access::List { object, length, from: NONE }
    }

    /// Returns the version of each element that a list read observed.
    pub(super) fn list_versions(&self, object: u32, length: u32, from: u32) -> &[u32] {
        match from {
            NONE => &self.objects[object as usize].longest[..length as usize],
            from => &self.conflicting_reads[from as usize..(from + length) as usize],
        }
    }

    /// Turns reads of an object's initial value into reads of `NONE`. If that value is also
    /// written, its version is marked ambiguous instead.
    pub(super) fn set_initial_values(&mut self, initial: impl Fn(Value) -> Option<Value>) {
        let objects = &self.objects;
        let is_initial = |version: &Version| {
            initial(objects[version.object as usize].key) == Some(version.value)
        };
        let first: Vec<bool> = self.versions.iter().map(is_initial).collect();
        for access in &mut self.accesses {
            if let Access::Read { version, .. } = access
                && *version != NONE
                && first[*version as usize]
            {
                let known = &mut self.versions[*version as usize];
                if known.writer == NONE {
                    *version = NONE;
                } else {
                    known.is_ambiguous = true;
                }
            }
        }
    }

    pub(super) fn accesses_of(&self, transaction: u32) -> &[Access] {
        let Transaction { from, to, .. } = self.transactions[transaction as usize];
        &self.accesses[from as usize..to as usize]
    }

    /// Assigns each version its writer, preferring a retry over an aborted attempt.
    pub(super) fn find_writers(&mut self) {
        for (txn, transaction) in (0..).zip(&self.transactions) {
            for access in &self.accesses[transaction.from as usize..transaction.to as usize] {
                let Access::Write(version) = *access else { continue };
                let version = &mut self.versions[version as usize];
                let aborted = |writer: u32| {
                    self.transactions[writer as usize].outcome == TransactionOutcome::Aborted
                };
                if version.writer == NONE || aborted(version.writer) {
                    version.writer = txn;
                } else if !aborted(txn) {
                    version.is_ambiguous = true;
                }
            }
        }
    }

    /// Formats a transaction, such as `append x 1 · r y [2]`.
    pub(super) fn format_transaction(&self, transaction: u32) -> String {
        let accesses = self.accesses_of(transaction).iter();
        accesses.map(|access| self.format_access(*access)).collect::<Vec<_>>().join(" · ")
    }

    pub(super) fn format_access(&self, access: Access) -> String {
        let key = |object: u32| self.names.text(self.objects[object as usize].key);
        let value = |version: u32| match version {
            NONE => "null".to_owned(),
            version => self.names.text(self.versions[version as usize].value),
        };
        match access {
            Access::Write(version) => {
                let verb = if self.kind == ObjectKind::ListAppend { "append" } else { "w" };
                let object = self.versions[version as usize].object;
                format!("{verb} {} {}", key(object), value(version))
            }
            Access::Read { object, version } => format!("r {} {}", key(object), value(version)),
            Access::List { object, length, from } => {
                let seen = self.list_versions(object, length, from);
                let visible = seen.iter().skip(seen.len().saturating_sub(PRINTED_ELEMENTS_MAX));
                let visible: Vec<String> = visible.map(|version| value(*version)).collect();
                let more = if seen.len() > PRINTED_ELEMENTS_MAX { "… " } else { "" };
                format!("r {} [{more}{}]", key(object), visible.join(" "))
            }
        }
    }
}

/// Maximum number of trailing list elements to print.
const PRINTED_ELEMENTS_MAX: usize = 8;

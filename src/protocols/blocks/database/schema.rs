//! Database schemas: typed tables declared with [`tables!`](crate::tables).
//!
//! ```text
//!   tables! { enum Row by Name { Orders(Order), Outbox(Event) } }
//!
//!   Row::Orders(order)     a row of any table, as stored in records
//!   Name::Orders           a table name, as stored in records
//!   Orders                 a typed table handle: put(Orders, 7, order)
//!   Orders@7               a row id: table and key
//! ```
//!
//! With one enum for all rows, there is one record, transaction and database type, and replay needs
//! no type registry. Each table's unit struct carries its row type, so protocols need not match on
//! the enum. If tables were fields of the host, logging a multi-table transaction as one record
//! would need a larger macro.
//!
//! Limits: a key is one integer or a pair, such as an order and its line number.

use crate::base::ids::{OpId, TxnId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::cmp::Ordering;
use std::fmt;

/// All rows of a database, in one enum.
pub trait Schema: Clone + fmt::Debug + Eq + Serialize + DeserializeOwned + 'static {
    /// The enum of table names.
    type Name: Copy + fmt::Debug + Ord + Serialize + DeserializeOwned;
}

/// One table of a database.
pub trait Table: Copy {
    /// The schema that the table belongs to.
    type Schema: Schema;
    /// The table's row type.
    type Row: 'static;
    /// The table's name in log records.
    const NAME: <Self::Schema as Schema>::Name;

    /// Wraps a row in the schema's enum.
    fn any(row: Self::Row) -> Self::Schema;

    /// Unwraps a row from the schema's enum.
    ///
    /// # Panics
    /// If the row belongs to another table.
    fn typed(any: &Self::Schema) -> &Self::Row;
}

/// A primary key of one or two integers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key(pub u64, pub u64);

/// Identifies a row by table and primary key.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowId<N> {
    /// The table name.
    pub table: N,
    /// The primary key.
    pub key: Key,
}

impl Key {
    /// Compares two keys without branching.
    #[inline]
    fn cmp_branchless(self, other: Self) -> Ordering {
        let pack = |key: Self| u128::from(key.0) << 64 | u128::from(key.1);
        pack(self).cmp(&pack(other))
    }
}

/// Orders by table, then key. Avoids the derived order's unpredictable branch per field.
impl<N: Ord> Ord for RowId<N> {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        (2 * self.table.cmp(&other.table) as i8 + self.key.cmp_branchless(other.key) as i8).cmp(&0)
    }
}

impl<N: PartialOrd> PartialOrd for RowId<N> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.table.partial_cmp(&other.table)?.then(self.key.cmp_branchless(other.key)))
    }
}

impl<N> RowId<N> {
    pub(super) fn of<T>(_: T, key: impl Into<Key>) -> Self
    where
        T: Table<Schema: Schema<Name = N>>,
    {
        Self { table: T::NAME, key: key.into() }
    }
}

macro_rules! key_from {
    ($($number:ty),+) => {
        $(impl From<$number> for Key {
            fn from(number: $number) -> Self {
                Self(u64::from(number), 0)
            }
        })+
    };
}

key_from!(u16, u32, u64);

impl From<OpId> for Key {
    fn from(op: OpId) -> Self {
        Self(u64::from(op.0), 0)
    }
}

impl From<TxnId> for Key {
    fn from(txn: TxnId) -> Self {
        Self(u64::from(txn.0), 0)
    }
}

impl From<(u64, u64)> for Key {
    fn from((first, second): (u64, u64)) -> Self {
        Self(first, second)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self(number, 0) => write!(f, "{number}"),
            Self(first, second) => write!(f, "{first}.{second}"),
        }
    }
}

/// Uses the `Display` format to keep timelines short.
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<N: fmt::Debug> fmt::Display for RowId<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}@{}", self.table, self.key)
    }
}

impl<N: fmt::Debug> fmt::Debug for RowId<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Declares the tables of a database: an enum of all rows, an enum of the tables' names, and a unit
/// struct for each table.
///
/// ```
/// #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
/// pub struct Order { amount: i64 }
///
/// splitbrain::tables! {
///     /// The tables of an order service.
///     pub enum Row by Name {
///         /// Orders, by their number.
///         Orders(Order),
///         /// The order number of each event, by sequence number.
///         Outbox(u64),
///     }
/// }
/// use splitbrain::protocols::blocks::database::{Database, Retention};
///
/// let mut database = Database::<Row>::new(Retention::Nothing);
/// let mut txn = database.begin();
/// txn.put(Orders, 7_u64, Order { amount: 5 });
/// assert_eq!(txn.get(Orders, 7_u64).map(|order| order.amount), Some(5));
/// drop(txn); // Aborted: it leaves no trace.
/// assert_eq!(database.get(Orders, 7_u64), None);
/// ```
#[doc(hidden)]
#[macro_export]
macro_rules! tables {
    (
        $(#[$outer:meta])*
        $visible:vis enum $schema:ident by $names:ident {
            $($(#[doc = $doc:literal])+ $table:ident($row:ty)),+ $(,)?
        }
    ) => {
        $(#[$outer])*
        #[derive(Clone, Debug, PartialEq, Eq, ::serde::Serialize, ::serde::Deserialize)]
        $visible enum $schema {
            $($(#[doc = $doc])+ $table($row)),+
        }

        /// The names of the tables.
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord,
            ::serde::Serialize, ::serde::Deserialize,
        )]
        $visible enum $names {
            $($(#[doc = $doc])+ $table),+
        }

        impl $crate::protocols::blocks::database::Schema for $schema {
            type Name = $names;
        }

        $(
            $(#[doc = $doc])+
            #[derive(Clone, Copy, Debug)]
            $visible struct $table;

            impl $crate::protocols::blocks::database::Table for $table {
                type Schema = $schema;
                type Row = $row;
                const NAME: $names = $names::$table;

                fn any(row: $row) -> $schema {
                    $schema::$table(row)
                }

                #[allow(unreachable_patterns, reason = "a database may have only one table")]
                fn typed(any: &$schema) -> &$row {
                    match any {
                        $schema::$table(row) => row,
                        _ => unreachable!("the row belongs to another table"),
                    }
                }
            }
        )+
    };
}

//! Words of a pattern: what it is asked, answers and states, with named fields.
//!
//! ```text
//!   words! { pub struct Appended { stream: u32, amount: i64, by: NodeId } }
//!      ├─ say ──▶ Said { kind, numbers } ──facts()──▶ Fact::Own, Fact::Own, …   (signals.rs carries them)
//!      └─ hear ◀─ Hearing ◀────────────────────────── one run of facts is one word again
//!   on a screen:  Appended stream 7 amount -40 by n2        in a file:  Appended(stream: 7, …)
//! ```
//!
//! Checkers, exporters and programs match on `Operation`, `Answer` and `Fact`, so a word travels as
//! facts that they do not know, two numbers each, and all that lies between stays as it is. The kind
//! of a word is the hash of its name with the highest bit set, which the numbers that programs give
//! to their own facts have not; so no list gives out numbers, and two words of one protocol that
//! collide are found when it is configured. Generic facts were rejected: every checker and exporter
//! would be generic.
//!
//! Limits: 65,535 numbers in a word. Nothing here runs where no word is used.

// Words that built-in patterns state and checks judge.
pub mod patterns;

use super::{
    facts::{Fact, Facts},
    operations::Operation,
    signal::{Signal, What},
    spelling::Value,
};
use crate::base::ids::{ClientId, NodeId, OpId, TxnId};
use crate::base::list::List;
use serde::Serialize;

/// A word, declared with [`words!`](crate::words).
pub trait Word: Sized {
    /// Its name and its fields.
    const INFO: &'static WordInfo;

    /// Adds its numbers.
    fn put(&self, numbers: &mut Vec<i64>);

    /// Takes its numbers; `None` where they are not its own.
    fn take(numbers: &mut Numbers<'_>) -> Option<Self>;

    /// The word as numbers.
    fn say(&self) -> Said {
        let mut numbers = List::new();
        self.put(&mut numbers);
        Said { kind: Self::INFO.kind, numbers }
    }

    /// The request for it, for a [`Request`](super::clients::Request). A word of more than two
    /// numbers, or with a large first one, is given out by
    /// [`Workload::word`](super::clients::Workload::word) as well.
    fn operation(&self) -> Operation {
        self.say().operation()
    }
}

/// What is known of a word without any use of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WordInfo {
    /// Its number in facts and operations.
    pub kind: u32,
    /// Its name.
    pub name: &'static str,
    /// Its documentation.
    pub doc: &'static str,
    /// The names of its fields, and what they hold.
    pub fields: &'static [(&'static str, Shape)],
}

/// What a field holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Shape {
    /// A number.
    Number,
    /// A number without a sign, of 64 bits.
    Natural,
    /// A node.
    Node,
    /// A client.
    Client,
    /// An operation.
    Operation,
    /// A transaction.
    Transaction,
    /// Any number of these.
    List(&'static Shape),
    /// One of these, or none.
    Maybe(&'static Shape),
    /// Another word.
    Word(&'static WordInfo),
}

/// Marks the kinds of words.
const WORD: u32 = 1 << 31;
/// The kind of the facts that carry the further numbers of a word.
const MORE: u32 = WORD;

/// The number of a word: a hash of its name (FNV-1a), with the highest bit set.
pub const fn kind(name: &str) -> u32 {
    let (bytes, mut hash, mut place) = (name.as_bytes(), 0x811C_9DC5_u32, 0);
    while place < bytes.len() {
        hash = (hash ^ bytes[place] as u32).wrapping_mul(0x0100_0193);
        place += 1;
    }
    if hash | WORD == MORE { WORD | 1 } else { hash | WORD }
}

/// Whether this is the kind of a word.
pub(super) const fn is_word(kind: u32) -> bool {
    kind & WORD != 0
}

/// A word as numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Said {
    /// Which word.
    pub kind: u32,
    /// The numbers of its fields, in order.
    pub numbers: List<i64>,
}

impl Said {
    /// The word itself, if it is this one.
    pub fn hear<W: Word>(&self) -> Option<W> {
        if self.kind != W::INFO.kind {
            return None;
        }
        let mut numbers = Numbers(&self.numbers);
        // An operation always has two numbers.
        W::take(&mut numbers).filter(|_| numbers.0.iter().all(|rest| *rest == 0))
    }

    /// What an operation asks in words; its first two numbers are all that it can carry.
    pub fn asked(operation: Operation) -> Option<Self> {
        match operation {
            Operation::Own { kind, key, value } if is_word(kind) => {
                Some(Self { kind, numbers: List::from([i64::from(key), value]) })
            }
            _ => None,
        }
    }

    /// The operation that stands for it, with its first two numbers.
    pub fn operation(&self) -> Operation {
        let number = |place: usize| self.numbers.get(place).copied().unwrap_or(0);
        Operation::Own { kind: self.kind, key: number(0) as u32, value: number(1) }
    }

    /// The facts that carry it.
    pub fn facts(&self, role: Role) -> impl Iterator<Item = Fact> + '_ {
        let length = u16::try_from(self.numbers.len()).expect("a word has at most 65535 numbers");
        let (first, rest) =
            self.numbers.split_first().map_or((0, &[][..]), |(one, all)| (*one, all));
        let head = Fact::Own { kind: self.kind, key: role.key() | u64::from(length), value: first };
        let more = rest.chunks(2).map(|pair| {
            let value = pair.get(1).copied().unwrap_or(0);
            Fact::Own { kind: MORE, key: pair[0] as u64, value }
        });
        std::iter::once(head).chain(more)
    }
}

/// What a word was said for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A record states it.
    States,
    /// A client asks for it, as this operation.
    Asks(OpId),
    /// A node answers this operation with it.
    Answers(OpId),
}

impl Role {
    fn key(self) -> u64 {
        let of = |role: u64, op: OpId| u64::from(op.0) << 32 | role << 16;
        match self {
            Self::States => 0,
            Self::Asks(op) => of(1, op),
            Self::Answers(op) => of(2, op),
        }
    }

    fn of(key: u64) -> Self {
        let op = OpId((key >> 32) as u32);
        match key >> 16 & 0xFFFF {
            0 => Self::States,
            1 => Self::Asks(op),
            _ => Self::Answers(op),
        }
    }
}

/// Numbers that are read one after the other.
#[derive(Clone, Copy, Debug)]
pub struct Numbers<'a>(pub(super) &'a [i64]);

impl Numbers<'_> {
    /// The next number.
    pub fn number(&mut self) -> Option<i64> {
        let (first, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*first)
    }
}

/// A word that was heard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heard {
    /// The signal with which it began: a witness cites it.
    pub signal: Signal,
    /// The node that said it, or that was asked.
    pub node: NodeId,
    /// What for.
    pub role: Role,
    /// Whether it was read again after a crash.
    pub replayed: bool,
    /// The word.
    pub said: Said,
}

/// Puts words together from the signals that carry them.
///
/// Between two events it holds nothing, so that a checker that is explored need not fold it.
#[derive(Clone, Debug, Default)]
pub struct Hearing {
    open: Option<(Heard, usize)>,
}

impl Hearing {
    /// Takes a signal; gives a word when it is complete.
    pub fn hear(&mut self, signal: &Signal) -> Option<Heard> {
        let (node, fact, replayed) = match signal.what {
            What::Stated(node, fact) => (node, fact, false),
            What::Replayed(node, fact) => (node, fact, true),
            _ => return None,
        };
        let Fact::Own { kind, key, value } = fact else { return None };
        if !is_word(kind) {
            return None;
        }
        if kind == MORE {
            let (heard, length) = self.open.as_mut()?;
            heard.said.numbers.extend([key as i64, value]);
            heard.said.numbers.truncate(*length);
        } else {
            let length = (key & 0xFFFF) as usize;
            let mut numbers = List::new();
            numbers.extend((length > 0).then_some(value));
            let (role, said) = (Role::of(key), Said { kind, numbers });
            self.open = Some((Heard { signal: *signal, node, role, replayed, said }, length));
        }
        self.open
            .take_if(|(heard, length)| heard.said.numbers.len() == *length)
            .map(|(heard, _)| heard)
    }

    /// All words in these signals.
    pub fn all(signals: &[Signal]) -> impl Iterator<Item = Heard> + '_ {
        let mut hearing = Self::default();
        signals.iter().filter_map(move |signal| hearing.hear(signal))
    }
}

impl Facts {
    /// Adds a word.
    pub fn say(&mut self, word: &impl Word) {
        fn kind_of<W: Word>(_: &W) -> u32 {
            W::INFO.kind
        }
        word.put(&mut self.numbers);
        self.say_numbers(kind_of(word));
    }

    fn say_numbers(&mut self, kind: u32) {
        let said = Said { kind, numbers: std::mem::take(&mut self.numbers) };
        said.facts(Role::States).for_each(|fact| self.state(fact));
        self.numbers = said.numbers;
        self.numbers.clear();
    }
}

/// What can stand in a field of a word.
pub trait Field: Sized {
    /// What it is.
    const SHAPE: Shape;
    /// Adds its numbers.
    fn put(&self, numbers: &mut Vec<i64>);
    /// Takes them again.
    fn take(numbers: &mut Numbers<'_>) -> Option<Self>;
}

macro_rules! fields {
    ($($type:ty, $shape:ident, $put:expr, $take:expr;)*) => {$(
        impl Field for $type {
            const SHAPE: Shape = Shape::$shape;
            fn put(&self, numbers: &mut Vec<i64>) {
                let put: fn($type) -> i64 = $put;
                numbers.push(put(*self));
            }
            fn take(numbers: &mut Numbers<'_>) -> Option<Self> {
                let take: fn(i64) -> Option<$type> = $take;
                take(numbers.number()?)
            }
        }
    )*};
}

fields! {
    u16, Number, i64::from, |number| number.try_into().ok();
    u32, Number, i64::from, |number| number.try_into().ok();
    i64, Number, |number| number, Some;
    u64, Natural, |number| number as i64, |number| Some(number as u64);
    NodeId, Node, |node| node.0.into(), |number| number.try_into().ok().map(NodeId);
    ClientId, Client, |client| client.0.into(), |number| number.try_into().ok().map(ClientId);
    OpId, Operation, |op| op.0.into(), |number| number.try_into().ok().map(OpId);
    TxnId, Transaction, |txn| txn.0.into(), |number| number.try_into().ok().map(TxnId);
}

macro_rules! lists {
    ($($list:ident),*) => {$(
        impl<T: Field> Field for $list<T> {
            const SHAPE: Shape = Shape::List(&T::SHAPE);
            fn put(&self, numbers: &mut Vec<i64>) {
                numbers.push(self.len() as i64);
                self.iter().for_each(|item| item.put(numbers));
            }
            fn take(numbers: &mut Numbers<'_>) -> Option<Self> {
                (0..numbers.number()?).map(|_| T::take(numbers)).collect()
            }
        }
    )*};
}

lists!(Vec, List);

impl<T: Field> Field for Option<T> {
    const SHAPE: Shape = Shape::Maybe(&T::SHAPE);
    fn put(&self, numbers: &mut Vec<i64>) {
        numbers.push(self.is_some().into());
        self.iter().for_each(|item| item.put(numbers));
    }
    fn take(numbers: &mut Numbers<'_>) -> Option<Self> {
        if numbers.number()? == 0 { Some(None) } else { T::take(numbers).map(Some) }
    }
}

/// Declares words: plain structs whose fields are numbers, ids, other words, and lists of these.
///
/// ```
/// splitbrain::words! {
///     /// An event stands at the end of a stream.
///     pub struct Appended { stream: u32, amount: i64, seen: Vec<u32> }
/// }
/// use splitbrain::engine::words::Word as _;
///
/// let appended = Appended { stream: 7, amount: -40, seen: vec![1, 2] };
/// assert_eq!(appended.to_string(), "Appended stream 7 amount -40 seen [1, 2]");
/// assert_eq!(appended.say().hear::<Appended>(), Some(appended));
/// ```
#[macro_export]
macro_rules! words {
    ($(
        $(#[doc = $doc:literal])+
        $visible:vis struct $name:ident { $($field:ident: $type:ty),* $(,)? }
    )+) => {$(
        $(#[doc = $doc])+
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(missing_docs, reason = "the word's own line tells of its fields")]
        $visible struct $name { $(pub $field: $type),* }

        impl $crate::engine::words::Word for $name {
            const INFO: &'static $crate::engine::words::WordInfo = &$crate::engine::words::WordInfo {
                kind: $crate::engine::words::kind(stringify!($name)),
                name: stringify!($name),
                doc: concat!($($doc),+),
                fields: &[$(
                    (stringify!($field), <$type as $crate::engine::words::Field>::SHAPE)
                ),*],
            };

            #[allow(unused_variables, reason = "a word may have no field")]
            fn put(&self, numbers: &mut Vec<i64>) {
                $($crate::engine::words::Field::put(&self.$field, numbers);)*
            }

            #[allow(unused_variables, reason = "a word may have no field")]
            fn take(numbers: &mut $crate::engine::words::Numbers<'_>) -> Option<Self> {
                Some(Self { $($field: $crate::engine::words::Field::take(numbers)?),* })
            }
        }

        impl $crate::engine::words::Field for $name {
            const SHAPE: $crate::engine::words::Shape =
                $crate::engine::words::Shape::Word(<Self as $crate::engine::words::Word>::INFO);

            fn put(&self, numbers: &mut Vec<i64>) {
                $crate::engine::words::Word::put(self, numbers);
            }

            fn take(numbers: &mut $crate::engine::words::Numbers<'_>) -> Option<Self> {
                $crate::engine::words::Word::take(numbers)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let info = <Self as $crate::engine::words::Word>::INFO;
                f.write_str(&info.spell(&$crate::engine::words::Word::say(self)))
            }
        }
    )+};
}

impl WordInfo {
    /// The fact that states this word, which has a single number. It allocates nothing.
    pub(crate) fn fact(&self, number: u32) -> Fact {
        debug_assert_eq!(self.fields.len(), 1, "{} has a single number", self.name);
        Fact::Own { kind: self.kind, key: 1, value: number.into() }
    }

    /// The single number of this word, if a signal states or replays the word.
    pub(crate) fn number(&self, signal: &Signal) -> Option<u32> {
        let (What::Stated(_, fact) | What::Replayed(_, fact)) = signal.what else { return None };
        match fact {
            Fact::Own { kind, key: 1, value } if kind == self.kind => value.try_into().ok(),
            _ => None,
        }
    }

    /// Whether a signal states or replays this word, which has a single number.
    pub(crate) fn is(&self, signal: &Signal) -> bool {
        self.number(signal).is_some()
    }

    /// A use of this word for people.
    pub fn spell(&'static self, said: &Said) -> String {
        Value::of(self, said)
            .map_or_else(|| format!("{said:?}"), |value| value.words(&|node| node.to_string()))
    }
}

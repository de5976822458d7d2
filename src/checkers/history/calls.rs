//! The history representation shared by all checkers: each call is a time interval.
//!
//! ```text
//!   process 0   ├──write 1──┤            ├──read→2──┤
//!   process 1        ├──write 2──╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌▶  indeterminate: may take effect at any
//!   moments     0    1      2            3          4    later time, or never
//!
//!   a came before b  ⇔  a.ended < b.invoked
//! ```
//!
//! Failed calls had no effect and are omitted. Events are ordered by rank (position in a total
//! order) instead of by time: simultaneous events are concurrent, except that each process keeps
//! its program order. With timestamps alone, a client's back-to-back calls would overlap. Strings
//! are interned during parsing, so checkers handle only integers.
//!
//! Limits: four billion calls. Each call accesses a single key.

use crate::base::{table::Table, text_interner::TextInterner};

pub use crate::checkers::logs::history::{EventPosition, Timing};

/// All client calls of a run, with their interned values.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The calls in the order of their invocations.
    pub calls: Vec<Call>,
    /// The concatenated elements of all lists.
    pub elements: Vec<Value>,
    /// The interner for non-integer values.
    pub names: ValueInterner,
    /// How callers are named in messages.
    pub whose: CallerNaming,
    /// Whether events have timestamps or only an order.
    pub clock: Timing,
}

/// A client call and its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    /// The calling process.
    pub process: u32,
    /// The key of the accessed object.
    pub key: Value,
    /// The operation and its result.
    pub action: Action,
    /// The invocation.
    pub invoked: EventPosition,
    /// The response, or `None` if the call is indeterminate and may or may not have taken effect.
    pub ended: Option<EventPosition>,
}

/// An operation with its arguments and result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// A register read.
    Read(Observed),
    /// A register write.
    Write(Value),
    /// A successful compare-and-set.
    Cas {
        /// The previous value.
        expected: Value,
        /// The new value.
        new: Value,
    },
    /// A compare-and-set that failed because the register held a different value.
    Mismatch {
        /// The expected value.
        expected: Value,
    },
    /// A read of an entire list.
    ReadList(ObservedList),
    /// A write that replaces an entire list.
    Replace(ListRef),
    /// An append to a list.
    Extend(ListRef),
    /// An insertion into a set.
    Add(Value),
    /// A removal from a set. The element need not be present.
    Remove(Value),
    /// A set membership test and its result.
    Contains(Value, bool),
    /// A read of an entire set.
    ReadSet(ObservedList),
    /// An insertion at the back of a queue.
    Enqueue(Value),
    /// A removal from the front of a queue. Returns [`Value::NOTHING`] if the queue is empty.
    Dequeue(Observed),
    /// A push onto a stack.
    Push(Value),
    /// A pop from a stack. Returns [`Value::NOTHING`] if the stack is empty.
    Pop(Observed),
    /// A lock acquisition.
    Acquire,
    /// A lock release.
    Release,
}

/// The value that a call returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Observed {
    /// An unknown or unconstrained value.
    Anything,
    /// A specific value.
    One(Value),
}

/// The list that a call returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObservedList {
    /// An unknown or unconstrained list.
    Anything,
    /// A specific list.
    One(ListRef),
}

/// A reference to a stored list: an index range in [`History::elements`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListRef {
    start: u32,
    end: u32,
}

/// A value or key. Integers are stored directly, and other values as interned ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(i64);

impl Value {
    /// `null`, the value of a register that has not been written.
    pub const NOTHING: Self = Self(i64::MIN);
    pub(super) const ONE: Self = Self(1);
    const INTERNED_END: i64 = i64::MIN + (1 << 32);

    /// Wraps an integer. Returns `None` for the lowest 2^32 values, which are reserved for interned
    /// ids.
    pub const fn number(number: i64) -> Option<Self> {
        if number < Self::INTERNED_END { None } else { Some(Self(number)) }
    }

    const fn interned(id: u32) -> Self {
        Self(i64::MIN + 1 + id as i64)
    }

    /// Returns the raw bits, for hashing.
    pub(super) const fn to_bits(self) -> u64 {
        self.0 as u64
    }
}

/// Interns non-integer values by their JSON text.
#[derive(Clone, Debug, Default)]
pub struct ValueInterner {
    texts: TextInterner,
    /// A reusable buffer for a string in quotes.
    quoted: String,
}

impl ValueInterner {
    /// Converts an integer to a value, interning it if it is in the reserved range.
    pub fn number(&mut self, number: i64) -> Value {
        Value::number(number).unwrap_or_else(|| self.value(&number.to_string()))
    }

    /// Interns a JSON scalar such as `"abc"`, `true` or `0.5`.
    pub fn value(&mut self, json: &str) -> Value {
        Value::interned(self.texts.intern(json))
    }

    /// Interns the contents of a string.
    pub(super) fn string(&mut self, text: &str) -> Value {
        if text.bytes().any(|byte| matches!(byte, ..b' ' | b'"' | b'\\')) {
            return self.value(&serde_json::Value::from(text).to_string());
        }
        self.quoted.clear();
        self.quoted.extend(["\"", text, "\""]);
        Value::interned(self.texts.intern(&self.quoted))
    }

    /// Returns a fresh value that prints like `value` but is not equal to it.
    pub(super) fn fresh_alias(&mut self, value: Value) -> Value {
        let text = self.text(value);
        Value::interned(self.texts.push_distinct(text))
    }

    /// Formats a value as JSON.
    pub fn text(&self, value: Value) -> String {
        match value {
            Value::NOTHING => "null".to_owned(),
            Value(name) if name < Value::INTERNED_END => {
                self.texts.text((name - i64::MIN - 1) as u32).to_owned()
            }
            Value(number) => number.to_string(),
        }
    }
}

/// The naming scheme for the callers in a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CallerNaming {
    /// Processes of a recorded history, by number.
    #[default]
    Processes,
    /// Clients of a simulated run, numbered from 1 as in its reports.
    Clients,
}

impl CallerNaming {
    /// Returns the display name of a process.
    pub fn name(self, process: u32) -> String {
        match self {
            Self::Processes => format!("process {process}"),
            Self::Clients => format!("client{}", process + 1),
        }
    }
}

impl Call {
    /// Returns whether this call ended before `other` was invoked.
    pub fn came_before(&self, other: &Self) -> bool {
        self.ended.is_some_and(|ended| ended.rank < other.invoked.rank)
    }

    /// Returns the response's position in the event order, or `u32::MAX` for a call with an unknown
    /// outcome.
    pub fn end_rank(&self) -> u32 {
        self.ended.map_or(u32::MAX, |ended| ended.rank)
    }
}

impl Action {
    /// Returns whether the action is read-only.
    pub fn only_observes(self) -> bool {
        matches!(
            self,
            Self::Read(_)
                | Self::Mismatch { .. }
                | Self::ReadList(_)
                | Self::Contains(..)
                | Self::ReadSet(_)
                | Self::Dequeue(Observed::One(Value::NOTHING))
                | Self::Pop(Observed::One(Value::NOTHING))
        )
    }

    /// Erases the result of a dequeue or pop, for use in an indeterminate call.
    #[doc(alias = "without_result")]
    pub fn unanswered(self) -> Self {
        match self {
            Self::Dequeue(_) => Self::Dequeue(Observed::Anything),
            Self::Pop(_) => Self::Pop(Observed::Anything),
            other => other,
        }
    }
}

impl History {
    /// Stores a list and returns a reference to it.
    pub fn list(&mut self, elements: impl IntoIterator<Item = Value>) -> ListRef {
        let start = self.elements.len() as u32;
        self.elements.extend(elements);
        ListRef { start, end: u32::try_from(self.elements.len()).expect("lists fit in 32 bits") }
    }

    /// Returns the elements of a stored list.
    pub fn elements_of(&self, list: ListRef) -> &[Value] {
        &self.elements[list.start as usize..list.end as usize]
    }

    /// Appends a call. Add calls in invocation order, then call [`History::rank`].
    pub fn add(&mut self, call: Call) {
        self.calls.push(call);
    }

    /// Assigns every invocation and response its position in a total order by time. Within one
    /// instant, invocations come first, then responses, then the same processes' next invocations,
    /// and so on.
    pub fn rank(&mut self) {
        let mut moments = Vec::with_capacity(2 * self.calls.len());
        self.for_each_event(|at, code| moments.push((at.at.as_nanos(), at.event, code)));
        moments.sort_unstable();
        self.assign_ranks(moments);
    }

    /// Like [`History::rank`], for events whose `rank` field numbers their distinct timestamps.
    /// A counting sort keeps the calls of an instant in invocation order; their event numbers may
    /// be lines, which need not follow it.
    pub(super) fn rank_instants(&mut self) {
        let mut starts: Vec<u32> = Vec::new();
        self.for_each_event(|at, _| {
            if starts.len() <= at.rank as usize {
                starts.resize(at.rank as usize + 1, 0);
            }
            starts[at.rank as usize] += 1;
        });
        let mut total = 0;
        for start in &mut starts {
            (*start, total) = (total, total + *start);
        }
        let mut moments = vec![(0, 0, 0); total as usize];
        self.for_each_event(|at, code| {
            let slot = &mut starts[at.rank as usize];
            moments[*slot as usize] = (at.rank.into(), at.event, code);
            *slot += 1;
        });
        self.assign_ranks(moments);
    }

    /// Visits each event with its code: twice the index of its call, plus one for a response.
    fn for_each_event(&self, mut visit: impl FnMut(&EventPosition, u32)) {
        for (call, index) in self.calls.iter().zip(0..) {
            visit(&call.invoked, index << 1);
            if let Some(ended) = &call.ended {
                visit(ended, index << 1 | 1);
            }
        }
    }

    /// Ranks events, given as instant, number and code, and sorted by instant.
    fn assign_ranks(&mut self, mut moments: Vec<(u64, u64, u32)>) {
        let mut from = 0;
        while from < moments.len() {
            let instant = moments[from].0;
            let length = moments[from..].iter().take_while(|moment| moment.0 == instant).count();
            if length > 1 {
                self.order_instant(&mut moments[from..from + length]);
            }
            from += length;
        }
        for (&(_, _, code), rank) in moments.iter().zip(0..) {
            let call = &mut self.calls[(code >> 1) as usize];
            match (code & 1, &mut call.ended) {
                (1, Some(ended)) => ended.rank = rank,
                _ => call.invoked.rank = rank,
            }
        }
    }

    /// Orders simultaneous events so that a process's response precedes its next invocation.
    /// Otherwise invocations come before responses.
    fn order_instant(&self, moments: &mut [(u64, u64, u32)]) {
        let mut rounds: Table<u32, (u32, u32)> = Table::from_pool();
        let mut keys = crate::base::list::List::new();
        for &moment in moments.iter() {
            let end = moment.2 & 1;
            let call = &self.calls[(moment.2 >> 1) as usize];
            let (round, last) = rounds.entry_or_default(call.process);
            *round += u32::from(*last == 1 && end == 0);
            *last = end;
            keys.push((*round, end, moment));
        }
        rounds.return_to_pool();
        keys.sort_by_key(|&(round, end, (_, event, code))| (round, end, event, code));
        for (index, key) in keys.into_iter().enumerate() {
            moments[index] = key.2;
        }
    }

    /// Formats an event's position as a time (`3ms`) or an event number (`#7`).
    #[doc(alias = "format_time")]
    pub fn when(&self, moment: EventPosition) -> String {
        match self.clock {
            Timing::Times => moment.at.to_string(),
            Timing::Events => format!("#{}", moment.event),
        }
    }

    /// Formats an action, such as `write 1` or `read -> 2`.
    pub fn format_action(&self, action: Action) -> String {
        let text = |value| self.names.text(value);
        let seen = |seen| match seen {
            Observed::Anything => "?".to_owned(),
            Observed::One(value) => text(value),
        };
        match action {
            Action::Read(value) => format!("read -> {}", seen(value)),
            Action::Write(value) => format!("write {}", text(value)),
            Action::Cas { expected, new } => format!("cas {} -> {}", text(expected), text(new)),
            Action::Mismatch { expected } => format!("cas {}: mismatch", text(expected)),
            Action::ReadList(ObservedList::Anything) | Action::ReadSet(ObservedList::Anything) => {
                "read -> ?".to_owned()
            }
            Action::ReadList(ObservedList::One(list))
            | Action::ReadSet(ObservedList::One(list)) => {
                format!("read -> {}", self.list_text(self.elements_of(list)))
            }
            Action::Replace(list) => format!("write {}", self.list_text(self.elements_of(list))),
            Action::Extend(list) => match self.elements_of(list) {
                [one] => format!("append {}", text(*one)),
                many => format!("append {}", self.list_text(many)),
            },
            Action::Add(value) => format!("add {}", text(value)),
            Action::Remove(value) => format!("remove {}", text(value)),
            Action::Contains(value, found) => format!("contains {} -> {found}", text(value)),
            Action::Enqueue(value) => format!("enqueue {}", text(value)),
            Action::Dequeue(value) => format!("dequeue -> {}", seen(value)),
            Action::Push(value) => format!("push {}", text(value)),
            Action::Pop(value) => format!("pop -> {}", seen(value)),
            Action::Acquire => "acquire".to_owned(),
            Action::Release => "release".to_owned(),
        }
    }

    /// Formats a list as JSON.
    pub fn list_text(&self, elements: &[Value]) -> String {
        let texts: Vec<String> = elements.iter().map(|value| self.names.text(*value)).collect();
        format!("[{}]", texts.join(","))
    }
}

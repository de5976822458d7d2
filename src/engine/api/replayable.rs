//! An adapter for node state that is not `Clone`, `Serialize` or `Debug`, such as a library's.
//!
//! ```text
//!   new(input, create) ◀── update(input, f) ◀── update(input, g)      the history, shared by clones
//!   clone: the history without the value ── first use ──▶ replay it
//!   serialize: the digest of the history
//! ```
//!
//! The value changes only through functions that capture nothing, so its history determines it.
//! Stepping backwards and the model checker therefore need no special case. Equal digests imply
//! equal values, which keeps exploration sound. Equal values with different histories do not merge.
//!
//! The history includes the results of the calls to a disk handle. A replay gets those results again,
//! and has no effects.
//!
//! Invariants read a new clone after every handler. So a clone that is dropped leaves its value as a
//! spare, and the next clone replays only the updates since then.
//!
//! Limits: the history grows until the node crashes or the run ends.

use crate::{
    base::digest::{StableHasher, digest_after},
    engine::storage::{
        session,
        tape::{self, Tape},
    },
};
use serde::{Serialize, Serializer};
use std::{
    any::TypeId,
    cell::{Cell, OnceCell},
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    ops::Deref,
    rc::Rc,
};

/// Makes any deterministic value `Clone`, `Serialize` and `Debug`, by recording its updates.
///
/// Read the value through `Deref`, and change it only through [`Replayable::update`]. A change
/// through interior mutability is not recorded, so clones miss it.
///
/// ```
/// use splitbrain::prelude::Replayable;
///
/// struct Counter(u64); // Implements no trait.
///
/// let mut counter = Replayable::new(10, |start| Counter(*start));
/// counter.update(5, |counter, amount| counter.0 += amount);
/// let before = counter.clone();
/// counter.update((), |counter, ()| counter.0 *= 2);
/// assert_eq!((before.0, counter.0), (15, 30));
/// ```
///
/// A function that captures a variable does not compile, because the digest would not cover it:
///
/// ```compile_fail,E0080
/// let mut total = splitbrain::prelude::Replayable::new((), |()| 0);
/// let amount = 5;
/// total.update((), move |total, ()| *total += amount);
/// ```
pub struct Replayable<T> {
    /// Empty until the first use.
    value: OnceCell<T>,
    create: Rc<dyn Fn() -> T>,
    /// The disk calls of `create`.
    first_tape: Option<Rc<Tape>>,
    latest: Option<Rc<Update<T>>>,
    /// Whether this stands in for the original of a node that has a disk handle, as in the model checker.
    is_successor: bool,
    /// Whether this is a clone that has had no update, so that only a replay has made its value.
    is_replica: bool,
    /// Shared by all clones.
    spare: Rc<SpareSlot<T>>,
    /// Covers the type and the input of every function in the history, in order.
    digest: StableHasher,
    describe: Option<fn(&T) -> String>,
}

/// A link in the history.
struct Update<T> {
    apply: Box<dyn Fn(&mut T)>,
    tape: Option<Rc<Tape>>,
    previous: Option<Rc<Self>>,
}

/// The value of a dropped clone, and the last update that it has had.
struct Spare<T> {
    value: T,
    latest: Option<Rc<Update<T>>>,
}

struct SpareSlot<T>(Cell<Option<Spare<T>>>);

/// Within a handler, the destructor of a storage engine would close the files of the real one.
impl<T> Drop for SpareSlot<T> {
    fn drop(&mut self) {
        if session::is_active() {
            std::mem::forget(self.0.take());
        }
    }
}

impl<T> Replayable<T> {
    /// Wraps the value `create(&input)`, which is created on first use, or at once if the node has a
    /// disk handle. `create` must be deterministic and capture nothing.
    pub fn new<I, F>(input: I, create: F) -> Self
    where
        I: Serialize + 'static,
        F: Fn(&I) -> T + 'static,
    {
        let mut wrapped = Self {
            value: OnceCell::new(),
            digest: digest_call::<F>(StableHasher::NEW, &input),
            create: Rc::new(move || create(&input)),
            first_tape: None,
            latest: None,
            is_successor: false,
            is_replica: false,
            spare: Rc::new(SpareSlot(Cell::new(None))),
            describe: None,
        };
        // Its calls are effects of this handler, so they cannot wait for the first use.
        if session::is_active() {
            let (value, tape) = tape::record(|| (wrapped.create)());
            wrapped.value = OnceCell::from(value);
            wrapped.digest = digest_tape(wrapped.digest, tape.as_deref());
            wrapped.first_tape = tape;
        }
        wrapped
    }

    /// Sets the text that `replay` and reports show for the value.
    #[must_use]
    pub fn described_by(mut self, describe: fn(&T) -> String) -> Self {
        self.describe = Some(describe);
        self
    }

    /// Calls `change(&mut value, &input)` and records the call. `change` must be deterministic and
    /// capture nothing: pass all that it needs as `input`, and return what it produces.
    pub fn update<I, R, F>(&mut self, input: I, change: F) -> R
    where
        I: Serialize + 'static,
        F: Fn(&mut T, &I) -> R + 'static,
    {
        self.value.get_or_init(|| self.replay());
        self.is_replica = false;
        let value = self.value.get_mut().expect("the value was just created");
        let (result, tape) = tape::record(|| change(value, &input));
        self.digest = digest_tape(digest_call::<F>(self.digest, &input), tape.as_deref());
        let apply = Box::new(move |value: &mut T| drop(change(value, &input)));
        self.latest = Some(Rc::new(Update { apply, tape, previous: self.latest.take() }));
        result
    }

    /// Builds the value from the spare, if that has a part of this history, or else from the start.
    fn replay(&self) -> T {
        let spare = self.spare.0.take();
        let reached = spare.as_ref().and_then(|spare| spare.latest.as_deref());
        let history = std::iter::successors(self.latest.as_deref(), |one| one.previous.as_deref());
        let is_missing = |update: &&Update<T>| reached.is_none_or(|it| !std::ptr::eq(it, *update));
        let missing: Vec<&Update<T>> = history.take_while(is_missing).collect();
        // The search has ended at the spare's update, unless it has reached the first one.
        let before_missing = missing.last().map_or(&self.latest, |oldest| &oldest.previous);
        let is_usable = before_missing.is_some() == reached.is_some();

        let mut value = match spare {
            Some(spare) if is_usable => spare.value,
            other => {
                self.spare.0.set(other);
                tape::replay(self.first_tape.as_ref(), || (self.create)())
            }
        };
        for update in missing.iter().rev() {
            tape::replay(update.tape.as_ref(), || (update.apply)(&mut value));
        }
        value
    }
}

/// A handler that drops a storage engine closes it, so its destructor must also run in a copy.
impl<T> Drop for Replayable<T> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return;
        }
        if session::is_active() {
            if self.is_successor {
                self.value.get_or_init(|| self.replay());
            }
        } else if self.is_replica
            && let Some(value) = self.value.take()
        {
            self.spare.0.set(Some(Spare { value, latest: self.latest.clone() }));
        }
    }
}

fn digest_tape(before: StableHasher, tape: Option<&Tape>) -> StableHasher {
    tape.map_or(before, |tape| digest_after(before, tape).fold)
}

/// Extends a digest by a call. A function that captures nothing is identified by its type.
fn digest_call<F: 'static>(before: StableHasher, input: &impl Serialize) -> StableHasher {
    const {
        assert!(
            size_of::<F>() == 0,
            "a function given to `Replayable` must capture nothing; pass the values as its input"
        );
    }
    let mut function = DefaultHasher::new();
    TypeId::of::<F>().hash(&mut function);
    digest_after(before, &(function.finish(), input)).fold
}

impl<T> Deref for Replayable<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.get_or_init(|| self.replay())
    }
}

/// Takes constant time. The first use of the clone replays the history.
impl<T> Clone for Replayable<T> {
    fn clone(&self) -> Self {
        let has_calls =
            self.first_tape.is_some() || self.latest.as_ref().is_some_and(|it| it.tape.is_some());
        Self {
            value: OnceCell::new(),
            create: self.create.clone(),
            first_tape: self.first_tape.clone(),
            latest: self.latest.clone(),
            is_successor: (self.is_successor || has_calls) && !session::is_active(),
            is_replica: true,
            spare: self.spare.clone(),
            ..*self
        }
    }
}

/// Writes the digest of the history, which is comparable only within one build of a program.
impl<T> Serialize for Replayable<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let digest = self.digest.end();
        (digest as u64, (digest >> 64) as u64).serialize(serializer)
    }
}

impl<T> fmt::Debug for Replayable<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.describe {
            Some(describe) => write!(f, "({})", describe(self)),
            None => f.write_str("(opaque)"),
        }
    }
}

/// Unlinks iteratively, because a long history would overflow the stack.
impl<T> Drop for Update<T> {
    fn drop(&mut self) {
        let mut next = self.previous.take();
        while let Some(mut update) = next.and_then(Rc::into_inner) {
            next = update.previous.take();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::digest::digest;

    struct Stack(Vec<u32>);

    fn stack(items: &[u32]) -> Replayable<Stack> {
        let mut stack = Replayable::new((), |()| Stack(Vec::new()));
        for item in items {
            stack.update(*item, |stack, item| stack.0.push(*item));
        }
        stack
    }

    #[test]
    fn a_clone_replays_in_order_and_is_independent() {
        let mut original = stack(&[1, 2, 3]);
        let mut clone = original.clone();
        assert_eq!(original.update((), |stack, ()| stack.0.pop()), Some(3));
        clone.update(4, |stack, item| stack.0.push(*item));
        assert_eq!(original.clone().0, [1, 2]);
        drop(original);
        assert_eq!(clone.clone().0, [1, 2, 3, 4]);
    }

    #[test]
    fn the_digest_covers_inputs_their_order_and_the_functions() {
        let key = |stack: &Replayable<Stack>| digest(stack).fold.end();
        assert_eq!(key(&stack(&[1, 2])), key(&stack(&[1, 2])));
        assert_ne!(key(&stack(&[1, 2])), key(&stack(&[1, 3])));
        assert_ne!(key(&stack(&[1, 2])), key(&stack(&[2, 1])));
        let mut cleared = stack(&[1, 2]);
        let mut reversed = stack(&[1, 2]);
        cleared.update((), |stack, ()| stack.0.clear());
        reversed.update((), |stack, ()| stack.0.reverse());
        assert_ne!(key(&cleared), key(&reversed));
    }

    #[test]
    fn a_clone_continues_from_a_dropped_one_only_if_it_has_that_history() {
        let early = stack(&[1]);
        let mut late = early.clone();
        late.update(2, |stack, item| stack.0.push(*item));
        let mut sibling = early.clone();
        sibling.update(3, |stack, item| stack.0.push(*item));

        // Each of these clones is dropped at once, and leaves its value to the next.
        assert_eq!(early.clone().0, [1]);
        assert_eq!(late.clone().0, [1, 2]);
        assert_eq!(late.clone().0, [1, 2]);
        assert_eq!(sibling.clone().0, [1, 3]);
        assert_eq!(early.clone().0, [1]);
    }

    #[test]
    fn a_long_history_is_replayed_and_dropped_without_recursion() {
        assert_eq!(stack(&vec![0; 200_000]).clone().0.len(), 200_000);
    }
}

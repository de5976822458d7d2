//! Records the results of a disk handle's calls, so that a `Replayable` can repeat them without effects.
//!
//! ```text
//!   record   call ──▶ the session ──▶ result ──▶ tape
//!   replay   call ──▶ is it the next one on the tape? ──▶ its result
//! ```
//!
//! One `Replayable` may contain another, so tapes form a stack. A call goes to the innermost tape that
//! is being replayed, and is recorded on those inside of it.

use super::session::{self, Call, CallError, Owner, Reply};
use crate::base::digest::hash_text;
use std::{cell::RefCell, rc::Rc};

/// The message of the panic with which a replay refuses.
pub(crate) const REPLAY_DIFFERS: &str = "a copy of a node cannot be made, because repeating the updates of its `Replayable` calls the \
     disk differently: use the disk only inside `Replayable::update`, and let no hash order, clock \
     or thread decide a call; or use `matrix` and `sweep`, which need no copies";

std::thread_local! {
    static STACK: RefCell<Vec<Layer>> = const { RefCell::new(Vec::new()) };
}

/// What distinguishes a call from others, apart from the bytes that it writes.
type Signature = [u64; 4];

/// The calls of one update, with their results.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub(crate) struct Tape(Vec<(Signature, Result<Reply, CallError>)>);

enum Layer {
    Recording(Tape),
    Replaying { tape: Option<Rc<Tape>>, position: usize, has_diverged: bool },
}

/// Calls `work` with a further layer, and returns that layer.
fn within<T>(layer: Layer, work: impl FnOnce() -> T) -> (T, Layer) {
    struct PopOnPanic;
    impl Drop for PopOnPanic {
        fn drop(&mut self) {
            STACK.with_borrow_mut(Vec::pop);
        }
    }

    STACK.with_borrow_mut(|stack| stack.push(layer));
    let guard = PopOnPanic;
    let result = work();
    std::mem::forget(guard);
    (result, STACK.with_borrow_mut(Vec::pop).expect("the layer was pushed"))
}

/// Calls `work`, and returns the tape of its calls, if it has made any.
pub(crate) fn record<T>(work: impl FnOnce() -> T) -> (T, Option<Rc<Tape>>) {
    match within(Layer::Recording(Tape::default()), work) {
        (result, Layer::Recording(tape)) => (result, (!tape.0.is_empty()).then(|| Rc::new(tape))),
        (_, Layer::Replaying { .. }) => unreachable!("a layer keeps its kind"),
    }
}

/// Calls `work`, whose calls get the results on the tape.
///
/// # Panics
/// If it makes other calls.
pub(crate) fn replay<T>(tape: Option<&Rc<Tape>>, work: impl FnOnce() -> T) -> T {
    let length = tape.map_or(0, |tape| tape.0.len());
    let layer = Layer::Replaying { tape: tape.cloned(), position: 0, has_diverged: false };
    let (result, layer) = within(layer, work);
    let is_same = matches!(layer, Layer::Replaying { position, has_diverged: false, .. } if position == length);
    assert!(is_same, "{REPLAY_DIFFERS}");
    result
}

/// Returns whether calls are being replayed, and so have no effect.
pub(crate) fn is_replaying() -> bool {
    let has_replay = |stack: &RefCell<Vec<Layer>>| {
        stack.borrow().iter().any(|layer| matches!(layer, Layer::Replaying { .. }))
    };
    STACK.try_with(has_replay).unwrap_or(false)
}

/// Performs or replays a call. `last_use` belongs to its handle; see [`session::call`].
pub(crate) fn call(owner: Owner, call: Call<'_>, last_use: &mut u64) -> Result<Reply, CallError> {
    let on_tapes = STACK.try_with(|stack| {
        let mut stack = stack.borrow_mut();
        let signature = signature(call);
        let replaying = stack.iter().rposition(|layer| matches!(layer, Layer::Replaying { .. }));
        let result = match replaying {
            Some(index) => stack[index].next_result(signature),
            None => session::call(owner, call, last_use),
        };
        for layer in &mut stack[replaying.map_or(0, |index| index + 1)..] {
            if let Layer::Recording(tape) = layer {
                tape.0.push((signature, result.clone()));
            }
        }
        result
    });
    on_tapes.unwrap_or(Err(CallError::OutsideHandler))
}

impl Layer {
    fn next_result(&mut self, signature: Signature) -> Result<Reply, CallError> {
        let Self::Replaying { tape, position, has_diverged } = self else {
            unreachable!("only a replay has results");
        };
        match tape.as_ref().and_then(|tape| tape.0.get(*position)) {
            Some((recorded, result)) if *recorded == signature && !*has_diverged => {
                *position += 1;
                result.clone()
            }
            _ => {
                *has_diverged = true;
                Err(CallError::Diverged)
            }
        }
    }
}

fn signature(call: Call<'_>) -> Signature {
    match call {
        Call::Open(path) => [0, hash_text(path), 0, 0],
        Call::Exists(path) => [1, hash_text(path), 0, 0],
        Call::Rename(from, to) => [2, hash_text(from), hash_text(to), 0],
        Call::Remove(path) => [3, hash_text(path), 0, 0],
        Call::List => [4, 0, 0, 0],
        Call::SyncNames => [5, 0, 0, 0],
        Call::Sync(file, scope) => [5, file.id.as_u64(), scope as u64, 0],
        Call::Read { file, offset, length } => [6, file.id.as_u64(), offset, length as u64],
        Call::Write { file, offset, bytes } => [7, file.id.as_u64(), offset, bytes.len() as u64],
        Call::Length(file) => [8, file.id.as_u64(), 0, 0],
        Call::SetLength(file, length) => [9, file.id.as_u64(), length, 0],
        Call::SyncDirectory(path) => [10, hash_text(path), 0, 0],
        Call::MakeDirectory(path) => [11, hash_text(path), 0, 0],
        Call::SyncRange { file, offset, length, .. } => [12, file.id.as_u64(), offset, length],
        Call::Reserve { file, offset, length } => [13, file.id.as_u64(), offset, length],
        Call::Store { file, offset, bytes, .. } => {
            [14, file.id.as_u64(), offset, bytes.len() as u64]
        }
        Call::Link(from, to) => [15, hash_text(from), hash_text(to), 0],
        Call::SyncAll => [16, 0, 0, 0],
        Call::DropCache { file, offset, length } => [17, file.id.as_u64(), offset, length],
    }
}

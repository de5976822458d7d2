//! Large generated histories: what clients observe of an object during concurrent calls.
//!
//! ```text
//!   intervals ──▶ a linearization point in each ──▶ effects in that order ──▶ legal results
//!                                       corrupt_result ──▶ one late result is replaced by another
//! ```
//!
//! Tests count the work of checking them, and benchmarks time it. A generator from a crate was
//! rejected: these histories must not change for as long as counts are compared.

use super::naive::{Op, OpKind};
use splitbrain::checkers::history::Model;

/// A small random number generator: of low quality, but the same on every platform.
pub(crate) struct Lcg(pub(crate) u64);

impl Lcg {
    /// Returns a pseudorandom number in `0..end`.
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }
}

/// The workload of the processes.
pub(crate) struct Load {
    pub(crate) model: Model,
    pub(crate) processes: u64,
    pub(crate) calls: usize,
    pub(crate) values: u64,
    /// One call in this many never completes; 0 for none.
    pub(crate) unknown: u64,
}

/// Generates a linearizable history: each call takes effect at a random point in its interval.
pub(crate) fn legal_history(load: &Load, rng: &mut Lcg) -> Vec<Op> {
    // First the intervals, then the effects in linearization order.
    let mut clocks = vec![0_u64; load.processes as usize];
    let mut ops: Vec<(u64, Op)> = Vec::new();
    for place in 0..load.calls {
        let process = place % clocks.len();
        let invoked = clocks[process] + 1 + rng.below(20);
        let moment = invoked + 1 + rng.below(40);
        let ended = moment + 1 + rng.below(40);
        clocks[process] = ended;
        let is_unknown = load.unknown > 0 && rng.below(load.unknown) == 0;
        // The last digits hold the index, which makes times unique.
        let unique = |at: u64| at * 1_000_000 + place as u64;
        let op = Op {
            process: process as u32,
            invoked: unique(invoked),
            ended: (!is_unknown).then(|| unique(ended)),
            what: OpKind::Acquire,
        };
        ops.push((unique(moment), op));
    }
    ops.sort_by_key(|(moment, _)| *moment);
    let (mut value, mut list) = (None, Vec::new());
    for (place, (_, op)) in ops.iter_mut().enumerate() {
        let number = if load.values == 0 { place as i64 } else { rng.below(load.values) as i64 };
        op.what = apply_operation(load.model, (rng.below(10), number), &mut value, &mut list);
        if op.ended.is_none() {
            op.what = op.what.indeterminate();
        }
    }
    ops.into_iter().map(|(_, op)| op).collect()
}

/// Applies the operation that `choice` selects to the model's state (`value` or `list`), and
/// returns it with its result.
fn apply_operation(
    model: Model,
    (choice, number): (u64, i64),
    value: &mut Option<i64>,
    list: &mut Vec<i64>,
) -> OpKind {
    match model {
        Model::Register | Model::CasRegister if choice < 5 => OpKind::Read(*value),
        Model::CasRegister if choice < 8 => OpKind::Cas(value.replace(number), number),
        Model::Register | Model::CasRegister => {
            *value = Some(number);
            OpKind::Write(number)
        }
        Model::KvAppend if choice < 5 => OpKind::ReadList(list.clone()),
        Model::KvAppend => {
            list.push(number);
            OpKind::Append(number)
        }
        Model::Set if choice < 2 => OpKind::ReadSet(list.clone()),
        Model::Set if choice < 5 => OpKind::Contains(number, list.contains(&number)),
        Model::Set if choice < 7 => {
            list.retain(|known| *known != number);
            OpKind::Remove(number)
        }
        Model::Set => {
            list.retain(|known| *known != number);
            list.push(number);
            OpKind::Add(number)
        }
        Model::Queue if choice < 5 => {
            OpKind::Dequeue(Some((!list.is_empty()).then(|| list.remove(0))))
        }
        Model::Queue => {
            list.push(number);
            OpKind::Enqueue(number)
        }
        Model::Stack if choice < 5 => OpKind::Pop(Some(list.pop())),
        Model::Stack => {
            list.push(number);
            OpKind::Push(number)
        }
        Model::Mutex if value.take().is_some() => OpKind::Release,
        Model::Mutex => {
            *value = Some(1);
            OpKind::Acquire
        }
    }
}

/// Changes one result late in the history to that of another call.
pub(crate) fn corrupt_result(ops: &mut [Op], rng: &mut Lcg) {
    let observes = |op: &Op| {
        op.ended.is_some()
            && matches!(
                op.what,
                OpKind::Read(_)
                    | OpKind::Dequeue(Some(Some(_)))
                    | OpKind::Pop(Some(Some(_)))
                    | OpKind::Contains(..)
                    | OpKind::ReadList(_)
            )
    };
    let late = ops.len() * 4 / 5;
    let Some(place) = (late..ops.len()).find(|&place| observes(&ops[place])) else { return };
    let early = ops[..ops.len() / 4].iter().filter(|op| {
        std::mem::discriminant(&op.what) == std::mem::discriminant(&ops[place].what) && observes(op)
    });
    let early: Vec<OpKind> = early.map(|op| op.what.clone()).collect();
    if !early.is_empty() {
        ops[place].what = early[rng.below(early.len() as u64) as usize].clone();
    }
    if let OpKind::Contains(value, found) = ops[place].what {
        ops[place].what = OpKind::Contains(value, !found);
    }
}

/// Generates a history in which five clients read, write and compare-and-set a register with five
/// values. One call in five times out, and its client is then replaced.
pub(crate) fn history_with_timeouts(rng: &mut Lcg, calls: u64) -> Vec<Op> {
    let mut clients: Vec<(u32, u64)> = (0..5).map(|process| (process, 0)).collect();
    let mut effects = Vec::new();
    for call in 0..calls {
        let client =
            (0..5).min_by_key(|&client| clients[client].1).expect("there are five clients");
        let (process, free) = clients[client];
        let unique = |at: u64| at * 1_000 + call;
        let (invoked, waits) = (free + 1 + rng.below(20), 1 + rng.below(15));
        let ended = (rng.below(5) > 0).then(|| invoked + waits + 1 + rng.below(15));
        clients[client] =
            ended.map_or((process + 5, invoked + waits + 100), |ended| (process, ended));
        let op = Op {
            process,
            invoked: unique(invoked),
            ended: ended.map(unique),
            what: OpKind::Acquire,
        };
        effects.push((unique(invoked + waits), op));
    }
    effects.sort_by_key(|(moment, _)| *moment);
    let mut value = None;
    for (_, op) in &mut effects {
        let (old, new) = (Some(rng.below(5) as i64), rng.below(5) as i64);
        let is_lost = op.ended.is_none() && rng.below(2) == 0;
        op.what = match rng.below(3) {
            0 => OpKind::Read(value),
            1 => OpKind::Write(new),
            _ if value == old || op.ended.is_none() => OpKind::Cas(old, new),
            _ => OpKind::Mismatch(old),
        };
        match op.what {
            OpKind::Write(new) if !is_lost => value = Some(new),
            OpKind::Cas(old, new) if !is_lost && value == old => value = Some(new),
            _ => {}
        }
    }
    effects.into_iter().map(|(_, op)| op).collect()
}

//! Invariants: properties that a protocol states as functions of its nodes' states.
//!
//! ```text
//!   always       true after every change                      sweeps and `explore`
//!   eventually   true at the end of a run whose faults ended  sweeps
//!   sometimes    true at some point of some run               sweeps and `explore`
//!   assume       a run or a path ends where it is false       sweeps and `explore`
//! ```
//!
//! A handler changes memory before its effects happen, so [`Cluster`] shows a handler's changes only
//! once its first message or response has left, or all its effects are done. A state whose sync is
//! still pending therefore raises no alarm.
//!
//! Limits: the engine clones a node's state after each handler.

use crate::{
    base::{debug_text::with_marks, digest::digest},
    engine::{
        api::client_history::ClientOperation,
        events::invariants::{InvariantInfo, InvariantKind},
        invariants::{Hooks, visibility::VisibleNode},
        observe::readable::with_node_names,
        prelude::*,
        sim::progress::{self, Place},
    },
};
use serde::Serialize;
use std::{
    cell::Cell,
    fmt::{self, Debug, Display},
    ops::Deref,
};

/// A property of the nodes' states, returned by [`Protocol::invariants`].
///
/// The name is that of a property, as `expect` and [`steps!`](crate::steps) cite it. The function
/// returns a `bool`, or a `Result<(), String>` whose message becomes the witness.
///
/// ```
/// use splitbrain::prelude::*;
///
/// #[derive(Clone, Debug, Default, serde::Serialize)]
/// struct Counter {
///     count: u32,
/// }
///
/// impl Protocol for Counter {
///     const NAME: &'static str = "Counter";
///     type Config = NoSettings;
///     type Message = u32;
///     type Record = NoRecords;
///     type Timer = NoTimers;
///     type Step = NoSteps;
///
///     fn topology(_: &NoSettings) -> Vec<NodeSpec> {
///         NodeSpec::numbered("n", 2, "peer")
///     }
///
///     fn new(_: &NoSettings, _: NodeId) -> Self {
///         Self::default()
///     }
///
///     fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
///         ctx.broadcast(ctx.peers(), &1);
///     }
///
///     fn on_message(&mut self, _: NodeId, amount: u32, _: &mut Ctx<'_, Self>) {
///         self.count += amount;
///     }
///
///     fn invariants() -> Vec<Invariant<Self>> {
///         vec![
///             Invariant::always("counted_once", |cluster| cluster.nodes().all(|n| n.count <= 1)),
///             Invariant::eventually("agreed", |cluster| {
///                 ensure_equal("counted", cluster.nodes().map(|node| (node, node.count)))
///             }),
///         ]
///     }
/// }
///
/// let registry = Registry::built_in().with_protocol::<Counter>();
/// let scenario = r#"Scenario(title: "counting", protocol: Counter(), run: (for: "1s"))"#;
/// let sweep = splitbrain::testing::Sweep::text(&registry, scenario).seeds(1..=20);
/// sweep.assert();
/// assert!(sweep.set("network.duplication", "50%").run().is_err());
/// ```
pub struct Invariant<P: Protocol> {
    pub(crate) info: InvariantInfo,
    pub(crate) condition: Box<dyn Condition<P>>,
    pub(crate) hooks: Hooks<P>,
}

impl<P: Protocol> Invariant<P> {
    /// Creates an invariant that must hold after every change of a node.
    pub fn always<R: InvariantResult>(name: &'static str, check: fn(&Cluster<'_, P>) -> R) -> Self {
        Self::stateless(name, InvariantKind::Always, check)
    }

    /// Like [`Self::always`], for an invariant with a memory of its own, such as "a decision never
    /// changes". Each run starts with a copy of `initial`. `explore` treats different memories as
    /// different states, so keep only what later checks need.
    pub fn always_with<M, R>(
        name: &'static str,
        initial: M,
        check: fn(&mut M, &Cluster<'_, P>) -> R,
    ) -> Self
    where
        M: Clone + Serialize + Send + Sync + 'static,
        R: InvariantResult,
    {
        let info = InvariantInfo { has_memory: true, ..info_of(name, InvariantKind::Always) };
        Self::new(info, Box::new(WithMemory { memory: initial, check }))
    }

    /// Like [`Self::always`], for an invariant that also reads the clients' operations so far, in the
    /// order of their invocations. It is also checked after each invocation and outcome.
    pub fn always_with_history<R: InvariantResult>(
        name: &'static str,
        check: fn(&[ClientOperation], &Cluster<'_, P>) -> R,
    ) -> Self {
        let info = InvariantInfo { reads_history: true, ..info_of(name, InvariantKind::Always) };
        Self::new(info, Box::new(WithHistory(check)))
    }

    /// States what the design takes for granted, such as "at most one replica is down". A run ends at
    /// the first change that makes it false, and counts as discarded; `explore` drops the path there.
    /// A violation before that change still counts.
    pub fn assume<R: InvariantResult>(name: &'static str, check: fn(&Cluster<'_, P>) -> R) -> Self {
        Self::stateless(name, InvariantKind::Assumption, check)
    }

    /// Like [`Self::assume`], with a memory as in [`Self::always_with`].
    pub fn assume_with<M, R>(
        name: &'static str,
        initial: M,
        check: fn(&mut M, &Cluster<'_, P>) -> R,
    ) -> Self
    where
        M: Clone + Serialize + Send + Sync + 'static,
        R: InvariantResult,
    {
        let info = InvariantInfo { has_memory: true, ..info_of(name, InvariantKind::Assumption) };
        Self::new(info, Box::new(WithMemory { memory: initial, check }))
    }

    /// Creates an invariant that must hold at the end of a run, if its faults have ended. Its
    /// cluster omits the nodes that the quiet tail leaves faulty.
    pub fn eventually<R: InvariantResult>(
        name: &'static str,
        check: fn(&Cluster<'_, P>) -> R,
    ) -> Self {
        Self::stateless(name, InvariantKind::Eventually, check)
    }

    /// Creates a condition that some seed of a sweep must reach, or the sweep is inconclusive. It
    /// guards against a scenario that never gets to the interesting states.
    pub fn sometimes<R: InvariantResult>(
        name: &'static str,
        check: fn(&Cluster<'_, P>) -> R,
    ) -> Self {
        Self::stateless(name, InvariantKind::Sometimes, check)
    }

    pub(crate) fn meaning(mut self, text: &'static str) -> Self {
        self.info.meaning = Some(text);
        self
    }

    pub(crate) fn quoting_error(mut self) -> Self {
        self.info.quotes_error = true;
        self
    }

    fn stateless<R: InvariantResult>(
        name: &'static str,
        kind: InvariantKind,
        check: fn(&Cluster<'_, P>) -> R,
    ) -> Self {
        Self::new(info_of(name, kind), Box::new(Stateless(check)))
    }

    fn new(info: InvariantInfo, condition: Box<dyn Condition<P>>) -> Self {
        Self { info, condition, hooks: Hooks::new() }
    }

    /// Evaluates the invariant. A `NodeId` in its message becomes the node's name.
    pub(crate) fn check(&mut self, cluster: &Cluster<'_, P>) -> Result<(), String> {
        if progress::is_detailed() {
            progress::announce(Place::Invariant(self.info.name), "");
        }
        let _evaluation = Evaluation::start(self.info.name);
        let result = with_marks(|| self.condition.check(cluster));
        result.map_err(|message| with_node_names(message, cluster.names))
    }
}

fn info_of(name: &'static str, kind: InvariantKind) -> InvariantInfo {
    InvariantInfo {
        name,
        kind,
        has_memory: false,
        reads_history: false,
        quotes_error: false,
        meaning: None,
    }
}

impl<P: Protocol> Clone for Invariant<P> {
    fn clone(&self) -> Self {
        Self { info: self.info, condition: self.condition.copy(), hooks: self.hooks }
    }
}

impl<P: Protocol> Debug for Invariant<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.info.fmt(f)
    }
}

std::thread_local! {
    static EVALUATED: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Returns the invariant whose function this thread is in, so that a panic can be attributed to it.
pub(crate) fn evaluated_invariant() -> Option<&'static str> {
    EVALUATED.get()
}

/// Marks the time in an invariant's function. It also ends if that function panics.
struct Evaluation;

impl Evaluation {
    fn start(name: &'static str) -> Self {
        EVALUATED.set(Some(name));
        Self
    }
}

impl Drop for Evaluation {
    fn drop(&mut self) {
        EVALUATED.set(None);
    }
}

/// What an invariant's function returns: a `bool`, or a `Result<(), String>` with the witness.
pub trait InvariantResult: 'static {
    /// Converts the value. The message of `false` is empty.
    fn into_result(self) -> Result<(), String>;
}

impl InvariantResult for bool {
    fn into_result(self) -> Result<(), String> {
        if self { Ok(()) } else { Err(String::new()) }
    }
}

impl InvariantResult for Result<(), String> {
    fn into_result(self) -> Self {
        self
    }
}

/// An invariant's function together with its memory.
pub(crate) trait Condition<P: Protocol>: Send + Sync {
    fn check(&mut self, cluster: &Cluster<'_, P>) -> Result<(), String>;
    fn memory_digest(&self) -> u128;
    fn copy(&self) -> Box<dyn Condition<P>>;
}

struct Stateless<P: Protocol, R>(fn(&Cluster<'_, P>) -> R);

impl<P: Protocol, R: InvariantResult> Condition<P> for Stateless<P, R> {
    fn check(&mut self, cluster: &Cluster<'_, P>) -> Result<(), String> {
        self.0(cluster).into_result()
    }

    fn memory_digest(&self) -> u128 {
        0
    }

    fn copy(&self) -> Box<dyn Condition<P>> {
        Box::new(Self(self.0))
    }
}

struct WithHistory<P: Protocol, R>(fn(&[ClientOperation], &Cluster<'_, P>) -> R);

impl<P: Protocol, R: InvariantResult> Condition<P> for WithHistory<P, R> {
    fn check(&mut self, cluster: &Cluster<'_, P>) -> Result<(), String> {
        self.0(cluster.history, cluster).into_result()
    }

    fn memory_digest(&self) -> u128 {
        0
    }

    fn copy(&self) -> Box<dyn Condition<P>> {
        Box::new(Self(self.0))
    }
}

struct WithMemory<P: Protocol, M, R> {
    memory: M,
    check: fn(&mut M, &Cluster<'_, P>) -> R,
}

impl<P, M, R> Condition<P> for WithMemory<P, M, R>
where
    P: Protocol,
    M: Clone + Serialize + Send + Sync + 'static,
    R: InvariantResult,
{
    fn check(&mut self, cluster: &Cluster<'_, P>) -> Result<(), String> {
        (self.check)(&mut self.memory, cluster).into_result()
    }

    fn memory_digest(&self) -> u128 {
        digest(&self.memory).fold.end()
    }

    fn copy(&self) -> Box<dyn Condition<P>> {
        Box::new(Self { memory: self.memory.clone(), check: self.check })
    }
}

/// The state of all nodes, as an invariant sees it.
pub struct Cluster<'a, P: Protocol> {
    pub(crate) config: &'a P::Config,
    pub(crate) names: &'a [String],
    pub(crate) visible: &'a dyn Fn(NodeId) -> &'a VisibleNode<P>,
    pub(crate) clock: &'a dyn Fn(NodeId) -> Time,
    /// Empty unless an invariant reads it.
    pub(crate) history: &'a [ClientOperation],
    /// The nodes that count as down although they run.
    pub(crate) omitted: NodeSet,
    pub(crate) has_read_states: Cell<bool>,
}

impl<'a, P: Protocol> Cluster<'a, P> {
    /// Returns the protocol's settings.
    pub fn config(&self) -> &'a P::Config {
        self.config
    }

    /// Iterates over the ids of all nodes, including those that are down.
    pub fn ids(&self) -> impl ExactSizeIterator<Item = NodeId> + Clone + use<P> {
        (0..self.names.len() as u16).map(NodeId)
    }

    /// Returns a node's name, for a witness.
    pub fn name(&self, id: NodeId) -> &'a str {
        &self.names[usize::from(id.0)]
    }

    /// Iterates over the nodes that are running, in the order of their ids.
    pub fn nodes(&self) -> impl Iterator<Item = RunningNode<'a, P>> + Clone {
        self.ids().filter_map(|id| self.node(id))
    }

    /// Returns a node, or `None` while it is down.
    pub fn node(&self, id: NodeId) -> Option<RunningNode<'a, P>> {
        self.has_read_states.set(true);
        if self.omitted.iter().any(|omitted| omitted == id) {
            return None;
        }
        let state = (self.visible)(id).state.as_ref()?;
        Some(RunningNode { id, name: self.name(id), state })
    }

    /// Iterates over the durable records of all nodes, including those that are down. A record
    /// that is written without a sync appears once a later sync covers it, or a crash keeps it.
    pub fn records(&self) -> impl Iterator<Item = (NodeId, &'a P::Record)> + Clone {
        self.ids().flat_map(|id| self.records_of(id).iter().map(move |record| (id, record)))
    }

    /// Returns the durable records of one node, oldest first.
    pub fn records_of(&self, id: NodeId) -> &'a [P::Record] {
        &(self.visible)(id).records
    }

    /// Reads a node's wall clock, as [`Ctx::now`](super::context::Ctx::now) does. `explore` has no
    /// clocks to show, so it does not judge an invariant that calls this.
    pub fn clock(&self, id: NodeId) -> Time {
        (self.clock)(id)
    }
}

/// A node that is up. It dereferences to the protocol's state, and displays as the node's name.
#[non_exhaustive]
pub struct RunningNode<'a, P> {
    id: NodeId,
    name: &'a str,
    state: &'a P,
}

impl<'a, P> RunningNode<'a, P> {
    /// Returns the node's id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the node's state, borrowed from the cluster instead of from this value.
    pub fn state(&self) -> &'a P {
        self.state
    }
}

impl<P> Clone for RunningNode<'_, P> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<P> Copy for RunningNode<'_, P> {}

impl<P> Deref for RunningNode<'_, P> {
    type Target = P;

    fn deref(&self) -> &P {
        self.state
    }
}

impl<P> Display for RunningNode<'_, P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// Checks that no two owners, such as nodes, have the same value.
///
/// ```
/// let terms = [("n1", 3), ("n2", 4), ("n3", 3)];
/// let result = splitbrain::prelude::ensure_distinct("lead term", terms);
/// assert_eq!(result.unwrap_err(), "n1 and n3 both lead term 3");
/// ```
pub fn ensure_distinct<O: Display, V: Debug + PartialEq>(
    predicate: &str,
    values: impl IntoIterator<Item = (O, V)>,
) -> Result<(), String> {
    let mut earlier: Vec<(O, V)> = Vec::new();
    for (owner, value) in values {
        if let Some((first, _)) = earlier.iter().find(|(_, known)| *known == value) {
            return Err(format!("{first} and {owner} both {predicate} {value:?}"));
        }
        earlier.push((owner, value));
    }
    Ok(())
}

/// Checks that all owners, such as nodes, have the same value.
///
/// ```
/// let decisions = [("n1", 7), ("n2", 7), ("n3", 9)];
/// let result = splitbrain::prelude::ensure_equal("decided", decisions);
/// assert_eq!(result.unwrap_err(), "n1 decided 7, but n3 decided 9");
/// ```
pub fn ensure_equal<O: Display, V: Debug + PartialEq>(
    predicate: &str,
    values: impl IntoIterator<Item = (O, V)>,
) -> Result<(), String> {
    let mut values = values.into_iter();
    let Some((first, expected)) = values.next() else { return Ok(()) };
    match values.find(|(_, value)| *value != expected) {
        Some((owner, value)) => {
            Err(format!("{first} {predicate} {expected:?}, but {owner} {predicate} {value:?}"))
        }
        None => Ok(()),
    }
}

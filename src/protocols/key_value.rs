//! `KeyValue`: runs a user's storage engine on the simulated disk, and checks its recovery.
//!
//! ```text
//!   request ──▶ remember the writes ──▶ engine.put ──▶ remember that they are acknowledged ──▶ reply
//!   boot    ──▶ E::open ──▶ read every key ──▶ compare with what was remembered
//! ```
//!
//! Every recovery is checked in full, so no lost write waits for a client to read it. The expectations
//! are records that take no time and that no fault touches, apart from a wipe of the disk.
//!
//! It has no name of its own, and is registered with its engine: `with_protocol::<KeyValue<Redb>>()`.
//!
//! Limits: one node, which calls the engine from one thread.

mod expectations;
mod values;

use crate::{
    engine::api::{
        context::Ctx,
        disk_handle::DiskHandle,
        engine_error::raise_engine_error,
        invariants::{Cluster, Invariant},
        protocol::Protocol,
        replayable::Replayable,
        unused::{NoSteps, NoTimers},
    },
    protocols::prelude::*,
};
pub use expectations::Expectation;
use expectations::{Anomaly, Expectations, Property};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::fmt;
use values::{ABSENT, Found, VALUE_BYTES_MIN};

const VALUE_BYTES_MAX: u32 = 16 << 20;

/// The result of a call of a storage engine. `?` converts any error.
pub type EngineResult<T> = Result<T, Box<dyn std::error::Error>>;

/// A storage engine, as [`KeyValue`] drives it. A write must be durable when it returns `Ok`.
///
/// Implement `put` and `delete`, or `batch`, or all three. An error fails the run, unless a fault of
/// the disk explains it. The node then restarts.
pub trait KeyValueEngine: Sized + 'static {
    /// The protocol's name in scenario files.
    const NAME: &'static str;
    /// The setting `engine` of a scenario, or [`NoSettings`](crate::prelude::NoSettings).
    type Settings: Clone + fmt::Debug + Default + Serialize + DeserializeOwned + Send + Sync;

    /// Opens the engine at every boot. It creates its files if they are missing, and else recovers.
    fn open(disk: &DiskHandle, settings: &Self::Settings) -> EngineResult<Self>;

    /// Returns the value of a key, if it has one.
    fn get(&mut self, key: &[u8]) -> EngineResult<Option<Vec<u8>>>;

    /// Stores a value.
    fn put(&mut self, key: &[u8], value: &[u8]) -> EngineResult<()> {
        self.batch(&[(key, Some(value))])
    }

    /// Removes a key, which may be absent.
    fn delete(&mut self, key: &[u8]) -> EngineResult<()> {
        self.batch(&[(key, None)])
    }

    /// Stores the values and removes the keys without one, all or nothing. Transfers and renames need it.
    fn batch(&mut self, _writes: &[(&[u8], Option<&[u8]>)]) -> EngineResult<()> {
        Err("implement `KeyValueEngine::batch`; without it, an engine needs `put` and `delete`, \
             and a workload without transfers and renames"
            .into())
    }
}

/// The settings of [`KeyValue`].
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeyValueSettings<S: Default> {
    /// The length of every value.
    value_bytes: u32,
    engine: S,
}

impl<S: Default> Default for KeyValueSettings<S> {
    fn default() -> Self {
        Self { value_bytes: 100, engine: S::default() }
    }
}

/// A server that stores its clients' keys in the engine `E`.
pub struct KeyValue<E: KeyValueEngine> {
    /// `None` until the boot. It holds an error if the engine did not open.
    engine: Option<Replayable<Result<E, String>>>,
    expected: Expectations,
    /// Whether this boot has followed a power failure, and has recovered a value.
    has_recovered: bool,
    /// The first wrong value. The node then serves no more requests.
    anomaly: Option<Anomaly>,
    /// A value in which this recovery differs from the last. Many engines allow that, and a sweep
    /// can quarantine it, so the node goes on with the recovered values.
    instability: Option<Anomaly>,
}

/// Why a request has no result.
enum Halt {
    Error(String),
    Anomaly(Anomaly),
}

impl<E: KeyValueEngine> Protocol for KeyValue<E> {
    const NAME: &'static str = E::NAME;
    const SUMMARY: &'static str = "a key-value store on the simulated disk";
    const EXAMPLE_WORKLOAD: &'static str = r#"Registers(rate: "50/s", keys: 8, until: "1s")"#;
    const EXAMPLE_CHECKS: &'static str = "Linearizable";
    const UNDERSTANDS: &'static [RequestKind] = &[
        RequestKind::Read,
        RequestKind::Write,
        RequestKind::Cas,
        RequestKind::Delete,
        RequestKind::Rename,
        RequestKind::Transfer,
        RequestKind::Audit,
    ];

    type Config = KeyValueSettings<E::Settings>;
    type Message = NoTimers;
    type Record = Expectation;
    type Timer = NoTimers;
    type Step = NoSteps;

    fn validate(config: &Self::Config) -> Vec<BadSetting> {
        let bytes = config.value_bytes;
        if (VALUE_BYTES_MIN..=VALUE_BYTES_MAX).contains(&bytes) {
            return Vec::new();
        }
        let reason = format!(
            "`value_bytes` is {bytes}, but must be from {VALUE_BYTES_MIN} to {VALUE_BYTES_MAX}"
        );
        vec![BadSetting { field: "value_bytes", reason }]
    }

    fn topology(_: &Self::Config) -> Vec<NodeSpec> {
        vec![NodeSpec::new("db", "server").serving_clients()]
    }

    fn new(_: &Self::Config, _: NodeId) -> Self {
        Self {
            engine: None,
            expected: Expectations::default(),
            has_recovered: false,
            anomaly: None,
            instability: None,
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        let input = (ctx.disk(), ctx.config().engine.clone());
        self.engine = Some(Replayable::new(input, |(disk, settings)| {
            E::open(disk, settings).map_err(|error| format!("{}: `open` failed: {error}", E::NAME))
        }));
        if let Err(halt) = self.check_recovery(ctx) {
            self.halt(halt, ctx);
        }
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_, Self>) {
        if self.anomaly.is_some() {
            return;
        }
        match self.execute(operation, ctx) {
            Ok(answer) => ctx.reply(op, answer),
            Err(halt) => self.halt(halt, ctx),
        }
    }

    fn on_message(&mut self, _: NodeId, message: NoTimers, _: &mut Ctx<'_, Self>) {
        match message {}
    }

    fn apply(&mut self, record: Logged<Expectation>) {
        self.expected.apply(record.into_inner());
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![
            Invariant::<Self>::always("crash_consistency", |it| lacks(it, Property::CrashConsistency))
                .meaning("every recovery has all acknowledged writes, and all or none of an interrupted batch"),
            Invariant::<Self>::always("stable_recovery", |it| lacks(it, Property::StableRecovery))
                .meaning("an interrupted write that one recovery has kept or dropped stays so"),
            Invariant::<Self>::sometimes("recovered", |it| it.nodes().any(|node| node.has_recovered))
                .meaning("some run recovers a value after a power failure; it needs writes, and a `Crash` that ends in time"),
        ]
    }
}

/// Fails if the node has found an anomaly that violates this property.
fn lacks<E: KeyValueEngine>(
    cluster: &Cluster<'_, KeyValue<E>>,
    property: Property,
) -> Result<(), String> {
    let mut anomalies = cluster.nodes().flat_map(|node| node.state().anomalies());
    anomalies.find(|it| it.property == property).map_or(Ok(()), |it| Err(it.text.clone()))
}

impl<E: KeyValueEngine> KeyValue<E> {
    fn anomalies(&self) -> impl Iterator<Item = &Anomaly> {
        self.anomaly.iter().chain(&self.instability)
    }

    fn halt(&mut self, halt: Halt, ctx: &mut Ctx<'_, Self>) {
        match halt {
            Halt::Error(_) if ctx.stop_if_disk_has_failed() => {}
            Halt::Error(error) => raise_engine_error(&error),
            Halt::Anomaly(anomaly) => self.anomaly = Some(anomaly),
        }
    }

    /// Compares every key that was ever written with what the engine has recovered.
    fn check_recovery(&mut self, ctx: &mut Ctx<'_, Self>) -> Result<(), Halt> {
        self.engine().as_ref().map_err(|error| Halt::Error(error.clone()))?;
        let mut found = Table::new();
        for key in self.expected.keys() {
            found.insert(key, self.find(key, ctx)?);
        }
        let has_lost_power = !ctx.with_disk(|disk| disk.has_kept_cache);
        let has_value = found.values().any(|it| *it != Found::Value(ABSENT));
        self.has_recovered = has_lost_power && has_value;

        let recovery = self.expected.check_recovery(&found).map_err(Halt::Anomaly)?;
        self.instability = recovery.instability;
        if let Some(expectation) = recovery.expectation {
            self.expect(expectation, ctx);
        }
        Ok(())
    }

    fn execute(&mut self, operation: Operation, ctx: &mut Ctx<'_, Self>) -> Result<Answer, Halt> {
        let writes = match operation {
            Operation::Read { key } => return Ok(Answer::Value(self.read(key, ctx)?)),
            Operation::Audit => {
                let mut sum = 0_i64;
                for key in self.expected.keys() {
                    sum = sum.wrapping_add(self.read(key, ctx)?);
                }
                return Ok(Answer::Value(sum));
            }
            Operation::Write { key, value } => vec![(key, value)],
            Operation::Delete { key } => vec![(key, ABSENT)],
            Operation::Cas { key, expected, value } if self.read(key, ctx)? == expected => {
                vec![(key, value)]
            }
            Operation::Rename { from, to } if from != to => match self.read(from, ctx)? {
                ABSENT => return Ok(Answer::NotDone),
                value => vec![(from, ABSENT), (to, value)],
            },
            Operation::Transfer { from, to, amount } if from != to => {
                let debited = self.read(from, ctx)?.wrapping_sub(amount);
                vec![(from, debited), (to, self.read(to, ctx)?.wrapping_add(amount))]
            }
            _ => return Ok(Answer::NotDone),
        };
        self.write(writes, ctx)?;
        Ok(Answer::Done)
    }

    fn engine(&mut self) -> &mut Replayable<Result<E, String>> {
        self.engine.as_mut().expect("a node's first event is its boot")
    }

    fn expect(&mut self, expectation: Expectation, ctx: &mut Ctx<'_, Self>) {
        ctx.remember(expectation.clone());
        self.expected.apply(expectation);
    }

    /// Returns what the engine has for a key.
    fn find(&mut self, key: u32, ctx: &Ctx<'_, Self>) -> Result<Found, Halt> {
        let found =
            self.engine().update((key, ctx.config().value_bytes), |engine, &(key, length)| {
                let engine = engine.as_mut().map_err(|error| error.clone())?;
                let bytes = engine.get(&values::key_bytes(key)).map_err(failure::<E>("get"))?;
                Ok(Found::of(key, bytes.as_deref(), length))
            });
        found.map_err(Halt::Error)
    }

    /// Like `find`, but fails unless that is the expected value.
    fn read(&mut self, key: u32, ctx: &Ctx<'_, Self>) -> Result<i64, Halt> {
        let found = self.find(key, ctx)?;
        self.expected.check(key, found, "in a read").map_err(Halt::Anomaly)
    }

    fn write(&mut self, writes: Vec<(u32, i64)>, ctx: &mut Ctx<'_, Self>) -> Result<(), Halt> {
        self.expect(Expectation::Began(writes.clone()), ctx);
        let input = (writes, ctx.config().value_bytes);
        let result = self.engine().update(input, |engine, (writes, length)| {
            store(engine.as_mut().map_err(|error| error.clone())?, writes, *length)
        });
        result.map_err(Halt::Error)?;
        self.expect(Expectation::Acknowledged, ctx);
        Ok(())
    }
}

fn store<E: KeyValueEngine>(
    engine: &mut E,
    writes: &[(u32, i64)],
    length: u32,
) -> Result<(), String> {
    let encode = |&(key, value): &(u32, i64)| {
        (values::key_bytes(key), (value != ABSENT).then(|| values::encode(key, value, length)))
    };
    let encoded: Vec<_> = writes.iter().map(encode).collect();
    match &encoded[..] {
        [(key, Some(value))] => engine.put(key, value).map_err(failure::<E>("put")),
        [(key, None)] => engine.delete(key).map_err(failure::<E>("delete")),
        _ => {
            let borrowed: Vec<_> =
                encoded.iter().map(|(key, value)| (&key[..], value.as_deref())).collect();
            engine.batch(&borrowed).map_err(failure::<E>("batch"))
        }
    }
}

fn failure<E: KeyValueEngine>(method: &str) -> impl Fn(Box<dyn std::error::Error>) -> String {
    move |error| format!("{}: `{method}` failed: {error}", E::NAME)
}

impl<E: KeyValueEngine> Clone for KeyValue<E> {
    fn clone(&self) -> Self {
        Self {
            engine: self.engine.clone(),
            expected: self.expected.clone(),
            has_recovered: self.has_recovered,
            anomaly: self.anomaly.clone(),
            instability: self.instability.clone(),
        }
    }
}

impl<E: KeyValueEngine> Serialize for KeyValue<E> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let anomalies = (&self.anomaly, &self.instability);
        (&self.engine, &self.expected, self.has_recovered, anomalies).serialize(serializer)
    }
}

/// Has a field for each key, so that a story shows which request or recovery has changed it.
#[expect(clippy::missing_fields_in_debug, reason = "a story needs only the values")]
impl<E: KeyValueEngine> fmt::Debug for KeyValue<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("KeyValue");
        let wrong = self.anomaly.iter().flat_map(|anomaly| &anomaly.found);
        let mut shown = self.expected.stored();
        shown.extend(wrong.copied());
        for (key, found) in &shown {
            fields.field(&format!("key_{key}"), &format_args!("{found}"));
        }
        fields.finish()
    }
}

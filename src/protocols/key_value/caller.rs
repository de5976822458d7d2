//! Calls a storage engine for each request, and checks all that it returns.
//!
//! ```text
//!   boot    ──▶ open ──▶ read every key ──▶ compare with what was remembered
//!   request ──▶ remember the writes ──▶ set ──▶ remember that they are acknowledged ──▶ reply
//!                                                            └─ sometimes ─▶ admin · close and boot
//! ```
//!
//! Every recovery is checked in full, so no lost write waits for a client to read it. The expectations
//! are records that take no time and that no fault touches, apart from a wipe of the disk.

use super::{
    expectations::{Anomaly, Expectation, Expectations, Loss, Property},
    promises::{AfterError, Creation, Durability, Promises},
    values::{ABSENT, Found, Reading},
};
use crate::{
    base::quantity::Probability,
    engine::{
        api::{
            context::Ctx,
            invariants::{Cluster, Invariant},
            protocol::Protocol,
        },
        storage::disk::Disk,
    },
    protocols::prelude::*,
};
use serde::Serialize;
use std::{fmt, io};

/// The calls of an engine, in a Rust library or in a program. An error is the engine's text.
pub(super) trait Store<P: Protocol> {
    fn open(&mut self, ctx: &mut Ctx<'_, P>) -> Result<(), String>;
    fn get(&mut self, key: u32, ctx: &mut Ctx<'_, P>) -> Result<Reading, String>;
    fn set(&mut self, writes: &[(u32, i64)], ctx: &mut Ctx<'_, P>) -> Result<(), String>;
    fn close(&mut self, ctx: &mut Ctx<'_, P>) -> Result<(), String>;

    /// Lets the engine's background threads finish their work.
    fn settle(&mut self, _ctx: &mut Ctx<'_, P>) -> Result<(), String> {
        Ok(())
    }

    /// Sends the requests for maintenance that are drawn to follow an operation.
    fn administer(&mut self, _after: OpId, _ctx: &mut Ctx<'_, P>) -> Result<(), String> {
        Ok(())
    }

    /// Returns whether the engine can take further calls after an error.
    fn is_running(&self) -> bool {
        true
    }
}

/// A protocol whose one node has a [`Caller`].
pub(super) trait Host: Protocol<Record = Expectation> {
    fn caller(&self) -> &Caller;
    fn promises(config: &Self::Config) -> Promises;
}

/// An error of the engine that no fault of the disk explains.
pub(super) struct Unexplained {
    pub(super) text: String,
    /// Whether the engine has not opened the files of a creation that a crash had interrupted.
    pub(super) follows_interrupted_creation: bool,
}

#[derive(Clone, Serialize)]
pub(super) struct Caller {
    expected: Expectations,
    /// Whether this boot has recovered a value after the worst kind of crash of its scenario.
    has_recovered: bool,
    /// The first wrong value. The node then serves no more requests.
    anomaly: Option<Anomaly>,
    /// A value in which this recovery differs from the last. Many engines allow that, and a sweep
    /// can quarantine it, so the node goes on with the recovered values.
    instability: Option<Anomaly>,
}

/// What an engine has returned for some keys.
#[derive(Default)]
struct Contents {
    found: Table<u32, Found>,
    /// A quotation of each damaged value.
    damage: Table<u32, String>,
}

impl Contents {
    fn add(&mut self, key: u32, reading: Reading) -> Found {
        let found = reading.map_or_else(
            |quotation| {
                self.damage.insert(key, quotation);
                Found::Garbage
            },
            Found::Value,
        );
        self.found.insert(key, found);
        found
    }

    /// Stops at an anomaly, and quotes its value if that is damaged.
    fn halt(&self, mut anomaly: Anomaly) -> Halt {
        if let Some(quotation) = anomaly.found.iter().find_map(|(key, _)| self.damage.get(key)) {
            anomaly.text = format!("{}: {quotation}", anomaly.text);
        }
        Halt::Anomaly(anomaly)
    }
}

/// Why a call has no result.
enum Halt {
    Error(String),
    Anomaly(Anomaly),
}

impl Caller {
    pub(super) fn new(durability: Durability) -> Self {
        let expected = Expectations::new(durability);
        Self { expected, has_recovered: false, anomaly: None, instability: None }
    }

    pub(super) fn apply(&mut self, expectation: Expectation) {
        self.expected.apply(expectation);
    }

    /// Reports a violation, and stops serving requests.
    pub(super) fn report(&mut self, property: Property, text: String) {
        self.anomaly = Some(Anomaly { property, text, found: Vec::new() });
    }

    pub(super) fn anomalies(&self) -> impl Iterator<Item = &Anomaly> {
        self.anomaly.iter().chain(&self.instability)
    }

    pub(super) fn has_stored_value(&self) -> bool {
        self.expected.has_stored_value()
    }

    pub(super) fn boot<P: Host>(
        &mut self,
        store: &mut impl Store<P>,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<(), Unexplained> {
        let has_files = ctx.with_disk(|disk| disk.names().next().is_some());
        let creation = P::promises(ctx.config()).creation;
        let mut is_half_created =
            creation != Creation::Prepared && has_files && !self.expected.has_stored_value();
        let mut result = Ok(());
        if is_half_created && creation == Creation::Repeated {
            is_half_created = false;
            result = remove_files(ctx).map_err(|error| Halt::Error(error.to_string()));
        }
        let result = result.and_then(|()| self.recover_from_crash(store, ctx));
        self.conclude(result, is_half_created, ctx)
    }

    pub(super) fn serve<P: Host>(
        &mut self,
        (op, operation): (OpId, Operation),
        store: &mut impl Store<P>,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<(), Unexplained> {
        if self.anomaly.is_some() {
            return Ok(());
        }
        match self.execute(operation, store, ctx) {
            Ok(answer) => ctx.reply(op, answer),
            Err(Halt::Error(_)) if continues_after_error(store, ctx) => {
                if self.expected.has_unfinished_call() {
                    self.expect(Expectation::Failed, ctx);
                }
                ctx.reply_unknown(op);
            }
            Err(halt) => return self.conclude(Err(halt), false, ctx),
        }

        let mut result = store.settle(ctx).map_err(Halt::Error);
        if result.is_ok()
            && let Err(error) = store.administer(op, ctx)
            && !continues_after_error(store, ctx)
        {
            result = Err(Halt::Error(error));
        }
        let closes = P::promises(ctx.config()).closes;
        if result.is_ok() && closes != Probability::NEVER && ctx.chance("close", op, closes) {
            result = self.reopen(store, ctx);
        }
        self.conclude(result, false, ctx)
    }

    /// Ends a handler. An error that a fault explains restarts the process.
    fn conclude<P: Host>(
        &mut self,
        result: Result<(), Halt>,
        follows_interrupted_creation: bool,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<(), Unexplained> {
        match result {
            Ok(()) => {}
            Err(Halt::Anomaly(anomaly)) => self.anomaly = Some(anomaly),
            Err(Halt::Error(_)) if ctx.stop_if_disk_has_failed() => {}
            Err(Halt::Error(text)) => {
                return Err(Unexplained { text, follows_interrupted_creation });
            }
        }
        Ok(())
    }

    fn recover_from_crash<P: Host>(
        &mut self,
        store: &mut impl Store<P>,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<(), Halt> {
        let contents = self.open_and_read(store, ctx)?;
        let (was_killed, is_real) =
            ctx.with_disk(|disk| (disk.has_kept_cache, disk.rules.is_real()));
        // Only a real file system lets a kill cut a write, so only there does a kill test a recovery.
        let is_worst_crash = !was_killed || is_real && !ctx.may_lose_power();
        let has_value = contents.found.values().any(|it| *it != Found::Value(ABSENT));
        self.has_recovered = is_worst_crash && has_value;
        let loss = if was_killed { Loss::Memory } else { Loss::PageCache };
        self.check_recovery(&contents, loss, ctx)?;
        store.settle(ctx).map_err(Halt::Error)
    }

    fn reopen<P: Host>(
        &mut self,
        store: &mut impl Store<P>,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<(), Halt> {
        ctx.announce_close();
        store.close(ctx).map_err(Halt::Error)?;
        let contents = self.open_and_read(store, ctx)?;
        // A destructor cannot report that it has failed to write its buffers.
        let loss = if ctx.has_disk_failed() { Loss::Memory } else { Loss::Nothing };
        self.check_recovery(&contents, loss, ctx)?;
        store.settle(ctx).map_err(Halt::Error)
    }

    /// Opens the engine, and returns what it has for every key that was ever written.
    fn open_and_read<P: Host>(
        &self,
        store: &mut impl Store<P>,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<Contents, Halt> {
        store.open(ctx).map_err(Halt::Error)?;
        let mut contents = Contents::default();
        for key in self.expected.keys() {
            contents.add(key, store.get(key, ctx).map_err(Halt::Error)?);
        }
        Ok(contents)
    }

    fn check_recovery<P: Host>(
        &mut self,
        contents: &Contents,
        loss: Loss,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<(), Halt> {
        let version = ctx.core().setup.version;
        let recovery = self.expected.check_recovery(&contents.found, loss, version);
        let recovery = recovery.map_err(|anomaly| contents.halt(anomaly))?;
        self.instability = self.instability.take().or(recovery.instability);
        if let Some(expectation) = recovery.expectation {
            self.expect(expectation, ctx);
        }
        Ok(())
    }

    fn execute<P: Host>(
        &mut self,
        operation: Operation,
        store: &mut impl Store<P>,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<Answer, Halt> {
        let writes = match operation {
            Operation::Read { key } => return Ok(Answer::Value(self.read(key, store, ctx)?)),
            Operation::Audit => {
                let mut sum = 0_i64;
                for key in self.expected.keys() {
                    sum = sum.wrapping_add(self.read(key, store, ctx)?);
                }
                return Ok(Answer::Value(sum));
            }
            Operation::Write { key, value } => vec![(key, value)],
            Operation::Delete { key } => vec![(key, ABSENT)],
            Operation::Cas { key, expected, value } if self.read(key, store, ctx)? == expected => {
                vec![(key, value)]
            }
            Operation::Rename { from, to } if from != to => match self.read(from, store, ctx)? {
                ABSENT => return Ok(Answer::NotDone),
                value => vec![(from, ABSENT), (to, value)],
            },
            Operation::Transfer { from, to, amount } if from != to => {
                let debited = self.read(from, store, ctx)?.wrapping_sub(amount);
                vec![(from, debited), (to, self.read(to, store, ctx)?.wrapping_add(amount))]
            }
            _ => return Ok(Answer::NotDone),
        };
        self.expect(Expectation::Began(writes.clone()), ctx);
        store.set(&writes, ctx).map_err(Halt::Error)?;
        self.expect(Expectation::Acknowledged, ctx);
        Ok(Answer::Done)
    }

    /// Returns a key's value, if the engine has the expected one.
    fn read<P: Host>(
        &self,
        key: u32,
        store: &mut impl Store<P>,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<i64, Halt> {
        let mut contents = Contents::default();
        let found = contents.add(key, store.get(key, ctx).map_err(Halt::Error)?);
        self.expected.check(key, found, "in a read").map_err(|anomaly| contents.halt(anomaly))
    }

    fn expect<P: Host>(&mut self, expectation: Expectation, ctx: &mut Ctx<'_, P>) {
        ctx.remember(expectation.clone());
        self.expected.apply(expectation);
    }

    /// Formats a node with a field for each key, so that a story shows which request or recovery has
    /// changed it.
    pub(super) fn format(&self, name: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct(name);
        let wrong = self.anomaly.iter().flat_map(|anomaly| &anomaly.found);
        let mut shown = self.expected.stored();
        shown.extend(wrong.copied());
        for (key, found) in &shown {
            fields.field(&format!("key_{key}"), &format_args!("{found}"));
        }
        if self.anomaly.as_ref().is_some_and(|anomaly| anomaly.found.is_empty()) {
            fields.field("engine", &format_args!("failed"));
        }
        fields.finish()
    }
}

/// Returns whether the engine gets its next request although a call has failed.
fn continues_after_error<P: Host>(store: &impl Store<P>, ctx: &mut Ctx<'_, P>) -> bool {
    P::promises(ctx.config()).after_error == AfterError::Continue
        && store.is_running()
        && ctx.has_disk_failed()
}

/// Removes what an interrupted creation has left, as an operator would.
fn remove_files<P: Protocol>(ctx: &mut Ctx<'_, P>) -> io::Result<()> {
    let disk = ctx.disk();
    // A directory sorts before its contents.
    for path in ctx.with_disk(Disk::tree).names.keys().rev() {
        disk.remove(path)?;
    }
    disk.sync_dir()
}

/// Returns the invariants that every engine has.
pub(super) fn invariants<P: Host>() -> Vec<Invariant<P>> {
    vec![
        Invariant::<P>::always("crash_consistency", |it| lacks(it, Property::CrashConsistency))
            .meaning("every recovery has all writes that were acknowledged or have survived a power failure, and all or none of an interrupted batch"),
        Invariant::<P>::always("stable_recovery", |it| lacks(it, Property::StableRecovery))
            .meaning("an interrupted write that one recovery has dropped, or has kept after a kill, stays so"),
        Invariant::<P>::sometimes("recovered", |it| it.nodes().any(|node| node.caller().has_recovered))
            .meaning("some run recovers a value after a power failure; it needs writes, and a `Crash` that ends in time"),
    ]
}

/// Fails if the node has found an anomaly that violates this property.
pub(super) fn lacks<P: Host>(cluster: &Cluster<'_, P>, property: Property) -> Result<(), String> {
    let mut anomalies = cluster.nodes().flat_map(|node| node.state().caller().anomalies());
    anomalies.find(|it| it.property == property).map_or(Ok(()), |it| Err(it.text.clone()))
}

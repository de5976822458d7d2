//! A server that overwrites one record in place, with the file calls of `Ctx`.
//!
//! ```text
//!   write ──▶ every sector gets the value ──▶ sync      recovery wrongly assumes that this was atomic
//! ```

use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;
use std::sync::Arc;

const FILE: FileName = FileName::only("record");
const SECTOR: usize = 512;
/// The value that `overwrites` writes first.
const INTERMEDIATE: u8 = 2;

steps! {
    pub(crate) enum Step {
        /// The record is synced before the response.
        Sync => "linearizable",
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Config {
    sectors: usize,
    /// Holds a lock during recovery, which the destructor takes again, as storage engines do.
    locks: bool,
    /// Writes two versions of one sector before the sync. Recovery must never see the first.
    overwrites: bool,
}

#[derive(Clone, Debug, Default)]
#[expect(clippy::disallowed_types, reason = "a panic must poison it")]
struct Lock(Arc<std::sync::Mutex<()>>);

impl Drop for Lock {
    fn drop(&mut self) {
        assert!(!self.0.is_poisoned(), "the lock is poisoned");
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Record {
    value: u8,
    #[serde(skip)]
    lock: Lock,
}

impl Protocol for Record {
    const NAME: &'static str = "Record";
    type Config = Config;
    type Message = ();
    type Record = NoRecords;
    type Timer = NoTimers;
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        vec![NodeSpec::new("db", "server").serving_clients()]
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        let config = ctx.config();
        let _guard = config.locks.then(|| self.lock.0.lock());
        let bytes = ctx.read_file(FILE, 0..u32::MAX);
        let stamp = |sector: usize| bytes.get(sector * SECTOR).copied().unwrap_or(0);
        if config.overwrites {
            assert_ne!(stamp(0), INTERMEDIATE, "recovery saw an intermediate version");
        } else {
            assert_eq!(stamp(0), stamp(config.sectors - 1), "the record is torn");
        }
        self.value = stamp(0);
        if bytes.is_empty() {
            ctx.create_file(FILE);
            ctx.sync_directory(Step::Sync);
        }
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_, Self>) {
        let Operation::Write { value, .. } = operation else {
            return ctx.reply(op, Answer::Value(self.value.into()));
        };
        self.value = value as u8;
        if ctx.config().overwrites {
            ctx.write_file(FILE, 0, vec![INTERMEDIATE; SECTOR]);
        }
        ctx.write_file(FILE, 0, vec![self.value; ctx.config().sectors * SECTOR]);
        ctx.sync_file(Step::Sync, FILE);
        ctx.reply(op, Answer::Done);
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Ctx<'_, Self>) {}
}

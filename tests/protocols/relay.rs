//! A counter whose versions reach one node on two paths, so that an older one can arrive last.
//!
//! ```text
//!   n1 ──Version──▶ n2 ──Version──▶ n3      n1 ──Version──▶ n3, which expects rising versions
//! ```
//!
//! The setting `reports` selects how n3 reports an older version. Each way must get the same story.

use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;

const COUNTER: NodeId = NodeId(0);
const FORWARDER: NodeId = NodeId(1);
const READER: NodeId = NodeId(2);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
enum Report {
    #[default]
    Assertion,
    /// A destructor then catches a panic of its own.
    AssertionAndCleanup,
    Invariant,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    reports: Report,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Version(u32);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tick;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Relay {
    version: u32,
    went_back: bool,
}

struct Cleanup;

impl Drop for Cleanup {
    fn drop(&mut self) {
        _ = std::panic::catch_unwind(|| panic!("the cleanup failed"));
    }
}

impl Protocol for Relay {
    const NAME: &'static str = "Relay";
    type Config = Config;
    type Message = Version;
    type Record = NoRecords;
    type Timer = Tick;
    type Step = NoSteps;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        NodeSpec::numbered("n", 3, "peer")
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        if ctx.me() == COUNTER {
            self.on_timer(Tick, ctx);
        }
    }

    fn on_timer(&mut self, _: Tick, ctx: &mut Ctx<'_, Self>) {
        self.version += 1;
        ctx.broadcast(ctx.peers(), &Version(self.version));
        ctx.set_timer(Duration::from_millis(15), Tick);
    }

    fn on_message(&mut self, _: NodeId, Version(version): Version, ctx: &mut Ctx<'_, Self>) {
        if ctx.me() == FORWARDER {
            return ctx.send(READER, Version(version));
        }
        let reports = ctx.config().reports;
        self.went_back = version < self.version;
        if self.went_back && reports != Report::Invariant {
            let _cleanup = (reports == Report::AssertionAndCleanup).then(|| Cleanup);
            panic!("the version went back");
        }
        self.version = version;
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![Invariant::always("rises", |cluster| cluster.nodes().all(|node| !node.went_back))]
    }
}

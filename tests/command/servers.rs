//! `Servers`: a cluster of real programs under the engine's faults.
//!
//! ```text
//!   tests/servers/store    the laws, each fault, and each planted bug
//!   tests/servers/list.c   drawn correct clusters, and the mistakes that the kernel must show
//!   programs in sh         mistakes, the environment, and what is refused
//! ```
//!
//! `tests/servers/check.sh` runs etcd, Redis and PostgreSQL.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod bounds;
mod chaos;
mod events;
mod faults;
mod invariants;
mod laws;
mod mistakes;
mod operator;
mod reports;
mod sweeps;
mod transactions;
mod variants;
mod verdicts;

use crate::{outside::example::build_example, programs::Folder, traced};
use serde_json::Value;
use std::{path::PathBuf, sync::LazyLock};

static STORE: LazyLock<PathBuf> = LazyLock::new(|| build_example("store"));

const ITEMS: &str = r#"Appends(clients: 2, rate: "10/s")"#;
const REGISTERS: &str =
    r#"Registers(clients: 2, think: "50ms", cas: "30%"), checks: [Linearizable]"#;

/// A folder with the scenario `s.ron` for the store.
struct Cluster(Folder);

impl Cluster {
    /// `workload` may be followed by further fields.
    fn new(name: &str, (servers, bug): (u16, &str), workload: &str, faults: &str) -> Self {
        let folder = Folder::new(&format!("servers_{name}"));
        let scenario = format!(
            r#"Scenario(
                title: "t",
                protocol: Servers(
                    roles: {{"store": {servers}}},
                    settings: {{"bug": "{bug}"}},
                    events: {{"start": "listening with {{count}} entries", "follow": "following", "maintenance": "maintenance: {{name}}"}},
                    recovers_within: "10s",
                ),
                workload: {workload},
                faults: [{faults}],
                run: (for: "2s"),
            )"#
        );
        folder.write("s.ron", &scenario);
        Self(folder)
    }

    /// Returns both outputs of a command on one line.
    #[track_caller]
    fn call(&self, code: i32, arguments: &[&str]) -> String {
        let program = format!("'{}'", STORE.display());
        traced::call(&self.0, code, &[arguments, &["--program", &program]].concat())
    }

    #[track_caller]
    fn run(&self, code: i32, flags: &[&str]) -> String {
        self.call(code, &[&["run", "s.ron"], flags].concat())
    }

    #[track_caller]
    fn sweep(&self, code: i32, flags: &[&str]) -> Value {
        let screen = self.call(code, &[&["sweep", "s.ron", "-f", "json"], flags].concat());
        let sweeps: Value = serde_json::from_str(&screen).unwrap_or_else(|_| panic!("{screen}"));
        sweeps[0].clone()
    }
}

/// Lists the properties that a sweep has found violated.
fn violated(sweep: &Value) -> Vec<&str> {
    let properties = sweep["counts"]["properties"].as_object().unwrap().iter();
    properties
        .filter(|(_, counts)| counts["violated"] != 0)
        .map(|(name, _)| name.as_str())
        .collect()
}

//! Long logs get verdicts, and the size of a witness does not grow with the log.
//!
//! ```text
//!   a simulated database ──▶ more transactions than one search takes ──▶ holds
//!                        └─ with an anomaly in the middle ─────────────▶ violated, by a few of them
//! ```

use super::{
    generated::{Lcg, Load, legal_history},
    naive::{Op, OpKind, history, rules},
};
use splitbrain::checkers::history::{
    self as calls, Model,
    isolation::{IsolationVerdict, Level, ObjectKind, check_isolation, parse::read},
    linearizable,
};

/// More transactions than a single search can handle.
const TRANSACTIONS: usize = 26_000;

/// A serializable database of registers with ten clients, whose responses are late and sometimes lost.
struct Database {
    /// For each key, the commits that wrote it, with their values.
    versions: Vec<Vec<(u64, u64)>>,
    /// Read-only transactions may miss this many commits.
    lag: u64,
    commits: u64,
    numbers: Lcg,
}

#[derive(Clone)]
enum Client {
    Idle,
    /// Keys, each with the value to write.
    Invoked(Vec<(usize, Option<u64>)>),
    Committed(String),
}

fn line(process: usize, kind: &str, steps: &str) -> String {
    format!("{{:process {process} :type :{kind} :value [{steps}]}}\n")
}

fn format_steps(steps: &[(usize, Option<u64>)], seen: impl Fn(usize) -> Option<u64>) -> String {
    let word = |&(key, written): &(usize, Option<u64>)| match (written, seen(key)) {
        (Some(value), _) => format!("[:w {key} {value}]"),
        (None, Some(value)) => format!("[:r {key} {value}]"),
        (None, None) => format!("[:r {key} nil]"),
    };
    steps.iter().map(word).collect()
}

impl Database {
    /// Simulates ten clients, and returns their history. Read-only transactions miss up to `lag`
    /// commits.
    fn log(keys: usize, lag: u64) -> Vec<String> {
        let mut database =
            Self { versions: vec![Vec::new(); keys], lag, commits: 0, numbers: Lcg(lag) };
        let (mut clients, mut lines) = (vec![Client::Idle; 10], Vec::new());
        let mut processes: Vec<usize> = (0..10).collect();
        while lines.len() < 2 * TRANSACTIONS {
            let client = database.numbers.below(10) as usize;
            clients[client] = match &clients[client] {
                Client::Idle => {
                    let steps = database.random_steps(lines.len() as u64);
                    lines.push(line(processes[client], "invoke", &format_steps(&steps, |_| None)));
                    Client::Invoked(steps)
                }
                Client::Invoked(steps) => Client::Committed(database.commit(steps)),
                Client::Committed(_) if database.numbers.below(100) == 0 => {
                    processes[client] += 10;
                    Client::Idle
                }
                Client::Committed(steps) => {
                    lines.push(line(processes[client], "ok", steps));
                    Client::Idle
                }
            };
        }
        lines
    }

    /// Generates one to four reads (`None`) or writes of `value`, on distinct random keys.
    fn random_steps(&mut self, value: u64) -> Vec<(usize, Option<u64>)> {
        let (numbers, keys) = (&mut self.numbers, self.versions.len() as u64);
        let mut steps: Vec<_> = (0..=numbers.below(4))
            .map(|_| (numbers.below(keys) as usize, (numbers.below(2) == 0).then_some(value)))
            .collect();
        steps.sort_unstable();
        steps.dedup_by_key(|(key, _)| *key);
        steps
    }

    /// Commits a transaction, and returns its formatted steps with their read results.
    fn commit(&mut self, steps: &[(usize, Option<u64>)]) -> String {
        let only_reads = steps.iter().all(|(_, written)| written.is_none());
        let lag = if only_reads { self.numbers.below(self.lag + 1) } else { 0 };
        let is_visible = |(commit, _): &&(u64, u64)| commit + lag <= self.commits;
        let response =
            format_steps(steps, |key| Some(self.versions[key].iter().rfind(is_visible)?.1));
        self.commits += 1;
        for &(key, written) in steps {
            self.versions[key].extend(written.map(|value| (self.commits, value)));
        }
        response
    }
}

/// Returns the name and transaction count of the anomaly found at `level`, or `None` if the history
/// satisfies the level.
fn anomaly(lines: &[String], level: Level) -> Option<(&'static str, usize)> {
    let log = read(&lines.concat(), ObjectKind::RwRegister).expect("the history is valid");
    match check_isolation(&log, level).ruling {
        IsolationVerdict::Holds => None,
        IsolationVerdict::Violated(anomaly) => Some((anomaly.name, anomaly.members.len())),
        other => panic!("{level:?}: {other:?}"),
    }
}

#[test]
#[ignore = "slow"]
fn a_long_log_of_blind_writes_gets_a_serializability_verdict() {
    for (keys, lag) in [(10, 0), (2_000, 0), (10, 20), (200, 20)] {
        println!("{keys} keys, lag {lag}");
        let lines = Database::log(keys, lag);
        assert_eq!(anomaly(&lines, Level::Serializable), None);
        assert_eq!(anomaly(&lines, Level::StrictSerializable).is_some(), lag > 0);
    }
}

#[test]
#[ignore = "slow"]
fn write_skew_is_found_in_a_long_log_at_any_distance_between_transactions() {
    for distance in [1, TRANSACTIONS] {
        let mut lines = Database::log(20, 0);
        for (place, steps) in [(0, "[:r a nil] [:w b 1]"), (distance, "[:r b nil] [:w a 1]")] {
            let both = line(99_999, "invoke", steps) + &line(99_999, "ok", steps);
            lines.insert(TRANSACTIONS / 2 + place, both);
        }
        assert_eq!(anomaly(&lines, Level::Serializable), Some(("G2-item", 2)));
        assert_eq!(anomaly(&lines, Level::SnapshotIsolation), None);
    }
}

#[test]
fn a_stale_read_has_a_two_call_witness_despite_repeated_values_and_an_open_write() {
    let model = Model::Register;
    let load = Load { model, processes: 5, calls: 2_000, values: 4, unknown: 0 };
    let mut ops = legal_history(&load, &mut Lcg(1));
    let end = ops.iter().filter_map(|op| op.ended).max().expect("some call has completed");
    ops.extend([
        Op { process: 5, invoked: 1, ended: None, what: OpKind::Write(3) },
        Op { process: 6, invoked: end + 1, ended: Some(end + 2), what: OpKind::Write(1) },
        Op { process: 7, invoked: end + 3, ended: Some(end + 4), what: OpKind::Read(Some(2)) },
    ]);
    let calls::HistoryVerdict::Violated(witness) =
        linearizable(&history(&ops), &rules(model)).ruling
    else {
        panic!("expected a violation: 2 was overwritten")
    };
    let processes: Vec<u32> = witness.calls.iter().map(|call| call.process).collect();
    assert_eq!((processes, witness.context.len()), (vec![6, 7], 0));
}

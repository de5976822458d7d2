//! Read atomic, causal consistency and the session levels against their definitions.
//!
//! The definitions are the abstract executions of Cerone, Bernardi & Gotsman 2015. They try every
//! commit order and, for each transaction, every set of earlier ones that it may see. They use no
//! dependency graph.

use super::{
    batch::{Batch, anomaly},
    enumerated::{Shape, each_history, selections},
    files::{file, judge},
    isolation::{Choices, End, State, Step, Transaction, apply_write, lines, run, writes},
};
use splitbrain::checkers::history::isolation::ObjectKind;
use std::{collections::BTreeSet, fmt::Write};

const READ_ATOMIC: &str = "read-atomic";
const CAUSAL: &str = "causal";
const SESSION_SNAPSHOT: &str = "strong-session-snapshot-isolation";
const SESSION_SERIALIZABLE: &str = "strong-session-serializable";
const LEVELS: [&str; 4] = [READ_ATOMIC, CAUSAL, SESSION_SNAPSHOT, SESSION_SERIALIZABLE];

/// Transactions that ran one after the other, and the process of each.
struct Case {
    kind: ObjectKind,
    all: Vec<Transaction>,
    sessions: Vec<usize>,
}

/// Transactions in commit order, each with the bit set of those that it sees.
type Execution = Vec<(usize, u32)>;

fn apply_writes(kind: ObjectKind, steps: &[Step], state: &mut State) {
    for step in steps {
        if let Step::Write(key, value) = *step {
            apply_write(kind, state, key, value);
        }
    }
}

impl Case {
    /// Formats the transactions as a JSON Lines history, with one process per session.
    fn text(&self) -> String {
        let text = |(transaction, session): (&Transaction, &usize)| {
            let alone = [Transaction { begun: 0, ended: 1, ..transaction.clone() }];
            lines(self.kind, &alone).replace("\"process\":0", &format!("\"process\":{session}"))
        };
        self.all.iter().zip(&self.sessions).map(text).collect()
    }

    /// Returns the state after the writes of the transactions in the bit set `visible`, in commit
    /// order.
    fn state(&self, execution: &Execution, visible: u32) -> State {
        let mut state = State::new();
        for (txn, _) in execution.iter().filter(|(txn, _)| visible >> txn & 1 == 1) {
            apply_writes(self.kind, &self.all[*txn].steps, &mut state);
        }
        state
    }

    /// Whether `level` allows `txn` to commit next while seeing exactly the transactions in the bit
    /// set `visible`.
    fn may_see(&self, level: &str, execution: &Execution, txn: usize, visible: u32) -> bool {
        let sees = |other: usize| visible >> other & 1 == 1;
        let has_session = (0..txn).all(|other| {
            self.sessions[other] != self.sessions[txn]
                || self.all[other].end != End::Committed
                || sees(other)
        });
        let is_transitive =
            execution.iter().all(|(other, its)| !sees(*other) || its & !visible == 0);
        let is_prefix = execution.is_sorted_by_key(|(other, _)| !sees(*other));
        let conflicts = |other: usize| {
            (0..2).any(|key| writes(&self.all[txn], key) && writes(&self.all[other], key))
        };
        let has_conflicts = execution.iter().all(|(other, _)| sees(*other) || !conflicts(*other));
        match level {
            READ_ATOMIC => true,
            CAUSAL => has_session && is_transitive,
            SESSION_SNAPSHOT => has_session && is_prefix && has_conflicts,
            _ => has_session && execution.iter().all(|(other, _)| sees(*other)),
        }
    }

    /// Whether every list read is a prefix of the final list.
    fn has_one_version_order(&self, execution: &Execution) -> bool {
        let last = self.state(execution, u32::MAX);
        let committed = self.all.iter().filter(|transaction| transaction.end == End::Committed);
        self.kind == ObjectKind::RwRegister
            || committed.flat_map(|transaction| &transaction.steps).all(|step| match step {
                Step::Read(key, seen) => {
                    last.get(key).map_or(&[][..], Vec::as_slice).starts_with(seen)
                }
                Step::Write(..) => true,
            })
    }

    /// Whether the partial commit order `execution` can be extended, under `level`, to all
    /// committed transactions and any subset of the indeterminate ones.
    fn satisfies(&self, level: &str, execution: &Execution) -> bool {
        let done: u32 = execution.iter().map(|(txn, _)| 1 << txn).sum();
        let left = || (0..self.all.len()).filter(|txn| done >> txn & 1 == 0);
        if left().all(|txn| self.all[txn].end != End::Committed)
            && self.has_one_version_order(execution)
        {
            return true;
        }
        left().filter(|txn| self.all[*txn].end != End::Aborted).any(|txn| {
            (0..=done).filter(|visible| visible & !done == 0).any(|visible| {
                self.may_see(level, execution, txn, visible)
                    && run(self.kind, &self.all[txn], &self.state(execution, visible)).is_some()
                    && self.satisfies(level, &[&execution[..], &[(txn, visible)]].concat())
            })
        })
    }
}

/// Asserts that the checker agrees with the brute-force definition of each level on all `cases`,
/// and returns the names of the reported anomalies.
fn compare_with_definitions(name: &str, cases: &[Case]) -> BTreeSet<String> {
    let kind = cases[0].kind.name();
    let texts: Vec<String> = cases.iter().map(Case::text).collect();
    let batch = Batch::new(&format!("{name}-{kind}"), &texts);
    let mut anomalies = BTreeSet::new();
    for level in LEVELS {
        let results = batch.judge(&["--model", kind, "--level", level]);
        let mut legal = 0;
        for ((case, text), result) in cases.iter().zip(&texts).zip(&results) {
            let found = anomaly(&result[0]);
            assert_eq!(
                found.is_none(),
                case.satisfies(level, &Vec::new()),
                "{}\n{text}",
                result[0]
            );
            legal += usize::from(found.is_none());
            anomalies.extend(found.map(str::to_owned));
        }
        println!("{name} {kind} {level}: {legal} of {} hold", cases.len());
        assert!(20 * legal > cases.len() && legal < cases.len());
    }
    anomalies
}

/// Returns all histories of `count` transactions with these read/write patterns, in every
/// assignment to sessions. The first transaction takes each outcome in `first_ends`.
fn enumerate(kind: ObjectKind, shapes: &[Shape], count: usize, first_ends: &[End]) -> Vec<Case> {
    let mut divisions = selections(count, count, true);
    divisions.retain(|sessions| {
        (0..count).all(|at| sessions[at] == 0 || sessions[..at].contains(&(sessions[at] - 1)))
    });
    let mut cases = Vec::new();
    for chosen in selections(count, shapes.len(), true) {
        let shapes: Vec<&Shape> = chosen.iter().map(|index| &shapes[*index]).collect();
        for &first_end in first_ends {
            let mut ends = vec![End::Committed; count];
            ends[0] = first_end;
            each_history(kind, &shapes, &ends, &vec![0; count], &mut |all| {
                let case = |sessions: &Vec<usize>| Case {
                    kind,
                    all: all.to_vec(),
                    sessions: sessions.clone(),
                };
                cases.extend(divisions.iter().map(case));
            });
        }
    }
    cases
}

/// Parses read/write patterns such as `rx wy`, which means read x, then write y.
fn shapes(texts: &[&str]) -> Vec<Shape> {
    let step = |step: &str| (step.starts_with('w'), u8::from(step.ends_with('y')));
    texts.iter().map(|text| text.split(' ').map(step).collect()).collect()
}

/// Returns all read/write patterns of one or two steps on two keys.
fn short_shapes() -> Vec<Shape> {
    let single = shapes(&["wx", "rx", "wy", "ry"]);
    let double = single.iter().flat_map(|one| single.iter().map(|two| [&one[..], two].concat()));
    double.chain(single.clone()).collect()
}

#[test]
#[ignore = "slow"]
fn level_checks_match_the_definitions_on_all_pairs_of_transactions() {
    for kind in ObjectKind::ALL {
        let cases = enumerate(kind, &short_shapes(), 2, &[End::Committed]);
        let anomalies = compare_with_definitions("pairs", &cases);
        for name in ["fractured-read", "non-repeatable-read", "causality-violation", "G1c-process"]
        {
            assert!(anomalies.contains(name), "{name}: {anomalies:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn level_checks_match_the_definitions_on_all_triples_and_outcomes() {
    let ends = [End::Committed, End::Unknown, End::Aborted];
    let some = shapes(&["wx", "wy", "rx", "wx wy", "rx ry", "rx wx", "rx wy", "ry wx"]);
    for kind in ObjectKind::ALL {
        compare_with_definitions("outcomes", &enumerate(kind, &short_shapes(), 2, &ends[1..]));
        compare_with_definitions("triples", &enumerate(kind, &some, 3, &ends[..1]));
    }
}

/// Runs three to five transactions, each of which sees a random subset of the earlier ones. One
/// read in four sees another subset.
fn random_case(kind: ObjectKind, choices: &mut Choices) -> Case {
    let mut case = Case { kind, all: Vec::new(), sessions: Vec::new() };
    let mut execution = Execution::new();
    for txn in 0..3 + choices.below(3) {
        let visible = (choices.below(32) | choices.below(32)) as u32;
        let mut steps = Vec::new();
        for at in 0..=choices.below(4) {
            let (key, value) = (choices.below(2) as u8, (4 * txn + at + 1) as u8);
            let visible = if choices.below(4) == 0 { choices.below(32) as u32 } else { visible };
            let mut state = case.state(&execution, visible);
            apply_writes(kind, &steps, &mut state);
            let read = Step::Read(key, state.remove(&key).unwrap_or_default());
            steps.push(if choices.below(2) == 0 { read } else { Step::Write(key, value) });
        }
        let end = [End::Aborted, End::Unknown, End::Unknown].get(choices.below(16));
        let end = end.copied().unwrap_or(End::Committed);
        case.all.push(Transaction { begun: 0, ended: 0, end, steps });
        case.sessions.push(choices.below(3));
        if end != End::Aborted {
            execution.push((txn, visible));
        }
    }
    // The order of the log need not be the commit order.
    let other = choices.below(case.all.len());
    case.all.swap(0, other);
    case
}

#[test]
#[ignore = "slow"]
fn isolation_checks_match_the_definitions_on_random_histories_of_up_to_5_transactions() {
    for kind in ObjectKind::ALL {
        let mut choices = Choices(41);
        let cases: Vec<Case> = (0..2_000).map(|_| random_case(kind, &mut choices)).collect();
        let anomalies = compare_with_definitions("random", &cases);
        for name in ["fractured-read", "causality-violation", "G-single-process", "G2-item-process"]
        {
            assert!(anomalies.contains(name), "{name}: {anomalies:?}");
        }
    }
}

/// Formats sequential transactions, each given as its process and its steps in EDN.
fn history<S: AsRef<str>>(transactions: &[(usize, S)]) -> String {
    let mut text = String::new();
    for (process, steps) in transactions {
        for kind in ["invoke", "ok"] {
            _ = writeln!(text, "{{:process {process} :type :{kind} :value [{}]}}", steps.as_ref());
        }
    }
    text
}

#[test]
#[ignore = "slow"]
fn a_read_your_writes_witness_omits_unrelated_transactions() {
    let mut all = vec![(0, "[:w x 1]".to_owned())];
    all.extend((0..600).map(|value| (0, format!("[:w y {value}]"))));
    all.push((0, "[:r x nil]".to_owned()));
    let path = file("session-lost.edn", &history(&all));
    for level in [READ_ATOMIC, "snapshot-isolation", "serializable"] {
        assert_eq!(judge(&path, &["--level", level]).code, Some(0), "{level}");
    }
    let names = ["causality-violation", "G-single-process", "G-single-process"];
    for (level, name) in LEVELS[1..].iter().zip(names) {
        let output = judge(&path, &["--level", level]).stdout;
        assert!(output.contains(&format!("{level}: {name}: ")), "{output}");
        assert!(output.contains("─so▶") && !output.contains("T3"), "{output}");
    }
}

#[test]
fn an_inferred_version_order_is_shown_with_the_read_that_implies_it() {
    let all = [(0, "[:w x 1]"), (1, "[:r x 1] [:w x 2] [:w y 2]"), (2, "[:r y 2] [:r x 1]")];
    let output = judge(&file("fractured.edn", &history(&all)), &["--level", READ_ATOMIC]).stdout;
    for part in
        ["read-committed holds", "fractured-read", "since T3 read it", "T3 read 2 from \"y\""]
    {
        assert!(output.contains(part), "{part}: {output}");
    }
}

#[test]
fn a_write_skew_report_at_repeatable_read_includes_a_note_on_postgresql() {
    let mentions = |name: &str, first: &str, level: &str| {
        let path = file(name, &history(&[(0, first), (1, "[:r x nil] [:w y 2]")]));
        let output = judge(&path, &["--level", level]);
        assert_eq!(output.code, Some(1), "{}", output.stdout);
        output.stderr.contains("PostgreSQL's REPEATABLE READ is snapshot isolation")
    };
    assert!(mentions("skew.edn", "[:r y nil] [:w x 1]", "repeatable-read"));
    assert!(!mentions("skew.edn", "[:r y nil] [:w x 1]", "serializable"));
    assert!(!mentions("lost.edn", "[:r y nil] [:w x 1] [:w y 1]", "repeatable-read"));
}

#[test]
fn an_isolation_check_is_inconclusive_when_it_reaches_the_state_limit() {
    // A serial history, logged one client after the other.
    let steps = |n: usize| format!("[:r {} {}] [:w {} {n}]", (n - 1) % 5, n - 1, n % 5);
    let mut all: Vec<(usize, String)> = (1..200).map(|n| (n % 7, steps(n))).collect();
    all.insert(0, (0, "[:w 0 0]".to_owned()));
    all.sort_by_key(|(process, _)| *process);
    let path = file("concatenated.edn", &history(&all));
    for level in [CAUSAL, "snapshot-isolation", "serializable", SESSION_SERIALIZABLE] {
        assert_eq!(judge(&path, &["--level", level]).code, Some(0), "{level}");
        let bounded = judge(&path, &["--level", level, "--states", "1"]);
        assert_eq!(bounded.code, Some(3), "{level}: {}", bounded.stdout);
        assert!(bounded.stdout.contains("limit (--states 1)"), "{}", bounded.stdout);
    }
}

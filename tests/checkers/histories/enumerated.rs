//! All histories of a few transactions, and how often each anomaly occurs.
//!
//! ```text
//!   pairs     up to two steps each · aborted or unknown as well · one after the other as well
//!   threes    one step on x, one on y · all at once, or some before others
//!   fours     readers and writers of x and y, all at once: the only ones with a long fork
//!   longer    four transactions one by one, then one answer changed, to every other one
//! ```
//!
//! Every possible read result is generated. The order of concurrent transactions is irrelevant, so
//! only one of equivalent choices is made. The definitions are those of `isolation.rs`, and
//! `enumerated.txt` counts the histories by the weakest level that they violate.

use super::isolation::{
    Choices, End, State, Step, Transaction, apply_write, lines, permutations, satisfies_level,
};
use splitbrain::checkers::history::isolation::{
    IsolationVerdict, Level, ObjectKind, check_isolation, parse::read,
};
use std::{collections::BTreeMap, fmt::Write};

/// Steps without values or results: whether each writes, and its object.
pub(super) type Shape = Vec<(bool, u8)>;

/// How often a level was the weakest one violated, and by which anomaly.
type AnomalyCounts = BTreeMap<(Level, &'static str), u32>;

const X: u8 = 0;
const Y: u8 = 1;

/// Assigns values to the writes and every possible result to the reads, and checks each history.
struct Enumeration {
    kind: ObjectKind,
    met: AnomalyCounts,
    histories: u32,
}

impl Enumeration {
    fn check_all_histories(&mut self, shapes: &[&Shape], ends: &[End], phases: &[u32]) {
        each_history(self.kind, shapes, ends, phases, &mut |all| self.check_history(all));
    }

    /// Asserts that the checker agrees with the brute-force reference at every isolation level, and
    /// counts the anomaly at the weakest violated level.
    fn check_history(&mut self, transactions: &[Transaction]) {
        self.histories += 1;
        let text = lines(self.kind, transactions);
        let log = read(&text, self.kind).expect("the history is valid");
        let mut weakest = None;
        for level in Level::ALL {
            let verdict = check_isolation(&log, level).ruling;
            let is_satisfied = match &verdict {
                IsolationVerdict::Holds | IsolationVerdict::NotExercised => true,
                IsolationVerdict::Violated(anomaly) => {
                    assert!(
                        !anomaly.members.is_empty(),
                        "{level:?}: the anomaly has no transactions\n{text}"
                    );
                    weakest.get_or_insert((level, anomaly.name));
                    false
                }
                IsolationVerdict::Unknown(why) => panic!("{why}\n{text}"),
            };
            assert_eq!(
                is_satisfied,
                satisfies_level(self.kind, transactions, level),
                "{level:?}: {verdict:#?}\n{text}"
            );
        }
        if let Some(broken) = weakest {
            *self.met.entry(broken).or_default() += 1;
        }
    }
}

/// Calls `visit` with every history that has these read/write patterns (`shapes`), one per
/// combination of read results. Transactions with the same phase are concurrent.
pub(super) fn each_history(
    kind: ObjectKind,
    shapes: &[&Shape],
    ends: &[End],
    phases: &[u32],
    visit: &mut dyn FnMut(&[Transaction]),
) {
    let (mut value, mut given) = (0, [Vec::new(), Vec::new()]);
    let mut all: Vec<Transaction> = Vec::new();
    for ((shape, end), phase) in shapes.iter().zip(ends).zip(phases) {
        let steps = shape.iter().map(|&(writes, key)| {
            value += 1;
            if writes {
                given[usize::from(key)].push(value);
                return Step::Write(key, value);
            }
            Step::Read(key, Vec::new())
        });
        let steps = steps.collect();
        all.push(Transaction { begun: 2 * phase, ended: 2 * phase + 1, end: *end, steps });
    }
    let answers = given.map(|values| possible_reads(kind, &values));
    enumerate_reads(visit, &mut all, (0, 0), &answers);
}

/// Calls `visit` for every assignment of results to the reads from `(txn, step_index)` onwards.
fn enumerate_reads(
    visit: &mut dyn FnMut(&[Transaction]),
    transactions: &mut [Transaction],
    (txn, step_index): (usize, usize),
    read_results: &[Vec<Vec<u8>>; 2],
) {
    let Some(transaction) = transactions.get(txn) else { return visit(transactions) };
    match transaction.steps.get(step_index) {
        None => enumerate_reads(visit, transactions, (txn + 1, 0), read_results),
        Some(&Step::Read(key, _)) if transaction.end == End::Committed => {
            for seen in &read_results[usize::from(key)] {
                transactions[txn].steps[step_index] = Step::Read(key, seen.clone());
                enumerate_reads(visit, transactions, (txn, step_index + 1), read_results);
            }
        }
        Some(_) => enumerate_reads(visit, transactions, (txn, step_index + 1), read_results),
    }
}

/// Returns the possible results of a read: any subset of `values` in any order for a list, or at
/// most one value for a register.
fn possible_reads(kind: ObjectKind, values: &[u8]) -> Vec<Vec<u8>> {
    let mut answers: Vec<Vec<u8>> = permutations(values)
        .iter()
        .flat_map(|order| (0..=order.len()).map(|length| order[..length].to_vec()))
        .filter(|seen| kind == ObjectKind::ListAppend || seen.len() < 2)
        .collect();
    answers.sort_unstable();
    answers.dedup();
    answers
}

/// Returns every selection, with repetition, of `count` indices below `options`.
pub(super) fn selections(count: usize, options: usize, is_ordered: bool) -> Vec<Vec<usize>> {
    let mut all = vec![Vec::new()];
    for _ in 0..count {
        let longer = |chosen: &Vec<usize>| {
            let first = if is_ordered { 0 } else { chosen.last().copied().unwrap_or(0) };
            let with = |next| chosen.iter().copied().chain([next]).collect::<Vec<_>>();
            (first..options).map(with).collect::<Vec<_>>()
        };
        all = all.iter().flat_map(longer).collect();
    }
    all
}

fn check_two_transactions(enumeration: &mut Enumeration) {
    let steps = [(true, X), (false, X), (true, Y), (false, Y)];
    let mut shapes: Vec<Shape> = steps.iter().map(|step| vec![*step]).collect();
    shapes.extend(steps.iter().flat_map(|one| steps.iter().map(|two| vec![*one, *two])));
    for chosen in selections(2, shapes.len(), true) {
        let shapes = [&shapes[chosen[0]], &shapes[chosen[1]]];
        for end in [End::Committed, End::Aborted, End::Unknown] {
            enumeration.check_all_histories(&shapes, &[end, End::Committed], &[0, 0]);
        }
        enumeration.check_all_histories(&shapes, &[End::Committed; 2], &[0, 1]);
    }
}

fn check_three_transactions(enumeration: &mut Enumeration) {
    let bits = [true, false];
    let shapes = bits.iter().flat_map(|x| bits.iter().map(|y| vec![(*x, X), (*y, Y)]));
    let shapes: Vec<Shape> = shapes.collect();
    for chosen in selections(3, shapes.len(), true) {
        let all: Vec<&Shape> = chosen.iter().map(|place| &shapes[*place]).collect();
        for phases in [[0, 0, 0], [0, 0, 1], [0, 1, 1], [0, 1, 2]] {
            if phases != [0, 0, 0] || chosen.is_sorted() {
                enumeration.check_all_histories(&all, &[End::Committed; 3], &phases);
            }
        }
    }
}

fn check_four_transactions(enumeration: &mut Enumeration) {
    let shapes: [Shape; 5] = [
        vec![(true, X)],
        vec![(true, Y)],
        vec![(false, X), (false, Y)],
        vec![(true, X), (false, Y)],
        vec![(false, X), (true, Y)],
    ];
    for chosen in selections(4, shapes.len(), false) {
        let all: Vec<&Shape> = chosen.iter().map(|place| &shapes[*place]).collect();
        enumeration.check_all_histories(&all, &[End::Committed; 4], &[0; 4]);
    }
}

/// Formats, for each isolation level, the counts of the anomalies that no weaker level forbids.
fn anomaly_table(enumeration: &Enumeration) -> String {
    let mut table = format!("{}: {} histories\n", enumeration.kind.name(), enumeration.histories);
    for level in Level::ALL {
        let of_level = enumeration.met.iter().filter(|((known, _), _)| *known == level);
        let names: Vec<String> =
            of_level.map(|((_, name), count)| format!("{name} {count}")).collect();
        if !names.is_empty() {
            _ = writeln!(table, "  {}: {}", level.name(), names.join(", "));
        }
    }
    table
}

#[test]
#[ignore = "slow"]
fn verdicts_and_anomalies_match_the_definitions_on_every_small_history() {
    let mut actual = String::new();
    for kind in ObjectKind::ALL {
        let mut enumeration = Enumeration { kind, met: AnomalyCounts::new(), histories: 0 };
        for family in [check_two_transactions, check_three_transactions, check_four_transactions] {
            family(&mut enumeration);
        }
        actual += &anomaly_table(&enumeration);
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/checkers/histories/enumerated.txt");
    if std::env::var_os("SPLITBRAIN_BLESS").is_some() {
        std::fs::write(path, &actual).expect("the file is writable");
    }
    let known = std::fs::read_to_string(path).unwrap_or_default();
    assert_eq!(actual, known, "the anomaly counts changed; SPLITBRAIN_BLESS=1 regenerates them");
}

/// Generates a strictly serializable history of four random transactions, which may overlap in
/// time.
fn legal_history(kind: ObjectKind, choices: &mut Choices) -> Vec<Transaction> {
    let (mut state, mut all) = (State::new(), Vec::new());
    for txn in 0..4_u32 {
        let step = |at: u32| {
            let key = choices.below(2) as u8;
            if choices.below(2) == 0 {
                let value = (4 * txn + at + 1) as u8;
                apply_write(kind, &mut state, key, value);
                return Step::Write(key, value);
            }
            Step::Read(key, state.get(&key).cloned().unwrap_or_default())
        };
        let steps: Vec<Step> = (0..3).map(step).collect();
        let begun = (10 * txn).saturating_sub(10 * choices.below(3) as u32) + txn + 1;
        all.push(Transaction { begun, ended: 10 * txn + 9, end: End::Committed, steps });
    }
    all
}

#[test]
#[ignore = "slow"]
fn verdicts_match_the_definitions_on_legal_histories_with_one_result_changed() {
    for kind in ObjectKind::ALL {
        let mut choices = Choices(11);
        let mut enumeration = Enumeration { kind, met: AnomalyCounts::new(), histories: 0 };
        let mut broken = 0;
        for _ in 0..150 {
            let all = legal_history(kind, &mut choices);
            enumeration.check_history(&all);
            assert_eq!(enumeration.met, AnomalyCounts::new(), "{}", lines(kind, &all));
            let mut changed = all.clone();
            for (txn, at) in (0..4).flat_map(|txn| (0..3).map(move |at| (txn, at))) {
                let Step::Read(key, seen) = &all[txn].steps[at] else { continue };
                let writes = all.iter().flat_map(|transaction| &transaction.steps);
                let values = writes.filter_map(|step| match step {
                    Step::Write(to, value) if to == key => Some(*value),
                    _ => None,
                });
                // In write order; a list has any number of them.
                let values: Vec<u8> = values.collect();
                let mut answers: Vec<Vec<u8>> = match kind {
                    ObjectKind::ListAppend => {
                        (0..=values.len()).map(|n| values[..n].to_vec()).collect()
                    }
                    ObjectKind::RwRegister => values.iter().map(|value| vec![*value]).collect(),
                };
                answers.retain(|answer| answer != seen);
                for answer in answers {
                    changed[txn].steps[at] = Step::Read(*key, answer);
                    enumeration.check_history(&changed);
                }
                changed[txn].steps[at] = all[txn].steps[at].clone();
            }
            broken += enumeration.met.values().sum::<u32>();
            enumeration.met.clear();
        }
        let histories = enumeration.histories;
        assert!(
            broken > 500 && broken < histories,
            "over 500, but not all, of {histories} histories must have an anomaly, got {broken}"
        );
    }
}

//! Isolation levels, compared with literal implementations of their definitions.
//!
//! ```text
//!   a few transactions, every answer that reads might give ──▶ judge = definition, for every level
//!
//!   serializable         some order of all, each reading what is there
//!   snapshot isolation   some order of starts and commits, each reading what was there at its start
//!   read committed       some order of versions in which ww and wr close no circle (Adya 1999)
//! ```
//!
//! The definitions try every order and share no code with the checker.

use super::papers::anomaly;
use splitbrain::checkers::history::isolation::{
    IsolationVerdict, Level, ObjectKind, check_isolation,
    parse::{read, read_with_initial},
};
use std::{collections::BTreeMap, fmt::Write};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Committed,
    Aborted,
    Unknown,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    Write(u8, u8),
    /// A list, or at most one value for a register.
    Read(u8, Vec<u8>),
}

#[derive(Clone, Debug)]
pub(super) struct Transaction {
    pub(super) begun: u32,
    pub(super) ended: u32,
    pub(super) end: End,
    pub(super) steps: Vec<Step>,
}

pub(super) type State = BTreeMap<u8, Vec<u8>>;

pub(super) fn apply_write(kind: ObjectKind, state: &mut State, key: u8, value: u8) {
    let values = state.entry(key).or_default();
    if kind == ObjectKind::RwRegister {
        values.clear();
    }
    values.push(value);
}

/// Executes a transaction on `state`. Returns the new state, or `None` if a read does not match.
pub(super) fn run(kind: ObjectKind, transaction: &Transaction, state: &State) -> Option<State> {
    let mut state = state.clone();
    for step in &transaction.steps {
        match step {
            Step::Write(key, value) => apply_write(kind, &mut state, *key, *value),
            Step::Read(key, seen) if transaction.end == End::Committed => {
                if state.get(key).map_or(&[][..], Vec::as_slice) != seen {
                    return None;
                }
            }
            Step::Read(..) => {}
        }
    }
    Some(state)
}

/// Whether the committed transactions, plus any subset of the indeterminate ones, have a serial
/// order that explains their reads.
fn has_serial_order(
    kind: ObjectKind,
    remaining: &[Transaction],
    state: &State,
    respects_real_time: bool,
) -> bool {
    if remaining.iter().all(|transaction| transaction.end != End::Committed) {
        return true;
    }
    (0..remaining.len()).any(|index| {
        let next = &remaining[index];
        let ended = |other: &Transaction| other.end == End::Committed && other.ended < next.begun;
        if next.end == End::Aborted || (respects_real_time && remaining.iter().any(ended)) {
            return false;
        }
        let mut rest = remaining.to_vec();
        rest.remove(index);
        run(kind, next, state)
            .is_some_and(|state| has_serial_order(kind, &rest, &state, respects_real_time))
    })
}

pub(super) fn writes(transaction: &Transaction, key: u8) -> bool {
    transaction.steps.iter().any(|step| matches!(step, Step::Write(to, _) if *to == key))
}

/// Whether some order of transaction starts and commits satisfies snapshot isolation. `open` has
/// the started transactions, each with the keys overwritten since its snapshot.
fn is_snapshot_isolated(
    kind: ObjectKind,
    waiting: &[Transaction],
    open: &[(Transaction, Vec<u8>)],
    state: &State,
) -> bool {
    let done = |transaction: &Transaction| transaction.end != End::Committed;
    if waiting.iter().all(done) && open.is_empty() {
        return true;
    }
    let starts = (0..waiting.len()).any(|place| {
        let next = &waiting[place];
        if next.end == End::Aborted || run(kind, next, state).is_none() {
            return false;
        }
        let (mut rest, mut open) = (waiting.to_vec(), open.to_vec());
        rest.remove(place);
        open.push((next.clone(), Vec::new()));
        is_snapshot_isolated(kind, &rest, &open, state)
    });
    starts
        || (0..open.len()).any(|place| {
            let (next, overwritten) = &open[place];
            if overwritten.iter().any(|key| writes(next, *key)) {
                return false;
            }
            let (mut state, mut open_after) = (state.clone(), open.to_vec());
            open_after.remove(place);
            for step in &next.steps {
                if let Step::Write(key, value) = step {
                    apply_write(kind, &mut state, *key, *value);
                    open_after.iter_mut().for_each(|(_, overwritten)| overwritten.push(*key));
                }
            }
            is_snapshot_isolated(kind, waiting, &open_after, &state)
        })
}

fn values_written(steps: &[Step], key: u8) -> Vec<u8> {
    let value = |step: &Step| match *step {
        Step::Write(to, value) if to == key => Some(value),
        _ => None,
    };
    steps.iter().filter_map(value).collect()
}

/// Whether no transaction reads its own later writes. From read committed up, a transaction must
/// also see its own earlier writes, and each writer's appends must appear in program order.
fn respects_program_order(kind: ObjectKind, all: &[Transaction], level: Level) -> bool {
    all.iter().filter(|reader| reader.end == End::Committed).all(|reader| {
        reader.steps.iter().enumerate().all(|(at, step)| {
            let Step::Read(key, seen) = step else { return true };
            let earlier = values_written(&reader.steps[..at], *key);
            let is_in_order = |writer: &Transaction| {
                let appends = values_written(&writer.steps, *key);
                let shown = seen.iter().copied().filter(|value| appends.contains(value));
                appends.starts_with(&shown.collect::<Vec<_>>())
            };
            let is_consistent = match kind {
                ObjectKind::RwRegister => earlier.is_empty() || earlier.last() == seen.last(),
                ObjectKind::ListAppend => seen.ends_with(&earlier) && all.iter().all(is_in_order),
            };
            !values_written(&reader.steps[at..], *key).iter().any(|value| seen.contains(value))
                && (is_consistent || level == Level::ReadUncommitted)
        })
    })
}

/// Whether some version order satisfies Adya's definition of `level`: no write cycle (G0) and, for
/// read committed, no aborted read, intermediate read or circular information flow (G1).
fn satisfies_adya(kind: ObjectKind, all: &[Transaction], level: Level) -> bool {
    let mut versions: Vec<(u8, u8, usize)> = Vec::new();
    for (writer, transaction) in all.iter().enumerate() {
        for step in &transaction.steps {
            if let Step::Write(key, value) = step {
                versions.push((*key, *value, writer));
            }
        }
    }
    let reads = all.iter().enumerate().filter(|(_, t)| t.end == End::Committed).flat_map(
        |(reader, transaction)| {
            transaction.steps.iter().filter_map(move |step| match step {
                Step::Read(key, seen) => Some((reader, *key, seen.clone())),
                Step::Write(..) => None,
            })
        },
    );
    let reads: Vec<(usize, u8, Vec<u8>)> = reads.collect();
    let writer = |key: u8, value: u8| {
        versions
            .iter()
            .find(|known| (known.0, known.1) == (key, value))
            .expect("the value was written")
            .2
    };
    let counts = |number: usize| {
        let seen =
            |read: &(usize, u8, Vec<u8>)| read.2.iter().any(|v| writer(read.1, *v) == number);
        match all[number].end {
            End::Committed => true,
            End::Aborted => false,
            End::Unknown => reads.iter().any(seen),
        }
    };
    let mut edges: Vec<(usize, usize)> = Vec::new();
    if level == Level::ReadCommitted {
        for (reader, key, seen) in &reads {
            if seen
                .iter()
                .any(|v| writer(*key, *v) != *reader && all[writer(*key, *v)].end == End::Aborted)
            {
                return false;
            }
            // The reader's own appends at the end of a list create no dependency.
            let others = seen.iter().rev().find(|value| writer(*key, **value) != *reader);
            let Some(value) = others else { continue };
            let from = writer(*key, *value);
            let last = all[from].steps.iter().rev().find_map(|step| match step {
                Step::Write(to, value) if to == key => Some(*value),
                _ => None,
            });
            if last != Some(*value) {
                return false;
            }
            edges.push((from, *reader));
        }
    }
    let mut orders = vec![edges];
    for key in 0..2 {
        let own: Vec<u8> = versions.iter().filter(|v| v.0 == key).map(|v| v.1).collect();
        let is_right = |order: &Vec<u8>| {
            let mut of_key = reads.iter().filter(|read| read.1 == key);
            kind == ObjectKind::RwRegister || of_key.all(|read| order.starts_with(&read.2))
        };
        let lawful: Vec<Vec<u8>> = permutations(&own).into_iter().filter(is_right).collect();
        orders = orders
            .iter()
            .flat_map(|edges| {
                lawful.iter().map(|order| {
                    let order: Vec<usize> =
                        order.iter().map(|v| writer(key, *v)).filter(|w| counts(*w)).collect();
                    let follow = order.windows(2).filter(|two| two[0] != two[1]);
                    edges.iter().copied().chain(follow.map(|two| (two[0], two[1]))).collect()
                })
            })
            .collect();
    }
    orders.iter().any(|edges| !has_cycle(all.len(), edges))
}

pub(super) fn permutations(values: &[u8]) -> Vec<Vec<u8>> {
    let Some((first, rest)) = values.split_first() else { return vec![Vec::new()] };
    let with = |less: Vec<u8>| {
        (0..=less.len()).map(move |place| {
            let mut more = less.clone();
            more.insert(place, *first);
            more
        })
    };
    permutations(rest).into_iter().flat_map(with).collect()
}

fn has_cycle(count: usize, edges: &[(usize, usize)]) -> bool {
    let mut left: Vec<usize> = (0..count).collect();
    loop {
        let is_free =
            |node: &usize| !edges.iter().any(|(from, to)| to == node && left.contains(from));
        let Some(place) = left.iter().position(is_free) else { return !left.is_empty() };
        left.remove(place);
    }
}

/// Decides by brute force whether the transactions satisfy an isolation level.
pub(super) fn satisfies_level(kind: ObjectKind, all: &[Transaction], level: Level) -> bool {
    let nothing = State::new();
    match level {
        Level::ReadUncommitted | Level::ReadCommitted => {
            respects_program_order(kind, all, level) && satisfies_adya(kind, all, level)
        }
        Level::SnapshotIsolation => is_snapshot_isolated(kind, all, &[], &nothing),
        Level::RepeatableRead | Level::Serializable => has_serial_order(kind, all, &nothing, false),
        Level::StrictSerializable => has_serial_order(kind, all, &nothing, true),
    }
}

/// Formats transactions as a history in JSON Lines, with one process per transaction.
pub(super) fn lines(kind: ObjectKind, all: &[Transaction]) -> String {
    let mut events: Vec<(u32, usize, &str)> = Vec::new();
    for (process, transaction) in all.iter().enumerate() {
        events.push((transaction.begun, process, "invoke"));
        let word = match transaction.end {
            End::Committed => "ok",
            End::Aborted => "fail",
            End::Unknown => "info",
        };
        events.push((transaction.ended, process, word));
    }
    events.sort_unstable();
    let mut text = String::new();
    for (_, process, word) in events {
        let steps = all[process].steps.iter().map(|step| match (step, kind) {
            (Step::Write(key, value), ObjectKind::ListAppend) => {
                format!("[\"append\",{key},{value}]")
            }
            (Step::Write(key, value), ObjectKind::RwRegister) => format!("[\"w\",{key},{value}]"),
            (Step::Read(key, _), _) if word != "ok" => format!("[\"r\",{key},null]"),
            (Step::Read(key, seen), ObjectKind::ListAppend) => format!("[\"r\",{key},{seen:?}]"),
            (Step::Read(key, seen), ObjectKind::RwRegister) => {
                let seen = seen.first().map_or("null".to_owned(), u8::to_string);
                format!("[\"r\",{key},{seen}]")
            }
        });
        let steps: Vec<String> = steps.collect();
        let steps = steps.join(",");
        _ = writeln!(text, "{{\"process\":{process},\"type\":\"{word}\",\"value\":[{steps}]}}");
    }
    text
}

/// A source of random choices that is the same on every machine.
pub(super) struct Choices(pub(super) u64);

impl Choices {
    /// Returns a pseudorandom number in `0..count`.
    pub(super) fn below(&mut self, count: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        ((self.0 >> 33) as usize) % count
    }
}

/// Generates two or three random transactions of one to three steps on two keys, with arbitrary
/// read results.
fn random_history(kind: ObjectKind, choices: &mut Choices) -> Vec<Transaction> {
    let count = 2 + choices.below(2);
    let mut shapes: Vec<Vec<(bool, u8)>> = Vec::new();
    let mut given = [Vec::new(), Vec::new()];
    let mut value = 0;
    for _ in 0..count {
        let steps = (0..=choices.below(3)).map(|_| (choices.below(2) == 0, choices.below(2) as u8));
        shapes.push(steps.collect());
    }
    let mut all: Vec<Transaction> = Vec::new();
    for shape in &shapes {
        let end = match choices.below(10) {
            0 => End::Aborted,
            1 => End::Unknown,
            _ => End::Committed,
        };
        let steps = shape.iter().map(|&(writes, key)| {
            value += 1;
            if writes {
                given[usize::from(key)].push(value);
            }
            if writes { Step::Write(key, value) } else { Step::Read(key, Vec::new()) }
        });
        all.push(Transaction { begun: 0, ended: 0, end, steps: steps.collect() });
    }
    // Most list reads are prefixes of one order, as in real logs.
    let orders = given.clone().map(|values| {
        let all = permutations(&values[..values.len().min(4)]);
        all[choices.below(all.len())].clone()
    });
    for step in all.iter_mut().flat_map(|transaction| &mut transaction.steps) {
        let Step::Read(key, seen) = step else { continue };
        let order = &orders[usize::from(*key)];
        *seen = match kind {
            ObjectKind::ListAppend => order[..choices.below(order.len() + 1)].to_vec(),
            ObjectKind::RwRegister => {
                order.get(choices.below(order.len() + 1)).copied().into_iter().collect()
            }
        };
    }
    let mut moments: Vec<usize> = (0..2 * count).map(|moment| moment / 2).collect();
    for place in (1..moments.len()).rev() {
        moments.swap(place, choices.below(place + 1));
    }
    for (moment, who) in (1..).zip(moments) {
        let transaction = &mut all[who];
        if transaction.begun == 0 { transaction.begun = moment } else { transaction.ended = moment }
    }
    all
}

#[test]
#[ignore = "slow"]
fn every_isolation_level_check_agrees_with_its_definition() {
    for kind in ObjectKind::ALL {
        let (mut choices, mut broken) = (Choices(7), BTreeMap::new());
        for round in 0..20_000 {
            let all = random_history(kind, &mut choices);
            let text = lines(kind, &all);
            let log = read(&text, kind).expect("the history is valid");
            for level in Level::ALL {
                let expected = satisfies_level(kind, &all, level);
                let verdict = check_isolation(&log, level).ruling;
                let is_satisfied = match &verdict {
                    IsolationVerdict::Holds | IsolationVerdict::NotExercised => true,
                    IsolationVerdict::Violated(anomaly) => {
                        *broken.entry((level, anomaly.name)).or_insert(0) += 1;
                        false
                    }
                    IsolationVerdict::Unknown(why) => panic!("{why}\n{text}"),
                };
                assert_eq!(
                    is_satisfied, expected,
                    "{kind:?} {level:?} in round {round}: {verdict:#?}\n{text}"
                );
            }
        }
        // Detects a generator that has stopped producing some cases.
        for level in Level::ALL.into_iter().skip(usize::from(kind == ObjectKind::RwRegister)) {
            assert!(
                broken.keys().any(|(known, _)| *known == level),
                "{kind:?} {level:?}: {broken:?}"
            );
        }
    }
}

/// A transaction's access to a key: a write of a value, or a read.
type Access = (usize, Option<usize>);

/// Simulates ten clients of a database with ten registers, and returns the history's events.
/// Transactions read at commit time or, with `reads_at_start`, under snapshot isolation.
fn simulate_database(
    choices: &mut Choices,
    count: usize,
    reads_at_start: bool,
) -> Vec<(usize, bool, String)> {
    let mut versions = vec![vec![(0_usize, None::<usize>)]; 10];
    let mut open: BTreeMap<usize, (Vec<Access>, Option<usize>)> = BTreeMap::new();
    let (mut events, mut commits, mut values, mut begun) = (Vec::new(), 0, 0, 0);
    let format_steps = |steps: &[Access], seen: &dyn Fn(usize) -> Option<usize>| {
        let formatted = steps.iter().map(|&(key, written)| match written {
            Some(value) => format!("[\"w\",{key},{value}]"),
            None => format!("[\"r\",{key},{}]", seen(key).map_or("null".into(), |v| v.to_string())),
        });
        formatted.collect::<Vec<_>>().join(",")
    };
    while begun < count || !open.is_empty() {
        let client = choices.below(10);
        let Some((steps, start)) = open.get_mut(&client) else {
            if begun < count {
                begun += 1;
                let mut keys: Vec<usize> =
                    (0..=choices.below(4)).map(|_| choices.below(10)).collect();
                keys.sort_unstable();
                keys.dedup();
                let steps = keys.into_iter().map(|key| {
                    values += 1;
                    (key, (choices.below(2) == 0).then_some(values))
                });
                let steps: Vec<_> = steps.collect();
                events.push((client, true, format_steps(&steps, &|_| None)));
                open.insert(client, (steps, None));
            }
            continue;
        };
        let Some(at) = *start else {
            *start = Some(commits);
            continue;
        };
        let at = if reads_at_start { at } else { commits };
        let is_late = |step: &Access| {
            step.1.is_some() && versions[step.0].last().is_some_and(|(commit, _)| *commit > at)
        };
        if steps.iter().any(is_late) {
            // The client retries.
            *start = None;
        } else {
            let seen = |key: usize| {
                versions[key]
                    .iter()
                    .rev()
                    .find(|(commit, _)| *commit <= at)
                    .and_then(|known| known.1)
            };
            events.push((client, false, format_steps(steps, &seen)));
            commits += 1;
            let written = steps.iter().filter(|step| step.1.is_some());
            written.for_each(|&(key, value)| versions[key].push((commits, value)));
            open.remove(&client);
        }
    }
    events
}

#[test]
#[ignore = "slow"]
fn isolation_checks_reach_a_verdict_on_register_histories_of_realistic_length() {
    let mut skewed = 0;
    for (reads_at_start, seed) in
        [false, true].into_iter().flat_map(|way| (0..4).map(move |n| (way, n)))
    {
        let mut text = String::new();
        for (client, is_begin, steps) in simulate_database(&mut Choices(seed), 300, reads_at_start)
        {
            let word = if is_begin { "invoke" } else { "ok" };
            _ = writeln!(text, "{{\"process\":{client},\"type\":\"{word}\",\"value\":[{steps}]}}");
        }
        let log = read(&text, ObjectKind::RwRegister).expect("the history is valid");
        for level in Level::ALL {
            match check_isolation(&log, level).ruling {
                IsolationVerdict::Holds => {}
                IsolationVerdict::Violated(anomaly) => {
                    assert!(reads_at_start && level > Level::SnapshotIsolation, "{anomaly:?}");
                    assert!(anomaly.members.len() <= 4, "{anomaly:?}");
                    skewed += 1;
                }
                other => panic!("{level:?} of {seed}: {other:?}"),
            }
        }
    }
    assert!(skewed >= 6, "{skewed}");
}

#[test]
fn a_witness_is_the_shortest_dependency_cycle_even_in_a_long_log() {
    let mut transactions = String::new();
    for value in 1..200 {
        let before: Vec<String> = (1..value).map(|value| value.to_string()).collect();
        _ = writeln!(transactions, "[:r x [{}]] [:append x {value}]\n", before.join(" "));
    }
    transactions += "[:append p 1] [:r q []]\n[:append q 2] [:r p []]";
    let anomaly = anomaly(ObjectKind::ListAppend, &transactions, Level::Serializable)
        .expect("the history has write skew");
    assert_eq!((anomaly.name, anomaly.members.len()), ("G2-item", 2));
    let kinds: Vec<&str> = anomaly.dependencies.iter().map(|one| one.kind).collect();
    assert_eq!(kinds, ["rw", "rw"]);
    assert_eq!(anomaly.members[0].words, "append \"p\" 1 · r \"q\" []");
}

#[test]
fn registers_may_have_initial_values() {
    let line = |process: u32, steps: &str| {
        let asked = steps.replace("[:r a 100]", "[:r a nil]").replace("[:r b 100]", "[:r b nil]");
        format!(
            "{{:process {process} :type :invoke :value [{asked}]}}\n\
             {{:process {process} :type :ok :value [{steps}]}}\n"
        )
    };
    let log = line(0, "[:r a 100] [:w a 90]") + &line(1, "[:r b 100]");
    let verdict = |log: &str, initial: Option<&str>| {
        let log =
            read_with_initial(log, ObjectKind::RwRegister, initial).expect("the history is valid");
        check_isolation(&log, Level::StrictSerializable).ruling
    };
    assert!(matches!(verdict(&log, None), IsolationVerdict::Violated(_)));
    assert!(
        matches!(verdict(&log, Some("{\"a\":100}")), IsolationVerdict::Violated(_)),
        "reading 100 from b must be a violation, because b has no initial value"
    );
    for initial in ["100", "{\"a\":100,\"b\":100}"] {
        assert_eq!(verdict(&log, Some(initial)), IsolationVerdict::Holds, "{initial}");
        let stale = log.clone() + &line(2, "[:r a 100]");
        assert!(
            matches!(verdict(&stale, Some(initial)), IsolationVerdict::Violated(_)),
            "{initial}"
        );
    }
    let again = log + &line(2, "[:w a 100]");
    assert!(
        matches!(verdict(&again, Some("100")), IsolationVerdict::Unknown(_)),
        "the verdict must be unknown, because the read of 100 is ambiguous"
    );
}

#[test]
fn a_transaction_whose_invocation_and_completion_list_different_writes_is_an_error() {
    let text = "{:process 0 :type :invoke :value [[:append x 1]]}\n\
                {:process 0 :type :ok :value [[:append x 11]]}";
    let errors = read(text, ObjectKind::ListAppend).expect_err("the typo is rejected");
    assert_eq!(errors[0].line, 2);
    let message =
        "`value` has `append \"x\" 11`, but its invocation in line 1 has `append \"x\" 1`";
    assert_eq!(errors[0].message, message);
}

#[test]
fn a_malformed_transaction_is_rejected_with_its_line() {
    let text = "{:process 0 :type :invoke :value [[:append x 1]]}\n{:process 1 :type :invoke :value 7}\n\
                {:process 2 :type :invoke :value [[:put x 1]]}\n{:process 3 :type :ok :value []}";
    let errors = read(text, ObjectKind::ListAppend).expect_err("the history has three errors");
    let lines: Vec<usize> = errors.iter().map(|error| error.line).collect();
    assert_eq!(lines, [2, 3, 4], "{errors:?}");
}

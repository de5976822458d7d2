//! The bank, the counter and unique ids against their definitions, on all small histories.
//!
//! The definitions compare all pairs of calls and sum all subsets of adds.

use super::{
    batch::{Batch, anomaly},
    enumerated::selections,
    files::{file, judge},
};
use serde_json::{Value as Json, json};

/// An operation's name, its argument, its outcome and its result.
type Operation = (&'static str, Json, &'static str, Json);

/// An operation with the times of its invocation and its completion.
struct Call<'o> {
    operation: &'o Operation,
    interval: (usize, usize),
}

impl Call<'_> {
    fn result_of(&self, function: &str) -> Option<&Json> {
        let (f, _, outcome, result) = self.operation;
        (*f == function && *outcome == "ok").then_some(result)
    }

    fn precedes(&self, other: &Self) -> bool {
        self.operation.2 == "ok" && self.interval.1 < other.interval.0
    }
}

fn format_calls(calls: &[Call<'_>]) -> String {
    let mut events = Vec::new();
    for (process, Call { operation: (f, argument, outcome, result), interval }) in (0..).zip(calls)
    {
        for (time, kind, value) in [(interval.0, "invoke", argument), (interval.1, outcome, result)]
        {
            let event =
                json!({"time": time, "process": process, "type": kind, "f": f, "value": value});
            events.push((time, event.to_string() + "\n"));
        }
    }
    events.sort();
    events.into_iter().map(|(_, line)| line).collect()
}

/// Returns every history that assigns one of `operations` to each time interval of a schedule.
fn histories<'o>(
    operations: &'o [Operation],
    schedules: &[&[(usize, usize)]],
) -> Vec<Vec<Call<'o>>> {
    let mut all = Vec::new();
    for schedule in schedules {
        for chosen in selections(schedule.len(), operations.len(), true) {
            let call = |(index, interval): (usize, &_)| Call {
                operation: &operations[index],
                interval: *interval,
            };
            all.push(chosen.into_iter().zip(*schedule).map(call).collect());
        }
    }
    all
}

/// Asserts that the checker's verdicts match the reference function `violations` on all histories,
/// and that each property both passes and fails at least once.
fn assert_verdicts_match<const N: usize>(
    arguments: &[&str],
    histories: &[Vec<Call<'_>>],
    violations: impl Fn(&[Call<'_>]) -> [bool; N],
) {
    let texts: Vec<String> = histories.iter().map(|calls| format_calls(calls)).collect();
    let results = Batch::new(&arguments.concat(), &texts).judge(arguments);
    let mut counts = [0; N];
    for ((calls, text), results) in histories.iter().zip(&texts).zip(&results) {
        let found: Vec<bool> = results.iter().map(|result| anomaly(result).is_some()).collect();
        assert_eq!(found, violations(calls), "{results:?}\n{text}");
        counts.iter_mut().zip(found).for_each(|(count, found)| *count += usize::from(found));
    }
    assert!(counts.iter().all(|count| (1..histories.len()).contains(count)), "{counts:?}");
}

const SEQUENTIAL: &[(usize, usize)] = &[(1, 2), (3, 4), (5, 6)];

/// Every way in which three calls can precede or overlap each other.
const SCHEDULES: [&[(usize, usize)]; 5] = [
    SEQUENTIAL,
    &[(1, 2), (3, 5), (4, 6)],
    &[(1, 3), (2, 4), (5, 6)],
    &[(1, 3), (2, 5), (4, 6)],
    &[(1, 4), (2, 5), (3, 6)],
];

#[test]
#[ignore = "slow"]
fn the_counter_checker_matches_a_brute_force_sum_over_subsets_of_adds() {
    let add = |amount: i64, outcome| ("add", json!(amount), outcome, json!(amount));
    let mut operations =
        vec![add(1, "ok"), add(-1, "ok"), add(2, "info"), add(-1, "info"), add(1, "fail")];
    operations.extend((-1..=2).map(|value| ("read", Json::Null, "ok", json!(value))));
    assert_verdicts_match(&["--model", "counter"], &histories(&operations, &SCHEDULES), |calls| {
        let is_add = |call: &&Call<'_>| call.operation.0 == "add" && call.operation.2 != "fail";
        let amount = |add: &Call<'_>| add.operation.1.as_i64().unwrap();
        let reads =
            || calls.iter().filter_map(|call| Some((call, call.result_of("read")?.as_i64()?)));
        let is_out_of_bounds = reads().any(|(read, value)| {
            let mut sums = vec![0];
            for add in calls.iter().filter(is_add).filter(|add| !read.precedes(add)) {
                let with: Vec<i64> = sums.iter().map(|sum| sum + amount(add)).collect();
                sums = if add.precedes(read) { with } else { [sums, with].concat() };
            }
            sums.iter().all(|sum| value < *sum) || sums.iter().all(|sum| value > *sum)
        });
        let decreases = calls.iter().filter(is_add).all(|add| amount(add) >= 0)
            && reads().any(|one| reads().any(|other| one.0.precedes(other.0) && other.1 < one.1));
        [is_out_of_bounds, decreases]
    });
}

#[test]
#[ignore = "slow"]
fn the_bank_checker_matches_a_brute_force_check_of_totals_and_overdrafts() {
    let transfer = json!({"from": "a", "to": "b", "amount": 1});
    let mut operations: Vec<Operation> = ["ok", "fail"]
        .map(|outcome| ("transfer", transfer.clone(), outcome, transfer.clone()))
        .into();
    operations.extend([
        ("read", Json::Null, "ok", json!({"a": 2, "b": 0})),
        ("read", Json::Null, "ok", json!([1, 1])),
        ("read", Json::Null, "ok", json!({"a": 1})),
        ("read", Json::Null, "ok", json!({"a": -1, "b": 3})),
        ("read", Json::Null, "info", json!({"a": -7})),
    ]);
    let all = histories(&operations, &[SEQUENTIAL, SCHEDULES[4]]);
    for initial in [None, Some(2)] {
        let arguments = ["--model", "bank", "--initial", "2"];
        assert_verdicts_match(&arguments[..if initial.is_some() { 4 } else { 2 }], &all, |calls| {
            let balances = |read: &Json| -> Vec<i64> {
                let values = read.as_array().into_iter().flatten();
                let values =
                    values.chain(read.as_object().into_iter().flat_map(|map| map.values()));
                values.map(|value| value.as_i64().unwrap()).collect()
            };
            let reads: Vec<Vec<i64>> =
                calls.iter().filter_map(|call| call.result_of("read")).map(balances).collect();
            let totals: Vec<i64> =
                reads.iter().map(|read| read.iter().sum()).chain(initial).collect();
            [
                totals.iter().min() != totals.iter().max(),
                reads.concat().iter().any(|balance| *balance < 0),
            ]
        });
    }
}

#[test]
#[ignore = "slow"]
fn the_unique_id_checker_matches_a_pairwise_comparison() {
    let generate = |outcome, id| ("generate", Json::Null, outcome, id);
    let operations = [
        generate("ok", json!(1)),
        generate("ok", json!("1")),
        generate("ok", json!([1, "a"])),
        generate("fail", json!(1)),
        generate("info", json!(1)),
    ];
    assert_verdicts_match(
        &["--model", "unique-ids"],
        &histories(&operations, &SCHEDULES),
        |calls| {
            let ids: Vec<&Json> =
                calls.iter().filter_map(|call| call.result_of("generate")).collect();
            [(0..ids.len()).any(|at| ids[..at].contains(&ids[at]))]
        },
    );
}

/// Formats sequential calls, each given as its operation, its argument and its result in EDN.
fn edn(calls: &[(&str, &str, &str)]) -> String {
    let lines = calls.iter().flat_map(|(f, argument, result)| {
        [("invoke", argument), ("ok", result)]
            .map(|(kind, value)| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n"))
    });
    lines.collect()
}

const TRANSFER: (&str, &str, &str) = ("transfer", "{:from 0 :to 1 :amount 5}", "nil");

#[test]
fn the_judge_command_detects_the_bank_counter_and_unique_id_models_and_names_their_anomalies() {
    let read = |value| ("read", "nil", value);
    let cases: [(&[_], _); 9] = [
        (&[read("{0 9, 1 0}"), TRANSFER, read("{0 4, 1 0}")], "bank.total: wrong-total"),
        (&[TRANSFER, ("audit", "nil", "9"), ("audit", "nil", "4")], "wrong-total"),
        (&[TRANSFER, read("{0 -1, 1 5}")], "negative-balance"),
        (&[("add", "2", "2"), read("1")], "counter-too-low"),
        (&[("add", "2", "2"), read("3")], "counter-too-high"),
        (&[("add", "2", "2"), read("2"), read("0")], "non-monotonic-read"),
        (&[("add", "[:a 2]", "[:a 2]"), ("read", "[:b nil]", "[:b 2]")], "counter-too-high"),
        (&[("generate", "nil", "{:a 1 :b 2}"), ("generate", "nil", "{:b 2 :a 1}")], "duplicate-id"),
        (&[("add", "2", "2"), read("[2 3]")], "linearizable"),
    ];
    for (calls, expected) in cases {
        let output = judge(&file("detected.edn", &edn(calls)), &[]);
        assert_eq!(output.code, Some(1), "{expected}: {}{}", output.stdout, output.stderr);
        assert!(output.stdout.contains(&format!("{expected}: ")), "{expected}: {}", output.stdout);
    }
}

#[test]
fn the_judge_command_options_set_the_initial_state_and_allow_overdrafts() {
    let bank = file("overdraft.edn", &edn(&[TRANSFER, ("read", "nil", "{0 -1, 1 5}")]));
    for (initial, code) in [("4", 0), ("{\"0\":4,\"1\":0}", 0), ("5", 1), ("much", 2)] {
        let output = judge(&bank, &["--allow-negative", "--initial", initial]);
        assert_eq!(output.code, Some(code), "{initial}: {}{}", output.stdout, output.stderr);
    }
    let counter = file("initial.edn", &edn(&[("add", "2", "2"), ("read", "nil", "12")]));
    assert_eq!(judge(&counter, &["--initial", "10"]).code, Some(0));
    assert_eq!(judge(&counter, &["--initial", "10", "--level", "serializable"]).code, Some(2));
}

#[test]
fn malformed_calls_are_rejected_with_their_line_numbers() {
    for (model, call, message) in [
        ("bank", ("read", "nil", "7"), ":2: a read of a bank returns all balances"),
        ("bank", ("read", "nil", "{0 1.5}"), ":2: 1.5 is not a 64-bit integer"),
        ("counter", ("add", ":one", ":one"), ":1: \"one\" is not a 64-bit integer"),
        ("counter", ("write", "1", "1"), ":1: `f` is \"write\""),
        ("unique-ids", ("generate", "nil", "nil"), ":2: a successful `generate` needs its id"),
    ] {
        let output = judge(&file("malformed.edn", &edn(&[call])), &["--model", model]);
        assert_eq!(output.code, Some(2));
        assert!(output.stderr.contains(message), "{message}: {}", output.stderr);
    }
}

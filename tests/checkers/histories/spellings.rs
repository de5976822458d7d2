//! A random history gets the same verdict in every accepted format.
//!
//! ```text
//!   calls ──▶ indexed · by line · per client · concatenated · logged on return · CSV · … ──▶ judge
//!   legal calls ──▶ skewed clocks · coarse clocks ──▶ never violated
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use super::{
    files::{file, judge},
    generated::Lcg,
};
use serde_json::{Value as Json, json};

const PROCESSES: u64 = 3;
const EPOCH_MS: u64 = 1_772_362_800_000;

#[derive(Clone, Debug)]
struct Call {
    process: u64,
    f: &'static str,
    key: Json,
    argument: Json,
    returned: Json,
    outcome: &'static str,
    /// Milliseconds; no two events of a history have the same time.
    times: [u64; 2],
}

/// Generates random calls that take effect atomically on two registers, except that a read is stale
/// with probability `stale_tenths` / 10.
fn random_calls(rng: &mut Lcg, is_transactional: bool, stale_tenths: u64) -> Vec<Call> {
    let (mut calls, mut versions) = (Vec::new(), [vec![Json::Null], vec![Json::Null]]);
    let mut idle_from = [0; PROCESSES as usize];
    for step in 0..12 {
        let (effect, process) = (100 * (step + 3), (step + rng.below(2)) % PROCESSES);
        // The last two digits make times distinct.
        let start = (effect - 100 * (1 + rng.below(2))).max(idle_from[process as usize]);
        let end = effect + 100 * rng.below(2);
        if start > effect {
            continue;
        }
        idle_from[process as usize] = end + 100;
        let key = rng.below(2) as usize;
        let (is_write, known) = (rng.below(2) == 0, &mut versions[key]);
        let outcome = ["fail", "info", "ok", "ok", "ok", "ok"][rng.below(6) as usize];
        let (f, argument, returned) = if is_write {
            known.extend((outcome != "fail").then(|| json!(step + 1)));
            ("write", json!(step + 1), json!(step + 1))
        } else {
            let behind = usize::from(rng.below(10) < stale_tenths && known.len() > 1);
            ("read", Json::Null, known[known.len() - 1 - behind].clone())
        };
        let (key, times) = (json!(["x", "y"][key]), [start + step, end + 50 + step]);
        calls.push(if is_transactional {
            let [argument, returned] =
                [argument, returned].map(|value| json!([[&f[..1], key, value]]));
            Call { process, f: "txn", key: Json::Null, argument, returned, outcome, times }
        } else {
            Call { process, f, key, argument, returned, outcome, times }
        });
    }
    calls
}

/// Returns each call's invocation followed by its completion, as JSON with times in milliseconds.
fn events(calls: &[Call]) -> Vec<Json> {
    let both = |call: &Call| {
        let Call { process, f, key, times, .. } = call;
        [("invoke", &call.argument, times[0]), (call.outcome, &call.returned, times[1])].map(
            |(kind, value, time)| {
                json!({"time_ms": time, "process": process, "type": kind, "f": f, "key": key, "value": value})
            },
        )
    };
    calls.iter().flat_map(both).collect()
}

fn sorted(mut events: Vec<Json>, field: &str) -> Vec<Json> {
    events.sort_by_key(|event| event[field].as_u64());
    events
}

fn lines(records: &[Json]) -> String {
    records.iter().map(|record| format!("{record}\n")).collect()
}

fn edited(events: &[Json], edit: impl Fn(&mut Json, usize)) -> Vec<Json> {
    let mut events = events.to_vec();
    events.iter_mut().enumerate().for_each(|(index, event)| edit(event, index));
    events
}

fn remove_field(event: &mut Json, field: &str) -> Json {
    event.as_object_mut().unwrap().remove(field).unwrap()
}

fn shuffled(mut records: Vec<Json>, rng: &mut Lcg) -> Vec<Json> {
    for last in 1..records.len() {
        records.swap(last, rng.below(last as u64 + 1) as usize);
    }
    records
}

fn csv(records: &[Json], delimiter: &str) -> String {
    let names: Vec<&str> = records[0].as_object().unwrap().keys().map(String::as_str).collect();
    let cell = |value: &Json| match value {
        Json::Null => String::new(),
        Json::String(text) => text.clone(),
        Json::Number(number) => number.to_string(),
        other => format!("\"{}\"", other.to_string().replace('"', "\"\"")),
    };
    let row = |record: &Json| names.iter().map(|name| cell(&record[name])).collect::<Vec<_>>();
    let rows: String = records.iter().map(|record| row(record).join(delimiter) + "\r\n").collect();
    format!("{}\r\n{rows}", names.join(delimiter))
}

/// A format's name, its files and the options that it needs.
type Format = (&'static str, Vec<String>, &'static [&'static str]);

/// Rewrites an event in another logging convention, with fields such as `@timestamp` and
/// `clientId`.
fn use_other_field_names(event: &mut Json, _: usize) {
    let time = remove_field(event, "time_ms").as_u64().unwrap();
    event["@timestamp"] =
        json!(format!("2026-03-01T12:00:{:02}.{:03}+01:00", time / 1000, time % 1000));
    event["clientId"] = json!(format!("worker-{}", remove_field(event, "process")));
    event["op"] = json!(
        remove_field(event, "f").as_str().unwrap().replace("read", "GET").replace("write", "Put")
    );
    event["object"] = remove_field(event, "key");
    event["event"] = json!(remove_field(event, "type").as_str().unwrap().replace("invoke", "call"));
}

/// Formats the events with each value wrapped in a JSON object, whose field order varies.
fn with_objects(events: &[Json]) -> String {
    let wrapped = edited(events, |event, _| {
        let value =
            if event["f"] == "txn" { &mut event["value"][0][2] } else { &mut event["value"] };
        if !value.is_null() {
            *value = json!({"a": 0.5, "b": [value]});
        }
    });
    let line = |event: &Json| match event["type"] == "invoke" {
        true => format!("{event}\n"),
        false => format!("{event}\n")
            .replace(r#""a":0.5,"#, "")
            .replace("]}]]", r#"],"a":5e-1}]]"#)
            .replace("]}}", r#"],"a":0.50}}"#),
    };
    wrapped.iter().map(line).collect()
}

/// Returns the same calls in each supported file format and field naming.
fn formats(calls: &[Call], rng: &mut Lcg) -> Vec<Format> {
    let on_return = {
        let mut calls = calls.to_vec();
        calls.sort_by_key(|call| call.times[1]);
        events(&calls)
    };
    let in_order = sorted(events(calls), "time_ms");
    let untimed = edited(&in_order, |event, _| _ = remove_field(event, "time_ms"));
    let indexed = edited(&untimed, |event, index| event["index"] = json!(index));
    let of = |process: u64| {
        in_order.iter().filter(|event| event["process"] == process).cloned().collect()
    };
    let clients: Vec<Vec<Json>> = (0..PROCESSES).map(of).collect();
    let each = |edit: fn(&mut Json, usize)| {
        clients.iter().map(|client| lines(&edited(client, edit))).collect::<Vec<_>>()
    };
    let unix = edited(&on_return, |event, _| {
        let time = EPOCH_MS + remove_field(event, "time_ms").as_u64().unwrap();
        event["time"] =
            serde_json::from_str(&format!("{}.{:03}", time / 1000, time % 1000)).unwrap();
        event["thread"] =
            json!(140_000_000_000_000 + remove_field(event, "process").as_u64().unwrap());
    });
    let nested = edited(&on_return, |event, _| {
        event["meta"] =
            json!({"who": remove_field(event, "process"), "when": remove_field(event, "time_ms")});
    });
    let whole = |call: &Call| {
        json!({
            "client": call.process, "op": call.f, "key": call.key,
            "input": call.argument, "output": call.returned,
            "status": call.outcome, "start": EPOCH_MS + call.times[0], "end": EPOCH_MS + call.times[1],
        })
    };
    let whole = shuffled(calls.iter().map(whole).collect(), rng);
    let noisy = on_return
        .iter()
        .map(|line| format!("[INFO] tick\n{{\"msg\":\"up\",\"pid\":7}}\napp | {line}\n"));
    let edn = lines(&on_return).replace("\":", " ").replace("{\"", "{:").replace("null", "nil");
    let edn = ["key", "process", "time_ms", "type", "value"]
        .iter()
        .fold(edn, |edn, name| edn.replace(&format!("\"{name} "), &format!(":{name} ")));
    let one = |name, text: String| (name, vec![text], &[][..]);
    vec![
        one("by line", lines(&untimed)),
        one("by index", lines(&shuffled(indexed, rng))),
        one("by time", lines(&shuffled(in_order.clone(), rng))),
        one("logged on return", lines(&on_return)),
        one("concatenated", each(|event, index| event["index"] = json!(index)).concat()),
        ("per client", each(|_, _| {}), &[]),
        (
            "per anonymous client",
            each(|event, _| _ = remove_field(event, "process")),
            &["--files", "per-client"],
        ),
        ("rotated", in_order.rchunks(7).map(lines).collect(), &["--files", "one"]),
        one("other spellings", lines(&edited(&on_return, use_other_field_names))),
        one("Unix seconds", serde_json::to_string_pretty(&unix).unwrap()),
        (
            "nested",
            vec![lines(&nested)],
            &["--field", "process=meta.who", "--field", "time=meta.when"],
        ),
        one("objects as values", with_objects(&on_return)),
        one("whole calls", lines(&whole)),
        one("CSV of calls", format!("Run 7\r\n\r\n{}", csv(&whole, ";"))),
        one("CSV of events", csv(&on_return, ",")),
        one("among other lines", noisy.collect()),
        one("EDN", edn),
    ]
}

/// Writes `texts` to files, runs `splitbrain judge` on them, and returns the exit code and output.
fn judge_output(folder: &str, texts: &[String], options: &[&str]) -> (i32, String) {
    let paths: Vec<_> = (0..)
        .zip(texts)
        .map(|(index, text)| file(&format!("{folder}/{index}.log"), text))
        .collect();
    let others = paths[1..].iter().map(|path| path.to_str().unwrap());
    let output = judge(&paths[0], &others.chain(options.iter().copied()).collect::<Vec<_>>());
    (output.code.unwrap(), output.stdout + &output.stderr)
}

fn level_option(is_transactional: bool) -> [&'static str; 2] {
    ["--level", if is_transactional { "strict-serializable" } else { "linearizable" }]
}

#[test]
#[ignore = "slow"]
fn a_history_gets_the_same_verdict_in_every_file_format() {
    let (mut numbers, mut codes) = (Lcg(7), [[0; 4]; 2]);
    for case in 0..24 {
        let is_transactional = case % 2 == 1;
        let calls = random_calls(&mut numbers, is_transactional, 8);
        let mut first = None;
        for (name, texts, options) in formats(&calls, &mut numbers) {
            let (code, output) = judge_output(
                "spellings",
                &texts,
                &[options, &level_option(is_transactional)].concat(),
            );
            assert_ne!(code, 2, "case {case}, {name}: {output}\n{}", texts.concat());
            assert_eq!(
                code,
                *first.get_or_insert(code),
                "case {case}, {name}: {output}\n{}",
                texts.concat()
            );
        }
        codes[usize::from(is_transactional)][first.unwrap() as usize] += 1;
    }
    assert!(codes.iter().all(|counts| counts[0] >= 2 && counts[1] >= 2), "{codes:?}");
}

#[test]
#[ignore = "slow"]
fn skewed_and_coarse_clocks_never_make_a_legal_history_a_violation() {
    let (mut numbers, mut withdrawn) = (Lcg(11), 0);
    for case in 0..40 {
        let (is_transactional, options) = (case % 2 == 1, level_option(case % 2 == 1));
        let calls = random_calls(&mut numbers, is_transactional, 0);
        let offsets = [0, 600, numbers.below(600)];
        let retimed = |time: &dyn Fn(u64, usize) -> u64| {
            [lines(&edited(&events(&calls), |event, _| {
                let process = event["process"].as_u64().unwrap() as usize;
                event["time_ms"] = json!(time(event["time_ms"].as_u64().unwrap(), process));
            }))]
        };
        let skewed = retimed(&|time, process| time + offsets[process]);
        let (code, output) =
            judge_output("skewed", &skewed, &[&options[..], &["--clock-skew", "600ms"]].concat());
        assert!(code == 0 || code == 3, "case {case}: {output}");
        if judge_output("skewed", &skewed, &options).0 == 1 {
            assert!(output.contains("within the clock skew of 600ms"), "case {case}: {output}");
            withdrawn += 1;
        }
        let (code, output) = judge_output("skewed", &retimed(&|time, _| time / 700), &options);
        assert!(code == 0 || code == 3, "case {case}: {output}");
    }
    assert!(withdrawn >= 5, "{withdrawn}");
}

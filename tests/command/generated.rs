//! Fuzzing: our parsers neither panic nor hang on generated inputs.
//!
//! ```text
//!   samples ──delete, duplicate, insert─────▶ scenario · study · quantity · history · facts · part
//!                                                              └──▶ value │ error, within the timeout
//! ```
//!
//! The inputs are seeded, so a failure is reproducible. A parser that hangs never returns, so a
//! watchdog thread reports its input.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::amount::{amount, rng_seed};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use splitbrain::{
    base::{
        quantity::{Exponent, Offset, PartsPerMillion, Probability, Rate},
        text::{encoding, source::EditedText},
        time::{Duration, Time},
    },
    checkers::history::{
        Model,
        isolation::{self, ObjectKind},
        parse::{
            events::{CasFail, read},
            facts,
        },
    },
    scenario::{load::load, registry::Registry},
    search::merge::merge,
    study::file as study,
};
use std::{
    fs,
    io::Write,
    path::Path,
    process::Command,
    sync::mpsc::{Receiver, RecvTimeoutError, channel},
};

/// The time limit per input on a busy machine; a parser needs less than a second for any.
const PARSE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

const QUANTITIES: [&str; 8] =
    ["1.5ms", "-200ppm", "0.1 %", "50/s", "1s500ms", "1,000s", "+5ms", "184467440737095516150h"];
/// The same calls as JSON, as EDN, and on the console of Jepsen.
const HISTORIES: [&str; 3] = [
    r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"time":10,"process":0,"type":"ok","f":"write","value":1}
{"index":2,"time":20,"process":1,"type":"invoke","f":"cas","value":[1,2]}
{"index":3,"time":30,"process":1,"type":"fail","f":"cas","value":[1,2]}
"#,
    "[{:index 0, :time 0, :process 0, :type :invoke, :f :write, :value 1}
 {:index 1, :time 10, :process 0, :type :ok, :f :write, :value 1}
 {:index 2, :time 20, :process :nemesis, :type :info, :f :start, :value #{\"n1\" 2.5e3}}]
",
    "INFO  jepsen.util - 0  :invoke  :write  1
INFO  jepsen.util - 0  :ok  :write  1
INFO  jepsen.util - 1  :invoke  :cas  [1 2]
",
];
const TRANSACTIONS: &str = r#"{"process":0,"type":"invoke","f":"txn","value":[["append",8,1],["r",8,null]]}
{"process":0,"type":"ok","f":"txn","value":[["append",8,1],["r",8,[1]]]}
"#;
const FACTS: &str = r#"{"nodes":["shop","bank"],"checks":["AtomicCommit"]}
{"time":0,"node":"shop","states":{"Voted":[7,"Yes"]}}
{"time":2,"client":0,"operation":7,"asks":{"Read":{"key":1}}}
{"time":5,"node":"bank","event":"crashed"}
{"time":9,"node":"bank","replays":{"Voted":[7,"Yes"]}}
{"time":9,"operation":7,"hears":{"Ok":5}}
"#;
/// Tokens that are likely to break a parser when they are misplaced.
const DISRUPTIVE_TOKENS: [&str; 24] = [
    "\"",
    "'",
    "(",
    ")",
    "[",
    "]",
    "{",
    "}",
    ",",
    ":",
    "\\",
    "/*",
    "//",
    "r#\"",
    "#!",
    "\u{feff}",
    "\u{a0}",
    "“",
    "-",
    "9999999999999999999999",
    "\0",
    "é",
    "🦀",
    "\n",
];

/// Returns `sample` after one to five random deletions, duplications or token insertions.
fn mutate(random: &mut ChaCha8Rng, sample: &str) -> String {
    let mut text = sample.to_owned();
    for _ in 0..random.random_range(1..6) {
        let mut place = |text: &str| {
            let place = random.random_range(0..=text.len());
            (0..=place).rev().find(|place| text.is_char_boundary(*place)).unwrap()
        };
        let (one, other) = (place(&text), place(&text));
        let (from, to) = (one.min(other), one.max(other).min(one.min(other) + 200));
        let to = (from..=to).rev().find(|place| text.is_char_boundary(*place)).unwrap();
        match random.random_range(0..4) {
            0 => drop(text.drain(from..to)),
            1 => text = text[..to].to_owned() + &text[from..],
            _ => text.insert_str(
                from,
                DISRUPTIVE_TOKENS[random.random_range(0..DISRUPTIVE_TOKENS.len())],
            ),
        }
    }
    text
}

/// Prints the latest input and exits the process if no new one arrives within `PARSE_TIMEOUT`.
fn watchdog(inputs: &Receiver<String>) {
    let mut latest = String::new();
    loop {
        match inputs.recv_timeout(PARSE_TIMEOUT) {
            Ok(input) => latest = input,
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                // The test harness captures output until a test ends.
                _ = writeln!(std::io::stderr(), "a parser hangs at this input:\n{latest}");
                std::process::exit(1);
            }
        }
    }
}

/// The parsers, and the samples that are mutated for each. A parser returns whether it rejects a
/// text; the number selects the kind of object.
type Parser<'a> = (&'a str, Vec<String>, Box<dyn Fn(&str, usize) -> bool + 'a>);

/// Feeds `text` to the parsers of times, rates and other quantities, which must not panic. Returns
/// whether the duration parser rejects it.
fn rejects_quantity(text: &str) -> bool {
    _ = (text.parse::<Time>(), text.parse::<Probability>(), text.parse::<Rate>());
    _ = (text.parse::<Offset>(), text.parse::<PartsPerMillion>(), text.parse::<Exponent>());
    text.parse::<Duration>().is_err()
}

/// Returns each parser to fuzz: its name, valid sample inputs, and a function that returns whether
/// it rejects an input.
fn parsers(registry: &Registry) -> Vec<Parser<'_>> {
    let home = Path::new(env!("CARGO_MANIFEST_DIR"));
    let sample = |path: &str| fs::read_to_string(home.join(path)).unwrap();
    let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let scenarios = vec![
        sample("scenarios/two_phase_commit/coordinator_dies_in_the_window.ron"),
        sample("scenarios/quorum/swarm.ron"),
    ];
    let sweep = ["sweep", "scenarios/two_phase_commit/happy_path.ron", "-n", "300"];
    let mut part = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    part.current_dir(home).args(sweep).args(["--partition", "slice:1/1", "--format", "jsonl"]);
    let part = String::from_utf8(part.output().unwrap().stdout).unwrap();
    let history = |text: &str, nth: usize| {
        read(text, Model::ALL[nth % Model::ALL.len()], CasFail::Unknown).is_err()
    };
    let transactions = |text: &str, nth: usize| {
        let kind =
            if nth.is_multiple_of(2) { ObjectKind::ListAppend } else { ObjectKind::RwRegister };
        isolation::parse::read(text, kind).is_err()
    };
    vec![
        (
            "scenario",
            scenarios,
            Box::new(|text, _| load(registry, "generated", &EditedText::new(text)).is_err()),
        ),
        (
            "study",
            vec![sample("scenarios/studies/abort_by_loss.ron")],
            Box::new(|text, _| study::load(text).is_err()),
        ),
        ("quantity", texts(&QUANTITIES), Box::new(|text, _| rejects_quantity(text))),
        ("history", texts(&HISTORIES), Box::new(history)),
        ("transactions", texts(&[TRANSACTIONS]), Box::new(transactions)),
        ("facts", texts(&[FACTS]), Box::new(|text, _| facts::read(text).is_err())),
        (
            "part",
            vec![part],
            Box::new(|text, _| merge(&[("part".to_owned(), text.to_owned())]).is_err()),
        ),
    ]
}

/// Feeds `count` mutated inputs to the parsers. Asserts that each accepts some and rejects some.
fn fuzz_parsers(count: usize) {
    let registry = Registry::built_in();
    let parsers = parsers(&registry);
    let mut random = ChaCha8Rng::seed_from_u64(rng_seed(27));
    let mut refused = vec![0; parsers.len()];
    std::thread::scope(|scope| {
        let (inputs, watched) = channel();
        scope.spawn(move || watchdog(&watched));
        for nth in 0..count {
            let (which, turn) = (nth % parsers.len(), nth / parsers.len());
            let (_, samples, refuses) = &parsers[which];
            let text = mutate(&mut random, &samples[turn % samples.len()]);
            inputs.send(text.clone()).unwrap();
            refused[which] += usize::from(refuses(&text, turn / samples.len()));
            if nth % 16 == 0 {
                let bytes = (0..random.random_range(0..64)).map(|_| random.random());
                _ = encoding::decode_bytes(bytes.collect::<Vec<u8>>());
            }
        }
    });
    for ((name, ..), refused) in parsers.iter().zip(refused) {
        let total = count / parsers.len();
        assert!(
            0 < refused && refused < total,
            "{name}: expected some but not all inputs to be rejected, got {refused} of {total}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn parsers_neither_panic_nor_hang_on_fuzzed_input() {
    fuzz_parsers(amount(8_000, 50_000));
}

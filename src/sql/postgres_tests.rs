//! The differential test: random schedules give the same answers on the engine and on PostgreSQL.
//!
//! ```text
//!   seed ──▶ Schedule ──▶ engine ──▶ rows, counts, waits, SQLSTATEs ──┐
//!                    └──▶ server, or its answers in recorded.txt ─────┴─▶ compared after each step
//! ```
//!
//! `tests/postgresql/differential.sh` starts a server and runs the live test; with
//! `SPLITBRAIN_BLESS=1` it also records the answers that the other tests replay.
//!
//! Where two waiting sessions resume together, either may go first, and likewise where two begin to
//! wait together. A foreign key may meet referencing rows in any order. The engine's other
//! choices are off. Where a transaction reuses a freed unique key, the live test accepts the
//! answers of either of two plans (see `check_live`).
//!
//! A comparison ends early where the server's answer depends on its timing or its plan:
//! - Two statements resume together, one of them takes several locks, and neither order fits.
//! - A statement without `ORDER BY` writes or locks several rows, the server may visit them in
//!   another order (after an update or in a join), and it waits, fails or changes a unique key.
//! - The planner reduces a `CASE`, `coalesce` or `||` over columns to a constant that does not fit its
//!   column, so a statement fails that would wait or write no row.
//! - At serializable, only one side reports 40001. What the engine commits must still equal a
//!   serial order, so this level draws no sequences, `SKIP LOCKED` or `pg_try_advisory_xact_lock`.
//!   The server checks constraints outside the snapshot, so a schedule that relies on this needs
//!   no serial order (see `locking::reused_key` and `locking::freed_parent`).
//!
//! The generator avoids other results that depend on the plan: an error inside a condition, `LIMIT`
//! without a total order, and the choice among equal values such as 1.0 and 1.00.
//!
//! One difference is ignored: the engine treats `timestamp` as `timestamptz`, and prints `+00`.

mod client;
mod derived;
mod expressions;
mod hermitage;
mod locking;
mod model;
mod quoting;
mod references;
mod schedule;
mod server;
mod statements;
mod tables;
mod transactions;

use super::Isolation;
use crate::base::{
    amount::{amount, has_fixed_seeds, rng_seed},
    digest::hash_text,
};
use model::Model;
use schedule::{LEVELS, Schedule, Step, Transcript};
use server::{INDEX_SCANS, NESTED_LOOPS, Server};
use std::collections::BTreeMap;
use transactions::draw_schedule;

const RECORDED_PATH: &str = "tests/postgresql/recorded.txt";
const RECORDED_SEEDS: u64 = 100;
/// The live test prints at most this many disagreements in full.
const SHOWN_MAX: usize = 5;

/// How often each outcome occurred.
type Tally = BTreeMap<String, usize>;

/// Checks that the SQL engine reproduces PostgreSQL's results (`theirs`) for some of the decisions
/// that the server is free to make. At the serializable level, its commits must also be serializable.
fn check(schedule: &Schedule, theirs: &[String], tally: &mut Tally) -> Result<(), String> {
    let mut bits = 0;
    let mut bit_count = 0;
    let mut best = None;
    while bits < 1 << bit_count {
        let run = || {
            let mut model = Model::new(schedule, bits);
            (schedule.run(&mut model), model)
        };
        let (ours, model) = std::panic::catch_unwind(run).map_err(|_| "the engine panicked")?;
        let escapes_snapshot = model.has_reused_key || model.has_removed_freed_parent;
        let is_serializable = schedule.level == Isolation::Serializable && !escapes_snapshot;
        if is_serializable && !model.has_serial_order(schedule.tables.len()) {
            return Err(schedule.describe(&ours, theirs, usize::MAX)
                + "no serial order gives these answers");
        }
        let agreeing = ours.lines.iter().zip(theirs).take_while(|(a, b)| a == b).count();
        bit_count = if agreeing == theirs.len() { 0 } else { bit_count.max(model.decisions.used) };
        if best.as_ref().is_none_or(|(most, _, _)| agreeing > *most) {
            best = Some((agreeing, model, ours));
        }
        bits += 1;
    }
    let (_, model, ours) = best.expect("the engine has run");
    *tally.entry("two resume".into()).or_default() += model.decisions.races;
    *tally.entry("reused key".into()).or_default() += usize::from(model.has_reused_key);
    *tally.entry("freed parent".into()).or_default() += usize::from(model.has_removed_freed_parent);
    compare(schedule, &ours, theirs, tally)
}

/// Like `check`, with the answers of a live server.
///
/// A transaction that reuses a freed unique key sees two rows with that key. The server's joins
/// stop at the first, which depends on the plan, so the engine may also agree with nested loops.
fn check_live(server: &mut Server, schedule: &Schedule, tally: &mut Tally) -> Result<(), String> {
    check(schedule, &server.run(schedule), tally).or_else(|difference| {
        let reuses_key = std::panic::catch_unwind(|| {
            let mut model = Model::new(schedule, 0);
            schedule.run(&mut model);
            model.has_written_freed_key
        });
        if schedule.level == Isolation::ReadCommitted || !reuses_key.unwrap_or(false) {
            return Err(difference);
        }
        *tally.entry("nested loops".into()).or_default() += 1;
        check(schedule, &server.run_with(NESTED_LOOPS, schedule), tally).map_err(|_| difference)
    })
}

/// Compares the engine's results with PostgreSQL's step by step, and counts steps, waits and errors
/// in `tally`. Stops early, without an error, at a known kind of difference such as a race.
fn compare(
    schedule: &Schedule,
    ours: &Transcript,
    theirs: &[String],
    tally: &mut Tally,
) -> Result<(), String> {
    let mut count = |name: &str| *tally.entry(name.into()).or_default() += 1;
    let mut end = if ours.cut.is_some() { "cut: row order" } else { "complete" }.to_owned();
    for (number, (line, other)) in ours.comparable().iter().zip(theirs).enumerate() {
        let has_no_zone = || {
            ["timestamp '", "timestamp,", "timestamp)"]
                .iter()
                .any(|pattern| text(schedule).contains(pattern))
        };
        if line != other && !(line.replace("+00", "") == other.replace("+00", "") && has_no_zone())
        {
            if fails_in_planner(&schedule.steps[ours.order[number]], line, other) {
                end = "cut: constant folding".into();
                break;
            }
            let victims = |line: &str| -> Vec<String> {
                line.split("; ")
                    .filter(|result| result.ends_with("!40001"))
                    .map(Into::into)
                    .collect()
            };
            if schedule.level != Isolation::Serializable || victims(line) == victims(other) {
                if ours.races.contains(&number) {
                    end = "cut: race".into();
                    break;
                }
                return Err(schedule.describe(ours, theirs, number + 1));
            }
            let side = if victims(line).is_empty() { "the server" } else { "the engine" };
            end = format!("cut: 40001 from {side}");
            break;
        }
        count("steps");
        let answers = line.split("; ").filter_map(|part| part.get(3..));
        answers.filter(|result| result.starts_with('!') || *result == "waits").for_each(&mut count);
    }
    count(&end);
    Ok(())
}

/// Whether PostgreSQL rejected a constant as too long or out of range while planning a write,
/// whereas the engine changed no row or blocked.
fn fails_in_planner(step: &Step, ours: &str, theirs: &str) -> bool {
    let Step { session, sql, .. } = step;
    let is_rejected = |code: &&str| theirs.starts_with(&format!("{session}: !{code}"));
    !sql.starts_with("SELECT")
        && ["CASE", "coalesce", "||"].iter().any(|word| sql.contains(word))
        && ["0", "waits"].iter().any(|answer| ours == format!("{session}: {answer}"))
        && ["22001", "22003"].iter().any(is_rejected)
}

/// Formats the header line of a test case in the file of recorded results. It includes a hash of
/// the SQL, so that a change in the generator is detected.
fn heading(schedule: &Schedule, seed: u64) -> String {
    format!("# {:?} {seed} {:08x}", schedule.level, hash_text(&text(schedule)) as u32)
}

/// Returns all the SQL of a schedule: its DDL, its initial rows and its statements.
fn text(schedule: &Schedule) -> String {
    let steps: String = schedule.steps.iter().map(Step::with_values).collect();
    format!("{}{}{steps}", schedule.definitions, schedule.seed_rows)
}

fn recorded_path() -> std::path::PathBuf {
    std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(RECORDED_PATH)
}

/// Runs the generated schedules of an isolation level on the engine, and asserts that the results
/// match those recorded from PostgreSQL.
fn replay(level: Isolation) {
    let recorded = std::fs::read_to_string(recorded_path()).unwrap();
    let mut lines = recorded.lines();
    let mut tally = Tally::new();
    let mut recorded_steps = 0;
    for seed in 0..RECORDED_SEEDS {
        let schedule = draw_schedule(level, seed);
        let heading = heading(&schedule, seed);
        assert!(
            lines.any(|line| line == heading),
            "the generator has changed; run SPLITBRAIN_BLESS=1 tests/postgresql/differential.sh"
        );
        let theirs = lines.clone().take_while(|line| !line.starts_with('#'));
        let theirs: Vec<_> = theirs.map(String::from).collect();
        recorded_steps += theirs.len();
        let result = check(&schedule, &theirs, &mut tally);
        result.unwrap_or_else(|difference| panic!("{heading}\n{difference}"));
    }
    assert!(
        tally["steps"] * 10 >= recorded_steps * 7,
        "at least 70% of the recorded steps must be compared: {tally:?}"
    );
    assert!(tally["waits"] >= 10 && tally["!23503"] >= 10 && tally["two resume"] > 0, "{tally:?}");
}

#[test]
fn read_committed_gives_the_recorded_answers() {
    replay(Isolation::ReadCommitted);
}

#[test]
fn repeatable_read_gives_the_recorded_answers() {
    replay(Isolation::RepeatableRead);
}

#[test]
fn serializable_gives_the_recorded_answers_and_a_serial_order() {
    replay(Isolation::Serializable);
}

/// Returns the name, schedule and outcomes of each scripted case. The live test confirms them.
fn fixed_cases() -> impl Iterator<Item = (&'static str, Schedule, Vec<String>)> {
    hermitage::cases().chain(locking::cases()).chain(evaluation_cases())
}

/// Returns the cases that show when a value that does not fit its column fails.
fn evaluation_cases() -> [(&'static str, Schedule, Vec<String>); 2] {
    let table = [
        "CREATE TABLE a (id serial PRIMARY KEY, s varchar(3));",
        "INSERT INTO a (s) VALUES ('a');",
    ];
    let inserts = "
        0 INSERT INTO a (s) VALUES (now()::text), ('b') => 0: !22001
        1 INSERT INTO a (s) VALUES ('c') RETURNING id => 1: 1 id (2)
        2 INSERT INTO a (s) VALUES (now()::text) => 2: !22001
        1 INSERT INTO a (s) VALUES ('d') RETURNING id => 1: 1 id (4)";
    let updates = "
        0 UPDATE a SET s = (interval '1 second')::text WHERE id = 9 => 0: 0
        0 UPDATE a SET s = interval '1 second' WHERE id = 9 => 0: 0
        0 UPDATE a SET s = (timestamptz '2020-01-01' + interval '1 day' IS NULL)::text WHERE id = 9 => 0: 0
        0 UPDATE a SET s = (interval '1 second' > interval '1 day')::text WHERE id = 9 => 0: !22001";
    [
        ("a value that fails costs a sequence value only in an insert of one row", inserts),
        ("a constant fails without a row, unless it depends on the session's settings", updates),
    ]
    .map(|(name, script)| {
        let (schedule, lines) = hermitage::parse(Isolation::ReadCommitted, table, script);
        (name, schedule, lines)
    })
}

#[test]
fn the_fixed_cases_have_the_outcomes_of_the_server() {
    for (name, schedule, expected) in fixed_cases() {
        assert_eq!(schedule.run(&mut Model::new(&schedule, 0)).lines, expected, "{name}");
    }
}

#[test]
fn an_ignored_insert_reads_the_row_that_it_conflicts_with() {
    let script = "
        0 INSERT INTO a VALUES (1, 0) ON CONFLICT DO NOTHING => 0: 0
        1 SELECT n FROM a WHERE id = 2 => 1: 1 n (20)
        1 DELETE FROM a WHERE id = 1
        1 COMMIT
        0 UPDATE a SET n = 21 WHERE id = 2 => 0: !40001";
    let (schedule, expected) = hermitage::parse(Isolation::Serializable, hermitage::TABLE, script);
    assert_eq!(schedule.run(&mut Model::new(&schedule, 0)).lines, expected);
}

#[test]
fn a_check_meets_a_locked_or_a_free_referencing_row_first() {
    let script = "
        0 INSERT INTO c VALUES (2, 1)
        0 COMMIT
        1 SELECT k FROM c WHERE id = 1 FOR UPDATE
        0 DELETE FROM a WHERE id = 1
        0 COMMIT";
    let (schedule, _) = hermitage::parse(Isolation::ReadCommitted, locking::TABLES, script);
    let commit = |bits| schedule.run(&mut Model::new(&schedule, bits)).lines.pop().unwrap();
    assert_eq!([commit(0), commit(1)], ["0: waits", "0: !23503"]);
}

#[test]
fn a_check_has_no_choice_unless_a_referencing_row_is_locked() {
    let script = "
        0 INSERT INTO c VALUES (2, 1), (3, 2)
        0 COMMIT
        1 DELETE FROM c WHERE id = 3
        0 DELETE FROM a WHERE id = 1
        0 COMMIT";
    let (schedule, _) = hermitage::parse(Isolation::ReadCommitted, locking::TABLES, script);
    let mut model = Model::new(&schedule, 0);
    assert_eq!(schedule.run(&mut model).lines.pop().unwrap(), "0: !23503");
    assert_eq!(model.decisions.used, 0);
}

#[test]
fn write_skew_has_no_serial_order() {
    let (_, schedule, _) =
        hermitage::cases().find(|case| case.0.ends_with("skew commits")).unwrap();
    let mut model = Model::new(&schedule, 0);
    schedule.run(&mut model);
    assert!(!model.has_serial_order(0) && !model.has_reused_key && !model.has_removed_freed_parent);
}

#[test]
fn a_reused_key_has_no_serial_order() {
    let (schedule, expected) = locking::reused_key();
    let mut model = Model::new(&schedule, 0);
    assert_eq!(schedule.run(&mut model).lines, expected);
    assert!(!model.has_serial_order(0) && model.has_reused_key);
}

#[test]
fn the_removal_of_a_freed_parent_has_no_serial_order() {
    let (schedule, expected) = locking::freed_parent();
    let mut model = Model::new(&schedule, 0);
    assert_eq!(schedule.run(&mut model).lines, expected);
    assert!(!model.has_serial_order(0) && model.has_removed_freed_parent);
}

#[test]
#[ignore = "needs PostgreSQL; run tests/postgresql/differential.sh"]
#[expect(clippy::disallowed_methods, reason = "the script passes the server")]
fn a_live_server_gives_the_same_answers() {
    let variable = |name: &str| std::env::var(format!("SPLITBRAIN_{name}")).ok();
    let url = variable("POSTGRES_URL").expect("tests/postgresql/differential.sh starts a server");
    let first = rng_seed(0);
    let count = variable("POSTGRES_SCHEDULES")
        .map_or(amount(150, 1_000), |text| text.parse().expect("the count is a number"));
    let mut server = Server::connect(&url);
    if has_fixed_seeds() {
        assert_scripted_cases(&mut server);
    }
    if variable("BLESS").is_some() {
        record(&mut server);
    }
    let mut failures = Vec::new();
    let only = variable("POSTGRES_LEVEL");
    let is_selected =
        |level: &Isolation| only.as_ref().is_none_or(|only| *only == format!("{level:?}"));
    assert!(LEVELS.iter().any(is_selected), "the level must be one of {LEVELS:?}");
    for level in LEVELS.into_iter().filter(is_selected) {
        let mut tally = Tally::new();
        for seed in first..first + count {
            let schedule = draw_schedule(level, seed);
            if let Err(difference) = check_live(&mut server, &schedule, &mut tally) {
                failures.push((level, seed));
                if failures.len() <= SHOWN_MAX {
                    println!("{}\n{difference}", heading(&schedule, seed));
                }
            }
        }
        println!("{level:?}, {count} schedules: {tally:?}");
    }
    assert!(failures.is_empty(), "{} schedules differ: {failures:?}", failures.len());
}

/// Asserts that the server gives the answers that the scripted cases expect.
fn assert_scripted_cases(server: &mut Server) {
    for (name, schedule, expected) in fixed_cases() {
        assert_eq!(server.run(&schedule), expected, "{name}");
    }
    let (schedule, expected) = locking::reused_key();
    assert_eq!(server.run_with(INDEX_SCANS, &schedule), expected, "a reused key");
    let (schedule, expected) = locking::freed_parent();
    assert_eq!(server.run(&schedule), expected, "a freed parent");
}

/// Runs the generated schedules on PostgreSQL, and saves the results for the offline tests.
fn record(server: &mut Server) {
    let mut text =
        "PostgreSQL's answers. SPLITBRAIN_BLESS=1 tests/postgresql/differential.sh records them.\n"
            .to_string();
    for level in LEVELS {
        for seed in 0..RECORDED_SEEDS {
            let schedule = draw_schedule(level, seed);
            text += &format!("{}\n", heading(&schedule, seed));
            text.extend(server.run(&schedule).into_iter().map(|line| line + "\n"));
        }
    }
    std::fs::write(recorded_path(), text).unwrap();
}

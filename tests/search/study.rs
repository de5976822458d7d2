//! Studies reproduce published numbers, with identical output despite threads and interruptions.
//!
//! ```text
//!   scenarios/studies/*.ron ──few seeds──▶ loads, runs, draws       ──many──▶ closed forms
//!   1, 2, 7 threads · stopped and taken up again · kept cells ──▶ equal bytes
//!   bad files ──▶ exit 2, the error with its line
//! ```
//!
//! An estimated share may be off by four standard deviations; a deterministic value must be exact.
//! Threads, files and signals are handled by the binary, so those tests start it.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use splitbrain::{
    base::text::diagnostic::position,
    scenario::registry::Registry,
    search::sweep::SequentialExecutor,
    study::{
        file::{Study, load},
        grid::{GridCell, cells},
        metrics::Unit,
        run::{CellResult, StudyRequest, run},
        table::fits,
    },
};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
};

const STUDIES: &str = "scenarios/studies";

fn splitbrain(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments).env_remove("CLICOLOR_FORCE");
    command
}

fn call(arguments: &[&str]) -> Output {
    splitbrain(arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Creates an empty temporary directory for one test.
fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("study").join(name);
    _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Returns the sorted paths of the bundled parameter studies.
fn shipped() -> Vec<String> {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(STUDIES)).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut paths: Vec<String> = names.map(|name| format!("{STUDIES}/{name}")).collect();
    paths.sort();
    assert!(5 <= paths.len(), "{paths:?}");
    paths
}

/// A small study: losses by presumption, in which every number is random.
const SMALL: &str = r#"Study(
    title: "small",
    finding: "It depends on the loss",
    scenario: Scenario(
        title: "transfers over lossy links",
        protocol: TwoPhaseCommit(participants: 3, presume: Abort),
        network: (latency: Uniform("1ms", "3ms"), loss: "1%"),
        workload: Transfers(clients: 2, rate: "30/s", accounts: 12, until: "1s"),
        checks: [AtomicCommit, NoBlocking(limit: "100ms")],
        run: (for: "3s"),
    ),
    variants: [(name: "presumption", of: [
        (name: "abort", set: [("protocol.presume", Abort)]),
        (name: "commit", set: [("protocol.presume", Commit)]),
    ])],
    vary: [(name: "loss", path: "network.loss", values: ["0%", "5%", "20%"])],
    seeds: 70,
    measure: [
        (name: "messages", metric: Messages),
        (name: "prepares", metric: Messages(role: "coordinator", label: "Prepare")),
        (name: "promises", metric: Steps(step: "ForcePromise")),
        (name: "ok", metric: Availability(of: Writes)),
        (name: "unanswered", metric: Unanswered),
        (name: "p90", metric: Latency(at: "90%")),
        (name: "mean", metric: LatencyMean(of: Writes)),
        (name: "doubt", metric: InDoubt(at: "50%")),
        (name: "blocked", metric: Violations(property: "no_blocking")),
    ],
    charts: [
        (x: "loss", y: "ok"),
        (finding: "Tails grow", x: "presumption", y: "p90", y_scale: Log, only: [("loss", "5%")]),
    ],
)
"#;

fn write_small_study(folder: &Path) -> String {
    let path = folder.join("small.ron");
    fs::write(&path, SMALL).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Returns the name and contents of each file in a folder, except the result cache `cells.jsonl`.
fn output_files(folder: &Path) -> BTreeMap<String, String> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = entries.filter(|path| path.file_name().unwrap() != "cells.jsonl");
    files
        .map(|path| {
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            (name, fs::read_to_string(path).unwrap())
        })
        .collect()
}

/// Runs `splitbrain study` with `out` as its output folder. Returns its stdout and the files
/// written.
fn run_study(study: &str, out: &Path, more: &[&str]) -> (String, BTreeMap<String, String>) {
    let output = call(&[&["study", study, "--out", out.to_str().unwrap()], more].concat());
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    // Commands name the scenario in the output folder.
    let neutral = |text: String| text.replace(out.to_str().unwrap(), "OUT");
    let files = output_files(out).into_iter().map(|(name, text)| (name, neutral(text)));
    (neutral(text(&output.stdout)), files.collect())
}

// Failing seeds.

#[test]
#[ignore = "slow"]
fn each_cell_with_violations_names_its_smallest_failing_seed_and_a_command_that_reproduces_it() {
    let home = folder("failing seeds");
    let in_home = |arguments: &[&str]| splitbrain(arguments).current_dir(&home).output().unwrap();
    let study = ["study", "fsync_policy", "-n", "3", "--start", "2", "--out", "it's out"];
    let screen = text(&in_home(&study).stdout);
    // This time the cells come from the cache.
    let document = in_home(&[&study[..], &["--format", "json"]].concat()).stdout;
    let document: serde_json::Value = serde_json::from_slice(&document).unwrap();
    let files = output_files(&home.join("it's out"));
    assert!(["](chart.svg)", "](chart-2.svg)"].iter().all(|it| files["README.md"].contains(it)));

    let mut smallest = Vec::new();
    for (cell, row) in
        document["cells"].as_array().unwrap().iter().zip(files["table.csv"].lines().skip(1))
    {
        let failing = &cell["failing_seeds"][0];
        let seed = failing["seed"].as_str().unwrap_or_default();
        assert_eq!(row.rsplit(',').next(), Some(seed));
        assert_eq!(seed.is_empty(), cell["measures"]["lost acknowledged writes"]["value"] == 0.0);
        smallest.push(seed);
        let Some(command) = failing["reproduce"].as_str() else { continue };
        assert!(screen.contains(command) && files["README.md"].contains(command), "{screen}");

        let last: u64 = seed.parse().unwrap();
        for earlier in 2..=last {
            let line = command.replace(&format!("@{last}"), &format!("@{earlier}"));
            let line = line.replacen("splitbrain", "\"$0\"", 1);
            let mut shell = Command::new("sh");
            shell.args(["-c", &line, env!("CARGO_BIN_EXE_splitbrain")]).current_dir(&home);
            let printed = text(&shell.output().unwrap().stdout);
            let expected = if earlier == last { "VIOLATED  recovery.acknowledged" } else { "PASS" };
            assert!(printed.contains(expected), "{line}: {printed}");
        }
    }
    assert!(smallest.contains(&"") && smallest.iter().any(|seed| *seed > "2"), "{smallest:?}");
}

// Identical output.

#[test]
#[ignore = "slow"]
fn study_output_does_not_depend_on_the_thread_count() {
    let home = folder("threads");
    let study = write_small_study(&home);
    for more in [&[][..], &["--csv"], &["-f", "json"], &["-f", "jsonl"]] {
        let with = |threads: &str| {
            let out = home.join(threads);
            run_study(&study, &out, &[&["-j", threads, "--fresh"], more].concat())
        };
        let one = with("1");
        let names: Vec<&str> = one.1.keys().map(String::as_str).collect();
        assert_eq!(names, ["README.md", "chart-2.svg", "chart.svg", "scenario.ron", "table.csv"]);
        assert_eq!(with("2"), one, "{more:?}");
        assert_eq!(with("7"), one, "{more:?}");
        if more == ["--csv"] {
            assert_eq!(one.0, one.1["table.csv"]);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_study_resumed_from_a_truncated_cache_gives_identical_output() {
    let home = folder("resumed");
    let study = write_small_study(&home);
    let whole = run_study(&study, &home.join("whole"), &[]);
    let cells = fs::read_to_string(home.join("whole/cells.jsonl")).unwrap();
    assert_eq!(cells.lines().count(), 6);
    let out = home.join("part");
    fs::create_dir_all(&out).unwrap();
    for length in [0, 1, cells.len() / 3, cells.len() / 2, cells.len() - 1] {
        fs::write(out.join("cells.jsonl"), &cells[..length]).unwrap();
        assert_eq!(
            run_study(&study, &out, &["-j", "2"]),
            whole,
            "the output must not change after the cache is truncated to {length} bytes"
        );
        let again = fs::read_to_string(out.join("cells.jsonl")).unwrap();
        let whole = |line: &&str| serde_json::from_str::<serde_json::Value>(line).is_ok();
        let torn = again.lines().filter(|line| !whole(line)).count();
        assert_eq!(
            again.lines().filter(whole).count(),
            6,
            "only uncached results may be recomputed"
        );
        assert!(torn <= 1, "{again}");
    }
}

#[test]
#[ignore = "slow"]
fn a_cached_study_cell_is_reused_unless_its_runs_changed_or_fresh_is_requested() {
    let home = folder("kept");
    let study = write_small_study(&home);
    let whole = run_study(&study, &home, &["--csv"]);
    let path = home.join("cells.jsonl");
    let cells = fs::read_to_string(&path).unwrap();
    let row: serde_json::Value = serde_json::from_str(cells.lines().next().unwrap()).unwrap();
    let trials = format!("\"{}\",", row["estimates"][0][3].as_str().unwrap());
    fs::write(&path, cells.replacen(&trials, "\"123456789\",", 1)).unwrap();
    let believed = run_study(&study, &home, &["--csv"]).0;
    assert!(believed.contains(",123456789,"), "cached results must be reused: {believed}");
    assert_eq!(run_study(&study, &home, &["--csv", "--fresh"]).0, whole.0);
    // A different hash for the first seed means that the protocol or the engine has changed.
    let hash = row["first_hash"].as_str().unwrap();
    let doubted = cells.replacen(&trials, "\"123456789\",", 1).replacen(hash, &"0".repeat(32), 1);
    fs::write(&path, doubted).unwrap();
    assert_eq!(run_study(&study, &home, &["--csv"]).0, whole.0);
    // Different seeds have different cache keys.
    let other = run_study(&study, &home, &["--csv", "-n", "64"]).0;
    assert!(other.lines().nth(1).unwrap().contains(",64,"), "{other}");
}

/// Waits until the child process has written `cells` lines to its result cache, or has exited.
fn wait_for_cells(child: &mut Child, out: &Path, cells: usize) {
    let path = out.join("cells.jsonl");
    let kept = || fs::read_to_string(&path).unwrap_or_default().matches('\n').count();
    while kept() < cells && child.try_wait().unwrap().is_none() {
        std::thread::yield_now();
    }
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn an_interrupted_study_keeps_its_complete_cells_and_resumes_later() {
    let home = folder("interrupted");
    let study = write_small_study(&home);
    let seeds = ["-n", "4000"];
    let whole = run_study(&study, &home.join("whole"), &seeds);
    let out = home.join("part");
    let arguments = [&["study", &study, "--out", out.to_str().unwrap(), "-j", "2"], &seeds[..]];
    let mut command = splitbrain(&arguments.concat());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    wait_for_cells(&mut child, &out, 2);
    let killed = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(killed.success());
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(130), "{}", text(&output.stderr));
    let table = text(&output.stdout);
    let told_cells = table.lines().find(|line| line.starts_with("incomplete: "));
    assert!(told_cells.is_some_and(|line| line.ends_with("of 6 cells")), "{table}");
    assert!(table.contains(" %"), "the finished results must be printed: {table}");
    let rows = fs::read_to_string(out.join("incomplete.csv")).unwrap();
    assert!(
        (3..=6).contains(&rows.lines().count()),
        "expected a header and a line for each cell: {rows}"
    );
    let printed = text(&output.stderr);
    assert!(printed.contains("of 6 cells finished") && !printed.contains(" 0 of 6"), "{printed}");
    assert_eq!(run_study(&study, &out, &seeds), whole);
}

// Measurements.

/// Runs a parameter study on this thread, and returns its parameter combinations and their results.
fn measure_study(study: &Study, seeds: u64) -> (Vec<GridCell>, Vec<CellResult>) {
    let registry = Registry::built_in();
    let cells = cells(&registry, study, "study", None).unwrap_or_else(|wrong| {
        panic!("{:?}", wrong.mistakes.iter().map(|m| &m.message).collect::<Vec<_>>())
    });
    let wanted: Vec<usize> = (0..cells.len()).collect();
    let run_uncaught = |function: &mut dyn FnMut()| {
        function();
        Ok(())
    };
    let order = StudyRequest {
        study,
        cells: &cells,
        wanted: &wanted,
        first: 1,
        seeds,
        catch: &run_uncaught,
    };
    let mut all = Vec::new();
    run(&order, &SequentialExecutor, &mut |_, cell| all.push(cell), &mut || {}).unwrap();
    (cells, all)
}

fn study(name: &str) -> Study {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(STUDIES).join(name);
    load(&fs::read_to_string(path).unwrap()).unwrap()
}

/// Runs a parameter study. For each measurement that a formula predicts, returns its label,
/// measured value, predicted value, number of trials and unit.
fn closed_form_comparisons(name: &str, seeds: u64) -> Vec<(String, f64, f64, u64, Unit)> {
    let study = study(name);
    let (cells, measured) = measure_study(&study, seeds);
    let mut compared = Vec::new();
    for (cell, measured) in cells.iter().zip(&measured) {
        for (place, predicted) in cell.closed_forms.iter().enumerate() {
            let Some(predicted) = predicted else { continue };
            let estimate = measured.estimates[place];
            let measure = &study.measures[place];
            let place = format!("{name}: {} at {:?}", measure.name, cell.edits);
            let value = estimate.value.expect("the estimate has a value");
            compared.push((place, value, *predicted, estimate.trials, measure.metric.unit));
        }
    }
    compared
}

#[test]
#[ignore = "slow"]
fn the_abort_rate_under_message_loss_matches_the_analytical_formula() {
    let compared = closed_form_comparisons("abort_by_loss.ron", 2_000);
    assert_eq!(compared.len(), 28);
    for (place, value, p, n, _) in compared {
        assert_eq!(n, 2_000, "one transaction per seed");
        let tolerance = 4.0 * (p * (1.0 - p) / n as f64).sqrt();
        assert!((value - p).abs() <= tolerance, "{place}: {value} instead of {p}");
    }
}

#[test]
fn deterministic_two_phase_commit_metrics_equal_their_formulas_exactly() {
    for (name, cells) in [
        ("in_doubt_by_delay.ron", 12),
        ("in_doubt_by_downtime.ron", 7),
        ("presumptions_commit.ron", 54),
        ("presumptions_abort.ron", 36),
    ] {
        let compared = closed_form_comparisons(name, 3);
        assert_eq!(compared.len(), cells, "{name}");
        for (place, value, predicted, ..) in compared {
            assert!(
                (value - predicted).abs() <= 1e-9 * predicted,
                "{place}: {value} instead of {predicted}"
            );
        }
    }
}

/// Asserts that each measurement is within four standard deviations of its formula, and that
/// deterministic values are equal.
fn assert_fits(name: &str, seeds: u64, count: usize) {
    let study = study(name);
    let (cells, measured) = measure_study(&study, seeds);
    let mut compared = 0;
    for (cell, measured) in cells.iter().zip(&measured) {
        for (place, predicted) in cell.closed_forms.iter().enumerate() {
            let estimate = &measured.estimates[place];
            let Some(fits) = fits(*predicted, estimate) else { continue };
            compared += 1;
            assert!(fits, "{name}: {predicted:?} at {:?}, but {estimate:?}", cell.edits);
        }
    }
    assert_eq!(compared, count, "{name}");
}

#[test]
#[ignore = "slow"]
fn the_stale_read_probability_over_time_matches_the_analytical_formula() {
    assert_fits("staleness_over_time.ron", 10, 40);
    let study = study("staleness_over_time.ron");
    let (cells, measured) = measure_study(&study, 10);
    for (cell, measured) in cells.iter().zip(&measured) {
        let stale = measured.estimates[0].value.unwrap();
        let is_strict = cell.points[0] == 4;
        assert!(!is_strict || stale <= 0.0, "R + W > N is never stale: {stale}");
        // At later times the rarest outcome is too rare for so few seeds.
        let at_once = cell.points[1] == 0;
        assert!(
            is_strict || !at_once || 0.0 < stale,
            "R + W <= N is stale immediately after a write"
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_latency_of_waiting_for_k_of_n_replicas_matches_the_analytical_formula() {
    assert_fits("quorum_latency.ron", 40, 12);
}

#[test]
#[ignore = "slow"]
fn quorum_availability_and_version_staleness_match_the_analytical_formulas() {
    assert_fits("quorum_availability.ron", 1_000, 24);
    assert_fits("staleness_in_versions.ron", 10, 21);
}

#[test]
#[ignore = "slow"]
fn last_write_wins_loses_updates_as_predicted_for_both_clock_distributions() {
    assert_fits("lost_to_uniform_clocks.ron", 1_000, 7);
    assert_fits("lost_to_normal_clocks.ron", 1_000, 7);
}

#[test]
fn dotted_version_vectors_avoid_a_false_sibling_that_plain_version_vectors_keep() {
    let study = study("siblings.ron");
    let (cells, measured) = measure_study(&study, 1);
    let siblings = |vectors: usize, writes: usize| {
        let place = cells.iter().position(|cell| cell.points == [vectors, writes - 1]).unwrap();
        measured[place].estimates[0].value.unwrap() as u32
    };
    assert_eq!([siblings(0, 3), siblings(1, 3)], [2, 3]);
}

#[test]
#[ignore = "slow"]
fn scan_cost_with_soft_deleted_rows_matches_the_analytical_formula() {
    assert_fits("deleted_rows.ron", 4, 12);
}

#[test]
#[ignore = "slow"]
fn write_throughput_and_routing_hops_by_number_of_masters_match_the_analytical_formulas() {
    assert_fits("masters_throughput.ron", 10, 12);
}

#[test]
#[ignore = "slow"]
fn an_event_sourced_query_replays_half_a_snapshot_interval_on_average() {
    assert_fits("replay_by_snapshots.ron", 3, 4);
}

#[test]
#[ignore = "slow"]
fn event_store_size_grows_with_the_number_of_events_per_deposit() {
    let (cells, measured) = measure_study(&study("event_granularity.ron"), 1);
    assert_eq!(cells.len(), 24);
    for (cell, measured) in cells.iter().zip(&measured) {
        let granularity = [1.0, 3.0, 9.0][cell.points[1]];
        let operations = [100.0, 200.0, 400.0, 800.0][cell.points[2]];
        let value = |place: usize| measured.estimates[place].value.unwrap();
        // Each command is one fsync, and the first two open the accounts.
        let deposits = value(3) * operations - 2.0;
        assert!((value(0) - 2.0 - granularity * deposits).abs() < 1e-6, "{:?}", cell.edits);
    }
}

#[test]
#[ignore = "slow"]
fn failover_data_loss_and_replica_read_throughput_match_the_analytical_formulas() {
    assert_fits("replicas_lost_by_lag.ron", 200, 12);
    assert_fits("replicas_throughput.ron", 3, 6);
}

#[test]
#[ignore = "slow"]
fn a_crash_leaves_one_divergent_row_per_write_in_flight_between_two_stores() {
    assert_fits("rows_left_apart.ron", 40, 5);
}

#[test]
#[ignore = "slow"]
fn tail_latency_under_fan_out_and_hedging_matches_the_analytical_formulas() {
    assert_fits("tail_by_fan_out.ron", 8, 5);
    assert_fits("hedged_requests.ron", 20, 10);
}

/// Returns the value of the metric at index `measure` for each parameter combination.
fn column(cells: &[CellResult], measure: usize) -> Vec<f64> {
    cells.iter().map(|cell| cell.estimates[measure].value.unwrap()).collect()
}

#[test]
#[ignore = "slow"]
fn a_report_by_api_composition_is_freshest_but_slowest_and_least_available() {
    let (cells, all) = measure_study(&study("one_report.ron"), 2);
    let [latency, stale, load, answered] = [0, 1, 2, 3].map(|measure| column(&all, measure));
    assert!(stale[0] <= 0.0);
    for (nth, cell) in cells.iter().enumerate() {
        let (way, down) = (cell.points[0], cell.points[1]);
        let needs_it = matches!((way, down), (0, 1 | 2) | (1, 2));
        assert!(if needs_it { answered[nth] < 0.6 } else { answered[nth] >= 1.0 }, "{way} {down}");
        if way > 0 && down == 0 {
            assert!(latency[nth] < latency[0] && load[nth] < load[0], "{way}");
            assert_eq!(
                stale[nth] > 0.05,
                matches!(way, 1 | 4),
                "design {way}: only designs that poll may be stale over 5 % of the time"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn only_a_shared_database_lets_a_crash_or_heavy_query_affect_another_service() {
    let done = column(&measure_study(&study("blast_radius.ron"), 4).1, 0);
    assert!(done[0].min(done[2]) >= 1.0 && done[1].max(done[3]) < 0.8, "{done:?}");
}

#[test]
#[ignore = "slow"]
fn retry_send_and_delivery_counts_match_the_analytical_formulas() {
    assert_fits("idempotency_retries.ron", 2_000, 48);
}

#[test]
#[ignore = "slow"]
fn the_pbs_studies_reproduce_the_tables_of_bailis_et_al() {
    // 24 latencies of reads, 24 of writes, 16 shares of stale reads.
    assert_fits("pbs.ron", 40, 64);
    assert_fits("t_visibility.ron", 80, 5);
}

#[test]
#[ignore = "slow"]
fn study_metrics_are_mutually_consistent() {
    let study = load(SMALL).unwrap();
    let (cells, all) = measure_study(&study, 40);
    let of = |name: &str| study.measures.iter().position(|measure| measure.name == name).unwrap();
    for (cell, measured) in cells.iter().zip(&all) {
        let value = |name: &str| measured.estimates[of(name)].value.unwrap();
        assert!(value("prepares") < value("messages"), "{:?}", cell.edits);
        assert!(value("ok") + value("unanswered") <= 1.0);
        assert!(value("mean") < value("p90") * 1.5 && value("doubt") < value("p90") * 10.0);
        for estimate in measured.estimates.iter().filter(|estimate| 0 < estimate.trials) {
            let interval = estimate.interval.expect("40 seeds give a confidence interval");
            let value = estimate.value.unwrap();
            assert!(interval.low <= value && value <= interval.high, "{estimate:?}");
        }
    }
    let blocked = |cell: usize| all[cell].estimates[of("blocked")].value.unwrap_or(0.0);
    assert!(blocked(0) < blocked(2), "lost messages keep participants in doubt");
}

#[test]
fn a_metric_without_samples_is_reported_as_missing_and_not_as_zero() {
    let home = folder("untried");
    let path = home.join("untried.ron");
    let untried = r#"Study(
    title: "What is lost", finding: "Nothing acknowledged is ever lost",
    scenario: Scenario(
        title: "no crash at all",
        protocol: Wal(acknowledge: Never),
        network: (latency: Fixed("1ms")),
        workload: Registers(clients: 1, think: "5ms", keys: 5, until: "1s"),
        checks: [Recovery],
        run: (for: "2s"),
    ),
    seeds: 40,
    measure: [(name: "lost", metric: Violations(property: "recovery.acknowledged"))],
    charts: [],
)"#;
    fs::write(&path, untried).unwrap();
    let calm = call(&["study", path.to_str().unwrap(), "--out", home.to_str().unwrap()]);
    let output = text(&calm.stdout);
    assert_eq!(calm.status.code(), Some(3), "{output}");
    assert!(output.contains("no samples") && output.contains("n = 0"), "{output}");
    assert!(text(&calm.stderr).contains("lost: no run produced a sample of this metric"));
}

#[test]
#[ignore = "slow"]
fn a_study_that_differs_from_its_analytical_formula_fails() {
    let home = folder("differs");
    let path = home.join("differs.ron");
    let shipped = fs::read_to_string(format!("{STUDIES}/abort_by_loss.ron")).unwrap();
    // Votes that come after the deadline abort everything, lost or not.
    fs::write(&path, shipped.replace("vote_deadline: \"100ms\"", "vote_deadline: \"15ms\""))
        .unwrap();
    let arguments = ["-n", "50", "--out", home.to_str().unwrap()];
    let output = call(&[&["study", path.to_str().unwrap()], &arguments[..]].concat());
    assert_eq!(output.status.code(), Some(1), "{}", text(&output.stdout));
    let printed = text(&output.stderr);
    assert!(printed.contains("aborted differs from its closed form in"), "{printed}");
    assert!(home.join("table.csv").exists(), "the measurements are saved");
}

// Shipped studies.

#[test]
#[ignore = "slow"]
fn every_shipped_study_runs_and_its_charts_show_every_cell() {
    for path in shipped() {
        let out = folder("shipped").join(Path::new(&path).file_stem().unwrap());
        let output = call(&["study", &path, "--out", out.to_str().unwrap(), "-n", "3", "-j", "2"]);
        // Three seeds are too few for some means to fit their formula, and for rare things to happen.
        let (printed, code) = (text(&output.stderr), output.status.code());
        assert!(
            matches!(code, Some(0 | 1 | 3)) && printed.contains("wrote table.csv"),
            "{printed}"
        );
        let (stdout, files) = (text(&output.stdout), output_files(&out));
        let study = load(&fs::read_to_string(&path).unwrap()).unwrap();
        assert!(stdout.starts_with(&study.title), "{stdout}");
        let cells: usize = study.axes.iter().map(|axis| axis.points.len()).product();
        assert_eq!(files["table.csv"].lines().count(), 1 + cells, "{path}");
        for nth in 0..study.charts.len() {
            let name = if nth == 0 { "chart.svg".into() } else { format!("chart-{}.svg", nth + 1) };
            let drawn = count_points(&files["table.csv"], &study, nth);
            assert_chart(&files[&name], &study, nth, drawn, &path);
        }
    }
}

/// Returns how many cells of a study's CSV table belong to a chart and have a value for it.
fn count_points(table: &str, study: &Study, chart_index: usize) -> usize {
    let (chart, mut rows) = (&study.charts[chart_index], table.lines());
    // Columns are counted from the end, because the value of an axis may contain a comma.
    let mut names = rows.next().unwrap().rsplit(',');
    let column = names.position(|name| name == study.measures[chart.y].name).unwrap();
    let is_shown = |cell: usize| {
        chart.only.iter().all(|&(axis, point)| {
            let stride: usize = study.axes[axis + 1..].iter().map(|own| own.points.len()).product();
            cell / stride % study.axes[axis].points.len() == point
        })
    };
    let has_value = |row: &str| !row.rsplit(',').nth(column).unwrap().is_empty();
    rows.enumerate().filter(|(cell, row)| is_shown(*cell) && has_value(row)).count()
}

/// Asserts that an SVG chart has the study's conclusion as its title, and a marker for each data
/// point.
fn assert_chart(svg: &str, study: &Study, chart_index: usize, drawn: usize, path: &str) {
    let document = roxmltree::Document::parse(svg).unwrap();
    let chart = &study.charts[chart_index];
    let finding = chart.finding.as_ref().unwrap_or(&study.finding);
    let title = document.descendants().find(|node| node.has_tag_name("title")).unwrap();
    assert_eq!(title.text(), Some(finding.as_str()), "{path}");
    let is_mark = |node: &roxmltree::Node<'_, '_>| {
        // Marks are circles, filled triangles and squares, and crosses of two strokes.
        node.has_tag_name("circle")
            || node.has_tag_name("polygon")
            || (node.has_tag_name("rect") && node.attribute("width") == Some("7"))
    };
    let marks = document.descendants().filter(is_mark).count();
    let strokes = document.descendants().filter(|node| node.attribute("stroke-width") == Some("2"));
    let crosses = strokes.count() / 2;
    let lines = document.descendants().filter(|node| node.has_tag_name("text")).count();
    assert!(
        (1..=marks + crosses).contains(&drawn) && 4 < lines,
        "{path}: {drawn} cells, {marks} + {crosses}"
    );
    let dashed = study.measures[chart.y].closed_form.is_some();
    assert_eq!(svg.contains("closed form"), dashed, "{path}");
}

#[test]
#[ignore = "slow"]
fn check_and_list_skip_the_study_files_in_a_scenario_folder() {
    let output = call(&["check", "scenarios"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert!(!text(&call(&["list", "scenarios"]).stdout).contains("studies"));
    for what in ["metrics", "closed-forms"] {
        assert!(10 < text(&call(&["list", what]).stdout).lines().count());
    }
}

// Errors.

#[test]
#[ignore = "slow"]
fn an_invalid_study_is_reported_at_its_token_and_is_not_run() {
    let home = folder("mistakes");
    for (right, wrong, token, printed) in [
        ("seeds: 70", "seeds: 0", "0,\n    measure", "at least one seed"),
        ("seeds: 70", "sedes: 70", "sedes", "did you mean `seeds`?"),
        ("metric: Messages)", "metric: Mesages)", "Mesages", "did you mean `Messages`?"),
        ("step: \"ForcePromise\"", "step: \"ForcePromis\"", "\"ForcePromis\"", "`ForcePromise`?"),
        ("label: \"Prepare\"", "lable: \"Prepare\"", "lable", "did you mean `label`?"),
        ("role: \"coordinator\"", "role: \"cordinator\"", "\"cordinator\"", "`coordinator`?"),
        ("of: Writes)", "of: Writs)", "Writs", "did you mean `Writes`?"),
        ("at: \"90%\"", "at: \"190%\"", "\"190%\"", "100%"),
        ("\"no_blocking\"", "\"nobody\"", "\"nobody\"", "no_blocking"),
        ("x: \"loss\"", "x: \"los\"", "\"los\"", "did you mean `loss`?"),
        ("y: \"ok\"", "y: \"okay\"", "\"okay\"", "ok"),
        ("(\"loss\", \"5%\")", "(\"loss\", \"6%\")", "[(\"loss\", \"6%\")]", "5%"),
        ("\"20%\"]", "\"120%\"]", "\"120%\"", "it is inserted at `network.loss`"),
        ("\"20%\"]", "\"5%\"]", "\"5%\"])", "listed twice"),
        ("presume\", Commit", "presume\", Comit", "Comit", "did you mean `Commit`?"),
        ("\"network.loss\"", "\"network[0]\"", "\"0%\"", "there is no `[0]` in `network`"),
        ("loss: \"1%\"),\n        work", "loss: 1%),\n        work", "1%", "write \"1%\""),
        ("network: (", "netwrk: (", "netwrk", "did you mean `network`?"),
        (
            "metric: Messages)",
            "metric: Messages, closed_form: Nonsense)",
            "Nonsense",
            "closed forms:",
        ),
        (
            "metric: Messages)",
            "metric: Messages, closed_form: AtLeastOnceDeliveries(ack_los: \"1%\"))",
            "ack_los",
            "did you mean `ack_loss`?",
        ),
        (
            "metric: Messages)",
            "metric: Messages, closed_form: AtLeastOnceDeliveries(ack_loss: At(\"network.lost\")))",
            "At(\"network.lost\")",
            "did you mean `loss`?",
        ),
        ("seeds: 70,", "seeds: 70", "seeds: 70", "SB0105"),
    ] {
        assert!(SMALL.contains(right), "{right}");
        let content = SMALL.replacen(right, wrong, 1);
        let path = home.join("wrong.ron");
        fs::write(&path, &content).unwrap();
        let out = home.join("out");
        let arguments = ["study", path.to_str().unwrap(), "--out", out.to_str().unwrap()];
        let output = call(&arguments);
        let shown = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{wrong}: {shown}");
        assert_eq!(text(&output.stdout), "", "{wrong}");
        assert!(shown.contains(printed), "{wrong}: {shown}");
        assert!(!out.exists(), "{wrong}: no partial output is written");
        if wrong != "seeds: 70" {
            let (line, column) = position(&content, content.find(token).unwrap());
            assert!(shown.contains(&format!("wrong.ron:{line}:{column}\n")), "{wrong}: {shown}");
        }
    }
}

#[test]
fn a_study_with_a_missing_scenario_or_an_overflowing_seed_range_is_rejected() {
    let home = folder("absent");
    let path = home.join("absent.ron");
    let start = SMALL.find("Scenario(").unwrap();
    let end = SMALL.find("    variants:").unwrap();
    let content = format!("{}\"nowhere.ron\",\n{}", &SMALL[..start], &SMALL[end..]);
    fs::write(&path, content).unwrap();
    let output = call(&["study", path.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("nowhere.ron"), "{}", text(&output.stderr));
    let study = write_small_study(&home);
    let output = call(&["study", &study, "--start", "18446744073709551615"]);
    assert_eq!(output.status.code(), Some(2));
    let output = call(&["study", "scenarios/two_phase_commit/happy_path.ron"]);
    assert_eq!(output.status.code(), Some(2), "`study` must reject a plain scenario file");
}

#[test]
#[ignore = "slow"]
fn a_study_gives_the_same_result_with_an_inline_scenario_or_a_scenario_file() {
    let home = folder("file");
    let study = write_small_study(&home);
    let inline = run_study(&study, &home.join("inline"), &["--csv"]).0;
    let start = SMALL.find("Scenario(").unwrap();
    let end = SMALL.find("    variants:").unwrap();
    let scenario = SMALL[start..end].trim_end().trim_end_matches(',');
    fs::write(home.join("scenario.ron"), scenario).unwrap();
    let content = format!("{}\"scenario.ron\",\n{}", &SMALL[..start], &SMALL[end..]);
    fs::write(&study, content).unwrap();
    assert_eq!(run_study(&study, &home.join("file"), &["--csv"]).0, inline);
}

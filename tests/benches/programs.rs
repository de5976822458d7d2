//! The cost of the Python SDK: `cargo bench --bench programs`.
//!
//! ```text
//!   a sweep of the starter ──▶ its input lines ──┬─▶ a child that parses and echoes them   floor
//!                                                └─▶ the starter's asyncio node
//! ```
//!
//! Both children get one line at a time, as in a run, and take turns within each round. The last
//! row is the whole sweep on one thread, including the start of its children. `SPLITBRAIN_PYTHON`
//! names the interpreter; the default is `python3`.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "it measures wall-clock time"
)]

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    path::Path,
    process::{Command, Stdio},
    time::Instant,
};

const ROUNDS: usize = 5;
const SEEDS: &str = "100";

fn run_splitbrain(folder: &Path, arguments: &[&str]) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.current_dir(folder).args(arguments).output().expect("the program starts");
    assert!(output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Returns the lines per second that a Python program processes, after the handshake.
fn lines_per_second(python: &str, file: &Path, lines: &str) -> f64 {
    let mut command = Command::new(python);
    command.arg(file).env("SPLITBRAIN_PROGRAM", "1").stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().expect("Python starts");
    let mut input = child.stdin.take().expect("stdin is piped");
    let mut output = BufReader::new(child.stdout.take().expect("stdout is piped"));
    let (mut start, mut reply) = (None, String::new());
    for line in lines.split_inclusive('\n') {
        input.write_all(line.as_bytes()).expect("the child reads its input");
        reply.clear();
        output.read_line(&mut reply).expect("the child replies");
        assert!(!reply.is_empty() && !reply.contains(r#""do":"fail""#), "{reply}");
        start.get_or_insert_with(Instant::now);
    }
    let seconds = start.expect("the input has lines").elapsed().as_secs_f64();
    drop(input);
    child.wait().expect("the child exits");
    lines.lines().count() as f64 / seconds
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn main() {
    let python = std::env::var("SPLITBRAIN_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("bench_programs");
    _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(folder.join("lines")).expect("the folder can be created");
    run_splitbrain(&folder, &["new", "node", "."]);
    let sweep = |program: &str| {
        run_splitbrain(
            &folder,
            &["sweep", "register.ron", "-n", SEEDS, "-j", "1", "--program", program],
        );
    };
    sweep(&format!("sh -c 'tee lines/$$ | {python} node.py'"));
    let files = fs::read_dir(folder.join("lines")).expect("the folder exists");
    let read = |file: std::io::Result<fs::DirEntry>| fs::read_to_string(file?.path());
    let inputs: Vec<String> =
        files.map(read).collect::<Result<_, _>>().expect("the input files are UTF-8");
    let lines = inputs.iter().max_by_key(|lines| lines.len()).expect("a child was started");

    let echo = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/python/nodes/echo.py");
    let round = |_| {
        (
            lines_per_second(&python, &echo, lines),
            lines_per_second(&python, &folder.join("node.py"), lines),
        )
    };
    let rounds: Vec<(f64, f64)> = (0..ROUNDS).map(round).collect();
    let start = Instant::now();
    sweep(&format!("{python} node.py"));
    let events: usize = inputs.iter().map(|lines| lines.lines().count()).sum();
    let whole = events as f64 / start.elapsed().as_secs_f64();

    let ratio = median(rounds.iter().map(|(floor, node)| node / floor));
    println!("parse and echo  {:>8.0} events/s", median(rounds.iter().map(|round| round.0)));
    print!("asyncio node    {:>8.0} events/s", median(rounds.iter().map(|round| round.1)));
    println!("   {ratio:.2} of the floor; at least 0.25");
    println!("whole sweep     {whole:>8.0} events/s");
}

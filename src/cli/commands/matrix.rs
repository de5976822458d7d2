//! `matrix`: injects every single fault at every event of a fault-free run, and maps the verdicts.
//!
//! ```text
//!   file ──▶ fault-free run ──▶ one run per fault ──▶ map · counts · failing cells ──▶ exit code
//!                                     └ --cell ID -o FILE: the scenario of one cell
//! ```
//!
//! An expected violation may occur in any cell and must occur in at least one. Properties with a
//! time limit may be violated, since the injected faults outlast all timeouts. Any other violation
//! fails the command. If no property is exercised, the result is inconclusive. Files are written
//! only on request.

use crate::{
    base::{
        order::Order as _,
        table::{Set, Table},
        text::{diagnostic::suggest, plural::plural, sanitize::sanitize},
    },
    cli::{
        Format,
        prelude::*,
        support::{
            file_io,
            loading::LoadedScenario,
            overrides::Overrides,
            panics::PanicWatch,
            shell::{set_flags, shell_path},
        },
    },
    engine::observe::trace::TraceKind,
    linux::support::waiting::is_interrupted,
    report::{
        charts,
        heat_map::{self, CellOutcome, HeatMap},
    },
    scenario::model::Expect,
    search::{
        matrix::{
            self, Cell, CellGrade, CellVerdict, Matrix, MatrixParams, RestartModes,
            TIME_BOUNDED_PROPERTIES,
        },
        summary::program_flags,
    },
};
use serde_json::{Value, json};
use std::{fmt::Write, path::PathBuf};

/// Arguments of `matrix`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// A scenario file: its protocol, links, workload and checks are used, its faults are not.
    #[arg(value_name = "SCENARIO")]
    path: PathBuf,

    /// Number of client operations, taken from the start of the workload.
    #[arg(short = 'k', long, value_name = "K", default_value = "2",
          value_parser = clap::value_parser!(u16).range(1..=1000))]
    operations: u16,

    /// The seed for the operations and the protocol's random choices.
    #[arg(long, short, default_value = "1")]
    seed: u64,

    /// Also crash each node so that it stays down until the final fault-free period (`quiet_tail`).
    #[arg(long)]
    forever: bool,

    /// Also crash each recovery that writes to files, with each image of that second crash.
    #[arg(long)]
    recovery: bool,

    /// Also run this many randomly chosen pairs of faults.
    #[arg(long, value_name = "N", default_value = "0",
          value_parser = crate::cli::support::shell::count_within::<u64>(0..=1_000_000))]
    pairs: u64,

    #[command(flatten)]
    sets: Overrides,

    /// Write the scenario of this cell (one fault at one event) instead of the matrix.
    #[arg(long, value_name = "ID")]
    cell: Option<String>,

    /// Write the cell's scenario to this file instead of stdout.
    #[arg(long = "output", visible_alias = "out", short, value_name = "FILE", requires = "cell")]
    out: Option<PathBuf>,

    /// Write the matrix to this file as SVG.
    #[arg(long, value_name = "FILE", conflicts_with = "cell")]
    svg: Option<PathBuf>,
}

/// The maximum number of runs listed with an allowed violation or an unknown verdict. Unexpected
/// violations are always listed.
const LISTED_MAX: usize = 12;

pub(crate) fn matrix(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    if arguments.path.is_dir() {
        let path = arguments.path.display();
        return environment
            .usage_error(&format!("{path} is a folder: `matrix` takes one scenario"));
    }
    let loaded = match environment.load_all(std::slice::from_ref(&arguments.path), &arguments.sets)
    {
        Ok(loaded) => loaded,
        Err(code) => return code,
    };
    let file = loaded.first().expect("a file path loads one scenario");
    if file.plan.catalog.has_hosts() {
        return environment.usage_error(
            "`matrix` crashes a node between the effects of its handlers, and real servers have none: use `sweep --chaos`",
        );
    }
    let panics = PanicWatch::default();
    let order = MatrixParams {
        registry: environment.registry,
        plan: &file.plan,
        seed: Seed(arguments.seed),
        operations: usize::from(arguments.operations),
        returns: if arguments.forever { RestartModes::LaterAndNever } else { RestartModes::Later },
        pairs: arguments.pairs,
        catch: &panics.catcher(),
    };
    let matrix = matrix::matrix(&order, arguments.recovery, &mut |runs| {
        if environment.format == Format::Human && arguments.cell.is_none() {
            environment.eprint(&format!("the matrix needs about {runs} runs\n"));
        }
    });
    if is_interrupted() {
        let cells = matrix.as_ref().map_or(0, |matrix| matrix.cells.len());
        environment.eprint(&format!(
            "interrupted after {cells}: the others were not run\n",
            cells = plural(cells, "cell")
        ));
    }
    let code = match matrix {
        Ok(matrix) => MatrixReporter { environment, arguments, file, matrix: &matrix }.print(),
        Err(_) if is_interrupted() => Code::Interrupted,
        Err(error @ matrix::MatrixError::Draft(_)) => {
            environment.eprint(&format!("error: {error}\n"));
            Code::OurBug
        }
        Err(error @ matrix::MatrixError::NoOperations) => {
            environment.eprint(&format!("error: {}: {error}\n", arguments.path.display()));
            Code::NothingToRun
        }
        Err(error @ matrix::MatrixError::Panic(_)) => {
            environment.eprint(&format!("error: {}: {error}\n", arguments.path.display()));
            Code::NotAsExpected
        }
    };
    panics.exit_code(environment, code)
}

struct MatrixReporter<'a> {
    environment: &'a Environment<'a>,
    arguments: &'a Arguments,
    file: &'a LoadedScenario,
    matrix: &'a Matrix,
}

impl MatrixReporter<'_> {
    fn print(&self) -> Code {
        if let Some(id) = &self.arguments.cell {
            return self.export_cell(id);
        }
        match self.environment.format {
            Format::Human => self.environment.print(&self.to_text()),
            Format::Json => self.environment.print(&format!("{}\n", self.to_json())),
            Format::Jsonl => {
                let cells = self.matrix.all().map(|cell| format!("{}\n", self.cell_json(cell)));
                self.environment.print(&cells.collect::<String>());
                self.environment.print(&format!("{}\n", self.summary_json()));
            }
        }
        if let Some(path) = &self.arguments.svg
            && let Err(error) = file_io::write(path, &charts::heat(&self.heat_map()))
        {
            return self.exit_code().or_secondary(self.environment.usage_error(&error));
        }
        self.exit_code()
    }

    /// Prints or writes the scenario that reproduces one cell of the fault matrix.
    fn export_cell(&self, id: &str) -> Code {
        let Some(cell) = self.matrix.find(id) else {
            let ids = self.matrix.all().map(|cell| cell.id.as_str());
            let hint = suggest(id, ids).map_or_else(
                || "`--format jsonl` lists all cells".to_owned(),
                |suggestion| format!("did you mean `{suggestion}`?"),
            );
            return self.environment.usage_error(&format!("no cell is called `{id}`: {hint}"));
        };
        let text = self.matrix.scenario(cell);
        let Some(path) = &self.arguments.out else {
            self.environment.print(&text);
            return Code::AsExpected;
        };
        if let Err(error) = self.environment.write_scenario(path, &text) {
            return self.environment.usage_error(&error);
        }
        let path = shell_path(path);
        self.environment.eprint(&format!(
            "wrote {path}; see it with: splitbrain run {path}{}\n",
            program_flags()
        ));
        Code::AsExpected
    }

    fn expect(&self) -> &Expect {
        &self.file.plan.expect
    }

    fn grade(&self, cell: &Cell) -> CellGrade {
        cell.verdict.grade(self.expect())
    }

    fn exit_code(&self) -> Code {
        self.outcome().0
    }

    /// Returns the exit code and its explanation.
    fn outcome(&self) -> (Code, String) {
        let is_violated_somewhere =
            |property: &&str| self.matrix.all().any(|cell| is_violated(cell, property));
        let missing = self
            .expect()
            .violations()
            .into_iter()
            .find(|property| !is_violated_somewhere(property));
        let worst = self.matrix.all().map(|cell| self.grade(cell)).max();
        match (worst.unwrap_or(CellGrade::Untested), missing) {
            (CellGrade::Broken, _) => {
                (Code::NotAsExpected, "a single fault violates an unexpected property".to_owned())
            }
            (CellGrade::Unknown, _) => {
                (Code::Inconclusive, "a checker could not decide".to_owned())
            }
            (_, Some(property)) => {
                (Code::NotAsExpected, format!("no single fault violates {property}"))
            }
            (CellGrade::Untested, None) => (Code::Inconclusive, "nothing was exercised".to_owned()),
            (CellGrade::Well | CellGrade::Allowed, None) => {
                let timed = TIME_BOUNDED_PROPERTIES.join(" and ");
                let why = format!(
                    "no single fault violates anything else ({timed} depend on time limits and \
                     are only reported)"
                );
                (Code::AsExpected, why)
            }
        }
    }

    fn cells_with(&self, grade: CellGrade) -> Vec<&Cell> {
        self.matrix.all().filter(|cell| self.grade(cell) == grade).collect()
    }

    fn heat_map(&self) -> HeatMap {
        let Matrix { columns, cells, .. } = self.matrix;
        let mut rows: Vec<heat_map::HeatMapRow> = Vec::new();
        for cell in cells {
            let is_same_row =
                |row: &heat_map::HeatMapRow| row.kind == cell.row.kind && row.of == cell.row.of;
            let column = columns.iter().position(|column| column.event == cell.column);
            let cell_at = (column.expect("a cell has a column"), shade(self.grade(cell)));
            if let Some(row) = rows.iter_mut().find(|row| is_same_row(row)) {
                row.cells.push(cell_at);
            } else {
                let kind = cell.row.kind.to_owned();
                let of = cell.row.of.clone();
                rows.push(heat_map::HeatMapRow { kind, of, cells: vec![cell_at] });
            }
        }
        let kinds: Vec<String> = rows.iter().map(|row| row.kind.clone()).collect();
        rows.order_by_key(|row| {
            let kind = kinds.iter().position(|kind| *kind == row.kind);
            (kind, row.of.matches('+').count(), row.of.clone())
        });
        let broken = self.cells_with(CellGrade::Broken).len();
        HeatMap {
            title: format!(
                "{}: {} of {} violated a guarantee",
                self.file.plan.title,
                broken,
                plural(cells.len(), "single fault")
            ),
            description:
                "Columns are the events of a fault-free run, in order. Rows are fault types and \
                 their target nodes. The shade shows the result of each run."
                    .to_owned(),
            columns: columns.iter().map(|column| self.heading(column)).collect(),
            rows,
        }
    }

    fn heading(&self, column: &matrix::Column) -> heat_map::HeatMapColumn {
        let is_node = self.file.plan.catalog.find_node(&column.who).is_some();
        let location = column.who.chars().last().filter(|_| is_node).unwrap_or('*');
        heat_map::HeatMapColumn { what: letter(column.kind), place: location }
    }

    fn to_text(&self) -> String {
        let matrix = self.matrix;
        let mut text = String::new();
        let (random, other) = matrix.left_out;
        let cells = matrix.cells.len();
        let events = matrix.columns.len();
        _ = writeln!(
            text,
            "{}: every single fault at every event",
            sanitize(&self.file.plan.title)
        );
        _ = writeln!(
            text,
            "\ncalm      the fault-free run: {}, {events}; median latencies, no message loss",
            plural(matrix.operations, "operation"),
            events = plural(events, "event")
        );
        if random + other > 0 {
            _ = writeln!(
                text,
                "left out  the scenario's {}; `matrix` injects its own",
                plural(random + other, "fault")
            );
        }
        let Matrix { slow, late, .. } = matrix;
        _ = writeln!(
            text,
            "faults    each lasts {late}, longer than any timeout; slow messages take {slow}, \
             longer than\n          the shortest timer\n"
        );
        text += &self.heat_map().text();
        _ = writeln!(text, "\n  {}", HeatMap::legend());
        _ = writeln!(text, "  {EVENT_LEGEND}\n");
        let pairs = match matrix.pairs.len() {
            0 => String::new(),
            pairs => format!(" and {pairs}", pairs = plural(pairs, "pair")),
        };
        _ = writeln!(
            text,
            "cells     {cells}{pairs}: {}",
            self.counts(),
            cells = plural(cells, "single fault")
        );
        if let Some((longest, cell)) = self.longest_blocked() {
            _ = writeln!(text, "in doubt  up to {longest}, in {}", cell.id);
        }
        self.write_cells(&mut text);
        let worst = self.worst_cell();
        if let Some(cell) = worst {
            let command = self.command(cell);
            _ = writeln!(
                text,
                "again     {command} -o cell.ron{0} && splitbrain run cell.ron{0}",
                program_flags()
            );
        }
        _ = writeln!(text, "{}", self.conclusion());
        text
    }

    /// Returns the most severe failing cell, for the suggested command.
    fn worst_cell(&self) -> Option<&Cell> {
        let of = |grade| self.cells_with(grade).into_iter().next();
        of(CellGrade::Broken).or_else(|| of(CellGrade::Unknown)).or_else(|| of(CellGrade::Allowed))
    }

    fn longest_blocked(&self) -> Option<(Duration, &Cell)> {
        let is_no_blocking = |property: &&str| *property == "no_blocking";
        let mut listed = self.file.plan.checks.iter().flat_map(|check| check.properties);
        listed.find(|property| is_no_blocking(&property.name))?;
        let blocked = self.matrix.cells.iter().filter_map(|cell| Some((cell.blocked?, cell)));
        blocked.reduce(|longest, next| if next.0 > longest.0 { next } else { longest })
    }

    fn counts(&self) -> String {
        let words = |grade: CellGrade| {
            let cells = self.cells_with(grade).len() - usize::from(grade == self.baseline_grade());
            (cells > 0).then(|| format!("{cells} {}", shade(grade).words()))
        };
        let grades = [
            CellGrade::Well,
            CellGrade::Broken,
            CellGrade::Allowed,
            CellGrade::Unknown,
            CellGrade::Untested,
        ];
        grades.into_iter().filter_map(words).collect::<Vec<_>>().join(", ")
    }

    fn baseline_grade(&self) -> CellGrade {
        self.grade(&self.matrix.calm)
    }

    /// Lists the cells with violations or unknown verdicts, most severe first.
    fn write_cells(&self, text: &mut String) {
        for (grade, title) in [
            (CellGrade::Broken, "violated"),
            (CellGrade::Unknown, "unknown"),
            (CellGrade::Allowed, "allowed"),
        ] {
            let all = self.cells_with(grade);
            let mut cells = without_further_images(&all);
            if grade != CellGrade::Broken {
                cells.truncate(LISTED_MAX);
            }
            let width = cells.iter().map(|cell| cell.id.len()).max().unwrap_or(0);
            for (index, cell) in cells.iter().enumerate() {
                let title = if index == 0 { title } else { "" };
                _ = writeln!(text, "{title:<8}  {:<width$}  {}", cell.id, format_verdict(cell));
            }
            if cells.len() < all.len() {
                let more = all.len() - cells.len();
                _ = writeln!(text, "          and {more} more: `--format jsonl` lists all");
            }
        }
    }

    fn conclusion(&self) -> String {
        match self.outcome() {
            (Code::AsExpected, why) => format!("expected  {}: {why}", self.expect().outcome()),
            (_, why) => format!("expected  {}", self.expect().describe_unmet(&why)),
        }
    }

    /// Returns the command that exports the scenario of `cell`.
    fn command(&self, cell: &Cell) -> String {
        let Arguments { path, operations, seed, forever, recovery, pairs, sets, .. } =
            self.arguments;
        let mut command = format!("splitbrain matrix {}", shell_path(path));
        if *operations != 2 {
            _ = write!(command, " -k {operations}");
        }
        if *seed != 1 {
            _ = write!(command, " --seed {seed}");
        }
        if *recovery {
            command += " --recovery";
        }
        if *forever {
            command += " --forever";
        }
        if *pairs > 0 {
            _ = write!(command, " --pairs {pairs}");
        }
        command += &set_flags(sets);
        format!("{command} --cell '{}'", cell.id)
    }

    fn cell_json(&self, cell: &Cell) -> Value {
        let violated = match &cell.verdict {
            CellVerdict::Violated(properties) => properties.clone(),
            _ => Vec::new(),
        };
        json!({
            "schema": "splitbrain.event/1",
            "type": "cell",
            "id": cell.id,
            "kind": cell.row.kind,
            "of": cell.row.of,
            "event": cell.column.0,
            "verdict": cell.verdict.word(),
            "violated": violated,
            "as_expected": self.grade(cell) < CellGrade::Unknown,
            "blocked_ns": cell.blocked.map(Duration::as_nanos),
            "hash": format!("{:032x}", cell.hash),
            "command": self.command(cell),
        })
    }

    fn summary_json(&self) -> Value {
        let mut counts: Table<&str, u64> = Table::new();
        for cell in self.matrix.cells.iter().chain(&self.matrix.pairs) {
            *counts.entry_or_default(cell.verdict.word()) += 1;
        }
        let columns = self.matrix.columns.iter().map(|column| {
            json!({
                "event": column.event.0,
                "at_ns": column.at.as_nanos(),
                "who": column.who,
                "says": column.says,
            })
        });
        json!({
            "schema": "splitbrain.event/1",
            "type": "matrix",
            "scenario": self.arguments.path.display().to_string(),
            "seed": self.arguments.seed.to_string(),
            "sets": *self.arguments.sets,
            "operations": self.matrix.operations,
            "slow_ns": self.matrix.slow.as_nanos(),
            "late_ns": self.matrix.late.as_nanos(),
            "left_out": { "random": self.matrix.left_out.0, "other": self.matrix.left_out.1 },
            "expect": self.expect().violations(),
            "counts": counts,
            "columns": columns.collect::<Vec<_>>(),
        })
    }

    fn to_json(&self) -> Value {
        let mut document = self.summary_json();
        let cells: Vec<Value> = self.matrix.all().map(|cell| self.cell_json(cell)).collect();
        document["cells"] = Value::from(cells);
        document
    }
}

/// The legend for the event letters above the map.
const EVENT_LEGEND: &str = "B boots   a requests   s sends   h handles   f fsyncs   d durable   w writes\n  p reaches a \
     step   t timer   r replies   * a client";

fn letter(kind: TraceKind) -> char {
    match kind {
        TraceKind::Boot => 'B',
        TraceKind::Invoke => 'a',
        TraceKind::Send => 's',
        TraceKind::Deliver => 'h',
        TraceKind::Force | TraceKind::Sync => 'f',
        TraceKind::Durable | TraceKind::Synced => 'd',
        TraceKind::Write | TraceKind::FileWrite => 'w',
        TraceKind::Step => 'p',
        TraceKind::Timer => 't',
        TraceKind::Reply => 'r',
        _ => 'o',
    }
}

fn shade(grade: CellGrade) -> CellOutcome {
    match grade {
        CellGrade::Untested => CellOutcome::Untested,
        CellGrade::Well => CellOutcome::Well,
        CellGrade::Allowed => CellOutcome::Allowed,
        CellGrade::Unknown => CellOutcome::Unknown,
        CellGrade::Broken => CellOutcome::Broken,
    }
}

/// Returns whether `property` is violated in `cell`.
fn is_violated(cell: &Cell, property: &str) -> bool {
    match &cell.verdict {
        CellVerdict::Violated(properties) => properties.iter().any(|violated| violated == property),
        CellVerdict::Holds | CellVerdict::Unknown(_) | CellVerdict::NotExercised => false,
    }
}

/// Formats the verdict of a cell.
/// Keeps one cell for the images of a crash that have the same verdict.
fn without_further_images<'a>(cells: &[&'a Cell]) -> Vec<&'a Cell> {
    let mut seen = Set::new();
    let is_new = |cell: &&Cell| {
        !cell.is_image()
            || seen.insert((cell.row.kind, cell.row.of.clone(), cell.column, format_verdict(cell)))
    };
    cells.iter().copied().filter(is_new).collect()
}

fn format_verdict(cell: &Cell) -> String {
    let text = match &cell.verdict {
        CellVerdict::Violated(properties) => properties.join(", "),
        CellVerdict::Unknown(why) => why.clone(),
        CellVerdict::Holds | CellVerdict::NotExercised => cell.verdict.word().to_owned(),
    };
    match cell.blocked {
        Some(blocked) if text.contains("no_blocking") => format!("{text} ({blocked} in doubt)"),
        _ => text,
    }
}

//! `sweep --boundary`: finds the value of one setting at which seeds begin to fail.
//!
//! ```text
//!   --boundary protocol.lease=10ms..2s ──▶ one sweep per value ──▶ fails at 298ms, passes at 299ms
//! ```
//!
//! Every value gets the same seeds. Any violation that is not quarantined counts as a failure, even
//! one that the scenario expects, because the question is where the properties hold.

use super::{
    Arguments, Progress, ScenarioVariant, guards, options::SweepOptions, table::SweepTable,
    verdict_code,
};
use crate::{
    base::table::Table,
    cli::{
        Format,
        prelude::*,
        support::{
            ci::validate_floors,
            loading::{LoadedScenario, scenario_files},
            panics::catch_panic,
            shell::{set_flags, shell_path},
            threads::{ThreadPool, thread_count},
        },
    },
    linux::support::waiting::INTERRUPTED,
    scenario::model::Expect,
    search::{
        boundary::{Boundary, find_boundaries},
        guard::run_pinned,
        requirements::Requirement,
        scale::Scale,
        summary::{program_flags, reproduce_command, smallest_failing_seed, to_json},
        sweep::{SweepParams, SweepResult, SweepStopReason, sweep},
        sweep_account::Bound,
        verdict::verdict,
    },
};
use serde_json::{Value, json};
use std::path::PathBuf;

/// The width of the label column.
const MARGIN: usize = 10;

/// The value of `--boundary`.
#[derive(Clone, Debug)]
pub(super) struct SettingRange {
    path: String,
    scale: Scale,
    low: u64,
    high: u64,
}

/// Parses `path=low..high`.
pub(super) fn parse_range(text: &str) -> Result<SettingRange, String> {
    let parts = text.split_once('=').filter(|(path, _)| !path.is_empty());
    let Some((path, (low, high))) = parts.and_then(|(path, it)| Some((path, it.split_once("..")?)))
    else {
        return Err("write it as PATH=LOW..HIGH, such as network.loss=0%..20%".to_owned());
    };
    let parse = |value: &str| {
        Scale::parse(value.trim().trim_matches('"')).ok_or_else(|| {
            format!(
                "`{value}` is not a duration, count, probability (at most 100%) or rate (above \
                 0/s); use --vary to compare other values"
            )
        })
    };
    match (parse(low)?, parse(high)?) {
        ((scale, _), (other, _)) if scale != other => {
            Err(format!("`{low}` and `{high}` are different kinds of quantity: give both a unit"))
        }
        ((scale, low), (_, high)) if low < high => {
            Ok(SettingRange { path: path.to_owned(), scale, low, high })
        }
        _ => Err(format!("`{low}` is not below `{high}`: write the smaller value first")),
    }
}

/// Searches each scenario. An `Err` is the exit code of a problem that has been reported.
pub(super) fn search_all(
    environment: &Environment<'_>,
    arguments: &Arguments,
    range: &SettingRange,
) -> Result<Code, Code> {
    let options = SweepOptions::resolve(environment, arguments)?;
    if arguments.sets.iter().any(|(path, _)| *path == range.path) {
        let message = format!("{} is given to both --set and --boundary: remove one", range.path);
        return Err(environment.usage_error(&message));
    }
    let files =
        scenario_files(&arguments.paths).map_err(|error| environment.usage_error(&error))?;
    if files.is_empty() {
        return Err(environment.report_no_scenarios(&arguments.paths));
    }
    let mut code = Code::AsExpected;
    let mut objects = Vec::new();
    for (index, file) in files.into_iter().enumerate() {
        let mut search =
            Search { environment, arguments, options: &options, range, file, cells: Table::new() };
        let found = match find_boundaries(range.low, range.high, &mut |value| search.fails(value)) {
            Ok(found) => Some(found),
            Err(Code::Interrupted) => None,
            Err(other) => return Err(other),
        };
        let found = found.as_deref();
        match environment.format {
            Format::Human => {
                let gap = if index > 0 { "\n" } else { "" };
                environment.print(&format!("{gap}{}", search.text(found)));
            }
            Format::Json => objects.push(search.json(found)),
            Format::Jsonl => environment.print(&format!("{}\n", search.json(found))),
        }
        code = code.most_severe(search.exit_code(found));
        if found.is_none() {
            break;
        }
    }
    if environment.format == Format::Json {
        environment.print(&format!("{}\n", Value::from(objects)));
    }
    Ok(code)
}

/// The result of sweeping the seeds with one value of the searched setting.
struct Cell {
    head: SweepHeader,
    swept: SweepResult,
    code: Code,
}

impl Cell {
    fn fails(&self) -> bool {
        !matches!(self.code, Code::AsExpected | Code::Inconclusive)
    }

    fn result(&self) -> &'static str {
        match self.code {
            Code::AsExpected => "passes",
            Code::Inconclusive => "undecided",
            _ => "fails",
        }
    }

    /// Returns the 95 % upper bound on the failure rate, if the sweep passed.
    fn bound(&self) -> Option<Bound<'_>> {
        (self.code == Code::AsExpected).then(|| Bound::of(&self.head, &self.swept.tally))
    }
}

/// Searches one scenario for the values of a setting at which seeds begin to fail.
struct Search<'a> {
    environment: &'a Environment<'a>,
    arguments: &'a Arguments,
    options: &'a SweepOptions,
    range: &'a SettingRange,
    file: PathBuf,
    cells: Table<u64, Cell>,
}

impl Search<'_> {
    fn fails(&mut self, value: u64) -> Result<bool, Code> {
        let Self { environment, arguments, options, range, .. } = *self;
        let variation = vec![(range.path.clone(), range.scale.format(value))];
        let sets = guards::with_original(&self.file, &arguments.sets);
        let edits = [&sets[..], &variation].concat();
        let loaded = environment.load_all(std::slice::from_ref(&self.file), &edits)?.pop();
        let mut file = loaded.expect("a file path loads one scenario");
        file.plan.expect = Expect::Holds;
        let LoadedScenario { path, plan, .. } = &file;
        let head = SweepHeader {
            sets,
            variation,
            requirements: Requirement::all(&options.floors, plan),
            known: options.quarantined(path),
            ..SweepHeader::new(
                plan,
                path.display().to_string(),
                options.seeds.clone(),
                options.slice,
            )
        };
        validate_floors(&[&head], &options.floors)
            .map_err(|error| environment.usage_error(&error))?;

        let count = thread_count(options.threads);
        let threads = ThreadPool { count, deadline: None, jobs_min: 0, interrupted: &INTERRUPTED };
        let mut case = ScenarioVariant { file, head };
        let guard =
            guards::run_pinned_runs(environment, &arguments.sets, &mut case, &mut |pinned| {
                run_pinned(pinned, &threads, &|function| catch_panic(function))
            });
        let ScenarioVariant { file, head } = case;
        guards::warn_of_skipped_runs(environment, &head, guard.as_ref());
        let params = SweepParams {
            plan: &file.plan,
            seeds: &head.seeds,
            slice: head.slice,
            failures_max: None,
            known: &head.known,
            catch: &|function| catch_panic(function),
        };
        let progress = Progress::new(environment, (&file.plan, &head), &threads);
        let swept = sweep(&params, &progress, &mut |_, stats| progress.add_block(stats.seeds));
        if swept.ending == SweepStopReason::Interrupted {
            return Err(Code::Interrupted);
        }
        let cell = Cell { code: verdict_code(&head, &swept), head, swept };
        let fails = cell.fails();
        self.cells.insert(value, cell);
        Ok(fails)
    }

    fn cell(&self, value: u64) -> &Cell {
        self.cells.get(&value).expect("the ends of the range and of each boundary were swept")
    }

    fn exit_code(&self, found: Option<&[Boundary]>) -> Code {
        let codes = self.cells.values().map(|cell| cell.code);
        let worst = codes.fold(Code::AsExpected, Code::most_severe);
        match found {
            None => Code::Interrupted,
            Some(_) if matches!(worst, Code::Diverged | Code::OurBug) => worst,
            Some([]) => worst,
            Some([only]) => self.cell(only.passing).code,
            Some(_) => Code::Inconclusive,
        }
    }

    fn text(&self, found: Option<&[Boundary]>) -> String {
        let SettingRange { path, scale, low, high } = self.range;
        let line = |label: &str, text: &str| format!("{label:MARGIN$}{text}\n");
        let mut table = SweepTable::default();
        self.cells.values().for_each(|cell| table.add(&cell.head, &cell.swept, cell.result()));
        let mut text = line("scenario", &self.file.display().to_string()) + &table.text(MARGIN);
        let Some(found) = found else { return text + &line("boundary", "unknown: interrupted") };
        let range = format!("from {} to {}", scale.format(*low), scale.format(*high));
        match found.len() {
            0 if self.cell(*low).fails() => {
                text += &line("boundary", &format!("none: every value tried {range} fails"));
            }
            0 => text += &line("boundary", &format!("none: no value tried {range} fails")),
            1 => {}
            changes => {
                let warning = format!("not monotonic: the result changes {changes} times {range}");
                text += &line("boundary", &warning);
                text += &line(
                    "",
                    "untried values in between may fail, and more seeds find rarer failures",
                );
            }
        }
        for Boundary { failing, passing } in found {
            let fails = scale.format(*failing);
            let passes = scale.format(*passing);
            let result = self.cell(*passing).result().replace("undecided", "is undecided");
            text += &line("boundary", &format!("{path} fails at {fails} and {result} at {passes}"));
            text += &line("bound", &self.describe_bound(*passing));
        }
        let failing = found.first().map_or(*low, |boundary| boundary.failing);
        let Cell { head, swept, .. } = self.cell(failing);
        if let Some(seed) = smallest_failing_seed(head, swept) {
            text += &line("next", &reproduce_command(head, seed));
        } else {
            text += &line("bound", &self.describe_bound(*high));
        }
        text
    }

    fn describe_bound(&self, value: u64) -> String {
        let cell = self.cell(value);
        let value = self.range.scale.format(value);
        let fail = if cell.head.known.is_empty() { "fail" } else { "fail outside the quarantine" };
        match cell.bound() {
            Some(bound) => format!("at {value}, {}; this is not a proof", bound.describe(fail)),
            None => {
                let verdict = verdict(&cell.head, &cell.swept);
                format!("none at {value}: {}", verdict.why().unwrap_or_default())
            }
        }
    }

    /// Returns the command that repeats the sweep of one value.
    fn command(&self, Cell { head, .. }: &Cell) -> String {
        let holds = [("expect".to_owned(), "Holds".to_owned())];
        let sets = set_flags(&[&head.sets[..], &head.variation, &holds].concat());
        format!("splitbrain sweep {} {}{sets}", shell_path(&self.file), head.seeds.arguments())
            + &program_flags()
    }

    fn json(&self, found: Option<&[Boundary]>) -> Value {
        let format = |value: u64| self.range.scale.format(value);
        let boundary = |&Boundary { failing, passing }: &Boundary| {
            let bound = self.cell(passing).bound().map(Bound::share);
            json!({ "failing": format(failing), "passing": format(passing), "failing_share_max": bound })
        };
        let cell = |(value, cell): (&u64, &Cell)| {
            json!({
                "value": format(*value),
                "result": cell.result(),
                "command": self.command(cell),
                "sweep": to_json(&cell.head, &cell.swept),
            })
        };
        json!({
            "schema": "splitbrain.event/1",
            "type": "boundary",
            "scenario": self.file.display().to_string(),
            "setting": self.range.path,
            "monotonic": found.map(|found| found.len() < 2),
            "boundaries": found.map(|found| found.iter().map(boundary).collect::<Vec<_>>()),
            "values": self.cells.iter().map(cell).collect::<Vec<_>>(),
        })
    }
}

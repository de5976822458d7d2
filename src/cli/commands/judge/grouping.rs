//! Decides which files form one history.
//!
//! ```text
//!   a shared process, and one wall-clock period      ──▶ an error that asks for --files
//!   a shared process otherwise                       ──▶ a history each, as runs of a test are
//!   different processes, one period or one index     ──▶ one history
//!   different processes otherwise                    ──▶ an error that asks for --files
//! ```
//!
//! Judging the clients of one run separately invents violations, because each reads values that the
//! others wrote. So does joining separate runs.

use super::{
    Arguments,
    input::Files,
    sources::{self, HistorySource},
};
use crate::base::order::Order as _;
use crate::{
    base::time::{Duration, Time},
    checkers::logs::history::{EventLog, HistoryOptions, LogFile, Order},
};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// The longest pause between clients that run one after the other in one history.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Joins the files that belong together. Also returns a note on a decision that may be wrong.
pub(super) fn group(
    mut sources: Vec<HistorySource>,
    arguments: &Arguments,
) -> Result<(Vec<HistorySource>, Option<String>), String> {
    let chosen = arguments.input.files;
    if sources.len() < 2 || chosen == Some(Files::Separate) {
        return Ok((sources, None));
    }
    if chosen.is_some() {
        return Ok((vec![join(sources)], None));
    }
    if arguments.model.is_none() && arguments.level.is_none() {
        sources = sources::join_node_logs(sources, &arguments.input.options());
    }
    if !arguments.check.is_empty() || sources.len() < 2 {
        return Ok((sources, None));
    }
    let options = arguments.history_options();
    // The beginnings of the files usually show that they are separate.
    let head = |source: &HistorySource| {
        Some(vec![LogFile { name: String::new(), text: sources::read_head(&source.path)?.into() }])
    };
    let outlines = match survey(&sources, &options, head) {
        Ok(_) => survey(&sources, &options, |source| source.read().ok()),
        Err(separate) => Err(separate),
    };
    let outlines = match outlines {
        Ok(outlines) if outlines.len() > 1 => outlines,
        Ok(_) => return Ok((sources, None)),
        Err(Separate { note, has_wall_clock }) => {
            if has_wall_clock {
                check_overlap(&sources, &options)?;
            }
            return Ok((sources, note));
        }
    };
    let is_member = |index: &usize| outlines.iter().any(|it| it.source == *index);
    let (members, others): (Vec<_>, Vec<_>) = (0..).zip(sources).partition(|it| is_member(&it.0));
    let joined = join(members.into_iter().map(|(_, source)| source).collect());
    let name = joined.name();
    if let Some(doubt) = doubt(&outlines, &joined, &options) {
        return Err(format!(
            "{name} have different processes, but {doubt}: add --files one if they are one \
             history, or --files separate"
        ));
    }
    let note = format!(
        "{name} have different processes and are checked as one history; --files separate checks \
         each alone"
    );
    let others = others.into_iter().map(|(_, source)| source);
    Ok((std::iter::once(joined).chain(others).collect(), Some(note)))
}

fn join(mut sources: Vec<HistorySource>) -> HistorySource {
    // Reading a file twice would repeat all its calls.
    let mut seen = BTreeSet::new();
    sources.retain(|it| seen.insert(it.path.canonicalize().unwrap_or_else(|_| it.path.clone())));
    let mut first = sources.remove(0);
    first.other_logs.extend(sources.into_iter().map(|source| source.path));
    first
}

/// The facts about one history that show whether it is a part of another.
struct Outline {
    source: usize,
    process_count: usize,
    period: Option<RangeInclusive<Time>>,
    indices: Option<RangeInclusive<u64>>,
}

fn are_disjoint<T: Ord>(a: Option<&RangeInclusive<T>>, b: Option<&RangeInclusive<T>>) -> bool {
    a.zip(b).is_some_and(|(a, b)| a.end() < b.start() || b.end() < a.start())
}

/// The finding that files are not parts of one history with distinct processes.
struct Separate {
    note: Option<String>,
    has_wall_clock: bool,
}

/// Returns whether a period begins at a date, and not at an offset from the start of a run.
fn is_wall_clock(period: &RangeInclusive<Time>) -> bool {
    // Integers in `time` are read as nanoseconds, even if they are Unix milli- or microseconds.
    matches!(
        period.start().as_nanos(),
        1_400_000_000_000..2_200_000_000_000 | 1_400_000_000_000_000..
    )
}

/// Fails if two histories were recorded at the same time. Their clients may then have used the same
/// objects, under thread names that are unique only within a file.
fn check_overlap(sources: &[HistorySource], options: &HistoryOptions) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    // A pipe can be read only once.
    let files =
        sources.iter().filter(|it| it.path.is_file() && seen.insert(it.path.canonicalize().ok()));
    let period = |source: &HistorySource| {
        let period = EventLog::read(&source.read().ok()?, options).period();
        Some((period.filter(is_wall_clock)?, source.name()))
    };
    let mut periods: Vec<_> = files.filter_map(period).collect();
    periods.order_by_key(|(period, _)| *period.start());
    match periods.windows(2).find(|pair| pair[1].0.start() <= pair[0].0.end()) {
        Some([(_, first), (_, second)]) => Err(format!(
            "{first} and {second} overlap in time, and the files share process names: add --files \
             per-client if they are one history and each has its own processes, --files one if \
             the processes are the same, or --files separate"
        )),
        _ => Ok(()),
    }
}

/// Outlines the client histories among `sources`. Fails if they are separate.
fn survey(
    sources: &[HistorySource],
    options: &HistoryOptions,
    read: impl Fn(&HistorySource) -> Option<Vec<LogFile<'static>>>,
) -> Result<Vec<Outline>, Separate> {
    let note = |reason: &str, option: &str| {
        Some(format!(
            "{reason}, and each is checked alone; --files {option} makes them one history"
        ))
    };
    let mut outlines = Vec::<Outline>::new();
    let mut processes = BTreeSet::new();
    for (index, source) in sources.iter().enumerate() {
        let files = read(source).ok_or_else(|| Separate {
            note: note("the inputs cannot be compared", "one"),
            has_wall_clock: false,
        })?;
        if !source.other_logs.is_empty() || sources::is_fact_log(&files[0].text, &options.records) {
            continue;
        }
        let log = EventLog::read(&files, options);
        let period = log.period();
        let indices = log.indices();
        let outline =
            Outline { source: index, process_count: log.processes.len(), period, indices };
        if !log.processes.names().all(|name| processes.insert(name.to_owned())) {
            let continues = |other: &Outline| {
                are_disjoint(other.period.as_ref(), outline.period.as_ref())
                    || are_disjoint(other.indices.as_ref(), outline.indices.as_ref())
            };
            let note = if outlines.iter().chain([&outline]).all(|it| it.process_count == 1) {
                note("several files have the same single process", "per-client")
            } else if outlines.iter().all(continues) {
                note("files with the same processes follow each other in time", "one")
            } else {
                None
            };
            let has_wall_clock = outline.period.as_ref().is_some_and(is_wall_clock);
            return Err(Separate { note, has_wall_clock });
        }
        if log.has_events() {
            outlines.push(outline);
        }
    }
    Ok(outlines)
}

/// Explains why files with different processes may still be separate histories.
fn doubt(outlines: &[Outline], joined: &HistorySource, options: &HistoryOptions) -> Option<String> {
    let periods: Option<Vec<_>> = outlines.iter().map(|it| it.period.clone()).collect();
    let doubt = match periods {
        None => "no times".to_owned(),
        Some(mut periods) => {
            periods.order_by_key(|period| *period.start());
            let mut end = *periods[0].end();
            let mut pause = Duration::ZERO;
            for period in &periods {
                pause = pause.max(period.start().saturating_since(end));
                end = end.max(*period.end());
            }
            let are_clients = outlines.iter().all(|it| it.process_count == 1);
            if pause <= if are_clients { PAUSE_MAX } else { Duration::ZERO } {
                return None;
            }
            format!("their periods are {pause} apart")
        }
    };
    let has_one_index = outlines.iter().all(|it| it.indices.is_some())
        && joined.read().is_ok_and(|files| EventLog::read(&files, options).order == Order::Index);
    (!has_one_index).then_some(doubt)
}

//! Picture of the recovery of a write-ahead log: its records, before and after a crash.
//!
//! ```text
//!                          checkpoint ┊
//!   the log at the crash   [1 … 40]   ┊ [41 … 61]  [62 63 64]  [65 … 68]     what the disk held
//!   the recovery           checkpoint ┊ replayed               lost or truncated
//! ```
//!
//! Only the records at the boundaries have a cell, so the picture has the same size for every log.
//! `recovery/passes.rs` adds the passes of a log with transactions.

mod passes;

use super::Chart;
use crate::{
    engine::{
        events::facts::Fact,
        observe::work::{Replay, Work},
        storage::outcome::{Fate, FileChange},
    },
    report::{
        labels::{fit_lines, text_width},
        picture::{Colour, FONT_SIZE, LINE_HEIGHT, MARGIN, Picture, SMALL_SIZE, Width},
        prelude::*,
        story::{Story, describe_records},
        svg::point,
        text::sanitize,
    },
};
use passes::Passes;
use std::ops::RangeInclusive;

const CELL_HEIGHT: f64 = 26.0;
const CELL_WIDTH_MAX: f64 = 64.0;
const CELL_GAP: f64 = 3.0;
/// The width of the names of the rows, in the wide layout.
const NAME_WIDTH: f64 = 130.0;

/// The last record of each kind. Records count from 1, so 0 stands for none.
pub(in crate::report) struct Recovery {
    node: String,
    crashed_at: Time,
    written: u64,
    checkpoint: u64,
    recovered: u64,
    ending: Ending,
    /// The records that the disk did not hold at the crash, whatever the node believed.
    missing: Table<u64, State>,
    /// The records that the crash itself has lost or torn.
    destroyed: Table<u64, State>,
    /// The records before `recovered` that were not replayed, although a page may lack them.
    skipped: Vec<RangeInclusive<u64>>,
    passes: Option<Passes>,
}

/// What a recovery has done about the records after those that it could read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    /// It has found none.
    Absent,
    /// It has discarded those up to this one.
    Truncated(u64),
    Refused,
}

/// What the picture says of a record in one row.
#[derive(Clone, Copy, PartialEq, Eq)]
struct State {
    word: &'static str,
    colour: Colour,
    class: &'static str,
}

const SYNCED: State = State { word: "synced", colour: Colour::Blue, class: "mark" };
const UNSYNCED: State = State { word: "not synced", colour: Colour::Orange, class: "mark pale" };
const UNWRITTEN: State = State { word: "not on disk", colour: Colour::Red, class: "mark pale" };
const DAMAGED: State = State { word: "damaged", colour: Colour::Red, class: "mark" };
const CHECKPOINTED: State =
    State { word: "in the checkpoint", colour: Colour::Grey, class: "mark" };
const REPLAYED: State = State { word: "replayed", colour: Colour::Green, class: "mark" };
const LOST: State = State { word: "lost", colour: Colour::Red, class: "mark pale dashed" };
const TORN: State = State { word: "torn", ..DAMAGED };
const TRUNCATED: State = State { word: "truncated", ..LOST };
const SKIPPED: State = State { word: "skipped", ..LOST };
const REFUSED: State = State { word: "not replayed", ..LOST };

/// A record, or several that are left out.
struct Cell {
    first: u64,
    label: String,
}

/// The horizontal positions of the cells.
struct Columns {
    cells: Vec<Cell>,
    left: f64,
    pitch: f64,
}

impl Columns {
    fn x(&self, index: usize) -> f64 {
        self.left + self.pitch * index as f64
    }
}

impl Recovery {
    /// Returns the recovery after a crash of the story: the last one that has lost a record or found
    /// a loser, or else the first. If the story ends with a refusal that the log does not explain, an intact one would
    /// mislead.
    pub(in crate::report) fn of(run: &Run, story: &Story) -> Option<Self> {
        let events = story.steps.iter().filter(|step| step.is_lasting_fault());
        let entries = events.filter_map(|step| run.entry(step.event?));
        let crashes = entries.filter(|entry| entry.kind == TraceKind::Crash);
        let outcomes: Vec<Option<Self>> = crashes.map(|crash| Self::after(run, crash)).collect();
        let is_last_recovered = outcomes.last()?.is_some();
        let mut all: Vec<Self> = outcomes.into_iter().flatten().collect();
        let is_eventful =
            |it: &Self| it.has_loss() || it.passes.as_ref().is_some_and(Passes::has_losers);
        let index = all.iter().rposition(is_eventful).or(is_last_recovered.then_some(0))?;
        Some(all.swap_remove(index))
    }

    fn after(run: &Run, crash: &TraceEntry) -> Option<Self> {
        let node = NodeId(crash.who.0);
        let mut later = run.entries.iter().skip_while(|entry| entry.event <= crash.event);
        let boot = later.find(|entry| (entry.kind, entry.who) == (TraceKind::Boot, crash.who))?;
        let note = run.record.work.iter().find(|note| note.event == boot.event)?;

        let (mut written, mut synced) = (0, 0);
        let mut refused = None;
        for signal in &run.signals {
            match signal.what {
                SignalKind::Stated(own, Fact::Refuses(lsn))
                    if (own, signal.at) == (node, boot.at) =>
                {
                    refused = Some(lsn);
                }
                _ if crash.event <= signal.event => {}
                SignalKind::Stated(own, Fact::Logged { lsn, .. }) if own == node => written = lsn,
                SignalKind::Stated(own, Fact::Synced(lsn)) if own == node => synced = lsn,
                SignalKind::Booted(own) if own == node => written = 0,
                _ => {}
            }
        }
        let mut missing = Table::new();
        for (record, exposure) in run.details.disks.missing_records(node, crash.event) {
            let state = match (exposure.is_damage, record <= synced) {
                (true, _) => DAMAGED,
                (false, true) => UNWRITTEN,
                (false, false) => UNSYNCED,
            };
            missing.insert(record, state);
        }

        let mut destroyed = Table::new();
        for write in run.details.file_crash(crash.event).iter().flat_map(|it| &it.changes) {
            if let FileChange::Write { name: Some(name), .. } = write.change
                && let Some(record) = name.record().filter(|_| write.fate != Fate::Kept)
            {
                destroyed.insert(record.into(), if write.fate == Fate::Lost { LOST } else { TORN });
            }
        }

        let (replay, ending) = match &note.work {
            Work::Replayed(replay) => {
                let truncated = replay.truncated.map(|it| it.max(replay.last + 1));
                (&**replay, truncated.map_or(Ending::Absent, Ending::Truncated))
            }
            // The log does not explain a refusal that is about a page or the checkpoint.
            _ if missing.contains_key(&refused?) => (&Replay::default(), Ending::Refused),
            _ => return None,
        };
        let Replay { checkpoint, last: recovered, .. } = *replay;
        let records = passes::log_before(run, crash.event);
        let written = records.last().map_or(written, |it| it.lsn).max(synced).max(recovered);
        (0 < written).then(|| Self {
            skipped: replay.skipped.clone(),
            passes: Passes::of(run, records, boot.event, replay),
            node: sanitize(run.catalog.node(node)),
            crashed_at: crash.at,
            written,
            checkpoint,
            recovered,
            ending,
            missing,
            destroyed,
        })
    }

    pub(in crate::report) const fn has_loss(&self) -> bool {
        self.recovered < self.written || !self.skipped.is_empty()
    }

    pub(in crate::report) fn inline(&self) -> [String; 2] {
        Picture::inline(&self.title(), DESCRIPTION, &|picture| self.draw(picture))
    }

    pub(super) fn chart(&self) -> Chart {
        let mut picture = Picture::new(Width::Wide);
        self.draw(&mut picture);
        let mut csv = "first_record,last_record,at_the_crash,recovery\n".to_owned();
        for range in self.ranges() {
            let (first, last) = range.into_inner();
            csv +=
                &format!("{first},{last},{},{}\n", self.before(first).word, self.fate(first).word);
        }
        let title = self.title();
        Chart { svg: picture.document(&title, DESCRIPTION, ""), title, csv }
    }

    fn title(&self) -> String {
        let replayed = describe_records(self.checkpoint + 1..=self.recovered);
        let lost = describe_records(self.recovered + 1..=self.written);
        let decision = match self.ending {
            _ if let Some(skipped) = self.skipped.first() => {
                format!("skipped {}", describe_records(skipped.clone()))
            }
            Ending::Absent if self.passes.is_some() && !self.has_loss() => {
                format!("replayed {replayed}")
            }
            Ending::Absent => format!("replayed {replayed} and lacked {lost}"),
            Ending::Truncated(_) => format!("replayed {replayed} and truncated the rest"),
            Ending::Refused => "refused to serve".to_owned(),
        };
        let at = self.crashed_at.as_seconds_text(3);
        format!("After the crash of {} at {at}, its recovery {decision}", self.node)
    }

    fn before(&self, record: u64) -> State {
        self.missing.get(&record).copied().unwrap_or(SYNCED)
    }

    fn fate(&self, record: u64) -> State {
        let destroyed = self.destroyed.get(&record).copied();
        match self.ending {
            Ending::Refused => REFUSED,
            _ if self.skipped.iter().any(|skipped| skipped.contains(&record)) => SKIPPED,
            _ if record <= self.checkpoint => CHECKPOINTED,
            _ if record <= self.recovered => REPLAYED,
            Ending::Truncated(last) if record <= last => destroyed.unwrap_or(TRUNCATED),
            _ => destroyed.unwrap_or(LOST),
        }
    }

    /// Divides the records into ranges whose states are equal.
    fn ranges(&self) -> Vec<RangeInclusive<u64>> {
        let states = |record| (self.before(record), self.fate(record));
        let mut ranges = Vec::new();
        let mut first = 1;
        for last in 1..=self.written {
            if last == self.written || states(last) != states(last + 1) {
                ranges.push(first..=last);
                first = last + 1;
            }
        }
        ranges
    }

    /// Returns the cells, with at most `per_range` for each range.
    fn cells(&self, per_range: u64) -> Vec<Cell> {
        let numbered = |first: u64| Cell { first, label: first.to_string() };
        let mut cells = Vec::new();
        for range in self.ranges() {
            let (first, last) = range.clone().into_inner();
            if last - first < per_range {
                cells.extend(range.map(numbered));
            } else {
                let omitted = Cell { first: first + 1, label: "…".to_owned() };
                cells.extend([numbered(first), omitted, numbered(last)]);
            }
        }
        cells
    }

    fn draw(&self, picture: &mut Picture) {
        picture.heading(&self.title());
        if self.passes.is_none() || self.has_loss() {
            self.draw_records(picture);
        }
        if let Some(passes) = &self.passes {
            passes.draw(picture);
        }
    }

    fn draw_records(&self, picture: &mut Picture) {
        let is_wide = picture.form == Width::Wide;
        let cells = self.cells(if is_wide { 5 } else { 3 });
        let left = if is_wide { NAME_WIDTH } else { MARGIN };
        let pitch = ((picture.width - left - MARGIN) / cells.len() as f64).min(CELL_WIDTH_MAX);
        let columns = Columns { cells, left, pitch };

        picture.y += LINE_HEIGHT + 4.0;
        let top = picture.y;
        draw_row(picture, &columns, "log at the crash", &|record| self.before(record));
        draw_row(picture, &columns, "after the restart", &|record| self.fate(record));

        if self.ending == Ending::Refused {
            return;
        }
        let skipped = self.skipped.last().map(|skipped| *skipped.end());
        let start = skipped.unwrap_or(self.checkpoint);
        let index = columns.cells.partition_point(|cell| cell.first <= start);
        let label = match start {
            _ if skipped.is_some() => format!("replayed from record {}", start + 1),
            0 => "no checkpoint yet".to_owned(),
            last => format!("checkpoint at record {last}"),
        };
        let x = columns.x(index) - CELL_GAP / 2.0;
        let label_left = (x + 4.0).min(picture.width - MARGIN - text_width(&label, FONT_SIZE));
        picture.svg.text("label", point(label_left, top - 5.0), &label);
        if 0 < start && is_wide {
            picture.svg.line("curve thin dashed ink", point(x, top - 4.0), point(x, picture.y));
        }
    }
}

const DESCRIPTION: &str = "The records of the log when the node crashed, and below them which were in \
                           the checkpoint, which the recovery replayed, and which were lost.";

/// Draws a cell for each record, and one word below each run of cells with the same state.
fn draw_row(picture: &mut Picture, columns: &Columns, name: &str, state: &dyn Fn(u64) -> State) {
    if picture.form == Width::Wide {
        picture.svg.text("strong", point(MARGIN, picture.y + 17.0), name);
    } else {
        picture.svg.text("strong", point(MARGIN, picture.y + 11.5), name);
        picture.y += LINE_HEIGHT + 2.0;
    }

    let top = picture.y;
    let mut lines_max = 1;
    let mut index = 0;
    for cells in columns.cells.chunk_by(|one, next| state(one.first) == state(next.first)) {
        let State { word, colour, class } = state(cells[0].first);
        let left = columns.x(index);
        for cell in cells {
            let size = point(columns.pitch - CELL_GAP, CELL_HEIGHT);
            picture.svg.rect(&colour.on(class), point(columns.x(index), top), size, 3.0);
            let centre = point(columns.x(index) + size.x / 2.0, top + 17.0);
            picture.svg.text(if size.x < 36.0 { "tick" } else { "middle" }, centre, &cell.label);
            index += 1;
        }

        let width = columns.x(index) - CELL_GAP - left;
        let lines = fit_lines(word, SMALL_SIZE, width + 2.0 * CELL_GAP, 3);
        let baseline = point(left + width / 2.0, top + CELL_HEIGHT + 13.0);
        picture.svg.lines("tick", baseline, LINE_HEIGHT, &lines);
        lines_max = lines_max.max(lines.len());
    }
    picture.y += CELL_HEIGHT + LINE_HEIGHT * lines_max as f64 + 8.0;
}

//! Picture of what a crash kept and lost of a node's unsynced changes to files.
//!
//! ```text
//!   wrote data.db[0..320]        ████████████   kept
//!   wrote data.db[4096..8192]    ████┄┄┄┄┄┄┄┄   torn
//!   extended data.db …           ┄┄┄┄┄┄┄┄┄┄┄┄   lost
//! ```
//!
//! Each bar spans its own write. On a common scale, a header would be invisible beside a file's growth.

use super::{Chart, cell};
use crate::{
    engine::storage::outcome::{Fate, FileChange, FileCrash, UnsyncedChange},
    report::{
        labels,
        picture::{Colour, FONT_SIZE, LegendSymbol, MARGIN, Picture, Width},
        prelude::*,
        story::{Story, describe_series, is_same_series},
        svg::point,
        text::{plural, sanitize},
    },
};

const ROWS_MAX: usize = 20;
const ROW_HEIGHT: f64 = 20.0;
const BAR_HEIGHT: f64 = 12.0;
/// The widths of the labels in the wide layout, and of the word after a bar.
const LABEL_WIDTH: f64 = 440.0;
const FATE_WIDTH: f64 = 44.0;

pub(in crate::report) struct CrashImage<'a> {
    run: &'a Run,
    crash: &'a FileCrash,
}

impl<'a> CrashImage<'a> {
    /// Returns `None` unless the story has a crash that lost changes to files.
    pub(in crate::report) fn of(run: &'a Run, story: &Story) -> Option<Self> {
        Some(Self { run, crash: run.details.file_crash(story.file_crash?)? })
    }

    pub(in crate::report) fn inline(&self) -> [String; 2] {
        Picture::inline(&self.title(), &self.description(), &|picture| self.draw(picture))
    }

    pub(super) fn chart(&self) -> Chart {
        let mut picture = Picture::new(Width::Wide);
        self.draw(&mut picture);
        let title = self.title();
        let mut csv = "event,change,fate\n".to_owned();
        for UnsyncedChange { event, change, fate } in &self.crash.changes {
            csv += &format!("{},{},{}\n", event.0, cell(&change.predicate()), word(fate));
        }
        Chart { svg: picture.document(&title, &self.description(), ""), title, csv }
    }

    fn title(&self) -> String {
        let changes = &self.crash.changes;
        let kept = changes.iter().filter(|change| change.fate == Fate::Kept).count();
        let node = sanitize(self.run.catalog.node(self.crash.node));
        let at = self.run.entry(self.crash.crash).map_or(Time::ZERO, |entry| entry.at);
        let all = plural(changes.len() as u64, "unsynced change");
        format!("The crash of {node} at {} kept {kept} of {all} whole", at.as_seconds_text(3))
    }

    fn description(&self) -> String {
        sanitize(&format!("The disk {}.", self.crash.describe()))
    }

    fn draw(&self, picture: &mut Picture) {
        picture.heading(&self.title());
        let changes = &self.crash.changes;
        let rows: Vec<&[UnsyncedChange]> = match changes.len() {
            ..=ROWS_MAX => changes.chunks(1).collect(),
            _ => changes.chunk_by(is_same_series).collect(),
        };
        let omitted = rows.len().saturating_sub(ROWS_MAX);
        rows[omitted..].iter().for_each(|row| draw_row(picture, row));
        if omitted > 0 {
            let count: usize = rows[..omitted].iter().map(|row| row.len()).sum();
            picture.footnote(&format!("Not shown: {}.", plural(count as u64, "earlier change")));
        }
        picture.legend(&[
            ("on the disk", Colour::Blue, LegendSymbol::Canvas(1.0)),
            ("lost", Colour::Red, LegendSymbol::DashedCanvas),
        ]);
    }
}

fn word(fate: &Fate) -> &'static str {
    match fate {
        Fate::Kept => "kept",
        Fate::Lost => "lost",
        Fate::Torn { .. } => "torn",
    }
}

fn draw_row(picture: &mut Picture, row: &[UnsyncedChange]) {
    let text = sanitize(&describe_series(row.iter().map(|it| &it.change).collect()));
    let is_wide = picture.form == Width::Wide;
    let room = if is_wide { LABEL_WIDTH } else { picture.width } - 2.0 * MARGIN;
    picture.y += ROW_HEIGHT;
    let label = labels::shorten(&text, FONT_SIZE, room);
    picture.svg.text(&Colour::Ink.on("tinted"), point(MARGIN, picture.y - 2.0), &label);
    if !is_wide {
        picture.y += ROW_HEIGHT - 4.0;
    }

    let left = if is_wide { LABEL_WIDTH } else { MARGIN };
    let width = picture.width - left - FATE_WIDTH - MARGIN;
    let top = picture.y - BAR_HEIGHT;
    let mut bar = |class: String, from: f64, to: f64| {
        let size = point(((to - from) * width).max(1.0), BAR_HEIGHT);
        picture.svg.rect(&class, point(left + from * width, top), size, 0.0);
    };
    let UnsyncedChange { change, fate, .. } = &row[0];
    match fate {
        Fate::Kept => bar(Colour::Blue.on("solid"), 0.0, 1.0),
        _ => bar(Colour::Red.on("mark pale dashed"), 0.0, 1.0),
    }
    if let (Fate::Torn { kept, .. }, FileChange::Write { range, .. }) = (fate, change) {
        let share = |offset: u32| f64::from(offset - range.start) / range.len() as f64;
        for part in kept.iter() {
            bar(Colour::Blue.on("solid"), share(part.start), share(part.end));
        }
    }
    let colour = if *fate == Fate::Kept { Colour::Blue } else { Colour::Red };
    let place = point(left + width + MARGIN, picture.y - 2.0);
    picture.svg.text(&colour.on("tinted"), place, word(fate));
}

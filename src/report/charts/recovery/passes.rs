//! The three passes of a recovery with transactions, beside the records of the log.
//!
//! ```text
//!                            analysis ↓     redo ↓      undo ↑
//!   4  t2: +5 on account 1                              undone
//!   ┄┄ checkpoint ┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄
//!   5  t3: +7 on account 4   winner         redone
//!   6  t3: commit            winner
//!   ┄┄ crash ┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄
//!   7  t2: undo of record 4
//! ```
//!
//! A long log shows the losers' records, the start of the redo, and its end.

use crate::{
    base::ids::TxnId,
    engine::{
        events::{
            custom::{DecodedValue, FactDecoder},
            facts::Fact,
        },
        observe::work::Replay,
    },
    report::{
        picture::{Colour, LINE_HEIGHT, MARGIN, Picture, Width},
        prelude::*,
        svg::point,
    },
    vocabulary::patterns::{CommitLogged, RollbackLogged, Serves, UndoLogged, UpdateLogged},
};

const ROW_HEIGHT: f64 = 22.0;
/// The number of records that are shown at the end of the log.
const RECENT_RECORDS: u64 = 8;
const NAMES_MAX: usize = 6;

#[derive(Clone, Copy)]
pub(super) struct Record {
    pub(super) lsn: u64,
    txn: TxnId,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Update { account: u32, delta: i64 },
    Undo(u64),
    Commit,
    Rollback,
}

impl Record {
    fn decode(fact: &DecodedValue) -> Option<Self> {
        let (lsn, txn, kind) =
            if let Some(UpdateLogged { lsn, txn, account, delta }) = fact.said.decode() {
                (lsn, txn, Kind::Update { account, delta })
            } else if let Some(UndoLogged { lsn, txn, undoes }) = fact.said.decode() {
                (lsn, txn, Kind::Undo(undoes))
            } else if let Some(CommitLogged { lsn, txn }) = fact.said.decode() {
                (lsn, txn, Kind::Commit)
            } else {
                let RollbackLogged { lsn, txn } = fact.said.decode()?;
                (lsn, txn, Kind::Rollback)
            };
        Some(Self { lsn, txn, kind })
    }

    fn text(self) -> String {
        let Self { lsn, txn, kind } = self;
        match kind {
            Kind::Update { account, delta } => {
                format!("{lsn} · {txn}: account {account} {delta:+}")
            }
            Kind::Undo(undone) => format!("{lsn} · {txn}: undo of {undone}"),
            Kind::Commit => format!("{lsn} · {txn}: commit"),
            Kind::Rollback => format!("{lsn} · {txn}: rolled back"),
        }
    }
}

/// Returns the records of a log with transactions, as they were appended before a crash.
pub(super) fn log_before(run: &Run, crash: EventId) -> Vec<Record> {
    let mut log: Vec<Record> = Vec::new();
    let mut decoder = FactDecoder::default();
    for signal in run.signals.iter().take_while(|signal| signal.event < crash) {
        if let SignalKind::Stated(_, Fact::Recovered(last)) = signal.what {
            log.retain(|record| record.lsn <= last);
        }
        log.extend(decoder.feed(signal).as_ref().and_then(Record::decode));
    }
    log
}

pub(super) struct Passes {
    replay: Replay,
    losers: Vec<TxnId>,
    /// The records that the recovery has read.
    log: Vec<Record>,
    /// The records that it has appended.
    appended: Vec<Record>,
    /// Whether another crash has ended it.
    is_interrupted: bool,
}

impl Passes {
    pub(super) fn of(
        run: &Run,
        mut log: Vec<Record>,
        boot: EventId,
        replay: &Replay,
    ) -> Option<Self> {
        let losers = replay.losers.clone()?;
        log.retain(|record| record.lsn <= replay.last);
        let mut passes = Self {
            replay: replay.clone(),
            losers,
            log,
            appended: Vec::new(),
            is_interrupted: false,
        };
        let mut decoder = FactDecoder::default();
        for signal in run.signals.iter().filter(|signal| boot <= signal.event) {
            let fact = decoder.feed(signal);
            passes.is_interrupted = matches!(signal.what, SignalKind::Crashed(_));
            if passes.is_interrupted
                || fact.as_ref().is_some_and(|it| it.said.decode::<Serves>().is_some())
            {
                break;
            }
            passes.appended.extend(fact.as_ref().and_then(Record::decode));
        }
        Some(passes)
    }

    pub(super) const fn has_losers(&self) -> bool {
        !self.losers.is_empty()
    }

    pub(super) fn draw(&self, picture: &mut Picture) {
        if !self.log.iter().any(|record| self.is_shown(record)) {
            return;
        }
        let commits =
            self.log.iter().filter(|it| it.kind == Kind::Commit && self.replay.checkpoint < it.lsn);
        let winners: Vec<TxnId> = commits.map(|record| record.txn).collect();
        let summary = format!(
            "Winners, which committed: {}. Losers, which had not ended: {}.",
            names(&winners),
            names(&self.losers)
        );
        picture.paragraph(&summary, Colour::Ink);

        let left = if picture.form == Width::Wide { 200.0 } else { 150.0 };
        let pitch = ((picture.width - left - MARGIN) / 3.0).min(130.0);
        let x = |pass: usize| left + pitch * pass as f64;
        picture.svg.text("strong", point(MARGIN, picture.y + 15.0), "log record");
        for (pass, (name, start)) in
            ["1 analysis", "2 redo", "3 undo"].into_iter().zip(self.starts()).enumerate()
        {
            picture.svg.text("strong", point(x(pass), picture.y + 15.0), name);
            picture.svg.text("label", point(x(pass), picture.y + 15.0 + LINE_HEIGHT), &start);
        }
        picture.y += ROW_HEIGHT + LINE_HEIGHT + 4.0;

        let mut previous = 0;
        for record in self.log.iter().filter(|record| self.is_shown(record)) {
            self.draw_gap(picture, previous, record.lsn);
            previous = record.lsn;
            for (pass, cell) in self.cells(record).into_iter().enumerate() {
                let Some((word, colour)) = cell else { continue };
                let size = point(pitch - 4.0, ROW_HEIGHT - 3.0);
                picture.svg.rect(&colour.on("mark"), point(x(pass), picture.y), size, 3.0);
                picture.svg.text("tick", point(x(pass) + size.x / 2.0, picture.y + 14.0), word);
            }
            draw_text_row(picture, &record.text());
        }
        self.draw_gap(picture, previous, self.replay.last + 1);
        let has_appended = !self.appended.is_empty();
        draw_divider(picture, if has_appended { "crash; the undo then appends" } else { "crash" });
        for record in &self.appended {
            draw_text_row(picture, &record.text());
        }
        if self.is_interrupted {
            draw_divider(picture, "another crash interrupts the recovery");
        }
    }

    /// Describes where each pass starts, and its direction.
    fn starts(&self) -> [String; 3] {
        let forwards = |after: u64| {
            if after < self.replay.last {
                format!("↓ from {}", after + 1)
            } else {
                "no record".to_owned()
            }
        };
        let latest = self.log.iter().rfind(|record| self.needs_undo(record));
        let undo = latest.map_or("no record".to_owned(), |record| format!("↑ from {}", record.lsn));
        [forwards(self.replay.checkpoint), forwards(self.redo_after()), undo]
    }

    /// Returns the last record before the redo. Skipped records directly before it move it.
    fn redo_after(&self) -> u64 {
        let Replay { checkpoint, skipped, damage, .. } = &self.replay;
        skipped.first().filter(|_| damage.is_none()).map_or(*checkpoint, |skipped| *skipped.end())
    }

    /// Returns the record that has ended the attempt to which this one belongs.
    fn ending(&self, record: &Record) -> Option<Kind> {
        let later = self.log[self.log.partition_point(|it| it.lsn < record.lsn)..].iter();
        let mut kinds = later.filter(|it| it.txn == record.txn).map(|it| it.kind);
        kinds.find(|kind| matches!(kind, Kind::Commit | Kind::Rollback))
    }

    fn is_of_loser(&self, record: &Record) -> bool {
        self.losers.contains(&record.txn) && self.ending(record).is_none()
    }

    fn needs_undo(&self, record: &Record) -> bool {
        matches!(record.kind, Kind::Update { .. })
            && self.is_of_loser(record)
            && !is_undone_in(&self.log, record)
    }

    fn is_shown(&self, record: &Record) -> bool {
        let Replay { checkpoint, last, .. } = self.replay;
        let is_recent = checkpoint < record.lsn && last < record.lsn + RECENT_RECORDS;
        is_recent
            || record.lsn == checkpoint + 1
            || record.lsn == self.redo_after() + 1
            || self.is_of_loser(record)
    }

    /// Returns what each pass has made of a record.
    fn cells(&self, record: &Record) -> [Option<(&'static str, Colour)>; 3] {
        let is_analysed = self.replay.checkpoint < record.lsn;
        let analysis = match self.ending(record) {
            _ if self.is_of_loser(record) => Some(("loser", Colour::Orange)),
            Some(Kind::Commit) if is_analysed => Some(("winner", Colour::Green)),
            _ => is_analysed.then_some(("ended", Colour::Grey)),
        };
        let redo = match record.kind {
            Kind::Commit | Kind::Rollback => None,
            _ if self.replay.skipped.iter().any(|it| it.contains(&record.lsn)) => {
                Some(("skipped", Colour::Red))
            }
            _ => is_analysed.then_some(("redone", Colour::Blue)),
        };
        let is_rolled_back =
            self.appended.iter().any(|it| (it.txn, it.kind) == (record.txn, Kind::Rollback));
        let undo = self.needs_undo(record).then(|| {
            if is_rolled_back
                || is_undone_in(&self.appended, record)
                || self.replay.damage.is_some()
            {
                ("undone", Colour::Purple)
            } else {
                ("not undone", Colour::Red)
            }
        });
        [analysis, redo, undo]
    }

    /// Draws what lies between two shown records: the checkpoint, and the records left out.
    fn draw_gap(&self, picture: &mut Picture, previous: u64, next: u64) {
        let checkpoint = self.replay.checkpoint;
        let mut shown = previous;
        if 0 < checkpoint && (previous..next).contains(&checkpoint) {
            if previous < checkpoint {
                draw_text_row(picture, "…");
            }
            draw_divider(picture, &format!("checkpoint at record {checkpoint}"));
            shown = checkpoint;
        }
        if shown + 1 < next {
            draw_text_row(picture, "…");
        }
    }
}

fn is_undone_in(records: &[Record], update: &Record) -> bool {
    records.iter().any(|record| record.kind == Kind::Undo(update.lsn))
}

fn names(txns: &[TxnId]) -> String {
    let hidden = txns.len().saturating_sub(NAMES_MAX);
    let shown: Vec<String> = txns[hidden..].iter().map(ToString::to_string).collect();
    match (shown.is_empty(), hidden) {
        (true, _) => "none".to_owned(),
        (false, 0) => shown.join(", "),
        (false, _) => format!("{} and {hidden} earlier ones", shown.join(", ")),
    }
}

fn draw_text_row(picture: &mut Picture, text: &str) {
    picture.svg.text("label", point(MARGIN, picture.y + 14.0), text);
    picture.y += ROW_HEIGHT;
}

fn draw_divider(picture: &mut Picture, text: &str) {
    let y = picture.y + ROW_HEIGHT - 3.0;
    picture.svg.text("strong", point(MARGIN, y - 5.0), text);
    picture.svg.line("curve thin dashed ink", point(MARGIN, y), point(picture.width - MARGIN, y));
    picture.y += ROW_HEIGHT + 2.0;
}

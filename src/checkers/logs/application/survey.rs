//! Chooses the time field and the name field of a file, from all of its lines.
//!
//! ```text
//!   time   on most lines ▸ reserved, as `@t` ▸ is sorted ▸ changes ▸ priority
//!   name   most often holds an event of the rules ▸ priority
//! ```
//!
//! A line that lacks the first choice uses the best field that it has, so one file can mix the
//! output of several logging libraries. The fields that an export reserves always win on their line.

use super::layout::Layout;
use crate::{
    base::{
        order::Order as _,
        table::{Set, Table},
        time::{Duration, Time},
    },
    checkers::logs::LineError,
};
use std::cmp::Reverse;

/// Two time fields of a line agree if they differ by at most this, as after rounding to seconds.
pub(crate) const AGREEMENT: Duration = Duration::from_secs(1);
/// The maximum number and length of the names that are kept per field, for notes.
const NAMES_MAX: usize = 1_000;
const NAME_BYTES_MAX: usize = 80;
/// The number of backward steps, without a forward one, that prove a file to be newest first.
const BACKWARD_STEPS_MIN: u64 = 3;

/// A set of candidates, as a mask of their indices.
pub(crate) type FieldSet = u32;

/// The order of a file's lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::enum_variant_names, reason = "these are the usual names of sort orders")]
pub(crate) enum Direction {
    OldestFirst,
    NewestFirst,
    /// The times go back more often than forward, but not throughout.
    ProbablyNewestFirst,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct TimeField {
    /// The name as the file spells it.
    pub(crate) spelling: String,
    /// The number of lines on which the field has a time, and on which it has something else.
    lines: u64,
    failures: u64,
    first_failure: Option<LineError>,
    previous: Option<Time>,
    forward_steps: u64,
    backward_steps: u64,
}

impl TimeField {
    fn changes(&self) -> bool {
        self.forward_steps + self.backward_steps > 0
    }

    /// Returns whether the field changes, and nine times out of ten in the same direction.
    fn is_sorted(&self) -> bool {
        let forward = self.forward_steps;
        let backward = self.backward_steps;
        self.changes() && 9 * forward.min(backward) <= forward.max(backward)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct NameField {
    pub(crate) spelling: String,
    /// The number of lines on which the field holds an event of the rules.
    pub(crate) matches: u64,
    /// Other values of the field.
    pub(crate) values: Set<String>,
}

impl NameField {
    pub(crate) fn add_value(&mut self, name: &str) {
        let has_room = self.values.len() < NAMES_MAX && name.len() <= NAME_BYTES_MAX;
        if has_room && !self.values.contains(name) {
            self.values.insert(name.to_owned());
        }
    }
}

/// What the lines of one file show about its candidates.
#[derive(Debug)]
pub(crate) struct Survey {
    pub(crate) times: Vec<TimeField>,
    pub(crate) names: Vec<NameField>,
    /// The latest time of each field, on the lines that have a given set of time fields.
    latest: Table<(FieldSet, usize), Time>,
    /// The sets of name fields that lines have.
    pub(crate) name_sets: Set<FieldSet>,
    /// An export's fields are ranked by priority alone, since its events may have any others.
    pub(crate) is_export: bool,
}

/// Candidates from best to worst.
#[derive(Debug)]
pub(crate) struct Ranking(Vec<usize>);

impl Ranking {
    pub(crate) fn first(&self) -> usize {
        self.0[0]
    }

    /// Returns the fields of a set, best first.
    pub(crate) fn among(&self, set: FieldSet) -> impl Iterator<Item = usize> {
        // An export uses the first candidate only on the lines that need it.
        let reserved = (set & 1 == 1).then_some(0);
        reserved
            .into_iter()
            .chain(self.0.iter().copied().filter(move |it| *it > 0 && set >> it & 1 == 1))
    }

    /// Returns the fields that are the best of some set.
    pub(crate) fn used(&self, sets: impl Iterator<Item = FieldSet>) -> Vec<usize> {
        let best: Set<usize> = sets.filter_map(|set| self.among(set).next()).collect();
        self.0.iter().copied().filter(|it| best.contains(it)).collect()
    }
}

fn is_reserved(field: &str) -> bool {
    field.starts_with('@') || field == "time_ns"
}

impl Survey {
    pub(crate) fn new(layout: &Layout) -> Self {
        Self {
            times: vec![TimeField::default(); layout.time_fields.len()],
            names: vec![NameField::default(); layout.name_fields.len()],
            latest: Table::new(),
            name_sets: Set::new(),
            is_export: false,
        }
    }

    /// Adds the times of one line, each with its field.
    pub(crate) fn add_times(&mut self, times: &[(usize, Time)]) {
        let set = field_set(times);
        for &(index, time) in times {
            let field = &mut self.times[index];
            let previous = field.previous.replace(time).unwrap_or(time);
            field.lines += 1;
            field.forward_steps += u64::from(previous < time);
            field.backward_steps += u64::from(time < previous);
            let latest = self.latest.or_insert_with((set, index), || time);
            *latest = time.max(*latest);
        }
    }

    /// Records that a field is no time, on a line that has a time in another field.
    pub(crate) fn add_failure(&mut self, field: usize, error: impl FnOnce() -> LineError) {
        self.times[field].failures += 1;
        self.times[field].first_failure.get_or_insert_with(error);
    }

    pub(crate) fn rank_times(&self) -> Ranking {
        let mut fields: Vec<usize> = (0..self.times.len()).collect();
        fields.order_by_key(|&index| {
            let field = &self.times[index];
            let lines = field.lines + field.failures;
            let evidence =
                (lines, is_reserved(&field.spelling), field.is_sorted(), field.changes());
            Reverse((!self.is_export).then_some(evidence))
        });
        Ranking(fields)
    }

    pub(crate) fn rank_names(&self) -> Ranking {
        let mut fields: Vec<usize> = (0..self.names.len()).collect();
        fields
            .order_by_key(|&index| Reverse((!self.is_export).then_some(self.names[index].matches)));
        Ranking(fields)
    }

    /// Returns the first value that is no time, in a field that ranks first or would if it were read.
    pub(crate) fn blocking_failure(&self, ranking: &Ranking) -> Option<&LineError> {
        let lines = |field: &TimeField| field.lines + field.failures;
        let best = &self.times[ranking.first()];
        let is_preferred = |field: &&TimeField| lines(field) == lines(best) && field.lines == 0;
        let preferred = self.times[..ranking.first()].iter().filter(is_preferred);
        preferred.chain([best]).find_map(|field| field.first_failure.as_ref())
    }

    /// Returns whether `other` may be the time of the lines instead of `best`.
    pub(crate) fn is_rival(&self, best: usize, other: usize) -> bool {
        let best = &self.times[best];
        let other = &self.times[other];
        !is_reserved(&best.spelling)
            && other.lines >= best.lines
            && (other.changes() || !best.changes())
    }

    pub(crate) fn time_sets(&self) -> impl Iterator<Item = FieldSet> {
        self.latest.keys().map(|(set, _)| *set)
    }

    /// Returns the latest time of any line, if `choose` selects one of each line's time fields.
    pub(crate) fn end(&self, choose: impl Fn(FieldSet) -> Option<usize>) -> Time {
        let chosen = self.latest.iter().filter(|((set, field), _)| choose(*set) == Some(*field));
        chosen.map(|(_, time)| *time).max().unwrap_or(Time::ZERO)
    }

    pub(crate) fn direction(&self, field: usize) -> Direction {
        match (self.times[field].forward_steps, self.times[field].backward_steps) {
            (0, BACKWARD_STEPS_MIN..) => Direction::NewestFirst,
            (forward, backward) if forward < backward => Direction::ProbablyNewestFirst,
            _ => Direction::OldestFirst,
        }
    }
}

pub(crate) fn field_set<T>(values: &[(usize, T)]) -> FieldSet {
    values.iter().fold(0, |set, (field, _)| set | 1 << field)
}

//! Heat map of outcomes, with one row per fault and one column per event.
//!
//! ```text
//!                    what   B B r s h      one column per event, in order
//!                    where  c 1 c c 1
//!   lost     c              . . . X .      X violated  b allowed  ? unknown  - untested  . holds
//!   crash    p1             . . . . b
//! ```
//!
//! The map is plain data, so this module does not depend on its producers. A terminal cell is one
//! character wide, which fits a hundred events on a line. Outcomes are readable without colour. If
//! several results share a cell, the most severe is shown.

use super::text::{display_width, pad, sanitize};
use std::fmt::Write;

/// The outcomes of injecting each fault at each event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeatMap {
    /// The main finding.
    pub title: String,
    /// Alternative text that explains the rows, columns and outcomes.
    pub description: String,
    /// One column per event, in order.
    pub columns: Vec<HeatMapColumn>,
    /// One row per fault kind and target.
    pub rows: Vec<HeatMapRow>,
}

/// The header of a heat map column, which identifies an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeatMapColumn {
    /// A one-character code for the event kind.
    pub what: char,
    /// A one-character code for the node.
    pub place: char,
}

/// The outcomes of one fault on one target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeatMapRow {
    /// The kind of fault.
    pub kind: String,
    /// The target of the fault.
    pub of: String,
    /// Pairs of an index into [`HeatMap::columns`] and an outcome, in any order.
    pub cells: Vec<(usize, CellOutcome)>,
}

/// The outcome in a heat map cell, ordered by increasing severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CellOutcome {
    /// The run tested no property.
    Untested,
    /// No property was violated.
    #[doc(alias = "holds")]
    Well,
    /// Only properties that are allowed to fail were violated.
    Allowed,
    /// A checker was inconclusive.
    Unknown,
    /// A required property was violated.
    #[doc(alias = "violated")]
    Broken,
}

impl CellOutcome {
    /// All outcomes, least severe first.
    pub const ALL: [Self; 5] =
        [Self::Untested, Self::Well, Self::Allowed, Self::Unknown, Self::Broken];

    /// Returns the character that represents this outcome.
    pub fn letter(self) -> char {
        match self {
            Self::Untested => '-',
            Self::Well => '.',
            Self::Allowed => 'b',
            Self::Unknown => '?',
            Self::Broken => 'X',
        }
    }

    /// Returns the legend text for this outcome.
    pub fn words(self) -> &'static str {
        match self {
            Self::Untested => "not exercised",
            Self::Well => "holds",
            Self::Allowed => "only tolerated violations",
            Self::Unknown => "unknown",
            Self::Broken => "violated",
        }
    }
}

impl HeatMap {
    /// Returns the most severe outcome in each column of `row`, or `None` for an empty cell.
    pub fn shades(&self, row: &HeatMapRow) -> Vec<Option<CellOutcome>> {
        let mut shades = vec![None; self.columns.len()];
        for &(column, outcome) in &row.cells {
            shades[column] = shades[column].max(Some(outcome));
        }
        shades
    }

    /// Renders the map as text, without its title.
    pub fn text(&self) -> String {
        let width = |part: fn(&HeatMapRow) -> &String| {
            self.rows.iter().map(|row| display_width(&sanitize(part(row)))).max().unwrap_or(0)
        };
        let kinds = width(|row| &row.kind);
        let names = width(|row| &row.of).max("where".len());
        let mut text = String::new();
        let mut line = |kind: &str, target: &str, cells: &str| {
            let kind = pad(kind, kinds);
            let target = pad(target, names);
            _ = writeln!(text, "  {}", format!("{kind}  {target}  {cells}").trim_end());
        };
        line("", "what", &self.columns.iter().map(|column| column.what).collect::<String>());
        line("", "where", &self.columns.iter().map(|column| column.place).collect::<String>());
        let mut last = "";
        for row in &self.rows {
            let letter = |outcome: Option<CellOutcome>| outcome.map_or(' ', CellOutcome::letter);
            let cells: String = self.shades(row).into_iter().map(letter).collect();
            let kind = if row.kind == last { String::new() } else { sanitize(&row.kind) };
            line(&kind, &sanitize(&row.of), &cells);
            last = &row.kind;
        }
        text
    }

    /// Returns a one-line legend of the outcome characters.
    pub fn legend() -> String {
        let shades = CellOutcome::ALL.iter().rev();
        let entries: Vec<String> =
            shades.map(|outcome| format!("{} {}", outcome.letter(), outcome.words())).collect();
        entries.join("   ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map() -> HeatMap {
        let column = |what, place| HeatMapColumn { what, place };
        let row = |kind: &str, of: &str, cells: &[(usize, CellOutcome)]| HeatMapRow {
            kind: kind.to_owned(),
            of: of.to_owned(),
            cells: cells.to_vec(),
        };
        HeatMap {
            title: "3 of 5".to_owned(),
            description: "a map".to_owned(),
            columns: vec![column('B', 'c'), column('s', 'c'), column('h', '1')],
            rows: vec![
                row("lost", "c", &[(1, CellOutcome::Broken)]),
                row(
                    "lost",
                    "p1",
                    &[
                        (2, CellOutcome::Well),
                        (2, CellOutcome::Allowed),
                        (2, CellOutcome::Untested),
                    ],
                ),
                row("crash", "p1\u{1b}", &[(0, CellOutcome::Unknown)]),
            ],
        }
    }

    #[test]
    fn cells_align_with_their_events_and_show_the_most_severe_outcome() {
        let expected = "
                what   Bsh
                where  cc1
         lost   c       X
                p1       b
         crash  p1·    ?
";
        let expected: Vec<&str> = expected.lines().skip(1).map(|line| &line[7..]).collect();
        let text = map().text();
        assert_eq!(text.lines().collect::<Vec<_>>(), expected, "{text}");
    }
}

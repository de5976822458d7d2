//! Reads latency samples from one column of a CSV file.
//!
//! ```text
//!   title lines ─ skipped        separator: tab, `;`, `|` or `,`
//!   header      ─ `--column`     empty cells are skipped and counted
//!   samples     ─ 12.5 · 12.5ms  any other cell is an error with its line
//! ```
//!
//! Limits: numbers have no thousands separators.

use super::{Arguments, MILLION, Measured, Unit, excerpt, list_some};
use crate::base::order::Order as _;
use crate::{base::text::plural::plural, base::time::Duration};

/// The shares, in millionths, at which the samples are summarized. The tail gets more of them.
const SHARES: [u64; 19] = [
    0, 10_000, 100_000, 200_000, 300_000, 400_000, 500_000, 600_000, 700_000, 800_000, 900_000,
    950_000, 980_000, 990_000, 995_000, 999_000, 999_900, 999_990, MILLION,
];
/// The labels of rows that a spreadsheet computes from the samples.
const SUMMARY_LABELS: [&str; 8] =
    ["total", "totals", "grand total", "subtotal", "sum", "average", "mean", "median"];

/// A record with at least one non-empty cell.
struct Row {
    line: usize,
    cells: Vec<String>,
}

impl Row {
    fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    /// Returns the number of cells up to the last non-empty one.
    fn width(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1)
    }
}

pub(super) fn read(text: &str, arguments: &Arguments) -> Result<Measured, String> {
    let rows = split(text, separator(text, arguments.decimal_comma))?;
    let (column, start) = select_column(&rows, arguments.column.as_deref())?;
    let header = start.checked_sub(1).map(|index| &rows[index]);
    let stated_unit = header.and_then(|it| Unit::stated_by(it.cell(column)));
    let mut samples = Vec::new();
    let mut empty = 0;
    for row in rows[start..].iter().filter(|row| header.is_none_or(|it| it.cells != row.cells)) {
        let at_line = |error: String| format!("line {}: {error}", row.line);
        check_row(row, header.unwrap_or(&rows[start])).map_err(at_line)?;
        match row.cell(column) {
            "" => empty += 1,
            cell => samples.push(parse_sample(cell, arguments, stated_unit).map_err(at_line)?),
        }
    }
    if samples.is_empty() {
        return Err("there are no samples; write one latency per row".to_owned());
    }
    samples.order();
    let count = samples.len() as u64;
    // A share with less than one sample on either side says nothing that the extremes do not.
    let is_supported = |&share: &u64| {
        [0, MILLION].contains(&share) || share.min(MILLION - share) * count >= MILLION
    };
    let point =
        |share: u64| (share, samples[(share * count).div_ceil(MILLION).max(1) as usize - 1]);
    let name = header.map_or(String::new(), |it| format!(" (`{}`)", excerpt(it.cell(column))));
    let skipped =
        if empty == 0 { String::new() } else { format!("; empty cells skipped: {empty}") };
    let is_bare = |row: &Row| row.cell(column).ends_with(|it: char| it.is_ascii_digit());
    Ok(Measured {
        points: SHARES.into_iter().filter(is_supported).map(point).collect(),
        source: format!(
            "{count} from column {}{name}{skipped}",
            column + 1,
            count = plural(count, "sample")
        ),
        stated_unit: stated_unit.filter(|_| rows[start..].iter().any(is_bare)),
    })
}

/// Returns the separator that most lines have outside of quotes. A file with none has one column.
fn separator(text: &str, has_decimal_comma: bool) -> char {
    let lines: Vec<&str> = text.lines().filter(|line| is_content(line)).take(1_000).collect();
    let count = |separator: char| {
        let has = |line: &&&str| line.split('"').step_by(2).any(|part| part.contains(separator));
        lines.iter().filter(has).count()
    };
    let found = ['\t', ';', '|'].into_iter().find(|&it| 2 * count(it) > lines.len());
    // Beside separating commas, decimal commas are in quotes.
    let has_quoted_comma = || text.split('"').skip(1).step_by(2).any(|part| part.contains(','));
    found.unwrap_or_else(|| if !has_decimal_comma || has_quoted_comma() { ',' } else { ';' })
}

fn is_content(line: &str) -> bool {
    !(line.trim().is_empty() || line.starts_with("# ") || line.starts_with("sep="))
}

/// Splits the text into records as in RFC 4180, without blank lines and comments.
fn split(text: &str, separator: char) -> Result<Vec<Row>, String> {
    let mut rows = Vec::new();
    let mut lines = (1..).zip(text.lines());
    while let Some((line, mut content)) = lines.find(|(_, content)| is_content(content)) {
        let mut cells = Vec::new();
        let mut cell = String::new();
        let mut is_quoted = false;
        loop {
            let mut letters = content.chars().peekable();
            while let Some(letter) = letters.next() {
                match letter {
                    '"' if is_quoted && letters.next_if_eq(&'"').is_some() => cell.push('"'),
                    '"' if is_quoted || cell.trim().is_empty() => is_quoted = !is_quoted,
                    _ if letter == separator && !is_quoted => cells.push(std::mem::take(&mut cell)),
                    _ => cell.push(letter),
                }
            }
            if !is_quoted {
                break;
            }
            cell.push(' ');
            content =
                lines.next().ok_or_else(|| format!("line {line}: a quote is never closed"))?.1;
        }
        cells.push(cell);
        let row = Row { line, cells: cells.iter().map(|cell| cell.trim().to_owned()).collect() };
        rows.extend((row.width() > 0).then_some(row));
    }
    Ok(rows)
}

fn looks_numeric(cell: &str) -> bool {
    cell.trim_start_matches(['+', '-', '.', ','])
        .starts_with(|letter: char| letter.is_ascii_digit())
}

/// Returns the index of the column, and that of the first row below the header.
fn select_column(rows: &[Row], wanted: Option<&str>) -> Result<(usize, usize), String> {
    let first_number = |column| rows.iter().position(|row| looks_numeric(row.cell(column)));
    let first_data = rows.iter().position(|row| row.cells.iter().any(|cell| looks_numeric(cell)));
    let Some(first_data) = first_data else {
        return Err("there are no samples; write one latency per row".to_owned());
    };
    let header = &rows[first_data.saturating_sub(1)];
    let columns = || {
        let named = header.cells[..header.width()].iter().enumerate();
        list_some(named.map(|(index, name)| format!("{}: {name}", index + 1)))
    };
    // Of two lines of text directly above the numbers, the second may be a header or a bad sample.
    let below_header = |column: usize| match &rows[..first_data] {
        [.., above, last] if above.line + 1 == last.line && !above.cell(column).is_empty() => {
            Err(format!(
                "line {}: `{}` is not a latency; if it is the header, name it with --column",
                last.line,
                excerpt(last.cell(column))
            ))
        }
        _ => Ok((column, first_data)),
    };
    let Some(wanted) = wanted.map(str::trim) else {
        let mut used = (0..header.width()).filter(|&column| !header.cell(column).is_empty());
        return match (used.next(), used.next()) {
            (Some(only), None) => below_header(only),
            _ => Err(format!(
                "line {} has several columns; choose one with --column, or add --decimal-comma if \
                 its comma is a decimal mark:{}",
                header.line,
                columns()
            )),
        };
    };
    let key = |name: &str| name.to_lowercase().replace([' ', '-'], "_");
    for (index, row) in rows.iter().enumerate().filter(|_| wanted.parse::<usize>().is_err()) {
        let mut named = (0..row.width()).filter(|&column| key(row.cell(column)) == key(wanted));
        match (named.next(), named.next()) {
            (Some(column), None) => return Ok((column, index + 1)),
            (Some(_), Some(_)) => {
                return Err(format!(
                    "two columns are called `{wanted}`; give its number:{}",
                    columns()
                ));
            }
            (None, _) => {}
        }
    }
    let numbered = wanted.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
    match numbered.filter(|&column| first_number(column).is_some()) {
        Some(column) => below_header(column),
        None => {
            Err(format!("no column of numbers is called `{wanted}`; the columns are:{}", columns()))
        }
    }
}

/// Rejects a row whose cells may be shifted, or that summarizes the others.
fn check_row(row: &Row, first: &Row) -> Result<(), String> {
    let columns = first.cells.len();
    if row.width() > columns {
        return Err(format!(
            "{} cells, but line {} has {columns}; quote cells that contain the separator, or add \
             --decimal-comma for numbers such as `1,5`",
            row.width(),
            first.line
        ));
    }
    let label = row.cells.iter().find(|cell| !cell.is_empty()).map_or("", String::as_str);
    if SUMMARY_LABELS.contains(&label.trim_end_matches(':').to_lowercase().as_str()) {
        return Err(format!("`{label}` is a summary, not a sample; remove the row"));
    }
    Ok(())
}

fn parse_sample(
    cell: &str,
    arguments: &Arguments,
    stated: Option<Unit>,
) -> Result<Duration, String> {
    let shown = excerpt(cell);
    let number = cell.trim_end_matches(char::is_alphabetic);
    let own_unit = match cell[number.len()..].to_lowercase().as_str() {
        "" => None,
        "s" => Some(Unit::S),
        "ms" => Some(Unit::Ms),
        "us" | "µs" | "μs" => Some(Unit::Us),
        "ns" => Some(Unit::Ns),
        _ => {
            return Err(format!(
                "`{shown}` is not a latency; write a number, or leave the cell empty"
            ));
        }
    };
    let (mark, other, fix) = match arguments.decimal_comma {
        true => (',', '.', "remove the thousands separators, or omit --decimal-comma"),
        false => ('.', ',', "add --decimal-comma if the comma is a decimal mark, or remove it"),
    };
    if number.contains(other) {
        return Err(format!("`{shown}` is ambiguous; {fix}"));
    }
    let Ok(amount) = number.trim().replace(mark, ".").parse::<f64>() else {
        return Err(format!("`{shown}` is not a latency; write a number without separators"));
    };
    let Some(unit) = own_unit.or(arguments.unit) else {
        return Err(format!("`{shown}` has no unit; add {}", Unit::option(stated)));
    };
    let out_of_range =
        || format!("`{shown}` is negative or longer than a year; check --column and --unit");
    unit.duration(amount).ok_or_else(out_of_range)
}

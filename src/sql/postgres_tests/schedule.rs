//! A schedule of three sessions, and the loop that runs it on the engine or on a server.
//!
//! ```text
//!   Schedule ──the first step of a session that is not waiting──▶ Database ──answers──▶ Transcript
//! ```

use crate::sql::Isolation;

pub(super) const SESSIONS: usize = 3;
pub(super) const LEVELS: [Isolation; 3] =
    [Isolation::ReadCommitted, Isolation::RepeatableRead, Isolation::Serializable];

pub(super) fn level_name(level: Isolation) -> &'static str {
    match level {
        Isolation::ReadCommitted => "READ COMMITTED",
        Isolation::RepeatableRead => "REPEATABLE READ",
        Isolation::Serializable => "SERIALIZABLE",
    }
}

/// Returns the content of a quoted SQL string literal, or `None` for any other literal.
pub(super) fn unquoted(literal: &str) -> Option<String> {
    Some(literal.strip_prefix('\'')?.strip_suffix('\'')?.replace("''", "'"))
}

#[derive(Clone, Debug)]
pub(super) struct Schedule {
    /// The level of statements outside a transaction.
    pub(super) level: Isolation,
    /// As statements spell them. A table follows those that it references.
    pub(super) tables: Vec<String>,
    pub(super) definitions: String,
    pub(super) seed_rows: String,
    pub(super) steps: Vec<Step>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Step {
    pub(super) session: usize,
    /// A transaction begins just before the statement.
    pub(super) begins: Option<Isolation>,
    /// A statement, `COMMIT` or `ROLLBACK`.
    pub(super) sql: String,
    /// The values of `$p0` or `:p0` and so on, as SQL literals.
    pub(super) parameters: Vec<String>,
    /// Its `ORDER BY` is total.
    pub(super) is_ordered: bool,
    pub(super) scan: Option<Scan>,
    /// It locks at most one row, so the server runs it as one step.
    pub(super) takes_one_lock: bool,
    /// It may check or change referencing rows, in an order that the server's plan decides.
    pub(super) visits_children: bool,
}

/// The rows that a statement writes or locks in an order that it does not state.
#[derive(Clone, Debug)]
pub(super) struct Scan {
    /// Selects all columns of those rows.
    pub(super) query: String,
    /// The server may visit them in the order of a join or a sort, instead of the table's.
    pub(super) is_planned: bool,
    /// One row's new key may collide with another's old key.
    pub(super) changes_keys: bool,
}

impl Step {
    /// Returns the SQL with each placeholder replaced by its value.
    pub(super) fn with_values(&self) -> String {
        let values = self.parameters.iter().enumerate().rev();
        values.fold(self.sql.clone(), |sql, (index, value)| {
            sql.replace(&format!("$p{index}"), value).replace(&format!(":p{index}"), value)
        })
    }

    /// Formats a successful result as text. Rows are sorted unless the query defines their order.
    pub(super) fn answer(&self, columns: &[String], rows: &[Vec<String>], count: u64) -> String {
        let mut rows: Vec<_> = rows.iter().map(|row| format!(" ({})", row.join(","))).collect();
        if !self.is_ordered {
            rows.sort();
        }
        match rows.is_empty() {
            true => count.to_string(),
            false => {
                format!("{count} {}{}", columns.join(",").replace("?column?", "?"), rows.concat())
            }
        }
    }
}

/// What one step caused.
#[derive(Default)]
pub(super) struct Effect {
    /// For each session whose statement ended: its rows and count, or `!` and its SQLSTATE.
    pub(super) answers: [Option<String>; SESSIONS],
    /// It depends on the order in which the server visits rows.
    pub(super) depends_on_row_order: bool,
    /// Two statements have resumed together, and at least one of them takes several locks.
    pub(super) is_race: bool,
}

pub(super) trait Database {
    /// Starts a step, and returns when each session is idle or waits for a lock.
    fn step(&mut self, step: &Step) -> Effect;
}

#[derive(Debug, Default)]
pub(super) struct Transcript {
    /// The indexes of the steps in the order in which they started.
    pub(super) order: Vec<usize>,
    /// One line for each of `order`, such as `1: waits` or `0: 0; 1: !40001`.
    pub(super) lines: Vec<String>,
    /// The first line that depends on the order of rows.
    pub(super) cut: Option<usize>,
    /// The lines in which the server may interleave two statements.
    pub(super) races: Vec<usize>,
}

impl Transcript {
    /// Returns the result lines before the first one that depends on row scan order.
    pub(super) fn comparable(&self) -> &[String] {
        &self.lines[..self.cut.unwrap_or(self.lines.len())]
    }
}

impl Schedule {
    /// Runs the statements in order, postponing those of blocked sessions, and records the results.
    pub(super) fn run(&self, database: &mut dyn Database) -> Transcript {
        let mut transcript = Transcript::default();
        let mut left: Vec<_> = (0..self.steps.len()).collect();
        let mut is_waiting = [false; SESSIONS];
        while !left.is_empty() {
            let next = left.iter().position(|index| !is_waiting[self.steps[*index].session]);
            let index =
                left.remove(next.expect("some session with remaining steps is not blocked"));
            let step = &self.steps[index];
            let effect = database.step(step);
            is_waiting[step.session] = true;
            let mut parts = Vec::new();
            for (session, answer) in effect.answers.iter().enumerate() {
                is_waiting[session] &= answer.is_none();
                let waits = (session == step.session).then_some("waits");
                parts.extend(answer.as_deref().or(waits).map(|text| format!("{session}: {text}")));
            }
            let line = transcript.lines.len();
            transcript.cut = transcript.cut.or(effect.depends_on_row_order.then_some(line));
            transcript.races.extend(effect.is_race.then_some(line));
            transcript.order.push(index);
            transcript.lines.push(parts.join("; "));
        }
        transcript
    }

    /// Formats a failure report: the first `count` statements with the engine's results, and
    /// those of `expected` that differ.
    pub(super) fn describe(&self, ours: &Transcript, expected: &[String], count: usize) -> String {
        let mut text = format!("{}\n{}\n", self.definitions, self.seed_rows);
        for (number, (index, line)) in ours.order.iter().zip(&ours.lines).enumerate().take(count) {
            let step = &self.steps[*index];
            let begin = if step.begins.is_some() { "BEGIN; " } else { "" };
            let values = step.parameters.join(", ");
            text += &format!("[{}] {begin}{}  {values}\n      {line}\n", step.session, step.sql);
            if let Some(other) = expected.get(number).filter(|other| *other != line) {
                text += &format!("      {other}   <- PostgreSQL\n");
            }
        }
        text
    }
}

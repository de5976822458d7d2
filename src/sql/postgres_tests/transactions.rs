//! Random transactions, and random schedules of them.
//!
//! ```text
//!   seed / 10 ──▶ the tables        seed ──▶ seed rows, and per session 1 or 2 transactions
//!                                             └─▶ interleaved ──▶ a last read of each table
//! ```

use super::{
    expressions::Generator,
    references,
    schedule::{LEVELS, SESSIONS, Schedule, Step, level_name},
    statements::plain,
    tables::{Random, Table},
};
use crate::sql::Isolation;
use std::cell::RefCell;

/// Consecutive seeds share their tables, which the server then creates only once.
const SEEDS_PER_SCHEMA: u64 = 10;
const TABLES: [&str; 2] = ["a", "b"];

/// Generates a test case from a seed: tables, initial rows and interleaved transactions.
pub(super) fn draw_schedule(level: Isolation, seed: u64) -> Schedule {
    let is_serializable = level == Isolation::Serializable;
    let random = Random::new([level as u64, seed / SEEDS_PER_SCHEMA]);
    let tables = TABLES.map(|name| Table::draw(&random, name, !is_serializable));
    let schema = seed / SEEDS_PER_SCHEMA;
    let referencing = (schema % 5 % 2 == 1).then(|| references::definitions(&random));
    let random = &Random::new([(LEVELS.len() + level as usize) as u64, seed]);
    let parameters = RefCell::default();
    let is_contended = referencing.is_some() || random.one_in(2);
    let generator =
        Generator { random, tables: &tables, is_serializable, is_contended, parameters };
    // Schedules of simple statements have more conflicts, and fewer errors that end them early.
    let depth = random.below(3);
    let statement = || {
        let step = match referencing {
            Some(_) => generator.referencing_statement(),
            None => generator.statement(depth),
        };
        Step { parameters: generator.parameters.take(), ..step }
    };
    let mut scripts: Vec<Vec<Step>> = Vec::new();
    for session in 0..SESSIONS {
        let steps = (0..=random.below(2)).flat_map(|_| generator.transaction(level, &statement));
        scripts.push(steps.map(|step| Step { session, ..step }).collect());
    }
    let mut steps = Vec::new();
    while !scripts.is_empty() {
        let index = random.below(scripts.len());
        steps.push(scripts[index].remove(0));
        scripts.retain(|script| !script.is_empty());
    }
    let (names, columns, definitions, seed_rows) = match referencing {
        Some(definitions) => (
            &references::TABLES[..],
            vec!["*".into(); 3],
            definitions,
            references::SEED_ROWS.into(),
        ),
        None => (
            &TABLES[..],
            tables.iter().map(Table::column_list).collect(),
            tables.each_ref().map(|table| table.definition.as_str()).join("\n"),
            tables.each_ref().map(|table| table.seed_rows(random)).join("\n"),
        ),
    };
    let reads = names.iter().zip(columns);
    steps.extend(reads.map(|(name, columns)| plain(format!("SELECT {columns} FROM {name}"))));
    let tables = names.iter().map(ToString::to_string).collect();
    let mut schedule = Schedule { level, tables, definitions, seed_rows, steps };
    if schema.is_multiple_of(3) {
        schedule.quote_names(random);
    }
    schedule
}

impl Generator<'_> {
    /// Generates one autocommit statement, or a transaction that may use savepoints.
    fn transaction(&self, level: Isolation, statement: &dyn Fn() -> Step) -> Vec<Step> {
        let random = self.random;
        if random.one_in(if self.is_contended { 8 } else { 3 }) {
            return vec![statement()];
        }
        let mut steps = Vec::new();
        let mut begins = level;
        if random.one_in(10) {
            steps.push(plain(format!("SET TRANSACTION ISOLATION LEVEL {}", level_name(level))));
            begins = *random.pick(&LEVELS);
        }
        let count = 1 + usize::from(self.is_contended) + random.below(3);
        let has_savepoints = random.one_in(3);
        let mut names = Vec::new();
        for _ in 0..count {
            if has_savepoints && random.one_in(2) {
                names.push(random.choose("one|two"));
                steps.push(plain(format!("SAVEPOINT {}", names[names.len() - 1])));
            }
            steps.push(statement());
            if !names.is_empty() && !random.one_in(3) {
                let verb = random.choose("ROLLBACK TO|ROLLBACK TO SAVEPOINT|ROLLBACK TO|RELEASE");
                steps.push(plain(format!("{verb} {}", random.pick(&names))));
            }
        }
        steps.push(plain(if random.one_in(8) { "ROLLBACK" } else { "COMMIT" }.into()));
        steps[0].begins = Some(begins);
        steps
    }
}

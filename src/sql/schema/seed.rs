//! Runs a schema's `INSERT` and `COPY` statements, once all of its tables are known.
//!
//! ```text
//!   a statement fails ──in a dump──▶ a warning, and its table is not used
//!                     └─elsewhere──▶ an error
//! ```

use super::{
    Schema,
    rows::{Insert, Restart, SEED_ROWS_MAX},
};
use crate::sql::{
    Isolation, Problem, ProblemKind, Value,
    prelude::*,
    run::{Context, WORK_MAX},
    statement::failure,
    store::ROW_IDS,
};

/// The rows of a dump are constants, but there may be `SEED_ROWS_MAX` wide ones.
const DUMP_WORK_MAX: u64 = 25 * WORK_MAX;

impl Schema {
    /// The statements of dumps share one limit on work, and the others another. Returns the warnings.
    pub(super) fn insert_seed_rows(
        &mut self,
        inserts: Vec<Insert>,
        restarts: &[Restart],
        salt: u64,
    ) -> Resolved<Vec<Problem>> {
        let txn = self.seed.begin(Isolation::ReadCommitted);
        let mut own_work = 0;
        let mut dump_work = 0;
        let mut own_row_count = 0;
        let mut restarts = restarts.iter().peekable();
        let mut warnings = Vec::new();
        for (index, Insert { plan, write, start, is_dumped }) in inserts.into_iter().enumerate() {
            while let Some(restart) = restarts.next_if(|next| next.insert_count == index) {
                self.seed.sequences[restart.sequence] = restart.last;
            }
            let table = write.table;
            let last_id = self.seed.sequences[ROW_IDS];
            if self.tables[table].is_abandoned {
                continue;
            }
            self.seed.begin_statement(txn);
            let (work, work_max) =
                if is_dumped { (&mut dump_work, DUMP_WORK_MAX) } else { (&mut own_work, WORK_MAX) };
            let tables = &self.tables[..];
            let entropy = salt ^ start.start as u64;
            let context =
                Context { tables, txn, entropy, work_max, ..Context::new(Value::run_time(0)) };
            let mut run = Run::new(&plan, context, &mut self.seed);
            run.work = *work;
            let result = run.command(&Command::Write(write));
            *work = run.work;
            if let Err(interrupt) = result {
                let error = failure(interrupt);
                let kind = if error.code == "0A000" {
                    ProblemKind::Unsupported
                } else {
                    ProblemKind::Other
                };
                let message = format!("this INSERT fails with {error}");
                let problem = Problem::new(start, message, "change its rows").with_kind(kind);
                if !is_dumped {
                    return Err(problem);
                }
                warnings.extend(self.tables[table].abandon(&problem));
            } else if !is_dumped {
                own_row_count += (self.seed.sequences[ROW_IDS] - last_id) as usize;
                if own_row_count > SEED_ROWS_MAX {
                    let message = format!("the schema inserts more than {SEED_ROWS_MAX} rows");
                    return Err(Problem::new(start, message, "insert fewer rows"));
                }
            }
        }
        restarts.for_each(|restart| self.seed.sequences[restart.sequence] = restart.last);
        self.seed.commit(txn, 0);
        Ok(warnings)
    }
}

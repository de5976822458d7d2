//! `ALTER TABLE`.
//!
//! ```text
//!   ADD a column or a constraint; set or drop a default or NOT NULL     modelled
//!   ATTACH PARTITION, FORCE ROW LEVEL SECURITY                          remembered
//!   DISABLE TRIGGER ALL, if it stays in force on a foreign key          a warning
//!   owners, storage, triggers and replica identities                    skipped
//! ```

use super::{
    cursor::Cursor,
    editor::{CONSTRAINTS, Editor},
    objects::Use,
    reader::Reader,
};
use crate::sql::{Problem, Value, prelude::*};

/// Actions that do not change what the table's owner observes. A disabled trigger stays an obstacle.
const SKIPPED_ACTIONS: &str = "ENABLE ROW LEVEL SECURITY|DISABLE ROW LEVEL SECURITY|ENABLE TRIGGER|\
    DISABLE TRIGGER|ENABLE ALWAYS|ENABLE REPLICA|DISABLE RULE|REPLICA IDENTITY|CLUSTER ON|OWNER TO|\
    VALIDATE CONSTRAINT|SET (|SET TABLESPACE";

impl Reader {
    pub(super) fn alter_table(&mut self, mut cursor: Cursor<'_>) -> Resolved<()> {
        let may_be_missing = cursor.eat("IF EXISTS");
        cursor.eat("ONLY");
        let (path, name) = cursor.path()?;
        let found = match self.table(&path, &name) {
            Err(_) if may_be_missing => return self.skip(cursor),
            found => found?,
        };
        let Some(index) = found else {
            if cursor.eat("ATTACH PARTITION") {
                let (child, name) = cursor.path()?;
                if let Some(index) = self.table(&child, &name)? {
                    let what = format!("the parent `{path}`");
                    self.tables[index].remember(&what, &[Use::Any], &[], true);
                }
            }
            self.remember_references(cursor);
            return self.skip(cursor);
        };
        self.edit(index, &mut |editor| {
            cursor.items().into_iter().try_for_each(|action| editor.alter(action))
        })
    }
}

impl Editor<'_> {
    fn alter(&mut self, mut cursor: Cursor<'_>) -> Resolved<()> {
        let range = cursor.range();
        let has_rows = self.reader.filled.contains(&self.index);
        // Seed rows are inserted last, so they would get a default that is set after them.
        let before_rows = || {
            let what = "this change after the table's rows";
            let help = "move it before them";
            if has_rows { Err(Problem::unsupported(range.clone(), what, help)) } else { Ok(()) }
        };
        if cursor.eat("ADD COLUMN|ADD") {
            if cursor.starts_with(CONSTRAINTS) {
                return self.add_table_constraint(cursor);
            }
            if cursor.eat("IF NOT EXISTS") && self.table.column(&{ cursor }.name()?).is_ok() {
                return self.reader.skip(cursor);
            }
            let column = self.add_column(&mut cursor)?;
            return before_rows().and_then(|()| self.add_options(column, cursor));
        }
        if cursor.eat("ALTER COLUMN|ALTER") {
            let column = self.table.column(&cursor.name()?)?;
            let is_required = cursor.starts_with("SET");
            if cursor.eat("SET DEFAULT") {
                return before_rows().and_then(|()| self.set_default(column, cursor));
            } else if cursor.eat("DROP DEFAULT") {
                before_rows()?;
                self.assign_default(column, Some(Expr::Constant(Value::Null)));
                return cursor.end();
            } else if cursor.eat("ADD GENERATED") {
                before_rows().and_then(|()| self.generate(column, &mut cursor))?;
                return cursor.end();
            } else if cursor.eat("SET NOT NULL|DROP NOT NULL") {
                let is_key = self.table.primary_key.contains(&column);
                self.table.columns[column].is_required = is_required || is_key;
                return cursor.end();
            } else if cursor.eat("SET STATISTICS|SET STORAGE|SET COMPRESSION|SET (") {
                return self.reader.skip(cursor);
            }
        } else if cursor.eat("DISABLE TRIGGER ALL") {
            self.reader.disabled_triggers.insert(self.index, range.clone());
            return self.reader.skip(cursor);
        } else if cursor.eat("ENABLE TRIGGER ALL") {
            self.reader.disabled_triggers.remove(&self.index);
            return self.reader.skip(cursor);
        } else if cursor.eat(SKIPPED_ACTIONS) {
            return self.reader.skip(cursor);
        } else if cursor.eat("FORCE ROW LEVEL SECURITY") {
            self.table.remember("the row-level security", &[Use::Any], &[], true);
            return cursor.end();
        }
        let help = "ALTER TABLE can add columns and constraints, and change defaults and NOT NULL; \
                    load a dump of the migrated schema";
        Err(Problem::unsupported(cursor.range(), "this form of ALTER TABLE", help))
    }
}

//! Random tables with foreign keys, and statements that meet on their rows.
//!
//! ```text
//!   a (id) ◀── b (k)      a (id, k) or b (id) ◀── c
//! ```

use super::{
    expressions::Generator,
    schedule::{Scan, Step},
    statements::plain,
    tables::Random,
};

pub(super) const TABLES: [&str; 3] = ["a", "b", "c"];

pub(super) const SEED_ROWS: &str = "INSERT INTO a VALUES (1, 1, 0), (2, 2, 0), (3, 3, 0);
INSERT INTO b VALUES (1, 1, 0), (2, 2, 0); INSERT INTO c VALUES (1, 1, 1);";

/// Generates `CREATE TABLE` statements whose foreign keys have random actions and deferral.
pub(super) fn definitions(random: &Random) -> String {
    let options = || {
        let action = || random.choose("NO ACTION|RESTRICT|CASCADE|CASCADE|SET NULL|SET DEFAULT");
        let deferral = random.choose("| DEFERRABLE| DEFERRABLE INITIALLY DEFERRED");
        format!("ON DELETE {} ON UPDATE {}{deferral}", action(), action())
    };
    let table = |name, rest: &str| {
        format!("CREATE TABLE {name} (id int PRIMARY KEY, k int DEFAULT 2, n int{rest});\n")
    };
    let (unique, last) = *random.pick(&[
        ("", "(k) REFERENCES b"),
        ("", "(k) REFERENCES b"),
        (", UNIQUE (id, k)", "(n, k) REFERENCES a (id, k)"),
        (", UNIQUE (id, k)", "(n, k) REFERENCES a (id, k) MATCH FULL"),
    ]);
    table("a", unique)
        + &table("b", &format!(", FOREIGN KEY (k) REFERENCES a {}", options()))
        + &table("c", &format!(", FOREIGN KEY {last} {}", options()))
        + random.choose("|CREATE INDEX ON b (k);")
}

impl Generator<'_> {
    /// Generates a random statement on the tables that are linked by foreign keys.
    pub(super) fn referencing_statement(&self) -> Step {
        let random = self.random;
        let table = random.choose("a|a|a|b|b|c");
        let id = random.choose("1|1|1|2|2|3|4");
        let value = || self.bind(random.choose("1|1|2|2|3|3|4|NULL"));
        let new_id = || self.bind(random.choose("1|2|3|4|4|5"));
        let subquery = random.choose(
            "||| AND k IN (SELECT id FROM a)| AND EXISTS (SELECT 1 FROM a x WHERE x.id = t.k)\
             | AND NOT EXISTS (SELECT 1 FROM b x WHERE x.id = t.n)",
        );
        let row = format!("WHERE id = {id}{subquery}");
        let child = if table == "a" { "b" } else { "c" };
        // A cascade visits the referencing rows in the order of the table.
        let query = format!("SELECT * FROM {child} WHERE k = {id}");
        let scan = Some(Scan { query, is_planned: false, changes_keys: false });
        let checking = |sql| Step { visits_children: true, ..plain(sql) };
        let cascading = |sql| Step { scan: scan.clone(), ..checking(sql) };
        match random.below(20) {
            0..5 => {
                let conflict = random.choose(
                    "||| ON CONFLICT DO NOTHING| ON CONFLICT (id) DO UPDATE SET k = excluded.k",
                );
                let table = random.choose("a|b|b|b|c");
                let id = new_id();
                plain(format!(
                    "INSERT INTO {table} VALUES ({id}, {}, {}){conflict}",
                    value(),
                    value()
                ))
            }
            5..8 => plain(format!("UPDATE {table} t SET n = n + 1 {row}")),
            8..10 => plain(format!("UPDATE {table} t SET k = {} {row}", value())),
            10..12 => cascading(format!("UPDATE {table} t SET id = {} {row}", new_id())),
            12..15 => cascading(format!("DELETE FROM {table} t {row}")),
            15..18 => Step {
                takes_one_lock: true,
                ..plain(format!("SELECT * FROM {table} t {row}{}", self.lock_clause()))
            },
            18 => checking(format!("SET CONSTRAINTS ALL {}", random.choose("DEFERRED|IMMEDIATE"))),
            _ => plain(format!("SELECT * FROM {table}")),
        }
    }
}

//! Random statements that read the rows of other queries.
//!
//! ```text
//!   query UNION query     FROM (query)     WITH j AS (query or write)     UPDATE … FROM
//! ```

use super::{
    expressions::Generator,
    schedule::Step,
    statements::{ordered, plain},
    tables::{Table, Type},
};

impl Generator<'_> {
    /// Writes the rows that a subquery locks, as the worker of a job table does.
    pub(super) fn claim(&self, table: &Table, depth: usize) -> Step {
        if table.primary_key.len() != 1 {
            return self.update(table, depth);
        }
        let name = table.name;
        let scope = &[("w", table)];
        let source =
            format!("SELECT id FROM {name} w{}{}", self.filter(scope, depth), self.order_by(scope));
        let (test, limit) = *self.random.pick(&[("=", 1), ("IN", 1), ("IN", 2)]);
        let rows = format!("id {test} ({source} LIMIT {limit}{})", self.lock_clause());
        let action = match self.random.one_in(3) {
            true => format!("DELETE FROM {name}"),
            false => format!("UPDATE {name} SET n = n + 1"),
        };
        plain(format!("{action} WHERE {rows} RETURNING id, n"))
    }

    pub(super) fn derived_select(&self, table: &Table, depth: usize) -> Step {
        let scope = &[("", table)];
        let name = table.name;
        let inner = match self.random.below(3) {
            0 => self.union(table, depth).sql,
            1 => format!(
                "SELECT k AS c, count(*) AS e FROM {name}{} GROUP BY k",
                self.filter(scope, depth)
            ),
            _ => format!("SELECT id AS c, n AS e FROM {name}{}", self.filter(scope, depth)),
        };
        let join = self.random.choose("JOIN|LEFT JOIN");
        plain(match self.random.below(3) {
            0 => format!("SELECT x.id, j.* FROM {name} x {join} ({inner}) j ON j.c = x.k"),
            1 => format!("WITH j (p, q) AS ({inner}) SELECT * FROM j {join} j AS i ON i.p > j.p"),
            _ => format!("WITH j AS ({inner}) SELECT id FROM {name} WHERE id IN (SELECT c FROM j)"),
        })
    }

    /// Writes at most one row, so that the order of the join does not matter.
    pub(super) fn joined_write(&self, table: &Table, depth: usize) -> Step {
        if table.primary_key.len() != 1 {
            return self.update(table, depth);
        }
        let name = table.name;
        let scope = &[("w", table)];
        let lock = if self.random.one_in(2) { self.lock_clause() } else { String::new() };
        let filter = self.filter(scope, depth);
        let order = self.order_by(scope);
        let query = format!("SELECT id, n FROM {name} w{filter}{order} LIMIT 1{lock}");
        let (with, source) = match self.random.below(3) {
            0 => (String::new(), format!("({query}) j")),
            _ => (format!("WITH j AS ({query}) "), "j".to_owned()),
        };
        let action = match self.random.one_in(4) {
            true => format!("DELETE FROM {name} t USING"),
            false => format!("UPDATE {name} t SET n = j.n + 1 FROM"),
        };
        let unchanged = self.random.choose("| AND t.n = j.n");
        let write =
            format!("{with}{action} {source} WHERE t.id = j.id{unchanged} RETURNING t.id, t.n");
        plain(match self.random.one_in(3) {
            true => format!(
                "WITH u AS ({write}) SELECT u.*, o.n FROM u LEFT JOIN {name} o ON o.id = u.id"
            ),
            false => write,
        })
    }

    pub(super) fn union(&self, table: &Table, depth: usize) -> Step {
        let side = |table: &Table| {
            let scope = &[("", table)];
            let number = self.expression(scope, Type::Int, depth);
            let text = self.operand(scope, Type::Text, 0);
            format!(
                "SELECT {number} AS c, {text} AS e FROM {}{}",
                table.name,
                self.filter(scope, depth)
            )
        };
        let mut sql = side(table);
        for _ in 0..=self.random.below(2) {
            sql += &format!(
                " UNION{} {}",
                self.random.choose("| ALL"),
                side(self.random.pick(self.tables))
            );
        }
        match self.random.one_in(2) {
            true => ordered(format!("{sql} ORDER BY c{}, 2{}", self.direction(), self.limit())),
            false => plain(sql),
        }
    }
}

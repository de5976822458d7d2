//! Random statements over two tables.
//!
//! ```text
//!   statement ──▶ SELECT │ join │ aggregate │ lock │ UPDATE │ DELETE │ INSERT │ derived rows
//! ```

use super::{
    expressions::{Generator, Scope, qualified},
    schedule::{Scan, Step},
    tables::{Column, Table, Type, list},
};

/// Wraps SQL in a step whose result rows may come in any order.
pub(super) fn plain(sql: String) -> Step {
    Step { sql, ..Step::default() }
}

/// Wraps SQL in a step whose result rows are compared in order.
pub(super) fn ordered(sql: String) -> Step {
    Step { is_ordered: true, ..plain(sql) }
}

/// Describes the rows of `table` that a statement with this `WHERE` clause writes or locks.
fn scan(table: &Table, filter: &str, changes_keys: bool) -> Scan {
    let query = format!("SELECT * FROM {}{filter}", table.name);
    Scan { query, is_planned: filter.contains("SELECT"), changes_keys }
}

impl Generator<'_> {
    /// Generates a random SQL statement, with expressions nested at most `depth` levels.
    pub(super) fn statement(&self, depth: usize) -> Step {
        let table =
            &self.tables[usize::from(self.random.one_in(if self.is_contended { 12 } else { 3 }))];
        let locks = self.is_contended && self.random.one_in(2);
        match if locks && self.random.one_in(4) {
            49
        } else if locks {
            12 + self.random.below(16)
        } else {
            self.random.below(50)
        } {
            0..6 => self.select(table, depth),
            6..8 => self.join(table, depth),
            8..11 => self.aggregate(table, depth),
            11 => self.without_table(depth),
            12..17 => self.locking_select(table, depth),
            17..26 => self.update(table, depth),
            26..29 => self.delete(table, depth),
            29..36 => self.insert(table, depth),
            36..38 => self.claim(table, depth),
            38..40 => self.advisory_lock(),
            40..43 => self.union(table, depth),
            43..46 => self.derived_select(table, depth),
            _ => self.joined_write(table, depth),
        }
    }

    /// Generates a random `WHERE` clause, usually on a key, or an empty string.
    pub(super) fn filter(&self, scope: &Scope, depth: usize) -> String {
        let equal = |name| {
            let value = self.bind(self.random.choose("1|1|1|2|2|3|4"));
            format!("{} = {value}", qualified(scope[0].0, name))
        };
        if self.is_contended && self.random.one_in(2) {
            return format!(
                " WHERE {} = {}",
                qualified(scope[0].0, "id"),
                1 + self.random.below(2)
            );
        }
        match self.random.below(12) {
            0 => String::new(),
            1..5 => format!(" WHERE {}", equal("id")),
            5 => format!(" WHERE {}", equal("k")),
            6 => format!(" WHERE {} {} {}", equal("id"), self.random.choose("AND|OR"), equal("k")),
            7 | 8 => format!(" WHERE {} AND {}", equal("id"), self.condition(scope, depth)),
            _ => format!(" WHERE {}", self.condition(scope, depth)),
        }
    }

    /// Generates a random output list for `SELECT` or `RETURNING`.
    fn outputs(&self, scope: &Scope, depth: usize) -> String {
        match (self.random.below(4), scope) {
            (0, [(_, table)]) if !table.has_generated_columns => "*".into(),
            (0 | 1, [("", table)]) => table.column_list(),
            _ => list((0..=self.random.below(3)).map(|index| {
                let alias = self.random.one_in(3).then(|| format!(" AS c{index}"));
                // The server sorts by an output column that has the name of a sort key.
                let expression = self.expression(scope, self.any_type(), depth);
                let is_renamed = expression.contains(['(', ' ']) && scope.len() == 1;
                let alias = alias.or(is_renamed.then(|| format!(" AS e{index}")));
                expression + &alias.unwrap_or_default()
            })),
        }
    }

    /// Generates an `ORDER BY` clause under which only identical rows tie.
    pub(super) fn order_by(&self, scope: &Scope) -> String {
        let mut keys = Vec::new();
        if self.random.one_in(2) {
            let kind = *self.random.pick(&[Type::Int, Type::Text]);
            keys.push(
                self.column(scope, kind)
                    + self.random.choose(if kind == Type::Int { "| % 2" } else { "" }),
            );
        }
        for (alias, table) in scope {
            let names = table.columns.iter().map(|column| column.0);
            for name in names
                .filter(|name| table.primary_key.is_empty() || table.primary_key.contains(name))
            {
                let is_ambiguous = matches!(name, "p" | "d" | "j");
                let alias = if alias.is_empty() { table.name } else { alias };
                keys.push(qualified(alias, name) + if is_ambiguous { "::text" } else { "" });
            }
            if table.primary_key.is_empty() && table.has_generated_columns {
                keys.push(qualified(alias, "made"));
            }
        }
        format!(" ORDER BY {}", list(keys.into_iter().map(|key| key + self.direction())))
    }

    pub(super) fn limit(&self) -> String {
        match self.random.one_in(2) {
            true => format!(" LIMIT {}", self.bind(self.random.choose("0|1|1|1|2|2|3"))),
            false => String::new(),
        }
    }

    fn select(&self, table: &Table, depth: usize) -> Step {
        let scope = &[("", table)];
        let source = format!("FROM {}{}", table.name, self.filter(scope, depth));
        match self.random.below(12) {
            0 => plain(format!("SELECT {} {source}", self.fallible(scope))),
            1 => plain(format!("SELECT (SELECT n {source})")),
            2 => plain(format!(
                "SELECT DISTINCT {}, {} {source}",
                self.group_key(scope),
                self.group_key(scope)
            )),
            3 => {
                let key = self.group_key(scope);
                let direction = self.direction();
                ordered(format!(
                    "SELECT DISTINCT {key} AS c {source} ORDER BY c{direction}{}",
                    self.limit()
                ))
            }
            4..8 => {
                let outputs = self.outputs(scope, depth);
                let order = self.order_by(scope);
                ordered(format!("SELECT {outputs} {source}{order}{}", self.limit()))
            }
            _ => plain(format!("SELECT {} {source}", self.outputs(scope, depth))),
        }
    }

    /// Generates a `FROM` clause that joins two or three tables, and returns it with their aliases.
    fn join_source<'a>(
        &'a self,
        table: &'a Table,
        may_be_outer: bool,
    ) -> (Vec<(&'a str, &'a Table)>, String) {
        let mut scope = vec![("x", table)];
        let mut source = format!("FROM {} x", table.name);
        for alias in ["y", "z"].into_iter().take(1 + usize::from(self.random.one_in(5))) {
            let other = (alias, self.random.pick(self.tables));
            let left = self.column(&scope, Type::Int);
            let right = self.column(&[other], Type::Int);
            scope.push(other);
            let on = match self.random.below(5) {
                0 => self.condition(&scope, 0),
                1 => format!("{left} = {right} AND {}", self.condition(&scope, 0)),
                _ => format!("{left} = {right}"),
            };
            let kind = self.random.choose(if may_be_outer {
                "JOIN|INNER JOIN|LEFT JOIN|LEFT OUTER JOIN"
            } else {
                "JOIN"
            });
            source += &format!(" {kind} {} AS {alias} ON {on}", other.1.name);
        }
        (scope, source)
    }

    fn join(&self, table: &Table, depth: usize) -> Step {
        let has_keys = self.tables.iter().all(|table| !table.primary_key.is_empty());
        let locks = has_keys && self.random.one_in(4);
        let locks_first = locks && self.random.one_in(2);
        let (scope, source) = self.join_source(table, !locks || locks_first);
        let filter = if self.random.one_in(2) { self.filter(&scope, depth) } else { String::new() };
        let select = format!("SELECT {} {source}{filter}", self.outputs(&scope, depth));
        match locks || self.random.one_in(2) {
            true => {
                let lock = if locks { self.lock_clause() } else { String::new() };
                let lock = match locks_first {
                    true => lock.replace("UPDATE", "UPDATE OF x").replace("SHARE", "SHARE OF x"),
                    false => lock,
                };
                ordered(format!("{select}{}{}{lock}", self.order_by(&scope), self.limit()))
            }
            false => plain(select),
        }
    }

    /// Generates a `GROUP BY` expression whose equal values print identically, unlike 1.0 and 1.00.
    pub(super) fn group_key(&self, scope: &Scope) -> String {
        match self.random.below(8) {
            0 => format!("{} % 2", self.column(scope, Type::Int)),
            1 => format!("{} IS NULL", self.column(scope, Type::Text)),
            2 => format!(
                "({} + {})::numeric(9, 1)",
                self.column(scope, Type::Numeric),
                self.column(scope, Type::Int)
            ),
            3 | 4 => self.column(scope, Type::Text),
            _ => self.column(scope, Type::Int),
        }
    }

    fn aggregate_call(&self, scope: &Scope, depth: usize) -> String {
        let extreme = self.random.choose("min|max");
        let of = |kind| self.expression(scope, kind, depth.min(1));
        match self.random.below(10) {
            0 => "count(*)".into(),
            1 => {
                let call = format!("{}({})", self.random.choose("count|sum|max"), of(Type::Int));
                format!("{call} FILTER (WHERE {})", self.condition(scope, 0))
            }
            2 => format!("count({})", of(self.any_type())),
            3 if scope[0].1.has_generated_columns => {
                format!("count(DISTINCT {})", qualified(scope[0].0, "token"))
            }
            3 => format!("count(DISTINCT {})", self.group_key(scope)),
            4 => format!("sum({})", of(*self.random.pick(&[Type::Numeric, Type::Interval]))),
            5 => format!("coalesce(sum({}), 0) + count(*)", of(Type::Int)),
            6 => format!("sum({})", of(Type::Int)),
            _ => format!(
                "{extreme}({})",
                of(*self.random.pick(&[Type::Int, Type::Text, Type::Time]))
            ),
        }
    }

    fn aggregate(&self, table: &Table, depth: usize) -> Step {
        let (scope, mut source) = match self.random.one_in(4) {
            true => self.join_source(table, true),
            false => (vec![("", table)], format!("FROM {}", table.name)),
        };
        if self.random.one_in(2) {
            source += &self.filter(&scope, depth);
        }
        let calls = list((0..=self.random.below(2)).map(|_| self.aggregate_call(&scope, depth)));
        let having = match self.random.below(6) {
            0 => format!(" HAVING count(*) > {}", self.bind("1")),
            1 => format!(" HAVING sum({}) <= {}", self.column(&scope, Type::Int), self.bind("4")),
            _ => String::new(),
        };
        if self.random.one_in(2) {
            return plain(format!("SELECT {calls} {source}{having}"));
        }
        let key = self.group_key(&scope);
        let by = *self.random.pick(&[&key, &key, "1", "g"]);
        let select = format!("SELECT {key} AS g, {calls} {source} GROUP BY {by}{having}");
        match self.random.one_in(2) {
            true => {
                let first = self.random.choose("|count(*) DESC, ");
                ordered(format!("{select} ORDER BY {first}1{}{}", self.direction(), self.limit()))
            }
            false => plain(select),
        }
    }

    /// Generates a random query that reads no table.
    fn without_table(&self, depth: usize) -> Step {
        plain(match self.random.below(5) {
            0 => format!("SELECT {}", self.fallible(&[])),
            1 => {
                let end = self.bind(Type::Int.literal(self.random));
                let step = self.random.choose("|, 2|, -1");
                format!("SELECT i, i * i FROM generate_series(1, {end}{step}) AS i")
            }
            _ => format!(
                "SELECT {}",
                list((0..3).map(|_| self.expression(&[], self.any_type(), depth + 1)))
            ),
        })
    }

    pub(super) fn lock_clause(&self) -> String {
        let policy = if self.is_serializable { "||| NOWAIT" } else { "||| NOWAIT| SKIP LOCKED" };
        let mode = self.random.choose("UPDATE|UPDATE|NO KEY UPDATE|SHARE|KEY SHARE");
        format!(" FOR {mode}{}", self.random.choose(policy))
    }

    fn locking_select(&self, table: &Table, depth: usize) -> Step {
        let scope = &[("", table)];
        let filter = self.filter(scope, depth);
        let lock = self.lock_clause();
        let select = format!("SELECT {} FROM {}{filter}", self.outputs(scope, depth), table.name);
        match table.primary_key.is_empty() || self.random.one_in(2) {
            true => Step { scan: Some(scan(table, &filter, false)), ..plain(select + &lock) },
            false => ordered(format!("{select}{}{}{lock}", self.order_by(scope), self.limit())),
        }
    }

    fn returning(&self, table: &Table, depth: usize) -> String {
        let outputs = self.random.one_in(3).then(|| self.outputs(&[("", table)], depth));
        outputs.map(|outputs| format!(" RETURNING {outputs}")).unwrap_or_default()
    }

    /// Generates the assignments of a `SET` clause, and returns whether one may change a unique
    /// key.
    fn assignments(&self, table: &Table, scope: &Scope, depth: usize) -> (String, bool) {
        let mut columns = vec![if self.random.one_in(2) {
            table.columns[2]
        } else {
            *self.random.pick(&table.columns)
        }];
        let second = *self.random.pick(&table.columns[1..]);
        columns.extend((self.random.one_in(4) && second != columns[0]).then_some(second));
        let assign = |&(name, kind): &Column| {
            let value = match self.random.below(24) {
                0 => "DEFAULT".into(),
                1 if name == "s" => format!("({} * 400)::text", self.column(scope, Type::Int)),
                1..12 if kind == Type::Int => {
                    let old = qualified(scope[0].0, name);
                    let sign = self.random.choose("+|+|-");
                    format!("{old} {sign} {}", self.bind(self.random.choose("1|1|2|3")))
                }
                12 if kind == Type::Int => self.expression(scope, Type::Numeric, depth),
                _ => self.operand(scope, kind, depth),
            };
            format!("{name} = {value}")
        };
        let is_key = |(name, _): &Column| {
            let has = |target: &&str| {
                target.split(|c: char| !c.is_alphabetic()).any(|word| word == *name)
            };
            table.targets.iter().any(has) || (*name == "id" && table.is_serial)
        };
        (list(columns.iter().map(assign)), columns.iter().any(is_key))
    }

    pub(super) fn update(&self, table: &Table, depth: usize) -> Step {
        let scope = &[("", table)];
        let (set, changes_keys) = self.assignments(table, scope, depth);
        let filter = self.filter(scope, depth);
        let sql =
            format!("UPDATE {} SET {set}{filter}{}", table.name, self.returning(table, depth));
        Step { scan: Some(scan(table, &filter, changes_keys)), ..plain(sql) }
    }

    fn delete(&self, table: &Table, depth: usize) -> Step {
        let filter = self.filter(&[("", table)], depth);
        let sql = format!("DELETE FROM {}{filter}{}", table.name, self.returning(table, depth));
        Step { scan: Some(scan(table, &filter, false)), ..plain(sql) }
    }

    fn insert(&self, table: &Table, depth: usize) -> Step {
        let random = self.random;
        let is_given = |(name, _): &Column| match *name {
            "id" => !table.is_serial || random.one_in(4),
            "k" => !random.one_in(16),
            _ => !random.one_in(3),
        };
        let mut columns: Vec<_> = table.columns.iter().copied().filter(is_given).collect();
        if columns.is_empty() {
            columns.push(table.columns[1]);
        }
        let value = |&(name, kind): &Column| match (name, random.below(24)) {
            (_, 0) => "DEFAULT".into(),
            (_, 1 | 2) => self.expression(&[], kind, depth),
            ("id" | "k", 3..) => self.bind(random.choose("1|2|3|4|4|5|5|5|6|6")),
            _ => self.constant(kind),
        };
        let source = match random.below(8) {
            0 => {
                let scope = &[("r", random.pick(self.tables))];
                let output = |&(name, kind): &Column| match name {
                    "id" | "k" => format!("r.{name} + {}", random.below(5)),
                    _ => self.expression(scope, kind, depth) + " AS v",
                };
                let outputs = list(columns.iter().map(output));
                let filter = self.filter(scope, depth);
                format!(
                    "SELECT {outputs} FROM {} r{filter}{}",
                    scope[0].1.name,
                    self.order_by(scope)
                )
            }
            1 => {
                let outputs = list(columns.iter().map(|column| self.constant(column.1)));
                let filter = self.filter(&[("r", table)], depth);
                format!(
                    "SELECT {outputs} WHERE NOT EXISTS (SELECT 1 FROM {} r{filter})",
                    table.name
                )
            }
            count => {
                let row = |_| format!("({})", list(columns.iter().map(value)));
                format!("VALUES {}", list((0..=usize::from(count == 2)).map(row)))
            }
        };
        let names = list(columns.iter().map(|column| column.0.into()));
        let conflict = self.on_conflict(table, depth);
        let returning = self.returning(table, depth);
        plain(format!("INSERT INTO {} ({names}) {source}{conflict}{returning}", table.name))
    }

    fn on_conflict(&self, table: &Table, depth: usize) -> String {
        let target = (!table.targets.is_empty()).then(|| self.random.pick(&table.targets));
        match (self.random.below(7), target) {
            (0, _) => " ON CONFLICT DO NOTHING".into(),
            (1, Some(target)) => format!(" ON CONFLICT {target} DO NOTHING"),
            (2..5, Some(target)) => {
                let scope = &[(table.name, table), ("excluded", table)];
                let (set, _) = self.assignments(table, scope, depth);
                let filter = self
                    .random
                    .one_in(3)
                    .then(|| format!(" WHERE {}", self.condition(scope, depth)));
                format!(" ON CONFLICT {target} DO UPDATE SET {set}{}", filter.unwrap_or_default())
            }
            _ => String::new(),
        }
    }

    fn advisory_lock(&self) -> Step {
        let name = if !self.is_serializable && self.random.one_in(3) {
            "try_advisory"
        } else {
            "advisory"
        };
        let key = self.bind(self.random.choose("1|1|2"));
        Step { takes_one_lock: true, ..plain(format!("SELECT pg_{name}_xact_lock({key})")) }
    }
}

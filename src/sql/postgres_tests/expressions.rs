//! Random expressions of a given type, over the columns in scope.
//!
//! ```text
//!   expression(type, depth) ──▶ column │ constant │ parameter │ operator │ CASE │ cast │ subquery
//! ```
//!
//! Only `fallible` can raise an error, because the server evaluates conditions in any order.

use super::tables::{Random, Table, Type, list};
use std::cell::RefCell;

const COMPARISONS: &str = "=|=|<>|!=|<|<=|>|>=";
const TYPES: [Type; 10] = {
    use Type::*;
    [Int, Int, Int, Int, Text, Text, Numeric, Bool, Time, Interval]
};

/// The tables that an expression may read, with their aliases. An empty alias is not written.
pub(super) type Scope<'a> = [(&'a str, &'a Table)];

/// Draws the parts of one statement.
pub(super) struct Generator<'a> {
    pub(super) random: &'a Random,
    pub(super) tables: &'a [Table],
    /// Leaves out what is not serializable by design.
    pub(super) is_serializable: bool,
    /// Most statements lock one of a few rows, which causes waits and deadlocks.
    pub(super) is_contended: bool,
    pub(super) parameters: RefCell<Vec<String>>,
}

pub(super) fn qualified(alias: &str, column: &str) -> String {
    if alias.is_empty() { column.into() } else { format!("{alias}.{column}") }
}

impl Generator<'_> {
    pub(super) fn any_type(&self) -> Type {
        *self.random.pick(&TYPES)
    }

    /// Returns `literal`, or one time in three a placeholder for a new parameter with that value.
    pub(super) fn bind(&self, literal: &str) -> String {
        if !self.random.one_in(3) {
            return literal.into();
        }
        let is_decimal = literal.contains('.') && !literal.starts_with('\'');
        let mut parameters = self.parameters.borrow_mut();
        parameters.push(if is_decimal { format!("'{literal}'") } else { literal.into() });
        format!("{}p{}", self.random.choose("$|$|:"), parameters.len() - 1)
    }

    /// Generates a random literal or parameter, for a position where SQL can infer its type.
    pub(super) fn constant(&self, kind: Type) -> String {
        self.bind(if self.random.one_in(16) { "NULL" } else { kind.literal(self.random) })
    }

    /// Picks a random column of type `kind` from `scope`, or a typed literal if there is none.
    pub(super) fn column(&self, scope: &Scope, kind: Type) -> String {
        let mut names = Vec::new();
        for (alias, table) in scope {
            let columns = table.columns.iter().filter(|column| column.1 == kind);
            names.extend(columns.map(|column| qualified(alias, column.0)));
        }
        if !names.is_empty() {
            return self.random.pick(&names).clone();
        }
        let literal = kind.literal(self.random);
        match kind {
            Type::Int | Type::Numeric | Type::Bool => format!("({literal})"),
            Type::Text => format!("{literal}::text"),
            Type::Time => format!("{} {literal}", self.random.choose("timestamptz|timestamp")),
            Type::Interval => format!("interval {literal}"),
            Type::Uuid => format!("{literal}::uuid"),
            Type::Json => format!("CAST({literal} AS jsonb)"),
        }
    }

    /// Generates a random SQL constant or expression of type `kind`.
    pub(super) fn operand(&self, scope: &Scope, kind: Type, depth: usize) -> String {
        if self.random.one_in(2) {
            self.constant(kind)
        } else {
            self.expression(scope, kind, depth)
        }
    }

    /// Generates a random SQL expression of type `kind`, nested at most `depth` levels.
    pub(super) fn expression(&self, scope: &Scope, kind: Type, depth: usize) -> String {
        if depth == 0 || self.random.one_in(3) {
            return self.column(scope, kind);
        }
        let depth = depth - 1;
        let same = || self.expression(scope, kind, depth);
        let operand = || self.operand(scope, kind, depth);
        match self.random.below(17) {
            0 => format!("coalesce({}, {})", same(), operand()),
            1 => {
                let start = format!("CASE WHEN {} THEN {}", self.condition(scope, depth), same());
                let other = self.random.one_in(2).then(|| format!(" ELSE {}", operand()));
                format!("{start}{} END", other.unwrap_or_default())
            }
            2 => {
                let subject = self.column(scope, Type::Int);
                format!("CASE {subject} WHEN 1 THEN {} WHEN 2 THEN {} END", same(), operand())
            }
            3 if matches!(kind, Type::Int | Type::Text) => self.scalar_subquery(scope, kind),
            4 if kind != Type::Json => format!("nullif({}, {})", same(), operand()),
            5 if matches!(kind, Type::Int | Type::Text | Type::Time) => {
                format!("{}({}, {})", self.random.choose("greatest|least"), same(), operand())
            }
            _ => self.operation(scope, kind, depth),
        }
    }

    /// Generates a random SQL operator, cast or function call that yields type `kind`.
    fn operation(&self, scope: &Scope, kind: Type, depth: usize) -> String {
        let random = self.random;
        let of = |kind| self.expression(scope, kind, depth);
        let sign = random.choose("+|-");
        match (kind, random.below(8)) {
            (Type::Int, 0) => format!("({} {})", of(kind), random.choose("/ 2|/ -3|% 2|% -3")),
            (Type::Int, 1) => {
                format!("CAST({} AS {})", of(Type::Numeric), random.choose("int|bigint"))
            }
            (Type::Int, 2) => format!("(- {})", of(kind)),
            (Type::Int | Type::Numeric | Type::Interval, 3) => {
                format!("({} * {})", of(kind), self.bind(random.choose("2|3|-1|0")))
            }
            (Type::Numeric, 0) => {
                format!("({} {})", of(kind), random.choose("/ 3|/ 0.5|% 2|* 1.5"))
            }
            (Type::Numeric, 1) => format!("({})::numeric(12, {})", of(kind), random.below(4)),
            (Type::Numeric, 2) => format!("({} {sign} {})", of(Type::Int), of(kind)),
            (Type::Numeric, 4) => format!("({})::numeric", of(Type::Int)),
            (Type::Int | Type::Numeric, _) => {
                format!("({} {sign} {})", of(kind), self.operand(scope, kind, depth))
            }
            (Type::Text, 0..3) => format!("({})::text", of(self.any_type())),
            (Type::Text, 3) => format!("CAST({} AS varchar(1))", of(kind)),
            (Type::Text, 4) => format!("{}({})", random.choose("lower|upper"), of(kind)),
            (Type::Text, 5) => format!("({} || {})", of(kind), self.operand(scope, kind, depth)),
            (Type::Text, 6) => format!("({} || {})", of(self.any_type()), of(kind)),
            (Type::Bool, _) => format!("({})", self.condition(scope, depth)),
            (Type::Interval, 0..3) => format!("({} - {})", of(Type::Time), of(Type::Time)),
            (Type::Time | Type::Interval, _) => {
                format!("({} {sign} {})", of(kind), of(Type::Interval))
            }
            (Type::Text | Type::Uuid | Type::Json, _) => of(kind),
        }
    }

    /// Generates a SQL expression that raises an error for some rows, such as a division by zero.
    pub(super) fn fallible(&self, scope: &Scope) -> String {
        let number = self.column(scope, Type::Int);
        let text = self.column(scope, Type::Text);
        match self.random.below(8) {
            0 => format!("10 / ({number} - 2)"),
            1 => format!("10 % ({number} - 1)"),
            2 => format!("1.5 / ({number} - 3)"),
            3 => format!("{number} + 2147483645"),
            4 => format!("{number} * 4611686018427387904"),
            5 => format!("({number} * 10000)::smallint"),
            6 => format!("({number} * 40)::numeric(3, 1)"),
            _ => format!("{text}::{}", self.random.choose("int|numeric|boolean|uuid")),
        }
    }

    /// Generates a random SQL predicate over the tables in `scope`.
    pub(super) fn condition(&self, scope: &Scope, depth: usize) -> String {
        let random = self.random;
        let kind = self.any_type();
        let inner = depth.saturating_sub(1);
        let left = || self.expression(scope, kind, inner);
        let right = || self.operand(scope, kind, inner);
        let nested = || self.condition(scope, inner);
        let not = random.choose("||NOT ");
        match random.below(if depth == 0 { 10 } else { 17 }) {
            0 => format!("{} IS {not}NULL", left()),
            1 => format!("{} {not}IN ({})", left(), list((0..=random.below(3)).map(|_| right()))),
            2 => format!("{} {not}BETWEEN {} AND {}", left(), right(), right()),
            3 => self.rare_condition(scope),
            4 => {
                let pattern = self.bind(random.choose("'a%'|'%B'|'_'|'%_b%'|'%'|'A_'|''"));
                let text = self.expression(scope, Type::Text, inner);
                format!("{text} {not}{} {pattern}", random.choose("LIKE|ILIKE"))
            }
            10 | 11 => format!("{} AND {}", nested(), nested()),
            12 | 13 => format!("({} OR {})", nested(), nested()),
            14 => format!("NOT ({})", nested()),
            15 => format!("{not}EXISTS (SELECT 1 {})", self.subquery_source(scope).1),
            16 => {
                let (inner, source) = self.subquery_source(scope);
                let kind = *random.pick(&[Type::Int, Type::Int, Type::Text]);
                let left = self.column(scope, kind);
                let right = self.column(&[inner], kind);
                format!("{left} {not}IN (SELECT {right} {source})")
            }
            _ => format!("{} {} {}", left(), random.choose(COMPARISONS), right()),
        }
    }

    /// Generates one of the less common predicates, such as a comparison with `now()`.
    fn rare_condition(&self, scope: &Scope) -> String {
        let random = self.random;
        let of = |kind| self.column(scope, kind);
        let comparison = random.choose(COMPARISONS);
        let generated = scope.iter().find(|(_, table)| table.has_generated_columns);
        match (random.below(7), generated) {
            (0..3, Some((alias, _))) => format!("{} {comparison} now()", qualified(alias, "made")),
            (0, None) => format!("{} {comparison} now() - interval '1 minute'", of(Type::Time)),
            (1, None) => format!("{} <> gen_random_uuid()", of(Type::Uuid)),
            (3, _) => format!("{} = {}", of(Type::Uuid), self.constant(Type::Uuid)),
            (4, _) => format!("{} IS NULL", of(Type::Json)),
            (5, _) => format!("{} {comparison} {}", of(Type::Int), of(Type::Numeric)),
            _ => of(Type::Bool),
        }
    }

    /// Generates the `FROM` and `WHERE` clauses of a subquery, which is often correlated. Also
    /// returns its alias and table.
    fn subquery_source(&self, scope: &Scope) -> ((&'static str, &Table), String) {
        let alias = ["q0", "q1", "q2", "q3", "q4", "q5"][scope.len()];
        let inner = (alias, self.random.pick(self.tables));
        // Inside the subquery, an outer column needs its table's name.
        let outer = scope
            .iter()
            .map(|&(name, table)| (if name.is_empty() { table.name } else { name }, table));
        let outer: Vec<_> = outer.collect();
        let left = self.column(&[inner], Type::Int);
        let right = self.column(&outer, Type::Int);
        let condition = match self.random.below(4) {
            0 => self.condition(&[inner], 0),
            1 => self.condition(&[&outer[..], &[inner]].concat(), 0),
            2 => format!("{left} = {right} AND {}", self.condition(&[inner], 0)),
            _ => format!("{left} {} {right}", self.random.choose("=|=|<")),
        };
        (inner, format!("FROM {} {alias} WHERE {condition}", inner.1.name))
    }

    fn scalar_subquery(&self, scope: &Scope, kind: Type) -> String {
        let (inner, source) = self.subquery_source(scope);
        let column = self.column(&[inner], kind);
        match self.random.below(4) {
            0 => format!("(SELECT {column} {source} ORDER BY 1{} LIMIT 1)", self.direction()),
            1 if kind == Type::Int => format!("(SELECT count(*) {source})"),
            2 if kind == Type::Int => format!("(SELECT coalesce(sum({column}), 0)::int {source})"),
            _ => format!("(SELECT {}({column}) {source})", self.random.choose("min|max")),
        }
    }

    /// Picks a random `ORDER BY` suffix, such as `DESC NULLS LAST`, or none.
    pub(super) fn direction(&self) -> &'static str {
        self.random.choose("||| ASC| DESC| DESC| NULLS FIRST| DESC NULLS LAST")
    }
}

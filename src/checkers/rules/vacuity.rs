//! Finds the rules of a system that its schema, its handlers or the length of its run keep from failing.
//!
//! ```text
//!   conditions that contradict each other or a key · `per` a unique key ─┐
//!   an interval beyond the run · an operation that nothing calls ────────┴─▶ a warning
//! ```
//!
//! Such a rule still counts as exercised. `risks` has the cases that need runs.

use super::{
    Rules,
    commits::WatchedTable,
    model::{Kind, Rule, Selector},
    query::Source,
};
use crate::{
    base::{
        symbol::Symbol,
        text::{
            diagnostic::{Code, Diagnostic},
            source::Span,
        },
        time::Duration,
    },
    engine::sim::runner::Catalog,
    sql::{self, Constraints, Contradiction, Verb, intervals},
    vocabulary::blueprint::{
        Blueprint,
        actions::{Action, ActionKind},
        architecture::ComponentKind,
        events::EventKind,
        or_intended,
    },
};

/// A position, what follows the rule's name in the message, and the fix.
type Doubt = (Span, String, &'static str);

impl Rules {
    /// `text` is the scenario, and `length` the time that its clocks can cover.
    pub(crate) fn vacuity_warnings(&self, text: &str, length: Option<Duration>) -> Vec<Diagnostic> {
        let catalog = &self.events.types().catalog;
        let Some(system) = catalog.blueprint() else { return Vec::new() };
        let set = self.monitor.rules();
        let mut warnings = Vec::new();
        for rule in set
            .rules
            .iter()
            .filter(|rule| !system.is_intended(rule.property) && rule.kind != Kind::Sometimes)
        {
            let review = Review { rule, system, catalog, tables: &set.tables };
            let doubt = (review.contradiction())
                .or_else(|| review.unique_key())
                .or_else(|| review.long_interval(text, length?))
                .or_else(|| review.uncalled_operation());
            warnings.extend(doubt.map(|(span, message, fix)| {
                Diagnostic::warning(Code::BadSetting, span, format!("{} {message}", rule.property))
                    .label("here")
                    .help(or_intended(fix, rule.property))
            }));
        }
        warnings
    }
}

struct Review<'a> {
    rule: &'a Rule,
    system: &'a Blueprint,
    catalog: &'a Catalog,
    tables: &'a [WatchedTable],
}

fn explain(contradiction: Contradiction) -> (String, &'static str) {
    let left_join = "to find missing rows, test the right side of a `LEFT JOIN` and put its other conditions in `ON`";
    match contradiction {
        Contradiction::ComparedNull(column) => {
            let column = column.map_or(String::new(), |name| format!("{name} "));
            (
                format!(
                    "`{column}IS NULL` contradicts an inner join or a comparison of that value"
                ),
                left_join,
            )
        }
        Contradiction::RequiredNull(column) => {
            (format!("`{column} IS NULL` contradicts the column's key or `NOT NULL`"), left_join)
        }
        Contradiction::Key => (
            "it looks for two rows with the same unique key".into(),
            "compare the columns that can repeat",
        ),
        Contradiction::EmptyGroup => (
            "it looks for a group without rows".into(),
            "count a column of the right side of a `LEFT JOIN`",
        ),
        Contradiction::OwnRow => {
            ("its `NOT EXISTS` always finds the outer row itself".into(), "name the other table")
        }
        Contradiction::Conditions => (
            "its conditions contradict each other".into(),
            "check its operators, its aliases and each `AND`",
        ),
    }
}

impl Review<'_> {
    fn constraints(&self, name: Symbol) -> Constraints {
        let databases = self.system.tables.iter();
        let mut keyed = databases.clone().flat_map(|database| &database.keyed);
        if let Some(table) = keyed.find(|table| table.name == name) {
            return Constraints { required: vec![table.key], keys: vec![vec![table.key]] };
        }
        let mut tables =
            databases.flat_map(|database| &database.schema).flat_map(|schema| schema.tables());
        tables.find(|table| table.name == name).map(sql::Table::constraints).unwrap_or_default()
    }

    fn contradiction(&self) -> Option<Doubt> {
        if let Some(query) = &self.rule.query {
            let constraints = query.sources.iter().map(|source| match source {
                Source::Table { index, .. } => self.constraints(self.tables[*index].name),
                Source::Event(_) => Constraints::default(),
            });
            let (reason, fix) =
                explain(query.query.contradiction(&constraints.collect::<Vec<_>>())?);
            return Some((query.span, format!("cannot fail: {reason}"), fix));
        }
        self.rule.selectors.iter().find_map(|selector| {
            let condition = selector.condition.as_ref()?;
            condition.expression.contradiction()?;
            let (reason, fix) = explain(Contradiction::Conditions);
            Some((condition.span, format!("selects no {}: {reason}", selector.name), fix))
        })
    }

    /// Finds an `AtMostOnce` of the inserts into a table per its primary key, if nothing deletes rows.
    fn unique_key(&self) -> Option<Doubt> {
        let (Kind::AtMostOnce, [selector]) = (self.rule.kind, &self.rule.selectors[..]) else {
            return None;
        };
        let (table, EventKind::Inserted) = self.catalog.event_kind(selector.name.into()) else {
            return None;
        };
        let key = self.system.table_shape(table.into())?.key;
        let is_per_key = !key.is_empty()
            && key.iter().all(|name| self.rule.per.iter().any(|it| it.symbol == *name));

        let may_delete = |action: &Action| {
            let verb = action.statement.as_ref().and_then(|sql| sql.clauses.verb);
            matches!(action.kind, ActionKind::Program)
                || action.writes.contains(&table.into())
                    && !matches!(verb, Some(Verb::Insert | Verb::Update))
        };
        let has_standby = |name: Symbol| {
            self.catalog.nodes_of(name.as_str()).is_some_and(|nodes| nodes.len() > 1)
        };
        let may_lose_rows = self.system.code.actions.iter().any(may_delete)
            || !self.system.restores.is_empty()
            || self.system.tables.iter().any(|tables| has_standby(tables.database));
        (is_per_key && !may_lose_rows).then(|| {
            let message = format!("cannot fail: its `per` includes the primary key of {table}");
            (self.rule.per[0].span, message, "name the columns that can repeat")
        })
    }

    fn long_interval(&self, text: &str, length: Duration) -> Option<Doubt> {
        let conditions = self.rule.selectors.iter().flat_map(|selector| &selector.condition);
        let mut pieces = conditions
            .map(|it| (&it.text, it.span))
            .chain(self.rule.query.iter().map(|it| (&it.text, it.span)));
        let (interval, span) = pieces.find_map(|(sql, span)| {
            Some((intervals(sql).into_iter().find(|it| length <= *it)?, span))
        })?;
        let excess = Duration::from_nanos(interval.as_nanos() - length.as_nanos());
        if self.may_have_times_apart(text, excess) {
            return None;
        }
        let message =
            format!("has an interval of {interval}, which never passes in a run of {length}");
        Some((span, message, "if a violation needs it to pass, shorten it, lengthen `run.for`"))
    }

    /// Returns whether the schema or a handler can produce a time this far from the clock's.
    fn may_have_times_apart(&self, text: &str, distance: Duration) -> bool {
        let mut written: Vec<&str> = Vec::new();
        for action in &self.system.code.actions {
            written.extend(action.statement.iter().map(|sql| sql.line.as_str()));
            if let ActionKind::Let { times } = &action.kind {
                written.extend(times.iter().map(|(_, sql)| sql.as_str()));
            }
        }
        let schemas = self.system.tables.iter().filter_map(|tables| tables.schema_literal);
        written.extend(schemas.map(|span| span.of(text).trim_matches(['r', '#', '"'])));

        let is_old = |value: &sql::Value| {
            matches!(value, sql::Value::Timestamp(_)) && *value != sql::Value::run_time(0)
        };
        let mut sources = self.rule.query.iter().flat_map(|query| &query.sources);
        let has_old_rows = sources.any(|source| match source {
            Source::Table { seed, .. } => seed.rows.iter().any(|row| row.iter().any(is_old)),
            Source::Event(_) => false,
        });
        has_old_rows || written.into_iter().flat_map(intervals).any(|own| distance <= own)
    }

    fn uncalled_operation(&self) -> Option<Doubt> {
        let architecture = &self.system.architecture;
        let is_uncalled = |selector: &&Selector| {
            let (owner, kind) = self.catalog.event_kind(selector.name.into());
            let mut components = architecture.components.iter();
            kind == EventKind::Other
                && components.any(|it| it.kind == ComponentKind::External && it.name == owner)
                && !self.system.user_events.contains(&selector.name.into())
                && !architecture.links.iter().any(|link| link.names.contains(&selector.name))
        };
        let uncalled: Vec<&Selector> = self.rule.selectors.iter().filter(is_uncalled).collect();

        // Without any event, the other kinds are already reported as not exercised.
        let can_pass = uncalled.len() < self.rule.selectors.len()
            || matches!(self.rule.kind, Kind::Never { .. } | Kind::Finally { .. });
        let selector = uncalled.first().filter(|_| can_pass)?;
        let message = format!("names {}, which nothing calls", selector.name);
        Some((selector.span, message, "call it, as in the `undo` of a saga's step"))
    }
}

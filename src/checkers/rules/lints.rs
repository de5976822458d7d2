//! Finds the rules that cannot fail as they are written.
//!
//! ```text
//!   driver = NULL ─────────────────────────────────────────────────────────▶ unknown
//!   a text that nothing writes · a table that nothing fills · now() in Always ──▶ a warning
//! ```

use super::{
    commits::WatchedTable,
    model::{Kind, Rule, RuleSet, Test},
    query::{RuleQuery, Source},
    value::Value,
};
use crate::{
    base::{
        symbol::Symbol,
        text::{
            diagnostic::{Code, Diagnostic, position},
            source::Span,
        },
    },
    engine::sim::runner::Catalog,
    sql::{Texts, Verb},
    vocabulary::blueprint::{
        Blueprint, events::EventKind, or_intended, sql_text::SqlText, texts::TextTest,
    },
};

impl RuleQuery {
    fn texts(&self) -> Texts {
        let mut texts = self.query.texts();
        if let Some(on_server) = &self.on_server {
            texts.compares_with_null |= on_server.compares_with_null;
            texts.reads_clock |= on_server.reads_clock;
        }
        texts
    }
}

impl Rule {
    /// Returns what each piece of its SQL does with texts, and its position.
    fn sql_texts(&self) -> impl Iterator<Item = (Texts, Span)> {
        let conditions = self.selectors.iter().filter_map(|selector| selector.condition.as_ref());
        let conditions =
            conditions.map(|condition| (condition.expression.texts(None), condition.span));
        self.query.iter().map(|query| (query.texts(), query.span)).chain(conditions)
    }

    /// Returns where PostgreSQL may read its SQL differently. `text` is the scenario.
    fn sql_warnings(&self, text: &str) -> Vec<Diagnostic> {
        let conditions = self.selectors.iter().filter_map(|selector| selector.condition.as_ref());
        let conditions =
            conditions.map(|condition| (&condition.expression.warnings, condition.span));
        let all =
            self.query.iter().map(|query| (&query.query.warnings, query.span)).chain(conditions);
        all.flat_map(|(problems, span)| problems.iter().map(move |own| own.to_warning(text, span)))
            .collect()
    }

    fn text_tests(&self) -> Vec<TextTest> {
        let mut tests = Vec::new();
        for (texts, within) in self.sql_texts() {
            tests.extend(texts.tests.into_iter().map(|(name, text)| TextTest {
                name,
                text,
                within,
            }));
        }
        for filter in self.selectors.iter().flat_map(|selector| &selector.filters) {
            let Test::Among { values, .. } = &filter.test else { continue };
            for literal in values.iter().filter(|literal| literal.reference.is_none()) {
                if let Value::Text(text) = &literal.value {
                    let name = filter.field.symbol;
                    let text = Symbol::new(text);
                    tests.push(TextTest { name, text, within: literal.span });
                }
            }
        }
        tests
    }
}

impl RuleSet {
    /// Notes each rule's comparison with NULL, and the handlers whose starts it needs. A log has no
    /// catalog.
    pub(super) fn analyze(&mut self, text: &str, catalog: Option<&Catalog>) {
        let system = catalog.and_then(Catalog::blueprint);
        for index in 0..self.rules.len() {
            let rule = &self.rules[index];
            let is_intended = system.is_some_and(|system| system.is_intended(rule.property));
            let null = rule.sql_texts().find(|(texts, _)| texts.compares_with_null && !is_intended);
            let handlers =
                catalog.map(|catalog| failing_handlers(rule, catalog)).unwrap_or_default();
            let causes =
                catalog.and_then(|catalog| rule.competing_handlers(catalog)).unwrap_or_default();
            for handler in &causes {
                self.name_index(&format!("{handler}.started"));
            }
            self.rules[index].causes = causes;
            let starts =
                handlers.iter().map(|handler| self.name_index(&format!("{handler}.started")));
            self.rules[index].starts = starts.collect();
            self.rules[index].null_comparison = null.map(|(_, span)| position(text, span.start).0);
        }
    }

    /// Returns the warnings about rules of a system. `text` is the scenario.
    pub(super) fn warnings(&self, system: &Blueprint, text: &str) -> Vec<Diagnostic> {
        let mut warnings = Vec::new();
        for rule in self.rules.iter().filter(|rule| !system.is_intended(rule.property)) {
            warnings.extend(rule.sql_warnings(text));
            let tests = rule.text_tests().into_iter();
            warnings.extend(tests.filter_map(|test| system.check_text(text, test, rule.property)));
            let Some(query) = &rule.query else { continue };
            let mut warn = |message: String, label: &str, fix: &str| {
                let warning = Diagnostic::warning(Code::BadSetting, query.span, message);
                warnings.push(warning.label(label).help(or_intended(fix, rule.property)));
            };
            if rule.kind == Kind::Always && query.texts().reads_clock {
                let message = "`Always` reads `now()` only at commits, so it misses a row that merely grows old";
                warn(
                    message.to_owned(),
                    "not checked between commits",
                    "use `Finally` or `LeadsTo`",
                );
            }
            for source in &query.sources {
                if let Source::Table { index, seed, .. } = source
                    && seed.rows.is_empty()
                    && !is_filled(&self.tables[*index], system)
                {
                    let table = self.tables[*index].name;
                    let message =
                        format!("the rule reads `{table}`, but nothing inserts a row into it");
                    warn(message, "always empty", "name the table that the handlers write");
                }
            }
        }
        warnings.dedup();
        warnings
    }
}

fn is_filled(table: &WatchedTable, system: &Blueprint) -> bool {
    let mut writers =
        system.code.actions.iter().filter(|action| action.writes.contains(&table.name));
    system.has_opaque_writers()
        || writers.any(|action| {
            // The further tables of a statement are those that its foreign keys change.
            let inserts = |sql: &SqlText| {
                sql.clauses.verb == Some(Verb::Insert) && action.writes[0] == table.name
            };
            action.statement.as_ref().is_none_or(inserts)
        })
}

/// Returns the handlers of a rule that forbids only their failures. Each of their runs exercises it.
fn failing_handlers(rule: &Rule, catalog: &Catalog) -> Vec<&'static str> {
    use EventKind::{DeadLettered, Failed, Refused, Rejected};
    let Some(system) = catalog.blueprint() else { return Vec::new() };
    let mut handlers = Vec::new();
    for selector in &rule.selectors {
        let (owner, kind) = catalog.event_kind(Symbol::new(selector.name));
        if !matches!(rule.kind, Kind::Never { .. } | Kind::Finally { .. })
            || !matches!(kind, Failed | Refused | Rejected | DeadLettered)
            || system.code.row_of_handler(owner.into()).is_none()
        {
            return Vec::new();
        }
        handlers.extend((!handlers.contains(&owner)).then_some(owner));
    }
    handlers
}

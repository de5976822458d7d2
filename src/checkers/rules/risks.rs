//! What must happen in a system before a rule can fail, where only its runs can tell.
//!
//! ```text
//!   AtMostOnce(event, per: k)   two executions that cause the event have the same k
//!   Never(h.failed)             h does not merely refuse
//! ```
//!
//! An execution's key comes from the fields that it starts with. One without them may have any key.

use super::{
    Rules,
    model::{Kind, Rule, Selector, Test},
    monitor::hash_key,
};
use crate::{
    base::{symbol::Symbol, table::StableHashMap, text::source::Span},
    engine::sim::runner::Catalog,
    sql::Verb,
    vocabulary::blueprint::{
        actions::{Action, ActionKind, Code},
        events::{EventKind, is_data},
    },
};

/// The fields that say why a handler has refused or failed.
const REASONS: [&str; 2] = ["reason", "sqlstate"];

/// A rule that fails only if two executions have the same key, or a request takes effect twice.
pub(crate) struct KeyedRule<'a> {
    pub(crate) property: &'static str,
    pub(crate) span: Span,
    pub(crate) per: Vec<&'static str>,
    /// The handlers that cause its events.
    pub(crate) handlers: &'a [Symbol],
    /// The tables, topics and components that report them.
    pub(crate) owners: Vec<&'static str>,
    /// Whether its key is data, and its events are calls with an idempotency key.
    pub(crate) is_deduplicated: bool,
}

/// An outcome of a handler that a rule forbids, while no rule mentions the `other` one.
pub(crate) struct WatchedOutcome {
    pub(crate) property: &'static str,
    pub(crate) span: Span,
    pub(crate) event: &'static str,
    pub(crate) handler: &'static str,
    /// `Refused` or `Failed`.
    pub(crate) other: EventKind,
    /// The reasons that it is limited to, if any.
    pub(crate) reasons: Vec<String>,
}

/// Returns whether an action can cause an event.
fn causes(action: &Action, event: Symbol, catalog: &Catalog) -> bool {
    let (owner, kind) = catalog.event_kind(event);
    match &action.kind {
        ActionKind::Program => true,
        ActionKind::Emit(name) => *name == event,
        ActionKind::Send { channel, name } => format!("{channel}.{name}") == event.as_str(),
        ActionKind::Call(callee) => callee.operation == event,
        ActionKind::Saga(steps) => steps.iter().any(|step| step.operation == event),
        _ => {
            let verb = action.statement.as_ref().and_then(|sql| sql.clauses.verb);
            let is_other_verb =
                kind == EventKind::Inserted && matches!(verb, Some(Verb::Update | Verb::Delete));
            kind.is_row_change()
                && !is_other_verb
                && action.writes.iter().any(|table| table.as_str() == owner)
        }
    }
}

/// Returns a handler for each place that causes an event, or `None` if one can do so under another
/// key than its execution began with.
fn places(rule: &Rule, selector: &Selector, code: &Code, catalog: &Catalog) -> Option<Vec<Symbol>> {
    let event = Symbol::new(selector.name);
    let (owner, kind) = catalog.event_kind(event);
    let mut handlers = Vec::new();
    if kind != EventKind::Other && code.row_of_handler(owner.into()).is_some() {
        handlers.push(owner.into());
    } else {
        for index in
            (0..code.actions.len()).filter(|index| causes(&code.actions[*index], event, catalog))
        {
            let is_in_loop = code
                .ancestors(index)
                .any(|outer| matches!(code.actions[outer].kind, ActionKind::ForEach));
            handlers.push((!is_in_loop).then_some(code.handler_of(index).name)?);
        }
    }
    let sets_key = |action: &Action| {
        let is_set =
            |name| action.fields_written.contains(name) && !action.fields_read.contains(name);
        rule.per.iter().any(|field| is_set(&field.symbol))
    };
    let keeps_key =
        !handlers.iter().any(|handler: &Symbol| code.actions_of(handler.as_str()).any(sets_key));
    (keeps_key && !handlers.is_empty()).then_some(handlers)
}

impl Rule {
    fn is_deduplicated(&self, code: &Code) -> bool {
        let callees = code.actions.iter().flat_map(|action| match &action.kind {
            ActionKind::Call(callee) => std::slice::from_ref(callee),
            ActionKind::Saga(steps) => steps,
            _ => &[],
        });
        let mut own = callees
            .filter(|it| self.selectors.iter().any(|own| own.name == it.operation.as_str()))
            .peekable();
        self.per.iter().all(|field| is_data(field.symbol))
            && own.peek().is_some()
            && own.all(|it| it.has_idempotency_key)
    }

    /// Returns the handlers that cause its events, if one execution alone cannot violate it.
    pub(super) fn competing_handlers(&self, catalog: &Catalog) -> Option<Vec<Symbol>> {
        let code = &catalog.blueprint()?.code;
        if !matches!(self.kind, Kind::AtMostOnce | Kind::Exclusive) || self.per.is_empty() {
            return None;
        }
        let mut handlers = Vec::new();
        for selector in &self.selectors {
            for handler in places(self, selector, code, catalog)? {
                handlers.push((!handlers.contains(&handler)).then_some(handler)?);
            }
        }
        Some(handlers)
    }
}

impl Selector {
    /// Returns the values that its filters allow for its reason; none if they allow any.
    fn reasons(&self) -> Vec<String> {
        let tests = self
            .filters
            .iter()
            .filter(|filter| REASONS.contains(&filter.field.name))
            .map(|filter| &filter.test);
        let listed = tests.flat_map(|test| match test {
            Test::Among { values, is_negated: false } => &values[..],
            _ => &[],
        });
        let compared = self.condition.iter().flat_map(|it| it.expression.texts(None).tests);
        let compared = compared
            .filter(|(name, _)| REASONS.contains(&name.as_str()))
            .map(|(_, text)| text.to_string());
        listed.map(|literal| literal.value.to_string()).chain(compared).collect()
    }
}

impl Rules {
    fn keyed(&self) -> impl Iterator<Item = &Rule> {
        self.monitor.rules().rules.iter().filter(|rule| !rule.causes.is_empty())
    }

    pub(crate) fn keyed_rules(&self) -> impl Iterator<Item = KeyedRule<'_>> {
        let catalog = &self.events.types().catalog;
        self.keyed().map(|rule| KeyedRule {
            property: rule.property,
            span: rule.per[0].span,
            per: rule.per.iter().map(|field| field.name).collect(),
            handlers: &rule.causes,
            is_deduplicated: catalog
                .blueprint()
                .is_some_and(|system| rule.is_deduplicated(&system.code)),
            owners: rule.selectors.iter().map(|it| catalog.event_kind(it.name.into()).0).collect(),
        })
    }

    /// Returns those of the wanted rules for which two executions of the latest run shared a key.
    pub(crate) fn rules_with_shared_key(
        &self,
        is_wanted: impl Fn(&'static str) -> bool,
    ) -> Vec<&'static str> {
        let has_shared_key = |rule: &&Rule| {
            let mut keys = StableHashMap::default();
            let names =
                rule.causes.iter().map(|handler| Symbol::new(&format!("{handler}.started")));
            names.flat_map(|name| self.events.emitted_as(name)).any(|start| {
                hash_key(rule, &self.events, start)
                    .ok()
                    .is_none_or(|key| keys.insert(key.short(), ()).is_some())
            })
        };
        let wanted = self.keyed().filter(|rule| is_wanted(rule.property));
        wanted.filter(has_shared_key).map(|rule| rule.property).collect()
    }

    pub(crate) fn watched_outcomes(&self) -> Vec<WatchedOutcome> {
        let rules = &self.monitor.rules().rules;
        let kind_of =
            |selector: &Selector| self.events.types().catalog.event_kind(selector.name.into());
        let mut all = Vec::new();
        for rule in rules.iter().filter(|rule| !rule.starts.is_empty()) {
            for selector in &rule.selectors {
                let (handler, kind) = kind_of(selector);
                let other =
                    if kind == EventKind::Refused { EventKind::Failed } else { EventKind::Refused };
                if rules
                    .iter()
                    .flat_map(|rule| &rule.selectors)
                    .all(|it| kind_of(it) != (handler, other))
                {
                    let Selector { span, name: event, .. } = *selector;
                    all.push(WatchedOutcome {
                        property: rule.property,
                        span,
                        event,
                        handler,
                        other,
                        reasons: selector.reasons(),
                    });
                }
            }
        }
        all
    }
}

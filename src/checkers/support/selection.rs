//! The setting `only`, which limits any check to some of its properties.
//!
//! ```text
//!   Saga(only: ["balance"], within: "1s") ──▶ Saga(within: "1s") ──▶ checker ──▶ saga.balance
//! ```
//!
//! The checker is built without the setting and its results are filtered, so the checks of other
//! crates take `only` too. A check that accepts the setting itself is left alone: `EndToEnd` does,
//! because its default is fewer than all properties.
//!
//! Limits: the other properties are still evaluated. `Rules` has no named settings.

use crate::{
    base::{
        symbol::intern_list,
        text::{
            decode::{NamedValue, decode_parsed},
            diagnostic::{Code, Diagnostic},
            source::{SyntaxNode, SyntaxTree},
        },
    },
    checkers::{Finding, UnmetObligations, prelude::*, services::serial},
    engine::events::invariants::InvariantStatus,
};
use std::{any::Any, sync::Arc};

/// The name of the setting.
pub(crate) const ONLY: &str = "only";

impl CheckEntry {
    /// Builds the checker for a declaration, limited to the properties that its `only` lists.
    pub(crate) fn checker(
        &self,
        text: &str,
        named: &NamedValue<'_>,
        catalog: &Arc<Catalog>,
    ) -> Result<Box<dyn Checker>, Vec<Diagnostic>> {
        let errors = match (self.build)(text, named, catalog) {
            Ok(checker) => return Ok(checker),
            Err(errors) => errors,
        };
        let Some(other_settings) = without_only(text, named) else { return Err(errors) };
        let checker = (self.build)(&other_settings, named, catalog)?;

        let configured = checker.configured_properties().unwrap_or(self.properties);
        let added = configured.iter().filter(|info| !has(self.properties, info.name));
        let known: Vec<_> = self.properties.iter().chain(added).copied().collect();
        let names = selected(&known, text, named)?.unwrap_or_else(|| names_of(configured));
        // The properties of `Serial` depend on the schedule, which a search varies.
        let absent = names.iter().find(|name| !has(configured, name));
        if let Some(absent) = absent.filter(|_| self.name != serial::ENTRY.name) {
            let message = format!("`{absent}` is not checked with this protocol's settings");
            let error = Diagnostic::error(Code::BadSetting, named.name_span, message);
            let help = format!("choose from {}", names_of(configured).join(", "));
            return Err(vec![error.label("selected here").help(help)]);
        }
        let kept = configured.iter().filter(|info| names.contains(&info.name));
        Ok(restrict(checker, intern_list(kept.copied().collect())))
    }
}

/// Returns the text with spaces in place of the check's `only`, so that all spans stay valid.
fn without_only(text: &str, named: &NamedValue<'_>) -> Option<String> {
    let tree = SyntaxTree::parse_part(text, named.arguments).ok()?;
    let mut fields = tree.root.fields().iter();
    let start = fields.find(|field| field.name(text) == ONLY)?.name.start;
    let end = fields.next().map_or(named.arguments.end - ")".len(), |next| next.name.start);
    Some([&text[..start], &" ".repeat(end - start), &text[end..]].concat())
}

/// Returns a property's name without its check: `prefix` for `recovery.prefix`.
pub(crate) fn short_name(property: &str) -> &str {
    property.split_once('.').map_or(property, |(_, clause)| clause)
}

/// Returns the properties that `only` lists, in the order of `known`, or `None` if it is not set.
pub(crate) fn selected(
    known: &[PropertyInfo],
    text: &str,
    named: &NamedValue<'_>,
) -> Result<Option<Vec<&'static str>>, Vec<Diagnostic>> {
    let tree = SyntaxTree::parse_part(text, named.arguments).ok();
    let Some(list) = tree.as_ref().and_then(|tree| tree.root.field(text, ONLY)) else {
        return Ok(None);
    };
    let only: Option<Vec<String>> = decode_parsed(text, list, list.span)?;
    let Some(only) = only else { return Ok(None) };

    let mut names = names_of(known);
    let choices = names.iter().map(|name| short_name(name)).collect::<Vec<_>>().join(", ");
    let error = |index: usize, message: String| {
        let span = list.items().get(index).map_or(list.anchor(), SyntaxNode::anchor);
        Diagnostic::error(Code::BadSetting, span, message).label("here")
    };
    if only.is_empty() {
        let help = format!("remove `only`, or choose from {choices}");
        return Err(vec![error(0, "`only` selects no property".to_owned()).help(help)]);
    }

    let selects = |written: &str, name: &str| written == name || written == short_name(name);
    let mut errors = Vec::new();
    for (index, written) in only.iter().enumerate() {
        if !names.iter().any(|name| selects(written, name)) {
            let message = format!("`{}` has no property `{written}`", named.name);
            errors.push(error(index, message).help(format!("choose from {choices}")));
        }
    }
    names.retain(|name| only.iter().any(|written| selects(written, name)));
    if errors.is_empty() { Ok(Some(names)) } else { Err(errors) }
}

/// Makes a checker report only these of its properties.
pub(crate) fn restrict(
    checker: Box<dyn Checker>,
    properties: &'static [PropertyInfo],
) -> Box<dyn Checker> {
    if checker.configured_properties() == Some(properties) {
        return checker;
    }
    let keep = |names: &[&'static str]| {
        intern_list(names.iter().copied().filter(|name| has(properties, name)).collect())
    };
    let explorable = keep(checker.explorable());
    let eventual = keep(checker.eventual());
    Box::new(Restricted { checker, properties, explorable, eventual })
}

fn has(properties: &[PropertyInfo], name: &str) -> bool {
    properties.iter().any(|info| info.name == name)
}

fn names_of(properties: &[PropertyInfo]) -> Vec<&'static str> {
    properties.iter().map(|info| info.name).collect()
}

struct Restricted {
    checker: Box<dyn Checker>,
    properties: &'static [PropertyInfo],
    explorable: &'static [&'static str],
    eventual: &'static [&'static str],
}

impl Checker for Restricted {
    fn reset(&mut self) {
        self.checker.reset();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.checker.on_signal(signal);
    }

    fn on_value_parts(&mut self, first: &Signal, rest: &[Signal]) {
        self.checker.on_value_parts(first, rest);
    }

    fn on_invariants(&mut self, statuses: &[InvariantStatus]) {
        self.checker.on_invariants(statuses);
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        let mut results = self.checker.finish(finish);
        results.retain(|result| has(self.properties, result.property));
        results
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        self.checker.recheck(property, witness, signals)
    }

    fn configured_properties(&self) -> Option<&'static [PropertyInfo]> {
        Some(self.properties)
    }

    fn explorable(&self) -> &'static [&'static str] {
        self.explorable
    }

    fn premises(&self, property: &str) -> &'static [Premise] {
        self.checker.premises(property)
    }

    fn faults_end(&self) -> Option<Time> {
        self.checker.faults_end()
    }

    fn unmet_obligations(&self, property: &str) -> Option<UnmetObligations> {
        self.checker.unmet_obligations(property)
    }

    fn warnings(&self, text: &str) -> Vec<Diagnostic> {
        self.checker.warnings(text)
    }

    fn as_any(&self) -> Option<&dyn Any> {
        self.checker.as_any()
    }

    fn finding(&self, property: &str, witness: &Witness) -> Finding {
        self.checker.finding(property, witness)
    }

    fn eventual(&self) -> &'static [&'static str] {
        self.eventual
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        if self.explorable.is_empty() {
            return None;
        }
        Some(Box::new(Self { checker: self.checker.fork()?, ..*self }))
    }

    fn fold(&self, hasher: &mut StableHasher) {
        self.checker.fold(hasher);
    }

    fn fold_per_node(&self, hasher: &mut StableHasher) {
        self.checker.fold_per_node(hasher);
    }

    fn broken(&mut self) -> Vec<&'static str> {
        let mut broken = self.checker.broken();
        broken.retain(|name| self.explorable.contains(name));
        broken
    }

    fn may_be_undecided(&self) -> bool {
        self.checker.may_be_undecided()
    }
}

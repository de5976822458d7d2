//! Tells the user when a violated property is one that the protocol does not guarantee here.
//!
//! ```text
//!   unexpected violation + an exception whose settings and faults the scenario has ──▶ note
//!   any violation + an exception whose faults occurred in the run ───────────────────▶ story
//! ```
//!
//! The note follows a violation instead of being a warning at load time, because an exception says
//! only that a property may fail, and many scenarios under an exception hold.

pub(crate) mod fault;
mod omissions;

use super::{plan::Plan, presets, run::RuleReport};
use crate::{
    base::{
        order::Order as _,
        settings::{Defaults, values::scenario_syntax},
        text::plural::join_with_and,
    },
    engine::{
        api::guarantees::{CLIENT_RETRIES, Exception},
        observe::trace::finding::PermittingSetting,
    },
    scenario::prelude::*,
};
use fault::ExceptionFault;

impl Plan {
    /// Returns the sentences of a story about the protocol's settings: the exceptions that void the
    /// violated property in a run with these faults.
    pub(super) fn setup_of(
        &self,
        property: &str,
        rules: &[RuleReport],
        crashes: u64,
    ) -> Vec<PermittingSetting> {
        if self.catalog.is_system() || self.catalog.runs_program {
            return Vec::new();
        }
        let has_occurred =
            |fault: &str| ExceptionFault::named(fault).has_occurred(&self.setup, rules, crashes);
        let mut exceptions = self.configured.exceptions();
        exceptions.retain(|exception| exception.has_its_fault(&has_occurred));
        // An injected fault is rarer than a setting. That clients may retry says least.
        exceptions.order_by_key(|it| (it.faults.contains(&CLIENT_RETRIES), it.faults.is_empty()));
        let sentence = |exception: &Exception| match exception.settings {
            "" => exception.why.to_owned(),
            settings => match self.values_named_in(settings) {
                Some(values) => format!("{} This scenario has {values}.", exception.why),
                None => format!("{} This applies with {settings}.", exception.why),
            },
        };
        let voiding = |property: &str| -> Vec<PermittingSetting> {
            let mut own: Vec<_> =
                exceptions.iter().filter(|it| it.breaks.contains(&property)).collect();
            if own.iter().any(|it| !it.faults.is_empty() && !it.faults.contains(&CLIENT_RETRIES)) {
                own.retain(|it| !it.faults.contains(&CLIENT_RETRIES));
            }
            let described = own.into_iter().map(|exception| {
                let declared = self.catalog.symptoms.iter().find(|it| it.0 == exception.settings);
                PermittingSetting {
                    exception: Some(*exception),
                    sentence: sentence(exception),
                    symptom: declared.map(|it| it.1),
                }
            });
            described.collect()
        };
        let sentences = voiding(property);
        // A stale read is not linearizable either.
        let is_stale_read = matches!(property.split('.').next(), Some("staleness" | "sessions"));
        if sentences.is_empty() && is_stale_read { voiding("linearizable") } else { sentences }
    }

    /// Lists the settings that a condition names, with the values that are in effect.
    fn values_named_in(&self, condition: &str) -> Option<String> {
        let text = Defaults::printed(&self.configured.effective_settings());
        let root = SyntaxTree::parse(&text).ok()?.root;
        let is_named = |name: &str| words(condition).any(|word| word == name);

        let mut values = Vec::new();
        for field in root.fields().iter().filter(|field| is_named(field.name(&text))) {
            let name = field.name(&text);
            // Of a section such as `broker`, only some settings matter. A variant is named whole.
            let is_section = !field.value.name(&text).is_some_and(is_named);
            let mut inner = field.value.fields().iter().filter(|it| is_named(it.name(&text)));
            match inner.next().filter(|_| is_section) {
                Some(first) => values.extend([first].into_iter().chain(inner).map(|it| {
                    self.describe_setting(&format!("{name}.{}", it.name(&text)), &text, &it.value)
                })),
                None => values.push(self.describe_setting(name, &text, &field.value)),
            }
        }
        (!values.is_empty()).then(|| join_with_and(&values))
    }

    /// Formats a setting as the scenario writes it, or else with its value `node` and its origin.
    fn describe_setting(&self, path: &str, text: &str, node: &SyntaxNode) -> String {
        let written = self.tree.find(&self.text, &format!("protocol.{path}")).ok();
        if let Some(written) = written {
            return format!("`{path}: {}`", scenario_syntax(&self.text, written, None));
        }
        let mut preset_values = presets::of(self).into_iter().flat_map(|it| it.values);
        let origin = match preset_values.any(|it| it.setting == path) {
            true => "from its preset",
            false => "the default",
        };
        format!("`{path}: {}` ({origin})", scenario_syntax(text, node, None))
    }

    /// Returns a note for each unexpected violation of a property that the protocol declares it
    /// does not guarantee under this scenario's settings and faults.
    pub(crate) fn exception_notes(&self, results: &[CheckResult]) -> Vec<String> {
        let is_unexpected = |result: &&CheckResult| {
            matches!(result.verdict, Verdict::Violated(_)) && !self.expect.allows(result.property)
        };
        let may_occur = |fault: &str| ExceptionFault::named(fault).may_occur(&self.setup);
        let mut notes = Vec::new();
        for exception in self.configured.exceptions() {
            let violated = results.iter().filter(is_unexpected).map(|result| result.property);
            let covered: Vec<_> = violated.filter(|name| exception.breaks.contains(name)).collect();
            if !covered.is_empty() && exception.has_its_fault(&may_occur) {
                let protocol = &self.protocol;
                let covered = covered.join(", ");
                let condition = exception.condition();
                let why = exception.why;
                notes.push(format!(
                    "note: {protocol} does not guarantee {covered} with {condition}\n      {why}\n"
                ));
            }
        }
        notes
    }

    /// Returns the exceptions that void a property under this scenario's settings and faults.
    pub(crate) fn exceptions_in_force(&self, property: &str) -> Vec<Exception> {
        let may_occur = |fault: &str| ExceptionFault::named(fault).may_occur(&self.setup);
        let mut exceptions = self.configured.exceptions();
        exceptions.retain(|it| it.breaks.contains(&property) && it.has_its_fault(&may_occur));
        exceptions
    }

    /// Returns whether the protocol lists a property among its guarantees.
    pub(crate) fn declares_guarantee(&self, registry: &Registry, property: &str) -> bool {
        let protocol = registry.nameable_protocols().find(|known| known.name() == self.protocol);
        protocol.is_some_and(|protocol| protocol.promises().properties.contains(&property))
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|one: char| !one.is_alphanumeric() && one != '_').filter(|word| !word.is_empty())
}

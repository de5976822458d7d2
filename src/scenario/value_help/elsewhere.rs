//! Finds the setting that an unknown field stands for, in the other sections of the scenario.
//!
//! ```text
//!   Orders(declined: "10%")    perhaps `refuse: Chance("10%")` in `protocol` (Injected step failures…)
//!   Quorum(loss: "5%")         perhaps `network: (loss: "5%")` beside `protocol` (The probability…)
//!   Quorum(partition: true)    the fault `Cut` may do that
//! ```
//!
//! It searches the names and descriptions of the settings of this protocol, this workload and the
//! common sections. Limits: it does not look inside lists, maps or variants.

use super::{
    TypedValue,
    examples::examples,
    names::{best, describes_all, first_sentence, likeness, shared_words},
    quantities::respelled,
    trial::Trial,
};
use crate::{
    base::{
        settings::{
            Described as _, FieldSchema, SettingsSchema as Schema, VariantSchema, values::unwrapped,
        },
        text::source::{Field, SyntaxKind},
    },
    engine::sim::runner::ProtocolFactory,
    protocols::workload,
    scenario::{
        chaos, faults::FaultSpec, guard, model::Scenario, prelude::*, search_bounds, version,
    },
};

/// The number of settings that the help of one error points to.
const POINTERS_MAX: usize = 2;
/// The longest path that is searched, such as `protocol.call.timeout`.
const DEPTH_MAX: usize = 3;
/// The sections that change what a scenario is for, and so stand for no single setting.
const UNSEARCHED: [&str; 5] =
    [chaos::SECTION, guard::SECTION, guard::ORIGINAL, search_bounds::SECTION, version::FIELD];

/// How well a setting matches a name, from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Match {
    /// Several of its variants have the name's words. One alone is often a coincidence.
    Variants = 1,
    Description,
    WordOfName,
    Name,
}

/// A setting, and the names of the fields around it.
struct Setting {
    parents: Vec<&'static str>,
    field: &'static FieldSchema,
}

/// An unknown field of a scenario.
pub(super) struct UnknownField<'a> {
    pub(super) root: &'a SyntaxNode,
    pub(super) protocol: Option<&'a dyn ProtocolFactory>,
    pub(super) owner: TypedValue<'a>,
    pub(super) field: &'a Field,
}

impl UnknownField<'_> {
    fn name(&self) -> &str {
        self.field.name(self.owner.text)
    }

    /// Returns a line of help for each setting that matches best, and at least as well as `least`.
    pub(super) fn pointers(&self, least: Match, trial: &Trial<'_>) -> Vec<Offer> {
        let mut settings = self.settings();
        settings.retain(|setting| !self.is_own(setting));
        // A single value stands for one setting, not for a group of them.
        if self.field.value.body.is_none() {
            settings.retain(|it| !matches!(unwrapped((it.field.form)()), Schema::Fields(_)));
        }
        let rank = |setting: &Setting| {
            let found = rate(setting.field, self.name()).filter(|found| least <= *found);
            found.map_or(0, |found| found as usize)
        };
        let matching = best(settings, rank);
        let pointers = matching.iter().filter_map(|setting| self.pointer(setting, trial));
        pointers.take(POINTERS_MAX).collect()
    }

    /// Names the fault that the field may stand for.
    pub(super) fn fault(&self) -> Option<Offer> {
        let Schema::Choices(faults) = unwrapped(FaultSpec::form()) else { return None };
        let described = faults.iter().filter(|fault| is_about(fault, self.name()));
        let fault = *best(described, |it| likeness(it.name, it.meaning, self.name())).first()?;
        let name = fault.name;
        Some(Offer::prose(format!(
            "the fault `{name}` may do that: see `splitbrain explain {name}`"
        )))
    }

    /// Lists the settings of the protocol, the workload and the other sections, in this order.
    fn settings(&self) -> Vec<Setting> {
        let text = self.owner.text;
        let name = self.root.field(text, "workload").and_then(|node| node.name(text));
        let workload = workload::SETTINGS.iter().find(|known| Some(known.name) == name);
        let mut all = Vec::new();
        if let Some(schema) = self.protocol.and_then(ProtocolFactory::settings) {
            collect(schema, &["protocol"], &mut all);
        }
        if let Some(workload) = workload {
            collect((workload.form)(), &["workload"], &mut all);
        }
        collect(Scenario::form(), &[], &mut all);
        all.retain(|it| !UNSEARCHED.contains(it.parents.first().unwrap_or(&it.field.name)));
        all
    }

    /// Returns the innermost written value on a setting's path, and the length of its own path.
    fn written_parent(&self, setting: &Setting) -> (&SyntaxNode, usize) {
        let mut node = self.root;
        for (depth, name) in setting.parents.iter().enumerate() {
            match node.field(self.owner.text, name) {
                Some(inner) => node = inner,
                None => return (node, depth),
            }
        }
        (node, setting.parents.len())
    }

    /// Returns whether a setting is beside the unknown field, where the error has listed it.
    fn is_own(&self, setting: &Setting) -> bool {
        let (parent, depth) = self.written_parent(setting);
        depth == setting.parents.len() && parent.span == self.owner.node.span
    }

    /// Returns whether a setting that rejects the unknown field's value is a coincidence: both are
    /// quantities, and only its description has the name.
    fn is_other_quantity(&self, setting: &Setting) -> bool {
        self.field.value.string(self.owner.text).and_then(respelled).is_some()
            && (setting.field.form)().quantity().is_some()
            && rate(setting.field, self.name()) < Some(Match::WordOfName)
    }

    fn pointer(&self, setting: &Setting, trial: &Trial<'_>) -> Option<Offer> {
        let text = self.owner.text;
        let (parent, depth) = self.written_parent(setting);
        if !matches!(parent.kind, SyntaxKind::Fields(_) | SyntaxKind::Unit) {
            return None;
        }
        let (written, unwritten) = setting.parents.split_at(depth);
        let mut fields = parent.fields().iter().filter(|_| unwritten.is_empty());
        let span = match fields.find(|it| it.name(text) == setting.field.name) {
            Some(old) => Span { start: old.name.start, end: old.value.span.end },
            None => parent.start_of_body()?,
        };

        // If the setting that is replaced holds the unknown field, that is gone with it.
        let mut removal = Fix::remove(text, self.field).edits;
        removal.retain(|edit| edit.span.end <= span.start || span.end <= edit.span.start);
        let fit = |value: &String| {
            let mut candidate = format!("{}: {value}", setting.field.name);
            for name in unwritten.iter().rev() {
                candidate = format!("{name}: ({candidate})");
            }
            trial.fit_with(span, &candidate, &removal)
        };
        let own_values = self.owner.conversions(&self.field.value, setting.field);
        let fitted = match own_values.iter().find_map(fit) {
            Some(fitted) => fitted,
            None if self.is_other_quantity(setting) => return None,
            None => turned_on(setting.field).iter().find_map(fit)?.into_example(),
        };
        let place = match written {
            [] => "beside `protocol`".to_owned(),
            path => format!("in `{}`", path.join(".")),
        };
        let remark = format!("{place} ({})", first_sentence(setting.field.meaning));
        Some(Offer::new("perhaps ", [fitted.quoted().with_remark(remark)]))
    }
}

fn collect(schema: Schema, parents: &[&'static str], all: &mut Vec<Setting>) {
    let Schema::Fields(fields) = unwrapped(schema) else { return };
    all.extend(fields.iter().map(|field| Setting { parents: parents.to_vec(), field }));
    if parents.len() + 1 < DEPTH_MAX {
        for field in fields {
            collect((field.form)(), &[parents, &[field.name]].concat(), all);
        }
    }
}

fn rate(field: &FieldSchema, name: &str) -> Option<Match> {
    if field.name == name {
        return Some(Match::Name);
    }
    if describes_all(&format!("{} {}", field.name, field.meaning), name) {
        let is_in_name = shared_words(field.name, name) > 0;
        return Some(if is_in_name { Match::WordOfName } else { Match::Description });
    }
    let Schema::Choices(choices) = unwrapped((field.form)()) else { return None };
    let about = choices.iter().filter(|choice| is_about(choice, name));
    (about.count() > 1).then_some(Match::Variants)
}

/// Returns whether the name and the first sentence of a variant have all words of `name`.
fn is_about(variant: &VariantSchema, name: &str) -> bool {
    describes_all(&format!("{} {}", variant.name, first_sentence(variant.meaning)), name)
}

/// Returns examples of a setting, without those that turn it off.
fn turned_on(field: &FieldSchema) -> Vec<String> {
    let mut values = examples((field.form)());
    values.retain(|value| !matches!(value.as_str(), "Off" | "Never" | "None"));
    values
}

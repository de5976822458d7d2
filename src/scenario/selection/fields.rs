//! Finds and reads the fields that select nodes or occurrences.
//!
//! ```text
//!   syntax tree ──▶ each such field, by its own type ──▶ stand-ins ──┐
//!               └─▶ the rest, with placeholders for those fields ────┴─▶ Scenario
//! ```
//!
//! A stand-in is exact for the sides of a partition, for `SlowLink` and for `nodes`. Otherwise it is
//! only the closest value, and code that needs the real one asks [`RuleSelection`].

use super::{NodeGroup, Occurrences, Side, Targets};
use crate::{
    base::{
        order::Order as _,
        text::{
            decode::{Omissions, decode_field, decode_omitting},
            source::SyntaxKind,
            spellings::PARTITION,
        },
    },
    scenario::{
        model::{Fault, FaultSpec, Group, Scenario, TriggerSpec},
        plan::Plan,
        prelude::*,
    },
};
use serde::de::DeserializeOwned;

/// What a fault rule selects. A field is `None` if it is absent, or a single name or number.
#[derive(Clone, Debug, Default)]
pub(crate) struct RuleSelection {
    pub(super) targets: Option<Targets>,
    /// The trigger's `node`, or the `from` of `EachMessage`.
    pub(super) nodes: Option<NodeGroup>,
    /// The trigger's `peer`, or the `to` of `EachMessage`.
    pub(super) peers: Option<NodeGroup>,
    pub(super) occurrences: Option<Occurrences>,
    /// The path within the rule, and the text, of each field that has a stand-in.
    written: Vec<(String, String)>,
}

impl RuleSelection {
    /// Reads the selection of a rule. The errors in it were reported when the scenario was decoded.
    pub(in crate::scenario) fn of(text: &str, rule: &SyntaxNode) -> Self {
        FieldReader::new(text).selection(rule)
    }

    /// Returns the selection of each fault rule of a valid scenario.
    pub(crate) fn of_rules(Plan { text, tree, .. }: &Plan) -> Vec<Self> {
        items(text, &tree.root, "faults").iter().map(|rule| Self::of(text, rule)).collect()
    }

    /// Returns the overrides that put the selection back after `section`, `when` or `do`, of the rule
    /// at `path` has been replaced by its text with stand-ins.
    pub(crate) fn restore(&self, path: &str, section: &str) -> Vec<(String, String)> {
        let fields = self.written.iter().filter(|(field, _)| field.starts_with(section));
        fields.map(|(field, value)| (format!("{path}.{field}"), value.clone())).collect()
    }

    fn set_stand_ins(&self, fault: &mut Fault) {
        if let (Some(targets), Some(target)) = (&self.targets, fault.r#do.parts().target) {
            *target = targets.stand_in();
        }
        if let TriggerSpec::EachMessage { from: node, to: peer, .. }
        | TriggerSpec::Before { node, peer, .. }
        | TriggerSpec::After { node, peer, .. }
        | TriggerSpec::Inside { node, peer, .. } = &mut fault.when
        {
            for (name, group) in [(node, &self.nodes), (peer, &self.peers)] {
                if let Some(group) = group {
                    *name = group.single().cloned();
                }
            }
        }
    }
}

/// The groups of a fault rule, in the order of their fields.
#[derive(Default)]
struct RuleGroups {
    of_trigger: Option<Group>,
    of_fault: Vec<Group>,
}

impl RuleGroups {
    fn set(self, fault: &mut Fault) {
        if let TriggerSpec::EachForce { nodes, .. } | TriggerSpec::EachEffect { nodes, .. } =
            &mut fault.when
        {
            *nodes = self.of_trigger;
        }
        if let FaultSpec::Cut { groups, .. } = &mut fault.r#do {
            *groups = self.of_fault;
        } else if let FaultSpec::CutOneWay { from, to, .. } | FaultSpec::SlowLink { from, to, .. } =
            &mut fault.r#do
        {
            [*from, *to] = self.of_fault.try_into().expect("a valid link fault has two ends");
        }
    }
}

/// Deserializes a scenario, and checks that `part` of the text is valid RON.
pub(in crate::scenario) fn decode_scenario(
    text: &str,
    root: &SyntaxNode,
    part: Span,
) -> Result<Scenario, Vec<Diagnostic>> {
    let mut reader = FieldReader::new(text);
    let mut rules = Vec::new();
    for rule in items(text, root, "faults") {
        rules.push((reader.selection(rule), reader.groups(rule)));
    }
    let mut links = Vec::new();
    for link in root.field(text, "network").map_or(&[][..], |it| items(text, it, "links")) {
        links.push([reader.link_end(link, "from"), reader.link_end(link, "to")]);
    }
    let mut services = Vec::new();
    for service in items(text, root, "service") {
        services.push(reader.read::<NodeGroup>(service, "nodes"));
    }

    let FieldReader { omissions, mut errors, .. } = reader;
    let mut scenario: Scenario = match decode_omitting(text, root, part, &omissions) {
        Ok(scenario) if errors.is_empty() => scenario,
        decoded => {
            errors.extend(decoded.err().unwrap_or_default());
            errors.order_by_key(|error| error.span);
            errors.dedup();
            return Err(errors);
        }
    };

    for (fault, (selection, groups)) in scenario.faults.iter_mut().zip(rules) {
        selection.set_stand_ins(fault);
        groups.set(fault);
    }
    for (link, ends) in scenario.network.links.iter_mut().zip(links) {
        for (name, group) in [&mut link.from, &mut link.to].into_iter().zip(ends) {
            if let Some(group) = group {
                *name = group.describe();
            }
        }
    }
    for (service, nodes) in scenario.service.iter_mut().zip(services) {
        service.nodes = nodes.expect("a valid entry names its nodes").to_group();
    }
    Ok(scenario)
}

/// Returns the nodes at one end of an entry of `network.links`, unless it has a single name there.
pub(in crate::scenario) fn link_end(
    text: &str,
    link: &SyntaxNode,
    end: &'static str,
) -> Option<NodeGroup> {
    FieldReader::new(text).link_end(link, end)
}

fn items<'n>(text: &str, node: &'n SyntaxNode, field: &str) -> &'n [SyntaxNode] {
    node.field(text, field).map_or(&[], SyntaxNode::items)
}

/// Reads single fields, and notes that the rule's own types must not read them.
struct FieldReader<'t> {
    text: &'t str,
    omissions: Omissions,
    errors: Vec<Diagnostic>,
}

impl<'t> FieldReader<'t> {
    fn new(text: &'t str) -> Self {
        Self { text, omissions: Omissions::default(), errors: Vec::new() }
    }

    /// Returns `None` if the field is absent or invalid.
    fn read<T: DeserializeOwned>(&mut self, owner: &SyntaxNode, field: &str) -> Option<T> {
        let value = owner.field(self.text, field)?;
        self.omissions.add_value(value);
        decode_field(self.text, field, value).map_err(|errors| self.errors.extend(errors)).ok()
    }

    /// Like `read`, but leaves a single name to the rule's own type, for which any text is a name.
    fn read_unless_name<T: DeserializeOwned>(
        &mut self,
        owner: &SyntaxNode,
        field: &str,
    ) -> Option<T> {
        let is_name = owner.field(self.text, field)?.string(self.text).is_some();
        if is_name { None } else { self.read(owner, field) }
    }

    fn link_end(&mut self, link: &SyntaxNode, end: &'static str) -> Option<NodeGroup> {
        if link.field(self.text, end).is_none() && !link.fields().is_empty() {
            self.omissions.add_missing_field(link, end);
            return Some(NodeGroup::All);
        }
        self.read_unless_name(link, end)
    }

    fn selection(&mut self, rule: &SyntaxNode) -> RuleSelection {
        let text = self.text;
        let mut selection = RuleSelection::default();
        let mut written = Vec::new();
        if let Some(action) = rule.field(text, "do") {
            selection.targets = self.read_unless_name(action, "node");
            if selection.targets.as_ref().is_some_and(|targets| !targets.has_public_form()) {
                written.push(("do", action, "node"));
            }
        }
        if let Some(when) = rule.field(text, "when") {
            let [node, peer] = match when.name(text) {
                Some("EachMessage") => ["from", "to"],
                _ => ["node", "peer"],
            };
            selection.nodes = self.read_unless_name(when, node).flatten();
            selection.peers = self.read_unless_name(when, peer).flatten();
            if when.field(text, "nth").is_some_and(|nth| nth.kind != SyntaxKind::Scalar) {
                selection.occurrences = self.read(when, "nth");
            }
            let is_several = |group: &NodeGroup| group.single().is_none();
            let fields = [
                (node, selection.nodes.as_ref().is_some_and(is_several)),
                (peer, selection.peers.as_ref().is_some_and(is_several)),
                ("nth", selection.occurrences.is_some()),
            ];
            for (field, _) in fields.into_iter().filter(|(_, is_selected)| *is_selected) {
                written.push(("when", when, field));
            }
        }
        for (section, owner, field) in written {
            let value = owner.field(text, field).expect("the field has been read");
            selection.written.push((format!("{section}.{field}"), value.text(text).to_owned()));
        }
        selection
    }

    fn groups(&mut self, rule: &SyntaxNode) -> RuleGroups {
        let mut groups = RuleGroups::default();
        if let Some(when) = rule.field(self.text, "when") {
            let nodes: Option<NodeGroup> = self.read(when, "nodes").flatten();
            groups.of_trigger = nodes.as_ref().map(NodeGroup::to_group);
        }
        let Some(action) = rule.field(self.text, "do") else { return groups };
        match action.name(self.text) {
            Some("Cut" | PARTITION) => {
                let sides: Vec<Side> = self.read(action, "groups").unwrap_or_default();
                groups.of_fault.extend(sides.into_iter().map(Group::from));
            }
            Some("CutOneWay") => {
                for end in ["from", "to"] {
                    groups.of_fault.extend(self.read::<Side>(action, end).map(Group::from));
                }
            }
            Some("SlowLink") => {
                for end in ["from", "to"] {
                    let nodes: Option<NodeGroup> = self.read(action, end);
                    groups.of_fault.extend(nodes.as_ref().map(NodeGroup::to_group));
                }
            }
            _ => {}
        }
        groups
    }
}

//! The names that a file declares, and those that its protocol has.
//!
//! ```text
//!   outline ───────────────▶ components · operations · fields · tables
//!   protocol ──▶ catalog ──▶ nodes · roles · steps · labels · events
//! ```
//!
//! A system's own names are needed while the system is being edited and does not load, so they come
//! from the outline. The others are used outside `protocol`, and come from the loader.

use super::{
    Completion, CompletionKind, Doc,
    context::{Context, POSITIONS, RULES, contains},
    outline::{Kind, Node},
    sql::{self, Table},
};
use crate::{
    base::{order::Order as _, table::Set},
    checkers::{
        rules::{EventType, EventTypes},
        selection::short_name,
    },
    engine::{api::protocol::StepInfo, sim::runner::Catalog},
    protocols::system::{ACTION_ARGUMENTS, Referent},
    scenario::{partial, presets},
};
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
pub(super) enum NameKind {
    /// A key of one of these maps.
    Component(&'static [&'static str]),
    Table,
    /// A column of the table that the action writes.
    Column,
    Field,
    /// A field, written as `$field`.
    Parameter,
    /// `component.operation`.
    Operation,
    /// An operation of the component at the cursor.
    OwnOperation,
    /// The name of an event in a topic, or of a job.
    Message,
    Node,
    Role,
    Step,
    /// A step that `ablate` accepts.
    RequiredStep,
    MessageLabel,
    RecordLabel,
    TimerLabel,
    /// An event for rules.
    Event,
    EventField,
    Property,
    /// A property of the check at the cursor.
    OwnProperty,
    Preset,
}

pub(super) fn of(context: &Context<'_>, kind: NameKind) -> Vec<Completion> {
    distinct(match kind {
        NameKind::Component(maps) => {
            let of_map = |map: &&str| {
                let keys: Vec<&str> =
                    entries(context, &[*map]).into_iter().map(Node::key).collect();
                described(&keys, &format!("One of the `{map}`."))
            };
            maps.iter().flat_map(of_map).collect()
        }
        NameKind::Table => sql::tables(context).iter().map(Table::completion).collect(),
        NameKind::Column => {
            let action = context.steps.iter().rev().find(|step| !step.variant.is_empty());
            let own = action.and_then(|step| step.node.children.first()?.string());
            let tables = sql::tables(context);
            let tables = tables.iter().filter(|table| Some(table.name) == own);
            tables.flat_map(Table::column_completions).collect()
        }
        NameKind::Field => described(&fields(context), "A field."),
        NameKind::Parameter => {
            let fields = fields(context).into_iter().chain(["rows", "reason"]);
            fields.map(|field| name(&format!("${field}"), "A field of the handler.")).collect()
        }
        NameKind::Operation => {
            let components = entries(context, &["services", "externals"]).into_iter();
            let qualified = |component: &Node<'_>| {
                let all = operations(component).into_iter();
                all.map(|it| name(&format!("{}.{it}", component.key()), "An operation."))
                    .collect::<Vec<_>>()
            };
            components.flat_map(qualified).collect()
        }
        NameKind::OwnOperation => {
            let components = entries(context, &["services", "externals"]).into_iter();
            let own =
                components.filter(|it| contains(it.span, context.offset)).flat_map(operations);
            described(&own.collect::<Vec<_>>(), "An operation.")
        }
        NameKind::Message => described(&messages(context), "An event or a job."),
        NameKind::Property => properties(context),
        NameKind::OwnProperty => {
            let checks = context.registry.checks().iter();
            let own = checks.filter(|check| context.trail.contains(&check.name));
            own.flat_map(|check| check.properties)
                .map(|it| name(short_name(it.name), it.demands))
                .collect()
        }
        NameKind::Preset => {
            let protocol = context.find("protocol").map_or("", Node::name);
            let all = presets::all().filter(|preset| preset.protocols.contains(&protocol));
            all.map(|preset| name(preset.name, preset.system)).collect()
        }
        _ => catalog(context).map_or_else(Vec::new, |it| from_catalog(context, &it, kind)),
    })
}

fn from_catalog(context: &Context<'_>, catalog: &Arc<Catalog>, kind: NameKind) -> Vec<Completion> {
    let steps = |all: &[StepInfo]| all.iter().map(|step| name(step.name, step.doc)).collect();
    let labels = |all: &[String], doc: &str| all.iter().map(|it| name(it, doc)).collect();
    match kind {
        NameKind::Node => labels(&catalog.nodes, "A node."),
        NameKind::Role => described(&catalog.roles, "The role of some nodes."),
        NameKind::Step => steps(catalog.steps),
        NameKind::RequiredStep => steps(catalog.ablatable_steps()),
        NameKind::MessageLabel => labels(catalog.messages.names(), "A type of message."),
        NameKind::RecordLabel => labels(catalog.records.names(), "A type of log record."),
        NameKind::TimerLabel => labels(catalog.timers.names(), "A type of timer."),
        NameKind::Event => {
            let completion = |event: &EventType| {
                let title = format!("{}({})", event.name, event.fields.join(", "));
                Completion::plain(&event.name, CompletionKind::Name, Doc::new(&title, &event.doc))
            };
            EventTypes::of(catalog).all.iter().map(completion).collect()
        }
        NameKind::EventField => event_fields(context, &EventTypes::of(catalog).all),
        _ => unreachable!("{kind:?} is read from the outline"),
    }
}

/// Loads the file's protocol, with its workload if that is well formed.
fn catalog(context: &Context<'_>) -> Option<Arc<Catalog>> {
    let field =
        |name: &str| Some(format!("{name}: {}\n", context.find(name)?.span.of(context.text)));
    let protocol = field("protocol")?;
    let with_workload = field("workload").map(|workload| format!("({protocol}, {workload})"));
    with_workload.into_iter().chain([format!("({protocol})")]).find_map(|text| {
        let configured = partial::configure(context.registry, &text).ok()?;
        let bound = partial::bind(context.registry, &text, configured.as_ref());
        Some(bound.unwrap_or(configured).catalog())
    })
}

/// Returns the fields of the events that the rule at the cursor names, or else of all events.
fn event_fields(context: &Context<'_>, events: &[EventType]) -> Vec<Completion> {
    // The rule's brackets are within `Rules(` and `{`.
    let rule = context.steps.iter().skip_while(|step| step.variant != RULES).nth(2);
    let nodes = rule.map_or_else(Vec::new, |step| step.node.descendants());
    let is_used =
        |event: &EventType| nodes.iter().any(|it| it.string() == Some(event.name.as_str()));
    let uses_none = !events.iter().any(is_used);
    let fields = events.iter().filter(|it| uses_none || is_used(it)).flat_map(|it| &it.fields);
    fields.map(|field| name(field, "A field of the event.")).collect()
}

/// Returns the properties of the listed checks.
fn properties(context: &Context<'_>) -> Vec<Completion> {
    let mut all = Vec::new();
    for check in context.find("checks").into_iter().flat_map(|list| &list.children) {
        if check.name() == RULES {
            let rules = check.children.iter().flat_map(|map| &map.children);
            all.extend(rules.map(|rule| name(&format!("rules.{}", rule.key()), "A rule.")));
        } else if let Some(entry) =
            context.registry.checks().iter().find(|it| it.name == check.name())
        {
            all.extend(entry.properties.iter().map(|it| name(it.name, it.demands)));
        }
    }
    all
}

/// Returns the entries of all maps that are the value of one of these fields.
pub(super) fn entries<'a>(context: &Context<'a>, fields: &[&str]) -> Vec<&'a Node<'a>> {
    let all = context.all.iter().copied();
    let maps = all.filter(|node| node.kind == Kind::Map && fields.contains(&node.key()));
    maps.flat_map(|map| &map.children).filter(|entry| entry.key.is_some()).collect()
}

/// Returns the operations of a service or an external API.
fn operations<'a>(component: &Node<'a>) -> Vec<&'a str> {
    let children = |field: &str| component.field(field).map_or(&[][..], |it| &it.children[..]);
    let triggers = children("handlers").iter().filter_map(|handler| handler.field("on"));
    let requests = triggers.filter(|trigger| trigger.name() == "Request");
    let requests = requests.filter_map(|request| request.children.first()?.string());
    requests.chain(children("operations").iter().map(Node::key)).collect()
}

/// Returns what an argument of an action refers to. `argument` is its name or its position.
pub(super) fn referent(action: &str, argument: &str) -> Option<Referent> {
    ACTION_ARGUMENTS.iter().find(|known| known.action == action)?.referent(argument)
}

/// Returns the arguments of all actions in the file that refer to something.
fn arguments<'a>(context: &Context<'a>) -> impl Iterator<Item = (Referent, &'a Node<'a>)> {
    context.all.iter().copied().flat_map(|action| {
        action.children.iter().enumerate().filter_map(move |(position, argument)| {
            let name = argument.key.map_or(*POSITIONS.get(position).unwrap_or(&""), |key| key.text);
            Some((referent(action.name(), name)?, argument))
        })
    })
}

/// Returns the events and jobs that the file sends or handles, except the one being typed.
fn messages<'a>(context: &Context<'a>) -> Vec<&'a str> {
    let sent = arguments(context).filter(|(referent, _)| *referent == Referent::Message);
    let triggers = context.all.iter().filter(|node| node.key() == "on");
    let handled =
        triggers.filter_map(|trigger| trigger.children.get(1).filter(|name| name.key.is_none()));
    let mut names: Vec<&Node<'_>> = sent.map(|(_, name)| name).chain(handled).collect();
    names.retain(|node| !contains(node.span, context.offset));
    names.order_by_key(|node| node.span.start);
    names.into_iter().filter_map(Node::string).collect()
}

/// Returns the fields that workloads send and handlers set, and all columns.
fn fields<'a>(context: &Context<'a>) -> Vec<&'a str> {
    let maps = arguments(context)
        .filter(|(referent, _)| matches!(referent, Referent::Map(Referent::NewField, _)));
    let nodes =
        entries(context, &["fields"]).into_iter().chain(maps.flat_map(|(_, map)| &map.children));
    let keys = nodes.filter_map(|node| node.key).filter(|key| !contains(key.span, context.offset));
    let columns = sql::tables(context).into_iter().flat_map(|table| table.columns);
    keys.map(|key| key.text).chain(columns).collect()
}

fn name(name: &str, doc: &str) -> Completion {
    Completion::plain(name, CompletionKind::Name, Doc::new(name, doc))
}

fn described(names: &[&str], doc: &str) -> Vec<Completion> {
    names.iter().map(|it| name(it, doc)).collect()
}

/// Keeps the first candidate of each name, and drops empty names.
pub(super) fn distinct(mut items: Vec<Completion>) -> Vec<Completion> {
    let mut seen = Set::default();
    items.retain(|item| !item.label.is_empty() && seen.insert(item.label.clone()));
    items
}

//! Decides which kind of name a string refers to, from the trail that leads to it.
//!
//! ```text
//!   … Read 0 ──▶ tables        … Step 0 ──▶ steps        … Rules … event ──▶ events
//! ```
//!
//! A schema says only that a setting is a text. Actions declare what their arguments refer to, and
//! the other settings are listed here. The tests compare both with the names in shipped scenarios.

use super::{
    Completion,
    context::{Context, KEY, RULES, SCENARIO, contains},
    names::{self, NameKind},
    sql,
};
use crate::{
    base::{
        settings::{SettingsSchema as Schema, values::unwrapped},
        text::source::Span,
    },
    protocols::system::Referent,
};

/// The contents of a string.
enum Reference {
    Name(NameKind),
    Statement,
    /// A SQL expression over the fields of a handler.
    Expression,
    /// A SQL expression over the fields of an event.
    Filter,
}

fn reference(trail: &[&str]) -> Option<Reference> {
    let in_rules = trail.contains(&RULES);
    Some(match trail {
        [.., "when"] if in_rules => Reference::Filter,
        [.., "no_rows" | "schema"] => Reference::Statement,
        _ if in_rules => Reference::Name(in_rule(trail)?),
        [SCENARIO, "protocol", "System", ..] | [SCENARIO, "workload", "Calls", ..] => {
            in_action(trail).or_else(|| in_system(trail).map(Reference::Name))?
        }
        _ => Reference::Name(in_scenario(trail)?),
    })
}

fn in_rule(trail: &[&str]) -> Option<NameKind> {
    Some(match trail {
        [.., "per" | "field"] | [.., "where", KEY] => NameKind::EventField,
        [
            ..,
            "event" | "events" | "name" | "first" | "then" | "after" | "any_of" | "left" | "right",
        ] => NameKind::Event,
        _ => return None,
    })
}

/// Returns what the declaration of an action says about one of its arguments.
fn in_action(trail: &[&str]) -> Option<Reference> {
    let referent = match *trail {
        [.., action, argument, KEY] => match names::referent(action, argument)? {
            Referent::Map(key, _) => *key,
            _ => return None,
        },
        [.., action, argument] => match names::referent(action, argument)? {
            Referent::Map(_, value) => *value?,
            other => other,
        },
        _ => return None,
    };
    Some(Reference::Name(match referent {
        Referent::Statement => return Some(Reference::Statement),
        Referent::Expression => return Some(Reference::Expression),
        Referent::Map(..) => return None,
        Referent::Table => NameKind::Table,
        Referent::Column => NameKind::Column,
        Referent::Field | Referent::NewField => NameKind::Field,
        Referent::Component(maps) => NameKind::Component(maps),
        Referent::Message => NameKind::Message,
        Referent::Operation => NameKind::Operation,
    }))
}

/// Covers the settings of components and triggers, and the workload.
fn in_system(trail: &[&str]) -> Option<NameKind> {
    use NameKind::*;
    Some(match trail {
        [.., "connectors", "tables", KEY] => Table,
        [.., "Event", "0"]
        | [.., "topic"]
        | [.., "views", "from"]
        | [.., "connectors", "tables"] => Component(&["topics"]),
        [.., "Job", "0"] => Component(&["queues"]),
        [.., "Event" | "Job", "1"] => Message,
        [.., "database"] => Component(&["databases"]),
        [.., "Connector", "0"] => Component(&["connectors"]),
        [.., "to" | "call" | "undo" | "follows"] => Operation,
        [.., "undoes" | "reads"] => OwnOperation,
        [
            ..,
            "key"
            | "once_per"
            | "idempotency_key"
            | "undo_idempotency_key"
            | "field"
            | "per"
            | "cluster_by"
            | "sum"
            | "index"
            | "edge_to"
            | "deduplicate_by"
            | "parameters",
        ]
        | [.., "join", "on"]
        | [.., "PerGroup", "0"]
        | [.., "fields", KEY] => Field,
        _ => return None,
    })
}

fn in_scenario(trail: &[&str]) -> Option<NameKind> {
    use NameKind::*;
    Some(match trail {
        [SCENARIO, "protocol", _, "preset"] => Preset,
        [SCENARIO, "protocol", ..] => return None,
        [.., "Node" | "Nodes", "0"]
        | [.., "node" | "peer"]
        | [.., "EachMessage" | "links", "from" | "to"] => Node,
        [.., "AnyOf" | "Role", "0"] => Role,
        [.., "Step", "0"] => Step,
        [SCENARIO, "ablate"] => RequiredStep,
        [.., "Send" | "Deliver", "0"] | [.., "label"] => MessageLabel,
        [.., "Force", "0"] => RecordLabel,
        [.., "Timer", "0"] => TimerLabel,
        [.., "Violates" | "ViolatesAll", "0"] => Property,
        [SCENARIO, "checks", _, "only"] => OwnProperty,
        _ => return None,
    })
}

/// Returns the names for the string that the cursor is in, and the part that they replace.
pub(super) fn in_string(context: &Context<'_>) -> Option<(Span, Vec<Completion>)> {
    let token = context.token().filter(|token| contains(token.content, context.offset))?;
    let is_field = token.text.trim_start_matches('-').starts_with('$');
    let kind = match reference(&context.trail) {
        Some(Reference::Statement) => return Some(sql::in_statement(context, token)),
        Some(Reference::Expression) => NameKind::Parameter,
        Some(Reference::Filter) => NameKind::EventField,
        Some(Reference::Name(kind)) => {
            let is_one_line = !token.text.contains(['\n', '\r']);
            return is_one_line.then(|| (token.content, names::of(context, kind)));
        }
        None if is_field && !context.trail.contains(&RULES) => NameKind::Parameter,
        None => return None,
    };
    Some((sql::word_at(token, context.offset), names::of(context, kind)))
}

/// Returns the names that may be written at a cursor outside any string, with their quotes.
pub(super) fn quoted(context: &Context<'_>) -> Vec<Completion> {
    let takes_text =
        matches!(context.schema.map(unwrapped), Some(Schema::One(_) | Schema::Fields(_)));
    let Some(Reference::Name(kind)) = reference(&context.trail).filter(|_| takes_text) else {
        return Vec::new();
    };
    let mut names = names::of(context, kind);
    for name in &mut names {
        name.insertion.0 = format!("\"{}\"", name.label);
    }
    names
}

//! The `edit` request: turns an action on the page into an edit of the scenario's text.
//!
//! ```text
//!   set · step ────────────▶ the value at a path, as with --set
//!   crash · pause · cut ───▶ faults: [ …, (id: "crash_c", when: At("1200ms"), do: Crash(…)) ]
//!   drop ──────────────────▶ script: (messages: [ …, (from: "c", to: "p1", …, fate: Lost) ])
//! ```
//!
//! Edits splice the text, so comments and layout survive. Random draws are keyed by name, so a run
//! is unchanged up to a new fault. A dropped message is a script line instead of a fault rule,
//! because rules cannot match the traffic of clients.

use super::{
    Backend, Subject, ensure_not_cancelled,
    settings::{CHAOS_SWITCH, Setting, settings_and_sections},
};
use crate::{
    base::{
        ids::EventId,
        text::source::{Span, SyntaxKind, SyntaxNode, SyntaxTree, splice},
        time::{Duration, Time},
    },
    engine::{
        faults::{CrashMode, CrashPoint, script::RandomDecision},
        network::PartitionMode,
        observe::trace::TraceKind,
        sim::cancel::has_stopped,
    },
    scenario::{
        chaos,
        load::is_removal,
        model::{DurationSpec, Fault, FaultSpec, Group, Scenario, TargetNode, TriggerSpec},
        plan::Plan,
        script::{DeliverySpec, MessageLine},
        write::line,
    },
    search::freeze::message_line,
};
use serde::Deserialize;

const MESSAGES_PATH: &str = "script.messages";

#[derive(Deserialize)]
pub(super) struct EditRequest {
    #[serde(flatten)]
    subject: Subject,
    action: Action,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Action {
    Set {
        path: String,
        value: String,
    },
    Step {
        name: String,
        omitted: bool,
    },
    Crash {
        node: String,
        #[serde(flatten)]
        period: Period,
    },
    Pause {
        node: String,
        #[serde(flatten)]
        period: Period,
    },
    /// Cuts the link between two endpoints. Without `to`, isolates `from` from all nodes.
    Cut {
        from: String,
        to: Option<String>,
        #[serde(flatten)]
        period: Period,
    },
    Drop {
        event: u32,
    },
    RemoveFault {
        id: String,
    },
}

#[derive(Deserialize)]
struct Period {
    /// The start, in nanoseconds.
    at: u64,
    #[serde(default = "one_second")]
    duration: DurationSpec,
}

fn one_second() -> DurationSpec {
    let second = Duration::from_secs(1);
    DurationSpec::Between(second, second)
}

/// Returns the scenario's new text.
pub(super) fn edit(backend: &Backend<'_>, request: &EditRequest) -> Result<String, String> {
    let EditRequest { subject, action } = request;
    let text = &subject.text;
    match action {
        Action::Set { path, value } if path == CHAOS_SWITCH => switch_chaos(text, value == "true"),
        Action::Set { path, value } => {
            if let Some((list, index)) = list_item(text, path).filter(|_| is_removal(path, value)) {
                return remove(text, list, index);
            }
            let expanded = expand_section(backend, subject, path);
            ensure_not_cancelled()?;
            set(expanded.as_ref().unwrap_or(text), path, value)
        }
        Action::Step { name, omitted } => {
            match (scenario(text)?.ablate.iter().position(|step| step == name), omitted) {
                (None, true) => append(text, "ablate", &line(name)),
                (Some(index), false) => remove(text, "ablate", index),
                _ => Ok(text.clone()),
            }
        }
        Action::Crash { node, period } => {
            let crash = FaultSpec::Crash {
                node: TargetNode::Node(node.clone()),
                down: period.duration.clone(),
                cut: CrashPoint::default(),
                disk: CrashMode::default(),
                keeps: None,
                sectors: None,
                names: None,
            };
            add_fault(&backend.plan(subject)?, &format!("crash_{node}"), period, crash)
        }
        Action::Pause { node, period } => {
            let (target, r#for) = (TargetNode::Node(node.clone()), period.duration.clone());
            let pause = FaultSpec::Pause { node: target, r#for };
            add_fault(&backend.plan(subject)?, &format!("pause_{node}"), period, pause)
        }
        Action::Cut { from, to, period } => {
            let plan = backend.plan(subject)?;
            let other = to.as_ref().map_or(Group::Rest, |to| group(&plan, to));
            let (groups, r#for) = (vec![group(&plan, from), other], period.duration.clone());
            let id = to.as_ref().map_or(format!("isolate_{from}"), |to| format!("cut_{from}_{to}"));
            let cut = FaultSpec::Cut { groups, r#for, held: PartitionMode::default() };
            add_fault(&plan, &id, period, cut)
        }
        Action::Drop { event } => drop_message(backend, subject, EventId(*event)),
        Action::RemoveFault { id } => remove_fault(text, id),
    }
}

fn scenario(text: &str) -> Result<Scenario, String> {
    Scenario::parse(text).ok_or_else(|| "the scenario has an error: correct it first".to_owned())
}

/// Sets a value like `--set`, but gives a new top-level field its own line, above `checks`.
fn set(text: &str, path: &str, value: &str) -> Result<String, String> {
    let section = path.split('.').next().unwrap_or_default();
    let with_section = || {
        let root = SyntaxTree::parse(text).ok()?.root;
        let at = root.fields().iter().find(|field| field.name(text) == "checks")?.name.start;
        let is_new =
            root.field(text, section).is_none() && section.chars().all(char::is_alphabetic);
        let indent = indentation(text, at).filter(|_| is_new)?;
        Some(format!("{}{section}: (),\n{indent}{}", &text[..at], &text[at..]))
    };
    let edited = splice(with_section().as_deref().unwrap_or(text), path, value);
    edited.map(|edited| edited.text).map_err(|error| error.to_string())
}

/// Adds or removes the `chaos` section.
fn switch_chaos(text: &str, is_on: bool) -> Result<String, String> {
    let root = SyntaxTree::parse(text).map_err(|error| error.message)?.root;
    let field = root.fields().iter().find(|field| field.name(text) == chaos::SECTION);
    match (field.zip(root.field(text, chaos::SECTION)), is_on) {
        (_, true) if chaos::section(text, &root).is_none() => set(text, chaos::SECTION, "()"),
        (Some((field, value)), false) => {
            Ok(remove_span(text, Span { start: field.name.start, end: value.span.end }))
        }
        _ => Ok(text.to_owned()),
    }
}

/// Writes out as little as possible around an omitted setting, so that setting it changes nothing
/// else. A section with only that field would lose its variant and the values of a preset.
fn expand_section(backend: &Backend<'_>, subject: &Subject, path: &str) -> Option<String> {
    let plan = backend.plan(subject).ok()?;
    let before = settings_and_sections(backend.registry, &plan);
    let contains_path = |section: &Setting| {
        let rest = path.strip_prefix(&section.path);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    };
    let values = |all: &[Setting]| -> Vec<String> {
        let omitted = all.iter().zip(&before).filter(|(_, before)| !before.written);
        omitted.filter(|(it, _)| !contains_path(it)).map(|(it, _)| it.value.clone()).collect()
    };
    let omitted = before.iter().rev().filter(|setting| !setting.written && contains_path(setting));
    // Loading can simulate, and a run that starts after the time limit cannot be stopped.
    let omitted = omitted.take_while(|_| !has_stopped());
    omitted.filter_map(|setting| set(&plan.text, &setting.path, &setting.value).ok()).find(|text| {
        backend.load(&plan.name, text).is_ok_and(|expanded| {
            let after = settings_and_sections(backend.registry, &expanded);
            after.len() == before.len() && values(&after) == values(&before)
        })
    })
}

/// Returns the side of a partition for an endpoint. Clients can only be cut off together.
fn group(plan: &Plan, endpoint: &str) -> Group {
    let is_client = plan.catalog.find_node(endpoint).is_none() && endpoint.starts_with("client");
    if is_client { Group::Clients } else { Group::Nodes(vec![endpoint.to_owned()]) }
}

/// Appends a fault rule whose id is `stem`, numbered if that is taken.
fn add_fault(plan: &Plan, stem: &str, period: &Period, fault: FaultSpec) -> Result<String, String> {
    let (at, until) = (Time::from_nanos(period.at), plan.setup.heal_at.unwrap_or(plan.setup.end));
    if until <= at {
        return Err(format!(
            "a fault at {at} would have no effect, because faults end at {until}: choose an \
             earlier time, or lengthen `run.for`"
        ));
    }
    let stem = stem.replace(['.', '['], "_"); // `why` addresses a rule by a path with its id.
    let (mut id, mut number) = (stem.clone(), 1);
    while plan.setup.rules.iter().any(|rule| rule.id == id) {
        number += 1;
        id = format!("{stem}_{number}");
    }
    append(&plan.text, "faults", &line(&Fault { id, when: TriggerSpec::At(at), r#do: fault }))
}

fn remove_fault(text: &str, id: &str) -> Result<String, String> {
    if let Some(index) = scenario(text)?.faults.iter().position(|fault| fault.id == id) {
        return remove(text, "faults", index);
    }
    let message = list_item(text, id).filter(|(list, _)| *list == MESSAGES_PATH);
    let (list, index) = message.ok_or_else(|| format!("no fault is called `{id}`"))?;
    remove(text, list, index)
}

/// Loses the message that `event` sends or delivers.
fn drop_message(
    backend: &Backend<'_>,
    subject: &Subject,
    event: EventId,
) -> Result<String, String> {
    let plan = backend.plan(subject)?;
    let run = backend.record(&plan, subject.seed.0)?.run;
    let sent = match run.entries.iter().find(|entry| entry.event == event) {
        Some(entry) if matches!(entry.kind, TraceKind::Deliver | TraceKind::End) => entry.cause,
        _ => event,
    };
    let key = run.decisions.iter().find_map(|decision| match decision {
        RandomDecision::Message(at, key, _) if *at == sent => Some(*key),
        _ => None,
    });
    let key = key.ok_or_else(|| format!("event {} does not send or deliver a message", event.0))?;
    let lost = message_line(&run.catalog, key, DeliverySpec::Lost);
    let is_same =
        |old: &MessageLine| MessageLine { fate: DeliverySpec::Lost, ..old.clone() } == lost;
    match scenario(&plan.text)?.script.messages.iter().rposition(is_same) {
        Some(index) => set(&plan.text, &format!("{MESSAGES_PATH}[{index}]"), &line(&lost)),
        None => append(&plan.text, MESSAGES_PATH, &line(&lost)),
    }
}

/// Returns the list at `path`, if the text has one.
fn list(text: &str, path: &str) -> Option<SyntaxNode> {
    let tree = SyntaxTree::parse(text).ok()?;
    tree.find(text, path).ok().filter(|node| matches!(node.kind, SyntaxKind::List(_))).cloned()
}

/// Splits the path of a list item into the list's path and the item's index.
fn list_item<'p>(text: &str, path: &'p str) -> Option<(&'p str, usize)> {
    let list_path = &path[..path.rfind(['.', '['])?];
    let item = SyntaxTree::parse(text).ok()?.find(text, path).ok()?.span;
    Some((list_path, list(text, list_path)?.items().iter().position(|it| it.span == item)?))
}

/// Returns the white space between the start of a line and `at`, or `None` if text is there.
fn indentation(text: &str, at: usize) -> Option<&str> {
    let before = &text[text[..at].rfind('\n')? + 1..at];
    before.trim().is_empty().then_some(before)
}

/// Returns the offset of the comma that follows a value, skipping comments.
fn comma_after(text: &str, end: usize) -> Option<usize> {
    let mut rest = text[end..].trim_start();
    while let Some(terminator) =
        [("//", "\n"), ("/*", "*/")].iter().find(|it| rest.starts_with(it.0))
    {
        rest = rest.split_once(terminator.1)?.1.trim_start();
    }
    rest.starts_with(',').then(|| text.len() - rest.len())
}

/// Appends an item to the list at `path`, in the list's own layout. A missing list is created.
fn append(text: &str, path: &str, item: &str) -> Result<String, String> {
    let Some(list) = list(text, path) else {
        return match item.starts_with('(') {
            true => set(text, path, &format!("[\n        {item},\n    ]")),
            false => set(text, path, &format!("[{item}]")),
        };
    };
    let (mut text, close) = (text.to_owned(), list.span.end - 1);
    let Some(last) = list.items().last() else {
        let row = indentation(&text, close).map(|indent| format!("\n{indent}    {item},"));
        text.insert_str(list.span.start + 1, row.as_deref().unwrap_or(item));
        return Ok(text);
    };
    let has_comma = comma_after(&text, last.span.end).is_some();
    match (indentation(&text, last.span.start), indentation(&text, close)) {
        (Some(indent), Some(closing)) => {
            let (at, row) = (close - closing.len(), format!("{indent}{item},\n"));
            text.insert_str(at, &row);
            text.insert_str(last.span.end, if has_comma { "" } else { "," });
        }
        _ => text.insert_str(last.span.end, &format!(", {item}")),
    }
    Ok(text)
}

/// Removes an item from the list at `path`. Unlike `--set PATH=None`, it keeps adjacent comments.
fn remove(text: &str, path: &str, index: usize) -> Result<String, String> {
    let item = list(text, path).and_then(|list| Some(list.items().get(index)?.span));
    let item = item.ok_or_else(|| format!("there is no `{path}[{index}]` in the scenario"))?;
    Ok(remove_span(text, item))
}

/// Removes a list item or a field with its comma, and its line if nothing else is on it.
fn remove_span(text: &str, item: Span) -> String {
    let mut rest = text[item.end..].to_owned();
    if let Some(comma) = comma_after(&rest, 0) {
        rest.remove(comma);
    }
    let (before, rest) = (&text[..item.start], rest.trim_start_matches(' '));
    match (indentation(text, item.start), rest.strip_prefix('\n')) {
        (Some(indent), Some(rest)) => [&before[..before.len() - indent.len()], rest].concat(),
        _ if rest.starts_with(']') => [before.trim_end_matches([' ', ',']), rest].concat(),
        _ => [before, rest].concat(),
    }
}

//! The `edit` request: turns an action on the page into an edit of the scenario's text.
//!
//! ```text
//!   set · step ────────────▶ the value at a path, as with --set
//!   crash · pause · cut ───▶ faults: [ …, (id: "crash_c", when: At("1200ms"), do: Crash(…)) ]
//!                            and a longer `run.for` if the fault would be cut short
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
        text::source::{EditedText, Span, SyntaxKind, SyntaxNode, SyntaxTree},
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
        load::rewrite,
        model::{DurationSpec, Fault, FaultSpec, Scenario, TriggerSpec},
        plan::Plan,
        script::{DeliverySpec, MessageLine},
        selection::{Group, TargetNode},
        write::line,
    },
    search::freeze::message_line,
};
use serde::Deserialize;
use serde_json::{Value, json};

const MESSAGES_PATH: &str = "script.messages";
/// The time that a run without a quiet tail goes on after a fault that has lengthened it.
const RECOVERY: Duration = Duration::from_secs(1);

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

/// Returns the scenario's new text, and a note if the edit does more or less than was asked.
pub(super) fn edit(backend: &Backend<'_>, request: &EditRequest) -> Result<Value, String> {
    let EditRequest { subject, action } = request;
    let text = apply(backend, subject, action)?;
    let (text, note) = match action {
        // The quiet tail does not restart a node that has crashed forever.
        Action::Crash { period: Period { duration: DurationSpec::Forever, .. }, .. } => {
            (text, None)
        }
        Action::Crash { period, .. }
        | Action::Pause { period, .. }
        | Action::Cut { period, .. } => make_room(&backend.plan(subject)?, text, period)?,
        _ => (text, None),
    };
    Ok(json!({ "text": text, "note": note }))
}

/// Lengthens the run if its quiet tail or its end would cut a new fault short. `plan` is that of the
/// scenario without the fault.
fn make_room(
    plan: &Plan,
    text: String,
    period: &Period,
) -> Result<(String, Option<String>), String> {
    let heal_at = plan.setup.heal_at;
    let end = plan.setup.end;
    let DurationSpec::Between(_, longest) = period.duration else {
        let note = |at| format!("The quiet tail repairs the nodes at {at}, which ends this fault.");
        return Ok((text, heal_at.map(note)));
    };
    let until = heal_at.unwrap_or(end);
    let excess = (Time::from_nanos(period.at) + longest).saturating_since(until);
    if excess.is_zero() {
        return Ok((text, None));
    }
    let before = scenario(&text)?.run.r#for;
    let step = Duration::from_millis(100).as_nanos();
    let recovery = if heal_at.is_some() { Duration::ZERO } else { RECOVERY };
    let added = excess.as_nanos().div_ceil(step).saturating_mul(step);
    let after = before.as_nanos().saturating_add(added).saturating_add(recovery.as_nanos());
    let after = Duration::from_nanos(after);
    let mut text = set(&text, "run.for", &format!("\"{after}\""))?;
    let mut note =
        format!("`run.for` is now {after} instead of {before}, so that the fault lasts {longest}.");
    // Chaos spreads its faults up to the quiet tail, so a later tail would move all of them.
    let root = SyntaxTree::parse(&text).map_err(|error| error.message)?.root;
    let has_end = |section: &SyntaxNode| section.field(&text, "until").is_some();
    let is_open = chaos::section(&text, &root).is_some_and(|section| !has_end(section));
    if is_open && plan.checkers().iter().all(|checker| checker.faults_end().is_none()) {
        text = set(&text, "chaos.until", &format!("\"{until}\""))?;
        note += " `chaos.until` keeps the random faults in their period.";
    }
    Ok((text, Some(note)))
}

fn apply(backend: &Backend<'_>, subject: &Subject, action: &Action) -> Result<String, String> {
    let text = &subject.text;
    match action {
        Action::Set { path, value } if path == CHAOS_SWITCH => switch_chaos(text, value == "true"),
        Action::Set { path, value } => {
            let expanded = expand_section(backend, subject, path);
            ensure_not_cancelled()?;
            set(expanded.as_ref().unwrap_or(text), path, value)
        }
        Action::Step { name, omitted } => {
            match (scenario(text)?.ablate.iter().position(|step| step == name), omitted) {
                (None, true) => append(text, "ablate", &line(name)),
                (Some(index), false) => remove(text, &format!("ablate[{index}]")),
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
            let target = TargetNode::Node(node.clone());
            let r#for = period.duration.clone();
            let pause = FaultSpec::Pause { node: target, r#for };
            add_fault(&backend.plan(subject)?, &format!("pause_{node}"), period, pause)
        }
        Action::Cut { from, to, period } => {
            let plan = backend.plan(subject)?;
            let other = to.as_ref().map_or(Group::Rest, |to| group(&plan, to));
            let groups = vec![group(&plan, from), other];
            let r#for = period.duration.clone();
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

fn set(text: &str, path: &str, value: &str) -> Result<String, String> {
    rewrite(text, &[(path.to_owned(), value.to_owned())]).map_err(|error| error.to_string())
}

/// Adds or removes the `chaos` section.
fn switch_chaos(text: &str, is_on: bool) -> Result<String, String> {
    let root = SyntaxTree::parse(text).map_err(|error| error.message)?.root;
    let field = root.fields().iter().find(|field| field.name(text) == chaos::SECTION);
    match (field.zip(root.field(text, chaos::SECTION)), is_on) {
        (_, true) if chaos::section(text, &root).is_none() => {
            set(text, chaos::SECTION, chaos::AIMED_SECTION)
        }
        (Some((field, value)), false) => {
            let mut edited = EditedText::new(text);
            edited.remove(Span { start: field.name.start, end: value.span.end });
            Ok(edited.text)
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
    let at = Time::from_nanos(period.at);
    let until = plan.setup.heal_at.unwrap_or(plan.setup.end);
    if until <= at {
        return Err(format!(
            "a fault at {at} would have no effect, because faults end at {until}: choose an \
             earlier time, or lengthen `run.for`"
        ));
    }
    let stem = stem.replace(['.', '['], "_"); // `why` addresses a rule by a path with its id.
    let mut id = stem.clone();
    let mut number = 1;
    while plan.setup.rules.iter().any(|rule| rule.id == id) {
        number += 1;
        id = format!("{stem}_{number}");
    }
    append(&plan.text, "faults", &line(&Fault { id, when: TriggerSpec::At(at), r#do: fault }))
}

fn remove_fault(text: &str, id: &str) -> Result<String, String> {
    if let Some(index) = scenario(text)?.faults.iter().position(|fault| fault.id == id) {
        return remove(text, &format!("faults[{index}]"));
    }
    let is_message = id.rsplit_once(['.', '[']).is_some_and(|(list, _)| list == MESSAGES_PATH);
    let removed = is_message.then(|| remove(text, id).ok());
    removed.flatten().ok_or_else(|| format!("no fault is called `{id}`"))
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

/// Appends an item to the list at `path`. A missing list is created.
fn append(text: &str, path: &str, item: &str) -> Result<String, String> {
    let tree = SyntaxTree::parse(text).map_err(|error| error.message)?;
    match tree.find(text, path).map(|list| &list.kind) {
        Ok(SyntaxKind::List(items)) => set(text, &format!("{path}[+{}]", items.len()), item),
        _ if item.starts_with('(') => set(text, path, &format!("[\n        {item},\n    ]")),
        _ => set(text, path, &format!("[{item}]")),
    }
}

/// Removes the list item at `path`.
fn remove(text: &str, path: &str) -> Result<String, String> {
    let mut edited = EditedText::new(text);
    match edited.remove_item(path) {
        true => Ok(edited.text),
        false => Err(format!("there is no `{path}` in the scenario")),
    }
}

//! The names that a program declares in its reply to `hello`.
//!
//! ```text
//!   {"messages":["get"],"steps":[{"name":"WriteBack","guards":"linearizable"}],…} ──▶ Declarations
//! ```
//!
//! Names are declared up front so that a scenario's faults and rules are checked when it loads.

use crate::base::order::Order as _;
use crate::{
    base::symbol::intern,
    engine::{
        api::{declarations::Declarations, protocol::StepInfo},
        events::named::{EventSchema, PRINT_EVENT},
    },
    protocols::blocks::program::json::{self, Object},
};
use std::collections::BTreeSet;

/// The maximum number of names in one list.
const NAMES_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 64;
/// The maximum number of declared steps. With [`FORCE_STEP`] they fill a 64-bit mask.
const STEPS_MAX: usize = 63;

/// The step of a forced record that names none.
pub(super) const FORCE_STEP: StepInfo =
    StepInfo { name: "Force", guards: "", doc: "A record is forced without a named step." };

/// A program's declarations.
pub(super) struct Manifest {
    /// The roles that it implements; `None` for any.
    pub(super) roles: Option<Vec<String>>,
    /// The requests that it serves; `None` for any.
    pub(super) requests: Option<Vec<String>>,
    pub(super) messages: Vec<&'static str>,
    pub(super) records: Vec<&'static str>,
    pub(super) timers: Vec<&'static str>,
    /// The steps that guard a property, then the others, then [`FORCE_STEP`].
    pub(super) steps: Vec<StepInfo>,
    pub(super) events: Vec<EventSchema>,
}

impl Manifest {
    pub(super) fn parse(hello: &mut Object<'_>) -> Result<Self, String> {
        let mut steps = objects(hello, "steps", parse_step)?;
        if steps.len() > STEPS_MAX {
            return Err(format!("{} steps exceed the limit of {STEPS_MAX}", steps.len()));
        }
        steps.order_by_key(|step| step.guards.is_empty());
        steps.push(FORCE_STEP);
        validate_names("steps", steps.iter().map(|step| step.name))?;
        let events = objects(hello, "events", parse_event)?;
        validate_names("events", events.iter().map(|event| event.name.as_str()))?;
        Ok(Self {
            roles: hello.optional("roles")?,
            requests: hello.optional("requests")?,
            messages: labels(hello, "messages")?,
            records: labels(hello, "records")?,
            timers: labels(hello, "timers")?,
            steps,
            events,
        })
    }

    pub(super) fn declarations(&self) -> Declarations {
        let owned = |names: &Vec<&str>| Some(names.iter().map(|&name| name.to_owned()).collect());
        Declarations {
            events: self.events.clone(),
            steps: self.steps.clone(),
            labels: [&self.messages, &self.records, &self.timers].map(owned),
            runs_program: true,
            is_all_users_text: true,
            ..Declarations::default()
        }
    }
}

fn objects<T>(
    hello: &mut Object<'_>,
    list: &'static str,
    parse: fn(&mut Object<'_>) -> Result<T, String>,
) -> Result<Vec<T>, String> {
    let one = |text| {
        let mut object = Object::parse(text)?;
        let parsed = parse(&mut object)?;
        object.finish().map(|()| parsed)
    };
    let all = json::items(hello.raw(list).unwrap_or("[]"));
    all.and_then(|all| all.into_iter().map(one).collect::<Result<Vec<T>, String>>())
        .map_err(|reason| format!("`{list}`: {reason}"))
}

fn parse_step(step: &mut Object<'_>) -> Result<StepInfo, String> {
    let name = intern(&step.required::<String>("name")?);
    if name == FORCE_STEP.name {
        return Err(format!("the name `{name}` is reserved"));
    }
    let guards = step.optional::<String>("guards")?.unwrap_or_default();
    if !guards.is_empty() {
        validate_name(&guards)?;
    }
    Ok(StepInfo { name, guards: intern(&guards), doc: "" })
}

fn parse_event(event: &mut Object<'_>) -> Result<EventSchema, String> {
    let name: String = event.required("name")?;
    if name == PRINT_EVENT {
        return Err(format!("the name `{name}` is reserved"));
    }
    let fields: Vec<String> = event.optional("fields")?.unwrap_or_default();
    let fields: Vec<&str> = fields.iter().map(String::as_str).collect();
    validate_names("fields", fields.iter().copied())?;
    Ok(EventSchema::new(name, "The program emits it.", &fields))
}

fn labels(hello: &mut Object<'_>, list: &'static str) -> Result<Vec<&'static str>, String> {
    let names: Vec<String> = hello.optional(list)?.unwrap_or_default();
    validate_names(list, names.iter().map(String::as_str))?;
    Ok(names.iter().map(|name| intern(name)).collect())
}

fn validate_names<'a>(list: &str, names: impl Iterator<Item = &'a str>) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for name in names {
        validate_name(name).map_err(|reason| format!("`{list}`: {reason}"))?;
        if !seen.insert(name) {
            return Err(format!("`{list}` has `{name}` twice"));
        }
        if seen.len() > NAMES_MAX {
            return Err(format!("`{list}` exceeds the limit of {NAMES_MAX} names"));
        }
    }
    Ok(())
}

/// Checks that a name needs no escaping in JSON, in a scenario or on a screen.
pub(super) fn validate_name(name: &str) -> Result<(), String> {
    let is_plain = |letter: char| letter.is_alphanumeric() || "_.-".contains(letter);
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_plain) {
        return Ok(());
    }
    let shown: String = name.chars().take(NAME_BYTES_MAX).collect();
    Err(format!(
        "{shown:?} is not a name: use 1 to {NAME_BYTES_MAX} letters, digits, `_`, `.` and `-`"
    ))
}

//! Classifies the records of a node log by the field that carries their content.
//!
//! ```text
//!   {"node":"shop","states":{…}}         ──▶ Content::States
//!   {"level":"info","msg":"listening"}   ──▶ unrelated
//!   {"node":"shop","state":{"Voted":…}}  ──▶ an error: skipping it could change a verdict
//! ```

use super::{hints, payload::variant};
use crate::{
    base::{text::diagnostic::suggest, time::Time},
    checkers::logs::records::{Number, RawValue},
    engine::events::facts::Placement,
};

/// The fields that carry a line's content.
pub(crate) const CONTENT_FIELDS: [&str; 9] =
    ["states", "replays", "event", "asks", "answers", "hears", "waits", "nodes", "checks"];

const EVENTS: [(&str, Event); 6] = [
    ("crashed", Event::Crashed),
    ("booted", Event::Booted { keeps_facts: None }),
    ("disturbed", Event::Disturbed),
    ("healed", Event::Healed),
    ("stopped", Event::Stopped),
    ("ended", Event::Ended),
];

/// A line that the checks read.
pub(crate) struct Line<'t> {
    pub(crate) time: Option<Time>,
    pub(crate) number: Option<u32>,
    pub(crate) node: Option<RawValue<'t>>,
    pub(crate) content: Content<'t>,
}

/// The content of a line. A missing field is `Null`.
pub(crate) enum Content<'t> {
    States(RawValue<'t>),
    Replays(RawValue<'t>),
    Asks {
        client: RawValue<'t>,
        operation: RawValue<'t>,
        server: Option<RawValue<'t>>,
        request: RawValue<'t>,
    },
    Answers {
        operation: RawValue<'t>,
        response: RawValue<'t>,
    },
    Hears {
        operation: RawValue<'t>,
        outcome: RawValue<'t>,
    },
    Waits(String),
    Event(Event),
    Header(Header<'t>),
}

#[derive(Clone, Copy)]
pub(crate) enum Event {
    Crashed,
    Booted { keeps_facts: Option<bool> },
    Disturbed,
    Healed,
    Stopped,
    Ended,
}

pub(crate) struct Header<'t> {
    pub(crate) format: Option<i64>,
    pub(crate) nodes: Vec<String>,
    /// The role of each of `nodes`, or empty.
    pub(crate) roles: Vec<String>,
    pub(crate) checks: Vec<String>,
    pub(crate) types: Option<RawValue<'t>>,
    /// The wording of an exported run; see `Catalog::terms`.
    pub(crate) terms: Option<String>,
    pub(crate) saga_steps: Vec<String>,
    /// The placement of registers on `nodes`.
    pub(crate) placement: Option<Placement>,
}

/// Looks up and parses a field of a record.
pub(super) type Lookup<'a, 't> = &'a dyn Fn(&str) -> Result<Option<RawValue<'t>>, String>;

impl<'t> Content<'t> {
    /// Returns the content of a record, or `None` if it is unrelated.
    pub(crate) fn of(get: Lookup<'_, 't>) -> Result<Option<Self>, String> {
        let or_null = |name| get(name).map(|value| value.unwrap_or(RawValue::Null));
        Ok(Some(if let Some(fact) = get("states")? {
            Self::States(fact)
        } else if let Some(fact) = get("replays")? {
            Self::Replays(fact)
        } else if let Some(request) = get("asks")? {
            let client = or_null("client")?;
            let operation = or_null("operation")?;
            Self::Asks { client, operation, server: get("server")?, request }
        } else if let Some(outcome) = get("hears")? {
            Self::Hears { operation: or_null("operation")?, outcome }
        } else if let Some(RawValue::Text(reason)) = get("waits")? {
            Self::Waits(reason.into_owned())
        } else if let Some(event) = Event::of(get)? {
            Self::Event(event)
        } else if let Some(response) = get("answers")?.filter(is_payload) {
            Self::Answers { operation: or_null("operation")?, response }
        } else {
            return Ok(Header::of(get)?.map(Self::Header));
        }))
    }

    /// Returns whether the line belongs to a node. Other lines may name their host as `node`.
    pub(crate) fn needs_node(&self) -> bool {
        matches!(
            self,
            Self::States(_)
                | Self::Replays(_)
                | Self::Answers { .. }
                | Self::Waits(_)
                | Self::Event(Event::Crashed | Event::Booted { .. })
        )
    }
}

impl Event {
    fn of(get: Lookup<'_, '_>) -> Result<Option<Self>, String> {
        let Some(RawValue::Text(name)) = get("event")? else { return Ok(None) };
        match EVENTS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name.trim())) {
            Some((_, Self::Booted { .. })) => {
                let keeps_facts = get("facts")?.map(|facts| match facts.as_text() {
                    Some("kept") => Ok(true),
                    Some("lost") => Ok(false),
                    _ => Err(format!("`facts` must be \"kept\" or \"lost\", not {facts}")),
                });
                Ok(Some(Self::Booted { keeps_facts: keeps_facts.transpose()? }))
            }
            Some((_, event)) => Ok(Some(*event)),
            None => {
                let names = EVENTS.map(|(name, _)| name);
                let is_near = |known: &&str| {
                    name.len() >= 3 && known.starts_with(&*name)
                        || strsim::damerau_levenshtein(known, &name) == 1
                };
                let is_misspelt = names.iter().any(is_near);
                if is_misspelt { Err(hints::unknown_name(&name, &names)) } else { Ok(None) }
            }
        }
    }
}

impl<'t> Header<'t> {
    fn of(get: Lookup<'_, 't>) -> Result<Option<Self>, String> {
        let texts = |name| {
            let items = get(name)?;
            let items = items.as_ref().and_then(RawValue::as_list);
            let text = |item: &RawValue<'_>| item.as_text().map(str::to_owned);
            Ok::<Option<Vec<_>>, String>(items.and_then(|items| items.iter().map(text).collect()))
        };
        let nodes = texts("nodes")?;
        let checks = texts("checks")?;
        if nodes.is_none() && checks.is_none() {
            return Ok(None);
        }
        if let (None, Some(other)) = (&checks, get("checks")?) {
            return Err(format!(r#"`checks` is a list such as ["AtomicCommit"], not {other}"#));
        }
        let format = match get("format")? {
            Some(RawValue::Number(Number::Small(format))) => Some(format),
            _ => None,
        };
        let count = |name| match get(name)? {
            None => Ok(None),
            Some(RawValue::Number(Number::Small(count @ 1..=0xffff))) => Ok(Some(count as u16)),
            Some(other) => Err(format!("`{name}` is a number of nodes such as 3, not {other}")),
        };
        let copies = count("ring_copies")?;
        let placement =
            count("ring_nodes")?.map(|nodes| Placement { nodes, copies: copies.unwrap_or(nodes) });
        Ok(Some(Self {
            format,
            placement,
            nodes: nodes.unwrap_or_default(),
            roles: texts("roles")?.unwrap_or_default(),
            checks: checks.unwrap_or_default(),
            types: get("types")?.filter(|_| format.is_some()),
            terms: get("terms")?.as_ref().and_then(RawValue::as_text).map(str::to_owned),
            saga_steps: texts("saga_steps")?.unwrap_or_default(),
        }))
    }
}

/// Returns whether a value looks like `{"Name": …}`.
fn is_payload(value: &RawValue<'_>) -> bool {
    variant(value).is_some_and(|(name, _)| name.starts_with(char::is_uppercase))
}

/// Explains why a record without content was probably meant to have some.
pub(crate) fn misplaced_content<'n>(
    names: impl Iterator<Item = &'n str>,
    get: Lookup<'_, '_>,
) -> Option<String> {
    let names: Vec<&str> = names.collect();
    if names.contains(&"type") && names.contains(&"f") {
        return Some("this is a client history: judge it without --check".to_owned());
    }
    names.into_iter().find_map(|name| {
        let near = suggest(name, CONTENT_FIELDS).filter(|near| *near != name)?;
        let value = get(name).ok()??;
        let is_event = EVENTS.iter().any(|(event, _)| value.as_text() == Some(event));
        let is_outcome = matches!(value.as_text(), Some("NotDone" | "Unknown"));
        (is_payload(&value) || is_event || is_outcome)
            .then(|| format!("no field is called `{name}`, did you mean `{near}`?"))
    })
}

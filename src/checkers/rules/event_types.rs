//! The events that a configured protocol can emit, with their fields.
//!
//! ```text
//!   every protocol   request · response · node.crashed · node.booted · faults.ended
//!   declared         Declarations::with_event, or a table in `vocabulary::events`
//!   undeclared       its custom types, and any name that it emits
//! ```
//!
//! A declared event replaces a general one of the same name.

use super::requests::{RequestType, fields_of, snake_case};
use crate::{
    base::symbol::intern_list,
    engine::{
        events::{
            custom::CustomType as _,
            derived::{Decoding, DerivedEvent, DerivedField, Origin},
            named::EventSchema,
            request_kinds::RequestKind,
        },
        sim::runner::Catalog,
    },
    vocabulary::calls::Call,
};
use std::sync::Arc;

pub(super) const NODE: &str = "node";
pub(super) const OUTCOMES: [&str; 3] = ["ok", "failed", "unknown"];

/// An event that the engine reports for every protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum General {
    Request,
    Response,
    Crashed,
    Booted,
    FaultsEnded,
}

impl General {
    pub(super) const ALL: [Self; 5] =
        [Self::Request, Self::Response, Self::Crashed, Self::Booted, Self::FaultsEnded];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Response => "response",
            Self::Crashed => "node.crashed",
            Self::Booted => "node.booted",
            Self::FaultsEnded => "faults.ended",
        }
    }

    fn doc(self) -> &'static str {
        match self {
            Self::Request => "A client invoked an operation. Its retries are not events.",
            Self::Response => "An operation ended at its client. A timeout has an unknown outcome.",
            Self::Crashed => "A node crashed.",
            Self::Booted => "A node started, for the first time or after a crash.",
            Self::FaultsEnded => "The final period without faults began.",
        }
    }
}

/// The name and fields of an event.
#[derive(Debug)]
pub(crate) struct EventType {
    pub(crate) name: String,
    pub(crate) doc: String,
    pub(crate) fields: Vec<String>,
    /// Whether it may have fields that are not known at load time.
    pub(crate) has_other_fields: bool,
    /// The possible values of the fields that have a fixed set of texts.
    choices: Vec<(&'static str, Vec<String>)>,
}

impl EventType {
    fn new(name: &str, doc: &str) -> Self {
        let name = name.to_owned();
        let doc = doc.trim().to_owned();
        Self { name, doc, fields: Vec::new(), has_other_fields: false, choices: Vec::new() }
    }

    /// Returns the possible values of a field, if it has a fixed set of texts.
    pub(crate) fn choices_of(&self, field: &str) -> Option<&[String]> {
        self.choices.iter().find(|(name, _)| *name == field).map(|(_, values)| values.as_slice())
    }

    fn add_field(&mut self, name: &str) {
        if !self.fields.iter().any(|known| known == name) {
            self.fields.push(name.to_owned());
        }
    }

    fn add_choice(&mut self, name: &'static str, values: &[impl AsRef<str>]) {
        self.add_field(name);
        self.choices.push((name, values.iter().map(|value| value.as_ref().to_owned()).collect()));
    }

    fn add_derived(&mut self, fields: &[DerivedField], catalog: &Catalog) {
        for &(name, _, decoding) in fields {
            match decoding {
                Decoding::Choice(values) => self.add_choice(name, values),
                Decoding::NodeName => self.add_choice(name, &catalog.nodes),
                Decoding::StepName => self.add_choice(name, &catalog.saga_steps),
                _ => self.add_field(name),
            }
        }
    }

    /// Adds the name of the emitting node, unless the event has its own field of that name.
    fn add_node(&mut self, catalog: &Catalog) {
        if !self.fields.iter().any(|known| known == NODE) {
            self.add_choice(NODE, &catalog.nodes);
        }
    }
}

/// All event types of a configured protocol.
#[derive(Debug)]
pub(crate) struct EventTypes {
    pub(crate) all: Vec<EventType>,
    /// Whether the protocol declares no events, so that it may emit any name.
    pub(crate) is_open: bool,
    pub(super) catalog: Arc<Catalog>,
    pub(super) general: Vec<General>,
    pub(super) derived: Vec<DerivedEvent>,
    /// The last one is [`RequestType::OTHER`].
    pub(super) requests: Vec<RequestType>,
}

impl EventTypes {
    pub(crate) fn of(catalog: &Arc<Catalog>) -> Self {
        let is_open = catalog.events.is_empty() && catalog.derived.is_empty();
        let derived = if is_open { custom_events(catalog) } else { catalog.derived.to_vec() };
        let mut general = General::ALL.to_vec();
        general.retain(|event| catalog.events.iter().all(|own| own.name != event.name()));
        let requests = request_types(catalog);
        let mut all: Vec<_> =
            general.iter().map(|it| general_type(*it, &requests, catalog)).collect();
        for event in &derived {
            let mut event_type = EventType::new(event.name, event.doc);
            event_type.add_derived(event.fields, catalog);
            event_type.add_node(catalog);
            all.push(event_type);
        }
        catalog.events.iter().for_each(|schema| add_declared(&mut all, schema, catalog));
        Self { all, is_open, catalog: Arc::clone(catalog), general, derived, requests }
    }

    /// Replaces the table that translates facts into events.
    pub(crate) fn with_derived(self, derived: &[DerivedEvent]) -> Self {
        Self { derived: derived.to_vec(), ..self }
    }

    pub(crate) fn find(&self, name: &str) -> Option<&EventType> {
        self.all.iter().find(|event| event.name == name)
    }
}

/// Adds a declared event. Declarations of the same name are merged.
fn add_declared(all: &mut Vec<EventType>, schema: &EventSchema, catalog: &Catalog) {
    let index = all.iter().position(|known| known.name == schema.name).unwrap_or_else(|| {
        all.push(EventType::new(&schema.name, &schema.doc));
        all.len() - 1
    });
    let event = &mut all[index];
    schema.fields.iter().for_each(|field| event.add_field(field));
    event.has_other_fields |= schema.has_other_fields;
    event.add_node(catalog);
}

/// Derives an event from each custom type that is not a request.
fn custom_events(catalog: &Catalog) -> Vec<DerivedEvent> {
    let words = catalog.words.iter().copied();
    let words = words.filter(|info| !catalog.requests.contains(&RequestKind::Word(info)));
    let events = words.map(|info| DerivedEvent {
        name: snake_case(info.name),
        doc: info.doc,
        origin: Origin::CustomOrResponse(info.kind),
        fields: intern_list(fields_of(info)),
    });
    events.collect()
}

fn request_types(catalog: &Catalog) -> Vec<RequestType> {
    let mut kinds = catalog.requests.to_vec();
    if kinds.is_empty() {
        kinds.extend(RequestKind::SHARED);
        kinds.extend(catalog.words.iter().copied().chain([Call::INFO]).map(RequestKind::Word));
    }
    kinds.into_iter().map(RequestType::of).chain([RequestType::OTHER]).collect()
}

fn general_type(event: General, requests: &[RequestType], catalog: &Catalog) -> EventType {
    let mut event_type = EventType::new(event.name(), event.doc());
    match event {
        General::Request | General::Response => {
            let declared = &requests[..requests.len() - 1];
            event_type.has_other_fields = declared.iter().any(RequestType::is_call);
            event_type.add_field("op");
            match event_type.has_other_fields {
                true => event_type.add_field("operation"),
                false => {
                    let names: Vec<_> = declared.iter().map(|request| request.name).collect();
                    event_type.add_choice("operation", &names);
                }
            }
            declared.iter().for_each(|request| event_type.add_derived(request.fields, catalog));
            if event == General::Response {
                event_type.add_choice("outcome", &OUTCOMES);
                event_type.add_field("result");
            }
            ["client", NODE].into_iter().for_each(|name| event_type.add_field(name));
        }
        General::Crashed | General::Booted => event_type.add_node(catalog),
        General::FaultsEnded => {}
    }
    event_type
}

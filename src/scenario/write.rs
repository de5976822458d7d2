//! Serializes a scripted scenario into text that the loader accepts.
//!
//! ```text
//!   Draft { protocol, operations, faults, decisions … } ──text()──▶ RON ──load──▶ Plan
//! ```
//!
//! Shrunk runs, exported counterexamples and saved branches are all built as a `Draft`. Its lines
//! use the schema's own types, so they round-trip; protocol and checks keep their source text.
//! Search candidates are loaded from this text too, so the saved scenario is the one that was
//! tested. Unlike `ron`'s serializer, this writes one line per fault and message, which is easier
//! to read and edit.
//!
//! Limits: a draft has constant link and disk latencies. Deviations are scripted decisions.

use super::{
    crash_images::{self, CrashImages},
    file_system,
    model::{Expect, Fault, Order},
    presets::defaults_to_fifo,
    script::{ScriptSection, ScriptText},
    version::{self, ModelVersion},
};
use crate::{
    base::text::sanitize::sanitize,
    base::{
        table::Table,
        text::{
            decode::decode,
            encode::encode,
            source::{Span, SyntaxTree},
        },
        time::Duration,
    },
    engine::events::operations::Operation,
    engine::storage::images::CrashModel,
    engine::{
        events::request_kinds::RequestKind,
        faults::script::ScriptFallback,
        storage::device::{DiskModel, FailedSync},
    },
    vocabulary::orders::OrderRequest,
};
use serde::Serialize;
use std::fmt::Write;

/// A scripted client request.
pub use crate::protocols::workload::requests::ScriptedRequest;

/// An editable scenario without randomness, which can be written to a file.
#[derive(Clone, Debug)]
pub struct Draft {
    /// The comment lines at the top of the file.
    #[doc(alias = "comment")]
    pub story: Vec<String>,
    /// The scenario's title.
    pub title: String,
    /// The protocol with its settings, as text.
    pub protocol: String,
    /// The latency of unscripted messages between nodes.
    pub latency: Duration,
    /// The latency of unscripted messages between clients and nodes.
    pub client_latency: Duration,
    /// Whether messages of one link keep their order.
    pub order: Order,
    /// The latency of forced log writes that the script does not list.
    pub force: Duration,
    /// The other disk settings, such as seek and transfer times.
    pub geometry: DiskModel,
    /// The source text of `service`, or `None` if handlers take no time.
    pub service: Option<String>,
    /// The total time that a client waits for an operation.
    #[doc(alias = "timeout")]
    pub patience: Duration,
    /// The source text of `clients`, or `None` for the default policy.
    pub clients: Option<String>,
    /// The client requests, in time order.
    pub operations: Vec<ScriptedRequest>,
    /// The custom requests in scenario syntax, keyed by operation number. Operations are counted
    /// from 1; key 0 holds the `links` and `labels` of the network, if it has any. The last
    /// keys hold further sections, such as `crash_images` and `version`.
    pub words: Table<u32, String>,
    /// The fault rules.
    pub faults: Vec<Fault>,
    /// The scripted decisions.
    pub script: ScriptText,
    /// The names of the protocol steps to skip.
    pub ablate: Vec<String>,
    /// The checks, as text between brackets.
    pub checks: String,
    /// The expected result of the checks.
    pub expect: Expect,
    /// The duration of the run.
    pub run_for: Duration,
    /// The duration of the fault-free final phase, if there is one.
    pub quiet_tail: Option<Duration>,
}

/// The key under which [`Draft::words`] stores the network overrides. A separate field would break
/// programs that construct a `Draft`.
const NETWORK_OVERRIDES: u32 = 0;
/// The key of an earlier version than the current one, for the same reason.
const VERSION: u32 = u32::MAX;
const CRASH_IMAGES: u32 = u32::MAX - 1;
/// Present if the text must state `failed_sync`, even with its default value.
const FAILED_SYNC: u32 = u32::MAX - 2;
const FILE_SYSTEM: u32 = u32::MAX - 3;
/// The original's sections with distributions, if they replace the constant latencies.
const LATENCY_SECTIONS: u32 = u32::MAX - 4;
/// Present if the protocol takes orders. Another may use the same type tags for requests of its own.
const ORDERS: u32 = u32::MAX - 5;

impl Draft {
    /// Returns the section `crash_images`, without the lines of faults that have been removed.
    pub(crate) fn crash_images(&self) -> CrashImages {
        let Some(text) = self.words.get(&CRASH_IMAGES) else { return CrashImages::default() };
        let images = decode::<CrashImages>(text, Span { start: 0, end: text.len() });
        let mut images = images.expect("the text was written by `set_crash_images`");
        images.kept.retain(|line| self.faults.iter().any(|fault| fault.id == line.fault));
        images
    }

    pub(crate) fn set_crash_images(&mut self, images: &CrashImages) {
        self.words.remove(&CRASH_IMAGES);
        self.words.extend(images.text().map(|text| (CRASH_IMAGES, text)));
    }

    /// Sets the file system, and the section `crash_images` without any scripted image.
    pub(crate) fn set_crash_model(&mut self, model: &CrashModel) {
        self.set_crash_images(&CrashImages::of_model(model));
        self.words.remove(&FILE_SYSTEM);
        if model.rules.is_real() {
            self.words.insert(FILE_SYSTEM, format!("{:?}", model.rules.file_system));
        }
    }

    /// Adds lines to the section `crash_images`.
    pub(crate) fn keep_writes(&mut self, lines: &[crash_images::KeptLine]) {
        if !lines.is_empty() {
            let mut images = self.crash_images();
            images.kept.extend_from_slice(lines);
            self.set_crash_images(&images);
        }
    }

    /// Makes the text state `failed_sync`, whose absence has a meaning of its own behind a disk handle.
    pub(crate) fn state_failed_sync(&mut self) {
        self.words.insert(FAILED_SYNC, String::new());
    }

    /// Sets the version that the text states.
    pub(crate) fn set_version(&mut self, version: ModelVersion) {
        self.words.remove(&VERSION);
        if version != ModelVersion::CURRENT {
            self.words.insert(VERSION, version.to_string());
        }
    }

    /// Sets the latencies of individual links and message types, given as items in scenario syntax.
    pub(crate) fn set_network_overrides(&mut self, links: &[String], labels: &[String]) {
        let mut text = String::new();
        for (name, items) in [("links", links), ("labels", labels)] {
            if !items.is_empty() {
                push_fmt(&mut text, format_args!(", {name}: {}", list(items, 1)));
            }
        }
        self.words.remove(&NETWORK_OVERRIDES);
        if !text.is_empty() {
            self.words.insert(NETWORK_OVERRIDES, text);
        }
    }

    /// Replaces the constant latencies by the sections of this scenario, or with `None` restores them.
    pub(crate) fn take_latencies_from(&mut self, scenario: Option<&str>) {
        self.words.remove(&LATENCY_SECTIONS);
        let Some(text) = scenario else { return };
        let root = SyntaxTree::parse(text).expect("the scenario has been loaded").root;
        let mut sections = String::new();
        for name in ["network", "disk", "weather"] {
            if let Some(section) = root.field(text, name) {
                push_field(&mut sections, name, section.text(text));
            }
        }
        self.words.insert(LATENCY_SECTIONS, sections);
    }

    /// Lets orders be written by name, if a protocol with these requests takes any.
    pub(crate) fn name_orders(&mut self, supported: &[RequestKind]) {
        if OrderRequest::is_among(supported) {
            self.words.insert(ORDERS, String::new());
        }
    }

    /// Numbers the operations from 1, in order. Each keeps its custom request.
    pub(crate) fn renumber_operations(&mut self) {
        let mut old = std::mem::take(&mut self.words);
        for key in [
            NETWORK_OVERRIDES,
            LATENCY_SECTIONS,
            FILE_SYSTEM,
            FAILED_SYNC,
            CRASH_IMAGES,
            VERSION,
            ORDERS,
        ] {
            self.words.extend(old.remove(&key).map(|text| (key, text)));
        }
        for (request, number) in self.operations.iter_mut().zip(1..) {
            let custom = request.op.replace(number).and_then(|op| old.remove(&op));
            self.words.extend(custom.map(|text| (number, text)));
        }
    }

    /// Serializes the draft as a scenario file.
    pub fn text(&self) -> String {
        self.text_with(&self.operations, &self.script_text())
    }

    /// Serializes the draft with the given requests and script text instead of its own.
    pub(super) fn text_with(&self, operations: &[ScriptedRequest], script: &str) -> String {
        let mut text: String = self.story.iter().map(|line| comment(line)).collect();
        text += "Scenario(\n";
        push_field(&mut text, "title", &quoted(&self.title));
        push_field(&mut text, "protocol", &self.protocol);
        if let Some(sections) = self.words.get(&LATENCY_SECTIONS) {
            text += sections;
        } else {
            push_field(&mut text, "network", &self.network());
            push_field(&mut text, "disk", &self.disk());
        }
        if let Some(name) = self.words.get(&FILE_SYSTEM) {
            push_field(&mut text, file_system::SECTION, name);
        }
        if let Some(service) = &self.service {
            push_field(&mut text, "service", service);
        }
        let requests =
            operations.iter().map(|requests| self.format_request(requests)).collect::<Vec<_>>();
        push_field(&mut text, "workload", &format!("Requests({})", list(&requests, 1)));
        push_field(&mut text, "patience", &quoted(&self.patience.to_string()));
        if let Some(clients) = &self.clients {
            push_field(&mut text, "clients", clients);
        }
        if !self.faults.is_empty() {
            let faults = self.faults.iter().map(line).collect::<Vec<_>>();
            push_field(&mut text, "faults", &list(&faults, 1));
        }
        if let Some(images) = self.crash_images().text() {
            push_field(&mut text, crash_images::SECTION, &images);
        }
        let current = ModelVersion::CURRENT.to_string();
        push_field(&mut text, version::FIELD, self.words.get(&VERSION).unwrap_or(&current));
        push_field(&mut text, "script", script);
        if !self.ablate.is_empty() {
            push_field(&mut text, "ablate", &line(&self.ablate));
        }
        push_field(&mut text, "checks", &self.checks);
        push_field(&mut text, "expect", &expected(&self.expect));
        push_field(&mut text, "run", &self.phases());
        text += ")\n";
        text
    }

    /// Formats a request, using its custom type if it has one.
    fn format_request(&self, request: &ScriptedRequest) -> String {
        let text = line(request);
        let is_order =
            self.words.contains_key(&ORDERS) && matches!(request.ask, Operation::Own { .. });
        let order = OrderRequest::of(request.ask).filter(|_| is_order).map(OrderRequest::written);
        match (self.custom_request(request).or(order.as_deref()), text.rfind("ask: ")) {
            (Some(custom), Some(position)) => format!("{}ask: {custom})", &text[..position]),
            _ => text,
        }
    }

    /// Returns the text of a custom request, or `None` for a built-in operation.
    pub(super) fn custom_request(&self, request: &ScriptedRequest) -> Option<&str> {
        let custom = self.words.get(&request.op?)?;
        RequestKind::of(request.ask).is_word().then_some(custom)
    }

    fn disk(&self) -> String {
        let Self { force, geometry: DiskModel { seek, sector, failed_sync }, .. } = self;
        let mut text = format!("(force: Fixed(\"{force}\")");
        for (name, latency) in [("seek", seek), ("sector", sector)] {
            if *latency != Duration::ZERO {
                push_fmt(&mut text, format_args!(", {name}: \"{latency}\""));
            }
        }
        if *failed_sync != FailedSync::default() || self.words.contains_key(&FAILED_SYNC) {
            push_fmt(&mut text, format_args!(", failed_sync: {failed_sync:?}"));
        }
        text + ")"
    }

    fn network(&self) -> String {
        let Self { latency, client_latency, order, .. } = self;
        let order = match order {
            Order::Independent if defaults_to_fifo(&format!("(protocol: {})", self.protocol)) => {
                ", order: Independent"
            }
            Order::Independent => "",
            Order::Fifo => ", order: Fifo",
        };
        let client = format!("client: (latency: Fixed(\"{client_latency}\"))");
        let overrides = self.words.get(&NETWORK_OVERRIDES).map_or("", String::as_str);
        format!("(latency: Fixed(\"{latency}\"){order}, {client}{overrides})")
    }

    fn script_text(&self) -> String {
        let ScriptText {
            otherwise, messages, forces, syncs, timers, choices, clocks, core, ..
        } = &self.script;
        let mut text = match otherwise {
            ScriptFallback::Calm => "(\n        otherwise: Calm,\n".to_owned(),
            ScriptFallback::Drawn => "(\n".to_owned(),
        };
        push_section(&mut text, "messages", messages);
        push_section(&mut text, "forces", forces);
        push_section(&mut text, "syncs", syncs);
        push_section(&mut text, "timers", timers);
        push_section(&mut text, "choices", choices);
        push_section(&mut text, "clocks", clocks);
        if let Some(core) = core {
            push_fmt(&mut text, format_args!("        core: {},\n", line(core)));
        }
        text + "    )"
    }

    fn phases(&self) -> String {
        let tail = self.quiet_tail.map(|tail| format!(", quiet_tail: \"{tail}\""));
        format!("(for: \"{}\"{})", self.run_for, tail.unwrap_or_default())
    }

    /// Counts the draft's faults, operations and scripted decisions.
    pub fn size(&self) -> DraftSize {
        let messages = self.script.count(ScriptSection::Messages);
        let decisions: usize = ScriptSection::ALL.iter().map(|part| self.script.count(*part)).sum();
        DraftSize {
            faults: self.faults.len(),
            operations: self.operations.len(),
            messages,
            others: decisions - messages,
        }
    }
}

/// The numbers of faults, operations and scripted decisions in a draft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DraftSize {
    /// The number of fault rules.
    pub faults: usize,
    /// The number of client operations.
    pub operations: usize,
    /// The number of scripted message deliveries.
    pub messages: usize,
    /// The number of scripted forced writes, syncs, timers, random choices and clocks.
    pub others: usize,
}

impl DraftSize {
    /// Returns the number of faults plus scripted decisions.
    pub fn oddities(&self) -> usize {
        self.faults + self.messages + self.others
    }
}

fn push_fmt(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    text.write_fmt(arguments).expect("writing to a String cannot fail");
}

fn push_field(text: &mut String, name: &str, value: &str) {
    push_fmt(text, format_args!("    {name}: {value},\n"));
}

fn push_section<T: Serialize>(text: &mut String, name: &str, lines: &[T]) {
    if !lines.is_empty() {
        let lines: Vec<String> = lines.iter().map(line).collect();
        push_fmt(text, format_args!("        {name}: {},\n", list(&lines, 2)));
    }
}

/// Formats a list with one item per line.
fn list(lines: &[String], depth: usize) -> String {
    let indent = "    ".repeat(depth);
    let items: String = lines.iter().map(|line| format!("{indent}    {line},\n")).collect();
    format!("[\n{items}{indent}]")
}

/// Serializes a value on one line, in scenario syntax.
///
/// # Panics
/// When the value holds a float; the model's own lines do not.
pub fn line<T: Serialize>(value: &T) -> String {
    encode(value)
}

/// Formats any text as comment lines. A line break in it starts another comment.
pub(crate) fn comment(text: &str) -> String {
    let line = |line: &str| format!("{}\n", format!("// {}", sanitize(line)).trim_end());
    text.split('\n').map(line).collect()
}

fn quoted(text: &str) -> String {
    line(&text)
}

/// Serializes an expectation in scenario syntax.
pub fn expected(expect: &Expect) -> String {
    match (expect, expect.violations().as_slice()) {
        (Expect::ViolatesAll(all), _) if 1 < all.len() => format!("ViolatesAll({})", line(all)),
        (_, [property, ..]) => format!("Violates({})", quoted(property)),
        (_, []) => "Holds".to_owned(),
    }
}

/// Removes all references to nonexistent nodes from a script.
pub fn retain_nodes(script: &mut ScriptText, exists: impl Fn(&str) -> bool) {
    for (_, lines) in script.parts() {
        lines.retain_named(&exists);
    }
    if let Some(core) = &mut script.core {
        core.retain(|node| exists(node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::text::source::EditedText,
        scenario::{
            load::load,
            model::{DurationSpec, Event, FaultSpec, TriggerSpec},
            registry::Registry,
            script::{DeliverySpec, MessageLine},
            selection::{NodeGroup, Occurrences, TargetNode},
        },
    };

    /// Returns a sample two-phase commit scenario to serialize, with two transfers and a crash.
    fn draft() -> Draft {
        let millis = Duration::from_millis;
        let request = |at, op| ScriptedRequest {
            at,
            client: 1,
            op: Some(op),
            node: Some("c".to_owned()),
            ask: crate::engine::events::operations::Operation::Transfer {
                from: 0,
                to: 1,
                amount: 5,
            },
        };
        let event = Event::Deliver("Yes".to_owned());
        let node = Some(NodeGroup::Node("c".to_owned()));
        let peer = None;
        let topic = None;
        Draft {
            story: vec!["The coordinator \"dies\".".to_owned()],
            title: "a \"quoted\" title".to_owned(),
            protocol: "TwoPhaseCommit(participants: 2)".to_owned(),
            latency: millis(1),
            client_latency: millis(2),
            order: Order::Fifo,
            force: millis(3),
            geometry: DiskModel::default(),
            service: None,
            patience: millis(500),
            clients: None,
            words: Table::new(),
            operations: vec![request(millis(0), 4), request(millis(7), 9)],
            faults: vec![Fault {
                id: "window".to_owned(),
                when: TriggerSpec::Inside {
                    event,
                    effects: 1,
                    nth: Occurrences::Exactly(2),
                    node,
                    peer,
                    topic,
                },
                r#do: FaultSpec::Crash {
                    node: TargetNode::Actor,
                    down: DurationSpec::Between(millis(20), millis(20)),
                    cut: crate::engine::faults::CrashPoint::default(),
                    disk: crate::engine::faults::CrashMode::default(),
                    sectors: None,
                    names: None,
                    keeps: Some(0),
                },
            }],
            script: ScriptText {
                otherwise: ScriptFallback::Calm,
                messages: vec![MessageLine {
                    from: "c".to_owned(),
                    to: "p1".to_owned(),
                    label: "Prepare".to_owned(),
                    topic: 4,
                    nth: 1,
                    fate: DeliverySpec::Copies(vec![millis(1), millis(30)]),
                }],
                core: Some(vec!["c".to_owned(), "p1".to_owned()]),
                ..ScriptText::default()
            },
            ablate: vec!["ForceDecision".to_owned()],
            checks: "[AtomicCommit, Durability]".to_owned(),
            expect: Expect::ViolatesAll(vec![
                "durability".to_owned(),
                "atomic_commit.agreement".to_owned(),
            ]),
            run_for: millis(4000),
            quiet_tail: Some(millis(1000)),
        }
    }

    #[test]
    fn a_draft_round_trips_through_the_loader() {
        let text = draft().text();
        let plan = load(&Registry::built_in(), "draft", &EditedText::new(&text))
            .unwrap_or_else(|error| panic!("{:?}\n{text}", error.mistakes));
        assert_eq!(plan.title, "a \"quoted\" title");
        assert_eq!(plan.setup.rules.len(), 1);
        assert_eq!(plan.setup.targets.len(), 1);
        let fault = r#"(id: "window", when: Inside(event: Deliver("Yes"), effects: 1, nth: 2, node: "c"), do: Crash(node: Actor, down: "20ms", keeps: 0)),"#;
        assert!(text.contains(fault), "{text}");
        let message =
            r#"(from: "c", to: "p1", label: "Prepare", topic: 4, fate: Copies(["1ms", "30ms"])),"#;
        assert!(text.contains(message), "{text}");
    }
}

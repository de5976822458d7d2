//! The names that a configured protocol gives to its nodes, steps, messages, records and timers.
//!
//! ```text
//!   Protocol + settings ──▶ Catalog ──▶ scenarios resolve names, and reports print them
//! ```

use super::effects::{UNNAMED_STEP, UNNAMED_SYNC};
use crate::{
    base::{draws::name_hash, labels::Labels, order::Order as _, symbol::intern_list},
    engine::{
        api::{
            declarations::{Attachment, Captioner, Declarations, Describer, Heartbeat, Symptom},
            protocol::{NodeSpec, Step, StepInfo},
        },
        events::{
            custom::{CALL_KIND, CustomTypeInfo},
            derived::DerivedEvent,
            facts::Placement,
            format::DynamicValue,
            invariants::InvariantInfo,
            named::{EVENT, EventSchema},
            request_kinds::RequestKind,
        },
        observe::counters::Counters,
        prelude::*,
        storage::outcome::WriteNamer,
    },
};

/// The names of a configured protocol's nodes, roles, steps, and message, record and timer types,
/// by index.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the protocol")]
pub struct Catalog {
    /// Node names.
    pub nodes: Vec<String>,
    /// Role names, in the order of first appearance.
    pub roles: Vec<&'static str>,
    /// The role of each node.
    pub role_of: Vec<u8>,
    /// The nodes that serve clients.
    pub serving: Vec<NodeId>,
    /// The names of the message types.
    #[doc(hidden)]
    pub messages: Labels,
    /// The names of the log record types.
    #[doc(hidden)]
    pub records: Labels,
    /// The names of the timer types.
    #[doc(hidden)]
    pub timers: Labels,
    /// The named steps that the guarantees depend on.
    pub steps: &'static [StepInfo],
    /// The supported requests; empty if undeclared.
    pub requests: &'static [RequestKind],
    /// The custom request, response and fact types.
    pub words: Vec<&'static CustomTypeInfo>,
    pub(crate) invariants: Vec<InvariantInfo>,
    /// Whether the protocol is written in another crate.
    pub(crate) is_users: bool,
    /// The named events that the protocol declares.
    pub(crate) events: Vec<EventSchema>,
    /// Whether any node runs in the user's program.
    pub(crate) runs_program: bool,
    /// That program, if its file calls are traced.
    pub(crate) traced_program: Attachment,
    /// If the nodes and clients have kernels, the most time that their final check takes.
    pub(crate) final_check_time: Option<Duration>,
    /// Whether the trace hash omits the bytes that disk handles write.
    pub(crate) has_varying_bytes: bool,
    /// Whether all messages and state are the JSON of a user's program, which is shown as is.
    pub(crate) is_all_users_text: bool,
    /// Whether calls travel over TCP.
    pub(crate) uses_tcp: bool,
    pub(crate) heartbeat: Option<Heartbeat>,
    pub(crate) attachment: Attachment,
    /// The nodes that must store each register, if that is known.
    pub(crate) placement: Option<Placement>,
    /// The steps that a run marks only if it omits them, as a bit set.
    pub(crate) unmarked_steps: u64,
    /// The events that are computed from the protocol's facts.
    pub(crate) derived: &'static [DerivedEvent],
    /// The names of saga steps in those events, by index.
    pub(crate) saga_steps: Vec<String>,
    /// Selects the wording of shared facts, such as `outbox`; empty for the general wording.
    pub(crate) terms: &'static str,
    describe: Option<Describer>,
    pub(crate) name_write: Option<WriteNamer>,
    pub(crate) caption: Option<Captioner>,
    pub(crate) symptoms: &'static [(&'static str, Symptom)],
    /// A bit for each step that the run omits. Only the catalog of a `Run` has any.
    omitted: u64,
    /// The number of trailing steps that only mark a place for faults.
    marker_steps: usize,
    pub(crate) message_hashes: Vec<u64>,
    pub(crate) request_hash: u64,
    pub(crate) reply_hash: u64,
}

impl Catalog {
    /// Creates a catalog with only node names and a single role, for traces built in tests.
    #[doc(hidden)]
    pub fn named(nodes: &[&str]) -> Self {
        Self {
            nodes: nodes.iter().map(|&name| name.to_owned()).collect(),
            roles: vec!["node"],
            role_of: vec![0; nodes.len()],
            serving: Vec::new(),
            messages: Labels::default(),
            records: Labels::default(),
            timers: Labels::default(),
            steps: &[],
            requests: &[],
            words: Vec::new(),
            invariants: Vec::new(),
            is_users: false,
            events: Vec::new(),
            runs_program: false,
            traced_program: Attachment::default(),
            final_check_time: None,
            has_varying_bytes: false,
            is_all_users_text: false,
            uses_tcp: false,
            heartbeat: None,
            attachment: Attachment::default(),
            placement: None,
            unmarked_steps: 0,
            derived: &[],
            saga_steps: Vec::new(),
            terms: "",
            describe: None,
            name_write: None,
            caption: None,
            symptoms: &[],
            omitted: 0,
            marker_steps: 0,
            message_hashes: Vec::new(),
            request_hash: name_hash("request"),
            reply_hash: name_hash("reply"),
        }
    }

    /// Returns whether the protocol logs typed records. Others store data in raw files, or not at all.
    pub(crate) fn has_record_log(&self) -> bool {
        self.records != Labels::of::<()>()
    }

    pub(super) fn of<P: Protocol>(config: &P::Config) -> Self {
        // A generic protocol of this crate hosts a user's type.
        let type_name = std::any::type_name::<P>();
        let is_users = !type_name.starts_with(concat!(env!("CARGO_CRATE_NAME"), "::"))
            || type_name.contains('<')
            || cfg!(test) && type_name.contains("::tests::users::");
        let _section = is_users.then(super::progress::Section::of_users_code);

        let labels =
            [Labels::of::<P::Message>(), Labels::of::<P::Record>(), Labels::of::<P::Timer>()];
        let declared = P::declarations(config);
        let is_engine = !declared.traced_program.is_empty() && declared.final_check_time.is_none();
        let is_users = is_users || is_engine;
        let mut words = custom_types(P::UNDERSTANDS, P::WORDS);
        words.retain(|info| !declared.unused_types.contains(info));
        let requests = declared.requests.unwrap_or(P::UNDERSTANDS);
        let catalog = Self::new(P::topology(config), labels, P::Step::ALL, declared);
        Self { requests, words, invariants: invariants_of::<P>(), is_users, ..catalog }
    }

    fn new(
        specs: Vec<NodeSpec>,
        mut labels: [Labels; 3],
        mut steps: &'static [StepInfo],
        declared: Declarations,
    ) -> Self {
        for (labels, names) in labels.iter_mut().zip(declared.labels) {
            if let Some(names) = names {
                *labels = Labels::from_names(names);
            }
        }
        if !declared.steps.is_empty() {
            steps = intern_list([steps, &declared.steps].concat());
        }
        let [messages, records, timers] = labels;
        let mut roles = Vec::new();
        let mut role_of = Vec::new();
        for spec in &specs {
            let known = roles.iter().position(|role| *role == spec.role);
            role_of.push(known.unwrap_or_else(|| {
                roles.push(spec.role);
                roles.len() - 1
            }) as u8);
        }
        let serving = specs.iter().enumerate().filter(|(_, node)| node.serves_clients);
        Self {
            serving: serving.map(|(node, _)| NodeId(node as u16)).collect(),
            nodes: specs.into_iter().map(|spec| spec.name).collect(),
            roles,
            role_of,
            message_hashes: messages.names().iter().map(|name| name_hash(name)).collect(),
            messages,
            records,
            timers,
            steps,
            requests: &[],
            words: Vec::new(),
            invariants: Vec::new(),
            is_users: false,
            events: declared.events,
            runs_program: declared.runs_program,
            traced_program: declared.traced_program,
            final_check_time: declared.final_check_time,
            has_varying_bytes: declared.has_varying_bytes,
            is_all_users_text: declared.is_all_users_text,
            uses_tcp: declared.uses_tcp,
            heartbeat: declared.heartbeat,
            attachment: declared.attachment,
            placement: declared.placement,
            unmarked_steps: declared.unmarked_steps,
            derived: declared.derived,
            saga_steps: declared.saga_steps,
            terms: declared.terms,
            describe: declared.describe,
            name_write: declared.name_write,
            caption: declared.caption,
            symptoms: declared.symptoms,
            omitted: 0,
            marker_steps: declared
                .steps
                .iter()
                .rev()
                .take_while(|step| step.guards.is_empty())
                .count(),
            request_hash: name_hash("request"),
            reply_hash: name_hash("reply"),
        }
    }

    /// Returns whether the nodes and clients have kernels of their own; see `engine::hosts`.
    pub(crate) fn has_hosts(&self) -> bool {
        self.final_check_time.is_some()
    }

    /// Lists the events of the hosts' logs, each with its count in a run. They are both steps and events.
    /// The assertions that are to be reached follow them.
    pub(crate) fn log_event_counts(&self, counters: &Counters) -> Vec<(&'static str, u64)> {
        let steps = self.steps.iter().zip(&counters.steps);
        let steps = steps.filter(|(step, _)| self.is_log_event(step));
        let assertions = counters.assertions.iter().map(|(message, count)| (*message, *count));
        steps.map(|(step, count)| (step.name, *count)).chain(assertions).collect()
    }

    /// Returns whether a step stands for an event of real servers.
    pub(crate) fn is_log_event(&self, step: &StepInfo) -> bool {
        self.has_hosts() && self.events.iter().any(|event| event.name == step.name)
    }

    /// Decodes a custom value into named fields. Returns `None` if the protocol does not declare
    /// its type.
    #[doc(hidden)]
    pub fn value(&self, custom: &CustomValue) -> Option<DynamicValue> {
        let info = self.words.iter().chain([&EVENT]).find(|info| info.kind == custom.kind)?;
        DynamicValue::of(info, custom)
    }

    /// Formats a custom value for display: `Appended stream 7 by n2`.
    pub fn format_custom(&self, custom: &CustomValue) -> String {
        let described = self.describe.and_then(|describe| describe(self, custom));
        let name = |node| self.name(node);
        described.unwrap_or_else(|| match self.value(custom) {
            Some(value) if [EVENT.kind, CALL_KIND].contains(&custom.kind) => value.as_call(&name),
            Some(value) => value.words(&name),
            None => format!("{custom:?}"),
        })
    }

    /// Returns a node's name, or its id if it is unknown.
    pub fn name(&self, node: NodeId) -> String {
        self.nodes.get(usize::from(node.0)).map_or_else(|| node.to_string(), String::clone)
    }

    /// Returns a step's name, or `?` if it is unknown.
    pub(crate) fn step(&self, step: u16) -> &'static str {
        self.steps.get(usize::from(step)).map_or("?", |step| step.name)
    }

    /// Returns the label by which a script refers to the syncs of a step.
    pub(crate) fn sync_label(&self, step: u16) -> &'static str {
        if step == UNNAMED_STEP { UNNAMED_SYNC } else { self.step(step) }
    }

    /// Returns whether the run omits a step.
    pub(crate) fn is_omitted(&self, step: u16) -> bool {
        self.omitted.checked_shr(step.into()).is_some_and(|rest| rest & 1 == 1)
    }

    /// Returns a copy for a run that omits these steps.
    pub(crate) fn omitting(&self, omitted: u64) -> Self {
        Self { omitted, ..self.clone() }
    }

    /// Returns the steps that a scenario can omit.
    pub(crate) fn ablatable_steps(&self) -> &'static [StepInfo] {
        &self.steps[..self.steps.len().saturating_sub(self.marker_steps).min(64)]
    }

    /// Returns a client's endpoint.
    #[doc(hidden)]
    pub fn client_end(&self, client: ClientId) -> Endpoint {
        Endpoint(self.nodes.len() as u16 + client.0)
    }

    /// Returns an endpoint's name: the node's name, or `client1`, `client2`, …
    #[doc(hidden)]
    pub fn endpoint(&self, endpoint: Endpoint) -> String {
        let index = usize::from(endpoint.0);
        match self.nodes.get(index) {
            Some(name) => name.clone(),
            None => format!("client{}", index - self.nodes.len() + 1),
        }
    }

    /// Returns a node's name.
    pub fn node(&self, node: NodeId) -> &str {
        &self.nodes[usize::from(node.0)]
    }

    /// Looks up a node by name.
    pub fn find_node(&self, name: &str) -> Option<NodeId> {
        self.nodes.iter().position(|known| known == name).map(|node| NodeId(node as u16))
    }

    /// Returns the nodes of a role in id order, or `None` if the role is unknown.
    pub fn nodes_of(&self, role: &str) -> Option<Vec<NodeId>> {
        let role = self.roles.iter().position(|known| *known == role)? as u8;
        let members = self.role_of.iter().enumerate().filter(|&(_, &of)| of == role);
        Some(members.map(|(node, _)| NodeId(node as u16)).collect())
    }
}

pub(super) fn invariants_of<P: Protocol>() -> Vec<InvariantInfo> {
    let mut infos = Vec::new();
    for invariant in &P::invariants() {
        infos.push(invariant.info);
    }
    infos
}

/// Collects a protocol's custom types. Panics on a reserved name or a tag collision.
pub(super) fn custom_types(
    requests: &'static [RequestKind],
    declared: &'static [&'static CustomTypeInfo],
) -> Vec<&'static CustomTypeInfo> {
    let requested = requests.iter().filter_map(|kind| match kind {
        RequestKind::Word(info) => Some(*info),
        _ => None,
    });
    let mut types: Vec<_> = requested.chain(declared.iter().copied()).collect();
    types.order();
    types.dedup();
    if let Some(CustomTypeInfo { name, .. }) =
        types.iter().find(|info| RequestKind::is_shared(info.name))
    {
        panic!("{name} is an operation of all protocols: call the word otherwise");
    }
    for pair in types.windows(2) {
        let one = pair[0].name;
        let other = pair[1].name;
        assert!(pair[0].kind != pair[1].kind, "the words {one} and {other} collide: rename one");
    }
    types
}

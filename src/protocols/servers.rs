//! `Servers`: a cluster of unmodified Linux programs, with the engine's network, disks, faults and checks.
//!
//! ```text
//!   client ──▶ its driver ══TCP══▶ a server ◀══TCP══▶ the other servers       each on its own kernel
//!
//!   boot ──▶ `setup` succeeds ──▶ the workload and the faults ──▶ the repair ──▶ the final check
//! ```
//!
//! | file | job |
//! |---|---|
//! | `settings`, `environment` | the scenario's roles and settings, and how a program learns them |
//! | `cluster`, `processes` | the events of one run, and the steps of each host |
//! | `exits`, `operator` | the ends of servers, and the steps of a person who stops and starts them |
//! | `drivers`, `admin`, `lines` | the work of the drivers, and their format |
//! | `calls`, `transactions` | the requests whose lines have JSON |
//! | `log_events`, `assertions` | the patterns that turn a program's output into events, and the lines of an SDK |
//! | `evidence` | where the clients' values have been, for stories and triggers |
//! | `sites` | the effects at which chaos aims |
//! | `output_tail`, `log_limit` | a program's last lines, the one that explains its exit, and those that the log keeps |
//! | `suspects`, `answers` | the refused calls and the failed requests that make a verdict inconclusive |
//! | `final_check` | the writes and reads with which a run ends |
//! | `invariants` | what takes their place in a run with calls |
//!
//! No code here knows a particular server. The book's page on real servers is the specification.
//!
//! Limits: `explore` and `matrix` need handlers, and refuse it.

mod admin;
mod answers;
mod assertions;
mod calls;
mod cluster;
mod drivers;
mod environment;
mod evidence;
mod exits;
mod final_check;
mod invariants;
mod lines;
mod log_events;
mod log_limit;
mod operator;
mod output_tail;
mod processes;
mod settings;
mod sites;
mod suspects;
mod transactions;

use crate::{
    base::{settings::Described as _, symbol::intern},
    engine::{
        api::{
            context::Ctx,
            declarations::{Attachment, LoadContext},
            host_tracer::Body,
            protocol::{Protocol, StepInfo},
            unused::{NoRecords, NoSteps, NoTimers},
        },
        events::custom::{CustomType as _, CustomTypeInfo},
        hosts::Hosts,
    },
    protocols::prelude::*,
    vocabulary::{
        calls::Call,
        list_transactions::{FinalLists, ListsRead, Transaction},
        servers::{
            self, CallsOfRow, ClusterOutline, FinalItems, FinalValues, InvariantsChecked,
            NoSuccess, SERVERS_AGREE, Traffic, Uncontacted, Unused,
        },
    },
};
use cluster::Cluster;
use serde::{Deserialize, Serialize};
use settings::{Config, Settings};
use std::{cell::RefCell, fmt, rc::Rc};

/// The steps that a fault can follow. Those of the log events come after them.
const STEPS: [StepInfo; 3] = [
    StepInfo { name: "answer", guards: "", doc: "A client has got `ok` from this server." },
    StepInfo {
        name: "stall",
        guards: "",
        doc: "A thread has been stalled before a write or a sync, and is about to make it.",
    },
    StepInfo {
        name: admin::ADMIN_EVENT,
        guards: "",
        doc: "A driver has answered `ok` to a request `admin NAME` for this server.",
    },
];
const ANSWER_STEP: u16 = 0;
const STALL_STEP: u16 = 1;
const ADMIN_STEP: u16 = 2;

/// A node. That of the first server has the whole cluster.
#[derive(Clone, Default, Serialize)]
pub(crate) struct Servers {
    /// It outlives a boot. A copy of the node is only read.
    #[serde(skip_serializing)]
    cluster: Rc<RefCell<Option<Cluster>>>,
}

/// The type of a TCP segment, by which a fault rule can select it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SegmentType {
    Connect,
    Accept,
    Data,
    Finish,
    Window,
    Reset,
    Keepalive,
    Acknowledgement,
}

impl SegmentType {
    fn of(body: &Body) -> Self {
        match body {
            Body::Connect => Self::Connect,
            Body::Accept => Self::Accept,
            Body::Data(..) => Self::Data,
            Body::Finish(_) => Self::Finish,
            Body::Window(_) => Self::Window,
            Body::Reset => Self::Reset,
            Body::Probe | Body::ProbeAnswer => Self::Keepalive,
            Body::Acknowledgement(_) | Body::Overflow => Self::Acknowledgement,
        }
    }
}

impl Protocol for Servers {
    const NAME: &'static str = "Servers";
    const SUMMARY: &'static str =
        "a cluster of real servers, traced in the program that `--program` names";
    const EXAMPLE_WORKLOAD: &'static str = r#"Appends(clients: 3, rate: "10/s")"#;
    const EXAMPLE_CHECKS: &'static str = "Cluster";
    const UNDERSTANDS: &'static [RequestKind] = &[
        RequestKind::Read,
        RequestKind::Write,
        RequestKind::Cas,
        RequestKind::Append,
        RequestKind::Word(Call::INFO),
        RequestKind::Word(Transaction::INFO),
    ];
    const WORDS: &'static [&'static CustomTypeInfo] = &[
        FinalItems::INFO,
        FinalValues::INFO,
        Uncontacted::INFO,
        Unused::INFO,
        ListsRead::INFO,
        FinalLists::INFO,
        InvariantsChecked::INFO,
        NoSuccess::INFO,
        CallsOfRow::INFO,
    ];
    const NEEDS_PROGRAM: bool = true;

    type Config = Config;
    type Message = SegmentType;
    type Record = NoRecords;
    type Timer = NoTimers;
    type Step = NoSteps;

    fn settings() -> Option<SettingsSchema> {
        Some(Settings::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.settings.validate()
    }

    fn bind(config: &Config, context: &mut LoadContext<'_>) -> Option<Config> {
        Some(config.bind(context))
    }

    fn declarations(config: &Config) -> Declarations {
        let patterns = config.settings.patterns();
        let mut events = servers::events();
        events.extend(config.settings.has_admin().then(admin::event_schema));
        events.extend(patterns.iter().map(log_events::Pattern::schema));
        events.extend(config.settings.assertions.then(assertions::event_schema));
        let outline = ClusterOutline {
            traffic: config.traffic.unwrap_or_default(),
            invariants: config.settings.invariants().map(intern).collect(),
            has_assertions: config.settings.assertions,
        };
        Declarations {
            events,
            requests: config.traffic.map(|traffic| match traffic {
                Traffic::Values => &Self::UNDERSTANDS[..4],
                Traffic::Calls => &Self::UNDERSTANDS[4..5],
                Traffic::Transactions => &Self::UNDERSTANDS[5..],
            }),
            attachment: Attachment::new(outline),
            steps: STEPS
                .into_iter()
                .chain(patterns.iter().map(log_events::Pattern::step))
                .collect(),
            describe: Some(servers::describe),
            runs_program: true,
            traced_program: config.program.clone().map(Attachment::new).unwrap_or_default(),
            final_check_time: Some(config.settings.recovers_within),
            has_varying_bytes: true,
            ..Declarations::default()
        }
    }

    /// Only a run shows whether the driver sends its requests to the servers that they name.
    fn unreachable_properties(config: &Config, _: &ScenarioInputs<'_>) -> Vec<UnreachableProperty> {
        if config.traffic == Some(Traffic::Calls) {
            return Vec::new();
        }
        let reason = "the driver has contacted fewer than two servers in the final check";
        vec![UnreachableProperty::certain(SERVERS_AGREE, reason)]
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.settings.nodes()
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_message(&mut self, _: NodeId, _: SegmentType, _: &mut Ctx<'_, Self>) {
        unreachable!("segments are events of the hosts")
    }

    fn on_host_event(&mut self, hosts: &mut Hosts<'_, Self>) {
        crate::base::playground_module::not_in_playground();
        // The event owns the cluster meanwhile, so that unwinding ends its processes.
        let mut cluster = self.cluster.take().unwrap_or_else(|| Cluster::new(hosts));
        cluster.handle(hosts);
        self.cluster.replace(Some(cluster));
    }

    fn reuse_caches(&mut self, crashed: Self) {
        self.cluster = crashed.cluster;
    }

    fn on_reset(&mut self) {
        self.cluster.take();
    }

    fn end_traced_process(&mut self) -> Option<String> {
        self.cluster.take()?.finish()
    }
}

impl fmt::Debug for Servers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::NAME)
    }
}

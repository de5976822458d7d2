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
//! | `drivers`, `admin`, `lines` | the work of the drivers, and their format |
//! | `log_events` | the patterns that turn a server's output into events |
//! | `evidence` | where the clients' values have been, for stories |
//! | `output_tail`, `log_limit` | a program's last lines, the one that explains its exit, and those that the log keeps |
//! | `suspects`, `answers` | the refused calls and the failed requests that make a verdict inconclusive |
//! | `final_check` | the writes and reads with which every run ends |
//!
//! No code here knows a particular server. The book's page on real servers is the specification.
//!
//! Limits: only registers and one set of items. `explore` and `matrix` need handlers, and refuse it.

mod admin;
mod answers;
mod cluster;
mod drivers;
mod environment;
mod evidence;
mod final_check;
mod lines;
mod log_events;
mod log_limit;
mod output_tail;
mod processes;
mod settings;
mod suspects;

use crate::{
    base::settings::Described as _,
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
    vocabulary::servers::{self, FinalItems, FinalValues, SERVERS_AGREE, Uncontacted, Unused},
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
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Cas, RequestKind::Append];
    const WORDS: &'static [&'static CustomTypeInfo] =
        &[FinalItems::INFO, FinalValues::INFO, Uncontacted::INFO, Unused::INFO];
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
        config.bind(context)
    }

    fn declarations(config: &Config) -> Declarations {
        let patterns = config.settings.patterns();
        let mut events = servers::events();
        events.extend(config.settings.has_admin().then(admin::event_schema));
        events.extend(patterns.iter().map(log_events::Pattern::schema));
        Declarations {
            events,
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
    fn unreachable_properties(_: &Config, _: &ScenarioInputs<'_>) -> Vec<UnreachableProperty> {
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

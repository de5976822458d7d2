//! The requests `admin NAME`, with which a driver makes a server compact, checkpoint or rotate.
//!
//! ```text
//!   a listed time, or a draw after an operation ──▶ a queue ──▶ the next free driver ──▶ ok: the step `admin`
//! ```
//!
//! They are outside the history, and one that fails is not repeated.

use super::{
    ADMIN_STEP,
    cluster::{Alarm, Cluster, Hosts},
    drivers::{Phase, Task},
    lines::Reply,
};
use crate::{
    base::{ids::ClientId, symbol::intern},
    engine::events::named::EventSchema,
    protocols::prelude::*,
};
use serde::Deserialize;

pub(super) const ADMIN_EVENT: &str = "admin";

crate::settings! {
    /// A request for maintenance at a fixed time. The first driver that is free gets it as `admin NAME`.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) struct TimedAdminRequest {
        /// A word that the driver knows, such as `"compact"`.
        pub(super) name: String,
        /// The time from the start of the run.
        pub(super) at: Duration,
        /// The server. By default, each serving one gets the request.
        #[serde(default)]
        pub(super) to: Option<String>,
    }
}

pub(super) fn event_schema() -> EventSchema {
    EventSchema::new(ADMIN_EVENT, "A request for maintenance has succeeded.", &["name"])
}

impl Cluster {
    pub(super) fn set_admin_alarms(hosts: &mut Hosts<'_>) {
        for (index, request) in (0..).zip(&hosts.config.settings.admin_at) {
            Alarm::Admin(index).set(Some(Time::ZERO + request.at), hosts);
        }
    }

    /// Queues a listed request whose time has come, and gives work to the drivers that are free.
    pub(super) fn begin_timed_admin(&mut self, index: u16, hosts: &mut Hosts<'_>) {
        let request = &hosts.config.settings.admin_at[usize::from(index)];
        let catalog = hosts.catalog();
        for server in (0..self.server_count() as u16).map(NodeId) {
            let is_addressed = match &request.to {
                Some(name) => catalog.node(server) == name,
                None => catalog.serving.contains(&server) && !hosts.is_retired(server),
            };
            if is_addressed {
                self.admin_queue.push_back((server, intern(&request.name)));
            }
        }
        for client in self.clients() {
            if !self.admin_queue.is_empty() && hosts.take_client(client) {
                self.continue_client(client, hosts);
            }
        }
    }

    /// Queues the requests that are drawn to follow an operation.
    pub(super) fn draw_admin(&mut self, after: OpId, hosts: &mut Hosts<'_>) {
        let server = hosts.operation(after).node;
        for request in &hosts.config.settings.admin {
            if request.follows(after, &mut hosts.node(server)) {
                self.admin_queue.push_back((server, intern(request.name())));
            }
        }
    }

    /// Gives a driver that has no task the next request of the queue, or else returns it to its client.
    pub(super) fn continue_client(&mut self, client: ClientId, hosts: &mut Hosts<'_>) {
        assert!(matches!(self.phase, Phase::Workload | Phase::Over), "clients have their drivers");
        if self.send_operator_request(client, hosts) {
            return;
        }
        let Some((server, name)) = self.admin_queue.pop_front() else {
            return hosts.release_client(client);
        };
        let line = format!("admin {name}");
        hosts.trace_note(server.into(), || format!("is sent `{line}`"));
        self.send_request(client, Task::Admin(server, name), (server, &line), hosts);
    }
}

pub(super) fn end_admin(server: NodeId, name: &'static str, reply: &Reply, hosts: &mut Hosts<'_>) {
    if matches!(reply, Reply::Ok(_)) && !hosts.node_state(server).is_down {
        hosts.reach_step_with(server, ADMIN_STEP, Topic::NONE, |facts| {
            facts.emit_event(ADMIN_EVENT, &[("name", name.into())]);
        });
    }
}

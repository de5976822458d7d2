//! The work of the drivers: the setup, the clients' operations, and the requests of the final check.
//!
//! ```text
//!   Setup ──▶ the serving servers in turn, until each has answered `ok` ──▶ Workload ──▶ FinalCheck ──▶ Over
//!   a request ──▶ one line ──▶ one answer, or silence until `patience` and a restart of the driver
//! ```
//!
//! The first client's driver also does the setup and the final check, which are outside the history.

use super::{
    ANSWER_STEP,
    admin::end_admin,
    cluster::{Alarm, Cluster, Hosts},
    final_check::FinalCheck,
    lines::{self, Reply},
    processes::{Host, quoted},
};
use crate::{
    base::ids::ClientId,
    engine::{
        api::host_tracer::HostAction, events::operations::OpOutcome,
        faults::script::operation_topic, network::Endpoint,
        observe::trace::host_notes::HostActivity, storage::disk::FileTree,
    },
    protocols::prelude::*,
    vocabulary::servers::FOREIGN_VALUE,
};
use std::collections::VecDeque;

pub(super) const FIRST_CLIENT: ClientId = ClientId(0);
/// The pause before a request outside the history is repeated.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) enum Phase {
    /// With the serving servers that have not answered `ok`, the next one first, and their last replies.
    Setup(VecDeque<(NodeId, Option<Reply>)>),
    Workload,
    FinalCheck(Box<FinalCheck>),
    Over,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Task {
    Setup,
    Operation(OpId),
    Admin(NodeId, &'static str),
    FinalCheck,
}

#[derive(Clone, Default)]
pub(super) struct Driver {
    /// With its line.
    pub(super) task: Option<(Task, String)>,
}

impl Cluster {
    pub(super) fn host_of(&self, client: ClientId) -> Endpoint {
        Endpoint(self.server_count() as u16 + client.0)
    }

    pub(super) fn clients(&self) -> impl Iterator<Item = ClientId> + use<> {
        (0..self.drivers.len() as u16).map(ClientId)
    }

    pub(super) fn is_setting_up(&self) -> bool {
        matches!(self.phase, Phase::Setup(_))
    }

    pub(super) fn start_drivers(&mut self, hosts: &mut Hosts<'_>) {
        for client in self.clients() {
            self.boot(self.host_of(client), &FileTree::default(), hosts);
        }
        Alarm::NextRequest.set(Some(hosts.now()), hosts);
        Alarm::FinalCheck.set(hosts.setup().final_check_at, hosts);
        Self::set_admin_alarms(hosts);
    }

    pub(super) fn send_request(
        &mut self,
        client: ClientId,
        task: Task,
        (server, request): (NodeId, &str),
        hosts: &mut Hosts<'_>,
    ) {
        let line = format!("{} {request}", hosts.catalog().node(server));
        Alarm::Patience(client).set(Some(hosts.now() + hosts.setup().patience), hosts);
        hosts.record(self.host_of(client), || HostActivity::Asked(line.clone()));
        self.step(self.host_of(client), HostAction::Input(&line), hosts);
        let previous = self.drivers[usize::from(client.0)].task.replace((task, line));
        assert!(previous.is_none(), "a driver serves one request at a time");
    }

    pub(super) fn begin_operation(&mut self, op: OpId, server: NodeId, hosts: &mut Hosts<'_>) {
        let entry = hosts.operation(op);
        let request = lines::request(entry.operation);
        self.send_request(entry.client, Task::Operation(op), (server, &request), hosts);
    }

    pub(super) fn send_next_request(&mut self, hosts: &mut Hosts<'_>) {
        match &self.phase {
            Phase::Setup(waiting) => {
                let (server, _) = waiting[0];
                self.send_request(FIRST_CLIENT, Task::Setup, (server, "setup"), hosts);
            }
            Phase::FinalCheck(_) => self.continue_final_check(hosts),
            Phase::Workload | Phase::Over => {}
        }
    }

    /// Handles a line of a driver's standard output.
    pub(super) fn read_answer(&mut self, client: ClientId, line: &str, hosts: &mut Hosts<'_>) {
        let task = self.drivers[usize::from(client.0)].task.take();
        let Some((task, request)) = task else {
            self.reject(client, &format!("printed `{}` without a request", quoted(line)));
        };
        let is_read = request.split(' ').nth(1) == Some("get");
        match Reply::parse(line) {
            Some(Reply::Ok(value)) if is_read && value.is_empty() => self.reject(
                client,
                &format!("answered `{request}` without a value; `ok -` stands for none"),
            ),
            Some(reply) => self.end_task(client, (task, &request), reply, hosts),
            None => self.reject(client, &format!("answered `{request}` with `{}`", quoted(line))),
        }
    }

    fn reject(&mut self, client: ClientId, mistake: &str) -> ! {
        let host = self.host(self.host_of(client));
        let message = format!(
            "{} {mistake}\nanswer each request with one line that starts with `ok`, `fail` or `err`, and \
             write other text to standard error{}",
            host.describe(),
            host.last_output()
        );
        self.abort(&message)
    }

    pub(super) fn restart_silent_driver(&mut self, client: ClientId, hosts: &mut Hosts<'_>) {
        let task = self.drivers[usize::from(client.0)].task.take();
        let (task, request) = task.expect("an answer cancels the alarm");
        let host = self.host_of(client);
        self.stop(host, false, hosts);
        self.boot(host, &FileTree::default(), hosts);
        self.end_task(client, (task, &request), Reply::Silence, hosts);
    }

    fn end_task(
        &mut self,
        client: ClientId,
        (task, request): (Task, &str),
        reply: Reply,
        hosts: &mut Hosts<'_>,
    ) {
        Alarm::Patience(client).set(None, hosts);
        hosts.record(self.host_of(client), || HostActivity::Answered(reply.describe()));
        // The history has the operations that succeed.
        if !matches!((task, &reply), (Task::Operation(_), Reply::Ok(_))) {
            let text = || format!("sent `{request}`, and its driver {}", reply.describe());
            hosts.trace_note(self.host_of(client), text);
        }
        if matches!(reply, Reply::Ok(_)) {
            self.host(self.host_of(client)).suspects.note_answer();
        }
        match task {
            Task::Setup => self.end_setup_request(reply, hosts),
            Task::Operation(op) => {
                if matches!(reply, Reply::Ok(_)) {
                    self.note_unfinished_calls(op, hosts);
                    self.note_service(op, hosts);
                }
                end_operation(op, &reply, hosts);
                self.note_reply(op, &reply, hosts);
                self.draw_admin(op, hosts);
                self.continue_client(client, hosts);
            }
            Task::Admin(server, name) => {
                end_admin(server, name, &reply, hosts);
                self.continue_client(client, hosts);
            }
            Task::FinalCheck => self.read_final_answer(&reply, hosts),
        }
    }

    /// Notes those of each server, since the driver may have asked another than the named one.
    fn note_unfinished_calls(&mut self, op: OpId, hosts: &mut Hosts<'_>) {
        for server in (0..self.server_count() as u16).map(Endpoint) {
            let unfinished = self.host(server).evidence.unfinished_calls();
            if !unfinished.is_empty() {
                hosts.record(server, || HostActivity::Acknowledged { op, unfinished });
            }
        }
    }

    /// Credits a successful operation to its server, and to those that no client addresses.
    fn note_service(&mut self, op: OpId, hosts: &Hosts<'_>) {
        for server in (0..self.server_count() as u16).map(NodeId) {
            if server == hosts.operation(op).node || !hosts.catalog().serving.contains(&server) {
                self.host(server.into()).suspects.note_service(hosts.now());
            }
        }
    }

    fn end_setup_request(&mut self, reply: Reply, hosts: &mut Hosts<'_>) {
        let Phase::Setup(waiting) = &mut self.phase else { return };
        let (server, _) = waiting.pop_front().expect("the setup has a server");
        if !matches!(reply, Reply::Ok(_)) {
            waiting.push_back((server, Some(reply)));
            return Alarm::NextRequest.set(Some(hosts.now() + RETRY_PAUSE), hosts);
        }
        if !waiting.is_empty() {
            return Alarm::NextRequest.set(Some(hosts.now()), hosts);
        }
        self.phase = Phase::Workload;
        self.hosts.iter_mut().for_each(|host| host.tail.note_healthy_start());
        hosts.record(self.host_of(FIRST_CLIENT), || HostActivity::SetUp);
        for client in self.clients() {
            self.continue_client(client, hosts);
        }
        if let Err(until) = hosts.begin_chaos() {
            let reason = format!(
                "`setup` has succeeded at {}, but the faults of chaos end at {until}: raise `for` in `run`",
                hosts.now()
            );
            self.stop_without_verdict(&reason, hosts);
        }
    }

    /// Reports a setup that has lasted for the whole run.
    pub(super) fn give_up_setup(&mut self, hosts: &mut Hosts<'_>) {
        let Phase::Setup(waiting) = &self.phase else { return };
        let first = waiting.iter().min_by_key(|(server, _)| *server);
        let (server, last_reply) = first.cloned().expect("the setup has a server");
        let summary = format!(
            "`{} setup` had not succeeded when the run ended at {}: the driver {}",
            hosts.catalog().node(server),
            hosts.now(),
            last_reply.as_ref().unwrap_or(&Reply::Silence).describe()
        );
        if hosts.has_injected_fault() {
            return self.stop_without_verdict(&format!("after a fault, {summary}"), hosts);
        }
        if hosts.is_shrunk_run() {
            return self.stop_without_verdict(&summary, hosts);
        }
        let advice = match last_reply {
            Some(Reply::Silence) | None => {
                "flush each answer, and let the driver's own timeouts end before `SPLITBRAIN_PATIENCE`"
            }
            Some(_) => {
                "a server must listen on `SPLITBRAIN_ADDRESS`; if it only needs more time, raise `for` in `run`"
            }
        };
        let both =
            [server.into(), self.host_of(FIRST_CLIENT)].map(|it| &self.hosts[usize::from(it.0)]);
        let refusals = both.map(Host::last_refusal).concat();
        let outputs = both.map(Host::last_output).concat();
        self.abort(&format!("{summary}\n{advice}{refusals}{outputs}"))
    }
}

fn end_operation(op: OpId, reply: &Reply, hosts: &mut Hosts<'_>) {
    let entry = hosts.operation(op);
    let outcome = match (reply, entry.operation) {
        (Reply::Ok(text), Operation::Read { .. }) => match lines::parse_value(text) {
            Some(value) => OpOutcome::Ok(Some(value)),
            None => OpOutcome::Unknown,
        },
        (Reply::Ok(_), _) => OpOutcome::Ok(None),
        (Reply::Failed(_), _) => OpOutcome::NotDone,
        (Reply::Unknown(_), _) => OpOutcome::Unknown,
        // The engine's timeout ends the operation at this instant.
        (Reply::Silence, _) => return,
    };
    hosts.complete(op, outcome);
    let Reply::Ok(text) = reply else { return };
    if outcome == OpOutcome::Unknown {
        report_foreign_value(entry.node, text, hosts);
    }
    if !hosts.node_state(entry.node).is_down {
        hosts.reach_step(entry.node, ANSWER_STEP, operation_topic(op));
    }
}

pub(super) fn report_foreign_value(server: NodeId, text: &str, hosts: &mut Hosts<'_>) {
    hosts.emit(server, |facts| facts.emit_event(FOREIGN_VALUE, &[("text", quoted(text).into())]));
}

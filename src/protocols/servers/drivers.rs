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
    calls,
    cluster::{Alarm, Cluster, Hosts},
    final_check::FinalCheck,
    invariants::{self, InvariantCheck},
    lines::{self, Reply},
    processes::{Host, quoted},
    settings::Settings,
    sites, transactions,
};
use crate::{
    base::{ids::ClientId, text::sanitize::sanitize},
    engine::{
        api::host_tracer::HostAction,
        events::{
            custom::{CustomType as _, CustomValue},
            operations::OpOutcome,
        },
        faults::script::operation_topic,
        network::Endpoint,
        observe::trace::host_notes::HostActivity,
        storage::disk::FileTree,
    },
    protocols::prelude::*,
    vocabulary::{
        calls::Call,
        list_transactions::{ListsRead, Transaction},
        servers::FOREIGN_VALUE,
    },
};
use std::collections::VecDeque;

pub(super) const FIRST_CLIENT: ClientId = ClientId(0);
/// The pause before a request outside the history is repeated.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The limit on an answer with JSON.
const JSON_BYTES_MAX: usize = 1 << 20;

pub(super) enum Phase {
    /// With the serving servers that have not answered `ok`, the next one first, and their last replies.
    Setup(VecDeque<(NodeId, Option<Reply>)>),
    Workload,
    FinalCheck(Box<FinalCheck>),
    /// The final check of a run with calls.
    Invariants(Box<InvariantCheck>),
    Over,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Task {
    Setup,
    Operation(OpId),
    Admin(NodeId, &'static str),
    Operator(NodeId),
    FinalCheck,
    Invariants,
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
        hosts.record(self.host_of(client), || HostActivity::Asked(quoted(&line)));
        self.step(self.host_of(client), HostAction::Input(&line), hosts);
        let previous = self.drivers[usize::from(client.0)].task.replace((task, line));
        assert!(previous.is_none(), "a driver serves one request at a time");
    }

    pub(super) fn begin_operation(&mut self, op: OpId, server: NodeId, hosts: &mut Hosts<'_>) {
        let entry = hosts.operation(op);
        let request = if let Some(call) = hosts.custom_request::<Call>(op) {
            self.finder.note_call(op, &call);
            calls::request(&call)
        } else if let Some(transaction) = hosts.custom_request::<Transaction>(op) {
            transactions::request(&transaction)
        } else {
            lines::request(entry.operation)
        };
        self.finder.note_line(op, &request);
        self.send_request(entry.client, Task::Operation(op), (server, &request), hosts);
    }

    pub(super) fn send_next_request(&mut self, hosts: &mut Hosts<'_>) {
        match &self.phase {
            Phase::Setup(waiting) => {
                let (server, _) = waiting[0];
                self.send_request(FIRST_CLIENT, Task::Setup, (server, "setup"), hosts);
            }
            Phase::FinalCheck(_) => self.continue_final_check(hosts),
            Phase::Invariants(_) => self.request_invariants(hosts),
            Phase::Workload | Phase::Over => {}
        }
    }

    /// Handles a line of a driver's standard output.
    pub(super) fn read_answer(&mut self, client: ClientId, line: &str, hosts: &mut Hosts<'_>) {
        let task = self.drivers[usize::from(client.0)].task.take();
        let Some((task, request)) = task else {
            self.reject(client, &format!("printed `{}` without a request", quoted(line)));
        };
        let mistake = format!("answered `{}` with `{}`", quoted(&request), quoted(line));
        let Some(reply) = Reply::parse(line) else { self.reject(client, &mistake) };
        if let Reply::Ok(text) = &reply {
            let (_server, rest) = request.split_once(' ').expect("a line starts with its server");
            if rest.starts_with("get ") && text.is_empty() {
                let mistake =
                    format!("answered `{request}` without a value; `ok -` stands for none");
                self.reject(client, &mistake);
            }
            if let Err(rule) = validate_json(rest, text, &hosts.config.settings) {
                let host = self.host(self.host_of(client));
                let rule = sanitize(&rule);
                let message =
                    format!("{} {mistake}\n{rule}{}", host.describe(), host.last_output());
                self.abort(&message);
            }
        }
        self.end_task(client, (task, &request), reply, hosts);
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
            let text =
                || format!("sent `{}`, and its driver {}", quoted(request), reply.describe());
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
                self.end_operation(op, request, &reply, hosts);
                self.note_reply(op, &reply, hosts);
                self.draw_admin(op, hosts);
                self.continue_client(client, hosts);
            }
            Task::Admin(server, name) => {
                end_admin(server, name, &reply, hosts);
                self.continue_client(client, hosts);
            }
            Task::Operator(server) => {
                self.read_operator_answer((server, request), &reply, hosts);
                self.continue_client(client, hosts);
            }
            Task::FinalCheck => self.read_final_answer((request, &reply), hosts),
            Task::Invariants => self.read_invariants(&reply, hosts),
        }
    }

    fn end_operation(&mut self, op: OpId, request: &str, reply: &Reply, hosts: &mut Hosts<'_>) {
        let server = hosts.operation(op).node;
        let call = hosts.custom_request::<Call>(op);
        let result = call.and_then(|call| self.end_call(op, &call, reply));
        let text = match reply {
            Reply::Ok(text) => text,
            Reply::Failed(_) => return hosts.complete(op, OpOutcome::NotDone),
            Reply::Unknown(_) => return hosts.complete(op, OpOutcome::Unknown),
            // The engine's timeout ends the operation at this instant.
            Reply::Silence => return,
        };
        let foreign = if hosts.custom_request::<Transaction>(op).is_some() {
            complete_transaction(op, transactions::lists_of(request, text), hosts).err()
        } else if matches!(hosts.operation(op).operation, Operation::Read { .. }) {
            let value = lines::parse_value(text);
            hosts.complete(op, value.map_or(OpOutcome::Unknown, |it| OpOutcome::Ok(Some(it))));
            value.is_none().then(|| text.clone())
        } else {
            complete_with(op, result, hosts);
            None
        };
        if let Some(text) = foreign {
            report_foreign_value(server, &text, hosts);
        }
        if !hosts.node_state(server).is_down {
            sites::note_step(server, ANSWER_STEP, hosts);
            hosts.reach_step(server, ANSWER_STEP, operation_topic(op));
        }
    }

    /// Notes those of each server, since the driver may have asked another than the named one.
    fn note_unfinished_calls(&mut self, op: OpId, hosts: &mut Hosts<'_>) {
        for server in (0..self.server_count() as u16).map(Endpoint) {
            let unfinished =
                self.hosts[usize::from(server.0)].evidence.unfinished_calls(&self.finder);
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
        self.begin_workload(hosts);
    }

    fn begin_workload(&mut self, hosts: &mut Hosts<'_>) {
        self.phase = Phase::Workload;
        self.hosts.iter_mut().for_each(|host| host.tail.note_healthy_start());
        hosts.record(self.host_of(FIRST_CLIENT), || HostActivity::SetUp);
        for client in self.clients() {
            self.continue_client(client, hosts);
        }
        self.begin_operator(hosts);
        // The weaknesses of a cluster's first seconds would mask all other bugs.
        if hosts.draws_writeback() {
            (0..self.server_count() as u16).for_each(|server| hosts.write_back(NodeId(server)));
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

/// Checks what follows `ok`, if the request is one with JSON. The error is the rule that it breaks.
fn validate_json(request: &str, answer: &str, settings: &Settings) -> Result<(), String> {
    let (verb, arguments) = request.split_once(' ').unwrap_or((request, ""));
    if ![calls::VERB, invariants::VERB, transactions::VERB].contains(&verb) {
        return Ok(());
    }
    if JSON_BYTES_MAX < answer.len() {
        return Err(format!(
            "an answer can have {} MiB, and this has {} bytes: return fewer rows or fields",
            JSON_BYTES_MAX >> 20,
            answer.len()
        ));
    }
    match verb {
        calls::VERB => calls::parse_result(answer).map(drop),
        invariants::VERB => invariants::parse_answer(answer, settings).map(drop),
        _ => transactions::parse_answer(arguments, answer).map(drop),
    }
}

fn complete_with(op: OpId, response: Option<CustomValue>, hosts: &mut Hosts<'_>) {
    match response {
        Some(response) => hosts.complete_with(op, response),
        None => hosts.complete(op, OpOutcome::Ok(None)),
    }
}

/// Fails with the first item that no client sends. The outcome is then unknown.
fn complete_transaction(
    op: OpId,
    lists: Vec<Vec<String>>,
    hosts: &mut Hosts<'_>,
) -> Result<(), String> {
    let parse = |list: Vec<String>| -> Result<List<i64>, String> {
        list.into_iter().map(|item| lines::parse_item(&item).ok_or(item)).collect()
    };
    let lists: Result<List<_>, String> = lists.into_iter().map(parse).collect();
    let lists = lists.inspect_err(|_| hosts.complete(op, OpOutcome::Unknown))?;
    complete_with(op, (!lists.is_empty()).then(|| ListsRead { lists }.say()), hosts);
    Ok(())
}

pub(super) fn report_foreign_value(server: NodeId, text: &str, hosts: &mut Hosts<'_>) {
    hosts.emit(server, |facts| facts.emit_event(FOREIGN_VALUE, &[("text", quoted(text).into())]));
}

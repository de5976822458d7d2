//! The operator's steps, with which a scenario changes a cluster's members or upgrades its servers.
//!
//! ```text
//!   setup ──pause──▶ Stop: SIGTERM, and a kill if that takes too long ──pause──▶
//!                    Admin: repeated until it is answered with `ok`   ──pause──▶ Start ──▶ the final check
//! ```
//!
//! The seed draws the pauses. A stopped server stays so, whatever the faults do.

use super::{
    cluster::{Alarm, Cluster, Hosts},
    drivers::{Phase, Task},
    environment,
    final_check::deadline_after,
    lines::Reply,
};
use crate::{
    base::{fields::NameMap, ids::ClientId},
    engine::{api::host_tracer::HostAction, observe::trace::host_notes::HostActivity},
    protocols::prelude::*,
};
use serde::Deserialize;

/// The label of the milliseconds by which a pause exceeds `PAUSE_MIN`.
const PAUSE_CHOICE: &str = "pause of the operator";
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MILLIS_MAX: u64 = 3_600_000;
/// The interval at which a step is tried or looked at again.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The time from SIGTERM until the kill, as in `docker stop`.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
const STEPS_MAX: usize = 100;

crate::settings! {
    /// What a person does to a running cluster.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) enum OperatorStep {
        /// Sends SIGTERM to this server, and kills it after 10 s.
        Stop(String),
        /// Gives a driver the line `admin TEXT`, for the serving servers in turn, until it answers `ok`.
        Admin(String),
        /// Starts a spare or stopped server.
        Start {
            /// Its name.
            server: String,
            /// Other values of `settings`, which it keeps from then on.
            #[serde(default)]
            settings: NameMap<Scalar>,
            /// Whether it gets a new folder, which is empty unless its role is in `prepare`.
            #[serde(default)]
            wipe: bool,
        },
    }
}

/// The progress of the steps in one run.
#[derive(Default)]
pub(super) struct Operator {
    /// The index of the current step.
    next: usize,
    /// The longest pause, in milliseconds beyond `PAUSE_MIN`.
    pause_max: u64,
    /// The time at which the server of the current `Stop` is killed.
    kill_at: Option<Time>,
    /// The time of the first attempt at the current `Admin`, and the number of attempts.
    tried_since: Option<Time>,
    attempts: usize,
    /// Whether the current `Admin` waits for a free driver.
    needs_driver: bool,
    /// The server and the reply of the latest attempt at the current `Admin`.
    last_failure: Option<(NodeId, String)>,
    pub(super) done_at: Option<Time>,
}

/// Returns the first step that does not fit the servers that then run.
pub(super) fn problem_of_steps(
    steps: &[OperatorStep],
    mut running: Vec<String>,
    mut stopped: Vec<String>,
    is_setting: impl Fn(Symbol) -> bool,
) -> Option<String> {
    if STEPS_MAX < steps.len() {
        return Some(format!("`operator` can have {STEPS_MAX} steps: split the scenario"));
    }
    for (number, step) in (1..).zip(steps) {
        let (server, from, to, state) = match step {
            OperatorStep::Admin(text)
                if text.trim().is_empty() || text.contains(char::is_control) =>
            {
                return Some(format!(
                    "step {number} needs one line of text, such as \"remove db1\""
                ));
            }
            OperatorStep::Admin(_) => continue,
            OperatorStep::Stop(server) => (server, &mut running, &mut stopped, "running"),
            OperatorStep::Start { server, settings, .. } => {
                if settings.iter().any(|(_, value)| value.to_string().contains('\0')) {
                    return Some(format!("step {number} has a value with a zero byte: remove it"));
                }
                if let Some(name) = settings.names().find(|name| !is_setting(*name)) {
                    let name = name.as_str();
                    return Some(format!("step {number} changes {name:?}: add it to `settings`"));
                }
                (server, &mut stopped, &mut running, "spare or stopped")
            }
        };
        let Some(index) = from.iter().position(|name| name == server) else {
            return Some(format!(
                "step {number} names {server:?}, but the {state} servers are then {from:?}: name one of \
                 those, or add it to `spares`"
            ));
        };
        to.push(from.remove(index));
    }
    None
}

fn note(server: NodeId, predicate: &str, hosts: &mut Hosts<'_>) {
    hosts.trace_note(server.into(), || predicate.to_owned());
    hosts.record(server.into(), || HostActivity::Operated(predicate.to_owned()));
}

fn server_named(name: &str, hosts: &Hosts<'_>) -> NodeId {
    hosts.catalog().find_node(name).expect("the loader has checked the name")
}

impl Cluster {
    /// Begins the steps, whose pauses then take half of the workload's time on average.
    pub(super) fn begin_operator(&mut self, hosts: &mut Hosts<'_>) {
        let count = hosts.config.settings.operator.len() as u64;
        let window = hosts.setup().until.saturating_since(hosts.now());
        self.operator.pause_max = window.as_nanos() / 1_000_000 / count.max(1);
        self.pause_operator(hosts);
    }

    fn pause_operator(&mut self, hosts: &mut Hosts<'_>) {
        let Operator { next, pause_max, .. } = self.operator;
        if next == hosts.config.settings.operator.len() {
            self.operator.done_at = Some(hosts.now());
            return;
        }
        let millis = hosts.draw(PAUSE_CHOICE, Topic(next as u64), pause_max + 1);
        let pause = PAUSE_MIN + Duration::from_millis(millis.min(PAUSE_MILLIS_MAX));
        Alarm::Operator.set(Some(hosts.now() + pause), hosts);
    }

    fn end_operator_step(&mut self, hosts: &mut Hosts<'_>) {
        let Operator { next, pause_max, .. } = self.operator;
        self.operator = Operator { next: next + 1, pause_max, ..Operator::default() };
        self.pause_operator(hosts);
    }

    pub(super) fn continue_operator(&mut self, hosts: &mut Hosts<'_>) {
        match &hosts.config.settings.operator[self.operator.next] {
            OperatorStep::Stop(name) => self.continue_stop(server_named(name, hosts), hosts),
            OperatorStep::Admin(_) => {
                self.operator.needs_driver = true;
                if let Some(client) = self.clients().find(|client| hosts.take_client(*client)) {
                    self.continue_client(client, hosts);
                }
            }
            OperatorStep::Start { server, settings, wipe } => {
                let server = server_named(server, hosts);
                self.host(server.into()).variables.extend(environment::of_settings(settings));
                let mut predicate = "was started by the operator".to_owned();
                if *wipe {
                    predicate += ", with a new folder";
                }
                predicate.extend(settings.iter().map(|(name, it)| format!(", with {name} = {it}")));
                note(server, &predicate, hosts);
                hosts.reinstate(server, *wipe);
                self.end_operator_step(hosts);
            }
        }
    }

    fn continue_stop(&mut self, server: NodeId, hosts: &mut Hosts<'_>) {
        self.follow_engine(server.into(), hosts);
        match self.operator.kill_at {
            None => {
                self.operator.kill_at = Some(hosts.now() + GRACE_PERIOD);
                note(server, "was stopped by the operator", hosts);
                hosts.retire(server);
                if !hosts.node_state(server).is_down {
                    self.step(server.into(), HostAction::Terminate, hosts);
                }
            }
            Some(_) if hosts.node_state(server).is_down => return self.end_operator_step(hosts),
            Some(kill_at) if kill_at <= hosts.now() => {
                note(server, "had not exited after SIGTERM, and was killed", hosts);
                hosts.halt(server);
            }
            Some(_) => {}
        }
        Alarm::Operator.set(Some(hosts.now() + RETRY_INTERVAL), hosts);
    }

    /// Gives a free driver the current `Admin` step, if that waits for one. Returns whether it did.
    pub(super) fn send_operator_request(
        &mut self,
        client: ClientId,
        hosts: &mut Hosts<'_>,
    ) -> bool {
        if !std::mem::take(&mut self.operator.needs_driver) {
            return false;
        }
        let OperatorStep::Admin(text) = &hosts.config.settings.operator[self.operator.next] else {
            unreachable!("only this step needs a driver")
        };
        let mut servers = hosts.catalog().serving.clone();
        if servers.iter().any(|server| !hosts.is_retired(*server)) {
            servers.retain(|server| !hosts.is_retired(*server));
        }
        let server = servers[self.operator.attempts % servers.len()];
        self.operator.attempts += 1;
        self.operator.tried_since.get_or_insert(hosts.now());
        self.send_request(
            client,
            Task::Operator(server),
            (server, &format!("admin {text}")),
            hosts,
        );
        true
    }

    pub(super) fn read_operator_answer(
        &mut self,
        (server, request): (NodeId, &str),
        reply: &Reply,
        hosts: &mut Hosts<'_>,
    ) {
        if !matches!(self.phase, Phase::Workload) {
            return;
        }
        if matches!(reply, Reply::Ok(_)) {
            note(server, &format!("completed the operator's `{request}`"), hosts);
            return self.end_operator_step(hosts);
        }
        let failure = format!("`{request}` failed: the driver {}", reply.describe());
        self.operator.last_failure = Some((server, failure));
        Alarm::Operator.set(Some(hosts.now() + RETRY_INTERVAL), hosts);
    }

    /// Returns why the steps cannot complete, once one has failed for all of `recovers_within`.
    pub(super) fn operator_obstacle(&self, hosts: &Hosts<'_>) -> Option<(NodeId, String)> {
        let Operator { last_failure, tried_since, next, .. } = &self.operator;
        let (server, failure) = last_failure.as_ref()?;
        let has_expired = deadline_after((*tried_since)?, hosts) <= hosts.now();
        has_expired.then(|| (*server, format!("{failure} (step {} of the operator)", next + 1)))
    }
}

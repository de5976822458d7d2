//! The end of a run without calls: the servers must accept a new write, and are then read.
//!
//! ```text
//!   a round:  write a marker, if one is due ──▶ find one that every server has ──▶ read all keys
//!   the servers agree, and lack no item ──▶ the end        otherwise ──▶ another round, after a longer pause
//! ```
//!
//! A server that has a marker has caught up, so what it lacks is lost. Any accepted marker will do, so a
//! replica may lag. Later ones are only written because a failover can lose the first, or a server may
//! catch up only on a write. The rounds go on after a difference, because a store without one order of
//! writes may repair it later. The check `Cluster` judges the last complete one.
//!
//! The last round begins at `recovers_within`. The reads of keys do not count towards that.

use super::{
    cluster::{Alarm, Cluster, Hosts},
    drivers::{FIRST_CLIENT, Phase, RETRY_PAUSE, Task, report_foreign_value},
    invariants::InvariantCheck,
    lines::{self, Reply},
    transactions,
};
use crate::{
    base::{order::Order as _, table::Set},
    engine::{events::operations::OpOutcome, observe::trace::host_notes::HostActivity},
    protocols::prelude::*,
    vocabulary::{
        list_transactions::{FinalLists, Transaction},
        servers::{FinalItems, FinalValues, NO_RECOVERY, Traffic, Uncontacted, Unused},
    },
};
use std::collections::VecDeque;

/// The start of each marker, which is an item, or a key and its value.
const MARKER: &str = "final";
/// The number of lists that one transaction reads.
const LISTS_PER_READ: usize = 8;
/// After so many failed reads in a row, a round ends.
const FAILED_READS_MAX: u32 = 3;
const ROUND_PAUSE_MAX: Duration = Duration::from_secs(4);
/// The least time between two accepted markers. Later ones follow at doubling intervals.
const MARKER_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// A marker is identified by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    AddMarker(usize),
    SetMarker(usize),
    List,
    GetMarker(usize),
    Get(u32),
    /// With transactions, the markers have a list of their own.
    AppendMarker(usize),
    ReadMarkers,
    /// With the position of its first key.
    ReadLists(usize),
}

/// What follows an answer.
enum Next {
    Request,
    Retry,
    Round,
    End,
}

/// What one server has returned in a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Reading {
    /// In ascending order.
    items: Vec<i64>,
    /// In the order of the keys.
    values: Vec<i64>,
    /// In the order of the keys. `items` has their items too.
    lists: Vec<List<i64>>,
}

#[derive(Default)]
pub(super) struct FinalCheck {
    has_items: bool,
    has_registers: bool,
    has_lists: bool,
    /// Those that a client has tried to write.
    keys: Set<u32>,
    acknowledged_items: Set<i64>,

    began_at: Time,
    /// The time at which the last round begins.
    deadline: Time,
    /// The number of the latest marker, whether or not its write has succeeded.
    last_marker: usize,
    accepted_markers: Vec<usize>,
    next_marker_at: Time,
    /// The servers to which the driver has sent bytes.
    contacted: NodeSet,

    round: Round,
    /// The readings of the latest round that was completed.
    completed: Option<Table<NodeId, Reading>>,
    /// The latest request that has failed, with its server.
    obstacle: Option<(NodeId, String)>,
}

#[derive(Default)]
struct Round {
    is_last: bool,
    /// The number of servers that have yet to be tried for the marker.
    writers_left: usize,
    requests: VecDeque<(NodeId, Request)>,
    /// The time at which the first of those was sent.
    sent_at: Time,
    failed_reads: u32,
    /// The accepted markers that no server has lacked so far.
    common_markers: Vec<usize>,
    /// It has each server of the round.
    readings: Table<NodeId, Reading>,
}

fn marker_text(number: usize) -> String {
    format!("{MARKER}{number}")
}

impl Request {
    fn is_write(self) -> bool {
        matches!(self, Self::AddMarker(_) | Self::SetMarker(_) | Self::AppendMarker(_))
    }

    fn line(self, keys: &Set<u32>) -> String {
        match self {
            Self::AppendMarker(number) => {
                transactions::line([transactions::append_step(MARKER, &marker_text(number))])
            }
            Self::ReadMarkers => transactions::line([transactions::read_step(MARKER)]),
            Self::ReadLists(first) => {
                let keys = keys.iter().skip(first).take(LISTS_PER_READ);
                transactions::line(keys.map(|key| transactions::read_step(&lines::key_text(*key))))
            }
            Self::AddMarker(number) => format!("add {}", marker_text(number)),
            Self::SetMarker(number) => format!("set {0} {0}", marker_text(number)),
            Self::List => "list".to_owned(),
            Self::GetMarker(number) => format!("get {}", marker_text(number)),
            Self::Get(key) => format!("get {}", lines::key_text(key)),
        }
    }
}

impl FinalCheck {
    fn new(deadline: Time, hosts: &Hosts<'_>) -> Self {
        let kinds = hosts.setup().workload.asks();
        let has_lists = hosts.config.traffic == Some(Traffic::Transactions);
        let mut check = Self {
            has_items: kinds.contains(&RequestKind::Append),
            has_registers: kinds.is_empty()
                || !has_lists && kinds.iter().any(|kind| *kind != RequestKind::Append),
            has_lists,
            began_at: hosts.now(),
            deadline,
            ..Self::default()
        };
        for entry in hosts.history() {
            match (entry.operation, entry.ending) {
                (Operation::Write { key, .. } | Operation::Cas { key, .. }, _) => {
                    check.keys.insert(key);
                }
                (Operation::Append { value, .. }, Some((_, OpOutcome::Ok(_)))) => {
                    check.acknowledged_items.insert(value);
                }
                _ => {}
            }
            let transaction = hosts.custom_request::<Transaction>(entry.op);
            for (key, item) in transaction.iter().flat_map(Transaction::appends) {
                check.keys.insert(key);
                if matches!(entry.ending, Some((_, OpOutcome::Ok(_)))) {
                    check.acknowledged_items.insert(item);
                }
            }
        }
        check
    }

    pub(super) fn note_contact(&mut self, server: NodeId) {
        self.contacted = self.contacted.with(server);
    }

    fn begin_round(&mut self, servers: &[NodeId], now: Time) {
        self.round = Round {
            is_last: self.deadline <= now,
            writers_left: if self.next_marker_at <= now { servers.len() } else { 0 },
            readings: servers.iter().map(|server| (*server, Reading::default())).collect(),
            ..Round::default()
        };
        self.plan_requests();
    }

    /// Plans the write of a marker through the next server, or else the reads of the round.
    fn plan_requests(&mut self) {
        let Round { writers_left, requests, common_markers, readings, .. } = &mut self.round;
        let servers: Vec<NodeId> = readings.keys().copied().collect();
        requests.clear();
        if 0 < *writers_left {
            *writers_left -= 1;
            let writer = servers[self.last_marker % servers.len()];
            self.last_marker += 1;
            requests
                .extend(self.has_items.then_some((writer, Request::AddMarker(self.last_marker))));
            requests.extend(
                self.has_registers.then_some((writer, Request::SetMarker(self.last_marker))),
            );
            requests.extend(
                self.has_lists.then_some((writer, Request::AppendMarker(self.last_marker))),
            );
            return;
        }
        common_markers.clone_from(&self.accepted_markers);
        for &server in servers.iter().filter(|_| !common_markers.is_empty()) {
            requests.extend(self.has_items.then_some((server, Request::List)));
            requests.extend(self.has_lists.then_some((server, Request::ReadMarkers)));
            let markers = common_markers.iter().filter(|_| self.has_registers);
            requests.extend(markers.map(|number| (server, Request::GetMarker(*number))));
        }
        for &server in servers.iter().filter(|_| !common_markers.is_empty()) {
            if self.has_lists {
                let firsts = (0..self.keys.len()).step_by(LISTS_PER_READ);
                requests.extend(firsts.map(|first| (server, Request::ReadLists(first))));
            } else {
                requests.extend(self.keys.iter().map(|key| (server, Request::Get(*key))));
            }
        }
    }

    fn is_marker(&self, text: &str) -> bool {
        let number = text.strip_prefix(MARKER).and_then(|number| number.parse::<usize>().ok());
        number.is_some_and(|number| number <= self.last_marker)
    }

    /// Handles the reply to the first request of the round.
    fn read_reply(&mut self, (line, reply): (&str, &Reply), hosts: &mut Hosts<'_>) -> Next {
        let (server, request) = self.round.requests[0];
        let is_write = request.is_write();
        let Reply::Ok(text) = reply else {
            self.note_obstacle(&format!("failed: the driver {}", reply.describe()), hosts);
            if is_write {
                self.plan_requests();
                return if self.round.requests.is_empty() { Next::Round } else { Next::Request };
            }
            self.round.failed_reads += 1;
            return if self.round.failed_reads < FAILED_READS_MAX {
                Next::Retry
            } else {
                Next::Round
            };
        };
        self.round.failed_reads = 0;
        if is_write {
            self.round.requests.pop_front();
            if self.round.requests.is_empty() {
                self.accept_marker(hosts.now());
            }
            return Next::Request;
        }

        let awaited = marker_text(self.round.common_markers[0]);
        if self.has_lists {
            self.store_lists((server, request), transactions::lists_of(line, text), hosts);
        } else {
            self.store((server, request), text, hosts);
        }
        if self.round.common_markers.is_empty() {
            let outcome = format!(
                "lacked `{awaited}`, which the cluster had accepted: the driver {}",
                reply.describe()
            );
            self.note_obstacle(&outcome, hosts);
            return Next::Round;
        }
        self.round.requests.pop_front();
        if !self.round.requests.is_empty() {
            return Next::Request;
        }
        self.completed = Some(self.round.readings.clone());
        if self.may_improve(hosts.catalog().nodes.len()) { Next::Round } else { Next::End }
    }

    fn note_obstacle(&mut self, outcome: &str, hosts: &Hosts<'_>) {
        let (server, request) = self.round.requests[0];
        let name = hosts.catalog().node(server);
        self.obstacle = Some((server, format!("`{name} {}` {outcome}", request.line(&self.keys))));
    }

    fn accept_marker(&mut self, now: Time) {
        self.accepted_markers.push(self.last_marker);
        self.next_marker_at = now + now.saturating_since(self.began_at).max(MARKER_INTERVAL_MIN);
        self.round.writers_left = 0;
        self.plan_requests();
    }

    /// Stores what follows the `ok` of a read.
    fn store(&mut self, (server, request): (NodeId, Request), text: &str, hosts: &mut Hosts<'_>) {
        let words = text.split_whitespace();
        let (markers, words): (Vec<&str>, Vec<&str>) = words.partition(|it| self.is_marker(it));
        let Round { common_markers, readings, .. } = &mut self.round;
        let reading = readings.get_mut(&server).expect("the round has the server");
        match request {
            Request::GetMarker(read) => {
                common_markers.retain(|number| *number != read || text == marker_text(read));
            }
            Request::List => {
                common_markers.retain(|number| markers.contains(&marker_text(*number).as_str()));
                for word in words.into_iter().filter(|_| !common_markers.is_empty()) {
                    match lines::parse_item(word) {
                        Some(item) => reading.items.push(item),
                        None => report_foreign_value(server, word, hosts),
                    }
                }
                reading.items.order();
            }
            Request::Get(_) => {
                let value = lines::parse_value(text);
                if value.is_none() {
                    report_foreign_value(server, text, hosts);
                }
                reading.values.push(value.unwrap_or(0));
                self.discount_read(hosts.now());
            }
            _ => unreachable!("it is a write or a transaction"),
        }
    }

    fn store_lists(
        &mut self,
        (server, request): (NodeId, Request),
        lists: Vec<Vec<String>>,
        hosts: &mut Hosts<'_>,
    ) {
        let Round { common_markers, readings, .. } = &mut self.round;
        if request == Request::ReadMarkers {
            return common_markers.retain(|number| lists[0].contains(&marker_text(*number)));
        }
        let reading = readings.get_mut(&server).expect("the round has the server");
        for words in lists {
            let mut list = List::new();
            for word in words {
                match lines::parse_item(&word) {
                    Some(item) => list.push(item),
                    None => report_foreign_value(server, &word, hosts),
                }
            }
            reading.items.extend(list.iter());
            reading.lists.push(list);
        }
        reading.items.order();
        self.discount_read(hosts.now());
    }

    /// Moves the deadline by the length of a read of keys.
    fn discount_read(&mut self, now: Time) {
        let length = now.saturating_since(self.round.sent_at);
        self.deadline = self.deadline.checked_add(length).unwrap_or(Time::MAX);
    }

    /// Returns whether a further round could change the verdict on the one that is just complete.
    fn may_improve(&self, server_count: usize) -> bool {
        let mut readings = self.round.readings.values();
        let first = readings.next().expect("a round has a server");
        let lacks = |item| first.items.binary_search(item).is_err();
        1 < server_count
            && (readings.any(|other| other != first) || self.acknowledged_items.iter().any(lacks))
    }

    /// Returns the time of the next round, unless this one was the last.
    fn end_round(&mut self, now: Time) -> Option<Time> {
        self.round.requests.clear();
        let waited = now.saturating_since(self.began_at).as_nanos();
        let pause = Duration::from_nanos(waited / 4).clamp(RETRY_PAUSE, ROUND_PAUSE_MAX);
        (!self.round.is_last).then(|| (now + pause).min(self.deadline))
    }
}

/// Returns the end of `recovers_within`, which counts from the end of the workload or from a later time.
pub(super) fn deadline_after(time: Time, hosts: &Hosts<'_>) -> Time {
    let own = time.checked_add(hosts.config.settings.recovers_within).unwrap_or(Time::MAX);
    own.max(hosts.setup().end)
}

/// Sets an alarm of the final check, and lets the run last until the request that follows it has ended.
pub(super) fn continue_at(alarm: Alarm, at: Time, hosts: &mut Hosts<'_>) {
    let patience = hosts.setup().patience;
    hosts.extend_run(at.max(hosts.now()).checked_add(patience).unwrap_or(Time::MAX));
    alarm.set(Some(at), hosts);
}

impl Cluster {
    /// Begins the check, once the operator is done and no driver has work.
    pub(super) fn begin_final_check(&mut self, hosts: &mut Hosts<'_>) {
        if self.is_setting_up() {
            return self.give_up_setup(hosts);
        }
        self.admin_queue.clear();
        if let Some(obstacle) = self.operator_obstacle(hosts) {
            self.report_no_recovery(Some(obstacle), hosts);
            return self.end_run(hosts);
        }
        let is_idle = self.drivers.iter().all(|driver| driver.task.is_none());
        let Some(done_at) = self.operator.done_at.filter(|_| is_idle) else {
            return continue_at(Alarm::FinalCheck, hosts.now() + RETRY_PAUSE, hosts);
        };
        for client in self.clients() {
            hosts.take_client(client);
        }
        let deadline = deadline_after(done_at, hosts);
        self.phase = match hosts.config.traffic {
            Some(Traffic::Calls) => {
                Phase::Invariants(Box::new(InvariantCheck::new(&self.calls, hosts.now(), deadline)))
            }
            _ => Phase::FinalCheck(Box::new(FinalCheck::new(deadline, hosts))),
        };
        continue_at(Alarm::NextRequest, hosts.now(), hosts);
    }

    /// Lists the serving servers, without those that the operator, a permanent crash or a damaged disk has
    /// stopped.
    pub(super) fn expected_servers(&self, hosts: &Hosts<'_>) -> Vec<NodeId> {
        let serving = hosts.catalog().serving.iter().copied().filter(|it| !hosts.is_retired(*it));
        serving.filter(|server| self.hosts[usize::from(server.0)].is_expected_to_run()).collect()
    }

    pub(super) fn continue_final_check(&mut self, hosts: &mut Hosts<'_>) {
        let servers = self.expected_servers(hosts);
        let Phase::FinalCheck(check) = &mut self.phase else { return };
        if check.round.requests.is_empty() {
            if servers.is_empty() {
                check.round.is_last = check.deadline <= hosts.now();
                return self.proceed(Next::Round, hosts);
            }
            check.begin_round(&servers, hosts.now());
        }
        let (server, request) = check.round.requests[0];
        check.round.sent_at = hosts.now();
        let line = request.line(&check.keys);
        self.send_request(FIRST_CLIENT, Task::FinalCheck, (server, &line), hosts);
    }

    pub(super) fn read_final_answer(&mut self, exchange: (&str, &Reply), hosts: &mut Hosts<'_>) {
        let Phase::FinalCheck(check) = &mut self.phase else { return };
        let next = check.read_reply(exchange, hosts);
        self.proceed(next, hosts);
    }

    fn proceed(&mut self, next: Next, hosts: &mut Hosts<'_>) {
        let Phase::FinalCheck(check) = &mut self.phase else { return };
        let at = match next {
            Next::Request => Some(hosts.now()),
            Next::Retry => Some(hosts.now() + RETRY_PAUSE),
            Next::Round => check.end_round(hosts.now()),
            Next::End => None,
        };
        match at {
            Some(at) => continue_at(Alarm::NextRequest, at, hosts),
            None => self.end_final_check(hosts),
        }
    }

    /// Reports the last complete round, or that there was none, and ends the run.
    fn end_final_check(&mut self, hosts: &mut Hosts<'_>) {
        let Phase::FinalCheck(check) = std::mem::replace(&mut self.phase, Phase::Over) else {
            unreachable!("only a round ends the check")
        };
        match &check.completed {
            None => self.report_no_recovery(check.obstacle, hosts),
            Some(readings) => {
                for (server, reading) in readings {
                    self.report_reading(&check, (*server, reading), hosts);
                }
                if let Some(reason) = self.describe_stopped_writes(hosts) {
                    self.stop_without_verdict(&reason, hosts);
                }
            }
        }
        self.warn_of_unread_servers(hosts);
        self.end_run(hosts);
    }

    fn report_reading(
        &self,
        check: &FinalCheck,
        (server, reading): (NodeId, &Reading),
        hosts: &mut Hosts<'_>,
    ) {
        let items = FinalItems { items: reading.items.iter().copied().collect() };
        let keys = check.keys.iter().copied().collect();
        let values = FinalValues { keys, values: reading.values.iter().copied().collect() };
        hosts.note(server, "is read by the final check", |facts| {
            if check.has_lists {
                let keys = values.keys.clone();
                facts.emit_custom(&FinalLists { keys, lists: reading.lists.clone().into() });
            }
            if check.has_items || check.has_lists {
                facts.emit_custom(&items);
            }
            if check.has_registers {
                facts.emit_custom(&values);
            }
        });
        if !check.contacted.contains(server) {
            let has_received = self.hosts[usize::from(server.0)].has_received;
            hosts.note(server, "has got nothing from the driver of the final check", |facts| {
                facts.emit_custom(&Uncontacted {});
                if !has_received {
                    facts.emit_custom(&Unused {});
                }
            });
        }
    }

    fn warn_of_unread_servers(&self, hosts: &Hosts<'_>) {
        let expected = self.expected_servers(hosts);
        for server in hosts
            .catalog()
            .serving
            .iter()
            .filter(|server| !expected.contains(server) && !hosts.is_retired(**server))
        {
            let name = hosts.catalog().node(*server);
            self.run.warn(&format!(
                "a run has ended with {name} down, after a permanent crash or a fault of its disk, so \
                 the final check has not read it"
            ));
        }
    }

    /// Returns whether a fault has left a server down for good, or with a damaged disk.
    pub(super) fn has_lost_server(&mut self, hosts: &mut Hosts<'_>) -> bool {
        (0..self.server_count() as u16).map(NodeId).any(|node| {
            let is_down = !self.host(node.into()).is_expected_to_run() && !hosts.is_retired(node);
            is_down || hosts.has_damaged_disk(node)
        })
    }

    pub(super) fn report_no_recovery(
        &mut self,
        obstacle: Option<(NodeId, String)>,
        hosts: &mut Hosts<'_>,
    ) {
        let (server, reason) = obstacle.unwrap_or((NodeId(0), "no serving server runs".to_owned()));
        let latest = self.hosts.iter().find_map(|host| host.suspects.latest());
        if let Some(refusal) = latest.map(ToString::to_string).or(self.exit_after_refusal.take()) {
            let reason = format!("{refusal}, and then the cluster has not recovered: {reason}");
            return self.stop_without_verdict(&reason, hosts);
        }
        let explained = self.has_lost_server(hosts);
        let fields = [("reason", reason.into()), ("explained", explained.into())];
        hosts.note(server, "fails the final check", |facts| facts.emit_event(NO_RECOVERY, &fields));
        let output = self.host(server.into()).tail.excerpt_of_outage();
        hosts.record(server.into(), || HostActivity::Failed { output });
    }
}

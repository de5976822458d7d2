//! One run of a cluster: its hosts, and what each event of the engine means for them.
//!
//! ```text
//!   Changed ──▶ stop or boot a server      Arrived · Lost · Synced ──▶ a step of one host
//!   Request ──▶ a line to a driver         Alarm ──▶ threads, TCP, a silent driver, or the next phase
//! ```

use super::{
    Servers,
    calls::CallRecord,
    drivers::{Driver, FIRST_CLIENT, Phase, Task},
    environment,
    evidence::ValueFinder,
    log_events::Pattern,
    operator::Operator,
    processes::Host,
    transactions::pause_of_driver,
};
use crate::{
    base::ids::ClientId,
    engine::{
        api::host_tracer::{Body, HostAction, Segment},
        hosts::{self, HostEvent, Parcel},
        network::Endpoint,
    },
    protocols::{blocks::traced::TracedRun, prelude::*},
    vocabulary::servers::Traffic,
};
use std::collections::{BTreeMap, VecDeque};

const DRIVERS_CHOICE: &str = "random bytes of drivers";

pub(super) type Hosts<'a> = hosts::Hosts<'a, Servers>;

pub(super) struct Cluster {
    pub(super) run: TracedRun,
    /// The servers, and then the drivers, so that an endpoint is an index.
    pub(super) hosts: Vec<Host>,
    pub(super) drivers: Vec<Driver>,
    pub(super) patterns: Vec<Pattern>,
    pub(super) phase: Phase,
    /// The names of the requests `admin NAME` that wait for a driver, each with its server.
    pub(super) admin_queue: VecDeque<(NodeId, &'static str)>,
    /// By the numbers of their parcels.
    pub(super) in_flight: BTreeMap<u32, Segment>,
    pub(super) segments_sent: u32,
    /// It completes "the driver …".
    pub(super) last_write_error: Option<String>,
    /// The latest exit of a supervised server that a refused call may explain, in words.
    pub(super) exit_after_refusal: Option<String>,
    pub(super) calls: Table<OpId, CallRecord>,
    pub(super) finder: ValueFinder,
    pub(super) operator: Operator,
    /// It decides the drivers' random bytes, and their pauses within transactions.
    pub(super) draw_of_drivers: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Alarm {
    Threads(Endpoint),
    Tcp(Endpoint),
    Patience(ClientId),
    /// The next request of the setup or of the final check.
    NextRequest,
    /// The end of the workload.
    FinalCheck,
    /// With its index in `admin_at`.
    Admin(u16),
    Operator,
}

impl Alarm {
    pub(super) fn set(self, at: Option<Time>, hosts: &mut Hosts<'_>) {
        let (kind, index) = match self {
            Self::Threads(host) => (0, host.0),
            Self::Tcp(host) => (1, host.0),
            Self::Patience(client) => (2, client.0),
            Self::NextRequest => (3, 0),
            Self::FinalCheck => (4, 0),
            Self::Admin(index) => (5, index),
            Self::Operator => (6, 0),
        };
        hosts.set_alarm(kind << 16 | u32::from(index), at);
    }

    fn of(number: u32) -> Self {
        let index = number as u16;
        match number >> 16 {
            0 => Self::Threads(Endpoint(index)),
            1 => Self::Tcp(Endpoint(index)),
            2 => Self::Patience(ClientId(index)),
            3 => Self::NextRequest,
            4 => Self::FinalCheck,
            5 => Self::Admin(index),
            _ => Self::Operator,
        }
    }
}

impl Cluster {
    pub(super) fn new(hosts: &mut Hosts<'_>) -> Self {
        let config = hosts.config;
        let clients = hosts.setup().workload.clients();
        let specs = environment::hosts(config, clients, hosts.setup().patience);
        for spare in config.settings.spare_indexes().into_iter().map(|it| NodeId(it as u16)) {
            hosts.retire(spare);
            hosts.halt(spare);
        }
        let serving = hosts.catalog().serving.iter().filter(|server| !hosts.is_retired(**server));
        let phase = Phase::Setup(serving.map(|server| (*server, None)).collect());
        Self {
            run: config.program().begin_cluster_run(&mut hosts.node(NodeId(0)), &specs),
            hosts: specs.into_iter().map(Host::new).collect(),
            drivers: vec![Driver::default(); clients.into()],
            patterns: config.settings.patterns(),
            phase,
            admin_queue: VecDeque::new(),
            in_flight: BTreeMap::new(),
            segments_sent: 0,
            last_write_error: None,
            exit_after_refusal: None,
            calls: Table::new(),
            finder: ValueFinder::default(),
            operator: Operator::default(),
            draw_of_drivers: hosts.draw(DRIVERS_CHOICE, Topic::NONE, u32::MAX.into()),
        }
    }

    pub(super) fn server_count(&self) -> usize {
        self.hosts.len() - self.drivers.len()
    }

    /// Returns the server of a host, or else its client.
    pub(super) fn owner(&self, host: Endpoint) -> Result<NodeId, ClientId> {
        match usize::from(host.0).checked_sub(self.server_count()) {
            None => Ok(NodeId(host.0)),
            Some(client) => Err(ClientId(client as u16)),
        }
    }

    pub(super) fn handle(&mut self, hosts: &mut Hosts<'_>) {
        if matches!(self.phase, Phase::Over) {
            return;
        }
        match hosts.event {
            HostEvent::Started => self.start_drivers(hosts),
            HostEvent::Changed(node) => {
                self.follow_engine(node.into(), hosts);
                Alarm::Threads(node.into()).set(Some(hosts.now()), hosts);
            }
            HostEvent::Request(op, node) => self.begin_operation(op, node, hosts),
            HostEvent::Arrived(parcel) => {
                let segment = self.take_segment(parcel);
                self.follow_engine(parcel.to, hosts);
                self.slow_down_driver(parcel, hosts);
                let sent_before = self.segments_sent;
                self.step(parcel.to, HostAction::Receive(&segment), hosts);
                // A host that has forgotten the connection passes nothing to its program.
                if !self.has_sent_reset_since(sent_before) {
                    self.note_segment(parcel, &segment, false, hosts);
                    self.note_contact(parcel, &segment);
                    if segment.is_acknowledged_implicitly() && hosts.cuts_way_back(parcel) {
                        self.follow_engine(parcel.from, hosts);
                        self.step(parcel.from, HostAction::TakeBack(&segment), hosts);
                    }
                }
            }
            HostEvent::Lost(parcel) => {
                let segment = self.take_segment(parcel);
                self.note_segment(parcel, &segment, true, hosts);
                self.follow_engine(parcel.from, hosts);
                self.step(parcel.from, HostAction::TakeBack(&segment), hosts);
                if let Some(answered) = &segment.answered {
                    self.follow_engine(parcel.to, hosts);
                    self.step(parcel.to, HostAction::TakeBack(answered), hosts);
                }
            }
            HostEvent::Synced(node) => self.finish_sync(node, hosts),
            HostEvent::Alarm(number) => self.ring(Alarm::of(number), hosts),
            HostEvent::Chaos(_) => unreachable!("the engine injects the faults"),
        }
    }

    /// Lets a driver that runs a transaction pause before it handles a segment.
    fn slow_down_driver(&mut self, parcel: Parcel, hosts: &Hosts<'_>) {
        let Err(client) = self.owner(parcel.to) else { return };
        let task = &self.drivers[usize::from(client.0)].task;
        if hosts.config.traffic == Some(Traffic::Transactions)
            && matches!(task, Some((Task::Operation(_), _)))
            && self.host(parcel.to).ready_at <= hosts.now()
        {
            let pause = pause_of_driver(self.draw_of_drivers, parcel.number);
            self.host(parcel.to).ready_at = hosts.now() + pause;
        }
    }

    fn take_segment(&mut self, parcel: Parcel) -> Segment {
        self.in_flight.remove(&parcel.number).expect("a parcel ends its way once")
    }

    fn has_sent_reset_since(&self, number: u32) -> bool {
        let later = number + 1..=self.segments_sent;
        later.filter_map(|it| self.in_flight.get(&it)).any(|it| matches!(it.body, Body::Reset))
    }

    fn note_segment(
        &mut self,
        parcel: Parcel,
        segment: &Segment,
        is_lost: bool,
        hosts: &mut Hosts<'_>,
    ) {
        if let Ok(to) = self.owner(parcel.to) {
            let from = parcel.from;
            let evidence = &mut self.hosts[usize::from(from.0)].evidence;
            evidence.note_segment((from, to), segment, is_lost, &self.finder, hosts);
        }
    }

    /// Notes a segment that has reached its host.
    fn note_contact(&mut self, parcel: Parcel, segment: &Segment) {
        let (Ok(server), Body::Data(..)) = (self.owner(parcel.to), &segment.body) else { return };
        self.host(parcel.to).has_received = true;
        let is_from_checker = parcel.from == self.host_of(FIRST_CLIENT);
        if let (Phase::FinalCheck(check), true) = (&mut self.phase, is_from_checker) {
            check.note_contact(server);
        }
    }

    fn ring(&mut self, alarm: Alarm, hosts: &mut Hosts<'_>) {
        match alarm {
            Alarm::Threads(host) => self.run_threads(host, hosts),
            Alarm::Tcp(host) => {
                self.follow_engine(host, hosts);
                self.step(host, HostAction::Expire, hosts);
            }
            Alarm::Patience(client) => self.restart_silent_driver(client, hosts),
            Alarm::NextRequest => self.send_next_request(hosts),
            Alarm::FinalCheck => self.begin_final_check(hosts),
            Alarm::Admin(index) => self.begin_timed_admin(index, hosts),
            Alarm::Operator => self.continue_operator(hosts),
        }
    }

    /// Ends the run. Returns the reason if it proves nothing.
    pub(super) fn finish(mut self) -> Option<String> {
        let reason = self.compare_folders();
        self.run.finish();
        reason
    }
}

//! The edges from a system's steps to the faults that hit them.
//!
//! ```text
//!   an execution ──▶ its node            a failed or slow action ──▶ its target and its messages
//!   a late, repeated or missing message ──▶ the components on its way
//!   a stale answer or a lost commit ──▶ its database
//! ```
//!
//! The elections, restores and gaps of those components count as their faults.

use super::{
    SystemGraph,
    activity::{Event, kind_of, role_of},
};
use crate::{
    base::ids::OpId,
    engine::{events::named::EventValue, observe::work::Input},
    report::causality::{
        faults::{Fault, FaultKind, Period},
        prelude::*,
    },
    vocabulary::blueprint::{
        architecture::{ComponentKind, LinkKind, Occasion},
        events::EventKind,
    },
};

/// A message that is lost this soon after an attempt began is taken for its request or response.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(100);
/// The number of a component's faults that may explain its election or restore.
const EARLIER_FAULTS_MAX: usize = 3;
/// The number of a busy node's open actions that are followed.
const OCCUPANTS_MAX: usize = 2;

impl SystemGraph<'_> {
    pub(super) fn interruptions(&self, step: Vertex) -> Vec<Edge> {
        let activity = self.activity;
        match step {
            Vertex::Start(index) => {
                [self.execution_faults(index), self.input_faults(index)].concat()
            }
            Vertex::End(index) if self.has_gone_wrong(step) => self.execution_faults(index),
            Vertex::Action(place) => {
                let lost = activity.versions_of(place).take(1).flat_map(|it| self.loss_of(it));
                let reset = self.cause_of_reset(place);
                self.attempt_faults(place).into_iter().chain(reset).chain(lost).collect()
            }
            Vertex::Event(index) => match activity.events[index] {
                Event { kind: EventKind::Elected | EventKind::Restored, node, at, .. } => {
                    let mut edges = self.role_faults(role_of(activity.run, node), Time::ZERO..=at);
                    edges.split_off(edges.len().saturating_sub(EARLIER_FAULTS_MAX))
                }
                _ => self.loss_of(index),
            },
            Vertex::Call(index) => {
                let call = &activity.run.history[index];
                self.client_faults(call.op, call.invoked_at..=self.horizon)
            }
            Vertex::Fault(index) if self.faults.all[index].is_consequence() => {
                self.faults.edges(&self.faults.all[index])
            }
            Vertex::Busy(node, at) => {
                let open = activity.open_actions(node, at).take(OCCUPANTS_MAX);
                open.map(|place| EdgeKind::WaitsFor.to(Vertex::Action(place))).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the faults that explain a stale answer, a wrong view or a missing effect.
    pub(super) fn witness_interruptions(&self) -> Vec<Edge> {
        let activity = self.activity;
        let run = activity.run;
        let mut edges = Vec::new();

        if let Some((place, version)) = self.cause.race {
            let event = &activity.events[version];
            let read = activity.action(place);
            if !read.is_write() && event.at < activity.served_at(place) {
                edges.extend(self.outages(role_of(run, event.node), event.at..=read.start.at));
            }
        }
        for view in self.cited_views() {
            edges.extend(self.path_outages(role_of(run, view), Time::ZERO..=Time::MAX));
        }
        edges.extend(self.written_versions().into_iter().flat_map(|it| self.loss_of(it)));

        // A handler that did not finish explains a missing effect by itself.
        let executions = || self.awaited().iter().flat_map(|it| activity.of_request(Some(*it)));
        if !executions().any(|index| self.has_gone_wrong(Vertex::End(*index))) {
            let places = executions().flat_map(|index| activity.places(*index));
            edges.extend(places.flat_map(|place| self.output_faults(place)));
            edges.extend(self.absent_consumers());
        }
        edges
    }

    /// Returns what kept the subscribers of a cited event, or the workers that poll a cited row, away.
    fn absent_consumers(&self) -> Vec<Edge> {
        let activity = self.activity;
        let since = self.citations.first().map_or(Time::ZERO, |first| first.citation.at);
        let mut edges = Vec::new();
        for step in self.unhandled() {
            let Vertex::Unhandled { consumer, .. } = step else { continue };
            edges.extend(self.path_outages(consumer.as_str(), since..=Time::MAX));
        }

        if self.is_waiting && self.cause.race.is_none() && !self.cited.is_empty() {
            let mut nodes = Set::new();
            let loops = activity.executions.iter().enumerate().filter(|(_, it)| it.is_loop());
            let last = loops.rev().filter(|(_, execution)| nodes.insert(execution.node));
            let ends = last.map(|(index, _)| Vertex::End(index));
            let stopped = ends.filter(|end| self.has_gone_wrong(*end));
            edges.extend(stopped.map(|end| EdgeKind::SharedState.to(end)));
        }
        edges
    }

    pub(super) fn execution_faults(&self, index: usize) -> Vec<Edge> {
        let execution = &self.activity.executions[index];
        let period = execution.start.at..=self.activity.end_of(execution);
        let faults = self.faults.at(execution.node, period);
        let local = faults.filter(|(_, fault)| !fault.is_partition() && self.can_matter(fault));
        local.map(|(vertex, _)| EdgeKind::InterruptedBy.to(vertex)).collect()
    }

    fn can_matter(&self, fault: &Fault<'_>) -> bool {
        let run = self.activity.run;
        let kind = || kind_of(run, fault.nodes[0]);
        let reads_clock = || {
            let own = (role_of(run, fault.nodes[0]), Occasion::ClockJump);
            let mut caveats = run.catalog.architecture().into_iter().flat_map(|it| &it.caveats);
            caveats.any(|caveat| (caveat.role, caveat.occasion) == own)
        };
        let has_program = || run.catalog.blueprint().is_some_and(|it| it.code.has_program());
        match fault.kind {
            _ if self.horizon < fault.entry.at => false,
            // A service keeps nothing on its disk.
            FaultKind::Disk => kind() != Some(ComponentKind::Service),
            // Any program may read its clock, but a race needs no further explanation.
            FaultKind::Clock if kind() == Some(ComponentKind::Service) => {
                reads_clock() || has_program() && self.cause.race.is_none()
            }
            _ => true,
        }
    }

    /// Returns the faults that made the input of an execution arrive again or late.
    fn input_faults(&self, index: usize) -> Vec<Edge> {
        let activity = self.activity;
        let run = activity.run;
        let execution = &activity.executions[index];
        let role = role_of(run, execution.node);
        let start = execution.start.at;
        let has_path = matches!(execution.input, Input::Event | Input::Job | Input::Webhook);

        let Some(previous) = activity.previous_delivery(index).map(|it| &activity.executions[it])
        else {
            let sent = activity.sender(index).map(|place| activity.action(place).start.at);
            let late = sent.filter(|sent| has_path && *sent + LONG <= start);
            return late.map(|sent| self.path_outages(role, sent..=start)).unwrap_or_default();
        };

        if !has_path {
            let faults = |request| self.client_faults(request, previous.start.at..=start);
            return execution.request().map(faults).unwrap_or_default();
        }
        if activity.crash_of(previous).is_some() {
            return Vec::new();
        }

        // The acknowledgement may have been lost.
        let end = activity.end_of(previous).min(start);
        let mut edges = self.path_outages(role, previous.start.at..=start);
        for peer in path_to(run, role) {
            edges.extend(self.message_faults(previous.node, peer, end..=end + ROUND_TRIP_MAX));
        }
        edges
    }

    /// Returns what kept an action from getting its answer in time.
    fn attempt_faults(&self, place: Place) -> Vec<Edge> {
        let activity = self.activity;
        let execution = &activity.executions[place.execution];
        let performed = activity.action(place);
        let from = performed.start.at;
        let to = performed.end().min(activity.end_of(execution));
        // A refusal or a wait for a lock is an answer, which no fault of the target explains.
        let is_slow = from + LONG <= to && performed.blocked.is_none();
        let Some(target) =
            performed.action.target.filter(|_| is_slow || !performed.retries.is_empty())
        else {
            return Vec::new();
        };

        let role = role_of(activity.run, target);
        let last = if performed.retries.is_empty() { to } else { from + ROUND_TRIP_MAX };
        let mut edges = self.outages(role, from..=to);
        edges.extend(self.message_faults(execution.node, role, from..=last));

        let is_queued = kind_of(activity.run, target) == Some(ComponentKind::Service)
            && activity.receivers(place).all(|it| to <= activity.executions[it].start.at);
        if edges.is_empty() && is_queued {
            let at = to.min(activity.run.end.end);
            edges.push(EdgeKind::WaitsFor.to(Vertex::Busy(target, at)));
        }
        edges
    }

    /// Returns the crash that closed the connection on which an action failed: the last one of its
    /// database, if the node has heard nothing from there between that crash and the action.
    fn cause_of_reset(&self, place: Place) -> Option<Edge> {
        let run = self.activity.run;
        let statement = self.activity.action(place);
        let role = role_of(run, statement.action.target.filter(|_| statement.is_reset)?);
        let (vertex, crash) = self.faults.lasting().rfind(|(_, fault)| {
            fault.is_crash() && fault.entry.at <= statement.end() && self.hits_role(fault, role)
        })?;

        let link = (statement.start.node.into(), crash.entry.who);
        let has_reconnected = run.entries.iter().any(|entry| {
            (crash.until..statement.start.at).contains(&entry.at)
                && (entry.kind, (entry.who, entry.peer)) == (TraceKind::Deliver, link)
        });
        (!has_reconnected).then(|| EdgeKind::InterruptedBy.to(vertex))
    }

    /// Returns the faults on the way of each message of an action that arrived late or never.
    fn output_faults(&self, place: Place) -> Vec<Edge> {
        let activity = self.activity;
        let sent = activity.action(place);
        let handlers =
            activity.run.catalog.blueprint().into_iter().flat_map(|it| &it.code.handlers);

        let mut edges = Vec::new();
        for handler in handlers.filter(|handler| sent.action.starts.contains(&handler.name)) {
            let mut receivers = activity.receivers(place).map(|index| &activity.executions[index]);
            let first = receivers.find(|receiver| receiver.name == handler.name);
            let arrival = first.map_or(Time::MAX, |receiver| receiver.start.at);
            if sent.start.at + LONG <= arrival {
                edges.extend(self.path_outages(handler.service.as_str(), sent.start.at..=arrival));
            }
        }
        edges
    }

    /// If no surviving log has the commit of an event, returns the later faults of its database.
    fn loss_of(&self, index: usize) -> Vec<Edge> {
        let event = &self.activity.events[index];
        let commit = event.version.as_ref().and_then(|version| version.commit.as_ref());
        match commit.is_some_and(|commit| !self.activity.logs.contains(commit)) {
            true => self.outages(role_of(self.activity.run, event.node), event.at..=Time::MAX),
            false => Vec::new(),
        }
    }

    /// Returns the faults of the messages between a client and the system.
    fn client_faults(&self, request: OpId, period: Period) -> Vec<Edge> {
        let faults = self.faults.of_messages(period);
        let own = faults.filter(|(_, it)| self.activity.run.operation(it.entry) == Some(request));
        own.map(|(vertex, _)| EdgeKind::InterruptedBy.to(vertex)).collect()
    }

    fn message_faults(&self, caller: NodeId, callee: &str, period: Period) -> Vec<Edge> {
        let own = self.faults.of_messages(period).filter(|(_, fault)| {
            (fault.nodes.contains(&caller) && self.hits_role(fault, callee))
                && !fault.is_consequence()
        });
        own.map(|(vertex, _)| EdgeKind::InterruptedBy.to(vertex)).collect()
    }

    fn hits_role(&self, fault: &Fault<'_>, role: &str) -> bool {
        fault.nodes.iter().any(|node| role_of(self.activity.run, *node) == role)
            && self.can_matter(fault)
    }

    fn role_faults(&self, role: &str, period: Period) -> Vec<Edge> {
        let faults = self.faults.lasting().filter(|(_, fault)| fault.overlaps(&period));
        let own = faults.filter(|(_, fault)| self.hits_role(fault, role));
        own.map(|(vertex, _)| EdgeKind::InterruptedBy.to(vertex)).collect()
    }

    /// Returns the faults of a component during a period, and the events in which it may have lost data.
    fn outages(&self, role: &str, period: Period) -> Vec<Edge> {
        let run = self.activity.run;
        let may_lose_data = |event: &Event| match event.kind {
            _ if role_of(run, event.node) != role || *period.end() < event.at => false,
            EventKind::Restored | EventKind::Gap => true,
            EventKind::OffsetReset | EventKind::PollTimeout => {
                Time::ZERO < *period.start() && period.contains(&event.at)
            }
            // A new leader can lack what an earlier one had, and a single replica only restarts.
            EventKind::Elected => {
                1 < run.catalog.nodes_of(event.owner).map_or(0, |nodes| nodes.len())
                    && event.get("term".into()) != Some(&EventValue::Int(1))
            }
            _ => false,
        };
        let events = self.events(&may_lose_data).map(|event| EdgeKind::RemovedBy.to(event));
        events.chain(self.role_faults(role, period.clone())).collect()
    }

    fn path_outages(&self, consumer: &str, period: Period) -> Vec<Edge> {
        let roles = path_to(self.activity.run, consumer).into_iter();
        roles.flat_map(|role| self.outages(role, period.clone())).collect()
    }
}

/// Returns the roles of a consumer and of the components that carry messages to it. The consumer of a
/// queue's jobs may be given as the queue.
fn path_to(run: &Run, consumer: &str) -> Vec<&'static str> {
    let Some(architecture) = run.catalog.architecture() else { return Vec::new() };
    let components = &architecture.components;
    let mut path: Vec<usize> =
        (0..components.len()).filter(|index| components[*index].role == consumer).collect();
    let workers = architecture.links.iter().filter(|link| {
        path.contains(&link.from) && components[link.from].kind == ComponentKind::Queue
    });
    path.extend(workers.map(|link| link.to).collect::<Vec<_>>());
    let mut next = 0;
    while let Some(&to) = path.get(next) {
        for link in architecture.links.iter().filter(|link| link.to == to) {
            let is_message =
                matches!(link.kind, LinkKind::Feed | LinkKind::Subscription | LinkKind::Webhook);
            if is_message
                && components[link.from].kind != ComponentKind::Service
                && !path.contains(&link.from)
            {
                path.push(link.from);
            }
        }
        next += 1;
    }
    path.into_iter().map(|index| components[index].role).collect()
}

//! The processes of each host: their boots, their steps and their output.
//!
//! ```text
//!   a step ──▶ segments to the network · lines to the log or to a client · the time of the next step
//! ```

use super::{
    STALL_STEP, STEPS, SegmentType, assertions,
    cluster::{Alarm, Cluster, Hosts},
    drivers::{Phase, Task},
    evidence::Evidence,
    log_events::LogLine,
    log_limit::{Admission, LINES_PER_RUN_MAX, LINES_PER_SECOND_MAX, LogLimit},
    output_tail::OutputTail,
    sites,
    suspects::Suspects,
};
use crate::{
    base::{
        digest::digest,
        text::sanitize::{sanitize, sanitize_lines},
    },
    engine::{
        api::{
            host_tracer::{
                Body, HostAction, HostClocks, HostReport, HostSpec, HostStep, Line, Segment, Stream,
            },
            tracer::{CallOutcome, Interruption},
        },
        faults::script::operation_topic,
        hosts::Parcel,
        network::Endpoint,
        observe::trace::host_notes::HostActivity,
        sim::{cancel::RunCancelled, limits::MemoryLimit},
        storage::disk::FileTree,
    },
    protocols::{blocks::traced::TracedRun, prelude::*},
    vocabulary::servers::Traffic,
};

/// The number of characters that a message quotes of a line.
const QUOTED_MAX: usize = 300;
/// The same for a trace.
const TRACED_MAX: usize = 2_000;
/// A boot takes up to this long. Servers that start at one instant would seed their timeouts alike.
const BOOT_NANOS_BOUND: u64 = 10_000_000;

#[expect(clippy::struct_excessive_bools, reason = "independent facts about the host")]
pub(super) struct Host {
    spec: HostSpec,
    /// The incarnation of its node that it has last booted.
    incarnation: Option<u16>,
    /// Whether the engine's latest crash of its node has been carried out.
    is_stopped: bool,
    is_running: bool,
    /// Whether its program has ended by itself, and has not been started again.
    pub(super) has_exited: bool,
    pub(super) has_hung: bool,
    /// The number of its supervised exits during the final check.
    pub(super) late_exits: u32,
    /// Whether any host has sent it bytes.
    pub(super) has_received: bool,
    /// No thread runs before this time.
    pub(super) ready_at: Time,
    /// The settings that the operator has changed, in order.
    pub(super) variables: Vec<(String, String)>,
    unfinished_syncs: u32,
    pub(super) tail: OutputTail,
    log_limit: LogLimit,
    pub(super) suspects: Suspects,
    pub(super) evidence: Evidence,
}

impl Host {
    pub(super) fn new(spec: HostSpec) -> Self {
        Self {
            spec,
            incarnation: None,
            is_stopped: true,
            is_running: false,
            has_exited: false,
            has_hung: false,
            late_exits: 0,
            has_received: false,
            ready_at: Time::ZERO,
            variables: Vec::new(),
            unfinished_syncs: 0,
            tail: OutputTail::default(),
            log_limit: LogLimit::default(),
            suspects: Suspects::default(),
            evidence: Evidence::default(),
        }
    }

    /// Returns `false` if a fault keeps it down.
    pub(super) fn is_expected_to_run(&self) -> bool {
        self.is_running || self.has_exited
    }

    /// Returns the refusal that may explain its failure, as a further line of an error.
    pub(super) fn last_refusal(&self) -> String {
        let describe = |refusal| format!("\nin {}, {refusal}", self.describe());
        self.suspects.latest().map(describe).map(|text| sanitize_lines(&text)).unwrap_or_default()
    }

    /// Returns its last lines, as further lines of an error.
    pub(super) fn last_output(&self) -> String {
        let lines = self.tail.last_lines();
        if lines.is_empty() {
            return format!("\n{} has printed nothing", self.describe());
        }
        format!("\nthe last output of {}:\n{}", self.describe(), lines.join("\n"))
    }

    pub(super) fn describe(&self) -> String {
        let kind = if self.spec.is_driver { "driver of" } else { "server" };
        format!("the {kind} {}", self.spec.name)
    }
}

/// Returns the start of a line.
pub(super) fn quoted(text: &str) -> String {
    start_of(text.trim(), QUOTED_MAX)
}

fn start_of(text: &str, length_max: usize) -> String {
    let start: String = text.chars().take(length_max).collect();
    sanitize(&start.replace('\t', "    ").replace('\0', "\\0"))
}

impl Cluster {
    pub(super) fn host(&mut self, host: Endpoint) -> &mut Host {
        &mut self.hosts[usize::from(host.0)]
    }

    /// Stops or boots a server's process, if the engine has crashed or booted its node.
    pub(super) fn follow_engine(&mut self, host: Endpoint, hosts: &mut Hosts<'_>) {
        let Ok(node) = self.owner(host) else { return };
        let state = hosts.node_state(node);
        if self.host(host).incarnation == Some(state.incarnation) {
            return;
        }
        if !std::mem::replace(&mut self.host(host).is_stopped, true) {
            let unfinished =
                self.hosts[usize::from(host.0)].evidence.unfinished_calls(&self.finder);
            hosts.record(host, || HostActivity::Crashed { unfinished });
            self.hosts.iter_mut().for_each(|sender| sender.evidence.forget_segments_to(node));
            self.stop(host, state.has_lost_power, hosts);
        }
        // A segment of the dying process may have triggered a further crash.
        if !state.is_down && state == hosts.node_state(node) {
            self.host(host).incarnation = Some(state.incarnation);
            self.host(host).is_stopped = false;
            if let Some(prepared) = &self.host(host).spec.prepared {
                hosts.node(node).install_files(&prepared.files);
            }
            let files = hosts.read_tree(node);
            self.boot(host, &files, hosts);
        }
    }

    pub(super) fn boot(&mut self, host: Endpoint, files: &FileTree, hosts: &mut Hosts<'_>) {
        let node = self.owner(host).ok();
        let draw = node.map_or(0, |node| TracedRun::draw_model(&mut hosts.node(node)).draw());
        let nanos = digest(&(draw, host.0)).fold.short() % BOOT_NANOS_BOUND;
        let state = self.host(host);
        state.is_running = true;
        state.ready_at = hosts.now() + Duration::from_nanos(nanos);
        state.has_exited = false;
        state.tail.begin_boot();
        let variables = &state.variables.clone();
        let salt = if node.is_some() { 0 } else { self.draw_of_drivers };
        self.step(host, HostAction::Boot { files, draw, salt, variables }, hosts);
    }

    pub(super) fn stop(&mut self, host: Endpoint, has_lost_power: bool, hosts: &mut Hosts<'_>) {
        let state = self.host(host);
        state.is_running = false;
        state.unfinished_syncs = 0;
        state.evidence.end_process();
        self.step(host, HostAction::Stop { has_lost_power }, hosts);
    }

    pub(super) fn run_threads(&mut self, host: Endpoint, hosts: &mut Hosts<'_>) {
        self.follow_engine(host, hosts);
        let Host { is_running, ready_at, .. } = *self.host(host);
        if !is_running {
            return;
        }
        if hosts.now() < ready_at {
            return Alarm::Threads(host).set(Some(ready_at), hosts);
        }
        let mut holds_file_calls = false;
        if let Ok(node) = self.owner(host) {
            if hosts.is_held_by_pause(node) {
                return;
            }
            self.host(host).ready_at = hosts.now() + hosts.slowdown(node);
            holds_file_calls = hosts.holds_file_calls_until(node).is_some();
        }
        self.step(host, HostAction::Run { holds_file_calls }, hosts);
    }

    pub(super) fn finish_sync(&mut self, node: NodeId, hosts: &mut Hosts<'_>) {
        self.follow_engine(node.into(), hosts);
        let state = self.host(node.into());
        // The process may have ended at the same instant.
        if 0 < state.unfinished_syncs {
            state.unfinished_syncs -= 1;
            state.evidence.note_finished_sync();
            self.step(node.into(), HostAction::FinishSync, hosts);
        }
    }

    /// Performs a step of a host, and carries out what it has done.
    pub(super) fn step(&mut self, host: Endpoint, action: HostAction<'_>, hosts: &mut Hosts<'_>) {
        if matches!(self.phase, Phase::Over) {
            return;
        }
        let node = self.owner(host).ok();
        let index = usize::from(host.0);
        let step = HostStep { host: index, clocks: hosts.clocks(host), action };
        let Host { unfinished_syncs, evidence, .. } = &mut self.hosts[index];
        let finder = &self.finder;
        let (report, interruption) = self.run.perform_on_host(step, &mut |call| {
            let Some(node) = node else { return Ok(CallOutcome::Done) };
            *unfinished_syncs += u32::from(call.is_sync());
            let result = hosts.call_disk(node, call);
            if result == Ok(CallOutcome::Done) || call.is_sync() {
                evidence.note_call(node, call, finder, hosts);
                sites::note_file_call(node, call, hosts);
            }
            result
        });

        self.set_alarms(host, &report, hosts);
        let HostReport { segments, lines, crashes, stalled_call, opened_files, .. } = report;
        if let Some(refusals) = report.refusals {
            self.host(host).suspects.update(refusals, hosts.now());
        }
        if let Some(calls) = report.waiting_calls {
            self.host(host).evidence.note_waiting_calls(calls);
        }
        if let Some(node) = node {
            hosts.note_opened_files(node, &opened_files);
            self.run.note_private_files(&mut hosts.node(node));
        }
        for segment in segments {
            self.send(host, segment, hosts);
        }
        for line in lines {
            self.read_line(host, &line, interruption.is_some(), hosts);
        }
        for crash in crashes {
            if let Some(node) = node.filter(|node| !hosts.node_state(*node).is_down) {
                self.report_exit(node, &crash.how, Some(crash.process), hosts);
            }
        }
        if let Some(node) = node.filter(|node| !hosts.node_state(*node).is_down)
            && stalled_call.is_some()
        {
            hosts.reach_step(node, STALL_STEP, Topic::NONE);
        }
        if let Some(interruption) = interruption {
            self.handle_interruption(host, interruption, report.ending, hosts);
        }
    }

    fn set_alarms(&mut self, host: Endpoint, report: &HostReport, hosts: &mut Hosts<'_>) {
        let mut runs_at = report.runs_at.map(|elapsed| hosts.time_of(host, elapsed));
        if let Ok(node) = self.owner(host)
            && report.has_held_call
        {
            hosts.count_held_call(node);
            let released_at = hosts.holds_file_calls_until(node).unwrap_or(hosts.now());
            runs_at = Some(released_at.min(runs_at.unwrap_or(Time::MAX)));
        }
        let ready_at = self.host(host).ready_at;
        Alarm::Threads(host).set(runs_at.map(|at| at.max(ready_at)), hosts);
        Alarm::Tcp(host).set(report.expires_at.map(|elapsed| hosts.time_of(host, elapsed)), hosts);
    }

    fn send(&mut self, from: Endpoint, segment: Segment, hosts: &mut Hosts<'_>) {
        let to = self.hosts.iter().position(|host| host.spec.address == *segment.to.ip());
        let to = Endpoint(to.expect("a kernel connects only to hosts") as u16);
        self.segments_sent += 1;
        let label = SegmentType::of(&segment.body) as u16;
        let mut topic = Topic::NONE;
        if let (Ok(sender), Ok(peer), Body::Data(_, bytes)) =
            (self.owner(from), self.owner(to), &segment.body)
        {
            topic = self.finder.latest_request_in(bytes).map_or(Topic::NONE, operation_topic);
            sites::note_data(sender, peer, topic, hosts);
        }
        let parcel = Parcel { from, to, label, number: self.segments_sent };
        hosts.send(parcel, segment.body.length(), topic);
        self.in_flight.insert(self.segments_sent, segment);
    }

    fn read_line(
        &mut self,
        host: Endpoint,
        line: &Line,
        is_last_step: bool,
        hosts: &mut Hosts<'_>,
    ) {
        if line.stream == Stream::Assertions {
            if hosts.config.settings.assertions {
                self.read_assertion(host, &line.text, hosts);
            }
            return;
        }
        if let Err(client) = self.owner(host)
            && line.stream == Stream::Answers
            && !is_last_step
            && !(hosts.config.settings.assertions && assertions::is_banner(&line.text))
        {
            return self.read_answer(client, &line.text, hosts);
        }
        if line.text.trim().is_empty() {
            return;
        }
        self.host(host).tail.push(hosts.now(), line, start_of(&line.text, QUOTED_MAX));
        self.log_line(host, &line.text, hosts);
        self.report_events(host, &line.text, hosts);
    }

    /// Reports each event that a line is. Only those of a server are steps that a fault can follow.
    fn report_events(&self, host: Endpoint, text: &str, hosts: &mut Hosts<'_>) {
        let line = LogLine::new(text, hosts.config.traffic != Some(Traffic::Calls));
        for (step, pattern) in (STEPS.len() as u16..).zip(&self.patterns) {
            let Some(fields) = pattern.find(&line) else { continue };
            let name = pattern.name.as_str();
            let describe = || pattern.describe(&fields, self.finder.values_in(text.as_bytes()));
            match self.owner(host) {
                Ok(node) if hosts.node_state(node).is_down => {}
                Ok(node) => {
                    hosts.record(host, describe);
                    sites::note_step(node, step, hosts);
                    hosts.reach_step_with(node, step, Topic::NONE, |it| {
                        it.emit_event(name, &fields);
                    });
                }
                Err(client) => {
                    hosts.record(host, describe);
                    hosts.count_step(step);
                    hosts.trace_note(host, || format!("logs the event {name}"));
                    let fields = [vec![("node", client.to_string().into())], fields].concat();
                    hosts.emit(self.reporter_of(host, hosts), |it| it.emit_event(name, &fields));
                }
            }
        }
    }

    /// Returns the server that states a host's facts. For a driver, that is the one of its request.
    pub(super) fn reporter_of(&self, host: Endpoint, hosts: &Hosts<'_>) -> NodeId {
        self.owner(host).unwrap_or_else(|client| match self.drivers[usize::from(client.0)].task {
            Some((Task::Operation(op), _)) => hosts.operation(op).node,
            _ => NodeId(0),
        })
    }

    fn log_line(&mut self, host: Endpoint, line: &str, hosts: &mut Hosts<'_>) {
        let text = match self.host(host).log_limit.admit(hosts.now()) {
            Admission::Kept => line,
            Admission::Cut => return,
            Admission::FirstCut => {
                let subject = self.host(host).describe();
                self.run.warn(&format!(
                    "{subject} has printed more than {LINES_PER_SECOND_MAX} lines in a second or \
                     {LINES_PER_RUN_MAX} in a run, so the log lacks some; events still see all"
                ));
                "[further lines are cut]"
            }
        };
        hosts.trace_note(host, || format!("prints: {}", start_of(text, TRACED_MAX)));
        hosts.record(host, || HostActivity::Printed(start_of(text, TRACED_MAX)));
    }

    /// Stops the whole command, because every seed would repeat the mistake.
    pub(super) fn abort(&self, message: &str) -> ! {
        self.run.reject_program(message.to_owned());
        // The seed has not failed, so it has no result.
        std::panic::resume_unwind(Box::new(RunCancelled))
    }

    pub(super) fn stop_without_verdict(&mut self, reason: &str, hosts: &mut Hosts<'_>) {
        self.phase = Phase::Over;
        hosts.node(NodeId(0)).stop_at(MemoryLimit::Unmodelled(sanitize(reason).as_str().into()));
    }

    pub(super) fn end_run(&mut self, hosts: &mut Hosts<'_>) {
        self.warn_of_idle_servers(hosts);
        self.phase = Phase::Over;
        hosts.end_run();
    }

    /// Ends the servers' processes. Returns the reason if the simulated disk has missed a change.
    pub(super) fn compare_folders(&mut self) -> Option<String> {
        let clocks = HostClocks { elapsed: Duration::ZERO, offset: 0 };
        for host in 0..self.server_count() {
            let step = HostStep { host, clocks, action: HostAction::Stop { has_lost_power: true } };
            let no_disk = &mut |_: &_| unreachable!("a host without power makes no call");
            let subject = self.hosts[host].describe();
            match self.run.perform_on_host(step, no_disk).1 {
                Some(Interruption::Unmodelled(reason)) => {
                    return Some(sanitize(&format!("in {subject}, {reason}")));
                }
                Some(Interruption::Misbehaved(reason)) => {
                    self.abort(&format!("{subject} {}", sanitize_lines(&reason)))
                }
                _ => {}
            }
        }
        None
    }
}

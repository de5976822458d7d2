//! Exports a counterexample of the untimed explorer as a timed scenario.
//!
//! ```text
//!   action ──▶ run the draft so far ──▶ identify the message or force ──▶ add a script line
//!   all actions ──▶ lose all other messages ──▶ run: same property and witness shape?
//! ```
//!
//! The path gives only an order, so the exporter must choose times. Messages and forces get the
//! latency that the next action requires, and reads and local calls take no time. Timers fire when
//! the protocol set them, so everything else is scheduled around them. Each action is looked up in
//! a recorded run of the draft so far, so names and counts come from the engine. Solving for all
//! times at once would reveal a wrong guess only at the end.
//!
//! If that fails, further attempts also script the random durations of timers (`timers.rs`), and delay
//! each step until the time that its clock reads in the path.
//!
//! Limits: a path cannot be exported if it needs a timer of a fixed duration to be late, conflicting
//! client timeouts, or an event between a sync and the following local call or between two reads.
//! Every export is verified by running it.

mod clients;
mod timers;

use super::{
    block::PanicCatcher,
    fingerprint::normalize_witness,
    freeze::{expectation_of, freeze, message_line, trigger_inside, use_actor_as_target},
};
use crate::{
    engine::{
        clients::retry_policy::is_client_choice,
        events::operations::HistoryEntry,
        faults::{
            CrashPoint,
            script::{DelayKey, DelaySource, MessageKey, ScriptFallback},
        },
        network::Endpoint,
        sim::setup::RunSetup,
        storage::device::DiskModel,
    },
    scenario::{
        crash_images::KeptLine,
        faults::sector_indices,
        load::load,
        model::{Event, Expect},
        script::{ChoiceLine, ScriptedDuration},
        write::ScriptedRequest,
    },
    search::{
        explore::{
            breadth_first::Counterexample,
            world::{
                WorldModel,
                actions::{PathAction, PathEvent},
                panics::PanickingPath,
            },
        },
        prelude::*,
    },
};
use clients::SentRequest;
use std::sync::Arc;

/// The time between consecutive actions, unless a timer determines it.
const ACTION_INTERVAL: Duration = Duration::from_micros(100);

/// The shortest non-zero duration, used for actions that should take no noticeable time.
const INSTANT: Duration = Duration::from_nanos(1);

/// A duration longer than any run.
const NEVER: Duration = Duration::from_secs(3600);

/// How far ahead to search for a timer firing.
const TIMER_LOOKAHEAD: Duration = Duration::from_secs(120);

/// The reason why a counterexample cannot be exported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExportError {
    /// A step of the path cannot be reproduced in a timed run.
    #[error("no latencies reproduce this path: step {step} ({what}) does not happen in time")]
    DoesNotHappen {
        /// The step number, starting at 1.
        step: usize,
        /// The step's description.
        what: String,
    },
    /// The generated scenario fails differently or not at all.
    #[error(
        "no latencies reproduce this path: in a timed run, timers fire between its steps, and \
         then {0}"
    )]
    NotTheSame(String),
    /// The generated scenario does not load.
    #[error("the scenario cannot be loaded: {0}")]
    NotLoaded(String),
}

/// Converts a counterexample to a scenario, and verifies that it has the same violation, with a
/// witness of the same form.
///
/// # Errors
/// Fails if no such scenario is found.
pub fn export(
    registry: &Registry,
    plan: &Plan,
    model: &WorldModel,
    counterexample: &Counterexample,
) -> Result<Draft, ExportError> {
    let attempt = |scripts_timers, waits_for_clocks| {
        let exporter = Exporter::new(registry, plan, model);
        let mut exporter = Exporter { scripts_timers, waits_for_clocks, ..exporter };
        exporter.add_path(model, counterexample)?;
        exporter.finish(plan, model, counterexample)
    };
    let attempt_timers = |waits_for_clocks| {
        let first = attempt(false, waits_for_clocks);
        first.or_else(|error| attempt(true, waits_for_clocks).map_err(|_| error))
    };
    // While a step waits, unrelated timers fire, so that is the last resort.
    let mut exported = attempt_timers(false);
    if exported.is_err() && lets_time_pass(model, counterexample) {
        exported = attempt_timers(true);
    }
    exported.map_err(|error| match model.delayed_local_message(&counterexample.path) {
        Some(step) => {
            let what = "it precedes a node's message to itself".to_owned();
            ExportError::DoesNotHappen { step, what }
        }
        None => error,
    })
}

fn lets_time_pass(model: &WorldModel, found: &Counterexample) -> bool {
    model.acts(&found.path).iter().any(|action| action.waits_until.is_some())
}

/// Converts a path to a panic to a scenario, and verifies that it panics.
pub(crate) fn export_panic(
    registry: &Registry,
    plan: &Plan,
    model: &WorldModel,
    PanickingPath { found, last_action }: &PanickingPath,
    catch: &PanicCatcher,
) -> Result<Draft, ExportError> {
    let mut exporter = Exporter { waits_for_clocks: true, ..Exporter::new(registry, plan, model) };
    exporter.add_path(model, found)?;
    // Scheduling a timer runs the draft up to its firing, which panics.
    let is_timer = matches!(last_action.what, PathEvent::Timer(..));
    _ = catch(&mut || _ = exporter.add_action(last_action));
    let remaining = if is_timer { TIMER_LOOKAHEAD } else { ACTION_INTERVAL };
    if catch(&mut || _ = exporter.run_draft(remaining)).is_ok() {
        return Err(ExportError::NotTheSame("no handler panics".to_owned()));
    }
    exporter.draft.run_for = exporter.now + remaining;
    exporter.draft.story.clone_from(&found.story);
    Ok(exporter.draft)
}

struct Exporter<'a> {
    registry: &'a Registry,
    draft: Draft,
    /// A placeholder request, used until the path invokes an operation.
    placeholder: Option<ScriptedRequest>,
    now: Duration,
    /// The messages already scripted, each with the index of its script line.
    scripted_messages: Vec<(MessageKey, usize)>,
    /// The forced writes and syncs that are already scripted or were aborted by a crash.
    finished_disk_ops: Vec<DelayKey>,
    requests: Vec<SentRequest>,
    /// The crashes so far: node, fault index and time.
    crashed: Vec<(NodeId, usize, Duration)>,
    choices_made: usize,
    scripts_timers: bool,
    /// Whether each step is delayed until the time that its clock reads in the path.
    waits_for_clocks: bool,
    /// The timer of each line of the script's `timers`.
    held_timers: Vec<DelayKey>,
}

impl<'a> Exporter<'a> {
    fn new(registry: &'a Registry, plan: &Plan, model: &WorldModel) -> Self {
        // The scenario's own faults could make this run panic.
        let calm = RunSetup { rules: Vec::new(), chaos: None, ..RunSetup::clone(&plan.setup) };
        let run = plan.runner_of(Arc::new(calm)).run(Seed(1), Recording::Full);
        let mut draft = freeze(plan, &run);
        draft.words = model.written();
        draft.set_version(plan.version());
        draft.name_orders(plan.catalog.requests);
        draft.set_crash_model(&plan.setup.crash_model);
        draft.script = ScriptText { otherwise: ScriptFallback::Calm, ..ScriptText::default() };
        (draft.latency, draft.client_latency) = (NEVER, NEVER);
        (draft.force, draft.patience) = (NEVER, NEVER);
        (draft.quiet_tail, draft.service) = (None, None);
        draft.geometry = DiskModel::default();
        let placeholder = draft.operations.first().cloned();
        draft.operations.clear();
        draft.faults.clear();
        draft.expect = Expect::Holds;
        draft.checks = plan.checks_of_a_prefix().unwrap_or(draft.checks);
        Self {
            registry,
            draft,
            placeholder,
            now: Duration::ZERO,
            scripted_messages: Vec::new(),
            finished_disk_ops: Vec::new(),
            requests: Vec::new(),
            crashed: Vec::new(),
            choices_made: 0,
            scripts_timers: false,
            waits_for_clocks: false,
            held_timers: Vec::new(),
        }
    }

    /// Runs the scenario built so far until `extra` after the current time.
    fn run_draft(&self, extra: Duration) -> Result<(Plan, Run), ExportError> {
        let mut draft = self.draft.clone();
        draft.run_for = self.now + extra;
        if draft.operations.is_empty() {
            // The placeholder is too late to matter.
            draft.operations.extend(self.placeholder.clone());
            draft.operations.iter_mut().for_each(|request| request.at = draft.run_for);
        }
        let plan = load(self.registry, "counterexample", &EditedText::new(draft.text()));
        let plan = plan.map_err(|error| {
            let first = error.mistakes.first();
            ExportError::NotLoaded(first.map_or_else(String::new, |one| one.message.clone()))
        })?;
        let run = plan.runner().run(Seed(1), Recording::Full);
        Ok((plan, run))
    }

    fn add_path(&mut self, model: &WorldModel, found: &Counterexample) -> Result<(), ExportError> {
        for (index, action) in model.acts(&found.path).into_iter().enumerate() {
            if !self.add_action(&action)? {
                let what = found.story.get(index).cloned().unwrap_or_default();
                return Err(ExportError::DoesNotHappen { step: index + 1, what });
            }
        }
        Ok(())
    }

    fn add_action(&mut self, action: &PathAction) -> Result<bool, ExportError> {
        if self.scripts_timers {
            self.hold_new_timers()?;
        }
        // A timer of a fixed duration cannot wait.
        let can_wait = self.scripts_timers || !matches!(action.what, PathEvent::Timer(..));
        if let Some(time) = action.waits_until.filter(|_| self.waits_for_clocks && can_wait) {
            self.now = self.now.max(time.saturating_since(Time::ZERO));
        }
        if let PathEvent::Retry(op, to) = action.what {
            return self.retry(op, to);
        }
        let PathEvent::Timer(node, text) = &action.what else {
            self.now += ACTION_INTERVAL;
            let happened = self.schedule_now(action)?;
            self.script_choices(action)?;
            return Ok(happened);
        };
        let now = Time::ZERO + self.now;
        let is_released = self.release_timer(*node, text)?;
        let (_, run) = self.run_draft(if is_released { INSTANT } else { TIMER_LOOKAHEAD })?;
        let fires = run.entries.iter().find(|entry| {
            let is_match = entry.kind == TraceKind::Timer && entry.who == Endpoint::from(*node);
            is_match && entry.at > now && entry.text == *text
        });
        let Some(fires) = fires else { return Ok(false) };
        self.now = fires.at.saturating_since(Time::ZERO);
        self.crash_in_handler(*node, action);
        self.script_choices(action)?;
        Ok(true)
    }

    fn schedule_now(&mut self, action: &PathAction) -> Result<bool, ExportError> {
        match &action.what {
            PathEvent::Boot(node) => self.boot(*node, action),
            PathEvent::Deliver { from, to, text } if from == to => match action.cut {
                Some(effects) => self.crash_in_local_call(*to, text, effects, action),
                None => Ok(true), // Local calls are immediate.
            },
            PathEvent::Deliver { from, to, text } => {
                self.crash_in_handler(*to, action);
                let endpoints = (Endpoint::from(*from), Endpoint::from(*to));
                let is_message = |name: MessageKey| matches!(name.carried, TrafficKind::Message(_));
                let same = self
                    .deliver_now(endpoints, |name, entry| is_message(name) && entry.text == *text);
                // Clock readings in the message differ in a timed run.
                let pattern = without_numbers(text);
                let is_similar = |name: MessageKey, entry: &TraceEntry| {
                    is_message(name) && without_numbers(&entry.text) == pattern
                };
                Ok(same? || self.deliver_now(endpoints, is_similar)?)
            }
            PathEvent::Timer(..) => unreachable!("timers are scheduled by the protocol"),
            PathEvent::Durable(node) => {
                self.crash_in_handler(*node, action);
                self.complete_disk_op(*node)
            }
            PathEvent::Read(_) => Ok(action.cut.is_none()), // It takes no time.
            PathEvent::Crash(node) => {
                self.crash(*node, CrashPoint::Boundary, action);
                Ok(true)
            }
            PathEvent::Invoke(entry) => self.invoke(entry),
            PathEvent::Request(op) => self.deliver_request(*op, action),
            PathEvent::Answer(op, answer) => self.deliver_answer(*op, *answer, action),
            PathEvent::GiveUp(op) => {
                let Some(at) = self.invoked_at(*op) else { return Ok(false) };
                self.draft.patience = self.now - at;
                Ok(true)
            }
            PathEvent::Link => Ok(true),
            PathEvent::Retry(..) => unreachable!("a retry waits for its client's timeout"),
        }
    }

    /// Restarts a crashed node at the current time, and marks its pending disk operations as
    /// aborted.
    fn boot(&mut self, node: NodeId, action: &PathAction) -> Result<bool, ExportError> {
        let crash = self.crashed.iter().rfind(|(crashed, ..)| *crashed == node);
        let Some(&(_, fault, at)) = crash else { return Ok(false) };
        let (_, run) = self.run_draft(Duration::ZERO)?;
        self.finished_disk_ops.extend(started_disk_ops(&run, node));
        if let FaultSpec::Crash { down, .. } = &mut self.draft.faults[fault].r#do {
            *down = DurationSpec::Between(self.now - at, self.now - at);
        }
        self.crash_in_boot(node, action);
        Ok(true)
    }

    fn invoke(&mut self, entry: &HistoryEntry) -> Result<bool, ExportError> {
        let HistoryEntry { op, client, node: to, .. } = *entry;
        self.requests.push(SentRequest { op, client, to, at: self.now });
        self.draft.operations.push(ScriptedRequest {
            at: self.now,
            client: entry.client.0 + 1,
            op: Some(entry.op.0),
            node: None,
            ask: entry.operation,
        });
        let (_, run) = self.run_draft(Duration::ZERO)?;
        let node = run.catalog.node(entry.node).to_owned();
        self.draft.operations.last_mut().expect("an operation was just added").node = Some(node);
        Ok(true)
    }

    /// Delivers the first matching undelivered message now, or else duplicates a delivered one.
    fn deliver_now(
        &mut self,
        endpoints: (Endpoint, Endpoint),
        is_match: impl Fn(MessageKey, &TraceEntry) -> bool,
    ) -> Result<bool, ExportError> {
        let (_, run) = self.run_draft(Duration::ZERO)?;
        let now = Time::ZERO + self.now;
        let matching: Vec<(MessageKey, Time)> = run
            .decisions
            .iter()
            .filter_map(|decision| match decision {
                RandomDecision::Message(event, name, _) if (name.from, name.to) == endpoints => {
                    let entry = find_entry(&run, *event)?;
                    (entry.at < now && is_match(*name, entry)).then_some((*name, entry.at))
                }
                _ => None,
            })
            .collect();
        let find_scripted =
            |name: &MessageKey| self.scripted_messages.iter().find(|(known, _)| known == name);
        let fresh = matching.iter().find(|(name, _)| find_scripted(name).is_none());
        let Some(&(name, sent)) = fresh.or(matching.last()) else { return Ok(false) };
        let latency = now.saturating_since(sent);
        if let Some(&(_, line)) = find_scripted(&name) {
            let delivery = &mut self.draft.script.messages[line].fate;
            let mut copies = match delivery {
                DeliverySpec::Lost => Vec::new(),
                DeliverySpec::Takes(span) => vec![*span],
                DeliverySpec::Copies(spans) => spans.clone(),
            };
            copies.push(latency);
            *delivery = DeliverySpec::Copies(copies);
            return Ok(true);
        }
        self.scripted_messages.push((name, self.draft.script.messages.len()));
        self.draft.script.messages.push(message_line(
            &run.catalog,
            name,
            DeliverySpec::Takes(latency),
        ));
        Ok(true)
    }

    /// Completes the node's oldest pending forced write or sync now. Its start time is found by a
    /// trial run with negligible latency.
    fn complete_disk_op(&mut self, node: NodeId) -> Result<bool, ExportError> {
        let (_, run) = self.run_draft(Duration::ZERO)?;
        let pending =
            started_disk_ops(&run, node).find(|name| !self.finished_disk_ops.contains(name));
        let Some(name) = pending else { return Ok(false) };
        self.finished_disk_ops.push(name);
        let ended = disk_completion_times(&run, node).count();
        let script = &mut self.draft.script;
        let nth = name.nth;
        let (label, lines) = match name.awaited {
            DelaySource::Force(label) => {
                (run.catalog.records.names()[usize::from(label)].clone(), &mut script.forces)
            }
            DelaySource::Sync(step) => (run.catalog.sync_label(step).to_owned(), &mut script.syncs),
            DelaySource::Timer(_) => unreachable!("a timer is not a disk operation"),
        };
        let node_name = run.catalog.node(node).to_owned();
        lines.push(ScriptedDuration { node: node_name, label, nth, takes: INSTANT });
        let (_, run) = self.run_draft(Duration::ZERO)?;
        let Some(at) = disk_completion_times(&run, node).nth(ended) else { return Ok(false) };
        let script = &mut self.draft.script;
        let lines = match name.awaited {
            DelaySource::Sync(_) => &mut script.syncs,
            DelaySource::Force(_) | DelaySource::Timer(_) => &mut script.forces,
        };
        let line = lines.last_mut().expect("a line was just added");
        line.takes = (Time::ZERO + self.now).saturating_since(at) + INSTANT;
        Ok(true)
    }

    /// Adds a crash inside the handler of a message that a node sent to itself. In a timed run,
    /// that handler has already run, at the time of the send.
    fn crash_in_local_call(
        &mut self,
        node: NodeId,
        text: &str,
        effects: u32,
        action: &PathAction,
    ) -> Result<bool, ExportError> {
        let (_, run) = self.run_draft(Duration::ZERO)?;
        let end = Endpoint::from(node);
        let is_match = |entry: &&TraceEntry| {
            (entry.kind, entry.who, entry.peer) == (TraceKind::Deliver, end, end)
                && entry.text == text
        };
        let Some(call) = run.entries.iter().rfind(is_match) else { return Ok(false) };
        self.crash(node, CrashPoint::Boundary, action);
        self.crashed.last_mut().expect("a crash was just added").2 =
            call.at.saturating_since(Time::ZERO);
        let fault = self.draft.faults.last_mut().expect("a fault was just added");
        fault.when = trigger_inside(&run, call, effects);
        use_actor_as_target(&mut fault.r#do, &fault.when);
        Ok(true)
    }

    /// Adds a crash inside the current handler, if the action has one.
    fn crash_in_handler(&mut self, node: NodeId, action: &PathAction) {
        if let Some(effects) = action.cut {
            self.crash(node, CrashPoint::Effects(effects), action);
        }
    }

    /// Adds a crash during boot. It needs a boot trigger, because a node that is down cannot crash.
    fn crash_in_boot(&mut self, node: NodeId, action: &PathAction) {
        let Some(effects) = action.cut else { return };
        let before = self.crashed.iter().filter(|(crashed, ..)| *crashed == node).count();
        self.crash(node, CrashPoint::Boundary, action);
        let fault = self.draft.faults.last_mut().expect("a fault was just added");
        let FaultSpec::Crash { node: TargetNode::Node(name), .. } = &fault.r#do else { return };
        let node = Some(NodeGroup::Node(name.clone()));
        let nth = Occurrences::Exactly(before as u32 + 1);
        let peer = None;
        let topic = None;
        fault.when = TriggerSpec::Inside { event: Event::Boot, effects, nth, node, peer, topic };
        if let FaultSpec::Crash { node, .. } = &mut fault.r#do {
            *node = TargetNode::Actor;
        }
    }

    fn crash(&mut self, node: NodeId, cut: CrashPoint, action: &PathAction) {
        let Ok((_, run)) = self.run_draft(Duration::ZERO) else { return };
        let name = run.catalog.node(node).to_owned();
        self.crashed.push((node, self.draft.faults.len(), self.now));
        let id = format!("crash_{}", self.crashed.len());
        let kept = KeptLine::of_image(&id, &action.kept_writes);
        let mask = action.files.filter(|_| kept.is_empty()).map(|files| files.sectors);
        self.draft.faults.push(Fault {
            id,
            when: TriggerSpec::At(Time::ZERO + self.now),
            r#do: FaultSpec::Crash {
                node: TargetNode::Node(name),
                down: DurationSpec::Forever,
                cut,
                disk: action.crash_mode,
                keeps: run.catalog.has_record_log().then_some(action.kept),
                sectors: mask.map(sector_indices),
                names: action.files.map(|files| files.names),
            },
        });
        self.draft.keep_writes(&kept);
    }

    /// Scripts the protocol's random choices to match those of the action.
    fn script_choices(&mut self, action: &PathAction) -> Result<(), ExportError> {
        for &value in &action.choices {
            let (_, run) = self.run_draft(Duration::ZERO)?;
            let mut choices = run.decisions.iter().filter_map(|decision| match decision {
                RandomDecision::Choice(name, label, _) if !is_client_choice(label) => {
                    Some((*name, label.clone()))
                }
                _ => None,
            });
            let Some((name, label)) = choices.nth(self.choices_made) else { continue };
            self.choices_made += 1;
            let node = run.catalog.node(name.node).to_owned();
            let topic = name.topic.0;
            let nth = name.nth;
            self.draft.script.choices.push(ChoiceLine { node, label, topic, nth, is: value });
        }
        Ok(())
    }

    /// Drops all messages that the script does not list, and verifies that the violation is
    /// reproduced.
    fn finish(
        mut self,
        plan: &Plan,
        model: &WorldModel,
        counterexample: &Counterexample,
    ) -> Result<Draft, ExportError> {
        let (_, run) = self.run_draft(ACTION_INTERVAL)?;
        self.draft.run_for = self.now + ACTION_INTERVAL;
        for decision in &run.decisions {
            match decision {
                RandomDecision::Message(_, name, _)
                    if self.scripted_messages.iter().all(|(one, _)| one != name) =>
                {
                    self.draft.script.messages.push(message_line(
                        &run.catalog,
                        *name,
                        DeliverySpec::Lost,
                    ));
                }
                _ => {}
            }
        }
        let millisecond = Duration::from_millis(1);
        (self.draft.latency, self.draft.client_latency) = (millisecond, millisecond);
        let property: &str = &counterexample.violation.property;
        self.draft.expect = Expect::Violates(property.to_owned());
        let (_, run) = self.run_draft(ACTION_INTERVAL)?;
        let result = run.judgements.iter().find(|judgement| judgement.property == property);
        let Some(Verdict::Violated(witness)) = result.map(|judgement| &judgement.verdict) else {
            return Err(ExportError::NotTheSame(format!("{property} is not violated")));
        };
        let actual_shape = normalize_witness(witness, &run.catalog);
        let expected_shape = model.witness_shape(plan, counterexample, |witness| {
            normalize_witness(witness, &plan.catalog)
        });
        if expected_shape.as_ref().is_some_and(|expected_shape| *expected_shape != actual_shape) {
            return Err(ExportError::NotTheSame(format!(
                "{property} is violated in a different way"
            )));
        }
        self.draft.expect = expectation_of(&run);
        self.draft.story.clone_from(&counterexample.story);
        Ok(self.draft)
    }
}

/// Returns the forced writes and syncs that a node started, in order.
fn started_disk_ops(run: &Run, node: NodeId) -> impl Iterator<Item = DelayKey> {
    run.decisions.iter().filter_map(move |decision| match decision {
        RandomDecision::Span(name, _) if name.node == node => match name.awaited {
            DelaySource::Force(_) | DelaySource::Sync(_) => Some(*name),
            DelaySource::Timer(_) => None,
        },
        _ => None,
    })
}

/// Returns the completion times of a node's forced writes and syncs.
fn disk_completion_times(run: &Run, node: NodeId) -> impl Iterator<Item = Time> {
    let end = Endpoint::from(node);
    let done =
        |kind| matches!(kind, TraceKind::Durable | TraceKind::Synced | TraceKind::SyncFailed);
    let entries = run.entries.iter().filter(move |entry| entry.who == end && done(entry.kind));
    entries.map(|entry| entry.at)
}

/// Removes the numbers of a message, with their decimal points and any unit of seconds.
fn without_numbers(text: &str) -> String {
    let parts = text.split(|char: char| char.is_ascii_digit());
    parts.map(|part| part.trim_start_matches(['.', 's'])).collect()
}

fn find_entry(run: &Run, event: EventId) -> Option<&TraceEntry> {
    let index = run.entries.binary_search_by_key(&event, |entry| entry.event);
    index.ok().map(|index| &run.entries[index])
}

//! `replay -i`: an interactive time-travel debugger for a run.
//!
//! ```text
//!   #57 0.051s> n             step forward
//!   #61 0.053s> drop 57       branch: show the divergence and the changed verdicts
//!   #61 0.053s> take          switch to the branch, to step or branch again
//! ```
//!
//! The interface is line-based, so it works the same on a terminal, in a pipe and in a test. Piped
//! input is echoed after the prompt, which yields a transcript that can be pasted into a ticket.
//! The HTML report provides the graphical view.
//!
//! Limits: a step is one handled event with all its effects. An event within a step can be selected
//! and branched at, but node states are shown as of the end of the step.

use super::command::{Command, Target, help, parse};
use crate::{
    base::{
        ids::{EventId, NodeId},
        text::{diagnostic::suggest, sanitize::sanitize},
        time::Time,
    },
    cli::{
        prelude::*,
        support::{divergence, file_io, panics::catch_panic, shell::shell_path},
    },
    engine::observe::trace::{TraceEntry, TraceKind},
    report::{
        event_format::{EventFormatter, clipped, symbol},
        node_snapshot::{Detail, format_snapshot},
        side_by_side::{RowFilter, table, verdicts},
    },
    search::{
        branch::{Branch, Change, branch, to_scenario_file},
        recording,
        stepper::Stepper,
        summary::program_flags,
    },
};
use std::{
    io::{BufRead, IsTerminal},
    path::Path,
};

/// The original run or a what-if branch of it, and the current position in it.
struct RunCursor {
    plan: Plan,
    run: Run,
    stepper: Stepper,
    /// The event explicitly selected within the current step, if any.
    selected: Option<EventId>,
    /// The original `scenario@seed` and the changes applied to it, written into saved branches.
    origin: String,
}

impl RunCursor {
    fn new(plan: Plan, run: Run, origin: String) -> Self {
        let stepper = stepper_of(&plan, &run);
        Self { plan, run, stepper, selected: None, origin }
    }

    /// Returns the selected event or, by default, the last event of the step.
    fn current_event(&self) -> EventId {
        self.selected.unwrap_or(self.stepper.event())
    }

    fn go_to(&mut self, index: usize) {
        self.stepper.go(index);
        self.selected = None;
    }

    /// Returns the default event for message commands: the current one if it involves a message,
    /// otherwise the first of the step.
    fn current_message(&self) -> EventId {
        let here = self.current_event();
        let is_message = self.entry(here).is_some_and(|entry| is_message_event(entry.kind));
        if is_message { here } else { EventId(self.stepper.before().0 + 1) }
    }

    fn entry(&self, event: EventId) -> Option<&TraceEntry> {
        let index = self.run.entries.binary_search_by_key(&event, |entry| entry.event);
        index.ok().map(|index| &self.run.entries[index])
    }

    fn now(&self) -> Time {
        self.entry(self.current_event()).map_or(Time::ZERO, |entry| entry.at)
    }
}

fn is_message_event(kind: TraceKind) -> bool {
    matches!(
        kind,
        TraceKind::Send
            | TraceKind::Deliver
            | TraceKind::Lose(_)
            | TraceKind::Invoke
            | TraceKind::Reply
            | TraceKind::End
    )
}

/// The state of an interactive replay.
pub(super) struct Session<'a> {
    environment: &'a Environment<'a>,
    /// A stack of the original run and the branches entered with `take`.
    frames: Vec<RunCursor>,
    /// The most recent what-if branch of the run, until the user switches to it.
    branch: Option<Branch>,
}

/// Whether the command loop continues.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LoopControl {
    Continue,
    Quit,
}

const EVENTS_SHOWN_MAX: usize = 30;
const BRANCH_CONTEXT_EVENTS: usize = 4;

impl<'a> Session<'a> {
    pub(super) fn new(environment: &'a Environment<'a>, plan: Plan, run: Run) -> Self {
        let origin = format!("{}@{}", run.name, run.seed);
        let frames = vec![RunCursor::new(plan, run, origin)];
        Self { environment, frames, branch: None }
    }

    /// Executes commands from stdin until `q` or the end of input.
    pub(super) fn run_loop(&mut self, start: Option<Target>) {
        let is_terminal = std::io::stdin().is_terminal();
        if let Some(target) = start {
            self.print_result(|session| session.jump_to(target));
        }
        let mut lines = std::io::stdin().lock().lines();
        let mut latest = "n".to_owned();
        loop {
            let prompt = self.prompt();
            self.environment.print(&prompt);
            let Some(Ok(line)) = lines.next() else { break };
            if !is_terminal {
                self.environment.print(&format!("{line}\n"));
            }
            if !line.trim().is_empty() {
                line.trim().clone_into(&mut latest);
            } else if !matches!(latest.split(' ').next(), Some("n" | "next" | "p" | "prev")) {
                continue; // An empty line repeats only stepping commands.
            }
            let line = latest.clone();
            let mut control = LoopControl::Continue;
            self.print_result(|session| {
                let command = parse(&line)?;
                if command == Command::Quit {
                    control = LoopControl::Quit;
                    return Ok(String::new());
                }
                session.execute(command)
            });
            if control == LoopControl::Quit {
                return;
            }
        }
        self.environment.print("\n");
    }

    fn print_result(&mut self, act: impl FnOnce(&mut Self) -> Result<String, String>) {
        match act(self) {
            Ok(text) => self.environment.print(&text),
            Err(error) => self.environment.print(&format!("  {error}\n")),
        }
    }

    fn frame(&self) -> &RunCursor {
        self.frames.last().expect("the original run is never popped")
    }

    fn frame_mut(&mut self) -> &mut RunCursor {
        self.frames.last_mut().expect("the original run is never popped")
    }

    fn prompt(&self) -> String {
        let frame = self.frame();
        let branches = "branch ".repeat(self.frames.len() - 1);
        format!("{branches}{} {}> ", frame.current_event(), frame.now().as_seconds_text(3))
    }

    fn execute(&mut self, command: Command) -> Result<String, String> {
        let here = self.frame().current_event();
        let message = self.frame().current_message();
        let or_current = |event: Option<EventId>| event.unwrap_or(message);
        match command {
            Command::Next(count) => self.step(count),
            Command::Previous(count) => self.step_back(count),
            Command::To(target) => self.jump_to(target),
            Command::Find(text) => self.find(&text),
            Command::List(count) => Ok(self.list(count)),
            Command::States => Ok(states(&self.frame().run, &self.frame().stepper)),
            Command::Node(name) => self.node(&name),
            Command::InFlight => Ok(self.in_flight()),
            Command::Show(event) => self.show(event.unwrap_or(here)),
            Command::Why(event) => causal_chain(&self.frame().run, event.unwrap_or(here)),
            Command::Verdicts => Ok(self.verdicts()),
            Command::Drop(event) => self.branch_at(Change::Lose(or_current(event))),
            Command::Delay(event, by) => self.branch_at(Change::Delay(or_current(event), by)),
            Command::Deliver(event, span) => {
                self.branch_at(Change::Deliver(or_current(event), span))
            }
            Command::First(Some(message)) => self.branch_at(Change::First { message, after: here }),
            Command::First(None) => {
                Err("name the message: `first EVENT`; `flight` lists those in flight".to_owned())
            }
            Command::Crash(name, down) => {
                let node = self.find_node(&name)?;
                self.branch_at(Change::Crash { node, after: here, down })
            }
            Command::Take => self.take(),
            Command::Back => self.back(),
            Command::Save(path) => self.save(&path),
            Command::Help => Ok(help()),
            Command::Quit => Ok(String::new()),
        }
    }

    fn step(&mut self, count: usize) -> Result<String, String> {
        let frame = self.frame_mut();
        let from = frame.stepper.place();
        let before = frame.stepper.event();
        frame.go_to(from.saturating_add(count));
        if frame.stepper.place() == from {
            return Err("the run ends here".to_owned());
        }
        Ok(self.format_events_since(before))
    }

    fn step_back(&mut self, count: usize) -> Result<String, String> {
        let frame = self.frame_mut();
        let index = frame.stepper.place();
        if index == 0 {
            return Err("the run begins here".to_owned());
        }
        frame.go_to(index.saturating_sub(count));
        let before = frame.stepper.before();
        Ok(self.format_events_since(before))
    }

    /// Formats the events between `before` and the current position, omitting the oldest if there
    /// are many.
    fn format_events_since(&self, before: EventId) -> String {
        let frame = self.frame();
        let mark =
            |entry: &TraceEntry| if frame.selected == Some(entry.event) { '▸' } else { ' ' };
        let until = frame.stepper.event();
        let passed: Vec<&TraceEntry> = frame
            .run
            .entries
            .iter()
            .filter(|entry| before < entry.event && entry.event <= until)
            .collect();
        let omitted = passed.len().saturating_sub(EVENTS_SHOWN_MAX);
        let mut lines = String::new();
        if omitted > 0 {
            lines += &format!("  … {omitted} events\n");
        }
        let words = EventFormatter::of(&frame.run);
        let shown = passed[omitted..].iter().map(|entry| format_event(&words, entry, mark(entry)));
        lines + &shown.collect::<String>()
    }

    fn jump_to(&mut self, target: Target) -> Result<String, String> {
        let frame = self.frame_mut();
        let last = frame.run.entries.last().map_or(EventId(0), |entry| entry.event);
        let index = match target {
            Target::Event(event) if event > last || event == EventId(0) => {
                return Err(format!("there is no event {event}: the events are #1 to {last}"));
            }
            Target::Event(event) => frame.stepper.stop_of(event),
            Target::At(at) => {
                let until = frame.run.entries.partition_point(|entry| entry.at <= at);
                let event = until.checked_sub(1).map(|index| frame.run.entries[index].event);
                event.map_or(0, |event| frame.stepper.stop_of(event))
            }
            Target::Start => 0,
            Target::End => frame.stepper.stops() - 1,
        };
        frame.go_to(index);
        if let Target::Event(event) = target {
            frame.selected = Some(event);
        }
        let before = frame.stepper.before();
        Ok(self.format_events_since(before))
    }

    fn find(&mut self, text: &str) -> Result<String, String> {
        let frame = self.frame();
        let words = EventFormatter::of(&frame.run);
        let here = frame.current_event();
        let mut later = frame.run.entries.iter().filter(|entry| entry.event > here);
        let found = later.find(|entry| words.line(entry).contains(text));
        match found.map(|entry| entry.event) {
            Some(event) => self.jump_to(Target::Event(event)),
            None => Err(format!("no event after {here} contains `{text}`")),
        }
    }

    fn list(&self, count: usize) -> String {
        let frame = self.frame();
        let words = EventFormatter::of(&frame.run);
        let here = frame.current_event();
        let entries = &frame.run.entries;
        let index = entries.partition_point(|entry| entry.event <= here);
        let from = index.saturating_sub(count + 1);
        let until = (index + count).min(entries.len());
        let shown = entries[from..until].iter();
        shown
            .map(|entry| format_event(&words, entry, if entry.event == here { '▸' } else { ' ' }))
            .collect()
    }

    fn show(&self, event: EventId) -> Result<String, String> {
        let frame = self.frame();
        let entry = frame.entry(event).ok_or_else(|| format!("there is no event {event}"))?;
        let at = entry.at.as_seconds_text(9);
        let description = EventFormatter::of(&frame.run).line(entry);
        let cause = match entry.cause {
            EventId(0) => String::new(),
            cause => format!("  because of {cause}\n"),
        };
        Ok(format!("  {event}  {at}  {} {description}\n{cause}", symbol(entry.kind)))
    }

    fn find_node(&self, name: &str) -> Result<NodeId, String> {
        let catalog = &self.frame().run.catalog;
        catalog.find_node(name).ok_or_else(|| {
            let near = suggest(name, catalog.nodes.iter().map(String::as_str));
            let hint = near.map_or_else(|| ";".into(), |near| format!(", did you mean `{near}`?"));
            format!("no node is called `{name}`{hint} the nodes are {}", catalog.nodes.join(", "))
        })
    }

    fn node(&self, name: &str) -> Result<String, String> {
        let view = self.frame().stepper.world().look(self.find_node(name)?);
        Ok(format_snapshot(name, &view, Detail::Full))
    }

    fn in_flight(&self) -> String {
        let frame = self.frame();
        let in_flight = frame.stepper.world().under_way();
        if in_flight.is_empty() {
            return "  no message is in flight\n".to_owned();
        }
        let words = EventFormatter::of(&frame.run);
        let lines = in_flight.iter().map(|message| {
            let from = words.name(message.from);
            let to = words.name(message.to);
            let payload = sanitize(&message.message);
            let arrives = message.arrives.as_seconds_text(6);
            format!(
                "  {:6}  {from} → {to}  {payload}  arrives at {arrives}\n",
                message.sent.to_string()
            )
        });
        lines.collect()
    }

    fn verdicts(&self) -> String {
        let results = recording::verdicts(&self.frame().run.judgements);
        let width = results.iter().map(|(property, _)| property.len()).max().unwrap_or(0);
        let line = |(property, verdict): &(String, String)| {
            format!("  {property:width$}  {}\n", verdict.replace('_', " "))
        };
        results.iter().map(line).collect()
    }

    fn branch_at(&mut self, change: Change) -> Result<String, String> {
        let frame = self.frame();
        let registry = self.environment.registry;
        let new_branch = catch_panic(|| branch(registry, &frame.plan, &frame.run, change));
        let new_branch = new_branch.map_err(|panic| format!("the branch panics: {panic}"))??;
        let labels = ["original", "branch"];
        let events = [
            divergence::describe_for_display(&frame.run),
            divergence::describe_for_display(&new_branch.run),
        ];
        let mut lines = format!("  {}\n", new_branch.says);
        lines +=
            &divergence::format_divergence(labels, [&events[0], &events[1]], BRANCH_CONTEXT_EVENTS);
        lines += &table(
            "verdicts",
            labels,
            &verdicts([&frame.run, &new_branch.run]),
            RowFilter::Different,
        );
        lines += "  `take` continues in the branch, and `save FILE.ron` writes it as a scenario\n";
        self.branch = Some(new_branch);
        Ok(lines)
    }

    fn take(&mut self) -> Result<String, String> {
        let Some(Branch { plan, run, says: description }) = self.branch.take() else {
            return Err(
                "there is no branch to take: `help` lists the commands that create one".to_owned()
            );
        };
        let index = self.frame().stepper.place();
        let origin = format!("{}, {description}", self.frame().origin);
        let mut frame = RunCursor::new(plan, run, origin);
        frame.stepper.go(index);
        self.frames.push(frame);
        Ok(String::new())
    }

    fn back(&mut self) -> Result<String, String> {
        if self.frames.len() == 1 {
            return Err("no branch was taken: this is the original run".to_owned());
        }
        self.frames.pop();
        self.branch = None;
        Ok(String::new())
    }

    fn save(&mut self, path: &str) -> Result<String, String> {
        let Some(branch) = &self.branch else {
            return Err(
                "there is no branch to save: `help` lists the commands that create one".to_owned()
            );
        };
        if Path::new(path).extension().is_none_or(|extension| extension != "ron") {
            return Err(format!("`{path}` is not a scenario file name: write {path}.ron"));
        }
        if Path::new(path).exists() {
            return Err(format!("`{path}` already exists: choose another name"));
        }
        file_io::write(Path::new(path), &to_scenario_file(branch, &self.frame().origin))?;
        let Seed(seed) = branch.run.seed;
        let path = shell_path(Path::new(path));
        Ok(format!("  wrote {path}\n  splitbrain run {path} --seed {seed}{}\n", program_flags()))
    }
}

/// Formats the state of each node after `event`.
pub(super) fn states_at(plan: &Plan, run: &Run, event: EventId) -> String {
    let mut stepper = stepper_of(plan, run);
    stepper.go(stepper.stop_of(event));
    let note = match stepper.event() < event && run.has_panicked() {
        true => "(the states before the handler that panicked)\n",
        false => "",
    };
    format!("{note}{}", states(run, &stepper))
}

/// Creates a stepper that stops where the run did, or before its panic.
fn stepper_of(plan: &Plan, run: &Run) -> Stepper {
    let events_max = run.repeatable_events().expect("a run without a first state is not stepped");
    Stepper::new(plan, run.seed, events_max)
}

/// Formats the state of each node at the stepper's position.
fn states(run: &Run, stepper: &Stepper) -> String {
    let world = stepper.world();
    let nodes = run.catalog.nodes.iter().enumerate();
    nodes
        .map(|(node, name)| {
            format_snapshot(name, &world.look(NodeId(node as u16)), Detail::Overview)
        })
        .collect()
}

/// Formats one event as a line.
fn format_event(words: &EventFormatter<'_>, entry: &TraceEntry, mark: char) -> String {
    let number = entry.event.to_string();
    let at = entry.at.as_seconds_text(6);
    let text = format!("{mark} {number:6}  {at}  {} {}", symbol(entry.kind), words.line(entry));
    clipped(&text, divergence::WIDTH) + "\n"
}

/// Formats the causal chain of an event, earliest cause first.
fn causal_chain(run: &Run, event: EventId) -> Result<String, String> {
    const CHAIN_MAX: usize = 40;
    let entry = |event: EventId| {
        let index = run.entries.binary_search_by_key(&event, |entry| entry.event);
        index.ok().map(|index| &run.entries[index])
    };
    let mut latest = entry(event).ok_or_else(|| format!("there is no event {event}"))?;
    let mut chain = vec![latest];
    while let Some(cause) = entry(latest.cause)
        && cause.event < latest.event
    {
        chain.push(cause);
        latest = cause;
    }
    let words = EventFormatter::of(run);
    let omitted = chain.len().saturating_sub(CHAIN_MAX);
    chain.truncate(CHAIN_MAX);
    let mut lines = String::new();
    if omitted > 0 {
        lines += &format!("  … {omitted} earlier causes\n");
    }
    Ok(lines
        + &chain.iter().rev().map(|entry| format_event(&words, entry, ' ')).collect::<String>())
}

//! Branching: reruns a seed with one decision changed and all other random draws unchanged.
//!
//! ```text
//!   run, event #57 ──▶ the identity of its message ──▶ one line of `script` ┐
//!   run, event #57 ──▶ a trigger that matches it   ──▶ one fault ───────────┴─▶ text
//!   text ──▶ load ──▶ run ──▶ does it diverge at that event?
//! ```
//!
//! Draws are keyed by name, so scripting one decision does not shift the others, and every
//! difference in a branch is caused by that decision. A branch is defined only by its scenario
//! text, so it can be saved and replayed, which would be impossible if the simulation were mutated
//! directly.
//!
//! Limits: a crash can be placed right after a send, a step, or the event that starts a handler;
//! elsewhere it occurs at the next instant. A branch needs the seed of the original run.

use super::{
    divergence::{EventEquality, EventSummary, first_difference, summarize_events},
    freeze::{self, EventSelector},
};
use crate::{
    base::text::source::{PathError, SyntaxKind as Shape},
    engine::{
        faults::{
            CrashMode, CrashPoint,
            script::{DeliveryOutcome, MessageKey},
        },
        network::LossReason,
        sim::runner::Catalog,
    },
    scenario::{
        load::load,
        model::Event,
        script::{REPLY, REQUEST},
        write::{comment, expected, line},
    },
    search::prelude::*,
};

/// Messages with more characters than this are shown as just their message type.
const TEXT_MAX: usize = 40;

/// The one decision in which a branch differs from the original run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The event's message is lost.
    Lose(EventId),
    /// The event's message is delayed by this duration.
    Delay(EventId, Duration),
    /// The event's message arrives once, with this latency.
    Deliver(EventId, Duration),
    /// A message arrives immediately after an event.
    First {
        /// A trace event that identifies the message, such as its send or delivery.
        message: EventId,
        /// The event after which the message arrives.
        after: EventId,
    },
    /// A node crashes right after an event.
    Crash {
        /// The node to crash.
        node: NodeId,
        /// The event after which the node crashes.
        after: EventId,
        /// How long the node stays down.
        down: Duration,
    },
}

/// A rerun of a seed with one decision changed.
pub struct Branch {
    /// The scenario, including the change.
    pub plan: Plan,
    /// The recorded run.
    pub run: Run,
    /// A description of the change.
    pub says: String,
}

/// Applies `change` and reruns the same seed.
///
/// # Errors
/// Fails if the change is not applicable or has no effect.
pub fn branch(
    registry: &Registry,
    plan: &Plan,
    run: &Run,
    change: Change,
) -> Result<Branch, String> {
    let origin = OriginalRun { registry, plan, run };
    match change {
        Change::Lose(event) => {
            let (message, delivery) = origin.message(event)?;
            if delivery == DeliveryOutcome::Lost {
                return Err(format!("the message of {event} is already lost"));
            }
            origin.branch_with_delivery(message, DeliverySpec::Lost, "is lost")
        }
        Change::Delay(event, by) => {
            let (message, delivery) = origin.message(event)?;
            let DeliveryOutcome::Takes(latencies) = delivery else {
                let hint = format!("`deliver {} 5ms` lets it arrive", event.0);
                return Err(format!("the message of {event} is lost: {hint}"));
            };
            let later = latencies.into_iter().map(|latency| latency + by).collect();
            origin.branch_with_delivery(
                message,
                delivery_with_latencies(later),
                &format!("arrives {by} later"),
            )
        }
        Change::Deliver(event, latency) => {
            let (message, _) = origin.message(event)?;
            let description = format!("arrives {latency} after it was sent");
            origin.branch_with_delivery(message, DeliverySpec::Takes(latency), &description)
        }
        Change::First { message, after } => origin.branch_delivering_after(message, after),
        Change::Crash { node, after, down } => origin.branch_with_crash(node, after, down),
    }
}

/// Returns the branch as a scenario file, with a header comment and its verdicts as the
/// expectation.
pub fn to_scenario_file(branch: &Branch, origin: &str) -> String {
    let title = format!("{}: a branch", branch.plan.title);
    let mut edited = EditedText::new(branch.plan.text.clone());
    let sets =
        [("title", line(&title)), ("expect", expected(&freeze::expectation_of(&branch.run)))];
    for (path, value) in sets {
        let set = edited.set(path, &value, path);
        set.expect("a loaded scenario accepts `title` and `expect`");
    }
    let header = format!(
        "A branch of {origin}: {}.\nThe seed decides everything else, so run it with seed {}.\n",
        branch.says.replace(char::is_control, " "),
        branch.run.seed
    );
    comment(&header) + &edited.text
}

/// Converts the latencies of a message and its duplicates into a delivery outcome.
fn delivery_with_latencies(mut latencies: Vec<Duration>) -> DeliverySpec {
    match latencies.len() {
        1 => DeliverySpec::Takes(latencies.remove(0)),
        _ => DeliverySpec::Copies(latencies),
    }
}

/// A message's identity and the event that sent it.
struct SentMessage {
    name: MessageKey,
    sent: EventId,
}

/// The run that a branch starts from.
struct OriginalRun<'a> {
    registry: &'a Registry,
    plan: &'a Plan,
    run: &'a Run,
}

impl OriginalRun<'_> {
    fn entry(&self, event: EventId) -> Result<&TraceEntry, String> {
        let index = self.run.entries.binary_search_by_key(&event, |entry| entry.event);
        index
            .map(|index| &self.run.entries[index])
            .map_err(|_| format!("there is no event {event}"))
    }

    /// Returns the message that a trace event concerns, and its delivery outcome.
    fn message(&self, event: EventId) -> Result<(SentMessage, DeliveryOutcome), String> {
        let entry = self.entry(event)?;
        let candidates = match entry.kind {
            TraceKind::Send | TraceKind::Invoke | TraceKind::Reply => [entry.event; 2],
            // The cause of a lost reply is its handler; the reply is the preceding event.
            TraceKind::Lose(_) => [entry.cause, EventId(event.0 - 1)],
            TraceKind::Deliver | TraceKind::End => [entry.cause; 2],
            _ => return Err(format!("{event} is not a message event")),
        };
        let match_message = |decision: &RandomDecision| match decision {
            RandomDecision::Message(sent, name, delivery) if candidates.contains(sent) => {
                Some((SentMessage { name: *name, sent: *sent }, delivery.clone()))
            }
            _ => None,
        };
        let found = self.run.decisions.iter().find_map(match_message);
        let is_request = |message: &SentMessage| message.name.carried == TrafficKind::Request;
        match found {
            Some((message, _)) if entry.kind == TraceKind::End && is_request(&message) => {
                Err(format!("no message caused {event}: the client timed out"))
            }
            Some(found) => Ok(found),
            None => {
                Err(format!("{event} is a node's call to itself, which does not use the network"))
            }
        }
    }

    /// Creates the branch with a scripted outcome for `message`.
    fn branch_with_delivery(
        &self,
        message: SentMessage,
        delivery: DeliverySpec,
        change: &str,
    ) -> Result<Branch, String> {
        let catalog = &self.run.catalog;
        let entry = self.entry(message.sent)?;
        let message_text = match message.name.carried {
            TrafficKind::Message(label) if entry.text.chars().count() > TEXT_MAX => {
                format!("{}(…)", catalog.messages.names()[usize::from(label)])
            }
            TrafficKind::Message(_) => entry.text.clone(),
            TrafficKind::Request => format!("the request o{}", message.name.topic.0),
            TrafficKind::Reply => format!("the response to o{}", message.name.topic.0),
        };
        let MessageKey { from, to, .. } = message.name;
        let from = catalog.endpoint(from);
        let to = catalog.endpoint(to);
        let description =
            format!("{message_text} from {from} to {to}, sent at {}, {change}", message.sent);
        let text = self.with_message(&message_line(catalog, message.name, delivery));
        let branch =
            self.run_scenario_text(text.map_err(|error| error.to_string())?, description)?;
        match self.divergence(&branch) {
            Some(_) => Ok(branch),
            None => Err(format!("{}: that changes nothing", branch.says)),
        }
    }

    fn branch_delivering_after(&self, event: EventId, after: EventId) -> Result<Branch, String> {
        let (message, delivery) = self.message(event)?;
        if message.sent > after {
            let sent = message.sent;
            return Err(format!("that message is not sent until {sent}: go there first"));
        }
        let sent_at = self.entry(message.sent)?.at;
        let after_at = self.entry(after)?.at;
        let next = self.run.entries.iter().find(|entry| entry.event > after && entry.at > after_at);
        let gap_nanos = next.map_or(u64::MAX, |next| next.at.saturating_since(after_at).as_nanos());
        let offset = Duration::from_nanos(u64::from(gap_nanos > 1));
        let latency = after_at.saturating_since(sent_at) + offset;
        let mut latencies = match delivery {
            DeliveryOutcome::Takes(latencies) => latencies,
            DeliveryOutcome::Lost => vec![latency],
        };
        *latencies.last_mut().expect("a delivered message has at least one copy") = latency;
        let sent = message.sent;
        let change = format!("arrives right after {after}");
        let branch =
            self.branch_with_delivery(message, delivery_with_latencies(latencies), &change)?;
        let arrived = self.divergence(&branch).is_some_and(|(_, entry)| {
            entry.is_some_and(|entry| {
                entry.cause == sent && matches!(entry.kind, TraceKind::Deliver | TraceKind::End)
            })
        });
        if arrived {
            return Ok(branch);
        }
        Err(format!(
            "the message of {sent} cannot be handled right after {after}: it has already \
             arrived, its link is FIFO or slow, or its receiver is busy or down"
        ))
    }

    fn branch_with_crash(
        &self,
        node: NodeId,
        after: EventId,
        down: Duration,
    ) -> Result<Branch, String> {
        let entry = self.entry(after)?;
        let name = self.run.catalog.node(node).to_owned();
        let shared = self.count_hashed_until(after);
        let mut triggers = self.triggers(entry, node);
        let next = Duration::from_nanos(1);
        triggers.push((
            TriggerSpec::At(entry.at + next),
            TargetNode::Node(name.clone()),
            CrashPoint::Boundary,
        ));
        let last = triggers.len() - 1;
        let mut last_error = String::new();
        for (nth, (when, target, crash_point)) in triggers.into_iter().enumerate() {
            let down = DurationSpec::Between(down, down);
            let disk = CrashMode::default();
            let keeps = None;
            let sectors = None;
            let names = None;
            let r#do = FaultSpec::Crash {
                node: target,
                down,
                cut: crash_point,
                disk,
                keeps,
                sectors,
                names,
            };
            let text = self.with_fault(when, r#do).map_err(|error| error.to_string())?;
            let mut branch = match self.run_scenario_text(text, String::new()) {
                Ok(branch) => branch,
                Err(error) => {
                    last_error = error;
                    continue;
                }
            };
            let Some((same, Some(first))) = self.divergence(&branch) else { continue };
            if !crashes_at(&branch.run, first.event, node) {
                continue;
            }
            let before = if self.only_losses(shared, same) {
                after
            } else {
                self.last_event_of_prefix(same)
            };
            if before == after || nth == last {
                branch.says = format!("{name} crashes right after {before}");
                return Ok(branch);
            }
        }
        if last_error.is_empty() {
            last_error = format!(
                "{name} cannot crash right after {after}: it is down, or the quiet tail has begun"
            );
        }
        Err(last_error)
    }

    /// Returns candidate fault triggers that fire right after a trace event.
    fn triggers(
        &self,
        entry: &TraceEntry,
        node: NodeId,
    ) -> Vec<(TriggerSpec, TargetNode, CrashPoint)> {
        let catalog = &self.run.catalog;
        let is_own_event = entry.who == node.into();
        let victim = if is_own_event {
            TargetNode::Actor
        } else {
            TargetNode::Node(catalog.node(node).to_owned())
        };
        let EventSelector { node: at, topic, nth, .. } = EventSelector::of(self.run, entry);
        let label = usize::from(entry.label);
        match entry.kind {
            TraceKind::Send => {
                let event = Event::Send(catalog.messages.names()[label].clone());
                let when = TriggerSpec::After { event, nth, node: at, peer: None, topic };
                vec![(when, victim, CrashPoint::default())]
            }
            TraceKind::Step if !entry.is_note() => {
                let event = Event::Step(catalog.steps[label].name.to_owned());
                let when = TriggerSpec::Before { event, nth, node: at, peer: None, topic };
                vec![(when, victim, CrashPoint::default())]
            }
            _ if is_own_event && freeze::handler_event(catalog, entry).is_some() => {
                vec![(freeze::trigger_inside(self.run, entry, 0), victim, CrashPoint::default())]
            }
            _ => Vec::new(),
        }
    }

    /// Iterates over the trace events that the trace hash covers: all but protocol step markers.
    fn hashed_entries(&self) -> impl Iterator<Item = &TraceEntry> {
        self.run.entries.iter().filter(|entry| entry.kind != TraceKind::Step)
    }

    /// Counts the trace events up to and including `event`, excluding protocol step markers.
    fn count_hashed_until(&self, event: EventId) -> usize {
        self.hashed_entries().take_while(|entry| entry.event <= event).count()
    }

    /// Returns whether the trace events at `shared..same`, ignoring step markers, are all losses.
    fn only_losses(&self, shared: usize, same: usize) -> bool {
        let between = self.hashed_entries().skip(shared).take(same.saturating_sub(shared));
        shared <= same && between.into_iter().all(|entry| matches!(entry.kind, TraceKind::Lose(_)))
    }

    /// Returns the last event of the first `count` hashed entries, including trailing step markers.
    fn last_event_of_prefix(&self, count: usize) -> EventId {
        let next = self.hashed_entries().nth(count).map(|entry| entry.event.0 - 1);
        EventId(next.unwrap_or(self.run.entries.len() as u32))
    }

    /// Returns the length of the common prefix and the branch's first differing entry.
    fn divergence<'b>(&self, branch: &'b Branch) -> Option<(usize, Option<&'b TraceEntry>)> {
        let origin = undescribed_events(self.run);
        let other = undescribed_events(&branch.run);
        let divergence = first_difference(&origin, &other, EventEquality::ToTheBit)?;
        let event = divergence.other.map(|happening| happening.event);
        let entry = branch.run.entries.iter().find(|entry| Some(entry.event) == event);
        Some((divergence.same, entry))
    }

    fn run_scenario_text(&self, text: String, description: String) -> Result<Branch, String> {
        let loaded = load(self.registry, &self.plan.name, &EditedText::new(text));
        let mut plan = loaded.map_err(|error| error.mistakes[0].message.clone())?;
        let mut setup = (*plan.setup).clone();
        setup.end = setup.end.min(self.plan.setup.end); // The origin may have been cut short.
        setup.heal_at = setup.heal_at.filter(|at| *at <= setup.end);
        plan.setup = setup.into();
        let Seed(seed) = self.run.seed;
        let run = plan.runner().run(Seed(seed), Recording::Full);
        Ok(Branch { plan, run, says: description })
    }

    /// Returns the scenario's text with the script line for a message added or replaced.
    fn with_message(&self, message: &MessageLine) -> Result<String, PathError> {
        let text = &self.plan.text;
        let path = "script.messages";
        let tree = SyntaxTree::parse(text).map_err(|error| PathError::Source(Box::new(error)))?;
        let items = tree.find(text, path).map_or(&[][..], |list| list.items());
        let same = items.iter().find(|item| {
            let known = ron::from_str::<MessageLine>(item.text(text));
            known.is_ok_and(|known| MessageLine { fate: message.fate.clone(), ..known } == *message)
        });
        match same {
            Some(item) => {
                let mut changed = text.clone();
                changed.replace_range(item.span.start..item.span.end, &line(message));
                Ok(changed)
            }
            None => append_list_item(text, path, &line(message)),
        }
    }

    /// Returns the scenario's text with a fault rule added.
    fn with_fault(&self, when: TriggerSpec, r#do: FaultSpec) -> Result<String, PathError> {
        let taken = |id: &String| self.plan.setup.rules.iter().any(|rule| rule.id == *id);
        let ids = (1..).map(|nth| if nth == 1 { "branch".into() } else { format!("branch{nth}") });
        let id = ids.into_iter().find(|id| !taken(id)).expect("some suffix is unused");
        append_list_item(&self.plan.text, "faults", &line(&Fault { id, when, r#do }))
    }
}

/// Whether `node` crashes at `event`, skipping the loss of its queued messages just before.
fn crashes_at(run: &Run, event: EventId, node: NodeId) -> bool {
    let from = run.entries.iter().skip_while(|entry| entry.event < event);
    let lost = |entry: &&TraceEntry| {
        matches!(entry.kind, TraceKind::Lose(LossReason::Dead)) && entry.peer == node.into()
    };
    let crash = from.into_iter().find(|entry| !lost(entry));
    crash.is_some_and(|entry| entry.kind == TraceKind::Crash && entry.who == node.into())
}

/// Returns the run's events without descriptions.
fn undescribed_events(run: &Run) -> Vec<EventSummary> {
    summarize_events(run, |_| String::new())
}

pub(super) fn message_line(
    catalog: &Catalog,
    name: MessageKey,
    delivery: DeliverySpec,
) -> MessageLine {
    MessageLine {
        from: catalog.endpoint(name.from),
        to: catalog.endpoint(name.to),
        label: match name.carried {
            TrafficKind::Message(label) => catalog.messages.names()[usize::from(label)].clone(),
            TrafficKind::Request => REQUEST.to_owned(),
            TrafficKind::Reply => REPLY.to_owned(),
        },
        topic: name.topic.0,
        nth: name.nth,
        fate: delivery,
    }
}

/// Appends an item to the list at `path`, creating the list if needed.
fn append_list_item(text: &str, path: &str, item: &str) -> Result<String, PathError> {
    let tree = SyntaxTree::parse(text).map_err(|error| PathError::Source(Box::new(error)))?;
    if let Ok(list) = tree.find(text, path)
        && let Shape::List(items) = &list.kind
        && let Some(last) = items.last()
    {
        // Insert directly after the last item, which may be followed by a comma or a comment.
        let mut longer = text.to_owned();
        longer.insert_str(last.span.end, &format!(",\n        {item}"));
        return Ok(longer);
    }
    let mut edited = EditedText::new(text);
    edited.set(path, &format!("[{item}]"), path)?;
    Ok(edited.text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn item_is_appended_before_trailing_commas_and_comments() {
        for (text, longer) in [
            ("(a: [1])", "(a: [1,\n        9])"),
            ("(a: [1,])", "(a: [1,\n        9,])"),
            ("(a: [1, // one, two\n])", "(a: [1,\n        9, // one, two\n])"),
            ("(a: [\n// nothing\n])", "(a: [9])"),
            ("(b: 1)", "(b: 1, a: [9])"),
        ] {
            assert_eq!(append_list_item(text, "a", "9").as_deref(), Ok(longer));
        }
    }
}

//! Shows what happened to the keys, accounts or orders that a witness cites.
//!
//! ```text
//!   client1      ▐write 7▌   ▐delete▌              ▐read: returns 7▌
//!   key 1 at old   ▐ value 7   ▌▐ deleted               ▌
//!   key 1 at new        ▐ 7      ▌▐ deleted ▌▐ value 7             ▌
//! ```
//!
//! An event that sets a value starts a bar, and equal values have the same colour. Other events of
//! these subjects are markers in the lane of their node. This view is the fallback for every
//! property, including users' rules.

use super::{
    super::open_counts::open_counts,
    causes,
    events::{Event, Evidence},
    leases,
    scene::{DELETED, EVENT, Group, Item, Plot, STATES, Scene, Style},
};
use crate::{
    base::order::Order as _,
    checkers::{
        rules::Value,
        trackers::{copy_keys::full_copies, copy_lags::CopyLags},
    },
    engine::events::operations::{OpOutcome, Operation},
    report::{event_format::OperationFormatter, picture::Colour, prelude::*},
};

/// The fields that can identify a subject, best first. Those of one entry are synonyms.
const SUBJECT_FIELDS: [&[&str]; 5] =
    [&["order"], &["key", "account", "row"], &["item"], &["txn"], &["op"]];
const MISSING: &str = "never stored";
const SUCCEEDED: Style = ("successful request", Colour::Blue);
const UNKNOWN: Style = ("request with unknown outcome", Colour::Orange);
const OUTDATED: Style = ("missed change", Colour::Red);
const OVERDRAWN: Style = ("overdrawn", Colour::Red);
const FOLDED: Style = ("several values in turn", Colour::Grey);
const SUBJECTS_MAX: usize = 3;
/// With more requests, or more states in a lane, only those that explain the violation are shown.
const UNCROWDED_MAX: usize = 8;
/// How many of the subjects' events are shown before and after each cited event.
const CONTEXT: (usize, usize) = (14, 10);
/// Events of built-in protocols that repeat another event. They get no marker.
const REDUNDANT: [&str; 10] = [
    "event.projected",
    "change.committed",
    "event.timestamped",
    "event.consumed",
    "page.composed",
    "request.arrived",
    "step.planned",
    "balance.changed",
    "txn.read",
    "txn.committed",
];
/// Events that affect every subject.
const GLOBAL: [&str; 5] =
    ["primary.elected", "log.recovered", "restore.started", "service.rolled_back", "restore.ended"];

/// The names of a field, and its value.
type Subject<'e> = (Vec<&'static str>, &'e Value<'e>);

fn subject<'e>(event: &'e Event<'e>) -> Option<Subject<'e>> {
    let known = SUBJECT_FIELDS
        .iter()
        .find_map(|names| Some((names.to_vec(), names.iter().find_map(|name| event.get(name))?)));
    let first = event.fields.first().filter(|(name, _)| *name != "node");
    known.or_else(|| first.map(|(name, value)| (vec![*name], value)))
}

pub(super) fn scene(evidence: &Evidence<'_>, steps: &[Step]) -> Scene {
    let mut scene = Scene::new("client operations and events at each node");
    let mut subjects: Vec<Subject<'_>> = Vec::new();
    for subject in evidence.cited().filter_map(subject) {
        if !subjects.contains(&subject) {
            subjects.push(subject);
        }
    }
    scene.leave_out(subjects.len().saturating_sub(SUBJECTS_MAX), "other cited key");
    subjects.truncate(SUBJECTS_MAX);
    let is_about_subject = |event: &Event<'_>| {
        subjects.iter().any(|(names, value)| names.iter().any(|it| event.get(it) == Some(*value)))
    };
    let mut shown = select(evidence, &is_about_subject, &mut scene);
    remove_bystanders(evidence, steps, &mut shown, &mut scene);
    if shown.is_empty() {
        scene.include(Time::ZERO);
        scene.include(evidence.run.end.quiet_at);
    }
    let mut states = States::default();
    let mut ops = Set::new();
    for (index, event) in evidence.events.iter().enumerate() {
        let is_shown = shown.contains(&index);
        let is_state = states.on_event(evidence, event, is_about_subject(event));
        if is_shown {
            scene.include(event.at);
            ops.extend(event.int("op"));
        }
        let is_marked = is_shown && !is_redundant(evidence, event) || GLOBAL.contains(&event.name);
        if event.node.is_some() && !is_state && is_marked {
            let marker = Item::marker(event.at, evidence.label(event), EVENT).caused_by(event.id);
            scene.add(Group::Nodes, &event.text("node"), marker);
        }
    }
    if states.lanes.is_empty() {
        causes::add_repeated_message(&mut scene, evidence);
    } else {
        scene.topic = "client operations and the state at each node";
    }
    if evidence.is_about(&["copy_lag"]) {
        add_lag_by_copy(&mut scene, evidence);
    } else {
        add_operations(&mut scene, evidence, &ops, &states);
    }
    if evidence.is_about(&["copy."]) {
        states.add_missing_rows(&subjects);
    }
    if evidence.is_about(&["copy.complete"]) {
        states.mark_stale_copies(evidence);
    }
    let cited_times: Vec<Time> = evidence.cited().map(|event| event.at).collect();
    states.add_to(&mut scene, &cited_times);
    leases::add(&mut scene, evidence.run, &ops);
    scene
}

fn is_redundant(evidence: &Evidence<'_>, event: &Event<'_>) -> bool {
    REDUNDANT.contains(&event.name) && evidence.declares(event.name)
        || event.name == "event.committed" && evidence.declares("event.appended")
        || event.int("sibling").is_some_and(|sibling| sibling > 0)
}

/// Returns the indices of the events near the cited ones that concern the subjects or their
/// operations.
fn select(
    evidence: &Evidence<'_>,
    is_about_subject: &dyn Fn(&Event<'_>) -> bool,
    scene: &mut Scene,
) -> Set<usize> {
    let events = &evidence.events;
    let ops: Set<i64> =
        events.iter().filter(|it| is_about_subject(it)).filter_map(|it| it.int("op")).collect();
    let is_related = |index: &usize| {
        let event = &events[*index];
        let has_other_key = event.node.is_some() && event.get("key").is_some();
        let is_of_op = !has_other_key && event.int("op").is_some_and(|op| ops.contains(&op));

        evidence.cited.contains(index)
            || !is_redundant(evidence, event) && (is_about_subject(event) || is_of_op)
    };
    let related: Vec<usize> = (0..events.len()).filter(is_related).collect();
    let mut shown = Set::new();
    for cited in &evidence.cited {
        let position = related.partition_point(|index| index < cited);
        let end = related.len().min(position + CONTEXT.1 + 1);
        shown.extend(related[position.saturating_sub(CONTEXT.0)..end].iter().copied());
    }
    let first = shown.iter().min().copied();
    let last = shown.iter().max().copied();
    let between = related.iter().filter(|it| first <= Some(**it) && Some(**it) <= last).count();
    scene.leave_out(between - shown.len(), "related event");
    shown
}

/// Reduces many requests to those of the witness and the story, and the last write before each read.
fn remove_bystanders(
    evidence: &Evidence<'_>,
    steps: &[Step],
    shown: &mut Set<usize>,
    scene: &mut Scene,
) {
    let events = &evidence.events;
    let ops: Set<i64> = shown.iter().filter_map(|index| events[*index].int("op")).collect();
    if ops.len() <= UNCROWDED_MAX {
        return;
    }

    let history = &evidence.run.history;
    let mut kept: Set<i64> = evidence.cited().filter_map(|event| event.int("op")).collect();
    let cited = history.iter().filter(|call| kept.contains(&call.op.0.into()));
    let writes: Vec<_> = cited.filter_map(|call| last_write_before(history, call)).collect();
    let told = steps.iter().filter_map(|step| step.operation);
    kept.extend(told.chain(writes.iter().map(|write| write.op)).map(|op| i64::from(op.0)));
    scene.leave_out(ops.iter().filter(|op| !kept.contains(op)).count(), "other request");

    let last_cited = evidence.cited.iter().max().copied();
    let is_shown = |index: &usize| match events[*index].int("op") {
        Some(op) => kept.contains(&op) && (shown.contains(index) || events[*index].node.is_none()),
        None => shown.contains(index) && Some(*index) <= last_cited,
    };
    *shown = (0..events.len()).filter(is_shown).collect();
}

/// Returns the write to a read's key that was acknowledged last before the read began.
fn last_write_before<'h>(
    history: &'h [HistoryEntry],
    read: &HistoryEntry,
) -> Option<&'h HistoryEntry> {
    let Operation::Read { key } = read.operation else { return None };
    let writes = history.iter().filter(|call| {
        matches!(call.operation, Operation::Write { key: own, .. } if own == key)
            && matches!(call.ending, Some((at, OpOutcome::Ok(_))) if at <= read.invoked_at)
    });
    writes.max_by_key(|write| write.ending.map(|(at, _)| at))
}

/// Adds a bar for each of these client operations, from its invocation to its outcome.
fn add_operations(scene: &mut Scene, evidence: &Evidence<'_>, ops: &Set<i64>, states: &States) {
    let run = evidence.run;
    let formatter = OperationFormatter::of(evidence.run);
    for entry in run.history.iter().filter(|entry| ops.contains(&i64::from(entry.op.0))) {
        let (outcome, style) = match entry.ending {
            Some((_, OpOutcome::Ok(None))) => ("ok".to_owned(), SUCCEEDED),
            Some((_, OpOutcome::Ok(Some(value)))) => {
                let is_charge = matches!(entry.operation, Operation::Charge { .. });
                let text = format!("returns {}{value}", if is_charge { "receipt " } else { "" });
                let response = causes::response(run, entry, &text, &|it| states.has_lane_at(it));
                (response.unwrap_or(text), SUCCEEDED)
            }
            Some((_, OpOutcome::NotDone)) => {
                ("failed".to_owned(), ("failed request", Colour::Grey))
            }
            Some((_, OpOutcome::Unknown)) => ("timed out".to_owned(), UNKNOWN),
            None => ("no response".to_owned(), UNKNOWN),
        };
        let label = format!("{}: {outcome}", formatter.format_request(entry));
        let until = entry.ending.map_or(Time::MAX, |(at, _)| at);
        let mut bar = Item::bar(entry.invoked_at, until, label, style);
        bar.is_call = true;
        let is_own = |it: &&Event<'_>| it.node.is_none() && it.int("op") == Some(entry.op.0.into());
        bar.events.extend(evidence.cited().filter(is_own).map(|event| event.id));
        scene.add(Group::Clients, &entry.client.to_string(), bar);
    }
}

/// The lane of a subject, such as `key 1`, at a node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct StateLane {
    group: Group,
    subject: String,
    node: Option<String>,
}

impl StateLane {
    fn at(subject: String, node: String) -> Self {
        Self { group: Group::Values, subject, node: Some(node) }
    }
}

/// The successive states of each lane.
#[derive(Default)]
struct States {
    /// With the node whose crash ends the state, if it reports its state again after recovery.
    lanes: Table<StateLane, (Option<NodeId>, Vec<Item>)>,
    /// The version and balance in cents of each lane of an event stream.
    balances: Table<StateLane, (i64, i64)>,
    /// The values that each lane stored last, with their siblings.
    siblings: Table<StateLane, Vec<String>>,
}

impl States {
    /// Records the state that an event sets, and returns whether it sets one.
    fn on_event(&mut self, evidence: &Evidence<'_>, event: &Event<'_>, is_subject: bool) -> bool {
        if event.name == "node.crashed" {
            let of_node = self.lanes.values_mut().filter(|(node, _)| *node == event.node);
            for bar in of_node.filter_map(|(_, bars)| bars.last_mut()) {
                bar.until = bar.until.min(Some(event.at));
            }
            return false;
        }
        let lane = |field: &str| {
            StateLane::at(format!("{field} {}", event.text(field)), event.text("node"))
        };
        let value = |field: &str| format!("value {}", event.text(field));
        let log = || StateLane::at("log".to_owned(), event.text("node"));
        let (lane, label, initial) = match event.name {
            "phase.entered" => {
                let subject = format!("phase of table {}", event.text("table"));
                let lane = StateLane { group: Group::Phases, subject, node: None };
                (lane, event.text("phase").replace('_', " "), Some("old only".to_owned()))
            }
            "view.advanced" | "event.committed" if evidence.declares("view.advanced") => {
                (log(), format!("up to event {}", event.text("position")), None)
            }
            _ if !is_subject => return false,
            // A view that fills on demand answers before it first reports its position.
            "query.answered" if evidence.declares(event.name) => {
                let bars = &mut self.lanes.entry_or_default(log()).1;
                if bars.is_empty() {
                    let label = format!("up to event {}", event.text("position"));
                    bars.push(Item::bar(event.at, Time::MAX, label, STATES[0]));
                }
                return false;
            }
            "value.stored" if evidence.declares("row.purged") => {
                (lane("key"), format!("live, {}", value("value")), None)
            }
            "value.stored" | "value.recovered" => (lane("key"), value("value"), None),
            "value.deleted" => (lane("key"), "deleted".to_owned(), None),
            "txn.wrote" => (lane("key"), value("after"), Some(value("before"))),
            "row.updated" => (lane("row"), value("after"), Some(value("before"))),
            "event.appended" => (lane("account"), self.balance(lane("account"), event), None),
            _ => return false,
        };
        if !evidence.declares(event.name) {
            return false;
        }
        let is_overdrawn = self.balances.get(&lane).is_some_and(|(_, cents)| *cents < 0);
        let siblings = self.siblings.entry_or_default(lane.clone());
        if event.int("sibling").unwrap_or(0) == 0 {
            siblings.clear();
        }
        siblings.push(event.text("value"));
        let (node, bars) = self.lanes.entry_or_default(lane);
        *node = event.node.filter(|_| event.name.starts_with("value."));
        if bars.is_empty() {
            bars.extend(initial.map(|label| Item::bar(Time::ZERO, Time::MAX, label, STATES[0])));
        }
        match bars.last_mut() {
            Some(bar) if siblings.len() > 1 => {
                bar.label = format!("values {}", siblings.join(", "));
            }
            _ => push_state(bars, event, label, if is_overdrawn { OVERDRAWN } else { STATES[0] }),
        }
        true
    }

    /// Adds a lane for each cited key that only the source stored.
    fn add_missing_rows(&mut self, subjects: &[Subject<'_>]) {
        for (_, key) in subjects.iter().filter(|(names, _)| names.contains(&"key")) {
            let subject = format!("key {key}");
            if self.lanes.keys().filter(|lane| lane.subject == subject).count() == 1 {
                let bar = Item::bar(Time::ZERO, Time::MAX, MISSING.to_owned(), OUTDATED);
                self.lanes.insert(StateLane::at(subject, "any copy".to_owned()), (None, vec![bar]));
            }
        }
    }

    fn has_lane_at(&self, node: &str) -> bool {
        self.lanes.keys().any(|lane| lane.node.as_deref() == Some(node))
    }

    /// Marks the final state of each copy that differs from the cited final state of the source.
    fn mark_stale_copies(&mut self, evidence: &Evidence<'_>) -> Option<()> {
        let commit = evidence.cited().next()?;
        let subject = format!("key {}", commit.text("key"));
        let source = self.lanes.get(&StateLane::at(subject.clone(), commit.text("node")))?;
        let current = source.1.last()?.label.clone();
        for (_, (_, bars)) in self.lanes.iter_mut().filter(|(lane, _)| lane.subject == subject) {
            let is_stale = |bar: &&mut Item| bar.label != current && bar.style != OUTDATED;
            if let Some(bar) =
                bars.last_mut().filter(is_stale).filter(|it| Some(commit.at) < it.until)
            {
                let since = bar.since.max(commit.at);
                let until = bar.until.replace(since)?;
                let label = format!("stale: {}", bar.label);
                bars.push(Item::bar(since, until, label, OUTDATED));
            }
        }
        Some(())
    }

    fn balance(&mut self, lane: StateLane, event: &Event<'_>) -> String {
        let (version, cents) = self.balances.entry_or_default(lane);
        let next = event.int("version").unwrap_or(0);
        // A store that takes a stream over reports it again from its first event.
        let before = if next == 1 { 0 } else { *cents };
        (*version, *cents) = (next, before.saturating_add(event.int("change").unwrap_or(0)));
        format!("balance {:.2} (version {version})", *cents as f64 / 100.0)
    }

    fn add_to(self, scene: &mut Scene, cited_times: &[Time]) {
        let mut styles = Table::new();
        let (start, end) = scene.window();
        for (StateLane { group, subject, node }, (_, mut bars)) in self.lanes {
            // Rewriting the same value does not change the state.
            bars.dedup_by(|next, bar| {
                let is_same = next.label == bar.label && bar.until == Some(next.since);
                if is_same {
                    bar.until = next.until;
                    bar.events.append(&mut next.events);
                }
                is_same
            });
            for nth in 2..bars.len() {
                if bars[nth - 1].label == "deleted" && bars[nth].label == bars[nth - 2].label {
                    bars[nth].style = ("deleted value returns", Colour::Red);
                }
            }
            bars.retain(|bar| Some(start) <= bar.until);
            if UNCROWDED_MAX < bars.iter().filter(|bar| bar.since <= end).count() {
                fold_states(&mut bars, cited_times);
            }
            for mut bar in bars {
                let next = STATES[styles.len() % STATES.len()];
                bar.style = match bar.label.as_str() {
                    _ if bar.style != STATES[0] => bar.style,
                    "deleted" => DELETED,
                    label => *styles.or_insert_with(label.to_owned(), || next),
                };
                match &node {
                    Some(node) => scene.add_at(group, &subject, node, bar),
                    None => scene.add(group, &subject, bar),
                }
            }
        }
    }
}

/// Merges neighbouring states that begin and end between two of these times.
fn fold_states(bars: &mut Vec<Item>, times: &[Time]) {
    let is_needed = |bar: &Item| times.iter().any(|at| bar.since <= *at && Some(*at) <= bar.until);
    bars.dedup_by(|next, bar| {
        let can_fold = !is_needed(bar) && !is_needed(next) && bar.until == Some(next.since);
        if can_fold {
            bar.until = next.until;
            bar.label.clear();
            bar.style = FOLDED;
        }
        can_fold
    });
}

/// Ends the current bar of a lane and starts the next.
fn push_state(bars: &mut Vec<Item>, event: &Event<'_>, label: String, style: Style) {
    match bars.last_mut() {
        Some(bar) if bar.since == event.at => {
            (bar.label, bar.style) = (label, style);
            bar.events.push(event.id);
        }
        last => {
            if let Some(bar) = last {
                bar.until = bar.until.min(Some(event.at));
            }
            bars.push(Item::bar(event.at, Time::MAX, label, style).caused_by(event.id));
        }
    }
}

/// Plots the number of committed changes that each copy does not show yet.
fn add_lag_by_copy(scene: &mut Scene, evidence: &Evidence<'_>) {
    let run = evidence.run;
    scene.topic = "the cited key and the lag of each copy";
    let mut lags = CopyLags::default();
    let mut plot = Plot::new("changes not yet applied");
    run.signals.iter().for_each(|signal| lags.on_signal(signal));
    for (copy, changes) in lags.changes_by_copy(full_copies(&run.catalog)) {
        for change in
            changes.iter().filter(|it| evidence.cited().any(|event| event.id == it.commit.event))
        {
            scene.include(change.shown.map_or(run.end.quiet_at, |shown| shown.at));
        }
        let waits = changes.iter().filter(|change| !change.is_withdrawn);
        let counts = open_counts(waits.map(|it| (it.commit.at, it.shown.map(|shown| shown.at))));
        for (at, count) in std::iter::once((Time::ZERO, 0)).chain(counts) {
            plot.add(run.catalog.node(copy), at, count as f64);
        }
    }
    // The first curve is the widest.
    plot.series.order_by_key(|series| series.points.iter().map(|it| -it.1 as i64).min());
    scene.plots.push(plot);
}

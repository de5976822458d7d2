//! Shows the acknowledged writes that a recovery, a failover or a restore from backup lost.
//!
//! ```text
//!   kept   ● ● ● ● ●
//!   lost             ● ● ●  3 acknowledged writes lost
//!   n2                            ● recovers up to log position 586
//!   log position   ▁▂▃▄▅▆▇───────┐___
//!   synced         ▁▁▁▄▄▄▄▄▄▄▄▄▄▄▄▄▄▄
//! ```
//!
//! Limits: shows only the recovery or restore that the witness cites.

use super::{
    events::{Event, Evidence},
    scene::{EVENT, Group, Item, Plot, Scene, Series, Style},
};
use crate::report::{picture::Colour, prelude::*, text::plural};

/// Maximum number of nodes whose curves are plotted.
const NODES_MAX: usize = 5;
const KEPT: Style = ("kept", Colour::Green);
const LOST: Style = ("lost", Colour::Red);
const RECOVERY: Style = ("recovery", Colour::Orange);

/// Returns `None` unless the witness cites a recovery or restore that lost something.
pub(super) fn scene(evidence: &Evidence<'_>) -> Option<Scene> {
    evidence.is_about(&["recovery.", "takeover.", "data_loss"]).then_some(())?;
    let events = &evidence.events;
    let is_end = |index: &&usize| matches!(events[**index].name, "log.recovered" | "restore.ended");
    let index = *evidence.cited.iter().rfind(is_end)?;
    let end = &events[index];
    let previous = events[..index].iter().rfind(|event| event.name == end.name);
    let since = previous.map_or(Time::ZERO, |event| event.at);
    let mut scene = if end.name == "log.recovered" {
        log_loss(evidence, since, end)?
    } else {
        restore_loss(&events[..=index], since)?
    };
    for plot in &mut scene.plots {
        plot.series.truncate(NODES_MAX);
        plot.series.extend(synced_position(evidence));
    }
    Some(scene)
}

/// Returns how far the node that logged the cited write had synced its log.
fn synced_position(evidence: &Evidence<'_>) -> Option<Series> {
    evidence.declares("log.synced").then_some(())?;
    let write = evidence.cited().find(|event| event.name == "log.appended")?;
    let syncs = evidence.events.iter().filter(|event| {
        event.node == write.node && matches!(event.name, "log.synced" | "log.recovered")
    });
    let points = syncs.filter_map(|event| Some((event.at, event.int("position")? as f64)));
    Some(Series { name: format!("synced at {}", write.text("node")), points: points.collect() })
}

/// Adds a marker per write, given as its time and whether it is lost, and sets the window.
fn add_writes(scene: &mut Scene, writes: &[(Time, bool)], noun: &str, end: Time) -> Option<()> {
    let lost = || writes.iter().filter(|(_, is_lost)| *is_lost).map(|(at, _)| *at);
    let first = lost().min()?;
    let last = lost().max()?;
    scene.include(first.saturating_sub(end.saturating_since(first) / 3));
    scene.include(end + end.saturating_since(first) / 8);
    for &(at, is_lost) in writes {
        let style = if is_lost { LOST } else { KEPT };
        scene.add(
            Group::Clients,
            &format!("{noun}s {}", style.0),
            Item::marker(at, String::new(), style),
        );
    }
    let label = format!("{} lost", plural(lost().count() as u64, noun));
    scene.add(Group::Clients, &format!("{noun}s lost"), Item::bar(first, last, label, LOST));
    Some(())
}

fn log_loss(evidence: &Evidence<'_>, since: Time, recovery: &Event<'_>) -> Option<Scene> {
    let mut scene = Scene::new("acknowledged writes and the recovered log");
    let recovered = recovery.int("position")?;
    let mut plot = Plot::new("log position");
    let mut positions = Table::new();
    let mut writes = Vec::new();
    for event in &evidence.events {
        let write = (event.int("key"), event.int("value"));
        match (event.name, event.int("position")) {
            ("log.appended" | "log.applied" | "log.recovered", Some(position)) => {
                plot.add(&event.text("node"), event.at, position as f64);
                if event.name == "log.appended" && (since..recovery.at).contains(&event.at) {
                    positions.insert(write, position);
                }
            }
            ("response", _) if event.text("outcome") == "ok" => {
                writes.extend(positions.remove(&write).map(|it| (event.at, it > recovered)));
            }
            _ => {}
        }
    }
    add_writes(&mut scene, &writes, "acknowledged write", recovery.at)?;
    for event in evidence.cited() {
        let position = event.text("position");
        let node = event.text("node");
        let write = format!("key {} = {}", event.text("key"), event.text("value"));
        let (label, style) = match event.name {
            "log.recovered" => (format!("serves with the log up to record {position}"), RECOVERY),
            "log.appended" => (format!("logs {write} as record {position}"), EVENT),
            "request" => (format!("requests {}", event.text("operation")), EVENT),
            "response" => (format!("receives {}", event.text("outcome")), EVENT),
            _ => continue,
        };
        scene.add(Group::Nodes, &node, Item::marker(event.at, label, style).caused_by(event.id));
    }
    scene.plots.push(plot);
    Some(scene)
}

/// `events` end with the end of the restore.
fn restore_loss(events: &[Event<'_>], since: Time) -> Option<Scene> {
    let mut scene = Scene::new("committed transfers and the restored backup");
    let mut plot = Plot::new("transfers in the ledger");
    // The time of each debit, and whether a rollback discarded it, by node and operation.
    let mut debits: Table<String, Table<Option<i64>, (Time, bool)>> = Table::new();
    let mut sizes: Table<String, f64> = Table::new();
    for event in events {
        let node = event.text("node");
        let label = match event.name {
            "transfer.debited" => {
                let ledger = debits.entry_or_default(node.clone());
                ledger.or_insert_with(event.int("op"), || (event.at, false)).1 = false;
                *sizes.entry_or_default(node.clone()) += 1.0;
                plot.add(&node, event.at, sizes[&node]);
                continue;
            }
            "disk.lost" => "boots with an empty disk",
            "service.rolled_back" => "rolls back to the backup",
            "restore.started" => "restore starts",
            "restore.ended" => "restore ends",
            _ => continue,
        };
        if let Some(ledger) = debits.get_mut(&node) {
            ledger.values_mut().for_each(|debit| debit.1 = true);
            sizes.insert(node.clone(), 0.0);
            plot.add(&node, event.at, 0.0);
        }
        let marker = Item::marker(event.at, label.to_owned(), RECOVERY).caused_by(event.id);
        scene.add(Group::Nodes, &node, marker);
    }
    let debits = debits.values().flat_map(Table::values).filter(|debit| since <= debit.0);
    let writes: Vec<(Time, bool)> = debits.copied().collect();
    add_writes(&mut scene, &writes, "committed transfer", events.last()?.at)?;
    let last_lost = writes.iter().filter(|it| it.1).map(|it| it.0).max()?;
    if let Some(&(at, _)) = writes.iter().filter(|it| !it.1 && it.0 <= last_lost).max() {
        let label = "the restored backup ends here".to_owned();
        scene.add(Group::Phases, "backup", Item::marker(at, label, RECOVERY));
    }
    for series in &mut plot.series {
        // A restore reports all its rows at one instant.
        series.points.reverse();
        series.points.dedup_by_key(|point| point.0);
        series.points.reverse();
    }
    scene.plots.push(plot);
    Some(scene)
}

//! Tells a fault of a disk when it takes effect, by the data that it hits.
//!
//! ```text
//!   p's disk failed a sync of record 2; the retry succeeded without writing it
//!   p's disk acknowledged a sync of record 5 without persisting it
//!   p's disk misdirected a write of record 12, which overwrote records 1 to 10
//!   p's disk damaged record 23 through bit rot
//! ```
//!
//! A fault that lasts has one step, at its first effect.

use super::{
    and_list,
    events::payload_text,
    file_names::{name_of, nouns},
    step::Shape,
};
use crate::{
    engine::{
        faults::FaultClass,
        storage::{
            effects::DiskEffect,
            outcome::{FileChange, WriteName},
        },
    },
    report::{prelude::*, text::plural},
    scenario::run::RuleReport,
};

/// The number of unnamed writes that a step lists.
const LISTED_MAX: usize = 2;

/// Returns the effects of the fault that an entry injects: those up to the next injection of its kind.
pub(in crate::report) fn effects<'r>(run: &'r Run, injection: &TraceEntry) -> Vec<&'r DiskEffect> {
    let class = |entry| run.fault_rule(entry).and_then(RuleReport::fault_class);
    let own = class(injection);
    let later = &run.entries[run.entries.partition_point(|it| it.event <= injection.event)..];
    let next = later.iter().find(|entry| {
        (entry.kind, entry.who) == (TraceKind::Disturb, injection.who) && class(entry) == own
    });
    // Bit rot takes effect just before its entry, and any other fault after it.
    let end = next.map_or(u32::MAX, |next| next.event.0 - u32::from(own == Some(FaultClass::Rot)));
    let start = injection.event.0 + u32::from(own != Some(FaultClass::Rot));
    let is_own = |effect: &&DiskEffect| {
        (Some(effect.class), injection.who) == (own, effect.node.into())
            && (start..=end).contains(&effect.event.0)
    };
    run.details.disks.effects.iter().filter(is_own).collect()
}

/// Returns `None` if the fault had no effect on a disk.
pub(super) fn step(run: &Run, injection: &TraceEntry) -> Option<Step> {
    let effects = effects(run, injection);
    let (first, last) = effects.first().zip(effects.last())?;
    let data = withheld(run, &effects);
    let of_data = data.as_ref().map(|data| format!(" of {data}")).unwrap_or_default();
    let damaged = nouns(&first.damaged.iter().collect::<Vec<_>>());
    let mut predicate = match (first.class, effects.len()) {
        (FaultClass::FailForce, _) => failed_sync(run, first, data),
        (FaultClass::Lie, 1) => format!("acknowledged a sync{of_data} without persisting it"),
        (FaultClass::Lie, count) => {
            format!("acknowledged {count} syncs{of_data} without persisting them")
        }
        (FaultClass::Misdirect, _) => {
            format!("misdirected a write{of_data}, which overwrote {damaged}")
        }
        (FaultClass::Rot, _) => format!("damaged {damaged} through bit rot"),
        (_, 1) => "was full, and had no space for a write".to_owned(),
        (_, count) => format!("was full, and had no space for a write {count} times"),
    };
    if first.at + Duration::from_millis(1) <= last.at {
        predicate += &format!(" (until {})", last.at.as_seconds_text(3));
    }
    Some(of_disk(run, first.node, first.at, &predicate))
}

/// Returns the step of a node's disk that did `predicate`.
pub(super) fn of_disk(run: &Run, node: NodeId, at: Time, predicate: &str) -> Step {
    let label = format!("disk {predicate}");
    let text = format!("{}'s {label}", run.catalog.node(node));
    Step::new(Some(node), &text, Shape::Note(node.into()).mark(at, &label)).of_kind(StepKind::Fault)
}

fn failed_sync(run: &Run, effect: &DiskEffect, data: Option<String>) -> String {
    let later = &run.entries[run.entries.partition_point(|it| it.event < effect.event)..];
    let mut own =
        later.iter().filter(|it| it.who == effect.node.into() && it.kind != TraceKind::Step);
    let failure = own.next().filter(|entry| entry.kind == TraceKind::SyncFailed);
    let Some(data) = data else {
        let target = failure.map(|entry| format!(" of {}", entry.text));
        return format!("failed a sync{}", target.unwrap_or_default());
    };

    // A later write to the same sector makes it dirty again, so the retry may write the data after all.
    let next =
        own.find(|it| matches!(it.kind, TraceKind::Synced | TraceKind::Crash | TraceKind::Sync));
    let is_missing_after = |retry: &TraceEntry| {
        let mut missing = run.details.disks.missing_records(effect.node, retry.event);
        missing.any(|(_, it)| effect.withheld.iter().any(|write| name_of(write) == Some(it.name)))
    };
    let object = if effect.withheld.len() == 1 { "it" } else { "them" };
    match next.filter(|it| it.kind == TraceKind::Synced && is_missing_after(it)) {
        Some(_) => format!("failed a sync of {data}; the retry succeeded without writing {object}"),
        None => format!("failed a sync of {data}"),
    }
}

/// Names the data that these effects have kept from the disk, if there is any.
fn withheld(run: &Run, effects: &[&DiskEffect]) -> Option<String> {
    let mut writes: Vec<&FileChange> = effects.iter().flat_map(|it| &it.withheld).collect();
    // A seal or a page says little beside the records.
    let is_record = |write: &&FileChange| name_of(write).and_then(WriteName::record).is_some();
    if writes.iter().any(is_record) {
        writes.retain(is_record);
    }
    if writes.first().is_some_and(|write| name_of(write).is_some()) {
        return Some(nouns(&writes));
    }

    let records = effects.iter().flat_map(|it| &it.records).filter_map(|it| run.entry(*it));
    // The text of a record is long, and that of a system's is internal. A crash names those that it loses.
    let count = records.clone().count();
    if 1 < count || 0 < count && run.catalog.is_system() {
        return Some(format!("{} of its log", plural(count as u64, "record")));
    }
    let records = records.map(|record| payload_text(run, record));
    let mut names: Vec<String> = writes.iter().map(|write| write.noun()).chain(records).collect();
    if LISTED_MAX < names.len() {
        let others = names.split_off(1).len();
        names.push(format!("{others} later writes"));
    }
    (!names.is_empty()).then(|| and_list(&names))
}

/// Returns whether a disk has acknowledged the record of an entry without persisting it.
pub(super) fn is_falsely_synced(run: &Run, record: EventId) -> bool {
    run.details.disks.effects.iter().any(|effect| effect.records.contains(&record))
}

/// Returns whether a node's disk lacks a record up to `last` that it never held, just before an event.
pub(super) fn lacks_records(run: &Run, node: NodeId, last: u64, event: EventId) -> bool {
    let mut missing = run.details.disks.missing_records(node, event);
    missing.any(|(record, exposure)| record <= last && !exposure.is_damage)
}

//! Puts faults into words.
//!
//! ```text
//!   Crash ──▶ c crashed just before step ForceDecision and was down for 5.0s
//!   Loss ───▶ Inquire(t1) from p1 to c was lost, because its receiver was down
//! ```

use super::{
    and_list, disk_faults,
    events::{Wording, ends, payload_text},
    selection::{Candidate, Form},
    step::{ArrowStyle, Shape},
};
use crate::{
    engine::{
        events::facts::Fact,
        faults::{DiskFault, FaultAction, FaultDuration},
        network::{Endpoint, LossReason, PartitionDirection},
    },
    report::{
        causality::{
            faults::{Fault, FaultKind, node_at, sides},
            graph::Path,
            spans::Downtime,
        },
        event_format::describe_injection,
        prelude::*,
        text::format_duration,
    },
};

impl Wording<'_> {
    pub(super) fn fault_candidate(&self, path: &Path, index: usize) -> Candidate {
        let fault = &self.faults.all[index];
        // A loss says less than the partition or the crash behind it.
        let mut candidate =
            Candidate::on(path, self.fault_step(fault)).further(fault.is_consequence().into());
        if let FaultKind::Loss(reason) = fault.kind {
            let content = payload_text(self.run, fault.entry);
            candidate.form =
                Form::Fate { content, fate: fate(self, fault.entry, reason).to_owned() };
        }
        candidate
    }

    pub(super) fn fault_step(&self, fault: &Fault<'_>) -> Step {
        let run = self.run;
        let entry = fault.entry;
        let step = match &fault.kind {
            FaultKind::Crash(down) => {
                outage(run, fault, &crash_text(self, fault, down), "restarted")
            }
            FaultKind::Pause => {
                outage(run, fault, &format!("was paused {}", length(fault)), "resumed")
            }
            FaultKind::Partition(links) => {
                let text =
                    format!("a partition {} {}", separation(run, entry, links), length(fault));
                Step::new(None, &text, Shape::Band.mark(entry.at, &text))
            }
            FaultKind::Disk => {
                disk_faults::step(run, entry).unwrap_or_else(|| disturbance(run, entry))
            }
            FaultKind::Clock | FaultKind::Slowdown => disturbance(run, entry),
            FaultKind::Loss(reason) => {
                message(run, entry, ArrowStyle::Lost, fate(self, entry, *reason))
            }
            FaultKind::Duplicate => message(run, entry, ArrowStyle::Message, "arrived again"),
            FaultKind::Delay(latency) => message(
                run,
                entry,
                ArrowStyle::Message,
                &format!("took {}", format_duration(*latency)),
            ),
        };
        let until =
            Some(fault.until).filter(|until| *until < Time::MAX && fault.kind != FaultKind::Disk);
        Step { until, ..step.in_event(entry.event).of_kind(StepKind::Fault) }
    }
}

fn length(fault: &Fault<'_>) -> String {
    match fault.until {
        Time::MAX => "until the end".to_owned(),
        until => format!("for {}", format_duration(until.saturating_since(fault.entry.at))),
    }
}

fn outage(run: &Run, fault: &Fault<'_>, predicate: &str, ending: &str) -> Step {
    let lane = fault.entry.who;
    let mut step = Step::of_node(run, NodeId(lane.0), fault.entry.at, predicate);
    step.marks[0].shape = Shape::Outage(lane);
    step.ending = (fault.until < Time::MAX).then(|| Shape::Note(lane).mark(fault.until, ending));
    step
}

fn crash_text(wording: &Wording<'_>, crash: &Fault<'_>, down: &Downtime) -> String {
    let run = wording.run;
    let previous = wording.faults.crash_before(down.node, EventId(crash.entry.event.0 - 1));
    let data_loss = &down.data_loss;
    // A system's story names the interrupted action in a step of its own.
    let is_named = |step: &u16| !run.catalog.is_system() && !run.catalog.is_omitted(*step);
    let moment = match down.next_step.filter(is_named) {
        Some(step) => format!(" just before step {}", run.catalog.step(step)),
        None if down.forcing.is_some() => " during a sync".to_owned(),
        None if previous.is_some_and(|(_, it)| it.until == crash.entry.at) => {
            let mut now = run.signals.iter().filter(|it| it.at == crash.entry.at);
            let has_recovered = now.any(|signal| {
                matches!(signal.what, SignalKind::Stated(node, Fact::Recovered(_)) if node == down.node)
                    && previous.is_some_and(|(_, it)| it.entry.event < signal.event)
                    && signal.event <= crash.entry.event
            });
            if has_recovered { " at the end of its recovery" } else { " during its recovery" }
                .to_owned()
        }
        None => String::new(),
    };
    let event = match (down.is_planned, data_loss.is_empty()) {
        (true, _) => format!("was {data_loss}"),
        (false, true) => format!("crashed{moment}"),
        (false, false) => format!("crashed{moment}, {data_loss},"),
    };
    let action = run.injection(crash.entry).map(|injection| &injection.what);
    let is_temporary =
        matches!(action, Some(FaultAction::Crash { down: FaultDuration::For(_), .. }));
    match crash.until {
        Time::MAX if is_temporary => format!("{event} and was still down at the end"),
        Time::MAX => format!("{event} and never restarted"),
        until if until == crash.entry.at => format!("{event} and restarted at once"),
        _ => format!("{event} and was down {}", length(crash)),
    }
}

fn disturbance(run: &Run, entry: &TraceEntry) -> Step {
    let action = run.injection(entry).map(|injection| &injection.what);
    let (separator, label) = if let Some(FaultAction::JumpClock { by, .. }) = action {
        ("'s", format!("clock jumped by {by}"))
    } else if let Some(FaultAction::BadDisk { how: DiskFault::Lies, .. }) = action {
        ("'s", "disk began to acknowledge syncs without persisting the data".to_owned())
    } else {
        (":", run.fault_rule(entry).map_or_else(|| entry.text.clone(), describe_injection))
    };
    let text = format!("{}{separator} {label}", run.catalog.endpoint(entry.who));
    Step::new(node_at(run, entry.who), &text, Shape::Note(entry.who).mark(entry.at, &label))
}

fn message(run: &Run, entry: &TraceEntry, style: ArrowStyle, fate: &str) -> Step {
    let (from, to) = ends(entry);
    let content = payload_text(run, entry);
    let mark = style.between(from, to).mark(entry.at, &format!("{content} {fate}"));
    let text =
        Form::Fate { content, fate: fate.to_owned() }.sentence(run, std::slice::from_ref(&mark));
    Step::new(node_at(run, entry.who).or(node_at(run, entry.peer)), &text, mark)
}

fn fate(wording: &Wording<'_>, lost: &TraceEntry, reason: LossReason) -> &'static str {
    match reason {
        LossReason::Cut => "was blocked by a partition",
        LossReason::Dead => "was lost, because its receiver was down",
        LossReason::Overflow => "was lost, because its receiver's inbox was full",
        _ if wording.causes_of_sends.contains(&lost.event) => "was lost, and retransmitted",
        LossReason::Dropped | LossReason::Corrupt => "was lost",
    }
}

/// Describes a one-way partition by the messages that it blocked, and any other by its sides.
fn separation(run: &Run, cut: &TraceEntry, links: &Set<(Endpoint, Endpoint)>) -> String {
    let names = |ends: &Set<Endpoint>| {
        and_list(&ends.iter().map(|end| run.catalog.endpoint(*end)).collect::<Vec<_>>())
    };
    let senders: Set<Endpoint> = links.iter().map(|(from, _)| *from).collect();
    let receivers: Set<Endpoint> = links.iter().map(|(_, to)| *to).collect();
    let action = run.injection(cut).map(|injection| &injection.what);
    let is_two_way =
        matches!(action, Some(FaultAction::Cut { direction: PartitionDirection::Both, .. }));
    let is_one_way = !is_two_way && senders.iter().all(|sender| !receivers.contains(sender));
    if !links.is_empty() && is_one_way && links.len() == senders.len() * receivers.len() {
        return format!("blocked messages from {} to {}", names(&senders), names(&receivers));
    }

    let mut groups = Table::<u8, Set<Endpoint>>::new();
    for (end, side) in (0..).map(Endpoint).zip(sides(run, cut)).filter(|(_, it)| **it < u8::MAX) {
        let is_affected = senders.contains(&end) || receivers.contains(&end);
        if is_affected || links.is_empty() && node_at(run, end).is_some() {
            groups.entry_or_default(*side).insert(end);
        }
    }
    match &groups.values().map(names).collect::<Vec<_>>()[..] {
        [first, others @ ..] if !others.is_empty() => {
            format!("separated {first} from {}", others.join(", and from "))
        }
        _ => format!("(`{}`) lasted", cut.text),
    }
}

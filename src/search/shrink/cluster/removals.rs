//! The passes that remove requests, faults and decisions from a run of real servers.
//!
//! ```text
//!   300 requests ──▶ the one that the witness cites ──fails too?──▶ done, else halves, quarters, …
//! ```

use super::{ATTEMPTS, BOLD_ATTEMPTS, ClusterShrinker, sites::request_of};
use crate::{
    engine::hosts::{LATENCIES_CHOICE, STALL_CHOICE, WRITEBACK_CHOICE},
    search::{prelude::*, shrink::operations},
};
use std::ops::Range;

/// More scripted choices than these are not tried one by one.
const CHOICES_FEW: usize = 8;
/// The choices that no pass removes. Without the writeback, the run could fail for another reason.
const KEPT_CHOICES: [&str; 2] = [LATENCIES_CHOICE, WRITEBACK_CHOICE];

fn stalled_node(fault: &Fault) -> Option<String> {
    fault.target_name().filter(|_| matches!(fault.r#do, FaultSpec::StallDisk { .. }))
}

/// Removes a fault. If it is a stall, each later stall of its node keeps its own scripted choice.
fn remove_fault(draft: &mut Draft, index: usize) {
    let fault = draft.faults.remove(index);
    let Some(node) = stalled_node(&fault) else { return };
    let earlier =
        draft.faults[..index].iter().filter(|it| stalled_node(it).as_ref() == Some(&node));
    let nth = earlier.count() as u32 + 1;
    draft.script.choices.retain_mut(|line| {
        if line.label != STALL_CHOICE || line.node != node || line.nth < nth {
            return true;
        }
        line.nth -= 1;
        nth <= line.nth
    });
}

fn remove_faults_if(draft: &mut Draft, is_removed: impl Fn(&Fault) -> bool) {
    for index in (0..draft.faults.len()).rev() {
        if is_removed(&draft.faults[index]) {
            remove_fault(draft, index);
        }
    }
}

/// Removes the faults that can no longer fire.
pub(super) fn remove_faults_of_missing_requests(draft: &mut Draft) {
    let numbered = draft.operations.iter().zip(1..);
    let requests: Set<u32> = numbered.map(|(request, nth)| request.op.unwrap_or(nth)).collect();
    remove_faults_if(draft, |fault| request_of(fault).is_some_and(|op| !requests.contains(&op)));
}

impl ClusterShrinker<'_> {
    /// Returns the numbers of the requests that the witness cites.
    fn cited_requests(&self) -> Vec<u32> {
        let cited = self.witness().map(|witness| self.seen.run.cited_requests(witness));
        cited.unwrap_or_default().iter().map(|call| call.op.0).collect()
    }

    /// Tries the cited requests alone, and without the faults that have ended before them.
    pub(super) fn keep_only_cited(&mut self) {
        let cited = self.cited_requests();
        let is_cited = |op: Option<u32>| op.is_some_and(|op| cited.contains(&op));
        let Some(first) = self.best.operations.iter().find(|it| is_cited(it.op)).map(|it| it.at)
        else {
            return;
        };
        let is_over = |fault: &Fault| super::times::end_of(fault).is_some_and(|end| end < first);
        if self.try_change(BOLD_ATTEMPTS, |draft| {
            draft.operations.retain(|request| is_cited(request.op));
            remove_faults_if(draft, is_over);
        }) {
            return;
        }
        // The failure may need the requests around them, as to fill the place of a lost entry.
        self.try_change(ATTEMPTS, |draft| {
            let start = draft.faults.iter().filter(|fault| !is_over(fault));
            let start = start.filter_map(super::times::start_of).min().unwrap_or(first).min(first);
            draft.operations.retain(|request| start <= request.at);
            remove_faults_if(draft, is_over);
        });
    }

    pub(super) fn remove_faults(&mut self) {
        self.remove_in_chunks(
            |shrinker| shrinker.best.faults.len(),
            |shrinker, range| {
                shrinker.try_change(ATTEMPTS, |draft| {
                    range.rev().for_each(|index| remove_fault(draft, index));
                })
            },
        );
    }

    /// Removes the requests that are not cited, and then tries each of the rest.
    pub(super) fn remove_requests(&mut self) {
        self.remove_in_chunks(
            |shrinker| shrinker.uncited_requests().len(),
            |shrinker, range| {
                let removed = shrinker.uncited_requests()[range].to_vec();
                shrinker.try_without_requests(&removed)
            },
        );
        for op in self.cited_requests() {
            self.try_without_requests(&[op]);
        }
    }

    fn uncited_requests(&self) -> Vec<u32> {
        let cited = self.cited_requests();
        let all = self.best.operations.iter().filter_map(|request| request.op);
        all.filter(|op| !cited.contains(op)).collect()
    }

    /// A scenario needs one request, for its driver.
    fn try_without_requests(&mut self, removed: &[u32]) -> bool {
        removed.len() < self.best.operations.len()
            && self.try_change(ATTEMPTS, |draft| {
                draft
                    .operations
                    .retain(|request| request.op.is_none_or(|op| !removed.contains(&op)));
            })
    }

    /// Removes the items of a list in chunks of halving size, the latest first.
    fn remove_in_chunks(
        &mut self,
        count: fn(&Self) -> usize,
        try_remove: fn(&mut Self, Range<usize>) -> bool,
    ) {
        let mut size = count(self);
        while 0 < size && !self.must_stop() {
            let mut end = count(self);
            while 0 < end && !self.must_stop() {
                let start = end.saturating_sub(size);
                try_remove(self, start..end);
                end = start.min(count(self));
            }
            size = if size == 1 { 0 } else { size.min(count(self)).div_ceil(2) };
        }
    }

    /// Tries crashes that lose all unsynced data, and boots whose threads never stall.
    pub(super) fn drop_decisions(&mut self) {
        self.try_change(1, |draft| {
            let mut images = draft.crash_images();
            images.kept.clear();
            draft.set_crash_images(&images);
            for fault in &mut draft.faults {
                if let FaultSpec::Crash { keeps, sectors, names, .. } = &mut fault.r#do {
                    (*keeps, *sectors, *names) = (None, None, None);
                }
            }
        });
        self.try_change(ATTEMPTS, |draft| {
            draft.script.choices.retain(|line| KEPT_CHOICES.contains(&line.label.as_str()));
            draft.script.clocks.clear();
            draft.script.core = None;
        });
    }

    /// Removes the choices that the run does not make, and tries each of the others.
    pub(super) fn remove_choices(&mut self) {
        let made = crate::search::freeze::choice_lines(&self.seen.run);
        self.try_change(1, |draft| {
            draft
                .script
                .choices
                .retain(|line| line.label == LATENCIES_CHOICE || made.contains(line));
        });
        let lines = self.best.script.choices.clone();
        if lines.len() <= CHOICES_FEW {
            for line in lines.iter().filter(|line| !KEPT_CHOICES.contains(&line.label.as_str())) {
                self.try_change(1, |draft| draft.script.choices.retain(|other| other != line));
            }
        }
    }

    /// Numbers the requests and the clients from 1. Each client costs a process.
    pub(super) fn renumber(&mut self) {
        self.try_change(ATTEMPTS, |draft| {
            operations::renumber(draft);
            let clients: Set<u16> = draft.operations.iter().map(|request| request.client).collect();
            for request in &mut draft.operations {
                request.client = clients.iter().filter(|it| **it <= request.client).count() as u16;
            }
        });
    }
}

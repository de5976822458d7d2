//! Finds the reasons for which a search without a finding is no pass.
//!
//! ```text
//!   an actor that always raises · that never works · that meets no other ──▶ inconclusive
//! ```

use super::{Ending, Participant, Search, Stage};
use crate::{base::symbol::Symbol, vocabulary::blueprint::or_intended};
use std::collections::BTreeSet;

impl Search<'_> {
    pub(super) fn note_undecided(&mut self, reason: String, is_doubt: bool) {
        let super::RaceResult { doubts, remarks, .. } = &mut self.result;
        if !doubts.contains(&reason) && !remarks.contains(&reason) {
            if is_doubt { doubts } else { remarks }.push(reason);
        }
    }

    pub(super) fn add_endings(&mut self, endings: &[Ending]) {
        for ending in endings {
            let known = self.endings.entry(ending.handler).or_default();
            if known.iter().all(|other| other.answer != ending.answer) {
                known.push(ending.clone());
            }
        }
    }

    pub(super) fn add_doubts(&mut self, participants: &[Participant], has_conflicts: bool) {
        self.add_exceptions();
        if self.result.doubts.is_empty() {
            self.result.doubts = self.idle_handlers(participants);
        }
        if self.result.doubts.is_empty() && !has_conflicts {
            self.result.doubts.push("no two accesses conflict, so no order can matter".to_owned());
        }
        if self.result.doubts.is_empty() && self.bench.is_test {
            for actor in participants.iter().filter(|actor| !self.racing.contains(actor)) {
                self.result.doubts.push(format!(
                    "{} writes nothing, and reads nothing that another actor writes",
                    self.bench.sample.handler(*actor)
                ));
            }
        }

        let check = self.bench.system().race.settings.check;
        if let Some(check) = check.filter(|_| self.bench.sample.check.is_none()) {
            self.result.doubts.push(format!("the workload has no request of the check {check}"));
        }
        if self.result.untried.contains_key(&Stage::Holds) {
            self.result.doubts.push("the budget ended before every pair was tried".to_owned());
        }
        if self.result.untried.contains_key(&Stage::Crashes) && self.do_crashes_fail() {
            self.result.doubts.push("the budget ended before every crash was tried".to_owned());
        }
    }

    /// The code after an exception that is always raised has not been tested.
    fn add_exceptions(&mut self) {
        let system = self.bench.system();
        for (handler, endings) in &self.endings {
            let always_raises = endings.iter().all(|ending| ending.exception.is_some());
            for ending in endings.iter().filter(|ending| !ending.answer.is_allowed(system)) {
                let Some(exception) = &ending.exception else { continue };
                if always_raises {
                    self.result.doubts.push(format!(
                        "{handler} fails even when it runs alone: {exception}; if that is \
                         intended, add {:?} to `allow`",
                        ending.answer.cause()
                    ));
                    break;
                }
                self.result.raised.insert(format!("{handler}: {exception}"));
            }
        }
    }

    fn idle_handlers(&self, participants: &[Participant]) -> Vec<String> {
        let mut idle: BTreeSet<Symbol> =
            participants.iter().map(|it| self.bench.sample.handler(*it)).collect();
        idle.retain(|handler| {
            !self.working.contains(handler) && !self.bench.system().is_intended(handler.as_str())
        });
        let describe = |handler: Symbol| {
            let first = self.endings.get(&handler).and_then(|endings| endings.first());
            let answer = first.map(|it| format!(": it {}", it.answer)).unwrap_or_default();
            let text = format!(
                "{handler} never succeeds and writes nothing{answer}; add the rows or requests \
                 that it needs"
            );
            if self.bench.is_test { text } else { or_intended(&text, handler.as_str()) }
        };
        idle.into_iter().map(describe).collect()
    }
}

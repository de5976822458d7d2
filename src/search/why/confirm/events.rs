//! Tells the symptoms among a violation's cited events from the system's ordinary work.
//!
//! A symptom is a failure of a handler, or an event that does not occur with one request at a time.
//! A fix should remove symptoms. A change that removes other events may only have blinded the rule.

use super::{super::FailingRun, Confirmer};
use crate::{
    checkers::{
        FindingKind,
        rules::{Events as _, Recorder},
    },
    search::prelude::*,
    vocabulary::blueprint::events::EventKind,
};

impl Confirmer<'_> {
    pub(super) fn is_symptom(&self, failing: &FailingRun<'_>, event: &str) -> bool {
        self.serial.as_ref().is_some_and(|serial| is_failure(failing, event) || serial.lacks(event))
    }

    /// Returns cited work that never occurs after a change, if the violation is about the final state.
    pub(super) fn vanished_work<'a>(
        &self,
        failing: &FailingRun<'a>,
        changed: &Run,
    ) -> Option<&'a str> {
        if failing.captured.run.finding(&failing.target.property).kind != FindingKind::Unfinished {
            return None;
        }
        let after = changed.named_events();
        cited_names(failing).find(|name| !occurs(&after, name) && !self.is_symptom(failing, name))
    }
}

/// Returns the names of the events that the violation cites, without its other citations.
pub(super) fn cited_names<'a>(failing: &FailingRun<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    let run = &failing.captured.run;
    let events = run.named_events();
    let cited = run.finding(&failing.target.property).cited.iter();
    cited.map(|event| event.name.as_str()).filter(move |name| occurs(&events, name))
}

pub(super) fn is_failure(failing: &FailingRun<'_>, event: &str) -> bool {
    let (_, kind) = failing.plan.catalog.event_kind(event.into());
    matches!(kind, EventKind::Failed | EventKind::Refused | EventKind::Rejected)
}

pub(super) fn occurs(events: &Recorder, name: &str) -> bool {
    events.indices().any(|it| events.name(it) == name)
}

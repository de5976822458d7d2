//! One change to a scenario: its overrides, and what is known about it before any run.
//!
//! Two changes combine by appending their overrides, unless one would disturb the paths of the other.

use super::{CounterfactualKind, Override};
use crate::{
    base::time::Duration,
    search::{
        fingerprint::{Fingerprint, PANIC},
        scale::Scale,
    },
};

/// One change to the scenario.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    /// A phrase such as `without the crash of c (window)`.
    pub(crate) description: String,
    pub(crate) kind: CounterfactualKind,
    pub(crate) sets: Vec<Override>,
    /// A key that groups changes differing only in a numeric value or in the message they affect.
    pub(crate) series: Option<String>,
    pub(super) caveat: Option<Caveat>,
    /// Whether it consists of standard repairs of a system.
    pub(super) is_repair: bool,
    /// Whether the protocol declares it as an alternative. Such a design may refuse requests that conflict.
    pub(super) is_declared: bool,
    /// Whether it consists only of durations and attempts. It then wins a race against the clock,
    /// which slower work or a longer outage can lose again.
    pub(super) is_tuning: bool,
    /// The duration that it gives to a setting.
    pub(super) duration: Option<Duration>,
    /// The factor by which it raises a count of a system, rounded up; otherwise 1.
    pub(super) growth: u64,
}

/// What a change to a system is known to do, apart from its effect on the failure.
#[derive(Clone, Debug)]
pub(super) enum Caveat {
    /// It only makes work happen later.
    Postpones,
    /// It raises a limit. The clause says when the change holds.
    RaisesLimit(String),
    /// A clause about what it forbids, or about an answer that it changes.
    Changes(String),
}

impl Change {
    /// The unchanged design.
    pub(super) const NONE: Self = Self::of(CounterfactualKind::Setting, String::new(), Vec::new());

    pub(super) fn new(
        kind: CounterfactualKind,
        description: String,
        path: &str,
        value: &str,
    ) -> Self {
        Self::of(kind, description, vec![(path.to_owned(), value.to_owned())])
    }

    pub(super) const fn of(
        kind: CounterfactualKind,
        description: String,
        sets: Vec<Override>,
    ) -> Self {
        Self {
            description,
            kind,
            sets,
            series: None,
            caveat: None,
            is_repair: false,
            is_declared: false,
            is_tuning: false,
            duration: None,
            growth: 1,
        }
    }

    /// Whether it disables a mechanism, such as failover. For a system, that is the last resort.
    pub(super) fn switches_off(&self) -> bool {
        matches!(&self.sets[..], [(_, value)] if value == "None" || value == "Never")
    }

    pub(super) fn restores_step(&self) -> bool {
        self.kind == CounterfactualKind::Restored
    }

    /// Whether another failure that appears with it may be its fault. A restored step is part of the
    /// protocol's design, so it only uncovers what the settings or another omitted step permit.
    pub(super) fn may_cause(&self, failure: &Fingerprint) -> bool {
        !self.restores_step() || failure.property == PANIC
    }

    /// Combines two changes. Returns `None` if they edit the same part, or if one only postpones work.
    pub(super) fn and(&self, other: &Self) -> Option<Self> {
        let overlaps = |own| other.parts().any(|part| contains(own, part) || contains(part, own));
        if self.parts().any(overlaps) {
            return None;
        }

        let caveat = match (self.caveat.clone(), other.caveat.clone()) {
            (Some(Caveat::Postpones), _) | (_, Some(Caveat::Postpones)) => return None,
            (None, only) | (only, None) => only,
            (Some(Caveat::Changes(first)), Some(Caveat::Changes(second))) => {
                Some(Caveat::Changes(format!("{first}; {second}")))
            }
            (
                Some(Caveat::Changes(first) | Caveat::RaisesLimit(first)),
                Some(Caveat::Changes(second) | Caveat::RaisesLimit(second)),
            ) => Some(Caveat::RaisesLimit(format!("{first}; {second}"))),
        };
        Some(Self {
            description: format!("{}, and {}", self.description, other.description),
            kind: CounterfactualKind::Setting,
            sets: [&self.sets[..], &other.sets[..]].concat(),
            series: self.series.clone().or_else(|| other.series.clone()),
            caveat,
            is_repair: self.is_repair && other.is_repair,
            is_declared: self.is_declared && other.is_declared,
            is_tuning: self.sets_timing() && other.sets_timing(),
            duration: self.duration.max(other.duration),
            growth: self.growth.max(other.growth),
        })
    }

    /// A choice with a duration, such as a group commit with its window, is a design. But if it
    /// needs a second duration to pass, the two only order two timers.
    const fn sets_timing(&self) -> bool {
        self.is_tuning || self.duration.is_some()
    }

    /// Returns the paths that it edits. An edit of an action may renumber the others of its handler,
    /// so it counts as an edit of them all.
    fn parts(&self) -> impl Iterator<Item = &str> {
        self.sets.iter().map(|(path, _)| {
            let end = path.match_indices('[').nth(1).map_or(path.len(), |(start, _)| start);
            &path[..end]
        })
    }
}

/// Whether a setting's new value is only a duration, or says how often and when to try again.
/// Giving up retries is a design: no delay brings a second attempt back.
pub(super) fn is_tuning(path: &str, value: &str) -> bool {
    let is_duration = matches!(Scale::parse(value.trim_matches('"')), Some((Scale::Duration, _)));
    let is_attempts = |part: &str| matches!(part, "retry" | "attempts" | "attempts_max");
    let ends_retries = value == "Never" || value == "None" || value == "1";
    is_duration || path.split(['.', '[']).any(is_attempts) && !ends_retries
}

/// Whether the path `inner` is `outer` or lies within it.
fn contains(outer: &str, inner: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_further_attempts_are_tuning() {
        assert!(is_tuning("protocol.page_pause", "\"10ms\""));
        assert!(is_tuning("clients.retry", "Immediate"));
        assert!(is_tuning("protocol.services.web.calls.attempts_max", "4"));
        assert!(!is_tuning("protocol.services.web.calls.attempts_max", "1"));
        assert!(!is_tuning("protocol.front.retry", "Never"));
        assert!(!is_tuning("protocol.anti_entropy", "Every(\"1s\")"));
        assert!(!is_tuning("protocol.w", "3"));
    }

    #[test]
    fn a_pair_is_tuning_only_if_both_changes_set_a_time() {
        let setting = |path| Change::new(CounterfactualKind::Setting, String::new(), path, "");
        let pause = Change { is_tuning: true, ..setting("protocol.pause") };
        let window =
            Change { duration: Some(Duration::from_millis(10)), ..setting("protocol.ack") };
        let is_tuning = |other: &Change| pause.and(other).expect("the paths differ").is_tuning;
        assert!(is_tuning(&window) && !is_tuning(&setting("protocol.lock")));
    }
}

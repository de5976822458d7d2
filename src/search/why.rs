//! Why: but-for causes. Under the same random conditions, one thing changed: does it still fail?
//!
//! ```text
//!   shrunk ──┬─ without one fault, loss, delay or choice ──▶ holds │ still violated │ fails otherwise
//!            └─ a delay or an absence a little shorter ─────▶ up to which length it holds
//!   whole  ──┬─ with an ablated step put back ──────────────▶ …
//!            └─ with another setting of the protocol ───────▶ …
//! ```
//!
//! What is taken away is taken from the shrunk script, since only what a failure needs can be its
//! cause. Another protocol is asked of the whole run: it sends other messages, and they shall meet
//! every cut and every crash that the run had. In a shrunk script a cut may have become the loss of
//! the one message that it stopped, and a cure found there would cure nothing.
//!
//! Decisions have names, so whatever is not changed stays exactly as it was: the question "would it
//! have happened without this?" has an exact answer. A statistical answer (how often do runs with
//! this fault fail?) was rejected: it blames whatever happens often.
//!
//! Whoever wants an end gets what was found so far. That is asked before anything is copied or written
//! down: a script that was not shrunk has a line for each message of its run.
//!
//! Limits: one thing at a time; two causes of which each would do show up as no cause at all. A
//! length is searched by halving, as if longer were always worse.

use super::{
    fingerprint::Fingerprint,
    shrink::{Seen, Shrunk, Tools, failures, far_more_than},
};
use crate::{
    base::{ids::Seed, text::source::Edited, time::Duration},
    engine::{faults::DiskFate, protocol::Alternative, stop::has_stopped},
    scenario::{
        candidate::Candidate,
        model::{Do, Fault, SpanText},
        plan::Plan,
        script::{ChoiceLine, ClockLine, FateText, MessageLine, Part, ScriptText, SpanLine},
        write::Draft,
    },
};

/// How often a length is halved.
const HALVINGS: u32 = 14;

/// One thing that was changed, and what came of it. It was changed in the shrunk script or in the
/// whole one, by its kind.
#[derive(Clone, Debug)]
pub struct Changed {
    /// What was changed, in words: `without the crash of c (window)`.
    pub what: String,
    /// Which kind of change.
    pub kind: Kind,
    /// What came of it.
    pub outcome: Outcome,
    /// The changed run, recorded, where it holds.
    pub seen: Option<Seen>,
    /// The changed scenario.
    pub draft: Draft,
}

/// Kinds of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A fault, a loss, a delay or a choice is taken away.
    Without,
    /// It lasts less long.
    Shorter,
    /// An ablated step is put back.
    Restored,
    /// The protocol has another setting.
    Setting,
}

/// What came of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The failure is gone, and there is no other.
    Holds,
    /// It fails as before.
    StillViolated,
    /// It fails in another way.
    Otherwise(Vec<Fingerprint>),
}

/// Changes one thing of a failure after the other.
pub fn why(
    tools: Tools<'_>,
    shrunk: &Shrunk,
    wanted: &Fingerprint,
    alternatives: &[Alternative],
) -> Vec<Changed> {
    let small = Asker { tools, draft: &shrunk.draft, wanted };
    let mut changed = small.without();
    changed.extend(small.shorter());
    let whole = Asker { tools, draft: &shrunk.frozen, wanted };
    changed.extend(whole.restored());
    if !alternatives.is_empty() {
        changed.extend(whole.with_each(alternatives).unwrap_or_default());
    }
    changed
}

struct Asker<'a> {
    tools: Tools<'a>,
    draft: &'a Draft,
    wanted: &'a Fingerprint,
}

impl Asker<'_> {
    /// The draft with one thing changed; nothing when an end is wanted.
    fn changed(&self, change: impl FnOnce(&mut Draft)) -> Option<Draft> {
        if has_stopped() {
            return None;
        }
        let mut draft = self.draft.clone();
        change(&mut draft);
        Some(draft)
    }

    fn plan(&self, draft: &Draft) -> Option<Plan> {
        if has_stopped() {
            return None;
        }
        Candidate::of(draft).plan(self.tools.registry, "changed")
    }

    fn ask(&self, kind: Kind, what: String, draft: Draft) -> Option<Changed> {
        self.ask_within(&self.plan(&draft)?, u64::MAX, (kind, what, draft))
    }

    /// Nothing for a run that reaches a bound on events. Only a run that holds is recorded.
    fn ask_within(
        &self,
        plan: &Plan,
        events_max: u64,
        (kind, what, draft): (Kind, String, Draft),
    ) -> Option<Changed> {
        let (found, events) = failures(plan, self.tools.catch, events_max);
        if events >= events_max {
            return None;
        }
        let outcome = if found.contains(self.wanted) {
            Outcome::StillViolated
        } else if found.is_empty() {
            Outcome::Holds
        } else {
            Outcome::Otherwise(found)
        };
        let seen = (outcome == Outcome::Holds).then(|| Seen::of(plan, Seed(1), self.tools.catch));
        // A run that was stopped has nothing to say, nor has what would follow from it.
        Some(Changed { what, kind, outcome, seen, draft }).filter(|_| !has_stopped())
    }

    /// Whether it fails as before with one thing changed; nothing when an end is wanted. Only the
    /// verdicts are looked at, since there are many such runs.
    fn still_violated(&self, change: impl FnOnce(&mut Draft)) -> Option<bool> {
        let draft = self.changed(change)?;
        let found = self.plan(&draft).map(|plan| failures(&plan, self.tools.catch, u64::MAX).0);
        let fails = found.is_some_and(|found| found.contains(self.wanted));
        Some(fails).filter(|_| !has_stopped())
    }

    /// Each thing that went wrong, taken away.
    fn without(&self) -> Vec<Changed> {
        let Draft { faults, script, .. } = self.draft;
        let fault = |place: usize| {
            let what = || fault_words(&faults[place]);
            self.less(what, |draft| drop(draft.faults.remove(place)))
        };
        let mut changed: Vec<Changed> = (0..faults.len()).filter_map(fault).collect();
        changed.extend((0..faults.len()).filter_map(|place| self.with_its_disk(place)));
        for part in Part::ALL {
            let line = |place: usize| {
                let what = || decision_words(script, part, place);
                self.less(what, |draft| draft.script.part(part).remove(place..place + 1))
            };
            changed.extend((0..script.count(part)).filter_map(line));
        }
        changed
    }

    /// A crash that wiped a disk, without that.
    fn with_its_disk(&self, place: usize) -> Option<Changed> {
        let fault = &self.draft.faults[place];
        let Do::Crash { disk: DiskFate::Wipe, .. } = fault.r#do else { return None };
        let draft = self.changed(|draft| {
            if let Do::Crash { disk, .. } = &mut draft.faults[place].r#do {
                *disk = DiskFate::Keep;
            }
        })?;
        let whose = fault.hits().map_or_else(|| "its".to_owned(), |node| format!("{node}'s"));
        self.ask(Kind::Without, format!("with {whose} disk kept ({})", fault.id), draft)
    }

    fn less(
        &self,
        what: impl FnOnce() -> String,
        take_away: impl FnOnce(&mut Draft),
    ) -> Option<Changed> {
        let draft = self.changed(take_away)?;
        self.ask(Kind::Without, format!("without {}", what()), draft)
    }

    /// Each absence and delay: up to which length it holds.
    fn shorter(&self) -> Vec<Changed> {
        let mut changed = Vec::new();
        for place in 0..self.draft.faults.len() {
            let mut fault = self.draft.faults[place].clone();
            let Some(&mut SpanText::Between(long, _)) = fault.r#do.parts().span else {
                continue;
            };
            let set = |draft: &mut Draft, shorter| {
                if let Some(span) = draft.faults[place].r#do.parts().span {
                    *span = SpanText::Between(shorter, shorter);
                }
            };
            let what = |span| match (&fault.r#do, fault.hits()) {
                (Do::Crash { .. }, Some(node)) => format!("with {node} down for less than {span}"),
                _ => format!("with {} shorter than {span}", fault_words(&fault)),
            };
            changed.extend(self.threshold(Duration::ZERO, long, set, what));
        }
        for place in 0..self.draft.script.messages.len() {
            let line = &self.draft.script.messages[place];
            let FateText::Takes(long) = line.fate else { continue };
            let set = |draft: &mut Draft, shorter| {
                draft.script.messages[place].fate = FateText::Takes(shorter);
            };
            let what = |span| format!("with {} delayed by less than {span}", named(line));
            changed.extend(self.threshold(self.draft.latency, long, set, what));
        }
        changed
    }

    /// The longest span at which the failure is gone, between one where it is and one where it
    /// is not; nothing when it fails even at the shortest.
    fn threshold(
        &self,
        least: Duration,
        long: Duration,
        set: impl Fn(&mut Draft, Duration),
        what: impl Fn(Duration) -> String,
    ) -> Option<Changed> {
        let fails_with = |span| self.still_violated(|draft| set(draft, span));
        if least >= long || fails_with(least)? {
            return None;
        }
        let (mut holds, mut fails) = (least, long);
        for _ in 0..HALVINGS {
            let middle = holds + Duration::from_nanos((fails - holds).as_nanos() / 2);
            let middle = Duration::from_nanos(middle.as_nanos() / 10_000 * 10_000);
            if middle <= holds || middle >= fails {
                break;
            }
            if fails_with(middle)? {
                fails = middle;
            } else {
                holds = middle;
            }
        }
        self.ask(Kind::Shorter, what(fails), self.changed(|draft| set(draft, holds))?)
    }

    /// Each ablated step, put back.
    fn restored(&self) -> Vec<Changed> {
        let back = |place: usize| {
            let draft = self.changed(|draft| drop(draft.ablate.remove(place)))?;
            let step = &self.draft.ablate[place];
            self.ask(Kind::Restored, format!("with the step {step}"), draft)
        };
        (0..self.draft.ablate.len()).filter_map(back).collect()
    }

    /// Each other setting of the protocol, but for those that it has, or that make no sense here.
    fn with_each(&self, alternatives: &[Alternative]) -> Option<Vec<Changed>> {
        let plan = self.plan(self.draft)?;
        let own = plan.configured.settings(); // With the defaults, which stand nowhere.
        // Intervals of milliseconds make no sense in a run of days.
        let most = far_more_than(failures(&plan, self.tools.catch, u64::MAX).1);
        let with = |&Alternative { settings, called }: &Alternative| {
            let mut edited = Edited::new(&self.draft.protocol);
            for (field, value) in settings {
                edited.set(field, value, called).ok()?;
            }
            let draft = self.changed(|draft| draft.protocol = edited.text)?;
            let plan = self.plan(&draft).filter(|plan| plan.configured.settings() != own)?;
            self.ask_within(&plan, most, (Kind::Setting, format!("with {called}"), draft))
        };
        Some(alternatives.iter().filter_map(with).collect())
    }
}

fn fault_words(fault: &Fault) -> String {
    let of = fault.hits().map_or_else(String::new, |node| format!(" of {node}"));
    format!("{} ({})", fault.r#do.words(&of), fault.id)
}

/// A message by its name: `Prepare about t3 from c to p1`.
fn named(line: &MessageLine) -> String {
    let MessageLine { from, to, label, topic, nth, .. } = line;
    let about = if *topic == 0 { String::new() } else { format!(" about t{topic}") };
    let again = if *nth == 1 { String::new() } else { format!(" (number {nth})") };
    format!("{label}{about} from {from} to {to}{again}")
}

fn message_words(line: &MessageLine) -> String {
    let what = match &line.fate {
        FateText::Lost => "the loss of".to_owned(),
        FateText::Takes(span) => format!("the {span} on the way of"),
        FateText::Copies(_) => "the copy of".to_owned(),
    };
    format!("{what} {}", named(line))
}

/// One line of a script.
fn decision_words(script: &ScriptText, part: Part, place: usize) -> String {
    match part {
        Part::Messages => message_words(&script.messages[place]),
        Part::Forces => force_words(&script.forces[place]),
        Part::Syncs => sync_words(&script.syncs[place]),
        Part::Timers => timer_words(&script.timers[place]),
        Part::Choices => choice_words(&script.choices[place]),
        Part::Clocks => clock_words(&script.clocks[place]),
    }
}

fn choice_words(ChoiceLine { node, label, topic, .. }: &ChoiceLine) -> String {
    format!("the choice `{label}` of {node} about t{topic}")
}

fn force_words(SpanLine { node, label, takes, .. }: &SpanLine) -> String {
    format!("the {takes} that forcing {label} took on {node}")
}

fn sync_words(SpanLine { node, label, takes, .. }: &SpanLine) -> String {
    format!("the {takes} that the sync of {label} took on {node}")
}

fn timer_words(SpanLine { node, label, takes, .. }: &SpanLine) -> String {
    format!("the {takes} of the timer {label} on {node}")
}

fn clock_words(ClockLine { node, .. }: &ClockLine) -> String {
    format!("the wrong clock of {node}")
}

//! Retargets script lines when removing operations renumbers messages, timers and forces.
//!
//! ```text
//!   write a · write b · write c      Publish(b) has topic 2, and b's timer is the 2nd `Commit`
//!             write b · write c      Publish(b) has topic 1, and b's timer is the 1st `Commit`
//! ```
//!
//! A log or broker message is identified by its offset, and a timer or force by its count. Both
//! shift when an earlier operation is removed. If the shorter workload no longer fails, each
//! scripted message is matched again by its content, ignoring offsets, and each scripted delay by
//! the event that started it. Scenarios cannot identify messages by content: retries of one event
//! would be ambiguous, and existing files would change meaning.
//!
//! Limits: only for short scripts, since each line scans all decisions. Ties go to the first
//! candidate.

use super::{SEED, Shrinker, freeze};
use crate::{
    scenario::script::{ScriptSection, ScriptedDuration},
    search::prelude::*,
};

/// The maximum number of scripted messages, and of scripted delays, for which the shrinker tries to
/// repair the script after removing operations.
const LINES_MAX: usize = 12;

/// A timer, forced log write or file sync, with the event during which it started.
struct StartedDelay {
    section: ScriptSection,
    /// The delay's identity as a script line.
    line: ScriptedDuration,
    at: Time,
    event_text: String,
}

impl StartedDelay {
    /// Returns whether a script line has this delay's node and name, ignoring the occurrence
    /// number.
    fn is_like(&self, section: ScriptSection, line: &ScriptedDuration) -> bool {
        (self.section, &self.line.node, &self.line.label) == (section, &line.node, &line.label)
    }
}

/// A sent message: its identity as a script line, and its text.
struct SentMessage<'r> {
    line: MessageLine,
    text: &'r str,
}

impl Shrinker<'_> {
    /// Updates the script lines of a candidate with fewer operations, whose messages or delays are
    /// renumbered as a result, and keeps it if it still fails.
    pub(super) fn try_with_retargeting(&mut self, mut candidate: Draft) -> bool {
        if self.must_stop() {
            return false;
        }
        self.retarget_messages(&mut candidate);
        self.retarget_delays(&mut candidate);
        self.adopt_if_failing(candidate)
    }

    fn retarget_messages(&mut self, candidate: &mut Draft) {
        if !(1..=LINES_MAX).contains(&candidate.script.messages.len()) {
            return;
        }
        let unscripted = {
            let mut unscripted = candidate.clone();
            unscripted.script.messages.clear();
            unscripted
        };
        self.runs += 2;
        let before = self.record(&self.best).run;
        let after = self.try_record(&unscripted);
        let Some(after) = after else { return };
        let before = sent_messages(&before);
        let after = sent_messages(&after.run);
        for line in &mut candidate.script.messages {
            let Some(original) = before.iter().find(|message| is_same_message(&message.line, line))
            else {
                continue;
            };
            let mut best = None;
            for message in after.iter().filter(|message| is_same_but_for_topic(&message.line, line))
            {
                let score = similarity(original, message);
                if best.is_none_or(|(best_score, _)| best_score < score) {
                    best = Some((score, message.line.topic));
                }
            }
            line.topic = best.map_or(line.topic, |(_, topic)| topic);
        }
    }

    fn retarget_delays(&mut self, candidate: &mut Draft) {
        if !(1..=LINES_MAX).contains(&delay_lines(&mut candidate.script).count()) {
            return;
        }
        let mut unscripted = candidate.clone();
        let ScriptText { forces, syncs, timers, .. } = &mut unscripted.script;
        [forces, syncs, timers].into_iter().for_each(Vec::clear);
        self.runs += 2;
        let before = self.started_delays(&self.best);
        let after = self.started_delays(&unscripted);
        for (section, line) in delay_lines(&mut candidate.script) {
            let is_like = |delay: &&StartedDelay| delay.is_like(section, line);
            let Some(original) = before.iter().filter(is_like).find(|one| one.line.nth == line.nth)
            else {
                continue;
            };
            let distance = |delay: &&StartedDelay| {
                let time_apart = delay.at.as_nanos().abs_diff(original.at.as_nanos());
                (delay.event_text != original.event_text, time_apart)
            };
            let nearest = after.iter().filter(is_like).min_by_key(distance);
            line.nth = nearest.map_or(line.nth, |delay| delay.line.nth);
        }
    }

    /// Finds the event that started each timer, forced write and sync by stepping through the run,
    /// since the recorded decisions do not include it.
    fn started_delays(&self, draft: &Draft) -> Vec<StartedDelay> {
        let Some(plan) = self.plan(draft) else { return Vec::new() };
        let mut simulation = plan.configured.simulation(plan.setup.clone());
        let mut delays = Vec::new();
        // After a panic, the delays up to it are still useful.
        _ = (self.context.catch)(&mut || {
            simulation.reset(SEED, Recording::Full);
            let mut entries = 0;
            let mut decisions = 0;
            for _ in 0..self.events_max.unwrap_or(u64::MAX) {
                if !simulation.step() {
                    break;
                }
                let event = simulation.entries().get(entries).or(simulation.entries().last());
                for decision in &simulation.decisions()[decisions..] {
                    if let (RandomDecision::Span(key, takes), Some(event)) = (decision, event) {
                        let (section, line) = freeze::span_line(&plan.catalog, *key, *takes);
                        let at = event.at;
                        let event_text = event.text.clone();
                        delays.push(StartedDelay { section, line, at, event_text });
                    }
                }
                (entries, decisions) = (simulation.entries().len(), simulation.decisions().len());
            }
        });
        delays
    }
}

/// Iterates over the script lines for forced log writes, file syncs and timers.
fn delay_lines(
    script: &mut ScriptText,
) -> impl Iterator<Item = (ScriptSection, &mut ScriptedDuration)> {
    let sections = [
        (ScriptSection::Forces, &mut script.forces),
        (ScriptSection::Syncs, &mut script.syncs),
        (ScriptSection::Timers, &mut script.timers),
    ];
    sections
        .into_iter()
        .flat_map(|(section, lines)| lines.iter_mut().map(move |line| (section, line)))
}

/// All messages between nodes, in the order in which they were sent.
fn sent_messages(run: &Run) -> Vec<SentMessage<'_>> {
    let sent = run.entries.iter().filter(|entry| entry.kind == TraceKind::Send);
    let texts: Table<EventId, &str> =
        sent.map(|entry| (entry.event, entry.text.as_str())).collect();
    let messages = run.decisions.iter().filter_map(|decision| match decision {
        RandomDecision::Message(sent, name, _) => Some(SentMessage {
            line: freeze::loss_line(&run.catalog, *name)?,
            text: texts.get(sent)?,
        }),
        _ => None,
    });
    messages.collect()
}

/// Returns whether two script lines have the same link, message type and occurrence number,
/// ignoring `topic` (the id or log offset that the message concerns).
fn is_same_but_for_topic(one: &MessageLine, other: &MessageLine) -> bool {
    (&one.from, &one.to, &one.label, one.nth) == (&other.from, &other.to, &other.label, other.nth)
}

fn is_same_message(one: &MessageLine, other: &MessageLine) -> bool {
    is_same_but_for_topic(one, other) && one.topic == other.topic
}

/// Counts the positions at which two messages have equal tokens.
fn similarity(one: &SentMessage<'_>, other: &SentMessage<'_>) -> usize {
    tokens(one).zip(tokens(other)).filter(|(one, other)| one == other).count()
}

/// Splits a message's text into words, replacing numbers within 2 of its log offset with `#`.
fn tokens<'s>(message: &'s SentMessage<'_>) -> impl Iterator<Item = &'s str> {
    let offset = message.line.topic & u64::from(u32::MAX);
    let is_offset = move |word: &str| word.parse().is_ok_and(|one: u64| one.abs_diff(offset) <= 2);
    let parts = message.text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    parts.map(move |word| if is_offset(word) { "#" } else { word })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::script::DeliverySpec;

    /// Builds a lost `Publish` message from node `a` to node `b`, with this topic and text.
    fn sent_messages(topic: u64, text: &str) -> SentMessage<'_> {
        let [from, to, label] = ["a", "b", "Publish"].map(str::to_owned);
        SentMessage {
            line: MessageLine { from, to, label, topic, nth: 1, fate: DeliverySpec::Lost },
            text,
        }
    }

    #[test]
    fn messages_match_by_content_not_offset() {
        let original = sent_messages(
            (1 << 32) + 22,
            "Publish(after: 20, sequence: 21, key: 0, value: 3000044)",
        );
        let same =
            sent_messages((1 << 32) + 4, "Publish(after: 2, sequence: 3, key: 0, value: 3000044)");
        let same_offset =
            sent_messages((1 << 32) + 22, "Publish(after: 20, sequence: 21, key: 7, value: 45)");
        assert!(similarity(&original, &same_offset) < similarity(&original, &same));
    }
}

//! Runs a checker over a node log, and withdraws the verdicts that the log cannot support.
//!
//! ```text
//!   no `ended` line, and work is still open       ──▶ not exercised
//!   no node logs anything, and progress holds     ──▶ not exercised
//!   a boot without replay changes the verdict     ──▶ unknown
//!   no `healed` line hides a violation            ──▶ unknown
//!   a node's times go back by over a second       ──▶ unknown, unless violated in both orders
//!   the witness depends on clocks within the skew ──▶ unknown; without a bound, a warning
//! ```
//!
//! Checkers assume a simulation: one clock, a known end, and nodes that replay their logs. Each
//! assumption is tested by running the checker again without it, so no checker knows of real logs.

use super::{FactLog, StepBack, reader::has_unhealed_fault, restarts, skew::SkewTest};
use crate::{
    checkers::{CLIENT_VISIBLE_PROPERTIES, Verdict, prelude::*, support::verdicts::pluralize},
    engine::sim::runner::RunSummary,
};

/// The note for a property that could be tested if the log covered more time.
pub(crate) const TOO_EARLY: &str = "the log ends too early to tell: a last line \
                                    {\"time\":…,\"event\":\"ended\"} gives the time at which \
                                    observation ended";

const EXPLAIN_BOOT: &str =
    "add \"facts\":\"kept\" or \"facts\":\"lost\" to its `booted` line, or log `replays`";

impl FactLog {
    /// Runs a checker over the log and returns its results.
    #[doc(alias = "check")]
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn judged(&self, checker: &mut dyn Checker) -> Vec<CheckResult> {
        let mut results = self.results(checker);
        self.restore_ids(&mut results);
        results
    }

    /// Like [`Self::judged`], with interned ids in all texts.
    pub(crate) fn results(&self, checker: &mut dyn Checker) -> Vec<CheckResult> {
        let mut results = self.run_to_end(checker, &self.signals);
        self.doubt_progress(&mut results);
        self.doubt_restarts(checker, &mut results);
        self.doubt_healing(checker, &mut results);
        self.doubt_step_back(checker, &mut results);
        results.retain(|result| {
            !self.clients_only || CLIENT_VISIBLE_PROPERTIES.contains(&result.property)
        });
        results
    }

    /// Makes a violation unknown if a clock error within `bound` explains it. Without a bound,
    /// returns a warning if a small error does.
    pub(crate) fn doubt_clocks(
        &self,
        checker: &mut dyn Checker,
        result: &mut CheckResult,
        bound: Option<Duration>,
    ) -> Option<String> {
        let Verdict::Violated(witness) = &result.verdict else { return None };
        let test = || SkewTest::new(self, result.property, witness);
        if let Some(bound) = bound {
            let error = test().doubt(checker, bound)?;
            let reason = format!("within the clock skew: the witness does not hold if {error}");
            result.verdict = Verdict::Unknown(reason);
            return None;
        }
        if self.is_export || self.clients_only || self.end.end == Time::ZERO {
            return None;
        }
        let error = self.names.restore_ids(&test().smallest_doubt(checker)?);
        Some(format!(
            "the witness of {} does not hold if {error}; if clocks can differ that much, pass \
             --clock-skew",
            result.property
        ))
    }

    /// Returns a warning if a node boots and the log does not say what it remembers.
    pub(crate) fn restart_warning(&self) -> Option<String> {
        Some(format!("{}: {EXPLAIN_BOOT}", self.describe_ambiguous_boots()?))
    }

    /// Replaces interned ids with the log's own.
    pub(crate) fn restore_ids(&self, results: &mut [CheckResult]) {
        let restore = |text: &mut String| *text = self.names.restore_ids(text);
        for result in results {
            restore(&mut result.note);
            match &mut result.verdict {
                Verdict::Violated(witness) => {
                    restore(&mut witness.sentence);
                    witness.citations.iter_mut().for_each(|citation| restore(&mut citation.says));
                }
                Verdict::Unknown(reason) => restore(reason),
                Verdict::Holds | Verdict::NotExercised => {}
            }
        }
    }

    pub(super) fn run(
        &self,
        checker: &mut dyn Checker,
        signals: &[Signal],
        end: &RunSummary,
    ) -> Vec<CheckResult> {
        checker.reset();
        signals.iter().for_each(|signal| checker.on_signal(signal));
        checker.finish(&EndOfRun { end, waiting: &self.waiting, history: &[] })
    }

    /// Runs the checker, and excuses work that is open when a log without an end stops.
    fn run_to_end(&self, checker: &mut dyn Checker, signals: &[Signal]) -> Vec<CheckResult> {
        let mut results = self.run(checker, signals, &self.end);
        for result in results.iter_mut().filter(|_| !self.has_end) {
            let Verdict::Violated(witness) = &result.verdict else { continue };
            if checker.eventual().contains(&result.property)
                && !is_final(result)
                && self.needs_no_waiting(checker, signals, result.property, witness)
            {
                let note = format!("{TOO_EARLY}; so far, {}", witness.sentence);
                let verdict = Verdict::NotExercised;
                *result = CheckResult::new(result.property, verdict, 0, note);
            }
        }
        results
    }

    /// Returns whether the property would be violated even if the log ended when the work began.
    /// Otherwise the work has missed a time limit that the log covers.
    fn needs_no_waiting(
        &self,
        checker: &mut dyn Checker,
        signals: &[Signal],
        property: &str,
        witness: &Witness,
    ) -> bool {
        let healed = signals.iter().rfind(|signal| signal.what == SignalKind::Healed);
        let began = witness.citations.iter().map(|citation| citation.at).min();
        let end = began.max(healed.map(|signal| signal.at)).unwrap_or(Time::ZERO);
        let results = self.run(checker, signals, &RunSummary { end, ..self.end });
        results.iter().any(|result| result.property == property && is_violated(result))
    }

    /// `Progress` relies on the nodes' own reports, so the lines of clients cannot exercise it.
    fn doubt_progress(&self, results: &mut [CheckResult]) {
        if self.is_export || self.has_node_reports {
            return;
        }
        let is_pass = |it: &CheckResult| it.property == "progress" && it.verdict == Verdict::Holds;
        for result in results.iter_mut().filter(|it| is_pass(it)) {
            let note = "no node logs a fact (`states`) or its unfinished work (`waits`)".to_owned();
            *result = CheckResult::new(result.property, Verdict::NotExercised, 0, note);
        }
    }

    /// Makes a property unknown if it waits for `healed`, and would be violated had the faults ended
    /// with the last one that is logged.
    fn doubt_healing(&self, checker: &mut dyn Checker, results: &mut [CheckResult]) {
        if self.is_export || !has_unhealed_fault(&self.signals) {
            return;
        }
        let last = self.signals.iter().rposition(|signal| {
            matches!(
                signal.what,
                SignalKind::Disturbed | SignalKind::Crashed(_) | SignalKind::Booted(_)
            )
        });
        let Some(last) = last else { return };
        let boot = self.signals[last];
        let mut signals = self.signals.clone();
        let position = signals.partition_point(|signal| signal.at <= boot.at);
        signals.insert(position, Signal { what: SignalKind::Healed, ..boot });
        for (result, if_healed) in results.iter_mut().zip(self.run_to_end(checker, &signals)) {
            if result.verdict == Verdict::NotExercised && is_violated(&if_healed) {
                let reason = format!(
                    "violated if the faults ended at {}: log {{\"event\":\"healed\"}} when they do",
                    boot.at
                );
                result.verdict = Verdict::Unknown(reason);
            }
        }
    }

    /// Withdraws every pass, since the true time of a line may be any, and each violation that
    /// disappears if the lines are ordered by time.
    fn doubt_step_back(&self, checker: &mut dyn Checker, results: &mut [CheckResult]) {
        let Some(StepBack { reason, by_time }) = &self.step_back else { return };
        let by_time = by_time.as_ref().map(|log| log.results(checker)).unwrap_or_default();
        for result in results {
            let other = by_time.iter().find(|it| it.property == result.property);
            let is_changed = is_violated(result) != other.is_some_and(is_violated);
            if is_changed || result.verdict == Verdict::Holds {
                result.verdict = Verdict::Unknown(reason.clone());
            }
        }
    }

    /// Makes a result unknown if it is violated under only one reading of the ambiguous boots.
    fn doubt_restarts(&self, checker: &mut dyn Checker, results: &mut [CheckResult]) {
        let Some(boots) = self.describe_ambiguous_boots() else { return };
        let kept = self.ambiguous_boots.iter().map(|(node, boot)| (boot.event, *node));
        let kept = kept.chain(self.kept_boots.iter().copied()).collect();
        let inserted = |signal: &Signal| match signal.what {
            SignalKind::Replayed(node, _) => self.kept_boots.contains(&(signal.event, node)),
            _ => false,
        };
        let logged: Vec<Signal> = self.signals.iter().filter(|it| !inserted(it)).copied().collect();
        let Ok(signals) = restarts::with_replays(&logged, &kept) else {
            let unknown = || Verdict::Unknown(format!("{boots}, and they are too many to replay"));
            return results.iter_mut().for_each(|result| result.verdict = unknown());
        };
        for (if_lost, if_kept) in results.iter_mut().zip(self.run_to_end(checker, &signals)) {
            let reading = match (is_violated(if_lost), is_violated(&if_kept)) {
                (true, false) => "lost",
                (false, true) => "kept",
                _ => continue,
            };
            let reason = format!("{boots}; violated only if they were {reading}");
            if_lost.verdict = Verdict::Unknown(reason);
        }
    }

    fn describe_ambiguous_boots(&self) -> Option<String> {
        let ((node, boot), others) = self.ambiguous_boots.split_first()?;
        let others = match others.len() {
            0 => String::new(),
            count => format!(" (and {})", pluralize(count as u64, "more restart", "more restarts")),
        };
        let node = self.catalog.node(*node);
        let at = boot.at;
        Some(format!("{node} restarted at {at}{others} without replaying its earlier facts"))
    }
}

fn is_violated(result: &CheckResult) -> bool {
    matches!(result.verdict, Verdict::Violated(_))
}

/// Returns whether a violation of a liveness property concerns a saga that has already ended.
fn is_final(result: &CheckResult) -> bool {
    result.property.starts_with("saga.") && result.failure_kind() != Some("never ended")
}

//! Withdraws verdicts that a log does not support.
//!
//! ```text
//!   a filter value is a typo of a logged one ──▶ not exercised
//!   an unread line contains an event of the rule ──▶ unknown
//!   a query names a table of an exported run ──▶ unknown
//!   another time field, or the other order of equal times, changes the verdict ──▶ unknown
//!   the last values of repeated keys change the verdict ──▶ unknown
//! ```

use super::{
    super::{
        condition::AT,
        model::{Events as _, Field, Kind, Literal, Rule, Selector, Test},
        query::mentions,
        results::is_typo,
        value::Value,
    },
    Interpretation, Log,
    store::Entry,
};
use crate::checkers::{
    CheckResult, Verdict,
    logs::application::{repeats::Reading, survey::Direction},
};

impl Log {
    pub(super) fn doubt_values(&self, rule: &Rule, result: &mut CheckResult) {
        if rule.trusts_names() || !matches!(result.verdict, Verdict::Holds | Verdict::NotExercised)
        {
            return;
        }
        // An export must get the verdicts of its run.
        for selector in rule.selectors.iter().filter(|it| !self.declared.contains(it.name)) {
            for filter in &selector.filters {
                let Test::Among { values, .. } = &filter.test else { continue };
                for (written, near) in self.misspelt_values(selector, &filter.field, values) {
                    let name = selector.name;
                    let field = filter.field.name;
                    result.note += &format!(
                        "; `{field}` of `{name}` is never `{written}` (did you mean `{near}`?)"
                    );
                    (result.verdict, result.exercised) = (Verdict::NotExercised, 0);
                }
            }
        }
    }

    /// Returns each text that a field never had, with the logged value that it resembles.
    fn misspelt_values(
        &self,
        selector: &Selector,
        field: &Field,
        literals: &[Literal],
    ) -> Vec<(String, String)> {
        let logged = || {
            let named = (0..)
                .zip(&self.store.entries)
                .filter(|(_, it)| it.name as usize == selector.name_index);
            named.filter_map(|(event, _)| self.store.field(event, field))
        };
        let misspelt = |literal: &Literal| {
            let (Value::Text(written), None) = (&literal.value, &literal.reference) else {
                return None;
            };
            if literal.value.number().is_some() || logged().any(|it| it == literal.value) {
                return None;
            }
            let others = logged().filter(|value| literals.iter().all(|it| it.value != *value));
            let near = others.map(|it| it.to_string()).find(|seen| is_typo(written, seen))?;
            Some((written.to_string(), near))
        };
        literals.iter().filter_map(misspelt).collect()
    }

    pub(super) fn doubt_unread(&self, rule: &Rule, result: &mut CheckResult) {
        let is_certain = match result.verdict {
            Verdict::Violated(_) => !rule.kind.is_violated_by_absence(),
            Verdict::Holds => rule.kind == Kind::Sometimes,
            Verdict::NotExercised => false,
            Verdict::Unknown(_) => true,
        };
        let doubt = |it: &Selector| {
            let doubt = self.unread.doubts[it.name_index].as_ref()?;
            (!doubt.has_other_name || !self.declared.contains(it.name)).then_some(&doubt.reason)
        };
        let doubt = rule.selectors.iter().find_map(doubt).filter(|_| !is_certain);
        if let Some(reason) =
            doubt.or(self.unread.untimed.as_ref().filter(|_| depends_on_time(rule)))
        {
            withdraw(result, reason.clone());
        }
    }

    /// An export has the events of a table, but does not say which of its commits survived.
    pub(super) fn doubt_tables(&self, rule: &Rule, result: &mut CheckResult) {
        if rule.query.is_none() || !self.store.is_export || rule.trusts_names() {
            return;
        }
        let is_event = |selector: &Selector| {
            self.declared.contains(selector.name)
                || self.store.entries.iter().any(|it| it.name as usize == selector.name_index)
        };
        if let Some(Selector { name, .. }) = rule.selectors.iter().find(|it| !is_event(it)) {
            let fix = "correct the name, or check the rule with `run --rules`";
            withdraw(result, format!("the export has no event `{name}`, and no tables: {fix}"));
        }
    }

    /// Evaluates the rules with the last values of repeated keys, and withdraws the verdicts that this
    /// changes.
    pub(super) fn doubt_repeats(&mut self, rivals: &[Entry], results: &mut [CheckResult]) {
        if self.repeats.ambiguous.is_empty() || self.store.is_export {
            return;
        }
        let firsts = self.take_entries(Reading::First);
        self.store.entries.extend(rivals);
        let others = self.evaluate(Interpretation::Best);
        self.take_entries(Reading::Last);
        self.store.entries.extend(firsts);
        for ((rule, result), other) in self.rules.rules.iter().zip(results).zip(others) {
            let mut events = rule.selectors.iter().map(|selector| selector.name_index);
            let place = events.find_map(|event| self.repeats.ambiguous.get(&event));
            if let Some(place) = place.filter(|_| is_violated(result) != is_violated(&other)) {
                let fix = "the verdict depends on which is meant: rename one of the keys";
                withdraw(result, format!("{place}, and {fix}"));
            }
        }
    }

    /// Evaluates the rules under each other plausible interpretation, and withdraws the verdicts that
    /// this changes.
    pub(super) fn doubt_times(&mut self, results: &mut [CheckResult]) {
        if let Some([used, other]) = self.rival_fields.clone() {
            for (result, rival) in results.iter_mut().zip(self.evaluate(Interpretation::RivalTimes))
            {
                if is_violated(result) != is_violated(&rival) {
                    let field = if is_violated(result) { &used } else { &other };
                    let fix = format!("add --time-field {used}, or --time-field {other}");
                    withdraw(result, format!("violated only if `{field}` is the time: {fix}"));
                }
            }
        }
        let Some(file) = self.files.iter().find(|it| it.is_newest_first()) else { return };
        let reason = format!(
            "the verdict depends on the order of lines with equal times in {}, which seems to be \
             newest first: record finer times, or put the lines in their true order",
            file.name
        );
        let is_guess = self.files.iter().any(|it| it.direction == Direction::ProbablyNewestFirst);
        // A descending sort by time may leave equal times in either order.
        for (result, forward) in results.iter_mut().zip(self.evaluate(Interpretation::LineOrder)) {
            if is_violated(result) != is_violated(&forward) && (is_violated(result) || is_guess) {
                withdraw(result, reason.clone());
            }
        }
    }
}

impl Selector {
    /// Returns the texts of several words with which it compares fields.
    pub(super) fn phrases(&self) -> impl Iterator<Item = &str> {
        let literals = self.filters.iter().flat_map(|filter| match &filter.test {
            Test::Among { values, .. } => &values[..],
            Test::Range(..) => &[],
        });
        let texts = literals.filter_map(|literal| match &literal.value {
            Value::Text(text) => Some(&**text),
            _ => None,
        });
        let quoted =
            self.condition.iter().flat_map(|when| when.text.split('\'').skip(1).step_by(2));
        texts.chain(quoted).filter(|text| text.contains(' '))
    }
}

fn depends_on_time(rule: &Rule) -> bool {
    let reads_time = |it: &Selector| it.condition.as_ref().is_some_and(|it| it.is_timed);
    matches!(rule.kind, Kind::Precedes | Kind::LeadsTo { .. } | Kind::Increasing { .. })
        || rule.selectors.iter().any(reads_time)
        || rule.query.as_ref().is_some_and(|query| mentions(&query.text, AT))
}

fn is_violated(result: &CheckResult) -> bool {
    matches!(result.verdict, Verdict::Violated(_))
}

/// Makes a verdict unknown, unless it already is.
fn withdraw(result: &mut CheckResult, reason: String) {
    if !matches!(result.verdict, Verdict::Unknown(_)) {
        (result.verdict, result.exercised) = (Verdict::Unknown(reason), 0);
    }
}

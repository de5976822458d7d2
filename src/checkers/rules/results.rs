//! Turns the final state of each rule into a verdict, a note and a witness.
//!
//! ```text
//!   violated ▸ unknown: an event lacks a field ▸ not exercised: nothing matched ▸ holds
//! ```
//!
//! An unmet obligation whose deadline lies after the end neither exercises nor violates its rule.
//! Where names are not declared, a `Never` or `Exclusive` that names an event that never appears is
//! not exercised, because a misspelt name would otherwise pass. The same applies to any rule with
//! an unseen name that looks like a typo of a seen one.

use super::{
    commits::Commits,
    deadlines::{Deadlines, Status},
    event_types::NODE,
    model::{EventIndex, Events, Field, Kind, Rule, Selector, with_details},
    monitor::{Coverage, Monitor, Obligation, Problem, RuleState, filter_bit},
    query::{QueryRun, RuleQuery},
};
use crate::{
    base::{order::Order as _, text::diagnostic::suggest},
    checkers::{
        Verdict,
        prelude::*,
        support::{
            verdicts::{and_count, check_result, pluralize},
            wording::{STOPPED_EARLY, round_times},
        },
    },
};

/// The maximum number of event names in a note.
const NAMES_MAX: usize = 20;
/// The maximum number and length of the further fields in the witness of a `Never`.
const DETAILS_MAX: usize = 8;
const DETAIL_CHARS_MAX: usize = 60;

/// Returns whether a name or value in a rule is probably a misspelling of one that was seen.
///
/// This changes verdicts, so it is stricter than a suggestion: `unpaid` is no typo of `paid`, nor
/// `node-1` of `node-2`.
pub(super) fn is_typo(written: &str, seen: &str) -> bool {
    let letters = |text: &str| text.replace(['-', '_', '.', ' '], "").to_lowercase();
    if !written.matches(char::is_numeric).eq(seen.matches(char::is_numeric)) {
        return false;
    }
    let a = letters(written);
    let b = letters(seen);
    a.len().abs_diff(b.len()) <= 1
        && strsim::damerau_levenshtein(&a, &b) <= (a.len().max(b.len()) / 4).min(2)
}

/// How a run or a log ended.
pub(super) struct Ending<'a> {
    pub(super) at: Time,
    /// The start of the final period without faults, or `None` if they never ended.
    pub(super) faults_end: Option<Time>,
    /// Whether the run stopped at a limit, before its end.
    pub(super) is_cut_off: bool,
    /// Whether nothing happened at all.
    pub(super) is_idle: bool,
    pub(super) is_declared: &'a dyn Fn(&str) -> bool,
    pub(super) names_seen: &'a dyn Fn() -> Vec<String>,
    pub(super) commits: &'a Commits,
}

impl Monitor {
    pub(super) fn results(&self, events: &dyn Events, ending: &Ending<'_>) -> Vec<CheckResult> {
        let all = self.rules().rules.iter().zip(&self.states);
        let result = |(rule, state): (&Rule, _)| {
            let runs = rule.starts.iter().map(|name| self.occurrences[*name]).sum();
            let mut result = Evaluation { rule, state, events, ending, runs }.result();
            if let (Some(words), Verdict::Violated(witness)) = (&rule.sentence, &mut result.verdict)
            {
                witness.sentence = format!("\"{words}\" is false: {}", witness.sentence);
            }
            result
        };
        all.map(result).collect()
    }
}

struct Evaluation<'a> {
    rule: &'a Rule,
    state: &'a RuleState,
    events: &'a dyn Events,
    ending: &'a Ending<'a>,
    /// The number of runs of the handlers whose failures the rule forbids.
    runs: u64,
}

/// A rule's witness, the number of times that it was exercised, and its note.
type Outcome = (Option<Witness>, u64, String);

impl Evaluation<'_> {
    fn result(&self) -> CheckResult {
        let Self { rule, state, .. } = self;
        let mut failure = None;
        let (witness, mut exercised, mut note) = match rule.kind {
            Kind::Always | Kind::Finally { .. } => {
                self.query(rule.query.as_ref().expect("the kind has a query"), &mut failure)
            }
            Kind::LeadsTo { .. } => self.obligations(),
            Kind::TotalsEqual => {
                (self.unequal_totals(), state.occasions, self.counted("event", "events"))
            }
            Kind::Never { trust_names } => self.never(trust_names),
            Kind::Exclusive if self.has_unseen_group() => {
                (self.conflict(), 0, self.counted("event", "events"))
            }
            Kind::Increasing { .. } => (
                self.conflict(),
                state.occasions,
                self.counted("value", "values") + " compared with an earlier one",
            ),
            _ => (self.conflict(), state.occasions, self.counted("event", "events")),
        };
        let needs_the_end =
            matches!(rule.kind, Kind::TotalsEqual | Kind::LeadsTo { within: None, .. });
        let has_share = matches!(rule.kind, Kind::LeadsTo { share: Some(_), .. });
        let unknown = match state.problem {
            Some(problem) if witness.is_none() || rule.kind.is_violated_by_absence() => {
                Some(self.describe_problem(problem))
            }
            _ if self.ending.is_cut_off && needs_the_end && witness.is_some() => {
                Some(STOPPED_EARLY.to_owned())
            }
            _ if self.ending.is_cut_off && has_share => Some(STOPPED_EARLY.to_owned()),
            _ => failure.or_else(|| self.null_comparison().filter(|_| witness.is_none())),
        };
        if let Some(reason) = unknown {
            let verdict = Verdict::Unknown(reason);
            return CheckResult::new(rule.property, verdict, 0, note);
        }
        if witness.is_none() && self.has_misspelt_name() {
            exercised = 0;
        }
        if witness.is_none()
            && let Some((selector, field)) = self.unresolved_reference()
        {
            exercised = 0;
            note += &format!("; no `{}` event has `{}` to compare with", selector.name, field.name);
        }
        if let Some((selector, field)) = self.absent_input() {
            exercised = 0;
            note += &format!("; no `{}` event has `{}`", selector.name, field.name);
        }
        self.explain_gaps(&mut note, exercised == 0 && witness.is_none());
        check_result(rule.property, witness, exercised, note)
    }

    fn null_comparison(&self) -> Option<String> {
        self.rule.null_comparison.map(|line| {
            format!("line {line}: a comparison with NULL is never true; write `IS NULL` or `IS NOT NULL`")
        })
    }

    fn counted(&self, one: &str, many: &str) -> String {
        pluralize(self.state.occasions, one, many)
    }

    fn selectors(&self) -> impl Iterator<Item = (&Selector, Coverage)> {
        self.rule.selectors.iter().zip(self.state.coverage.iter().copied())
    }

    /// Returns whether nothing confirms the spelling of a selector's name or fields.
    fn is_unconfirmed(&self, selector: &Selector, coverage: Coverage) -> bool {
        match coverage.named {
            0 => !(self.ending.is_declared)(selector.name),
            _ => coverage.tested == 0,
        }
    }

    /// Returns whether a selector is unconfirmed in a way that `trust_names` does not excuse.
    fn is_gap(&self, selector: &Selector, coverage: Coverage) -> bool {
        self.is_unconfirmed(selector, coverage) && (coverage.named > 0 || !self.rule.trusts_names())
    }

    fn is_mentioned(&self, name: &str) -> bool {
        self.rule.selectors.iter().any(|selector| selector.name == name)
    }

    fn has_misspelt_name(&self) -> bool {
        let mut unseen =
            self.selectors().filter(|(it, seen)| seen.named == 0 && self.is_gap(it, *seen));
        unseen.any(|(selector, _)| {
            let seen = (self.ending.names_seen)();
            seen.iter().any(|other| !self.is_mentioned(other) && is_typo(selector.name, other))
        })
    }

    /// Returns a field that a filter refers to with `$`, although no selected event had it.
    fn unresolved_reference(&self) -> Option<(&Selector, &Field)> {
        self.selectors().filter(|(_, seen)| seen.tested > 0).find_map(|(selector, seen)| {
            let mut references = selector.references().enumerate();
            let (_, (_, field)) =
                references.find(|(index, _)| seen.resolved & filter_bit(*index) == 0)?;
            Some((selector, field))
        })
    }

    /// Returns an undeclared field that a condition or a query reads, although no event had it.
    fn absent_input(&self) -> Option<(&Selector, &Field)> {
        self.selectors().filter(|(_, seen)| seen.tested > 0).find_map(|(selector, seen)| {
            let mut inputs = (selector.filters.len()..).zip(&selector.inputs);
            let (_, input) = inputs
                .find(|(index, it)| !it.is_declared && seen.present & filter_bit(*index) == 0)?;
            Some((selector, &input.field))
        })
    }

    /// Evaluates a query rule. Sets `failure` to the reason if the verdict is unknown.
    fn query(&self, query: &RuleQuery, failure: &mut Option<String>) -> Outcome {
        let Self { rule, state, events, ending, runs } = *self;
        let run =
            QueryRun { rule, query, commits: ending.commits, events, selected: &state.selected };
        let found = match rule.kind {
            Kind::Finally { .. } if ending.is_cut_off => Err(STOPPED_EARLY.to_owned()),
            _ if query.on_server.is_some() => run.on_server(ending.at),
            Kind::Always => run.after_each_commit(),
            _ => run.at_end(ending.at),
        };
        let found = found.and_then(|witness| match (witness, run.server_doubt()) {
            (None, Some(doubt)) => Err(doubt),
            (witness, _) => Ok(witness),
        });
        let witness = found.map_err(|reason| *failure = Some(reason)).ok().flatten();
        let commits = run.commit_count();
        let selected = state.selected.len() as u64;
        let mut note = match rule.selectors.len() {
            0 => pluralize(commits, "commit", "commits"),
            all if all == query.sources.len() => pluralize(selected, "event", "events"),
            _ => and_count(
                pluralize(commits, "commit", "commits"),
                " and ",
                selected,
                ["event", "events"],
            ),
        };
        let mut exercised = commits + selected;
        if exercised == 0 && !rule.starts.is_empty() {
            exercised = runs.max(u64::from(rule.trusts_names() && !ending.is_idle));
        } else if exercised == 0 && !ending.is_idle {
            exercised = u64::from(rule.trusts_names() || run.forbids_an_event(ending.at));
        }
        if self.selectors().any(|(it, seen)| self.is_gap(it, seen)) {
            exercised = 0;
        }
        if let Some((table, column)) = run.absent_column() {
            exercised = 0;
            note += &format!("; no row of `{table}` has `{column}`");
        }
        (witness, exercised, note)
    }

    fn has_unseen_group(&self) -> bool {
        (0..self.rule.group_count()).any(|group| {
            let mut of_group = self.selectors().filter(|(selector, _)| selector.group == group);
            of_group.all(|(selector, coverage)| self.is_unconfirmed(selector, coverage))
        })
    }

    fn never(&self, trust_names: bool) -> Outcome {
        let tested: u64 = self.state.coverage.iter().map(|coverage| coverage.tested).sum();
        let has_bare_name =
            self.rule.selectors.iter().any(|it| it.filters.is_empty() && it.condition.is_none());
        let exercised = if self.selectors().any(|(it, seen)| self.is_gap(it, seen)) {
            0
        } else if !self.rule.starts.is_empty() && !trust_names {
            tested.max(self.runs)
        } else {
            tested.max(u64::from((trust_names || has_bare_name) && !self.ending.is_idle))
        };
        let note = match tested {
            0 if self.selectors().any(|(_, seen)| seen.named > 0) => "no matching event".to_owned(),
            0 if !self.rule.starts.is_empty() => {
                format!("no such failure in {} of its handler", pluralize(self.runs, "run", "runs"))
            }
            0 => "the forbidden event never occurred".to_owned(),
            _ => pluralize(tested, "event", "events"),
        };
        (self.conflict(), exercised, note)
    }

    /// Adds the names and fields that never appeared to a note.
    fn explain_gaps(&self, note: &mut String, is_unexercised: bool) {
        let mut seen = None;
        for (selector, coverage) in self.selectors().filter(|(it, seen)| self.is_gap(it, *seen)) {
            let name = selector.name;
            if coverage.named > 0 {
                let all = selector.tested_fields().map(|it| it.name);
                let is_absent =
                    |(index, _): &(usize, &str)| coverage.present & filter_bit(*index) == 0;
                let absent: Vec<_> =
                    all.clone().enumerate().filter(is_absent).map(|it| it.1).collect();
                let fields = match absent.as_slice() {
                    [] => all.collect::<Vec<_>>().join("` and `"),
                    absent => absent.join("` or `"),
                };
                *note += &format!("; no `{name}` event has `{fields}`");
                continue;
            }
            *note += &format!("; no event is called `{name}`");
            let seen: &Vec<String> = seen.get_or_insert_with(self.ending.names_seen);
            let is_other = |other: &&str| !self.is_mentioned(other);
            if let Some(near) = suggest(name, seen.iter().map(String::as_str).filter(is_other)) {
                *note += &format!(" (did you mean `{near}`?)");
            }
        }
        let Some(seen) = seen.filter(|_| is_unexercised) else { return };
        *note += &match seen.len() {
            0 => "; no named event was seen".to_owned(),
            1..=NAMES_MAX => format!("; names seen: {}", seen.join(", ")),
            all => format!(
                "; names seen: {} and {} more",
                seen[..NAMES_MAX].join(", "),
                all - NAMES_MAX
            ),
        };
        if matches!(self.rule.kind, Kind::Never { .. } | Kind::Finally { .. }) {
            *note += "; if the rule is spelt correctly, add `trust_names: true`";
        }
    }

    fn describe_problem(&self, (event, field, problem): (EventIndex, Field, Problem)) -> String {
        let name = field.name;
        let at = self.events.format_time(self.events.time(event));
        let what = match problem {
            Problem::Missing => format!("has no field `{name}`"),
            Problem::NotNumeric => format!("has no decimal number in `{name}`"),
            Problem::Overflow => format!("takes the total of `{name}` beyond 20 digits"),
            Problem::Condition(selector) => {
                let error = self.rule.selectors[selector].evaluate(self.events, event).err();
                format!("makes `{name}` fail ({})", error.unwrap_or_default())
            }
        };
        format!("an event at {at} {what}: {}", self.events.cite(event).says)
    }

    /// Describes an event by its name, its filtered and numeric fields, and its time. A `Never`
    /// has no key to identify the event, so it adds the other fields.
    fn describe(&self, event: EventIndex) -> String {
        let name = self.events.name(event);
        let selectors = self.rule.selectors.iter().filter(|selector| selector.name == name);
        let mut fields: Vec<&Field> = Vec::new();
        for field in selectors.flat_map(Selector::fields).chain(&self.rule.field) {
            if fields.iter().all(|known| known.symbol != field.symbol) {
                fields.push(field);
            }
        }
        let is_never = matches!(self.rule.kind, Kind::Never { .. });
        let mut others = if is_never { self.events.details(event) } else { Vec::new() };
        others.retain(|(name, _)| name != NODE && fields.iter().all(|it| it.name != name));
        let others = others.iter().take(DETAILS_MAX);
        let others = others.map(|(name, value)| format!("{name} {value:.DETAIL_CHARS_MAX$}"));
        let details = fields.into_iter().filter_map(|it| self.show_field(event, it)).chain(others);
        format!(
            "{} at {}",
            with_details(name, details),
            self.events.format_time(self.events.time(event))
        )
    }

    fn show_field(&self, event: EventIndex, field: &Field) -> Option<String> {
        Some(format!("{} {}", field.name, self.events.field(event, field)?))
    }

    /// Builds a witness whose sentence starts with the key of the cited events.
    fn witness(&self, sentence: &str, cited: [Option<EventIndex>; 2]) -> Witness {
        let mut cited: Vec<EventIndex> = cited.into_iter().flatten().collect();
        cited.order();
        cited.dedup();
        let key: Vec<_> =
            self.rule.per.iter().filter_map(|it| self.show_field(cited[0], it)).collect();
        let separator = if key.is_empty() { "" } else { ": " };
        Witness {
            sentence: format!("{}{separator}{}", key.join(", "), round_times(sentence.to_owned())),
            citations: cited.into_iter().map(|event| self.events.cite(event)).collect(),
        }
    }

    /// Returns the witness of a safety rule.
    fn conflict(&self) -> Option<Witness> {
        let (earlier, event) = self.state.violation?;
        let first = earlier.map(|earlier| self.describe(earlier));
        let second = self.describe(event);
        let sentence = match (self.rule.kind, first) {
            (Kind::AtMostOnce, Some(first)) => {
                format!("{first} and {second} both occurred; at most one is allowed")
            }
            (Kind::Exclusive, Some(first)) => format!("both {first} and {second} occurred"),
            (Kind::Exclusive, None) => {
                format!("{second} matches two events that exclude each other")
            }
            (Kind::Precedes, _) => {
                format!("{second} had no earlier {}", self.rule.describe_group(0))
            }
            (Kind::Increasing { strictly }, Some(first)) => {
                format!(
                    "{second} is {} the earlier {first}",
                    if strictly { "not above" } else { "below" }
                )
            }
            _ => format!("{second} occurred, but the rule forbids it"),
        };
        Some(self.witness(&sentence, [earlier, Some(event)]))
    }

    fn unequal_totals(&self) -> Option<Witness> {
        let mut keys = self.state.keys.iter().zip(&self.state.numbers);
        let (key, [left, right]) = keys.find(|(_, [left, right])| left != right)?;
        let field = self.rule.field?.name;
        let rule = self.rule;
        let first = rule.describe_group(0);
        let second = rule.describe_group(1);
        let sentence = format!("{field} totals {left} in {first}, but {right} in {second}");
        Some(self.witness(&sentence, key.last))
    }

    fn obligations(&self) -> Outcome {
        let deadlines = Deadlines::of(self.rule.kind, self.ending.at, self.ending.faults_end);
        let deadlines = deadlines.expect("only `LeadsTo` has obligations");
        let mut witness = None;
        let mut open = 0;
        for obligation in &self.state.obligations {
            match deadlines.status(obligation, self.events) {
                Status::Missed { .. } if witness.is_none() => {
                    let triggered = self.events.time(obligation.trigger);
                    let faults_end = deadlines.counts_from.filter(|start| triggered < *start);
                    witness = Some(self.missed(obligation, deadlines.within, faults_end));
                }
                Status::Met | Status::Missed { .. } => {}
                Status::Open => open += 1,
            }
        }
        let due = self.state.obligations.len() as u64 - open;
        if let Kind::LeadsTo { share: Some(_), .. } = self.rule.kind
            && let Some(objective) = deadlines.unmet(&self.state.obligations, self.events).objective
            && due + open > 0
        {
            let note = objective.describe();
            let witness = witness.filter(|_| objective.is_violated()).map(|first| Witness {
                sentence: format!("{note}; first miss: {}", first.sentence),
                ..first
            });
            return (witness, due, note);
        }
        let mut note = pluralize(due, "event", "events") + " that required a follow-up event";
        if open > 0 {
            note += &format!(", and {open} not yet due at the end");
        }
        (witness, due, note)
    }

    fn missed(
        &self,
        obligation: &Obligation,
        within: Option<Duration>,
        faults_end: Option<Time>,
    ) -> Witness {
        let events = self.events;
        let Obligation { trigger, response, .. } = *obligation;
        let mut limit =
            within.map_or_else(String::new, |within| format!("; the limit is {within}"));
        if let Some(faults_end) = faults_end.filter(|_| within.is_some()) {
            limit += &format!(" after faults ended at {}", events.format_time(faults_end));
        }
        let outcome = match response {
            Some(response) => {
                let delay = events.time(response).saturating_since(events.time(trigger));
                format!("was followed by {}, {delay} later", self.describe(response))
            }
            None => {
                let expected = self.rule.describe_group(1);
                let end = events.format_time(self.ending.at);
                format!("was not followed by {expected} before the run ended at {end}")
            }
        };
        self.witness(
            &format!("{} {outcome}{limit}", self.describe(trigger)),
            [Some(trigger), response],
        )
    }
}

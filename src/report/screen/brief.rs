//! The short screen of a run, which says each thing once.
//!
//! ```text
//!   title · VIOLATED and the story · PASS or FAIL · checks · requests · run · reports · next
//!   title · one request · highlights · PASS or UNDECIDED · n/a · untested · waiting · requests · run · next
//! ```
//!
//! Other violations and inconclusive checks keep their reasons. Passing checks, costs, faults and
//! the hash are on the full screen.

use super::{
    super::{
        story::{Faults, Length, Story, can_explain},
        text::{pad, sanitize},
    },
    BAD, Colour, FAINT, GOOD, MARGIN, PLAIN, SummaryContext, SummaryWriter, WARNING, WIDTH,
    explanation, highlights, screen, wrap_clipped,
};
use crate::{
    checkers::CheckResult,
    engine::faults::chaos::Chaos,
    report::prelude::*,
    scenario::{
        accounting::{Account, NotApplicable, Severity},
        model::Expect,
        plan::ExpectationResult,
        run::RuleReport,
    },
};

/// A run, and how it compares with its scenario.
#[derive(Clone, Copy)]
pub(crate) struct JudgedRun<'a> {
    pub(crate) run: &'a Run,
    pub(crate) story: Option<&'a Story>,
    /// What a request of a run without a violation has survived.
    pub(crate) request: Option<&'a Story>,
    pub(crate) expect: &'a Expect,
    pub(crate) met: &'a ExpectationResult,
    pub(crate) account: &'a Account,
}

/// Renders a run. `commands` are suggestions besides the next command, with headings.
pub(crate) fn brief_screen(
    address: &str,
    judged: JudgedRun<'_>,
    context: &SummaryContext,
    commands: &[(&str, String)],
) -> String {
    let run = judged.run;
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Always };
    screen.title(run);
    match judged.story {
        Some(story) => {
            screen.story(story, Length::Clipped);
            screen.line("");
        }
        None => screen.request_and_highlights(judged),
    }

    screen.verdicts(judged);
    // A story's `setup` and its steps name the omissions that matter.
    if judged.story.is_none() {
        screen.untested(judged);
        screen.omitted(run, judged.account);
        screen.waiting(run);
    }
    screen.requests(run);
    screen.expect_offer(judged.account);

    screen.unwrapped("run", address);
    screen.list("reports", &context.reports.iter().map(|it| sanitize(it)).collect::<Vec<_>>());
    for (heading, command) in commands {
        screen.unwrapped(heading, command);
    }
    screen.unwrapped("next", &context.reproduce);
    screen.out
}

/// Renders the full screen of a run, with the story below the title.
pub(crate) fn verbose_screen(
    address: &str,
    judged: JudgedRun<'_>,
    context: &SummaryContext,
) -> String {
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Always };
    screen.title(judged.run);
    if let Some(story) = judged.story {
        screen.story(story, Length::Whole);
        screen.line("");
    }
    if let Some(request) = judged.request {
        screen.steps(request, Length::Whole);
        screen.line("");
    }
    screen.details(address, judged.run, context, judged.account);
    screen.out
}

/// Renders the verdicts that follow the steps of one key.
pub(crate) fn verdict_text(judged: JudgedRun<'_>) -> String {
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Always };
    screen.verdicts(judged);
    screen.omitted(judged.run, judged.account);
    screen.expect_offer(judged.account);
    screen.out
}

/// Renders a story alone, in colour.
pub(crate) fn story_text(story: &Story) -> String {
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Always };
    screen.story(story, Length::Clipped);
    screen.out
}

/// Renders the steps that led to a property's violation, for a CI report that states the violation
/// itself. A run without a story, such as one that panicked, gets its full screen.
pub(crate) fn plain_story(run: &Run, property: &str, reproduce: &str) -> String {
    let result = run.judgements.iter().find(|result| result.property == property);
    let story = result.and_then(|result| Story::about(run, result, Faults::Nearby));
    let Some(story) = story.filter(|story| can_explain(run) && !story.steps.is_empty()) else {
        let context =
            SummaryContext { expected: None, reproduce: reproduce.to_owned(), reports: Vec::new() };
        return screen(run, &context, Colour::Never);
    };
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Never };
    screen.steps(&story, Length::Whole);
    screen.out
}

/// Renders the full screen of a run with its story, for a file.
pub(crate) fn plain_screen(run: &Run, context: &SummaryContext) -> String {
    let mut screen = SummaryWriter { out: String::new(), colour: Colour::Never };
    screen.title(run);
    if let Some(story) = Story::of(run).filter(|_| can_explain(run)) {
        screen.story(&story, Length::Whole);
        screen.line("");
    }
    screen.details(&format!("{}@{}", run.name, run.seed), run, context, &Account::default());
    screen.out
}

impl SummaryWriter {
    fn story(&mut self, story: &Story, length: Length) {
        let mut margin = self.paint(BAD, &format!("{:MARGIN$}", "VIOLATED"));
        for line in story.violation_lines() {
            self.line(&format!("{margin}{line}"));
            margin = " ".repeat(MARGIN);
        }
        if !story.steps.is_empty() {
            self.line("");
        }
        self.steps(story, length);
    }

    /// Writes the story of a request, and then the highlights that it has not told.
    fn request_and_highlights(&mut self, JudgedRun { run, request, .. }: JudgedRun<'_>) {
        let mut others = highlights(run);
        if let Some(request) = request {
            self.steps(request, Length::Clipped);
            self.line("");
            others
                .retain(|highlight| !request.steps.iter().any(|it| highlight.is_told_by(run, it)));
            if !others.is_empty() {
                self.line(&self.paint(FAINT, "  also in this run:"));
            }
        }
        self.highlights(&others);
    }

    fn steps(&mut self, story: &Story, length: Length) {
        for (kind, line) in story.step_lines(length) {
            let style = match kind {
                StepKind::Action => PLAIN,
                StepKind::Evidence => PLAIN.bold(),
                StepKind::Fault | StepKind::Missing => WARNING,
            };
            self.line(&format!("  {}", self.paint(style, &line)));
        }
        for (nth, line) in story.setup_lines().iter().enumerate() {
            let heading = format!("{:MARGIN$}", if nth == 0 { "setup" } else { "" });
            self.line(&format!("{}{line}", self.paint(FAINT, &heading)));
        }
    }

    /// Writes whether the run is as expected, and the verdicts that the story has not given.
    fn verdicts(&mut self, JudgedRun { run, story, expect, met, account, .. }: JudgedRun<'_>) {
        let violations = run.judgements.iter().filter(|result| is_violated(result)).count();
        let holding = run.judgements.iter().filter(|it| it.verdict == Verdict::Holds).count();
        let is_fault_missing = account.gaps.iter().any(|gap| gap.severity == Severity::Error);
        let is_plain_pass = *met == ExpectationResult::Yes && violations == 0 && !is_fault_missing;
        let (label, style, text) = match met {
            ExpectationResult::Yes if is_plain_pass => {
                ("PASS", GOOD, describe_holding(holding, ""))
            }
            ExpectationResult::Yes if is_fault_missing => {
                ("UNDECIDED", WARNING, "a fault of the scenario was never injected".to_owned())
            }
            ExpectationResult::Yes => {
                let object = if violations == 1 { "this violation" } else { "these violations" };
                ("PASS", GOOD, format!("the scenario expects {object}"))
            }
            ExpectationResult::No(_) if *expect == Expect::Holds => {
                ("FAIL", BAD, "the scenario expects no violation".to_owned())
            }
            ExpectationResult::No(why) => ("FAIL", BAD, expect.describe_unmet(why)),
            ExpectationResult::Undecided(why) => ("UNDECIDED", WARNING, why.clone()),
        };
        let mut margin = self.paint(style, &pad(label, MARGIN));
        for line in wrap_clipped(&sanitize(&text), WIDTH - MARGIN) {
            self.line(&format!("{margin}{line}"));
            margin = " ".repeat(MARGIN);
        }

        if matches!(met, ExpectationResult::No(_)) && !run.has_panicked() {
            self.missing_violations(run, expect);
        }
        if !is_plain_pass {
            self.other_checks(run, story, holding);
        }
        if story.is_none() {
            self.list("n/a", &NotApplicable::lines(&account.not_applicable));
        }
        self.longer_run(account);
    }

    /// Says whether each expected violation that is missing had the chance to occur.
    fn missing_violations(&mut self, run: &Run, expect: &Expect) {
        let expected = expect.violations();
        let missing =
            run.judgements.iter().filter(|it| expected.contains(&it.property) && !is_violated(it));
        let lines: Vec<String> = missing.map(describe_exercise).collect();
        if lines.is_empty() {
            return;
        }
        self.list("expected", &lines);

        let rules = RuleReport::merge_parts(&run.rules);
        // Chaos has a rule for each fault that it might have drawn.
        let rules = rules.iter().filter(|it| 0 < it.counts.fired || !Chaos::is_rule_id(&it.id));
        let firings: Vec<String> = rules.map(describe_firings).collect();
        match firings.is_empty() {
            true => self.block("faults", "", "the scenario has no fault rule"),
            false => self.block("faults", "", &sanitize(&firings.join(" · "))),
        }
    }

    fn other_checks(&mut self, run: &Run, story: Option<&Story>, holding: usize) {
        let told = story.map(|story| story.property);
        let mut lines = Vec::new();
        for result in run.judgements.iter().filter(|result| Some(result.property) != told) {
            let label = match result.verdict {
                Verdict::Violated(_) => "VIOLATED",
                Verdict::Unknown(_) => "unknown",
                Verdict::Holds | Verdict::NotExercised => continue,
            };
            lines.push(format!("{} {label}: {}", result.property, explanation(result)));
        }

        let mut counts = Vec::new();
        if holding > 0 {
            counts.push(describe_holding(holding, "other "));
        }
        let unexercised = run.judgements.iter().filter(|it| it.verdict == Verdict::NotExercised);
        // Without a story, the lines `n/a` and `untested` name these.
        if let (count @ 1.., Some(_)) = (unexercised.count(), story) {
            counts.push(format!("{count} not exercised"));
        }
        if !counts.is_empty() {
            lines.push(counts.join(" · ") + " · --verbose shows all");
        }
        for (nth, line) in lines.iter().enumerate() {
            self.block(if nth == 0 { "checks" } else { "" }, "", line);
        }
    }

    /// Names the properties that apply to the scenario, and that this run did not exercise. Unless
    /// the run passes, it says what each one lacked.
    fn untested(&mut self, JudgedRun { run, met, account, .. }: JudgedRun<'_>) {
        let untested = run.judgements.iter().filter(|result| {
            result.verdict == Verdict::NotExercised && !account.is_not_applicable(result.property)
        });
        if *met != ExpectationResult::Yes {
            let lines = untested.map(|it| format!("{}: {}", it.property, explanation(it)));
            return self.list("untested", &lines.collect::<Vec<_>>());
        }
        let names: Vec<&str> = untested.map(|result| result.property).collect();
        if !names.is_empty() {
            self.block("untested", "", &format!("{} · --verbose says why", names.join(", ")));
        }
    }
}

fn is_violated(result: &CheckResult) -> bool {
    matches!(result.verdict, Verdict::Violated(_))
}

fn describe_exercise(result: &CheckResult) -> String {
    let property = result.property;
    match result.verdict {
        Verdict::NotExercised => format!("{property} was not exercised"),
        Verdict::Holds => format!("{property} was exercised {}, and held", times(result.exercised)),
        Verdict::Unknown(_) | Verdict::Violated(_) => format!("{property} has no verdict"),
    }
}

fn describe_firings(rule: &RuleReport) -> String {
    let id = &rule.id;
    match (rule.counts.fired, rule.counts.effects) {
        (0, _) => format!("`{id}` never fired"),
        (fired, 0) => format!("`{id}` fired {}, without effect", times(fired)),
        (fired, _) => format!("`{id}` fired {}", times(fired)),
    }
}

fn times(count: u64) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}

/// Formats `2 properties hold`, with `other` before the noun.
fn describe_holding(count: usize, other: &str) -> String {
    match count {
        1 => format!("1 {other}property holds"),
        _ => format!("{count} {other}properties hold"),
    }
}

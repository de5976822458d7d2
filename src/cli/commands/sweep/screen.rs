//! Prints the results of sweeps, each beginning with the story of one failing seed.
//!
//! ```text
//!   one scenario   the illustrating seed ──run again──▶ story ──▶ brief summary
//!   several        a line for each that passes ──▶ the screens of the others ──▶ the total
//!   --verbose      the full summary of each, in order
//! ```
//!
//! A sweep of several scenarios tells only the stories of unexpected failures.

use crate::{
    cli::support::kinder_disks::{needed_hazards, result_under_ext4},
    cli::{
        Format,
        prelude::*,
        support::{
            loading::has_fixed_expect,
            panics::{catch_panic, displayed},
            summary::{Summary, variant_name},
            threads::catch_until,
        },
    },
    engine::observe::outline::NO_TEXT,
    linux::support::waiting::Deadline,
    report::{
        panic::without_traceback,
        screen::story_text,
        story::{Story, can_explain, record},
    },
    scenario::accounting::Account,
    search::{
        shrink::CapturedRun,
        summary::{self, Detail, ToldStory},
        sweep::{SweepResult, SweepStopReason},
        verdict::{SweepVerdict, illustrating_seed, panic_or_nondeterminism, verdict},
    },
};

/// The number of kinds of failure whose seeds are run again, to find the hazards that they need.
const FAILURES_WITH_NOTES_MAX: usize = 8;

/// Prints the sweeps of one command, in its output format.
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the command")]
pub(crate) struct Screens<'a> {
    environment: &'a Environment<'a>,
    is_verbose: bool,
    is_only_scenario: bool,
    /// Whether each unexpected failure is shrunk and told afterwards, so that it needs no story here.
    tells_shrunk_stories: bool,
    /// The time at which the runs for the notes on a failure are cancelled.
    pub(super) notes_end_at: Option<Deadline>,
    has_printed: bool,
    /// The screens that follow the lines of the passing scenarios.
    deferred: String,
    objects: Vec<serde_json::Value>,
}

impl<'a> Screens<'a> {
    pub(crate) fn new(
        environment: &'a Environment<'a>,
        scenarios: usize,
        is_verbose: bool,
    ) -> Self {
        Self {
            environment,
            is_verbose,
            is_only_scenario: scenarios == 1,
            tells_shrunk_stories: false,
            notes_end_at: None,
            has_printed: false,
            deferred: String::new(),
            objects: Vec::new(),
        }
    }

    pub(crate) fn with_shrunk_stories(self, tells_shrunk_stories: bool) -> Self {
        Self { tells_shrunk_stories, ..self }
    }

    /// Prints or collects a sweep's result. `plan` is `None` if the scenario is not available.
    pub(crate) fn add(
        &mut self,
        plan: Option<&Plan>,
        (head, swept): (&SweepHeader, &SweepResult),
        account: &Account,
    ) {
        match self.environment.format {
            Format::Human => {}
            Format::Json => {
                return self.objects.push(summary::accounted_json(head, swept, account));
            }
            Format::Jsonl => return,
        }
        if self.defers_failures() && verdict(head, swept) == SweepVerdict::AsExpected {
            let line = summary::render_line(&variant_name(head), (head, swept), account);
            self.has_printed = true;
            return self.environment.print(&line);
        }

        let story = plan.and_then(|plan| self.story(plan, head, swept));
        let detail = match self.is_verbose {
            true => Detail::Verbose(story.as_ref()),
            false => Detail::Brief { story: story.as_ref(), names_file: !self.is_only_scenario },
        };
        if self.has_printed && !self.defers_failures() || !self.deferred.is_empty() {
            self.add_text("\n");
        }
        let offers_expect =
            plan.is_some_and(|plan| !has_fixed_expect(plan, head.scenario.as_ref()));
        self.add_text(&summary::render_text(head, swept, account, &detail, offers_expect));
        let failures = head.unexpected(&swept.tally);
        let failing = failures.iter().map(|(_, failure)| failure.smallest).min();
        if let (Some(plan), Some(seed)) =
            (plan, failing.filter(|_| swept.ending != SweepStopReason::Interrupted))
        {
            let catch = &*catch_until(self.notes_end_at);
            let note = result_under_ext4(plan, Seed(seed), catch);
            self.add_text(&note.unwrap_or_default());
            for (fingerprint, failure) in failures.iter().take(FAILURES_WITH_NOTES_MAX) {
                let property = Some(fingerprint.property.as_str());
                self.add_text(&needed_hazards(plan, Seed(failure.smallest), property, catch));
            }
        }
    }

    /// Adds text for people to the latest screen.
    pub(crate) fn add_text(&mut self, text: &str) {
        if self.environment.format != Format::Human {
            return;
        }
        if self.defers_failures() {
            self.deferred += text;
        } else {
            self.has_printed = true;
            self.environment.print(text);
        }
    }

    /// Prints what has been held back, and the total.
    pub(crate) fn finish(&self, summary: &Summary) {
        let text = match self.environment.format {
            Format::Human if self.is_verbose => summary.text(),
            Format::Human => {
                let gap = if self.has_printed && !self.deferred.is_empty() { "\n" } else { "" };
                format!("{gap}{}{}", self.deferred, summary.total())
            }
            Format::Json => format!("{}\n", serde_json::Value::from(&self.objects[..])),
            Format::Jsonl => return,
        };
        self.environment.print(&text);
    }

    fn defers_failures(&self) -> bool {
        !self.is_only_scenario && !self.is_verbose
    }

    fn story(&self, plan: &Plan, head: &SweepHeader, swept: &SweepResult) -> Option<ToldStory> {
        let tally = &swept.tally;
        let is_wanted = match head.unexpected(tally).is_empty() {
            true => self.is_only_scenario,
            false => self.is_verbose || !self.tells_shrunk_stories,
        };
        let finding = panic_or_nondeterminism(head, tally).map(|(verdict, _)| verdict);
        // Only an exception, or a panic after a crash of a node with files, has a story.
        let has_raised = matches!(finding, Some(SweepVerdict::NotAsExpected(_)))
            && (plan.catalog.runs_program || plan.catalog.is_users);
        let is_repeatable =
            (finding.is_none() || has_raised) && swept.ending != SweepStopReason::Interrupted;
        let seed = Seed(illustrating_seed(head, tally).filter(|_| is_wanted && is_repeatable)?);
        let outline = || plan.runner().run_outlined(seed, NO_TEXT);
        let run = match has_raised {
            true => {
                without_traceback(&displayed(CapturedRun::of(plan, seed, &|run| catch_panic(run))))
            }
            false => catch_panic(|| record(plan, seed, None).unwrap_or_else(outline)).ok()?,
        };
        let story = Story::of(&run).filter(|_| can_explain(&run))?;
        let text = format!("{} {seed}\n{}\n", head.seed_noun(), story_text(&story));
        Some(ToldStory { seed: seed.0, property: story.property, text })
    }
}

//! Prints the result of a sweep, beginning with the story of one failing seed.
//!
//! ```text
//!   the illustrating seed ──run again──▶ story ──▶ brief summary, or all with --verbose
//! ```
//!
//! A sweep of several scenarios tells only the stories of unexpected failures.

use crate::{
    cli::{
        Format,
        prelude::*,
        support::panics::{catch_panic, displayed},
    },
    engine::observe::outline::NO_TEXT,
    report::{
        panic::without_traceback,
        screen::story_text,
        story::{Story, can_explain, record},
    },
    scenario::accounting::Account,
    search::{
        shrink::CapturedRun,
        summary::{self, Detail},
        sweep::{SweepResult, SweepStopReason},
        verdict::{SweepVerdict, illustrating_seed, panic_or_nondeterminism},
    },
};

/// How to print a sweep.
#[derive(Clone, Copy)]
pub(crate) struct Screen<'a> {
    /// `None` if the scenario is not available.
    pub(crate) plan: Option<&'a Plan>,
    pub(crate) is_verbose: bool,
    pub(crate) is_only_scenario: bool,
}

impl Screen<'_> {
    /// Prints a sweep's result or, with `--format json`, collects it for a single document.
    pub(crate) fn print(
        self,
        environment: &Environment<'_>,
        (head, swept): (&SweepHeader, &SweepResult),
        account: &Account,
        objects: &mut Vec<serde_json::Value>,
    ) {
        match environment.format {
            Format::Human => {
                let story = self.story(head, swept);
                let detail = match story.as_deref() {
                    story if self.is_verbose => Detail::Verbose(story.unwrap_or_default()),
                    Some(story) => Detail::Brief(story),
                    None => Detail::Full(""),
                };
                environment.print(&summary::render_accounted(head, swept, account, &detail));
            }
            Format::Json => objects.push(summary::accounted_json(head, swept, account)),
            Format::Jsonl => {}
        }
    }

    fn story(self, head: &SweepHeader, swept: &SweepResult) -> Option<String> {
        let plan = self.plan?;
        let tally = &swept.tally;
        let is_wanted = self.is_only_scenario || !head.unexpected(tally).is_empty();
        let finding = panic_or_nondeterminism(head, tally).map(|(verdict, _)| verdict);
        let has_raised =
            matches!(finding, Some(SweepVerdict::NotAsExpected(_))) && plan.catalog.runs_program;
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
        let story = story_text(&Story::of(&run).filter(|_| can_explain(&run))?);
        Some(format!("seed {seed}\n{story}\n"))
    }
}

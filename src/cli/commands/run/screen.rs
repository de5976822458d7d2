//! Chooses what `run` prints for people.
//!
//! ```text
//!   --trace ──▶ the timeline, and then:
//!   a violation ──▶ its story          --verbose, or no violation ──▶ every verdict, cost and fault
//!   --follow ──▶ the steps of one key and the verdicts, in place of both
//! ```

use super::{ScenarioRunner, expectation, hints};
use crate::{
    cli::support::shell::shell_path,
    manual::preset::{footer, omissions_footer},
    report::{
        screen::{SummaryContext, brief_screen, verbose_screen, verdict_text},
        story::{Key, Story, can_explain, follow, step_lines},
        timeline::{TimelineOptions, complete_timeline},
    },
    scenario::{accounting::Account, plan::ExpectationResult, presets, run::Run},
};
use std::path::Path;

impl ScenarioRunner<'_> {
    pub(super) fn print_screen(
        &self,
        (run, account): (&Run, &Account),
        met: &ExpectationResult,
        reports: Vec<String>,
    ) {
        let environment = self.environment;
        let plan = &self.file.plan;
        if !self.is_first {
            environment.print("\n");
        }
        if self.arguments.trace {
            let rendered = complete_timeline(run, &TimelineOptions::default());
            environment.print(&format!("{rendered}\n"));
            environment.eprint(&hints::pager_hint(&rendered));
        }
        match &self.arguments.follow {
            Some(key) => self.print_key(run, key, met),
            None => self.print_summary(run, met, reports),
        }
        environment.print(&match presets::of(&plan.text) {
            Some(preset) => footer(preset),
            None => omissions_footer(account.shown_omissions(self.arguments.verbose)),
        });
    }

    fn print_summary(&self, run: &Run, met: &ExpectationResult, reports: Vec<String>) {
        let environment = self.environment;
        let plan = &self.file.plan;
        let expected = Some(expectation(plan, met));
        let mut context =
            SummaryContext { expected, reproduce: self.next_command(run, met), reports };
        let address = self.address();
        match Story::of(run).filter(|_| can_explain(run)) {
            Some(story) if !self.arguments.verbose => {
                // The page links to the charts beside it.
                let is_chart = |path: &String| {
                    Path::new(path).extension().is_some_and(|it| it == "svg" || it == "csv")
                };
                context.reports.retain(|path| !is_chart(path));
                let commands: Vec<_> =
                    story.keys.iter().map(|key| self.follow_command(key)).collect();
                environment.print(&brief_screen(&address, (run, &story), &context, &commands));
            }
            story => environment.print(&verbose_screen(&address, (run, story.as_ref()), &context)),
        }
    }

    fn follow_command(&self, key: &Key) -> (&'static str, String) {
        (
            "follow",
            format!("{} --follow {}", self.reproduce(), shell_path(Path::new(&key.to_string()))),
        )
    }

    fn print_key(&self, run: &Run, key: &Key, met: &ExpectationResult) {
        let lines = step_lines(&follow(run, key));
        if lines.is_empty() {
            self.environment.eprint(&format!("warning: {}\n", key.explain_absence(run)));
        } else {
            let address = self.address();
            let lines = lines.join("\n  ");
            self.environment.print(&format!("{address} --follow {key}\n\n  {lines}\n\n"));
        }
        self.environment.print(&verdict_text(run, &expectation(&self.file.plan, met)));
    }
}

//! Chooses what `run` prints for people.
//!
//! ```text
//!   --trace ──▶ the timeline, and then:
//!   its story, or a request and the highlights; the verdict      --verbose ──▶ every verdict, cost and fault
//!   --follow ──▶ the steps of one key and the verdicts, in place of both
//! ```

use super::{ScenarioRunner, expectation, hints};
use crate::{
    base::text::sanitize::sanitize,
    cli::support::shell::shell_path,
    engine::sim::runner::StopReason,
    report::{
        causality::protocol::{Occasion, is_eventful, is_short_script},
        screen::{JudgedRun, SummaryContext, brief_screen, verbose_screen, verdict_text},
        story::{Key, RequestStory, Story, can_explain, follow, step_lines},
        timeline::{TimelineOptions, timeline},
    },
    scenario::{accounting::Account, plan::ExpectationResult, presets, run::Run},
    teaching::manual::preset::{footer, omissions_footer},
};
use std::path::Path;

/// The number of lines of the timeline that a run that hangs shows without `--trace`.
const LINES_BEFORE_HANG: usize = 20;
/// A longer pass is not recorded for its story, so that its summary costs only one outlined run.
const REQUEST_STORY_EVENTS_MAX: u64 = 20_000;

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
            let rendered = timeline(run, &TimelineOptions::default());
            environment.print(&format!("{rendered}\n"));
            environment.eprint(&hints::pager_hint(&rendered));
        } else if self.ends_at_hang {
            let rendered = timeline(run, &TimelineOptions::default());
            let lines: Vec<&str> = rendered.lines().collect();
            let last = &lines[lines.len().saturating_sub(LINES_BEFORE_HANG)..];
            environment.print(&format!("{}\n\n", last.join("\n")));
        }
        let judged =
            JudgedRun { run, story: None, request: None, expect: &plan.expect, met, account };
        match &self.arguments.follow {
            Some(key) if !run.is_unrecorded() => self.print_key(judged, key, &reports),
            _ => self.print_summary(judged, reports),
        }
        environment.print(&match presets::of(plan) {
            Some(preset) => footer(preset),
            None => omissions_footer(account.shown_omissions(self.arguments.verbose)),
        });
    }

    fn print_summary(&self, judged: JudgedRun<'_>, reports: Vec<String>) {
        let JudgedRun { run, met, .. } = judged;
        let plan = &self.file.plan;
        let expected = Some(expectation(plan, met));
        let mut context =
            SummaryContext { expected, reproduce: self.next_command(run, met), reports };
        let address = self.address();
        let story = Story::of(run).filter(|_| can_explain(run));
        let request = story.is_none().then(|| self.request_story(run)).flatten();
        let judged = JudgedRun { story: story.as_ref(), request: request.as_ref(), ..judged };

        // A run that broke off, or that checks nothing, has no verdict to lead with.
        let is_complete = run.end.outcome == StopReason::Finished && !run.has_panicked();
        let has_verdict = story.is_some() || is_complete && !plan.checks.is_empty();
        if self.arguments.verbose || !has_verdict {
            return self.environment.print(&verbose_screen(&address, judged, &context));
        }

        // The page links to the charts beside it.
        let is_chart = |path: &String| {
            Path::new(path).extension().is_some_and(|it| it == "svg" || it == "csv")
        };
        if matches!(self.arguments.report, Some(None)) {
            context.reports.retain(|path| !is_chart(path));
        }
        let keys = story.iter().flat_map(|story| &story.keys);
        let commands: Vec<_> = keys.map(|key| self.follow_command(key)).collect();
        self.environment.print(&brief_screen(&address, judged, &context, &commands));
    }

    /// Returns the story of a request that a fault hit, or that was refused. Apart from a short script,
    /// a system has too many steps for a summary, and `--follow` prints them.
    fn request_story(&self, run: &Run) -> Option<Story> {
        let is_complete = run.end.outcome == StopReason::Finished && !run.has_panicked();
        let is_short = run.counters.events <= REQUEST_STORY_EVENTS_MAX;
        let is_concise = !run.catalog.is_system() || is_short_script(run);
        if !is_complete || !is_short || !is_concise || !is_eventful(run) {
            return None;
        }
        let request = RequestStory::of(&*self.recorded(run)?)?;
        (request.occasion != Occasion::Ordinary).then_some(request.story)
    }

    fn follow_command(&self, key: &Key) -> (&'static str, String) {
        (
            "follow",
            format!("{} --follow {}", self.reproduce(), shell_path(Path::new(&key.to_string()))),
        )
    }

    fn print_key(&self, judged: JudgedRun<'_>, key: &Key, reports: &[String]) {
        let run = judged.run;
        let lines = step_lines(&follow(run, key));
        if lines.is_empty() {
            self.environment.eprint(&format!("warning: {}\n", key.explain_absence(run)));
        } else {
            let address = self.address();
            let lines = lines.join("\n  ");
            self.environment.print(&format!("{address} --follow {key}\n\n  {lines}\n\n"));
        }
        self.environment.print(&verdict_text(judged));
        if let Some(page) = reports.iter().find(|path| path.ends_with("report.html")) {
            self.environment.print(&format!("reports   {}\n", sanitize(page)));
        }
    }
}

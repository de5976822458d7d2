//! What `race` shows while it searches: the number of runs, and each failure as it is found.
//!
//! ```text
//!   a failure ─┬─ a test ──▶ a line of JSON in a file, which its runner prints
//!              └─ a search that may take long ──▶ its headline and its command, on stderr
//! ```

use super::{Arguments, BUDGET, Finding};
use crate::{
    base::text::wrap::{LABEL_WIDTH, labelled},
    cli::prelude::*,
    search::race::{Bench, Case, Cause},
};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::{fs::File, io::Write as _};

/// The time after which a terminal shows progress.
const DELAY: std::time::Duration = std::time::Duration::from_secs(1);
/// The file beside a test's scenario that gets its failures.
const FOUND_FILE: &str = "found.jsonl";

pub(super) struct Progress<'a> {
    environment: &'a Environment<'a>,
    arguments: &'a Arguments,
    bench: &'a Bench<'a>,
    /// Otherwise the report follows within seconds.
    may_take_long: bool,
    bar: ProgressBar,
}

impl<'a> Progress<'a> {
    pub(super) fn new(
        environment: &'a Environment<'a>,
        arguments: &'a Arguments,
        bench: &'a Bench<'a>,
        budget: u64,
    ) -> Self {
        let style =
            ProgressStyle::with_template("trying schedules {wide_bar} {pos} of at most {len} runs");
        let bar = ProgressBar::with_draw_target(Some(budget), ProgressDrawTarget::stderr())
            .with_style(style.expect("the template is valid"));
        let may_take_long = bench.plan.catalog.uses_processes() || BUDGET < budget;
        Self { environment, arguments, bench, may_take_long, bar }
    }

    pub(super) fn show_runs(&self, runs: u64) {
        if DELAY <= self.bar.elapsed() {
            self.bar.set_position(runs);
        }
    }

    pub(super) fn announce(&self, case: &Case, cause: &Cause) {
        let finding = Finding::new(self.bench, case.clone(), cause.clone());
        if self.arguments.test.is_some() {
            let line = format!("{}\n", finding.json(self.bench, self.arguments));
            let path = self.arguments.path.with_file_name(FOUND_FILE);
            let file = File::options().append(true).create(true).open(path);
            // The report has the finding too.
            _ = file.and_then(|mut file| file.write_all(line.as_bytes()));
        } else if self.may_take_long || DELAY <= self.bar.elapsed() && !self.bar.is_hidden() {
            let again = format!("{:LABEL_WIDTH$}{}\n", "again", self.arguments.command(case));
            let text = labelled("found", &finding.headline()) + &again;
            self.bar.suspend(|| self.environment.eprint(&text));
        }
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

//! Converts sweep results to the data shown in the HTML report.
//!
//! ```text
//!   header, tally ──▶ properties, failures, rules, notes ──┬─▶ HTML page
//!   each failure's smallest seed ──run again──▶ its story ──┘
//! ```

use super::SweepSession;
use crate::{
    base::{ids::Seed, text::plural::plural},
    cli::{
        commands::run::write_page,
        support::{panics::catch_panic, shell::shell_path},
    },
    engine::observe::outline::NO_TEXT,
    report::{
        page::story_html,
        story::record,
        sweep_page::{
            CaseDetails, ExpectationStatus, FailureGroup, PropertyCounts, SweepCase, sweep_page,
        },
    },
    scenario::{
        accounting::{Account, Gap, GapKind, NotApplicable},
        load,
        plan::{NO_CHECKS_TEXT, Plan},
        rules_file,
    },
    search::{
        confidence::{percent, upper_bound, wilson},
        fingerprint::Fingerprint,
        summary::{failure_groups, override_flag, program_flags, reproduce_command, shell_quote},
        sweep::{SweepHeader, SweepResult, SweepStopReason},
        sweep_account::Bound,
        verdict::{SweepVerdict, panic_or_nondeterminism, verdict},
    },
};
use std::{fmt::Write as _, path::Path};

/// Builds the report section of one scenario variant.
pub(super) fn page_case(head: &SweepHeader, swept: &SweepResult, account: &Account) -> SweepCase {
    let tally = &swept.tally;
    let expect = head.expectation();
    let cell = |property: &String| {
        let counts = tally.properties.get(property).copied().unwrap_or_default();
        PropertyCounts {
            property: property.clone(),
            violated: counts.violated,
            unknown: counts.unknown,
            exercised: counts.exercised,
            share: violation_rate(
                counts.violated,
                counts.exercised.saturating_sub(counts.unknown),
                tally.seeds,
            ),
            is_expected: expect.allows(property),
        }
    };
    let failures =
        failure_groups(head, swept).into_iter().map(|(fingerprint, failure)| FailureGroup {
            fingerprint: fingerprint.to_string(),
            seeds: failure.seeds,
            share: confidence_interval(failure.seeds, tally.seeds),
            smallest: failure.smallest,
            sentence: failure.sentence.clone(),
            command: format!("{} --report", reproduce_command(head, failure.smallest)),
            is_expected: fingerprint.is_expected(&expect),
        });
    let effective = |id: &String| tally.rules.get(id).map_or(0, |rule| rule.effective);
    let verdict = verdict(head, swept);
    let findings = account.gaps.iter().filter(|gap| gap.kind == GapKind::Model);
    let mut notes: Vec<String> = findings.map(Gap::describe).collect();
    let not_applicable = NotApplicable::lines(&account.not_applicable);
    notes.extend(not_applicable.iter().map(|line| format!("not applicable: {line}")));
    if tally.failing == 0 && tally.seeds > 0 {
        let bound = Bound::of(head, tally).describe("fail unexpectedly");
        notes.push(format!(
            "no unexpected failure in {}: {bound}; this is not a proof",
            plural(tally.seeds, "seed")
        ));
    }
    let variation = head.variation.iter().chain(&head.sets).map(describe_override);
    SweepCase {
        title: head.title.clone(),
        name: head.scenario.clone() + &variation.collect::<String>(),
        expected: match verdict.why() {
            None if head.properties.is_empty() => NO_CHECKS_TEXT.to_owned(),
            None => expect.describe_met(),
            Some(why) => expect.describe_unmet(why),
        },
        standing: match verdict {
            SweepVerdict::AsExpected => ExpectationStatus::Met,
            SweepVerdict::Undecided(_) => ExpectationStatus::Undecided,
            SweepVerdict::NotAsExpected(_)
            | SweepVerdict::Diverged(_)
            | SweepVerdict::OurBug(_) => ExpectationStatus::NotMet,
        },
        seeds: tally.seeds,
        properties: head.properties.iter().map(cell).collect(),
        failures: failures.collect(),
        rules: head
            .rules
            .iter()
            .map(|(id, class)| (id.clone(), class.clone(), effective(id)))
            .collect(),
        notes,
    }
}

fn confidence_interval(failed: u64, seeds: u64) -> String {
    let interval = wilson(failed, seeds);
    format!("{} – {}", percent(interval.low), percent(interval.high))
}

/// Formats a property's violation rate. Without a violation, it is the one-sided bound over the
/// seeds that `decided` the property, as in [`Bound`].
fn violation_rate(violated: u64, decided: u64, seeds: u64) -> String {
    match violated {
        0 => format!("at most {}", percent(upper_bound(decided))),
        _ => confidence_interval(violated, seeds),
    }
}

/// Returns the coverage of a variant and the stories of its failures. `index` is its position.
pub(super) fn page_details(
    index: usize,
    plan: &Plan,
    (head, swept): (&SweepHeader, &SweepResult),
    account: &Account,
) -> CaseDetails {
    const STORIES_MAX: usize = 3;
    /// Expected failures of later variants get no story, because each costs a recorded run.
    const ILLUSTRATED_MAX: usize = 8;
    let unrepeatable = panic_or_nondeterminism(head, &swept.tally).map(|(_, seed)| seed);
    let failures = failure_groups(head, swept).into_iter().enumerate();
    let stories = failures.map(|(nth, (fingerprint, failure))| {
        if let Some(seed) = unrepeatable {
            Err(format!("seed {seed} panicked or did not repeat, so no seed was run again"))
        } else if swept.ending == SweepStopReason::Interrupted {
            Err("the sweep was interrupted".to_owned())
        } else if STORIES_MAX <= nth {
            Err(format!("only the first {STORIES_MAX} failures of a case get one"))
        } else if ILLUSTRATED_MAX <= index && head.expects(fingerprint) {
            Err(format!("expected failures get one only in the first {ILLUSTRATED_MAX} cases"))
        } else {
            rerun_story(plan, failure.smallest, fingerprint, nth == 0)
        }
    });
    CaseDetails { model: account.model.clone(), stories: stories.collect() }
}

/// Runs a seed again, and returns the story of its failure as markup, or why there is none.
fn rerun_story(
    plan: &Plan,
    seed: u64,
    fingerprint: &Fingerprint,
    wants_picture: bool,
) -> Result<String, String> {
    let rerun = || match record(plan, Seed(seed), None) {
        Some(run) => (run, wants_picture),
        None => (plan.runner().run_outlined(Seed(seed), NO_TEXT), false),
    };
    let (run, has_picture) = catch_panic(rerun)
        .map_err(|panic| format!("seed {seed} panicked when it was run again: {panic}"))?;
    let mut results = run.judgements.iter();
    results
        .find(|result| Fingerprint::of(result, &run.catalog).as_ref() == Some(fingerprint))
        .and_then(|result| story_html(&run, plan, result, has_picture))
        .ok_or_else(|| {
            format!(
                "seed {seed} did not fail in this way when it was run again. \
                 `splitbrain run --verify-determinism` checks whether it is deterministic"
            )
        })
}

impl SweepSession<'_> {
    /// Writes the HTML report if `--report` is set.
    pub(super) fn write_page(&self, cases: Vec<(SweepCase, CaseDetails)>) -> Result<(), String> {
        let Some(path) = &self.arguments.report else { return Ok(()) };
        let (cases, details): (Vec<_>, Vec<_>) = cases.into_iter().unzip();
        let page = sweep_page("Sweep", &self.command(path), &cases, &details);
        let written = write_page(path, &page)?;
        self.environment.eprint(&format!("wrote {written}\n"));
        Ok(())
    }

    /// Returns the command that regenerates the report.
    fn command(&self, page: &Path) -> String {
        let mut command = format!("{} sweep", self.environment.program);
        for path in &self.arguments.paths {
            _ = write!(command, " {}", shell_path(path));
        }
        _ = write!(command, " {}", self.seeds);
        command.extend(self.arguments.sets.iter().map(|set| override_flag("--set", set)));
        for vary in &self.arguments.vary {
            _ = write!(command, " --vary {}", shell_quote(&vary.to_string()));
        }
        command + &format!(" --report {}{}", shell_path(page), program_flags())
    }
}

/// Formats an override for a title. A rules file is shown by its name instead of its text.
fn describe_override((path, value): &(String, String)) -> String {
    match rules_file::file_of(path) {
        Some(_) => format!(" {path}"),
        None if load::is_flag(path) => format!(" {path}"),
        None => format!(" {path}={value}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::text::source::EditedText,
        scenario::{load::load, registry::Registry},
    };

    /// Loads a two-phase commit scenario in which the coordinator crashes before it logs its
    /// decision, and stays down for `down`.
    fn plan(down: &str) -> Plan {
        let text = format!(
            r#"Scenario(
                title: "a crash before the decision",
                protocol: TwoPhaseCommit(participants: 2),
                workload: Transfers(clients: 1, rate: "20/s", accounts: 4, until: "200ms"),
                faults: [(id: "crash", when: Before(event: Step("ForceDecision")),
                          do: Crash(node: Actor, down: "{down}"))],
                checks: [NoBlocking(limit: "1s")],
                run: (for: "5s"),
            )"#
        );
        load(&Registry::built_in(), "rerun", &EditedText::new(text)).expect("the scenario loads")
    }

    #[test]
    fn a_rerun_without_the_failure_says_why_it_has_no_story() {
        let failing = plan("2s");
        let passing = plan("1ms");
        let run = record(&failing, Seed(1), None).expect("the run must be short enough to record");
        let mut results = run.judgements.iter();
        let fingerprint = results.find_map(|result| Fingerprint::of(result, &run.catalog));
        let fingerprint = fingerprint.expect("the run must fail with blocked participants");
        let story = rerun_story(&failing, 1, &fingerprint, false)
            .expect("the rerun must reproduce the failure");
        assert!(story.contains("c crashed"), "{story}");
        let reason = rerun_story(&passing, 1, &fingerprint, false)
            .expect_err("a 1 ms outage must not reproduce the failure");
        assert!(reason.starts_with("seed 1 did not fail in this way"), "{reason}");
    }

    #[test]
    fn a_property_that_holds_has_the_bound_of_the_seeds_that_decided_it() {
        assert_eq!(violation_rate(0, 100, 100), "at most 3.0 %");
        assert_eq!(violation_rate(0, 52, 300), "at most 5.6 %");
        assert_eq!(violation_rate(47, 100, 100), "37.5 % – 56.7 %");
    }
}

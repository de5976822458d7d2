//! CI reports: one test suite per scenario and variant, one test case per property or failure.
//!
//! ```text
//!   sweep ─┐                                            ┌─ JUnit        a test report file
//!   run   ─┴─▶ CiSuite { cases: passed, failed, … } ────┼─ annotations  one per distinct failure
//!                └ trace of the smallest seed           └─ summary      a Markdown page
//! ```
//!
//! Each distinct failure is its own case, named by its fingerprint, so comparing two CI runs
//! separates new bugs from known ones. One case per seed would flood the report, and one per
//! scenario would not show the cause. Some case is failed or undecided if and only if the exit code
//! is nonzero.
//!
//! Limits: only the first failures include a trace; the others have a message and a command.

pub(crate) mod github;
pub(crate) mod junit;
pub(crate) mod provider;
mod publish;
mod rerun;
pub(crate) mod settings;
mod single_run;

use crate::{
    base::{
        table::Table,
        text::{diagnostic::position, plural::plural},
    },
    cli::prelude::*,
    scenario::accounting::{Account, GapKind, NotApplicable, Severity},
    search::{
        fingerprint::Fingerprint,
        floors::CoverageFloor,
        summary::{reproduce_command, sweep_command},
        sweep::SweepResult,
        sweep_stats::{FailureSummary as Group, PropertyStats},
        verdict::{SweepVerdict, verdict},
    },
};
pub(crate) use github::{escape_json, escape_stderr, escape_stdout};
pub(crate) use publish::CiResults;
pub(crate) use rerun::{reload_plan, render_failing_seed};
pub(crate) use single_run::RunSuiteBuilder;
use std::path::PathBuf;

/// Begins the reason of a case that is skipped because its property does not apply.
const NOT_APPLICABLE: &str = "not applicable";

/// The CI results of one variant of a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CiSuite {
    /// The scenario path as given on the command line.
    pub(crate) scenario: String,
    /// The values set by `--vary`, or empty.
    pub(crate) variant: String,
    /// The scenario's title.
    pub(crate) title: String,
    /// A description of the seeds that were run.
    pub(crate) seeds: String,
    /// For a sweep, the number of seeds that failed unexpectedly, and of those that ran.
    pub(crate) failing_seeds: Option<(u64, u64)>,
    pub(crate) cases: Vec<CiCase>,
    /// Remarks that do not affect the exit code.
    pub(crate) warnings: Vec<String>,
}

/// The CI result of one property or one distinct failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CiCase {
    /// A property name, a failure fingerprint, or a label such as `expectation`.
    pub(crate) name: String,
    /// The 1-based line of the scenario that declares the check, or 0 if there is no file.
    pub(crate) line: usize,
    pub(crate) outcome: CiOutcome,
}

/// The outcome of a test case. All variants but `Passed` carry a reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CiOutcome {
    Passed,
    CiFailure(CiFailure),
    /// An error in a file or in the arguments.
    Error(String),
    Undecided(String),
    /// The property was never tested, or the failure is quarantined.
    Skipped(String),
}

/// The details of a failed test case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CiFailure {
    /// A one-line description.
    pub(crate) message: String,
    /// The story of the failing run as plain text; empty if unavailable.
    pub(crate) trace: String,
    /// The command that reproduces the failure.
    pub(crate) reproduce: String,
    /// The directory of saved artifacts, if any.
    pub(crate) artifacts: Option<PathBuf>,
}

/// Renders the story of a property's violation in a seed. Returns an empty string if it is
/// unavailable.
pub(crate) type RenderSeed<'a> = &'a dyn Fn(u64, &str) -> String;

/// Artifact directories by failure fingerprint.
pub(crate) type ArtifactFolders = Table<String, PathBuf>;

impl CiSuite {
    /// Builds the suite of a file that no seed was run for.
    pub(crate) fn without_seeds(file: &str, cases: Vec<CiCase>) -> Self {
        Self {
            scenario: file.to_owned(),
            variant: String::new(),
            title: file.to_owned(),
            seeds: "none".to_owned(),
            failing_seeds: None,
            cases,
            warnings: Vec::new(),
        }
    }

    /// Builds the suite of a sweep. `lines` maps a property to its line in the scenario.
    pub(crate) fn from_sweep(
        head: &SweepHeader,
        swept: &SweepResult,
        lines: &dyn Fn(&str) -> usize,
        render_seed: RenderSeed<'_>,
        artifacts: &ArtifactFolders,
    ) -> Self {
        let verdict = verdict(head, swept);
        let mut cases = Vec::new();
        for property in &head.properties {
            let outcome = property_outcome(head, swept, property, &verdict);
            cases.extend(outcome.map(|outcome| CiCase {
                name: property.clone(),
                line: lines(property),
                outcome,
            }));
        }
        for (fingerprint, group) in &swept.tally.failures {
            let outcome =
                failure_outcome(head, fingerprint, group, &verdict, render_seed, artifacts);
            let line = lines(&fingerprint.property);
            cases.extend(outcome.map(|outcome| CiCase {
                name: fingerprint.to_string(),
                line,
                outcome,
            }));
        }
        let variation = head.variation.iter().map(|(path, value)| format!("{path}={value}"));
        let mut suite = Self {
            scenario: head.scenario.clone(),
            variant: variation.collect::<Vec<_>>().join(" "),
            title: head.title.clone(),
            seeds: head.seeds.to_string(),
            failing_seeds: Some((swept.tally.failing, swept.tally.seeds)),
            cases,
            warnings: Vec::new(),
        };
        suite.add_expectation_case(&verdict, sweep_command(head, swept));
        suite
    }

    /// Adds the warnings and omissions, and the reason for each property that a sweep left unknown.
    pub(crate) fn with_account(mut self, account: &Account) -> Self {
        for gap in &account.gaps {
            if gap.severity == Severity::Inconclusive
                && matches!(gap.kind, GapKind::Model | GapKind::Fault)
            {
                for case in &mut self.cases {
                    if let CiOutcome::Undecided(why) = &mut case.outcome {
                        *why += &format!("; {}", gap.describe());
                    }
                }
            }
            let case = self.cases.iter_mut().find(|case| Some(&case.name) == gap.property.as_ref());
            match (gap.severity, gap.seed, case.map(|case| &mut case.outcome)) {
                // A property that was not exercised has a skipped case.
                (Severity::Warning, ..) if gap.kind != GapKind::Property => {
                    self.warnings.push(gap.describe());
                }
                (_, Some(seed), Some(CiOutcome::Undecided(why))) => {
                    *why += &format!("; seed {seed}: {}", gap.message);
                }
                _ => {}
            }
        }
        for NotApplicable { property, reason } in &account.not_applicable {
            if let Some(case) = self.cases.iter_mut().find(|case| case.name == *property)
                && let CiOutcome::Skipped(why) = &mut case.outcome
            {
                *why = format!("{NOT_APPLICABLE}: {reason}");
            }
        }
        self.warnings.extend(account.longer_run.iter().map(ToString::to_string));
        let omissions = account.shown_omissions(false);
        self.warnings.extend(omissions.map(|omission| format!("left out: {omission}")));
        self
    }

    /// Adds a case if the sweep did not meet its expectation and no existing case shows that.
    fn add_expectation_case(&mut self, verdict: &SweepVerdict, reproduce: String) {
        let Some(why) = verdict.why() else { return };
        if self.cases.iter().any(|case| case.outcome.fails_build()) {
            return;
        }
        let outcome = match verdict {
            SweepVerdict::Undecided(_) => CiOutcome::Undecided(why.to_owned()),
            _ => CiOutcome::CiFailure(CiFailure {
                message: why.to_owned(),
                trace: String::new(),
                reproduce,
                artifacts: None,
            }),
        };
        self.cases.push(CiCase { name: "expectation".to_owned(), line: 1, outcome });
    }
}

impl CiOutcome {
    /// Returns whether this outcome implies a nonzero exit code.
    pub(crate) fn fails_build(&self) -> bool {
        matches!(self, Self::CiFailure(_) | Self::Error(_) | Self::Undecided(_))
    }
}

/// Returns a property's outcome, or `None` if its unexpected failures get their own cases.
fn property_outcome(
    head: &SweepHeader,
    swept: &SweepResult,
    name: &String,
    verdict: &SweepVerdict,
) -> Option<CiOutcome> {
    let tally = &swept.tally;
    let counts = tally.properties.get(name).copied().unwrap_or_default();
    let has_failures =
        head.unexpected(tally).iter().any(|(fingerprint, _)| fingerprint.property == *name);
    if has_failures {
        return None;
    }
    let PropertyStats { exercised, violated, unknown, .. } = counts;
    if head.expect.contains(name) {
        return Some(match verdict.why() {
            Some(why) if violated < head.violated_min => unmet_outcome(verdict, why),
            _ => CiOutcome::Passed,
        });
    }
    if unknown > 0 {
        return Some(CiOutcome::Undecided(format!(
            "{name} is unknown in {unknown}",
            unknown = plural(unknown, "seed")
        )));
    }
    match verdict {
        SweepVerdict::Undecided(why) if verdict.too_seldom() == Some(name.as_str()) => {
            Some(CiOutcome::Undecided(why.clone()))
        }
        _ if exercised == 0 => Some(CiOutcome::Skipped("exercised in no seed".to_owned())),
        _ => Some(CiOutcome::Passed),
    }
}

fn unmet_outcome(verdict: &SweepVerdict, why: &str) -> CiOutcome {
    match verdict {
        SweepVerdict::Undecided(_) => CiOutcome::Undecided(why.to_owned()),
        _ => CiOutcome::CiFailure(CiFailure {
            message: why.to_owned(),
            trace: String::new(),
            reproduce: String::new(),
            artifacts: None,
        }),
    }
}

/// Returns the outcome of a distinct failure, or `None` if the scenario expects it.
fn failure_outcome(
    head: &SweepHeader,
    fingerprint: &Fingerprint,
    group: &Group,
    verdict: &SweepVerdict,
    render_seed: RenderSeed<'_>,
    artifacts: &ArtifactFolders,
) -> Option<CiOutcome> {
    let Group { seeds, smallest, sentence, .. } = group;
    if head.expects(fingerprint) {
        return None;
    }
    let is_severe = matches!(verdict, SweepVerdict::OurBug(_) | SweepVerdict::Diverged(_))
        && fingerprint.is_finding();
    if let Some(known) = head.quarantined(fingerprint).filter(|_| !is_severe) {
        let until = known.until;
        let reason = &known.reason;
        return Some(CiOutcome::Skipped(format!(
            "in quarantine until {until}: {reason} ({seeds}, smallest {smallest}: {sentence})",
            seeds = plural(seeds, "seed")
        )));
    }
    Some(CiOutcome::CiFailure(CiFailure {
        message: format!(
            "{sentence} (in {seeds}, smallest {smallest})",
            seeds = plural(seeds, "seed")
        ),
        trace: render_seed(*smallest, &fingerprint.property),
        reproduce: reproduce_command(head, *smallest),
        artifacts: artifacts.get(&fingerprint.to_string()).cloned(),
    }))
}

/// Returns the line of the check that covers `property`, or 1 if there is none.
pub(crate) fn line_of(plan: &Plan, property: &str) -> usize {
    let covers = |check: &&crate::scenario::plan::ConfiguredCheck| {
        check.properties.iter().any(|known| known.name == property)
    };
    let check = plan.checks.iter().find(covers);
    check.map_or(1, |check| position(&plan.text, check.span().start).0)
}

/// Fails if `--require-exercised` names a property or fault that no scenario has.
pub(crate) fn validate_floors(
    heads: &[&SweepHeader],
    floors: &[CoverageFloor],
) -> Result<(), String> {
    let names = || {
        heads.iter().flat_map(|head| {
            head.properties.iter().chain(head.rules.iter().map(|(id, _)| id)).map(String::as_str)
        })
    };
    for floor in floors {
        let Some(name) = floor.subject() else { continue };
        if !names().any(|known| known == name) {
            let near = crate::base::text::diagnostic::suggest(name, names());
            let near = near.map_or_else(String::new, |near| format!(", did you mean `{near}`?"));
            return Err(format!(
                "--require-exercised {floor}: no scenario here has a property or fault `{name}`{near}"
            ));
        }
    }
    Ok(())
}

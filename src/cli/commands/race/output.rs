//! The output of `race`: text, JSON, and the suite of the CI reports.
//!
//! All three are built from the same sentences, so a pipeline shows what the terminal does.

use super::{Finding, Report};
use crate::{
    base::text::{
        diagnostic::position,
        plural::plural,
        sanitize::sanitize,
        wrap::{LABEL_WIDTH, labelled},
    },
    checkers::serial::{self, ALL_OR_NOTHING, CHECK, Explanation, IGNORED_BY_DEFAULT},
    cli::{
        prelude::*,
        support::ci::{CiCase, CiFailure, CiOutcome, CiSuite, line_of},
    },
    search::race::Stage,
    vocabulary::blueprint::actions::{Action, ActionKind, RowAccess},
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The number of names or reasons that a line lists.
const LISTED_MAX: usize = 8;

fn listed(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> Option<String> {
    let mut items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if LISTED_MAX < items.len() {
        let more = items.split_off(LISTED_MAX).len();
        items.push(format!("and {more} more"));
    }
    (!items.is_empty()).then(|| items.join(separator))
}

fn stage_name(stage: Stage) -> (&'static str, &'static str) {
    match stage {
        Stage::Holds => ("holds", "with a hold"),
        Stage::Crashes => ("crashes", "with a crash"),
        Stage::LaterStates => ("later_states", "from later states"),
        Stage::Triples => ("triples", "with three actors"),
    }
}

/// Formats counts as `30 schedules: 24 with a hold, 6 with a crash`.
fn describe_counts(counts: &BTreeMap<Stage, u64>) -> String {
    let total = plural(counts.values().sum::<u64>(), "schedule");
    let parts = counts.iter().map(|(stage, count)| format!("{count} {}", stage_name(*stage).1));
    listed(parts, ", ").map_or_else(|| total.clone(), |parts| format!("{total} ({parts})"))
}

fn reads_standby(action: &Action) -> bool {
    matches!(
        action.kind,
        ActionKind::OnStandby | ActionKind::Row { access: RowAccess::StandbyRead, .. }
    )
}

/// Divides findings into those of one schedule each, in the order of their worst.
fn by_schedule(findings: &[Finding]) -> Vec<Vec<&Finding>> {
    let mut groups: Vec<Vec<&Finding>> = Vec::new();
    for finding in findings {
        match groups.iter_mut().find(|group| group[0].case == finding.case) {
            Some(group) => group.push(finding),
            None => groups.push(vec![finding]),
        }
    }
    groups
}

impl Report<'_> {
    /// Tells the findings of one schedule as one, with the story of the worst.
    fn finding_text(&self, findings: &[&Finding]) -> String {
        let worst = findings[0];
        let label = if worst.is_warning { "warning" } else { "VIOLATED" };
        let mut text = labelled(label, &worst.headline());
        let others = findings[1..].iter().map(|finding| finding.headline());
        for further in worst.further().iter().cloned().chain(others) {
            text += &labelled("also", &further);
        }
        text.extend(worst.damage().map(|damage| labelled("damage", damage)));
        text += &labelled("actors", &worst.actors(self.bench).join("; "));
        text.extend(worst.steps().iter().map(|line| format!("  {line}\n")));

        if let Some(repair) = worst.cause.explanation.as_ref().and_then(Explanation::repair) {
            text += &labelled("repair", &format!("usually: {repair}"));
        }
        for acceptance in findings.iter().filter_map(|finding| finding.cause.acceptance.as_ref()) {
            text += &labelled(
                "accept",
                &format!("if this is intended, add `race: ({acceptance})` to `System`"),
            );
        }
        text + &format!("{:LABEL_WIDTH$}{}\n", "again", self.arguments.command(&worst.case))
    }

    /// Lists the ignored names. Those of the default count only if the system has such a table.
    fn ignored(&self) -> Vec<&str> {
        let system = self.bench.system();
        let by_default = IGNORED_BY_DEFAULT
            .into_iter()
            .filter(|name| system.table_shape((*name).into()).is_some());
        system.race.settings.ignore.iter().map(String::as_str).chain(by_default).collect()
    }

    /// Lists what the scenario has and no schedule has tested.
    fn left_out(&self) -> Vec<String> {
        let mut left_out = Vec::new();
        let system = self.plan.catalog.blueprint().expect("only a system is raced");
        if !self.plan.setup.rules.is_empty()
            || self.plan.setup.chaos.is_some()
            || !system.restores.is_empty()
        {
            left_out.push("the scenario's faults".to_owned());
        }
        if !system.architecture.deploys.is_empty() {
            left_out.push("the versions before its deploys".to_owned());
        }
        if let Some(handlers) = listed(self.bench.uncalled_handlers(), ", ") {
            left_out.push(format!("{handlers}, which the workload never reaches"));
        }
        if let Some(properties) = listed(&self.result.inapplicable, ", ") {
            left_out.push(format!(
                "{properties}, wherever the same requests violate it one at a time too"
            ));
        }
        if let Some(properties) = listed(&self.result.rushed, ", ") {
            left_out.push(format!("{properties}, whose deadline a hold alone can exceed"));
        }
        left_out
    }

    /// Lists what the schedules have not compared, although it could hide a race of these actors.
    fn uncompared(&self) -> Vec<String> {
        let system = self.bench.system();
        let mut uncompared: Vec<String> = self.result.caveats.uncompared.iter().cloned().collect();
        if system.code.actions.iter().any(reads_standby) {
            uncompared
                .push("the reads of a standby that lags, which `sweep --chaos` tries".to_owned());
        }
        if let Some(handlers) = listed(system.uncompared_cache_readers(), ", ") {
            uncompared.push(format!(
                "the cached values that {handlers} returned, until `ignore` has all that it writes"
            ));
        }
        let operations = system.race.operations.iter().filter(|_| !system.code.has_program());
        let unspecified = operations.filter(|it| it.parameters.is_empty()).map(|it| it.name);
        if let Some(operations) = listed(unspecified, ", ") {
            uncompared.push(format!(
                "in calls of {operations}, the selected fields that other actions use too, until \
                 `parameters` lists them"
            ));
        }
        uncompared
    }

    fn untried(&self) -> Option<String> {
        let result = &self.result;
        let schedules = (!result.untried.is_empty()).then(|| describe_counts(&result.untried));
        let states =
            (0 < result.unexamined_states).then(|| plural(result.unexamined_states, "later state"));
        let untried = listed(schedules.into_iter().chain(states), " and ")?;
        Some(match result.is_stopped {
            true => format!("at least {untried}, because the search was stopped"),
            false => format!("{untried}; raise `--budget` above {}", self.budget),
        })
    }

    fn conclusion(&self) -> (&'static str, String) {
        let schedules = by_schedule(&self.findings);
        let of_crashes = schedules.iter().filter(|findings| findings[0].is_warning).count();
        let failures = schedules.len() - of_crashes;
        let mut and_warnings = String::new();
        if !self.suspicions.is_empty() {
            let count = by_schedule(&self.suspicions).len();
            and_warnings +=
                &format!(", and {} about what the actors did", plural(count, "warning"));
        }
        if 0 < of_crashes {
            and_warnings += &format!(
                ", and {} about crashes; `race: (crashes: Fail)` makes those fail",
                plural(of_crashes, "warning")
            );
        }
        match self.exit_code() {
            Code::AsExpected => {
                let limit = "Code that is wrong even one request at a time passes too";
                ("holds", format!("found no race{and_warnings}. {limit}."))
            }
            Code::NothingToRun => {
                ("undecided", "the workload sends no request, and no timer ticks".to_owned())
            }
            Code::Inconclusive => (
                "undecided",
                listed(&self.result.doubts, "; ")
                    .unwrap_or("the search was interrupted".to_owned()),
            ),
            _ => (
                "failed",
                format!(
                    "{}{and_warnings}; `--output FILE` saves one for `why`",
                    plural(failures, "finding")
                ),
            ),
        }
    }

    pub(super) fn text(&self) -> String {
        let result = &self.result;
        let mut text = format!(
            "{}: concurrent requests against their serial orders\n\n",
            sanitize(&self.plan.title)
        );
        for findings in by_schedule(&self.findings).iter().chain(&by_schedule(&self.suspicions)) {
            text += &self.finding_text(findings);
            text += "\n";
        }

        let (verdict, conclusion) = self.conclusion();
        let mut tried = format!(
            "{}, from {}, in {}",
            describe_counts(&result.tried),
            plural(result.participants, "distinct actor"),
            plural(result.runs, "run")
        );
        if 0 < self.report_runs {
            tried += &format!(" and {} more for this report", self.report_runs);
        }
        let doubts = result.doubts.iter().filter(|_| verdict != "undecided");
        let excused = listed(&result.caveats.excused, ", ").map(|requests| {
            format!(
                "requests that were turned away, although no serial order does that: {requests}"
            )
        });
        let uncompared = listed(self.uncompared(), "; ").filter(|_| verdict == "holds");
        let label = match verdict {
            "holds" => "PASS",
            "failed" => "FAIL",
            _ => "UNDECIDED",
        };
        let lines = [
            (label, Some(conclusion)),
            ("tried", Some(tried)),
            ("untried", self.untried()),
            ("unchecked", uncompared),
            ("ignored", listed(self.ignored(), ", ")),
            ("allowed", listed(&self.bench.system().race.settings.allow, "; ")),
            ("excused", excused),
            ("left out", listed(self.left_out(), "; ")),
            ("unknown", listed(doubts.chain(&result.remarks), "; ")),
        ];
        text.extend(lines.iter().filter_map(|(label, line)| Some(labelled(label, line.as_ref()?))));
        text
    }

    pub(super) fn json(&self) -> Value {
        let result = &self.result;
        let counts = |counts: &BTreeMap<Stage, u64>| -> Value {
            counts.iter().map(|(stage, count)| (stage_name(*stage).0, *count)).collect()
        };
        let findings = |findings: &[Finding]| -> Vec<Value> {
            findings.iter().map(|finding| finding.json(self.bench, self.arguments)).collect()
        };
        // Releases had all of these in one list.
        let left_out = [self.left_out(), self.uncompared()].concat();
        json!({
            "schema": "splitbrain.race/1",
            "type": "race",
            "scenario": self.arguments.path.display().to_string(),
            "verdict": self.conclusion().0,
            "findings": findings(&self.findings),
            "warnings": findings(&self.suspicions),
            "actors": result.participants,
            "runs": result.runs,
            "report_runs": self.report_runs,
            "budget": self.budget,
            "stopped": result.is_stopped,
            "equivalent": result.equivalent,
            "tried": counts(&result.tried),
            "untried": counts(&result.untried),
            "unexamined_states": result.unexamined_states,
            "masked": result.caveats.masked,
            "uncompared": self.uncompared(),
            "stale_reads": result.caveats.stale_reads,
            "ignored": self.ignored(),
            "allowed": self.bench.system().race.settings.allow,
            "excused": result.caveats.excused,
            "raised": result.raised,
            "left_out": left_out,
            "doubts": result.doubts,
            "remarks": result.remarks,
        })
    }

    /// Has a case for each failure, and for each property that has none.
    pub(super) fn suite(&self) -> CiSuite {
        let (warnings, failures): (Vec<&Finding>, Vec<&Finding>) =
            self.findings.iter().partition(|it| it.is_warning);
        let failed = |finding: &&Finding| CiCase {
            name: format!("{}: {}", finding.cause.property, finding.cause.subjects.join(", ")),
            line: self.line_of(finding),
            outcome: CiOutcome::CiFailure(CiFailure {
                message: finding.message(),
                trace: finding.steps().join("\n"),
                reproduce: self.arguments.command(&finding.case),
                artifacts: None,
            }),
        };
        let mut cases: Vec<CiCase> = failures.iter().map(failed).collect();

        let (_, conclusion) = self.conclusion();
        for property in serial::ENTRY.properties.iter().map(|property| property.name) {
            let is_of = |finding: &&Finding| finding.cause.property == property;
            let outcome = match self.exit_code() {
                _ if failures.iter().any(is_of) => continue,
                _ if property == CHECK && self.bench.system().race.settings.check.is_none() => {
                    continue;
                }
                _ if warnings.iter().any(is_of) => {
                    CiOutcome::Skipped("violated, which is only a warning".to_owned())
                }
                _ if property == ALL_OR_NOTHING
                    && !self.result.tried.contains_key(&Stage::Crashes) =>
                {
                    CiOutcome::Skipped("no crash was tried".to_owned())
                }
                Code::AsExpected | Code::NotAsExpected => CiOutcome::Passed,
                _ if property == ALL_OR_NOTHING => CiOutcome::Skipped(conclusion.clone()),
                _ => CiOutcome::Undecided(conclusion.clone()),
            };
            cases.push(CiCase { name: property.to_owned(), line: 1, outcome });
        }

        let warning = |it: &Finding| {
            format!("{}: {}; {}", it.cause.property, it.message(), self.arguments.command(&it.case))
        };
        let untried = self.untried().map(|untried| format!("untried: {untried}"));
        CiSuite {
            scenario: self.arguments.path.display().to_string(),
            variant: String::new(),
            title: self.plan.title.clone(),
            seeds: plural(self.result.tried.values().sum::<u64>(), "schedule"),
            failing_seeds: None,
            cases,
            warnings: warnings
                .into_iter()
                .chain(&self.suspicions)
                .map(warning)
                .chain(untried)
                .collect(),
        }
    }

    /// Returns the line of a violated check of the scenario, or else that of the interrupted handler.
    fn line_of(&self, finding: &Finding) -> usize {
        let point = finding.case.interference.points().next();
        let mut handlers =
            self.plan.catalog.blueprint().into_iter().flat_map(|system| &system.code.handlers);
        match handlers.find(|handler| point.is_some_and(|point| point.handler == handler.name)) {
            Some(handler) if serial::is_property(finding.cause.property) => {
                position(&self.plan.text, handler.span.start).0
            }
            _ => line_of(self.plan, finding.cause.property),
        }
    }
}

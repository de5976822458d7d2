//! The short forms of a sweep's summary: a screen that says each thing once, and a single line.
//!
//! ```text
//!   title · the story of one failing seed · PASS, FAIL or UNDECIDED · checks · n/a · faults · bound
//!   PASS      quorum/swarm.ron: 3 properties hold in 1000 seeds · n/a: staleness.time
//! ```
//!
//! The counts of each property, the checksum and the reruns are on the full screen.

use super::{SummaryWriter, ToldStory, failure_groups};
use crate::{
    base::text::{
        plural::{join_with_and, plural},
        sanitize::sanitize,
    },
    scenario::{
        accounting::{Account, GapKind, Severity},
        plan::NO_CHECKS_TEXT,
    },
    search::{
        exemptions::Exemptions,
        prelude::*,
        sweep::{SweepResult, SweepStopReason},
        sweep_account::Bound,
        sweep_stats::PropertyStats,
        verdict::{SweepVerdict, verdict},
    },
};

/// Formats a sweep that met its expectation as one line. `name` identifies its scenario.
pub(crate) fn render_line(
    name: &str,
    (header, result): (&SweepHeader, &SweepResult),
    account: &Account,
) -> String {
    let mut writer = SummaryWriter::new(header, result);
    let stats = &result.tally;
    let seeds = plural(stats.seeds, "seed");
    let is_violated = |property: &&String| writer.counts(property).violated > 0;
    let violated: Vec<&String> = header.properties.iter().filter(is_violated).collect();
    let mut parts = vec![match header.expect.is_empty() || violated.is_empty() {
        true => format!("{} in {seeds}", writer.describe_holding(false)),
        false => format!("violates {}, as expected ({seeds})", join_with_and(&violated)),
    }];

    let inapplicable: Vec<&str> = account.not_applicable.iter().map(|it| &*it.property).collect();
    if !inapplicable.is_empty() {
        parts.push(format!("n/a: {}", inapplicable.join(", ")));
    }
    let omitted: Vec<&str> = account.omitted_steps.iter().map(|step| step.name).collect();
    if !omitted.is_empty() {
        parts.push(format!("omits {}", join_with_and(&omitted)));
    }
    let quarantined = stats.failures.keys().filter(|it| header.quarantined(it).is_some()).count();
    if quarantined > 0 {
        parts.push(format!("{} in quarantine", plural(quarantined, "failure")));
    }
    // The warnings about the scenario's text and about a traced program are on standard error.
    let warnings = account.gaps.iter().filter(|gap| gap.severity == Severity::Warning);
    if let count @ 1.. =
        warnings.filter(|gap| !matches!(gap.kind, GapKind::Scenario | GapKind::Program)).count()
    {
        parts.push(format!("{}, see --verbose", plural(count, "warning")));
    }
    if result.ending == SweepStopReason::TimeLimit {
        parts.push("stopped at the time limit".to_owned());
    }
    writer.line("PASS", &format!("{}: {}", sanitize(name), parts.join(" · ")));
    writer.out
}

impl SummaryWriter<'_> {
    /// Writes all of the brief screen but its title.
    pub(super) fn brief(&mut self, account: &Account, story: Option<&ToldStory>) {
        let verdict = verdict(self.header, self.result);
        let is_pass = verdict == SweepVerdict::AsExpected;
        if let Some(story) = story {
            self.out += &story.text;
        }
        self.verdict(&verdict, account, story);
        self.missing_violations(account);
        self.guard(account);
        self.not_applicable(account);
        if let Some(model) = &account.model {
            self.model(model, false);
        }
        if is_pass && story.is_none() {
            self.fault_shares(account, false);
            self.observations();
        }
        self.seed_kinds();
        self.idle_faults();
        self.known_failures();
        if is_pass && self.result.tally.seeds > 0 && !self.header.properties.is_empty() {
            let bound = Bound::of(self.header, &self.result.tally);
            self.paragraph("bound", "", &bound.describe(self.verb_of_failure()));
        }
        self.ending();
        let has_advice = self.seed_to_reproduce(account).is_none();
        self.gaps(account, &|gap| {
            // The verdict or the advice has already said that no seed exercised the property.
            let is_about = |property: &str| gap.property.as_deref() == Some(property);
            gap.kind == GapKind::Seeds && verdict.too_seldom().is_some() && gap.property.is_some()
                || has_advice && account.impossible.iter().any(|it| is_about(&it.property))
        });
        self.omissions(account, false);
        self.met_expectation();
        self.next_command(account);
    }

    /// Writes the verdict. Where failures decide it, their list takes the place of a sentence.
    fn verdict(&mut self, verdict: &SweepVerdict, account: &Account, story: Option<&ToldStory>) {
        let header = self.header;
        let has_failures = !failure_groups(header, self.result).is_empty();
        let (label, sentence) = match verdict {
            SweepVerdict::AsExpected if !header.expect.is_empty() && has_failures => ("PASS", None),
            SweepVerdict::AsExpected => ("PASS", Some(self.describe_pass(account))),
            SweepVerdict::Undecided(why) => ("UNDECIDED", Some(why.clone())),
            _ if !header.unexpected(&self.result.tally).is_empty() => ("FAIL", None),
            _ => ("FAIL", verdict.why().map(str::to_owned)),
        };
        match &sentence {
            Some(sentence) => {
                self.paragraph(label, "", sentence);
                self.failure_list("failures", story);
            }
            None => self.failure_list(label, story),
        }

        let has_counted = *verdict == SweepVerdict::AsExpected && sentence.is_some();
        if !has_counted && self.holding() > 0 {
            let holding = self.describe_holding(true);
            self.line("checks", &format!("{holding} · --verbose shows all"));
        }
    }

    fn describe_pass(&self, account: &Account) -> String {
        let mut text = self.describe_holding(false);
        let is_unexercised = |property: &&String| {
            self.counts(property).exercised == 0 && !account.is_not_applicable(property)
        };
        let unexercised: Vec<&String> =
            self.header.properties.iter().filter(is_unexercised).collect();
        if self.header.slice.of > 1 {
            text += ", as far as this shard can tell";
        }
        let exemptions = Exemptions::of(self.header, &self.result.tally);
        if unexercised.iter().any(|property| exemptions.guards_another(property)) {
            // The statistics count a property that a guard ignores as not exercised.
            text += &format!("; ignored or not exercised: {}", join_with_and(&unexercised));
        } else if !unexercised.is_empty() {
            text += &format!("; no seed exercised {}", join_with_and(&unexercised));
        }
        text
    }

    fn describe_holding(&self, are_others: bool) -> String {
        let other = if are_others { "other " } else { "" };
        match self.holding() {
            _ if self.header.properties.is_empty() => format!("checked {NO_CHECKS_TEXT}"),
            1 => format!("1 {other}property holds"),
            count => format!("{count} {other}properties hold"),
        }
    }

    /// Counts the properties that were exercised, and never violated or unknown.
    fn holding(&self) -> usize {
        let holds = |it: PropertyStats| it.exercised > 0 && it.violated + it.unknown == 0;
        self.header.properties.iter().filter(|property| holds(self.counts(property))).count()
    }
}

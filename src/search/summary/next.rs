//! Suggests the command to run after a sweep.
//!
//! ```text
//!   a failure or an unknown verdict ──▶ run     undecided ──▶ explain     a pass ──▶ race or aimed chaos
//! ```

use super::{
    SummaryWriter, override_flag, program_flags, reproduce_command, shell_quote_path, sweep_command,
};
use crate::{
    scenario::{
        accounting::{Account, Gap, GapKind, NextSearch, NotApplicable, Severity},
        chaos,
    },
    search::{
        sweep::SweepHeader,
        verdict::{SweepVerdict, illustrating_seed, verdict},
    },
};

/// Returns the command that searches the scenario of a sweep in another way.
pub(super) fn search_command(header: &SweepHeader, search: NextSearch) -> String {
    let scenario = shell_quote_path(&header.scenario);
    let mut command = match search {
        NextSearch::Race => format!("splitbrain race {scenario}"),
        NextSearch::AimedChaos => format!("splitbrain sweep {scenario} {}", chaos::AIMED_FLAG),
    };
    let is_about_chaos = |path: &str| chaos::is_flag(path) || path.starts_with("chaos.");
    let sets =
        header.sets.iter().chain(&header.variation).filter(|(path, _)| !is_about_chaos(path));
    command.extend(sets.map(|set| override_flag("--set", set)));
    command + &program_flags()
}

impl SummaryWriter<'_> {
    /// Returns a seed that shows a failure, or why there is no verdict.
    pub(super) fn seed_to_reproduce(&self, account: &Account) -> Option<u64> {
        let unknown = account.gaps.iter().filter(|gap| gap.severity == Severity::Inconclusive);
        let first = self.header.seeds.block(0).next().map(|seed| seed.0);
        let seed_of = |gap: &Gap| if gap.kind == GapKind::Model { first } else { gap.seed };
        let failing = illustrating_seed(self.header, &self.result.tally);
        failing.or_else(|| unknown.filter_map(seed_of).min())
    }

    /// Writes the suggested next command, unwrapped so that it can be copied.
    pub(super) fn next_command(&mut self, account: &Account) {
        if let Some((_, command)) = self.header.explored_violation() {
            return self.line("next", command);
        }
        let command = match self.seed_to_reproduce(account) {
            Some(seed) => reproduce_command(self.header, seed),
            None if matches!(verdict(self.header, self.result), SweepVerdict::Undecided(_)) => {
                self.undecided(account)
            }
            None => match account.not_tried.next {
                Some(search) => search_command(self.header, search),
                None => return,
            },
        };
        self.line("next", &command);
    }

    /// Writes advice for an inconclusive sweep, and returns the command to suggest.
    fn undecided(&mut self, account: &Account) -> String {
        let verdict = verdict(self.header, self.result);
        let undercovered =
            verdict.too_seldom().filter(|name| self.header.properties.iter().any(|p| p == name));
        let Some(property) = undercovered else {
            return sweep_command(self.header, self.result);
        };
        if let Some((_, line)) = account.unexercised_guard.as_ref().filter(|it| it.0 == property) {
            let advice = "run more seeds with `-n`. If the repair has removed what exercised the \
                          property, give the guard this line; a violation still fails it";
            self.paragraph("advice", "", advice);
            self.line("", &format!("`{line}`"));
            return format!("splitbrain explain {property}");
        }
        let repair = account.selections.iter().find(|(own, _)| *own == property).map(|it| &it.1);
        if account.impossible.iter().any(|it| it.property == property) {
            let reasons = NotApplicable::lines(&account.impossible).join("; ");
            let advice = format!(
                "More seeds cannot help: add what is missing to the scenario, or {}",
                repair.map_or("stop asking for it", String::as_str)
            );
            self.paragraph("advice", "", &format!("{reasons}. {advice}"));
            return format!("splitbrain explain {property}");
        }

        let mut text =
            "run more seeds with `-n`, or change the scenario to exercise this property; \
             the next command says what exercises it"
                .to_owned();
        if let Some(repair) = repair {
            text += &format!(". If the design cannot exercise it, {repair}");
        }
        self.paragraph("advice", "", &text);
        format!("splitbrain explain {property}")
    }
}

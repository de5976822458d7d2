//! The result of `why` as JSON: every experiment, with its command.
//!
//! Fields are only added. For compatibility, `causes` also lists the candidate fixes.

use super::{Report, commands::without_original};
use crate::engine::api::guarantees::Exception;
use crate::search::why::{
    Baseline, Change, CommandResult, CounterfactualKind, CounterfactualOutcome, Evidence,
    Experiment, Explanation, FixStatus, FixValidation, NearBaseline, RateEffect, Rates, Scope,
    Seeds,
};
use serde_json::{Value, json};

impl Report<'_> {
    pub(crate) fn json(&self) -> Value {
        let Explanation { causes, candidates, baseline, untried, spent, .. } = &self.explanation;
        let experiments = causes.iter().chain(candidates).map(|one| self.experiment_json(one));
        let baseline = baseline.as_ref().map(|Baseline { seeds, failing, .. }| {
            let swept = Seeds::UpTo(*seeds);
            let command =
                self.commands.line(swept, without_original(self.failing.plan, swept).as_slice());
            json!({ "seeds": seeds, "failing": failing.len(), "command": command })
        });
        let near = self.explanation.near.map(|NearBaseline { runs, failing, .. }| {
            let seeds = Seeds::UpTo(runs);
            let result = CommandResult::Violated;
            let evidence = Evidence { scope: Scope::Near, seeds, sets: Vec::new(), result };
            let command = self.repeat_in_guard(&[], &evidence).line;
            json!({ "runs": runs, "failing": failing, "command": command })
        });
        let repair = self.explanation.best_repair().map(|(fix, confirmation)| {
            let Change { description, sets, .. } = &fix.change;
            json!({
                "change": description,
                "sets": sets,
                "diff": self.diff(fix).join("\n"),
                "limit": (confirmation.status == FixStatus::Limit).then_some(&confirmation.reason),
            })
        });
        json!({
            "schema": "splitbrain.event/1",
            "type": "why",
            "scenario": self.path,
            "seed": self.seed().to_string(),
            "fingerprint": self.failing.target.to_string(),
            "causes": experiments.collect::<Vec<_>>(),
            "baseline": baseline,
            "near": near,
            "too_rare": self.explanation.too_rare().is_some(),
            "untried": untried,
            "unvaried": self.explanation.unvaried,
            "spent": spent,
            "repair": repair,
        })
    }

    fn experiment_json(&self, experiment: &Experiment) -> Value {
        let Experiment { change, outcome, observation, confirmation, rates } = experiment;
        let kind = match change.kind {
            CounterfactualKind::Without => "without",
            CounterfactualKind::Shorter => "shorter",
            CounterfactualKind::Restored => "restored",
            CounterfactualKind::Setting => "setting",
        };
        let outcome = match outcome {
            CounterfactualOutcome::Holds => "holds",
            CounterfactualOutcome::StillViolated => "still_violated",
            CounterfactualOutcome::Otherwise(_) => "otherwise",
        };
        let command = self.command(experiment);
        json!({
            "change": change.description,
            "kind": kind,
            "outcome": outcome,
            "how": self.how(experiment),
            "failures": observation.failures,
            "sets": change.sets,
            "command": command.line,
            "exit_code": command.exit_code,
            "rate": rates.map(rates_json),
            "fix": confirmation.as_ref().map(|it| self.fix_json(experiment, it)),
        })
    }

    fn fix_json(&self, experiment: &Experiment, fix: &FixValidation) -> Value {
        let status = match fix.status {
            FixStatus::Fixes => "fixes",
            FixStatus::Limit => "limit",
            FixStatus::Unconfirmed => "unconfirmed",
            FixStatus::Mitigation | FixStatus::Rarer => "rarer",
            FixStatus::OnlyThisSeed => "only_this_seed",
            FixStatus::Rejected => "rejected",
        };
        let seeds = if let Seeds::UpTo(seeds) = fix.evidence.seeds { Some(seeds) } else { None };
        let command = self.repeat(experiment, &fix.evidence);
        json!({
            "status": status,
            "mitigation": fix.status == FixStatus::Mitigation,
            "reason": fix.reason,
            "seeds": seeds,
            "command": command.line,
            "exit_code": command.exit_code,
            "varied_runs": fix.varied_runs,
            "near_command": fix.near.as_ref().map(|it| self.repeat(experiment, it).line),
            "exceptions": fix.exceptions.iter().map(exception_json).collect::<Vec<_>>(),
            "load_runs": fix.load_runs,
            "chaos_runs": fix.chaos_runs,
            "chaos_failure": fix.chaos_failure.as_ref().map(|it| self.repeat(experiment, it).line),
        })
    }
}

fn exception_json(exception: &Exception) -> Value {
    json!({ "condition": exception.condition(), "why": exception.why })
}

fn rates_json(rates: Rates) -> Value {
    let effect = match rates.effect() {
        RateEffect::Lower => "lower",
        RateEffect::NotLower => "not_lower",
        RateEffect::Unknown => "unknown",
    };
    json!({
        "seeds": rates.seeds,
        "failing": rates.changed,
        "failing_unchanged": rates.unchanged,
        "effect": effect,
    })
}

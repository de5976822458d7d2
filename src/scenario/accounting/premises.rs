//! Finds the properties that do not apply to a scenario, because it rules out what they need.
//!
//! ```text
//!   needs a restart, and no fault restarts a node ──────────┐
//!   the protocol's settings never reach it ─────────────────┼──▶ not applicable: a sweep passes
//!   needs a run without faults, and every run has one ──────┤    although no seed exercised it
//!   a fixed list of requests and faults does not reach it ──┘
//! ```
//!
//! Such a property is still checked. If a run exercises it after all, it is an ordinary property.
//! A property that could be exercised and was not leaves a sweep inconclusive, and so does one that
//! the user asks for by name, or a check of which no property applies.
//!
//! Limits: a checker's premise is about the whole scenario, so a crash of any node satisfies "needs a
//! restart". Only the protocol can say that a property needs the restart of a certain node.

use crate::{
    base::order::CollectTree as _,
    checkers::{Premise, selection::ONLY},
    engine::{
        api::guarantees::{ScenarioInputs, UnreachableProperty},
        faults::{
            FaultAction, FaultClass, FaultCondition, FaultRule, Swarm, script::ScriptFallback,
        },
    },
    scenario::{
        plan::{ConfiguredCheck, Plan},
        prelude::*,
        run::{RuleReport, Run},
    },
};
use serde::Serialize;
use std::collections::BTreeMap;

/// A random fault that is injected this often in a run spares about one seed in 500 million, so no
/// sweep can be expected to find a run without it.
const CERTAIN_INJECTIONS: u64 = 20;

/// The built-in checks that are of use even if none of their properties applies. The first two can
/// still be violated, and the last measures staleness.
const USEFUL_WITHOUT_PREMISE: [&str; 3] = ["Durability", "NoBlocking", "Staleness"];

const NEEDS_NO_FAULT: &str = "it applies only to runs without faults";
const NEEDS_QUIET_TAIL: &str =
    "it needs `run.quiet_tail`, a period without faults at the end, such as \"2s\"";

/// A property that a scenario may rule out.
#[derive(Clone, Debug)]
pub(crate) struct Exemption {
    pub(crate) property: &'static str,
    pub(crate) reason: String,
    pub(crate) proof: Proof,
    /// Whether the scenario asks for the property by name, so that a sweep must exercise it anyway.
    pub(crate) is_named: bool,
}

/// What shows that a scenario rules a property out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Proof {
    /// The scenario's text.
    Text,
    /// A sweep in which no seed exercised the property. The text gives no cause to expect one.
    Sweep,
    /// A fault that affected every run, and was injected this often per run.
    Fault { id: String, injections_min: u64 },
}

/// A property that does not apply, as reports list it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct NotApplicable {
    pub(crate) property: String,
    pub(crate) reason: String,
}

impl NotApplicable {
    /// Returns the properties that a run could not exercise, and that its scenario does not name.
    pub(crate) fn of_run(plan: &Plan, run: &Run) -> Vec<Self> {
        let exemptions = plan.exemptions_of_run(&run.rules, &run.judgements);
        exemptions.iter().filter(|exemption| !exemption.is_named).map(Self::from).collect()
    }

    /// Returns the name of a verdict and its explanation, given the result of [`Self::of_run`].
    pub(crate) fn verdict_of(result: &CheckResult, all: &[Self]) -> (&'static str, String) {
        match all.iter().find(|it| it.property == result.property) {
            Some(exempt) => ("not_applicable", exempt.reason.clone()),
            None => (result.verdict.word(), result.remark()),
        }
    }

    /// Returns one line for each reason, which names its properties.
    pub(crate) fn lines(all: &[Self]) -> Vec<String> {
        let mut groups: Vec<(&str, Vec<&str>)> = Vec::new();
        for Self { property, reason } in all {
            match groups.iter_mut().find(|(known, _)| known == reason) {
                Some((_, properties)) => properties.push(property),
                None => groups.push((reason, vec![property])),
            }
        }
        groups.iter().map(|(reason, names)| format!("{}: {reason}", names.join(", "))).collect()
    }
}

impl From<&Exemption> for NotApplicable {
    fn from(exemption: &Exemption) -> Self {
        Self { property: exemption.property.to_owned(), reason: exemption.reason.clone() }
    }
}

impl Plan {
    fn unreachable_properties(&self) -> Vec<UnreachableProperty> {
        let has_faults = !self.setup.rules.is_empty();
        let requests = &self.setup.workload.asks();
        let restarted = &self.restarted_nodes();
        self.configured.unreachable_properties(&ScenarioInputs { has_faults, requests, restarted })
    }

    /// Returns whether the protocol's settings keep every run from exercising a property.
    #[doc(hidden)]
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn rules_out(&self, property: &str) -> bool {
        self.unreachable_properties().iter().any(|it| it.is_certain && it.property == property)
    }

    /// Returns the exemptions of all properties, in the scenario's order. A property may have
    /// several, of which one suffices.
    pub(crate) fn exemptions(&self) -> Vec<Exemption> {
        let unreachable = self.unreachable_properties();
        let mut all = Vec::new();
        for (check, checker) in self.checks.iter().zip(self.checkers()) {
            if check.gaps.inapplicable.is_some() {
                continue;
            }
            for property in check.properties.iter().map(|info| info.name) {
                let mut found = Vec::new();
                for (_, reason) in check.gaps.unrequested.iter().filter(|it| it.0 == property) {
                    found.push((reason.clone(), Proof::Text));
                }
                for premise in checker.premises(property) {
                    found.extend(self.objections_to(*premise));
                }
                for one in unreachable.iter().filter(|it| it.property == property) {
                    let proof = if one.is_certain { Proof::Text } else { Proof::Sweep };
                    found.push((one.reason.to_owned(), proof));
                }
                if self.may_miss_in_fixed_case(check, checker.as_ref(), property) {
                    let reason = "not reached by this scenario's fixed requests and faults";
                    found.push((reason.to_owned(), Proof::Sweep));
                }

                let is_named = check.node.field(&self.text, ONLY).is_some()
                    || self.expect.violations().contains(&property);
                let exemption = |(reason, proof)| Exemption { property, reason, proof, is_named };
                all.extend(found.into_iter().map(exemption));
            }
        }
        all
    }

    /// Returns the groups of properties of which a sweep must exercise at least one, although each
    /// has an exemption: those of one check, and those of the whole scenario.
    pub(crate) fn wholly_exempt(&self, exemptions: &[Exemption]) -> Vec<Vec<&'static str>> {
        let names = |check: &ConfiguredCheck| check.properties.iter().map(|it| it.name).collect();
        let needs_premise = |check: &&ConfiguredCheck| {
            !(check.gaps.is_built_in && USEFUL_WITHOUT_PREMISE.contains(&check.name))
        };
        let mut groups: Vec<Vec<_>> = self.checks.iter().filter(needs_premise).map(names).collect();
        groups.push(self.checks.iter().flat_map(names).collect());
        groups.dedup();

        let is_exempt = |name: &&str| exemptions.iter().any(|it| it.property == *name);
        groups.retain(|group| !group.is_empty() && group.iter().all(is_exempt));
        groups
    }

    /// Returns the exemptions that one run establishes, for the properties that it did not exercise.
    pub(crate) fn exemptions_of_run(
        &self,
        rules: &[RuleReport],
        results: &[CheckResult],
    ) -> Vec<Exemption> {
        let is_unexercised = |property| {
            results.iter().any(|it| it.property == property && it.verdict == Verdict::NotExercised)
        };
        // Each fault rule may have an exemption, and a scenario can have thousands of rules.
        let rules = RuleReport::merge_parts(rules);
        let effective = rules.iter().filter(|rule| 0 < rule.counts.effects);
        let injections: BTreeMap<&str, u64> =
            effective.map(|rule| (rule.id.as_str(), rule.counts.fired)).collect_tree();
        let is_proven = |proof: &Proof| match proof {
            Proof::Text => true,
            Proof::Sweep => false,
            Proof::Fault { id, injections_min } => {
                injections.get(id.as_str()).is_some_and(|count| injections_min <= count)
            }
        };
        let mut exemptions = self.exemptions();
        exemptions.retain(|it| is_unexercised(it.property) && is_proven(&it.proof));
        exemptions.dedup_by_key(|it| it.property);
        exemptions
    }

    /// Returns the reasons for which no run may satisfy a premise, each with its proof.
    fn objections_to(&self, premise: Premise) -> Vec<(String, Proof)> {
        let rules = &self.setup.rules;
        let reason = match premise {
            Premise::Fault if rules.is_empty() => "the scenario has no fault",
            Premise::Restart if rules.is_empty() && self.restarts_only_by_faults() => {
                "the scenario has no fault"
            }
            Premise::Restart
                if !rules.iter().any(may_restart) && self.restarts_only_by_faults() =>
            {
                "no fault restarts a node"
            }
            Premise::SecondRestart if self.restarts_once() => {
                "it needs two restarts, and the scenario has one"
            }
            Premise::Fault | Premise::Restart | Premise::SecondRestart => return Vec::new(),
            Premise::NoFault => {
                let proofs = self.setup.written_rules().iter().filter_map(|it| self.certainty(it));
                return proofs.map(|proof| (NEEDS_NO_FAULT.to_owned(), proof)).collect();
            }
        };
        vec![(reason.to_owned(), Proof::Text)]
    }

    fn restarted_nodes(&self) -> Vec<NodeId> {
        let rules: Vec<_> = self.setup.rules.iter().filter(|rule| may_restart(rule)).collect();
        let may_hit = |rule: &FaultRule, node: &NodeId| {
            let targets = rule.what.nodes();
            targets.is_empty() || targets.contains(node)
        };
        let nodes = (0..self.catalog.nodes.len() as u16).map(NodeId);
        nodes.filter(|node| rules.iter().any(|rule| may_hit(rule, node))).collect()
    }

    /// Returns the properties that need a fault, and that a run has not exercised although all its faults
    /// are scripted. Other seeds have the same faults at the same moments.
    pub(crate) fn missed_by_scripted_faults(&self, results: &[CheckResult]) -> Vec<&'static str> {
        if self.setup.rules.iter().any(|rule| rule.when.is_random()) {
            return Vec::new();
        }
        let exemptions = self.exemptions();
        let unexercised = results.iter().filter(|it| it.verdict == Verdict::NotExercised);
        unexercised
            .map(|result| result.property)
            .filter(|property| exemptions.iter().all(|it| it.property != *property))
            .filter(|property| self.needs_fault(property))
            .collect()
    }

    /// Returns whether a property is exercised only by a fault or a restart.
    pub(crate) fn needs_fault(&self, property: &str) -> bool {
        self.checks.iter().zip(self.checkers()).any(|(check, checker)| {
            check.properties.iter().any(|info| info.name == property)
                && checker.premises(property).iter().any(|premise| *premise != Premise::NoFault)
        })
    }

    /// Returns a fault rule that restarts nodes while the clients are busy.
    pub(crate) fn rule_of_restarts(&self) -> String {
        let end = self.setup.heal_at.unwrap_or(self.setup.end).min(self.setup.until);
        let when = format!(r#"Times(count: (2, 4), within: ("0s", "{end}"))"#);
        format!(r#"(id: "restart", when: {when}, do: Crash(node: Any, down: "10ms..100ms"))"#)
    }

    /// Returns whether the only cause of a restart is one scripted crash.
    fn restarts_once(&self) -> bool {
        // These faults show only at the restart that another one causes.
        let is_latent =
            |rule: &FaultRule| matches!(rule.what.fault_class(), FaultClass::Rot | FaultClass::Lie);
        let rules = self.setup.rules.iter();
        let causes: Vec<_> = rules.filter(|rule| may_restart(rule) && !is_latent(rule)).collect();
        let [rule] = causes[..] else { return false };
        !rule.when.is_random()
            && matches!(rule.what, FaultAction::Crash { .. })
            && self.restarts_only_by_faults()
    }

    /// A system's deploys restart its services, and a user's program can stop its own node.
    fn restarts_only_by_faults(&self) -> bool {
        !self.catalog.is_system() && !self.catalog.runs_program
    }

    /// Returns what would show that a fault spares no run.
    fn certainty(&self, rule: &FaultRule) -> Option<Proof> {
        let injections_min = match rule.when {
            _ if !rule.when.is_random() => 1,
            // Swarm testing disables each class of random faults in some seeds.
            _ if self.setup.swarm != Swarm::Off => return None,
            FaultCondition::Times { count: (0, _), .. } => return None,
            FaultCondition::Times { .. } => 1,
            _ => CERTAIN_INJECTIONS,
        };
        Some(Proof::Fault { id: rule.id.clone(), injections_min })
    }

    /// Returns whether the scenario is one fixed test case, such as a shrunk failure, which need not
    /// reach every property that comes with a built-in check.
    fn may_miss_in_fixed_case(
        &self,
        check: &ConfiguredCheck,
        checker: &dyn Checker,
        property: &str,
    ) -> bool {
        let setup = &self.setup;
        let is_one_request = matches!(
            &setup.workload.streams()[..],
            [stream] if stream.clients.len() == 1 && stream.operations == Some(1)
        );
        let has_fixed_requests = is_one_request || !setup.workload.listed().is_empty();
        let has_fixed_faults = setup.rules.iter().all(|rule| !rule.when.is_random());
        let is_fixed = has_fixed_requests && has_fixed_faults && setup.chaos.is_none();

        // The user wrote the properties of `Rules`, and a system has `intended` for its idle parts.
        let comes_with_check = check.entry.properties.iter().any(|info| info.name == property);
        let is_standard = check.gaps.is_built_in && comes_with_check && !self.catalog.is_system();
        // A forgotten `quiet_tail` is a mistake, which leaves liveness unchecked. A shrunk script has
        // none on purpose: it ends with the failure that it guards against.
        let is_script = setup.script.otherwise == ScriptFallback::Calm;
        let lacks_quiet_tail = checker.eventual().contains(&property) && self.has_endless_faults();
        is_fixed && is_standard && (is_script || !lacks_quiet_tail)
    }

    fn has_endless_faults(&self) -> bool {
        !self.setup.rules.is_empty() && self.setup.heal_at.is_none()
    }

    /// Returns the properties that a mistake keeps from being checked: a check that does not suit the
    /// protocol, or a missing quiet tail.
    pub(crate) fn ruled_out_by_mistake(&self) -> Vec<NotApplicable> {
        let mut all = Vec::new();
        for (check, checker) in self.checks.iter().zip(self.checkers()) {
            for property in check.properties.iter().map(|info| info.name) {
                let lacks_tail =
                    checker.eventual().contains(&property) && self.has_endless_faults();
                let reason = match &check.gaps.inapplicable {
                    Some(reason) => reason.clone(),
                    None if lacks_tail => NEEDS_QUIET_TAIL.to_owned(),
                    None => continue,
                };
                all.push(NotApplicable { property: property.to_owned(), reason });
            }
        }
        all
    }
}

/// Returns whether a fault can stop a node that then starts again. A node may stop on a bad disk.
fn may_restart(rule: &FaultRule) -> bool {
    let may_stop = matches!(
        rule.what,
        FaultAction::Crash { .. } | FaultAction::FailForce { .. } | FaultAction::BadDisk { .. }
    );
    may_stop && !rule.what.is_permanent_crash()
}

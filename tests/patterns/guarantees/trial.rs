//! One drawn combination of settings and faults, as a scenario file.
//!
//! ```text
//!   settings, environment, faults ──▶ text ──load──▶ plan × seeds ──▶ violated, exercised
//!                                                     └ failing seed ──▶ rerun with a recording
//! ```

use super::{
    Stage,
    drawing::Sampler,
    environment::{draw_sections, draw_workload},
    faults::{ADVERSARIAL_LATENCY, draw_rules, has_fault},
};
use crate::amount::rng_seed;
use crate::pattern::is_violated;
use splitbrain::{
    base::{draws::name_hash, ids::Seed, text::source::EditedText},
    checkers::{CheckResult, Verdict},
    engine::{
        api::protocol::FaultTolerance, faults::FaultBudget, observe::trace::Recording,
        sim::runner::ProtocolFactory,
    },
    scenario::{
        load::load,
        plan::{Plan, Runner},
        registry::Registry,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    mem::discriminant,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
};

/// A combination that loads.
pub(super) struct Trial {
    pub(super) plan: Plan,
}

/// The results of a combination's seeds.
#[derive(Default)]
pub(super) struct Outcome {
    /// The properties that no exception voids.
    pub(super) in_force: Vec<&'static str>,
    pub(super) exercised: BTreeSet<&'static str>,
    /// The first seed and the reason, for each violated property and each kind of rerun failure.
    pub(super) failures: BTreeMap<&'static str, (u64, String)>,
    /// The number of seeds that violated a property, whether in force or not.
    pub(super) reruns: u64,
}

impl Trial {
    /// Returns an endless sequence of random scenarios for one protocol and workload, skipping
    /// those with invalid settings.
    pub(super) fn all(stage: &Stage) -> impl Iterator<Item = Self> {
        let registry = Registry::built_in();
        (rng_seed(1)..).filter_map(move |number| Self::draw(&registry, stage, number))
    }

    /// Generates the random scenario with this number, or `None` if its settings are invalid.
    fn draw(registry: &Registry, stage: &Stage, number: u64) -> Option<Self> {
        let protocol = registry.protocols().find(|protocol| protocol.name() == stage.protocol);
        let protocol = protocol.expect("the protocol is built in");
        // Stages draw independently, so that a small slice still covers many faults.
        let seed = name_hash(stage.protocol) ^ name_hash(stage.workload).rotate_left(1) ^ number;
        let sampler = Sampler::new(seed, &protocol.default_settings(), stage.examples);
        let name = format!("{}_{number}_{:02x}", stage.protocol, name_hash(stage.workload) % 256);
        let load = |text: &str| load(registry, &name, &EditedText::new(text));
        let fixed = fixed_sections(registry, stage, protocol, &sampler);
        let fault_free = [
            format!("workload: {}", draw_workload(&sampler, stage, "60/s")),
            run_section(stage.span.div_ceil(2).max(3)),
        ];
        let plan = load(&scenario_text(&fixed, &fault_free)).ok()?;
        if sampler.chance("fault-free", 8) {
            return Some(Self { plan });
        }
        let text = scenario_text(&fixed, &faulty_sections(stage, &sampler, &plan));
        let plan = load(&text).unwrap_or_else(|error| panic!("{:?}\n{text}", error.mistakes));
        Some(Self { plan })
    }

    /// Runs seeds 1 to `seeds`, and returns which guarantees were exercised and which failed.
    pub(super) fn run(&self, seeds: u64) -> Outcome {
        let in_force = self.plan.configured.promised(&|fault| has_fault(&self.plan.text, fault));
        let mut outcome = Outcome { in_force, ..Outcome::default() };
        let mut runner = self.plan.runner();
        for seed in 1..=seeds {
            let run = AssertUnwindSafe(|| outcome.run_seed(&mut runner, seed));
            if let Err(panic) = catch_unwind(run) {
                let message = panic.downcast_ref::<String>().cloned().unwrap_or_default();
                outcome.failures.insert("panic", (seed, message));
                break;
            }
        }
        outcome
    }

    /// Saves the scenario and returns its path.
    pub(super) fn save(&self) -> String {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("guarantees");
        fs::create_dir_all(&folder).expect("the folder can be created");
        let path = folder.join(&self.plan.name).with_extension("ron");
        fs::write(&path, &self.plan.text).expect("the file can be written");
        path.display().to_string()
    }
}

impl Outcome {
    /// Runs one seed and records each violated guarantee. Reruns a failing seed with full tracing,
    /// to check that the result is the same.
    fn run_seed(&mut self, runner: &mut Runner<'_>, seed: u64) {
        let (hash, results) = runner.judge(Seed(seed));
        let has_violation = results.iter().any(is_violated);
        for result in results.iter().filter(|result| self.in_force.contains(&result.property)) {
            if result.exercised > 0 {
                self.exercised.insert(result.property);
            }
            let reason = match &result.verdict {
                Verdict::Violated(witness) => witness.sentence.clone(),
                // Checks that identify a version by its value cannot handle repeated values.
                Verdict::Unknown(why) if why.contains("more than once") => continue,
                // It follows a violation of that property, which is judged by itself.
                Verdict::Unknown(why) if why.contains("see recovery.prefix") => continue,
                Verdict::Unknown(why) if why.contains("see atomic_commit.") => continue,
                // The checker events do not say which node has answered a client.
                Verdict::Unknown(why) if why.contains("a former primary") => continue,
                Verdict::Unknown(why) => format!("unknown: {why}"),
                Verdict::Holds | Verdict::NotExercised => continue,
            };
            self.failures.entry(result.property).or_insert((seed, reason));
        }
        if has_violation {
            self.reruns += 1;
            let recorded = runner.run(Seed(seed), Recording::Full);
            let verdict = |result: &CheckResult| (result.property, discriminant(&result.verdict));
            let agrees = results.iter().map(verdict).eq(recorded.judgements.iter().map(verdict));
            if !agrees || hash != recorded.hash {
                let reason = "the recorded run has another hash or verdict".to_owned();
                self.failures.entry("rerun").or_insert((seed, reason));
            }
        }
    }
}

fn run_section(seconds: u64) -> String {
    format!(r#"run: (for: "{seconds}s", quiet_tail: "{}s")"#, seconds - 1)
}

fn scenario_text(fixed_sections: &[String], other_sections: &[String]) -> String {
    format!(
        "Scenario(\n    {},\n    {},\n)\n",
        fixed_sections.join(",\n    "),
        other_sections.join(",\n    ")
    )
}

/// Returns the scenario fields that do not depend on faults: the title, the protocol with random
/// settings, the client timeout and the checks.
fn fixed_sections(
    registry: &Registry,
    stage: &Stage,
    protocol: &dyn ProtocolFactory,
    sampler: &Sampler,
) -> [String; 4] {
    let settings = sampler.settings(protocol.settings().expect("the settings have a schema"));
    let guaranteed = protocol.promises().properties;
    let checks = registry.checks().iter().filter(|check| {
        check.properties.iter().any(|property| guaranteed.contains(&property.name))
    });
    [
        format!(r#"title: "{}: drawn settings""#, stage.protocol),
        format!("protocol: {}({settings})", stage.protocol),
        format!(r#"patience: "{}s""#, stage.patience),
        format!("checks: [{}]", checks.map(|check| check.name).collect::<Vec<_>>().join(", ")),
    ]
}

/// Generates the remaining scenario fields: random faults on the nodes of `fault_free`, the
/// environment, the workload and the duration.
fn faulty_sections(stage: &Stage, sampler: &Sampler, fault_free: &Plan) -> Vec<String> {
    let mut rules = draw_rules(sampler, &fault_free.catalog.nodes);
    let wipes = rules.iter().any(|rule| rule.contains("Wipe"));
    let own_rules = stage.faults.iter().filter(|rule| sampler.chance(rule, 2));
    rules.extend(own_rules.map(|rule| (*rule).to_owned()));
    let rules = rules.iter().enumerate();
    let rules: Vec<_> = rules.map(|(nth, rule)| format!(r#"(id: "f{nth}", {rule})"#)).collect();
    let mut sections = draw_sections(sampler);
    sections.extend([
        format!("workload: {}", draw_workload(sampler, stage, "20/s")),
        format!("faults: [\n        {}\n    ]", rules.join(",\n        ")),
        "swarm: PerSeed".to_owned(),
        run_section(stage.span),
    ]);
    // Otherwise a guarantee that late messages void would never be in force under faults.
    let exceptions = fault_free.configured.exceptions();
    let needs_measured = exceptions.iter().any(|it| it.faults.contains(&ADVERSARIAL_LATENCY));
    if needs_measured && !sampler.chance("adversarial latency", 4) {
        sections.push("weather: Measured".to_owned());
    }
    // The protocol's own budget would skip the wipe.
    if let FaultBudget::Enforce(FaultTolerance { unavailable_max, .. }) = fault_free.setup.budget
        && wipes
    {
        sections.push(format!("budget: AtMost(unavailable: {unavailable_max}, amnesia: 1)"));
    }
    sections
}

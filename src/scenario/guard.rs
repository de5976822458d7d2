//! The sections `guard` and `original`, which make a shrunk scenario a regression test.
//!
//! ```text
//!   Scenario( protocol, ablate, checks,           shared, so that one edit repairs both
//!             workload, faults, script, run, …    the minimal run
//!             guard: (property: "p", seed: 5),
//!             original: (workload, faults, run, …) )    replaces the minimal run under `--original`
//! ```
//!
//! A minimal run is one schedule, which a small change of the code can miss. So the file also keeps the
//! environment in which a sweep found the bug. `--original` travels among the `--set` overrides and edits
//! the text, so every command that prints or stores overrides can name a run of either scenario.
//! `--near` does the same for the runs near the minimal one. `search::guard` has the rules for a sweep.

mod near;
mod original;

pub(super) use near::install as install_near_runs;
pub(crate) use near::{applies_to_near_runs, is_in_model, use_near};
pub(crate) use original::{
    applies_to_minimal_run, has_original, original_section, unused_original, use_original,
};

use super::{
    model::OTHERS,
    plan::{ConfiguredCheck, Plan},
    run::PANIC,
    write::line,
};
use crate::{
    base::text::decode::decode_parsed,
    checkers::rules::{is_reachability, stands_for},
    engine::{api::declarations::Attachment, faults::script::ScriptMode},
    scenario::prelude::*,
};
use serde::{Deserialize, Serialize};

/// The name of the section that says what is guarded.
pub(crate) const SECTION: &str = "guard";
/// The name of the section with the original environment.
pub(crate) const ORIGINAL: &str = "original";
/// The path of the override that `--original` stands for.
pub(crate) const FLAG: &str = "--original";
/// The same for `--near`.
pub(crate) const NEAR_FLAG: &str = "--near";
/// The setting that `--near` switches on. A sweep that sets it to `false` is of the minimal run alone.
pub(crate) const NEAR_SETTING: &str = "guard.near";

crate::settings! {
    /// Makes the scenario a regression test of one property. `shrink --guard` writes it, and the
    /// section `original` with the workload, faults and network in which the bug was found.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Guard")]
    pub(crate) struct GuardSettings {
        /// The property that the bug violated, or "panic". A sweep must exercise it, and no other.
        pub(crate) property: String,
        /// The properties whose violations do not count, or ".." for all others.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub(crate) ignores: Vec<String>,
        /// The seed of `original` that first failed. Every sweep runs it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(crate) seed: Option<u64>,
        /// Whether the minimal run draws the timers and choices that its script does not list, and
        /// keeps the listed timers within their ranges.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub(crate) fair: bool,
        /// Whether the guard passes although no run exercises its property, because the repair has
        /// removed what did. A violation still fails it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub(crate) allow_unexercised: bool,
        /// Whether each seed is a run near the minimal one. `--near` sets it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub(crate) near: bool,
        /// The counts of nodes that an earlier release has lowered in the minimal run.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub(crate) nodes: Vec<NodeCount>,
    }

    /// A setting of the protocol that is larger in `original`, unless it has been edited since.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct NodeCount {
        /// Its path within `protocol`.
        pub(crate) setting: String,
        /// Its value in the minimal run.
        pub(crate) minimal: u64,
        /// Its value in the original scenario.
        pub(crate) original: u64,
    }
}

/// The guard of a loaded scenario.
#[derive(Debug)]
pub(crate) struct Guard {
    pub(crate) settings: GuardSettings,
    /// Whether the scenario was loaded with its section `original` unused.
    pub(crate) is_minimal_run: bool,
}

impl GuardSettings {
    /// Reads the section of the scenario at `root`.
    fn parse(text: &str, root: &SyntaxNode) -> Result<Option<Self>, Vec<Diagnostic>> {
        root.field(text, SECTION).map(|node| decode_parsed(text, node, node.span)).transpose()
    }

    /// Returns the section as a field of a scenario, with its comma.
    pub(crate) fn text(&self) -> String {
        format!("{SECTION}: {},", line(self))
    }
}

impl Guard {
    /// Validates both sections of the scenario at `root`. `checks` is `None` if some have errors.
    pub(super) fn load(
        text: &str,
        root: &SyntaxNode,
        settings: Option<GuardSettings>,
        checks: Option<&[ConfiguredCheck]>,
    ) -> Result<Option<Self>, Vec<Diagnostic>> {
        let mut errors = original::errors(text, root);
        if let (Some(section), Some(checks)) = (root.field(text, SECTION), checks) {
            errors.extend(unchecked_properties(text, section, checks));
        }
        if cfg!(playground_module) && settings.as_ref().is_some_and(|settings| settings.near) {
            let message = "the playground has no near runs: remove `near`";
            errors.push(Diagnostic::error(Code::BadSetting, root.anchor(), message));
        }
        if !errors.is_empty() {
            return Err(errors);
        }
        let is_minimal_run = root.field(text, ORIGINAL).is_some();
        Ok(settings.map(|settings| Self { settings, is_minimal_run }))
    }

    pub(super) fn install(self, setup: &mut RunSetup) {
        if self.is_minimal_run && self.settings.fair || self.is_near() {
            setup.script.mode = ScriptMode::FAIR;
        }
        setup.guard = Attachment::new(self);
    }

    pub(crate) fn property(&self) -> &str {
        &self.settings.property
    }

    /// Returns whether the scenario's seeds are the runs near the minimal one.
    pub(crate) fn is_near(&self) -> bool {
        self.is_minimal_run && self.settings.near
    }

    /// Withdraws the verdicts that do not count. `liveness` lists the scenario's liveness properties.
    pub(super) fn drop_ignored(&self, plan: &Plan, results: &mut [CheckResult], liveness: &[&str]) {
        for result in results.iter_mut().filter(|result| result.property != self.property()) {
            let mut ignored = self.settings.ignores.iter();
            let is_ignored = ignored.any(|name| name == OTHERS || name == result.property);
            result.note = if self.is_near() {
                "a near run judges only the guard's property".into()
            } else if is_ignored && !plan.is_reachability_rule(result.property) {
                "the guard ignores it".into()
            } else if self.is_minimal_run && liveness.contains(&result.property) {
                // Shrinking has ended the run as early as the guarded property allows.
                "the minimal run of a guard is too short to judge it".into()
            } else {
                continue;
            };
            result.verdict = Verdict::NotExercised;
            result.exercised = 0;
        }
    }
}

/// Rejects the names that no check judges. A guard of such a property could never fail.
fn unchecked_properties(
    text: &str,
    section: &SyntaxNode,
    checks: &[ConfiguredCheck],
) -> Vec<Diagnostic> {
    let checked = || checks.iter().flat_map(|check| check.properties).map(|it| it.name);
    let guarded = section.field(text, "property").map(|node| (node, PANIC));
    let ignored = section.field(text, "ignores").map_or(&[][..], SyntaxNode::items);
    let mut errors = Vec::new();
    for (node, special) in guarded.into_iter().chain(ignored.iter().map(|node| (node, OTHERS))) {
        let Some(name) = node.string(text) else { continue };
        if name != special && !checked().any(|known| stands_for(known, name)) {
            let message = format!("the guard names `{name}`, but no listed check covers that");
            let error = Diagnostic::error(Code::UnknownProperty, node.span, message);
            errors.push(error.label("not checked here").suggest(name, "properties", checked()));
        }
    }
    errors
}

impl Plan {
    pub(crate) fn guard(&self) -> Option<&Guard> {
        self.setup.guard.get()
    }

    /// Returns whether a property is a `sometimes` invariant or rule, which nothing can violate.
    fn is_reachability_rule(&self, property: &str) -> bool {
        let mut properties = self.checks.iter().flat_map(|check| check.properties);
        properties.any(|it| it.name == property && is_reachability(it))
    }

    /// Returns whether the seeds of this scenario are the runs near a guard's minimal run.
    pub(crate) fn is_near(&self) -> bool {
        self.guard().is_some_and(Guard::is_near)
    }

    /// Returns whether this is the minimal run of a guard, or near it. After a repair it may test nothing.
    pub(crate) fn is_minimal_run(&self) -> bool {
        self.guard().is_some_and(|guard| guard.is_minimal_run)
    }
}

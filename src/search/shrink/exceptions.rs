//! Keeps a failure under its own exception, if several exceptions permit the same fingerprint.
//!
//! ```text
//!   Wal(damage: Truncate)     rot in the middle of the log    passes with the default `damage`
//!                             rot in the unsealed tail        fails with either
//! ```
//!
//! Removing requests turns the first failure into the second, whose guard would outlast the repair. So
//! for each written setting that one of the exceptions needs, a control run has the setting's default. It
//! must fail for a candidate exactly if it fails for the original.

use super::{SEED, Shrinker, cause::has_property};
use crate::search::prelude::*;

/// A protocol setting that some of the exceptions need, and what the original run does without it.
#[derive(Clone, Debug)]
pub(super) struct SettingControl {
    name: String,
    fails_with_default: bool,
}

impl Shrinker<'_> {
    pub(super) fn find_setting_controls(&mut self) -> Vec<SettingControl> {
        let exception_count = self.checks.exceptions.len();
        if exception_count < 2 {
            return Vec::new();
        }
        let mut controls = Vec::new();
        for name in written_settings(&self.best.protocol) {
            let Some(plan) = self.plan(&with_default(&self.best, &name)) else { continue };
            let remaining = plan.exceptions_in_force(&self.target.property).len();
            if (1..exception_count).contains(&remaining) {
                controls.push(SettingControl { name, fails_with_default: self.violates(&plan) });
            }
        }
        controls
    }

    /// Returns whether a failing candidate depends on the same settings as the original.
    pub(super) fn has_same_exceptions(&mut self, draft: &Draft) -> bool {
        self.setting_controls.clone().into_iter().all(|control| {
            let plan = self.plan(&with_default(draft, &control.name));
            plan.is_some_and(|plan| self.violates(&plan) == control.fails_with_default)
        })
    }

    fn violates(&mut self, plan: &Plan) -> bool {
        has_property(&self.control(plan, &plan.setup, SEED), self.target)
    }
}

fn written_settings(protocol: &str) -> Vec<String> {
    let tree = SyntaxTree::parse(protocol).expect("a draft's protocol has been loaded");
    tree.root.fields().iter().map(|field| field.name(protocol).to_owned()).collect()
}

fn with_default(draft: &Draft, setting: &str) -> Draft {
    let text = &draft.protocol;
    let root = SyntaxTree::parse(text).expect("a draft's protocol has been loaded").root;
    let others = root.fields().iter().filter(|field| field.name(text) != setting);
    let others: Vec<String> =
        others.map(|field| format!("{}: {}", field.name(text), field.value.text(text))).collect();
    let name = root.name(text).expect("a protocol has a name");
    Draft { protocol: format!("{name}({})", others.join(", ")), ..draft.clone() }
}

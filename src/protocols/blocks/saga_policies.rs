//! The settings that orchestrated and choreographed sagas share.
//!
//! ```text
//!   refuse, refuse_undo ──▶ which steps and compensations fail      failed_undo ──▶ what follows
//! ```

use crate::{
    base::{
        ids::Topic,
        quantity::Probability,
        settings::{BadSetting, UnusedSetting},
    },
    engine::api::{context::Ctx, protocol::Protocol},
};
use serde::Deserialize;

crate::settings! {
    /// Injected refusals of steps or compensations.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Refuse")]
    pub enum RefusalRule {
        /// Injects no failures.
        Never,
        /// Rejects each attempt with this probability.
        Chance(Probability),
        /// Always rejects the named steps.
        Always(Vec<String>),
    }

    /// What happens when a service refuses a compensation.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum FailedUndo {
        /// The compensation is tried again, and the earlier steps wait for it.
        Retry,
        /// The saga is parked for an operator, with the earlier steps still in effect.
        Park,
        /// The earlier steps are compensated, and then the saga is parked.
        Continue,
    }
}

impl RefusalRule {
    /// Returns whether this attempt is refused. `label` and `topic` key the random draw.
    #[inline]
    pub(crate) fn refuses<P: Protocol>(
        &self,
        step: &str,
        (label, topic): (&str, Topic),
        ctx: &mut Ctx<'_, P>,
    ) -> bool {
        match self {
            Self::Never => false,
            Self::Chance(chance) => ctx.chance(label, topic, *chance),
            Self::Always(_) => self.may_refuse(step),
        }
    }

    pub(crate) fn may_refuse(&self, step: &str) -> bool {
        match self {
            Self::Never => false,
            Self::Chance(_) => true,
            Self::Always(names) => names.iter().any(|name| name == step),
        }
    }

    /// Returns `failed_undo` if it has no effect with this `refuse_undo`.
    pub(crate) fn idle_policy(&self) -> Vec<UnusedSetting> {
        let reason = "no compensation is refused with `refuse_undo: Never`";
        UnusedSetting::among(&[(*self == Self::Never, "failed_undo", reason)])
    }

    /// Returns an error for each step of `refuse_undo` that has no compensation.
    pub(crate) fn validate_undo(&self, is_compensable: impl Fn(&str) -> bool) -> Vec<BadSetting> {
        let Self::Always(names) = self else { return Vec::new() };
        let error = |name| BadSetting {
            field: "refuse_undo",
            reason: format!("`refuse_undo` names `{name}`, which is not a compensable step"),
        };
        names.iter().filter(|name| !is_compensable(name)).map(error).collect()
    }
}

//! The presumption of a transaction, and how long its decision must be retained.
//!
//! A coordinator may forget a decision that matches the presumption without acknowledgements.

use super::*;

pub(super) fn choose_presumption(txn: Xid, ctx: &mut Ctx<'_>) -> Presume {
    match ctx.config().presume {
        Presumption::Nothing => Presume::Nothing,
        Presumption::Abort => Presume::Abort,
        Presumption::Commit => Presume::Commit,
        Presumption::Mixed => match ctx.choose("presume", txn, 3) {
            0 => Presume::Nothing,
            1 => Presume::Abort,
            _ => Presume::Commit,
        },
    }
}

pub(super) fn decision_retention(
    config: &Config,
    presume: Presume,
    decision: Decision,
) -> DecisionRetention {
    match config.begin {
        Initiator::ResourceManager { .. } => DecisionRetention::Forever,
        Initiator::Coordinator if config.requires_ack(presume, decision) => {
            DecisionRetention::UntilAcked
        }
        Initiator::Coordinator => DecisionRetention::None,
    }
}

//! What never happened in a passing sweep, and the search that is most likely to try it.
//!
//! ```text
//!   not tried a fault · a refusal by box.buy.If · a compensation in shop.pay.saga
//!   next      splitbrain sweep shop.ron --chaos=aimed
//! ```
//!
//! Unlike a warning, an entry is no sign of a mistake: few scenarios are meant to try everything.

use crate::vocabulary::blueprint::coverage::risks::{RiskKind, Risks};
use serde::Serialize;

#[derive(Debug, Default)]
pub(crate) struct NotTried {
    pub(crate) entries: Vec<Untried>,
    pub(crate) next: Option<NextSearch>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Untried {
    kind: RiskKind,
    /// The components, stores, handlers or steps.
    names: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextSearch {
    Race,
    AimedChaos,
}

impl NotTried {
    /// `risks` is `None` for a protocol other than `System`.
    pub(crate) fn new(risks: Option<&Risks>, has_faults: bool, has_chaos: bool) -> Self {
        let mut entries = Vec::new();
        entries.extend((!has_faults).then(|| Untried { kind: RiskKind::Fault, names: Vec::new() }));
        let mut lacks_race = false;
        for risk in risks.into_iter().flat_map(Risks::untried) {
            let kind = risk.kind;
            let name = &risk.subject.name;
            if risks.is_some_and(|risks| risks.warning(risk).is_some()) {
                lacks_race |= matches!(kind, RiskKind::Overlap | RiskKind::SharedKey);
                continue;
            }
            match entries.last_mut() {
                _ if kind == RiskKind::Fault || kind == RiskKind::Crash && !has_faults => {}
                Some(last) if last.kind == kind => {
                    last.names.extend((!last.names.contains(name)).then(|| name.clone()));
                }
                _ => entries.push(Untried { kind, names: vec![name.clone()] }),
            }
        }

        let lacks_faults = !has_chaos && entries.iter().any(|entry| entry.kind.needs_fault());
        let next = if lacks_faults && !lacks_race {
            Some(NextSearch::AimedChaos)
        } else {
            (lacks_race || risks.is_some() && !entries.is_empty()).then_some(NextSearch::Race)
        };
        Self { entries, next }
    }

    /// Describes each entry, with at most `names_max` names.
    pub(crate) fn describe(&self, names_max: usize) -> Vec<String> {
        let describe = |Untried { kind, names }: &Untried| {
            let (shown, others) = names.split_at(names.len().min(names_max));
            let more = if others.is_empty() {
                String::new()
            } else {
                format!(" or {} more", others.len())
            };
            Some(format!("{} {}{more}", kind.phrase()?, shown.join(" or ")).trim_end().to_owned())
        };
        self.entries.iter().filter_map(describe).collect()
    }
}

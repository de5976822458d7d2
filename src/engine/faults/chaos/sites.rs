//! The seeds of real servers that aim their crashes at sites.
//!
//! ```text
//!   a site: a server, and a kind of effect, such as a segment to one peer
//!   armed in this seed? ──▶ its nth occurrence fires, with the chance 1/(n + 8) ──▶ a short power failure
//! ```
//!
//! Many bugs have a window of a millisecond, just after a server has told another something that it has not
//! yet stored. The chance falls with each occurrence, so that busy sites do not drown rare ones. Before some
//! crashes, the disk stalls from the site's previous occurrence on.
//!
//! Few crashes fit into a run, since each one stops the clients until they time out. So some seeds spend
//! all of them on the sites of requests. In the others, the chance to be armed falls with each new site of
//! a server. A database would otherwise crash again at one of its many files in each recovery.

use super::{
    Chaos, FaultKind,
    clusters::{Due, Outage, STALL_LENGTHS},
    draw::NamedDraws,
};
use crate::{base::table::Table, engine::prelude::*};

/// The time from an effect to the fault that is aimed at it. A scenario can name it, whereas a fault at
/// the same instant would precede the effect.
pub(crate) const SITE_DELAY: Duration = Duration::from_nanos(1);
/// A seed arms one of these shares of its sites. With many, a later restart can heal the damage of an
/// earlier one.
const FEW_ARMED_PERCENT: u64 = 40;
const MANY_ARMED_PERCENT: u64 = 90;
/// The share of seeds that arm only the sites of requests.
const ONLY_REQUESTS_PERCENT: u64 = 50;
/// After this many sites of a server, the chance to be armed has halved.
const HALVING_SITES: u64 = 3;
/// After about this many occurrences of a site, the chance to fire has halved.
const HALVING_OCCURRENCES: u64 = 8;
const STALLED_CRASHES_PERCENT: u64 = 50;
const DOWNTIMES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(300));

/// The owner of the draws that all sites of a seed share.
const SHARED: &str = "sites";

/// A kind of effect of a server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HostSite {
    /// Tells it from the server's other sites.
    pub(crate) name: String,
    /// Whether the effect passes on a client's request, or answers it.
    pub(crate) is_of_request: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SiteState {
    is_armed: bool,
    occurrences: u64,
}

/// The sites that each server has reached.
pub(super) type ReachedSites = Table<NodeId, Table<HostSite, SiteState>>;

/// Draws whether a site is armed. `rank` counts the sites that its server has reached before.
fn is_armed(site: &HostSite, owner: &str, rank: u64, draws: &Draws) -> bool {
    let (shared, own) = (NamedDraws::of(draws, SHARED), NamedDraws::of(draws, owner));
    if shared.percent("only requests", ONLY_REQUESTS_PERCENT) {
        return site.is_of_request && own.percent("armed", MANY_ARMED_PERCENT);
    }
    let is_eligible =
        site.is_of_request || own.below("eligible", rank + HALVING_SITES) < HALVING_SITES;
    let percent = *shared.pick("armed", &[FEW_ARMED_PERCENT, MANY_ARMED_PERCENT]);
    is_eligible && own.percent("armed", percent)
}

impl Chaos {
    /// Draws the fault that follows the `nth` occurrence of an armed site, if any.
    fn fault_at(&self, (node, site): (NodeId, &str), nth: u64, draws: &Draws) -> Option<Outage> {
        let occurrence = |nth: u64| NamedDraws::of(draws, &format!("{site}, occurrence {nth}"));
        let fires = |nth: u64| occurrence(nth).below("fires", nth + HALVING_OCCURRENCES) == 0;
        let (own, next) = (occurrence(nth), occurrence(nth + 1));
        if fires(nth) {
            let downtime = own.duration("downtime", DOWNTIMES).min(self.profile.outages.1);
            self.outage((FaultKind::Crash, downtime), &[node], own)
        } else if fires(nth + 1) && next.percent("stalled", STALLED_CRASHES_PERCENT) {
            let length = next.duration("stall", STALL_LENGTHS);
            self.outage((FaultKind::DiskStall, length), &[node], next)
        } else {
            None
        }
    }
}

impl Core {
    /// Counts an occurrence of a site, and schedules the fault that is aimed at it.
    pub(in crate::engine) fn reach_site(&mut self, node: NodeId, site: impl FnOnce() -> HostSite) {
        let Some(mut reached) = self.host_state().chaos.sites.take() else { return };
        let chaos = self.setup.chaos.clone().expect("only chaos aims crashes");
        let (site, draws) = (site(), self.random.draws());
        let owner = format!("site {} of {}", site.name, node.0);

        let of_server = reached.entry_or_default(node);
        let rank = of_server.len() as u64;
        let state = of_server.or_insert_with(site.clone(), || SiteState {
            is_armed: chaos.scope().targets.contains(&node) && is_armed(&site, &owner, rank, draws),
            occurrences: 0,
        });
        state.occurrences += 1;
        if state.is_armed
            && let Some(outage) = chaos.fault_at((node, &owner), state.occurrences, draws)
        {
            self.schedule_chaos(&chaos, self.now() + SITE_DELAY, Due::Outage(outage));
        }
        self.host_state().chaos.sites = Some(reached);
    }
}

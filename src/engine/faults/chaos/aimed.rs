//! Aimed chaos: draws few faults, at the places and of the lengths that the scenario suggests.
//!
//! ```text
//!   seed ──▶ Focus ──▶ for each slot: used? ──▶ site ──▶ a length just beyond one of its timeouts
//!              └─ Storm: the rules of broad chaos          └─▶ as many injections as leave time to work
//! ```
//!
//! A bug needs both a fault and the work that the fault disturbs. A rule therefore gets only as many
//! injections as fit into a fraction of the time in which clients are active.

use super::{
    Profile,
    draw::{FaultParams, NEVER, NamedDraws, RuleDraw, filter, log_uniform},
    slots::{FaultKind, Focus, Slot, Timing},
};
use crate::{
    base::quantity::Offset,
    engine::{
        api::fault_hints::FaultHints,
        faults::{EventFilter, FaultTarget},
        network::{PartitionDirection, PartitionMode},
        prelude::*,
    },
};

/// The most injections of one rule, except into messages.
const INJECTIONS_MAX: u64 = 8;
/// The share of storms with declared windows, and without, where only many faults are likely to hit
/// one.
const STORM_PERCENTS: [u64; 2] = [4, 50];
/// The shares of the seeds that have these focuses, in a scenario that allows them.
const CLAIMS_PERCENT: u64 = 55;
const FAILOVER_PERCENT: u64 = 35;
/// The smallest and the largest clock jump.
const JUMPS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3_600));

/// The targets of aimed chaos in one scenario.
#[derive(Clone, Debug)]
pub(crate) struct Aim {
    pub(crate) hints: FaultHints,
    /// The events of a fault-free run that can trigger a fault.
    pub(crate) sites: Vec<Site>,
    /// The sites at which a worker holds a job.
    pub(crate) claims: Vec<Site>,
    /// The replicas of a protocol that is configured to fail over.
    pub(crate) failover: Option<NodeSet>,
    /// The nodes of each role that faults aim at. Never empty.
    pub(crate) roles: Vec<NodeSet>,
    /// The time at which the last operation of a fault-free run ends. Never zero.
    pub(crate) active_until: Time,
    /// The longest outage that outlasts a timeout.
    pub(crate) outage_max: Duration,
    /// Whether the scenario leaves the latency model to chaos.
    pub(crate) selects_latencies: bool,
}

/// One type of event at some nodes, and how often it occurs without faults.
#[derive(Clone, Debug)]
pub(crate) struct Site {
    pub(crate) event: TriggerEvent,
    pub(crate) label: u16,
    pub(crate) nodes: NodeSet,
    /// Positive.
    pub(crate) count: u64,
    /// For a declared window, the expiries of what the handler holds there.
    pub(crate) expiries: Option<Vec<Duration>>,
}

impl Aim {
    /// Returns the least time by which a fault that is aimed at a timeout exceeds it.
    pub(crate) fn margin(timeout: Duration, outage_min: Duration) -> Duration {
        timeout / 8 + outage_min * 4
    }

    /// Draws the focus of a seed.
    pub(super) fn focus(&self, draws: &Draws) -> Focus {
        let shared = NamedDraws::of(draws, "aimed");
        if !self.claims.is_empty() && shared.percent("claims", CLAIMS_PERCENT) {
            return Focus::Claims;
        }
        if self.failover.is_some() && shared.percent("primary", FAILOVER_PERCENT) {
            return Focus::Failover;
        }
        let storms = STORM_PERCENTS[usize::from(self.hints.windows.is_empty())];
        if shared.percent("storm", storms) {
            return Focus::Storm;
        }
        let mut rest = shared.below("focus", 100);
        let is_drawn = |(_, percent): &(Focus, u64)| {
            let is_drawn = rest < *percent;
            rest = rest.saturating_sub(*percent);
            is_drawn
        };
        Focus::PERCENTS.into_iter().find(is_drawn).expect("the shares add up to 100 %").0
    }
}

/// The inputs of one slot's draw.
pub(super) struct AimedDraw<'a> {
    aim: &'a Aim,
    profile: &'a Profile,
    slot: &'a Slot,
    focus: Focus,
    broad: RuleDraw<'a>,
    /// The decisions that all rules of the seed share.
    shared: NamedDraws<'a>,
    own: NamedDraws<'a>,
}

/// The part of a rule that depends on the way it is aimed.
struct Shot {
    when: FaultCondition,
    /// The nodes of a timed fault.
    victims: NodeSet,
    /// The shortest and the longest outage or delay.
    lengths: (Duration, Duration),
    injections: u64,
}

impl<'a> AimedDraw<'a> {
    pub(super) fn new(
        aim: &'a Aim,
        profile: &'a Profile,
        slot: &'a Slot,
        draws: &'a Draws,
    ) -> Self {
        let shared = NamedDraws::of(draws, "aimed");
        let own = NamedDraws::of(draws, slot.id);
        let broad = RuleDraw::new(profile, slot, draws);
        Self { aim, profile, slot, focus: aim.focus(draws), broad, shared, own }
    }

    /// Returns the seed's rule and its most injections, or `None` if broad chaos draws the rule.
    pub(super) fn rule(&self) -> Option<(FaultCondition, FaultAction, u64)> {
        use FaultKind::{Crash, Partition};
        let Self { aim, profile, slot, own, focus, .. } = *self;
        let is_skew = slot.kind == FaultKind::ClockJump && !aim.hints.clock_readers.is_empty();
        let percent = match focus {
            Focus::Storm if !is_skew => return None,
            Focus::Claims if (slot.kind, slot.timing) == (Crash, Timing::OneType) => 100,
            Focus::Failover
                if slot.timing == Timing::Timed && matches!(slot.kind, Crash | Partition) =>
            {
                slot.aimed_percent[Focus::Outages as usize]
            }
            Focus::Storm | Focus::Nothing | Focus::Claims | Focus::Failover => 0,
            _ => slot.aimed_percent[focus as usize],
        };
        let shot = own.percent("aimed", percent).then(|| self.shot()).flatten();
        let Shot { when, victims, lengths, injections } = shot.unwrap_or(Shot {
            when: NEVER,
            victims: aim.roles[0],
            lengths: profile.outages,
            injections: 0,
        });
        let is_timed = slot.timing == Timing::Timed;
        let is_one_way = own.percent("one way", 30) && !self.is_failover();
        // Held messages arrive at the scheduled end of a partition, even in the quiet tail.
        let is_held = own.percent("held", 25) && lengths.1 <= profile.delay_max;
        let jump = own.log_uniform("jump", JUMPS.0.as_nanos(), JUMPS.1.as_nanos());
        let params = FaultParams {
            groups: self.groups(victims),
            direction: if is_one_way {
                PartitionDirection::OneWay
            } else {
                PartitionDirection::Both
            },
            held: if is_held { PartitionMode::Hold } else { PartitionMode::Drop },
            target: match is_timed {
                true => FaultTarget::OneOf(victims.iter().collect()),
                false => FaultTarget::Actor,
            },
            length: log_uniform(lengths.0, lengths.1),
            jump: Offset::from_nanos(jump as i64 * own.pick("sign", &[1, -1])),
        };
        Some((when, params.action(slot.kind), injections))
    }

    /// Aims the rule. Returns `None` if the scenario has no suitable event.
    fn shot(&self) -> Option<Shot> {
        use FaultKind::{Delay, Loss};
        match (self.slot.timing, self.slot.kind) {
            (Timing::Timed, _) if self.is_failover() => Some(self.failover()),
            (Timing::Timed, _) => Some(self.timed()),
            (Timing::PerEvent, Delay) => Some(self.jitter()),
            (Timing::OneType, Loss | Delay) => self.at_messages(),
            (Timing::OneType, _) => self.at_site(),
            (Timing::PerEvent | Timing::UnseenType, _) => self.anywhere(),
        }
    }

    fn active(&self) -> Duration {
        self.aim.active_until.saturating_since(Time::ZERO)
    }

    /// Returns the timeouts that wait for one of these nodes.
    fn timeouts(&self, nodes: NodeSet) -> Vec<Duration> {
        let timeouts = self.aim.hints.timeouts.iter();
        timeouts.filter(|it| it.nodes.minus(nodes) != it.nodes).map(|it| it.length).collect()
    }

    /// Draws lengths just beyond one of the timeouts that fit within `max`: by one to four margins,
    /// which is about 1.1 to 1.5 times the timeout.
    fn beyond(
        &self,
        draws: NamedDraws<'_>,
        timeouts: &[Duration],
        max: Duration,
    ) -> Option<(Duration, Duration)> {
        let margin = |timeout: Duration| Aim::margin(timeout, self.profile.outages.0);
        let fits = |timeout: &&Duration| **timeout < max && **timeout + margin(**timeout) <= max;
        let timeout = *draws.choose("timeout", timeouts.iter().filter(fits))?;
        Some((timeout + margin(timeout), (timeout + margin(timeout) * 4).min(max)))
    }

    /// Draws the range of the rule's outages or delays: short, beyond a timeout, or any.
    fn lengths(&self, timeouts: &[Duration]) -> (Duration, Duration) {
        use FaultKind::{Crash, Delay, DiskStall, FailedSync, ProcessCrash, Wipe};
        let Self { profile, own, .. } = *self;
        let (shortest, longest) = profile.outages;
        let (longest, beyond_max) = match self.slot.kind {
            Delay | DiskStall => (profile.delay_max, profile.delay_max),
            _ => (longest, self.aim.outage_max),
        };
        let is_crash = matches!(self.slot.kind, Crash | ProcessCrash | FailedSync | Wipe);
        let is_outage = self.focus == Focus::Outages && self.slot.timing == Timing::Timed;
        if is_crash && !is_outage && own.percent("short", 92) {
            return (shortest, (self.active() / 32).max(shortest * 4).min(longest));
        }
        let beyond = self.beyond(own, timeouts, beyond_max).filter(|_| own.percent("beyond", 80));
        beyond.unwrap_or_else(|| {
            let min = (longest / 16).max(shortest);
            let max =
                Duration::from_nanos(own.log_uniform("length", min.as_nanos(), longest.as_nanos()));
            ((max / 2).max(shortest), max)
        })
    }

    /// Draws the number of injections. Each costs its length, and the time to get going again.
    fn injections(&self, length: Duration) -> u64 {
        if self.slot.kind == FaultKind::Rot {
            return 1; // A second flip in the same sector would restore the bit.
        }
        let cost = (length + self.active() / 32).as_nanos().saturating_mul(3);
        let max = (self.active().as_nanos() / cost).clamp(1, INJECTIONS_MAX);
        self.own.log_uniform("injections", max.div_ceil(3), max)
    }

    /// Returns the latest start of an outage that is to end before the quiet tail.
    fn latest_start(&self, length: Duration) -> Time {
        self.aim.active_until.min(self.profile.until.saturating_sub(length))
    }

    /// Aims at random times, at the nodes of one role or of all.
    fn timed(&self) -> Shot {
        let Self { aim, own, slot, .. } = *self;
        let victims = match slot.kind {
            FaultKind::ClockJump if !aim.hints.clock_readers.is_empty() => aim.hints.clock_readers,
            _ if self.focus == Focus::Restarts && own.percent("all roles", 70) => self.all_roles(),
            _ => *own.pick("role", &aim.roles),
        };
        let lengths = self.lengths(&self.timeouts(victims));
        let (injections, latest) = match slot.kind {
            FaultKind::ClockJump => (1 + own.below("injections", 3), aim.active_until),
            _ => (self.injections(lengths.1), self.latest_start(lengths.1)),
        };
        let count = (injections as u16, injections as u16);
        let when = FaultCondition::Times { count, within: (Time::ZERO, latest) };
        Shot { when, victims, lengths, injections }
    }

    fn all_roles(&self) -> NodeSet {
        self.aim.roles.iter().fold(NodeSet::EMPTY, |all, role| all.union(*role))
    }

    /// Returns whether the rule is part of a failover to a replica that lags.
    fn is_failover(&self) -> bool {
        use FaultKind::{Crash, Partition, Pause};
        let is_drawn = match self.focus {
            Focus::Outages => {
                !self.aim.hints.replica_sets.is_empty() && self.shared.percent("failover", 70)
            }
            focus => focus == Focus::Failover,
        };
        is_drawn
            && self.slot.timing == Timing::Timed
            && matches!(self.slot.kind, Crash | Partition | Pause)
    }

    fn replicas(&self) -> NodeSet {
        self.aim
            .failover
            .unwrap_or_else(|| *self.shared.pick("replicas", &self.aim.hints.replica_sets))
    }

    /// Cuts a leader off from its replicas, and then crashes it. A node of another role, such as a
    /// consumer, may pause until the new leader serves.
    fn failover(&self) -> Shot {
        let Self { aim, profile, shared, .. } = *self;
        let replicas = self.replicas();
        let leader = replicas.iter().take(1).collect();
        let timeouts = self.timeouts(replicas);
        let max = profile.outages.1;
        let longest = timeouts.iter().copied().filter(|it| *it < max / 2).max();
        let down = self.beyond(shared, longest.as_slice(), max).unwrap_or((max, max));
        // Monitors need an election after their timeout, which a primary that is back would win.
        let down = match self.focus {
            Focus::Failover => ((down.1 * 2).min(max), (down.1 * 3).min(max)),
            _ => down,
        };
        let lag = self.beyond(shared, &timeouts, self.active().min(max) / 2);
        let lag = lag.map_or(self.active().min(max) / 4, |it| it.1).max(profile.outages.0);
        let latest = self.latest_start(down.1).saturating_sub(lag);
        let start = Time::from_nanos(shared.below("start", latest.as_nanos() + 1));
        let exactly = |length: Duration| (length.min(aim.outage_max), length.min(aim.outage_max));
        let (at, victims, lengths) = match self.slot.kind {
            FaultKind::Partition => (start, leader, exactly(lag + profile.outages.0)),
            FaultKind::Pause => {
                let others = aim.roles.iter().copied().filter(|role| *role != replicas);
                (start, self.own.choose("role", others).unwrap_or(leader), exactly(lag + down.1))
            }
            _ => (start + lag, leader, down),
        };
        let when = FaultCondition::Times { count: (1, 1), within: (at, at) };
        Shot { when, victims, lengths, injections: 1 }
    }

    /// Delays the messages of handlers by less than any timeout, which reorders their actions.
    fn jitter(&self) -> Shot {
        let Self { aim, profile, own, .. } = *self;
        let timeout = aim.hints.timeouts.iter().map(|it| it.length / 4).min();
        let shortest = profile.outages.0;
        let max = timeout.unwrap_or(shortest * 64).min(profile.delay_max).max(shortest);
        let max = own.log_uniform("length", (max / 8).max(shortest).as_nanos(), max.as_nanos());
        let nodes = aim.hints.handlers.iter().collect();
        let when = FaultCondition::EachMessage {
            chance: Probability::from_ratio(own.log_uniform("share", 10, 60), 100),
            pattern: EventFilter { nodes, ..filter(TriggerEvent::Send, None) },
        };
        let lengths = ((Duration::from_nanos(max) / 8).max(shortest), Duration::from_nanos(max));
        Shot { when, victims: self.all_roles(), lengths, injections: 0 }
    }

    /// Aims at a share of the messages of one type that one role sends.
    fn at_messages(&self) -> Option<Shot> {
        let sends = self.aim.sites.iter().filter(|site| site.event == TriggerEvent::Send);
        let site = self.own.choose("site", sends)?;
        let percent_min = (200 / site.count).clamp(8, 50);
        let nodes = site.nodes.iter().collect();
        let when = FaultCondition::EachMessage {
            chance: Probability::from_ratio(self.own.log_uniform("share", percent_min, 70), 100),
            pattern: EventFilter { nodes, ..filter(TriggerEvent::Send, Some(site.label)) },
        };
        // A late request outlasts a timeout of its receiver, which is not known here.
        let lengths = self.lengths(&self.timeouts(self.all_roles()));
        Some(Shot { when, victims: site.nodes, lengths, injections: 0 })
    }

    /// Draws a site, preferring windows. A stall prefers those at which something can expire.
    fn site(&self) -> Option<&'a Site> {
        let Self { aim, own, .. } = *self;
        if self.focus == Focus::Claims {
            return own.choose("site", aim.claims.iter());
        }
        let can_expire = |site: &&Site| {
            self.slot.kind != FaultKind::Crash
                && site.expiries.iter().flatten().any(|expiry| *expiry < aim.outage_max)
        };
        let expiring = own.choose("site", aim.sites.iter().filter(can_expire));
        let window = own.choose("site", aim.sites.iter().filter(|site| site.expiries.is_some()));
        (expiring.filter(|_| own.percent("expiring", 90)))
            .or(window.filter(|_| own.percent("window", 70)))
            .or_else(|| own.choose("site", aim.sites.iter()))
    }

    /// Aims at every nth event of one site.
    fn at_site(&self) -> Option<Shot> {
        let site = self.site()?;
        let own = self.own;
        let expiries = site.expiries.clone().filter(|it| !it.is_empty());
        let lengths = self.lengths(&expiries.unwrap_or_else(|| self.timeouts(site.nodes)));
        let injections = self.injections(lengths.1).min(site.count);
        let mut pattern = filter(site.event, Some(site.label));
        let mut events = site.count;
        if site.event != TriggerEvent::Step {
            // A scenario's trigger names at most one node, and a shrunk run must repeat this one.
            let node = own.choose("node", site.nodes.iter())?;
            pattern.nodes.push(node);
            events /= u64::from(site.nodes.len());
        }
        let in_time = u128::from(events) * u128::from(self.latest_start(lengths.1).as_nanos())
            / u128::from(self.aim.active_until.as_nanos());
        let period = 1 + own.below("period", (in_time as u64 / injections).max(1)) as u32;
        // A step marks the start of an action, and a send or a force the end of one.
        let when = match site.event {
            TriggerEvent::Step => FaultCondition::Before(pattern, period),
            _ => FaultCondition::After(pattern, period),
        };
        Some(Shot { when, victims: site.nodes, lengths, injections })
    }

    /// Uses the trigger of broad chaos, with fewer injections.
    fn anywhere(&self) -> Option<Shot> {
        let handlers = self.aim.hints.handlers;
        let is_at_handlers = !handlers.is_empty() && self.own.percent("handlers", 60);
        let victims = if is_at_handlers { handlers } else { self.all_roles() };
        let lengths = self.lengths(&self.timeouts(victims));
        let injections = self.injections(lengths.1);
        let when = self.broad.condition(injections, &victims.iter().collect::<Vec<_>>())?;
        Some(Shot { when, victims, lengths, injections })
    }

    /// Draws the sides of a partition: one victim against the rest, or against its replicas. A
    /// triggered partition has all nodes on one side until it fires.
    fn groups(&self, victims: NodeSet) -> Vec<u8> {
        if self.slot.kind != FaultKind::Partition {
            return Vec::new();
        }
        let side = u8::from(self.own.percent("side", 50));
        let victim = self.own.choose("isolated", victims.iter());
        let members = self.is_failover().then(|| self.replicas());
        let group = |endpoint: usize| match NodeId(endpoint as u16) {
            node if self.profile.nodes <= node.0 => u8::MAX,
            node if members.is_some_and(|members| !members.contains(node)) => u8::MAX,
            node if self.slot.timing != Timing::Timed || Some(node) == victim => side,
            _ => 1 - side,
        };
        (0..self.profile.endpoints).map(group).collect()
    }
}

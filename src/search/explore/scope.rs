//! What a scenario asks of a search, and which parts of it a model leaves out.
//!
//! ```text
//!   latency · loss · partitions · pauses · slow nodes ──▶ covered, because any event may wait
//!   receivers · retries · sessions · kinds of crashes ──▶ modelled, unless the search omits them
//!   disks that lie, rot or are full · drifting clocks ──▶ never modelled
//! ```
//!
//! A search that leaves out a part of its scenario proves nothing. [`ScenarioScope::of`] names every
//! field of a setup and every fault, so a new one does not compile until it is placed here.

use crate::{
    base::{ids::NodeId, quantity::Probability, time::Duration},
    engine::{
        faults::{
            CrashMode, DiskFault, FaultAction, FaultBudget, FaultCondition, FaultDuration,
            FaultRule, FaultTarget,
        },
        network::Link,
        sim::{clock::ClockSkew, setup::RunSetup},
    },
    scenario::plan::Plan,
};

pub(crate) use crate::scenario::search_bounds::Omission;

/// The crashes that stand for those of chaos, which has no limit of its own.
pub(crate) const CHAOS_CRASHES: u16 = 2;

impl Omission {
    pub(crate) const ALL: [Self; 6] = [
        Self::Receivers,
        Self::Retries,
        Self::Sessions,
        Self::CrashModes,
        Self::DiskFaults,
        Self::ClockFaults,
    ];

    /// Returns its name on the command line and in JSON.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Receivers => "receivers",
            Self::Retries => "retries",
            Self::Sessions => "sessions",
            Self::CrashModes => "crash-modes",
            Self::DiskFaults => "disk-faults",
            Self::ClockFaults => "clock-faults",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|omission| omission.name() == name)
    }

    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::Receivers => "the other nodes that could receive a request",
            Self::Retries => "the retries and redirects of clients",
            Self::Sessions => "the preferred servers and session tokens of clients",
            Self::CrashModes => "crashes that wipe a disk or keep its cache",
            Self::DiskFaults => "disks that lie, rot, misdirect, fill up or fail a file's sync",
            Self::ClockFaults => "clocks that drift, jump repeatedly or are skewed at clients",
        }
    }

    /// Returns whether a search can include it.
    pub(crate) fn can_be_modelled(self) -> bool {
        !matches!(self, Self::DiskFaults | Self::ClockFaults)
    }
}

/// A set of omissions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Omissions(u8);

impl Omissions {
    pub(crate) const NONE: Self = Self(0);

    pub(crate) fn contains(self, omission: Omission) -> bool {
        self.0 >> omission as u8 & 1 == 1
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Omission> {
        Omission::ALL.into_iter().filter(move |omission| self.contains(*omission))
    }
}

impl FromIterator<Omission> for Omissions {
    fn from_iter<I: IntoIterator<Item = Omission>>(omissions: I) -> Self {
        Self(omissions.into_iter().fold(0, |bits, omission| bits | 1 << omission as u8))
    }
}

/// How one node can crash.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeCrashes {
    /// Empty if it never does.
    pub(crate) modes: Vec<CrashMode>,
    pub(crate) restarts: bool,
}

/// A fault rule of the scenario that crashes nodes.
#[derive(Clone, Debug)]
pub(crate) struct WrittenCrash {
    pub(crate) id: String,
    /// The nodes that it may select.
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) is_wipe: bool,
}

/// The faults of a scenario, in the terms of the untimed model.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "a scenario can have any combination")]
pub(crate) struct ScenarioScope {
    /// The most crashes of one run; `u16::MAX` if there is no limit.
    pub(crate) crashes_max: u16,
    pub(crate) has_chaos_crashes: bool,
    /// The most crashes of one run that wipe a disk, within the scenario's `budget`.
    pub(crate) wipes_max: u16,
    pub(crate) nodes: Vec<NodeCrashes>,
    pub(crate) written_crashes: Vec<WrittenCrash>,
    pub(crate) may_duplicate: bool,
    /// Whether a running node can be paused or cut off, so that its clients turn to another.
    pub(crate) may_isolate: bool,
    pub(crate) has_bad_disks: bool,
    /// A failed sync of a log is a crash, but that of a file returns an error to the protocol.
    pub(crate) has_failed_syncs: bool,
    /// Whether a node's clock can be wrong in a way that its three offsets and single jumps are not.
    pub(crate) has_unmodelled_node_clocks: bool,
    pub(crate) has_client_clock_skew: bool,
}

impl ScenarioScope {
    pub(crate) fn of(plan: &Plan) -> Self {
        #[expect(clippy::unneeded_field_pattern, reason = "a new field must be placed here")]
        let RunSetup {
            link,
            links,
            clocks: ClockSkew { offset_max: _, offset_deviation, drift_max },
            client_offset_max,
            script,
            rules,
            budget,
            // These only decide the order of events, or lose a message.
            client_link: _,
            by_label: _,
            force: _,
            service: _,
            swarm: _,
            weather: _,
            messages_expected: _,
            ties: _,
            heal_at: _,
            // `world::clients` models these.
            workload: _,
            patience: _,
            manners: _,
            until: _,
            targets: _,
            // The untimed driver applies these as a timed run does.
            geometry: _,
            ablated: _,
            end: _,
            crash_model: _,
            // Each of these concerns particular timed runs.
            chaos: _,
            version: _,
            continues_clients: _,
            ignoring_until: _,
            throttle: _,
            schedule: _,
            last_at_steps: _,
            final_check_at: _,
            guard: _,
            variation: _,
            request_times: _,
            closed_loop: _,
            budgeted_rules: _,
        } = &*plan.setup;

        let mut links = std::iter::once(link).chain(links.iter().map(|(_, link)| link));
        let mut scope = Self {
            nodes: vec![NodeCrashes::default(); plan.catalog.nodes.len()],
            may_duplicate: links.any(duplicates) || script.duplicates_messages(),
            has_unmodelled_node_clocks: *offset_deviation > Duration::ZERO
                || *drift_max != ClockSkew::default().drift_max
                || script.has_clocks(),
            has_client_clock_skew: *client_offset_max > Duration::ZERO,
            ..Self::default()
        };

        let written_count = plan.setup.written_rules().len();
        let mut random_wipes: u16 = 0;
        for (index, rule) in rules.iter().enumerate() {
            let is_chaos = index >= written_count;
            let count = if is_chaos { u16::MAX } else { injections_max(&rule.when) };
            if count == 0 {
                continue;
            }
            scope.add_rule(rule, count, is_chaos);
            if matches!(rule.what, FaultAction::Crash { disk: CrashMode::Wipe, .. }) {
                let is_random = is_chaos || rule.when.is_random();
                let total = if is_random { &mut random_wipes } else { &mut scope.wipes_max };
                *total = total.saturating_add(count);
            }
        }

        // The budget refuses only random faults.
        if let FaultBudget::Enforce(tolerance) = budget {
            random_wipes = random_wipes.min(tolerance.amnesia_max);
        }
        scope.wipes_max = scope.wipes_max.saturating_add(random_wipes);
        if scope.wipes_max == 0 {
            for node in &mut scope.nodes {
                node.modes.retain(|mode| *mode != CrashMode::Wipe);
            }
        }
        if scope.has_chaos_crashes {
            scope.crashes_max = scope.crashes_max.saturating_add(CHAOS_CRASHES);
        }
        scope
    }

    /// Returns whether every node can lose power and restart, as in a search that ignores the faults.
    pub(crate) fn may_crash_any_node(&self) -> bool {
        self.nodes.iter().all(|node| node.restarts && node.modes.contains(&CrashMode::Keep))
    }

    /// Adds a rule that fires up to `count` times.
    fn add_rule(&mut self, rule: &FaultRule, count: u16, is_chaos: bool) {
        let (target, down, mode) = match &rule.what {
            FaultAction::Crash { node, down, disk, .. } => (node, down, *disk),
            FaultAction::FailForce { node, down, .. } => {
                self.has_failed_syncs = true;
                (node, down, CrashMode::Keep)
            }
            FaultAction::BadDisk { how, .. } => {
                self.has_bad_disks |= match how {
                    DiskFault::Slow(_) => false,
                    DiskFault::Lies
                    | DiskFault::Full
                    | DiskFault::Rots { .. }
                    | DiskFault::Misdirects => true,
                };
                return;
            }
            FaultAction::JumpClock { .. } => {
                self.has_unmodelled_node_clocks |= count > 1;
                return;
            }
            FaultAction::Duplicate(_) => {
                self.may_duplicate = true;
                return;
            }
            FaultAction::Pause { .. } | FaultAction::Cut { .. } => {
                self.may_isolate = true;
                return;
            }
            FaultAction::Slow { .. }
            | FaultAction::StallDisk { .. }
            | FaultAction::SlowLink { .. }
            | FaultAction::Lose
            | FaultAction::Delay(_) => return,
        };

        if is_chaos {
            self.has_chaos_crashes = true;
        } else {
            self.crashes_max = self.crashes_max.saturating_add(count);
            let all = (0..self.nodes.len() as u16).map(NodeId);
            let selected = all.filter(|node| may_select(target, &rule.when, *node));
            // The parts of a rule follow each other, and have its id.
            match self.written_crashes.last_mut().filter(|last| last.id == rule.id) {
                Some(last) => last.nodes.extend(selected),
                None => self.written_crashes.push(WrittenCrash {
                    id: rule.id.clone(),
                    nodes: selected.collect(),
                    is_wipe: mode == CrashMode::Wipe,
                }),
            }
        }
        for (id, node) in (0..).map(NodeId).zip(&mut self.nodes) {
            if !is_chaos && !may_select(target, &rule.when, id) {
                continue;
            }
            node.restarts |= *down != FaultDuration::Forever;
            if !node.modes.contains(&mode) {
                node.modes.push(mode);
            }
        }
    }
}

fn duplicates(link: &Link) -> bool {
    link.duplication != Probability::NEVER || link.replay != Probability::NEVER
}

/// Returns how often a rule can fire in one run.
fn injections_max(when: &FaultCondition) -> u16 {
    match when {
        FaultCondition::Times { count: (_, max), .. } => *max,
        FaultCondition::Poisson { .. }
        | FaultCondition::EachMessage { .. }
        | FaultCondition::EachForce { .. }
        | FaultCondition::EachEffect { .. } => u16::MAX,
        FaultCondition::At(_)
        | FaultCondition::Before(..)
        | FaultCondition::After(..)
        | FaultCondition::Inside(..) => 1,
    }
}

fn may_select(target: &FaultTarget, when: &FaultCondition, node: NodeId) -> bool {
    if let FaultTarget::OneOf(nodes) = target {
        return nodes.contains(&node);
    }
    let actors = match when {
        FaultCondition::EachForce { nodes, .. } | FaultCondition::EachEffect { nodes, .. } => nodes,
        FaultCondition::EachMessage { pattern: filter, .. }
        | FaultCondition::Before(filter, _)
        | FaultCondition::After(filter, _)
        | FaultCondition::Inside(filter, ..) => &filter.nodes,
        FaultCondition::At(_) | FaultCondition::Times { .. } | FaultCondition::Poisson { .. } => {
            return true;
        }
    };
    actors.is_empty() || actors.contains(&node)
}

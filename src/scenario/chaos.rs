//! The `chaos` section of a scenario: which faults its seeds draw.
//!
//! ```text
//!   settings + the protocol's guarantees ──▶ fault kinds ─┐
//!   a fault-free run ──────────────────────▶ profile ─────┴─▶ engine::faults::chaos
//! ```
//!
//! `--chaos` adds an empty section, and `--chaos=aimed` sets its `mode`. Both travel among the `--set`
//! overrides like a rules file.
//!
//! Crashes, pauses, partitions, loss, delay and disk stalls are always drawn, even where a design
//! does not claim to survive them: leaving out the crash that breaks a dual write would be a false
//! pass. For the other kinds, the guarantees of the checked properties decide.

mod aim;
mod clusters;
mod deadlines;
mod profile;

pub(crate) use self::deadlines::original_offset;
pub(super) use deadlines::moved_deadlines;

use super::{
    applicability::{has_disk, has_raw_files, reads_wall_clock},
    plan::Plan,
};
use crate::{
    base::{
        model_version::{Correction, ModelVersion},
        settings::{Bounds, Described as _},
        text::source::{PathError, unwrapped},
    },
    engine::{
        api::{
            guarantees::{FAILED_SYNC_READ_AS_NEW, ROT_WITH_FULL_DISK},
            protocol::BadSetting,
        },
        faults::{
            FaultBudget,
            chaos::{Chaos, FaultKind},
        },
        network::LinkOrder,
        storage::device::FailedSync,
    },
    scenario::prelude::*,
};
use serde::Deserialize;
use std::sync::Arc;

/// The name of the section.
pub(crate) const SECTION: &str = "chaos";
/// The section that `--chaos=aimed` adds.
pub(crate) const AIMED_SECTION: &str = "(mode: Aimed)";
/// The path of the override that `--chaos` stands for.
pub(crate) const FLAG: &str = "--chaos";
/// The same for `--chaos=aimed`.
pub(crate) const AIMED_FLAG: &str = "--chaos=aimed";

/// Returns whether an override stands for one of these flags, which its path then spells.
pub(crate) fn is_flag(path: &str) -> bool {
    path == FLAG || path == AIMED_FLAG
}

crate::settings! {
    /// The distribution from which chaos draws its faults.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(crate) enum ChaosMode {
        /// Many overlapping faults of any length, which can keep a small system down.
        #[default]
        Broad,
        /// Few faults, aimed at unfinished work and just longer than the scenario's timeouts.
        /// The deadlines of rules count from the end of faults.
        Aimed,
    }

    /// Random faults that each seed chooses, in addition to `faults`. `--chaos=aimed` adds
    /// `chaos: (mode: Aimed)`, `--chaos` adds `chaos: ()`, and `chaos: None` disables it. Each kind
    /// of fault can be switched on or off; by default the protocol's guarantees decide.
    #[derive(Clone, Debug, Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    #[serde(rename = "Chaos")]
    pub(crate) struct ChaosSettings {
        /// The distribution of faults.
        mode: ChaosMode,
        /// Power failures, also between two effects of a handler. On by default.
        crash: Option<bool>,
        /// Crashes that keep the page cache. On by default.
        process_crash: Option<bool>,
        /// Pauses of a node. On by default.
        pause: Option<bool>,
        /// Partitions between nodes, in one or both directions. On by default.
        partition: Option<bool>,
        /// Lost messages between nodes. On by default.
        loss: Option<bool>,
        /// Late messages between nodes. On by default.
        delay: Option<bool>,
        /// Duplicated messages. Off by default on FIFO links, and in a `System` with `Aimed`.
        duplication: Option<bool>,
        /// Disks that stall. On by default.
        disk_stall: Option<bool>,
        /// Syncs that fail. On by default, except with `failed_sync: ReadAsNew`.
        failed_sync: Option<bool>,
        /// Full disks, for protocols with raw files.
        full_disk: Option<bool>,
        /// Bit rot, for protocols with raw files.
        rot: Option<bool>,
        /// Misdirected writes, for protocols with raw files.
        misdirection: Option<bool>,
        /// Crashes that erase a disk. Off by default unless `budget` allows them.
        wipe: Option<bool>,
        /// Jumps of a wall clock. Off by default unless every checked property is guaranteed, or
        /// with `Aimed` a handler reads the clock.
        clock_jump: Option<bool>,
        /// The longest outage or message delay; by default half of the time before the quiet tail,
        /// and with `Aimed` all of it. Setting it also makes `Measured` the default of `weather`.
        outage_max: Option<Duration> => Bounds::LONGER_THAN_NOTHING,
        /// The time after which no fault starts; by default the start of the quiet tail.
        until: Option<Duration> => Bounds::LONGER_THAN_NOTHING,
        /// For real servers, the roles that chaos does not hit, such as a database that you trust.
        /// A partition can still cut other servers off from them.
        exempt: Vec<String>,
    }
}

/// Each fault kind with the name of its setting and its description.
pub(crate) const KINDS: [(FaultKind, &str, &str); 14] = [
    (FaultKind::Crash, "crash", "crashes"),
    (FaultKind::ProcessCrash, "process_crash", "process crashes"),
    (FaultKind::Pause, "pause", "pauses"),
    (FaultKind::Partition, "partition", "partitions"),
    (FaultKind::Loss, "loss", "lost messages"),
    (FaultKind::Delay, "delay", "delayed messages"),
    (FaultKind::Duplication, "duplication", "duplicated messages"),
    (FaultKind::DiskStall, "disk_stall", "disk stalls"),
    (FaultKind::FailedSync, "failed_sync", "failed syncs"),
    (FaultKind::Rot, "rot", "bit rot"),
    (FaultKind::FullDisk, "full_disk", "full disks"),
    (FaultKind::Misdirection, "misdirection", "misdirected writes"),
    (FaultKind::Wipe, "wipe", "wiped disks"),
    (FaultKind::ClockJump, "clock_jump", "clock jumps"),
];

impl ChaosSettings {
    /// Validates the section of the scenario at `root`.
    pub(super) fn errors(&self, text: &str, root: &SyntaxNode) -> Vec<Diagnostic> {
        let node = section(text, root).expect("the settings come from that section");
        let out_of_bounds = |BadSetting { field, reason }| {
            let span = node.field(text, field).unwrap_or(node).span;
            Diagnostic::error(Code::BadSetting, span, reason).label("here")
        };
        let reserved = |id: &SyntaxNode| {
            let name = id.string(text).filter(|name| Chaos::is_rule_id(name))?;
            let message = format!("the rule id `{name}` is already used by chaos");
            let error = Diagnostic::error(Code::DuplicateRule, id.span, message);
            Some(error.label("duplicate id").help("give this rule another id"))
        };
        let rules = root.field(text, "faults").map_or(&[][..], SyntaxNode::items);
        let clashes = rules.iter().filter_map(|rule| reserved(rule.field(text, "id")?));
        self.refused().into_iter().map(out_of_bounds).chain(clashes).collect()
    }

    /// Returns the text that replaces the scenario's, if the mode changes its rules.
    pub(super) fn edit_rules(&self, edited: &EditedText, root: &SyntaxNode) -> Option<EditedText> {
        (self.mode == ChaosMode::Aimed).then(|| deadlines::counted_after_faults(edited, root))?
    }

    fn written(&self, kind: FaultKind) -> Option<bool> {
        match kind {
            FaultKind::Crash => self.crash,
            FaultKind::ProcessCrash => self.process_crash,
            FaultKind::Pause => self.pause,
            FaultKind::Partition => self.partition,
            FaultKind::Loss => self.loss,
            FaultKind::Delay => self.delay,
            FaultKind::Duplication => self.duplication,
            FaultKind::DiskStall => self.disk_stall,
            FaultKind::FailedSync => self.failed_sync,
            FaultKind::FullDisk => self.full_disk,
            FaultKind::Rot => self.rot,
            FaultKind::Misdirection => self.misdirection,
            FaultKind::Wipe => self.wipe,
            FaultKind::ClockJump => self.clock_jump,
        }
    }
}

/// Returns the section, unless it is absent or `None`.
pub(crate) fn section<'n>(text: &str, root: &'n SyntaxNode) -> Option<&'n SyntaxNode> {
    let node = unwrapped(root.field(text, SECTION)?, text);
    (node.text(text) != "None").then_some(node)
}

/// Applies `--chaos` or `--chaos=aimed`. The scenario's own section keeps its other settings.
pub(super) fn apply_flag(edited: &mut EditedText, flag: &str) -> Result<(), PathError> {
    let tree =
        SyntaxTree::parse(&edited.text).map_err(|error| PathError::Source(Box::new(error)))?;
    match (section(&edited.text, &tree.root), flag == AIMED_FLAG) {
        (Some(_), false) => Ok(()),
        (Some(_), true) => edited.set("chaos.mode", "Aimed", flag),
        (None, false) => edited.set(SECTION, "()", flag),
        (None, true) => edited.set(SECTION, AIMED_SECTION, flag),
    }
}

/// Adds the chaos rules to a plan, and the quiet tail that they need. `root` is its syntax.
pub(super) fn install(
    plan: &mut Plan,
    root: &SyntaxNode,
    settings: &ChaosSettings,
    is_built_in: bool,
) -> Result<(), Box<Diagnostic>> {
    clusters::check_exempt_roles(plan, root, settings)?;
    if plan.catalog.has_hosts() {
        clusters::install(plan, settings);
        return Ok(());
    }
    let is_aimed = settings.mode == ChaosMode::Aimed;
    let hints = plan.catalog.fault_hints().filter(|_| is_aimed);
    let mut kinds = Vec::new();
    for (kind, ..) in KINDS {
        let by_default = || match (kind, hints) {
            // Its connections deliver a request once, so only a caller's retry repeats it.
            (FaultKind::Duplication, Some(_)) => false,
            (FaultKind::ClockJump, Some(hints)) => !hints.clock_readers.is_empty(),
            _ => is_drawn_by_default(plan, kind, &kinds, is_built_in),
        };
        if settings.written(kind).unwrap_or_else(by_default) {
            kinds.push(kind);
        }
    }
    let mut setup = (*plan.setup).clone();
    extend_quiet_tail(&mut setup);
    if let (Some(true), FaultBudget::Enforce(tolerance)) = (settings.wipe, &mut setup.budget) {
        tolerance.amnesia_max = tolerance.amnesia_max.max(1);
    }
    let measured = profile::measure(plan, &setup, settings);
    setup.messages_expected = measured.messages;
    let aim = is_aimed.then(|| aim::prepare((plan, root), &mut setup, settings, &measured));
    if let Some(aim) = &aim {
        let outage_min = measured.profile.outages.0;
        plan.warnings.extend(aim::unreached_durations(aim, &setup, settings, outage_min));
    }
    let chaos = Chaos::install(&mut setup.rules, &kinds, measured.profile, aim);
    setup.chaos = Some(Arc::new(chaos));
    plan.setup = Arc::new(setup);
    Ok(())
}

/// The shortest quiet tail that chaos adds to a scenario without one.
const TAIL_MIN: Duration = Duration::from_secs(5);

/// Makes room to recover: faults can hold up all work until the quiet tail begins.
fn extend_quiet_tail(setup: &mut RunSetup) {
    let heal_at = setup.heal_at.unwrap_or(setup.end);
    let faulty = heal_at.saturating_since(Time::ZERO);
    if setup.heal_at.replace(heal_at).is_none() {
        setup.end = heal_at + faulty.max(TAIL_MIN);
    } else if setup.end.saturating_since(heal_at) < faulty / 2 {
        setup.end = heal_at + faulty;
    }
}

/// Returns whether a fault voids a property of `Wal` in an earlier model version. The declared
/// guarantees describe only the current one, and a saved run must keep the faults that it drew.
fn is_voided_in_version(version: ModelVersion, fault: &str, property: &str) -> bool {
    let exceptions = [("Rots", "shipping.order"), (ROT_WITH_FULL_DISK, "recovery.idempotent")];
    !version.has(Correction::SealedBeforeExposed) && exceptions.contains(&(fault, property))
}

/// Returns whether a kind is drawn unless the scenario says otherwise. `earlier` has the kinds
/// before it that are drawn.
fn is_drawn_by_default(
    plan: &Plan,
    kind: FaultKind,
    earlier: &[FaultKind],
    is_built_in: bool,
) -> bool {
    let setup = &plan.setup;
    let protocol = plan.protocol.as_str();
    let checked = || plan.checks.iter().flat_map(|check| check.properties).map(|it| it.name);
    let guaranteed = |faults: &[&str]| {
        let properties = plan.configured.promised(&|fault| faults.contains(&fault));
        checked().filter(|name| properties.contains(name)).count()
    };
    let has_no_exception = |fault: &str| guaranteed(&[fault]) == guaranteed(&[]);
    let is_tolerated = |fault: &str| {
        let is_voided = |property| is_voided_in_version(setup.version, fault, property);
        guaranteed(&[fault]) == checked().count().max(1) && !checked().any(is_voided)
    };
    let uses_disk = !is_built_in || has_disk(protocol);
    let has_files = is_built_in && has_raw_files(protocol);
    match kind {
        FaultKind::DiskStall | FaultKind::FailedSync | FaultKind::Wipe
            if plan.catalog.server().is_some() =>
        {
            false
        }
        FaultKind::Crash | FaultKind::Pause => true,
        FaultKind::Partition | FaultKind::Loss | FaultKind::Delay => plan.catalog.nodes.len() > 1,
        FaultKind::ProcessCrash | FaultKind::DiskStall => uses_disk,
        FaultKind::Duplication => {
            plan.catalog.nodes.len() > 1
                && setup.link.order != LinkOrder::Fifo
                && has_no_exception("Duplicate")
        }
        FaultKind::FailedSync => {
            let reads_as_new = setup.geometry.failed_sync == FailedSync::ReadAsNew;
            uses_disk && (!reads_as_new || is_tolerated(FAILED_SYNC_READ_AS_NEW))
        }
        FaultKind::FullDisk => {
            has_files
                && is_tolerated("Full")
                && (!earlier.contains(&FaultKind::Rot) || is_tolerated(ROT_WITH_FULL_DISK))
        }
        FaultKind::Rot => has_files && is_tolerated("Rots"),
        FaultKind::Misdirection => has_files && is_tolerated("Misdirects"),
        FaultKind::Wipe => {
            matches!(setup.budget, FaultBudget::Enforce(tolerance) if tolerance.amnesia_max > 0)
                && has_no_exception("Wipe")
        }
        FaultKind::ClockJump => {
            (!is_built_in || reads_wall_clock(protocol)) && is_tolerated("JumpClock")
        }
    }
}

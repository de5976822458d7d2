//! Adds a fault that an exception names to a scenario, as overrides.
//!
//! ```text
//!   the scenario has JumpClock by 500ms   ──▶ clocks.client_offset_max=500ms
//!   the scenario wipes the disk of r1     ──▶ the disk of r1 lies, and r1 crashes at the same moment
//! ```
//!
//! The new fault takes its size, time and target from those that the scenario has. A larger one, or one
//! at every node, would defeat any design.

use super::{Override, fault_path};
use crate::{
    base::quantity::{Offset, PartsPerMillion},
    engine::faults::{CrashMode, CrashPoint, DiskFault, FaultAction, FaultClass},
    scenario::{
        exceptions::fault::{ExceptionFault, FaultPart},
        model::Scenario,
        write::line,
    },
    search::prelude::*,
};

/// The id of an added rule.
const ADDED: &str = "of_exception";
/// The chance of a fault that can hit any message.
const MESSAGE_CHANCE: &str = "20%";
/// In parts per million.
const DRIFT_MAX: u128 = 100_000;

/// Returns the overrides of the run with this index, or `None` if the scenario has nothing from which
/// the fault can be derived. A fault that the scenario has already needs no override.
pub(super) fn with_fault(plan: &Plan, fault: &str, index: u64) -> Option<Vec<Override>> {
    let fault = ExceptionFault::named(fault);
    if fault.may_occur(&plan.setup) {
        return Some(Vec::new());
    }
    let scenario = &plan.scenario;
    let builder = Builder { plan, scenario, index };
    let mut sets = Vec::new();
    for part in fault.parts.iter().filter(|part| !part.may_occur(&plan.setup)) {
        sets.extend(builder.add(*part)?);
    }
    (!sets.is_empty()).then_some(sets)
}

struct Builder<'a> {
    plan: &'a Plan,
    scenario: &'a Scenario,
    index: u64,
}

impl Builder<'_> {
    fn add(&self, part: FaultPart) -> Option<Vec<Override>> {
        let one = match part {
            FaultPart::ClockOffset => set("clocks.offset_max", &self.skew()?.to_string()),
            FaultPart::ClockDeviation => set("clocks.offset_deviation", &self.skew()?.to_string()),
            FaultPart::ClientClockOffset => {
                set("clocks.client_offset_max", &self.skew()?.to_string())
            }
            FaultPart::ClockDrift => set("clocks.drift_max", &self.drift()?.to_string()),
            FaultPart::LinkLoss => set("network.loss", MESSAGE_CHANCE),
            FaultPart::LinkDuplication => set("network.duplication", MESSAGE_CHANCE),
            FaultPart::LinkReplay => set("network.replay", MESSAGE_CHANCE),
            FaultPart::LinkCorruption => set("network.corruption", MESSAGE_CHANCE),
            FaultPart::ClientRetries => set("clients.retry", "Immediate"),
            FaultPart::ClientLoss => {
                let latency = self.plan.setup.client_link.latency.typical();
                let link = format!("(latency: Fixed(\"{latency}\"), loss: \"{MESSAGE_CHANCE}\")");
                set("network.client", &link)
            }
            FaultPart::FailedSync(result) => set("disk.failed_sync", &format!("{result:?}")),
            FaultPart::Class([FaultClass::JumpClock]) => self.clock_jump()?,
            FaultPart::Class([FaultClass::Duplicate]) => {
                self.add_rule(&format!("EachMessage(chance: \"{MESSAGE_CHANCE}\")"), "Duplicate()")
            }
            FaultPart::Class(classes) => return self.convert_rules(*classes.first()?),
            FaultPart::PermanentCrash | FaultPart::CrashLoop => return None,
        };
        Some(vec![one])
    }

    /// Returns the largest error of a clock that the scenario allows, unless its clocks are exact.
    fn skew(&self) -> Option<Duration> {
        let setup = &self.plan.setup;
        let clocks = setup.clocks;
        let drift = clocks.drift_max.scale(self.scenario.run.r#for) - self.scenario.run.r#for;
        let jumps = setup.rules.iter().filter_map(|rule| match rule.what {
            FaultAction::JumpClock { by, .. } => {
                Some(Duration::from_nanos(by.as_nanos().unsigned_abs()))
            }
            _ => None,
        });
        let scripted = self.scenario.script.clocks.iter();
        let scripted = scripted.map(|it| Duration::from_nanos(it.offset.as_nanos().unsigned_abs()));
        let configured =
            [clocks.offset_max, clocks.offset_deviation, setup.client_offset_max, drift];
        jumps.chain(scripted).chain(configured).max().filter(|skew| !skew.is_zero())
    }

    /// Returns the drift that adds up to the skew by the end of the run.
    fn drift(&self) -> Option<PartsPerMillion> {
        let length = u128::from(self.scenario.run.r#for.as_nanos().max(1));
        let parts = u128::from(self.skew()?.as_nanos()) * 1_000_000 / length;
        Some(PartsPerMillion::new(parts.clamp(1, DRIFT_MAX) as i32))
    }

    fn clock_jump(&self) -> Option<Override> {
        let nanos = i64::try_from(self.skew()?.as_nanos()).ok()?;
        let by = Offset::from_nanos(if self.index.is_multiple_of(2) { nanos } else { -nanos });
        let jump = line(&FaultSpec::JumpClock { node: TargetNode::Any, by });
        let end = self.plan.setup.heal_at.unwrap_or(self.plan.setup.end);
        Some(self.add_rule(&format!("Times(count: 1, within: (\"0s\", \"{end}\"))"), &jump))
    }

    /// Turns the scenario's own crashes or damaged sectors into faults of this class.
    fn convert_rules(&self, class: FaultClass) -> Option<Vec<Override>> {
        let mut sets = Vec::new();
        let mut targets = Vec::new();
        for (index, rule) in self.scenario.faults.iter().enumerate() {
            let Some(action) = converted(&rule.r#do, class) else { continue };
            let path = fault_path(index, &rule.id);
            sets.push((format!("{path}.do"), line(&action)));
            targets.push(rule.target_name().map_or(TargetNode::Any, TargetNode::Node));
        }
        let node = targets.into_iter().next()?;
        if class == FaultClass::Lie {
            let r#for = Some(DurationSpec::Forever);
            let lie = FaultSpec::BadDisk { node, how: DiskFault::Lies, r#for };
            sets.push(self.add_rule("At(\"0s\")", &line(&lie)));
        }
        Some(sets)
    }

    fn add_rule(&self, when: &str, action: &str) -> Override {
        let rule = format!("(id: \"{ADDED}\", when: {when}, do: {action})");
        match self.scenario.faults.len() {
            0 => set("faults", &format!("[{rule}]")),
            count => (format!("faults[+{count}]"), rule),
        }
    }
}

fn set(path: &str, value: &str) -> Override {
    (path.to_owned(), value.to_owned())
}

/// Returns a fault of this class in the place of `action`, if it can take that place.
fn converted(action: &FaultSpec, class: FaultClass) -> Option<FaultSpec> {
    match action.clone() {
        FaultSpec::Crash { node, down, .. } | FaultSpec::FailForce { node, down, .. } => {
            let (keeps, sectors, names) = (None, None, None);
            let disk = match class {
                FaultClass::Wipe => CrashMode::Wipe,
                // A lie shows at the next power failure.
                FaultClass::Crash | FaultClass::Lie => CrashMode::Keep,
                FaultClass::FailForce => {
                    return Some(FaultSpec::FailForce { node, down, keeps, sectors, names });
                }
                _ => return None,
            };
            Some(FaultSpec::Crash {
                node,
                down,
                cut: CrashPoint::default(),
                disk,
                keeps,
                sectors,
                names,
            })
        }
        FaultSpec::BadDisk {
            node, how: DiskFault::Rots { .. } | DiskFault::Misdirects, ..
        } => {
            let how = match class {
                FaultClass::Rot => DiskFault::Rots { file: None, sector: None },
                FaultClass::Misdirect => DiskFault::Misdirects,
                _ => return None,
            };
            Some(FaultSpec::BadDisk { node, how, r#for: None })
        }
        _ => None,
    }
}

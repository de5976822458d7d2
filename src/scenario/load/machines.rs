//! Converts a scenario's disks, clocks and fault budget to the engine's types.
//!
//! ```text
//!   disk ──▶ DiskModel        clocks ──▶ ClockSkew        budget ──▶ FaultBudget
//! ```

use crate::{
    engine::{
        api::protocol::FaultTolerance, faults::FaultBudget as EngineBudget, sim::clock::ClockSkew,
        storage::device::DiskModel,
    },
    scenario::model::{Budget, Clocks, Disk},
};

pub(super) fn geometry(disk: &Disk) -> DiskModel {
    let Disk { seek, sector, failed_sync, .. } = *disk;
    DiskModel { seek, sector, failed_sync }
}

pub(super) fn clocks(clocks: &Clocks) -> ClockSkew {
    let Clocks { offset_max, offset_deviation, drift_max, .. } = *clocks;
    ClockSkew { offset_max, offset_deviation, drift_max }
}

pub(super) fn budget(budget: Budget, tolerance: FaultTolerance) -> EngineBudget {
    match budget {
        Budget::Enforce => EngineBudget::Enforce(tolerance),
        Budget::AtMost { unavailable, amnesia } => EngineBudget::Enforce(FaultTolerance {
            unavailable_max: unavailable,
            amnesia_max: amnesia,
        }),
        Budget::Unlimited => EngineBudget::Unlimited,
    }
}

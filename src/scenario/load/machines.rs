//! Converts a scenario's disks, clocks and fault budget to the engine's types.
//!
//! ```text
//!   disk ──▶ DiskModel        clocks ──▶ ClockSkew        budget ──▶ FaultBudget
//! ```

use crate::{
    base::text::diagnostic::{Diagnostic, Severity},
    engine::{
        api::protocol::FaultTolerance,
        faults::FaultBudget as EngineBudget,
        sim::{clock::ClockSkew, runner::Catalog},
        storage::{device::DiskModel, images::CrashModel},
    },
    scenario::{
        crash_images::CrashImages,
        file_system,
        model::{Budget, Clocks, Disk, Scenario},
    },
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

impl super::Loader<'_> {
    /// Resolves `file_system` and the section `crash_images`.
    pub(super) fn crash_model(
        &mut self,
        scenario: &Scenario,
        catalog: &Catalog,
        warnings: &mut Vec<Diagnostic>,
    ) -> CrashModel {
        let file_system = file_system::resolve(self.text, self.root, catalog, scenario);
        let file_system = self.collect_errors(file_system).unwrap_or_default();
        let images = &scenario.crash_images;
        for diagnostic in images.check(self.text, self.root, &scenario.faults, file_system) {
            match diagnostic.severity {
                Severity::Error => self.errors.push(diagnostic),
                Severity::Warning => warnings.push(diagnostic),
            }
        }
        // The loader may still simulate a scenario that has errors.
        let images = if self.errors.is_empty() { images } else { &CrashImages::default() };
        let disk = self.root.field(self.text, "disk");
        let states_failed_sync =
            disk.is_some_and(|it| it.field(self.text, "failed_sync").is_some());
        CrashModel { states_failed_sync, ..images.model(file_system, self.version()) }
    }
}

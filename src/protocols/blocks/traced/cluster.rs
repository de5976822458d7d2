//! The runs of a cluster, whose hosts share one tracer and one tape.
//!
//! ```text
//!   HostStep ──▶ the tracer or the tape ──▶ what the host has done, and whether its program has ended
//! ```

use super::{Source, TracedProgram, TracedRun};
use crate::engine::api::{
    context::Ctx,
    host_tracer::{HostReport, HostSpec, HostStep},
    prepared_folder::{Preparation, PreparedFolder},
    protocol::Protocol,
    tracer::{CallResult, FileCall, Interruption, KernelModel, Step},
};
use std::{
    path::PathBuf,
    sync::{Arc, PoisonError},
};

impl TracedProgram {
    /// Like `prepared_folder`, for the role of a cluster that has these variables.
    pub(crate) fn prepared_folder_of(
        &self,
        variables: Vec<(String, String)>,
    ) -> Arc<PreparedFolder> {
        let volatile = self.0.volatile.clone();
        let model = KernelModel::Seeded(0);
        self.prepare(&Preparation { volatile, variables, inherits_environment: false, model })
    }

    /// Returns the paths that may be the programs of the runs so far.
    pub(crate) fn program_paths(&self) -> Vec<PathBuf> {
        let remarks = self.0.remarks.lock().unwrap_or_else(PoisonError::into_inner);
        remarks.programs.iter().cloned().collect()
    }

    pub(crate) fn begin_cluster_run<P: Protocol>(
        &self,
        ctx: &mut Ctx<'_, P>,
        hosts: &[HostSpec],
    ) -> TracedRun {
        self.begin_run_with(ctx, || self.0.launcher.cluster_tracer(&self.0.volatile, hosts))
    }
}

impl TracedRun {
    pub(crate) fn perform_on_host(
        &mut self,
        step: HostStep<'_>,
        disk: &mut dyn FnMut(&FileCall) -> CallResult,
    ) -> (HostReport, Option<Interruption>) {
        if let Source::Program(_, tape) = &mut self.source {
            tape.bound();
        }
        let interruption = self.perform_on(Step::Host(step), disk).err();
        let entry = self.steps_taken().last().expect("a step was just taken");
        (entry.observations.host.clone(), interruption)
    }
}

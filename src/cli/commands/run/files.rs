//! Exports the nodes' files as their last crashes left them.
//!
//! ```text
//!   run ──▶ each node's last crash ──a rerun, step by step──▶ files/NODE/PATH
//! ```
//!
//! The user's storage engine can then open them without splitbrain.

use crate::{
    base::ids::{EventId, NodeId},
    checkers::Verdict,
    cli::{prelude::*, support::panics::catch_panic},
    engine::{observe::trace::TraceKind, storage::disk::FileTree},
    linux::support::file_tree,
};
use std::{
    io::ErrorKind,
    path::{Component, Path},
};

/// The folder of the export, below that of the run.
const FOLDER: &str = "files";

/// Writes the files below `run_folder`, in place of an earlier export. Returns the folder of each node.
pub(super) fn export(run: &Run, plan: &Plan, run_folder: &Path) -> Result<Vec<String>, String> {
    let disks = after_crashes(run, plan);
    if disks.is_empty() {
        return Err("--export files: no node of this run has files after a crash".to_owned());
    }
    write(disks, run, run_folder)
}

/// Returns the files of each node that has any after its last crash before the violation.
pub(crate) fn after_crashes(run: &Run, plan: &Plan) -> Vec<(NodeId, FileTree)> {
    let crashes = last_crashes(run);
    let mut disks = Vec::new();
    // A crash in one node's first boot may be followed by a panic in another's.
    _ = catch_panic(|| {
        let mut simulation = plan.start_rerun(run);
        for (crash, node) in &crashes {
            while simulation.trace().latest() < *crash && simulation.step() {}
            disks.push((*node, simulation.files(*node)));
        }
    });
    disks.retain(|(_, files)| !files.is_empty());
    disks
}

pub(crate) fn write(
    disks: Vec<(NodeId, FileTree)>,
    run: &Run,
    run_folder: &Path,
) -> Result<Vec<String>, String> {
    let folder = run_folder.join(FOLDER);
    if let Err(error) = std::fs::remove_dir_all(&folder)
        && error.kind() != ErrorKind::NotFound
    {
        return Err(format!("failed to remove {}: {error}", folder.display()));
    }
    let mut written = Vec::new();
    for (node, files) in disks {
        let node_folder = folder.join(relative(run.catalog.node(node))?);
        files.names.keys().try_for_each(|name| relative(name).map(drop))?;
        file_tree::write(&files, &node_folder)
            .map_err(|error| format!("failed to write {}: {error}", node_folder.display()))?;
        written.push(node_folder.display().to_string());
    }
    Ok(written)
}

/// Returns each node's last crash before the violation, or in the whole run, in their order.
fn last_crashes(run: &Run) -> Vec<(EventId, NodeId)> {
    let last_cited = run.results_by_prominence().find_map(|result| match &result.verdict {
        Verdict::Violated(witness) => witness.citations.iter().map(|cited| cited.event).max(),
        _ => None,
    });
    let mut crashes: Vec<(EventId, NodeId)> = Vec::new();
    for entry in run.entries.iter().filter(|entry| entry.kind == TraceKind::Crash) {
        if last_cited.is_some_and(|last| last < entry.event) {
            break;
        }
        let node = NodeId(entry.who.0);
        crashes.retain(|(_, other)| *other != node);
        crashes.push((entry.event, node));
    }
    crashes
}

/// Returns a name as a path that stays below its folder.
fn relative(name: &str) -> Result<&Path, String> {
    let path = Path::new(name);
    match path.components().all(|part| matches!(part, Component::Normal(_))) && !name.is_empty() {
        true => Ok(path),
        false => Err(format!("--export files: {name:?} is not a path below the export's folder")),
    }
}

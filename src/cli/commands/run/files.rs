//! Exports the nodes' files as their last crashes left them.
//!
//! ```text
//!   run ──▶ each node's last crash ──a rerun, step by step──▶ files/NODE/PATH
//!   real servers ──▶ each one's folder at the violation ──▶ files/NODE/PATH
//!   a traced program's private files, as the next boot has found them ──▶ files/NODE.outside/PATH
//! ```
//!
//! The user's storage engine can then open them without splitbrain.

use crate::{
    base::ids::{EventId, NodeId},
    checkers::Verdict,
    cli::{prelude::*, support::panics::catch_panic},
    engine::{
        api::private_files::{PrivateContent, PrivateFiles},
        observe::trace::TraceKind,
        storage::disk::FileTree,
    },
    linux::support::file_tree,
};
use std::{
    fs,
    io::{self, ErrorKind},
    path::{Component, Path, PathBuf},
};

/// The folder of the export, below that of the run.
const FOLDER: &str = "files";

/// Writes the files below `run_folder`, in place of an earlier export. Returns the folder of each node.
pub(super) fn export(run: &Run, plan: &Plan, run_folder: &Path) -> Result<Vec<String>, String> {
    let disks =
        if run.catalog.has_hosts() { at_violation(run, plan) } else { after_crashes(run, plan) };
    if disks.is_empty() && private_files(run).is_empty() {
        let moment = if run.catalog.has_hosts() { "" } else { " after a crash" };
        return Err(format!("--export files: no node of this run has files{moment}"));
    }
    write(disks, run, run_folder)
}

/// Returns the files of each real server at the violation, or else at the end of the run.
fn at_violation(run: &Run, plan: &Plan) -> Vec<(NodeId, FileTree)> {
    let last = last_cited(run).unwrap_or(EventId(u32::MAX));
    let mut simulation = plan.start_rerun(run);
    while simulation.trace().latest() < last && simulation.step() {}
    let servers = (0..run.catalog.nodes.len() as u16).map(NodeId);
    servers.map(|it| (it, simulation.files(it))).filter(|(_, files)| !files.is_empty()).collect()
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
    if let Err(error) = fs::remove_dir_all(&folder)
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
    for (node, files) in private_files(run) {
        let node_folder = folder.join(relative(&format!("{}.outside", run.catalog.node(node)))?);
        write_private_files(files, &node_folder)
            .map_err(|error| format!("failed to write {}: {error}", node_folder.display()))?;
        written.push(node_folder.display().to_string());
    }
    Ok(written)
}

/// Returns what each traced program has found outside its folder after that crash, if anything.
fn private_files(run: &Run) -> Vec<(NodeId, &PrivateFiles)> {
    let after_crash = |(crash, node)| {
        let restart = run.record.restarts.iter().find(|it| it.node == node && crash <= it.after)?;
        let files = &*restart.files;
        (!files.entries.is_empty() || !files.omitted.is_empty()).then_some((node, files))
    };
    last_crashes(run).into_iter().filter_map(after_crash).collect()
}

/// Writes the files and directories. An empty `PATH.omitted` stands for one that was not kept.
fn write_private_files(files: &PrivateFiles, folder: &Path) -> io::Result<()> {
    let place_of = |path: &Path| {
        assert!(path.is_absolute(), "a private file has the path that its program sees");
        let place = folder.join(path.components().skip(1).collect::<PathBuf>());
        fs::create_dir_all(place.parent().expect("it is below the folder")).map(|()| place)
    };
    for entry in &files.entries {
        match &entry.content {
            PrivateContent::Directory => fs::create_dir_all(place_of(&entry.path)?)?,
            PrivateContent::File(bytes) => fs::write(place_of(&entry.path)?, bytes)?,
            // A link could lead out of the export.
            PrivateContent::Link(_) | PrivateContent::Pipe => {}
        }
    }
    for path in &files.omitted {
        let mut marker = place_of(path)?.into_os_string();
        marker.push(".omitted");
        fs::write(marker, "")?;
    }
    Ok(())
}

fn last_cited(run: &Run) -> Option<EventId> {
    run.results_by_prominence().find_map(|result| match &result.verdict {
        Verdict::Violated(witness) => witness.citations.iter().map(|cited| cited.event).max(),
        _ => None,
    })
}

/// Returns each node's last crash before the violation, or in the whole run, in their order.
fn last_crashes(run: &Run) -> Vec<(EventId, NodeId)> {
    let last_cited = last_cited(run);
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

//! The field `file_system`: which file system the nodes' disks have.
//!
//! ```text
//!   file_system: Posix
//! ```

use super::model::{Fault, FaultSpec, Scenario};
use crate::{
    engine::{sim::runner::Catalog, storage::file_system::FileSystem},
    scenario::prelude::*,
};

/// The name of the field.
pub(crate) const SECTION: &str = "file_system";

/// Returns the file system of the scenario at `root`.
pub(super) fn resolve(
    text: &str,
    root: &SyntaxNode,
    catalog: &Catalog,
    scenario: &Scenario,
) -> Result<FileSystem, Vec<Diagnostic>> {
    let file_system = match scenario.file_system {
        Some(stated) => stated,
        None if catalog.traced_program.is_empty() => FileSystem::Simple,
        None => FileSystem::Ext4,
    };
    let span = root.field(text, SECTION).unwrap_or(root).span;

    if file_system == FileSystem::Simple {
        if catalog.traced_program.is_empty() {
            return Ok(file_system);
        }
        let message = "a traced program needs directories, and `Simple` has none";
        let error = Diagnostic::error(Code::BadSetting, span, message).label("here");
        let fixes = ["Ext4", "Posix"].map(|name| Fix::write(span, name).quoted());
        return Err(vec![error.offer(Offer::new("write ", fixes))]);
    }
    let nodes = root.field(text, "faults").map_or(&[][..], SyntaxNode::items);
    match scenario.faults.iter().enumerate().find(|(_, fault)| keeps_sectors(fault)) {
        None => Ok(file_system),
        Some((index, Fault { id, .. })) => {
            let message =
                format!("`{id}` lists `sectors`, but a crash under `{file_system:?}` keeps writes");
            let span = nodes.get(index).map_or(span, |node| node.span);
            let error = Diagnostic::error(Code::BadSetting, span, message).label("here");
            Err(vec![error.help(format!(
                "remove `sectors`, and name what survives: \
                 `crash_images: (kept: [(fault: {id:?}, write: 1)])`"
            ))])
        }
    }
}

fn keeps_sectors(fault: &Fault) -> bool {
    match &fault.r#do {
        FaultSpec::Crash { sectors, .. } | FaultSpec::FailForce { sectors, .. } => {
            sectors.as_ref().is_some_and(|sectors| !sectors.is_empty())
        }
        _ => false,
    }
}

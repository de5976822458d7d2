//! Refuses the faults that cannot reach a real server: those of its disk.
//!
//! A crash of the database's node ends its sessions, and keeps what has committed.

use super::{chaos, faults::FaultSpec, model::Fault, selection::TargetNode};
use crate::{engine::faults::CrashMode, scenario::prelude::*};

/// The settings of `chaos` that draw such faults.
const CHAOS_SETTINGS: [&str; 3] = ["disk_stall", "failed_sync", "wipe"];

/// Returns an error for each such fault. `root` is the scenario's syntax.
pub(super) fn refused(
    text: &str,
    root: &SyntaxNode,
    faults: &[Fault],
    catalog: &Catalog,
) -> Vec<Diagnostic> {
    if catalog.server().is_none() {
        return Vec::new();
    }
    let refuse = |span, name: &str| {
        Diagnostic::error(
            Code::BadSetting,
            span,
            format!("`{name}` is not supported with `--postgres`"),
        )
        .label("a disk fault")
        .help("remove it, aim it at another node by name, or use the built-in database")
    };
    let rules = root.field(text, "faults").map_or(&[][..], SyntaxNode::items);
    let mut errors = Vec::new();
    for (fault, rule) in faults.iter().zip(rules) {
        let node = rule.field(text, "do").unwrap_or(rule);
        let (name, target) = match &fault.r#do {
            FaultSpec::StallDisk { node, .. } => ("StallDisk", node),
            FaultSpec::BadDisk { node, .. } => ("BadDisk", node),
            FaultSpec::FailForce { node, .. } => ("FailForce", node),
            FaultSpec::Crash { node, disk: CrashMode::Wipe, .. } => ("Wipe", node),
            FaultSpec::Crash { .. }
            | FaultSpec::Pause { .. }
            | FaultSpec::Slow { .. }
            | FaultSpec::Cut { .. }
            | FaultSpec::SlowLink { .. }
            | FaultSpec::JumpClock { .. }
            | FaultSpec::Lose
            | FaultSpec::Delay { .. }
            | FaultSpec::Duplicate { .. }
            | FaultSpec::CutOneWay { .. } => continue,
        };
        errors.extend(may_be_server(target, catalog).then(|| refuse(node.anchor(), name)));
    }
    for setting in CHAOS_SETTINGS {
        let value = chaos::section(text, root).and_then(|section| section.field(text, setting));
        errors.extend(
            value.filter(|it| it.mentions(text, "true")).map(|it| refuse(it.span, setting)),
        );
    }
    errors
}

fn may_be_server(target: &TargetNode, catalog: &Catalog) -> bool {
    let mut databases =
        catalog.tables().iter().filter(|it| it.server().is_some()).map(|it| it.database);
    match target {
        TargetNode::Node(name) => databases.any(|database| *name == format!("{database}1")),
        _ => target.role().is_none_or(|role| databases.any(|database| role == database.as_str())),
    }
}

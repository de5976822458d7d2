//! Shows who held the lease of a lock service, and the fencing token of each read and write.
//!
//! ```text
//!   w1   ▐ lease, token 1 ▌● expires                  ● writes with token 1, after its lease ended
//!   w2                       ▐ lease, token 2  ● ▌
//! ```
//!
//! Leases are not facts, so they are read from the fields of the messages.

use super::scene::{EVENT, Group, Item, Scene};
use crate::{
    base::debug_text::unpacked,
    report::{picture::Colour, prelude::*},
};

struct Lease {
    holder: String,
    token: u64,
    since: Time,
}

/// Adds all leases, and the reads and writes of `ops`, if the run has a lock service.
pub(super) fn add(scene: &mut Scene, run: &Run, ops: &Set<i64>) {
    let catalog = &run.catalog;
    let is_lock_service = |role: &u8| catalog.roles[usize::from(*role)] == "lock service";
    let Some(service) = catalog.role_of.iter().position(is_lock_service) else { return };
    scene.topic = "leases, fencing tokens and stored values";
    let mut current: Option<Lease> = None;
    for entry in &run.entries {
        let at_service = usize::from(entry.who.0) == service;
        let (name, op, token) = message(run, entry).unwrap_or_default();
        let is_current = current.as_ref().is_some_and(|lease| lease.token == token);
        match (entry.kind, name) {
            (TraceKind::Send, "Begun") if at_service && !is_current => {
                end(scene, current.take(), entry.at);
                let holder = catalog.endpoint(entry.peer);
                current = Some(Lease { holder, token, since: entry.at });
            }
            (TraceKind::Deliver, "End") if at_service && is_current => {
                end(scene, current.take(), entry.at);
            }
            (TraceKind::Crash, _) if at_service => end(scene, current.take(), entry.at),
            (TraceKind::Timer, _) if at_service => {
                if let Some(Lease { holder, .. }) = &current {
                    let marker = Item::marker(
                        entry.at,
                        "lease expires".to_owned(),
                        ("lease expiry", Colour::Grey),
                    );
                    scene.add(Group::Nodes, holder, marker);
                }
                end(scene, current.take(), entry.at);
            }
            (TraceKind::Send, "Read" | "Commit") if ops.contains(&op) => {
                let verb = if name == "Read" { "reads" } else { "writes" };
                let (late, style) = if is_current {
                    ("", EVENT)
                } else {
                    (", after its lease ended", ("stale token", Colour::Red))
                };
                let token = unpacked(token, 32);
                let marker =
                    Item::marker(entry.at, format!("{verb} with token {token}{late}"), style);
                scene.add(Group::Nodes, &catalog.endpoint(entry.who), marker);
            }
            _ => {}
        }
    }
    end(scene, current, Time::MAX);
}

/// Returns the name, operation and token of a message between nodes.
fn message<'a>(run: &'a Run, entry: &TraceEntry) -> Option<(&'a str, i64, u64)> {
    let is_between_nodes = usize::from(entry.who.0.max(entry.peer.0)) < run.catalog.nodes.len();
    let name = run.catalog.messages.names().get(usize::from(entry.label))?;
    let fields = run.details.fields(entry.event).filter(|_| is_between_nodes)?;
    // A transaction has its token in `number`.
    let token = fields.numbers("token").chain(fields.numbers("number")).next()?;
    Some((name, fields.operation()?.0.into(), token as u64))
}

fn end(scene: &mut Scene, lease: Option<Lease>, at: Time) {
    if let Some(Lease { holder, token, since }) = lease {
        let token = unpacked(token, 32);
        let bar = Item::bar(
            since,
            at,
            format!("holds the lease, token {token}"),
            ("lease", Colour::Orange),
        );
        scene.add(Group::Nodes, &holder, bar);
    }
}

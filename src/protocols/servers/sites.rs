//! The effects of a server at which chaos aims its crashes.
//!
//! ```text
//!   bytes for a peer · an answer · a log event · a write or a rename of a file ──▶ the name of a site
//! ```
//!
//! Segments that carry a request are a site of their own, so that heartbeats do not drown them. A file's
//! name counts without its digits, so that all segments of a log are one site.

use super::{ANSWER_STEP, cluster::Hosts};
use crate::{
    engine::{api::tracer::FileCall, faults::chaos::HostSite},
    protocols::prelude::*,
};

fn without_digits(path: &str) -> String {
    path.chars().filter(|character| !character.is_ascii_digit()).collect()
}

pub(super) fn note_data(from: NodeId, to: NodeId, topic: Topic, hosts: &mut Hosts<'_>) {
    let is_of_request = topic != Topic::NONE;
    let content = if is_of_request { "request" } else { "bytes" };
    hosts.reach_site(from, || HostSite { name: format!("{content} for {}", to.0), is_of_request });
}

pub(super) fn note_step(node: NodeId, step: u16, hosts: &mut Hosts<'_>) {
    let is_of_request = step == ANSWER_STEP;
    hosts.reach_site(node, || HostSite { name: format!("step {step}"), is_of_request });
}

pub(super) fn note_file_call(node: NodeId, call: &FileCall, hosts: &mut Hosts<'_>) {
    let (verb, path) = match call {
        FileCall::Write { path, .. } => ("write", path),
        FileCall::Rename { to, .. } => ("rename", to),
        _ => return,
    };
    let name = || format!("{verb} {}", without_digits(path));
    hosts.reach_site(node, || HostSite { name: name(), is_of_request: false });
}

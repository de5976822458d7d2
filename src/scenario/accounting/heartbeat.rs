//! Warns of a failure detector's timeout that can expire for a healthy node.
//!
//! ```text
//!   timeout < 2 × (interval + mean latency + mean sync) ──▶ warning[SB0309] at the setting
//! ```
//!
//! Limits: faults are left out, because a detector is meant to react to them.

use crate::{
    base::sampler::Sampler,
    engine::api::declarations::Heartbeat,
    scenario::{plan::Plan, prelude::*},
};

/// Allows for one lost heartbeat, and for the longest sample of a uniform delay.
const MARGIN_FACTOR: u64 = 2;

pub(super) fn after_loading(plan: &mut Plan, root: &SyntaxNode) {
    let Some(Heartbeat { interval, timeout, setting, consequence }) = plan.catalog.heartbeat else {
        return;
    };
    let timeout_min = timeout_min(interval, &plan.setup);
    if timeout_min <= timeout {
        return;
    }

    let protocol = root.field(&plan.text, "protocol");
    let Some(node) = protocol.and_then(|it| it.field(&plan.text, setting)) else { return };
    let message =
        format!("`{setting}` is {timeout}, which can expire for a healthy node: {consequence}");
    let help = format!(
        "choose more than {timeout_min}, to allow for the interval of {interval}, the latency and a sync"
    );
    let warning = Diagnostic::warning(Code::BadSetting, node.span, message);
    plan.warnings.push(warning.label("too short").help(help));
}

/// A heartbeat may take the slowest link, and then wait for a sync at its receiver.
fn timeout_min(interval: Duration, setup: &RunSetup) -> Duration {
    let of_links = setup.links.iter().map(|(_, link)| &link.latency);
    let overrides = of_links.chain(setup.by_label.iter().flatten());
    let latency = overrides.map(Sampler::mean).fold(setup.link.latency.mean(), Duration::max);

    let delays = [interval, latency, setup.force.mean()];
    let sum_ns = delays.into_iter().map(Duration::as_nanos).fold(0, u64::saturating_add);
    Duration::from_nanos(sum_ns.saturating_mul(MARGIN_FACTOR))
}

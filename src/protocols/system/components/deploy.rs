//! The schedule of a rolling deploy, which instances and their callers share.
//!
//! ```text
//!   at          + every      + every            rollback_at
//!   │ instance 1 │ instance 2 │ instance 3 │ …  │ instance 1 │ instance 2 │ …
//!   └ routing_lag: callers avoid it · stop_delay: it is told to stop
//! ```

use super::{Ctx, model};
use crate::protocols::system::{
    model::{Component, Model},
    prelude::*,
    settings::{Deploy, Version},
};

/// Returns the time since the start of the run. An orchestrator does not use the node's clock.
pub(super) fn elapsed(ctx: &mut Ctx<'_>) -> Duration {
    Duration::from_nanos(ctx.true_time().as_nanos())
}

/// Lists the start of each turn of an instance, and the version that it leads to.
pub(super) fn turns(
    deploy: &Deploy,
    node: NodeId,
    model: &Model,
) -> impl Iterator<Item = (Duration, Version)> + use<> {
    let (earlier, own) = model.nodes.split_at(usize::from(node.0));
    let offset = deploy.every * earlier.iter().filter(|(_, it)| *it == own[0].1).count() as u64;
    let start = deploy.at + offset;
    // A rollback ends the deploy, so an instance whose turn has not come stays as it is.
    let is_deployed = deploy.rollback_at.is_none_or(|rollback| start < rollback);
    let rollback = deploy.rollback_at.map(|at| (at + offset, Version::Old));
    [Some((start, Version::New)), rollback].into_iter().flatten().filter(move |_| is_deployed)
}

/// Returns the instances that callers send requests to: all but the one whose turn it is.
pub(super) fn routable(instances: NodeSet, ctx: &mut Ctx<'_>) -> NodeSet {
    let model = model(ctx);
    let component = instances.iter().next().map(|first| model.nodes[usize::from(first.0)].1);
    let Some(Component::Service(service)) = component else { return instances };
    let Some(deploy) = &model.services[service].settings.deploy else { return instances };
    let now = elapsed(ctx);
    let is_routable = |&node: &NodeId| {
        !turns(deploy, node, model)
            .any(|(start, _)| (start + deploy.routing_lag..start + deploy.every).contains(&now))
    };
    let routable: NodeSet = instances.iter().filter(is_routable).collect();
    if routable.is_empty() { instances } else { routable }
}

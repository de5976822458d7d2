//! Adds what an application needs to a scenario that does not write it.
//!
//! ```text
//!   it imports a Redis client ──▶ redis: ()        it has a start-up ──▶ a `Boot` handler
//! ```

use super::ApplicationGreeting;
use crate::{
    base::fields::NameMap,
    protocols::system::{
        prelude::*,
        settings::{Action, HandlerSettings, RedisSettings, Settings, Trigger},
    },
    vocabulary::blueprint::architecture::REDIS,
};

pub(super) fn apply(
    declared: &ApplicationGreeting,
    settings: &mut Settings,
    version: ModelVersion,
) {
    if declared.redis
        && version.has(Correction::RedisNode)
        && !has_component(settings, REDIS.into())
    {
        settings.redis.get_or_insert_with(RedisSettings::default);
    }

    for (service, name) in declared.startups.iter().filter_map(|it| it.split_once('.')) {
        let mut services = settings.services.0.iter_mut();
        if let Some((_, own)) = services.find(|(own, _)| own.as_str() == service)
            && own.handlers.iter().all(|handler| handler.on.name().as_str() != name)
        {
            own.handlers.push(startup(name.into(), &own.handlers));
        }
    }
}

fn has_component(settings: &Settings, name: Symbol) -> bool {
    let stores = settings.caches.names().chain(settings.leases.names());
    let stores = stores.chain(settings.databases.names()).chain(settings.views.names());
    let channels = settings.queues.names().chain(settings.brokers.names());
    let callees = settings.services.names().chain(settings.externals.names());
    stores.chain(channels).chain(callees).any(|own| own == name)
}

/// The tasks that a start-up leaves running may use all that the service's handlers declare.
fn startup(name: Symbol, handlers: &[HandlerSettings]) -> HandlerSettings {
    let mut all_calls = Vec::new();
    let mut all_enqueues = Vec::new();
    let mut all_emits = Vec::new();
    for action in handlers.iter().flat_map(|handler| &handler.r#do) {
        if let Action::Program { calls, enqueues, emits, .. } = action {
            all_calls.extend_from_slice(calls);
            all_enqueues.extend_from_slice(&enqueues.0);
            all_emits.extend_from_slice(emits);
        }
    }
    let program = Action::Program {
        fields: Vec::new(),
        calls: all_calls,
        publishes: NameMap::default(),
        enqueues: NameMap(all_enqueues),
        emits: all_emits,
        steps: Vec::new(),
    };
    HandlerSettings {
        on: Trigger::Boot(name),
        version: None,
        once_per: None,
        undoes: None,
        r#do: vec![program],
        on_failure: Vec::new(),
    }
}

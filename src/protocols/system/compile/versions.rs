//! Checks a service's deploy and the versions of its handlers.
//!
//! ```text
//!   (on: Job("jobs", "Remind"), version: New, …) ──▶ and for Old: [Fail("no_handler")]
//! ```
//!
//! A request, event or job that only one version can handle must fail in the other, so that version
//! gets a handler which does nothing else.

use super::Compiler;
use crate::protocols::system::settings::{
    HandlerSettings, ServiceSettings, Trigger, Version, place::Place,
};

/// Returns whether two handlers of one name are its old and its new version.
pub(super) fn are_versions(one: &HandlerSettings, other: &HandlerSettings) -> bool {
    one.version.zip(other.version).is_some_and(|(one, other)| one != other)
        && std::mem::discriminant(&one.on) == std::mem::discriminant(&other.on)
        && one.on.source() == other.on.source()
}

/// Returns an empty handler for the version that lacks this one.
pub(super) fn counterpart(
    handler: &HandlerSettings,
    service: &ServiceSettings,
) -> Option<HandlerSettings> {
    let version = if handler.version? == Version::Old { Version::New } else { Version::Old };
    let has_input = handler.on.source().is_some() || matches!(handler.on, Trigger::Request(_));
    let mut namesakes = service.handlers.iter().filter(|it| it.on.name() == handler.on.name());
    (has_input && !namesakes.any(|it| it.version == Some(version))).then(|| HandlerSettings {
        on: handler.on.clone(),
        version: Some(version),
        once_per: None,
        undoes: None,
        r#do: Vec::new(),
        on_failure: Vec::new(),
    })
}

impl Compiler<'_> {
    pub(super) fn check_deploy(&mut self, service: &ServiceSettings, place: Place<'_>) {
        let Some(deploy) = &service.deploy else {
            if let Some(index) = service.handlers.iter().position(|it| it.version.is_some()) {
                let span = place.field("handlers").item(index).field("version").span();
                let help = "give the service `deploy: (at: \"2s\")`, or remove `version` from each handler";
                self.error(
                    span,
                    "a handler has a `version`, but its service has no `deploy`",
                    help,
                );
            }
            return;
        };
        self.check_bounds(deploy, place.field("deploy"));
        if !deploy.graceful && place.field("deploy").has("drain_timeout") {
            let span = place.field("deploy").field("drain_timeout").span();
            self.error(
                span,
                "`drain_timeout` has no effect with `graceful: false`",
                "remove one of them",
            );
        }
        if deploy.rollback_at.is_some_and(|rollback| rollback <= deploy.at) {
            let span = place.field("deploy").field("rollback_at").span();
            self.error(
                span,
                "the rollback must follow the deploy",
                "make `rollback_at` later than `at`",
            );
        }
    }
}

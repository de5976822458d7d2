//! A program that is an application: its drivers connect to a real server, and it creates its tables.
//!
//! ```text
//!   the schema ──▶ the set-up ──┬──▶ the fixtures ──▶ the template
//!   the cache ──────────────────┘
//! ```
//!
//! Only the program knows what its set-up reads, so it decides whether a cached database is current.

mod additions;
mod setup;

use super::program::Greeting;
use crate::{
    base::{
        model_version::ModelVersion,
        playground_module::not_in_playground,
        symbol::Symbol,
        text::diagnostic::{Code, Diagnostic},
    },
    protocols::{
        blocks::program::Setup,
        system::settings::{Action, HandlerSettings, Isolation, Settings},
    },
    sql::server::{Proxy, Server, TemplateBuilder},
    vocabulary::blueprint::server::ServerRequest,
};
use serde::Deserialize;
use setup::{Caching, Phase};
use std::{cell::Cell, sync::Arc};

/// The steps of an application's handler, which follow from its requests. Each has its description.
pub(super) const APPLICATION_STEPS: [(&str, &str); 5] = [
    ("Sql", "An application is about to send a statement."),
    ("Commit", "An application is about to commit."),
    ("AfterCommit", "An application's write has committed, and its code is about to continue."),
    ("Call", "An application is about to call another component."),
    ("Enqueue", "An application is about to enqueue a job."),
];

/// Its further steps in a system with Redis.
pub(super) const REDIS_STEPS: [(&str, &str); 2] = [
    ("Redis", "An application is about to send a command to Redis."),
    ("AfterRedis", "An application has changed a key of Redis, and its code is about to continue."),
];

/// The member `application` of the reply to `hello`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ApplicationGreeting {
    /// Whether it has a set-up for its only database.
    setup: bool,
    /// The databases that have a set-up under their name.
    #[serde(default)]
    setups: Vec<String>,
    /// The `Boot` handlers for which the other handlers of their service wait.
    #[serde(default)]
    startups: Vec<String>,
    /// Whether it has imported a Redis client.
    #[serde(default)]
    redis: bool,
    /// Identifies the program, its arguments and its environment, if its set-up may be cached.
    setup_key: Option<String>,
    /// Whether the set-up has a second phase, which is never cached.
    #[serde(default)]
    fixtures: bool,
    /// The jobs that it can handle, in whichever service.
    pub(super) jobs: Vec<String>,
}

pub(super) struct Application<'a> {
    greeting: &'a Greeting,
    declared: &'a ApplicationGreeting,
    /// Those of the services that run it.
    pub(super) databases: Vec<Symbol>,
    /// False after a set-up that is not cached, since later ones may read its files or keys.
    may_cache: Cell<bool>,
}

fn error(greeting: &Greeting, message: &str, help: &str) -> Diagnostic {
    let error =
        Diagnostic::error(Code::BadSetting, greeting.span, message).label("runs the application");
    if help.is_empty() { error } else { error.help(help) }
}

impl<'a> Application<'a> {
    /// Finds the application's databases, and makes their transactions concurrent.
    pub(super) fn of(
        greeting: &'a Greeting,
        declared: &'a ApplicationGreeting,
        settings: &mut Settings,
        server: Option<&ServerRequest>,
        version: ModelVersion,
    ) -> Result<Self, Diagnostic> {
        not_in_playground();
        additions::apply(declared, settings, version);
        let runs_it = |handler: &HandlerSettings| {
            handler.r#do.iter().any(|it| matches!(it, Action::Program { .. }))
        };
        let services =
            settings.services.iter().filter(|(_, service)| service.handlers.iter().any(runs_it));
        let used: Vec<Symbol> = services.filter_map(|(_, service)| service.database).collect();
        if server.is_none() && !used.is_empty() {
            let message = "an application needs a real PostgreSQL server";
            return Err(error(greeting, message, "add `--postgres`"));
        }

        let mut databases = Vec::new();
        for (name, own) in settings.databases.0.iter_mut().filter(|(name, _)| used.contains(name)) {
            if *own.isolation.get_or_insert(Isolation::ReadCommitted) == Isolation::Serial {
                let message = "`isolation: Serial` is not supported for an application";
                return Err(error(greeting, message, "use `Serializable`"));
            }
            databases.push(*name);
        }
        let application = Self { greeting, declared, databases, may_cache: Cell::new(true) };
        application.check_setups()?;
        Ok(application)
    }

    /// Checks that each set-up has its database.
    fn check_setups(&self) -> Result<(), Diagnostic> {
        let Self { greeting, declared, databases, .. } = self;
        let names = || databases.iter().map(|name| name.as_str());
        if let Some(name) = declared.setups.iter().find(|it| names().all(|own| own != *it)) {
            let message =
                format!("the application sets up {name:?}, which none of its services uses");
            return Err(error(greeting, &message, "").suggest(name, "databases", names()));
        }
        match databases[..] {
            [] if declared.setup => Err(error(
                greeting,
                "the application's set-up needs a database",
                r#"write `databases: {"db": ()}`, and give its services `database: "db"`"#,
            )),
            [first, _, ..] if declared.setup => Err(error(
                greeting,
                &format!(
                    "the application has {} databases, and its set-up names none",
                    databases.len()
                ),
                &format!(r#"write one for each database, such as `@app.setup("{first}")`"#),
            )),
            _ => Ok(()),
        }
    }

    /// Returns the database after the set-up and the fixtures. `load_schema` returns it before them,
    /// and `schema` identifies that state.
    pub(super) fn set_up(
        &self,
        database: Symbol,
        server: &Arc<dyn Server>,
        version: ModelVersion,
        schema: &str,
        load_schema: &dyn Fn() -> Result<TemplateBuilder, Diagnostic>,
    ) -> Result<TemplateBuilder, Diagnostic> {
        let phase = match self.declared.setups.iter().any(|name| name == database.as_str()) {
            true => Some(Phase::setup_of(database)),
            false => self.declared.setup.then(Phase::setup),
        };
        let key =
            self.declared.setup_key.as_ref().filter(|_| phase.is_some() && self.may_cache.get());
        let source = key.map(|key| format!("{key:?} {schema}"));
        let cached = source.as_ref().and_then(|source| {
            let is_current = |inputs: &str| self.are_unchanged(inputs);
            TemplateBuilder::load(Arc::clone(server), version, source, &is_current)
        });

        let needed = phase.filter(|_| cached.is_none());
        let mut builder = cached.map_or_else(load_schema, Ok)?;
        if let Some(phase) = needed {
            let caching = Setup::start(&self.greeting.link)
                .and_then(|setup| phase.run(&setup, &mut builder.proxy, version))
                .map_err(|reason| self.failure(&reason))?;
            match (caching, source) {
                (Caching::Inputs(inputs), Some(source)) => builder
                    .save(&source, inputs)
                    .map_err(|failure| error(self.greeting, &failure.message, &failure.help))?,
                (Caching::Refused(reason), _) => {
                    self.may_cache.set(false);
                    server.report_uncached(match self.databases.len() {
                        1 => reason,
                        _ => format!("{reason} (`{database}` and the databases after it)"),
                    });
                }
                _ => {}
            }
        }

        if self.declared.fixtures {
            self.run_fixtures(&mut builder.proxy, version)
                .map_err(|reason| self.failure(&reason))?;
        }
        Ok(builder)
    }

    /// Asks the program whether all that an earlier set-up has read is still the same.
    fn are_unchanged(&self, inputs: &str) -> bool {
        let members = format!(r#","inputs":{}"#, serde_json::Value::from(inputs));
        let mut are_unchanged = false;
        let asked = Setup::start(&self.greeting.link).and_then(|setup| {
            setup.call("check_cache", 0, &members, &mut |name, _| {
                are_unchanged |= name == "use_cache";
                Ok(())
            })
        });
        asked.is_ok() && are_unchanged
    }

    fn run_fixtures(&self, proxy: &mut Proxy, version: ModelVersion) -> Result<(), String> {
        if Setup::has_retired(&self.greeting.link) {
            return Err("its fixtures have already run, for another schema\n\
                        run each scenario in a command of its own"
                .to_owned());
        }
        let setup = Setup::start(&self.greeting.link)?;
        let result = Phase::fixtures().run(&setup, proxy, version);
        setup.retire();
        result.map(drop)
    }

    fn failure(&self, reason: &str) -> Diagnostic {
        let (message, details) = reason.split_once('\n').unwrap_or((reason, ""));
        error(self.greeting, &format!("the application's set-up failed: {message}"), details)
    }
}

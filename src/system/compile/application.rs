//! A program that is an application: its drivers connect to a real server, and it creates its tables.
//!
//! ```text
//!   setup ──▶ the program ── database_send ──▶ the template's server ── database ──▶ … ── end
//! ```
//!
//! The set-up runs once, outside any simulation. Its requests are answered at once.

use super::program::Greeting;
use crate::{
    base::{
        model_version::ModelVersion,
        text::diagnostic::{Code, Diagnostic},
    },
    blocks::program::{
        Setup, application_boot,
        json::{Object, from_hex, to_hex},
    },
    blueprint::server::ServerRequest,
    sql::{
        RUN_START,
        server::{Client, Failure, FailureKind, Proxy, START},
    },
    system::settings::{Action, HandlerSettings, Isolation, Settings},
};
use serde::Deserialize;
use std::collections::{BTreeMap, VecDeque};

/// The most timers that a set-up may wait for. One that polls for ever reaches this.
const TIMERS_MAX: u32 = 10_000;

/// The steps of an application's handler, which follow from its requests. Each has its description.
pub(super) const APPLICATION_STEPS: [(&str, &str); 5] = [
    ("Sql", "An application is about to send a statement."),
    ("Commit", "An application is about to commit."),
    ("AfterCommit", "An application's write has committed, and its code is about to continue."),
    ("Call", "An application is about to call another component."),
    ("Enqueue", "An application is about to enqueue a job."),
];

/// The member `application` of the reply to `hello`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ApplicationGreeting {
    setup: bool,
    /// The jobs that it can handle, in whichever service.
    pub(super) jobs: Vec<String>,
}

pub(super) struct Application<'a> {
    greeting: &'a Greeting,
    has_setup: bool,
    /// The index of its database.
    pub(super) database: usize,
}

fn error(greeting: &Greeting, message: &str, help: &str) -> Diagnostic {
    let error =
        Diagnostic::error(Code::BadSetting, greeting.span, message).label("runs the application");
    if help.is_empty() { error } else { error.help(help) }
}

impl<'a> Application<'a> {
    /// Finds the application's database, and makes its transactions concurrent.
    pub(super) fn of(
        greeting: &'a Greeting,
        application: &ApplicationGreeting,
        settings: &mut Settings,
        server: Option<&ServerRequest>,
    ) -> Result<Self, Diagnostic> {
        if server.is_none() {
            return Err(error(
                greeting,
                "an application needs a real PostgreSQL server",
                "add `--postgres`",
            ));
        }
        let runs_it = |handler: &HandlerSettings| {
            handler.r#do.iter().any(|it| matches!(it, Action::Program { .. }))
        };
        let services =
            settings.services.iter().filter(|(_, service)| service.handlers.iter().any(runs_it));
        let mut used: Vec<_> = services.map(|(_, service)| service.database).collect();
        used.dedup();
        let found = settings
            .databases
            .0
            .iter_mut()
            .enumerate()
            .find(|(_, (name, _))| used == [Some(*name)]);
        let Some((database, (_, own))) = found else {
            let help = "write `databases: {\"db\": ()}`, and give each service with a `Program` `database: \"db\"`";
            return Err(error(greeting, "an application needs exactly one database", help));
        };
        if *own.isolation.get_or_insert(Isolation::ReadCommitted) == Isolation::Serial {
            return Err(error(
                greeting,
                "`isolation: Serial` is not supported for an application",
                "use `Serializable`",
            ));
        }
        Ok(Self { greeting, has_setup: application.setup, database })
    }

    /// Runs the program's set-up on the database that becomes the template.
    pub(super) fn set_up(
        &self,
        proxy: &mut Proxy,
        version: ModelVersion,
    ) -> Result<(), Diagnostic> {
        if !self.has_setup {
            return Ok(());
        }
        let mut driver = Driver {
            proxy,
            clients: BTreeMap::new(),
            inputs: VecDeque::new(),
            timers: BTreeMap::new(),
            now: 0,
            has_ended: false,
        };
        Setup::start(&self.greeting.link).and_then(|setup| driver.run(&setup, version)).map_err(
            |reason| {
                let (message, details) = reason.split_once('\n').unwrap_or((&reason, ""));
                error(
                    self.greeting,
                    &format!("the application's set-up failed: {message}"),
                    details,
                )
            },
        )
    }
}

struct Driver<'a> {
    proxy: &'a mut Proxy,
    clients: BTreeMap<u64, Client>,
    /// The value of `on`, and the further members.
    inputs: VecDeque<(&'static str, String)>,
    /// The deadline of each timer.
    timers: BTreeMap<u64, u64>,
    /// In nanoseconds.
    now: u64,
    has_ended: bool,
}

fn describe(Failure { message, help, statement, .. }: Failure) -> String {
    format!("{message}\n{help}{}", statement.map(|sql| format!("\nin: {sql}")).unwrap_or_default())
}

impl Driver<'_> {
    fn run(&mut self, setup: &Setup, version: ModelVersion) -> Result<(), String> {
        let more = application_boot(version, 0);
        let boot = format!(
            r#","name":"setup","role":"setup","incarnation":0,"seed":0,"keys":{{}},"clock_offset":{RUN_START}{more}"#
        );
        self.inputs.extend([("boot", boot), ("setup", r#","task":1"#.to_owned())]);
        for _ in 0..TIMERS_MAX {
            while let Some((on, members)) = self.inputs.pop_front() {
                setup
                    .call(on, self.now, &members, &mut |name, effect| self.perform(name, effect))?;
            }
            let earliest = self.timers.iter().map(|(id, deadline)| (*deadline, *id)).min();
            let (deadline, id) = match earliest {
                _ if self.has_ended => return Ok(()),
                Some(timer) => timer,
                None => break,
            };
            self.timers.remove(&id);
            self.now = deadline;
            self.inputs.push_back(("timer", format!(r#","type":"sleep","id":{id}"#)));
        }
        Err("it waits for something that never happens\nno worker runs during the set-up"
            .to_owned())
    }

    fn perform(&mut self, name: &str, effect: &mut Object<'_>) -> Result<(), String> {
        match name {
            "end" => self.has_ended = true,
            "set_timer" => {
                _ = self.timers.insert(
                    effect.required("id")?,
                    self.now.saturating_add(effect.required("after")?),
                );
            }
            "cancel_timer" => _ = self.timers.remove(&effect.required("id")?),
            "database_send" => {
                let number = effect.required("connection")?;
                let bytes = from_hex(effect)?;
                self.clients.entry(number).or_default().receive(&bytes);
                self.serve(number).map_err(describe)?;
            }
            "database_close" => {
                let connection = self
                    .clients
                    .remove(&effect.required("connection")?)
                    .and_then(|it| it.connection);
                connection.map_or(Ok(()), |id| self.proxy.close(id)).map_err(describe)?;
            }
            _ => {
                return Err(format!(
                    "it uses `{name}`\nonly the database is available during the set-up"
                ));
            }
        }
        Ok(())
    }

    fn serve(&mut self, number: u64) -> Result<(), Failure> {
        let client = self.clients.entry(number).or_default();
        let now = START + (self.now / 1_000) as i64;
        let Some((bytes, _)) = client.run(self.proxy, now, number)? else {
            let waits = Failure::new(
                FailureKind::Unsupported,
                "a statement waits for a lock",
                "use one transaction at a time",
            );
            return Err(waits);
        };
        let members = format!(
            r#","connection":{number},"data":"{}","closed":{}"#,
            to_hex(&bytes),
            client.is_closed
        );
        self.inputs.push_back(("database", members));
        Ok(())
    }
}

//! Runs one phase of an application's set-up, outside any simulation.
//!
//! ```text
//!   setup ──▶ the program ── database_send ──▶ the template's server ── database ──▶ … ── end
//! ```
//!
//! Its requests are answered at once.

use crate::{
    base::{
        model_version::{Correction, ModelVersion},
        symbol::Symbol,
        text::sanitize::sanitize,
    },
    protocols::{
        blocks::program::{
            Setup, application_boot,
            json::{Object, from_hex, to_hex},
        },
        system::model::values::id_of,
    },
    sql::{
        RUN_START,
        server::{Client, Failure, FailureKind, Proxy, START},
    },
};
use std::collections::{BTreeMap, VecDeque};

/// The most timers that a set-up may wait for. One that polls for ever reaches this.
const TIMERS_MAX: u32 = 10_000;

pub(super) struct Phase {
    /// The name of its instance.
    name: &'static str,
    /// With one seed, the phases would draw the same UUIDs.
    seed: u64,
    /// The members of the input `setup`.
    members: String,
}

/// What a set-up has said about caching its database.
pub(super) enum Caching {
    Unknown,
    /// Its record of what it has read, which only the program understands.
    Inputs(String),
    /// The reason that the database must not be cached.
    Refused(String),
}

impl Phase {
    pub(super) fn setup() -> Self {
        Self { name: "setup", seed: 0, members: r#","task":1"#.to_owned() }
    }

    pub(super) fn setup_of(database: Symbol) -> Self {
        let members = format!(r#","task":1,"database":"{database}""#);
        Self { name: "setup", seed: id_of(&database.as_str()) >> 32, members }
    }

    pub(super) fn fixtures() -> Self {
        let members = r#","task":1,"fixtures":true"#.to_owned();
        Self { name: "fixtures", seed: 7_654_321, members }
    }

    /// An error is a summary, which lines of detail may follow.
    pub(super) fn run(
        self,
        setup: &Setup,
        proxy: &mut Proxy,
        version: ModelVersion,
    ) -> Result<Caching, String> {
        let Self { name, seed, members } = self;
        let more = application_boot(version, 0);
        let boot = format!(
            r#","name":"{name}","role":"setup","incarnation":0,"seed":{seed},"keys":{{}},"clock_offset":{RUN_START}{more}"#
        );
        let mut driver = Driver {
            proxy,
            seed,
            version,
            clients: BTreeMap::new(),
            inputs: [("boot", boot), ("setup", members)].into(),
            timers: BTreeMap::new(),
            now: 0,
            has_ended: false,
            caching: Caching::Unknown,
        };
        driver.run(setup)?;
        driver.proxy.disconnect().map_err(describe)?;
        Ok(driver.caching)
    }
}

struct Driver<'a> {
    proxy: &'a mut Proxy,
    seed: u64,
    version: ModelVersion,
    clients: BTreeMap<u64, Client>,
    /// The value of `on`, and the further members.
    inputs: VecDeque<(&'static str, String)>,
    /// The deadline of each timer.
    timers: BTreeMap<u64, u64>,
    /// In nanoseconds.
    now: u64,
    has_ended: bool,
    caching: Caching,
}

fn describe(Failure { message, help, statement, .. }: Failure) -> String {
    format!("{message}\n{help}{}", statement.map(|sql| format!("\nin: {sql}")).unwrap_or_default())
}

impl Driver<'_> {
    fn run(&mut self, setup: &Setup) -> Result<(), String> {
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
            "cache_setup" => self.caching = Caching::Inputs(effect.required("inputs")?),
            "refuse_cache" => {
                self.caching = Caching::Refused(sanitize(&effect.required::<String>("reason")?));
            }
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
                    "it uses `{name}`\nonly the database and Redis are available during the set-up"
                ));
            }
        }
        Ok(())
    }

    fn serve(&mut self, number: u64) -> Result<(), Failure> {
        let client = self.clients.entry(number).or_default();
        let now = START + (self.now / 1_000) as i64;
        // The entropy becomes the digits of a fraction, in which 1 and 10 would be equal.
        let entropy = match self.version.has(Correction::SetupEntropy) {
            true => id_of(&(self.seed, number)),
            false => self.seed.wrapping_add(number),
        };
        let Some((bytes, _)) = client.run(self.proxy, now, entropy)? else {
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

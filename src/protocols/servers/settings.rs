//! The settings of `Servers`, and their binding to the user's program.
//!
//! No setting names a program or a variable of the environment: a scenario is data, and cannot choose
//! what is executed. Loading starts nothing.

use super::{
    STEPS, Servers,
    admin::TimedAdminRequest,
    calls,
    exits::ExitPolicy,
    log_events::{EventText, Pattern},
    operator::{self, OperatorStep},
};
use crate::{
    base::{
        fields::NameMap,
        settings::Described as _,
        text::diagnostic::{Code, Diagnostic},
    },
    engine::{
        api::{declarations::LoadContext, protocol::Protocol as _},
        events::named::PRINT_EVENT,
        sim::runner::Catalog,
    },
    protocols::{
        blocks::traced::{AdminRequest, TracedProgram},
        prelude::*,
    },
    vocabulary::servers::{self, Traffic},
};
use serde::{Deserialize, Deserializer};
use std::fmt;

/// The role of the clients' programs.
pub(super) const DRIVER_ROLE: &str = "driver";
const SERVERS_MAX: usize = 32;
const SETTLING_MAX: Duration = Duration::from_secs(3_600);
const INVARIANTS_MAX: usize = 100;
const TIMED_REQUESTS_MAX: usize = 1_000;
/// A role is the start of host names.
const NAME_BYTES_MAX: usize = 40;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(super) struct Settings {
        /// The number of servers of each role. `{"db": 2}` starts `db1` and `db2`.
        pub(super) roles: NameMap<u16>,
        /// Further servers of some roles, which stay down until the operator starts them. Their numbers
        /// follow those of the others.
        spares: NameMap<u16>,
        /// What the exit of a role's program means. By default, it is a violation.
        exits: NameMap<ExitPolicy>,
        /// The steps of a person who stops, starts and reconfigures servers, in order. The seed draws
        /// the pauses between them.
        pub(super) operator: Vec<OperatorStep>,
        /// The roles to which clients send their requests. By default, all but jobs.
        serving: Option<Vec<String>>,
        /// Values for the program. It gets `{"reads": "stale"}` as `SPLITBRAIN_SETTING_READS=stale`.
        pub(super) settings: NameMap<Scalar>,
        /// Other values of `settings`, which `why` tries as repairs: `{"reads": ["quorum", "leader"]}`.
        alternatives: NameMap<Vec<Scalar>>,
        /// Events that a line of a program's output can be, each with a text that the line contains. In
        /// `{"leader": "became leader at term {term}"}`, the word in braces becomes a field. A map, as in
        /// `{"charged": {"msg": "card charged"}}`, matches a line of JSON with those fields.
        events: NameMap<EventText>,
        /// Whether the assertions of programs that use an Antithesis SDK are checked.
        pub(super) assertions: bool,
        /// With the workload `Calls`, the invariants that must hold once all work has ended. The driver
        /// answers `check` with the rows that break each.
        finally: Vec<String>,
        /// Like `finally`, but a row in any answer is a violation.
        pub(super) always: Vec<String>,
        /// The time for which the answers to `check` must have no row. It should outlast the system's retries.
        pub(super) settles_for: Duration => Bounds::LONGER_THAN_NOTHING,
        /// The roles whose folder the program first prepares, with `SPLITBRAIN_PREPARE=1`. It does so
        /// once for each role and without faults, and each server starts from a durable copy.
        pub(super) prepare: Vec<String>,
        /// The requests for maintenance, such as a compaction, that can follow each request of a client.
        pub(super) admin: Vec<AdminRequest>,
        /// The requests for maintenance at fixed times.
        pub(super) admin_at: Vec<TimedAdminRequest>,
        /// The time that the final check waits until the servers accept a write and agree, or until
        /// the invariants of `finally` hold.
        pub(super) recovers_within: Duration => Bounds::LONGER_THAN_NOTHING,
        /// The endings of the names of files that only hold shared memory. They are not traced, and no
        /// boot finds them.
        volatile: Vec<String>,
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            roles: NameMap::one("server", 1),
            spares: NameMap::default(),
            exits: NameMap::default(),
            operator: Vec::new(),
            serving: None,
            settings: NameMap::default(),
            alternatives: NameMap::default(),
            events: NameMap::default(),
            assertions: false,
            finally: Vec::new(),
            always: Vec::new(),
            settles_for: Duration::from_secs(10),
            prepare: Vec::new(),
            admin: Vec::new(),
            admin_at: Vec::new(),
            recovers_within: Duration::from_secs(60),
            volatile: Vec::new(),
        }
    }
}

/// Returns whether a name can be part of the name of a variable.
pub(super) fn is_identifier(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '_')
        && name.len() <= NAME_BYTES_MAX
}

impl Settings {
    pub(super) fn nodes(&self) -> Vec<NodeSpec> {
        let mut nodes = Vec::new();
        for (role, count) in self.roles.iter() {
            let serves_clients = match &self.serving {
                Some(roles) => roles.iter().any(|it| it == role.as_str()),
                None => !self.is_job(role),
            };
            let count = count + self.spares.get(role).unwrap_or(&0);
            let of_role = NodeSpec::numbered(role.as_str(), count, role.as_str()).into_iter();
            nodes.extend(of_role.map(|node| NodeSpec { serves_clients, ..node }));
        }
        nodes
    }

    /// Lists the indexes of the spares among the nodes.
    pub(super) fn spare_indexes(&self) -> Vec<usize> {
        let mut is_spare = Vec::new();
        for (role, count) in self.roles.iter() {
            let spares = *self.spares.get(role).unwrap_or(&0);
            is_spare.extend((0..count + spares).map(|index| *count <= index));
        }
        (0..is_spare.len()).filter(|index| is_spare[*index]).collect()
    }

    fn is_job(&self, role: Symbol) -> bool {
        self.exits.get(role) == Some(&ExitPolicy::Done)
    }

    pub(super) fn exit_policy(&self, catalog: &Catalog, server: NodeId) -> Option<ExitPolicy> {
        let role = catalog.roles[usize::from(catalog.role_of[usize::from(server.0)])];
        self.exits.get(Symbol::new(role)).copied()
    }

    pub(super) fn invariants(&self) -> impl Iterator<Item = &str> {
        self.finally.iter().chain(&self.always).map(String::as_str)
    }

    pub(super) fn patterns(&self) -> Vec<Pattern> {
        self.events.iter().filter_map(|(name, text)| Pattern::of(name, text).ok()).collect()
    }

    pub(super) fn has_admin(&self) -> bool {
        !self.admin.is_empty() || !self.admin_at.is_empty()
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        errors.extend(AdminRequest::validate(&self.admin));
        let problems = [
            ("roles", self.problem_of_roles()),
            ("spares", self.problem_of_named_roles(&self.spares)),
            ("exits", self.problem_of_exits()),
            ("operator", self.problem_of_operator()),
            (
                if self.finally.is_empty() { "always" } else { "finally" },
                self.problem_of_invariants(),
            ),
            ("settles_for", (SETTLING_MAX < self.settles_for).then(|| {
                format!("`settles_for` is {}, but can be at most {SETTLING_MAX}: shorten your retries", self.settles_for)
            })),
            ("serving", self.problem_of_serving()),
            ("prepare", self.problem_of_listed_roles(&self.prepare)),
            ("admin_at", self.problem_of_timed_requests()),
            ("settings", self.problem_of_settings()),
            ("alternatives", self.problem_of_alternatives()),
            ("events", self.problem_of_events()),
            (
                "volatile",
                self.volatile.iter().any(String::is_empty).then(|| {
                    "an empty ending in `volatile` matches every file: remove it".to_owned()
                }),
            ),
        ];
        for (field, reason) in problems {
            errors.extend(reason.map(|reason| BadSetting { field, reason }));
        }
        errors
    }

    fn problem_of_roles(&self) -> Option<String> {
        for (role, count) in self.roles.iter() {
            let role = role.as_str();
            let is_word = role.bytes().all(|it| it.is_ascii_lowercase());
            if !is_word || !is_identifier(role) {
                return Some(format!(
                    "the role {role:?} starts the names of hosts: use 1 to {NAME_BYTES_MAX} small \
                     letters, such as \"replica\""
                ));
            }
            if [DRIVER_ROLE, "client"].contains(&role) {
                return Some(format!(
                    "the role {role:?} is that of the clients: choose another name"
                ));
            }
            if *count == 0 {
                return Some(format!("the role {role:?} has no server: remove it"));
            }
        }
        let total: usize =
            self.roles.iter().chain(self.spares.iter()).map(|(_, count)| usize::from(*count)).sum();
        (!(1..=SERVERS_MAX).contains(&total))
            .then(|| format!("there are {total} servers, but a cluster has 1 to {SERVERS_MAX}"))
    }

    fn problem_of_serving(&self) -> Option<String> {
        let serving = self.serving.as_ref()?;
        if serving.is_empty() {
            return Some(
                "no role serves clients: list one, or remove `serving` for all".to_owned(),
            );
        }
        if let Some(job) = serving.iter().find(|role| self.is_job(Symbol::new(role))) {
            return Some(format!(
                "{job:?} is a job, which ends: remove it from `serving` or `exits`"
            ));
        }
        self.problem_of_listed_roles(serving)
    }

    fn problem_of_named_roles<T>(&self, map: &NameMap<T>) -> Option<String> {
        self.problem_of_listed_roles(&map.names().map(|it| it.to_string()).collect::<Vec<_>>())
    }

    fn problem_of_exits(&self) -> Option<String> {
        if !self.exits.0.is_empty() && self.roles.names().all(|role| self.is_job(role)) {
            return Some("every role is a job, so none serves clients: add one".to_owned());
        }
        self.problem_of_named_roles(&self.exits)
    }

    fn problem_of_operator(&self) -> Option<String> {
        // `problem_of_roles` reports a cluster that is too large to list.
        let nodes = self.problem_of_roles().is_none().then(|| self.nodes())?;
        let spares = self.spare_indexes();
        let (mut running, mut stopped) = (Vec::new(), Vec::new());
        for (index, node) in nodes.into_iter().enumerate() {
            if spares.contains(&index) {
                stopped.push(node.name);
            } else if !self.is_job(Symbol::new(node.role)) {
                running.push(node.name);
            }
        }
        let is_setting = |name| self.settings.get(name).is_some();
        operator::problem_of_steps(&self.operator, running, stopped, is_setting)
    }

    fn problem_of_invariants(&self) -> Option<String> {
        if INVARIANTS_MAX < self.invariants().count() {
            return Some(format!("a scenario can have {INVARIANTS_MAX} invariants: join some"));
        }
        if let Some(name) = self.invariants().find(|name| !is_identifier(name)) {
            return Some(format!(
                "the invariant {name:?} needs a name of small letters, digits and `_`"
            ));
        }
        let is_repeated = |name: &&str| 1 < self.invariants().filter(|other| other == name).count();
        let name = self.invariants().find(is_repeated)?;
        Some(format!("the invariant {name:?} is listed twice: keep one"))
    }

    fn problem_of_listed_roles(&self, listed: &[String]) -> Option<String> {
        let roles: Vec<&str> = self.roles.iter().map(|(role, _)| role.as_str()).collect();
        let unknown = listed.iter().find(|role| !roles.contains(&role.as_str()))?;
        Some(format!("{unknown:?} is no role: list some of {roles:?}"))
    }

    fn problem_of_timed_requests(&self) -> Option<String> {
        if TIMED_REQUESTS_MAX < self.admin_at.len() {
            return Some(format!(
                "`admin_at` can have {TIMED_REQUESTS_MAX} requests: use `admin` for frequent ones"
            ));
        }
        // `problem_of_roles` reports a cluster that is too large to list.
        let nodes = self.problem_of_roles().is_none().then(|| self.nodes())?;
        let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
        for request in &self.admin_at {
            if let Some(problem) = AdminRequest::problem_of_name(&request.name) {
                return Some(problem);
            }
            if let Some(server) = request.to.as_deref().filter(|it| !names.contains(it)) {
                return Some(format!("{server:?} is no server: name one of {names:?}"));
            }
        }
        None
    }

    fn problem_of_settings(&self) -> Option<String> {
        for (name, value) in self.settings.iter() {
            if !is_identifier(name.as_str()) {
                return Some(format!(
                    "the setting {:?} becomes a variable: use small letters, digits and `_`",
                    name.as_str()
                ));
            }
            if matches!(value, Scalar::Text(text) if text.as_str().contains('\0')) {
                return Some(format!(
                    "the value of `{name}` has a zero byte, which no variable can: remove it"
                ));
            }
        }
        None
    }

    fn problem_of_alternatives(&self) -> Option<String> {
        let is_set = |name| self.settings.iter().any(|(known, _)| known == name);
        let (name, _) = self.alternatives.iter().find(|(name, _)| !is_set(*name))?;
        Some(format!("{:?} has alternatives, but no value: add it to `settings`", name.as_str()))
    }

    fn problem_of_events(&self) -> Option<String> {
        let own_events = servers::events();
        let own_names = own_events.iter().map(|event| event.name.as_str());
        let taken: Vec<&str> =
            own_names.chain(STEPS.map(|step| step.name)).chain([PRINT_EVENT]).collect();
        for (name, text) in self.events.iter() {
            if !is_identifier(name.as_str()) {
                return Some(format!(
                    "the event {:?} needs a name of small letters, digits and `_`",
                    name.as_str()
                ));
            }
            if taken.contains(&name.as_str()) {
                return Some(format!(
                    "`Servers` has its own `{name}`: choose another name for the event"
                ));
            }
            if let Err(problem) = Pattern::of(name, text) {
                return Some(format!("the text of the event `{name}` {problem}"));
            }
        }
        None
    }
}

/// The settings and, once the scenario is loaded, the program that runs them.
#[derive(Clone, Default)]
pub(crate) struct Config {
    pub(super) settings: Settings,
    pub(super) program: Option<TracedProgram>,
    /// `None` until the workload is known, and for one with requests that no driver gets.
    pub(super) traffic: Option<Traffic>,
}

impl Config {
    pub(super) fn program(&self) -> &TracedProgram {
        self.program.as_ref().expect("the loader rejects a scenario without its program")
    }

    pub(super) fn bind(&self, context: &mut LoadContext<'_>) -> Self {
        let roles: Vec<&str> = self.settings.roles.names().map(Symbol::as_str).collect();
        context.errors.extend(context.calls.iter().find_map(|it| calls::check_name(it, &roles)));
        let traffic = Traffic::of(context.requests);
        let has_invariants = self.settings.invariants().next().is_some();
        if has_invariants && traffic != Traffic::Calls && !context.requests.is_empty() {
            let span = context.workload.unwrap_or(context.node).anchor();
            let message = "the invariants of `finally` and `always` are checked only after calls";
            let help = format!(r#"write `Calls([(to: "{}.NAME", rate: "5/s")])`"#, roles[0]);
            let error = Diagnostic::error(Code::BadSetting, span, message).label("it makes none");
            context.errors.push(error.help(help));
        }
        let is_understood = context.requests.iter().all(|it| Servers::UNDERSTANDS.contains(it));
        let program = TracedProgram::bind(context, &self.settings.volatile);
        Self { settings: self.settings.clone(), program, traffic: is_understood.then_some(traffic) }
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}

impl<'de> Deserialize<'de> for Config {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self { settings: Settings::deserialize(deserializer)?, program: None, traffic: None })
    }
}

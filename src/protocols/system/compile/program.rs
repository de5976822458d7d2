//! Compiles the action `Program`, and connects a system to the user's program.
//!
//! ```text
//!   Program(calls: […], publishes: {…}, …) ──▶ ProgramModel: the names and routes that it may use
//!   hello ──▶ {"handlers":[…]} ──after the field flow──▶ does each `Program` have its code?
//! ```
//!
//! The scenario declares the names, so that its rules, faults and subscribers are checked at load
//! time. A system without this action never starts a program.

use super::{
    Compiler, STORAGE_ATTEMPTS,
    application::{APPLICATION_STEPS, ApplicationGreeting, REDIS_STEPS},
    handlers::Scope,
};
use crate::{
    base::{
        fields::NameMap,
        symbol::Symbol,
        text::{
            diagnostic::{Code, Diagnostic},
            source::Span,
        },
    },
    engine::api::declarations::LoadContext,
    protocols::{
        blocks::program::Program,
        system::{
            model::{
                InstructionKind, Model, ProgramModel, PublishedEvent, StatementCache,
                values::qualified,
            },
            settings::{Action, HandlerSettings, Trigger, place::Place},
        },
    },
};

/// The additions to the interface that a system offers in `hello`.
const FEATURES: &[&str] = &[
    "savepoints",
    "standby_sql",
    "setup_cache",
    "fixtures",
    "redis",
    "setups",
    "startups",
    "abandon",
    "race_details",
    "race_texts",
    "race_cookies",
];

impl Compiler<'_> {
    pub(super) fn program(
        &mut self,
        action: &Action,
        scope: &mut Scope<'_>,
        place: Place<'_>,
    ) -> Option<InstructionKind> {
        let Action::Program { fields, calls, publishes, enqueues, emits, steps } = action else {
            return None;
        };
        let handler = scope.handler;
        let timeout = scope.settings.storage_timeout;
        if self.has_program(scope) {
            let help = "a handler has one function in the program; merge the two";
            self.error(place.span(), format!("`{handler}` has a second `Program`"), help);
        }
        scope.last_row = None;
        fields.iter().chain(steps).for_each(|&name| self.check_name(name, place.literal(name)));
        for &name in emits {
            for part in name.as_str().split('.') {
                self.check_name(part.into(), place.literal(name));
            }
        }
        let database = scope.database.map(|index| {
            // Other handlers then read the program's fields as columns.
            for table in self.model.tables.values_mut().filter(|table| table.database == index) {
                let is_new = |name: &Symbol| *name != table.key && !table.columns.contains(name);
                let added: Vec<Symbol> = fields.iter().copied().filter(is_new).collect();
                table.columns.extend(added);
            }
            self.model.databases[index].group.has_follower_reads = true;
            let members = self.model.databases[index].group.members;
            (index, self.storage_route(members, timeout, STORAGE_ATTEMPTS))
        });
        let settings = self.settings;
        let stores = settings.caches.names().chain(settings.leases.names());
        let mut route = |name, attempts| self.storage_route(self.nodes_of(name), timeout, attempts);
        let routes = stores.chain(settings.views.names());
        let routes = routes.map(|name| (name, [route(name, 1), route(name, STORAGE_ATTEMPTS)]));
        let routes = NameMap(routes.collect());
        let calls = calls.iter().filter_map(|&to| self.callee(to, None, None, scope, place));
        let calls = calls.collect();
        let doc = "A handler's program marks this place.";
        let step = |&name| (name, self.step(&format!("{handler}.{name}"), doc, place.span()));
        let mut steps = NameMap(steps.iter().map(step).collect());
        let of_application = self.application.as_ref().map(|_| APPLICATION_STEPS);
        let of_redis = self.model.redis.map(|_| REDIS_STEPS);
        for (name, doc) in
            of_application.into_iter().flatten().chain(of_redis.into_iter().flatten())
        {
            steps.0.push((name.into(), self.step(&format!("{handler}.{name}"), doc, place.span())));
        }
        let program = ProgramModel {
            handler,
            span: place.span(),
            tag: self.outline.code.action_at(place.extent()),
            fields: fields.clone(),
            has_other_fields: false,
            database,
            feed: scope.feed,
            routes,
            calls,
            publishes: self.published_events(publishes, scope, place.field("publishes")),
            enqueues: self.enqueued_jobs(enqueues, scope, place.field("enqueues")),
            emits: emits.clone(),
            steps,
            prepared: StatementCache::default(),
        };
        self.model.programs.push(program);
        Some(InstructionKind::Program(self.model.programs.len() - 1))
    }

    /// Returns whether the current handler has a `Program`. Its other version is compiled already.
    fn has_program(&self, scope: &Scope<'_>) -> bool {
        let compiled = self.model.services[scope.service].handlers.iter();
        let finished = compiled
            .filter(|other| other.name == scope.handler)
            .flat_map(|other| other.actions.iter().chain(&other.on_failure))
            .filter(|action| matches!(action.kind, InstructionKind::Program(_)));
        self.model.programs.iter().filter(|it| it.handler == scope.handler).count()
            > finished.count()
    }

    fn enqueued_jobs(
        &mut self,
        enqueues: &NameMap<Vec<Symbol>>,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) -> Vec<PublishedEvent> {
        let mut jobs = Vec::new();
        for (topic, names) in enqueues.iter() {
            if self.find_queue(topic, place).is_none() {
                continue;
            }
            let timeout = scope.settings.storage_timeout;
            let route = self.storage_route(self.nodes_of(topic), timeout, STORAGE_ATTEMPTS);
            for &name in names {
                self.check_name(name, place.literal(name));
                jobs.push(PublishedEvent { topic, name, route });
            }
        }
        jobs
    }

    pub(super) fn check_boot_handler(&mut self, settings: &HandlerSettings, place: Place<'_>) {
        if !matches!(settings.r#do[..], [Action::Program { .. }]) {
            let help = "write `do: [Program()]`, or use a `Timer` for other actions";
            self.error(place.field("do").span(), "a `Boot` handler must be one `Program`", help);
        } else if !settings.on_failure.is_empty() {
            let message = "a `Boot` handler has no `on_failure`";
            self.error(place.field("on_failure").span(), message, "catch errors in its code");
        }
    }

    fn published_events(
        &mut self,
        publishes: &NameMap<Vec<Symbol>>,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) -> Vec<PublishedEvent> {
        let mut events = Vec::new();
        for (topic, names) in publishes.iter() {
            let Some(broker) = self.broker_of(topic, place) else { continue };
            if let (Some(feed), Some(database)) = (scope.feed, scope.database) {
                self.add_to_feed(feed, database, topic, place);
            }
            let route =
                self.storage_route(broker, scope.settings.storage_timeout, STORAGE_ATTEMPTS);
            for &name in names {
                self.check_name(name, place.literal(name));
                events.push(PublishedEvent { topic, name, route });
            }
        }
        events
    }
}

/// What the user's program has said about itself.
pub(super) struct Greeting {
    pub(super) link: Program,
    /// The position of the first `Program` action.
    pub(super) span: Span,
    handlers: Vec<String>,
    pub(super) application: Option<ApplicationGreeting>,
}

/// Greets the user's program, if there is one and the system needs it. Returns `None` after an error.
#[expect(
    clippy::option_option,
    reason = "the outer one is the result, as in the rest of the compiler"
)]
pub(super) fn greet(context: &mut LoadContext<'_>) -> Option<Option<Greeting>> {
    let mut nodes = vec![context.node];
    while let Some(node) = nodes.pop().filter(|_| context.launcher.is_some()) {
        if node.name(context.text) == Some("Program") {
            let (link, (handlers, application)) =
                Program::greet(context, ("System", FEATURES), node.anchor(), |hello| {
                    Ok((hello.required("handlers")?, hello.optional("application")?))
                })?;
            return Some(Some(Greeting { link, span: node.anchor(), handlers, application }));
        }
        nodes.extend(node.children().into_iter().rev());
    }
    Some(None)
}

/// Connects the system to the user's program if it needs one. The model's events must be declared.
pub(super) fn connect(
    model: &mut Model,
    greeting: Option<&Greeting>,
    context: &mut LoadContext<'_>,
) {
    let Some(span) = model.programs.first().map(|first| first.span) else { return };
    model.declarations.runs_program = true;
    for program in &mut model.programs {
        // This event has every field that the handler can have.
        let name = qualified(program.handler, "succeeded").as_str();
        if let Some(event) = model.declarations.events.iter().find(|event| event.name == name) {
            program.fields = event.fields.iter().map(|field| Symbol::new(field)).collect();
            program.has_other_fields = event.has_other_fields;
        }
    }
    let Some(Greeting { link, handlers, application, .. }) = greeting else {
        context.missing_program = Some(span);
        return;
    };
    let jobs = application.iter().flat_map(|application| &application.jobs);
    let is_job = |handler: Symbol| {
        let mut all = model.services.iter().flat_map(|service| &service.handlers);
        all.any(|it| it.name == handler && matches!(it.trigger, Trigger::Job(_, job) if jobs.clone().any(|it| it == job.as_str())))
    };
    model.program = Some(link.clone());
    // A test's handlers are known only once its set-up has run.
    if *handlers == ["*"] {
        return;
    }

    let errors = context.errors.len();
    for ProgramModel { handler, span, .. } in &model.programs {
        if !handlers.iter().any(|name| name == handler.as_str()) && !is_job(*handler) {
            let message = format!("the program has no handler `{handler}`");
            let error = Diagnostic::error(Code::UnknownLabel, *span, message).label("needs it");
            let known = handlers.iter().chain(jobs.clone()).map(String::as_str);
            context.errors.push(error.suggest(handler.as_str(), "program's handlers", known));
        }
    }
    let is_unused = |name: &&String| model.programs.iter().all(|it| it.handler.as_str() != *name);
    if let Some(name) = handlers.iter().find(is_unused).filter(|_| context.errors.len() == errors) {
        let message = format!("the program's handler {name:?} never runs");
        let warning =
            Diagnostic::warning(Code::BadSetting, span, message).label("uses the program");
        context.warnings.push(warning.help("give that handler the action `Program()`"));
    }
}

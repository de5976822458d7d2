//! Compiles a system's settings into its model, or reports every error at its position.
//!
//! ```text
//!   Settings ──presets──▶ components ──▶ handlers ──▶ field flow ──▶ Model, Blueprint
//!                         nodes, tables,  instructions,  which fields can
//!                         topics, feeds   sagas, steps   reach each action
//! ```
//!
//! Each phase runs only if the earlier ones found no error, so that one mistake is reported once.
//! The phases walk the syntax tree beside the settings to find positions.

mod application;
mod architecture;
mod blueprint;
mod caveats;
mod components;
mod control;
mod dual_writes;
mod events;
mod externals;
mod fault_hints;
mod feeds;
mod flow;
mod handlers;
mod lists;
mod outline;
mod program;
mod queues;
mod redelivery;
mod sagas;
mod schedule;
mod schemas;
mod sessions;
mod sql;
mod transactions;
mod versions;

use crate::{
    base::{
        sampler::{Distribution, Sampler},
        settings::Described,
        symbol::intern,
        text::{
            diagnostic::{Code, Diagnostic},
            source::Span,
        },
    },
    engine::{
        api::{
            declarations::{Attachment, CallSignature, LoadContext},
            protocol::{Step as _, StepInfo},
        },
        events::custom::{CustomType as _, CustomTypeInfo},
    },
    protocols::{
        blocks::rpc::{self, Jitter, Retry},
        system::{
            model::{
                Model, OperationKind,
                route::{Pick, Route},
            },
            prelude::*,
            settings::{Settings, place::Place, presets},
        },
    },
    sql::server::Describer,
    vocabulary::{
        blueprint::server::ServerRequest,
        system::{Exposed, RowCommitted, SagaBegan, Subscribed, ViewDefined},
    },
};
use application::Application;
use outline::Outline;
use std::{cell::RefCell, collections::BTreeMap};

/// The maximum length of a name, in bytes.
const NAME_BYTES_MAX: usize = 64;
/// The maximum number of actions in a system.
const ACTIONS_MAX: usize = 2_000;
/// The number of attempts of a request to a database, broker, cache, lease service or view.
const STORAGE_ATTEMPTS: u16 = 8;
/// The timeout of a relay's or a view's requests, beyond the time for which a poll is held.
const BACKGROUND_TIMEOUT: Duration = Duration::from_millis(500);

/// Applies the presets to `settings` and compiles them. Errors and warnings go to the context.
pub(super) fn compile(settings: &mut Settings, context: &mut LoadContext<'_>) -> Option<Model> {
    let root = Place::new(context.text, context.node);
    if let Some(error) = components::too_many(settings, root) {
        context.errors.push(error);
        return None;
    }
    let greeting = program::greet(context)?;
    let request = context.request.clone();
    let application =
        greeting.as_ref().and_then(|greeting| Some((greeting, greeting.application.as_ref()?)));
    let application = application.map(|(greeting, it)| {
        Application::of(greeting, it, settings, request.get(), context.version)
    });
    let application = application.transpose().map_err(|error| context.errors.push(error)).ok()?;
    presets::apply(settings, root, context.version);
    let mut compiler = Compiler {
        settings,
        root,
        model: Model {
            version: context.version,
            has_application: application.is_some(),
            ..Model::default()
        },
        application,
        server: request.get(),
        describers: Vec::new(),
        outline: Outline::default(),
        step_names: BTreeMap::new(),
        errors: Vec::new(),
        warnings: Vec::new(),
        schema_errors: Vec::new(),
    };
    compiler.add_components();
    if compiler.errors.is_empty() {
        compiler.outline = Outline::of(settings, &compiler.model, root);
        compiler.add_handlers();
        compiler.route_feeds();
        compiler.check_sqs_limits();
        compiler.check_calls(context.calls);
        compiler.offer_rules();
    }
    compiler.describers.clear();
    let Compiler { mut model, outline, mut errors, warnings, schema_errors, .. } = compiler;
    errors.retain(|error| !schema_errors.contains(error));
    errors.extend(schema_errors);
    context.salvaged = Attachment::new(model.schemas.iter().flatten().cloned().collect::<Vec<_>>());
    context.warnings.extend(warnings);
    if errors.is_empty() {
        let analysis = flow::analyze(&model, context.calls, root);
        model.declarations.events = analysis.events;
        model.declarations.uses_tcp = model.version.has(Correction::CallsOverTcp);
        model.reads_reason = analysis.reads_reason || !model.programs.is_empty();
        model.declarations.unused_types = unused_facts(&model);
        errors = analysis.errors;
        context.warnings.extend(analysis.warnings);
        if errors.is_empty() {
            let names = (analysis.tables, analysis.user_events);
            let blueprint =
                blueprint::assemble(outline, (settings, &model), names, context.calls, root);
            errors.extend(schedule::errors(&blueprint, root));
            model.probes = blueprint::probes(&blueprint.code, &model, context.calls);
            model.declarations.attachment = Attachment::new(blueprint);
            program::connect(&mut model, greeting.as_ref(), context);
        }
    }
    errors.dedup();
    let is_valid = errors.is_empty();
    context.errors.extend(errors);
    is_valid.then_some(model)
}

/// Returns the facts that a system lacks the components for, so that `EndToEnd` omits their
/// properties.
fn unused_facts(model: &Model) -> Vec<&'static CustomTypeInfo> {
    let has_effects = !model.topics.is_empty() || !model.externals.is_empty();
    let has_outbox = model.feeds.iter().any(|feed| feed.routes.is_some());
    let has_workers = model.services.iter().any(|service| !service.queues.is_empty());
    let has_webhooks = model.external_operations().any(|(_, it)| it.webhook.is_some());
    let facts = [
        (
            RowCommitted::INFO,
            model.tables.is_empty()
                && model.schema_tables.is_empty()
                && model.sagas.is_empty()
                && !has_outbox,
        ),
        (Subscribed::INFO, model.subscriptions.is_empty() && !has_workers && !has_webhooks),
        (Exposed::INFO, model.databases.is_empty() || !has_effects),
        (SagaBegan::INFO, model.sagas.is_empty()),
        (ViewDefined::INFO, model.views.is_empty()),
    ];
    facts.into_iter().filter_map(|(info, is_unused)| is_unused.then_some(info)).collect()
}

struct Compiler<'a> {
    settings: &'a Settings,
    root: Place<'a>,
    model: Model,
    application: Option<Application<'a>>,
    server: Option<&'a ServerRequest>,
    /// One for each database. It keeps a connection to a real server until the model is compiled.
    describers: Vec<RefCell<Describer>>,
    outline: Outline,
    /// The names of the declared steps, each with the last number that was appended to it.
    step_names: BTreeMap<&'static str, usize>,
    errors: Vec<Diagnostic>,
    warnings: Vec<Diagnostic>,
    /// The errors in schemas. They end no phase, so that the errors in statements are found too.
    schema_errors: Vec<Diagnostic>,
}

/// Returns the error for a name that is none of the `known` ones.
fn unknown(
    kind: &str,
    name: Symbol,
    span: Span,
    known: impl Iterator<Item = Symbol>,
) -> Diagnostic {
    let mut known: Vec<&str> = known.map(Symbol::as_str).collect();
    known.sort_unstable();
    known.dedup();
    Diagnostic::error(Code::UnknownLabel, span, format!("no {kind} is called `{name}`"))
        .label(format!("unknown {kind}"))
        .suggest(name.as_str(), &format!("{kind}s"), known)
}

impl Compiler<'_> {
    fn error(&mut self, span: Span, message: impl Into<String>, help: impl Into<String>) {
        self.errors
            .push(Diagnostic::error(Code::BadSetting, span, message).label("here").help(help));
    }

    /// Returns the index of a name among the known ones, or reports it at its place.
    fn find(
        &mut self,
        kind: &str,
        name: Symbol,
        place: Place<'_>,
        known: &[Symbol],
    ) -> Option<usize> {
        let index = known.iter().position(|&known| known == name);
        if index.is_none() {
            self.errors.push(unknown(kind, name, place.literal(name), known.iter().copied()));
        }
        index
    }

    fn check_name(&mut self, name: Symbol, span: Span) {
        let is_allowed = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '-');
        let text = name.as_str();
        if !(1..=NAME_BYTES_MAX).contains(&text.len()) || !text.chars().all(is_allowed) {
            let help = format!("use letters, digits, `_` and `-`, up to {NAME_BYTES_MAX} bytes");
            self.error(span, format!("{name:?} is not a valid name"), help);
        }
    }

    /// Reports the settings that are outside their declared bounds.
    fn check_bounds(&mut self, settings: &impl Described, place: Place<'_>) {
        for bad in settings.refused() {
            let span = place.field(bad.field).span();
            self.errors.push(Diagnostic::error(Code::BadSetting, span, bad.reason).label("here"));
        }
    }

    fn sampler(&mut self, distribution: &Distribution, place: Place<'_>) -> Option<Sampler> {
        let error =
            |reason| Diagnostic::error(Code::InconsistentLaw, place.span(), reason).label("here");
        distribution.compile().map_err(|reason| self.errors.push(error(reason))).ok()
    }

    /// Returns a route whose requests are safe to repeat.
    fn route(&mut self, nodes: NodeSet, pick: Pick, policy: rpc::Settings) -> Route {
        let policies = &mut self.model.policies;
        let index = policies.iter().position(|known| *known == policy).unwrap_or_else(|| {
            policies.push(policy);
            policies.len() - 1
        });
        Route { nodes, pick, policy: index as u16, is_repeatable: true }
    }

    /// Returns a route to the leader of a database or broker, or to a single node.
    fn storage_route(&mut self, nodes: NodeSet, timeout: Duration, attempts_max: u16) -> Route {
        let base = Duration::from_millis(10);
        let cap = Duration::from_millis(500);
        let retry = Retry::Exponential { base, cap, jitter: Jitter::Equal };
        self.route(
            nodes,
            Pick::Leader,
            rpc::Settings { timeout, attempts_max, retry, ..rpc::Settings::default() },
        )
    }

    /// Declares a step at which faults can aim. A repeated name gets a number.
    fn step(&mut self, name: &str, doc: &'static str, span: Span) -> u16 {
        let steps = &self.model.declarations.steps;
        if steps.len() >= ACTIONS_MAX {
            if self.errors.is_empty() {
                self.error(
                    span,
                    format!("a system has at most {ACTIONS_MAX} actions"),
                    "split the scenario",
                );
            }
            return 0;
        }
        let index = super::Step::ALL.len() + steps.len();
        let base = intern(name);
        let mut name = base;
        let mut number = self.step_names.get(base).copied().unwrap_or(1);
        while self.step_names.contains_key(name) {
            number += 1;
            name = intern(&format!("{base}{number}"));
        }
        self.step_names.extend([(name, 1), (base, number)]);
        self.model.declarations.steps.push(StepInfo { name, guards: "", doc });
        index as u16
    }

    fn request_handlers(&self) -> Vec<Symbol> {
        let operations = self.model.operations.iter();
        let handlers = operations
            .filter(|(_, operation)| matches!(operation.kind, OperationKind::Handler(..)));
        handlers.map(|(name, _)| *name).collect()
    }

    /// Checks that clients call only request handlers.
    fn check_calls(&mut self, calls: &[CallSignature]) {
        let handlers = self.request_handlers();
        for call in calls.iter().filter(|call| !handlers.contains(&call.to)) {
            self.errors.push(unknown(
                "request handler",
                call.to,
                call.span,
                handlers.iter().copied(),
            ));
        }
    }
}

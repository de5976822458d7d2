//! Loads a scenario's text into a runnable plan, or reports all of its errors.
//!
//! ```text
//!   text ──sets──▶ edited text ──▶ model ──▶ protocol · workload · checks by the registry
//!                                     └──▶ names resolved ──▶ RunSetup ──▶ Plan
//! ```
//!
//! `--set` edits the text before loading, so overrides get the same validation, and an error points
//! into the edited text and names the flag. Errors are collected over the whole file, and a plan is
//! returned only if there are none.

mod machines;
mod network;
mod own_protocol;

use self::{
    machines::{budget, clocks, geometry},
    network::{LinkOverride, client_link, label_latencies, link_overrides},
};
use super::{
    accounting::{self, CheckGaps},
    applicability, chaos,
    guard::{self, Guard},
    hosts, invariants, missing_program,
    model::{Clients, Order, Scenario},
    plan::{ConfiguredCheck, Plan, count_fault_free_messages},
    presets, request_fields,
    resolve::{ERRORS_MAX, Resolver, check_rule_count, compile},
    rules_file, server_faults,
    supported_requests::unsupported_request_errors,
    value_help,
    version::ModelVersion,
    write::Draft,
};
use crate::{
    base::{
        order::Order as _,
        sampler::{Distribution, Sampler},
        settings::Described,
        text::{
            decode::{NamedValue, decode_named, decode_parsed},
            diagnostic::Severity,
            plural::plural,
            source::PathError,
        },
    },
    checkers::{
        self, CheckEntry,
        rules::{self, stands_for},
        selection::ONLY,
    },
    engine::{
        api::{
            context::Delay,
            declarations::{Attachment, LoadContext},
            protocol::BadSetting,
        },
        clients::{Workload, retry_policy::ClientPolicy},
        faults::{FaultRule, Swarm, last::LastAtStep, script::Script},
        network::{Endpoint, Link, latency::LatencyModel},
        sim::{runner::ConfiguredProtocol, setup::ServiceModel},
    },
    protocols::{
        blocks::rpc::{Backoff, Settings},
        workload::requests,
    },
    scenario::prelude::*,
};
use std::sync::{Arc, OnceLock};

/// A setting's path and its new value, as in `--set`.
pub(crate) type Override = (String, String);

/// The text of an invalid scenario, and all errors in it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LoadError {
    /// The text after edits. The spans of the errors refer to it.
    pub text: String,
    /// The errors in source order; never empty.
    #[doc(alias = "errors")]
    pub mistakes: Vec<Diagnostic>,
}

/// Applies `path=value` overrides to a scenario's text, in order. Setting a fault rule or a script
/// line to `None` removes it.
///
/// # Errors
/// Fails if a path does not exist or a value is malformed.
pub fn edit(text: &str, sets: &[(String, String)]) -> Result<EditedText, PathError> {
    let mut edited = EditedText::new(text);
    for (path, value) in sets {
        if rules_file::file_of(path).is_some() {
            rules_file::add(&mut edited, path, value)?;
            continue;
        }
        if path == guard::FLAG {
            guard::use_original(&mut edited)?;
            continue;
        }
        if path == guard::NEAR_FLAG {
            guard::use_near(&mut edited)?;
            continue;
        }
        if chaos::is_flag(path) {
            chaos::apply_flag(&mut edited, path)?;
            continue;
        }
        if !(is_removal(path, value) && edited.remove_item(path)) {
            edited.set(path, value, &format!("--set {path}={value}"))?;
        }
    }
    Ok(edited)
}

/// Returns whether an override stands for a flag without a value, which its path then spells.
pub(crate) fn is_flag(path: &str) -> bool {
    path == guard::FLAG || path == guard::NEAR_FLAG || chaos::is_flag(path)
}

/// Like [`edit`], for text that people go on reading: a new field goes before the long ones.
pub(crate) fn rewrite(text: &str, sets: &[(String, String)]) -> Result<String, PathError> {
    let mut edited = EditedText::new(text);
    for (path, value) in sets {
        if !(is_removal(path, value) && edited.remove_item(path)) {
            edited.set_before(&["checks", "handlers", "schema", "do"], path, value)?;
        }
    }
    Ok(edited.text)
}

/// Returns whether an override removes its target, provided that this is a list item.
fn is_removal(path: &str, value: &str) -> bool {
    let is_in_list = matches!(path.split(['.', '[']).next(), Some("faults" | "script"))
        || path.starts_with("protocol.services.") && path.contains(".handlers[");
    value.trim() == "None" && is_in_list && !path.contains("[+")
}

/// Loads a scenario from its text.
///
/// # Errors
/// Returns all errors in the scenario.
pub fn load(registry: &Registry, name: &str, edited: &EditedText) -> Result<Plan, LoadError> {
    crate::engine::sim::progress::name_scenario(name);
    let text = &edited.text;
    let fail = |mut errors: Vec<Diagnostic>| {
        edited.name_flags(&mut errors);
        errors.order_by_key(|error| error.span);
        // The scenario and its protocol or workload both find a quantity without quotes.
        errors.dedup();
        assert!(!errors.is_empty(), "a scenario is refused only with a reason");
        LoadError { text: text.clone(), mistakes: errors }
    };
    let tree = Arc::new(SyntaxTree::parse(text).map_err(|error| fail(vec![error]))?);
    // The other errors of a newer file would only mislead.
    ModelVersion::parse(text, &tree.root).map_err(fail)?;
    check_rule_count(text, &tree.root).map_err(fail)?;
    let mut loader = Loader {
        registry,
        text,
        tree: &tree,
        root: &tree.root,
        draft: None,
        is_trial: false,
        errors: Vec::new(),
    };
    let scenario = loader.collect_errors(decode_scenario(text, &tree.root));
    let plan = loader.plan(name, scenario);
    missing_program::drop_consequences(&mut loader.errors);
    match plan {
        Some(mut plan) if loader.errors.is_empty() => {
            super::node_limit::check(&plan, &tree.root).map_err(|error| fail(vec![*error]))?;
            guard::install_near_runs(registry, &mut plan)?;
            if let Some(settings) = plan.scenario.chaos.clone() {
                if let Some(edited) = settings.edit_rules(edited, &tree.root) {
                    let mut plan = load(registry, name, &edited)?;
                    plan.warnings.extend(chaos::moved_deadlines(&plan.text, &plan.tree.root));
                    return Ok(plan);
                }
                let is_built_in = registry.is_built_in(&plan.protocol);
                chaos::install(&mut plan, &tree.root, &settings, is_built_in)
                    .map_err(|error| fail(vec![*error]))?;
            }
            accounting::check_overload(&mut plan, &tree.root)
                .map_err(|error| fail(vec![*error]))?;
            accounting::after_loading(registry, &mut plan, &tree.root);
            edited.name_flags(&mut plan.warnings);
            Ok(plan)
        }
        _ => {
            value_help::add(registry, text, &tree.root, &mut loader.errors);
            Err(fail(loader.errors))
        }
    }
}

/// Returns the errors of a text in which a suggestion is tried.
pub(super) fn errors_without_help(
    registry: &Registry,
    text: &str,
    tree: SyntaxTree,
) -> Vec<Diagnostic> {
    let tree = &Arc::new(tree);
    let root = &tree.root;
    let mut loader =
        Loader { registry, text, tree, root, draft: None, is_trial: true, errors: Vec::new() };
    let scenario = loader.collect_errors(decode_scenario(text, root));
    loader.plan("", scenario);
    missing_program::drop_consequences(&mut loader.errors);
    loader.errors.order_by_key(|error| error.span);
    loader.errors.dedup();
    loader.errors
}

pub(super) fn decode_scenario(text: &str, root: &SyntaxNode) -> Result<Scenario, Vec<Diagnostic>> {
    let whole_text = crate::base::text::source::Span { start: 0, end: text.len() };
    decode_parsed(text, root, whole_text)
}

/// Loads generated text, taking the requests and the script from `draft`.
pub(super) fn load_with_draft(
    registry: &Registry,
    name: &str,
    text: &str,
    draft: &Draft,
) -> Option<Plan> {
    let tree = &Arc::new(SyntaxTree::parse(text).ok()?);
    let root = &tree.root;
    let mut loader = Loader {
        registry,
        text,
        tree,
        root,
        draft: Some(draft),
        is_trial: false,
        errors: Vec::new(),
    };
    let empty_span = crate::base::text::source::Span { start: 0, end: 0 };
    let scenario = decode_parsed(text, root, empty_span);
    let scenario = loader.collect_errors(scenario);
    let mut plan = loader.plan(name, scenario).filter(|_| loader.errors.is_empty())?;
    accounting::after_loading(registry, &mut plan, root);
    Some(plan)
}

struct Loader<'a> {
    /// Supplies the requests and the script if the text omits them.
    draft: Option<&'a Draft>,
    /// Whether only the errors are wanted, so that nothing is simulated.
    is_trial: bool,
    registry: &'a Registry,
    text: &'a str,
    tree: &'a Arc<SyntaxTree>,
    root: &'a SyntaxNode,
    errors: Vec<Diagnostic>,
}

impl Loader<'_> {
    fn plan(&mut self, name: &str, scenario: Option<Scenario>) -> Option<Plan> {
        if let Some(settings) = scenario.as_ref().and_then(|scenario| scenario.chaos.as_ref()) {
            self.errors.extend(settings.errors(self.text, self.root));
        }
        let protocol = self.protocol();
        let mut workload = self.workload(protocol.as_deref());
        let protocol = protocol.filter(|_| self.may_start_application(scenario.as_ref()));
        let (mut warnings, errors): (Vec<_>, Vec<_>) =
            request_fields::unknown(self.registry, self.text, self.root)
                .into_iter()
                .partition(|it| it.severity == Severity::Warning);
        self.errors.extend(errors);
        warnings.extend(super::guard::unused_original(self.text, self.root));
        let mut salvaged = Attachment::default();
        let protocol = protocol
            .and_then(|parsed| self.bind(parsed, &mut workload, &mut warnings, &mut salvaged));
        let catalog = protocol.as_ref().map(|protocol| protocol.catalog());
        let mut checks = self.checks(catalog.as_ref(), &salvaged);
        self.add_invariants(&mut checks, catalog.as_deref(), scenario.as_ref());
        let valid_checks = (self.errors.is_empty() && catalog.is_some()).then_some(&checks[..]);
        let guard = scenario.as_ref().and_then(|scenario| scenario.guard.clone());
        let guard =
            self.collect_errors(Guard::load(self.text, self.root, guard, valid_checks)).flatten();
        let scenario = scenario?;
        self.check_expectation(&scenario, &checks);
        self.check_sweep(&scenario);
        let latency_model = self.latency_model(&scenario);
        let end = Time::ZERO + scenario.run.r#for;
        let heal_at = self.heal_at(&scenario, end);
        let samplers = self.links_and_force(&scenario);
        let protocol = protocol?;
        let catalog = catalog?;
        self.check_requests(&catalog, workload.as_deref());
        self.check_servers(&catalog, workload.as_deref());
        self.errors.extend(server_faults::refused(
            self.text,
            self.root,
            &scenario.faults,
            &catalog,
        ));
        let clients = workload.as_ref().map_or(0, |workload| workload.clients());
        self.check_endpoint_count(catalog.nodes.len(), clients)?;
        let target_names = workload.as_ref().map_or_else(Vec::new, |workload| workload.named());
        let resolved = self.resolve_names(&scenario, &catalog, clients, &target_names, end);
        let workload = workload?;
        let (link, client_link, force) = samplers?;
        warnings.extend(self.warnings(&scenario, (protocol.as_ref(), catalog.as_ref()), heal_at));
        let crash_model = self.crash_model(&scenario, &catalog, &mut warnings);
        let links = resolved.links.into_iter();
        let mut setup = RunSetup {
            links: links.map(|(endpoints, change)| (endpoints, change.apply(&link))).collect(),
            by_label: resolved.by_label,
            link,
            client_link,
            force,
            geometry: geometry(&scenario.disk),
            clocks: clocks(&scenario.clocks),
            client_offset_max: scenario.clocks.client_offset_max,
            service: resolved.service,
            until: workload.until().map_or(end, |until| Time::ZERO + until),
            targets: resolved.targets,
            script: resolved.script,
            patience: scenario.patience,
            manners: self.client_policy(&scenario.clients),
            rules: resolved.rules,
            budget: budget(scenario.budget, protocol.tolerance()),
            swarm: scenario.swarm,
            messages_expected: 0,
            ablated: resolved.ablated,
            ties: scenario.ties,
            heal_at,
            end,
            version: self.version(),
            crash_model,
            last_at_steps: resolved.last_at_steps,
            ..RunSetup::fault_free(workload)
        };
        if let Some(length_max) = catalog.final_check_time {
            hosts::add_final_check(&mut setup, length_max);
        }
        if let Some(guard) = guard {
            guard.install(&mut setup);
        }
        if self.needs_message_count(latency_model) {
            setup.messages_expected = count_fault_free_messages(protocol.as_ref(), &setup);
        }
        setup.weather = latency_model;
        if let Some(schedule) = catalog.blueprint().and_then(|system| system.race.schedule.clone())
        {
            setup.schedule = Attachment::new(schedule);
        }
        Some(Plan {
            name: name.to_owned(),
            title: scenario.title.clone(),
            protocol: self.decode_field("protocol")?.name.to_owned(),
            text: self.text.to_owned(),
            configured: protocol,
            catalog,
            setup: Arc::new(setup),
            checks,
            expect: scenario.expect.clone(),
            sweep: scenario.sweep,
            tree: Arc::clone(self.tree),
            scenario,
            warnings,
        })
    }

    /// An application's import and set-up can take a minute, so they wait until all that can be
    /// checked without them is valid. This reports nothing, because `plan` repeats the checks.
    fn may_start_application(&self, scenario: Option<&Scenario>) -> bool {
        if self.registry.launcher.is_none() || self.registry.server().is_none() {
            return true;
        }
        let Some(scenario) = scenario else { return false };

        let mut trial = Loader { errors: Vec::new(), ..*self };
        let checks = trial.checks(None, &Attachment::default());
        trial.check_expectation(scenario, &checks);
        trial.check_sweep(scenario);
        trial.heal_at(scenario, Time::ZERO + scenario.run.r#for);
        trial.links_and_force(scenario);
        self.errors.is_empty() && trial.errors.is_empty()
    }

    /// Introduces the protocol and the workload to each other: the workload learns the request
    /// types, and the protocol the operations that are called.
    fn bind(
        &mut self,
        protocol: Box<dyn ConfiguredProtocol>,
        workload: &mut Option<Arc<dyn Workload>>,
        warnings: &mut Vec<Diagnostic>,
        salvaged: &mut Attachment,
    ) -> Option<Box<dyn ConfiguredProtocol>> {
        if let Some(workload) = workload.as_mut().and_then(Arc::get_mut) {
            self.errors.extend(workload.learn(&protocol.catalog().words));
        }
        let calls = &workload.as_ref().map_or_else(Vec::new, |workload| workload.calls());
        let requests = &workload.as_ref().map_or_else(Vec::new, |workload| workload.asks());
        let accounts = &workload.as_ref().map_or_else(Vec::new, |workload| workload.accounts());
        let text = self.text;
        let node = self.root.field(self.text, "protocol")?;
        let mut context = LoadContext {
            text,
            node,
            version: self.version(),
            calls,
            requests,
            accounts,
            workload: self.root.field(text, "workload"),
            launcher: self.registry.launcher.as_ref(),
            missing_program: None,
            request: self.registry.server_request(text, self.root),
            salvaged: Attachment::default(),
            errors: Vec::new(),
            warnings: Vec::new(),
        };
        let bound = protocol.bind(&mut context).unwrap_or(protocol);
        let is_valid = context.errors.is_empty();
        self.errors.append(&mut context.errors);
        self.errors.extend(context.missing_program.map(missing_program::error));
        warnings.append(&mut context.warnings);
        *salvaged = context.salvaged;
        is_valid.then_some(bound)
    }

    fn version(&self) -> ModelVersion {
        ModelVersion::parse(self.text, self.root).unwrap_or_default()
    }

    /// Returns the warnings of a valid scenario. Skipped for search candidates.
    fn warnings(
        &self,
        scenario: &Scenario,
        protocol: (&dyn ConfiguredProtocol, &Catalog),
        heal_at: Option<Time>,
    ) -> Vec<Diagnostic> {
        if !self.errors.is_empty() || self.draft.is_some() || self.is_trial {
            return Vec::new();
        }
        let source = (self.text, self.root);
        accounting::ineffective_settings(self.registry, source, scenario, protocol, heal_at)
    }

    /// Returns whether the latency model needs the message count of a fault-free run. Chaos takes
    /// it from a run of its own.
    fn needs_message_count(&self, latency_model: LatencyModel) -> bool {
        matches!(latency_model, LatencyModel::Pct(_) | LatencyModel::Mixed)
            && chaos::section(self.text, self.root).is_none()
            && self.errors.is_empty()
            && !self.is_trial
    }

    /// Returns the model from which message latencies are drawn. Its default depends on whether
    /// swarm testing or chaos is on.
    fn latency_model(&mut self, scenario: &Scenario) -> LatencyModel {
        let default = match (chaos::section(self.text, self.root), scenario.swarm) {
            // Adversarial latencies need a run to measure their scale.
            _ if self.names_servers() => LatencyModel::Measured,
            // Adversarial latencies would exceed the limit.
            (Some(node), _) if node.field(self.text, "outage_max").is_some() => {
                LatencyModel::Measured
            }
            (Some(_), _) | (None, Swarm::PerSeed) => LatencyModel::Mixed,
            (None, Swarm::Off) => LatencyModel::Measured,
        };
        let latency_model = scenario.weather.unwrap_or(default);
        if let LatencyModel::Pct(0 | 1) = latency_model {
            let node = self.root.field(self.text, "weather");
            let span = node.map_or(self.root.anchor(), |node| node.span);
            let message = "with a depth below 2 no message is ever late";
            let help = "Pct(3) makes about two messages of each run very late";
            let diagnostic = Diagnostic::error(Code::BadSetting, span, message);
            self.errors.push(diagnostic.label("too shallow").help(help));
        }
        latency_model
    }

    /// Rejects sweep thresholds of zero, with which a sweep would always pass.
    fn check_sweep(&mut self, scenario: &Scenario) {
        let thresholds = [("in", scenario.sweep.r#in), ("exercised", scenario.sweep.exercised)];
        for (field, _) in thresholds.iter().filter(|(_, seeds)| *seeds == 0) {
            let node = self.root.field(self.text, "sweep");
            let span = node.and_then(|node| node.field(self.text, field)).or(node);
            let span = span.map_or(self.root.anchor(), |node| node.span);
            let message = "the expected result must be required in at least one seed";
            self.errors.push(Diagnostic::error(Code::ZeroNotAllowed, span, message).label("here"));
        }
    }

    fn collect_errors<T>(&mut self, read: Result<T, Vec<Diagnostic>>) -> Option<T> {
        match read {
            Ok(value) => Some(value),
            Err(errors) => {
                self.errors.extend(errors);
                None
            }
        }
    }

    /// Decodes a field of the form `Name(…)`. A missing field has already been reported.
    fn decode_field(&mut self, field: &str) -> Option<NamedValue<'_>> {
        let node = self.root.field(self.text, field)?;
        match decode_named(self.text, node) {
            Ok(named) => Some(named),
            Err(error) => {
                self.errors.push(error);
                None
            }
        }
    }

    fn report_unknown<'n>(
        &mut self,
        code: Code,
        named: &NamedValue<'_>,
        kind: &str,
        known: impl Iterator<Item = &'n str>,
    ) {
        let message = format!("no {kind} is called `{}`", named.name);
        let diagnostic = Diagnostic::error(code, named.name_span, message)
            .label(format!("not a {kind}"))
            .suggest(named.name, &format!("{kind}s"), known);
        self.errors.push(diagnostic);
    }

    fn protocol(&mut self) -> Option<Box<dyn ConfiguredProtocol>> {
        let text = self.text;
        let node = self.root.field(text, "protocol")?;
        let named = self.collect_errors(decode_named(text, node).map_err(|error| vec![error]))?;
        let registry = self.registry;
        let Some(protocol) = registry.nameable_protocols().find(|known| known.name() == named.name)
        else {
            let known = registry
                .nameable_protocols()
                .map(crate::engine::sim::runner::ProtocolFactory::name);
            self.report_unknown(Code::UnknownProtocol, &named, "protocol", known);
            return None;
        };
        let configured = self.collect_errors(presets::configure(protocol, text, node, &named))?;
        let bad = configured.bad_settings();
        for setting in &bad {
            let value =
                node.field(text, setting.field).or_else(|| presets::preset_field(text, node));
            let span = value.map_or(named.name_span, |value| value.span);
            let diagnostic = Diagnostic::error(Code::BadSetting, span, setting.reason.clone());
            self.errors.push(diagnostic.label("here"));
        }
        bad.is_empty().then_some(configured)
    }

    /// Checks that all nodes and clients fit into their shared 16-bit id space.
    fn check_endpoint_count(&mut self, nodes: usize, clients: u16) -> Option<()> {
        let room = usize::from(u16::MAX).saturating_sub(nodes);
        if usize::from(clients) <= room {
            return Some(());
        }
        let workload = self.root.field(self.text, "workload")?;
        let span = workload.field(self.text, "clients").map_or(workload.anchor(), |node| node.span);
        let message = format!(
            "{nodes} and {clients} exceed the limit of {}",
            u16::MAX,
            nodes = plural(nodes, "node"),
            clients = plural(clients, "client")
        );
        let help = format!(
            "use at most {room}, and raise the rate of each",
            room = plural(room, "client")
        );
        self.errors.push(Diagnostic::error(Code::OutOfRange, span, message).help(help));
        None
    }

    fn workload(&mut self, protocol: Option<&dyn ConfiguredProtocol>) -> Option<Arc<dyn Workload>> {
        if let Some(draft) = self.draft {
            return requests::from_list(
                draft.operations.iter().map(|request| (request, draft.custom_request(request))),
            );
        }
        let text = self.text;
        let Some(node) = self.root.field(text, "workload") else {
            if !self.runs_without_clients(protocol) {
                self.errors.extend(missing_workload(text, self.root));
            }
            return requests::from_list(std::iter::empty());
        };
        let named = self.collect_errors(decode_named(text, node).map_err(|error| vec![error]))?;
        let registry = self.registry;
        let Some(entry) = registry.workloads().iter().find(|known| known.name == named.name) else {
            let known = registry.workloads().iter().map(|known| known.name);
            self.report_unknown(Code::UnknownWorkload, &named, "workload", known);
            return None;
        };
        self.collect_errors((entry.build)(text, &named))
    }

    /// Rejects requests that the protocol does not support, which would make the run vacuous.
    fn check_requests(&mut self, catalog: &Catalog, workload: Option<&dyn Workload>) {
        let text = self.text;
        let root = self.root;
        let registry = self.registry;
        let of = |field| root.field(text, field);
        if let (Some(workload), Some(node), Some(protocol)) =
            (workload, of("workload"), of("protocol").and_then(|node| node.name(text)))
        {
            let protocol = (protocol, catalog.requests);
            self.errors
                .extend(unsupported_request_errors(registry, text, node, protocol, workload));
        }
    }

    /// Resolves the listed checks. Their names are validated even if the protocol is unknown.
    fn checks(
        &mut self,
        catalog: Option<&Arc<Catalog>>,
        salvaged: &Attachment,
    ) -> Vec<ConfiguredCheck> {
        let text = self.text;
        let registry = self.registry;
        let nodes = self.root.field(text, "checks").map_or(&[][..], |list| list.items());
        let mut uses: Vec<ConfiguredCheck> = Vec::new();
        for node in nodes {
            let named = self.collect_errors(decode_named(text, node).map_err(|error| vec![error]));
            let Some(named) = named else { continue };
            let mut known =
                registry.checks().iter().chain(invariants::entry(catalog.map(AsRef::as_ref)));
            let Some(entry) = known.find(|known| known.name == named.name) else {
                let known = registry.checks().iter().map(|known| known.name);
                self.report_unknown(Code::UnknownCheck, &named, "check", known);
                continue;
            };
            if catalog.is_none() && registry.server().is_none() && entry.name == rules::ENTRY.name {
                self.errors.extend(rules::check_alone(text, &named, salvaged.get()));
            }
            let built = catalog.and_then(|it| self.collect_errors(entry.checker(text, &named, it)));
            let configured = built.and_then(|checker| checker.configured_properties());
            if uses.iter().any(|other| other.name == entry.name) {
                let message = format!("the check `{}` is listed twice", entry.name);
                let diagnostic = Diagnostic::error(Code::DuplicateField, named.name_span, message);
                self.errors.push(diagnostic.label("duplicate"));
            }
            let name = entry.name;
            let properties = configured.unwrap_or(entry.properties);
            let node = node.clone();
            let gaps = CheckGaps::default();
            uses.push(ConfiguredCheck {
                name,
                properties,
                entry: CheckEntry { ..*entry },
                node,
                gaps,
                is_users: !registry.is_built_in(name),
                references: OnceLock::new(),
            });
        }
        uses
    }

    fn check_expectation(&mut self, scenario: &Scenario, checks: &[ConfiguredCheck]) {
        let listed = || checks.iter().flat_map(|check| check.properties.iter().map(|p| p.name));
        let covers =
            |entry: &&CheckEntry, name| entry.properties.iter().any(|p| stands_for(p.name, name));
        let text = self.text;
        let has_only = |entry: &CheckEntry| {
            checks.iter().any(|it| it.name == entry.name && it.node.field(text, ONLY).is_some())
        };
        if scenario.expect.allows_others() && scenario.expect.violations().is_empty() {
            let node = self.root.field(self.text, "expect").unwrap_or(self.root);
            let message = "`..` needs at least one named property beside it";
            let example = listed().next().unwrap_or("…");
            let help = format!(
                "write `ViolatesAll([\"{example}\", \"..\"])`, for example, to expect one violation and \
                 allow others"
            );
            let unknown = "if you do not know the property, run the scenario without this field: \
                           the output names it";
            let found = Diagnostic::error(Code::BadSetting, node.anchor(), message);
            self.errors.push(found.help(unknown).help(help));
        }
        for property in scenario.expect.violations() {
            let owner = self.registry.checks().iter().find(|entry| covers(entry, property));
            // A check that failed to load has been reported, and may be the one with this property.
            let failed_to_load = checks.len() < scenario.checks.len() && owner.is_some();
            if failed_to_load || listed().any(|known| stands_for(known, property)) {
                continue;
            }
            let Some(node) = self.root.field(self.text, "expect") else { continue };
            let span = node
                .children()
                .into_iter()
                .flat_map(|child| std::iter::once(child).chain(child.children()))
                .find(|child| child.string(self.text) == Some(property))
                .map_or(node.anchor(), |child| child.span);
            let message = format!("no listed check covers `{property}`");
            let diagnostic =
                Diagnostic::error(Code::UnknownProperty, span, message).label("not checked here");
            let protocol = self.protocol_name().map_or("", |name| name.of(text));
            // A check such as `Rules` stands for any name, so it is no remedy once it is listed.
            let is_listed = |entry: &CheckEntry| checks.iter().any(|it| it.name == entry.name);
            self.errors.push(match owner {
                Some(entry) if has_only(entry) => {
                    diagnostic.help(format!("add it to `only` of `{}`", entry.name))
                }
                Some(entry) if !applicability::fits(self.registry, protocol, entry.name) => {
                    diagnostic
                        .suggest(property, "properties", listed())
                        .help(format!("its check `{}` does not apply to {protocol}", entry.name))
                }
                Some(entry) if !is_listed(entry) => diagnostic.offer(self.offer_to_add(entry)),
                _ => diagnostic.suggest(property, "properties", listed()),
            });
        }
    }

    /// Says how to add a check, whose name is not enough if it has required settings.
    fn offer_to_add(&self, entry: &CheckEntry) -> Offer {
        let name = entry.name;
        let schema = checkers::SETTINGS.iter().find(|schema| schema.name == name);
        let needs_settings = schema.is_some_and(|it| !(it.defaults)().needed.is_empty());
        let has_settings =
            self.registry.is_built_in(name) && (needs_settings || name == rules::ENTRY.name);
        match self.root.field(self.text, "checks").and_then(SyntaxNode::start_of_body) {
            Some(start) if !has_settings => {
                Offer::new("add ", [Fix::write(start, name).quoted()]).tail(" to `checks`")
            }
            _ => Offer::prose(format!(
                "`checks` lacks `{name}`; `splitbrain explain {name}` shows how to write it"
            )),
        }
    }

    /// Resolves the names of all nodes, protocol steps, messages, log records and timers to their
    /// ids.
    fn resolve_names(
        &mut self,
        scenario: &Scenario,
        catalog: &Arc<Catalog>,
        clients: u16,
        target_names: &[String],
        end: Time,
    ) -> ResolvedNames {
        let text = self.text;
        let mut resolver = Resolver { text, catalog, clients, end, errors: Vec::new() };
        let fault_nodes = self.root.field(text, "faults").map_or(&[][..], |list| list.items());
        let rules = resolver.rules(&scenario.faults, fault_nodes);
        let last_at_steps = resolver.last_at_steps(&scenario.faults, fault_nodes);
        // A workload with an error has no clients.
        if catalog.has_hosts() && (0 < clients || self.errors.is_empty()) {
            resolver.check_for_hosts(scenario, &rules, self.root);
        }
        let ablated = ablated_steps(&mut resolver, scenario, self.root);
        let service = service(&mut resolver, scenario, self.root);
        let links = link_overrides(&mut resolver, scenario, self.root);
        let by_label = label_latencies(&mut resolver, scenario, self.root);
        let node = self.root.field(text, "workload").unwrap_or(self.root);
        let targets = target_names.iter().filter_map(|name| resolver.node(name, node)).collect();
        let node = self.root.field(text, "script").unwrap_or(self.root);
        let script =
            resolver.script(self.draft.map_or(&scenario.script, |draft| &draft.script), node);
        self.errors.extend(resolver.errors.into_iter().take(ERRORS_MAX));
        ResolvedNames { rules, last_at_steps, ablated, service, links, targets, script, by_label }
    }

    /// Builds the node-to-node link, the client link and the latency of forced log writes,
    /// reporting the errors of all three.
    fn links_and_force(&mut self, scenario: &Scenario) -> Option<(Link, Link, Sampler)> {
        let link = self.link(scenario);
        let client = scenario.network.client.as_ref();
        let client = client
            .map(|client| (self.sampler(&client.latency, "network.client.latency"), client.loss));
        let force = self.sampler(&scenario.disk.force, "disk.force");
        let link = link?;
        let client_link = client_link(&link, client)?;
        Some((link, client_link, force?))
    }

    /// Builds the clients' timeout, retry and routing policy.
    fn client_policy(&mut self, clients: &Clients) -> ClientPolicy {
        let Clients { timeout, attempts_max, retry, server } = *clients;
        let calls = Settings { timeout, attempts_max, retry, ..Settings::default() };
        let invalid = clients.refused();
        let invalid = if invalid.is_empty() { calls.validate("retry") } else { invalid };
        for BadSetting { field, reason } in invalid {
            let node = self.root.field(self.text, "clients");
            let node = node.and_then(|clients| clients.field(self.text, field)).or(node);
            let span = node.map_or(self.root.anchor(), |node| node.span);
            self.errors.push(Diagnostic::error(Code::BadSetting, span, reason).label("here"));
        }
        let pauses = (1..attempts_max).map_while(|requests| match retry.after(requests) {
            Backoff::GiveUp => None,
            Backoff::Now => Some((Duration::ZERO, Duration::ZERO)),
            Backoff::Later(Delay::Exactly(pause)) => Some((pause, pause)),
            Backoff::Later(Delay::Between(min, max)) => Some((min, max)),
        });
        ClientPolicy { timeout, pauses: pauses.collect(), server }
    }

    fn heal_at(&mut self, scenario: &Scenario, end: Time) -> Option<Time> {
        let tail = scenario.run.quiet_tail?;
        if tail > scenario.run.r#for {
            let message = format!("`quiet_tail` ({tail}) is longer than the run ({end})");
            let node = self.root.field(self.text, "run");
            let node = node.and_then(|run| run.field(self.text, "quiet_tail"));
            let span = node.map_or(self.root.anchor(), |node| node.span);
            let longer =
                Fix::set(self.text, "run.for", format!("\"{}\"", scenario.run.r#for + tail));
            let error = Diagnostic::error(Code::BadSetting, span, message);
            self.errors.push(
                error
                    .label("too long")
                    .offer(Offer::new("`for` includes the tail: write ", [longer])),
            );
        }
        Some(end.saturating_sub(tail))
    }

    /// Compiles a distribution, or reports an error at `path`.
    fn sampler(&mut self, distribution: &Distribution, path: &str) -> Option<Sampler> {
        match compile(distribution) {
            Ok(distribution) => Some(distribution),
            Err(reason) => {
                let tree = SyntaxTree { root: self.root.clone() };
                let span = tree.find(self.text, path).map_or(self.root.anchor(), |node| node.span);
                let diagnostic = Diagnostic::error(Code::InconsistentLaw, span, reason);
                self.errors.push(diagnostic.label("here"));
                None
            }
        }
    }

    fn link(&mut self, scenario: &Scenario) -> Option<Link> {
        let network = &scenario.network;
        let latency = self.sampler(&network.latency, "network.latency");
        let replay_after = self.sampler(&network.replay_after, "network.replay_after");
        let written = self.root.field(self.text, "network");
        let order = match written.and_then(|network| network.field(self.text, "order")) {
            None if presets::defaults_to_fifo(self.text) => Order::Fifo,
            _ => network.order,
        };
        Some(Link {
            latency: latency?,
            distance: Duration::ZERO,
            loss: network.loss,
            duplication: network.duplication,
            corruption: network.corruption,
            replay: network.replay,
            replay_after: replay_after?,
            order: order.into(),
        })
    }
}

/// The parts of a scenario that refer to names, after resolving them to ids.
struct ResolvedNames {
    rules: Vec<FaultRule>,
    last_at_steps: Vec<LastAtStep>,
    ablated: u64,
    service: Vec<ServiceModel>,
    links: Vec<((Endpoint, Endpoint), LinkOverride)>,
    targets: Vec<NodeId>,
    script: Script,
    by_label: Vec<Option<Sampler>>,
}

fn ablated_steps(resolver: &mut Resolver<'_>, scenario: &Scenario, root: &SyntaxNode) -> u64 {
    let node = root.field(resolver.text, "ablate").unwrap_or(root);
    let mut mask = 0;
    for name in &scenario.ablate {
        match resolver.step(name, node) {
            Some(step) if usize::from(step) < resolver.catalog.ablatable_steps().len() => {
                mask |= 1 << step;
            }
            Some(_) => {
                let message = format!(
                    "`{name}` only marks a place for faults and cannot be omitted; remove it from `ablate`"
                );
                resolver.error(Code::UnknownStep, resolver.literal_span(node, name), message);
            }
            None => {}
        }
    }
    mask
}

fn service(
    resolver: &mut Resolver<'_>,
    scenario: &Scenario,
    root: &SyntaxNode,
) -> Vec<ServiceModel> {
    let list = root.field(resolver.text, "service").map_or(&[][..], |list| list.items());
    let mut services = Vec::new();
    for (service, node) in scenario.service.iter().zip(list) {
        match compile(&service.time) {
            Ok(time) => {
                services.extend(resolver.group(&service.nodes.to_group(), node).into_iter().map(
                    |node| ServiceModel {
                        node,
                        time: time.clone(),
                        queue_max: service.queue_max,
                        others: service.others,
                    },
                ));
            }
            Err(reason) => resolver.error(Code::InconsistentLaw, node.anchor(), reason),
        }
    }
    services
}

/// Returns the error for a scenario without a workload, unless it has a handler that starts by itself.
fn missing_workload(text: &str, root: &SyntaxNode) -> Option<Diagnostic> {
    let mut nodes = vec![root.field(text, "protocol")?];
    while let Some(node) = nodes.pop() {
        let trigger = node.field(text, "on").and_then(|trigger| trigger.name(text));
        if matches!(trigger, Some("Boot" | "Timer")) {
            return None;
        }
        nodes.extend(node.children());
    }
    let error = Diagnostic::error(
        Code::MissingField,
        root.anchor(),
        "missing field `workload` in `Scenario`",
    );
    Some(error.label("incomplete").lacking(&["workload"]))
}

//! The parts of loading that concern a user's own protocol: its invariants and its clients.
//!
//! ```text
//!   invariants ──▶ a check that need not be listed      no node serves clients ──▶ no workload
//! ```

use super::Loader;
use crate::{
    base::{draws::Draws, ids::ClientId},
    engine::{
        clients::{OperationRng, RequestTarget, Workload},
        faults::script::ScriptFallback,
        sim::runner::ConfiguredProtocol,
    },
    protocols::{ENGINE, SERVERS},
    scenario::{hosts, invariants, model::Scenario, plan::ConfiguredCheck, prelude::*},
};

impl Loader<'_> {
    pub(super) fn protocol_name(&self) -> Option<Span> {
        self.root.field(self.text, "protocol")?.name
    }

    /// Returns whether the protocol is the built-in `Servers`, even if it has not been configured.
    pub(super) fn names_servers(&self) -> bool {
        let name = self.protocol_name().map(|span| span.of(self.text));
        name == Some(SERVERS.name()) && self.registry.is_built_in(SERVERS.name())
    }

    /// Returns the position of the protocol's name, if this or another program may have registered it.
    fn own_protocol(&self) -> Option<Span> {
        let span = self.protocol_name()?;
        let name = span.of(self.text);
        let is_known = self.registry.nameable_protocols().any(|it| it.name() == name);
        (!is_known || !self.registry.is_built_in(name) || name == ENGINE.name()).then_some(span)
    }

    /// Adds the check of the protocol's invariants. Without any, the scenario must have `checks`.
    pub(super) fn add_invariants(
        &mut self,
        checks: &mut Vec<ConfiguredCheck>,
        catalog: Option<&Catalog>,
        scenario: Option<&Scenario>,
    ) {
        if let Some(name) = self.protocol_name().filter(|_| self.names_servers()) {
            return self.errors.extend(hosts::add_check(checks, catalog, name));
        }
        let name = self.own_protocol();
        let may_be_own = name.is_some() || self.root.field(self.text, "protocol").is_none();
        let may_have_invariants = may_be_own && invariants::entry(catalog).is_some();
        self.errors.extend(invariants::missing_checks(self.text, self.root, may_have_invariants));
        if let (Some(name), Some(catalog)) = (name, catalog) {
            let is_saved_script = self.draft.is_some()
                || scenario.is_some_and(|it| it.script.otherwise == ScriptFallback::Calm);
            self.errors.extend(invariants::add_check(checks, catalog, name, is_saved_script));
        }
    }

    /// Returns whether the protocol is a user's, and no node of it is known to serve clients.
    pub(super) fn runs_without_clients(&self, protocol: Option<&dyn ConfiguredProtocol>) -> bool {
        self.own_protocol().is_some() && protocol.is_none_or(|it| it.catalog().serving.is_empty())
    }

    /// Rejects a workload whose requests go to any server, if the protocol has none.
    pub(super) fn check_servers(&mut self, catalog: &Catalog, workload: Option<&dyn Workload>) {
        let (Some(workload), Some(node)) = (workload, self.root.field(self.text, "workload"))
        else {
            return;
        };
        if !catalog.serving.is_empty() || self.own_protocol().is_none() || workload.clients() == 0 {
            return;
        }
        let draws = Draws::new(Seed(0));
        let first = || OperationRng::new(&draws, ClientId(0), 0);
        let sends_request = workload.first(&mut first()) < Duration::MAX;
        if sends_request && matches!(workload.next(&mut first()).target, RequestTarget::Any) {
            let message = "no node of the protocol serves clients";
            let help = "remove `workload`, or call `.serving_clients()` on a node in `topology`";
            let error = Diagnostic::error(Code::BadSetting, node.anchor(), message);
            self.errors.push(error.label("its requests have no receiver").help(help));
        }
    }
}

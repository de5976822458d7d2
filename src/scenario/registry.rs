//! The registry: every protocol, workload and check that a scenario may name.
//!
//! ```text
//!   Registry::built_in() ── protocols · workloads · checks        .with_protocol(…) adds your own
//! ```
//!
//! A protocol from another crate is looked up, suggested and reported like a built-in one, and no
//! other code depends on names. Registered entries come first and replace those with the same name,
//! so built-ins added in later versions cannot shadow them. Registration is explicit, without
//! static constructors, so that `main` shows everything that is available.

use crate::{
    base::text::{decode::decode_named, diagnostic::suggest},
    checkers::{self, CheckEntry},
    engine::{
        api::{declarations::Attachment, program::Launcher, protocol::Protocol},
        sim::runner::{FactoryOf, ProtocolFactory},
    },
    protocols::{
        self,
        workload::{self, WorkloadEntry},
    },
    scenario::prelude::*,
    vocabulary::blueprint::server::{Server, ServerRequest},
};
use std::sync::Arc;

/// The protocols, workloads and checks available to scenario files.
pub struct Registry {
    protocols: Vec<Arc<dyn ProtocolFactory>>,
    workloads: Vec<WorkloadEntry>,
    checks: Vec<CheckEntry>,
    /// The names of the protocols and checks that a program added.
    added: Vec<&'static str>,
    /// The launcher of the user's program. Only the command line sets it.
    pub(super) launcher: Option<Arc<dyn Launcher>>,
    /// The real server of the databases. Only the command line sets it.
    server: Option<Arc<dyn Server>>,
}

impl Registry {
    /// Creates a registry with all built-in entries.
    pub fn built_in() -> Self {
        Self {
            protocols: protocols::all().into_iter().map(Arc::from).collect(),
            workloads: workload::all(),
            checks: checkers::all(),
            added: Vec::new(),
            launcher: None,
            server: None,
        }
    }

    /// Returns a copy whose scenarios can run a user's program.
    pub(crate) fn with_launcher(&self, launcher: Arc<dyn Launcher>) -> Self {
        Self { launcher: Some(launcher), ..self.copy() }
    }

    /// Returns a copy whose scenarios run their databases on a real server.
    pub(crate) fn with_server(&self, server: Arc<dyn Server>) -> Self {
        Self { server: Some(server), ..self.copy() }
    }

    /// Returns a copy whose scenarios start no program and use no server.
    pub(super) fn without_processes(&self) -> Self {
        Self { launcher: None, server: None, ..self.copy() }
    }

    pub(crate) fn server(&self) -> Option<&dyn Server> {
        self.server.as_deref()
    }

    /// Returns what a protocol needs in order to use the server. `root` is the scenario's syntax.
    pub(super) fn server_request(&self, text: &str, root: &SyntaxNode) -> Attachment {
        let request =
            |server| ServerRequest { server, queries: checkers::rules::queries(text, root) };
        self.server.clone().map(request).map(Attachment::new).unwrap_or_default()
    }

    pub(crate) fn copy(&self) -> Self {
        Self {
            protocols: self.protocols.clone(),
            workloads: self.workloads.iter().map(|entry| WorkloadEntry { ..*entry }).collect(),
            checks: self.checks.iter().map(|entry| CheckEntry { ..*entry }).collect(),
            added: self.added.clone(),
            launcher: self.launcher.clone(),
            server: self.server.clone(),
        }
    }

    /// Adds a protocol.
    #[must_use]
    pub fn with_protocol<P: Protocol>(mut self) -> Self {
        put_first(&mut self.protocols, Arc::new(FactoryOf::<P>::new()), |protocol| protocol.name());
        self.added.push(self.protocols[0].name());
        self
    }

    /// Adds a workload.
    #[must_use]
    pub fn with_workload(mut self, entry: WorkloadEntry) -> Self {
        put_first(&mut self.workloads, entry, |workload| workload.name);
        self
    }

    /// Adds a check.
    #[must_use]
    pub fn with_check(mut self, entry: CheckEntry) -> Self {
        self.added.push(entry.name);
        put_first(&mut self.checks, entry, |check| check.name);
        self
    }

    /// Returns whether the registered protocol or check of this name is the built-in one.
    pub(crate) fn is_built_in(&self, name: &str) -> bool {
        !self.added.contains(&name)
    }

    /// All protocols except `Process` and `Engine`, which run only with a program from the command line.
    #[doc(hidden)]
    pub fn protocols(&self) -> impl Iterator<Item = &dyn ProtocolFactory> {
        self.protocols.iter().map(AsRef::as_ref)
    }

    /// All protocols that a scenario may name, including `Process` and `Engine`.
    pub(crate) fn nameable_protocols(&self) -> impl Iterator<Item = &dyn ProtocolFactory> {
        let of_programs = [protocols::PROCESS, protocols::ENGINE, protocols::SERVERS].into_iter();
        self.protocols().chain(of_programs.filter(|one| self.is_built_in(one.name())))
    }

    /// All workloads.
    pub fn workloads(&self) -> &[WorkloadEntry] {
        &self.workloads
    }

    /// All checks.
    pub fn checks(&self) -> &[CheckEntry] {
        &self.checks
    }

    /// Builds a checker from scenario syntax, such as `NoBlocking(limit: "1s")`.
    ///
    /// # Errors
    /// Returns a message if the check is unknown or the text is invalid.
    pub fn check(&self, text: &str, catalog: &Arc<Catalog>) -> Result<Box<dyn Checker>, String> {
        let tree = SyntaxTree::parse(text).map_err(|error| error.message)?;
        let named = decode_named(text, &tree.root).map_err(|error| error.message)?;
        let entry = self.checks.iter().find(|entry| entry.name == named.name);
        let entry = entry.ok_or_else(|| {
            let near = suggest(named.name, self.checks.iter().map(|entry| entry.name));
            let hint = near.map_or_else(String::new, |near| format!(", did you mean `{near}`?"));
            format!("there is no such check{hint}; `splitbrain list checks` lists them")
        })?;
        entry.checker(text, &named, catalog).map_err(|errors| {
            errors.into_iter().map(|error| error.message).collect::<Vec<_>>().join("; ")
        })
    }
}

/// Inserts an entry at the front, removing any entry with the same name.
fn put_first<T>(entries: &mut Vec<T>, entry: T, name: fn(&T) -> &'static str) {
    entries.retain(|known| name(known) != name(&entry));
    entries.insert(0, entry);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registered_entry_replaces_the_built_in_one() {
        let mine = WorkloadEntry { summary: "mine", ..workload::all().remove(0) };
        let name = mine.name;
        let registry = Registry::built_in().with_workload(mine);
        let has_name = |entry: &&WorkloadEntry| entry.name == name;
        let found: Vec<_> = registry.workloads().iter().filter(has_name).collect();
        assert_eq!(found.iter().map(|entry| entry.summary).collect::<Vec<_>>(), ["mine"]);
        assert_eq!(registry.workloads().len(), workload::all().len());
    }

    #[test]
    fn a_registered_property_precedes_the_built_in_one() {
        let built_in = checkers::all().remove(0);
        let property = built_in.properties[0].name;
        let registry = Registry::built_in().with_check(CheckEntry { name: "Mine", ..built_in });
        let covers = |entry: &&CheckEntry| entry.properties.iter().any(|p| p.name == property);
        assert_eq!(registry.checks().iter().find(covers).map(|entry| entry.name), Some("Mine"));
        assert_eq!(registry.checks().len(), checkers::all().len() + 1);
    }
}

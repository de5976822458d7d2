//! Warnings for settings and faults that have no effect. They are accepted for backward
//! compatibility.
//!
//! ```text
//!   protocol.broker.unread: Drop, and all events are kept ─┐
//!   clients.timeout, and no second request ────────────────┼─▶ warning[SB0309] at the setting
//!   a crash `At` an instant of the quiet tail ─────────────┼─▶ warning[SB0306] at the instant
//!   a fault that does not apply to the protocol ───────────┴─▶ warning[SB0401] at its name
//! ```
//!
//! Only values written in the file are reported, never those from defaults or presets. Invalid
//! values are errors and are reported where they are parsed.

use crate::{
    base::text::{plural::join_with_and, spellings::PARTITION},
    engine::{
        faults::{CrashMode, CrashPoint},
        sim::runner::ConfiguredProtocol,
    },
    protocols::blocks::rpc::Retry,
    scenario::{
        applicability::{immunity, may_have_raw_files},
        faults::FaultSpec,
        model::{Clients, Fault, Scenario, TriggerSpec},
        prelude::*,
        selection::{Group, TargetNode},
    },
};

/// Collects the warnings for one scenario.
struct WarningCollector<'a> {
    text: &'a str,
    tree: SyntaxTree,
    warnings: Vec<Diagnostic>,
}

/// Returns warnings for the settings and faults that have no effect.
pub(in crate::scenario) fn ineffective_settings(
    registry: &Registry,
    (text, root): (&str, &SyntaxNode),
    scenario: &Scenario,
    (protocol, catalog): (&dyn ConfiguredProtocol, &Catalog),
    heal_at: Option<Time>,
) -> Vec<Diagnostic> {
    let mut collector =
        WarningCollector { text, tree: SyntaxTree { root: root.clone() }, warnings: Vec::new() };
    for ineffective in protocol.idle_settings() {
        collector.warn(&format!("protocol.{}", ineffective.path), ineffective.reason);
    }
    collector.check_clients(&scenario.clients, scenario.patience);
    let has_record_log = catalog.has_record_log();
    let name = root.field(text, "protocol").and_then(|node| node.name(text));
    let built_in = name.filter(|name| registry.is_built_in(name));
    for (index, fault) in scenario.faults.iter().enumerate() {
        if let Some(name) = built_in {
            collector.check_fault_applies(name, fault, &format!("faults[{index}].do"));
        }
        collector.check_crash(fault, &format!("faults[{index}].do"), has_record_log);
        collector.check_partition(fault, &format!("faults[{index}].do"), catalog);
        if let Some(heal_at) = heal_at {
            collector.check_quiet_tail(fault, &format!("faults[{index}].when"), heal_at);
        }
    }
    collector.warnings
}

impl WarningCollector<'_> {
    /// Warns about a setting, if the file contains it.
    fn warn(&mut self, path: &str, reason: &str) {
        let Ok(node) = self.tree.find(self.text, path) else { return };
        let name = path.rsplit('.').next().unwrap_or(path);
        let message = format!("`{name}` has no effect here: {reason}");
        let warning = Diagnostic::warning(Code::BadSetting, node.span, message);
        self.warnings.push(warning.label("no effect"));
    }

    /// Warns about a fault, or an option of a fault, that cannot affect a built-in protocol.
    fn check_fault_applies(&mut self, protocol: &str, fault: &Fault, path: &str) {
        let Ok(node) = self.tree.find(self.text, path) else { return };
        if let Some((reason, help)) = immunity(protocol, &fault.r#do) {
            let message = format!("the fault `{}` has no effect: {protocol} {reason}", fault.id);
            let warning = Diagnostic::warning(Code::NotApplicable, node.span, message);
            self.warnings.push(warning.label("no effect").help(help));
        } else if let FaultSpec::Crash { disk: CrashMode::Keep, .. } | FaultSpec::FailForce { .. } =
            fault.r#do
            && !may_have_raw_files(protocol)
        {
            let reason = "this protocol has no raw files; `keeps` says what survives of its log";
            for field in ["sectors", "names"] {
                self.warn(&format!("{path}.{field}"), reason);
            }
        }
    }

    /// Warns about the nodes that a `Partition` does not list. `Cut` leaves them out on purpose.
    fn check_partition(&mut self, fault: &Fault, path: &str, catalog: &Catalog) {
        let FaultSpec::Cut { groups, .. } = &fault.r#do else { return };
        let Ok(node) = self.tree.find(self.text, path) else { return };
        if node.name(self.text) != Some(PARTITION) {
            return;
        }

        let mut unlisted: Vec<&str> = catalog.nodes.iter().map(String::as_str).collect();
        for group in groups {
            let members: Vec<&str> = match group {
                Group::Nodes(names) => names.iter().map(String::as_str).collect(),
                Group::Role(role) => catalog
                    .nodes_of(role)
                    .into_iter()
                    .flatten()
                    .map(|it| catalog.node(it))
                    .collect(),
                Group::Rest => return,
                Group::Clients | Group::Last(_) => continue,
            };
            unlisted.retain(|name| !members.contains(name));
        }
        if unlisted.is_empty() {
            return;
        }

        let message = format!(
            "the partition `{}` leaves {} connected to all sides",
            fault.id,
            join_with_and(&unlisted)
        );
        let help = "list each node in a group, or add `Rest` as one more group; write `Cut` if \
                    these nodes are meant to bridge the sides";
        let warning = Diagnostic::warning(Code::BadSetting, node.anchor(), message);
        self.warnings.push(warning.label("does not list every node").help(help));
    }

    fn check_clients(&mut self, clients: &Clients, total_timeout: Duration) {
        if clients.retry == Retry::Never {
            let reason = "clients send one request without `retry`; write `retry: Immediate`, or \
                 `retry: Fixed(\"100ms\")` for a pause";
            self.warn("clients.timeout", reason);
            self.warn("clients.attempts_max", reason);
        } else if clients.attempts_max == 1 {
            self.warn("clients.retry", "`attempts_max: 1` allows no retry");
        } else if total_timeout <= clients.timeout {
            let reason = format!(
                "clients give up after {total_timeout}, before their first retry: increase \
                 `patience`, or set a shorter `timeout`"
            );
            self.warn("clients.retry", &reason);
        }
    }

    /// Warns about crash options that other settings override.
    fn check_crash(&mut self, fault: &Fault, path: &str, has_record_log: bool) {
        let (cut, disk) = match &fault.r#do {
            FaultSpec::Crash { node, cut, disk, .. } => {
                let targets_actor = match node {
                    TargetNode::Actor => true,
                    TargetNode::Node(name) => fault.when.node() == Some(name),
                    _ => false,
                };
                (targets_actor && *cut != CrashPoint::default(), *disk)
            }
            FaultSpec::FailForce { .. } => (false, CrashMode::Keep),
            FaultSpec::Pause { .. }
            | FaultSpec::Slow { .. }
            | FaultSpec::StallDisk { .. }
            | FaultSpec::BadDisk { .. }
            | FaultSpec::Cut { .. }
            | FaultSpec::SlowLink { .. }
            | FaultSpec::JumpClock { .. }
            | FaultSpec::Lose
            | FaultSpec::Delay { .. }
            | FaultSpec::Duplicate { .. }
            | FaultSpec::CutOneWay { .. } => return,
        };
        if cut {
            let reason = "a node that crashes at its own event crashes exactly there; `when: \
                          Inside(event: …, effects: 3)` crashes it later in the handler";
            self.warn(&format!("{path}.cut"), reason);
        }
        let reason = match disk {
            CrashMode::Wipe => "nothing survives with `disk: Wipe`",
            CrashMode::KeepCache => "all written data survives with `disk: KeepCache`",
            CrashMode::Keep => {
                if !has_record_log {
                    let reason = "this protocol keeps its log in raw files: write `sectors`";
                    self.warn(&format!("{path}.keeps"), reason);
                }
                return;
            }
        };
        for field in ["keeps", "sectors", "names"] {
            self.warn(&format!("{path}.{field}"), reason);
        }
    }

    /// Warns about a fault scheduled in the run's final fault-free period, where it is never
    /// injected.
    fn check_quiet_tail(&mut self, fault: &Fault, path: &str, heal_at: Time) {
        let first = match &fault.when {
            TriggerSpec::At(at) => *at,
            TriggerSpec::Times { within, .. } | TriggerSpec::Poisson { within, .. } => within.0,
            _ => return,
        };
        if first <= heal_at {
            return;
        }
        let Ok(node) = self.tree.find(self.text, path) else { return };
        let message = format!(
            "the fault at {first} is never injected: the fault-free quiet tail begins at {heal_at}"
        );
        let help = "schedule it earlier, shorten `run.quiet_tail`, or lengthen `run.for`";
        let warning = Diagnostic::warning(Code::NeverFires, node.span, message);
        self.warnings.push(warning.label("in the quiet tail").help(help));
    }
}

//! What the end of a server's program means.
//!
//! ```text
//!   an exit ──▶ after the operator's `Stop`, or of a finished job ──▶ it stays down
//!           ├─▶ of a supervised role ───────────▶ a restart
//!           ├─▶ before `setup` has succeeded ───▶ an error of the command
//!           ├─▶ after a fault of its disk ──────▶ a restart
//!           ├─▶ after a refused call ───────────▶ inconclusive
//!           └─▶ otherwise ──────────────────────▶ a violation, and a restart when the faults heal
//!   the crash of a child ──▶ the last three verdicts, and the server goes on
//! ```
//!
//! Neither an operator nor a supervisor excuses a fault signal, an abort or a hang.

use super::{
    cluster::{Cluster, Hosts},
    drivers::Phase,
};
use crate::{
    base::text::sanitize::{sanitize, sanitize_lines},
    engine::{
        api::{host_tracer::Ending, tracer::Interruption},
        network::Endpoint,
        observe::trace::host_notes::HostActivity,
    },
    protocols::prelude::*,
    vocabulary::servers::EXIT,
};
use serde::Deserialize;

/// The time after which a supervisor starts a program again.
const SUPERVISOR_PAUSE: Duration = Duration::from_millis(500);
/// So many exits in the final check are no aftermath of a fault.
const CRASH_LOOP_EXITS: u32 = 5;

crate::settings! {
    /// What the exit of a role's program means.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(super) enum ExitPolicy {
        /// It is started again after 500 ms, as under a supervisor.
        Restart,
        /// With the code 0, it is a job that has finished, such as a migration.
        Done,
    }
}

impl Cluster {
    pub(super) fn handle_interruption(
        &mut self,
        host: Endpoint,
        interruption: Interruption,
        ending: Option<Ending>,
        hosts: &mut Hosts<'_>,
    ) {
        let subject = self.host(host).describe();
        let is_hung = matches!(interruption, Interruption::Hung(_));
        let how = match interruption {
            Interruption::Unmodelled(reason) => {
                return self.stop_without_verdict(&format!("in {subject}, {reason}"), hosts);
            }
            Interruption::Misbehaved(reason) => {
                self.abort(&format!("{subject} {}", sanitize_lines(&reason)))
            }
            Interruption::Ended(how) => how,
            Interruption::Hung(_) => {
                "hung, computing for longer than `--program-timeout` without a system call"
                    .to_owned()
            }
        };
        if let (Ok(node), Some(ending)) = (self.owner(host), ending)
            && self.handle_intended_exit(node, (ending, &how), hosts)
        {
            return;
        }
        let node = match self.owner(host) {
            Ok(node) if !self.is_setting_up() || hosts.has_injected_fault() => node,
            owner => self.abort_after_exit(host, &how, owner.is_ok()),
        };

        self.stop(host, false, hosts);
        if hosts.node_state(node).is_down {
            return;
        }
        self.report_exit(node, &how, None, hosts);
        if hosts.is_retired(node) {
            return hosts.halt(node);
        }
        if hosts.has_disk_fault(node) {
            return hosts.restart_after_disk_fault(node, &how);
        }
        let state = self.host(host);
        state.has_exited = true;
        // Each hang takes the whole timeout, so a server gets one further attempt.
        if !(is_hung && std::mem::replace(&mut state.has_hung, true)) {
            hosts.restart_after_exit(node, &how);
        }
    }

    /// Tells the checks that a server's program, or the child with this id, has ended by itself.
    pub(super) fn report_exit(
        &mut self,
        node: NodeId,
        how: &str,
        child: Option<i32>,
        hosts: &mut Hosts<'_>,
    ) {
        let state = self.host(node.into());
        let explained = hosts.has_disk_fault(node);
        if let Some(refusal) = state.suspects.latest().filter(|_| !explained) {
            let reason = format!("{refusal}, and then {} {how}", state.describe());
            return self.stop_without_verdict(&reason, hosts);
        }
        let reason = state.tail.reason_of_exit(hosts.now(), child);
        emit_exit(node, how, reason.line, explained, hosts);
        hosts.record(node.into(), || HostActivity::Failed { output: reason.excerpt });
        if !explained {
            self.run.mark_failed();
        }
    }

    /// Reports the exit of a driver, or of a server that has never served.
    fn abort_after_exit(&mut self, host: Endpoint, how: &str, is_server: bool) -> ! {
        let state = self.host(host);
        let (occasion, advice) = match is_server {
            true => (
                " before `setup` had succeeded",
                "correct its command, or keep it in the foreground if it has put itself in the background; \
                 `exits` provides for a job and for a supervised server",
            ),
            false => ("", "a driver must catch its errors, and answer them with `fail` or `err`"),
        };
        let refusal = state.last_refusal();
        let message = format!(
            "{} {how}{occasion}\n{advice}{refusal}{}",
            state.describe(),
            state.last_output()
        );
        self.abort(&message)
    }

    /// Handles an exit that the scenario provides for. Returns whether it is one.
    fn handle_intended_exit(
        &mut self,
        node: NodeId,
        (ending, how): (Ending, &str),
        hosts: &mut Hosts<'_>,
    ) -> bool {
        let policy = hosts.config.settings.exit_policy(hosts.catalog(), node);
        let is_done = policy == Some(ExitPolicy::Done) && ending == Ending::Success;
        let is_restarted = policy == Some(ExitPolicy::Restart);
        if ending == Ending::Crash || !(hosts.is_retired(node) || is_done || is_restarted) {
            return false;
        }
        self.stop(node.into(), false, hosts);
        if hosts.node_state(node).is_down {
            return true;
        }
        let reason = self.host(node.into()).tail.reason_of_exit(hosts.now(), None);
        emit_exit(node, how, reason.line, true, hosts);
        if is_done {
            hosts.retire(node);
        }
        if hosts.is_retired(node) {
            hosts.halt(node);
        } else {
            self.restart_supervised(node, (ending, how), hosts);
        }
        true
    }

    fn restart_supervised(
        &mut self,
        node: NodeId,
        (ending, how): (Ending, &str),
        hosts: &mut Hosts<'_>,
    ) {
        let state = self.host(node.into());
        let subject = state.describe();
        state.has_exited = true;
        if let Some(refusal) = state.suspects.latest().filter(|_| ending != Ending::Success) {
            self.exit_after_refusal = Some(format!("{refusal}, and then {subject} {how}"));
        }
        if matches!(self.phase, Phase::FinalCheck(_) | Phase::Invariants(_)) {
            self.host(node.into()).late_exits += 1;
        }
        hosts.restart(node, SUPERVISOR_PAUSE, how);
    }

    /// Warns of the servers that `exits` would otherwise let fail in silence.
    pub(super) fn warn_of_idle_servers(&self, hosts: &Hosts<'_>) {
        for server in (0..self.server_count() as u16).map(NodeId) {
            let host = &self.hosts[usize::from(server.0)];
            let problem = match hosts.config.settings.exit_policy(hosts.catalog(), server) {
                Some(ExitPolicy::Done) if !hosts.is_retired(server) => "its job has not finished",
                Some(ExitPolicy::Restart) if CRASH_LOOP_EXITS <= host.late_exits => {
                    "it has kept exiting after the faults had healed"
                }
                _ => continue,
            };
            self.run
                .warn(&format!("a run has ended with a problem of {}: {problem}", host.describe()));
        }
    }
}

fn emit_exit(node: NodeId, how: &str, output: String, is_explained: bool, hosts: &mut Hosts<'_>) {
    let how = sanitize(how);
    let fields = [
        ("how", how.clone().into()),
        ("output", output.into()),
        ("explained", is_explained.into()),
    ];
    hosts.note(node, &how, |facts| facts.emit_event(EXIT, &fields));
}

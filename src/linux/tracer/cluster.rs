//! The tracer of a cluster: one `RunTracer` for each host, on one thread.
//!
//! ```text
//!   Boot ──▶ Run · Receive · Input · FinishSync … ──▶ Stop ──▶ Receive · Expire … ──▶ Boot
//!                                                      └─ after a kill, the host's TCP goes on
//! ```
//!
//! The hosts share nothing but segments, which the simulator carries.

use super::{
    Disk, Halt, Tracing, launch::Invocation, machine::slices::Slices, paths::is_in_memory,
    run::RunTracer, traps::Traps,
};
use crate::{
    base::{symbol::intern, table::Set, time},
    engine::{
        api::{
            host_tracer::{HostAction, HostClocks, HostReport, HostSpec, HostStep},
            prepared_folder::PreparedFolder,
            remarks::{Remarks, is_shim},
            tracer::{Interruption, KernelModel, Observations, Refusal, Step, Tracer},
        },
        sim::cancel::unwind_if_cancelled,
        storage::disk::FileTree,
    },
    linux::{
        kernel::{
            Kernel,
            clock::{Clock, EPOCH},
            scheduler::Wait,
            sockets::{Sockets, address},
            stalls::without_stalls,
            tcp::{from_simulated, to_simulated},
        },
        support::time_limit::{Phase, length_of},
    },
};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// The time of day at the start of a run, which is after every preparation.
const START: Duration = EPOCH.saturating_add(Duration::from_secs(86_400));

pub(super) struct ClusterTracer {
    hosts: Vec<Host>,
    observations: Observations,
    /// They stay on between slices, most of which have only a few turns.
    traps: Option<Traps>,
}

struct Host {
    name: &'static str,
    tracer: RunTracer,
    invocation: Invocation,
    is_driver: bool,
    /// The value of `--program-timeout`.
    timeout: Option<time::Duration>,
    /// While the host has processes, their kernel has the sockets.
    idle_sockets: Sockets,
    /// Both are on its monotonic clock, from the start of the run.
    booted_at: Duration,
    powered_on_at: Option<Duration>,
    /// The refusals despite which it has accepted a connection.
    survived: Set<Refusal>,
    /// The others of this boot, as they were last reported.
    suspects: Vec<Refusal>,
    /// The executables of its processes, and the files that their arguments name.
    programs: Set<PathBuf>,
}

impl ClusterTracer {
    pub(super) fn new(tracing: &Arc<Tracing>, volatile: &[String], specs: &[HostSpec]) -> Self {
        let mut hosts = Vec::new();
        for spec in specs {
            let others = specs.iter().filter(|other| other.address != spec.address);
            let place = address::Host {
                name: spec.name.clone(),
                address: spec.address,
                others: others.map(|other| (other.name.clone(), other.address)).collect(),
            };
            let mut tracer = RunTracer::new(Arc::clone(tracing), volatile.to_vec());
            if let Some(prepared) = &spec.prepared {
                tracer.start_from(prepared);
            }
            hosts.push(Host {
                name: intern(&spec.name),
                tracer,
                invocation: Invocation::with_only(&tracing.command, &spec.variables),
                is_driver: spec.is_driver,
                timeout: tracing.timeout,
                idle_sockets: Sockets::of(place),
                booted_at: Duration::ZERO,
                powered_on_at: None,
                survived: Set::new(),
                suspects: Vec::new(),
                programs: tracing.command.iter().map(PathBuf::from).collect(),
            });
        }
        Self { hosts, observations: Observations::default(), traps: None }
    }
}

impl Tracer for ClusterTracer {
    fn start_from(&mut self, _: &Arc<PreparedFolder>) {
        unreachable!("each host names its own folder")
    }

    fn perform(&mut self, step: Step<'_>, disk: &mut Disk<'_>) -> Result<String, Interruption> {
        let Step::Host(HostStep { host, clocks, action }) = step else {
            unreachable!("every step of a cluster names its host")
        };
        unwind_if_cancelled();
        match action {
            HostAction::Run { .. } => self.traps.get_or_insert_with(Traps::new).turn_on(),
            // A boot starts a process, which must not inherit them, even from another run's tracer.
            HostAction::Boot { .. } => drop(Traps::new()),
            _ => {}
        }
        let host = &mut self.hosts[host];
        let limit = host.time_limit();
        let result = host.perform(action, clocks, limit, disk);
        self.observations = host.observe(result.is_err());
        result.map(|()| String::new()).map_err(|halt| host.tracer.interruption(halt, limit))
    }

    fn observe(&mut self) -> Observations {
        std::mem::take(&mut self.observations)
    }

    fn finish(&mut self) -> Remarks {
        self.traps = None;
        let mut all = Remarks::default();
        for host in &mut self.hosts {
            host.note_programs();
            let mut remarks = host.tracer.finish();
            remarks.programs = std::mem::take(&mut host.programs);
            remarks.shim = remarks.influences.files.keys().find(|path| is_shim(path)).cloned();
            if host.is_driver {
                remarks.written_outside.clear();
            }
            // A preparation may have left such names.
            remarks.written_outside.retain(|path| !is_in_memory(Path::new(path)));
            all.add(&remarks);
        }
        all
    }
}

impl Host {
    /// Returns the limit on the processor time of one step.
    fn time_limit(&self) -> time::Duration {
        let is_starting = self.tracer.machine.as_ref().is_none_or(|it| !it.has_answered);
        length_of(if is_starting { Phase::Start } else { Phase::Run }, self.timeout)
    }

    fn sockets(&mut self) -> &mut Sockets {
        match &mut self.tracer.machine {
            Some(machine) => &mut machine.kernel.sockets,
            None => &mut self.idle_sockets,
        }
    }

    fn perform(
        &mut self,
        action: HostAction<'_>,
        clocks: HostClocks,
        limit: time::Duration,
        disk: &mut Disk<'_>,
    ) -> Result<(), Halt> {
        let now = from_simulated(clocks.elapsed);
        self.sockets().tcp.set_time(now);
        match action {
            HostAction::Boot { files, draw, salt, variables } => {
                self.invocation.set_variables(variables);
                self.boot(files, (draw, salt), now)?;
            }
            HostAction::Terminate => self.tracer.machine().terminate()?,
            HostAction::Run { holds_file_calls } => {
                self.tracer.machine().set_clock_offset(clocks.offset);
                self.run(now.saturating_sub(self.booted_at), holds_file_calls, limit, disk)?;
            }
            HostAction::Input(line) => {
                let machine = self.tracer.machine();
                machine.slices().input.extend(line.bytes().chain([b'\n']));
                machine.send_input()?;
            }
            HostAction::Receive(segment) => self.sockets().receive_segment(segment),
            HostAction::TakeBack(segment) => self.sockets().tcp.take_back(segment),
            HostAction::Expire => self.sockets().expire_timers(),
            HostAction::FinishSync => self.tracer.machine().finish_sync(),
            HostAction::Stop { has_lost_power } => self.stop(has_lost_power, disk)?,
        }
        if let Some(machine) = &mut self.tracer.machine {
            machine.show_sockets(None);
        }
        Ok(())
    }

    fn boot(
        &mut self,
        files: &FileTree,
        (draw, salt): (u64, u64),
        now: Duration,
    ) -> Result<(), Halt> {
        let draw = if self.is_driver { without_stalls(draw) } else { draw };
        self.booted_at = now;
        let powered_on_at = *self.powered_on_at.get_or_insert(now);
        let clock = Clock::starting_at(START + now, START + powered_on_at);
        let sockets = std::mem::take(&mut self.idle_sockets);
        let kernel = |boot, _| Kernel::of_host((draw, salt), boot, clock, sockets);
        self.tracer.start_with(&self.invocation, files, KernelModel::Seeded(draw), kernel)?;

        self.tracer.files().outside.trusts_memory = true;
        let machine = self.tracer.machine();
        machine.slices = Some(Slices::new(!self.is_driver));
        machine.output.begin_log(self.is_driver);
        Ok(())
    }

    fn run(
        &mut self,
        uptime: Duration,
        holds_file_calls: bool,
        limit: time::Duration,
        disk: &mut Disk<'_>,
    ) -> Result<(), Halt> {
        let had_answered = self.tracer.machine().has_answered;
        self.tracer.watch(limit, disk, |machine, surroundings| {
            machine.run_slice(uptime, holds_file_calls, surroundings)
        })?;
        if self.tracer.machine().has_answered && !had_answered {
            for refusal in self.tracer.refusals_of_boot() {
                self.survived.insert(refusal);
            }
        }
        Ok(())
    }

    fn note_programs(&mut self) {
        let Some(machine) = &self.tracer.machine else { return };
        let mut words = machine.command_words();
        let folder = self.tracer.files().folder.root();
        words.retain(|path| !path.starts_with(folder) && path.is_file());
        self.programs.extend(words);
    }

    fn stop(&mut self, has_lost_power: bool, disk: &mut Disk<'_>) -> Result<(), Halt> {
        self.note_programs();
        if let Some(machine) = &mut self.tracer.machine {
            self.idle_sockets = std::mem::take(&mut machine.kernel.sockets);
            self.idle_sockets.close_all();
            // The page cache outlives a process, with its last stores to mapped files.
            if !has_lost_power {
                self.tracer.trace_maps(disk)?;
            }
        }
        if has_lost_power {
            self.idle_sockets.lose_power();
            self.powered_on_at = None;
        }
        let compared = self.tracer.kill();
        self.tracer.lose_memory(has_lost_power, KernelModel::Seeded(0))?;
        match compared {
            Err(Halt::Unmodelled(_)) if self.is_driver => Ok(()),
            other => other,
        }
    }

    /// Returns the refusals that may explain a failure, if those have changed.
    fn take_suspects(&mut self) -> Option<Vec<Refusal>> {
        let all = self.tracer.refusals.of_boot().iter().map(|(refusal, _)| refusal);
        let suspects = all.filter(|refusal| !self.survived.contains(*refusal));
        if suspects.clone().eq(&self.suspects) {
            return None;
        }
        self.suspects = suspects.cloned().collect();
        Some(self.suspects.clone())
    }

    /// Collects what the latest step has done.
    fn observe(&mut self, has_failed: bool) -> Observations {
        let name = self.name;
        let refusals = self.take_suspects();
        let tcp = &mut self.sockets().tcp;
        let mut report = HostReport {
            name,
            refusals,
            segments: tcp.take_outgoing(),
            expires_at: tcp.next_deadline().map(to_simulated),
            ..HostReport::default()
        };
        let private_files = self.tracer.private_files.take();
        let mut observations = Observations { private_files, ..Observations::default() };
        if self.tracer.machine.is_some() {
            report.opened_files = self.tracer.files().folder.take_opened();
        }
        if let Some(machine) = &mut self.tracer.machine {
            // A copy has no spare capacity, which a tape would keep.
            observations.system_calls = machine.log.drain(..).collect();
            report.lines = machine.output.take_log(has_failed);
            report.stalled_call = machine.slices.as_mut().and_then(|it| it.stalled_call.take());
            report.waiting_calls = machine.slices.as_mut().and_then(|it| it.waiting.take_change());
            report.crashes = machine
                .slices
                .as_mut()
                .map(|it| std::mem::take(&mut it.crashes))
                .unwrap_or_default();
            report.ending = machine.slices.as_mut().and_then(|it| it.ending.take());
            report.has_held_call = machine.kernel.scheduler.has_thread_in(Wait::Disk);
            let uptime = machine.next_turn_at().filter(|_| !has_failed);
            report.runs_at = uptime.map(|it| to_simulated(self.booted_at.saturating_add(it)));
        }
        Observations { host: report, ..observations }
    }
}

//! The single-fault matrix: injects every fault, one at a time, at every event of a fault-free
//! baseline run.
//!
//! ```text
//!               events of the baseline, in order
//!   faults    ┌────────────────────────────────────┐
//!   lost   c  │ . . . . X .      a cell is one run │
//!   crash  p1 │ . . b . . .      and can be saved  │
//!   cut    p1 │ . . . . . .      as a scenario     │
//!             └────────────────────────────────────┘
//! ```
//!
//! Most failures of real systems need few nodes and few events (Yuan et al., OSDI 2014; Alquraan et
//! al., OSDI 2018), so enumeration is more effective than random sampling. Each cell runs from the
//! same draft that is exported for it, so a saved cell reproduces its verdict.
//!
//! A cell is *violated* if any listed property is, *unknown* if a checker gives up, and *not
//! exercised* if the fault had no effect or no property was exercised. Otherwise it *holds*. The
//! scenario's `expect` determines which violations are allowed. Blocking and slow progress are
//! reported but always allowed, because the faults outlast every timeout.
//!
//! Limits: one fault at a time, or sampled pairs; latencies do not vary.

use crate::{
    base::{
        draws::{Draws, Purpose, below, name_hash},
        ids::{EventId, Seed, TxnId},
        table::Set,
        text::plural::plural,
        time::{Duration, Time},
    },
    checkers::{
        Verdict as Judged,
        trackers::{
            prepared::{PreparedInterval, PreparedTracker},
            simulated_until,
        },
    },
    engine::{
        events::signal::SignalKind,
        observe::trace::{Recording, TraceEntry, TraceKind},
        sim::cancel::has_stopped,
    },
    scenario::{
        crash_images::KeptLine,
        model::{self, Expect},
        plan::Plan,
        registry::Registry,
        run::Run,
        script::MessageLine,
        write::Draft,
    },
    vocabulary::sentences::describe_request,
};
use baseline::Baseline;
use faults::{FaultDurations, FaultGenerator, RestartMode};
use std::fmt;

mod baseline;
mod faults;
mod images;

/// Calls a closure, and converts a panic into an error with its message and location.
pub type PanicCatcher = dyn Fn(&mut dyn FnMut()) -> Result<(), String>;

/// The parameters of a fault matrix.
pub struct MatrixParams<'a> {
    /// The registry used to load the generated scenarios.
    pub registry: &'a Registry,
    /// The scenario.
    pub plan: &'a Plan,
    /// The seed for the workload and the protocol's random choices.
    pub seed: Seed,
    /// The number of client operations.
    pub operations: usize,
    /// Whether each crash is also tried without a restart.
    #[doc(alias = "restarts")]
    pub returns: RestartModes,
    /// How many pairs of faults to sample.
    pub pairs: u64,
    /// The function that turns a panic in a run into an error.
    pub catch: &'a PanicCatcher,
}

/// The restart variants to try for each crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartModes {
    /// The node restarts after a delay.
    Later,
    /// As `Later`, plus runs in which the node stays down until the final fault-free period.
    LaterAndNever,
}

/// The reason why a matrix cannot be built.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MatrixError {
    /// The workload has no operations.
    NoOperations,
    /// A generated scenario does not load, which is a bug in splitbrain.
    Draft(String),
    /// The protocol panics without any fault.
    Panic(String),
}

impl fmt::Display for MatrixError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoOperations => f.write_str(
                "the workload has no requests, so there is nothing to inject faults into",
            ),
            Self::Draft(error) => {
                write!(f, "the fault-free run cannot be written as a script: {error}")
            }
            Self::Panic(panic) => write!(f, "the fault-free run panics: {panic}"),
        }
    }
}

/// The results of injecting each single fault into a baseline run.
pub struct Matrix {
    /// The fault-free baseline run.
    #[doc(alias = "baseline")]
    pub calm: Cell,
    /// The baseline's events at which faults are injected, in order.
    pub columns: Vec<Column>,
    /// The result of one run per single fault.
    pub cells: Vec<Cell>,
    /// The result of one run per sampled pair of faults.
    pub pairs: Vec<Cell>,
    /// How long a slow message takes: longer than the shortest timer.
    pub slow: Duration,
    /// The duration of faults and the latency of late messages: longer than every timeout.
    pub late: Duration,
    /// The number of client operations.
    pub operations: usize,
    /// The numbers of the scenario's own fault rules that were ignored: (random, scripted).
    pub left_out: (usize, usize),
    draft: Draft,
    title: String,
}

/// A matrix column: an event of the baseline run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The event's id.
    pub event: EventId,
    /// The time of the event.
    pub at: Time,
    /// The kind of event.
    pub kind: TraceKind,
    /// The name of the node or client.
    pub who: String,
    /// A description of the event.
    pub says: String,
}

/// A matrix row: a kind of fault and its target.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// The kind of fault.
    pub kind: &'static str,
    /// The name of the node, client or group that the fault affects.
    pub of: String,
}

/// A fault and its position in the matrix.
#[derive(Clone, Debug)]
struct MatrixFault {
    id: String,
    row: Row,
    column: EventId,
    faults: Vec<model::Fault>,
    messages: Vec<MessageLine>,
    kept: Vec<KeptLine>,
}

/// A cell of the fault matrix: the result of one run with one injected fault.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The identifier of the fault.
    pub id: String,
    /// The kind of fault and its target.
    pub row: Row,
    /// The event at which, or just after which, the fault is injected.
    pub column: EventId,
    /// The result of the run.
    pub verdict: CellVerdict,
    /// The longest time that any node was in doubt about a transaction, if any was.
    pub blocked: Option<Duration>,
    /// The run's trace hash.
    pub hash: u128,
    fault: MatrixFault,
}

/// The result of one cell's run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CellVerdict {
    /// No property is violated.
    Holds,
    /// The violated properties in scenario order, or `panic` if a handler panicked.
    Violated(Vec<String>),
    /// A checker gave up.
    Unknown(String),
    /// The fault had no effect, or the run exercised no property.
    NotExercised,
}

/// The severity of a cell's verdict, given the scenario's expectation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CellGrade {
    /// The run tested no property.
    Untested,
    /// No property is violated.
    Well,
    /// Only allowed violations occurred.
    Allowed,
    /// A checker gave up.
    Unknown,
    /// A property that must hold is violated.
    Broken,
}

/// Properties with a time limit, which the matrix's long faults are allowed to violate.
pub const TIME_BOUNDED_PROPERTIES: [&str; 2] = ["no_blocking", "progress"];
/// The pseudo-property under which handler panics are reported.
pub const PANIC: &str = "panic";

impl CellVerdict {
    /// Returns the name used in reports.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Holds => "holds",
            Self::Violated(_) => "violated",
            Self::Unknown(_) => "unknown",
            Self::NotExercised => "not_exercised",
        }
    }

    /// Classifies the verdict against an expectation.
    pub fn grade(&self, expect: &Expect) -> CellGrade {
        let is_allowed = |property: &String| {
            property != PANIC && expect.allows(property)
                || TIME_BOUNDED_PROPERTIES.contains(&property.as_str())
        };
        match self {
            Self::Holds => CellGrade::Well,
            Self::NotExercised => CellGrade::Untested,
            Self::Unknown(_) => CellGrade::Unknown,
            Self::Violated(properties) if properties.iter().all(is_allowed) => CellGrade::Allowed,
            Self::Violated(_) => CellGrade::Broken,
        }
    }
}

/// Runs the matrix, and first passes the estimated number of runs to `announce`. With
/// `crashes_recovery`, the recovery of files is crashed too.
///
/// # Errors
/// Fails if the baseline has no operations or panics, or if a generated scenario does not load.
pub fn matrix(
    params: &MatrixParams<'_>,
    crashes_recovery: bool,
    announce: &mut dyn FnMut(u64),
) -> Result<Matrix, MatrixError> {
    let mut baseline = None;
    let attempt = (params.catch)(&mut || {
        let MatrixParams { registry, plan, seed, operations, .. } = *params;
        baseline = Some(Baseline::of(registry, plan, seed, operations));
    });
    attempt.map_err(MatrixError::Panic)?;
    let short = baseline.expect("a run that did not panic has a result")?;
    let durations = fault_durations(params, &short)?;
    let baseline = extend_baseline(params, short, durations.late)?;
    let builder = MatrixBuilder {
        params,
        faults: FaultGenerator::new(&baseline, durations),
        baseline: &baseline,
        cells: Vec::new(),
        crashes_recovery,
        crash_points: Set::new(),
    };
    announce(builder.estimated_runs());
    builder.build(durations)
}

/// Chooses fault durations that exceed the protocol's timeouts, which it measures by dropping each
/// message in turn. The client timeout is also taken into account.
fn fault_durations(
    params: &MatrixParams<'_>,
    baseline: &Baseline,
) -> Result<FaultDurations, MatrixError> {
    let mut timers = Vec::new();
    let none = FaultDurations { slow: Duration::ZERO, late: Duration::ZERO };
    for fault in FaultGenerator::new(baseline, none).losses() {
        if has_stopped() {
            break;
        }
        if let Ok(run) = params.run(&fault.draft(&baseline.draft), Recording::Full)? {
            timers.extend(fired_timers(&run.entries));
        }
    }
    let client_timeout = params.plan.setup.patience;
    let longest =
        timers.iter().copied().max().map_or(client_timeout, |longest| longest.max(client_timeout));
    let shortest = timers.into_iter().min().unwrap_or(longest);
    Ok(FaultDurations { slow: with_margin(shortest), late: with_margin(longest) })
}

/// Adds 25 % and rounds up to whole milliseconds.
fn with_margin(duration: Duration) -> Duration {
    let millisecond = Duration::from_millis(1).as_nanos();
    Duration::from_millis((duration.as_nanos() / 4).saturating_mul(5).div_ceil(millisecond))
}

/// Returns the duration of each timer that fired.
fn fired_timers(entries: &[TraceEntry]) -> impl Iterator<Item = Duration> {
    let duration_of = |fired: &TraceEntry| {
        let index = entries.binary_search_by_key(&fired.cause, |entry| entry.event).ok()?;
        Some(fired.at.saturating_since(entries[index].at))
    };
    entries.iter().filter(|entry| entry.kind == TraceKind::Timer).filter_map(duration_of)
}

/// Extends the baseline to leave time for a fault, a late message and the recovery.
fn extend_baseline(
    params: &MatrixParams<'_>,
    baseline: Baseline,
    late: Duration,
) -> Result<Baseline, MatrixError> {
    let ends = baseline.last_activity().saturating_since(Time::ZERO);
    let tail = baseline.draft.quiet_tail.unwrap_or(Duration::ZERO);
    let run_for = baseline.draft.run_for.max(ends + late * 3 + tail);
    let draft = Draft { run_for, ..baseline.draft };
    let run = params.run(&draft, Recording::Full)?.map_err(MatrixError::Panic)?;
    Ok(Baseline::new(draft, run))
}

impl MatrixParams<'_> {
    /// Runs a generated scenario. The inner error is a panic message.
    fn run(&self, draft: &Draft, recording: Recording) -> Result<Result<Run, String>, MatrixError> {
        let mut run = None;
        let attempt = (self.catch)(&mut || {
            run = Some(baseline::run(self.registry, draft, self.seed, recording));
        });
        match (attempt, run) {
            (Err(panic), _) => Ok(Err(panic)),
            (Ok(()), run) => run.expect("it ran").map(Ok),
        }
    }
}

impl MatrixFault {
    /// Returns the absence of a fault, from which the others are built.
    fn none() -> Self {
        Self {
            id: "calm".to_owned(),
            row: Row { kind: "calm", of: String::new() },
            column: EventId(0),
            faults: Vec::new(),
            messages: Vec::new(),
            kept: Vec::new(),
        }
    }

    /// Returns the fault-free scenario with this fault added.
    fn draft(&self, baseline: &Draft) -> Draft {
        let mut draft = baseline.clone();
        draft.faults.clone_from(&self.faults);
        draft.script.messages.clone_from(&self.messages);
        draft.keep_writes(&self.kept);
        draft
    }

    /// Combines two faults into a pair.
    fn combine(&self, other: &Self) -> Self {
        let mut both = self.clone();
        both.id = format!("{}~{}", self.id, other.id);
        both.row = Row { kind: "pair", of: String::new() };
        both.messages.extend(other.messages.iter().cloned());
        for fault in &other.faults {
            let id = format!("{}_too", fault.id);
            both.faults.push(model::Fault { id, ..fault.clone() });
        }
        for line in &other.kept {
            both.kept.push(KeptLine { fault: format!("{}_too", line.fault), ..line.clone() });
        }
        both
    }
}

struct MatrixBuilder<'a> {
    params: &'a MatrixParams<'a>,
    baseline: &'a Baseline,
    faults: FaultGenerator<'a>,
    cells: Vec<Cell>,
    crashes_recovery: bool,
    /// The crash points whose images have cells, each as the node's last visible event before it.
    crash_points: Set<Option<EventId>>,
}

impl MatrixBuilder<'_> {
    /// Estimates the number of runs. There is a crash before each effect and after each handler,
    /// and most timers re-arm themselves.
    fn estimated_runs(&self) -> u64 {
        use TraceKind::*;
        let faults = &self.faults;
        let entries = self.baseline.run.entries.iter();
        let effects = entries.filter(|entry| {
            matches!(entry.kind, Send | Write | Force | Step | Reply | FileWrite | Sync | Timer)
        });
        let crashes = effects.count() + faults.handlers().len() + 2 * faults.forces().len();
        let others = faults.losses().len() + faults.delays().len() + faults.partitions().len();
        (others + crashes * self.restart_modes().len() + self.estimated_image_runs()) as u64
            + self.params.pairs
    }

    fn build(mut self, durations: FaultDurations) -> Result<Matrix, MatrixError> {
        let message_faults = [self.faults.losses(), self.faults.delays()].concat();
        for fault in message_faults {
            self.add(fault)?;
        }
        self.add_handler_crashes()?;
        self.add_disk_crashes()?;
        self.add_sync_crashes()?;
        for fault in self.faults.partitions() {
            self.add(fault)?;
        }
        let pairs = self.run_pairs()?;
        let Self { params, baseline, cells, .. } = self;
        Ok(Matrix {
            calm: baseline_cell(baseline),
            columns: columns(&baseline.run, &cells),
            cells,
            pairs,
            slow: durations.slow,
            late: durations.late,
            operations: baseline.draft.operations.len(),
            left_out: baseline::ignored_rule_counts(params.plan),
            draft: baseline.draft.clone(),
            title: params.plan.title.clone(),
        })
    }

    /// Runs the scenario with a fault and records the result. Returns the run, unless a handler
    /// panicked or a stop was requested.
    fn add(&mut self, fault: MatrixFault) -> Result<Option<Run>, MatrixError> {
        if has_stopped() {
            return Ok(None);
        }
        let (cell, run) = self.run_cell(fault)?;
        if has_stopped() {
            return Ok(None);
        }
        self.cells.push(cell);
        Ok(run)
    }

    fn run_cell(&self, fault: MatrixFault) -> Result<(Cell, Option<Run>), MatrixError> {
        let result = self.params.run(&fault.draft(&self.baseline.draft), Recording::HashOnly)?;
        let (verdict, blocked, hash) = match &result {
            Ok(run) => (verdict(run), longest_in_doubt(run), run.hash),
            Err(_) => (CellVerdict::Violated(vec![PANIC.to_owned()]), None, 0),
        };
        let id = fault.id.clone();
        let row = fault.row.clone();
        let column = fault.column;
        Ok((Cell { id, row, column, verdict, blocked, hash, fault }, result.ok()))
    }

    fn restart_modes(&self) -> &'static [RestartMode] {
        match self.params.returns {
            RestartModes::Later => &[RestartMode::Later],
            RestartModes::LaterAndNever => &[RestartMode::Later, RestartMode::Never],
        }
    }

    /// Crashes each handler after 0, 1, 2, … effects, until it runs to completion.
    fn add_handler_crashes(&mut self) -> Result<(), MatrixError> {
        let uses_files = self.uses_files();
        for &restart in self.restart_modes() {
            for handler in self.faults.handlers() {
                for effects in 0.. {
                    let mut fault = self.faults.crash(&handler, effects, 0, restart);
                    let Some(run) = self.add(fault.clone())? else { break };
                    fault.column = event_before_crash(&run).unwrap_or(fault.column);
                    self.cells.last_mut().expect("a cell was just added").column = fault.column;
                    let lost = run.counters.nodes.records_lost as u32;
                    if lost > 0 {
                        let with_unsynced_kept =
                            self.faults.crash(&handler, effects, lost, restart);
                        self.add(MatrixFault { column: fault.column, ..with_unsynced_kept })?;
                    }
                    let disk = &run.counters.disk;
                    let has_lost_files = disk.sectors_lost + disk.names_lost > 0;
                    let is_end = run.counters.nodes.cut_handlers == 0;
                    if uses_files && restart == RestartMode::Later && (has_lost_files || is_end) {
                        self.add_images(&fault)?;
                    }
                    if is_end {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    fn add_disk_crashes(&mut self) -> Result<(), MatrixError> {
        for &restart in self.restart_modes() {
            for force in self.faults.forces() {
                let Some(run) = self.add(self.faults.disk_crash(force, 0, restart))? else {
                    continue;
                };
                let lost = run.counters.nodes.records_lost as u32;
                if lost > 0 {
                    self.add(self.faults.disk_crash(force, lost, restart))?;
                }
            }
        }
        Ok(())
    }

    /// Runs random pairs of distinct faults. Duplicate pairs are dropped and not redrawn.
    fn run_pairs(&self) -> Result<Vec<Cell>, MatrixError> {
        if has_stopped() {
            return Ok(Vec::new());
        }
        let all = self.cells.len() as u64;
        let draws = Draws::new(self.params.seed);
        let mut pairs = Set::new();
        for pair in 0..self.params.pairs {
            let key = draws.key(Purpose::Swarm, [name_hash("pair"), pair, 0, 0]);
            let one = below(key.word(0, 0), all);
            let other = (one + 1 + below(key.word(1, 0), all.max(2) - 1)) % all;
            pairs.insert((one.min(other) as usize, one.max(other) as usize));
        }
        let fault = |(one, other): &(usize, usize)| {
            self.cells[*one].fault.combine(&self.cells[*other].fault)
        };
        let mut cells = Vec::new();
        for pair in &pairs {
            let (cell, _) = self.run_cell(fault(pair))?;
            if has_stopped() {
                break;
            }
            cells.push(cell);
        }
        Ok(cells)
    }
}

fn baseline_cell(baseline: &Baseline) -> Cell {
    let fault = MatrixFault::none();
    let MatrixFault { id, row, column, .. } = fault.clone();
    let verdict = verdict(&baseline.run);
    let blocked = longest_in_doubt(&baseline.run);
    Cell { id, row, column, verdict, blocked, hash: baseline.run.hash, fault }
}

/// Returns the last event before the crash, which also exists in the baseline.
fn event_before_crash(run: &Run) -> Option<EventId> {
    let crash = run.signals.iter().find(|signal| matches!(signal.what, SignalKind::Crashed(_)))?;
    (crash.event.0 > 1).then(|| EventId(crash.event.0 - 1))
}

fn verdict(run: &Run) -> CellVerdict {
    let judgements = || run.judgements.iter();
    let violated = judgements().filter(|result| matches!(result.verdict, Judged::Violated(_)));
    let violated: Vec<String> = violated.map(|result| result.property.to_owned()).collect();
    if !violated.is_empty() {
        return CellVerdict::Violated(violated);
    }
    let unknown = judgements().find_map(|result| match &result.verdict {
        Judged::Unknown(reason) => Some(format!("{}: {reason}", result.property)),
        _ => None,
    });
    if let Some(reason) = unknown {
        return CellVerdict::Unknown(reason);
    }
    let idle = !run.rules.is_empty() && run.rules.iter().all(|rule| rule.counts.effects == 0);
    let tested = judgements().any(|result| result.verdict == Judged::Holds);
    if idle || !tested { CellVerdict::NotExercised } else { CellVerdict::Holds }
}

/// The longest time that a node was in doubt about a transaction.
fn longest_in_doubt(run: &Run) -> Option<Duration> {
    let mut doubts = PreparedTracker::<TxnId>::default();
    let end = simulated_until(&run.end);
    let mut longest = None;
    let mut on_resolved =
        |doubt: PreparedInterval<TxnId>| longest = longest.max(Some(doubt.lasted(end)));
    run.signals.iter().for_each(|signal| doubts.on_signal(signal, &mut on_resolved));
    doubts.finish(&mut on_resolved);
    longest
}

fn columns(run: &Run, cells: &[Cell]) -> Vec<Column> {
    let has_cells = |entry: &&TraceEntry| cells.iter().any(|cell| cell.column == entry.event);
    let column = |entry: &TraceEntry| Column {
        event: entry.event,
        at: entry.at,
        kind: entry.kind,
        who: run.catalog.endpoint(entry.who),
        says: describe_event(run, entry),
    };
    run.entries.iter().filter(has_cells).map(column).collect()
}

fn describe_event(run: &Run, entry: &TraceEntry) -> String {
    let text = &entry.text;
    let peer = run.catalog.endpoint(entry.peer);
    match entry.kind {
        TraceKind::Send => format!("sends {text} to {peer}"),
        TraceKind::Deliver => format!("handles {text} from {peer}"),
        TraceKind::Write => format!("writes {text}"),
        TraceKind::Force | TraceKind::Sync => format!("syncs {text}"),
        TraceKind::Durable | TraceKind::Synced => "finishes its disk write".to_owned(),
        TraceKind::Read => format!("reads {text}"),
        TraceKind::Step => format!("reaches {}", run.catalog.steps[usize::from(entry.label)].name),
        TraceKind::Timer => format!("handles the timer {text}"),
        TraceKind::Boot => "starts".to_owned(),
        TraceKind::Invoke => {
            let request = run.history.iter().find(|request| request.invoked == entry.event);
            let text = request.map(|it| describe_request(&run.catalog, it.operation));
            format!("requests {}", text.unwrap_or_default())
        }
        TraceKind::Reply => format!("replies {text}"),
        _ => text.clone(),
    }
}

impl Matrix {
    /// Iterates over the results of all runs, starting with the fault-free one.
    pub fn all(&self) -> impl Iterator<Item = &Cell> {
        std::iter::once(&self.calm).chain(&self.cells).chain(&self.pairs)
    }

    /// Returns the result of the run with this fault id.
    pub fn find(&self, id: &str) -> Option<&Cell> {
        self.all().find(|cell| cell.id == id)
    }

    /// Returns a scenario file that reproduces a cell and expects its violations. A panic cannot be
    /// expected, so it is only noted in the header comment.
    pub fn scenario(&self, cell: &Cell) -> String {
        let mut draft = cell.fault.draft(&self.draft);
        let mut violated = match &cell.verdict {
            CellVerdict::Violated(properties) => properties.clone(),
            _ => Vec::new(),
        };
        let panics = violated.iter().any(|property| property == PANIC);
        violated.retain(|property| property != PANIC);
        draft.title = format!("{}: {}", self.title, cell.id);
        draft.story = vec![
            format!("A run of {}, fault-free except for:", plural(self.operations, "operation")),
            format!("{}. The run has no random decisions.", cell.id),
        ];
        if panics {
            draft.story.push("A handler panics.".to_owned());
        }
        draft.expect = match violated.as_slice() {
            [] => Expect::Holds,
            [property] => Expect::Violates(property.clone()),
            _ => Expect::ViolatesAll(violated),
        };
        draft.text()
    }
}

//! A schedule: a few requests of a system in a fixed order, with the places at which one is held.
//!
//! ```text
//!   before     one at a time      each actor starts once the system is quiet
//!   together   overlapping        the next actor also starts while an execution is held
//!   after      one at a time
//! ```
//!
//! A schedule without holds and without a crash is therefore a serial run.

use super::Blueprint;
use crate::{
    base::{settings::Bounds, symbol::Symbol, time::Duration},
    engine::sim::setup::RunSetup,
};
use serde::Deserialize;
use std::{collections::BTreeSet, fmt, sync::Arc};

crate::settings! {
    /// The order in which requests and ticks run. Timers tick only where it says so, and providers,
    /// queues, caches and databases make no random choices. The run ends with it.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct Schedule {
        /// The actors that run first, one at a time, each with its jobs, events and webhooks.
        pub(crate) before: Vec<Actor> = Vec::new(),
        /// Up to three actors that overlap: the next one starts while an execution is held.
        pub(crate) together: Vec<Actor> = Vec::new(),
        /// The actors that run last, one at a time.
        pub(crate) after: Vec<Actor> = Vec::new(),
        /// The places at which executions wait until all other work has ended or is blocked. They
        /// then continue at the same moment.
        pub(crate) holds: Vec<Point> = Vec::new(),
        /// A further hold, for which the last actor of `together` waits. It tests a retry.
        pub(crate) late_hold: Option<Point> = None,
        /// The place at which an execution's process crashes.
        pub(crate) crash: Option<Point> = None,
        /// The operation of a provider that refuses every call.
        pub(crate) refusing: Option<Symbol> = None,
        /// The time that passes before `together`, and again before `after`.
        pub(crate) pause: Duration = Duration::ZERO,
        /// The time for which the run continues after the last actor, for rules with deadlines.
        pub(crate) tail: Duration = Duration::ZERO,
        /// Starts later, and `together` with higher values in all sequences, which changes generated values.
        pub(crate) shifted: bool = false,
        /// The time by which all wall clocks are ahead at the start.
        pub(crate) clock_ahead: Duration = Duration::ZERO,
        /// Moves the wall clocks to the time of a delayed job once nothing runs or is held.
        pub(crate) skips_delays: bool = false,
        /// With `skips_delays`, the most delayed jobs that start before each of the last actors of
        /// `together`. `[0]` keeps them until the last one has run.
        pub(crate) delayed_jobs: Vec<u32> = Vec::new(),
    }

    /// A request or a tick in a schedule.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum Actor {
        /// The workload's request with this number.
        Request(u32),
        /// One tick of this timer handler, such as `"worker.poll"`.
        Tick(Symbol),
    }

    /// A place in one execution of a handler.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct Point {
        /// The handler, such as `"shop.checkout"`.
        pub(crate) handler: Symbol,
        /// The number of the execution among those of the handler, from the start of `together`.
        pub(crate) execution: u32 => Bounds::from(1),
        /// The number of statements, calls and computations that it has completed.
        pub(crate) after: u32,
    }

    /// What `race` accepts although no serial order gives it.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct RaceSettings {
        /// The tables, columns and effects that are not compared, such as `"audit_log"`,
        /// `"orders.position"` or `"mailer.send"`, and the handlers whose reads are not.
        pub(crate) ignore: Vec<String> = Vec::new(),
        /// The errors that are intended, by their SQLSTATE or reason; the combinations of answers,
        /// such as `"shop.buy.refused + shop.buy.refused"`; the answers with which a program turns a
        /// request away, such as `"shop.buy=400"`; and the entries that warnings print.
        pub(crate) allow: Vec<String> = Vec::new(),
        /// The handlers whose requests and ticks are never repeated, so that none meets its own copy.
        pub(crate) once: Vec<Symbol> = Vec::new(),
        /// The consequence of a crash that leaves a request half done.
        pub(crate) crashes: CrashFindings = CrashFindings::Warn,
        /// A request handler that examines the result. Its first request in the workload does not
        /// race, but follows each schedule, and must succeed.
        pub(crate) check: Option<Symbol> = None,
        /// The time that has passed since the rows were written, as during a test's fixtures.
        pub(crate) elapsed: Duration = Duration::ZERO,
    }

    /// The consequence of a violation in a schedule with a crash.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum CrashFindings {
        /// A warning, because a client's retry or a later job may complete the work.
        Warn,
        /// A failure.
        Fail,
        /// None, because no crash is tried.
        Off,
    }
}

/// The maximum length of `together`. Each order of each subset is a serial run.
pub(crate) const TOGETHER_MAX: usize = 3;

/// Joins the answers of a combination in `allow`.
pub(crate) const ANSWER_SEPARATOR: &str = " + ";

/// Returns the entry of `ignore` that accepts more or fewer new rows in a table.
pub(crate) fn row_count(table: &str) -> String {
    format!("count({table})")
}

/// Returns the entry of `ignore` that accepts it if other rows of a table are deleted.
pub(crate) fn row_deletions(table: &str) -> String {
    format!("deleted({table})")
}

/// The fields `race.text.0`, `race.text.1` and so on are the parts of a program's text answer.
pub(crate) const TEXT: &str = "race.text";
/// The field with a digest of that answer's markup.
pub(crate) const MARKUP: &str = "race.markup";
/// The fields `race.cookie.0`, `race.cookie.1` and so on are the cookies that an answer sets.
pub(crate) const COOKIE: &str = "race.cookie";
/// The field with which a program describes the exception that has ended an execution.
pub(crate) const EXCEPTION: &str = "race.exception";
/// The field that continues the name of an emitted event, as `charge` does in `mock.charge`.
pub(crate) const ITEM: &str = "race.item";
/// An emitted event with this field reports an entry of a cache: whether it is stored or removed.
pub(crate) const STORED: &str = "race.stored";
/// An entry with this field is no copy of other data, so its absence is a difference too.
pub(crate) const ORIGINAL: &str = "race.original";
/// An entry with this field was stored whole where its key was missing, as a copy is.
pub(crate) const FILLED: &str = "race.filled";
/// An entry with this field reports that a key of the start is gone.
pub(crate) const REMOVED: &str = "race.removed";
/// An entry with this field has the value of the start again.
pub(crate) const UNCHANGED: &str = "race.unchanged";
/// An emitted event with this field is a call that is counted but not compared. It holds its line.
pub(crate) const COUNTED: &str = "race.counted";
/// An emitted event with this field reports that a program has read a column from an object which is
/// older than the run. It holds the row's key, and [`ITEM`] names the table and the column.
pub(crate) const STALE: &str = "race.stale";

/// One serial run of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SerialOrder {
    /// Indexes into `together`.
    pub(crate) actors: Vec<usize>,
    /// See [`Schedule::delayed_jobs`].
    pub(crate) delayed_jobs: Vec<u32>,
    pub(crate) is_shifted: bool,
}

impl SerialOrder {
    /// Returns the order in which each actor is followed by all of its jobs.
    pub(crate) fn of(actors: &[usize]) -> Self {
        Self { actors: actors.to_vec(), delayed_jobs: Vec::new(), is_shifted: false }
    }

    pub(crate) fn shifted(&self) -> Self {
        Self { is_shifted: true, ..self.clone() }
    }
}

/// What the comparison with serial orders needs to know of a system.
#[derive(Clone, Debug, Default)]
pub(crate) struct RaceOutline {
    pub(crate) schedule: Option<Arc<Schedule>>,
    pub(crate) settings: RaceSettings,
    pub(crate) operations: Vec<ProviderOperation>,
    /// The events and jobs that no handler receives, such as `orders.Placed`. They count as effects.
    pub(crate) unreceived: Vec<Symbol>,
    pub(crate) has_redis: bool,
    /// The reasons that components give, as opposed to those that a scenario writes.
    pub(crate) built_in_reasons: Vec<&'static str>,
}

/// An operation of an external API, by its qualified name.
#[derive(Clone, Debug)]
pub(crate) struct ProviderOperation {
    pub(crate) name: Symbol,
    pub(crate) undoes: Option<Symbol>,
    pub(crate) parameters: Vec<Symbol>,
    /// The handler that gets its webhooks.
    pub(crate) webhook: Option<Symbol>,
    /// Whether it refuses some calls and not others.
    pub(crate) may_refuse: bool,
}

impl RaceOutline {
    pub(crate) fn operation(&self, name: Symbol) -> Option<&ProviderOperation> {
        self.operations.iter().find(|operation| operation.name == name)
    }
}

impl Schedule {
    pub(crate) fn is_serial(&self) -> bool {
        self.holds.is_empty() && self.late_hold.is_none() && self.crash.is_none()
    }

    pub(crate) fn serial(&self, order: &SerialOrder) -> Self {
        let together: Vec<Actor> = order.actors.iter().map(|index| self.together[*index]).collect();
        let delayed_jobs = match self.delayed_jobs.is_empty() {
            true => order.delayed_jobs.clone(),
            false => self.delayed_jobs.iter().take(together.len()).copied().collect(),
        };
        Self {
            together,
            holds: Vec::new(),
            late_hold: None,
            crash: None,
            tail: Duration::ZERO,
            shifted: order.is_shifted,
            delayed_jobs,
            ..self.clone()
        }
    }

    /// Returns the most delayed jobs that may start before the actor with this index among all
    /// actors. The limit of the first racer also applies to those of `before`.
    pub(crate) fn delayed_jobs_before(&self, actor: usize) -> Option<u32> {
        let position = actor.saturating_sub(self.before.len());
        let unlimited = self.together.len().saturating_sub(self.delayed_jobs.len());
        let index = position.checked_sub(unlimited).filter(|_| position < self.together.len())?;
        self.delayed_jobs.get(index).copied()
    }
}

/// Formats it in scenario syntax, without its default values.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn list<T: ToString>(items: &[T]) -> Option<String> {
            let texts: Vec<String> = items.iter().map(T::to_string).collect();
            (!texts.is_empty()).then(|| format!("[{}]", texts.join(", ")))
        }
        let time = |time: Duration| {
            (!time.is_zero()).then(|| format!("\"{}ms\"", time.as_nanos() / 1_000_000))
        };

        let fields = [
            ("before", list(&self.before)),
            ("together", list(&self.together)),
            ("after", list(&self.after)),
            ("holds", list(&self.holds)),
            ("late_hold", self.late_hold.map(|point| point.to_string())),
            ("crash", self.crash.map(|point| point.to_string())),
            ("refusing", self.refusing.map(|operation| format!("{:?}", operation.as_str()))),
            ("pause", time(self.pause)),
            ("tail", time(self.tail)),
            ("shifted", self.shifted.then(|| "true".to_owned())),
            ("clock_ahead", time(self.clock_ahead)),
            ("skips_delays", self.skips_delays.then(|| "true".to_owned())),
            ("delayed_jobs", list(&self.delayed_jobs)),
        ];
        let written =
            fields.into_iter().filter_map(|(name, value)| Some(format!("{name}: {}", value?)));
        write!(f, "({})", written.collect::<Vec<_>>().join(", "))
    }
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request(number) => write!(f, "Request({number})"),
            Self::Tick(handler) => write!(f, "Tick({:?})", handler.as_str()),
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { handler, execution, after } = self;
        write!(f, "(handler: {:?}, execution: {execution}, after: {after})", handler.as_str())
    }
}

impl RunSetup {
    /// Returns the schedule that its runs follow.
    pub(crate) fn schedule(&self) -> Option<&Arc<Schedule>> {
        self.schedule.get()
    }
}

impl Blueprint {
    /// Lists the timer handlers, each once although both versions of a service may have it.
    pub(crate) fn timers(&self) -> Vec<Symbol> {
        let mut timers = Vec::new();
        for handler in self.code.handlers.iter().filter(|handler| handler.timer.is_some()) {
            timers.extend((!timers.contains(&handler.name)).then_some(handler.name));
        }
        timers
    }

    /// Returns whether no version of a handler or of its callees writes a row or has an effect, other
    /// than on a cache. A reader of a cache may also write what `race` ignores, such as a log.
    pub(crate) fn is_pure_reader(&self, handler: &str) -> bool {
        use super::actions::ActionKind::{Acquire, Call, Emit, Program, Saga, Send};
        let ignored = if self.reads_cache(handler) { &self.race.settings.ignore[..] } else { &[] };
        let is_ignored = |name: &Symbol| ignored.iter().any(|it| it == name.as_str());
        let mut reached = vec![handler];
        let mut next = 0;
        while let Some(&handler) = reached.get(next) {
            for action in self.code.actions_of(handler) {
                match &action.kind {
                    Emit(event) if is_ignored(event) => {}
                    Call(callee) if !callee.is_external => {
                        let callee = callee.operation.as_str();
                        reached.extend((!reached.contains(&callee)).then_some(callee));
                    }
                    Send { .. } | Call(_) | Saga(_) | Acquire(_) | Emit(_) | Program => {
                        return false;
                    }
                    _ if !action.writes.iter().all(is_ignored) => return false,
                    _ => {}
                }
            }
            next += 1;
        }
        true
    }

    /// Lists the handlers that read from a cache, but whose answers are not compared.
    pub(crate) fn uncompared_cache_readers(&self) -> BTreeSet<Symbol> {
        let names = self.code.handlers.iter().map(|handler| handler.name);
        names
            .filter(|it| self.reads_cache(it.as_str()) && !self.is_pure_reader(it.as_str()))
            .collect()
    }

    fn reads_cache(&self, handler: &str) -> bool {
        let mut actions = self.code.actions_of(handler);
        actions.any(|action| matches!(action.kind, super::actions::ActionKind::CacheGet))
    }

    /// Lists the fields that handlers compute for their effects: those of a `Let`, and the results of
    /// statements that no action uses.
    pub(crate) fn computed_fields(&self) -> BTreeSet<Symbol> {
        let actions = &self.code.actions;
        let used: BTreeSet<&Symbol> = actions.iter().flat_map(|it| &it.fields_read).collect();
        let mut computed = BTreeSet::new();
        for action in actions {
            let is_let = matches!(action.kind, super::actions::ActionKind::Let { .. });
            computed.extend(action.fields_written.iter().filter(|it| is_let || !used.contains(it)));
        }
        computed
    }

    pub(crate) fn runs_in_program(&self, handler: &str) -> bool {
        let mut actions = self.code.actions_of(handler);
        actions.any(|action| matches!(action.kind, super::actions::ActionKind::Program))
    }
}

//! Says which limit stopped a run, for every command that runs one, and keeps it from passing.
//!
//! ```text
//!   runner after a run ──▶ the limit that stopped it ──▶ its value, and how to stay below it
//! ```

use super::{
    plan::{ExpectationResult, Plan, Runner},
    run::Run,
};
use crate::checkers::{
    CheckResult, Verdict, rules::is_reachability, support::wording::STOPPED_EARLY,
};
use crate::engine::sim::limits::{
    MESSAGES_IN_FLIGHT_MAX, MemoryLimit, RECORDED_EVENTS_MAX, RECORDED_TEXT_BYTES_MAX,
};
use crate::engine::{sim::runner::StopReason, storage::session};

impl Plan {
    /// Like [`Self::expectation`], but a run that stopped early does not meet it.
    pub(crate) fn expectation_of(&self, run: &Run) -> ExpectationResult {
        let is_stopped = run.end.outcome == StopReason::LimitReached;
        if is_stopped && let Some(name) = run.details.broken_assumption {
            return ExpectationResult::Undecided(format!("the run broke the assumption {name}"));
        }
        match self.expectation(&run.judgements) {
            ExpectationResult::Yes | ExpectationResult::Undecided(_) if is_stopped => {
                ExpectationResult::Undecided("the run stopped before its scheduled end".to_owned())
            }
            result => result,
        }
    }

    /// Makes each property unknown that has held so far, and that the rest of a run could violate.
    pub(super) fn withhold_passes_of_stopped_run(&self, results: &mut [CheckResult]) {
        for result in results.iter_mut().filter(|result| result.verdict == Verdict::Holds) {
            let mut properties = self.checks.iter().flat_map(|check| check.properties.iter());
            if !properties.any(|info| info.name == result.property && is_reachability(info)) {
                result.verdict = Verdict::Unknown(STOPPED_EARLY.to_owned());
            }
        }
    }
}

impl Runner<'_> {
    /// States the limit on recordings that stopped the latest run, if one did.
    pub(crate) fn recording_limit(&self) -> Option<String> {
        let limit = match self.simulation().trace().exceeded_limit()? {
            MemoryLimit::MessagesInFlight
            | MemoryLimit::Disk
            | MemoryLimit::Sql(_)
            | MemoryLimit::Assumption
            | MemoryLimit::Unmodelled(_)
            | MemoryLimit::Work(_) => {
                return None;
            }
            MemoryLimit::RecordedEvents => format!("{RECORDED_EVENTS_MAX} events"),
            MemoryLimit::RecordedText => {
                format!("{} MB of messages and records", RECORDED_TEXT_BYTES_MAX / 1_000_000)
            }
        };
        Some(format!("a recording holds at most {limit}"))
    }

    /// Explains the limit on memory or work that stopped the latest run, if one did.
    pub(crate) fn memory_limit_reason(&self) -> Option<String> {
        Some(match self.simulation().trace().exceeded_limit()? {
            MemoryLimit::Disk => format!(
                "a node's files exceed the simulated disk's limit of {} MiB, or one is longer than \
                 {} GiB: write less, or let the storage engine allocate smaller files",
                session::DISK_BYTES_MAX >> 20,
                session::FILE_BYTES_MAX >> 30
            ),
            MemoryLimit::Assumption => self.broken_assumption()?.describe(),
            MemoryLimit::Unmodelled(reason) => reason.to_string(),
            MemoryLimit::Sql(error) => {
                format!("a handler's SQL exceeds a limit of the simulator: {error}")
            }
            MemoryLimit::Work(limit) => format!(
                "its actions, SQL, texts and stored rows took more than {limit} steps: lower the \
                 load, or loop over, scan and write fewer rows"
            ),
            MemoryLimit::MessagesInFlight => format!(
                "more than {MESSAGES_IN_FLIGHT_MAX} messages are in flight, so they multiply faster \
                 than nodes handle them: lower the `copies` of `Duplicate` faults, or the load"
            ),
            MemoryLimit::RecordedEvents | MemoryLimit::RecordedText => {
                format!("{}: shorten `run.for`", self.recording_limit()?)
            }
        })
    }

    /// Explains why the latest run, which reached a limit, stopped.
    pub(crate) fn limit_reason(&self) -> String {
        self.memory_limit_reason().unwrap_or_else(|| "it reached the event limit".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::{ids::Seed, run_limit::RunLimit, text::source::EditedText},
        engine::{
            api::program::{Connection, ExchangeError, Launcher},
            observe::trace::Recording,
        },
        scenario::{load::load, registry::Registry},
    };
    use std::sync::Arc;

    const LIMIT: RunLimit = RunLimit { events: u64::MAX, work: 150_000 };

    /// Loads a scenario whose request handler inserts a row, then runs `action` in a loop 200
    /// times.
    fn plan(action: &str) -> Plan {
        let text = format!(
            r#"Scenario(title: "Limits",
            protocol: System(
                databases: {{"db": (schema: "CREATE TABLE t (n int)")}},
                services: {{"api": (database: "db", handlers: [(on: Request("go"), do: [
                    Sql("INSERT INTO t VALUES (1)"),
                    ForEach(rows: "SELECT i FROM generate_series(1, 200) AS i", do: [{action}]),
                ])])}},
            ),
            workload: Calls([(to: "api.go", think: "1s", until: "2s")]),
            checks: [Rules({{"r": Always(no_rows: "SELECT 1 FROM t WHERE n < 0")}})],
            run: (for: "10s", quiet_tail: "1s"))"#
        );
        load(&Registry::built_in(), "limits", &EditedText::new(text)).expect("the scenario loads")
    }

    #[test]
    fn long_computed_texts_stop_a_run_at_the_same_event_and_it_does_not_pass() {
        for template in
            [r#"Let({"x": "'TEXT' || $i"})"#, r#"Sql("SELECT 'TEXT' || $i::text AS x")"#]
        {
            let short = plan(template);
            let run = LIMIT.apply(|| short.runner().run(Seed(1), Recording::HashOnly));
            assert_eq!(short.expectation_of(&run), ExpectationResult::Yes, "{template}");

            let long = plan(&template.replace("TEXT", &"x".repeat(3_900)));
            let [first, second] = [Recording::HashOnly, Recording::Full]
                .map(|recording| LIMIT.apply(|| long.runner().run(Seed(1), recording)));
            assert_eq!(first.end.outcome, StopReason::LimitReached, "{template}");
            assert_eq!(first.hash, second.hash, "{template}");
            assert_eq!(first.judgements[0].verdict, Verdict::Unknown(STOPPED_EARLY.to_owned()));
            assert!(matches!(long.expectation_of(&first), ExpectationResult::Undecided(_)));
        }
    }

    /// A program that answers the start of a task with these effects, in which `TASK` is its id.
    #[derive(Clone, Debug)]
    struct Replying(String);

    impl Launcher for Replying {
        fn launch(&self) -> Result<Box<dyn Connection>, String> {
            Ok(Box::new(self.clone()))
        }

        fn abort(&self, message: String) {
            panic!("{message}");
        }
    }

    impl Connection for Replying {
        fn exchange(&mut self, line: &str) -> Result<String, ExchangeError> {
            let input: serde_json::Value = serde_json::from_str(line).expect("an input is JSON");
            Ok(match input["on"].as_str() {
                Some("hello") => r#"{"version":1,"handlers":["api.go"]}"#.to_owned(),
                Some("start") => self.0.replace("TASK", &input["task"].to_string()),
                Some("inspect") => "{}".to_owned(),
                _ => "[]".to_owned(),
            })
        }
    }

    #[test]
    fn a_programs_texts_cost_the_same_work_in_a_first_run_and_in_a_recording() {
        const SCENARIO: &str = r#"Scenario(title: "Limits",
            protocol: System(
                databases: {"db": (schema: "CREATE TABLE t (n int)")},
                services: {"api": (database: "db", handlers: [
                    (on: Request("go"), do: [Program(fields: ["x"], emits: ["seen"])]),
                ])},
            ),
            workload: Calls([(to: "api.go", think: "10s", operations_max: 1)]),
            checks: [EndToEnd],
            run: (for: "20s", quiet_tail: "1s"))"#;
        // Twenty long texts exceed the limit. So would the short ones if they were counted twice.
        for (template, short, long, work) in [
            (r#""do":"emit","name":"seen","fields":{"x":"TEXT"}"#, 100, 256, 1_600),
            (r#""do":"sql","id":ID,"text":"SELECT 'TEXT' FROM t""#, 2_000, 3_900, 18_000),
        ] {
            for (bytes, stops) in [(short, false), (long, true)] {
                let effect = |id: usize| {
                    let members = template.replace("TEXT", &format!("{id:x<bytes$}"));
                    format!(r#"{{"task":TASK,{}}}"#, members.replace("ID", &id.to_string()))
                };
                let effects = (0..20).map(effect).collect::<Vec<_>>().join(",");
                let reply = format!(r#"[{effects},{{"do":"end","task":TASK}}]"#);
                let registry = Registry::built_in().with_launcher(Arc::new(Replying(reply)));
                let plan = load(&registry, "limits", &EditedText::new(SCENARIO.to_owned()))
                    .expect("the scenario loads");
                let limit = RunLimit { work, ..LIMIT };
                let [first, second] = [Recording::HashOnly, Recording::Full]
                    .map(|recording| limit.apply(|| plan.runner().run(Seed(1), recording)));
                assert_eq!(
                    first.end.outcome == StopReason::LimitReached,
                    stops,
                    "with {bytes} bytes, reaching the work limit must be {stops}"
                );
                assert_eq!(
                    first.hash, second.hash,
                    "with {bytes} bytes, tracing must not change the run's hash"
                );
            }
        }
    }
}

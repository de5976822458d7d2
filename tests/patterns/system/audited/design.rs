//! A random system: a few stages that pass work on, and the faults that hit them.
//!
//! ```text
//!   trigger ──▶ stage: [read] [guard] [Reply] stamp write output [charge] [call] ──▶ a later stage, a view
//! ```
//!
//! Each run of a stage draws a unique number, its *stamp*, from a lease service that never fails.
//! It stores the stamp with its write, and passes it on. The audit can therefore tell from the
//! fields of a row or an event which writes it came from.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// A system. Settings and faults that the audit need not know are in scenario syntax.
pub(super) struct Design {
    pub(super) databases: Vec<String>,
    pub(super) broker: String,
    pub(super) network: &'static str,
    pub(super) client_attempts: u32,
    pub(super) stages: Vec<Stage>,
    pub(super) omits_syncs: bool,
    /// The trigger and the action of each fault.
    pub(super) faults: Vec<String>,
}

/// A service with one handler. It has its own table, topic and external operation.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent options")]
pub(super) struct Stage {
    pub(super) index: usize,
    pub(super) trigger: Trigger,
    pub(super) database: usize,
    pub(super) write: Option<Write>,
    pub(super) output: Option<Output>,
    pub(super) nesting: Nesting,
    pub(super) success: Success,
    /// Whether it runs once per input.
    pub(super) is_once: bool,
    /// Whether it calls an external API after its output.
    pub(super) charges: bool,
    /// Whether it turns each failure into a success.
    pub(super) ignores_failures: bool,
    pub(super) instances: u32,
    pub(super) consumer: &'static str,
    /// The settings of its connector. Without one, a relay polls its outbox.
    pub(super) connector: Option<&'static str>,
    /// The settings of a view of its events.
    pub(super) view: Option<&'static str>,
    /// The settings of the queue that takes the place of its topic.
    pub(super) queue: Option<&'static str>,
    pub(super) deploy: Option<&'static str>,
    /// Whether each of its charges sends a webhook to the service `hooks`.
    pub(super) has_webhook: bool,
}

/// The input of a stage. The numbers are earlier stages.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Trigger {
    Request,
    /// A request that reads this stage's row with the named action.
    Reading(usize, &'static str),
    Event(usize),
    Call(usize),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Write {
    Insert,
    Upsert,
    /// An upsert of one of two rows that all requests share.
    Contended,
    /// A read and a condition, and then an update that makes the condition false.
    Guarded,
    Saga,
    /// An upsert in SQL.
    Sql,
}

/// The construct around a direct publication.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Nesting {
    None,
    /// It is skipped if the input is a multiple of three.
    If,
    Try,
    /// It sends two parts, which it gets from a query.
    ForEach,
}

/// The relation of a handler's success to its write.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Success {
    AfterWrite,
    /// A `Reply` precedes the write.
    Early,
    /// A `Try` ignores a failure of the write.
    Regardless,
    /// If the input is a multiple of seven, a `Try` in the transaction ignores a unique violation.
    AfterAbort,
    /// As `AfterAbort`, but within a savepoint, which also overwrites the stamp. The write commits.
    AfterSavepoint,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Output {
    Outbox,
    /// A connector captures the table.
    Capture,
    PublishAfter,
    /// An external call, which may refuse, lies between the write and the publication.
    PublishAfterCall,
    /// The publication precedes the write, if there is one.
    PublishFirst,
}

impl Stage {
    pub(super) fn service_name(&self) -> String {
        format!("service{}_", self.index)
    }

    pub(super) fn has_keyed_table(&self) -> bool {
        self.write.is_some_and(|write| !matches!(write, Write::Saga | Write::Sql))
    }

    /// Returns whether the verdict may be unknown, because a run can end before the condition that
    /// guards the stage's publication is evaluated.
    pub(super) fn can_be_undecided(&self) -> bool {
        self.nesting == Nesting::If && self.output == Some(Output::PublishAfterCall)
    }

    pub(super) fn key_column(&self) -> &'static str {
        if self.write == Some(Write::Contended) { "group" } else { "id" }
    }

    /// Returns the name of the field that identifies one write of this stage.
    pub(super) fn stamp_field(&self) -> String {
        format!("stamp{}", self.index)
    }

    /// Returns the name of the field that identifies an input. All retries of the input share its
    /// value.
    pub(super) fn input_field(&self) -> String {
        format!("input{}", self.index)
    }

    /// Returns the name of the field that identifies an event. Duplicates share its value.
    pub(super) fn event_id_field(&self) -> String {
        match self.nesting {
            Nesting::ForEach => format!("part{}", self.index),
            _ => self.write_id_field(),
        }
    }

    /// Returns the name of the field that links an event to the write that produced it.
    pub(super) fn write_id_field(&self) -> String {
        match (self.output, self.write) {
            (Some(Output::Outbox | Output::Capture), _) => self.stamp_field(),
            (Some(Output::PublishFirst), Some(Write::Insert)) => "id".to_owned(),
            _ => self.input_field(),
        }
    }

    pub(super) fn event_names(&self) -> &'static [&'static str] {
        match (self.output, self.write) {
            (None, _) => &[],
            (Some(Output::Capture), Some(Write::Insert)) => &["Inserted"],
            (Some(Output::Capture), Some(Write::Guarded)) => &["Updated"],
            (Some(Output::Capture), _) => &["Inserted", "Updated"],
            _ => &["Done"],
        }
    }
}

impl Design {
    pub(super) fn random(seed: u64) -> Self {
        let random = &mut Random(ChaCha8Rng::seed_from_u64(seed));
        let replicas: Vec<u32> = (0..random.between(1, 2)).map(|_| random.between(1, 3)).collect();
        let broker_replicas = random.pick(&[1, 1, 2, 3]);
        let mut design = Self {
            databases: replicas
                .iter()
                .map(|replicas| random.database_settings(*replicas))
                .collect(),
            broker: random.broker_settings(broker_replicas),
            network: random.pick(&[
                "",
                r#"latency: LogUniform("200us", "20ms")"#,
                r#"loss: "2%", duplication: "2%", replay: "1%""#,
            ]),
            client_attempts: random.pick(&[1, 3]),
            stages: Vec::new(),
            omits_syncs: random.chance(0.15),
            faults: Vec::new(),
        };
        for _ in 0..random.between(1, 3) {
            design.stages.push(random.stage(&design.stages, replicas.len()));
        }
        // A stage consumes only events that have no other consumer.
        for source in 0..design.stages.len() {
            let Stage { output, view, .. } = design.stages[source];
            let has_subscriber = view.is_some() || design.consumers(source).next().is_some();
            if output.is_some() && !has_subscriber {
                let stage = random.stage(&design.stages, replicas.len());
                let (trigger, write, output) = (Trigger::Event(source), None, None);
                let sink = Stage { is_once: false, connector: None, view: None, ..stage };
                design.stages.push(Stage { trigger, write, output, ..sink });
            }
        }
        for source in 0..design.stages.len() {
            let Stage { output, view, .. } = design.stages[source];
            if output != Some(Output::Capture)
                && view.is_none()
                && design.consumers(source).count() == 1
            {
                design.stages[source].queue = random.chance(0.6).then(|| random.queue_settings());
            }
        }
        let databases = replicas.iter().enumerate().map(|(index, it)| (format!("db{index}_"), *it));
        let stores: Vec<_> = databases.chain([("broker".to_owned(), broker_replicas)]).collect();
        for _ in 0..random.between(0, 3) {
            let faults = random.faults(&design, &stores);
            design.faults.extend(faults);
        }
        for index in 0..design.stages.len() {
            random.add_control_flow(&mut design, index);
        }
        design
    }

    /// Returns the stages that consume a stage's events.
    pub(super) fn consumers(&self, source: usize) -> impl Iterator<Item = &Stage> {
        self.stages.iter().filter(move |stage| stage.trigger == Trigger::Event(source))
    }

    /// Returns the names of a stage's handlers: one for each name of an event that it consumes.
    pub(super) fn handler_names(&self, stage: &Stage) -> &'static [&'static str] {
        match stage.trigger {
            Trigger::Event(source) => self.stages[source].event_names(),
            _ => &["run"],
        }
    }
}

struct Random(ChaCha8Rng);

impl Random {
    fn between(&mut self, min: u32, max: u32) -> u32 {
        self.0.random_range(min..=max)
    }

    fn chance(&mut self, probability: f64) -> bool {
        self.0.random_bool(probability)
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.0.random_range(0..choices.len())].clone()
    }

    fn failover_setting(&mut self) -> &'static str {
        self.pick(&[r#"After("300ms")"#, r#"After("300ms")"#, "Never"])
    }

    fn database_settings(&mut self, replicas: u32) -> String {
        let replication = self.pick(&["Asynchronous", "SemiSynchronous", "Synchronous"]);
        let (failover, backup) = (self.failover_setting(), self.between(100, 900));
        let restore = format!(r#"restore: (backup: "{backup}ms", at: "{}ms")"#, backup + 300);
        let other = self.pick(&["", "", "", "slots: Local", r#"degrade_after: "100ms""#, &restore]);
        let standbys = replicas - 1;
        let isolation = self.pick(&["Serial", "Serial", "ReadCommitted"]);
        format!(
            "isolation: {isolation}, standbys: {standbys}, replication: {replication}, failover: {failover}, {other}"
        )
    }

    fn broker_settings(&mut self, replicas: u32) -> String {
        let failover = self.failover_setting();
        let other = self.pick(&[
            "",
            "",
            "acks: Leader",
            "unclean_election: true, min_in_sync: 1",
            "idempotent_producers: false",
            r#"retention: "400ms""#,
            r#"sync_after: "500ms""#,
        ]);
        format!(r#"replicas: {replicas}, failover: {failover}, lag_max: "150ms", {other}"#)
    }

    fn queue_settings(&mut self) -> &'static str {
        self.pick(&[
            r#"visibility_timeout: "600ms", extend: true, retry: Fixed("200ms")"#,
            r#"preset: Sqs, visibility_timeout: "400ms", duplicates: "20%", dead_letters: (after: 3)"#,
            r#"preset: SqsFifo, visibility_timeout: "300ms", deduplication: None, dead_letters: (after: 1)"#,
            r#"preset: RabbitMq, connection_timeout: "300ms", dead_letters: (after: 3)"#,
            r#"preset: Celery, visibility_timeout: "600ms", restore_every: "500ms""#,
            r#"preset: Sidekiq, retry: Fixed("200ms"), scheduler: Poller("200ms"), dead_letters: (after: 3)"#,
        ])
    }

    fn consumer_settings(&mut self) -> &'static str {
        self.pick(&[
            "",
            "",
            "",
            "reset: Latest",
            "dead_letters: (after: 2)",
            "commit: Background, on_revocation: Abandon",
            "on_error: Skip, detects_truncation: false",
            r#"max_poll_interval: "600ms""#,
        ])
    }

    fn trigger(&mut self, earlier: &[Stage]) -> Trigger {
        let mut choices = vec![Trigger::Request];
        for stage in earlier {
            if stage.output.is_some() {
                choices.extend([Trigger::Event(stage.index); 3]);
            }
            if stage.has_keyed_table() {
                choices.push(Trigger::Reading(stage.index, self.pick(&["Read", "ReadStandby"])));
            }
            let is_calling = earlier.iter().any(|it| it.trigger == Trigger::Call(stage.index));
            if stage.write.is_some() && !is_calling {
                choices.extend([Trigger::Call(stage.index); 2]);
            }
        }
        self.pick(&choices)
    }

    fn stage(&mut self, earlier: &[Stage], databases: usize) -> Stage {
        use {Output::*, Write::*};
        let write = self.pick(&[Insert, Insert, Upsert, Contended, Guarded, Saga]);
        let write = self.chance(0.93).then_some(write);
        let output = match write {
            None => PublishFirst,
            Some(Saga) => self.pick(&[Outbox, PublishAfter, PublishFirst]),
            Some(_) => self.pick(&[Outbox, Capture, PublishAfter, PublishAfterCall, PublishFirst]),
        };
        let output = self.chance(0.85).then_some(output);
        let has_connector = output == Some(Capture) || output == Some(Outbox) && self.chance(0.5);
        let connector = self.pick(&["on_gap: Snapshot", "on_gap: Skip", "on_gap: Stop"]);
        // The table defines the contents of a view if each event has the version of its row.
        let mirrors_table =
            write != Some(Saga) && matches!(output, Some(Outbox | Capture | PublishAfter));
        let view = self.pick(&[
            "",
            "ordering: Arrival",
            "on_snapshot: Rebuild",
            r#"rebuild_at: "1200ms""#,
        ]);
        Stage {
            index: earlier.len(),
            trigger: self.trigger(earlier),
            database: self.0.random_range(0..databases),
            write,
            output,
            nesting: Nesting::None,
            success: Success::AfterWrite,
            is_once: write.is_some() && self.chance(0.4),
            charges: self.chance(0.4),
            ignores_failures: self.chance(0.15),
            instances: self.pick(&[1, 1, 2]),
            consumer: self.consumer_settings(),
            connector: has_connector.then_some(connector),
            view: (mirrors_table && self.chance(0.6)).then_some(view),
            queue: None,
            deploy: self.chance(0.2).then(|| self.pick(&["graceful: true", "graceful: false"])),
            has_webhook: self.chance(0.3),
        }
    }

    /// Rewrites a stage with SQL and control flow, if the audit can still derive its required
    /// events.
    fn add_control_flow(&mut self, design: &mut Design, index: usize) {
        use Output::*;
        let triggers: Vec<Trigger> = design.stages.iter().map(|stage| stage.trigger).collect();
        let is_read =
            |trigger: &Trigger| matches!(trigger, Trigger::Reading(of, _) if *of == index);
        let stage = &mut design.stages[index];
        if matches!(stage.write, Some(Write::Insert | Write::Upsert))
            && stage.output != Some(Capture)
            && stage.view.is_none()
            && !triggers.iter().any(is_read)
            && self.chance(0.7)
        {
            stage.write = Some(Write::Sql);
        }
        let is_sql = stage.write == Some(Write::Sql);
        let is_direct =
            matches!(stage.output, Some(PublishAfter | PublishAfterCall | PublishFirst));
        if is_direct && stage.view.is_none() {
            let last = if is_sql { Nesting::ForEach } else { Nesting::None };
            stage.nesting = self.pick(&[Nesting::If, Nesting::If, Nesting::Try, last, last, last]);
        }
        // A stamp whose write has failed must not reach an effect.
        let is_last = !is_direct
            && !stage.charges
            && !matches!(stage.trigger, Trigger::Call(_))
            && !triggers.contains(&Trigger::Call(index));
        let mut choices = vec![Success::AfterWrite, Success::Early];
        choices.extend(is_last.then_some(Success::Regardless));
        choices.extend(is_sql.then_some(Success::AfterSavepoint));
        choices.extend((is_last && is_sql).then_some(Success::AfterAbort));
        if matches!(stage.write, Some(Write::Upsert | Write::Contended | Write::Sql)) {
            stage.success = self.pick(&choices);
        }
        if (stage.nesting != Nesting::None || stage.success == Success::Early) && self.chance(0.5) {
            let (service, nth) = (stage.service_name(), self.between(2, 12));
            let event = if is_sql && self.chance(0.5) { "Rows" } else { "Response" };
            design.faults.push(format!(
                r#"when: Before(event: Deliver("{event}"), node: "{service}1", nth: {nth}), do: Crash(node: Node("{service}1"), down: "20ms")"#
            ));
        }
    }

    /// Returns the faults of one incident. `stores` has the name and size of each replica group.
    fn faults(&mut self, design: &Design, stores: &[(String, u32)]) -> Vec<String> {
        let (store, replicas) = self.pick(stores);
        let stage = &design.stages[self.0.random_range(0..design.stages.len())];
        let (primary, service) = (format!("{store}1"), format!("{}1", stage.service_name()));
        let mut nodes = vec![primary.clone(), primary.clone(), service.clone()];
        nodes.push(format!("{store}{replicas}"));
        nodes.extend(stage.view.map(|_| format!("view{}_1", stage.index)));
        nodes.extend(stage.connector.map(|_| format!("connector{}_1", stage.index)));
        nodes.extend(stage.queue.map(|_| format!("topic{}1", stage.index)));
        nodes.extend(stage.has_webhook.then(|| "hooks1".to_owned()));
        let has_monitor = |settings: &String| settings.contains("After");
        let mut groups = design.databases.iter().chain([&design.broker]).zip(stores);
        if groups.any(|(settings, (_, replicas))| *replicas > 1 && has_monitor(settings)) {
            nodes.push("monitor".to_owned());
        }
        let (node, start) = (self.pick(&nodes), self.between(0, 800));
        let (first, then) = (format!(r#"At("{start}ms")"#), format!(r#"At("{}ms")"#, start + 300));
        let down = self.pick(&[r#""20ms""#, r#""100ms..900ms""#]);
        let crash = |node: &str, how: &str| format!(r#"Crash(node: Node("{node}"), down: {how})"#);
        let fault = |when: &str, action: &str| format!("when: {when}, do: {action}");
        match self.between(0, 9) {
            0 => vec![fault(&then, &crash(&node, down))],
            1 => vec![fault(&then, &crash(&node, r#""forever""#))],
            2 => vec![fault(&then, &crash(&node, &format!("{down}, disk: Wipe")))],
            3 => vec![fault(&then, &format!(r#"Pause(node: Node("{node}"), for: "100ms..1s")"#))],
            4 | 5 => vec![
                fault(&first, &format!(r#"BadDisk(node: Node("{node}"), how: Lies, for: "1s")"#)),
                fault(&then, &crash(&node, down)),
            ],
            6 if replicas > 1 => {
                let groups = format!(r#"[Nodes(["{primary}"]), Nodes(["{store}{replicas}"])]"#);
                let cut = format!(r#"Cut(groups: {groups}, for: "800ms")"#);
                let down = self.pick(&[r#""900ms""#, r#""forever""#]);
                vec![fault(&first, &cut), fault(&then, &crash(&primary, down))]
            }
            7 => {
                let node = self.pick(&[service.as_str(), "api1", "api1"]);
                vec![fault(&first, &crash(node, r#""forever""#))]
            }
            _ => {
                let nth = self.between(1, 12);
                let when =
                    format!(r#"Before(event: Deliver("Response"), node: "{service}", nth: {nth})"#);
                vec![fault(&when, &crash(&service, down))]
            }
        }
    }
}

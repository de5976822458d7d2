//! Writes a design as a scenario.
//!
//! ```text
//!   stage N ──▶ serviceN_ · tableN · topicN · connectorN_ · viewN_ · api.chargeN
//! ```
//!
//! Clients send a few requests in the first second, and faults end after two.

use super::design::{Design, Nesting, Output, Stage, Success, Trigger, Write};

/// Concatenates the text that `render` returns for each stage, with `#` replaced by the stage's
/// index.
fn concat_per_stage(design: &Design, render: impl Fn(&Stage) -> Option<String>) -> String {
    let numbered = |stage: &Stage| Some(render(stage)?.replace('#', &stage.index.to_string()));
    design.stages.iter().filter_map(numbered).collect()
}

/// Renders a generated system design as the text of a scenario file.
pub(super) fn text(design: &Design) -> String {
    let Design { broker, network, client_attempts, .. } = design;
    let databases: String = (design.databases.iter().enumerate())
        .map(|(index, settings)| {
            let tables = concat_per_stage(design, |stage| {
                table_definition(stage).filter(|_| stage.database == index)
            });
            let schema = schema_setting(design, index);
            format!("\n  \"db{index}_\": (tables: {{{tables}}}, {schema} {settings}),")
        })
        .collect();
    let topics = concat_per_stage(design, |stage| {
        stage
            .output
            .filter(|_| stage.queue.is_none())
            .map(|_| format!(r#""topic#": (partitions: 2, key: "{}"),"#, stage.key_column()))
    });
    let queues =
        concat_per_stage(design, |stage| Some(format!(r#""topic#": ({}),"#, stage.queue?)));
    let connectors = concat_per_stage(design, connector_definition);
    let views = concat_per_stage(design, |stage| {
        let (key, other) = (stage.key_column(), stage.view?);
        Some(format!(r#""view#_": (store: KeyValue, from: "topic#", key: "{key}", {other}),"#))
    });
    let operations = concat_per_stage(design, |stage| {
        let webhook = r#"webhook: (to: "hooks.paid", delay: LogUniform("1ms", "200ms"), calls: (timeout: "200ms"))"#;
        Some(format!(
            r#""charge#": (refuses: "15%", {}),"#,
            if stage.has_webhook { webhook } else { "" }
        ))
    });
    let services = concat_per_stage(design, |stage| Some(service_definition(design, stage)));
    let calls = concat_per_stage(design, workload_calls);
    let faults: String = (design.faults.iter().enumerate())
        .map(|(index, fault)| format!("\n  (id: \"fault{index}\", {fault}),"))
        .collect();
    let ablate = if design.omits_syncs { r#""Force""# } else { "" };
    format!(
        r#"Scenario(title: "Audited", protocol: System(
 databases: {{{databases}}},
 brokers: {{"broker": (topics: {{{topics}}}, {broker})}},
 queues: {{{queues}}}, connectors: {{{connectors}}}, views: {{{views}}},
 externals: {{"api": (operations: {{{operations}}})}}, leases: {{"stamps": (key: "counter", ttl: "1ms")}},
 services: {{{services}
  "hooks": (handlers: [(on: Request("paid"), do: [Compute(Fixed("20ms"))])])}}),
 workload: Calls([{calls}]),
 clients: (timeout: "250ms", retry: Fixed("50ms"), attempts_max: {client_attempts}), network: ({network}),
 ablate: [{ablate}], budget: Unlimited, faults: [{faults}],
 checks: [EndToEnd], run: (for: "8s", quiet_tail: "6s"))"#
    )
}

fn table_definition(stage: &Stage) -> Option<String> {
    let initial =
        if stage.write == Some(Write::Guarded) { r#"initial: {"state": "new"}"# } else { "" };
    stage
        .has_keyed_table()
        .then(|| format!(r#""table#": (key: "{}", {initial}),"#, stage.key_column()))
}

fn schema_setting(design: &Design, database: usize) -> String {
    let tables = concat_per_stage(design, |stage| {
        (stage.write == Some(Write::Sql) && stage.database == database).then(|| {
            "CREATE TABLE table# (id bigint PRIMARY KEY, input# bigint, stamp# bigint); \
             CREATE TABLE taken# (id int PRIMARY KEY); INSERT INTO taken# VALUES (1);"
                .to_owned()
        })
    });
    if tables.is_empty() { tables } else { format!(r#"schema: "{tables}","#) }
}

fn connector_definition(stage: &Stage) -> Option<String> {
    let tables = if stage.output == Some(Output::Capture) { r#""table#": "topic#""# } else { "" };
    Some(format!(
        r#""connector#_": (tables: {{{tables}}}, offset_flush: "200ms", {}),"#,
        stage.connector?
    ))
}

fn workload_calls(stage: &Stage) -> Option<String> {
    let period = match stage.trigger {
        Trigger::Request => r#"until: "1300ms""#,
        Trigger::Reading(..) => r#"from: "400ms", until: "1500ms""#,
        Trigger::Event(_) | Trigger::Call(_) => return None,
    };
    let fields = r#"{"id": Sequence, "group": Between(1, 2)}"#;
    Some(format!(
        r#"(to: "service#_.run", rate: "6/s", {period}, repeats: "15%", fields: {fields}),"#
    ))
}

fn service_definition(design: &Design, stage: &Stage) -> String {
    let Stage { instances, database, consumer, .. } = stage;
    let outbox = match (stage.output, stage.connector) {
        (Some(Output::Outbox), Some(_)) => r#"outbox: Connector("connector#_"),"#,
        (Some(Output::Outbox), None) => r#"outbox: Polling("50ms"),"#,
        _ => "",
    };
    let once = if stage.is_once { r#"once_per: "input#","# } else { "" };
    let reply = if stage.ignores_failures { "Reply" } else { "" };
    let deploy =
        stage.deploy.map(|how| format!(r#"deploy: (at: "400ms", every: "500ms", {how}),"#));
    let deploy = deploy.unwrap_or_default();
    let has_pool = stage.write == Some(Write::Sql) && *instances == 2;
    let pool = if has_pool { r#"pool: (size: 1, timeout: "300ms"),"# } else { "" };
    let redelivery = if consumer.contains("Skip") { "" } else { r#"redelivery: "200ms","# };
    let actions = handler_actions(design, stage).join(", ");
    let handler = |name: &&str| {
        let trigger = match stage.trigger {
            Trigger::Event(source) if design.stages[source].queue.is_some() => {
                format!(r#"Job("topic{source}", "{name}")"#)
            }
            Trigger::Event(source) => format!(r#"Event("topic{source}", "{name}")"#),
            _ => format!(r#"Request("{name}")"#),
        };
        format!(
            "\n   (on: {trigger}, {once} do: [{actions}], on_failure: [Emit(\"failed#\"), {reply}]),"
        )
    };
    let handlers: String = design.handler_names(stage).iter().map(handler).collect();
    format!(
        r#"
  "service#_": (instances: {instances}, database: "db{database}_", {outbox} {deploy} {pool} resume_sagas_after: "900ms",
   calls: (timeout: "200ms", attempts_max: 2), consumer: (session_timeout: "900ms", {redelivery} {consumer}), handlers: [{handlers}]),"#
    )
}

fn handler_actions(design: &Design, stage: &Stage) -> Vec<String> {
    let input = match stage.trigger {
        Trigger::Request | Trigger::Reading(..) => "request".to_owned(),
        Trigger::Event(source) => design.stages[source].event_id_field(),
        Trigger::Call(source) => design.stages[source].stamp_field(),
    };
    let mut actions = vec![format!(r#"Set({{"input#": "${input}", "counter": #}})"#)];
    if let Trigger::Reading(source, read) = stage.trigger {
        actions.push(format!(r#"{read}("table{source}")"#));
    }
    let publish = match stage.queue {
        Some(_) => r#"Enqueue(queue: "topic#", job: "Done"), Emit("sent#")"#,
        None => r#"Publish("topic#", "Done"), Emit("sent#")"#,
    };
    let publish = &match stage.nesting {
        Nesting::None => publish.to_owned(),
        Nesting::If => format!(r#"If(when: "$input# % 3 <> 0", then: [{publish}])"#),
        Nesting::Try => {
            format!(r#"Try(attempts: 2, do: [{publish}], on_failure: [Fail("unsent")])"#)
        }
        Nesting::ForEach => format!(
            r#"ForEach(rows: "SELECT n FROM generate_series(0, 1) AS n", do: [Let({{"part#": "$input# * 2 + $n"}}), {publish}])"#
        ),
    };
    let charge = r#"Call(to: "api.charge#")"#;
    let mut add = |is_included: bool, action: &str| {
        actions.extend(is_included.then(|| action.to_owned()));
    };
    let guard = r#"Read("table#"), Require(field: "state", is: Is("new"))"#;
    add(stage.write == Some(Write::Guarded), guard);
    add(stage.output == Some(Output::PublishFirst), publish);
    if let Some(write) = stage.write {
        add(stage.success == Success::Early, "Reply");
        add(true, r#"Acquire("stamps"), Set({"stamp#": "$token"})"#);
        add(true, &transaction_action(design, stage, write));
    }
    add(stage.output == Some(Output::PublishAfterCall), charge);
    add(matches!(stage.output, Some(Output::PublishAfter | Output::PublishAfterCall)), publish);
    add(stage.charges, charge);
    for callee in design.stages.iter().filter(|other| other.trigger == Trigger::Call(stage.index)) {
        add(true, &format!(r#"Call(to: "{}.run")"#, callee.service_name()));
    }
    actions
}

/// Returns the names of the write-id fields that this pipeline stage receives from earlier stages.
fn inherited_stamps(design: &Design, stage: &Stage) -> Vec<String> {
    let (source, has_stamp) = match stage.trigger {
        Trigger::Request => return Vec::new(),
        Trigger::Reading(source, _) | Trigger::Call(source) => (&design.stages[source], true),
        Trigger::Event(source) => {
            let source = &design.stages[source];
            (source, source.output != Some(Output::PublishFirst))
        }
    };
    inherited_stamps(design, source)
        .into_iter()
        .chain(has_stamp.then(|| source.stamp_field()))
        .collect()
}

fn transaction_action(design: &Design, stage: &Stage, write: Write) -> String {
    let other_key = if stage.key_column() == "id" { "group" } else { "id" };
    let columns = inherited_stamps(design, stage).into_iter();
    let columns = columns.chain([stage.stamp_field(), other_key.to_owned()]);
    let columns: String = columns.map(|column| format!(r#""{column}": "${column}", "#)).collect();
    let write = match write {
        Write::Insert => format!(r#"Insert("table#", {{{columns}}})"#),
        Write::Upsert | Write::Contended => format!(r#"Upsert("table#", {{{columns}}})"#),
        Write::Guarded => format!(r#"Update("table#", {{{columns}"state": "done"}})"#),
        Write::Saga => r#"Saga(steps: [(call: "api.charge#"), (call: "api.charge#")])"#.to_owned(),
        Write::Sql => r#"Sql("INSERT INTO table# VALUES ($id, $input#, $stamp#) ON CONFLICT (id) DO UPDATE SET input# = $input#, stamp# = $stamp#")"#.to_owned(),
    };
    let outbox = (stage.output == Some(Output::Outbox)).then_some(r#", Outbox("topic#", "Done")"#);
    let abort = (stage.success == Success::AfterAbort).then_some(
        r#", If(when: "$input# % 7 = 0", then: [Try(do: [Sql("INSERT INTO taken# VALUES (1)")])])"#,
    );
    let savepoint = (stage.success == Success::AfterSavepoint).then_some(
        r#", If(when: "$input# % 7 = 0", then: [Try(do: [Transaction([
            Sql("UPDATE table# SET stamp# = 0 WHERE id = $id"), Sql("INSERT INTO taken# VALUES (1)")])])])"#,
    );
    let rest: String = outbox.into_iter().chain(abort).chain(savepoint).collect();
    let write = if rest.is_empty() { write } else { format!("Transaction([{write}{rest}])") };
    if stage.success == Success::Regardless { format!("Try(do: [{write}])") } else { write }
}

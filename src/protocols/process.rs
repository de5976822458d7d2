//! `Process`: nodes that run in the user's own program, in any language.
//!
//! ```text
//!   engine                     Process                       the program
//!     ├─ boot ───────────────────▶├─ {"on":"boot","log":…} ──────▶│
//!     ├─ request, message, timer ▶├─ {"on":"message",…} ─────────▶│
//!     │◀──── effects, in order ───┤◀─ [{"do":"force",…},{"do":"send",…}]
//! ```
//!
//! The program has no clock, network, disk or entropy of its own, so its runs replay and shrink
//! like those of a built-in protocol. It declares its labels, steps and events when it starts. The
//! book's page on the program interface specifies every line.
//!
//! Limits: `explore` is not supported, because a program's states cannot be compared.

mod effects;
mod files;
mod manifest;
mod payload;
mod requests;
mod settings;

use crate::{
    base::settings::Described as _,
    engine::api::{
        context,
        declarations::LoadContext,
        protocol::{self, Protocol, StepInfo},
    },
    protocols::{
        blocks::program::{Call, Instance, json::quote},
        prelude::*,
    },
};
use payload::{Message, Record, Timer};
use serde::Serialize;
use serde_json::{Value, json};
use settings::Config;
use std::fmt;

type Ctx<'a> = context::Ctx<'a, Process>;

/// An index into the steps that the program declares.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step(u16);

impl protocol::Step for Step {
    const ALL: &'static [StepInfo] = &[];

    fn index(self) -> usize {
        self.0.into()
    }
}

/// A node of the user's program.
#[derive(Clone, Default, Serialize)]
pub(crate) struct Process {
    /// The recovered log, until the boot passes it to the program.
    log: Vec<Record>,
    instance: Option<Instance>,
    /// They follow from the instance's inputs.
    #[serde(skip_serializing)]
    files: files::OpenFiles,
}

/// Shows the fields that the program reports.
#[expect(clippy::missing_fields_in_debug, reason = "the log is empty after the boot")]
impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct(Self::NAME);
        self.instance.iter().for_each(|instance| instance.inspect(&mut fields));
        fields.finish()
    }
}

impl Protocol for Process {
    const NAME: &'static str = "Process";
    const SUMMARY: &'static str = "your own nodes, in the program that `--program` names";
    const EXAMPLE_WORKLOAD: &'static str = r#"Registers(rate: "20/s", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Linearizable";
    const UNDERSTANDS: &'static [RequestKind] = requests::SUPPORTED;
    const NEEDS_PROGRAM: bool = true;

    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn settings() -> Option<SettingsSchema> {
        Some(settings::Settings::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.settings.validate()
    }

    fn bind(config: &Config, context: &mut LoadContext<'_>) -> Option<Config> {
        config.bind(context)
    }

    fn declarations(config: &Config) -> Declarations {
        config.bound.as_ref().map_or_else(Declarations::default, |one| one.manifest.declarations())
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.settings.topology()
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let me = ctx.me();
        let bound = config.bound();
        let log = std::mem::take(&mut self.log);
        let NodeSpec { name, role, .. } = &bound.nodes[usize::from(me.0)];
        let steps = (0..).zip(&bound.manifest.steps).filter(|(index, _)| ctx.is_ablated(*index));
        let ablated: Value = steps.map(|(_, step)| step.name).collect();
        let log: Vec<String> =
            log.iter().map(|record| format!("{{{}}}", record.members())).collect();
        let members = format!(
            r#","name":"{name}","role":"{role}","incarnation":{},"seed":{},{},"ablated":{ablated},"log":[{}]"#,
            ctx.incarnation(),
            ctx.rng("seed", Topic::NONE).next_u64() >> 32,
            bound.cluster_members,
            log.join(","),
        );
        self.instance = Some(Instance::new(&bound.program));
        self.call(
            ctx,
            &Call { on: "boot", members: &members, description: format_args!("its boot") },
        );
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let (name, body) = requests::describe(op, operation, ctx);
        let client = ctx.asked_by(op);
        let kind = quote(&name);
        let members = format!(r#","op":{},"client":"{client}","type":{kind},"body":{body}"#, op.0);
        self.call(
            ctx,
            &Call {
                on: "request",
                members: &members,
                description: format_args!("the request `{name}` from {client}"),
            },
        );
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        let from = &ctx.config().bound().nodes[usize::from(from.0)].name;
        let members =
            format!(r#","from":"{from}",{},"topic":{}"#, message.members(), message.extra);
        self.call(
            ctx,
            &Call {
                on: "message",
                members: &members,
                description: format_args!("the message `{}` from {from}", message.name),
            },
        );
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let members = format!(r#","type":"{}","id":{}"#, timer.name, timer.id);
        self.call(
            ctx,
            &Call {
                on: "timer",
                members: &members,
                description: format_args!("the timer `{}`", timer.name),
            },
        );
    }

    fn apply(&mut self, record: Logged<Record>) {
        self.log.push(record.into_inner());
    }

    fn facts(record: &Record, facts: &mut Facts) {
        record.extra.iter().for_each(|event| event.emit(facts));
    }

    fn topic(message: &Message) -> Topic {
        Topic(message.extra)
    }
}

impl Process {
    /// Runs a handler of the program, which pauses at each call to the disk until it has the result.
    fn call(&mut self, ctx: &mut Ctx<'_>, call: &Call<'_>) {
        let mut result = self.exchange(ctx, call);
        while let Some(members) = result {
            result = self.exchange(ctx, &Call { on: "result", members: &members, ..*call });
        }
    }

    /// Sends an input and performs its effects. Returns the result if they end with a call to the disk.
    fn exchange(&mut self, ctx: &mut Ctx<'_>, call: &Call<'_>) -> Option<String> {
        let instance = self.instance.as_mut().expect("a node's first event is its boot");
        let mut result = None;
        instance.call(ctx, call, &mut |ctx, name, effect| match name {
            _ if result.is_some() => {
                Err("a `file` effect must be the last of its reply".to_owned())
            }
            "file" => self.files.call(ctx, effect).map(|members| result = Some(members)),
            _ => effects::perform(ctx, name, effect),
        });
        if result.is_some() {
            instance.continue_event();
        }
        result
    }
}

fn scalar_json(value: Scalar) -> Value {
    match value {
        Scalar::Int(number) => json!(number),
        Scalar::Bool(truth) => json!(truth),
        other => json!(other.to_string()),
    }
}

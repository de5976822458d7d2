//! Runs the action `Program`: a handler's code in the user's program.
//!
//! ```text
//!   Program ── start ──▶ the program ── read │ commit │ call │ … ──▶ a request (`requests.rs`)
//!                             ▲──────────────── result ◀───────────────────┘
//!   next action ◀── end ──────┘
//! ```
//!
//! The handler keeps its worker from `start` to `end`, and may have several requests in flight. The
//! commits that it depends on are tracked here, so the program never sees them. Each boot of a
//! service instance is one instance in the program. SQL is in `sql.rs` and `sockets.rs`, and code that runs without a
//! worker in `background.rs`.

mod accesses;
mod background;
mod redis;
mod requests;
mod sockets;
mod sql;
mod values;

use super::{
    Origin, Service, Waiter, access_log, actions::Task, emit, item_uses::ItemUses,
    leases::schedule_renewal, notes,
};
use crate::{
    base::{
        playground_module::not_in_playground, run_limit::with_text_steps, text::sanitize::sanitize,
    },
    engine::observe::work::Work,
    protocols::{
        blocks::program::{
            Call, Instance, application_boot,
            json::{Object, quote, unknown},
            run_number,
        },
        system::{
            components::{
                Ctx,
                director::{self, Parked},
                model,
            },
            model::{
                messages::{Response, Timer},
                values::{Context, REQUEST, Reason, VERSION, id_of, topic_of},
            },
            prelude::*,
            settings::{Acknowledge, Version},
        },
    },
};
use background::Background;
use requests::{Decoder, RequestKind};
use serde::Serialize;
use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
};
pub(crate) use values::intern;
use values::{fields_json, find, reason_named};

/// The effects that belong to a running handler.
const TASK_EFFECTS: &str = "read commit publish enqueue call cache lease query sql sql_commit \
                            sql_rollback emit step reply end access sleep abandon";
/// The longest delay of a timer: 100 years, which keeps deadlines within 64 bits of nanoseconds.
const DELAY_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// A service instance's side of the program.
#[derive(Clone, Default, Serialize)]
pub(super) struct ProgramHost {
    /// `None` before the boot, and while it handles an input.
    instance: Option<Instance>,
    /// The inputs that wait until the current one has been handled.
    inputs: VecDeque<Input>,
    /// The index into the model's programs, for each task that is in its `Program` action.
    running: BTreeMap<u64, usize>,
    /// The requests in flight, by the program's id.
    open: BTreeMap<u64, OpenRequest>,
    /// The `Boot` handlers and the tasks that have ended. `instance` stands in for them in a digest.
    #[serde(skip_serializing)]
    background: BTreeMap<u64, Background>,
    #[serde(skip_serializing_if = "sql::Sessions::is_empty")]
    sessions: sql::Sessions,
    /// The connections of an application, by its number for them.
    #[serde(skip_serializing)]
    sockets: BTreeMap<u64, sockets::Socket>,
    /// Its connections to Redis, by an id that no other boot uses.
    #[serde(skip_serializing)]
    redis: BTreeMap<u64, redis::Connection>,
}

/// Shows the variables that the program reports.
impl fmt::Debug for ProgramHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Program");
        self.instance.iter().for_each(|instance| instance.inspect(&mut fields));
        fields.finish_non_exhaustive()
    }
}

/// The owned form of a [`Call`].
#[derive(Clone, Serialize)]
pub(crate) struct Input {
    on: &'static str,
    members: String,
    description: String,
}

#[derive(Clone, Copy, Serialize)]
struct OpenRequest {
    task: u64,
    handler: Symbol,
    kind: RequestKind,
}

impl Service {
    fn host(&mut self) -> &mut ProgramHost {
        not_in_playground();
        self.program.get_or_insert_default()
    }

    fn queue_input(&mut self, on: &'static str, members: String, description: String) {
        self.push_input(Input { on, members, description });
    }

    pub(super) fn push_input(&mut self, input: Input) {
        self.host().inputs.push_back(input);
    }

    /// Queues the answer to a request of a task, unless a schedule holds that. `content` is the part
    /// of the input that a repeated request gets again.
    fn queue_answer(
        &mut self,
        task: u64,
        input: Input,
        content: &str,
        has_committed: bool,
        ctx: &mut Ctx<'_>,
    ) {
        if !ctx.is_scheduled() {
            return self.push_input(input);
        }
        let digest = id_of(&content);
        if let Some(input) =
            self.hold_answer(task, Parked::Program(input), digest, has_committed, ctx)
        {
            self.proceed(task, input, ctx);
        }
    }

    /// Queues the start of a handler's code. The first one boots the program's instance.
    pub(super) fn start_program(&mut self, id: u64, task: &Task, index: usize, ctx: &mut Ctx<'_>) {
        // An application compares this with its task's own setting.
        let more = match task.origin.filter(|_| model(ctx).has_application) {
            Some(Origin::Job(fetcher, ..)) => {
                let queue = &model(ctx).queues[self.model(ctx).queues[usize::from(fetcher)].queue];
                format!(r#","acknowledged":{}"#, queue.settings.acknowledge == Acknowledge::Before)
            }
            _ => String::new(),
        };
        self.queue_start(id, &task.context, index, &more, ctx);
        self.host().running.insert(id, index);
    }

    /// `more` has further members of the input, each preceded by a comma.
    fn queue_start(
        &mut self,
        id: u64,
        context: &Context,
        index: usize,
        more: &str,
        ctx: &mut Ctx<'_>,
    ) {
        let model = model(ctx);
        if self.program.is_none() {
            let name = &model.nodes[usize::from(ctx.me().0)].0.name;
            let service = self.model(ctx).name;
            let keys = model.tables.iter().map(|(&name, table)| (name, Scalar::Text(table.key)));
            let is_new = self.process.version == Version::New;
            let version = if is_new { r#","version":"New""# } else { "" };
            let clocks = match model.has_application {
                true => application_members(ctx),
                false if model.schema_tables.is_empty() => String::new(),
                false => clock_member(ctx),
            };
            let members = format!(
                r#","name":"{name}","role":"{service}","incarnation":{},"seed":{},"keys":{}{version}{clocks}"#,
                ctx.incarnation(),
                ctx.rng("seed", Topic::NONE).next_u64() >> 32,
                fields_json(&keys.collect()),
            );
            self.queue_input("boot", members, "its boot".to_owned());
        }
        let handler = model.programs[index].handler;
        let fields = fields_json(&context.fields);
        let members = format!(r#","task":{id},"handler":"{handler}","fields":{fields}{more}"#);
        self.queue_input("start", members, format!("`{handler}` {context:?}"));
    }

    pub(super) fn on_sleep_elapsed(&mut self, id: u64) {
        self.queue_input("timer", format!(r#","type":"sleep","id":{id}"#), "a timer".to_owned());
    }

    /// Passes one queued input to the program and performs its effects. Returns false if none
    /// waits, or if the run has reached its limit on work.
    pub(super) fn advance_program(&mut self, ctx: &mut Ctx<'_>) -> bool {
        let Some(Input { on, members, description }) =
            self.program.as_mut().and_then(|host| host.inputs.pop_front())
        else {
            return false;
        };
        not_in_playground();
        let link = model(ctx).program.as_ref().expect("the program starts when the scenario loads");
        let mut instance = self.host().instance.take().unwrap_or_else(|| Instance::new(link));
        instance.call(
            ctx,
            &Call { on, members: &members, description: format_args!("{description}") },
            &mut |ctx, name, effect| self.perform_effect(name, effect, ctx),
        );
        self.host().instance = Some(instance);
        // The effects have counted their own work; this only checks the limit.
        ctx.spend(0)
    }

    fn perform_effect(
        &mut self,
        name: &str,
        effect: &mut Object<'_>,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), String> {
        if let "set_timer" | "cancel_timer" = name {
            return change_timer(name, effect, ctx);
        }
        if let ("database_send" | "database_close", true) = (name, model(ctx).has_application) {
            return self.use_socket(name, effect, ctx);
        }
        if let ("redis_send" | "redis_close", true) = (name, model(ctx).has_application) {
            return self.use_redis(name, effect, ctx);
        }
        if TASK_EFFECTS.split(' ').all(|known| known != name) {
            let others = ["set_timer", "cancel_timer", "print", "fail"];
            return Err(unknown("effect", name, TASK_EFFECTS.split(' ').chain(others)));
        }
        let id: u64 = effect.required("task")?;
        let running = self.host().running.get(&id).copied();
        let index = running.map_or_else(|| self.host().admit_background(id, name, ctx), Ok)?;
        let program = &model(ctx).programs[index];
        let context = self.task(id).context.clone();
        let decoder = Decoder { model: model(ctx), program, context };
        match name {
            "emit" => {
                let emits = program.emits.iter().map(|&name| (name, name));
                let event = find(effect, "name", "event", emits, "the `emits` of `Program`")?;
                let fields = ctx.spend_on_texts(|| decoder.handler_fields(effect))?;
                emit(event, &fields, ctx);
            }
            "step" => {
                let steps = program.steps.0.iter().copied();
                ctx.step_at(find(effect, "name", "step", steps, "the `steps` of `Program`")?);
            }
            "reply" => {
                let mut task = self.tasks.remove(&id).expect("a running task holds a worker");
                task.context.fields = ctx.spend_on_texts(|| decoder.handler_fields(effect))?;
                self.conclude(&mut task, Ok(()), ctx);
                self.tasks.insert(id, task);
            }
            "end" => {
                self.task(id).context.fields =
                    ctx.spend_on_texts(|| decoder.handler_fields(effect))?;
                let reason = effect.optional::<String>("reason")?;
                let has_raised = effect.optional("raised")? == Some(true);
                // An application may refuse with any text.
                let named = |name| match reason_named(name) {
                    _ if has_raised => intern(name).map(Reason::Exception),
                    Err(_) if decoder.model.has_application => intern(name).map(Reason::Refusal),
                    known => known,
                };
                let failure = ctx.spend_on_texts(|| reason.as_deref().map(named)).transpose()?;
                if running.is_some() {
                    self.end_program(id, index, failure, ctx);
                } else {
                    self.end_boot_handler(id, failure, ctx);
                }
            }
            "access" => self.note_access(id, effect, ctx)?,
            "abandon" => {
                let timeout = Response::Failed(Reason::Timeout);
                self.on_program_response(effect.required("id")?, &timeout, ctx);
            }
            "sleep" => Self::note_sleep(id, effect, ctx)?,
            "sql" | "sql_commit" | "sql_rollback" => {
                self.send_sql(id, name, &decoder, effect, ctx)?;
            }
            "call" | "enqueue" if model(ctx).has_application => {
                if let Some(timeout) = effect.optional("timeout")? {
                    director::limit_holds(Duration::from_nanos(timeout), ctx);
                }
                self.mark_step(id, if name == "call" { "Call" } else { "Enqueue" }, ctx);
                self.send_request(id, name, &decoder, effect, ctx)?;
            }
            _ => self.send_request(id, name, &decoder, effect, ctx)?,
        }
        Ok(())
    }

    fn task(&mut self, id: u64) -> &mut Task {
        let host = self.program.as_mut().expect("the program has started a task");
        if host.running.contains_key(&id) {
            self.tasks.get_mut(&id).expect("a running task holds a worker")
        } else {
            &mut host.background.get_mut(&id).expect("an ended task is kept").task
        }
    }

    fn end_program(&mut self, id: u64, index: usize, failure: Option<Reason>, ctx: &mut Ctx<'_>) {
        let is_writing = self.host().open.values().any(|it| it.task == id && it.kind.may_write());
        let task = self.task(id);
        task.has_effects |= is_writing;
        let ended = Background::ended(index, task);
        self.host().running.remove(&id);
        self.host().background.insert(id, ended);
        self.resume_at_once(id, failure.map_or(Response::Ok, Response::Refused), ctx);
    }

    fn send_request(
        &mut self,
        task: u64,
        name: &str,
        decoder: &Decoder<'_>,
        effect: &mut Object<'_>,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), String> {
        let id: u64 = effect.required("id")?;
        // `request` needs `ctx`, which `spend_on_texts` would borrow.
        let serial = self.client.next_id();
        let (decoded, steps) = with_text_steps(|| decoder.request(name, effect, serial, ctx));
        ctx.spend(steps);
        let (kind, route, request) = decoded?;
        self.open_request(id, OpenRequest { task, handler: decoder.program.handler, kind })?;
        if let RequestKind::Acquire(service, _) = kind {
            self.host().check_renewal(task, &decoder.model.leases[service]);
        }
        if let RequestKind::Release(service, key) = kind {
            let field = decoder.model.leases[service].settings.key;
            let leases = &mut self.task(task).leases;
            leases.retain(|(held, _, grant)| (*held, grant.get(field)) != (service, Some(key)));
        }
        let fields = &decoder.context.fields;
        let call = self.client.peek_id();
        let place: Option<String> = effect.optional("place")?;
        let action = || {
            let mut action = notes::request(None, (route, &request), fields, decoder.model);
            if let Some(place) = &place {
                action.text = format!("{} [{}]", action.text, sanitize(place));
            }
            action
        };
        ctx.note(|| Work::Began { task, slot: slot_of(id), call, action: action() });
        access_log::begin_action(task, slot_of(id), action, ctx);
        if let Some(uses) = ItemUses::of(task, ctx) {
            uses.add_request(route, &request);
        }
        let topic = topic_of(fields);
        if let Err(reason) = self.client.call(Waiter::Program(id), route, request, topic, ctx) {
            self.on_program_response(id, &Response::Failed(reason), ctx);
        }
        Ok(())
    }

    fn open_request(&mut self, id: u64, request: OpenRequest) -> Result<(), String> {
        match self.host().open.insert(id, request) {
            None => Ok(()),
            Some(_) => Err(format!("a request with the `id` {id} is in flight")),
        }
    }

    /// Queues the result of a request, even if its handler has ended.
    pub(super) fn on_program_response(&mut self, id: u64, response: &Response, ctx: &mut Ctx<'_>) {
        self.queue_result(id, response, "", ctx);
    }

    /// `more` has further members of the input, each preceded by a comma.
    fn queue_result(&mut self, id: u64, response: &Response, more: &str, ctx: &mut Ctx<'_>) {
        let Some(open) = self.host().open.remove(&id) else { return };
        notes::respond(open.task, slot_of(id), response, &self.task(open.task).context.fields, ctx);
        self.record_response(open, response, ctx);
        let failure = |outcome: &str, reason: Reason| {
            // A program knows only the built-in reasons.
            let reason = match reason {
                Reason::Refusal(_) => Reason::Refused,
                Reason::Exception(_) => Reason::Unavailable,
                other => other,
            };
            format!(r#""outcome":"{outcome}","reason":{}"#, quote(reason.as_str()))
        };
        let done =
            |fields: &Fields| format!(r#""outcome":"done","fields":{}"#, fields_json(fields));
        let result = match *response {
            Response::Refused(reason) if reason.is_transient() => failure("conflict", reason),
            Response::Refused(reason) => failure("refused", reason),
            Response::Failed(reason) => failure("unknown", reason),
            Response::Miss(at) => format!(r#""outcome":"done","missed_at":{}"#, at.as_nanos()),
            Response::Committed(ref commit) => {
                let version = commit.row_change.and(commit.context.fields.get(*VERSION));
                done(&version.map(|version| (*VERSION, version)).into_iter().collect())
            }
            Response::Done(ref result) => done(&visible_fields(open.kind, result)),
            _ => done(&Fields::default()),
        };
        let description =
            format!("the result of {} in `{}`", open.kind.description(), open.handler);
        let content = result + more;
        let input =
            Input { on: "result", members: format!(r#","id":{id},{content}"#), description };
        self.queue_answer(
            open.task,
            input,
            &content,
            matches!(response, Response::Committed(_)),
            ctx,
        );
    }

    /// Updates a task's basis, leases and effects.
    fn record_response(&mut self, open: OpenRequest, response: &Response, ctx: &mut Ctx<'_>) {
        self.host().note_result(open.task, ctx);
        let has_ended = self.host().has_ended(open.task);
        let task = self.task(open.task);
        task.has_effects |= match open.kind {
            RequestKind::Commit | RequestKind::Autocommit => {
                matches!(response, Response::Committed(_) | Response::Failed(_))
            }
            kind => kind.may_write(),
        };
        let result = match response {
            Response::Done(result) => result,
            Response::Committed(commit) => &commit.context,
            _ => return,
        };
        task.context.depend_on_all(&result.basis);
        if let RequestKind::Acquire(service, route) = open.kind
            && model(ctx).leases[service].settings.renew
            && !has_ended
        {
            task.leases.push((service, route, result.fields.clone()));
            schedule_renewal(open.task, task, ctx);
        }
    }
}

/// Returns the member of `boot` that makes the program's wall clock agree with SQL's `now()`.
fn clock_member(ctx: &Ctx<'_>) -> String {
    let offset = crate::sql::RUN_START - i128::from(ctx.clock_origin().as_nanos());
    format!(r#","clock_offset":{offset}"#)
}

/// Returns the members of `boot` that all instances of an application get.
pub(crate) fn application_members(ctx: &mut Ctx<'_>) -> String {
    let mut members = clock_member(ctx) + &application_boot(model(ctx).version, run_number());
    if let Some(board) = director::board(ctx) {
        let kind = if board.schedule().is_serial() { "serial" } else { "concurrent" };
        members += &format!(r#","schedule":"{kind}""#);
    }
    members
}

/// Returns the slot of a request in the task's notes. SQL statements have slot 0.
const fn slot_of(request: u64) -> usize {
    (request as usize).wrapping_add(1)
}

/// Returns the fields of a successful response that the program gets.
fn visible_fields(kind: RequestKind, result: &Context) -> Fields {
    let mut visible = Context::default();
    match kind {
        RequestKind::Read => return result.fields.clone(),
        RequestKind::Commit | RequestKind::Statement | RequestKind::Autocommit => {}
        RequestKind::Call => visible.absorb(result),
        _ => visible.fields = result.fields.clone(),
    }
    visible.fields.remove(*REQUEST);
    visible.fields
}

pub(crate) fn change_timer(
    name: &str,
    effect: &mut Object<'_>,
    ctx: &mut Ctx<'_>,
) -> Result<(), String> {
    effect.raw("type");
    let timer = Timer::Sleep(effect.required("id")?);
    if name == "set_timer" {
        ctx.set_timer(Duration::from_nanos(effect.required("after")?).min(DELAY_MAX), timer);
    } else {
        ctx.cancel_timer(timer);
    }
    Ok(())
}

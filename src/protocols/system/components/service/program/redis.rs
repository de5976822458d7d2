//! The connections of an application's Redis clients.
//!
//! ```text
//!   redis_send ──▶ Redis ──▶ the server ──▶ RedisReply ──▶ redis
//!   the server is down, or has restarted ────────────────▶ redis(closed)
//! ```
//!
//! A connection retransmits until its commands are answered, and for as long as it is subscribed.
//! As with TCP, a partition does not end it: the client's own timeout does.

use super::{Input, slot_of, values::intern};
use crate::{
    base::text::sanitize::sanitize,
    engine::{
        network::tcp::retransmission_delay,
        observe::work::{Action, ActionEffect, Answer, Selection, Work},
    },
    protocols::{
        blocks::program::{
            fail_seed,
            json::{Object, quote},
        },
        system::{
            components::{
                Ctx, director, model,
                service::{Service, access_log, item_uses::ItemUses},
            },
            model::{
                messages::{
                    Message, Timer,
                    redis::{Batch, Output, Packet, Stream},
                },
                values::{REQUEST, Shared},
            },
            prelude::*,
        },
    },
    vocabulary::blueprint::architecture::{REDIS, REDIS_KEY},
};
use std::collections::VecDeque;

/// The time after which a server that is down has refused a connection.
const REFUSAL_TIME: Duration = Duration::from_millis(1);

#[derive(Clone, Default)]
pub(super) struct Connection {
    /// The program's number for it, or `None` once the program has closed it.
    number: Option<u64>,
    /// `None` until the server has been reachable.
    server_boot: Option<u16>,
    stream: Stream<Batch>,
    /// One for each batch without an answer. A batch that no handler has sent has `None`.
    senders: VecDeque<Option<Sender>>,
    is_subscribed: bool,
    retransmissions: u32,
}

#[derive(Clone)]
struct Sender {
    task: u64,
    /// The slot and the text of its action. The greeting of a connection is no action.
    action: Option<(usize, String)>,
}

impl Connection {
    fn is_waiting(&self) -> bool {
        !self.stream.unacknowledged.is_empty()
            || self.number.is_some() && (self.is_subscribed || !self.senders.is_empty())
    }
}

fn server(ctx: &Ctx<'_>) -> NodeId {
    let Some((node, _)) = model(ctx).redis else {
        fail_seed("it connects to Redis, and the system has none\nadd `redis: ()` to `System`")
    };
    node
}

/// A command without keys, such as `SCAN`, has `null` in their place and concerns all of them.
fn selections(effect: &mut Object<'_>, member: &'static str) -> Result<Vec<Selection>, String> {
    let mut selections = Vec::new();
    for key in effect.required::<Vec<Option<String>>>(member)? {
        let mut selection = Selection::all(REDIS.into());
        if let Some(key) = key {
            selection.fixed.set(REDIS_KEY.into(), Scalar::Text(intern(&key)?));
        }
        selections.push(selection);
    }
    Ok(selections)
}

impl Service {
    /// Performs the effect `redis_send` or `redis_close`.
    pub(super) fn use_redis(
        &mut self,
        name: &str,
        effect: &mut Object<'_>,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), String> {
        let number = Some(effect.required("connection")?);
        let known = self.host().redis.iter().find(|(_, it)| it.number == number).map(|(id, _)| *id);
        if name == "redis_close" {
            known.into_iter().for_each(|id| self.close_redis(id, ctx));
            return Ok(());
        }

        let is_first: bool = effect.required("first")?;
        let (batch, sender) = self.read_batch(effect, ctx)?;
        // Otherwise it has been reset, and the program is about to learn that.
        let Some(id) = known.or_else(|| is_first.then(|| self.client.next_id())) else {
            return Ok(());
        };
        let connection = self.host().redis.entry(id).or_default();
        connection.number = number;
        connection.retransmissions = 0;
        connection.stream.unacknowledged.push(batch);
        connection.senders.push_back(sender);
        self.transmit_to_redis(id, ctx);
        Ok(())
    }

    /// Reads the effect `redis_send`, and begins its action.
    fn read_batch(
        &mut self,
        effect: &mut Object<'_>,
        ctx: &mut Ctx<'_>,
    ) -> Result<(Batch, Option<Sender>), String> {
        let text = sanitize(&effect.required::<String>("text")?);
        let data = Some(effect.required("data")?);
        let reads = selections(effect, "reads")?;
        let writes = selections(effect, "writes")?;
        // An earlier SDK does not say.
        let may_claim = effect.optional("claims")? != Some(false);
        if let Some(timeout) = effect.optional("timeout")? {
            director::limit_holds(Duration::from_nanos(timeout), ctx);
        }
        let Some(task) = effect.optional("task")? else {
            return Ok((Batch { data, text, origin: Fields::default() }, None));
        };
        self.program_of(task).ok_or_else(|| format!("no task {task} is running"))?;

        let fields = self.task(task).context.fields.clone();
        let mut sender = Sender { task, action: None };
        if !reads.is_empty() || !writes.is_empty() {
            self.mark_step(task, "Redis", ctx);
            if let Some(uses) = ItemUses::of(task, ctx) {
                uses.add_redis_keys(&reads, &writes);
            }
            let kind = if writes.is_empty() { ActionEffect::Read } else { ActionEffect::Write };
            let action = Action::new(kind, format!("ran {text}"), Some(server(ctx)), &fields);
            let call = self.client.next_id();
            // The program's own ids count up from 0.
            let slot = slot_of(!call);
            let action = Action { reads, writes, ..action };
            access_log::begin_commands(task, slot, &action, may_claim, ctx);
            ctx.note(|| Work::Began { task, slot, call, action });
            sender.action = Some((slot, text.clone()));
        }
        Self::note_request(task, ctx);
        let origin = fields.iter().filter(|(name, _)| *name == *REQUEST).collect();
        Ok((Batch { data, text, origin }, Some(sender)))
    }

    /// The commands that a connection has sent still arrive after its close.
    fn close_redis(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let connection = self.host().redis.get_mut(&id).expect("the connection is open");
        connection.number = None;
        if connection.server_boot.is_none() {
            return self.drop_redis(id, ctx);
        }
        let close = Batch { data: None, text: "close".to_owned(), origin: Fields::default() };
        connection.stream.unacknowledged.push(close);
        self.transmit_to_redis(id, ctx);
    }

    fn transmit_to_redis(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let server = server(ctx);
        let connection = self.host().redis.get_mut(&id).expect("the connection is open");
        connection.server_boot = connection.server_boot.or_else(|| ctx.probe(server));
        if let Some(server_boot) = connection.server_boot {
            let client_boot = ctx.boot_nonce();
            let stream = connection.stream.clone();
            let packet = Packet { connection: id, client_boot, server_boot, stream };
            ctx.send(server, Message::Redis(Shared::new(packet)));
        }

        let delay = match ctx.is_down(server) {
            true => REFUSAL_TIME,
            false => retransmission_delay(connection.retransmissions),
        };
        ctx.set_timer(delay, Timer::ResendRedis(id));
    }

    pub(in super::super) fn resend_to_redis(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let Some(connection) = self.host().redis.get_mut(&id) else { return };
        connection.retransmissions += 1;
        match ctx.is_down(server(ctx)) {
            true => self.drop_redis(id, ctx),
            false => self.transmit_to_redis(id, ctx),
        }
    }

    /// Forgets a connection, and tells the program unless that has closed it.
    fn drop_redis(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        ctx.cancel_timer(Timer::ResendRedis(id));
        let connection = self.host().redis.remove(&id).expect("the connection is open");
        let Some(number) = connection.number else { return };
        for Sender { task, action } in connection.senders.into_iter().flatten() {
            if let Some((slot, _)) = action {
                let answer = Answer { text: "connection lost".to_owned(), is_failure: true };
                ctx.note(|| Work::Answered { task, slot, answer });
            }
        }
        let members = format!(r#","connection":{number},"closed":true"#);
        self.queue_input("redis", members, "a lost connection to Redis".to_owned());
    }

    pub(crate) fn on_redis_reply(&mut self, packet: &Packet<Output>, ctx: &mut Ctx<'_>) {
        let id = packet.connection;
        let Some(connection) = self.program.as_mut().and_then(|host| host.redis.get_mut(&id))
        else {
            return;
        };
        if connection.server_boot != Some(packet.server_boot) {
            self.drop_redis(id, ctx);
            return self.start_tasks(ctx);
        }

        for output in connection.stream.receive(&packet.stream) {
            self.pass_output(id, output, ctx);
        }
        match &self.host().redis[&id] {
            connection if connection.is_waiting() => {}
            Connection { number: None, .. } => self.drop_redis(id, ctx),
            _ => ctx.cancel_timer(Timer::ResendRedis(id)),
        }
        self.start_tasks(ctx);
    }

    fn pass_output(&mut self, id: u64, output: &Output, ctx: &mut Ctx<'_>) {
        let connection = self.host().redis.get_mut(&id).expect("the connection is open");
        let Some(number) = connection.number else { return };
        connection.is_subscribed = output.is_subscribed;
        let sender = output.answer.as_ref().and_then(|_| connection.senders.pop_front()).flatten();
        let members = format!(r#","connection":{number},"data":{}"#, quote(&output.data));
        let input = Input { on: "redis", members, description: "an answer of Redis".to_owned() };

        let Some(Sender { task, action }) = sender else { return self.push_input(input) };
        Self::note_reply(task, ctx);
        let Some((slot, command)) = action else { return self.push_input(input) };

        let text = sanitize(output.answer.as_deref().unwrap_or_default());
        let content = command + &text;
        access_log::end_command(task, slot, Some(&text), output.has_written, ctx);
        ctx.note(|| Work::Answered { task, slot, answer: Answer { text, is_failure: false } });
        if output.has_written {
            self.mark_step(task, "AfterRedis", ctx);
        }
        self.queue_answer(task, input, &content, output.has_written, ctx);
    }
}

//! The Redis server of an application. An instance of the user's program executes its commands.
//!
//! ```text
//!   Redis ──▶ redis_commands ──▶ the program ──┬─ redis_output ──▶ RedisReply, to any connection
//!                                              └─ redis_event ───▶ redis.written │ removed │ expired
//! ```
//!
//! The program keeps the append-only file among the files of the run, which survive a crash.

use super::{
    Ctx, director, model,
    service::{application_members, change_timer, intern},
};
use crate::{
    protocols::{
        blocks::program::{
            Call, Instance,
            json::{Object, quote, unknown},
        },
        system::{
            model::{
                messages::{
                    Message,
                    redis::{Batch, Output, Packet, Stream},
                },
                values::{REQUEST, Shared, qualified},
            },
            prelude::*,
            settings::Persistence,
        },
    },
    vocabulary::blueprint::architecture::REDIS,
};
use serde::Serialize;
use serde_json::{Map, Value};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

const EFFECTS: [&str; 5] =
    ["redis_output", "redis_event", "redis_lease", "set_timer", "cancel_timer"];

#[derive(Clone, Default, Serialize)]
pub(crate) struct Redis {
    /// `None` until the first command, so that an unused server costs no process.
    instance: Option<Instance>,
    /// The program knows each by its index. Closed ones stay, so that a late packet opens nothing.
    clients: Vec<(NodeId, Packet<Output>)>,
    indexes: BTreeMap<(NodeId, u64), usize>,
    open: BTreeSet<usize>,
    /// The clients that the current event has to answer.
    due: BTreeSet<usize>,
}

impl fmt::Debug for Redis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Redis").field("connections", &self.open.len()).finish_non_exhaustive()
    }
}

impl Redis {
    pub(crate) fn on_boot(ctx: &mut Ctx<'_>) {
        let (_, settings) = model(ctx).redis.expect("the node has its settings");
        if 0 < ctx.boot_nonce() && settings.persistence != Persistence::Always {
            let name = qualified(REDIS.into(), "restored");
            ctx.emit_facts(None, |facts| facts.emit_fields(name, &Fields::default()));
        }
    }

    pub(crate) fn on_packet(&mut self, from: NodeId, packet: &Packet<Batch>, ctx: &mut Ctx<'_>) {
        let Packet { connection, client_boot, .. } = *packet;
        let server_boot = ctx.boot_nonce();
        let empty = Packet { connection, client_boot, server_boot, stream: Stream::default() };
        if packet.server_boot != server_boot {
            return ctx.send(from, Message::RedisReply(Shared::new(empty)));
        }

        let index = *self.indexes.entry((from, connection)).or_insert_with(|| {
            self.open.insert(self.clients.len());
            self.clients.push((from, empty));
            self.clients.len() - 1
        });
        self.close_orphans(index, ctx);
        for batch in self.clients[index].1.stream.receive(&packet.stream) {
            self.execute(index, batch, ctx);
        }
        self.due.insert(index);
        self.send_replies(ctx);
    }

    pub(crate) fn on_timer(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        self.call("timer", &format!(r#","type":"sleep","id":{id}"#), "a timer", ctx);
        self.send_replies(ctx);
    }

    /// Closes the connections of processes that have ended, so that they pop no further item.
    fn close_orphans(&mut self, sender: usize, ctx: &mut Ctx<'_>) {
        let is_orphan = |index: &usize| {
            let (node, packet) = &self.clients[*index];
            *index != sender && ctx.has_process_ended(*node, packet.client_boot)
        };
        let orphans: Vec<usize> = self.open.iter().copied().filter(is_orphan).collect();
        for index in orphans {
            self.close(index, ctx);
        }
    }

    fn close(&mut self, index: usize, ctx: &mut Ctx<'_>) {
        if self.open.remove(&index) {
            let members = format!(r#","connection":{index}"#);
            self.call("redis_closed", &members, "a closed connection", ctx);
        }
    }

    fn execute(&mut self, index: usize, batch: &Batch, ctx: &mut Ctx<'_>) {
        let Some(data) = batch.data.as_ref().filter(|_| self.open.contains(&index)) else {
            return self.close(index, ctx);
        };
        let mut members = format!(r#","connection":{index},"data":{}"#, quote(data));
        if let Some(Scalar::Int(request)) = batch.origin.get(*REQUEST) {
            members += &format!(r#","request":{request}"#);
        }
        self.call("redis_commands", &members, &batch.text, ctx);
    }

    fn send_replies(&mut self, ctx: &mut Ctx<'_>) {
        for index in std::mem::take(&mut self.due) {
            let (node, packet) = &self.clients[index];
            ctx.send(*node, Message::RedisReply(Shared::new(packet.clone())));
        }
    }

    fn boot(&mut self, ctx: &mut Ctx<'_>) {
        let model = model(ctx);
        let (_, settings) = model.redis.expect("the node has its settings");
        let program = model.program.as_ref().expect("the program starts when the scenario loads");
        let members = format!(
            r#","name":"redis1","role":"redis","incarnation":{},"seed":{},"redis":{{"persistence":"{:?}","disk":{}}}{}"#,
            ctx.incarnation(),
            ctx.rng("seed", Topic::NONE).next_u64() >> 32,
            settings.persistence,
            ctx.disk_number(),
            application_members(ctx),
        );
        self.instance = Some(Instance::new(program));
        self.call("boot", &members, "its boot", ctx);
    }

    fn call(&mut self, on: &str, members: &str, description: &str, ctx: &mut Ctx<'_>) {
        if self.instance.is_none() {
            self.boot(ctx);
        }
        let mut instance = self.instance.take().expect("the program has booted");
        instance.call(
            ctx,
            &Call { on, members, description: format_args!("{description}") },
            &mut |ctx, name, effect| self.perform(name, effect, ctx),
        );
        self.instance = Some(instance);
    }

    fn perform(
        &mut self,
        name: &str,
        effect: &mut Object<'_>,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), String> {
        match name {
            "set_timer" | "cancel_timer" => change_timer(name, effect, ctx)?,
            "redis_output" => {
                let index: usize = effect.required("connection")?;
                let (_, packet) = self.clients.get_mut(index).ok_or("the connection is unknown")?;
                packet.stream.unacknowledged.push(Output {
                    data: effect.required("data")?,
                    answer: effect.optional("answer")?,
                    has_written: effect.required("written")?,
                    is_subscribed: effect.required("subscribed")?,
                });
                self.due.insert(index);
            }
            "redis_event" => {
                let name = intern(&effect.required::<String>("name")?)?;
                let fields = event_fields(&effect.required("fields")?)?;
                ctx.emit_facts(None, |facts| facts.emit_fields(name, &fields));
            }
            "redis_lease" => {
                let lifetime = Duration::from_nanos(effect.required("for")?);
                director::limit_holds(lifetime, ctx);
                ctx.note_expiry(lifetime);
            }
            _ => return Err(unknown("effect", name, EFFECTS.into_iter())),
        }
        Ok(())
    }
}

fn event_fields(members: &Map<String, Value>) -> Result<Fields, String> {
    let mut fields = Fields::default();
    for (name, value) in members {
        let value = match value {
            Value::Bool(truth) => Scalar::Bool(*truth),
            Value::String(text) => Scalar::Text(Symbol::new(text)),
            other => Scalar::Int(other.as_i64().ok_or_else(|| format!("`{name}` is no scalar"))?),
        };
        fields.set(intern(name)?, value);
    }
    Ok(fields)
}

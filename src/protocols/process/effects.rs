//! Validates the effects in a program's reply and performs them.
//!
//! ```text
//!   {"do":"force","type":"stored","body":…} ──names resolved──▶ Ctx::force
//! ```
//!
//! Each effect is one call of `Ctx`, so a crash can occur between any two, and those after a force
//! wait for the disk.

use super::{
    Ctx, Step,
    manifest::{FORCE_STEP, Manifest},
    payload::{Event, Payload, Record, Timer},
};
use crate::{
    base::symbol::intern,
    engine::events::named::{EventValue, TEXT_BYTES_MAX},
    protocols::{
        blocks::program::json::{self, Object, unknown},
        prelude::*,
    },
};
use serde_json::Value;

const EFFECTS: &str = "send reply refuse redirect force write checkpoint set_timer cancel_timer step emit \
     file stop print fail";
/// The longest delay of a timer: 100 years, which keeps deadlines within 64 bits of nanoseconds.
const DELAY_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Performs one effect, or explains why it is invalid.
pub(super) fn perform(
    ctx: &mut Ctx<'_>,
    name: &str,
    effect: &mut Object<'_>,
) -> Result<(), String> {
    let manifest = &ctx.config().bound().manifest;
    match name {
        "send" => {
            let to = node(ctx, effect)?;
            let topic = effect.optional::<u64>("topic")?.unwrap_or(0);
            ctx.send(to, payload(effect, "message type", &manifest.messages, topic)?);
        }
        "reply" => {
            let op = operation(ctx, effect)?;
            ctx.reply(op, effect.optional("value")?.map_or(Answer::Done, Answer::Value));
        }
        "refuse" => {
            let op = operation(ctx, effect)?;
            ctx.reply(op, Answer::NotDone);
        }
        "redirect" => {
            let op = operation(ctx, effect)?;
            let to = node(ctx, effect)?;
            ctx.redirect(op, to);
        }
        // The program applies its own records.
        "force" => {
            let name = effect.optional::<String>("step")?;
            let step = step(manifest, name.as_deref().unwrap_or(FORCE_STEP.name))?;
            _ = ctx.force(step, record(manifest, effect)?);
        }
        "write" => _ = ctx.write(record(manifest, effect)?),
        "checkpoint" => {
            let record: Record = payload(effect, "record type", &manifest.records, Vec::new())?;
            _ = ctx.checkpoint(record);
        }
        "set_timer" => {
            let delay = Duration::from_nanos(effect.required("after")?).min(DELAY_MAX);
            ctx.set_timer(delay, timer(manifest, effect)?);
        }
        "cancel_timer" => ctx.cancel_timer(timer(manifest, effect)?),
        "step" => _ = ctx.step(step(manifest, &effect.required::<String>("name")?)?),
        "stop" => {
            if !ctx.stop_if_disk_has_failed() {
                return Err("`stop` needs an earlier call that the disk has failed".to_owned());
            }
        }
        "emit" => {
            let Event { name, fields } = event(manifest, effect)?;
            ctx.emit_event(name, &fields);
        }
        _ => return Err(unknown("effect", name, EFFECTS.split(' '))),
    }
    Ok(())
}

/// Returns the position of a name in a list.
fn position<'a>(
    kind: &str,
    name: &str,
    known: impl Iterator<Item = &'a str> + Clone,
) -> Result<usize, String> {
    known.clone().position(|known| known == name).ok_or_else(|| unknown(kind, name, known))
}

fn node(ctx: &Ctx<'_>, effect: &mut Object<'_>) -> Result<NodeId, String> {
    let names = ctx.config().bound().nodes.iter().map(|node| node.name.as_str());
    Ok(NodeId(position("node", &effect.required::<String>("to")?, names)? as u16))
}

fn operation(ctx: &mut Ctx<'_>, effect: &mut Object<'_>) -> Result<OpId, String> {
    let op = OpId(effect.required("op")?);
    if ctx.is_invoked(op) { Ok(op) } else { Err(format!("no request has the `op` {}", op.0)) }
}

fn step(manifest: &Manifest, name: &str) -> Result<Step, String> {
    Ok(Step(position("step", name, manifest.steps.iter().map(|step| step.name))? as u16))
}

fn label(
    effect: &mut Object<'_>,
    kind: &str,
    declared: &[&'static str],
) -> Result<(u16, &'static str), String> {
    let index = position(kind, &effect.required::<String>("type")?, declared.iter().copied())?;
    Ok((index as u16, declared[index]))
}

fn payload<T>(
    effect: &mut Object<'_>,
    kind: &str,
    declared: &[&'static str],
    extra: T,
) -> Result<Payload<T>, String> {
    let (label, name) = label(effect, kind, declared)?;
    Ok(Payload { label, name, body: effect.raw("body").unwrap_or("null").into(), extra })
}

fn record(manifest: &Manifest, effect: &mut Object<'_>) -> Result<Record, String> {
    let mut events = Vec::new();
    for text in json::items(effect.raw("events").unwrap_or("[]"))? {
        let mut object = Object::parse(text)?;
        events.push(event(manifest, &mut object)?);
        object.finish()?;
    }
    payload(effect, "record type", &manifest.records, events)
}

fn timer(manifest: &Manifest, effect: &mut Object<'_>) -> Result<Timer, String> {
    let (label, name) = label(effect, "timer type", &manifest.timers)?;
    Ok(Timer { label, name, id: effect.optional("id")?.unwrap_or(0) })
}

fn event(manifest: &Manifest, effect: &mut Object<'_>) -> Result<Event, String> {
    let names = manifest.events.iter().map(|event| event.name.as_str());
    let schema = &manifest.events[position("event", &effect.required::<String>("name")?, names)?];
    let mut fields = Vec::new();
    for (name, text) in Object::parse(effect.raw("fields").unwrap_or("{}"))?.members() {
        let name: String = json::decode("fields", &format!("\"{name}\""))?;
        position("field", &name, schema.fields.iter().map(String::as_str))?;
        let value = match json::decode(&name, text)? {
            Value::Bool(truth) => Some(EventValue::Bool(truth)),
            Value::String(text) => (text.len() <= TEXT_BYTES_MAX).then(|| text.into()),
            other => other.as_i64().map(EventValue::Int),
        };
        let expected = || {
            format!(
                "the field `{name}` must be a 64-bit integer, a boolean, or a string of at most \
                 {TEXT_BYTES_MAX} bytes"
            )
        };
        fields.push((intern(&name), value.ok_or_else(expected)?));
    }
    Ok(Event { name: intern(&schema.name), fields })
}

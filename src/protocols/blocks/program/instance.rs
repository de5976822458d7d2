//! One boot of one node, inside the user's program.
//!
//! ```text
//!   call ──▶ {"node":7,"on":…} ──▶ child ──▶ [effect, …] ──▶ print and fail here, others to the host
//!   clone ──▶ the inputs only ──first use──▶ replayed into a new instance
//! ```
//!
//! A program's state cannot be copied or hashed, because coroutines hide part of it. It is a
//! function of the inputs since the boot, so those stand in for it.

use super::{
    Program,
    child::{self, Slot},
    json::{self, Object},
};
use crate::{
    base::{playground_module::not_in_playground, text::sanitize::sanitize_lines},
    engine::{api::program::ExchangeError, observe::work::Work, sim::cancel::RunCancelled},
    protocols::blocks::prelude::*,
};
use serde::{Serialize, Serializer};
use std::{cell::RefCell, fmt, panic::resume_unwind, rc::Rc};

/// The maximum number of effects in one reply.
const EFFECTS_MAX: usize = 10_000;
/// The maximum number of inputs between a boot and a crash. All are kept in memory.
const INPUTS_MAX: usize = 1_000_000;
/// The maximum number of inputs at one instant. The engine's own limit would take many seconds to
/// reach.
const INPUTS_PER_INSTANT_MAX: u32 = 20_000;
/// The maximum number of characters that an error message quotes from a line.
const QUOTED_MAX: usize = 200;

/// An input for an instance.
pub(crate) struct Call<'a> {
    /// The value of `on`, such as `message`.
    pub(crate) on: &'a str,
    /// The further members of the JSON object, each preceded by a comma.
    pub(crate) members: &'a str,
    /// The input in words, for error messages: `the message get from n2`.
    pub(crate) description: fmt::Arguments<'a>,
}

/// The state of a node in the program. The first call must be its boot.
pub(crate) struct Instance {
    program: Program,
    /// The inputs so far, each without its opening brace and `node`.
    inputs: Vec<Rc<str>>,
    /// The instance that has received all inputs, if one exists.
    slot: RefCell<Option<Slot>>,
    /// The time of the latest input, and the number of inputs at that time.
    instant: (Time, u32),
}

/// A reason to end the run.
enum Failure {
    /// The run fails. The text is a summary, optionally followed by lines of detail.
    Seed(String),
    /// The command stops. The text completes "the program …".
    Command(String),
}

impl From<ExchangeError> for Failure {
    fn from(error: ExchangeError) -> Self {
        match error {
            ExchangeError::Exited(reason) => Self::Seed(format!("it {reason}")),
            ExchangeError::Misbehaved(reason) => Self::Command(reason),
        }
    }
}

impl Instance {
    pub(crate) fn new(program: &Program) -> Self {
        Self {
            program: program.clone(),
            inputs: Vec::new(),
            slot: RefCell::new(None),
            instant: (Time::ZERO, 0),
        }
    }

    /// Sends an input, and passes the name and the members of each effect in the reply to
    /// `perform`, which returns an error for an invalid one. Unwinds if the program fails.
    pub(crate) fn call<P: Protocol>(
        &mut self,
        ctx: &mut Ctx<'_, P>,
        call: &Call<'_>,
        perform: &mut impl FnMut(&mut Ctx<'_, P>, &str, &mut Object<'_>) -> Result<(), String>,
    ) {
        not_in_playground();
        let event = ctx.handled_event();
        let at = ctx.true_time();
        let now = ctx.now().as_nanos();
        let uptime = at.saturating_since(ctx.booted_at()).as_nanos();
        let handled = self.send(call, at, now, uptime).and_then(|reply| {
            let invalid =
                |reason: String, text: &str| Failure::Command(invalid_reply(&reason, text));
            let mut printed = String::new();
            for text in effects(&reply).map_err(|reason| invalid(reason, &reply))? {
                let performed = Object::parse(text).and_then(|mut effect| {
                    let mut failure = None;
                    match effect.required::<String>("do")?.as_str() {
                        "fail" => {
                            let text = failure_text(&mut effect, &printed)?;
                            let task = effect.optional("task")?;
                            let place = effect.optional("place")?;
                            let message = || text.lines().next().unwrap_or_default().to_owned();
                            ctx.note(|| Work::Raised { task, message: message(), place });
                            failure = Some(text);
                        }
                        "print" => {
                            let text: String = effect.required("text")?;
                            text.lines().for_each(|line| ctx.print(event, line));
                            printed.extend(text.lines().flat_map(|line| ["\nprinted: ", line]));
                        }
                        name => perform(ctx, name, &mut effect)?,
                    }
                    effect.finish().map(|()| failure)
                });
                if let Some(failure) = performed.map_err(|reason| invalid(reason, text))? {
                    return Err(Failure::Seed(failure));
                }
            }
            Ok(())
        });
        if let Err(failure) = handled {
            let me = ctx.me();
            let seed = ctx.run_seed();
            let node = ctx.core().catalog.node(me);
            let description = call.description;
            self.fail(
                failure,
                &format!("on {node} at {at} in seed {seed}, handling {description}"),
            );
        }
    }

    /// Lets the next input continue the last one, so that it is no further event at this instant.
    pub(crate) fn continue_event(&mut self) {
        self.instant.1 = self.instant.1.saturating_sub(1);
    }

    fn send(
        &mut self,
        call: &Call<'_>,
        at: Time,
        now: u64,
        uptime: u64,
    ) -> Result<String, Failure> {
        self.instant = (at, if self.instant.0 == at { self.instant.1 + 1 } else { 1 });
        if self.instant.1 > INPUTS_PER_INSTANT_MAX {
            return Err(Failure::Command(format!(
                "stops time: a node handled {INPUTS_PER_INSTANT_MAX} events at one instant\n\
                 look for a timer without a delay, or a node that keeps sending to itself"
            )));
        }
        if self.inputs.len() == INPUTS_MAX {
            return Err(Failure::Command(format!(
                "exceeds the limit of {INPUTS_MAX} events for one boot of a node\n\
                 shorten `run.for`, or look for messages that multiply"
            )));
        }
        let Call { on, members, .. } = call;
        let input = format!(r#""on":"{on}","now":{now},"uptime":{uptime}{members}}}"#);
        let reply = self.exchange(&input)?;
        self.inputs.push(input.into());
        Ok(reply)
    }

    /// Sends one input, after replaying the earlier ones if no live instance has seen them.
    fn exchange(&self, input: &str) -> Result<String, Failure> {
        not_in_playground();
        let send = |slot: &Slot, input: &str| {
            slot.child.exchange(&format!(r#"{{"node":{},{input}"#, slot.id))
        };
        let slot = match self.slot.take().filter(|slot| slot.child.is_alive()) {
            Some(slot) => slot,
            None => {
                let slot = Slot::new(child::current(&self.program).map_err(Failure::Command)?);
                self.inputs.iter().try_for_each(|input| send(&slot, input).map(drop))?;
                slot
            }
        };
        let reply = send(&slot, input)?;
        self.slot.replace(Some(slot));
        Ok(reply)
    }

    fn fail(&self, failure: Failure, place: &str) -> ! {
        let with_place = |text: &str| {
            let (summary, details) = text.split_at(text.find('\n').unwrap_or(text.len()));
            sanitize_lines(&format!("{summary}\n{place}{}", details.trim_end()))
        };
        match failure {
            Failure::Seed(text) => super::fail_seed(&with_place(&text)),
            Failure::Command(text) => {
                self.program.launcher.abort(format!("the program {}", with_place(&text)));
                resume_unwind(Box::new(RunCancelled))
            }
        }
    }

    /// Asks the program for the node's visible fields, and adds them to a `Debug` struct.
    pub(crate) fn inspect(&self, fields: &mut fmt::DebugStruct<'_, '_>) {
        if self.inputs.is_empty() {
            return;
        }
        let reply = match self.exchange(r#""on":"inspect"}"#) {
            Ok(reply) => reply,
            Err(failure) => self.fail(failure, "handling `inspect`"),
        };
        match Object::parse(&reply) {
            Ok(state) => state.members().for_each(|(name, value)| {
                fields.field(name, &format_args!("{value}"));
            }),
            Err(reason) => {
                self.fail(Failure::Command(invalid_reply(&reason, &reply)), "handling `inspect`");
            }
        }
    }
}

impl Clone for Instance {
    fn clone(&self) -> Self {
        let program = self.program.clone();
        let inputs = self.inputs.clone();
        Self { program, inputs, slot: RefCell::new(None), ..*self }
    }
}

impl Serialize for Instance {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.inputs.serialize(serializer)
    }
}

fn effects(reply: &str) -> Result<Vec<&str>, String> {
    let effects = json::items(reply)?;
    if effects.len() > EFFECTS_MAX {
        return Err(format!("{} effects exceed the limit of {EFFECTS_MAX}", effects.len()));
    }
    Ok(effects)
}

/// Formats a `fail` effect, followed by the text that its handler printed.
pub(super) fn failure_text(effect: &mut Object<'_>, printed: &str) -> Result<String, String> {
    let message: String = effect.required("message")?;
    let traceback = effect.optional::<String>("traceback")?;
    let traceback = traceback.map_or_else(String::new, |text| format!("\n{}", text.trim_end()));
    Ok(format!("{message}{traceback}{printed}"))
}

/// Describes a reply that breaks the interface, completing "the program …".
pub(super) fn invalid_reply(reason: &str, text: &str) -> String {
    let mut quoted: String = text.chars().take(QUOTED_MAX).collect();
    if quoted.len() < text.len() {
        quoted.push('…');
    }
    let hint = match text.trim_start().starts_with(['[', '{']) {
        true => "",
        false => "\nstandard output carries only replies: write other text to standard error",
    };
    format!("sent an invalid reply ({reason})\nit sent: {quoted}{hint}")
}

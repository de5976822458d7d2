//! The lines of an engine's driver, in format 1.
//!
//! ```text
//!   the start         ──▶ ok            the engine is open
//!   get KEY           ──▶ ok VALUE      `-` if the key has none
//!   set KEY VALUE …   ──▶ ok            all pairs or none; the value `-` deletes
//!   admin NAME        ──▶ ok            the engine has done some maintenance
//!   close             ──▶ ok            and the process exits
//!   any of them       ──▶ err TEXT
//! ```
//!
//! A line that is no answer stops the command, as does an exit or a hang in the first boot. Those are
//! mistakes in the driver, which every seed would repeat.

use super::{Ctx, Engine};
use crate::{
    base::{
        ids::OpId,
        text::sanitize::{sanitize, sanitize_lines},
    },
    engine::api::tracer::{Interruption, Step},
    protocols::{
        blocks::{program::fail_seed, traced::TracedRun},
        key_value::{
            caller::Store,
            values::{self, ABSENT, Reading},
        },
    },
};

/// The number of characters that a message quotes of a line.
const QUOTED_MAX: usize = 300;

/// The calls of one handler.
pub(super) struct Driver<'r> {
    run: &'r mut TracedRun,
    /// Whether the process has exited, or was killed for a hang.
    pub(super) has_ended: bool,
    /// Why the simulated disk no longer describes the program's files, if it does not.
    pub(super) unmodelled: Option<String>,
    /// The quotation of a damaged value. It may have had line breaks, so later answers cannot be matched.
    damage: Option<String>,
    /// Whether the engine was closed cleanly, so that no crash precedes the next boot.
    has_closed: bool,
}

impl<'r> Driver<'r> {
    pub(super) fn new(run: &'r mut TracedRun) -> Self {
        Self { run, has_ended: false, unmodelled: None, damage: None, has_closed: false }
    }

    pub(super) fn start_from_prepared_folder(&mut self, ctx: &mut Ctx<'_>) {
        let prepared = ctx.config().program().prepared_folder(ctx);
        self.run.start_from(&prepared, ctx);
    }

    /// Kills the process, if there is one. Returns whether all its changes to files were traced.
    pub(super) fn end_process(&mut self, has_stored_value: bool) -> bool {
        self.unmodelled = match self.run.kill() {
            Err(Interruption::Unmodelled(reason)) => Some(reason),
            Err(Interruption::Misbehaved(reason) | Interruption::Ended(reason) | Interruption::Hung(reason)) => {
                self.abort(&reason)
            }
            Ok(()) if has_stored_value && !self.run.has_used_folder() => Some(
                "the program has acknowledged a write, but has written nothing in its folder: open \
                 the engine in the folder that `SPLITBRAIN_DATA` names"
                    .to_owned(),
            ),
            Ok(()) => None,
        };
        self.unmodelled.is_none()
    }

    /// Returns why an error proves nothing, if a call that the tracer has refused may be its cause.
    pub(super) fn blame_refusal(&self, error: &str) -> Option<String> {
        let refusal = self.run.suspect_refusal()?;
        Some(format!("{}, and then {}", sanitize(&refusal.to_string()), quoted(error)))
    }

    /// Performs a step. `occasion` names it in messages.
    fn perform(
        &mut self,
        step: Step<'_>,
        occasion: &str,
        ctx: &mut Ctx<'_>,
    ) -> Result<String, String> {
        let is_new = self.run.is_new();
        let result = self.run.perform(step, ctx);
        let is_first = is_new && !ctx.has_disk_failed();
        match result {
            Ok(output) => Ok(output),
            Err(Interruption::Unmodelled(reason)) => Err(self.unmodelled.insert(reason).clone()),
            Err(Interruption::Misbehaved(reason)) => self.abort(&reason),
            Err(Interruption::Ended(reason)) => Err(self.note_end(&reason, occasion, is_first)),
            Err(Interruption::Hung(reason)) => {
                // The disk does not recover within a request, so a program that waits for space waits for ever.
                if ctx.has_disk_failed() {
                    self.run.warn(
                        "the program did not answer after a fault of its disk, and was restarted",
                    );
                }
                Err(self.note_end(&reason, occasion, is_first))
            }
        }
    }

    /// Returns the error of a process that has ended.
    fn note_end(&mut self, reason: &str, occasion: &str, is_first: bool) -> String {
        let reason = sanitize_lines(reason);
        let (summary, details) = reason.split_at(reason.find('\n').unwrap_or(reason.len()));
        if is_first && self.run.suspect_refusal().is_none() {
            self.abort(&format!("{summary} before its first `ok`{details}"));
        }
        self.has_ended = true;
        format!("it {summary} during {occasion}{details}")
    }

    /// Performs a step that the driver answers. Returns what follows `ok`.
    fn exchange(
        &mut self,
        step: Step<'_>,
        verb: &str,
        ctx: &mut Ctx<'_>,
    ) -> Result<String, String> {
        let output = self.perform(step, &format!("`{verb}`"), ctx)?;
        let output = output.trim_end_matches(['\r', '\n']);
        let (word, rest) = output.split_once(' ').unwrap_or((output, ""));
        match word {
            "ok" if verb == "get" || !rest.contains('\n') => Ok(rest.to_owned()),
            "err" => Err(format!("`{verb}` returned an error: {}", quoted(rest))),
            _ => self.abort(&format!(
                "answered `{verb}` with `{}`\nanswer with one line that starts with `ok` or `err`, and \
                 write other text to standard error",
                quoted(output)
            )),
        }
    }

    /// Sends a line, once the program's clock has caught up with the simulator's.
    fn request(&mut self, line: &str, verb: &str, ctx: &mut Ctx<'_>) -> Result<String, String> {
        if let Some(step) = self.run.catch_up(ctx) {
            self.work_in_background(step, ctx)?;
        }
        self.exchange(Step::Request(line), verb, ctx)
    }

    /// Performs a step that the driver must not answer.
    fn work_in_background(&mut self, step: Step<'_>, ctx: &mut Ctx<'_>) -> Result<(), String> {
        let output = self.perform(step, "its background work", ctx)?;
        if !output.trim().is_empty() {
            self.abort(&format!(
                "printed `{}` without a request\nanswer each request with one line, and write other \
                 text to standard error",
                quoted(&output)
            ));
        }
        Ok(())
    }

    fn abort(&self, reason: &str) -> ! {
        self.run.abort_command(format!("the program {reason}"));
        fail_seed(&format!("it {reason}"))
    }
}

/// Returns the start of a text, on one line.
pub(super) fn quoted(text: &str) -> String {
    sanitize(&text.trim().replace('\n', " ⏎ ").chars().take(QUOTED_MAX).collect::<String>())
}

impl Store<Engine> for Driver<'_> {
    fn open(&mut self, ctx: &mut Ctx<'_>) -> Result<(), String> {
        let files = ctx.files_for_boot();
        let model = TracedRun::draw_model(ctx);
        let has_lost_power = !self.has_closed && !ctx.was_killed();
        self.exchange(Step::Boot { files: &files, model, has_lost_power }, "open", ctx).map(drop)
    }

    fn get(&mut self, key: u32, ctx: &mut Ctx<'_>) -> Result<Reading, String> {
        if let Some(damage) = &self.damage {
            return Ok(Err(format!("it was not read, because {damage}")));
        }
        let answer = self.request(&format!("get {}", values::key_text(key)), "get", ctx)?;
        let reading = values::decode_text(key, &answer, ctx.config().settings.value_bytes);
        self.damage =
            reading.as_ref().err().map(|damage| format!("key {key} is damaged: {damage}"));
        Ok(reading)
    }

    fn set(&mut self, writes: &[(u32, i64)], ctx: &mut Ctx<'_>) -> Result<(), String> {
        let mut line = "set".to_owned();
        for &(key, value) in writes {
            let text = match value {
                ABSENT => "-".to_owned(),
                _ => values::encode_text(key, value, ctx.config().settings.value_bytes),
            };
            line += &format!(" {} {text}", values::key_text(key));
        }
        self.request(&line, "set", ctx)?;
        self.run.note_success();
        Ok(())
    }

    fn close(&mut self, ctx: &mut Ctx<'_>) -> Result<(), String> {
        self.request("close", "close", ctx)?;
        self.perform(Step::Exit, "`close`", ctx)?;
        self.has_closed = true;
        match self.end_process(false) {
            true => Ok(()),
            false => Err(self.unmodelled.clone().unwrap_or_default()),
        }
    }

    fn settle(&mut self, ctx: &mut Ctx<'_>) -> Result<(), String> {
        self.work_in_background(Step::Settle, ctx)
    }

    fn administer(&mut self, after: OpId, ctx: &mut Ctx<'_>) -> Result<(), String> {
        for request in &ctx.config().settings.admin {
            let is_drawn = request.follows(after, ctx);
            self.run.note_admin_draw(request.line(), is_drawn);
            if is_drawn {
                request.announce(ctx);
                let line = request.line();
                self.request(&line, &line, ctx)?;
                self.settle(ctx)?;
            }
        }
        Ok(())
    }

    fn is_running(&self) -> bool {
        !self.has_ended && self.unmodelled.is_none()
    }
}

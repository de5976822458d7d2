//! An instance that runs while a scenario loads, outside any run.
//!
//! Its printed text is dropped, and each input may take longer than those of a run.

use super::{
    Program,
    child::{self, Slot},
    instance::{failure_text, invalid_reply},
    json::{self, Object},
};
use crate::{
    base::text::sanitize::sanitize_lines,
    engine::api::program::{ExchangeError, Purpose},
};

/// Performs an effect, given its name and its members.
type Perform<'a> = dyn FnMut(&str, &mut Object<'_>) -> Result<(), String> + 'a;

pub(crate) struct Setup(Slot);

impl Setup {
    pub(crate) fn start(program: &Program) -> Result<Self, String> {
        let slot = Slot::new(child::current(program)?);
        slot.child.set_patient(true);
        Ok(Self(slot))
    }

    /// Returns whether `retire` has kept a process of the program.
    pub(crate) fn has_retired(program: &Program) -> bool {
        let retired = program.launcher.take(&program.hello, Purpose::Fixtures);
        retired.map(|child| program.launcher.keep(child)).is_some()
    }

    /// Keeps the process alive until the command ends. It gets no further input, because a run that
    /// is cancelled or fails can end its process.
    pub(crate) fn retire(self) {
        self.0.child.set_patient(false);
        self.0.child.release(Purpose::Fixtures);
    }

    /// Sends an input. An error is a summary, which lines of detail may follow.
    pub(crate) fn call(
        &self,
        on: &str,
        now: u64,
        members: &str,
        perform: &mut Perform<'_>,
    ) -> Result<(), String> {
        let line =
            format!(r#"{{"node":{},"on":"{on}","now":{now},"uptime":{now}{members}}}"#, self.0.id);
        let reply = self.0.child.exchange(&line).map_err(|error| {
            let (ExchangeError::Exited(reason) | ExchangeError::Misbehaved(reason)) = error;
            sanitize_lines(&format!("it {reason}"))
        })?;
        for text in json::items(&reply)
            .map_err(|reason| format!("it {}", invalid_reply(&reason, &reply)))?
        {
            let mut effect = Object::parse(text)?;
            match effect.required::<String>("do")?.as_str() {
                "fail" => return Err(sanitize_lines(&failure_text(&mut effect, "")?)),
                "print" => {}
                name => perform(name, &mut effect)?,
            }
        }
        Ok(())
    }
}

impl Drop for Setup {
    fn drop(&mut self) {
        self.0.child.set_patient(false);
    }
}

//! Nodes whose code runs in a user's program, behind the JSON-lines interface.
//!
//! ```text
//!   settings: Program ──greet──▶ the program's declarations
//!   node:     Instance ──call──▶ this thread's child ──▶ Reply ──▶ effects, one by one
//! ```
//!
//! Each thread has one child, which hosts the instances of all nodes and seeds: starting a process
//! per boot is more than ten times slower. A host protocol decides what the lines mean; this block
//! has what all hosts share: the greeting, limits, failures and printed text.
//!
//! A failure unwinds, like a panic in a built-in protocol. An exception or an exit fails one seed.
//! A hang or a malformed reply stops the command, because every seed would pay for it again.

mod child;
mod instance;
pub(crate) mod json;
mod setup;

pub(crate) use child::{
    ChildLoan, begin_run, release_child, run_number, runs_begun, with_fresh_child,
};
pub(crate) use instance::{Call, Instance};
pub(crate) use setup::Setup;

use crate::{
    base::{
        model_version::{Correction, ModelVersion},
        playground_module::not_in_playground,
        text::{
            diagnostic::{Code, Diagnostic},
            sanitize::sanitize_lines,
            source::Span,
        },
    },
    engine::api::{
        declarations::LoadContext,
        program::{FAILURE_PREFIX, Launcher, ProgramFailure},
    },
};
use json::Object;
use std::{fmt, sync::Arc};

/// The version of the interface.
const VERSION: u32 = 1;

/// Fails the current seed on behalf of the user's program. The first line identifies the failure.
pub(crate) fn fail_seed(text: &str) -> ! {
    std::panic::resume_unwind(Box::new(ProgramFailure(format!("{FAILURE_PREFIX}{text}"))))
}

/// Returns the members that only an application's `boot` has, each preceded by a comma.
pub(crate) fn application_boot(version: ModelVersion, run: u64) -> String {
    let models =
        (version.has(Correction::VersionInBoot)).then(|| format!(r#","models":{version}"#));
    format!(r#","run":{run}{}"#, models.unwrap_or_default())
}

/// The user's program, as one protocol uses it.
#[derive(Clone)]
pub(crate) struct Program {
    launcher: Arc<dyn Launcher>,
    /// The first line that each child receives.
    hello: Arc<str>,
}

/// Omits the launcher, because settings are compared by their `Debug` output.
impl fmt::Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Program")
    }
}

impl Program {
    /// Greets the program of the command line and passes its reply, without `version`, to `parse`.
    /// `features` are the additions to the interface that the program may use.
    /// Errors are reported at `span`. Returns `None` after an error, or if there is no program.
    pub(crate) fn greet<T>(
        context: &mut LoadContext<'_>,
        (protocol, features): (&str, &[&str]),
        span: Span,
        parse: impl FnOnce(&mut Object<'_>) -> Result<T, String>,
    ) -> Option<(Self, T)> {
        let Some(launcher) = context.launcher.cloned() else {
            context.missing_program = Some(span);
            return None;
        };
        not_in_playground();
        let features = if features.is_empty() {
            String::new()
        } else {
            format!(r#","features":{features:?}"#)
        };
        let hello =
            format!(r#"{{"on":"hello","version":{VERSION},"protocol":"{protocol}"{features}}}"#);
        let program = Self { launcher, hello: hello.into() };
        let parsed = child::current(&program).and_then(|child| parse_hello(child.hello(), parse));
        let report = |reason: String| {
            let reason = sanitize_lines(&reason);
            let (message, details) = reason.split_once('\n').unwrap_or((&reason, ""));
            let error = Diagnostic::error(Code::BadSetting, span, format!("the program {message}"))
                .label("needs the program");
            context.errors.push(if details.is_empty() { error } else { error.help(details) });
        };
        Some((program, parsed.map_err(report).ok()?))
    }

    /// Returns whether a child of `other` can serve this program.
    fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.launcher, &other.launcher) && self.hello == other.hello
    }
}

fn parse_hello<T>(
    line: &str,
    parse: impl FnOnce(&mut Object<'_>) -> Result<T, String>,
) -> Result<T, String> {
    let invalid = |reason| instance::invalid_reply(&format!("to `hello`, {reason}"), line);
    let mut reply = Object::parse(line).map_err(invalid)?;
    if let Some(error) = reply.optional::<String>("error").map_err(invalid)? {
        return Err(format!("failed to start: {error}"));
    }
    let version: u32 = reply.required("version").map_err(invalid)?;
    if version != VERSION {
        return Err(format!(
            "uses version {version} of the interface, and this splitbrain has version {VERSION}"
        ));
    }
    let parsed = parse(&mut reply).map_err(invalid)?;
    reply.finish().map_err(invalid)?;
    Ok(parsed)
}

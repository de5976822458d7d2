//! Catches panics and captures their message and source location, per thread.
//!
//! ```text
//!   catch_panic(f) ── f panics ──▶ the hook stores message and location ──▶ Err
//!   a panic outside catch_panic ──▶ the previous hook
//! ```
//!
//! The panic hook is process-wide, so it is installed once and consults a thread-local flag.
//! Swapping it around each call would race: threads would restore each other's hooks.

use crate::{
    cli::prelude::*,
    engine::{
        api::{
            engine_error::is_engine_error,
            invariants::evaluated_invariant,
            program::{FAILURE_PREFIX, ProgramFailure},
        },
        replay::is_experimenting,
        sim::{
            cancel::{CANCELLED_MESSAGE, RunCancelled},
            progress::Trapped,
        },
    },
    report::panic::with_panic,
    scenario::run::LATER_PANIC,
    search::{
        shrink::CapturedRun,
        verdict::{IN_INVARIANT, is_checker_panic, is_internal_panic, panicked_invariant},
    },
};
use std::{
    any::Any,
    cell::{Cell, RefCell},
    panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind},
    sync::{Arc, Once, OnceLock},
};

std::thread_local! {
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
    /// The panics since the outermost `catch_panic` began, the latest last.
    static PANICS: RefCell<Vec<Panic>> = const { RefCell::new(Vec::new()) };
}

/// The number of panics that are kept. Code that catches its own can have any number.
const PANICS_MAX: usize = 64;

struct Panic {
    /// `None` unless the payload is a text.
    payload: Option<String>,
    /// With the location.
    message: String,
}

/// Calls `function`, and returns a panic's message and location as the error.
pub(crate) fn catch_panic<T>(function: impl FnOnce() -> T) -> Result<T, String> {
    install_hook();
    let outer = IS_CATCHING.replace(true);
    if !outer {
        PANICS.with_borrow_mut(Vec::clear);
    }
    let result = catch_unwind(AssertUnwindSafe(function));
    IS_CATCHING.set(outer);
    result.map_err(|payload| match payload.downcast::<ProgramFailure>() {
        Ok(failure) => failure.0,
        Err(payload) if payload.is::<RunCancelled>() => CANCELLED_MESSAGE.to_owned(),
        Err(payload) => match payload.downcast::<Trapped>() {
            Ok(trapped) => trapped.0,
            Err(payload) => message_of(payload.as_ref()),
        },
    })
}

/// Returns the message of the panic with this payload. A destructor may have caught a later one of its
/// own, which then follows the message.
fn message_of(payload: &dyn Any) -> String {
    let text = text_of(payload);
    let panics = PANICS.take();
    if let Some(error) = text.filter(|text| is_engine_error(text)) {
        return error.to_owned();
    }
    let Some(last) = panics.last() else { return String::new() };
    match panics.iter().rfind(|panic| panic.payload.as_deref() == text) {
        Some(first) if !std::ptr::eq(first, last) => {
            format!("{}{LATER_PANIC}{}", first.message, last.message)
        }
        _ => last.message.clone(),
    }
}

fn text_of(payload: &dyn Any) -> Option<&str> {
    let owned = payload.downcast_ref::<String>().map(String::as_str);
    owned.or_else(|| payload.downcast_ref::<&str>().copied())
}

fn remember(info: &PanicHookInfo<'_>) {
    let panic =
        Panic { payload: text_of(info.payload()).map(str::to_owned), message: describe(info) };
    PANICS.with_borrow_mut(|panics| {
        if panics.len() == PANICS_MAX {
            panics.remove(0);
        }
        panics.push(panic);
    });
}

/// Catches the panics of a search that counts them as findings, and keeps the first that is a bug in
/// splitbrain instead.
#[derive(Debug, Default)]
pub(crate) struct PanicWatch(Arc<OnceLock<String>>);

impl PanicWatch {
    pub(crate) fn catcher(&self) -> impl Fn(&mut dyn FnMut()) -> Result<(), String> + Sync + use<> {
        let first = Arc::clone(&self.0);
        move |function| {
            catch_panic(function).inspect_err(|panic| {
                if is_internal_panic(panic) {
                    first.get_or_init(|| panic.clone());
                }
            })
        }
    }

    /// Reports the bug in splitbrain if there was one, and otherwise returns `code`.
    pub(crate) fn exit_code(&self, environment: &Environment<'_>, code: Code) -> Code {
        self.0.get().map_or(code, |panic| environment.report_internal_error(panic))
    }
}

/// Returns a captured run with its panic, if any, among its results.
pub(crate) fn displayed(CapturedRun { run, panic }: CapturedRun) -> Run {
    match panic {
        Some(panic) => with_panic(run, &panic),
        None => run,
    }
}

/// Describes a panic in a run of `protocol`, naming the component, and returns the exit code.
pub(crate) fn blame(panic: &str, protocol: &str) -> (String, Code) {
    if panic.starts_with(FAILURE_PREFIX) || is_engine_error(panic) {
        return (panic.to_owned(), Code::NotAsExpected);
    }
    let code = if is_internal_panic(panic) { Code::OurBug } else { Code::NotAsExpected };
    (format!("{} panicked: {panic}", culprit(panic, protocol)), code)
}

/// Names the component that has panicked in a run of `protocol`.
pub(crate) fn culprit(panic: &str, protocol: &str) -> String {
    match panicked_invariant(panic) {
        Some(name) => format!("the invariant `{name}` of {protocol}"),
        None if is_checker_panic(panic) => "a checker".to_owned(),
        None => protocol.to_owned(),
    }
}

/// Formats a panic. The name of an invariant joins the location, which a fingerprint omits.
fn describe(info: &PanicHookInfo<'_>) -> String {
    let message = info.to_string();
    match evaluated_invariant() {
        Some(name) => message.replacen(":\n", &format!("{IN_INVARIANT}{name}:\n"), 1),
        None => message,
    }
}

fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if is_experimenting() {
                return;
            }
            if IS_CATCHING.get() {
                remember(info);
            } else {
                previous_hook(info);
            }
        }));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watch_keeps_the_first_panic_of_splitbrain_and_no_failure_of_a_program() {
        let watch = PanicWatch::default();
        let catch = watch.catcher();
        let failure = || Box::new(ProgramFailure(format!("{FAILURE_PREFIX}an exception")));
        assert!(catch(&mut || std::panic::resume_unwind(failure())).is_err());
        assert_eq!(watch.0.get(), None);

        assert!(catch(&mut || panic!("the first")).is_err());
        assert!(catch(&mut || panic!("the second")).is_err());
        assert!(watch.0.get().unwrap().ends_with("the first"));
    }

    #[test]
    fn a_panic_that_was_caught_does_not_replace_the_one_that_unwinds() {
        struct Cleanup;
        impl Drop for Cleanup {
            fn drop(&mut self) {
                _ = catch_unwind(|| panic!("afterwards"));
            }
        }
        let failed: Result<(), String> = catch_panic(|| {
            _ = catch_unwind(|| panic!("before"));
            let _cleanup = Cleanup;
            panic!("the cause");
        });
        let message = failed.expect_err("the function panics");
        let (first, later) = message.split_once(LATER_PANIC).expect("the later panic is named");
        assert!(first.ends_with("the cause") && later.ends_with("afterwards"), "{message}");
    }

    #[test]
    fn each_thread_captures_its_own_panic() {
        std::thread::scope(|scope| {
            for thread in 0..8 {
                scope.spawn(move || {
                    for round in 0..50 {
                        let message =
                            catch_panic(|| assert!(round < 0, "{thread} in round {round}"));
                        let message = message.expect_err("the thread panicked");
                        assert!(
                            message.contains(&format!("{thread} in round {round}")),
                            "{message}"
                        );
                        assert!(message.contains("panics.rs"), "{message}");
                        assert_eq!(catch_panic(|| round), Ok(round));
                    }
                });
            }
        });
    }
}

//! Loading a scenario that needs a program when the command line names none.
//!
//! The rest of the scenario is still validated, except for the names that only the program knows.

use super::load::LoadError;
use crate::{scenario::prelude::*, vocabulary::blueprint::tables::UNDECLARED};

const MESSAGE: &str = "this scenario runs your own code, and no program is given";

/// Returns the error for the part of a scenario that needs the program.
pub(super) fn error(span: Span) -> Diagnostic {
    Diagnostic::error(Code::BadSetting, span, MESSAGE)
        .label("needs a program")
        .help("add the command that starts it, such as `--program 'python3 node.py'`")
}

/// Returns whether a diagnostic is about the missing program.
pub(crate) fn is_error(diagnostic: &Diagnostic) -> bool {
    diagnostic.message == MESSAGE
}

/// If the program is missing, removes the errors about names that it might declare.
pub(super) fn drop_consequences(errors: &mut Vec<Diagnostic>) {
    if errors.iter().any(is_error) {
        errors.retain(|error| {
            !matches!(error.code, Code::UnknownStep | Code::UnknownLabel)
                && !error.help.iter().any(|help| help == UNDECLARED)
        });
    }
}

/// Returns whether the missing program is a scenario's only error.
pub(crate) fn is_only_error(error: &LoadError) -> bool {
    error.mistakes.iter().all(is_error)
}

//! The failure of a run in which a storage engine has returned an error that no fault explains.
//!
//! ```text
//!   the storage engine returned an error:
//!   SmallLog: `open` failed: the snapshot is damaged
//! ```
//!
//! It unwinds like a panic and has the same form, so it has the property and the fingerprint of one.
//! It names no location, since that would be in splitbrain.

/// The first line of the failure's message.
const HEADING: &str = "the storage engine returned an error:";

/// Ends the run. The panic hook does not see this, so the payload is the whole message.
pub(crate) fn raise_engine_error(error: &str) -> ! {
    std::panic::resume_unwind(Box::new(format!("{HEADING}\n{error}")))
}

/// Returns whether the message of a failed run is about an error of a storage engine.
pub(crate) fn is_engine_error(message: &str) -> bool {
    message.starts_with(HEADING)
}

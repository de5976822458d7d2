//! Error hints for the node logs of external systems.
//!
//! ```text
//!   {"states":{"Decide":[7,"Commit"]}}    there is no `Decide` here, did you mean `Decided`?
//!   {"node":"shop","state":{…}}           no field is called `state`, did you mean `states`?
//! ```

use crate::base::text::diagnostic::suggest;
use serde_json::{Map, Value as Json};

const UNKNOWN_NAME: &str = "there is no `";

/// Reports a name that is not among `known`.
pub(super) fn unknown_name(name: &str, known: &[&str]) -> String {
    match suggest(name, known.iter().copied()) {
        Some(near) => format!("{UNKNOWN_NAME}{name}` here, did you mean `{near}`?"),
        None => format!("{UNKNOWN_NAME}{name}` here: {}", known.join(", ")),
    }
}

pub(super) fn is_unknown_name(message: &str) -> bool {
    message.starts_with(UNKNOWN_NAME)
}

/// Formats an error of serde with a spelling suggestion. `types` are further names of payloads.
pub(super) fn format_json_error(
    error: &serde_json::Error,
    payload: &Json,
    types: &[&str],
) -> String {
    let message = error.to_string();
    let quoted: Vec<&str> = message.split('`').skip(1).step_by(2).collect();
    match quoted.as_slice() {
        [unknown, known @ ..] if message.starts_with("unknown variant") => {
            let mut known = known.to_vec();
            // Only facts and requests have this variant, and only they can be custom.
            if known.pop_if(|last| *last == "Own").is_some() {
                known.extend(types);
            }
            unknown_name(unknown, &known)
        }
        [missing] if message.starts_with("missing field") => {
            let given = payload.as_object().and_then(|payload| payload.values().next());
            let given = given.and_then(Json::as_object).into_iter().flat_map(Map::keys);
            let suggestion = suggest(missing, given.map(String::as_str));
            let suggestion = suggestion
                .map_or_else(String::new, |suggestion| format!("; there is `{suggestion}`"));
            format!("`{missing}` is missing{suggestion}")
        }
        _ => message,
    }
}

//! Makes the deadlines of a scenario's rules count from the end of faults.
//!
//! ```text
//!   LeadsTo(…, within: "1s") ──aimed chaos──▶ LeadsTo(…, within: "1s", after_faults: true)
//! ```
//!
//! No design meets a deadline during an outage that is longer. The scenario's text is edited, so that
//! a shrunk scenario, which copies the checks, is judged in the same way.

use super::AIMED_FLAG;
use crate::{base::text::decode::decode_parsed, scenario::prelude::*};

/// The text that aimed chaos adds to a rule: a prefix, the value and a suffix.
const AFTER_FAULTS: [&str; 3] = [", after_faults: ", "true", ""];

/// Returns each `LeadsTo` rule that has a deadline, in the order of the text, with that deadline.
fn rules<'n>(text: &str, root: &'n SyntaxNode) -> Vec<(&'n SyntaxNode, Duration)> {
    let mut rules = Vec::new();
    let mut rest = Vec::from_iter(root.field(text, "checks"));
    while let Some(node) = rest.pop() {
        let within = node.field(text, "within").filter(|_| node.name(text) == Some("LeadsTo"));
        match within.and_then(|it| decode_parsed::<Option<Duration>>(text, it, it.span).ok()?) {
            Some(within) => rules.push((node, within)),
            None => rest.extend(node.children().into_iter().rev()),
        }
    }
    rules
}

/// Returns the longest deadline of a rule, or zero.
pub(super) fn longest(text: &str, root: &SyntaxNode) -> Duration {
    rules(text, root).into_iter().map(|(_, within)| within).max().unwrap_or(Duration::ZERO)
}

/// Adds `after_faults` to each rule with a deadline that lacks it. Returns `None` if there is none.
pub(super) fn counted_after_faults(edited: &EditedText, root: &SyntaxNode) -> Option<EditedText> {
    let text = &edited.text;
    let mut result = None;
    for (rule, _) in rules(text, root).into_iter().rev() {
        if let (None, Some(within)) = (rule.field(text, "after_faults"), rule.field(text, "within"))
        {
            let result: &mut EditedText = result.get_or_insert_with(|| edited.clone());
            result.insert(within.span.end, AFTER_FAULTS, AIMED_FLAG);
        }
    }
    result
}

/// Maps an offset in the result of [`counted_after_faults`] to the text before that edit.
pub(crate) fn original_offset(original: &str, edited: &str, offset: usize) -> usize {
    let inserted = AFTER_FAULTS.concat();
    let mut shift = 0;
    for (at, _) in edited.match_indices(&inserted).take_while(|(at, _)| *at < offset) {
        if original.get(at - shift..).is_some_and(|rest| !rest.starts_with(&inserted)) {
            shift += inserted.len().min(offset - at);
        }
    }
    offset - shift
}

/// Warns that the deadlines of an edited scenario no longer bound the time of work during faults.
pub(in crate::scenario) fn moved_deadlines(text: &str, root: &SyntaxNode) -> Option<Diagnostic> {
    let (rule, _) = *rules(text, root).first()?;
    let message = "under aimed chaos, `within` counts from the end of faults".to_owned();
    let warning = Diagnostic::warning(Code::BadSetting, rule.field(text, "within")?.span, message);
    let help =
        "slow work can pass here, so also sweep without chaos; write `after_faults` to choose";
    Some(warning.label("not checked before then").help(help))
}

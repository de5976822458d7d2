//! Finds the entries of a workload whose values cannot fit the statements of their handler.
//!
//! ```text
//!   "shift": Is("night") ──▶ WHERE shift = $shift, an integer
//!   "doctor": Is("ann") ───▶ WHERE doctor = $doctor, which holds only 'alice' and 'bob'
//! ```
//!
//! The counts of a sweep miss such an entry if another one calls the same handler with good values.

use super::{Blueprint, actions::ListRole, or_intended};
use crate::{
    base::{
        fields::Scalar,
        symbol::Symbol,
        text::diagnostic::{Code, Diagnostic, suggest},
    },
    engine::api::declarations::CallSignature,
    sql::{ParameterUse, TextSource},
};

impl Blueprint {
    /// Returns at most one warning for each entry of the workload.
    pub(crate) fn check_inputs(&self) -> impl Iterator<Item = Diagnostic> {
        self.calls.iter().filter_map(|call| {
            let mut uses = self.texts.parameters.iter();
            let (action, warning) = uses.find_map(|&(action, field, needs)| {
                Some((action, self.check_input(call, action, field, needs)?))
            })?;
            (!self.is_intended(self.code.step_of(action))).then_some(warning)
        })
    }

    fn check_input(
        &self,
        call: &CallSignature,
        action: usize,
        field: Symbol,
        needs: ParameterUse,
    ) -> Option<Diagnostic> {
        let code = &self.code;
        let step = self.code.step_of(action);
        let handler = Some(code.handler_of(action)).filter(|handler| handler.name == call.to)?;
        let is_replaced = code.actions[handler.actions.clone()].iter().any(|other| {
            other.span.start < code.actions[action].span.start
                && other.fields_written.contains(&field)
        });
        let is_conditional = code.enclosing(action).any(|list| list.role != ListRole::Body);
        if is_replaced || is_conditional {
            return None;
        }
        let values =
            || call.values.iter().filter(|(name, _)| *name == field).map(|(_, value)| *value);
        let (problem, near) = match needs {
            ParameterUse::Converted(conversion) => {
                let errors: Option<Vec<String>> =
                    values().map(|value| conversion.error(value.as_text()?)).collect();
                (format!("{step} cannot take: {}", errors?.first()?), None)
            }
            ParameterUse::Matched(column) => {
                let stored = self.fixed_texts(column)?;
                let first = values().next()?;
                let may_match = |value: Scalar| match value {
                    Scalar::Text(text) => stored.contains(&text.as_str()),
                    Scalar::Int(_) => stored.iter().any(|text| text.parse::<i64>().is_ok()),
                    _ => true,
                };
                (!values().any(may_match)).then_some(())?;
                let near =
                    first.as_text().and_then(|text| suggest(text.as_str(), stored.iter().copied()));
                (
                    format!(
                        "{step} looks for in the column `{column}`, where nothing can write it"
                    ),
                    near,
                )
            }
        };
        let message = format!("these calls send a `{field}` that {problem}");
        let mut warning =
            Diagnostic::warning(Code::BadSetting, call.span, message).label("these calls");
        warning.help.extend(near.map(|near| format!("did you mean '{near}'?")));
        Some(warning.help(or_intended("correct the field's values", step)))
    }

    /// Returns the texts of a column, if the system stores only literals in it.
    fn fixed_texts(&self, column: Symbol) -> Option<Vec<&'static str>> {
        let sources = self.texts.stored.iter().filter(|(name, _)| *name == column);
        let literal = |(_, source): &(Symbol, TextSource)| match source {
            TextSource::Literal(text) => Some(text.as_str()),
            TextSource::Name(_) | TextSource::Unknown => None,
        };
        let texts: Vec<&str> = sources.map(literal).collect::<Option<_>>()?;
        (!texts.is_empty() && !self.code.has_program()).then_some(texts)
    }
}

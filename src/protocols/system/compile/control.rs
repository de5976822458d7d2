//! Compiles the actions of control flow, for a handler's list or for a transaction's operations.
//!
//! ```text
//!   If(when, then: [a], else: [b]) ──▶ [If(skip 2), a, Skip(1), b]
//!   Try(do: [a], on_failure: [b]) ───▶ [Try(1), a, EndTry(1), b]
//!   ForEach(rows, do: [a]) ──────────▶ [query, Loop(skip 2), a, Repeat]
//! ```

use super::{Compiler, handlers::Scope};
use crate::{
    base::symbol::Symbol,
    protocols::system::{
        model::{
            control::{Control, TryPolicy},
            values::{Reason, Shared},
        },
        settings::{Action, place::Place},
    },
    sql::Statement,
};
use std::sync::Arc;

/// The maximum number of attempts of an action, over all the `Try` around it.
const ATTEMPTS_MAX: u32 = 1000;

/// A list that actions are compiled into.
pub(super) trait Code {
    fn len(&self) -> usize;

    /// Appends an action of control flow, and returns its index.
    fn push(&mut self, control: Control) -> usize;

    fn replace(&mut self, index: usize, control: Control);

    /// Appends the query of a loop.
    fn add_query<'a>(
        &mut self,
        compiler: &mut Compiler<'a>,
        text: &str,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<Shared<Statement>>;

    /// Appends a nested list.
    fn add_list<'a>(
        &mut self,
        compiler: &mut Compiler<'a>,
        actions: &[Action],
        runs: Runs,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    );
}

/// How often a nested list runs when its action does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Runs {
    Always,
    /// It is one of two alternatives.
    AsBranch,
    Sometimes,
}

pub(super) fn is_control(action: &Action) -> bool {
    use Action::*;
    matches!(action, If { .. } | Let(_) | ForEach { .. } | Try { .. } | Refuse(_) | Fail(_))
}

fn always_aborts(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::Refuse(_) | Action::Fail(_)))
}

impl<'a> Compiler<'a> {
    pub(super) fn control(
        &mut self,
        action: &Action,
        code: &mut dyn Code,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<()> {
        match action {
            Action::Let(values) => {
                let mut compiled = Vec::new();
                for (name, text) in values.iter() {
                    self.check_name(name, place.item(0).key(name));
                    compiled.extend(
                        self.expression(text, Some(name), place.item(0).entry(name))
                            .map(|it| (name, it)),
                    );
                }
                code.push(Control::Let(compiled));
            }
            &(Action::Refuse(why) | Action::Fail(why)) => {
                let is_final = matches!(action, Action::Refuse(_));
                code.push(Control::Abort(if is_final {
                    Reason::Refusal(why)
                } else {
                    Reason::Exception(why)
                }));
            }
            Action::If { when, then, r#else } => {
                self.branch(when, [then, r#else], code, scope, place)?;
            }
            Action::ForEach { rows, r#do } => {
                let query = code.add_query(self, rows, scope, place.field("rows"));
                let start = code.push(Control::Repeat);
                code.add_list(self, r#do, Runs::Sometimes, scope, place.field("do"));
                let end = code.push(Control::Repeat);
                code.replace(start, Control::Loop(query?, end - start));
            }
            &Action::Try { ref r#do, attempts, ref retry_on, ref on_failure, rethrow } => {
                self.check_retry_on(retry_on, attempts, place.field("retry_on"));
                let outer = scope.attempts;
                if !(1..=ATTEMPTS_MAX).contains(&(outer * u32::from(attempts))) {
                    let message =
                        format!("`attempts` is {attempts}, but an action has 1 to {ATTEMPTS_MAX}");
                    let help = "the attempts of nested `Try` multiply; change the number";
                    self.error(place.field("attempts").span(), message, help);
                    return None;
                }
                let start = code.push(Control::Repeat);
                scope.attempts *= u32::from(attempts);
                code.add_list(self, r#do, Runs::Always, scope, place.field("do"));
                scope.attempts = outer;
                let end = code.push(Control::Repeat);
                code.add_list(self, on_failure, Runs::Sometimes, scope, place.field("on_failure"));
                if rethrow {
                    code.push(Control::Rethrow);
                }
                let policy = (rethrow || !retry_on.is_empty())
                    .then(|| Arc::new(TryPolicy { retry_on: retry_on.clone(), rethrows: rethrow }));
                code.replace(start, Control::Try { attempts, length: end - start - 1, policy });
                code.replace(end, Control::EndTry(code.len() - end - 1));
            }
            _ => unreachable!("the action is one of control flow"),
        }
        Some(())
    }

    fn check_retry_on(&mut self, names: &[Symbol], attempts: u16, place: Place<'_>) {
        if attempts == 1 && !names.is_empty() {
            let message = "`retry_on` has no effect, because `attempts` is 1";
            self.error(place.span(), message, "add `attempts: 3`");
        }
        let reasons = Reason::BUILT_IN.map(Reason::as_str);
        for (index, name) in names.iter().map(|name| name.as_str()).enumerate() {
            let is_sqlstate = name.len() == 5
                && name.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
            if !is_sqlstate && !reasons.contains(&name) {
                let message = format!("{name:?} is neither a SQLSTATE nor a built-in reason");
                let help =
                    format!("write a code such as \"40P01\", or one of {}", reasons.join(", "));
                self.error(place.item(index).span(), message, help);
            }
        }
    }

    /// Compiles an `If`. Each branch may commit the handler's `once_per` key.
    fn branch(
        &mut self,
        when: &str,
        [then, otherwise]: [&[Action]; 2],
        code: &mut dyn Code,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<()> {
        let condition = self.expression(when, None, place.field("when"));
        let start = code.push(Control::Repeat);
        let once = scope.once;
        let last_row = scope.last_row;
        code.add_list(self, then, Runs::AsBranch, scope, place.field("then"));
        let after_then = (std::mem::replace(&mut scope.once, once), scope.last_row);
        scope.last_row = last_row;
        let middle = code.push(Control::Repeat);
        code.add_list(self, otherwise, Runs::AsBranch, scope, place.field("else"));
        code.replace(middle, Control::Skip(code.len() - middle - 1));
        if always_aborts(otherwise) {
            (scope.once, scope.last_row) = after_then;
        } else if !always_aborts(then) {
            scope.last_row = scope.last_row.filter(|_| scope.last_row == after_then.1);
            scope.is_once_partial |= scope.once.is_some() != after_then.0.is_some();
            scope.once = scope.once.or(after_then.0);
        }
        code.replace(start, Control::If(condition?, middle - start));
        Some(())
    }
}

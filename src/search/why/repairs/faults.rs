//! Keeps a scenario's faults in effect when a repair removes or renames the step that they name.
//!
//! ```text
//!   Before(Step("api.place.Enqueue")) ──an outbox replaces it──▶ Before(Step("api.place.end"))
//! ```

use super::super::{Change, FailingRun, fault_path};
use crate::{
    base::{order::Order as _, symbol::Symbol},
    scenario::model::Event,
    search::prelude::*,
    vocabulary::blueprint::actions::{Action, Code},
};

/// Keeps each fault at its action, or moves it to the next one of its handler if that action is gone.
pub(super) fn follow_steps(
    failing: &FailingRun<'_>,
    code: &Code,
    faults: &[Fault],
    mut change: Change,
) -> Change {
    let named = faults.iter().enumerate().filter_map(|(index, fault)| {
        use TriggerSpec::{After, Before, Inside};
        let (Before { event, .. } | After { event, .. } | Inside { event, .. }) = &fault.when
        else {
            return None;
        };
        let Event::Step(step) = event else { return None };
        let action = code.actions.iter().position(|action| action.step == Some(step))?;
        let is_edited =
            change.sets.iter().any(|(path, _)| path.starts_with(&code.handler_of(action).path));
        is_edited.then_some((index, fault, action))
    });
    let named: Vec<_> = named.collect();
    let calm = [("faults".to_owned(), "[]".to_owned())];
    let Some(plan) =
        named.first().and_then(|_| failing.plan_with(&[&change.sets[..], &calm].concat()))
    else {
        return change;
    };
    let changed = &plan.catalog.blueprint().expect("a changed system is a system").code;
    let before = (code, &*failing.plan.text);
    let after = (changed, &*plan.text);
    for (index, fault, action) in named {
        let own = counterpart(action, before, after);
        if own == code.actions[action].step {
            continue;
        }
        let handler = code.handler_of(action);
        let end = code.actions[action].span.end;
        let later = handler.actions.clone().filter(|other| end <= code.actions[*other].span.start);
        let next = later
            .filter_map(|other| {
                Some((code.actions[other].span.start, counterpart(other, before, after)?))
            })
            .min();
        let step = own.or(next.map(|(_, step)| step));
        let step = step.map_or(format!("{}.end", handler.name), str::to_owned);
        change.description += &format!(", and the fault `{}` at the step {step}", fault.id);
        change.sets.push((
            format!("{}.when.event", fault_path(index, &fault.id)),
            format!("Step({step:?})"),
        ));
    }
    change
}

/// The outline of a scenario, and its text.
type Version<'a> = (&'a Code, &'a str);

/// Returns the step of an action after a change. Steps are numbered by kind, so a change that adds or
/// removes an action renames the later ones of that kind.
fn counterpart(action: usize, before: Version<'_>, after: Version<'_>) -> Option<&'static str> {
    let (code, _) = before;
    let own = &code.actions[action];
    let handler = code.handler_of(action).name;
    let [old, new] = [before, after].map(|version| siblings(version, handler, own));

    let position = old.iter().position(|it| it.start == own.span.start)?;
    let source = &old[position].source;
    let nth = old[..position].iter().filter(|it| it.source == *source).count();
    let unchanged = new.iter().filter(|it| it.source == *source).nth(nth);
    let edited = new.get(position).filter(|_| old.len() == new.len());
    unchanged.or(edited)?.step.filter(|_| own.step.is_some())
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Sibling {
    /// Its offset in the text.
    start: usize,
    /// Its text, without whitespace.
    source: String,
    step: Option<&'static str>,
}

/// Returns a handler's actions of the same kind as `like`, in the order of the text.
fn siblings((code, text): Version<'_>, handler: Symbol, like: &Action) -> Vec<Sibling> {
    let handlers = code.handlers.iter().filter(|other| other.name == handler);
    let actions = handlers.flat_map(|handler| &code.actions[handler.actions.clone()]);
    let mut siblings = Vec::new();
    for action in actions.filter(|action| action.name == like.name) {
        let source = text[action.span.start..action.span.end].split_whitespace().collect();
        siblings.push(Sibling { start: action.span.start, source, step: action.step });
    }
    siblings.order();
    siblings
}

//! Builds typed calls from each `invoke` and its `ok`, `fail` or `info`.
//!
//! ```text
//!   invoke(p0, read x) ──▶ open[p0] ──ok(p0, read x, 7)──▶ Call { Read(7), ended }
//!                             ├──fail──▶ dropped: it had no effect
//!                             └──info, or the end of the file──▶ Call { Read(?), open }
//! ```
//!
//! Calls stay in invocation order.

use super::{CasFail, ValueEncoding, intern};
use crate::{
    base::text::diagnostic::suggest,
    checkers::{
        history::{
            calls::{Action, Call, History, ListRef, Observed, ObservedList, Value},
            linearizability::models::Model,
        },
        logs::{
            history::{Event, EventKind, EventLog},
            records::{Raw, RawValue},
        },
    },
};

/// Interprets the events of a log for one model.
pub(super) struct CallMatcher<'l> {
    log: &'l EventLog,
    model: Model,
    cas_fail: CasFail,
    encoding: ValueEncoding,
    history: History,
    /// A register's initial value, which a delete restores.
    initial: Value,
    /// All calls in invocation order, with `None` for failed and invalid ones.
    calls: Vec<Option<Call>>,
}

impl<'l> CallMatcher<'l> {
    pub(super) fn new(
        log: &'l EventLog,
        model: Model,
        cas_fail: CasFail,
        encoding: ValueEncoding,
    ) -> Self {
        let history = History::default();
        let initial = Value::NOTHING;
        Self { log, model, cas_fail, encoding, history, initial, calls: Vec::new() }
    }

    pub(super) fn set_initial(&mut self, initial: &RawValue<'_>) {
        self.initial = self.intern(initial);
    }

    pub(super) fn add(&mut self, event: Event<'l>) -> Result<(), String> {
        if event.kind != EventKind::Invoke {
            return self.complete(&event);
        }
        self.calls.push(None);
        self.check_function(event.function)?;
        let (key, value) = self.key_and_value(&event, event.value)?;
        let key = self.intern(&key);
        let action = self.parse_invocation(event.function, &value)?;
        let call =
            Call { process: event.process, key, action, invoked: event.position, ended: None };
        self.calls[event.call] = Some(call);
        Ok(())
    }

    fn check_function(&self, function: &str) -> Result<(), String> {
        let known = self.model.functions();
        if known.contains(&function) {
            return Ok(());
        }
        if function.is_empty() {
            return Err(
                "`f` is missing: name the operation's field with --field f=FIELD".to_owned()
            );
        }
        let near = suggest(function, known.iter().copied());
        let hint = near.map_or_else(String::new, |near| format!(", did you mean `{near}`?"));
        Err(format!("`f` is {function:?}{hint} (one of {})", known.join(", ")))
    }

    /// Parses an event's key and value. Splits a `[key, value]` pair, but not a two-element list
    /// that a read returned.
    fn key_and_value(
        &self,
        event: &Event<'l>,
        value: Raw<'l>,
    ) -> Result<(RawValue<'l>, RawValue<'l>), String> {
        let holds_lists = matches!(self.model, Model::KvAppend | Model::Set);
        let is_list_result = event.kind == EventKind::Ok && event.function == "read" && holds_lists;
        let mut value = value.parse()?;
        if let RawValue::List(parts) = &mut value
            && let [key, value] = &mut parts[..]
            && self.encoding.is_keyed
            && (!is_list_result
                || matches!(value, RawValue::List(_) | RawValue::Text(_) | RawValue::Null))
        {
            return Ok([key, value].map(|part| std::mem::replace(part, RawValue::Null)).into());
        }
        Ok((event.key.parse()?, value))
    }

    fn complete(&mut self, event: &Event<'l>) -> Result<(), String> {
        let Some(call) = self.calls[event.call] else { return Ok(()) };
        let invoke = self.log.invocation(event);
        let differs =
            |field| Err(format!("`{field}` differs from that in {}", self.log.locate(invoke.line)));
        if !event.function.is_empty() && event.function != invoke.function {
            self.check_function(event.function)?;
            return differs("f");
        }
        let value = match call.action {
            Action::Contains(..) if !event.result.is_null() => event.result,
            Action::Dequeue(_) | Action::Pop(_) => event.returned(),
            action if action.only_observes() => event.returned(),
            _ => event.value,
        };
        let mut completion = *event;
        completion.function = invoke.function;
        let (key, value) = self.key_and_value(&completion, value)?;
        if key != RawValue::Null && intern(&mut self.history.names, &key) != call.key {
            return differs("key");
        }
        let action = match (event.kind, call.action) {
            (EventKind::Ok, Action::Cas { expected, .. }) if event.result.text == "false" => {
                Action::Mismatch { expected }
            }
            (EventKind::Fail, Action::Cas { expected, .. })
                if self.cas_fail == CasFail::Mismatch =>
            {
                Action::Mismatch { expected }
            }
            (EventKind::Fail, _) => {
                self.calls[event.call] = None;
                return Ok(());
            }
            (EventKind::Ok, requested) => self.parse_response(requested, event, &value)?,
            (EventKind::Info | EventKind::Invoke, _) => return Ok(()),
        };
        self.calls[event.call] = Some(Call { action, ended: Some(event.position), ..call });
        Ok(())
    }

    fn parse_invocation(&mut self, function: &str, value: &RawValue<'_>) -> Result<Action, String> {
        Ok(match (self.model, function) {
            (Model::KvAppend, "read") => Action::ReadList(ObservedList::Anything),
            (Model::KvAppend, "write") => Action::Replace(self.list(value, "write")?),
            (Model::KvAppend, _) => Action::Extend(self.appended_list(value)?),
            (Model::Set, "read") => Action::ReadSet(ObservedList::Anything),
            (Model::Set, "add") => Action::Add(self.element(value, "add")?),
            (Model::Set, "remove") => Action::Remove(self.element(value, "remove")?),
            (Model::Set, _) => Action::Contains(self.element(value, "contains")?, false),
            (Model::Queue, "enqueue") => Action::Enqueue(self.element(value, "enqueue")?),
            (Model::Queue, _) => Action::Dequeue(Observed::Anything),
            (Model::Stack, "push") => Action::Push(self.element(value, "push")?),
            (Model::Stack, _) => Action::Pop(Observed::Anything),
            (Model::Mutex, "acquire") => Action::Acquire,
            (Model::Mutex, _) => Action::Release,
            (_, "write") => Action::Write(self.intern(value)),
            (_, "delete") => Action::Write(self.initial),
            (_, "cas") => match value.as_list() {
                Some([expected, new]) => {
                    Action::Cas { expected: self.intern(expected), new: self.intern(new) }
                }
                _ => {
                    return Err(format!(
                        "the `value` of a cas must be [expected, new], not {value}"
                    ));
                }
            },
            _ => Action::Read(Observed::Anything),
        })
    }

    /// Completes an action with the value of its `ok` event.
    fn parse_response(
        &mut self,
        requested: Action,
        event: &Event<'l>,
        value: &RawValue<'_>,
    ) -> Result<Action, String> {
        Ok(match requested {
            Action::Read(_) => Action::Read(Observed::One(self.intern(value))),
            Action::ReadList(_) => Action::ReadList(ObservedList::One(self.list(value, "read")?)),
            Action::ReadSet(_) => Action::ReadSet(ObservedList::One(self.list(value, "read")?)),
            Action::Dequeue(_) => Action::Dequeue(Observed::One(self.intern(value))),
            Action::Pop(_) => Action::Pop(Observed::One(self.intern(value))),
            Action::Contains(element, _) => match (value, value.as_list()) {
                (RawValue::Bool(found), _) => Action::Contains(element, *found),
                (_, Some([asked, RawValue::Bool(found)])) if self.intern(asked) == element => {
                    Action::Contains(element, *found)
                }
                _ => {
                    return Err(format!(
                        "the result of contains must be true or false, not {value}"
                    ));
                }
            },
            other => {
                self.check_acknowledgement(event, value)?;
                other
            }
        })
    }

    /// Checks that the completion of an update agrees with its invocation.
    fn check_acknowledgement(
        &mut self,
        event: &Event<'l>,
        value: &RawValue<'_>,
    ) -> Result<(), String> {
        let invoke = self.log.invocation(event);
        if *value != RawValue::Null && event.value != invoke.value {
            let (_, requested) = self.key_and_value(&invoke, invoke.value)?;
            if self.intern(value) != self.intern(&requested) {
                let place = self.log.locate(invoke.line);
                return Err(format!(
                    "`value` is {value}, but its invocation in {place} has {requested}"
                ));
            }
        }
        event.check_success(&invoke, matches!(invoke.function, "cas" | "acquire"))
    }

    /// Parses a collection element, which must not be `null`.
    fn element(&mut self, value: &RawValue<'_>, function: &str) -> Result<Value, String> {
        let element = Some(self.intern(value)).filter(|element| *element != Value::NOTHING);
        element.ok_or_else(|| format!("{function} needs a non-null `value`"))
    }

    fn intern(&mut self, value: &RawValue<'_>) -> Value {
        intern(&mut self.history.names, value)
    }

    /// Parses an entire list. `null` is the empty list.
    fn list(&mut self, value: &RawValue<'_>, function: &str) -> Result<ListRef, String> {
        let parts = match value {
            RawValue::Null => Vec::new(),
            RawValue::List(parts) if !self.encoding.is_text => return Ok(self.list_of(parts)),
            RawValue::Text(text) if self.encoding.is_text => self.encoding.tokenizer.split(text),
            _ if self.encoding.is_text => {
                return Err(format!(
                    "{function} needs a string, as in the other calls, not {value}"
                ));
            }
            _ => return Err(format!("{function} needs a list as its `value`, not {value}")),
        };
        Ok(self.list_of(&parts))
    }

    /// Parses an append's argument: one element, or the tokens of a string.
    fn appended_list(&mut self, value: &RawValue<'_>) -> Result<ListRef, String> {
        match value {
            RawValue::Text(text) if self.encoding.is_text => {
                Ok(self.list_of(&self.encoding.tokenizer.split(text)))
            }
            _ if self.encoding.is_text => {
                Err(format!("append needs a string, as in the other calls, not {value}"))
            }
            _ => {
                let element = self.element(value, "append")?;
                Ok(self.history.list([element]))
            }
        }
    }

    fn list_of(&mut self, parts: &[RawValue<'_>]) -> ListRef {
        let values: Vec<Value> = parts.iter().map(|part| self.intern(part)).collect();
        self.history.list(values)
    }

    pub(super) fn finish(mut self) -> History {
        self.history.clock = self.log.timing;
        self.history.calls = self.calls.into_iter().flatten().collect();
        self.history.rank_instants();
        self.history
    }
}

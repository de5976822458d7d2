//! Parses transaction histories: the format of `parse/events.rs`, with a list of operations as the
//! value.
//!
//! ```text
//!   {:process 0, :type :invoke, :f :txn, :value [[:append :x 1] [:r :y nil]]}
//!   {:process 0, :type :ok,     :f :txn, :value [[:append :x 1] [:r :y [2]]]}
//! ```
//!
//! A committed transaction's operations come from its `ok` event. For a failed or indeterminate
//! one, only the writes of its invocation are kept. An invocation may write `null` for a value that
//! depends on a read; the completion then supplies it.

use super::log::{Access, NONE, ObjectKind, Transaction, TransactionLog, TransactionOutcome};
use crate::{
    base::text::diagnostic::suggest,
    checkers::{
        history::{
            calls::{Action, Call, History, Value},
            parse::events::intern,
        },
        logs::{
            LineError,
            history::{Event, EventKind, EventLog, canonical_function},
            records::{Raw, RawValue, ValueParser, parse_json_value},
        },
    },
};

/// Parses a transaction history over objects of the given kind.
///
/// # Errors
/// Returns all errors in line order.
#[allow(dead_code, reason = "for the integration tests")]
pub fn read(text: &str, kind: ObjectKind) -> Result<TransactionLog, Vec<LineError>> {
    read_with_initial(text, kind, None)
}

/// Like [`read`], with initial register values: one JSON value for all keys, or an object with one
/// per key.
///
/// # Errors
/// Returns all errors in line order.
pub fn read_with_initial(
    text: &str,
    kind: ObjectKind,
    initial: Option<&str>,
) -> Result<TransactionLog, Vec<LineError>> {
    read_transactions(&EventLog::of(text), kind, initial)
}

/// Like [`read_with_initial`], for a history that has been read.
pub(crate) fn read_transactions(
    events: &EventLog,
    kind: ObjectKind,
    initial: Option<&str>,
) -> Result<TransactionLog, Vec<LineError>> {
    let mut parser = TransactionParser {
        events,
        log: TransactionLog::new(kind),
        requested: Vec::new(),
        returned: Vec::new(),
        list: Vec::new(),
        open_writes: Vec::new(),
    };
    let mut errors = Vec::new();
    for (invoke, end) in events.calls() {
        errors.extend(parser.add_transaction(&invoke, end.as_ref()).err());
    }
    events.finish(errors)?;
    let TransactionParser { mut log, open_writes, .. } = parser;
    rank_events(&mut log.transactions);
    log.find_writers();
    if let Some(initial) = initial {
        apply_initial_values(&mut log, initial);
    }
    check_open_writes(&log, &open_writes).map_err(|error| vec![error])?;
    Ok(log)
}

/// Fails if a read may have seen a write whose value is not in the log.
fn check_open_writes(log: &TransactionLog, open_writes: &[(u32, usize)]) -> Result<(), LineError> {
    if open_writes.is_empty() {
        return Ok(());
    }
    let mut lines = vec![None; log.objects.len()];
    open_writes.iter().for_each(|&(object, line)| lines[object as usize] = Some(line));
    let read = log.accesses.iter().flat_map(|access| match access {
        Access::Read { version, .. } if *version != NONE => std::slice::from_ref(version),
        Access::List { object, length, from } => log.list_versions(*object, *length, *from),
        _ => &[],
    });
    for version in read.map(|id| log.versions[*id as usize]).filter(|it| it.writer == NONE) {
        let Some(line) = lines[version.object as usize] else { continue };
        let key = log.names.text(log.objects[version.object as usize].key);
        let message = format!(
            "this transaction may have committed a write to {key} whose value is not logged, and a \
             read saw {}: log the written value in its `info`",
            log.names.text(version.value)
        );
        return Err(LineError { line, message });
    }
    Ok(())
}

/// Applies the user's initial register values.
fn apply_initial_values(log: &mut TransactionLog, initial: &str) {
    // Treat invalid JSON as an unquoted string.
    let is_json = |text: &str| serde_json::from_str::<serde_json::Value>(text).is_ok();
    let quoted = serde_json::Value::from(initial).to_string();
    let parsed = parse_json_value(if is_json(initial) { initial } else { &quoted });
    let parsed = parsed.unwrap_or(RawValue::Null);
    let names = &mut log.names;
    let RawValue::Map(fields) = &parsed else {
        let value = Some(intern(names, &parsed)).filter(|value| *value != Value::NOTHING);
        log.set_initial_values(|_| value);
        return;
    };
    let mut by_key = Vec::new();
    for (key, value) in fields {
        let value = intern(names, value);
        // JSON field names are strings, but the keys may be numbers.
        let numeric_key =
            key.as_text().filter(|key| is_json(key)).and_then(|key| parse_json_value(key).ok());
        let keys = [Some(key), numeric_key.as_ref()].into_iter().flatten();
        by_key.extend(keys.map(|key| (intern(names, key), value)));
    }
    log.set_initial_values(|key| {
        by_key.iter().find(|(known, _)| *known == key).map(|(_, value)| *value)
    });
}

/// An operation of a transaction, as it was logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Known(Access),
    /// A write to this object of a value that is not yet known.
    OpenWrite(u32),
}

struct TransactionParser<'l> {
    events: &'l EventLog,
    log: TransactionLog,
    /// Reusable buffers: the steps of an invocation and of its completion, and one list read.
    requested: Vec<Step>,
    returned: Vec<Step>,
    list: Vec<u32>,
    /// The object and the line of each open write of an indeterminate transaction.
    open_writes: Vec<(u32, usize)>,
}

impl TransactionParser<'_> {
    fn add_transaction(
        &mut self,
        invoke: &Event<'_>,
        end: Option<&Event<'_>>,
    ) -> Result<(), LineError> {
        let at = |event: &Event<'_>| {
            let line = event.line;
            move |message| LineError { line, message }
        };
        let outcome = match end.map(|end| end.kind) {
            Some(EventKind::Ok) => TransactionOutcome::Committed,
            Some(EventKind::Fail) => TransactionOutcome::Aborted,
            _ => TransactionOutcome::Unknown,
        };
        let is_committed = outcome == TransactionOutcome::Committed;
        let mut steps = std::mem::take(&mut self.requested);
        let mut returned = std::mem::take(&mut self.returned);
        if let Some(end) = end.filter(|end| is_committed && !end.result.is_compound()) {
            end.check_success(invoke, true).map_err(at(end))?;
        }
        let answer = end.map(|end| (end, end.steps()));
        if let Some((end, value)) = answer
            && is_committed
            && value.is_compound()
            && only_fills_nulls(invoke.value, value)
        {
            self.parse_steps(value, true, &mut steps).map_err(at(end))?;
        } else {
            self.parse_steps(invoke.value, false, &mut steps).map_err(at(invoke))?;
            let has_open_write = steps.iter().any(|step| matches!(step, Step::OpenWrite(_)));
            if let Some((end, value)) = answer
                && if is_committed {
                    !value.is_null()
                } else {
                    has_open_write && value.is_compound()
                }
            {
                self.parse_steps(value, is_committed, &mut returned).map_err(at(end))?;
                if is_committed {
                    self.compare_writes(&steps, &returned, invoke.line).map_err(at(end))?;
                }
                std::mem::swap(&mut steps, &mut returned);
            }
        }
        let from = self.log.accesses.len() as u32;
        for step in &steps {
            match (*step, outcome) {
                (Step::Known(access), _) => self.log.accesses.push(access),
                (Step::OpenWrite(_), TransactionOutcome::Aborted) => {}
                (Step::OpenWrite(object), TransactionOutcome::Unknown) => {
                    self.open_writes.push((object, invoke.line));
                }
                (Step::OpenWrite(_), TransactionOutcome::Committed) => {
                    let message = "a committed write has the value null, which a read cannot \
                                   distinguish from the initial state: log the written value in \
                                   the `ok`";
                    return Err(at(end.unwrap_or(invoke))(message.to_owned()));
                }
            }
        }
        let process = invoke.process;
        let invoked = invoke.position;
        let to = self.log.accesses.len() as u32;
        let ended = end.filter(|_| is_committed).map(|end| end.position);
        self.log.transactions.push(Transaction { process, invoked, ended, outcome, from, to });
        (self.requested, self.returned) = (steps, returned);
        Ok(())
    }

    /// Fails if the response lists different writes than the invocation.
    fn compare_writes(
        &self,
        requested: &[Step],
        returned: &[Step],
        line: usize,
    ) -> Result<(), String> {
        let is_write =
            |step: &&Step| matches!(step, Step::Known(Access::Write(_)) | Step::OpenWrite(_));
        let mut requested = requested.iter();
        let mut returned = returned.iter().filter(is_write);
        let format = |step: Option<&Step>| match step {
            Some(Step::Known(access)) => self.log.format_access(*access),
            Some(Step::OpenWrite(object)) => {
                format!("w {} null", self.log.names.text(self.log.objects[*object as usize].key))
            }
            None => "nothing".to_owned(),
        };
        loop {
            match (requested.next(), returned.next()) {
                (None, None) => return Ok(()),
                (before, now) if before == now => {}
                (Some(Step::OpenWrite(object)), Some(Step::Known(Access::Write(version))))
                    if self.log.versions[*version as usize].object == *object => {}
                (before, now) => {
                    let now = format(now);
                    let before = format(before);
                    let place = self.events.locate(line);
                    return Err(format!(
                        "`value` has `{now}`, but its invocation in {place} has `{before}`"
                    ));
                }
            }
        }
    }

    /// Parses a transaction's operations into `steps`. Reads are included only if `has_results`.
    fn parse_steps(
        &mut self,
        value: Raw<'_>,
        has_results: bool,
        steps: &mut Vec<Step>,
    ) -> Result<(), String> {
        steps.clear();
        let kind = self.log.kind;
        let mut parser = ValueParser::new(value.text, value.syntax);
        let Some(end) = parser.enter_list().filter(|_| value.is_compound()) else {
            return Err(format!("a transaction needs a `value`: {}", expected_syntax(kind)));
        };
        while !parser.eat(end) {
            let mut start = parser;
            if self.parse_step(&mut parser, has_results, steps).is_none() {
                let step =
                    start.value().map_err(|problem| format!("this cannot be read: {problem}"))?;
                return Err(step_error(&step, kind));
            }
        }
        Ok(())
    }

    /// Parses the operation at the cursor without building a list for it.
    fn parse_step(
        &mut self,
        parser: &mut ValueParser<'_>,
        has_results: bool,
        steps: &mut Vec<Step>,
    ) -> Option<()> {
        let end = parser.enter_list()?;
        let verb = match parser.plain_string() {
            Some(verb) => verb.into(),
            None => parser.raw().ok()?.as_text()?,
        };
        let key = self.parse_value(parser)?;
        let object = self.log.intern_object(key);
        match (canonical_function(&verb), self.log.kind) {
            ("append", ObjectKind::ListAppend) | ("write", ObjectKind::RwRegister) => {
                steps.push(match self.parse_value(parser)? {
                    Value::NOTHING => Step::OpenWrite(object),
                    value => Step::Known(Access::Write(self.log.intern_version(object, value))),
                });
            }
            ("read", _) if !has_results => _ = parser.raw().ok()?,
            ("read", ObjectKind::RwRegister) => {
                let version = match self.parse_value(parser)? {
                    Value::NOTHING => NONE,
                    value => self.log.intern_version(object, value),
                };
                steps.push(Step::Known(Access::Read { object, version }));
            }
            ("read", ObjectKind::ListAppend) => {
                self.list.clear();
                match parser.enter_list() {
                    Some(end) => {
                        while !parser.eat(end) {
                            let value = self.parse_value(parser)?;
                            self.list.push(self.log.intern_version(object, value));
                        }
                    }
                    None => (parser.value().ok()? == RawValue::Null).then_some(())?,
                }
                let reader = self.log.transactions.len() as u32;
                steps.push(Step::Known(self.log.record_list_read(object, &self.list, reader)));
            }
            _ => return None,
        }
        parser.eat(end).then_some(())
    }

    #[inline]
    fn parse_value(&mut self, parser: &mut ValueParser<'_>) -> Option<Value> {
        if let Some(number) = parser.small_integer() {
            return Value::number(number);
        }
        Some(match parser.plain_string() {
            Some(text) => self.log.names.string(text),
            None => intern(&mut self.log.names, &parser.value().ok()?),
        })
    }
}

/// Returns whether a completion repeats its invocation's text, with values in place of nulls that
/// end a list. Its writes then agree with the invocation, which need not be parsed.
fn only_fills_nulls(requested: Raw<'_>, returned: Raw<'_>) -> bool {
    let mut asked = requested.text.as_bytes();
    let mut parser = ValueParser::new(returned.text, returned.syntax);
    loop {
        let answered = &returned.text.as_bytes()[parser.offset..];
        let mut same = 0;
        let length = asked.len().min(answered.len());
        while same < length && asked[same] == answered[same] {
            same += 1;
        }
        asked = match &asked[same..] {
            [] => return same == answered.len(),
            [b'n', b'u', b'l', b'l', rest @ ..] | [b'n', b'i', b'l', rest @ ..] => rest,
            _ => return false,
        };
        parser.offset += same;
        if !asked.starts_with(b"]") || parser.raw().is_err() {
            return false;
        }
    }
}

fn step_error(step: &RawValue<'_>, kind: ObjectKind) -> String {
    let verbs = ["append", "w", "r", "write", "read"];
    let verb = step.as_list().and_then(<[_]>::first).and_then(RawValue::as_text);
    let near = verb.filter(|verb| !verbs.contains(verb)).and_then(|verb| suggest(verb, verbs));
    let hint = near.map_or_else(String::new, |near| format!("; did you mean `{near}`?"));
    format!("{step} is not a step of a transaction: {}{hint}", expected_syntax(kind))
}

fn expected_syntax(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::ListAppend => "[[\"append\", key, element], [\"r\", key, list], …]",
        ObjectKind::RwRegister => "[[\"w\", key, value], [\"r\", key, value], …]",
    }
}

/// Orders invocations and responses by the same rules as in a `History`.
fn rank_events(transactions: &mut [Transaction]) {
    let mut history = History::default();
    for &Transaction { process, invoked, ended, .. } in &*transactions {
        let key = Value::NOTHING;
        let action = Action::Release;
        history.add(Call { process, key, action, invoked, ended });
    }
    history.rank_instants();
    for (transaction, call) in transactions.iter_mut().zip(&history.calls) {
        (transaction.invoked, transaction.ended) = (call.invoked, call.ended);
    }
}

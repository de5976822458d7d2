//! Parses client histories of charges with idempotency keys.
//!
//! ```text
//!   {"process":0,"type":"invoke","f":"charge","key":"k7","value":1000}
//!   {"process":0,"type":"ok","f":"charge","key":"k7","value":1000,"answer":"receipt-3"}
//! ```
//!
//! `answer` is an optional number or string. A request is identified by its invocation's event
//! number. Clients cannot observe the actual charges, so only two idempotency properties can be
//! checked: identical requests get the same response, and one key never succeeds for two amounts.

use super::FactLogBuilder;
use crate::{
    base::ids::{ClientId, EventId},
    checkers::{
        logs::{
            LineError,
            history::{Event, EventKind, EventLog},
            nodes::ids::IdInterner,
            records::Raw,
        },
        prelude::*,
    },
};
use serde_json::Value as Json;

/// The operation name (`f`) of a payment request.
pub(in crate::checkers::history) const CHARGE: &str = "charge";

/// Interprets a client history as payment requests.
pub(super) fn read(log: &EventLog) -> Result<FactLogBuilder, Vec<LineError>> {
    let mut parser = ChargeParser::default();
    let error = |event: Event<'_>, message| LineError { line: event.line, message };
    let errors =
        log.events().filter_map(|event| Some(error(event, parser.add_event(&event).err()?)));
    log.finish(errors.collect())?;
    Ok(parser.reader)
}

#[derive(Default)]
struct ChargeParser {
    reader: FactLogBuilder,
    /// The pending request of each process.
    pending: Table<u32, OpId>,
}

impl ChargeParser {
    fn add_event(&mut self, event: &Event<'_>) -> Result<(), String> {
        let Event { process, kind, position, function, .. } = *event;
        let at = (position.at, EventId(position.event as u32));
        if function != CHARGE && (kind == EventKind::Invoke || !function.is_empty()) {
            return Err(format!("`f` must be `{CHARGE}`, as in the other lines"));
        }
        if kind == EventKind::Invoke {
            let op = self.reader.op_id(&mut Json::from(format!("request #{}", at.1.0)))?;
            let names = &mut self.reader.payloads.ids;
            let key = interned_field(names, event.key, "key")?
                .ok_or("`key` is missing: the idempotency key of the charge")?;
            let key =
                u32::try_from(key).map_err(|_| "`key` must be a string or a 32-bit number")?;
            let amount = interned_field(names, event.value, "value")?
                .ok_or("`value` is missing: the amount")?;
            self.pending.insert(process, op);
            let client = ClientId(u16::try_from(process).unwrap_or(u16::MAX));
            return self.reader.add_invocation(op, client, Operation::Charge { key, amount }, at);
        }
        // An invalid invocation has its own error.
        let Some(op) = self.pending.remove(&process) else { return Ok(()) };
        let outcome = match kind {
            EventKind::Ok => OpOutcome::Ok(interned_field(
                &mut self.reader.payloads.ids,
                event.result,
                "answer",
            )?),
            EventKind::Fail => OpOutcome::NotDone,
            EventKind::Info | EventKind::Invoke => OpOutcome::Unknown,
        };
        self.reader.add_response(op, outcome, at)
    }
}

/// Reads a number or string field, interning strings.
fn interned_field(
    names: &mut IdInterner,
    value: Raw<'_>,
    field: &str,
) -> Result<Option<i64>, String> {
    let type_error = || format!("`{field}` must be a number or a string, not {value}");
    let mut value = value.to_json().map_err(|_| type_error())?;
    names.intern(&mut value);
    if value.is_null() { Ok(None) } else { value.as_i64().map(Some).ok_or_else(type_error) }
}

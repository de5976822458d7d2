//! Flattens a batch of OpenTelemetry logs in the JSON encoding of OTLP.
//!
//! ```text
//!   resourceLogs ─┬ resource.attributes ───────────────────────┐
//!                 └ scopeLogs ─ logRecords ─ time · body · attributes ──▶ a record each
//!   {"key":"order.id","value":{"intValue":"7"}} ──▶ order.id 7
//! ```
//!
//! A record has its own attributes, and then those of its resource. The entries of a body that is a
//! map are fields too. A record whose time is absent or zero gets the time at which it was observed.

use super::{Raw, Record};
use std::borrow::Cow;

type Fields<'t> = Vec<(Cow<'t, str>, Raw<'t>)>;

const BATCH_FIELD: &str = "resourceLogs";
const TIME_FIELD: &str = "timeUnixNano";
/// Maps are flattened down to this depth, which bounds the recursion.
const DEPTH_MAX: usize = 16;

/// Returns the list of resources, if the record is a batch.
pub(super) fn batch<'t>(record: &Record<'t>) -> Option<Raw<'t>> {
    let (_, resources) = record.fields.iter().find(|(name, _)| name == BATCH_FIELD)?;
    resources.is_compound().then_some(*resources)
}

/// Returns the source text and the fields of each log record.
///
/// # Errors
/// Fails if the JSON is malformed, or if a resource has its records in an unknown field.
pub(super) fn records(resources: Raw<'_>) -> Result<Vec<(&str, Fields<'_>)>, String> {
    let mut records = Vec::new();
    for resource in resources.items()? {
        let resource = resource.members()?;
        let mut inherited = Vec::new();
        if let Some((name, _)) =
            resource.iter().find(|(name, _)| name.ends_with("ogs") && name != "scopeLogs")
        {
            return Err(format!("`{name}` is not in OTLP, which has `scopeLogs`"));
        }
        let described =
            get(&resource, "resource").map(Raw::members).transpose()?.unwrap_or_default();
        add_pairs(&mut inherited, "", &list(&described, "attributes")?, DEPTH_MAX)?;
        for scope in list(&resource, "scopeLogs")? {
            for record in list(&scope.members()?, "logRecords")? {
                let mut fields = flatten(&record.members()?)?;
                for field in &inherited {
                    fields.extend(get(&fields, &field.0).is_none().then(|| field.clone()));
                }
                records.push((record.text, fields));
            }
        }
    }
    Ok(records)
}

fn get<'t>(fields: &Fields<'t>, name: &str) -> Option<Raw<'t>> {
    fields.iter().find(|(known, _)| known == name).map(|(_, value)| *value)
}

fn list<'t>(fields: &Fields<'t>, name: &str) -> Result<Vec<Raw<'t>>, String> {
    get(fields, name).map_or(Ok(Vec::new()), Raw::items)
}

fn flatten<'t>(record: &Fields<'t>) -> Result<Fields<'t>, String> {
    let mut flat = Record::default();
    let mut own = Vec::new();
    add_pairs(&mut flat.fields, "", &list(record, "attributes")?, DEPTH_MAX)?;
    if let Some(body) = get(record, "body") {
        add_value(&mut own, "body".into(), "", body, DEPTH_MAX)?;
    }
    // The entries of a map are fields like the attributes.
    flat.fields.extend(own.extract_if(.., |(name, _)| name != "body"));
    let time = |name| get(record, name).filter(|it| !it.is_null() && it.unquoted() != "0");
    let time = time(TIME_FIELD).or_else(|| time("observedTimeUnixNano"));
    own.extend(time.map(|time| (TIME_FIELD.into(), time)));
    let is_plain = |(name, value): &&(Cow<'t, str>, Raw<'t>)| {
        !value.is_compound() && !name.ends_with("UnixNano")
    };
    own.extend(record.iter().filter(is_plain).cloned());
    flat.replace(own);
    Ok(flat.fields)
}

/// Adds pairs of the form `{"key":…,"value":…}`. `prefix` is empty or ends with a dot.
fn add_pairs<'t>(
    fields: &mut Fields<'t>,
    prefix: &str,
    pairs: &[Raw<'t>],
    depth: usize,
) -> Result<(), String> {
    for pair in pairs {
        let pair = pair.members()?;
        let Some((key, value)) = get(&pair, "key").zip(get(&pair, "value")) else { continue };
        let name = match prefix {
            "" => key.unquoted(),
            _ => format!("{prefix}{}", key.unquoted()).into(),
        };
        let prefix = format!("{name}.");
        add_value(fields, name, &prefix, value, depth)?;
    }
    Ok(())
}

/// Adds a typed value such as `{"stringValue":"a"}`, or the entries of a map under `prefix`.
fn add_value<'t>(
    fields: &mut Fields<'t>,
    name: Cow<'t, str>,
    prefix: &str,
    typed: Raw<'t>,
    depth: usize,
) -> Result<(), String> {
    match typed.members()?.into_iter().find(|(kind, _)| kind.ends_with("Value")) {
        Some((kind, map)) if kind == "kvlistValue" && depth > 0 => {
            return add_pairs(fields, prefix, &list(&map.members()?, "values")?, depth - 1);
        }
        Some((_, value)) => fields.push((name, value)),
        None => fields.push((name, typed)),
    }
    Ok(())
}

//! Draws the network, disks, clocks, clients and workload of a combination.
//!
//! ```text
//!   network: (loss: "3%") · disk: (failed_sync: ReadAsNew) · clients: (retry: Immediate) · …
//! ```
//!
//! `coverage.rs` fails if a setting of these sections is missing here.

use super::{Stage, drawing::Sampler};

/// A section, one of its fields, the odds against drawing it, and its values.
const FIELDS: &[(&str, &str, usize, &[&str])] = &[
    ("network", "latency", 3, &[r#"LogUniform("200us", "15ms")"#]),
    ("network", "loss", 3, &[r#""3%""#]),
    ("network", "duplication", 3, &[r#""3%""#]),
    ("network", "corruption", 8, &[r#""1%""#]),
    ("network", "replay", 3, &[r#""1%", replay_after: LogUniform("20ms", "500ms")"#]),
    ("network", "order", 6, &["Independent", "Fifo"]),
    ("network", "client", 8, &[r#"(loss: "2%", latency: Uniform("200us", "5ms"))"#]),
    ("disk", "force", 4, &[r#"Uniform("200us", "2ms")"#]),
    ("disk", "seek", 8, &[r#""200us""#]),
    ("disk", "sector", 8, &[r#""10us""#]),
    ("disk", "failed_sync", 2, &["LostWithTheNode", "ReadAsNew", "ReadAsOld"]),
    ("clocks", "offset_max", 4, &[r#""10s""#]),
    ("clocks", "offset_deviation", 10, &[r#""20ms""#]),
    ("clocks", "drift_max", 4, &[r#""200ppm""#]),
    ("clocks", "client_offset_max", 10, &[r#""1s""#]),
];

const SERVERS: [&str; 4] = ["Any", "Same", "Leader", "ReadsAnywhere"];

const RETRIES: [&str; 5] = [
    "Immediate",
    r#"Fixed("10ms")"#,
    r#"Exponential(base: "5ms", cap: "200ms", jitter: Full)"#,
    r#"Exponential(base: "5ms", cap: "200ms", jitter: Equal)"#,
    r#"Exponential(base: "5ms", cap: "200ms", jitter: None)"#,
];

/// Generates random network, disk and clock settings as scenario fields, and sometimes client
/// retries and shuffled ordering of simultaneous events.
pub(super) fn draw_sections(sampler: &Sampler) -> Vec<String> {
    let section = |section: &str| {
        let drawn = FIELDS.iter().filter(|(of, field, odds, _)| {
            *of == section && sampler.chance(&format!("{section}.{field}?"), *odds)
        });
        let written = drawn.map(|(_, field, _, values)| {
            format!("{field}: {}", sampler.pick(&format!("{section}.{field}"), values))
        });
        format!("{section}: ({})", written.collect::<Vec<_>>().join(", "))
    };
    let mut sections = ["network", "disk", "clocks"].map(section).to_vec();
    if sampler.chance("ties", 4) {
        sections.push("ties: Shuffled".to_owned());
    }
    if sampler.chance("clients", 4) {
        let (server, retry) = (sampler.pick("server", &SERVERS), sampler.pick("retry", &RETRIES));
        sections.push(format!(
            r#"clients: (server: {server}, timeout: "60ms", attempts_max: 1000, retry: {retry})"#
        ));
    }
    sections
}

/// Returns the protocol's usual workload at `rate`, or sometimes a random list of requests that
/// write the same two values repeatedly, which the usual workload never does.
pub(super) fn draw_workload(sampler: &Sampler, stage: &Stage, rate: &str) -> String {
    let operations: &[&str] = match stage.workload.split('(').next() {
        Some("Appends") => &["Append"],
        Some("Rows") if stage.workload.contains(r#"appends: "100%""#) => &["Append"],
        Some("Rows") => &["Write", "Write", "Read", "Delete"],
        Some("Registers") => &["Write", "Read"],
        _ => &[],
    };
    if operations.is_empty() || !sampler.chance("repeated values", 6) {
        return stage.workload.replace("RATE", rate);
    }
    let request = |nth: usize| {
        let operation = *sampler.pick(&format!("operation {nth}"), operations);
        let key = sampler.one_of(&format!("key {nth}"), 2);
        let value = match operation {
            "Write" | "Append" => {
                format!(", value: {}", 1 + sampler.one_of(&format!("value {nth}"), 2))
            }
            _ => String::new(),
        };
        let (at, client) = (30 * nth, 1 + nth % 3);
        format!(r#"(at: "{at}ms", client: {client}, ask: {operation}(key: {key}{value}))"#)
    };
    format!("Requests([{}])", (1..=20).map(request).collect::<Vec<_>>().join(", "))
}

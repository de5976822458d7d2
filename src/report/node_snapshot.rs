//! Formats a snapshot of a node: its status, state, log, timers and pending work.
//!
//! ```text
//!   p1  up · waiting for a sync
//!     in_doubt  {t3: Promise { … }}
//!     log       @6 Prepared(t3, …)  not yet durable      5 more before
//!     timers    Inquire(t3) at 0.153s
//! ```
//!
//! Empty and zero fields are omitted. The overview truncates long lines; the full view does not.
//! Changes from earlier states are not marked, since the user can step back.

use super::text::{clip, display_width, pad, sanitize};
use crate::engine::observe::inspect::{LogRecordView, NodeStatus, NodeView, RecordDurability};
use std::fmt::Write as _;

/// The level of detail for a node snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// One truncated line per field, and only the latest log records.
    Overview,
    /// Complete values and the whole log.
    Full,
}

const WIDTH: usize = 110;
const LOG_LINES: usize = 3;

/// Formats a node snapshot as text.
pub fn format_snapshot(name: &str, view: &NodeView, detail: Detail) -> String {
    let mut parts: Vec<(String, String)> = Vec::new();
    for (field, value) in &view.state {
        if !matches!(value.as_str(), "{}" | "[]" | "None" | "none" | "0" | "false" | "\"\"") {
            parts.push((field.clone(), value.clone()));
        }
    }
    parts.extend(format_log(&view.log, detail));
    let timers = view.timers.iter().map(|(timer, due)| match due {
        Some(at) => format!("{timer} at {}", at.as_seconds_text(3)),
        None => format!("{timer}, due"),
    });
    parts.extend(format_list("timers", timers.collect(), detail));
    parts.extend(format_list("deferred", view.behind_force.clone(), detail));
    parts.extend(format_list("inbox", view.inbox.clone(), detail));
    let width = parts.iter().map(|(part, _)| display_width(part)).max().unwrap_or(0);
    let statuses: Vec<&str> = view.conditions.iter().map(|one| status_text(*one)).collect();
    let mut lines = format!("{}  {}\n", sanitize(name), statuses.join(" · "));
    for (part, value) in parts {
        let line = format!("  {}  {}", pad(&part, width), sanitize(&value));
        let line = if detail == Detail::Overview { clip(&line, WIDTH) } else { line };
        _ = writeln!(lines, "{}", line.trim_end());
    }
    lines
}

/// Returns the display text for a node status.
pub(super) fn status_text(status: NodeStatus) -> &'static str {
    match status {
        NodeStatus::Down => "down, volatile state lost",
        NodeStatus::Up => "up",
        NodeStatus::Forcing => "waiting for a sync",
        NodeStatus::Paused => "paused",
        NodeStatus::Serving => "busy with an event",
    }
}

/// Formats the log. The overview shows the last few records and counts the earlier ones.
fn format_log(log: &[LogRecordView], detail: Detail) -> Vec<(String, String)> {
    let visible = match detail {
        Detail::Overview => LOG_LINES.min(log.len()),
        Detail::Full => log.len(),
    };
    let omitted = log.len() - visible;
    let mut lines: Vec<String> = Vec::new();
    if omitted > 0 {
        lines.push(format!("… {omitted} earlier"));
    }
    lines.extend(log[omitted..].iter().map(|one| {
        let durable =
            if one.on_disk == RecordDurability::Durable { "" } else { "  (not yet durable)" };
        format!("{} {}{durable}", one.position, one.record)
    }));
    label_first_line("log", lines)
}

fn format_list(name: &str, items: Vec<String>, detail: Detail) -> Vec<(String, String)> {
    match detail {
        Detail::Overview if !items.is_empty() => label_first_line(name, vec![items.join(" · ")]),
        _ => label_first_line(name, items),
    }
}

/// Labels the first line with `name` and leaves the other labels blank.
fn label_first_line(name: &str, lines: Vec<String>) -> Vec<(String, String)> {
    let head = |nth: usize| if nth == 0 { name.to_owned() } else { String::new() };
    lines.into_iter().enumerate().map(|(nth, line)| (head(nth), line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{ids::Lsn, time::Time};

    fn view() -> NodeView {
        let line = |position, on_disk| LogRecordView {
            position: Lsn(position),
            record: format!("Prepared(t{position})"),
            on_disk,
        };
        NodeView {
            conditions: vec![NodeStatus::Up, NodeStatus::Forcing],
            state: vec![
                ("in_doubt".to_owned(), "{t5: \u{1b}[31m}".to_owned()),
                ("locks".to_owned(), "{}".to_owned()),
            ],
            log: (1..=4)
                .map(|n| line(n, RecordDurability::Durable))
                .chain([line(5, RecordDurability::NotYet)])
                .collect(),
            timers: vec![("Inquire(t5)".to_owned(), Some(Time::from_millis(153)))],
            behind_force: vec![format!("send {} to c", "Yes".repeat(60))],
            inbox: Vec::new(),
        }
    }

    #[test]
    fn an_overview_fits_the_width_and_shows_the_latest_records() {
        let output = format_snapshot("p1", &view(), Detail::Overview);
        assert!(output.starts_with("p1  up · waiting for a sync\n"), "{output}");
        assert!(
            output.contains("@5 Prepared(t5)  (not yet durable)") && output.contains("… 2 earlier")
        );
        assert!(output.contains("timers    Inquire(t5) at 0.153s"), "{output}");
        assert!(!output.contains("locks") && !output.contains("inbox"), "{output}");
        assert!(output.lines().all(|line| display_width(line) <= WIDTH));
        assert!(!output.contains('\u{1b}'));
    }

    #[test]
    fn the_full_view_omits_only_empty_fields() {
        let output = format_snapshot("p1", &view(), Detail::Full);
        assert!(
            output.contains("@1 Prepared(t1)") && output.contains(&"Yes".repeat(60)),
            "{output}"
        );
        assert!(!output.contains("locks"), "{output}");
    }
}

//! A line diff of a scenario and its repair.
//!
//! ```text
//!   26 -     (on: Event("orders", "OrderPlaced"), do: [Call(to: "psp.charge")]),
//!      +     (on: Event("orders", "OrderPlaced"), do: [Call(to: "psp.charge", idempotency_key: "order")]),
//! ```

use similar::{Algorithm, DiffTag, capture_diff_slices};

/// Returns the removed and added lines, without their common indentation. Each change has the
/// number of its line in `old`.
pub(super) fn diff(old: &str, new: &str) -> Vec<String> {
    let old: Vec<&str> = old.lines().collect();
    let new: Vec<&str> = new.lines().collect();
    let mut rows = Vec::new();
    for change in capture_diff_slices(Algorithm::Myers, &old, &new) {
        if change.tag() == DiffTag::Equal {
            continue;
        }
        let removals = old[change.old_range()].iter().map(|line| ('-', *line));
        let additions = new[change.new_range()].iter().map(|line| ('+', *line));
        let first_line = change.old_range().start + 1;
        for (index, (sign, line)) in removals.chain(additions).enumerate() {
            let number = if index == 0 { first_line.to_string() } else { String::new() };
            rows.push((number, sign, line));
        }
    }
    let indents = rows.iter().map(|(.., line)| line.len() - line.trim_start_matches(' ').len());
    let indent = indents.min().unwrap_or(0);
    rows.iter()
        .map(|(number, sign, line)| format!("{number:>4} {sign} {}", &line[indent..]))
        .collect()
}

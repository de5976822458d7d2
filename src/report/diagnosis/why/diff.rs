//! A line diff of a scenario and its repair.
//!
//! ```text
//!   26 -     (on: Event("orders", "OrderPlaced"), do: [Call(to: "psp.charge")]),
//!      +     (on: Event("orders", "OrderPlaced"), do: [Call(to: "psp.charge", idempotency_key: "order")]),
//! ```
//!
//! After a difference it resumes at the nearest equal pair of lines. The result need not be the
//! shortest diff, but it is for the few lines that a repair changes.

/// Returns the removed and added lines, without their common indentation. Each change has the
/// number of its line in `old`.
pub(super) fn diff(old: &str, new: &str) -> Vec<String> {
    let old: Vec<&str> = old.lines().collect();
    let new: Vec<&str> = new.lines().collect();
    let mut rows = Vec::new();
    let mut at_old = 0;
    let mut at_new = 0;
    while at_old < old.len() || at_new < new.len() {
        let (removed, added) = nearest_match(&old[at_old..], &new[at_new..]);
        let removals = old[at_old..][..removed].iter().map(|line| ('-', *line));
        let additions = new[at_new..][..added].iter().map(|line| ('+', *line));
        for (index, (sign, line)) in removals.chain(additions).enumerate() {
            let number = if index == 0 { (at_old + 1).to_string() } else { String::new() };
            rows.push((number, sign, line));
        }
        at_old = old.len().min(at_old + removed + 1);
        at_new = new.len().min(at_new + added + 1);
    }
    let indents = rows.iter().map(|(.., line)| line.len() - line.trim_start_matches(' ').len());
    let indent = indents.min().unwrap_or(0);
    rows.iter()
        .map(|(number, sign, line)| format!("{number:>4} {sign} {}", &line[indent..]))
        .collect()
}

/// Returns the fewest lines to skip in each text until both continue with the same line.
fn nearest_match(old: &[&str], new: &[&str]) -> (usize, usize) {
    let mut pairs =
        (0..old.len() + new.len()).flat_map(|sum| (0..=sum).map(move |it| (it, sum - it)));
    let found =
        pairs.find(|(one, other)| old.get(*one).is_some_and(|it| new.get(*other) == Some(it)));
    found.unwrap_or((old.len(), new.len()))
}

//! The CPU time until chaos finds the bug of each failing scenario in `scenarios/system`.
//!
//! ```text
//!   the scenarios by name ──alternately──▶ the half used for tuning │ the other half
//!   each without its faults ──▶ CPU time per failure: broad chaos · aimed chaos
//! ```
//!
//! A failure is a violation of a property that the scenario expects to be violated. Chaos can also
//! find another cause of that violation, so each row shows how often the repaired scenario fails.

use super::{
    AIMED_ALONE, BROAD_ALONE, Search, geometric_mean,
    repository::shipped_where,
    scenario_cost::{plan, shipped_text},
};

/// The number of seeds within which a bug should appear.
const SEEDS: u64 = 200;
const FAULT_FREE_SEEDS: u64 = 20;

/// The results of broad and aimed chaos for one scenario.
struct Row {
    is_tuned: bool,
    needs_faults: bool,
    searches: [Search; 2],
}

fn scenario_names() -> Vec<String> {
    shipped_where(|it| it.folder() == "system").into_iter().map(|system| system.name).collect()
}

/// Measures and prints how fast untargeted and targeted fault injection violate `properties` in the
/// scenario `name`.
fn measure(name: &str, properties: &[String], is_tuned: bool, all_names: &[String]) -> Row {
    let search = |name: &str, sets: &[(&str, &str)]| {
        Search::from_plan(plan(&shipped_text(name), sets), properties.to_vec(), 1)
    };
    let mut fault_free = search(name, &[("faults", "[]")]);
    fault_free.run_more_seeds(FAULT_FREE_SEEDS);
    let mut searches = [BROAD_ALONE, AIMED_ALONE].map(|sets| search(name, sets));
    while searches[0].runs < SEEDS {
        searches.iter_mut().for_each(|search| search.run_more_seeds(SEEDS / 10));
    }
    let repaired = format!("{name}_repaired");
    let cells = [BROAD_ALONE, AIMED_ALONE].into_iter().zip(&searches).map(|(sets, found)| {
        let control = all_names.contains(&repaired).then(|| {
            let mut control = search(&repaired, sets);
            control.run_more_seeds(SEEDS);
            control.failures.to_string()
        });
        let (millis, control) = (found.millis_per_failure(), control.unwrap_or_default());
        format!("{millis:7.1} ms {:5} {control:>8}", found.failures)
    });
    let needs_faults = fault_free.failures == 0;
    let half = if is_tuned { "tuned" } else { "" };
    let cause = if needs_faults { "faults" } else { "" };
    println!("{name:32} {half:6} {cause:7} {}", cells.collect::<Vec<_>>().join("  "));
    Row { is_tuned, needs_faults, searches }
}

/// Prints the mean cost per failure of targeted relative to untargeted fault injection, over the
/// rows that `keep` selects.
fn summarize(title: &str, rows: &[Row], keep: impl Fn(&Row) -> bool) {
    let rows: Vec<_> = rows.iter().filter(|row| keep(row)).collect();
    let ratio = |cost: fn(&Search) -> f64| {
        geometric_mean(rows.iter().map(|row| cost(&row.searches[1]) / cost(&row.searches[0])))
    };
    let found = |mode: usize| rows.iter().filter(|row| row.searches[mode].failures > 0).count();
    println!(
        "{title:24} {:3} bugs  time × {:.2}  events × {:.2}  seeds × {:.2}  found: {} broad, {} aimed",
        rows.len(),
        ratio(Search::millis_per_failure),
        ratio(|search| search.per_failure(search.events as f64)),
        ratio(|search| search.per_failure(search.runs as f64)),
        found(0),
        found(1)
    );
}

pub(super) fn run() {
    let names = scenario_names();
    let failing = names.iter().filter_map(|name| {
        let expect = plan(&shipped_text(name), &[]).expect;
        let properties: Vec<String> = expect.violations().into_iter().map(str::to_owned).collect();
        (!properties.is_empty()).then_some((name, properties))
    });
    println!("{:47} {:>25}  {:>25}", format!("in {SEEDS} seeds"), "broad", "aimed");
    println!("{:47} {1:>25}  {1:>25}", "", "time failures repaired");
    let rows: Vec<Row> = failing
        .enumerate()
        .map(|(index, (name, properties))| measure(name, &properties, index % 2 == 0, &names))
        .collect();
    println!("\naimed relative to broad, per failure, geometric mean");
    for (title, is_tuned) in [("the half used for tuning", true), ("the other half", false)] {
        summarize(title, &rows, |row| row.is_tuned == is_tuned);
        summarize("  those that need faults", &rows, |it| {
            it.is_tuned == is_tuned && it.needs_faults
        });
    }
    println!();
}

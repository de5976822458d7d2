//! Checks API composition: a page joined from several services meets the guarantees it declares.
//!
//! ```text
//!   complete   rows displayed + rows marked as missing = rows wanted
//!   fresh      a row with an age bound had its value at most that long before the request, or later;
//!              any other row had it at some time
//!   snapshot   (the check `PageSnapshot`) all rows had their values between the same two transactions
//! ```
//!
//! Each page declares its own age bounds, because a bound in the scenario would have to differ per
//! table.
//!
//! Limits: a row is checked from its first update on. Ages get 0.1 % of slack for drifting clocks.

use crate::{
    base::table::StableHashMap,
    checkers::{
        prelude::*,
        support::{
            evidence::{self, ensure},
            verdicts::{PropertyTally, pluralize, signal_order},
        },
    },
    engine::events::custom::ValueRole,
    vocabulary::{
        patterns::{Composed, Displayed, Updated},
        sentences::service_row,
    },
};

const COMPLETE: &str = "composition.complete";
const FRESH: &str = "composition.fresh";
const SNAPSHOT: &str = "page_snapshot";

/// One millisecond in nanoseconds, plus 0.1 % of slack for clock drift.
const SLOW_MILLISECOND: u64 = 1_001_000;

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Composition",
    properties: &[
        PropertyInfo {
            name: COMPLETE,
            demands: "a page displays every requested row, or states how many are missing",
            exercised_by: "pages sent to clients",
            source: "Dean & Barroso 2013, The Tail at Scale, on good-enough responses",
        },
        PropertyInfo {
            name: FRESH,
            demands: "every displayed value was committed, and is no staler than the bound that \
                      its page states",
            exercised_by: "pages with a row that has been updated",
            source: "bounded staleness, as in `staleness.time`, for each row of a page",
        },
    ],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(ApiCompositionChecker {
            properties: ENTRY.properties,
            terms: catalog.terms,
            ..ApiCompositionChecker::default()
        }))
    },
};

/// The registry entry of `PageSnapshot`. It is a separate check because most responses composed
/// from several services do not guarantee a consistent snapshot.
pub(crate) const SNAPSHOT_ENTRY: CheckEntry = CheckEntry {
    name: "PageSnapshot",
    properties: &[PropertyInfo {
        name: SNAPSHOT,
        demands: "all rows of a page come from one consistent snapshot",
        exercised_by: "pages with a row that has been updated",
        source: "the absence of read skew, across databases",
    }],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(ApiCompositionChecker {
            properties: SNAPSHOT_ENTRY.properties,
            terms: catalog.terms,
            ..ApiCompositionChecker::default()
        }))
    },
};

#[derive(Default)]
struct ApiCompositionChecker {
    /// The wording of rows.
    terms: &'static str,
    properties: &'static [PropertyInfo],
    decoder: FactDecoder,
    invoked_at: Table<OpId, Time>,
    /// The updates of each row, in order.
    updates: Table<u32, Vec<(Signal, Updated)>>,
    /// The fields of every update in `updates`.
    known: StableHashMap<(u32, u32, i64, i64), ()>,
    tally: PropertyTally,
}

impl Checker for ApiCompositionChecker {
    fn reset(&mut self) {
        self.invoked_at.clear();
        self.updates.values_mut().for_each(Vec::clear);
        self.known.clear();
        (self.decoder, self.tally) = Default::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        if let SignalKind::Invoked(op, ..) = signal.what {
            self.invoked_at.insert(op, signal.at);
        }
        let Some(decoded) = self.decoder.feed(signal) else { return };
        if let Some(update) = decoded.said.decode::<Updated>() {
            let Updated { row, version, from, to } = update;
            let is_new = self.known.insert((row, version, from, to), ()).is_none();
            if is_new || !decoded.replayed {
                self.updates.entry_or_default(row).push((decoded.signal, update));
            }
        } else if let (ValueRole::Answers(op), Some(page)) = (decoded.role, decoded.said.decode()) {
            self.on_page(op, &page, &decoded.signal);
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.tally.results(
            self.properties,
            "page composed from several services",
            "pages composed from several services",
        )
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        evidence::verify_custom_fact(witness, signals, |cited, prefix| {
            let (ValueRole::Answers(op), Some(page)) =
                (cited.role, cited.said.decode::<Composed>())
            else {
                return Err("no page is cited".to_owned());
            };
            let invoked = prefix
                .iter()
                .rfind(|one| matches!(one.what, SignalKind::Invoked(of, ..) if of == op));
            let invoked = invoked.map_or(Time::ZERO, |invoked| invoked.at);
            let states = table_states(prefix);
            let matches_row = |rows: &Table<u32, i64>, one: &Displayed| {
                rows.get(&one.row).is_none_or(|value| *value == one.value)
            };
            let holds = match property {
                COMPLETE => page.rows.len() + page.missing as usize == page.wanted as usize,
                FRESH => page.rows.iter().all(|one| {
                    let found = states.iter().rfind(|(rows, _)| matches_row(rows, one));
                    let age = found.map(|(_, until)| invoked.saturating_since(*until).as_nanos());
                    let age = age.map(|age| age.div_ceil(SLOW_MILLISECOND));
                    age.is_some_and(|age| one.age_ms_max.is_none_or(|max_age| age <= max_age))
                }),
                SNAPSHOT => states
                    .iter()
                    .any(|(rows, _)| page.rows.iter().all(|one| matches_row(rows, one))),
                _ => return evidence::no_such_property(property),
            };
            ensure(!holds, "the page is what it claims to be")
        })
    }
}

impl ApiCompositionChecker {
    fn on_page(&mut self, op: OpId, page: &Composed, sent: &Signal) {
        let &Composed { wanted, missing, .. } = page;
        let count = page.rows.len();
        self.tally.check(COMPLETE, count + missing as usize == wanted as usize, sent, &|| {
            let rows = pluralize(wanted.into(), "requested row", "requested rows");
            format!(
                "the page for request {op} shows {count} of {rows}, but marks {missing} as missing"
            )
        });
        let invoked = self.invoked_at.get(&op).copied().unwrap_or(Time::ZERO);
        let rows = page.rows.iter().filter_map(|one| Some((one, self.updates.get(&one.row)?)));
        let rows = rows.filter(|(_, updates)| !updates.is_empty());
        let mut bounded =
            rows.clone().map(|(one, of)| (one, one.age_ms_max.unwrap_or(u64::MAX), of));
        let stale = bounded.clone().find(|(one, max_age, updates)| {
            let since = invoked.as_nanos().saturating_sub(max_age.saturating_mul(SLOW_MILLISECOND));
            let old = updates.partition_point(|(signal, _)| signal.at.as_nanos() < since);
            (old..=updates.len()).rev().all(|count| value_after(updates, count) != one.value)
        });
        if let Some((Displayed { row, value, .. }, max_age, _)) = stale.or_else(|| bounded.next()) {
            self.tally.check(FRESH, stale.is_none(), sent, &|| {
                let matches_row = format!(
                    "the page for request {op} shows {value} as {}",
                    service_row(self.terms, *row)
                );
                match max_age {
                    u64::MAX => format!("{matches_row}, which never had that value"),
                    _ => format!("{matches_row}, which is staler than its bound of {max_age}ms"),
                }
            });
        }
        if self.properties[0].name == SNAPSHOT && rows.clone().next().is_some() {
            // Newest first across all rows, because a page is usually recent.
            let longest = rows.clone().map(|(_, updates)| updates.len()).max().unwrap_or(0);
            let commits = (0..longest).flat_map(|age| {
                rows.clone().filter_map(move |(_, updates)| updates.iter().nth_back(age))
            });
            let mut instants = commits.map(|(signal, _)| Some(signal_order(signal))).chain([None]);
            let is_snapshot = instants.any(|instant| {
                rows.clone().all(|(one, updates)| {
                    let count = updates
                        .partition_point(|(signal, _)| Some(signal_order(signal)) <= instant);
                    value_after(updates, count) == one.value
                })
            });
            self.tally.check(SNAPSHOT, is_snapshot, sent, &|| {
                format!(
                    "the page for request {op} is not a consistent snapshot: its rows never had \
                     these values at the same time"
                )
            });
        }
    }
}

/// Returns a row's value after its first `count` updates. `updates` must not be empty.
fn value_after(updates: &[(Signal, Updated)], count: usize) -> i64 {
    count.checked_sub(1).map_or(updates[0].1.from, |last| updates[last].1.to)
}

/// Returns every state of the tables between transactions, with the time it ended. Used by the
/// recheck.
fn table_states(signals: &[Signal]) -> Vec<(Table<u32, i64>, Time)> {
    let mut updates: Vec<(Signal, Updated)> = Vec::new();
    for decoded in FactDecoder::all(signals) {
        let is_new =
            |new: &Updated| !decoded.replayed || !updates.iter().any(|(_, old)| old == new);
        updates.extend(decoded.said.decode().filter(is_new).map(|update| (decoded.signal, update)));
    }
    let mut rows = Table::new();
    let mut states = Vec::new();
    rows.extend(updates.iter().rev().map(|(_, update)| (update.row, update.from)));
    for transaction in updates.chunk_by(|one, next| one.0.event == next.0.event) {
        states.push((rows.clone(), transaction[0].0.at));
        rows.extend(transaction.iter().map(|(_, update)| (update.row, update.to)));
    }
    states.push((rows, Time::MAX));
    states
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{checkers::support::litmus::*, engine::events::custom::CustomType as _};

    /// Returns the events of p1 updating `row` from 0 to 5.
    fn updated(row: u32) -> Vec<SignalKind> {
        let report = Updated { row, version: 1, from: 0, to: 5 }.say();
        report.facts(ValueRole::States).map(|part| fact(P1, part)).collect()
    }

    /// Returns the events of a response to a request for rows 0 and 1, which contains `values` and
    /// reports `missing` rows as unavailable.
    fn page(values: &[i64], missing: u32, age_ms_max: Option<u64>) -> Vec<SignalKind> {
        let rows = (0..).zip(values).map(|(row, &value)| Displayed { row, value, age_ms_max });
        let report = Composed { wanted: 2, missing, rows: rows.collect() }.say();
        report.facts(ValueRole::Answers(OpId(1))).map(|part| fact(C, part)).collect()
    }

    #[test]
    fn partial_page_reports_missing_rows() {
        legal(COMPLETE, &page(&[0], 1, None));
        let message = illegal(COMPLETE, &page(&[0], 0, None));
        assert_eq!(
            message,
            "the page for request o1 shows 1 of 2 requested rows, but marks 0 as missing"
        );
    }

    #[test]
    fn a_replaced_value_is_displayed_only_within_its_bound() {
        let trace = |value, age| [updated(0), vec![invoke(1)], page(&[value], 1, age)].concat();
        legal(FRESH, &trace(5, Some(0)));
        legal(FRESH, &trace(0, Some(3)));
        illegal(FRESH, &trace(0, Some(2)));
        illegal(FRESH, &trace(6, Some(3)));
        legal(FRESH, &trace(0, None));
        illegal(FRESH, &trace(6, None));
        untested(FRESH, &page(&[0], 1, None));
    }

    #[test]
    fn a_snapshot_shows_no_update_without_the_earlier_ones() {
        let trace = |values| [updated(0), updated(1), page(values, 0, None)].concat();
        legal(SNAPSHOT, &trace(&[5, 0]));
        illegal(SNAPSHOT, &trace(&[0, 5]));
        untested(SNAPSHOT, &page(&[0, 5], 0, None));
    }

    #[test]
    fn a_snapshot_never_shows_a_partial_transaction() {
        let mut signals = to_signals(&[updated(0), updated(1), page(&[5, 0], 0, None)].concat());
        let first = signals[0];
        for signal in &mut signals[..6] {
            *signal = Signal { what: signal.what, ..first };
        }
        assert_eq!(
            CheckCase::of("PageSnapshot").result(SNAPSHOT, &signals).verdict.word(),
            "violated"
        );
    }
}

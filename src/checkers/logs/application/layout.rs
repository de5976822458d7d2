//! Says which fields of a log line may hold the time and the name, and which hold the values that
//! rules read.
//!
//! ```text
//!   "ts" ──▶ Time 5      "msg" ──▶ Name 8      "service" ──▶ Slot 0      "order.id" ──▶ Slot 4
//! ```
//!
//! A line may have several candidates for its time and its name. `survey` chooses among them.

use crate::{
    base::symbol::Symbol,
    checkers::logs::records::{NODE_FIELDS, ReadOptions, TIME_FIELDS, unit_of_field},
};

/// The usual names of the field that names the event, by priority. An export uses the first two.
pub(crate) const NAME_FIELDS: &[&str] = &[
    "@event",
    "event",
    "event_name",
    "eventName",
    "event.name",
    "event.action",
    "event_type",
    "eventType",
    "msg",
    "message",
    "@mt",
    "@m",
    "MessageTemplate",
    "type",
    "name",
    "body",
];

/// The names of fields that often hold something else than the name of the event.
pub(crate) const GENERIC_NAME_FIELDS: [&str; 3] = ["type", "name", "body"];

/// The name of the last line of an export, which says how the run ended.
pub(crate) const RUN_ENDED: &str = "run.ended";
/// The fields of that line: the declared names separated by commas, the end of faults or `never`,
/// and `finished`, `idle` or `cut_off`.
pub(crate) const END_FIELDS: [&str; 3] = ["declared_events", "faults_ended_ns", "ending"];

// The slots in which the values of a line are collected.
pub(crate) const NODE_SLOT: usize = 0;
pub(crate) const END: usize = 1;
const FIELDS: usize = END + END_FIELDS.len();

/// The use of a field.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    /// An index into [`Layout::time_fields`].
    Time(usize),
    /// An index into [`Layout::name_fields`].
    Name(usize),
    /// Of several fields for one slot, the lowest rank wins.
    Slot { slot: usize, rank: usize },
}

/// A field that is read from the events of one name.
pub(crate) struct WantedField<'a> {
    /// The index of the event's name.
    pub(crate) event: usize,
    pub(crate) name: &'a str,
    pub(crate) symbol: Symbol,
    /// Whether the parsed time replaces it, if it is the log's time field.
    pub(crate) may_be_time: bool,
}

#[derive(Clone, Debug)]
struct Wanted {
    path: String,
    purpose: Purpose,
    /// Case matters only in the fields of rules.
    ignores_case: bool,
}

#[derive(Debug)]
pub(crate) struct Layout {
    /// The wanted paths, indexed by their length.
    by_length: Vec<Vec<Wanted>>,
    pub(super) slot_count: usize,
    /// For each event name of the rules, the fields to keep and their slots.
    pub(crate) kept: Vec<Vec<(Symbol, usize)>>,
    /// The candidates for the time by priority, each with the unit of its numbers if that is known.
    pub(crate) time_fields: Vec<(String, Option<u64>)>,
    pub(crate) name_fields: Vec<String>,
    pub(crate) node_fields: Vec<String>,
}

impl Layout {
    /// Creates the layout for `events` event names. Each keeps its node in the field `node`.
    pub(crate) fn new(
        events: usize,
        node: Symbol,
        fields: &[WantedField<'_>],
        options: &ReadOptions,
    ) -> Self {
        let candidates = |role: &str, usual: &[&str]| {
            let mut names: Vec<String> = Vec::new();
            for name in options.field(role).map_or_else(|| usual.to_vec(), |field| vec![field]) {
                let is_new = names.iter().all(|known| !known.eq_ignore_ascii_case(name));
                names.extend(is_new.then(|| name.to_owned()));
            }
            names
        };
        let times = candidates("time", TIME_FIELDS);
        let names = candidates("name", NAME_FIELDS);
        let mut slots = vec![candidates("node", NODE_FIELDS)];
        slots.extend(END_FIELDS.map(|field| vec![field.to_owned()]));
        let mut kept = vec![vec![(node, NODE_SLOT)]; events];
        for field in fields {
            let kept = &mut kept[field.event];
            let is_time = field.may_be_time && times == [field.name];
            if is_time || kept.iter().any(|(name, _)| *name == field.symbol) {
                continue;
            }
            let known = (FIELDS..slots.len()).find(|slot| slots[*slot] == [field.name]);
            kept.push((field.symbol, known.unwrap_or(slots.len())));
            slots.extend(known.is_none().then(|| vec![field.name.to_owned()]));
        }
        let mut by_length = Vec::<Vec<Wanted>>::new();
        let mut add = |paths: &[String], ignores_case, purpose: &dyn Fn(usize) -> Purpose| {
            for (rank, path) in paths.iter().enumerate() {
                by_length.resize(by_length.len().max(path.len() + 1), Vec::new());
                let wanted = Wanted { path: path.clone(), purpose: purpose(rank), ignores_case };
                by_length[path.len()].push(wanted);
            }
        };
        add(&times, true, &Purpose::Time);
        add(&names, true, &Purpose::Name);
        for (slot, paths) in slots.iter().enumerate() {
            add(paths, slot == NODE_SLOT, &|rank| Purpose::Slot { slot, rank });
        }
        let with_unit = |field: String| {
            let stated = unit_of_field(&field).or(field.ends_with("UnixNano").then_some(1));
            (field, options.time_unit.or(stated))
        };
        Self {
            by_length,
            slot_count: slots.len(),
            kept,
            time_fields: times.into_iter().map(with_unit).collect(),
            name_fields: names,
            node_fields: slots.swap_remove(NODE_SLOT),
        }
    }

    /// Returns the uses of the field at a path.
    #[inline]
    pub(super) fn purposes(&self, path: &str) -> impl Iterator<Item = Purpose> {
        let first = path.as_bytes().first().map(u8::to_ascii_lowercase);
        let candidates = self.by_length.get(path.len()).into_iter().flatten();
        let matching = candidates.filter(move |it| {
            it.path.as_bytes().first().map(u8::to_ascii_lowercase) == first
                && (it.path == path || it.ignores_case && it.path.eq_ignore_ascii_case(path))
        });
        matching.map(|it| it.purpose)
    }

    pub(crate) fn time_field(&self, name: &str) -> Option<usize> {
        self.time_fields.iter().position(|(known, _)| known == name)
    }
}

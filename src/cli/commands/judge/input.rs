//! The options of `judge` that say how logs are read, and the description of their formats.
//!
//! ```text
//!   --field · --time-unit · --skip-invalid · --clock-skew ──▶ ReadOptions ──┐
//!   --order · --files ──────────────────────────────────────────────────────┴─▶ HistoryOptions
//! ```

use super::Arguments;
use crate::{
    base::{text::diagnostic::suggest, time::Duration},
    checkers::logs::{
        history::{HistoryOptions, Order, ROLES},
        records::{ReadOptions, UNITS},
    },
};
use clap::builder::{PossibleValuesParser, TypedValueParser as _};

/// The description of the input formats in `judge --help`.
pub(super) const FORMAT_HELP: &str = r#"Logs are JSON (lines or an array), EDN, CSV with a header, or the output of Jepsen's console. Other
lines are skipped and counted. A history has a record for each event, or one for each whole call:

  {"time":0,"process":0,"type":"invoke","f":"write","key":"x","value":1}
  {:time 150, :process 0, :type :ok, :f :write, :key "x", :value 1}
  {"client":"b","op":"get","key":"x","result":1,"start":"12ms","end":"13.5ms"}

  index    a unique number for each event; optional
  time     a date, a Unix time, "1.5s" or a number; on every event or on none. Integers in a field
           called `time` are nanoseconds. Calls that touch are concurrent
  start    with `end`: the times of a whole call. Without an end, its outcome is unknown
  process  the caller's number or name, with one call at a time; "nemesis" is skipped
  type     invoke · ok: it took effect · fail: it did not and never will · info: unknown outcome
  outcome  ok, fail or info, where `type` is absent or only marks the return
  f        register: read, write, delete · cas-register: also cas [expected, new]
           kv-append: read, write, append · set: add, remove, contains, read
           queue: enqueue, dequeue · stack: push, pop · mutex: acquire, release
           transactions: omitted, or txn · charges: charge, under an idempotency key
           bank: transfer, read of all balances · counter: add, read · unique-ids: generate
  key      the object; omitted when there is only one, or when every value is [key, value]
  value    the JSON value written or read; null if it is not known yet, or the object was empty
           contains: the element, and in the response true or false, or [element, true]
           transactions: [["append", "x", 1], ["r", "y", null]] or [["w", "x", 1], ["r", "y", null]]
  result   what the call returned, if that is not in `value`; for charges, such as a receipt
  initial  on the first line: the initial value of every object, unless --initial is given

Common aliases work too, such as client, thread, op, object, status and timestamp. Events are
ordered by index if each has its own, else by time, else by line. Files with different processes
over the same period are one history.

A log of nodes has one record per fact; files of several nodes are merged by time. It gets the
checks of --check, else those named in its first line, else those that fit its facts:

  {"nodes":["shop","bank"],"checks":["AtomicCommit"]}
  {"time":0,"node":"shop","states":{"Decided":[7,"Commit"]}}
  {"time":5,"node":"bank","event":"crashed"}
  {"time":6,"node":"bank","event":"booted","facts":"kept"}
  {"time":2,"client":0,"operation":7,"asks":{"Read":{"key":1}}}
  {"time":8,"operation":7,"hears":{"Ok":5}}
  {"time":9,"event":"ended"}

With --rules, the inputs are application logs, in any order. They may also be logfmt, zap's console
format, Serilog's compact JSON, Docker's json-file or OTLP JSON. Their roles are time, name and node:

  {"ts":"2026-03-01T12:00:00.5Z","service":"shop","event":"charged","order":{"id":7}}

A folder is searched for histories; from a Jepsen run, only history.edn is read.
`splitbrain run FILE --export history,facts` writes a history of clients and a log of nodes."#;

const HEADING: &str = "Reading logs";

/// The roles of node logs and application logs that histories do not have.
const OTHER_ROLES: [&str; 14] = [
    "name",
    "node",
    "states",
    "replays",
    "event",
    "client",
    "operation",
    "asks",
    "server",
    "answers",
    "hears",
    "facts",
    "waits",
    "number",
];

#[derive(Clone, Debug, clap::Args)]
pub(super) struct InputArguments {
    /// Read a role from another field, such as `key=object` or `time=meta.at`; `key=` says that the
    /// log has none. May be given several times.
    #[arg(long = "field", value_name = "ROLE=FIELD", value_parser = parse_field, help_heading = HEADING)]
    pub(super) fields: Vec<(String, String)>,

    /// The same as `--field time=FIELD`.
    #[arg(long, value_name = "FIELD", help_heading = HEADING)]
    time_field: Option<String>,

    /// The same as `--field name=FIELD`: the name of an application's event.
    #[arg(long, value_name = "FIELD", requires = "rules", help_heading = HEADING)]
    name_field: Option<String>,

    /// The same as `--field node=FIELD`.
    #[arg(long, value_name = "FIELD", help_heading = HEADING)]
    node_field: Option<String>,

    /// The unit of numeric times; needed unless they are Unix times.
    #[arg(long, value_name = "UNIT", help_heading = HEADING,
          value_parser = PossibleValuesParser::new(UNITS.map(|(name, _)| name)).map(unit_nanos))]
    time_unit: Option<u64>,

    /// What orders the events of a history [default: the first of these that it has].
    #[arg(long, value_name = "BY", help_heading = HEADING,
          value_parser = PossibleValuesParser::new(Order::ALL.map(Order::name)).map(order_named))]
    order: Option<Order>,

    /// The largest difference between two clocks; a violation that depends on closer times is
    /// `unknown`.
    #[arg(long, value_name = "DURATION", help_heading = HEADING)]
    pub(super) clock_skew: Option<Duration>,

    /// How several files relate; detected from their processes and times by default.
    #[arg(long, value_name = "RELATION", help_heading = HEADING)]
    pub(super) files: Option<Files>,

    /// Skip damaged records, such as a truncated line, and report their number.
    #[arg(long, help_heading = HEADING)]
    skip_invalid: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Files {
    /// Parts of one history; a process may appear in several.
    One,
    /// One history, in which each file has processes of its own.
    PerClient,
    /// A history each.
    Separate,
}

fn unit_nanos(unit: String) -> u64 {
    UNITS.iter().find(|(name, _)| *name == unit).expect("clap accepts only these units").1
}

fn order_named(name: String) -> Order {
    Order::ALL.into_iter().find(|it| it.name() == name).expect("clap accepts only these orders")
}

fn parse_field(text: &str) -> Result<(String, String), String> {
    let (role, path) = text.split_once('=').ok_or("write ROLE=FIELD, such as key=object")?;
    let roles: Vec<&str> = ROLES.iter().map(|role| role.name).chain(OTHER_ROLES).collect();
    if roles.contains(&role) {
        return Ok((role.to_owned(), path.to_owned()));
    }
    let near = if roles.contains(&path) {
        Some(format!("{path}={role}"))
    } else {
        suggest(role, roles.iter().copied()).map(str::to_owned)
    };
    let hint = near.map_or_else(String::new, |near| format!("did you mean `{near}`? "));
    Err(format!("{hint}roles: {}", roles.join(", ")))
}

impl InputArguments {
    pub(super) fn options(&self) -> ReadOptions {
        let short =
            [("time", &self.time_field), ("name", &self.name_field), ("node", &self.node_field)];
        let short =
            short.into_iter().filter_map(|(role, path)| Some((role.to_owned(), path.clone()?)));
        ReadOptions {
            fields: short.chain(self.fields.iter().cloned()).collect(),
            time_unit: self.time_unit,
            skip_invalid: self.skip_invalid,
            clock_skew: self.clock_skew,
        }
    }
}

impl Arguments {
    pub(super) fn history_options(&self) -> HistoryOptions {
        HistoryOptions {
            records: self.input.options(),
            order: self.input.order,
            is_per_client: self.input.files == Some(Files::PerClient),
            needs_time_unit: self.lag.is_some(),
        }
    }
}

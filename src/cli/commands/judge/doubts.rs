//! Withdraws a verdict that rests on a guess about the log.
//!
//! ```text
//!   verdict ──▶ read the log in the other way ──▶ the same verdict ──▶ it stands
//!                                             └─▶ the opposite     ──▶ unknown, with the reason
//! ```
//!
//! The guesses are the order of events that are closer than the clock skew, and the roles of fields.
//! A history that holds is read again only for a field whose name or values suggest a role: almost
//! any field breaks a legal history if it is taken for the key. Its order needs no second reading,
//! because the recorded order is one legal explanation.

use super::{
    Arguments,
    output::{HistoryReport, Verdict},
    selection::uses_real_time,
};
use crate::{
    base::time::Duration,
    checkers::history::HistoryKind,
    checkers::{
        history::calls::Timing,
        logs::history::{EventKind, EventLog, LogFile, Order},
    },
};

/// The number of ignored fields that are tried in other roles.
const FIELDS_MAX: usize = 4;

/// Words that suggest a key, at the end of a field's name or before `id` or `name`.
const KEY_WORDS: [&str; 16] = [
    "key", "bucket", "row", "item", "path", "file", "account", "document", "entity", "object",
    "slot", "variable", "resource", "lock", "queue", "topic",
];

/// Names that suggest a written or returned value.
const VALUE_WORDS: [&str; 10] =
    ["data", "payload", "body", "content", "got", "observed", "seen", "read", "reply", "res"];

/// A guess on which a verdict may depend.
#[derive(Debug)]
pub(super) enum Doubt {
    /// Events with equal times were ordered without regard to their index.
    Ties,
    /// Events of different processes are in the true order.
    Order(Uncertainty),
    /// Ignored fields do not play these roles. If that is plausible, it also puts a pass in doubt.
    Fields { roles: Vec<(&'static str, String)>, is_plausible: bool },
    /// The first of these fields is the process, and not the second.
    Process([String; 2]),
    /// This line, and the other damaged ones, would not have mattered.
    Damaged(String),
}

/// The reason why the order of two events may be wrong.
#[derive(Clone, Copy, Debug)]
pub(super) enum Uncertainty {
    EqualTimes,
    Skew(Duration),
    /// The events are in different files, and have no times.
    Files,
}

impl Uncertainty {
    /// Returns the greatest distance between two events whose order is uncertain.
    fn width(self) -> Duration {
        match self {
            Self::EqualTimes => Duration::ZERO,
            Self::Skew(skew) => skew,
            Self::Files => Duration::MAX,
        }
    }

    fn reason(self) -> String {
        match self {
            Self::EqualTimes => "the violation depends on the order of events with equal times: \
                                 record finer times, or add --order line if the lines are in the \
                                 true order"
                .to_owned(),
            Self::Skew(skew) => format!(
                "violated as recorded, but that depends on times within the clock skew of {skew}"
            ),
            Self::Files => {
                "the violation depends on the order of calls in different files: record \
                            their times"
                    .to_owned()
            }
        }
    }
}

/// Lists the guesses that reading `log` involved.
pub(super) fn find(log: &EventLog, subject: HistoryKind, arguments: &Arguments) -> Vec<Doubt> {
    let skew = arguments.input.clock_skew.unwrap_or(Duration::ZERO);
    let mut doubts = Vec::from_iter(match log.order {
        _ if !uses_real_time(subject, arguments.level) => None,
        Order::Index => log.has_ambiguous_instant().then_some(Doubt::Ties),
        Order::Time if skew > Duration::ZERO => Some(Doubt::Order(Uncertainty::Skew(skew))),
        Order::Time => log.has_ambiguous_instant().then_some(Doubt::Order(Uncertainty::EqualTimes)),
        Order::Line if log.files.len() > 1 && !log.has_process_in_several_files() => {
            Some(Doubt::Order(Uncertainty::Files))
        }
        Order::Line => None,
    });
    if !log.ignored_fields.is_empty() {
        doubts.extend(field_doubts(log, subject, arguments));
    }
    doubts.extend(log.process_fields.iter().cloned().map(Doubt::Process));
    let invalid = log.skipped.invalid;
    doubts.extend((invalid.count > 0).then(|| Doubt::Damaged(log.locate(invalid.first))));
    doubts
}

/// Pairs the ignored fields with the roles that no field plays.
fn field_doubts(log: &EventLog, subject: HistoryKind, arguments: &Arguments) -> Vec<Doubt> {
    let options = arguments.input.options();
    let ends = || log.events().filter(|event| event.kind != EventKind::Invoke);
    let is_untimed = log.timing != Timing::Times && log.order == Order::Line;
    let roles = [
        ("key", !subject.is_transactional() && log.events().all(|event| event.key.is_null())),
        ("result", log.events().all(|event| event.result.is_null())),
        ("value", log.events().all(|event| event.value.is_null())),
        ("outcome", ends().all(|end| !end.has_outcome())),
        ("time", is_untimed && uses_real_time(subject, arguments.level)),
    ];
    let open =
        roles.into_iter().filter(|(role, is_open)| *is_open && options.field(role).is_none());
    let open: Vec<&'static str> = open.map(|(role, _)| role).collect();
    let reads_nothing = ends()
        .filter(|end| matches!(log.invocation(end).function, "read" | "dequeue" | "pop"))
        .map(|end| end.returned().is_null())
        .reduce(|all, is_null| all && is_null)
        .unwrap_or(false);
    let is_plausible = |role: &str, name: &String| match role {
        "key" => suggests_key(name),
        "result" | "value" => reads_nothing && VALUE_WORDS.contains(&&*name.to_lowercase()),
        "outcome" => log.failure_fields.contains(name),
        _ => false,
    };
    let mut doubts = Vec::new();
    for &role in &open {
        for (index, name) in log.ignored_fields.iter().enumerate() {
            let is_plausible = is_plausible(role, name);
            if is_plausible || index < FIELDS_MAX {
                doubts.push(Doubt::Fields { roles: vec![(role, name.clone())], is_plausible });
            }
        }
    }
    if reads_nothing && open.starts_with(&["key", "result"]) {
        let names = || log.ignored_fields.iter().take(FIELDS_MAX);
        for key in names() {
            doubts.extend(names().filter(|result| *result != key).map(|result| Doubt::Fields {
                roles: vec![("key", key.clone()), ("result", result.clone())],
                is_plausible: false,
            }));
        }
    }
    doubts
}

fn suggests_key(name: &str) -> bool {
    let name = name.to_lowercase().replace(['_', '-', ' '], "");
    let stem = name.strip_suffix("id").or(name.strip_suffix("name")).unwrap_or(&name);
    let names_request = ["idempotency", "request", "trace"].iter().any(|it| stem.starts_with(it));
    !names_request && KEY_WORDS.iter().any(|word| stem.ends_with(word))
}

/// Checks the history again for each doubt that could reverse its verdict.
pub(super) fn apply(
    doubts: &[Doubt],
    mut report: HistoryReport,
    files: &[LogFile<'_>],
    arguments: &Arguments,
    check: &dyn Fn(&Arguments, EventLog) -> Option<HistoryReport>,
) -> HistoryReport {
    for doubt in doubts {
        let violated = report.properties(Verdict::Violated);
        let doubts_pass = match doubt {
            Doubt::Fields { is_plausible, .. } => *is_plausible && report.holds(),
            _ => matches!(doubt, Doubt::Damaged(_)),
        };
        if violated.is_empty() && !doubts_pass {
            continue;
        }
        let mut arguments = arguments.clone();
        let read = |arguments: &Arguments| EventLog::read(files, &arguments.history_options());
        match doubt {
            Doubt::Ties => {
                let mut log = read(&arguments);
                log.separate_instants();
                report = check(&arguments, log).filter(HistoryReport::holds).unwrap_or(report);
            }
            Doubt::Order(uncertainty) => {
                let mut log = read(&arguments);
                let width = uncertainty.width();
                log.widen(width);
                let lengthen = |lag: Duration| lag.as_nanos().saturating_add(width.as_nanos());
                arguments.lag = arguments.lag.map(|lag| Duration::from_nanos(lengthen(lag)));
                let Some(relaxed) = check(&arguments, log) else { continue };
                let kept =
                    [Verdict::Violated, Verdict::Unknown].map(|it| relaxed.properties(it)).concat();
                report = relaxed;
                report.withdraw(
                    |it| violated.contains(it) && !kept.contains(it),
                    &uncertainty.reason(),
                );
            }
            Doubt::Fields { roles, .. } => {
                let chosen = roles.iter().map(|(role, name)| ((*role).to_owned(), name.clone()));
                arguments.input.fields.extend(chosen);
                let Some(other) = check(&arguments, read(&arguments)) else { continue };
                if report.holds() && other.is_violated() {
                    let lost = other.properties(Verdict::Violated);
                    let reason = field_reason(roles, "violated", "holds");
                    report.withdraw(|it| lost.contains(it), &reason);
                } else if other.holds() && !violated.is_empty() {
                    let reason = field_reason(roles, "holds", "violated");
                    report.withdraw(|it| violated.contains(it), &reason);
                }
            }
            Doubt::Process([used, name]) => {
                arguments.input.fields.push(("process".to_owned(), name.clone()));
                if check(&arguments, read(&arguments)).is_some_and(|other| other.holds()) {
                    let reason = format!(
                        "holds if `{name}` is the process, and is violated if `{used}` is: add \
                         --field process={name}, or --field process={used}"
                    );
                    report.withdraw(|it| violated.contains(it), &reason);
                }
            }
            Doubt::Damaged(place) => withdraw_all(&mut report, place),
        }
    }
    report
}

/// A damaged record may be any event, so it can both cause and explain a violation.
fn withdraw_all(report: &mut HistoryReport, place: &str) {
    for (verdict, doubt) in [
        (Verdict::Violated, "violated unless a skipped record explains it"),
        (Verdict::Holds, "holds unless a skipped record violates it"),
    ] {
        let decided = report.properties(verdict);
        report.withdraw(|it| decided.contains(it), &format!("{doubt}: correct {place}"));
    }
}

/// States the verdicts with and without the fields in their roles, and the options that decide.
fn field_reason(roles: &[(&str, String)], with: &str, without: &str) -> String {
    let list = |part: fn(&str, &str) -> String, separator: &str| {
        roles.iter().map(|(role, name)| part(role, name)).collect::<Vec<_>>().join(separator)
    };
    format!(
        "{with} if {}, and {without} otherwise: add {}, or {}",
        list(|role, name| format!("`{name}` is the {role}"), " and "),
        list(|role, name| format!("--field {role}={name}"), " "),
        list(|role, _| format!("--field {role}="), " "),
    )
}

//! The timeouts that a connection has set, at each point of a request.
//!
//! The proxy reads them from the server after a request, but a backend that waits for a lock cannot
//! be asked. So within a request they follow its `SET` statements, and the notices with which
//! `set_config` and routines report a change.

use super::{
    rewrite::{PREFIX, TIMEOUTS},
    wire::Message,
};
use crate::{
    base::{
        model_version::{Correction, ModelVersion},
        time::Duration,
    },
    sql::{
        lexer::{Kind, Lexeme},
        script::statements,
    },
};
use std::collections::{BTreeMap, VecDeque};

/// The units of PostgreSQL's durations, in nanoseconds.
const UNITS: [(&str, u64); 7] = [
    ("", 1_000_000),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("min", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("d", 86_400_000_000_000),
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Timeouts {
    pub(super) lock: Option<Duration>,
    pub(super) statement: Option<Duration>,
    pub(super) idle_in_transaction: Option<Duration>,
}

/// A `SET` or a `RESET`.
#[derive(Clone, Debug, Default)]
struct Assignment {
    /// Without the prefix. It is `all` for `RESET ALL`, and empty for other settings than timeouts.
    name: String,
    /// `None` stands for the default.
    value: Option<String>,
    is_local: bool,
}

impl Assignment {
    /// Reads a rewritten statement. Returns `None` unless it is a `SET` or a `RESET`.
    fn read(lexemes: &[Lexeme<'_>]) -> Option<Self> {
        let (_, rest) = lexemes.split_first().filter(|(verb, _)| verb.is_any(&["SET", "RESET"]))?;
        let is_local = rest.first().is_some_and(|word| word.is("LOCAL"));
        let rest = match rest {
            [scope, rest @ ..] if scope.is_any(&["LOCAL", "SESSION"]) => rest,
            _ => rest,
        };
        let (name, value) = match rest {
            [all] if all.is("ALL") => (all, None),
            [schema, _, name, rest @ ..] if schema.is(PREFIX.trim_end_matches('.')) => {
                (name, rest.last().filter(|value| !value.is("DEFAULT")))
            }
            _ => return Some(Self::default()),
        };
        let text = |value: &Lexeme<'_>| match value.kind {
            Kind::String | Kind::QuotedName => value.inside().1.to_owned(),
            _ => value.text.to_owned(),
        };
        Some(Self { name: name.name()?.to_ascii_lowercase(), value: value.map(text), is_local })
    }

    fn apply(&self, timeouts: &mut Timeouts, defaults: Timeouts) {
        let value = |default| match &self.value {
            Some(text) => parse_duration(text).filter(|length| !length.is_zero()),
            None => default,
        };
        match self.name.as_str() {
            "all" => *timeouts = defaults,
            name if name == TIMEOUTS[0] => timeouts.lock = value(defaults.lock),
            name if name == TIMEOUTS[1] => timeouts.statement = value(defaults.statement),
            name if name == TIMEOUTS[2] => {
                timeouts.idle_in_transaction = value(defaults.idle_in_transaction);
            }
            _ => {}
        }
    }
}

/// What a statement means for the timeouts.
#[derive(Clone, Debug)]
enum Effect {
    Assigns(Assignment),
    Begins,
    Commits,
    RollsBack,
    RollsBackToSavepoint,
    MayWait,
}

impl Effect {
    fn of(lexemes: &[Lexeme<'_>]) -> Self {
        let is_partial = lexemes.iter().any(|lexeme| lexeme.is("TO"));
        match Assignment::read(lexemes) {
            Some(assignment) => Self::Assigns(assignment),
            None if lexemes[0].is_any(&["BEGIN", "START"]) => Self::Begins,
            None if lexemes[0].is_any(&["COMMIT", "END"]) => Self::Commits,
            None if lexemes[0].is("ROLLBACK") && is_partial => Self::RollsBackToSavepoint,
            None if lexemes[0].is_any(&["ROLLBACK", "ABORT"]) => Self::RollsBack,
            None => Self::MayWait,
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Scopes {
    current: Timeouts,
    /// Those that remain when the transaction has ended.
    session: Timeouts,
    /// Those with which the connection began. `None` until they have been read.
    defaults: Option<Timeouts>,
    /// Those that a rollback restores.
    committed: Timeouts,
    /// Whether the transaction has set any, and whether a savepoint has then restored unknown ones.
    has_assigned: bool,
    is_unknown: bool,
}

impl Scopes {
    fn apply(&mut self, effect: &Effect) {
        match effect {
            Effect::Assigns(assignment) => {
                let defaults = self.defaults.unwrap_or_default();
                assignment.apply(&mut self.current, defaults);
                self.has_assigned |= !assignment.name.is_empty();
                if !assignment.is_local {
                    assignment.apply(&mut self.session, defaults);
                }
            }
            Effect::Commits => self.end(self.session),
            Effect::RollsBack => self.end(self.committed),
            Effect::RollsBackToSavepoint => self.is_unknown = self.has_assigned,
            Effect::Begins | Effect::MayWait => {}
        }
    }

    fn end(&mut self, timeouts: Timeouts) {
        let defaults = self.defaults;
        *self = Self {
            current: timeouts,
            session: timeouts,
            committed: timeouts,
            defaults,
            ..Self::default()
        };
    }
}

#[derive(Debug, Default)]
pub(super) struct TimeoutTracker {
    scopes: Scopes,
    /// The statements whose completion the server has yet to report.
    sent: VecDeque<Effect>,
    prepared: BTreeMap<Vec<u8>, Effect>,
    /// A statement cannot change its own `statement_timeout`, so this applies to the next one.
    deferred: Option<Effect>,
    /// Whether a notice has changed `lock_timeout` during the current step.
    pub(super) has_notice: bool,
}

impl TimeoutTracker {
    /// Takes the values that the server has shown between two requests.
    pub(super) fn set(&mut self, timeouts: Timeouts, is_in_transaction: bool) {
        self.scopes.current = timeouts;
        self.scopes.is_unknown = false;
        self.scopes.defaults.get_or_insert(timeouts);
        if !is_in_transaction {
            self.scopes.end(timeouts);
        }
    }

    pub(super) fn between_requests(&self) -> Timeouts {
        self.scopes.current
    }

    /// Returns the timeouts of the statement that waits. The server buffers its answers, so that can
    /// be any of those that were sent. Returns `None` if their timeouts differ.
    pub(super) fn of_waiter(&self) -> Option<Timeouts> {
        let mut scopes = self.scopes;
        let mut deferred = self.deferred.as_ref();
        let mut candidates = Vec::new();
        for effect in &self.sent {
            // A deferred change shows that its own statement has been reached.
            if let Some(change) = deferred.take().filter(|_| self.has_later_statements()) {
                scopes.apply(change);
            } else if let Effect::MayWait = effect {
                if scopes.is_unknown {
                    return None;
                }
                candidates.push(Timeouts { idle_in_transaction: None, ..scopes.current });
            }
            scopes.apply(effect);
        }
        candidates.dedup();
        (candidates.len() <= 1).then(|| candidates.pop().unwrap_or(self.scopes.current))
    }

    pub(super) fn has_later_statements(&self) -> bool {
        1 < self.sent.len()
    }

    /// Forgets the statements that the server has skipped or suspended.
    pub(super) fn on_step(&mut self) {
        self.sent.clear();
        self.deferred = None;
        self.has_notice = false;
    }

    pub(super) fn on_query(&mut self, sql: &str) {
        self.sent.extend(statements(sql).map(|lexemes| Effect::of(&lexemes)));
    }

    pub(super) fn on_parse(&mut self, name: &[u8], sql: &str) {
        let effect = statements(sql).next().map_or(Effect::MayWait, |lexemes| Effect::of(&lexemes));
        self.prepared.insert(name.to_vec(), effect);
    }

    pub(super) fn on_bind(&mut self, name: &[u8]) {
        self.sent.push_back(self.prepared.get(name).cloned().unwrap_or(Effect::MayWait));
    }

    pub(super) fn on_complete(&mut self) {
        for effect in self.deferred.take().into_iter().chain(self.sent.pop_front()) {
            self.scopes.apply(&effect);
        }
    }

    /// Takes a notice of `splitbrain.report_timeout`.
    pub(super) fn on_notice(&mut self, notice: &Message) {
        let name = notice.field(b'D').unwrap_or_default();
        let is_deferred = name == TIMEOUTS[1];
        let is_local = notice.field(b'H').is_some_and(|is_local| is_local == "true");
        let effect = Effect::Assigns(Assignment { name, value: notice.field(b'M'), is_local });
        if is_deferred {
            self.deferred = Some(effect);
        } else {
            self.has_notice = true;
            self.scopes.apply(&effect);
        }
    }
}

/// Returns a valid duration as the server shows it, in the largest unit that keeps it whole.
pub(super) fn shown_duration(text: &str, version: ModelVersion) -> Option<String> {
    let length = parse_duration(text).filter(|_| {
        version.has(Correction::TimeoutSettingsAsOnServer)
            && text.starts_with(|it: char| it.is_ascii_digit())
    })?;
    let nanos = (length.as_nanos() + 500_000) / 1_000_000 * 1_000_000;
    let (name, unit) = UNITS[2..].iter().rfind(|(_, unit)| nanos.is_multiple_of(*unit))?;
    Some(if nanos == 0 { "0".to_owned() } else { format!("{}{name}", nanos / unit) })
}

pub(super) fn parse_duration(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let (_, nanos) = UNITS.into_iter().find(|(name, _)| *name == unit.trim())?;
    let (whole, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), ""));
    let digits: u64 = format!("0{whole}{fraction}").parse().ok()?;
    let nanos =
        u128::from(digits) * u128::from(nanos) / 10_u128.checked_pow(fraction.len() as u32)?;
    // The server's own limit is 2^31 milliseconds.
    (nanos < (1 << 31) * 1_000_000).then(|| Duration::from_nanos(nanos as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the `lock_timeout` of a wait in a query, in milliseconds, unless it is ambiguous.
    fn lock_timeout(sql: &str, completed: usize) -> Option<u64> {
        let mut tracker = TimeoutTracker::default();
        tracker
            .set(Timeouts { lock: Some(Duration::from_millis(5)), ..Timeouts::default() }, false);
        tracker.on_query(&sql.replace("lock_timeout", "splitbrain.lock_timeout"));
        (0..completed).for_each(|_| tracker.on_complete());
        Some(tracker.of_waiter()?.lock.unwrap().as_nanos() / 1_000_000)
    }

    #[test]
    fn a_timeout_applies_from_its_statement_to_the_end_of_its_scope() {
        let local =
            "SET lock_timeout TO 20; BEGIN; SET LOCAL lock_timeout = '0.3s'; LOCK a; COMMIT";
        assert_eq!(lock_timeout(local, 0), Some(300));
        assert_eq!(lock_timeout(&format!("{local}; LOCK b"), 4), Some(20));
        assert_eq!(lock_timeout("SET lock_timeout = 9; RESET lock_timeout; LOCK a", 0), Some(5));
    }

    #[test]
    fn a_wait_is_ambiguous_between_statements_with_different_timeouts() {
        assert_eq!(lock_timeout("LOCK a; SET lock_timeout = 9; LOCK b", 0), None);
    }
}

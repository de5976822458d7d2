//! A case: one schedule of a search, in terms of the workload's requests.
//!
//! ```text
//!   3/1,2@bank.withdraw:1:2     after request 3, the requests 1 and 2 overlap; the first execution
//!                               of bank.withdraw is held after its second answer
//!   1@crash:shop.pay:1:2        a crash at that place instead of a hold
//!   1,1@…@refuse:psp.charge     a request and its copy, while this operation refuses every call
//!   1,1,1@…@then:shop.pay:1:3   the third request starts once the first is held again, in its retry
//!   1/2,2@…@pending             the delayed jobs of request 1 wait until both copies of 2 have run
//! ```
//!
//! This text is its id. It needs no search to be understood, so it stays valid after most edits.

use crate::{base::symbol::Symbol, vocabulary::blueprint::schedule::Point};
use std::{fmt, str::FromStr};

const CRASH: &str = "crash";
const REFUSE: &str = "refuse";
const THEN: &str = "then";
const PENDING: &str = "pending";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Participant {
    /// An index into the sample.
    Request(usize),
    Tick(Symbol),
}

/// The situation in which the actors meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct State {
    pub(crate) refusing: Option<Symbol>,
    pub(crate) before: Vec<Participant>,
    /// Whether the delayed jobs of `before` wait until the actors have run.
    pub(crate) is_pending: bool,
}

/// What a schedule does to its executions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Interference {
    pub(crate) holds: Vec<Point>,
    /// The hold for which the last actor waits.
    pub(crate) late_hold: Option<Point>,
    pub(crate) crash: Option<Point>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Case {
    pub(crate) state: State,
    pub(crate) together: Vec<Participant>,
    pub(crate) interference: Interference,
}

impl State {
    pub(super) fn after(before: Vec<Participant>) -> Self {
        Self { before, ..Self::default() }
    }
}

impl Interference {
    pub(crate) fn points(&self) -> impl Iterator<Item = &Point> {
        self.holds.iter().chain(&self.late_hold).chain(&self.crash)
    }
}

impl Case {
    /// Returns the serial run of its actors, in their order.
    pub(super) fn undisturbed(&self) -> Self {
        Self { interference: Interference::default(), ..self.clone() }
    }

    /// Orders the cases by how much a reader must follow.
    pub(super) fn length(&self) -> impl Ord + use<> {
        let actors = self.state.before.len() + self.together.len();
        (actors, self.state.refusing.is_some(), self.interference.points().count())
    }

    pub(crate) fn participants(&self) -> impl Iterator<Item = Participant> {
        self.state.before.iter().chain(&self.together).copied()
    }
}

fn listed(participants: &[Participant]) -> String {
    let text = |participant: &Participant| match participant {
        Participant::Request(index) => (index + 1).to_string(),
        Participant::Tick(handler) => handler.to_string(),
    };
    participants.iter().map(text).collect::<Vec<_>>().join(",")
}

fn place(Point { handler, execution, after }: &Point) -> String {
    format!("{handler}:{execution}:{after}")
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.state.before.is_empty() {
            write!(f, "{}/", listed(&self.state.before))?;
        }
        f.write_str(&listed(&self.together))?;
        for point in &self.interference.holds {
            write!(f, "@{}", place(point))?;
        }
        if let Some(point) = &self.interference.late_hold {
            write!(f, "@{THEN}:{}", place(point))?;
        }
        if let Some(point) = &self.interference.crash {
            write!(f, "@{CRASH}:{}", place(point))?;
        }
        if let Some(operation) = self.state.refusing {
            write!(f, "@{REFUSE}:{operation}")?;
        }
        if self.state.is_pending {
            write!(f, "@{PENDING}")?;
        }
        Ok(())
    }
}

fn invalid(part: &str) -> String {
    format!("`{part}` is no part of a schedule; copy one from the output of `race`")
}

fn parse_participants(list: &str) -> Result<Vec<Participant>, String> {
    let participant = |part: &str| match part.parse::<usize>() {
        Ok(number @ 1..) => Ok(Participant::Request(number - 1)),
        Err(_) if part.contains('.') => Ok(Participant::Tick(Symbol::new(part))),
        _ => Err(invalid(part)),
    };
    list.split(',').map(participant).collect()
}

fn parse_point(words: &[&str]) -> Option<Point> {
    let [handler, execution, after] = words else { return None };
    let execution = execution.parse().ok().filter(|number| 0 < *number)?;
    Some(Point { handler: Symbol::new(handler), execution, after: after.parse().ok()? })
}

impl FromStr for Case {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.split('@');
        let actors = parts.next().unwrap_or_default();
        let mut case = Self::default();
        case.together = match actors.split_once('/') {
            Some((before, together)) => {
                case.state.before = parse_participants(before)?;
                parse_participants(together)?
            }
            None => parse_participants(actors)?,
        };
        for part in parts {
            let point = |words: &[&str]| parse_point(words).ok_or_else(|| invalid(part));
            let words: Vec<&str> = part.split(':').collect();
            match words[..] {
                [PENDING] => case.state.is_pending = true,
                [REFUSE, operation] => case.state.refusing = Some(Symbol::new(operation)),
                [CRASH, ..] => case.interference.crash = Some(point(&words[1..])?),
                [THEN, ..] => case.interference.late_hold = Some(point(&words[1..])?),
                _ => case.interference.holds.push(point(&words)?),
            }
        }
        Ok(case)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_read_as_it_was_written() {
        let ids = [
            "1",
            "3,app.poll/1,2@bank.withdraw:1:2@bank.withdraw:2:0",
            "1@crash:shop.pay:1:2@refuse:psp.charge",
            "2/1,1,1@shop.pay:1:1@then:shop.pay:1:3@pending",
        ];
        for id in ids {
            assert_eq!(id.parse::<Case>().map(|case| case.to_string()).as_deref(), Ok(id));
        }
    }

    #[test]
    fn a_malformed_id_names_its_bad_part() {
        for (id, part) in
            [("", ""), ("0,1", "0"), ("1/x", "x"), ("1@a.b:0:1", "a.b:0:1"), ("1@a.b", "a.b")]
        {
            let error = id.parse::<Case>().expect_err("it is malformed");
            assert!(error.starts_with(&format!("`{part}` ")), "{error}");
        }
    }
}

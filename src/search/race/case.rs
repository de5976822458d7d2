//! A case: one schedule of a search, in terms of the workload's requests.
//!
//! ```text
//!   3/1,2@bank.withdraw:1:2     after request 3, the requests 1 and 2 overlap; the first execution
//!                               of bank.withdraw is held after its second answer
//!   1@crash:shop.pay:1:2        a crash at that place instead of a hold
//!   1,1@…@refuse:psp.charge     a request and its copy, while this operation refuses every call
//! ```
//!
//! This text is its id. It needs no search to be understood, so it stays valid after most edits.

use crate::{base::symbol::Symbol, blueprint::schedule::Point};
use std::{fmt, str::FromStr};

const CRASH: &str = "crash";
const REFUSE: &str = "refuse";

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
}

/// What a schedule does to its executions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Interference {
    pub(crate) holds: Vec<Point>,
    pub(crate) crash: Option<Point>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Case {
    pub(crate) state: State,
    pub(crate) together: Vec<Participant>,
    pub(crate) interference: Interference,
}

impl Case {
    /// Returns the serial run of its actors, in their order.
    pub(super) fn undisturbed(&self) -> Self {
        Self { interference: Interference::default(), ..self.clone() }
    }

    /// Orders the cases by how much a reader must follow.
    pub(super) fn length(&self) -> impl Ord + use<> {
        let actors = self.state.before.len() + self.together.len();
        (actors, self.state.refusing.is_some(), self.interference.holds.len())
    }

    pub(crate) fn participants(&self) -> impl Iterator<Item = Participant> {
        self.state.before.iter().chain(&self.together).copied()
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |participants: &[Participant]| {
            let text = |participant: &Participant| match participant {
                Participant::Request(index) => (index + 1).to_string(),
                Participant::Tick(handler) => handler.to_string(),
            };
            participants.iter().map(text).collect::<Vec<_>>().join(",")
        };
        let place =
            |Point { handler, execution, after }: &Point| format!("{handler}:{execution}:{after}");

        if !self.state.before.is_empty() {
            write!(f, "{}/", list(&self.state.before))?;
        }
        f.write_str(&list(&self.together))?;
        self.interference.holds.iter().try_for_each(|point| write!(f, "@{}", place(point)))?;
        self.interference
            .crash
            .iter()
            .try_for_each(|point| write!(f, "@{CRASH}:{}", place(point)))?;
        self.state.refusing.iter().try_for_each(|operation| write!(f, "@{REFUSE}:{operation}"))
    }
}

impl FromStr for Case {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = |part: &str| {
            format!("`{part}` is no part of a schedule; copy one from the output of `race`")
        };
        let participant = |part: &str| match part.parse::<usize>() {
            Ok(number @ 1..) => Ok(Participant::Request(number - 1)),
            Err(_) if part.contains('.') => Ok(Participant::Tick(Symbol::new(part))),
            _ => Err(invalid(part)),
        };
        let list = |list: &str| list.split(',').map(participant).collect::<Result<Vec<_>, _>>();

        let mut parts = text.split('@');
        let actors = parts.next().unwrap_or_default();
        let mut case = Self::default();
        case.together = match actors.split_once('/') {
            Some((before, together)) => {
                case.state.before = list(before)?;
                list(together)?
            }
            None => list(actors)?,
        };
        for part in parts {
            let point = |handler: &str, execution: &str, after: &str| match (
                execution.parse(),
                after.parse(),
            ) {
                (Ok(execution @ 1..), Ok(after)) => {
                    Ok(Point { handler: Symbol::new(handler), execution, after })
                }
                _ => Err(invalid(part)),
            };
            match part.split(':').collect::<Vec<_>>()[..] {
                [REFUSE, operation] => case.state.refusing = Some(Symbol::new(operation)),
                [CRASH, handler, execution, after] => {
                    case.interference.crash = Some(point(handler, execution, after)?);
                }
                [handler, execution, after] => {
                    case.interference.holds.push(point(handler, execution, after)?);
                }
                _ => return Err(invalid(part)),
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

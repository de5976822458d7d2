//! The requirements as shards and JSON have them: in the syntax of floors, with a suffix for the kind.
//!
//! ```text
//!   durability=5%                                a floor
//!   crash:injected=1   crash:whole:injected=1    a fault must be injected, or at all its occurrences
//!   rules.retried:sometimes=1                    the property is a `Sometimes` rule
//!   durability:exempt=0                          the scenario rules it out
//!   atomic_commit.nontriviality:exempt:crash=1   so does `crash`, if injected once in every seed
//!   recovery.prefix|recovery.read:any=1          but one of these must be exercised
//!   durability:guarded=0                         a guard needs this property, and no other
//!   :unpinned=0                                  a guard has no run that is known to reach its bug
//!   :discarded=0                                 assumptions discard a guard's pinned runs
//!   :unexplored=0                                a guard's search has no result
//!   durability:explored splitbrain explore …     it finds a violation, which this command shows
//!   crash:random=0                               a guard needs one of its faults that have this mark
//! ```

use super::{CoverageFloor, Requirement, SeedThreshold, Unreached};

const EXPLORED: &str = ":explored ";

impl From<Requirement> for String {
    fn from(requirement: Requirement) -> Self {
        match requirement {
            Requirement::Floor(floor) => floor.to_string(),
            Requirement::Injected { fault, seeds_min } => format!("{fault}:injected={seeds_min}"),
            Requirement::InjectedWhole { fault } => format!("{fault}:whole:injected=1"),
            Requirement::Sometimes { property } => format!("{property}:sometimes=1"),
            Requirement::RuledOut { property } => format!("{property}:exempt=0"),
            Requirement::RuledOutByFault { property, fault, injections_min } => {
                format!("{property}:exempt:{fault}={injections_min}")
            }
            Requirement::OneIsNeeded { properties } => format!("{}:any=1", properties.join("|")),
            Requirement::Guarded { property } => format!("{property}:guarded=0"),
            Requirement::Unreached(Unreached::NoPinnedRun) => ":unpinned=0".to_owned(),
            Requirement::Unreached(Unreached::Discarded) => ":discarded=0".to_owned(),
            Requirement::Unreached(Unreached::Unexplored) => ":unexplored=0".to_owned(),
            Requirement::Explored { property, command } => format!("{property}{EXPLORED}{command}"),
            Requirement::RandomFault { fault } => format!("{fault}:random=0"),
        }
    }
}

impl TryFrom<String> for Requirement {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if let Some((property, command)) = text.split_once(EXPLORED)
            && command.starts_with("splitbrain explore ")
        {
            return Ok(Self::Explored { property: property.into(), command: command.into() });
        }
        let floor: CoverageFloor = text.parse()?;
        Ok(decode(&floor).unwrap_or(Self::Floor(floor)))
    }
}

impl Requirement {
    /// Corrects the reading of `x:whole:injected=1` if the fault's own id is `x:whole`. `rules` has the
    /// id and class of each fault.
    pub(in crate::search) fn resolve_fault(&mut self, rules: &[(String, String)]) {
        if let Self::InjectedWhole { fault } = self {
            let whole_id = format!("{fault}:whole");
            if rules.iter().any(|(id, _)| *id == whole_id) {
                *self = Self::Injected { fault: whole_id, seeds_min: 1 };
            }
        }
    }
}

/// Returns `None` for a plain floor.
fn decode(floor: &CoverageFloor) -> Option<Requirement> {
    let SeedThreshold::Seeds(count) = floor.least else { return None };
    let name = floor.of.as_deref()?;
    if let Some((property, fault)) = name.split_once(":exempt:") {
        let property = property.to_owned();
        let fault = fault.to_owned();
        return Some(Requirement::RuledOutByFault { property, fault, injections_min: count });
    }
    if let Some(fault) = name.strip_suffix(":whole:injected").filter(|_| count == 1) {
        return Some(Requirement::InjectedWhole { fault: fault.to_owned() });
    }
    let (subject, kind) = name.rsplit_once(':')?;
    let subject = subject.to_owned();
    Some(match kind {
        "injected" => Requirement::Injected { fault: subject, seeds_min: count },
        "sometimes" => Requirement::Sometimes { property: subject },
        "exempt" => Requirement::RuledOut { property: subject },
        "any" => {
            Requirement::OneIsNeeded { properties: subject.split('|').map(str::to_owned).collect() }
        }
        "guarded" => Requirement::Guarded { property: subject },
        "unpinned" if subject.is_empty() => Requirement::Unreached(Unreached::NoPinnedRun),
        "discarded" if subject.is_empty() => Requirement::Unreached(Unreached::Discarded),
        "unexplored" if subject.is_empty() => Requirement::Unreached(Unreached::Unexplored),
        "random" => Requirement::RandomFault { fault: subject },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_whose_id_ends_in_a_suffix_is_read_back_as_itself() {
        let rules = [("link:whole".to_owned(), "partition".to_owned())];
        for seeds_min in [1, 20] {
            let written = Requirement::Injected { fault: rules[0].0.clone(), seeds_min };
            let mut read = Requirement::try_from(String::from(written.clone())).unwrap();
            read.resolve_fault(&rules);
            assert_eq!(read, written);
        }
    }

    #[test]
    fn each_requirement_keeps_the_text_that_released_shards_have() {
        let name = || "a.b".to_owned();
        let by_fault = Requirement::RuledOutByFault {
            property: name(),
            fault: "c:any".into(),
            injections_min: 2,
        };
        for (text, requirement) in [
            ("a.b=1", Requirement::one_seed("a.b")),
            ("a:b=1", Requirement::one_seed("a:b")),
            ("a.b:injected=20", Requirement::Injected { fault: name(), seeds_min: 20 }),
            ("a.b:whole:injected=1", Requirement::InjectedWhole { fault: name() }),
            ("a.b:sometimes=1", Requirement::Sometimes { property: name() }),
            ("a.b:exempt=0", Requirement::RuledOut { property: name() }),
            ("a.b:exempt:c:any=2", by_fault),
            ("a.b|a.c:any=1", Requirement::OneIsNeeded { properties: vec![name(), "a.c".into()] }),
            ("a.b:guarded=0", Requirement::Guarded { property: name() }),
            (":unpinned=0", Requirement::Unreached(Unreached::NoPinnedRun)),
            (":discarded=0", Requirement::Unreached(Unreached::Discarded)),
            (":unexplored=0", Requirement::Unreached(Unreached::Unexplored)),
            (
                "a.b:explored splitbrain explore g.ron",
                Requirement::Explored {
                    property: name(),
                    command: "splitbrain explore g.ron".into(),
                },
            ),
            ("a.b:random=0", Requirement::RandomFault { fault: name() }),
        ] {
            assert_eq!(String::from(requirement.clone()), text);
            assert_eq!(Requirement::try_from(text.to_owned()), Ok(requirement));
        }
    }
}

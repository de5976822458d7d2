//! The playground's card of a server: its role, term, election timer and log.
//!
//! ```text
//!   leader · term 3 · heartbeat in 12 ms        1 T1 · 2 T1 · 3 T3 ╎ 4 T3 ╎
//! ```
//!
//! Entries are coloured by term, and dashed until this server knows that they are committed.

use super::{Raft, Role, Timer, log::Command};
use crate::{
    engine::api::card::{Card, CardCell, CardContext, Tone},
    protocols::prelude::*,
};

pub(super) fn of(server: &Raft, context: &CardContext<'_, Raft>) -> Card {
    let term = server.current_term;
    let voters = server.log.voters();
    let (role, tone) = match server.role {
        Role::Follower => ("follower", Tone::Plain),
        Role::PreCandidate { .. } => ("pre-candidate", Tone::Warning),
        Role::Candidate { .. } => ("candidate", Tone::Warning),
        Role::Leader(_) => ("leader", Tone::Active),
    };
    let mut card = Card::new().role(role, tone).badge(format!("term {term}"), Tone::Series(term));
    let remark = match (&server.role, server.leader_id, server.voted_for) {
        (Role::PreCandidate { votes } | Role::Candidate { votes }, ..) => {
            format!("{} of {} votes", votes.len(), voters.len())
        }
        _ if !voters.contains(context.me()) => "not a voter".to_owned(),
        (Role::Leader(_), ..) => format!("commit index {}", server.commit_index),
        (_, Some(leader), _) => format!("follows {}", context.name(leader)),
        (_, _, Some(candidate)) => format!("voted for {}", context.name(candidate)),
        _ => "has not voted".to_owned(),
    };
    card = card.badge(remark, Tone::Plain);
    let config = context.config();
    if let Some(deadline) = context.deadline(&Timer::Election) {
        let longest = config.election_timeout + config.election_jitter;
        card = card.countdown("election", deadline, longest);
    } else if let Some(deadline) = context.deadline(&Timer::Heartbeat) {
        card = card.countdown("heartbeat", deadline, config.heartbeat_interval);
    }
    // The commit index is volatile, but a crash does not undo a commit.
    let known = context.crashed_state().unwrap_or(server);
    card.strip("log (dashed: uncommitted)", log_cells(server, known))
}

fn log_cells(server: &Raft, known: &Raft) -> Vec<CardCell> {
    let compacted = server.log.last_included().index;
    let mut cells = Vec::new();
    if compacted > 0 {
        cells.push(CardCell::new("snapshot").caption(format!("to {compacted}")).tone(Tone::Muted));
    }
    for (index, entry) in (compacted + 1..).zip(server.log.entries_after(compacted)) {
        let text = match entry.command {
            Command::NoOp => "no-op".to_owned(),
            Command::Configure(_) => "config".to_owned(),
            Command::Client(
                _,
                _,
                Operation::Write { key, value } | Operation::Cas { key, value, .. },
            ) => format!("k{key}={value}"),
            Command::Client(_, _, operation) => operation.to_string(),
        };
        let cell = CardCell::new(text).caption(format!("{index} T{}", entry.term));
        cells.push(cell.tone(Tone::Series(entry.term)).tentative(index > known.commit_index));
    }
    cells
}

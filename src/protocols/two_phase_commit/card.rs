//! The playground's card of a coordinator or participant: its transactions and locks.
//!
//! ```text
//!   coordinator   t1 commit · t2 abort · t3 1/2 votes      from its log and its tallies
//!   participant   t1 commit · t3 in doubt                  locks: account 4 by t3
//! ```

use super::{Record, TwoPhaseCommit, settings::COORDINATOR};
use crate::{
    base::{ids::TxnId, text::plural::plural},
    engine::{
        api::card::{Card, CardCell, CardContext, Tone},
        events::facts::Decision,
    },
};

type Context<'a> = CardContext<'a, TwoPhaseCommit>;

pub(super) fn of(node: &TwoPhaseCommit, context: &Context<'_>) -> Card {
    let mut card = Card::new();
    if context.me() == COORDINATOR {
        card = add_coordinator(card, node, context);
    }
    if context.me() >= context.config().participant(0) {
        card = add_participant(card, node, context);
    }
    card
}

fn add_coordinator(mut card: Card, node: &TwoPhaseCommit, context: &Context<'_>) -> Card {
    let mut cells = Vec::new();
    for (record, is_durable) in context.records() {
        if let Record::Decided(decided) = record {
            cells.push(outcome_cell(decided.txn, decided.decision).tentative(!is_durable));
        }
    }
    for (txn, votes) in node.vote_tallies.iter() {
        let received = votes.yes.union(votes.read_only).union(votes.no).len();
        let text = format!("{received}/{} votes", votes.cohort.len());
        cells.push(cell(*txn, &text, Tone::Active).tentative(true));
    }
    let unacknowledged = node.missing_acks.len();
    if unacknowledged > 0 {
        card = card.badge(format!("{unacknowledged} unacknowledged"), Tone::Plain);
    }
    card.strip(if context.is_down() { "decisions on disk" } else { "decisions" }, cells)
}

fn add_participant(mut card: Card, node: &TwoPhaseCommit, context: &Context<'_>) -> Card {
    let mut cells = Vec::new();
    for (record, is_durable) in context.records() {
        let finished = match *record {
            Record::Outcome(txn, decision) => outcome_cell(txn, decision),
            Record::Refused(txn) | Record::Declined(txn) => cell(txn, "voted no", Tone::Bad),
            _ => continue,
        };
        cells.push(finished.tentative(!is_durable));
    }
    cells.extend(node.in_doubt.keys().map(|txn| cell(*txn, "prepared", Tone::Warning)));
    if let Some((txn, _)) = node.in_doubt.first() {
        let waiting = match node.in_doubt.len() {
            1 => format!("{txn} awaits the decision"),
            count => format!("awaits {}", plural(count, "decision")),
        };
        card = card.role("in doubt", Tone::Warning).badge(waiting, Tone::Warning);
    }
    let lock = |(account, txn): (&u32, &TxnId)| {
        CardCell::new(format!("by {txn}")).caption(format!("account {account}")).tone(Tone::Warning)
    };
    card.strip("transactions", cells).strip("locks", node.locks.iter().map(lock).collect())
}

fn outcome_cell(txn: TxnId, decision: Decision) -> CardCell {
    match decision {
        Decision::Commit => cell(txn, "commit", Tone::Good),
        Decision::Abort => cell(txn, "abort", Tone::Bad),
    }
}

fn cell(txn: TxnId, text: &str, tone: Tone) -> CardCell {
    CardCell::new(text).caption(txn.to_string()).tone(tone)
}

//! The playground's card of a coordinator or participant: its transactions and locks.
//!
//! ```text
//!   coordinator   t1 commit · t2 abort · t3 1/2 votes      from its log and its tallies
//!   participant   t1 commit · t3 in doubt                  locks: account 4 by t3
//! ```

use super::{Guess, GuessReport, Record, TwoPhaseCommit, Wait, Xid, settings::COORDINATOR};
use crate::{
    base::text::plural::plural,
    engine::{
        api::card::{Card, CardCell, CardContext, Tone},
        events::facts::Decision,
    },
    protocols::blocks::database::Mode,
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
    let mut damage = Vec::new();
    for (record, is_durable) in context.records() {
        match record {
            Record::Decided(decided) | Record::Audited(decided, _) => {
                cells.push(outcome_cell(decided.txn, decided.decision).tentative(!is_durable));
            }
            Record::Reported(GuessReport { guess, participant, decision })
                if guess.outcome != *decision =>
            {
                let text = format!("{} guessed wrong", context.name(*participant));
                damage.push(cell(guess.txn, &text, Tone::Bad));
            }
            Record::Hazard(txn, participant) => {
                let text = format!("unknown at {}", context.name(*participant));
                damage.push(cell(*txn, &text, Tone::Bad));
            }
            _ => {}
        }
    }
    cells.extend(node.rounds.keys().map(|txn| cell(*txn, "working", Tone::Active).tentative(true)));
    for (txn, votes) in node.vote_tallies.iter() {
        let received = votes.yes.union(votes.read_only).union(votes.no).len();
        let text = format!("{received}/{} votes", votes.cohort.len());
        cells.push(cell(*txn, &text, Tone::Active).tentative(true));
    }
    let unacknowledged = node.missing_acks.len();
    if unacknowledged > 0 {
        card = card.badge(format!("{unacknowledged} unacknowledged"), Tone::Plain);
    }
    let card = card.strip(if context.is_down() { "decisions on disk" } else { "decisions" }, cells);
    if damage.is_empty() { card } else { card.strip("reported damage", damage) }
}

fn add_participant(mut card: Card, node: &TwoPhaseCommit, context: &Context<'_>) -> Card {
    let mut cells = Vec::new();
    for (record, is_durable) in context.records() {
        let finished = match *record {
            Record::Outcome(txn, decision) => outcome_cell(txn, decision),
            Record::Refused(txn) | Record::Declined(txn) => cell(txn, "voted no", Tone::Bad),
            Record::Guessed { guess: Guess { txn, outcome, .. }, .. } => {
                let text =
                    if outcome == Decision::Commit { "guessed commit" } else { "guessed abort" };
                cell(txn, text, Tone::Warning)
            }
            _ => continue,
        };
        cells.push(finished.tentative(!is_durable));
    }
    cells.extend(node.in_doubt.keys().map(|txn| cell(*txn, "prepared", Tone::Warning)));
    let waits = node.waits();
    for branch in node.branches.open.values() {
        let state = match waits.iter().find(|wait| wait.waiter == branch.txn) {
            Some(Wait { blocker, .. }) => {
                cell(branch.txn, &format!("waits for {blocker}"), Tone::Warning)
            }
            None => cell(branch.txn, "working", Tone::Active),
        };
        cells.push(state.tentative(true));
    }
    if let Some((txn, _)) = node.in_doubt.first() {
        let waiting = match node.in_doubt.len() {
            1 => format!("{txn} awaits the decision"),
            count => format!("awaits {}", plural(count, "decision")),
        };
        card = card.role("in doubt", Tone::Warning).badge(waiting, Tone::Warning);
    }
    card.strip("transactions", cells).strip("locks", lock_cells(node))
}

fn lock_cells(node: &TwoPhaseCommit) -> Vec<CardCell> {
    let lock = |account: u32, text: String| {
        CardCell::new(text).caption(format!("account {account}")).tone(Tone::Warning)
    };
    let mut cells: Vec<CardCell> =
        node.locks.iter().map(|(account, txn)| lock(*account, format!("by {txn}"))).collect();
    for (account, key, mode) in node.branches.locks.holders() {
        if let Some(branch) = node.branches.open.get(&key) {
            let verb = if mode == Mode::Shared { "read by" } else { "by" };
            cells.push(lock(account, format!("{verb} {}", branch.txn)).tentative(true));
        }
    }
    cells
}

fn outcome_cell(txn: Xid, decision: Decision) -> CardCell {
    match decision {
        Decision::Commit => cell(txn, "commit", Tone::Good),
        Decision::Abort => cell(txn, "abort", Tone::Bad),
    }
}

fn cell(txn: Xid, text: &str, tone: Tone) -> CardCell {
    CardCell::new(text).caption(txn.to_string()).tone(tone)
}

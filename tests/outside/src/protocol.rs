//! BoxOffice: every seat is sold once, and a refused client has not bought it.
//!
//! ```text
//!   client        desk                       office
//!     ├─ seat ─────▶│                           │
//!     │             ├── Reserve(op, seat) ─────▶│
//!     │             │                           ● force Sold
//!     │             │◀─────── Granted │ Refused ┤
//!     │◀─ yes │ no ─┤
//! ```
//!
//! A starter to replace with your own protocol. Desks are stateless front ends, and the office
//! stores the sales durably.
//!
//! The planted bug: with `on_silence: Refuse`, a desk treats a timeout as a refusal, although the
//! office may have sold the seat. A timeout is an unknown outcome.

use crate::checker::{Buy, Sold};
use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;

/// The settings that a scenario can change.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The number of nodes that serve clients.
    pub desks: u16,
    /// The timeout of a request to the office.
    pub patience: Duration,
    /// What a desk does after a timeout.
    pub on_silence: OnTimeout,
}

/// A desk's reaction to a timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum OnTimeout {
    /// Retry the request.
    AskAgain,
    /// Refuse the client: the planted bug.
    Refuse,
}

impl Default for Config {
    fn default() -> Self {
        Self { desks: 2, patience: Duration::from_millis(20), on_silence: OnTimeout::AskAgain }
    }
}

impl Config {
    /// The desks come first, then the office.
    fn office(&self) -> NodeId {
        NodeId(self.desks)
    }
}

/// One variant per arrow in the diagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Requests a seat for an operation.
    Reserve(OpId, u32),
    /// The seat was sold to the operation.
    Granted(OpId),
    /// The seat was sold to another operation.
    Refused(OpId),
}

/// Log records, the only state that survives a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The office sold a seat to an operation.
    Sold(OpId, u32),
}

/// Timers. Setting one replaces an equal one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// A desk's request to the office timed out.
    Silence(OpId),
}

splitbrain::steps! {
    /// The steps that a scenario can omit, each with the property that depends on it.
    pub enum Step {
        /// A sale is durable before it is acknowledged.
        ForceSale => "seats.sold_once",
        /// A retried request gets its original response.
        RecogniseRetry => "seats.refused_unsold",
    }
}

/// The handler context, specialized to this protocol.
type Ctx<'a> = splitbrain::prelude::Ctx<'a, BoxOffice>;

/// The state of one node, by role.
#[derive(Clone, Debug, Serialize)]
pub enum BoxOffice {
    /// Serves clients.
    Desk(Desk),
    /// Stores the sales.
    Office(Office),
}

/// The state of a desk.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Desk {
    // Lost in a crash: the seat of each pending operation.
    open: Table<OpId, u32>,
}

/// The state of the office.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Office {
    // Replayed from the log: the buyer of each seat.
    sold: Table<u32, OpId>,
}

impl Protocol for BoxOffice {
    const NAME: &'static str = "BoxOffice";
    const SUMMARY: &'static str = "every seat is sold once, and a refused client has not bought it";
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Visitors(clients: 2, seats: 5, rate: "50/s", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Seats";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Word(Buy::INFO)];
    const WORDS: &'static [&'static CustomTypeInfo] = &[Sold::INFO];
    const ALTERNATIVES: &'static [Alternative] =
        &[Alternative { settings: &[("on_silence", "AskAgain")], called: "retries" }];

    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, _: Operation, ctx: &mut Ctx<'_>) {
        match (self, ctx.custom_request(op)) {
            (Self::Desk(desk), Some(Buy { seat })) => {
                desk.open.insert(op, seat);
                reserve(op, seat, ctx);
            }
            _ => ctx.reply(op, Answer::NotDone), // An unsupported request.
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match (self, message) {
            (Self::Office(office), Message::Reserve(op, seat)) => office.sell(from, op, seat, ctx),
            (Self::Desk(desk), Message::Granted(op)) => desk.answer(op, Answer::Done, ctx),
            (Self::Desk(desk), Message::Refused(op)) => desk.answer(op, Answer::NotDone, ctx),
            (Self::Office(_), Message::Granted(_) | Message::Refused(_))
            | (Self::Desk(_), Message::Reserve(..)) => {
                unreachable!("{from} sent it to the wrong role")
            }
        }
    }

    fn on_timer(&mut self, Timer::Silence(op): Timer, ctx: &mut Ctx<'_>) {
        let Self::Desk(desk) = self else { unreachable!("only desks set timers") };
        let Some(&seat) = desk.open.get(&op) else { return };
        match ctx.config().on_silence {
            OnTimeout::AskAgain => reserve(op, seat, ctx),
            OnTimeout::Refuse => desk.answer(op, Answer::NotDone, ctx),
        }
    }

    /// Redo: the only place where durable state changes.
    fn apply(&mut self, record: Logged<Record>) {
        if let Self::Office(office) = self {
            office.apply(record);
        }
    }

    fn on_boot(&mut self, _: &mut Ctx<'_>) {} // Replaying the log is all the recovery needed.

    fn new(config: &Config, me: NodeId) -> Self {
        if me == config.office() {
            Self::Office(Office::default())
        } else {
            Self::Desk(Desk::default())
        }
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        let desks = 1..=config.desks;
        let desks = desks.map(|nth| NodeSpec::new(format!("desk{nth}"), "desk").serving_clients());
        desks.chain([NodeSpec::new("office", "office")]).collect()
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        let rules = [
            (config.desks == 0, "desks", "at least one desk must serve clients"),
            (config.patience.is_zero(), "patience", "it must be above zero"),
        ];
        let bad = rules.into_iter().filter(|(bad, ..)| *bad);
        bad.map(|(_, field, reason)| BadSetting { field, reason: reason.to_owned() }).collect()
    }

    /// Translates a record into facts for the checkers.
    fn facts(Record::Sold(op, seat): &Record, facts: &mut Facts) {
        facts.emit_custom(&Sold { seat: *seat, to: *op });
    }

    /// Keys the random draws of a message, so that other operations do not change its latency.
    fn topic(message: &Message) -> Topic {
        let (Message::Reserve(op, _) | Message::Granted(op) | Message::Refused(op)) = message;
        Topic(u64::from(op.0))
    }

    /// Describes pending work, for the `Progress` check.
    fn waiting(&self) -> Option<String> {
        let Self::Desk(Desk { open }) = self else { return None };
        let open = open.keys().len();
        (open > 0).then(|| format!("responses from the office ({open} pending)"))
    }
}

/// Sends a desk's request and starts its timeout.
fn reserve(op: OpId, seat: u32, ctx: &mut Ctx<'_>) {
    let (office, patience) = (ctx.config().office(), ctx.config().patience);
    ctx.send(office, Message::Reserve(op, seat));
    ctx.set_timer(patience, Timer::Silence(op));
}

impl Desk {
    fn answer(&mut self, op: OpId, answer: Answer, ctx: &mut Ctx<'_>) {
        if self.open.remove(&op).is_some() {
            ctx.cancel_timer(Timer::Silence(op));
            ctx.reply(op, answer);
        }
    }
}

impl Office {
    fn sell(&mut self, desk: NodeId, op: OpId, seat: u32, ctx: &mut Ctx<'_>) {
        let message = match self.sold.get(&seat) {
            None => {
                self.apply(ctx.force(Step::ForceSale, Record::Sold(op, seat)));
                Message::Granted(op)
            }
            Some(&owner) if owner == op && ctx.step(Step::RecogniseRetry) => Message::Granted(op),
            Some(_) => Message::Refused(op),
        };
        ctx.send(desk, message);
    }

    fn apply(&mut self, record: Logged<Record>) {
        let Record::Sold(op, seat) = record.into_inner();
        self.sold.insert(seat, op);
    }
}

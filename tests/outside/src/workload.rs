//! Visitors: clients that request random seats at random intervals.
//!
//! ```text
//!   Visitors(clients: 2, seats: 5, rate: "50/s", until: "2s")
//! ```
//!
//! A workload has no state. A request depends only on the seed, the client and the operation's
//! sequence number.

use crate::checker::Buy;
use serde::Deserialize;
use splitbrain::prelude::*;
use std::sync::Arc;

/// The registry entry.
pub const ENTRY: WorkloadEntry =
    WorkloadEntry { name: "Visitors", summary: "clients that request seats", build };

/// The workload's settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Visitors {
    /// The number of clients.
    clients: u16,
    /// The number of seats.
    seats: u32,
    /// The request rate of each client.
    rate: Rate,
    /// The time after which no new requests are sent.
    #[serde(default)]
    until: Option<Duration>,
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let visitors: Visitors = named.decode(text)?;
    if visitors.clients == 0 || visitors.seats == 0 {
        let reason = "at least one client and one seat are needed";
        let error = Diagnostic::error(Code::BadSetting, named.name_span, reason);
        return Err(vec![error.label("here")]);
    }
    Ok(Arc::new(visitors))
}

impl Workload for Visitors {
    fn clients(&self) -> u16 {
        self.clients
    }

    fn until(&self) -> Option<Duration> {
        self.until
    }

    fn asks(&self) -> Vec<RequestKind> {
        vec![RequestKind::Word(Buy::INFO)]
    }

    fn first(&self, draw: &mut OperationRng<'_>) -> Duration {
        pause(draw, "first", self.rate)
    }

    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
        let seat = draw.below("seat", u64::from(self.seats));
        let seat = u32::try_from(seat).expect("it is below the number of seats");
        let operation = Buy { seat }.operation();
        let again = NextTiming::After(pause(draw, "pause", self.rate));
        ClientRequest { operation, target: RequestTarget::Any, again }
    }
}

/// Draws a delay uniformly between zero and twice the mean interval.
fn pause(draw: &mut OperationRng<'_>, label: &str, rate: Rate) -> Duration {
    Duration::from_nanos(draw.below(label, 2 * rate.mean_interval().as_nanos()))
}

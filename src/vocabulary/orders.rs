//! Order requests of a shop, encoded as [`Operation::Own`].
//!
//! ```text
//!   kind  1 place     key = customer             value = item · 2^32 + quantity
//!         2 cancel    key = the order's number   value = 0
//!         3 decide    key = the order's number   value = 0 undo it · 1 try again
//! ```
//!
//! A transfer also decodes as an order (payer as customer, payee as item, amount as quantity), so
//! one workload can drive both sagas and transactions.
//!
//! An order's id is that of the operation that placed it. The encoding is defined here so that
//! workloads and protocols need not depend on each other. These requests are not `Operation`
//! variants because no other pattern uses them.
//!
//! Limits: an item has 31 bits, a quantity 32.

use crate::{
    base::{ids::OpId, text::source::SyntaxNode},
    engine::{
        api::card::Tone,
        events::{facts::SagaOutcome, operations::Operation, request_kinds::RequestKind},
    },
};
use std::fmt;

/// The kind of an operation that places an order.
pub const PLACE_ORDER: u32 = 1;
/// The kind of an operation that cancels an order.
pub const CANCEL_ORDER: u32 = 2;
/// The kind of an operation by which an operator resolves a suspended order.
pub const OPERATOR_DECIDES: u32 = 3;

/// The request kind for placing an order.
pub const PLACE_ORDER_REQUEST: RequestKind =
    RequestKind::Own { kind: PLACE_ORDER, name: "PlaceOrder" };
/// The request kind for cancelling an order.
pub const CANCEL_ORDER_REQUEST: RequestKind =
    RequestKind::Own { kind: CANCEL_ORDER, name: "CancelOrder" };
/// The request kind for an operator's decision.
pub const DECIDE_ORDER_REQUEST: RequestKind =
    RequestKind::Own { kind: OPERATOR_DECIDES, name: "DecideOrder" };

const QUANTITY_BITS: u32 = 32;
const UNDO: i64 = 0;
const TRY_AGAIN: i64 = 1;

/// A decoded order request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderRequest {
    /// Places an order.
    Place {
        /// The paying customer.
        customer: u32,
        /// The item's id, below 2^31.
        item: u32,
        /// The number of units.
        quantity: u32,
    },
    /// Cancels an order.
    Cancel {
        /// The operation that placed the order.
        order: OpId,
    },
    /// Resolves an order that awaits manual intervention.
    Decide {
        /// The operation that placed the order.
        order: OpId,
        /// The operator's decision.
        way: OperatorDecision,
    },
}

/// An operator's decision about a suspended order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorDecision {
    /// Compensate all completed steps.
    Undo,
    /// Retry the failed step.
    TryAgain,
}

impl OrderRequest {
    /// Decodes an operation. Returns `None` if it is not a valid order request.
    pub fn of(operation: Operation) -> Option<Self> {
        let (kind, key, value) = match operation {
            Operation::Own { kind, key, value } => (kind, key, value),
            Operation::Transfer { from: customer, to: item, amount } => {
                let quantity = u32::try_from(amount).ok()?;
                return Some(Self::Place { customer, item, quantity });
            }
            _ => return None,
        };
        let order = OpId(key);
        match (kind, value) {
            (PLACE_ORDER, 0..) => {
                let item = (value >> QUANTITY_BITS) as u32;
                let quantity = value as u32;
                Some(Self::Place { customer: key, item, quantity })
            }
            (CANCEL_ORDER, 0) => Some(Self::Cancel { order }),
            (OPERATOR_DECIDES, UNDO) => Some(Self::Decide { order, way: OperatorDecision::Undo }),
            (OPERATOR_DECIDES, TRY_AGAIN) => {
                Some(Self::Decide { order, way: OperatorDecision::TryAgain })
            }
            _ => None,
        }
    }
}

/// The spelling of order requests in a scenario, such as `PlaceOrder(customer: 2, item: 4, quantity: 1)`.
impl OrderRequest {
    const KINDS: [RequestKind; 3] =
        [PLACE_ORDER_REQUEST, CANCEL_ORDER_REQUEST, DECIDE_ORDER_REQUEST];

    pub(crate) fn kind_named(name: &str) -> Option<RequestKind> {
        Self::KINDS.into_iter().find(|kind| kind.name() == name)
    }

    /// Returns whether a protocol with these requests takes orders.
    pub(crate) fn is_among(supported: &[RequestKind]) -> bool {
        supported.contains(&PLACE_ORDER_REQUEST)
    }

    pub(crate) fn written(self) -> String {
        match self {
            Self::Place { customer, item, quantity } => {
                format!("PlaceOrder(customer: {customer}, item: {item}, quantity: {quantity})")
            }
            Self::Cancel { order } => format!("CancelOrder(order: {})", order.0),
            Self::Decide { order, way } => format!("DecideOrder(order: {}, way: {way:?})", order.0),
        }
    }

    /// Reads what [`Self::written`] writes. An error is an example of the request.
    pub(crate) fn parse(kind: RequestKind, text: &str, node: &SyntaxNode) -> Result<Self, String> {
        let field = |name| node.field(text, name).map(|value| value.text(text));
        let number = |name| field(name)?.parse::<u32>().ok();
        let order = number("order").map(OpId);
        let (request, field_count, example) = if kind == PLACE_ORDER_REQUEST {
            let item = number("item").filter(|item| i32::try_from(*item).is_ok());
            let request = match (number("customer"), item, number("quantity")) {
                (Some(customer), Some(item), Some(quantity)) => {
                    Some(Self::Place { customer, item, quantity })
                }
                _ => None,
            };
            (request, 3, "(customer: 2, item: 4, quantity: 1)")
        } else if kind == CANCEL_ORDER_REQUEST {
            (order.map(|order| Self::Cancel { order }), 1, "(order: 1)")
        } else {
            let way = match field("way") {
                Some("Undo") => Some(OperatorDecision::Undo),
                Some("TryAgain") => Some(OperatorDecision::TryAgain),
                _ => None,
            };
            let request = order.zip(way).map(|(order, way)| Self::Decide { order, way });
            (request, 2, "(order: 1, way: Undo)`, or `way: TryAgain")
        };
        let request = request.filter(|_| node.fields().len() == field_count);
        request.ok_or_else(|| format!("{}{example}", kind.name()))
    }
}

/// Formats an operation as an order if the protocol supports orders. Other protocols may use the
/// same type tags differently.
pub fn format_order(supported: &[RequestKind], operation: Operation) -> Option<String> {
    let Operation::Own { kind: tag, .. } = operation else { return None };
    let has_tag =
        |known: &RequestKind| matches!(known, RequestKind::Own { kind, .. } if *kind == tag);
    let is_order = OrderRequest::KINDS.iter().any(|o| has_tag(o) && supported.contains(o));
    OrderRequest::of(operation).filter(|_| is_order).map(|order| order.to_string())
}

/// Formats as, for example, `order 2 of item 4 for customer 1`.
impl fmt::Display for OrderRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Place { customer, item, quantity } => {
                write!(f, "order {quantity} of item {item} for customer {customer}")
            }
            Self::Cancel { order } => write!(f, "cancel order {order}"),
            Self::Decide { order, way: OperatorDecision::Undo } => write!(f, "undo order {order}"),
            Self::Decide { order, way: OperatorDecision::TryAgain } => {
                write!(f, "try order {order} again")
            }
        }
    }
}

impl From<OrderRequest> for Operation {
    fn from(request: OrderRequest) -> Self {
        let own = |kind, key, value| Self::Own { kind, key, value };
        match request {
            OrderRequest::Place { customer, item, quantity } => {
                let value = i64::from(item) << QUANTITY_BITS | i64::from(quantity);
                own(PLACE_ORDER, customer, value)
            }
            OrderRequest::Cancel { order } => own(CANCEL_ORDER, order.0, 0),
            OrderRequest::Decide { order, way: OperatorDecision::Undo } => {
                own(OPERATOR_DECIDES, order.0, UNDO)
            }
            OrderRequest::Decide { order, way: OperatorDecision::TryAgain } => {
                own(OPERATOR_DECIDES, order.0, TRY_AGAIN)
            }
        }
    }
}

/// Returns how a card shows a saga's outcome.
pub(crate) fn saga_outcome_label(outcome: SagaOutcome) -> (&'static str, Tone) {
    match outcome {
        SagaOutcome::Done => ("done", Tone::Good),
        SagaOutcome::Compensated => ("compensated", Tone::Warning),
        SagaOutcome::Partial => ("partial", Tone::Warning),
        SagaOutcome::Parked => ("parked", Tone::Bad),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_requests_round_trip() {
        let order = OpId(7);
        for request in [
            OrderRequest::Place { customer: 0, item: 0, quantity: 0 },
            OrderRequest::Place { customer: u32::MAX, item: (1 << 31) - 1, quantity: u32::MAX },
            OrderRequest::Place { customer: 3, item: 2, quantity: 5 },
            OrderRequest::Cancel { order },
            OrderRequest::Decide { order, way: OperatorDecision::Undo },
            OrderRequest::Decide { order, way: OperatorDecision::TryAgain },
        ] {
            assert_eq!(OrderRequest::of(request.into()), Some(request));
        }
    }

    #[test]
    fn invalid_operations_decode_to_none() {
        for (kind, value) in
            [(0, 0), (4, 0), (PLACE_ORDER, -1), (CANCEL_ORDER, 1), (OPERATOR_DECIDES, 2)]
        {
            assert_eq!(OrderRequest::of(Operation::Own { kind, key: 1, value }), None);
        }
        assert_eq!(OrderRequest::of(Operation::Read { key: 1 }), None);
        assert_eq!(OrderRequest::of(Operation::Transfer { from: 1, to: 2, amount: -3 }), None);
    }

    #[test]
    fn an_order_is_formatted_only_if_the_protocol_supports_orders() {
        let operation = OrderRequest::Place { customer: 1, item: 4, quantity: 2 }.into();
        let text = format_order(&[PLACE_ORDER_REQUEST, CANCEL_ORDER_REQUEST], operation);
        assert_eq!(text.as_deref(), Some("order 2 of item 4 for customer 1"));
        let other = RequestKind::Own { kind: PLACE_ORDER, name: "OpenDoor" };
        assert_eq!(super::format_order(&[other], operation), None);
        assert_eq!(super::format_order(&[], operation), None);
    }

    #[test]
    fn a_transfer_is_an_order() {
        let transfer = Operation::Transfer { from: 1, to: 2, amount: 3 };
        let order = OrderRequest::Place { customer: 1, item: 2, quantity: 3 };
        assert_eq!(OrderRequest::of(transfer), Some(order));
    }
}

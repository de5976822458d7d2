//! Orders: customers place orders in a shop and sometimes cancel them.
//!
//! ```text
//!   Orders(clients: 3, rate: "20/s", items: 5, customers: 8, cancel: "5%")     open loop
//!   Orders(clients: 3, think: "5ms", quantity_max: 3, until: "2s")             closed loop
//!
//!   place · place · cancel the previous order · place …      requests: vocabulary/orders.rs
//! ```
//!
//! A cancellation is the client's next operation after the order. In an open loop it races with the
//! order's processing; in a closed loop it arrives after the order has finished. Older orders are
//! not cancelled, since most would already be complete. Items are chosen uniformly, so stock runs
//! out sooner with fewer items.
//!
//! Limits: a million operations per client. Manual decisions on waiting orders are not generated;
//! script them with `Requests`.

use super::pacing::{OPERATIONS_BOUNDS, paced, paced_workload};
use crate::{
    engine::{clients::operation_id, events::request_kinds::RequestKind},
    protocols::workload::prelude::*,
    vocabulary::orders::{CANCEL_ORDER_REQUEST, OrderRequest, PLACE_ORDER_REQUEST},
};
use std::sync::Arc;

const COUNT_BOUNDS: Bounds = Bounds::from(1).to(1_000_000);

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry =
    WorkloadEntry { name: "Orders", summary: "clients place and cancel orders", build };

paced! {
    /// Settings of the `Orders` workload.
    Orders(operations_max: OPERATIONS_BOUNDS) {
        /// The number of distinct items.
        items: u32 = 5 => COUNT_BOUNDS,
        /// The number of customers.
        customers: u32 = 10 => COUNT_BOUNDS,
        /// The largest quantity in an order; the smallest is 1.
        quantity_max: u32 = 1 => COUNT_BOUNDS,
        /// The probability that a client's next operation cancels its order.
        cancel: Probability = Probability::NEVER,
    }
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings: Orders = named.settings(text)?;
    paced_workload(&settings, settings.clone(), named)
}

impl OperationGenerator for Orders {
    fn kinds(&self) -> Vec<RequestKind> {
        let cancels = (self.cancel != Probability::NEVER).then_some(CANCEL_ORDER_REQUEST);
        [PLACE_ORDER_REQUEST].into_iter().chain(cancels).collect()
    }

    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation {
        let request = if self.is_cancel(draw) {
            OrderRequest::Cancel {
                order: operation_id(self.clients, draw.client(), draw.nth() - 1),
            }
        } else {
            let mut below = |label, bound| draw.below(label, u64::from(bound)) as u32;
            let item = below("item", self.items);
            let customer = below("customer", self.customers);
            let quantity = below("quantity", self.quantity_max) + 1;
            OrderRequest::Place { customer, item, quantity }
        };
        request.into()
    }
}

impl Orders {
    /// Whether this operation cancels the previous one. A cancellation cannot itself be cancelled,
    /// so an order always follows it.
    fn is_cancel(&self, draw: &OperationRng<'_>) -> bool {
        if self.cancel == Probability::ALWAYS {
            return draw.nth() % 2 == 1;
        }
        let draws_cancel = |nth: &u64| self.cancel.happens(draw.of(*nth).draw_u64("cancel"));
        (1..=draw.nth()).rev().take_while(draws_cancel).count() % 2 == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::ids::OpId,
        engine::clients::NextTiming,
        protocols::workload::pacing::tests::{operations, requests, workload},
    };

    fn order_requests(text: &str, client: u16, count: u64) -> Vec<OrderRequest> {
        let invoked = operations(&ENTRY, text, client, count).into_iter();
        invoked
            .map(|operation| {
                OrderRequest::of(operation).expect("the operation is an order request")
            })
            .collect()
    }

    #[test]
    fn orders_stay_within_the_configured_ranges() {
        let text = "Orders(items: 3, customers: 2, quantity_max: 4)";
        let mut seen = [[[0_u32; 5]; 2]; 3];
        for request in order_requests(text, 0, 2_400) {
            let OrderRequest::Place { customer, item, quantity } = request else {
                panic!("expected only `Place` requests, got {request:?}")
            };
            seen[item as usize][customer as usize][quantity as usize] += 1;
        }
        for counts in seen.iter().flatten() {
            // 100 of each are expected; five standard deviations are less than 50.
            assert!(counts[0] == 0 && counts[1..].iter().all(|count| count.abs_diff(100) < 50));
        }
    }

    #[test]
    fn a_cancellation_targets_the_previous_order() {
        let text = r#"Orders(clients: 3, cancel: "40%")"#;
        let story = order_requests(text, 2, 4_000);
        let mut cancels = 0;
        for (nth, request) in story.iter().enumerate() {
            if let OrderRequest::Cancel { order } = request {
                assert_eq!(*order, OpId((nth as u32 - 1) * 3 + 2 + 1));
                assert!(matches!(story[nth - 1], OrderRequest::Place { .. }));
                cancels += 1_usize;
            }
        }
        // Each order yields 0.4 cancellations on average: 4,000 · 0.4 / 1.4 = 1,143.
        assert!(cancels.abs_diff(1_143) < 120, "{cancels}");
    }

    #[test]
    fn every_order_is_cancelled_at_probability_one() {
        let story = order_requests(r#"Orders(cancel: "100%")"#, 0, 50);
        let is_order = |request: &OrderRequest| matches!(request, OrderRequest::Place { .. });
        assert!(story.chunks(2).all(|pair| is_order(&pair[0]) && !is_order(&pair[1])));
    }

    #[test]
    fn a_client_stops_after_operations_max() {
        let invoked = requests(&ENTRY, "Orders(operations_max: 2)", 0, 2);
        assert_ne!(invoked[0].again, NextTiming::Never);
        assert_eq!(invoked[1].again, NextTiming::Never);
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for text in [
            "Orders(clients: 0)",
            "Orders(items: 0)",
            "Orders(customers: 0)",
            "Orders(quantity_max: 0)",
            "Orders(operations_max: 1000001)",
            r#"Orders(rate: "5/s", think: "1ms")"#,
            "Orders(price: 3)",
        ] {
            assert!(workload(&ENTRY, text).is_err(), "{text}");
        }
    }
}

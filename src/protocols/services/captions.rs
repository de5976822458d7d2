//! The short texts of the messages and records of services, for stories and their diagrams.
//!
//! ```text
//!   Request(Sell(o5, item 2, quantity 1, IfEnough), call 5.1.89) ──▶ Request(sell 1 of item 2 for o5)
//! ```

use super::{
    Message, Timer,
    data::{Order, Reply, Statement},
};
use crate::protocols::blocks::{broker::list_caption, rpc};
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    match payload.downcast_ref() {
        Some(Timer::Call(timer)) => return timer.caption(),
        Some(Timer::Retry(_)) => return Some("Retry".to_owned()),
        _ => {}
    }
    let (name, content) = match payload.downcast_ref()? {
        Message::Call(rpc::Message::Request { body, .. }) => ("Request", of_statement(body)),
        Message::Call(rpc::Message::Response { answer, .. }) => ("Response", of_reply(answer)),
        Message::Execute(_, statement) => ("Execute", of_statement(statement)),
        Message::Executed(_, reply) => ("Executed", of_reply(reply)),
        Message::Reserve(_, order) => ("Reserve", of_order(order)),
        Message::Reserved(_, reply) => ("Reserved", of_reply(reply)),
        Message::Changed(_) | Message::Replay(..) => return None,
    };
    Some(format!("{name}({content})"))
}

fn of_statement(statement: &Statement) -> String {
    match statement {
        Statement::Select(first, 1) => format!("read {first:?}"),
        Statement::Select(first, count) => format!("read {count} rows from {first:?}"),
        Statement::SetPrice(item, price) => format!("set the price of item {item} to {price}"),
        Statement::Sell(order) => format!("sell {}", of_order(order)),
        Statement::Take(order) => format!("take {}", of_order(order)),
        Statement::Confirm | Statement::Reject | Statement::Report => format!("{statement:?}"),
    }
}

fn of_reply(reply: &Reply) -> String {
    match reply {
        Reply::Rows(batch) => {
            let rows = batch.rows().map(|(row, value)| format!("{row:?} = {value}"));
            list_caption(rows.collect()).unwrap_or_default()
        }
        Reply::Pending(order) => format!("{} is pending", of_order(order)),
        Reply::Total(total) => format!("total {total}"),
        Reply::Done | Reply::Refused => format!("{reply:?}"),
    }
}

fn of_order(Order { op, item, quantity, .. }: &Order) -> String {
    format!("{quantity} of item {item} for {op}")
}

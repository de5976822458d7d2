//! The short texts of a migration's messages and records, for stories and their diagrams.
//!
//! ```text
//!   Phase(Verify, table 0 of 1, phase number 3, direction Forth, …) ──▶ Phase(Verify, table 0)
//! ```

use super::{Message, Record, phases::MigrationStage};
use std::any::Any;

pub(super) fn caption(payload: &dyn Any, _: &[String]) -> Option<String> {
    let (name, stage) = match (payload.downcast_ref(), payload.downcast_ref()) {
        (Some(Message::Phase(_, stage)), _) | (_, Some(Record::Phase(stage))) => ("Phase", stage),
        (Some(Message::List(_, stage, ..)), _) => ("List", stage),
        (Some(Message::TakeDown(_, stage)), _) => ("TakeDown", stage),
        _ => return None,
    };
    let MigrationStage { phase, table, .. } = stage;
    let rollback = if stage.is_rolling_back() { ", rolling back" } else { "" };
    Some(format!("{name}({phase:?}, table {table}{rollback})"))
}

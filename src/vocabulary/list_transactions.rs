//! Transactions that append items to lists and read whole lists, as Elle's workload does.
//!
//! The workload `Transactions` sends them, and `Servers` passes them to the user's driver.

use crate::base::list::List;

crate::words! {
    /// A client runs these steps in one transaction.
    pub(crate) struct Transaction { steps: List<ListAccess> }

    /// A step that appends an item to the list of a key, or without an item reads that list.
    pub(crate) struct ListAccess { key: u32, append: Option<i64> }

    /// The lists that a transaction has read, in the order of its steps.
    pub(crate) struct ListsRead { lists: List<List<i64>> }

    /// The lists that a server returns in the final check, for the keys to which clients have appended.
    pub(crate) struct FinalLists { keys: List<u32>, lists: List<List<i64>> }
}

impl Transaction {
    /// Iterates over the key and the item of each append.
    pub(crate) fn appends(&self) -> impl Iterator<Item = (u32, i64)> {
        self.steps.iter().filter_map(|step| Some((step.key, step.append?)))
    }
}

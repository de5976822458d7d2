//! The tables of a system's databases.
//!
//! Query rules resolve their names in them, and stories find the keys of rows.

use super::Blueprint;
use crate::{
    base::{fields::Fields, symbol::Symbol, text::source::Span},
    sql,
};
use std::sync::Arc;

/// The tables of one database.
#[derive(Clone, Debug)]
pub(crate) struct DeclaredTables {
    pub(crate) database: Symbol,
    pub(crate) schema: Option<Arc<sql::Schema>>,
    /// The position of the schema's string, if the scenario writes one.
    pub(crate) schema_literal: Option<Span>,
    pub(crate) keyed: Vec<KeyedTable>,
}

/// The help for an unknown table, if a database declares none.
pub(crate) const UNDECLARED: &str = "create the table in the database's `schema`, or in the set-up of an application that runs with `--postgres`";

impl DeclaredTables {
    pub(crate) fn is_empty(&self) -> bool {
        self.keyed.is_empty() && self.schema.as_ref().is_none_or(|it| it.tables().is_empty())
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = Symbol> + Clone {
        let of_schema =
            self.schema.iter().flat_map(|schema| schema.tables()).map(|table| table.name);
        of_schema.chain(self.keyed.iter().map(|table| table.name))
    }

    pub(crate) fn server(&self) -> Option<&dyn sql::server::Server> {
        Some(self.schema.as_deref()?.server()?.server())
    }

    /// Returns the schema's name under `intended`.
    pub(crate) fn schema_name(&self) -> Symbol {
        Symbol::new(&format!("{}.schema", self.database))
    }
}

/// A table without a schema, whose rows are identified by one field.
#[derive(Clone, Debug)]
pub(crate) struct KeyedTable {
    pub(crate) name: Symbol,
    pub(crate) key: Symbol,
    pub(crate) columns: Vec<Symbol>,
    /// Whether a row may have fields that are not known at load time.
    pub(crate) is_open: bool,
    /// The columns of a row that was never written, if it exists.
    pub(crate) initial: Option<Fields>,
}

/// A table of either kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct TableShape {
    pub(crate) is_keyed: bool,
    /// The columns that identify a row. Empty without a primary key.
    pub(crate) key: Vec<Symbol>,
    pub(crate) columns: Vec<Symbol>,
    /// The rows before the first write, with their hidden ids. A keyed table has one for all keys.
    pub(crate) seed: Vec<(u64, Fields)>,
}

impl Blueprint {
    pub(crate) fn table_shape(&self, name: Symbol) -> Option<TableShape> {
        let mut keyed = self.tables.iter().flat_map(|database| &database.keyed);
        if let Some(table) = keyed.find(|table| table.name == name) {
            let seed = table.initial.iter().map(|row| (0, row.clone())).collect();
            let key = vec![table.key];
            let columns = table.columns.clone();
            return Some(TableShape { is_keyed: true, key, columns, seed });
        }
        self.tables.iter().filter_map(|database| database.schema.as_ref()).find_map(|schema| {
            let index = schema.tables().iter().position(|table| table.name == name)?;
            let table = &schema.tables()[index];
            let rows = schema.seed_rows(index);
            let columns = table.column_names().to_vec();
            Some(TableShape {
                is_keyed: false,
                key: table.primary_key().iter().map(|column| columns[*column]).collect(),
                columns,
                seed: rows.iter().map(|(id, row)| (*id, table.fields(row))).collect(),
            })
        })
    }
}

//! Connects redb to the simulated disk.
//!
//! `Backend` forwards its file calls, and `Redb` lets `KeyValue` drive it.

use super::{BackendError, NAME, redb};
use redb::{Database, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition};
use splitbrain::prelude::*;

const TABLE: TableDefinition<&[u8], &[u8]> = TableDefinition::new("data");

#[derive(Debug)]
struct Backend(FileHandle);

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.len()?)
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read_exact_at(out, offset)?)
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write_at(data, offset)?)
    }
    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }
    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.sync()?)
    }
}

pub(crate) struct Redb(Database);

impl KeyValueEngine for Redb {
    const NAME: &'static str = NAME;
    type Settings = NoSettings;

    fn open(disk: &DiskHandle, _: &NoSettings) -> EngineResult<Self> {
        // redb does not create its file atomically, so a new one gets its name when it is complete.
        let is_new = !disk.exists("data.db")?;
        let file = disk.open(if is_new { "new.db" } else { "data.db" })?;
        if is_new {
            file.set_len(0)?;
        }
        let mut store = Self(Database::builder().create_with_backend(Backend(file))?);
        if is_new {
            store.batch(&[])?;
            disk.rename("new.db", "data.db")?;
        }
        disk.sync_dir()?;
        Ok(store)
    }

    fn get(&mut self, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        Ok(self.0.begin_read()?.open_table(TABLE)?.get(key)?.map(|found| found.value().to_vec()))
    }

    fn batch(&mut self, writes: &[(&[u8], Option<&[u8]>)]) -> EngineResult<()> {
        let transaction = self.0.begin_write()?;
        let mut table = transaction.open_table(TABLE)?;
        for (key, value) in writes {
            match value {
                Some(value) => table.insert(key, value)?,
                None => table.remove(key)?,
            };
        }
        drop(table);
        Ok(transaction.commit()?)
    }
}

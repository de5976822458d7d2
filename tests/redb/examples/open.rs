//! Opens an exported `data.db` with redb 4.1.0 and its own file backend, and prints what it holds.
//!
//! It uses nothing of splitbrain. Opening repairs the file, so give it a copy to keep the original.

use redb_4_1::{Database, ReadableDatabase, ReadableTable, TableDefinition};

const TABLE: TableDefinition<&[u8], &[u8]> = TableDefinition::new("data");

#[expect(clippy::disallowed_methods, reason = "this is a program of its own")]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let path = std::env::args().nth(1).ok_or("name the file data.db")?;
    let database = Database::open(path)?;
    for entry in database.begin_read()?.open_table(TABLE)?.iter()? {
        let (key, value) = entry?;
        let number = value.value().first_chunk().ok_or("a value starts with its number")?;
        println!("{} = {}", String::from_utf8_lossy(key.value()), i64::from_le_bytes(*number));
    }
    Ok(())
}

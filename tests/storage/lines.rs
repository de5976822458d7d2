//! A log of text lines, with bugs that only a real file system shows, and habits of real engines.
//!
//! ```text
//!   put ──▶ append `CHECKSUM KEY VALUE` ──▶ sync      every few lines:
//!   snapshot.new ──▶ sync ──▶ rename ──▶ sync the directory ──▶ remove the log
//! ```
//!
//! It has no `batch`.

use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;
use std::{
    collections::BTreeMap,
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    sync::atomic::{AtomicU64, Ordering},
};

const LINES_PER_SNAPSHOT: u32 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Trait {
    NoSync,
    /// Calls `write` once, and ignores its count.
    IgnoresShortWrite,
    /// Appends behind the remains of a write that has failed.
    AppendsAfterError,
    /// Takes any line without a zero byte for a record.
    TrustsNonZero,
    /// Removes the log before the snapshot's name is durable.
    RemovesLogEarly,
    KeepsTornTail,
    /// Refuses a log that ends within a line, unless the rest of that is zeros.
    ExpectsZeroTail,
    /// Its destructor empties the log.
    CloseLosesData,
    /// Never syncs the directory.
    NoDirectorySync,
    /// Writes a number that differs between runs, and that nothing reads.
    StampsFile,
    /// Has a file of 64 MiB that it never writes.
    Preallocates,
    /// Writes and removes files that together exceed the disk's limit.
    RotatesSegments,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Settings {
    has: Option<Trait>,
}

pub(crate) struct Lines {
    has: Option<Trait>,
    disk: DiskHandle,
    log: FileHandle,
    data: BTreeMap<String, String>,
    line_count: u32,
    /// Whether the recovery or the last write has not finished, so that the log may end with a part of it.
    is_poisoned: bool,
}

fn line(key: &str, value: &str) -> String {
    let body = format!("{key} {value}");
    format!("{:08x} {body}\n", crc32c::crc32c(body.as_bytes()))
}

fn to_letters(bytes: &[u8]) -> String {
    bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]).map(|it| char::from(b'a' + it)).collect()
}

fn from_letters(text: &str) -> Vec<u8> {
    let byte = |[high, low]: &[u8; 2]| high.wrapping_sub(b'a') << 4 | low.wrapping_sub(b'a');
    text.as_bytes().as_chunks().0.iter().map(byte).collect()
}

impl Lines {
    fn has(&self, wanted: Trait) -> bool {
        self.has == Some(wanted)
    }

    /// Applies a file's intact lines, and returns their length.
    fn replay(&mut self, path: &str) -> io::Result<u64> {
        let mut bytes = Vec::new();
        self.disk.open(path)?.read_to_end(&mut bytes)?;
        if self.has(Trait::ExpectsZeroTail) && bytes.last().is_some_and(u8::is_ascii_alphabetic) {
            return Err(io::Error::other("the log ends within a line"));
        }
        let mut length = 0;
        for record in bytes.split_inclusive(|byte| *byte == b'\n') {
            let text = String::from_utf8_lossy(record);
            let fields: Vec<_> = text.trim_end_matches('\n').splitn(3, ' ').collect();
            let [_, key, value] = fields[..] else { break };
            let is_intact = match self.has(Trait::TrustsNonZero) {
                true => text.ends_with('\n') && !record.contains(&0),
                false => text == line(key, value),
            };
            if !is_intact {
                break;
            }
            self.data.insert(key.to_owned(), value.to_owned());
            length += record.len() as u64;
        }
        Ok(length)
    }

    fn sync_dir(&self) -> io::Result<()> {
        if self.has(Trait::NoDirectorySync) { Ok(()) } else { self.disk.sync_dir_at(".") }
    }

    fn take_snapshot(&mut self) -> io::Result<()> {
        // A crash can keep the log beside the new snapshot. Replaying only its start would undo writes.
        if self.has(Trait::NoSync) {
            self.log.sync()?;
        }
        let mut file = self.disk.open("snapshot.new")?;
        file.set_len(0)?;
        let lines: String = self.data.iter().map(|(key, value)| line(key, value)).collect();
        file.write_all(lines.as_bytes())?;
        file.sync()?;
        self.disk.rename("snapshot.new", "snapshot")?;
        if !self.has(Trait::RemovesLogEarly) {
            self.sync_dir()?;
        }
        self.disk.remove("log")?;
        self.log = self.disk.open("log")?;
        self.sync_dir()
    }

    fn follow_habit(&self) -> io::Result<()> {
        static STAMP: AtomicU64 = AtomicU64::new(0);
        match self.has {
            Some(Trait::StampsFile) => {
                let stamp = STAMP.fetch_add(1, Ordering::Relaxed);
                self.disk.open("stamp")?.write_at(&stamp.to_le_bytes(), 24)
            }
            Some(Trait::Preallocates) => self.disk.open("space")?.set_len(64 << 20),
            Some(Trait::RotatesSegments) => (0..40).try_for_each(|_| {
                self.disk.open("segment")?.write_at(&vec![1; 8 << 20], 0)?;
                self.disk.remove("segment")
            }),
            _ => Ok(()),
        }
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        if self.has(Trait::CloseLosesData) && !self.is_poisoned {
            _ = self.log.set_len(0);
        }
    }
}

impl KeyValueEngine for Lines {
    const NAME: &'static str = "Lines";
    type Settings = Settings;

    fn open(disk: &DiskHandle, settings: &Settings) -> EngineResult<Self> {
        let has = settings.has;
        let log = disk.open("log")?;
        let mut store = Self {
            has,
            disk: disk.clone(),
            log,
            data: BTreeMap::new(),
            line_count: 0,
            is_poisoned: true,
        };
        store.follow_habit()?;
        store.replay("snapshot")?;
        let length = store.replay("log")?;
        if !store.has(Trait::KeepsTornTail) {
            store.log.set_len(length)?;
        }
        store.log.seek(SeekFrom::End(0))?;
        store.log.sync()?;
        store.sync_dir()?;
        store.is_poisoned = false;
        Ok(store)
    }

    fn get(&mut self, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        let value = self.data.get(&to_letters(key)).filter(|value| !value.is_empty());
        Ok(value.map(|value| from_letters(value)))
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> EngineResult<()> {
        if self.is_poisoned && !self.has(Trait::AppendsAfterError) {
            return Err("an earlier write has failed".into());
        }
        self.is_poisoned = true;
        let (key, value) = (to_letters(key), to_letters(value));
        let record = line(&key, &value);
        match self.has(Trait::IgnoresShortWrite) {
            true => _ = self.log.write(record.as_bytes())?,
            false => self.log.write_all(record.as_bytes())?,
        }
        if !self.has(Trait::NoSync) {
            self.log.sync()?;
        }
        self.data.insert(key, value);
        self.line_count += 1;
        if self.line_count.is_multiple_of(LINES_PER_SNAPSHOT) {
            self.take_snapshot()?;
        }
        self.is_poisoned = false;
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> EngineResult<()> {
        self.put(key, &[])
    }
}

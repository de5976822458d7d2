//! A key-value store with a write-ahead log and snapshots. Its setting `bug` plants one mistake.
//!
//! ```text
//!   put ──▶ append a frame ──▶ sync      every few frames:
//!   snapshot.tmp ──▶ sync ──▶ rename ──▶ sync the directory ──▶ empty the log, in the next generation
//! ```
//!
//! A frame is its checksum, its length, and a generation with its writes. A snapshot is one frame.

use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;
use std::{collections::BTreeMap, io};

const FRAMES_PER_SNAPSHOT: u32 = 5;
const HEADER_BYTES: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Bug {
    NoSync,
    NoDirectorySyncAfterCreate,
    NoDirectorySyncAfterRename,
    RenameBeforeSync,
    SnapshotInPlace,
    AppendBehindTornTail,
    ReusedFile,
    RetriedSync,
    TrustedPageCache,
    IgnoredFullDisk,
    RecoveryEmptiesLogFirst,
    UnsyncedRecovery,
    NoChecksum,
    SplitBatch,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Settings {
    bug: Option<Bug>,
}

type Writes<'a> = [(&'a [u8], Option<&'a [u8]>)];

pub(crate) struct SmallLog {
    bug: Option<Bug>,
    disk: DiskHandle,
    log: FileHandle,
    end: u64,
    generation: u32,
    frames: u32,
    data: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// An intact frame.
struct Frame<'a> {
    generation: u32,
    writes: Vec<(&'a [u8], Option<&'a [u8]>)>,
    length: usize,
}

fn encode(generation: u32, writes: &Writes<'_>) -> Vec<u8> {
    let mut body = generation.to_le_bytes().to_vec();
    // An empty value stands for a deletion.
    for part in writes.iter().flat_map(|(key, value)| [*key, value.unwrap_or_default()]) {
        body.extend((part.len() as u32).to_le_bytes());
        body.extend(part);
    }
    [&crc32c::crc32c(&body).to_le_bytes()[..], &(body.len() as u32).to_le_bytes(), &body].concat()
}

fn take_number(bytes: &mut &[u8]) -> Option<u32> {
    let (number, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(u32::from_le_bytes(*number))
}

fn take_part<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_number(bytes)?;
    bytes.split_off(..length as usize)
}

fn decode(mut bytes: &[u8], verifies: bool) -> Option<Frame<'_>> {
    let checksum = take_number(&mut bytes)?;
    let mut body = take_part(&mut bytes)?;
    let length = HEADER_BYTES + body.len();
    if verifies && crc32c::crc32c(body) != checksum {
        return None;
    }
    let generation = take_number(&mut body)?;
    let mut writes = Vec::new();
    while !body.is_empty() {
        writes
            .push((take_part(&mut body)?, Some(take_part(&mut body)?).filter(|it| !it.is_empty())));
    }
    Some(Frame { generation, writes, length })
}

fn read_all(file: &FileHandle) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.len()? as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

impl SmallLog {
    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    fn apply(&mut self, writes: &Writes<'_>) {
        for (key, value) in writes {
            match value {
                Some(value) => self.data.insert(key.to_vec(), value.to_vec()),
                None => self.data.remove(*key),
            };
        }
    }

    fn recover(&mut self) -> EngineResult<()> {
        if self.disk.exists("snapshot")? {
            let bytes = read_all(&self.disk.open("snapshot")?)?;
            let snapshot = decode(&bytes, true).ok_or("the snapshot is damaged")?;
            self.generation = snapshot.generation;
            self.apply(&snapshot.writes);
        }
        let bytes = read_all(&self.log)?;
        while let Some(frame) = decode(&bytes[self.end as usize..], !self.has(Bug::NoChecksum))
            && (frame.generation == self.generation || self.has(Bug::ReusedFile))
        {
            self.apply(&frame.writes);
            self.end += frame.length as u64;
            self.frames += 1;
        }

        // After a crash of the process alone, the last rename may be unsynced.
        if !self.has(Bug::NoDirectorySyncAfterCreate) || self.generation > 0 {
            self.disk.sync_dir()?;
        }
        if self.has(Bug::AppendBehindTornTail) && self.frames > 0 {
            self.end = bytes.len() as u64;
        }
        self.log.set_len(self.end)?;

        // After a failed sync, the page cache has frames that no later sync would write.
        if !self.has(Bug::TrustedPageCache) {
            self.log.write_at(&bytes[..self.end as usize], 0)?;
        }
        if !self.has(Bug::UnsyncedRecovery) {
            self.log.sync()?;
        }
        if self.has(Bug::RecoveryEmptiesLogFirst) && self.frames > 0 {
            self.log.set_len(0)?;
            self.take_snapshot()?;
        }
        Ok(())
    }

    fn append(&mut self, writes: &Writes<'_>) -> io::Result<()> {
        let frame = encode(self.generation, writes);
        match self.log.write_at(&frame, self.end) {
            Err(_) if self.has(Bug::IgnoredFullDisk) => {}
            result => result?,
        }
        self.end += frame.len() as u64;
        if !self.has(Bug::NoSync) {
            match self.log.sync() {
                Err(_) if self.has(Bug::RetriedSync) => self.log.sync()?,
                result => result?,
            }
        }
        self.apply(writes);
        self.frames += 1;
        if self.frames >= FRAMES_PER_SNAPSHOT {
            self.take_snapshot()?;
        }
        Ok(())
    }

    fn take_snapshot(&mut self) -> io::Result<()> {
        self.generation += 1;
        let writes: Vec<_> =
            self.data.iter().map(|(key, value)| (&key[..], Some(&value[..]))).collect();
        let path = if self.has(Bug::SnapshotInPlace) { "snapshot" } else { "snapshot.tmp" };
        let file = self.disk.open(path)?;
        file.write_at(&encode(self.generation, &writes), 0)?;
        if !self.has(Bug::RenameBeforeSync) {
            file.sync()?;
        }
        self.disk.rename(path, "snapshot")?;
        if self.has(Bug::RenameBeforeSync) {
            file.sync()?;
        }
        if !self.has(Bug::NoDirectorySyncAfterRename) {
            self.disk.sync_dir()?;
        }

        // The frames of the last generation are now ignored, whether or not this survives.
        if !self.has(Bug::ReusedFile) {
            self.log.set_len(0)?;
        }
        (self.end, self.frames) = (0, 0);
        Ok(())
    }
}

impl KeyValueEngine for SmallLog {
    const NAME: &'static str = "SmallLog";
    type Settings = Settings;

    fn open(disk: &DiskHandle, settings: &Settings) -> EngineResult<Self> {
        let mut store = Self {
            bug: settings.bug,
            disk: disk.clone(),
            log: disk.open("log")?,
            end: 0,
            generation: 0,
            frames: 0,
            data: BTreeMap::new(),
        };
        store.recover()?;
        Ok(store)
    }

    fn get(&mut self, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        Ok(self.data.get(key).cloned())
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> EngineResult<()> {
        Ok(self.append(&[(key, Some(value))])?)
    }

    fn delete(&mut self, key: &[u8]) -> EngineResult<()> {
        Ok(self.append(&[(key, None)])?)
    }

    fn batch(&mut self, writes: &Writes<'_>) -> EngineResult<()> {
        let size = if self.has(Bug::SplitBatch) { 1 } else { writes.len() };
        Ok(writes.chunks(size).try_for_each(|part| self.append(part))?)
    }
}

//! The calls that make changes durable. Only the simulated disk performs them.
//!
//! ```text
//!   fsync · fdatasync   a file or a directory      msync(MS_SYNC)   its own pages
//!   sync · syncfs       everything                 sync_file_range  nothing, so it is not traced
//! ```

use super::{
    Halt,
    calls::{Calls, Refusal, Served},
    stop::Stop,
};
use crate::engine::api::tracer::FileCall;
use nix::libc::{self, c_int};
use std::{fs, ops::Range, path::Path};

/// A line of `/proc/TID/maps`, for a shared map of a file.
struct SharedMap<'a> {
    addresses: Range<u64>,
    offset: u64,
    path: &'a Path,
}

impl<'a> SharedMap<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let number = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let is_shared = fields.next()?.ends_with('s');
        let offset = number(fields.next()?)?;
        let path = Path::new(&line[line.find('/')?..]);
        is_shared.then_some(Self { addresses: number(start)?..number(end)?, offset, path })
    }
}

impl Calls<'_, '_> {
    pub(super) fn sync(&mut self, stop: &Stop, descriptor: u64) -> Served {
        let Some(target) = stop.target(descriptor).filter(|it| it.is_absolute()) else {
            return Ok(());
        };
        self.folder.trace_maps(self.disk)?;
        if let Some((path, _)) = self.folder.traced_file(&target) {
            self.record(FileCall::Sync(path))?;
        } else if let Some(path) = self.folder.traced_directory(&target) {
            self.record(FileCall::SyncDirectory(path))?;
        } else {
            self.check_unrelated(&target)?;
        }
        Ok(stop.skip(0)?)
    }

    pub(super) fn sync_map(&mut self, stop: &Stop, addresses: Range<u64>, flags: c_int) -> Served {
        // The kernel rejects an address within a page.
        if flags & libc::MS_SYNC == 0 || !addresses.start.is_multiple_of(4096) {
            return Ok(());
        }
        self.folder.trace_maps(self.disk)?;
        let maps = fs::read(format!("/proc/{}/maps", stop.thread))?;
        for map in String::from_utf8_lossy(&maps).lines().filter_map(SharedMap::parse) {
            let start = addresses.start.max(map.addresses.start);
            let end = addresses.end.min(map.addresses.end);
            if end <= start {
                continue;
            }
            match self.folder.traced_file(map.path) {
                Some((path, _)) => {
                    let offset = map.offset + (start - map.addresses.start);
                    self.record(FileCall::SyncRange { path, offset, length: end - start })?;
                }
                None => self.check_unrelated(map.path)?,
            }
        }
        Ok(stop.skip(0)?)
    }

    pub(super) fn sync_all(&mut self, stop: &Stop) -> Served {
        self.folder.trace_maps(self.disk)?;
        match self.record(FileCall::SyncAll) {
            // Only `syncfs` reports an error.
            Err(Refusal::Error(_)) if stop.number() == libc::SYS_sync => {}
            other => _ = other?,
        }
        Ok(stop.skip(0)?)
    }

    /// Fails if a sync shows that the program keeps data where no crash reaches it. The directories
    /// above the folder, its removed and volatile files, and devices hold none.
    fn check_unrelated(&self, target: &Path) -> Result<(), Halt> {
        let root = self.folder.root();
        let holds_data = target.is_file() || target.is_dir();
        if target.starts_with(root) || root.starts_with(target) || !holds_data {
            return Ok(());
        }
        Err(Halt::Unmodelled(format!(
            "the program has synced {}, which no simulated crash reaches: keep all of the engine's \
             files in the folder that `SPLITBRAIN_DATA` names",
            target.display()
        )))
    }
}

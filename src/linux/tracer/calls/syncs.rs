//! The calls that make changes durable. Only the simulated disk performs them.
//!
//! ```text
//!   fsync · fdatasync   a file or a directory      msync(MS_SYNC)   its own pages
//!   sync · syncfs       everything                 sync_file_range  nothing
//! ```
//!
//! A sync takes effect at one instant. A stall before or after it lets other threads overtake.

use super::prelude::*;
use crate::{
    engine::{
        api::tracer::{FileCall, KernelModel},
        storage::calls::SyncScope,
    },
    linux::tracer::{
        Halt,
        inodes::FileKey,
        memory::PAGE_BYTES,
        sync_errors::{F_GETSIG, F_SETSIG},
    },
};
use std::{io, path::Path};

impl Call<'_, '_> {
    /// Version 6 also counts the syncs that Linux would ignore, and reports a failed one only once.
    pub(super) fn checks_syncs(&self) -> bool {
        self.machine.model != KernelModel::Version6
    }

    fn is_only_path(&self, descriptor: Fd) -> io::Result<bool> {
        Ok(self.description(descriptor)?.flags & libc::O_PATH != 0)
    }

    pub(super) fn sync(&mut self, descriptor: Fd) -> Served {
        let target = self.target(descriptor)?;
        if !target.is_absolute() {
            return Err(Errno::EINVAL.into());
        }
        if self.checks_syncs() && self.is_only_path(descriptor)? {
            return Err(Errno::EBADF.into());
        }
        self.files.folder.trace_maps(self.disk)?;
        if let Some((path, _)) = self.files.folder.traced_file(&target)
            && let Kind::File(key) = self.kind(descriptor)?
        {
            let scope = match self.number {
                libc::SYS_fsync => SyncScope::Inode,
                _ => SyncScope::Data,
            };
            self.files.sync_errors.note_sync(key);
            self.sync_through(descriptor, key, FileCall::Sync(path, scope))?;
        } else if let Some(path) = self.files.folder.traced_directory(&target) {
            self.record(FileCall::SyncDirectory(path))?;
        } else {
            self.check_unrelated(&target)?;
        }
        DONE
    }

    /// Syncs a traced file. It also fails for an earlier error that the descriptor has not reported.
    pub(super) fn sync_through(
        &mut self,
        descriptor: Fd,
        key: FileKey,
        sync: FileCall,
    ) -> Result<(), Failure> {
        let synced = self.record_sync(key, sync);
        if let Some(mark) = self.files.sync_errors.report(key)
            && self.control_mark(descriptor, F_GETSIG, 0)? != mark
        {
            self.control_mark(descriptor, F_SETSIG, mark)?;
            if self.descriptor(descriptor)?.is_mapped {
                self.files.sync_errors.report_to_maps(key);
            }
            return synced.and(Err(Errno::EIO.into()));
        }
        synced
    }

    fn record_sync(&mut self, key: FileKey, sync: FileCall) -> Result<(), Failure> {
        let result = self.record(sync).map(drop);
        if self.checks_syncs() && matches!(result, Err(Failure::Error(_))) {
            self.files.sync_errors.note_failure(key);
        }
        result
    }

    /// Keeps a new descriptor from reporting the failed syncs that another one has reported.
    pub(super) fn mark_opened(&mut self, descriptor: Fd, key: FileKey) -> Result<(), Halt> {
        if let Some(mark) = self.files.sync_errors.first_mark(key)
            && !self.is_only_path(descriptor)?
        {
            self.control_mark(descriptor, F_SETSIG, mark)?;
        }
        Ok(())
    }

    fn control_mark(&mut self, descriptor: Fd, command: c_int, mark: u64) -> Result<u64, Halt> {
        let arguments = [descriptor.argument(), command as u64, mark, 0, 0, 0];
        let (tracee, group) = self.machine.tracee(self.thread);
        tracee.inject(group, "mark a descriptor", libc::SYS_fcntl, arguments)
    }

    pub(super) fn sync_map(&mut self, start: Pointer<u8>, length: u64, flags: c_int) -> Served {
        let addresses = u64::from(start)..u64::from(start).saturating_add(length);

        // Linux rejects an address within a page, and any other flag beside these two.
        let has_other_flag = flags & !(libc::MS_SYNC | libc::MS_INVALIDATE) != 0;
        if flags & libc::MS_SYNC == 0
            || !addresses.start.is_multiple_of(PAGE_BYTES)
            || self.checks_syncs() && has_other_flag
        {
            return Ok(Reply::Pass);
        }
        self.files.folder.trace_maps(self.disk)?;
        for map in self.memory.maps()?.iter().filter(|map| map.is_shared()) {
            let start = addresses.start.max(map.addresses.start);
            let end = addresses.end.min(map.addresses.end);
            let key = FileKey { device: map.device, inode: map.inode };
            let may_be_ignored =
                self.checks_syncs() && self.machine.read_only_maps.get(&key) == Some(&true);
            if end <= start || may_be_ignored && !self.memory.can_write_back(map)? {
                continue;
            }
            let target = self.files.folder.current_path(map.name.clone(), key);
            match self.files.folder.traced_file(&target) {
                Some((path, _)) => {
                    let offset = map.offset + (start - map.addresses.start);
                    let length = end - start;
                    let sync = FileCall::SyncRange { path, offset, length, scope: SyncScope::Data };
                    self.sync_mapped_file(key, sync)?;
                }
                None => self.check_unrelated(&map.name)?,
            }
        }
        DONE
    }

    /// Also fails for an earlier error that the mapped description has not reported.
    fn sync_mapped_file(&mut self, key: FileKey, sync: FileCall) -> Result<(), Failure> {
        let is_measured = self.machine.model.is_measured();
        let mut descriptors = self.machine.process(self.process).descriptors.iter();
        let mapped = descriptors.find(|(_, it)| it.is_mapped && it.kind == Kind::File(key));
        if let Some(descriptor) = mapped.map(|it| *it.0).filter(|_| is_measured) {
            return self.sync_through(descriptor, key, sync);
        }
        let synced = self.record_sync(key, sync);
        if (is_measured || synced.is_err()) && self.files.sync_errors.report_to_maps(key) {
            return synced.and(Err(Errno::EIO.into()));
        }
        synced
    }

    /// Serves `syncfs`, or `sync` without a descriptor.
    pub(super) fn sync_all(&mut self, descriptor: Option<Fd>) -> Served {
        // The folder and its parent are a file system of their own.
        if let Some(descriptor) = descriptor.filter(|_| self.checks_syncs()) {
            let target = self.target(descriptor)?;
            if self.is_only_path(descriptor)? {
                return Err(Errno::EBADF.into());
            }
            if self.files.folder.root().parent().is_none_or(|home| !target.starts_with(home)) {
                return DONE;
            }
        }
        self.files.folder.trace_maps(self.disk)?;
        let result = self.record(FileCall::SyncAll);
        self.files.sync_errors.note_sync_of_all(self.checks_syncs() && result.is_err());
        if let Some(descriptor) = descriptor.filter(|_| self.machine.model.is_measured()) {
            let failures = self.files.sync_errors.report_all();
            if std::mem::replace(&mut self.descriptor(descriptor)?.known_failures, failures)
                != failures
            {
                return result.and(Err(Errno::EIO.into()));
            }
        }
        match result {
            // Only `syncfs` reports an error.
            Err(Failure::Error(_)) if descriptor.is_none() => DONE,
            other => other.and(DONE),
        }
    }

    /// Fails if a sync shows that the program keeps data where no crash reaches it. The directories
    /// above the folder, its removed and volatile files, and devices hold none.
    fn check_unrelated(&self, target: &Path) -> Result<(), Halt> {
        let root = self.files.folder.root();
        let holds_data = target.is_file() || target.is_dir();
        if target.starts_with(root) || root.starts_with(target) || !holds_data {
            return Ok(());
        }
        self.files.check_sync(target, &self.machine.kernel.processes.ids())
    }
}

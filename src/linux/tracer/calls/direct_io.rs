//! The alignment that `O_DIRECT` needs.
//!
//! ```text
//!   a buffer, a length or an offset that is no multiple of a sector ──▶ EINVAL, as on ext4
//! ```
//!
//! The real folder may be on a file system that needs none.

use super::{prelude::*, transfers::Transfer};
use crate::linux::tracer::descriptors::Description;

const SECTOR_BYTES: u64 = 512;

impl Call<'_, '_> {
    /// Fails a transfer at this offset that the flags of its descriptor do not allow.
    pub(super) fn check_alignment(
        &mut self,
        transfer: &Transfer,
        flags: c_int,
        offset: u64,
    ) -> Result<(), Errno> {
        if flags & libc::O_DIRECT == 0 || !self.machine.model.is_measured() {
            return Ok(());
        }
        self.machine.uses_direct_io = true;
        let buffers = transfer.buffers.0.iter().filter(|buffer| 0 < buffer.len);
        let mut numbers =
            buffers.flat_map(|buffer| [offset, buffer.base as u64, buffer.len as u64]);
        if numbers.all(|it| it.is_multiple_of(SECTOR_BYTES)) { Ok(()) } else { Err(Errno::EINVAL) }
    }

    /// Reading a descriptor's flags is slow, so that happens only once the boot has used `O_DIRECT`.
    pub(super) fn check_alignment_of_read(&mut self, descriptor: Fd) -> Result<(), Failure> {
        if !self.machine.uses_direct_io {
            return Ok(());
        }
        let Some((_, length)) = self.files.folder.traced_file(&self.target(descriptor)?) else {
            return Ok(());
        };
        let read = self.transfer()?;
        let Description { position, flags } = self.description(descriptor)?;
        let offset = read.offset.unwrap_or(position);
        // Linux checks nothing at the end of the file.
        if offset < length {
            self.check_alignment(&read, flags, offset)?;
        }
        Ok(())
    }
}

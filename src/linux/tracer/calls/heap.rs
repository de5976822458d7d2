//! The memory whose address or lifetime Linux would decide: the break, and System V segments.
//!
//! ```text
//!   brk ──▶ an anonymous map at a fixed address        shmat ──▶ a shared map of one of the tracer's files
//! ```

use super::prelude::*;
use crate::linux::{
    kernel::segments::Creation,
    tracer::{layout::HEAP, memory::PAGE_BYTES},
};
use std::{fs::File, os::unix::ffi::OsStrExt as _, path::PathBuf};

const READ_WRITE: u64 = (libc::PROT_READ | libc::PROT_WRITE) as u64;

impl Call<'_, '_> {
    /// Returns the new break, or the old one after a failure.
    pub(super) fn move_break(&mut self, wanted: u64) -> Served {
        let current = self.machine.process(self.process).heap_end;
        if !HEAP.contains(&wanted) {
            return value(current);
        }
        let old_end = current.next_multiple_of(PAGE_BYTES);
        let new_end = wanted.next_multiple_of(PAGE_BYTES);
        let mut result = 0;
        if old_end < new_end {
            let flags =
                (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE) as u64;
            let arguments = [old_end, new_end - old_end, READ_WRITE, flags, u64::MAX, 0];
            result = self.run_other(libc::SYS_mmap, arguments)?;
        } else if new_end < old_end {
            result = self.run_other(libc::SYS_munmap, [new_end, old_end - new_end, 0, 0, 0, 0])?;
        }
        if result < 0 {
            return value(current);
        }
        self.machine.process(self.process).heap_end = wanted;
        value(wanted)
    }

    fn segment_path(&self, id: usize) -> PathBuf {
        self.files.hidden_path(&format!("segment-{id}"))
    }

    pub(super) fn open_segment(&mut self, key: i32, size: u64, flags: c_int) -> Served {
        let creation = match (flags & libc::IPC_CREAT != 0, flags & libc::IPC_EXCL != 0) {
            (true, true) => Creation::Exclusive,
            (true, false) => Creation::IfMissing,
            (false, _) => Creation::Never,
        };
        let (id, is_new) = self.machine.kernel.segments.open(key, size, creation)?;
        if is_new {
            File::create(self.segment_path(id))?.set_len(size).map_err(for_program)?;
        }
        value(id)
    }

    pub(super) fn attach_segment(&mut self, id: u32, address: Pointer<u8>, flags: c_int) -> Served {
        let id = id as usize;
        let size = self.machine.kernel.segments.find(id)?.size;
        self.memory
            .write(SCRATCH.start, &[self.segment_path(id).as_os_str().as_bytes(), &[0]].concat())?;
        let file =
            self.run_other(libc::SYS_open, [SCRATCH.start, libc::O_RDWR as u64, 0, 0, 0, 0])?;
        let Ok(file) = u64::try_from(file) else { return value(file) };

        let protection =
            if flags & libc::SHM_RDONLY == 0 { READ_WRITE } else { libc::PROT_READ as u64 };
        let placement = if address.is_null() { 0 } else { libc::MAP_FIXED_NOREPLACE };
        let arguments =
            [address.into(), size, protection, (libc::MAP_SHARED | placement) as u64, file, 0];
        let result = self.run_other(libc::SYS_mmap, arguments)?;
        self.run_other(libc::SYS_close, [file, 0, 0, 0, 0, 0])?;
        if let Ok(address) = u64::try_from(result) {
            self.machine.kernel.segments.attach(self.process, id, address);
        }
        value(result)
    }

    pub(super) fn detach_segment(&mut self, address: Pointer<u8>) -> Served {
        let address = address.into();
        let size = self.machine.kernel.segments.detach(self.process, address)?;
        value(self.run_other(libc::SYS_munmap, [address, size, 0, 0, 0, 0])?)
    }

    pub(super) fn control_segment(
        &mut self,
        id: u32,
        command: c_int,
        buffer: Pointer<libc::shmid_ds>,
    ) -> Served {
        let id = id as usize;
        let (user, group) = self.owner();
        let segments = &mut self.machine.kernel.segments;
        match command {
            libc::IPC_RMID => segments.remove(id)?,
            libc::IPC_STAT => {
                let segment = segments.find(id)?;
                let status = structure!(libc::shmid_ds {
                    shm_perm.__key: segment.key,
                    shm_perm.uid: user,
                    shm_perm.gid: group,
                    shm_perm.cuid: user,
                    shm_perm.cgid: group,
                    shm_perm.mode: 0o600,
                    shm_segsz: segment.size as usize,
                    shm_nattch: segments.attachment_count(id) as u64,
                });
                self.memory.write_result(buffer, &status)?;
            }
            _ => return self.refuse(format!("the command {command} of `shmctl`"), Errno::EINVAL),
        }
        DONE
    }
}

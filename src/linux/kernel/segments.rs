//! System V shared memory: the keys of the segments, and the processes that have attached them.
//!
//! ```text
//!   shmget ──▶ a segment here ──shmat──▶ a shared map of one of the tracer's files
//! ```
//!
//! Real segments would be shared between runs with the same key, and would outlive a killed one.

use super::{Error, Id};

/// The key `IPC_PRIVATE`, which never finds a segment.
const PRIVATE: i32 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Creation {
    Never,
    IfMissing,
    Exclusive,
}

pub(crate) struct Segment {
    pub(crate) key: i32,
    pub(crate) size: u64,
    is_removed: bool,
}

#[derive(Clone, Copy)]
struct Attachment {
    process: Id,
    segment: usize,
    address: u64,
}

#[derive(Default)]
pub(crate) struct Segments {
    /// Each at the index that is its id.
    all: Vec<Segment>,
    attachments: Vec<Attachment>,
}

impl Segments {
    /// Returns the id of a segment, as `shmget` does, and whether it is new.
    pub(crate) fn open(
        &mut self,
        key: i32,
        size: u64,
        creation: Creation,
    ) -> Result<(usize, bool), Error> {
        let has_key = |it: &Segment| key != PRIVATE && it.key == key && !it.is_removed;
        match self.all.iter().position(has_key) {
            Some(_) if creation == Creation::Exclusive => Err(Error::Exists),
            Some(id) if self.all[id].size < size => Err(Error::Invalid),
            Some(id) => Ok((id, false)),
            None if creation == Creation::Never && key != PRIVATE => Err(Error::NotFound),
            None if size == 0 => Err(Error::Invalid),
            None => {
                self.all.push(Segment { key, size, is_removed: false });
                Ok((self.all.len() - 1, true))
            }
        }
    }

    /// A removed segment lives until its last process detaches it.
    pub(crate) fn find(&self, id: usize) -> Result<&Segment, Error> {
        let exists = |segment: &&Segment| !segment.is_removed || self.attachment_count(id) > 0;
        self.all.get(id).filter(exists).ok_or(Error::Invalid)
    }

    pub(crate) fn remove(&mut self, id: usize) -> Result<(), Error> {
        self.find(id)?;
        self.all[id].is_removed = true;
        Ok(())
    }

    pub(crate) fn attachment_count(&self, id: usize) -> usize {
        self.attachments.iter().filter(|attachment| attachment.segment == id).count()
    }

    pub(crate) fn attach(&mut self, process: Id, segment: usize, address: u64) {
        self.attachments.push(Attachment { process, segment, address });
    }

    /// Returns the size of the segment that the process had at this address.
    pub(crate) fn detach(&mut self, process: Id, address: u64) -> Result<u64, Error> {
        let matches = |it: &Attachment| it.process == process && it.address == address;
        let index = self.attachments.iter().position(matches).ok_or(Error::Invalid)?;
        Ok(self.all[self.attachments.remove(index).segment].size)
    }

    pub(super) fn detach_all(&mut self, process: Id) {
        self.attachments.retain(|attachment| attachment.process != process);
    }

    pub(super) fn inherit(&mut self, parent: Id, child: Id) {
        let of_parent = self.attachments.iter().filter(|it| it.process == parent);
        let copies: Vec<_> = of_parent.map(|it| Attachment { process: child, ..*it }).collect();
        self.attachments.extend(copies);
    }
}

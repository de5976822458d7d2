//! The checksummed on-disk format of a journal frame.
//!
//! ```text
//!   0         4          8     16       24       28     32
//!   checksum  previous   lsn   synced   length   kind   payload … zeros up to a multiple of 8
//!   └ CRC-32C of all that follows it, the zeros included; numbers are little-endian
//! ```
//!
//! `previous` is the checksum of the preceding frame. The resulting chain rejects stale frames left
//! beyond an earlier truncation. It is a separate field, not the checksum's seed, so that a frame
//! can be verified even if its predecessor is unreadable. `synced` is the durable-LSN watermark,
//! the LSN known to be synced when the frame was written; it lets a later frame prove that damaged
//! data had been synced.
//!
//! Batches therefore need no separate commit marker.

use super::Verify;
use crate::base::ids::Lsn;

/// The frame alignment in bytes, which lets recovery find frames after a corrupt region.
pub(super) const ALIGNMENT: usize = 8;

const HEADER_BYTES: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A change with its own LSN.
    Change = 1,
    /// An empty frame that records the highest synced LSN. It repeats the previous frame's LSN.
    Seal = 2,
}

/// A frame with a borrowed payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Frame<'a> {
    pub(super) previous: u32,
    pub(super) lsn: Lsn,
    pub(super) synced: Lsn,
    pub(super) kind: Kind,
    pub(super) payload: &'a [u8],
}

impl Frame<'_> {
    /// Appends the encoded frame to `bytes` and returns its checksum.
    pub(super) fn encode(&self, bytes: &mut Vec<u8>) -> u32 {
        let start = bytes.len();
        let length = u32::try_from(self.payload.len()).expect("a payload is far below 4 GiB");
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(&self.previous.to_le_bytes());
        bytes.extend_from_slice(&u64::from(self.lsn.0).to_le_bytes());
        bytes.extend_from_slice(&u64::from(self.synced.0).to_le_bytes());
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(&(self.kind as u32).to_le_bytes());
        bytes.extend(self.payload);
        bytes.resize(start + size(self.payload.len()), 0);
        let checksum = crc32c::crc32c(&bytes[start + 4..]);
        bytes[start..start + 4].copy_from_slice(&checksum.to_le_bytes());
        checksum
    }
}

/// Returns the encoded size of a frame with a payload of this length.
pub(super) const fn size(payload: usize) -> usize {
    (HEADER_BYTES + payload).next_multiple_of(ALIGNMENT)
}

/// Decodes the frame at the start of `bytes` and returns it with its checksum.
pub(super) fn decode(bytes: &[u8], verify: Verify) -> Option<(Frame<'_>, u32)> {
    let header: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
    let u32_at = |at: usize| u32::from_le_bytes(header.as_chunks().0[at / 4]);
    let lsn = |at: usize| (u32_at(at + 4) == 0).then(|| Lsn(u32_at(at)));
    let length = u32_at(24) as usize;
    let kind = match u32_at(28) {
        1 => Kind::Change,
        2 => Kind::Seal,
        _ => return None,
    };
    let payload = bytes.get(HEADER_BYTES..HEADER_BYTES.checked_add(length)?)?;
    let checksum = u32_at(0);
    if verify != Verify::Nothing && crc32c::crc32c(bytes.get(4..size(length))?) != checksum {
        return None;
    }
    Some((Frame { previous: u32_at(4), lsn: lsn(8)?, synced: lsn(16)?, kind, payload }, checksum))
}

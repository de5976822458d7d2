//! The on-disk formats of pages, checkpoints and logged changes.
//!
//! ```text
//!   pages        in each sector:  checksum · number · LSN of the page's latest change · values …
//!   checkpoint   checksum · count · redo LSN · (page number · LSN as written) … · open transactions
//!   log          the payload of a frame:  key · value, and perhaps the image of its page
//! ```
//!
//! Sector writes are atomic, so only a page of several sectors can tear, and then their LSNs differ.
//! The values are dealt to the sectors in turn. A lost or misdirected write can leave a stale page
//! or the wrong one. The checkpoint therefore records each page's LSN as written. A page
//! may be newer, if the next checkpoint has started, but never older. A checksum over all pages
//! would not allow newer ones.
//!
//! Limits: a damaged page is not rebuilt from older segments, even where they are still there.

use crate::{
    base::{
        debug_text::debug_text,
        ids::{Lsn, TxnId},
    },
    engine::storage::disk::SECTOR_BYTES,
    engine::storage::outcome::WriteName,
    protocols::{blocks::journal::Verify, prelude::*},
};
use serde::{Deserialize, Serialize};
use std::fmt::Display;

const HEADER_BYTES: usize = 16;

pub(super) const CHANGE_BYTES: usize = 12;

/// A page in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Page {
    /// The LSN of the page's latest change.
    pub(super) lsn: Lsn,
    /// The page's LSN when it was last written to disk.
    pub(super) flushed_lsn: Lsn,
    /// One value per key, 0 before its first write.
    pub(super) values: List<i64>,
}

/// An error in decoding a page or a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DecodeError {
    /// The checksum does not match.
    BadChecksum,
    /// The sector holds the page with this number instead.
    WrongPage(u32),
    /// The page's sectors are from different writes.
    Torn,
}

/// A logged write of one key.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) key: u32,
    pub(super) value: i64,
}

debug_text!(Change {
    Self { key, value } => "(key {key:?}, value {value:?})";
});

/// The reason that recovery failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RecoveryError {
    /// The first LSN that could not be recovered, or 0 if unknown.
    pub(super) lsn: Lsn,
    pub(super) reason: String,
}

impl RecoveryError {
    pub(super) fn from_decode_error(subject: impl Display, error: DecodeError) -> Self {
        let reason = match error {
            DecodeError::BadChecksum => format!("{subject} has an invalid checksum"),
            DecodeError::Torn => format!("{subject} is torn"),
            DecodeError::WrongPage(other) => {
                format!("a misdirected write put page {other} in place of {subject}")
            }
        };
        Self { lsn: Lsn(0), reason }
    }
}

impl Change {
    pub(super) fn encode(self) -> [u8; CHANGE_BYTES] {
        let both = u128::from(self.value as u64) << 32 | u128::from(self.key);
        std::array::from_fn(|index| both.to_le_bytes()[index])
    }

    /// Decodes a frame's payload. The result is arbitrary if the frame is corrupt and unverified.
    pub(super) fn decode(payload: &[u8]) -> Self {
        let mut reader = ByteReader(payload);
        Self { key: reader.next_u32(), value: reader.next_u64() as i64 }
    }
}

impl Page {
    /// Returns whether the page has changed since it was last written.
    pub(super) fn is_dirty(&self) -> bool {
        self.lsn > self.flushed_lsn
    }

    pub(super) fn encode(&self, number: u32, sectors: usize) -> List<u8> {
        let mut bytes = List::new();
        for sector in 0..sectors {
            let start = bytes.len();
            bytes.extend([0; 4]);
            bytes.extend(number.to_le_bytes());
            bytes.extend(u64::from(self.lsn.0).to_le_bytes());
            let values = self.values.iter().skip(sector).step_by(sectors);
            bytes.extend(values.flat_map(|value| value.to_le_bytes()));
            assert!(
                bytes.len() <= start + SECTOR_BYTES,
                "the settings bound how many keys share a page"
            );
            bytes.resize(start + SECTOR_BYTES, 0);
            write_checksum(&mut bytes[start..]);
        }
        bytes
    }

    /// Decodes a page. Returns `None` if it was never written. The file may end within it.
    pub(super) fn decode(
        bytes: &[u8],
        number: u32,
        keys: u16,
        sectors: usize,
        verify: Verify,
    ) -> Result<Option<Self>, DecodeError> {
        if is_unwritten(bytes) {
            return Ok(None);
        }
        let lsn = ByteReader(bytes.get(8..).unwrap_or_default()).next_lsn();
        let mut page = Self { lsn, flushed_lsn: lsn, values: List::new() };
        page.values.resize(keys.into(), 0);
        let mut chunks = bytes.chunks(SECTOR_BYTES);
        for index in 0..sectors {
            let sector = chunks.next().unwrap_or_default();
            if verify != Verify::Nothing {
                verify_sector(sector, number, lsn)?;
            }
            let mut reader = ByteReader(sector.get(HEADER_BYTES..).unwrap_or_default());
            for value in page.values.iter_mut().skip(index).step_by(sectors) {
                *value = reader.next_u64() as i64;
            }
        }
        Ok(Some(page))
    }

    /// Returns the page with a change, as the log stores it.
    pub(super) fn image_with(&self, changed_slot: usize, value: i64) -> impl Iterator<Item = u8> {
        let values = self.values.iter().enumerate();
        values.flat_map(move |(slot, old)| {
            if slot == changed_slot { value } else { *old }.to_le_bytes()
        })
    }

    pub(super) fn from_image(image: &[u8], lsn: Lsn, keys: u16) -> Self {
        let mut reader = ByteReader(image);
        let values = (0..keys).map(|_| reader.next_u64() as i64).collect();
        Self { lsn, flushed_lsn: Lsn(0), values }
    }
}

fn is_unwritten(bytes: &[u8]) -> bool {
    bytes.iter().all(|&byte| byte == 0)
}

fn verify_sector(sector: &[u8], number: u32, lsn: Lsn) -> Result<(), DecodeError> {
    if is_unwritten(sector) {
        return Err(DecodeError::Torn);
    }
    if !has_valid_checksum(sector) {
        return Err(DecodeError::BadChecksum);
    }
    let mut reader = ByteReader(&sector[4..]);
    match (reader.next_u32(), reader.next_lsn()) {
        (found, _) if found != number => Err(DecodeError::WrongPage(found)),
        (_, found) if found != lsn => Err(DecodeError::Torn),
        _ => Ok(()),
    }
}

/// The starting point for redo, and the minimum LSN of each page on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Checkpoint {
    /// All changes up to this LSN are in the page file.
    pub(super) redo_lsn: Lsn,
    /// Each page that was ever written, with the LSN of its latest change.
    pub(super) pages: List<(u32, Lsn)>,
    /// Each transaction that was open at `redo_lsn`, with the LSN of its first record.
    pub(super) open: List<(TxnId, Lsn)>,
}

impl Checkpoint {
    pub(super) fn from_pages(redo_lsn: Lsn, pages: &Table<u32, Page>) -> Self {
        let written = pages.iter().filter(|(_, page)| page.flushed_lsn > Lsn(0));
        Self {
            redo_lsn,
            pages: written.map(|(number, page)| (*number, page.flushed_lsn)).collect(),
            open: List::new(),
        }
    }

    pub(super) fn encode(&self) -> List<u8> {
        let mut bytes = List::from([0; 4]);
        bytes.extend((self.pages.len() as u32).to_le_bytes());
        bytes.extend(u64::from(self.redo_lsn.0).to_le_bytes());
        let open = self.open.iter().map(|(txn, lsn)| (txn.0, *lsn));
        for (number, lsn) in self.pages.iter().copied().chain(open) {
            bytes.extend(number.to_le_bytes());
            bytes.extend(u64::from(lsn.0).to_le_bytes());
        }
        write_checksum(&mut bytes);
        bytes
    }

    /// Decodes a checkpoint file. A missing or empty file yields the initial checkpoint.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.is_empty() {
            return Ok(Self::default());
        }
        if bytes.len() < HEADER_BYTES || !has_valid_checksum(bytes) {
            return Err(DecodeError::BadChecksum);
        }
        let mut reader = ByteReader(&bytes[4..]);
        let count = reader.next_u32();
        let redo_lsn = reader.next_lsn();
        let pages = (0..count).map(|_| (reader.next_u32(), reader.next_lsn())).collect();
        let mut open = List::new();
        while !reader.0.is_empty() {
            open.push((TxnId(reader.next_u32()), reader.next_lsn()));
        }
        Ok(Self { redo_lsn, pages, open })
    }
}

fn write_checksum(bytes: &mut [u8]) {
    let checksum = crc32c::crc32c(&bytes[4..]);
    bytes[..4].copy_from_slice(&checksum.to_le_bytes());
}

fn has_valid_checksum(bytes: &[u8]) -> bool {
    bytes.len() >= HEADER_BYTES && bytes[..4] == crc32c::crc32c(&bytes[4..]).to_le_bytes()
}

/// Reads little-endian integers, padding with zeros past the end.
pub(super) struct ByteReader<'a>(pub(super) &'a [u8]);

impl ByteReader<'_> {
    fn take<const N: usize>(&mut self) -> [u8; N] {
        let mut buffer = [0; N];
        let length = N.min(self.0.len());
        buffer[..length].copy_from_slice(&self.0[..length]);
        self.0 = &self.0[length..];
        buffer
    }

    pub(super) fn next_u32(&mut self) -> u32 {
        u32::from_le_bytes(self.take())
    }

    pub(super) fn next_u64(&mut self) -> u64 {
        u64::from_le_bytes(self.take())
    }

    fn next_lsn(&mut self) -> Lsn {
        Lsn(self.next_u64() as u32)
    }
}

/// Names a write for a story: a frame of the log, a page, or a checkpoint.
pub(super) fn name_write(file: super::FileName, offset: u32, bytes: &[u8]) -> Option<WriteName> {
    match file {
        super::PAGE_FILE => {
            let number = offset / bytes.len().max(SECTOR_BYTES) as u32;
            Some(WriteName::Numbered { noun: "page", plural: "pages", number })
        }
        super::CHECKPOINT_TMP_FILE => Some(WriteName::Single("the checkpoint")),
        _ => crate::protocols::blocks::journal::name_frame(bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_read_back_where_it_was_written_and_nowhere_else() {
        let page = Page { lsn: Lsn(7), flushed_lsn: Lsn(7), values: [5, 0, -3].into() };
        let bytes = page.encode(4, 1);
        assert_eq!(Page::decode(&bytes, 4, 3, 1, Verify::Chained), Ok(Some(page)));
        assert_eq!(Page::decode(&bytes, 5, 3, 1, Verify::Chained), Err(DecodeError::WrongPage(4)));
        assert_eq!(Page::decode(&[0; SECTOR_BYTES], 5, 3, 1, Verify::Chained), Ok(None));
    }

    #[test]
    fn a_page_with_sectors_of_two_writes_is_torn() {
        let old = Page { lsn: Lsn(7), flushed_lsn: Lsn(7), values: [5, 6, 7].into() };
        let new = Page { lsn: Lsn(8), ..old.clone() }.encode(4, 2);
        let decode = |bytes: &[u8]| Page::decode(bytes, 4, 3, 2, Verify::Chained);
        let mut bytes = old.encode(4, 2);
        assert_eq!(decode(&bytes), Ok(Some(old)));
        assert_eq!(decode(&bytes[..SECTOR_BYTES]), Err(DecodeError::Torn));
        bytes[SECTOR_BYTES..].copy_from_slice(&new[SECTOR_BYTES..]);
        assert_eq!(decode(&bytes), Err(DecodeError::Torn));
    }

    #[test]
    fn every_flipped_bit_of_a_page_or_checkpoint_is_detected() {
        let page = Page { lsn: Lsn(7), flushed_lsn: Lsn(7), values: [5].into() };
        let checkpoint = Checkpoint {
            redo_lsn: Lsn(6),
            pages: [(4, Lsn(7)), (9, Lsn(2))].into(),
            open: [(TxnId(3), Lsn(5))].into(),
        };
        let page = page.encode(4, 1);
        let encoded = checkpoint.encode();
        assert_eq!(Checkpoint::decode(&encoded), Ok(checkpoint));
        for bit in 0..page.len() * 8 {
            let mut page = page.clone();
            page[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(
                Page::decode(&page, 4, 1, 1, Verify::Chained),
                Err(DecodeError::BadChecksum),
                "bit {bit}"
            );
        }
        for bit in 0..encoded.len() * 8 {
            let mut encoded = encoded.clone();
            encoded[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Checkpoint::decode(&encoded), Err(DecodeError::BadChecksum), "bit {bit}");
        }
    }
}

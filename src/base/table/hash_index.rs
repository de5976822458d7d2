//! A chained hash index over an external vector.
//!
//! ```text
//!   hash ──▶ heads ──▶ index ──next──▶ index        `push` and `swap_remove` mirror the vector's
//! ```
//!
//! The index cannot be iterated, so no run depends on its order. It is not generic, so it is
//! compiled once.

use crate::base::list::List;

const END: u32 = u32::MAX;

/// Maps hashes to positions in a vector owned by the caller.
#[derive(Clone, Debug, Default)]
pub(crate) struct HashIndex {
    /// Chain heads. Empty before the first insert; then the length is a power of two and at least
    /// four times the item count.
    heads: List<u32>,
    links: List<Link>,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    hash: u32,
    next: u32,
}

impl HashIndex {
    /// Returns whether an item has been pushed since the last `clear`.
    #[inline]
    pub(crate) fn is_in_use(&self) -> bool {
        !self.heads.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        self.heads.clear();
        self.links.clear();
    }

    #[inline]
    fn head(&self, hash: u32) -> usize {
        hash as usize & self.heads.len().wrapping_sub(1)
    }

    /// Returns the position of an item with this hash that satisfies `is_match`.
    #[inline]
    pub(crate) fn find(&self, hash: u64, is_match: impl Fn(usize) -> bool) -> Option<usize> {
        let mut position = *self.heads.get(self.head(hash as u32))? as usize;
        loop {
            let link = self.links.get(position)?;
            if link.hash == hash as u32 && is_match(position) {
                return Some(position);
            }
            position = link.next as usize;
        }
    }

    #[inline]
    pub(crate) fn push(&mut self, hash: u64) {
        if self.links.len() >= self.heads.len() / 4 {
            self.grow();
        }
        let head = self.head(hash as u32);
        let next = std::mem::replace(&mut self.heads[head], self.links.len() as u32);
        self.links.push(Link { hash: hash as u32, next });
    }

    #[cold]
    fn grow(&mut self) {
        let heads = (4 * self.heads.len()).max(64);
        self.heads.clear();
        self.heads.resize(heads, END);
        let additional = heads / 4 - self.links.len();
        self.links.reserve_exact(additional);
        for (position, link) in (0..).zip(&mut self.links) {
            link.next =
                std::mem::replace(&mut self.heads[link.hash as usize & (heads - 1)], position);
        }
    }

    pub(crate) fn swap_remove(&mut self, position: usize) {
        let last = self.links.len() - 1;
        self.redirect(position, self.links[position].next);
        if position != last {
            self.redirect(last, position as u32);
        }
        self.links.swap_remove(position);
    }

    /// Redirects the link that points at `from` to `to`.
    #[inline]
    fn redirect(&mut self, from: usize, to: u32) {
        let head = self.head(self.links[from].hash);
        let mut next = &mut self.heads[head];
        while *next as usize != from {
            let position = *next as usize;
            next = &mut self.links[position].next;
        }
        *next = to;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookups_match_a_linear_scan_despite_collisions() {
        let mut index = HashIndex::default();
        let mut items = Vec::new();
        for item in (0..5_000_u64).map(|step| step * step % 401) {
            let hash = item % 50 * 16;
            let found = index.find(hash, |position| items[position] == item);
            assert_eq!(found, items.iter().position(|other| *other == item));
            if let Some(position) = found {
                items.swap_remove(position);
                index.swap_remove(position);
            } else {
                items.push(item);
                index.push(hash);
            }
        }
    }
}

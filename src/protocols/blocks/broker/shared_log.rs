//! A queue whose clones share all but their newest items.
//!
//! ```text
//!   [ dropped │ segment ] [ segment ] [ segment ] [ tail ]       clone: copies only the tail
//! ```
//!
//! A checkpoint clones every partition, so with a plain queue each would copy all retained events.
//! It prints and serializes like a `Vec`.

use serde::{Deserialize, Deserializer, Serialize, Serializer, ser::SerializeSeq};
use std::{collections::VecDeque, fmt, sync::Arc};

const SEGMENT_LEN: usize = 64;

/// A queue that grows at the back and shrinks at the front.
#[derive(Clone)]
pub(super) struct SharedLog<T> {
    /// Each has `SEGMENT_LEN` items.
    segments: VecDeque<Arc<[T]>>,
    /// The number of dropped items at the start of the first segment.
    dropped: usize,
    tail: VecDeque<T>,
}

impl<T> SharedLog<T> {
    pub(super) const fn new() -> Self {
        Self { segments: VecDeque::new(), dropped: 0, tail: VecDeque::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.segments.len() * SEGMENT_LEN - self.dropped + self.tail.len()
    }

    pub(super) fn get(&self, index: usize) -> Option<&T> {
        let index = index.checked_add(self.dropped)?;
        match self.segments.get(index / SEGMENT_LEN) {
            Some(segment) => Some(&segment[index % SEGMENT_LEN]),
            None => self.tail.get(index - self.segments.len() * SEGMENT_LEN),
        }
    }

    /// Iterates over the items from an index on.
    pub(super) fn iter_from(&self, index: usize) -> impl ExactSizeIterator<Item = &T> {
        (index..self.len()).map(|index| self.get(index).expect("the index is below the length"))
    }

    pub(super) fn push(&mut self, item: T) {
        self.tail.push_back(item);
        if self.tail.len() == SEGMENT_LEN {
            self.segments.push_back(self.tail.drain(..).collect());
        }
    }

    pub(super) fn drop_first(&mut self) {
        if self.segments.is_empty() {
            self.tail.pop_front();
        } else if self.dropped + 1 < SEGMENT_LEN {
            self.dropped += 1;
        } else {
            self.segments.pop_front();
            self.dropped = 0;
        }
    }
}

impl<T: PartialEq> PartialEq for SharedLog<T> {
    fn eq(&self, other: &Self) -> bool {
        self.iter_from(0).eq(other.iter_from(0))
    }
}

impl<T: Eq> Eq for SharedLog<T> {}

impl<T: fmt::Debug> fmt::Debug for SharedLog<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter_from(0)).finish()
    }
}

impl<T: Serialize> Serialize for SharedLog<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut items = serializer.serialize_seq(Some(self.len()))?;
        let mut dropped = self.dropped;
        for segment in &self.segments {
            for item in &segment[std::mem::take(&mut dropped)..] {
                items.serialize_element(item)?;
            }
        }
        for item in &self.tail {
            items.serialize_element(item)?;
        }
        items.end()
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for SharedLog<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut log = Self::new();
        Vec::deserialize(deserializer)?.into_iter().for_each(|item| log.push(item));
        Ok(log)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::digest::digest;

    #[test]
    fn a_shared_log_behaves_like_a_queue() {
        let mut log = SharedLog::new();
        let mut model = VecDeque::new();
        for (pushes, drops) in [(3, 1), (200, 70), (0, 58), (10, 90), (64, 64), (130, 1)] {
            let before = log.clone();
            let model_before = model.clone();
            for item in 0..pushes {
                log.push(item);
                model.push_back(item);
            }
            for _ in 0..drops {
                log.drop_first();
                model.pop_front();
            }
            assert!(before.iter_from(0).eq(&model_before));
            assert!(log.iter_from(5).eq(model.iter().skip(5)));
            assert_eq!((log.len(), log.get(model.len())), (model.len(), None));
            assert_eq!(format!("{log:?}"), format!("{model:?}"));
            assert_eq!(digest(&log).fold, digest(&model).fold);
        }
    }
}

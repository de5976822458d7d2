//! A timing wheel for thousands of pending keys. Only the current bucket is kept sorted.
//!
//! ```text
//!   time ──▶  │ due: sorted │ later │ later │ … │ later │      far: beyond one revolution,
//!               pop ▲          sorted on becoming due          moved into buckets when reached
//! ```
//!
//! A heap of 100,000 keys has seven levels to traverse, each a cache miss. Here a key is stored
//! once and sorted among a few neighbours. The bucket width is derived from the keys when the wheel
//! is built, and again whenever their number changes fourfold, so callers need not configure it.
//!
//! Limits: many simultaneous keys make inserts into the current bucket expensive. The wheel reports
//! this, and the queue falls back to its heap.

/// Buckets per revolution.
const BUCKETS: usize = 1 << 12;
/// Target number of keys per bucket.
const KEYS_PER_BUCKET: u64 = 6;
/// Length of the current bucket above which inserts are too expensive.
const BUCKET_LEN_MAX: usize = 512;

/// Whether the bucket width still suits the stored keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WidthFit {
    /// No rebuild is needed.
    Good,
    /// The key count has changed more than fourfold since the width was chosen.
    NeedsResize,
    /// The current bucket holds too many keys.
    Crowded,
}

/// A timing wheel of keys whose high 64 bits are the due time.
#[derive(Clone, Debug)]
pub(super) struct TimingWheel {
    buckets: Vec<Vec<u128>>,
    /// The memory of drained buckets. Reusing it, instead of going round the wheel, keeps it cached.
    spare: Vec<Vec<u128>>,
    /// A bucket is 2^shift nanoseconds wide.
    shift: u32,
    /// The absolute number of the current bucket, which holds the smallest key.
    current: u64,
    /// The number of keys in `buckets`.
    near: usize,
    /// Keys that were more than one revolution ahead when inserted.
    far: Vec<u128>,
    /// The absolute bucket number of the smallest key in `far`.
    far_first: u64,
    /// The key count when the bucket width was chosen.
    sized_for: usize,
}

impl Default for TimingWheel {
    fn default() -> Self {
        Self {
            buckets: vec![Vec::new(); BUCKETS],
            spare: Vec::new(),
            shift: 0,
            current: 0,
            near: 0,
            far: Vec::new(),
            far_first: u64::MAX,
            sized_for: 0,
        }
    }
}

fn nanos(key: u128) -> u64 {
    (key >> 64) as u64
}

impl TimingWheel {
    /// Chooses the bucket width and moves all `keys` into the wheel.
    ///
    /// # Panics
    /// Panics if `keys` is empty or the wheel is not.
    pub(super) fn fill(&mut self, keys: &mut Vec<u128>) {
        assert!(self.len() == 0 && !keys.is_empty(), "fill needs an empty wheel and some keys");
        let middle = keys.len() / 2;
        let first = keys.iter().copied().map(nanos).min().expect("keys is not empty");
        let (_, median, _) = keys.select_nth_unstable(middle);
        let half = nanos(*median) - first;
        let width = (half / (middle as u64 + 1)).saturating_mul(KEYS_PER_BUCKET);
        let min_width = half / (BUCKETS as u64 / 4);
        self.shift = u64::BITS - width.max(min_width).max(1).leading_zeros();
        self.current = first >> self.shift;
        self.sized_for = keys.len();
        for key in keys.drain(..) {
            self.insert_unsorted(key);
        }
        self.sort_due();
    }

    pub(super) fn len(&self) -> usize {
        self.near + self.far.len()
    }

    /// Removes all keys, keeping the allocated memory.
    pub(super) fn clear(&mut self) {
        self.buckets.iter_mut().for_each(Vec::clear);
        self.far.clear();
        (self.near, self.far_first) = (0, u64::MAX);
    }

    /// Returns the smallest key.
    #[inline]
    pub(super) fn first(&self) -> Option<u128> {
        self.due().last().copied()
    }

    /// Returns the current bucket's keys in descending order.
    pub(super) fn due(&self) -> &Vec<u128> {
        &self.buckets[self.current as usize % BUCKETS]
    }

    /// Adds a key to a wheel that is not empty.
    #[inline]
    pub(super) fn push(&mut self, key: u128) -> WidthFit {
        if nanos(key) >> self.shift > self.current {
            self.insert_unsorted(key);
        } else {
            let due = &mut self.buckets[self.current as usize % BUCKETS];
            let index = due.partition_point(|&other| other > key);
            due.insert(index, key);
            self.near += 1;
            if due.len() > BUCKET_LEN_MAX {
                return WidthFit::Crowded;
            }
        }
        if self.len() > 4 * self.sized_for { WidthFit::NeedsResize } else { WidthFit::Good }
    }

    #[inline]
    fn insert_unsorted(&mut self, key: u128) {
        let bucket = nanos(key) >> self.shift;
        if bucket - self.current < BUCKETS as u64 {
            let keys = &mut self.buckets[bucket as usize % BUCKETS];
            if keys.capacity() == 0 {
                *keys = self.spare.pop().unwrap_or_default();
            }
            keys.push(key);
            self.near += 1;
        } else {
            self.far_first = self.far_first.min(bucket);
            self.far.push(key);
        }
    }

    /// Removes the smallest key, and also returns whether that emptied its bucket.
    #[inline]
    pub(super) fn pop(&mut self) -> Option<(u128, bool, WidthFit)> {
        let due = &mut self.buckets[self.current as usize % BUCKETS];
        let key = due.pop()?;
        let is_drained = due.is_empty();
        self.near -= 1;
        if is_drained {
            self.advance();
        }
        let is_sparse = self.len() * 4 < self.sized_for;
        Some((key, is_drained, if is_sparse { WidthFit::NeedsResize } else { WidthFit::Good }))
    }

    /// Advances to the bucket that holds the next key.
    fn advance(&mut self) {
        if self.near == 0 && self.far.is_empty() {
            return;
        }
        let begin = self.current;
        self.spare.push(std::mem::take(&mut self.buckets[begin as usize % BUCKETS]));
        let is_occupied = |&at: &u64| !self.buckets[at as usize % BUCKETS].is_empty();
        let next = (begin + 1..begin + BUCKETS as u64).find(is_occupied);
        self.current = next.map_or(self.far_first, |next| next.min(self.far_first));
        if self.far_first <= self.current {
            self.cascade();
        }
        self.sort_due();
    }

    /// Moves keys from the overflow list `far` into their buckets once they are due within one
    /// revolution of the wheel.
    fn cascade(&mut self) {
        self.far_first = u64::MAX;
        let mut far = std::mem::take(&mut self.far);
        far.retain(|&key| {
            let bucket = nanos(key) >> self.shift;
            let is_far = bucket - self.current >= BUCKETS as u64;
            if is_far {
                self.far_first = self.far_first.min(bucket);
            } else {
                self.insert_unsorted(key);
            }
            is_far
        });
        self.far = far;
    }

    fn sort_due(&mut self) {
        self.buckets[self.current as usize % BUCKETS].sort_unstable_by(|one, other| other.cmp(one));
    }

    /// Iterates over all keys in arbitrary order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &u128> {
        self.buckets.iter().flatten().chain(&self.far)
    }

    /// Drains all keys into `keys` in arbitrary order, keeping the allocated memory.
    pub(super) fn drain_into(&mut self, keys: &mut Vec<u128>) {
        keys.extend(self.iter());
        self.clear();
    }
}

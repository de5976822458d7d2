//! Crash images: which of a disk's unsynced writes survive a power failure, and in which parts.
//!
//! ```text
//!   a sweep         draws one image, write by write
//!   `matrix`        lists the typical ones: all · a prefix · only one · a prefix but one · one torn
//!   `explore`       tries every version of every atomic unit, or the typical ones if those are too many
//! ```
//!
//! With many sectors, a coin toss for each almost never keeps one write whole and loses another, which
//! is what most recovery bugs need. Choosing by write follows Pillai et al. (OSDI 2014) and Mohan et
//! al. (OSDI 2018).

use super::{disk::SECTOR_BYTES, file_system::DiskRules};
use crate::base::{
    draws::{DrawKey, below},
    order::Order as _,
    table::{Set, Table},
};
use std::ops::Range;

/// The number of runs of units into which a random tear divides a large write, on average.
const TEAR_RUNS: u32 = 128;

/// The number of writes among which every prefix is tried without each one of its writes. These
/// images are quadratic in number.
const GAPPED_PREFIX_MAX: usize = 16;

/// An unsynced write, as far as its images depend on it. A change of length or of a name has an
/// empty range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WriteShape {
    pub(crate) range: Range<u32>,
    /// Whether it extends its file.
    pub(crate) grows: bool,
    pub(crate) atomic_bytes: u32,
    /// The earlier end of its file, if its bytes before that can survive without any growth.
    pub(crate) old_end: Option<u32>,
    /// The lengths before its end at which its growth can stop without any of its data.
    pub(crate) stops: Vec<u32>,
}

/// One line of a crash image. A write may have several.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeptWrite {
    /// Counted from 1 among the unsynced writes.
    pub(crate) write: u32,
    /// The surviving parts, as offsets within the write; `None` for all of it. With an empty list,
    /// only the growth of the file survives.
    pub(crate) bytes: Option<Vec<(u32, u32)>>,
    /// In place of any data, the length up to which the growth of the file survives.
    pub(crate) length: Option<u32>,
}

/// The scenario's settings for crash images.
#[derive(Clone, Debug)]
pub struct CrashModel {
    pub(crate) atomic_bytes: u32,
    /// Whether the run has `Correction::AllCrashImages`.
    pub(crate) has_all_images: bool,
    /// Whether the scenario sets `disk.failed_sync`. If not, code that stops at the error of a disk
    /// handle restarts only its process, as a real server does.
    pub(crate) states_failed_sync: bool,
    pub(crate) rules: DiskRules,
    /// The scripted images, by the hash of a fault rule's id.
    pub(crate) scripted: Table<u64, Vec<KeptWrite>>,
    pub(crate) kept_lines: KeptLines,
}

/// The lines of each drawn or scripted image that take effect. Only an experiment drops any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeptLines {
    All,
    WholeWrites,
    None,
}

impl KeptLines {
    pub(super) fn apply(self, image: &mut Vec<KeptWrite>) {
        match self {
            Self::All => {}
            Self::WholeWrites => image.retain(|line| line.bytes.is_none() && line.length.is_none()),
            Self::None => image.clear(),
        }
    }
}

impl Default for CrashModel {
    fn default() -> Self {
        Self {
            atomic_bytes: SECTOR_BYTES as u32,
            has_all_images: true,
            states_failed_sync: false,
            rules: DiskRules::default(),
            scripted: Table::new(),
            kept_lines: KeptLines::All,
        }
    }
}

impl CrashModel {
    pub(crate) fn without_script(&self) -> Self {
        Self { scripted: Table::new(), ..*self }
    }
}

impl WriteShape {
    /// A change that survives whole or not at all.
    pub(super) const INDIVISIBLE: Self =
        Self { range: 0..0, grows: false, atomic_bytes: 1, old_end: None, stops: Vec::new() };

    fn first_unit(&self) -> u32 {
        self.range.start / self.atomic_bytes
    }

    fn unit_count(&self) -> u32 {
        match self.range.is_empty() {
            true => 1,
            false => self.range.end.div_ceil(self.atomic_bytes) - self.first_unit(),
        }
    }

    /// Returns the offsets within the write of some of its units, which are counted from 0.
    fn part(&self, units: Range<u32>) -> (u32, u32) {
        let offset = |unit: u32| {
            let in_file = (self.first_unit() + unit).saturating_mul(self.atomic_bytes);
            in_file.clamp(self.range.start, self.range.end) - self.range.start
        };
        (offset(units.start), offset(units.end))
    }

    /// Returns the offsets in the file of the whole units that a part of the write touches.
    pub(super) fn units_of(&self, (from, to): (u32, u32)) -> Range<u32> {
        let in_file = |offset: u32| self.range.start.saturating_add(offset).min(self.range.end);
        let (start, end) = (in_file(from), in_file(to));
        if end <= start {
            return 0..0;
        }
        let unit = self.atomic_bytes;
        start / unit * unit..end.div_ceil(unit).saturating_mul(unit)
    }

    /// Returns the offsets within the write of the bytes that it has overwritten in the unit at the
    /// file's earlier end.
    fn overwritten_tail(&self) -> Option<(u32, u32)> {
        let old_end =
            self.old_end.filter(|end| end % self.atomic_bytes != 0 && *end < self.range.end)?;
        let start = self.range.start.max(old_end / self.atomic_bytes * self.atomic_bytes);
        Some((start - self.range.start, old_end - self.range.start))
    }

    fn can_tear(&self) -> bool {
        self.unit_count() > 1 || self.grows
    }
}

impl KeptWrite {
    /// Here and below, `index` counts from 0.
    fn whole(index: usize) -> Self {
        Self { write: index as u32 + 1, bytes: None, length: None }
    }

    fn parts(index: usize, parts: Vec<(u32, u32)>) -> Self {
        Self { write: index as u32 + 1, bytes: Some(parts), length: None }
    }

    fn growth(index: usize) -> Self {
        Self::parts(index, Vec::new())
    }

    fn growth_to(index: usize, length: u32) -> Self {
        Self { length: Some(length), ..Self::whole(index) }
    }
}

fn whole_writes(indices: impl Iterator<Item = usize>) -> Vec<KeptWrite> {
    indices.map(KeptWrite::whole).collect()
}

/// The random numbers of one crash.
struct Dice {
    key: DrawKey,
    count: u32,
}

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        // Attempt 0 belongs to the log, the mask of sectors and the directory.
        self.count += 1;
        below(self.key.word(self.count, 0), bound as u64) as usize
    }

    fn toss(&mut self) -> bool {
        self.below(2) == 1
    }
}

/// Draws an image. Every image has a chance, and the typical ones have the most.
pub(super) fn draw(writes: &[WriteShape], key: DrawKey) -> Vec<KeptWrite> {
    let count = writes.len();
    if count == 0 {
        return Vec::new();
    }
    let mut dice = Dice { key, count: 0 };
    let chosen = dice.below(count);
    let others = (0..count).filter(|index| *index != chosen);

    // A single write has no order to vary: it is lost, kept or torn.
    let kind = if count == 1 { [0, 1, 2, 2][dice.below(4)] } else { dice.below(9) };
    let mut image = match kind {
        0 => Vec::new(),
        1 => whole_writes(0..count),
        2 => [whole_writes(0..chosen), draw_tear(writes, chosen, &mut dice)].concat(),
        3 => [whole_writes(others), draw_tear(writes, chosen, &mut dice)].concat(),
        4 => whole_writes(0..=chosen),
        5 => vec![KeptWrite::whole(chosen)],
        6 => whole_writes(others),
        7 => whole_writes((0..count).filter(|_| dice.toss())),
        _ => (0..count).flat_map(|index| draw_any_fate(writes, index, &mut dice)).collect(),
    };
    image.order();
    image
}

fn draw_any_fate(writes: &[WriteShape], index: usize, dice: &mut Dice) -> Vec<KeptWrite> {
    match dice.below(3) {
        0 => Vec::new(),
        1 => vec![KeptWrite::whole(index)],
        _ => draw_tear(writes, index, dice),
    }
}

/// Tears one write. A write that cannot tear is kept or lost.
fn draw_tear(writes: &[WriteShape], index: usize, dice: &mut Dice) -> Vec<KeptWrite> {
    let write = &writes[index];
    let units = write.unit_count();
    if !write.can_tear() {
        return Vec::from_iter(dice.toss().then(|| KeptWrite::whole(index)));
    }
    if let Some((_, end)) = write.overwritten_tail()
        && dice.below(4) == 0
    {
        return vec![KeptWrite::parts(index, vec![(0, end)])];
    }
    if units == 1 || write.grows && dice.below(6) == 0 {
        if !write.stops.is_empty() && dice.toss() {
            return vec![KeptWrite::growth_to(index, write.stops[dice.below(write.stops.len())])];
        }
        return vec![KeptWrite::growth(index)];
    }

    let cut = 1 + dice.below(units as usize - 1) as u32;
    let parts = match dice.below(8) {
        0..=2 => vec![write.part(0..cut)],
        3 | 4 => vec![write.part(cut..units)],
        5 => vec![write.part(0..cut - 1), write.part(cut..units)],
        _ => draw_runs(write, dice),
    };
    let parts: Vec<_> = parts.into_iter().filter(|(from, to)| from < to).collect();
    let mut lines = Vec::from_iter((!parts.is_empty()).then(|| KeptWrite::parts(index, parts)));
    if write.grows && dice.toss() {
        lines.push(KeptWrite::growth(index));
    }
    lines
}

/// Draws any subset of a write's units.
fn draw_runs(write: &WriteShape, dice: &mut Dice) -> Vec<(u32, u32)> {
    let units = write.unit_count();
    let run_max = (2 * units / TEAR_RUNS).max(1);
    let mut parts: Vec<(u32, u32)> = Vec::new();
    let mut start = 0;
    while start < units {
        let end = units.min(start + 1 + dice.below(run_max as usize) as u32);
        if dice.toss() {
            let (from, to) = write.part(start..end);
            match parts.last_mut() {
                Some(last) if last.1 == from => last.1 = to,
                _ => parts.push((from, to)),
            }
        }
        start = end;
    }
    parts
}

/// Lists the typical images, which are a few per write. The first keeps nothing, and no two are equal.
pub(crate) fn typical(writes: &[WriteShape]) -> Vec<Vec<KeptWrite>> {
    let count = writes.len();
    let mut images = vec![Vec::new(), whole_writes(0..count)];
    for (index, write) in writes.iter().enumerate() {
        let earlier = whole_writes(0..index);
        let others = whole_writes((0..count).filter(|other| *other != index));
        images.extend([earlier.clone(), vec![KeptWrite::whole(index)], others.clone()]);
        for tear in typical_tears(write, index) {
            images.push([earlier.clone(), tear.clone()].concat());
            images.push([others.clone(), tear].concat());
        }
    }
    for length in 3..count.min(GAPPED_PREFIX_MAX + 1) {
        let without = |gap| whole_writes((0..length).filter(|index| *index != gap));
        images.extend((0..length).map(without));
    }
    images.iter_mut().for_each(|image| image.order());
    let mut seen = Set::new();
    images.retain(|image| seen.insert(image.clone()));
    images
}

/// Cuts a write after its first unit, in the middle and before its last unit, and keeps either side.
fn typical_tears(write: &WriteShape, index: usize) -> Vec<Vec<KeptWrite>> {
    let units = write.unit_count();
    let mut tears = Vec::new();
    for cut in [1, units / 2, units - 1].into_iter().filter(|cut| (1..units).contains(cut)) {
        let head = KeptWrite::parts(index, vec![write.part(0..cut)]);
        tears.push(vec![head.clone()]);
        tears.push(vec![KeptWrite::parts(index, vec![write.part(cut..units)])]);
        if write.grows && cut == units / 2 {
            tears.push(vec![head, KeptWrite::growth(index)]);
        }
    }
    if write.grows {
        tears.push(vec![KeptWrite::growth(index)]);
    }
    if let Some(length) = write.stops.first() {
        tears.push(vec![KeptWrite::growth_to(index, *length)]);
    }
    if let Some((_, end)) = write.overwritten_tail() {
        tears.push(vec![KeptWrite::parts(index, vec![(0, end)])]);
    }
    tears
}

/// Returns independent choices that together give every image, or `None` if there are more than
/// `images_max` combinations. Each choice is a line that an image has or lacks.
pub(crate) fn all_choices(writes: &[WriteShape], images_max: u64) -> Option<Vec<KeptWrite>> {
    let choice_count = |write: &WriteShape| {
        let lengths = u32::from(write.grows) + write.stops.len() as u32;
        write.unit_count() + lengths + u32::from(write.overwritten_tail().is_some())
    };
    let count: u64 = writes.iter().map(|write| u64::from(choice_count(write))).sum();
    if u64::from(images_max.max(1).ilog2()) < count {
        return None;
    }
    let mut choices = Vec::new();
    for (index, write) in writes.iter().enumerate() {
        match write.unit_count() {
            1 if write.old_end < Some(write.range.end) => choices.push(KeptWrite::whole(index)),
            units => {
                let unit = |unit| KeptWrite::parts(index, vec![write.part(unit..unit + 1)]);
                choices.extend((0..units).map(unit));
            }
        }
        if write.grows {
            choices.push(KeptWrite::growth(index));
        }
        choices.extend(write.stops.iter().map(|length| KeptWrite::growth_to(index, *length)));
        choices.extend(write.overwritten_tail().map(|part| KeptWrite::parts(index, vec![part])));
    }
    Some(choices)
}

/// Draws a mask of sectors: none, all, a prefix or an arbitrary subset, with equal probability.
pub(super) fn draw_mask(key: DrawKey, sectors: u32) -> u64 {
    let random = key.word(0, 2);
    match key.word(0, 1) >> 62 {
        0 => 0,
        1 => u64::MAX,
        2 => (1 << below(random, u64::from(sectors.min(63)) + 1)) - 1,
        _ => random,
    }
}

/// Draws the number of directory changes that survive.
pub(super) fn draw_names(key: DrawKey, names: u32) -> u32 {
    below(key.word(0, 3), u64::from(names) + 1) as u32
}

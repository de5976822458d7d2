//! Enumerates the crash images that the rules in `book/src/file_systems.md` allow.
//!
//! ```text
//!   the surviving names × for each file: how far its length has come × a version of each unit
//! ```
//!
//! It tries every combination, and keeps those that break no rule. The comments name the rules. All files
//! are shorter than a block.

use super::{Call, Image, letter};
use std::collections::{BTreeMap, BTreeSet};

/// Stands for a byte of noise.
pub(super) const NOISE: u8 = b'?';
const UNIT: usize = 2;
const ROOT: usize = usize::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileSystem {
    Simple,
    Ext4,
    Posix,
}

/// A directory and a name in it.
type Entry = (usize, String);
/// The files and directories, by their entries.
type Tree = BTreeMap<Entry, usize>;

#[derive(Clone)]
struct NameChange {
    time: usize,
    entry: Entry,
    /// The file that the entry gets, or `None` for a removal.
    file: Option<usize>,
    creates: bool,
    replaces: bool,
    is_synced: bool,
}

#[derive(Clone)]
struct FileChange {
    time: usize,
    /// The bytes that it writes, or `None` for `set_len`.
    written: Option<std::ops::Range<usize>>,
    old_length: usize,
    content: Vec<u8>,
}

impl FileChange {
    fn changes_length(&self) -> bool {
        self.old_length != self.content.len()
    }

    fn truncates_before(&self, offset: usize) -> bool {
        self.content.len() < self.old_length.min(offset)
    }

    fn touches(&self, unit: usize) -> bool {
        self.written.as_ref().is_some_and(|it| it.start < (unit + 1) * UNIT && unit * UNIT < it.end)
    }
}

#[derive(Clone, Default)]
struct File {
    is_directory: bool,
    synced: Vec<u8>,
    has_block: bool,
    unsynced: Vec<FileChange>,
}

impl File {
    fn content(&self) -> &[u8] {
        self.unsynced.last().map_or(&self.synced, |change| &change.content)
    }

    fn sync_until(&mut self, time: usize) {
        for change in self.unsynced.extract_if(.., |change| change.time < time) {
            self.has_block =
                change.written.is_some() || self.has_block && !change.content.is_empty();
            self.synced = change.content;
        }
    }
}

pub(super) struct Model {
    system: FileSystem,
    files: Vec<File>,
    tree: Tree,
    names: Vec<NameChange>,
    time: usize,
}

impl Model {
    /// Returns `None` if a call is invalid or has no effect.
    pub(super) fn after(calls: &[Call], system: FileSystem) -> Option<Self> {
        let mut model =
            Self { system, files: Vec::new(), tree: Tree::new(), names: Vec::new(), time: 0 };
        for (index, call) in calls.iter().enumerate() {
            model.time += 1;
            model.perform(call, letter(index))?;
        }
        Some(model)
    }

    fn perform(&mut self, call: &Call, letter: u8) -> Option<()> {
        match call {
            Call::Create(path) => {
                self.find(path).is_none().then_some(())?;
                self.create(path, false);
            }
            Call::Write(path, offset, length) => {
                self.change_file(path, Some(*offset..offset + length), |bytes| {
                    bytes.resize(bytes.len().max(offset + length), 0);
                    bytes[*offset..offset + length].fill(letter);
                })?;
            }
            Call::SetLen(path, length) => {
                self.change_file(path, None, |bytes| bytes.resize(*length, 0))?;
            }
            Call::Sync(path) => self.sync(self.find(path)?),
            Call::SyncDirectory(path) if self.system == FileSystem::Posix => {
                // P2
                let directory = self.find(path)?;
                self.names.iter_mut().for_each(|name| name.is_synced |= name.entry.0 == directory);
            }
            Call::SyncDirectory(path) if self.system == FileSystem::Ext4 => {
                self.find(path)?;
                self.commit_names(self.names.len());
            }
            Call::SyncDirectory(_) | Call::SyncAllDirectories => {
                self.commit_names(self.names.len());
            }
            Call::Rename(from, to) => {
                let file = self.find(from)?;
                if self.files[file].is_directory && self.find(to).is_some() {
                    return None;
                }
                self.change_name(to, Some(file), false);
            }
            Call::Remove(path) => {
                self.find(path)?;
                self.change_name(path, None, false);
            }
        }
        Some(())
    }

    fn split<'p>(&self, path: &'p str) -> (&'p str, &'p str) {
        path.rsplit_once('/').filter(|_| self.system != FileSystem::Simple).unwrap_or((".", path))
    }

    fn find(&self, path: &str) -> Option<usize> {
        if path == "." {
            return Some(ROOT);
        }
        let (directory, name) = self.split(path);
        self.tree.get(&(self.find(directory)?, name.to_owned())).copied()
    }

    fn create(&mut self, path: &str, is_directory: bool) -> usize {
        self.files.push(File { is_directory, ..File::default() });
        let file = self.files.len() - 1;
        self.change_name(path, Some(file), true);
        file
    }

    fn change_name(&mut self, path: &str, file: Option<usize>, creates: bool) {
        let (directory, name) = self.split(path);
        let directory = self.find(directory).unwrap_or_else(|| self.create(directory, true));
        let entry = (directory, name.to_owned());
        let replaces = file.is_some() && self.tree.contains_key(&entry);
        let change =
            NameChange { time: self.time, entry, file, creates, replaces, is_synced: false };
        apply(&mut self.tree, &change);
        self.names.push(change);
    }

    fn change_file(
        &mut self,
        path: &str,
        written: Option<std::ops::Range<usize>>,
        change: impl FnOnce(&mut Vec<u8>),
    ) -> Option<()> {
        let index = self.find(path)?;
        let file = &mut self.files[index];
        let mut content = file.content().to_vec();
        let old_length = content.len();
        change(&mut content);
        (written.is_some() || content.len() != old_length).then_some(())?;
        file.unsynced.push(FileChange { time: self.time, written, old_length, content });
        Some(())
    }

    fn sync(&mut self, index: usize) {
        let file = &mut self.files[index];
        let is_metadata = |it: &FileChange| it.changes_length() || !file.has_block;
        let has_metadata = file.unsynced.iter().any(is_metadata);
        file.sync_until(self.time);
        if self.system == FileSystem::Ext4 {
            // E2
            let creation =
                self.names.iter().position(|name| name.creates && name.file == Some(index));
            let until_creation = creation.expect("every file was created") + 1;
            self.commit_names(if has_metadata { self.names.len() } else { until_creation });
        }
    }

    fn commit_names(&mut self, count: usize) {
        for name in &mut self.names[..count] {
            name.is_synced = true;
            if let Some(file) =
                name.file.filter(|_| name.replaces && self.system == FileSystem::Ext4)
            {
                self.files[file].sync_until(name.time); // E3
            }
        }
    }

    pub(super) fn images(&self) -> BTreeSet<Image> {
        let (synced, unsynced): (Vec<usize>, Vec<usize>) =
            (0..self.names.len()).partition(|index| self.names[*index].is_synced);
        let mut images = BTreeSet::new();
        for subset in 0..1_usize << unsynced.len() {
            // S1, E1 and P1
            if self.system != FileSystem::Posix && !(subset + 1).is_power_of_two() {
                continue;
            }
            let chosen = unsynced.iter().enumerate().filter(|(bit, _)| subset >> bit & 1 == 1);
            let kept: BTreeSet<usize> =
                chosen.map(|(_, index)| index).chain(&synced).copied().collect();
            images.extend(self.images_with_names(&kept));
        }
        images
    }

    fn images_with_names(&self, kept: &BTreeSet<usize>) -> Vec<Image> {
        let mut tree = Tree::new();
        kept.iter().for_each(|index| apply(&mut tree, &self.names[*index]));
        let is_ext4 = self.system == FileSystem::Ext4;
        let lost = (0..self.names.len()).filter(|index| is_ext4 && !kept.contains(index));
        let first_lost_name = lost.map(|index| self.names[index].time).min().unwrap_or(usize::MAX);

        let mut images = vec![Image::new()];
        for (path, file) in self.paths_below(&tree, ROOT) {
            let replacing = kept.iter().map(|index| &self.names[*index]);
            let replacing =
                replacing.filter(|name| is_ext4 && name.replaces && name.file == Some(file));
            let mut file = self.files[file].clone();
            file.sync_until(replacing.map(|name| name.time).max().unwrap_or(0)); // E3
            let contents = contents(&file, self.system, first_lost_name);
            let with = |image: &Image, content: &Vec<u8>| {
                image.clone().into_iter().chain([(path.clone(), content.clone())]).collect()
            };
            images =
                images.iter().flat_map(|image| contents.iter().map(|it| with(image, it))).collect();
        }
        images
    }

    fn paths_below(&self, tree: &Tree, directory: usize) -> Vec<(String, usize)> {
        let mut paths = Vec::new();
        for ((_, name), &file) in tree.iter().filter(|((parent, _), _)| *parent == directory) {
            if self.files[file].is_directory {
                let inner = self.paths_below(tree, file).into_iter();
                paths.extend(inner.map(|(path, file)| (format!("{name}/{path}"), file)));
            } else {
                paths.push((name.clone(), file));
            }
        }
        paths
    }
}

/// A file has one name, so a rename takes it from whichever it has.
fn apply(tree: &mut Tree, change: &NameChange) {
    tree.retain(|entry, file| *entry != change.entry && Some(*file) != change.file);
    tree.extend(change.file.map(|file| (change.entry.clone(), file)));
}

/// How far a file's length has come: the number of changes that it has followed, and its value.
#[derive(Clone, Copy)]
struct Length {
    followed: usize,
    bytes: usize,
    /// Whether the last of them is a write that has stopped before its end.
    is_partial: bool,
}

/// D2
fn lengths(file: &File) -> Vec<Length> {
    let mut lengths = vec![Length { followed: 0, bytes: file.synced.len(), is_partial: false }];
    for (followed, change) in (1..).zip(&file.unsynced).filter(|(_, it)| it.changes_length()) {
        lengths.push(Length { followed, bytes: change.content.len(), is_partial: false });
        let inside =
            change.written.iter().flat_map(|it| it.start.max(change.old_length) + 1..it.end);
        let boundaries = inside.filter(|bytes| bytes % UNIT == 0);
        lengths.extend(boundaries.map(|bytes| Length { followed, bytes, is_partial: true }));
    }
    lengths
}

fn contents(file: &File, system: FileSystem, first_lost_name: usize) -> BTreeSet<Vec<u8>> {
    let mut contents = BTreeSet::new();
    for length in lengths(file) {
        if length.followed > 0 && first_lost_name < file.unsynced[length.followed - 1].time {
            continue; // E4
        }
        let mut partial = vec![Vec::new()];
        for unit in 0..length.bytes.div_ceil(UNIT) {
            // D1
            let writes =
                (0..file.unsynced.len()).filter(|index| file.unsynced[*index].touches(unit));
            let versions = writes.map(Some).chain([None]);
            let allowed =
                versions.filter(|version| is_allowed(file, system, length, unit, *version));
            let units: Vec<_> =
                allowed.map(|version| unit_bytes(file, system, length, unit, version)).collect();
            partial = partial
                .iter()
                .flat_map(|head| units.iter().map(|it| [&head[..], it].concat()))
                .collect();
        }
        contents.extend(partial);
    }
    contents
}

/// `version` is the index of a write, or `None` for the synced content.
fn is_allowed(
    file: &File,
    system: FileSystem,
    length: Length,
    unit: usize,
    version: Option<usize>,
) -> bool {
    let unit_end = (unit + 1) * UNIT;
    if length.is_partial && unit_end == length.bytes && version < Some(length.followed - 1) {
        return false; // D2
    }
    let Some(index) = version.filter(|index| length.followed <= *index) else { return true };
    if file.unsynced[length.followed..index].iter().any(|change| change.truncates_before(unit_end))
    {
        return false; // D3
    }
    // S2
    system != FileSystem::Simple || unit_end.min(file.unsynced[index].content.len()) <= length.bytes
}

fn unit_bytes(
    file: &File,
    system: FileSystem,
    length: Length,
    unit: usize,
    version: Option<usize>,
) -> Vec<u8> {
    let content = version.map_or(&file.synced, |index| &file.unsynced[index].content);
    let later = file.unsynced[..length.followed].iter().skip(version.map_or(0, |index| index + 1));
    let byte = |offset: usize| {
        let mut byte = content.get(offset).copied().unwrap_or(0);
        for change in later.clone() {
            let appends = change.old_length <= offset
                && change.written.as_ref().is_some_and(|it| it.contains(&offset));
            if change.content.len() <= offset {
                byte = 0; // D3
            } else if appends && system == FileSystem::Posix {
                byte = NOISE; // D4 and P3
            }
        }
        byte
    };
    (unit * UNIT..length.bytes.min((unit + 1) * UNIT)).map(byte).collect()
}

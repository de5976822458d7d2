//! The files that a program sees: a private layer above those of the machine.
//!
//! ```text
//!   a path ──▶ its private entry ──none──▶ hidden? ──no──▶ the machine's entry
//!   a change of the machine's entry ──▶ a private copy        its removal ──▶ hidden
//! ```
//!
//! The private layer is a real folder, which has the node's folder too. A directory that is in both layers
//! is the machine's, with the entries of both. Only a shared folder takes changes.
//!
//! Every path here is absolute, and has no links and no dots; `calls::locations` resolves those. This
//! guards against accidents, and confines no program.

use crate::{
    base::table::Set, engine::api::tracer::KernelModel,
    linux::support::temporary_folder::remove_tree,
};
use rustix::fs::{CWD, Mode, mknodat};
use std::{
    fs::{self, FileType, Metadata},
    io::{self, ErrorKind},
    os::unix::fs::{MetadataExt as _, symlink},
    path::{Component, Path, PathBuf},
};

/// The parent of the node's folder.
const HOME: &str = "/splitbrain";
/// Version 6 had real paths of this length, and some programs write theirs into their files.
const HOME_OF_VERSION_6: &str = "/dev/shm/splitbrain-00000000/00000000";
const SHARED_MEMORY: &str = "/dev/shm";
/// Their listings lack the machine's entries, which other processes change all the time.
const TEMPORARY_FOLDERS: [&str; 3] = ["/tmp", "/var/tmp", SHARED_MEMORY];
/// A power failure clears them.
const MEMORY_FOLDERS: [&str; 2] = [SHARED_MEMORY, "/run"];

/// Where an entry is, or would be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layer {
    Private,
    /// Linux must not change it.
    Machine,
    /// Below a folder of `--share`.
    Shared,
    /// A file that the tracer has written, an entry of a traced process, or an open file without a name.
    Supplied,
    /// A setting of the machine's kernel, or an open file of the machine that the program has removed.
    ReadOnly,
}

/// The result of looking up one path.
pub(super) struct Found {
    pub(super) real: PathBuf,
    pub(super) layer: Layer,
    /// `None` if it does not exist.
    pub(super) kind: Option<FileType>,
    /// Whether the private layer has it. Otherwise that has nothing below it either.
    pub(super) has_private_entry: bool,
}

pub(super) struct Paths {
    /// The real folder that has each private path below it, without links.
    root: PathBuf,
    home: &'static Path,
    shared: Vec<PathBuf>,
    /// The machine's entries that the program has removed or replaced, with all below them.
    hidden: Set<PathBuf>,
}

/// Returns an absolute path without `.` and `..`, as if it had no links.
pub(super) fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => _ = normal.pop(),
            other => normal.push(other),
        }
    }
    normal
}

pub(super) fn is_temporary_folder(path: &Path) -> bool {
    TEMPORARY_FOLDERS.iter().any(|folder| path == Path::new(folder))
}

/// Returns whether a kill keeps a path, and a power failure clears it.
pub(super) fn is_in_memory(path: &Path) -> bool {
    MEMORY_FOLDERS.iter().any(|folder| path.starts_with(folder))
}

/// Returns `None` for an entry that does not exist.
fn kind_of(real: &Path) -> io::Result<Option<FileType>> {
    match real.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(|metadata| Some(metadata.file_type())),
    }
}

impl Paths {
    /// The shared folders must have no links.
    pub(super) fn create(root: &Path, shared: &[PathBuf], model: KernelModel) -> io::Result<Self> {
        let home = Path::new(if model == KernelModel::Version6 { HOME_OF_VERSION_6 } else { HOME });
        let paths =
            Self { root: root.canonicalize()?, home, shared: shared.to_vec(), hidden: Set::new() };
        paths.create_fixed_folders()?;
        Ok(paths)
    }

    fn fixed_folders(&self) -> impl Iterator<Item = &Path> {
        TEMPORARY_FOLDERS.map(Path::new).into_iter().chain([self.home])
    }

    fn create_fixed_folders(&self) -> io::Result<()> {
        self.fixed_folders().try_for_each(|folder| fs::create_dir_all(self.private(folder)))
    }

    /// Returns whether every run has this directory, so that no program can remove it.
    pub(super) fn is_fixed(&self, path: &Path) -> bool {
        self.fixed_folders().any(|folder| folder.starts_with(path))
    }

    /// Returns the node's folder, as the program sees it.
    pub(super) fn data(&self) -> PathBuf {
        self.home.join("data")
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Undoes the program's changes of the folders that are in memory.
    pub(super) fn clear_memory(&mut self) -> io::Result<()> {
        for folder in MEMORY_FOLDERS {
            remove_tree(&self.private(Path::new(folder)))?;
        }
        self.hidden.retain(|path| !is_in_memory(path));
        self.create_fixed_folders()
    }

    /// Returns whether a real path is in the run's `/dev/shm`. Version 6 has no such file system.
    pub(super) fn is_in_shared_memory(&self, real: &Path) -> bool {
        self.home == Path::new(HOME) && real.starts_with(self.private(Path::new(SHARED_MEMORY)))
    }

    /// Returns the place of a path in the private layer.
    pub(super) fn private(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").expect("the path is absolute"))
    }

    /// Returns the path by which the program knows a real one.
    pub(super) fn seen(&self, real: &Path) -> PathBuf {
        match real.strip_prefix(&self.root) {
            Ok(rest) => normalize(&Path::new("/").join(rest)),
            Err(_) => real.to_owned(),
        }
    }

    pub(super) fn is_shared(&self, path: &Path) -> bool {
        self.shared.iter().any(|folder| path.starts_with(folder))
    }

    pub(super) fn is_hidden(&self, path: &Path) -> bool {
        !self.hidden.is_empty() && path.ancestors().any(|ancestor| self.hidden.contains(ancestor))
    }

    pub(super) fn hidden(&self) -> Vec<PathBuf> {
        self.hidden.iter().cloned().collect()
    }

    /// Looks a path up. `may_be_private` is `false` if its directory has no private entry.
    pub(super) fn find(&self, path: &Path, may_be_private: bool) -> io::Result<Found> {
        let own = if may_be_private { kind_of(&self.private(path))? } else { None };
        let has_private_entry = own.is_some();
        let private = || Found {
            real: self.private(path),
            layer: Layer::Private,
            kind: own,
            has_private_entry,
        };
        let is_shared = self.is_shared(path);
        if own.is_some_and(|kind| !kind.is_dir())
            || may_be_private && is_temporary_folder(path) && !is_shared
            || may_be_private && path.starts_with(self.home)
            || self.is_hidden(path)
        {
            return Ok(private());
        }
        let kind = match kind_of(path) {
            Ok(Some(kind)) if kind.is_dir() => Some(kind),
            _ if has_private_entry => return Ok(private()),
            other => other?,
        };
        let layer = if is_shared { Layer::Shared } else { Layer::Machine };
        Ok(Found { real: path.to_owned(), layer, kind, has_private_entry })
    }

    /// Creates the private directories above a path, and returns its private place.
    pub(super) fn make_room(&self, path: &Path) -> io::Result<PathBuf> {
        let private = self.private(path);
        fs::create_dir_all(private.parent().expect("the root has a parent"))?;
        Ok(private)
    }

    /// Copies an entry of the machine into the private layer, but not the entries of a directory.
    pub(super) fn copy(&self, path: &Path, original: &Metadata) -> io::Result<PathBuf> {
        let private = self.make_room(path)?;
        if original.is_dir() {
            fs::create_dir_all(&private)?;
        } else if original.is_file() {
            fs::copy(path, &private).inspect_err(|_| _ = fs::remove_file(&private))?;
        } else if original.is_symlink() {
            symlink(fs::read_link(path)?, &private)?;
        } else {
            let kind = rustix::fs::FileType::from_raw_mode(original.mode());
            mknodat(CWD, &private, kind, Mode::from_raw_mode(original.mode()), original.rdev())?;
        }
        Ok(private)
    }

    /// Keeps the machine's entry at a path, if it has one, from showing through.
    pub(super) fn hide(&mut self, path: &Path) -> io::Result<()> {
        if !path.starts_with(self.home) && !self.is_hidden(path) && path.symlink_metadata().is_ok()
        {
            self.make_room(path)?;
            self.hidden.insert(path.to_owned());
        }
        Ok(())
    }

    /// Returns whether the program sees no entry in a directory of the machine.
    pub(super) fn is_empty_directory(&self, path: &Path) -> io::Result<bool> {
        for entry in fs::read_dir(path)? {
            if !self.is_hidden(&entry?.path()) {
                return Ok(false);
            }
        }
        Ok(self.private_entries(path)?.is_empty())
    }

    /// Lists the private entries of a directory.
    pub(super) fn private_entries(&self, directory: &Path) -> io::Result<Vec<fs::DirEntry>> {
        match fs::read_dir(self.private(directory)) {
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                Ok(Vec::new())
            }
            entries => entries?.collect(),
        }
    }
}

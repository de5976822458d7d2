//! The paths that a program sees, and the real ones behind them.
//!
//! ```text
//!   /splitbrain/data          the node's folder       ──▶ below the run's private root
//!   /tmp · /var/tmp · /dev/shm   a new name           ──▶ there too
//!                             a name of the machine   ──▶ itself, as does every other path
//! ```
//!
//! This makes runs equal, and keeps them apart. It confines no program.

use crate::{
    base::table::Set, engine::api::tracer::KernelModel,
    linux::support::temporary_folder::remove_tree,
};
use std::{
    fs, io,
    path::{Component, Path, PathBuf},
};

/// The parent of the node's folder.
const HOME: &str = "/splitbrain";
/// Version 6 had real paths of this length, and some programs write theirs into their files.
const HOME_OF_VERSION_6: &str = "/dev/shm/splitbrain-00000000/00000000";
pub(super) const SHARED_MEMORY: &str = "/dev/shm";
const SHARED_FOLDERS: [&str; 3] = ["/tmp", "/var/tmp", SHARED_MEMORY];

pub(super) struct Paths {
    /// The real folder that has each private path below it, without links.
    root: PathBuf,
    home: &'static Path,
    /// The names that Unix sockets have got in the machine's folders.
    sockets: Set<PathBuf>,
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

impl Paths {
    pub(super) fn create(root: &Path, model: KernelModel) -> io::Result<Self> {
        let home = Path::new(if model == KernelModel::Version6 { HOME_OF_VERSION_6 } else { HOME });
        let paths = Self { root: root.canonicalize()?, home, sockets: Set::new() };
        for folder in SHARED_FOLDERS.map(Path::new).into_iter().chain([home]) {
            fs::create_dir_all(paths.private(folder))?;
        }
        Ok(paths)
    }

    /// Returns the node's folder, as the program sees it.
    pub(super) fn data(&self) -> PathBuf {
        self.home.join("data")
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    pub(super) fn empty_shared_memory(&self) -> io::Result<()> {
        let folder = self.private(Path::new(SHARED_MEMORY));
        remove_tree(&folder)?;
        fs::create_dir(folder)
    }

    /// Returns whether a real path is in the run's `/dev/shm`. Version 6 has no such file system.
    pub(super) fn is_in_shared_memory(&self, real: &Path) -> bool {
        self.home == Path::new(HOME) && real.starts_with(self.private(Path::new(SHARED_MEMORY)))
    }

    /// Returns the place below the private root for an absolute path.
    pub(super) fn private(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").expect("the path is absolute"))
    }

    /// Returns the real place of a normalized path, unless that is the path itself.
    pub(super) fn moved(&self, path: &Path) -> Option<PathBuf> {
        if path.starts_with(self.home) || self.sockets.contains(path) {
            return Some(self.private(path));
        }
        let folder = Path::new(SHARED_FOLDERS.iter().find(|folder| path.starts_with(folder))?);
        let entry = path.ancestors().find(|ancestor| ancestor.parent() == Some(folder));
        let is_machines = entry.is_some_and(|entry| {
            entry.symlink_metadata().is_ok() && self.private(entry).symlink_metadata().is_err()
        });
        (!is_machines).then(|| self.private(path))
    }

    /// Returns the path by which the program knows a real one.
    pub(super) fn seen(&self, real: &Path) -> PathBuf {
        match real.strip_prefix(&self.root) {
            Ok(rest) => normalize(&Path::new("/").join(rest)),
            Err(_) => real.to_owned(),
        }
    }

    /// Makes the name of a Unix socket private, so that parallel runs do not share it.
    pub(super) fn add_socket(&mut self, path: &Path) -> io::Result<PathBuf> {
        let private = self.private(path);
        fs::create_dir_all(private.parent().expect("it is below the root"))?;
        self.sockets.insert(path.to_owned());
        Ok(private)
    }
}

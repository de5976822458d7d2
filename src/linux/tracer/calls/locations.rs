//! Finds the real file that a path in a call means, and points the call there.
//!
//! ```text
//!   the path as written ──▶ absolute, as the program sees it ──▶ private, supplied, or the machine's
//! ```

use super::prelude::*;
use crate::linux::tracer::{descriptors::link, paths::normalize, tracees::Arguments};
use std::{
    fs,
    os::unix::ffi::OsStrExt as _,
    path::{Component, Path, PathBuf},
};

/// A path among the arguments of a call.
#[derive(Clone, Copy)]
pub(super) struct PathArgument {
    /// The descriptor at which a relative path starts.
    pub(super) base: u64,
    pub(super) index: usize,
}

pub(super) struct Location {
    /// Absolute, and without `.` and `..`.
    pub(super) seen: PathBuf,
    /// Absolute, and valid for the tracer too.
    pub(super) real: PathBuf,
    /// Whether Linux would find another file at the path as written.
    is_moved: bool,
    /// The argument that has the path.
    index: usize,
}

impl Location {
    /// Returns the real path without links and dots in its directories, or `None` if one of those
    /// does not exist.
    pub(super) fn target(&self) -> Option<PathBuf> {
        match (self.real.parent(), self.real.file_name()) {
            (Some(parent), Some(name)) => Some(parent.canonicalize().ok()?.join(name)),
            _ => self.real.canonicalize().ok(),
        }
    }

    /// Returns the location of another file, for the same argument.
    pub(super) fn replaced_by(&self, real: PathBuf) -> Self {
        Self { seen: self.seen.clone(), real, is_moved: true, index: self.index }
    }
}

impl Call<'_, '_> {
    /// Returns whether a path is null or empty, so that the call means its descriptor.
    pub(super) fn is_empty(&self, path: PathArgument) -> Result<bool, Errno> {
        let address = self.arguments[path.index];
        Ok(address == 0 || self.memory.read(address, 1)? == [0])
    }

    /// Returns the link in `/proc` to a descriptor or to the current folder.
    pub(super) fn base_link(&self, base: u64) -> PathBuf {
        match base as c_int {
            libc::AT_FDCWD => format!("/proc/{}/cwd", self.memory.0).into(),
            descriptor => link(self.memory.0, descriptor),
        }
    }

    pub(super) fn locate(&mut self, path: PathArgument) -> Result<Location, Failure> {
        let written = self.memory.read_path(self.arguments[path.index])?;
        Ok(Location { index: path.index, ..self.resolve(path.base, &written)? })
    }

    pub(super) fn resolve(&mut self, base: u64, written: &Path) -> Result<Location, Failure> {
        if written.as_os_str().is_empty() {
            return Err(Errno::ENOENT.into());
        }
        let (direct, absolute) = if written.is_absolute() {
            (written.to_owned(), written.to_owned())
        } else {
            let folder = fs::read_link(self.base_link(base)).map_err(|_| Errno::EBADF)?;
            if !folder.is_absolute() {
                return Err(Errno::ENOTDIR.into());
            }
            (folder.join(written), self.seen(&folder).join(written))
        };

        let seen = normalize(&absolute);
        if seen.to_str().is_none() && seen.starts_with(self.files.paths.data()) {
            self.refuse("names of files that are not UTF-8", Errno::EILSEQ)?;
        }
        let moved = self.supplied(&seen)?.or_else(|| self.files.paths.moved(&seen));
        let moved = moved.or_else(|| self.leaves_private_folder(&absolute).then(|| seen.clone()));
        Ok(match moved.filter(|real| *real != normalize(&direct) || written.is_absolute()) {
            Some(mut real) => {
                if written.as_os_str().as_bytes().ends_with(b"/") {
                    real.push("");
                }
                Location { seen, real, is_moved: true, index: 0 }
            }
            None => Location { seen, real: direct, is_moved: false, index: 0 },
        })
    }

    /// Returns whether a path has a `..` that Linux would apply to another folder than the program means.
    fn leaves_private_folder(&self, absolute: &Path) -> bool {
        let is_parent = |component: &Component<'_>| *component == Component::ParentDir;
        let start = || absolute.components().take_while(|it| !is_parent(it)).collect::<PathBuf>();
        absolute.components().any(|it| is_parent(&it)) && self.files.paths.moved(&start()).is_some()
    }

    /// Returns the path by which the program knows a real one.
    pub(super) fn seen(&self, real: &Path) -> PathBuf {
        if real.starts_with("/proc") {
            self.with_virtual_ids(real)
        } else {
            self.files.paths.seen(real)
        }
    }

    /// Returns the call's arguments with the real paths of these locations.
    pub(super) fn redirect(&mut self, locations: &[&Location]) -> Result<Arguments, Errno> {
        let mut arguments = self.arguments;
        let places = (SCRATCH.start..).step_by(libc::PATH_MAX as usize);
        for (location, address) in locations.iter().zip(places).filter(|(it, _)| it.is_moved) {
            let bytes = location.real.as_os_str().as_bytes();
            if libc::PATH_MAX as usize <= bytes.len() {
                return Err(Errno::ENAMETOOLONG);
            }
            self.memory.write(address, &[bytes, &[0]].concat())?;
            arguments[location.index] = address;
        }
        Ok(arguments)
    }

    /// Runs the call on these locations. An error is its negated number.
    pub(super) fn run_at(&mut self, locations: &[&Location]) -> Result<i64, Failure> {
        let arguments = self.redirect(locations)?;
        Ok(self.run_changed(arguments)?)
    }

    /// Leaves a call with one path to Linux.
    pub(super) fn pass_at(&mut self, path: PathArgument) -> Served {
        if self.is_empty(path)? {
            return Ok(Reply::Pass);
        }
        let location = self.locate(path)?;
        self.pass_to(&location)
    }

    pub(super) fn pass_to(&mut self, location: &Location) -> Served {
        if location.is_moved { value(self.run_at(&[location])?) } else { Ok(Reply::Pass) }
    }
}

//! Finds the real file that a path in a call means, and points the call there.
//!
//! ```text
//!   the path as written ──name by name, through its links──▶ private, supplied, or the machine's
//!   a call that changes the entry ──▶ `make_changeable` ──▶ never the machine's
//! ```
//!
//! The tracer follows the links itself, because Linux would not find the private entries behind them.

use super::prelude::*;
use crate::engine::api::host_tracer::ASSERTIONS_FOLDER;
use crate::linux::tracer::{
    descriptors::link,
    inodes::FileKey,
    paths::{Found, Layer, is_temporary_folder, normalize},
    tracees::Arguments,
};
use std::{
    ffi::{OsStr, OsString},
    fs::{self, FileType},
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{Path, PathBuf},
};

/// Linux follows no more links in one path.
const LINKS_MAX: u32 = 40;
/// The tracer decides what exists below these.
const VIRTUAL_PATHS: [&str; 7] =
    ["/proc", "/sys", "/dev/fd", "/dev/stdin", "/dev/stdout", "/dev/stderr", ASSERTIONS_FOLDER];
/// The names there, besides the entries of `fd`, that lead to an open file.
const OPEN_FILE_LINKS: [&str; 6] = ["cwd", "root", "exe", "stdin", "stdout", "stderr"];

/// A path among the arguments of a call.
#[derive(Clone, Copy)]
pub(super) struct PathArgument {
    /// The descriptor at which a relative path starts.
    pub(super) base: Fd,
    pub(super) index: usize,
}

/// What a call does with a symbolic link at the end of its path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LastLink {
    Followed,
    /// It is followed only if a slash ends the path.
    Unfollowed,
    /// The call creates, removes or renames the entry itself.
    Entry,
}

impl LastLink {
    /// Decodes the flag `AT_SYMLINK_NOFOLLOW`.
    pub(super) fn of_flags(flags: c_int) -> Self {
        if flags & libc::AT_SYMLINK_NOFOLLOW == 0 { Self::Followed } else { Self::Unfollowed }
    }
}

/// How a path ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Name,
    Slash,
    /// With `.` or `..`.
    Dots,
}

/// An entry whose directory exists.
#[derive(Clone)]
pub(super) struct Location {
    /// Absolute, and without links and dots.
    pub(super) seen: PathBuf,
    /// Absolute, and valid for the tracer too.
    pub(super) real: PathBuf,
    pub(super) layer: Layer,
    /// `None` if the entry does not exist.
    pub(super) kind: Option<FileType>,
    pub(super) ending: Ending,
    /// Whether Linux would find another file at the path as written.
    is_moved: bool,
    /// The argument that has the path.
    index: usize,
}

impl Location {
    /// Returns the location of another file, for the same argument.
    pub(super) fn replaced_by(self, real: PathBuf, layer: Layer) -> Self {
        Self { real, layer, is_moved: true, ..self }
    }

    pub(super) fn is_directory(&self) -> bool {
        self.kind.is_some_and(|kind| kind.is_dir())
    }
}

/// The state of the resolution of a path.
struct Walk {
    seen: PathBuf,
    /// The real path that Linux would have reached.
    direct: PathBuf,
    /// The names that remain, the next one last.
    names: Vec<OsString>,
    has_final_slash: bool,
    may_be_private: bool,
    is_moved: bool,
    links: u32,
}

/// What one name of a path leads to.
enum Step {
    Entry(Found),
    /// The target of a link that is followed.
    Link(PathBuf),
}

impl Walk {
    /// Continues with the names of a path, from the current directory unless it is absolute.
    fn insert(&mut self, path: &Path) {
        let bytes = path.as_os_str().as_bytes();
        self.has_final_slash |= self.names.is_empty() && bytes.ends_with(b"/");
        let names = bytes.rsplit(|byte| *byte == b'/').filter(|name| !name.is_empty());
        self.names.extend(names.map(|name| OsStr::from_bytes(name).to_owned()));
        if path.is_absolute() {
            self.seen = PathBuf::from("/");
            self.direct = PathBuf::from("/");
        }
        if self.names.is_empty() {
            self.names.push(".".into());
        }
        self.may_be_private = true;
    }

    fn enter(&mut self, name: &OsStr) {
        if name == ".." {
            self.seen.pop();
            self.direct.pop();
            self.may_be_private = true;
        } else if name != "." {
            self.seen.push(name);
            self.direct.push(name);
        }
    }

    fn follow(&mut self, target: &Path) -> Result<(), Errno> {
        self.links += 1;
        if LINKS_MAX < self.links {
            return Err(Errno::ELOOP);
        }
        self.enter(OsStr::new(".."));
        self.insert(target);
        Ok(())
    }

    /// Notes where the current entry really is.
    fn note_place(&mut self, real: &Path) {
        // Linux passes through the machine's temporary folder to the machine's entries.
        let is_on_the_way =
            !self.names.is_empty() && self.direct == self.seen && is_temporary_folder(&self.seen);
        self.is_moved |= real != self.direct && !is_on_the_way;
    }

    fn is_at_open_file_link(&self) -> bool {
        OPEN_FILE_LINKS.iter().any(|name| self.seen.ends_with(name))
            || self.seen.parent().is_some_and(|parent| parent.ends_with("fd"))
    }
}

impl Call<'_, '_> {
    /// Returns whether a path is null or empty, so that the call means its descriptor.
    pub(super) fn is_empty(&self, path: PathArgument) -> Result<bool, Errno> {
        let address: Pointer<u8> = self.argument(path.index);
        Ok(address.is_null() || self.memory.read(address, 1)? == [0])
    }

    /// Returns the link in `/proc` to a descriptor or to the current folder.
    pub(super) fn base_link(&self, base: Fd) -> PathBuf {
        match base {
            Fd::HERE => format!("/proc/{}/cwd", self.memory.0).into(),
            descriptor => link(self.memory.0, descriptor),
        }
    }

    /// Returns the real directory at which a relative path starts.
    fn base_directory(&self, base: Fd) -> Result<PathBuf, Errno> {
        let directory = fs::read_link(self.base_link(base)).map_err(|_| Errno::EBADF)?;
        if directory.is_absolute() { Ok(directory) } else { Err(Errno::ENOTDIR) }
    }

    /// Makes a path absolute, as if it had no links.
    pub(super) fn absolute(&self, written: &Path) -> Result<PathBuf, Errno> {
        Ok(normalize(&self.seen(&self.base_directory(Fd::HERE)?).join(written)))
    }

    pub(super) fn locate(
        &mut self,
        path: PathArgument,
        last: LastLink,
    ) -> Result<Location, Failure> {
        let written = self.memory.read_path(self.arguments[path.index])?;
        Ok(Location { index: path.index, ..self.resolve(path.base, &written, last)? })
    }

    /// Like `locate`, for a call that learns whether the entry exists.
    pub(super) fn look_up(
        &mut self,
        path: PathArgument,
        last: LastLink,
    ) -> Result<Location, Failure> {
        let location = self.locate(path, last)?;
        if location.kind.is_some() {
            self.files.check_name(&location.seen)?;
        }
        Ok(location)
    }

    /// Fails if a directory on the way does not exist.
    pub(super) fn resolve(
        &mut self,
        base: Fd,
        written: &Path,
        last: LastLink,
    ) -> Result<Location, Failure> {
        let mut walk = self.begin_walk(base, written)?;
        loop {
            let name = walk.names.pop().expect("the last name ends the walk");
            walk.enter(&name);
            let is_last = walk.names.is_empty();
            let wants_directory = !is_last || walk.has_final_slash && last != LastLink::Entry;
            let follows = wants_directory || last == LastLink::Followed;
            let found = match self.take_step(&mut walk, follows)? {
                Some(Step::Entry(found)) => found,
                Some(Step::Link(target)) => {
                    walk.follow(&target)?;
                    continue;
                }
                None => continue,
            };
            match found.kind {
                Some(kind) if wants_directory && !kind.is_dir() => {
                    return Err(Errno::ENOTDIR.into());
                }
                _ if is_last => return self.end_walk(walk, &name, found),
                Some(_) => walk.may_be_private = found.has_private_entry,
                None => return Err(Errno::ENOENT.into()),
            }
        }
    }

    fn begin_walk(&self, base: Fd, written: &Path) -> Result<Walk, Errno> {
        if written.as_os_str().is_empty() {
            return Err(Errno::ENOENT);
        }
        let direct = if written.is_absolute() { "/".into() } else { self.base_directory(base)? };
        let mut walk = Walk {
            seen: self.seen(&direct),
            direct,
            names: Vec::new(),
            has_final_slash: false,
            may_be_private: true,
            is_moved: false,
            links: 0,
        };
        walk.insert(written);
        // The directory may have been removed, and then has only its parent.
        if written.is_relative() && !written.starts_with("..") {
            walk.names.push(".".into());
        }
        Ok(walk)
    }

    fn end_walk(&mut self, walk: Walk, name: &OsStr, found: Found) -> Result<Location, Failure> {
        let Walk { seen, has_final_slash, is_moved, .. } = walk;
        if seen.to_str().is_none() && seen.starts_with(self.files.paths.data()) {
            self.refuse("names of files that are not UTF-8", Errno::EILSEQ)?;
        }
        let ending = match has_final_slash {
            _ if name == "." || name == ".." => Ending::Dots,
            true => Ending::Slash,
            false => Ending::Name,
        };
        let Found { real, layer, kind, .. } = found;
        Ok(Location { seen, real, layer, kind, ending, is_moved, index: 0 })
    }

    /// Looks up the current path of a walk. Returns `None` for a virtual directory on the way.
    fn take_step(&mut self, walk: &mut Walk, follows: bool) -> Result<Option<Step>, Failure> {
        let is_last = walk.names.is_empty();
        let is_virtual = VIRTUAL_PATHS.iter().any(|path| walk.seen.starts_with(path));
        let is_open_file_link = is_virtual && walk.is_at_open_file_link();
        if is_virtual && !is_last && !is_open_file_link {
            return Ok(None);
        }
        let supplied = if is_last || is_virtual { self.supplied(&walk.seen)? } else { None };
        let (real, layer) = match supplied {
            Some(real) => (real, Layer::Supplied),
            None if is_virtual => (walk.seen.clone(), Layer::ReadOnly),
            None => return self.find_entry(walk, follows).map(Some),
        };
        walk.note_place(&real);
        let metadata = if follows { real.metadata() } else { real.symlink_metadata() }.ok();
        let kind = metadata.as_ref().map(fs::Metadata::file_type);
        let mut found = Found { real, layer, kind, has_private_entry: false };
        if let Some(metadata) = metadata.filter(|_| is_open_file_link && follows) {
            let target = fs::read_link(&found.real).map_err(for_program)?;
            if self.files.is_on_machine(&target, &metadata) && self.files.paths.is_hidden(&target) {
                found.layer = Layer::ReadOnly;
            } else if self.files.is_on_machine(&target, &metadata)
                || self.is_private_name_of(&target, &metadata)
            {
                walk.is_moved = true;
                return Ok(Some(Step::Link(self.seen(&target))));
            } else if !is_last {
                return Err(if metadata.is_dir() { Errno::ENOENT } else { Errno::ENOTDIR }.into());
            }
        }
        Ok(Some(Step::Entry(found)))
    }

    fn find_entry(&self, walk: &mut Walk, follows: bool) -> Result<Step, Failure> {
        let found = self.files.paths.find(&walk.seen, walk.may_be_private).map_err(for_program)?;
        walk.note_place(&found.real);
        if follows && found.kind.is_some_and(|kind| kind.is_symlink()) {
            return Ok(Step::Link(fs::read_link(&found.real).map_err(for_program)?));
        }
        Ok(Step::Entry(found))
    }

    fn is_private_name_of(&self, real: &Path, file: &fs::Metadata) -> bool {
        0 < file.nlink()
            && real.starts_with(self.files.paths.root())
            && real.symlink_metadata().is_ok_and(|it| FileKey::of(&it) == FileKey::of(file))
    }

    /// Returns a location at which Linux may create or change the entry.
    pub(super) fn make_changeable(&mut self, location: Location) -> Result<Location, Failure> {
        match location.layer {
            Layer::Private | Layer::Shared | Layer::Supplied => Ok(location),
            Layer::ReadOnly => Err(Errno::EACCES.into()),
            Layer::Machine => {
                let real = self.files.make_private(&location.seen).map_err(for_program)?;
                Ok(location.replaced_by(real, Layer::Private))
            }
        }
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
            let end: &[u8] = if location.ending == Ending::Slash { b"/\0" } else { b"\0" };
            let bytes = [location.real.as_os_str().as_bytes(), end].concat();
            if (libc::PATH_MAX as usize) < bytes.len() {
                return Err(Errno::ENAMETOOLONG);
            }
            self.memory.write(address, &bytes)?;
            arguments[location.index] = address;
        }
        Ok(arguments)
    }

    /// Runs the call on these locations. An error is its negated number.
    pub(super) fn run_at(&mut self, locations: &[&Location]) -> Result<i64, Failure> {
        let arguments = self.redirect(locations)?;
        Ok(self.run_changed(arguments)?)
    }

    /// Runs a call that changes the entries at these locations.
    pub(super) fn run_change_at(&mut self, locations: &[&Location]) -> Result<i64, Failure> {
        let is_protected = |it: &&Location| matches!(it.layer, Layer::Machine | Layer::ReadOnly);
        assert!(!locations.iter().any(is_protected), "Linux changes no file of the machine");
        self.run_at(locations)
    }

    /// Leaves a call to Linux that has one path, and changes no file.
    pub(super) fn pass_at(&mut self, path: PathArgument, last: LastLink) -> Served {
        if self.is_empty(path)? {
            return Ok(Reply::Pass);
        }
        let location = self.look_up(path, last)?;
        self.pass_to(&location)
    }

    pub(super) fn pass_to(&mut self, location: &Location) -> Served {
        if location.is_moved { value(self.run_at(&[location])?) } else { Ok(Reply::Pass) }
    }

    /// Locates a program. It keeps the name of a final link if Linux can follow that, since a script
    /// may act on its name.
    pub(super) fn locate_program(&mut self, path: PathArgument) -> Result<Location, Failure> {
        let program = self.locate(path, LastLink::Followed)?;
        if !program.is_moved {
            return Ok(program);
        }
        let named = self.locate(path, LastLink::Unfollowed)?;
        let is_same = named.real.canonicalize().is_ok_and(|real| real == program.real);
        Ok(if is_same { named } else { program })
    }
}

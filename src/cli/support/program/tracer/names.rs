//! The calls that create, rename and remove files and directories.
//!
//! ```text
//!   a creation            the simulated disk first, since it may be full
//!   a rename, a removal   the real call first, since it may fail for many reasons
//! ```

use super::{
    calls::{Calls, Served},
    stop::Stop,
};
use crate::engine::api::tracer::FileCall;
use nix::{
    errno::Errno,
    libc::{self, c_int},
};
use std::path::{Path, PathBuf};

const RANDOM_DEVICES: [&str; 2] = ["/dev/random", "/dev/urandom"];

impl Calls<'_, '_> {
    /// `path_argument` is the index of the argument that has the path.
    pub(super) fn open(
        &mut self,
        stop: &Stop,
        base: u64,
        path_argument: usize,
        flags: c_int,
    ) -> Served {
        let address = stop.arguments()[path_argument];
        if flags & (libc::O_CREAT | libc::O_TRUNC) == 0 {
            let path = stop.read_path(address)?;
            if RANDOM_DEVICES.iter().any(|device| path == Path::new(device)) {
                let stand_in = self.folder.private_path("random");
                self.environment.open_random(stop, path_argument, &stand_in, self.tracees)?;
            }
            return Ok(());
        }

        let Some(target) = stop.resolve(base, address)? else { return Ok(()) };
        if let Some(path) = self.new_name(&target).filter(|_| flags & libc::O_CREAT != 0) {
            self.record(FileCall::Create(path))?;
            self.tracees.run_recorded(stop)?;
        } else if let Some((path, 1..)) = self.folder.traced_file(&target)
            && flags & libc::O_TRUNC != 0
            && self.tracees.run(stop)? >= 0
        {
            self.record(FileCall::SetLength { path, length: 0 })?;
        }
        Ok(())
    }

    pub(super) fn make_directory(&mut self, stop: &Stop, target: Option<PathBuf>) -> Served {
        if let Some(path) = target.and_then(|target| self.new_name(&target)) {
            self.record(FileCall::MakeDirectory(path))?;
            self.tracees.run_recorded(stop)?;
        }
        Ok(())
    }

    /// Returns the name in the folder that creating `target` would add.
    fn new_name(&self, target: &Path) -> Option<String> {
        let is_new =
            || target.symlink_metadata().is_err() && target.parent().is_some_and(Path::is_dir);
        self.folder.name_of(target).filter(|_| is_new())
    }

    pub(super) fn remove(&mut self, stop: &Stop, target: Option<PathBuf>) -> Served {
        let Some(target) = target else { return Ok(()) };
        if target == self.folder.root() {
            return self.refuse("the removal of the folder itself", Errno::EBUSY);
        }
        if let Some(path) = self.folder.name_of(&target).filter(|path| self.folder.has(path)) {
            self.folder.trace_maps(self.disk)?;
            if self.tracees.run(stop)? == 0 {
                self.record(FileCall::Remove(path))?;
            }
        }
        Ok(())
    }

    pub(super) fn rename(
        &mut self,
        stop: &Stop,
        targets: [Option<PathBuf>; 2],
        flags: u32,
    ) -> Served {
        let [Some(from), Some(to)] = targets else { return Ok(()) };
        if [&from, &to].contains(&&self.folder.root().to_owned()) {
            return self.refuse("a rename of the folder itself", Errno::EBUSY);
        }
        let (from, to) = match (self.folder.name_of(&from), self.folder.name_of(&to)) {
            (None, None) => return Ok(()),
            (Some(from), Some(to)) => (from, to),
            // The folder acts as a file system of its own.
            _ => return self.refuse("a rename into or out of the folder", Errno::EXDEV),
        };
        if flags & !libc::RENAME_NOREPLACE != 0 {
            return self.refuse("`RENAME_EXCHANGE`", Errno::EINVAL);
        }
        self.folder.trace_maps(self.disk)?;
        if self.folder.has(&from) && self.tracees.run(stop)? == 0 {
            self.record(FileCall::Rename { from, to })?;
        }
        Ok(())
    }
}

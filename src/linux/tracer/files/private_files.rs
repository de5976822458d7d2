//! Copies the private layer, without the node's folder, to memory and back.
//!
//! ```text
//!   a preparation's entries ──▶ every run        those with which a boot starts ──▶ `--export files`
//! ```
//!
//! Limits: sockets are left out, and the names of one file become separate files.

use super::Files;
use crate::{
    base::order::Order as _,
    engine::api::private_files::{PrivateContent, PrivateEntry, PrivateFiles},
    linux::tracer::inodes::FileKey,
};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _, symlink},
    path::{Path, PathBuf},
};

impl Files {
    /// Omits the files that cannot be read, and those beyond `bytes_max` in all.
    pub(in crate::linux::tracer) fn save_private_files(
        &self,
        mut bytes_max: u64,
    ) -> io::Result<PrivateFiles> {
        let mut saved = PrivateFiles { hidden: self.paths.hidden(), ..PrivateFiles::default() };
        let mut paths = vec![PathBuf::from("/")];
        while let Some(path) = paths.pop() {
            let real = self.paths.private(&path);
            let metadata = real.symlink_metadata()?;
            let kind = metadata.file_type();
            let content = if path == self.paths.data() || kind.is_socket() {
                continue;
            } else if kind.is_dir() {
                self.list_backwards(&path).map(|children| {
                    paths.extend(children);
                    PrivateContent::Directory
                })
            } else if kind.is_symlink() {
                fs::read_link(&real).ok().map(PrivateContent::Link)
            } else if kind.is_fifo() {
                Some(PrivateContent::Pipe)
            } else if kind.is_file() && metadata.len() <= bytes_max {
                bytes_max -= metadata.len();
                fs::read(&real).ok().map(PrivateContent::File)
            } else {
                None
            };
            match content {
                None => saved.omitted.push(path),
                Some(_) if self.paths.is_fixed(&path) => {}
                Some(content) => {
                    let modified = self.inodes.times(&metadata).modified;
                    saved.entries.push(PrivateEntry {
                        path,
                        mode: metadata.mode(),
                        modified,
                        content,
                    });
                }
            }
        }
        Ok(saved)
    }

    /// Lists the private entries of a directory, in descending order.
    fn list_backwards(&self, directory: &Path) -> Option<Vec<PathBuf>> {
        let entries = self.paths.private_entries(directory).ok()?;
        let mut paths: Vec<_> = entries.iter().map(|it| directory.join(it.file_name())).collect();
        paths.order_by(|one, other| other.cmp(one));
        Some(paths)
    }

    pub(super) fn restore_private_files(&mut self, saved: &PrivateFiles) -> io::Result<()> {
        for PrivateEntry { path, modified, content, .. } in &saved.entries {
            let real = self.paths.make_room(path)?;
            match content {
                PrivateContent::Directory => fs::create_dir_all(&real)?,
                PrivateContent::File(bytes) => fs::write(&real, bytes)?,
                PrivateContent::Link(target) => symlink(target, &real)?,
                PrivateContent::Pipe => mknodat(CWD, &real, FileType::Fifo, Mode::RWXU, 0)?,
            }
            self.note_creation(FileKey::of(&real.symlink_metadata()?), *modified);
        }
        saved.hidden.iter().try_for_each(|path| self.paths.hide(path))?;
        // A directory comes after its contents, since it may deny access to them.
        for entry in saved.entries.iter().rev() {
            if !matches!(entry.content, PrivateContent::Link(_)) {
                let permissions = Permissions::from_mode(entry.mode);
                fs::set_permissions(self.paths.private(&entry.path), permissions)?;
            }
        }
        Ok(())
    }
}

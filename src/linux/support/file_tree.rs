//! Writes the files and directories of a simulated disk to a real folder.
//!
//! ```text
//!   FileTree ──▶ FOLDER/PATH      holes stay holes, and hard links stay links
//! ```

use crate::engine::storage::disk::{Content, FileTree};
use std::{
    fs::{self, File},
    io::{self, Seek as _, SeekFrom, Write as _},
    path::Path,
};

/// The paths of `tree` must stay below the folder.
pub(crate) fn write(tree: &FileTree, folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let linked_files = tree.linked_files();
    for (name, file) in &tree.names {
        let path = folder.join(name);
        let Some(file) = file else {
            fs::create_dir_all(path)?;
            continue;
        };
        // Under the file system `Simple`, a tree has no entries for its directories.
        if let Some((parent, _)) = name.rsplit_once('/')
            && !tree.is_directory(parent)
        {
            fs::create_dir_all(folder.join(parent))?;
        }
        match linked_files.get(file) {
            Some(first) if first != name => fs::hard_link(folder.join(first), path)?,
            _ => write_file(tree.content(*file), &path)?,
        }
    }
    Ok(())
}

fn write_file(content: &Content, path: &Path) -> io::Result<()> {
    let mut file = File::create(path)?;
    for (offset, bytes) in content.data_in(0..content.len()) {
        file.seek(SeekFrom::Start(offset.into()))?;
        file.write_all(bytes)?;
    }
    file.set_len(content.len().into())
}

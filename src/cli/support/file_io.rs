//! File I/O: encoding-tolerant reads, atomic writes and locked updates.
//!
//! ```text
//!   read    file ──▶ bytes ──decode──▶ text │ an error with its position
//!   write   text ──▶ .NAME.PID.part ──rename──▶ file
//!   update  folder locked ──▶ read ──▶ change ──▶ write ──▶ unlocked
//! ```
//!
//! An unreadable file is an error and is never treated as empty, which could cause it to be
//! overwritten. Readers see either the old or the new contents, even if the disk is full. Updates
//! lock the directory, so no lock file is left behind.
//!
//! Limits: pipes, devices and files in read-only directories are written in place. If the OS cannot
//! lock directories, the last writer wins.

use crate::base::text::encoding::{decode_bytes, normalize_spaces};
use std::{
    borrow::Cow,
    fs::{self, File},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

/// Reads a RON or JSON file, decoding it and normalizing unusual spaces.
///
/// # Errors
/// Returns a message with the path and the cause.
pub(crate) fn read(path: &Path) -> Result<String, String> {
    let failed = |error: String| format!("failed to read {}: {error}", path.display());
    let bytes = fs::read(path).map_err(|error| failed(error.to_string()))?;
    let text = decode_bytes(bytes).map_err(|error| failed(error.to_string()))?;
    Ok(match normalize_spaces(&text) {
        Cow::Owned(normalized) => normalized,
        Cow::Borrowed(_) => text,
    })
}

/// Like [`read`], but returns `None` if the file does not exist.
///
/// # Errors
/// Fails if the file exists but cannot be read.
pub(crate) fn read_if_exists(path: &Path) -> Result<Option<String>, String> {
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        _ => read(path).map(Some),
    }
}

/// Writes a file atomically, creating its parent directories.
///
/// # Errors
/// Returns a message with the path and the cause. An existing file is left unchanged.
pub(crate) fn write(path: &Path, text: &str) -> Result<(), String> {
    write_with(path, &|file| file.write_all(text.as_bytes()))
}

/// A callback that streams the contents of a file.
type ContentWriter<'a> = dyn Fn(&mut dyn io::Write) -> io::Result<()> + 'a;

/// Writes a file atomically from a callback, for contents too large to buffer.
pub(crate) fn write_with(path: &Path, content: &ContentWriter<'_>) -> Result<(), String> {
    let written = create_parent(path).and_then(|()| write_atomically(path, content));
    written.map_err(|error| format!("failed to write {}: {error}", path.display()))
}

/// Creates a new file and its parent directories.
///
/// # Errors
/// Returns [`ErrorKind::AlreadyExists`] or another I/O error. The temporary file is always removed.
pub(crate) fn write_new(path: &Path, text: &str) -> io::Result<()> {
    create_parent(path)?;
    let temporary = temporary_path(path);
    let written = fs::write(&temporary, text).and_then(|()| {
        // Unlike `rename`, `hard_link` fails if the destination exists.
        fs::hard_link(&temporary, path).or_else(|error| match error.kind() {
            ErrorKind::AlreadyExists => Err(error),
            _ => File::create_new(path)
                .and_then(|mut file| io::Write::write_all(&mut file, text.as_bytes())),
        })
    });
    _ = fs::remove_file(&temporary);
    written
}

/// Applies `change` to a file's contents under an inter-process lock. If the file is unreadable or
/// `change` returns `None`, the file is backed up and `change` is called again with `None`.
///
/// # Errors
/// Returns a message with the path if the file cannot be written.
pub(crate) fn update(
    path: &Path,
    change: impl Fn(Option<&str>) -> Option<String>,
) -> Result<(), String> {
    let failed = |error| format!("failed to write {}: {error}", path.display());
    create_parent(path).map_err(failed)?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let mut lock = File::open(folder.unwrap_or(Path::new("."))).ok().map(fd_lock::RwLock::new);
    let _guard = lock.as_mut().and_then(|lock| lock.write().ok());
    let changed = read_if_exists(path).ok().and_then(|current| change(current.as_deref()));
    let text = match changed {
        Some(text) => text,
        None => {
            back_up(path).map_err(failed)?;
            change(None).expect("`change` accepts a missing file")
        }
    };
    write(path, &text)
}

/// Writes a file atomically, and keeps its earlier contents under the name that it returns. The file
/// stays in place until its successor is complete.
///
/// # Errors
/// Returns a message with the path and the cause. The file is then unchanged, and has no backup.
pub(crate) fn replace(path: &Path, text: &str) -> Result<PathBuf, String> {
    let backup = backup_path(path);
    let copied = fs::copy(path, &backup)
        .map_err(|error| format!("failed to keep {} as a backup: {error}", path.display()));
    match copied.and_then(|_| write(path, text)) {
        Ok(()) => Ok(backup),
        Err(error) => {
            _ = fs::remove_file(&backup);
            Err(error)
        }
    }
}

/// Moves a file that is of no further use out of the way, and returns its new name.
pub(crate) fn back_up(path: &Path) -> io::Result<PathBuf> {
    let backup = backup_path(path);
    fs::rename(path, &backup).map(|()| backup)
}

/// Returns the first free name of `NAME.bak`, `NAME.bak2`, ….
fn backup_path(path: &Path) -> PathBuf {
    let numbers = std::iter::once(String::new()).chain((2_u64..).map(|it| it.to_string()));
    let mut names = numbers.map(|number| {
        let mut name = path.as_os_str().to_owned();
        name.push(format!(".bak{number}"));
        PathBuf::from(name)
    });
    names.find(|name| fs::symlink_metadata(name).is_err()).expect("the numbers do not end")
}

fn create_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)
}

fn write_atomically(path: &Path, content: &ContentWriter<'_>) -> io::Result<()> {
    let fill = |path: &Path| {
        let mut file = io::BufWriter::new(File::create(path)?);
        content(&mut file).and_then(|()| io::Write::flush(&mut file))
    };
    // Replace a symlink's target, not the link.
    let path = &fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let old = fs::metadata(path).ok();
    if old.as_ref().is_some_and(|old| !old.is_file()) {
        return fill(path);
    }
    let temporary = temporary_path(path);
    let written = fill(&temporary).and_then(|()| {
        if let Some(old) = &old {
            fs::set_permissions(&temporary, old.permissions())?;
        }
        fs::rename(&temporary, path)
    });
    match written {
        // The directory is not writable, but the file may be.
        Err(error) if error.kind() == ErrorKind::PermissionDenied && old.is_some() => {
            _ = fs::remove_file(&temporary);
            fill(path)
        }
        Err(error) => {
            _ = fs::remove_file(&temporary);
            Err(error)
        }
        Ok(()) => Ok(()),
    }
}

/// Returns a hidden temporary path next to `path`, unique to this process.
fn temporary_path(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!(".{name}.{}.part", std::process::id()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates an empty temporary directory for the test `name`.
    fn folder(name: &str) -> PathBuf {
        let folder =
            std::env::temp_dir().join(format!("splitbrain-texts-{name}-{}", std::process::id()));
        _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("the folder can be created");
        folder
    }

    #[test]
    fn concurrent_updates_are_not_lost() {
        let folder = folder("update");
        let path = folder.join("notes");
        std::thread::scope(|scope| {
            for thread in 0..4 {
                let path = &path;
                scope.spawn(move || {
                    for round in 0..25 {
                        let add = |current: Option<&str>| {
                            Some(format!("{}{thread}.{round}\n", current.unwrap_or_default()))
                        };
                        update(path, add).expect("the file can be updated");
                    }
                });
            }
        });
        let text = read(&path).expect("the file is readable");
        let mut lines: Vec<&str> = text.lines().collect();
        lines.sort_unstable();
        lines.dedup();
        assert_eq!(lines.len(), 100);
        fs::remove_dir_all(folder).expect("the folder is removable");
    }

    #[test]
    fn unreadable_files_are_backed_up_and_failed_writes_leave_nothing() {
        let folder = folder("kept");
        let path = folder.join("notes");
        fs::write(&path, b"\xFC").expect("the file is writable");
        update(&path, |current| Some(format!("{current:?}"))).expect("the file can be updated");
        assert_eq!(read(&path).as_deref(), Ok("None"));
        assert_eq!(fs::read(folder.join("notes.bak")).expect("the file is readable"), b"\xFC");

        let taken = folder.join("taken");
        fs::create_dir(&taken).expect("the folder can be created");
        assert!(write(&taken, "text").is_err());
        let exists = write_new(&path, "new").expect_err("the file already exists");
        assert_eq!(exists.kind(), ErrorKind::AlreadyExists);
        write_new(&folder.join("new"), "new").expect("the file does not exist yet");
        let mut names: Vec<_> = fs::read_dir(&folder)
            .expect("the folder is readable")
            .map(|entry| entry.expect("the folder entry is readable").file_name())
            .collect();
        names.sort();
        assert_eq!(names, ["new", "notes", "notes.bak", "taken"]);
        fs::remove_dir_all(folder).expect("the folder is removable");
    }
}

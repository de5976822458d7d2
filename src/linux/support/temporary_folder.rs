//! A temporary folder of a command, as for its clusters, which a guard process removes.
//!
//! ```text
//!   splitbrain ───────┐
//!   initdb, servers ──┴─ one pipe ──▶ guard ── removes the folder when the pipe closes
//! ```
//!
//! The kernel closes the pipe however its writers end, so this also works after SIGKILL.

#![expect(clippy::disallowed_types, reason = "the threads of a sweep share the folder")]

use super::waiting::wait_until;
use std::{
    fs::{DirBuilder, Permissions},
    io::{self, PipeWriter},
    os::unix::{
        fs::{DirBuilderExt as _, PermissionsExt as _},
        process::CommandExt as _,
    },
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

const GUARD_SCRIPT: &str =
    r#"trap '' HUP INT TERM; cat >/dev/null; chmod -R u+rwx -- "$1"; rm -rf -- "$1""#;
/// A folder in memory, which is used if it has this many free bytes.
const MEMORY: (&str, u64) = ("/dev/shm", 2 << 30);
/// With fewer free bytes, a write has probably failed.
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
const FREE_BYTES_MIN: u64 = 256 << 10;
const REMOVAL_TIME_MAX: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct TemporaryFolder {
    path: PathBuf,
    account: Option<(u32, u32)>,
    /// The guard and its pipe, until the folder is removed.
    guard: Mutex<Option<(Child, PipeWriter)>>,
    subfolders: AtomicU32,
}

/// Returns the folder in which to create ours. Another user must be able to reach it if `is_shared`.
fn parent(is_shared: bool) -> PathBuf {
    let is_roomy = rustix::fs::statvfs(MEMORY.0)
        .is_ok_and(|space| MEMORY.1 <= space.f_bavail * space.f_frsize);
    let is_open =
        |folder: &Path| folder.metadata().is_ok_and(|found| found.permissions().mode() & 1 == 1);
    let is_reachable = |folder: &PathBuf| !is_shared || folder.ancestors().all(is_open);
    let named =
        std::env::var_os("TMPDIR").and_then(|folder| Path::new(&folder).canonicalize().ok());
    named.filter(is_reachable).unwrap_or_else(|| if is_roomy { MEMORY.0 } else { "/tmp" }.into())
}

/// Fails unless the file system of one of our folders has room for so many bytes. An error completes
/// "the program …".
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn check_room(folder: &Path, bytes: u64) -> Result<(), String> {
    let Ok(space) = rustix::fs::statvfs(folder) else { return Ok(()) };
    // A file system without a limit reports no blocks, or no inodes, at all.
    let lacks_blocks =
        0 < space.f_blocks && space.f_bavail * space.f_frsize < FREE_BYTES_MIN + bytes;
    let lacks_inodes = 0 < space.f_files && space.f_favail == 0;
    if lacks_blocks || lacks_inodes {
        return Err(format!(
            "has run out of space in the temporary folder {}\nfree some space there, or name another \
             folder with `TMPDIR`",
            folder.parent().unwrap_or(folder).display()
        ));
    }
    Ok(())
}

/// Creates a folder that only we can list and change, but that the server's user can pass through.
fn create_passable(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)?;
    std::fs::set_permissions(path, Permissions::from_mode(0o711))
}

impl TemporaryFolder {
    /// `account` has the ids of the user and the group that own its subfolders, if not ours.
    #[expect(clippy::disallowed_methods, reason = "other users must not predict the name")]
    pub(crate) fn create(account: Option<(u32, u32)>) -> io::Result<Self> {
        let name = format!("splitbrain-{:08x}", rand::random::<u32>());
        let path = parent(account.is_some()).join(name);
        let (reader, writer) = io::pipe()?;
        create_passable(&path)
            .map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
        let mut command = Command::new("/bin/sh");
        command.args(["-c", GUARD_SCRIPT, "guard"]).arg(&path).process_group(0);
        let guard = command.stdin(reader).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let guard = guard.inspect_err(|_| _ = std::fs::remove_dir(&path))?;
        Ok(Self {
            path,
            account,
            guard: Mutex::new(Some((guard, writer))),
            subfolders: AtomicU32::new(0),
        })
    }

    /// Returns a standard output that keeps the folder for as long as a process has it.
    pub(crate) fn hold(&self) -> io::Result<PipeWriter> {
        let guard = self.guard.lock().unwrap_or_else(PoisonError::into_inner);
        guard.as_ref().ok_or_else(|| io::Error::other("the command has ended"))?.1.try_clone()
    }

    /// Creates a subfolder, with an empty `data` that only the account's user can open.
    pub(crate) fn add_subfolder(&self) -> io::Result<Subfolder> {
        // All paths have the same length, because some programs write theirs into their files.
        let path =
            self.path.join(format!("{:08x}", self.subfolders.fetch_add(1, Ordering::Relaxed)));
        create_passable(&path)?;
        let folder = Subfolder(path);
        DirBuilder::new().mode(0o700).create(folder.data())?;
        let (user, group) = self.account.unzip();
        std::os::unix::fs::chown(folder.data(), user, group)?;
        Ok(folder)
    }

    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    pub(crate) fn check_room(&self) -> Result<(), String> {
        check_room(&self.path, 0)
    }

    pub(crate) fn remove(&self) {
        if let Some((mut guard, pipe)) =
            self.guard.lock().unwrap_or_else(PoisonError::into_inner).take()
        {
            drop(pipe);
            wait_until(REMOVAL_TIME_MAX, || !matches!(guard.try_wait(), Ok(None)));
        }
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        self.remove();
    }
}

/// The files of one cluster, or of a program. Dropping it removes them.
#[derive(Debug)]
pub(crate) struct Subfolder(pub(crate) PathBuf);

impl Subfolder {
    pub(crate) fn data(&self) -> PathBuf {
        self.0.join("data")
    }

    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    pub(crate) fn check_room(&self, bytes: u64) -> Result<(), String> {
        check_room(self.0.parent().expect("it is in a temporary folder"), bytes)
    }
}

impl Drop for Subfolder {
    fn drop(&mut self) {
        _ = remove_tree(&self.0);
    }
}

/// Removes a folder if it exists, even if a program has made some of its directories read-only.
pub(crate) fn remove_tree(folder: &Path) -> io::Result<()> {
    match std::fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            open_directories(folder)?;
            std::fs::remove_dir_all(folder)
        }
        result => result,
    }
}

fn open_directories(folder: &Path) -> io::Result<()> {
    std::fs::set_permissions(folder, Permissions::from_mode(0o700))?;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            open_directories(&entry.path())?;
        }
    }
    Ok(())
}

//! Finds PostgreSQL's programs, and the user that runs them.
//!
//! ```text
//!   --postgres=DIR │ pg_config --bindir │ PATH │ /usr/lib/postgresql/*/bin, newest first
//! ```
//!
//! The server refuses to run as root, so root runs it as `postgres` or else as `nobody`.

use crate::base::order::Order as _;
use std::{
    ffi::OsStr,
    os::unix::{fs::MetadataExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const MAJOR_MIN: u32 = 15;
const DEBIAN_FOLDER: &str = "/usr/lib/postgresql";
/// The variables that the server's programs inherit. Others, such as `PGPORT`, would change a run.
const INHERITED: [&str; 2] = ["PATH", "LD_LIBRARY_PATH"];

#[derive(Clone, Debug)]
pub(super) struct Installation {
    pub(super) folder: PathBuf,
    /// Such as `15.18`.
    pub(super) version: String,
    pub(super) major: u32,
    /// The user id and the group id of the server, if they are not ours.
    pub(super) account: Option<(u32, u32)>,
}

/// Returns the trimmed output of a program that succeeds.
fn output(program: impl AsRef<OsStr>, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn usual_folders() -> Vec<PathBuf> {
    let mut folders: Vec<PathBuf> =
        output("pg_config", &["--bindir"]).map(PathBuf::from).into_iter().collect();
    let path = std::env::var_os("PATH").unwrap_or_default();
    folders.extend(std::env::split_paths(&path).filter(|folder| folder.is_absolute()));
    let debian = std::fs::read_dir(DEBIAN_FOLDER).into_iter().flatten().flatten();
    let mut majors: Vec<u32> =
        debian.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    majors.order();
    folders.extend(
        majors.iter().rev().map(|major| PathBuf::from(format!("{DEBIAN_FOLDER}/{major}/bin"))),
    );
    folders
}

fn unprivileged_account() -> Result<Option<(u32, u32)>, String> {
    if !rustix::process::geteuid().is_root() {
        return Ok(None);
    }
    let id = |flag, name| output("id", &[flag, name])?.parse().ok().filter(|id| *id != 0);
    let account =
        ["postgres", "nobody"].into_iter().find_map(|name| id("-u", name).zip(id("-g", name)));
    let missing = "PostgreSQL does not run as root, and there is no user `postgres` or `nobody`\n\
                   help: run splitbrain as another user";
    account.map(Some).ok_or_else(|| missing.to_owned())
}

impl Installation {
    pub(super) fn find(named: Option<&Path>) -> Result<Self, String> {
        let folders =
            named.map_or_else(usual_folders, |folder| vec![folder.to_owned(), folder.join("bin")]);
        let mut too_old = None;
        for found in folders.iter().filter_map(|folder| Self::in_folder(folder)) {
            if MAJOR_MIN <= found.major {
                return Ok(Self { account: unprivileged_account()?, ..found });
            }
            too_old.get_or_insert(found);
        }
        let problem = match (too_old, named) {
            (Some(old), _) => format!("{} has version {}", old.folder.display(), old.version),
            (None, Some(folder)) => {
                format!("{} has no working `postgres` and `initdb`", folder.display())
            }
            (None, None) => {
                format!("`pg_config`, PATH and {DEBIAN_FOLDER} lead to no `postgres` and `initdb`")
            }
        };
        Err(format!(
            "`--postgres` needs the server of PostgreSQL {MAJOR_MIN} or newer, but {problem}\n\
             help: install it, as with `apt install postgresql`, or name its programs with `--postgres=DIR`"
        ))
    }

    fn in_folder(folder: &Path) -> Option<Self> {
        let folder =
            std::path::absolute(folder).ok().filter(|folder| folder.join("initdb").is_file())?;
        // It prints `postgres (PostgreSQL) 15.18 (Debian …)`.
        let version =
            output(folder.join("postgres"), &["--version"])?.split(' ').nth(2)?.to_owned();
        let major = version.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()?;
        Some(Self { folder, version, major, account: None })
    }

    /// Describes what an empty cluster depends on: the server's build, and the system's locales.
    pub(super) fn identity(&self) -> String {
        let server = self.folder.join("postgres");
        let build = server.metadata().ok().map(|status| (status.len(), status.mtime()));
        format!("{:?}", (server, &self.version, build, output("locale", &["-a"])))
    }

    /// Returns a command of the server's user. Ctrl-C does not reach it.
    pub(super) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env_clear().stdin(Stdio::null()).current_dir("/").process_group(0);
        command
            .envs(INHERITED.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
        if let Some((user, group)) = self.account {
            command.uid(user).gid(group);
        }
        command
    }
}

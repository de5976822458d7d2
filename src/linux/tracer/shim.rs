//! Finds the program behind a version manager's shim, such as pyenv's.
//!
//! ```text
//!   once per command:  the shim runs until it executes the program ──▶ that path and environment
//!   every boot:        starts there
//! ```
//!
//! A shim takes longer than many boots of the program, and its calls would shift ids, times and draws.

use super::launch::{Invocation, find_program};
use crate::engine::api::remarks::is_shim;
use nix::unistd::Pid;
use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt as _, path::Path};

pub(super) fn names_shim(words: &[String]) -> bool {
    find_program(&words[0]).is_ok_and(|program| is_shim(&program))
}

/// Returns the invocation of a process that has just executed `path`, if the command's shim stands for it.
pub(super) fn target(words: &[String], path: &Path, process: Pid) -> Option<Invocation> {
    let read_list = |name: &str| fs::read(format!("/proc/{process}/{name}")).ok();
    if path.file_name() != Path::new(&words[0]).file_name() || is_shim(path) {
        return None;
    }
    let arguments = read_list("cmdline")?;
    if !items(&arguments).skip(1).eq(words[1..].iter().map(String::as_bytes)) {
        return None;
    }

    let variable = |item: &[u8]| {
        let (name, value) = item.split_at(item.iter().position(|byte| *byte == b'=')?);
        Some((OsStr::from_bytes(name).to_owned(), OsStr::from_bytes(&value[1..]).to_owned()))
    };
    let environment = Some(items(&read_list("environ")?).filter_map(variable).collect());
    Some(Invocation { program: path.into(), environment, ..Invocation::of(words) })
}

/// Splits a list whose items each end with a zero byte.
fn items(list: &[u8]) -> impl Iterator<Item = &[u8]> {
    list.strip_suffix(&[0]).unwrap_or(list).split(|byte| *byte == 0)
}

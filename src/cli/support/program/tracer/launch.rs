//! Starts the program under ptrace.
//!
//! ```text
//!   sh waits for a line ──we attach──▶ sh executes the program ──▶ `filter` is installed in it
//! ```
//!
//! The shell only holds the child until we have attached. It gets the command as arguments, and expands
//! nothing. The kernel kills all tracees when their tracer ends, even by SIGKILL.
//!
//! A version manager's shim, such as pyenv's, takes longer than many boots of the program. So later
//! boots start the program that the first has found behind it.

use super::{calls::Output, stop::Stop, tracees::Tracees};
use nix::{
    sys::{
        personality::{self, Persona},
        ptrace::{self, Options},
    },
    unistd::Pid,
};
use rustix::fs::OFlags;
use std::{
    ffi::{OsStr, OsString},
    fs,
    io::{self, ErrorKind, Write as _},
    os::unix::{ffi::OsStrExt as _, fs::PermissionsExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{ChildStdin, Command, Stdio},
    sync::OnceLock,
};

const START_SCRIPT: &str = r#"read -r _ && exec "$@""#;
/// The format of the driver's lines.
const DRIVER_FORMAT: &str = "1";

pub(super) struct Launched {
    pub(super) tracees: Tracees,
    pub(super) input: ChildStdin,
    pub(super) output: Output,
}

/// The program behind a shim, with the environment that the shim has given it.
#[derive(Debug)]
pub(super) struct Target {
    path: PathBuf,
    environment: Vec<(OsString, OsString)>,
}

/// Returns the file that a command's first word names.
pub(super) fn find_program(word: &str) -> io::Result<PathBuf> {
    let is_executable = |path: &PathBuf| {
        path.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
    };
    if word.contains('/') {
        let path = PathBuf::from(word);
        path.metadata()?;
        return Some(path).filter(is_executable).ok_or(ErrorKind::PermissionDenied.into());
    }
    let folders = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = std::env::split_paths(&folders).map(|folder| folder.join(word));
    candidates.find(is_executable).ok_or(ErrorKind::NotFound.into())
}

/// Fails if this process may not trace its children.
pub(super) fn check_permission() -> Result<(), &'static str> {
    static RESULT: OnceLock<Result<(), String>> = OnceLock::new();
    let try_tracing = || {
        let mut child = waiting_shell().spawn()?;
        let result = ptrace::seize(Pid::from_raw(child.id().cast_signed()), Options::empty());
        _ = (child.kill(), child.wait());
        result.map_err(io::Error::from)
    };
    let result = RESULT.get_or_init(|| try_tracing().map_err(|error| error.to_string()));
    result.as_ref().copied().map_err(String::as_str)
}

fn waiting_shell() -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", START_SCRIPT, "splitbrain"]).stdin(Stdio::piped()).process_group(0);
    command
}

/// Starts the command, or its target if it is a shim whose target is known.
pub(super) fn start(
    words: &[String],
    target: Option<&Target>,
    data: &Path,
) -> io::Result<Launched> {
    let mut command = waiting_shell();
    match target {
        Some(Target { path, environment }) => {
            command.arg(path).args(&words[1..]).env_clear().envs(environment.iter().cloned())
        }
        None => command.args(words),
    };
    command
        .env("SPLITBRAIN_DATA", data)
        .envs([("SPLITBRAIN_DRIVER_FORMAT", DRIVER_FORMAT), ("PYTHONHASHSEED", "0")])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());

    // Fixed addresses make more programs repeat. A container may forbid them, which costs only that.
    let earlier =
        personality::get().and_then(|it| personality::set(it | Persona::ADDR_NO_RANDOMIZE));
    let child = command.spawn();
    _ = earlier.and_then(personality::set);
    let mut child = child?;

    let root = Pid::from_raw(child.id().cast_signed());
    // From here on, `Tracees` kills and reaps the child.
    let tracees = Tracees::new(root);
    let options = Options::PTRACE_O_TRACESECCOMP
        | Options::PTRACE_O_TRACESYSGOOD
        | Options::PTRACE_O_TRACEEXEC
        | Options::PTRACE_O_TRACECLONE
        | Options::PTRACE_O_TRACEFORK
        | Options::PTRACE_O_TRACEVFORK
        | Options::PTRACE_O_EXITKILL;
    ptrace::seize(root, options)?;

    let mut input = child.stdin.take().expect("the input is piped");
    input.write_all(b"\n")?;
    rustix::fs::fcntl_setfl(&input, OFlags::NONBLOCK)?;
    let streams = (child.stdout.take(), child.stderr.take());
    let output = Output::new(streams.0.expect("it is piped"), streams.1.expect("it is piped"))?;
    Ok(Launched { tracees, input, output })
}

fn is_shim(program: &Path) -> bool {
    program.parent().and_then(Path::file_name).is_some_and(|folder| folder == "shims")
}

impl Target {
    /// Returns the program at `path`, which has just started, if the command's shim has led to it.
    pub(super) fn behind_shim(words: &[String], path: PathBuf, stop: &Stop) -> Option<Self> {
        let read_list = |name: &str| fs::read(format!("/proc/{}/{name}", stop.thread)).ok();
        let is_same_name = path.file_name() == Path::new(&words[0]).file_name();
        if !is_same_name || is_shim(&path) || !is_shim(&find_program(&words[0]).ok()?) {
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
        let environment = items(&read_list("environ")?).filter_map(variable).collect();
        Some(Self { path, environment })
    }
}

/// Splits a list whose items each end with a zero byte.
fn items(list: &[u8]) -> impl Iterator<Item = &[u8]> {
    list.strip_suffix(&[0]).unwrap_or(list).split(|byte| *byte == 0)
}

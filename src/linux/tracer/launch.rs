//! Starts the first process of a boot under ptrace, stopped at its first instruction.
//!
//! ```text
//!   fork ──▶ limits, descriptors and `PTRACE_TRACEME` ──▶ exec ──▶ it stops ──▶ the tracer's options
//! ```
//!
//! Linux kills all tracees when their tracer ends, even by SIGKILL.

use super::{
    Halt,
    control::{Control, Held, exclude_closes},
    linux,
    output::Output,
    tracees::{Group, Stop, Tracee},
    vdso::SharedPages,
};
use nix::{
    libc,
    sys::ptrace::{self, Options},
    unistd::Pid,
};
use rustix::{
    fs::OFlags,
    process::{Resource, Rlimit, getrlimit, setrlimit},
};
use std::{
    ffi::{OsStr, OsString},
    fs,
    io::{self, ErrorKind},
    os::{
        fd::{AsRawFd as _, RawFd},
        unix::{fs::PermissionsExt as _, process::CommandExt as _},
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::LazyLock,
};

/// The format of the driver's lines.
const DRIVER_FORMAT: &str = "1";
/// The most descriptors that a program can have.
const DESCRIPTORS_MAX: u64 = 8192;
/// Python would draw its hashes, and write caches that change the next run. The user's values stay for
/// the others: LeakSanitizer needs ptrace itself.
const VARIABLES: [(&str, &str); 3] = [
    ("SPLITBRAIN_DRIVER_FORMAT", DRIVER_FORMAT),
    ("PYTHONHASHSEED", "0"),
    ("PYTHONDONTWRITEBYTECODE", "1"),
];
const DEFAULT_VARIABLES: [(&str, &str); 1] = [("LSAN_OPTIONS", "detect_leaks=0")];

/// The descriptor of the control socket in every program. That of the shared pages follows it.
pub(super) static FIRST_HIDDEN: LazyLock<RawFd> = LazyLock::new(|| {
    // The tracer holds copies of its programs' descriptors.
    let maximum = getrlimit(Resource::Nofile).maximum;
    _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    DESCRIPTORS_MAX.min(limit - 2) as RawFd
});

/// What a boot executes.
#[derive(Clone, Debug)]
pub(super) struct Invocation {
    pub(super) program: OsString,
    pub(super) arguments: Vec<String>,
    /// `None` for splitbrain's own.
    pub(super) environment: Option<Vec<(OsString, OsString)>>,
    /// They are added to the environment.
    pub(super) variables: Vec<(String, String)>,
}

impl Invocation {
    /// `words` must not be empty.
    pub(super) fn of(words: &[String]) -> Self {
        Self {
            program: words[0].clone().into(),
            arguments: words[1..].to_vec(),
            environment: None,
            variables: Vec::new(),
        }
    }

    /// Like `of`, but only `PATH` is inherited, because the environment changes runs.
    pub(super) fn with_only(words: &[String], variables: &[(String, String)]) -> Self {
        let path = std::env::var_os("PATH").map(|path| ("PATH".into(), path));
        let environment = Some(path.into_iter().collect());
        Self { environment, variables: variables.to_vec(), ..Self::of(words) }
    }

    pub(super) fn set_variables(&mut self, variables: &[(String, String)]) {
        for (name, value) in variables {
            self.variables.retain(|(other, _)| other != name);
            self.variables.push((name.clone(), value.clone()));
        }
    }
}

pub(super) struct Launched {
    pub(super) group: Group,
    pub(super) tracee: Tracee,
    pub(super) control: Control,
    pub(super) pages: SharedPages,
    /// Writes to it do not block.
    pub(super) input: Held,
    pub(super) output: Output,
}

/// Returns the file that a command's first word names.
pub(crate) fn find_program(word: &str) -> io::Result<PathBuf> {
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

/// Completes "the program …".
fn explain_missing_interpreter(program: &OsStr) -> &'static str {
    let script = find_program(&program.to_string_lossy()).and_then(fs::read).unwrap_or_default();
    let first_line = script.split(|byte| *byte == b'\n').next().unwrap_or_default();
    if first_line.starts_with(b"#!") && first_line.ends_with(b"\r") {
        return "cannot be started, because its lines end with CRLF, so Linux takes the carriage \
                return for a part of its first line\nsave it with LF line ends, as `dos2unix` does";
    }
    "cannot be started, because its interpreter is missing\ncheck the path after `#!` in its first line"
}

/// `data` is the node's folder, as the program sees it.
pub(super) fn start(invocation: &Invocation, data: &Path) -> Result<Launched, Halt> {
    let mut command = Command::new(&invocation.program);
    command.args(&invocation.arguments).process_group(0);
    if let Some(environment) = &invocation.environment {
        command.env_clear().envs(environment.iter().cloned());
    }
    let is_unset = |(name, _): &(&str, &str)| match &invocation.environment {
        Some(environment) => environment.iter().all(|(other, _)| other != name),
        None => std::env::var_os(name).is_none(),
    };
    command.envs(DEFAULT_VARIABLES.into_iter().filter(is_unset));
    command.env_remove("SPLITBRAIN_PREPARE").envs(invocation.variables.iter().cloned());
    command.envs(VARIABLES).env("SPLITBRAIN_DATA", data);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    let (control, their_end) = Control::create()?;
    let pages = SharedPages::create()?;
    linux::trace_child(&mut command, [their_end.as_raw_fd(), pages.as_raw_fd()], *FIRST_HIDDEN);

    let exclusion = exclude_closes();
    let mut child = command.spawn().map_err(|error| match error.kind() {
        // The file itself was found when the scenario was loaded.
        ErrorKind::NotFound => {
            Halt::Misbehaved(explain_missing_interpreter(&invocation.program).to_owned())
        }
        _ => error.into(),
    })?;
    let root = Pid::from_raw(child.id().cast_signed());
    // From here on, `Group` kills and reaps the child.
    let mut group = Group::new(root);
    let stop = group.wait_for(root)?;
    drop(exclusion);
    if stop != Stop::Signal(libc::SIGTRAP) {
        return Err(Halt::unexpected(stop));
    }
    let options = Options::PTRACE_O_TRACESECCOMP
        | Options::PTRACE_O_TRACESYSGOOD
        | Options::PTRACE_O_TRACEEXEC
        | Options::PTRACE_O_TRACECLONE
        | Options::PTRACE_O_TRACEFORK
        | Options::PTRACE_O_TRACEVFORK
        | Options::PTRACE_O_EXITKILL;
    ptrace::setoptions(root, options)?;

    let input = Held::new(child.stdin.take().expect("the input is piped").into());
    rustix::fs::fcntl_setfl(&input, OFlags::NONBLOCK)?;
    let output = child.stdout.take().expect("the output is piped");
    let output = Output::new(output, child.stderr.take().expect("the errors are piped"))?;
    Ok(Launched { group, tracee: Tracee::new(root, root)?, control, pages, input, output })
}

//! A child process: its standard streams, its limits and its end.
//!
//! ```text
//!   splitbrain ── socket ─▶ stdin  ┐
//!       │      ◀─ socket ── stdout ├ the child, in the guard's process group
//!       │      ◀── pipe ─── stderr ┘
//!       └─── pipe ──▶ guard ── kills the group when the pipe closes
//! ```
//!
//! The guard is a fixed one-line shell script. The kernel closes its pipe however splitbrain ends,
//! so even after SIGKILL neither a hung child nor its own children survive. The standard library
//! can signal neither a group nor a child whose parent has died.
//!
//! The streams are sockets because those have timeouts, and pipes do not. Each direction has its
//! own: on Linux, reading a line wakes the sender if it is waiting for input on the same socket,
//! which doubles the context switches of an exchange.

#![expect(clippy::disallowed_types, reason = "children are shared with the thread that stops them")]

use super::{CommandLine, ProgramLauncher, interpreter_of, is_debugging};
use crate::{
    base::{text::sanitize::sanitize, time},
    engine::api::program::ERROR_OUTPUT_HEADING,
    engine::{
        api::program::{Connection, ExchangeError},
        sim::cancel::unwind_if_cancelled,
    },
    linux::support::{
        HostFailure,
        temporary_folder::{Subfolder, TemporaryFolder},
        time_limit::{Phase, Progress, TimeLimit},
        waiting::wait_until,
    },
    search::summary::shell_quote,
};
use signal_hook::consts::SIGKILL;
use std::{
    io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _},
    net::Shutdown,
    os::{
        fd::OwnedFd,
        unix::{
            net::UnixStream,
            process::{CommandExt as _, ExitStatusExt as _},
        },
    },
    path::{Path, PathBuf},
    process::{Child, ChildStderr, Command, ExitStatus, Stdio},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak},
    thread::{self, JoinHandle},
    time::Duration,
};

/// The maximum length of a reply.
const REPLY_BYTES_MAX: usize = 1 << 20;
/// The amount of a child's latest error output that is kept for messages.
const STDERR_BYTES_MAX: usize = 4096;
/// The start of a line of error output that is shown when the command ends.
const WARNING_PREFIX: &[u8] = b"splitbrain warning: ";
/// The maximum number of distinct warnings that are kept.
const WARNINGS_MAX: usize = 10;
/// The amount of surplus output that a message quotes.
const QUOTED_BYTES_MAX: usize = 200;
/// The time that a child has for exiting by itself.
const EXIT_GRACE: Duration = Duration::from_millis(500);
/// The interval between checks for a timeout or Ctrl-C.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Sends SIGTERM to its own process group for each line of input, and SIGKILL at its end.
const GUARD_SCRIPT: &str =
    "trap '' HUP INT TERM; while read -r _; do kill -s TERM 0; done; kill -s KILL 0";

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The running children of a command.
#[derive(Debug, Default)]
pub(super) struct Children {
    processes: Mutex<Vec<Weak<Mutex<Process>>>>,
    /// Describes the first output that was found after a child's last reply.
    leftover: Arc<OnceLock<String>>,
    warnings: Warnings,
    /// The folder that they share, unless it cannot be created.
    scratch: OnceLock<Option<(Subfolder, TemporaryFolder)>>,
}

/// The first warnings in alphabetical order, which does not depend on the order of the runs.
type Warnings = Arc<Mutex<Vec<String>>>;

fn add_warning(warnings: &Warnings, text: String) {
    let mut warnings = lock(warnings);
    if let Err(position) = warnings.binary_search(&text) {
        warnings.insert(position, text);
        warnings.truncate(WARNINGS_MAX);
    }
}

/// Describes output that answers no input, completing "the program …".
fn surplus_output(output: &[u8]) -> String {
    let quoted = String::from_utf8_lossy(&output[..output.len().min(QUOTED_BYTES_MAX)]);
    format!(
        "sent an invalid reply (more than one line for an input)\nit sent: {}\nstandard output \
         carries only replies: write other text to standard error",
        quoted.trim_end().escape_debug().to_string().replace("\\\"", "\"")
    )
}

impl Children {
    pub(super) fn start(&self, launcher: &ProgramLauncher) -> Result<Box<dyn Connection>, String> {
        let words = &launcher.command.words;
        let folder = launcher.folder.as_deref();
        let is_first = self.scratch.get().is_none();
        let started = Process::start(words, folder, self);
        let (process, streams) =
            started.map_err(|error| start_error(&launcher.command, folder, &error))?;
        let group = process.guard.id().cast_signed();
        let process = Arc::new(Mutex::new(process));
        let mut all = lock(&self.processes);
        all.retain(|process| process.strong_count() > 0);
        all.push(Arc::downgrade(&process));
        let timeout = launcher.timeout;
        let host_failure = Arc::clone(&launcher.host_failure);
        Ok(Box::new(ChildConnection {
            process,
            writer: streams.input,
            reader: BufReader::new(streams.output),
            timeout,
            group,
            phase: Phase::Start,
            // Later children start while a search shows its own progress.
            progress: is_first
                .then(|| Progress::start("waiting for the program to answer `hello`")),
            host_failure,
        }))
    }

    fn scratch(&self) -> Option<PathBuf> {
        let create = || {
            let folder = TemporaryFolder::create(None).ok()?;
            Some((folder.add_subfolder().ok()?, folder))
        };
        self.scratch.get_or_init(create).as_ref().map(|(subfolder, _)| subfolder.data())
    }

    /// Stops the children that threads still hold. Describes any output that a child left unread.
    pub(super) fn stop_all(&self) -> Option<&String> {
        for process in lock(&self.processes).drain(..).filter_map(|process| process.upgrade()) {
            lock(&process).stop(EXIT_GRACE);
        }
        self.scratch.get().into_iter().flatten().for_each(|(_, folder)| folder.remove());
        self.leftover.get()
    }

    pub(super) fn warn(&self, text: String) {
        add_warning(&self.warnings, text);
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        lock(&self.warnings).clone()
    }
}

/// Says why a command did not start, and how to name the program instead.
pub(crate) fn start_error(
    command: &CommandLine,
    folder: Option<&Path>,
    error: &io::Error,
) -> String {
    let word = &command.words[0];
    let text = command.text.trim();
    let path = folder.unwrap_or(Path::new("")).join(word);
    // A directory in PATH that cannot be read turns "not found" into "permission denied".
    let is_missing = error.kind() == ErrorKind::NotFound
        || error.kind() == ErrorKind::PermissionDenied && !word.contains('/');
    let problem = match is_missing {
        _ if path.is_dir() && word.contains('/') => "is a folder".to_owned(),
        true if !path.is_file() => "was not found".to_owned(),
        true if word.contains('/') => "cannot be started: its interpreter is missing".to_owned(),
        true => "was not found in PATH, which does not include the current folder".to_owned(),
        false if error.kind() == ErrorKind::PermissionDenied => {
            "cannot be started: it is not executable".to_owned()
        }
        false => format!("cannot be started: {error}"),
    };
    let fix = match interpreter_of(word).filter(|_| path.is_file()) {
        Some(interpreter) => {
            let command = shell_quote(&format!("{interpreter} {text}"));
            format!("name its interpreter: `--program {command}`")
        }
        None => "name an interpreter and a file, such as `--program 'python3 node.py'`, or an \
                 executable's path, such as `--program ./node`"
            .to_owned(),
    };
    format!("`{word}` {problem}\n{fix}")
}

/// Our ends of a child's standard input and output.
#[derive(Debug)]
struct Streams {
    input: UnixStream,
    output: UnixStream,
}

#[derive(Debug)]
struct Process {
    child: Child,
    guard: Child,
    streams: Streams,
    stderr: Arc<Mutex<Vec<u8>>>,
    stderr_reader: JoinHandle<()>,
    /// Whether the child has answered an input after the greeting, and owes no reply.
    is_idle: bool,
    leftover: Arc<OnceLock<String>>,
}

impl Process {
    /// Returns the process, and a copy of its streams.
    fn start(
        words: &[String],
        folder: Option<&Path>,
        children: &Children,
    ) -> io::Result<(Self, Streams)> {
        let leftover = Arc::clone(&children.leftover);
        let warnings = Arc::clone(&children.warnings);
        let (input, stdin) = UnixStream::pair()?;
        let (output, stdout) = UnixStream::pair()?;
        input.set_write_timeout(Some(POLL_INTERVAL))?;
        output.set_read_timeout(Some(POLL_INTERVAL))?;
        let copy = Streams { input: input.try_clone()?, output: output.try_clone()? };
        let streams = Streams { input, output };
        let stderr = Arc::<Mutex<Vec<u8>>>::default();
        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .envs([("SPLITBRAIN_PROGRAM", "1"), ("PYTHONHASHSEED", "0")])
            .envs(children.scratch().map(|folder| ("SPLITBRAIN_SCRATCH", folder)))
            .stdin(OwnedFd::from(stdin))
            .stdout(OwnedFd::from(stdout))
            .stderr(Stdio::piped());
        if let Some(folder) = folder {
            command.current_dir(folder);
        }
        // The guard starts first, so that the child is never without one.
        let mut guard = Command::new("/bin/sh")
            .args(["-c", GUARD_SCRIPT])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .map_err(|error| io::Error::other(format!("/bin/sh: {error}")))?;
        // Only the terminal's foreground group may read it, so a debugger stays in ours.
        if !is_debugging() {
            command.process_group(guard.id() as i32);
        }
        let mut child = command.spawn().inspect_err(|_| _ = guard.wait())?;
        let pipe = child.stderr.take().expect("stderr is piped");
        let tail = Arc::clone(&stderr);
        let reader = thread::Builder::new().spawn(move || read_errors(pipe, &tail, &warnings));
        let stderr_reader = reader.inspect_err(|_| _ = (guard.wait(), child.wait()))?;
        Ok((Self { child, guard, streams, stderr, stderr_reader, is_idle: false, leftover }, copy))
    }

    /// Closes the child's input, waits up to `grace` for it to exit, and kills its group. Returns
    /// its status if it exited by itself.
    fn stop(&mut self, grace: Duration) -> Option<ExitStatus> {
        _ = self.streams.input.shutdown(Shutdown::Write);
        wait_until(grace, || !matches!(self.child.try_wait(), Ok(None)));
        let status = self.child.try_wait().ok().flatten();
        _ = self.guard.wait(); // Closes the guard's input first.
        _ = self.child.kill();
        _ = self.child.wait();
        wait_until(grace, || self.stderr_reader.is_finished());
        let mut output = [0; QUOTED_BYTES_MAX];
        if std::mem::take(&mut self.is_idle)
            && let Ok(length @ 1..) = self.streams.output.read(&mut output)
        {
            _ = self.leftover.set(surplus_output(&output[..length]));
        }
        status
    }

    /// Stops a stuck child with SIGTERM first, which makes the Python SDK write a traceback.
    fn terminate(&mut self) {
        if let Some(input) = &mut self.guard.stdin {
            _ = input.write_all(b"\n");
        }
        // The stuck code may run in a descendant, which keeps the error output open until it exits.
        wait_until(EXIT_GRACE, || {
            self.stderr_reader.is_finished() && !matches!(self.child.try_wait(), Ok(None))
        });
        self.stop(Duration::ZERO);
    }

    /// Formats the last error output of a stopped child as further lines of a message.
    fn last_output(&self) -> String {
        wait_until(EXIT_GRACE, || self.stderr_reader.is_finished());
        match String::from_utf8_lossy(&lock(&self.stderr)).trim_end() {
            "" => String::new(),
            text => format!("\n{ERROR_OUTPUT_HEADING}\n{text}"),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.stop(EXIT_GRACE);
    }
}

/// Reads a child's error output to its end. Keeps the warnings, and the tail of the rest.
fn read_errors(pipe: ChildStderr, tail: &Mutex<Vec<u8>>, warnings: &Warnings) {
    let mut pipe = BufReader::new(pipe);
    let mut line = Vec::new();
    while let Ok(1..) = (&mut pipe).take(STDERR_BYTES_MAX as u64).read_until(b'\n', &mut line) {
        if let Some(text) = line.strip_prefix(WARNING_PREFIX) {
            add_warning(warnings, sanitize(String::from_utf8_lossy(text).trim_end()));
        } else {
            let mut tail = lock(tail);
            tail.extend(&line);
            let excess = tail.len().saturating_sub(STDERR_BYTES_MAX);
            tail.drain(..excess);
        }
        line.clear();
    }
}

struct ChildConnection {
    process: Arc<Mutex<Process>>,
    writer: UnixStream,
    reader: BufReader<UnixStream>,
    timeout: Option<time::Duration>,
    /// The id of the child's process group.
    group: i32,
    phase: Phase,
    progress: Option<Progress>,
    host_failure: Arc<OnceLock<HostFailure>>,
}

/// The reason that an exchange did not complete.
enum Interruption {
    /// The child has closed this standard stream: `input` or `output`.
    Closed(&'static str),
    TimedOut,
    Invalid(String),
}

impl Connection for ChildConnection {
    fn set_patient(&mut self, is_patient: bool) {
        self.phase = if is_patient { Phase::Setup } else { Phase::Run };
        self.progress = is_patient.then(|| Progress::start("running the application's set-up"));
    }

    fn exchange(&mut self, line: &str) -> Result<String, ExchangeError> {
        let has_started = self.phase != Phase::Start;
        let mut limit = TimeLimit::start(self.phase, self.timeout, self.group);
        lock(&self.process).is_idle = false;
        let reply = self.write_line(line, &mut limit).and_then(|()| self.read_line(&mut limit));
        if has_started {
            self.progress.iter_mut().for_each(Progress::update);
        } else {
            self.phase = Phase::Run;
            self.progress = None;
        }
        lock(&self.process).is_idle = has_started && reply.is_ok();
        let phase = if has_started { HostFailure::Run } else { HostFailure::Start };
        reply.map_err(|interruption| self.explain(interruption, limit.length, phase))
    }
}

impl ChildConnection {
    fn write_line(&mut self, line: &str, limit: &mut TimeLimit) -> Result<(), Interruption> {
        let line = [line.as_bytes(), b"\n"].concat();
        let mut rest = line.as_slice();
        while !rest.is_empty() {
            match self.writer.write(rest) {
                Ok(written) => rest = &rest[written..],
                Err(error) => self.may_retry(&error, "input", limit)?,
            }
        }
        Ok(())
    }

    fn read_line(&mut self, limit: &mut TimeLimit) -> Result<String, Interruption> {
        let mut line = Vec::new();
        while line.last() != Some(&b'\n') {
            match self.reader.fill_buf() {
                Ok([]) => return Err(Interruption::Closed("output")),
                Ok(mut available) => {
                    let length = available.read_until(b'\n', &mut line).unwrap_or_default();
                    self.reader.consume(length);
                    if line.last() != Some(&b'\n') {
                        self.keep_waiting(limit)?;
                    }
                }
                Err(error) => self.may_retry(&error, "output", limit)?,
            }
            if line.len() > REPLY_BYTES_MAX {
                let reason =
                    format!("sent a reply of more than {REPLY_BYTES_MAX} bytes, the limit");
                return Err(Interruption::Invalid(reason));
            }
        }
        // A further line would shift all later replies. Plain text gets a better error later.
        if !self.reader.buffer().is_empty() && matches!(line[0], b'[' | b'{') {
            line.extend(self.reader.buffer());
            return Err(Interruption::Invalid(surplus_output(&line)));
        }
        line.pop();
        let invalid = |_| Interruption::Invalid("sent a reply that is not UTF-8".to_owned());
        String::from_utf8(line).map_err(invalid)
    }

    /// Stops the child and describes what happened. Records `phase` if the machine may be the cause.
    fn explain(
        &self,
        interruption: Interruption,
        timeout: time::Duration,
        phase: HostFailure,
    ) -> ExchangeError {
        let mut process = lock(&self.process);
        match interruption {
            Interruption::Closed(stream) => {
                let status = process.stop(EXIT_GRACE);
                if status.is_some_and(|status| status.signal() == Some(SIGKILL)) {
                    _ = self.host_failure.set(phase);
                }
                let how = match status {
                    Some(status) => format!("ended ({status})"),
                    None => format!("closed its standard {stream}"),
                };
                ExchangeError::Exited(how + &process.last_output())
            }
            Interruption::TimedOut => {
                _ = self.host_failure.set(phase);
                process.terminate();
                ExchangeError::Misbehaved(format!(
                    "did not reply within {timeout}\nlook for an endless loop, a blocking call or \
                     output that is not flushed; `--program-timeout` raises the limit{}",
                    process.last_output()
                ))
            }
            Interruption::Invalid(reason) => {
                process.stop(Duration::ZERO);
                ExchangeError::Misbehaved(reason)
            }
        }
    }

    fn may_retry(
        &mut self,
        error: &io::Error,
        stream: &'static str,
        limit: &mut TimeLimit,
    ) -> Result<(), Interruption> {
        match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted => {
                self.keep_waiting(limit)
            }
            _ => Err(Interruption::Closed(stream)),
        }
    }

    /// Fails at the limit, and unwinds on Ctrl-C or at a sweep's time limit.
    fn keep_waiting(&mut self, limit: &mut TimeLimit) -> Result<(), Interruption> {
        unwind_if_cancelled();
        self.progress.iter_mut().for_each(Progress::update);
        if limit.is_exceeded() { Err(Interruption::TimedOut) } else { Ok(()) }
    }
}

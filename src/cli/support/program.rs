//! `--program`: the only way that splitbrain starts a user's program.
//!
//! ```text
//!   --program 'python3 node.py' ──split──▶ words ──▶ ProgramLauncher ──▶ the command's registry
//!                                                      └─ at the end: all children are stopped
//! ```
//!
//! The command is split into words as a shell would, but no shell runs it, and nothing is expanded.

#[cfg(unix)]
pub(crate) mod child;

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
use crate::linux::tracer;
use crate::{
    base::time::Duration,
    engine::api::{
        program::{Connection, IdleChild, Launcher, Purpose},
        remarks::Remarks,
    },
    linux::support::{HostFailure, waiting::INTERRUPTED},
    search::summary::shell_quote,
};
use std::{
    path::{Path, PathBuf},
    sync::{
        Arc, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

/// The timeout under a debugger: a year, which no session reaches.
const TIMEOUT_DEBUGGING: Duration = Duration::from_secs(365 * 24 * 3600);

/// Returns whether `SPLITBRAIN_DEBUG=1` lets the program run a debugger on the terminal.
pub(crate) fn is_debugging() -> bool {
    std::env::var_os("SPLITBRAIN_DEBUG").is_some_and(|value| value == "1")
}

/// The options that name the user's program.
#[derive(Debug, clap::Args)]
pub(crate) struct ProgramArguments {
    /// The program that runs your own nodes: `'python3 node.py'`.
    #[arg(long, global = true, value_name = "COMMAND", value_parser = CommandLine::parse,
          help_heading = "Your own code")]
    program: Option<CommandLine>,

    /// The wall-clock time that the program may take for one event; by default it has 5s, without
    /// the time for which it waits for a processor. For a traced program, it limits processor time
    /// and simulated waiting.
    #[arg(long, global = true, value_name = "DURATION", value_parser = parse_timeout,
          help_heading = "Your own code")]
    program_timeout: Option<Duration>,

    /// A folder in which a traced program may change the machine's files, such as one for its logs.
    /// Elsewhere, each run changes private copies. It can be repeated.
    #[arg(long, global = true, value_name = "FOLDER", value_parser = SharedFolder::parse,
          requires = "program", help_heading = "Your own code")]
    share: Vec<SharedFolder>,
}

/// A value of `--share`.
#[derive(Clone, Debug)]
struct SharedFolder {
    text: String,
    /// Absolute, and without links.
    path: PathBuf,
}

impl SharedFolder {
    fn parse(text: &str) -> Result<Self, String> {
        match Path::new(text).canonicalize() {
            Ok(path) if path.is_dir() => Ok(Self { text: text.to_owned(), path }),
            Ok(_) => Err("it is a file; name the folder that has it".to_owned()),
            Err(error) => Err(format!("{error}; create the folder first")),
        }
    }
}

impl ProgramArguments {
    /// Returns the options as they appear at the end of a suggested command.
    pub(crate) fn flags(&self) -> String {
        let Some(command) = &self.program else { return String::new() };
        let timeout = self.program_timeout.map(|timeout| format!(" --program-timeout {timeout}"));
        let shares = self.share.iter().map(|it| format!(" --share {}", shell_quote(&it.text)));
        let options: String = timeout.into_iter().chain(shares).collect();
        format!(" --program {}{options}", shell_quote(&command.text))
    }

    /// Returns a launcher if `--program` is given. Nothing is started yet.
    pub(crate) fn launcher(self) -> Option<ProgramLauncher> {
        let timeout = if is_debugging() { Some(TIMEOUT_DEBUGGING) } else { self.program_timeout };
        let shared = self.share.into_iter().map(|folder| folder.path).collect();
        Some(ProgramLauncher::new(self.program?, timeout, shared, None))
    }
}

pub(crate) fn parse_timeout(text: &str) -> Result<Duration, String> {
    match text.parse::<Duration>() {
        Ok(timeout) if timeout.is_zero() => Err("the timeout must be above zero".to_owned()),
        parsed => parsed.map_err(|error| error.to_string()),
    }
}

/// Returns the usual interpreter of a source file.
pub(super) fn interpreter_of(file: &str) -> Option<&'static str> {
    match Path::new(file).extension()?.to_str()? {
        "py" => Some("python3"),
        "js" | "mjs" | "cjs" | "ts" => Some("node"),
        "rb" => Some("ruby"),
        "sh" => Some("sh"),
        "go" => Some("go run"),
        "jar" => Some("java -jar"),
        _ => None,
    }
}

/// A command as the user wrote it, and its words.
#[derive(Clone, Debug)]
pub(crate) struct CommandLine {
    text: String,
    /// Never empty.
    pub(crate) words: Vec<String>,
}

impl CommandLine {
    /// Splits a command at white space, honouring the quotes and backslashes of a POSIX shell.
    fn parse(text: &str) -> Result<Self, String> {
        let mut words = Vec::new();
        let mut word = None::<String>;
        let mut quote = None;
        let mut letters = text.chars().peekable();
        while let Some(letter) = letters.next() {
            match (quote, letter) {
                (None, '\'' | '"') => (quote, _) = (Some(letter), word.get_or_insert_default()),
                (Some(open), _) if open == letter => quote = None,
                (None, _) if letter.is_ascii_whitespace() => words.extend(word.take()),
                (None | Some('"'), '\\') => {
                    let escaped =
                        letters.next_if(|next| quote.is_none() || "\"\\$`".contains(*next));
                    word.get_or_insert_default().push(escaped.unwrap_or(letter));
                }
                _ => word.get_or_insert_default().push(letter),
            }
        }
        words.extend(word);
        match quote {
            Some(quote) => Err(format!("a {quote} is not closed")),
            None if words.is_empty() => Err("name a command, such as 'python3 node.py'".to_owned()),
            None => Ok(Self { text: text.to_owned(), words }),
        }
    }
}

#[expect(clippy::disallowed_types, reason = "threads pass children on to each other")]
type IdleChildren = std::sync::Mutex<Vec<IdleChild>>;

/// What traced runs leave for the end of the command.
#[derive(Debug, Default)]
struct Closing {
    note: Option<String>,
    remarks: Remarks,
}

#[expect(clippy::disallowed_types, reason = "any thread of a sweep adds to it")]
type SharedClosing = std::sync::Mutex<Closing>;

/// Starts the children of one splitbrain command.
#[derive(Debug)]
pub(crate) struct ProgramLauncher {
    command: CommandLine,
    /// The wall-clock limit on a reply, if the user has set one.
    timeout: Option<Duration>,
    /// The folders of `--share`.
    shared: Vec<PathBuf>,
    /// The children's working directory. With one, a failure of the program does not stop the command.
    folder: Option<PathBuf>,
    abort_message: OnceLock<String>,
    is_rejected: AtomicBool,
    host_failure: Arc<OnceLock<HostFailure>>,
    idle: IdleChildren,
    closing: SharedClosing,
    #[cfg(unix)]
    children: child::Children,
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    tracing: Arc<tracer::Tracing>,
}

impl ProgramLauncher {
    fn new(
        command: CommandLine,
        timeout: Option<Duration>,
        shared: Vec<PathBuf>,
        folder: Option<PathBuf>,
    ) -> Self {
        let host_failure = Arc::default();
        Self {
            #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
            tracing: tracer::Tracing::new(
                command.words.clone(),
                timeout,
                shared.clone(),
                Arc::clone(&host_failure),
            ),
            command,
            timeout,
            shared,
            folder,
            idle: IdleChildren::default(),
            closing: SharedClosing::default(),
            abort_message: OnceLock::new(),
            is_rejected: AtomicBool::new(false),
            host_failure,
            #[cfg(unix)]
            children: child::Children::default(),
        }
    }

    /// Returns a launcher of the same command in `folder`, whose failures affect only its own runs.
    pub(crate) fn isolated_in(&self, folder: &Path) -> Self {
        Self::new(self.command.clone(), self.timeout, self.shared.clone(), Some(folder.to_owned()))
    }

    /// Returns whether a word of the command is the relative path of a file in `folder`.
    pub(crate) fn names_file_in(&self, folder: &Path) -> bool {
        let mut paths = self.command.words.iter().map(Path::new);
        paths.any(|path| path.is_relative() && folder.join(path).is_file())
    }

    /// Returns the first failure that the machine may have caused.
    pub(crate) fn host_failure(&self) -> Option<HostFailure> {
        self.host_failure.get().copied()
    }

    /// Returns whether the program has stopped the command.
    pub(crate) fn is_aborted(&self) -> bool {
        self.abort_message.get().is_some()
    }

    /// Returns whether a mistake in the program's set-up has stopped the command.
    pub(crate) fn is_rejected(&self) -> bool {
        self.is_rejected.load(Ordering::Relaxed)
    }

    /// Stops all children. Returns the error with which the program stopped the command, if any.
    pub(crate) fn finish(&self) -> Option<&str> {
        #[cfg(unix)]
        if let Some(reason) = self.children.stop_all() {
            _ = self.abort_message.set(format!("the program {reason}"));
        }
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        self.tracing.remove_folder();
        let message = self.abort_message.get()?;
        if self.folder.is_none() {
            INTERRUPTED.store(false, Ordering::Relaxed);
        }
        Some(message)
    }

    fn closing(&self) -> MutexGuard<'_, Closing> {
        self.closing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn take_note(&self) -> Option<String> {
        self.closing().note.take()
    }

    pub(crate) fn shim_note(&self) -> Option<String> {
        self.closing().remarks.shim_note()
    }

    /// Returns the distinct warnings of all children, in order. Call it after `finish`.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let warnings = self.closing().remarks.warnings();
        #[cfg(unix)]
        let warnings = [warnings, self.children.warnings()].concat();
        warnings
    }
}

impl Launcher for ProgramLauncher {
    fn launch(&self) -> Result<Box<dyn Connection>, String> {
        if self.is_aborted() {
            return Err("was stopped".to_owned());
        }
        #[cfg(unix)]
        let started = self.children.start(self);
        #[cfg(not(unix))]
        let started = Err("needs Linux, macOS or another Unix; on Windows, use WSL".to_owned());
        started.inspect_err(|_| _ = self.host_failure.set(HostFailure::Start))
    }

    fn check_tracing(&self) -> Result<(), String> {
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        return match tracer::find_program(&self.command.words[0]) {
            Ok(_) => tracer::check_machine(),
            Err(error) => Err(child::start_error(&self.command, None, &error)),
        };
        #[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
        Err("can be traced only on Linux for x86-64\nuse such a machine; an engine in Rust can use \
             `DiskHandle` on any"
            .to_owned())
    }

    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    fn tracer(&self, volatile: &[String]) -> Box<dyn crate::engine::api::tracer::Tracer> {
        self.tracing.tracer(volatile)
    }

    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    fn cluster_tracer(
        &self,
        volatile: &[String],
        hosts: &[crate::engine::api::host_tracer::HostSpec],
    ) -> Box<dyn crate::engine::api::tracer::Tracer> {
        self.tracing.cluster_tracer(volatile, hosts)
    }

    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    fn prepare(
        &self,
        preparation: &crate::engine::api::prepared_folder::Preparation,
    ) -> Result<Arc<crate::engine::api::prepared_folder::PreparedFolder>, String> {
        self.tracing.prepare(preparation)
    }

    #[cfg(unix)]
    fn warn(&self, text: String) {
        self.children.warn(text);
    }

    fn note(&self, text: String) {
        let note = &mut self.closing().note;
        *note = note.take().into_iter().chain([text]).min();
    }

    fn add_remarks(&self, remarks: &Remarks) {
        self.closing().remarks.add(remarks);
    }

    fn keep(&self, child: IdleChild) {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(child);
    }

    fn take(&self, greeting: &str, purpose: Purpose) -> Option<IdleChild> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let index =
            idle.iter().position(|it| *it.greeting == *greeting && it.purpose == purpose)?;
        (!self.is_aborted()).then(|| idle.remove(index))
    }

    /// Stops searches as Ctrl-C does, so that they report their results so far.
    fn abort(&self, message: String) {
        _ = self.abort_message.set(message);
        if self.folder.is_none() {
            INTERRUPTED.store(true, Ordering::Relaxed);
        }
    }

    fn reject(&self, message: String) {
        self.is_rejected.store(true, Ordering::Relaxed);
        self.abort(message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_split_like_in_a_shell_and_nothing_is_expanded() {
        let words = |text| CommandLine::parse(text).map(|command| command.words);
        let text = r#" python3  'my node.py' a\ b "c \"d\" \n" '' $HOME;* it\'s"#;
        let expected = ["python3", "my node.py", "a b", r#"c "d" \n"#, "", "$HOME;*", "it's"];
        assert_eq!(words(text).unwrap(), expected);
        assert_eq!(words("python3 'node.py").unwrap_err(), "a ' is not closed");
        assert!(words("  ").is_err());
    }
}

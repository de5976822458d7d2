//! One running server: its guard, its log, its clock and the sockets of its backends.
//!
//! ```text
//!   splitbrain ── pipe ──▶ guard ── stops the server when the pipe closes
//!       ║  ◀───── log ──── server: "process 7 still waiting" ──▶ SIGSTOP
//!       ╚══ socket ══════ backend
//! ```
//!
//! A waiting backend is stopped, or the kernel would decide which of several wakes first.

use super::{
    binaries::Installation,
    link::{Link, LinkState, check_error, check_limits},
    log::{Log, LogEvent},
};
use crate::{
    engine::sim::cancel::unwind_if_cancelled,
    linux::support::{
        stopwatch::{Stopwatch, state_of},
        temporary_folder::{Subfolder, TemporaryFolder},
        waiting::{Deadline, wait_until},
    },
    sql::server::{
        Backend, Failure, FailureKind, Wait,
        wire::{self, Message, response},
    },
};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    process::{Pid, Signal, kill_process},
};
use std::{
    collections::BTreeMap,
    fs::{File, Permissions},
    io::{self, ErrorKind, Write as _},
    os::{
        fd::{AsRawFd as _, OwnedFd},
        unix::{
            fs::{FileExt as _, PermissionsExt as _},
            net::UnixStream,
        },
    },
    path::PathBuf,
    process::{Child, Stdio},
    time::Duration,
};

/// Runs the server. At the end of its input it sends the signal that it has read, or else SIGQUIT. A
/// stopped backend must continue in order to end.
const GUARD_SCRIPT: &str = r#"trap '' HUP INT TERM
"$@" </dev/null & server=$!
exec 2>/dev/null
read -r signal
while kill -s "${signal:-QUIT}" $server; status=$?; kill -s CONT $(cat backends); [ $status = 0 ]
do sleep 0.005; done"#;

pub(super) const SETTINGS: &str = "listen_addresses= unix_socket_directories=. max_connections=300 \
    shared_preload_libraries=plpgsql shared_buffers=16MB dynamic_shared_memory_type=mmap temp_file_limit=256MB restart_after_crash=off \
    fsync=off synchronous_commit=off full_page_writes=off wal_level=minimal max_wal_senders=0 \
    max_wal_size=64MB min_wal_size=2MB bgwriter_lru_maxpages=0 checkpoint_timeout=1d track_counts=off \
    autovacuum=off jit=off max_worker_processes=0 max_parallel_workers=0 max_parallel_workers_per_gather=0 \
    max_parallel_maintenance_workers=0 synchronize_seqscans=off timezone=UTC \
    deadlock_timeout=1ms log_lock_waits=on log_min_messages=log log_min_error_statement=panic \
    log_line_prefix= log_checkpoints=off \
    splitbrain.lock_timeout=0 splitbrain.statement_timeout=0 splitbrain.transaction_timeout=0 \
    splitbrain.idle_in_transaction_session_timeout=0 splitbrain.idle_session_timeout=0";

const SOCKET: &str = ".s.PGSQL.5432";
/// The longest path of a Unix socket on all systems.
const SOCKET_PATH_MAX: usize = 103;
const START_TIME_MAX: Duration = Duration::from_secs(30);
const EXIT_TIME_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };
/// The SQLSTATE of a server that does not accept connections yet.
const STARTING: &str = "57P03";
pub(super) enum Received {
    Message(Message),
    /// The backend waits for a lock, and has been stopped.
    Stopped,
    /// The backend has slept for a while, for a reason that the log does not show.
    Nothing,
}

pub(super) fn failure(message: String) -> Failure {
    let help = "check the free memory and the space in the temporary folder, which TMPDIR selects";
    Failure::new(FailureKind::Server, message, help)
}

pub(super) fn start_failure(error: impl std::fmt::Display) -> Failure {
    failure(format!("PostgreSQL did not start: {error}"))
}

fn overwrite(file: &File, text: &str) -> io::Result<()> {
    file.write_all_at(text.as_bytes(), 0)?;
    file.set_len(text.len() as u64)
}

fn signal(backend: Backend, signal: Signal) {
    _ = Pid::from_raw(backend.0).map(|pid| kill_process(pid, signal));
}

/// Waits until a backend is in one of these states of Linux. Other systems get a short pause.
fn await_state(backend: Backend, states: &[char]) {
    let is_there =
        || state_of(backend.0).is_none_or(|state| state == 'Z' || states.contains(&state));
    if !cfg!(target_os = "linux") {
        wait_until(Duration::from_millis(2), || false);
    } else if !(0..20).any(|_| {
        is_there() || {
            std::thread::yield_now();
            false
        }
    }) {
        wait_until(EXIT_TIME_MAX, is_there);
    }
}

#[derive(Debug)]
pub(super) struct Cluster {
    guard: Child,
    log: Log,
    /// A function that is not simulated has written this to the log.
    refusal: Option<Failure>,
    links: BTreeMap<Backend, Link>,
    /// Whether the server has ever accepted a connection.
    has_listened: bool,
    clock: File,
    /// The virtual and the real process id of each connection, for SQL.
    connections: File,
    /// The process ids of the backends, for the guard.
    backends: File,
    /// The time that one request may take.
    pub(super) time_limit: Duration,
    folder: Option<Subfolder>,
}

impl Cluster {
    pub(super) fn start(
        folder: Subfolder,
        installation: &Installation,
        parent: &TemporaryFolder,
    ) -> io::Result<Self> {
        let readable = |name| {
            let file = File::create(folder.0.join(name))?;
            file.set_permissions(Permissions::from_mode(0o644)).map(|()| file)
        };
        let clock = readable("clock")?;
        let connections = readable("connections")?;
        let backends = readable("backends")?;
        let (log, theirs) = UnixStream::pair()?;
        log.set_nonblocking(true)?;
        let mut command = installation.command("/bin/sh");
        command.args(["-c", GUARD_SCRIPT, "guard"]).arg(installation.folder.join("postgres"));
        let newer = (18 <= installation.major).then_some("io_method=sync");
        command.arg("-D").arg(folder.data());
        command.args(SETTINGS.split(' ').chain(newer).flat_map(|setting| ["-c", setting]));
        command
            .current_dir(&folder.0)
            .stdin(Stdio::piped())
            .stdout(parent.hold()?)
            .stderr(OwnedFd::from(theirs));
        Ok(Self {
            guard: command.spawn()?,
            log: Log::new(log),
            refusal: None,
            links: BTreeMap::new(),
            has_listened: false,
            clock,
            connections,
            backends,
            time_limit: START_TIME_MAX,
            folder: Some(folder),
        })
    }

    /// Shuts the server down cleanly, and returns its files.
    pub(super) fn into_folder(mut self) -> Subfolder {
        _ = self.close_all(&[]);
        _ = self.guard.stdin.as_mut().map(|input| input.write_all(b"INT\n"));
        _ = self.guard.wait();
        self.folder.take().expect("a running cluster has its folder")
    }

    pub(super) fn set_clock(&self, statement: i64, transaction: i64) -> Result<(), Failure> {
        let written =
            self.clock.write_all_at(format!("{statement:020} {transaction:020}").as_bytes(), 0);
        written.map_err(|error| failure(format!("failed to set the clock of PostgreSQL: {error}")))
    }

    pub(super) fn set_process_ids(&self, ids: &[(u32, Backend)]) -> Result<(), Failure> {
        let pairs: Vec<String> =
            ids.iter().map(|(id, backend)| format!("{id}:{}", backend.0)).collect();
        overwrite(&self.connections, &pairs.join(" ")).map_err(|error| {
            failure(format!("failed to list the connections of PostgreSQL: {error}"))
        })
    }

    pub(super) fn data(&self) -> PathBuf {
        self.folder.as_ref().expect("a running cluster has its folder").data()
    }

    fn open_socket(&self) -> io::Result<UnixStream> {
        let data = self.data();
        if data.join(SOCKET).as_os_str().len() <= SOCKET_PATH_MAX {
            return UnixStream::connect(data.join(SOCKET));
        }
        let folder = File::open(data)?;
        UnixStream::connect(format!("/proc/self/fd/{}/{SOCKET}", folder.as_raw_fd()))
    }

    /// Connects, and waits for a server that is starting. Returns the backend, unless the server
    /// rejects the parameters, and its greeting.
    pub(super) fn connect(
        &mut self,
        parameters: &[(String, String)],
    ) -> Result<(Option<Backend>, Vec<Message>), Failure> {
        let start = Deadline::now();
        loop {
            let socket = self.open_socket();
            // The log alone does not show a dead server, because a backend can keep it open.
            let is_refused = socket.as_ref().is_err_and(|error| {
                matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::NotFound)
            });
            if is_refused && self.has_listened {
                return Err(self.death());
            }
            if let Ok(socket) = socket {
                self.has_listened = true;
                let (backend, greeting) = self.greet(socket, parameters)?;
                if greeting
                    .last()
                    .and_then(|last| last.field(b'C'))
                    .is_none_or(|code| code != STARTING)
                {
                    return Ok((backend, greeting));
                }
            }
            if !self.read_log() || START_TIME_MAX < start.elapsed() {
                return Err(self.death());
            }
            unwind_if_cancelled();
            wait_until(Duration::from_millis(1), || false);
        }
    }

    fn greet(
        &mut self,
        socket: UnixStream,
        parameters: &[(String, String)],
    ) -> Result<(Option<Backend>, Vec<Message>), Failure> {
        const UNKNOWN: Backend = Backend(0);
        socket.set_nonblocking(true).map_err(start_failure)?;
        self.links.insert(UNKNOWN, Link::new(socket, wire::startup(parameters)));
        let mut greeting = Vec::<Message>::new();
        while greeting
            .last()
            .is_none_or(|last| ![response::READY, response::ERROR].contains(&last.kind))
        {
            if let Received::Message(message) = self.receive(UNKNOWN)? {
                greeting.push(message);
            }
        }
        let link = self.links.remove(&UNKNOWN).expect("the link was added above");
        let key = greeting.iter().find(|message| message.kind == response::BACKEND_KEY);
        let is_accepted = greeting.last().is_some_and(|last| last.kind == response::READY);
        let backend = key.filter(|_| is_accepted).map(|key| Backend(key.reader().int()));
        self.links.extend(backend.map(|backend| (backend, link)));
        self.list_backends();
        Ok((backend, greeting))
    }

    fn list_backends(&self) {
        let list: String = self.links.keys().map(|backend| format!("{}\n", backend.0)).collect();
        _ = overwrite(&self.backends, &list);
    }

    fn link(&mut self, backend: Backend) -> &mut Link {
        self.links.get_mut(&backend).expect("the backend is connected")
    }

    pub(super) fn send(&mut self, backend: Backend, bytes: &[u8]) {
        let link = self.link(backend);
        link.unsent.extend_from_slice(bytes);
        link.stopwatch = Stopwatch::start();
        link.answer_bytes = 0;
    }

    /// Lets a backend run until its next message, or until it waits.
    pub(super) fn receive(&mut self, backend: Backend) -> Result<Received, Failure> {
        let link = self.link(backend);
        if let Some(message) = link.take() {
            return check_error(message);
        }
        if let LinkState::Stopped(_) = link.state {
            link.state = LinkState::Running;
            link.stopwatch = Stopwatch::start();
            signal(backend, Signal::CONT);
        }
        loop {
            // What a backend logs precedes what it sends, and it sends nothing while it waits.
            let is_open = self.link(backend).transfer();
            self.read_log();
            self.refusal.take().map_or(Ok(()), Err)?;
            let time_limit = self.time_limit;
            let link = self.link(backend);
            if let LinkState::Waiting(_) = link.state {
                link.transfer();
            }
            check_limits(link, backend, time_limit)?;
            if let Some(message) = link.take() {
                return check_error(message);
            }
            if !is_open {
                return Err(self.death());
            }
            if let LinkState::Waiting(wait) = &link.state {
                let wait = wait.clone();
                self.stop(backend, wait);
                return Ok(Received::Stopped);
            }
            unwind_if_cancelled();
            if !self.await_input(backend) && state_of(backend.0).is_none_or(|state| state == 'S') {
                return Ok(Received::Nothing);
            }
        }
    }

    /// Returns false if nothing has arrived within `POLL_INTERVAL`.
    fn await_input(&self, backend: Backend) -> bool {
        let link = &self.links[&backend];
        let wanted =
            if link.unsent.is_empty() { PollFlags::IN } else { PollFlags::IN | PollFlags::OUT };
        let ready = poll(
            &mut [PollFd::new(&link.socket, wanted), PollFd::new(&self.log.stream, PollFlags::IN)],
            Some(&POLL_INTERVAL),
        );
        ready != Ok(0)
    }

    /// Stops a backend once it sleeps, when it holds none of the server's internal locks.
    pub(super) fn stop(&mut self, backend: Backend, wait: Wait) {
        await_state(backend, &['S']);
        signal(backend, Signal::STOP);
        await_state(backend, &['T']);
        self.read_log();
        let link = self.link(backend);
        // The log may have gained the context of the wait.
        link.state = match std::mem::replace(&mut link.state, LinkState::Running) {
            LinkState::Waiting(logged) => LinkState::Stopped(logged),
            _ => LinkState::Stopped(wait),
        };
    }

    pub(super) fn wait_of(&self, backend: Backend) -> Option<&Wait> {
        match &self.links.get(&backend)?.state {
            LinkState::Stopped(wait) => Some(wait),
            _ => None,
        }
    }

    /// Reads the new lines of the log. Returns false once all of the server's processes have ended.
    fn read_log(&mut self) -> bool {
        let (events, is_open) = self.log.read();
        for event in events {
            match event {
                LogEvent::Waiting(backend, wait) => {
                    if let Some(link) = self.links.get_mut(&backend) {
                        link.state = LinkState::Waiting(wait);
                    }
                }
                LogEvent::Refused(failure) => self.refusal = Some(failure),
            }
        }
        is_open
    }

    fn death(&mut self) -> Failure {
        wait_until(Duration::from_millis(100), || !self.read_log());
        failure(format!(
            "the PostgreSQL server has ended unexpectedly; its log says: {:.300}",
            self.log.last_line
        ))
    }

    pub(super) fn cancel(backend: Backend) {
        signal(backend, Signal::INT);
    }

    /// Ends backends. A backend keeps its socket open until it has freed its locks and exits.
    pub(super) fn close(&mut self, backends: &[Backend]) -> Result<(), Failure> {
        for &backend in backends {
            signal(backend, Signal::TERM);
            signal(backend, Signal::CONT);
        }
        let start = Deadline::now();
        let mut have_ended = true;
        for &backend in backends {
            self.link(backend).unsent.clear();
            while self.link(backend).transfer() && have_ended {
                self.link(backend).received.clear();
                self.read_log();
                self.await_input(backend);
                have_ended = start.elapsed() < EXIT_TIME_MAX;
            }
        }
        if have_ended {
            self.links.retain(|backend, _| !backends.contains(backend));
            self.list_backends();
        }
        self.read_log();
        self.log.last_line.clear();
        have_ended
            .then_some(())
            .ok_or_else(|| failure("a backend of PostgreSQL does not end".to_owned()))
    }

    pub(super) fn close_all(&mut self, kept: &[Backend]) -> Result<(), Failure> {
        let others: Vec<Backend> =
            self.links.keys().copied().filter(|backend| !kept.contains(backend)).collect();
        self.close(&others)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // This closes the guard's input first.
        _ = self.guard.wait();
    }
}

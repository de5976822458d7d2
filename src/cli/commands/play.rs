//! `play`: serves the playground to a browser on this machine.
//!
//! ```text
//!   127.0.0.1:PORT ──▶ a thread per connection ──▶ access check ─┬─ GET /TOKEN/FILE   an embedded file
//!                                                                └─ POST /TOKEN/api   progress, response
//! ```
//!
//! The server reads no files after it has started. It runs only the program that `--program` names,
//! and restarts it for each request, so an edit of its code shows in the next run.

#![expect(clippy::disallowed_types, reason = "connections are answered on several threads")]

mod access;
mod call;
mod http;

use self::{
    access::Token,
    http::{Connection, Handle, Refusal},
};
use super::shrink::catch;
use crate::{
    cli::{
        Format,
        prelude::*,
        support::{
            address::{RunAddress, RunArguments},
            embedded,
            lookup::find,
            overrides::Overrides,
            program::parse_timeout,
            schema_files::embedded_in,
        },
    },
    linux::support::waiting::is_interrupted,
    report::json::SCHEMA,
    scenario::load::edit,
    search::{
        shrink::CapturedRun,
        summary::{program_flags, set_program_flags},
    },
    teaching::playground::{Backend, SeedText, Subject, files::file},
};
use std::{
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::Path,
    sync::{Mutex, MutexGuard},
    thread,
};

/// The maximum number of requests that are answered at the same time. Others wait.
const REQUESTS_MAX: usize = 32;
/// The maximum number of connections without a valid request. A further one closes the oldest.
const IDLE_CONNECTIONS_MAX: usize = 64;
/// The stack of a connection's thread, as large as that of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// Arguments of `play`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The scenario to show first: FILE or NAME, optionally followed by @SEED, or a link from
    /// the playground's Share dialog.
    #[arg(value_name = "SCENARIO[@SEED]")]
    scenario: Option<String>,

    #[command(flatten)]
    sets: Overrides,

    /// The port on 127.0.0.1; defaults to a free one.
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,

    /// The wall-clock time after which a run or a search is stopped.
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_timeout)]
    time_limit: Duration,
}

pub(crate) fn play(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let fragment = arguments.scenario.as_deref().and_then(link_fragment);
    if let Some(Err(code)) = fragment.is_none().then(|| verify_hash(environment, arguments)) {
        return code;
    }
    let initial = match fragment {
        None => initial_run(arguments),
        Some(_) if arguments.sets.is_empty() => Ok(None),
        Some(_) => Err("--set and --rules do not apply to a link: edit it in the page".to_owned()),
    };
    let started = initial.and_then(|initial| Ok((initial, listen(arguments.port)?)));
    let (initial, (listener, address)) = match started {
        Ok(started) => started,
        Err(error) => return environment.usage_error(&error),
    };
    let server = Server {
        backend: Backend {
            registry: environment.registry,
            catch,
            on_progress: call::report_progress,
            initial,
        },
        token: Token::random(),
        time_limit: std::time::Duration::from_nanos(arguments.time_limit.as_nanos()),
        slots: Default::default(),
    };
    let url = format!("http://{address}/{}/{}", server.token, fragment.unwrap_or_default());
    environment.print(&match environment.format {
        Format::Human => format!("{url}\n"),
        _ => {
            format!("{}\n", serde_json::json!({ "schema": SCHEMA, "type": "play", "url": url }))
        }
    });
    environment.eprint("Open this address in a browser. Ctrl-C stops the server.\n");
    server.run(&listener, address);
    Code::Interrupted
}

/// Returns the fragment of a shared link, from its `#` on. The page decodes it.
fn link_fragment(argument: &str) -> Option<&str> {
    let fragment = &argument[argument.find('#')?..];
    let is_link =
        fragment.contains("scenario=") && fragment.bytes().all(|it| it.is_ascii_graphic());
    is_link.then_some(fragment).filter(|_| !Path::new(argument).exists())
}

/// Rejects an address such as `partition@7-3ce8e2` if its run has another hash.
fn verify_hash(environment: &Environment<'_>, arguments: &Arguments) -> Result<(), Code> {
    let has_hash = |run: &&String| run.parse().is_ok_and(|it: RunAddress| it.hash.is_some());
    let Some(run) = arguments.scenario.as_ref().filter(has_hash) else { return Ok(()) };
    let sets = Overrides(arguments.sets.to_vec());
    let run = RunArguments { run: run.clone(), sets, expect_hash: None };
    let resolved = environment.resolve_run(&run)?;
    let captured = CapturedRun::of(&resolved.file.plan, resolved.seed, &catch);
    environment.verify_hash(&run, &resolved, &captured.run)
}

/// Reads the scenario of the command line. Its errors are left for the page to show.
fn initial_run(arguments: &Arguments) -> Result<Option<Subject>, String> {
    let (scenario, seed) = match &arguments.scenario {
        None if arguments.sets.is_empty() => return Ok(None),
        None => return Err("--set and --rules need a scenario: name one".to_owned()),
        Some(run) if run.contains('@') && !Path::new(run).exists() => {
            let RunAddress { scenario, seed, .. } = run.parse()?;
            (scenario, seed)
        }
        Some(scenario) => (scenario.clone(), Seed(1)),
    };
    let path = find(&scenario)?;
    let edited =
        edit(&embedded::read(&path)?, &arguments.sets).map(|edited| embedded_in(edited, &path));
    let text = edited.map_err(|error| format!("{}: {error}", path.display()))?.text;
    let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    Ok(Some(Subject { name, text, seed: SeedText(seed) }))
}

fn listen(port: Option<u16>) -> Result<(TcpListener, SocketAddr), String> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port.unwrap_or(0)));
    let bound = TcpListener::bind(address).and_then(|it| it.local_addr().map(|own| (it, own)));
    bound.map_err(|error| format!("failed to listen on {address}: {error}; choose another --port"))
}

struct Server<'a> {
    backend: Backend<'a>,
    token: Token,
    time_limit: std::time::Duration,
    /// A request holds one of these while it is answered.
    slots: [Mutex<()>; REQUESTS_MAX],
}

impl Server<'_> {
    /// Serves connections until the user interrupts.
    fn run(&self, listener: &TcpListener, address: SocketAddr) {
        let flags = &program_flags();
        thread::scope(|scope| {
            scope.spawn(|| {
                wait_while(|| true);
                _ = TcpStream::connect(address); // Wakes the blocked `accept`.
            });
            let mut open = Vec::new();
            for stream in listener.incoming().take_while(|_| !is_interrupted()).flatten() {
                let connection = Connection::new(stream);
                open.push(connection.handle());
                let serve = move || {
                    set_program_flags(flags.clone());
                    self.serve(connection);
                };
                // If no thread can be started, the connection is closed.
                _ = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, serve);
                let idle = || (0..).zip(&open).filter(|(_, it)| it.is_idle());
                if let Some((oldest, _)) =
                    idle().next().filter(|_| idle().count() > IDLE_CONNECTIONS_MAX)
                {
                    open.remove(oldest).close();
                }
                wait_while(|| {
                    open.retain(Handle::is_open);
                    open.iter().filter(|it| !it.is_idle()).count() >= REQUESTS_MAX
                });
            }
        });
    }

    /// Marks a connection's request as valid, and waits for its turn or for an interrupt.
    fn admit(&self, connection: &Connection) -> Option<MutexGuard<'_, ()>> {
        connection.admit();
        let mut slot = None;
        wait_while(|| {
            slot = self.slots.iter().find_map(|slot| slot.try_lock().ok());
            slot.is_none()
        });
        slot
    }

    fn serve(&self, mut connection: Connection) {
        if let Err(refusal) = self.answer(&mut connection) {
            connection.refuse(&refusal);
        }
    }

    fn answer(&self, connection: &mut Connection) -> Result<(), Refusal> {
        let head = connection.read_head()?;
        match (head.method.as_str(), access::authorize(&head, &self.token)?) {
            ("POST", "api") => {
                let request = connection.read_body(&head)?;
                let _slot = self.admit(connection);
                call::answer(&self.backend, &request, connection, self.time_limit);
            }
            ("GET", name) => {
                let missing = || Refusal::new(http::NOT_FOUND, "there is no such file");
                let (media_type, text) = file(name).ok_or_else(missing)?;
                let _slot = self.admit(connection);
                connection.send(http::OK, media_type, &text);
            }
            _ => return Err(Refusal::new(http::BAD_REQUEST, "use GET for files and POST for api")),
        }
        Ok(())
    }
}

/// Waits until `condition` is false or the user interrupts.
#[expect(clippy::disallowed_methods, reason = "a server waits in wall-clock time")]
fn wait_while(mut condition: impl FnMut() -> bool) {
    while condition() && !is_interrupted() {
        thread::sleep(http::POLL_INTERVAL);
    }
}

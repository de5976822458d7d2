//! A small replicated store over ordinary sockets and files, and its driver, for the tests of `Servers`.
//!
//! ```text
//!   driver ──▶ a backup ──forwards──▶ the primary ──▶ its log, synced ──streams──▶ each backup's copy
//! ```
//!
//! The first server is the primary. The setting `bug` plants one of these:
//!
//! | `bug` | effect |
//! |---|---|
//! | `no_sync` | the log is never synced |
//! | `early_answer` | a second thread writes the log, after the answer |
//! | `local_reads` | a backup answers from its own copy |
//! | `no_heartbeat` | a backup waits for ever on a connection that the primary has forgotten |
//! | `strict_log` | the primary exits if its log has a torn end |
//! | `false_refusal` | the driver answers `fail` when it does not know |
//! | `blind_retry` | a backup forwards a request again if the primary is silent, as during a pause |
//! | `early_rename` | every 40 entries, a rewritten log replaces the old one before it is synced |
//! | `quota` | after its first three writes, the primary refuses three in four |

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "it is a real program")]

mod driver;
mod log;

use log::Log;
use std::{
    io::{self, BufRead as _, BufReader, ErrorKind::WouldBlock, Write as _},
    net::{TcpListener, TcpStream, ToSocketAddrs as _},
    sync::{
        Arc, Condvar, Mutex, MutexGuard,
        atomic::{AtomicU32, Ordering},
    },
    thread,
    time::Duration,
};

const PORT: u16 = 7000;
const REWRITE_INTERVAL: usize = 40;
const HEARTBEAT: Duration = Duration::from_millis(400);

fn variable(name: &str) -> String {
    std::env::var(format!("SPLITBRAIN_{name}")).unwrap_or_default()
}

fn has_bug(name: &str) -> bool {
    variable("SETTING_BUG") == name
}

fn connect(server: &str, timeout: Duration) -> io::Result<TcpStream> {
    let address = (server, PORT).to_socket_addrs()?.next().expect("each node has an address");
    let stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    Ok(stream)
}

fn exchange(mut stream: &TcpStream, request: &str) -> io::Result<String> {
    stream.write_all(format!("{request}\n").as_bytes())?;
    let mut answer = String::new();
    BufReader::new(stream).read_line(&mut answer)?;
    answer.strip_suffix('\n').map(str::to_owned).ok_or(io::ErrorKind::UnexpectedEof.into())
}

struct Store {
    /// `None` on the primary.
    primary: Option<String>,
    /// Each write as its request, with the log if this is the primary.
    state: Mutex<(Vec<String>, Option<Log>)>,
    has_grown: Condvar,
    /// The number of requests to write since the start.
    writes: AtomicU32,
}

fn value_of<'a>(entries: &'a [String], key: &str) -> &'a str {
    let prefix = format!("set {key} ");
    entries.iter().rev().find_map(|entry| entry.strip_prefix(&prefix)).unwrap_or("-")
}

fn forward(primary: &str, request: &str) -> String {
    let stream = match connect(primary, HEARTBEAT) {
        Ok(stream) => stream,
        Err(error) => return format!("fail {error}"),
    };
    let mut answer = exchange(&stream, request);
    if has_bug("blind_retry") && answer.as_ref().is_err_and(|it| it.kind() == WouldBlock) {
        answer = exchange(&stream, request);
    }
    answer.unwrap_or_else(|error| format!("err {error}"))
}

impl Store {
    fn state(&self) -> MutexGuard<'_, (Vec<String>, Option<Log>)> {
        self.state.lock().expect("no thread panics")
    }

    fn answer(&self, request: &str) -> String {
        let words: Vec<&str> = request.split(' ').collect();
        let is_local = has_bug("local_reads") || has_bug("no_heartbeat");
        if let Some(primary) = &self.primary
            && !(is_local && matches!(words[0], "get" | "list"))
        {
            return forward(primary, request);
        }
        let (entries, log) = &mut *self.state();
        let entry = match words[..] {
            ["setup"] => return "ok".to_owned(),
            ["admin", name] => {
                println!("maintenance: {name}");
                return "ok".to_owned();
            }
            ["get", key] => return format!("ok {}", value_of(entries, key)),
            ["list"] => {
                let items: Vec<&str> =
                    entries.iter().filter_map(|it| it.strip_prefix("add ")).collect();
                return format!("ok {}", items.join(" "));
            }
            ["cas", key, old, _] if value_of(entries, key) != old => {
                return "fail differs".to_owned();
            }
            ["cas", key, _, new] => format!("set {key} {new}"),
            _ => request.to_owned(),
        };
        let earlier = self.writes.fetch_add(1, Ordering::Relaxed);
        if has_bug("quota") && earlier >= 3 && !earlier.is_multiple_of(4) {
            return "fail over quota".to_owned();
        }
        let log = log.as_mut().expect("only the primary writes");
        log.append(&entry);
        entries.push(entry);
        if has_bug("early_rename") && entries.len().is_multiple_of(REWRITE_INTERVAL) {
            *log = Log::rewrite(entries).unwrap_or_else(|error| fail(&error.to_string()));
        }
        self.has_grown.notify_all();
        "ok".to_owned()
    }

    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        for request in BufReader::new(stream).lines() {
            match request?.as_str() {
                "follow" => return self.stream_entries(stream),
                request => stream.write_all(format!("{}\n", self.answer(request)).as_bytes())?,
            }
        }
        Ok(())
    }

    /// Sends each entry with its index, in two writes, and an empty line as a heartbeat.
    fn stream_entries(&self, mut stream: &TcpStream) -> io::Result<()> {
        let mut index = 0;
        loop {
            let waited = self
                .has_grown
                .wait_timeout_while(self.state(), HEARTBEAT, |it| it.0.len() <= index);
            let entry = waited.expect("no thread panics").0.0.get(index).cloned();
            let Some(entry) = entry else {
                stream.write_all(b"\n")?;
                continue;
            };
            stream.write_all(format!("{index} ").as_bytes())?;
            stream.write_all(format!("{entry}\n").as_bytes())?;
            index += 1;
        }
    }

    /// Copies the primary's entries. The process exits if TCP loses, repeats or reorders any bytes.
    fn follow(&self, primary: &str) -> io::Result<()> {
        let mut stream = connect(primary, 3 * HEARTBEAT)?;
        if has_bug("no_heartbeat") {
            stream.set_read_timeout(None)?;
        }
        stream.write_all(b"follow\n")?;
        println!("following {primary}");
        self.state().0.clear();
        let mut reader = BufReader::new(stream);
        loop {
            let mut line = String::new();
            reader.read_line(&mut line)?;
            let line = line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?;
            let entries = &mut self.state().0;
            match line.strip_prefix(&format!("{} ", entries.len())) {
                Some(entry) if entry.starts_with("add ") || entry.starts_with("set ") => {
                    entries.push(entry.to_owned());
                }
                _ if line.is_empty() => {}
                _ => fail(&format!("the stream is out of order at {line:?}")),
            }
        }
    }
}

fn fail(message: &str) -> ! {
    eprintln!("{message}");
    std::process::exit(1)
}

fn main() -> io::Result<()> {
    if variable("ROLE") == "driver" {
        return driver::run();
    }
    let primary = (variable("NUMBER") != "1").then(|| "store1".to_owned());
    let state = if primary.is_none() { Log::recover()? } else { (Vec::new(), None) };
    let store = Arc::new(Store {
        primary,
        state: Mutex::new(state),
        has_grown: Condvar::new(),
        writes: AtomicU32::new(0),
    });
    if let Some(primary) = store.primary.clone() {
        let store = Arc::clone(&store);
        thread::spawn(move || {
            loop {
                _ = store.follow(&primary);
                thread::sleep(HEARTBEAT);
            }
        });
    }
    let listener = TcpListener::bind((variable("ADDRESS"), PORT))?;
    println!("listening with {} entries", store.state().0.len());
    loop {
        let (stream, _) = listener.accept()?;
        let store = Arc::clone(&store);
        thread::spawn(move || store.serve(&stream));
    }
}

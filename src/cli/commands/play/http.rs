//! One HTTP/1.1 exchange on a connection, within limits of size and time.
//!
//! ```text
//!   head (httparse) ──▶ body of Content-Length bytes ──▶ response ──▶ close
//! ```
//!
//! A connection is never reused, so a response ends where the connection does and can be streamed.
//!
//! Limits: a request body cannot be chunked. Browsers do not chunk a string.

use crate::{
    linux::support::waiting::{Deadline, is_interrupted},
    teaching::playground::{REQUEST_BYTES_MAX, error_response, too_large_message},
};
use std::{
    io::{self, ErrorKind, Read as _, Write as _},
    net::{Shutdown, TcpStream},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

pub(super) const OK: &str = "200 OK";
pub(super) const BAD_REQUEST: &str = "400 Bad Request";
pub(super) const FORBIDDEN: &str = "403 Forbidden";
pub(super) const NOT_FOUND: &str = "404 Not Found";
const TIMEOUT: &str = "408 Request Timeout";
const TOO_LARGE: &str = "413 Content Too Large";
const HEAD_TOO_LARGE: &str = "431 Request Header Fields Too Large";

/// The interval between checks for Ctrl-C and for a closed connection.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time that a client has to send its request, and to accept each part of the response.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(10);
/// Cookies of other local servers are sent here too, so a head can be large.
const HEAD_BYTES_MAX: usize = 64 << 10;
const HEADERS_MAX: usize = 100;

const COMMON_HEADERS: &str = "Connection: close\r\n\
    Cache-Control: no-store\r\n\
    X-Content-Type-Options: nosniff\r\n\
    Referrer-Policy: same-origin\r\n\
    Cross-Origin-Resource-Policy: same-origin\r\n\
    Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self' data: blob:; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'self'\r\n";

/// The status and the reason of a refused request.
pub(super) struct Refusal {
    status: &'static str,
    message: String,
}

impl Refusal {
    pub(super) fn new(status: &'static str, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }
}

/// The request line and the headers.
pub(super) struct Head {
    pub(super) method: String,
    pub(super) path: String,
    headers: Vec<(String, String)>,
}

impl Head {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let header = self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        header.map(|(_, value)| value.as_str())
    }
}

struct Socket {
    stream: TcpStream,
    /// Whether a valid request has arrived.
    is_admitted: AtomicBool,
}

/// Lets the thread that accepts connections observe and close one.
pub(super) struct Handle(Weak<Socket>);

impl Handle {
    pub(super) fn is_open(&self) -> bool {
        self.0.strong_count() > 0
    }

    /// Returns whether the connection is open, and has sent no valid request.
    pub(super) fn is_idle(&self) -> bool {
        self.0.upgrade().is_some_and(|socket| !socket.is_admitted.load(Ordering::Relaxed))
    }

    pub(super) fn close(self) {
        _ = self.0.upgrade().map(|socket| socket.stream.shutdown(Shutdown::Both));
    }
}

pub(super) struct Connection {
    socket: Arc<Socket>,
    /// The bytes that are received but not yet parsed.
    received: Vec<u8>,
    opened_at: Deadline,
}

impl Connection {
    pub(super) fn new(stream: TcpStream) -> Self {
        // These fail only if the connection is already closed.
        _ = stream.set_read_timeout(Some(POLL_INTERVAL));
        _ = stream.set_write_timeout(Some(TRANSFER_TIME_MAX));
        _ = stream.set_nodelay(true);
        let socket = Arc::new(Socket { stream, is_admitted: AtomicBool::new(false) });
        Self { socket, received: Vec::new(), opened_at: Deadline::now() }
    }

    pub(super) fn handle(&self) -> Handle {
        Handle(Arc::downgrade(&self.socket))
    }

    /// Protects the connection from being closed as idle.
    pub(super) fn admit(&self) {
        self.socket.is_admitted.store(true, Ordering::Relaxed);
    }

    fn stream(&self) -> &TcpStream {
        &self.socket.stream
    }

    pub(super) fn read_head(&mut self) -> Result<Head, Refusal> {
        while self.received.len() <= HEAD_BYTES_MAX {
            self.receive()?;
            let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
            let mut request = httparse::Request::new(&mut headers);
            let malformed = |error| Refusal::new(BAD_REQUEST, format!("malformed HTTP: {error}"));
            let status = request.parse(&self.received).map_err(malformed)?;
            let httparse::Status::Complete(length) = status else { continue };
            let owned = |header: &httparse::Header<'_>| {
                (header.name.to_owned(), String::from_utf8_lossy(header.value).into_owned())
            };
            let head = Head {
                method: request.method.unwrap_or_default().to_owned(),
                path: request.path.unwrap_or_default().to_owned(),
                headers: request.headers.iter().map(owned).collect(),
            };
            self.received.drain(..length);
            return Ok(head);
        }
        Err(Refusal::new(HEAD_TOO_LARGE, format!("the headers exceed {HEAD_BYTES_MAX} bytes")))
    }

    pub(super) fn read_body(&mut self, head: &Head) -> Result<String, Refusal> {
        let length = head.header("content-length").and_then(|length| length.parse::<u64>().ok());
        let length =
            length.ok_or_else(|| Refusal::new(BAD_REQUEST, "Content-Length is missing"))?;
        if length > REQUEST_BYTES_MAX as u64 {
            return Err(Refusal::new(TOO_LARGE, too_large_message()));
        }
        while self.received.len() < length as usize {
            self.receive()?;
        }
        String::from_utf8(self.received.drain(..length as usize).collect())
            .map_err(|_| Refusal::new(BAD_REQUEST, "the request is not UTF-8"))
    }

    /// Waits for at least one more byte.
    fn receive(&mut self) -> Result<(), Refusal> {
        let mut buffer = [0; 16 << 10];
        while self.opened_at.elapsed() < TRANSFER_TIME_MAX && !is_interrupted() {
            match self.stream().read(&mut buffer) {
                Err(error) if is_transient(&error) => {}
                Ok(0) | Err(_) => break,
                Ok(length) => {
                    self.received.extend(&buffer[..length]);
                    return Ok(());
                }
            }
        }
        Err(Refusal::new(TIMEOUT, "the request is incomplete"))
    }

    /// Sends the head of a response and the start of its body. A client that has left is ignored.
    pub(super) fn send(&mut self, status: &str, media_type: &str, body: &str) {
        let response = format!(
            "HTTP/1.1 {status}\r\nContent-Type: {media_type}; charset=utf-8\r\n{COMMON_HEADERS}\r\n{body}"
        );
        _ = self.stream().write_all(response.as_bytes());
    }

    pub(super) fn refuse(&mut self, refusal: &Refusal) {
        self.send(refusal.status, "application/json", &(error_response(&refusal.message) + "\n"));
        // Closing with unread input would reset the connection, and the client could lose the reply.
        _ = self.stream().shutdown(Shutdown::Write);
        while self.receive().is_ok() {
            self.received.clear();
        }
    }

    /// Returns a handle for streaming the rest of the response.
    pub(super) fn body_stream(&self) -> io::Result<TcpStream> {
        self.stream().try_clone()
    }
}

fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

/// Returns whether the client has closed the connection, without blocking.
pub(super) fn is_closed(stream: &TcpStream) -> bool {
    let peeked = stream.set_nonblocking(true).and_then(|()| stream.peek(&mut [0]));
    _ = stream.set_nonblocking(false);
    peeked.map_or_else(|error| !is_transient(&error), |length| length == 0)
}

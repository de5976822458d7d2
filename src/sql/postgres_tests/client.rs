//! A minimal client of PostgreSQL's wire protocol: a cleartext password, and queries with or
//! without bound parameters.
//!
//! ```text
//!   send, bind ──▶ server ──rows, tag or error, ReadyForQuery──▶ Some(Reply)
//!                         └─notice "still waiting"─────────────▶ is_waiting
//! ```
//!
//! With `log_lock_waits`, the server reports a wait once it has checked it for a deadlock, so the
//! client never sleeps.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    time::Duration,
};

const PROTOCOL_VERSION: u32 = 3 << 16;
const CLEARTEXT_PASSWORD: u32 = 3;

/// The result of the last statement of a query.
#[derive(Debug, Default)]
pub(super) struct Reply {
    pub(super) columns: Vec<String>,
    pub(super) rows: Vec<Vec<String>>,
    /// Such as `UPDATE 2`.
    pub(super) tag: String,
    /// The SQLSTATE and the message.
    pub(super) error: Option<(String, String)>,
}

pub(super) struct Client {
    stream: BufReader<TcpStream>,
    reply: Reply,
    /// The server has reported a wait, but not yet its end.
    pub(super) is_waiting: bool,
}

impl Client {
    /// Connects and logs in to `postgresql://USER:PASSWORD@127.0.0.1:PORT/DATABASE`.
    pub(super) fn connect(url: &str) -> Self {
        let parts: Vec<_> = url.split([':', '/', '@']).collect();
        let ["postgresql", "", "", user, password, host @ "127.0.0.1", port, database] = parts[..]
        else {
            panic!("expected the URL of a temporary server on loopback");
        };
        let stream = TcpStream::connect((host, port.parse().unwrap())).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let stream = BufReader::new(stream);
        let mut client = Self { stream, reply: Reply::default(), is_waiting: false };
        let options = format!("user\0{user}\0database\0{database}\0\0");
        client.write(b"", &[&PROTOCOL_VERSION.to_be_bytes(), options.as_bytes()].concat());
        assert_eq!(client.read(), (b'R', CLEARTEXT_PASSWORD.to_be_bytes().to_vec()));
        client.write(b"p", format!("{password}\0").as_bytes());
        assert_eq!(client.finish().error, None);
        client
    }

    pub(super) fn send(&mut self, sql: &str) {
        self.write(b"Q", format!("{sql}\0").as_bytes());
    }

    /// Sends a statement with the extended query protocol. Each parameter is a type OID (0 if
    /// unspecified) and a value in text format.
    pub(super) fn bind(&mut self, sql: &str, parameters: &[(u32, Option<String>)]) {
        let count = (parameters.len() as u16).to_be_bytes();
        let mut parse = [format!("\0{sql}\0").as_bytes(), &count].concat();
        let mut bind = [&[0; 4][..], &count].concat();
        for (kind, value) in parameters {
            parse.extend(kind.to_be_bytes());
            bind.extend(value.as_ref().map_or(-1, |text| text.len() as i32).to_be_bytes());
            bind.extend(value.iter().flat_map(|text| text.bytes()));
        }
        bind.extend([0; 2]);
        let messages: [(&[u8], &[u8]); 5] =
            [(b"P", &parse), (b"B", &bind), (b"D", b"P\0"), (b"E", &[0; 5]), (b"S", b"")];
        let bytes = messages.map(|(kind, body)| message(kind, body)).concat();
        self.stream.get_mut().write_all(&bytes).unwrap();
    }

    /// Runs a query that must succeed.
    pub(super) fn query(&mut self, sql: &str) -> Vec<Vec<String>> {
        self.send(sql);
        let reply = self.finish();
        assert_eq!(reply.error, None, "{sql}");
        reply.rows
    }

    /// Blocks until the query ends.
    pub(super) fn finish(&mut self) -> Reply {
        std::iter::repeat_with(|| self.receive()).flatten().next().unwrap()
    }

    /// Reads one message from the server. Returns the full reply if the message completes the
    /// query.
    pub(super) fn receive(&mut self) -> Option<Reply> {
        let (kind, body) = self.read();
        match kind {
            b'T' => self.reply.columns = column_names(&body),
            b'D' => self.reply.rows.push(values(&body)),
            b'C' => self.reply.tag = text(&body[..body.len() - 1]),
            b'N' if field(&body, b'M').contains(" acquired ") => self.is_waiting = false,
            b'N' if field(&body, b'M').contains(" still waiting ") => self.is_waiting = true,
            b'E' => {
                self.reply.error = Some((field(&body, b'C'), field(&body, b'M')));
                self.is_waiting = false;
            }
            b'Z' => return Some(std::mem::take(&mut self.reply)),
            _ => {}
        }
        None
    }

    pub(super) fn has_input(&mut self) -> bool {
        self.stream.get_ref().set_nonblocking(true).unwrap();
        let has_input = self.stream.fill_buf().is_ok();
        self.stream.get_ref().set_nonblocking(false).unwrap();
        has_input
    }

    fn write(&mut self, kind: &[u8], body: &[u8]) {
        self.stream.get_mut().write_all(&message(kind, body)).unwrap();
    }

    fn read(&mut self) -> (u8, Vec<u8>) {
        let mut header = [0; 5];
        self.stream.read_exact(&mut header).expect("the server answers");
        let [kind, length @ ..] = header;
        let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
        self.stream.read_exact(&mut body).expect("the server answers");
        (kind, body)
    }
}

fn message(kind: &[u8], body: &[u8]) -> Vec<u8> {
    [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Extracts the field with this type code from an `ErrorResponse` or `NoticeResponse` message.
fn field(body: &[u8], code: u8) -> String {
    text(body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[code])).unwrap())
}

/// Parses the column names from a `RowDescription` message.
fn column_names(body: &[u8]) -> Vec<String> {
    const BYTES_AFTER_NAME: usize = 19;
    let mut names = Vec::new();
    let mut rest = &body[2..];
    while let Some(end) = rest.iter().position(|byte| *byte == 0) {
        names.push(text(&rest[..end]));
        rest = &rest[end + BYTES_AFTER_NAME..];
    }
    names
}

/// Parses the column values from a `DataRow` message.
fn values(body: &[u8]) -> Vec<String> {
    let mut values = Vec::new();
    let mut rest = &body[2..];
    while let Some((length, tail)) = rest.split_first_chunk() {
        let length = usize::try_from(i32::from_be_bytes(*length)).ok();
        values.push(length.map_or("NULL".into(), |length| text(&tail[..length])));
        rest = &tail[length.unwrap_or(0)..];
    }
    values
}

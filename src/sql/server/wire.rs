//! The messages of PostgreSQL's wire protocol, version 3, in both directions.
//!
//! A proxy must also read a client's messages and write a server's, which client libraries do not.
//! Reading never fails: a field past the end of a message is empty, and the server rejects the message.

use super::Parameters;

const PROTOCOL_VERSION: i32 = 3 << 16;

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct Message {
    pub(crate) kind: u8,
    pub(crate) body: Vec<u8>,
}

/// The types of a client's messages.
pub(super) mod request {
    pub(in crate::sql) const QUERY: u8 = b'Q';
    pub(in crate::sql) const PARSE: u8 = b'P';
    pub(in crate::sql) const BIND: u8 = b'B';
    pub(in crate::sql) const DESCRIBE: u8 = b'D';
    pub(in crate::sql) const EXECUTE: u8 = b'E';
    pub(in crate::sql) const CLOSE: u8 = b'C';
    pub(in crate::sql) const SYNC: u8 = b'S';
    pub(in crate::sql) const FLUSH: u8 = b'H';
    pub(in crate::sql) const CALL: u8 = b'F';
    pub(in crate::sql) const COPY_DATA: u8 = b'd';
    pub(in crate::sql) const COPY_DONE: u8 = b'c';
    pub(in crate::sql) const COPY_FAIL: u8 = b'f';
    pub(in crate::sql) const TERMINATE: u8 = b'X';

    /// All that a client may send after its startup.
    pub(in crate::sql) const ALL: [u8; 13] = [
        QUERY, PARSE, BIND, DESCRIBE, EXECUTE, CLOSE, SYNC, FLUSH, CALL, COPY_DATA, COPY_DONE,
        COPY_FAIL, TERMINATE,
    ];
}

/// The types of a server's messages.
pub(crate) mod response {
    pub(crate) const READY: u8 = b'Z';
    pub(crate) const ERROR: u8 = b'E';
    pub(crate) const BACKEND_KEY: u8 = b'K';
    pub(in crate::sql) const NOTICE: u8 = b'N';
    pub(in crate::sql) const NOTIFICATION: u8 = b'A';
    pub(in crate::sql) const ROW_DESCRIPTION: u8 = b'T';
    pub(crate) const ROW: u8 = b'D';
    pub(in crate::sql) const COMPLETE: u8 = b'C';
    pub(in crate::sql) const SUSPENDED: u8 = b's';
    pub(in crate::sql) const PARAMETER_DESCRIPTION: u8 = b't';
    pub(in crate::sql) const COPY_IN: u8 = b'G';
}

impl Message {
    pub(super) fn new(kind: u8) -> Self {
        Self { kind, body: Vec::new() }
    }

    pub(super) fn bytes(mut self, bytes: &[u8]) -> Self {
        self.body.extend_from_slice(bytes);
        self
    }

    pub(super) fn text(self, text: &str) -> Self {
        self.bytes(text.as_bytes()).bytes(&[0])
    }

    pub(super) fn short(self, number: usize) -> Self {
        self.bytes(&(number as u16).to_be_bytes())
    }

    pub(super) fn int(self, number: i32) -> Self {
        self.bytes(&number.to_be_bytes())
    }

    pub(crate) fn query(sql: &str) -> Self {
        Self::new(request::QUERY).text(sql)
    }

    /// Prepares the unnamed statement. The type 0 is left to the server.
    pub(super) fn parse(sql: &str, types: &[u32]) -> Self {
        let message = Self::new(request::PARSE).text("").text(sql).short(types.len());
        types.iter().fold(message, |message, oid| message.int(oid.cast_signed()))
    }

    /// Returns the messages that run one statement, with parameters and results as text.
    pub(super) fn execute(sql: &str, parameters: &[(u32, Option<String>)]) -> [Self; 5] {
        let types: Vec<u32> = parameters.iter().map(|(oid, _)| *oid).collect();
        let mut bind = Self::new(request::BIND).text("").text("").short(0).short(parameters.len());
        for (_, value) in parameters {
            bind = match value {
                Some(text) => bind.int(text.len() as i32).bytes(text.as_bytes()),
                None => bind.int(-1),
            };
        }
        [
            Self::parse(sql, &types),
            bind.short(0),
            Self::new(request::DESCRIBE).text("P"),
            Self::new(request::EXECUTE).text("").int(0),
            Self::new(request::SYNC),
        ]
    }

    pub(crate) fn write(&self, buffer: &mut Vec<u8>) {
        buffer.push(self.kind);
        buffer.extend((self.body.len() as u32 + 4).to_be_bytes());
        buffer.extend_from_slice(&self.body);
    }

    /// Takes the first message, if it is complete.
    pub(crate) fn take(bytes: &mut &[u8]) -> Option<Self> {
        let (&kind, mut rest) = bytes.split_first()?;
        let body = take_frame(&mut rest)?.to_vec();
        *bytes = rest;
        Some(Self { kind, body })
    }

    pub(crate) fn reader(&self) -> Reader<'_> {
        Reader(&self.body)
    }

    /// Returns the SQL of a `Query` or a `Parse`.
    pub(super) fn sql(&self) -> Option<String> {
        let mut reader = self.reader();
        if self.kind == request::PARSE {
            reader.terminated();
        }
        matches!(self.kind, request::QUERY | request::PARSE).then(|| reader.text())
    }

    /// Returns the messages that run a statement without a `Sync`, and keep a client's unnamed one.
    pub(super) fn execute_aside(sql: &str) -> [Self; 5] {
        const NAME: &str = "splitbrain";
        [
            Self::new(request::PARSE).text(NAME).text(sql).short(0),
            Self::new(request::BIND).text(NAME).text(NAME).short(0).short(0).short(0),
            Self::new(request::EXECUTE).text(NAME).int(0),
            Self::new(request::CLOSE).bytes(b"P").text(NAME),
            Self::new(request::CLOSE).bytes(b"S").text(NAME),
        ]
    }

    /// Returns an error in which one field has another value.
    pub(super) fn with_field(&self, code: u8, value: &str) -> Self {
        let replaced = [&[code], value.as_bytes()].concat();
        let fields = self.body.split(|byte| *byte == 0);
        let fields: Vec<&[u8]> =
            fields.map(|it| if it.first() == Some(&code) { &replaced[..] } else { it }).collect();
        Self { kind: self.kind, body: fields.join(&0) }
    }

    /// Returns an error or a notice without the file, line and routine of the server that raised it.
    /// They change between the server's versions.
    pub(super) fn without_source_location(&self) -> Self {
        let fields = self.body.split(|byte| *byte == 0);
        let is_location = |field: &[u8]| matches!(field.first(), Some(b'F' | b'L' | b'R'));
        let fields: Vec<&[u8]> = fields.filter(|field| !is_location(field)).collect();
        Self { kind: self.kind, body: fields.join(&0) }
    }

    /// Returns a field of an error or a notice, such as `C` for the SQLSTATE.
    pub(crate) fn field(&self, code: u8) -> Option<String> {
        let field =
            self.body.split(|byte| *byte == 0).find(|field| field.first() == Some(&code))?;
        Some(String::from_utf8_lossy(&field[1..]).into_owned())
    }

    /// Returns an error with only these fields.
    pub(super) fn error(sqlstate: &str, message: &str) -> Self {
        let fields = ["SERROR", "VERROR", &format!("C{sqlstate}"), &format!("M{message}"), ""];
        fields.into_iter().fold(Self::new(response::ERROR), Self::text)
    }

    /// Returns the columns of a row description.
    pub(super) fn columns(&self) -> Vec<Column> {
        let mut reader = self.reader();
        let count = reader.short();
        let column = |_| {
            let name = reader.text();
            reader.take(6);
            let oid = reader.int().cast_unsigned();
            reader.take(6);
            Column { name, oid, is_binary: reader.short() == 1 }
        };
        (0..count).map(column).collect()
    }
}

#[derive(Clone, Debug, serde::Serialize)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) oid: u32,
    pub(super) is_binary: bool,
}

/// A single format applies to all values, and none means text.
pub(super) struct Formats(Vec<usize>);

impl Formats {
    pub(super) fn is_binary(&self, index: usize) -> bool {
        self.0.get(index).or(self.0.first()) == Some(&1)
    }
}

pub(crate) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn take(&mut self, length: usize) -> &'a [u8] {
        let taken;
        (taken, self.0) = self.0.split_at(length.min(self.0.len()));
        taken
    }

    pub(super) fn short(&mut self) -> usize {
        self.take(2).try_into().map_or(0, u16::from_be_bytes).into()
    }

    pub(crate) fn int(&mut self) -> i32 {
        self.take(4).try_into().map_or(0, i32::from_be_bytes)
    }

    /// Takes a string and its terminator.
    pub(super) fn terminated(&mut self) -> &'a [u8] {
        let text = self.take(self.0.iter().position(|byte| *byte == 0).unwrap_or(self.0.len()));
        self.take(1);
        text
    }

    pub(super) fn text(&mut self) -> String {
        String::from_utf8_lossy(self.terminated()).into_owned()
    }

    /// Takes a list of format codes of a `Bind`.
    pub(super) fn formats(&mut self) -> Formats {
        Formats((0..self.short()).map(|_| self.short()).collect())
    }

    /// Takes the values of a row or of a `Bind`. NULL is `None`.
    pub(crate) fn values(&mut self) -> Vec<Option<&'a [u8]>> {
        (0..self.short())
            .map(|_| usize::try_from(self.int()).ok().map(|length| self.take(length)))
            .collect()
    }
}

/// Takes a length and the bytes that it counts, if they are complete.
pub(super) fn take_frame<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = bytes.split_first_chunk()?;
    let body;
    (body, *bytes) =
        rest.split_at_checked((u32::from_be_bytes(*length) as usize).saturating_sub(4))?;
    Some(body)
}

/// Returns the first bytes of a connection.
pub(crate) fn startup(parameters: &[(String, String)]) -> Vec<u8> {
    let add = |message: Message, (name, value): &(String, String)| message.text(name).text(value);
    let mut bytes = Vec::new();
    parameters.iter().fold(Message::new(0).int(PROTOCOL_VERSION), add).text("").write(&mut bytes);
    bytes.split_off(1)
}

/// What a client's first frame asks for.
pub(super) enum Startup {
    Connect(Parameters),
    Encryption,
    /// Ends the statement of a connection, if the key is the one that its greeting had.
    Cancel {
        process: i32,
        key: i32,
    },
    /// Has the major version of the protocol.
    Unknown(i32),
}

impl Startup {
    pub(super) fn read(frame: &[u8]) -> Self {
        const SPECIAL: i32 = 1234 << 16;
        let mut reader = Reader(frame);
        let code = reader.int();
        match code.wrapping_sub(SPECIAL) {
            5678 => Self::Cancel { process: reader.int(), key: reader.int() },
            5679 | 5680 => Self::Encryption,
            _ if code >> 16 != PROTOCOL_VERSION >> 16 => Self::Unknown(code >> 16),
            _ => {
                let pair =
                    || Some((reader.text(), reader.text())).filter(|(name, _)| !name.is_empty());
                Self::Connect(std::iter::from_fn(pair).collect())
            }
        }
    }
}

pub(super) fn encode<'a>(messages: impl IntoIterator<Item = &'a Message>) -> Vec<u8> {
    let mut bytes = Vec::new();
    messages.into_iter().for_each(|message| message.write(&mut bytes));
    bytes
}

/// Returns whether a server's messages leave their session outside a transaction.
pub(crate) fn ends_idle(bytes: &[u8]) -> bool {
    bytes.ends_with(&[response::READY, 0, 0, 0, 5, b'I'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_loses_only_its_source_location() {
        let located =
            ["SERROR", "VERROR", "C23505", "MFailed", "Fnbtinsert.c", "L664", "Rcheck", ""];
        let located = located.into_iter().fold(Message::new(response::ERROR), Message::text);
        assert_eq!(located.without_source_location().body, Message::error("23505", "Failed").body);
    }
}

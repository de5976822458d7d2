//! The server's answers to one request, and the result that they amount to.
//!
//! An application gets the messages as they are. Stories and checks read the outcome from them.

use super::{
    ClientRequest, binary, values,
    wire::{self, Message, response},
};
use crate::{
    base::symbol::intern,
    sql::{Error, Outcome, Row, prelude::*},
};

/// The server's answers to one request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answer {
    pub(super) messages: Vec<Message>,
    /// A digest of the messages, and of the rows that the request wrote.
    pub(crate) digest: u64,
    /// The latest SQL that the connection has run.
    pub(crate) statement: String,
}

impl Answer {
    pub(crate) fn bytes(&self) -> Vec<u8> {
        wire::encode(&self.messages)
    }

    pub(super) fn find(&self, kind: u8) -> Option<&Message> {
        self.messages.iter().find(|message| message.kind == kind)
    }

    pub(crate) fn error(&self) -> Option<Error> {
        let message = self.find(response::ERROR)?;
        let field = |code| message.field(code).unwrap_or_default();
        Some(Error::new(intern(&field(b'C')), field(b'M')))
    }

    /// Returns whether one of its statements has updated or deleted more than one row.
    pub(crate) fn changes_several_rows(&self) -> bool {
        let tags = self.messages.iter().filter(|message| message.kind == response::COMPLETE);
        tags.map(|message| message.reader().text()).any(|tag| {
            matches!(tag.split_once(' '), Some(("UPDATE" | "DELETE" | "MERGE", count)) if !["0", "1"].contains(&count))
        })
    }

    /// Returns the rows that have no description, or whose values are all needed as text.
    pub(super) fn texts(&self) -> Vec<Vec<Option<String>>> {
        let text =
            |value: Option<&[u8]>| value.map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        let rows = self.messages.iter().filter(|message| message.kind == response::ROW);
        rows.map(|row| row.reader().values().into_iter().map(text).collect()).collect()
    }

    /// Returns the result of the last statement, with at most `rows_max` rows. A result in binary
    /// format has only its count.
    pub(crate) fn outcome(&self, rows_max: usize) -> Result<Outcome, Error> {
        self.read(rows_max, None)
    }

    /// Returns the result of a driver's last statement with its first row, in either format.
    pub(crate) fn first_row(&self, request: &ClientRequest) -> Result<Outcome, Error> {
        self.read(1, Some(request))
    }

    fn read(&self, rows_max: usize, request: Option<&ClientRequest>) -> Result<Outcome, Error> {
        self.error().map_or(Ok(()), Err)?;
        let mut outcome = Outcome::default();
        // A driver may have had them described when it prepared the statement.
        let mut columns = request.map(|request| request.columns.clone()).unwrap_or_default();
        let mut rows = Vec::<Row>::new();
        for message in &self.messages {
            match message.kind {
                response::ROW_DESCRIPTION => columns = message.columns(),
                response::ROW if rows.len() < rows_max => {
                    let value = |(column, value): (&wire::Column, Option<&[u8]>)| {
                        let text = match value {
                            Some(bytes) if column.is_binary => request
                                .and_then(|_| binary::text(column.oid, bytes))
                                .map(Into::into),
                            _ => value.map(String::from_utf8_lossy),
                        };
                        values::decode(column.oid, text.as_deref())
                    };
                    rows.push(columns.iter().zip(message.reader().values()).map(value).collect());
                }
                response::COMPLETE => {
                    let tag = message.reader().text();
                    let count = tag.rsplit(' ').next().and_then(|count| count.parse().ok());
                    let names = columns.drain(..).map(|column| Symbol::new(&column.name)).collect();
                    let count = count.unwrap_or(rows.len() as u64);
                    let rows = std::mem::take(&mut rows);
                    outcome = Outcome { rows, count, columns: Some(names), ..Outcome::default() };
                }
                // The client has asked for only the first rows.
                response::SUSPENDED if request.is_some() => {
                    let sent = self.messages.iter().filter(|it| it.kind == response::ROW).count();
                    let names = columns.iter().map(|column| Symbol::new(&column.name)).collect();
                    let rows = std::mem::take(&mut rows);
                    outcome = Outcome {
                        rows,
                        count: sent as u64,
                        columns: Some(names),
                        ..Outcome::default()
                    };
                }
                _ => {}
            }
        }
        Ok(outcome)
    }
}

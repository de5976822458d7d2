//! Delivers notifications in virtual time, with the ids that clients know their connections by.
//!
//! The server sends them in real time, so the proxy collects them at points that the run fixes.

use super::{ConnectionId, Proxy};
use crate::{
    base::model_version::Correction,
    sql::{
        lexer::{Kind, Lexer},
        server::{
            Backend, Failure,
            wire::{Message, request, response},
        },
    },
};

/// Returns whether SQL has a `LISTEN` inside a string, such as the body of a routine.
pub(in crate::sql::server) fn has_inner_listen(sql: &str) -> bool {
    Lexer::new(sql).any(|lexeme| lexeme.kind == Kind::String && mentions_listen(lexeme.text))
}

pub(in crate::sql::server) fn mentions_listen(text: &str) -> bool {
    text.split(|letter: char| !letter.is_alphabetic())
        .any(|word| word.eq_ignore_ascii_case("LISTEN"))
}

impl Proxy {
    pub(crate) fn has_notifications(&self, id: ConnectionId) -> bool {
        !self.connections[&id].notifications.is_empty()
    }

    /// Makes each idle listener hand over its notifications now, instead of in real time.
    /// `running` is in the middle of its request, and gets its own with its answer.
    pub(super) fn read_notifications(
        &mut self,
        running: Option<ConnectionId>,
    ) -> Result<(), Failure> {
        let listeners: Vec<(ConnectionId, Backend)> = self
            .connections
            .iter()
            .filter(|(_, it)| (it.listens || self.may_listen_in_routines) && it.is_idle())
            .filter(|(id, _)| Some(**id) != running)
            .map(|(id, connection)| (*id, connection.backend))
            .collect();
        for (id, backend) in listeners {
            let mut messages = self.exchange(backend, &[Message::new(request::SYNC)])?.messages;
            messages.retain(|message| message.kind == response::NOTIFICATION);
            messages.iter_mut().for_each(|message| self.name_sender(message));
            self.connection(id).notifications.append(&mut messages);
        }
        Ok(())
    }

    /// Replaces the process id of a notification's sender.
    pub(super) fn name_sender(&self, notification: &mut Message) {
        let sender = self.latest_users.get(&Backend(notification.reader().int()));
        let id =
            sender.filter(|_| self.version.has(Correction::VirtualProcessIds)).map_or(0, |id| id.0);
        for (byte, new) in notification.body.iter_mut().zip(id.to_be_bytes()) {
            *byte = new;
        }
    }
}

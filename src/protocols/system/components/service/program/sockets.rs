//! The connections of an application's drivers. Each is one session with the service's database.
//!
//! ```text
//!   database_send ──▶ Statement(bytes) ──▶ the server ──▶ Rows(bytes) ──▶ database
//!   a reset, or a timeout ─────────────────────────────────────────────▶ database(closed)
//! ```
//!
//! A session has one request in flight, so further bytes wait here.

use super::Input;
use crate::{
    base::{model_version::Correction, text::sanitize::sanitize},
    protocols::{
        blocks::program::{
            fail_seed,
            json::{Object, from_hex, to_hex},
        },
        system::{
            components::{
                Ctx, model,
                service::{Service, connections::NO_TASK},
            },
            model::{
                StatementModel, StatementRole,
                messages::session::Reply,
                op::{Op, WireRequest},
                values::{Context, REQUEST, Shared},
            },
        },
    },
    sql::server::RequestReader,
};
use std::sync::Arc;

/// Bytes that have not been sent on, with the task and the line that sent the first of them.
#[derive(Clone)]
struct Unsent {
    bytes: Vec<u8>,
    task: u64,
    place: Option<String>,
}

#[derive(Clone, Default)]
pub(super) struct Socket {
    session: Option<u64>,
    reader: RequestReader,
    unsent: Option<Unsent>,
    /// The task of the request in flight.
    awaited_by: Option<u64>,
    /// Whether that request has no statement of the application's own.
    is_bookkeeping: bool,
    /// Whether the program has been told that the connection is closed.
    is_closed: bool,
    /// Whether the program has closed it. As with TCP, the bytes that it has sent still arrive.
    is_closing: bool,
}

impl Service {
    /// Performs the effect `database_send` or `database_close`.
    pub(super) fn use_socket(
        &mut self,
        name: &str,
        effect: &mut Object<'_>,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), String> {
        let number = effect.required("connection")?;
        if name == "database_close" {
            self.close_socket(number, ctx);
            return Ok(());
        }
        let task = effect.optional("task")?.unwrap_or(NO_TASK);
        if task != NO_TASK && self.program_of(task).is_none() {
            return Err(format!("no task {task} is running"));
        }
        let bytes = from_hex(effect)?;
        let place = effect.optional::<String>("place")?.map(|place| sanitize(&place));
        let socket = self.host().sockets.entry(number).or_default();
        socket.unsent.get_or_insert(Unsent { bytes: Vec::new(), task, place }).bytes.extend(bytes);
        self.flush_socket(number, ctx);
        Ok(())
    }

    fn close_socket(&mut self, number: u64, ctx: &mut Ctx<'_>) {
        let Some(socket) = self.host().sockets.get_mut(&number) else { return };
        socket.is_closing = true;
        if socket.awaited_by.is_none() || !model(ctx).version.has(Correction::RequestOutlivesClient)
        {
            let session = socket.session;
            self.host().sockets.remove(&number);
            session.into_iter().for_each(|session| self.close_session(session, ctx));
        }
    }

    pub(super) fn program_of(&mut self, task: u64) -> Option<usize> {
        let host = self.host();
        host.running.get(&task).copied().or_else(|| Some(host.background.get(&task)?.program))
    }

    /// Marks one of the steps of an application's handler.
    pub(super) fn mark_step(&mut self, task: u64, name: &str, ctx: &mut Ctx<'_>) {
        if let Some(&step) = self
            .program_of(task)
            .and_then(|index| model(ctx).programs[index].steps.get(name.into()))
        {
            ctx.step_at(step);
        }
    }

    fn flush_socket(&mut self, number: u64, ctx: &mut Ctx<'_>) {
        let socket = self.host().sockets.get_mut(&number).expect("the socket is open");
        let is_free = socket.awaited_by.is_none() && !socket.is_closed;
        let Some(Unsent { mut bytes, task, place }) = socket.unsent.take_if(|_| is_free) else {
            return;
        };
        if model(ctx).version.has(Correction::RequestsInSteps) {
            let rest = bytes.split_off(socket.reader.request_length(&bytes));
            socket.unsent =
                (!rest.is_empty()).then(|| Unsent { bytes: rest, task, place: place.clone() });
        }
        let content = socket.reader.read(&bytes);
        let mut session = socket.session;
        socket.is_bookkeeping = content.is_bookkeeping();
        if !content.is_bookkeeping() {
            self.mark_step(task, if content.is_commit() { "Commit" } else { "Sql" }, ctx);
        }
        Self::note_request(task, ctx);
        let context =
            if task == NO_TASK { Context::default() } else { self.task(task).context.clone() };
        let context = context
            .with_fields(context.fields.iter().filter(|(name, _)| *name == *REQUEST).collect());
        let request = StatementModel {
            database: self.own_database(ctx),
            ops: Shared::new(vec![Op::Wire(Arc::new(WireRequest { bytes, content, place }))]),
            role: StatementRole::InTransaction,
            is_repeatable: false,
            on_standby: false,
        };
        let sent = self.send_in_session(task, &mut session, context, None, &request, ctx);
        let socket = self.host().sockets.get_mut(&number).expect("the socket is open");
        (socket.session, socket.awaited_by) = (session, Some(task));
        if let (Err(_), Some(session)) = (sent, session) {
            self.answer_socket(session, None, ctx);
        }
    }

    fn own_database(&self, ctx: &Ctx<'_>) -> usize {
        let service = self.model(ctx);
        let mut databases = model(ctx).databases.iter();
        databases.position(|it| Some(it.name) == service.settings.database).unwrap_or_else(|| {
            fail_seed(&format!(
                "it connects to PostgreSQL, and the service `{}` has no database\n\
                 write `databases: {{\"db\": ()}}`, and give the service `database: \"db\"`",
                service.name
            ))
        })
    }

    fn socket_of(&mut self, session: u64) -> Option<(u64, &mut Socket)> {
        let mut sockets = self.program.as_mut()?.sockets.iter_mut();
        sockets
            .find(|(_, socket)| socket.session == Some(session) && !socket.is_closed)
            .map(|(number, socket)| (*number, socket))
    }

    /// Sends an empty request, whose answer has the notifications of a listener.
    pub(in super::super) fn fetch_notifications(&mut self, session: u64, ctx: &mut Ctx<'_>) {
        if let Some((number, socket)) =
            self.socket_of(session).filter(|(_, socket)| socket.awaited_by.is_none())
        {
            socket.unsent = Some(Unsent { bytes: Vec::new(), task: NO_TASK, place: None });
            self.flush_socket(number, ctx);
        }
    }

    /// Passes a reply to a driver, or without one the end of its connection. Returns false unless the
    /// session is that of a socket.
    pub(in super::super) fn answer_socket(
        &mut self,
        session: u64,
        reply: Option<&Reply>,
        ctx: &mut Ctx<'_>,
    ) -> bool {
        let Some((number, socket)) = self.socket_of(session) else { return false };
        let answer = reply.and_then(|reply| reply.server.as_deref());
        let task = socket.awaited_by.take();
        socket.is_closed = answer.is_none_or(|answer| answer.is_closed);
        let bytes = answer.map_or(&[][..], |answer| &answer.bytes);
        socket.reader.read_answer(bytes);
        let data = to_hex(bytes);
        let is_closed = socket.is_closed;
        let is_bookkeeping = socket.is_bookkeeping;
        let has_committed = answer.is_some_and(|answer| answer.has_committed);
        if socket.is_closing {
            self.flush_socket(number, ctx);
            self.close_socket(number, ctx);
            return true;
        }
        if let Some(task) = task.filter(|task| *task != NO_TASK) {
            Self::note_reply(task, ctx);
            self.task(task).has_effects |= answer.is_none_or(|answer| answer.has_committed);
            if has_committed {
                self.mark_step(task, "AfterCommit", ctx);
            }
        }
        let members = format!(r#","connection":{number},"data":"{data}","closed":{is_closed}"#);
        let description = "an answer of the database".to_owned();
        let input = Input { on: "database", members, description };
        match task.filter(|_| !is_bookkeeping) {
            Some(task) => self.queue_answer(task, input, &data, has_committed, ctx),
            None => self.push_input(input),
        }
        self.flush_socket(number, ctx);
        true
    }
}

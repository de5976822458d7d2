//! Assembles a run's work notes into executions of handlers and sagas.
//!
//! ```text
//!   WorkNote … ──by node and task──▶ Execution { actions: [Performed { retries, blocked, answer }] }
//! ```
//!
//! An execution without an end was cut off by a crash, or by the end of the run.

use crate::{
    base::{
        fields::{Fields, Scalar},
        ids::OpId,
        symbol::Symbol,
    },
    engine::events::named::EventValue,
    engine::observe::work::{
        Action, ActionEffect, Answer, Delivery, Input, Selection, ServerChoice, Work, WorkNote,
    },
    report::causality::prelude::*,
    vocabulary::blueprint::{actions, events::is_data},
};
use std::{borrow::Cow, collections::BTreeMap};

/// The field that holds the number of the client request that caused some work.
pub(crate) const REQUEST: &str = "request";

/// A client request, or else a tick.
pub(crate) type Origin = (Option<OpId>, Option<i64>);

/// One execution of a handler or a saga on one node.
pub(crate) struct Execution<'a> {
    pub(crate) node: NodeId,
    pub(crate) name: Symbol,
    pub(crate) input: Input,
    pub(crate) fields: &'a Fields,
    pub(crate) start: &'a WorkNote,
    /// The delivery of its job.
    pub(crate) delivery: Option<Delivery>,
    /// Whether its job was acknowledged before it ran.
    pub(crate) is_acknowledged: bool,
    /// Whether a `Refuse` has ended it.
    has_refused: bool,
    pub(crate) actions: Vec<Performed<'a>>,
    /// The actions of the scenario that it reached, including those that send no request.
    pub(crate) reached: Vec<Reached>,
    /// The action that it would have begun next.
    pub(crate) planned: Option<&'a str>,
    /// Its end, and the reason if it failed.
    pub(crate) end: Option<(&'a WorkNote, Option<&'static str>)>,
}

pub(crate) struct Reached {
    pub(crate) at: Time,
    /// An index into the blueprint's actions.
    pub(crate) action: usize,
    /// The index of its request among the execution's actions.
    pub(crate) performed: Option<usize>,
}

pub(crate) struct Performed<'a> {
    pub(crate) action: &'a Action,
    pub(crate) start: &'a WorkNote,
    slot: usize,
    /// The statements of a session share it.
    pub(crate) call: u64,
    /// The failed attempts that were repeated, with their reasons.
    pub(crate) retries: Vec<(&'a WorkNote, &'static str)>,
    /// The starts of the attempts after the first.
    pub(crate) resends: Vec<&'a WorkNote>,
    /// Whether it has failed because its connection was reset.
    pub(crate) is_reset: bool,
    /// The start of a wait for a lock or a connection, and the index of the execution that held it.
    pub(crate) blocked: Option<(&'a WorkNote, usize)>,
    /// The execution that it waited for last, if that is another one.
    pub(crate) last_holder: Option<usize>,
    /// The seed's choices for it.
    pub(crate) choices: Vec<&'a ServerChoice>,
    /// Whether a rollback to a savepoint has undone it.
    pub(crate) is_undone: bool,
    pub(crate) answer: Option<(&'a WorkNote, &'a Answer)>,
    /// The values of the answer, and the number of rows of a SQL statement.
    pub(crate) returned: Option<(&'a Fields, Option<u64>)>,
    /// Whether it has ended one of several transactions of its session.
    ends_transaction: bool,
    /// The index of the last action of its transaction.
    pub(crate) commit: usize,
    /// The term and the index of the log entry that it committed, if a session wrote one.
    pub(crate) position: Option<(u32, u32)>,
}

impl Performed<'_> {
    pub(crate) fn end(&self) -> Time {
        self.answer.map_or(Time::MAX, |(note, _)| note.at)
    }

    pub(crate) fn is_write(&self) -> bool {
        matches!(self.action.kind, ActionEffect::Write | ActionEffect::Commit)
    }

    pub(crate) fn is_access(&self) -> bool {
        self.is_write() || self.action.kind == ActionEffect::Read
    }

    pub(crate) fn rows(&self) -> Option<u64> {
        self.returned?.1
    }

    pub(crate) fn reads(&self) -> Cow<'_, [Selection]> {
        self.or_tables(&self.action.reads, true)
    }

    pub(crate) fn writes(&self) -> Cow<'_, [Selection]> {
        self.or_tables(&self.action.writes, self.is_write())
    }

    /// Returns whether only the tables that it names are known.
    pub(crate) fn is_opaque(&self) -> bool {
        self.action.reads.is_empty() && self.action.writes.is_empty()
    }

    /// An opaque statement may use every row of its tables, apart from its plain equalities.
    fn or_tables<'s>(&self, known: &'s [Selection], uses_tables: bool) -> Cow<'s, [Selection]> {
        match self.is_opaque() && uses_tables {
            true => self
                .action
                .tables
                .iter()
                .map(|table| Selection {
                    fixed: self.action.fixed.clone(),
                    ..Selection::all(*table)
                })
                .collect(),
            false => Cow::Borrowed(known),
        }
    }

    /// Returns whether the answer has set a field, even to the value that it had.
    pub(crate) fn has_loaded(&self, field: Symbol) -> bool {
        let is_read = |selection: &Selection| {
            selection.has_column(field) && selection.fixed.get(field).is_none()
        };
        let value = self.returned.and_then(|(fields, _)| fields.get(field));
        value.is_some()
            && (value != self.action.fields.get(field) || self.action.reads.iter().any(is_read))
    }

    /// Lists the values of a read without SQL, whose answer names only the fields that it changed.
    pub(crate) fn values_read(&self) -> Option<String> {
        let (fields, None) = self.returned? else { return None };
        let is_read = !self.action.reads.is_empty() && self.action.writes.is_empty();
        let loaded =
            fields.iter().filter(|(name, _)| is_read && is_data(*name) && self.has_loaded(*name));
        let values: Vec<String> = loaded.map(|(name, value)| format!("{name} {value}")).collect();
        (!values.is_empty()).then(|| values.join(", "))
    }

    pub(crate) fn has_failed(&self) -> bool {
        !self.retries.is_empty() || self.answer.is_some_and(|(_, answer)| answer.is_failure)
    }
}

impl Execution<'_> {
    /// Returns its name without that of its service.
    pub(crate) fn handler(&self) -> &'static str {
        let name = self.name.as_str();
        name.split_once('.').map_or(name, |(_, handler)| handler)
    }

    pub(crate) fn task(&self) -> u64 {
        let Work::Started { task, .. } = self.start.work else {
            unreachable!("an execution begins with the start of its task")
        };
        task
    }

    /// Returns whether it is a `Boot` handler, such as a worker's loop.
    pub(crate) fn is_loop(&self) -> bool {
        self.input == Input::Tick && self.origin() == (None, None)
    }

    /// Returns whether its input has a field with this value.
    pub(super) fn has(&self, (name, value): &(Symbol, EventValue)) -> bool {
        self.fields.get(*name).is_some_and(|own| *value == own.into())
    }

    /// Describes an end that was no success. Events give a reset connection the reason `timeout`.
    pub(crate) fn describe_failure(&self, reason: &str) -> String {
        if reason == "timeout" && self.actions.last().is_some_and(|last| last.is_reset) {
            return "gave up, because its connection was reset".to_owned();
        }
        format!("{}: {reason}", if self.has_refused { "refused" } else { "gave up" })
    }

    pub(crate) fn request(&self) -> Option<OpId> {
        let number = self.fields.get(REQUEST.into()).and_then(Scalar::as_int)?;
        Some(OpId(number.try_into().ok()?))
    }

    /// Identifies the client request or the tick that caused it.
    pub(crate) fn origin(&self) -> Origin {
        let tick = self.fields.get("tick".into()).and_then(Scalar::as_int);
        (self.request(), tick.filter(|_| self.request().is_none()))
    }

    pub(crate) fn last_note(&self) -> (Time, EventId) {
        let last = self.actions.last().map(|it| it.answer.map_or(it.start, |(note, _)| note));
        let note = self.end.map(|(note, _)| note).or(last).unwrap_or(self.start);
        (note.at, note.event)
    }

    /// Returns the fields at its start and before each action.
    pub(crate) fn all_fields(&self) -> impl Iterator<Item = &Fields> {
        std::iter::once(self.fields).chain(self.actions.iter().map(|it| &it.action.fields))
    }
}

/// Returns the executions of a run, in the order of their start.
pub(crate) fn of(run: &Run) -> Vec<Execution<'_>> {
    let mut executions: Vec<Execution<'_>> = Vec::new();
    let mut tasks = BTreeMap::new();
    let code = &run.catalog.blueprint().expect("the run is of a system").code;
    // The execution and the action of each call. The statements of a session share a call.
    let mut calls = BTreeMap::<_, (usize, usize)>::new();
    for note in &run.record.work {
        let node = note.node;
        match note.work {
            Work::Started { task, name, input, ref fields } => {
                tasks.insert((node, task), executions.len());
                executions.push(begin(note, name, input, fields));
            }
            Work::Retried { call, reason } => {
                let Some(&(index, action)) = calls.get(&(node, call)) else { continue };
                executions[index].actions[action].retries.push((note, reason));
            }
            Work::Resent { call } => {
                let Some(&(index, action)) = calls.get(&(node, call)) else { continue };
                executions[index].actions[action].resends.push(note);
            }
            Work::Reset { call } => {
                let Some(&(index, action)) = calls.get(&(node, call)) else { continue };
                let statement = &mut executions[index].actions[action];
                statement.is_reset |= statement.answer.is_none();
            }
            Work::Blocked { call, holder } => {
                let (Some(&(index, action)), Some(&(holder, _))) =
                    (calls.get(&(node, call)), calls.get(&holder))
                else {
                    continue;
                };
                let waiting = &mut executions[index].actions[action];
                let (_, first) = *waiting.blocked.get_or_insert((note, holder));
                waiting.last_holder = Some(holder).filter(|holder| *holder != first);
            }
            Work::Queued { call, holder } => {
                if let (Some(&(index, action)), Some(&(holder, _))) =
                    (calls.get(&(node, call)), calls.get(&(node, holder)))
                {
                    executions[index].actions[action].blocked = Some((note, holder));
                }
            }
            Work::Chose { call, .. } | Work::Undone { call, .. } | Work::Committed { call, .. } => {
                let Some(&(index, action)) = calls.get(&call) else { continue };
                add_remote_note(&mut executions[index].actions[..=action], &note.work);
            }
            // The first answer counts. A later one is that of a rollback.
            Work::Replied { call, ref answer, ref returned, ends_transaction } => {
                let Some(&(index, action)) = calls.get(&(node, call)) else { continue };
                let statement = &mut executions[index].actions[action];
                if statement.answer.is_none() {
                    statement.answer = Some((note, answer));
                    statement.returned = returned.as_ref().map(|(row, count)| (row, Some(*count)));
                    statement.ends_transaction = ends_transaction;
                }
            }
            Work::Deadlocked(_)
            | Work::Passed(_)
            | Work::Raised { .. }
            | Work::Fetched { .. }
            | Work::Requeued { .. }
            | Work::Executed { .. }
            | Work::Remark { .. }
            | Work::Replica(_)
            | Work::Announced(_)
            | Work::Replayed(_)
            | Work::Polled { .. } => {}
            Work::Reached { task, .. }
            | Work::Returned { task, .. }
            | Work::Runs { task, .. }
            | Work::Acknowledged { task }
            | Work::Refused { task }
            | Work::Plans { task, .. }
            | Work::Began { task, .. }
            | Work::Answered { task, .. }
            | Work::Ended { task, .. } => {
                let Some(&index) = tasks.get(&(node, task)) else { continue };
                if let Work::Began { call, .. } = note.work {
                    calls.insert((node, call), (index, executions[index].actions.len()));
                }
                advance(&mut executions[index], note, code);
            }
        }
    }
    executions.iter_mut().for_each(link_commits);
    executions
}

fn begin<'a>(start: &'a WorkNote, name: Symbol, input: Input, fields: &'a Fields) -> Execution<'a> {
    Execution {
        node: start.node,
        name,
        input,
        fields,
        start,
        delivery: None,
        is_acknowledged: false,
        has_refused: false,
        actions: Vec::new(),
        reached: Vec::new(),
        planned: None,
        end: None,
    }
}

/// Adds what a database has noted about the last of these actions.
fn add_remote_note<'a>(actions: &mut [Performed<'a>], work: &'a Work) {
    let Some((last, earlier)) = actions.split_last_mut() else { return };
    match *work {
        Work::Committed { position, .. } => last.position = Some(position),
        Work::Chose { ref choice, .. } => last.choices.push(choice),
        Work::Undone { since, .. } => {
            let later = earlier.iter_mut().rev().take_while(|action| since <= action.start.at);
            later.for_each(|action| action.is_undone |= action.call == last.call);
        }
        _ => unreachable!("a database records nothing else about a call"),
    }
}

fn link_commits(execution: &mut Execution<'_>) {
    let mut commits = BTreeMap::new();
    for (index, performed) in execution.actions.iter_mut().enumerate().rev() {
        if performed.ends_transaction {
            commits.remove(&performed.call);
        }
        performed.commit = *commits.entry(performed.call).or_insert(index);
    }
}

fn advance<'a>(execution: &mut Execution<'a>, note: &'a WorkNote, code: &actions::Code) {
    match note.work {
        Work::Runs { delivery, .. } => execution.delivery = Some(delivery),
        Work::Acknowledged { .. } => execution.is_acknowledged = true,
        Work::Refused { .. } => execution.has_refused = true,
        Work::Plans { ref action, .. } => execution.planned = Some(action),
        Work::Reached { offset, .. } => {
            let action = code.starts.get(&offset);
            execution.reached.extend(action.map(|&action| Reached {
                at: note.at,
                action,
                performed: None,
            }));
        }
        Work::Began { slot, call, ref action, .. } => {
            let is_written = |last: &&mut Reached| {
                !matches!(code.actions[last.action].kind, actions::ActionKind::Program)
            };
            if let Some(last) = execution.reached.last_mut().filter(is_written) {
                last.performed.get_or_insert(execution.actions.len());
            }
            execution.actions.push(Performed {
                action,
                start: note,
                slot,
                call,
                retries: Vec::new(),
                resends: Vec::new(),
                is_reset: false,
                blocked: None,
                last_holder: None,
                choices: Vec::new(),
                is_undone: false,
                answer: None,
                returned: None,
                ends_transaction: false,
                commit: execution.actions.len(),
                position: None,
            });
            execution.planned = None;
        }
        // The first answer is the most detailed. Later ones are those of a wrapper.
        Work::Answered { slot, ref answer, .. } => {
            if let Some(open) = execution.actions.iter_mut().rfind(|it| it.slot == slot) {
                open.answer.get_or_insert((note, answer));
            }
        }
        Work::Returned { slot, ref fields, .. } => {
            if let Some(open) = execution.actions.iter_mut().rfind(|action| action.slot == slot) {
                open.returned.get_or_insert((fields, None));
            }
        }
        Work::Ended { failure, .. } => execution.end = Some((note, failure)),
        _ => unreachable!("no other note is about a task"),
    }
}

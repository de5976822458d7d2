//! The child process of the current thread.
//!
//! ```text
//!   current(program) ──▶ the thread's healthy child ── or ──▶ an idle one ── or ──▶ launch, hello
//! ```
//!
//! Instance ids are reused, and booting an id replaces the instance that had it. A child's memory
//! is therefore bounded without a message that frees an instance.
//!
//! An application takes seconds to import, and keeps nothing of a run. So its children go back to the
//! launcher when a thread has finished with them, and one of them serves all reruns.

use super::{Program, json::Object};
use crate::engine::api::program::{Connection, ExchangeError, IdleChild, Purpose};
use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// Children move between threads, so all threads count their runs together.
static RUNS_BEGUN: AtomicU64 = AtomicU64::new(1);

std::thread_local! {
    static CURRENT: RefCell<Option<Rc<Child>>> = const { RefCell::new(None) };
    static PURPOSE: Cell<Purpose> = const { Cell::new(Purpose::Runs) };
    static RUN_NUMBER: Cell<u64> = const { Cell::new(1) };
}

/// Gives the instances that this thread boots from now on another `run_number`.
pub(crate) fn begin_run() {
    RUN_NUMBER.set(RUNS_BEGUN.fetch_add(1, Ordering::Relaxed) + 1);
}

/// Returns a count that grows by one with each run of a system, on any thread.
pub(crate) fn runs_begun() -> u64 {
    RUNS_BEGUN.load(Ordering::Relaxed)
}

/// Tells a child which of its instances belong to one run. It is no part of that run.
pub(crate) fn run_number() -> u64 {
    RUN_NUMBER.get()
}

/// A child process that has answered the greeting.
pub(super) struct Child {
    program: Program,
    hello: String,
    /// `None` once an exchange has failed or been cancelled, or the launcher has the child again.
    connection: RefCell<Option<Box<dyn Connection>>>,
    ids_issued: Cell<u32>,
    free_ids: RefCell<Vec<u32>>,
}

/// Returns this thread's child, starting it if necessary. An error completes "the program …".
pub(super) fn current(program: &Program) -> Result<Rc<Child>, String> {
    let existing = CURRENT.with_borrow(Clone::clone);
    if let Some(child) = existing.filter(|child| child.is_alive() && child.program.is(program)) {
        return Ok(child);
    }
    let (connection, hello) = match program.launcher.take(&program.hello, PURPOSE.get()) {
        Some(idle) => (idle.connection, idle.reply),
        None => launch(program)?,
    };
    let child = Rc::new(Child {
        program: program.clone(),
        hello,
        connection: RefCell::new(Some(connection)),
        ids_issued: Cell::new(0),
        free_ids: RefCell::default(),
    });
    CURRENT.set(Some(child.clone()));
    Ok(child)
}

fn launch(program: &Program) -> Result<(Box<dyn Connection>, String), String> {
    let mut connection = program.launcher.launch()?;
    let hello = connection.exchange(&program.hello).map_err(|error| {
        let (ExchangeError::Exited(reason) | ExchangeError::Misbehaved(reason)) = error;
        let (first, rest) = reason.split_at(reason.find('\n').unwrap_or(reason.len()));
        format!("{first} while starting{rest}")
    })?;
    Ok((connection, hello))
}

/// Lets other threads have this thread's child, if it is an application. Call it between runs.
pub(crate) fn release_child() {
    if let Some(child) = CURRENT.with_borrow(Clone::clone).filter(|child| child.is_application()) {
        child.release(PURPOSE.get());
    }
}

/// When it is dropped, other threads can have this thread's child, whatever its kind. That saves a
/// launch where threads are short-lived.
pub(crate) struct ChildLoan;

impl Drop for ChildLoan {
    fn drop(&mut self) {
        if let Some(child) = CURRENT.with_borrow(Clone::clone) {
            child.release(PURPOSE.get());
        }
    }
}

/// Calls `function` with another child process for the nodes that it boots. State that leaks from
/// one run to the next is absent there.
pub(crate) fn with_fresh_child<T>(function: impl FnOnce() -> T) -> T {
    struct Restore(Option<Rc<Child>>, Purpose);
    impl Drop for Restore {
        fn drop(&mut self) {
            release_child();
            CURRENT.set(self.0.take());
            PURPOSE.set(self.1);
        }
    }
    let _restore = Restore(CURRENT.take(), PURPOSE.replace(Purpose::Reruns));
    function()
}

impl Child {
    /// Returns the child's reply to the greeting.
    pub(super) fn hello(&self) -> &str {
        &self.hello
    }

    fn is_application(&self) -> bool {
        Object::parse(&self.hello)
            .is_ok_and(|reply| reply.members().any(|(name, _)| name == "application"))
    }

    /// Gives the process to the launcher. Its instances count as lost, as after a failure.
    pub(super) fn release(&self, purpose: Purpose) {
        let Some(connection) = self.connection.take() else { return };
        let greeting = Arc::clone(&self.program.hello);
        let reply = self.hello.clone();
        self.program.launcher.keep(IdleChild { connection, greeting, reply, purpose });
    }

    pub(super) fn is_alive(&self) -> bool {
        self.connection.borrow().is_some()
    }

    pub(super) fn set_patient(&self, is_patient: bool) {
        self.connection
            .borrow_mut()
            .iter_mut()
            .for_each(|connection| connection.set_patient(is_patient));
    }

    pub(super) fn exchange(&self, line: &str) -> Result<String, ExchangeError> {
        // An error or a cancellation drops the connection, whose next reply would be out of step.
        let mut connection = self.connection.take().expect("callers check that the child is alive");
        let reply = connection.exchange(line)?;
        self.connection.replace(Some(connection));
        Ok(reply)
    }
}

/// An instance id in a child, which is free again once this is dropped.
pub(super) struct Slot {
    pub(super) child: Rc<Child>,
    pub(super) id: u32,
}

impl Slot {
    pub(super) fn new(child: Rc<Child>) -> Self {
        let reused = child.free_ids.borrow_mut().pop();
        let id = reused.unwrap_or_else(|| child.ids_issued.replace(child.ids_issued.get() + 1));
        Self { child, id }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.child.free_ids.borrow_mut().push(self.id);
    }
}

//! The processes of one boot: their ids, families and users, and which of them a signal or a wait means.
//!
//! ```text
//!   start ──▶ alive ──end──▶ a zombie, while its parent lives ──the parent's wait──▶ gone
//! ```
//!
//! An id from a program is only ever looked up here, so it cannot name a process outside the simulation.

use super::{Error, Id};
use crate::base::table::Table;
use std::ops::RangeInclusive;

/// The user and the group of the first process. Some servers refuse to run as root.
pub(crate) const USER: u32 = 1000;
/// Each boot starts at another id, so that the id in a stale lock file is seldom alive.
const IDS_PER_BOOT: i32 = 1000;
/// Ids stay below Linux's limit of 2²².
const BOOTS_PER_CYCLE: u32 = 2000;
/// The parent of the first process and of orphans.
const INIT: Id = Id(1);

/// The real, the effective and the saved id of a user or a group.
pub(crate) type Credentials = [u32; 3];

#[derive(Clone)]
pub(crate) struct Process {
    parent: Option<Id>,
    pub(crate) group: Id,
    pub(crate) session: Id,
    pub(crate) users: Credentials,
    pub(crate) user_groups: Credentials,
    /// The signal that it gets when its parent ends, or 0.
    pub(crate) orphan_signal: i32,
    /// The thread whose `vfork` waits for it.
    pub(crate) waiting_parent: Option<Id>,
    /// As `wait` encodes it, once the process has ended.
    status: Option<i32>,
}

/// The processes that the argument of `kill` or `wait` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Selection {
    One(Id),
    Group(Id),
    All,
}

pub(crate) struct Processes {
    table: Table<Id, Process>,
    first_id: i32,
    last_id: i32,
}

impl Processes {
    pub(super) fn new(boot: u32) -> Self {
        let last_id = IDS_PER_BOOT * (1 + boot % BOOTS_PER_CYCLE) as i32;
        Self { table: Table::new(), first_id: last_id + 1, last_id }
    }

    /// Returns the ids that this boot has given out.
    pub(crate) fn ids(&self) -> RangeInclusive<i32> {
        self.first_id..=self.last_id
    }

    pub(super) fn next_id(&mut self) -> Id {
        self.last_id += 1;
        Id(self.last_id)
    }

    pub(super) fn start(&mut self, parent: Option<Id>) -> Id {
        let id = self.next_id();
        let first = Process {
            parent: None,
            group: id,
            session: INIT,
            users: [USER; 3],
            user_groups: [USER; 3],
            orphan_signal: 0,
            waiting_parent: None,
            status: None,
        };
        let process = match parent {
            None => first,
            Some(parent) => Process {
                parent: Some(parent),
                orphan_signal: 0,
                waiting_parent: None,
                ..self.get(parent).clone()
            },
        };
        self.table.insert(id, process);
        id
    }

    /// Returns the signals that its children have asked to get.
    pub(super) fn end(&mut self, id: Id, status: i32) -> Vec<(Id, i32)> {
        self.get_mut(id).status = Some(status);
        let mut signals = Vec::new();
        for (child, process) in self.table.iter_mut().filter(|(_, it)| it.parent == Some(id)) {
            process.parent = None;
            if process.status.is_none() && process.orphan_signal != 0 {
                signals.push((*child, process.orphan_signal));
            }
        }
        self.table.retain(|_, process| process.status.is_none() || process.parent.is_some());
        signals
    }

    pub(crate) fn find(&self, id: Id) -> Result<&Process, Error> {
        self.table.get(&id).ok_or(Error::NoProcess)
    }

    pub(crate) fn get(&self, id: Id) -> &Process {
        self.table.get(&id).expect("the process exists")
    }

    pub(crate) fn get_mut(&mut self, id: Id) -> &mut Process {
        self.table.get_mut(&id).expect("the process exists")
    }

    /// Returns the parent of a process, unless that is outside the simulation or has ended.
    pub(crate) fn parent_of(&self, id: Id) -> Option<Id> {
        self.table.get(&id)?.parent
    }

    pub(crate) fn parent_or_init(&self, id: Id) -> Id {
        self.parent_of(id).unwrap_or(INIT)
    }

    pub(super) fn take_waiting_parent(&mut self, id: Id) -> Option<Id> {
        self.get_mut(id).waiting_parent.take()
    }

    /// Decodes the first argument of `kill` or `wait4`.
    pub(crate) fn selection(&self, caller: Id, argument: i32) -> Selection {
        match argument {
            -1 => Selection::All,
            0 => Selection::Group(self.get(caller).group),
            1.. => Selection::One(Id(argument)),
            _ => Selection::Group(Id(argument.wrapping_neg())),
        }
    }

    fn selected(&self, selection: Selection) -> impl Iterator<Item = (&Id, &Process)> {
        self.table.iter().filter(move |(id, process)| match selection {
            Selection::One(one) => **id == one,
            Selection::Group(group) => process.group == group,
            Selection::All => true,
        })
    }

    /// Lists the targets of a signal. A zombie is one too, although it gets nothing.
    pub(crate) fn signal_targets(
        &self,
        caller: Id,
        selection: Selection,
    ) -> Result<Vec<Id>, Error> {
        let is_spared = |id: &Id| selection == Selection::All && *id == caller;
        let ids = self.selected(selection).map(|(id, _)| *id);
        let targets: Vec<Id> = ids.filter(|id| !is_spared(id)).collect();
        if targets.is_empty() { Err(Error::NoProcess) } else { Ok(targets) }
    }

    /// Returns the oldest selected child that has ended, with its status, or `None` if all are alive.
    pub(crate) fn ended_child(
        &self,
        parent: Id,
        selection: Selection,
    ) -> Result<Option<(Id, i32)>, Error> {
        let mut children =
            self.selected(selection).filter(|(_, it)| it.parent == Some(parent)).peekable();
        children.peek().ok_or(Error::NoChild)?;
        Ok(children.find_map(|(id, child)| Some((*id, child.status?))))
    }

    /// Forgets a zombie.
    pub(crate) fn collect(&mut self, id: Id) {
        let process = self.table.remove(&id).expect("the process exists");
        assert!(process.status.is_some(), "only a process that has ended is collected");
    }

    pub(crate) fn start_session(&mut self, id: Id) -> Result<(), Error> {
        if self.selected(Selection::Group(id)).next().is_some() {
            return Err(Error::NotPermitted);
        }
        let process = self.get_mut(id);
        process.session = id;
        process.group = id;
        Ok(())
    }

    pub(crate) fn set_group(&mut self, caller: Id, id: Id, group: Id) -> Result<(), Error> {
        let process = self.find(id)?;
        if id != caller && process.parent != Some(caller) {
            return Err(Error::NoProcess);
        }
        let has_group = group == id || self.selected(Selection::Group(group)).next().is_some();
        if process.session == id || !has_group {
            return Err(Error::NotPermitted);
        }
        self.get_mut(id).group = group;
        Ok(())
    }
}

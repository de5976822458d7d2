//! The calls that set and read the priority and the processors of a thread.
//!
//! ```text
//!   a change ──▶ later calls report it, and children inherit it        the seed alone orders the threads
//! ```

use super::{prelude::*, system::PROCESSORS};

const ALL_PROCESSORS: u8 = (1 << PROCESSORS) - 1;
const NICENESS_MAX: c_int = 19;
const NICENESS_MIN: c_int = -20;

#[derive(Clone, Copy)]
pub(in crate::linux::tracer) struct Tuning {
    processors: u8,
    niceness: c_int,
    policy: c_int,
    priority: u32,
}

impl Default for Tuning {
    fn default() -> Self {
        Self { processors: ALL_PROCESSORS, niceness: 0, policy: libc::SCHED_OTHER, priority: 0 }
    }
}

impl Call<'_, '_> {
    /// The id 0 names the calling thread. Until version 7, every change succeeds and is forgotten.
    fn tune(&mut self, id: Id, change: impl FnOnce(&mut Tuning) -> Served) -> Served {
        if !self.machine.model.is_measured() {
            return change(&mut Tuning::default());
        }
        let id = if id.0 == 0 { self.thread } else { id };
        change(&mut self.machine.threads.get_mut(&id).ok_or(Errno::ESRCH)?.tuning)
    }

    pub(super) fn get_affinity(&mut self, id: Id, result: Pointer<u64>) -> Served {
        let memory = self.memory;
        self.tune(id, |tuning| {
            memory.write_words(result, &[tuning.processors.into()])?;
            value(size_of::<u64>())
        })
    }

    pub(super) fn set_affinity(&mut self, id: Id, length: usize, mask: Pointer<u8>) -> Served {
        let processors =
            self.memory.read(mask, length.min(1))?.first().map_or(0, |it| it & ALL_PROCESSORS);
        if processors == 0 && self.machine.model.is_measured() {
            return Err(Errno::EINVAL.into());
        }
        self.tune(id, |tuning| {
            tuning.processors = processors;
            DONE
        })
    }

    /// A group or a user stands for the calling thread.
    fn tune_niceness(
        &mut self,
        kind: u32,
        id: Id,
        change: impl FnOnce(&mut Tuning) -> Served,
    ) -> Served {
        const PROCESS: u32 = 0;
        self.tune(if kind == PROCESS { id } else { self.thread }, change)
    }

    pub(super) fn get_niceness(&mut self, kind: u32, id: Id) -> Served {
        // The call returns a positive number, which the C library converts.
        self.tune_niceness(kind, id, |tuning| value(NICENESS_MAX + 1 - tuning.niceness))
    }

    pub(super) fn set_niceness(&mut self, kind: u32, id: Id, niceness: c_int) -> Served {
        self.tune_niceness(kind, id, |tuning| {
            tuning.niceness = niceness.clamp(NICENESS_MIN, NICENESS_MAX);
            DONE
        })
    }

    pub(super) fn get_policy(&mut self, id: Id) -> Served {
        self.tune(id, |tuning| value(tuning.policy))
    }

    pub(super) fn get_priority(&mut self, id: Id, result: Pointer<u32>) -> Served {
        let memory = self.memory;
        self.tune(id, |tuning| {
            memory.write_u32(result, tuning.priority)?;
            DONE
        })
    }

    /// Without a policy, the thread keeps its own.
    pub(super) fn set_policy(
        &mut self,
        id: Id,
        policy: Option<c_int>,
        priority: Pointer<u32>,
    ) -> Served {
        let priority = self.memory.read_u32(priority)?;
        self.tune(id, |tuning| {
            tuning.policy = policy.unwrap_or(tuning.policy);
            tuning.priority = priority;
            DONE
        })
    }
}

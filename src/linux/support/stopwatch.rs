//! Measures how long processes or threads take for a task, without the time for which they wait for a
//! processor. So a limit on that time means the same on a busy machine as on an idle one.
//!
//! ```text
//!   a thread can run ──▶ the processor time counts      all threads sleep ──▶ the wall clock counts
//! ```
//!
//! It samples `/proc`. Without that, it counts the wall clock.

use super::waiting::Deadline;
use std::{path::Path, time::Duration};

/// Most tasks end before the first sample, and so cost none.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// The unit of the times in `/proc`.
const TICK: Duration = Duration::from_millis(10);
/// The wall-clock time by which a task may exceed its limit, as a factor.
const SLOWDOWN_MAX: u32 = 30;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Processes {
    One(i32),
    Group(i32),
    /// A thread of this process.
    Thread(i32),
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sample {
    pub(crate) processor_time: Duration,
    pub(crate) can_run: bool,
}

/// The fields of a file `stat` in `/proc`.
struct Status {
    state: char,
    group: i32,
    /// It includes that of the children that have ended.
    processor_time: Duration,
}

impl Status {
    fn read(folder: &Path) -> Option<Self> {
        let text = std::fs::read_to_string(folder.join("stat")).ok()?;
        let fields: Vec<&str> = text.rsplit_once(") ")?.1.split(' ').collect();
        let ticks = fields.get(11..15)?.iter().filter_map(|field| field.parse::<u32>().ok());
        Some(Self {
            state: fields[0].chars().next()?,
            group: fields[2].parse().ok()?,
            processor_time: ticks.map(|count| TICK * count).sum(),
        })
    }

    fn can_run(&self) -> bool {
        matches!(self.state, 'R' | 'D')
    }
}

fn folders_in(folder: &Path) -> impl Iterator<Item = std::path::PathBuf> + use<> {
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Returns the state of a process as Linux names it, such as `S` for one that sleeps.
pub(crate) fn state_of(process: i32) -> Option<char> {
    Status::read(&Path::new("/proc").join(process.to_string())).map(|status| status.state)
}

impl Processes {
    pub(crate) fn this_thread() -> Self {
        let folder = std::fs::read_link("/proc/thread-self").ok();
        let id = folder.and_then(|folder| folder.file_name()?.to_str()?.parse().ok());
        // No thread has the id 0, so it counts the wall clock.
        Self::Thread(id.unwrap_or(0))
    }

    pub(crate) fn sample(self) -> Sample {
        let root = Path::new("/proc");
        let (folders, group) = match self {
            Self::Thread(thread) => {
                let status = Status::read(&root.join(format!("self/task/{thread}")));
                return status.map_or_else(Sample::default, |status| Sample {
                    processor_time: status.processor_time,
                    can_run: status.can_run(),
                });
            }
            Self::One(process) => (vec![root.join(process.to_string())], None),
            Self::Group(group) => (folders_in(root).collect(), Some(group)),
        };
        let mut sample = Sample::default();
        for folder in folders {
            let is_member = |status: &Status| group.is_none_or(|group| status.group == group);
            let Some(status) = Status::read(&folder).filter(is_member) else { continue };
            sample.processor_time += status.processor_time;
            sample.can_run |= folders_in(&folder.join("task"))
                .filter_map(|thread| Status::read(&thread))
                .any(|thread| thread.can_run());
        }
        sample
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopwatch {
    started_at: Deadline,
    sampled_at: Deadline,
    /// That of the latest sample.
    processor_time: Option<Duration>,
    pub(crate) counted: Duration,
    /// The part of `counted` in which the processes did not use a processor either.
    pub(crate) slept: Duration,
}

impl Stopwatch {
    pub(crate) fn start() -> Self {
        let now = Deadline::now();
        Self {
            started_at: now,
            sampled_at: now,
            processor_time: None,
            counted: Duration::ZERO,
            slept: Duration::ZERO,
        }
    }

    pub(crate) fn wall_time(&self) -> Duration {
        self.started_at.elapsed()
    }

    /// Returns whether the processes have used up a limit. Call it several times a second.
    pub(crate) fn exceeds(&mut self, limit: Duration, processes: Processes) -> bool {
        let interval = self.sampled_at.elapsed();
        if interval < SAMPLE_INTERVAL {
            return false;
        }
        let sample = processes.sample();
        self.sampled_at += interval;
        let before = self.processor_time.replace(sample.processor_time);
        // Several threads can use more processor time than has passed.
        let used = before
            .map_or(interval, |before| sample.processor_time.saturating_sub(before).min(interval));
        let slept = if sample.can_run { Duration::ZERO } else { interval.saturating_sub(used) };
        self.counted += used + slept;
        self.slept += slept;
        limit <= self.counted || limit.saturating_mul(SLOWDOWN_MAX) <= self.wall_time()
    }
}

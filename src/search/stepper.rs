//! Stepping through a run, forward and back.
//!
//! ```text
//!   #1 … #4   #9   #12   #13   …        stops: after each event that extends the trace
//!    ◆                    ◆             snapshots of the simulation, at regular intervals
//!    └──────── run on ────▶             going back: replay from the preceding snapshot
//! ```
//!
//! A stop is the state after one pending event and all of its effects, so the trace events between
//! two stops form one step. An initial pass finds all stops. After that, a seek costs at most one
//! snapshot interval. Snapshots avoid the need for an undo log in the simulation.
//!
//! Limits: at most 64 snapshots are kept, so longer runs have longer intervals. A run with a disk
//! handle has none, and goes back by starting again.

use crate::{engine::sim::runner::Simulation, search::prelude::*};

const SNAPSHOTS_MAX: usize = 64;
const STRIDE_MIN: usize = 64;

/// A cursor that moves forward and backward through a run.
pub struct Stepper {
    world: Box<dyn Simulation>,
    /// The index of the current position in the run.
    place: usize,
    stops: Vec<EventId>,
    /// Empty if a node has a disk handle, whose storage engine may not be copied.
    snapshots: Vec<(usize, Box<dyn Simulation>)>,
    seed: Seed,
}

impl Stepper {
    /// Runs a seed once to index the positions between its steps, and moves to the first one.
    /// The run ends after `events_max` events, for example before a panic.
    pub fn new(plan: &Plan, seed: Seed, events_max: u64) -> Self {
        let mut world = plan.configured.simulation(plan.setup.clone());
        world.reset(seed, Recording::HashOnly);
        let mut stops = vec![world.trace().latest()];
        let mut snapshots = vec![(0, world.fork())];
        let mut stride = STRIDE_MIN;
        while world.counters().events < events_max && world.step() {
            let latest = world.trace().latest();
            if stops.last() == Some(&latest) {
                continue;
            }
            stops.push(latest);
            let position = stops.len() - 1;
            if position.is_multiple_of(stride) && !world.has_disk_handle() {
                snapshots.push((position, world.fork()));
            }
            if snapshots.len() > SNAPSHOTS_MAX {
                stride *= 2;
                snapshots.retain(|(position, _)| position.is_multiple_of(stride));
            }
        }
        if world.has_disk_handle() {
            snapshots.clear();
        }
        let mut stepper = Self { world, place: stops.len(), stops, snapshots, seed };
        stepper.go(0);
        stepper
    }

    /// Returns the number of positions at which the cursor can stop, which is at least one.
    pub fn stops(&self) -> usize {
        self.stops.len()
    }

    /// Returns the index of the cursor's current position.
    pub fn place(&self) -> usize {
        self.place
    }

    /// Returns the last trace event executed at the cursor's position.
    pub fn event(&self) -> EventId {
        self.stops[self.place]
    }

    /// Returns the last trace event of the previous position, or `EventId(0)` at the first one.
    pub fn before(&self) -> EventId {
        self.place.checked_sub(1).map_or(EventId(0), |position| self.stops[position])
    }

    /// Returns the simulation's state at the cursor's position.
    pub fn world(&self) -> &dyn Simulation {
        self.world.as_ref()
    }

    /// Returns the first cursor position that includes `event`, or the last position if none does.
    pub fn stop_of(&self, event: EventId) -> usize {
        self.stops.partition_point(|stop| *stop < event).min(self.stops.len() - 1)
    }

    /// Moves the cursor to a position, clamping the index to the last one.
    pub fn go(&mut self, position: usize) {
        let position = position.min(self.stops.len() - 1);
        match self.snapshots.iter().rfind(|(place, _)| *place <= position) {
            Some((place, snapshot)) if position < self.place || self.place < *place => {
                self.world = snapshot.fork();
                self.place = *place;
            }
            None if position < self.place => {
                self.world.reset(self.seed, Recording::HashOnly);
                self.place = 0;
            }
            _ => {}
        }
        while self.place < position {
            assert!(self.world.step(), "a replay reaches every recorded stop");
            if self.world.trace().latest() == self.stops[self.place + 1] {
                self.place += 1;
            }
        }
    }
}

//! Logs the turns of a run: what each handler has received, and what it could read beside that.
//!
//! ```text
//!   handler begins ──▶ input · time · environment      draws · sends      crash ──▶ the turns that it cut
//! ```
//!
//! The world that is logged frees no payload, so a turn refers to its input by slot.

use crate::{
    base::draws::DrawKey,
    engine::{
        observe::watch::{HandlerEnd, Progress},
        prelude::*,
        sim::{
            clock::Clock,
            node::DOWN,
            payloads::{MessageSlot, RecordSlot},
        },
    },
};
use std::{collections::VecDeque, sync::Arc};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Input {
    Boot,
    Message { from: NodeId, message: MessageSlot, sent: EventId },
    Timer(TimerSlot),
    Request(OpId),
    Crash,
}

impl Input {
    pub(crate) const fn handler(self) -> &'static str {
        match self {
            Self::Boot => "on_boot",
            Self::Message { .. } => "on_message",
            Self::Timer(_) => "on_timer",
            Self::Request(_) => "on_request",
            Self::Crash => panic!("a crash has no handler"),
        }
    }
}

/// One call of a handler, or a crash.
#[derive(Clone, Debug)]
pub(crate) struct Turn {
    pub(crate) node: NodeId,
    pub(crate) at: Time,
    /// The event of its input.
    pub(crate) event: EventId,
    pub(crate) input: Input,
    /// Whether a crash came before all its effects were done.
    pub(super) is_cut: bool,
    /// The node's records at a boot, or after a crash.
    pub(super) log: Vec<RecordSlot>,
    /// The slots of the first message and the first record that its handler can have created.
    pub(super) first_message: u32,
    pub(super) first_record: u32,
    /// The key and the attempt of each random draw.
    draws: Vec<(DrawKey, u32)>,
    environment: Arc<Environment>,
}

/// What handlers and invariants can read of the simulator, and what seldom changes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Environment {
    machines: Vec<Machine>,
    session_tokens: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Machine {
    status: u8,
    incarnation: u16,
    wipes: u16,
    clock: Clock,
}

/// A turn whose effects are not all done.
#[derive(Clone, Copy, Debug)]
struct Unfinished {
    turn: usize,
    effects_left: u32,
    is_waiting: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct InputLog {
    pub(super) turns: Vec<Turn>,
    pub(super) sent: Vec<(EventId, MessageSlot)>,
    pub(super) started: usize,
    /// For each node, the oldest first.
    unfinished: Vec<VecDeque<Unfinished>>,
    /// In a replay, the draws that the current turn has yet to repeat.
    repeated_draws: Option<Vec<(DrawKey, u32)>>,
}

impl InputLog {
    pub(crate) fn on_send(&mut self, event: EventId, message: MessageSlot) {
        self.sent.push((event, message));
    }

    pub(crate) fn on_handler_end(&mut self, node: NodeId, end: HandlerEnd) {
        // The reaction to a failed sync is no turn.
        let Some(turn) = self.turns.iter().rposition(|turn| turn.node == node) else { return };
        self.unfinished[usize::from(node.0)].push_back(Unfinished {
            turn,
            effects_left: end.deferred_count,
            is_waiting: end.is_waiting || end.has_crashed,
        });
        self.drop_finished(node);
    }

    fn drop_finished(&mut self, node: NodeId) {
        let unfinished = &mut self.unfinished[usize::from(node.0)];
        while unfinished.front().is_some_and(|it| it.effects_left == 0 && !it.is_waiting) {
            unfinished.pop_front();
        }
    }

    fn advance_oldest(&mut self, node: NodeId, effects: u32, is_waiting: bool) {
        if let Some(oldest) = self.unfinished[usize::from(node.0)].front_mut() {
            oldest.effects_left = oldest.effects_left.saturating_sub(effects);
            oldest.is_waiting = is_waiting;
        }
        self.drop_finished(node);
    }
}

impl Core {
    pub(super) fn start_logging_inputs(&mut self) {
        let unfinished = vec![VecDeque::new(); self.runtimes.len()];
        self.inputs = Some(Box::new(InputLog { unfinished, ..InputLog::default() }));
        self.has_prologue = true;
        self.start_watching();
    }

    /// Returns the log, and leaves the core ready to replay turns.
    pub(super) fn finish_logging_inputs(&mut self) -> InputLog {
        self.scheduler.reset();
        for runtime in &mut self.runtimes {
            runtime.parked.clear();
            runtime.deferred.clear();
            runtime.deferred_writes = 0;
        }
        // Otherwise the observer would drop the replayed facts as duplicates of the run's.
        self.observer.forget_emissions();
        *self.inputs.replace(Box::default()).expect("the inputs are being logged")
    }

    /// Logs the turn that begins, if the inputs are being logged.
    #[cold]
    pub(crate) fn log_input(&mut self, node: NodeId, input: Input) {
        let Some(mut inputs) = self.inputs.take() else { return };
        let current = self.environment();
        let environment = match inputs.turns.last() {
            Some(last) if *last.environment == current => Arc::clone(&last.environment),
            _ => Arc::new(current),
        };
        let log = match input {
            Input::Boot | Input::Crash => {
                self.storage(node).log().entries().map(|(_, entry)| entry.record).collect()
            }
            _ => Vec::new(),
        };
        let [messages, records, _] = self.payloads.slot_counts();
        inputs.turns.push(Turn {
            node,
            at: self.now(),
            event: self.cause,
            input,
            is_cut: false,
            log,
            first_message: messages as u32,
            first_record: records as u32,
            draws: Vec::new(),
            environment,
        });
        self.inputs = Some(inputs);
    }

    pub(crate) fn log_progress(&mut self, progress: Progress) {
        let Some(inputs) = &mut self.inputs else { return };
        match progress {
            Progress::Started => inputs.started = inputs.turns.len(),
            Progress::Resumed(node) => inputs.advance_oldest(node, 0, false),
            Progress::Performed { node, is_done, is_waiting, .. } => {
                inputs.advance_oldest(node, is_done.into(), is_waiting);
            }
            Progress::Crashed(node) => {
                for unfinished in inputs.unfinished[usize::from(node.0)].drain(..) {
                    inputs.turns[unfinished.turn].is_cut = true;
                }
                self.log_input(node, Input::Crash);
            }
            Progress::Reset | Progress::Client(..) | Progress::Ended => {}
        }
    }

    /// Returns the number of a handler's draw among those with its key. A replay repeats the logged one.
    #[inline]
    pub(crate) fn next_attempt_of_handler(&mut self, key: DrawKey) -> u32 {
        let Some(inputs) = &mut self.inputs else { return self.random.next_attempt(key) };
        if let Some(draws) = &mut inputs.repeated_draws {
            let position = draws.iter().position(|(own, _)| *own == key);
            return position.map_or(0, |position| draws.remove(position).1);
        }
        let attempt = self.random.next_attempt(key);
        if let Some(turn) = inputs.turns.last_mut() {
            turn.draws.push((key, attempt));
        }
        attempt
    }

    fn environment(&self) -> Environment {
        let machines = self.runtimes.iter().map(|runtime| Machine {
            status: runtime.status & DOWN,
            incarnation: runtime.incarnation,
            wipes: runtime.storage.wipes(),
            clock: runtime.clock,
        });
        Environment { machines: machines.collect(), session_tokens: self.clients.session_tokens() }
    }

    /// Lets the next handler read what that of a turn could read.
    pub(super) fn restore_surroundings(&mut self, turn: &Turn) {
        self.scheduler.set_time(turn.at);
        self.cause = turn.event;
        for (runtime, machine) in self.runtimes.iter_mut().zip(&turn.environment.machines) {
            runtime.status = machine.status;
            runtime.incarnation = machine.incarnation;
            runtime.storage.set_wipes(machine.wipes);
            runtime.clock = machine.clock;
        }
        self.clients.set_session_tokens(&turn.environment.session_tokens);
        let inputs = self.inputs.as_mut().expect("the core replays turns");
        inputs.repeated_draws = Some(turn.draws.clone());
    }
}

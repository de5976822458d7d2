//! Replicated registers on the unmodified `raft` crate, as a splitbrain protocol.
//!
//! Each `Ready` of the library becomes one log record. Snapshots and membership changes are unused.

use Message::{Append, Heartbeat, Response, Vote};
use protobuf::Message as _;
use raft::{RawNode, StateRole, eraftpb, eraftpb::MessageType, storage::MemStorage};
use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;
use std::{collections::BTreeMap, fmt};

const NODES: u16 = 3;
const TICK: Duration = Duration::from_millis(10);
const ELECTION_TICKS: usize = 6;

pub fn registry() -> Registry {
    Registry::built_in().with_protocol::<Raft>()
}

splitbrain::steps! {
    enum Step {
        /// New entries, terms and votes are synced to disk.
        SyncReady => "linearizable",
        /// Votes and acknowledgements are sent only after the sync.
        PersistBeforeSend => "panic",
        /// Reads are ordered by the log instead of answered from the leader's memory.
        ReadThroughLog => "linearizable",
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {}

/// The variants are the labels that fault rules and scripts refer to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Message {
    Vote(Encoded),
    Append(Encoded),
    Heartbeat(Encoded),
    Response(Encoded),
}

/// A message of the library, and the client operation that caused it, if any. With that topic,
/// `shrink` can remove other operations without renumbering the message.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Encoded(Vec<u8>, Topic);

fn decode(bytes: &[u8]) -> eraftpb::Message {
    eraftpb::Message::parse_from_bytes(bytes).expect("the network does not corrupt messages")
}

impl fmt::Debug for Encoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let eraftpb::Message { term, index, commit, reject, entries, .. } = decode(&self.0);
        let (entries, reject) = (entries.len(), if reject { " rejected" } else { "" });
        write!(f, "term {term} index {index} +{entries} commit {commit}{reject}")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    /// Each entry is an index, a term and a command in JSON, which is empty for a leader's no-op.
    Ready { term: u64, vote: u64, commit: u64, entries: Vec<(u64, u64, String)> },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Timer {
    Tick,
}

#[derive(Clone, Debug, Serialize)]
struct Raft {
    node: Replayable<RawNode<MemStorage>>,
    /// A term and the random part of its election timeout, in ticks.
    timeout: Option<(u64, usize)>,
    registers: BTreeMap<u32, i64>,
    /// The result of every applied operation, so that a retry is not applied twice.
    answers: BTreeMap<OpId, Answer>,
}

fn start(id: u64, storage: MemStorage) -> RawNode<MemStorage> {
    let mut config = raft::Config::new(id);
    (config.election_tick, config.max_size_per_msg) = (ELECTION_TICKS, raft::NO_LIMIT);
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    RawNode::new(&config, storage, &logger).expect("the configuration is valid")
}

fn send_all(messages: Vec<eraftpb::Message>, topic: Topic, ctx: &mut Ctx<'_, Raft>) {
    for message in messages {
        let label = match message.msg_type {
            MessageType::MsgRequestVote => Vote,
            MessageType::MsgAppend => Append,
            MessageType::MsgHeartbeat => Heartbeat,
            _ => Response,
        };
        let bytes = message.write_to_bytes().expect("a message can be encoded");
        ctx.send(NodeId(message.to as u16 - 1), label(Encoded(bytes, topic)));
    }
}

impl Raft {
    /// Processes each pending raft-rs `Ready`: sends its messages, persists its log entries and
    /// applies the committed ones.
    fn handle_ready(&mut self, topic: Topic, ctx: &mut Ctx<'_, Self>) {
        while self.node.has_ready() {
            let (sends, entries, committed, number, must_sync) =
                self.node.update((), |node, ()| {
                    let mut rd = node.ready();
                    let sends = (rd.take_messages(), rd.take_persisted_messages());
                    let (entries, committed) = (rd.take_entries(), rd.take_committed_entries());
                    let work = (sends, entries, committed, rd.number(), rd.must_sync());
                    node.advance_append_async(rd);
                    work
                });
            let (before_sync, mut after_sync) = sends;
            send_all(before_sync, topic, ctx);
            if must_sync {
                if !ctx.step(Step::PersistBeforeSend) {
                    send_all(std::mem::take(&mut after_sync), topic, ctx);
                }
                let eraftpb::HardState { term, vote, commit, .. } = self.node.raft.hard_state();
                let text = |data| String::from_utf8_lossy(data).into_owned();
                let entries = entries.iter().map(|e| (e.index, e.term, text(&e.data))).collect();
                let record = Record::Ready { term, vote, commit, entries };
                self.apply(ctx.force(Step::SyncReady, record));
            }
            send_all(after_sync, topic, ctx);
            self.node.update(number, |node, number| node.on_persist_ready(*number));
            for entry in committed.iter().filter(|entry| !entry.data.is_empty()) {
                let (op, operation) =
                    serde_json::from_slice(&entry.data).expect("the log entry is a valid command");
                let first_time = || execute(&mut self.registers, operation);
                let answer = *self.answers.entry(op).or_insert_with(first_time);
                if self.node.raft.state == StateRole::Leader && entry.term == self.node.raft.term {
                    ctx.reply(op, answer);
                }
            }
        }
    }
}

fn persist(node: &mut RawNode<MemStorage>, Record::Ready { term, vote, commit, entries }: &Record) {
    let mut storage = node.store().wl();
    for (index, term, command) in entries.iter().cloned() {
        let entry = eraftpb::Entry { index, term, data: command.into(), ..Default::default() };
        storage.append(&[entry]).expect("the log has no gap");
    }
    let state = storage.mut_hard_state();
    (state.term, state.vote, state.commit) = (*term, *vote, *commit);
}

fn execute(registers: &mut BTreeMap<u32, i64>, operation: Operation) -> Answer {
    match operation {
        Operation::Read { key } => return Answer::Value(*registers.get(&key).unwrap_or(&0)),
        Operation::Write { key, value } => registers.insert(key, value),
        _ => unreachable!("only reads and writes are supported"),
    };
    Answer::Done
}

impl Protocol for Raft {
    const NAME: &'static str = "Raft";
    const SUMMARY: &'static str = "replicated registers on the raft crate";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Read, RequestKind::Write];
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        (1..=NODES).map(|id| NodeSpec::new(format!("n{id}"), "peer").serving_clients()).collect()
    }

    fn new(_: &Config, me: NodeId) -> Self {
        let node = Replayable::new(u64::from(me.0) + 1, |id| {
            start(*id, MemStorage::new_with_conf_state((1..=u64::from(NODES), [])))
        })
        .described_by(|node| format!("{:?} {:?}", node.raft.state, node.raft.hard_state()));
        Self { node, timeout: None, registers: BTreeMap::new(), answers: BTreeMap::new() }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        // `apply` has restored the storage, which the library reads only when it starts.
        self.node.update((), |node, ()| *node = start(node.raft.id, node.store().clone()));
        ctx.set_timer(TICK, Timer::Tick);
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_, Self>) {
        if self.node.raft.state != StateRole::Leader {
            return match self.node.raft.leader_id {
                raft::INVALID_ID => ctx.reply(op, Answer::NotDone),
                leader => ctx.redirect(op, NodeId(leader as u16 - 1)),
            };
        }
        if matches!(operation, Operation::Read { .. }) && !ctx.step(Step::ReadThroughLog) {
            return ctx.reply(op, execute(&mut self.registers, operation));
        }
        let command = serde_json::to_vec(&(op, operation)).expect("a command can be encoded");
        self.node
            .update(command, |node, data| node.propose(vec![], data.clone()))
            .expect("the node is the leader");
        self.handle_ready(op.into(), ctx);
    }

    fn on_message(&mut self, _: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        let topic = Self::topic(&message);
        let (Vote(sent) | Append(sent) | Heartbeat(sent) | Response(sent)) = message;
        self.node.update(sent.0, |node, bytes| node.step(decode(bytes))).expect("a known peer");
        self.handle_ready(topic, ctx);
    }

    fn on_timer(&mut self, Timer::Tick: Timer, ctx: &mut Ctx<'_, Self>) {
        // The library draws its timeout from OS entropy, so every tick overwrites it.
        let term = self.node.raft.term;
        self.timeout.take_if(|(drawn_in, _)| *drawn_in != term);
        let mut draw = || ctx.rng("election", Topic::NONE).below(ELECTION_TICKS as u64) as usize;
        let (_, jitter) = *self.timeout.get_or_insert_with(|| (term, draw()));
        self.node.update(ELECTION_TICKS + jitter, |node, ticks| {
            node.raft.set_randomized_election_timeout(*ticks);
            node.tick();
        });
        ctx.set_timer(TICK, Timer::Tick);
        self.handle_ready(Topic::NONE, ctx);
    }

    fn apply(&mut self, record: Logged<Record>) {
        self.node.update(record.into_inner(), persist);
    }

    fn topic((Vote(sent) | Append(sent) | Heartbeat(sent) | Response(sent)): &Message) -> Topic {
        sent.1
    }

    fn facts(_: &Record, _: &mut Facts) {}
}

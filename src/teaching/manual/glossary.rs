//! A glossary of the labels in command output, each with an example.
//!
//! ```text
//!   checks    no_blocking  VIOLATED  p3 was in doubt about t15 …     explain violated · explain in doubt
//!   run       window@1 · engine epoch 2 · trace 3ce8e2…              explain epoch · explain trace
//! ```
//!
//! Steps, properties, faults and settings are documented through the registry instead. A test
//! collects the labels from real output and looks each one up here.

mod histories;
mod searches;

use super::names_match;
use crate::base::text::wrap::paragraph;
pub(super) use histories::HISTORY_TERMS;
pub(super) use searches::SEARCH_TERMS;

/// A term with its definition and an example.
pub(super) struct Term {
    /// The term and its aliases. Only the first appears in the list of topics.
    pub(super) names: &'static [&'static str],
    pub(super) text: &'static str,
    example: &'static str,
}

const fn term(names: &'static [&'static str], text: &'static str, example: &'static str) -> Term {
    Term { names, text, example }
}

/// Returns all glossary entries.
pub(super) fn all() -> impl Iterator<Item = &'static Term> {
    RUN_TERMS.iter().chain(SEARCH_TERMS).chain(HISTORY_TERMS).chain(DISK_TERMS)
}

/// Returns the glossary entry for `topic`, titled with the alias that matched.
pub(super) fn page(topic: &str) -> Option<String> {
    let matching = |entry: &'static Term| {
        let name = entry.names.iter().find(|name| names_match(name, topic))?;
        Some((*name, entry))
    };
    let (name, Term { text, example, .. }) = all().find_map(matching)?;
    Some(format!("{name}\n\n{}\n\nExample:\n  {example}\n", paragraph(text, "")))
}

/// Returns whether `topic` is only a further name of a glossary entry.
pub(super) fn is_alias(topic: &str) -> bool {
    let position = |entry: &Term| entry.names.iter().position(|name| names_match(name, topic));
    all().find_map(position).is_some_and(|position| position > 0)
}

/// Terms in the output of a single run, and scenario fields that have no settings page.
pub(super) const RUN_TERMS: &[Term] = &[
    term(
        &["checks", "check", "verdict", "verdicts"],
        "The verdict on each property: holds, violated, unknown, not exercised, or not applicable. \
         `--verbose` lists every property, and adds the costs, the faults and the trace hash.",
        "checks    conservation  holds  values sum to 1900 after 19 committed updates",
    ),
    term(
        &["pass", "fail"],
        "Whether the run or sweep is as its scenario expects. PASS gives exit code 0, also for an \
         expected violation. FAIL gives 1, and UNDECIDED gives 3.",
        "PASS      4 properties hold",
    ),
    term(
        &["not applicable", "n/a"],
        "The scenario rules out what the property needs, such as a restart or a compensation. The \
         property is still checked, but a sweep passes without exercising it. A property that you \
         name in `only` or `--require-exercised` must be exercised anyway.",
        "n/a       atomic_commit.nontriviality: it applies only to runs without faults",
    ),
    term(
        &["setup"],
        "The settings that permit the violation of a story: a disabled safeguard, an unmet \
         condition of the protocol's guarantees, or a setting of a component. No rerun has confirmed them; \
         `why` does that.",
        "setup     db has `replication: Asynchronous`: a commit waits for no standby.",
    ),
    term(
        &["story", "follow"],
        "The events that led to a violation, in the order of time. ✖ marks a fault, and ∅ an event that \
         never happened. `shop1 (checkout #2)` is the handler `checkout` on the node shop1, working \
         for client request 2. `run --follow order=2` lists the work on one key, and \
         `--verbose` adds all verdicts, costs and faults.",
        "0.126s ∅ shop1 (checkout #2) never published OrderPlaced to orders",
    ),
    term(
        &["seen"],
        "What real servers have done: their successful requests, and how often they have logged each \
         of the scenario's `events`. A pass says little about a failover that no seed has seen.",
        "seen      9,412 successful requests · `leader` in 50 of 50 seeds (171 times)",
    ),
    term(
        &["holds"],
        "The run exercised the property and did not violate it. In a sweep, no seed violated it.",
        "atomic_commit.agreement  holds  checked: 23 transactions decided by several nodes",
    ),
    term(
        &["violated", "violation"],
        "The run broke the property, and a witness proves it. If the scenario expects this \
         violation, the exit code is 0.",
        "no_blocking  VIOLATED  p1 was in doubt about t15 for 5.052s (limit 1s)",
    ),
    term(
        &["not exercised", "untested"],
        "No event in the run could have violated the property, so the run does not test it. For \
         example, only a restart exercises durability. `splitbrain explain PROPERTY` says which \
         events exercise a property; add them to the scenario. If no property was exercised, the \
         exit code is 3.",
        "atomic_commit.stability  not exercised  0 restarts of a node that had decided",
    ),
    term(
        &["unknown", "undecided", "inconclusive"],
        "For a property: the run cannot decide it, for example because a deadline lies after its \
         end, a request was not sent, or a search grew too large; the exit code is 3. For a \
         request: the client timed out, so the request may or may not have taken effect.",
        "requests  494 sent by clients: 19 succeeded, 3 failed, 472 timed out (outcome unknown)",
    ),
    term(
        &["warning", "gap", "gaps"],
        "Something that the scenario asks for and the run did not do, such as requests that were \
         not sent. A warning does not change the exit code. A gap that could change a verdict \
         makes that property unknown instead.",
        "warning   33 of 100 seeds did not exercise rules.once",
    ),
    term(
        &["exercised"],
        "The run had events that could have violated the property, so its verdict is meaningful. \
         The number beside it counts these events. `splitbrain explain PROPERTY` says which \
         events exercise a property.",
        "conservation  holds  exercised in 199 seeds (5348 times in total)",
    ),
    term(
        &["step", "steps"],
        "A named action of a protocol that protects a property, such as syncing a log record to \
         disk before sending a message. A fault can be triggered at a step, and `ablate` omits \
         one. `splitbrain explain PROTOCOL` lists a protocol's steps. A saga step is something \
         else: one of the local transactions that make up a saga.",
        "when: Before(event: Step(\"ForceDecision\"), nth: 1)",
    ),
    term(
        &["omitted"],
        "The protocol steps that the scenario's `ablate` setting disables in this run. The trace \
         prints `step X (omitted)` wherever a node would have performed one.",
        "omitted   step CheckToken was disabled; the property isolation depends on it",
    ),
    term(
        &["disturbed"],
        "A run is disturbed once an injected fault takes effect. A witness prints this as \"a fault \
         took effect\". Some properties apply only to fault-free runs, so a disturbed run does \
         not exercise them.",
        "atomic_commit.nontriviality  not exercised  applies only to runs without faults",
    ),
    term(
        &["staged"],
        "An uncommitted write of a transaction. Other transactions must not read or overwrite it. \
         A witness prints it as a change of a key in that transaction.",
        "p1 changed key 8 from 100 to 102 in t1",
    ),
    term(
        &["cooperative termination"],
        "A setting of two-phase commit: participants that are in doubt ask each other for the \
         decision, instead of only waiting for the coordinator.",
        "protocol: TwoPhaseCommit(termination: Cooperative)",
    ),
    term(
        &["preset"],
        "The default settings of a real system, such as Kafka, with their sources. `splitbrain \
         list presets` lists them. A scenario selects one by name and may override single \
         settings.",
        "protocol: Outbox(preset: \"kafka_3\")",
    ),
    term(
        &["sources", "source"],
        "For a preset: the command that shows where its values are documented. For a property: \
         the paper or book that defines it.",
        "sources   run `splitbrain explain kafka_3` to see where its values are documented",
    ),
    term(
        &["witness"],
        "The events that prove a violation. Each has a time, a node and the number of its trace \
         entry, which locates it in `replay -i` and in the HTML report.",
        "0.193s  p3 voted yes on t15 (trace entry #1071)",
    ),
    term(
        &["expected", "met", "not met", "as expected"],
        "The scenario's `expect` setting, and whether the run met it. A run also fails if an \
         expected violation does not occur.",
        "expected  yes: a violation of no_blocking, as the scenario specifies",
    ),
    term(
        &["in doubt", "doubt", "doubts"],
        "A participant has voted yes on a transaction and does not know the decision. Until it \
         learns the decision, it can neither commit nor abort, and it holds its locks.",
        "0.193s … 5.255s  ┃ p1, p2, p3 in doubt about transaction t15 for 5.0s",
    ),
    term(
        &["core", "repaired", "faults are over", "fault injection ends"],
        "A set of enough nodes for the protocol to make progress. When `quiet_tail` begins, fault \
         injection stops, the core's nodes restart or resume, and partitions between them heal. \
         Other nodes may stay down or partitioned. With chaos, every node is repaired.",
        "5.000s  ✚ fault injection ends; all faults are repaired",
    ),
    term(
        &["waiting"],
        "The work that each node still has pending at the end of the run.",
        "waiting   p3 is still waiting for the decision on t15, about which it is in doubt",
    ),
    term(
        &["costs", "cost"],
        "The resources that the run used: messages between nodes, synced and buffered log \
         writes, and file syncs.",
        "costs     460 messages · 118 synced log writes + 136 buffered",
    ),
    term(
        &[
            "requests",
            "operations",
            "operation",
            "succeeded",
            "timed out",
            "pending",
            "ok",
            "not done",
            "open",
        ],
        "The clients' requests (operations), by outcome. Succeeded (`ok`): executed and \
         acknowledged. Failed (`not done`): refused or aborted, without effect. Timed out \
         (`unknown`): the client got no response, so the request may or may not have taken \
         effect. Pending (`open`): the run ended first.",
        "requests  494 sent by clients: 19 succeeded, 3 failed, 472 timed out (outcome unknown)",
    ),
    term(
        &[
            "forced writes",
            "forced",
            "forced write",
            "synced",
            "fsynced",
            "unforced",
            "fsyncs",
            "forces",
            "buffered",
        ],
        "To force a log record is to write it and wait for the sync, so that it survives a crash. \
         An unforced write returns at once, and a crash may lose it. Screens say \"synced\" and \
         \"buffered\". Names such as ForceDecision, `disk.force` and ForcedWrites follow the \
         literature on transactions.",
        "141 synced log writes + 34 buffered",
    ),
    term(
        &["faults", "fault", "fired", "armed", "effects", "effect", "no effect"],
        "The failures that a scenario injects. Each fault rule has an `id`, a trigger `when` and \
         an action `do`. A run reports how often each rule fired, and its effects, such as \
         blocked messages or the events that a paused node handled late. \
         \"Skipped\" counts the times that the fault budget prevented the fault. In `diff` and in \
         JSON, that counter is `refused`, and `armed` counts the rule's chances to fire.",
        "faults: [(id: \"window\", when: At(\"1s\"), do: Crash(node: Any, down: \"5s\"))]",
    ),
    term(
        &["written values", "unique values"],
        "Workloads write a unique value each time, so that a read identifies the write that it \
         saw. The millions are the client's index, counted from 0, and the rest is the number of \
         that client's request: 2000023 comes from the 23rd request of client3.",
        "client3 sent o91: write 2000023 to key 1",
    ),
    term(
        &["identifiers", "log position", "LSN"],
        "o91 is a client's operation (request), and t15 a transaction. @130 is a position in a \
         log, also called a log sequence number (LSN). Trace entry #1071 is what `replay` calls \
         event 1071.",
        "0.193s  p3 voted yes on t15 (trace entry #1071)",
    ),
    term(
        &["topic numbers"],
        "A trace prints a broker's topics by number. A choreographed saga has one topic for each \
         step and kind of event. Such a topic prints as its event, with steps counted from 0.",
        "broker  syncs Subscribed(group 2, [topic Did(step 0), topic Failed(step 0)])",
    ),
    term(
        &["producer sequence"],
        "The number by which a broker recognizes an event that a producer sent twice. It \
         increases per producer and partition. A CDC connector uses the source's log position \
         and the number of the snapshot chunk: 2.1 is chunk 1 at position 2, and 3.0 is the \
         change logged at position 3. A polling connector uses its cursor: a version, or a time \
         in nanoseconds.",
        "broker → connector  Published(topic 0 partition 0, sequence 2.1)",
    ),
    term(
        &["seed"],
        "The number that determines all random decisions of a run. The same scenario and seed \
         give the same run on every machine.",
        "splitbrain run two_phase_commit/swarm@7",
    ),
    term(
        &["address", "run"],
        "A scenario and a seed, written NAME@SEED, which identify a run. A prefix of the trace \
         hash may follow; a command then reports whether the run has changed.",
        "splitbrain run partition@7-3ce8e2",
    ),
    term(
        &["trace", "trace hash", "hash"],
        "The trace is the sequence of all events of a run, and `run --trace` prints it. Fault \
         events in it read \"crashes\", \"restarts\", \"resumes\", \"network partitioned\" and \
         \"partition healed\". Facts that nodes report to the checks, such as a vote, print as \
         sentences. Two runs with the same trace hash are identical.",
        "run       happy_path@1 · engine epoch 2 · trace 21c204daac5a16610d3377706c03b196",
    ),
    term(
        &["epoch"],
        "The version of the engine's random number scheme. In a different epoch the same seed \
         gives a different run, so save a failure as a scenario (`shrink`), not only as a seed.",
        "run       happy_path@1 · engine epoch 2 · trace 21c204daac5a16610d3377706c03b196",
    ),
    term(
        &["next", "again", "advice"],
        "`next` suggests a command to continue with: `shrink` or `why` after a failure, otherwise \
         a sweep. `again` is the command that reproduces this output. `advice` says how to make an \
         inconclusive sweep decide, or which `expect` a failed run or sweep meets.",
        "next      splitbrain why two_phase_commit/partition@1",
    ),
    term(
        &["reports"],
        "The files that the command wrote. `--report` writes an HTML report of a run, and `--out` \
         sets its folder.",
        "reports   reports/partition/1/report.html",
    ),
    term(
        &["scenario"],
        "A file that describes a run: protocol, network, workload, faults and checks. `splitbrain new \
         scenario FILE` writes one.",
        "splitbrain run two_phase_commit/partition",
    ),
    term(
        &["note"],
        "Information about the result that does not affect the exit code.",
        "note: failed seeds were not saved for --failed",
    ),
    term(
        &["patience", "client timeout"],
        "A scenario setting: how long a client waits for a response before it gives up and the \
         outcome counts as unknown. The default is 2s.",
        "patience: \"500ms\"",
    ),
    term(
        &["protocol"],
        "The model that a scenario runs, with its settings. `splitbrain list protocols` lists the \
         protocols, and `splitbrain explain NAME` shows the settings of one.",
        "protocol: TwoPhaseCommit(participants: 5)",
    ),
    term(
        &["workload"],
        "The clients of a scenario: which requests they send, at what rate and until when. \
         `splitbrain list workloads` lists the workloads.",
        "workload: Transfers(clients: 2, rate: \"20/s\", until: \"2s\")",
    ),
    term(
        &["script"],
        "Decisions that a scenario fixes instead of drawing them from the seed, such as the \
         latency or loss of one message. `shrink` and `explore` write scripts, so that a failure \
         still reproduces when other settings change.",
        "script: (messages: [(from: \"c\", to: \"p1\", label: \"Prepare\", topic: 3, fate: Lost)])",
    ),
];

/// Terms of the disk and file model.
pub(super) const DISK_TERMS: &[Term] = &[
    term(
        &["raw-files"],
        "Byte-addressed files, for protocols that define their own on-disk format. A write is \
         visible at once, and durable only after a sync. A crash can leave any version \
         of each 512-byte sector since its last sync, so a write of several sectors may be torn. \
         The section `crash_images` sets a smaller or larger unit. A file whose directory entry is \
         not synced can be lost, even if its content is synced; `file_system` names other rules.",
        "ctx.write_file(name, 0, bytes); ctx.sync_file(Step::ForceRecord, name)",
    ),
    term(
        &["sync"],
        "Waits until written data is on disk (fsync). A file sync makes the content durable; a \
         directory sync makes creations, renames and removals durable. The handler's later \
         effects wait for it. A file has one sync in progress at a time, and waiting callers \
         share the next one (group commit). A sync takes the disk's `force` latency, plus a seek \
         for each contiguous range of sectors and the transfer time of each sector.",
        "ctx.sync_file(Step::ForceRecord, name)",
    ),
    term(
        &["sectors"],
        "The unsynced sectors that survive a crash, numbered from 0 by file and then by write. By \
         default the seed chooses. A number is at most 63; the section `crash_images` can name any \
         write.",
        "do: Crash(node: Actor, down: \"10ms\", sectors: [1])",
    ),
    term(
        &["names"],
        "The number of unsynced directory changes that survive a crash. A prefix of them \
         survives, because most file systems journal them in order. Under `file_system: Posix`, the \
         section `crash_images` can name any of them.",
        "do: Crash(node: Actor, down: \"10ms\", names: 99)",
    ),
];

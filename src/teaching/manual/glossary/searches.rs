//! Glossary entries for commands that search many seeds, faults or interleavings.
//!
//! ```text
//!   sweep · race · ablate · matrix · explore · shrink · why · diff · study
//! ```
//!
//! The parent module has the entries for a single run.

use super::{Term, term};

pub(in crate::teaching::manual) const SEARCH_TERMS: &[Term] = &[
    term(
        &["bound", "confidence", "interval", "95 % interval"],
        "A 95 % upper bound on the share of seeds that fail, given that none of the tested seeds \
         did. It counts only the seeds that exercised a property, and is given for the property \
         with the fewest. More seeds lower the bound, but it never reaches zero: a sweep is not a \
         proof.",
        "bound     with 95 % confidence, at most 1.5 % of all seeds fail",
    ),
    term(
        &["repeated", "two worlds", "worlds", "checksum"],
        "The seeds that the sweep ran twice to check determinism. A difference means a bug in \
         splitbrain or a nondeterministic protocol, and the exit code is 5. The checksum of all \
         traces is equal for two sweeps whose runs are identical.",
        "repeated  1 seed rerun with identical results",
    ),
    term(
        &["ablate", "ablation", "guards", "caught", "omitted step"],
        "Omits a step of the protocol. Each required step guards a property: without the step, \
         some seeds violate that property. `splitbrain ablate FILE` omits each step in turn and \
         counts the failing seeds. A step is caught if at least one seed fails.",
        "ablate: [\"ForceDecision\"]",
    ),
    term(
        &["calm", "fault-free"],
        "The fault-free baseline run: no node crashes, and every message arrives.",
        "calm      the fault-free run: 2 operations, 58 events; median latencies, no message loss",
    ),
    term(
        &["cells", "cell"],
        "In a matrix: one run, with one fault injected at one event. In a study: one combination \
         of settings, measured over all its seeds.",
        "cells     433 single faults: 281 holds, 99 only tolerated violations, 53 not exercised",
    ),
    term(
        &["shrunk", "size", "1-minimal", "from", "written"],
        "A failing run, minimized while it keeps its failure, its cause and its settings; only \
         node counts may be lower. 1-minimal means that removing any one of the remaining faults, \
         operations or decisions removes the failure or changes its cause.",
        "shrunk    to 1 fault, 1 request; 1-minimal",
    ),
    term(
        &[
            "explored",
            "exhausted",
            "unbroken",
            "states",
            "depth",
            "probes",
            "budgets",
            "network",
            "timers",
        ],
        "`explore` is a model checker: it tries every interleaving of events, within budgets for \
         crashes, lost messages and operations. `exhausted` means that it visited every reachable \
         state, which proves the properties that hold within these budgets. `unbroken` lists \
         the properties that were not violated when a search stopped early.",
        "states    1,586 distinct, 12,967 generated, depth 20",
    ),
    term(
        &["proved", "assuming", "beyond"],
        "What a pass of `explore` means: the properties that no interleaving violates, with the \
         requests and budgets of the search. `assuming` lists what it took for granted, and `beyond` \
         what the scenario allows outside those budgets.",
        "proved    one_leader_per_term, with at most 2 crashes and 3 timer firings",
    ),
    term(
        &["handlers", "actions", "branches", "model coverage"],
        "What a system's model did in a sweep: the outcomes of each handler, and with `--verbose` how \
         often each statement ran, matched rows and waited, and how often each branch was taken. A \
         part that never worked gets a warning, or leaves the verdicts unknown.",
        "handlers  bank.withdraw  1353 refused (insufficient_funds) · 688 succeeded",
    ),
    term(
        &["race", "actors", "tried", "untried", "again", "is held"],
        "Compares concurrent requests with the same requests one at a time, so it needs no rule. Its \
         actors are requests and ticks of timers. A schedule holds one execution between two actions \
         while the others run, or crashes it there. `--budget` decides how many are tried.",
        "tried     50 schedules (8 with a hold, 2 with a crash, 40 from later states), from 2 distinct actors",
    ),
    term(
        &["damage"],
        "What a finding of `race` has spoiled: data, which is rows, effects or keys; a request or a \
         job, which ends with a new error; or only an answer. Each fails the command.",
        "damage    only an answer differs",
    ),
    term(
        &["masked", "ignored"],
        "The values that `race` does not compare. It masks those that differ between two serial runs \
         of the same requests, such as ids and times. The scenario lists the ignored ones.",
        "masked    orders.id, orders.placed_at",
    ),
    term(
        &["omitted"],
        "A step that a passing scenario omits with `ablate`. If no run reached the place where the \
         step acts, the pass does not show that the step is needless.",
        "omitted   the step ForceCommit, which guards durability; this pass is without it",
    ),
    term(
        &["longer"],
        "What a longer run of the same seed shows about a violated liveness property: that the \
         system was still catching up, or that it stays stuck. The violation stands in both cases.",
        "longer    still catching up; copy.complete holds after 48 s",
    ),
    term(
        &["not tried"],
        "What happened in no seed of a passing sweep, such as a fault, a refusal by a guard, a \
         compensation, a cache hit or a failover. The pass says nothing about it.",
        "not tried a fault · a refusal by box.buy.If",
    ),
    term(
        &["left out"],
        "The parts of the scenario that the command ignores, such as latencies in `explore`. For \
         a preset or a component: the behaviour of the real system that is not modelled, if a run \
         came near it. `--verbose` lists all.",
        "left out   all latencies",
    ),
    term(
        &["discarded"],
        "The seeds that broke an assumption of the protocol (`Invariant::assume`) before they \
         violated anything. They count neither as passes nor as failures.",
        "discarded 104 of 200 seeds (52 %) broke an assumption",
    ),
    term(
        &["ended"],
        "Why the command stopped before it had run all seeds: a time limit, a failure limit, or \
         an interrupt.",
        "ended     stopped at the time limit, after 4200 of 10000 seeds",
    ),
    term(
        &["not judged"],
        "Properties that the command cannot check. `explore` models neither elapsed time nor the \
         end of a run.",
        "not judged: progress (`explore` models neither time nor a run's end)",
    ),
    term(
        &["failures", "failure", "fingerprint"],
        "The violations that a sweep found, grouped by kind. A fingerprint (a property and six \
         hex digits) identifies a kind of failure across seeds. Quarantines and `shrink --keep` \
         accept fingerprints.",
        "no_blocking/a2c3a6  in 12 of 200 seeds (95 % CI 3.5 % to 10.2 %)",
    ),
    term(
        &["quarantine", "known"],
        "Known failures that CI tolerates until an expiry date, after which they fail the sweep \
         again. They are listed in scenarios/splitbrain.ron.",
        "quarantine: [(scenario: \"…\", failure: \"no_blocking/a2c3a6\", until: \"2030-12-31\", reason: \"…\")]",
    ),
    term(
        &["guard"],
        "A regression test, which `shrink --guard` writes: a sweep of it fails until the bug is \
         fixed, and again if the bug returns. The sweep first runs the minimal run, the seed that \
         first failed and near runs, and this line gives their results. Its other seeds run where the \
         bug was found. Without `--guard` a shrunk file expects the failure, and passes while the bug exists.",
        "splitbrain shrink swarm@18 --guard -o guards/lost_write.ron",
    ),
    term(
        &["near", "near run", "near runs"],
        "A run with the requests and faults of a guard's minimal run, and with other timing from the \
         ranges of its original. The more near runs show the bug, the likelier the guard finds it \
         after other changes. `GUARD@SEED --near` is the address of one.",
        "near      the bug shows in 131 of 250 near runs",
    ),
    term(
        &["summary", "failed", "differed", "stopped", "error"],
        "The totals after a command has run several scenarios. A sweep prints a line for each \
         scenario that passes, and then the screens of the others.",
        "summary   166 scenarios: 1 failed, 165 as expected",
    ),
    term(
        &["seeds"],
        "Runs of one scenario that differ in their random decisions. `sweep -n 1000` runs seeds 1 \
         to 1000. Save a failing seed as a file with `shrink`, because the same seed may give a \
         different run after the protocol changes.",
        "2PC: random faults   seeds 1 to 200",
    ),
    term(
        &["profile", "profiles"],
        "A named set of sweep options for CI: how many seeds, which ones, and for how long. \
         Profiles are defined in `scenarios/splitbrain.ron`, and `splitbrain list profiles` lists \
         them.",
        "Pipelines(profiles: [(name: \"change\", count: 1000)])",
    ),
    term(
        &["allowed", "may fall"],
        "In a matrix: the run has only tolerated violations, of properties that the scenario \
         expects to be violated or that depend on a time limit.",
        "allowed   crash.Request.c.t1.after1  no_blocking (2.502s in doubt)",
    ),
    term(
        &["mute", "deaf"],
        "In a matrix: a one-way partition of a node. A mute node's outgoing messages are lost; a \
         deaf node's incoming messages are lost.",
        "deaf                p1       .    ..bb  bbb",
    ),
    term(
        &["lost", "slow", "late", "twice", "again late"],
        "In a matrix: the fault applied to one message. It is lost, arrives after the shortest \
         timer has fired (slow), arrives after all timeouts (late), or is duplicated, with the \
         copy arriving at once (twice) or late (again late).",
        "lost                p1                  .         .",
    ),
    term(
        &[
            "crash kept",
            "crash forcing",
            "crash forcing kept",
            "gone",
            "gone kept",
            "gone forcing",
            "gone forcing kept",
        ],
        "In a matrix: variants of a crash. A plain crash loses unsynced log records. With `kept` \
         they survive, and with `forcing` the crash interrupts a sync. \
         `gone` is a crash after which the node stays down (`--forever`).",
        "crash forcing       c                     b",
    ),
    term(
        &["crash image", "crash recovery"],
        "In a matrix: crashes of a node that has files. An image keeps some of the unsynced writes, \
         whole or torn. `crash recovery` adds a second crash, during the boot that follows the \
         first (`--recovery`).",
        "crash image         db              .  X",
    ),
    term(
        &["violated in", "seeds to a failure", "first", "also violated"],
        "Columns of `ablate`: the share of seeds that violate the guarded property when the step \
         is omitted, the number of seeds that a search needs to find one, the first such seed, \
         and the other properties that are violated.",
        "ForceDecision  atomic_commit.agreement  8.0 %  3.2 % to 18.8 %  9 (1 to 116)  18",
    ),
    term(
        &["missed", "went undetected"],
        "In `ablate`: with this step omitted, no seed violated the property that it guards. \
         Either the step is unnecessary, or the scenario lacks the fault or check that would \
         expose it.",
        "RestoreLocks     conservation             MISSED",
    ),
    term(
        &["counters", "counter"],
        "In `diff`: the counts of messages, log records and fault effects that differ between the \
         two runs. `diff --all` also shows the equal ones.",
        "messages.Ack.sent                      222   205",
    ),
    term(
        &["fits"],
        "In a study: the measured value agrees with the closed-form formula, within the sampling \
         error for this number of seeds.",
        "5             5%    44 % [31.16, 57.69]  40.13 % fits",
    ),
    term(
        &["picture"],
        "The SVG diagram of the checked history or of the run.",
        "picture  reports/judged/history.svg",
    ),
];

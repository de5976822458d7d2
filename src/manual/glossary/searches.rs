//! Glossary entries for commands that search many seeds, faults or interleavings.
//!
//! ```text
//!   sweep · ablate · matrix · explore · shrink · why · diff · study
//! ```
//!
//! The parent module has the entries for a single run.

use super::{Term, term};

pub(in crate::manual) const SEARCH_TERMS: &[Term] = &[
    term(
        &["bound", "confidence", "interval", "95 % interval"],
        "How often other seeds may fail although these did not. More seeds make it smaller; it never \
         becomes zero, so that a sweep is not a proof.",
        "bound     no failure in 200 seeds: with 95 % confidence at most 1.5 % of all seeds fail",
    ),
    term(
        &["repeated", "two worlds", "worlds"],
        "Seeds that the sweep ran twice. A difference would be a bug in splitbrain or a protocol that is \
         not deterministic; the exit code is then 5.",
        "repeated  3 seeds run in two worlds, all alike",
    ),
    term(
        &["ablate", "ablation", "guards", "caught", "omitted step"],
        "Omits a step of the protocol. A step that a protocol needs guards a property: without the step, \
         some seeds violate it. `splitbrain ablate FILE` omits each step in turn and counts them.",
        "ablate: [\"ForceDecision\"]",
    ),
    term(
        &["calm", "fault-free"],
        "Without faults: nothing crashes, and every message arrives.",
        "calm      2 operations, 1439 events",
    ),
    term(
        &["cells", "cell"],
        "Of a matrix: one fault at one event, which is one run. Of a study: one combination of settings, \
         measured over all its seeds.",
        "cells     2057 single faults: 2057 holds",
    ),
    term(
        &["shrunk", "size", "1-minimal", "from", "written"],
        "A failing run, reduced while it keeps its failure, its cause and its settings; only node counts \
         may be lower. 1-minimal: without any one of the remaining faults, operations or decisions, \
         the failure disappears or has another cause.",
        "size      3 → 1 faults, 494 → 1 operations, 1089 → 0 messages",
    ),
    term(
        &["explored", "exhausted", "states", "depth", "probes", "budgets", "network", "timers"],
        "`explore` tries every order of events instead of random ones, within budgets of crashes, lost \
         messages and operations. `exhausted`: it has seen all of them, so that what holds is proved \
         within these budgets.",
        "states    1,586 distinct, 12,967 generated, depth 20",
    ),
    term(
        &["left out"],
        "What of the scenario the command ignores, such as latencies in an exploration.",
        "left out   all latencies",
    ),
    term(
        &["ended"],
        "Why the command stopped before all of its seeds: a limit of time or failures, or an interrupt.",
        "ended     the time limit, after 4200 of 10000 seeds",
    ),
    term(
        &["not judged"],
        "Properties that the command cannot check: an exploration has no clock and no end of the run.",
        "not judged progress: these need a clock, or an end",
    ),
    term(
        &["failures", "failure", "fingerprint"],
        "Violations of a sweep, those with the same cause together. The fingerprint, a property and six \
         digits, names one in all seeds; a quarantine and `shrink --keep` take it.",
        "no_blocking/a2c3a6  12 seeds, 6.0 % (3.5 % to 10.2 %); smallest seed 4",
    ),
    term(
        &["quarantine", "known"],
        "Known failures that a pipeline tolerates until a date. They stand in scenarios/splitbrain.ron; \
         after the date they fail again.",
        "quarantine: [(scenario: \"…\", failure: \"no_blocking/a2c3a6\", until: \"2030-12-31\", reason: \"…\")]",
    ),
    term(
        &["guard"],
        "Whether a kept failure fails a pipeline. `shrink --guard` writes a scenario that expects its \
         properties to hold: it fails until the bug is fixed, and again when the bug returns. Without \
         `--guard` the file expects the failure, and passes while the bug exists.",
        "splitbrain shrink swarm@18 --guard -o scenarios/regressions/lost_write.ron",
    ),
    term(
        &["summary", "failed", "differed", "stopped", "error"],
        "What came of each of several scenarios, after the last one. Those that are not as expected are \
         listed, each with its reason.",
        "summary   166 scenarios: 1 failed, 165 as expected",
    ),
    term(
        &["seeds"],
        "Runs of one scenario that differ in their random decisions. `sweep -n 1000` takes the seeds 1 to \
         1000. A failing seed is kept as a file with `shrink`, since a changed protocol may turn it into \
         another run.",
        "2PC: the swarm   seeds 1 to 200",
    ),
    term(
        &["profile", "profiles"],
        "What a pipeline runs, under a name: how many seeds, which, and for how long. Profiles stand in \
         `scenarios/splitbrain.ron`; `splitbrain list profiles` shows them.",
        "Pipelines(profiles: [(name: \"change\", count: 1000)])",
    ),
    term(
        &["may fall"],
        "Of a matrix: only properties are violated that the scenario expects to be, or that a time limit \
         decides.",
        "may fall  crash.Request.c.t1.after1  no_blocking",
    ),
    term(
        &["mute", "deaf"],
        "Of a matrix: a node that is cut off in one direction. Nothing that a mute node sends arrives; \
         nothing that is sent to a deaf node does.",
        "deaf                p1       .    ..bb  bbb",
    ),
    term(
        &["lost", "slow", "late", "twice", "again late"],
        "Of a matrix: what happens to one message. It is lost, arrives after the shortest timer (slow) or after \
         everybody stopped waiting (late), or arrives twice, the second time at once or late.",
        "lost                p1                  .         .",
    ),
    term(
        &["crash kept", "crash forcing", "crash forcing kept"],
        "Of a matrix: a crash loses records that were not forced yet; `kept` means that they survive, \
         `forcing` that the crash interrupts the force itself.",
        "crash forcing       c                     b",
    ),
    term(
        &["violated in", "seeds to a failure", "first", "also violated"],
        "Columns of an ablation: the share of seeds in which the guarded property is violated without the \
         step, how many seeds a search needs until it finds one, the first such seed, and other properties \
         that are violated then.",
        "ForceDecision  atomic_commit.agreement  8.0 %  3.2 % to 18.8 %  9 (1 to 116)  18",
    ),
    term(
        &["missed", "went undetected"],
        "Of an ablation: without this step no seed violated the property that it protects. The step is not \
         needed, or the scenario lacks a fault or a check.",
        "RestoreLocks     conservation             MISSED",
    ),
    term(
        &["counters", "counter"],
        "What two runs count differently: messages, records and effects of faults. `diff --all` shows equal \
         ones too.",
        "messages.Ack.sent                      222   205",
    ),
    term(
        &["fits"],
        "Of a study: the measured number agrees with the closed form, as far as chance allows with so many \
         seeds.",
        "5             5%    44 % [31.16, 57.69]  40.13 % fits",
    ),
    term(
        &["picture"],
        "A file with a picture of the history that was checked, or of the run.",
        "picture  reports/judged/history.svg",
    ),
];

//! The gallery: reports of runs, sweeps and studies, kept in the repository and compared byte by byte.
//!
//! ```text
//!   scenarios, studies ──▶ a grid of cards, charts, reports ──equal?──▶ reports/gallery/
//!                      └─▶ `readme`: the core protocols ─────────────────▶ reports/README.md
//! ```
//!
//! `SPLITBRAIN_BLESS=1 .ci/run long house/gallery::` regenerates it; review the pictures afterwards.
//! An unexplained change is a bug in the engine or in a chart. A file that is not generated also fails.

mod readme;

use crate::repository::read_file;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::{
        events::{facts::Fact, signal::SignalKind},
        observe::trace::{Recording, TraceKind},
    },
    report::{
        charts,
        page::{PageOptions, page},
    },
    scenario::{
        catalogue,
        load::load,
        model::Expect,
        plan::{ExpectationResult, Plan},
        registry::Registry,
        run::Run,
    },
};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// A run in the gallery.
struct GalleryRun {
    /// Its scenario, from the root of the repository.
    scenario: &'static str,
    /// The smallest seed that produces the described behaviour.
    seed: u64,
    /// What happens in the run.
    what: &'static str,
    /// The chart on its card.
    face: &'static str,
    extent: Extent,
}

/// Which files of a run the gallery includes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    ReportAndChart,
    /// Its card leads to its chart.
    Chart,
}

/// The runs of each protocol. The first violates a property, and its index chart shows that.
const RUNS: &[(&str, &[GalleryRun])] = &[
    (
        "Relay",
        &[
            GalleryRun {
                scenario: "scenarios/relay/disks_that_forget.ron",
                seed: 1,
                what: "The broker loses its disk, so items that the producer accepted are never \
                       delivered.",
                face: "violation",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "book/course/00_hello_drop/first.ron",
                seed: 3,
                what: "One response in a hundred is lost: a client times out although its item \
                       was delivered.",
                face: "backlog",
                extent: Extent::Chart,
            },
        ],
    ),
    (
        "TwoPhaseCommit",
        &[
            GalleryRun {
                scenario: "scenarios/two_phase_commit/first_failure.ron",
                seed: 1,
                what: "The coordinator crashes after both participants have voted yes, so they \
                       keep their locks until it restarts.",
                face: "sequence",
                extent: Extent::ReportAndChart,
            },
            GalleryRun {
                scenario: "scenarios/two_phase_commit/unlogged_decision_repaired.ron",
                seed: 1,
                what: "The coordinator crashes after it has told one participant to commit. It finds \
                       the decision in its log, and tells the other.",
                face: "sequence",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron",
                seed: 1,
                what: "The coordinator crashes before its decision is durable, and three \
                       participants stay in doubt for five seconds.",
                face: "in_doubt",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/two_phase_commit/duplicate_and_late_messages.ron",
                seed: 1,
                what: "Duplicated messages that arrive seconds late and out of order change no \
                       decision.",
                face: "doubts",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/two_phase_commit/gray_coordinator.ron",
                seed: 1,
                what: "A gray failure: the coordinator is slow but alive, and messages queue up \
                       in its inbox.",
                face: "inboxes",
                extent: Extent::Chart,
            },
        ],
    ),
    (
        "Quorum",
        &[
            GalleryRun {
                scenario: "scenarios/quorum/first_failure.ron",
                seed: 1,
                what: "A write reaches two of three replicas, and a later read reaches only the third.",
                face: "sequence",
                extent: Extent::ReportAndChart,
            },
            GalleryRun {
                scenario: "scenarios/quorum/read_repair_heals.ron",
                seed: 1,
                what: "A partition keeps a write from one replica, and a later read repairs it.",
                face: "sequence",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/quorum/partial_quorums_are_stale.ron",
                seed: 1,
                what: "The read and write quorums do not overlap, so a read returns an \
                       overwritten value from a lagging replica.",
                face: "violation",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/quorum/skewed_clocks_lose_the_later_write.ron",
                seed: 1,
                what: "One coordinator's clock is set back, so last-write-wins discards its \
                       later writes.",
                face: "clocks",
                extent: Extent::Chart,
            },
        ],
    ),
    (
        "Raft",
        &[GalleryRun {
            scenario: "scenarios/raft/figure_8.ron",
            seed: 1,
            what: "A leader commits an earlier term's entry by counting replicas, and the \
                   next leader overwrites it.",
            face: "raft_logs",
            extent: Extent::ReportAndChart,
        }],
    ),
    (
        "MultiMaster",
        &[GalleryRun {
            scenario: "scenarios/multi_master/an_emptied_cart_is_full_again.ron",
            seed: 1,
            what: "One client empties a cart while another adds an item at a second master. \
                   The merge restores the deleted items.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "Wal",
        &[
            GalleryRun {
                scenario: "scenarios/wal/first_failure.ron",
                seed: 1,
                what: "The server acknowledges a write before it syncs its log, and a power \
                       failure loses the write.",
                face: "sequence",
                extent: Extent::ReportAndChart,
            },
            GalleryRun {
                scenario: "scenarios/wal/a_torn_tail_is_cut.ron",
                seed: 5,
                what: "A crash tears a batch of writes. The recovery truncates the log at the \
                       hole, and replays every write that the server had acknowledged.",
                face: "recovery",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/wal/a_lying_sync_loses.ron",
                seed: 1,
                what: "The disk acknowledges fsync without persisting the data, so a crash \
                       loses acknowledged writes.",
                face: "violation",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/wal/an_asynchronous_standby_loses_the_lag.ron",
                seed: 1,
                what: "An asynchronous standby takes over, and the changes that it had not \
                       applied are lost.",
                face: "lag",
                extent: Extent::Chart,
            },
        ],
    ),
    (
        "PrimaryReplica",
        &[GalleryRun {
            scenario: "scenarios/primary_replica/an_asynchronous_failover_loses_the_lag.ron",
            seed: 1,
            what: "The primary crashes before it replicates its last acknowledged writes, \
                   and the new primary serves without them.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "SagaOrchestration",
        &[
            GalleryRun {
                scenario: "scenarios/saga_orchestration/first_failure.ron",
                seed: 1,
                what: "The orchestrator crashes after the charge and forgets the order, so the \
                       customer gets neither the goods nor a refund.",
                face: "sequence",
                extent: Extent::ReportAndChart,
            },
            GalleryRun {
                scenario: "scenarios/saga_orchestration/service_dies_mid_step.ron",
                seed: 1,
                what: "A service crashes in the middle of its step. The orchestrator repeats the \
                       call until the service is back, and the saga completes.",
                face: "sequence",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/saga_orchestration/dirty_read.ron",
                seed: 1,
                what: "One saga reads a stock level that includes another saga's reservation, \
                       which is then compensated.",
                face: "violation",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/saga_orchestration/breaker_opens.ron",
                seed: 1,
                what: "While the payment service is down, its circuit breaker opens again and \
                       again. It closes after the restart.",
                face: "breakers",
                extent: Extent::Chart,
            },
        ],
    ),
    (
        "SagaChoreography",
        &[
            GalleryRun {
                scenario: "scenarios/saga_choreography/textbook_subscription_table.ron",
                seed: 1,
                what: "No service subscribes to the inventory's failure event, so a paid order \
                       neither completes nor compensates.",
                face: "violation",
                extent: Extent::ReportAndChart,
            },
            GalleryRun {
                scenario: "scenarios/saga_choreography/consumer_dies_mid_event.ron",
                seed: 1,
                what: "A service crashes while it handles an event. The broker delivers the event \
                       again, and the saga completes.",
                face: "sequence",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/saga_choreography/broker_down.ron",
                seed: 1,
                what: "Sagas stall while the broker is down, and all of them finish after its \
                       restart.",
                face: "saga_strips",
                extent: Extent::Chart,
            },
        ],
    ),
    (
        "EventSourcing",
        &[
            GalleryRun {
                scenario: "scenarios/event_sourcing/two_withdrawals_at_once.ron",
                seed: 1,
                what: "After a version conflict, a handler appends a withdrawal without \
                       validating it again, and overdraws the account.",
                face: "violation",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/incidents/a_subscription_skips_an_event.ron",
                seed: 1,
                what: "A subscription resumes from its highest position, and skips an event \
                       that commits later at a lower one.",
                face: "violation",
                extent: Extent::Chart,
            },
        ],
    ),
    (
        "Cqrs",
        &[GalleryRun {
            scenario: "scenarios/cqrs/a_view_is_behind_its_reader.ron",
            seed: 1,
            what: "A client reads its old balance after a deposit, because the read model \
                   has not applied the event yet.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "Outbox",
        &[
            GalleryRun {
                scenario: "scenarios/outbox/dual_write_database_first.ron",
                seed: 1,
                what: "Without an outbox, the service crashes between its commit and its \
                       publish, and the event is never published.",
                face: "violation",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/outbox/broker_down.ron",
                seed: 1,
                what: "While the broker is down, events wait in the outbox. All are published \
                       after its restart.",
                face: "unpublished",
                extent: Extent::Chart,
            },
        ],
    ),
    (
        "Cdc",
        &[
            GalleryRun {
                scenario: "scenarios/cdc/offset_stored_before_publish.ron",
                seed: 1,
                what: "The connector stores its offset and crashes before it publishes the \
                       change, so the copy keeps the old value.",
                face: "violation",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/cdc/copy_is_behind.ron",
                seed: 1,
                what: "The copy of a table is stale by the lag of its connector.",
                face: "lag",
                extent: Extent::Chart,
            },
        ],
    ),
    (
        "IdempotencyKey",
        &[GalleryRun {
            scenario: "scenarios/idempotency_key/key_after_the_charge.ron",
            seed: 1,
            what: "The server crashes after the charge and before it stores the idempotency \
                   key, so the retry charges again.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "SoftDelete",
        &[GalleryRun {
            scenario: "scenarios/soft_delete/a_name_is_taken_twice.ron",
            seed: 1,
            what: "A deleted account is restored after another account has taken its name, \
                   so two live rows share a unique name.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "Locking",
        &[
            GalleryRun {
                scenario: "scenarios/locking/a_paused_holder_writes_late.ron",
                seed: 1,
                what: "A worker is paused until its lease expires. The store accepts its stale \
                   fencing token, and another worker's update is lost.",
                face: "violation",
                extent: Extent::Chart,
            },
            GalleryRun {
                scenario: "scenarios/locking/two_wait_for_each_other.ron",
                seed: 1,
                what: "Two transfers lock the same two accounts in opposite orders, and the store \
                   does not detect the deadlock.",
                face: "deadlock",
                extent: Extent::ReportAndChart,
            },
        ],
    ),
    (
        "BackupRestore",
        &[GalleryRun {
            scenario: "scenarios/backup_restore/recent_transfers_are_lost.ron",
            seed: 1,
            what: "One service loses its disk. All services roll back to the last backup, \
                   which loses every later transfer.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "Migration",
        &[GalleryRun {
            scenario: "scenarios/migration/a_copy_brings_a_deleted_row_back.ron",
            seed: 1,
            what: "A delayed backfill write arrives after a delete. Without a tombstone, \
                   the deleted row returns in both stores.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "DataSync",
        &[GalleryRun {
            scenario: "scenarios/data_sync/each_at_its_own_pace.ron",
            seed: 1,
            what: "Three copies read one stream. The analytics copy exceeds its lag limit \
                   while it is down; the others keep up.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "Services",
        &[GalleryRun {
            scenario: "scenarios/services/a_lost_invalidation.ron",
            seed: 1,
            what: "A cache invalidation is lost, so the gateway serves the old price until \
                   the entry expires.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "RetryStorm",
        &[GalleryRun {
            scenario: "scenarios/retry_storm/the_outage_ends_and_the_storm_stays.ron",
            seed: 1,
            what: "After an outage, retries keep the server's queue growing. Every request \
                   times out in it, and goodput stays at zero.",
            face: "violation",
            extent: Extent::Chart,
        }],
    ),
    (
        "System",
        &[
            GalleryRun {
                scenario: "scenarios/system/tutorial_1.ron",
                seed: 1,
                what: "The payment provider's response is late, and the shop's retry charges \
                       the order again.",
                face: "waterfall",
                extent: Extent::ReportAndChart,
            },
            GalleryRun {
                scenario: "scenarios/system/checkout.ron",
                seed: 1,
                what: "A checkout keeps its invariants through a database failover, a crash and \
                       three partitions.",
                face: "latency",
                extent: Extent::Chart,
            },
        ],
    ),
];

/// The studies, with the number of seeds for each.
const STUDIES: [(&str, u32); 13] = [
    ("in_doubt_by_downtime", 60),
    ("presumptions_abort", 20),
    ("presumptions_commit", 20),
    ("quorum_availability", 1_000),
    ("quorum_latency", 20),
    ("fsync_policy", 60),
    ("group_commit", 10),
    ("steal_and_force", 10),
    ("replicas_lost_by_lag", 200),
    ("replicas_throughput", 2),
    ("raft_downtime", 60),
    ("saga_anomalies", 60),
    ("saga_against_two_phase_commit", 40),
];

/// The size limit of the whole gallery.
const BYTES_MAX: usize = 4_800_000;

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn gallery_folder() -> PathBuf {
    root().join("reports/gallery")
}

fn plan(scenario: &str) -> Plan {
    let path = root().join(scenario);
    let text = fs::read_to_string(&path).expect("the file is readable");
    let name = path.file_stem().expect("the path has a file name").to_string_lossy().into_owned();
    load(&Registry::built_in(), &name, &EditedText::new(text)).expect("the scenario is valid")
}

/// Returns the gallery folder for a scenario: `a/b/c.ron` becomes `b-c`.
fn folder(scenario: &str) -> String {
    let path = Path::new(scenario);
    let of = |part: Option<&std::ffi::OsStr>| {
        part.expect("the path has this component").to_string_lossy().into_owned()
    };
    let pattern = of(path.parent().and_then(Path::file_name));
    format!("{pattern}-{}", of(path.file_stem()))
}

fn record_run(plan: &Plan, seed: u64) -> Run {
    plan.runner().run(Seed(seed), Recording::Full)
}

type Files = BTreeMap<String, String>;

/// Returns the text from the end of `start` to the next `end`.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

/// One entry of the index page.
struct Card {
    id: String,
    title: String,
    /// The markup above the title.
    subject: String,
    /// The path of its picture, and its size as attributes.
    picture: String,
    size: String,
    /// The rest is folded.
    description: String,
    command: String,
    /// Labels and paths. The picture and the title lead to the first.
    links: Vec<(String, String)>,
}

impl Card {
    fn html(&self) -> String {
        let Self { id, subject, picture, size, description, .. } = self;
        let title = escaped(&self.title);
        let target = &self.links[0].1;
        let link = |(name, path): &(String, String)| format!("<a href=\"{path}\">{name}</a>");
        let links: Vec<String> = self.links.iter().map(link).collect();
        format!(
            "<article id=\"{id}\">\n<a href=\"{target}\"><h3>{title}</h3>\
             <img src=\"{picture}\" {size} alt=\"\" loading=\"lazy\"></a>\n<details><summary>{subject}</summary>\n<p>{description}</p>\n\
             <p><code>{}</code></p>\n<p>{}</p></details>\n</article>\n",
            self.command,
            links.join(" · "),
        )
    }
}

/// Runs a gallery entry's scenario, and adds its charts and its report to `files`.
fn add_run_files(files: &mut Files, entry: &GalleryRun) -> Card {
    let GalleryRun { scenario, seed, what, face, extent } = entry;
    let plan = plan(scenario);
    let run = record_run(&plan, *seed);
    let expectation = plan.expectation(&run.judgements);
    // The course shows a failure in a scenario that expects none.
    let is_intended_failure = scenario.starts_with("book/course/") && plan.expect == Expect::Holds;
    assert_eq!(expectation == ExpectationResult::Yes, !is_intended_failure, "{scenario}");
    let command = format!("splitbrain run {scenario} --seed {seed} --report");
    let folder = folder(scenario);

    let mut links = Vec::new();
    let mut add = |label: &str, name: &str, text: String| {
        links.push((label.to_owned(), format!("{folder}/{name}")));
        files.insert(format!("{folder}/{name}"), text);
    };
    if *extent == Extent::ReportAndChart {
        let expected = match plan.expect.violations()[..] {
            [] => "no violation".to_owned(),
            [property] => format!("a violation of {property}"),
            ref properties => format!("violations of {}", properties.join(" and ")),
        } + ", as the scenario specifies";
        let options = PageOptions { command: command.clone(), expected, ..PageOptions::default() };
        add("Report", "report.html", page(&run, &plan, &options));
    }
    let all = charts::all(&run, &plan);
    let chart_named = |wanted: &str| all.iter().find(|(name, _)| *name == wanted).map(|it| &it.1);
    let chart = chart_named(face).unwrap_or_else(|| panic!("{scenario} has no chart {face}"));
    add("Chart", &format!("{face}.svg"), chart.svg.clone());
    add("CSV", &format!("{face}.csv"), chart.csv.clone());
    if let Some(sequence) = chart_named("sequence").filter(|_| *face != "sequence") {
        add("Story", "sequence.svg", sequence.svg.clone());
    }
    links.push(("Scenario".to_owned(), format!("../../{scenario}")));

    let verdict = match run.judgements.iter().find(|result| result.verdict.word() == "violated") {
        Some(result) => format!("<span class=\"violated\" title=\"{}\">✗</span>", result.property),
        None => "<span class=\"holds\" title=\"no violation\">✓</span>".to_owned(),
    };
    Card {
        title: plan.title.clone(),
        subject: format!("{} {verdict}", run.protocol),
        picture: format!("{folder}/{face}.svg"),
        size: size_of(&chart.svg),
        id: folder,
        description: (*what).to_owned(),
        command,
        links,
    }
}

/// Returns the size of a picture as attributes, so that a link finds its card before the pictures load.
fn size_of(svg: &str) -> String {
    let attribute = |name: &str| {
        let value = between(svg, &format!(" {name}=\""), "\"").expect("the SVG has a size");
        format!("{name}=\"{value}\"")
    };
    format!("{} {}", attribute("width"), attribute("height"))
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

fn is_picture(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|kind| kind == "svg")
}

/// Runs `splitbrain` in `folder`, and asserts that it prints no error.
fn splitbrain(folder: &Path, arguments: &[&str]) {
    let output = Command::new(env!("CARGO_BIN_EXE_splitbrain"))
        .current_dir(folder)
        .args(arguments)
        .output()
        .expect("the program starts");
    let output = String::from_utf8_lossy(&output.stderr).into_owned()
        + &String::from_utf8_lossy(&output.stdout);
    assert!(!output.contains("error:") && !output.contains("error["), "{arguments:?}: {output}");
}

/// Runs a parameter study, and adds its charts and CSV tables to `files`.
fn add_study_files(files: &mut Files, study: &str, seeds: u32) -> Card {
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("gallery").join(study);
    let (file, n) = (format!("scenarios/studies/{study}.ron"), seeds.to_string());
    let folder = out.to_str().expect("the path is UTF-8");
    splitbrain(&root(), &["study", &file, "-n", &n, "--fresh", "--out", folder]);
    let mut names: Vec<String> = fs::read_dir(&out)
        .expect("the output folder exists")
        .map(|entry| {
            entry.expect("the folder entry is readable").file_name().to_string_lossy().into_owned()
        })
        .filter(|name| {
            is_picture(name) || Path::new(name).extension().is_some_and(|kind| kind == "csv")
        })
        .collect();
    // The first chart comes first: `chart.svg`, `chart-2.svg`, …, the table last.
    names.sort_by_key(|name| (!is_picture(name), name.len(), name.clone()));
    let mut links = Vec::new();
    for name in names {
        let text = fs::read_to_string(out.join(&name)).expect("the file is readable");
        links.push((name.clone(), format!("study-{study}/{name}")));
        files.insert(format!("study-{study}/{name}"), text);
    }
    let source = fs::read_to_string(root().join(&file)).expect("the file is readable");
    let title = between(&source, "title: \"", "\",").expect("the study has a title");
    links.push(("Study".to_owned(), format!("../../{file}")));
    Card {
        id: format!("study-{study}"),
        title: title.to_owned(),
        subject: "Study".to_owned(),
        picture: format!("study-{study}/chart.svg"),
        size: size_of(&files[&format!("study-{study}/chart.svg")]),
        description: format!("{seeds} seeds per point."),
        command: format!("splitbrain study {study} -n {seeds}"),
        links,
    }
}

/// Renders the index page. `contents` has a link for each protocol.
fn index_html(contents: &[String], cards: &[Card]) -> String {
    let style = read_file("src/report/page/page.css") + &read_file("tests/house/gallery.css");
    let contents = contents.join(" · ");
    let cards: String = cards.iter().map(Card::html).collect();
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>splitbrain: gallery</title>\n<style>{style}</style>\n</head>\n<body>\n\
         <header><h1>Gallery</h1><p class=\"address\">Runs of each protocol: ✗ violates a \
         property, and ✓ does not. Unfold a card for its command.</p></header>\n\
         <nav>{contents}</nav>\n<main>\n{cards}</main>\n</body>\n</html>\n"
    )
}

/// Generates every file of the HTML gallery of example failures, keyed by path.
fn gallery() -> Files {
    let mut files = Files::new();
    let mut contents = Vec::new();
    let mut cards = Vec::new();
    for (title, patterns) in catalogue::grouped(RUNS.to_vec(), |(protocol, _)| protocol) {
        assert_ne!(title, catalogue::OTHERS, "{} must be a known protocol", patterns[0].0);
        for (protocol, runs) in patterns {
            contents.push(format!("<a href=\"#{}\">{protocol}</a>", folder(runs[0].scenario)));
            cards.extend(runs.iter().map(|shown| add_run_files(&mut files, shown)));
        }
    }
    cards.extend(STUDIES.map(|(study, seeds)| add_study_files(&mut files, study, seeds)));
    contents.push(format!("<a href=\"#study-{}\">Studies</a>", STUDIES[0].0));
    contents.push("<a href=\"sweep.html\">The report of a sweep</a>".to_owned());

    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("gallery");
    fs::create_dir_all(&out).expect("the folder can be created");
    let systems =
        ["system/tutorial_1", "system/opposite_transfers", "system/opposite_transfers_repaired"];
    splitbrain(&out, &[&["sweep", "-n", "40", "--report", "sweep.html"], &systems[..]].concat());
    let text = fs::read_to_string(out.join("sweep.html")).expect("the file is readable");
    files.insert("sweep.html".to_owned(), text);
    files.insert("index.html".to_owned(), index_html(&contents, &cards));
    files
}

/// Returns whether `SPLITBRAIN_BLESS` is set, which makes tests overwrite their expected output.
fn is_blessing() -> bool {
    std::env::var_os("SPLITBRAIN_BLESS").is_some()
}

fn collect_files(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry.expect("the folder entry is readable").path();
        if path.is_dir() { collect_files(&path, files) } else { files.push(path) }
    }
}

#[test]
fn every_protocol_has_a_run_in_the_gallery() {
    for protocol in Registry::built_in().protocols() {
        assert!(RUNS.iter().any(|(name, _)| *name == protocol.name()), "{}", protocol.name());
    }
}

#[test]
#[ignore = "slow"]
fn the_sequence_diagram_of_every_protocol_precedes_a_chart_of_its_violation_and_faults() {
    for (protocol, runs) in RUNS {
        let GalleryRun { scenario, seed, face, .. } = runs[0];
        let plan = plan(scenario);
        let run = record_run(&plan, seed);
        assert_eq!(run.protocol, *protocol);
        let all = charts::all(&run, &plan);
        assert_eq!(all[0].0, "sequence", "{scenario}");
        let (name, chart) = &all[1];
        assert!(["sequence", *name].contains(&face), "{scenario}");
        // The title and the description are not part of the picture.
        let picture = chart.svg.split_once("</style>").expect("the SVG has a style sheet").1;
        let violated = run.judgements.iter().find(|result| result.verdict.word() == "violated");
        let property =
            violated.unwrap_or_else(|| panic!("{scenario} must violate a property")).property;
        let label = format!("{property} violated");
        let is_quoted = picture.contains(&format!("{label}: "));
        let is_time_chart = ["in_doubt", "raft_logs"].contains(name);
        assert_eq!(is_quoted, !is_time_chart, "{scenario}: a time chart quotes no witness");
        if face == "waterfall" {
            assert!(
                picture.contains("class=\"row fault"),
                "{scenario}: the chart must have a row for the fault"
            );
            continue;
        }
        let is_marked = ["<", " ("].iter().any(|end| picture.contains(&format!(">{label}{end}")));
        assert!(is_marked, "{scenario}: the chart must mark the violation");
        let names_fault = picture.contains(">Fault: ") || picture.contains(">Faults: ");
        assert_eq!(names_fault, !run.rules.is_empty(), "{scenario}");
        for entry in &run.entries {
            let state = match entry.kind {
                TraceKind::Crash => "down",
                TraceKind::Pause => "paused",
                _ => continue,
            };
            let fault = format!("{} {state}", run.catalog.endpoint(entry.who));
            let is_counted = picture.contains("; and ");
            assert!(picture.contains(&fault) || is_counted, "{scenario}: {fault}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_gallery_is_up_to_date() {
    let made = gallery();
    let bytes: usize = made.values().map(String::len).sum();
    assert!(bytes < BYTES_MAX, "a gallery of {bytes} bytes is too large to keep");
    let mut there = Vec::new();
    collect_files(&gallery_folder(), &mut there);
    if is_blessing() {
        for path in there {
            fs::remove_file(path).expect("the file can be removed");
        }
        for (name, text) in &made {
            let path = gallery_folder().join(name);
            fs::create_dir_all(path.parent().expect("the path has a parent"))
                .expect("the folder can be created");
            fs::write(path, text).expect("the file is writable");
        }
        return;
    }
    for path in there {
        let name = path
            .strip_prefix(gallery_folder())
            .expect("the path is in the gallery")
            .to_string_lossy()
            .replace('\\', "/");
        assert!(
            made.contains_key(&name),
            "{name} is no longer generated; SPLITBRAIN_BLESS=1 removes it"
        );
    }
    for (name, text) in &made {
        let kept = fs::read_to_string(gallery_folder().join(name)).unwrap_or_default();
        assert!(
            kept == *text,
            "reports/gallery/{name} is out of date; SPLITBRAIN_BLESS=1 regenerates it"
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_staleness_chart_agrees_with_the_staleness_checker() {
    let (plan, mut stale_seeds) = (plan("scenarios/quorum/partial_quorums_are_stale.ron"), 0);
    for seed in 1..=5 {
        let run = record_run(&plan, seed);
        let property = |name: &str| run.judgements.iter().find(|one| one.property == name);
        let result = property("staleness.versions").expect("the property is checked");
        let is_violated = result.verdict.word() == "violated";
        let chart = charts::all(&run, &plan).into_iter().find(|(name, _)| *name == "staleness");
        let chart = chart.expect("the run has a staleness chart").1;
        // The scenario allows the newest version only.
        assert_eq!(chart.csv.lines().skip(1).any(|line| !line.ends_with(",0")), is_violated);
        assert_eq!(chart.title.starts_with("No read missed"), !is_violated, "{}", chart.title);
        stale_seeds += u32::from(is_violated);
    }
    assert!(stale_seeds > 0, "some seed shows a stale read");
}

#[test]
fn removing_a_vote_from_the_run_changes_the_in_doubt_chart() {
    if is_blessing() {
        return;
    }
    let scenario = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
    let mut run = record_run(&plan(scenario), 1);
    let read = |name: &str| {
        fs::read_to_string(gallery_folder().join(folder(scenario)).join(name))
            .expect("the file is readable")
    };
    let chart = charts::in_doubt(&run);
    assert!(chart.svg == read("in_doubt.svg") && chart.csv == read("in_doubt.csv"));
    let is_vote = |what: &SignalKind| matches!(what, SignalKind::Stated(_, Fact::Voted(..)));
    let last =
        run.signals.iter().rposition(|signal| is_vote(&signal.what)).expect("some node voted");
    run.signals.remove(last);
    let chart = charts::in_doubt(&run);
    assert!(chart.svg != read("in_doubt.svg") && chart.csv != read("in_doubt.csv"));
}

#[test]
fn every_file_of_the_gallery_can_be_reached_from_its_index() {
    if is_blessing() {
        return;
    }
    let index =
        fs::read_to_string(gallery_folder().join("index.html")).expect("the file is readable");
    let mut there = Vec::new();
    collect_files(&gallery_folder(), &mut there);
    for path in there {
        let name = path
            .strip_prefix(gallery_folder())
            .expect("the path is in the gallery")
            .to_string_lossy()
            .into_owned();
        let quoted = format!("\"{}\"", name.replace('\\', "/"));
        assert!(name == "index.html" || index.contains(&quoted), "the index has no link to {name}");
    }
}

#[test]
fn the_index_has_a_card_for_each_run_and_links_to_every_protocol() {
    if is_blessing() {
        return;
    }
    let index =
        fs::read_to_string(gallery_folder().join("index.html")).expect("the file is readable");
    for (protocol, runs) in RUNS {
        assert!(index.contains(&format!("\"#{}\">{protocol}</a>", folder(runs[0].scenario))));
        for shown in *runs {
            let card = format!("<article id=\"{}\"", folder(shown.scenario));
            assert_eq!(index.matches(&card).count(), 1, "{card}");
            let target =
                between(&index, &card, "</h3>").and_then(|card| between(card, "href=\"", "\""));
            assert!(target.is_some_and(|path| gallery_folder().join(path).is_file()), "{card}");
        }
    }
    for link in index.split("href=\"#").skip(1) {
        let id = link.split('"').next().expect("the link has a target");
        assert!(index.contains(&format!(" id=\"{id}\"")), "no element has the id {id}");
    }
}

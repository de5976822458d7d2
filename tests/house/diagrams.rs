//! The space-time diagram of a shipped scenario is compact and has the evidence for its violation.
//!
//! ```text
//!   scenario ──run──▶ Run ──space_time──▶ SVG ──parse──▶ height, visible text
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::Verdict,
    engine::observe::trace::{Recording, TraceKind},
    report::{
        event_format::EventFormatter,
        page::{PageOptions, page},
        space_time::{SpaceTimeOptions, space_time},
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
};
use std::{fs, path::Path};

/// A scenario with a violation for each protocol.
const FAILURES: [&str; 21] = [
    "backup_restore/a_credit_overtakes_the_marker",
    "cdc/consumer_far_behind",
    "cqrs/a_view_is_behind_its_reader",
    "data_sync/a_late_poll_loses_a_row",
    "event_sourcing/two_withdrawals_at_once",
    "idempotency_key/a_paused_holder_charges_again",
    "locking/a_paused_holder_writes_late",
    "migration/a_crash_between_two_writes",
    "multi_master/an_emptied_cart_is_full_again",
    "outbox/a_late_dual_write_is_out_of_order",
    "primary_replica/a_deposed_primary_answers_reads",
    "quorum/wiped_disk_breaks_intersection",
    "raft/deposed_leader_reads",
    "retry_storm/the_outage_ends_and_the_storm_stays",
    "saga_choreography/event_outside_the_transaction",
    "saga_orchestration/dirty_read",
    "services/a_page_mixes_versions",
    "soft_delete/a_name_is_taken_twice",
    "system/dual_write",
    "two_phase_commit/coordinator_dies_in_the_window",
    "wal/a_failed_sync_that_is_retried_loses",
];

/// Records seed 1 of a shipped scenario.
fn first_run(name: &str) -> (Plan, Run) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/{name}.ron"));
    let text = EditedText::new(fs::read_to_string(path).unwrap());
    let plan = load(&Registry::built_in(), name, &text).unwrap();
    let run = plan.runner().run(Seed(1), Recording::Full);
    (plan, run)
}

struct Diagram {
    run: Run,
    height: f64,
    /// The class and content of each visible text. Tooltips are excluded.
    texts: Vec<(String, String)>,
}

impl Diagram {
    /// Renders the space-time diagram of seed 1 of a shipped scenario.
    fn of(name: &str) -> Self {
        let (_, run) = first_run(name);
        let svg = space_time(&run, SpaceTimeOptions::default());
        let document = roxmltree::Document::parse(&svg).unwrap();
        let height = document.root_element().attribute("height").unwrap().parse().unwrap();
        let texts = document.descendants().filter(|node| node.tag_name().name() == "text");
        let texts = texts.filter_map(|element| {
            Some((element.attribute("class")?.into(), element.text()?.into()))
        });
        Self { run, height, texts: texts.collect() }
    }

    /// Returns the contents of the SVG `text` elements with this CSS class.
    fn texts_of(&self, class: &str) -> Vec<&str> {
        self.texts.iter().filter(|text| text.0 == class).map(|text| text.1.as_str()).collect()
    }

    /// Returns whether `text` is visible in full, ignoring line breaks and punctuation.
    fn shows(&self, text: &str) -> bool {
        let letters = |text: &str| text.replace(|symbol: char| !symbol.is_alphanumeric(), "");
        let visible: String = self.texts.iter().map(|text| letters(&text.1)).collect();
        visible.contains(&letters(text))
    }
}

#[test]
#[ignore = "slow"]
fn every_violation_diagram_fits_a_screen_and_shows_its_witness_and_cited_events() {
    for name in FAILURES {
        let diagram = Diagram::of(name);
        assert!(
            diagram.height <= 1_200.0,
            "{name} must be at most 1200 px high, but is {}",
            diagram.height
        );
        let violation = diagram.run.judgements.iter().find_map(|result| match &result.verdict {
            Verdict::Violated(witness) => Some((result.property, witness)),
            _ => None,
        });
        let (property, witness) = violation.unwrap();
        let sentence = witness.sentence.lines().next().unwrap();
        assert!(diagram.shows(&format!("{property} violated: {sentence}")), "{name}");
        let formatter = EventFormatter::of(&diagram.run);
        for cited in &witness.citations {
            let entry = &diagram.run.entries[cited.event.0 as usize - 1];
            assert!(diagram.shows(&cited.says), "{name}: {cited:?}");
            // An event's label omits the fields that its citation already shows.
            let line = formatter.line(entry);
            let (_, description) = line.split_once("  ").unwrap();
            let fields = cited.says.find(" (").map_or("\n", |start| &cited.says[start..]);
            let is_said = cited.says.replace(':', "").contains(description);
            let is_shown = diagram.shows(&line) || diagram.shows(&line.replace(fields, ""));
            assert!(is_said || is_shown, "{name}: {line}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_diagram_shows_the_fault_that_caused_the_violation_and_omits_unrelated_faults() {
    for (name, kind, is_drawn) in [
        ("two_phase_commit/coordinator_dies_in_the_window", TraceKind::Crash, true),
        ("system/tutorial_5", TraceKind::Crash, false),
        ("raft/deposed_leader_reads", TraceKind::Cut, true),
        ("locking/a_paused_holder_writes_late", TraceKind::Pause, true),
        // This crash follows the cited event.
        ("system/dual_write", TraceKind::Crash, true),
    ] {
        let diagram = Diagram::of(name);
        let fault = diagram.run.entries.iter().find(|entry| entry.kind == kind).unwrap();
        let line = EventFormatter::of(&diagram.run).line(fault);
        assert_eq!(diagram.shows(&line), is_drawn, "{name}: {line}");
    }
}

#[test]
fn a_blocked_transaction_is_drawn_alone_with_its_waiting_time_collapsed() {
    let diagram = Diagram::of("two_phase_commit/coordinator_dies_in_the_window");
    assert_eq!(diagram.texts_of("status"), ["down", "in doubt", "in doubt", "in doubt"]);
    assert!(diagram.texts_of("folded").contains(&"3.0s, 1598 events omitted"));
    let words = diagram.texts.iter().flat_map(|text| text.1.split(|c: char| !c.is_alphanumeric()));
    let numbers = words.filter_map(|word| word.strip_prefix('t')?.parse::<u32>().ok());
    assert_eq!(numbers.filter(|number| *number != 15).count(), 0);
}

#[test]
fn a_diagram_marks_the_omitted_protocol_step_and_hides_the_executed_steps() {
    let diagram = Diagram::of("locking/a_paused_holder_writes_late");
    let mentions: Vec<_> = diagram.texts.iter().filter(|text| text.1.contains("step ")).collect();
    assert!(
        2 <= mentions.len(),
        "the heading and a row must both mention the omitted step: {mentions:?}"
    );
    for (class, text) in mentions {
        assert!(class == "fault" && text.contains("CheckToken") && text.contains("omitted"));
    }
}

#[test]
fn the_diagram_of_a_passing_run_shows_a_replicated_write_with_inner_message_names() {
    let diagram = Diagram::of("data_sync/small_data_sync");
    let labels = diagram.texts_of("label");
    assert!(["o1", "Publish", "Batch"].iter().all(|name| labels.contains(name)), "{labels:?}");
    assert!(!labels.contains(&"Broker") && diagram.texts_of("caption").is_empty());
    assert!(diagram.height <= 1_300.0, "{}", diagram.height);
}

#[test]
#[ignore = "slow"]
fn a_diagram_shows_the_events_that_caused_the_violation() {
    for (name, texts) in [
        (
            "migration/a_copy_brings_a_deleted_row_back",
            &[
                "new ← mover: Copy(",
                "message delay injected by the fault `slow_copy`",
                "new: syncs Rows([key 1",
            ][..],
        ),
        (
            "saga_choreography/textbook_subscription_table",
            &["payment: syncs Turn(saga 1,", "broker ← inventory: Publish((saga 1, Failed"],
        ),
        ("quorum/wiped_disk_breaks_intersection", &["c2 ← r3: State(o2, [value 1"]),
        ("relay/disks_that_forget", &["broker ← consumer: Fetch(offset 42)"]),
        ("data_sync/each_at_its_own_pace", &["analytics: syncs Took("]),
    ] {
        let diagram = Diagram::of(name);
        assert!(texts.iter().all(|text| diagram.shows(text)), "{name}: {:?}", diagram.texts);
    }
}

#[test]
fn an_election_shows_its_majority_and_every_outage_has_its_crash() {
    let diagram = Diagram::of("raft/figure_8");
    let notes = diagram.texts_of("note");
    let votes = notes.iter().filter(|text| text.ends_with("RequestVoteReply term 4, granted"));
    assert_eq!(
        votes.count(),
        2,
        "two votes must be shown, a majority of 5 with the candidate's own: {notes:?}"
    );
    assert_eq!(
        diagram.texts_of("fault").iter().filter(|label| **label == "n0: crashes").count(),
        2
    );
}

#[test]
#[ignore = "slow"]
fn a_liveness_violation_is_marked_at_the_end_of_the_run() {
    let diagram = Diagram::of("saga_choreography/textbook_subscription_table");
    assert_eq!(
        diagram.texts_of("fault mark"),
        ["✗ end of the run, 3.0s: saga.termination violated"]
    );
    assert!(diagram.shows("order still waits for saga 1 to finish"));
    assert!(diagram.texts_of("verdict").iter().all(|text| !text.contains('✗')));
    assert!(
        !diagram.shows("saga 6") && !diagram.shows("saga 8"),
        "the diagram must not show the unrelated sagas 6 and 8"
    );
}

#[test]
fn a_cited_fsync_is_drawn_at_the_time_that_the_witness_gives() {
    let diagram = Diagram::of("relay/disks_that_forget");
    assert!(diagram.shows("accepted item 53 at 617.2ms"));
    assert!(diagram.shows("0.617s [1] producer accepted item 53"));
}

#[test]
fn a_cited_request_is_printed_once_and_text_is_truncated_at_word_boundaries() {
    let diagram = Diagram::of("migration/a_copy_brings_a_deleted_row_back");
    assert_eq!(
        diagram.texts.iter().filter(|label| label.1.contains("write 7 to key 1")).count(),
        1
    );
    let diagram = Diagram::of("data_sync/each_at_its_own_pace");
    let cut: Vec<&str> =
        diagram.texts_of("note").into_iter().filter(|label| label.contains('…')).collect();
    assert!(!cut.is_empty() && cut.iter().all(|text| text.ends_with(" …")), "{cut:?}");
}

#[test]
fn a_node_not_involved_in_the_violation_has_no_column() {
    let diagram = Diagram::of("event_sourcing/two_withdrawals_at_once");
    let names = diagram.texts_of("name");
    assert!(names.contains(&"store") && !names.contains(&"transfers"), "{names:?}");
    assert!(
        diagram.shows("skipped or interrupted step")
            && diagram.shows("A bar is a client operation")
    );
}

#[test]
fn the_diagram_includes_a_node_that_missed_a_write() {
    let diagram = Diagram::of("migration/a_crash_between_two_writes");
    assert!(diagram.texts_of("name").contains(&"new"), "{:?}", diagram.texts_of("name"));
}

#[test]
fn the_diagram_of_a_passing_run_shows_its_verdicts_and_the_number_of_omitted_events() {
    let diagram = Diagram::of("cdc/small_table");
    assert!(diagram.shows("No violation was found: copy.order holds, copy.complete holds"));
    let folded = diagram.texts_of("folded");
    assert!(matches!(folded[..], [rest] if rest.ends_with("events omitted")), "{folded:?}");
    assert!(!Diagram::of("locking/writes_are_skewed").shows("No violation"));
}

/// Returns the part of a report before its data and its script.
fn report_markup(name: &str) -> String {
    let (plan, run) = first_run(name);
    let page = page(&run, &plan, &PageOptions::default());
    page[..page.find("<script").unwrap()].to_owned()
}

#[test]
fn a_report_states_its_violation_once_and_folds_the_rest() {
    let markup = report_markup("relay/disks_that_forget");
    assert_eq!(markup.matches("accepted item 53 at 617.2ms").count(), 1);
    assert!(!markup.contains(" request</h2>") && !markup.contains(" open>"));
}

#[test]
fn the_report_of_a_pass_draws_its_requests() {
    let markup = report_markup("data_sync/small_data_sync");
    let (_, section) = markup.split_once("<h2>All requests</h2>").unwrap();
    assert!(section[..section.find("</section>").unwrap()].contains("<svg"));
}

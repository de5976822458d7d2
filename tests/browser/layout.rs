//! No page has a label that overlaps another or is clipped, and none scrolls sideways.
//!
//! ```text
//!   gallery · sweep report · a failure's report and playground ──▶ three screens ──▶ labels.js
//!                                        └──▶ their SVG images ──▶ each as a page ──┘
//! ```

use super::{
    driver::Browser,
    lock_browser, plan_of,
    playground::{open_tab, with_playground},
    playground_page::{PROGRAM, Page},
};
use serde_json::json;
use splitbrain::{
    base::ids::Seed,
    engine::observe::trace::Recording,
    report::page::{PageOptions, page},
    scenario::registry::Registry,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
};

/// A phone, a laptop and a projector.
const SCREENS: [(u32, u32); 3] = [(400, 800), (1280, 800), (1920, 1080)];

/// For each pattern, a scenario whose first seed violates a property.
const FAILURES: &[&str] = &[
    "backup_restore/recent_transfers_are_lost",
    "cdc/offset_stored_before_publish",
    "cqrs/a_view_is_behind_its_reader",
    "data_sync/each_at_its_own_pace",
    "event_sourcing/two_withdrawals_at_once",
    "idempotency_key/key_after_the_charge",
    "locking/a_paused_holder_writes_late",
    "migration/a_copy_brings_a_deleted_row_back",
    "multi_master/an_emptied_cart_is_full_again",
    "outbox/dual_write_database_first",
    "primary_replica/an_asynchronous_failover_loses_the_lag",
    "quorum/first_failure",
    "quorum/partial_quorums_are_stale",
    "raft/figure_8",
    "relay/disks_that_forget",
    "retry_storm/the_outage_ends_and_the_storm_stays",
    "saga_choreography/textbook_subscription_table",
    "saga_orchestration/dirty_read",
    "services/a_lost_invalidation",
    "soft_delete/a_name_is_taken_twice",
    "system/lost_deposit",
    "two_phase_commit/coordinator_dies_in_the_window",
    "wal/a_lying_sync_loses",
];

const PASSES: &[&str] = &["two_phase_commit/swarm", "raft/leader_crashes", "system/checkout"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn output_folder() -> PathBuf {
    let name = format!("layout-{}", std::process::id());
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::create_dir_all(&folder).expect("the folder can be created");
    folder
}

/// Collects the faults of many pages, so that one run of a test reports all of them.
struct Inspector<'a> {
    browser: &'a Browser,
    script: String,
    faults: Vec<String>,
    /// The address of each SVG image, and the first page that shows it.
    images: BTreeMap<String, String>,
}

impl<'a> Inspector<'a> {
    fn new(browser: &'a Browser) -> Self {
        let source = std::fs::read_to_string(root().join("tests/browser/labels.js"));
        let script = source.expect("the script is readable") + "return inspectLabels();";
        Self { browser, script, faults: Vec::new(), images: BTreeMap::new() }
    }

    /// Records the layout defects and the images of the current page. `location` labels them.
    fn inspect(&mut self, location: &str) {
        let found = self.browser.script(&self.script);
        let list = |name: &str| -> Vec<String> {
            serde_json::from_value(found[name].clone()).expect("the script returns lists of text")
        };
        self.faults.extend(list("faults").iter().map(|fault| format!("{location}: {fault}")));
        for image in list("images") {
            self.images.entry(image).or_insert_with(|| location.to_owned());
        }
    }

    /// Opens an HTML file, and records its layout defects at each screen size.
    fn inspect_file(&mut self, path: &Path) {
        self.browser.navigate(&format!("file://{}", path.display()));
        self.inspect_screens(path);
    }

    fn inspect_screens(&mut self, path: &Path) {
        let name = path.file_name().expect("the path names a file").to_string_lossy();
        for (width, height) in SCREENS {
            self.browser.size(width, height);
            self.browser.wait_for_render();
            self.inspect(&format!("{name} at {width} px"));
        }
    }

    /// Like [`Self::inspect_file`], for the report of a run with all of its parts unfolded.
    fn inspect_report(&mut self, path: &Path) {
        self.browser.navigate(&format!("file://{}", path.display()));
        self.browser.script(
            "for (const part of document.querySelectorAll('body > details')) part.open = true",
        );
        self.inspect_screens(path);
    }

    /// Opens and inspects each image found on the pages, and returns all recorded layout defects.
    fn finish(mut self) -> Vec<String> {
        for (address, place) in std::mem::take(&mut self.images) {
            self.browser.navigate(&address);
            self.inspect(&format!("an image of {place}"));
        }
        self.faults
    }

    /// Asserts that no inspected page or image has a layout defect.
    fn assert_no_fault(self) {
        let faults = self.finish();
        assert!(
            faults.is_empty(),
            "expected no layout defects, found {}:\n{}",
            faults.len(),
            faults.join("\n")
        );
    }
}

#[test]
#[ignore = "needs Chromium"]
fn the_inspection_finds_each_kind_of_fault_and_accepts_a_sound_page() {
    const LONG: &str = "a label that is much wider than its box";
    let _alone = lock_browser();
    let browser = Browser::open();
    let narrow =
        |style: &str| format!("<p style='width: 50px; white-space: nowrap; {style}'>{LONG}</p>");
    let drawing = |second_y: u32| {
        format!(
            "<svg xmlns='http://www.w3.org/2000/svg' width='99' height='60'>\
             <text y='20'>one</text><text x='9' y='{second_y}'>two</text></svg>"
        )
    };
    let ellipsis = narrow("overflow: hidden; text-overflow: ellipsis");
    let canvas = "<canvas></canvas><script>document.body.addEventListener('scroll', () => { \
                  const pen = document.querySelector('canvas').getContext('2d'); \
                  pen.fillText('one', 9, 20); pen.fillText('two', 12, 21); })</script>";
    let path = output_folder().join("faulty.html");
    for (body, expected) in [
        (format!("{}<div title='{LONG}'>{ellipsis}</div>", drawing(50)), None),
        (format!("<p style='width: 50px; height: 20px; overflow: auto'>{LONG}</p>"), None),
        (drawing(22), Some("\"one\" overlaps \"two\"")),
        (drawing(70), Some("\"two\" is clipped by svg")),
        (format!("<img src=\"data:image/svg+xml,{}\">", drawing(22)), Some("an image of")),
        (canvas.to_owned(), Some("in canvas")),
        (ellipsis.clone(), Some("is clipped by p")),
        (narrow("overflow: auto"), Some("needs sideways scrolling in p")),
        ("<p style='width: 500px'>wide</p>".to_owned(), Some("at 400 px: the page scrolls")),
    ] {
        std::fs::write(&path, format!("<!DOCTYPE html><body>{body}"))
            .expect("the file is writable");
        let mut inspector = Inspector::new(&browser);
        inspector.inspect_file(&path);
        let faults = inspector.finish();
        assert_eq!(faults.is_empty(), expected.is_none(), "{body}: {faults:?}");
        let is_expected = |fault: &String| expected.is_some_and(|part| fault.contains(part));
        assert!(faults.iter().all(is_expected), "{body}: {faults:?}");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn the_gallery_and_a_sweep_report_fit_every_screen() {
    let _alone = lock_browser();
    let browser = Browser::open();
    let folder = output_folder();
    let scenarios = ["system/lost_deposit", "two_phase_commit/swarm", "raft/figure_8"];
    let mut sweep = Command::new(PROGRAM);
    sweep.arg("sweep").args(scenarios).args(["-n", "8", "--report", "sweep.html"]);
    let output = sweep.current_dir(&folder).output().expect("the program starts");
    assert!(folder.join("sweep.html").is_file(), "{output:?}");
    let mut inspector = Inspector::new(&browser);
    inspector.inspect_file(&folder.join("sweep.html"));
    inspector.inspect_file(&root().join("reports/gallery/index.html"));
    let (width, height) = SCREENS[1];
    browser.size(width, height);
    let scale = browser.script(
        "return Math.min(...[...document.images].map((it) => it.width / it.getAttribute('width')))",
    );
    assert!(scale.as_f64() >= Some(0.65), "a picture of the gallery is scaled by {scale}");
    inspector.assert_no_fault();
}

#[test]
#[ignore = "needs Chromium"]
fn the_report_of_a_failure_of_each_pattern_fits_every_screen() {
    let _alone = lock_browser();
    let browser = Browser::open();
    let (mut inspector, mut protocols) = (Inspector::new(&browser), BTreeSet::new());
    for name in FAILURES.iter().chain(PASSES) {
        let plan = plan_of(&format!("scenarios/{name}.ron"), &[]);
        let run = plan.runner().run(Seed(1), Recording::Full);
        let has_failed = run.judgements.iter().any(|result| result.verdict.word() == "violated");
        assert_eq!(has_failed, FAILURES.contains(name), "{name}");
        protocols.insert(run.protocol.clone());
        let path = output_folder().join(format!("{}.html", name.replace('/', "-")));
        std::fs::write(&path, page(&run, &plan, &PageOptions::default()))
            .expect("the file is writable");
        inspector.inspect_report(&path);
        std::fs::remove_file(&path).expect("the report can be removed");
    }
    for protocol in Registry::built_in().protocols() {
        assert!(
            protocols.contains(protocol.name()),
            "`FAILURES` must have a scenario for {}",
            protocol.name()
        );
    }
    inspector.assert_no_fault();
}

fn resize(page: &Page<'_>, (width, height): (u32, u32)) {
    page.browser.size(width, height);
    page.browser.wait_for_render();
    page.wait_until_ready();
}

/// Returns the labels of the messages that cover a card.
const COVERING: &str = "$$('.message:not(.unlabelled) rect').filter((label) => \
    $$('.node > rect, .clients > rect').some((card) => ((a, b) => a.left < b.right && \
    b.left < a.right && a.top < b.bottom && b.top < a.bottom)(label.getBoundingClientRect(), \
    card.getBoundingClientRect()))).map((label) => label.parentNode.dataset.message)";

#[test]
#[ignore = "needs Chromium"]
fn the_playground_of_a_failure_of_each_pattern_fits_every_screen() {
    with_playground(|page| {
        let mut inspector = Inspector::new(page.browser);
        for name in FAILURES.iter().chain(&["system/checkout"]) {
            page.open(&format!("#scenario={name}"));
            let has_diagram = page.count("#sequence-view:not([hidden]) .step") > 0;
            assert_eq!(has_diagram, FAILURES.contains(name), "{name}");
            open_tab(page, "cluster");
            // The first two steps of the story, and the violation.
            for keys in ["", "]", "]]]]]]]]]]]]]]]]]]]]"] {
                page.press(keys);
                for screen in SCREENS {
                    resize(page, screen);
                    inspector.inspect(&format!("{name} at {} px after {keys:?}", screen.0));
                    assert_eq!(page.eval(COVERING), json!([]), "{name} at {screen:?}");
                }
            }
            for view in ["sequence", "diagram", "charts", "waterfall"] {
                if page.count(&format!("#tab-{view}[hidden]")) > 0 {
                    continue;
                }
                open_tab(page, view);
                for screen in SCREENS {
                    resize(page, screen);
                    inspector.inspect(&format!("the {view} of {name} at {} px", screen.0));
                }
            }
        }
        inspector.assert_no_fault();
    });
}

#[test]
#[ignore = "needs Chromium"]
fn the_contents_of_a_large_system_are_not_cut_and_cover_no_component() {
    with_playground(|page| {
        page.open("#scenario=system/checkout&t=1500000000");
        for screen in SCREENS {
            resize(page, screen);
            let boxes = |selector: &str| -> Vec<[f64; 4]> {
                let edges = page.eval(&format!(
                    "$$('{selector}').map((part) => part.getBoundingClientRect())\
                     .map((box) => [box.left, box.top, box.right, box.bottom])"
                ));
                serde_json::from_value(edges).expect("the script returns edges")
            };
            let (tables, components) =
                (boxes("#contents section:not([hidden])"), boxes(".component"));
            let bottom = boxes("#contents")[0][3].min(boxes("#cluster-view")[0][3]);
            assert!(!tables.is_empty(), "{screen:?}");
            for table in tables {
                assert!(table[3] <= bottom, "{screen:?}: {table:?} ends below {bottom}");
                let is_apart = |other: &[f64; 4]| other[2] <= table[0] || other[3] <= table[1];
                assert!(components.iter().all(is_apart), "{screen:?}: {table:?}");
            }
        }
        page.click("#more-tables");
        assert_eq!(page.count("#contents [hidden]"), 0);
    });
}

#[test]
#[ignore = "needs Chromium"]
fn the_playground_fills_a_projector_and_shows_its_picture_on_a_phones_first_screen() {
    with_playground(|page| {
        let number =
            |expression: &str| page.eval(expression).as_f64().expect("the result is a number");
        let card_width = || number("$('.node rect').getBoundingClientRect().width");
        for name in ["system/lost_deposit", "raft/figure_8"] {
            page.open(&format!("#scenario={name}"));
            resize(page, SCREENS[0]);
            assert!(number("$('#sequence-view').getBoundingClientRect().top + scrollY") < 400.0);
            open_tab(page, "cluster");
            resize(page, SCREENS[1]);
            let on_laptop = card_width();
            resize(page, SCREENS[2]);
            assert!(
                card_width() > 1.25 * on_laptop,
                "{name}: the card ({} px) must be over 25% wider than on a laptop ({on_laptop} px)",
                card_width()
            );
            assert!(
                number("$('#cluster-view').scrollHeight - $('#cluster-view').clientHeight") < 2.0
            );
            resize(page, SCREENS[0]);
            assert!(
                number("$('#cluster').getBoundingClientRect().top + scrollY") < 400.0,
                "{name}"
            );
        }
    });
}

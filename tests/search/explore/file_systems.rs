//! The law of file systems: `explore` finds exactly the crash images that the book's rules allow, and a
//! sweep finds no others.
//!
//! ```text
//!   up to four calls ──▶ `Calls`, on the simulated disk ──explore, sweep──▶ images
//!                    └─▶ `rules`, which shares no code with it ───────────▶ images
//! ```

#[cfg(target_os = "linux")]
mod real_ext4;
mod rules;

use crate::{
    amount::{amount, rng_seed, seed_range},
    parallel::map_in_parallel,
};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use rules::{FileSystem, Model, NOISE};
use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    prelude::*,
    scenario::{load::load, plan::Plan},
    search::explore::{
        breadth_first::{SearchOptions, breadth_first},
        world::{Budgets, WorldModel, WorldOptions},
    },
};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    io,
    ops::ControlFlow,
};

/// Offsets and lengths count cells of this many bytes. An atomic unit has two, and a block four.
const CELL_BYTES: usize = 1024;
const VERSION: u32 = 7;

/// The content of each file, by its path, with one byte for each cell.
type Image = BTreeMap<String, Vec<u8>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Call {
    Create(String),
    /// The path, the offset and the length. Each write has a letter of its own.
    Write(String, usize, usize),
    SetLen(String, usize),
    /// As `fdatasync`.
    Sync(String),
    /// As `fsync`.
    SyncInode(String),
    SyncAllDirectories,
    SyncDirectory(String),
    Rename(String, String),
    Link(String, String),
    Remove(String),
}

/// Creates `a` with three cells, `b` with a hole of two, and the empty `d/e`, and makes them durable.
fn setup() -> Vec<Call> {
    let path = str::to_owned;
    let mut calls: Vec<_> = ["a", "b", "d/e"].map(|file| Call::Create(path(file))).into();
    calls.extend([Call::Write(path("a"), 0, 3), Call::SetLen(path("b"), 2)]);
    calls.extend([Call::Sync(path("a")), Call::Sync(path("b")), Call::SyncAllDirectories]);
    calls
}

/// The calls that can follow the set-up.
fn alphabet() -> Vec<Call> {
    let path = str::to_owned;
    let writes = [
        ("a", 0, 1),
        ("a", 1, 2),
        ("a", 2, 2),
        ("a", 3, 2),
        ("a", 6, 1),
        ("b", 0, 2),
        ("b", 1, 2),
        ("c", 0, 2),
        ("c", 1, 4),
        ("d/e", 1, 2),
    ];
    let renames =
        [("a", "b"), ("b", "a"), ("c", "a"), ("a", "c"), ("a", "d/e"), ("d/e", "c"), ("d", "g")];
    let mut calls = vec![Call::SyncAllDirectories];
    calls.extend(["c", "a", "d/f", "h/i"].map(|file| Call::Create(path(file))));
    calls.extend(writes.map(|(file, offset, length)| Call::Write(path(file), offset, length)));
    calls.extend([0, 1, 6].map(|length| Call::SetLen(path("a"), length)));
    calls.extend(["a", "b", "c", "d/e"].map(|file| Call::Sync(path(file))));
    calls.extend(["b", "c"].map(|file| Call::SyncInode(path(file))));
    calls.extend([("a", "c"), ("c", "d/f")].map(|(from, to)| Call::Link(path(from), path(to))));
    calls.extend([".", "d", "h"].map(|directory| Call::SyncDirectory(path(directory))));
    calls.extend(renames.map(|(from, to)| Call::Rename(path(from), path(to))));
    calls.extend(["a", "b", "d/e"].map(|file| Call::Remove(path(file))));
    calls
}

fn letter(index: usize) -> u8 {
    b'A' + index as u8
}

std::thread_local! {
    static SEEN: RefCell<BTreeSet<Image>> = const { RefCell::new(BTreeSet::new()) };
}

#[derive(Clone, Debug, Default, Deserialize)]
struct Settings {
    calls: Vec<Call>,
}

/// Makes its calls in its first boot. A boot after their end notes the files that it finds.
#[derive(Clone, Debug, Serialize)]
struct Calls {
    is_done: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    Done,
}

impl Protocol for Calls {
    const NAME: &'static str = "Calls";
    type Config = Settings;
    type Message = NoTimers;
    type Record = Record;
    type Timer = NoTimers;
    type Step = NoSteps;

    fn topology(_: &Settings) -> Vec<NodeSpec> {
        vec![NodeSpec::new("db", "server")]
    }

    fn new(_: &Settings, _: NodeId) -> Self {
        Self { is_done: false }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        let disk = ctx.disk();
        if self.is_done {
            let image = read_files(&disk).expect("the files can be read");
            SEEN.with_borrow_mut(|seen| seen.insert(image));
        } else if !disk.exists("a").expect("the path is valid")
            && disk.list().is_ok_and(|it| it.is_empty())
        {
            for (index, call) in ctx.config().calls.iter().enumerate() {
                perform(&disk, call, letter(index)).expect("the rules have accepted the call");
            }
            let done = ctx.write_synced(Record::Done);
            self.apply(done);
        }
    }

    fn on_message(&mut self, _: NodeId, message: NoTimers, _: &mut Ctx<'_, Self>) {
        match message {}
    }

    fn apply(&mut self, _: Logged<Record>) {
        self.is_done = true;
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![Invariant::<Self>::always("anything", |_| true)]
    }
}

fn perform(disk: &DiskHandle, call: &Call, letter: u8) -> io::Result<()> {
    match call {
        Call::Create(path) => disk.open(path).map(drop),
        Call::Write(path, offset, length) => {
            let bytes = vec![letter; length * CELL_BYTES];
            disk.open(path)?.write_at(&bytes, (offset * CELL_BYTES) as u64)
        }
        Call::SetLen(path, length) => disk.open(path)?.set_len((length * CELL_BYTES) as u64),
        Call::Sync(path) => disk.open(path)?.sync(),
        Call::SyncInode(path) => disk.open(path)?.sync_all(),
        Call::Link(from, to) => disk.hard_link(from, to),
        Call::SyncAllDirectories => disk.sync_dir(),
        Call::SyncDirectory(path) => disk.sync_dir_at(path),
        Call::Rename(from, to) => disk.rename(from, to),
        Call::Remove(path) => disk.remove(path),
    }
}

fn read_files(disk: &DiskHandle) -> io::Result<Image> {
    let mut image = Image::new();
    for path in disk.list()? {
        let mut bytes = Vec::new();
        io::Read::read_to_end(&mut disk.open(&path)?, &mut bytes)?;
        image.insert(path, cells(&bytes));
    }
    Ok(image)
}

/// Returns the byte that fills each cell, or `NOISE` if none does.
fn cells(bytes: &[u8]) -> Vec<u8> {
    let filling = |cell: &[u8]| if cell == [cell[0]; CELL_BYTES] { cell[0] } else { NOISE };
    bytes.chunks(CELL_BYTES).map(filling).collect()
}

fn describe(image: &Image) -> String {
    let files: Vec<_> =
        image.iter().map(|(path, bytes)| format!("{path}: {}", bytes.escape_ascii())).collect();
    files.join(", ").replace("\\x00", "0")
}

fn plan(calls: &[Call], file_system: FileSystem, version: u32) -> Plan {
    plan_without("", calls, file_system, version)
}

fn plan_without(hazards: &str, calls: &[Call], file_system: FileSystem, version: u32) -> Plan {
    let calls = ron::to_string(calls).expect("calls are data");
    let text = format!(
        r#"Scenario(
            title: "calls",
            protocol: Calls(calls: {calls}),
            file_system: {file_system:?},
            crash_images: (atomic_bytes: 2048, without: [{hazards}]),
            version: {version},
            faults: [(id: "power", when: At("1s"), do: Crash(node: "db", down: "1ms"))],
            run: (for: "2s"),
        )"#
    );
    let loaded =
        load(&Registry::built_in().with_protocol::<Calls>(), "calls", &EditedText::new(text));
    loaded.unwrap_or_else(|error| panic!("{:?}", error.mistakes))
}

fn explored_images(plan: &Plan) -> BTreeSet<Image> {
    SEEN.take();
    let budgets = Budgets { crashes: 1, ..Budgets::default() };
    let model = WorldModel::reduced(plan, WorldOptions { budgets, ..WorldOptions::default() });
    let result =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert!(result.report.is_exhausted());
    SEEN.take()
}

fn swept_images(plan: &Plan) -> BTreeSet<Image> {
    SEEN.take();
    let mut runner = plan.runner();
    (1..=amount(10, 60)).for_each(|seed| _ = runner.judge(Seed(seed)));
    SEEN.take()
}

/// Returns whether an image is one that the rules allow, in which noise stands for any byte.
fn fits(image: &Image, allowed: &Image) -> bool {
    let fits_file = |(bytes, allowed): (&Vec<u8>, &Vec<u8>)| {
        bytes.len() == allowed.len()
            && bytes.iter().zip(allowed).all(|(is, may)| is == may || *may == NOISE)
    };
    image.keys().eq(allowed.keys()) && image.values().zip(allowed.values()).all(fits_file)
}

/// Returns a breach of the law, or `None` if it holds or a call is invalid.
fn find_breach(calls: &[Call], file_system: FileSystem, version: u32) -> Option<String> {
    let all = [setup(), calls.to_vec()].concat();
    let allowed = Model::after(&all, file_system)?.images();
    let plan = plan(&all, file_system, version);
    let (explored, swept) = (explored_images(&plan), swept_images(&plan));
    assert!(!swept.is_empty(), "the node restarts");
    let difference = find_difference(&allowed, &explored, &swept)?;
    Some(format!("{file_system:?} after {calls:?}: {difference}"))
}

/// Describes an image that the rules forbid, or else one that they allow and the search misses.
fn find_difference(
    allowed: &BTreeSet<Image>,
    explored: &BTreeSet<Image>,
    swept: &BTreeSet<Image>,
) -> Option<String> {
    let is_allowed =
        |image: &&Image| allowed.contains(*image) || allowed.iter().any(|it| fits(image, it));
    let is_explored =
        |image: &&Image| explored.contains(*image) || explored.iter().any(|it| fits(it, image));
    let impossible =
        explored.union(swept).find(|image| !is_allowed(image)).map(|it| ("impossible", it));
    let missing = allowed.iter().find(|image| !is_explored(image)).map(|it| ("missing", it));
    let (kind, image) = impossible.or(missing)?;
    Some(format!("{kind} {}", describe(image)))
}

fn assert_law_holds(sequences: &[Vec<Call>]) {
    let breaches = map_in_parallel(sequences, |calls| {
        [FileSystem::Simple, FileSystem::Ext4, FileSystem::Posix]
            .map(|system| find_breach(calls, system, VERSION))
    });
    let breaches: Vec<_> = breaches.into_iter().flatten().flatten().collect();
    assert!(
        breaches.is_empty(),
        "{} breaches: {:#?}",
        breaches.len(),
        &breaches[..breaches.len().min(8)]
    );
}

/// Draws calls that are valid under the real file systems.
fn drawn_sequence(seed: u64, length: usize) -> Vec<Call> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let alphabet = alphabet();
    let mut calls = setup();
    while calls.len() < setup().len() + length {
        calls.push(alphabet[random.random_range(0..alphabet.len())].clone());
        if Model::after(&calls, FileSystem::Posix).is_none() {
            calls.pop();
        }
    }
    calls.split_off(setup().len())
}

#[test]
fn the_law_holds_for_drawn_sequences_of_three_or_four_calls() {
    let sequence = |seed: u64| drawn_sequence(seed, 4 - usize::from(seed.is_multiple_of(4)));
    assert_law_holds(&seed_range(amount(4, 1_500)).map(sequence).collect::<Vec<_>>());
}

#[test]
#[ignore = "slow"]
fn the_law_holds_for_every_pair_of_calls() {
    let followed =
        |first: Call| alphabet().into_iter().map(move |second| vec![first.clone(), second]);
    assert_law_holds(&alphabet().into_iter().flat_map(followed).collect::<Vec<_>>());
}

#[test]
fn a_search_that_misses_an_image_and_a_sweep_that_invents_one_break_the_law() {
    let calls = [setup(), drawn_sequence(rng_seed(1), 3)].concat();
    let allowed = Model::after(&calls, FileSystem::Posix).expect("the calls are valid").images();
    let explored = explored_images(&plan(&calls, FileSystem::Posix, VERSION));
    assert_eq!(find_difference(&allowed, &explored, &explored), None);

    let last = allowed.last().expect("a crash leaves an image");
    let fewer = explored.iter().filter(|image| !fits(image, last)).cloned().collect();
    assert!(find_difference(&allowed, &fewer, &fewer).is_some_and(|it| it.starts_with("missing")));

    let invented = BTreeSet::from([Image::from([("z".to_owned(), Vec::new())])]);
    let difference = find_difference(&allowed, &explored, &invented);
    assert!(difference.is_some_and(|it| it.starts_with("impossible")));
}

#[test]
fn a_growth_that_a_later_write_needs_can_still_stop_early() {
    let a = || "a".to_owned();
    let calls = [Call::SetLen(a(), 1), Call::Write(a(), 3, 2), Call::Write(a(), 0, 1)];
    assert_eq!(find_breach(&calls, FileSystem::Simple, 6), None);
}

#[test]
fn version_5_keeps_its_impossible_images() {
    let a = || "a".to_owned();
    for first in [Call::SetLen(a(), 0), Call::SetLen(a(), 6)] {
        let offset = if matches!(first, Call::SetLen(_, 0)) { 0 } else { 3 };
        let calls = [first, Call::Write(a(), offset, 1)];
        let breach = find_breach(&calls, FileSystem::Simple, 5);
        assert!(breach.is_some_and(|it| it.contains("impossible")), "{calls:?}");
        assert_eq!(find_breach(&calls, FileSystem::Simple, 6), None);
    }
}

#[test]
fn version_6_lacks_the_images_that_were_measured_later() {
    let path = str::to_owned;
    let replace = Call::Rename(path("c"), path("a"));
    let unsynced_rename = [Call::Create(path("c")), Call::Write(path("c"), 0, 2), replace];
    for calls in [&unsynced_rename[..], &[Call::SetLen(path("a"), 1)]] {
        let breach = find_breach(calls, FileSystem::Ext4, 6);
        assert!(breach.is_some_and(|it| it.contains("missing")), "{calls:?}");
        assert_eq!(find_breach(calls, FileSystem::Ext4, VERSION), None);
    }
}

#[test]
fn a_hazard_that_is_switched_off_removes_only_its_own_images() {
    let a = || "a".to_owned();
    for (hazard, call, damaged) in [
        ("TornBlocks", Call::Write(a(), 1, 2), &["DDI", "DID"][..]),
        ("ZeroedTails", Call::Write(a(), 3, 1), &["DDD\0"]),
        ("ZeroedTruncations", Call::SetLen(a(), 1), &["D\0\0", "D\0D", "DD\0"]),
    ] {
        let calls = [setup(), vec![call]].concat();
        let all = explored_images(&plan(&calls, FileSystem::Ext4, VERSION));
        let fewer = explored_images(&plan_without(hazard, &calls, FileSystem::Ext4, VERSION));
        let removed = all.difference(&fewer).map(|image| String::from_utf8_lossy(&image["a"]));
        assert_eq!(removed.collect::<Vec<_>>(), damaged, "{hazard}");
        assert!(fewer.is_subset(&all), "{hazard}");
    }
}

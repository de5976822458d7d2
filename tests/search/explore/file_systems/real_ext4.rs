//! The law of `Ext4`: each image that a power failure leaves of a real ext4 is one that the rules allow.
//!
//! ```text
//!   drawn calls, with early write-backs and commits ──▶ ext4 on a loop device ──copy──▶ mount ──▶ an image
//! ```
//!
//! A copy of the device's file, taken while no request is in flight, is what a power failure would leave.
//! A loop device writes whole blocks, so no image has a torn one. It needs root and `mkfs.ext4`.

use super::{
    CELL_BYTES, Call, Image, cells, describe, drawn_sequence, letter,
    rules::{BLOCK, FileSystem, Model},
    setup,
};
use crate::amount::{amount, seed_range};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use rustix::fs::{Advice, FallocateFlags, fadvise, fallocate, major, minor};
use std::{
    fs::{self, File},
    io,
    num::NonZeroU64,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const BLOCK_BYTES: u64 = (BLOCK * CELL_BYTES) as u64;
/// The number of cuts within which the image of a measured rule must appear. Some depend on a race.
const ATTEMPTS_MAX: usize = 200;

#[derive(Clone, Debug)]
enum Step {
    Call(Call),
    /// A `set_len` that extends its file, made with `fallocate`.
    Allocate(String, usize),
    /// The others promise nothing, so the rules ignore them. This one allocates three blocks.
    Reserve(String),
    /// Starts the write-back of a block, or of all, as the kernel may at any time.
    WriteBack(String, Option<u64>),
    /// Starts the write-back of another program's large file, which delays later ones.
    Congest,
    /// Waits until the device is idle.
    Wait,
    /// Commits the journal, as its timer or another program may.
    Commit,
}

/// An image file with an ext4, which is mounted until this is dropped.
struct Mount(PathBuf);

impl Mount {
    fn new(image: &Path, folder: &Path) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        run(Command::new("mount").args(["-t", "ext4", "-o", "loop"]).args([image, folder]))?;
        Ok(Self(folder.to_owned()))
    }

    /// Waits until no request is in flight, and returns the device's counters.
    #[expect(clippy::disallowed_methods, reason = "it waits for a real device")]
    fn wait_until_idle(&self) -> io::Result<String> {
        const IN_FLIGHT: usize = 8;
        let device = self.0.metadata()?.dev();
        let path = format!("/sys/dev/block/{}:{}/stat", major(device), minor(device));
        loop {
            let before = fs::read_to_string(&path)?;
            std::thread::sleep(Duration::from_millis(2));
            let is_idle = before.split_whitespace().nth(IN_FLIGHT) == Some("0");
            if is_idle && fs::read_to_string(&path)? == before {
                return Ok(before);
            }
        }
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Another thread's child may still hold a descriptor of the folder.
        _ = run(Command::new("umount").arg("--lazy").arg(&self.0));
    }
}

fn run(command: &mut Command) -> io::Result<()> {
    let output = command.output()?;
    match output.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(format!("{command:?}: {}", output.stderr.escape_ascii()))),
    }
}

fn copy_sparsely(from: &Path, to: &Path) -> io::Result<()> {
    run(Command::new("cp").args(["--sparse=always", "--remove-destination"]).args([from, to]))
}

/// A scratch folder, whose image file `prepared` has the set-up's files in the directory `data`.
struct Bench(PathBuf);

impl Bench {
    fn new(name: &str) -> io::Result<Self> {
        assert!(rustix::process::geteuid().is_root(), "mounting a loop device needs root");
        let name = format!("splitbrain-ext4-{name}-{}", std::process::id());
        let bench = Self(std::env::temp_dir().join(name));
        fs::create_dir(&bench.0)?;
        let image = bench.0.join("prepared");
        File::create(&image)?.set_len(16 << 20)?;
        let options = "-q -T default -b 4096 -E lazy_itable_init=0,lazy_journal_init=0";
        run(Command::new("mkfs.ext4").args(options.split(' ')).arg(&image))?;

        let mount = Mount::new(&image, &bench.0.join("mount"))?;
        fs::create_dir(mount.0.join("data"))?;
        for (index, call) in setup().iter().enumerate() {
            perform(&mount.0.join("data"), call, letter(index))?;
        }
        run(Command::new("mount").args(["-o", "remount,ro"]).arg(&mount.0))?;
        Ok(bench)
    }

    /// Returns the image of a power failure after the steps.
    fn cut_after(&self, steps: &[Step]) -> io::Result<Image> {
        let [prepared, live, cut, folder] =
            ["prepared", "live", "cut", "mount"].map(|name| self.0.join(name));
        copy_sparsely(&prepared, &live)?;
        let mount = Mount::new(&live, &folder)?;
        let mut index = setup().len();
        for step in steps {
            take_step(&mount, step, letter(index))?;
            index += usize::from(call_of(step).is_some());
        }
        loop {
            let counters = mount.wait_until_idle()?;
            copy_sparsely(&live, &cut)?;
            if mount.wait_until_idle()? == counters {
                break;
            }
        }
        drop(mount);

        let mount = Mount::new(&cut, &folder)?;
        let mut image = Image::new();
        read_files(&mount.0.join("data"), "", &mut image)?;
        Ok(image)
    }
}

impl Drop for Bench {
    fn drop(&mut self) {
        _ = fs::remove_dir_all(&self.0);
    }
}

fn open(path: &Path) -> io::Result<File> {
    File::options().write(true).open(path)
}

/// Returns a path after creating its directory, as the simulated disk does.
fn new_path(folder: &Path, name: &str) -> io::Result<PathBuf> {
    if let Some((directory, _)) = name.rsplit_once('/') {
        fs::create_dir_all(folder.join(directory))?;
    }
    Ok(folder.join(name))
}

fn perform(folder: &Path, call: &Call, letter: u8) -> io::Result<()> {
    let bytes = |cells: usize| (cells * CELL_BYTES) as u64;
    match call {
        Call::Create(name) => File::create_new(new_path(folder, name)?).map(drop),
        Call::Write(name, offset, length) => open(&folder.join(name))?
            .write_all_at(&vec![letter; length * CELL_BYTES], bytes(*offset)),
        Call::SetLen(name, length) => open(&folder.join(name))?.set_len(bytes(*length)),
        Call::Sync(name) => open(&folder.join(name))?.sync_data(),
        Call::SyncInode(name) => open(&folder.join(name))?.sync_all(),
        Call::SyncAllDirectories => File::open(folder)?.sync_all(),
        Call::SyncDirectory(name) => File::open(folder.join(name))?.sync_all(),
        Call::Rename(from, to) => fs::rename(folder.join(from), new_path(folder, to)?),
        Call::Link(from, to) => fs::hard_link(folder.join(from), new_path(folder, to)?),
        Call::Remove(name) => fs::remove_file(folder.join(name)),
    }
}

fn take_step(mount: &Mount, step: &Step, letter: u8) -> io::Result<()> {
    let folder = mount.0.join("data");
    match step {
        Step::Call(call) => perform(&folder, call, letter)?,
        Step::Allocate(name, length) => {
            let file = open(&folder.join(name))?;
            fallocate(file, FallocateFlags::empty(), 0, (length * CELL_BYTES) as u64)?;
        }
        Step::Reserve(name) => {
            fallocate(open(&folder.join(name))?, FallocateFlags::KEEP_SIZE, 0, 3 * BLOCK_BYTES)?;
        }
        Step::WriteBack(name, block) => {
            let length = block.and(NonZeroU64::new(BLOCK_BYTES));
            let offset = block.unwrap_or(0) * BLOCK_BYTES;
            fadvise(open(&folder.join(name))?, offset, length, Advice::DontNeed)?;
        }
        Step::Congest => {
            let path = mount.0.join("unrelated");
            fs::write(&path, vec![1; 4 << 20])?;
            fadvise(open(&path)?, 0, None, Advice::DontNeed)?;
        }
        Step::Wait => _ = mount.wait_until_idle()?,
        Step::Commit => File::open(&mount.0)?.sync_all()?,
    }
    Ok(())
}

fn read_files(folder: &Path, prefix: &str, image: &mut Image) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().display());
        if entry.file_type()?.is_dir() {
            read_files(&entry.path(), &format!("{name}/"), image)?;
        } else {
            image.insert(name, cells(&fs::read(entry.path())?));
        }
    }
    Ok(())
}

/// Returns the call that a step is for the rules.
fn call_of(step: &Step) -> Option<Call> {
    match step {
        Step::Call(call) => Some(call.clone()),
        Step::Allocate(name, length) => Some(Call::SetLen(name.clone(), *length)),
        Step::Reserve(_) | Step::WriteBack(..) | Step::Congest | Step::Wait | Step::Commit => None,
    }
}

fn model_after(steps: &[Step]) -> Model {
    let calls: Vec<Call> = setup().into_iter().chain(steps.iter().filter_map(call_of)).collect();
    Model::after(&calls, FileSystem::Ext4).expect("the calls are valid")
}

/// Draws up to six calls, and what the kernel does between them.
fn drawn_steps(seed: u64) -> Vec<Step> {
    let mut random = ChaCha8Rng::seed_from_u64(!seed);
    let mut steps = Vec::new();
    for call in drawn_sequence(seed, random.random_range(2..=6)) {
        let length_of = |name: &String| model_after(&steps).files()[name].len();
        let step = match call {
            Call::SetLen(name, length) if length_of(&name) < length && random.random() => {
                Step::Allocate(name, length)
            }
            call => Step::Call(call),
        };
        let changed = match &step {
            Step::Call(Call::Write(name, ..) | Call::SetLen(name, _) | Call::Create(name)) => {
                Some(name.clone())
            }
            _ => None,
        };
        steps.push(step);

        let names: Vec<String> = model_after(&steps).files().into_keys().collect();
        while !names.is_empty() && random.random_bool(0.5) {
            let other = names[random.random_range(0..names.len())].clone();
            let name = changed.clone().filter(|_| random.random_bool(0.7)).unwrap_or(other);
            steps.push(match random.random_range(0..8) {
                0 | 1 => Step::WriteBack(name, None),
                2 | 3 => Step::WriteBack(name, Some(random.random_range(0..2))),
                4 => Step::Reserve(name),
                5 => Step::Wait,
                _ => Step::Commit,
            });
        }
    }
    steps
}

fn find_breach(steps: &[Step], image: &Image) -> Option<String> {
    let is_allowed = model_after(steps).images().contains(image);
    (!is_allowed).then(|| format!("after {steps:?}: {}", describe(image)))
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_real_ext4_leaves_only_images_that_the_rules_allow() -> io::Result<()> {
    let bench = Bench::new("law")?;
    let mut breaches = Vec::new();
    for seed in seed_range(amount(200, 2_000)) {
        let steps = drawn_steps(seed);
        breaches.extend(find_breach(&steps, &bench.cut_after(&steps)?));
    }
    assert!(breaches.is_empty(), "{} breaches: {breaches:#?}", breaches.len());
    Ok(())
}

/// Returns each loss that the book calls measured: its rule, its steps, and what it leaves of `a`.
fn measured_losses() -> Vec<(&'static str, Vec<Step>, &'static [u8])> {
    let path = str::to_owned;
    let write = |name, offset, length| Step::Call(Call::Write(path(name), offset, length));
    let write_back = |block| Step::WriteBack(path("a"), block);
    let sync = Step::Call(Call::Sync(path("a")));
    let create = Step::Call(Call::Create(path("c")));
    let replace = Step::Call(Call::Rename(path("c"), path("a")));
    let truncate = Step::Call(Call::SetLen(path("a"), 1));
    let reserve = Step::Reserve(path("c"));
    vec![
        (
            "D1, an earlier version",
            vec![write("a", 0, 1), write_back(None), Step::Wait, write("a", 0, 1)],
            b"IDD",
        ),
        (
            "D1, any order",
            vec![write("a", 3, 2), sync, write("a", 0, 1), write("a", 4, 1), write_back(Some(1))],
            b"DDDIL",
        ),
        ("D4", vec![write("a", 3, 1), Step::Commit], b"DDD\0"),
        (
            "a rename with zeros",
            vec![create.clone(), write("c", 0, 2), Step::Congest, replace.clone(), Step::Commit],
            b"\0\0",
        ),
        (
            "a rename with an empty file",
            vec![create, reserve, write("c", 0, 2), replace, Step::Commit],
            b"",
        ),
        (
            "E2",
            vec![
                write("a", 3, 1),
                Step::Commit,
                Step::Call(Call::Remove(path("b"))),
                Step::Call(Call::Rename(path("a"), path("c"))),
                Step::Call(Call::Sync(path("c"))),
            ],
            b"DDDI",
        ),
        (
            "E4",
            vec![write("a", 6, 4), write_back(Some(1)), Step::Wait, Step::Commit],
            b"DDD\0\0\0II",
        ),
        ("E5", vec![truncate, write_back(None)], b"D\0\0"),
    ]
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_real_ext4_shows_each_loss_that_the_book_calls_measured() -> io::Result<()> {
    let bench = Bench::new("losses")?;
    for (rule, steps, expected) in measured_losses() {
        let mut is_seen = false;
        for _ in 0..ATTEMPTS_MAX {
            let image = bench.cut_after(&steps)?;
            assert_eq!(find_breach(&steps, &image), None, "{rule}");
            is_seen = image.get("a").is_some_and(|content| content == expected);
            if is_seen {
                break;
            }
        }
        assert!(is_seen, "no cut has shown {rule}");
    }
    Ok(())
}

#[test]
fn an_image_without_a_synced_write_breaks_the_law() {
    let calls = [Call::Write("a".to_owned(), 0, 1), Call::Sync("a".to_owned())];
    let steps = calls.map(Step::Call);
    let before = model_after(&[]).files();
    assert_eq!(find_breach(&steps[..1], &before), None);
    assert!(find_breach(&steps, &before).is_some());
}

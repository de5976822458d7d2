//! A traced program's time of day and random bytes, which are the same in every run of a boot.
//!
//! ```text
//!   getrandom · /dev/urandom · AT_RANDOM ──▶ bytes from the boot's number
//!   the time of day                      ──▶ an hour per boot, and a microsecond per reading
//! ```
//!
//! They do not depend on the seed, so a shrunk script finds the same. The monotonic clock stays real, and
//! so do sleeps. A wait until a time of day is moved to the real clock, and advances ours if it expires.

use super::{Halt, stop::Stop, tracees::Tracees};
use crate::cli::support::threads::Deadline;
use nix::{errno::Errno, libc};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng as _},
};
use std::{
    fs,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

/// The time of day before the first boot, since 1970.
const EPOCH: Duration = Duration::from_secs(2_000_000_000);
const TIME_PER_BOOT: Duration = Duration::from_secs(3600);
const TIME_PER_READING: Duration = Duration::from_micros(1);
/// After this much real time without an answer, a program may be waiting for the clock to advance.
const FROZEN_TIME_MAX: Duration = Duration::from_secs(1);
/// The length of the file that stands in for one opening of a random device. Many programs open one in
/// every boot, so a megabyte would take a fifth of a sweep's time.
const RANDOM_FILE_BYTES: usize = 64 << 10;
/// The most that one `getrandom` returns. The kernel may return less than was asked for too.
const RANDOM_CALL_BYTES_MAX: usize = 1 << 20;

pub(super) struct Environment {
    boot: u32,
    random: ChaCha8Rng,
    /// The time of day, since 1970.
    now: Duration,
    /// The real time from which the clock follows the real one.
    thaws_at: Deadline,
    /// The waits in progress: when each expires really, and at which time of day.
    deadlines: Vec<(Deadline, Duration)>,
}

impl Environment {
    pub(super) fn of_boot(boot: u32) -> Self {
        Self {
            boot,
            random: ChaCha8Rng::seed_from_u64(boot.into()),
            now: EPOCH + TIME_PER_BOOT * boot,
            thaws_at: Deadline::now() + FROZEN_TIME_MAX,
            deadlines: Vec::new(),
        }
    }

    pub(super) fn begin_step(&mut self) {
        self.thaws_at = Deadline::now() + FROZEN_TIME_MAX;
    }

    /// Edits the auxiliary vector of a new program, and returns the path by which it was executed.
    /// Without the vDSO, reading the clock is a system call.
    pub(super) fn begin_program(&mut self, stop: &Stop, is_root: bool) -> Result<PathBuf, Errno> {
        const WORD: u64 = size_of::<u64>() as u64;
        // A launcher's own readings must not count, since later boots may skip it.
        if is_root {
            *self = Self::of_boot(self.boot);
        }
        let word = |address: u64| stop.read_words(address, 1).map(|words| words[0]);

        // The stack has the count of arguments, and then two lists that end with a null pointer.
        let stack = stop.registers.rsp;
        let mut address = stack + (word(stack)? + 2) * WORD;
        while word(address)? != 0 {
            address += WORD;
        }
        address += WORD;

        let mut path = PathBuf::new();
        loop {
            match stop.read_words(address, 2)?[..] {
                [libc::AT_NULL, _] => return Ok(path),
                [libc::AT_SYSINFO_EHDR, _] => stop.write_words(address, &[libc::AT_IGNORE])?,
                [libc::AT_RANDOM, bytes] => stop.write(bytes, &self.random_bytes(16))?,
                [libc::AT_EXECFN, text] => path = stop.read_path(text)?,
                _ => {}
            }
            address += 2 * WORD;
        }
    }

    fn random_bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        self.random.fill_bytes(&mut bytes);
        bytes
    }

    pub(super) fn get_random(
        &mut self,
        stop: &Stop,
        address: u64,
        length: u64,
    ) -> Result<(), Errno> {
        let bytes = self.random_bytes(RANDOM_CALL_BYTES_MAX.min(length as usize));
        if !bytes.is_empty() {
            stop.write(address, &bytes)?;
        }
        stop.skip(bytes.len() as i64)
    }

    /// Makes a call open a new file at `stand_in` instead of a random device.
    pub(super) fn open_random(
        &mut self,
        stop: &Stop,
        path_argument: usize,
        stand_in: &Path,
        tracees: &mut Tracees,
    ) -> Result<(), Halt> {
        fs::write(stand_in, self.random_bytes(RANDOM_FILE_BYTES))?;
        let path = [stand_in.as_os_str().as_bytes(), &[0]].concat();
        let address = stop.scratch_address(path.len());
        stop.write(address, &path)?;
        tracees.run_changed(stop, stop.with_argument(path_argument, address))?;
        Ok(fs::remove_file(stand_in)?)
    }

    fn read_clock(&mut self) -> Duration {
        let real = Deadline::now();
        self.now += TIME_PER_READING + real.saturating_duration_since(self.thaws_at);
        self.thaws_at = self.thaws_at.max(real);
        for (_, time) in self.deadlines.extract_if(.., |(expiry, _)| *expiry <= real) {
            self.now = self.now.max(time);
        }
        self.now
    }

    /// Answers `time`, `gettimeofday` or `clock_gettime`.
    pub(super) fn get_time(&mut self, stop: &Stop) -> Result<(), Errno> {
        let now = self.read_clock();
        let [first, second, ..] = stop.arguments();
        let (address, words, result) = match stop.number() {
            libc::SYS_time => (first, vec![now.as_secs()], now.as_secs()),
            libc::SYS_gettimeofday => (first, vec![now.as_secs(), now.subsec_micros().into()], 0),
            _ => (second, vec![now.as_secs(), now.subsec_nanos().into()], 0),
        };
        if address != 0 {
            stop.write_words(address, &words)?;
        }
        stop.skip(result as i64)
    }

    /// Translates the deadline that an argument points to into the real time of day.
    pub(super) fn wait_until(
        &mut self,
        stop: &Stop,
        argument: usize,
        tracees: &mut Tracees,
    ) -> Result<(), Halt> {
        const WAIT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);
        let words = stop.read_words(stop.arguments()[argument], 2)?;
        let deadline = Duration::from_secs(words[0]).saturating_add(Duration::from_nanos(words[1]));
        let wait = deadline.saturating_sub(self.now);
        if WAIT_MAX < wait {
            return Ok(());
        }
        self.deadlines.push((Deadline::now() + wait, deadline));

        let real = UNIX_EPOCH.elapsed().unwrap_or_default() + wait;
        let address = stop.scratch_address(2 * size_of::<u64>());
        stop.write_words(address, &[real.as_secs(), real.subsec_nanos().into()])?;
        tracees.change_call(stop, stop.with_argument(argument, address))
    }
}

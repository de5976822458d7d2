//! Run addresses: short strings that identify a run so that it can be reproduced.
//!
//! ```text
//!   scenarios/two_phase_commit/partition.ron@7      a file and a seed
//!   partition@7     two_phase_commit/partition@7    a name, looked up under scenarios/, then
//!                                                   among the built-in scenarios
//!   partition                                       seed 1
//!   partition@7-3ce8e2                              with a prefix of the trace hash
//!   partition.run                                   a file written by `run --record`
//! ```
//!
//! A recorded run is replayed from its embedded scenario, overrides included, because the original
//! file may have changed.
//!
//! If an address includes a hash, commands must report a run whose hash differs. Output uses the
//! shortest unambiguous address.
//!
//! Limits: overrides are not part of an address; they are passed separately with `--set`.

use super::{
    file_io,
    limits::whole_run,
    loading::{LoadedScenario, scenario_files},
    lookup::{ScenarioIndex, find},
    overrides::Overrides,
    panics::catch_panic,
    program::is_debugging,
    shell::{set_flags, shell_path},
};
use crate::{
    base::text::sanitize::sanitize,
    cli::{commands::run::limit_duration, prelude::*},
    engine::observe::trace::ENGINE_EPOCH,
    linux::support::waiting::is_interrupted,
    search::{
        nondeterminism,
        recording::{ReadError, RecordedRun},
        summary::{program_flags, shell_quote_path},
    },
};
use std::{
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
};

/// The maximum file size of a recorded run.
const BYTES_MAX: u64 = 64 << 20;

/// Arguments that identify one run, flattened into a subcommand's arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct RunArguments {
    /// The run: FILE@SEED, NAME@SEED, optionally followed by -HASH, or a recorded run's file. The seed defaults to 1.
    #[arg(value_name = "RUN")]
    pub(crate) run: String,

    #[command(flatten)]
    pub(crate) sets: Overrides,

    /// The expected trace hash, or a prefix of it.
    #[arg(long, value_name = "HEX")]
    pub(crate) expect_hash: Option<HashPrefix>,
}

/// The first digits of a trace hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HashPrefix(String);

impl HashPrefix {
    /// Returns whether `hash` starts with this prefix.
    pub(crate) fn matches(&self, hash: u128) -> bool {
        format!("{hash:032x}").starts_with(&self.0)
    }
}

impl fmt::Display for HashPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for HashPrefix {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let digits = text.to_ascii_lowercase();
        let hex = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        if hex && (4..=32).contains(&digits.len()) {
            return Ok(Self(digits));
        }
        Err(format!("`{text}` is not a trace hash: write 4 to 32 hex digits, such as c0ffee"))
    }
}

/// A parsed `SCENARIO@SEED[-HASH]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunAddress {
    /// The scenario's path or name.
    pub(crate) scenario: String,
    pub(crate) seed: Seed,
    /// The expected trace hash.
    pub(crate) hash: Option<HashPrefix>,
}

impl FromStr for RunAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((scenario, rest)) = text.rsplit_once('@') else {
            return Err(format!("`{text}` has no seed: write {text}@1 for its run with seed 1"));
        };
        if scenario.is_empty() {
            return Err(format!("`{text}` has no scenario: write FILE{text} or NAME{text}"));
        }
        let (seed, hash) = match rest.split_once('-') {
            Some((seed, hash)) => (seed, Some(hash)),
            None => (rest, None),
        };
        let seed = seed
            .parse()
            .map_err(|_| format!("`{seed}` in `{text}` is not a seed: a seed is a number"))?;
        let hash = hash.map(str::parse).transpose()?;
        Ok(Self { scenario: scenario.to_owned(), seed: Seed(seed), hash })
    }
}

/// A scenario file to run, with the seed and hash if it was given as `SCENARIO@SEED[-HASH]`.
pub(crate) struct RunTarget {
    pub(crate) path: PathBuf,
    pub(crate) seed: Option<Seed>,
    /// The expected trace hash.
    pub(crate) hash: Option<HashPrefix>,
}

/// Resolves paths, directories, names and addresses to scenario files.
pub(crate) fn resolve_targets(input: &[PathBuf]) -> Result<Vec<RunTarget>, String> {
    let mut all = Vec::new();
    for input in input {
        let text = input.to_str().filter(|text| text.contains('@') && !input.exists());
        if let Some(text) = text {
            let RunAddress { scenario, seed, hash } = text.parse()?;
            all.push(RunTarget { path: find(&scenario)?, seed: Some(seed), hash });
            continue;
        }
        let files = scenario_files(std::slice::from_ref(input))?;
        all.extend(files.into_iter().map(|path| RunTarget { path, seed: None, hash: None }));
    }
    Ok(all)
}

/// A run given on the command line, with its scenario loaded.
pub(crate) struct ResolvedRun {
    /// The scenario with overrides applied.
    pub(crate) file: LoadedScenario,
    pub(crate) seed: Seed,
    /// The `--set` overrides.
    pub(crate) sets: Vec<(String, String)>,
    /// The expected trace hash.
    pub(crate) hash: Option<HashPrefix>,
    /// The source recording and its path. `None` for a run given as `SCENARIO@SEED`, or if
    /// overrides were added.
    pub(crate) recorded: Option<(PathBuf, RecordedRun)>,
}

impl ResolvedRun {
    /// Returns whether the address or the recording has a hash.
    fn expects_hash(&self) -> bool {
        self.recorded.is_some() || self.hash.is_some()
    }

    fn accepts_hash(&self, hash: u128) -> bool {
        self.recorded.as_ref().is_none_or(|(_, recorded)| recorded.address().1 == hash)
            && self.hash.as_ref().is_none_or(|expected| expected.matches(hash))
    }

    /// Returns the whole run if `observed` is a recording that has stopped early, unless the address
    /// has the hash of that part.
    pub(crate) fn whole_run(&self, observed: &Run) -> Result<Option<Run>, Code> {
        if self.expects_hash() && self.accepts_hash(observed.hash) {
            return Ok(None);
        }
        whole_run(&self.file.plan, observed)
    }

    /// Returns the run's shortest `SCENARIO@SEED` and its overrides, quoted for a shell.
    pub(crate) fn address(&self) -> String {
        match &self.recorded {
            Some((path, _)) => shell_path(path),
            None => self.address_of(self.seed),
        }
    }

    /// Returns the address of another seed of the same scenario.
    pub(crate) fn address_of(&self, seed: Seed) -> String {
        short_address(&ScenarioIndex::scan(), &self.file.path, seed, &self.sets)
    }

    /// Returns the run's full `SCENARIO@SEED-HASH`, with `hash`, and its overrides, quoted for a
    /// shell.
    pub(crate) fn full_address(&self, hash: u128) -> String {
        if let Some((path, _)) = &self.recorded {
            return shell_path(path);
        }
        let short = format!("{hash:032x}");
        let mut address = self.file.path.as_os_str().to_owned();
        address.push(format!("@{}-{}", self.seed, &short[..6]));
        shell_path(Path::new(&address)) + &set_flags(&self.sets)
    }
}

/// Formats a run as its shortest `SCENARIO@SEED` with overrides:
/// `partition@7 --set network.loss=5%`.
pub(crate) fn short_address(
    names: &ScenarioIndex,
    path: &Path,
    seed: Seed,
    sets: &[(String, String)],
) -> String {
    shell_path(Path::new(&format!("{}@{seed}", names.shortest_name(path)))) + &set_flags(sets)
}

impl Environment<'_> {
    /// Resolves and loads the run given by `arguments`. Prints an error on failure.
    pub(crate) fn resolve_run(&self, arguments: &RunArguments) -> Result<ResolvedRun, Code> {
        let RunArguments { run, sets, expect_hash } = arguments;
        let mut resolved = match read_recording(Path::new(run)) {
            Some(Ok(recorded)) => self.resolve_recording(Path::new(run), recorded, sets)?,
            Some(Err(error)) => return Err(self.usage_error(&format!("{run}: {error}"))),
            None => self.resolve_address(run, sets)?,
        };
        if let Some(expected) = expect_hash {
            if resolved.hash.as_ref().is_some_and(|hash| hash != expected) {
                let message = format!("the hash in `{run}` differs from --expect-hash {expected}");
                return Err(self.usage_error(&message));
            }
            resolved.hash = Some(expected.clone());
        }
        self.require_determinism(&resolved.file.plan, resolved.seed).map_err(|_| Code::Diverged)?;
        if resolved.file.plan.catalog.uses_processes() && is_interrupted() {
            return Err(Code::Interrupted);
        }
        Ok(resolved)
    }

    /// Rejects a seed that the user's program does not repeat, and prints the difference.
    pub(crate) fn require_determinism(&self, plan: &Plan, seed: Seed) -> Result<(), String> {
        if is_debugging() {
            return Ok(()); // Each repetition would stop at the same breakpoints.
        }
        let difference = nondeterminism::find(plan, seed, &|function| catch_panic(function));
        let Some(difference) = difference else { return Ok(()) };
        self.eprint(&format!("error: {}@{seed}: {}\n", plan.name, sanitize(&difference)));
        Err(difference)
    }

    /// Rejects a run whose trace hash differs from the one in its address or recording.
    pub(crate) fn verify_hash(
        &self,
        arguments: &RunArguments,
        resolved: &ResolvedRun,
        observed: &Run,
    ) -> Result<(), Code> {
        if !resolved.expects_hash() {
            return Ok(());
        }
        let hash = resolved.whole_run(observed)?.map_or(observed.hash, |whole| whole.hash);
        if resolved.accepts_hash(hash) {
            return Ok(());
        }
        let run = &arguments.run;
        let quoted = shell_quote_path(&arguments.run);
        self.eprint(&format!(
            "error: {run} has changed: its trace hash is now {hash:032x} (epoch {ENGINE_EPOCH}); \
             `splitbrain replay {quoted}{}{}` shows where it diverges\n",
            super::shell::set_flags(&arguments.sets),
            program_flags()
        ));
        Err(Code::Diverged)
    }

    fn resolve_recording(
        &self,
        path: &Path,
        recorded: RecordedRun,
        sets: &[(String, String)],
    ) -> Result<ResolvedRun, Code> {
        let added: Vec<_> = recorded.version_override().into_iter().chain(sets.to_vec()).collect();
        let mut file = self.load_recorded(path, &recorded, &added)?;
        if let Some(until) = recorded.until() {
            limit_duration(&mut file.plan, until);
        }
        let (seed, _) = recorded.address();
        let edits = recorded.sets.iter().cloned().chain(added).collect();
        let recorded = sets.is_empty().then(|| (path.to_owned(), recorded));
        Ok(ResolvedRun { file, seed, sets: edits, hash: None, recorded })
    }

    fn resolve_address(&self, run: &str, sets: &[(String, String)]) -> Result<ResolvedRun, Code> {
        let address = match run.contains('@') && !Path::new(run).is_file() {
            true => run.parse().map_err(|error: String| self.usage_error(&error))?,
            false => RunAddress { scenario: run.to_owned(), seed: Seed(1), hash: None },
        };
        let path = find(&address.scenario).map_err(|error| self.usage_error(&error))?;
        let mut loaded = self.load_all(&[path], sets)?;
        let file = loaded.pop().expect("a file path loads one scenario");
        let RunAddress { seed, hash, .. } = address;
        Ok(ResolvedRun { file, seed, sets: sets.to_vec(), hash, recorded: None })
    }
}

/// Reads a recorded run. Returns `None` if `path` is a scenario or not a file.
fn read_recording(path: &Path) -> Option<Result<RecordedRun, String>> {
    let is_scenario = path.extension().is_some_and(|extension| extension == "ron");
    let length = std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file)?.len();
    if is_scenario {
        return None;
    }
    if length > BYTES_MAX {
        return Some(Err("the file is too large to be a recording".to_owned()));
    }
    let text = match file_io::read(path) {
        Ok(text) => text,
        Err(error) => return Some(Err(error)),
    };
    Some(RecordedRun::decode(&text).map_err(|error| match error {
        ReadError::Foreign(_) => {
            "neither a scenario (*.ron) nor a run that `run --record` wrote".to_owned()
        }
        ReadError::Damaged(reason) => format!("the recording is damaged: {reason}"),
        ReadError::Unsupported(reason) => reason,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> Result<RunAddress, String> {
        text.parse()
    }

    #[test]
    fn parses_scenario_seed_and_optional_hash() {
        let plain = address("a@b/partition.ron@7").expect("the address is valid");
        assert_eq!((plain.scenario.as_str(), plain.seed), ("a@b/partition.ron", Seed(7)));
        assert_eq!(plain.hash, None);
        let hashed =
            address("partition@18446744073709551615-C0FFEE").expect("the address is valid");
        assert_eq!(hashed.seed, Seed(u64::MAX));
        assert_eq!(hashed.hash.map(|hash| hash.to_string()).as_deref(), Some("c0ffee"));
    }

    #[test]
    fn invalid_addresses_give_a_reason() {
        for (text, reason) in [
            ("partition", "has no seed"),
            ("@7", "has no scenario"),
            ("partition@", "is not a seed"),
            ("partition@seven", "is not a seed"),
            ("partition@-7", "is not a seed"),
            ("partition@7-", "is not a trace hash"),
            ("partition@7-coffee", "is not a trace hash"),
            ("partition@7-abc", "is not a trace hash"),
            ("partition@18446744073709551616", "is not a seed"),
        ] {
            let message = address(text).expect_err(text);
            assert!(message.contains(reason), "{text}: {message}");
        }
    }

    #[test]
    fn prefix_matching_keeps_leading_zeros() {
        let prefix = |text: &str| text.parse::<HashPrefix>().expect("the prefix is hexadecimal");
        assert!(prefix("00c0").matches(0x00c0_ffee << 96));
        assert!(!prefix("c0ff").matches(0x00c0_ffee << 96));
    }
}

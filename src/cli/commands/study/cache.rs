//! The on-disk cache of a study's results, with one line per complete cell.
//!
//! ```text
//!   DIR/cells.jsonl    {"key":"…","first_hash":"…","estimates":[["bits","bits","bits","n"],…],"failing":[…]}
//! ```
//!
//! The file is append-only, and a line torn by a crash is ignored. Floats are stored as bit
//! patterns, so cached and fresh results are identical. Deleting the file only costs time.

use crate::{
    base::table::Table,
    cli::support::file_io,
    search::confidence::Interval,
    study::{estimate::Estimate, failures::FailingSeed, run::CellResult},
};
use serde::{Deserialize, Serialize};
use std::{
    fs::{File, OpenOptions},
    io::Write as _,
    path::{Path, PathBuf},
};

/// The cached results of a study's combinations of settings, for one output directory.
pub(super) struct CellCache {
    path: PathBuf,
    cells: Table<String, CellResult>,
    /// The cache file, or `None` if caching is disabled.
    file: Option<File>,
}

/// The bit pattern of an optional `f64`, in hex.
type FloatBits = Option<String>;
/// A serialized estimate: value, confidence bounds, number of trials, tolerance bounds.
type EstimateBits = (FloatBits, FloatBits, FloatBits, String, FloatBits, FloatBits);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Row")]
struct CacheLine {
    key: String,
    first_hash: String,
    estimates: Vec<EstimateBits>,
    failing: Vec<FailingSeed>,
}

impl CellCache {
    /// Creates a cache that stores nothing.
    pub(super) fn disabled() -> Self {
        Self { path: PathBuf::new(), cells: Table::new(), file: None }
    }

    /// Opens the cache in `folder`. If `fresh` is set, discards its contents.
    ///
    /// # Errors
    /// Fails if the directory is not writable.
    pub(super) fn open(folder: &Path, fresh: bool) -> Result<Self, String> {
        let path = folder.join("cells.jsonl");
        let failed = |error| format!("failed to write {}: {error}", path.display());
        std::fs::create_dir_all(folder).map_err(failed)?;
        let text = file_io::read_if_exists(&path);
        if text.is_err() {
            file_io::back_up(&path).map_err(failed)?;
        }
        let text = text.ok().flatten().unwrap_or_default();
        let lines = text.lines().filter(|_| !fresh);
        let known: Vec<(CacheLine, CellResult)> = lines.filter_map(parse_line).collect();
        let mut options = OpenOptions::new();
        let file = options.create(true).append(!fresh).write(true).truncate(fresh);
        let mut file = file.open(&path).map_err(failed)?;
        // Terminate a torn line so that it does not corrupt the next one.
        if !fresh && !text.is_empty() && !text.ends_with('\n') {
            file.write_all(b"\n").map_err(failed)?;
        }
        let cells = known.into_iter().map(|(row, measured)| (row.key, measured)).collect();
        Ok(Self { path, cells, file: Some(file) })
    }

    /// Returns the cached measurements of one combination of settings.
    pub(super) fn get(&self, key: &str) -> Option<CellResult> {
        self.cells.get(key).cloned()
    }

    /// Appends the measurements of one combination of settings to the cache file.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub(super) fn append(&mut self, key: &str, measured: &CellResult) -> Result<(), String> {
        let bits = |number: f64| format!("{:016x}", number.to_bits());
        let estimates = measured.estimates.iter().map(|estimate| {
            let bounds = |interval: Option<Interval>| {
                interval.map(|Interval { low, high }| (bits(low), bits(high))).unzip()
            };
            let (low, high) = bounds(estimate.interval);
            let (min, max) = bounds(estimate.tolerance);
            (estimate.value.map(bits), low, high, estimate.trials.to_string(), min, max)
        });
        let row = CacheLine {
            key: key.to_owned(),
            first_hash: format!("{:032x}", measured.first_hash),
            estimates: estimates.collect(),
            failing: measured.failing.clone(),
        };
        let line = serde_json::to_string(&row).expect("rows serialize") + "\n";
        let written = self.file.as_mut().map_or(Ok(()), |file| file.write_all(line.as_bytes()));
        written.map_err(|error| format!("failed to write {}: {error}", self.path.display()))
    }
}

/// Parses one line. Returns `None` if it is torn or has another format.
fn parse_line(line: &str) -> Option<(CacheLine, CellResult)> {
    let row: CacheLine = serde_json::from_str(line).ok()?;
    let number = |bits: &String| u64::from_str_radix(bits, 16).ok().map(f64::from_bits);
    let between = |low: &FloatBits, high: &FloatBits| {
        let bounds = low.as_ref().and_then(number).zip(high.as_ref().and_then(number));
        bounds.map(|(low, high)| Interval { low, high })
    };
    let estimates = row.estimates.iter().map(|(value, low, high, trials, min, max)| {
        Some(Estimate {
            value: value.as_ref().and_then(number),
            interval: between(low, high),
            tolerance: between(min, max),
            trials: trials.parse().ok()?,
        })
    });
    let estimates = estimates.collect::<Option<Vec<_>>>()?;
    let first_hash = u128::from_str_radix(&row.first_hash, 16).ok()?;
    let failing = row.failing.clone();
    Some((row, CellResult { estimates, first_hash, failing }))
}

//! Checkpoint files, from which a stopped exploration can be resumed.
//!
//! ```text
//!   one line of JSON: format, exploration id, counts, coverage
//!   per state: key (16 bytes), parent (4), ordinal (4), little-endian      then CRC-32C of all that (4)
//! ```
//!
//! Counts cover complete batches only. The visited set may already contain successors from the
//! batch in which the search stopped. They are deduplicated when that batch is expanded again, so a
//! resumed search has the same counts as an uninterrupted one.
//!
//! Limits: a change to a protocol's code is detected only if a saved path leads to a different
//! state.

use super::{
    Frontier, SearchTotals,
    identity::{exploration_id, is_id_of},
};
use crate::{
    base::model_version::ModelVersion,
    checkers::STATE_MACHINE_SAFETY,
    engine::untimed::{CrashCoverage, HandlerKey},
    scenario::plan::Plan,
    search::explore::{
        breadth_first::{SearchEnd, SearchOptions},
        model::Ordinal,
        scope::Omission,
        visited::{InsertOutcome, StateId},
        world::{ExplorationCoverage, ModelMode, SeenCrash, WorldOptions},
    },
};
use crc32c::{Crc32cReader, Crc32cWriter};
use serde::{Deserialize, Serialize};
use std::io::{self, Read, Write};

/// Format 1 holds the states of the unreduced search, and format 2 those of the reduced one. The
/// models of both have every [`Omission`]. Format 3 describes its model.
const FORMAT_UNREDUCED: u32 = 1;
const FORMAT: u32 = 3;
const NO_PARENT: u32 = u32::MAX;
/// The maximum length of the header line, in bytes.
const HEADER_MAX: usize = 1 << 24;

/// An error from resuming a checkpoint.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ResumeError {
    /// The file is truncated, corrupt or not a checkpoint.
    #[error("it is damaged, or is not a checkpoint of `explore`")]
    Damaged,
    /// The file has a newer format version.
    #[error("it has format {0}, and this version reads formats up to {FORMAT}")]
    Format(u32),
    /// The checkpoint belongs to a different exploration.
    #[error("it was written for a different scenario text, budget or engine epoch")]
    Other,
    /// The checkpoint has more states than [`SearchOptions::states_max`].
    #[error("it holds {0} states, more than the state limit")]
    TooLarge(u32),
}

#[derive(Serialize, Deserialize)]
struct Header {
    format: u32,
    exploration: String,
    distinct: u32,
    expanded: u32,
    generated: u64,
    terminal: u32,
    level_ends: Vec<u32>,
    /// For each handler: role, event, maximum number of effects, and crash points tested.
    handlers: Vec<(String, String, u32, Vec<u32>)>,
    steps: Vec<usize>,
    reads_clocks: bool,
    exercised: Vec<String>,
    /// Each undecided property, with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    undecided: Vec<(String, String)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    reading_clocks: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_omitted_images: bool,
    /// Whether the keys include the checkers' state per node. Those of releases up to d3be1a48 do not.
    #[serde(default)]
    has_per_node_state: bool,
    /// The version of the models. Releases up to d3be1a48 state none.
    #[serde(default)]
    version: Option<ModelVersion>,
    /// Absent before format 3.
    #[serde(default)]
    model: Option<SavedModel>,
}

/// The model of a search, and what it has shown of its limits.
#[derive(Clone, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
struct SavedModel {
    is_reduced: bool,
    #[serde(with = "omission_names")]
    omitted: Vec<Omission>,
    retries_max: Option<u16>,
    has_scenario_crashes: bool,
    has_files: bool,
    has_success: bool,
    /// Releases up to 0a82f008 list none.
    #[serde(default)]
    seen_crashes: Vec<SeenCrash>,
}

impl Frontier {
    /// Whether the search can be resumed: it was stopped by a bound or an interruption.
    pub fn is_resumable(&self) -> bool {
        let is_stopped = matches!(self.end, Some(Ok(SearchEnd::Cut(_) | SearchEnd::Interrupted)));
        is_stopped && !self.level_ends.is_empty() && !self.coverage.has_error()
    }

    /// Writes a checkpoint.
    pub fn save(&self, plan: &Plan, world: &WorldOptions, to: &mut dyn Write) -> io::Result<()> {
        let ExplorationCoverage { coverage, exercised, undecided, reading_clocks, .. } =
            &self.coverage;
        let handlers = coverage.handlers.iter().map(|(HandlerKey { role, event }, tested)| {
            let crash_points = tested.cuts.iter().copied().collect();
            ((*role).to_owned(), event.clone(), tested.effects_max, crash_points)
        });
        let header = Header {
            format: FORMAT,
            exploration: exploration_id(&plan.text, world),
            distinct: self.visited.len(),
            expanded: self.merged.expanded,
            generated: self.merged.generated,
            terminal: self.merged.terminal,
            level_ends: self.level_ends.clone(),
            handlers: handlers.collect(),
            steps: coverage.steps.iter().copied().collect(),
            reads_clocks: coverage.reads_clocks,
            exercised: exercised.iter().map(|name| (*name).to_owned()).collect(),
            undecided: undecided
                .iter()
                .map(|(name, why)| ((*name).to_owned(), why.clone()))
                .collect(),
            reading_clocks: reading_clocks.iter().map(|name| (*name).to_owned()).collect(),
            has_omitted_images: self.coverage.has_omitted_images,
            has_per_node_state: !self.mode.omits_per_node_state,
            version: Some(plan.version()),
            model: Some(SavedModel {
                is_reduced: self.mode.is_reduced,
                omitted: self.mode.omitted.iter().collect(),
                retries_max: self.mode.retries_max,
                has_scenario_crashes: self.mode.has_scenario_crashes,
                has_files: self.coverage.has_files,
                has_success: self.coverage.has_success,
                seen_crashes: self.coverage.seen_crashes.iter().copied().collect(),
            }),
        };
        let mut to = Crc32cWriter::new(to);
        writeln!(to, "{}", serde_json::to_string(&header)?)?;
        for id in (0..self.visited.len()).map(StateId) {
            let (parent, ordinal) = self.visited.origin(id);
            let mut entry = [0; 24];
            entry[..16].copy_from_slice(&self.visited.key(id).to_le_bytes());
            entry[16..20].copy_from_slice(&parent.map_or(NO_PARENT, |id| id.0).to_le_bytes());
            entry[20..].copy_from_slice(&ordinal.0.to_le_bytes());
            to.write_all(&entry)?;
        }
        to.write_all(&to.crc32c().to_le_bytes())
    }

    /// Resumes from a checkpoint of the same exploration, with the bounds in `options`.
    pub fn resume(
        plan: &Plan,
        world: &WorldOptions,
        options: &SearchOptions,
        from: &mut dyn Read,
    ) -> Result<Self, ResumeError> {
        let mut from = Crc32cReader::new(from);
        let header = Header::read(&mut from)?;
        if !is_id_of(&header.exploration, &plan.text, world) {
            return Err(ResumeError::Other);
        }
        if header.distinct > options.states_max {
            return Err(ResumeError::TooLarge(header.distinct));
        }
        let model = header.model();
        let mode = ModelMode {
            is_reduced: model.is_reduced,
            compares_skipped_fields: false,
            omits_per_node_state: !header.has_per_node_state,
            omitted: model.omitted.into_iter().collect(),
            spreads_receivers: false,
            retries_max: model.retries_max,
            has_scenario_crashes: model.has_scenario_crashes,
        };
        let mut frontier = Self::empty(options, mode);
        for id in 0..header.distinct {
            let key = u128::from_le_bytes(read_bytes(&mut from)?);
            let origin = u64::from_le_bytes(read_bytes(&mut from)?);
            let parent = Some(StateId(origin as u32)).filter(|parent| parent.0 != NO_PARENT);
            let inserted = frontier.visited.insert(key, parent, Ordinal((origin >> 32) as u32));
            if inserted != InsertOutcome::New(StateId(id)) {
                return Err(ResumeError::Damaged);
            }
        }
        if from.crc32c() != u32::from_le_bytes(read_bytes(&mut from)?) {
            return Err(ResumeError::Damaged);
        }
        let reached = header.restore_coverage(plan).ok_or(ResumeError::Other)?;
        frontier.resumed_version = Some(header.version.unwrap_or(ModelVersion::UNSTATED));
        let Header { expanded, generated, terminal, level_ends, .. } = header;
        let merged = SearchTotals { expanded, generated, terminal };
        Ok(Self { level_ends, dispatched: expanded, merged, coverage: reached, ..frontier })
    }

    /// Returns the version of the models under which a resumed search began.
    pub(crate) fn resumed_version(&self) -> Option<ModelVersion> {
        self.resumed_version
    }

    /// Records that the states so far lack some crash images, so that the search cannot pass.
    pub(crate) fn note_omitted_images(&mut self) {
        self.coverage.has_omitted_images = true;
    }
}

impl Header {
    fn read(from: &mut dyn Read) -> Result<Self, ResumeError> {
        let mut line = Vec::new();
        while line.last() != Some(&b'\n') && line.len() < HEADER_MAX {
            line.extend(read_bytes::<1>(from)?);
        }
        let line = String::from_utf8_lossy(&line);
        let any: serde_json::Value = serde_json::from_str(&line).or(Err(ResumeError::Damaged))?;
        match any["format"].as_u64() {
            Some(format) if format > u64::from(FORMAT) => Err(ResumeError::Format(format as u32)),
            _ => serde_json::from_str(&line).or(Err(ResumeError::Damaged)),
        }
    }

    /// Returns the model, also for the formats that do not describe it.
    fn model(&self) -> SavedModel {
        self.model.clone().unwrap_or_else(|| SavedModel {
            is_reduced: self.format != FORMAT_UNREDUCED,
            omitted: Omission::ALL.to_vec(),
            retries_max: None,
            has_scenario_crashes: false,
            // Neither is known. Files can only withhold a pass, and a success only omits a note.
            has_files: true,
            has_success: true,
            seen_crashes: Vec::new(),
        })
    }

    /// Restores the coverage. Returns `None` if the plan lacks a saved role or property.
    fn restore_coverage(&self, plan: &Plan) -> Option<ExplorationCoverage> {
        let mut reached = ExplorationCoverage::default();
        reached.has_omitted_images = self.has_omitted_images;
        reached.has_files = self.model().has_files;
        reached.has_success = self.model().has_success;
        reached.seen_crashes.extend(self.model().seen_crashes);
        for (role, event, effects_max, crash_points) in &self.handlers {
            let role = plan.catalog.roles.iter().find(|known| *known == role)?;
            let mut tested =
                CrashCoverage { effects_max: *effects_max, ..CrashCoverage::default() };
            tested.cuts.extend(crash_points);
            reached.coverage.handlers.insert(HandlerKey { role, event: event.clone() }, tested);
        }
        reached.coverage.steps.extend(&self.steps);
        reached.coverage.reads_clocks = self.reads_clocks;
        let properties = || plan.checks.iter().flat_map(|check| check.properties).map(|it| it.name);
        for name in &self.exercised {
            reached.exercised.insert(properties().find(|known| known == name)?);
        }
        for (name, reason) in &self.undecided {
            reached.undecided.insert(properties().find(|known| known == name)?, reason.clone());
        }
        if !self.has_per_node_state && properties().any(|name| name == STATE_MACHINE_SAFETY) {
            let reason = "the checkpoint is from a release that could miss a skipped entry: delete \
                          it and search again";
            reached.undecided.insert(STATE_MACHINE_SAFETY, reason.to_owned());
        }
        for name in &self.reading_clocks {
            let mut invariants = plan.catalog.invariants.iter().map(|invariant| invariant.name);
            reached.reading_clocks.insert(invariants.find(|known| known == name)?);
        }
        Some(reached)
    }
}

fn read_bytes<const COUNT: usize>(from: &mut dyn Read) -> Result<[u8; COUNT], ResumeError> {
    let mut bytes = [0; COUNT];
    from.read_exact(&mut bytes).or(Err(ResumeError::Damaged))?;
    Ok(bytes)
}

/// A checkpoint names the omissions as `--leave-out` does.
mod omission_names {
    use super::Omission;
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(super) fn serialize<S: Serializer>(all: &[Omission], to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(all.iter().map(|omission| omission.name()))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<Omission>, D::Error> {
        let named = |name: String| {
            Omission::named(&name).ok_or_else(|| Error::custom(format!("unknown part `{name}`")))
        };
        Vec::<String>::deserialize(from)?.into_iter().map(named).collect()
    }
}

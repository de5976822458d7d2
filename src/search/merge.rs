//! Merges the shards (slices) of a sweep that ran on several machines.
//!
//! ```text
//!   slice 1: header block 0 block 2 end ─┐
//!                                        ├─ same header? no block twice? ──▶ 0 1 2 3 ──▶ SweepResult
//!   slice 2: header block 1 block 3 end ─┘        └ blocks missing: listed, and `Interrupted`
//! ```
//!
//! Headers must be equal except for the slice: file, text, epoch and seeds. The versions of splitbrain
//! may differ only in their patch number, which each release raises.
//!
//! A stopped or truncated slice contributes its finished blocks, since they may contain failures. The
//! sweep then counts as interrupted and cannot pass. Sweeps that no slice started are listed by name.
//!
//! Files may be corrupt or edited, so they are validated: a
//! block's counts must fit the seeds that the header assigns to it, and the totals must equal the
//! sum of the blocks. Errors include the file and line.
//!
//! Limits: all blocks are held in memory. Consistent tampering, with all headers or with a count
//! and its total, is not detected.

use super::{
    guard::GuardReport,
    lines::{FailureGroup, SweepLine},
    model::withhold_passes,
    seeds::{Seeds, Slice},
    sweep::{SweepCoverage, SweepResult, SweepStopReason},
};
use crate::{
    base::{order::Order as _, text::plural::plural},
    search::prelude::*,
    vocabulary::blueprint::coverage::ModelCoverage,
};
use std::collections::{BTreeMap, VecDeque};

/// A sweep reassembled from the shards that ran on separate machines.
#[derive(Clone, Debug)]
pub struct MergedSweep {
    /// The parameters of the sweep.
    pub head: SweepHeader,
    /// The statistics of each batch of seeds, by index.
    pub blocks: BTreeMap<u64, SweepStats>,
    /// The combined result.
    pub swept: SweepResult,
    /// Descriptions of the missing shards and seed blocks. Empty if the sweep is complete.
    pub missing: Vec<String>,
}

/// The result of merging files.
pub struct MergedFiles {
    /// The sweeps in order, each with the coverage that every shard has.
    pub sweeps: Vec<MergedSweep>,
    /// The names of the planned sweeps that no shard started.
    pub(crate) unreached: Vec<String>,
    /// Whether the shards ran with `--postgres`.
    pub(crate) uses_server: bool,
    /// The versions of splitbrain that wrote the shards.
    pub(crate) versions: Set<String>,
}

/// The contents of one file.
#[derive(Default)]
struct SliceFile {
    parts: Vec<ShardResults>,
    /// The names of the sweeps that the file announces but does not contain.
    unreached: VecDeque<String>,
    uses_server: bool,
}

impl SliceFile {
    /// Returns the number of sweeps planned by the command that wrote this file, if recorded.
    fn planned_sweeps(&self) -> Option<usize> {
        let is_known =
            !self.unreached.is_empty() || self.parts.last().is_some_and(ShardResults::is_complete);
        is_known.then_some(self.parts.len() + self.unreached.len())
    }
}

/// The results of one shard of a sweep, as read from a file.
struct ShardResults {
    header: SweepHeader,
    blocks: Vec<(u64, SweepStats)>,
    /// The stop reason, or `None` if there is no end line.
    stop_reason: Option<SweepStopReason>,
    /// The error to report if the last seed batch is incomplete although the sweep was not stopped
    /// during it.
    partial_block_error: Option<String>,
    coverage: SweepCoverage,
}

impl ShardResults {
    fn new(header: SweepHeader) -> Self {
        Self {
            header,
            blocks: Vec::new(),
            stop_reason: None,
            partial_block_error: None,
            coverage: SweepCoverage::default(),
        }
    }

    /// Returns the number of seed blocks assigned to this shard.
    fn expected_blocks(&self) -> u64 {
        self.header.slice.blocks(self.header.blocks().count())
    }

    fn is_complete(&self) -> bool {
        self.blocks.len() as u64 == self.expected_blocks() && self.partial_block_error.is_none()
    }
}

/// Merges JSON Lines files, given as (name, content), and returns their sweeps in order.
///
/// # Errors
/// Fails if a file is invalid or the shards do not belong together.
pub fn merge(files: &[(String, String)]) -> Result<MergedFiles, String> {
    let mut parsed = Vec::new();
    for (name, text) in files {
        parsed
            .push((name.as_str(), parse_slices(text).map_err(|error| format!("{name}:{error}"))?));
    }
    let longest = parsed.iter().max_by_key(|(_, file)| (file.parts.len(), file.unreached.len()));
    let Some((longest_name, longest)) = longest.filter(|(_, file)| !file.parts.is_empty()) else {
        return Err(
            "there is no sweep in these files: each shard failed or was stopped before it \
             started; its standard error has the reason"
                .to_owned(),
        );
    };
    let sweeps = longest.parts.len();
    let unreached = Vec::from(longest.unreached.clone());
    let planned = sweeps + unreached.len();
    let uses_server = longest.uses_server;
    for (name, file) in &parsed {
        if !file.parts.is_empty() && file.uses_server != uses_server {
            let (with, without) =
                if uses_server { (longest_name, name) } else { (name, longest_name) };
            return Err(format!(
                "{with} ran with --postgres but {without} did not: they are not shards of one \
                 sweep; run every shard with the same version and flags"
            ));
        }
        if let Some(count) = file.planned_sweeps().filter(|count| *count != planned) {
            return Err(format!(
                "{name} has {count} but {longest_name} has {planned}: they are not shards of one \
                 sweep",
                count = plural(count, "sweep")
            ));
        }
    }
    let shards = parsed.iter().flat_map(|(_, file)| &file.parts);
    let versions = shards.map(|shard| shard.header.version.clone()).collect();
    let mut columns: Vec<Vec<(&str, Option<ShardResults>)>> =
        (0..sweeps).map(|_| Vec::new()).collect();
    for (name, file) in parsed {
        let parts = file.parts.into_iter().map(Some).chain(std::iter::repeat_with(|| None));
        columns.iter_mut().zip(parts).for_each(|(column, part)| column.push((name, part)));
    }
    let sweeps = columns.into_iter().map(merge_slices).collect::<Result<_, _>>()?;
    Ok(MergedFiles { sweeps, unreached, uses_server, versions })
}

/// Parses and validates the sweep shards in one file.
fn parse_slices(text: &str) -> Result<SliceFile, String> {
    let SliceFile { mut parts, mut unreached, mut uses_server } = SliceFile::default();
    let last = text.lines().count();
    for (number, line) in text.lines().enumerate() {
        let at_line = |error: String| format!("{}: {error}", number + 1);
        let is_torn = number + 1 == last && !text.ends_with('\n') && line.starts_with('{');
        let line = match SweepLine::read(line) {
            Ok(read) => read,
            Err(_) if is_torn => {
                // The last line is torn, so the preceding block may lack a failure line.
                parts
                    .last_mut()
                    .filter(|part| part.stop_reason.is_none())
                    .map(|part| part.blocks.pop());
                break;
            }
            Err(error) => return Err(at_line(error)),
        };
        let open = parts.last_mut().filter(|part| part.stop_reason.is_none());
        match (line, open) {
            (SweepLine::Header { header, followed_by, postgres }, None) => {
                validate_header(&header).map_err(at_line)?;
                unreached.pop_front();
                unreached.extend(followed_by);
                uses_server |= postgres;
                parts.push(ShardResults::new(*header));
            }
            (SweepLine::Block { block, counts }, Some(part)) => {
                if let Some(short) = part.partial_block_error.take() {
                    return Err(short);
                }
                part.partial_block_error =
                    validate_block(&part.header, block, &counts).map_err(at_line)?.map(at_line);
                part.blocks.push((block, counts));
            }
            (SweepLine::Failure(group) | SweepLine::Finding(group), Some(part)) => {
                add_group(part, group).map_err(at_line)?;
            }
            (SweepLine::End { ending: stop_reason, blocks, counts, coverage }, Some(part)) => {
                part.stop_reason = Some(stop_reason);
                part.coverage = *coverage;
                if let Some(short) =
                    part.partial_block_error.take_if(|_| stop_reason == SweepStopReason::Complete)
                    && blocks == part.blocks.len() as u64
                {
                    return Err(short);
                }
                validate_end(part, blocks, &counts).map_err(at_line)?;
            }
            (SweepLine::Header { .. }, Some(_)) => {
                return Err(at_line("the previous sweep has no end record".to_owned()));
            }
            (_, None) => {
                return Err(at_line("the sweep's header is missing".to_owned()));
            }
        }
    }
    if let Some(part) = parts.last().filter(|part| part.stop_reason.is_none()) {
        validate_failures(part).map_err(|error| format!("{last}: {error}"))?;
    }
    Ok(SliceFile { parts, unreached, uses_server })
}

/// Validates the seeds and the shard number in a sweep's header.
fn validate_header(SweepHeader { seeds, slice, .. }: &SweepHeader) -> Result<(), String> {
    match seeds {
        Seeds::Range { first, count } => _ = Seeds::range(*first, *count)?,
        Seeds::List(seeds) if seeds.is_empty() => return Err("it lists no seed".to_owned()),
        Seeds::List(seeds) if seeds.is_sorted_by(|one, next| one < next) => {}
        Seeds::List(_) => return Err("its seeds are not in ascending order".to_owned()),
    }
    let Slice { index, of } = *slice;
    if (1..=of).contains(&index) { Ok(()) } else { Err(format!("there is no slice {index}/{of}")) }
}

/// The limit on any event counter in one batch of seeds, so that sums do not overflow.
const COUNTER_MAX: u64 = 1 << 40;

/// Validates the counts of a batch of seeds. Returns `Ok(Some(error))` for an incomplete batch,
/// which is valid only if the sweep was stopped during it.
fn validate_block(
    header: &SweepHeader,
    block: u64,
    counts: &SweepStats,
) -> Result<Option<String>, String> {
    let slice = header.slice;
    if header.blocks().count() <= block {
        return Err(format!("there is no block {block} in this sweep"));
    }
    if block % slice.of != slice.index - 1 {
        return Err(format!("block {block} is not in {slice}"));
    }
    let assigned = header.blocks().get(block).count() as u64;
    let counted = counts.seeds;
    let partial_error = format!(
        "block {block} has {assigned} according to the header, but counts {counted}",
        assigned = plural(assigned, "seed")
    );
    if assigned < counted {
        return Err(partial_error);
    }
    let at_most = |counter: &str, count: u64, max: u64| {
        let error =
            || format!("block {block} counts {count} {counter}, but at most {max} are possible");
        if count <= max { Ok(()) } else { Err(error()) }
    };
    at_most("reruns", counts.twice, assigned)?;
    at_most("failing seeds", counts.failing, assigned)?;
    at_most("runs stopped at the event limit", counts.cut_off, assigned)?;
    let (properties, rules) = counts.written_counts();
    for (name, property) in &properties {
        at_most(&format!("seeds that exercised {name}"), property.exercised, assigned)?;
        at_most(&format!("violations of {name}"), property.violated, assigned)?;
        at_most(&format!("seeds that leave {name} unknown"), property.unknown, assigned)?;
        at_most(&format!("times that {name} was exercised"), property.occasions, COUNTER_MAX)?;
    }
    for (id, rule) in &rules {
        at_most(&format!("seeds affected by {id}"), rule.effective, assigned)?;
        for count in [rule.armed, rule.refused, rule.fired, rule.effects] {
            at_most(&format!("injections of {id}"), count, COUNTER_MAX)?;
        }
    }
    Ok((counted < assigned).then_some(partial_error))
}

/// Adds a group of failures to the most recently parsed batch of seeds.
fn add_group(
    part: &mut ShardResults,
    FailureGroup { fingerprint, failure }: FailureGroup,
) -> Result<(), String> {
    let blocks = part.header.blocks();
    let Some((block, stats)) = part.blocks.last_mut() else {
        return Err("a failure belongs to no block".to_owned());
    };
    let smallest = failure.smallest;
    let count = failure.seeds;
    if !blocks.get(*block).any(|seed| seed.0 == smallest) {
        return Err(format!("seed {smallest} of {fingerprint} is not in block {block}"));
    }
    if count == 0 || stats.seeds < count || stats.failures.contains_key(&fingerprint) {
        let run = stats.seeds;
        return Err(format!("{fingerprint} cannot be in {count} of the {run} seeds of its block"));
    }
    stats.failures.insert(fingerprint, failure);
    Ok(())
}

/// Validates an end line, which announces this number of blocks and these totals.
fn validate_end(part: &ShardResults, blocks: u64, counts: &SweepStats) -> Result<(), String> {
    if blocks != part.blocks.len() as u64 {
        let announced = plural(blocks, "block");
        let found = part.blocks.len();
        return Err(format!("the end record announces {announced}, not {found}"));
    }
    if part.stop_reason == Some(SweepStopReason::Complete) && !part.is_complete() {
        let expected = plural(part.expected_blocks(), "block");
        return Err(format!("it is marked complete with {blocks} of {expected}"));
    }
    if part.coverage.model.as_ref().is_some_and(|model| !model.is_within_limits()) {
        return Err("a count of its model is larger than any sweep can reach".to_owned());
    }
    validate_totals(part, counts)
}

/// Checks that a shard's seed blocks add up to the totals in its end line.
fn validate_totals(part: &ShardResults, counts: &SweepStats) -> Result<(), String> {
    validate_failures(part)?;
    let mut sum = SweepStats::default();
    for (_, stats) in &part.blocks {
        sum.add(SweepStats { failures: BTreeMap::new(), ..stats.clone() });
    }
    if !part.blocks.is_empty() && sum != *counts {
        return Err("the blocks of this shard do not match its end record".to_owned());
    }
    Ok(())
}

/// Checks that the failure groups of each batch of seeds add up to its violation counts.
fn validate_failures(part: &ShardResults) -> Result<(), String> {
    for (block, stats) in &part.blocks {
        for (name, property) in &stats.properties {
            let groups =
                stats.failures.iter().filter(|(fingerprint, _)| fingerprint.property == *name);
            let grouped: u64 = groups.map(|(_, failure)| failure.seeds).sum();
            if grouped != property.violated {
                let violated = property.violated;
                return Err(format!(
                    "block {block} counts {violated} of {name}, but its failures add up to \
                     {grouped}",
                    violated = plural(violated, "violation")
                ));
            }
        }
    }
    Ok(())
}

/// Merges the shards of one sweep.
fn merge_slices(mut parts: Vec<(&str, Option<ShardResults>)>) -> Result<MergedSweep, String> {
    keep_first_near_failure(&mut parts);
    let present = || parts.iter().filter_map(|(name, part)| Some((*name, part.as_ref()?)));
    let (first, part) = present().next().expect("the longest file has every sweep");
    let header = SweepHeader { slice: Slice::WHOLE, ..part.header.clone() };
    for (name, part) in present() {
        let mut own = SweepHeader { slice: Slice::WHOLE, ..part.header.clone() };
        if without_patch(&own.version) == without_patch(&header.version) {
            own.version.clone_from(&header.version);
        }
        if own != header {
            let mismatch = describe_difference(&header, &own);
            return Err(format!("{first} and {name} are not shards of one sweep: {mismatch}"));
        }
    }
    let model = merge_models(&parts)?;
    let reached_steps = merge_reached_steps(&parts);
    let guard = merge_guard_reports(&parts);
    let mut missing: Vec<String> = parts.iter().filter_map(describe_incomplete).collect();
    let stop_reason = match parts.as_slice() {
        [(_, Some(ShardResults { stop_reason: Some(stop_reason), header, .. }))]
            if header.slice == Slice::WHOLE =>
        {
            *stop_reason
        }
        _ => SweepStopReason::Interrupted,
    };
    let slices: Vec<Slice> = present().map(|(_, part)| part.header.slice).collect();
    let mut blocks: Table<u64, (&str, SweepStats)> = Table::new();
    for (name, part) in parts {
        for (block, stats) in part.into_iter().flat_map(|part| part.blocks) {
            if let Some((other, _)) = blocks.insert(block, (name, stats)) {
                return Err(format!("block {block} appears twice, in {other} and in {name}"));
            }
        }
    }
    missing.extend(describe_missing_slices(&slices, header.blocks().count()));
    let blocks: BTreeMap<u64, SweepStats> =
        blocks.into_iter().map(|(block, (_, stats))| (block, stats)).collect();
    let mut stats = SweepStats::default();
    for block in blocks.values() {
        stats.add(block.clone());
    }
    let stop_reason =
        if stats.seeds == header.seeds.count() { SweepStopReason::Complete } else { stop_reason };
    if let Some(model) = model.as_ref().filter(|_| header.expect.is_empty()) {
        withhold_passes(model, &mut stats);
    }
    let coverage = SweepCoverage { model, reached_steps, guard };
    let swept = SweepResult { tally: stats, failed: Vec::new(), ending: stop_reason, coverage };
    Ok(MergedSweep { head: header, blocks, swept, missing })
}

/// A failing near run ends the sweep of its guard, so the results of that guard's other shards are
/// dropped. Shards of another scenario stay, and are rejected.
fn keep_first_near_failure(parts: &mut Vec<(&str, Option<ShardResults>)>) {
    let failing = parts.iter().enumerate().filter_map(|(index, (_, part))| {
        let ShardResults { header, coverage, .. } = part.as_ref()?;
        coverage.guard.as_ref().filter(|guard| guard.is_near_failure)?;
        Some((header.seeds.block(0).next()?, index))
    });
    let Some((_, index)) = failing.min() else { return };
    let first = parts.remove(index);
    let scenario = first.1.as_ref().map(|part| &part.header.scenario);
    parts.retain(|(_, part)| part.as_ref().is_some_and(|it| Some(&it.header.scenario) != scenario));
    parts.insert(0, first);
}

/// Returns the report of a guard's first shard, with the near runs of all.
fn merge_guard_reports(parts: &[(&str, Option<ShardResults>)]) -> Option<GuardReport> {
    let mut shards: Vec<&ShardResults> = parts.iter().filter_map(|(_, it)| it.as_ref()).collect();
    shards.order_by_key(|shard| shard.header.slice.index);
    let mut reports = shards.into_iter().filter_map(|shard| shard.coverage.guard.as_ref());
    let mut sum = reports.next()?.clone();
    reports.for_each(|report| sum.add(report));
    Some(sum)
}

/// Returns the omitted steps that any shard has reached, unless a shard does not list them.
fn merge_reached_steps(parts: &[(&str, Option<ShardResults>)]) -> Option<Set<String>> {
    let mut all = Set::new();
    for (_, part) in parts {
        all.extend(part.as_ref()?.coverage.reached_steps.clone()?);
    }
    Some(all)
}

/// Adds up the coverage of the model, unless a shard lacks it.
fn merge_models(parts: &[(&str, Option<ShardResults>)]) -> Result<Option<ModelCoverage>, String> {
    let mut sum: Option<ModelCoverage> = None;
    for (name, part) in parts {
        let Some(model) = part.as_ref().and_then(|part| part.coverage.model.clone()) else {
            return Ok(None);
        };
        match &mut sum {
            Some(sum) => sum.add(model).ok_or_else(|| {
                format!("the model in {name} does not fit that of the other shards")
            })?,
            None => sum = Some(model),
        }
    }
    Ok(sum)
}

/// Describes a shard whose results in its file are incomplete.
fn describe_incomplete((name, part): &(&str, Option<ShardResults>)) -> Option<String> {
    let Some(part) = part else { return Some(format!("{name} was stopped before this scenario")) };
    let seeds = part.blocks.iter().map(|(_, stats)| stats.seeds).sum::<u64>();
    (!part.is_complete())
        .then(|| format!("{name} was stopped after {seeds}", seeds = plural(seeds, "seed")))
}

/// Describes the shards that are in no file.
fn describe_missing_slices(slices: &[Slice], blocks: u64) -> Option<String> {
    let of = slices.first()?.of;
    if slices.iter().any(|slice| slice.of != of) {
        let assigned = slices.iter().map(|slice| slice.blocks(blocks)).fold(0, u64::saturating_add);
        let missing = blocks.checked_sub(assigned).filter(|missing| *missing > 0)?;
        return Some(format!("the files lack {} of {blocks}", plural(missing, "block")));
    }
    let expected = of.min(blocks); // Further slices have no block.
    let present: Set<u64> = slices.iter().map(|it| it.index).filter(|it| *it <= expected).collect();
    let first = (1..=expected).find(|index| !present.contains(index))?;
    Some(match expected - present.len() as u64 - 1 {
        0 => format!("slice:{first}/{of} is in no file"),
        more => format!("slice:{first}/{of} and {more} more are in no file"),
    })
}

/// Returns `0.1` for the version `0.1.2`.
fn without_patch(version: &str) -> &str {
    version.rsplit_once('.').map_or(version, |(series, _)| series)
}

/// Describes the first difference between two headers.
fn describe_difference(one: &SweepHeader, other: &SweepHeader) -> String {
    let pair = |field: &str, one: &dyn std::fmt::Display, other: &dyn std::fmt::Display| {
        format!("{field} {one} and {other}")
    };
    if one.epoch != other.epoch {
        return pair("engine epochs", &one.epoch, &other.epoch);
    }
    if one.version != other.version {
        return pair("versions", &one.version, &other.version);
    }
    if one.scenario != other.scenario {
        return pair("scenarios", &one.scenario, &other.scenario);
    }
    if one.digest != other.digest {
        return format!("the text of {} differs", one.scenario);
    }
    if one.seeds != other.seeds {
        return pair("seeds", &one.seeds, &other.seeds);
    }
    "their headers differ".to_owned()
}

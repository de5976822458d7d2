//! The JSON Lines format of a sweep, for scripts and for merging shards (slices).
//!
//! ```text
//!   header   the scenario, its digest, epoch, version, seeds, slice, expectation
//!   block    counts of one block          failure │ finding   of that block, one line per fingerprint
//!   …
//!   end      stop reason, number of blocks, totals, the coverage of a system's model and of omitted steps,
//!            and the results of a guard's pinned and near runs
//! ```
//!
//! The first header of several sweeps names the others in `followed_by`, so that `merge` can report
//! those that never started. A header has `postgres` if the sweep had that flag.
//!
//! `merge` needs only these files. A file without an `end` line is truncated. Seeds and hashes are
//! strings, since JavaScript loses precision beyond 2^53. There is no line per seed: a million
//! seeds would take 200 MB, and any seed can be rerun.

use super::{
    sweep::{SweepCoverage, SweepStopReason},
    sweep_stats::FailureSummary,
};
use crate::search::prelude::*;
use serde::{Deserialize, Serialize};

/// The schema identifier on every line.
const SCHEMA: &str = "splitbrain.event/1";

/// One line of a sweep's JSON Lines output.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
#[serde(rename = "Line")]
pub(crate) enum SweepLine {
    /// The parameters of the sweep.
    Header {
        #[serde(flatten)]
        header: Box<SweepHeader>,
        /// The names of the sweeps that follow this one.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        followed_by: Vec<String>,
        /// Whether the sweep had `--postgres`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        postgres: bool,
    },
    /// The statistics of one batch (block) of seeds.
    Block {
        /// The index of this batch of seeds across all shards of the sweep.
        block: u64,
        /// The statistics of this batch of seeds.
        counts: SweepStats,
    },
    /// A property violation in the preceding batch of seeds.
    Failure(FailureGroup),
    /// A panic or nondeterminism in the preceding batch of seeds.
    Finding(FailureGroup),
    /// The end of a sweep.
    End {
        /// Why the sweep ended.
        ending: SweepStopReason,
        /// The number of seed batches written.
        blocks: u64,
        /// The totals over all seed batches written.
        counts: SweepStats,
        #[serde(flatten)]
        coverage: Box<SweepCoverage>,
    },
}

/// The failures with the same fingerprint in one batch of seeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Group")]
pub struct FailureGroup {
    /// The fingerprint that the failures share.
    pub fingerprint: Fingerprint,
    /// The number of failing seeds, and the smallest one.
    #[serde(rename = "in")]
    pub failure: FailureSummary,
}

#[derive(Serialize)]
struct LineWithSchema<'a> {
    schema: &'static str,
    #[serde(flatten)]
    line: &'a SweepLine,
}

impl SweepLine {
    /// Serializes the line, with a trailing newline.
    pub(crate) fn write(&self) -> String {
        let line = LineWithSchema { schema: SCHEMA, line: self };
        serde_json::to_string(&line).expect("serialization cannot fail") + "\n"
    }

    /// Parses a line. Fails on invalid JSON or an unknown schema.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let mut value: serde_json::Value =
            serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
        let object = value.as_object_mut().ok_or("not a JSON object")?;
        match object.remove("schema") {
            Some(schema) if schema == SCHEMA => {}
            Some(schema) => return Err(format!("the schema is {schema}, not \"{SCHEMA}\"")),
            None => return Err("not sweep output: it has no `schema`".to_owned()),
        }
        if object.get("type").is_some_and(|kind| kind == "mistake") {
            return Err(describe_scenario_error(&value));
        }
        let mut line =
            serde_json::from_value(value).map_err(|error| format!("not sweep output: {error}"))?;
        if let Self::Header { header, .. } = &mut line {
            for requirement in &mut header.requirements {
                requirement.resolve_fault(&header.rules);
            }
        }
        Ok(line)
    }
}

/// Describes the line that `sweep` writes in place of results if a scenario does not load.
fn describe_scenario_error(error: &serde_json::Value) -> String {
    let [file, message] = ["file", "message"].map(|field| error[field].as_str().unwrap_or("?"));
    format!(
        "this shard ran no seeds, because its scenario has an error\n{file}:{}:{}: \
         {message}\nfix the scenario and run the shard again",
        error["line"], error["column"]
    )
}

/// Serializes the first line of a sweep.
pub(crate) fn header_line(header: &SweepHeader, followed_by: &[String], postgres: bool) -> String {
    let header = Box::new(header.clone());
    SweepLine::Header { header, followed_by: followed_by.to_vec(), postgres }.write()
}

/// Serializes the last line of a sweep.
pub(crate) fn end_line(
    ending: SweepStopReason,
    blocks: u64,
    counts: SweepStats,
    coverage: &SweepCoverage,
) -> String {
    SweepLine::End { ending, blocks, counts, coverage: Box::new(coverage.clone()) }.write()
}

/// Serializes the statistics of a batch of seeds, followed by its failures.
pub fn block_lines(block: u64, stats: &SweepStats) -> String {
    let mut text = SweepLine::Block { block, counts: stats.clone() }.write();
    for (fingerprint, failure) in &stats.failures {
        let group = FailureGroup { fingerprint: fingerprint.clone(), failure: failure.clone() };
        let line = if fingerprint.is_finding() {
            SweepLine::Finding(group)
        } else {
            SweepLine::Failure(group)
        };
        text += &line.write();
    }
    text
}

/// Serializes a fingerprint as its `Display` string.
impl Serialize for Fingerprint {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Fingerprint {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// Serializes a `u64` as a decimal string.
pub(super) mod as_text {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it with a reference")]
    pub(in crate::search) fn serialize<S: Serializer>(
        number: &u64,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_str(number)
    }

    pub(in crate::search) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<u64, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(Error::custom)
    }
}

/// Serializes a list of `u64` as decimal strings.
pub(super) mod as_texts {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(in crate::search) fn serialize<S: Serializer>(
        numbers: &[u64],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(numbers.iter().map(u64::to_string))
    }

    pub(in crate::search) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<u64>, D::Error> {
        let texts = Vec::<String>::deserialize(deserializer)?;
        texts.iter().map(|text| text.parse().map_err(Error::custom)).collect()
    }
}

/// Serializes a hash as 32 hexadecimal digits.
pub(super) mod as_hex {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(in crate::search) fn serialize<S: Serializer>(
        hash: &u128,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{hash:032x}"))
    }

    pub(in crate::search) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<u128, D::Error> {
        u128::from_str_radix(&String::deserialize(deserializer)?, 16).map_err(Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::Seed;

    #[test]
    fn lines_round_trip() {
        let mut stats = SweepStats { seeds: 256, hashes: u128::MAX - 4, ..SweepStats::default() };
        let what = Fingerprint { property: "a.b".to_owned(), shape: 0xabc };
        stats.record_failure(what, Seed(u64::MAX), 77, "p1 said \"no\"");
        let panic = Fingerprint { property: "panic".to_owned(), shape: 1 };
        stats.record_failure(panic, Seed(3), 0, "panicked at x");
        let text = block_lines(9, &stats);
        let lines: Vec<SweepLine> =
            text.lines().map(|line| SweepLine::read(line).expect("the line is valid")).collect();
        assert!(matches!(&lines[0], SweepLine::Block { block: 9, counts } if counts.seeds == 256));
        let SweepLine::Failure(FailureGroup { fingerprint, failure }) = &lines[1] else {
            panic!("{text}")
        };
        let fields = (fingerprint.shape, failure.smallest, failure.hash, failure.sentence.as_str());
        assert_eq!(fields, (0xabc, u64::MAX, 77, "p1 said \"no\""));
        assert!(matches!(&lines[2], SweepLine::Finding(_)));
        assert!(text.contains("\"schema\":\"splitbrain.event/1\",\"type\":\"block\""), "{text}");
    }

    #[test]
    fn invalid_lines_are_rejected() {
        let other = r#"{"schema":"splitbrain.event/2","type":"end"}"#;
        let unknown = r#"{"schema":"splitbrain.event/1","type":"run"}"#;
        for (text, reason) in [
            ("x", "invalid JSON"),
            ("[]", "not a JSON object"),
            ("{}", "schema"),
            (other, "/2"),
            (unknown, "run"),
        ] {
            assert!(SweepLine::read(text).is_err_and(|error| error.contains(reason)), "{text}");
        }
    }
}

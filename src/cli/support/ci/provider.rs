//! Reads the job's shard and commit from the environment variables of CI providers.
//!
//! ```text
//!               shard                                     commit
//!   GitLab      CI_NODE_INDEX (from 1) / CI_NODE_TOTAL    CI_COMMIT_SHA
//!   CircleCI    CIRCLE_NODE_INDEX (from 0) / …_TOTAL      CIRCLE_SHA1
//!   Buildkite   BUILDKITE_PARALLEL_JOB (from 0) / …_COUNT BUILDKITE_COMMIT
//!   GitHub      none: use --partition slice:M/N           GITHUB_SHA
//! ```
//!
//! Variables are read only when a flag or profile requests it, so a command behaves the same in CI
//! and locally. In particular, they never select an output format. The exception is
//! `GITHUB_ACTIONS`, which always enables the escaping of workflow commands.

use crate::search::{quarantine::Day, seeds::Slice};
use std::str::FromStr;

/// The environment variables in which a CI provider passes the shard index and count.
struct ShardVariables {
    index: &'static str,
    total: &'static str,
    /// The index of the first shard: 0 or 1.
    first: u64,
}

const SHARD_VARIABLES: [ShardVariables; 3] = [
    ShardVariables { index: "CI_NODE_INDEX", total: "CI_NODE_TOTAL", first: 1 },
    ShardVariables { index: "CIRCLE_NODE_INDEX", total: "CIRCLE_NODE_TOTAL", first: 0 },
    ShardVariables {
        index: "BUILDKITE_PARALLEL_JOB",
        total: "BUILDKITE_PARALLEL_JOB_COUNT",
        first: 0,
    },
];

/// The environment variables that may hold the commit under test.
const COMMIT_VARIABLES: [&str; 5] =
    ["GITHUB_SHA", "CI_COMMIT_SHA", "CIRCLE_SHA1", "BUILDKITE_COMMIT", "GIT_COMMIT"];

/// Looks up an environment variable. Returns `None` if it is unset or empty.
pub(crate) type EnvLookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns a non-empty environment variable of this process.
#[expect(clippy::disallowed_methods, reason = "only the CLI reads environment variables")]
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns whether this process runs in GitHub Actions, which interprets commands in its output.
pub(crate) fn is_github_actions() -> bool {
    variable("GITHUB_ACTIONS").is_some()
}

/// The value of `--partition`: the shard of a sweep to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Partition {
    /// An explicit shard.
    Slice(Slice),
    /// The shard that the CI provider assigned to this job.
    Ci,
}

impl FromStr for Partition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "ci" {
            return Ok(Self::Ci);
        }
        text.parse().map(Self::Slice).map_err(|error| format!("{error}; or `ci`"))
    }
}

impl Partition {
    /// Returns the shard of the seeds that this job runs.
    pub(crate) fn slice(self, variable: EnvLookup<'_>) -> Result<Slice, String> {
        match self {
            Self::Slice(slice) => Ok(slice),
            Self::Ci => slice_from_provider(variable),
        }
    }
}

fn slice_from_provider(variable: EnvLookup<'_>) -> Result<Slice, String> {
    let known =
        SHARD_VARIABLES.iter().find_map(|provider| Some((provider, variable(provider.total)?)));
    let Some((provider, total)) = known else {
        let names: Vec<String> = SHARD_VARIABLES
            .iter()
            .map(|ShardVariables { index, total, .. }| format!("{index} and {total}"))
            .collect();
        return Err(format!(
            "--partition ci reads {}, and none of them is set; give the shard explicitly, such \
             as slice:1/4",
            names.join(", or ")
        ));
    };
    let number = |name: &str, value: &str| {
        value.parse::<u64>().map_err(|_| format!("{name} is `{value}`, which is not a number"))
    };
    let total = number(provider.total, &total)?;
    // GitLab sets only the total for a job that is not split.
    let index = match variable(provider.index) {
        None if total == 1 => return Ok(Slice::WHOLE),
        None => {
            return Err(format!(
                "{} is {total}, and {} is not set",
                provider.total, provider.index
            ));
        }
        Some(index) => number(provider.index, &index)?,
    };
    let position = index.checked_sub(provider.first).map_or(0, |position| position + 1);
    let slice = format!("slice:{position}/{total}").parse();
    slice.map_err(|error: String| format!("{} is {index} of {total}: {error}", provider.index))
}

/// Returns the commit under test, as reported by the CI provider.
pub(crate) fn commit(variable: EnvLookup<'_>) -> Result<String, String> {
    // Buildkite reports `HEAD` for manual builds, which identifies no commit.
    let is_commit = |commit: &String| commit != "HEAD";
    let commit = COMMIT_VARIABLES.iter().find_map(|name| variable(name).filter(is_commit));
    commit.ok_or_else(|| {
        format!(
            "it derives its seeds from the commit, but none of {} is set: add --rotate COMMIT, \
             or --start 1",
            COMMIT_VARIABLES.join(", ")
        )
    })
}

/// Returns the current date in UTC.
#[expect(clippy::disallowed_types, reason = "quarantine entries expire by calendar date")]
pub(crate) fn today() -> Result<Day, String> {
    let now = std::time::SystemTime::now();
    let seconds = now.duration_since(std::time::SystemTime::UNIX_EPOCH).map_or(0, |t| t.as_secs());
    Day::of_epoch_seconds(seconds)
        .ok_or_else(|| "the system clock is outside the supported range of dates".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the shard of the work that a CI job gets, given the environment variables in `set`.
    fn slice(set: &[(&str, &str)]) -> Result<Slice, String> {
        let variable = |name: &str| {
            let found = set.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        Partition::Ci.slice(&variable)
    }

    #[test]
    fn reads_the_shard_of_each_provider() {
        let second_of_four = Ok(Slice { index: 2, of: 4 });
        assert_eq!(slice(&[("CI_NODE_INDEX", "2"), ("CI_NODE_TOTAL", "4")]), second_of_four);
        let circle = [("CIRCLE_NODE_INDEX", "1"), ("CIRCLE_NODE_TOTAL", "4")];
        assert_eq!(slice(&circle), second_of_four);
        let kite = [("BUILDKITE_PARALLEL_JOB", "1"), ("BUILDKITE_PARALLEL_JOB_COUNT", "4")];
        assert_eq!(slice(&kite), second_of_four);
        assert_eq!(slice(&[("CI_NODE_TOTAL", "1")]), Ok(Slice::WHOLE));
    }

    #[test]
    fn invalid_shards_are_rejected() {
        assert!(
            slice(&[]).is_err_and(|message| message.contains("CI_NODE_INDEX and CI_NODE_TOTAL"))
        );
        assert!(
            slice(&[("CI_NODE_TOTAL", "4")]).is_err_and(|message| message.contains("is not set"))
        );
        for index in ["0", "5", "x", "-1"] {
            let set = [("CI_NODE_INDEX", index), ("CI_NODE_TOTAL", "4")];
            assert!(slice(&set).is_err_and(|message| message.contains("CI_NODE_INDEX")), "{index}");
        }
    }

    #[test]
    fn parses_a_slice_or_ci() {
        assert_eq!("ci".parse(), Ok(Partition::Ci));
        assert_eq!("slice:2/4".parse(), Ok(Partition::Slice(Slice { index: 2, of: 4 })));
        assert!("half".parse::<Partition>().is_err_and(|message| message.contains("or `ci`")));
    }
}

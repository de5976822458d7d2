//! `exercise grade --min-score`: turns a grade into an exit code, for graders that read only that.
//!
//! A percentage refers to the points of the graded exercises, and is rounded up to a whole point.

use crate::{
    base::text::sanitize::sanitize,
    teaching::course::{grade::total, roster::SubmissionGrade},
};
use std::str::FromStr;

/// The score that each submission must reach.
#[derive(Clone, Copy, Debug)]
pub(super) enum MinimumScore {
    Points(u32),
    Percent(u32),
}

impl FromStr for MinimumScore {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let minimum = match text.strip_suffix('%') {
            Some(share) => share.trim().parse().ok().filter(|it| *it <= 100).map(Self::Percent),
            None => text.parse().ok().map(Self::Points),
        };
        minimum.ok_or("write whole points, such as 15, or a whole percentage up to 100%")
    }
}

impl MinimumScore {
    fn points(self, points_max: u32) -> u64 {
        match self {
            Self::Points(points) => points.into(),
            Self::Percent(percent) => (u64::from(points_max) * u64::from(percent)).div_ceil(100),
        }
    }

    /// Fails if no submission can reach the minimum.
    pub(super) fn check_reachable(self, points_max: u32) -> Result<(), String> {
        let points = self.points(points_max);
        if points <= points_max.into() {
            return Ok(());
        }
        Err(format!(
            "--min-score is {points}, but full marks are {points_max} points; lower it, or write a \
             percentage such as 80%"
        ))
    }

    /// Returns a line about a submission that is below the minimum.
    pub(super) fn shortfall(self, submission: &SubmissionGrade<'_>) -> Option<String> {
        let (score, points_max) = total(&submission.exercises);
        let minimum = self.points(points_max);
        let name = sanitize(&submission.name);
        (u64::from(score) < minimum)
            .then(|| format!("{name} has {score} of {points_max} points; required: {minimum}\n"))
    }
}

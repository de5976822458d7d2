//! Decides whether a submitted part earns its points. `verify` and `grade` both use this decision.
//!
//! ```text
//!   visible seeds 1..=n ──▶ 200 reference seeds ──▶ salted seeds (`grade` only)
//!   must pass               must pass               fail only an answer tuned to the other two
//! ```
//!
//! Any finite sample passes a rarely failing answer by chance, so a strict test on salted seeds
//! would make the salt decide such a grade, however many seeds it used. The strict tests therefore
//! use fixed seeds. Salted seeds overturn a pass only if an unmet claim also behaves differently on
//! them than on the reference seeds, by a margin that sampling error cannot explain.
//!
//! Limits: an answer that fails in one seed of a thousand usually passes, under every salt.

use super::{
    load::Exercise,
    model::Part,
    trial::{RunEnvironment, seed_list},
    verify::{PartReport, Seeds, VerifyError, verify_in_stages},
};

/// The number of reference seeds.
pub const REFERENCE_SEED_COUNT: u64 = 200;

/// The fixed seeds that follow the visible ones. They equal the default salted seeds of `grade`, so
/// that grades from releases with the default salt stay valid.
pub(super) const REFERENCE_SEEDS: Seeds<'static> =
    Seeds::HeldOut { salt: "splitbrain", count: REFERENCE_SEED_COUNT };

/// ln(2 / p) for p = 10⁻⁹, the accepted probability that a claim differs by chance.
const LOG_ODDS: f64 = 21.42;

/// A set of seeds in the order of checking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Visible,
    Reference,
    Salted,
}

/// The number of seeds in which something occurred, out of a number of seeds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frequency {
    pub(super) count: u64,
    pub(super) seeds: u64,
}

impl Frequency {
    /// Returns whether the two frequencies differ by more than Hoeffding's two-sample bound.
    pub(super) fn differs_from(self, other: Self) -> bool {
        if self.seeds == 0 || other.seeds == 0 {
            return false;
        }
        let n = self.seeds as f64;
        let m = other.seeds as f64;
        let gap = self.count as f64 / n - other.count as f64 / m;
        2.0 * gap * gap > LOG_ODDS * (1.0 / n + 1.0 / m)
    }
}

/// Returns the number of runs in which [`assess`] checks a correct answer without salted seeds.
pub(crate) fn run_count(part: Part<'_>) -> u64 {
    let part = match part {
        Part::Answers(part) => return part.questions.len() as u64,
        Part::Scenario(part) => part,
    };
    let runs = |limit: Option<usize>| {
        let limit = limit.map_or(u64::MAX, |limit| limit as u64);
        part.seeds.min(limit) + REFERENCE_SEED_COUNT.min(limit)
    };
    let limits = part.perturb.iter().map(|it| it.stress_seeds.map(usize::from));
    runs(None) + limits.map(runs).sum::<u64>()
}

/// Checks the student's `text` for one part with the visible, reference and `salted` seeds.
///
/// # Errors
/// Fails if the exercise definition is invalid or the check is interrupted.
pub(crate) fn assess(
    env: &RunEnvironment<'_>,
    exercise: &Exercise,
    part: Part<'_>,
    text: &str,
    salted: Option<Seeds<'_>>,
) -> Result<PartReport, VerifyError> {
    let seeds = |stage| {
        let seeds = match stage {
            Stage::Visible => Some(Seeds::Visible),
            Stage::Reference => Some(REFERENCE_SEEDS),
            Stage::Salted => salted.filter(|salted| *salted != REFERENCE_SEEDS),
        };
        seeds.map_or_else(Vec::new, |seeds| seed_list(exercise, part, seeds))
    };
    verify_in_stages(env, exercise, part, text, &seeds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        scenario::registry::Registry,
        search::sweep::SequentialExecutor,
        teaching::course::{
            load::{Course, built_in},
            verify::PartOutcome,
        },
    };

    #[test]
    fn only_a_large_gap_between_large_samples_is_a_difference() {
        let never = Frequency { count: 0, seeds: 200 };
        let differs = |count, seeds| Frequency { count, seeds }.differs_from(never);
        assert!(differs(66, 200) && differs(50, 50));
        assert!(!differs(65, 200) && !differs(5, 5) && !differs(0, 0));
    }

    #[test]
    #[ignore = "slow"]
    fn salted_seeds_fail_an_answer_that_is_tuned_to_the_public_seeds() {
        let mut course = Course::read(&built_in()).expect("the course is valid");
        let exercise = &mut course.exercises[1];
        exercise.file.scenarios[0].perturb.clear();
        let part = exercise.file.parts().next().expect("the exercise has a part");
        let registry = Registry::built_in();
        let catch = |run: &mut dyn FnMut()| -> Result<(), String> {
            run();
            Ok(())
        };
        let env =
            RunEnvironment { registry: &registry, workers: &SequentialExecutor, catch: &catch };
        let check = |public: &[u64], salted: &[u64]| {
            let seeds = |stage| if stage == Stage::Salted { salted } else { public }.to_vec();
            verify_in_stages(&env, exercise, part, exercise.start(part.file()), &seeds)
                .expect("the exercise is valid")
        };
        // The starter file blocks, as required, in about one seed of ten.
        let (lucky, unlucky): (Vec<u64>, Vec<u64>) =
            (1..=300).partition(|seed| check(&[*seed], &[]).outcome == PartOutcome::Passed);
        let tuned = check(&lucky, &unlucky);
        assert_eq!(tuned.outcome, PartOutcome::Failed);
        assert_eq!(tuned.first_broken().and_then(|(result, _)| result.seed), Some(unlucky[0]));
        let one_miss = [&lucky[..], &unlucky[..1]].concat();
        assert_eq!(check(&lucky, &one_miss).outcome, PartOutcome::Passed);
    }
}

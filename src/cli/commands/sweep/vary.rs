//! Expands `--vary path=a,b` options into a grid of overrides.
//!
//! ```text
//!   --vary network.loss=0%,5%  --vary protocol.presume=Abort,Commit
//!     ──▶ (0%, Abort) (0%, Commit) (5%, Abort) (5%, Commit)
//! ```
//!
//! Each variant is applied exactly like `--set`, so `run` with `--set` reproduces its seeds. Commas
//! inside brackets or quotes belong to the value.

use std::fmt;

/// A setting's path and its new value.
pub(crate) type Override = (String, String);

/// The maximum number of variants per scenario.
const VARIANTS_MAX: usize = 1_000;

/// One `--vary` option: a setting's path and the values to try.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VaryAxis {
    path: String,
    values: Vec<String>,
}

impl fmt::Display for VaryAxis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.path, self.values.join(","))
    }
}

/// Parses `path=a,b`.
pub(crate) fn parse_axis(text: &str) -> Result<VaryAxis, String> {
    let invalid = || "write it as PATH=VALUE,VALUE, such as network.loss=0%,5%".to_owned();
    let (path, values) = text.split_once('=').ok_or_else(invalid)?;
    let values = split(values);
    if path.is_empty() || values.iter().any(|value| value.trim().is_empty()) {
        return Err(invalid());
    }
    Ok(VaryAxis { path: path.to_owned(), values })
}

/// Splits at commas outside brackets and quotes.
fn split(text: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut depth = 0_u32;
    let mut quoted = false;
    for c in text.chars() {
        match c {
            '"' => quoted = !quoted,
            '(' | '[' | '{' if !quoted => depth += 1,
            ')' | ']' | '}' if !quoted => depth = depth.saturating_sub(1),
            ',' if !quoted && depth == 0 => {
                parts.push(String::new());
                continue;
            }
            _ => {}
        }
        parts.last_mut().expect("parts is never empty").push(c);
    }
    parts
}

/// Returns all combinations, with the last axis changing fastest. Without axes, returns one empty
/// combination.
pub(crate) fn grid(axes: &[VaryAxis], sets: &[Override]) -> Result<Vec<Vec<Override>>, String> {
    for (index, VaryAxis { path, .. }) in axes.iter().enumerate() {
        if axes[..index].iter().any(|other| other.path == *path) {
            return Err(format!("--vary {path} is given twice: list all values at once"));
        }
        if sets.iter().any(|(other, _)| other == path) {
            return Err(format!("{path} is given to both --set and --vary: remove one"));
        }
    }
    let count = axes.iter().try_fold(1_usize, |count, vary| count.checked_mul(vary.values.len()));
    if count.is_none_or(|count| VARIANTS_MAX < count) {
        return Err(format!("the grid has more than {VARIANTS_MAX} variants"));
    }
    let mut grid = vec![Vec::new()];
    for VaryAxis { path, values } in axes {
        let with = |sets: &Vec<Override>, value: &String| {
            let mut sets = sets.clone();
            sets.push((path.clone(), value.clone()));
            sets
        };
        grid = grid.iter().flat_map(|sets| values.iter().map(move |v| with(sets, v))).collect();
    }
    Ok(grid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commas_in_brackets_and_quotes_belong_to_the_value() {
        let read = parse_axis(r#"a.b=Crash(x, y),[1,2],"p,q",z"#).expect("the axis is valid");
        assert_eq!(read.values, ["Crash(x, y)", "[1,2]", r#""p,q""#, "z"]);
        for invalid in ["a", "=1", "a=", "a=1,,2"] {
            assert!(parse_axis(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_grid_has_every_combination_once() {
        let axes = [parse_axis("a=1,2"), parse_axis("b=x,y,z")]
            .map(|read| read.expect("the axis is valid"));
        let grid = grid(&axes, &[]).expect("the grid is within the size limit");
        let values =
            |sets: &Vec<Override>| sets.iter().map(|set| set.1.clone()).collect::<String>();
        let all: Vec<String> = grid.iter().map(values).collect();
        assert_eq!(all, ["1x", "1y", "1z", "2x", "2y", "2z"]);
    }

    #[test]
    fn a_path_that_is_varied_twice_or_also_set_is_rejected() {
        let one = parse_axis("a=1,2").expect("the axis is valid");
        assert!(grid(&[one.clone(), one.clone()], &[]).is_err());
        assert!(grid(&[one], &[("a".to_owned(), "3".to_owned())]).is_err());
    }
}

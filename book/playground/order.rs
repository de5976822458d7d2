//! Orders the functions of a module so that each resembles those just before it.
//!
//! ```text
//!   placed   … f g h │ next: the function with the largest share of its substrings in the window
//!            └window┘
//! ```
//!
//! gzip refers back only 32 KB, so it compresses similar functions only if they are neighbours.

use std::collections::VecDeque;

const SUBSTRING_BYTES: usize = 6;
/// A substring of more functions is in almost every window.
const OWNERS_MAX: usize = 300;
/// This leaves room for the next function within gzip's window.
const WINDOW_BYTES: usize = 24_000;
/// Is added to each function's number of substrings, so that a tiny one does not win by chance.
const SMOOTHING: usize = 20;

/// Returns the functions that contain each substring, for those that several functions share.
fn owners_of_substrings(bodies: &[&[u8]]) -> Vec<Vec<usize>> {
    let mut occurrences = Vec::new();
    for (function, body) in bodies.iter().enumerate() {
        for bytes in body.windows(SUBSTRING_BYTES) {
            let substring = bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
            occurrences.push((substring, function));
        }
    }
    occurrences.sort_unstable();
    occurrences.dedup();
    let groups = occurrences.chunk_by(|one, other| one.0 == other.0);
    let shared = groups.filter(|group| (2..=OWNERS_MAX).contains(&group.len()));
    shared.map(|group| group.iter().map(|(_, function)| *function).collect()).collect()
}

/// The last functions that were placed.
struct Window {
    owners: Vec<Vec<usize>>,
    /// The shared substrings of each function, as indexes into `owners`.
    substrings: Vec<Vec<usize>>,
    /// For each substring, the number of functions in the window that have it.
    counts: Vec<usize>,
    /// For each function, the number of its substrings that are in the window.
    matches: Vec<usize>,
}

impl Window {
    fn new(bodies: &[&[u8]]) -> Self {
        let owners = owners_of_substrings(bodies);
        let mut substrings = vec![Vec::new(); bodies.len()];
        for (substring, functions) in owners.iter().enumerate() {
            functions.iter().for_each(|function| substrings[*function].push(substring));
        }
        Self { counts: vec![0; owners.len()], matches: vec![0; bodies.len()], owners, substrings }
    }

    fn add(&mut self, function: usize) {
        for &substring in &self.substrings[function] {
            self.counts[substring] += 1;
            if self.counts[substring] == 1 {
                self.owners[substring].iter().for_each(|owner| self.matches[*owner] += 1);
            }
        }
    }

    fn remove(&mut self, function: usize) {
        for &substring in &self.substrings[function] {
            self.counts[substring] -= 1;
            if self.counts[substring] == 0 {
                self.owners[substring].iter().for_each(|owner| self.matches[*owner] -= 1);
            }
        }
    }

    /// Returns the share of a function's substrings that are in the window, in millionths.
    fn share(&self, function: usize) -> usize {
        1_000_000 * self.matches[function] / (self.substrings[function].len() + SMOOTHING)
    }
}

/// Returns the position of each function in the new order.
pub(crate) fn positions(bodies: &[&[u8]]) -> Vec<usize> {
    let mut window = Window::new(bodies);
    let mut recent = VecDeque::new();
    let mut recent_bytes = 0;
    let mut remaining: Vec<usize> = (0..bodies.len()).collect();
    let mut positions = vec![0; bodies.len()];
    for position in 0..bodies.len() {
        let best = (0..remaining.len()).max_by_key(|index| window.share(remaining[*index]));
        let function = remaining.remove(best.expect("a function remains"));
        positions[function] = position;

        window.add(function);
        recent.push_back(function);
        recent_bytes += bodies[function].len();
        while WINDOW_BYTES < recent_bytes && 1 < recent.len() {
            let oldest = recent.pop_front().expect("the window has functions");
            recent_bytes -= bodies[oldest].len();
            window.remove(oldest);
        }
    }
    positions
}

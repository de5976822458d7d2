//! Error recovery: finds all errors in a value by skipping or replacing each invalid part and
//! retrying.
//!
//! ```text
//! read ───▶ error ───▶ diagnostic
//!   ▲                     │
//!   └── repairs ◀─────────┘     until the read succeeds or no repair is possible
//! ```
//!
//! serde stops at the first error, so the value is read repeatedly with one more substitution
//! (`Repair`) each time: an unknown field is skipped, and an invalid or missing value is replaced
//! by a placeholder. Collecting errors inside the types would need support from every type.
//!
//! Limits: an unrecoverable error hides later ones until the user fixes it.

use crate::base::table::{Set, Table};

use super::{
    super::{diagnostic::Diagnostic, source::SyntaxNode},
    error::{Cause, DecodeError, PlaceholderKey, RecoveryAction},
    placeholder::{Placeholder, has_sample},
    reader::Reader,
};

/// Maximum number of reads per value. Further errors are not reported.
const READS_MAX: usize = 200;

/// Deserializes a value once and stores it. This closure is the only type-specific code.
pub(super) type ReadFn<'r> = dyn FnMut(Reader<'_>) -> Result<(), DecodeError> + 'r;

/// Reads a value and returns all errors found. The error list is empty if the failure cannot be
/// attributed to the input.
pub(super) fn read_with_recovery(
    text: &str,
    root: &SyntaxNode,
    read: &mut ReadFn<'_>,
) -> Result<(), Vec<Diagnostic>> {
    let (recovery, _) = ErrorRecovery::run(text, root, read);
    if recovery.reads == 0 { Ok(()) } else { Err(recovery.errors.diagnostics) }
}

/// Reads `root`, which must be `()`, using placeholders for required fields. Returns their names,
/// or `None` if the read fails.
pub(super) fn read_empty(root: &SyntaxNode, read: &mut ReadFn<'_>) -> Option<Vec<&'static str>> {
    let (recovery, was_read) = ErrorRecovery::run("()", root, read);
    let fields = recovery.repairs.placeholder_fields(root.span.start);
    was_read.then(|| fields.into_iter().map(|(name, _)| name).collect())
}

/// The state of error recovery: the substitutions and errors accumulated over repeated reads.
#[derive(Default)]
struct ErrorRecovery {
    repairs: RecoveryActions,
    errors: CollectedErrors,
    reads: usize,
}

impl ErrorRecovery {
    /// Retries until the read succeeds or hits an unrecoverable error. Also returns whether it
    /// succeeded.
    fn run(text: &str, root: &SyntaxNode, read: &mut ReadFn<'_>) -> (Self, bool) {
        let mut recovery = Self::default();
        loop {
            match read(Reader::new(text, root, &recovery.repairs)) {
                Ok(()) => return (recovery, true),
                Err(error) => {
                    if !recovery.record_error(error) {
                        return (recovery, false);
                    }
                }
            }
        }
    }

    /// Records an error and returns whether a retry can make progress.
    fn record_error(&mut self, error: DecodeError) -> bool {
        let repair = error.repair();
        self.errors.add(error);
        self.reads += 1;
        self.reads < READS_MAX && repair.is_some_and(|repair| self.repairs.add(repair))
    }
}

/// The errors found so far. All missing fields of one value are merged into one diagnostic.
#[derive(Default)]
struct CollectedErrors {
    diagnostics: Vec<Diagnostic>,
    missing: Table<usize, (usize, Vec<&'static str>)>,
}

impl CollectedErrors {
    fn add(&mut self, error: DecodeError) {
        if let (Cause::MissingField { field }, Some(location)) = (&*error.cause, &error.location) {
            let next = (self.diagnostics.len(), Vec::new());
            let (at, fields) = self.missing.or_insert_with(location.start, || next);
            fields.push(field);
            let all = location.missing_fields(fields);
            match self.diagnostics.get_mut(*at) {
                Some(one) => *one = all,
                None => self.diagnostics.push(all),
            }
        } else if let Some(diagnostic) = error.into_diagnostic()
            && !self.diagnostics.contains(&diagnostic)
        {
            self.diagnostics.push(diagnostic);
        }
    }
}

/// The substitutions applied to the input to get past known errors.
#[derive(Default)]
pub(super) struct RecoveryActions {
    /// The start offsets of the fields to skip.
    pub(super) skipped: Set<usize>,
    /// The placeholders, each with the index of its current sample string.
    placeholders: Table<PlaceholderKey, usize>,
}

impl RecoveryActions {
    /// Adds an error-recovery substitution and returns whether a retry can make progress.
    fn add(&mut self, repair: RecoveryAction) -> bool {
        match repair {
            RecoveryAction::Skip(start) => self.skipped.insert(start),
            RecoveryAction::Placeholder(key) => self.placeholders.insert(key, 0).is_none(),
            RecoveryAction::NextSample(key) => {
                self.placeholders.get_mut(&key).is_some_and(|sample| {
                    *sample += 1;
                    has_sample(*sample)
                })
            }
        }
    }

    pub(super) fn placeholder(&self, key: PlaceholderKey) -> Option<Placeholder> {
        self.placeholders.get(&key).map(|sample| Placeholder::new(key, *sample))
    }

    /// Returns the placeholders for the missing fields of the value at offset `start`.
    pub(super) fn placeholder_fields(&self, start: usize) -> Vec<(&'static str, Placeholder)> {
        let of_value = self.placeholders.range((start, "")..(start + 1, ""));
        let fields = of_value.filter(|((_, name), _)| !name.is_empty());
        fields.map(|(&key, &sample)| (key.1, Placeholder::new(key, sample))).collect()
    }
}

//! Reads the timestamps of one log, and infers the unit of its bare numbers from all of them.
//!
//! ```text
//!   a date · "1.5s" · `start_ms` · --time-unit     exact
//!   integers in `time`                             nanoseconds, as Jepsen and exports write them
//!   numbers that are all Unix times                the unit that puts each in 2014 to 2039
//!   other numbers                                  assumed: enough for an order, not for a duration
//! ```
//!
//! A single number does not reveal its unit: 2,000,000,000 is both two seconds and a day in 2033.

use super::{
    Field, ReadOptions,
    time::{Reading, TimeParser, UNITS, scale, unit_of_field},
};
use crate::base::time::Time;
use std::ops::Range;

const SECOND: u64 = 1_000_000_000;
/// The Unix times, in seconds, that a bare number is taken for.
const UNIX_SECONDS: Range<u64> = 1_400_000_000..2_200_000_000;

/// A timestamp whose unit may depend on the rest of its log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stamp {
    whole: u64,
    billionths: u32,
    is_bare: bool,
}

/// The timestamps seen in one log.
#[derive(Debug, Default)]
pub(crate) struct Clock {
    parser: TimeParser,
    stated_unit: Option<u64>,
    has_exact: bool,
    /// Whether a bare number has a fraction.
    has_fraction: bool,
    /// Whether a bare number is in another field than `time`.
    has_other_field: bool,
    /// For each of [`UNITS`], and last for none, whether a bare number is a Unix time in it.
    unix_units: [bool; UNITS.len() + 1],
    bare_max: u64,
}

fn unix_unit(whole: u64) -> Option<usize> {
    const PER_SECOND: [u64; 4] = [1, 1_000, 1_000_000, SECOND];
    let fits = |per: &u64| (UNIX_SECONDS.start * per..UNIX_SECONDS.end * per).contains(&whole);
    PER_SECOND.iter().position(fits)
}

impl Clock {
    pub(crate) fn new(options: &ReadOptions) -> Self {
        Self { stated_unit: options.time_unit, ..Self::default() }
    }

    /// Parses a timestamp.
    ///
    /// # Errors
    /// Returns a message with the value, its field and the fix.
    pub(crate) fn read(&mut self, field: &Field<'_>) -> Result<Stamp, String> {
        let Field { name, value, .. } = *field;
        let explain = |problem| format!("the time {value:.60} in `{name}` {problem}");
        let is_native = name == "time";
        let unit = self.stated_unit.or_else(|| if is_native { None } else { unit_of_field(name) });
        let time = match (self.parser.read(&value.unquoted()).map_err(explain)?, unit) {
            (Reading::Exact(time), _) => time,
            (Reading::Bare(whole, billionths), Some(unit)) => {
                scale(whole, billionths, unit).map_err(explain)?
            }
            (Reading::Bare(whole, billionths), None) => {
                self.has_fraction |= billionths > 0;
                self.has_other_field |= !is_native;
                self.unix_units[unix_unit(whole).unwrap_or(UNITS.len())] = true;
                self.bare_max = self.bare_max.max(whole);
                return Ok(Stamp { whole, billionths, is_bare: true });
            }
        };
        self.has_exact = true;
        Ok(Stamp { whole: time.as_nanos(), billionths: 0, is_bare: false })
    }

    fn are_all_unix(&self) -> bool {
        !self.unix_units[UNITS.len()]
    }

    /// Returns the unit of all bare numbers, or `None` if each is a Unix time.
    fn common_unit(&self) -> Option<u64> {
        let has_several = self.unix_units.iter().filter(|is_seen| **is_seen).count() > 1;
        if self.are_all_unix()
            && (self.has_fraction || self.has_other_field || self.has_exact || has_several)
        {
            return None;
        }
        let mut units = UNITS.iter().map(|(_, nanos)| *nanos);
        let fitting = units.find(|unit| self.has_fraction && self.bare_max < u64::MAX / 2 / unit);
        Some(fitting.unwrap_or(1))
    }

    /// Converts a timestamp, after all timestamps of the log were read.
    pub(crate) fn resolve(&self, stamp: Stamp) -> Time {
        let Stamp { whole, billionths, is_bare } = stamp;
        let unix = || unix_unit(whole).map_or(1, |unit| UNITS[unit].1);
        let unit = if is_bare { self.common_unit().unwrap_or_else(unix) } else { 1 };
        scale(whole, billionths, unit).unwrap_or(Time::from_nanos(whole))
    }

    /// Checks that the times can be compared and, if `needs_unit`, subtracted.
    ///
    /// # Errors
    /// Returns a message that asks for the unit.
    pub(crate) fn check(&self, needs_unit: bool) -> Result<(), String> {
        let may_be_unix = self.are_all_unix() && self.unix_units[..3].contains(&true);
        let is_assumed = self.has_fraction || self.has_other_field || may_be_unix;
        let problem = match self.common_unit() {
            Some(_) if self.has_exact => {
                "some times have a unit or are dates, and others have none"
            }
            Some(_) if needs_unit && is_assumed => "a duration needs the unit of the times",
            _ => return Ok(()),
        };
        Err(format!("{problem}: add --time-unit s, ms, us or ns"))
    }

    /// Returns a warning if only some dates had a zone.
    pub(crate) fn warning(&self) -> Option<String> {
        self.parser.warning()
    }
}

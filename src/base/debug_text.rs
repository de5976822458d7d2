//! Support for the `Debug` text that timelines and node snapshots are made from.
//!
//! ```text
//!   value ──marked──▶ Debug text with marks ──engine::observe::readable──▶ text for people
//! ```
//!
//! `Debug` has no access to a run's node names, and its output cannot tell node `n1` from a user's
//! value `n1`. During [`marked`], node ids and users' text therefore print with marks, and times
//! print in seconds. Elsewhere their `Debug` output has no marks, because settings are printed with it.

use super::time::Time;
use std::{
    cell::{Cell, RefCell},
    fmt::Debug,
};

/// Precedes a node's index. The marks are private-use characters, which string literals escape.
pub(crate) const NODE_MARK: char = '\u{e000}';
/// Encloses a user's text, which must not be rewritten.
pub(crate) const VERBATIM_MARK: char = '\u{e001}';

thread_local! {
    static IS_MARKING: Cell<bool> = const { Cell::new(false) };
    static POSITION_NAMES: RefCell<Vec<PositionNames>> = const { RefCell::new(Vec::new()) };
}

/// The names that `debug_text!` binds to the fields of a tuple variant, which `Serialize` lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct PositionNames {
    /// The name of the variant or tuple struct.
    pub(crate) variant: &'static str,
    pub(crate) names: &'static [&'static str],
}

/// Notes the field names of a variant, if it is being formatted by [`marked`]. `path` has the type's
/// name and then any variant's.
pub(crate) fn note_position_names(path: &[&'static str], names: &'static [&'static str]) {
    if let Some(&variant) = path.last().filter(|_| is_marking() && !names.is_empty()) {
        POSITION_NAMES.with_borrow_mut(|known| {
            let new = PositionNames { variant, names };
            if !known.contains(&new) {
                known.push(new);
            }
        });
    }
}

/// Returns the names of the tuple variants in the value that [`marked`] formatted last.
pub(crate) fn take_position_names() -> Vec<PositionNames> {
    POSITION_NAMES.take()
}

/// Returns whether the caller is being formatted by [`marked`].
pub(crate) fn is_marking() -> bool {
    IS_MARKING.get()
}

/// Formats a value with marks.
#[cold]
pub(crate) fn marked(value: &dyn Debug) -> String {
    POSITION_NAMES.with_borrow_mut(Vec::clear);
    with_marks(|| format!("{value:?}"))
}

/// Calls `work`, in which values are formatted with marks.
pub(crate) fn with_marks<T>(work: impl FnOnce() -> T) -> T {
    /// Restores the flag even if a protocol's `Debug` panics.
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            IS_MARKING.set(self.0);
        }
    }
    let _restore = Restore(IS_MARKING.replace(true));
    work()
}

/// Returns a user's text, with marks if the caller is being formatted by [`marked`].
pub(crate) fn verbatim(text: &str) -> String {
    if !is_marking() {
        return text.to_owned();
    }
    format!("{VERBATIM_MARK}{}{VERBATIM_MARK}", text.replace(VERBATIM_MARK, ""))
}

/// Formats a number with a second number above its `low_bits` as `high.low`, or as `low` if the high
/// part is zero.
pub(crate) fn unpacked(number: u64, low_bits: u32) -> String {
    match (number >> low_bits, number & ((1 << low_bits) - 1)) {
        (0, low) => low.to_string(),
        (high, low) => format!("{high}.{low}"),
    }
}

/// Formats a number that a setting makes either a counter or a timestamp in nanoseconds. No counter
/// of a recorded run reaches a million.
pub(crate) fn time_or_count(number: u64) -> String {
    match number {
        ..1_000_000 => number.to_string(),
        _ => Time::from_nanos(number).as_seconds_text(6).to_string(),
    }
}

/// Formats a list, given the text of each item.
pub(crate) fn listed<T>(items: &[T], text: impl Fn(&T) -> String) -> String {
    let mut list = String::from("[");
    for (index, item) in items.iter().enumerate() {
        list.push_str(if index == 0 { "" } else { ", " });
        list.push_str(&text(item));
    }
    list + "]"
}

/// Formats a map, given the text of each entry.
pub(crate) fn mapped<T>(entries: impl Iterator<Item = T>, text: impl Fn(T) -> String) -> String {
    format!("{{{}}}", entries.map(text).collect::<Vec<_>>().join(", "))
}

/// Formats rows as `[key 1: row, …]`.
pub(crate) fn keyed<T: Debug>(rows: &[(u32, T)]) -> String {
    listed(rows, |(key, row)| format!("key {key}: {row:?}"))
}

/// Implements `Debug` with one format string per variant, to label and unpack its fields.
///
/// A message, record or timer starts with its variant's name, which scenarios cite. A message shows
/// every field, because an explored path is matched to a timed run by the text of its messages. The
/// bindings of a tuple variant name its fields in a recording, so call them `key`, `saga` and so on.
macro_rules! debug_text {
    ($name:ident $(<$($param:ident $(: $bound:ident)?),+>)? {
        $(Self $(::$variant:ident)? $(($($position:pat),*))? $({$($field:tt)*})?
            => $text:literal $(, $argument:expr)*;)+
    }) => {
        impl $(<$($param: std::fmt::Debug $(+ $bound)?),+>)? std::fmt::Debug
            for $name $(<$($param),+>)?
        {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                #[allow(unused_imports, reason = "only some format arguments need them")]
                use $crate::base::debug_text::{keyed, listed, time_or_count, unpacked};
                match self {
                    $(Self $(::$variant)? $(($($position),*))? $({$($field)*})? => {
                        $crate::base::debug_text::note_position_names(
                            &[stringify!($name) $(, stringify!($variant))?],
                            &[$($(stringify!($position)),*)?],
                        );
                        write!(f, $text $(, $argument)*)
                    })+
                }
            }
        }
    };
}
pub(crate) use debug_text;

/// Implements `Debug` as it would be derived, except that `field => text` replaces a field's value.
macro_rules! debug_state {
    ($name:ident $(<$param:ident>)? { $($field:ident $(=> $text:expr)?,)+ }) => {
        impl $(<$param: std::fmt::Debug>)? std::fmt::Debug for $name $(<$param>)? {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                #[allow(unused_imports, reason = "only some fields need them")]
                use $crate::base::debug_text::{mapped, unpacked};
                let Self { $($field),+ } = self;
                f.debug_struct(stringify!($name))
                    $(.field(stringify!($field), debug_state!(@value $field $($text)?)))+
                    .finish()
            }
        }
    };
    (@value $field:ident) => { $field };
    (@value $field:ident $text:expr) => { &format_args!("{}", $text) };
}
pub(crate) use debug_state;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::NodeId;

    #[test]
    fn a_packed_number_shows_both_parts() {
        assert_eq!(unpacked(1 << 32 | 7, 32), "1.7");
        assert_eq!(unpacked(7, 32), "7");
    }

    #[test]
    fn marks_appear_only_in_marked_text() {
        assert_eq!(marked(&NodeId(2)), format!("{NODE_MARK}2"));
        assert_eq!(format!("{:?}", NodeId(2)), "n2");
    }
}

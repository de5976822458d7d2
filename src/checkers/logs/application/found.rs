//! Collects the values of a record that may be its time or its name, or that rules read.
//!
//! ```text
//!   record ──layout──▶ times · names · slots, and the keys that occur twice
//! ```

use super::{
    layout::{Layout, Purpose},
    repeats::Repeat,
    survey::Survey,
};
use crate::checkers::logs::records::{Raw, Record};
use smallvec::{SmallVec, smallvec};

/// Values of a line, each with the index of its candidate field.
pub(crate) type Candidates<T> = SmallVec<[(usize, T); 3]>;

/// The values of a record that matter.
#[derive(Clone)]
pub(crate) struct Found<'r> {
    pub(crate) times: Candidates<Raw<'r>>,
    pub(crate) names: Candidates<Raw<'r>>,
    /// For each slot, the rank of the field that filled it and its value.
    pub(crate) slots: SmallVec<[Option<(usize, Raw<'r>)>; 10]>,
}

impl<'r> Found<'r> {
    /// Takes the first value of each key, and returns the others that differ from it. `path` is a
    /// reusable buffer.
    pub(crate) fn of(
        record: &Record<'r>,
        layout: &Layout,
        survey: &mut Survey,
        path: &mut String,
    ) -> Result<(Self, Vec<Repeat<'r>>), String> {
        let slots = smallvec![None; layout.slot_count];
        let mut found = Self { times: SmallVec::new(), names: SmallVec::new(), slots };
        let mut repeats = Vec::new();
        let scanned = record.visit_scalars(path, &mut |path, value| {
            for purpose in layout.purposes(path).filter(|_| !value.is_null()) {
                let spelling = match purpose {
                    Purpose::Slot { .. } => None,
                    _ if value.text == "\"\"" => continue,
                    Purpose::Time(field) => Some(&mut survey.times[field].spelling),
                    Purpose::Name(field) => Some(&mut survey.names[field].spelling),
                };
                if let Some(spelling) = spelling.filter(|spelling| spelling.is_empty()) {
                    spelling.push_str(path);
                }
                match found.get(purpose) {
                    None => found.set(purpose, value),
                    Some(first) if first.contradicts(value) => {
                        repeats.push(Repeat { key: path.to_owned(), purpose, first, later: value });
                    }
                    Some(_) => {}
                }
            }
        });
        match scanned {
            Ok(()) => Ok((found, repeats)),
            Err(problem) => {
                Err(format!("this cannot be read: {problem}; correct it, or add --skip-invalid"))
            }
        }
    }

    pub(crate) fn get(&self, purpose: Purpose) -> Option<Raw<'r>> {
        let (values, wanted) = match purpose {
            Purpose::Time(field) => (&self.times[..], field),
            Purpose::Name(field) => (&self.names[..], field),
            Purpose::Slot { slot, rank } => (self.slots[slot].as_slice(), rank),
        };
        values.iter().find(|(field, _)| *field == wanted).map(|(_, value)| *value)
    }

    /// Sets a value, unless a field of a better rank has filled its slot.
    pub(crate) fn set(&mut self, purpose: Purpose, value: Raw<'r>) {
        let (values, field) = match purpose {
            Purpose::Time(field) => (&mut self.times, field),
            Purpose::Name(field) => (&mut self.names, field),
            Purpose::Slot { slot, rank } => {
                if self.slots[slot].is_none_or(|(known, _)| rank <= known) {
                    self.slots[slot] = Some((rank, value));
                }
                return;
            }
        };
        values.retain(|(known, _)| *known != field);
        values.insert(values.partition_point(|(known, _)| *known < field), (field, value));
    }
}

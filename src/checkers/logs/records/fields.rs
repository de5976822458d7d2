//! Finds the fields that play each role, under their usual names or those that the user chose.
//!
//! ```text
//!   --field key=meta.row     the chosen path, and no other
//!   "key"                    else the role's own name
//!   "object" · "Object"      else the first of its usual names that the record has
//! ```
//!
//! Names are compared without case, spaces, `_` and `-`. A time's name may end with its unit, as in
//! `start_ms`. A null value counts as absent. Names that fill no role are kept for a note, because
//! ignoring one can change a verdict.

use super::{Raw, ReadOptions, Record, time::split_unit, value::repeated_key_message};
use crate::base::text_interner::TextInterner;

/// The usual names of the time field, by priority. An export uses the first two.
pub(crate) const TIME_FIELDS: &[&str] = &[
    "@time_ns",
    "time_ns",
    "@timestamp",
    "timestamp",
    "time",
    "ts",
    "@t",
    "Timestamp",
    "timeUnixNano",
    "timestamp_ms",
    "time_ms",
    "asctime",
    "datetime",
    "date",
    "t",
];

/// The usual names of the field that names the node, by priority.
pub(crate) const NODE_FIELDS: &[&str] =
    &["node", "service", "service.name", "host", "hostname", "host.name", "pod"];

/// A part of an event, and the usual names of its field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Role {
    pub(crate) name: &'static str,
    synonyms: &'static [&'static str],
    is_time: bool,
}

impl Role {
    pub(crate) const fn new(name: &'static str, synonyms: &'static [&'static str]) -> Self {
        Self { name, synonyms, is_time: false }
    }

    /// Creates a role whose field name may end with a unit.
    pub(crate) const fn time(name: &'static str, synonyms: &'static [&'static str]) -> Self {
        Self { name, synonyms, is_time: true }
    }

    /// Returns the priority of a field name for this role. The lowest wins.
    fn rank(&self, name: &str) -> Option<u8> {
        let position = |name: &str| {
            let mut names = std::iter::once(&self.name).chain(self.synonyms);
            names.position(|known| is_same_name(known, name))
        };
        let stem =
            || split_unit(name).filter(|_| self.is_time).and_then(|(stem, _)| position(stem));
        if name == self.name { Some(0) } else { Some(position(name).or_else(stem)? as u8 + 1) }
    }
}

pub(super) fn is_same_name(a: &str, b: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes()
            .filter(|it| !matches!(it, b'_' | b'-' | b' '))
            .map(|it| it.to_ascii_lowercase())
    }
    letters(a).eq(letters(b))
}

/// The field of one record that plays a role.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Field<'r> {
    pub(crate) name: &'r str,
    pub(crate) value: Raw<'r>,
    rank: u8,
}

impl Field<'_> {
    /// Returns whether the field has the role's own name, or was chosen by the user.
    pub(crate) fn is_explicit(&self) -> bool {
        self.rank == 0
    }
}

#[derive(Clone, Copy, Debug)]
struct KnownName {
    /// The index of the role and the name's priority for it.
    role: Option<(u8, u8)>,
    /// The name that followed this one last time. Records mostly repeat the same names.
    next: u32,
    is_present: bool,
    is_used: bool,
}

/// Assigns the fields of records to `N` roles.
#[derive(Debug)]
pub(crate) struct FieldMap<'o, const N: usize> {
    roles: [Role; N],
    /// Each role that the user mapped, its path, and whether a record had that path.
    chosen: Vec<(usize, &'o str, bool)>,
    names: TextInterner,
    known: Vec<KnownName>,
    previous: u32,
    /// Whether the last record had a field whose name fits no role.
    pub(crate) has_unknown: bool,
    /// For each role, whether the last record had its field with the value null.
    is_null: [bool; N],
    /// For each role, the message if the last record gave its field two values.
    repeats: Vec<(usize, String)>,
}

impl<'o, const N: usize> FieldMap<'o, N> {
    pub(crate) fn new(roles: [Role; N], options: &'o ReadOptions) -> Self {
        let chosen =
            (0..N).filter_map(|role| Some((role, options.field(roles[role].name)?, false)));
        let names = TextInterner::default();
        let known = Vec::new();
        let mut map = Self {
            roles,
            chosen: chosen.collect(),
            names,
            known,
            previous: 0,
            has_unknown: false,
            is_null: [false; N],
            repeats: Vec::new(),
        };
        map.lookup("");
        map
    }

    /// Returns the field for each role.
    pub(crate) fn select<'r>(&mut self, record: &'r Record<'r>) -> [Option<Field<'r>>; N]
    where
        'o: 'r,
    {
        let mut fields = [None::<Field<'r>>; N];
        let mut ids = [0; N];
        (self.has_unknown, self.is_null) = (false, [false; N]);
        self.repeats.clear();
        for (name, value) in &record.fields {
            let expected = self.known[self.previous as usize].next;
            let id = if self.names.text(expected) == name { expected } else { self.lookup(name) };
            self.known[self.previous as usize].next = id;
            self.previous = id;
            self.has_unknown |= self.known[id as usize].role.is_none();
            if value.is_null() {
                if let Some((role, _)) = self.known[id as usize].role {
                    self.is_null[usize::from(role)] = true;
                }
                continue;
            }
            let known = &mut self.known[id as usize];
            known.is_present = true;
            let Some((role, rank)) = known.role else { continue };
            let role = usize::from(role);
            match fields[role] {
                Some(first) if ids[role] == id && first.value.contradicts(*value) => {
                    self.repeats.push((role, repeated_key_message(name, &first.value, value)));
                }
                Some(first) if first.rank <= rank => {}
                _ => {
                    self.repeats.retain(|(repeated, _)| *repeated != role);
                    (fields[role], ids[role]) = (Some(Field { name, value: *value, rank }), id);
                }
            }
        }
        for id in &ids {
            self.known[*id as usize].is_used = true;
        }
        for (role, path, is_found) in &mut self.chosen {
            let value = record.get(path);
            *is_found |= value.is_some();
            self.is_null[*role] = value.is_some_and(Raw::is_null);
            let value = value.filter(|value| !value.is_null());
            fields[*role] = value.map(|value| Field { name: path, value, rank: 0 });
            if let Some(first) = value
                && let Some(rival) = record.rival_of(path, first)
            {
                self.repeats.push((*role, repeated_key_message(path, &first, &rival)));
            }
        }
        fields
    }

    /// Rejects the last record if it gave the field of a role two values. A logger may add its own
    /// `time` to that of the application, so that yields only a warning.
    pub(crate) fn check_repeats(&self) -> Result<Option<String>, String> {
        match self.repeats.iter().find(|(role, _)| self.roles[*role].name != "time") {
            Some((_, message)) => Err(message.clone()),
            None => Ok(self.repeats.first().map(|(_, text)| format!("{text}; the first was used"))),
        }
    }

    fn lookup(&mut self, name: &str) -> u32 {
        let id = self.names.intern(name);
        if id as usize == self.known.len() {
            let is_chosen = self.chosen.iter().any(|(_, path, _)| {
                path.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
            });
            let is_free = |role: &usize| self.chosen.iter().all(|(chosen, ..)| chosen != role);
            let ranked = |role: usize| Some((role as u8, self.roles[role].rank(name)?));
            let role = (0..N).filter(is_free).filter_map(ranked).min_by_key(|(_, rank)| *rank);
            let role = role.filter(|_| !is_chosen);
            self.known.push(KnownName { role, next: 0, is_present: false, is_used: is_chosen });
        }
        id
    }

    /// Returns whether a record had a field name that fits no role.
    pub(crate) fn is_unknown(&mut self, name: &str) -> bool {
        let id = self.lookup(name);
        self.known[id as usize].role.is_none() && !self.known[id as usize].is_used
    }

    /// Returns the names of the fields that had a value but never played a role.
    pub(crate) fn ignored(&self) -> impl Iterator<Item = &str> {
        let ignored = (0..).zip(&self.known).filter(|(_, it)| it.is_present && !it.is_used);
        ignored.map(|(id, _)| self.names.text(id))
    }

    /// Returns whether the last record had an explicit null for `role`.
    pub(crate) fn is_null(&self, role: &str) -> bool {
        self.roles.iter().zip(self.is_null).any(|(it, is_null)| is_null && it.name == role)
    }

    /// Returns the usual names of `role` that had a value, and whether each ever played it.
    pub(crate) fn candidates(&self, role: &str) -> impl Iterator<Item = (&str, bool)> {
        let index = self.roles.iter().position(|it| it.name == role);
        let fits = move |it: &KnownName| it.role.is_some_and(|(own, _)| Some(own.into()) == index);
        let all = (0..).zip(&self.known).filter(move |(_, it)| it.is_present && fits(it));
        all.map(|(id, it)| (self.names.text(id), it.is_used))
    }

    /// Returns an error if the user chose a field that no record has.
    pub(crate) fn missing(&self) -> Option<String> {
        let (role, path, _) = self.chosen.iter().find(|(_, path, is)| !is && !path.is_empty())?;
        let names = (1..self.known.len() as u32).take(20).map(|id| self.names.text(id));
        let role = self.roles[*role].name;
        let names = names.collect::<Vec<_>>().join(", ");
        Some(format!("--field {role}={path}: no record has `{path}`; the fields are {names}"))
    }
}

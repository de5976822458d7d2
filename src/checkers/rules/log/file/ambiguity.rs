//! Reads the lines of a file that can be understood in two ways.
//!
//! ```text
//!   a repeated key ──▶ entries for both readings        a flag of logfmt ──▶ a doubt about an event
//! ```

use super::{super::Log, FileReader};
use crate::checkers::{
    logs::{
        application::{
            found::{Candidates, Found},
            repeats::{Choice, Reading, Repeat},
            unread::Position,
        },
        records::Record,
    },
    prelude::*,
};
use std::borrow::Cow;

/// The values of a record if its repeated keys have their last values.
pub(super) struct Rival<'r> {
    found: Found<'r>,
    /// Names the line and its first repeated key.
    place: String,
}

impl FileReader<'_> {
    /// Returns the values of a record and, if a repeated key leaves doubt, their rival with that key.
    pub(super) fn find<'r>(
        &mut self,
        record: &Record<'r>,
    ) -> Result<(Found<'r>, Option<Rival<'r>>), String> {
        let Log { layout, rules, repeats: repeated, .. } = &mut *self.log;
        let (mut found, repeats) = Found::of(record, layout, &mut self.survey, &mut self.path)?;
        let position = Position(self.name, record.line);
        let mut open = Vec::new();
        for mut repeat in repeats {
            repeat.first = found.get(repeat.purpose).unwrap_or(repeat.first);
            let Repeat { key, purpose, first, later } = &repeat;
            let place =
                || format!("{position} has `{key}` twice, as {first:.60} and as {later:.60}");
            let choice = repeat.choose(layout, &rules.events);
            let used = if matches!(choice, Choice::Later) { "second" } else { "first" };
            repeated.warning.get_or_insert_with(|| format!("{}; the {used} was used", place()));
            match choice {
                Choice::First => {}
                Choice::Later => found.set(*purpose, *later),
                Choice::Either => open.push((*purpose, *later, place())),
            }
        }
        let mut rival: Option<Rival<'r>> = None;
        for (purpose, value, place) in open {
            let rival = rival.get_or_insert_with(|| Rival { found: found.clone(), place });
            rival.found.set(purpose, value);
        }
        for found in rival.iter_mut().map(|rival| &mut rival.found).chain([&mut found]) {
            if found.names.len() > 1 {
                self.prefer_explicit_name(&mut found.names);
            }
        }
        Ok((found, rival))
    }

    /// Adds the rival reading of a line, whose first reading gave the last `count` entries.
    pub(super) fn add_rival(
        &mut self,
        record: &Record<'_>,
        Rival { found, place }: Rival<'_>,
        times: &[(usize, Time)],
        count: usize,
    ) -> Result<(), String> {
        let Log { layout, store, times: parser, .. } = &mut *self.log;
        let rival_time = |&(field, time): &(usize, Time)| {
            let value = found.times.iter().find(|(own, _)| *own == field);
            let unit = layout.time_fields[field].1;
            let parsed = value.and_then(|(_, value)| parser.parse(&value.unquoted(), unit).ok());
            (field, parsed.unwrap_or(time))
        };
        let times: Candidates<Time> = times.iter().map(rival_time).collect();
        let start = store.entries.len() - count;
        let end = store.entries.len();
        for (field, name) in &found.names {
            let name = name.unquoted();
            if let Some(event) =
                self.log.rules.events.iter().position(|known| *known == name.trim())
            {
                self.add_candidate(record, &found, &times, (*field, event))?;
            }
        }
        let Log { store, repeats, .. } = &mut *self.log;
        for (index, entry) in store.entries.iter_mut().enumerate().skip(start) {
            entry.reading = if index < end { Reading::First } else { Reading::Last };
            if !repeats.ambiguous.contains_key(&(entry.name as usize)) {
                repeats.ambiguous.insert(entry.name as usize, place.clone());
            }
        }
        Ok(())
    }

    /// Doubts the events that a line may be if its flags are the rest of a value without quotes.
    pub(super) fn doubt_flags(&mut self, record: &Record<'_>, names: &[(usize, Cow<'_, str>)]) {
        let Log { rules, unread, .. } = &mut *self.log;
        let flag_in =
            |text: &str| record.flags().find(|flag| text.rsplit(' ').next() == Some(flag));
        for selector in rules.rules.iter().flat_map(|rule| &rule.selectors) {
            let flag = match names.iter().any(|(_, name)| name == selector.name) {
                true => selector.phrases().find_map(flag_in),
                false => flag_in(selector.name),
            };
            if let Some(flag) = flag {
                unread.add_flag(selector.name_index, Position(self.name, record.line), flag);
            }
        }
    }
}

//! Entries of `Calls` that follow the calls of other entries.
//!
//! ```text
//!   k1  checkout #0 ──── checkout #1 ──── checkout #2 ──▶
//!           └─ after ─┐                       └─ after ─┐       `share` skips #1
//!   k2            cancel #0                         cancel #2
//! ```
//!
//! A follower has one client for each client that it follows, and a follow-up call has the index of
//! the earlier call. Its fields can therefore be drawn again instead of being stored.
//!
//! Limits: the delay counts from sending the earlier call, whatever its outcome.

use super::{CallStream, Calls, Generator};
use crate::base::text::suggestion::{Fix, Offer};
use crate::{
    base::{
        settings::{Described, Quantity, SettingsSchema},
        symbol::Symbol,
        text::source::SyntaxNode,
    },
    engine::clients::Spacing,
    protocols::workload::prelude::*,
};
use serde::{Deserialize, Deserializer, de::Error as _};

/// The settings that a follower takes from the calls that it follows.
const INHERITED: [&str; 7] =
    ["clients", "rate", "think", "repeats", "operations_max", "from", "until"];

/// An inclusive range of durations.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Delay {
    min: Duration,
    max: Duration,
}

impl Delay {
    pub(super) const fn spacing(self) -> Spacing {
        Spacing::FollowUp { min: self.min, max: self.max }
    }
}

impl Described for Delay {
    fn form() -> SettingsSchema {
        SettingsSchema::One(Quantity::Span)
    }
}

impl<'de> Deserialize<'de> for Delay {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let parse = |part: &str| {
            let parsed = part.parse::<Duration>();
            parsed.map_err(|error| D::Error::custom(format!("{}: {error}", error.code())))
        };
        let (min, max) = text.split_once("..").unwrap_or((&text, &text));
        Ok(Self { min: parse(min)?, max: parse(max)? })
    }
}

/// An entry's relations to other entries, and the values that depend on them.
#[derive(Clone, Debug, Default)]
pub(super) struct Links {
    /// The entries that this one follows, each with the offset of the clients that follow it.
    followed: Vec<(usize, u16)>,
    /// The entries that follow this one, each with the same offset.
    followers: Vec<(usize, u16)>,
    /// The number of clients. It saturates, far above the supported number.
    pub(super) clients: u16,
    /// The names of its own fields, and of those of the followed entries.
    pub(super) fields: Vec<Symbol>,
    /// The time before which all its calls are due.
    pub(super) until: Option<Duration>,
}

/// Validates `follows` and its settings, and returns the links of each entry.
pub(super) fn link(
    text: &str,
    entries: &[CallStream],
    nodes: &[SyntaxNode],
) -> Result<Vec<Links>, Vec<Diagnostic>> {
    let all = entries.iter().zip(nodes);
    let errors: Vec<_> = all.flat_map(|(entry, node)| errors(text, entries, entry, node)).collect();
    if !errors.is_empty() {
        return Err(errors);
    }
    let mut links: Vec<Option<Links>> = vec![None; entries.len()];
    // Without cycles, each round links at least one more entry.
    while links.iter().any(Option::is_none) {
        for index in 0..entries.len() {
            if links[index].is_none() {
                links[index] = links_of(&entries[index], entries, &links);
            }
        }
    }
    let mut links: Vec<Links> = links.into_iter().flatten().collect();
    for follower in 0..links.len() {
        for (followed, offset) in links[follower].followed.clone() {
            links[followed].followers.push((follower, offset));
        }
    }
    Ok(links)
}

/// Returns `None` if a followed entry is not linked yet.
fn links_of(entry: &CallStream, entries: &[CallStream], known: &[Option<Links>]) -> Option<Links> {
    let mut links = Links { fields: entry.fields.names().collect(), ..Links::default() };
    let Some(follows) = entry.follows else {
        return Some(Links { clients: entry.clients, until: entry.until, ..links });
    };
    let mut until = Some(Duration::ZERO);
    for (index, _) in entries.iter().enumerate().filter(|(_, other)| other.to == follows) {
        let followed = known[index].as_ref()?;
        links.followed.push((index, links.clients));
        links.clients = links.clients.saturating_add(followed.clients);
        for field in &followed.fields {
            if !links.fields.contains(field) {
                links.fields.push(*field);
            }
        }
        until = until.zip(followed.until).map(|(one, other)| one.max(other));
    }
    links.until = until.and_then(|until| until.checked_add(entry.after.unwrap_or_default().max));
    Some(links)
}

fn errors(
    text: &str,
    entries: &[CallStream],
    entry: &CallStream,
    node: &SyntaxNode,
) -> Vec<Diagnostic> {
    let error = |field: &str, message: String| {
        let span = node.field(text, field).map_or(node.anchor(), |value| value.span);
        Diagnostic::error(Code::BadSetting, span, message).label("here")
    };
    let is_written = |field: &&str| node.field(text, field).is_some();
    let Some(follows) = entry.follows else {
        let orphan = |field| {
            let help = format!("name the earlier operation in `follows`, or remove `{field}`");
            error(field, format!("`{field}` needs `follows`")).help(help)
        };
        return ["after", "share"].into_iter().filter(is_written).map(orphan).collect();
    };
    let inherited = |field| {
        let help = format!("remove `{field}`: the calls to `{follows}` determine these calls");
        error(field, format!("`{field}` cannot be combined with `follows`")).help(help)
    };
    let mut found: Vec<_> = INHERITED.into_iter().filter(is_written).map(inherited).collect();
    if entries.iter().all(|other| other.to != follows) {
        let others = entries.iter().filter(|it| it.to != entry.to).map(|it| it.to.as_str());
        let unknown = error("follows", format!("no entry of `Calls` calls `{follows}`"));
        found.push(unknown.suggest(follows.as_str(), "called operations", others));
    } else if leads_back(entries, follows, entry.to) {
        let (message, help) = if follows == entry.to {
            (format!("`{follows}` follows itself"), "to repeat calls, set `repeats` instead")
        } else {
            let message = format!("`{}` and `{follows}` follow each other in a cycle", entry.to);
            (message, "replace one `follows` of the cycle with a `rate`")
        };
        found.push(error("follows", message).help(help));
    }
    if let Some(Delay { min, max }) = entry.after.filter(|delay| delay.max < delay.min) {
        let empty = error("after", "the range of `after` is empty".to_owned());
        let swapped = Fix::write(empty.span, format!("\"{max}..{min}\"")).quoted();
        found.push(empty.offer(Offer::new("write ", [swapped])));
    }
    if entry.share == Some(Probability::NEVER) {
        let never = error("share", "`share` is 0%, so no call is made".to_owned());
        found.push(never.help("raise it, or remove the entry"));
    }
    for (name, _) in entry.fields.iter().filter(|(_, it)| matches!(it, Generator::Sequence)) {
        let message = format!("`Sequence` for `{name}` cannot be combined with `follows`");
        found.push(error("fields", message).help("write `Unique`"));
    }
    found
}

/// Returns whether `start` is the operation `target`, or follows it directly or indirectly.
fn leads_back(entries: &[CallStream], start: Symbol, target: Symbol) -> bool {
    let mut reached = vec![start];
    let mut next = 0;
    while let Some(&operation) = reached.get(next) {
        for follows in entries.iter().filter(|it| it.to == operation).filter_map(|it| it.follows) {
            if !reached.contains(&follows) {
                reached.push(follows);
            }
        }
        next += 1;
    }
    reached.contains(&target)
}

impl Calls {
    /// Returns the client whose calls this client follows.
    pub(super) fn followed_client(&self, client: ClientId) -> Option<ClientId> {
        let stream = self.stream(client);
        let own = client.0 - stream.first_client;
        let (entry, offset) = stream.links.followed.iter().rfind(|(_, offset)| *offset <= own)?;
        Some(ClientId(self.streams[*entry].first_client + own - offset))
    }

    /// Draws the clients that follow a call, each with its delay.
    pub(super) fn draw_follow_ups(&self, draw: &OperationRng<'_>) -> Vec<(ClientId, Duration)> {
        let stream = self.stream(draw.client());
        let own = draw.client().0 - stream.first_client;
        let follow_up = |&(entry, offset): &(usize, u16)| {
            let follower = &self.streams[entry];
            let client = ClientId(follower.first_client + offset + own);
            let mut draw = draw.of_client(client);
            let share = follower.settings.share.unwrap_or(Probability::ALWAYS);
            let Delay { min, max } = follower.settings.after.unwrap_or_default();
            let extra = draw.below("follow-up delay", (max - min).as_nanos().saturating_add(1));
            let delay = min + Duration::from_nanos(extra);
            share.happens(draw.draw_u64("follow-up share")).then_some((client, delay))
        };
        stream.links.followers.iter().filter_map(follow_up).collect()
    }
}

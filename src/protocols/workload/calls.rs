//! Calls: clients call a user's own operations by name, with generated fields.
//!
//! ```text
//!   Calls([
//!       (to: "shop.checkout", rate: "20/s", until: "5s", fields: {"order": Unique, "item": Between(1, 5)}),
//!       (to: "shop.status", think: "50ms", clients: 2, fields: {"order": Zipf(100)}),
//!       (to: "shop.cancel", follows: "shop.checkout", after: "0s..2s", share: "20%"),
//!   ])
//! ```
//!
//! Each entry has its own clients and pacing. Clients are numbered across the entries, in order.
//! `Calls([])` sends nothing, for a system that only timers drive.

mod followers;

use self::followers::{Delay, Links};
use super::pacing::{InQuietTail, OPERATIONS_BOUNDS, OPERATIONS_MAX, Pacing, open_loop};
use crate::{
    base::{
        draws::{DrawKey, below},
        fields::{NameMap, Scalar},
        ids::OpId,
        quantity::Rate,
        settings::Described as _,
        symbol::Symbol,
        text::source::{Span, SyntaxNode, SyntaxTree},
    },
    engine::{
        api::declarations::CallSignature,
        clients::{ClientRequest, NextTiming, RequestStream, RequestTarget, operation_id},
        events::{
            custom::{CustomType as _, CustomValue},
            request_kinds::RequestKind,
        },
    },
    protocols::workload::prelude::*,
    vocabulary::calls::Call,
};
use serde::Deserialize;
use std::sync::Arc;

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry =
    WorkloadEntry { name: "Calls", summary: "clients call your own operations by name", build };

/// The maximum number of fields of a call.
const FIELDS_MAX: usize = 32;
/// The maximum number of clients of all entries together.
const CLIENTS_MAX: usize = 4_000;

crate::settings! {
    /// A stream of calls to one operation.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) struct CallStream {
        /// The operation, such as `"shop.checkout"`.
        to: Symbol,
        /// The generator of each field of a call.
        #[serde(default)]
        fields: NameMap<Generator>,
        /// The number of clients.
        #[serde(default = "one")]
        clients: u16 => Bounds::from(1),
        /// The request rate of each client, for an open loop.
        #[serde(default)]
        rate: Option<Rate>,
        /// The delay between a response and the client's next request, for a closed loop.
        #[serde(default)]
        think: Option<Duration>,
        /// The probability that a call repeats the fields of the client's previous call, like a
        /// double click.
        #[serde(default = "never")]
        repeats: Probability,
        /// The number of calls per client. Unlimited by default.
        #[serde(default)]
        operations_max: Option<u64> => OPERATIONS_BOUNDS.at_least(1),
        /// The time at which the clients start.
        #[serde(default)]
        from: Duration,
        /// The time at which the clients stop calling.
        #[serde(default)]
        until: Option<Duration>,
        /// Whether clients that start before the quiet tail continue in it.
        #[serde(default)]
        in_quiet_tail: InQuietTail,
        /// The operation of another entry. Each call to it is followed by a call of this entry,
        /// which has the same fields plus its own `fields`.
        #[serde(default)]
        follows: Option<Symbol>,
        /// With `follows`, the time from sending the earlier call until sending this one: a duration
        /// or a finite range. Zero by default.
        #[serde(default)]
        after: Option<Delay>,
        /// With `follows`, the probability that a call is followed. 100% by default.
        #[serde(default)]
        share: Option<Probability>,
    }

    /// The source of a field's values.
    #[derive(Clone, Debug, Deserialize)]
    enum Generator {
        /// A positive integer that no other call of the workload has.
        Unique,
        /// 1, 2, 3 and so on, counted within this entry.
        Sequence,
        /// A random integer in this inclusive range.
        Between(i64, i64),
        /// A random one of these values.
        OneOf(Vec<Scalar>),
        /// Always this value.
        Is(Scalar),
        /// A random integer from 1 to this number, where `k` is `k` times rarer than 1.
        Zipf(u32),
        /// A uuid that no other call of the workload has.
        Uuid,
    }
}

fn one() -> u16 {
    1
}

fn never() -> Probability {
    Probability::NEVER
}

/// Returns a uuid as a text, which a shrunk scenario can list among its requests.
fn uuid_text(bits: u64) -> Scalar {
    Scalar::Text(Symbol::new(&Scalar::Uuid(bits).to_string()))
}

/// Draws `k` in `1..=max` with a probability proportional to `1/k`, by rejection sampling.
///
/// A candidate is uniform within a random octave `low..2·low`, so its weight is `1/low`. Accepting
/// it with probability `low/k` leaves `1/k`. At least a third of the candidates are accepted.
fn zipf(key: DrawKey, max: u32) -> u32 {
    let candidate = |attempt| {
        let low = 1 << below(key.word(attempt, 0), u64::from(max.ilog2()) + 1);
        let value = low + below(key.word(attempt, 1), low);
        let is_accepted = below(key.word(attempt, 2), value) < low;
        u32::try_from(value).ok().filter(|value| is_accepted && *value <= max)
    };
    (0..u32::MAX).find_map(candidate).expect("a candidate is accepted")
}

#[derive(Debug)]
struct PacedStream {
    settings: CallStream,
    pacing: Pacing,
    first_client: u16,
    links: Links,
    /// The position of `to` in the scenario.
    span: Span,
}

#[derive(Debug)]
struct Calls {
    streams: Vec<PacedStream>,
    clients: u16,
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    #[derive(Deserialize)]
    struct List(Vec<CallStream>);

    let List(list) = named.decode(text)?;
    let tree = SyntaxTree::parse_part(text, named.arguments).map_err(|error| vec![error])?;
    let nodes = tree.root.items().first().map_or(&[][..], SyntaxNode::items);
    let error =
        |span, reason: &str| Diagnostic::error(Code::BadSetting, span, reason).label("here");
    let links = followers::link(text, &list, nodes)?;
    let clients: usize = links.iter().map(|links| usize::from(links.clients)).sum();
    if clients > CLIENTS_MAX {
        let reason = format!(
            "`Calls` has {clients} clients, and at most {CLIENTS_MAX} are supported; raise `rate` instead"
        );
        return Err(vec![error(named.name_span, &reason)]);
    }
    let mut calls = Calls { streams: Vec::new(), clients: 0 };
    let mut errors = Vec::new();
    for ((settings, links), node) in list.into_iter().zip(links).zip(nodes) {
        let span_of = |field| node.field(text, field).map_or(node.anchor(), |value| value.span);
        errors.extend(settings.problems().iter().map(|(at, reason)| error(span_of(at), reason)));
        if links.fields.len() > FIELDS_MAX {
            let reason = format!("a call has at most {FIELDS_MAX} fields");
            errors.push(error(span_of("fields"), &reason));
        }
        match Pacing::of(settings.rate, settings.think) {
            Ok(pacing) => {
                let first_client = calls.clients;
                calls.clients += links.clients;
                calls.streams.push(PacedStream {
                    settings,
                    pacing,
                    first_client,
                    links,
                    span: span_of("to"),
                });
            }
            Err(reason) => errors.push(error(span_of("think"), reason)),
        }
    }
    if errors.is_empty() { Ok(Arc::new(calls)) } else { Err(errors) }
}

impl Generator {
    /// Returns the values that it lists, or an example of the numbers that it generates.
    fn examples(&self) -> Vec<Scalar> {
        match *self {
            Self::OneOf(ref values) => values.clone(),
            Self::Is(value) => vec![value],
            Self::Between(first, _) => vec![Scalar::Int(first)],
            Self::Unique | Self::Sequence | Self::Zipf(_) => vec![Scalar::Int(1)],
            Self::Uuid => vec![uuid_text(1)],
        }
    }
}

impl CallStream {
    /// Returns each invalid setting with the reason.
    fn problems(&self) -> Vec<(&'static str, String)> {
        let mut found: Vec<_> =
            self.refused().into_iter().map(|bad| (bad.field, bad.reason)).collect();
        if self.until.is_some_and(|until| until < self.from) {
            found.push(("until", "`until` is earlier than `from`, so no call is made".to_owned()));
        }
        if self.repeats == Probability::ALWAYS {
            found.push(("repeats", "`repeats` must be below 100%".to_owned()));
        }
        for (name, generator) in self.fields.iter() {
            match generator {
                Generator::Between(min, max) if min > max => {
                    let fix = format!("write `Between({max}, {min})`");
                    found.push(("fields", format!("the range of `{name}` is empty: {fix}")));
                }
                Generator::OneOf(values) if values.is_empty() => {
                    found.push(("fields", format!("`OneOf` needs a value for `{name}`")));
                }
                Generator::Zipf(0) => {
                    let fix = "write the number of keys, such as `Zipf(100)`";
                    found.push(("fields", format!("`Zipf(0)` has no value for `{name}`: {fix}")));
                }
                _ => {}
            }
        }
        found
    }
}

impl Calls {
    fn stream(&self, client: ClientId) -> &PacedStream {
        &self.streams[self.streams.partition_point(|stream| stream.first_client <= client.0) - 1]
    }

    fn call(&self, draw: &OperationRng<'_>) -> Call {
        let PacedStream { settings, first_client, .. } = self.stream(draw.client());
        let earlier = self.followed_client(draw.client()).map(|it| self.call(&draw.of_client(it)));
        let mut draw = draw.of(draw.nth());
        while draw.nth() > 0 && settings.repeats.happens(draw.draw_u64("repeats")) {
            draw = draw.of(draw.nth() - 1);
        }
        let number =
            |clients, client, nth| Scalar::Int(operation_id(clients, client, nth).0.into());
        let field = |(name, generator): (Symbol, &Generator)| {
            let value = match generator {
                Generator::Unique => number(self.clients, draw.client(), draw.nth()),
                Generator::Uuid => {
                    // Like random uuids, they are not in the order of their calls.
                    let id = u64::from(operation_id(self.clients, draw.client(), draw.nth()).0);
                    uuid_text(id.wrapping_mul(0x9e37_79b9_7f4a_7c15))
                }
                Generator::Sequence => {
                    number(settings.clients, ClientId(draw.client().0 - first_client), draw.nth())
                }
                Generator::Between(min, max) => {
                    let offset = draw.below(name.as_str(), max.abs_diff(*min).saturating_add(1));
                    Scalar::Int(min.wrapping_add_unsigned(offset))
                }
                Generator::OneOf(values) => {
                    values[draw.below(name.as_str(), values.len() as u64) as usize]
                }
                Generator::Is(value) => *value,
                Generator::Zipf(max) => Scalar::Int(zipf(draw.key(name.as_str()), *max).into()),
            };
            (name, value)
        };
        let own = settings.fields.iter().map(field);
        let fields = match earlier {
            Some(earlier) => earlier.fields.iter().chain(own).collect(),
            None => own.collect(),
        };
        Call { to: settings.to, fields }
    }
}

impl Workload for Calls {
    fn clients(&self) -> u16 {
        self.clients
    }

    fn until(&self) -> Option<Duration> {
        let mut ends = self.streams.iter().map(|stream| stream.links.until);
        ends.try_fold(Duration::ZERO, |latest, until| Some(latest.max(until?)))
    }

    fn client_until(&self, client: ClientId) -> Option<Duration> {
        self.stream(client).settings.until
    }

    fn sends_in_quiet_tail(&self, client: ClientId, tail_start: Duration) -> bool {
        let settings = &self.stream(client).settings;
        settings.in_quiet_tail.sends(settings.from, tail_start)
            || self
                .followed_client(client)
                .is_some_and(|it| self.sends_in_quiet_tail(it, tail_start))
    }

    fn followed(&self, op: OpId) -> Option<OpId> {
        let index = op.0.checked_sub(1)?;
        let clients = u32::from(self.clients);
        let client = ClientId(u16::try_from(index.checked_rem(clients)?).ok()?);
        Some(self.number(self.followed_client(client)?, (index / clients).into()))
    }

    fn follow_ups(&self, draw: &OperationRng<'_>) -> Vec<(ClientId, Duration)> {
        self.draw_follow_ups(draw)
    }

    fn streams(&self) -> Vec<RequestStream> {
        let schedule = |PacedStream { settings, pacing, first_client, links, .. }: &PacedStream| {
            RequestStream {
                clients: *first_client..first_client + links.clients,
                from: settings.from,
                until: settings.until,
                operations: settings.operations_max,
                open_loop: open_loop(
                    settings.rate,
                    settings.operations_max.unwrap_or(OPERATIONS_MAX),
                ),
                spacing: match settings.follows {
                    Some(_) => settings.after.unwrap_or_default().spacing(),
                    None => pacing.spacing(),
                },
                repeats_within: None,
            }
        };
        self.streams.iter().map(schedule).collect()
    }

    fn asks(&self) -> Vec<RequestKind> {
        vec![RequestKind::Word(Call::INFO)]
    }

    fn calls(&self) -> Vec<CallSignature> {
        let signature = |PacedStream { settings, span, links, .. }: &PacedStream| CallSignature {
            to: settings.to,
            fields: links.fields.clone(),
            values: settings
                .fields
                .iter()
                .flat_map(|(name, generator)| {
                    generator.examples().into_iter().map(move |value| (name, value))
                })
                .collect(),
            span: *span,
        };
        self.streams.iter().map(signature).collect()
    }

    fn word(&self, draw: &mut OperationRng<'_>) -> Option<CustomValue> {
        Some(self.call(draw).say())
    }

    fn first(&self, draw: &mut OperationRng<'_>) -> Duration {
        let stream = self.stream(draw.client());
        stream.settings.from + stream.pacing.first(draw)
    }

    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
        let stream = self.stream(draw.client());
        let is_last = stream.settings.follows.is_some()
            || draw.nth() + 1 >= stream.settings.operations_max.unwrap_or(OPERATIONS_MAX);
        ClientRequest {
            operation: self.call(draw).operation(),
            target: RequestTarget::Any,
            again: if is_last { NextTiming::Never } else { stream.pacing.next(draw) },
        }
    }
}

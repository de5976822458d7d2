//! Open-loop and closed-loop client pacing, shared by the random workloads.
//!
//! ```text
//!   paced! { Rows(…) { keys, deletes, … } }  its own settings, each with its default
//!      └─▶ Rows { clients, rate, think, keys, deletes, …, operations_max, from, until }
//!   impl OperationGenerator for Rows { kinds, operation }  ──paced_workload(…)──▶ the workload
//!
//!   rate: "50/s"     open loop: sends at this rate without waiting for responses
//!   think: "10ms"    closed loop: sends the next request after a response
//! ```
//!
//! Open-loop arrivals are a Poisson process, as queueing formulas assume. It also makes operations
//! overlap, whereas a fixed interval would hide races. The shared settings are fields of each
//! workload's struct, because scenarios write them next to the workload's own.

use crate::{
    base::{
        quantity::Rate,
        sampler::{Distribution, Sampler},
    },
    engine::events::custom::CustomValue,
    engine::{
        clients::{ClientRequest, NextTiming, OpenLoop, RequestStream, RequestTarget, Spacing},
        events::request_kinds::RequestKind,
    },
    protocols::workload::prelude::*,
};
use std::{fmt::Debug, ops::RangeInclusive, sync::Arc};

/// The maximum number of operations per client in workloads that derive values from the operation
/// index.
pub(super) const OPERATIONS_MAX: u64 = 1_000_000;

/// [`OPERATIONS_MAX`] as the bounds of the `operations_max` setting.
pub(super) const OPERATIONS_BOUNDS: Bounds = Bounds::NONE.to(OPERATIONS_MAX as i128);

/// Returns a positive number that is unique to this operation within the run.
pub(super) fn unique_value(draw: &OperationRng<'_>) -> u64 {
    u64::from(draw.client().0) * OPERATIONS_MAX + draw.nth() + 1
}

/// Generates a workload's operations; the request rate or think time is configured separately.
pub(super) trait OperationGenerator: Debug + Send + Sync {
    /// Returns every kind of request that the workload can generate.
    fn kinds(&self) -> Vec<RequestKind>;

    /// Returns the accounts that its transfers may name.
    fn accounts(&self) -> Option<RangeInclusive<u32>> {
        None
    }

    /// Returns the client's operation with index `draw.nth()`.
    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation;

    /// Returns the whole of a custom request that does not fit in its operation.
    fn word(&self, _: &mut OperationRng<'_>) -> Option<CustomValue> {
        None
    }

    /// Returns a delay before the next operation that overrides the normal pacing, if any.
    fn delay_override(&self, _: &mut OperationRng<'_>) -> Option<Duration> {
        None
    }

    /// Returns the longest such delay, which comes before a repeat, if there are repeats.
    fn repeats_within(&self) -> Option<Duration> {
        None
    }
}

crate::settings! {
    /// What clients do when the quiet tail begins. Clients that start in the quiet tail always send
    /// their requests.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
    pub(super) enum InQuietTail {
        /// They stop, so that the system can finish its work before the final checks.
        #[default]
        Stop,
        /// They continue until `until`.
        Continue,
    }
}

impl InQuietTail {
    /// Returns whether a client that starts at `from` sends requests in the quiet tail.
    pub(super) fn sends(self, from: Duration, tail_start: Duration) -> bool {
        self == Self::Continue || tail_start <= from
    }
}

/// The client count and request timing settings that several workloads share.
#[derive(Clone, Copy, Debug)]
pub(super) struct PacingSettings {
    pub(super) clients: u16,
    pub(super) rate: Option<Rate>,
    pub(super) think: Option<Duration>,
    pub(super) operations_max: u64,
    /// Whether the scenario sets `operations_max`.
    pub(super) is_counted: bool,
    pub(super) from: Duration,
    pub(super) until: Option<Duration>,
    pub(super) in_quiet_tail: InQuietTail,
}

/// Declares a paced workload's settings struct: the common fields, plus its own with their
/// defaults.
macro_rules! paced {
    (
        $(#[$($outer:tt)*])*
        $name:ident(operations_max: $most:expr) {
            $(
                $(#[$($inner:tt)*])*
                $field:ident: $type:ty = $default:expr $(=> $bounds:expr)?
            ),* $(,)?
        }
    ) => {
        crate::settings! {
            $(#[$($outer)*])*
            #[derive(Clone, Debug, serde::Deserialize)]
            #[serde(default, deny_unknown_fields)]
            pub(super) struct $name {
                /// The number of clients.
                clients: u16 = 1 => crate::base::settings::Bounds::from(1),
                /// The request rate of each client, for an open loop.
                rate: Option<crate::base::quantity::Rate> = None,
                /// The delay between a response and the client's next request, for a closed loop.
                think: Option<crate::base::time::Duration> = None,
                $($(#[$($inner)*])* $field: $type = $default $(=> $bounds)?,)*
                /// The number of operations per client. Unlimited by default.
                operations_max: Option<u64> = None => $most,
                /// The time at which clients start, which lets nodes warm up first.
                from: crate::base::time::Duration = crate::base::time::Duration::ZERO,
                /// The time at which clients stop issuing requests.
                until: Option<crate::base::time::Duration> = None,
                /// Whether clients that start before the quiet tail continue in it.
                in_quiet_tail: crate::protocols::workload::pacing::InQuietTail =
                    crate::protocols::workload::pacing::InQuietTail::Stop,
            }
        }

        impl From<&$name> for crate::protocols::workload::pacing::PacingSettings {
            fn from(settings: &$name) -> Self {
                let most = u64::try_from($most.most).unwrap_or(u64::MAX);
                Self {
                    clients: settings.clients,
                    rate: settings.rate,
                    think: settings.think,
                    operations_max: settings.operations_max.unwrap_or(most),
                    from: settings.from,
                    until: settings.until,
                    is_counted: settings.operations_max.is_some(),
                    in_quiet_tail: settings.in_quiet_tail,
                }
            }
        }
    };
}
pub(super) use paced;

/// Builds a workload that issues the generator's operations at the configured pace.
///
/// # Errors
/// If both `rate` and `think` are set, or if `until` is before `from`.
pub(super) fn paced_workload(
    settings: impl Into<PacingSettings>,
    generator: impl OperationGenerator + 'static,
    named: &NamedValue<'_>,
) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings = settings.into();
    if settings.until.is_some_and(|until| until < settings.from) {
        return reject_settings(named, "`until` is earlier than `from`, so no request is made");
    }
    match Pacing::of(settings.rate, settings.think) {
        Ok(pace) => {
            Ok(Arc::new(PacedWorkload { settings, pacing: pace, generator: Box::new(generator) }))
        }
        Err(reason) => reject_settings(named, reason),
    }
}

/// Rejects an invalid combination of workload settings.
///
/// # Errors
/// Always returns a diagnostic with `reason`, located at the workload's name.
pub(super) fn reject_settings<T>(
    named: &NamedValue<'_>,
    reason: &str,
) -> Result<T, Vec<Diagnostic>> {
    Err(vec![Diagnostic::error(Code::BadSetting, named.name_span, reason).label("here")])
}

/// Describes the pace of a stream that has a `rate`.
pub(super) fn open_loop(rate: Option<Rate>, operations_max: u64) -> Option<OpenLoop> {
    rate.map(|rate| OpenLoop { mean_interval: rate.mean_interval(), operations_max })
}

/// The timing of a client's successive requests.
#[derive(Debug)]
pub(super) enum Pacing {
    /// An open loop with this distribution of inter-arrival times.
    Open(Sampler),
    /// A closed loop with this think time.
    Closed(Duration),
}

impl Pacing {
    /// Builds the pacing from `rate` or `think`, which are mutually exclusive.
    pub(super) fn of(rate: Option<Rate>, think: Option<Duration>) -> Result<Self, &'static str> {
        match (rate, think) {
            (Some(_), Some(_)) => {
                Err("set either `rate` (an open loop) or `think` (a closed loop), not both")
            }
            (Some(rate), None) => {
                let distribution =
                    Distribution::Exponential { floor: Duration::ZERO, mean: rate.mean_interval() };
                Ok(Self::Open(
                    distribution.compile().expect("a rate has a mean interval above zero"),
                ))
            }
            (None, think) => Ok(Self::Closed(think.unwrap_or_default())),
        }
    }

    pub(super) fn spacing(&self) -> Spacing {
        match *self {
            Self::Open(_) => Spacing::Any,
            Self::Closed(think) => Spacing::Think { min: think, max: think },
        }
    }

    /// Returns the delay before a client's first request.
    pub(super) fn first(&self, draw: &mut OperationRng<'_>) -> Duration {
        match self {
            Self::Open(distribution) => distribution.sample(draw.draw_u64("first")),
            Self::Closed(_) => Duration::ZERO,
        }
    }

    /// Returns the timing of a client's next request.
    pub(super) fn next(&self, draw: &mut OperationRng<'_>) -> NextTiming {
        match self {
            Self::Open(interval) => NextTiming::After(interval.sample(draw.draw_u64("pause"))),
            Self::Closed(think) => NextTiming::Thinking(*think),
        }
    }
}

#[derive(Debug)]
struct PacedWorkload {
    settings: PacingSettings,
    pacing: Pacing,
    generator: Box<dyn OperationGenerator>,
}

impl Workload for PacedWorkload {
    fn clients(&self) -> u16 {
        self.settings.clients
    }

    fn until(&self) -> Option<Duration> {
        self.settings.until
    }

    fn sends_in_quiet_tail(&self, _: ClientId, tail_start: Duration) -> bool {
        self.settings.in_quiet_tail.sends(self.settings.from, tail_start)
    }

    fn streams(&self) -> Vec<RequestStream> {
        let PacingSettings { clients, from, until, operations_max, is_counted, .. } = self.settings;
        let operations = is_counted.then_some(operations_max);
        let open_loop = open_loop(self.settings.rate, operations_max);
        vec![RequestStream {
            clients: 0..clients,
            from,
            until,
            operations,
            open_loop,
            spacing: self.pacing.spacing(),
            repeats_within: self.generator.repeats_within(),
        }]
    }

    fn asks(&self) -> Vec<RequestKind> {
        self.generator.kinds()
    }

    fn accounts(&self) -> Vec<RangeInclusive<u32>> {
        self.generator.accounts().into_iter().collect()
    }

    fn word(&self, draw: &mut OperationRng<'_>) -> Option<CustomValue> {
        self.generator.word(draw)
    }

    fn first(&self, draw: &mut OperationRng<'_>) -> Duration {
        self.settings.from + self.pacing.first(draw)
    }

    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
        let is_last = draw.nth() + 1 >= self.settings.operations_max;
        let timing = if is_last {
            NextTiming::Never
        } else {
            let pause = self.generator.delay_override(draw);
            pause.map_or_else(|| self.pacing.next(draw), NextTiming::After)
        };
        ClientRequest {
            operation: self.generator.operation(draw),
            target: RequestTarget::Any,
            again: timing,
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    //! Test helpers for paced workloads.

    use super::*;
    use crate::base::{
        draws::Draws,
        ids::{ClientId, Seed},
        text::{decode::decode_named, source::SyntaxTree},
    };
    use crate::protocols::workload::WorkloadEntry;

    /// Builds a workload from its scenario text.
    pub(crate) fn workload(
        entry: &WorkloadEntry,
        text: &str,
    ) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
        let tree = SyntaxTree::parse(text).expect("the text parses");
        let named = decode_named(text, &tree.root).expect("the workload has a name");
        (entry.build)(text, &named)
    }

    /// Returns a client's first `count` requests.
    pub(crate) fn requests(
        entry: &WorkloadEntry,
        text: &str,
        client: u16,
        count: u64,
    ) -> Vec<ClientRequest> {
        let workload = workload(entry, text).expect("the settings are valid");
        let draws = Draws::new(Seed(1));
        let request = |nth| workload.next(&mut OperationRng::new(&draws, ClientId(client), nth));
        (0..count).map(request).collect()
    }

    /// Returns a client's first `count` operations.
    pub(crate) fn operations(
        entry: &WorkloadEntry,
        text: &str,
        client: u16,
        count: u64,
    ) -> Vec<Operation> {
        requests(entry, text, client, count).into_iter().map(|request| request.operation).collect()
    }
}

//! The names that a protocol knows only once its settings are read.
//!
//! ```text
//!   settings ──Protocol::bind──▶ resolved settings ──Protocol::declarations──▶ Catalog
//!   workload's calls ──┘                                events · steps · labels
//! ```
//!
//! Most protocols declare their steps and labels as Rust types. A protocol that runs a user's
//! architecture or program takes them from the scenario or from that program instead.

use super::{program::Launcher, protocol::StepInfo};
use crate::{
    base::{
        fields::Scalar,
        model_version::ModelVersion,
        symbol::Symbol,
        text::{
            diagnostic::Diagnostic,
            source::{Span, SyntaxNode},
        },
        time::Duration,
    },
    engine::{
        events::{
            custom::CustomTypeInfo, derived::DerivedEvent, facts::Placement, named::EventSchema,
            request_kinds::RequestKind,
        },
        prelude::*,
    },
};
use std::{any::Any, fmt, panic::RefUnwindSafe, sync::Arc};

/// Describes a custom value, or returns `None` to print its name and fields.
pub(crate) type Describer = fn(&Catalog, &CustomValue) -> Option<String>;

/// A protocol's events, and the steps and labels that depend on its settings.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the protocol")]
pub struct Declarations {
    pub(crate) events: Vec<EventSchema>,
    /// The events that are computed from the protocol's facts.
    pub(crate) derived: &'static [DerivedEvent],
    /// Selects the wording of shared facts.
    pub(crate) terms: &'static str,
    /// Puts the protocol's custom values into words.
    pub(crate) describe: Option<Describer>,
    /// Names the protocol's writes to files, for stories.
    pub(crate) name_write: Option<crate::engine::storage::outcome::WriteNamer>,
    /// Shortens the protocol's messages, records and timers, for stories.
    pub(crate) caption: Option<Captioner>,
    /// The symptom that each exception to the guarantees permits, by its `settings`.
    pub(crate) symptoms: &'static [(&'static str, Symptom)],
    /// The names of saga steps in those events, by index.
    pub(crate) saga_steps: Vec<String>,
    /// Steps that follow those of `Protocol::Step`. Those at the end that guard no property only mark
    /// a place for faults. Only the first 64 steps can be ablated.
    pub(crate) steps: Vec<StepInfo>,
    /// The steps that a run marks only if it omits them, as a bit set. No counter tells whether a run
    /// has reached one.
    pub(crate) unmarked_steps: u64,
    /// Replacements for the labels of messages, records and timers. A value selects its label by
    /// the variant index that it serializes.
    pub(crate) labels: [Option<Vec<String>>; 3],
    /// The custom types of the protocol that these settings never emit.
    pub(crate) unused_types: Vec<&'static CustomTypeInfo>,
    /// The requests that these settings support, if they are fewer than `Protocol::UNDERSTANDS`.
    pub(crate) requests: Option<&'static [RequestKind]>,
    /// Whether any node runs in the user's program.
    pub(crate) runs_program: bool,
    /// The user's program, if its file calls are traced.
    pub(crate) traced_program: Attachment,
    /// If its nodes and clients have kernels (`engine::hosts`), the most time that their final check takes.
    pub(crate) final_check_time: Option<Duration>,
    /// Whether the bytes that disk handles write may differ between two runs of a seed.
    pub(crate) has_varying_bytes: bool,
    /// Whether all messages and state are the JSON of a user's program, which is shown as is.
    pub(crate) is_all_users_text: bool,
    /// Whether its calls and those of its clients travel over TCP.
    pub(crate) uses_tcp: bool,
    pub(crate) attachment: Attachment,
    /// The nodes that must store each register, if the protocol replicates registers.
    pub(crate) placement: Option<Placement>,
    pub(crate) heartbeat: Option<Heartbeat>,
}

/// Takes a message, record or timer and the names of the saga steps. Returns `None` if the text of the
/// trace will do. Unlike that text, a caption need not tell all payloads apart.
pub(crate) type Captioner = fn(&dyn std::any::Any, &[String]) -> Option<String>;

/// What a story can show of the way in which a property has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Symptom {
    /// A read reached no node that had an acknowledged write.
    MissedWrite,
    /// A node had ignored an acknowledged write in favour of an earlier one.
    DiscardedWrite,
    /// A read missed an unfinished write that an earlier one had seen.
    ReadInversion,
    /// A node had dropped state that was still needed.
    Expiry,
    /// A recovery found durable records damaged, and went on.
    ToleratedDamage,
    /// A recovery truncated a tail that it took for a torn write.
    TornTail,
}

/// The timing of a failure detector whose false suspicions need not violate any property.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Heartbeat {
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    /// The name of the timeout in the protocol's settings.
    pub(crate) setting: &'static str,
    /// What a false suspicion causes.
    pub(crate) consequence: &'static str,
}

/// A value that a protocol passes to the layers above the engine, which does not read it.
#[derive(Clone, Default)]
pub struct Attachment(Option<Arc<dyn Any + Send + Sync + RefUnwindSafe>>);

impl Attachment {
    pub(crate) fn new(value: impl Any + Send + Sync + RefUnwindSafe) -> Self {
        Self(Some(Arc::new(value)))
    }

    /// Returns the value, if it has this type.
    pub(crate) fn get<T: Any>(&self) -> Option<&T> {
        let value: &dyn Any = self.0.as_deref()?;
        value.downcast_ref()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the value for changing it. A missing one is created, and a shared one is copied first.
    pub(crate) fn get_mut<T: Any + Clone + Default + Send + Sync + RefUnwindSafe>(
        &mut self,
    ) -> &mut T {
        if self.0.as_mut().and_then(Arc::get_mut).is_none() {
            *self = Self::new(self.get::<T>().cloned().unwrap_or_default());
        }
        let value: &mut dyn Any = self.0.as_mut().and_then(Arc::get_mut).expect("it is not shared");
        value.downcast_mut().expect("an attachment keeps its type")
    }
}

impl fmt::Debug for Attachment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attachment").finish_non_exhaustive()
    }
}

impl Declarations {
    /// Declares an event that the protocol may emit.
    #[must_use]
    pub fn with_event(mut self, event: EventSchema) -> Self {
        self.events.push(event);
        self
    }

    #[must_use]
    pub(crate) fn with_placement(self, placement: Placement) -> Self {
        Self { placement: Some(placement), ..self }
    }
}

/// An operation that a workload calls by name, with the names of the fields that it sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallSignature {
    pub(crate) to: Symbol,
    pub(crate) fields: Vec<Symbol>,
    /// The values that the scenario lists for the fields, and one example of each range of numbers.
    pub(crate) values: Vec<(Symbol, Scalar)>,
    /// The position of the operation's name in the scenario.
    pub(crate) span: Span,
}

/// The rest of the scenario, as seen by a protocol whose settings depend on it.
#[derive(Debug)]
pub struct LoadContext<'a> {
    pub(crate) text: &'a str,
    /// The scenario's `protocol` value.
    pub(crate) node: &'a SyntaxNode,
    pub(crate) version: ModelVersion,
    pub(crate) calls: &'a [CallSignature],
    /// The kinds of request that the workload may send.
    pub(crate) requests: &'a [RequestKind],
    /// The accounts that the workload's transfers may name, if it knows them.
    pub(crate) accounts: &'a [std::ops::RangeInclusive<u32>],
    /// The scenario's `workload` value, if it has one.
    pub(crate) workload: Option<&'a SyntaxNode>,
    /// The launcher of the program on the command line, if there is one.
    pub(crate) launcher: Option<&'a Arc<dyn Launcher>>,
    /// The part of the scenario that needs a program, if there is no launcher.
    pub(crate) missing_program: Option<Span>,
    /// What the layers above the engine pass to the protocol.
    pub(crate) request: Attachment,
    /// What the checks can still be compared with if the protocol is invalid.
    pub(crate) salvaged: Attachment,
    pub(crate) errors: Vec<Diagnostic>,
    pub(crate) warnings: Vec<Diagnostic>,
}

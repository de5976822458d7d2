//! The items that a protocol, its invariants, its checker and its workload need.
//!
//! ```
//! use splitbrain::prelude::*;
//! ```
//!
//! `splitbrain new protocol NAME` generates a crate that uses them.

pub use crate::{
    base::{
        digest::StableHasher,
        ids::{ClientId, EventId, NodeId, NodeSet, OpId, Seed, Topic, TxnId},
        list::List,
        quantity::{Probability, Rate},
        sampler::Sampler,
        settings::{
            BadSetting, Bounds, Described, FieldSchema, Quantity, SettingsSchema, UnusedSetting,
            VariantSchema,
        },
        table::Table,
        text::{
            decode::NamedValue,
            diagnostic::{Code, Diagnostic, Label, Severity},
            source::Span,
        },
        time::{Duration, SecondsText, Time},
    },
    checkers::{
        BuildCheck, CheckEntry, CheckResult, Checker, Citation, EndOfRun, IndexedSignal, Premise,
        PropertyInfo, Verdict, Witness, check_result, ensure, no_such_property, resolve_citations,
        witness,
    },
    embed,
    engine::{
        api::{
            card::{Card, CardCell, CardContext, Tone},
            client_history::ClientOperation,
            context::{Ctx, Delay},
            declarations::Declarations,
            disk_handle::{DiskHandle, FileHandle},
            files::SyncFailureAction,
            guarantees::{
                ConditionalException, Exception, Guarantees, ScenarioInputs, UnreachableProperty,
                ViolationEvidence,
            },
            invariants::{
                Cluster, Invariant, InvariantResult, RunningNode, ensure_distinct, ensure_equal,
            },
            protocol::{
                Alternative, CircuitState, FaultTolerance, LivenessQuorum, Logged, NodeSpec,
                Protocol, Step, StepInfo,
            },
            random::NodeRng,
            replayable::Replayable,
            test_bench::{Bench, BenchEffect, EffectOf},
            unused::{NoRecords, NoSettings, NoSteps, NoTimers},
        },
        clients::{ClientRequest, NextTiming, OperationRng, RequestTarget, Workload},
        events::{
            custom::{
                CustomType, CustomTypeInfo, CustomValue, DecodedValue, FactDecoder, FieldType,
                NumberCursor, ValueRole,
            },
            facts::{Decision, Fact, Facts, SagaOutcome, StepKind, Vote},
            named::{EventSchema, EventValue},
            operations::{Answer, HistoryEntry, OpOutcome, Operation},
            request_kinds::RequestKind,
            signal::{Signal, SignalKind},
        },
        sim::runner::{Catalog, RunSummary, StopReason},
        storage::disk::FileName,
    },
    protocols::{
        key_value::{EngineResult, KeyValue, KeyValueEngine},
        workload::{BuildWorkload, WorkloadEntry},
    },
    scenario::registry::Registry,
    settings, steps, words,
};

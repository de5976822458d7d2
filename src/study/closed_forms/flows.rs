//! Closed forms of soft deletion, message delivery, change data capture and sagas.
//!
//! ```text
//!   deletions, losses, intervals, steps ──▶ rows, sends, lag, messages
//! ```

use super::{BINOMIAL, ClosedForm, ParameterType, power};

const DELETED_AND_RESTORED: &str =
    "the steady state of a row that is deleted at rate d and restored at rate r";

pub(super) const FORMS: &[ClosedForm] = &[
    ClosedForm {
        name: "RowsPerLiveRow",
        formula: "(d + r) / r",
        source: DELETED_AND_RESTORED,
        parameters: &[
            ("deletes", ParameterType::Probability),
            ("restores", ParameterType::Probability),
        ],
        evaluate: |args| Some((args.number(0) + args.number(1)) / args.number(1)),
    },
    ClosedForm {
        name: "BytesPerLiveRow",
        formula: "b + (b + m) d/r",
        source: DELETED_AND_RESTORED,
        parameters: &[
            ("deletes", ParameterType::Probability),
            ("restores", ParameterType::Probability),
            ("row", ParameterType::Count),
            ("mark", ParameterType::Count),
        ],
        evaluate: |args| {
            let marked = args.number(2) + args.number(3);
            Some(args.number(2) + marked * args.number(0) / args.number(1))
        },
    },
    ClosedForm {
        name: "AtLeastOnceSends",
        formula: "1 / ((1-a)(1-b))",
        source: BINOMIAL,
        parameters: &[
            ("request_loss", ParameterType::Probability),
            ("ack_loss", ParameterType::Probability),
        ],
        evaluate: |args| Some(1.0 / ((1.0 - args.number(0)) * (1.0 - args.number(1)))),
    },
    ClosedForm {
        name: "AtLeastOnceDeliveries",
        formula: "1 / (1-b)",
        source: BINOMIAL,
        parameters: &[("ack_loss", ParameterType::Probability)],
        evaluate: |args| Some(1.0 / (1.0 - args.number(0))),
    },
    ClosedForm {
        name: "CaptureLag",
        formula: "(T - f)^2/2T + 3d + 2f",
        source: "the wait for the next poll (none with log tailing; a poll during the source's \
             forced write waits and sees the change), three network hops, and the forced writes \
             of broker and copy",
        parameters: &[
            ("interval", ParameterType::Span),
            ("link", ParameterType::Span),
            ("force", ParameterType::Span),
        ],
        evaluate: |args| {
            let interval = args.number(0);
            let link = args.number(1);
            let force = args.number(2);
            let wait = (interval - force).max(0.0);
            let poll_delay = if interval > 0.0 { wait * wait / (2.0 * interval) } else { 0.0 };
            Some(poll_delay + 3.0 * link + 2.0 * force)
        },
    },
    ClosedForm {
        name: "EventsBehindSnapshot",
        formula: "(K - 1) / 2",
        source: "a snapshot every K events, and a read at a random time: 0 to K - 1 events to replay",
        parameters: &[("every", ParameterType::Count)],
        evaluate: |args| Some((args.number(0) - 1.0) / 2.0),
    },
    ClosedForm {
        name: "AllStepsSucceed",
        formula: "(1 - p)^n",
        source: BINOMIAL,
        parameters: &[("failure", ParameterType::Probability), ("steps", ParameterType::Count)],
        evaluate: |args| Some(power(1.0 - args.number(0), args.count(1))),
    },
    ClosedForm {
        name: "SagaMessages",
        formula: "2n when all succeed; 2k + 2(k-1) when step k fails",
        source: "a request and a response per step and per compensation",
        parameters: &[("steps", ParameterType::Count), ("fails", ParameterType::Count)],
        evaluate: |args| {
            let steps = args.number(0);
            let fails = args.number(1);
            Some(if fails < 1.0 { 2.0 * steps } else { 2.0 * fails + 2.0 * (fails - 1.0) })
        },
    },
];

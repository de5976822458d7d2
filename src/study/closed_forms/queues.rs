//! Closed forms of queueing and tail latency.
//!
//! ```text
//!   clients, servers, work, fan-out ──▶ throughput, response time, slow requests
//! ```

use super::{ClosedForm, FormulaArguments, ParameterType, power};

const REISER_LAVENBERG: &str = "Reiser & Lavenberg 1980, Mean-Value Analysis: N exponential servers, chosen uniformly, and \
     a network delay d each way";
const TAIL: &str = "Dean & Barroso 2013, The Tail at Scale: a page waits for n independent calls";
const HEDGED: &str = "n calls with exponential latencies of mean m, each hedged once after d";

pub(super) const FORMS: &[ClosedForm] = &[
    ClosedForm {
        name: "BalancedServers",
        formula: "T/s N K / (K + N - 1)",
        source: "Gordon & Newell 1967: K customers, N exponential servers, chosen uniformly",
        parameters: &[
            ("servers", ParameterType::Count),
            ("customers", ParameterType::Count),
            ("service", ParameterType::Span),
            ("span", ParameterType::Span),
            ("reads", ParameterType::Probability),
        ],
        // Writes go to one server only.
        evaluate: |args| {
            let servers = args.number(0);
            let customers = args.number(1);
            let busy = servers * customers / (customers + servers - 1.0);
            (args.number(4) >= 1.0).then_some(busy * args.number(3) / args.number(2))
        },
    },
    ClosedForm {
        name: "ThroughputWithDelay",
        formula: "T K / (R + 2d),  R = s (1 + q/N) for the K-th of K customers, who finds q waiting",
        source: REISER_LAVENBERG,
        parameters: &[
            ("servers", ParameterType::Count),
            ("customers", ParameterType::Count),
            ("service", ParameterType::Span),
            ("away", ParameterType::Span),
            ("span", ParameterType::Span),
        ],
        evaluate: |args| Some(args.number(4) * args.number(1) / mean_response(args)),
    },
    ClosedForm {
        name: "ResponseTime",
        formula: "s + r s (1 + v) / (2 (1 - r)),  r = K s/i",
        source: "Pollaczek 1930 & Khinchine 1932: K Poisson clients with mean interval i; v is 1 for \
             exponential service times (M/M/1), 0 for constant ones (M/D/1)",
        parameters: &[
            ("clients", ParameterType::Count),
            ("interval", ParameterType::Span),
            ("work", ParameterType::Span),
            ("variation", ParameterType::Count),
        ],
        evaluate: |args| {
            let work = args.number(2);
            let load = args.number(0) * args.number(2) / args.number(1);
            let wait = load * work * (1.0 + args.number(3)) / (2.0 * (1.0 - load));
            (load < 1.0).then_some(work + wait)
        },
    },
    ClosedForm {
        name: "AnyCallSlow",
        formula: "1 - (1 - p)^n,  n = services * calls to each",
        source: TAIL,
        parameters: &[
            ("slow", ParameterType::Probability),
            ("services", ParameterType::Count),
            ("calls", ParameterType::Count),
        ],
        evaluate: |args| {
            Some(1.0 - power(power(1.0 - args.number(0), args.count(1)), args.count(2)))
        },
    },
    ClosedForm {
        name: "HedgedRequests",
        formula: "n (1 + e^(-d/m))",
        source: HEDGED,
        parameters: &[
            ("calls", ParameterType::Count),
            ("mean", ParameterType::Span),
            ("after", ParameterType::Span),
        ],
        evaluate: |args| Some(args.number(0) * (1.0 + libm::exp(-args.number(2) / args.number(1)))),
    },
    ClosedForm {
        name: "HedgedTail",
        formula: "1 - (1 - p)^n,  p = e^(-t/m) e^(-max(t - d, 0)/m)",
        source: HEDGED,
        parameters: &[
            ("calls", ParameterType::Count),
            ("mean", ParameterType::Span),
            ("after", ParameterType::Span),
            ("than", ParameterType::Span),
        ],
        evaluate: |args| {
            let both = args.number(3) + (args.number(3) - args.number(2)).max(0.0);
            Some(1.0 - power(1.0 - libm::exp(-both / args.number(1)), args.count(0)))
        },
    },
];

/// Returns the mean response time including the round trip, by mean-value analysis: an arriving
/// customer sees the queue of a system with one customer fewer.
fn mean_response(args: &FormulaArguments) -> f64 {
    let servers = args.number(0);
    let service = args.number(2);
    let round_trip = 2.0 * args.number(3);
    let mut waiting = 0.0;
    let mut total = 0.0;
    for customers in 1..=args.count(1) {
        let response = service * (1.0 + waiting / servers);
        total = response + round_trip;
        waiting = f64::from(customers) * response / total;
    }
    total
}

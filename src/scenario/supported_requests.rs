//! Checks that a protocol supports the requests that its workload issues.
//!
//! ```text
//!   Workload::asks ──not in──▶ Protocol::UNDERSTANDS ──▶ error that suggests compatible workloads
//! ```
//!
//! With unsupported requests, a run would do nothing and every property would hold vacuously. The
//! error points at the request, at the setting that causes it (`audits` for `Audit`), or at the
//! workload's name. Compatible workloads are found by building each with its defaults, so those of
//! other crates are suggested too.

use crate::{
    base::text::decode::decode_named,
    engine::{clients::Workload, events::request_kinds::RequestKind, sim::runner::ProtocolFactory},
    scenario::prelude::*,
};

/// Returns an error for each request kind of the workload that the protocol does not support.
pub(super) fn unsupported_request_errors(
    registry: &Registry,
    text: &str,
    node: &SyntaxNode,
    (protocol, supported): (&str, &[RequestKind]),
    workload: &dyn Workload,
) -> Vec<Diagnostic> {
    if supported.is_empty() {
        return Vec::new();
    }
    let is_supported = |requested: &RequestKind| supported.iter().any(|known| known.is(*requested));
    let mut unsupported = workload.asks();
    unsupported.retain(|requested| !is_supported(requested));
    if unsupported.is_empty() {
        return Vec::new();
    }
    let known = supported.iter().map(|kind| format!("`{}`", kind.name())).collect::<Vec<_>>();
    let compatible = registry.workloads().iter().filter(|entry| {
        let issued = typical_requests(entry);
        !issued.is_empty() && issued.iter().all(is_supported)
    });
    let compatible = compatible.map(|entry| format!("`{}`", entry.name)).collect::<Vec<_>>();
    let mut help = format!("it supports {}", known.join(", "));
    if !compatible.is_empty() {
        help += &format!("; compatible workloads: {}", compatible.join(", "));
    }
    let error_for = |requested: RequestKind| {
        let message = format!("{protocol} does not support the request `{}`", requested.name());
        let diagnostic =
            Diagnostic::error(Code::NotApplicable, request_span(text, node, requested), message);
        let diagnostic = diagnostic.label("requested here").help(help.clone());
        let factory = registry.protocols().find(|it| it.name() == protocol);
        if factory.is_some_and(|it| it.requests().iter().any(|known| known.is(requested))) {
            diagnostic
                .help(format!("other settings support it; see `splitbrain explain {protocol}`"))
        } else {
            diagnostic
        }
    };
    unsupported.into_iter().map(error_for).collect()
}

/// Returns the names of the workloads that can drive a protocol.
pub(super) fn workloads_for(
    registry: &Registry,
    protocol: &dyn ProtocolFactory,
) -> Vec<&'static str> {
    let supported = protocol.requests();
    let is_supported = |issued: &RequestKind| supported.iter().any(|known| known.is(*issued));
    let fits = |entry: &&crate::protocols::workload::WorkloadEntry| {
        let is_usual = protocol.example().workload.split('(').next() == Some(entry.name);
        let issued = typical_requests(entry);
        // A list of requests can hold any.
        let is_possible =
            entry.name == "Requests" || !issued.is_empty() && issued.iter().all(is_supported);
        supported.is_empty() || is_usual || is_possible
    };
    registry.workloads().iter().filter(fits).map(|entry| entry.name).collect()
}

/// Returns the quoted names of the workloads that issue `request` with their default settings.
pub(crate) fn workloads_issuing(registry: &Registry, request: &str) -> Vec<String> {
    let issues = |entry: &&crate::protocols::workload::WorkloadEntry| {
        default_requests(entry).iter().any(|kind| kind.name() == request)
    };
    registry.workloads().iter().filter(issues).map(|entry| format!("`{}`", entry.name)).collect()
}

/// Returns a workload's request kinds with default settings. Empty if it has required settings.
fn default_requests(entry: &crate::protocols::workload::WorkloadEntry) -> Vec<RequestKind> {
    requests_with(entry, "")
}

/// Like [`default_requests`], but tries the settings that built-in workloads require.
fn typical_requests(entry: &crate::protocols::workload::WorkloadEntry) -> Vec<RequestKind> {
    let all = ["", r#"rate: "1/s""#, r#"[(to: "a.b")]"#].map(|it| requests_with(entry, it));
    all.into_iter().find(|kinds| !kinds.is_empty()).unwrap_or_default()
}

fn requests_with(
    entry: &crate::protocols::workload::WorkloadEntry,
    settings: &str,
) -> Vec<RequestKind> {
    let text = format!("{}({settings})", entry.name);
    let built = SyntaxTree::parse(&text).ok().and_then(|tree| {
        let named = decode_named(&text, &tree.root).ok()?;
        (entry.build)(&text, &named).ok()
    });
    built.map_or_else(Vec::new, |workload| workload.asks())
}

/// Returns the source span of the part of a workload that causes a request.
fn request_span(text: &str, workload: &SyntaxNode, requested: RequestKind) -> Span {
    let listed = workload.items().iter().flat_map(SyntaxNode::items);
    let mut requests = listed.filter_map(|line| line.field(text, "ask"));
    let number = |node: &SyntaxNode| node.field(text, "kind")?.text(text).parse::<u32>().ok();
    let is_match = |node: &&SyntaxNode| match requested {
        RequestKind::Own { kind, .. } if node.name(text) == Some("Own") => {
            number(node) == Some(kind)
        }
        _ => node.name(text) == Some(requested.name()),
    };
    if let Some(request) = requests.find(is_match) {
        return request.span;
    }
    let request_name = requested.name().to_lowercase();
    let causes_request = |name: &str| request_name.starts_with(name.trim_end_matches('s'));
    let setting = workload.fields().iter().find(|field| causes_request(field.name(text)));
    setting.map_or(workload.name.unwrap_or(workload.anchor()), |field| field.value.span)
}

#[cfg(test)]
mod tests {
    use super::{
        super::{load::load, plan::Plan},
        *,
    };
    use crate::{
        base::{ids::Seed, text::source::EditedText},
        engine::{
            events::operations::{HistoryEntry, OpOutcome},
            observe::trace::Recording,
        },
    };
    use std::collections::BTreeMap;

    /// Loads a scenario with the given protocol and workload, both written in RON.
    fn plan(protocol: &str, workload: &str) -> Result<Plan, Vec<Diagnostic>> {
        let text = format!(
            "Scenario(title: \"t\", protocol: {protocol}, network: (latency: Fixed(\"1ms\")), \
             workload: {workload}, clients: (server: Leader), checks: [], run: (for: \"5s\"))"
        );
        let loaded = load(&Registry::built_in(), "t", &EditedText::new(&text));
        loaded.map_err(|error| error.mistakes)
    }

    /// One request of every kind except cancellation, in dependency order.
    const REQUESTS: [&str; 12] = [
        "Write(key: 1, value: 5)",
        "Read(key: 1)",
        "Rename(from: 1, to: 2)",
        "Delete(key: 2)",
        "Transfer(from: 0, to: 1, amount: 1)",
        "Audit",
        "Cas(key: 3, expected: 0, value: 6)",
        "Append(key: 1, value: 7)",
        "Charge(key: 1, amount: 8)",
        "Own(kind: 1, key: 1, value: 4294967297)",
        "Own(kind: 3, key: 10, value: 0)",
        "Own(kind: 9, key: 0, value: 0)",
    ];

    /// The delays, in milliseconds, after which an order in progress is cancelled.
    const CANCELLED_AFTER: [u64; 6] = [0, 1, 2, 3, 5, 8];

    fn all_requests_workload() -> String {
        let ask = |at: u64, op: u64, ask: &str| format!("(at: \"{at}ms\", op: {op}, ask: {ask})");
        let plain = (1..).zip(REQUESTS).map(|(op, request)| ask(1_000 + op * 100, op, request));
        let cancelled = (0..).zip(CANCELLED_AFTER).flat_map(|(nth, after)| {
            let at = 2_500 + nth * 100;
            let order = 20 + nth;
            let cancel = format!("Own(kind: 2, key: {order}, value: 0)");
            [ask(at, order, REQUESTS[9]), ask(at + after, order + 10, &cancel)]
        });
        // A protocol without `Rename` still has the row under its original key.
        let deleted = [ask(2_400, 19, "Delete(key: 1)")];
        let all = plain.chain(deleted).chain(cancelled);
        format!("Requests([{}])", all.collect::<Vec<_>>().join(", "))
    }

    /// Sends every kind of request to a protocol, supported or not, and returns the client history.
    fn send_all_requests(
        protocol: &dyn crate::engine::sim::runner::ProtocolFactory,
    ) -> Vec<HistoryEntry> {
        let example = protocol.example().workload;
        let shop = r#"services: {"shop": (handlers: [(on: Request("checkout"), do: [Reply])])}"#;
        let settings = if protocol.name() == "System" { shop } else { "" };
        let mut plan = plan(&format!("{}({settings})", protocol.name()), example)
            .expect("the protocol's example workload is valid");
        let text = all_requests_workload();
        let tree = SyntaxTree::parse(&text).expect("the text is valid RON");
        let named = decode_named(&text, &tree.root).expect("the workload has a name");
        let registry = Registry::built_in();
        let entry = registry.workloads().iter().find(|entry| entry.name == "Requests");
        let workload = (entry.expect("the workload is built in").build)(&text, &named)
            .expect("the workload is valid");
        let mut setup = (*plan.setup).clone();
        (setup.workload, setup.until) = (workload, setup.end);
        setup.manners.server = crate::engine::clients::retry_policy::ServerSelection::Leader;
        plan.setup = std::sync::Arc::new(setup);
        plan.runner().run(Seed(1), Recording::HashOnly).history
    }

    #[test]
    fn protocols_serve_exactly_the_requests_they_declare() {
        for protocol in Registry::built_in().protocols() {
            let supported = protocol.requests();
            assert!(
                !supported.is_empty(),
                "{} must support at least one kind of request",
                protocol.name()
            );
            let mut done: BTreeMap<RequestKind, bool> = BTreeMap::new();
            for entry in send_all_requests(protocol) {
                let is_done = matches!(entry.ending, Some((_, OpOutcome::Ok(_))));
                *done.entry(RequestKind::of(entry.operation)).or_default() |= is_done;
            }
            assert_eq!(done.len(), REQUESTS.len() + 1);
            for (kind, is_done) in done {
                let known = supported.iter().any(|known| known.is(kind));
                // Manual decisions need a failure (see `manual_intervention.ron`), and transfers
                // need an open account (see `event_sourcing/happy_path.ron`).
                let is_bank = ["EventSourcing", "Cqrs"].contains(&protocol.name());
                let is_unopened = is_bank && kind == RequestKind::Transfer;
                // The log's transfers and audits need a setting (see `wal/small_transfers.ron`).
                let is_disabled = protocol.name() == "Wal"
                    && matches!(kind, RequestKind::Transfer | RequestKind::Audit);
                if !kind.is(crate::vocabulary::orders::DECIDE_ORDER_REQUEST)
                    && !is_unopened
                    && !is_disabled
                {
                    assert_eq!(
                        is_done,
                        known,
                        "{} must complete {kind:?} exactly if it declares support for it",
                        protocol.name()
                    );
                }
            }
        }
    }

    #[test]
    fn unsupported_requests_are_located_and_suggest_workloads() {
        let one = |protocol, workload| {
            let diagnostics = plan(protocol, workload).err().expect("the workload is unsupported");
            assert_eq!(diagnostics.len(), 1, "{diagnostics:?}");
            diagnostics.into_iter().next().expect("there is a diagnostic")
        };
        let at =
            |diagnostic: &Diagnostic, length| diagnostic.span.end - diagnostic.span.start == length;
        let charges = one("TwoPhaseCommit()", "Charges(clients: 1)");
        let help = "it supports `Transfer`, `Audit`; compatible workloads: `Transfers`";
        assert_eq!(charges.message, "TwoPhaseCommit does not support the request `Charge`");
        assert_eq!(charges.help, [help]);
        assert!(at(&charges, "Charges".len()));
        let audits = one("SagaOrchestration()", r#"Transfers(clients: 1, audits: "10%")"#);
        assert!(at(&audits, r#""10%""#.len()));
        let delete =
            r#"Requests([(at: "0ms", ask: Read(key: 1)), (at: "1ms", ask: Delete(key: 1))])"#;
        assert!(at(&one("PrimaryReplica()", delete), "Delete(key: 1)".len()));
        assert!(plan("Cdc()", delete).is_ok());
    }
}

//! Runs the failing run's requests one at a time, so that a change can be compared with the original
//! where no race and no fault plays a part.
//!
//! ```text
//!   the requests, 1 s apart · one instance · no faults, computation or duplicates
//!        ├─ no provider refuses ────────────▶ Behaviour
//!        └─ one operation always refuses ───▶ Behaviour, for each operation that can
//! ```
//!
//! A repair must change the result of a request that violates the rule even so, and therefore such
//! requests are left out.

use super::{
    super::{Experimenter, Override},
    behaviour::Behaviour,
};
use crate::{
    base::text::source::SyntaxKind, blueprint::actions::ActionKind,
    engine::events::format::DynamicValue, scenario::custom_history::CustomHistory,
    search::prelude::*,
};

const REQUESTS_MAX: usize = 24;
/// The number of requests that are left out because they violate the rule.
const DROPPED_MAX: usize = 12;
const REFUSING_MAX: usize = 3;
/// In milliseconds. The first request avoids the round times at which timers tick.
const FIRST_AT: usize = 1_137;
const GAP: usize = 1_000;
const TAIL: usize = 10_000;
/// Long enough for a sender to finish before its job or webhook arrives.
const DELIVERY_DELAY: &str = "\"100ms\"";
pub(super) const EVENTS_MAX: u64 = 200_000;
/// The sections of a scenario that disturb a run, each with its neutral value.
const CALM: [(&str, &str); 10] = [
    ("faults", "[]"),
    ("chaos", "(enabled: false)"),
    ("script", "()"),
    ("network", "()"),
    ("disk", "()"),
    ("clocks", "()"),
    ("service", "[]"),
    ("weather", "None"),
    ("clients", "()"),
    ("swarm", "()"),
];

/// How the external providers answer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Providers<'a> {
    /// At once. The operation with this path refuses every call.
    Prompt(Option<&'a str>),
    /// With their own latency.
    Slow,
}

/// The serial runs of the unchanged scenario.
#[derive(Default)]
pub(super) struct SerialRuns {
    runs: Vec<SerialRun>,
    /// Whether there is a run without refusals, and one for each operation that can refuse.
    pub(super) is_complete: bool,
}

struct SerialRun {
    /// In the syntax of `Requests`.
    requests: Vec<String>,
    /// The path of the provider's operation that refuses every call.
    refusing: Option<String>,
    behaviour: Behaviour,
}

impl SerialRuns {
    /// Has no run if the scenario cannot run serially, or violates the rule with any requests.
    pub(super) fn of(experimenter: &mut Experimenter<'_>) -> Self {
        let plan = experimenter.failing.plan;
        let Ok(tree) = SyntaxTree::parse(&plan.text) else { return Self::default() };
        let requests = requests(&experimenter.failing.captured.run, &tree, &plan.text);
        let can_refuse = |path: &String| tree.find(&plan.text, &format!("{path}.refuses")).is_ok();
        let refusing = operations(&tree, &plan.text).into_iter().filter(can_refuse);
        let variants: Vec<_> = [None].into_iter().chain(refusing.map(Some)).collect();
        let tried = variants.iter().take(1 + REFUSING_MAX).cloned();
        let runs: Vec<_> = tried
            .filter_map(|refusing| original(experimenter, requests.clone(), refusing))
            .collect();
        Self { is_complete: runs.len() == variants.len(), runs }
    }

    pub(super) fn behaviours(&self) -> impl Iterator<Item = &Behaviour> {
        self.runs.iter().map(|run| &run.behaviour)
    }

    /// Returns the overrides for the same requests with providers that are as slow as in the scenario.
    pub(super) fn with_latency(&self, plan: &Plan) -> Option<Vec<Override>> {
        overrides(plan, &self.runs.first()?.requests, Providers::Slow)
    }

    /// Returns the first difference of a changed scenario, or `Err` if nothing could be compared.
    pub(super) fn difference(
        &self,
        experimenter: &mut Experimenter<'_>,
        sets: &[Override],
        plan: &Plan,
    ) -> Result<Option<String>, ()> {
        self.runs.first().ok_or(())?;
        for SerialRun { requests, refusing, behaviour } in &self.runs {
            let serial =
                overrides(plan, requests, Providers::Prompt(refusing.as_deref())).ok_or(())?;
            let run =
                experimenter.record(&[sets, &serial].concat(), Seed(1), EVENTS_MAX).ok_or(())?;
            let changed = Behaviour::of(&run, run.catalog.blueprint().ok_or(())?);
            if let Some(difference) = behaviour.difference(&changed) {
                return Ok(Some(difference));
            }
        }
        Ok(None)
    }
}

fn original(
    experimenter: &mut Experimenter<'_>,
    mut requests: Vec<String>,
    refusing: Option<String>,
) -> Option<SerialRun> {
    let failing = experimenter.failing;
    for _ in 0..=DROPPED_MAX {
        let run = experimenter.record(
            &overrides(failing.plan, &requests, Providers::Prompt(refusing.as_deref()))?,
            Seed(1),
            EVENTS_MAX,
        )?;
        let result =
            run.judgements.iter().find(|result| result.property == failing.target.property);
        let Some(Verdict::Violated(witness)) = result.map(|result| &result.verdict) else {
            return Some(SerialRun {
                requests,
                refusing,
                behaviour: Behaviour::of(&run, run.catalog.blueprint()?),
            });
        };
        let at = witness.citations.last()?.at;
        requests.remove(run.history.iter().rposition(|call| call.invoked_at <= at)?);
        requests.first()?;
    }
    None
}

/// Returns the first requests of a run and the first one of each other operation, without double clicks.
fn requests(run: &Run, tree: &SyntaxTree, text: &str) -> Vec<String> {
    let streams = tree.find(text, "workload[0]").map_or(&[][..], |list| list.items());
    let has_repeats = streams.iter().any(|stream| stream.field(text, "repeats").is_some());
    let history = CustomHistory::of(run);
    let mut requests = Vec::new();
    let mut operations = Vec::new();
    for call in run.history.iter().filter_map(|call| history.asked(call)) {
        let written = call.written();
        let operation = operation_of(&call);
        let has_room = requests.len() < REQUESTS_MAX || !operations.contains(&operation);
        if has_room && !(has_repeats && requests.contains(&written)) {
            requests.push(written);
            operations.push(operation);
        }
    }
    requests
}

fn operation_of(call: &DynamicValue) -> Option<String> {
    let DynamicValue::Word(_, fields) = call else { return None };
    fields.first().map(|(_, operation)| operation.written())
}

/// Returns the paths of the entries of the map at `path`.
fn entries(tree: &SyntaxTree, text: &str, path: &str) -> Vec<String> {
    let Ok(SyntaxKind::Map(entries)) = tree.find(text, path).map(|map| &map.kind) else {
        return Vec::new();
    };
    entries.iter().filter_map(|(name, _)| Some(format!("{path}.{}", name.string(text)?))).collect()
}

fn operations(tree: &SyntaxTree, text: &str) -> Vec<String> {
    let providers = entries(tree, text, "protocol.externals").into_iter();
    providers.flat_map(|provider| entries(tree, text, &format!("{provider}.operations"))).collect()
}

/// Returns the overrides that make a scenario serial.
fn overrides(plan: &Plan, requests: &[String], providers: Providers<'_>) -> Option<Vec<Override>> {
    let text = &plan.text;
    let code = &plan.catalog.blueprint()?.code;
    let tree = SyntaxTree::parse(text).ok()?;
    let is_written = |path: &str| tree.find(text, path).is_ok();
    let mut neutral: Vec<(String, &str)> =
        CALM.map(|(path, value)| (path.to_owned(), value)).into();
    let mut sets: Vec<Override> = Vec::new();
    for service in entries(&tree, text, "protocol.services") {
        let finished = "(at: \"0s\", every: \"10ms\", stop_delay: \"0s\", downtime: \"1ms\")";
        neutral.extend([
            (format!("{service}.instances"), "1"),
            (format!("{service}.deploy"), finished),
        ]);
    }
    neutral.extend(
        entries(&tree, text, "protocol.databases")
            .iter()
            .map(|database| (format!("{database}.restore"), "None")),
    );
    neutral.extend(
        entries(&tree, text, "protocol.caches")
            .iter()
            .map(|cache| (format!("{cache}.loses_invalidations"), "None")),
    );
    neutral
        .extend(code.handlers.iter().map(|handler| (format!("{}.on.until", handler.path), "None")));
    for queue in entries(&tree, text, "protocol.queues") {
        sets.push((format!("{queue}.duplicates"), "\"0%\"".to_owned()));
        sets.push((format!("{queue}.delay"), DELIVERY_DELAY.to_owned()));
    }
    for operation in operations(&tree, text) {
        let refuses =
            if providers == Providers::Prompt(Some(&operation)) { "\"100%\"" } else { "\"0%\"" };
        neutral.push((format!("{operation}.refuses"), refuses));
        if providers != Providers::Slow {
            neutral.push((format!("{operation}.latency"), "None"));
        }
        if is_written(&format!("{operation}.webhook")) {
            sets.push((format!("{operation}.webhook.duplicates"), "\"0%\"".to_owned()));
            sets.push((format!("{operation}.webhook.delay"), format!("Fixed({DELIVERY_DELAY})")));
        }
    }
    let computations = (0..code.actions.len())
        .filter(|action| matches!(code.actions[*action].kind, ActionKind::Compute));
    neutral.extend(computations.map(|action| (code.path_of(action), "Compute(Fixed(\"1us\"))")));
    sets.extend(
        neutral
            .into_iter()
            .filter(|(path, _)| is_written(path))
            .map(|(path, value)| (path, value.to_owned())),
    );
    let request = |(index, call): (usize, &String)| {
        format!("(at: \"{}ms\", client: {}, ask: {call})", FIRST_AT + index * GAP, index + 1)
    };
    let listed: Vec<String> = requests.iter().enumerate().map(request).collect();
    let workload = if listed.is_empty() {
        "Calls([])".to_owned()
    } else {
        format!("Requests([{}])", listed.join(", "))
    };
    let length = FIRST_AT + requests.len() * GAP + TAIL;
    sets.extend([
        ("workload".to_owned(), workload),
        ("run".to_owned(), format!("(for: \"{length}ms\", quiet_tail: \"{TAIL}ms\")")),
    ]);
    Some(sets)
}

//! Prepares a scenario for aimed chaos: its targets, its clients and its quiet tail.
//!
//! ```text
//!   declared hints, or the durations in the settings ─┬─▶ sites · timeouts ──▶ Aim
//!   a fault-free run ─────────────────────────────────┴─▶ shorter patience · longer quiet tail
//! ```
//!
//! A client that waits for a lost request sends nothing else, and work that waits for a session to
//! expire looks lost if the run ends first. Both depend on the faults, not on the design, so both
//! are corrected here.

use super::{ChaosSettings, profile::Measurement};
use crate::{
    base::{draws::Draws, ids::NodeSet, model_version::Correction, order::Order as _},
    engine::{
        api::fault_hints::{AutomaticFailover, FaultHints, Timeout},
        clients::{NextTiming, OperationRng},
        faults::{
            TriggerEvent,
            chaos::{Aim, Site},
        },
        observe::counters::Counters,
    },
    scenario::{plan::Plan, prelude::*},
};

/// The longest recovery that the quiet tail waits for. Idle time still costs heartbeats and polls.
const RECOVERY_MAX: Duration = Duration::from_secs(600);

/// Returns the targets of a plan, and adapts `setup` to them. `root` is the plan's syntax.
pub(super) fn prepare(
    (plan, root): (&Plan, &SyntaxNode),
    setup: &mut RunSetup,
    settings: &ChaosSettings,
    measured: &Measurement,
) -> Aim {
    let catalog = &plan.catalog;
    let profile = &measured.profile;
    let mut hints = catalog.fault_hints().cloned().unwrap_or_else(|| inferred_hints(plan));
    if setup.manners.is_active() {
        let nodes = hints.handlers.union(catalog.serving.iter().copied().collect());
        hints.timeouts.push(Timeout { nodes, length: setup.manners.timeout });
    }
    // A shorter duration is a latency or an interval.
    hints.timeouts.retain(|timeout| profile.outages.0 * 8 < timeout.length);
    let outage_max = settings.outage_max.unwrap_or(profile.until.saturating_since(Time::ZERO));
    add_durations(&mut hints, &measured.expiries, profile.outages.0 * 8, outage_max);
    let roles = profile.roles.iter().map(|role| role.iter().copied().collect::<NodeSet>());
    let roles: Vec<NodeSet> = roles.collect();
    let is_target = |role: &NodeSet| !role.minus(hints.proxies).is_empty();
    let targets: Vec<NodeSet> = roles.iter().copied().filter(is_target).collect();
    let ends = measured.history.iter().map(|it| it.ending.map_or(it.invoked_at, |(at, _)| at));
    let active_until = ends.max().unwrap_or(profile.busy_until).as_nanos().max(1);
    let active_until = Time::from_nanos(rounded(active_until)).min(profile.until);
    let active_until = active_until.max(Time::from_nanos(1));
    if root.field(&plan.text, "patience").is_none() {
        shorten_patience(setup, &measured.history, active_until);
    }
    let deadline = super::deadlines::longest(&plan.text, root).min(RECOVERY_MAX);
    let work = profile.busy_until.saturating_since(Time::ZERO);
    let recovery = hints.recoveries.iter().copied().filter(|it| *it <= RECOVERY_MAX).max();
    lengthen_quiet_tail(setup, deadline.max(recovery.unwrap_or(Duration::ZERO) + work));
    let sites = sites(&measured.counters, catalog, &roles, &hints);
    let failover = catalog.attachment.get::<AutomaticFailover>();
    Aim {
        claims: claims(&sites, &measured.counters, catalog, &hints),
        sites,
        failover: failover.filter(|_| setup.version.has(Correction::FailoverFocus)).map(|it| it.0),
        roles: if targets.is_empty() { roles } else { targets },
        outage_max: outage_max.max(profile.outages.1),
        selects_latencies: root.field(&plan.text, "weather").is_none(),
        active_until,
        hints,
    }
}

/// Treats each duration of the handlers that an outage can outlast as the expiry of a claim, which
/// any handler may hold.
fn add_durations(
    hints: &mut FaultHints,
    measured: &[Duration],
    min: Duration,
    outage_max: Duration,
) {
    let lengths = hints.durations.iter().map(|(length, _)| *length).chain(measured.iter().copied());
    for length in lengths.filter(|length| min < *length && *length < outage_max) {
        let timeout = Timeout { nodes: hints.handlers, length };
        if !hints.timeouts.contains(&timeout) {
            hints.timeouts.push(timeout);
        }
        hints.recoveries.push(length);
        for window in hints.windows.iter_mut().filter(|window| !window.expiries.contains(&length)) {
            window.expiries.push(length);
        }
    }
}

/// Warns once of each duration of the handlers that is too long to aim a fault beyond it.
pub(super) fn unreached_durations(
    aim: &Aim,
    setup: &RunSetup,
    settings: &ChaosSettings,
    outage_min: Duration,
) -> Vec<Diagnostic> {
    // The quiet tail ends every outage.
    let heal_at = setup.heal_at.expect("chaos adds a quiet tail");
    let limit = aim.outage_max.min(heal_at.saturating_since(Time::ZERO));
    let mut unreached = aim.hints.durations.clone();
    unreached.retain(|&(length, _)| {
        Duration::ZERO < length
            && (limit <= length || limit < length + Aim::margin(length, outage_min))
    });
    unreached.order_by_key(|duration| *duration);
    unreached.dedup_by_key(|(length, _)| *length);
    let limits = match (settings.outage_max, settings.until) {
        (Some(_), _) => "`run.for` and `chaos.outage_max`",
        (None, Some(_)) => "`run.for` and `chaos.until`",
        (None, None) => "`run.for`",
    };
    let warning = |(length, span): (Duration, Span)| {
        let relation = if limit <= length { "outlasts" } else { "is aimed beyond" };
        let message = format!(
            "no fault of aimed chaos {relation} the interval of {length}: outages last at most {limit}"
        );
        let help = format!("to test its expiry, shorten it, or set {limits} well beyond it");
        Diagnostic::warning(Code::BadSetting, span, message).label("has this interval").help(help)
    };
    unreached.into_iter().map(warning).collect()
}

/// Takes every duration in the settings of a protocol without hints for a timeout of all nodes.
fn inferred_hints(plan: &Plan) -> FaultHints {
    let nodes = (0..plan.catalog.nodes.len() as u16).map(NodeId).collect();
    let mut hints = FaultHints::default();
    for length in plan.configured.settings().split('"').filter_map(|text| text.parse().ok()) {
        let timeout = Timeout { nodes, length };
        if !hints.timeouts.contains(&timeout) {
            hints.timeouts.push(timeout);
        }
    }
    hints
}

/// Rounds up to three significant bits, so that a small change of the scenario usually leaves a
/// seed's faults unchanged.
fn rounded(count: u64) -> u64 {
    count.next_multiple_of(1 << count.max(1).ilog2().saturating_sub(2))
}

/// Lists the steps of a fault-free run, and its sends and forces by role.
fn sites(
    counters: &Counters,
    catalog: &Catalog,
    roles: &[NodeSet],
    hints: &FaultHints,
) -> Vec<Site> {
    let mut sites = Vec::new();
    let mut add = |event, label: usize, nodes: NodeSet, count, expiries| {
        if count > 0 && !nodes.minus(hints.proxies).is_empty() {
            sites.push(Site { event, label: label as u16, nodes, count: rounded(count), expiries });
        }
    };
    let all = (0..catalog.nodes.len() as u16).map(NodeId).collect();
    for (step, &count) in counters.steps.iter().enumerate() {
        match hints.windows.iter().find(|window| usize::from(window.step) == step) {
            Some(it) => add(TriggerEvent::Step, step, it.nodes, count, Some(it.expiries.clone())),
            None if hints.windows.is_empty() => add(TriggerEvent::Step, step, all, count, None),
            None => {}
        }
    }
    for (role, &nodes) in roles.iter().enumerate() {
        for label in 0..catalog.messages.names().len() {
            add(TriggerEvent::Send, label, nodes, counters.messages_of(role, label).sent, None);
        }
        for label in 0..catalog.records.names().len() {
            add(TriggerEvent::Force, label, nodes, counters.records_of(role, label).forced, None);
        }
    }
    sites
}

/// Lists the sites between a worker's claim of a job and the job's completion: the declared steps, and
/// the calls of those workers.
fn claims(sites: &[Site], counters: &Counters, catalog: &Catalog, hints: &FaultHints) -> Vec<Site> {
    let is_claim = |it: &&Site| it.event == TriggerEvent::Step && hints.claims.contains(&it.label);
    let counted =
        |site: &Site| Site { count: counters.steps[usize::from(site.label)], ..site.clone() };
    let steps: Vec<Site> = sites.iter().filter(is_claim).map(counted).collect();

    let is_call = |site: &&Site| {
        site.event == TriggerEvent::Send
            && catalog.messages.names()[usize::from(site.label)] == "Call"
            && steps.iter().any(|step| step.nodes == site.nodes)
    };
    steps.iter().chain(sites.iter().filter(is_call)).cloned().collect()
}

/// Lets closed-loop clients without retries give up soon after the slowest fault-free operation:
/// after four times its latency, or 1/64 of the workload's duration if that is longer.
fn shorten_patience(setup: &mut RunSetup, history: &[HistoryEntry], active_until: Time) {
    let draws = Draws::new(Seed(0));
    let is_closed_loop = |entry: &HistoryEntry| {
        let request = setup.workload.next(&mut OperationRng::new(&draws, entry.client, 0));
        matches!(request.again, NextTiming::Thinking(_))
    };
    if !setup.manners.pauses.is_empty() || !history.iter().any(is_closed_loop) {
        return;
    }
    let latencies = history.iter().filter_map(|it| Some(it.ending?.0 - it.invoked_at));
    let slowest = latencies.max().unwrap_or(setup.patience).as_nanos();
    let nanos = slowest.saturating_mul(4).max(active_until.as_nanos() / 64);
    let patience = Duration::from_millis(rounded(nanos.div_ceil(1_000_000).max(1)));
    setup.patience = setup.patience.min(patience);
}

fn lengthen_quiet_tail(setup: &mut RunSetup, needed: Duration) {
    let heal_at = setup.heal_at.expect("chaos adds a quiet tail");
    setup.end = setup.end.max(heal_at.checked_add(needed).unwrap_or(setup.end));
}

#[cfg(test)]
mod tests {
    use crate::{
        base::text::source::EditedText,
        scenario::{load::load, registry::Registry},
    };

    /// Loads a scenario whose SQL uses the time interval `interval`, with the random faults in
    /// `chaos`. Returns each warning about the interval, with the source text that it points at.
    fn warnings(interval: &str, chaos: &str) -> Vec<(String, String)> {
        let text = format!(
            r#"Scenario(
                title: "Holds",
                protocol: System(
                    databases: {{"db": (schema: "CREATE TABLE holds (id serial PRIMARY KEY, expires timestamptz);")}},
                    services: {{"shop": (database: "db", handlers: [(on: Request("buy"), do: [
                        Sql("INSERT INTO holds (expires) VALUES (now() + interval '{interval}')"),
                        Sql("DELETE FROM holds WHERE expires < now() - interval '{interval}'"),
                    ])])}},
                ),
                workload: Calls([(to: "shop.buy", rate: "1/s", until: "3s")]),
                checks: [Rules({{"dated": Finally(no_rows: "SELECT id FROM holds WHERE expires IS NULL")}})],
                chaos: {chaos},
                run: (for: "10s"),
            )"#
        );
        let plan = load(&Registry::built_in(), "holds", &EditedText::new(text))
            .expect("the scenario loads");
        let own = plan.warnings.iter().filter(|warning| warning.message.contains("the interval"));
        own.map(|warning| (warning.message.clone(), warning.span.of(&plan.text).to_owned()))
            .collect()
    }

    #[test]
    fn an_interval_beyond_the_longest_outage_gets_one_warning_at_its_first_statement() {
        for (interval, chaos, relation) in [
            ("15 minutes", "(mode: Aimed)", "outlasts"),
            ("15 minutes", r#"(mode: Aimed, outage_max: "2000s")"#, "outlasts"),
            ("5 seconds", r#"(mode: Aimed, outage_max: "2s")"#, "outlasts"),
            ("9500 milliseconds", "(mode: Aimed)", "is aimed beyond"),
        ] {
            let found = warnings(interval, chaos);
            assert_eq!(found.len(), 1, "{interval}, {chaos}: {found:?}");
            assert!(found[0].0.contains(relation), "{found:?}");
            assert!(found[0].1.contains("INSERT INTO holds"), "{found:?}");
        }
    }

    #[test]
    fn a_short_interval_and_broad_chaos_get_no_warning() {
        assert!(warnings("5 seconds", "(mode: Aimed)").is_empty());
        assert!(warnings("15 minutes", "()").is_empty());
    }
}

//! Checks a shrunk scenario against its original, using only the loader and the engine.
//!
//! ```text
//!   original@seed ─┬─▶ settings · nodes · latencies · fault durations · timers · load · cause
//!   shrunk text  ──┘
//! ```
//!
//! The range of a timer is known only to its protocol, so it is estimated by replaying the run up
//! to that timer with several seeds.

use splitbrain::{
    base::{
        ids::Seed,
        sampler::Sampler,
        text::{decode::decode, source::SyntaxTree},
        time::Duration,
    },
    checkers::Verdict,
    engine::{
        faults::{
            FaultAction, FaultDuration,
            script::{
                DelayKey, DelaySource, DeliveryOutcome, InjectionPoint, MessageKey, RandomDecision,
                Script, ScriptFallback, TrafficKind,
            },
        },
        network::latency::LatencyModel,
        observe::trace::Recording,
        sim::setup::RunSetup,
    },
    scenario::{plan::Plan, registry::Registry, run::Run, script::ScriptText},
    search::freeze::freeze,
};
use std::sync::Arc;

/// The number of scripted timers per scenario whose range is estimated, and the samples for each.
const TIMERS_MAX: usize = 4;
const SAMPLES: u64 = 24;

/// The report on a result without faults, if the whole script of the original needs none either.
pub(super) const FAULTS_REPLACED: &str = "the script of the original fails without its faults";

/// A failing run and the result of shrinking it.
pub(crate) struct Audit<'a> {
    pub(crate) registry: &'a Registry,
    pub(crate) property: &'a str,
    pub(crate) original: &'a Plan,
    pub(crate) original_run: &'a Run,
    pub(crate) shrunk: &'a Plan,
    pub(crate) shrunk_run: &'a Run,
}

fn require(condition: bool, problem: impl FnOnce() -> String) -> Result<(), String> {
    if condition { Ok(()) } else { Err(problem()) }
}

fn contains(distribution: &Sampler, duration: Duration) -> bool {
    (distribution.min()..=distribution.max()).contains(&duration)
}

impl Audit<'_> {
    /// Describes each way in which shrinking changed the system under test.
    pub(crate) fn problems(&self) -> Vec<String> {
        let checks = [
            Self::settings,
            Self::policies,
            Self::latencies,
            Self::fault_durations,
            Self::timers,
            Self::load,
            Self::cause,
        ];
        checks.iter().filter_map(|check| check(self).err()).collect()
    }

    fn script(&self) -> ScriptText {
        let text = &self.shrunk.text;
        let root = SyntaxTree::parse(text).expect("the file loads").root;
        let script = root.field(text, "script").expect("a shrunk scenario has a script");
        decode(text, script.span).expect("the file loads")
    }

    /// Checks that shrinking kept the protocol settings. It may lower one number per removed node.
    fn settings(&self) -> Result<(), String> {
        let (nodes, kept) = (&self.original.catalog.nodes, &self.shrunk.catalog.nodes);
        require(kept.iter().all(|node| nodes.contains(node)), || format!("new nodes: {kept:?}"))?;
        let written = freeze(self.original, self.original_run).protocol;
        let kept_settings = freeze(self.shrunk, self.shrunk_run).protocol;
        let words = |text: &str| -> Vec<String> {
            text.split(|c: char| c.is_whitespace() || ",()".contains(c)).map(Into::into).collect()
        };
        let (before, after) = (words(&written), words(&kept_settings));
        let changed: Vec<_> = before.iter().zip(&after).filter(|(old, new)| old != new).collect();
        let is_smaller = |&(old, new): &(&String, &String)| matches!((old.parse::<u32>(), new.parse::<u32>()), (Ok(old), Ok(new)) if new < old);
        let is_kept = before.len() == after.len()
            && changed.iter().all(is_smaller)
            && changed.len() <= nodes.len() - kept.len()
            && (!changed.is_empty()
                || self.original.configured.settings() == self.shrunk.configured.settings());
        require(is_kept, || format!("{written} became {kept_settings}"))
    }

    /// Checks that shrinking kept the client policy, disabled steps, checks and queue limits.
    fn policies(&self) -> Result<(), String> {
        let describe = |plan: &Plan| {
            let RunSetup { patience, manners, ablated, geometry, link, service, .. } = &*plan.setup;
            let mut queues: Vec<_> =
                service.iter().map(|one| (one.queue_max, one.others)).collect();
            queues.dedup();
            format!("{:?}", (patience, manners, ablated, geometry, link.order, queues))
                + &plan.written_checks().join(" ")
        };
        let (before, after) = (describe(self.original), describe(self.shrunk));
        require(before == after, || format!("{before} became {after}"))?;
        let is_possible = |time: &Sampler| {
            let mut originals = self.original.setup.service.iter();
            originals.any(|one| contains(&one.time, time.min()) && contains(&one.time, time.max()))
        };
        let service = &self.shrunk.setup.service;
        require(service.iter().all(|one| is_possible(&one.time)), || format!("{service:?}"))
    }

    /// Checks that each message and fsync latency in the shrunk run is one that the original
    /// scenario can produce, or that occurred in the original run.
    fn latencies(&self) -> Result<(), String> {
        let seen: Vec<Duration> = self.original_run.decisions.iter().flat_map(durations).collect();
        for decision in &self.shrunk_run.decisions {
            for latency in durations(decision) {
                let is_possible = match decision {
                    RandomDecision::Message(_, key, _) => {
                        self.can_draw(*key, latency) || self.had_latency(*key, latency)
                    }
                    RandomDecision::Span(DelayKey { awaited: DelaySource::Timer(_), .. }, _) => {
                        true
                    }
                    _ => contains(&self.original.setup.force, latency) || seen.contains(&latency),
                };
                require(is_possible, || format!("impossible latency: {decision:?}"))?;
            }
        }
        Ok(())
    }

    /// Returns whether the original run had this latency for such a message on the same link.
    fn had_latency(&self, key: MessageKey, latency: Duration) -> bool {
        let names = |plan: &Plan, key: MessageKey| {
            (plan.catalog.endpoint(key.from), plan.catalog.endpoint(key.to), key.carried)
        };
        self.original_run.decisions.iter().any(|decision| {
            matches!(decision, RandomDecision::Message(_, other, DeliveryOutcome::Takes(all))
                if all.contains(&latency) && names(self.original, *other) == names(self.shrunk, key))
        })
    }

    /// Returns whether the original scenario's latency distributions can produce this latency.
    fn can_draw(&self, key: MessageKey, latency: Duration) -> bool {
        let (setup, catalog) = (&*self.original.setup, &self.original.catalog);
        let names = [key.from, key.to].map(|end| self.shrunk.catalog.endpoint(end));
        let (link, of_label) = match key.carried {
            TrafficKind::Message(label) => {
                let mut links = setup.links.iter();
                let own = links.find(|((from, to), _)| {
                    [catalog.endpoint(*from), catalog.endpoint(*to)] == names
                });
                let of_label = setup.by_label.get(usize::from(label)).and_then(Option::as_ref);
                (own.map_or(&setup.link, |(_, link)| link), of_label)
            }
            TrafficKind::Request | TrafficKind::Reply => (&setup.client_link, None),
        };
        let is_on_link = |drawn| contains(of_label.unwrap_or(&link.latency), drawn);
        let may_replay = link.replay.as_word() > 0;
        // Adversarial latency models stop at 1,000 times the median.
        let is_adversarial = setup.weather != LatencyModel::Measured
            && latency <= link.latency.sample(1 << 63) * 1_000 + link.distance;
        latency.checked_sub(link.distance).is_some_and(is_on_link)
            || may_replay && contains(&link.replay_after, latency)
            || is_adversarial
    }

    /// Checks that each fault's duration is within the range that the original scenario allows.
    fn fault_durations(&self) -> Result<(), String> {
        for rule in &self.shrunk.setup.rules {
            let Some(duration) = fault_duration(&rule.what) else { continue };
            let originals = self.original.setup.rules.iter();
            let is_possible = originals
                .filter(|original| rule.id.starts_with(&original.id))
                .filter_map(|original| fault_duration(&original.what))
                .any(|range| contains(range, duration.min()));
            require(is_possible, || format!("{} lasts {}", rule.id, duration.min()))?;
        }
        Ok(())
    }

    /// Checks that each timer delay fixed by the shrunk scenario is one that the protocol can
    /// choose.
    fn timers(&self) -> Result<(), String> {
        let catalog = &self.shrunk.catalog;
        let mut lines = self.script().timers;
        lines.sort_by_key(|line| std::cmp::Reverse(line.takes));
        for line in lines.into_iter().take(TIMERS_MAX) {
            let label = catalog.timers.names().iter().position(|label| *label == line.label);
            let awaited = DelaySource::Timer(label.expect("the file loads") as u16);
            let node = catalog.find_node(&line.node).expect("the file loads");
            let samples = self.redraw(DelayKey { node, awaited, nth: line.nth });
            let (min, max) = (samples.iter().min(), samples.iter().max());
            let (&min, &max) = min.zip(max).ok_or_else(|| format!("{line:?} is never set"))?;
            let margin = (max - min) / 2;
            let is_possible = min <= line.takes + margin && line.takes <= max + margin;
            require(is_possible, || format!("{line:?} is drawn from about {min}..{max}"))?;
        }
        Ok(())
    }

    /// Returns sample delays for one timer, by replaying the shrunk run with only that timer
    /// random.
    fn redraw(&self, timer: DelayKey) -> Vec<Duration> {
        let mut script = Script::new(ScriptFallback::Drawn);
        for decision in &self.shrunk_run.decisions {
            match decision {
                RandomDecision::Message(_, key, outcome) => {
                    script.decide_message(*key, outcome.clone());
                }
                RandomDecision::Span(key, delay) if *key != timer => {
                    script.decide_span(*key, *delay);
                }
                RandomDecision::Choice(key, _, value) => script.decide_choice(*key, *value),
                RandomDecision::Clock(end, offset, drift) => {
                    script.decide_clock(*end, *offset, *drift);
                }
                RandomDecision::Core(core) => script.decide_core(*core),
                _ => {}
            }
        }
        // Freezing also fixes the unsynced data that survives each crash.
        let frozen = super::load_text(self.registry, &freeze(self.shrunk, self.shrunk_run).text());
        let setup = RunSetup { script, ..RunSetup::clone(&frozen.setup) };
        let mut simulation = frozen.configured.simulation(Arc::new(setup));
        let sample = |seed| {
            simulation.reset(Seed(seed), Recording::Full);
            let (mut scanned, mut is_running) = (0, true);
            while is_running {
                is_running = simulation.step();
                for decision in &simulation.decisions()[scanned..] {
                    match decision {
                        RandomDecision::Span(key, delay) if *key == timer => return Some(*delay),
                        _ => scanned += 1,
                    }
                }
            }
            None
        };
        (1..=SAMPLES).filter_map(sample).collect()
    }

    /// Checks that requests never arrive in a tighter burst than they did in the original run.
    fn load(&self) -> Result<(), String> {
        let shortest = |run: &Run, count: usize| {
            let windows = run.history.windows(count);
            windows.map(|window| window[count - 1].invoked_at - window[0].invoked_at).min()
        };
        for count in 2..=self.shrunk_run.history.len() {
            let (before, after) =
                (shortest(self.original_run, count), shortest(self.shrunk_run, count));
            require(before <= after, || format!("{count} requests in {after:?}, not {before:?}"))?;
        }
        Ok(())
    }

    /// Checks that the shrunk scenario passes without its faults if the original does.
    fn cause(&self) -> Result<(), String> {
        let fails_without_faults = |plan: &Plan, seed| {
            let setup = RunSetup { rules: Vec::new(), ..RunSetup::clone(&plan.setup) };
            let (_, results) = plan.runner_of(Arc::new(setup)).judge(seed);
            let mut violated =
                results.iter().filter(|one| matches!(one.verdict, Verdict::Violated(_)));
            violated.any(|one| one.property == self.property)
        };
        if fails_without_faults(self.original, self.original_run.seed) {
            return Ok(());
        }
        // A fault that loses, delays or duplicates a message is saved as a script line.
        let has_message_faults = self.original_run.decisions.iter().any(|decision| {
            matches!(decision, RandomDecision::Strike(one) if one.place == InjectionPoint::Message)
        });
        if has_message_faults && !self.script().messages.is_empty() {
            return Ok(());
        }
        if self.shrunk.setup.rules.is_empty() {
            let frozen = freeze(self.original, self.original_run).text();
            let is_replaced =
                fails_without_faults(&super::load_text(self.registry, &frozen), Seed(1));
            return Err(if is_replaced { FAULTS_REPLACED } else { "no fault is left" }.to_owned());
        }
        let fails = fails_without_faults(self.shrunk, Seed(1));
        require(!fails, || "it also fails without its faults".to_owned())
    }
}

/// Returns the message latencies or the delay recorded in a random decision.
fn durations(decision: &RandomDecision) -> Vec<Duration> {
    match decision {
        RandomDecision::Message(_, _, DeliveryOutcome::Takes(latencies)) => latencies.clone(),
        RandomDecision::Span(_, delay) => vec![*delay],
        _ => Vec::new(),
    }
}

fn fault_duration(action: &FaultAction) -> Option<&Sampler> {
    let (FaultAction::Crash { down: duration, .. }
    | FaultAction::FailForce { down: duration, .. }
    | FaultAction::Pause { span: duration, .. }
    | FaultAction::Slow { span: duration, .. }
    | FaultAction::StallDisk { span: duration, .. }
    | FaultAction::BadDisk { span: duration, .. }
    | FaultAction::Cut { span: duration, .. }
    | FaultAction::SlowLink { span: duration, .. }) = action
    else {
        return None;
    };
    match duration {
        FaultDuration::For(range) => Some(range),
        FaultDuration::Forever => None,
    }
}

//! Formats an exploration's bounds, completeness and counterexample.
//!
//! ```text
//!   explored   2PC: one transaction
//!   network    a set: a message once sent may arrive any number of times, or never
//!   budgets    1 crash between any two effects
//!   exhausted: every interleaving within these budgets
//!   4,864 distinct states, 40,000 generated, depth 24
//! ```
//!
//! A state count is meaningless without its bounds, so both are shown, and a truncated search is
//! always marked as such. Properties that no path exercised are listed apart from those that hold.

use super::{
    Arguments,
    budgets::{Round, describe_retries},
    deepening::Deepening,
    memory::format_size,
    short_sweep::{SweepViolation, Weight},
    verdict::Verdict,
};
use crate::{
    base::ids::NodeId,
    base::text::{
        plural::{join_with_and, plural},
        sanitize::sanitize,
        wrap::paragraph,
    },
    checkers::{PropertyInfo, rules::is_reachability},
    cli::{
        prelude::*,
        support::{
            loading::LoadedScenario,
            shell::{set_flags, shell_path},
        },
    },
    engine::faults::WrittenRule,
    engine::{
        events::invariants::InvariantKind,
        faults::{CrashMode, FaultAction, FaultRule},
        network::LinkOrder,
        untimed::TimerOrder,
    },
    search::explore::{
        breadth_first::{Counterexample, ExploreResult, SearchBound, SearchEnd, SearchReport},
        models::ModelEntry,
        scope::NodeCrashes,
        world::{Checks, ClientTimeouts, Network, WorldModel, WorldOptions},
    },
};
use serde_json::json;
use std::fmt::Write;

/// The inputs needed to format the exploration of one scenario.
pub(super) struct ExplorationView<'a> {
    pub(super) plan: &'a Plan,
    pub(super) path: String,
    pub(super) model: &'a WorldModel,
    pub(super) explored: &'a ExploreResult,
    pub(super) options: WorldOptions,
    /// The arguments that repeat the search.
    pub(super) arguments: &'a Arguments,
    pub(super) file: &'a LoadedScenario,
    /// The largest budgets that the scenario allows.
    pub(super) last: Round,
    pub(super) deepening: Option<&'a Deepening>,
    /// The memory limit in bytes, if reaching it ended the search.
    pub(super) memory_limit_hit: Option<u64>,
    /// What the verdict assumes of the protocol, if a search could not confirm it.
    pub(super) assumption: Option<String>,
}

impl ExplorationView<'_> {
    pub(super) fn report(&self) -> &SearchReport {
        &self.explored.report
    }

    /// Returns the violation that the sweep before `--deepen` has found, unless the search has one that
    /// says as much about the expectation.
    pub(super) fn sweep_violation(&self) -> Option<&SweepViolation> {
        let swept = self.deepening?.sweep.weightiest(&self.plan.expect)?;
        let Some(found) = self.report().violations.first() else { return Some(swept) };
        let weight = |property| Weight::of(&self.plan.expect, property);
        (weight(&found.violation.property) < weight(swept.property)).then_some(swept)
    }

    /// Returns the command that repeats the result.
    fn command(&self) -> String {
        let Some(violation) = self.sweep_violation() else {
            return self.arguments.command(self.file);
        };
        let path = shell_path(&self.file.path);
        format!(
            "splitbrain run {path} --seed {}{}",
            violation.seed.0,
            set_flags(&self.arguments.sets)
        )
    }

    /// Returns the command with the next larger budgets, if the search has found nothing within its own.
    fn next_command(&self) -> Option<String> {
        if !self.report().is_exhausted() || self.sweep_violation().is_some() {
            return None;
        }
        let round = self.arguments.round(self.last).suggested_after(self.last)?;
        Some(self.arguments.in_round(round, self.last).command(self.file))
    }

    /// Returns the largest budgets that `--deepen` has exhausted.
    fn largest_exhausted(&self) -> &[Round] {
        self.deepening.map_or(&[], |deepening| &deepening.largest_exhausted)
    }

    /// Renders the exploration as text.
    pub(super) fn to_text(&self) -> String {
        let report = self.report();
        let mut text = format!("explored   {}\n", sanitize(&self.plan.title));
        let mut line = |name: &str, value: &str| _ = writeln!(text, "{name:<10} {value}");
        line("scenario", &format!("{} ({})", self.path, self.plan.protocol));
        for (index, operation) in self.model.asked().iter().enumerate() {
            let entry = operation.entry;
            let node = match self.model.tries_receivers(index) {
                true => "any server",
                false => self.plan.catalog.node(entry.node),
            };
            line("operation", &format!("{} of {node}: {}", entry.op, self.model.request(&entry)));
        }
        line("network", &self.network());
        line("timers", self.timers());
        if self.model.coverage().reads_clocks {
            line("clocks", &self.clocks());
        }
        line("budgets", &self.budgets());
        if let Some(crashes) = self.crash_kinds() {
            line("crashes", &crashes);
        }
        write_paragraph(&mut text, "left out", &self.ignored_parts());
        text.push('\n');
        text += &self.ending();
        text += &format_counts(report);
        self.write_properties(&mut text);
        let proved = self.proved();
        if let Some(assumption) = self.assumption.as_ref().filter(|_| proved.is_empty()) {
            write_paragraph(&mut text, "note", &format!("this assumes that {assumption}"));
        }
        if self.deepening.is_none() {
            for unreached in self.unreached() {
                write_paragraph(&mut text, "note", &format!("{unreached} within these budgets"));
            }
        }
        self.write_coverage(&mut text);
        for found in &report.violations {
            text += &format_counterexample(found);
            for citation in self.model.witness(self.plan, found) {
                _ = writeln!(text, "witness    {} (step {})", citation.what, citation.step);
            }
            for note in self.notes_on_order(found) {
                _ = writeln!(text, "note       {note}");
            }
        }
        if let Some(SweepViolation { seed, property, witness }) = self.sweep_violation() {
            _ = writeln!(text, "\nviolated   {property}: {}", sanitize(witness));
            let is_unjudged = self.model.not_judged().iter().any(|it| it.name == *property);
            let why = if is_unjudged {
                "no search can judge that property"
            } else if self.is_finished() {
                "it lies beyond the budgets, requests, faults or clock readings of the searches"
            } else {
                "the searches stopped before they found it"
            };
            let note = format!("a sweep found this in seed {}; {why}", seed.0);
            write_paragraph(&mut text, "note", &note);
        }
        for note in self.notes_on_other_violations() {
            write_paragraph(&mut text, "note", &note);
        }

        _ = writeln!(text, "\nexpected   {}", self.verdict().text());
        if !proved.is_empty() {
            self.write_proof(&mut text, &proved);
        } else if self.violated_property().is_none() {
            for round in self.largest_exhausted().iter().filter(|it| !it.covers(self.last)) {
                _ = writeln!(text, "exhausted  {}", round.describe(self.last));
            }
        }
        _ = writeln!(text, "again      {}", self.command());
        if let Some(next) = self.next_command() {
            _ = writeln!(text, "next       {next}");
        }
        text
    }

    fn ending(&self) -> String {
        match (self.report().end, self.deepening.and_then(|it| it.lowered_states_max)) {
            (SearchEnd::Cut(SearchBound::States), Some(states)) => format!(
                "stopped at {} states, because a sweep has already found a violation\n",
                with_separators(states.into())
            ),
            _ => format_end(self.report(), self.memory_limit_hit, self.model.is_reduced()),
        }
    }

    /// Says where each violation was seen that has no witness of its own in the output.
    fn notes_on_other_violations(&self) -> Vec<String> {
        let mut told = Vec::from_iter(self.sweep_violation().map(|violation| violation.property));
        told.extend(self.report().violations.iter().map(|found| &*found.violation.property));
        let mut notes = Vec::new();
        for property in self.violated_on_path() {
            if !told.contains(&property) {
                notes.push(format!("the path also violates {property}"));
                told.push(property);
            }
        }
        let swept = self.deepening.iter().flat_map(|deepening| &deepening.sweep.violations);
        for SweepViolation { seed, property, .. } in swept.filter(|it| !told.contains(&it.property))
        {
            notes.push(format!("a sweep also violates {property}, in seed {}", seed.0));
        }
        notes
    }

    fn write_proof(&self, text: &mut String, proved: &[String]) {
        write_paragraph(
            text,
            "proved",
            &format!("{}, {}", join_with_and(proved), self.proof_scope()),
        );
        for assumption in self.assumptions() {
            write_paragraph(text, "assuming", &format!("that {assumption}"));
        }
        let beyond = self.beyond_budgets();
        if !beyond.is_empty() {
            write_paragraph(text, "beyond", &format!("the scenario allows {}", beyond.join("; ")));
        }
    }

    /// Says where a counterexample orders messages in a way that the scenario's runs do not.
    fn notes_on_order(&self, found: &Counterexample) -> Vec<String> {
        let setup = &self.plan.setup;
        let is_fifo = |from: NodeId, to: NodeId| {
            let own = setup.links.iter().rfind(|(ends, _)| *ends == (from.into(), to.into()));
            own.map_or(&setup.link, |(_, link)| link).order == LinkOrder::Fifo
        };
        let mut notes = Vec::new();
        if let Some(step) = self.model.first_reordering(&found.path, &is_fifo) {
            notes.push(format!("step {step} breaks the FIFO order of the scenario's links"));
        }
        for invariant in &self.plan.catalog.invariants {
            if invariant.kind == InvariantKind::Assumption && self.model.reads_clock(invariant.name)
            {
                let name = invariant.name;
                notes
                    .push(format!("the path may break the assumption {name}, which reads a clock"));
            }
        }
        if self.model.is_reduced() && self.model.delayed_local_message(&found.path).is_some() {
            notes
                .push("a node's message to itself waits, as it can only at a busy node".to_owned());
        }
        notes
    }

    /// Lists the parts of the scenario that the exploration ignores.
    fn ignored_parts(&self) -> String {
        let setup = &self.plan.setup;
        let overrides = setup.links.iter().map(|(_, link)| link);
        let mut links = [&setup.link, &setup.client_link].into_iter().chain(overrides);
        let mut parts = Vec::new();
        let faults = WrittenRule::all(&setup.rules).filter(|it| !sets_clock(it.first())).count();
        if faults > 0 {
            parts.push(format!("the times and counts of the scenario's faults ({faults})"));
        }
        if links.any(|link| link.order == LinkOrder::Fifo) {
            parts.push("FIFO order on links (network.order: Fifo)".to_owned());
        }
        if !self.model.asked().is_empty() && setup.workload.listed().is_empty() {
            parts.push("the kinds, keys and order of other seeds' requests".to_owned());
        }
        parts.extend(self.model.left_out().iter().map(|part| part.description().to_owned()));
        parts.push("all latencies".to_owned());
        parts.join(", ")
    }

    fn network(&self) -> String {
        match self.options.network {
            Network::Set if self.arguments.loss > 0 || self.arguments.duplicate > 0 => {
                "set model: a message may arrive any number of times, or never; --loss and \
                 --duplicate have no effect"
                    .to_owned()
            }
            Network::Set => {
                "set model: a message may arrive any number of times, or never".to_owned()
            }
            Network::Multiset => {
                "multiset model: each copy of a message arrives at most once".to_owned()
            }
        }
    }

    fn timers(&self) -> &'static str {
        match self.options.timers {
            TimerOrder::Async => "async: any pending timer may fire",
            TimerOrder::Ordered => {
                "ordered: a timer cannot overtake an earlier one with an equal or shorter delay"
            }
        }
    }

    fn clocks(&self) -> String {
        let ahead = self.plan.setup.clocks.offset_max;
        let offset =
            (ahead > Duration::ZERO).then(|| format!("offset by {ahead} in either direction"));
        let jumps = self.plan.setup.rules.iter().any(sets_clock);
        let jumps = jumps.then(|| "the scenario's clock jumps may occur at any time".to_owned());
        let rest = "a reading may advance by half or all of the run's duration".to_owned();
        let parts: Vec<String> = offset.into_iter().chain(jumps).chain([rest]).collect();
        format!("monotonic unless they jump; {}", parts.join("; "))
    }

    fn budgets(&self) -> String {
        let budgets = self.options.budgets;
        let mut parts = vec![match budgets.crashes {
            0 => "no crash".to_owned(),
            1 => "1 crash, between any two effects".to_owned(),
            more => format!("{more} crashes, between any two effects"),
        }];
        if self.options.network == Network::Multiset {
            parts.push(plural(budgets.losses, "message loss"));
            parts.push(plural(budgets.duplicates, "duplicate"));
        }
        if let Some(firings) = budgets.firings {
            parts.push(plural(firings, "timer firing"));
        }
        if self.last.retries > 0 {
            parts.push(format!("{} of an operation", describe_retries(self.model.retries_max())));
        }
        if self.model.patience() == ClientTimeouts::OutlastsTheRun {
            parts.push("clients never time out".to_owned());
        }
        parts.join(", ")
    }

    /// Says which nodes crash and how, unless each can only lose power and restart.
    fn crash_kinds(&self) -> Option<String> {
        let nodes = self.model.crashes();
        let is_plain = nodes.iter().all(|node| node.restarts && node.modes == [CrashMode::Keep]);
        if is_plain || self.options.budgets.crashes == 0 {
            return None;
        }
        let names_of = |is_listed: &dyn Fn(&NodeCrashes) -> bool| {
            let named = self.plan.catalog.nodes.iter().zip(nodes);
            let listed = named.filter(|(_, node)| is_listed(node)).map(|(name, _)| name.as_str());
            listed.collect::<Vec<_>>().join(", ")
        };
        let wipes = match self.model.scope().wipes_max {
            wipes if wipes < self.options.budgets.crashes => {
                format!("lost disks (at most {wipes}) of")
            }
            _ => "lost disks of".to_owned(),
        };
        let kinds = [
            ("power failures of", names_of(&|it| it.modes.contains(&CrashMode::Keep))),
            ("killed processes of", names_of(&|it| it.modes.contains(&CrashMode::KeepCache))),
            (&wipes, names_of(&|it| it.modes.contains(&CrashMode::Wipe))),
            ("no restart of", names_of(&|it| !it.modes.is_empty() && !it.restarts)),
        ];
        let kinds = kinds.iter().filter(|(_, names)| !names.is_empty());
        let parts: Vec<String> = kinds.map(|(kind, names)| format!("{kind} {names}")).collect();
        Some(if parts.is_empty() {
            "none: no fault selects a node".to_owned()
        } else {
            parts.join("; ")
        })
    }

    fn write_properties(&self, text: &mut String) {
        let report = self.report();
        let violated = self.violated_properties();
        let is_violated = |name: &str| violated.contains(&name);
        let is_complete = report.is_exhausted() && self.unaccepted_omissions().is_empty();
        let holds = if is_complete { "holds" } else { "unbroken" };
        let label_of = |property: &PropertyInfo| match (
            is_reachability(property),
            self.model.is_tested(property.name),
        ) {
            _ if self.model.reads_clock(property.name) => "not judged, as it reads a clock:",
            _ if self.model.undecided_reason(property.name).is_some() => "unknown",
            (false, true) => holds,
            (false, false) => "not exercised:",
            (true, true) => "reached",
            (true, false) => "not reached:",
        };
        let mut lines: Vec<(&str, Vec<&str>)> = vec![(holds, Vec::new())];
        for property in self.model.judged().iter().filter(|it| !is_violated(it.name)) {
            match lines.iter_mut().find(|(label, _)| *label == label_of(property)) {
                Some((_, names)) => names.push(property.name),
                None => lines.push((label_of(property), vec![property.name])),
            }
        }
        for (label, names) in lines.iter().filter(|(_, names)| !names.is_empty()) {
            _ = writeln!(text, "{label:<10} {}", names.join(", "));
        }
        let mut others: Vec<_> = self.model.not_judged().iter().map(|one| one.name).collect();
        others.retain(|name| !is_violated(name));
        if self.options.checks == Checks::Off {
            _ = writeln!(text, "not judged: all properties, because --no-checks is set");
        } else if !others.is_empty() {
            let others = others.join(", ");
            _ = writeln!(
                text,
                "not judged: {others} (`explore` models neither time nor a run's end)"
            );
        }
    }

    fn write_coverage(&self, text: &mut String) {
        let coverage = self.model.coverage();
        let cuts: usize = coverage.handlers.values().map(|tested| tested.cuts.len()).sum();
        let handlers = coverage.handlers.len();
        let is_unmarked = |index: usize| {
            index < 64
                && (self.plan.catalog.unmarked_steps & !self.plan.setup.ablated) >> index & 1 == 1
        };
        let steps = self.plan.catalog.steps.iter().enumerate();
        let steps: Vec<_> = steps.filter(|(index, _)| !is_unmarked(*index)).collect();
        let never = steps.iter().filter(|(index, _)| !coverage.steps.contains(index));
        let never: Vec<_> = never.map(|(_, step)| step.name).collect();
        let mut probes = format!("{handlers} ran", handlers = plural(handlers, "handler"));
        if self.options.budgets.crashes > 0 {
            _ = write!(probes, ", {cuts} tried inside them", cuts = plural(cuts, "crash point"));
        }
        if !steps.is_empty() {
            let passed = steps.len() - never.len();
            _ = write!(probes, ", {passed} of {} reached", plural(steps.len(), "step"));
        }
        if !never.is_empty() {
            _ = write!(probes, " (never: {})", never.join(", "));
        }
        write_paragraph(text, "probes", &probes);
    }

    /// Renders the exploration as JSON.
    pub(super) fn to_json(&self) -> serde_json::Value {
        let coverage = self.model.coverage();
        let name = |index: &usize| self.plan.catalog.steps[*index].name;
        let handlers: Vec<_> = coverage
            .handlers
            .iter()
            .map(|(handler, tested)| {
                json!({
                    "role": handler.role,
                    "event": handler.event,
                    "effects_max": tested.effects_max,
                    "cuts": tested.cuts,
                })
            })
            .collect();
        let names =
            |all: &[PropertyInfo]| all.iter().map(|property| property.name).collect::<Vec<_>>();
        let mut unexercised = self.judged();
        unexercised.retain(|one| !self.model.is_tested(one.name));
        let mut not_judged = self.model.not_judged().to_vec();
        not_judged.extend(self.model.judged().iter().filter(|it| self.model.reads_clock(it.name)));
        let is_unknown = |one: &PropertyInfo| self.model.undecided_reason(one.name).is_some();
        let unknown: Vec<_> = self.model.judged().iter().copied().filter(is_unknown).collect();
        let budgets = self.options.budgets;
        let mut object = report_json(self.report());
        object["scenario"] = self.plan.name.clone().into();
        object["file"] = self.path.clone().into();
        object["protocol"] = self.plan.protocol.clone().into();
        object["budgets"] = json!({
            "network": match self.options.network {
                Network::Set => "set",
                Network::Multiset => "multiset",
            },
            "timers": match self.options.timers {
                TimerOrder::Async => "async",
                TimerOrder::Ordered => "ordered",
            },
            "crashes": budgets.crashes,
            "losses": budgets.losses,
            "duplicates": budgets.duplicates,
            "firings": budgets.firings,
            "operations": self.model.asked().len(),
            "retries": self.model.retries_max(),
        });
        object["judged"] = names(&self.judged()).into();
        object["not_exercised"] = names(&unexercised).into();
        object["unknown"] = names(&unknown).into();
        object["left_out"] = self.ignored_parts().into();
        object["not_judged"] = names(&not_judged).into();
        object["steps_passed"] = coverage.steps.iter().map(name).collect::<Vec<_>>().into();
        object["handlers"] = handlers.into();
        object["expected"] = self.plan.expect.describe().into();
        object["met"] = match self.verdict() {
            Verdict::Met(_) => true.into(),
            Verdict::NotMet(_) => false.into(),
            Verdict::Inconclusive(_) => serde_json::Value::Null,
        };
        object["command"] = self.command().into();
        object["next"] = self.next_command().into();
        object["assumes"] = self.assumption.clone().into();
        object["reduced"] = self.model.is_reduced().into();
        let notes = self.report().violations.iter().flat_map(|found| self.notes_on_order(found));
        let notes = notes.chain(self.notes_on_other_violations());
        object["notes"] = notes.chain(self.unreached()).collect::<Vec<_>>().into();
        self.add_scope_to(&mut object);
        object
    }

    /// Adds what the search has covered, and what the sweep before it has found.
    fn add_scope_to(&self, object: &mut serde_json::Value) {
        let omitted: Vec<&str> = self.model.left_out().iter().map(|part| part.name()).collect();
        object["omitted"] = omitted.into();
        object["proved"] = self.proved().into();
        object["assumptions"] = self.assumptions().into();
        object["beyond_budgets"] = self.beyond_budgets().into();
        let round_json = |round: &Round| {
            let Round { operations, crashes, firings, retries } = round;
            json!({"operations": operations, "crashes": crashes, "firings": firings, "retries": retries})
        };
        object["exhausted_budgets"] = self.largest_exhausted().iter().map(round_json).collect();
        if let Some(SweepViolation { seed, property, witness }) = self.sweep_violation() {
            object["end"] = "violated".into();
            object["violations"] =
                json!([{"property": property, "witness": witness, "steps": [], "seed": seed.0}]);
        }
    }
}

/// Writes a labelled line, and wraps it under its value.
fn write_paragraph(text: &mut String, label: &str, value: &str) {
    let wrapped = paragraph(value, &" ".repeat(11));
    _ = writeln!(text, "{label:<10} {}", wrapped.trim_start());
}

fn sets_clock(rule: &FaultRule) -> bool {
    matches!(rule.what, FaultAction::JumpClock { .. })
}

/// Describes why the search ended and whether it was exhaustive.
fn format_end(report: &SearchReport, memory_limit_hit: Option<u64>, is_reduced: bool) -> String {
    match report.end {
        SearchEnd::Exhausted => {
            "exhausted: every interleaving within these budgets was checked\n".to_owned()
        }
        SearchEnd::Cut(SearchBound::States) => {
            "stopped by --max-states: some states were not visited\n".to_owned()
        }
        SearchEnd::Cut(SearchBound::Depth) => {
            "stopped by --depth: deeper states were not visited\n".to_owned()
        }
        SearchEnd::Violated if is_reduced => "stopped at the first violation\n".to_owned(),
        SearchEnd::Violated => {
            "stopped at the first violation: its path is the shortest\n".to_owned()
        }
        SearchEnd::Interrupted if memory_limit_hit.is_some() => format!(
            "stopped at {} of memory (--max-memory): some states were not visited\n",
            memory_limit_hit.map_or_else(String::new, format_size)
        ),
        SearchEnd::Interrupted => "interrupted: some states were not visited\n".to_owned(),
    }
}

/// Describes a round of `--deepen` that has found no violation.
pub(super) fn round_line(budgets: &str, model: &WorldModel, states: u64) -> String {
    let noun = if states == 1 { "state" } else { "states" };
    let states = with_separators(states);
    let label = if model.is_conclusive() { "passed" } else { "unknown" };
    format!("{label:<10} {budgets}: {states} {noun}")
}

fn format_counts(report: &SearchReport) -> String {
    let distinct = u64::from(report.distinct);
    let generated = report.generated;
    format!(
        "states     {} distinct, {} generated, depth {}\n",
        with_separators(distinct),
        with_separators(generated),
        report.depth()
    )
}

/// Formats a number with thousands separators.
pub(super) fn with_separators(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

fn format_counterexample(found: &Counterexample) -> String {
    let violation = &found.violation;
    format!("\nviolated   {}: {}\n{}", violation.property, violation.witness, format_steps(found))
}

pub(super) fn format_steps(found: &Counterexample) -> String {
    (1..).zip(&found.story).map(|(number, line)| format!("{number:>5}  {line}\n")).collect()
}

fn report_json(report: &SearchReport) -> serde_json::Value {
    let violations: Vec<_> = report
        .violations
        .iter()
        .map(|found| {
            json!({
                "property": found.violation.property,
                "witness": found.violation.witness,
                "steps": found.story,
            })
        })
        .collect();
    json!({
        "schema": "splitbrain.exploration/1",
        "end": match report.end {
            SearchEnd::Exhausted => "exhausted",
            SearchEnd::Cut(SearchBound::States) => "cut_by_states",
            SearchEnd::Cut(SearchBound::Depth) => "cut_by_depth",
            SearchEnd::Violated => "violated",
            SearchEnd::Interrupted => "interrupted",
        },
        "distinct": report.distinct,
        "generated": report.generated,
        "depth": report.depth(),
        "levels": report.levels,
        "violations": violations,
    })
}

/// Renders the exploration of a reference specification as text.
pub(super) fn model_text(
    entry: &ModelEntry,
    explored: &ExploreResult,
    memory_limit_hit: Option<u64>,
) -> String {
    let report = &explored.report;
    let mut text = format!("explored   {}: {}\n", entry.name, entry.summary);
    _ = writeln!(text, "source     {}", entry.source);
    text += &format_end(report, memory_limit_hit, false).replace(" within these budgets", "");
    text += &format_counts(report);
    report.violations.iter().for_each(|found| text += &format_counterexample(found));
    text
}

/// Renders the exploration of a reference specification as JSON.
pub(super) fn model_json(entry: &ModelEntry, explored: &ExploreResult) -> serde_json::Value {
    let mut object = report_json(&explored.report);
    object["model"] = entry.name.into();
    object
}

//! Runs a system, and collects what an operator could see of it.
//!
//! ```text
//!   the run ──▶ named events, as in an application's log
//!   its end ──▶ the data on each node that is up
//! ```
//!
//! The facts that `EndToEnd` reads are left out.

use serde_json::{Map, Value};
use splitbrain::{
    base::{ids::Seed, time::Time},
    checkers::{CheckResult, EndOfRun, Verdict},
    engine::{
        events::{
            custom::{FactDecoder, kind},
            format::DynamicValue,
            signal::Signal,
        },
        observe::trace::Recording,
        sim::world::SignalSink,
    },
    scenario::plan::Plan,
};

/// A named event.
#[derive(Debug)]
pub(crate) struct Event {
    pub(crate) at: Time,
    pub(crate) name: String,
    pub(crate) fields: Value,
}

pub(crate) struct Outcome {
    pub(crate) events: Vec<Event>,
    /// The name and the data of each node that is up and stores any.
    pub(crate) nodes: Vec<(String, Value)>,
}

struct Signals(Vec<Signal>);

impl SignalSink for Signals {
    fn on_signal(&mut self, signal: &Signal) {
        self.0.push(*signal);
    }
}

fn parse_event(at: Time, value: DynamicValue) -> Option<Event> {
    let DynamicValue::Word(name, fields) = value else { return None };
    let fields = fields.iter().filter_map(|(name, value)| match value {
        DynamicValue::Number(number) => Some(((*name).to_owned(), (*number).into())),
        DynamicValue::Text(text) => Some(((*name).to_owned(), text.as_str().into())),
        _ => None,
    });
    Some(Event { at, name: name.to_owned(), fields: fields.collect::<Map<_, _>>().into() })
}

impl Outcome {
    /// Runs a seed and validates each counterexample. Returns the check results, and the run's
    /// events and final node states.
    pub(crate) fn of(plan: &Plan, seed: Seed) -> (Vec<CheckResult>, Self) {
        let (mut simulation, mut signals) =
            (plan.configured.simulation(plan.setup.clone()), Signals(Vec::new()));
        simulation.reset(seed, Recording::HashOnly);
        let end = simulation.run(&mut signals);
        let mut checker = plan.checkers().remove(0);
        signals.0.iter().for_each(|signal| checker.on_signal(signal));
        let results = checker.finish(&EndOfRun { end: &end, waiting: &[], history: &[] });
        for CheckResult { property, verdict, .. } in &results {
            if let Verdict::Violated(witness) = verdict {
                let recheck = checker.recheck(property, witness, &signals.0);
                assert_eq!(recheck, Ok(()), "{seed:?}: {witness:?}\n{}", plan.text);
            }
        }
        let events = FactDecoder::all(&signals.0)
            .filter(|fact| !fact.replayed && fact.said.kind == kind("named event"))
            .filter_map(|fact| parse_event(fact.signal.at, plan.catalog.value(&fact.said)?));
        let nodes = plan.catalog.nodes.iter().filter_map(|name| {
            let data = simulation.stored_data(plan.catalog.find_node(name)?);
            (!data.is_null()).then(|| (name.clone(), data))
        });
        (results, Self { events: events.collect(), nodes: nodes.collect() })
    }
}

//! Lists the risks of a system, each with what its runs have shown.
//!
//! ```text
//!   stores · guards · sagas · caches · components · rules · faults ──with the tally──▶ Risks
//! ```
//!
//! `blueprint::coverage::risks` decides which are warnings, so that `merge` needs no scenario.

use crate::{
    base::symbol::Symbol,
    checkers::rules::{KeyedRule, Rules, WatchedOutcome},
    engine::{faults::FaultAction, observe::tally::Tally},
    scenario::{plan::Plan, prelude::*},
    vocabulary::blueprint::{
        Blueprint,
        actions::{Action, ActionKind, ListRole, TriggerKind},
        architecture::ComponentKind,
        coverage::{
            HandlerCounts, ModelCoverage, Observation, Row, Subject,
            risks::{Risk, RiskKind, Risks, Sign},
            situations::Situation,
        },
        events::EventKind,
    },
};

/// `has_effect` says whether the fault rule with an id has had an effect in some seed.
pub(crate) fn of_sweep(
    plan: &Plan,
    tally: &Tally,
    counts: &ModelCoverage,
    has_effect: &dyn Fn(&str) -> bool,
) -> Risks {
    let mut survey = Survey::new(plan, tally, counts);
    let mut effective = plan.setup.rules.iter().filter(|rule| has_effect(&rule.id));
    let has_upheaval =
        !survey.system.restores.is_empty() || !survey.system.architecture.deploys.is_empty();
    survey.add(RiskKind::Fault, "", 0, true, has_upheaval || effective.clone().next().is_some());
    survey.add_interruptions(has_effect);
    survey.add_components();
    survey.add_stores();
    survey.add_handlers();
    (0..survey.system.code.actions.len()).for_each(|action| survey.add_action(action));

    let has_duplicates = effective.any(|rule| matches!(rule.what, FaultAction::Duplicate(_)));
    for rules in Rules::among(&plan.checkers()) {
        rules.keyed_rules().for_each(|rule| survey.add_key(&rule, has_duplicates));
        rules.watched_outcomes().iter().for_each(|watched| survey.add_outcome(watched));
    }
    Risks::new(survey.risks)
}

/// Returns the risks that one run can judge.
pub(super) fn of_run(plan: &Plan, tally: &Tally, counts: &ModelCoverage) -> Risks {
    let mut survey = Survey::new(plan, tally, counts);
    for watched in Rules::among(&plan.checkers()).flat_map(Rules::watched_outcomes) {
        survey.add_outcome(&watched);
    }
    Risks::new(survey.risks)
}

/// Records the rules whose key two executions of the checkers' latest run have shared.
pub(in crate::scenario) fn add_shared_keys(checkers: &[Box<dyn Checker>], tally: &mut Tally) {
    let shared = Situation::SharedKey.name();
    for rules in Rules::among(checkers) {
        for property in
            rules.rules_with_shared_key(|property| !tally.reached().contains(&(property, shared)))
        {
            tally.reach(property, shared);
        }
    }
}

pub(super) struct Survey<'a> {
    pub(super) plan: &'a Plan,
    pub(super) system: &'a Blueprint,
    pub(super) tally: &'a Tally,
    counts: &'a ModelCoverage,
    risks: Vec<Risk>,
}

impl<'a> Survey<'a> {
    fn new(plan: &'a Plan, tally: &'a Tally, counts: &'a ModelCoverage) -> Self {
        let system = plan.catalog.blueprint().expect("only a system has a model's coverage");
        Self { plan, system, tally, counts, risks: Vec::new() }
    }

    pub(super) fn add(
        &mut self,
        kind: RiskKind,
        name: &str,
        offset: usize,
        is_used: bool,
        has_happened: bool,
    ) -> &mut Risk {
        let subject = Subject::new(self.system, &self.plan.text, name, offset);
        self.risks.push(Risk::new(kind, subject));
        let risk = self.risks.last_mut().expect("it was just added");
        risk.mark(Sign::Used, is_used).mark(Sign::Happened, has_happened)
    }

    fn has_reached(&self, component: &str, situation: Situation) -> bool {
        self.counts.situations.contains(component, situation)
    }

    fn has_crashed(&self, role: &str) -> bool {
        self.plan
            .catalog
            .nodes_of(role)
            .into_iter()
            .flatten()
            .any(|node| self.tally.activity.crashed.contains(node))
    }

    fn handler(&self, name: &str) -> &'a HandlerCounts {
        self.counts
            .handlers
            .iter()
            .find(|handler| handler.subject.name == name)
            .expect("every handler has counts")
    }

    fn add_components(&mut self) {
        for component in &self.system.architecture.components {
            let role = component.role;
            let is_replicated =
                self.plan.catalog.nodes_of(role).is_some_and(|nodes| nodes.len() > 1);
            let (kind, has_happened) = match component.kind {
                ComponentKind::Service => (RiskKind::Crash, self.has_crashed(role)),
                ComponentKind::Database | ComponentKind::Topic if is_replicated => {
                    (RiskKind::Failover, self.has_reached(role, Situation::Elected))
                }
                ComponentKind::External => {
                    (RiskKind::FailedCall, self.has_reached(role, Situation::AttemptFailed))
                }
                ComponentKind::Queue => {
                    (RiskKind::Redelivery, self.has_reached(role, Situation::Redelivered))
                }
                _ => continue,
            };
            self.add(kind, role, 0, true, has_happened);
        }
    }

    fn database_of(&self, table: Symbol) -> Option<Symbol> {
        let mut databases = self.system.tables.iter();
        databases
            .find(|tables| tables.names().any(|name| name == table))
            .map(|tables| tables.database)
    }

    /// Returns the actions that may use a store.
    fn users_of(&self, store: Symbol) -> Vec<usize> {
        let actions = &self.system.code.actions;
        let mut components = self.system.architecture.components.iter();
        let is_cache =
            components.any(|it| it.kind == ComponentKind::Cache && it.name == store.as_str());
        let may_use = |action: &Action| match action.kind {
            ActionKind::Acquire(leases) => leases == store,
            ActionKind::Call(callee) => callee.operation == store,
            ActionKind::CacheGet => is_cache,
            ActionKind::Program => true,
            _ => action.reads.contains(&store) || action.writes.contains(&store),
        };
        (0..actions.len()).filter(|index| may_use(&actions[*index])).collect()
    }

    fn add_stores(&mut self) {
        let code = &self.system.code;
        let contended = self.tally.contention.stores().filter(|(_, history)| history.is_contended);
        let contenders: Vec<Symbol> = contended
            .flat_map(|(store, _)| self.users_of(store))
            .map(|it| code.handler_of(it).name)
            .collect();
        for (store, history) in self.tally.contention.stores() {
            let users = self.users_of(store);
            let offset = users.iter().map(|it| code.actions[*it].span.start).min().unwrap_or(0);
            let item = if self.database_of(store).is_some() { "row" } else { "key" };
            self.add(
                RiskKind::Overlap,
                store.as_str(),
                offset,
                history.is_searched,
                history.is_contended,
            )
            .mark(Sign::Written, history.is_written)
            .mark(Sign::CheckThenAct, history.has_check_then_act)
            .mark(
                Sign::Guarded,
                users.iter().any(|it| contenders.contains(&code.handler_of(*it).name)),
            )
            .detail += item;
        }
    }

    fn add_handlers(&mut self) {
        let counts = self.counts;
        for HandlerCounts { subject, started, .. } in &counts.handlers {
            self.add(RiskKind::Execution, &subject.name, subject.offset, true, *started > 0);
        }
        for ending in [Situation::Completed, Situation::Compensated] {
            for saga in counts.situations.components_in(ending) {
                self.add(RiskKind::Compensation, saga, 0, true, ending == Situation::Compensated);
            }
        }
    }

    fn add_action(&mut self, index: usize) {
        let code = &self.system.code;
        let action = &code.actions[index];
        let row = Row(self.tally.row(index));
        let branched = row.total(Observation::Branched);
        let handler = self.handler(code.handler_of(index).name.as_str());
        let mut add = |kind, uses: u64, count: u64, detail: &str| {
            self.add(kind, code.step_of(index), action.span.start, uses > 0, count > 0).detail +=
                detail;
        };
        let refuses = |action: &Action| action.exit == Some(EventKind::Refused);
        match action.kind {
            ActionKind::If => {
                let evaluated = row.total(Observation::Ran) - row.total(Observation::Error);
                for list in code.lists.iter().filter(|list| list.parent == Some(index)) {
                    let kind = if code.actions[list.actions.clone()].iter().any(refuses) {
                        RiskKind::Refusal
                    } else {
                        RiskKind::Branch
                    };
                    match list.role {
                        ListRole::Then => add(kind, evaluated, branched, "then"),
                        _ => add(kind, evaluated, evaluated - branched, "else"),
                    }
                }
            }
            ActionKind::Try if action.step.is_some() => {
                add(RiskKind::Branch, handler.started, branched, "");
            }
            ActionKind::CacheGet => {
                add(RiskKind::CacheHit, branched, row.total(Observation::Matched), "");
            }
            // Only the handler counts the refusals of such a guard, unless a `Try` catches them.
            _ if refuses(action)
                && code
                    .ancestors(index)
                    .all(|outer| matches!(code.actions[outer].kind, ActionKind::Transaction)) =>
            {
                add(RiskKind::Refusal, handler.started, handler.refused.values().sum(), "");
            }
            _ => {}
        }
    }

    fn add_key(&mut self, rule: &KeyedRule<'_>, has_duplicates: bool) {
        let Blueprint { code, architecture, .. } = self.system;
        let was_asked_again = |owner: &&str| {
            let component =
                architecture.components.iter().find(|component| component.name == *owner);
            let role = component
                .map(|it| it.role)
                .or(self.database_of((*owner).into()).map(Symbol::as_str));
            role.is_some_and(|role| {
                has_duplicates || self.has_reached(role, Situation::AttemptFailed)
            })
        };
        let was_saga_resumed =
            code.handlers.iter().filter(|it| rule.handlers.contains(&it.name)).any(|handler| {
                self.has_crashed(handler.service.as_str())
                    && code.actions[handler.actions.clone()]
                        .iter()
                        .any(|action| matches!(action.kind, ActionKind::Saga(_)))
            });
        let is_shared = self.has_reached(rule.property, Situation::SharedKey)
            || rule.owners.iter().any(was_asked_again)
            || was_saga_resumed;
        let has_started = rule.handlers.iter().any(|name| self.handler(name.as_str()).started > 0);
        let risk =
            self.add(RiskKind::SharedKey, rule.property, rule.span.start, has_started, is_shared);
        risk.mark(Sign::Guarded, rule.is_deduplicated);
        risk.detail = format!("`{}`", rule.per.join("` and `"));
    }

    fn add_outcome(&mut self, watched: &WatchedOutcome) {
        let WatchedOutcome { property, span, event, handler: name, other, reasons } = watched;
        let handler = self.handler(name);
        let (unwatched, own, verb) = match other {
            EventKind::Refused => (&handler.refused, &handler.failed, "refused"),
            _ => (&handler.failed, &handler.refused, "failed"),
        };
        let exits = || self.system.code.actions_of(name).filter_map(|action| action.exit);
        let is_deliberate = *other == EventKind::Refused || exits().any(|exit| exit == *other);
        let is_mistaken = is_deliberate
            && unwatched.keys().any(|reason| reasons.is_empty() || reasons.contains(reason));

        // A refusal is a normal answer to a request, whose rule may be about deadlocks or timeouts.
        let is_own_statement =
            |step: &str| self.system.code.actions_of(name).any(|action| action.step == Some(step));
        let has_competed = self.counts.statements.iter().any(|it| {
            (it.waited > 0 || it.errors.keys().any(|code| code.starts_with("40")))
                && is_own_statement(&it.subject.name)
        });
        let was_at_risk = handler.trigger == TriggerKind::Request && has_competed;
        let can_happen = reasons.is_empty()
            && (!own.is_empty() || was_at_risk || exits().any(|exit| exit != *other));
        let risk =
            self.add(RiskKind::WatchedOutcome, property, span.start, is_mistaken, can_happen);
        risk.detail =
            format!("{event}, but this handler only {verb}, which is the event {name}.{verb}");
    }
}

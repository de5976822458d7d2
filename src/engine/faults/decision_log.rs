//! Records injected faults in the decision log, with all random parameters resolved.
//!
//! ```text
//!   inject(rule) ──▶ Injection { point in the run, fixed target, duration and crash point }
//! ```
//!
//! Only recorded runs keep a decision log, from which a script can be built. Logging repeats the
//! same keyed draws, so it does not affect the run. An `EachEffect` crash is logged only when it
//! happens, because most handlers end before the drawn crash point.

use super::{
    CrashPoint, EventFilter, FaultDuration, FaultRule, FaultTarget, RandomFaultParams,
    SurvivingData,
    injection::{FaultTriggerPoint, MessageFaults},
    pending::PendingCrash,
    script::{Injection, InjectionPoint, TriggeringSend},
};
use crate::{base::sampler::Distribution, engine::prelude::*};

/// Returns a fault duration with a fixed value.
fn fixed_duration(duration: Option<Duration>) -> FaultDuration {
    let sampler =
        |duration| Distribution::Fixed(duration).compile().expect("a fixed distribution is valid");
    duration.map_or(FaultDuration::Forever, |duration| FaultDuration::For(sampler(duration)))
}

impl Core {
    /// Logs the initial offset and drift of every node and client clock.
    #[cold]
    pub(crate) fn log_clocks(&mut self) {
        let nodes = self.runtimes.len() as u16;
        for endpoint in 0..nodes + self.setup.workload.clients() {
            let clock = match self.runtimes.get(usize::from(endpoint)) {
                Some(runtime) => runtime.clock,
                None => self.client_clock(Endpoint(endpoint)),
            };
            let (offset, drift) = clock.offset_and_drift();
            self.observer.log_decision(RandomDecision::Clock(Endpoint(endpoint), offset, drift));
        }
    }

    /// Logs the send that triggers a fault of a node, link or connection. The trace cannot identify
    /// it, because a crash of the sender prevents the send.
    #[cold]
    pub(super) fn log_triggering_send(
        &mut self,
        rule: u16,
        site: FaultTriggerPoint,
        faults: &MessageFaults,
    ) {
        if site.event == TriggerEvent::Send && !self.is_packet_fault(rule, faults) {
            let FaultTriggerPoint { node, label, topic, .. } = site;
            let send = TriggeringSend { node, label, topic };
            self.observer.log_decision(RandomDecision::TriggeringSend(send));
        }
    }

    /// Returns whether the delivery outcome of a message says all that a rule has done to it.
    fn is_packet_fault(&self, rule: u16, faults: &MessageFaults) -> bool {
        self.setup.rules[usize::from(rule)].what.is_about_a_message()
            && !self.is_above_tcp(rule, faults)
    }

    /// Logs an injection before it is applied.
    #[cold]
    pub(super) fn log_injection(
        &mut self,
        rule: u16,
        definition: &FaultRule,
        actor: Option<NodeId>,
        faults: &MessageFaults,
    ) {
        let point = match &definition.when {
            FaultCondition::At(_)
            | FaultCondition::Times { .. }
            | FaultCondition::Poisson { .. } => InjectionPoint::Clock,
            FaultCondition::EachMessage { .. }
            | FaultCondition::Before(EventFilter { watch: TriggerEvent::Send, .. }, _)
                if self.is_packet_fault(rule, faults) =>
            {
                InjectionPoint::Message
            }
            FaultCondition::EachMessage { .. }
            | FaultCondition::Before(..)
            | FaultCondition::After(..)
            | FaultCondition::Inside(..) => InjectionPoint::Trigger,
            // At equal times, a fault precedes the completion of a sync.
            FaultCondition::EachForce { .. }
                if matches!(definition.what, FaultAction::Crash { .. }) =>
            {
                InjectionPoint::Clock
            }
            FaultCondition::EachForce { .. } => {
                InjectionPoint::Force { asked: self.faults.force_event(rule) }
            }
            FaultCondition::EachEffect { .. } => {
                unreachable!("logged when the pending crash happens")
            }
        };
        let action = self.resolve_action(rule, &definition.what, actor);
        let injection_key = self.faults.injection_key(rule);
        self.observer.log_decision(RandomDecision::Strike(Injection {
            rule,
            strike: injection_key,
            at: self.now(),
            place: point,
            what: action,
        }));
    }

    /// Logs a crash that an `EachEffect` fault rule caused inside a handler.
    #[cold]
    pub(super) fn log_handler_crash(&mut self, crash: &PendingCrash, node: NodeId) {
        let PendingCrash { rule, injection_key, handler: Some((handler, effects)), .. } = *crash
        else {
            return;
        };
        let setup = std::sync::Arc::clone(&self.setup);
        let FaultAction::Crash { disk, .. } = setup.rules[usize::from(rule)].what else { return };
        let action = FaultAction::Crash {
            node: FaultTarget::OneOf(vec![node]),
            down: fixed_duration(crash.downtime),
            cut: CrashPoint::Boundary,
            disk,
            keeps: SurvivingData::default(),
        };
        let point = InjectionPoint::Inside { handler, effects };
        self.observer.log_decision(RandomDecision::Strike(Injection {
            rule,
            strike: injection_key,
            at: self.now(),
            place: point,
            what: action,
        }));
    }

    /// Returns a fault action with its target, duration and crash point resolved.
    fn resolve_action(
        &self,
        rule: u16,
        action: &FaultAction,
        actor: Option<NodeId>,
    ) -> FaultAction {
        let mut action = action.clone();
        match &mut action {
            FaultAction::Crash { node, cut: crash_point, .. } => {
                let is_actor = actor == Some(self.draw_target(rule, node, actor));
                let after = self.draw_crash_point(rule, actor, *crash_point).filter(|_| !is_actor);
                *crash_point = after.map_or(CrashPoint::Boundary, CrashPoint::Effects);
            }
            FaultAction::BadDisk { node, how: fault, .. } => {
                *fault = self.resolve_disk_fault(rule, self.draw_target(rule, node, actor), fault);
            }
            FaultAction::Pause { .. }
            | FaultAction::Slow { .. }
            | FaultAction::StallDisk { .. }
            | FaultAction::FailForce { .. }
            | FaultAction::Cut { .. }
            | FaultAction::SlowLink { .. }
            | FaultAction::JumpClock { .. }
            | FaultAction::Lose
            | FaultAction::Delay(_)
            | FaultAction::Duplicate(_) => {}
        }
        let RandomFaultParams { target, duration } = action.drawn_params();
        if let Some(target) = target {
            *target = FaultTarget::OneOf(vec![self.draw_target(rule, target, actor)]);
        }
        if let Some(duration) = duration {
            *duration = fixed_duration(self.draw_duration(rule, duration));
        }
        action
    }
}

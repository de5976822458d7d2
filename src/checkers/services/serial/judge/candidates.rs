//! Decides which serial orders may explain an outcome.
//!
//! A reference may omit a request that failed or got no answer, and one with a refusal that no
//! serial order gives, as when a lock is busy. It may omit a tick that has written nothing. If all
//! actors have answered, it keeps one.
//!
//! A program also refuses in other ways. So an exception that a serial order raises too counts as a
//! refusal, and so does an answer that no serial order gives, of a writer that has changed nothing.

use super::{Actor, Answer, EventKind, Execution, Judge, Outcome};

impl Judge<'_, '_> {
    fn has_failed(&self, actor: usize) -> bool {
        match self.schedule.together[actor] {
            Actor::Request(_) => {
                self.request(actor).and_then(Execution::answer).is_none_or(Answer::is_error)
            }
            Actor::Tick(handler) => self.outcome.executions.iter().any(|execution| {
                execution.handler == handler.as_str()
                    && execution.answer().is_none_or(Answer::is_error)
            }),
        }
    }

    fn may_omit(&mut self, actor: usize) -> Result<bool, String> {
        let has_raised = self.request(actor).is_some_and(|it| it.exception().is_some());
        if self.has_failed(actor) && !has_raised {
            return Ok(true);
        }
        let Some(request) = self.request(actor) else {
            return Ok(self.outcome.idle_ticks & (1 << actor) != 0);
        };
        let answer = request.answer().expect("a request without an answer has failed");
        let gives_it = |reference: &Outcome| {
            let mut executions = reference.executions.iter();
            executions.any(|own| own.handler == request.handler && own.answer() == Some(answer))
        };
        if answer.kind == EventKind::Succeeded {
            return self.is_turned_away(request);
        }
        if !self.is_in_a_full_order(&gives_it)? {
            return Ok(true);
        }

        // A program may give one status for a busy lock, and for a limit that only three reach.
        let may_be_busy = 0 < actor && self.is_idle_program(request);
        Ok(may_be_busy
            && !gives_it(&*self.reference(&[0, actor], false)?)
            && !gives_it(&*self.reference(&[actor, 0], false)?))
    }

    fn is_idle_program(&self, request: &Execution) -> bool {
        self.system.runs_in_program(request.handler)
            && !request.request.is_some_and(|it| self.comparison.has_changes(self.outcome, it))
    }

    /// Returns whether a program's request has changed nothing, although it does in a serial order,
    /// and has said so: no serial order gives its answer.
    fn is_turned_away(&mut self, request: &Execution) -> Result<bool, String> {
        let number = request.request.expect("it answers a client");
        if !self.is_idle_program(request) {
            return Ok(false);
        }

        let orders = self.full_orders();
        self.learn_masks(&orders)?;
        let result = self.comparison.result(self.outcome, request);
        let mut is_writer = false;
        for order in &orders {
            let reference = self.reference(order, false)?;
            let mut twins = reference.executions.iter().filter(|it| it.handler == request.handler);
            if twins.any(|twin| self.comparison.result(&reference, twin) == result) {
                return Ok(false);
            }
            is_writer |= self.comparison.has_changes(&reference, number);
        }
        Ok(is_writer)
    }

    /// Returns whether all work of one request had ended before another began.
    fn precedes(&self, earlier: usize, later: usize) -> bool {
        let (Some(earlier), Some(later)) = (self.request(earlier), self.request(later)) else {
            return false;
        };
        let mut work = self.outcome.executions.iter().filter(|it| it.request == earlier.request);
        work.all(|it| it.end.as_ref().is_some_and(|end| end.signal.at < later.start.at))
    }

    pub(super) fn is_candidate(&mut self, order: &[usize]) -> Result<bool, String> {
        let actors = 0..self.schedule.together.len();
        let is_reversed = |(position, actor): (usize, &usize)| {
            order[..position].iter().any(|before| self.precedes(*actor, *before))
        };
        if order.iter().enumerate().any(is_reversed)
            || order.is_empty() && !actors.clone().all(|actor| self.has_failed(actor))
        {
            return Ok(false);
        }
        for omitted in actors.filter(|actor| !order.contains(actor)) {
            if !self.may_omit(omitted)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

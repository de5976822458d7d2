//! The part of [`Ctx`] that emits named events, for a scenario's rules.
//!
//! An emission is an effect: it waits behind a force, and a crash may precede it. An event that
//! must be emitted exactly when a record becomes durable belongs in [`Protocol::facts`] instead.

use super::context::Ctx;
use crate::engine::{
    events::{custom::CustomType, facts::Facts, named::EventValue},
    faults::crash_point_max,
    prelude::*,
};

impl<P: Protocol> Ctx<'_, P> {
    /// Emits a named event, such as `emit_event("charged", &[("order", 7.into())])`. Declare it in
    /// [`Protocol::declarations`].
    pub fn emit_event(&mut self, name: &str, fields: &[(&str, EventValue)]) {
        self.emit_facts(None, |facts| facts.emit_event(name, fields));
    }

    /// Emits the facts that `describe` lists, as one effect. With a key, they are dropped if any
    /// node has emitted facts under that key before: every new leader reports the committed entries
    /// of a replicated log, because it cannot know which its predecessor reported.
    pub(crate) fn emit_facts(&mut self, key: Option<u64>, describe: impl FnOnce(&mut Facts)) {
        let is_immediate = self.begin_nonblocking_effect();
        self.emit_or_defer(is_immediate, key, describe);
    }

    /// Emits a fact about the handler's next write to a file. Like that write, it does not wait for
    /// an earlier handler's grouped sync.
    pub(crate) fn emit_before_write(&mut self, fact: &impl CustomType) {
        let is_immediate = self.begin_file_effect();
        self.emit_or_defer(is_immediate, None, |facts| facts.emit_custom(fact));
    }

    fn emit_or_defer(
        &mut self,
        is_immediate: bool,
        key: Option<u64>,
        describe: impl FnOnce(&mut Facts),
    ) {
        let me = self.me();
        let mut facts = self.core().observer.take_fact_buffer();
        describe(&mut facts);
        if is_immediate {
            self.core().emit_facts(me, key, facts.as_slice());
        } else {
            let list = facts.as_slice().iter().copied().collect();
            self.defer(Effect::EmitFacts(Box::new((key, list))));
        }
        self.core().observer.return_fact_buffer(facts);
    }

    /// Emits facts about the handler's own state at once. This is no effect, so it adds no crash
    /// point and leaves the run as it is.
    pub(crate) fn annotate(&mut self, describe: impl FnOnce(&mut Facts)) {
        if self.has_crashed_in_handler() {
            return;
        }
        let me = self.me();
        let mut facts = self.core().observer.take_fact_buffer();
        describe(&mut facts);
        self.core().emit_facts(me, None, facts.as_slice());
        self.core().observer.return_fact_buffer(facts);
    }

    /// Skips the start of a sequence of `count` keyed emissions, up to the last one that any node has
    /// made, and returns its length. Emissions take effect in order, so all of these would be
    /// dropped. They remain effects as far as an injected crash can count them.
    pub(crate) fn skip_emitted(&mut self, count: u32, key_of: impl Fn(u32) -> u64) -> u32 {
        let core = self.core();
        let skipped = (1..=count).rfind(|&nth| core.observer.has_emitted(key_of(nth))).unwrap_or(0);
        for _ in 0..skipped.min(crash_point_max(&core.setup.rules).saturating_add(1)) {
            self.emit_facts(None, |_| {});
        }
        skipped
    }
}

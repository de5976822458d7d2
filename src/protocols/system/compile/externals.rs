//! Compiles the operations of external APIs: their undos, reads and webhooks.
//!
//! ```text
//!   "refund": (undoes: "charge", per: "order") ──▶ both are paired by `order`
//!   "charge": (webhook: (to: "shop.paid")) ──────▶ a route to the instances of `shop`
//! ```
//!
//! It runs after the services' request handlers are known.

use super::Compiler;
use crate::{
    base::{quantity::Probability, sampler::Distribution},
    protocols::system::{
        model::{
            Callee, ExternalModel, Named, OperationKind, OperationModel, WebhookModel, route::Pick,
            values::qualified,
        },
        prelude::*,
        settings::{ExternalOperation, ExternalSettings, place::Place},
    },
};

impl Compiler<'_> {
    pub(super) fn add_externals(&mut self) {
        for (api, settings) in self.settings.externals.iter() {
            let place = self.root.field("externals").entry(api);
            let nodes = self.nodes_of(api);
            self.check_bounds(settings, place);
            let place = place.field("operations");
            // Each one scans the others, and the first beyond the limit is already an error.
            for (name, operation) in
                settings.operations.iter().take(super::components::NAMES_MAX + 1)
            {
                self.check_name(name, place.key(name));
                self.check_operation(name, operation, settings, place.entry(name));
                let mut undos =
                    settings.operations.iter().filter(|(_, it)| it.undoes == Some(name));
                let model = ExternalModel {
                    refuses: operation.refuses,
                    latency: (operation.latency.as_ref())
                        .and_then(|it| self.sampler(it, place.entry(name).field("latency"))),
                    undoes: operation.undoes.map(|undone| qualified(api, undone)),
                    reads: operation.reads.map(|read| qualified(api, read)).zip(operation.per),
                    paired_by: operation
                        .undoes
                        .and(operation.per)
                        .or(undos.find_map(|(_, it)| it.per)),
                    parameters: operation.parameters.clone(),
                    webhook: self.webhook(operation, place.entry(name).field("webhook")),
                };
                let kind = OperationKind::External(Box::new(model));
                self.add_operation(
                    qualified(api, name),
                    place.key(name),
                    OperationModel { nodes, kind },
                );
            }
            self.model.externals.push(Named { name: api, settings: settings.clone() });
        }
    }

    fn check_operation(
        &mut self,
        name: Symbol,
        operation: &ExternalOperation,
        api: &ExternalSettings,
        place: Place<'_>,
    ) {
        let ExternalOperation { undoes, reads, per, .. } = *operation;
        let others: Vec<Symbol> = api.operations.names().filter(|&other| other != name).collect();
        for other in undoes.into_iter().chain(reads) {
            self.find("other operation", other, place, &others);
        }
        let has_effect = undoes.is_some()
            || operation.webhook.is_some()
            || operation.refuses != Probability::NEVER;
        let problems = [
            (
                !operation.parameters.is_empty() && api.idempotency_keys.is_none(),
                "parameters",
                "`parameters` has no effect without idempotency keys",
                "give the API `idempotency_keys`",
            ),
            (
                reads.is_some() && per.is_none(),
                "reads",
                "`reads` needs `per`",
                "name the field that identifies the effect",
            ),
            (
                reads.is_some() && has_effect,
                "reads",
                "an operation that reads has no effect",
                "remove `undoes`, `refuses` and `webhook`",
            ),
            (
                per.is_some() && reads.or(undoes).is_none(),
                "per",
                "`per` needs `reads` or `undoes`",
                "add one, or remove `per`",
            ),
        ];
        for (_, field, message, help) in problems.into_iter().filter(|(applies, ..)| *applies) {
            self.error(place.field(field).span(), message, help);
        }
    }

    fn webhook(&mut self, operation: &ExternalOperation, place: Place<'_>) -> Option<WebhookModel> {
        let settings = operation.webhook.as_ref()?;
        self.find("request handler", settings.to, place, &self.request_handlers())?;
        let policy = self.call_policy(
            settings.calls.expect("the defaults set a webhook's `calls`"),
            place.field("calls"),
        );
        let route = self.route(self.model.operation(settings.to).nodes, Pick::Any, policy);
        let usual = Distribution::LogUniform(Duration::from_millis(1), Duration::from_secs(1));
        Some(WebhookModel {
            callee: Callee { operation: settings.to, key: None, route },
            delay: self.sampler(settings.delay.as_ref().unwrap_or(&usual), place.field("delay"))?,
            duplicates: settings.duplicates.unwrap_or(Probability::from_ratio(1, 10)),
        })
    }
}

//! Lists the settings of a system that can explain a failure, each with its consequence.
//!
//! ```text
//!   replication: Asynchronous ──▶ Caveat { at the database, on an election, for a loss }
//! ```
//!
//! A preset or a default hides such a setting from the scenario's reader. A story prints a caveat
//! only if it has the caveat's occasion at that component.

use crate::{
    protocols::{
        blocks::rpc::Retry,
        system::{
            model::{FeedMode, Model, Named},
            prelude::*,
            settings::{
                Acknowledge, Acks, ConsumerSettings, Isolation, OffsetCommit, OffsetReset, OnError,
                OnGap, OnRevocation, PoolCrash, QueuePreset, Replication, Slots,
            },
        },
    },
    vocabulary::blueprint::{
        architecture::{
            Caveat,
            Harm::{self, Duplicate, Loss},
            Occasion::{self, ClockJump, Event, Failure, Inserts, Outage, Race, Redelivery, Use},
        },
        events::EventKind,
    },
};

const ELECTION: Occasion = Event(EventKind::Elected);
const OFFSET_RESET: Occasion = Event(EventKind::OffsetReset);

pub(super) fn of(model: &Model) -> Vec<Caveat> {
    let mut list = Caveats(Vec::new());
    list.add_databases(model);
    list.add_brokers(model);
    list.add_feeds(model);
    for subscription in &model.subscriptions {
        let leader = model.topic(subscription.topic).nodes.iter().next();
        if let (Some(group), Some(leader)) = (&subscription.group, leader) {
            let broker = model.nodes[usize::from(leader.0)].0.role;
            list.add_consumer(subscription.consumer, group, Symbol::new(broker));
        }
    }
    list.add_queues(model);
    list.add_stores(model);
    list.add_clocks(model);
    list.0
}

struct Caveats(Vec<Caveat>);

impl Caveats {
    /// Adds a setting of `owner` that matters on an occasion at the component `place`.
    fn add_at(
        &mut self,
        (place, owner): (Symbol, Symbol),
        occasion: Occasion,
        harm: impl Into<Option<Harm>>,
        setting: &str,
    ) {
        let text = format!("{owner} has {setting}.");
        self.0.push(Caveat { role: place.as_str(), occasion, harm: harm.into(), text });
    }

    fn add(&mut self, owner: Symbol, on: Occasion, harm: impl Into<Option<Harm>>, setting: &str) {
        self.add_at((owner, owner), on, harm, setting);
    }

    fn add_clocks(&mut self, model: &Model) {
        for service in &model.services {
            let mut actions =
                service.handlers.iter().flat_map(|it| it.actions.iter().chain(&it.on_failure));
            if actions.any(|it| super::fault_hints::reads_clock(&it.kind)) {
                let text = "`now()` outside SQL statements: each instance reads its own clock";
                self.add(service.name, ClockJump, None, text);
            }
        }
    }

    fn add_databases(&mut self, model: &Model) {
        for (database, schema) in model.databases.iter().zip(&model.schemas) {
            let name = database.name;
            let settings = &database.settings;
            match settings.isolation {
                Some(Isolation::ReadCommitted) => {
                    let text = "`isolation: ReadCommitted`: an ordinary read sees committed data and locks no row";
                    self.add(name, Race, None, text);
                }
                Some(Isolation::RepeatableRead) => {
                    let text = "`isolation: RepeatableRead`: a transaction reads a snapshot, and \
                                conflicts only on the rows that it writes";
                    self.add(name, Race, None, text);
                }
                _ => {}
            }
            if settings.replication == Replication::Asynchronous {
                let text = "`replication: Asynchronous`: a commit waits for no standby";
                self.add(name, ELECTION, None, text);
            } else if let Some(time) = settings.degrade_after {
                let text = format!("`degrade_after: {time}`: a commit then waits for no standby");
                self.add(name, ELECTION, None, &text);
            }
            if settings.slots == Slots::Local && 0 < settings.standbys {
                let text = "`slots: Local`: a failover loses the connector's position";
                self.add(name, Event(EventKind::Gap), Loss, text);
            }
            // The list of a real server's unique keys lacks partial and exclusion constraints.
            for table in schema
                .iter()
                .filter(|schema| schema.server().is_none())
                .flat_map(|schema| schema.tables())
            {
                let text = match table.unique_keys().join(" and ") {
                    keys if keys.is_empty() => "no unique key".to_owned(),
                    keys => format!("only these unique keys: {keys}"),
                };
                self.add_at((name, table.name), Inserts(table.name), None, &text);
            }
        }
    }

    fn add_brokers(&mut self, model: &Model) {
        for broker in &model.brokers {
            let name = broker.name;
            let settings = &broker.settings;
            if settings.unclean_election {
                let text =
                    "`unclean_election: true`: a replica that lacks events can become leader";
                self.add(name, ELECTION, Loss, text);
            }
            if settings.acks == Acks::Leader {
                let text = "`acks: Leader`: it acknowledges an event before replicating it";
                self.add(name, ELECTION, Loss, text);
            }
            if let Some(time) = settings.sync_after {
                let text = format!("`sync_after: {time}`: it acknowledges before it syncs");
                self.add(name, Outage, Loss, &text);
            }
            if !settings.idempotent_producers {
                let text = "`idempotent_producers: false`: it stores a retried event again";
                self.add(name, Use, Duplicate, text);
            }
            let retentions = [
                ("offset_retention", settings.offset_retention),
                ("retention", settings.retention),
            ];
            let set =
                retentions.iter().filter_map(|(it, time)| Some(format!("`{it}: {}`", (*time)?)));
            let text = set.collect::<Vec<_>>().join(" and ");
            if !text.is_empty() {
                self.add(name, OFFSET_RESET, None, &text);
            }
        }
    }

    fn add_feeds(&mut self, model: &Model) {
        for feed in &model.feeds {
            let FeedMode::Connector { offset_flush, on_gap } = feed.mode else { continue };
            let text = format!(
                "`offset_flush: {offset_flush}`: a restart publishes the changes since the last flush \
                 again"
            );
            self.add(feed.name, Outage, Duplicate, &text);
            let text = match on_gap {
                OnGap::Skip => "`on_gap: Skip`: it never publishes the changes in a gap",
                OnGap::Stop => "`on_gap: Stop`: it publishes nothing after a gap",
                OnGap::Snapshot => "`on_gap: Snapshot`: it publishes the current rows again",
            };
            self.add(feed.name, Event(EventKind::Gap), None, text);
        }
    }

    fn add_consumer(&mut self, name: Symbol, settings: &ConsumerSettings, broker: Symbol) {
        if settings.commit == OffsetCommit::Background {
            let text = "`commit: Background`: it commits an offset while the handler still runs";
            self.add(name, Outage, Loss, text);
        }
        if settings.on_error == OnError::Skip {
            self.add(name, Failure, Loss, "`on_error: Skip`: a failed event is not redelivered");
        }
        if settings.reset == OffsetReset::Latest {
            let text = "`reset: Latest`: without an offset, it skips all existing events";
            self.add(name, OFFSET_RESET, Loss, text);
        }
        if !settings.static_membership {
            let text = format!(
                "`static_membership: false`: a restarted instance gets no events until its old \
                 session of {} has ended",
                settings.session_timeout
            );
            self.add(name, Outage, Loss, &text);
        }
        if !settings.detects_truncation {
            let text = "`detects_truncation: false`: after the log has lost events, it keeps its \
                        offset and skips the new events below it";
            self.add_at((broker, name), ELECTION, Loss, text);
        }
        if let Some(time) = settings.max_poll_interval {
            let text = format!("`max_poll_interval: {time}`: a slower handler loses its partition");
            self.add(name, Event(EventKind::PollTimeout), None, &text);
        }
        if settings.on_revocation == OnRevocation::Abandon {
            let text = "`on_revocation: Abandon`: in a rebalance, a member gives up its partition \
                        without committing its offset";
            return self.add(name, Redelivery, Duplicate, text);
        }
        let text = format!(
            "`session_timeout: {}`: the next owner of a silent member's partition repeats the \
             events since the last offset commit",
            settings.session_timeout
        );
        self.add(name, Outage, Duplicate, &text);
    }

    fn add_queues(&mut self, model: &Model) {
        for queue in &model.queues {
            let name = queue.name;
            let settings = &queue.settings;
            let text = format!(
                "`visibility_timeout: {}`: it then redelivers a job, even if its handler still runs",
                settings.visibility_timeout
            );
            self.add(name, Event(EventKind::Expired), None, &text);
            if let Some(time) = settings.restore_every {
                let text =
                    format!("`restore_every: {time}`: only a worker's scan finds such a job");
                self.add(name, Event(EventKind::Expired), None, &text);
            }
            if let Some(policy) = settings.dead_letters
                && settings.product(model.version) == Some(QueuePreset::RabbitMq)
            {
                let text = format!(
                    "a limit of {} deliveries, which counts the jobs that a stopping worker returns",
                    policy.after
                );
                self.add(name, Event(EventKind::DeadLettered), Loss, &text);
            }
            if settings.retry == Some(Retry::Never) {
                self.add(
                    name,
                    Event(EventKind::DeadLettered),
                    Loss,
                    "`retry: Never`: it drops a failed job",
                );
            }
        }
        for service in &model.services {
            let queues = service.queues.iter().map(|routes| &model.queues[routes.queue]);
            for Named { name, settings } in queues {
                let mut add = |text: &str| self.add_at((service.name, *name), Outage, Loss, text);
                if settings.acknowledge == Acknowledge::Before {
                    add("`acknowledge: Before`: a job whose worker is killed is not redelivered");
                    continue;
                }
                if settings.pool_crash == Some(PoolCrash::Acknowledge) {
                    add("`pool_crash: Acknowledge`: a job whose pool process is killed is lost");
                }
                if let Some(time) = settings.restore_every {
                    add(&format!(
                        "`restore_every: {time}`: workers record their deliveries, so one that is \
                         killed in a pause loses the job that it was sent"
                    ));
                }
            }
            if service.settings.deploy.is_some() {
                let text = "a rolling `deploy`, during which old and new versions run together";
                self.add(service.name, Failure, None, text);
            }
        }
    }

    fn add_stores(&mut self, model: &Model) {
        for Named { name, settings } in &model.views {
            settings.caveats().iter().for_each(|text| self.add(*name, Use, None, text));
            let topic = &model.topic(settings.from).settings;
            let key = settings.key;
            if settings.depends_on_arrival() && 1 < topic.partitions && topic.key != Some(key) {
                let text =
                    format!("partitions that are not by {key}, so its events can be reordered");
                self.add_at((*name, settings.from), Use, None, &text);
            }
            let text = "a version for each key, and ignores events with a lower one";
            self.add(*name, Event(EventKind::Ignored), Loss, text);
        }
        for Named { name, settings } in &model.leases {
            let text =
                format!("`ttl: {}`: a lease can expire while its holder runs on", settings.ttl);
            self.add(*name, Use, None, &text);
        }
        for Named { name, settings } in &model.caches {
            let ttl = settings.ttl.map_or("no `ttl`".to_owned(), |ttl| format!("`ttl: {ttl}`"));
            let text =
                format!("{ttl}: it serves a stale entry until that expires or is invalidated");
            self.add(*name, Use, None, &text);
        }
        for Named { name, settings } in &model.externals {
            if settings.idempotency_keys.is_none() {
                self.add(*name, Use, Duplicate, "no `idempotency_keys`: it carries out every call");
            }
        }
    }
}

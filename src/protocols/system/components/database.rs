//! A database node: runs transactions as the primary, and serves reads as a standby.
//!
//! ```text
//!   Transaction ──execute──▶ Entry ● ──▶ standbys ──▶ commit index ──▶ row events, response
//!   ReadChanges ──▶ the feed's events after a position, or a snapshot       (`changes.rs`)
//!   ClaimSagas  ──▶ the sagas that no instance has renewed
//! ```
//!
//! At the level `Serial`, a transaction is one request, and anomalies arise only between
//! transactions: from reads outside the writing one, from standbys, and from failovers. At the other
//! levels it runs in a session (`sessions.rs`). The primary serves only while it holds the monitor's
//! lease.

mod card;
mod changes;
mod contention;
mod sessions;
mod state;
mod transaction;

pub(super) use transaction::run_local;

use super::{Ctx, counting::count_sent, model, replicated::ReplicatedState};
use crate::{
    protocols::system::{
        mechanisms::replicated_log::{self, Election, Group, MonitorMessage, Position},
        model::{
            Model, Replicated,
            forecast::Paired,
            messages::{
                ReplyTo, Request, Response, Timer,
                database::{SagaClaim, Transaction, TransactionKind},
                database_log::{Change, Entry, SagaRow},
            },
            values::{Commit, Shared, to_json},
        },
        prelude::*,
        settings::DatabaseSettings,
    },
    vocabulary::system::{SurvivingEntries, report_term},
};
use serde::Serialize;
use serde_json::json;
use state::Data;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// One replica of a database.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Database {
    index: usize,
    data: ReplicatedState<Data, Entry>,
    /// The requests that wait for changes, by feed.
    parked: Table<u16, changes::ParkedRequest>,
    leader_since: Time,
    /// The time at which each open saga was last renewed.
    renewed: BTreeMap<u64, Time>,
    /// The transactions that must not run twice if the network duplicates them, as a connection
    /// would not.
    executed: BTreeSet<(NodeId, CallId)>,
    /// Only on the primary of a database with concurrent transactions.
    #[serde(skip_serializing_if = "Option::is_none")]
    sessions: Option<Box<sessions::Sessions>>,
    /// `None` until it gets a statement for a standby.
    #[serde(skip_serializing_if = "Option::is_none")]
    readers: Option<Box<sessions::Readers>>,
}

impl Database {
    pub(crate) fn new(index: usize) -> Self {
        Self {
            index,
            data: ReplicatedState::default(),
            parked: Table::new(),
            leader_since: Time::ZERO,
            renewed: BTreeMap::new(),
            executed: BTreeSet::new(),
            sessions: None,
            readers: None,
        }
    }

    fn model<'a>(&self, ctx: &Ctx<'a>) -> &'a Replicated<DatabaseSettings> {
        &model(ctx).databases[self.index]
    }

    pub(crate) fn apply(&mut self, record: replicated_log::Record<Shared<Entry>>) {
        self.data.replica.apply(record);
    }

    pub(crate) fn reuse_state(&mut self, mut crashed: Self) {
        self.keep_server(&mut crashed);
        self.data.reuse_state(crashed.data);
    }

    pub(crate) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let model = self.model(ctx);
        if let Some(wait) = model
            .settings
            .restore
            .and_then(|it| (ctx.clock_origin() + it.at).checked_since(ctx.now()))
        {
            ctx.set_timer(wait, Timer::Restore);
        }
        self.restore_log(ctx);
        let election = self.data.replica.on_boot(&model.group, ctx);
        self.settle(election, ctx);
    }

    pub(crate) fn on_log_message(
        &mut self,
        from: NodeId,
        message: replicated_log::Message<Shared<Entry>>,
        ctx: &mut Ctx<'_>,
    ) {
        self.data.replica.on_message(from, message, &self.model(ctx).group, ctx);
        self.settle(None, ctx);
    }

    pub(crate) fn on_monitor_message(
        &mut self,
        from: NodeId,
        message: MonitorMessage,
        ctx: &mut Ctx<'_>,
    ) {
        let election =
            self.data.replica.on_monitor_message(from, message, &self.model(ctx).group, ctx);
        self.settle(election, ctx);
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let group = &self.model(ctx).group;
        let mut election = None;
        match timer {
            Timer::Log(timer) => self.data.replica.on_timer(timer, group, ctx),
            Timer::AnswerFeed(feed) => self.answer_feed(feed, ctx),
            Timer::DeadlockCheck(_)
            | Timer::IdleTimeout(_)
            | Timer::ProbeClients
            | Timer::LockTimeout(_)
            | Timer::CommitOnServer(_)
            | Timer::ResumeStatement(_)
            | Timer::Flushed(_) => {
                self.on_session_timer(timer, ctx);
            }
            // A restore truncates the log, which only a new term may do.
            Timer::Restore if self.is_restore_due(ctx) => {
                election = self.data.replica.resign(group, ctx);
            }
            Timer::Restore if !self.data.state(ctx).is_restored => {
                ctx.set_timer(Duration::from_millis(100), Timer::Restore);
            }
            _ => {}
        }
        self.settle(election, ctx);
    }

    fn is_restore_due(&mut self, ctx: &mut Ctx<'_>) -> bool {
        let is_time = self
            .model(ctx)
            .settings
            .restore
            .is_some_and(|it| ctx.clock_origin() + it.at <= ctx.now());
        is_time && !self.data.state(ctx).is_restored
    }

    /// Takes over after an election, and sends the responses that are committed.
    fn settle(&mut self, election: Option<Election>, ctx: &mut Ctx<'_>) {
        let Replicated { name, group, settings } = self.model(ctx);
        if let Some(election) = election {
            let mut keep = self.data.last().index;
            let mut first = Entry { at: ctx.now(), changes: Vec::new(), paired: None };
            if let Some(restore) = settings.restore.filter(|_| self.is_restore_due(ctx)) {
                let log = self.data.replica.log().after(0);
                keep = log
                    .take_while(|(_, entry)| entry.at <= ctx.clock_origin() + restore.backup)
                    .count() as u32;
                first.changes.push(Change::Restored);
            }
            self.leader_since = first.at;
            self.data.begin_term();
            self.parked.clear();
            self.data.replica.lead(election, keep, Shared::new(first), group, ctx);
            let terms = self.data.replica.log().terms();
            self.data.report_election(*name, |facts| report_term(*name, terms, facts), ctx);
            self.begin_sessions(ctx);
        }
        if !self.data.replica.is_leader() {
            self.sessions = None;
        }
        let model = model(ctx);
        let report = |position, entry: &Entry, facts: &mut Facts| {
            entry.report(Commit { database: *name, position }, model, facts);
        };
        self.data.release(*name, report, ctx);
        while self.advance_sessions(ctx) {
            self.data.release(*name, report, ctx);
        }
        if let Some(sessions) = &self.sessions {
            sessions.assert_invariants();
        }
    }

    /// Returns the end of the prefix of its log that a standby serves. One of PostgreSQL shows all
    /// that it has, also a commit that still waits for another standby.
    fn replayed(&self, ctx: &Ctx<'_>) -> Option<u32> {
        let settings = &self.model(ctx).settings;
        let replica = &self.data.replica;
        let shows_all = settings.is_postgresql()
            && model(ctx).version.has(Correction::StandbyShowsWaitingCommits);
        match replica.following() {
            Some(_) if !shows_all => Some(replica.commit()),
            None if replica.is_leader() || settings.standby_waits => None,
            _ => Some(self.data.last().index),
        }
    }

    pub(crate) fn on_request(&mut self, to: ReplyTo, request: Request, ctx: &mut Ctx<'_>) {
        let leader = self.data.replica.following();
        let is_primary = self.data.replica.has_lease(&self.model(ctx).group, ctx.now());
        let replayed = self.replayed(ctx);
        if matches!(request, Request::Transaction(_)) {
            self.end_recovery(ctx);
        }
        match request {
            Request::Transaction(read)
                if read.kind == TransactionKind::StandbyRead && replayed.is_some() =>
            {
                let next = self.next_commit(ctx);
                let data = self.data.state_at(replayed.unwrap_or_default(), ctx);
                let (_, response) = transaction::execute(data, read, to, next, ctx);
                to.send(response, ctx);
            }
            _ if !is_primary => to.send(Response::NotLeader(leader), ctx),
            Request::Transaction(_) if self.sessions.is_some() && !self.serves_sessions(ctx) => {
                to.send(Response::NotLeader(Some(ctx.me())), ctx);
            }
            Request::Transaction(transaction) => self.run(to, transaction, ctx),
            Request::ReadChanges(request) => self.read_changes(to, request, ctx),
            Request::ClaimSagas(claim) => self.claim_sagas(to, &claim, ctx),
            _ => unreachable!("requests are routed by the model"),
        }
        self.settle(None, ctx);
    }

    /// Without `recovery_waits`, makes the whole log visible. It is called for a client's request, so
    /// that a commit counts as acknowledged only once a client can have seen it.
    fn end_recovery(&mut self, ctx: &mut Ctx<'_>) {
        let Replicated { group, settings, .. } = self.model(ctx);
        if !settings.recovery_waits && self.data.replica.has_lease(group, ctx.now()) {
            self.data.replica.commit_inherited();
        }
    }

    /// Returns the position that the primary's next entry will have.
    fn next_commit(&self, ctx: &Ctx<'_>) -> Commit {
        let Position { term, index } = self.data.last();
        Commit { database: self.model(ctx).name, position: Position { term, index: index + 1 } }
    }

    fn append(&mut self, changes: Vec<Change>, ctx: &mut Ctx<'_>) {
        self.append_paired(changes, None, false, ctx);
    }

    /// `is_forced` says that the log has been forced for this entry already.
    fn append_paired(
        &mut self,
        mut changes: Vec<Change>,
        paired: Option<Arc<Paired>>,
        is_forced: bool,
        ctx: &mut Ctx<'_>,
    ) {
        if !changes.is_empty() {
            for change in &changes {
                if let Change::Feed(_, item) = change {
                    count_sent(&item.event, ctx);
                }
            }
            changes.shrink_to_fit();
            let entry = Shared::new(Entry { at: ctx.now(), changes, paired });
            let group = Group { defers_syncs: is_forced, ..self.model(ctx).group };
            self.data.replica.append(entry, &group, ctx);
        }
    }

    fn run(&mut self, to: ReplyTo, mut transaction: Transaction, ctx: &mut Ctx<'_>) {
        if transaction.kind == TransactionKind::Unrepeatable && !self.executed.insert(to.request())
        {
            return;
        }
        let is_saga_progress =
            matches!(transaction.kind, TransactionKind::Saga(_)) && transaction.ops.is_empty();
        if self.sessions.is_some() && !is_saga_progress {
            return self.run_in_session(to, transaction, ctx);
        }
        self.note_contention(&transaction, ctx);
        let next = self.next_commit(ctx);
        let pairing = transaction.pairing.take();
        let (changes, response) =
            transaction::execute(self.data.state(ctx), transaction, to, next, ctx);
        let feeds: List<u16> = changes.iter().filter_map(Change::feed).collect();
        let paired = pairing.and_then(|pairing| pairing.commit(&response, None, model(ctx)));
        self.append_paired(changes, paired, false, ctx);
        self.data.hold(to, response);
        feeds.iter().for_each(|&feed| self.wake_feed(feed, ctx));
    }

    /// Hands the claimant the sagas that were not renewed in time. Their new epoch fences the
    /// instance that ran them.
    fn claim_sagas(&mut self, to: ReplyTo, claim: &SagaClaim, ctx: &mut Ctx<'_>) {
        let model = model(ctx);
        let now = ctx.now();
        let timeout = model.services[claim.service].settings.resume_sagas_after;
        let sagas = &self.data.state(ctx).sagas;
        self.renewed.retain(|id, _| sagas.contains_key(id));
        for &(id, epoch) in &claim.running {
            if sagas.get(&id).is_some_and(|saga| saga.epoch == epoch) {
                self.renewed.insert(id, now);
            }
        }
        let is_abandoned = |saga: &&SagaRow| {
            let renewed = self.renewed.get(&saga.id).copied().unwrap_or_default();
            let seen_at = renewed.max(saga.updated_at).max(self.leader_since);
            model.sagas[saga.definition].service == claim.service
                && now.saturating_since(seen_at) >= timeout
        };
        let claim =
            |saga: &SagaRow| SagaRow { epoch: saga.epoch + 1, updated_at: now, ..saga.clone() };
        let claimed: List<SagaRow> = sagas.values().filter(is_abandoned).map(claim).collect();
        self.append(
            claimed.iter().map(|saga| Change::SagaUpdated(saga.clone().into())).collect(),
            ctx,
        );
        self.data.hold(to, Response::Sagas(claimed));
    }

    /// Lists every stored row version and every start and end of a saga, oldest first.
    pub(crate) fn stored_data(&self, model: &Model) -> serde_json::Value {
        let changes = self.data.replica.log().after(0).flat_map(|(_, entry)| &entry.changes);
        let writes: Vec<_> = changes
            .filter_map(|change| change.named_event(model))
            .map(|(name, fields)| json!({"name": name.as_str(), "fields": to_json(fields)}))
            .collect();
        let Position { term, index } = self.data.last();
        let is_primary = self.data.replica.is_leader();
        json!({"is_primary": is_primary, "term": term, "entries": index, "writes": writes})
    }

    pub(crate) fn final_facts(&self, model: &Model, facts: &mut Facts) {
        if model.server(self.index).is_none() {
            self.report_log(model, facts);
        }
    }

    fn report_log(&self, model: &Model, facts: &mut Facts) {
        let database = model.databases[self.index].name;
        for (term, first, last) in self.data.replica.log().terms() {
            facts.emit_custom(&SurvivingEntries { database, term, first, last });
        }
    }
}

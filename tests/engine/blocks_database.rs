//! The local database inside a small host, through crashes at every effect, and under replay.
//!
//! ```text
//!   client ─ Transfer ─▶ bank ── lock, think, lock, think, commit ──▶ Accounts · Orders · Outbox
//!                          │◀─ Fetch(after) ──┤ replica
//!                          ├── Changes ──────▶│   its database applies the very same commits
//!                          └── Snapshot ─────▶│   when it comes too late
//! ```
//!
//! Transfers hold their locks across several handlers and acquire them in the client's order, so
//! they block and deadlock. Every commit writes three tables. The change stream is checked by a
//! replica whose database accepts only the next commit. The properties are checked on the final
//! states and the history, by code that does not depend on the block's internals.

use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        digest::digest,
        ids::{NodeId, OpId, Seed, Topic, TxnId},
        quantity::Probability,
        sampler::{Distribution, Sampler},
        time::{Duration, Time},
    },
    embed,
    engine::{
        api::{
            context::{self, Delay},
            protocol::{Logged, NodeSpec, Protocol, Step as _},
            test_bench::Bench,
        },
        clients::{ClientRequest, NextTiming, OperationRng, RequestTarget, Workload},
        events::{
            facts::Facts,
            operations::{Answer, OpOutcome, Operation},
        },
        faults::{
            CrashMode, CrashPoint, FaultAction, FaultCondition, FaultDuration, FaultRule,
            FaultTarget,
        },
        observe::trace::Recording,
        sim::{
            runner::{Simulation, TypedProtocol},
            setup::RunSetup,
            world::World,
        },
    },
    protocols::blocks::database::{
        self, ChangeStreamError, Commit, Database, LockOutcome, Mode, Retention, TransactionError,
        TransactionState, Version,
    },
    steps, tables,
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

const BANK: NodeId = NodeId(0);
const REPLICA: NodeId = NodeId(1);
const ACCOUNTS: u32 = 4;
const INITIAL: i64 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Order {
    from: u32,
    to: u32,
    amount: i64,
}

tables! {
    /// The bank's tables.
    enum Row by Name {
        /// Balances by account.
        Accounts(i64),
        /// Transfers by operation.
        Orders(Order),
        /// Operations to be published, by number.
        Outbox(u64),
    }
}

steps! {
    enum Step {
        /// A commit is on disk before it is acknowledged or published.
        ForceCommit => "durability",
        /// The youngest transaction of a wait cycle is aborted.
        BreakDeadlocks => "progress",
        /// The replica requests only the commits after those on its disk.
        ForceCopy => "durability",
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
enum SyncMode {
    #[default]
    Alone,
    Grouped,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
struct Config {
    forces: SyncMode,
    retention: Retention,
    /// The number of commits between checkpoints; 0 for never.
    checkpoint_every: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Message {
    Fetch(Version),
    Changes(Vec<Commit<Row>>),
    Snapshot(database::Record<Row>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    Database(database::Record<Row>),
}

embed!(database::Record<Row> as Record::Database);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Timer {
    Think(TxnId),
    Poll,
}

/// A transfer in progress.
#[derive(Clone, Debug, Serialize)]
struct Work {
    order: Order,
    locked: usize,
    draft: TransactionState<Row>,
}

#[derive(Clone, Debug, Serialize)]
struct Host {
    // Replayed from the log.
    database: Database<Row>,
    // Lost in a crash.
    open: BTreeMap<TxnId, Work>,
    /// The transfers that wait for an account, in request order.
    asked: BTreeMap<u32, VecDeque<TxnId>>,
    late: u32,
}

type Ctx<'a> = context::Ctx<'a, Host>;

impl Protocol for Host {
    const NAME: &'static str = "Host";
    const SUMMARY: &'static str = "a bank and its replica";
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        let bank = NodeSpec::new("bank", "bank").serving_clients();
        vec![bank, NodeSpec::new("replica", "replica")]
    }

    fn new(config: &Config, _: NodeId) -> Self {
        let database = Database::new(config.retention);
        Self { database, open: BTreeMap::new(), asked: BTreeMap::new(), late: 0 }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.me() == REPLICA {
            self.poll(ctx);
        }
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let Operation::Transfer { from, to, amount } = operation else { unreachable!() };
        let order = Order { from, to, amount };
        self.open.insert(op.into(), Work { order, locked: 0, draft: TransactionState::default() });
        self.request_lock(op.into(), ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Fetch(after) => self.on_fetch(from, after, ctx),
            Message::Changes(commits) => self.on_changes(commits, ctx),
            Message::Snapshot(record) => self.on_snapshot(record, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Think(txn) => self.resume(txn, ctx),
            Timer::Poll => self.poll(ctx),
        }
    }

    fn apply(&mut self, record: Logged<Record>) {
        self.database.apply(record.narrow().expect("the log contains only database records"));
    }

    fn facts(_: &Record, _: &mut Facts) {}

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Fetch(after) => Topic(after.0),
            Message::Changes(_) | Message::Snapshot(_) => Topic::NONE,
        }
    }

    fn waiting(&self) -> Option<String> {
        (!self.open.is_empty()).then(|| format!("{:?}", self.open.keys()))
    }
}

/// The bank.
impl Host {
    fn request_lock(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        let account = self.open[&txn].account();
        match self.database.lock(txn, Accounts, account, Mode::Exclusive) {
            LockOutcome::Granted => Self::start_think_time(txn, ctx),
            LockOutcome::Waits => {
                self.asked.entry(account).or_default().push_back(txn);
                while let Some(victim) = self.database.locks().deadlock(txn) {
                    if !ctx.step(Step::BreakDeadlocks) {
                        break;
                    }
                    self.finish_transfer(victim, Answer::NotDone, ctx);
                }
            }
        }
    }

    fn start_think_time(txn: TxnId, ctx: &mut Ctx<'_>) {
        let (least, most) = (Duration::from_millis(1), Duration::from_millis(4));
        ctx.set_timer(Delay::Between(least, most), Timer::Think(txn));
    }

    /// Continues a transfer that now holds the lock that it requested last.
    fn resume(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        let Some(work) = self.open.get_mut(&txn) else { return };
        let (order, account) = (work.order, work.account());
        work.locked += 1;
        let pays = work.locked == 1;
        assert_eq!(
            self.database.locks().held(txn, row(account)),
            Some(Mode::Exclusive),
            "a transfer must hold its row lock when it resumes"
        );
        let mut this = self.database.resume(std::mem::take(&mut work.draft));
        let amount = if pays { -order.amount } else { order.amount };
        let balance = this.get(Accounts, account).copied().unwrap_or(INITIAL) + amount;
        this.put(Accounts, account, balance);
        work.draft = this.set_aside();
        match pays {
            _ if balance < 0 => self.finish_transfer(txn, Answer::NotDone, ctx),
            true => self.request_lock(txn, ctx),
            false => self.commit(txn, ctx),
        }
    }

    fn commit(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        let work = self.open.get_mut(&txn).expect("the transaction is open");
        let (order, draft) = (work.order, std::mem::take(&mut work.draft));
        let mut this = self.database.resume(draft);
        this.insert(Orders, txn, order).expect("each operation is requested once");
        let number = this.take_number(Outbox);
        this.put(Outbox, number, u64::from(txn.0));
        let validated = this.validate_writes().and_then(|()| this.validate_reads());
        assert_eq!(validated, Ok::<(), TransactionError<Name>>(()), "the locks prevent conflicts");
        let record = this.commit();
        let logged = match ctx.config().forces {
            SyncMode::Alone => ctx.force(Step::ForceCommit, record),
            SyncMode::Grouped => ctx.force_grouped(Step::ForceCommit, record),
        };
        self.database.apply(logged);
        self.finish_transfer(txn, Answer::Done, ctx);
        let every = ctx.config().checkpoint_every;
        if every > 0 && self.database.version().0.is_multiple_of(every) {
            let record = self.database.checkpoint();
            self.database.apply(ctx.checkpoint(record));
        }
    }

    /// Replies to the client, releases the transfer's locks, and resumes the transfers that were
    /// waiting for them.
    fn finish_transfer(&mut self, txn: TxnId, answer: Answer, ctx: &mut Ctx<'_>) {
        self.open.remove(&txn);
        self.asked.values_mut().for_each(|queue| queue.retain(|&waiting| waiting != txn));
        ctx.cancel_timer(Timer::Think(txn));
        ctx.reply(txn.into(), answer);
        for next in self.database.release(txn) {
            let queue = self.asked.get_mut(&self.open[&next].account());
            let first = queue.and_then(VecDeque::pop_front);
            assert_eq!(first, Some(next), "locks are granted first come, first served");
            Self::start_think_time(next, ctx);
        }
    }

    fn on_fetch(&mut self, from: NodeId, after: Version, ctx: &mut Ctx<'_>) {
        let (kept_after, last) = (self.database.changes_kept_after(), self.database.version());
        if ctx.config().retention == Retention::UntilTruncated
            && kept_after < after
            && after <= last
        {
            let record = self.database.truncate_changes(after);
            self.database.apply(ctx.write(record));
        }
        match self.database.changes_after(after) {
            Ok(commits) => {
                let commits: Vec<_> = commits.take(4).cloned().collect();
                if !commits.is_empty() {
                    ctx.send(from, Message::Changes(commits));
                }
            }
            Err(ChangeStreamError::TooLate { .. }) => {
                self.late += 1;
                ctx.send(from, Message::Snapshot(self.database.checkpoint()));
            }
            Err(ChangeStreamError::Ahead { .. }) => {} // The bank lost a published commit.
        }
    }
}

impl Work {
    /// Returns the account that this transfer must lock next: the source, then the destination.
    fn account(&self) -> u32 {
        if self.locked == 0 { self.order.from } else { self.order.to }
    }
}

fn row(account: u32) -> database::RowId<Name> {
    database::RowId { table: Name::Accounts, key: account.into() }
}

/// The replica.
impl Host {
    fn poll(&mut self, ctx: &mut Ctx<'_>) {
        ctx.send(BANK, Message::Fetch(self.database.version()));
        ctx.set_timer(Duration::from_millis(20), Timer::Poll);
    }

    fn on_changes(&mut self, commits: Vec<Commit<Row>>, ctx: &mut Ctx<'_>) {
        for commit in commits {
            if commit.version > self.database.version() {
                let record = database::Record::Committed(commit);
                self.database.apply(ctx.force(Step::ForceCopy, record));
            }
        }
    }

    fn on_snapshot(&mut self, record: database::Record<Row>, ctx: &mut Ctx<'_>) {
        let database::Record::Checkpoint(snapshot) = &record else { return };
        if snapshot.version() > self.database.version() {
            self.database.apply(ctx.checkpoint(record));
        }
    }
}

#[derive(Debug)]
struct Transfers;

impl Workload for Transfers {
    fn clients(&self) -> u16 {
        4
    }

    fn first(&self, draw: &mut OperationRng<'_>) -> Duration {
        Duration::from_micros(draw.below("first", 10_000))
    }

    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest {
        let from = draw.below("from", u64::from(ACCOUNTS)) as u32;
        let to = (from + 1 + draw.below("to", u64::from(ACCOUNTS) - 1) as u32) % ACCOUNTS;
        let amount = 1 + draw.below("amount", 8) as i64;
        let operation = Operation::Transfer { from, to, amount };
        ClientRequest {
            operation,
            target: RequestTarget::Any,
            again: NextTiming::After(Duration::from_millis(12)),
        }
    }
}

fn sampler(distribution: Distribution) -> Sampler {
    distribution.compile().expect("the distribution is valid")
}

fn fault_free() -> RunSetup {
    let (until, end) = (Time::from_millis(300), Time::from_secs(4));
    let heal_at = Some(Time::from_secs(1));
    let (least, most) = (Duration::from_micros(500), Duration::from_millis(10));
    let mut setup = RunSetup { until, heal_at, end, ..RunSetup::fault_free(Arc::new(Transfers)) };
    setup.patience = Duration::from_secs(2);
    setup.link.latency = sampler(Distribution::Uniform(least, most));
    setup
}

/// Returns a setup with random node crashes, 10 % message loss and 10 % duplication.
fn crashing() -> RunSetup {
    let mut setup = fault_free();
    let one_in_ten = Probability::from_ratio(1, 10);
    (setup.link.loss, setup.link.duplication) = (one_in_ten, one_in_ten);
    let what = FaultAction::Crash {
        node: FaultTarget::Actor,
        down: FaultDuration::For(sampler(Distribution::Fixed(Duration::from_millis(30)))),
        cut: CrashPoint::Anywhere,
        disk: CrashMode::Keep,
        keeps: splitbrain::engine::faults::SurvivingData::default(),
    };
    let when = FaultCondition::EachEffect { chance: Probability::from_ratio(1, 60), nodes: vec![] };
    setup.rules.push(FaultRule { id: "crash".to_owned(), when, what });
    setup
}

/// Returns six configurations: with and without group commit, for three combinations of change
/// retention and checkpoint interval.
fn config_variants() -> Vec<Config> {
    let all = |forces| {
        [(Retention::UntilTruncated, 0), (Retention::UntilTruncated, 5), (Retention::Last(3), 5)]
            .map(|(retention, checkpoint_every)| Config { forces, retention, checkpoint_every })
    };
    [all(SyncMode::Alone), all(SyncMode::Grouped)].concat()
}

fn world(config: Config, setup: RunSetup) -> World<Host> {
    TypedProtocol::new(config).world(Arc::new(setup))
}

fn run(world: &mut World<Host>, seed: u64) {
    world.reset(Seed(seed), Recording::HashOnly);
    world.run(&mut ());
}

/// Describes the first broken invariant at the end of a run, such as a lost acknowledged transfer,
/// a wrong balance or a diverged replica.
fn violations(world: &World<Host>) -> Option<String> {
    let (bank, replica) = (&world.state(BANK).database, &world.state(REPLICA).database);
    for entry in world.history() {
        let order = bank.get(Orders, entry.op);
        match entry.ending {
            Some((_, OpOutcome::Ok(_))) if order.is_none() => {
                return Some(format!("{} was acknowledged and is lost", entry.op));
            }
            Some((_, OpOutcome::NotDone)) if order.is_some() => {
                return Some(format!("{} was refused and is there", entry.op));
            }
            _ => {}
        }
    }
    let mut balances = BTreeMap::new();
    let mut published = Vec::new();
    for (number, &op) in bank.scan(Outbox) {
        let Some(&Order { from, to, amount }) = bank.get(Orders, op) else {
            return Some(format!("{number} publishes an order that is not there"));
        };
        *balances.entry(from).or_insert(INITIAL) -= amount;
        *balances.entry(to).or_insert(INITIAL) += amount;
        published.push(bank.row_version(Orders, op));
    }
    let stored: BTreeMap<_, _> =
        bank.scan(Accounts).map(|(key, &row)| (key.0 as u32, row)).collect();
    if balances != stored || stored.values().any(|&balance| balance < 0) {
        return Some(format!("orders say {balances:?}, accounts {stored:?}"));
    }
    let every: Vec<_> = (1..=bank.version().0).map(Version).collect();
    if published != every || bank.scan(Orders).count() != every.len() {
        return Some(format!("numbers {published:?}, commits up to {}", bank.version()));
    }
    let rows = |database: &Database<Row>| {
        let accounts: Vec<_> = database.scan(Accounts).map(|(key, &row)| (key, row)).collect();
        let orders: Vec<_> = database.scan(Orders).map(|(key, &row)| (key, row)).collect();
        let versions: Vec<_> =
            accounts.iter().map(|&(key, _)| database.row_version(Accounts, key)).collect();
        (database.version(), accounts, orders, versions)
    };
    if rows(bank) != rows(replica) {
        return Some(format!("bank {:?}, replica {:?}", rows(bank), rows(replica)));
    }
    let waiting = world.waiting();
    (!waiting.is_empty()).then(|| format!("{waiting:?}"))
}

#[test]
#[ignore = "slow"]
fn the_database_keeps_commits_atomic_and_durable_without_faults() {
    for config in config_variants() {
        let mut world = world(config, fault_free());
        for seed in 0..5 {
            run(&mut world, seed);
            assert_eq!(violations(&world), None, "{config:?} seed {seed}");
            let unanswered = |ending| matches!(ending, None | Some((_, OpOutcome::Unknown)));
            let asked = world.history();
            assert!(!asked.iter().any(|entry| unanswered(entry.ending)), "{config:?} seed {seed}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_database_keeps_commits_atomic_and_durable_despite_crashes() {
    for config in config_variants() {
        let mut world = world(config, crashing());
        let (mut crashes, mut commits, mut deadlocks) = (0, 0, 0);
        for seed in 0..200 {
            run(&mut world, seed);
            assert_eq!(violations(&world), None, "{config:?} seed {seed}");
            crashes += world.counters().nodes.crashes;
            commits += world.state(BANK).database.version().0;
            deadlocks += world.counters().steps[Step::BreakDeadlocks.index()];
        }
        println!("{config:?}: {crashes} crashes, {commits} commits, {deadlocks} deadlocks");
        assert!(
            crashes > 1000 && commits > 2000 && deadlocks > 200,
            "too few crashes, commits or deadlocks"
        );
    }
}

#[test]
fn a_reader_that_is_too_far_behind_starts_from_a_snapshot() {
    let config = Config { retention: Retention::Last(1), ..Config::default() };
    let mut world = world(config, fault_free());
    run(&mut world, 1);
    assert_eq!(violations(&world), None);
    assert!(
        world.state(BANK).late > 0,
        "the replica must request changes that the bank has already discarded"
    );
}

#[test]
#[ignore = "slow"]
fn without_the_commit_fsync_an_acknowledged_commit_is_lost() {
    let mut setup = crashing();
    setup.ablated = 1 << Step::ForceCommit.index();
    setup.rules.iter_mut().for_each(|rule| {
        let chance = Probability::from_ratio(1, 60);
        rule.when = FaultCondition::EachEffect { chance, nodes: vec![BANK] };
    });
    let config = Config { retention: Retention::Last(100), ..Config::default() };
    let mut world = world(config, setup);
    let lost = (0..50).filter(|&seed| {
        run(&mut world, seed);
        violations(&world).is_some_and(|what| what.contains("was acknowledged and is lost"))
    });
    let lost = lost.count();
    println!("{lost} of 50 seeds lose an acknowledged commit");
    assert!(lost > 25, "only {lost} of 50 seeds lose data");
}

#[test]
fn without_deadlock_detection_transfers_wait_forever() {
    let mut setup = fault_free();
    setup.ablated = 1 << Step::BreakDeadlocks.index();
    let mut world = world(Config::default(), setup);
    let stuck = (0..20).filter(|&seed| {
        run(&mut world, seed);
        !world.waiting().is_empty()
    });
    assert!(stuck.count() > 10);
}

#[test]
#[ignore = "slow"]
fn database_runs_are_deterministic() {
    for config in config_variants() {
        let (mut first, mut second) = (world(config, crashing()), world(config, crashing()));
        run(&mut second, 1); // What ran before does not matter.
        for seed in 0..10 {
            run(&mut first, seed);
            run(&mut second, seed);
            assert_eq!(first.trace().hash(), second.trace().hash());
            assert_eq!(first.digest(), second.digest());
        }
    }
}

// Long logs.

/// Returns a write-ahead log with `commits` committed transactions of three rows each.
fn long_log(commits: u64) -> Vec<Record> {
    let mut database: Database<Row> = Database::new(Retention::Last(1000));
    let commit = |nth: u64| {
        let order = Order { from: nth as u32 % 1000, to: (nth as u32 + 1) % 1000, amount: 1 };
        let mut txn = database.begin();
        txn.put(Accounts, order.from, nth as i64);
        txn.put(Orders, nth, order);
        txn.put(Outbox, nth, nth);
        let database::Record::Committed(Commit { changes, .. }) = txn.commit() else {
            unreachable!("expected a commit record")
        };
        Record::Database(database::Record::Committed(Commit { version: Version(nth), changes }))
    };
    (1..=commits).map(commit).collect()
}

/// Returns a test harness whose bank node has replayed `log`.
fn replay(log: &[Record]) -> Bench<Host> {
    let mut bench = Bench::new(Config { retention: Retention::Last(1000), ..Config::default() });
    bench.apply("bank", log.iter().cloned());
    bench
}

#[test]
fn a_checkpoint_recovers_the_same_state_as_a_long_log() {
    let log = long_log(5_000);
    let whole = replay(&log);
    let checkpoint = Record::Database(whole.state("bank").database.checkpoint());
    let short = replay(&[checkpoint]);
    let of = |bench: &Bench<Host>| digest(&bench.state("bank").database).fold.end();
    assert_eq!(of(&whole), of(&short));
    assert_eq!(whole.state("bank").database.version(), Version(5_000));
}

//! Tests of the database, including a comparison with a reference model.
//!
//! ```text
//!   [Begin, Put, …, SetAside(1)] ──one handler──▶ records ──▶ replayed by another node: equal state
//!              └──▶ reference model ──▶ the same results, rows, versions and changes
//! ```
//!
//! The database accepts only logged records, so a small host runs the statements on the test bench.

use super::*;
use crate::{
    base::ids::{NodeId, OpId},
    engine::{
        api::{
            context::Ctx,
            protocol::{NodeSpec, Protocol},
            test_bench::{Bench, BenchEffect},
        },
        events::{facts::Facts, operations::Operation},
    },
};
use proptest::prelude::*;
use std::collections::BTreeMap;

crate::tables! {
    enum Row by Name {
        /// Balances by account.
        Accounts(i64),
        /// Events to publish, by sequence number.
        Outbox(u64),
    }
}

crate::steps! {
    enum Step {
        /// Syncs the commit record.
        ForceCommit => "durability",
    }
}

/// A database call. It applies to `Accounts` unless noted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Act")]
enum Action {
    Get(u64),
    Sum,
    Put(u64, i64),
    Insert(u64, i64),
    Add(u64, i64),
    Delete(u64),
    /// Inserts an outbox row with the next sequence number.
    Publish,
    /// Deletes the first outbox row.
    Prune,
    ValidateWrites,
    ValidateReads,
    SetAside(u8),
    Resume(u8),
    Commit,
    Abort,
    Checkpoint,
    Truncate(Version),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum StatementResult {
    Balance(Option<i64>),
    Sum(i64),
    Succeeded(bool),
    Number(u64),
}

#[derive(Clone, Debug, Serialize)]
struct Host {
    database: Database<Row>,
    drafts: BTreeMap<u8, TransactionState<Row>>,
    results: Vec<StatementResult>,
}

impl Protocol for Host {
    const NAME: &'static str = "Host";
    const SUMMARY: &'static str = "runs statements";
    type Config = RetentionSetting;
    type Message = Vec<Action>;
    type Record = Record<Row>;
    type Timer = ();
    type Step = Step;

    fn topology(_: &RetentionSetting) -> Vec<NodeSpec> {
        vec![NodeSpec::new("node", "node")]
    }

    fn new(setting: &RetentionSetting, _: NodeId) -> Self {
        let database = Database::new(setting.0);
        Self { database, drafts: BTreeMap::new(), results: Vec::new() }
    }

    fn on_message(&mut self, _: NodeId, actions: Vec<Action>, ctx: &mut Ctx<'_, Self>) {
        let mut draft = TransactionState::default();
        for action in actions {
            let mut txn = self.database.resume(std::mem::take(&mut draft));
            let record = match action {
                Action::SetAside(slot) => {
                    _ = self.drafts.insert(slot, txn.set_aside());
                    continue;
                }
                Action::Resume(slot) => {
                    draft = self.drafts.remove(&slot).unwrap_or_default();
                    continue;
                }
                Action::Abort => continue,
                Action::Commit => txn.commit(),
                Action::Checkpoint => {
                    let record = self.database.checkpoint();
                    self.apply(ctx.checkpoint(record));
                    continue;
                }
                Action::Truncate(version) => self.database.truncate_changes(version),
                action => {
                    self.results.push(statement(&mut txn, action));
                    draft = txn.set_aside();
                    continue;
                }
            };
            self.apply(ctx.force(Step::ForceCommit, record));
        }
    }

    fn apply(&mut self, record: Logged<Record<Row>>) {
        self.database.apply(record);
    }

    fn on_request(&mut self, _: OpId, _: Operation, _: &mut Ctx<'_, Self>) {}
    fn on_boot(&mut self, _: &mut Ctx<'_, Self>) {}
    fn on_timer(&mut self, (): (), _: &mut Ctx<'_, Self>) {}
    fn facts(_: &Record<Row>, _: &mut Facts) {}
}

#[derive(Clone, Debug, Default, Deserialize)]
struct RetentionSetting(Retention);

/// Executes one action in the transaction and returns its result.
fn statement(txn: &mut Transaction<'_, Row>, action: Action) -> StatementResult {
    let outcome = match action {
        Action::Get(key) => return StatementResult::Balance(txn.get(Accounts, key).copied()),
        Action::Sum => {
            return StatementResult::Sum(txn.scan(Accounts).map(|(_, balance)| balance).sum());
        }
        Action::Publish => {
            let number = txn.take_number(Outbox);
            txn.put(Outbox, number, number);
            return StatementResult::Number(number);
        }
        Action::Prune => {
            let first = txn.scan(Outbox).next().map(|(key, _)| key);
            return StatementResult::Succeeded(
                first.is_some_and(|key| txn.delete(Outbox, key).is_ok()),
            );
        }
        Action::Put(key, balance) => {
            txn.put(Accounts, key, balance);
            Ok(())
        }
        Action::Insert(key, balance) => txn.insert(Accounts, key, balance),
        Action::Add(key, amount) => {
            let Some(&balance) = txn.get(Accounts, key) else {
                return StatementResult::Succeeded(false);
            };
            txn.put(Accounts, key, balance + amount);
            Ok(())
        }
        Action::Delete(key) => txn.delete(Accounts, key),
        Action::ValidateWrites => txn.validate_writes(),
        Action::ValidateReads => txn.validate_reads(),
        other => unreachable!("{other:?} is not a statement"),
    };
    StatementResult::Succeeded(outcome.is_ok())
}

/// A node and its log.
struct Node {
    bench: Bench<Host>,
    retention: Retention,
    log: Vec<Record<Row>>,
}

impl Node {
    fn new(retention: Retention) -> Self {
        let bench = Bench::new(RetentionSetting(retention));
        Self { bench, retention, log: Vec::new() }
    }

    /// Runs statements in one handler and returns their results.
    fn run(&mut self, actions: &[Action]) -> Vec<StatementResult> {
        let before = self.host().results.len();
        for effect in self.bench.message("node", "node", actions.to_vec()) {
            match effect {
                BenchEffect::Checkpoint(record) => self.log = vec![record],
                BenchEffect::Force(_, record) => self.log.push(record),
                other => unreachable!("{other:?}"),
            }
        }
        self.host().results[before..].to_vec()
    }

    /// Discards volatile state and replays the log.
    fn crash(&mut self) {
        self.bench = Bench::new(RetentionSetting(self.retention));
        self.bench.apply("node", self.log.iter().cloned());
    }

    fn host(&self) -> &Host {
        self.bench.state("node")
    }

    fn database(&self) -> &Database<Row> {
        &self.host().database
    }

    /// Returns the versions of the commits in the change stream after `position`.
    fn versions_after(&self, position: u64) -> Result<Vec<u64>, ChangeStreamError> {
        let changes = self.database().changes_after(Version(position));
        changes.map(|commits| commits.map(|commit| commit.version.0).collect())
    }

    fn outbox(&self) -> Vec<u64> {
        self.database().scan(Outbox).map(|(_, &number)| number).collect()
    }
}

fn node() -> Node {
    Node::new(Retention::UntilTruncated)
}

use Action::*;
use StatementResult::{Balance, Number, Succeeded};

const YES: StatementResult = Succeeded(true);
const NO: StatementResult = Succeeded(false);

// Transactions.

#[test]
fn a_transaction_over_two_tables_is_one_record() {
    let mut node = node();
    assert_eq!(node.run(&[Put(1, 5), Publish, Commit]), [YES, Number(1)]);
    let [Record::Committed(commit)] = node.log.as_slice() else { panic!("{:?}", node.log) };
    assert_eq!(
        format!("{commit:?}"),
        "(v1, [Accounts@1 = Some(Accounts(5)), Outbox@1 = Some(Outbox(1))])"
    );
    assert_eq!(node.database().get(Accounts, 1_u64), Some(&5));
    assert_eq!(node.database().get(Outbox, 1_u64), Some(&1));
}

#[test]
fn uncommitted_writes_are_visible_only_to_their_transaction() {
    let mut node = node();
    node.run(&[Put(1, 5), Put(3, 1), Commit]);
    let mine = node.run(&[Put(2, 7), Delete(1), Add(3, 1), Get(1), Get(2), Sum, SetAside(0)]);
    assert_eq!(mine[3..], [Balance(None), Balance(Some(7)), StatementResult::Sum(9)]);
    let other = node.run(&[Get(1), Get(2), Sum]);
    assert_eq!(other, [Balance(Some(5)), Balance(None), StatementResult::Sum(6)]);
    node.run(&[Resume(0), Commit]);
    assert_eq!(node.run(&[Sum]), [StatementResult::Sum(9)]);
}

#[test]
fn an_aborted_transaction_leaves_no_trace() {
    let mut node = node();
    node.run(&[Put(1, 5), Commit]);
    let before = node.database().checkpoint();
    node.run(&[Put(1, 6), Delete(1), Publish, Abort, Put(2, 2), SetAside(0)]);
    assert_eq!((node.database().checkpoint(), node.log.len()), (before, 1));
}

#[test]
fn constraint_violations_are_rejected_before_logging() {
    let mut node = node();
    assert_eq!(node.run(&[Add(1, 5), Delete(1), Insert(1, 5), Insert(1, 6)]), [NO, NO, YES, NO]);
    node.run(&[Insert(1, 5), Commit]);
    assert_eq!(node.run(&[Insert(1, 5)]), [NO]);
    assert_eq!(node.log.len(), 1);
    let mut database = node.database().clone();
    let refused = database.begin().insert(Accounts, 1_u64, 5).map_err(|why| why.to_string());
    assert_eq!(refused, Err(String::from("Accounts@1 is there already")));
}

#[test]
fn a_row_has_the_version_of_the_commit_that_wrote_it() {
    let mut node = node();
    node.run(&[Put(1, 5), Put(2, 5), Commit]);
    node.run(&[Put(1, 6), Commit]);
    let of = |node: &Node, key: u64| node.database().row_version(Accounts, key).0;
    assert_eq!((of(&node, 1), of(&node, 2), of(&node, 3)), (2, 1, 0));
    node.run(&[Delete(1), Commit, Put(1, 7), Commit]);
    assert_eq!((of(&node, 1), node.database().table_version(Accounts).0), (4, 4));
    assert_eq!(node.database().table_version(Outbox).0, 0);
}

#[test]
fn write_validation_detects_a_lost_update() {
    let mut node = node();
    node.run(&[Put(1, 5), Commit]);
    node.run(&[Add(1, 1), SetAside(0)]);
    node.run(&[Add(1, 2), ValidateWrites, Commit]);
    assert_eq!(node.run(&[Resume(0), ValidateWrites, SetAside(0)]), [NO]);
    node.run(&[Resume(0), Commit]);
    assert_eq!(
        node.run(&[Get(1)]),
        [Balance(Some(6))],
        "without validation, the commit overwrites"
    );
}

#[test]
fn only_read_validation_detects_write_skew() {
    let mut node = node();
    node.run(&[Put(1, 1), Put(2, 1), Commit]);
    node.run(&[Get(1), Get(2), Put(1, 0), SetAside(0)]);
    node.run(&[Get(1), Get(2), Put(2, 0), ValidateReads, Commit]);
    assert_eq!(node.run(&[Resume(0), ValidateWrites, ValidateReads]), [YES, NO]);
}

#[test]
fn read_validation_detects_a_phantom() {
    let mut node = node();
    node.run(&[Sum, Publish, SetAside(0)]);
    node.run(&[Publish, Commit]);
    assert_eq!(
        node.run(&[Resume(0), ValidateReads, SetAside(0)]),
        [YES],
        "a change in another table is no conflict"
    );
    node.run(&[Put(9, 1), Commit]);
    assert_eq!(node.run(&[Resume(0), ValidateReads]), [NO]);
}

#[test]
#[should_panic(expected = "v1 after v1")]
fn two_commits_with_one_version_panic() {
    let mut node = node();
    node.run(&[Put(1, 5), Commit]);
    let record = node.log[0].clone();
    node.bench.apply("node", [record]);
}

// Sequence numbers.

#[test]
fn sequence_numbers_can_commit_out_of_order() {
    let mut node = node();
    assert_eq!(node.run(&[Publish, SetAside(0)]), [Number(1)]);
    assert_eq!(node.run(&[Publish, Commit]), [Number(2)]);
    let cursor = node.outbox().last().copied().unwrap_or_default();
    node.run(&[Resume(0), Commit]);
    assert_eq!(node.outbox(), [1, 2]);
    let after = node.outbox().into_iter().filter(|&number| cursor < number);
    assert_eq!(after.count(), 0, "a scan after row 2 must miss row 1, which committed late");
    assert_eq!(node.versions_after(1), Ok(vec![2]), "the change stream has the late commit");
}

#[test]
fn an_abort_leaves_a_gap_and_no_number_is_committed_twice() {
    let mut node = node();
    assert_eq!(node.run(&[Publish, Abort, Publish, Commit]), [Number(1), Number(2)]);
    node.run(&[Prune, Commit]);
    node.crash();
    assert_eq!(node.outbox(), [0_u64; 0]);
    assert_eq!(node.run(&[Publish, Abort, Checkpoint, Publish]), [Number(3), Number(4)]);
    node.crash();
    assert_eq!(
        node.run(&[Publish]),
        [Number(3)],
        "number 3 must be reused, since 3 and 4 were never committed"
    );
}

// Changes.

#[test]
fn changes_are_the_commits_in_order_without_a_gap() {
    let mut node = node();
    for amount in 1..=3 {
        node.run(&[Put(1, amount), Commit, Put(2, amount), Abort]);
    }
    node.crash();
    node.run(&[Checkpoint, Put(1, 4), Commit]);
    assert_eq!(node.versions_after(0), Ok(vec![1, 2, 3, 4]));
    assert_eq!(node.versions_after(3), Ok(vec![4]));
    assert_eq!(node.versions_after(4), Ok(vec![]));
    assert_eq!(node.versions_after(5), Err(ChangeStreamError::Ahead { last: Version(4) }));
}

#[test]
fn a_lagging_reader_gets_the_earliest_readable_position() {
    let late = |kept_after| Err(ChangeStreamError::TooLate { kept_after: Version(kept_after) });
    let commits = |node: &mut Node| (0..4).for_each(|_| _ = node.run(&[Put(1, 1), Commit]));
    let mut nothing = Node::new(Retention::Nothing);
    let mut last = Node::new(Retention::Last(2));
    let mut all = node();
    commits(&mut nothing);
    commits(&mut last);
    commits(&mut all);
    assert_eq!((nothing.versions_after(3), nothing.versions_after(4)), (late(4), Ok(vec![])));
    assert_eq!((last.versions_after(1), last.versions_after(2)), (late(2), Ok(vec![3, 4])));
    all.run(&[Truncate(Version(3)), Truncate(Version(1))]);
    all.crash();
    assert_eq!((all.versions_after(2), all.versions_after(3)), (late(3), Ok(vec![4])));
    all.run(&[Truncate(Version(9)), Put(1, 1), Commit]);
    assert_eq!((all.versions_after(3), all.versions_after(4)), (late(4), Ok(vec![5])));
}

// Replay.

#[test]
fn locks_and_open_transactions_are_lost_in_a_crash() {
    let mut node = node();
    node.run(&[Put(1, 5), SetAside(0)]);
    let mut database = node.database().clone();
    assert_eq!(database.lock(TxnId(1), Accounts, 1_u64, Mode::Exclusive), LockOutcome::Granted);
    assert_eq!(database.lock(TxnId(2), Accounts, 1_u64, Mode::Shared), LockOutcome::Waits);
    assert_eq!(database.release(TxnId(1)), [TxnId(2)]);
    node.crash();
    assert_eq!((node.host().drafts.len(), node.database().locks().waiting().count()), (0, 0));
}

#[test]
fn a_checkpoint_equals_a_replay_of_the_full_log() {
    let mut node = Node::new(Retention::Last(3));
    for amount in 0..6 {
        node.run(&[Put(amount as u64 % 4, amount), Publish, Prune, Commit]);
    }
    let mut replayed = Node::new(Retention::Last(3));
    replayed.log.clone_from(&node.log);
    replayed.crash();
    node.run(&[Checkpoint]);
    node.crash();
    assert_eq!(node.log.len(), 1);
    let digest = |node: &Node| crate::base::digest::digest(node.host()).fold.end();
    assert_eq!(digest(&node), digest(&replayed));
}

// Comparison with the reference model.

/// An open transaction in the reference model.
#[derive(Clone, Debug, Default)]
struct ModelTxn {
    read: BTreeMap<RowId<Name>, u64>,
    written: BTreeMap<RowId<Name>, (u64, Option<Row>)>,
    scanned: BTreeMap<Name, u64>,
}

/// The reference model: a map of rows and a list of all commits.
#[derive(Clone, Debug, Default)]
struct ReferenceModel {
    rows: BTreeMap<RowId<Name>, (u64, Row)>,
    commits: Vec<BTreeMap<RowId<Name>, Option<Row>>>,
    kept_after: u64,
    suspended: BTreeMap<u8, ModelTxn>,
    allocated: u64,
}

impl ReferenceModel {
    fn version(&self, at: RowId<Name>) -> u64 {
        self.rows.get(&at).map_or(0, |row| row.0)
    }

    /// Returns the version of the last commit that changed `table`, or 0 if none did.
    fn changed(&self, table: Name) -> u64 {
        let of = |commit: &BTreeMap<RowId<Name>, _>| commit.keys().any(|id| id.table == table);
        self.commits.iter().rposition(of).map_or(0, |index| index as u64 + 1)
    }

    /// Returns the rows that `txn` sees: the committed rows overlaid with its own writes.
    fn view(&self, txn: &ModelTxn) -> BTreeMap<RowId<Name>, Row> {
        let mut view: BTreeMap<_, _> =
            self.rows.iter().map(|(id, (_, row))| (*id, row.clone())).collect();
        for (id, (_, row)) in &txn.written {
            match row {
                Some(row) => _ = view.insert(*id, row.clone()),
                None => _ = view.remove(id),
            }
        }
        view
    }

    /// Buffers a write in `txn`, with the row version that `txn` first saw. `None` deletes the row.
    fn write(&self, txn: &mut ModelTxn, at: RowId<Name>, row: Option<Row>) {
        let seen = txn.read.get(&at).copied().unwrap_or_else(|| self.version(at));
        let first = txn.written.get(&at).map_or(seen, |written| written.0);
        txn.written.insert(at, (first, row));
    }

    /// Adds a row to the read set of `txn`, with the row version that `txn` first saw.
    fn read(&self, txn: &mut ModelTxn, at: RowId<Name>) {
        let seen = txn.written.get(&at).map_or_else(|| self.version(at), |written| written.0);
        txn.read.entry(at).or_insert(seen);
    }

    /// Executes a statement and returns its result, if it has one.
    fn execute(&mut self, txn: &mut ModelTxn, action: Action) -> Option<StatementResult> {
        let account = |key| RowId { table: Name::Accounts, key: Key(key, 0) };
        let balance = |row: Option<&Row>| row.map(|row| *Accounts::typed(row));
        match action {
            Get(key) => {
                self.read(txn, account(key));
                return Some(Balance(balance(self.view(txn).get(&account(key)))));
            }
            Sum => {
                txn.scanned.entry(Name::Accounts).or_insert(self.changed(Name::Accounts));
                let rows = self.view(txn).into_iter();
                let rows = rows.filter(|(id, _)| id.table == Name::Accounts);
                return Some(StatementResult::Sum(
                    rows.map(|(_, row)| *Accounts::typed(&row)).sum(),
                ));
            }
            Put(key, amount) => self.write(txn, account(key), Some(Row::Accounts(amount))),
            Insert(key, _) | Add(key, _) | Delete(key) => {
                self.read(txn, account(key));
                let now = balance(self.view(txn).get(&account(key)));
                let next = match (action, now) {
                    (Insert(_, amount), None) => Some(Row::Accounts(amount)),
                    (Add(_, amount), Some(balance)) => Some(Row::Accounts(balance + amount)),
                    (Delete(_), Some(_)) => None,
                    _ => return Some(NO),
                };
                self.write(txn, account(key), next);
            }
            Publish => {
                let ever = self.commits.iter().flat_map(|commit| commit.keys());
                let ever = ever.filter(|id| id.table == Name::Outbox).map(|id| id.key.0);
                self.allocated = self.allocated.max(ever.max().unwrap_or(0)) + 1;
                let at = RowId { table: Name::Outbox, key: Key(self.allocated, 0) };
                self.write(txn, at, Some(Row::Outbox(self.allocated)));
                return Some(Number(self.allocated));
            }
            Prune => {
                txn.scanned.entry(Name::Outbox).or_insert(self.changed(Name::Outbox));
                let view = self.view(txn);
                let first = view.keys().find(|id| id.table == Name::Outbox);
                let Some(&first) = first else { return Some(NO) };
                self.read(txn, first);
                self.write(txn, first, None);
            }
            ValidateWrites => {
                let is_unchanged = |(id, written): (&RowId<Name>, &(u64, Option<Row>))| {
                    self.version(*id) == written.0
                };
                return Some(Succeeded(txn.written.iter().all(is_unchanged)));
            }
            ValidateReads => {
                let is_unchanged = |(id, seen): (&RowId<Name>, &u64)| self.version(*id) == *seen;
                let same = |(table, seen): (&Name, &u64)| self.changed(*table) == *seen;
                let is_valid = txn.read.iter().all(is_unchanged) && txn.scanned.iter().all(same);
                return Some(Succeeded(is_valid));
            }
            SetAside(slot) => _ = self.suspended.insert(slot, std::mem::take(txn)),
            Resume(slot) => *txn = self.suspended.remove(&slot).unwrap_or_default(),
            Abort | Checkpoint => *txn = ModelTxn::default(),
            Commit => self.commit(std::mem::take(txn)),
            Truncate(version) => {
                *txn = ModelTxn::default();
                let last = self.commits.len() as u64;
                self.kept_after = self.kept_after.max(version.0.min(last));
            }
        }
        let has_no_result =
            matches!(action, SetAside(_) | Resume(_) | Abort | Commit | Checkpoint | Truncate(_));
        (!has_no_result).then_some(YES)
    }

    fn commit(&mut self, txn: ModelTxn) {
        let version = self.commits.len() as u64 + 1;
        let written = txn.written.into_iter().map(|(id, (_, row))| (id, row));
        self.commits.push(written.collect());
        for (id, row) in self.commits.last().into_iter().flatten() {
            match row {
                Some(row) => _ = self.rows.insert(*id, (version, row.clone())),
                None => _ = self.rows.remove(id),
            }
        }
    }

    fn crash(&mut self) {
        (self.allocated, self.suspended) = (0, BTreeMap::new());
    }
}

fn any_action() -> impl Strategy<Value = Action> {
    let key = 0..5_u64;
    let version = (0..8_u64).prop_map(Version);
    prop_oneof![
        2 => key.clone().prop_map(Get),
        1 => Just(Sum),
        2 => (key.clone(), 0..9_i64).prop_map(|(key, amount)| Put(key, amount)),
        2 => (key.clone(), 0..9_i64).prop_map(|(key, amount)| Insert(key, amount)),
        2 => (key.clone(), 0..9_i64).prop_map(|(key, amount)| Add(key, amount)),
        1 => key.prop_map(Delete),
        2 => Just(Publish),
        1 => Just(Prune),
        1 => Just(ValidateWrites),
        1 => Just(ValidateReads),
        2 => (0..3_u8).prop_map(SetAside),
        3 => (0..3_u8).prop_map(Resume),
        4 => Just(Commit),
        1 => Just(Abort),
        1 => Just(Checkpoint),
        1 => version.prop_map(Truncate),
    ]
}

/// Checks that the database has the same rows, version and change stream as the reference model.
fn compare(node: &Node, model: &ReferenceModel) -> Result<(), TestCaseError> {
    let database = node.database();
    let rows: BTreeMap<_, _> =
        database.rows.iter().map(|(id, at)| (id, (at.version.0, at.row.clone()))).collect();
    prop_assert_eq!(&rows, &model.rows);
    prop_assert_eq!(database.version().0, model.commits.len() as u64);
    prop_assert_eq!(database.changes_kept_after().0, model.kept_after);
    let changes = database.changes_after(database.changes_kept_after());
    for (index, commit) in changes.expect("the position is retained").enumerate() {
        let version = model.kept_after + index as u64 + 1;
        prop_assert_eq!(commit.version.0, version);
        let changes = commit.changes.iter().map(|change| (change.id, change.row.clone()));
        let changes: BTreeMap<_, _> = changes.collect();
        prop_assert_eq!(&changes, &model.commits[version as usize - 1]);
    }
    Ok(())
}

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(256))]
    #[test]
    fn the_database_matches_the_reference_model_across_crashes(
        handlers in prop::collection::vec((prop::collection::vec(any_action(), 1..10), 0..6_u8), 1..20),
    ) {
        let mut node = node();
        let mut model = ReferenceModel::default();
        let mut newest: BTreeMap<RowId<Name>, u64> = BTreeMap::new();
        for (actions, crash_choice) in handlers {
            let mut txn = ModelTxn::default();
            let expected: Vec<_> =
                actions.iter().filter_map(|&action| model.execute(&mut txn, action)).collect();
            prop_assert_eq!(node.run(&actions), expected);
            compare(&node, &model)?;
            for (id, (version, _)) in &model.rows {
                let before = newest.insert(*id, *version);
                prop_assert!(before <= Some(*version), "the version of {} must not decrease", id);
            }
            let live = node.database().checkpoint();
            if crash_choice == 0 {
                model.crash();
                node.crash();
                prop_assert_eq!(node.database().checkpoint(), live);
                compare(&node, &model)?;
            }
        }
    }
}

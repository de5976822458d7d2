//! Compiles a handler's lists of actions, with their nested lists and their transactions.
//!
//! ```text
//!   serial       Transaction([Read, Update]) ──▶ [Transaction([Read, Update])]       one request
//!   concurrent   Transaction([Read, Call, Update]) ──▶ [Begin, Read, Call, Update, commit]
//! ```
//!
//! `dual_writes.rs` pairs the publications and writes that always run together.

use super::{
    Compiler,
    control::{Code, Runs, is_control},
    dual_writes,
    handlers::{OpenTransaction, Scope},
    transactions::{Draft, is_database_action},
};
use crate::{
    base::text::{
        diagnostic::{self, Diagnostic},
        source::Span,
    },
    protocols::system::{
        model::{
            DualWrite, Instruction, InstructionKind, StatementRole, control::Control, op::Op,
            route::Pick, values::Shared,
        },
        settings::{Action, place::Place},
    },
    sql::Statement,
};

/// A list that is being compiled.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the actions so far")]
struct Block {
    list: Vec<Instruction>,
    /// The actions that run whenever the list does.
    indexes: Vec<usize>,
    /// Whether the list runs once in every execution that reaches it.
    is_certain: bool,
    /// Whether nothing since the last write can refuse or change the fields.
    is_commit_open: bool,
    has_written: bool,
    /// Whether a write outside the list precedes it.
    follows_write: bool,
    /// Whether a redelivery is certain to get past the actions so far.
    is_repeated: bool,
}

/// A block, and the action whose instructions go into it.
struct Site<'b> {
    block: &'b mut Block,
    step: u16,
    span: Span,
}

impl Site<'_> {
    fn add(&mut self, kind: InstructionKind) -> usize {
        self.block.list.push(Instruction { step: self.step, span: self.span, kind });
        self.block.list.len() - 1
    }
}

impl Code for Site<'_> {
    fn len(&self) -> usize {
        self.block.list.len()
    }

    fn push(&mut self, control: Control) -> usize {
        self.block.is_commit_open &= !matches!(control, Control::Let(_));
        self.add(InstructionKind::Control(control))
    }

    fn replace(&mut self, index: usize, control: Control) {
        self.block.list[index].kind = InstructionKind::Control(control);
    }

    fn add_query<'a>(
        &mut self,
        compiler: &mut Compiler<'a>,
        text: &str,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<Shared<Statement>> {
        let mut draft = Draft::within(scope);
        let may_write = compiler.may_write(&Action::Sql(text.to_owned()), scope);
        compiler.add_once(self.block.is_certain && may_write, &mut draft, scope, place);
        let query = compiler.add_query(text, &mut draft, scope, place)?;
        let kind = compiler.finish_transaction(draft, false, scope)?;
        self.block.follows_write |= kind.is_write();
        self.block.is_commit_open = false;
        self.add(kind);
        Some(query)
    }

    fn add_list<'a>(
        &mut self,
        compiler: &mut Compiler<'a>,
        actions: &[Action],
        runs: Runs,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) {
        let outer = &mut *self.block;
        if runs == Runs::Always {
            return compiler.add_actions(actions, outer, scope, place);
        }
        let mut inner = Block {
            is_certain: outer.is_certain && runs == Runs::AsBranch,
            follows_write: outer.has_written || outer.follows_write,
            is_repeated: outer.is_repeated,
            ..Block::default()
        };
        compiler.add_actions(actions, &mut inner, scope, place);
        dual_writes::pair(&mut inner.list, &inner.indexes);
        outer.follows_write |= inner.has_written || inner.follows_write;
        outer.is_repeated &= inner.is_repeated;
        outer.is_commit_open &= actions.is_empty();
        outer.list.append(&mut inner.list);
    }
}

impl<'a> Compiler<'a> {
    /// Compiles a list of actions. `is_certain` is false if the list does not run every time.
    pub(super) fn actions(
        &mut self,
        actions: &[Action],
        scope: &mut Scope<'a>,
        place: Place<'_>,
        is_certain: bool,
    ) -> Vec<Instruction> {
        let is_repeated = scope.is_redelivered && is_certain;
        let mut block = Block { is_certain, is_repeated, ..Block::default() };
        self.add_actions(actions, &mut block, scope, place);
        dual_writes::pair(&mut block.list, &block.indexes);
        block.list
    }

    fn add_actions(
        &mut self,
        actions: &[Action],
        block: &mut Block,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) {
        for (index, action) in actions.iter().enumerate() {
            let place = place.item(index);
            if let Action::OnStandby(inner) = action {
                self.add_standby_reads(inner, block, scope, place);
                continue;
            }
            // The actions of a serial transaction are no steps, so these must not renumber others.
            let is_keyed = Self::local_op(action).is_some()
                || is_database_action(action)
                    && !matches!(action, Action::Sql(_) | Action::Transaction(_));
            let prefix = if is_keyed && scope.transaction.is_some() { "Transaction." } else { "" };
            let name = format!("{}.{prefix}{}", scope.handler, place.name());
            let step = self.step(&name, "An action of a handler begins.", place.span());
            let site = &mut Site { block, step, span: place.extent() };
            match action {
                Action::Program { .. } if scope.transaction.is_some() => {
                    let message = "`Program` cannot be part of a transaction";
                    self.error(place.span(), message, "move it outside");
                }
                Action::Transaction(inner) if scope.transaction.is_some() => {
                    self.add_savepoint(inner, site, scope, place);
                }
                Action::Transaction(inner) if self.has_sessions(inner, scope) => {
                    self.add_transaction(inner, site, scope, place);
                }
                _ if scope.reads_from == Pick::Standby && needs_primary(action) => {
                    let message = format!("`{}` cannot run on a standby", place.name());
                    let help =
                        "move it outside `OnStandby`; `ReadStandby` reads a keyed table there";
                    self.error(place.span(), message, help);
                }
                _ if is_control(action) => _ = self.control(action, site, scope, place),
                _ => self.add_action(action, site, scope, place),
            }
        }
    }

    fn add_standby_reads(
        &mut self,
        actions: &[Action],
        block: &mut Block,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) {
        if scope.transaction.is_some() {
            let help = "move it outside, or put it around the `Transaction`";
            return self.error(place.span(), "`OnStandby` cannot be part of a transaction", help);
        }
        let outer = std::mem::replace(&mut scope.reads_from, Pick::Standby);
        self.add_actions(actions, block, scope, place.item(0));
        scope.reads_from = outer;
    }

    /// Compiles a transaction within another one.
    fn add_savepoint(
        &mut self,
        actions: &[Action],
        site: &mut Site<'_>,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<()> {
        let OpenTransaction { database, savepoints, .. } = *scope.transaction.as_ref()?;
        // It fails only for a server that has already failed.
        let command = |verb: &str| {
            let text = format!("{verb} nested_{}", savepoints + 1);
            let resolved = self.resolve(&text, scope).ok();
            resolved.map(|(_, statement)| Op::Sql(Shared::parsed(&text, statement)))
        };
        let [Some(define), Some(release), Some(roll_back)] =
            ["SAVEPOINT", "RELEASE SAVEPOINT", "ROLLBACK TO SAVEPOINT"].map(command)
        else {
            self.error(place.span(), "the database refuses a savepoint", "check its schema");
            return None;
        };
        site.add(self.round_trip(
            database,
            vec![define],
            StatementRole::InTransaction,
            false,
            scope,
        ));
        site.push(Control::Savepoint(Shared::new(vec![roll_back, release.clone()])));
        scope.transaction.as_mut()?.savepoints += 1;
        self.add_actions(actions, site.block, scope, place.item(0));
        scope.transaction.as_mut()?.savepoints -= 1;
        site.add(self.round_trip(
            database,
            vec![release],
            StatementRole::InTransaction,
            false,
            scope,
        ));
        site.push(Control::EndSavepoint);
        Some(())
    }

    fn add_action(
        &mut self,
        action: &Action,
        site: &mut Site<'_>,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) {
        let mut nested = Vec::new();
        let kind = match action {
            Action::CacheGet { cache, on_miss } => {
                nested = self.actions(on_miss, scope, place.field("on_miss"), false);
                scope.last_row = None;
                let found = self.component("cache", *cache, &self.settings.caches, scope, 1, place);
                found.map(|(cache, route)| InstructionKind::CacheGet {
                    cache,
                    on_miss: nested.len(),
                    route,
                })
            }
            _ if is_database_action(action) => {
                self.transaction(action, scope, place, site.block.is_certain)
            }
            _ => self.action(action, scope, place),
        };
        let Some(mut kind) = kind else { return };
        let block = &mut *site.block;
        let may_write = self.may_write(action, scope);
        match &mut kind {
            InstructionKind::Reply => block.is_repeated = false,
            _ if scope.transaction.is_some() => {}
            InstructionKind::Transaction { .. } | InstructionKind::Statement(_) => {
                block.note_transaction(may_write, succeeds_again(action));
            }
            InstructionKind::Publish { follows_commit, .. } => {
                *follows_commit = block.is_commit_open;
                if (block.has_written || block.follows_write)
                    && !block.is_commit_open
                    && (!block.is_repeated || self.may_stop_before(place))
                {
                    self.warn_of_dual_write(place);
                }
            }
            _ => block.is_commit_open &= keeps_commit_open(action),
        }
        block.indexes.extend(scope.transaction.is_none().then_some(block.list.len()));
        site.add(kind);
        site.block.list.append(&mut nested);
    }

    /// Compiles a transaction whose statements are round trips.
    fn add_transaction(
        &mut self,
        actions: &[Action],
        site: &mut Site<'_>,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<()> {
        let database = self.database_of_list(actions, scope)?;
        let may_write = scope.reads_from == Pick::Leader;
        let once = self.take_once(site.block.is_certain && may_write, scope, place);
        scope.transaction = Some(OpenTransaction { database, ops: Vec::new(), savepoints: 0 });
        let begin = site.push(Control::Begin(0));
        if let Some(once) = once {
            let mut draft = Draft::within(scope);
            self.use_own_database("`once_per`", &mut draft, scope, place.span());
            draft.ops.push(once);
            if let Some(kind) = self.finish_transaction(draft, false, scope) {
                site.add(kind);
            }
        } else if scope.settings.pool.is_some() && !actions.first().is_some_and(opens_session) {
            site.add(self.round_trip(
                database,
                vec![Op::Begin],
                StatementRole::InTransaction,
                true,
                scope,
            ));
        }
        self.add_actions(actions, site.block, scope, place.item(0));
        // The level must be set before the `once_per` key takes the snapshot.
        if let [_, key, first, ..] = &mut site.block.list[begin..]
            && matches!(&key.kind, InstructionKind::Statement(it) if matches!(it.ops[..], [Op::Once { .. }]))
            && matches!(&first.kind, InstructionKind::Statement(it) if it.ops.iter().any(Op::sets_isolation))
        {
            std::mem::swap(key, first);
        }
        let summary = scope.transaction.take().expect("the transaction is open").ops;
        let announces = summary.iter().any(Op::is_write).then_some(DualWrite::Before);
        for instruction in &mut site.block.list[begin..] {
            if let InstructionKind::Publish { dual_write, .. } = &mut instruction.kind {
                *dual_write = announces;
            }
        }
        let name = format!("{}.Commit", scope.handler);
        site.step = self.step(&name, "A transaction is about to commit.", place.span());
        let role = StatementRole::Commit(summary);
        let commit = site.add(self.round_trip(database, Vec::new(), role, false, scope));
        site.replace(begin, Control::Begin(commit - begin));
        site.block.indexes.push(commit);
        site.block.note_transaction(may_write, actions.iter().all(succeeds_again));
        Some(())
    }

    /// Returns whether a transaction's database runs transactions concurrently.
    fn has_sessions(&self, actions: &[Action], scope: &Scope<'_>) -> bool {
        self.database_of_list(actions, scope).is_some_and(|it| self.model.schemas[it].is_some())
    }

    /// Returns the database of a transaction: that of its first table, or else the service's.
    fn database_of_list(&self, actions: &[Action], scope: &Scope<'_>) -> Option<usize> {
        self.first_database(actions, scope).or(scope.database)
    }

    fn first_database(&self, actions: &[Action], scope: &Scope<'_>) -> Option<usize> {
        use Action::*;
        let either = |one: &[Action], other: &[Action]| {
            self.first_database(one, scope).or_else(|| self.first_database(other, scope))
        };
        actions.iter().find_map(|action| match action {
            Read(table)
            | Lock(table)
            | Insert(table, _)
            | Update(table, _)
            | Upsert(table, _)
            | Delete(table)
            | Add { table: Some(table), .. }
            | Require { table: Some(table), .. }
            | Append { stream: table, .. } => {
                self.model.tables.get(table).map(|table| table.database)
            }
            Sql(text) | ForEach { rows: text, .. } => match self.resolve(text, scope) {
                Ok((database, _)) => Some(database),
                Err(_) => self.model.schemas.iter().position(Option::is_some),
            },
            If { then, r#else, .. } => either(then, r#else),
            Try { r#do, on_failure, .. } => either(r#do, on_failure),
            CacheGet { on_miss: inner, .. } | Transaction(inner) => {
                self.first_database(inner, scope)
            }
            _ => None,
        })
    }

    fn may_stop_before(&self, send: Place<'_>) -> bool {
        let code = &self.outline.code;
        code.action_at(send.span())
            .is_none_or(|send| super::redelivery::may_stop_before(send, code, &self.model))
    }

    fn warn_of_dual_write(&mut self, place: Place<'_>) {
        let message =
            format!("a crash before this `{}` loses the event of an earlier write", place.name());
        let help = "use `Outbox` in the transaction";
        let warning = Diagnostic::warning(diagnostic::Code::BadSetting, place.span(), message);
        self.warnings.push(warning.label("a dual write").help(help));
    }
}

impl Block {
    fn note_transaction(&mut self, may_write: bool, succeeds_again: bool) {
        self.is_commit_open = may_write;
        self.is_repeated &= succeeds_again;
        self.has_written |= may_write;
    }
}

fn opens_session(action: &Action) -> bool {
    is_database_action(action) && !matches!(action, Action::ReadStandby(_))
        || matches!(action, Action::ForEach { .. })
}

fn needs_primary(action: &Action) -> bool {
    is_database_action(action) && !matches!(action, Action::Sql(_) | Action::ReadStandby(_))
        || matches!(action, Action::Program { .. })
}

/// Returns whether an event that is published after this action still belongs to the commit before.
fn keeps_commit_open(action: &Action) -> bool {
    use Action::*;
    matches!(action, Compute(_) | Emit(_) | Reply | CacheFill(_) | CacheInvalidate(_) | Release(_))
}

/// Returns whether a database action that has committed cannot be refused when it runs again.
/// `redelivery` decides that for SQL.
fn succeeds_again(action: &Action) -> bool {
    use Action::*;
    match action {
        Transaction(actions) => actions.iter().all(succeeds_again),
        If { then, r#else, .. } => then.iter().chain(r#else).all(succeeds_again),
        other => matches!(
            other,
            Sql(_)
                | Let(_)
                | Compute(_)
                | Emit(_)
                | Lock(_)
                | Read(_)
                | Update(..)
                | Upsert(..)
                | Set(_)
                | Outbox(..)
                | Add { min: None, max: None, .. }
        ),
    }
}

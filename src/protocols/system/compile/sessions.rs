//! Compiles the round trips of sessions, and checks the standbys and pools that they use.
//!
//! ```text
//!   OnStandby([Sql("SELECT …")]) ──▶ a statement for a standby, or for the primary if there is none
//! ```

use super::{Compiler, handlers::Scope};
use crate::{
    base::text::{
        diagnostic::{Code, Diagnostic},
        source::Span,
    },
    protocols::system::{
        model::{
            InstructionKind, StatementModel, StatementRole,
            op::{Op, SERIALIZABLE_ON_STANDBY, WRITE_ON_STANDBY},
            route::Pick,
            values::Shared,
        },
        settings::{Isolation, place::Place},
    },
    sql::Statement,
};

impl Compiler<'_> {
    fn warn_of_setting(&mut self, span: Span, message: String, help: &str) {
        self.warnings
            .push(Diagnostic::warning(Code::BadSetting, span, message).label("here").help(help));
    }

    pub(super) fn round_trip(
        &mut self,
        database: usize,
        ops: Vec<Op>,
        role: StatementRole,
        is_repeatable: bool,
        scope: &Scope<'_>,
    ) -> InstructionKind {
        let group = &mut self.model.databases[database].group;
        let on_standby = scope.reads_from == Pick::Standby && 1 < group.members.len();
        group.has_follower_reads |= on_standby;
        let ops = Shared::new(ops);
        InstructionKind::Statement(StatementModel {
            database,
            ops,
            role,
            is_repeatable,
            on_standby,
        })
    }

    pub(super) fn check_standby_read(
        &mut self,
        database: usize,
        statement: &Statement,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) {
        if statement.sets_serializable() {
            self.error(place.span(), SERIALIZABLE_ON_STANDBY, "use REPEATABLE READ");
        } else if !statement.sets_isolation() && !statement.is_plain_read() {
            self.error(place.span(), WRITE_ON_STANDBY, "move the statement outside `OnStandby`");
        }
        let has_own_level = statement.sets_isolation()
            || scope
                .transaction
                .as_ref()
                .is_some_and(|open| open.ops.iter().any(Op::sets_isolation));
        let database = &self.model.databases[database];
        if database.settings.standbys == 0 {
            let message = format!("`{}` has no standby, so this reads the primary", database.name);
            self.warn_of_setting(place.span(), message, "give the database `standbys: 1`");
        } else if database.settings.isolation == Some(Isolation::Serializable) && !has_own_level {
            let message = format!(
                "`{}` is `Serializable`, which a real standby refuses with 0A000; the simulated \
                 one runs this at `RepeatableRead`",
                database.name
            );
            let help = "begin a `Transaction` with SET TRANSACTION ISOLATION LEVEL REPEATABLE READ";
            self.warn_of_setting(place.span(), message, help);
        }
    }

    /// Warns of a pool that nothing uses, and of pools that together exceed `max_connections`. The
    /// database counts only the connections in use, but a real one counts the idle ones too.
    pub(super) fn check_pools(&mut self) {
        let mut totals = vec![0; self.model.databases.len()];
        for (name, service) in self.settings.services.iter() {
            let Some(pool) = service.pool else { continue };
            let place = self.root.field("services").entry(name).field("pool");
            self.check_bounds(&pool, place);
            let databases = &self.model.databases;
            let own = databases.iter().position(|database| Some(database.name) == service.database);
            let first = self.model.schemas.iter().position(Option::is_some);
            let Some(index) = own.or(first).filter(|index| self.model.schemas[*index].is_some())
            else {
                let message = format!("the pool of `{name}` has no effect without sessions");
                let help =
                    "give the service a database with a `schema` or `isolation: ReadCommitted`";
                self.warn_of_setting(place.span(), message, help);
                continue;
            };
            totals[index] += u32::from(service.instances) * u32::from(pool.size);
            let total = totals[index];
            let database = &databases[index];
            if let Some(limit) = database.settings.max_connections.filter(|limit| *limit < total) {
                let message = format!(
                    "the pools can keep {total} connections open, but `{}` has `max_connections: {limit}`",
                    database.name
                );
                self.warn_of_setting(place.span(), message, "lower `size`, or raise the limit");
            }
        }
    }
}

//! The differences of databases, connectors, caches and lease services from their products.
//!
//! A database is serial, has sessions in the built-in model, or is on a real server.

use super::{Component, Difference, Situation};

pub(super) const DIFFERENCES: &[Difference] = &[
    Difference {
        section: "databases",
        applies: is_serial,
        near: &[Situation::Contended],
        product: "PostgreSQL",
        text: "`isolation: Serial` rules out the races that READ COMMITTED allows.",
    },
    Difference {
        section: "databases",
        applies: hides_unreplicated_commits,
        near: &[Situation::Elected],
        product: "PostgreSQL",
        text: "In PostgreSQL, a retry can see a commit that no standby has.",
    },
    Difference {
        section: "databases",
        applies: |database| is_serial(database) && database.any_preset(),
        near: &[Situation::Deleted],
        product: "PostgreSQL",
        text: "In PostgreSQL, a version column starts again after a deletion.",
    },
    Difference {
        section: "databases",
        applies: |database| is_serial(database) && database.any_preset(),
        near: &[Situation::TimedOut],
        product: "PostgreSQL",
        text: "PostgreSQL has no `storage_timeout`: a statement keeps waiting.",
    },
    Difference {
        section: "databases",
        applies: |database| {
            is_serial(database) && database.any_preset() && database.is_set("standbys")
        },
        near: &[Situation::Restarted],
        product: "PostgreSQL",
        text: "A restarted PostgreSQL standby serves reads without its primary.",
    },
    Difference {
        section: "databases",
        applies: |database| is_modelled_postgresql(database) && lacks_pools(database),
        near: &[Situation::Waited],
        product: "PostgreSQL",
        text: "No service has a `pool`, so none waits for a connection.",
    },
    Difference {
        section: "databases",
        applies: has_standbys,
        near: &[],
        product: "PostgreSQL",
        text: "A PostgreSQL standby can cancel a query that conflicts with replay.",
    },
    Difference {
        section: "databases",
        applies: |database| is_modelled_postgresql(database) && !lacks_pools(database),
        near: &[],
        product: "PostgreSQL",
        text: "PostgreSQL counts a pool's idle connections for `max_connections`.",
    },
    Difference {
        section: "databases",
        applies: makes_kind_choices,
        near: &[Situation::SeveralRows],
        product: "PostgreSQL",
        text: "Rows come in insertion order, which PostgreSQL does not promise.",
    },
    Difference {
        section: "databases",
        applies: makes_kind_choices,
        near: &[Situation::Waited],
        product: "PostgreSQL",
        text: "A statement pauses only for a lock; in PostgreSQL, two can interleave.",
    },
    Difference {
        section: "databases",
        applies: makes_kind_choices,
        near: &[Situation::Deadlocked],
        product: "PostgreSQL",
        text: "PostgreSQL can pick another transaction as the victim of a deadlock.",
    },
    Difference {
        section: "databases",
        applies: |database| {
            makes_kind_choices(database) && database.has_variant("isolation", "Serializable")
        },
        near: &[Situation::Overlapped],
        product: "PostgreSQL",
        text: "PostgreSQL also aborts transactions that only share an index page.",
    },
    Difference {
        section: "databases",
        applies: |database| is_on_server(database) && has_routines(database),
        near: &[Situation::Overlapped],
        product: "PostgreSQL server",
        text: "A routine runs as one step, so races inside one are missed.",
    },
    Difference {
        section: "databases",
        applies: is_on_server,
        near: &[Situation::WroteSeveralRows],
        product: "PostgreSQL server",
        text: "A statement locks its rows at once; in PostgreSQL, two can interleave.",
    },
    Difference {
        section: "databases",
        applies: is_on_server,
        near: &[Situation::Deadlocked],
        product: "PostgreSQL server",
        text: "The last transaction to wait is always the victim of a deadlock.",
    },
    Difference {
        section: "databases",
        applies: |database| is_on_server(database) && lacks_pools(database),
        near: &[Situation::Waited],
        product: "PostgreSQL server",
        text: "No service has a `pool`, so only an application can exhaust one.",
    },
    Difference {
        section: "connectors",
        applies: |connector| connector.any_preset() && !reads_postgresql(connector),
        near: &[Situation::Elected],
        product: "Debezium",
        text: "Debezium can publish a commit that no standby has.",
    },
    Difference {
        section: "connectors",
        applies: |connector| connector.any_preset() && !reads_postgresql(connector),
        near: &[Situation::Deleted],
        product: "Debezium",
        text: "With the default REPLICA IDENTITY, a deletion carries only the key.",
    },
    Difference {
        section: "connectors",
        applies: |connector| connector.any_preset(),
        near: &[],
        product: "Debezium",
        text: "Debezium starts with a snapshot of the existing rows.",
    },
    Difference {
        section: "caches",
        applies: |_| true,
        near: &[Situation::Restarted],
        product: "Cache",
        text: "Redis restarts from a snapshot, so an invalidated entry can return.",
    },
    Difference {
        section: "leases",
        applies: |_| true,
        near: &[Situation::Restarted],
        product: "Lease service",
        text: "Redis restarts from a snapshot, so it can grant a lock twice.",
    },
];

fn has_schema(database: Component<'_>) -> bool {
    database.is_set("schema") || database.is_set("schema_files")
}

/// Returns whether a database runs each transaction as one request.
fn is_serial(database: Component<'_>) -> bool {
    let is_default = !database.is_set("isolation") && !database.any_preset();
    database.has_variant("isolation", "Serial") || is_default && !has_schema(database)
}

fn is_on_server(database: Component<'_>) -> bool {
    let mut all = database.plan.catalog.tables().iter();
    all.any(|tables| tables.database.as_str() == database.name && tables.server().is_some())
}

/// Returns whether one statement can run several others, in a function, a trigger or a `DO` block.
fn has_routines(database: Component<'_>) -> bool {
    let all = database.plan.catalog.tables().iter();
    let mut own = all.filter(|tables| tables.database.as_str() == database.name);
    let services = database.system.field(&database.plan.text, "services");
    own.any(|tables| {
        tables.schema.as_deref().and_then(|it| it.server()).is_some_and(|it| it.has_routines)
    }) || services
        .is_some_and(|it| it.text(&database.plan.text).to_ascii_uppercase().contains("DO $"))
}

fn is_modelled_postgresql(database: Component<'_>) -> bool {
    (database.any_preset() || has_schema(database))
        && !is_serial(database)
        && !is_on_server(database)
}

fn has_standbys(database: Component<'_>) -> bool {
    is_modelled_postgresql(database) && database.is_set("standbys")
}

/// Returns whether the model always takes one alternative where PostgreSQL is free to choose.
fn makes_kind_choices(database: Component<'_>) -> bool {
    is_modelled_postgresql(database) && database.has_variant("random_choices", "false")
}

fn lacks_pools(database: Component<'_>) -> bool {
    let services = super::entries(database.system.field(&database.plan.text, "services"));
    services.iter().all(|(_, settings)| !Component { settings, ..database }.is_set("pool"))
}

fn hides_unreplicated_commits(database: Component<'_>) -> bool {
    let is_kinder = if database.any_preset() { is_serial(database) } else { has_schema(database) };
    is_kinder && database.is_set("standbys") && !is_on_server(database)
}

/// Returns whether a connector's database has the preset and sessions, with which both behave like
/// the products.
fn reads_postgresql(connector: Component<'_>) -> bool {
    let database = connector.database();
    database.is_some_and(|database| database.any_preset() && !is_serial(database))
}

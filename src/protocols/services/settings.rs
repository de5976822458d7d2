//! The settings of the services, in three groups, and the nodes that follow from them.
//!
//! ```text
//!   gateway | web, mobile     catalog, stock, orders     catalog_db, stock_db, orders_db | database     view
//!   └──── composition ───┘    └──────────────────────── ownership ─────────────────────────────────┘  reference
//! ```
//!
//! The source is set per table, because stale prices may be acceptable when stale stock is not.

use super::data::{BATCH_MAX, FIELDS, Field, ITEMS_MAX};
use crate::{
    base::settings::Described as _,
    protocols::{blocks::rpc, prelude::*},
};
use serde::Deserialize;
use std::ops::Range;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// How many items the shop has. Requests for other items are refused.
        pub items: u32 = 8 => Bounds::from(1).to(ITEMS_MAX as i128),
        /// The initial stock of each item.
        pub stock: u32 = 10,
        /// Where the tables are stored, and how a sale updates two of them.
        pub ownership: Ownership = Ownership::default(),
        /// How frontends compose pages.
        pub composition: Composition = Composition::default(),
        /// How frontends get the rows of each table.
        pub reference: Reference = Reference::default(),
    }

    /// Where the tables are stored.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Ownership {
        /// Whether the services share a database.
        pub databases: Databases = Databases::PerService,
        /// How long an order stays pending before its saga is resumed.
        pub resume: Duration = Duration::from_millis(200) => Bounds::LONGER_THAN_NOTHING,
        /// How long the sales report (`Audit`) blocks the database of `orders`.
        pub report: Duration = Duration::from_millis(20),
        /// The API version of the stock service. `orders` always sends version 1.
        pub stock_api: Api = Api::V1,
    }

    /// Whether the services share a database.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub enum Databases {
        /// Each service has its own database, and a sale is a saga.
        PerService,
        /// All tables are in one database, and a sale is one transaction.
        Shared,
    }

    /// A version of the stock API.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub enum Api {
        /// A reservation has the field `quantity`.
        V1,
        /// Models a breaking change that renames `quantity`: if the step `KeepOldField` is omitted,
        /// the stock service reads every quantity as 0. Nothing else differs from version 1.
        V2,
    }

    /// How frontends compose pages.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Composition {
        /// The nodes that serve clients.
        pub frontends: Frontends = Frontends::Gateway,
        /// The maximum number of items on a page, starting at the requested item.
        pub page_items: u32 = 2 => Bounds::from(1).to(BATCH_MAX as i128),
        /// How the rows of a page are requested.
        pub fetch: Fetch = Fetch::Batched,
        /// How a frontend calls services: timeout, retries, hedging and circuit breaker.
        pub calls: rpc::Settings = rpc::Settings::default(),
        /// How long a frontend waits for the rows of a page.
        pub deadline: Duration = Duration::from_millis(100) => Bounds::LONGER_THAN_NOTHING,
        /// The consistency level of pages: partial, complete or snapshot.
        pub pages: PageConsistency = PageConsistency::Partial,
        /// How long a frontend caches a page for the client that requested it. No cache if omitted.
        pub client_cache: Option<Duration> = None => Bounds::LONGER_THAN_NOTHING,
    }

    /// The nodes that serve clients.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub enum Frontends {
        /// One API gateway, the node `gateway`, sends every client the whole page.
        Gateway,
        /// A backend for each frontend (BFF): `web` sends the whole page, and `mobile` the price
        /// and stock of one item.
        BackendForFrontend,
    }

    /// How the rows of a page are requested.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub enum Fetch {
        /// One call for each row, each after the previous one: the N+1 problem.
        OneByOne,
        /// One call for each row, all at once.
        Parallel,
        /// One call for each table, all at once.
        Batched,
    }

    /// The consistency level of pages: partial, complete or snapshot.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(rename = "Pages")]
    pub enum PageConsistency {
        /// A page may have missing rows, and reports how many.
        Partial,
        /// A page that lacks a row is refused.
        Complete,
        /// A page must be a complete, consistent snapshot, or the request fails. All tables must be
        /// `Served`.
        Snapshot,
    }

    /// How frontends get the rows of each table.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Reference {
        /// The source of prices, which `catalog` owns.
        pub prices: Source = Source::Served,
        /// The source of the stock that pages display.
        pub stock: Source = Source::Served,
        /// The source of sales figures, which `orders` owns.
        pub sold: Source = Source::Served,
        /// Which node stores `Copied` and `Embedded` tables.
        pub copies: ReplicaPlacement = ReplicaPlacement::Frontend,
        /// How often an `Embedded` replica requests the events that it lacks.
        pub catch_up: Duration = Duration::from_millis(500) => Bounds::LONGER_THAN_NOTHING,
    }

    /// How a frontend gets the rows of a table.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub enum Source {
        /// The frontend calls the owning service for every page.
        Served,
        /// Cache-aside: a row stays for at most this time to live, or until an event invalidates it.
        Cached(Duration),
        /// The whole table is copied at this interval.
        Copied(Duration),
        /// Event-carried state transfer: events carry the new values, and a replica stores them.
        Embedded,
    }

    /// Where replicated tables are stored.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(rename = "Keeper")]
    pub enum ReplicaPlacement {
        /// Each frontend stores its own replica.
        Frontend,
        /// The node `view`, a read model that frontends query.
        View,
    }
}

/// The alternative settings that the `why` command tries on a failed run.
pub(super) const ALTERNATIVES: &[Alternative] = &[
    Alternative {
        settings: &[("ownership.databases", "PerService")],
        called: "a database per service",
    },
    Alternative { settings: &[("reference.prices", "Served")], called: "prices from their owner" },
    Alternative { settings: &[("reference.prices", "Embedded")], called: "prices from events" },
    Alternative { settings: &[("composition.client_cache", "None")], called: "no client cache" },
];

impl Source {
    pub(super) fn is_replicated(self) -> bool {
        matches!(self, Self::Copied(_) | Self::Embedded)
    }
}

/// Node ids and roles, derived from the settings.
impl Config {
    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let databases: &[&str] = match self.ownership.databases {
            Databases::PerService => &["catalog_db", "stock_db", "orders_db"],
            Databases::Shared => &["database"],
        };
        let frontends = self.frontends().iter().map(|name| NodeSpec::new(*name, "frontend"));
        frontends
            .map(NodeSpec::serving_clients)
            .chain(["catalog", "stock", "orders"].map(|name| NodeSpec::new(name, "service")))
            .chain(databases.iter().map(|name| NodeSpec::new(*name, "database")))
            .chain(
                (self.reference.copies == ReplicaPlacement::View)
                    .then(|| NodeSpec::new("view", "view")),
            )
            .collect()
    }

    fn frontends(&self) -> &'static [&'static str] {
        match self.composition.frontends {
            Frontends::Gateway => &["gateway"],
            Frontends::BackendForFrontend => &["web", "mobile"],
        }
    }

    /// Returns the number of items and the fields on a frontend's pages.
    pub(super) fn page_layout(&self, frontend: NodeId) -> (u32, u16) {
        if frontend == NodeId(0) { (self.composition.page_items, 0b111) } else { (1, 0b011) }
    }

    pub(super) fn service(&self, field: Field) -> NodeId {
        NodeId(self.frontends().len() as u16 + field as u16)
    }

    pub(super) fn owned_table(&self, service: NodeId) -> Field {
        FIELDS[usize::from(service.0) - self.frontends().len()]
    }

    pub(super) fn database(&self, field: Field) -> NodeId {
        let is_shared = self.ownership.databases == Databases::Shared;
        NodeId(self.service(if is_shared { Field::Price } else { field }).0 + 3)
    }

    pub(super) fn view(&self) -> NodeId {
        NodeId(self.database(Field::Sold).0 + 1)
    }

    pub(super) fn source(&self, field: Field) -> Source {
        [self.reference.prices, self.reference.stock, self.reference.sold][field as usize]
    }

    /// The node that a frontend calls for a row that it does not store.
    pub(super) fn read_from(&self, field: Field) -> NodeId {
        if self.source(field).is_replicated() { self.view() } else { self.service(field) }
    }

    /// The nodes that receive the events of a table.
    pub(super) fn subscribers(&self, field: Field) -> Range<u16> {
        match (self.source(field), self.reference.copies) {
            (Source::Served | Source::Copied(_), _) => 0..0,
            (Source::Embedded, ReplicaPlacement::View) => self.view().0..self.view().0 + 1,
            (Source::Embedded | Source::Cached(_), _) => 0..self.frontends().len() as u16,
        }
    }
}

/// Detection of settings that are invalid or have no effect.
impl Config {
    pub(super) fn ineffective_settings(&self) -> Vec<UnusedSetting> {
        let sources = FIELDS.map(|field| self.source(field));
        let is_shared = self.ownership.databases == Databases::Shared;
        let mut idle = UnusedSetting::among(&[
            (is_shared, "ownership.resume", "a shared database needs no saga"),
            (
                !sources.into_iter().any(Source::is_replicated),
                "reference.copies",
                "no table is copied",
            ),
            (!sources.contains(&Source::Embedded), "reference.catch_up", "no table is `Embedded`"),
        ]);
        let calls = self.composition.calls.idle().into_iter();
        idle.extend(calls.map(|idle| idle.inside("composition.calls")));
        idle
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = [self.refused(), self.composition.calls.validate("composition")].concat();
        let groups =
            [self.ownership.refused(), self.composition.refused(), self.reference.refused()];
        for (field, group) in ["ownership", "composition", "reference"].into_iter().zip(groups) {
            errors.extend(group.into_iter().map(|errors| BadSetting { field, ..errors }));
        }
        let reason = FIELDS.into_iter().find_map(|field| match self.source(field) {
            Source::Served => None,
            Source::Cached(span) | Source::Copied(span) if span.is_zero() => {
                Some("`Cached` and `Copied` need a duration above zero")
            }
            _ => (self.composition.pages == PageConsistency::Snapshot)
                .then_some("`pages: Snapshot` needs every table `Served`"),
        });
        errors.extend(reason.map(|why| BadSetting { field: "reference", reason: why.to_owned() }));
        errors
    }
}

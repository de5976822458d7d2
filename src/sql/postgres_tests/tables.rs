//! Seeded random choices, and random tables with their constraints, indexes and seed rows.
//!
//! ```text
//!   id   k   n   s     some of: p f at d u j     maybe: made token
//!   └─ keys, constraints ─┘     one per type     now(), gen_random_uuid()
//! ```
//!
//! Values come from small sets, so that statements meet on the same rows and keys.

use crate::base::{digest::StableHasher, draws::below};
use std::cell::Cell;

pub(super) struct Random {
    seed: [u64; 2],
    count: Cell<u64>,
}

impl Random {
    pub(super) fn new(seed: [u64; 2]) -> Self {
        Self { seed, count: Cell::new(0) }
    }

    pub(super) fn below(&self, bound: usize) -> usize {
        let mut hasher = StableHasher::default();
        hasher.words([self.seed[0], self.seed[1], self.count.replace(self.count.get() + 1)]);
        below(hasher.short(), bound as u64) as usize
    }

    pub(super) fn one_in(&self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(super) fn pick<'a, T>(&self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }

    /// Picks one of the `|`-separated alternatives at random.
    pub(super) fn choose<'a>(&self, alternatives: &'a str) -> &'a str {
        self.pick::<&str>(&alternatives.split('|').collect::<Vec<_>>())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Int,
    Text,
    Numeric,
    Bool,
    Time,
    Interval,
    Uuid,
    Json,
}

impl Type {
    /// Picks a random SQL literal for this type. Quoted literals have no cast.
    pub(super) fn literal(self, random: &Random) -> &'static str {
        random.choose(match self {
            Self::Int => "0|1|1|2|2|3|3|4|5|7|-1",
            Self::Text => "'a'|'a'|'b'|'b'|'c'|'B'|'ab'|''|'é'|'o''k'|'10'",
            Self::Numeric => "0.5|1.25|2.00|-0.75|10.1|0.005|3.0|99.995",
            Self::Bool => "true|false",
            Self::Time => {
                "'2020-01-01 00:00:00'|'2020-02-29 12:30:00'|'2020-01-01 00:00:01.5'|'2099-12-31'"
            }
            Self::Interval => {
                "'1 second'|'90 seconds'|'5 minutes'|'1 day'|'250 milliseconds'|'36 hours'"
            }
            Self::Uuid => {
                "'00000000-0000-4000-8000-000000000001'|'A0000000-0000-4000-8000-00000000000B'"
            }
            Self::Json => r#"'{}'|'{"a": 1}'|'[1, "x"]'"#,
        })
    }
}

pub(super) type Column = (&'static str, Type);

pub(super) struct Table {
    pub(super) name: &'static str,
    /// Without `made` and `token`, whose values differ between the engine and the server.
    pub(super) columns: Vec<Column>,
    pub(super) primary_key: &'static [&'static str],
    pub(super) is_serial: bool,
    pub(super) has_generated_columns: bool,
    /// The conflict target of each unique index.
    pub(super) targets: Vec<&'static str>,
    pub(super) definition: String,
}

const OPTIONAL_COLUMNS: [(Column, &str); 6] = [
    (("p", Type::Numeric), "numeric|numeric(6, 2)|numeric(4, 2) DEFAULT 1.5|decimal(8, 3)"),
    (("f", Type::Bool), "boolean|boolean DEFAULT false|bool NOT NULL DEFAULT true"),
    (("at", Type::Time), "timestamptz|timestamp with time zone|timestamp"),
    (("d", Type::Interval), "interval|interval DEFAULT '1 minute'"),
    (("u", Type::Uuid), "uuid"),
    (("j", Type::Json), "jsonb|jsonb DEFAULT '{}'"),
];

/// A conflict target, and the definition of its index.
const UNIQUE_INDEXES: [&str; 4] =
    ["(k)", "(k, s)", "(s) WHERE n > 1", "(k) WHERE s IS NOT NULL AND s <> 'c'"];

impl Table {
    /// Generates a table definition with random columns and constraints.
    pub(super) fn draw(random: &Random, name: &'static str, may_be_serial: bool) -> Self {
        let primary_key = *random.pick(&[&["id"][..], &["id"], &["id"], &["id", "k"], &[]]);
        let is_serial = may_be_serial && random.one_in(3);
        let id = random.choose(if is_serial { "serial|bigserial" } else { "int|integer|bigint" });
        let mut columns =
            vec![("id", Type::Int), ("k", Type::Int), ("n", Type::Int), ("s", Type::Text)];
        let mut targets = Vec::new();
        let unique = if random.one_in(6) { " UNIQUE" } else { "" };
        let mut parts = vec![
            format!("id {id}{}", if primary_key.len() == 1 { " PRIMARY KEY" } else { "" }),
            format!("k {}{unique}", random.choose("int|int NOT NULL|smallint DEFAULT 2")),
            format!("n {}", random.choose("int|bigint DEFAULT 0|int NOT NULL DEFAULT 1 + 1")),
            format!("s {}", random.choose("text|text DEFAULT 'a'|varchar(3)|varchar")),
        ];
        parts[2] += random.choose("||| CHECK (n >= 0)| CHECK (n BETWEEN -3 AND 12)");
        for (column, types) in OPTIONAL_COLUMNS.into_iter().filter(|_| random.one_in(3)) {
            columns.push(column);
            parts.push(format!("{} {}", column.0, random.choose(types)));
        }
        let has_generated_columns = random.one_in(4);
        if has_generated_columns {
            parts.push(
                "made timestamptz DEFAULT now(), token uuid DEFAULT gen_random_uuid()".into(),
            );
        }
        match primary_key.len() {
            1 => targets.push("(id)"),
            2 => {
                targets.push("(id, k)");
                parts.push("PRIMARY KEY (id, k)".into());
            }
            _ => {}
        }
        targets.extend((!unique.is_empty()).then_some("(k)"));
        if random.one_in(8) {
            targets.push("(id, s)");
            parts.push("UNIQUE (s, id)".into());
        }
        parts.extend(random.one_in(8).then(|| "CHECK (k < 7 OR s <> 'a')".into()));
        let mut definition = format!("CREATE TABLE {name} ({});", parts.join(", "));
        if random.one_in(3) {
            let index = *random.pick(&UNIQUE_INDEXES);
            targets.push(index);
            definition += &format!(" CREATE UNIQUE INDEX {name}_unique ON {name} {index};");
        }
        if random.one_in(3) {
            let index = random.choose("(k)|(n)|(s, k)");
            definition += &format!(" CREATE INDEX {name}_plain ON {name} {index};");
        }
        Self { name, columns, primary_key, is_serial, has_generated_columns, targets, definition }
    }

    /// Generates SQL that inserts up to four initial rows, which satisfy every constraint.
    pub(super) fn seed_rows(&self, random: &Random) -> String {
        let Self { name, .. } = self;
        let count = *random.pick(&[0, 1, 2, 2, 3, 3, 3, 3, 4, 4]);
        let skipped = usize::from(self.is_serial);
        if count == 0 || random.one_in(6) {
            let (id, i) = [("id, ", "i, "), ("", "")][skipped];
            let series = format!("generate_series(1, {count}) AS i");
            return format!(
                "INSERT INTO {name} ({id}k, n, s) SELECT {i}i, i * 2, i::text FROM {series};"
            );
        }
        let has_unique_k = self.targets.iter().any(|target| target.starts_with("(k)"));
        let row = |row: usize| {
            let value = |&(name, kind): &Column| match name {
                "id" => (row + 1).to_string(),
                "k" if has_unique_k => (count - row).to_string(),
                "k" => (1 + random.below(3)).to_string(),
                "n" => random.below(6).to_string(),
                "f" => kind.literal(random).into(),
                _ if random.one_in(6) => "NULL".into(),
                "s" => ["'a'", "'b'", "'c'", "'B'"][row].into(),
                "p" => random.choose("0.5|1.25|2.00|-0.75").into(),
                _ => kind.literal(random).into(),
            };
            format!("({})", list(self.columns[skipped..].iter().map(value)))
        };
        let names = list(self.columns[skipped..].iter().map(|column| column.0.into()));
        format!("INSERT INTO {name} ({names}) VALUES {};", list((0..count).map(row)))
    }

    pub(super) fn column_list(&self) -> String {
        list(self.columns.iter().map(|column| column.0.into()))
    }
}

pub(super) fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

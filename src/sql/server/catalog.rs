//! Builds a template on the server, and reads its tables back as a `Schema`.
//!
//! ```text
//!   scripts, an application's set-up ──▶ TemplateBuilder ──finish──▶ tables, seed rows, row triggers
//! ```

use super::{
    Answer, Failure, FailureKind, Proxy, Server, Template,
    autocommit::may_end_transaction,
    proxy::mentions_listen,
    reuse::{Reset, ReusePolicy, leaves_state_in_backends},
    rewrite::{Rewritten, has_lasting_setting},
    statement::Descriptions,
    usage::Names,
    values::decode_record,
    wire::response,
};
use crate::{
    base::{digest::digest, model_version::ModelVersion},
    sql::{ColumnReference, Problem, RUN_START, Row, Schema, Table, lexer::Lexer, prelude::*},
};
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, PoisonError},
};

/// The start of a run, in microseconds since the Unix epoch.
pub(crate) const START: i64 = (RUN_START / 1_000) as i64;
/// The name of each run's database, and of the role that owns it.
pub(crate) const DATABASE: &str = "simulation";
const SEED_ROWS_MAX: usize = 100_000;
/// The number of schemas that stay loaded although no scenario uses them.
const CACHED_MAX: usize = 4;

pub(super) const OWN_SCHEMAS: &str =
    "n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', 'splitbrain')";

/// What a schema on the server has besides its tables.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the schema")]
pub(crate) struct ServerSchema {
    pub(super) server: Arc<dyn Server>,
    pub(super) template: Arc<dyn Template>,
    pub(super) version: ModelVersion,
    pub(super) names: Names,
    may_listen_in_routines: bool,
    may_procedures_commit: bool,
    reuses_backends: bool,
    keeps_backends: bool,
    reuse: ReusePolicy,
    /// Whether the user has defined a routine whose statements each take a snapshot.
    pub(crate) has_routines: bool,
    /// The foreign keys of one column.
    pub(in crate::sql) references: Vec<ColumnReference>,
    /// The types of each table's columns.
    pub(super) types: Vec<Vec<u32>>,
    /// The rows of each table, with their hidden ids.
    pub(in crate::sql) seed_rows: Vec<Vec<(u64, Row)>>,
    /// The ids of the seed rows, by their table and their digest.
    pub(super) seed_ids: BTreeMap<(usize, u64), Vec<u64>>,
    pub(super) descriptions: Descriptions,
}

impl ServerSchema {
    /// Returns a copy of the template.
    pub(crate) fn open(&self) -> Result<Proxy, Failure> {
        let reset = self.reuse.reset(self.version);
        let mut proxy = Proxy::new(self.template.copy(reset)?, self.version);
        proxy.restored_by = (reset == Reset::Restore).then(|| self.reuse.clone());
        proxy.keeps_backends = self.keeps_backends;
        proxy.holds_commits = true;
        proxy.may_listen_in_routines = self.may_listen_in_routines;
        proxy.reuses_backends = self.reuses_backends;
        proxy.may_procedures_commit = self.may_procedures_commit;
        Ok(proxy)
    }

    pub(crate) fn server(&self) -> &dyn Server {
        &*self.server
    }
}

impl Proxy {
    /// Skips this many values of each of the user's sequences that has far more.
    pub(crate) fn advance_sequences(&mut self, count: u32) -> Result<(), Failure> {
        self.own_query(&format!(
            "SELECT count(nextval(c.oid)) FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid
                    JOIN pg_namespace n ON n.oid = relnamespace, generate_series(1, {count})
                 WHERE {OWN_SCHEMAS} AND pg_has_role(relowner, 'USAGE') AND seqmax::numeric - seqmin > 1000"
            ))?;
        Ok(())
    }
}

type Loaded = (Arc<Schema>, Vec<Problem>);

/// The loaded schemas with their warnings, by the digest of their source. Searches load a scenario
/// many times.
#[derive(Debug, Default)]
#[expect(clippy::disallowed_types, reason = "the threads of a search share the schemas")]
pub(crate) struct SchemaCache(std::sync::Mutex<Vec<(u64, Loaded)>>);

impl SchemaCache {
    pub(crate) fn get_or_load<E>(
        &self,
        key: u64,
        load: impl FnOnce() -> Result<Loaded, E>,
    ) -> Result<Loaded, E> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, loaded)) = cached.iter().find(|(known, _)| *known == key) {
            return Ok(loaded.clone());
        }
        let is_unused = |(_, (schema, _)): &(u64, Loaded)| Arc::strong_count(schema) == 1;
        if let Some(oldest) =
            cached.iter().position(is_unused).filter(|_| cached.len() >= CACHED_MAX)
        {
            cached.remove(oldest);
        }
        let loaded = load()?;
        cached.push((key, loaded.clone()));
        Ok(loaded)
    }

    /// Drops the schemas, which refer to their server.
    pub(crate) fn clear(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}

/// What is saved beside a database.
#[derive(serde::Serialize, serde::Deserialize)]
struct Note {
    inputs: String,
    warnings: Vec<Problem>,
}

/// A database that is being filled.
pub(crate) struct TemplateBuilder {
    server: Arc<dyn Server>,
    pub(crate) proxy: Proxy,
    pub(crate) warnings: Vec<Problem>,
    /// Whether a statement of a dump has been skipped, so that others may miss its object.
    pub(super) has_skipped: bool,
}

impl TemplateBuilder {
    pub(crate) fn new(server: Arc<dyn Server>, version: ModelVersion) -> Result<Self, Failure> {
        let proxy = Proxy::new(server.create(version)?, version);
        Ok(Self { server, proxy, warnings: Vec::new(), has_skipped: false })
    }

    /// Continues with the database that `save` has kept, if `is_current` accepts the set-up's inputs.
    pub(crate) fn load(
        server: Arc<dyn Server>,
        version: ModelVersion,
        source: &str,
        is_current: &dyn Fn(&str) -> bool,
    ) -> Option<Self> {
        let mut note = None::<Note>;
        let database = server.load(source, &mut |text| {
            note = serde_json::from_str(text).ok();
            note.as_ref().is_some_and(|note| is_current(&note.inputs))
        })?;
        let proxy = Proxy::new(database, version);
        Some(Self { server, proxy, warnings: note?.warnings, has_skipped: false })
    }

    /// Keeps the database for later commands. `inputs` is the set-up's record of what it has read.
    pub(crate) fn save(&mut self, source: &str, inputs: String) -> Result<(), Failure> {
        let note = Note { inputs, warnings: self.warnings.clone() };
        let note = serde_json::to_string(&note).expect("a note has only texts and numbers");
        self.proxy.disconnect()?;
        self.proxy.database.save(source, &note)
    }

    /// Reads the tables, and makes them report their changes. `name_of` gives the name of a table in
    /// events and rules.
    pub(crate) fn finish(self, name_of: &dyn Fn(Symbol) -> Symbol) -> Result<Loaded, Failure> {
        let Self { server, mut proxy, warnings, .. } = self;
        proxy.disconnect()?;
        let mut names = Names::default();
        let mut tables = Vec::new();
        let mut types = Vec::new();
        let mut seed_rows = Vec::new();
        let mut seed_ids = BTreeMap::<_, Vec<u64>>::new();
        let mut row_count = 0;
        let mut sql_names = Vec::new();
        for (index, found) in read_tables(&mut proxy)?.into_iter().enumerate() {
            let mut rows = Vec::new();
            for row in watch(&mut proxy, index, &found, SEED_ROWS_MAX - row_count)? {
                row_count += 1;
                seed_ids
                    .entry((index, digest(&row).fold.short()))
                    .or_default()
                    .push(row_count as u64);
                rows.push((row_count as u64, row));
            }
            seed_rows.push(rows);
            for name in found.relations {
                names.tables.entry(name).or_default().push(index);
            }
            sql_names.push(found.sql);
            tables.push(found.table);
            types.push(found.types);
        }
        for table in &mut tables {
            table.name = name_of(table.name);
        }
        names.table_count = tables.len();
        let references = read_references(&mut proxy, &tables, &sql_names)?;
        let sql = format!(
            "SELECT proname, coalesce(pg_get_function_sqlbody(p.oid), prosrc) FROM pg_proc p
                JOIN pg_namespace n ON n.oid = pronamespace WHERE {OWN_SCHEMAS}
             UNION ALL SELECT relname, pg_get_viewdef(c.oid) FROM pg_class c
                JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'v' AND {OWN_SCHEMAS} ORDER BY 1, 2"
        );
        for [name, source] in rows(&mut proxy, &sql)? {
            *names.definitions.entry(name).or_default() += &format!("{source}\n;");
        }
        let sql = format!(
            "SELECT proname FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
             WHERE {OWN_SCHEMAS} AND provolatile = 'v' AND pg_has_role(proowner, 'USAGE') LIMIT 1"
        );
        let has_routines = !proxy.own_query(&sql)?.is_empty();
        let version = proxy.version;
        let keeps_backends =
            version.has(Correction::SharedBackends) && !leaves_state_in_backends(&mut proxy)?;
        let remote = ServerSchema {
            server,
            template: proxy.database.seal()?,
            version,
            may_listen_in_routines: version.has(Correction::ListenInRoutines)
                && names.definitions.values().any(|source| mentions_listen(source)),
            reuses_backends: !version.has(Correction::FreshCustomSettings)
                || !names.definitions.values().any(|source| has_lasting_setting(source)),
            may_procedures_commit: names
                .definitions
                .values()
                .any(|source| may_end_transaction(source)),
            keeps_backends,
            reuse: ReusePolicy::default(),
            has_routines,
            references,
            names,
            types,
            seed_rows,
            seed_ids,
            descriptions: Descriptions::default(),
        };
        Ok((Arc::new(Schema::on_server(tables, remote)), warnings))
    }
}

pub(crate) fn problem_of(failure: Failure, range: Range<usize>) -> Problem {
    Problem::new(range, failure.message, &failure.help)
}

/// Returns the server's error at its position in the statement, or else at its first word.
pub(super) fn rejection(answer: &Answer, sql: &str, rewritten: &Rewritten) -> Option<Problem> {
    let error = answer.find(response::ERROR)?;
    let position = error.field(b'P').and_then(|position| position.parse().ok());
    let offset = position.map_or(0, |position| rewritten.original_offset(position));
    let lexeme = Lexer::new(sql)
        .find(|lexeme| offset < lexeme.range().end)
        .or_else(|| Lexer::new(sql).last());
    let code = error.field(b'C').unwrap_or_default();
    let message = error.field(b'M').unwrap_or_default();
    let help = match error.field(b'H').or_else(|| error.field(b'D')).or_else(|| error.field(b'W')) {
        _ if code == "42501" && message.contains("create extension") => {
            "list it in the variable SPLITBRAIN_EXTENSIONS, and write IF NOT EXISTS".to_owned()
        }
        _ if code == "42501" => {
            "remove it; a scenario's SQL owns its database, but is no superuser".to_owned()
        }
        Some(hint) => hint,
        None if code.starts_with("42") && code != "42601" => {
            "check the name and the types against the schema".to_owned()
        }
        None => "write it as this version of PostgreSQL accepts it".to_owned(),
    };
    let message = format!("PostgreSQL: {message} ({code})");
    Some(Problem::new(lexeme.map_or(0..0, |lexeme| lexeme.range()), message, &help))
}

/// Runs a query of the catalog. NULL becomes an empty text.
fn rows<const N: usize>(proxy: &mut Proxy, sql: &str) -> Result<Vec<[String; N]>, Failure> {
    let fixed = |mut row: Vec<Option<String>>| {
        std::array::from_fn(|index| row[index].take().unwrap_or_default())
    };
    Ok(proxy.own_query(sql)?.into_iter().map(fixed).collect())
}

struct FoundTable {
    table: Table,
    /// The qualified name, as SQL.
    sql: String,
    is_partitioned: bool,
    types: Vec<u32>,
    /// The unqualified names of the table, of its partitions and of the tables that it inherits from.
    relations: Vec<String>,
}

/// Lists the tables that the user owns. A name that two schemas share is qualified outside `public`.
fn read_tables(proxy: &mut Proxy) -> Result<Vec<FoundTable>, Failure> {
    let sql = format!(
        "SELECT CASE WHEN n.nspname = 'public' OR count(*) OVER (PARTITION BY relname) = 1
                THEN relname::text ELSE n.nspname || '.' || relname END,
            format('%I.%I', n.nspname, relname), relkind,
            (SELECT json_agg(json_build_array(attname, attnum, coalesce(nullif(typbasetype, 0), atttypid)::int8,
                    attnotnull) ORDER BY attnum)
                FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
                WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
            (SELECT json_agg(json_build_array(indisprimary, (indkey::int2[])[:indnkeyatts - 1]) ORDER BY indexrelid)
                FROM pg_index WHERE indrelid = c.oid AND indisunique AND indpred IS NULL AND indexprs IS NULL),
            (SELECT json_agg(p.relname ORDER BY p.relname) FROM pg_class p
                WHERE p.oid IN (SELECT relid FROM pg_partition_tree(c.oid)) OR p.oid IN (
                WITH RECURSIVE up(id) AS (SELECT c.oid UNION SELECT inhparent FROM pg_inherits, up WHERE inhrelid = id)
                SELECT id FROM up))
         FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
         WHERE relkind IN ('r', 'p') AND NOT relispartition AND {OWN_SCHEMAS} AND pg_has_role(relowner, 'USAGE')
         ORDER BY c.oid"
    );
    let table = |[name, sql, kind, columns, keys, relations]: [String; 6]| {
        let columns: Vec<(String, i16, u32, bool)> =
            serde_json::from_str(&columns).unwrap_or_default();
        let keys: Vec<(bool, Vec<i16>)> = serde_json::from_str(&keys).unwrap_or_default();
        let position = |number: &i16| columns.iter().position(|(_, own, ..)| own == number);
        let keys = keys
            .iter()
            .map(|(is_primary, key)| (*is_primary, key.iter().filter_map(position).collect()));
        let declared =
            columns.iter().map(|(name, _, _, is_required)| (Symbol::new(name), *is_required));
        let found = FoundTable {
            table: Table::on_server(Symbol::new(&name), declared.collect(), keys.collect()),
            sql,
            is_partitioned: kind == "p",
            types: columns.iter().map(|(_, _, oid, _)| *oid).collect(),
            relations: serde_json::from_str(&relations).unwrap_or_default(),
        };
        (!columns.is_empty()).then_some(found)
    };
    Ok(rows(proxy, &sql)?.into_iter().filter_map(table).collect())
}

/// Lists the foreign keys of one column. `sql_names` has the qualified name of each table.
fn read_references(
    proxy: &mut Proxy,
    tables: &[Table],
    sql_names: &[String],
) -> Result<Vec<ColumnReference>, Failure> {
    let end = |relation: &str, key: &str| {
        format!(
            "(SELECT format('%I.%I', nspname, relname) FROM pg_class c
                JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = {relation}),
             (SELECT attname FROM pg_attribute WHERE attrelid = {relation} AND attnum = {key}[1])"
        )
    };
    let sql = format!(
        "SELECT {}, {} FROM pg_constraint k WHERE contype = 'f' AND cardinality(conkey) = 1 ORDER BY k.oid",
        end("conrelid", "conkey"),
        end("confrelid", "confkey")
    );
    let name_of = |sql: &String| Some(tables[sql_names.iter().position(|own| own == sql)?].name);
    let reference = |[table, column, parent, parent_column]: [String; 4]| {
        Some(ColumnReference {
            table: name_of(&table)?,
            column: Symbol::new(&column),
            parent: name_of(&parent)?,
            parent_column: Symbol::new(&parent_column),
        })
    };
    Ok(rows(proxy, &sql)?.into_iter().filter_map(reference).collect())
}

/// Creates the triggers of a table, which fire before those of the user. Returns its rows.
fn watch(
    proxy: &mut Proxy,
    index: usize,
    table: &FoundTable,
    rows_max: usize,
) -> Result<Vec<Row>, Failure> {
    let name = &table.sql;
    let only = if table.is_partitioned { "" } else { "ONLY" };
    let sql = format!(
        r#"CREATE TRIGGER "!splitbrain" AFTER INSERT OR UPDATE OR DELETE ON {name}
            FOR EACH ROW EXECUTE FUNCTION splitbrain.report_row({index});
        CREATE TRIGGER "!splitbrain truncate" BEFORE TRUNCATE ON {name}
            EXECUTE FUNCTION splitbrain.report_truncation({index}, '{only}');
        SELECT ROW(t.*)::text FROM {only} {name} t LIMIT {}"#,
        rows_max + 1
    );
    let found = rows(proxy, &sql)?;
    if found.len() > rows_max {
        let message = format!("the schema has more than {SEED_ROWS_MAX} rows");
        return Err(Failure::new(FailureKind::Unsupported, message, "insert fewer rows"));
    }
    Ok(found.iter().map(|[row]| decode_record(row, &table.types)).collect())
}

//! The statements that define a schema's objects.
//!
//! ```text
//!   tables, indexes, enums, sequences                  modelled
//!   functions, triggers, views, rules, policies        remembered
//!   settings, extensions, storage options              skipped
//! ```
//!
//! Any other statement of `pg_dump` is skipped in a dump, and is an error elsewhere.

use super::{
    Table,
    cursor::Cursor,
    editor::{CONSTRAINTS, Editor},
    keys::Key,
    objects::{Kind, Use},
    reader::Reader,
};
use crate::sql::{
    Problem,
    deviations::reserved_name,
    prelude::*,
    resolve::{folded, unknown},
    tokens::range_of,
};
use sqlparser::ast::Ident;

const TABLES_MAX: usize = 5_000;

/// Statements that change neither the tables nor the meaning of later statements.
const SKIPPED: &str = "BEGIN|START TRANSACTION|COMMIT|END|ANALYZE|VACUUM|RESET|CREATE EXTENSION|\
    CREATE STATISTICS|CREATE PUBLICATION";
/// The settings that change the meaning of later statements.
const MEANINGFUL_SETTINGS: &str =
    "SCHEMA|TIME ZONE|timezone|datestyle|intervalstyle|standard_conforming_strings";
/// The values that they have here.
const OWN_SETTINGS: &str = "TIME ZONE 'UTC'|timezone = 'UTC'|timezone TO 'UTC'|\
    standard_conforming_strings = on|standard_conforming_strings TO on";

impl Reader {
    /// Returns `false` for a statement that it does not know.
    pub(super) fn define(&mut self, mut cursor: Cursor<'_>) -> Resolved<bool> {
        let start = cursor;
        if cursor.eat("SELECT pg_catalog . set_config ( 'search_path' , '' , false )") {
            self.is_dump = true;
        } else if cursor.eat("SET SESSION|SET LOCAL|SET") {
            self.set(cursor)?;
        } else if cursor.eat(SKIPPED) {
            self.skip(cursor)?;
        } else if cursor.eat("CREATE OR REPLACE|CREATE") {
            return Ok(self.create(cursor)? || self.is_dump);
        } else if cursor.eat("ALTER TABLE") {
            self.alter_table(cursor)?;
        } else if cursor.eat("SELECT pg_catalog . setval|SELECT setval") {
            self.set_value(cursor)?;
        } else if cursor.eat("ALTER SEQUENCE") && cursor.path().is_ok() && cursor.eat("OWNED BY") {
            self.skip(cursor)?;
        } else if self.is_dump && start.starts_with("ALTER DATABASE|ALTER ROLE") {
            let message = "this setting is skipped";
            let help = "`--postgres` applies it";
            self.warnings.push(Problem::new(start.range(), message, help));
        } else if start.starts_with("DROP") {
            // `pg_dump --clean` drops objects before it creates any.
            return Ok(self.is_dump && self.tables.is_empty() || self.drops_nothing(start));
        } else {
            let openings = ["ALTER|REFRESH|SELECT * FROM pg_catalog .", "SELECT pg_catalog ."];
            return Ok(self.is_dump && openings.iter().any(|words| start.starts_with(words)));
        }
        Ok(true)
    }

    /// Takes what follows `SET`.
    fn set(&mut self, mut cursor: Cursor<'_>) -> Resolved<()> {
        let range = cursor.range();
        let is_harmless = if cursor.eat("search_path TO|search_path =") {
            // Rails appends it to a dump. Unqualified names must still mean those of `public`.
            self.is_dump = false;
            cursor.eat("'$user' ,");
            if { cursor }.name().is_ok_and(|name| name.value == "$user") {
                cursor.take(2);
            }
            cursor.eat("public|'public'") || cursor.name().is_ok_and(|name| name.value == "public")
        } else {
            self.is_dump || cursor.eat(OWN_SETTINGS) || !cursor.starts_with(MEANINGFUL_SETTINGS)
        };
        if !is_harmless {
            let help = "remove it: plain names are those of `public`, and times are in UTC";
            return Err(Problem::unsupported(range, "this setting", help));
        }
        self.skip(cursor)
    }

    /// Returns whether it is a `DROP … IF EXISTS` of objects that do not exist.
    fn drops_nothing(&self, mut cursor: Cursor<'_>) -> bool {
        cursor.take(1);
        let has_kind = cursor.eat("TABLE|VIEW|MATERIALIZED VIEW|SEQUENCE|TYPE|DOMAIN|FUNCTION");
        let is_missing = |mut item: Cursor<'_>| {
            item.path().is_ok_and(|(path, _)| self.objects.kinds(&path).is_empty())
        };
        has_kind
            && cursor.eat("IF EXISTS")
            && self.skip(cursor).is_ok()
            && cursor.items().into_iter().all(is_missing)
    }

    fn create(&mut self, mut cursor: Cursor<'_>) -> Resolved<bool> {
        let start = cursor;
        if cursor.eat("TABLE|UNLOGGED TABLE") {
            self.create_table(cursor, start.starts_with("UNLOGGED"))?;
        } else if cursor.eat("INDEX|UNIQUE INDEX") {
            self.create_index(cursor, start.starts_with("UNIQUE"))?;
        } else if cursor.eat("SEQUENCE|UNLOGGED SEQUENCE") {
            let may_exist = cursor.eat("IF NOT EXISTS");
            let path = cursor.path()?.0;
            if !may_exist || self.objects.kinds(&path).is_empty() {
                self.create_sequence(path, cursor)?;
            }
        } else if cursor.eat("TYPE") {
            self.create_type(cursor)?;
        } else if cursor.eat("TRIGGER|CONSTRAINT TRIGGER|RULE|POLICY") {
            self.create_hook(cursor, start)?;
        } else {
            let kinds = [
                ("SCHEMA", Kind::Namespace),
                ("DOMAIN", Kind::Domain),
                ("FUNCTION|PROCEDURE|AGGREGATE", Kind::Function),
                ("VIEW|RECURSIVE VIEW|MATERIALIZED VIEW", Kind::Relation("view")),
                ("FOREIGN TABLE", Kind::Relation("foreign table")),
            ];
            let Some(&(_, kind)) = kinds.iter().find(|(words, _)| cursor.eat(words)) else {
                return Ok(false);
            };
            cursor.eat("IF NOT EXISTS");
            self.objects.add(cursor.path()?.0, kind);
            self.skip(cursor.until("BEGIN ATOMIC"))?;
        }
        Ok(true)
    }

    /// A missing semicolon must not hide the next statement.
    pub(super) fn skip(&self, rest: Cursor<'_>) -> Resolved<()> {
        let next = if self.is_dump { None } else { rest.find("CREATE|INSERT INTO|ALTER TABLE") };
        next.map_or(Ok(()), |next| Err(next.expected("a semicolon")))
    }

    /// Returns the position of a table, or `None` for a relation that is only remembered.
    pub(super) fn table(&self, path: &str, name: &Ident) -> Resolved<Option<usize>> {
        let found = self.objects.table(path);
        if found.is_some() || self.is_dump || self.objects.relation(path).is_some() {
            return Ok(found);
        }
        Err(unknown("table", name, self.tables.iter().map(|table| table.path.as_str())))
    }

    /// Changes a table. After an error it keeps a part of the change.
    pub(super) fn edit(
        &mut self,
        index: usize,
        change: &mut dyn FnMut(&mut Editor<'_>) -> Resolved<()>,
    ) -> Resolved<()> {
        let vacant = Table::new(self.tables[index].name, 0..0);
        let table = std::mem::replace(&mut self.tables[index], vacant);
        let mut editor = Editor { reader: self, table, index };
        let result = change(&mut editor);
        self.tables[index] = editor.table;
        result
    }

    fn create_table(&mut self, mut cursor: Cursor<'_>, is_unlogged: bool) -> Resolved<()> {
        let may_exist = cursor.eat("IF NOT EXISTS");
        let start = cursor.range();
        let (path, name) = cursor.path()?;
        let range = range_of(name.span);
        if self.objects.table(&path).is_some() {
            let message = format!("the table `{path}` is defined twice");
            let problem = Problem::new(range, message, "rename one");
            return if may_exist { self.skip(cursor) } else { Err(problem) };
        }
        let prefix = path.strip_suffix(&folded(&name)).unwrap_or_default();
        if let Some(namespace) = prefix.strip_suffix('.')
            && !self.is_dump
            && !self.objects.kinds(namespace).contains(&Kind::Namespace)
        {
            let message = format!("there is no schema `{namespace}`");
            return Err(Problem::new(start, message, "add CREATE SCHEMA before the table"));
        }
        self.warnings.extend(reserved_name(&name).filter(|_| start == range));
        if let Some(what) = self.unmodelled_table(&path, cursor)? {
            self.objects.add(path, Kind::Relation(what));
            self.remember_references(cursor);
            return self.skip(cursor);
        }
        if self.tables.len() == TABLES_MAX {
            let message = format!("a schema has at most {TABLES_MAX} tables");
            return Err(Problem::new(range, message, "keep only what the handlers use"));
        }
        let elements = cursor.group()?.items();
        storage_options(&mut cursor)?;
        cursor.end()?;
        let name = Symbol::new(&folded(&name));
        let index = self.tables.len();
        let mut table = Table { path, is_dumped: self.is_dump, ..Table::new(name, range) };
        if is_unlogged {
            table.remember("the option UNLOGGED", &[Use::Any], &[], true);
        }
        let mut editor = Editor { reader: self, table, index };
        let (constraints, mut columns): (Vec<_>, Vec<_>) =
            elements.into_iter().partition(|element| element.starts_with(CONSTRAINTS));
        columns.iter_mut().try_for_each(|column| editor.add_column(column).map(drop))?;
        for (column, options) in columns.into_iter().enumerate() {
            editor.add_options(column, options)?;
        }
        constraints.into_iter().try_for_each(|own| editor.add_table_constraint(own))?;
        let table = editor.table;
        self.objects.add(table.path.clone(), Kind::Table(index));
        self.tables.push(table);
        Ok(())
    }

    /// Describes a table whose rows or columns belong to other tables.
    fn unmodelled_table(
        &mut self,
        path: &str,
        mut cursor: Cursor<'_>,
    ) -> Resolved<Option<&'static str>> {
        if cursor.starts_with("PARTITION OF|OF") {
            return Ok(Some(if cursor.starts_with("OF") { "typed table" } else { "partition" }));
        }
        let is_empty = !cursor.starts_with("AS") && cursor.group()?.rest.is_empty();
        if cursor.starts_with("AS") {
            let help = "list the columns, and add the rows with INSERT … SELECT";
            return Err(Problem::unsupported(cursor.range(), "CREATE TABLE … AS", help));
        }
        if cursor.eat("INHERITS") {
            for mut parent in cursor.group()?.items() {
                let (parent, name) = parent.path()?;
                if let Some(index) = self.table(&parent, &name)? {
                    let what = format!("the child table `{path}`");
                    self.tables[index].remember(&what, &[Use::Any], &[], true);
                }
            }
            return Ok(Some("child table"));
        }
        let what = cursor.starts_with("PARTITION BY").then_some("partitioned table");
        Ok(what.or((is_empty && self.is_dump).then_some("table without columns")))
    }

    /// Returns whether the namespace of a table has a table, view, sequence or index of this name.
    fn has_relation_beside(&self, table: usize, name: &str) -> bool {
        fn prefix(path: &str) -> &str {
            &path[..path.rfind('.').map_or(0, |dot| dot + 1)]
        }
        let namespace = prefix(&self.tables[table].path);
        let is_relation =
            |kind: &Kind| matches!(kind, Kind::Table(_) | Kind::Sequence(_) | Kind::Relation(_));
        let neighbours = self.tables.iter().filter(|other| prefix(&other.path) == namespace);
        self.objects.kinds(&format!("{namespace}{name}")).iter().any(is_relation)
            || neighbours.flat_map(|other| &other.index_names).any(|known| known == name)
    }

    fn create_index(&mut self, mut cursor: Cursor<'_>, is_unique: bool) -> Resolved<()> {
        cursor.eat("CONCURRENTLY");
        let may_exist = cursor.eat("IF NOT EXISTS");
        let name = (!cursor.starts_with("ON")).then(|| cursor.name()).transpose()?;
        // Released scenarios may have the method here, as MySQL allows.
        cursor.eat("USING btree");
        cursor.expect("ON ONLY|ON")?;
        let (path, table) = cursor.path()?;
        let Some(index) = self.table(&path, &table)? else { return self.skip(cursor) };
        if let Some(name) = &name
            && let wanted = folded(name)
            && self.tables[index].unique.iter().any(|known| known.name == wanted)
        {
            let message = format!("the index `{name}` is defined twice");
            let problem = Problem::new(range_of(name.span), message, "rename one");
            return if may_exist { self.skip(cursor) } else { Err(problem) };
        }
        if let Some(name) = name.as_ref().filter(|_| is_unique && !self.is_dump || may_exist)
            && self.has_relation_beside(index, &folded(name))
        {
            let verb = if may_exist { "skips" } else { "refuses" };
            let message = format!("the name `{name}` is taken, so PostgreSQL {verb} this index");
            let warning = Problem::new(range_of(name.span), message, "rename it");
            self.warnings.extend(is_unique.then_some(warning));
            if may_exist && self.version.has(Correction::IndexNameTaken) {
                return self.skip(cursor);
            }
        }
        let is_plain = cursor.eat("USING btree|USING hash") || !cursor.eat("USING");
        if !(is_plain || self.is_dump && cursor.name().is_ok()) {
            cursor.expect("gin|gist|spgist|brin|hnsw|ivfflat")?;
        }
        let columns = cursor.group()?;
        cursor.eat("INCLUDE").then(|| cursor.group()).transpose()?;
        let nulls_are_equal = cursor.starts_with("NULLS NOT");
        cursor.eat("NULLS NOT DISTINCT|NULLS DISTINCT");
        storage_options(&mut cursor)?;
        let predicate = cursor.eat("WHERE").then(|| cursor.take(usize::MAX));
        cursor.end()?;
        self.edit(index, &mut |editor| {
            let name = name.clone();
            let suffix = "idx";
            let key =
                Key { name, suffix, columns, predicate, is_unique, nulls_are_equal, is_plain };
            editor.add_key(key, None)
        })
    }

    fn create_type(&mut self, mut cursor: Cursor<'_>) -> Resolved<()> {
        let path = cursor.path()?.0;
        let kind = if cursor.eat("AS ENUM") {
            let list = cursor.group()?;
            let mut words = path.clone();
            for mut label in list.items().into_iter().filter(|_| !list.rest.is_empty()) {
                words.extend(["\0", label.text()?]);
                label.end()?;
            }
            cursor.end()?;
            Type::Enum(Symbol::new(&words))
        } else {
            if !self.is_dump {
                cursor.expect("AS (|AS RANGE|(")?;
            }
            self.skip(cursor)?;
            Type::Opaque(Symbol::new(&path))
        };
        self.objects.add(path, Kind::Type(kind));
        Ok(())
    }

    /// Remembers a trigger, a rule or a policy. `start` is at that word.
    fn create_hook(&mut self, mut cursor: Cursor<'_>, start: Cursor<'_>) -> Resolved<()> {
        let kind = ["rule", "policy"].into_iter().find(|kind| start.starts_with(kind));
        let what = format!("the {} `{}`", kind.unwrap_or("trigger"), folded(&cursor.name()?));
        let mut events = Vec::new();
        if kind != Some("policy") {
            cursor.expect(if kind.is_some() { "AS ON" } else { "BEFORE|AFTER|INSTEAD OF" })?;
            while events.is_empty() || cursor.eat("OR") {
                events.push(cursor.until("OR|ON|TO"));
            }
        }
        cursor.expect("ON|TO")?;
        let (path, name) = cursor.path()?;
        if kind != Some("rule") {
            self.skip(cursor)?;
        }
        let Some(index) = self.table(&path, &name)? else { return Ok(()) };
        let table = &mut self.tables[index];
        if events.is_empty() {
            table.remember(&what, &[Use::Any], &[], true);
        }
        for mut event in events {
            let uses = [
                ("INSERT", &[Use::Insert][..]),
                ("UPDATE", &[Use::Update]),
                ("DELETE", &[Use::Delete]),
                ("SELECT", &[Use::Any]),
                ("TRUNCATE", &[]),
            ];
            let found = uses.iter().find(|(word, _)| event.eat(word));
            let (_, uses) = found.ok_or_else(|| event.expected("INSERT, UPDATE or DELETE"))?;
            let columns = match event.eat("OF") {
                true => table.columns_of(event)?,
                false => event.end().map(|()| Vec::new())?,
            };
            table.remember(&what, uses, &columns, false);
        }
        Ok(())
    }
}

/// Takes the options of a table or an index that only decide how it is stored.
pub(super) fn storage_options(cursor: &mut Cursor<'_>) -> Resolved<()> {
    loop {
        if cursor.eat("WITH") {
            cursor.group()?;
        } else if cursor.eat("TABLESPACE|USING INDEX TABLESPACE") {
            cursor.name()?;
        } else if !cursor.eat("USING heap|WITHOUT OIDS") {
            return Ok(());
        }
    }
}

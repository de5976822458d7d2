//! Adds columns, constraints and indexes to a table, and remembers those that are not modelled.
//!
//! ```text
//!   a default or a constraint ──resolves──▶ the table
//!                             └─does not──▶ an obstacle if it is valid SQL, or else an error
//! ```
//!
//! A server has accepted whatever is in a dump. Elsewhere, an expression counts as valid only if
//! each of its words is known, so that a typo stays an error.

use super::{
    Column, Table,
    cursor::Cursor,
    keys::Key,
    objects::{Kind, UNKNOWN_DEFAULT, Use},
    reader::Reader,
    statements::storage_options,
};
use crate::sql::{
    Problem, Value,
    deviations::reserved_name,
    plan::CHECKED_SLOT,
    prelude::*,
    resolve::{COLUMNS_MAX, folded, serial_type},
    tokens::{Tokens, range_of},
};
use sqlparser::{ast::Ident, keywords::Keyword, tokenizer::Token};

/// The words that end a column's type or default.
const OPTIONS: &str = "NOT|NULL|DEFAULT|CONSTRAINT|PRIMARY|UNIQUE|CHECK|REFERENCES|GENERATED|COLLATE|COMPRESSION|DEFERRABLE|INITIALLY";
pub(super) const CONSTRAINTS: &str =
    "CONSTRAINT|PRIMARY|UNIQUE|CHECK|FOREIGN|EXCLUDE USING|EXCLUDE (|NOT NULL";

/// The other types of PostgreSQL and of common extensions.
const OPAQUE_TYPES: &str = "real|float|float4|float8|double precision|money|bytea|char|character|\
    bpchar|name|time|timetz|interval|json|xml|inet|cidr|macaddr|macaddr8|bit|varbit|tsvector|\
    tsquery|point|line|lseg|box|path|polygon|circle|int4range|int8range|numrange|tsrange|tstzrange|\
    daterange|oid|pg_lsn|citext|hstore|ltree|vector|geometry|geography";

/// Common functions in schemas that are no keywords of the parser.
const FUNCTIONS: &str = "now|gen_random_uuid|uuid_generate_v1|uuid_generate_v4|uuidv7|\
    clock_timestamp|statement_timestamp|timezone|date_trunc|random|md5|btrim|length|concat|\
    array_length|jsonb_typeof|jsonb_build_object|num_nonnulls|num_nulls|to_tsvector|txid_current|\
    pg_current_xact_id|current_setting|nextval|tsrange|tstzrange|daterange|int4range|int8range|\
    text_pattern_ops|varchar_pattern_ops|jsonb_path_ops|gin_trgm_ops|gist_trgm_ops|greatest|least";

/// The longest `char(n)`.
const CHAR_LENGTH_MAX: i64 = 10_485_760;

/// A table that is being created or changed.
pub(super) struct Editor<'r> {
    pub(super) reader: &'r mut Reader,
    pub(super) table: Table,
    /// The position of the table, which is past the end for a new one.
    pub(super) index: usize,
}

impl Editor<'_> {
    /// Takes a column's name and type.
    pub(super) fn add_column(&mut self, cursor: &mut Cursor<'_>) -> Resolved<usize> {
        if cursor.starts_with("LIKE") {
            let help = "list the columns";
            return Err(Problem::unsupported(cursor.range(), "CREATE TABLE … LIKE", help));
        }
        let ident = cursor.name()?;
        let name = Symbol::new(&folded(&ident));
        let range = range_of(ident.span);
        self.reader.warnings.extend(reserved_name(&ident));
        if self.table.column_names.contains(&name) {
            let message = format!("the column `{name}` is defined twice");
            return Err(Problem::new(range, message, "rename one"));
        }
        let index = self.table.columns.len();
        if index == COLUMNS_MAX {
            let message = format!("a table has at most {COLUMNS_MAX} columns");
            return Err(Problem::new(range, message, "keep only what the handlers use"));
        }
        let written = cursor.until(OPTIONS);
        let type_name = { written }.name().map_err(|_| written.expected("a type"))?;
        let serial = serial_type(&folded(&type_name)).filter(|_| written.rest.len() == 1);
        let declared = serial.map_or_else(|| self.declared(written, range.clone()), Ok)?;
        self.table.column_names.push(name);
        let is_varchar = written.starts_with("varchar|character varying|char varying");
        self.table.columns.push(Column { is_varchar, ..Column::new(declared) });
        if serial.is_some() {
            let sequence =
                self.reader.create_sequence(self.table.sequence_path(index), cursor.take(0))?;
            self.count_with(index, sequence);
        }
        let path = { written }.path()?.0;
        if self.reader.objects.kinds(&path).contains(&Kind::Domain) {
            self.remember_constraint(&format!("the domain `{path}`"), &[index]);
        }
        if let Some(reason) = self.reader.unloaded_types.get(&path) {
            let message = format!("the type `{path}` is skipped: {reason}");
            self.reader.warnings.extend(self.table.abandon(&Problem::new(range, message, "")));
        }
        Ok(index)
    }

    fn declared(
        &self,
        mut written: Cursor<'_>,
        near: std::ops::Range<usize>,
    ) -> Resolved<Declared> {
        if let Some(length) = char_length(written) {
            return Ok(Declared::Char(length));
        }
        let whole = Tokens(written.rest.to_vec());
        let element = written.until("[|ARRAY");
        let tokens = Tokens(element.rest.to_vec());
        let resolver = self.reader.resolver(&tokens, near.clone());
        let tree = tokens.data_type();
        let is_known = self.reader.is_dump
            || tree.is_ok()
                && (element.starts_with(OPAQUE_TYPES) && !element.starts_with("character varying")
                    || self.reader.objects.kinds(&{ element }.path()?.0).contains(&Kind::Domain));
        match tree.and_then(|tree| resolver.declared(&tree, near)) {
            Ok(declared) if written.rest.is_empty() => return Ok(declared),
            Err(problem) if !is_known => return Err(problem),
            _ => {}
        }
        while written.eat("[|]|ARRAY") || { written }.integer().is_ok() && written.integer().is_ok()
        {
        }
        written.end()?;
        Ok(Declared::Plain(Type::Opaque(Symbol::new(&whole.type_name()))))
    }

    /// Takes what follows a column's type.
    pub(super) fn add_options(&mut self, index: usize, mut cursor: Cursor<'_>) -> Resolved<()> {
        let is_serial = self.table.columns[index].default != Expr::Constant(Value::Null);
        let mut has_default = is_serial;
        let mut is_required = is_serial;
        let mut is_nullable = false;
        while !cursor.rest.is_empty() {
            let start = cursor;
            let name = cursor.constraint_name()?;
            if cursor.starts_with("DEFAULT|GENERATED") && std::mem::replace(&mut has_default, true)
            {
                return Err(Problem::new(
                    start.range(),
                    "the column has two defaults",
                    "remove one; a serial has its own",
                ));
            }
            if cursor.eat("NOT NULL NO INHERIT|NOT NULL") {
                (self.table.columns[index].is_required, is_required) = (true, true);
            } else if cursor.eat("COMPRESSION") {
                cursor.name()?;
            } else if cursor.eat("NULL") {
                is_nullable = true;
            } else if cursor.eat("DEFAULT") {
                self.set_default(index, take_default(&mut cursor))?;
            } else if cursor.eat("GENERATED") {
                self.generate(index, &mut cursor)?;
            } else if cursor.eat("COLLATE") {
                // A collation that the schema creates may have its own equality.
                let is_built_in = cursor.starts_with("pg_catalog");
                let collation = cursor.path()?.0;
                if !is_built_in && !["C", "POSIX", "default"].contains(&collation.as_str()) {
                    let name = Symbol::new(&format!("text COLLATE {collation}"));
                    self.table.columns[index].declared = Declared::Plain(Type::Opaque(name));
                }
            } else {
                self.add_constraint(&mut cursor, name, Some(index))?;
            }
            if is_nullable && is_required {
                let message = "the column is both NULL and NOT NULL";
                return Err(Problem::new(start.range(), message, "remove one"));
            }
        }
        Ok(())
    }

    pub(super) fn set_default(&mut self, index: usize, tokens: Cursor<'_>) -> Resolved<()> {
        let declared = self.table.columns[index].declared;
        let mut call = tokens;
        let mut literal = tokens;
        let default = if call.eat("nextval (")
            && let (range, Ok(path)) = (call.range(), call.quoted_path())
            && call.eat(")")
            && call.rest.is_empty()
        {
            let sequence = self.reader.sequence(&path, range)?;
            sequence.map(|sequence| Expr::Call(Function::NextValue(sequence), Vec::new()))
        } else if let (Type::Opaque(name), Ok(text)) = (declared.base(), literal.text())
            && literal.eat("::")
            && let cast = Tokens(literal.rest.to_vec()).type_name()
            && (cast == name.as_str() || cast == "bpchar")
        {
            Some(Expr::Constant(Value::interned(text)))
        } else {
            self.resolve(tokens, Some(declared))?
        };
        self.assign_default(index, default);
        Ok(())
    }

    pub(super) fn assign_default(&mut self, index: usize, default: Option<Expr>) {
        self.table.obstacles.retain(|obstacle| !obstacle.affects(Use::Default, index));
        if default.is_none() {
            let what = format!("the default of `{}`", self.table.column_names[index]);
            self.table.remember(&what, &[Use::Default], &[index], false);
        }
        self.table.columns[index].default = default.unwrap_or(UNKNOWN_DEFAULT);
    }

    fn count_with(&mut self, index: usize, sequence: Option<usize>) {
        let next = |sequence| Expr::Call(Function::NextValue(sequence), Vec::new());
        self.assign_default(index, sequence.map(next));
        self.table.columns[index].is_required = true;
    }

    /// Takes what follows `GENERATED`.
    pub(super) fn generate(&mut self, index: usize, cursor: &mut Cursor<'_>) -> Resolved<()> {
        let is_always = cursor.starts_with("ALWAYS");
        let range = cursor.range();
        cursor.expect("ALWAYS AS|BY DEFAULT AS")?;
        if cursor.eat("IDENTITY") {
            if !self.table.columns[index].declared.base().is_integer() {
                return Err(Problem::new(range, "an identity must be an integer", "write bigint"));
            }
            let options = if cursor.starts_with("(") { cursor.group()? } else { cursor.take(0) };
            let path = self.table.sequence_path(index);
            let sequence = self.reader.create_sequence(path, options)?;
            self.count_with(index, sequence);
            self.table.columns[index].rejects_values = is_always;
            return Ok(());
        }
        let value = cursor.group()?;
        cursor.eat("STORED|VIRTUAL");
        self.check_words(value)?;
        let what = format!("the generated column `{}`", self.table.column_names[index]);
        self.remember_constraint(&what, &self.mentioned(value));
        self.table.remember(&what, &[Use::Read, Use::Update], &[index], true);
        self.table.columns[index].default = UNKNOWN_DEFAULT;
        Ok(())
    }

    pub(super) fn add_table_constraint(&mut self, mut cursor: Cursor<'_>) -> Resolved<()> {
        let name = cursor.constraint_name()?;
        self.add_constraint(&mut cursor, name, None)?;
        cursor.end()
    }

    /// Takes a constraint of the table, or of the column `inline`.
    fn add_constraint(
        &mut self,
        cursor: &mut Cursor<'_>,
        name: Option<Ident>,
        inline: Option<usize>,
    ) -> Resolved<()> {
        let is_primary = cursor.starts_with("PRIMARY");
        if is_primary && !self.table.primary_key.is_empty() {
            return Err(Problem::new(
                cursor.range(),
                "the table has two primary keys",
                "remove one",
            ));
        }
        if cursor.eat("PRIMARY KEY ASC|PRIMARY KEY DESC|PRIMARY KEY|UNIQUE") {
            let nulls_are_equal = cursor.starts_with("NULLS NOT");
            cursor.eat("NULLS NOT DISTINCT|NULLS DISTINCT");
            let columns = if inline.is_some() { cursor.take(0) } else { cursor.group()? };
            let is_plain = attributes(cursor)?;
            let suffix = if is_primary { "pkey" } else { "key" };
            let predicate = None;
            let is_unique = true;
            let key =
                Key { name, suffix, columns, predicate, is_unique, nulls_are_equal, is_plain };
            self.add_key(key, inline)
        } else if cursor.eat("CHECK") {
            let name = self.table.constraint_name(name.as_ref(), inline.as_slice(), "check");
            let tokens = cursor.group()?;
            let is_valid = attributes(cursor)?;
            let what = format!("the constraint `{name}`");
            match self.resolve(tokens, None)? {
                _ if !is_valid => self.remember_constraint(&what, &[]),
                Some(condition) => self.table.checks.push((name, condition)),
                None => self.remember_constraint(&what, &self.mentioned(tokens)),
            }
            Ok(())
        } else if cursor.starts_with(if inline.is_some() { "REFERENCES" } else { "FOREIGN KEY" }) {
            self.add_reference(cursor, name.as_ref(), inline)
        } else if inline.is_none() && cursor.eat("NOT NULL") {
            let column = self.table.column(&cursor.name()?)?;
            if attributes(cursor)? {
                self.table.columns[column].is_required = true;
            } else {
                let what = format!("the NOT NULL on `{}`", self.table.column_names[column]);
                self.remember_constraint(&what, &[]);
            }
            Ok(())
        } else if inline.is_none() && cursor.eat("EXCLUDE") {
            let name = self.table.constraint_name(name.as_ref(), &[], "excl");
            cursor.until("(");
            let tokens = cursor.take(usize::MAX);
            self.check_words(tokens)?;
            self.remember_constraint(&format!("the constraint `{name}`"), &self.mentioned(tokens));
            Ok(())
        } else {
            Err(cursor.expected("NOT NULL, DEFAULT, PRIMARY KEY, UNIQUE, CHECK or REFERENCES"))
        }
    }

    /// Resolves a default of this type, or else a condition. Returns `None` if it is not modelled.
    pub(super) fn resolve(
        &mut self,
        cursor: Cursor<'_>,
        target: Option<Declared>,
    ) -> Resolved<Option<Expr>> {
        if cursor.rest.is_empty() {
            return Err(cursor.expected("an expression"));
        }
        let value = cursor.expression().checked().and_then(|tokens| {
            let tree = tokens.expression()?;
            let mut resolver = self.reader.resolver(&tokens, cursor.range());
            resolver.schema_part = Some(if target.is_some() { "DEFAULT" } else { "CHECK" });
            let value = if let Some(target) = target {
                resolver.expression(&tree)?.assigned_to(target)?
            } else {
                resolver.bind_table(&self.table, self.table.name.to_string(), CHECKED_SLOT);
                resolver.condition(&tree)?.value
            };
            Ok((value, resolver.take_deviations().warnings))
        });
        match value {
            Ok((value, mut warnings)) => {
                self.reader.warnings.append(&mut warnings);
                Ok(Some(value))
            }
            Err(_) if self.reader.is_dump => Ok(None),
            Err(problem) if problem.is_unsupported() && cursor.find("SELECT").is_none() => {
                self.check_words(cursor).map(|()| None)
            }
            Err(problem) => Err(problem),
        }
    }

    /// Requires that each word is a keyword, a column, an object or a common function.
    pub(super) fn check_words(&self, mut cursor: Cursor<'_>) -> Resolved<()> {
        while let Some(next) = cursor.rest.first().filter(|_| !self.reader.is_dump) {
            let is_name =
                matches!(&next.token, Token::Word(word) if word.keyword == Keyword::NoKeyword);
            if !is_name || cursor.starts_with(FUNCTIONS) || cursor.starts_with(OPAQUE_TYPES) {
                cursor.take(1);
                continue;
            }
            let (path, name) = cursor.path()?;
            if self.reader.objects.kinds(&path).is_empty() {
                if cursor.starts_with("(") {
                    let what = format!("the function `{path}`");
                    let help = "check its name";
                    return Err(Problem::unsupported(range_of(name.span), &what, help));
                }
                self.table.column(&name)?;
            }
        }
        Ok(())
    }

    /// The columns whose names occur in these tokens.
    pub(super) fn mentioned(&self, mut cursor: Cursor<'_>) -> Vec<usize> {
        let mut columns = Vec::new();
        while !cursor.rest.is_empty() {
            let name = cursor.take(1).name().map(|name| folded(&name)).unwrap_or_default();
            columns.extend(self.table.column_names.iter().position(|own| own.as_str() == name));
        }
        columns
    }

    pub(super) fn remember_constraint(&mut self, what: &str, columns: &[usize]) {
        self.table.remember(what, &[Use::Insert], &[], true);
        self.table.remember(what, &[Use::Update], columns, true);
    }
}

/// Takes the expression of a default, in which `NOT` and `NULL` may occur too.
fn take_default<'t>(cursor: &mut Cursor<'t>) -> Cursor<'t> {
    let mut ahead = *cursor;
    loop {
        ahead.until(OPTIONS);
        let length = cursor.rest.len() - ahead.rest.len();
        let needs_operand = cursor.rest[..length].last().is_none_or(|last| match &last.token {
            Token::Word(word) => {
                matches!(word.keyword, Keyword::IS | Keyword::NOT | Keyword::AND | Keyword::OR)
            }
            Token::RParen | Token::RBracket | Token::Number(..) => false,
            other => !other.to_string().ends_with(['\'', '$']),
        });
        if !(ahead.eat("NOT IN|NOT BETWEEN|NOT LIKE") || needs_operand && ahead.eat("NOT|NULL")) {
            return cursor.take(length);
        }
    }
}

/// Takes the attributes of a constraint, and returns whether it holds for all rows at all times.
fn attributes(cursor: &mut Cursor<'_>) -> Resolved<bool> {
    let mut is_plain = true;
    loop {
        storage_options(cursor)?;
        if cursor.eat("INCLUDE") {
            cursor.group()?;
        } else if cursor.eat("DEFERRABLE|INITIALLY DEFERRED|NOT VALID|NOT ENFORCED") {
            is_plain = false;
        } else if !cursor.eat("NOT DEFERRABLE|INITIALLY IMMEDIATE|NO INHERIT|ENFORCED") {
            return Ok(is_plain);
        }
    }
}

/// Returns the length of a type that is spelled `char`, `char(n)` or `character(n)`.
fn char_length(mut written: Cursor<'_>) -> Option<usize> {
    let mut length = 1;
    if written.eat("char (|character (|bpchar (") {
        length = written.integer().ok().filter(|_| written.eat(")"))?;
    } else {
        written.expect("char|character").ok()?;
    }
    (written.rest.is_empty() && (1..=CHAR_LENGTH_MAX).contains(&length)).then_some(length as usize)
}

impl Table {
    /// Resolves a list of column names.
    pub(super) fn columns_of(&self, list: Cursor<'_>) -> Resolved<Vec<usize>> {
        let mut columns = Vec::new();
        for mut item in list.items() {
            columns.push(self.column(&item.name()?)?);
            item.end()?;
        }
        Ok(columns)
    }

    /// The name that PostgreSQL gives to the sequence of a serial or an identity column.
    pub(super) fn sequence_path(&self, column: usize) -> String {
        format!("{}_{}_seq", self.path, self.column_names[column])
    }
}

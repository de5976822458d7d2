//! Loads each database's schema, into the built-in engine or into a real server.
//!
//! ```text
//!   schema_files, schema ──joined──▶ one text ──▶ Schema, and its tables by name
//!   an offset in that text ──▶ the string of the scenario that it came from
//! ```

use super::Compiler;
use crate::{
    base::{
        playground_module::not_in_playground,
        symbol::Symbol,
        text::{diagnostic::Diagnostic, source::Span},
    },
    protocols::system::{
        model::{
            SchemaTable,
            values::{id_of, qualified},
        },
        settings::{DatabaseSettings, place::Place},
    },
    sql::{
        Problem, Schema,
        server::{ScriptSource, TemplateBuilder, problem_of, without_qualifier},
    },
    vocabulary::blueprint::server::{RuleText, ServerAnswer, ServerRequest, ServerRule},
};
use std::{ops::Range, sync::Arc};

/// Ends a comment and a statement.
const SEPARATOR: &str = "\n;\n";

/// The SQL of a database.
struct Source<'a> {
    text: String,
    /// The range of each part, and the position of its string.
    parts: Vec<(Range<usize>, Span)>,
    /// The number of the first parts, which come from files.
    file_count: usize,
    database: Place<'a>,
}

impl Source<'_> {
    fn add(&mut self, sql: &str, literal: Span) {
        self.text += if self.parts.is_empty() { "" } else { SEPARATOR };
        self.parts.push((self.text.len()..self.text.len() + sql.len(), literal));
        self.text += sql;
    }

    /// `convert` is `Problem::to_error` or `Problem::to_warning`. A problem at `0..0` concerns it all.
    fn locate(
        &self,
        problem: &Problem,
        convert: fn(&Problem, &str, Span) -> Diagnostic,
    ) -> Diagnostic {
        let Range { start, end } = problem.range;
        match self.parts.iter().rfind(|(part, _)| part.start <= start).filter(|_| 0 < end) {
            Some((part, literal)) => {
                let range = start.min(part.end) - part.start..end.min(part.end) - part.start;
                convert(&Problem { range, ..problem.clone() }, self.database.text(), *literal)
            }
            None => convert(problem, "", self.database.span()),
        }
    }
}

impl<'a> Compiler<'a> {
    fn source(&mut self, settings: &DatabaseSettings, place: Place<'a>) -> Source<'a> {
        let mut source =
            Source { text: String::new(), parts: Vec::new(), file_count: 0, database: place };
        for (index, &name) in settings.schema_files.iter().enumerate() {
            match self.settings.files.get(name) {
                Some(sql) => source.add(sql, self.root.field("files").entry(name).extent()),
                None => self.error(
                    place.field("schema_files").item(index).span(),
                    format!("the file `{name}` is not available here"),
                    "files are read for a scenario file on the command line; elsewhere, put the SQL into `schema`",
                ),
            }
        }
        source.file_count = source.parts.len();
        if let Some(sql) = &settings.schema {
            source.add(sql, place.field("schema").extent());
        }
        source
    }

    /// Adds a database's schema. One with concurrent transactions has at least an empty schema.
    pub(super) fn add_schema(
        &mut self,
        database: usize,
        settings: &DatabaseSettings,
        place: Place<'a>,
    ) {
        self.describers.push(std::cell::RefCell::default());
        if !settings.has_sessions() {
            return self.model.schemas.push(None);
        }
        let source = self.source(settings, place);
        let name = self.settings.databases.0[database].0;
        let is_applications =
            self.application.as_ref().is_some_and(|it| it.databases.contains(&name));
        let (schema, warnings) =
            match self.server.filter(|_| settings.has_schema() || is_applications) {
                Some(request) => {
                    self.refuse_unsupported(settings, place);
                    let loaded = self
                        .errors
                        .is_empty()
                        .then(|| self.load_on_server(request, name, &source, is_applications));
                    loaded
                        .transpose()
                        .map_err(|error| self.errors.push(error))
                        .ok()
                        .flatten()
                        .unwrap_or_default()
                }
                None => {
                    let (mut schema, mut warnings, errors) =
                        Schema::read(&source.text, self.model.version);
                    warnings.extend(
                        schema.qualify_dumped_tables(name.as_str(), &|table| self.is_taken(table)),
                    );
                    let errors = errors.into_iter().map(Problem::naming_the_server);
                    self.schema_errors
                        .extend(errors.map(|problem| source.locate(&problem, Problem::to_error)));
                    (Arc::new(schema), warnings)
                }
            };
        self.warnings
            .extend(warnings.iter().map(|problem| source.locate(problem, Problem::to_warning)));
        for table in schema.tables() {
            let name = table.name;
            if self.is_taken(name) {
                let message = format!("the name `{name}` is already in use");
                let help = "events are named after the table, so choose a name that is unique in the system";
                self.errors.push(
                    source.locate(
                        &Problem::new(table.range.clone(), message, help),
                        Problem::to_error,
                    ),
                );
            }
            self.model.schema_tables.insert(name, SchemaTable { database, captures: Vec::new() });
        }
        self.model.schemas.push(Some(schema));
    }

    /// Returns whether a view or a table that is already known has this name.
    fn is_taken(&self, name: Symbol) -> bool {
        let is_keyed = |own: &DatabaseSettings| {
            own.tables.get(name).is_some() || own.streams.get(name).is_some()
        };
        self.settings.databases.iter().any(|(_, database)| is_keyed(database))
            || self.model.schema_tables.contains_key(&name)
            || self.settings.views.get(name).is_some()
    }

    fn refuse_unsupported(&mut self, settings: &DatabaseSettings, place: Place<'_>) {
        let settings = [
            (place, "standbys", 0 < settings.standbys),
            (place, "restore", settings.restore.is_some()),
            (place, "tables", !settings.tables.0.is_empty()),
            (place, "streams", !settings.streams.0.is_empty()),
            (self.root, "connectors", !self.settings.connectors.0.is_empty()),
        ];
        for (place, name, _) in settings.into_iter().filter(|(.., is_set)| *is_set) {
            let message = format!("`{name}` is not supported with `--postgres`");
            self.error(
                place.field(name).span(),
                message,
                "remove it, or use the built-in database",
            );
        }
    }

    fn load_on_server(
        &self,
        request: &ServerRequest,
        name: Symbol,
        source: &Source<'_>,
        is_applications: bool,
    ) -> Result<(Arc<Schema>, Vec<Problem>), Diagnostic> {
        not_in_playground();
        let error = |problem| source.locate(&problem, Problem::to_error);
        let failed = |failure| error(problem_of(failure, 0..0));
        let application = self.application.as_ref().filter(|_| is_applications);
        let parts: Vec<&str> =
            source.parts.iter().map(|(part, _)| &source.text[part.clone()]).collect();
        let version = self.model.version;
        let identity = (name.as_str(), parts, source.file_count, is_applications, version);
        let load_schema = || {
            let mut builder =
                TemplateBuilder::new(Arc::clone(&request.server), version).map_err(failed)?;
            for (index, (part, _)) in source.parts.iter().enumerate() {
                let origin = if index < source.file_count {
                    ScriptSource::File
                } else {
                    ScriptSource::Scenario
                };
                builder.run_script(&source.text, part.clone(), origin).map_err(error)?;
            }
            Ok(builder)
        };
        // Each database of an application has its own table of migrations, for example.
        let name_of = |table| match self.model.schema_tables.contains_key(&table) {
            true => qualified(name, table),
            false => table,
        };
        let taken: Vec<Symbol> = self.model.schema_tables.iter().map(|(table, _)| *table).collect();
        request.server.schemas().get_or_load(id_of(&(&identity, taken)), || {
            let builder = application.map_or_else(load_schema, |application| {
                application.set_up(
                    name,
                    &request.server,
                    version,
                    &format!("{identity:?}"),
                    &load_schema,
                )
            });
            builder?.finish(&name_of).map_err(failed)
        })
    }

    /// Finds the database on a real server, if any, that can run each query rule.
    pub(super) fn offer_rules(&mut self) {
        let databases = || {
            (0..self.model.schemas.len())
                .filter_map(|index| Some((index, self.model.server(index)?)))
        };
        let offer = |text: &RuleText| {
            let name_of = |index: usize| self.model.databases[index].name;
            let mut accepted = Vec::new();
            let mut otherwise = ServerAnswer::Elsewhere;
            for (index, schema) in databases() {
                let describe = |sql: &str| self.describers[index].borrow_mut().query(sql, schema);
                let described = match describe(&text.sql) {
                    Err((_, true)) => {
                        describe(&without_qualifier(&text.sql, name_of(index).as_str()))
                    }
                    other => other,
                };
                match described {
                    Ok(query) => accepted.push((index, query)),
                    Err((problem, false)) => otherwise = ServerAnswer::Rejected(problem),
                    Err((_, true)) => {}
                }
            }

            if let [(one, _), (other, _), ..] = accepted[..] {
                let [one, other] = [one, other].map(name_of);
                let message = format!("both `{one}` and `{other}` have the tables of this query");
                let help = format!("name the database before a table, as in `{one}.TABLE`");
                return ServerAnswer::Rejected(Problem::new(0..text.sql.len(), message, &help));
            }
            accepted
                .pop()
                .map_or(otherwise, |(index, it)| ServerAnswer::Accepted(index, Box::new(it)))
        };
        let queries = self
            .server
            .filter(|_| databases().next().is_some())
            .into_iter()
            .flat_map(|request| &request.queries);
        self.model.server_rules =
            queries.map(|text| ServerRule { answer: offer(text), text: text.clone() }).collect();
    }
}

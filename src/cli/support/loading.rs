//! Finds and loads scenario files, and reports their errors.
//!
//! ```text
//!   paths, names ──▶ *.ron, sorted ──▶ text ──overrides──▶ Plan │ diagnostics
//!                    on disk or built in
//! ```
//!
//! All files are loaded before any is run, so an invalid file does not leave partial results.

use super::{
    diagnostics::beside,
    embedded::{self, ROOT},
    file_io,
    lookup::{LookupError, find, find_file},
    schema_files, walk,
};
use crate::{
    base::text::{
        diagnostic::{Code as MistakeCode, Diagnostic},
        plural::plural,
        source::{EditedText, PathError, Span, SyntaxTree},
    },
    checkers::rules::{RuleSet, check_file, parse_file},
    cli::{Format, prelude::*},
    linux::support::waiting::is_interrupted,
    scenario::{
        load::{LoadError, edit, load},
        missing_program, rules_file,
        schema_files::EmbeddedFile,
    },
    search::recording::RecordedRun,
    teaching::manual::setting_paths::full_paths,
    vocabulary::blueprint::server::Server,
};
use std::path::{Path, PathBuf};

/// The name of the root struct of a study file.
const STUDY_ROOT: &str = "Study";
/// The root struct names of `.ron` files that are not scenarios.
const NON_SCENARIO_ROOTS: [&str; 6] =
    ["Rules", STUDY_ROOT, "Pipelines", "Answers", "Exercise", "Course"];

/// The maximum number of paths that are suggested for an override.
const PATHS_MAX: usize = 4;

/// A validated scenario and the path that it was loaded from.
pub(crate) struct LoadedScenario {
    pub(crate) path: PathBuf,
    pub(crate) plan: Plan,
    /// The text of the file, without the edits of flags and of chaos.
    pub(crate) written: String,
}

/// Returns whether a failure of a scenario must be repaired rather than expected: it is a guard, or it
/// lies beside the task of an exercise.
pub(crate) fn has_fixed_expect(plan: &Plan, path: &Path) -> bool {
    plan.guard().is_some() || path.with_file_name("task.md").exists()
}

/// Resolves paths and names to scenario files. A directory expands to all scenarios under it,
/// sorted. Paths that are not on disk are looked up among the built-in scenarios.
pub(crate) fn scenario_files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, String> {
    let mut files = Vec::new();
    for path in paths {
        match std::fs::metadata(path) {
            Ok(found) if found.is_dir() => files.extend(scenarios_under(path)?),
            Ok(_) => files.push(path.clone()),
            Err(error) => files.extend(resolve_missing_path(path, &error)?),
        }
    }
    Ok(files)
}

/// Resolves a path that is not on disk as a group such as `wal`, a built-in path, or a scenario
/// name.
fn resolve_missing_path(path: &Path, error: &std::io::Error) -> Result<Vec<PathBuf>, String> {
    let group = Path::new(ROOT).join(path);
    if group.is_dir() {
        return scenarios_under(&group);
    }
    for folder in [path, &group] {
        let embedded = retain_scenarios(embedded::files_under(folder));
        if !embedded.is_empty() {
            return Ok(embedded);
        }
    }
    let name = path.display().to_string();
    if let Some((scenario, _)) = name.rsplit_once('@').filter(|(name, _)| find(name).is_ok()) {
        let explanation = "is one run, but this command takes scenarios: write";
        return Err(format!("`{name}` {explanation} {scenario}"));
    }
    find_file(&name).map(|file| vec![file]).map_err(|failure| {
        let advice = match failure {
            LookupError::Other(message) => return message,
            LookupError::Unknown { nearest: Some(near) } => format!(", did you mean `{near}`?"),
            LookupError::Unknown { nearest: None } => {
                "; `splitbrain list` shows all scenarios".to_owned()
            }
        };
        format!("failed to read {name}: {error}{advice}")
    })
}

fn scenarios_under(folder: &Path) -> Result<Vec<PathBuf>, String> {
    Ok(retain_scenarios(walk::files(folder, "ron")?))
}

/// Removes the `.ron` files that are not scenarios. Unreadable files are retained.
pub(crate) fn retain_scenarios(mut files: Vec<PathBuf>) -> Vec<PathBuf> {
    files.retain(|path| {
        root_name(path).is_none_or(|kind| !NON_SCENARIO_ROOTS.contains(&kind.as_str()))
    });
    files
}

/// Returns the studies in `folder`, including built-in ones that no local file shadows.
pub(crate) fn study_files(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let mut files = match folder.exists() {
        true => walk::files(folder, "ron")?,
        false => embedded::files_under(folder),
    };
    if folder == Path::new(ROOT) && folder.exists() {
        files.extend(embedded::all());
    }
    files.retain(|path| root_name(path).as_deref() == Some(STUDY_ROOT));
    Ok(files)
}

/// Returns the name of a file's root struct, such as `Scenario`.
fn root_name(path: &Path) -> Option<String> {
    let text = embedded::read(path).ok()?;
    let tree = SyntaxTree::parse(&text).ok()?;
    tree.root.name(&text).map(str::to_owned)
}

impl Environment<'_> {
    /// Writes a scenario to `path`. An existing file with different contents is saved as
    /// `NAME.bak`.
    pub(crate) fn write_scenario(&self, path: &Path, text: &str) -> Result<(), String> {
        self.warn_of_embedded_rows(text, path);
        let would_lose = |old: Vec<u8>| !old.is_empty() && old != text.as_bytes();
        if path.is_file() && std::fs::read(path).map_or(true, would_lose) {
            let failed = |error| format!("failed to write {}: {error}", path.display());
            let backup = file_io::replace(&path.canonicalize().map_err(failed)?, text)?;
            self.eprint(&format!("note: the previous file is kept as {}\n", backup.display()));
            return Ok(());
        }
        file_io::write(path, text)
    }

    /// Loads all scenarios. On failure, prints the errors of every file and returns the exit code.
    pub(crate) fn load_all(
        &self,
        paths: &[PathBuf],
        sets: &[(String, String)],
    ) -> Result<Vec<LoadedScenario>, Code> {
        self.load_files(paths, sets, None)
    }

    /// Like [`Self::load_all`]. With `skipped`, the files whose only error is a missing program are
    /// listed there instead of failing.
    pub(crate) fn load_files(
        &self,
        paths: &[PathBuf],
        sets: &[(String, String)],
        mut skipped: Option<&mut Vec<PathBuf>>,
    ) -> Result<Vec<LoadedScenario>, Code> {
        let files = scenario_files(paths).map_err(|error| self.usage_error(&error))?;
        if files.is_empty() {
            return Err(self.report_no_scenarios(paths));
        }
        self.check_rules_files(sets)?;
        let mut loaded = Vec::new();
        let mut failed = 0;
        let mut diagnostics = Vec::new();
        for (index, path) in files.iter().enumerate() {
            let one = self.load_one(path, sets, &mut diagnostics, skipped.is_some());
            // Loading may involve a run, so its result is meaningless after an interrupt.
            if is_interrupted() {
                if self.format == Format::Json && failed > 0 {
                    self.print(&format!("{}\n", serde_json::Value::from(diagnostics)));
                }
                let all = files.len();
                self.eprint(&format!(
                    "interrupted: read {index} of {all}, {failed} with errors; no scenario was \
                     run\n",
                    all = plural(all, "file")
                ));
                return Err(Code::Interrupted);
            }
            match one {
                Ok(file) => loaded.push(file),
                Err(Code::NothingToRun) => {
                    skipped.iter_mut().for_each(|all| all.push(path.clone()));
                }
                Err(code) => {
                    failed += 1;
                    if code != Code::Usage {
                        return Err(code);
                    }
                }
            }
        }
        if self.format == Format::Json && failed > 0 {
            self.print(&format!("{}\n", serde_json::Value::from(diagnostics)));
        }
        if failed > 0 {
            if files.len() > 1 {
                self.eprint(&format!(
                    "{failed} of {} cannot be run\n",
                    plural(files.len(), "file")
                ));
            }
            return Err(Code::Usage);
        }
        Ok(loaded)
    }

    /// Parses the text of a rules file, and prints its errors.
    pub(crate) fn parse_rules(&self, name: &str, text: &str) -> Result<RuleSet, Code> {
        parse_file(text).map_err(|mistakes| {
            self.report_load_error(name, &LoadError { text: text.to_owned(), mistakes })
        })
    }

    /// Reports the errors of `--rules` files that do not depend on a scenario.
    fn check_rules_files(&self, sets: &[(String, String)]) -> Result<(), Code> {
        // Only the server can tell whether it accepts their SQL.
        let sets = if self.registry.server().is_some() { &[] } else { sets };
        let mut files =
            sets.iter().filter_map(|(path, text)| Some((rules_file::file_of(path)?, text)));
        files.try_for_each(|(name, text)| {
            check_file(text).map_err(|mistakes| {
                self.report_load_error(name, &LoadError { text: text.clone(), mistakes })
            })
        })
    }

    /// Reports that no scenarios were found, and mentions any hidden or ignored ones.
    pub(crate) fn report_no_scenarios(&self, paths: &[PathBuf]) -> Code {
        let hidden: usize = paths.iter().map(|path| walk::count_ignored(path, "ron")).sum();
        self.eprint(&match hidden {
            0 => "there is no scenario (*.ron) here\n".to_owned(),
            some => format!(
                "there is no scenario (*.ron) here, except {some} hidden or listed in a \
                 .gitignore: name them explicitly to run them\n"
            ),
        });
        Code::NothingToRun
    }

    fn load_one(
        &self,
        path: &Path,
        sets: &[(String, String)],
        diagnostics: &mut Vec<serde_json::Value>,
        may_skip: bool,
    ) -> Result<LoadedScenario, Code> {
        let name = path.display().to_string();
        let text = embedded::read(path).map_err(|error| self.usage_error(&error))?;
        let stem = path.file_stem().map_or_else(String::new, |s| s.to_string_lossy().into_owned());
        let plan = self.load_text(&name, &stem, &text, sets, diagnostics, may_skip)?;
        Ok(LoadedScenario { path: path.to_owned(), plan, written: text })
    }

    /// Loads a scenario from text. `name` is the file name and `stem` the scenario name. Warnings
    /// go to stderr in every output format. With `may_skip`, a scenario that lacks only its program
    /// silently yields `NothingToRun`.
    fn load_text(
        &self,
        name: &str,
        stem: &str,
        text: &str,
        sets: &[(String, String)],
        diagnostics: &mut Vec<serde_json::Value>,
        may_skip: bool,
    ) -> Result<Plan, Code> {
        let mut edited: EditedText = match edit(text, sets) {
            Ok(edited) => edited,
            Err(error) => {
                let is_cause = |set: &&(String, String)| {
                    edit(text, std::slice::from_ref(set)).is_err_and(|own| own == error)
                };
                let cause = sets.iter().find(is_cause);
                // A suggestion with an index is a whole path already.
                let lacks_path = matches!(&error, PathError::NotFound { suggestion, .. }
                    if suggestion.as_ref().is_none_or(|near| !near.contains('[')));
                let cause = cause.filter(|_| lacks_path);
                let help = cause.and_then(|(path, _)| self.suggest_path(text, path));
                let help = help.map_or_else(String::new, |help| format!("\nhelp: {help}"));
                return Err(self.usage_error(&format!("{name}: {error}{help}")));
            }
        };
        let embedded = schema_files::embed(&mut edited, Path::new(name));
        let embedded = embedded
            .map_err(|error| LoadError { text: edited.text.clone(), mistakes: vec![error] });
        let plan =
            embedded.and_then(|()| load(self.registry, stem, &edited)).map_err(|mut error| {
                if may_skip && missing_program::is_only_error(&error) {
                    return Code::NothingToRun;
                }
                for mistake in &mut error.mistakes {
                    let flag = edited
                        .flag_at(mistake.span)
                        .filter(|_| mistake.code == MistakeCode::UnknownField);
                    let set = sets
                        .iter()
                        .find(|(path, value)| flag == Some(&format!("--set {path}={value}")));
                    // An unknown field inside the value is no fault of the path.
                    let set = set.filter(|(path, _)| {
                        path.split('.').any(|part| part == mistake.span.of(&error.text))
                    });
                    if let Some(help) = set.and_then(|(path, _)| self.suggest_path(text, path)) {
                        mistake.help.insert(0, help);
                    }
                }
                for (name, error) in attribute_to_files(name, error, &edited, sets) {
                    self.show_diagnostics(&name, &error, diagnostics);
                }
                Code::Usage
            })?;
        self.print_diagnostics(name, [&plan.text, text], &plan.warnings);
        Ok(plan)
    }

    /// Suggests the full paths of the setting that an override names.
    fn suggest_path(&self, text: &str, wrong: &str) -> Option<String> {
        let paths = full_paths(self.registry, text, wrong);
        let paths: Vec<_> = paths.iter().take(PATHS_MAX).map(|path| format!("`{path}`")).collect();
        (!paths.is_empty()).then(|| format!("did you mean the path {}?", paths.join(" or ")))
    }

    /// Loads the scenario embedded in a recorded run, and prints any errors.
    pub(crate) fn load_recorded(
        &self,
        path: &Path,
        recorded: &RecordedRun,
        sets: &[(String, String)],
    ) -> Result<LoadedScenario, Code> {
        self.check_rules_files(sets)?;
        let mut diagnostics = Vec::new();
        let name = path.display().to_string();
        match (recorded.server.as_deref(), self.registry.server().map(Server::version)) {
            (Some(version), None) => {
                return Err(self.usage_error(&format!(
                    "{name} was recorded on PostgreSQL {version}: add --postgres"
                )));
            }
            (None, Some(_)) => {
                return Err(self.usage_error(&format!(
                    "{name} was recorded without a server: remove --postgres"
                )));
            }
            (Some(then), Some(now)) if then != now => {
                self.eprint(&format!(
                    "note: {name} was recorded on PostgreSQL {then}, and runs on {now}\n"
                ));
            }
            _ => {}
        }
        let loaded =
            self.load_text(&name, &recorded.name, &recorded.text, sets, &mut diagnostics, false);
        if self.format == Format::Json && !diagnostics.is_empty() {
            self.print(&format!("{}\n", serde_json::Value::from(diagnostics)));
        }
        let path = PathBuf::from(&recorded.scenario);
        let written = recorded.text.clone();
        loaded.map(|plan| LoadedScenario { path, plan, written })
    }

    /// Prints the errors of one file and returns the usage exit code.
    pub(crate) fn report_load_error(&self, name: &str, error: &LoadError) -> Code {
        let mut collected = Vec::new();
        self.show_diagnostics(name, error, &mut collected);
        if self.format == Format::Json {
            self.print(&format!("{}\n", serde_json::Value::from(collected)));
        }
        Code::Usage
    }

    pub(crate) fn usage_error(&self, message: &str) -> Code {
        self.eprint(&format!("error: {message}\n"));
        self.ci.add_error(None, message);
        Code::Usage
    }
}

/// Moves each error in a schema file, or in rules that `--rules` added, to its position in that file.
/// Returns the name and the errors of each file that has any.
fn attribute_to_files(
    scenario: &str,
    mut error: LoadError,
    edited: &EditedText,
    sets: &[(String, String)],
) -> Vec<(String, LoadError)> {
    let mut files = Vec::new();
    for file in EmbeddedFile::all(&error.text) {
        let mistakes = error.mistakes.iter().filter_map(|it| file.adopt(&error.text, it)).collect();
        error.mistakes.retain(|it| file.adopt(&error.text, it).is_none());
        files.push((beside(scenario, &file.name), LoadError { text: file.text, mistakes }));
    }
    for (path, text) in sets {
        let Some(name) = rules_file::file_of(path) else { continue };
        let insertion = edited.insertions.iter().rfind(|insertion| insertion.flag == *path);
        let (Some(insertion), Some(part)) = (insertion, rules_file::inserted_part(text)) else {
            continue;
        };
        let Span { start, end } = insertion.span;
        let is_inside = |it: &mut Diagnostic| start <= it.span.start && it.span.end <= end;
        let mut mistakes: Vec<_> = error.mistakes.extract_if(.., is_inside).collect();
        for Diagnostic { span, help, .. } in &mut mistakes {
            *span =
                Span { start: span.start - start + part.start, end: span.end - start + part.start };
            help.retain(|line| *line != EditedText::origin_help(path));
            help.push(format!("the rules are applied to {scenario}"));
        }
        files.push((name.to_owned(), LoadError { text: text.clone(), mistakes }));
    }
    files.insert(0, (scenario.to_owned(), error));
    files.retain(|(_, error)| !error.mistakes.is_empty());
    files
}

//! `new node`, `new service`, `new app`, `new engine` and `new servers`: write a folder with a Python
//! program and its scenarios.
//!
//! ```text
//!   sdk/python/splitbrain/*  ──▶ NAME/splitbrain/*
//!   sdk/python/templates/T/* ──▶ NAME/*.py, NAME/*.ron
//! ```
//!
//! The SDK is copied instead of installed, so the program needs nothing but Python. A service's
//! test also needs pytest, and the plugin in the wheel. Engines and servers need no SDK.

use crate::{
    base::{
        assets::{PYTEST_PLUGIN, PYTHON_SDK, PYTHON_TEMPLATES},
        order::CollectTree as _,
    },
    cli::{
        prelude::*,
        support::{file_io, shell::shell_path},
    },
    teaching::course::{lab, load::Exercise},
};
use clap::ValueEnum as _;
use std::path::{Path, PathBuf};

/// Arguments of `new node`.
#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// The folder to create.
    #[arg(value_name = "NAME")]
    path: PathBuf,

    /// Write the skeleton and scenarios of a programming lab instead.
    #[arg(long, value_name = "LAB")]
    lab: Option<Lab>,
}

// A lab's position is its number in grade reports, so a new one goes last.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Lab {
    /// A consumer that applies each payment once, although it is delivered repeatedly.
    IdempotentConsumer,
    /// A linearizable register on a majority of replicas.
    QuorumRegister,
    /// Atomic commit that survives crashes and lost messages.
    TwoPhaseCommit,
    /// A log in files that recovers from torn writes, failed syncs and crashes during recovery.
    WriteAheadLog,
    /// An orchestrator that logs, retries and compensates the steps of an order.
    Saga,
}

impl Lab {
    /// Returns the lab's name on the command line, which is also that of its template.
    fn name(self) -> String {
        self.to_possible_value().expect("clap skips no lab").get_name().to_owned()
    }

    /// Returns the lab as an exercise to grade.
    pub(crate) fn exercise(self) -> Exercise {
        let name = self.name();
        let files = template(&name).into_iter();
        let files = files.map(|(file, text)| (file.to_owned(), text.to_owned()));
        lab::exercise(self as u16 + 1, &name, files.collect_tree())
    }
}

/// The name and the contents of each file.
type Files = Vec<(&'static str, &'static str)>;

/// Returns the files of a folder in `sdk/python/templates`, sorted by name.
fn template(folder: &str) -> Files {
    let prefix = format!("{folder}/");
    let files = PYTHON_TEMPLATES.files().iter();
    files.filter_map(|&(path, text)| Some((path.strip_prefix(&prefix)?, text))).collect()
}

fn is_scenario(file: &str) -> bool {
    Path::new(file).extension().is_some_and(|extension| extension == "ron")
}

pub(super) fn write(environment: &Environment<'_>, Arguments { path, lab }: &Arguments) -> Code {
    let template = lab.map_or_else(|| template("starter"), |lab| template(&lab.name()));
    let first_scenario = template.iter().find(|(file, _)| is_scenario(file));
    let (scenario, _) = first_scenario.expect("every template has a scenario");
    write_files(environment, path, &template, &sweep_command(scenario, "node.py"))
}

/// Writes a service with a lost update and its test, and the checkout as a larger example.
pub(super) fn write_service(environment: &Environment<'_>, path: &Path) -> Code {
    let mut files = [template("service"), template("checkout")].concat();
    // An existing project keeps its README.
    if path.join("README.md").symlink_metadata().is_ok() {
        files.retain(|(name, _)| *name != "README.md");
    }
    let sweep = sweep_command("bank.ron", "bank.py");
    write_files(environment, path, &files, &format!("pytest\n      without the wheel: {sweep}"))
}

/// Writes a Django project with a race and a crash bug, its test, and the plugin that runs it.
pub(super) fn write_application(environment: &Environment<'_>, path: &Path) -> Code {
    let plugin = PYTEST_PLUGIN.files().iter();
    let plugin: Vec<_> =
        plugin.map(|(name, text)| (format!("pytest_splitbrain/{name}"), *text)).collect();
    let mut files = template("app");
    files.extend(plugin.iter().map(|(name, text)| (name.as_str(), *text)));
    write_files(environment, path, &files, "pip install -r requirements.txt && pytest")
}

/// Writes a log that loses writes, with its driver and its scenario.
pub(super) fn write_engine(environment: &Environment<'_>, path: &Path) -> Code {
    let files = template("engine").into_iter().map(|(name, text)| (path.join(name), text));
    write_new_files(environment, path, files.collect(), &sweep_command("store.ron", "store.py"))
}

/// Writes a replicated store that loses items, or a saga that charges twice, with its driver, its scenario
/// and its CI job.
pub(super) fn write_servers(environment: &Environment<'_>, path: &Path, has_calls: bool) -> Code {
    const WORKFLOW: &str = "workflow.yml";
    let place = |name| match name {
        WORKFLOW => path.join(".github/workflows/splitbrain.yml"),
        _ => path.join(name),
    };
    let mut files = template("servers");
    if has_calls {
        files.retain(|(name, _)| *name == WORKFLOW);
        files.extend(template("servers_calls"));
    }
    let (scenario, _) = files.iter().find(|(name, _)| is_scenario(name)).expect("it has one");
    let next =
        format!("splitbrain sweep {scenario} --chaos --max-failures 1 --program 'sh node.sh'");
    let files = files.into_iter().map(|(name, text)| (place(name), text));
    write_new_files(environment, path, files.collect(), &next)
}

fn sweep_command(scenario: &str, program: &str) -> String {
    format!("splitbrain sweep {scenario} -n 100 --program 'python3 {program}'")
}

/// Writes the SDK and a template, and suggests running `next` in the folder.
fn write_files(
    environment: &Environment<'_>,
    path: &Path,
    template: &[(&str, &str)],
    next: &str,
) -> Code {
    let sdk =
        PYTHON_SDK.files().iter().map(|&(name, text)| (path.join("splitbrain").join(name), text));
    let files = template.iter().map(|&(name, text)| (path.join(name), text)).chain(sdk);
    write_new_files(environment, path, files.collect(), next)
}

/// Writes the files of a folder, unless one of them exists.
fn write_new_files(
    environment: &Environment<'_>,
    path: &Path,
    files: Vec<(PathBuf, &str)>,
    next: &str,
) -> Code {
    if let Some((file, _)) = files.iter().find(|(file, _)| file.symlink_metadata().is_ok()) {
        return environment
            .usage_error(&format!("{} already exists and was not changed", file.display()));
    }
    if let Err(error) = files.iter().try_for_each(|(file, text)| file_io::write(file, text)) {
        return environment.usage_error(&error);
    }
    let path = shell_path(path);
    environment.print(&format!("wrote {path}\nnext  cd {path} && {next}\n"));
    Code::AsExpected
}

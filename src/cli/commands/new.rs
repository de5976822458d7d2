//! `new`: generates a commented scenario, study or crate.
//!
//! ```text
//!   scenario:  protocol name ──registry──▶ settings, steps ──▶ a file with options as comments
//!              --from NAME ──▶ a copy of a local or built-in scenario
//!   system:    template ──▶ a small architecture with a bug to find
//!   latency:   measurements ──▶ a distribution to paste
//!   node:      template ──▶ a folder with a Python node, its scenarios and the SDK
//!   service:   template ──▶ the same for a service of a `System`, with a test for pytest
//!   app:       template ──▶ the same for a Django project
//!   engine:    template ──▶ a folder with a storage engine in Python, its driver and a scenario
//!   servers:   template ──▶ a folder with a replicated store in Python, its driver, a scenario and a CI job
//!   exercise:  template ──▶ a folder of a course, with a task, a scenario and its requirements
//!   protocol:  template ──▶ a crate with a small protocol, its invariants and a test
//! ```
//!
//! A generated scenario passes unmodified. Its comments show how to extend it and how to violate a
//! guarantee. Existing files are never overwritten.

mod exercise;
mod latency;
mod node;
mod protocol_crate;
mod starters;

pub(super) use self::node::Lab;
use super::study::{read, resolve_study};
use crate::{
    base::text::diagnostic::suggest,
    base::{
        order::Order as _,
        text::source::{SyntaxNode, SyntaxTree},
    },
    cli::{
        prelude::*,
        support::{file_io, lookup::find, shell::shell_path},
    },
    engine::sim::runner::ProtocolFactory,
    protocols::{ENGINE, PROCESS, SERVERS},
    teaching::manual::names_match,
};
use clap::Subcommand;
use std::path::PathBuf;

/// Arguments of `new`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    what: Template,
}

#[derive(Debug, Subcommand)]
enum Template {
    /// A scenario file.
    Scenario {
        /// The file to write.
        path: PathBuf,
        /// The protocol; see `list protocols`.
        #[arg(long, default_value = "TwoPhaseCommit")]
        protocol: String,
        /// Copy this scenario, such as `two_phase_commit/partition`; see `list`.
        #[arg(long, value_name = "NAME", conflicts_with = "protocol")]
        from: Option<String>,
    },
    /// A scenario with services, a database and a broker, and a planted bug to find.
    System {
        /// The file to write; `.ron` is added if it has no extension.
        #[arg(value_name = "NAME")]
        path: PathBuf,
    },
    /// A latency distribution to paste into a scenario, from samples or a Prometheus histogram.
    Latency(latency::Arguments),
    /// A study, which measures a scenario over a grid of settings.
    Study {
        /// The file to write.
        path: PathBuf,
        /// Copy this study, such as `abort_by_loss`; see `list studies`.
        #[arg(long, value_name = "NAME")]
        from: Option<String>,
    },
    /// A folder with a Python node, the SDK and a scenario, and a planted bug to find.
    Node(node::Arguments),
    /// A folder with a Python service, the SDK, a scenario and a pytest test, and a planted bug to find.
    Service {
        /// The folder to create.
        #[arg(value_name = "NAME")]
        path: PathBuf,
    },
    /// A folder with a small Django project, and a pytest test that finds its two planted bugs.
    App {
        /// The folder to create.
        #[arg(value_name = "NAME")]
        path: PathBuf,
    },
    /// A folder with a small storage engine in Python, a scenario, and a planted bug to find.
    Engine {
        /// The folder to create.
        #[arg(value_name = "NAME")]
        path: PathBuf,
    },
    /// A folder with a small replicated store in Python, its driver, a scenario, and a planted bug to find.
    Servers {
        /// The folder to create.
        #[arg(value_name = "NAME")]
        path: PathBuf,
        /// Write an order saga instead, with its own requests and invariants.
        #[arg(long)]
        calls: bool,
    },
    /// A crate with a small protocol, its invariants, a test and a planted bug to find.
    Protocol(protocol_crate::Arguments),
    /// An exercise for your own course: a task, questions, a scenario and its requirements.
    Exercise(exercise::Arguments),
}

/// The template for `new study`.
const STUDY_TEMPLATE: &str = include_str!("new/starter/study.ron.txt");

pub(crate) fn new(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let verb = match arguments.what {
        Template::Study { .. } => "study",
        Template::System { .. } => "sweep",
        _ => "run",
    };
    let (path, text) = match &arguments.what {
        Template::System { path } if path.extension().is_none() => {
            (&path.with_extension("ron"), Ok(starters::SYSTEM.to_owned()))
        }
        Template::System { path } => (path, Ok(starters::SYSTEM.to_owned())),
        Template::Latency(arguments) => return latency::convert(environment, arguments),
        Template::Study { path, from: None } => (path, Ok(STUDY_TEMPLATE.to_owned())),
        Template::Study { path, from: Some(name) } => {
            let text = read(environment, &resolve_study(name.as_ref()));
            (path, text.map(|text| without_findings(&text)))
        }
        Template::Scenario { path, from: Some(name), .. } => {
            (path, read_scenario(environment, name))
        }
        Template::Scenario { path, protocol, from: None } => {
            (path, starter_scenario(environment, protocol))
        }
        Template::Node(arguments) => return node::write(environment, arguments),
        Template::Exercise(arguments) => return exercise::write(environment, arguments),
        Template::Service { path } => return node::write_service(environment, path),
        Template::Engine { path } => return node::write_engine(environment, path),
        Template::Servers { path, calls } => return node::write_servers(environment, path, *calls),
        Template::App { path } => return node::write_application(environment, path),
        Template::Protocol(arguments) => return protocol_crate::write(environment, arguments),
    };
    let text = match text {
        Ok(text) => text,
        Err(code) => return code,
    };
    match file_io::write_new(path, &text) {
        Ok(()) => {
            let path = shell_path(path);
            environment.print(&format!("wrote {path}\nnext  splitbrain {verb} {path}\n"));
            Code::AsExpected
        }
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => environment
            .usage_error(&format!("{} already exists and was not changed", path.display())),
        Err(error) => {
            environment.usage_error(&format!("failed to write {}: {error}", path.display()))
        }
    }
}

/// Removes the findings of a study and of its charts, which need not hold once the copy is edited.
fn without_findings(text: &str) -> String {
    let Ok(tree) = SyntaxTree::parse(text) else { return text.to_owned() };
    let charts = tree.root.field(text, "charts").map_or(&[][..], SyntaxNode::items);
    let fields = std::iter::once(&tree.root).chain(charts).flat_map(SyntaxNode::fields);
    let mut findings: Vec<_> = fields.filter(|field| field.name(text) == "finding").collect();
    findings.order_by_key(|field| field.name);

    let mut copy = text.to_owned();
    for field in findings.iter().rev() {
        let rest = text[field.value.span.end..].trim_start();
        let rest = rest.strip_prefix(',').unwrap_or(rest).trim_start();
        copy.replace_range(field.name.start..text.len() - rest.len(), "");
    }
    copy
}

/// Reads an existing scenario by name.
fn read_scenario(environment: &Environment<'_>, name: &str) -> Result<String, Code> {
    let path = find(name).map_err(|error| environment.usage_error(&error))?;
    read(environment, &path)
}

/// Generates the starter scenario for a protocol.
fn starter_scenario(environment: &Environment<'_>, protocol: &str) -> Result<String, Code> {
    let exact = environment.registry.protocols().find(|known| known.name() == protocol);
    let similar =
        || environment.registry.protocols().find(|known| names_match(known.name(), protocol));
    let Some(known) = exact.or_else(similar) else {
        if names_match(PROCESS.name(), protocol) {
            let message = "`Process` needs a program: `splitbrain new node NAME` writes both";
            return Err(environment.usage_error(message));
        }
        if names_match(ENGINE.name(), protocol) {
            let message = "`Engine` needs a program: `splitbrain new engine NAME` writes both";
            return Err(environment.usage_error(message));
        }
        if names_match(SERVERS.name(), protocol) {
            let message = "`Servers` needs a program: `splitbrain new servers NAME` writes both";
            return Err(environment.usage_error(message));
        }
        let names: Vec<&str> =
            environment.registry.protocols().map(ProtocolFactory::name).collect();
        let near = suggest(protocol, names.iter().copied())
            .map_or_else(String::new, |near| format!(", did you mean `{near}`?"));
        let known = names.join(", ");
        let message = format!("no protocol is called `{protocol}`{near}\nprotocols: {known}");
        return Err(environment.usage_error(&message));
    };
    Ok(starters::starter(known))
}

//! `explain`: prints the manual's page for a term or a section of the book, searches for a term,
//! or lists all terms.
//!
//! ```text
//!   explain WORD ──▶ an exit code's table │ the manual's page │ search results │ a suggestion
//!   explain PAGE.md#SECTION ──▶ that part of the book
//! ```

use crate::{
    base::text::wrap::paragraph,
    cli::{Environment, exit, support::embedded},
    teaching::manual::{
        self, book, names_match,
        search::{HelpText, Listing, next_steps, search},
        topics,
    },
};
use clap::CommandFactory as _;
use std::path::Path;

/// Arguments of `explain`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// A protocol, step, check, property, workload, fault, setting, metric, output label, or error
    /// code such as SB0101. Any other term, such as `split brain`, is searched for in the manual,
    /// the book, the commands' help and the shipped scenarios. A page or section of the book, such
    /// as `system/sql.md#errors`, is printed. If omitted, the kinds of topics are listed.
    topic: Vec<String>,
    /// List every topic.
    #[arg(long, conflicts_with = "topic")]
    all: bool,
    /// List every match for the term, even if it has a page of its own.
    #[arg(long, requires = "topic")]
    search: bool,
}

pub(crate) fn explain(environment: &Environment<'_>, arguments: &Arguments) -> exit::Code {
    if arguments.topic.is_empty() {
        environment.print(&format_topics(environment, arguments.all));
        return exit::Code::AsExpected;
    }
    let topic = &*arguments.topic.join(" ");
    let registry = environment.registry;
    if book::is_address(topic) && !arguments.search {
        return match book::read(topic) {
            Ok(text) => {
                environment.print(&text);
                exit::Code::AsExpected
            }
            Err(message) => environment.usage_error(&message),
        };
    }
    let help = || help_texts(&crate::cli::Arguments::command(), "");
    let find = |listing| search(registry, &help(), topic, listing, &is_available);
    let text = match exit_code_page(topic).or_else(|| manual::page(registry, topic)) {
        _ if arguments.search => find(Listing::All),
        // A setting with a product's name is only a small part of what the manual says about it.
        Some(page) if manual::is_product(topic) => {
            Some(format!("{page}\n{}", find(Listing::Best).unwrap_or_default()))
        }
        page => page.or_else(|| find(Listing::Best)),
    };
    let mut text = text.unwrap_or_default();
    // A user's protocol can have the name of a term of the book.
    if registry.is_built_in(topic) {
        text += &next_steps(topic, &is_available);
    }
    if text.is_empty() {
        return environment.usage_error(&format!(
            "{}\n\
             searched the built-in manual, the book, the commands' help and the shipped \
             scenarios\n\
             `splitbrain explain --all` lists all topics",
            manual::no_matches(registry, topic)
        ));
    }
    environment.print(text.trim_start_matches('\n'));
    exit::Code::AsExpected
}

/// Collects the help of the flags and subcommands of `command`, which is invoked as `path`.
fn help_texts(command: &clap::Command, path: &str) -> Vec<HelpText> {
    let flags = command.get_arguments().filter(|flag| !flag.is_hide_set()).filter_map(|flag| {
        let name = format!("--{}", flag.get_long()?);
        let text = format!("{name}: {}.", flag.get_help()?);
        Some(HelpText { command: path.to_owned(), name, text })
    });
    let mut texts: Vec<HelpText> = flags.collect();
    for child in command.get_subcommands().filter(|child| !child.is_hide_set()) {
        let name = child.get_name();
        let path = format!("{path} {name}").trim_start().to_owned();
        texts.extend(child.get_about().map(|about| HelpText {
            command: path.clone(),
            name: name.to_owned(),
            text: format!("{about}."),
        }));
        texts.extend(help_texts(child, &path));
    }
    texts
}

/// Returns whether a shipped file can be run: a local folder may shadow its group.
fn is_available(name: &str) -> bool {
    let path = Path::new(embedded::ROOT).join(name);
    path.exists() || embedded::text(&path).is_some()
}

/// The number of topics of each kind that are listed without `--all`.
const EXAMPLES_MAX: usize = 3;

/// Formats the topics by kind: all of them, or a few examples.
fn format_topics(environment: &Environment<'_>, shows_all: bool) -> String {
    let lines = topics(environment.registry).into_iter().map(|(kind, words)| {
        let shown = if shows_all { words.len() } else { words.len().min(EXAMPLES_MAX) };
        let rest = match words.len() - shown {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        paragraph(&format!("{kind}: {}{rest}", words[..shown].join(", ")), "  ") + "\n"
    });
    let hint = if shows_all { "" } else { "\n`splitbrain explain --all` lists every topic.\n" };
    format!("{USAGE}\n{}{hint}", lines.collect::<String>())
}

/// The text printed above the list of topics.
const USAGE: &str = "\
Usage: splitbrain explain WORD

Explains any term in the output or in a scenario, such as `in doubt`, no_blocking or SB0101.
Other terms, such as `split brain` or redis, are searched for in the manual, book and scenarios.
`splitbrain explain introduction.md` prints a page of the book; its links can be explained too.
Every setting has a page. The other topics, by kind:
";

/// Returns the table of exit codes for topics such as `exit-codes`, `exit 3` or `3`.
fn exit_code_page(topic: &str) -> Option<String> {
    let code = topic.trim_start_matches("exit").trim_start_matches(" code").trim();
    let is_listed =
        exit::TABLE.lines().skip(1).any(|line| line.split_whitespace().next() == Some(code));
    let is_requested = is_listed
        || ["exit", "exit-code", "exit-codes"].iter().any(|name| names_match(name, topic));
    is_requested.then(|| format!("{}\n", exit::TABLE))
}

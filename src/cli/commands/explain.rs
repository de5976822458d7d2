//! `explain`: prints the manual's page for a term, or lists all terms.
//!
//! ```text
//!   explain WORD ──▶ an exit code's table │ the manual's page │ a suggestion
//! ```

use crate::{
    cli::{Environment, exit},
    manual::{self, names_match, topics, wrap},
};

/// Arguments of `explain`.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// A protocol, step, check, property, workload, fault, setting, metric, output label, or error
    /// code such as SB0101. If omitted, all topics are listed.
    topic: Vec<String>,
}

pub(crate) fn explain(environment: &Environment<'_>, arguments: &Arguments) -> exit::Code {
    if arguments.topic.is_empty() {
        environment.print(&format_topics(environment));
        return exit::Code::AsExpected;
    }
    let (topic, registry) = (&*arguments.topic.join(" "), environment.registry);
    let Some(page) = exit_code_page(topic).or_else(|| manual::page(registry, topic)) else {
        return environment.usage_error(&format!(
            "{}\n\
             protocols, steps, properties, faults, settings, codes and the labels on screens have pages\n\
             `splitbrain explain` lists them",
            manual::unknown_topic(registry, topic)
        ));
    };
    environment.print(&page);
    exit::Code::AsExpected
}

/// Formats the list of all topics.
fn format_topics(environment: &Environment<'_>) -> String {
    let lines = topics(environment.registry)
        .into_iter()
        .map(|(kind, words)| wrap(&format!("{kind}: {}", words.join(", ")), "  ") + "\n");
    format!("{USAGE}\n{}", lines.collect::<String>())
}

/// The text printed above the list of topics.
const USAGE: &str = "\
Usage: splitbrain explain WORD

It explains any word on a screen or in a scenario, such as `in doubt`, no_blocking or SB0101.
Settings have pages, too. All other words, by kind:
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

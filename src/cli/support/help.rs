//! The top-level help, which gives examples and lists the commands in groups.
//!
//! Clap has no headings for subcommands. They are therefore hidden from its own list, and written
//! into the help's template. Completions and `explain` use the definition without this change.

use crate::base::text::wrap::paragraph_within;
use std::fmt::Write as _;

/// The headings with their commands, in the order of use.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Write a scenario", &["new", "check", "events", "lsp"]),
    ("Run it", &["run", "play", "study"]),
    ("Find failures", &["race", "sweep", "matrix", "explore", "ablate", "merge", "judge"]),
    ("Explain a failure", &["why", "shrink", "report", "replay", "diff"]),
    ("Learn", &["list", "explain", "exercise"]),
    ("Set up", &["completions"]),
];

/// The commands that a new user tries first, each with its purpose.
const EXAMPLES: [(&str, &str); 3] = [
    ("run two_phase_commit/first_failure", "See a crash block two-phase commit"),
    ("sweep quorum/swarm -n 100", "Test a quorum store under random faults"),
    ("new system shop.ron", "Start a model of your own services"),
];

/// The width of the help, in columns.
const WIDTH: usize = 100;

/// Makes the help of `command`, which is invoked as `program`, list its subcommands by group.
pub(super) fn group_commands(command: clap::Command, program: &str) -> clap::Command {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let visible = command.get_subcommands().filter(|child| !child.is_hide_set());
    let names: Vec<&str> = visible.map(clap::Command::get_name).collect();
    let is_grouped = |name: &&str| GROUPS.iter().any(|(_, members)| members.contains(name));
    let others: Vec<&str> = names.iter().copied().filter(|name| !is_grouped(name)).collect();
    let column = names.iter().map(|name| name.len()).max().unwrap_or_default();
    let indentation = " ".repeat(column + 4);

    let mut template = format!("{{about-with-newline}}\n{header}Examples:{header:#}\n");
    let width = EXAMPLES.iter().map(|(arguments, _)| arguments.len()).max().unwrap_or_default();
    for (arguments, purpose) in EXAMPLES {
        _ = writeln!(template, "  {literal}{program} {arguments:width$}{literal:#}  # {purpose}");
    }
    template += "\n{usage-heading} {usage}\n\n";

    let mut add = |heading: &str, members: &[&str]| {
        _ = writeln!(template, "{header}{heading}:{header:#}");
        for child in members.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = child.get_about().map(ToString::to_string).unwrap_or_default();
            let name = child.get_name();
            let about = paragraph_within(&about, &indentation, WIDTH);
            _ = writeln!(template, "  {literal}{name:column$}{literal:#}  {}", about.trim_start());
        }
        template.push('\n');
    };
    for (heading, members) in GROUPS {
        add(heading, members);
    }
    if !others.is_empty() {
        add("Other commands", &others);
    }
    let usage = format!("{literal}{program}{literal:#} [OPTIONS] <COMMAND>");
    command
        .help_template(template + "{all-args}{after-help}")
        .override_usage(usage)
        .mut_subcommands(|child| child.hide(true))
}

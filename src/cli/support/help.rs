//! The help: examples, the commands of the main uses, and for each command only the flags that act.
//!
//! Clap has no headings for subcommands. They are therefore hidden from its own list, and written
//! into the help's template. Completions and `explain` use the definition without these changes.

use crate::base::text::wrap::paragraph_within;
use std::fmt::Write as _;

/// The headings with their commands, in the order of use. The help only names the other commands.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Write a scenario", &["new", "check"]),
    ("Find failures", &["run", "sweep", "race", "explore"]),
    ("Explain a failure", &["why", "shrink"]),
    ("Learn and experiment", &["play", "exercise", "study"]),
    ("Look up", &["list", "explain"]),
];

/// The flags that every command parses, each with the commands on which it does not act.
const GLOBAL_FLAGS: [(&str, &[&str]); 6] = [
    ("format", &["completions", "explain", "lsp", "new"]),
    ("program", WITHOUT_PROGRAM),
    ("program_timeout", WITHOUT_PROGRAM),
    ("share", WITHOUT_TRACING),
    (
        "handler_timeout",
        &["completions", "exercise", "explain", "judge", "list", "lsp", "merge", "new", "play"],
    ),
    (
        "postgres",
        &["completions", "exercise", "explain", "explore", "judge", "list", "new", "play"],
    ),
];
const WITHOUT_PROGRAM: &[&str] = &["completions", "explain", "judge", "list", "lsp", "new"];
const WITHOUT_TRACING: &[&str] = &[
    "check",
    "completions",
    "exercise",
    "explain",
    "explore",
    "judge",
    "list",
    "lsp",
    "merge",
    "new",
    "race",
];

/// The only subcommand of `exercise` that runs a program.
const GRADE: &str = "grade";

/// The commands that a new user tries first, each with its purpose.
const EXAMPLES: [(&str, &str); 3] = [
    ("run two_phase_commit/first_failure", "See a crash block two-phase commit"),
    ("sweep quorum/swarm -n 100", "Test a quorum store under random faults"),
    ("new system shop.ron", "Start a model of your own services"),
];

/// The width of the help, in columns.
const WIDTH: usize = 100;

/// Hides each global flag from the help of the commands on which it does not act. It is still
/// parsed there, so that the command can say why it takes none.
pub(super) fn hide_idle_flags(mut command: clap::Command) -> clap::Command {
    for (id, idle_commands) in GLOBAL_FLAGS {
        let flag = command.get_arguments().find(|flag| flag.get_id() == id);
        let shown = flag.expect("the flag is global").clone();
        let hidden = shown.clone().hide(true);
        let is_about_program = id.starts_with("program");
        // A subcommand inherits a global flag only if it has none of that name.
        command = command.mut_subcommands(|child| match child.get_name() {
            name if idle_commands.contains(&name) => child.arg(hidden.clone()),
            "exercise" if is_about_program => {
                child.arg(hidden.clone()).mut_subcommand(GRADE, |grade| grade.arg(shown.clone()))
            }
            _ => child.arg(shown.clone()),
        });
        if id != "format" {
            command = command.mut_arg(id, |flag| flag.hide(true));
        }
    }
    command
}

/// Makes the help of `command`, which is invoked as `program`, list its subcommands by group.
pub(super) fn group_commands(command: clap::Command, program: &str) -> clap::Command {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let visible = command.get_subcommands().filter(|child| !child.is_hide_set());
    let names: Vec<&str> = visible.map(clap::Command::get_name).collect();
    let is_grouped = |name: &&str| GROUPS.iter().any(|(_, members)| members.contains(name));
    let others: Vec<&str> = names.iter().copied().filter(|name| !is_grouped(name)).collect();
    let column = names.iter().copied().filter(is_grouped).map(str::len).max().unwrap_or_default();
    let indentation = " ".repeat(column + 4);

    let mut template = format!("{{about-with-newline}}\n{header}Examples:{header:#}\n");
    let width = EXAMPLES.iter().map(|(arguments, _)| arguments.len()).max().unwrap_or_default();
    for (arguments, purpose) in EXAMPLES {
        _ = writeln!(template, "  {literal}{program} {arguments:width$}{literal:#}  # {purpose}");
    }
    template += "\n{usage-heading} {usage}\n\n";

    for (heading, members) in GROUPS {
        _ = writeln!(template, "{header}{heading}:{header:#}");
        for child in members.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = child.get_about().map(ToString::to_string).unwrap_or_default();
            let name = child.get_name();
            let about = paragraph_within(&about, &indentation, WIDTH);
            _ = writeln!(template, "  {literal}{name:column$}{literal:#}  {}", about.trim_start());
        }
        template.push('\n');
    }
    _ = writeln!(
        template,
        "{header}Other commands,{header:#} which `{program} help COMMAND` describes:"
    );
    _ = writeln!(template, "{}\n", paragraph_within(&others.join(", "), "  ", WIDTH));
    let usage = format!("{literal}{program}{literal:#} [OPTIONS] <COMMAND>");
    command
        .help_template(template + "{all-args}{after-help}")
        .override_usage(usage)
        .mut_subcommands(|child| child.hide(true))
}

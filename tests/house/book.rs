//! The book is accurate: every transcript, figure and reference page is regenerated and compared.
//!
//! ```text
//!   ```console blocks ──▶ run in order, in a folder with scenarios/ ──▶ the same bytes
//!   figures/window@1.in_doubt.svg ──▶ the scenario that the page names ──▶ the same bytes
//!   reference/*.md ◀── list, explain, --help ── the registries
//!   SUMMARY.md ◀──▶ every page, every link, every anchor
//! ```
//!
//! `SPLITBRAIN_BLESS=1` regenerates transcripts, figures and reference pages. A crate for
//! transcripts was rejected: what is needed is a command, its output and its exit code, and the
//! folder with the scenarios. Blocks of RON are loaded by `documents.rs`, and `repeats.rs` removes
//! what the sections of a reference page repeat.
//!
//! A transcript is `$ splitbrain …`, what is printed, and `? 1` where the exit code is not 0. A
//! command may end in `| head -12`, `| tail -5` or `| grep ^word`, which are done here and not by a
//! shell. A line that ends in `\` continues on the next one. `lessons.rs` checks the figures in
//! `figures/lessons`.
//!
//! A block of RON whose first line is `// NAME.ron` is saved under that name, and each later `diff`
//! block edits it, or the file in its line `--- PATH`. The transcripts of such a page run in an empty folder.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::repeats;
use splitbrain::scenario::catalogue;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

pub(crate) fn book_source() -> PathBuf {
    root().join("book/src")
}

/// Returns whether `SPLITBRAIN_BLESS` is set, which makes tests overwrite their expected output.
pub(crate) fn is_blessing() -> bool {
    std::env::var_os("SPLITBRAIN_BLESS").is_some()
}

/// Returns the files below `book/src` with this suffix, as relative paths.
pub(crate) fn files(suffix: &str) -> Vec<String> {
    fn collect_files(folder: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() { collect_files(&path, found) } else { found.push(path) }
        }
    }
    let mut found = Vec::new();
    collect_files(&book_source(), &mut found);
    let names = found.iter().map(|path| path.strip_prefix(book_source()).unwrap());
    let mut names: Vec<String> = names.map(|path| path.to_str().unwrap().to_owned()).collect();
    names.retain(|name| name.ends_with(suffix));
    names.sort();
    names
}

pub(crate) fn page(name: &str) -> String {
    fs::read_to_string(book_source().join(name)).unwrap_or_default()
}

pub(crate) fn empty_folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("book").join(name.replace('/', "_"));
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Creates a working directory with copies of the scenarios and samples.
fn folder(name: &str) -> PathBuf {
    fn copy(from: &Path, to: &Path) {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap() {
            let path = entry.unwrap().path();
            let copied = to.join(path.file_name().unwrap());
            if path.is_dir() {
                copy(&path, &copied);
            } else {
                fs::copy(&path, copied).unwrap();
            }
        }
    }
    let folder = empty_folder(name);
    copy(&root().join("scenarios"), &folder.join("scenarios"));
    copy(&root().join("book/samples"), &folder);
    copy(&root().join("book/recipes/postgresql"), &folder.join("postgresql"));
    folder
}

/// Splits a line into arguments as a shell does: at spaces outside of quotes.
pub(crate) fn shell_words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    for c in line.chars() {
        match (c, quote) {
            (c, Some(open)) if c == open => quote = None,
            ('\'' | '"', None) => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (' ', None) => words.extend(word.take()),
            (c, _) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// Runs `splitbrain` in `folder`. Returns stdout followed by stderr, and the exit code if it is not
/// 0.
pub(crate) fn run(folder: &Path, arguments: &[String]) -> (String, Option<i32>) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(folder).args(arguments).env("GITHUB_WORKSPACE", folder);
    for variable in ["NO_COLOR", "CLICOLOR", "CLICOLOR_FORCE", "COLUMNS"] {
        command.env_remove(variable);
    }
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (text(output.stdout) + &text(output.stderr), output.status.code().filter(|code| *code != 0))
}

/// Returns the commands of a `console` block as they are written, with their continuation lines.
pub(crate) fn commands(block: &str) -> Vec<String> {
    let mut found = Vec::<String>::new();
    for line in block.lines() {
        if let Some(unfinished) = found.last_mut().filter(|last| last.ends_with('\\')) {
            unfinished.push('\n');
            unfinished.push_str(line);
        } else if let Some(command) = line.strip_prefix("$ ") {
            found.push(command.to_owned());
        }
    }
    found
}

/// Runs a `splitbrain` command line from the book, emulating a pipe to `head`, `tail` or `grep`.
/// Returns the output, followed by `? CODE` if the command failed.
fn transcript(folder: &Path, line: &str) -> String {
    let line = line.replace("\\\n", "");
    let (command, pipe) = match line.split_once(" | ") {
        Some((command, pipe)) => (command, Some(pipe)),
        None => (line.as_str(), None),
    };
    let mut arguments = shell_words(command);
    assert_eq!(arguments.first().map(String::as_str), Some("splitbrain"), "{line}");
    arguments.remove(0);
    let (printed, code) = run(folder, &arguments);
    // Whether an unoptimized build says that it is slow depends on the load of the machine.
    let is_stable = |line: &&str| !line.starts_with("note: this build is unoptimized");
    let mut lines: Vec<&str> = printed.lines().filter(is_stable).collect();
    let count = |pipe: &str| pipe.split('-').nth(1).unwrap().parse::<usize>().unwrap();
    match pipe {
        Some(pipe) if pipe.starts_with("head -") => lines.truncate(count(pipe)),
        Some(pipe) if pipe.starts_with("tail -") => {
            lines.drain(..lines.len().saturating_sub(count(pipe)));
        }
        Some(pipe) if pipe.starts_with("grep ^") => {
            lines.retain(|line| line.starts_with(&pipe["grep ^".len()..]));
            // A transcript filtered by `grep` must come from a successful command.
            assert!(code.is_none() && !lines.is_empty(), "{line}:\n{printed}");
        }
        Some(pipe) => panic!("{pipe} is not head, tail or grep"),
        None => {}
    }
    let lines: String = lines.iter().flat_map(|line| [line.trim_end(), "\n"]).collect();
    // The exit code belongs to the last command of a pipe, which always succeeds.
    let code = code.filter(|_| pipe.is_none());
    code.map_or(lines.clone(), |code| format!("{lines}? {code}\n"))
}

/// Returns the file name in the first line of a RON code block, if there is one.
fn file_name(block: &str) -> Option<&str> {
    let name = block.lines().next()?.strip_prefix("// ")?;
    let is_file = Path::new(name).extension().is_some_and(|end| end == "ron");
    (is_file && !name.contains([' ', '/'])).then_some(name)
}

/// Applies a diff whose hunks are separated by `@@`. Each hunk must match in exactly one place.
fn patched(mut text: String, diff: &str) -> String {
    for hunk in diff.split("@@\n") {
        let without = |sign: char| -> String {
            let lines = hunk.lines().filter(|line| !line.starts_with(sign));
            lines.flat_map(|line| ["\n", &line[1..]]).collect()
        };
        let (old, new) = (without('+'), without('-'));
        assert_eq!(
            text.matches(&old).count(),
            1,
            "expected exactly one match of\n{old}\nin\n{text}"
        );
        text = text.replace(&old, &new);
    }
    text
}

/// Reruns the commands in a Markdown page's `console` blocks. Returns the page with their current
/// output, and the number of commands.
pub(crate) fn regenerate_transcripts(name: &str, page: &str) -> (String, usize) {
    let has_file = page.split("```ron\n").skip(1).any(|block| file_name(block).is_some());
    let folder = if has_file { empty_folder(name) } else { folder(name) };
    let (mut text, mut count, mut file) = (String::new(), 0, None::<PathBuf>);
    let mut lines = page.split_inclusive('\n');
    while let Some(line) = lines.next() {
        text += line;
        let language = line.strip_prefix("```").map(str::trim_end);
        let Some(language @ ("console" | "ron" | "diff")) = language else { continue };
        let mut block: String = lines.by_ref().take_while(|line| *line != "```\n").collect();
        match (language, file_name(&block), file.clone()) {
            ("ron", Some(name), _) => fs::write(file.insert(folder.join(name)), &block).unwrap(),
            ("diff", _, Some(last)) => {
                let named = block.strip_prefix("--- ").and_then(|rest| rest.split_once('\n'));
                let (file, diff) =
                    named.map_or((last, &*block), |(name, diff)| (folder.join(name), diff));
                fs::write(&file, patched(fs::read_to_string(&file).unwrap(), diff)).unwrap();
            }
            ("console", ..) => {
                let commands = commands(&block);
                count += commands.len();
                block = commands
                    .iter()
                    .map(|command| format!("$ {command}\n{}", transcript(&folder, command)))
                    .collect();
            }
            _ => {}
        }
        text += &format!("{block}```\n");
    }
    (text, count)
}

#[test]
#[ignore = "slow"]
fn every_console_transcript_matches_the_output_of_its_command() {
    let (mut wrong, mut count) = (Vec::new(), 0);
    for name in files(".md").into_iter().filter(|name| !name.starts_with("reference/")) {
        if !page(&name).contains("```console") {
            continue;
        }
        let (now, transcripts) = regenerate_transcripts(&name, &page(&name));
        count += transcripts;
        if is_blessing() {
            fs::write(book_source().join(&name), &now).unwrap();
        }
        let written = page(&name);
        if now != written {
            let differs = now.lines().zip(written.lines()).find(|(now, written)| now != written);
            wrong.push(format!("{name}: {differs:?} (now, written)"));
        }
    }
    assert!(count >= 20, "only {count} transcripts");
    assert!(
        wrong.is_empty(),
        "these are out of date; SPLITBRAIN_BLESS=1 regenerates them:\n{}",
        wrong.join("\n")
    );
}

/// Returns the file name, scenario path, seed and chart name of each figure in the book.
///
/// `figures/two_phase_commit--partition@1.in_doubt.svg` is `in_doubt.svg` of
/// `scenarios/two_phase_commit/partition.ron` with seed 1.
fn figures() -> Vec<(String, String, String, String)> {
    let mut found = Vec::new();
    for name in files(".md") {
        let text = page(&name);
        let mut rest = text.as_str();
        while let Some((_, after)) = rest.split_once("figures/") {
            rest = after;
            let file = after.split(')').next().unwrap();
            if file.starts_with("lessons/") {
                continue;
            }
            let (scenario, picture) = file.split_once('@').unwrap();
            let (seed, kind) = picture.split_once('.').unwrap();
            let scenario = format!("scenarios/{}.ron", scenario.replace("--", "/"));
            found.push((file.to_owned(), scenario, seed.to_owned(), kind.to_owned()));
        }
    }
    found.sort();
    found.dedup();
    found
}

#[test]
#[ignore = "slow"]
fn every_figure_matches_the_chart_generated_from_its_scenario() {
    let folder = folder("figures");
    let figures = figures();
    assert!(figures.len() >= 3, "only {} figures", figures.len());
    for (file, scenario, seed, kind) in &figures {
        let arguments = ["run", scenario, "--seed", seed, "--report", "--out", "drawn"];
        let (printed, _) = run(&folder, &arguments.map(str::to_owned));
        let stem = Path::new(scenario).file_stem().unwrap().to_str().unwrap();
        let drawn = folder.join("drawn").join(stem).join(seed).join(kind);
        let drawn = fs::read_to_string(&drawn).unwrap_or_else(|_| panic!("{drawn:?}: {printed}"));
        let path = book_source().join("figures").join(file);
        if is_blessing() {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, &drawn).unwrap();
        }
        let written = fs::read_to_string(&path).unwrap_or_default();
        assert!(drawn == written, "{file} is out of date; SPLITBRAIN_BLESS=1 regenerates it");
    }
    let shown: BTreeSet<&str> = figures.iter().map(|figure| figure.0.as_str()).collect();
    for file in files(".svg") {
        let file = file.trim_start_matches("figures/");
        assert!(shown.contains(file) || file.starts_with("lessons/"), "{file} is shown on no page");
    }
}

/// The targets of a page's links, except for external ones.
fn links(text: &str) -> Vec<String> {
    let mut inside = false;
    let mut found = Vec::new();
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            inside = !inside;
        }
        if inside {
            continue;
        }
        let targets = line.match_indices("](").map(|(at, _)| &line[at + 2..]);
        let targets = targets.map(|rest| rest.split(')').next().unwrap());
        found.extend(targets.filter(|to| !to.contains("://")).map(str::to_owned));
    }
    found
}

/// The anchors of a page, as mdBook derives them from headings.
fn anchors(text: &str) -> BTreeSet<String> {
    let titles = text.lines().filter(|line| line.starts_with('#'));
    let anchor = |title: &str| {
        let title = title.trim_start_matches('#').trim().to_lowercase();
        let kept = title.chars().filter(|c| c.is_alphanumeric() || "-_ ".contains(*c));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    titles.map(anchor).collect()
}

#[test]
fn every_page_is_in_the_summary_and_no_link_is_broken() {
    let pages: BTreeSet<String> = files(".md").into_iter().collect();
    let listed = links(&page("SUMMARY.md"));
    let distinct: BTreeSet<&String> = listed.iter().collect();
    assert_eq!(distinct.len(), listed.len(), "a page is listed twice");
    for name in pages.iter().filter(|name| *name != "SUMMARY.md") {
        assert!(distinct.contains(name), "{name} is not in SUMMARY.md");
        assert!(page(name).contains("# "), "{name} has no title");
    }
    for name in &pages {
        for link in links(&page(name)) {
            let (target, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let here = Path::new(name).parent().unwrap();
            let path = if target.is_empty() { PathBuf::from(name) } else { here.join(target) };
            let bytes = fs::read(book_source().join(&path));
            let bytes = bytes.unwrap_or_else(|_| panic!("{name}: broken link {link}"));
            let is_there =
                anchor.is_empty() || anchors(&String::from_utf8_lossy(&bytes)).contains(anchor);
            assert!(is_there, "{name}: the target of the link {link} must exist");
        }
    }
}

#[test]
fn the_summary_lists_each_page_under_its_title() {
    let summary = page("SUMMARY.md");
    // The summary abbreviates the titles of exercises and labs.
    let is_course = |name: &str| name.starts_with("course/") || name.starts_with("labs/");
    for name in links(&summary).iter().filter(|name| !is_course(name)) {
        let text = page(name);
        let title = text.lines().find_map(|line| line.strip_prefix("# ")).unwrap();
        assert!(
            summary.contains(&format!("[{title}]({name})")),
            "SUMMARY.md must list {name} under its title {title:?}"
        );
    }
}

const GENERATED_HEADER: &str =
    "<!-- Generated from the registries; SPLITBRAIN_BLESS=1 regenerates it. -->\n\n";

fn output_of(arguments: &[&str]) -> String {
    let arguments: Vec<String> = arguments.iter().map(|&word| word.to_owned()).collect();
    let (printed, code) = run(root(), &arguments);
    assert_eq!(code, None, "{arguments:?}: {printed}");
    printed.lines().flat_map(|line| [line.trim_end(), "\n"]).collect()
}

fn code_block(text: &str) -> String {
    format!("```text\n{}\n```\n\n", text.trim_end())
}

/// Returns the names that `splitbrain list CATEGORY` prints, in order.
fn listed_names(category: &str) -> Vec<String> {
    let lines = output_of(&["list", category]);
    lines
        .lines()
        .filter(|line| !line.starts_with(' '))
        .map(|line| line.split_whitespace().next().unwrap().to_owned())
        .collect()
}

/// The subcommands that a help text describes, and those that it only names.
fn subcommands(help: &str) -> Vec<String> {
    let (_, rest) = help.split_once("Usage:").unwrap();
    let lines = rest.lines().take_while(|line| !["Arguments:", "Options:"].contains(line));
    let (mut names, mut are_only_named) = (Vec::new(), false);
    for line in lines {
        are_only_named |= line.starts_with("Other commands");
        if line.starts_with("  ") && !line.starts_with("   ") {
            let words = line.split([' ', ',']).filter(|word| !word.is_empty());
            names.extend(words.take(if are_only_named { usize::MAX } else { 1 }));
        }
    }
    names.into_iter().filter(|name| *name != "help").map(str::to_owned).collect()
}

/// Whether a line of a help text begins an option's entry.
fn is_option(line: &str) -> bool {
    line.starts_with("  -") || line.starts_with("      --")
}

/// Removes the options listed in `global` from a help text, and any heading that is left empty.
fn without_options(help: &str, global: &str) -> String {
    // A short description follows its flag on the same line.
    let flag = |line: &str| line.trim_start().split("  ").next().map(str::to_owned);
    let (mut kept, mut is_global) = (Vec::<&str>::new(), false);
    for line in help.lines() {
        if is_option(line) {
            is_global = global.lines().any(|known| flag(known) == flag(line));
        } else if !line.is_empty() && !line.starts_with(' ') {
            is_global = false;
        }
        if !is_global {
            kept.push(line);
        }
    }
    let is_empty_heading = |at: usize| {
        let is_heading = kept[at].ends_with(':') && !kept[at].starts_with(' ');
        is_heading && kept.get(at + 1).is_none_or(|next| next.starts_with(char::is_uppercase))
    };
    (0..kept.len()).filter(|at| !is_empty_heading(*at)).flat_map(|at| [kept[at], "\n"]).collect()
}

/// Generates the reference page with the help text of every command.
fn commands_page() -> String {
    fn append_help(page: &mut String, path: &[&str], global: &str) {
        let help = output_of(&[path, &["--help"]].concat());
        let shown = match path {
            [] => help.clone(),
            ["run"] => without_options(&help, &output_of(&["--help"])),
            _ => without_options(&help, global),
        };
        let level = "#".repeat(2 + path.len().saturating_sub(1).min(1));
        let name = [&["splitbrain"], path].concat().join(" ");
        *page += &format!("{level} `{name}`\n\n{}", code_block(&shown));
        for name in subcommands(&help) {
            append_help(page, &[path, &[name.as_str()]].concat(), global);
        }
    }
    let mut page = format!(
        "{GENERATED_HEADER}# Commands\n\nShared options appear once: those of the output in the \
         first section, and those for your own code under `run`.\n\n"
    );
    let run = output_of(&["run", "--help"]);
    let own_code = run.split_once("Your own code:").unwrap().1;
    append_help(&mut page, &[], &(output_of(&["--help"]) + own_code));
    assert_eq!(page.matches("      --color <COLOR>").count(), 1);
    page
}

/// Removes from the explanation of `term` what its heading and the page's introduction say.
fn under_heading(term: &str, explanation: &str) -> String {
    let text = explanation.strip_prefix(&format!("{term}\n\n")).unwrap_or(explanation);
    let text = text.replace(&format!(" (checked by {term})"), "");
    let is_kept = |paragraph: &&str| !paragraph.starts_with("To check only some properties:");
    text.split("\n\n").filter(is_kept).collect::<Vec<_>>().join("\n\n")
}

/// Generates a Markdown page with the output of `splitbrain explain` for each term.
fn explain_page(title: &str, intro: &str, terms: &[String]) -> String {
    let mut page = format!("{GENERATED_HEADER}# {title}\n\n{intro}\n\n");
    for word in terms {
        let explanation = output_of(&["explain", word]);
        if !repeats::is_on_page(&explanation, &page) {
            page += &format!("## {word}\n\n{}", code_block(&under_heading(word, &explanation)));
        }
    }
    page
}

/// Generates the Markdown reference page of all protocols, with one section for each category.
fn protocols_by_group(intro: &str) -> String {
    let mut page = explain_page("Protocols and their steps", intro, &[]);
    for (title, names) in catalogue::grouped(listed_names("protocols"), |name| name) {
        page += &format!("## {title}\n\n");
        for name in names {
            page += &format!("### {name}\n\n{}", code_block(&output_of(&["explain", &name])));
        }
    }
    page
}

/// Returns the terms that `splitbrain explain --all` lists under the heading `kind`.
fn explain_terms(kind: &str) -> Vec<String> {
    let (printed, _) = run(root(), &["explain", "--all"].map(str::to_owned));
    let lines: Vec<&str> = printed.lines().map(str::trim).collect();
    let from = lines.iter().position(|line| line.starts_with(&format!("{kind}: "))).unwrap();
    let rest = lines[from + 1..].iter().take_while(|line| !line.contains(": "));
    let all: String = std::iter::once(&lines[from]).chain(rest).flat_map(|l| [*l, " "]).collect();
    let words = all.split_once(": ").unwrap().1.split(", ");
    words.map(|word| word.trim().to_owned()).collect()
}

#[test]
#[ignore = "slow"]
fn reference_pages_match_the_registries() {
    let checks = {
        let lines = output_of(&["list", "checks"]);
        let rows = lines.lines().filter(|line| !line.starts_with(' '));
        let names = rows.map(|line| line.split(['(', ')']).nth(1).unwrap().to_owned());
        let mut names: Vec<String> = names.collect();
        names.dedup();
        names
    };
    let protocols = "Each protocol's settings, and its required steps with the property that each \
                     step protects. A setting that is `as in` another place has the same meaning \
                     and default; `splitbrain explain NAME` prints a protocol in full.";
    let checks_intro = "A scenario lists checks, and each check evaluates one or more properties. \
                        Each entry defines a property and names the events that exercise it. \
                        `only` [selects some properties](../checkers.md#selecting-properties), as \
                        in `AtomicCommit(only: [\"agreement\"])`.";
    let pages = [
        ("commands.md", commands_page()),
        ("protocols.md", protocols_by_group(protocols)),
        ("checks.md", explain_page("Checks and properties", checks_intro, &checks)),
        (
            "workloads.md",
            explain_page(
                "Workloads",
                "A workload generates the clients' requests.",
                &listed_names("workloads"),
            ),
        ),
        (
            "faults.md",
            explain_page(
                "Faults",
                "The fault actions, the triggers that inject them, and storage terms. Choices such \
                 as `Wipe` and `Lies` are under their fault.",
                &[explain_terms("faults"), explain_terms("words")].concat(),
            ),
        ),
        (
            "words.md",
            explain_page(
                "Glossary",
                "The labels and terms in command output. `splitbrain explain TERM` prints an entry.",
                &explain_terms("screens"),
            ),
        ),
        (
            "metrics.md",
            format!(
                "{GENERATED_HEADER}# Metrics and closed forms\n\nStudies and exercises measure these metrics.\n\n{}\
                 ## Closed forms\n\nFormulas that a study can compare a measurement with.\n\n{}",
                code_block(&output_of(&["list", "metrics"])),
                code_block(&output_of(&["list", "closed-forms"]))
            ),
        ),
        (
            "mistakes.md",
            explain_page(
                "Errors in scenario files",
                "Each error has a code; `splitbrain explain SB0201` explains it.",
                &listed_names("mistakes"),
            ),
        ),
        (
            "exit_codes.md",
            format!(
                "{GENERATED_HEADER}# Exit codes\n\nAll commands use these exit codes.\n\n{}",
                code_block(splitbrain::cli::exit::TABLE)
            ),
        ),
    ];
    let folder = book_source().join("reference");
    for (name, page) in &pages {
        let page = &repeats::state_once(page);
        if is_blessing() {
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(name), page).unwrap();
        }
        let written = fs::read_to_string(folder.join(name)).unwrap_or_default();
        assert!(*page == written, "{name} is out of date; SPLITBRAIN_BLESS=1 regenerates it");
    }
    let is_generated = |name: &&String| page(name).starts_with(GENERATED_HEADER);
    assert_eq!(files(".md").iter().filter(is_generated).count(), pages.len());
}

#[test]
fn arguments_are_split_as_a_shell_does() {
    let line = "splitbrain run a.ron --set 'ablate=[\"X\"]'  --set \"b='c d'\" ''";
    let expected =
        ["splitbrain", "run", "a.ron", "--set", "ablate=[\"X\"]", "--set", "b='c d'", ""];
    assert_eq!(shell_words(line), expected);
}

#[test]
fn a_command_continues_after_a_backslash() {
    let block = "$ splitbrain run a \\\n    --seed 2\nPASS\n$ splitbrain list\n";
    assert_eq!(commands(block), ["splitbrain run a \\\n    --seed 2", "splitbrain list"]);
}

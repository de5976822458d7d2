//! Builds the commands that repeat the experiments of `why`.
//!
//! ```text
//!   splitbrain run late@1 --set faults.pause.do.for=151ms --set expect=Holds  # exits 1
//!                         └─ the change and its evidence ┘ └─ if the file expects a violation
//! ```
//!
//! With that expectation, the exit code says whether the changed scenario has a violation.

use crate::{
    base::{
        playground_module::not_in_playground,
        text::source::{SyntaxKind, SyntaxNode, SyntaxTree},
    },
    scenario::{guard, model::Expect, plan::Plan},
    search::{
        summary::{override_flag, program_flags, shell_quote, shell_quote_path},
        why::{CommandResult, Evidence, FailingRun, Override, Scope, Seeds, sets_of_design},
    },
};

/// The way in which commands name the failing run.
pub(crate) enum Commands<'a> {
    Scenario {
        name: String,
        sets: &'a [Override],
    },
    /// A recorded run with no scenario file. Only `diff` can rerun it with overrides.
    Recording {
        run: &'a str,
        sets: &'a [Override],
    },
}

/// A command line and its exit code.
pub(super) struct Command {
    pub(super) line: String,
    pub(super) exit_code: u8,
}

impl Command {
    /// Returns the line, with a comment if it does not exit 0.
    pub(super) fn annotated(&self) -> String {
        match self.exit_code {
            0 => self.line.clone(),
            code => format!("{}  # exits {code}", self.line),
        }
    }
}

/// Returns the override that makes a scenario expect no violation, unless it does already.
pub(super) fn expecting_no_violation(plan: &Plan) -> Option<Override> {
    (plan.expect != Expect::Holds).then(|| ("expect".to_owned(), "Holds".to_owned()))
}

/// Returns the override that keeps a sweep of a guard's minimal run from running the original instead.
pub(super) fn without_original(plan: &Plan, seeds: Seeds) -> Option<Override> {
    let is_needed = matches!(seeds, Seeds::UpTo(_)) && plan.is_minimal_run() && !plan.is_near();
    is_needed.then(|| (guard::NEAR_SETTING.to_owned(), "false".to_owned()))
}

impl Commands<'_> {
    pub(super) fn repeat(&self, plan: &Plan, changed: &[Override], evidence: &Evidence) -> Command {
        let sets = changed.iter().chain(&evidence.sets);
        let mut sets: Vec<Override> = sets.map(|(path, it)| (path.clone(), one_line(it))).collect();
        sets.extend(without_original(plan, evidence.seeds));
        let result = match self {
            Self::Scenario { .. } => {
                sets.extend(expecting_no_violation(plan));
                evidence.result
            }
            Self::Recording { .. } => CommandResult::Holds,
        };
        Command { line: self.line(evidence.seeds, &sets), exit_code: result as u8 }
    }

    /// Returns the command for evidence from a guard. With a budget, it begins by writing that guard.
    pub(super) fn repeat_in_guard(
        &self,
        (failing, shrink_budget): (&FailingRun<'_>, Option<u32>),
        changed: &[Override],
        evidence: &Evidence,
    ) -> Command {
        not_in_playground();
        let Self::Scenario { name, sets } = self else {
            unreachable!("a recording without its scenario has no baseline, and so no near runs")
        };
        let flag = if evidence.scope == Scope::Near { guard::NEAR_FLAG } else { guard::FLAG };
        let mut own = vec![(flag.to_owned(), String::new())];
        let mut file = name.clone();
        let mut line = String::new();
        if let Some(budget) = shrink_budget {
            let seed = failing.captured.run.seed;
            file = format!("reports/shrunk/{}-{seed}-guard.ron", failing.plan.name);
            line = format!("splitbrain shrink {}", shell_quote_path(&format!("{name}@{seed}")));
            line.extend(sets.iter().map(|set| override_flag("--set", set)));
            line += &format!(
                " --keep {} --budget {budget} --guard -o {}{} >/dev/null && ",
                shell_quote(&failing.target.to_string()),
                shell_quote_path(&file),
                program_flags()
            );
        } else {
            own.extend(
                sets_of_design(sets).into_iter().filter(|(path, _)| !guard::is_in_model(path)),
            );
        }
        let changed = sets_of_design(changed).into_iter().chain(evidence.sets.iter().cloned());
        let changed: Vec<Override> = changed.map(|(path, it)| (path, one_line(&it))).collect();
        line += &Commands::Scenario { name: file, sets: &own }.line(evidence.seeds, &changed);
        Command { line, exit_code: evidence.result as u8 }
    }

    pub(super) fn line(&self, seeds: Seeds, changed: &[Override]) -> String {
        let flags = |flag: &str, sets: &[Override]| -> String {
            sets.iter().map(|set| override_flag(flag, set)).collect()
        };
        match self {
            Self::Scenario { name, sets } => {
                let start = match seeds {
                    Seeds::One(seed) => {
                        format!("run {}", shell_quote_path(&format!("{name}@{seed}")))
                    }
                    Seeds::UpTo(seeds) => format!("sweep {} -n {seeds}", shell_quote_path(name)),
                };
                format!("splitbrain {start}{}{}", flags("--set", sets), flags("--set", changed))
                    + &program_flags()
            }
            Self::Recording { run, sets } => {
                let run = shell_quote_path(run);
                let both = flags("--set", sets);
                format!("splitbrain diff {run} {run}{both}{}", flags("--set-b", changed))
                    + &program_flags()
            }
        }
    }
}

/// Returns an equal value without line breaks and comments.
fn one_line(value: &str) -> String {
    match SyntaxTree::parse(value) {
        Ok(tree) if value.contains('\n') => flatten(value, &tree.root),
        _ => value.to_owned(),
    }
}

fn flatten(text: &str, node: &SyntaxNode) -> String {
    let flat = |node: &SyntaxNode| flatten(text, node);
    let (open, parts, close): (_, Vec<String>, _) = match &node.kind {
        SyntaxKind::Scalar | SyntaxKind::Unit => {
            // A raw string has no escapes, so its line breaks stay.
            let is_plain = node.text(text).starts_with('"');
            return node.text(text).replace('\n', if is_plain { "\\n" } else { "\n" });
        }
        SyntaxKind::Tuple(items) => ('(', items.iter().map(flat).collect(), ')'),
        SyntaxKind::List(items) => ('[', items.iter().map(flat).collect(), ']'),
        SyntaxKind::Fields(fields) => {
            let fields = fields.iter().map(|it| format!("{}: {}", it.name(text), flat(&it.value)));
            ('(', fields.collect(), ')')
        }
        SyntaxKind::Map(entries) => {
            let entries = entries.iter().map(|(key, it)| format!("{}: {}", flat(key), flat(it)));
            ('{', entries.collect(), '}')
        }
    };
    format!("{}{open}{}{close}", node.name(text).unwrap_or_default(), parts.join(", "))
}

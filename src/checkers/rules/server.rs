//! The query rules that a real server runs.
//!
//! ```text
//!   the scenario's text ──queries──▶ the compiler ──▶ the database node ──QueryAnswered──▶ a witness
//! ```
//!
//! The verdict is the server's. The rows that a witness cites come from the row events.

use super::{
    ENTRY, PREFIX,
    query::{QueryRun, Source},
};
use crate::{
    base::{
        symbol::Symbol,
        text::{
            decode::decode,
            source::{SyntaxKind, SyntaxNode},
        },
    },
    checkers::{prelude::*, support::wording::STOPPED_EARLY},
    sql::{Row, Value},
    vocabulary::{
        blueprint::server::RuleText,
        system::{CommitId, QueryAnswered},
    },
};

/// Lists the `Always` and `Finally` rules of a scenario. Their errors are reported when the check is built.
pub(crate) fn queries(text: &str, root: &SyntaxNode) -> Vec<RuleText> {
    let checks = root.field(text, "checks").map_or(&[][..], SyntaxNode::items).iter();
    let maps =
        checks.filter(|check| check.name(text) == Some(ENTRY.name)).flat_map(SyntaxNode::items);
    let entries = maps
        .flat_map(|map| if let SyntaxKind::Map(entries) = &map.kind { &entries[..] } else { &[] });
    let query = |(name, rule): &(SyntaxNode, SyntaxNode)| {
        Some(RuleText {
            property: Symbol::new(&format!("{PREFIX}{}", decode::<String>(text, name.span).ok()?)),
            is_final: rule.name(text) == Some("Finally"),
            sql: decode(text, rule.field(text, "no_rows")?.span).ok()?,
        })
    };
    entries.filter_map(query).collect()
}

impl QueryRun<'_> {
    /// Returns the rows that the server got, each like the first, and the commit after which it did.
    pub(super) fn server_rows(&self) -> Result<(Vec<Row>, Option<&CommitId>), String> {
        let answer = self
            .commits
            .server_answers
            .iter()
            .find(|answer| answer.rule.as_str() == self.rule.property);
        let QueryAnswered { commit, count, values, error, .. } = answer.ok_or(STOPPED_EARLY)?;
        if let Some(error) = error {
            return Err(error.to_string());
        }
        let mut numbers = values.as_slice();
        let row: Row = std::iter::from_fn(|| Value::decode(&mut numbers)).collect();
        Ok((vec![row; *count as usize], commit.as_ref()))
    }

    /// Returns why the row events of a server may be incomplete for a rule that runs on them.
    pub(super) fn server_doubt(&self) -> Option<String> {
        let mut answers = self.commits.server_answers.iter();
        let answer = answers.find(|answer| answer.rule.as_str() == self.rule.property)?;
        let reads_table = self.query.sources.iter().any(|it| matches!(it, Source::Table { .. }));
        answer.error.filter(|_| reads_table).map(|reason| reason.to_string())
    }

    /// Returns the violation that the server has found, or why it could not check the rule.
    pub(super) fn on_server(&self, end: Time) -> Result<Option<Witness>, String> {
        let (rows, commit) = self.server_rows()?;
        if rows.is_empty() {
            return Ok(None);
        }
        let is_included =
            |other: &CommitId| commit.is_none_or(|commit| other.index <= commit.index);
        let relations = self.relations(&is_included);
        // The commit may have changed only tables that the query was not known to read.
        Ok(Some(match self.changes().rfind(|(_, change)| Some(&change.commit) == commit) {
            Some((last, _)) => self.witness_of_commit(&relations, &rows, last),
            None => {
                let mut witness = self.witness_of_end(
                    &relations,
                    &rows,
                    end,
                    &self.commits.surviving_logs(|_| false)?,
                );
                if commit.is_some() {
                    witness.sentence = witness.sentence.replacen("at the end", "after a commit", 1);
                }
                witness
            }
        }))
    }
}

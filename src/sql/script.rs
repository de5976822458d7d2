//! Divides a schema or a dump into statements, as `psql` does.
//!
//! ```text
//!   statement ;     COPY … FROM stdin ; rows \.     \command
//! ```
//!
//! Backslash commands are never run. Owners, grants and comments are skipped, because the roles that
//! they name do not exist here.

use super::{
    Problem,
    lexer::{Lexeme, Lexer},
};
use std::ops::Range;

/// The backslash commands whose omission changes no table.
const HARMLESS_COMMANDS: [&str; 7] =
    ["restrict", "unrestrict", "connect", "c", "set", "echo", "timing"];

pub(super) struct ScriptStatement<'a> {
    /// Without the semicolon.
    pub(super) range: Range<usize>,
    pub(super) lexemes: Vec<Lexeme<'a>>,
    /// The rows of a `COPY … FROM stdin`.
    pub(super) rows: Option<Range<usize>>,
}

impl ScriptStatement<'_> {
    pub(super) fn starts_with(&self, words: &[&str]) -> bool {
        starts_with(&self.lexemes, words)
    }

    fn has_words(&self, words: &[&str]) -> bool {
        (0..self.lexemes.len()).any(|index| starts_with(&self.lexemes[index..], words))
    }

    /// Returns the range of the name in `ALTER DATABASE name SET …`, or the same of a role.
    pub(super) fn owner_of_setting(&self, object: &str) -> Option<Range<usize>> {
        let name = self
            .lexemes
            .get(2)
            .filter(|_| self.starts_with(&["ALTER", object]) && self.has_words(&["SET"]));
        name.map(Lexeme::range)
    }

    /// Returns whether it only concerns roles, comments or other databases.
    fn is_administrative(&self) -> bool {
        const STARTS: [&[&str]; 6] = [
            &["GRANT"],
            &["REVOKE"],
            &["COMMENT", "ON"],
            &["SECURITY", "LABEL"],
            &["ALTER", "DEFAULT", "PRIVILEGES"],
            &["SET", "SESSION", "AUTHORIZATION"],
        ];
        let is_about =
            |object| ["CREATE", "ALTER"].iter().any(|verb| self.starts_with(&[verb, object]));
        let sets_owner = matches!(&self.lexemes[..], [alter, .., before, owner, to, _]
            if alter.is("ALTER") && owner.is("OWNER") && to.is("TO")
                && !before.is_any(&[",", "COLUMN", "RENAME"]));
        STARTS.iter().any(|words| self.starts_with(words))
            || ["ROLE", "USER", "DATABASE"].into_iter().any(is_about)
            || sets_owner
    }
}

pub(super) fn starts_with(lexemes: &[Lexeme<'_>], words: &[&str]) -> bool {
    lexemes.len() >= words.len() && lexemes.iter().zip(words).all(|(lexeme, word)| lexeme.is(word))
}

/// The statements of a script, without the administrative ones.
pub(super) struct Script<'a> {
    text: &'a str,
    lexer: Lexer<'a>,
    pub(super) warnings: Vec<Problem>,
}

impl<'a> Script<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, lexer: Lexer::new(text), warnings: Vec::new() }
    }

    /// Reads up to the next semicolon outside parentheses and `BEGIN ATOMIC`.
    fn read_lexemes(&mut self) -> Vec<Lexeme<'a>> {
        let mut lexemes = Vec::<Lexeme<'a>>::new();
        let mut parentheses = 0_usize;
        let mut blocks = 0_usize;
        while let Some(lexeme) = self.lexer.next() {
            match lexeme.text {
                "\\" => {
                    self.skip_command(lexeme.start);
                    continue;
                }
                ";" if lexemes.is_empty() => continue,
                ";" if parentheses + blocks == 0 => break,
                "(" => parentheses += 1,
                ")" => parentheses = parentheses.saturating_sub(1),
                _ if lexeme.is("ATOMIC") && lexemes.last().is_some_and(|last| last.is("BEGIN")) => {
                    blocks += 1;
                }
                _ if blocks > 0 && lexeme.is("CASE") => blocks += 1,
                _ if blocks > 0 && lexeme.is("END") => blocks -= 1,
                _ => {}
            }
            lexemes.push(lexeme);
        }
        lexemes
    }

    fn skip_command(&mut self, start: usize) {
        self.lexer.skip_line();
        let line = &self.text[start + 1..self.lexer.offset];
        let name = line.split(char::is_whitespace).next().unwrap_or_default();
        if !HARMLESS_COMMANDS.contains(&name) {
            let message = format!("the psql command `\\{name}` is skipped");
            let help = "remove it; list a file that it includes under `schema_files`";
            self.warnings.push(Problem::new(start..start + 1 + name.len(), message, help));
        }
    }

    /// Reads the lines after the current one, up to the line `\.`.
    fn read_rows(&mut self) -> Range<usize> {
        self.lexer.skip_line();
        let start = self.lexer.offset;
        loop {
            let line_start = self.lexer.offset;
            self.lexer.skip_line();
            let line = &self.text[line_start..self.lexer.offset];
            if line.is_empty() || line.trim() == "\\." {
                return start..line_start;
            }
        }
    }
}

impl<'a> Iterator for Script<'a> {
    type Item = ScriptStatement<'a>;

    fn next(&mut self) -> Option<ScriptStatement<'a>> {
        loop {
            let lexemes = self.read_lexemes();
            let range = lexemes.first()?.start..lexemes.last()?.range().end;
            let mut statement = ScriptStatement { range, lexemes, rows: None };
            if statement.starts_with(&["COPY"]) && statement.has_words(&["FROM", "STDIN"]) {
                statement.rows = Some(self.read_rows());
            }
            let role =
                ["ROLE", "USER"].into_iter().find_map(|object| statement.owner_of_setting(object));
            let is_own_role = role.is_some()
                && statement.lexemes[2].is_any(&["CURRENT_USER", "CURRENT_ROLE", "SESSION_USER"]);
            if !statement.is_administrative()
                || is_own_role
                || statement.owner_of_setting("DATABASE").is_some()
            {
                return Some(statement);
            }
            let help = "if the scenario's sessions need it, write ALTER ROLE CURRENT_USER SET …";
            self.warnings.extend(
                role.map(|name| Problem::new(name, "the setting of this role is skipped", help)),
            );
        }
    }
}

/// Returns the lexemes of each statement of a query.
pub(super) fn statements(text: &str) -> impl Iterator<Item = Vec<Lexeme<'_>>> {
    let mut script = Script::new(text);
    std::iter::from_fn(move || Some(script.read_lexemes()).filter(|lexemes| !lexemes.is_empty()))
}

/// Returns whether a script stores rows with `COPY` or `INSERT`.
pub(crate) fn has_rows(text: &str) -> bool {
    Script::new(text)
        .any(|it| it.starts_with(&["INSERT"]) || it.rows.is_some_and(|rows| !rows.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dump_is_divided_into_statements_and_rows() {
        let text = "\\restrict key\nCREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE 1 WHEN 1 THEN 2 END; END;
            ALTER TABLE t OWNER TO admin; GRANT ALL ON t TO admin; ALTER TABLE t RENAME owner TO holder;
            COPY t FROM stdin;\n1\tit's\n\\.\n\\! touch file\nSELECT 1";
        let mut script = Script::new(text);
        let statements: Vec<_> = script.by_ref().collect();
        let words: Vec<_> = statements.iter().map(|statement| statement.lexemes[0].text).collect();
        assert_eq!(words, ["CREATE", "ALTER", "COPY", "SELECT"]);
        assert_eq!(statements[2].rows.clone().map(|rows| &text[rows]), Some("1\tit's\n"));
        let warned: Vec<_> =
            script.warnings.iter().map(|problem| &text[problem.range.clone()]).collect();
        assert_eq!(warned, ["\\!"]);
    }
}

//! The JSON of the Language Server Protocol, version 3.17.
//!
//! ```text
//!   Diagnostic ──▶ range · code · message with its help      Doc ──▶ Markdown or plain text
//!   Completion ──▶ a text edit, as a snippet if the client supports it      Fix ──▶ a quick fix
//! ```
//!
//! Names from the user's file are escaped, so they cannot become links, images or snippet variables.

use super::document::Document;
use crate::{
    base::text::{
        diagnostic::{Diagnostic, Label, Severity},
        source::Span,
        suggestion::{Edit, Fix},
    },
    teaching::editor::{Completion, CompletionKind, Completions, Doc, Finding},
};
use serde_json::{Value, json};

/// Returns the result of `initialize`.
pub(super) fn capabilities() -> Value {
    json!({
        "capabilities": {
            "positionEncoding": "utf-16",
            // 1 asks for the whole text.
            "textDocumentSync": { "openClose": true, "change": 1, "save": true },
            "completionProvider": { "triggerCharacters": ["\"", "(", "$", "."] },
            "hoverProvider": true,
            "codeActionProvider": { "codeActionKinds": ["quickfix"] },
        },
        "serverInfo": { "name": "splitbrain", "version": env!("CARGO_PKG_VERSION") },
    })
}

pub(super) fn diagnostic(uri: &str, document: &Document, diagnostic: &Diagnostic) -> Value {
    let help: String = diagnostic.help.iter().map(|line| format!("\nhelp: {line}")).collect();
    let related = |Label { span, text }: &Label| json!({ "location": { "uri": uri, "range": document.range(*span) }, "message": text });
    json!({
        "range": document.range(diagnostic.span),
        "severity": if diagnostic.severity == Severity::Error { 1 } else { 2 },
        "code": diagnostic.code.as_str(),
        "source": "splitbrain",
        "message": format!("{}{help}", diagnostic.message),
        "relatedInformation": diagnostic.secondary.iter().map(related).collect::<Value>(),
    })
}

/// Returns a code action for each fix of a finding.
pub(super) fn quick_fixes(uri: &str, document: &Document, finding: &Finding) -> Vec<Value> {
    let edit =
        |Edit { span, text }: &Edit| json!({ "range": document.range(*span), "newText": text });
    let action = |Fix { label, edits }: &Fix| {
        json!({
            "title": label,
            "kind": "quickfix",
            "diagnostics": [diagnostic(uri, document, &finding.diagnostic)],
            "edit": { "changes": { uri: edits.iter().map(edit).collect::<Value>() } },
        })
    };
    finding.fixes.iter().map(action).collect()
}

/// The optional features that the editor supports.
#[derive(Default)]
pub(super) struct Client {
    snippets: bool,
    markdown_in_completions: bool,
    markdown_in_hovers: bool,
}

impl Client {
    pub(super) fn new(capabilities: &Value) -> Self {
        let features = &capabilities["textDocument"];
        let item = &features["completion"]["completionItem"];
        let has_markdown = |formats: &Value| {
            formats.as_array().is_some_and(|all| all.contains(&json!("markdown")))
        };
        Self {
            snippets: item["snippetSupport"] == true,
            markdown_in_completions: has_markdown(&item["documentationFormat"]),
            markdown_in_hovers: has_markdown(&features["hover"]["contentFormat"]),
        }
    }

    pub(super) fn completions(&self, document: &Document, found: &Completions) -> Value {
        let range = document.range(found.span);
        let item = |(index, completion): (usize, &Completion)| {
            let Completion { label, kind, insertion: (before, after), doc } = completion;
            let is_snippet = self.snippets && !after.is_empty();
            let text = match after.is_empty() {
                true => before.clone(),
                false if is_snippet => {
                    format!("{}$0{}", escape(before, "\\$}"), escape(after, "\\$}"))
                }
                false => label.clone(),
            };
            json!({
                "label": label,
                // Property, EnumMember and Reference.
                "kind": match kind {
                    CompletionKind::Setting => 10,
                    CompletionKind::Value => 20,
                    CompletionKind::Name => 18,
                },
                "detail": doc.title,
                "documentation": markup(None, doc, self.markdown_in_completions),
                "sortText": format!("{index:05}"),
                "insertTextFormat": if is_snippet { 2 } else { 1 },
                "textEdit": { "range": range, "newText": text },
            })
        };
        found.items.iter().enumerate().map(item).collect()
    }

    pub(super) fn hover(&self, document: &Document, span: Span, doc: &Doc) -> Value {
        let contents = markup(Some(&doc.title), doc, self.markdown_in_hovers);
        json!({ "range": document.range(span), "contents": contents })
    }
}

fn markup(title: Option<&str>, doc: &Doc, is_markdown: bool) -> Value {
    let title = title.map(|title| match is_markdown {
        true => format!("```text\n{}\n```", title.replace(['\n', '`'], " ")),
        false => title.to_owned(),
    });
    let paragraphs =
        doc.paragraphs.iter().map(|it| if is_markdown { markdown(it) } else { it.clone() });
    let value = title.into_iter().chain(paragraphs).collect::<Vec<_>>().join("\n\n");
    json!({ "kind": if is_markdown { "markdown" } else { "plaintext" }, "value": value })
}

/// Escapes a paragraph, except for the code between its backticks.
fn markdown(paragraph: &str) -> String {
    let last = paragraph.matches('`').count();
    let part = |(index, part): (usize, &str)| match index % 2 == 1 && index < last {
        true if part.is_empty() => String::new(),
        true => format!("`{part}`"),
        false => escape(part, "\\[<*"),
    };
    paragraph.split('`').enumerate().map(part).collect()
}

fn escape(text: &str, special: &str) -> String {
    text.chars()
        .flat_map(|it| special.contains(it).then_some('\\').into_iter().chain([it]))
        .collect()
}

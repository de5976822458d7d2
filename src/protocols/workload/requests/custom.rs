//! Parsing of protocol-specific requests in a scenario's request list.
//!
//! ```text
//!   (at: "1ms", ask: Buy(seat: 3)) ──extract──▶ CustomRequest ──resolve(types)──▶ Operation
//! ```
//!
//! A workload is parsed before its protocol is known, and serde would reject an unknown operation
//! name. Custom requests are therefore replaced by a placeholder, padded to preserve source
//! positions, and parsed once the protocol has supplied their schemas.
//!
//! Limits: a custom request without fields needs parentheses, as in `Rest()`.

use crate::{
    base::{
        table::Table,
        text::source::{Span, SyntaxNode, SyntaxTree},
    },
    engine::{
        api::declarations::CallSignature,
        events::{
            custom::{CustomTypeInfo, CustomValue},
            format::parse_custom,
            request_kinds::RequestKind,
        },
    },
    protocols::workload::prelude::*,
    vocabulary::{calls::Call, orders::OrderRequest},
};

/// The built-in operation that temporarily replaces a custom request in the text.
const PLACEHOLDER: &str = "Audit";

/// A protocol-specific request: its source text and, once resolved, its value.
#[derive(Clone, Debug)]
pub(super) struct CustomRequest {
    /// The source text, which starts at byte `offset` of the scenario.
    text: String,
    offset: usize,
    /// Set once the request is resolved.
    kind: Option<RequestKind>,
    /// An order has none, because its operation holds all its fields.
    value: Option<CustomValue>,
}

/// Replaces the custom requests in `text` with placeholders. Returns the new text and the requests
/// by list index.
pub(super) fn extract(text: &str, named: &NamedValue<'_>) -> (String, Table<usize, CustomRequest>) {
    let mut rest = text.to_owned();
    let mut requests = Table::new();
    let Ok(SyntaxTree { root }) = SyntaxTree::parse_part(text, named.arguments) else {
        return (rest, requests);
    };
    let lines = root.items().first().map_or(&[][..], |list| list.items());
    for (index, line) in lines.iter().enumerate() {
        let Some(ask) = line.field(text, "ask") else { continue };
        let is_custom = ask.name(text).is_some_and(|name| !RequestKind::is_shared(name));
        if is_custom && ask.text(text).len() >= PLACEHOLDER.len() {
            let source = ask.text(text).to_owned();
            let padded = format!("{PLACEHOLDER:<width$}", width = source.len());
            rest.replace_range(ask.span.start..ask.span.end, &padded);
            requests.insert(
                index,
                CustomRequest { text: source, offset: ask.span.start, kind: None, value: None },
            );
        }
    }
    (rest, requests)
}

impl CustomRequest {
    /// Creates a request from text that is not part of a file.
    pub(super) fn from_text(text: &str) -> Self {
        Self { text: text.to_owned(), offset: 0, kind: None, value: None }
    }

    /// Parses the request against the protocol's custom types.
    pub(super) fn resolve(
        &mut self,
        types: &[&'static CustomTypeInfo],
    ) -> Result<Operation, Box<Diagnostic>> {
        let SyntaxTree { root } =
            SyntaxTree::parse(&self.text).map_err(|error| Box::new(self.relocate(error)))?;
        let name = root.name(&self.text).unwrap_or_default();
        let Some(info) = types.iter().find(|info| info.name == name) else {
            if let Some(kind) = OrderRequest::kind_named(name) {
                return self.resolve_order(kind, &root);
            }
            let span = root.name.unwrap_or(root.span);
            let error = Diagnostic::error(
                Code::UnknownVariant,
                span,
                format!("the protocol has no request `{name}`"),
            );
            let known = RequestKind::SHARED.iter().map(|kind| kind.name());
            let known = known.chain(types.iter().map(|info| info.name));
            return Err(Box::new(
                self.relocate(error.label("not a request").suggest(name, "requests", known)),
            ));
        };
        let custom =
            parse_custom(info, &self.text, &root).map_err(
                |(node, reason): (SyntaxNode, String)| {
                    Box::new(self.relocate(
                        Diagnostic::error(Code::WrongType, node.span, reason).label("here"),
                    ))
                },
            )?;
        let operation = custom.operation();
        self.kind = Some(RequestKind::Word(info));
        self.value = Some(custom);
        Ok(operation)
    }

    fn resolve_order(
        &mut self,
        kind: RequestKind,
        root: &SyntaxNode,
    ) -> Result<Operation, Box<Diagnostic>> {
        let order = OrderRequest::parse(kind, &self.text, root).map_err(|example| {
            let message = format!("`{}` has a missing, unknown or invalid field", kind.name());
            let error = Diagnostic::error(Code::WrongType, root.span, message).label("here");
            Box::new(self.relocate(error.help(format!("for example, write `{example}`"))))
        })?;
        self.kind = Some(kind);
        Ok(order.into())
    }

    /// Shifts a diagnostic's span from the request's text to the scenario's.
    fn relocate(&self, mut error: Diagnostic) -> Diagnostic {
        let Span { start, end } = error.span;
        error.span = Span { start: start + self.offset, end: end + self.offset };
        error
    }

    pub(super) const fn kind(&self) -> Option<RequestKind> {
        self.kind
    }

    /// Returns the operation and field names, if this is a resolved `Call`.
    pub(super) fn call(&self) -> Option<CallSignature> {
        let Call { to, fields } = self.value.as_ref()?.decode()?;
        let span = Span { start: self.offset, end: self.offset + self.text.len() };
        let values = fields.iter().collect();
        Some(CallSignature {
            to,
            fields: fields.iter().map(|(name, _)| name).collect(),
            values,
            span,
        })
    }

    pub(super) fn value(&self) -> Option<CustomValue> {
        self.value.clone()
    }
}

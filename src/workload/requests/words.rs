//! Requests in words of the protocol, as a scenario lists them.
//!
//! ```text
//!   (at: "1ms", ask: Buy(seat: 3)) ──set aside──▶ Spelled ──learn(words of the protocol)──▶ numbers
//! ```
//!
//! A workload is read before its protocol is known, and serde would refuse a name that no operation
//! has. So words are taken out of the text, where blanks keep every position, and are read when the
//! protocol has said what they are made of.
//!
//! Limits: a word without fields is written with parentheses, `Rest()`.

use crate::{
    base::table::Table,
    base::text::{
        decode::Named,
        diagnostic::{Code, Diagnostic},
        source::{Node, Span, Tree},
    },
    engine::{
        operations::Operation,
        requests::RequestKind,
        spelling::read,
        words::{Said, WordInfo},
    },
};

/// What stands in the text instead.
const INSTEAD: &str = "Audit";

/// A request in a word.
#[derive(Clone, Debug)]
pub(super) struct Spelled {
    /// As it was written, and where.
    text: String,
    at: usize,
    meant: Option<(&'static WordInfo, Said)>,
}

/// Takes the words out of a list of requests, by their place in it.
pub(super) fn set_aside(text: &str, named: &Named<'_>) -> (String, Table<usize, Spelled>) {
    let (mut rest, mut spelled) = (text.to_owned(), Table::new());
    let Ok(Tree { root }) = Tree::parse_part(text, named.arguments) else {
        return (rest, spelled);
    };
    let lines = root.items().first().map_or(&[][..], |list| list.items());
    for (place, line) in lines.iter().enumerate() {
        let Some(ask) = line.field(text, "ask") else { continue };
        let is_word = ask.name(text).is_some_and(|name| !RequestKind::is_shared(name));
        if is_word && ask.text(text).len() >= INSTEAD.len() {
            let word = ask.text(text).to_owned();
            let blanks = format!("{INSTEAD:<width$}", width = word.len());
            rest.replace_range(ask.span.start..ask.span.end, &blanks);
            spelled.insert(place, Spelled { text: word, at: ask.span.start, meant: None });
        }
    }
    (rest, spelled)
}

impl Spelled {
    /// A word that stands in no file.
    pub(super) fn of(text: &str) -> Self {
        Self { text: text.to_owned(), at: 0, meant: None }
    }

    /// Reads it, now that the words are known.
    pub(super) fn learn(
        &mut self,
        words: &[&'static WordInfo],
    ) -> Result<Operation, Box<Diagnostic>> {
        let Tree { root } =
            Tree::parse(&self.text).map_err(|wrong| Box::new(self.placed(wrong)))?;
        let name = root.name(&self.text).unwrap_or_default();
        let Some(info) = words.iter().find(|info| info.name == name) else {
            let span = root.name.unwrap_or(root.span);
            let wrong = Diagnostic::error(
                Code::UnknownVariant,
                span,
                format!("the protocol knows no request `{name}`"),
            );
            let known = RequestKind::SHARED.iter().map(|kind| kind.name());
            let known = known.chain(words.iter().map(|info| info.name));
            return Err(Box::new(
                self.placed(wrong.label("not a request").suggest(name, "requests", known)),
            ));
        };
        let said = read(info, &self.text, &root).map_err(|(node, reason): (Node, String)| {
            Box::new(
                self.placed(Diagnostic::error(Code::WrongType, node.span, reason).label("here")),
            )
        })?;
        let operation = said.operation();
        self.meant = Some((*info, said));
        Ok(operation)
    }

    /// A mistake in the word, as one of the whole text.
    fn placed(&self, mut wrong: Diagnostic) -> Diagnostic {
        let Span { start, end } = wrong.span;
        wrong.span = Span { start: start + self.at, end: end + self.at };
        wrong
    }

    pub(super) fn kind(&self) -> Option<RequestKind> {
        self.meant.as_ref().map(|(info, _)| RequestKind::Word(info))
    }

    pub(super) fn said(&self) -> Option<Said> {
        self.meant.as_ref().map(|(_, said)| said.clone())
    }
}

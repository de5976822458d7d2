//! Escapes text for XML and HTML.
//!
//! Control characters are left to the caller, which replaces, drops or keeps them.

/// The place of a text in a document, which decides the quotes that are escaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum XmlPlace {
    /// Between tags.
    Content,
    /// An attribute in double quotes.
    Attribute,
    /// Also an attribute in single quotes.
    Anywhere,
}

/// Replaces the characters that have a meaning at `place` with references.
pub(crate) fn escape_xml(text: &str, place: XmlPlace) -> String {
    let mut escaped = String::with_capacity(text.len());
    for symbol in text.chars() {
        match symbol {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' if place != XmlPlace::Content => escaped.push_str("&quot;"),
            '\'' if place == XmlPlace::Anywhere => escaped.push_str("&#39;"),
            plain => escaped.push(plain),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_are_escaped_only_where_they_could_end_the_text() {
        assert_eq!(escape_xml("<&>\"'", XmlPlace::Content), "&lt;&amp;&gt;\"'");
        assert_eq!(escape_xml("\"'", XmlPlace::Attribute), "&quot;'");
        assert_eq!(escape_xml("\"'", XmlPlace::Anywhere), "&quot;&#39;");
    }
}

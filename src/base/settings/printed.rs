//! Converts the `Debug` output of settings to scenario syntax.
//!
//! ```text
//!   Settings { tables: {"a": Table { key: "{k}" }} }  ──▶  Settings( tables: {"a": Table( key: "{k}" )} )
//! ```

pub(super) fn to_ron(debug: &str) -> String {
    let mut ron = String::new();
    let mut closers = Vec::new();
    let mut rest = debug;
    while let Some(at) = rest.find(['"', '{', '}']) {
        ron += &rest[..at];
        rest = &rest[at..];
        let length = string_length(rest).unwrap_or(1);
        match &rest[..length] {
            "{" if starts_map(rest[1..].trim_start()) => {
                ron.push('{');
                closers.push('}');
            }
            "{" => {
                ron.truncate(ron.strip_suffix(' ').unwrap_or(&ron).len());
                ron.push('(');
                closers.push(')');
            }
            "}" => ron.push(closers.pop().unwrap_or(')')),
            string => ron += string,
        }
        rest = &rest[length..];
    }
    ron + rest
}

/// Returns whether the text after an opening brace is an empty map or has a string as its first key.
fn starts_map(text: &str) -> bool {
    text.starts_with('}') || string_length(text).is_some_and(|end| text[end..].starts_with(':'))
}

/// Returns the length of the string literal at the start of the text, with its quotes.
fn string_length(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    let end = text.strip_prefix('"')?.find(|letter| {
        let is_end = letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_end
    })?;
    Some(end + 2)
}

#[cfg(test)]
mod tests {
    #[test]
    fn conversion_to_ron_replaces_struct_braces_but_not_those_of_maps_or_strings() {
        let debug = r#"S { a: {"x": T { b: "\" {k}" }}, c: {}, d: {1, 2} }"#;
        assert_eq!(super::to_ron(debug), r#"S( a: {"x": T( b: "\" {k}" )}, c: {}, d:(1, 2) )"#);
    }
}

//! Gives an SVG document the colours and fonts of the reports.
//!
//! ```text
//!   page.css (variables) ─┬─▶ the rules with light values
//!   rules with var(--ink) ┴─▶ @media (prefers-color-scheme: dark) { the rules with dark values }
//! ```
//!
//! The variables are replaced by their values, because slide programs and SVG converters do not
//! support them. A style sheet has one rule per line.

use crate::base::assets::REPORT;

const LIGHT: &str = ":root {";
const DARK: &str = ":root[data-theme=\"dark\"] {";

/// Replaces the variables that one rule of `page.css` defines.
fn substitute(sheet: &str, selector: &str) -> String {
    let page = REPORT.get("page.css").expect("the style sheet is among the assets");
    let (_, rest) = page.split_once(selector).expect("page.css defines both themes");
    let declarations = rest.split('}').next().unwrap_or(rest).split(';');
    let variables = declarations.filter_map(|declaration| declaration.trim().split_once(": "));
    variables.fold(sheet.to_owned(), |sheet, (name, value)| {
        sheet.replace(&format!("var({name})"), value)
    })
}

/// Returns a style sheet that needs no page around it.
pub(super) fn standalone(sheet: &str) -> String {
    let light = substitute(sheet, LIGHT);
    let dark = substitute(&substitute(sheet, DARK), LIGHT);
    let changed = dark.lines().zip(light.lines()).filter(|(dark, light)| dark != light);
    let changed: String = changed.map(|(rule, _)| format!("{rule}\n")).collect();
    debug_assert!(!light.contains("var("), "page.css defines every variable of {light}");
    format!("\n{}\n@media (prefers-color-scheme:dark){{\n{changed}}}\n", light.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rules_with_a_colour_are_repeated_for_dark_mode() {
        let sheet = standalone("a{fill:var(--ground)}\nb{font:9px var(--mono)}");
        let (light, dark) = sheet.split_once("@media").expect("there is a dark mode");
        assert!(light.contains("a{fill:#ffffff}") && light.contains("monospace"), "{light}");
        assert!(dark.contains("a{fill:#14171a}") && !dark.contains("b{"), "{dark}");
    }
}

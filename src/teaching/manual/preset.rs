//! Formats a preset: its values, their sources, and the behaviour that is not modelled.
//!
//! ```text
//!   broker.in_flight_max: 5        the setting, as a scenario would write it
//!       max.in.flight… = 5         the value in the real system's documentation
//!       Apache Kafka 4, …          the source
//! ```
//!
//! The model's omissions appear on the same page as the values, because readers need them to tell
//! whether a result applies to the real system.

use super::names_match;
use crate::{
    base::text::{sanitize::sanitize, wrap::paragraph},
    scenario::presets::{self, Preset, PresetValue, components::Omission},
};

/// Returns the `explain` text of the preset called `topic`.
pub(super) fn page(topic: &str) -> Option<String> {
    let preset = presets::all().find(|preset| names_match(preset.name, topic))?;
    let Preset { name, system, protocols, values, left_out } = preset;
    let mut page = format!("{name} (a preset for {})\n\n", protocols.join(", "));
    page += &paragraph(system, "");
    page += "\n\nIt sets these values, unless the scenario overrides them:\n";
    for PresetValue { setting, value, says: documented, source } in
        values.iter().chain(preset.network_order())
    {
        let documented = paragraph(documented, "      ");
        let source = paragraph(source, "      ");
        page += &format!("  {setting}: {value}\n{documented}\n{source}\n");
    }
    page += &format!("\nNot modelled:\n{}\n", paragraph(left_out, "  "));
    page += &format!("\nTry it:\n  protocol: {}(preset: \"{name}\")\n", protocols[0]);
    page += &format!("  splitbrain run scenarios/presets/{name}.ron\n");
    Some(page)
}

/// Formats the footer of a run that uses a preset: the real system and the model's omissions.
pub(crate) fn footer(preset: &Preset) -> String {
    let Preset { name, system, left_out, .. } = preset;
    let left_out = paragraph(left_out, "          ");
    let sources = format!("run `splitbrain explain {name}` to see where its values are documented");
    format!("preset    {system}\nleft out  {}\nsources   {sources}\n", left_out.trim_start())
}

/// Formats the footer of a run of a `System`: what its components leave out.
pub(crate) fn omissions_footer<'a>(omissions: impl Iterator<Item = &'a Omission>) -> String {
    let line = |(nth, omission): (usize, &Omission)| {
        let label = if nth == 0 { "left out" } else { "" };
        format!("{label:10}{}\n", sanitize(&omission.to_string()))
    };
    omissions.enumerate().map(line).collect()
}

/// Formats the list of presets at the end of a protocol's `explain` page.
pub(super) fn protocol_presets(protocol: &str) -> String {
    let applicable = presets::all().filter(|preset| preset.protocols.contains(&protocol));
    let names: Vec<&str> = applicable.map(|preset| preset.name).collect();
    if names.is_empty() {
        return String::new();
    }
    let how = format!("{protocol}(preset: \"{}\")", names[0]);
    format!(
        "\nPresets with the defaults of real systems, used like {how}:\n{}\n",
        paragraph(&names.join(", "), "  ")
    )
}

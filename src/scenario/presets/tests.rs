//! Tests that presets expand to valid protocol settings.
//!
//! ```text
//!   preset: "kafka_3"  =  its values, written out       the file overrides · errors keep their spans
//! ```
//!
//! The behaviour of scenarios that use presets is covered by the scenario tests.

use super::*;
use crate::scenario::{load::load, registry::Registry};

fn scenario(protocol: &str) -> String {
    let parts = [
        "Scenario(title: \"t\", network: (latency: Fixed(\"1ms\")), run: (for: \"1s\"),",
        "workload: Appends(clients: 1, rate: \"10/s\", keys: 1), checks: [Publication],",
        &format!("protocol: {protocol})"),
    ];
    parts.join("\n")
}

/// Loads a scenario with `protocol`, and returns its effective settings as text, or the errors.
fn settings(protocol: &str) -> Result<String, Vec<Diagnostic>> {
    let loaded = load(&Registry::built_in(), "t", &EditedText::new(scenario(protocol)));
    loaded.map(|plan| plan.configured.settings()).map_err(|errors| errors.mistakes)
}

#[test]
fn a_preset_equals_its_values_written_out() {
    let registry = Registry::built_in();
    for preset in all() {
        for name in preset.protocols {
            let protocol = registry.protocols().find(|protocol| protocol.name() == *name);
            let protocol = protocol
                .unwrap_or_else(|| panic!("preset {}: protocol {name} must exist", preset.name));
            let text = |arguments: &str| format!("(protocol: {name}({arguments}))");
            let read = |text: &str| {
                let root = SyntaxTree::parse(text).expect("the text is valid RON").root;
                let node = root.field(text, "protocol").expect("the scenario has a protocol");
                let named = decode_named(text, node).expect("the protocol has a name");
                configure(protocol, text, node, &named)
            };
            let filled = read(&text(&format!("preset: \"{}\"", preset.name)));
            let filled = filled.unwrap_or_else(|errors| panic!("{}: {errors:?}", preset.name));
            assert_eq!(filled.bad_settings(), [], "{}", preset.name);
            let mut written = EditedText::new(text(""));
            for PresetValue { setting, value, .. } in preset.values {
                written.set(&format!("protocol.{setting}"), value, "").expect("the path exists");
            }
            let written = read(&written.text).expect("all values are valid");
            assert_eq!(filled.settings(), written.settings(), "{}", preset.name);
        }
    }
}

#[test]
fn every_value_names_a_setting_that_its_protocol_describes() {
    let registry = Registry::built_in();
    for preset in all() {
        for protocol in registry.protocols().filter(|p| preset.protocols.contains(&p.name())) {
            for PresetValue { setting, .. } in preset.values {
                let mut form = protocol.settings();
                for section in setting.split('.') {
                    let Some(SettingsSchema::Fields(fields)) = form else {
                        panic!("{setting} must be a valid path")
                    };
                    form = fields
                        .iter()
                        .find(|field| field.name == section)
                        .map(|field| (field.form)());
                }
                assert!(
                    form.is_some(),
                    "{}: {} must have the setting {setting}",
                    preset.name,
                    protocol.name()
                );
            }
        }
    }
}

/// A protocol's defaults for an omitted section can differ from those for a partly written one.
/// Setting an unrelated field must not change a preset's effect.
#[test]
fn a_partly_written_section_keeps_the_preset_values() {
    let registry = Registry::built_in();
    let mut compared = 0;
    for preset in all() {
        for protocol in registry.protocols().filter(|p| preset.protocols.contains(&p.name())) {
            let defaults = protocol.default_settings();
            let default_tree = SyntaxTree::parse(&defaults).expect("the text is valid RON");
            let read = |more: &str| {
                let name = protocol.name();
                let text = format!("(protocol: {name}(preset: \"{}\"{more}))", preset.name);
                let root = SyntaxTree::parse(&text).expect("the text is valid RON").root;
                let node = root.field(&text, "protocol").expect("the scenario has a protocol");
                let named = decode_named(&text, node).expect("the protocol has a name");
                configure(protocol, &text, node, &named).expect("the settings are valid").settings()
            };
            for (section, field) in nested_settings(protocol) {
                let path = format!("{section}.{field}");
                if preset.values.iter().any(|value| value.setting == path) {
                    continue;
                }
                let value = default_tree.find(&defaults, &path).expect("the setting has a default");
                let more = format!(", {section}: ({field}: {})", value.text(&defaults));
                assert_eq!(read(&more), read(""), "{}{more}", preset.name);
                compared += 1;
            }
        }
    }
    assert!(compared > 50, "expected to compare over 50 settings, got {compared}");
}

#[test]
fn names_are_unique_and_every_value_has_a_source() {
    for preset in all() {
        assert_eq!(all().filter(|other| other.name == preset.name).count(), 1, "{}", preset.name);
        assert!(!preset.values.is_empty() && preset.left_out.ends_with('.'), "{}", preset.name);
        for value in preset.values {
            assert!(value.source.contains(|c: char| c.is_ascii_digit()), "{}", value.source);
        }
    }
}

#[test]
fn the_file_overrides_the_preset_in_any_position() {
    let plain = settings("Outbox(preset: \"kafka_3\")").expect("the settings are valid");
    assert!(plain.contains("in_flight_max: 5") && plain.contains("unread: Drop"), "{plain}");
    for (source, expected) in [
        ("Outbox(preset: \"kafka_3\", broker: (in_flight_max: 1))", "in_flight_max: 1"),
        ("Outbox(broker: (in_flight_max: 1), preset: kafka_3)", "in_flight_max: 1"),
        ("Outbox(relays: 2, /* , */ preset: \"kafka_3\", // ), é\n batch_max: 3,)", "relays: 2"),
        ("Outbox(broker: (unread: Keep), preset: \"kafka_3\" /* é, */ ,)", "unread: Keep"),
    ] {
        let settings = settings(source).unwrap_or_else(|errors| panic!("{source}: {errors:?}"));
        assert!(settings.contains(expected), "{source}: {settings}");
        assert!(settings.contains("sessions: EndWithCrash"), "{source}: {settings}");
    }
}

#[test]
fn errors_keep_their_source_positions() {
    let text_at =
        |protocol: &str, errors: &Diagnostic| errors.span.of(&scenario(protocol)).to_owned();
    for (source, token, message) in [
        ("Outbox(preset: \"kafka3x\")", "\"kafka3x\"", "no preset is called `kafka3x`"),
        ("Outbox(preset: \"stripe\")", "\"stripe\"", "`stripe` is a preset of IdempotencyKey"),
        ("Outbox(preset: 3)", "3", "expected the name of a preset"),
        ("Outbox(preset: \"kafka_3\", relay: 2)", "relay", "unknown field"),
        ("Outbox(preset: \"kafka_3\", relays: 0)", "0", "`relays` must be"),
        ("Outbox(preset: \"kafka_3\", broker: 5)", "5", ""),
    ] {
        let errors = settings(source).expect_err(source);
        assert_eq!(errors.len(), 1, "{source}: {errors:?}");
        assert_eq!(text_at(source, &errors[0]), token, "{source}: {errors:?}");
        assert!(errors[0].message.contains(message), "{source}: {}", errors[0].message);
    }
    // A conflict between the file and the preset is reported at the preset's name.
    let dual = "Outbox(preset: \"kafka_3\", publish: DualWrite(order: DatabaseFirst))";
    let errors = settings(dual).expect_err("the preset must conflict with `DualWrite`");
    assert_eq!(text_at(dual, &errors[0]), "\"kafka_3\"");
    let near =
        settings("Outbox(preset: \"kafka3\", relay: 2)").expect_err("both typos are rejected");
    assert_eq!(near.len(), 2, "{near:?}");
    assert!(near[0].help[0].contains("did you mean `kafka_3`?"), "{near:?}");
}

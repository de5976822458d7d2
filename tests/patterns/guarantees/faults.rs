//! Draws fault rules from the schema of faults.
//!
//! ```text
//!   FaultSpec::form() ──▶ kinds: Crash() · Crash(disk: Wipe) · BadDisk(how: Lies) · Lose · …
//!   kinds ──draw──▶ (id, when, do), a few in each combination
//! ```
//!
//! Each variant of a fault's choices is a kind of its own, so a new fault or mode is drawn as soon
//! as it exists. A field for which no value is known here is a panic.

use super::drawing::Sampler;
use splitbrain::{
    base::settings::{Described as _, FieldSchema, SettingsSchema, VariantSchema},
    engine::api::guarantees::CLIENT_RETRIES,
    scenario::model::FaultSpec,
};

/// Faults that lose data or a node permanently. They void many guarantees, so a combination has at
/// most one, and most have none.
const DESTRUCTIVE: [&str; 3] = ["Wipe", "Lies", r#"down: "forever""#];

/// The name by which exceptions refer to the late messages of a swarm.
pub(super) const ADVERSARIAL_LATENCY: &str = "weather: any but Measured";

/// A fault and its mode, such as `Crash` with `disk: Wipe`.
struct FaultKind {
    fault: &'static VariantSchema,
    mode: Option<(&'static str, String)>,
}

/// Returns every fault type, once for each variant of its options.
fn all_fault_kinds() -> Vec<FaultKind> {
    let SettingsSchema::Choices(faults) = FaultSpec::form() else {
        panic!("`FaultSpec` is an enum")
    };
    let mut kinds = Vec::new();
    for fault in faults {
        let modes = fault_fields(fault)
            .iter()
            .flat_map(|field| modes(field).into_iter().map(|value| Some((field.name, value))));
        // `how` has no default.
        let plain = fault_fields(fault).iter().all(|field| field.name != "how").then_some(None);
        kinds.extend(plain.into_iter().chain(modes).map(|mode| FaultKind { fault, mode }));
    }
    kinds
}

fn fault_fields(fault: &VariantSchema) -> &'static [FieldSchema] {
    if let SettingsSchema::Fields(fields) = fault.holds { fields } else { &[] }
}

/// Returns one RON value for each variant of a fault's option, or nothing if the field is only a
/// target or a quantity.
fn modes(field: &FieldSchema) -> Vec<String> {
    let mode = |choice: &VariantSchema| match choice.holds {
        SettingsSchema::Tuple([]) => choice.name.to_owned(),
        SettingsSchema::Fields(_) => format!("{}()", choice.name),
        _ => format!("{}(3)", choice.name),
    };
    match (field.name, (field.form)()) {
        ("node" | "from" | "to", _) => Vec::new(),
        ("down", _) => vec![r#""forever""#.to_owned()],
        (_, SettingsSchema::Choices(choices)) => choices.iter().map(mode).collect(),
        _ => Vec::new(),
    }
}

impl FaultKind {
    fn label(&self) -> String {
        let mode = self.mode.as_ref().map(|(field, value)| format!("{field}: {value}"));
        format!("{}({})", self.fault.name, mode.unwrap_or_default())
    }

    fn is_destructive(&self) -> bool {
        DESTRUCTIVE.iter().any(|word| self.label().contains(word))
    }

    /// Generates a RON fault rule that injects this fault, with a random trigger and random
    /// arguments.
    fn rule(&self, sampler: &Sampler, nodes: &[String]) -> String {
        let (name, label) = (self.fault.name, self.label());
        let has = |name: &str| fault_fields(self.fault).iter().any(|field| field.name == name);
        let is_for_message = !["node", "groups", "from"].into_iter().any(has);
        let trigger = match (name, sampler.one_of(&format!("{label} when"), 4)) {
            _ if is_for_message => r#"EachMessage(chance: "3%")"#,
            _ if self.is_destructive() => r#"Times(count: (1, 2), within: ("0s", "900ms"))"#,
            ("Crash", 0 | 1) if !label.contains("cut:") => r#"EachEffect(chance: "0.4%")"#,
            ("FailForce", 0 | 1) => r#"EachForce(chance: "1%")"#,
            (_, 2) => r#"Poisson(mean: "400ms", within: ("0s", "900ms"))"#,
            _ => r#"Times(count: (1, 3), within: ("0s", "900ms"))"#,
        };
        let target = if trigger.starts_with("Each") { "Actor" } else { "Any" };
        let node = format!("Nodes([{:?}])", sampler.pick(&format!("{label} node"), nodes));
        let value = |field: &FieldSchema| {
            let pick = |values: &[&str]| {
                Some((*sampler.pick(&format!("{label} {}", field.name), values)).to_owned())
            };
            let is_inbound = sampler.chance(&format!("{label} inbound"), 2);
            match (field.name, &self.mode) {
                (name, Some((mode, value))) if name == *mode => Some(value.clone()),
                ("node", _) => Some(target.to_owned()),
                ("groups", _) => Some(format!("[{node}, Rest]")),
                ("from" | "to", _) if (field.name == "to") == is_inbound => Some(node.clone()),
                ("from" | "to", _) => Some("Rest".to_owned()),
                ("for", _) if label.contains("Rots") || label.contains("Misdirects") => None,
                ("by", _) if name == "JumpClock" => {
                    pick(&[r#""60ms""#, r#""-60ms""#, r#""5s""#, r#""-5s""#])
                }
                ("down" | "for" | "by", _) => pick(&[r#""1ms..40ms""#, r#""20ms..400ms""#]),
                ("service", _) => pick(&[r#""2ms""#, r#""10ms""#]),
                // A swarm delays messages by over a second, and this multiplies that delay. With a
                // larger factor they would still be in flight when the run ends.
                ("factor", _) => Some("2".to_owned()),
                ("copies", _) => pick(&["2", "5"]),
                // Drawn as modes, or by the engine.
                ("cut" | "disk" | "held" | "keeps" | "sectors" | "names", _) => None,
                (other, _) => panic!("no value is known for `{other}` of {name}"),
            }
        };
        let written = |field: &FieldSchema| Some(format!("{}: {}", field.name, value(field)?));
        let written: Vec<String> = fault_fields(self.fault).iter().filter_map(written).collect();
        if written.is_empty() {
            return format!("when: {trigger}, do: {name}");
        }
        format!("when: {trigger}, do: {name}({})", written.join(", "))
    }
}

/// Generates a random set of RON fault rules, without their `id` fields.
pub(super) fn draw_rules(sampler: &Sampler, nodes: &[String]) -> Vec<String> {
    let (destructive, ordinary): (Vec<_>, Vec<_>) =
        all_fault_kinds().into_iter().partition(FaultKind::is_destructive);
    // A power failure is what exposes most disk faults.
    let odds = |kind: &FaultKind| if kind.label() == "Crash()" { 2 } else { 7 };
    let ordinary = ordinary.iter().filter(|kind| sampler.chance(&kind.label(), odds(kind)));
    let destructive =
        sampler.chance("destructive", 3).then(|| sampler.pick("destructive kind", &destructive));
    ordinary.chain(destructive).map(|kind| kind.rule(sampler, nodes)).collect()
}

/// Returns whether a scenario's text contains the named fault. A name of the form `A with B`
/// requires both faults.
pub(super) fn has_fault(scenario_text: &str, fault: &str) -> bool {
    if fault == CLIENT_RETRIES {
        return scenario_text.contains("    clients: (");
    }
    if fault == ADVERSARIAL_LATENCY {
        let has = |setting| has_fault(scenario_text, setting);
        return (has("weather") || has("swarm: PerSeed")) && !has("weather: Measured");
    }
    if fault == "a crash loop" {
        // No drawn combination has one; the scenarios that do say so in their titles.
        return scenario_text.lines().any(|line| line.contains("title:") && line.contains(fault));
    }
    let code = scenario_text.lines().filter(|line| !line.trim_start().starts_with("//"));
    if fault.ends_with("at two nodes") {
        let losses: Vec<&str> =
            code.filter(|it| it.contains("Wipe") || it.contains("Lies")).collect();
        let is_one_node = |line: &str| line.contains("node: \"") || line.contains("node: Node(");
        return has_fault(scenario_text, "FailForce with failed_sync: ReadAsNew")
            || losses.len() > 1
            || losses.iter().any(|line| !is_one_node(line));
    }
    let written: Vec<&str> = code.flat_map(words).collect();
    fault.split(" with ").all(|part| {
        let wanted: Vec<&str> = words(part).collect();
        written.windows(wanted.len()).any(|run| run == wanted)
    })
}

/// Splits scenario text into identifiers and numbers.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|one: char| !one.is_alphanumeric() && one != '_').filter(|word| !word.is_empty())
}

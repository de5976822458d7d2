//! The manual: a page for every term in scenarios and output, for `explain` and the playground.
//!
//! ```text
//!   protocol · step · check · property · workload · fault · distribution · block · section
//!   metric · setting · preset · output label · study field · closed form · SB0101
//! ```
//!
//! Pages come from the registry, the doc comments of steps and settings, and a glossary of output
//! labels. A topic without a page is searched for in their text and in the book, or gets a spelling
//! suggestion.

pub(crate) mod book;
mod glossary;
pub(crate) mod preset;
mod requests;
pub(crate) mod search;
mod setting_index;
pub(crate) mod setting_paths;
pub(crate) mod settings;
mod studies;

use crate::{
    base::{
        order::Order as _,
        sampler::Distribution,
        settings::{
            ArgumentSchema as Described, Defaults, Described as _, SettingsSchema, VariantSchema,
        },
        text::{
            diagnostic::{Code as MistakeCode, suggest},
            spellings::synonym,
            wrap::paragraph,
        },
    },
    checkers::{self, CheckEntry, PropertyInfo, support::invariants},
    engine::{
        api::{guarantees::GuaranteeInfo, protocol::StepInfo},
        clients::retry_policy::ServerSelection,
        faults::{CrashMode, DiskFault},
        sim::{runner::ProtocolFactory, setup::HandlerConcurrency},
        storage::device::FailedSync,
    },
    protocols::{ENGINE, PROCESS, SERVERS, blocks, workload},
    scenario::{
        model::{FaultSpec, SECTIONS, TriggerSpec},
        presets,
        registry::Registry,
    },
    study::{closed_forms, metrics},
};

/// Returns the page for a topic, or `None` if the topic is unknown.
pub(crate) fn page(registry: &Registry, topic: &str) -> Option<String> {
    let page = error_code_page(topic)
        .or_else(|| protocol_page(registry, topic))
        .or_else(|| preset::page(topic))
        .or_else(|| {
            // `Fence` is a step of one protocol and an action of another.
            let pages = [step_pages(registry, topic)?].into_iter();
            let pages = pages.chain(setting_index::variant_page(registry, topic));
            Some(pages.collect::<Vec<_>>().join("\n"))
        })
        .or_else(|| invariant_page(registry, topic))
        .or_else(|| check_page(registry, topic))
        .or_else(|| workload_page(registry, topic))
        .or_else(|| choice_pages(synonym(topic).unwrap_or(topic), "a fault", &fault_choices()))
        .or_else(|| choice_pages(topic, "a latency distribution", choices(Distribution::form())))
        .or_else(|| settings_page(topic, "a building block", blocks::SETTINGS))
        .or_else(|| settings_page(topic, "a section of a scenario", SECTIONS))
        .or_else(|| metric_page(topic))
        .or_else(|| choice_pages(topic, "a fault trigger", choices(TriggerSpec::form())))
        .or_else(|| choice_pages(topic, "a value of a setting", &policy_choices()))
        .or_else(|| requests::custom_type_page(registry, topic))
        .or_else(|| studies::page(topic))
        .or_else(|| requests::request_page(registry, topic));
    // A lowercase topic can be both an output label and a scenario section: show both pages.
    let is_label = !topic.starts_with(char::is_uppercase) || page.is_none();
    let label = glossary::page(topic).filter(|_| is_label);
    let mut pages: Vec<String> = label.into_iter().chain(page).collect();
    if glossary::is_alias(topic) {
        pages.reverse(); // The entry is mainly about another term.
    }
    match pages.as_slice() {
        [] => setting_index::page(registry, topic),
        pages => Some(pages.join("\n") + &see_also(registry, topic)),
    }
}

/// Returns whether a topic names a product that has presets, as `redis` has `redis_aof`.
pub(crate) fn is_product(topic: &str) -> bool {
    let mut names = presets::all().filter_map(|preset| preset.name.split_once('_'));
    names.any(|(product, _)| names_match(product, topic))
}

/// Returns a "see also" line for the settings that share the topic's name, if any.
fn see_also(registry: &Registry, topic: &str) -> String {
    match setting_index::paths(registry, topic).as_slice() {
        [] => String::new(),
        paths => {
            let text =
                format!("Settings of this name: `splitbrain explain {}`", paths.join("`, `"));
            format!("\n{}\n", paragraph(&text, ""))
        }
    }
}

/// Returns the error for an unknown topic, with a suggestion.
pub(crate) fn unknown_topic(registry: &Registry, topic: &str) -> String {
    suggest_topic(registry, topic, Vec::new())
}

/// Returns the error for a search without matches. The suggestion may be a search term.
pub(crate) fn no_matches(registry: &Registry, query: &str) -> String {
    suggest_topic(registry, query, search::terms().collect())
}

fn suggest_topic(registry: &Registry, topic: &str, more: Vec<&str>) -> String {
    let words = topics(registry).into_iter().flat_map(|(_, words)| words);
    let words = words.chain(setting_index::names(registry)).chain(more);
    let hint =
        suggest(topic, words).map_or_else(String::new, |near| format!(", did you mean `{near}`?"));
    format!("nothing is called `{topic}`{hint}")
}

/// Returns all topic names, grouped by kind.
pub(crate) fn topics(registry: &Registry) -> Vec<(&'static str, Vec<&str>)> {
    let properties = registry.checks().iter().flat_map(|check| check.properties);
    let mut steps: Vec<&str> =
        registry.protocols().flat_map(ProtocolFactory::steps).map(|step| step.name).collect();
    steps.order();
    steps.dedup(); // Protocols share step names.
    let codes = MistakeCode::ALL.iter().map(|code| code.as_str());
    let choices = |form| choices(form).iter().map(|choice| choice.name);
    let described = |all: &'static [Described]| all.iter().map(|one| one.name).collect();
    let mut faults: Vec<&str> = fault_choices().iter().map(|fault| fault.name).collect();
    faults.dedup();
    vec![
        ("protocols", registry.nameable_protocols().map(ProtocolFactory::name).collect()),
        ("presets", presets::all().map(|preset| preset.name).collect()),
        ("steps", steps),
        ("checks", registry.checks().iter().map(|check| check.name).collect()),
        ("properties", properties.map(|property| property.name).collect()),
        ("workloads", registry.workloads().iter().map(|workload| workload.name).collect()),
        ("faults", faults),
        ("distributions", choices(Distribution::form()).collect()),
        ("blocks", described(blocks::SETTINGS)),
        ("sections", described(SECTIONS)),
        ("metrics", metrics::ALL.iter().map(|metric| metric.name).collect()),
        (
            "words",
            choices(TriggerSpec::form()).chain(glossary_names(glossary::DISK_TERMS)).collect(),
        ),
        (
            "screens",
            glossary_names(glossary::RUN_TERMS)
                .chain(glossary_names(glossary::SEARCH_TERMS))
                .chain(glossary_names(glossary::HISTORY_TERMS))
                .collect(),
        ),
        ("studies", studies::TERMS.iter().map(|word| word.0).collect()),
        ("closed forms", closed_forms::ALL.iter().map(|form| form.name).collect()),
        ("codes", std::iter::once("exit-codes").chain(codes).collect()),
    ]
}

fn glossary_names(terms: &'static [glossary::Term]) -> impl Iterator<Item = &'static str> {
    terms.iter().map(|term| term.names[0])
}

fn error_code_page(topic: &str) -> Option<String> {
    let code: MistakeCode = topic.parse().ok()?;
    let text = paragraph(code.explanation(), "");
    Some(format!("{code}: {}\n\n{text}\n", code.title()))
}

/// Compares two names, ignoring case, underscores, hyphens and spaces.
pub(crate) fn names_match(name: &str, topic: &str) -> bool {
    let normalize = |text: &str| text.replace(['_', '-', ' '], "").to_lowercase();
    normalize(name) == normalize(topic)
}

fn protocol_page(registry: &Registry, topic: &str) -> Option<String> {
    let protocol = registry.nameable_protocols().find(|p| names_match(p.name(), topic))?;
    let separator = if protocol.summary().is_empty() { "" } else { ": " };
    let mut page = format!("{}{separator}{}\n\n", protocol.name(), protocol.summary())
        + &requests::supported_requests(protocol);
    page.push_str(match protocol.name() == PROCESS.name() {
        true => {
            "The program declares the steps. `splitbrain new node NAME` writes one in Python.\n"
        }
        false if protocol.name() == ENGINE.name() => {
            "`splitbrain new engine NAME` writes an engine in Python, with its driver.\n"
        }
        false if protocol.name() == SERVERS.name() => {
            "`splitbrain explain real_servers` shows how to start the servers, and write a driver.\n"
        }
        false if protocol.steps().is_empty() => "",
        false => "Required steps:\n",
    });
    for step in protocol.steps() {
        page.push_str(&step_lines(step));
    }
    page.push_str(&format_invariants(protocol));
    page.push_str(&format_guarantees(&protocol.promises()));
    let default_text = protocol.default_settings();
    let settings = match protocol.settings() {
        None => default_text,
        Some(form) => {
            let defaults = Defaults { text: default_text, needed: Vec::new() };
            settings::render(protocol.name(), form, &defaults)
        }
    };
    page.push_str("\nSettings, with their defaults:\n");
    page.push_str(&indent(&settings));
    page.push_str(&preset::protocol_presets(protocol.name()));
    Some(page)
}

fn format_invariants(protocol: &dyn ProtocolFactory) -> String {
    let properties = protocol.invariants().into_iter().filter_map(|it| invariants::property(&it));
    let lines: String = properties.map(|it| format!("  {}: {}\n", it.name, it.demands)).collect();
    if lines.is_empty() {
        lines
    } else {
        format!("\nInvariants, checked in every scenario:\n{lines}")
    }
}

fn invariant_page(registry: &Registry, topic: &str) -> Option<String> {
    let mut all = registry.nameable_protocols().flat_map(ProtocolFactory::invariants);
    let invariant = all.find(|invariant| names_match(invariant.name, topic))?;
    Some(property_page(&invariants::ENTRY, &invariants::property(&invariant)?))
}

/// Formats a protocol's guarantees, followed by the settings and faults that void them.
fn format_guarantees(guarantees: &GuaranteeInfo) -> String {
    let GuaranteeInfo { properties, exceptions } = guarantees;
    if properties.is_empty() {
        return String::new();
    }
    let mut page = format!("\nGuarantees:\n{}\n", paragraph(&properties.join(", "), "  "));
    for exception in exceptions {
        let when = exception.condition();
        let breaks = exception.breaks.join(", ");
        page += &paragraph(&format!("not guaranteed with {when}: {breaks}"), "  ");
        page += &format!("\n{}\n", paragraph(&exception.reason(), "      "));
    }
    page
}

fn step_lines(step: &StepInfo) -> String {
    let text = paragraph(step.doc.trim(), "      ");
    format!("  {}  guards {}\n{text}\n", step.name, step.guards)
}

fn step_pages(registry: &Registry, topic: &str) -> Option<String> {
    let protocols = registry.protocols();
    let pages: Vec<String> = protocols
        .flat_map(|protocol| protocol.steps().iter().map(move |step| (protocol.name(), step)))
        .filter(|(_, step)| names_match(step.name, topic))
        .map(|(protocol, step)| step_page(protocol, step))
        .collect();
    (!pages.is_empty()).then(|| pages.join("\n"))
}

fn step_page(protocol: &str, step: &StepInfo) -> String {
    let StepInfo { name, guards, doc } = step;
    let text = paragraph(doc.trim(), "");
    format!(
        "{name} (a step of {protocol})\n\n{text}\n\n\
         Omit it with --set 'ablate=[\"{name}\"]': some seeds then violate {guards}.\n"
    )
}

fn check_page(registry: &Registry, topic: &str) -> Option<String> {
    let checks = registry.checks();
    if let Some(entry) = checks.iter().find(|check| names_match(check.name, topic)) {
        let pages: Vec<String> =
            entry.properties.iter().map(|property| property_page(entry, property)).collect();
        let mut page = pages.join("\n");
        if let [first, _, ..] = entry.properties {
            let example = checkers::selection::short_name(first.name);
            page +=
                &format!("\nTo check only some properties: {}(only: [{example:?}])\n", entry.name);
        }
        return Some(page + &settings_of(entry.name, checkers::SETTINGS));
    }
    checks.iter().find_map(|entry| {
        let property = entry.properties.iter().find(|it| {
            names_match(it.name, topic) || checkers::rules::stands_for(it.name, topic)
        })?;
        Some(property_page(entry, property))
    })
}

fn property_page(entry: &CheckEntry, property: &PropertyInfo) -> String {
    format!(
        "{} (checked by {})\n  Demands    {}\n  Exercised  {}\n  Source     {}\n",
        property.name, entry.name, property.demands, property.exercised_by, property.source
    )
}

fn workload_page(registry: &Registry, topic: &str) -> Option<String> {
    let workloads = registry.workloads();
    let entry = workloads.iter().find(|workload| names_match(workload.name, topic))?;
    let settings = settings_of(entry.name, workload::SETTINGS);
    Some(format!("{} (a workload): {}\n{settings}", entry.name, entry.summary))
}

fn metric_page(topic: &str) -> Option<String> {
    let entry = metrics::ALL.iter().find(|metric| names_match(metric.name, topic))?;
    let settings = settings_of(entry.name, metrics::SETTINGS);
    let name = entry.name;
    let unit = entry.unit.words();
    Some(format!("{name} (a metric, {unit})\n\n{}\n{settings}", paragraph(entry.summary, "")))
}

/// Formats the settings of the entry called `name`. Returns an empty string if there is none.
fn settings_of(name: &str, described: &[Described]) -> String {
    let Some(one) = described.iter().find(|one| one.name == name) else { return String::new() };
    format_settings(name, one)
}

fn format_settings(name: &str, one: &Described) -> String {
    let settings = settings::render(name, (one.form)(), &(one.defaults)());
    format!("\nSettings, with their defaults:\n{}", indent(&settings))
}

fn settings_page(topic: &str, kind: &str, all: &[Described]) -> Option<String> {
    let one = all.iter().find(|one| names_match(one.name, topic))?;
    Some(format!("{} ({kind})\n{}", one.name, format_settings(&format!("{}: ", one.name), one)))
}

fn choices(form: SettingsSchema) -> &'static [VariantSchema] {
    if let SettingsSchema::Choices(choices) = form { choices } else { &[] }
}

fn choice_pages(topic: &str, kind: &str, all: &[VariantSchema]) -> Option<String> {
    let matching = all.iter().filter(|choice| names_match(choice.name, topic));
    let pages: Vec<String> = matching.map(|choice| choice_page(choice, kind)).collect();
    (!pages.is_empty()).then(|| pages.join("\n"))
}

fn choice_page(choice: &VariantSchema, kind: &str) -> String {
    let name = settings::signature(choice);
    let meaning = paragraph(choice.meaning, "");
    let parameters = settings::parameter_section(choice);
    format!("{name} ({kind})\n\n{meaning}\n{parameters}")
}

/// Returns the documented variants of fault actions, disk faults and crash modes.
fn fault_choices() -> Vec<VariantSchema> {
    [choices(FaultSpec::form()), choices(DiskFault::form()), choices(CrashMode::form())].concat()
}

/// Returns the documented variants of the policies for failed syncs, busy nodes and client routing.
fn policy_choices() -> Vec<VariantSchema> {
    [
        choices(FailedSync::form()),
        choices(HandlerConcurrency::form()),
        choices(ServerSelection::form()),
    ]
    .concat()
}

fn indent(text: &str) -> String {
    text.lines().flat_map(|line| ["  ", line, "\n"]).collect()
}

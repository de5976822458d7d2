//! The rules for dependencies between modules.
//!
//! ```text
//!   cli → { teaching, linux }      teaching → study → report → search → scenario → { protocols, checkers }
//!   { protocols, checkers } → vocabulary → { engine, sql } → base      linux → engine
//! ```
//!
//! Some subfolders, such as `protocols/blocks`, are layers with a row of their own.
//!
//! The table is the design, and it is ordered: a row names only rows above it, so it cannot express
//! a cycle. Searching the imports themselves for cycles was rejected, because that allows any new
//! dependency that happens not to close one.
//!
//! Limits: code under `#[cfg(test)]` may import what it likes.

use crate::{
    enforce,
    source::NESTED_LAYERS,
    tree::{modules, registered, src},
};

/// The folders of `src`. Each imports only those before it.
const FOLDERS: [&str; 13] = [
    "base",
    "sql",
    "engine",
    "linux",
    "vocabulary",
    "checkers",
    "protocols",
    "scenario",
    "search",
    "report",
    "study",
    "teaching",
    "cli",
];

/// The allowed imports of each layer. A row names only rows above it, so there is no cycle.
const ALLOWED_IMPORTS: [(&str, &[&str]); 26] = [
    ("base", &[]),
    ("sql", &["base"]),
    ("engine", &["base"]),
    ("kernel", &["base", "engine"]),
    ("support", &["base", "engine"]),
    ("tracer", &["base", "engine", "kernel", "support"]),
    ("blueprint", &["base", "sql", "engine"]),
    ("vocabulary", &["base", "sql", "engine"]),
    ("trackers", &["base", "engine", "vocabulary"]),
    ("logs", &["base", "engine", "vocabulary"]),
    ("checkers", &["base", "sql", "engine", "blueprint", "vocabulary", "trackers", "logs"]),
    ("blocks", &["base", "engine", "vocabulary"]),
    ("system", &["base", "sql", "engine", "blueprint", "vocabulary", "blocks"]),
    ("protocols", &["base", "engine", "vocabulary", "blocks", "system"]),
    ("workload", &["base", "engine", "vocabulary"]),
    (
        "scenario",
        &[
            "base",
            "engine",
            "blueprint",
            "vocabulary",
            "checkers",
            "blocks",
            "protocols",
            "workload",
        ],
    ),
    ("explore", &["base", "engine", "vocabulary", "checkers", "scenario"]),
    (
        "search",
        &[
            "base",
            "engine",
            "blueprint",
            "vocabulary",
            "trackers",
            "checkers",
            "blocks",
            "scenario",
            "explore",
        ],
    ),
    (
        "causality",
        &["base", "engine", "blueprint", "vocabulary", "trackers", "checkers", "scenario"],
    ),
    (
        "report",
        &[
            "base",
            "engine",
            "blueprint",
            "vocabulary",
            "trackers",
            "logs",
            "checkers",
            "scenario",
            "causality",
        ],
    ),
    (
        "study",
        &["base", "engine", "vocabulary", "trackers", "checkers", "scenario", "search", "report"],
    ),
    (
        "course",
        &["base", "engine", "vocabulary", "checkers", "scenario", "search", "report", "study"],
    ),
    ("diagnosis", &["base", "engine", "checkers", "scenario", "search", "report"]),
    (
        "manual",
        &["base", "engine", "checkers", "blocks", "protocols", "workload", "scenario", "study"],
    ),
    (
        "editor",
        &["base", "sql", "engine", "system", "checkers", "workload", "scenario", "study", "manual"],
    ),
    (
        "playground",
        &[
            "base",
            "engine",
            "trackers",
            "checkers",
            "workload",
            "scenario",
            "search",
            "report",
            "course",
            "diagnosis",
            "manual",
            "editor",
        ],
    ),
];

/// The layers of `system`, each with the others that it may import. `Config`, `Step` and `System`
/// are the protocol's own types, which the engine's context is generic over.
const SYSTEM_LAYERS: [(&str, &[&str]); 6] = [
    ("mechanisms", &[]),
    ("settings", &["mechanisms"]),
    ("model", &["mechanisms", "settings"]),
    ("compile", &["mechanisms", "settings", "model", "Step"]),
    ("components", &["mechanisms", "settings", "model", "Step", "System"]),
    ("dispatch", &["mechanisms", "settings", "model", "compile", "components", "Config", "Step"]),
];

/// The modules that may import everything.
const UNRESTRICTED: [&str; 5] = ["cli", "lib", "main", "prelude", "testing"];

/// Macros are exported at the crate's root, wherever they are defined.
const MACROS: [(&str, &str); 5] = [
    ("settings", "base"),
    ("steps", "engine"),
    ("embed", "engine"),
    ("words", "engine"),
    ("tables", "blocks"),
];

/// What checkers may import from the engine: the output of runs, and none of its internals.
const CHECKER_IMPORTS: [&str; 13] = [
    "events::derived",
    "events::invariants",
    "events::named",
    "events::request_kinds",
    "events::facts",
    "events::operations",
    "api::protocol::node_set",
    "sim::runner::Catalog",
    "sim::runner::StopReason",
    "sim::runner::RunSummary",
    "events::signal",
    "observe::trace",
    "events::custom",
];

#[test]
fn imports_follow_the_dependency_table() {
    enforce("this import is not allowed", &src(), |source, broken| {
        for (line, names) in source.imports() {
            let target = names.first().map_or("", String::as_str);
            let is_macro = MACROS.iter().find(|(name, _)| *name == target);
            let target = is_macro.map_or(target, |(_, home)| home);
            if !may_import(source.layer(), target) {
                broken.push((line, format!("{} imports {}", source.layer(), names.join("::"))));
            }
        }
    });
}

#[test]
fn the_dependency_table_has_no_cycle() {
    for (row, (module, imports)) in ALLOWED_IMPORTS.iter().enumerate() {
        let above = |name: &&str| ALLOWED_IMPORTS[..row].iter().any(|(module, _)| module == name);
        assert!(
            imports.iter().all(above),
            "{module} may import only modules that are listed above it"
        );
    }
}

#[test]
fn the_folders_have_no_cycle_either() {
    let rank = |layer: &str| {
        let parent = NESTED_LAYERS.iter().find(|(_, layers)| layers.contains(&layer));
        let folder = parent.map_or(layer, |(folder, _)| folder);
        FOLDERS.iter().position(|it| *it == folder).expect("every layer is in a listed folder")
    };
    for (layer, imports) in ALLOWED_IMPORTS {
        for import in imports {
            assert!(rank(import) <= rank(layer), "{layer} may not import {import}");
        }
    }
}

#[test]
fn every_module_is_in_the_dependency_table() {
    enforce("this top-level module is not in `ALLOWED_IMPORTS`", &src(), |source, broken| {
        let listed = ALLOWED_IMPORTS.iter().any(|(name, _)| *name == source.layer());
        let is_folder = FOLDERS.contains(&source.layer());
        if !listed && !is_folder && !UNRESTRICTED.contains(&source.layer()) {
            broken.push((1, String::from(source.layer())));
        }
    });
}

#[test]
fn checkers_import_only_the_run_output_types_of_the_engine() {
    enforce(
        "checkers may not use this part of the engine",
        &modules(&["checkers", "logs", "trackers"]),
        |source, broken| {
            for (line, names) in source.imports() {
                let path = names.join("::") + "::";
                let seen = |part: &&str| path.starts_with(&format!("engine::{part}::"));
                if path.starts_with("engine::") && !CHECKER_IMPORTS.iter().any(seen) {
                    broken.push((line, names.join("::")));
                }
            }
        },
    );
}

#[test]
fn no_protocol_imports_another() {
    let patterns = registered("src/protocols");
    enforce("a protocol may not import another", &modules(&["protocols"]), |source, broken| {
        let own = source.path_in_layer()[1];
        for (line, names) in source.imports() {
            let is_pattern = names.get(1).is_some_and(|name| patterns.contains(name));
            let another = is_pattern && names[0] == "protocols" && names[1] != own;
            if another && source.stem() != "mod" {
                broken.push((line, names.join("::")));
            }
        }
    });
}

#[test]
fn the_layers_of_system_import_only_downward() {
    let mut sources = modules(&["system"]);
    sources.retain(|source| !["mod", "prelude"].contains(&source.stem()));
    assert!(sources.len() > SYSTEM_LAYERS.len());
    enforce("this import violates the layering of `system`", &sources, |source, broken| {
        let own = source.path_in_layer()[1];
        let Some((_, allowed)) = SYSTEM_LAYERS.iter().find(|(layer, _)| *layer == own) else {
            return broken.push((1, format!("{own} is not a layer")));
        };
        for (line, names) in source.imports() {
            if let [top, target, ..] = &names[..]
                && top == "system"
                && ![own, "prelude"].contains(&target.as_str())
                && !allowed.contains(&target.as_str())
            {
                broken.push((line, format!("{own} imports {}", names.join("::"))));
            }
        }
    });
}

#[test]
fn only_the_registry_of_protocols_imports_system() {
    enforce("read the blueprint instead", &modules(&["protocols"]), |source, broken| {
        for (line, names) in source.imports() {
            if names[0] == "system" && source.path != "src/protocols/mod.rs" {
                broken.push((line, names.join("::")));
            }
        }
    });
}

fn may_import(from: &str, to: &str) -> bool {
    let listed = |(module, imports): &(&str, &[&str])| *module == from && imports.contains(&to);
    from == to || UNRESTRICTED.contains(&from) || ALLOWED_IMPORTS.iter().any(listed)
}

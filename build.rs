//! Embeds the scenarios, exercises, book, pages and Python SDK, and tells the code if it is optimized.
//!
//! ```text
//!   scenarios/**  ──▶  OUT_DIR/scenarios.rs: [("cdc/swarm.ron", "…"), …], and so for each folder
//!   OPT_LEVEL=0   ──▶  cfg(unoptimized)
//!   dev profile   ──▶  cfg(live_assets), also in the profiles that inherit from it
//! ```
//!
//! A release build is repeated when a file in these folders is added, changed or removed. A
//! development build is not, because it reads the folders when it runs (`src/base/assets.rs`).

#[path = "src/base/assets/read.rs"]
mod read;

use std::{env, fs, io, path::Path};

const BOOK: &str = "book/src";
const SDK: &str = "sdk/python/splitbrain";
const PLUGIN: &str = "sdk/python/pytest_splitbrain";
const TEMPLATES: &str = "sdk/python/templates";

/// Only commands read these folders, so the WebAssembly build omits them.
const NATIVE_ONLY: [&str; 4] = [BOOK, SDK, PLUGIN, TEMPLATES];

/// The static site serves this folder's scripts as files, so the WebAssembly build omits them.
const REPORT: &str = "src/report/page";

/// The playground runs no studies, so the WebAssembly build omits those of this folder.
const SCENARIOS: &str = "scenarios";

/// Each folder, and the table that it becomes.
const FOLDERS: [(&str, &str); 9] = [
    ("book/course", "course.rs"),
    (BOOK, "book.rs"),
    (SCENARIOS, "scenarios.rs"),
    (SDK, "sdk.rs"),
    (PLUGIN, "plugin.rs"),
    (TEMPLATES, "templates.rs"),
    ("src/teaching/playground/page", "playground.rs"),
    ("src/report/architecture", "architecture.rs"),
    (REPORT, "report.rs"),
];

fn main() -> io::Result<()> {
    let is = |name: &str, value: &str| env::var_os(name).is_some_and(|it| it == value);
    let is_wasm = is("CARGO_CFG_TARGET_FAMILY", "wasm");
    let is_live = is("PROFILE", "debug") && !is_wasm;
    for (name, is_set) in [("unoptimized", is("OPT_LEVEL", "0")), ("live_assets", is_live)] {
        println!("cargo::rustc-check-cfg=cfg({name})");
        if is_set {
            println!("cargo::rustc-cfg={name}");
        }
    }
    println!("cargo::rustc-check-cfg=cfg(playground_module)");
    // Without any such line, cargo would watch the whole package.
    println!("cargo::rerun-if-changed=build.rs");
    let out = env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?;
    for (folder, table) in FOLDERS {
        let is_omitted = is_wasm && NATIVE_ONLY.contains(&folder);
        if !is_live && !is_omitted {
            println!("cargo::rerun-if-changed={folder}");
        }
        // Literals, because cargo watches every file that `include_str!` names.
        let mut files = if is_omitted { Vec::new() } else { read::files_below(Path::new(folder))? };
        if is_wasm && folder == SCENARIOS {
            files.retain(|(path, _)| !Path::new(path).starts_with("studies"));
        }
        if is_wasm && folder == REPORT {
            files.retain(|(path, _)| Path::new(path).extension().is_none_or(|it| it != "js"));
        }
        fs::write(Path::new(&out).join(table), format!("({folder:?}, &{files:?})"))?;
    }
    Ok(())
}

//! Rules that keep the build from a clone quick and simple, and the wheel's licences current.
//!
//! Compiling the library takes minutes, and cargo does not say when it does so twice.

use crate::{
    enforce,
    tree::{all_rust, read, src},
};
use std::{collections::BTreeSet, process::Command};

/// Returns each package with its enabled features, following these kinds of dependencies.
fn packages(edges: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--frozen", "--prefix", "none", "--format", "{p} {f}", "--edges", edges])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8_lossy(&output.stdout);
    tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn dev_dependencies_enable_no_extra_features_of_normal_dependencies() {
    let (program, tests) = (packages("normal,build"), packages("normal,build,dev"));
    let changed: Vec<_> = program.difference(&tests).collect();
    assert!(changed.is_empty(), "a dev-dependency enables more features of {changed:?}");
}

#[test]
fn the_default_build_and_the_tests_compile_no_c() {
    let packages = packages("normal,build,dev");
    let compiler = packages.iter().find(|package| package.starts_with("cc v"));
    assert_eq!(compiler, None, "make the dependency that compiles C optional");
}

#[test]
fn the_licences_of_the_wheel_are_copies_of_those_in_the_root() {
    for name in ["LICENSE-APACHE", "LICENSE-MIT"] {
        let text = read(name);
        assert!(!text.is_empty(), "{name} is missing");
        assert!(text == read(&format!("sdk/python/{name}")), "copy {name} to sdk/python");
    }
}

#[test]
fn scenarios_and_web_assets_are_not_embedded_with_include_str() {
    enforce("read it through `base::assets`", &src(), |source, broken| {
        for (index, line) in source.text.lines().enumerate() {
            let is_asset =
                [".ron\")", ".js\")", ".css\")", ".html\")"].iter().any(|end| line.contains(end));
            if line.contains("include_str!(") && is_asset {
                broken.push((index + 1, line.trim().to_owned()));
            }
        }
    });
}

#[test]
fn tests_do_not_embed_shipped_scenarios_or_the_book() {
    let mut sources = all_rust();
    sources.retain(|source| !source.path.starts_with("tests/benches/"));
    enforce("read it when the test runs, with `read_file`", &sources, |source, broken| {
        for (index, line) in source.text.lines().enumerate() {
            let is_shipped = ["../scenarios/", "../book/", "../README.md"]
                .iter()
                .any(|path| line.contains(path));
            if line.contains("include_str!(") && is_shipped {
                broken.push((index + 1, line.trim().to_owned()));
            }
        }
    });
}

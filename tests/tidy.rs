//! The project's coding rules, one test each.
//!
//! ```text
//!   tidy/tree.rs     which files there are      src · tests · scenarios
//!   tidy/source.rs   the parts of a file        header · code · imports · functions
//!   tidy/arrows.rs   rules between modules      allowed imports
//!   tidy/build.rs    what keeps builds short    features · embedded files
//!   tidy/parsing.rs  what reports may read      typed data · no printed text
//!   tidy/walks.rs    checklists for additions   the tables of the hacking page
//!   here             rules within files         all violations, as `file:line: problem`
//! ```
//!
//! A rule that reviews raise repeatedly becomes a test here. The tests match words and brackets
//! instead of using a parser, which keeps each rule simple. Rules that clippy can express are in
//! `.clippy.toml` and `Cargo.toml`; those repeated here must also hold without clippy.
//!
//! To make an exception, add it to the rule's table, with a reason.

#[path = "tidy/arrows.rs"]
mod arrows;
#[path = "tidy/build.rs"]
mod build;
#[path = "tidy/parsing.rs"]
mod parsing;
#[path = "tidy/source.rs"]
mod source;
#[path = "tidy/tree.rs"]
mod tree;
#[path = "tidy/walks.rs"]
mod walks;

use source::{Source, line_of, word_offsets};
use tree::{
    all_rust, checks, modules, named_protocols, non_generated_files, pure_src, read, scenarios,
};

/// Modules in which a float could make two machines disagree.
const WITHOUT_FLOATS: [&str; 10] = [
    "base",
    "blocks",
    "blueprint",
    "checkers",
    "engine",
    "kernel",
    "logs",
    "protocols",
    "system",
    "workload",
];

/// The serde methods that name floats only to reject them, and the files exempt for that reason.
const FLOAT_REFUSALS: [&str; 3] = ["fn serialize_f32(", "fn serialize_f64(", "fn visit_f64<"];
const FLOAT_NAMES: [&str; 3] =
    ["src/base/labels.rs", "src/base/text/decode/access.rs", "src/base/text/decode/field_names.rs"];

/// Scenario folders that do not belong to one protocol.
const CROSS_PROTOCOL_FOLDERS: [&str; 6] =
    ["course", "regressions", "incidents", "studies", "presets", "rules"];

/// `cargo install --git URL` fails if a second package has a binary.
#[test]
fn only_the_root_package_has_a_binary() {
    let files = non_generated_files();
    let has_binary = |folder: &&str| {
        let targets = [format!("{folder}/src/main.rs"), format!("{folder}/src/bin/")];
        files.iter().any(|file| targets.iter().any(|target| file.starts_with(target)))
            || read(&format!("{folder}/Cargo.toml")).contains("[[bin]]")
    };
    let packages = files.iter().filter_map(|file| file.strip_suffix("/Cargo.toml"));
    assert_eq!(packages.filter(has_binary).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn every_rust_file_begins_with_a_module_doc_comment() {
    enforce("begin with at least three lines of //!", &all_rust(), |source, broken| {
        let lines = source.header().len();
        if lines < 3 {
            broken.push((1, format!("{lines} lines")));
        }
    });
}

#[test]
fn library_code_has_no_unwrap_todo_or_print() {
    let prints = ["print!", "println!", "eprint!", "eprintln!"];
    let undone = [".unwrap()", "todo!", "unimplemented!", "dbg!"];
    let words = [prints, undone].concat();
    forbid("only the command line prints, and an expect says why", &pure_src(), &words);
}

#[test]
fn library_code_uses_no_hash_maps_wall_clocks_threads_or_environment() {
    let words = ["HashMap", "HashSet", "Instant", "SystemTime", "thread::", "std::env"];
    let mut sources = pure_src();
    for source in &mut sources {
        // It depends only on the code that runs.
        source.production = source.production.replace("thread::panicking", "panicking");
    }
    forbid("nondeterministic APIs are allowed only in cli and the tracer", &sources, &words);
}

#[test]
fn deterministic_modules_use_no_floats() {
    let mut sources = modules(&WITHOUT_FLOATS);
    sources.retain(|source| !FLOAT_NAMES.contains(&source.path.as_str()));
    enforce("integers only", &sources, |source, broken| {
        for (index, line) in source.production.lines().enumerate() {
            let refused = FLOAT_REFUSALS.iter().any(|method| line.contains(method));
            let float = ["f32", "f64"].iter().any(|float| !word_offsets(line, float).is_empty());
            if float && !refused {
                broken.push((index + 1, String::from(line.trim())));
            }
        }
    });
}

#[test]
fn every_lint_suppression_has_a_reason() {
    enforce("add `reason =`", &all_rust(), |source, broken| {
        for (line, attribute) in source.attributes() {
            let excepts =
                ["allow(", "expect("].iter().any(|word| !word_offsets(attribute, word).is_empty());
            if excepts && word_offsets(attribute, "reason =").is_empty() {
                broken.push((line, String::from(attribute)));
            }
        }
    });
}

#[test]
fn every_property_test_has_a_fixed_seed() {
    enforce("begin with `#![proptest_config(seeded(CASES))]`", &all_rust(), |source, broken| {
        for offset in word_offsets(&source.code, "proptest! {") {
            let next = source.code[offset..].lines().nth(1).unwrap_or_default();
            if !next.contains("property_tests::seeded(") {
                broken.push((line_of(&source.code, offset), String::from("no seed")));
            }
        }
    });
}

#[test]
fn scenario_types_use_no_serde_attributes_that_ron_cannot_parse_strictly() {
    let words = ["skip", "untagged", "flatten", "tag ="];
    enforce(
        "RON cannot read this strictly",
        &modules(&["protocols", "system", "blocks", "scenario"]),
        |source, broken| {
            for (line, attribute) in source.attributes() {
                let serde = attribute.starts_with("serde(");
                // `skip_serializing` does not affect parsing.
                let attribute = attribute.replace("skip_serializing", "");
                if serde && words.iter().any(|word| attribute.contains(word)) {
                    broken.push((line, attribute));
                }
            }
        },
    );
}

#[test]
fn on_message_has_no_wildcard_match_arm() {
    enforce(
        "on_message has one arm per message",
        &modules(&["protocols", "system"]),
        |source, broken| {
            for function in source.functions() {
                if function.name == "on_message" {
                    let arms = word_offsets(function.text, "_ =>").into_iter();
                    let line = |offset| function.line - 1 + line_of(function.text, offset);
                    broken.extend(arms.map(|offset| (line(offset), String::from("_ =>"))));
                }
            }
        },
    );
}

#[test]
fn every_protocol_and_checker_is_in_its_registry() {
    let mut mismatches = Vec::new();
    for (folder, names) in [("src/protocols", named_protocols()), ("src/checkers", checks())] {
        let path = format!("{folder}/mod.rs");
        let registry = Source::new(path.clone(), read(&path)).production;
        let listed =
            |name: &String| !word_offsets(&registry, &(name.replace('/', "::") + "::")).is_empty();
        let missing = names.into_iter().filter(|name| !listed(name));
        mismatches
            .extend(missing.map(|name| format!("{folder}/{name}.rs:1: not in {folder}/mod.rs")));
    }
    assert_no_violations("the registry names every file, as `name::…`", &mismatches);
}

#[test]
fn every_protocol_has_a_scenario_folder_and_vice_versa() {
    let mut patterns = named_protocols();
    // Their scenarios come with their programs, in `sdk` and `tests/servers`.
    patterns.retain(|name| name != "process" && name != "servers");
    patterns.push("system".to_owned());
    let scenarios = scenarios();
    let folder = |path: &String| String::from(path.split('/').nth(1).unwrap_or_default());
    let strays = scenarios.iter().filter(|path| !patterns.contains(&folder(path)));
    let strays = strays.filter(|path| !CROSS_PROTOCOL_FOLDERS.contains(&folder(path).as_str()));
    let bare = patterns.iter().filter(|name| !scenarios.iter().any(|path| folder(path) == **name));
    let mut mismatches: Vec<_> = strays.map(|path| format!("{path}:1: no such pattern")).collect();
    mismatches
        .extend(bare.map(|name| format!("src/protocols/{name}.rs:1: no scenarios/{name}/*.ron")));
    assert_no_violations("a scenario folder is named after its protocol", &mismatches);
}

#[test]
fn every_scenario_begins_with_a_descriptive_comment() {
    let undocumented = |path: &&String| {
        let text = read(path);
        let story: Vec<_> = text.lines().take_while(|line| line.starts_with("//")).collect();
        story.len() < 2 && story.concat().chars().count() < 60
    };
    let undocumented: Vec<_> =
        scenarios().iter().filter(undocumented).map(|path| format!("{path}:1")).collect();
    assert_no_violations("begin with a comment of two lines or sixty characters", &undocumented);
}

/// Returns whether a line has an absolute path in this folder.
fn names_path_in(line: &str, folder: &str) -> bool {
    let continues_path = |c: char| c.is_alphanumeric() || "_-./~".contains(c);
    line.match_indices(&format!("{folder}/")).any(|(at, _)| !line[..at].ends_with(continues_path))
}

#[test]
fn no_file_contains_the_absolute_path_of_the_checkout() {
    assert!(names_path_in("cd /a/b/src", "/a/b") && !names_path_in("cd ./a/b/src", "/a/b"));
    let checkout = env!("CARGO_MANIFEST_DIR");
    // A container may mount the checkout at a name such as `/app`, which is also that of a route.
    let is_distinctive = checkout.matches('/').count() > 1;
    let mut found = Vec::new();
    for file in non_generated_files() {
        for (index, line) in read(&file).lines().enumerate() {
            if is_distinctive && names_path_in(line, checkout) {
                found.push(format!("{file}:{}: {line}", index + 1));
            }
        }
    }
    assert_no_violations("paths begin at the repository's root", &found);
}

/// Applies a rule to each file, and fails with the location and text of every violation.
fn enforce(rule: &str, sources: &[Source], check: impl Fn(&Source, &mut Vec<(usize, String)>)) {
    let mut found = Vec::new();
    for source in sources {
        let mut broken = Vec::new();
        check(source, &mut broken);
        broken.sort();
        found.extend(broken.iter().map(|(line, what)| format!("{}:{line}: {what}", source.path)));
    }
    assert_no_violations(rule, &found);
}

/// Fails if production code contains one of these words.
fn forbid(rule: &str, sources: &[Source], words: &[&str]) {
    enforce(rule, sources, |source, broken| {
        for word in words {
            let lines = word_offsets(&source.production, word).into_iter();
            let lines = lines.map(|offset| line_of(&source.production, offset));
            broken.extend(lines.map(|line| (line, String::from(*word))));
        }
    });
}

fn assert_no_violations(rule: &str, found: &[String]) {
    assert!(found.is_empty(), "{rule}:\n  {}\n", found.join("\n  "));
}

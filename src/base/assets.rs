//! The text files that are part of the program: scenarios, exercises, the book, pages and the SDK.
//!
//! ```text
//!   release build, WebAssembly ──────────────────────────────▶ the copy that `build.rs` embedded
//!   development build ──▶ is the source tree there? ──no───────┘
//!                                                   └─yes──▶ its files, read once per process
//! ```
//!
//! Editing one of these files therefore compiles nothing during development. This is the only code
//! below `cli` that reads files, and it reads only the folders that `build.rs` embeds.

#[cfg(live_assets)]
mod read;

/// The relative path and the text of each file of a folder, sorted by path.
type Files = &'static [(&'static str, &'static str)];

/// A folder of the source tree that is built into the program.
pub(crate) struct Assets {
    /// Relative to the package's root.
    folder: &'static str,
    embedded: Files,
    #[cfg(live_assets)]
    live: std::sync::OnceLock<Files>,
}

macro_rules! assets {
    ($table:literal) => {
        Assets::new(include!(concat!(env!("OUT_DIR"), "/", $table)))
    };
}

/// The hand-written pages of the book. Empty in WebAssembly.
pub(crate) static BOOK: Assets = assets!("book.rs");
/// The built-in course.
pub(crate) static COURSE: Assets = assets!("course.rs");
/// The shipped scenarios and studies. WebAssembly omits the studies.
pub(crate) static SCENARIOS: Assets = assets!("scenarios.rs");
/// The Python package that `new` copies into a project.
#[cfg(not(target_family = "wasm"))]
pub(crate) static PYTHON_SDK: Assets = assets!("sdk.rs");
/// The pytest plugin, which `new app` copies too.
#[cfg(not(target_family = "wasm"))]
pub(crate) static PYTEST_PLUGIN: Assets = assets!("plugin.rs");
/// The Python projects that `new` writes, each in a folder.
#[cfg(not(target_family = "wasm"))]
pub(crate) static PYTHON_TEMPLATES: Assets = assets!("templates.rs");
/// The playground's page.
pub(crate) static PLAYGROUND: Assets = assets!("playground.rs");
/// The style sheet of a report's architecture section.
pub(crate) static ARCHITECTURE: Assets = assets!("architecture.rs");
/// The scripts, style sheets and body of a report. WebAssembly omits the scripts.
pub(crate) static REPORT: Assets = assets!("report.rs");

impl Assets {
    const fn new((folder, embedded): (&'static str, Files)) -> Self {
        Self {
            folder,
            embedded,
            #[cfg(live_assets)]
            live: std::sync::OnceLock::new(),
        }
    }

    #[cfg(not(live_assets))]
    pub(crate) fn files(&self) -> Files {
        self.embedded
    }

    #[cfg(live_assets)]
    pub(crate) fn files(&self) -> Files {
        self.live.get_or_init(|| self.files_in(env!("CARGO_MANIFEST_DIR").as_ref()))
    }

    /// Reads the folder in the source tree at `root`, or returns the embedded copy if it is gone.
    #[cfg(live_assets)]
    fn files_in(&self, root: &std::path::Path) -> Files {
        let folder = root.join(self.folder);
        if !folder.is_dir() {
            return self.embedded;
        }
        let files = read::files_below(&folder).expect("the source tree's assets are readable text");
        files
            .into_iter()
            .map(|(path, text)| (&*path.leak(), &*text.leak()))
            .collect::<Vec<_>>()
            .leak()
    }

    /// Returns the text of the file at a relative path.
    pub(crate) fn get(&self, path: &str) -> Option<&'static str> {
        self.files().iter().find(|(known, _)| *known == path).map(|(_, text)| *text)
    }

    /// Returns the text of a file that the code names.
    pub(crate) fn text(&self, path: &str) -> &'static str {
        self.get(path).unwrap_or_else(|| panic!("{}/{path} is not among the assets", self.folder))
    }

    /// Concatenates files that the code names.
    pub(crate) fn concat(&self, paths: &[&str]) -> String {
        paths.iter().map(|path| self.text(path)).collect()
    }
}

#[cfg(live_assets)]
#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, path::Path};

    #[test]
    fn a_development_build_prefers_the_source_tree_to_its_embedded_copy() {
        let root = Path::new(env!("OUT_DIR")).join("live_assets");
        _ = fs::remove_dir_all(&root);
        let assets = Assets::new(("folder", &[("a.ron", "embedded")]));
        assert_eq!(assets.files_in(&root), [("a.ron", "embedded")]);

        fs::create_dir_all(root.join("folder/new")).unwrap();
        for name in ["a.ron", "new/b.ron", "a.ron~", ".a.ron.swp", "code.rs"] {
            fs::write(root.join("folder").join(name), "edited").unwrap();
        }
        assert_eq!(assets.files_in(&root), [("a.ron", "edited"), ("new/b.ron", "edited")]);
    }

    #[test]
    fn bytecode_and_reports_beside_the_python_sdk_are_no_assets() {
        let root = Path::new(env!("OUT_DIR")).join("python_assets");
        let folder = root.join("sdk/python/templates");
        fs::create_dir_all(folder.join("__pycache__")).unwrap();
        fs::write(folder.join("__pycache__/node.pyc"), [0xff]).unwrap();
        fs::write(folder.join("report.html"), "").unwrap();
        fs::write(folder.join("node.py"), "pass").unwrap();
        let assets = Assets::new(("sdk/python/templates", &[]));
        assert_eq!(assets.files_in(&root), [("node.py", "pass")]);
    }
}

//! Checks many histories with one run of `judge`, for models and levels that only it offers.
//!
//! Starting the program once per history would take far longer than the checks.

use super::files::judge;
use serde_json::Value as Json;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// A temporary folder with one file per history.
pub(super) struct Batch {
    folder: PathBuf,
    count: usize,
}

impl Batch {
    /// Writes each history to its own file in a fresh temporary folder.
    pub(super) fn new(name: &str, histories: &[String]) -> Self {
        let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("batches").join(name);
        _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("the folder can be created");
        for (index, text) in histories.iter().enumerate() {
            fs::write(folder.join(format!("{index}.jsonl")), text)
                .expect("the file can be written");
        }
        Self { folder, count: histories.len() }
    }

    /// Runs `splitbrain judge` on the folder, and returns each history's JSON results, one per
    /// property.
    pub(super) fn judge(&self, arguments: &[&str]) -> Vec<Vec<Json>> {
        let output = judge(
            &self.folder,
            &[&["--format", "json", "--files", "separate"], arguments].concat(),
        );
        assert_ne!(output.code, Some(2), "{}", output.stderr);
        let objects: Vec<Json> = serde_json::from_str(&output.stdout).expect(&output.stderr);
        let mut results = vec![Vec::new(); self.count];
        for object in objects {
            let path = object["history"].as_str().map(Path::new);
            let index = path.and_then(|path| path.file_stem()?.to_str()?.parse::<usize>().ok());
            results[index.expect("each file is named by its index")].push(object);
        }
        assert!(results.iter().all(|result| !result.is_empty()), "{}", output.stderr);
        results
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        _ = fs::remove_dir_all(&self.folder);
    }
}

/// Returns the name of the anomaly, or `None` if the property is not violated.
#[track_caller]
pub(super) fn anomaly(result: &Json) -> Option<&str> {
    assert_ne!(result["verdict"], "unknown", "{result}");
    result["witness"]["anomaly"].as_str()
}

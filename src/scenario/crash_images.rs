//! The section `crash_images`: the disk's atomic unit, and the writes that survive a given crash.
//!
//! ```text
//!   crash_images: (atomic_bytes: 1, kept: [(fault: "power", write: 2, bytes: [(0, 100)])])
//! ```

use super::{
    model::{Fault, FaultSpec},
    write::line,
};
use crate::{
    base::{
        draws::name_hash,
        model_version::{Correction, ModelVersion},
    },
    engine::storage::{
        disk::SECTOR_BYTES,
        file_system::{DiskRules, FileSystem, Hazard},
        images::{CrashModel, KeptWrite},
    },
    scenario::prelude::*,
};
use serde::{Deserialize, Serialize};

/// The name of the section.
pub(crate) const SECTION: &str = "crash_images";
const ATOMIC_BYTES_MAX: u32 = 65_536;

crate::settings! {
    /// What a power failure leaves of the unsynced writes to files.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct CrashImages {
        /// The number of bytes that the disk writes atomically: a power of two from 1 to 65,536. A
        /// write can tear at every multiple of it.
        pub(crate) atomic_bytes: u32,
        /// Whether unsynced creations, renames and removals survive in any order, instead of as a
        /// prefix. Under the file system `Posix` they always do; under `Ext4` they never do.
        pub(crate) reorders_names: bool,
        /// The kinds of damage that no crash does, so that a known failure hides no rarer one. It needs
        /// the file system `Ext4` or `Posix`.
        pub(crate) without: Vec<Hazard>,
        /// The writes that survive a crash. A fault that has a line here loses all its other unsynced
        /// writes. By default the seed chooses.
        pub(crate) kept: Vec<KeptLine>,
    }

    /// An unsynced write, or a part of one, that survives a crash.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct KeptLine {
        /// The id of the `Crash` or `FailForce`.
        pub(crate) fault: String,
        /// The position among the node's unsynced writes and changes of length, counted from 1. If
        /// names survive in any order, their changes count too.
        pub(crate) write: u32,
        /// The parts that survive, as offsets from the start of the write; by default all of it. Each
        /// grows to whole atomic units. With an empty list, only the file's growth survives.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(crate) bytes: Option<Vec<(u32, u32)>>,
        /// In place of `bytes`: only the file's growth survives, and under `Ext4` it stops at the first
        /// end of a block from this length on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(crate) length: Option<u32>,
    }
}

impl Default for CrashImages {
    fn default() -> Self {
        Self {
            atomic_bytes: SECTOR_BYTES as u32,
            reorders_names: false,
            without: Vec::new(),
            kept: Vec::new(),
        }
    }
}

impl KeptLine {
    /// Returns the lines that give a fault this image.
    pub(crate) fn of_image(fault: &str, image: &[KeptWrite]) -> Vec<Self> {
        let line = |kept: &KeptWrite| Self {
            fault: fault.to_owned(),
            write: kept.write,
            bytes: kept.bytes.clone(),
            length: kept.length,
        };
        image.iter().map(line).collect()
    }
}

impl CrashImages {
    /// Returns the section in scenario syntax, or `None` if it has only defaults.
    pub(super) fn text(&self) -> Option<String> {
        let mut fields = Vec::new();
        if self.atomic_bytes != Self::default().atomic_bytes {
            fields.push(format!("atomic_bytes: {}", self.atomic_bytes));
        }
        if self.reorders_names {
            fields.push("reorders_names: true".to_owned());
        }
        if !self.without.is_empty() {
            fields.push(format!("without: {:?}", self.without));
        }
        if !self.kept.is_empty() {
            let lines: String =
                self.kept.iter().map(|it| format!("        {},\n", line(it))).collect();
            fields.push(format!("kept: [\n{lines}    ]"));
        }
        (!fields.is_empty()).then(|| format!("({})", fields.join(", ")))
    }

    /// Returns the section that gives a model, without its scripted images.
    pub(crate) fn of_model(model: &CrashModel) -> Self {
        let reorders_names = model.rules.reorders_names && !model.rules.is_real();
        let without = model.rules.without.iter().collect();
        Self { atomic_bytes: model.atomic_bytes, reorders_names, without, kept: Vec::new() }
    }

    pub(super) fn model(&self, file_system: FileSystem, version: ModelVersion) -> CrashModel {
        // Version 6 has added the real file systems, so they have the corrections up to that.
        let mut rules = DiskRules { version, ..DiskRules::of(file_system) };
        if rules.is_real() {
            rules.without = self.without.iter().copied().collect();
        } else {
            rules.reorders_names = self.reorders_names;
            rules.has_possible_images_only = version.has(Correction::PossibleImagesOnly);
        }
        let mut model = CrashModel {
            atomic_bytes: self.atomic_bytes,
            has_all_images: rules.is_real() || version.has(Correction::AllCrashImages),
            rules,
            ..CrashModel::default()
        };
        for KeptLine { fault, write, bytes, length } in &self.kept {
            let kept = KeptWrite { write: *write, bytes: bytes.clone(), length: *length };
            model.scripted.entry_or_default(name_hash(fault)).push(kept);
        }
        model
    }

    /// Returns the errors and the warnings of the section.
    pub(super) fn check(
        &self,
        text: &str,
        root: &SyntaxNode,
        faults: &[Fault],
        file_system: FileSystem,
    ) -> Vec<Diagnostic> {
        let Some(section) = root.field(text, SECTION) else { return Vec::new() };
        let span_of = |node: &SyntaxNode, field| node.field(text, field).unwrap_or(node).span;
        let mut found = Vec::new();
        let unit = self.atomic_bytes;
        if !unit.is_power_of_two() || ATOMIC_BYTES_MAX < unit {
            let message = format!(
                "`atomic_bytes` is {unit}, but must be a power of two from 1 to {ATOMIC_BYTES_MAX}"
            );
            let error =
                Diagnostic::error(Code::BadSetting, span_of(section, "atomic_bytes"), message);
            found.push(error.label("here").help("write 512 for a sector, or 1 for no atomicity"));
        }
        if self.reorders_names && file_system == FileSystem::Ext4 {
            let message = "`Ext4` keeps names in order, so `reorders_names` has no effect";
            let warning =
                Diagnostic::warning(Code::BadSetting, span_of(section, "reorders_names"), message);
            found.push(warning.label("no effect").help("write `file_system: Posix`"));
        }
        if !self.without.is_empty() && file_system == FileSystem::Simple {
            let message = "the file system is `Simple`, so `without` has no effect";
            let warning =
                Diagnostic::warning(Code::BadSetting, span_of(section, "without"), message);
            found.push(warning.label("no effect").help("write `file_system: Ext4`"));
        }

        let nodes = section.field(text, "kept").map_or(&[][..], SyntaxNode::items);
        for (kept, node) in self.kept.iter().zip(nodes) {
            found.extend(kept.check_fault(faults, span_of(node, "fault")));
            if kept.write == 0 {
                let message = "writes are counted from 1";
                let error =
                    Diagnostic::error(Code::ZeroNotAllowed, span_of(node, "write"), message);
                let oldest = Fix { label: "`write: 1`".to_owned(), ..Fix::write(error.span, "1") };
                let offer = Offer::new("write ", [oldest]).tail(" for the oldest one");
                found.push(error.label("here").offer(offer));
            }
            if kept.bytes.is_some() && kept.length.is_some() {
                let message = "a line has either `bytes` or `length`";
                let error = Diagnostic::error(Code::BadSetting, span_of(node, "length"), message);
                found.push(error.label("here").help("write two lines for this write"));
            }
            if let Some((from, to)) = kept.bytes.iter().flatten().find(|(from, to)| to <= from) {
                let message = format!("from {from} to {to} is an empty range");
                let error = Diagnostic::error(Code::EmptyWindow, span_of(node, "bytes"), message);
                found.push(error.label("here").help("the first sector is `(0, 512)`"));
            }
        }
        found
    }
}

impl KeptLine {
    /// A missing fault is only a warning, because `--set` and `why` remove faults from a scenario.
    fn check_fault(&self, faults: &[Fault], span: Span) -> Option<Diagnostic> {
        let id = &self.fault;
        let is_crash =
            |it: &&Fault| matches!(it.r#do, FaultSpec::Crash { .. } | FaultSpec::FailForce { .. });
        let crashes = || faults.iter().filter(is_crash);
        match crashes().find(|fault| fault.id == *id).map(|fault| &fault.r#do) {
            None => {
                let message = format!("no crash is called `{id}`, so this line has no effect");
                let warning = Diagnostic::warning(Code::NeverFires, span, message).label("here");
                Some(warning.suggest(id, "crashes", crashes().map(|fault| fault.id.as_str())))
            }
            Some(
                FaultSpec::Crash { sectors: Some(_), .. }
                | FaultSpec::FailForce { sectors: Some(_), .. },
            ) => {
                let message = format!("the `sectors` of `{id}` already say what survives");
                let error = Diagnostic::error(Code::BadSetting, span, message).label("here");
                Some(error.help("remove `sectors` from the fault, or remove this line"))
            }
            Some(_) => None,
        }
    }
}

//! The user's cache of clusters, which outlives a command.
//!
//! ```text
//!   KEY-RANDOM.draft ──rename──▶ KEY.cluster: checksum │ a line of JSON │ an archive
//! ```
//!
//! Commands share it without locks: an entry appears whole and never changes, and a reader's open
//! file survives its replacement. An entry with a wrong checksum counts as absent.

#![expect(clippy::disallowed_types, reason = "entries age in wall-clock time")]

use crate::base::order::Order as _;
use serde::{Serialize, de::DeserializeOwned};
use sha2::{Digest as _, Sha256};
use std::{
    fs::{DirBuilder, File},
    io::{self, BufRead as _, BufReader, Read, Seek as _, SeekFrom, Write as _},
    os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

/// The size beyond which the least recently used entries are removed.
const BYTES_MAX: u64 = 1 << 30;
/// An older draft is that of a command that was killed.
const DRAFT_AGE_MAX: Duration = Duration::from_secs(600);
const CHECKSUM_BYTES: usize = 4;
const ENTRY: &str = "cluster";
const DRAFT: &str = "draft";

/// The digest of all that an entry depends on.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Key(String);

impl Key {
    pub(super) fn of(inputs: &impl Serialize) -> Self {
        let text = serde_json::to_vec(inputs).expect("the inputs are texts and numbers");
        Self(format!("{:x}", Sha256::digest(text)))
    }
}

pub(super) fn checksum(reader: impl Read) -> io::Result<u32> {
    let mut writer = crc32c::Crc32cWriter::new(io::sink());
    io::copy(&mut BufReader::with_capacity(1 << 18, reader), &mut writer)?;
    Ok(writer.crc32c())
}

#[derive(Debug)]
pub(super) struct Cache {
    pub(super) folder: PathBuf,
}

fn chosen_folder() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
    if let Some(folder) = variable("SPLITBRAIN_CACHE") {
        return (folder != Path::new("off")).then_some(folder);
    }
    let caches = variable("XDG_CACHE_HOME").filter(|folder| folder.is_absolute());
    Some(caches.or_else(|| Some(variable("HOME")?.join(".cache")))?.join("splitbrain"))
}

impl Cache {
    /// Returns `None` if the cache is turned off, or if its folder is not this user's alone.
    pub(super) fn open() -> Option<Self> {
        let folder = chosen_folder()?.join("postgres");
        DirBuilder::new().recursive(true).mode(0o700).create(&folder).ok()?;
        is_private(&File::open(&folder).ok()?).then_some(Self { folder })
    }

    fn path(&self, key: &Key) -> PathBuf {
        self.folder.join(&key.0).with_extension(ENTRY)
    }

    /// Returns the header of an intact entry, and its file at the start of the archive.
    pub(super) fn read<H: DeserializeOwned>(&self, key: &Key) -> Option<(H, File)> {
        let mut file = File::open(self.path(key)).ok().filter(is_private)?;
        let mut expected = [0; CHECKSUM_BYTES];
        file.read_exact(&mut expected).ok()?;
        if checksum(&file).ok()?.to_be_bytes() != expected {
            return None;
        }

        let mut header = String::new();
        file.seek(SeekFrom::Start(CHECKSUM_BYTES as u64)).ok()?;
        BufReader::new(&file).read_line(&mut header).ok()?;
        file.seek(SeekFrom::Start((CHECKSUM_BYTES + header.len()) as u64)).ok()?;
        _ = file.set_modified(SystemTime::now());
        Some((serde_json::from_str(&header).ok()?, file))
    }

    /// Adds or replaces an entry. `archive` appends to the file that it gets.
    #[expect(clippy::disallowed_methods, reason = "commands in containers share process ids")]
    pub(super) fn write(
        &self,
        key: &Key,
        header: &impl Serialize,
        archive: impl FnOnce(File) -> io::Result<()>,
    ) -> io::Result<()> {
        let draft = self.folder.join(format!("{}-{:08x}.{DRAFT}", key.0, rand::random::<u32>()));
        let mut file =
            File::options().read(true).write(true).create_new(true).mode(0o600).open(&draft)?;
        let fill = || {
            file.write_all(&[0; CHECKSUM_BYTES])?;
            writeln!(file, "{}", serde_json::to_string(header)?)?;
            archive(file.try_clone()?)?;
            file.seek(SeekFrom::Start(CHECKSUM_BYTES as u64))?;
            file.write_all_at(&checksum(&file)?.to_be_bytes(), 0)?;
            std::fs::rename(&draft, self.path(key))
        };
        let written = fill().inspect_err(|_| _ = std::fs::remove_file(&draft));
        self.trim();
        written
    }

    fn trim(&self) {
        let mut entries = Vec::new();
        for path in
            std::fs::read_dir(&self.folder).into_iter().flatten().flatten().map(|it| it.path())
        {
            let Ok(status) = path.metadata() else { continue };
            let age = status.modified().ok().and_then(|at| at.elapsed().ok()).unwrap_or_default();
            match path.extension().and_then(|extension| extension.to_str()) {
                Some(ENTRY) => entries.push((age, status.len(), path)),
                Some(DRAFT) if DRAFT_AGE_MAX < age => _ = std::fs::remove_file(path),
                _ => {}
            }
        }

        entries.order();
        let mut kept_bytes = 0;
        for (_, bytes, path) in entries {
            if kept_bytes + bytes <= BYTES_MAX {
                kept_bytes += bytes;
            } else {
                _ = std::fs::remove_file(path);
            }
        }
    }
}

fn is_private(file: &File) -> bool {
    const GROUP_AND_OTHERS: u32 = 0o077;
    file.metadata().is_ok_and(|status| {
        status.uid() == rustix::process::geteuid().as_raw() && status.mode() & GROUP_AND_OTHERS == 0
    })
}

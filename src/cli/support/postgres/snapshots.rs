//! Saves clusters in the cache, and starts them from it.
//!
//! The server's user runs `tar`, and gets the cache's file as a stream. A cache that cannot be read or
//! written costs only time, so no error of it stops a command.

use super::{administered::Administered, cache::Key, cluster::start_failure, site::Site};
use crate::{linux::support::temporary_folder::Subfolder, sql::server::Failure};
use serde::{Deserialize, Serialize};
use std::{fs::File, io, process::Stdio};

/// The versions of what can be upgraded without the server: its extensions, libc and ICU.
const LIBRARY_VERSIONS: &str = "SELECT md5(concat(
    ARRAY(SELECT (name, default_version) FROM pg_available_extensions ORDER BY name),
    ARRAY(SELECT pg_collation_actual_version(min(oid)) FROM pg_collation
        WHERE collversion IS NOT NULL GROUP BY collprovider ORDER BY collprovider)))";

#[derive(Serialize, Deserialize)]
struct Header {
    libraries: String,
    /// What the caller has saved with the cluster.
    note: String,
}

impl Site {
    /// Shuts a cluster down, adds it to the cache if there is one, and returns its files.
    pub(super) fn save(
        &self,
        mut server: Administered,
        key: &Key,
        note: &str,
    ) -> Result<Subfolder, Failure> {
        let header = Header { libraries: server.value(LIBRARY_VERSIONS)?, note: note.to_owned() };
        let files = server.cluster.into_folder();

        let archive = |file: File| {
            let mut command = self.installation.command("tar");
            command.args(["-cf", "-", "."]).current_dir(files.data());
            let status = command.stdout(file).stderr(Stdio::null()).status()?;
            status.success().then_some(()).ok_or_else(|| io::Error::other("tar has failed"))
        };
        _ = self.cache.as_ref().map(|cache| cache.write(key, &header, archive));
        Ok(files)
    }

    /// Starts a cluster from the cache, if `is_current` accepts its note.
    pub(super) fn load(
        &self,
        key: &Key,
        is_current: &mut dyn FnMut(&str) -> bool,
    ) -> Option<Administered> {
        let (header, archive) = self.cache.as_ref()?.read::<Header>(key)?;
        let mut server = is_current(&header.note).then(|| self.unpack(archive))?.ok()?;
        (server.value(LIBRARY_VERSIONS).ok()? == header.libraries).then_some(server)
    }

    fn unpack(&self, archive: File) -> Result<Administered, Failure> {
        let files = self.folder.add_subfolder().map_err(start_failure)?;
        let mut command = self.installation.command("tar");
        self.run(command.args(["-xf", "-"]).current_dir(files.data()).stdin(archive))?;
        self.start(files)
    }
}

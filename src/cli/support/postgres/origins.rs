//! The databases from which templates are built: the empty one, and those that set-ups have left.
//!
//! ```text
//!   the cache ── or else initdb, bootstrap.sql ──▶ the empty cluster
//!   the cache ──▶ a cluster with a schema and a set-up
//! ```

use super::{
    administered::{Administered, SUPERUSER},
    binaries::Installation,
    cache::{Key, checksum},
    cluster::{SETTINGS, start_failure},
    database::Database,
    site::Site,
};
use crate::{
    base::model_version::{Correction, ModelVersion},
    linux::support::temporary_folder::Subfolder,
    sql::server::{self, Failure},
};
use std::{
    fs::File,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

const INITDB_ARGUMENTS: [&str; 7] = [
    "--no-sync",
    "--wal-segsize=1",
    "--auth=trust",
    "-U",
    SUPERUSER,
    "--encoding=UTF8",
    "--locale=C",
];

/// Makes `template1` the scenario's database. Each database that is left out makes copies faster.
const PREPARATION: [&str; 7] = [
    "CREATE ROLE simulation LOGIN",
    "CREATE ROLE observer LOGIN BYPASSRLS IN ROLE simulation",
    "UPDATE pg_database SET datistemplate = false",
    "DROP DATABASE template0",
    "ALTER DATABASE template1 RENAME TO simulation",
    "ALTER DATABASE simulation OWNER TO simulation",
    "REVOKE ALL ON DATABASE postgres FROM PUBLIC",
];

/// The part of an empty cluster that depends on the version of the models.
#[derive(serde::Serialize)]
struct Recipe {
    /// The first that the system has is used.
    character_types: &'static [&'static str],
    scripts: &'static [&'static str],
}

const BOOTSTRAP: &str = include_str!("bootstrap.sql");
/// Without and with `Correction::ClusterAdditions`.
const RECIPES: [Recipe; 2] = [
    Recipe { character_types: &["C"], scripts: &[BOOTSTRAP] },
    Recipe {
        character_types: &["C.UTF-8", "en_US.UTF-8"],
        scripts: &[BOOTSTRAP, include_str!("corrections.sql")],
    },
];

#[derive(Debug)]
pub(super) struct Origins {
    site: Arc<Site>,
    /// For each recipe, the empty cluster that this command has created.
    created: [OnceLock<Result<Subfolder, Failure>>; 2],
    has_loaded_empty: AtomicBool,
    has_loaded_setup: AtomicBool,
}

/// Returns the cache's key of a database that was filled from `source`. Any change of splitbrain may
/// change what SQL does, so the key covers its executable.
pub(super) fn key_of(site: &Site, source: &str) -> Option<Key> {
    site.cache.as_ref()?;
    // The path of a running program may lead to a newer one.
    let executable =
        File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?)).ok()?;
    let build = (executable.metadata().ok()?.len(), checksum(&executable).ok()?);
    Some(Key::of(&(site.installation.identity(), build, listed_extensions(), source)))
}

/// Returns the names in `SPLITBRAIN_EXTENSIONS`. An untrusted extension may read files or reach the
/// network, so only the user of the command can ask for one, and no scenario file can.
fn listed_extensions() -> Vec<String> {
    let list = std::env::var_os("SPLITBRAIN_EXTENSIONS").unwrap_or_default();
    let list = list.to_string_lossy();
    list.split([',', ' ']).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Creates the listed extensions in the schema `public`, as the superuser.
fn create_extensions(server: &mut Administered) -> Result<(), Failure> {
    let names = listed_extensions();
    if names.is_empty() {
        return Ok(());
    }

    let backend = server.connect_as_superuser()?;
    server.execute_on(backend, &["SET search_path = public"])?;
    for name in names {
        let quoted = name.replace('"', "\"\"");
        let sql = format!(r#"CREATE EXTENSION IF NOT EXISTS "{quoted}" CASCADE"#);
        server.execute_on(backend, &[sql.as_str()]).map_err(|failure| Failure {
            help: format!("install `{name}` for this PostgreSQL, or take it off the list"),
            ..failure
        })?;
    }
    server.close_all(&[])
}

impl Origins {
    pub(super) fn new(installation: &Installation) -> Result<Self, Failure> {
        Ok(Self {
            site: Arc::new(Site::create(installation)?),
            created: Default::default(),
            has_loaded_empty: AtomicBool::new(false),
            has_loaded_setup: AtomicBool::new(false),
        })
    }

    pub(super) fn has_cache(&self) -> bool {
        self.site.cache.is_some()
    }

    /// Returns the empty database of a new cluster.
    pub(super) fn empty(
        &self,
        version: ModelVersion,
    ) -> Result<Box<dyn server::Database>, Failure> {
        let index = usize::from(version.has(Correction::ClusterAdditions));
        let recipe = &RECIPES[index];
        let identity = self.site.installation.identity();
        let key = Key::of(&(identity, INITDB_ARGUMENTS, SETTINGS, PREPARATION, recipe));

        let mut server = if self.created[index].get().is_none()
            && let Some(server) = self.site.load(&key, &mut |_| true)
        {
            self.has_loaded_empty.store(true, Ordering::Relaxed);
            server
        } else {
            let files = self.created[index].get_or_init(|| self.create(recipe, &key));
            self.site.start_copy(files.as_ref().map_err(Clone::clone)?)?
        };
        create_extensions(&mut server)?;
        Ok(Box::new(Database::to_fill(server, &self.site)))
    }

    fn create(&self, recipe: &Recipe, key: &Key) -> Result<Subfolder, Failure> {
        let Site { installation, folder, .. } = &*self.site;
        let files = folder.add_subfolder().map_err(start_failure)?;
        let run_initdb = |character_type| {
            let mut command = installation.command(installation.folder.join("initdb"));
            command.args(INITDB_ARGUMENTS).args(["--lc-ctype", character_type]);
            self.site.run(command.arg(files.data()))
        };
        if let Err(first) = run_initdb(recipe.character_types[0])
            && !recipe.character_types[1..].iter().any(|other| run_initdb(other).is_ok())
        {
            return Err(first);
        }

        let mut server = self.site.start(files)?;
        server.execute(&PREPARATION)?;
        let backend = server.connect_as_superuser()?;
        server.execute_on(backend, recipe.scripts)?;
        self.site.save(server, key, "")
    }

    /// Returns a database that an earlier command has saved.
    pub(super) fn saved(
        &self,
        source: &str,
        is_current: &mut dyn FnMut(&str) -> bool,
    ) -> Option<Box<dyn server::Database>> {
        let server = self.site.load(&key_of(&self.site, source)?, is_current)?;
        self.has_loaded_setup.store(true, Ordering::Relaxed);
        Some(Box::new(Database::to_fill(server, &self.site)))
    }

    /// Says what has come from the cache, if anything.
    pub(super) fn cache_note(&self) -> Option<String> {
        let folder = self.site.cache.as_ref()?.folder.display();
        let uses = [
            (&self.has_loaded_setup, "the set-up's database"),
            (&self.has_loaded_empty, "the empty cluster"),
        ];
        let (_, what) = uses.into_iter().find(|(is_used, _)| is_used.load(Ordering::Relaxed))?;
        Some(format!("{what} came from the cache in {folder}; SPLITBRAIN_CACHE=off turns it off"))
    }

    /// Removes the files of all clusters, once they have ended.
    pub(super) fn remove_all(&self) {
        self.site.folder.remove();
    }
}

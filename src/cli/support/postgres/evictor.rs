//! Makes a running server forget relations, so that their files can be replaced.
//!
//! ```text
//!   the scenario's backends ── database 7 ──▶ catalogs in base/7 ────────────┬─▶ base/7/16400
//!   the evictor ────────────── database 7 ──▶ catalogs in another tablespace ┘
//! ```
//!
//! `DROP TABLE` does all that is needed: it discards a relation's shared buffers, tells every backend
//! to reload what it knows of the relation, and has the next checkpoint remove the files. But it also
//! changes the catalogs, which a run can read. So the evictor is a backend that has the id of the
//! scenario's database, by which the server addresses buffers and invalidations, but catalogs of its
//! own. It drops stand-ins there.

use super::{administered::Administered, relations::Relation, site::Site};
use crate::sql::server::{Backend, DATABASE, Failure};

/// The id of a tablespace that exists only as a folder.
const TABLESPACE: u32 = 1;
const DEFAULT_TABLESPACE: u32 = 1663;
/// Makes the database `$1` the only one in the tablespace `$2`, under the id `$3`.
const COPY_SCRIPT: &str = r#"rm -rf "$2" && mkdir -p "$2" && exec cp -Rp "base/$1" "$2/$3""#;

#[derive(Clone, Copy, Debug)]
pub(super) struct Evictor(pub(super) Backend);

impl Evictor {
    /// A checkpoint must precede this, because it copies the files of the database `postgres`.
    pub(super) fn start(server: &mut Administered, site: &Site) -> Result<Self, Failure> {
        let catalog = server.value("SELECT catalog_version_no FROM pg_control_system()")?;
        let folder = format!("pg_tblspc/{TABLESPACE}/PG_{}_{catalog}", site.installation.major);
        let mut command = site.installation.command("/bin/sh");
        command.current_dir(server.cluster.data()).args(["-c", COPY_SCRIPT, "copy"]);
        site.run(command.args([server.id_of("postgres")?, folder, server.id_of(DATABASE)?]))?;

        // A backend reads the tablespace of its database only when it starts.
        let point_at = |id| {
            format!("UPDATE pg_database SET dattablespace = {id} WHERE datname = '{DATABASE}'")
        };
        server.execute(&[&point_at(TABLESPACE)])?;
        let backend = server.connect_as_superuser()?;
        server.execute(&[&point_at(DEFAULT_TABLESPACE)])?;

        server.execute_on(backend, &["SET search_path = public", include_str!("evictor.sql")])?;
        Ok(Self(backend))
    }

    /// Removes the relations from the server's memory, and their files from its folder.
    pub(super) fn evict(
        self,
        server: &mut Administered,
        relations: &[Relation],
    ) -> Result<(), Failure> {
        let ids: Vec<u32> = relations.iter().map(|relation| relation.id).collect();
        let files: Vec<u32> = relations.iter().map(|relation| relation.file).collect();
        let call = format!("CALL evict(ARRAY{ids:?}, ARRAY{files:?})");
        server.execute_on(self.0, &[&call, "CHECKPOINT"]).map(drop)
    }
}

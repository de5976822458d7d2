//! The files of a database's tables, indexes and sequences: which have changed, and their originals.
//!
//! A file that equals its original has the modification time 0. So after a checkpoint, the times show
//! every write, also that of a transaction that rolled back, or of a read that pruned a page.
//!
//! Root runs the server as another user, so no link in the server's folders is followed.

use super::{administered::Administered, cluster::failure};
use crate::sql::server::Failure;
use rustix::fs::{AtFlags, Dir, Mode, OFlags, Timespec, Timestamps};
use std::{
    collections::BTreeMap,
    ffi::{CStr, CString},
    fs::File,
    io,
    os::{fd::OwnedFd, unix::fs::fchown},
    path::Path,
};

/// The first reader of a row marks it as committed. Unless the template has those marks, every run
/// seems to change the catalogs.
const READ_CATALOGS: &str = "DO $$ DECLARE name regclass; BEGIN
    FOR name IN SELECT oid FROM pg_class WHERE oid < 16384 AND relkind IN ('r', 't') LOOP
        EXECUTE format('SELECT count(ctid) FROM ONLY %s', name);
    END LOOP; END $$";
/// The server's own objects have ids below 16384.
const LIST: &str = "SELECT json_agg(json_build_array(oid::int8, pg_relation_filenode(oid)::int8,
        CASE WHEN oid < 16384 AND relkind = 'i' THEN 'CatalogIndex' WHEN oid < 16384 THEN 'Catalog'
            WHEN relpersistence = 'u' THEN 'Unlogged' ELSE 'Logged' END))
    FROM pg_class WHERE pg_relation_filenode(oid) IS NOT NULL AND NOT relisshared";

const EPOCH: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };
const UNCHANGED: Timestamps = Timestamps { last_access: EPOCH, last_modification: EPOCH };
const READ: OFlags = OFlags::RDONLY.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);
const CREATE: OFlags =
    OFlags::WRONLY.union(OFlags::CREATE).union(OFlags::EXCL).union(OFlags::CLOEXEC);

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
enum Kind {
    Catalog,
    /// A lookup marks its dead entries. Any other change also changes its catalog.
    CatalogIndex,
    Logged,
    /// A checkpoint does not write its pages, so only an empty one is known to be unchanged.
    Unlogged,
}

#[derive(Clone, Copy, Debug, serde::Deserialize)]
pub(super) struct Relation {
    pub(super) id: u32,
    /// The number with which the names of its files start, as in `16400_fsm`.
    pub(super) file: u32,
    kind: Kind,
}

/// The relations of a template, by the number of their files.
#[derive(Debug)]
pub(super) struct Relations(BTreeMap<u32, Relation>);

impl Relations {
    /// Lists the relations of a database that is about to be sealed.
    pub(super) fn read(server: &mut Administered) -> Result<Self, Failure> {
        let backend = server.connect_as_superuser()?;
        let list = server.execute_on(backend, &["CHECKPOINT", READ_CATALOGS, LIST])?;
        let list: Vec<Relation> = serde_json::from_str(&list).map_err(|error| {
            failure(format!("failed to list the tables of PostgreSQL: {error}"))
        })?;
        let mut relations = BTreeMap::new();
        relations.extend(list.into_iter().map(|relation| (relation.file, relation)));
        Ok(Self(relations))
    }
}

/// The folders of a template and of its copy.
#[derive(Debug)]
pub(super) struct RelationFiles {
    originals: OwnedFd,
    copies: OwnedFd,
    /// The template's files, each with its number.
    names: Vec<(u32, CString)>,
    account: Option<(u32, u32)>,
}

fn number_of(name: &CStr) -> Option<u32> {
    name.to_str().ok()?.split(['_', '.']).next()?.parse().ok()
}

fn list(folder: &OwnedFd) -> io::Result<Vec<(u32, CString)>> {
    let mut names = Vec::new();
    for entry in Dir::read_from(folder)? {
        let name = entry?.file_name().to_owned();
        names.extend(number_of(&name).map(|number| (number, name)));
    }
    Ok(names)
}

impl RelationFiles {
    /// Starts to watch a new copy. `template` and `copy` are the ids of two databases in `data`.
    pub(super) fn watch(
        data: &Path,
        template: &str,
        copy: &str,
        account: Option<(u32, u32)>,
    ) -> io::Result<Self> {
        let base = rustix::fs::open(data.join("base"), READ, Mode::empty())?;
        let originals = rustix::fs::openat(&base, template, READ, Mode::empty())?;
        let copies = rustix::fs::openat(&base, copy, READ, Mode::empty())?;

        let names = list(&originals)?;
        for (_, name) in &names {
            rustix::fs::utimensat(&copies, name, &UNCHANGED, AtFlags::SYMLINK_NOFOLLOW)?;
        }
        Ok(Self { originals, copies, names, account })
    }

    /// Returns the relations that may differ from the template, or `None` if a catalog does.
    pub(super) fn changed(&self, relations: &Relations) -> io::Result<Option<Vec<Relation>>> {
        let mut changed = BTreeMap::new();
        for (number, name) in list(&self.copies)? {
            let relation = relations.0.get(&number);
            let kind = relation.map(|relation| relation.kind);
            if kind == Some(Kind::CatalogIndex) {
                continue;
            }

            let status = rustix::fs::statat(&self.copies, &name, AtFlags::SYMLINK_NOFOLLOW)?;
            if status.st_mtime != 0 || kind == Some(Kind::Unlogged) && 0 < status.st_size {
                let Some(relation) = relation.filter(|it| it.kind != Kind::Catalog) else {
                    return Ok(None);
                };
                changed.insert(number, *relation);
            }
        }
        Ok(Some(changed.into_values().collect()))
    }

    /// Copies the originals of relations whose files the server has removed.
    pub(super) fn restore(&self, relations: &[Relation]) -> io::Result<()> {
        let (user, group) = self.account.unzip();
        let is_wanted = |number| relations.iter().any(|relation| relation.file == number);
        for (_, name) in self.names.iter().filter(|(number, _)| is_wanted(*number)) {
            let original = rustix::fs::openat(&self.originals, name, READ, Mode::empty())?;
            let copy = rustix::fs::openat(&self.copies, name, CREATE, Mode::RUSR | Mode::WUSR)?;
            let mut copy = File::from(copy);
            io::copy(&mut File::from(original), &mut copy)?;
            fchown(&copy, user, group)?;
            rustix::fs::futimens(&copy, &UNCHANGED)?;
        }
        Ok(())
    }
}

//! A program's calls to its node's disk.
//!
//! ```text
//!   [… {"do":"file","call":"read",…}] ──▶ the disk handle ──▶ {"on":"result","data":"00ff"} ──▶ [ … ]
//! ```
//!
//! A call ends the program's reply, and the handler goes on when it has the result. So the files exist
//! only here, and an SDK needs no model of them.

use super::Ctx;
use crate::{
    base::table::Table,
    engine::api::disk_handle::FileHandle,
    protocols::blocks::program::json::{Object, from_hex, quote, to_hex, unknown},
};
use serde_json::Value;
use std::io::{self, ErrorKind};

/// The name under which `hello` offers these calls.
pub(super) const FEATURE: &str = "files";
const CALLS: &str = "open exists rename remove list sync_dir read write set_len len sync";

/// The files that a node's process has opened, by their numbers.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenFiles(Table<u64, FileHandle>);

impl OpenFiles {
    /// Performs a call. Returns the further members of its result, each preceded by a comma, or explains
    /// why the call is invalid.
    pub(super) fn call(
        &mut self,
        ctx: &mut Ctx<'_>,
        call: &mut Object<'_>,
    ) -> Result<String, String> {
        let disk = ctx.disk();
        let name: String = call.required("call")?;
        let mut text = |member| call.required::<String>(member);
        let result = match name.as_str() {
            "open" => disk.open(&text("path")?).map(|file| {
                let number = file.number();
                self.0.insert(number, file);
                value(number)
            }),
            "exists" => disk.exists(&text("path")?).map(value),
            "rename" => disk.rename(&text("path")?, &text("to")?).map(nothing),
            "remove" => disk.remove(&text("path")?).map(nothing),
            "list" => disk.list().map(value),
            "sync_dir" => disk.sync_dir().map(nothing),
            "read" => read(self.file(call)?, call.required("offset")?, call.required("length")?),
            "write" => {
                let file = self.file(call)?;
                file.write_at(&from_hex(call)?, call.required("offset")?).map(nothing)
            }
            "set_len" => self.file(call)?.set_len(call.required("length")?).map(nothing),
            "len" => self.file(call)?.len().map(value),
            "sync" => self.file(call)?.sync().map(nothing),
            _ => return Err(unknown("call", &name, CALLS.split(' '))),
        };
        Ok(result.unwrap_or_else(|error| failure(&error)))
    }

    fn file(&self, call: &mut Object<'_>) -> Result<&FileHandle, String> {
        let number: u64 = call.required("file")?;
        self.0
            .get(&number)
            .ok_or_else(|| format!("this process has not opened the `file` {number}"))
    }
}

fn read(file: &FileHandle, offset: u64, length: u64) -> io::Result<String> {
    let mut bytes = vec![0; file.len()?.saturating_sub(offset).min(length) as usize];
    file.read_exact_at(&mut bytes, offset)?;
    Ok(format!(r#","data":"{}""#, to_hex(&bytes)))
}

fn value(value: impl Into<Value>) -> String {
    format!(r#","value":{}"#, value.into())
}

fn nothing((): ()) -> String {
    String::new()
}

/// The name of an error is that of its `errno`.
fn failure(error: &io::Error) -> String {
    let name = match error.kind() {
        ErrorKind::StorageFull => "ENOSPC",
        ErrorKind::NotFound => "ENOENT",
        ErrorKind::InvalidInput => "EINVAL",
        ErrorKind::FileTooLarge => "EFBIG",
        _ => "EIO",
    };
    format!(r#","error":"{name}","message":{}"#, quote(&error.to_string()))
}

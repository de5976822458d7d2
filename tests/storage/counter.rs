//! A register in a file, which keeps its disk handle itself and tests the handle's rules as it runs.
//!
//! ```text
//!   write ──▶ write_at ──▶ sync ──▶ reply      a broken rule is a panic, and so a failing seed
//! ```

use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;
use std::{
    io::{self, ErrorKind, Read, Seek, SeekFrom, Write},
    sync::Arc,
};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Config {
    /// Keeps the file behind an `Arc`, so that the copies of the node share it.
    shares: bool,
    /// The length that the first boot gives to a second file.
    reserves: u64,
}

/// Overwrites the register when it is dropped. That must fail, because only a crash drops it.
#[derive(Debug)]
struct Vandal(FileHandle);

impl Drop for Vandal {
    fn drop(&mut self) {
        _ = self.0.write_at(&(-1_i64).to_le_bytes(), 0).and_then(|()| self.0.sync());
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Counter {
    own: Option<FileHandle>,
    #[serde(skip)]
    shared: Option<Arc<Vandal>>,
}

impl Counter {
    fn file(&self) -> &FileHandle {
        let shared = self.shared.as_ref().map(|vandal| &vandal.0);
        shared.or(self.own.as_ref()).expect("the boot has opened the file")
    }

    fn open(&mut self, ctx: &mut Ctx<'_, Self>) -> io::Result<()> {
        let disk = ctx.disk();
        if !disk.exists("register")? {
            test_calls(&disk, ctx)?;
            disk.open("reserve")?.set_len(ctx.config().reserves)?;
        }
        let file = disk.open("register")?;
        file.sync()?;
        disk.sync_dir()?;
        match ctx.config().shares {
            true => self.shared = Some(Arc::new(Vandal(file))),
            false => self.own = Some(file),
        }
        Ok(())
    }

    fn execute(&self, operation: Operation) -> io::Result<Answer> {
        if let Operation::Write { value, .. } = operation {
            self.file().write_at(&value.to_le_bytes(), 0)?;
            self.file().sync()?;
            return Ok(Answer::Done);
        }
        let mut bytes = [0; 8];
        self.file().read_at(&mut bytes, 0)?;
        Ok(Answer::Value(i64::from_le_bytes(bytes)))
    }
}

/// Checks what calls show of each other and of `Ctx`, also behind a sync.
fn test_calls(disk: &DiskHandle, ctx: &mut Ctx<'_, Counter>) -> io::Result<()> {
    let mut file = disk.open("/notes/./old.1")?;
    file.set_len(0)?;
    file.write_all(b"abcdef")?;
    file.sync()?;
    disk.rename("notes/old.1", "new")?;
    file.set_len(4)?;
    assert_eq!(ctx.read_file(FileName::only("new"), 0..9), b"abcd");

    ctx.write_file(FileName::only("new"), 6, *b"g");
    disk.remove("new")?;
    disk.sync_dir()?;
    let mut text = String::new();
    file.seek(SeekFrom::End(-5))?;
    file.read_to_string(&mut text)?;
    assert_eq!(text, "cd\0\0g", "a removed file stays open");

    let kind = |result: io::Result<()>| result.map_err(|error| error.kind());
    assert_eq!(kind(file.read_exact_at(&mut [0; 8], 0)), Err(ErrorKind::UnexpectedEof));
    assert_eq!(kind(disk.remove("new")), Err(ErrorKind::NotFound));
    assert_eq!(kind(disk.open("../outside").map(drop)), Err(ErrorKind::InvalidInput));
    assert!(!disk.list()?.iter().any(|path| path == "new"));
    let elsewhere = std::thread::scope(|scope| scope.spawn(|| file.len()).join());
    assert!(elsewhere.is_ok_and(|result| result.is_err()), "another thread has no disk");
    Ok(())
}

impl Protocol for Counter {
    const NAME: &'static str = "Counter";
    type Config = Config;
    type Message = ();
    type Record = NoRecords;
    type Timer = NoTimers;
    type Step = NoSteps;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        vec![NodeSpec::new("db", "server").serving_clients()]
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        if let Err(error) = self.open(ctx) {
            ctx.stop_on_error(error);
        }
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_, Self>) {
        match self.execute(operation) {
            Ok(answer) => ctx.reply(op, answer),
            Err(error) => ctx.stop_on_error(error),
        }
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Ctx<'_, Self>) {}
}

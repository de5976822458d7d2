//! The primary's log: one line for each write, which ends with its length as a simple checksum.
//!
//! A recovery cuts the file at the first line that is not whole.

use super::{fail, has_bug, variable};
use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    sync::mpsc::{Sender, channel},
    thread,
};

pub(crate) enum Log {
    Direct(File),
    InBackground(Sender<String>),
}

fn line_of(entry: &str) -> String {
    format!("{entry} {}\n", entry.len())
}

fn write(mut file: &File, entry: &str) {
    let written = file.write_all(line_of(entry).as_bytes());
    let synced = written.and_then(|()| if has_bug("no_sync") { Ok(()) } else { file.sync_all() });
    if let Err(error) = synced {
        fail(&format!("cannot write the log: {error}"));
    }
}

impl Log {
    pub(crate) fn recover() -> io::Result<(Vec<String>, Option<Self>)> {
        let folder = variable("DATA");
        let mut file =
            File::options().read(true).append(true).create(true).open(format!("{folder}/log"))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;

        let mut entries = Vec::new();
        let mut length = 0;
        for line in String::from_utf8_lossy(&bytes).split_inclusive('\n') {
            match line.rsplit_once(' ') {
                Some((entry, _)) if line == line_of(entry) => entries.push(entry.to_owned()),
                _ if has_bug("strict_log") => fail("the log is corrupt"),
                _ => break,
            }
            length += line.len();
        }
        file.set_len(length as u64)?;
        file.sync_all()?;
        File::open(folder)?.sync_all()?;

        if !has_bug("early_answer") {
            return Ok((entries, Some(Self::Direct(file))));
        }
        let (sender, queue) = channel::<String>();
        thread::spawn(move || queue.iter().for_each(|entry| write(&file, &entry)));
        Ok((entries, Some(Self::InBackground(sender))))
    }

    pub(crate) fn rewrite(entries: &[String]) -> io::Result<Self> {
        let folder = variable("DATA");
        let mut file = File::create(format!("{folder}/new"))?;
        let lines: Vec<String> = entries.iter().map(|entry| line_of(entry)).collect();
        std::fs::rename(format!("{folder}/new"), format!("{folder}/log"))?;
        file.write_all(lines.concat().as_bytes())?;
        File::open(folder)?.sync_all()?;
        file.sync_all()?;
        Ok(Self::Direct(file))
    }

    pub(crate) fn append(&mut self, entry: &str) {
        match self {
            Self::Direct(file) => write(file, entry),
            Self::InBackground(sender) => sender.send(entry.to_owned()).expect("the writer lives"),
        }
    }
}

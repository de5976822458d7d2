//! A program's standard output and error, and its file of assertions.
//!
//! ```text
//!   a write to one of three pipes ──▶ taken from the call, which Linux never runs ──▶ an answer, a message or a log
//! ```

pub(super) use crate::engine::api::host_tracer::Stream;

use super::Halt;
use crate::{engine::api::host_tracer::Line, linux::kernel::Id};
use std::{
    fs, io,
    os::fd::{AsRawFd as _, OwnedFd},
    path::{Path, PathBuf},
    process::{ChildStderr, ChildStdout},
};

/// The limit on an answer, which may have a value of 16 MiB.
pub(super) const OUTPUT_BYTES_MAX: usize = 32 << 20;
/// The amount of a program's latest error output that is kept for messages.
const ERROR_BYTES_MAX: usize = 2048;
/// The limit on the memory of the lines that a host logs in one boot.
const LOG_BYTES_MAX: usize = 64 << 20;

pub(super) struct Output {
    /// Each pipe with its name in `/proc`.
    pipes: [(OwnedFd, PathBuf); 3],
    printed: Vec<u8>,
    errors: Vec<u8>,
    /// The start of an unfinished line.
    assertions: Vec<u8>,
    /// The number of bytes that were added to `errors` since they were last taken.
    new_error_bytes: usize,
    /// The whole lines of both streams, if the program is a host of a cluster.
    log: Option<Vec<Line>>,
    /// Whether its standard output has a driver's answers, which do not count towards the limit.
    has_answers: bool,
    logged_bytes: usize,
    /// The process that has last written.
    writer: Id,
}

fn line_of(stream: Stream, bytes: &[u8], writer: Id) -> Line {
    let text = String::from_utf8_lossy(bytes).trim_end_matches(['\r', '\n']).to_owned();
    Line { text, stream, process: writer.0 }
}

impl Output {
    pub(super) fn new(output: ChildStdout, errors: ChildStderr) -> io::Result<Self> {
        let named = |pipe: OwnedFd| {
            fs::read_link(format!("/proc/self/fd/{}", pipe.as_raw_fd())).map(|name| (pipe, name))
        };
        let (assertions, _) = io::pipe()?;
        let pipes = [named(output.into())?, named(errors.into())?, named(assertions.into())?];
        Ok(Self {
            pipes,
            printed: Vec::new(),
            errors: Vec::new(),
            assertions: Vec::new(),
            new_error_bytes: 0,
            log: None,
            has_answers: false,
            logged_bytes: 0,
            writer: Id(0),
        })
    }

    /// Returns the stream that a descriptor with this name in `/proc` leads to.
    pub(super) fn stream_of(&self, name: &Path) -> Option<Stream> {
        let index = self.pipes.iter().position(|(_, pipe)| pipe == name)?;
        Some([Stream::Answers, Stream::Errors, Stream::Assertions][index])
    }

    /// Returns the real path at which a host's program can open the pipe of its assertions.
    pub(super) fn path_of_assertions(&self) -> Option<PathBuf> {
        let descriptor = self.pipes[2].0.as_raw_fd();
        self.log.as_ref().map(|_| format!("/proc/{}/fd/{descriptor}", std::process::id()).into())
    }

    pub(super) fn add(&mut self, stream: Stream, bytes: &[u8], writer: Id) -> Result<(), Halt> {
        self.writer = writer;
        let text = match stream {
            Stream::Answers => &mut self.printed,
            Stream::Errors => &mut self.errors,
            Stream::Assertions => &mut self.assertions,
        };
        if let Some(log) = &mut self.log {
            for part in bytes.split_inclusive(|byte| *byte == b'\n') {
                text.extend(part);
                if part.ends_with(b"\n") {
                    // A driver's first line in a step may be its answer.
                    let is_answer = self.has_answers && stream == Stream::Answers && log.is_empty();
                    self.logged_bytes += if is_answer { 0 } else { size_of::<Line>() + text.len() };
                    log.push(line_of(stream, &std::mem::take(text), writer));
                }
                if LOG_BYTES_MAX < self.logged_bytes {
                    return Err(Halt::Unmodelled(format!(
                        "the program has printed more than {} MiB in one boot: look for a loop that \
                         prints, or let it log less",
                        LOG_BYTES_MAX >> 20
                    )));
                }
            }
        } else {
            text.extend(bytes);
            self.new_error_bytes += if stream == Stream::Errors { bytes.len() } else { 0 };
            self.errors.drain(..self.errors.len().saturating_sub(ERROR_BYTES_MAX));
        }
        if OUTPUT_BYTES_MAX < self.printed.len().max(self.errors.len()).max(self.assertions.len()) {
            let limit = OUTPUT_BYTES_MAX >> 20;
            return Err(Halt::Misbehaved(format!(
                "printed more than {limit} MiB without ending its line"
            )));
        }
        Ok(())
    }

    /// Splits all further output into lines.
    pub(super) fn begin_log(&mut self, has_answers: bool) {
        self.has_answers = has_answers;
        self.log = Some(Vec::new());
    }

    /// Takes the lines of the log. If the program `has_ended`, its unfinished ones count too.
    pub(super) fn take_log(&mut self, has_ended: bool) -> Vec<Line> {
        let mut lines = self.log.as_mut().map(std::mem::take).unwrap_or_default();
        for (stream, text) in
            [(Stream::Answers, &mut self.printed), (Stream::Errors, &mut self.errors)]
        {
            if has_ended && !text.is_empty() {
                lines.push(line_of(stream, &std::mem::take(text), self.writer));
            }
        }
        lines
    }

    /// Returns whether the latest write, to this stream, has completed an answer or a line of the log.
    pub(super) fn ends_step(&self, stream: Stream) -> bool {
        match &self.log {
            Some(log) => !log.is_empty(),
            None => stream == Stream::Answers && self.has_line(),
        }
    }

    pub(super) fn has_line(&self) -> bool {
        self.printed.last() == Some(&b'\n')
    }

    pub(super) fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.printed)
    }

    pub(super) fn take_new_errors(&mut self) -> &[u8] {
        &self.errors[self.errors.len().saturating_sub(std::mem::take(&mut self.new_error_bytes))..]
    }

    pub(super) fn errors(&self) -> &[u8] {
        &self.errors
    }
}

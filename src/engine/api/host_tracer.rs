//! The engine's side of a cluster of traced programs.
//!
//! ```text
//!   HostStep ──▶ the host's kernel (in `cli`) ──▶ HostReport: segments, lines, and when to go on
//!                        └──FileCall──▶ the simulated disk
//! ```
//!
//! A *host* is a server or the driver of a client, with a kernel of its own. A step is short, so that no
//! thread runs past a segment or a fault.

use super::{prepared_folder::PreparedFolder, tracer::Refusal};
use crate::{base::time::Duration, engine::storage::disk::FileTree};
use std::{
    net::{Ipv4Addr, SocketAddrV4},
    sync::Arc,
};

/// The file to which a host's Antithesis SDK writes, and its folder. The kernel serves both.
pub(crate) const ASSERTIONS_FILE: &str = "/dev/antithesis/sdk.jsonl";
pub(crate) const ASSERTIONS_FOLDER: &str = "/dev/antithesis";

/// What stays the same for a host in all its boots.
#[derive(Clone, Debug)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) struct HostSpec {
    pub(crate) name: String,
    pub(crate) address: Ipv4Addr,
    /// Its whole environment, apart from `PATH` and the tracer's own variables.
    pub(crate) variables: Vec<(String, String)>,
    /// The folder from which it starts, unless that is empty.
    pub(crate) prepared: Option<Arc<PreparedFolder>>,
    /// No fault reaches a driver's files or stalls its threads.
    pub(crate) is_driver: bool,
}

/// The clocks of a host at the start of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HostClocks {
    /// Its monotonic clock, from the start of the run. The times in a report are on this clock.
    pub(crate) elapsed: Duration,
    /// The nanoseconds by which its time of day is ahead of that.
    pub(crate) offset: i64,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) struct HostStep<'a> {
    /// The index of its `HostSpec`.
    pub(crate) host: usize,
    pub(crate) clocks: HostClocks,
    pub(crate) action: HostAction<'a>,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) enum HostAction<'a> {
    /// Starts the program in a folder with these files. The draw decides its switches and stalls.
    Boot {
        files: &'a FileTree,
        draw: u64,
        /// It changes only the random bytes.
        salt: u64,
        /// They replace those of its `HostSpec`.
        variables: &'a [(String, String)],
    },
    /// Sends SIGTERM to the first process.
    Terminate,
    /// Runs threads until all wait, a line is printed, a file is changed, or a slice of time is used.
    Run {
        holds_file_calls: bool,
    },
    /// Writes a line to the program's input.
    Input(&'a str),
    Receive(&'a Segment),
    /// Returns a segment to its sender, because the network has lost it or has no way back.
    TakeBack(&'a Segment),
    /// Handles the timers of TCP that are due.
    Expire,
    /// Ends the wait for the oldest sync.
    FinishSync,
    /// Ends the processes, if there are any. Only a power failure ends their kernel too.
    Stop {
        has_lost_power: bool,
    },
}

/// What a host has done in a step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostReport {
    /// Empty for a program that is no host.
    pub(crate) name: &'static str,
    pub(crate) segments: Vec<Segment>,
    pub(crate) lines: Vec<Line>,
    pub(crate) crashes: Vec<ChildCrash>,
    /// Set if the first process has ended.
    pub(crate) ending: Option<Ending>,
    /// The refusals of this boot that may explain a failure, the latest last, if those have changed.
    pub(crate) refusals: Option<Vec<Refusal>>,
    /// The existing files in its folder that it has opened for reading.
    pub(crate) opened_files: Vec<String>,
    /// The name of a file call whose stall is over. It takes effect in a later step.
    pub(crate) stalled_call: Option<&'static str>,
    /// All file calls that are stalled or held, if those have changed.
    pub(crate) waiting_calls: Option<Vec<WaitingCall>>,
    /// Whether a thread waits because file calls are held.
    pub(crate) has_held_call: bool,
    /// The time at which a thread can run.
    pub(crate) runs_at: Option<Duration>,
    /// The time of the next timer of TCP.
    pub(crate) expires_at: Option<Duration>,
}

impl HostReport {
    /// Estimates the memory of its contents.
    pub(crate) fn bytes(&self) -> usize {
        let segments = self.segments.iter().map(|it| size_of::<Segment>() + it.body.length());
        let lines = self.lines.iter().map(|line| size_of::<Line>() + line.text.len());
        let files = self.opened_files.iter().map(|name| size_of::<String>() + name.len());
        let calls = self.waiting_calls.iter().flatten().map(|call| call.bytes.len());
        segments.chain(lines).chain(files).chain(calls).sum()
    }
}

/// A file call that a thread has reached, but not yet made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WaitingCall {
    /// A noun phrase, such as `a write to wal/0.log`.
    pub(crate) description: String,
    /// The start of the data of a write.
    pub(crate) bytes: Arc<[u8]>,
}

/// How a process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) enum Ending {
    /// With the code 0.
    Success,
    /// With another code, or by a signal that is no fault.
    Failure,
    /// By a fault signal or an abort.
    Crash,
}

/// Where a program writes text for splitbrain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(
    not(any(test, all(target_os = "linux", target_arch = "x86_64"))),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) enum Stream {
    /// Its standard output.
    Answers,
    Errors,
    /// [`ASSERTIONS_FILE`].
    Assertions,
}

/// A line of a program's output, without its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    pub(crate) text: String,
    pub(crate) stream: Stream,
    /// The virtual id of the process that has ended it.
    pub(crate) process: i32,
}

/// A process, other than the first, that has died of its own fault or abort.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChildCrash {
    /// The virtual id.
    pub(crate) process: i32,
    /// It completes "the server …".
    pub(crate) how: String,
}

/// Tells a connection from all others of a run, as random sequence numbers would.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId {
    /// The host that has opened it.
    pub(crate) client: Ipv4Addr,
    pub(crate) number: u32,
}

/// A packet of a TCP connection between two hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Segment {
    pub(crate) connection: ConnectionId,
    pub(crate) from: SocketAddrV4,
    pub(crate) to: SocketAddrV4,
    pub(crate) body: Body,
    /// The time of its first transmission, on its sender's clock.
    pub(crate) first_sent_at: Duration,
    pub(crate) retransmissions: u32,
    /// The peer's segment that it accepts, acknowledges or resets. If this one is lost, so is that: the peer has got
    /// no acknowledgement, and sends it again.
    pub(crate) answered: Option<Box<Segment>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(
    not(any(test, all(target_os = "linux", target_arch = "x86_64"))),
    expect(dead_code, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) enum Body {
    Connect,
    Accept,
    /// Some bytes of one write, and their offset in the stream.
    Data(u64, Arc<[u8]>),
    /// The end of the stream, after so many bytes.
    Finish(u64),
    /// The receiver's program has read so many bytes in all.
    Window(u64),
    Reset,
    Probe,
    ProbeAnswer,
    /// The segment with this offset, which was sent again, has arrived.
    Acknowledgement(u64),
    /// A listener's queue is full. Linux sends nothing, so the client takes its request for lost.
    Overflow,
}

impl Segment {
    /// Returns whether its sender takes it for acknowledged, unless the network returns it.
    pub(crate) fn is_acknowledged_implicitly(&self) -> bool {
        self.retransmissions == 0 && matches!(self.body, Body::Data(..) | Body::Finish(_))
    }
}

impl Body {
    /// Returns the number of the stream's bytes that it carries.
    pub(crate) fn length(&self) -> usize {
        if let Self::Data(_, bytes) = self { bytes.len() } else { 0 }
    }
}

//! The files in `/etc`, `/proc` and `/sys` that describe the machine and its processes.
//!
//! ```text
//!   names, users, mounts, processors, memory, status     ──▶ written by the tracer
//!   settings, and a process's descriptors and arguments  ──▶ the machine's own
//!   all else in /proc and /sys                           ──▶ missing, because it changes by itself
//! ```

use super::{
    prelude::*,
    system::{MEMORY_BYTES, PROCESSORS},
};
use crate::engine::api::host_tracer::{ASSERTIONS_FILE, ASSERTIONS_FOLDER};
use crate::{
    base::digest::digest,
    linux::{
        kernel::{
            clock::{ClockKind, EPOCH},
            processes::USER,
            sockets::{Family, address::Host},
        },
        tracer::{
            inodes::FileKey,
            layout::STACK_TOP,
            memory::{Memory, bytes_of},
            vdso::PAGES,
        },
    },
};
use nix::unistd::Pid;
use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    sync::LazyLock,
};

/// The entries of a process that are the same in every run.
const STEADY_PROCESS_ENTRIES: [&str; 14] = [
    "exe",
    "cwd",
    "root",
    "fd",
    "cmdline",
    "environ",
    "comm",
    "mem",
    "task",
    "limits",
    "mounts",
    "mountinfo",
    "oom_score_adj",
    "coredump_filter",
];
const STEADY_PATHS: [&str; 5] = [
    "/proc/sys",
    "/proc/mounts",
    "/proc/filesystems",
    "/proc/version",
    "/sys/kernel/mm/transparent_hugepage",
];
/// The start of the real name of each supplied file of `/proc`.
pub(super) const PROC_PREFIX: &str = "_proc_";
/// Every process reports this size, in pages.
const PROCESS_PAGES: u64 = 8192;

/// The file systems that `stat` and `statfs` describe. The machine's come and go.
const MOUNTS: &str =
    "/dev/root / ext4 rw,noatime 0 0\nproc /proc proc rw 0 0\ntmpfs /dev/shm tmpfs rw 0 0\n";
const MOUNT_INFO: &str = "1 0 0:1 / / rw,noatime - ext4 /dev/root rw\n\
                          2 1 0:3 / /proc rw - proc proc rw\n\
                          3 1 0:2 / /dev/shm rw - tmpfs tmpfs rw\n";

/// They are read once, because installing a package can add a user between two runs.
static USERS: LazyLock<String> = LazyLock::new(|| text_of("/etc/passwd"));
static GROUPS: LazyLock<String> = LazyLock::new(|| text_of("/etc/group"));

fn text_of(path: &str) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// Returns the content of a file that stays the same during a run.
fn constant_file(path: &str, host: &Host) -> Option<String> {
    let kibibytes = MEMORY_BYTES / 1024;
    Some(match path {
        "/etc/hosts" => {
            let others = host.others.iter().map(|(name, address)| format!("{address} {name}\n"));
            let others: String = others.collect();
            format!("127.0.0.1 localhost\n::1 localhost\n{} {}\n{others}", host.address, host.name)
        }
        "/etc/hostname" | "/proc/sys/kernel/hostname" => format!("{}\n", host.name),
        "/etc/resolv.conf" => "nameserver 127.0.0.1\n".to_owned(),
        "/etc/nsswitch.conf" => "passwd: files\ngroup: files\nhosts: files\n".to_owned(),
        // The machine's own entry for the id comes first, if it has one.
        "/etc/passwd" => {
            format!("{}\nsplitbrain:x:{USER}:{USER}::/tmp:/bin/sh\n", USERS.trim_end())
        }
        "/etc/group" => format!("{}\nsplitbrain:x:{USER}:\n", GROUPS.trim_end()),
        "/proc/cpuinfo" => (0..PROCESSORS)
            .map(|it| {
                format!("processor\t: {it}\nmodel name\t: simulated\ncpu MHz\t\t: 2000.000\n\n")
            })
            .collect(),
        "/proc/meminfo" => {
            let free = kibibytes / 2;
            format!(
                "MemTotal: {kibibytes} kB\nMemFree: {free} kB\nMemAvailable: {free} kB\nBuffers: 0 kB\nCached: 0 kB\nSwapTotal: 0 kB\nSwapFree: 0 kB\n"
            )
        }
        "/proc/stat" => {
            let names = (0..PROCESSORS).map(|it| format!("cpu{it}"));
            let lines = ["cpu ".to_owned()]
                .into_iter()
                .chain(names)
                .map(|name| name + &" 0".repeat(10) + "\n");
            format!("{}btime {}\n", lines.collect::<String>(), EPOCH.as_secs())
        }
        "/proc/loadavg" => "0.00 0.00 0.00 1/1 1\n".to_owned(),
        "/proc/net/if_inet6" => format!("{:032x} 01 80 10 80 lo\n", 1),
        "/sys/devices/system/cpu/online"
        | "/sys/devices/system/cpu/possible"
        | "/sys/devices/system/cpu/present" => {
            format!("0-{}\n", PROCESSORS - 1)
        }
        _ => return None,
    })
}

fn number(name: &OsStr) -> Option<i32> {
    name.to_str()?.parse().ok()
}

impl Call<'_, '_> {
    /// Returns the real file for a normalized path, if the tracer has a rule for it.
    pub(super) fn supplied(&mut self, seen: &Path) -> Result<Option<PathBuf>, Failure> {
        let Some(text) = seen.to_str().filter(|text| {
            ["/etc/", "/proc/", "/sys/", "/dev/"].iter().any(|it| text.starts_with(it))
        }) else {
            return Ok(None);
        };
        let file = self.files.hidden_path(&text.replace('/', "_"));
        if let Some(content) = constant_file(text, &self.machine.kernel.sockets.host) {
            if !file.exists() {
                self.supply(&file, content.as_bytes())?;
            }
            return Ok(Some(file));
        }
        if let Some(content) = self.changing_file(text) {
            self.supply(&file, content.as_bytes())?;
            return Ok(Some(file));
        }

        let names: Vec<&str> = text.split('/').skip(1).collect();
        match names[..] {
            _ if text == ASSERTIONS_FILE => Ok(self.machine.output.path_of_assertions()),
            _ if text == ASSERTIONS_FOLDER => {
                Ok(self.machine.output.path_of_assertions().map(|_| "/dev".into()))
            }
            ["dev", "tty"] => Err(Errno::ENXIO.into()),
            ["dev", "ptmx"] => self.refuse("pseudo-terminals", Errno::ENOENT).and(Ok(None)),
            ["dev", "stdin"] => self.process_entry(self.process, &["fd", "0"]),
            ["dev", "stdout"] => self.process_entry(self.process, &["fd", "1"]),
            ["dev", "stderr"] => self.process_entry(self.process, &["fd", "2"]),
            ["dev", "fd", ..] => self.process_entry(self.process, &names[1..]),
            ["dev" | "etc", ..] | ["proc", "self" | "thread-self"] => Ok(None),
            ["proc", "mounts"] if self.machine.model.is_measured() => {
                self.process_entry(self.process, &["mounts"])
            }
            ["proc", "self", ..] => self.process_entry(self.process, &names[2..]),
            ["proc", "thread-self", ..] => self.process_entry(self.thread, &names[2..]),
            ["proc", name, ..] if name.parse::<i32>().is_ok() => {
                self.process_entry(Id(name.parse().expect("it is a number")), &names[2..])
            }
            _ if STEADY_PATHS.iter().any(|path| seen.starts_with(path)) => Ok(None),
            _ => Err(Errno::ENOENT.into()),
        }
    }

    /// Writes a new file, since the program may still have the old one open.
    pub(super) fn supply(&mut self, file: &Path, content: &[u8]) -> Result<(), Failure> {
        _ = fs::remove_file(file);
        fs::write(file, content)?;
        self.files.note_creation(FileKey::of(&file.metadata()?), EPOCH);
        Ok(())
    }

    fn changing_file(&mut self, path: &str) -> Option<String> {
        let uuid = |bits: u128| {
            let digits = format!("{bits:032x}");
            format!(
                "{}-{}-4{}-a{}-{}\n",
                &digits[..8],
                &digits[8..12],
                &digits[13..16],
                &digits[17..20],
                &digits[20..]
            )
        };
        match path {
            "/proc/net/tcp" | "/proc/self/net/tcp" => Some(self.tcp_table(Family::Ipv4)),
            "/proc/net/tcp6" | "/proc/self/net/tcp6" => Some(self.tcp_table(Family::Ipv6)),
            "/proc/uptime" => Some(format!(
                "{}.00 0.00\n",
                self.machine.kernel.clock.read(ClockKind::Monotonic).as_secs()
            )),
            // Some engines trust their unsynced data for as long as this stays the same.
            "/proc/sys/kernel/random/boot_id" => {
                let kernel = &self.machine.kernel;
                let powered_on_at = kernel.clock.powered_on_at().as_nanos() as u64;
                Some(uuid(digest(&(powered_on_at, &kernel.sockets.host.name)).fold.end()))
            }
            "/proc/sys/kernel/random/uuid" => {
                let bytes = self.machine.kernel.random_bytes(16).try_into().ok()?;
                Some(uuid(u128::from_le_bytes(bytes)))
            }
            _ => None,
        }
    }

    /// Returns the real file for an entry below `/proc/ID`.
    fn process_entry(&mut self, id: Id, names: &[&str]) -> Result<Option<PathBuf>, Failure> {
        let real = self.machine.real_id(id).ok_or(Errno::ENOENT)?;
        let content = match *names {
            ["task", thread, ..] => {
                return self
                    .process_entry(Id(thread.parse().map_err(|_| Errno::ENOENT)?), &names[2..]);
            }
            ["maps"] => self.describe_maps(Memory(real))?.into_bytes(),
            ["auxv"] => {
                let process = self.owner_of(id);
                bytes_of(&self.machine.process(process).program.vector)
            }
            ["mounts"] if self.machine.model.is_measured() => MOUNTS.into(),
            ["mountinfo"] if self.machine.model.is_measured() => MOUNT_INFO.into(),
            ["statm"] => format!("{PROCESS_PAGES} {PROCESS_PAGES} 0 0 0 0 0\n").into_bytes(),
            [name @ ("stat" | "status")] => {
                self.describe_status(id, real, name == "stat")?.into_bytes()
            }
            _ if names.first().is_none_or(|name| STEADY_PROCESS_ENTRIES.contains(name)) => {
                return Ok(Some(Path::new(&format!("/proc/{real}")).join(names.join("/"))));
            }
            _ => return Err(Errno::ENOENT.into()),
        };
        let file = self.files.hidden_path(&format!("{PROC_PREFIX}process"));
        self.supply(&file, &content)?;
        Ok(Some(file))
    }

    fn owner_of(&self, id: Id) -> Id {
        let scheduler = &self.machine.kernel.scheduler;
        if scheduler.contains(id) { scheduler.process_of(id) } else { id }
    }

    /// Lists the maps without their inodes, and without those that Linux has placed at random.
    fn describe_maps(&self, memory: Memory) -> Result<String, Failure> {
        let mut text = String::new();
        for map in memory.maps()?.iter().filter(|map| map.addresses.start < PAGES.start) {
            let name = match map.addresses.end {
                STACK_TOP => "[stack]".into(),
                _ if map.name.starts_with(self.files.hidden_path(""))
                    && self.seen(&map.name) == map.name =>
                {
                    PathBuf::new()
                }
                _ => self.seen(&map.name),
            };
            let start = map.addresses.start;
            let end = map.addresses.end;
            text += &format!(
                "{start:08x}-{end:08x} {} {:08x} 00:00 0 {}\n",
                map.permissions,
                map.offset,
                name.display()
            );
        }
        Ok(text)
    }

    /// Returns the content of `stat`, or of `status`.
    fn describe_status(&self, id: Id, real: Pid, is_one_line: bool) -> Result<String, Failure> {
        let name = fs::read(format!("/proc/{real}/comm"))?;
        let name = String::from_utf8_lossy(name.trim_ascii_end());
        let kernel = &self.machine.kernel;
        let process_id = self.owner_of(id);
        let process = kernel.processes.get(process_id);
        let parent = kernel.processes.parent_or_init(process_id).0;
        let threads = kernel.scheduler.threads_of(process_id).len();
        let id = id.0;
        let kibibytes = PROCESS_PAGES * 4;
        if is_one_line {
            // After the session: 11 counters, the priority and the niceness; at the end, 24 more fields.
            let group = process.group.0;
            let session = process.session.0;
            let bytes = kibibytes * 1024;
            let sizes =
                format!("{threads} 0 1 {bytes} {PROCESS_PAGES} {} 1 1 {STACK_TOP}", u64::MAX);
            return Ok(format!(
                "{id} ({name}) S {parent} {group} {session}{} 20 0 {sizes}{}\n",
                " 0".repeat(11),
                " 0".repeat(24)
            ));
        }
        let ids = |[real, effective, saved]: [u32; 3]| {
            format!("{real}\t{effective}\t{saved}\t{effective}")
        };
        Ok(format!(
            "Name:\t{name}\nState:\tS (sleeping)\nTgid:\t{}\nPid:\t{id}\nPPid:\t{parent}\nTracerPid:\t0\n\
             Uid:\t{}\nGid:\t{}\nVmSize:\t{kibibytes} kB\nVmHWM:\t{kibibytes} kB\nVmRSS:\t{kibibytes} kB\n\
             Threads:\t{threads}\n",
            process_id.0,
            ids(process.users),
            ids(process.user_groups),
        ))
    }

    /// Replaces the real ids in a path below `/proc`.
    pub(super) fn with_virtual_ids(&self, real: &Path) -> PathBuf {
        let mut seen = PathBuf::new();
        for name in real {
            let id = number(name).filter(|_| seen.ends_with("proc") || seen.ends_with("task"));
            match id.and_then(|id| self.machine.virtual_id(Pid::from_raw(id))) {
                Some(id) => seen.push(id.0.to_string()),
                None => seen.push(name),
            }
        }
        seen
    }

    /// Returns the name by which the program knows an entry of a real directory, unless it is hidden.
    pub(super) fn seen_entry(&self, directory: &Path, name: &OsStr) -> Option<std::ffi::OsString> {
        let Some(number) = number(name).filter(|_| directory.starts_with("/proc")) else {
            return Some(name.to_owned());
        };
        if directory.ends_with("fd") {
            return (number < *crate::linux::tracer::launch::FIRST_HIDDEN).then(|| name.to_owned());
        }
        let id = self.machine.virtual_id(Pid::from_raw(number))?;
        self.machine.real_id(id).map(|_| id.0.to_string().into())
    }
}

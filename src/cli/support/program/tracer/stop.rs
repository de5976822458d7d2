//! A thread that has stopped at a system call: its arguments, its memory and its descriptors.
//!
//! ```text
//!   registers ──▶ the call      /proc/TID/fd, fdinfo ──▶ the file, its position and its flags
//! ```
//!
//! The kernel knows each descriptor, so `dup`, `lseek`, `fcntl` and `fork` need no tracing.

use nix::{
    errno::Errno,
    libc::{self, c_int, c_long, user_regs_struct as Registers},
    sys::{
        ptrace,
        uio::{RemoteIoVec, process_vm_readv, process_vm_writev},
    },
    unistd::Pid,
};
use std::{
    ffi::OsString,
    fs::{self, File},
    io::{self, ErrorKind, IoSlice, IoSliceMut, Read as _},
    os::unix::ffi::OsStringExt as _,
    path::PathBuf,
};

/// The part of a stack below its pointer that a function may use.
const RED_ZONE_BYTES: u64 = 128;
const PAGE_BYTES: u64 = 4096;

pub(super) struct Stop {
    pub(super) thread: Pid,
    pub(super) registers: Registers,
}

/// The state of an open file description.
pub(super) struct Description {
    pub(super) position: u64,
    pub(super) flags: c_int,
}

/// Returns whether an error means that the thread has been killed.
pub(super) fn has_vanished(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::ESRCH)
}

impl Stop {
    pub(super) fn of(thread: Pid) -> Result<Self, Errno> {
        Ok(Self { thread, registers: ptrace::getregs(thread)? })
    }

    pub(super) fn number(&self) -> c_long {
        self.registers.orig_rax as c_long
    }

    pub(super) fn arguments(&self) -> [u64; 6] {
        let Registers { rdi, rsi, rdx, r10, r8, r9, .. } = self.registers;
        [rdi, rsi, rdx, r10, r8, r9]
    }

    /// Returns the registers with another value for one of the first four arguments.
    pub(super) fn with_argument(&self, index: usize, value: u64) -> Registers {
        let mut changed = self.registers;
        let Registers { rdi, rsi, rdx, r10, .. } = &mut changed;
        *[rdi, rsi, rdx, r10][index] = value;
        changed
    }

    /// Returns the result of a call that has ended. An error is its negated number.
    pub(super) fn result(&self) -> i64 {
        self.registers.rax as i64
    }

    pub(super) fn set_registers(&self, registers: Registers) -> Result<(), Errno> {
        ptrace::setregs(self.thread, registers)
    }

    /// Makes the kernel skip the call, which then returns `result`.
    pub(super) fn skip(&self, result: i64) -> Result<(), Errno> {
        self.set_registers(Registers { orig_rax: u64::MAX, rax: result as u64, ..self.registers })
    }

    /// Returns the address of unused memory on the thread's stack.
    pub(super) fn scratch_address(&self, length: usize) -> u64 {
        (self.registers.rsp - RED_ZONE_BYTES - length as u64) & !15
    }

    pub(super) fn read(&self, address: u64, length: usize) -> Result<Vec<u8>, Errno> {
        self.read_all(&[RemoteIoVec { base: address as usize, len: length }])
    }

    /// Reads several buffers into one.
    pub(super) fn read_all(&self, parts: &[RemoteIoVec]) -> Result<Vec<u8>, Errno> {
        let mut bytes = vec![0; parts.iter().map(|part| part.len).sum()];
        if bytes.is_empty() {
            return Ok(bytes);
        }
        let count = process_vm_readv(self.thread, &mut [IoSliceMut::new(&mut bytes)], parts)?;
        if count < bytes.len() { Err(Errno::EFAULT) } else { Ok(bytes) }
    }

    pub(super) fn read_words(&self, address: u64, count: usize) -> Result<Vec<u64>, Errno> {
        let bytes = self.read(address, count * size_of::<u64>())?;
        Ok(bytes.as_chunks().0.iter().map(|word| u64::from_ne_bytes(*word)).collect())
    }

    pub(super) fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        let remote = [RemoteIoVec { base: address as usize, len: bytes.len() }];
        process_vm_writev(self.thread, &[IoSlice::new(bytes)], &remote).map(drop)
    }

    pub(super) fn write_words(&self, address: u64, words: &[u64]) -> Result<(), Errno> {
        self.write(address, &words.iter().flat_map(|word| word.to_ne_bytes()).collect::<Vec<_>>())
    }

    /// Reads a path, a page at a time because the next may not be mapped.
    pub(super) fn read_path(&self, mut address: u64) -> Result<PathBuf, Errno> {
        let mut text = Vec::new();
        while text.len() < libc::PATH_MAX as usize {
            let part = self.read(address, (PAGE_BYTES - address % PAGE_BYTES) as usize)?;
            if let Some(end) = part.iter().position(|byte| *byte == 0) {
                text.extend(&part[..end]);
                return Ok(OsString::from_vec(text).into());
            }
            address += part.len() as u64;
            text.extend(part);
        }
        Err(Errno::ENAMETOOLONG)
    }

    /// Returns the path at `address` without links and dots in its directories, or `None` if one of
    /// those does not exist. A relative path starts at the descriptor `base`.
    pub(super) fn resolve(&self, base: u64, address: u64) -> Result<Option<PathBuf>, Errno> {
        let base = match base as c_int {
            libc::AT_FDCWD => format!("/proc/{}/cwd", self.thread),
            descriptor => format!("/proc/{}/fd/{descriptor}", self.thread),
        };
        let path = PathBuf::from(base).join(self.read_path(address)?);
        Ok(match (path.parent(), path.file_name()) {
            (Some(parent), Some(name)) => {
                parent.canonicalize().ok().map(|parent| parent.join(name))
            }
            _ => path.canonicalize().ok(),
        })
    }

    /// Returns the path of a descriptor, a text such as `pipe:[7]`, or `None` if it is not open.
    pub(super) fn target(&self, descriptor: u64) -> Option<PathBuf> {
        fs::read_link(format!("/proc/{}/fd/{}", self.thread, descriptor as c_int)).ok()
    }

    pub(super) fn description(&self, descriptor: u64) -> io::Result<Description> {
        let mut bytes = [0; 128];
        let path = format!("/proc/{}/fdinfo/{}", self.thread, descriptor as c_int);
        // The descriptor was open a moment ago.
        let mut file = File::open(path).map_err(|_| Errno::ESRCH)?;
        let length = file.read(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes[..length]);
        let field = |name: &str, radix: u32| {
            let value = text.lines().find_map(|line| line.strip_prefix(name));
            let number = value.and_then(|value| u64::from_str_radix(value.trim(), radix).ok());
            number.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "/proc has no `fdinfo`"))
        };
        Ok(Description { position: field("pos:", 10)?, flags: field("flags:", 8)? as c_int })
    }
}

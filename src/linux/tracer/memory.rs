//! The memory of a stopped thread, and the layout of the structures that calls return in it.
//!
//! ```text
//!   an address from a call ──▶ bytes, words, a path or buffers        a bad address ──▶ EFAULT
//! ```

use nix::{
    errno::Errno,
    libc,
    sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev},
    unistd::Pid,
};
use std::{
    ffi::{OsStr, OsString},
    fs,
    io::{self, IoSlice, IoSliceMut},
    marker::PhantomData,
    ops::Range,
    os::unix::ffi::{OsStrExt as _, OsStringExt as _},
    path::PathBuf,
    time::Duration,
};

pub(super) const PAGE_BYTES: u64 = 4096;
pub(super) const WORD_BYTES: u64 = 8;
/// Most paths are shorter than this.
const PATH_CHUNK_BYTES: u64 = 256;

/// The memory of the process of a thread.
#[derive(Clone, Copy)]
pub(super) struct Memory(pub(super) Pid);

/// The address of a `T` in a program.
pub(super) struct Pointer<T>(u64, PhantomData<T>);

impl<T> Clone for Pointer<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Pointer<T> {}

impl<T> From<Pointer<T>> for u64 {
    fn from(pointer: Pointer<T>) -> Self {
        pointer.0
    }
}

impl<T> Pointer<T> {
    pub(super) const NULL: Self = Self::to(0);

    pub(super) const fn to(address: u64) -> Self {
        Self(address, PhantomData)
    }

    pub(super) fn is_null(self) -> bool {
        self.0 == 0
    }

    /// Returns the pointer to what is `offset` bytes further on.
    pub(super) fn field<F>(self, offset: usize) -> Pointer<F> {
        Pointer::to(self.0.saturating_add(offset as u64))
    }
}

impl<T> Pointer<[T; 2]> {
    pub(super) fn elements(self) -> [Pointer<T>; 2] {
        [self.field(0), self.field(size_of::<T>())]
    }
}

/// A structure of two words: the seconds of a time, and their fraction.
pub(super) trait Time {
    const NANOS_PER_UNIT: u64;

    fn bytes(time: Duration) -> Vec<u8> {
        bytes_of(&[time.as_secs(), u64::from(time.subsec_nanos()) / Self::NANOS_PER_UNIT])
    }
}

impl Time for libc::timespec {
    const NANOS_PER_UNIT: u64 = 1;
}

impl Time for libc::timeval {
    const NANOS_PER_UNIT: u64 = 1000;
}

/// The memory from which a call reads, or into which it writes.
#[derive(Clone)]
pub(super) struct Buffers(pub(super) Vec<RemoteIoVec>);

impl Buffers {
    pub(super) fn one(address: impl Into<u64>, length: u64) -> Self {
        Self(vec![RemoteIoVec { base: address.into() as usize, len: length as usize }])
    }

    pub(super) fn length(&self) -> usize {
        self.0.iter().fold(0, |sum, buffer| sum.saturating_add(buffer.len))
    }

    /// Returns the part with up to `length` bytes after the first `skipped`.
    pub(super) fn part(&self, mut skipped: usize, mut length: usize) -> Self {
        let mut parts = Vec::new();
        for buffer in &self.0 {
            let start = skipped.min(buffer.len);
            let len = length.min(buffer.len - start);
            skipped -= start;
            length -= len;
            parts.push(RemoteIoVec { base: buffer.base.wrapping_add(start), len });
        }
        Self(parts)
    }
}

impl Memory {
    pub(super) fn read(self, address: impl Into<u64>, length: usize) -> Result<Vec<u8>, Errno> {
        self.gather(&Buffers::one(address, length as u64))
    }

    pub(super) fn gather(self, buffers: &Buffers) -> Result<Vec<u8>, Errno> {
        let mut bytes = vec![0; buffers.length()];
        if bytes.is_empty() {
            return Ok(bytes);
        }
        let count = process_vm_readv(self.0, &mut [IoSliceMut::new(&mut bytes)], &buffers.0)?;
        if count < bytes.len() { Err(Errno::EFAULT) } else { Ok(bytes) }
    }

    pub(super) fn read_words(
        self,
        address: impl Into<u64>,
        count: usize,
    ) -> Result<Vec<u64>, Errno> {
        Ok(words_of(&self.read(address, count * size_of::<u64>())?))
    }

    pub(super) fn read_word(self, address: impl Into<u64>) -> Result<u64, Errno> {
        Ok(self.read_words(address, 1)?[0])
    }

    pub(super) fn read_u32(self, address: impl Into<u64>) -> Result<u32, Errno> {
        Ok(u32_at(&self.read(address, size_of::<u32>())?, 0))
    }

    /// Reads an array of `iovec`.
    pub(super) fn read_buffers(self, array: impl Into<u64>, count: u64) -> Result<Buffers, Errno> {
        if count > libc::UIO_MAXIOV as u64 {
            return Err(Errno::EINVAL);
        }
        let words = self.read_words(array, 2 * count as usize)?;
        let buffer =
            |&[base, len]: &[u64; 2]| RemoteIoVec { base: base as usize, len: len as usize };
        Ok(Buffers(words.as_chunks().0.iter().map(buffer).collect()))
    }

    /// Reads a path, and never past the page on which it ends.
    pub(super) fn read_path(self, mut address: u64) -> Result<PathBuf, Errno> {
        let mut text = Vec::new();
        while text.len() < libc::PATH_MAX as usize {
            let length = PATH_CHUNK_BYTES.min(PAGE_BYTES - address % PAGE_BYTES);
            let part = self.read(address, length as usize)?;
            if let Some(end) = part.iter().position(|byte| *byte == 0) {
                text.extend(&part[..end]);
                return Ok(OsString::from_vec(text).into());
            }
            address += length;
            text.extend(part);
        }
        Err(Errno::ENAMETOOLONG)
    }

    pub(super) fn read_time<T: Time>(self, time: Pointer<T>) -> Result<Duration, Errno> {
        let words = self.read_words(time, 2)?;
        let nanos = words[1].saturating_mul(T::NANOS_PER_UNIT);
        if words[0].cast_signed() < 0 || Duration::from_nanos(nanos).as_secs() > 0 {
            return Err(Errno::EINVAL);
        }
        Ok(Duration::new(words[0], nanos as u32))
    }

    /// Reads a time that a null pointer leaves unlimited.
    pub(super) fn read_timeout<T: Time>(self, time: Pointer<T>) -> Result<Option<Duration>, Errno> {
        if time.is_null() { Ok(None) } else { self.read_time(time).map(Some) }
    }

    pub(super) fn write(self, address: impl Into<u64>, bytes: &[u8]) -> Result<(), Errno> {
        self.scatter(&Buffers::one(address, bytes.len() as u64), bytes)
    }

    /// Writes the bytes of a `T`.
    pub(super) fn write_result<T>(self, result: Pointer<T>, bytes: &[u8]) -> Result<(), Errno> {
        assert_eq!(bytes.len(), size_of::<T>(), "a result has the size of its type");
        self.write(result, bytes)
    }

    /// Writes a result that the caller declines with a null pointer.
    pub(super) fn write_if_asked<T>(self, result: Pointer<T>, bytes: &[u8]) -> Result<(), Errno> {
        if result.is_null() { Ok(()) } else { self.write_result(result, bytes) }
    }

    pub(super) fn scatter(self, buffers: &Buffers, bytes: &[u8]) -> Result<(), Errno> {
        if bytes.is_empty() {
            return Ok(());
        }
        let count = process_vm_writev(self.0, &[IoSlice::new(bytes)], &buffers.0)?;
        if count < bytes.len() { Err(Errno::EFAULT) } else { Ok(()) }
    }

    pub(super) fn write_words(self, address: impl Into<u64>, words: &[u64]) -> Result<(), Errno> {
        self.write(address, &bytes_of(words))
    }

    pub(super) fn write_u32(self, address: impl Into<u64>, value: u32) -> Result<(), Errno> {
        self.write(address, &value.to_ne_bytes())
    }

    pub(super) fn maps(self) -> io::Result<Vec<Map>> {
        let text = fs::read(format!("/proc/{}/maps", self.0))?;
        Ok(text.split(|byte| *byte == b'\n').filter_map(Map::parse).collect())
    }

    /// Returns whether a shared map is one of a writable descriptor. Only the slower `smaps` tells.
    pub(super) fn can_write_back(self, map: &Map) -> io::Result<bool> {
        let text = fs::read(format!("/proc/{}/smaps", self.0))?;
        let is_header =
            |line: &[u8]| Map::parse(line).is_some_and(|it| it.addresses == map.addresses);
        let mut lines = text.split(|byte| *byte == b'\n').skip_while(|line| !is_header(line));
        let flags = lines.find_map(|line| line.strip_prefix(b"VmFlags:")).unwrap_or_default();
        Ok(flags.split(|byte| *byte == b' ').any(|flag| flag == b"sh"))
    }
}

pub(super) fn words_of(bytes: &[u8]) -> Vec<u64> {
    bytes.as_chunks().0.iter().map(|word| u64::from_ne_bytes(*word)).collect()
}

pub(super) fn bytes_of(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_ne_bytes()).collect()
}

/// Returns 0 beyond the end of the bytes.
pub(super) fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    bytes.get(offset..).and_then(<[u8]>::first_chunk).map_or(0, |word| u32::from_ne_bytes(*word))
}

/// A line of `/proc/TID/maps`.
pub(super) struct Map {
    pub(super) addresses: Range<u64>,
    /// Such as `rw-p`.
    pub(super) permissions: String,
    pub(super) offset: u64,
    pub(super) device: u64,
    pub(super) inode: u64,
    /// A path, a name such as `[stack]`, or nothing.
    pub(super) name: PathBuf,
}

impl Map {
    fn parse(line: &[u8]) -> Option<Self> {
        let hexadecimal = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.splitn(6, |byte| *byte == b' ');
        let mut field = || str::from_utf8(fields.next()?).ok();
        let (start, end) = field()?.split_once('-')?;
        let permissions = field()?.to_owned();
        let offset = hexadecimal(field()?)?;
        let (major, minor) = field()?.split_once(':')?;
        let device = libc::makedev(hexadecimal(major)? as u32, hexadecimal(minor)? as u32);
        let inode = field()?.parse().ok()?;
        let name = OsStr::from_bytes(fields.next().unwrap_or_default().trim_ascii_start()).into();
        let addresses = hexadecimal(start)?..hexadecimal(end)?;
        Some(Self { addresses, permissions, offset, device, inode, name })
    }

    pub(super) fn is_shared(&self) -> bool {
        self.permissions.ends_with('s')
    }

    pub(super) fn is_writable(&self) -> bool {
        self.permissions.contains('w')
    }
}

/// A field of a structure that a call returns.
pub(super) trait Field {
    fn store(self, target: &mut [u8]);
}

macro_rules! integer_fields {
    ($($integer:ty)*) => {$(
        impl Field for $integer {
            fn store(self, target: &mut [u8]) {
                target[..size_of::<Self>()].copy_from_slice(&self.to_ne_bytes());
            }
        }
    )*};
}
integer_fields!(u8 u16 u32 u64 usize i16 i32 i64);

/// `_field` only makes the compiler check the value's type.
pub(super) fn store<T, F: Field>(target: &mut [u8], _field: fn(&T) -> F, value: F) {
    value.store(target);
}

/// Returns the bytes of a C structure with these fields, and zeros in all others.
macro_rules! structure {
    ($type:ty {}) => {
        vec![0_u8; size_of::<$type>()]
    };
    ($type:ty { $($($field:ident).+: $value:expr),* $(,)? }) => {{
        let mut bytes = vec![0_u8; size_of::<$type>()];
        $($crate::linux::tracer::memory::store(
            &mut bytes[std::mem::offset_of!($type, $($field).+)..],
            |it: &$type| it.$($field).+,
            $value,
        );)*
        bytes
    }};
}
pub(super) use structure;

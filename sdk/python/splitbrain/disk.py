"""A node's simulated disk, with ordinary binary file objects.

The files exist only in splitbrain. Each call ends the node's reply with a `file` effect, and blocks
until the result arrives. A file object holds nothing but its mode and its position.
"""

from __future__ import annotations

import errno
import io
import operator
import os
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NoReturn

from . import wire

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer, StrPath, WriteableBuffer

#: The name under which splitbrain offers files in `hello`.
FEATURE = "files"
#: The maximum number of bytes in one call. A reply has at most 1 MiB, and a byte takes two digits.
WRITE_BYTES_MAX = 256 * 1024
#: The number of bytes that `readline` reads at a time.
LINE_CHUNK_BYTES = 1024
#: The largest offset or length, as for a real file.
OFFSET_MAX = 2**63 - 1


class DiskFaultError(OSError):
    """An error that the simulator has caused: a failed sync, or a lack of space."""


def is_disk_fault(error: BaseException) -> bool:
    """Returns whether an exception is a `DiskFaultError`, or a group of nothing else."""
    if sys.version_info >= (3, 11) and isinstance(error, BaseExceptionGroup):  # noqa: F821
        return all(map(is_disk_fault, error.exceptions))
    return isinstance(error, DiskFaultError)


def _error(number: int, path: str | None = None) -> OSError:
    return OSError(number, os.strerror(number), path)


def _checked_offset(offset: int) -> int:
    if not 0 <= operator.index(offset) <= OFFSET_MAX:
        raise _error(errno.EINVAL)
    return int(offset)


class Disk:
    """The files of one node. They share one directory, so a `/` is a part of a name."""

    def __init__(self, perform: Callable[[dict[str, Any]], dict[str, Any]]) -> None:
        self._perform = perform

    def open(self, path: StrPath, mode: str = "rb") -> File:
        """Opens a file like `open(path, mode, buffering=0)`. The mode must be binary."""
        name, kind = os.fsdecode(path), _kind_of(mode)
        if kind == "r" and not self.exists(name):
            raise _error(errno.ENOENT, name)
        if kind == "x" and self.exists(name):
            raise _error(errno.EEXIST, name)

        file = File(self, self._call("open", name, path=name)["value"], name, mode)
        if kind == "w":
            file.truncate(0)
        elif kind == "a":
            file.seek(0, os.SEEK_END)
        return file

    def exists(self, path: StrPath) -> bool:
        name = os.fsdecode(path)
        return bool(self._call("exists", name, path=name)["value"])

    def listdir(self) -> list[str]:
        """Returns the names of all files, sorted. A number after the last dot sorts by value."""
        return list(self._call("list", None)["value"])

    def rename(self, source: StrPath, target: StrPath) -> None:
        """Atomically renames a file, replacing any file of the new name."""
        name = os.fsdecode(source)
        self._call("rename", name, path=name, to=os.fsdecode(target))

    def remove(self, path: StrPath) -> None:
        name = os.fsdecode(path)
        self._call("remove", name, path=name)

    def sync_dir(self) -> None:
        """Makes all earlier creations, renames and removals durable."""
        self._call("sync_dir", None)

    def _call(self, call: str, name: str | None, **members: Any) -> dict[str, Any]:
        """Returns the result of a call, or raises its error for the file `name`."""
        if FEATURE not in wire.FEATURES:
            raise RuntimeError("this splitbrain is too old to simulate `self.disk`: upgrade it")
        result = self._perform({"do": "file", "call": call, **members})
        if "error" not in result:
            return result
        number = getattr(errno, result["error"], errno.EIO)
        is_callers_mistake = number in (errno.ENOENT, errno.EINVAL)
        raise (OSError if is_callers_mistake else DiskFaultError)(number, result["message"], name)


def _kind_of(mode: str) -> str:
    """Returns the letter of a mode that says how to open the file."""
    kind = mode.replace("b", "", 1).replace("+", "", 1)
    if kind not in ("r", "w", "a", "x") or "b" not in mode:
        raise ValueError(
            f"the mode is {mode!r}, but must be 'rb', 'wb', 'ab' or 'xb', with an optional '+'; "
            "for text, wrap the file in io.TextIOWrapper"
        )
    return kind


class File(io.RawIOBase):
    """An open file, without a buffer. It follows its file through a rename or a removal.

    Only `sync` makes its content durable; `flush` and `close` do not.
    """

    def __init__(self, disk: Disk, number: int, name: str, mode: str) -> None:
        self.name, self.mode = name, mode
        self._disk, self._number = disk, number
        self._position = 0

    def __repr__(self) -> str:
        return f"<File name={self.name!r} mode={self.mode!r}>"

    def sync(self) -> None:
        """Makes the file's content and length durable, but not its name.

        As on Linux, a sync that fails marks its pages clean. A retry then succeeds without writing
        them."""
        self._require_open()
        self._call("sync")

    def readable(self) -> bool:
        self._require_open()
        return "r" in self.mode or "+" in self.mode

    def writable(self) -> bool:
        self._require_open()
        return "r" not in self.mode or "+" in self.mode

    def seekable(self) -> bool:
        self._require_open()
        return True

    def fileno(self) -> NoReturn:
        raise io.UnsupportedOperation(
            "a simulated file has no descriptor: call its own methods, such as sync()"
        )

    def read(self, size: int | None = -1, /) -> bytes:
        """Returns fewer than `size` bytes only at the end of the file."""
        if not self.readable():
            raise io.UnsupportedOperation("File not open for reading")
        length = OFFSET_MAX if size is None or size < 0 else min(operator.index(size), OFFSET_MAX)
        data = bytes.fromhex(self._call("read", offset=self._position, length=length)["data"])
        self._position += len(data)
        return data

    def readall(self) -> bytes:
        return self.read()

    def readinto(self, buffer: WriteableBuffer, /) -> int:
        target = memoryview(buffer).cast("B")
        data = self.read(len(target))
        target[: len(data)] = data
        return len(data)

    def readline(self, size: int | None = -1, /) -> bytes:
        # The inherited method would make a call for each byte.
        length_max = OFFSET_MAX if size is None or size < 0 else size
        line = bytearray()
        while chunk := self.read(min(LINE_CHUNK_BYTES, length_max - len(line))):
            head, newline, surplus = chunk.partition(b"\n")
            line += head + newline
            if newline:
                self._position -= len(surplus)
                break
        return bytes(line)

    def write(self, data: ReadableBuffer, /) -> int:
        """Writes all bytes, or raises an error."""
        self._require_writable()
        content = memoryview(data).cast("B")
        if "a" in self.mode and content:
            self.seek(0, os.SEEK_END)
        for start in range(0, len(content), WRITE_BYTES_MAX):
            part = content[start : start + WRITE_BYTES_MAX]
            self._call("write", offset=self._position, data=part.hex())
            self._position += len(part)
        return len(content)

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        self._require_open()
        if whence == os.SEEK_CUR:
            offset += self._position
        elif whence == os.SEEK_END:
            offset += self._call("len")["value"]
        elif whence != os.SEEK_SET:
            raise _error(errno.EINVAL)
        self._position = _checked_offset(offset)
        return self._position

    def truncate(self, size: int | None = None, /) -> int:
        """Shortens the file, or extends it with zeros. The position does not move."""
        self._require_writable()
        length = _checked_offset(self._position if size is None else size)
        self._call("set_len", length=length)
        return length

    def _require_open(self) -> None:
        if self.closed:
            raise ValueError("I/O operation on closed file")

    def _require_writable(self) -> None:
        if not self.writable():
            raise io.UnsupportedOperation("File not open for writing")

    def _call(self, call: str, **members: Any) -> dict[str, Any]:
        return self._disk._call(call, self.name, file=self._number, **members)

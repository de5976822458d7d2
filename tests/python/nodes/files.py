"""A node that makes the same random calls on its simulated files and on real ones, and compares."""

import io
import os
import random
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from splitbrain import Node, main, on_request

NAMES = ("a", "b", "c")
MODES = ("rb", "wb", "ab", "xb", "r+b", "wb+", "a+b", "x+b")


class RealDisk:
    def __init__(self, folder: str) -> None:
        self.folder = Path(folder)

    def open(self, name: str, mode: str) -> io.FileIO:
        return io.FileIO(self.folder / name, mode)

    def exists(self, name: str) -> bool:
        return (self.folder / name).exists()

    def listdir(self) -> list[str]:
        return sorted(os.listdir(self.folder))

    def rename(self, source: str, target: str) -> None:
        os.replace(self.folder / source, self.folder / target)

    def remove(self, name: str) -> None:
        os.remove(self.folder / name)


def draw_call() -> Callable[[Any, list[Any]], object]:
    """Returns a function of a disk and of its open files, which are oldest first."""
    name, other, mode = random.choice(NAMES), random.choice(NAMES), random.choice(MODES)
    nth, size, whence = random.choice((-1, -1, -2)), random.randrange(-3, 40), random.randrange(3)
    data = bytes(random.choices(b"ab\n\0\xff", k=random.choice((0, 5, 30))))
    long_line = b"x" * 2500 + b"\n"

    def read_into(file: Any) -> object:
        buffer = bytearray(abs(size))
        return file.readinto(buffer), buffer

    calls: list[Callable[[Any, list[Any]], object]] = [
        lambda disk, files: files.append(disk.open(name, mode)),
        lambda disk, files: files.append(disk.open(name, "a+b")),
        lambda disk, _: (disk.exists(name), disk.listdir()),
        lambda disk, _: disk.rename(name, other) if size < 15 else disk.remove(name),
        lambda _, files: files[nth].close() if size < 5 else files[nth].flush(),
        lambda _, files: (files[nth].readable(), files[nth].writable(), files[nth].tell()),
        lambda _, files: files[nth].write(data),
        lambda _, files: files[nth].writelines([long_line, memoryview(data)]),
        lambda _, files: files[nth].seek(size - 20 * whence, whence),
        lambda _, files: (files[nth].seek(0), list(files[nth])),
        lambda _, files: files[nth].read(size),
        lambda _, files: files[nth].readline(size or 1),
        lambda _, files: read_into(files[nth]),
        lambda _, files: files[nth].truncate(size if whence else None),
    ]
    return random.choice(calls)


def outcome(call: Callable[..., object], *arguments: object) -> object:
    try:
        return call(*arguments)
    except (OSError, ValueError) as error:
        return type(error), getattr(error, "errno", None)


class Comparer(Node):
    @on_request
    def go(self, calls: int) -> int:
        """Returns the number of calls that have returned data."""
        with tempfile.TemporaryDirectory() as folder:
            real_disk = RealDisk(folder)
            real = [real_disk.open(name, "w+b") for name in NAMES]
            simulated = [self.disk.open(name, "w+b") for name in NAMES]
            reads = 0
            for nth in range(calls):
                call = draw_call()
                expected, found = (
                    outcome(call, real_disk, real),
                    outcome(call, self.disk, simulated),
                )
                assert found == expected, f"call {nth}: {found} instead of {expected}"
                reads += isinstance(found, bytes) and len(found) > 0
            for file in real:
                file.close()
        return reads


if __name__ == "__main__":
    main(Comparer)

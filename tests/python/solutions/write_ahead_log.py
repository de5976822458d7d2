"""The solution of the lab `write-ahead-log`. The log and the checkpoint have the same records."""

import struct
import zlib

from splitbrain import Node, main, on_request
from splitbrain.disk import File

#: A key, its value, and the checksum of both. That of 16 zeros is not 0, so a hole is no record.
RECORD = struct.Struct("<qqI")


def encode(key: int, value: int) -> bytes:
    return RECORD.pack(key, value, zlib.crc32(struct.pack("<qq", key, value)))


class Store(Node):
    events = {"checkpointed": ["bytes"]}
    steps = {"SyncRecord": "linearizable", "SyncRename": "linearizable"}

    def __init__(self) -> None:
        self.registers: dict[int, int] = {}
        self.writes = 0
        self.recover()

    @on_request
    def read(self, key: int) -> int:
        return self.registers.get(key, 0)

    @on_request
    def write(self, key: int, value: int) -> None:
        self.append(key, value)
        self.registers[key] = value
        self.writes += 1
        if self.writes == self.settings.get("checkpoint_after"):
            self.checkpoint()
            self.writes = 0
            sizes = [len(self.disk.open(name).read()) for name in self.disk.listdir()]
            self.emit("checkpointed", bytes=sum(sizes))

    def recover(self) -> None:
        if self.disk.exists("checkpoint"):
            self.replay(self.disk.open("checkpoint"))
        self.wal = self.disk.open("log", "a+b")
        intact_bytes = self.replay(self.wal)
        self.wal.truncate(intact_bytes)

        # A killed process leaves unsynced data in the page cache, and clients will now read it.
        self.wal.sync()
        self.disk.sync_dir()

    def replay(self, file: File) -> int:
        """Applies the records before the first damaged one, and returns their length."""
        file.seek(0)
        content = file.read()
        intact_bytes = 0
        for start in range(0, len(content) - RECORD.size + 1, RECORD.size):
            key, value, _ = RECORD.unpack_from(content, start)
            if not content.startswith(encode(key, value), start):
                break
            self.registers[key] = value
            intact_bytes += RECORD.size
        return intact_bytes

    def append(self, key: int, value: int) -> None:
        # An OSError ends the process, because a sync that has failed cannot be repeated.
        self.wal.write(encode(key, value))
        if self.step("SyncRecord"):
            self.wal.sync()

    def checkpoint(self) -> None:
        file = self.disk.open("checkpoint.new", "wb")
        file.write(b"".join(encode(key, value) for key, value in self.registers.items()))
        file.sync()
        self.disk.rename("checkpoint.new", "checkpoint")
        if self.step("SyncRename"):
            self.disk.sync_dir()

        # If a crash undoes this, replaying the whole log over the checkpoint changes nothing.
        self.wal.truncate(0)
        self.wal.sync()


if __name__ == "__main__":
    main(Store)

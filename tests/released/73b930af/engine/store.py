"""A small storage engine with a planted bug, and the driver through which splitbrain tests it.

The engine uses ordinary file calls. To test another one, keep `serve` and replace `Log`.
"""

import os
import sys
import zlib


class Log:
    """Appends each batch of writes to one file, as a line with a checksum."""

    def __init__(self, folder: str) -> None:
        self.values: dict[str, str] = {}
        self.file = open(os.path.join(folder, "log"), "a+b")  # noqa: SIM115
        self.recover()
        # What the recovery has read may be only in the page cache, and the file's name too.
        os.fsync(self.file.fileno())
        directory = os.open(folder, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)

    def recover(self) -> None:
        """Replays the records up to the first damaged one, which a crash has torn."""
        self.file.seek(0)
        valid_bytes = 0
        for line in self.file:
            body = line[9:-1]
            if line != record(body):
                break
            self.apply(body.decode().split())
            valid_bytes += len(line)
        # BUG: the torn record stays, and hides all later ones. The repair is:
        # self.file.truncate(valid_bytes)

    def apply(self, pairs: list[str]) -> None:
        self.values.update(zip(pairs[::2], pairs[1::2], strict=True))

    def get(self, key: str) -> str:
        return self.values.get(key, "-")

    def set(self, pairs: list[str]) -> None:
        """Stores keys and values, which alternate in `pairs`. The value `-` deletes its key."""
        self.file.write(record(" ".join(pairs).encode()))
        self.file.flush()
        os.fsync(self.file.fileno())
        self.apply(pairs)


def record(body: bytes) -> bytes:
    return b"%08x %s\n" % (zlib.crc32(body), body)


def serve() -> None:
    """Answers `ok` when the engine is open, and then each request with one line."""
    log = Log(os.environ["SPLITBRAIN_DATA"])
    print("ok", flush=True)
    for line in sys.stdin:
        verb, *words = line.split()
        if verb == "get":
            print("ok", log.get(words[0]), flush=True)
        elif verb == "set":
            log.set(words)
            print("ok", flush=True)
        elif verb == "close":
            log.file.close()
            print("ok", flush=True)


if __name__ == "__main__":
    try:
        serve()
    except OSError as error:
        print("err", error, flush=True)

"""Lab: a write-ahead log. The handlers are complete; write `recover`, `append` and `checkpoint`.

    splitbrain sweep 1_restarts.ron -n 1 --program 'python3 node.py'

Keys and values are signed 64-bit integers, and a register that was never written holds 0. Keep them
in the files of `self.disk`, not in `self.log`.
"""

from splitbrain import Node, main, on_request


class Store(Node):
    events = {"checkpointed": ["bytes"]}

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
        """Fills `self.registers` from the files, and prepares the log for appends."""
        # TODO: open the log with `self.disk.open("log", "a+b")`, and apply its intact records.

    def append(self, key: int, value: int) -> None:
        """Makes one write durable."""
        # TODO: write a record with a checksum, such as `zlib.crc32`.

    def checkpoint(self) -> None:
        """Saves `self.registers`, and frees the space of the log."""
        # TODO: write a new file, and put it in place with `self.disk.rename`.


if __name__ == "__main__":
    main(Store)

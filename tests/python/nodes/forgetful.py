"""A register that reads its log at a restart, in a step that a scenario can omit."""

from splitbrain import Node, main, on_record, on_request


class Register(Node):
    steps = {"Replay": "linearizable"}

    def __init__(self) -> None:
        self.value = 0
        self._saved = 0

    @on_record
    def saved(self, value: int) -> None:
        self._saved = value

    def start(self) -> None:
        if self.step("Replay"):
            self.value = self._saved

    @on_request
    def write(self, key: int, value: int) -> None:
        self.log.force("saved", value=value)
        self.value = value

    @on_request
    def read(self, key: int) -> int:
        return self.value


if __name__ == "__main__":
    main(Register)

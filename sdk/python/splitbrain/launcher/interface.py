"""What the pytest plugin and `splitbrain.testing` both offer to a test."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Literal, NoReturn, Protocol

#: The attribute that marks a test with `@with_race`.
MARK = "splitbrain_races"


class Race(Protocol):
    """The type of the fixture `race`."""

    def __call__(
        self,
        *actors: Callable[[], object],
        ignore: Iterable[str] = (),
        allow: Iterable[str] = (),
        check: Callable[..., object] | None = None,
        crashes: Literal["warn", "fail", "off"] = "warn",
        once: Iterable[Callable[[], object]] = (),
        effects: Iterable[Callable[..., object]] = (),
    ) -> NoReturn: ...

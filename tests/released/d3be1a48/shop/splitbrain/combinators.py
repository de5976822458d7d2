"""Replacements for the functions of asyncio that combine futures.

The originals start coroutines in the order of their addresses, or read a task's exception and then
discard it. These keep the given order, and leave it to the loop to report an unread exception.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterable
from typing import Any

from . import patching
from .loop import Future, Task, Tracked, error_of

_as_completed, _wait = asyncio.as_completed, asyncio.wait


class _Receiver(Tracked, Future):
    """A future whose outcome comes from other futures."""

    def __init__(self) -> None:
        loop: Any = asyncio.get_running_loop()
        Future.__init__(self, loop)

    def receive(self, source: asyncio.Future[Any]) -> BaseException | None:
        """Returns the exception of `source`, which counts as read once this future is read."""
        error = error_of(source)
        if error is not None and isinstance(source, Tracked):
            source.receivers += (self,)
        return error

    def copy_outcome(self, source: asyncio.Future[Any]) -> None:
        if self.done():
            return
        if source.cancelled():
            asyncio.Future.cancel(self)
        elif (error := self.receive(source)) is not None:
            self.set_exception(error)
        else:
            self.set_result(source.result())


class _Gathering(_Receiver):
    """The result of `gather`."""

    def __init__(self, awaitables: tuple[Any, ...], return_exceptions: bool) -> None:
        super().__init__()
        distinct = {id(one): one for one in awaitables}
        self._children = {key: asyncio.ensure_future(one) for key, one in distinct.items()}
        self._order = [id(one) for one in awaitables]
        self._results: dict[asyncio.Future[Any], Any] = {}
        self._return_exceptions, self._is_cancelling = return_exceptions, False
        for child in self._children.values():
            if sys.version_info >= (3, 12) and child.done():
                self._collect(child)
            else:
                child.add_done_callback(self._collect)
        if not awaitables:
            self.set_result([])

    def cancel(self, msg: Any = None) -> bool:
        if self.done():
            return False
        accepted = [child.cancel(msg) for child in self._children.values()]
        self._is_cancelling |= any(accepted)
        return any(accepted)

    def _collect(self, child: asyncio.Future[Any]) -> None:
        if self.done():
            return
        if not child.cancelled() and error_of(child) is None:
            self._results[child] = child.result()
        elif not self._return_exceptions:
            if child.cancelled():
                return self.set_exception(_cancellation_of(child))
            return self.copy_outcome(child)
        else:
            error = asyncio.CancelledError("") if child.cancelled() else self.receive(child)
            self._results[child] = error
        if len(self._results) < len(self._children):
            return
        if self._is_cancelling:
            self.set_exception(asyncio.CancelledError())
        else:
            self.set_result([self._results[self._children[key]] for key in self._order])


def _cancellation_of(future: asyncio.Future[Any]) -> asyncio.CancelledError:
    """Returns the exception of a cancelled future, which carries the message of `cancel`."""
    try:
        asyncio.Future.result(future)
    except asyncio.CancelledError as error:
        return error.with_traceback(None)
    raise AssertionError("the future is cancelled")


def _listed(fs: Iterable[Any]) -> list[Any]:
    """Returns the distinct awaitables in their given order."""
    if asyncio.isfuture(fs) or asyncio.iscoroutine(fs):
        raise TypeError(f"expect a list of futures, not {type(fs).__name__}")
    return list(dict.fromkeys(fs))


def gather(*awaitables: Any, return_exceptions: bool = False) -> asyncio.Future[Any]:
    return _Gathering(awaitables, return_exceptions)


def shield(awaitable: Any) -> asyncio.Future[Any]:
    inner: asyncio.Future[Any] = asyncio.ensure_future(awaitable)
    if inner.done():
        return inner
    outer = _Receiver()
    inner.add_done_callback(outer.copy_outcome)
    return outer


def as_completed(fs: Iterable[Any], **options: Any) -> Any:
    return _as_completed([asyncio.ensure_future(one) for one in _listed(fs)], **options)


async def wait(
    fs: Iterable[Any], *, timeout: float | None = None, return_when: str = asyncio.ALL_COMPLETED
) -> Any:
    awaitables = _listed(fs)
    if sys.version_info >= (3, 11) and any(map(asyncio.iscoroutine, awaitables)):
        raise TypeError("Passing coroutines is forbidden, use tasks explicitly.")
    futures = [asyncio.ensure_future(one) for one in awaitables]
    tracked = [future for future in futures if isinstance(future, Tracked)]
    for future in tracked:
        future.waiters += 1
    try:
        if return_when != asyncio.FIRST_EXCEPTION or not futures:
            return await _wait(futures, timeout=timeout, return_when=return_when)
        await _wait([_first_exception(futures)], timeout=timeout)
        done = {one for one in futures if one.done()}
        return done, set(futures) - done
    finally:
        for future in tracked:
            future.waiters -= 1


def _first_exception(futures: list[asyncio.Future[Any]]) -> asyncio.Future[None]:
    """Returns a future that finishes when one of `futures` has failed or all have finished."""
    signal = asyncio.get_running_loop().create_future()

    def check(future: asyncio.Future[Any]) -> None:
        is_over = error_of(future) is not None or all(one.done() for one in futures)
        if is_over and not signal.done():
            signal.set_result(None)

    for future in futures:
        future.add_done_callback(check)
    return signal


def install() -> None:
    own = {"as_completed": as_completed, "gather": gather, "shield": shield, "wait": wait}
    replacements: dict[Any, Any] = {getattr(asyncio, name): one for name, one in own.items()}
    replacements[asyncio.Task] = Task
    if sys.version_info >= (3, 12):
        replacements[asyncio.eager_task_factory] = asyncio.create_eager_task_factory(Task)
    patching.rebind(replacements, skipped=("asyncio.", "_asyncio", f"{__package__}."))

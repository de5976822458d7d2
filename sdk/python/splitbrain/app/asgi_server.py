"""Serves an ASGI application as a server would: its lifespan first, and each request in a task."""

from __future__ import annotations

import asyncio
from typing import Any


class Server:
    def __init__(self, application: Any) -> None:
        self._application = application
        self._state: dict[str, Any] = {}
        #: An event loop keeps no task alive.
        self._tasks: set[asyncio.Future[None]] = set()

    async def _run_until(self, reached: asyncio.Future[None], *arguments: Any) -> None:
        """Runs the application until it ends or sets `reached`. Its remaining work then goes on."""
        task = asyncio.ensure_future(self._application(*arguments))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        await asyncio.wait([task, reached], return_when=asyncio.FIRST_COMPLETED)
        if not reached.done():
            task.result()

    async def start(self, _context: object) -> None:
        started: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        events = asyncio.Queue[dict[str, str]]()
        events.put_nowait({"type": "lifespan.startup"})
        failures = []

        async def send(message: dict[str, Any]) -> None:
            if message["type"] == "lifespan.startup.complete":
                started.set_result(None)
            elif message["type"] == "lifespan.startup.failed":
                failures.append(message.get("message", ""))
                events.put_nowait({"type": "lifespan.shutdown"})

        scope = {"type": "lifespan", "asgi": {"version": "3.0"}, "state": self._state}
        try:
            await self._run_until(started, scope, events.get, send)
        except Exception:
            # An application without a lifespan, such as Django, rejects the scope unread.
            if events.empty() or failures:
                raise
        if failures:
            raise RuntimeError(f"the lifespan has failed: {failures[0]}")

    async def serve(self, scope: dict[str, Any], receive: Any, send: Any) -> None:
        responded: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        status = 0

        async def send_and_watch(message: dict[str, Any]) -> None:
            nonlocal status
            await send(message)
            status = message.get("status", status)
            is_last = message["type"] == "http.response.body" and not message.get("more_body")
            # A framework raises the exception behind a 500 only after it has responded.
            if is_last and status != 500:
                responded.set_result(None)

        scope = {**scope, "state": dict(self._state)}
        await self._run_until(responded, scope, receive, send_and_watch)

"""Reads Redis commands, packs them into messages, and puts them and their values into words."""

from __future__ import annotations

import contextlib
import hashlib
import io
import json
import pickle
import re
import zlib
from typing import Any

from .. import files, values

Command = list[bytes]

#: A longer message travels as a file of the run, since a line of the interface is limited.
_INLINE_LENGTH_MAX = 4096
_KEY_BYTES_MAX = 120
_ITEMS_SHOWN_MAX = 6
_WORD = re.compile(r"[\w:.*/{}@+-]+")
_HEX = re.compile(r"[0-9a-f]{32,40}")
#: Besides `SET NX`, the commands with which a client may take a lock.
_CLAIMS = (b"EVAL", b"EVALSHA", b"FCALL", b"HSETNX", b"MSETNX", b"SETNX")


def take_commands(buffer: bytearray) -> list[Command]:
    """Removes the complete commands from the start of a buffer."""
    commands = []
    while (parsed := _parse(buffer)) is not None:
        command, length = parsed
        commands.append(command)
        del buffer[:length]
    return commands


def _parse(buffer: bytearray) -> tuple[Command, int] | None:
    if (end := buffer.find(b"\r\n")) < 0:
        return None
    command = []
    position = end + 2
    for _ in range(int(buffer[1:end])):
        if (end := buffer.find(b"\r\n", position)) < 0:
            return None
        position = end + 2 + int(buffer[position + 1 : end]) + 2
        command.append(bytes(buffer[end + 2 : position - 2]))
    return (command, position) if position <= len(buffer) else None


def may_claim(command: Command) -> bool:
    """Returns whether a command that changes nothing may have met a lock."""
    name = command[0].upper()
    return name in _CLAIMS or (name == b"SET" and b"NX" in map(bytes.upper, command[3:]))


def pack(message: Any) -> str:
    """Encodes numbers, bytes and lists of them."""
    text = json.dumps(message, default=lambda data: data.decode("latin-1"))
    if len(text) <= _INLINE_LENGTH_MAX:
        return text
    name = f"redis-{hashlib.sha256(text.encode()).hexdigest()}"
    files.write_shared(name, text.encode())
    return name


def unpack(text: str) -> Any:
    def restored(value: Any) -> Any:
        if isinstance(value, list):
            return [restored(one) for one in value]
        return value.encode("latin-1") if isinstance(value, str) else value

    return restored(json.loads(text if text.startswith("[") else files.read_shared(text)))


class _DataUnpickler(pickle.Unpickler):
    """Runs none of the application's code."""

    def find_class(self, module: str, name: str) -> Any:
        raise pickle.UnpicklingError(name)


def decode(data: bytes, *, has_objects: bool = False) -> Any:
    """Returns the JSON data of a value, which a cache may have pickled and compressed."""
    with contextlib.suppress(zlib.error):
        data = zlib.decompress(data)
    if data.startswith(pickle.PROTO) and data.endswith(pickle.STOP):
        with contextlib.suppress(Exception):
            reader = pickle.Unpickler if has_objects else _DataUnpickler
            return values.plain(reader(io.BytesIO(data)).load(), has_rows=True)
    with contextlib.suppress(ValueError):
        text = data.decode()
        with contextlib.suppress(ValueError, RecursionError):
            if text.startswith(("{", "[")) or str(int(text)) == text:
                return json.loads(text)
        return text
    return f"{len(data)} bytes #{zlib.crc32(data):08x}"


def key_text(key: bytes) -> str:
    return values.shortened(key.decode(errors="backslashreplace"), _KEY_BYTES_MAX)


def abridged(texts: list[str], separator: str) -> str:
    return separator.join(texts[:_ITEMS_SHOWN_MAX] + ["…"] * (len(texts) > _ITEMS_SHOWN_MAX))


def describe(value: Any) -> str:
    """Formats an argument or a reply."""
    if isinstance(value, dict):
        value = [one for pair in value.items() for one in pair]
    if isinstance(value, list):
        return f"[{abridged([describe(one) for one in value[: _ITEMS_SHOWN_MAX + 1]], ', ')}]"
    if isinstance(value, Exception):
        return str(value.args[0])[:80]

    value = decode(value) if isinstance(value, bytes) else value
    if isinstance(value, str) and _HEX.fullmatch(value):
        return f"{value[:4]}…{value[-4:]}"
    if isinstance(value, str) and _WORD.fullmatch(value):
        return values.shortened(value, _KEY_BYTES_MAX // 2)
    return "nil" if value is None else values.brief(value)

#!/usr/bin/env python3
"""Measures the language server's time from a message to its answer, while a scenario is edited.

tests/benches/edits.py BINARY [FILE]

The goal is at most 50 ms per edit of the default file, system/checkout, in a release build.
"""

import json
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

CURSORS = 100
Json = dict[str, Any]


class Server:
    def __init__(self, binary: str) -> None:
        pipe = subprocess.PIPE
        self.process = subprocess.Popen([binary, "lsp"], stdin=pipe, stdout=pipe)

    def send(self, message: Json) -> None:
        assert self.process.stdin
        body = json.dumps({"jsonrpc": "2.0", **message}).encode()
        self.process.stdin.write(b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        self.process.stdin.flush()

    def exchange(self, message: Json) -> float:
        """Sends a message, and returns the milliseconds until the server's next one."""
        assert self.process.stdout
        started = time.perf_counter()
        self.send(message)
        length = int(self.process.stdout.readline().split(b":")[1])
        answer = json.loads(self.process.stdout.read(len("\r\n") + length))
        if "error" in answer or answer.get("method") == "window/logMessage":
            sys.exit(f"the server failed: {answer}")
        return 1000 * (time.perf_counter() - started)


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    checkout = Path(__file__).resolve().parents[2] / "scenarios/system/checkout.ron"
    path = Path(sys.argv[2]).resolve() if len(sys.argv) == 3 else checkout
    text, document = path.read_text(encoding="utf-8"), {"uri": path.as_uri()}
    server = Server(sys.argv[1])
    server.exchange({"id": 0, "method": "initialize", "params": {"capabilities": {}}})
    opened = {"textDocument": {**document, "text": text}}
    server.exchange({"method": "textDocument/didOpen", "params": opened})

    def edit(new_text: str) -> float:
        params = {"textDocument": document, "contentChanges": [{"text": new_text}]}
        return server.exchange({"method": "textDocument/didChange", "params": params})

    times: dict[str, list[float]] = {}
    for index in range(CURSORS):
        offset = len(text) * index // CURSORS
        lines = text[:offset].split("\n")
        position = {"line": len(lines) - 1, "character": len(lines[-1].encode("utf-16-le")) // 2}
        times.setdefault("a stray letter", []).append(edit(f"{text[:offset]}x{text[offset:]}"))
        times.setdefault("a valid edit", []).append(edit(f"{text}// {index}\n"))
        for feature in ("completion", "hover"):
            params = {"textDocument": document, "position": position}
            request = {"id": index, "method": f"textDocument/{feature}", "params": params}
            times.setdefault(feature, []).append(server.exchange(request))
    server.exchange({"id": 0, "method": "shutdown"})
    server.send({"method": "exit"})
    server.process.wait()
    for name, all_times in times.items():
        median, slowest = sorted(all_times)[CURSORS // 2], max(all_times)
        print(f"{name:15} median {median:6.1f} ms   slowest {slowest:6.1f} ms")


if __name__ == "__main__":
    main()

"""Tests a node's files through the JSON lines. `nodes/files.py` compares them with real files."""

import sys
import unittest
from typing import Any

from test_sdk import Effects, Program, answer, only, printed

FAILED_SYNC = {"error": "EIO", "message": "the sync failed"}
OPEN = """
    def __init__(self):
        self.file = self.disk.open("log", "w+b")
"""


class WithFiles(Program):
    FEATURES = ("files",)

    def results(self, effects: Effects, *results: dict[str, Any]) -> Effects:
        """Answers one call with each result. Returns all effects."""
        for result in results:
            assert effects[-1]["do"] == "file", effects
            effects = effects + self.event("result", **result)
        return effects


def booted(test: unittest.TestCase, methods: str, top: str = "", **modules: str) -> WithFiles:
    """Starts a node that has `self.file`. Its methods are indented by three levels."""
    program = WithFiles(test, OPEN.replace("\n    ", "\n" + 12 * " ") + methods, top, **modules)
    program.results(program.boot(), {"value": 5}, {})
    return program


def failure(effects: Effects) -> str:
    (failed,) = only(effects, "fail")
    return str(failed["message"])


class Calls(unittest.TestCase):
    def test_a_call_ends_the_reply_and_the_handler_continues_with_its_result(self) -> None:
        program = booted(
            self,
            """
            @on_request
            async def go(self):
                self.send("n2", "note")
                print("before")
                self.file.write(b"\\x00\\xff")
                self.file.sync()
                self.disk.sync_dir()
                return self.file.read(9)[0]
            @on_message
            def note(self): pass
            """,
        )
        first = program.request()
        self.assertEqual([effect["do"] for effect in first], ["send", "print", "file"])
        effects = program.results(first, {}, {}, {}, {"data": "2a"})
        self.assertEqual(
            only(effects, "file"),
            [
                {"do": "file", "call": "write", "file": 5, "offset": 0, "data": "00ff"},
                {"do": "file", "call": "sync", "file": 5},
                {"do": "file", "call": "sync_dir"},
                {"do": "file", "call": "read", "file": 5, "offset": 2, "length": 9},
            ],
        )
        self.assertEqual(answer(effects), 42)

    def test_a_large_write_is_split_into_replies_below_the_limit(self) -> None:
        program = booted(
            self,
            """
            @on_request
            def go(self):
                return self.file.write(bytes(600_000))
            """,
        )
        effects = program.results(program.request(), {}, {}, {})
        parts = [(call["offset"], len(call["data"]) // 2) for call in only(effects, "file")]
        self.assertEqual(parts, [(0, 262_144), (262_144, 262_144), (524_288, 75_712)])
        self.assertEqual(answer(effects), 600_000)

    def test_mistakes_are_explained(self) -> None:
        program = booted(
            self,
            """
            @on_request
            def go(self, code):
                eval(code)
            @on_record
            def stored(self):
                self.file.sync()
            """,
        )
        mistakes = {
            "self.disk.open('a', 'w')": "must be 'rb', 'wb', 'ab' or 'xb'",
            "self.disk.open('a', 'rwb')": "the mode is 'rwb'",
            "os.fsync(self.file)": "such as sync()",
            "self.file.write('text')": "a bytes-like object is required",
            "self.log.write('stored')": "an @on_record handler runs again",
        }
        for code, message in mistakes.items():
            self.assertIn(message, failure(program.request(body={"code": code})))


class Errors(unittest.TestCase):
    def sync_fails(self, handler: str, result: dict[str, Any] = FAILED_SYNC) -> Effects:
        """Returns the effects after the failed call."""
        program = booted(self, f"\n            @on_request{handler}")
        self.assertEqual(program.request()[-1]["call"], "sync")
        return program.event("result", **result)

    def test_a_handler_can_catch_an_error(self) -> None:
        handler = """
            def go(self):
                try:
                    self.file.sync()
                except OSError as error:
                    print(error.errno, error.strerror, error.filename)
            """
        self.assertEqual(printed(self.sync_fails(handler)), "5 the sync failed log\n")

    def test_an_unhandled_fault_stops_the_process(self) -> None:
        handlers = [
            "\n            def go(self): self.file.sync()",
            "\n            async def go(self): self.file.sync()",
            "\n            def go(self): asyncio.get_running_loop().call_soon(self.file.sync)",
        ]
        for handler in handlers:
            for error in ("EIO", "ENOSPC"):
                note, stop = self.sync_fails(handler, {"error": error, "message": "broken"})
                self.assertIn("broken: 'log'", note["text"])
                self.assertEqual(stop, {"do": "stop"})

    @unittest.skipIf(sys.version_info < (3, 11), "needs asyncio.TaskGroup")
    def test_a_fault_in_a_task_group_stops_the_process(self) -> None:
        handler = """
            async def go(self):
                async def sync(): self.file.sync()
                async with asyncio.TaskGroup() as group:
                    group.create_task(sync())
            """
        self.assertEqual(self.sync_fails(handler)[-1], {"do": "stop"})

    def test_other_exceptions_fail_the_seed(self) -> None:
        missing = {"error": "ENOENT", "message": "gone"}
        effects = self.sync_fails("\n            def go(self): self.file.sync()", missing)
        self.assertIn("FileNotFoundError", failure(effects))
        handler = """
            def go(self):
                try:
                    self.file.sync()
                except OSError:
                    raise OSError(5, "my own")
            """
        self.assertIn("my own", failure(self.sync_fails(handler)))


class Synchronization(unittest.TestCase):
    def test_a_crashed_node_and_the_cycle_collector_write_nothing(self) -> None:
        program = booted(
            self,
            """
            @on_request
            async def go(self):
                self.buffered = io.BufferedWriter(self.file)
                self.buffered.write(b"flushed by its destructor")
                try:
                    await asyncio.sleep(1)
                finally:
                    self.file.write(b"after the crash")
            @on_request
            def collect(self):
                cycle = [io.BufferedWriter(self.file)]
                cycle[0].write(b"flushed by the collector")
                cycle.append(cycle)
                del cycle
                return gc.collect() > 0
            """,
            top="import gc, io",
        )
        program.request()
        effects = program.results(program.boot(), {"value": 5}, {})
        self.assertEqual([effect["call"] for effect in effects], ["open", "set_len"])
        self.assertEqual(program.request(type="collect"), [{"do": "reply", "op": 7, "value": 1}])

    def test_inspection_makes_no_call(self) -> None:
        program = booted(
            self,
            """
            @on_request
            def go(self):
                class Lazy(dict):
                    def items(_): return self.file.read()
                self.lazy = Lazy()
            """,
        )
        self.assertEqual(program.exchange({"on": "inspect", "node": 0}), {"file": "<File>"})
        program.request()
        state = program.exchange({"on": "inspect", "node": 0})
        self.assertIn("only in its own handlers", state["error"])

    def test_a_node_cannot_use_the_file_of_another(self) -> None:
        program = booted(
            self,
            """
            @on_request
            def go(self):
                libshared.FILES.append(self.file)
                if self.name == "n2":
                    libshared.FILES[0].sync()
            """,
            top="import libshared",
            libshared="FILES = []",
        )
        program.request()
        program.boot(node=1, name="n2")
        program.event("result", node=1, value=5)
        program.event("result", node=1)
        self.assertIn("only in its own handlers", failure(program.request(node=1)))

    def test_a_run_can_end_while_a_handler_waits_for_a_result(self) -> None:
        program = booted(
            self,
            """
            @on_request
            async def go(self):
                try:
                    self.file.sync()
                finally:
                    self.disk.sync_dir()
            """,
        )
        self.assertEqual(program.request()[-1]["call"], "sync")
        effects = program.results(program.boot(), {"value": 5}, {})
        self.assertEqual([effect["call"] for effect in effects], ["open", "set_len"])

        program.request()
        assert program.process.stdin and program.process.stdout
        program.process.stdin.close()
        self.assertEqual((program.process.stdout.read(), program.process.wait(20)), (b"", 0))
        program.process.stdin = None  # The clean-up would flush it.


class Compatibility(unittest.TestCase):
    def test_a_splitbrain_without_files_is_named_as_the_cause(self) -> None:
        self.assertIn("this splitbrain is too old", failure(Program(self, OPEN).boot()))

    def test_a_program_keeps_its_own_meaning_of_disk(self) -> None:
        definitions = [
            "disk = 3",
            "def __init__(self): self.disk = 3",
            "disk = property(lambda self: 3)",
            "@on_message\ndef disk(self): return 3",
        ]
        handler = "def go(self): return self.disk() if callable(self.disk) else self.disk"
        for definition in definitions:
            program = WithFiles(self, f"\n{definition}\n@on_request\n{handler}")
            program.boot()
            self.assertEqual(answer(program.request()), 3)


if __name__ == "__main__":
    unittest.main()

"""Tests the SDK through its JSON lines, without the simulator.

python3 -m unittest discover tests/python
"""

import json
import os
import subprocess
import sys
import sysconfig
import tempfile
import textwrap
import unittest
from pathlib import Path
from typing import Any

SDK = Path(__file__).resolve().parents[2] / "sdk" / "python"
NODES = [{"name": f"n{nth}", "role": "node"} for nth in (1, 2, 3)]

Effects = list[dict[str, Any]]


class Program:
    """A child process that runs a node with the given methods."""

    PROTOCOL = "Process"
    FEATURES: tuple[str, ...] = ()
    TEMPLATE = "{imports}\n{top}\nclass Mine(Node):{body}\nmain(Mine)\n"

    def __init__(
        self, test: unittest.TestCase, methods: str, top: str = "", **modules: str
    ) -> None:
        folder = tempfile.TemporaryDirectory()
        test.addCleanup(folder.cleanup)
        body = textwrap.indent(textwrap.dedent(methods), "    ")
        imports = "import asyncio, os, random, sys, time\nfrom splitbrain import *"
        modules["node"] = self.TEMPLATE.format(imports=imports, top=top, body=body)
        # A module whose name starts with `lib` is installed in the user's site-packages.
        site = sysconfig.get_path("purelib", "posix_user", {"userbase": folder.name})
        os.makedirs(site)
        for name, source in modules.items():
            path = Path(site if name.startswith("lib") else folder.name, f"{name}.py")
            path.write_text(textwrap.dedent(source) if name != "node" else source, "utf-8")
        paths = {
            "PYTHONPATH": f"{SDK}{os.pathsep}{site}",
            "PYTHONUSERBASE": folder.name,
        }
        self.error_output = Path(folder.name, "stderr")
        errors = self.error_output.open("wb")
        test.addCleanup(errors.close)
        self.process = subprocess.Popen(
            [sys.executable, "-B", "-u", "node.py"],
            cwd=folder.name,
            env={**os.environ, "SPLITBRAIN_PROGRAM": "1", **paths},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
        )
        test.addCleanup(self.process.communicate, timeout=20)
        hello = {"on": "hello", "version": 1, "protocol": self.PROTOCOL}
        self.hello = self.exchange({**hello, "features": self.FEATURES} if self.FEATURES else hello)

    def exchange(self, line: dict[str, Any]) -> Any:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(json.dumps(line).encode() + b"\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())

    def event(self, on: str, **members: Any) -> Effects:
        effects: Effects = self.exchange({"on": on, "node": 0, "now": 0, "uptime": 0, **members})
        return effects

    def boot(self, **members: Any) -> Effects:
        defaults = {"name": "n1", "role": "node", "incarnation": 0, "seed": 1, "nodes": NODES}
        return self.event(
            "boot", **{**defaults, "settings": {}, "ablated": [], "log": [], **members}
        )

    def request(self, **members: Any) -> Effects:
        return self.event("request", **{"op": 7, "client": "client1", "type": "go", **members})

    def run_timers(self, effects: Effects, **members: Any) -> Effects:
        """Fires timers in the order of their deadlines until none is left. Returns all effects."""
        now, pending, seen = 0, {}, []
        while True:
            seen += effects
            for effect in effects:
                if effect["do"] == "set_timer":
                    pending[effect["id"]] = now + effect["after"]
                elif effect["do"] == "cancel_timer":
                    del pending[effect["id"]]
            if not pending or only(effects, "fail"):
                return seen
            timer = min(pending, key=pending.__getitem__)
            now = pending.pop(timer)
            effects = self.event("timer", id=timer, now=now, uptime=now, **members)

    def reply_to(self, sent: dict[str, Any], result: Any) -> Effects:
        body = {"rpc": sent["body"]["rpc"], "result": result}
        return self.event("message", type=sent["type"] + "_reply", body=body)


class Service(Program):
    """A child process that runs a service whose one handler has the given body."""

    PROTOCOL = "System"
    FEATURES: tuple[str, ...] = (
        "savepoints",
        "standby_sql",
        "setup_cache",
        "fixtures",
        "redis",
        "setups",
        "startups",
        "abandon",
        "race_details",
        "race_texts",
        "race_cookies",
    )
    TEMPLATE = (
        "{imports}\nfrom splitbrain.service import *\n"
        "@handler('app.go')\nasync def go(ctx):{body}\nmain()\n"
    )

    def start(self, **fields: Any) -> Effects:
        self.boot(keys={"rows": "id"})
        return self.event("start", handler="app.go", task=1, fields=fields)

    def finish(self, request: dict[str, Any], outcome: str = "done") -> Effects:
        members = {"outcome": outcome, "reason": outcome, "fields": {"version": 1}}
        return self.event("result", id=request["id"], **members)


def only(effects: Effects, kind: str) -> Effects:
    return [effect for effect in effects if effect["do"] == kind]


def printed(effects: Effects) -> str:
    assert not only(effects, "fail"), effects
    return "".join(effect["text"] for effect in only(effects, "print"))


def answer(effects: Effects) -> Any:
    assert not only(effects, "fail"), effects
    (reply,) = only(effects, "reply")
    return reply["value"]


class Isolation(unittest.TestCase):
    def test_globals_belong_to_one_boot_of_one_node(self) -> None:
        program = Program(
            self,
            """
            seen = []
            @on_request
            def go(self):
                import late
                for calls in (CALLS, self.seen, early.CALLS, late.CALLS):
                    calls.append(1)
                assert len(CALLS) == len(self.seen) == len(early.CALLS) == len(late.CALLS)
                return len(CALLS)
            """,
            top="import early\nCALLS = []",
            early="CALLS = []",
            late="CALLS = []",
        )
        program.boot(node=0)
        program.boot(node=1)
        self.assertEqual(
            [answer(program.request(node=node)) for node in (0, 0, 1, 0)], [1, 2, 1, 3]
        )
        program.boot(node=0)
        self.assertEqual([answer(program.request(node=node)) for node in (0, 1)], [1, 2])

    def test_random_numbers_depend_only_on_the_nodes_seed(self) -> None:
        program = Program(
            self,
            """
            @on_request
            def go(self):
                return randrange(10**9) + int(random.gauss(0, 10**6))
            """,
            top="from random import randrange",
        )
        for node, seed in enumerate((5, 5, 6)):
            program.boot(node=node, seed=seed)
        first = [answer(program.request(node=0)) for _ in range(3)]
        mixed = [answer(program.request(node=node)) for node in (1, 2, 1, 2, 1)]
        self.assertEqual(mixed[::2], first)
        self.assertEqual(len({*first, *mixed}), 5)

    def test_clocks_are_virtual(self) -> None:
        program = Program(
            self,
            """
            @on_request
            def go(self):
                print(time.time(), time.monotonic(), asyncio.get_running_loop().time())
                time.sleep(100)
            """,
        )
        program.boot()
        note, failure = program.request(now=7_000_000_000, uptime=500_000_000)
        self.assertEqual(note["text"], "7.0 0.5 0.5\n")
        self.assertIn("await asyncio.sleep", failure["message"])

    def test_a_crash_has_no_effects_even_in_finally_blocks(self) -> None:
        program = Program(
            self,
            """
            @on_request
            async def go(self):
                try:
                    try:
                        await asyncio.sleep(1)
                    finally:
                        await asyncio.sleep(1)
                finally:
                    print("cleaning up")
                    self.send("n2", "note")
            @on_message
            def note(self):
                gc.collect()
            """,
            top="import gc",
        )
        program.boot()
        program.request()
        self.assertEqual(program.boot(), [])
        self.assertEqual(program.event("message", type="note", topic=0, **{"from": "n2"}), [])

    def test_memory_does_not_grow_with_boots(self) -> None:
        program = Program(
            self,
            """
            async def start(self):
                await self.rpc("n2", "go", timeout=1)
            @on_message
            @on_request
            def go(self):
                gc.collect()
                return len(gc.get_objects())
            """,
            top="import gc",
        )
        counts = []
        for _ in range(2):
            for _ in range(300):
                program.boot()
            counts.append(answer(program.request()))
        self.assertLess(counts[1] - counts[0], 100)


class Output(unittest.TestCase):
    def test_no_output_corrupts_the_lines(self) -> None:
        program = Program(
            self,
            """
            @on_request
            def go(self):
                print("grüße")
                print("more", file=sys.stderr)
                os.write(1, b"raw\\n")
                print("x" * 10**7)
                return len(sys.stdin.read())
            """,
            top="print('importing', flush=True)",
        )
        self.assertEqual(program.boot(), [{"do": "print", "text": "importing\n"}])
        effects = program.request()
        self.assertEqual(answer(effects), 0)
        text = only(effects, "print")[0]["text"]
        self.assertTrue(text.startswith("grüße\nmore\nxxx") and len(text) < 20_000)

    def test_inspection_shows_own_fields_without_addresses(self) -> None:
        program = Program(
            self,
            """
            def __init__(self):
                self.role, self._hidden = "leader", 1
                self.state = {(1, 2): {10, 9}, "lock": asyncio.Lock(), "far": float("inf")}
            """,
        )
        program.boot()
        state = {"[1, 2]": [9, 10], "lock": "<Lock>", "far": "inf"}
        shown = program.exchange({"on": "inspect", "node": 0})
        self.assertEqual(shown, {"role": "leader", "state": state})


class Asyncio(unittest.TestCase):
    def test_coroutines_start_in_the_given_order(self) -> None:
        program = Program(
            self,
            """
            @on_request
            async def go(self, how):
                calls = [self.ask(nth) for nth in random.sample(range(40), 40)]
                calls.sort(key=lambda call: call.cr_frame.f_locals["nth"])
                await (asyncio.gather(*calls) if how else next(iter(asyncio.as_completed(calls))))
            async def ask(self, nth):
                await self.rpc("n2", "note", nth=nth)
            @on_message
            def note(self, nth): ...
            """,
        )
        for how in (0, 1):
            program.boot()
            sent = only(program.request(body={"how": how}), "send")
            self.assertEqual([one["body"]["nth"] for one in sent], list(range(40)))

    def test_sets_of_tasks_have_the_same_order_in_every_boot(self) -> None:
        program = Program(
            self,
            """
            @on_request
            async def go(self):
                tasks = [asyncio.create_task(asyncio.sleep(0, nth)) for nth in range(40)]
                done, _ = await asyncio.wait(tasks)
                print([task.result() for task in done])
            """,
        )
        orders = set()
        for node in range(5):
            program.boot(node=node)
            orders.add(only(program.request(node=node), "print")[0]["text"])
        self.assertEqual(len(orders), 1)

    def test_locks_queues_and_timeouts_work(self) -> None:
        program = Program(
            self,
            """
            @on_request
            async def go(self):
                queue, lock = asyncio.Queue(), asyncio.Lock()
                asyncio.get_running_loop().call_later(0.25, queue.put_nowait, 4)
                async with lock:
                    value = await asyncio.wait_for(queue.get(), 2)
                try:
                    await asyncio.wait_for(queue.get(), 1)
                except Timeout:
                    return value
            """,
        )
        program.boot()
        put, limit = program.request()
        self.assertEqual((put["after"], limit["after"]), (250_000_000, 2_000_000_000))
        cancel, second = program.event("timer", id=put["id"])
        self.assertEqual((cancel["do"], cancel["id"]), ("cancel_timer", limit["id"]))
        self.assertEqual(answer(program.event("timer", id=second["id"])), 4)


CALLER = """
    @on_request
    async def go(self):
        return await self.rpc("n2", "get", timeout=0.1)
    @on_message
    def get(self):
        return self.sender
"""


class Calls(unittest.TestCase):
    def test_a_call_is_answered_once_and_keeps_its_topic(self) -> None:
        program = Program(self, CALLER)
        program.boot()
        sent, _timer = program.request()
        members = {"from": "n3", "type": "get", "body": sent["body"], "topic": sent["topic"]}
        (reply,) = program.event("message", **members)
        self.assertEqual((reply["to"], reply["body"]["result"], reply["topic"]), ("n3", "n3", 7))
        effects = program.reply_to(sent, 5)
        self.assertEqual((effects[0]["do"], answer(effects)), ("cancel_timer", 5))
        self.assertEqual(program.reply_to(sent, 6), [])

    def test_a_timeout_leaves_the_request_unanswered(self) -> None:
        program = Program(self, CALLER)
        program.boot()
        sent, timer = program.request()
        self.assertEqual(program.event("timer", id=timer["id"]), [])
        self.assertEqual(program.reply_to(sent, 5), [])

    def test_a_reply_from_before_a_crash_is_ignored(self) -> None:
        program = Program(self, CALLER)
        program.boot()
        old, _ = program.request()
        program.boot(incarnation=1)
        new, _ = program.request()
        self.assertEqual(program.reply_to(old, 5), [])
        self.assertEqual(answer(program.reply_to(new, 6)), 6)


class Records(unittest.TestCase):
    def test_a_record_carries_its_events_and_is_applied_alike_after_a_restart(self) -> None:
        program = Program(
            self,
            """
            events, steps = {"kept": ["size"]}, {"Sync": "rules.kept"}
            @on_request
            def go(self):
                self.log.force("kept", step="Sync", pair=(1, {2: 3}))
                return self.step("Sync")
            @on_record
            def kept(self, pair):
                print(pair)
                self.emit("kept", size=len(pair))
            """,
        )
        self.assertEqual(program.hello["steps"], [{"name": "Sync", "guards": "rules.kept"}])
        program.boot(ablated=["Sync"])
        force, _step, reply, note = program.request()
        self.assertEqual(force["events"], [{"name": "kept", "fields": {"size": 2}}])
        self.assertEqual((force["step"], json.dumps(reply["value"])), ("Sync", "0"))
        self.assertEqual(program.boot(log=[force]), [note])

    def test_a_checkpoint_emits_its_events(self) -> None:
        program = Program(
            self,
            """
            events = {"kept": []}
            @on_request
            def go(self):
                self.log.checkpoint("kept")
            @on_record
            def kept(self):
                self.emit("kept")
            """,
        )
        program.boot()
        checkpoint, emit, _reply = program.request()
        self.assertEqual(emit, {"do": "emit", "name": "kept", "fields": {}})
        self.assertEqual(program.boot(log=[checkpoint]), [])


class UnreadExceptions(unittest.TestCase):
    def run_to_end(self, code: str) -> Effects:
        """Runs a request handler, and fires its timers in the order of their delays."""
        program = Program(
            self,
            f"\n@on_request\nasync def go(self):\n{textwrap.indent(code, '    ')}",
            top="from asyncio import FIRST_EXCEPTION, create_task, gather, shield, sleep\n"
            "def wait(fs, **options):\n"
            "    return asyncio.wait([asyncio.ensure_future(one) for one in fs], **options)\n"
            "async def bad(delay=0, error=KeyError):\n    await sleep(delay)\n    raise error",
        )
        program.boot()
        effects, fired = program.request(), set()
        while timers := [one for one in only(effects, "set_timer") if one["id"] not in fired]:
            timer = min(timers, key=lambda one: one["after"])["id"]
            fired.add(timer)
            effects += program.event("timer", id=timer)
        return effects

    def test_an_unread_exception_fails(self) -> None:
        for code in (
            "await wait([bad()])",
            "await wait([bad(1), sleep(2)], return_when=FIRST_EXCEPTION)",
            "await wait([bad(2)], timeout=1)",
            "await wait([gather(bad(1)), sleep(2)])",
            "gather(bad(), bad())",
            "gather(bad(1), sleep(2), return_exceptions=True)",
            "await gather(bad(1, Timeout), bad(2))",
            "await asyncio.wait_for(gather(bad(1), sleep(3), return_exceptions=True), 2)",
            "await asyncio.wait_for(shield(bad(2)), 1)",
        ):
            with self.subTest(code):
                failures = only(self.run_to_end(code), "fail")
                self.assertEqual([one["message"] for one in failures[:1]], ["KeyError (in bad)"])

    def test_an_exception_may_be_read_in_a_later_event(self) -> None:
        for code in (
            "done, _ = await wait([bad(1), sleep(2)])\n"
            "return sum(task.exception() is not None for task in done)",
            "done, rest = await wait([bad(1), sleep(2)], return_when=FIRST_EXCEPTION)\n"
            "return done.pop().exception() and len(rest)",
            "return (await gather(gather(bad(1)), sleep(2, 1), return_exceptions=True))[1]",
            "try: await gather(shield(bad(1)), sleep(2))\nexcept KeyError: return 1",
            "task = create_task(sleep(2))\ntry: await asyncio.wait_for(gather(task, task), 1)\n"
            "except Timeout: return task.cancelled() + len(await gather())",
        ):
            with self.subTest(code):
                self.assertEqual(answer(self.run_to_end(code)), 1)

    def test_a_timeout_that_ends_a_task_is_printed(self) -> None:
        effects = self.run_to_end("create_task(bad(1, Timeout('late')))")
        self.assertIsNone(answer(effects))
        line = "the task bad ended with an unhandled TimeoutError: late\n"
        self.assertEqual(effects[-1], {"do": "print", "text": line})

    def test_a_forgotten_await_fails_every_time_but_not_at_a_crash(self) -> None:
        program = Program(
            self,
            """
            async def start(self):
                gc.collect()
                self.later, local = self.check(), self.check()
                asyncio.create_task(self.check())
                await asyncio.sleep(1)
            async def check(self): ...
            @on_request
            def go(self):
                self.check()
            """,
            top="import gc",
        )
        for _ in range(3):
            self.assertEqual([one["do"] for one in program.boot()], ["set_timer"])
            failure = program.request()[-1]
            self.assertIn("coroutine 'Mine.check' was never awaited", failure["message"])
            self.assertIn('File "node.py", line', failure["traceback"])


class Services(unittest.TestCase):
    def test_a_splitbrain_that_lacks_features_is_refused_at_hello(self) -> None:
        class OfOlderSplitbrain(Service):
            FEATURES = Service.FEATURES[:-2]

        class Application(OfOlderSplitbrain):
            TEMPLATE = "from splitbrain import app\napp.main()\n"

        # Applications run only on Linux.
        for kind in [OfOlderSplitbrain, *([Application] if sys.platform == "linux" else [])]:
            error = kind(self, "\npass").hello["error"]
            self.assertIn("which lacks race_texts, race_cookies\nupgrade splitbrain", error)

    def test_an_exception_after_two_reads_stands_only_if_they_are_current(self) -> None:
        service = Service(
            self,
            """
            async with ctx.db.transaction() as tx:
                await tx.get("rows", 1)
                await tx.get("rows", 2)
                tx.delete("rows", 1)
                raise Refused("sold_out") if ctx.fields["refuse"] else KeyError
            """,
        )
        for refuse, outcome, expected in (
            (True, "conflict", "conflict"),
            (False, "conflict", "conflict"),
            (True, "done", "sold_out"),
            (False, "done", "KeyError (in go)"),
        ):
            (first,) = service.start(refuse=refuse)
            (second,) = service.finish(first)
            (commit,) = service.finish(second)
            self.assertEqual([op["op"] for op in commit["ops"]], ["expect", "expect"])
            (end,) = service.finish(commit, outcome)
            self.assertEqual(end.get("reason") or end["message"], expected)

    def test_an_unread_outcome_is_printed(self) -> None:
        service = Service(self, "\nawait asyncio.wait([asyncio.create_task(ctx.call('other'))])")
        for outcome in ("refused", "conflict", "unknown"):
            (call,) = service.start()
            self.assertEqual([one["do"] for one in service.finish(call, outcome)], ["end", "print"])


class Failures(unittest.TestCase):
    def test_each_mistake_fails_with_its_reason(self) -> None:
        mistakes = {
            "raise SystemExit(3)": "SystemExit: 3",
            "return 'text'": "not a 64-bit integer",
            "self.send('n9', 'note')": "unknown node 'n9'",
            "self.send('n2', 'noet')": "did you mean 'note'?",
            "self.send('n2', 'note', value={1})": "not JSON serializable",
            "self.emit('paid')": "unknown event 'paid'",
            "self.log.write('sending')": "runs again after a restart",
            "asyncio.create_task(self.divide())": "ZeroDivisionError: division by zero (in divide)",
            "await asyncio.to_thread(print)": "threads, sockets and subprocesses",
            "while True: await asyncio.sleep(0)": "no time passes",
            "while True: self.send('n2', 'note')": "more than 9998 effects",
        }
        handlers = "".join(
            f"\n@on_request\nasync def go{nth}(self):\n    {code}"
            for nth, code in enumerate(mistakes)
        )
        program = Program(
            self,
            handlers
            + "\n@on_message\ndef note(self): ..."
            + "\n@on_record\ndef sending(self): self.send('n2', 'note')"
            + "\nasync def divide(self): 1 / 0",
        )
        for nth, (code, reason) in enumerate(mistakes.items()):
            with self.subTest(code):
                program.boot()
                failure = program.request(type=f"go{nth}")[-1]
                self.assertIn(reason, failure["message"])
                self.assertNotIn(str(SDK), failure["traceback"])

    def test_an_exception_that_is_handled_is_no_failure(self) -> None:
        program = Program(
            self,
            """
            @on_request
            async def go(self, to):
                try:
                    await asyncio.create_task(self.divide())
                except ZeroDivisionError:
                    await asyncio.gather(self.divide(), return_exceptions=True)
                raise Redirect(to) if to else Refused
            async def divide(self):
                1 / 0
            """,
        )
        program.boot()
        self.assertEqual(program.request(body={"to": ""}), [{"do": "refuse", "op": 7}])
        redirect = {"do": "redirect", "op": 7, "to": "n2"}
        self.assertEqual(program.request(body={"to": "n2"}), [redirect])


if __name__ == "__main__":
    unittest.main()

"""The parts of `splitbrain.app` and `splitbrain.race` that need neither a server nor a library."""

import contextlib
import json
import struct
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "sdk/python"))

from splitbrain.app import messages
from splitbrain.launcher import command, exchange, findings
from splitbrain.race import connections, settings
from splitbrain.race.state import TEST


class Messages(unittest.TestCase):
    def test_an_event_has_defaults_and_skips_unknown_members(self) -> None:
        data = {"on": "start", "node": 2, "now": 5, "task": 7, "handler": "web.buy", "later": 1}
        expected = messages.Start(node=2, now=5, task=7, handler="web.buy")
        self.assertEqual(messages.read_event(data), expected)

    def test_an_unknown_event_only_moves_the_clocks(self) -> None:
        event = messages.read_event({"on": "later", "now": 5, "uptime": 3, "task": 1})
        self.assertEqual(event, messages.Event(now=5, uptime=3))

    def test_an_effect_omits_only_its_optional_members(self) -> None:
        call = messages.Call(1, "psp.charge", {"amount": 5}, None, id=3)
        members = {"task": 1, "id": 3, "to": "psp.charge", "fields": {"amount": 5}}
        self.assertEqual(call.to_json(), {"do": "call", **members, "idempotency_key": None})
        call.timeout = 9
        self.assertEqual(call.to_json()["timeout"], 9)

    def test_a_member_can_have_the_name_of_a_keyword(self) -> None:
        self.assertEqual(messages.Sleep(1, 20).to_json(), {"do": "sleep", "task": 1, "for": 20})


def message(kind: bytes, body: bytes = b"") -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


def query(sql: str) -> bytes:
    return message(b"Q", sql.encode() + b"\0")


class Sessions(unittest.TestCase):
    def setUp(self) -> None:
        self.session = connections.Session(b"startup")

    def run_statement(self, sql: str, tag: str, status: bytes = b"I") -> None:
        self.session.read_request(query(sql))
        self.session.read_answer(message(b"C", tag.encode() + b"\0") + message(b"Z", status))

    def restoring_requests(self) -> list[bytes]:
        self.session.lose()
        return self.session.read_request(query("SELECT 1"))[0]

    def test_a_lost_session_gets_its_settings_and_its_transaction_back(self) -> None:
        self.addCleanup(setattr, TEST, "is_frozen", False)
        TEST.is_frozen = True
        self.run_statement("/* tenant 7 */ SET search_path = tenant", "SET")
        self.run_statement("SELECT 2", "SELECT 1")
        self.run_statement("BEGIN", "BEGIN", b"T")
        expected = [b"startup", query("/* tenant 7 */ SET search_path = tenant"), query("BEGIN")]
        self.assertEqual(self.restoring_requests(), expected)

    def test_a_write_is_uncommitted_until_its_transaction_ends(self) -> None:
        self.run_statement("UPDATE t SET n = 1 WHERE false", "UPDATE 0", b"T")
        self.assertIsNone(self.session.uncommitted)
        self.run_statement("INSERT INTO t VALUES (1)", "INSERT 0 1", b"T")
        self.assertEqual(self.session.uncommitted, "INSERT")
        self.run_statement("COMMIT", "COMMIT")
        self.assertIsNone(self.session.uncommitted)

    def test_the_names_of_custom_settings_come_from_texts_and_parameters(self) -> None:
        names = settings.custom_names(b'DO $$ BEGIN SET "App".tenant = 1; END $$')
        names |= settings.custom_names(b"SELECT set_config($1, '1', false)", b"\0\x08app.user\0")
        names |= settings.custom_names(b"SELECT t.id FROM t")
        self.assertEqual(names, {"app.tenant", "app.user"})

    def test_a_message_may_arrive_in_pieces(self) -> None:
        whole = query("SELECT 1")
        sent = [self.session.read_request(piece)[1] for piece in (whole[:7], whole[7:])]
        self.assertEqual(b"".join(sent), whole)


class Launcher(unittest.TestCase):
    def test_each_side_reads_what_the_other_has_written(self) -> None:
        with (
            tempfile.TemporaryDirectory() as path,
            contextlib.closing(exchange.Folder(path)) as runner,
            contextlib.closing(exchange.Folder(path)) as test,
        ):
            self.assertEqual((runner.reason_to_stop(), runner.runs()), (None, 0))
            test.stop("skip", "à bientôt")
            test.note_runs(3)
            test.note_mapper("django")
            self.assertEqual(runner.reason_to_stop(), exchange.Stop("skip", "à bientôt"))
            self.assertEqual((runner.runs(), runner.mapper()), (3, "django"))

    def test_a_failure_without_a_report_is_no_verdict(self) -> None:
        report = json.dumps({"type": "race", "findings": [{"severity": "error"}]})
        codes = [(1, report), (3, report), (5, ""), (1, ""), (3, "not JSON"), (0, "")]
        kinds = [command.Result.of(code, output, "").failure_kind() for code, output in codes]
        self.assertEqual(kinds, ["violation", "inconclusive", "nondeterminism", *["error"] * 3])

    def test_a_failed_search_without_a_failing_finding_is_no_violation(self) -> None:
        for found in ([], [{"severity": "warning"}]):
            report = json.dumps({"type": "race", "findings": found})
            self.assertEqual(command.Result.of(1, report, "").failure_kind(), "error")

    def test_a_mistake_is_told_without_its_position_in_the_scenario(self) -> None:
        mistake = {
            "type": "mistake",
            "severity": "error",
            "message": "no table",
            "help": ["add it"],
        }
        result = command.Result.of(2, json.dumps([mistake]), "")
        self.assertEqual(findings.Wording(result, "pytest").failure(), "no table\nadd it")

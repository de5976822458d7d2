"""Each docstring has the test's outcome, and then phrases of its output. Warnings are errors."""

import hashlib
import os
import signal
import sqlite3
import time
import unittest
import warnings
from pathlib import Path

import psycopg
import pytest

from splitbrain.testing import with_race


def connect():
    return psycopg.connect("dbname=test", autocommit=True)


@pytest.fixture
def db():
    connection = connect()
    connection.execute("CREATE TABLE tally AS SELECT 0 AS total")
    return connection


def add(db):
    db.execute("UPDATE tally SET total = total + 1")


def read_and_add(db):
    (total,) = db.execute("SELECT total FROM tally").fetchone()
    db.execute("UPDATE tally SET total = %s", [total + 1])


@pytest.mark.filterwarnings("ignore:old")
def test_a_warning_that_the_test_ignores(race, db):
    """passed"""
    warnings.warn("old", DeprecationWarning, stacklevel=1)
    race(lambda: add(db), crashes="off")


# Sessions


def test_settings_of_any_spelling(race, db):
    """Violation | is 1, but one at a time it is 2"""
    db.execute("/* tenant 7 */ CREATE SCHEMA tenant; SET search_path = tenant")
    db.execute("ALTER TABLE public.tally SET SCHEMA tenant")
    db.execute("DO $$ BEGIN PERFORM set_config('app.user', 'ann', false); END $$")
    db.execute("SET lock_timeout = '50s'; LISTEN news")
    with db.transaction(force_rollback=True):
        db.execute("SET search_path = nowhere")

    def count():
        settings = "current_setting('app.user'), current_setting('lock_timeout')"
        found = db.execute(f"SELECT {settings}, pg_listening_channels()").fetchall()
        assert found == [("ann", "50s", "news")]
        read_and_add(db)

    race(count, crashes="off")


def test_a_setting_of_an_open_transaction(race, db):
    """Violation | is 1, but one at a time it is 2"""
    db.autocommit = False
    db.execute("SET app.lasting = 'yes'")
    db.execute("SET LOCAL app.brief = 'yes'")

    def count():
        assert db.execute("SELECT current_setting('app.brief')").fetchone() == ("yes",)
        db.commit()
        settings = "SELECT current_setting('app.lasting'), current_setting('app.brief')"
        assert db.execute(settings).fetchone() == ("yes", "")
        read_and_add(db)
        db.commit()

    race(count, crashes="off")


def test_an_untrusted_extension(race, db):
    """SetupError | the extension bloom: list it under `splitbrain_extensions`"""
    db.execute("CREATE EXTENSION bloom")
    db.execute("CREATE INDEX ON tally USING bloom (total)")
    race(lambda: add(db), crashes="off")


def test_a_schema_that_the_usual_server_has(race):
    """SetupError | the database of `race` starts empty"""
    add(connect())


def test_an_object_of_sqlalchemy(race):
    """Violation | is 1, but one at a time it is 2 | loading the fixture's Tally"""
    from sqlalchemy import Column, Integer, create_engine
    from sqlalchemy.orm import Session, declarative_base

    class Tally(declarative_base()):
        __tablename__ = "tally"
        id = Column(Integer, primary_key=True)
        total = Column(Integer)

    session = Session(create_engine("postgresql+psycopg2:///test"))
    Tally.metadata.create_all(session.get_bind())
    session.add(tally := Tally(total=0))
    session.commit()

    def count():
        tally.total += 1
        session.commit()

    race(count, crashes="off")


# Other stores


def test_sqlite_that_no_actor_uses(race, db, tmp_path):
    """passed"""
    queue = sqlite3.connect(tmp_path / "queue.db")
    queue.execute("CREATE TABLE jobs (name)")
    race(lambda: add(db), crashes="off")


def test_sqlite_that_an_actor_uses(race, db, tmp_path):
    """SetupError | the test uses SQLite | cases.py"""
    queue = sqlite3.connect(tmp_path / "queue.db")
    queue.execute("CREATE TABLE jobs (name)")
    race(lambda: queue.execute("INSERT INTO jobs VALUES ('mail')"))


def test_sqlite_that_an_actor_opens(race, db, tmp_path):
    """SetupError | the test uses SQLite"""
    race(lambda: sqlite3.connect(tmp_path / "queue.db"))


def test_a_lock_in_the_cache_of_flask(race, db):
    """passed | excused actor.count (a busy lock)"""
    import flask
    import flask_caching

    cache = flask_caching.Cache(flask.Flask(__name__), config={"CACHE_TYPE": "SimpleCache"})

    def count():
        if not cache.add("counting", 1):
            return "busy"
        read_and_add(db)
        cache.delete("counting")

    race(count, crashes="off")


def test_a_real_file_that_is_read(race, db):
    """SetupError | the test writes and reads /dev/shm/splitbrain-test-"""
    # No run has a copy of this folder, as none has one of the project's in a container.
    log = Path(os.environ["REAL_FOLDER"]) / "exports.log"

    def export():
        add(db)
        with log.open("a") as file:
            file.write("exported\n")

    def check():
        assert (len(log.read_text().split()),) == db.execute("SELECT total FROM tally").fetchone()

    race(export, check=check, crashes="off")


# The process


def test_a_lock_file_with_a_process_id(race, db, tmp_path):
    """passed"""
    lock = tmp_path / "digest.pid"

    def digest():
        try:
            os.kill(int(lock.read_text()), 0)
            return
        except (FileNotFoundError, ProcessLookupError):
            lock.write_text(str(os.getpid()))
        if db.execute("SELECT FROM tally WHERE total = 1").rowcount == 0:
            db.execute("INSERT INTO tally VALUES (1)")
        lock.unlink()

    race(digest, crashes="off")


def test_native_threads_that_compute(race, db):
    """passed"""
    from argon2 import low_level

    # Each lane is a thread, and hashes a quarter of its memory before the caller sees it again.
    options = {"time_cost": 2, "memory_cost": 1_000_000, "parallelism": 2, "hash_len": 16}
    low_level.hash_secret(b"password", b"some salt", type=low_level.Type.ID, **options)
    race(lambda: add(db), crashes="off")


def test_an_alarm(race, db):
    """passed"""

    def interrupt(_number, _frame):
        raise InterruptedError

    def count():
        signal.signal(signal.SIGALRM, interrupt)
        start = time.monotonic()
        signal.alarm(9)
        assert signal.alarm(2) == 9
        with pytest.raises(InterruptedError):
            time.sleep(5)
        assert round(time.monotonic() - start) == 2
        add(db)

    race(count, crashes="off")


def test_an_actor_that_computes_for_too_long(race, db):
    """SetupError | --splitbrain-timeout | in export"""

    def export():
        hashlib.pbkdf2_hmac("sha256", b"a", b"b", 2_000_000_000)
        add(db)

    race(export, crashes="off")


# unittest


class Counting(unittest.TestCase):
    def setUp(self):
        self.db = connect()
        self.db.execute("CREATE TABLE tally AS SELECT 0 AS total")

    @with_race
    def test_a_decorated_method(self, race):
        """Violation | is 1, but one at a time it is 2"""
        race(lambda: read_and_add(self.db), crashes="off")

    @unittest.expectedFailure
    @with_race
    def test_an_expected_failure(self, race):
        """xfailed"""
        race(lambda: read_and_add(self.db), crashes="off")

    @unittest.expectedFailure
    @with_race
    def test_an_expected_failure_before_the_call(self, race):
        """SetupError | fails before it calls `race`"""
        self.fail("no such plan")

    @with_race
    def test_an_assertion_before_the_call(self, race):
        """SetupError | fails before it calls `race` | no such plan"""
        self.fail("no such plan")

    @with_race
    def test_a_skipped_method(self, race):
        """skipped"""
        self.skipTest("not today")


class CountingWithAFixture(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def fixtures(self, race, db):
        self.race, self.db = race, db

    def test_a_method_with_the_fixture(self):
        """passed"""
        self.race(lambda: add(self.db), crashes="off")

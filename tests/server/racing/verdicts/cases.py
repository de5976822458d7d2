"""Races that a comparison could miss, beside their repairs. Warnings of Python are errors.

Each docstring has the test's outcome, and then phrases of its output. A phrase after `not` must be
absent.
"""

import contextlib
import time
import types
import uuid
from datetime import datetime, timedelta, timezone
from unittest import mock

import psycopg
import pytest


@pytest.fixture
def db():
    return psycopg.connect("dbname=test", autocommit=True)


class Response:
    def __init__(self, status_code):
        self.status_code = status_code


def locking(db, table, actor):
    """Returns the repaired version of an actor that reads and then writes a table."""

    def locked():
        with db.transaction():
            db.execute(f"LOCK {table}")
            return actor()

    return locked


# The text of a finding


def test_two_equal_new_rows(race, db):
    """Violation | check before an insert: visits.hits | it is 2 | add a unique constraint"""
    db.execute("CREATE TABLE visits (id serial PRIMARY KEY, page text, hits int)")

    def visit():
        if not db.execute("UPDATE visits SET hits = hits + 1 WHERE page = 'home'").rowcount:
            db.execute("INSERT INTO visits (page, hits) VALUES ('home', 1)")

    race(visit, crashes="off")


def test_the_one_column_that_differs(race, db):
    """Violation | card.position is 0, but one at a time it is 1 | inserts position 0 | a parent"""
    db.execute("CREATE TABLE card (a text, b text, c text, d text, e text, position int)")

    def append():
        (count,) = db.execute("SELECT count(*) FROM card").fetchone()
        db.execute("INSERT INTO card VALUES ('a', 'b', 'c', 'd', 'e', %s)", [count])

    race(append, crashes="off")


def test_the_next_number(race, db):
    """Violation | 23505 | take the value from a sequence | not add a unique constraint"""
    db.execute("CREATE TABLE invoice (number int UNIQUE); INSERT INTO invoice VALUES (1)")

    def issue():
        (last,) = db.execute("SELECT max(number) FROM invoice").fetchone()
        db.execute("INSERT INTO invoice VALUES (%s)", [last + 1])

    race(issue, crashes="off")


def voting(db, lock):
    db.execute("""
        CREATE TABLE tally (id int PRIMARY KEY, total int, voters int);
        CREATE TABLE vote (voter int PRIMARY KEY, score int);
        INSERT INTO tally VALUES (1, 7, 2);
        INSERT INTO vote VALUES (1, 3), (2, 4)""")

    def rate(voter, score):
        with db.transaction():
            db.execute(f"SELECT * FROM tally WHERE id = 1 {lock}")
            db.execute(
                "INSERT INTO vote VALUES (%s, %s) ON CONFLICT (voter) DO UPDATE SET score = %s",
                [voter, score, score],
            )
            sums = db.execute("SELECT sum(score), count(*) FROM vote").fetchone()
            db.execute("UPDATE tally SET total = %s, voters = %s WHERE id = 1", sums)

    return lambda: rate(1, 5), lambda: rate(3, 1)


def test_a_stored_sum(race, db):
    """Violation | lost update: tally | reads vote: sum | that stores the result | not stale save"""
    race(*voting(db, lock=""), crashes="off")


def test_a_stored_sum_whose_row_is_locked_first(race, db):
    """passed | not warning"""
    race(*voting(db, lock="FOR UPDATE"), crashes="off")


def inviting(db, constraint=""):
    db.execute(f"CREATE TABLE invite (id serial, at timestamptz, host int, guest int {constraint})")

    def invite(host, guest):
        query = "SELECT 1 FROM invite WHERE host = %s AND guest = %s"
        is_invited = db.execute(query, [guest, host]).rowcount
        if not is_invited and not db.execute(query, [host, guest]).rowcount:
            db.execute("INSERT INTO invite VALUES (DEFAULT, now(), %s, %s)", [host, guest])

    return lambda: invite(1, 2), lambda: invite(2, 1)


def test_a_check_for_another_row_than_the_new_one(race, db):
    """Violation | write skew: invite | not add a unique constraint"""
    actors = inviting(db)
    race(*actors, once=actors, crashes="off")


def test_one_race_of_two_actors_is_told_once(race, db):
    """Violation | lambda1 #2 inserts invite: guest 2, host 1 | not lambda2 #1 fails"""
    race(*inviting(db, ", UNIQUE (host, guest)"), crashes="off")


def test_a_handled_conflict_with_another_answer(race, db):
    """Violation | check before an insert | go on as if the check had found it"""
    db.execute("CREATE TABLE member (id int PRIMARY KEY)")

    def join():
        if db.execute("SELECT FROM member").rowcount:
            return "known"
        db.execute("INSERT INTO member VALUES (1) ON CONFLICT DO NOTHING")
        db.execute("SELECT * FROM member")
        return "new"

    race(join, crashes="off")


def test_a_reference_repeats_no_difference(race, db):
    """Violation | ticket.number | inserts number 0 | not stub.parent"""
    db.execute("CREATE TABLE ticket (id serial PRIMARY KEY, number int)")
    db.execute("CREATE TABLE stub (id serial PRIMARY KEY, parent int REFERENCES ticket)")

    def issue():
        (count,) = db.execute("SELECT count(*) FROM ticket").fetchone()
        new = db.execute("INSERT INTO ticket (number) VALUES (%s) RETURNING id", [count])
        db.execute("INSERT INTO stub (parent) VALUES (%s)", new.fetchone())

    race(issue, crashes="off")


def test_the_next_number_without_a_constraint(race, db):
    """Violation | check before an insert: tree.number | take the value from a sequence"""
    db.execute("CREATE TABLE tree (number int); INSERT INTO tree VALUES (7)")

    def plant():
        (last,) = db.execute("SELECT max(number) FROM tree").fetchone()
        db.execute("INSERT INTO tree VALUES (%s)", [last + 1])

    race(plant, crashes="off")


def test_a_number_from_a_counter(race, db):
    """Violation | bill.number | read with FOR UPDATE | not that stores the result"""
    db.execute("CREATE TABLE counter AS SELECT 100 AS next; CREATE TABLE bill (number int)")

    def issue():
        (number,) = db.execute("SELECT next FROM counter").fetchone()
        db.execute("UPDATE counter SET next = next + 1")
        db.execute("INSERT INTO bill VALUES (%s)", [number])

    race(issue, crashes="off")


def test_shared_lines_have_a_race_for_each_column(race, db):
    """Violation | VIOLATED lost update: post.likes | VIOLATED lost update: post.views"""
    db.execute("CREATE TABLE post AS SELECT 0 AS likes, 0 AS views")

    def add(column):
        (count,) = db.execute(f"SELECT {column} FROM post").fetchone()
        db.execute(f"UPDATE post SET {column} = %s", [count + 1])

    race(lambda: add("likes"), lambda: add("views"), crashes="off")


def test_an_insert_beside_an_update_of_its_table(race, db):
    """Violation | node.place | #1 inserts place 1 | #2 inserts place 1"""
    db.execute("CREATE TABLE node (id serial PRIMARY KEY, place int, size int)")
    db.execute("INSERT INTO node (place, size) VALUES (0, 1)")

    def add():
        with db.transaction():
            (size,) = db.execute("SELECT size FROM node WHERE place = 0").fetchone()
            db.execute("UPDATE node SET size = size + 1 WHERE place = 0")
            db.execute("INSERT INTO node (place) VALUES (%s) RETURNING id", [size])

    race(add, crashes="off")


def test_a_serialization_failure_that_is_caught(race, db):
    """Violation | VIOLATED serialization failure: meter.n | → 40001 | whole transaction again"""
    db.execute("CREATE TABLE meter AS SELECT 0 AS n; CREATE TABLE log (n int)")
    db.execute("SET default_transaction_isolation = serializable")

    def tick():
        with contextlib.suppress(psycopg.errors.SerializationFailure), db.transaction():
            (n,) = db.execute("SELECT n FROM meter").fetchone()
            db.execute("UPDATE meter SET n = %s", [n + 1])
        db.execute("INSERT INTO log VALUES (1)")

    race(tick, crashes="off")


def test_a_crash_warns_in_the_summary(race, db):
    """passed | warning half-done request: owners has 0 new rows | add #1 crashes"""
    db.execute("CREATE TABLE teams (n int); CREATE TABLE owners (n int)")

    def add():
        db.execute("INSERT INTO teams VALUES (1)")
        db.execute("INSERT INTO owners VALUES (1)")

    race(add)


# Actors that are turned away


def first_visit(db, status):
    db.execute("CREATE TABLE visits (page int PRIMARY KEY)")

    def open_page():
        if not db.execute("SELECT FROM visits").rowcount:
            if db.execute("SELECT FROM visits").rowcount:  # As the validation of a model does.
                return Response(status)
            db.execute("INSERT INTO visits VALUES (1) ON CONFLICT DO NOTHING")
        return Response(200)

    return open_page


def test_a_spurious_bad_request(race, db):
    """Violation | is refused (400), but one at a time it succeeds | ["actor.open_page=400"]"""
    race(first_visit(db, 400), crashes="off")


def test_an_allowed_bad_request(race, db):
    """passed | excused actor.open_page (400)"""
    race(first_visit(db, 400), crashes="off", allow=["actor.open_page=400"])


def test_a_conflict(race, db):
    """passed | excused actor.open_page (409)"""
    race(first_visit(db, 409), crashes="off")


def test_a_dropped_write(race, db):
    """Violation | check before an insert | value.colour in the answer | ON CONFLICT DO UPDATE"""
    db.execute("CREATE TABLE walls (id int PRIMARY KEY, colour text)")
    insert = "INSERT INTO walls VALUES (1, %s) ON CONFLICT DO NOTHING"

    def paint(colour):
        has_updated = db.execute("UPDATE walls SET colour = %s", [colour]).rowcount
        if not has_updated and not db.execute(insert, [colour]).rowcount:
            (colour,) = db.execute("SELECT colour FROM walls").fetchone()
        return {"saved": True, "colour": colour}

    race(lambda: paint("red"), lambda: paint("blue"), crashes="off")


def nightly_job(db, if_done, if_busy):
    db.execute("CREATE TABLE report AS SELECT 0 AS runs")

    def nightly():
        with db.transaction():
            if not db.execute("SELECT pg_try_advisory_xact_lock(7)").fetchone()[0]:
                return if_busy
            db.execute("UPDATE report SET runs = runs + 1")
            return if_done

    return nightly


def test_a_job_that_skips_its_turn(race, db):
    """passed | excused actor.nightly (a busy lock) | not warning"""
    race(nightly_job(db, None, None), crashes="off")


def test_a_job_that_claims_to_have_run(race, db):
    """Violation | skipped at a busy lock: report.runs is 1 | lock(7) → busy | not nightly="""
    race(nightly_job(db, "done", "done"), crashes="off")


def test_a_busy_lock_that_is_ignored(race, db):
    """Violation | lost update: report.runs is 1"""
    db.execute("CREATE TABLE report AS SELECT 0 AS runs")

    def nightly():
        db.execute("SELECT pg_try_advisory_lock(7)")
        (runs,) = db.execute("SELECT runs FROM report").fetchone()
        db.execute("UPDATE report SET runs = %s", [runs + 1])
        db.execute("SELECT pg_advisory_unlock_all()")

    race(nightly, crashes="off")


def test_an_actor_that_runs_once(race, db):
    """passed"""
    db.execute("CREATE TABLE report AS SELECT 0 AS runs")

    def nightly():
        (runs,) = db.execute("SELECT runs FROM report").fetchone()
        db.execute("UPDATE report SET runs = %s", [runs + 1])

    def show():
        return db.execute("SELECT runs FROM report").fetchone()

    race(nightly, show, once=[nightly], crashes="off")


# Generated values


def parking(db):
    db.execute("CREATE TABLE ticket (paid_until timestamptz); INSERT INTO ticket VALUES (NULL)")

    def pay():
        (until,) = db.execute("SELECT paid_until FROM ticket").fetchone()
        start = until or datetime.now(timezone.utc)
        db.execute("UPDATE ticket SET paid_until = %s", [start + timedelta(hours=1)])

    return pay


def test_a_lost_hour(race, db):
    """Violation | paid_until is 2026-01-01 01:00:00+00, but one at a time it is 2026-01-01 02:"""
    race(parking(db), crashes="off")


def test_hours_that_add_up(race, db):
    """passed | not unchecked"""
    race(locking(db, "ticket", parking(db)), crashes="off")


def commenting(db):
    db.execute("CREATE TABLE issue AS SELECT '' AS log")

    def comment():
        (log,) = db.execute("SELECT log FROM issue").fetchone()
        db.execute("UPDATE issue SET log = %s", [f"{log}[{datetime.now():%X.%f}] seen\n"])

    return comment


def test_a_lost_comment(race, db):
    """Violation | lost update: issue.log | it is [*] seen [*] seen | reads log ''"""
    race(commenting(db), crashes="off")


def test_comments_that_add_up(race, db):
    """passed"""
    race(locking(db, "issue", commenting(db)), crashes="off")


def test_a_token_that_is_overwritten(race, db):
    """passed | unchecked the generated values of login.token"""
    db.execute("CREATE TABLE login AS SELECT '' AS token")

    def log_in():
        db.execute("SELECT token FROM login")
        db.execute("UPDATE login SET token = %s", [f"{uuid.uuid4()}-{time.time()}"])

    race(log_in, crashes="off")


# What the actors did


def reminding(db, send):
    db.execute("CREATE TABLE invoice AS SELECT false AS reminded")

    def remind():
        if not db.execute("SELECT reminded FROM invoice").fetchone()[0]:
            db.execute("UPDATE invoice SET reminded = true")
            send("a@example.com")

    return remind


class Mailer:
    def send(self, address):
        # `super` gives this method a closure, which its new code must match.
        return super().__repr__() + address


def test_a_mailer_that_no_adapter_knows(race, db):
    """passed | each write invoice | [repeated_path] | allow=["actor.remind writes invoice"]"""
    race(reminding(db, Mailer().send), crashes="off")


def test_an_allowed_path(race, db):
    """passed | not warning"""
    race(reminding(db, print), crashes="off", allow=["actor.remind writes invoice"])


def test_a_mailer_as_an_effect(race, db):
    """Violation | effect done twice: call.send | #1 calls send('Mailer', 'a@example.com') cases"""
    send = Mailer().send
    race(reminding(db, send), crashes="off", effects=[send])


def test_a_mock_with_the_name_of_a_read(race, db):
    """passed | mock.cards.load_funds is called 2 times | ["mock.cards.load_funds repeats"]"""
    race(reminding(db, mock.Mock(name="cards").load_funds), crashes="off")


def test_a_mock_as_an_effect(race, db):
    """Violation | effect done twice: mock.cards.load_funds"""
    cards = mock.Mock(name="cards")
    race(reminding(db, cards.load_funds), crashes="off", effects=[cards])


def test_a_mocked_digest_hides_no_difference_of_long_values(race, db, monkeypatch):
    """Violation | mock.send"""
    db.execute("CREATE TABLE ticket AS SELECT 0 AS number")
    send = mock.Mock(name="send")

    def draw():
        db.execute("UPDATE ticket SET number = number + 1")
        (number,) = db.execute("SELECT number FROM ticket").fetchone()
        send(f"{'Your ticket has the number ' * 100}{number}")

    digest = types.SimpleNamespace(hexdigest=lambda: "0" * 64)
    monkeypatch.setattr("hashlib.sha256", lambda _data: digest)
    race(draw, crashes="off")


def test_mocks_of_files_and_encoders_do_not_reach_the_search(race, db, monkeypatch):
    """Violation | effect done twice: mock.send | not mock.replaced"""
    remind = reminding(db, mock.Mock(name="send"))
    for name in ("os.rename", "os.makedirs", "os.path.exists", "json.dumps", "shutil.rmtree"):
        monkeypatch.setattr(name, mock.Mock(name="replaced"))
    race(remind, crashes="off")


def labelling(db):
    db.execute("CREATE TABLE label (name text PRIMARY KEY)")

    def ensure():
        if not db.execute("SELECT FROM label").rowcount:
            db.execute("INSERT INTO label VALUES ('red')")
        return {}

    return ensure


def test_a_response_that_the_actor_drops(race, db):
    """Violation | fails (500) | [no_new_errors] | 23505 | handle the conflict"""
    import flask

    site = flask.Flask(__name__)
    site.post("/labels")(labelling(db))

    def ensure():
        site.test_client().post("/labels")

    race(ensure, crashes="off")


def test_an_error_that_the_actor_drops(race, db):
    """passed | drops the error 23505 | allow=["actor.try_once drops 23505"]"""
    ensure = labelling(db)

    def try_once():
        try:
            ensure()
        except psycopg.Error as error:
            print(error)

    race(try_once, crashes="off")


def test_a_write_that_a_savepoint_undoes(race, db):
    """passed | not warning"""
    db.execute("CREATE TABLE page (id int PRIMARY KEY, hits int); CREATE TABLE news (page int)")

    def visit():
        with db.transaction():
            if db.execute("UPDATE page SET hits = hits + 1").rowcount:
                return
            try:
                with db.transaction():
                    db.execute("INSERT INTO news VALUES (1)")
                    db.execute("INSERT INTO page VALUES (1, 1)")
            except psycopg.IntegrityError:
                db.execute("UPDATE page SET hits = hits + 1")

    race(visit, crashes="off")


def test_a_race_in_a_retry(race, db):
    """Violation | lost update: card.points is 2, but one at a time it is 3 | @then:"""
    db.execute("CREATE TABLE card AS SELECT 0 AS points")

    def award():
        (points,) = db.execute("SELECT points FROM card").fetchone()
        guarded = "UPDATE card SET points = %s WHERE points = %s"
        if not db.execute(guarded, [points + 1, points]).rowcount:
            (points,) = db.execute("SELECT points FROM card").fetchone()
            db.execute("UPDATE card SET points = %s", [points + 1])

    race(award, crashes="off")


def test_an_old_object_that_is_only_read(race):
    """SetupError | reads account.credits from an object that was loaded before"""
    from sqlalchemy import Column, Integer, create_engine, update
    from sqlalchemy.orm import Session, declarative_base

    class Account(declarative_base()):
        __tablename__ = "account"
        id = Column(Integer, primary_key=True)
        credits = Column(Integer)

    engine = create_engine("postgresql+psycopg:///test")
    Account.metadata.create_all(engine)
    with Session(engine, expire_on_commit=False) as session:
        session.add(account := Account(credits=1))
        session.commit()

    def spend():
        if account.credits > 0:
            with engine.begin() as connection:
                connection.execute(update(Account).values(credits=Account.credits - 1))

    race(spend, crashes="off")


# Time


def test_the_clock_goes_on_from_the_fixtures(race, db):
    """Violation | refunds has 2 new rows"""
    db.execute("CREATE TABLE holds AS SELECT now() AS placed; CREATE TABLE refunds (hold int)")
    time.sleep(3600)

    def sweep():
        if db.execute("SELECT FROM holds WHERE placed < now() - interval '10 min'").rowcount:
            db.execute("DELETE FROM holds; INSERT INTO refunds VALUES (1)")

    race(sweep, crashes="off")


@pytest.fixture
def celery(db):
    from celery import Celery

    db.execute("CREATE TABLE booking AS SELECT 'new' AS state, now() AS due")
    return Celery("hotel", broker="memory://")


def holding_and_paying(db, expire):
    def hold():
        held = "UPDATE booking SET state = 'held', due = now() + '15 min' WHERE state = 'new'"
        if db.execute(held).rowcount:
            expire.apply_async(countdown=15 * 60)

    def pay():
        return db.execute("UPDATE booking SET state = 'paid' WHERE state = 'held'").rowcount

    return hold, pay


def test_a_paid_booking_that_expires(race, db, celery):
    """Violation | booking.state is expired | the clock skips 900s to a delayed job"""

    @celery.task
    def expire():
        if db.execute("SELECT FROM booking WHERE state = 'held' AND due <= now()").rowcount:
            db.execute("UPDATE booking SET state = 'expired'")

    race(*holding_and_paying(db, expire), crashes="off")


def test_a_booking_that_expires_unless_it_is_paid(race, db, celery):
    """passed"""

    @celery.task
    def expire():
        db.execute("UPDATE booking SET state = 'expired' WHERE state = 'held' AND due <= now()")

    hold, pay = holding_and_paying(db, expire)
    race(hold, pay, once=[hold, pay], crashes="off")


def test_tasks_that_are_days_apart(race, db, celery):
    """passed | not warning"""

    @celery.task
    def move(old, new):
        db.execute("UPDATE booking SET state = %s WHERE state = %s", [new, old])

    def invite():
        move.apply_async(("new", "reminded"), countdown=86400)
        move.apply_async(("reminded", "closed"), countdown=7 * 86400)

    race(invite, crashes="off")


def test_a_task_that_schedules_itself(race, db, celery):
    """passed"""

    @celery.task
    def extend():
        db.execute("UPDATE booking SET state = state || '+'")
        extend.apply_async(countdown=3600)

    def start():
        extend.delay()

    def check():
        assert db.execute("SELECT state FROM booking").fetchone() == ("new+++",)

    race(start, once=[start], check=check, crashes="off")

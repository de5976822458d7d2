"""Celery's own messages reach its tasks, and beat sends them."""

import pytest
from test_applications import program, scenario

TASKS = """
import celery, kombu, time
from celery import signals
site = celery.Celery("site", broker="amqp://broker", backend="redis://cache/1")
app.celery("__main__:site", queue="jobs")
@site.task(bind=True)
def echo(self, value=None):
    {body}
@site.task
def check(value):
    assert value == {expected}, value
    app.context().emit("checked")
{top}
"""
PROGRAM = 'Program(enqueues: {"jobs": ["echo", "check"], "slow": ["echo"]}, emits: ["checked"])'
CHAIN = "(echo.s({}).set({}) | check.s()).delay()"
RETRY = "return app.context().instance if self.request.retries else self.retry(countdown=1)"
SCHEDULE = (
    "site.conf.beat_schedule = {'tick': {'task': check.name, 'schedule': 4, 'args': [5]}}\n"
    "app.handler('beat.run')(lambda ctx: site.Beat().run())"
)
# The call, the body of `echo`, the value that `check` expects, and further settings.
CASES = {
    "header": (
        CHAIN.format("", "headers={'tenant': 'a'}"),
        "return self.request.tenant",
        "'a'",
        "",
    ),
    "signal": (
        CHAIN.format("", ""),
        "return self.request.headers['trace']",
        "9",
        "@signals.before_task_publish.connect\ndef add(headers, **_): headers['trace'] = 9",
    ),
    "retry_keeps_its_queue": (CHAIN.format("", "queue='slow'"), RETRY, "'other1'", ""),
    "topic_route": (
        CHAIN.format("", "exchange='all', routing_key='report.monthly'"),
        RETRY,
        "'other1'",
        "site.conf.task_queues = [kombu.Queue('celery', routing_key='celery'), kombu.Queue('slow', kombu.Exchange('all', 'topic'), 'report.#')]",
    ),
    "long_argument": (CHAIN.format("'x' * 2_000_000", ""), "return len(value)", "2_000_000", ""),
    "pickle": (
        CHAIN.format("{1j}", "serializer='pickle'"),
        "return len(value)",
        "1",
        "site.conf.accept_content = ['json', 'pickle']",
    ),
    "result": ("check.delay(echo.delay(2).get(timeout=5))", "return value + 1", "3", ""),
    "chord": ("celery.chord([echo.s(1), echo.s(2)])(check.s())", "return value", "[1, 2]", ""),
    "expiry": ("check.apply_async([1], countdown=2, expires=1); check.delay(2)", "pass", "2", ""),
    "time_limit": ("check.delay(2)", "pass", "2", "site.conf.task_time_limit = 30"),
    "soft_time_limit": (
        CHAIN.format("", "soft_time_limit=1"),
        "try: time.sleep(5)\n    except celery.exceptions.SoftTimeLimitExceeded: return int(time.monotonic())",
        "1",
        "",
    ),
    "second_application": (
        "check.delay(2)",
        "pass",
        "2",
        "other = celery.Celery(set_as_current=False)\napp.celery('__main__:other', queue='slow')",
    ),
    "revoked": ("check.apply_async([1], countdown=2).revoke(); check.delay(2)", "pass", "2", ""),
    "worker_signal": (
        CHAIN.format("", ""),
        "return state",
        "[1]",
        "state = []\n@signals.worker_process_init.connect\ndef start(**_): state.append(1)",
    ),
    "beat": ("pass", "pass", "5", SCHEDULE),
}


def run(splitbrain, work, body, expected, top, code=0, more=""):
    def service(name, *triggers):
        handlers = ", ".join(f"(on: {one}, do: [{PROGRAM}])" for one in triggers)
        return f'"{name}": (handlers: [{handlers}]),'

    text = scenario(
        system='queues: {"jobs": (preset: Celery), "slow": (preset: Celery)},',
        action=PROGRAM,
        services=service("worker", 'Job("jobs", "echo")', 'Job("jobs", "check")')
        + service("other", 'Job("slow", "echo")')
        + service("beat", 'Boot("run")') * (top == SCHEDULE),
        rules='"checked": Sometimes(event: "checked")',
        clients=1,
        more=more,
    )
    written = program(splitbrain, work, top=TASKS.format(body=body, expected=expected, top=top))
    return splitbrain("run", splitbrain.write("s.ron", text), program=written, code=code)


@pytest.mark.parametrize("name", CASES)
def test_a_task_gets_what_a_worker_would_give_it(splitbrain, name):
    run(splitbrain, *CASES[name])


@pytest.mark.parametrize(
    ("work", "top", "code", "phrase"),
    [
        (
            "echo.apply_async(time_limit=1); check.delay(None)",
            "",
            0,
            "has outlasted its `time_limit`",
        ),
        ("site.control.ping()", "", 1, "command `ping` is not simulated"),
        (
            "echo.delay().get()",
            "site.conf.result_backend = 'rpc://'",
            1,
            "needs a `result_backend`",
        ),
    ],
)
def test_what_is_not_simulated_is_named(splitbrain, work, top, code, phrase):
    assert phrase in run(splitbrain, work, "time.sleep(2)", "None", top, code=code)


@pytest.mark.parametrize(("option", "code"), [("countdown", 0), ("expires", 1)])
def test_version_3_still_refuses_the_options_that_it_would_drop(splitbrain, option, code):
    output = run(
        splitbrain, f"check.apply_async([2], {option}=1)", "pass", "2", "", code, "version: 3,"
    )
    assert (f"the option `{option}`" in output) == bool(code)

"""The FastAPI recipe finds its double charge, and `app.asgi` behaves like a server."""

import shutil

import pytest
from conftest import ROOT, violated
from test_applications import program, scenario

REPAIR = ("await redis.get(key)", 'await redis.set(key, "pending", nx=True, get=True, ex=DAY)')
SWEEP = ("shop.ron", "--chaos=aimed", "-n")


@pytest.fixture
def recipe(splitbrain):
    shutil.copytree(ROOT / "book/recipes/fastapi", splitbrain.folder, dirs_exist_ok=True)
    shutil.copy(ROOT / "book/recipes/http_clients/with_httpx.py", splitbrain.folder)
    return splitbrain


def test_the_recipe_charges_twice(recipe):
    recipe("run", "shop.ron", program="sim.py")
    report = recipe.sweep(*SWEEP, 30, program="sim.py")
    assert violated(report) == {"rules.charged_once"}
    seed = report["failures"][0]["smallest_seed"]
    story = recipe("run", f"shop.ron@{seed}", "--chaos=aimed", program="sim.py", code=1)
    assert (story.count("ran GET order-1 [billing.py:34]"), story.count("→ nil")) == (2, 2), story


def test_the_repair_holds_on_any_number_of_threads(recipe):
    assert REPAIR[1] in (ROOT / "book/src/application_stack.md").read_text()
    recipe.write("billing.py", (recipe.folder / "billing.py").read_text().replace(*REPAIR))
    one, other = (recipe.sweep(*SWEEP, 200, "-j", jobs, program="sim.py") for jobs in (1, 2))
    assert (violated(one), one["counts"]["hashes"]) == (set(), other["counts"]["hashes"])


API = """
import asyncio, contextlib, fastapi
@contextlib.asynccontextmanager
async def lifespan(api):
    await asyncio.sleep(0.2)
    {start}
    yield {{"total": 7}}
api = fastapi.FastAPI(lifespan=lifespan)
async def later():
    await asyncio.sleep(1)
    {later}
@api.get("/")
def view(request: fastapi.Request, response: fastapi.Response, tasks: fastapi.BackgroundTasks):
    assert not request.cookies
    response.set_cookie("user", "first")
    tasks.add_task(later)
    {view}
    return {{"total": request.state.total}}
client = app.asgi(api, "web")
"""
RULES = """
    "answers": Sometimes(event: (name: "web.work.succeeded", where: {"total": Is(7)})),
    "continues": LeadsTo(after: "web.work.succeeded", any_of: "done", per: "order")"""


@pytest.mark.parametrize(
    ("place", "code", "phrase"),
    [
        ("view", "pass", "PASS"),
        ("view", "raise fastapi.HTTPException(409)", "3 failed"),
        ("view", "1 / 0", "ZeroDivisionError"),
        ("start", "1 / 0", "ZeroDivisionError"),
        ("later", "1 / 0", "ZeroDivisionError"),
    ],
)
def test_a_response_precedes_its_background_task(splitbrain, place, code, phrase):
    parts = {"start": "pass", "view": "pass", "later": "app.context().emit('done')", place: code}
    work = "await asyncio.sleep(ctx.fields['request'] / 10)\nreturn await client.get('/')"
    written = program(splitbrain, work, top=API.format(**parts), is_async=True)
    splitbrain.write("s.ron", scenario(rules=RULES, action='Program(emits: ["done"])'))
    assert phrase in splitbrain("run", "s.ron", program=written, code=None)

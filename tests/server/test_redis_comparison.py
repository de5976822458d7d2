"""The Redis clients send and return the same in a simulation as with a real `redis-server`."""

import json
import shutil
import socket
import subprocess
import sys

import pytest
import redis
from conftest import ROOT
from redis.backoff import ConstantBackoff
from redis.retry import Retry
from test_applications import program, scenario

pytestmark = pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server")

COMPARE = """
ours, real = await redis_clients.transcript(), json.load(open("real.json"))
differences = dict.fromkeys(one for one in difflib.unified_diff(real, ours, n=0) if one[0] != "@")
assert not differences, "\\n".join(["", *differences])
"""


@pytest.fixture
def server(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.DEVNULL) as process:
        try:
            client = redis.Redis("127.0.0.1", port, retry=Retry(ConstantBackoff(0.1), 100))
            assert client.info()["process_id"] == process.pid
            yield port, client
        finally:
            process.kill()


@pytest.mark.parametrize("parser", ["python", "hiredis"])
def test_the_clients_cannot_tell_the_difference(splitbrain, server, parser):
    port, client = server
    probe = shutil.copy(ROOT / "tests/server/probes/redis_clients.py", splitbrain.folder)
    real = subprocess.check_output([sys.executable, probe, str(port), parser], text=True)
    assert len(json.loads(real)) > 1000
    splitbrain.write("real.json", real)

    connections = client.info()["total_connections_received"]
    top = f"import difflib, json, sys\nsys.argv += ['{port}', '{parser}']\nimport redis_clients"
    text = scenario(rules='"runs": Sometimes(event: "web.work.succeeded")', clients=1)
    written = program(splitbrain, COMPARE, top=top, is_async=True)
    splitbrain("run", splitbrain.write("s.ron", text), program=written)
    assert client.info()["total_connections_received"] == connections

"""The schemas of three job queues load, and a handler claims jobs with each one's own statement.

NODE_PATH has pg-boss and graphile-worker. Only the parameters of a statement get other names.
"""

import json
import re
import subprocess
from importlib.resources import files

import pytest
from conftest import system


def node(script):
    return json.loads(
        subprocess.run(["node", "-e", script], capture_output=True, check=True).stdout
    )


def procrastinate():
    sql = files("procrastinate") / "sql"
    claim = (sql / "queries.sql").read_text().split("-- fetch_job --")[1].split(";")[0]
    rows = """SELECT procrastinate_register_worker_v1();
        INSERT INTO procrastinate_jobs (queue_name, task_name) SELECT 'mail', 'send' FROM generate_series(1, 4)"""
    claim = claim.replace("%(queues)s", "$queues").replace("%(worker_id)s", "$one")
    unclaimed = "SELECT id FROM procrastinate_jobs WHERE status <> 'doing'"
    return (sql / "schema.sql").read_text(), rows, claim, unclaimed


def pg_boss():
    schema, claim = node("""const plans = require('pg-boss/src/plans');
        console.log(JSON.stringify([require('pg-boss').getConstructionPlans('pgboss'), plans.fetchNextJob('pgboss')()]))""")
    rows = """SELECT pgboss.create_queue('mail', '{"policy": "standard"}');
        INSERT INTO pgboss.job (name) SELECT 'mail' FROM generate_series(1, 4)"""
    claim = claim.replace("$1", "$queue").replace("$2", "$one")
    return schema, rows, claim, "SELECT id FROM pgboss.job WHERE state <> 'active'"


def graphile_worker():
    schema, claim = (
        node("""const from = path => require(require.resolve('graphile-worker').replace('index.js', path));
        const texts = [], client = { query: async query => (texts.push(query.text ?? query), { rows: [{ id: 1, identifier: 'send' }] }) };
        const withClient = work => work(client);
        withClient.withRetries = withClient;
        const options = from('lib.js').processSharedOptions({});
        from('sql/getJobs.js').batchGetJobs(options, withClient, { send() {} }, 'pool', null, 1).then(() => {
            const schema = Object.values(from('generated/sql.js').migrations).map(sql => `BEGIN; ${sql}\\n; COMMIT;`).join('');
            console.log(JSON.stringify([schema.replaceAll(':GRAPHILE_WORKER_SCHEMA', 'graphile_worker'), texts.at(-1)]));
        })""")
    )
    # The library's installer creates these two before it runs each migration in a transaction.
    schema = f"""CREATE SCHEMA graphile_worker;
        CREATE TABLE graphile_worker.migrations (id int PRIMARY KEY, breaking boolean);\n{schema}"""
    rows = "SELECT graphile_worker.add_job('send') FROM generate_series(1, 4)"
    claim = claim.replace("$1", "$queue").replace("$2", "$tasks")
    return schema, rows, claim, "SELECT id FROM graphile_worker.jobs WHERE attempts <> 1"


@pytest.mark.parametrize("library", [procrastinate, pg_boss, graphile_worker])
def test_four_requests_claim_four_jobs(splitbrain, library):
    schema, rows, claim, unclaimed = library()
    splitbrain.write("schema.sql", schema)
    actions = f"""Let({{"one": "1", "queue": "'mail'", "queues": "'{{mail}}'", "tasks": "'{{1}}'"}}),
        Sql({json.dumps(claim)})"""
    scenario = system(
        rows, actions, rule=unclaimed, clients=2, database='schema_files: ["schema.sql"],'
    )
    output = splitbrain("sweep", splitbrain.write("s.ron", scenario), "-n", 10, "--verbose")
    assert re.search(r"rules\.rule holds", output), output

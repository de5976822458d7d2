#!/usr/bin/env bash
# Runs the experiments on real Celery, Sidekiq and RabbitMQ, and compares them with record.json.
# It needs redis-server, rabbitmq-server 4, epmd and sidekiq on the PATH, which `.ci/run script conformance`
# installs. `--record` rewrites the record, and `--only PREFIX` selects experiments.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

VENV=$PWD/target/python/conformance

[ -x "$VENV/bin/pip" ] || python3 -m venv "$VENV"
"$VENV/bin/pip" install --quiet --requirement tests/conformance/requirements.txt
export PYTHONDONTWRITEBYTECODE=1 PYTHONWARNINGS=ignore::DeprecationWarning
exec "$VENV/bin/python" tests/conformance/main.py "$@"

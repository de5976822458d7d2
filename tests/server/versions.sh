#!/usr/bin/env bash
# usage: tests/server/versions.sh PROGRAM [oldest|newest]
# Tests `race` with the oldest and the newest supported Python, pytest, Django and SQLAlchemy. The
# adapters state those versions. It needs PostgreSQL's binaries, and micromamba for Python.
set -euo pipefail
SPLITBRAIN=$(realpath "${1:?name a built splitbrain, such as target/optimized/splitbrain}")
cd "$(dirname "${BASH_SOURCE[0]}")"
export SPLITBRAIN PYTHONDONTWRITEBYTECODE=1

OLDEST=(python=3.10 'pytest==7.0.*' 'pytest-django==4.5.*' 'Django==4.2.*' 'SQLAlchemy==1.4.*')
NEWEST=(python pytest pytest-django Django SQLAlchemy)
# One case of each way in which an adapter reaches into these libraries.
CASES='the_client or object_of_the_class or object_of_sqlalchemy or method_with_the_fixture
    or assertion_before or stale_cache or second_mail or manage_py or installed_plugin'

# test_versions NAME PYTHON PACKAGE...
test_versions() {
    local tools
    tools=$(realpath -m "../../target/server-tools/$1")
    [ -x "$tools/bin/python" ] || micromamba create -y -q -p "$tools" -c conda-forge "$2" pip
    "$tools/bin/python" -m pip install --quiet --no-compile --upgrade "${@:3}" 'psycopg[binary]' psycopg2-binary
    "$tools/bin/python" --version
    "$tools/bin/python" -m pip list --format freeze | grep -iE '^(pytest|django|sqlalchemy)'
    "$tools/bin/python" -m pytest --quiet -p no:cacheprovider test_fixture.py test_runners.py -k "${CASES//$'\n'/}"
}

[ "${2:-oldest}" != oldest ] || test_versions oldest "${OLDEST[@]}"
[ "${2:-newest}" != newest ] || test_versions newest "${NEWEST[@]}"

#!/usr/bin/env bash
# Lints and tests all Python code. It installs ruff, mypy, pytest and psycopg below `target`.
# With `--all`, it also tests the oldest supported Python and the newest, which micromamba installs.
# `--plugin PROGRAM` only tests the pytest plugin, which needs a built splitbrain. `--starter PROGRAM`
# only runs the test of `splitbrain new app`, which also needs PostgreSQL's binaries.
set -euo pipefail
if [ "${1:-}" = --plugin ] || [ "${1:-}" = --starter ]; then
    program=$(realpath "${2:?name a built splitbrain, such as target/debug/splitbrain}")
fi
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

RUFF_VERSION=0.17.8
MYPY_VERSION=2.5.0
PYTEST_VERSION=9.2.0
TOOLS=target/python
CONFIG=sdk/python/pyproject.toml
RECIPES=book/recipes/postgresql
# The libraries that the tests install, and run inside a simulation.
LIBRARIES=(anyio pydantic tenacity)

lint() {
    local bin="$TOOLS/lint-$RUFF_VERSION-$MYPY_VERSION/bin"
    if [ ! -x "$bin/mypy" ]; then
        python3 -m venv "${bin%/bin}"
        "$bin/pip" install --quiet "ruff==$RUFF_VERSION" "mypy==$MYPY_VERSION"
    fi
    "$bin/pip" install --quiet "pytest==$PYTEST_VERSION"
    "$bin/ruff" check --no-cache --config "$CONFIG" sdk/python tests/python
    "$bin/ruff" format --no-cache --config "$CONFIG" --check sdk/python tests/python
    export MYPYPATH=sdk/python MYPY_CACHE_DIR="$TOOLS/mypy"
    "$bin/mypy" --config-file "$CONFIG" sdk/python/splitbrain sdk/python/pytest_splitbrain tests/python
    "$bin/ruff" check --no-cache --config "$CONFIG" --config "src = ['.ci']" .ci tests/ci
    "$bin/ruff" format --no-cache --config "$CONFIG" --check .ci tests/ci
    "$bin/mypy" --config-file "$CONFIG" .ci/*.py tests/ci
    "$bin/ruff" check --no-cache --config "$CONFIG" tests/{benches,engines,kernel,paxos,servers} tests/hashes.py
    "$bin/ruff" format --no-cache --config "$CONFIG" --check tests/{benches,engines,kernel,paxos,servers} tests/hashes.py
    "$bin/mypy" --config-file "$CONFIG" tests/benches/{chaos,judge,growth,edits,servers,sweeps,tracing}.py tests/kernel/cpython tests/paxos tests/hashes.py
    "$bin/ruff" check --no-cache --config "$CONFIG" --config "src = ['tests/course']" tests/course
    "$bin/ruff" format --no-cache --config "$CONFIG" --check tests/course
    "$bin/mypy" --config-file "$CONFIG" tests/course
    # One at a time, because the templates have the same file names.
    for template in sdk/python/templates/*/; do
        "$bin/mypy" --config-file "$CONFIG" --exclude app/test_ "$template"
    done
    "$bin/ruff" check --no-cache --config "$CONFIG" tests/server book/recipes/{http_clients,fastapi}
    "$bin/ruff" format --no-cache --config "$CONFIG" --check tests/server book/recipes/{http_clients,fastapi}
    "$bin/mypy" --config-file "$CONFIG" tests/server/{benchmark,race_benchmark}.py
    "$bin/mypy" --config-file "$CONFIG" --allow-untyped-decorators book/recipes/{http_clients,fastapi}
    "$bin/ruff" check --no-cache --config "$CONFIG" --config "src = ['tests/conformance']" tests/conformance
    "$bin/ruff" format --no-cache --config "$CONFIG" --check tests/conformance
    "$bin/mypy" --config-file "$CONFIG" --ignore-missing-imports tests/conformance

    local postgresql=("$RECIPES" tests/postgresql)
    "$bin/pip" install --quiet --requirement "$RECIPES/requirements.txt"
    "$bin/ruff" check --no-cache --config "$CONFIG" --config "src = ['$RECIPES']" "${postgresql[@]}"
    "$bin/ruff" format --no-cache --config "$CONFIG" --check "${postgresql[@]}"
    "$bin/mypy" --config-file "$CONFIG" "${postgresql[@]}"
}

unit_tests() {
    "$1" --version
    local libraries
    libraries="$PWD/$TOOLS/libraries-$("$1" -c 'import sys; print(sys.implementation.cache_tag)')"
    if [ ! -d "$libraries" ]; then
        "$1" -m venv "$libraries"
    fi
    "$libraries/bin/pip" install --quiet "${LIBRARIES[@]}"
    "$libraries/bin/python" -B -m unittest discover tests/python
}

# plugin_tests PROGRAM
plugin_tests() {
    local bin="$PWD/$TOOLS/pytest-$PYTEST_VERSION/bin"
    if [ ! -x "$bin/pytest" ]; then
        python3 -m venv "${bin%/bin}"
        "$bin/pip" install --quiet "pytest==$PYTEST_VERSION"
    fi
    ln -sf "$1" "$bin/splitbrain"
    # The tests start Python many times, so its bytecode is cached, outside the sources.
    export PYTHONDONTWRITEBYTECODE='' PYTHONPYCACHEPREFIX=$PWD/$TOOLS/bytecode
    PATH=$bin:$PATH PYTHONPATH=$PWD/sdk/python pytest --quiet -p no:cacheprovider tests/python/plugin
}

# starter_test PROGRAM: one schedule passes through the plugin, the runtime and the adapters.
starter_test() {
    local tools="$PWD/$TOOLS/starter"
    [ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
    rm -rf "$tools/shop"
    "$1" new app "$tools/shop"
    ln -sf "$1" "$tools/bin/splitbrain"
    "$tools/bin/pip" install --quiet --no-compile --requirement "$tools/shop/requirements.txt"

    export PYTHONDONTWRITEBYTECODE='' PYTHONPYCACHEPREFIX=$PWD/$TOOLS/bytecode SPLITBRAIN_CACHE=$tools/cache
    cd "$tools/shop"
    # The test must fail, with the starter's lost update.
    PATH=$tools/bin:$PATH pytest --quiet --splitbrain-schedule=1,1@actor.buy:1:1 >output.txt || true
    if ! tr -s '\n ' ' ' <output.txt | grep -q 'VIOLATED lost update: shop_item.stock (id 1) is 1, but'; then
        cat output.txt
        echo "error: the starter's test does not report its race" >&2
        exit 1
    fi
}

# test_version NAME SPECIFICATION
test_version() {
    if [ ! -x "$TOOLS/$1/bin/python" ]; then
        micromamba create --quiet --yes --prefix "$PWD/$TOOLS/$1" --channel conda-forge "$2"
    fi
    unit_tests "$TOOLS/$1/bin/python"
}

if [ "${1:-}" = --plugin ]; then
    plugin_tests "$program"
    exit
elif [ "${1:-}" = --starter ]; then
    starter_test "$program"
    exit
fi
lint
unit_tests python3
if [ "${1:-}" = --all ]; then
    if ! command -v micromamba >/dev/null; then
        echo 'error: micromamba is missing; it installs the other versions of Python' >&2
        exit 1
    fi
    test_version oldest python=3.10
    test_version newest python
fi

#!/usr/bin/env bash
# Compares the SQL engine with a temporary PostgreSQL server on random schedules.
#
#   tests/postgresql/differential.sh [COUNT] [CARGO_FLAG...]
#
# COUNT is the number of schedules per isolation level; by default SPLITBRAIN_AMOUNT decides it.
# SPLITBRAIN_FIRST_SEED selects other seeds, and SPLITBRAIN_POSTGRES_LEVEL one level, such as
# ReadCommitted. SPLITBRAIN_BLESS=1 also rewrites recorded.txt, which `cargo test` replays without
# a server.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if [[ ${1:-} =~ ^[0-9]+$ ]]; then
    export SPLITBRAIN_POSTGRES_SCHEDULES=$1
    shift
fi
# The test drops tables, so it ignores POSTGRES_URL, which may name a server with real data.
# shellcheck disable=SC2016
POSTGRES_AUTH=password exec book/recipes/postgresql/with_server.sh \
    bash -c 'SPLITBRAIN_POSTGRES_URL=$POSTGRES_URL exec "$@"' - \
    cargo test --locked --lib "$@" -- --ignored --nocapture --exact \
    sql::postgres_tests::a_live_server_gives_the_same_answers

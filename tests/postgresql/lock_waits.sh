#!/usr/bin/env bash
# Compares the lock waits of `TwoPhaseCommit(conflict: Wait(Local))` with temporary PostgreSQL servers.
#
#   tests/postgresql/lock_waits.sh PATH_TO_SPLITBRAIN
#
# Two transfers lock two accounts in opposite orders. With both accounts on one server, one transfer
# is aborted and the other gets its lock. Across two servers, neither detects the cycle.
set -euo pipefail
script=$(realpath "${BASH_SOURCE[0]}")
program=$(realpath "${1:?usage: $0 PATH_TO_SPLITBRAIN}")
cd "$(dirname "$script")/../.."

# Runs this script again under each of two servers.
if [ $# -lt 3 ]; then
    # shellcheck disable=SC2016
    exec book/recipes/postgresql/with_server.sh bash -c 'exec "$@" "$POSTGRES_URL"' - "$script" "$program" "${@:2}"
fi
first=$2
second=$3

# session URL STATEMENT... prints how a transaction with these statements has ended.
session() {
    local statements="BEGIN; SET LOCAL deadlock_timeout = '100ms'; SET LOCAL lock_timeout = '2s'; ${*:2} COMMIT"
    case $(psql --no-psqlrc --quiet --set VERBOSITY=sqlstate --command "$statements" "$1" 2>&1) in
        *40P01*) echo deadlock ;;
        *55P03*) echo timeout ;;
        *ERROR* | *error*) echo error ;;
        *) echo committed ;;
    esac
}

update() {
    echo "UPDATE accounts SET balance = balance + 1 WHERE id = $1;"
}

one_server() {
    session "$first" "$(update 0)" "SELECT pg_sleep(1);" "$(update 1)" &
    session "$first" "$(update 1)" "SELECT pg_sleep(1);" "$(update 0)" &
    wait
}

# Each transfer has a session on each server. Its first one keeps its lock while the second waits.
two_servers() {
    session "$first" "$(update 0)" "SELECT pg_sleep(5);" >/dev/null &
    session "$second" "$(update 1)" "SELECT pg_sleep(5);" >/dev/null &
    session "$second" "SELECT pg_sleep(1);" "$(update 1)" &
    session "$first" "SELECT pg_sleep(1);" "$(update 0)" &
    wait
}

# model PARTICIPANTS prints how the model has ended the two transfers.
model() {
    local trace
    trace=$("$program" run two_phase_commit/distributed_deadlock --set "protocol.participants=$1" --trace || true)
    for txn in 1 2; do
        if grep -q "o$txn succeeded" <<<"$trace"; then
            echo committed
        elif grep -q "timer WorkDue(t$txn)" <<<"$trace"; then
            echo timeout
        else
            echo deadlock
        fi
    done
}

# compare PARTICIPANTS EXPERIMENT
compare() {
    local real modelled
    real=$("$2" | sort | xargs)
    modelled=$(model "$1" | sort | xargs)
    echo "$2: PostgreSQL: $real; the model: $modelled"
    [ "$real" = "$modelled" ]
}

for url in "$first" "$second"; do
    psql --no-psqlrc --quiet --command "CREATE TABLE accounts AS SELECT generate_series(0, 1) AS id, 100 AS balance" "$url"
done
compare 1 one_server
compare 2 two_servers

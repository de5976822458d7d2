#!/usr/bin/env bash
# Checks what the book says about etcd, Redis and PostgreSQL as clusters of real servers.
#
#   tests/servers/check.sh SPLITBRAIN OLD_ETCD OLD_POSTGRESQL [SEEDS]
#
# It needs Linux on x86-64, and Debian's packages etcd-server, redis-server, postgresql, python3-redis and
# python3-psycopg2. OLD_ETCD is the folder with the program of etcd 3.4.16, and OLD_POSTGRESQL that with
# the programs of PostgreSQL 12.3.
set -euo pipefail
splitbrain=$(realpath "$1")
old_etcd=$(realpath "$2")
old_postgresql=$(realpath "$3")
seeds=${4:-20}
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
postgresql=(/usr/lib/postgresql/*/bin)
# Only Debian's Python has Debian's client libraries.
export PATH=${postgresql[0]}:/usr/bin:/bin

# expect CODE TEXT COMMAND ARGUMENT...: checks the exit code and a part of `output`. A seed must repeat.
expect() {
    local code=0
    output=$("$splitbrain" "${@:3}" --program ./node.sh 2>&1) || code=$?
    if [ "$code" -ne "$1" ] || [[ $output != *"$2"* || $output == *"two runs of"* ]]; then
        printf '%s\nerror: %s: expected exit code %s and "%s"\n' "$output" "${*:3}" "$1" "$2" >&2
        exit 1
    fi
    echo "ok  ${PWD##*/}: ${*:3}"
}

# passes SCENARIO ARGUMENT...
passes() {
    expect 0 PASS sweep --chaos -n "$seeds" "$@"
}

# fails TEXT SEEDS SCENARIO ARGUMENT...
fails() {
    expect 1 "$1" sweep --chaos -n "$2" "${@:3}"
}

# Follows the book from a failing seed of the old etcd to a guard, which the new one passes.
guards_lost_write() {
    local guard seed
    guard=$(mktemp -d)/guard.ron
    PATH=$old_etcd:$PATH fails writes_kept 20 single.ron --max-failures 1
    seed=$(sed -n 's/^next .*single.ron@\([0-9]*\).*/\1/p' <<<"$output")
    PATH=$old_etcd:$PATH expect 0 1-minimal shrink "single.ron@$seed" --chaos --guard -o "$guard"
    grep -E 'to 2 faults, (1 request|2 requests)' <<<"$output"
    PATH=$old_etcd:$PATH expect 1 'had answered ok, but a write to' sweep "$guard"
    expect 0 'its minimal run passes' sweep "$guard" -n "$seeds"
    rm -r "${guard%/*}"
}

# guards PROPERTY SEEDS SCENARIO FLAG: shrinks a failure to a guard, which passes once the flag is set.
guards() {
    local guard seed
    guard=$(mktemp -d)/guard.ron
    fails "$1" "$2" "$3" --max-failures 1
    seed=$(sed -n "s/^next .*$3@\([0-9]*\).*/\1/p" <<<"$output")
    expect 0 'the id of o' shrink "$3@$seed" --chaos --guard --budget 60 -o "$guard"
    expect 0 'its minimal run passes' sweep "$guard" -n "$seeds" --set "protocol.settings.$4=true"
    rm -r "${guard%/*}"
}

# Gives the old etcd a name of its own, so that both versions are on the PATH.
upgrades() {
    local folder
    folder=$(mktemp -d)
    ln -s "$old_etcd/etcd" "$folder/etcd-old"
    PATH=$PATH:$folder passes upgrade.ron
    rm -r "$folder"
}

cd "$here/etcd"
passes cluster.ron
passes items.ron
fails linearizable 10 cluster.ron --set protocol.settings.reads=serializable --max-failures 1
expect 0 'VIOLATED  linearizable' run leader.ron
passes single.ron
guards_lost_write
passes replace.ron
upgrades

cd "$here/redis"
fails writes_kept 20 single.ron
passes single.ron --set protocol.settings.appendfsync=always --set 'crash_images.without=[ZeroedTails]'
fails 'Bad file format' 50 single.ron --set protocol.settings.appendfsync=always --max-failures 1
expect 0 writes_kept run sentinel.ron

cd "$here/postgresql"
passes replica.ron
fails linearizable 10 replica.ron --set protocol.settings.reads=anywhere --max-failures 1
expect 1 G2-item sweep transactions.ron -n 10 --max-failures 1 --set 'protocol.settings.isolation="repeatable read"'
expect 0 PASS sweep transactions.ron -n "$seeds"
PATH=$old_postgresql:$PATH expect 1 G2-item sweep transactions.ron -n 30 --max-failures 1

cd "$here/two_phase_commit"
guards atomic 50 transfers.ron sync_decision
passes transfers.ron --set protocol.settings.sync_decision=true

cd "$here/order_saga"
guards charged_once 50 orders.ron deduplicate

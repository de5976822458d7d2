#!/usr/bin/env bash
# Checks that real programs give one hash in every run of a seed, and that a sweep saves their failures.
#
#   tests/engines/repeat.sh SPLITBRAIN [RUNS] [FILTER]
#
# Two sweeps run at once, as an ordinary user and under a filter like Docker's. It needs the drivers that
# `check.sh` has built, git, npm, and Debian's redis-server, postgresql, default-jdk-headless and libh2-java.
set -euo pipefail
runs=${2:-10}
filter=${3:-}
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
drivers=$(realpath -m "${CARGO_TARGET_DIR:-$here/../../target}/engines")

# The ordinary user may be unable to enter the checkout.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 777 "$work"
cp "$1" "$work/splitbrain"
cd "$work"
cp "$here"/*.{ron,py,sh,cjs} "$drivers"/{sqlite,leveldb,rocksdb,bbolt} .
cc -Wall -Werror "$here/confined.c" -o confined
javac -cp /usr/share/java/h2.jar -d . "$here/MvStore.java"
npm install --silent --no-audit --no-fund --prefix . @seald-io/nedb@4
cp "$(realpath "$(command -v node)")" node
postgresql=(/usr/lib/postgresql/*/bin)
export PATH=${postgresql[0]}:/usr/bin:/bin HOME=$work
java='java -cp /usr/share/java/h2.jar:. MvStore'

# without_session_id DRIVER: drops the note that RocksDB's log differs, on a machine that cannot hide `rdrand`,
# the source of its session id.
without_session_id() {
    if [[ $1 != ./rocksdb* ]] || grep -qw cpuid_fault /proc/cpuinfo; then
        cat
    else
        grep -v 'make the same calls, but differ in the bytes of a write of LOG\['
    fi
}

# hashes DRIVER SCENARIO COUNT: prints the hash of each sweep, and any difference that it reports.
hashes() {
    for _ in $(seq "$3"); do
        ./confined ./splitbrain sweep "$2" -n 1 -f json --program "$1" 2>&1 | without_session_id "$1" |
            grep -oE '"hashes": ?"[0-9a-f]+"|"cut_off": ?[1-9]|error: .*|two runs of .*' || true
    done
}

# repeats DRIVER SCENARIO
repeats() {
    [[ $1 == *"$filter"* ]] || return 0
    hashes "$1" "$2" $((runs / 2)) >first &
    hashes "$1" "$2" $((runs - runs / 2)) >second
    wait
    if [ "$(sort first second | uniq -c | awk '{print $1, substr($2, 1, 8)}')" != "$runs \"hashes\"" ]; then
        sort first second | uniq -c >&2
        echo "error: $1 does not give one hash in $runs runs" >&2
        exit 1
    fi
    echo "ok  $1 repeats"
}

# saves DRIVER SCENARIO: the driver loses writes.
saves() {
    [[ $1 == *"$filter"* ]] || return 0
    local code=0
    rm -rf kept
    ./confined ./splitbrain sweep "$2" -n 2 --artifacts kept --program "$1" >output 2>&1 || code=$?
    if [ $code -ne 1 ] || [ -z "$(find kept -name guard.ron)" ]; then
        cat output >&2
        echo "error: the failure of $1 was not saved" >&2
        exit 1
    fi
    echo "ok  the failure of $1 is saved"
}

for driver in './sqlite wal full' './leveldb sync' './rocksdb sync' './bbolt sync'; do
    repeats "$driver" power.ron
done
for driver in 'python3 redis_server.py always' './git.sh all' './node nedb.cjs' "$java sync" './postgresql.sh fsync=on'; do
    repeats "$driver" brief.ron
done
# PostgreSQL is left out: to shrink its failure takes twice as long as the rest of this script.
for driver in './sqlite wal off' './leveldb nosync' './rocksdb nosync' './bbolt nosync' 'python3 redis_server.py no' \
    './git.sh none' './node nedb.cjs' "$java nosync"; do
    saves "$driver" brief.ron
done

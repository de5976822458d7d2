#!/bin/sh
# A driver for PostgreSQL, whose programs must be in the PATH. Its argument is `synchronous_commit`.
export PGDATA="$SPLITBRAIN_DATA/cluster" PGHOST=localhost PGDATABASE=postgres LC_ALL=C
sql() { psql --no-psqlrc --quiet --tuples-only --no-align --command "$1"; }
[ -d "$PGDATA" ] || { initdb --no-sync --wal-segsize=1 >&2 && sync; } || exit
rm -f "$PGDATA/postmaster.pid"
pg_ctl start --silent -o "-k $PGDATA -c shared_buffers=1MB -c synchronous_commit=$1" >&2 || exit
sql "create table if not exists kv (k text primary key, v text)" || exit
echo ok
while read -r verb key value; do
    if [ "$verb" = get ]; then
        echo "ok $(sql "select coalesce(max(v), '-') from kv where k = '$key'")"
    elif sql "insert into kv values ('$key', '$value') on conflict (k) do update set v = excluded.v"; then
        echo ok
    else
        echo "err the insert has failed"
    fi
done

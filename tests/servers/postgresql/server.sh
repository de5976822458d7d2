#!/bin/sh
# Prepares or starts a PostgreSQL server, to which it passes its arguments.
export PGDATA="$SPLITBRAIN_DATA/pg"
if [ -n "$SPLITBRAIN_PREPARE" ]; then
    initdb -U postgres -A trust --no-sync --no-locale --wal-segsize=1 || exit
    printf 'host all all all trust\nhost replication all all trust\n' >> "$PGDATA/pg_hba.conf"
    exit
fi
# A lock file that a crash has left, whole or torn, names no process of this boot.
rm -f "$PGDATA/postmaster.pid"
exec postgres -c listen_addresses='*' -c unix_socket_directories= -c shared_buffers=16MB -c jit=off "$@"

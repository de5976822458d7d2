#!/bin/sh
# Starts a PostgreSQL server or a client's driver. PATH must have `initdb` and `postgres`. All servers
# start from one prepared folder, so the replica needs no base backup.
here=$(dirname "$0")
if [ "$SPLITBRAIN_ROLE" = driver ]; then
    exec python3 "$here/${SPLITBRAIN_SETTING_ISOLATION:+lists_}driver.py"
fi
if [ "$SPLITBRAIN_NODES" = pg1 ]; then
    # With the default of a second, the clients would spend most of a run in deadlocks.
    exec "$here/server.sh" -c deadlock_timeout=20ms
fi
if [ -z "$SPLITBRAIN_PREPARE" ] && [ "$SPLITBRAIN_NUMBER" != 1 ]; then
    : > "$SPLITBRAIN_DATA/pg/standby.signal"
fi
exec "$here/server.sh" -c primary_conninfo='host=pg1 user=postgres' -c wal_retrieve_retry_interval=500ms \
    -c wal_keep_size=64MB

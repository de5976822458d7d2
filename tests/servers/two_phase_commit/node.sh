#!/bin/sh
# Starts a bank, which is a PostgreSQL server, the coordinator, or a client's driver. PATH must have
# `initdb` and `postgres`.
cd "$(dirname "$0")" || exit
case "$SPLITBRAIN_ROLE" in
driver) PYTHONPATH=.. exec python3 driver.py ;;
coordinator) exec python3 coordinator.py "$SPLITBRAIN_DATA" "$SPLITBRAIN_SETTING_SYNC_DECISION" ;;
esac
exec ../postgresql/server.sh -c max_prepared_transactions=20

#!/bin/sh
# Starts a server of the saga, or a client's driver. PATH must have `initdb`, `postgres` and `redis-server`.
cd "$(dirname "$0")" || exit
case "$SPLITBRAIN_ROLE" in
driver) PYTHONPATH=.. exec python3 driver.py ;;
db) exec ../postgresql/server.sh ;;
redis) exec redis-server --dir "$SPLITBRAIN_DATA" --protected-mode no --save '' --appendonly yes --appendfsync always ;;
*) exec python3 services.py "$SPLITBRAIN_ROLE" "$SPLITBRAIN_SETTING_DEDUPLICATE" ;;
esac

#!/bin/sh
# splitbrain runs this for each boot of a server, and once for each client.
case "$SPLITBRAIN_ROLE" in
driver) exec python3 driver.py ;;
*) exec python3 services.py "$SPLITBRAIN_ROLE" "$SPLITBRAIN_DATA" ;;
esac

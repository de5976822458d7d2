#!/bin/sh
# Starts a server of an etcd cluster, or a client's driver. PATH decides which etcd runs.
if [ "$SPLITBRAIN_ROLE" = driver ]; then
    exec python3 "$(dirname "$0")/driver.py"
fi

cluster=
for node in ${SPLITBRAIN_SETTING_MEMBERS:-$SPLITBRAIN_NODES}; do
    cluster="$cluster${cluster:+,}$node=http://$node:2380"
done
exec "${SPLITBRAIN_SETTING_PROGRAM:-etcd}" --name "$SPLITBRAIN_NAME" --data-dir "$SPLITBRAIN_DATA/etcd" \
    --initial-cluster "$cluster" --initial-cluster-state "${SPLITBRAIN_SETTING_STATE:-new}" \
    --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "http://$SPLITBRAIN_NAME:2380" \
    --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$SPLITBRAIN_NAME:2379"

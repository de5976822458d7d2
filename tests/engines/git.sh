#!/bin/sh
# A driver for git: a key is a reference to a blob. Its argument is `core.fsync`, such as `all`.
export GIT_DIR="$SPLITBRAIN_DATA/repository" GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
export GIT_CONFIG_COUNT=2 GIT_CONFIG_KEY_0=core.fsync GIT_CONFIG_VALUE_0="$1"
export GIT_CONFIG_KEY_1=core.createObject GIT_CONFIG_VALUE_1=rename
[ -d "$GIT_DIR" ] || { git init --quiet --bare --template= && sync; } || exit
rm -f "$GIT_DIR"/refs/tags/*.lock
echo ok
while read -r verb key value; do
    if [ "$verb" = get ]; then
        echo "ok $(git cat-file blob "refs/tags/$key" || echo -)"
    elif git update-ref "refs/tags/$key" "$(echo "$value" | git hash-object -w --stdin)"; then
        echo ok
    else
        echo "err git update-ref has failed"
    fi
done

#!/usr/bin/env bash
# usage: tests/server/check.sh PROGRAM [ARGUMENT...]
# Tests `--postgres` and `splitbrain.app` with a built splitbrain. The arguments are those of pytest.
# It needs PostgreSQL's binaries, and installs the packages that the tests run below `target`.
set -euo pipefail
SPLITBRAIN=$(realpath "${1:?name a built splitbrain, such as target/optimized/splitbrain}")
cd "$(dirname "${BASH_SOURCE[0]}")"
TOOLS=$(realpath -m ../../target/server-tools)

# The long checks run this script several times at once.
mkdir -p "$TOOLS"
exec {lock}>"$TOOLS/lock"
flock "$lock"
[ -x "$TOOLS/python/bin/pip" ] || python3 -m venv "$TOOLS/python"
"$TOOLS/python/bin/pip" install --quiet --requirement requirements.txt
if [ ! -d "$TOOLS/node_modules" ]; then
    npm install --silent --ignore-scripts --prefix "$TOOLS" pg-boss@10.4.2 graphile-worker@0.17.3
fi
exec {lock}>&-

export SPLITBRAIN NODE_PATH=$TOOLS/node_modules PYTHONDONTWRITEBYTECODE=1
"$TOOLS/python/bin/python" -m pytest --quiet -p no:cacheprovider -rs "${@:2}"

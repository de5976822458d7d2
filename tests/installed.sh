#!/usr/bin/env bash
# Installs splitbrain as a new user would, and runs it outside a checkout.
#
#   clone ──cargo install --git file://…──▶ program ──▶ empty folder: list · run · sweep · study · …
#   cargo package ──unpacked──cargo install --path──▶ program ──▶ the same
#   sdk/python ──maturin──▶ wheel ──pip, without Rust──▶ licences · mimalloc · the golden trace hashes
#                                                       new node · a sweep finds the starter's bug
#                                       with pytest ──▶ new service · fails · FOR UPDATE · passes
#
# HOME and CARGO_HOME are empty, so no local state is used; crates come from the registry. Only committed
# files are installed. The first two are not optimized, since they test which files are installed and embedded.
# `.ci/run release` tests all three, and does not optimize the wheel either.
# `tests/installed.sh git`, `package` or `wheel` tests one.
# `wheel FILE` tests a wheel that is already built.
set -euo pipefail
built_wheel=${2:+$(realpath "$2")}
cd "$(dirname "${BASH_SOURCE[0]}")/.."

home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
export RUSTUP_HOME="${RUSTUP_HOME:-$HOME/.rustup}" # Reuses the installed toolchain.
export HOME="$home" CARGO_HOME="$home/cargo"
unset CARGO_TARGET_DIR

say() { printf '\n==> %s\n' "$*"; }

# try COMMAND...: prints the command and the last lines of its output; a failure ends the script.
try() {
    printf '$ splitbrain %s\n' "$*"
    "$program" "$@" | tail -n 3
}

# Starts the playground, and fetches its page, a script of the report and a run.
play() {
    local url server
    echo '$ splitbrain play'
    exec 3< <(exec "$program" play)
    server=$!
    read -r url <&3
    local get=(curl --silent --show-error --fail --noproxy '*') status=0
    local scenario='Scenario(title: \"t\", protocol: TwoPhaseCommit(), checks: [], run: (for: \"1s\"),'
    scenario+=' workload: Requests([(at: \"1ms\", ask: Transfer(from: 1, to: 2, amount: 5))]))'
    [[ $("${get[@]}" "$url") == *"<html"* && $("${get[@]}" "${url}report/viewer.js") == *createViewer* ]] &&
        [[ $("${get[@]}" --data "{\"type\": \"run\", \"text\": \"$scenario\"}" "${url}api") == *'"hash"'* ]] ||
        status=1
    kill "$server"
    return $status
}

# use PROGRAM SOURCE: runs a new user's first commands in an empty folder.
use() {
    local program=$1 source=$2 empty
    empty=$(mktemp -d -p "$home")
    cd "$empty"
    ls -l "$program" | awk '{ print "program", $5 / 1000000, "MB" }'
    try list
    try list studies
    try explain system/tutorial.md
    try run two_phase_commit/coordinator_dies_in_the_window
    try sweep two_phase_commit/swarm -n 200
    try study abort_by_loss -n 100
    try exercise init course
    try new scenario mine.ron --from two_phase_commit/partition
    try run mine.ron
    play
    try new system shop
    try check shop.ron
    try new node demo
    try check demo/register.ron
    try new protocol box_office --source "$source"
    grep '^splitbrain' box_office/Cargo.toml
    cd - >/dev/null
}

# cargo_install ARGUMENT...: `cargo install`, with the dependencies that an earlier call has built.
cargo_install() {
    CARGO_PROFILE_RELEASE_OPT_LEVEL=0 cargo install --quiet --locked --target-dir "$home/target" "$@"
}

from_git() {
    say "From a git address"
    time cargo_install --git "file://$home/clone" --root "$home/git"
    use "$home/git/bin/splitbrain" "file://$home/clone"
    # The sources are in Cargo's cache, so `new protocol` must fail without `--source`.
    if "$home/git/bin/splitbrain" new protocol "$home/box_office"; then
        echo "error: a crate must not depend on Cargo's cache" >&2
        exit 1
    fi
}

from_package() {
    say "From the package"
    cargo package --quiet --locked --no-verify --manifest-path "$home/clone/Cargo.toml"
    tar -xzf "$home"/clone/target/package/*.crate -C "$home"
    ls -l "$home"/clone/target/package/*.crate | awk '{ print "package", $5 / 1000000, "MB" }'
    local unpacked
    unpacked=$(echo "$home"/splitbrain-*/)
    time cargo_install --path "$unpacked" --root "$home/package"
    use "$home/package/bin/splitbrain" "$unpacked"
}

# The test of `new service` fails on the lost update, and passes once the row is locked.
repair_service() {
    local status=0 result
    splitbrain new service bank
    cd bank
    result=$(pytest) || status=$?
    printf '%s\n' "$result"
    if [[ $status != 1 || $result != *"violates rules.no_lost_update"*"splitbrain run bank.ron --seed"* ]]; then
        echo "error: pytest did not find the lost update (exit code $status)" >&2
        exit 1
    fi
    result=$(<bank.py)
    printf '%s\n' "${result/'WHERE id = $1"'/'WHERE id = $1 FOR UPDATE"'}" >bank.py
    # This form imports the project's copy of the SDK first, which must not hide the plugin.
    python3 -m pytest -W error
    # The plugin must also work on the installed SDK, in an environment that is not activated.
    python3 -c 'import shutil; shutil.rmtree("splitbrain")'
    PATH=$PWD "$home/venv/bin/pytest" -W error
}

# The wheel's program has another profile and allocator, which must not change any run.
check_distribution() {
    local licence
    for licence in LICENSE-APACHE LICENSE-MIT sdk/python/LICENSE-MIMALLOC; do
        cmp "$licence" "$home"/venv/lib/*/site-packages/splitbrain-*.dist-info/licenses/"${licence##*/}"
    done
    if [[ $(MIMALLOC_VERBOSE=1 "$home/venv/bin/splitbrain" --version 2>&1) != *mimalloc* ]]; then
        echo "error: the wheel's program does not use mimalloc" >&2
        exit 1
    fi
    time python3 tests/hashes.py "$home/venv/bin/splitbrain"
}

from_wheel() {
    say "From the wheel"
    if [[ -n $built_wheel ]]; then
        mkdir "$home/wheels"
        cp "$built_wheel" "$home/wheels"
    else
        python3 -m venv "$home/builder"
        time "$home/builder/bin/pip" wheel --quiet --wheel-dir "$home/wheels" "$home/clone/sdk/python"
    fi
    ls -l "$home"/wheels/*.whl | awk '{ print "wheel", $5 / 1000000, "MB" }'
    python3 -m venv "$home/venv"
    mkdir "$home/python"
    (
        cd "$home/python"
        # Only the environment's own programs, so neither cargo nor another splitbrain.
        PATH=$home/venv/bin
        time pip install --quiet --no-index "$home"/wheels/*.whl
        python3 -I -c 'import splitbrain.service; print("SDK", splitbrain.__file__)'
        splitbrain new node demo
        # The node must run on the installed SDK, and not only on the copy beside it.
        python3 -c 'import shutil; shutil.rmtree("demo/splitbrain")'
        local status=0 result
        result=$(splitbrain sweep demo/register.ron -n 200 --program 'python3 demo/node.py') || status=$?
        printf '%s\n' "$result"
        if [[ $status != 1 || $result != *VIOLATED*linearizable* ]]; then
            echo "error: the sweep did not find the starter's bug (exit code $status)" >&2
            exit 1
        fi
        pip install --quiet pytest
        repair_service
    )
    check_distribution
}

case "${1:-all}" in
git | package | wheel | all)
    git -c init.defaultBranch=main clone --quiet . "$home/clone"
    # A clone of a worktree checks out the main repository's branch, so select this commit.
    git -C "$home/clone" checkout --quiet -B installed "$(git rev-parse HEAD)"
    ;;
*) sed -n '2,/^set/{/^set/d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}" && exit 2 ;;
esac
for way in git package wheel; do
    if [[ ${1:-all} = all || $1 = "$way" ]]; then
        "from_$way"
    fi
done

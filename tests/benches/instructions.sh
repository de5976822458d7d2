#!/usr/bin/env bash
# Counts instructions, which unlike times do not depend on the machine's load.
#
#   per message or run   floor │ splitbrain │ ratio, for the pairs of `cargo bench --bench ratios`
#   per seed of a sweep  one thread │ two threads │ the overhead of the second thread
#   ten times the work   length, clients, fault rules: the cost ratio; the script fails above 12
#
# Needs valgrind; run it from the repository's root. It counts executed instructions and ignores
# cache misses, so use `ratios` for times.
# `--brief` measures one pair and few seeds, as a smoke test.
set -euo pipefail

names=("ping-pong" "quorum of five" "a quorum's 200 messages, set up anew"
    "200 messages, set up anew" "1,000 nodes, 10,000 pending" "10,000 nodes, 100,000 pending")
seeds=512
if [ "${1:-}" = --brief ]; then
    names=("ping-pong") seeds=8
fi

counted() { # COMMAND...: prints the number of instructions that it executes
    valgrind --tool=cachegrind --cache-sim=no --cachegrind-out-file=/dev/null "$@" 2>&1 >/dev/null |
        sed -n 's/.* I *refs: *//p' | tr -d ,
}

cargo build --release --locked
cargo bench --locked --bench ratios --no-run
ratios=$(cargo bench --locked --bench ratios --no-run 2>&1 | sed -n 's/.*(\(.*ratios-[0-9a-f]*\)).*/\1/p')

printf '%-42s%12s%12s%8s\n' "instructions per unit" floor splitbrain ratio
for name in "${names[@]}"; do
    for half in floor splitbrain; do
        units=$("$ratios" --once "$name" "$half" | cut -d' ' -f1)
        declare "$half=$(($(counted "$ratios" --once "$name" "$half") / units))"
    done
    printf '%-42s%12d%12d%8s\n' "$name" "$floor" "$splitbrain" \
        "$(awk "BEGIN { printf \"%.2f\", $splitbrain / $floor }")"
done

# Subtracting a short sweep from a long one cancels the startup cost.
per_seed() { # THREADS
    local short long
    short=$(counted target/release/splitbrain sweep "$swarm" -n "$seeds" -j "$1")
    long=$(counted target/release/splitbrain sweep "$swarm" -n $((4 * seeds)) -j "$1")
    echo $(((long - short) / (3 * seeds)))
}
swarm=scenarios/two_phase_commit/swarm.ron
one=$(per_seed 1)
two=$(per_seed 2)
printf '\n%-42s%12s%12s%8s\n' "instructions per seed" "1 thread" "2 threads" ratio
printf '%-42s%12d%12d%8s\n' "$swarm" "$one" "$two" "$(awk "BEGIN { printf \"%.3f\", $two / $one }")"

# The cost of a two-phase commit run when one dimension is ten times as large.
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
calm=scenarios/two_phase_commit/happy_path.ron
with_rules() { # COUNT: writes a scenario file, because the rules are too long for `--set`
    {
        sed '/^    checks:/,$d' "$calm"
        echo '    faults: ['
        seq "$1" | awk '{ printf "(id: \"r%d\", when: At(\"%dms\"), do: Pause(node: Node(\"p1\"), for: \"1us\")),\n", $1, 1 + $1 % 1900 }'
        echo '    ],'
        sed -n '/^    checks:/,$p' "$calm"
    } >"$folder/$1.ron"
    echo "$folder/$1.ron"
}
too_much=0
grows() { # LABEL SMALL_RUN_ARGUMENT... -- LARGE_RUN_ARGUMENT...
    local what=$1 once=() ten
    shift
    while [ "$1" != -- ]; do
        once+=("$1")
        shift
    done
    shift
    once=$(counted target/release/splitbrain run "${once[@]}")
    ten=$(counted target/release/splitbrain run "$@")
    printf '%-42s%12d%12d%8s\n' "$what" "$once" "$ten" "$(awk "BEGIN { printf \"%.1f\", $ten / $once }")"
    [ "$ten" -le $((once * 12)) ] || too_much=1
}
printf '\n%-42s%12s%12s%8s\n' "instructions of a run" once "ten times" ratio
grows length "$calm" --set workload.until=10s --set run.for=10500ms -- \
    "$calm" --set workload.until=100s --set run.for=100500ms
grows clients "$calm" --set workload.clients=30 -- "$calm" --set workload.clients=300
grows rules "$(with_rules 1000)" -- "$(with_rules 10000)"
exit "$too_much"

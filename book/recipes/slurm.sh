#!/bin/bash
# A sweep that outgrows one machine, as a Slurm job array. Run it beside `scenarios`, on a file
# system that all nodes share.
#
#   submit   submits 64 shards of ten million seeds in total, and then `judge`
#   part     one task of the array: sweeps its shard, and stops a minute before its time limit
#   judge    merges the shards, even interrupted ones; its exit code is the verdict
#
#   SEEDS=1000000 PARTS=16 ./slurm.sh
set -u
export SEEDS=${SEEDS:-10000000} PARTS=${PARTS:-64} FOLDER=${FOLDER:-parts-$(date +%s)}

case ${1:-submit} in
submit)
    mkdir "$FOLDER" || exit # The folder must be new, because `judge` merges every shard in it.
    array=$(sbatch --parsable --array="1-$PARTS" --cpus-per-task=8 --time=04:00:00 --signal=B:TERM@60 "$0" part) || exit
    sbatch --dependency="afterany:$array" --time=00:30:00 "$0" judge
    ;;
part)
    # With `exec`, the signal reaches the sweep, which then writes its partial results.
    exec splitbrain sweep scenarios -n "$SEEDS" --jobs "${SLURM_CPUS_PER_TASK:-1}" --partition "slice:$SLURM_ARRAY_TASK_ID/$PARTS" --format jsonl > "$FOLDER/$SLURM_ARRAY_TASK_ID.jsonl"
    ;;
judge)
    splitbrain merge "$FOLDER"/*.jsonl --junit "$FOLDER/splitbrain.xml"
    ;;
esac

#!/bin/sh
# Runs the simulator as a Slurm job array, with one job for each shard. Run it from the root of the repository, on a file
# system that all nodes share:
#
#     cargo build --profile lto -p raft-sim
#     job=$(sbatch --parsable raft-sim/fleet/slurm.sh 0..8000 8)
#     sbatch --dependency=afterany:$job --output=report.txt --wrap='target/lto/raft-sim merge shard-*.jsonl'
#
# Each job has a time limit of one hour, so time a few hundred seeds first, and give each shard about half an hour of work.
# For 100 shards, run `sbatch --array=0-99 raft-sim/fleet/slurm.sh 0..100000 100`. To repeat lost jobs, pass the list that
# `merge` prints to `--array`. A job that finds a failure ends as FAILED, and the others continue.

#SBATCH --job-name=raft-sim
#SBATCH --array=0-7
#SBATCH --cpus-per-task=1
#SBATCH --mem=1G
#SBATCH --time=1:00:00
#SBATCH --output=shard-%a.log

seeds=${1:-0..8000}
shards=${2:-8}
program=target/lto/raft-sim
[ -e "$program" ] || program=target/release/raft-sim
program=${RAFT_SIM:-$program}

exec "$program" run --seeds "$seeds" --shard "$SLURM_ARRAY_TASK_ID/$shards" \
  --jobs "$SLURM_CPUS_PER_TASK" --results "shard-$SLURM_ARRAY_TASK_ID.jsonl"

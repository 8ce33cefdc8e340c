#!/bin/sh
# A hunt as a Slurm array: a job for each shard. From the root of the repository:
#
#     cargo build --profile lto -p raft-sim
#     sbatch raft-sim/fleet/slurm.sh                                  # seeds 0..8000 in 8 shards
#     sbatch --array=0-99 raft-sim/fleet/slurm.sh 0..100000 100       # as many shards as --array has
#
# See raft-sim/fleet/README.md for the report.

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

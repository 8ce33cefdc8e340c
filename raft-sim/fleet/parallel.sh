#!/bin/sh
# A hunt on machines that ssh reaches, with GNU parallel: a run for each core. From the root of the repository:
#
#     cargo build --profile lto -p raft-sim
#     raft-sim/fleet/parallel.sh host1,host2,host3                 # seeds 0..8000 in 8 shards
#     raft-sim/fleet/parallel.sh host1,host2,host3 0..1000000 100
#
# The program is copied to the same place on each host, and the results come back. The host `:` is this machine without ssh.
# See docs/reference/benchmarks.md for what a hunt costs.

hosts=${1:?name the hosts, as in host1,host2}
seeds=${2:-0..8000}
shards=${3:-8}
program=target/lto/raft-sim
[ -e "$program" ] || program=target/release/raft-sim
program=${RAFT_SIM:-$program}

# The report at the end is of all these files.
for old in shard-*.jsonl; do
  if [ -e "$old" ]; then
    echo "$old is of an earlier hunt: move shard-*.jsonl to another folder, or remove them" >&2
    exit 2
  fi
done

seq 0 $((shards - 1)) \
  | parallel --sshlogin "$hosts" --workdir . --basefile "$program" --return shard-{}.jsonl \
    "$program" run --seeds "$seeds" --shard "{}/$shards" --jobs 1 --results shard-{}.jsonl > /dev/null

"$program" merge shard-*.jsonl

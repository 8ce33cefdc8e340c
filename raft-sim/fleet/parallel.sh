#!/bin/sh
# Runs the simulator with GNU parallel on machines that ssh can reach, one shard on each core at a time, and prints the
# merged report. Run it from the root of the repository:
#
#     cargo build --profile lto -p raft-sim
#     raft-sim/fleet/parallel.sh host1,host2,host3                 # seeds 0..8000 in 8 shards
#     raft-sim/fleet/parallel.sh host1,host2,host3 0..1000000 100
#
# The script copies the binary to the same path on each host. The host `:` is this machine, without ssh. If a host lacks
# GNU parallel, give its number of cores, as in `8/host1`. Use several times as many shards as cores if the machines differ
# in speed.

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

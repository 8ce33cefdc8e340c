#!/bin/sh
# Builds the simulator, target/pgo/raft-sim, with profile-guided optimisation. A seed means the same run as in any other build.
#
#     rustup component add llvm-tools
#     raft-sim/fleet/pgo.sh
#     RUSTFLAGS=-Ctarget-cpu=x86-64-v3 raft-sim/fleet/pgo.sh     # if all machines of the hunt have AVX2
#
# LLVM_PROFDATA names another llvm-profdata. It must be of the LLVM that `rustc -vV` shows.
set -eu
cd "$(dirname "$0")/../.."
fail() { echo "pgo.sh: $*" >&2 && exit 2; }
[ $# = 0 ] || fail "it takes no arguments; its first lines say how to use it"

host=$(rustc --print host-tuple)
profdata=${LLVM_PROFDATA:-$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata}
llvm=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
"$profdata" merge --version 2>/dev/null | grep -q "LLVM version $llvm\." ||
  fail "$profdata is missing, or is not of LLVM $llvm: run \`rustup component add llvm-tools\`, or set LLVM_PROFDATA"

folder=$PWD/target/pgo
program=$folder/$host/lto/raft-sim

# The encoded flags may have spaces in a path. With --target, they leave build scripts and macros alone.
build() {
  flags=
  for flag in ${RUSTFLAGS:-}; do flags=$flags$flag$(printf '\037'); done
  CARGO_ENCODED_RUSTFLAGS=$flags$1 CARGO_PROFILE_LTO_DEBUG=false \
    cargo build --profile lto --locked -p raft-sim --target "$host" --target-dir "$folder"
}

echo "1 of 3: a build that counts its branches"
build "-Cprofile-generate=$folder/counts"

# One job, since threads would share the counters. A seed that fails trains as well as any other.
echo "2 of 3: a short hunt"
rm -rf "$folder/counts"
"$program" run --seeds 9000000..9000100 --jobs 1 || echo "That hunt has failed. The build goes on."
"$profdata" merge --output="$folder/hunt.profdata" "$folder/counts"

echo "3 of 3: a build for these counts"
build "-Cprofile-use=$folder/hunt.profdata"
install "$program" "$folder/raft-sim"
echo "The program is $folder/raft-sim"

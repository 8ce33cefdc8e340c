name: ci
on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
env:
  # Clippy's lints and the limits in .ci/costs change with the compiler, so it is pinned.
  # This variable overrides the runner's default toolchain in every step and every folder.
  RUSTUP_TOOLCHAIN: 1.100.1
jobs:
  all:
    runs-on: ubuntu-latest
    # On two slow cores, `.ci/run` may take 45 minutes, and `.ci/full` as long again.
    timeout-minutes: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 60 || 150 }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The checks build earlier releases from the history.
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component rustfmt,clippy
      - name: Check that the pinned compiler is in use
        run: rustc --version | grep -F "rustc $RUSTUP_TOOLCHAIN " && cargo --version | grep -F "cargo $RUSTUP_TOOLCHAIN "
      - run: sudo apt-get update && sudo apt-get install -y valgrind strace nftables prometheus
      - run: .ci/run
      - run: .ci/full
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'

name: ci
on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
jobs:
  all:
    runs-on: ubuntu-latest
    # On two slow cores, `.ci/run` may take 45 minutes, and `.ci/full` as long again.
    timeout-minutes: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 60 || 150 }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The checks build earlier releases from the history.
      - run: rustup toolchain install stable --profile minimal --component rustfmt,clippy
      - run: rustup toolchain install nightly --profile minimal
      - run: sudo apt-get update && sudo apt-get install -y valgrind strace nftables prometheus
      - run: .ci/run
      - run: .ci/full
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'

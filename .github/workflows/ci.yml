name: ci
on: [push, pull_request]
jobs:
  all:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The checks build earlier releases from the history.
      - run: rustup toolchain install stable --profile minimal --component rustfmt,clippy
      - run: rustup toolchain install nightly --profile minimal
      - run: .ci/run

# The README's two commands on each platform. The full checks are .ci/run and scripts/release-check.
name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # The runners have rustup, but their Rust can be several versions old.
      - run: rustup update stable --no-self-update && rustup default stable
      - run: scripts/demo
      - run: cargo test --no-fail-fast
        if: ${{ !cancelled() }}

name: Platforms

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  tests:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      # With CI=true, a test fails if it lacks a program such as HashiCorp's agent.
      - run: CI=false cargo test --workspace --locked --no-fail-fast -- --test-threads 8

  windows:
    runs-on: windows-latest
    timeout-minutes: 60
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v6
      - run: >-
          CI=false cargo test --locked --no-fail-fast
          -p serf-test-core -p serf-test-sim -p serf-sim-cli -p serf-runtime -p serf-tokio -p serf-smol

  traces:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, ubuntu-24.04-arm, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - run: cargo build --locked --profile test -p serf-sim-cli
      - name: Run random scenarios
        run: |
          for seed in {0..49}; do
            { target/debug/serf-sim run --seed "$seed" --json || true; } | jq -r .trace | tr -d '\r'
          done >traces
          test "$(grep -c / traces)" = 50
      - uses: actions/upload-artifact@v7
        with:
          name: traces-${{ matrix.os }}
          path: traces

  same-traces:
    needs: traces
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v7
      - run: diff --from-file traces-ubuntu-latest/traces traces-*/traces

  # The checks from x86-64 Linux that are too slow for every change.
  cross:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: rust:1.100-bookworm
      # The agents run in a network namespace.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v6
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - run: rustup target add wasm32-unknown-unknown aarch64-unknown-linux-gnu aarch64-apple-darwin x86_64-pc-windows-msvc
      - run: .ci/run tools build
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: apt-get install -qy --no-install-recommends qemu-user gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - run: for platform in wasm aarch64 macos windows loopback; do SEEDS=100 .ci/platforms "$platform"; done

name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: rust:1.100-bookworm
      # The tests use namespaces, mounts and io_uring.
      options: --privileged --init --ulimit memlock=-1
    steps:
      - uses: actions/checkout@v6
        with:
          # The released commits are built from the history.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/cache@v5
        with:
          path: ~/.cache/serf-ci
          key: serf-ci-${{ hashFiles('.ci/*') }}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - run: .ci/run
      - run: .ci/run features benches crates determinism
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'

  advisories:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v6
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories

  full-size:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v6
      - run: cargo test --locked -p serf-test-sim --test sim -- --ignored at_full_size of_a_thousand
      - run: .ci/run partition scale
      - run: .ci/run outside
      - run: .ci/run alone
      - run: .ci/run services
      - run: .ci/run planted
      - run: tests/standalone/lints/run

  faults:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: rust:1.100-bookworm
      # Each agent runs in a network namespace.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v6
      - run: apt-get update -q && apt-get install -qy --no-install-recommends iproute2 python3
      - run: cargo build --locked -p serf --bin serf
      - name: Run real agents through 600 faults
        run: |
          for run in 0 1 2 3 4 5; do
            tests/agents/faults/run.py target/debug/serf --seed "$((GITHUB_RUN_NUMBER * 10 + run))" --faults 100 --out target
          done
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: fault-run
          path: target/serf-faults-*

  large-cluster:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - run: cargo build --locked -p serf --bin serf
      # The namespaces share the kernel's neighbour table, which fits only 32 of them by default.
      - run: sudo sysctl net.ipv4.neigh.default.gc_thresh2=4096 net.ipv4.neigh.default.gc_thresh3=8192
      - name: Run enough real agents for batches through ten faults
        run: sudo tests/agents/faults/run.py target/debug/serf --seed "$GITHUB_RUN_NUMBER" --agents 40 --faults 10 --out target

  explore:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3, 4, 5, 6, 7]
    steps:
      - uses: actions/checkout@v6
      - name: Explore 10,000 new worlds
        run: |
          first=$((GITHUB_RUN_NUMBER * 10000))
          cargo run --profile checked --locked -p serf-sim-cli -- \
            explore --seeds "$first..$((first + 10000))" --shard ${{ matrix.shard }}/8 \
            --baseline sim/baseline.json
      - name: Run the regression scenarios on new seeds
        run: |
          first=$((GITHUB_RUN_NUMBER * 200))
          for file in sim/tests/regressions/*.toml; do
            target/checked/serf-sim explore "$file" --seeds "$first..$((first + 200))" --shard ${{ matrix.shard }}/8
          done

  worst-case:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # It reports what it finds, and is no gate.
    continue-on-error: true
    strategy:
      fail-fast: false
      matrix:
        figure: [convergence, detection, event-latency, false-failures, traffic]
    steps:
      - uses: actions/checkout@v6
      - name: Search for what three members can do to the others
        run: |
          cargo run --profile checked --locked -p serf-sim-cli -- \
            worst calm --nodes 60 --figure ${{ matrix.figure }} --among untouched --strike "3 members" \
            --seed "$GITHUB_RUN_NUMBER" --tries 20000 --budget 15m --report worst.html
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: worst-${{ matrix.figure }}
          path: worst.*

# Simulates cluster.toml on every change. Fails if a seed fails, or if convergence or traffic get 10 % worse.
#
# Copy this file to .github/workflows, and replace the URL below. Then save a baseline, and commit it with cluster.toml:
#
#   serf-sim explore cluster.toml --seeds 0..200 --save-baseline baseline.json
name: Simulate

on: [push, pull_request]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      # A seed repeats only with the same version, so add --rev or --tag.
      - run: cargo install --locked --root tools --git https://example.com/serf.git serf-sim-cli
      - uses: actions/upload-artifact@v7
        with:
          name: serf-sim
          path: tools/bin/serf-sim

  explore:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3]
    env:
      SHARD: ${{ matrix.shard }}
    steps:
      - uses: actions/checkout@v6
      - uses: actions/download-artifact@v7
        with:
          name: serf-sim
      - run: chmod +x serf-sim
      - run: ./serf-sim explore cluster.toml --seeds 0..200 --shard "$SHARD/4" --budget 10m --report "failure-$SHARD.html" --json >"shard-$SHARD.json"
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: shard-${{ matrix.shard }}
          path: shard-*.json
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failure-${{ matrix.shard }}
          path: failure-*.html

  judge:
    needs: explore
    # A skipped job counts as passed, so this one also runs after a shard has failed.
    if: ${{ !cancelled() }}
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v6
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true
      - run: chmod +x serf-sim
      - run: ./serf-sim merge shard-*.json --baseline baseline.json --tolerance 10% --junit simulation.xml
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: junit
          path: simulation.xml

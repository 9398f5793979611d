name: Deployment

on:
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  deployment:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: rust:1.100-bookworm
      # Each agent runs in a network namespace.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - run: rustup component add clippy rustfmt
      - run: .ci/run tools
      - run: apt-get install -qy --no-install-recommends buildah
      - run: cargo build --locked -p serf --bin serf
      - run: .ci/deployment
      - run: .ci/deployment alerts

name: Release

on:
  push:
    tags: ["v*"]
  # Builds the files without publishing them.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: rust:1.100-bookworm
      # buildah and the trials of the package and the image use namespaces and mounts.
      options: --privileged --init
    env:
      # The job's container is on an overlay already.
      STORAGE_DRIVER: vfs
    steps:
      - uses: actions/checkout@v6
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Check that the tag is the version
        if: github.ref_type == 'tag'
        run: grep -x "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup component add clippy rustfmt
      - run: .ci/run tools
      - run: apt-get install -qy --no-install-recommends buildah
      - run: cargo install --locked cargo-deb@3.8.0
      - run: packaging/release
      - name: Try the package and the image
        run: |
          .ci/installed target/dist/*.deb
          target/python/bin/python3 tests/agents/deployment/image.py target/static/serf
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: target/dist

  publish:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: dist
      - run: sha256sum --check SHA256SUMS
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag --notes "See CHANGELOG.md." ./*

# The checks are defined in .ci/run and xtask. This workflow only provides the toolchains.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  # Advisories are published independently of commits, and some tests are too slow for every change.
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 90 }}
    # The tests use the packages of Debian 12.
    container:
      image: rust:1.100-bookworm
      # Tests create namespaces and cgroups, and profile their own processes.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The upgrade tests build a release from the history.
          fetch-depth: 0
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install the other toolchains
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          apt-get update -qq
          micromamba create --quiet --yes --channel conda-forge --prefix /opt/python "python=$(cat .python-version)" pip
          ln -s /opt/python/bin/python3 /usr/local/bin/python3
      - run: .ci/run
      - uses: actions/setup-java@v6
        if: github.event_name == 'schedule'
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-node@v7
        if: github.event_name == 'schedule'
        with:
          node-version: "26"
      # The suites `e2e` and `acceptance` require cgroups v1, which these runners lack.
      - name: Run the other suites of the full tier
        if: github.event_name == 'schedule'
        run: |
          apt-get install -y -qq --no-install-recommends default-jdk-headless maven wine wine64 gcc-mingw-w64-x86-64-win32 \
            g++-mingw-w64-x86-64-win32 e2fsprogs mmdebstrap qemu-system-x86 qemu-user cmake curl nftables npm python3-pip
          cargo xtask test --full needs system seeds builds hosts windows cross-check
      - uses: actions/upload-artifact@v7
        with:
          name: documentation
          path: target/book

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends python3-venv
      - run: cargo xtask tools
      - run: cargo xtask advisories

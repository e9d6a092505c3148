# The steps are defined in xtask (docs/development/releasing.md). This workflow only provides the toolchains.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: rust:1.100-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Check that the tag matches the version
        if: github.ref_type == 'tag'
        run: test "$GITHUB_REF_NAME" = "v$(cargo pkgid --package collector | sed 's/.*[#@]//')"
      - name: Install the toolchains
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup target add x86_64-unknown-linux-musl aarch64-unknown-linux-musl
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends ca-certificates cmake python3-pip python3-venv qemu-user rpm tzdata
          cargo xtask tools
          cargo xtask tools release
      - run: cargo xtask advisories
      - run: cargo xtask release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: target/release-artifacts
          compression-level: 0

  # The suite's own cluster requires cgroups v1, so this job uses the runner's Docker and kind.
  e2e:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: azure/setup-helm@v5
        with:
          version: v4.3.3
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: target/release-artifacts
      - name: Create the cluster
        run: |
          rustup toolchain install 1.100 --profile minimal
          kind create cluster --name e2e --kubeconfig target/kind.conf --config - <<END
          {kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, nodes: [{role: control-plane}, {role: worker}, {role: worker}]}
          END
      - run: >-
          cargo +1.100 xtask e2e --image target/release-artifacts/collector-*-image.tar
          --kubeconfig target/kind.conf --load-image 'kind load image-archive --name e2e'

  draft:
    if: github.ref_type == 'tag'
    needs: e2e
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: sha256sum --check SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See docs/CHANGELOG.md." ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
